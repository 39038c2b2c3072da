//! An in-process Raft with switchable variants and bugs, called quirks. Skipping pipes and JSON makes
//! thousands of runs affordable.
//!
//! A node keeps its whole log even after compaction, and hides the compacted prefix when it reports.

mod clients;
mod election;
mod replication;
mod snapshots;

use crate::quirks::Quirk::{self, *};
use clients::{PendingRead, StateMachine};
use raftwerk_check::ProgramError;
use raftwerk_check::protocol::{
    Body, Input, MAX_NODES, Message, Node, Output, Program, Request, Response, Role, Session, State,
};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

#[derive(Default)]
pub struct Model {
    shared: Shared,
    nodes: [VolatileState; MAX_NODES],
}

/// The configuration, and the tables that stand in for serialization.
#[derive(Default)]
struct Shared {
    /// One bit per [`Quirk`].
    quirks: u128,
    node_count: usize,
    /// Whether the run uses snapshots.
    snapshots: bool,
    /// The `line` of a message or a save is an index into this list.
    payloads: Vec<Payload>,
    /// The session of each appended value, which a real program would keep in the entry's command.
    sessions: BTreeMap<i64, Session>,
}

/// The content of a message or a save, beyond the fields that the checker reads. A real program
/// would put it into the JSON line.
#[derive(Clone, Default)]
struct Payload {
    /// The state of the node when it sent or saved this.
    sender_state: Rc<State>,
    snapshot: Rc<StateMachine>,
    /// In an acknowledgment, the last matching log position. In a rejection, the position from
    /// which the leader should retry.
    match_or_retry_position: usize,
    /// The leader's ReadIndex round, which responses echo.
    round: u64,
    /// In a response: the position of the request's previous entry.
    request_prev: usize,
    /// A client request that a follower passes on to the leader.
    forwarded: Option<Request>,
}

/// Everything that one node loses in a restart.
#[derive(Default)]
struct VolatileState {
    state: Rc<State>,
    /// The state at the last save.
    saved: Rc<State>,
    machine: StateMachine,
    snapshot: Rc<StateMachine>,
    votes: Vec<Node>,
    /// `None` unless a pre-vote is in progress.
    pre_votes: Option<BTreeSet<Node>>,
    leader: Option<Node>,
    next_index: [usize; MAX_NODES],
    match_index: [usize; MAX_NODES],
    /// The number of heartbeat timeouts since the node became leader.
    heartbeats: usize,
    /// The peers that have responded since the last quorum check.
    responsive_peers: BTreeSet<Node>,
    /// Requests that wait for the next heartbeat to be appended.
    buffered: Vec<Request>,
    /// The appends that this node has added to its log as leader.
    proposed: Vec<Request>,
    /// Requests that wait for the entry at a position to be applied.
    pending: Vec<(usize, Request)>,
    reads: Vec<PendingRead>,
    /// The number of the latest heartbeat round that a ReadIndex read has started.
    round: u64,
}

impl Model {
    pub fn new(quirks: &[Quirk]) -> Model {
        let mut model = Model::default();
        for &quirk in quirks {
            model.shared.quirks |= 1 << quirk as u32;
        }
        model
    }
}

impl Program for Model {
    fn step(
        &mut self,
        id: Node,
        input: &Input,
        output: &mut Output,
    ) -> Result<Rc<State>, ProgramError> {
        let mut handler = Handler {
            id,
            shared: &mut self.shared,
            node: &mut self.nodes[id.0],
            outbox: Vec::new(),
            responses: Vec::new(),
            output,
        };
        match input {
            Input::Init {
                node_count,
                saved,
                snapshots,
            } => {
                handler.shared.node_count = *node_count;
                handler.shared.snapshots = *snapshots;
                handler.init(saved.as_deref());
            }
            Input::Compact { .. } => handler.compact(),
            Input::ElectionTimeout => handler.election_timeout(),
            Input::HeartbeatTimeout => handler.heartbeat_timeout(),
            Input::Message(message) => handler.receive(message),
            Input::Request(request) => handler.client_request(*request),
        }
        Ok(handler.end_step())
    }
}

/// One node during one step.
struct Handler<'a> {
    id: Node,
    shared: &'a mut Shared,
    node: &'a mut VolatileState,
    /// Messages and client responses that wait for the step's `save`.
    outbox: Vec<Rc<Message>>,
    responses: Vec<(i64, Response)>,
    output: &'a mut Output,
}

