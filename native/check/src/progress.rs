//! Checks liveness after the network has healed: a leader emerges, its next write completes, and it
//! responds to retried appends and to a read.

use crate::cluster::{Cluster, Trace};
use crate::protocol::{LIST_KEY, Node, Request, Role, State};
use crate::rules::{COMMAND_FORMAT, explain_stall};
use crate::{Failure, Rule};
use std::collections::VecDeque;

/// Virtual milliseconds for electing a leader, and again for completing each of its requests.
const TIMEOUT: u64 = 10_000;
/// A new leader may reject requests, for example until its no-op entry is committed.
const RETRY_INTERVAL: u64 = 500;

/// How the run continues.
pub enum Next {
    Wait,
    Send(Node, Request),
    Done,
}

/// Checks that the cluster elects a leader and serves requests after the network has healed.
pub struct Progress {
    healed_at: u64,
    /// Whether the stage has clients. If not, electing a leader is enough.
    sends_requests: bool,
    probe: Option<Probe>,
}

/// The requests that test the leader of one term. They are sent one at a time, starting with a write.
struct Probe {
    leader: Node,
    term: i64,
    current: Request,
    remaining: VecDeque<Request>,
    /// The IDs under which the current read or append has been sent. A response to any of them
    /// counts.
    ids: Vec<i64>,
    /// How many responses the current append had before the probe retried it. Only a new one
    /// counts.
    earlier_responses: usize,
    sent_at: u64,
    deadline: u64,
}

impl Progress {
    pub fn new(healed_at: u64, sends_requests: bool) -> Progress {
        Progress {
            healed_at,
            sends_requests,
            probe: None,
        }
    }

    /// Decides what to do next, once the network has healed. `write` is an unused request that may
    /// be sent to test the leader. `appends` holds each client's latest `append`, which is retried.
    pub fn poll(
        &mut self,
        now: u64,
        cluster: &Cluster,
        write: Request,
        appends: &[Request],
    ) -> Result<Next, Failure> {
        let leader = sole_leader(&cluster.trace);
        // A probe is a series of test requests to one leader. Start over if that leader is gone.
        self.probe
            .take_if(|probe| leader.is_none_or(|(_, term)| term != probe.term));
        if let Some(probe) = &mut self.probe {
            return match probe.current.name() {
                "write" => probe.poll_write(now, cluster, write),
                _ => probe.poll_response(now, cluster),
            };
        }
        if now > self.healed_at + TIMEOUT {
            let detail = "Ten seconds after the network healed, there is no stable leader that all running nodes follow.";
            return fail_as_stalled(cluster, Rule::Progress, detail.into());
        }
        let Some((leader, term)) = leader else {
            return Ok(Next::Wait);
        };
        if !self.sends_requests {
            return Ok(Next::Done);
        }
        self.probe = Some(Probe {
            leader,
            term,
            current: write,
            remaining: appends.iter().copied().collect(),
            ids: Vec::new(),
            earlier_responses: 0,
            sent_at: now,
            deadline: now + TIMEOUT,
        });
        Ok(Next::Send(leader, write))
    }
}

impl Probe {
    /// Waits until the current write is replicated, committed, acknowledged and announced to the
    /// followers. `fresh_write` has not been sent yet, and is used if another write is needed.
    fn poll_write(
        &mut self,
        now: u64,
        cluster: &Cluster,
        fresh_write: Request,
    ) -> Result<Next, Failure> {
        let leader = self.leader;
        let Some((rule, problem)) = first_unmet_write_requirement(cluster, leader, self.current)
        else {
            // The write is complete. Next come the retried appends, if any, and then one read. Some
            // programs respond to a missing key with an error, so read a key that exists: the list
            // that the appends extend, or else the key just written.
            let key = if self.remaining.is_empty() {
                self.current.key
            } else {
                LIST_KEY
            };
            // `send` gives the read its real ID.
            let placeholder_id = 0;
            self.remaining.push_back(Request::read(placeholder_id, key));
            return Ok(self.advance(now, cluster));
        };
        if now >= self.deadline {
            let detail = format!(
                "The leader {leader} received a write on a healthy network. Ten seconds later, {problem}"
            );
            let advice = lagging_node(&cluster.trace, self.current)
                .filter(|_| rule == Rule::ReplicateEntries)
                .and_then(|node| explain_stall(&cluster.trace, node));
            return fail_as_stalled(cluster, rule, detail)
                .map_err(|failure| failure.with_advice(advice));
        }
        // Another write is needed in two cases. If the leader has dropped the current write, the
        // fresh one replaces it.
        let is_dropped = self
            .current
            .position_in(&cluster.state(leader).log)
            .is_none();
        // `Arguments` means that the write is committed, but no `leader_commit` has told the
        // followers. Some leaders announce a commit only with their next entry, so send another.
        let awaits_announcement = rule == Rule::Arguments;
        let needs_new_write = is_dropped || awaits_announcement;
        if now < self.sent_at + RETRY_INTERVAL || !needs_new_write {
            return Ok(Next::Wait);
        }
        self.sent_at = now;
        if is_dropped {
            self.current = fresh_write;
        }
        Ok(Next::Send(leader, fresh_write))
    }

