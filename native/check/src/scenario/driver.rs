//! The operations that scripts are made of.
//!
//! No time passes during a script: a message stays in flight until the script delivers it, and a timer
//! fires only on request. Operations such as [`Driver::elect`] state a goal and react to the program's
//! responses, so they work with pre-vote, batching, no-op entries and other variants.

use super::VARIATIONS;
use crate::cluster::{Cluster, Run, Sent, Trigger};
use crate::protocol::{Body, LIST_KEY, Message, Node, Request, Role, State};
use crate::simulation::{self, Sessions};
use crate::{Failure, Stage};
use raftwerk_core::rng::{Rng, mix};
use std::ops::RangeInclusive;
use std::rc::Rc;

/// Far below the flood limit, so that a chatty but correct program is not reported as an error.
const MAX_STEPS: usize = 5_000;
/// Enough for a candidate to catch up with its voters' terms one timeout at a time.
const ELECTION_ATTEMPTS: usize = 8;
/// A wave delivers the messages that were in flight when it began. Some leaders send a request for
/// every response, so an exchange ends after this many waves even if the network is not quiet.
const EXCHANGE_WAVES: usize = 8;
/// The number of exchanges, each followed by a heartbeat, that a leader gets to reach a goal.
const MAX_HEARTBEATS: usize = 150;
/// The number of undelivered messages that arrive after the network has healed.
const LATE_MESSAGES: usize = 24;
/// The key that scripts write and read.
const KEY: i64 = 0;
/// With snapshots, committed writes alternate between these keys. Reads then show the last two, such
/// as a snapshot's last entry and the entry after it.
const SNAPSHOT_KEYS: [i64; 2] = [KEY, 1];

/// Why a script ended early.
pub enum Stop {
    Failed(Failure),
    /// The program did nothing wrong, but the script cannot continue. Holds the reason.
    Unreached(String),
}

pub type ScriptResult<T = ()> = Result<T, Stop>;
pub type Messages = Vec<Rc<Sent>>;

/// Ends the script without a failure unless the condition holds. A correct program may avoid the
/// situation that a script wants to test. The run is then reported as not reached.
pub fn skip_unless(condition: bool, reason: impl Into<String>) -> ScriptResult {
    condition
        .then_some(())
        .ok_or_else(|| Stop::Unreached(reason.into()))
}

pub struct Driver<'a> {
    cluster: Cluster<'a>,
    rng: Rng,
    seed: u64,
    /// The stage whose features the script uses.
    stage: Stage,
    sessions: Sessions,
    /// The number of calls to [`Driver::commit_write`] that have succeeded.
    committed_writes: usize,
    in_flight: Messages,
    /// Messages that the script has delayed. Some arrive after the network has healed.
    delayed: Messages,
}

/// The lifecycle of a run, and its parameters.
impl<'a> Driver<'a> {
    pub fn new(cluster: Cluster<'a>, stage: Stage, seed: u64) -> Self {
        Driver {
            cluster,
            rng: Rng::new(mix(seed)),
            seed,
            stage,
            sessions: Sessions::default(),
            committed_writes: 0,
            in_flight: Vec::new(),
            delayed: Vec::new(),
        }
    }

    pub fn start(&mut self) -> ScriptResult {
        self.cluster
            .trace
            .nodes()
            .try_for_each(|node| self.step(node, Trigger::Start))
    }

    /// Unless the script has found a failure, heals the network, delivers a random selection of the
    /// leftover messages, and checks progress.
    pub fn finish(mut self, result: ScriptResult) -> Run {
        let unreached = match result {
            Ok(()) => None,
            Err(Stop::Unreached(reason)) => Some(reason),
            Err(Stop::Failed(failure)) => return self.cluster.finish(Err(failure)),
        };
        self.delay_all();
        let mut late = Vec::new();
        while late.len() < LATE_MESSAGES && !self.delayed.is_empty() {
            let index = self.rng.below(self.delayed.len() as u64) as usize;
            late.push(self.delayed.swap_remove(index));
        }
        Run {
            unreached,
            ..simulation::heal_and_check_progress(self.cluster, self.rng, self.sessions, late)
        }
    }