impl Handler<'_> {
    /// Whether this bug or legal variant is enabled.
    fn has_quirk(&self, quirk: Quirk) -> bool {
        self.shared.quirks & (1 << quirk as u32) != 0
    }

    fn state(&self) -> Rc<State> {
        self.node.state.clone()
    }

    fn state_mut(&mut self) -> &mut State {
        Rc::make_mut(&mut self.node.state)
    }

    fn peers(&self) -> impl Iterator<Item = Node> + use<> {
        self.id.peers(self.shared.node_count)
    }

    fn majority(&self) -> usize {
        if self.has_quirk(HalfIsMajority) {
            self.shared.node_count.div_ceil(2)
        } else {
            self.shared.node_count / 2 + 1
        }
    }

    /// Stands in for JSON encoding. Adds the node's current state and snapshot to the payload,
    /// stores it in the shared list, and returns its index as the text of a protocol line.
    fn store_payload(&mut self, payload: Payload) -> Rc<str> {
        let payload = Payload {
            sender_state: self.state(),
            snapshot: self.node.snapshot.clone(),
            ..payload
        };
        self.shared.payloads.push(payload);
        (self.shared.payloads.len() - 1).to_string().into()
    }

    /// Looks up the payload whose index is the text of `line`.
    fn load_payload(&self, line: &str) -> Payload {
        self.shared.payloads[line.parse::<usize>().unwrap()].clone()
    }

    fn send(&mut self, dest: Node, body: Body) {
        self.send_with(dest, body, Payload::default());
    }

    fn send_with(&mut self, dest: Node, body: Body, payload: Payload) {
        let line = self.store_payload(payload);
        self.outbox.push(Rc::new(Message {
            src: self.id,
            dest,
            body,
            line,
        }));
    }

    /// Applies committed entries, saves, sends, and returns the state to report.
    fn end_step(mut self) -> Rc<State> {
        self.apply_committed();
        if self.shared.snapshots && self.has_quirk(CompactsUnprompted) {
            self.compact();
        }
        let needs_save = self.needs_save();
        if self.has_quirk(SendsBeforeSave) {
            self.flush();
        }
        if needs_save {
            self.node.saved = self.state();
            // A save needs only the state and the snapshot, which every stored payload gets.
            let line = self.store_payload(Payload::default());
            self.output.record_save(line, None);
        }
        self.flush();
        let mut reported = self.state();
        // The model keeps its whole log, but like a real program it reports only the entries after
        // the snapshot.
        if reported.snapshot_len > 0 {
            let state = Rc::make_mut(&mut reported);
            state.log.drain(..state.snapshot_len.min(state.log.len()));
        }
        reported
    }

    /// Emits the messages and responses that have been waiting for the step's save.
    fn flush(&mut self) {
        self.output.messages.append(&mut self.outbox);
        self.output.responses.append(&mut self.responses);
    }

    /// Whether the step must save its state. Some quirks (bugs or legal variants) save less often.
    fn needs_save(&self) -> bool {
        let VolatileState { saved, state, .. } = &*self.node;
        let is_silent = self.outbox.is_empty() && self.responses.is_empty();
        if is_silent && self.has_quirk(LazySave) {
            return false;
        }
        let vote_changed =
            saved.voted_for != state.voted_for && !self.has_quirk(VoteSavedOnlyWithTerm);
        let log_changed = match self.has_quirk(LogSavedOnlyIfResized) {
            true => saved.log.len() != state.log.len(),
            false => saved.log != state.log,
        };
        saved.term != state.term
            || vote_changed
            || log_changed
            || saved.snapshot_len != state.snapshot_len
    }

    fn init(&mut self, saved: Option<&str>) {
        let Payload {
            sender_state: saved,
            snapshot,
            ..
        } = saved.map_or_default(|line| self.load_payload(line));
        // Restore the saved state. Some quirks (bugs or legal variants) restore it differently.
        let state = Rc::new(State {
            role: Role::Follower,
            voted_for: saved.voted_for.filter(|_| !self.has_quirk(VoteNotSaved)),
            log: if self.has_quirk(LogNotSaved) {
                Vec::new()
            } else {
                saved.log.clone()
            },
            commit: if self.has_quirk(CommitRestartsAtZero) {
                0
            } else {
                saved.snapshot_len
            },
            first_index: if self.has_quirk(FirstIndex0) {
                0
            } else if self.has_quirk(FirstIndex2) {
                2
            } else {
                1
            },
            ..*saved
        });
        let machine = match self.has_quirk(SnapshotDataNotRestored) {
            true => StateMachine::empty_at(saved.snapshot_len),
            false => (*snapshot).clone(),
        };
        let snapshot = match self.has_quirk(SnapshotDataNotSavedAgain) {
            true => Rc::new(StateMachine::empty_at(saved.snapshot_len)),
            false => snapshot,
        };
        if self.has_quirk(SavesDefaultsOnInit) {
            *self.node = VolatileState::default();
            let line = self.store_payload(Payload::default());
            self.output.record_save(line, None);
        }
        *self.node = VolatileState {
            saved: state.clone(),
            state,
            machine,
            snapshot,
            ..VolatileState::default()
        };
    }

    /// Applies the rule for higher terms, and dispatches a message.
    fn receive(&mut self, message: &Message) {
        let Message { src, ref body, .. } = *message;
        let payload = self.load_payload(&message.line);
        let ignores_candidates = self.has_quirk(StickyLeader) && self.node.leader.is_some();
        if ignores_candidates && matches!(body.name(), "request_vote" | "pre_vote") {
            return;
        }
        let term = payload.sender_state.term;
        let ignores_term = self.has_quirk(IgnoresTermInResponses) && body.accepted().is_some();
        if term > self.state().term && !ignores_term {
            self.adopt_term(term);
        }
        // A correct leader ignores acknowledgments from earlier terms. One bug counts them all. A
        // subtler one counts them if the acknowledged entries lie within the leader's log. The
        // subtlest also requires that the acknowledged request started at nextIndex.
        let is_current_term = term == self.state().term;
        let is_within_log = payload.match_or_retry_position <= self.state().log.len();
        let is_in_sequence =
            is_within_log && payload.request_prev + 1 == self.node.next_index[src.0];
        let counts_old_ack = self.has_quirk(CountsOldAcknowledgments)
            || self.has_quirk(CountsOldAcknowledgmentsWithinLog) && is_within_log
            || self.has_quirk(CountsOldAcknowledgmentsInSequence) && is_in_sequence;
        match *body {
            Body::RequestVote { .. } => self.request_vote(src, &payload.sender_state),
            Body::RequestVoteRes {
                vote_granted: true, ..
            } if is_current_term || self.has_quirk(CountsOldVotes) => {
                self.count_vote(src);
            }
            Body::AppendEntries(request) => self.append_entries(src, request, &payload),
            Body::AppendEntriesRes { success, .. }
                if is_current_term || success && counts_old_ack =>
            {
                self.on_append_response(src, success, &payload);
            }
            Body::AppendEntriesRes { .. }
                if self.has_quirk(ReadIndexCountsOldTerms) && self.state().is_leader() =>
            {
                self.confirm_reads(src, payload.round);
            }
            Body::InstallSnapshot { .. } => self.install_snapshot(src, &payload),
            Body::InstallSnapshotRes { .. } if is_current_term => {
                let success = true;
                let mut response = payload;
                if self.has_quirk(CreditsCurrentSnapshot) {
                    response.match_or_retry_position = self.state().snapshot_len;
                }
                self.on_append_response(src, success, &response)
            }
            // The model defines three message types: forward, pre_vote and pre_vote_res.
            Body::Custom(ref name) => match payload.forwarded {
                Some(request) => self.client_request(request),
                None if &**name == "pre_vote" => self.pre_vote(src, &payload.sender_state),
                None => self.count_pre_vote(src),
            },
            _ => {}
        }
    }

    fn adopt_term(&mut self, term: i64) {
        self.state_mut().term = term;
        if !self.has_quirk(KeepsRoleInNewTerm) {
            self.state_mut().role = Role::Follower;
        }
        if !self.has_quirk(KeepsVoteInNewTerm) {
            self.state_mut().voted_for = None;
        }
        self.drop_pending_requests();
        self.node.leader = None;
        self.node.pre_votes = None;
        self.output.reset_timer |= self.has_quirk(ResetOnNewTerm);
    }
}