    /// Repeats the current read or append until the client gets a successful response.
    fn poll_response(&mut self, now: u64, cluster: &Cluster) -> Result<Next, Failure> {
        let responses: usize = self
            .ids
            .iter()
            .map(|id| cluster.checker.response_count(*id))
            .sum();
        if responses > self.earlier_responses {
            return Ok(self.advance(now, cluster));
        }
        if now >= self.deadline {
            let name = self.current.name();
            let (rule, advice) = if self.current.is_append() {
                (
                    Rule::ExactlyOnce,
                    "Respond to a retry even if it has already been applied.",
                )
            } else if has_committed_read(cluster.state(self.leader)) {
                (
                    Rule::ReadProgress,
                    "It has committed a read, so respond when you apply that entry.",
                )
            } else {
                (
                    Rule::ReadProgress,
                    "The simplest way is to send reads through the log.",
                )
            };
            let detail = format!(
                "The leader {} received `{name}` requests on a healthy network for ten seconds, but sent no \
                 `{name}_ok`.\n{advice}",
                self.leader
            );
            return fail_as_stalled(cluster, rule, detail);
        }
        if now < self.sent_at + RETRY_INTERVAL {
            return Ok(Next::Wait);
        }
        Ok(self.send(now, cluster))
    }

    /// Moves on to the next request.
    fn advance(&mut self, now: u64, cluster: &Cluster) -> Next {
        let Some(request) = self.remaining.pop_front() else {
            return Next::Done;
        };
        self.current = request;
        self.ids.clear();
        self.earlier_responses = cluster.checker.response_count(request.id);
        self.deadline = now + TIMEOUT;
        self.send(now, cluster)
    }

    /// Sends the current request. An append keeps its ID, and a read gets a new ID each time.
    fn send(&mut self, now: u64, cluster: &Cluster) -> Next {
        if !self.current.is_append() {
            self.current.id = cluster.next_request_id();
        }
        if !self.ids.contains(&self.current.id) {
            self.ids.push(self.current.id);
        }
        self.sent_at = now;
        Next::Send(self.leader, self.current)
    }
}

/// Fails the run because something did not happen in time. If `--allow` skips the rule, the run
/// ends successfully instead.
fn fail_as_stalled(cluster: &Cluster, rule: Rule, detail: String) -> Result<Next, Failure> {
    cluster
        .checker
        .fail_as_stalled(rule, detail)
        .map(|()| Next::Done)
}

/// The leader and its term, if all other running nodes are followers in that term.
fn sole_leader(trace: &Trace) -> Option<(Node, i64)> {
    let (leader, leader_state) = trace.running().find(|(_, state)| state.is_leader())?;
    let term = leader_state.term;
    let mut others = trace.running().filter(|(node, _)| *node != leader);
    let agreed = others.all(|(_, state)| state.role == Role::Follower && state.term == term);
    agreed.then_some((leader, term))
}

/// Whether the last committed entry is a read.
fn has_committed_read(state: &State) -> bool {
    let last = state.log.iter().take(state.commit).next_back();
    last.is_some_and(|entry| entry.read.is_some())
}

/// A running node whose log lacks the write.
fn lagging_node(trace: &Trace, write: Request) -> Option<Node> {
    let mut nodes = trace.running();
    Some(
        nodes
            .find(|(_, state)| write.position_in(&state.log).is_none())?
            .0,
    )
}

/// A write must be appended, replicated, committed, acknowledged to the client, and announced to
/// the followers as committed. For the first of these that has not happened, returns the rule and
/// a description.
fn first_unmet_write_requirement(
    cluster: &Cluster,
    leader: Node,
    write: Request,
) -> Option<(Rule, String)> {
    let state = cluster.state(leader);
    let Some(position) = write.position_in(&state.log) else {
        return Some((
            Rule::AppendAndRespond,
            format!(
                "the write is not in its log.\nHandle `write` by appending an entry. {COMMAND_FORMAT}"
            ),
        ));
    };
    let index = state.program_index(position);
    let commit = state.program_index(state.commit);
    Some(if let Some(node) = lagging_node(&cluster.trace, write) {
        let reason = cluster.checker.lowest_rejected_prev_index(node).map(|prev| {
            format!(
                "\n{node} rejects prev_log_index {prev}, and the leader never tries a lower one."
            )
        });
        (
            Rule::ReplicateEntries,
            format!(
                "entry {index} has not been replicated to {node}.{}",
                reason.unwrap_or_default()
            ),
        )
    } else if state.commit < position {
        (
            Rule::LeaderCommit,
            format!(
                "a majority has the entry, but it is not committed.\n\
                 {leader}'s commit_index: expected {index}, yours {commit}."
            ),
        )
    } else if !cluster.checker.is_acknowledged(write) {
        let hint = if state.snapshot_len > 0 && position == state.snapshot_len + 1 {
            "\nIt is the first entry after the snapshot, which is where applying must continue."
        } else {
            ""
        };
        (
            Rule::AppendAndRespond,
            format!(
                "entry {index} is committed, but C1 has no `write_ok` with in_reply_to {}.{hint}",
                write.id
            ),
        )
    } else if cluster.trace.setup.node_count > 1 && cluster.checker.announced_commit() < position {
        (
            Rule::Arguments,
            format!("entry {index} is committed, but no `leader_commit` has told the followers."),
        )
    } else {
        return None;
    })
}