    /// The nodes, for the script to name. Their order rotates after each cycle of variations, so
    /// that different nodes get to play each part.
    pub fn nodes<const N: usize>(&self) -> [Node; N] {
        assert_eq!(N, self.cluster.trace.setup.node_count);
        let rotation = (self.seed / VARIATIONS % N as u64) as usize;
        std::array::from_fn(|part| Node((part + rotation) % N))
    }

    /// Picks one of the values by seed. All calls in one run pick the same position, so each
    /// position is one variation of the script.
    pub fn pick_by_seed<T: Copy>(&self, choices: [T; VARIATIONS as usize]) -> T {
        choices[(self.seed % VARIATIONS) as usize]
    }

    pub fn random(&mut self, range: RangeInclusive<u64>) -> usize {
        self.rng.between(*range.start(), range.end() + 1) as usize
    }

    pub fn state(&self, node: Node) -> &State {
        self.cluster.state(node)
    }
}

/// Single steps, and control of the network.
impl Driver<'_> {
    fn step(&mut self, node: Node, trigger: Trigger) -> ScriptResult {
        skip_unless(
            self.cluster.trace.all_steps.len() < MAX_STEPS,
            "the script ran out of steps",
        )?;
        let step = self.cluster.step(node, trigger).map_err(Stop::Failed)?;
        self.in_flight.extend(step.sent.iter().cloned());
        Ok(())
    }

    /// Fires the heartbeat timer, unless the node has stepped down.
    pub fn heartbeat(&mut self, node: Node) -> ScriptResult {
        if self.state(node).is_leader() {
            self.step(node, Trigger::HeartbeatTimeout)?;
        }
        Ok(())
    }

    /// Fires the election timer, unless the node is a leader.
    fn fire_election_timer(&mut self, node: Node) -> ScriptResult {
        if !self.state(node).is_leader() {
            self.step(node, Trigger::ElectionTimeout)?;
        }
        Ok(())
    }

    pub fn restart(&mut self, node: Node) -> ScriptResult {
        self.step(node, Trigger::Restart)
    }

    /// Compacts the node's log, if the run uses snapshots and the node has anything to compact.
    pub fn compact(&mut self, node: Node) -> ScriptResult {
        if self.stage.has_snapshots() && self.cluster.can_compact(node) {
            self.step(node, Trigger::Compact)?;
        }
        Ok(())
    }

    pub fn request(&mut self, node: Node, request: Request) -> ScriptResult {
        self.step(node, Trigger::Request(request))
    }

    pub fn read(&mut self, node: Node) -> ScriptResult {
        self.request(node, Request::read(self.cluster.next_request_id(), KEY))
    }

    /// Sends a write whose effect [`Driver::lead_and_read`] observes. With retries, it is an append.
    pub fn write_to_commit(&mut self, node: Node) -> ScriptResult<Request> {
        let request = if self.stage.has_retries() {
            let append = self.sessions.new_append(&self.cluster);
            append.ok_or_else(|| Stop::Unreached("every client waits for a response".into()))?
        } else {
            let keys = self.observed_keys();
            let key = keys[self.committed_writes % keys.len()];
            Request::write(self.cluster.next_request_id(), key)
        };
        self.request(node, request)?;
        Ok(request)
    }

    fn observed_keys(&self) -> &'static [i64] {
        if self.stage.has_retries() {
            &[LIST_KEY]
        } else if self.stage.has_snapshots() {
            &SNAPSHOT_KEYS
        } else {
            &[KEY]
        }
    }

    fn write(&mut self, node: Node) -> ScriptResult<Request> {
        let request = Request::write(self.cluster.next_request_id(), KEY);
        self.request(node, request)?;
        Ok(request)
    }

    /// Removes the messages from `src` to `dest` from the network, for the script to deliver later.
    pub fn intercept(&mut self, src: Node, dest: Node) -> Messages {
        self.take_in_flight(|message| message.src == src && message.dest == dest)
    }

    fn take_in_flight(&mut self, select: impl Fn(&Message) -> bool) -> Messages {
        self.in_flight
            .extract_if(.., |sent| select(&sent.message))
            .collect()
    }

    /// Delays everything that is in flight, as a partition would.
    pub fn delay_all(&mut self) {
        self.delayed.append(&mut self.in_flight);
    }

    /// Delivers messages in order. Delivering them again duplicates those of the standard types.
    pub fn deliver(&mut self, messages: &[Rc<Sent>]) -> ScriptResult {
        for sent in messages {
            if sent.is_deliverable() {
                self.step(sent.message.dest, Trigger::Deliver(sent.clone()))?;
            }
        }
        Ok(())
    }

    /// Delivers the messages that are in flight from `src` to `dest`.
    pub fn deliver_in_flight(&mut self, src: Node, dest: Node) -> ScriptResult {
        let messages = self.intercept(src, dest);
        self.deliver(&messages)
    }

    /// Delivers `src`'s messages to `dest`, and intercepts the responses.
    pub fn deliver_and_hold_responses(&mut self, src: Node, dest: Node) -> ScriptResult<Messages> {
        self.deliver_in_flight(src, dest)?;
        Ok(self.intercept(dest, src))
    }

    /// Lets `node` and `peers` exchange messages, without firing timers.
    pub fn exchange(&mut self, node: Node, peers: &[Node]) -> ScriptResult {
        self.deliver_until(|message| travels_between(message, node, peers), |_| false)?;
        Ok(())
    }

    /// Fires the leader's heartbeat timer and delivers the resulting messages.
    pub fn heartbeat_round(&mut self, leader: Node, followers: &[Node]) -> ScriptResult {
        self.heartbeat(leader)?;
        self.exchange(leader, followers)
    }

    /// Delivers the selected messages, and stops as soon as the goal holds. Returns whether it does.
    fn deliver_until(
        &mut self,
        select: impl Fn(&Message) -> bool,
        goal: impl Fn(&Cluster) -> bool,
    ) -> ScriptResult<bool> {
        // A wave is the selected messages that are in flight now. Their responses form the next
        // wave.
        for _ in 0..EXCHANGE_WAVES {
            let mut wave = self.take_in_flight(&select).into_iter();
            while !goal(&self.cluster)
                && let Some(sent) = wave.next()
            {
                self.deliver(&[sent])?;
            }
            // Put the undelivered rest of the wave back at the front of the queue.
            self.in_flight.splice(..0, wave);
        }
        Ok(goal(&self.cluster))
    }
}

