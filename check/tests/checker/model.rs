//! An in-process Raft with switchable variants and bugs. Skipping pipes and JSON makes thousands of
//! runs affordable.

use crate::quirks::Quirk::{self, *};
use raftwerk_check::ProgramError;
use raftwerk_check::protocol::{
    AppendEntries, Body, Entry, Input, MAX_NODES, Message, Node, Output, Program, Request,
    Response, Role, State,
};
use std::collections::BTreeSet;
use std::rc::Rc;

#[derive(Default)]
pub struct Model {
    quirks: u128,
    size: usize,
    nodes: [Memory; MAX_NODES],
    /// The `line` of a message or a save is an index into this list.
    payloads: Vec<Payload>,
}

/// The fields that the checker does not read.
#[derive(Clone, Default)]
struct Payload {
    sender: Rc<State>,
    position: usize,
    request: Option<Request>,
}

#[derive(Default)]
struct Memory {
    state: Rc<State>,
    saved: Rc<State>,
    votes: Vec<Node>,
    pre_votes: Option<BTreeSet<Node>>,
    leader: Option<Node>,
    next: [usize; MAX_NODES],
    matched: [usize; MAX_NODES],
    heartbeats: usize,
    active: BTreeSet<Node>,
    pending: Vec<(usize, Request)>,
}

impl Model {
    pub fn new(quirks: &[Quirk]) -> Model {
        let quirks = quirks.iter().map(|quirk| 1_u128 << *quirk as u32).sum();
        Model {
            quirks,
            ..Model::default()
        }
    }
}

impl Program for Model {
    fn step(
        &mut self,
        id: Node,
        input: &Input,
        output: &mut Output,
    ) -> Result<Rc<State>, ProgramError> {
        if let Input::Init { size, .. } = input {
            self.size = *size;
        }
        let mut handler = Handler {
            id,
            quirks: self.quirks,
            size: self.size,
            node: &mut self.nodes[id.0],
            payloads: &mut self.payloads,
            output,
        };
        match input {
            Input::Init { saved, .. } => handler.init(saved.as_deref()),
            Input::ElectionTimeout => handler.election_timeout(),
            Input::HeartbeatTimeout => handler.heartbeat(),
            Input::Message(message) => handler.receive(message),
            Input::Request(request) => handler.request(*request),
        }
        handler.save();
        Ok(handler.state())
    }
}

struct Handler<'a> {
    id: Node,
    quirks: u128,
    size: usize,
    node: &'a mut Memory,
    payloads: &'a mut Vec<Payload>,
    output: &'a mut Output,
}

fn last(state: &State) -> (i64, usize) {
    (
        state.term_at(state.log.len()).unwrap_or(-1),
        state.log.len(),
    )
}

