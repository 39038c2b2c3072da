//! Checks liveness after the network has healed: a leader emerges, and its next write completes.

use crate::cluster::{Cluster, Trace};
use crate::protocol::{Node, Request, Role};
use crate::rules::COMMAND_FORMAT;
use crate::{Failure, Rule, Stage};

/// Virtual milliseconds for electing a leader, and again for completing its write.
const TIMEOUT: u64 = 10_000;
/// A new leader may turn writes away, for example until its no-op entry is committed.
const RETRY: u64 = 500;

pub enum Next {
    Wait,
    /// Send the offered write to this node.
    Write(Node),
    Done,
}

pub struct Progress {
    stage: Stage,
    probe: Option<Probe>,
}

/// The write that was sent to the leader of `term`.
struct Probe {
    term: i64,
    write: Request,
    sent_at: u64,
    deadline: u64,
}

impl Progress {
    pub fn new(stage: Stage) -> Progress {
        Progress { stage, probe: None }
    }

    /// Decides how the run continues. `write` is an unused request.
    pub fn poll(&mut self, now: u64, cluster: &Cluster, write: Request) -> Result<Next, Failure> {
        let fail = |rule, detail| cluster.checker.stalled(rule, detail).map(|()| Next::Done);
        let leader = sole_leader(&cluster.trace);
        self.probe
            .take_if(|probe| leader.is_none_or(|(_, term)| term != probe.term));
        if self.probe.is_none() && now > self.stage.duration() + TIMEOUT {
            let detail = "Ten seconds after the network healed, there is no stable leader that all running nodes follow.";
            return fail(Rule::Progress, detail.to_string());
        }
        let Some((leader, term)) = leader else {
            return Ok(Next::Wait);
        };
        if !self.stage.has_requests() {
            return Ok(Next::Done);
        }
        let Some(probe) = &mut self.probe else {
            self.probe = Some(Probe {
                term,
                write,
                sent_at: now,
                deadline: now + TIMEOUT,
            });
            return Ok(Next::Write(leader));
        };
        let Some((rule, what)) = unfinished(cluster, leader, probe.write) else {
            return Ok(Next::Done);
        };
        if now >= probe.deadline {
            return fail(
                rule,
                format!(
                    "The leader {leader} received a write on a healthy network. Ten seconds later, {what}"
                ),
            );
        }
        let log = &cluster.trace.states[leader.0].log;
        let rejected = probe.write.position_in(log).is_none();
        // Some leaders announce their commit index only together with the next entry.
        if now >= probe.sent_at + RETRY && (rejected || rule == Rule::Arguments) {
            probe.sent_at = now;
            if rejected {
                probe.write = write;
            }
            return Ok(Next::Write(leader));
        }
        Ok(Next::Wait)
    }
}

/// The leader and its term, if all other running nodes are followers in that term.
fn sole_leader(trace: &Trace) -> Option<(Node, i64)> {
    let (leader, own) = trace.running().find(|(_, state)| state.is_leader())?;
    let mut others = trace.running().filter(|(node, _)| *node != leader);
    let agreed = others.all(|(_, state)| state.role == Role::Follower && state.term == own.term);
    agreed.then_some((leader, own.term))
}

/// The first thing that has yet to happen to a write, and the rule that demands it.
fn unfinished(cluster: &Cluster, leader: Node, write: Request) -> Option<(Rule, String)> {
    let state = &cluster.trace.states[leader.0];
    let Some(position) = write.position_in(&state.log) else {
        return Some((
            Rule::Leaders2,
            format!(
                "the write is not in its log.\nHandle `write` by appending an entry. {COMMAND_FORMAT}"
            ),
        ));
    };
    let (index, commit) = (state.index(position), state.index(state.commit));
    let lagging = cluster
        .trace
        .running()
        .find(|(_, state)| write.position_in(&state.log).is_none());
    Some(if let Some((node, _)) = lagging {
        let why = cluster.checker.rejected_index(node).map(|prev| {
            format!(
                "\n{node} rejects prev_log_index {prev}, and the leader never tries a lower one."
            )
        });
        (
            Rule::Leaders3,
            format!(
                "entry {index} has not been replicated to {node}.{}",
                why.unwrap_or_default()
            ),
        )
    } else if state.commit < position {
        (
            Rule::Leaders4,
            format!(
                "a majority has the entry, but it is not committed.\n\
                 {leader}'s commit_index: expected {index}, yours {commit}."
            ),
        )
    } else if !cluster.checker.is_acknowledged(write) {
        (
            Rule::Leaders2,
            format!(
                "entry {index} is committed, but C1 has no `write_ok` with in_reply_to {}.",
                write.id
            ),
        )
    } else if cluster.checker.announced_commit() < position {
        (
            Rule::Arguments,
            format!("entry {index} is committed, but no `leader_commit` has told the followers."),
        )
    } else {
        return None;
    })
}