/// Elections.
impl Driver<'_> {
    /// Makes `node` a candidate in a new term, and leaves its vote requests in flight. If the program
    /// uses pre-vote, `voters` take part in it. Returns false if they do not let it campaign.
    pub fn try_campaign(&mut self, node: Node, voters: &[Node]) -> ScriptResult<bool> {
        let old_term = self.state(node).term;
        // Pre-vote is not a standard message, so any type that the program has defined counts.
        let is_pre_vote =
            |message: &Message| message.body.is_custom() && travels_between(message, node, voters);
        let is_campaigning = |cluster: &Cluster| {
            let state = cluster.state(node);
            state.role == Role::Candidate && state.term > old_term
        };
        for attempt in 0..ELECTION_ATTEMPTS {
            // Voters that know a leader may have ignored the first attempt.
            if attempt == 1 {
                self.forget_leader(voters)?;
            }
            self.fire_election_timer(node)?;
            if self.deliver_until(is_pre_vote, is_campaigning)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub fn campaign(&mut self, node: Node, voters: &[Node]) -> ScriptResult {
        let started = self.try_campaign(node, voters)?;
        skip_unless(started, format!("{node} did not become a candidate"))
    }

    /// Runs elections in which `node` reaches only `voters`, and returns whether it wins one. Earlier
    /// messages are delayed, and the winner's first requests stay in flight.
    pub fn try_elect(&mut self, node: Node, voters: &[Node]) -> ScriptResult<bool> {
        self.try_depose(node)?;
        skip_unless(
            !self.state(node).is_leader(),
            format!("{node} did not step down"),
        )?;
        for attempt in 0..ELECTION_ATTEMPTS {
            // The first attempt may fail only because the candidate's term is behind. After two
            // failures, assume that the voters ignore the candidate because they still know a
            // leader.
            if attempt == 2 {
                self.forget_leader(voters)?;
            }
            self.delay_all();
            self.fire_election_timer(node)?;
            let has_won = |cluster: &Cluster| cluster.state(node).is_leader();
            if self.deliver_until(|message| travels_between(message, node, voters), has_won)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub fn elect(&mut self, node: Node, voters: &[Node]) -> ScriptResult {
        let won = self.try_elect(node, voters)?;
        skip_unless(won, format!("{node} did not win an election"))
    }

    /// Lets the voters time out, because a node may ignore candidates while it knows a leader.
    fn forget_leader(&mut self, voters: &[Node]) -> ScriptResult {
        // Set the messages in flight aside, so that only the voters' new messages are delayed.
        let in_flight_before = std::mem::take(&mut self.in_flight);
        for &voter in voters {
            self.try_depose(voter)?;
            self.fire_election_timer(voter)?;
        }
        self.delay_all();
        self.in_flight = in_flight_before;
        Ok(())
    }

    /// Tries to make a leader step down without changing its log.
    fn try_depose(&mut self, node: Node) -> ScriptResult {
        let term = self.state(node).term;
        // First try a vote request from a later term that has already been sent to the node.
        let is_newer_request = |sent: &&Rc<Sent>| {
            sent.message.dest == node
                && matches!(sent.message.body, Body::RequestVote { term: newer, .. } if newer > term)
        };
        let request = self
            .delayed
            .iter()
            .chain(&self.in_flight)
            .rfind(is_newer_request)
            .cloned();
        if self.state(node).is_leader() {
            self.deliver(request.as_slice())?;
        }
        // A leader may ignore candidates, but not a rejection from a later term. So if it still
        // leads, let it send a heartbeat to a node with a later term, and deliver the rejection.
        let newer_peer = self
            .cluster
            .trace
            .nodes()
            .find(|peer| self.state(*peer).term > term);
        if let Some(peer) = newer_peer.filter(|_| self.state(node).is_leader()) {
            self.heartbeat(node)?;
            let mut responses = self.deliver_and_hold_responses(node, peer)?;
            // The peer may be a leader too. Its own requests could change the node's log.
            responses.retain(|sent| !sent.message.body.is_leader_request());
            self.deliver(&responses)?;
        }
        // As a last resort, a restart makes it a follower. That keeps its log only if the program
        // has implemented `save`.
        if self.state(node).is_leader() && self.cluster.has_saved(node) {
            self.restart(node)?;
        }
        Ok(())
    }
}

/// Replication.
impl Driver<'_> {
    /// Elects `leader` and commits a write on all nodes, so that every log is identical and not empty.
    pub fn start_with_leader(&mut self, leader: Node) -> ScriptResult {
        let followers = Vec::from_iter(leader.peers(self.cluster.trace.setup.node_count));
        self.elect(leader, &followers)?;
        self.commit_write(leader, &followers)?;
        self.replicate(leader, &followers)?;
        self.heartbeat_round(leader, &followers)
    }

    /// Sends `count` writes to the leader without delivering any message, and returns the last one.
    ///
    /// Scripts use this to make the leader's log end in an uncommitted entry of its own term. A new
    /// leader may reject writes until its no-op is committed. The script then continues without
    /// the writes, because the log already ends in an uncommitted entry: the no-op.
    pub fn append_uncommitted(&mut self, leader: Node, count: usize) -> ScriptResult<Request> {
        for _ in 1..count {
            self.write(leader)?;
        }
        let last = self.write(leader)?;
        // Some leaders collect requests and append them on the next heartbeat.
        if last.position_in(&self.state(leader).log).is_none() {
            self.heartbeat(leader)?;
        }
        let state = self.state(leader);
        let appended =
            state.log.len() > state.commit && state.log_matches_at(state.log.len(), state.term);
        skip_unless(appended, format!("{leader} did not append a write"))?;
        Ok(last)
    }

    /// Runs until the followers have the leader's current log. The last response stays in flight.
    pub fn replicate(&mut self, leader: Node, followers: &[Node]) -> ScriptResult {
        let log = self.state(leader).log.clone();
        self.lead_until(leader, followers, "replicate its log", |cluster| {
            followers
                .iter()
                .all(|follower| cluster.state(*follower).log.starts_with(&log))
        })
    }

    /// Runs until the client has a response to `write`, and stops before the followers learn more.
    pub fn await_response(
        &mut self,
        leader: Node,
        followers: &[Node],
        write: Request,
    ) -> ScriptResult {
        self.lead_until(leader, followers, "acknowledge a write", |cluster| {
            cluster.checker.is_acknowledged(write)
        })
    }

    /// Gets a new write acknowledged while the leader reaches only `followers`.
    pub fn commit_write(&mut self, leader: Node, followers: &[Node]) -> ScriptResult {
        let mut write = self.write_to_commit(leader)?;
        if write.position_in(&self.state(leader).log).is_none() {
            // The leader may be waiting for its no-op to commit. Let it, and try again.
            self.replicate(leader, followers)?;
            self.heartbeat_round(leader, followers)?;
            if write.is_append() {
                self.request(leader, write)?;
            } else {
                write = self.write_to_commit(leader)?;
            }
        }
        self.await_response(leader, followers, write)?;
        self.committed_writes += 1;
        Ok(())
    }

    /// Runs until the leader sends `lagging` a snapshot, and returns those requests undelivered.
    pub fn await_snapshot(
        &mut self,
        leader: Node,
        others: &[Node],
        lagging: Node,
    ) -> ScriptResult<Messages> {
        let is_snapshot =
            |sent: &Rc<Sent>| matches!(sent.message.body, Body::InstallSnapshot { .. });
        for _ in 0..MAX_HEARTBEATS {
            self.heartbeat_round(leader, others)?;
            let requests = self.intercept(leader, lagging);
            if requests.iter().any(is_snapshot) {
                return Ok(requests);
            }
            // The leader may need rejections to learn how far behind the follower is.
            self.deliver(&requests)?;
            self.deliver_in_flight(lagging, leader)?;
            // A leader may keep compacted entries for slow followers.
            if self.state(lagging).log.starts_with(&self.state(leader).log) {
                break;
            }
        }
        Err(Stop::Unreached(format!(
            "{leader} sent no snapshot to {lagging}"
        )))
    }

    /// Reveals a node's state machine: elects the node, retries every append, and reads each key.
    pub fn lead_and_read(&mut self, node: Node, voters: &[Node]) -> ScriptResult {
        self.elect(node, voters)?;
        // The leader may reject requests until its no-op is committed.
        self.replicate(node, voters)?;
        self.heartbeat_round(node, voters)?;
        for append in self.sessions.all() {
            self.request(node, append)?;
            self.exchange(node, voters)?;
        }
        // A read that bypasses the log does not wait for the retries, so let them commit first.
        self.heartbeat_round(node, voters)?;
        for &key in self.observed_keys() {
            let read = Request::read(self.cluster.next_request_id(), key);
            self.request(node, read)?;
            self.lead_until(node, voters, "respond to a read", |cluster| {
                cluster.checker.is_acknowledged(read)
            })?;
        }
        self.replicate(node, voters)
    }

    /// Alternates exchanges and heartbeats until the goal holds. `task` describes the goal.
    fn lead_until(
        &mut self,
        leader: Node,
        followers: &[Node],
        task: &str,
        goal: impl Fn(&Cluster) -> bool,
    ) -> ScriptResult {
        for _ in 0..MAX_HEARTBEATS {
            if self.deliver_until(|message| travels_between(message, leader, followers), &goal)? {
                return Ok(());
            }
            let is_leader = self.state(leader).is_leader();
            skip_unless(
                is_leader,
                format!("{leader} stepped down before it could {task}"),
            )?;
            self.heartbeat(leader)?;
        }
        Err(Stop::Unreached(format!("{leader} did not {task}")))
    }
}

/// Whether the message travels between `node` and one of `peers`, in either direction.
fn travels_between(message: &Message, node: Node, peers: &[Node]) -> bool {
    message.src == node && peers.contains(&message.dest)
        || message.dest == node && peers.contains(&message.src)
}

/// Whether any of the messages grants a vote or acknowledges entries.
pub fn any_accepted(messages: &[Rc<Sent>]) -> bool {
    messages
        .iter()
        .any(|sent| sent.message.body.accepted() == Some(true))
}