impl Handler<'_> {
    fn has(&self, quirk: Quirk) -> bool {
        self.quirks & (1 << quirk as u32) != 0
    }

    fn state(&self) -> Rc<State> {
        self.node.state.clone()
    }

    fn edit(&mut self) -> &mut State {
        Rc::make_mut(&mut self.node.state)
    }

    fn majority(&self) -> usize {
        if self.has(HalfIsMajority) {
            self.size.div_ceil(2)
        } else {
            self.size / 2 + 1
        }
    }

    fn store(&mut self, position: usize, request: Option<Request>) -> Rc<str> {
        let sender = self.state();
        self.payloads.push(Payload {
            sender,
            position,
            request,
        });
        (self.payloads.len() - 1).to_string().into()
    }

    fn load(&self, line: &str) -> Payload {
        self.payloads[line.parse::<usize>().unwrap()].clone()
    }

    fn send(&mut self, dest: Node, body: Body) {
        self.send_with(dest, body, 0, None);
    }

    fn send_with(&mut self, dest: Node, body: Body, position: usize, request: Option<Request>) {
        let (src, line) = (self.id, self.store(position, request));
        self.output.messages.push(Rc::new(Message {
            src,
            dest,
            body,
            line,
        }));
    }

    fn save(&mut self) {
        let silent = self.output.messages.is_empty() && self.output.responses.is_empty();
        if self.node.saved != self.node.state && !(silent && self.has(LazySave)) {
            self.node.saved = self.state();
            self.output.save = Some(self.store(0, None));
        }
    }

    fn init(&mut self, saved: Option<&str>) {
        let saved = saved.map(|line| self.load(line).sender).unwrap_or_default();
        *self.node = Memory::default();
        self.node.state = Rc::new(State {
            term: saved.term,
            voted_for: saved.voted_for.filter(|_| !self.has(VoteNotSaved)),
            log: if self.has(LogNotSaved) {
                Vec::new()
            } else {
                saved.log.clone()
            },
            first_index: if self.has(FirstIndex0) {
                0
            } else {
                1 + i64::from(self.has(FirstIndex2))
            },
            ..State::default()
        });
    }

    fn election_timeout(&mut self) {
        self.node.leader = None;
        if self.has(PreVote) {
            self.edit().role = Role::Follower;
            self.node.pre_votes = Some([self.id].into());
            for peer in self.id.peers(self.size) {
                self.send(peer, Body::Custom("pre_vote".into()));
            }
        } else if !(self.has(CandidateNeverRetries) && self.state().role == Role::Candidate) {
            self.campaign();
        }
    }

    fn campaign(&mut self) {
        self.edit().term += 1;
        self.edit().role = Role::Candidate;
        self.edit().voted_for = Some(self.id).filter(|_| !self.has(NoSelfVote));
        (self.node.votes, self.node.pre_votes) = (vec![self.id], None);
        let state = self.state();
        let request = Body::RequestVote {
            term: state.term,
            last_log_index: state.index(state.log.len()),
            last_log_term: if self.has(WrongLastLogTerm) {
                state.term
            } else {
                last(&state).0
            },
        };
        for peer in self.id.peers(self.size) {
            self.send(peer, request.clone());
        }
    }

    fn receive(&mut self, message: &Message) {
        let (src, body, payload) = (message.src, &message.body, self.load(&message.line));
        let sticky = self.has(StickyLeader) && self.node.leader.is_some();
        if sticky && matches!(body.name(), "request_vote" | "pre_vote") {
            return;
        }
        let term = payload.sender.term;
        if term > self.state().term
            && !(self.has(IgnoresTermInResponses) && body.accepted().is_some())
        {
            self.adopt(term);
        }
        let current = term == self.state().term;
        match *body {
            Body::RequestVote { .. } => self.vote(src, &payload.sender),
            Body::RequestVoteRes {
                vote_granted: true, ..
            } if current || self.has(CountsOldVotes) => self.count_vote(src),
            Body::AppendEntries(request) => self.append(src, request, &payload.sender),
            Body::AppendEntriesRes { success, .. }
                if current || self.has(CountsOldAcknowledgments) =>
            {
                self.track(src, success, payload.position);
            }
            Body::Custom(ref name) => self.custom(src, name, &payload),
            _ => {}
        }
    }

    fn adopt(&mut self, term: i64) {
        self.edit().term = term;
        if !self.has(KeepsRoleInNewTerm) {
            self.edit().role = Role::Follower;
        }
        if !self.has(KeepsVoteInNewTerm) {
            self.edit().voted_for = None;
        }
        (self.node.leader, self.node.pre_votes) = (None, None);
        self.output.reset_timer |= self.has(ResetOnNewTerm);
    }

    fn custom(&mut self, src: Node, name: &str, payload: &Payload) {
        let majority = self.majority();
        if let Some(request) = payload.request {
            self.request(request);
        } else if name == "pre_vote" {
            if last(&payload.sender) >= last(&self.state()) {
                self.send(src, Body::Custom("pre_vote_res".into()));
            }
        } else if let Some(votes) = &mut self.node.pre_votes {
            votes.insert(src);
            if votes.len() >= majority {
                self.campaign();
            }
        }
    }

    fn vote(&mut self, src: Node, candidate: &State) {
        let state = self.state();
        let (term, theirs, own) = (state.term, last(candidate), last(&state));
        let up_to_date = match () {
            () if self.has(ComparesLogsByLength) => theirs.1 >= own.1,
            () if self.has(DemandsLongerLog) => theirs >= own && theirs.1 >= own.1,
            () => theirs >= own || self.has(SkipsLogComparison),
        };
        let vote_granted = up_to_date
            && (candidate.term == term || self.has(VotesForOldTerm))
            && (state.voted_for.is_none_or(|vote| vote == src) || self.has(VotesTwice));
        if vote_granted {
            self.edit().voted_for = Some(src);
        }
        self.output.reset_timer |=
            vote_granted && !self.has(NoResetOnVote) || self.has(ResetsOnRefusal);
        if vote_granted || !self.has(SilentRefusals) {
            self.send(src, Body::RequestVoteRes { term, vote_granted });
        }
    }

    fn count_vote(&mut self, src: Node) {
        if !self.node.votes.contains(&src) || self.has(CountsDuplicateVotes) {
            self.node.votes.push(src);
        }
        let state = self.state();
        if state.role != Role::Candidate || self.node.votes.len() < self.majority() {
            return;
        }
        self.edit().role = Role::Leader;
        if self.has(LeaderDropsUncommitted) {
            self.edit().log.truncate(state.commit);
        }
        *self.node = Memory {
            state: self.state(),
            leader: Some(self.id),
            matched: if self.has(KeepsMatchIndex) {
                self.node.matched
            } else {
                [0; MAX_NODES]
            },
            next: [self.state().log.len() + 1; MAX_NODES],
            ..Memory::default()
        };
        if self.has(NoOp) {
            self.edit().log.push(Entry {
                term: state.term,
                write: None,
            });
        }
        self.broadcast(false);
    }

    fn heartbeat(&mut self) {
        if !self.has(NoHeartbeats) {
            self.broadcast(self.has(EmptyHeartbeats));
        }
        self.node.heartbeats += 1;
        let lost_quorum = self.has(CheckQuorum)
            && self.node.heartbeats.is_multiple_of(6)
            && std::mem::take(&mut self.node.active).len() + 1 < self.majority();
        if lost_quorum || self.has(AlwaysResigns) {
            self.edit().role = Role::Follower;
            self.node.leader = None;
        }
    }

    fn broadcast(&mut self, empty: bool) {
        for peer in self.id.peers(self.size) {
            self.replicate(peer, empty);
        }
    }

    fn replicate(&mut self, peer: Node, empty: bool) {
        let state = self.state();
        let prev = state.log.len().min(self.node.next[peer.0] - 1);
        let limit = if self.has(OneEntryPerRequest) {
            1
        } else if self.has(Batching) {
            3
        } else {
            usize::MAX
        };
        let entries = if empty {
            0
        } else {
            limit.min(state.log.len() - prev)
        };
        if self.has(Pipelining) {
            self.node.next[peer.0] += entries;
        }
        let commit = match () {
            () if self.has(NeverAnnouncesCommit) => 0,
            () if self.has(CappedLeaderCommit) => state.commit.min(self.node.matched[peer.0]),
            () => state.commit,
        };
        let request = AppendEntries {
            term: state.term,
            prev_log_index: state.index(prev),
            prev_log_term: state.term_at(prev).unwrap_or(-1),
            entries,
            leader_commit: state.index(commit),
        };
        self.send(peer, Body::AppendEntries(request));
    }

    fn append(&mut self, src: Node, request: AppendEntries, leader: &State) {
        let state = self.state();
        let (term, prev) = (state.term, state.position(request.prev_log_index));
        let current = request.term == term || self.has(AcceptsOldLeader);
        if current {
            if state.role != Role::Follower && !self.has(CandidateNeverYields) {
                self.edit().role = Role::Follower;
            }
            if self.has(ClearsVoteOnAppend) {
                self.edit().voted_for = None;
            }
            (self.node.leader, self.node.pre_votes) = (Some(src), None);
        }
        self.output.reset_timer |=
            current && !self.has(NoResetOnAppend) || self.has(ResetsForOldLeader);
        let matches = state.term_at(prev) == leader.term_at(prev)
            || self.has(IgnoresPrevTerm) && prev <= state.log.len()
            || self.has(AcceptsHeartbeatsUnchecked) && request.entries == 0;
        let success = current && matches;
        // The last matching position, or after a rejection the next one to try.
        let mut position = prev;
        if success {
            position += request.entries;
            self.merge(prev, &leader.log[prev..position]);
            self.follow_commit(state.position(request.leader_commit), position);
        } else if current {
            if self.has(FastBacktracking) {
                let first = state
                    .log
                    .iter()
                    .position(|entry| Some(entry.term) == state.term_at(prev));
                position = first.unwrap_or(state.log.len()) + 1;
            }
            if self.has(DeleteConflictingPrev) {
                self.edit().log.truncate(prev - 1);
            }
        }
        self.send_with(
            src,
            Body::AppendEntriesRes { term, success },
            position,
            None,
        );
    }

    fn merge(&mut self, prev: usize, entries: &[Entry]) {
        if self.has(AlwaysTruncates) {
            self.edit().log.truncate(prev);
        }
        for (at, entry) in (prev..).zip(entries) {
            let own = self.state().term_at(at + 1);
            if own.is_none() || self.has(AppendsDuplicates) {
                self.edit().log.push(*entry);
            } else if own != Some(entry.term) && !self.has(NeverTruncates) {
                self.edit().log.truncate(at);
                self.edit().log.push(*entry);
            }
        }
    }

    fn follow_commit(&mut self, leader_commit: usize, last_new: usize) {
        let state = self.state();
        if leader_commit <= state.commit || self.has(FollowerNeverCommits) {
            return;
        }
        self.edit().commit = match () {
            () if self.has(CommitsWholeLog) => state.log.len(),
            () if self.has(EagerCommit) && last(&state).0 == state.term => {
                leader_commit.min(state.log.len())
            }
            () if self.has(FallingCommit) => leader_commit.min(last_new),
            () => leader_commit.min(last_new).max(state.commit),
        };
    }

    fn track(&mut self, src: Node, success: bool, position: usize) {
        if !self.state().is_leader() {
            return;
        }
        self.node.active.insert(src);
        let (length, next) = (self.state().log.len(), self.node.next[src.0]);
        if !success {
            if !self.has(NeverLowersNextIndex) {
                self.node.next[src.0] = next.min(position).max(self.node.matched[src.0] + 1);
            }
            return self.replicate(src, false);
        }
        let position = if self.has(MatchesOwnLength) {
            length
        } else {
            position.min(length)
        };
        self.node.matched[src.0] = self.node.matched[src.0].max(position);
        self.node.next[src.0] = next.max(position + 1);
        self.commit();
        if (self.has(EmptyHeartbeats) || self.has(OneEntryPerRequest))
            && self.node.next[src.0] <= length
        {
            self.replicate(src, false);
        }
    }

    fn commit(&mut self) {
        let state = self.state();
        let mut matched = self.node.matched;
        matched[self.id.0] = state.log.len();
        matched.sort_unstable();
        let quorum = if self.has(WaitsForAllNodes) {
            self.size
        } else {
            self.majority()
        };
        let commit = matched[MAX_NODES - quorum];
        if commit > state.commit
            && (state.term_at(commit) == Some(state.term) || self.has(CommitsOldTerms))
        {
            self.edit().commit = commit;
            let done = Vec::from_iter(self.node.pending.extract_if(.., |(at, _)| *at <= commit));
            for (position, request) in done {
                self.respond(request, position);
            }
        }
    }

    fn request(&mut self, request: Request) {
        let state = self.state();
        if !state.is_leader() {
            if let Some(leader) = self.node.leader.filter(|_| self.has(Forwarding)) {
                self.send_with(leader, Body::Custom("forward".into()), 0, Some(request));
            }
            return;
        }
        let write = request.value.map(|value| (request.key, value));
        if self.has(if write.is_some() {
            RespondsBeforeCommit
        } else {
            ReadsLocally
        }) {
            self.respond(request, state.commit);
        } else if !self.has(NeverResponds) {
            self.node.pending.push((state.log.len() + 1, request));
        }
        self.edit().log.push(Entry {
            term: state.term,
            write,
        });
        if !self.has(Batching) {
            self.broadcast(false);
        }
    }

    fn respond(&mut self, request: Request, position: usize) {
        let mut writes = self.node.state.log[..position]
            .iter()
            .filter_map(|entry| entry.write);
        let response = match request.value {
            Some(_) => Response::Written,
            None => Response::Read(
                writes
                    .rfind(|write| write.0 == request.key)
                    .map(|write| write.1),
            ),
        };
        self.output.responses.push((request.id, response));
    }
}
