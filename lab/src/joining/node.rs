//! A running node: the server's own `Node` with its levels and used ids, driven as the server drives them.

use super::machine::{Flags, Identity, Machine, Process};
use super::{Check, Storm, TICK};
use raftwerk_core::trace::Role;
use raftwerk_core::{
    Body, Config, EntryBody, Members, Message, NodeId, Output, Payload, Raft, Span, Time, Write,
};
use raftwerk_kv::{Answer, Store};
use raftwerk_node::admission::joining::{Assignment, has_removed, is_committed};
use raftwerk_node::admission::{
    Admission, Levels, Refusal, Start, UsedIds, asks_to_join, check_greeting, level_of,
};
use raftwerk_node::members::Objection;
use raftwerk_node::node::{self, MAIN, ReplicaOutput, Step};
use raftwerk_node::{AdminOutcome, Host, Input, Options, Replica, Reply, Request, WriteOutcome};
use raftwerk_wire::client::{MemberChange, MemberStatus, Status};
use raftwerk_wire::frame::{PeerHello, founders_sum};
use std::collections::BTreeMap;

/// Who waits for a reply.
#[derive(Clone)]
pub(super) enum Caller {
    /// A search that waits for an id: its machine, its token, and what it gets if the write succeeds.
    Search(usize, u64, Assignment),
    Operator,
}

impl node::Caller for Caller {
    fn is_gone(&self, _: Time) -> bool {
        false
    }
}

/// What the server writes in the background. A crash loses the latest changes.
#[derive(Default)]
pub(super) struct Notes {
    pub removed: bool,
    forgot: Vec<u64>,
    levels: BTreeMap<u64, u8>,
    used: UsedIds,
}

pub(super) struct Node {
    identity: Identity,
    pub process: raftwerk_node::Node<Caller>,
    pub host: NodeHost,
    /// It asks to be added until that is committed.
    asks_to_join: bool,
    unsynced: Vec<Write>,
}

pub(super) struct NodeHost {
    level: u8,
    levels: Levels,
    pub used: UsedIds,
    /// For the judge: the level of each proposal, and the members at that moment.
    proposed: Vec<(u8, Members)>,
}

impl Host for NodeHost {
    type Reader = ();

    fn is_disk_full(&self) -> bool {
        false
    }

    fn is_used(&self, id: u64) -> bool {
        self.used.contains(id)
    }

    fn is_too_old(&self, node: NodeId) -> bool {
        self.levels.check(node.0).is_err()
    }

    fn in_common_form(
        &mut self,
        command: Payload,
        members: &Members,
        store: &Store,
    ) -> Result<Payload, u64> {
        let format = store.request_version();
        let command = self.levels.in_common_form(command, members, format)?;
        let level = raftwerk_kv::Request::version_of(&command);
        self.proposed.push((level, members.clone()));
        Ok(command)
    }
}

impl Node {
    pub fn leads(&self) -> bool {
        self.process[MAIN].raft().view().role() == Role::Leader
    }

    /// The members in force.
    pub fn members(&self) -> Members {
        let membership = self.process[MAIN].raft().view().membership();
        membership.map_or_else(Members::default, |now| now.members.clone())
    }

    /// What `GET /v1/cluster` returns, as far as admission reads it.
    pub fn status(&self) -> Status {
        let view = self.process[MAIN].raft().view();
        let member = |node: NodeId| MemberStatus {
            id: node.0,
            ..MemberStatus::default()
        };
        Status {
            cluster: self.identity.cluster.to_string(),
            node: self.identity.id,
            term: view.term().0,
            leader: view.leader().map(|leader| leader.0),
            last: view.last().index.0,
            commit: view.commit().0,
            members: self.members().all().into_iter().map(member).collect(),
            founders: self.identity.founders.clone(),
            used_ids: self.host.used.0.clone(),
            ..Status::default()
        }
    }

    /// Its state, for a failed check.
    pub fn describe(&self) -> String {
        let (view, outside) = (
            self.process[MAIN].raft().view(),
            self.process.admission().outside(String::new),
        );
        let (id, term, last) = (self.identity.id, view.term(), view.last());
        format!(
            "node {id}, term {term}, log {last}, {outside:?}, {:?}",
            self.members()
        )
    }

    fn hello(&self, to: u64) -> PeerHello {
        PeerHello {
            cluster: self.identity.cluster,
            node: NodeId(self.identity.id),
            boot: 0,
            disk: self.identity.disk,
            to: NodeId(to),
            founders: founders_sum(self.identity.founders.iter().copied()),
            url: "http://node:1".to_string(),
        }
    }

    fn notes(&self) -> Notes {
        Notes {
            removed: self.process.admission().is_removed(),
            forgot: self.process.admission().forgot(),
            levels: self.host.levels.peers().clone(),
            used: self.host.used.clone(),
        }
    }

    pub fn submit(&mut self, now: Time, request: Request, caller: Caller) {
        let call = node::Call::direct(MAIN, request);
        self.process.handle(now, node::Input::Call(call, caller));
        self.process.step(now, MAIN, Step::Queued, &mut self.host);
    }

    fn input(&mut self, now: Time, input: Input) {
        self.process.handle(now, node::Input::Replica(MAIN, input));
    }

    /// Handles all outputs of the replica. Returns the messages to send, and the replies.
    fn drain(
        &mut self,
        now: Time,
        judge: &mut super::Judge,
    ) -> (Vec<Message>, Vec<(Option<Caller>, Reply)>) {
        let (mut messages, mut replies) = (Vec::new(), Vec::new());
        self.process.advance(now, &());
        // It forwards nothing and has no map, and its notes are written from time to time.
        while self.process.poll().is_some() {}
        self.process.step(now, MAIN, Step::Flush, &mut self.host);
        while let Some(output) = self.process.poll_replica(now, MAIN, &mut self.host) {
            match output {
                ReplicaOutput::Raft(Output::Write(write)) => self.unsynced.push(write),
                ReplicaOutput::Raft(Output::Send(message)) => messages.push(message),
                ReplicaOutput::Raft(Output::Apply { from, to }) => {
                    for entry in self.process[MAIN].raft().entries(from, to) {
                        judge.applied(entry);
                        if let EntryBody::Membership(members) = &entry.body {
                            let ids = members.all().into_iter();
                            self.host.used.add(ids.map(|node| [node.0, node.0]));
                        }
                    }
                }
                ReplicaOutput::Raft(Output::Members {
                    membership,
                    committed,
                }) => {
                    let me = NodeId(self.identity.id);
                    self.asks_to_join &= !(committed && membership.members.contains(me));
                }
                ReplicaOutput::Drained => {
                    let to = self.process[MAIN].applicable();
                    if to > self.process[MAIN].applied() {
                        self.process
                            .step(now, MAIN, Step::Apply(to), &mut self.host);
                    }
                }
                ReplicaOutput::Reply(caller, reply) => replies.push((caller, reply)),
                _ => {}
            }
        }
        (messages, replies)
    }
}

impl Storm {
    /// Starts the node of a disk that has an identity.
    pub(super) fn boot(&mut self, at: usize) {
        let Machine { disk, level, .. } = &self.machines[at];
        let identity = disk.identity.clone().expect("it was written");
        let (id, notes) = (identity.id, &disk.notes);
        let mut admission = Admission::new(disk.met.clone(), notes.forgot.clone(), notes.removed);
        let levels = Levels::new(id, *level, notes.levels.clone(), disk.layout);
        admission.begin(self.now, &Start::of(id, &identity.founders, &disk.log));
        let config = Config::demo(NodeId(id), identity.cluster, self.luck.bits());
        let raft = Raft::boot(config, disk.log.clone(), self.now).expect("a node wrote this log");
        let options = Options {
            node: id,
            ..Options::server()
        };
        let asks_to_join = identity.joins && asks_to_join(&raft, notes.removed).is_some();
        let mut of_node = node::Options {
            admission,
            ..node::Options::default()
        };
        of_node.placement.id = id;
        let (mut process, mut replica) = (
            raftwerk_node::Node::new(of_node),
            Replica::new(raft, Store::new(), options),
        );
        replica.keep_settings();
        process.handle(self.now, node::Input::Start(MAIN, replica.into()));
        process.advance(self.now, &());
        let node = Node {
            asks_to_join,
            identity,
            process,
            host: NodeHost {
                level: *level,
                levels,
                used: notes.used.clone(),
                proposed: Vec::new(),
            },
            unsynced: Vec::new(),
        };
        self.machines[at].process = Process::Running(Box::new(node));
    }

    /// One tick of a running node.
    pub(super) fn run(&mut self, at: usize) -> Option<()> {
        if self.percent(70) {
            self.sync(at);
        }
        let (now, writes_notes) = (self.now, self.percent(20));
        let node = self.machines[at].node()?;
        if now >= node.process[MAIN].raft().deadline() {
            node.input(now, Input::Deadline);
        }
        let (id, asks_to_join) = (node.identity.id, node.asks_to_join);
        if writes_notes {
            self.machines[at].disk.notes = node.notes();
        }
        self.turn(at);
        if asks_to_join && self.percent(2) {
            let url = String::new();
            self.change(MemberChange::Add { id, url });
        }
        let other = self.any_machine();
        if matches!(self.machines[at].flags, Flags::Expect(_))
            && self.percent(5)
            && let Some(status) = self.status(at, other)
            && has_removed(&status, id)
            && is_committed(&status, &status)
        {
            self.set_aside(at);
        }
        self.dial(at, other)
    }

    fn sync(&mut self, at: usize) {
        let Machine { disk, process, .. } = &mut self.machines[at];
        let Process::Running(node) = process else {
            return;
        };
        for write in std::mem::take(&mut node.unsynced) {
            disk.log.perform(&write);
            disk.layout = disk.layout.max(level_of(&write.append));
            node.host.levels.hold(disk.layout);
            if let Some(hard_state) = write.hard_state {
                self.judge.hard_state(&node.identity, hard_state);
            }
            node.input(self.now, Input::Persisted(write.seq));
        }
    }

    /// Does what the replica asks for, and passes on its replies.
    fn turn(&mut self, at: usize) -> Option<()> {
        let node = self.machines[at].node()?;
        let (messages, replies) = node.drain(self.now, &mut self.judge);
        for (level, members) in std::mem::take(&mut node.host.proposed) {
            let is_member =
                |one: &&Machine| one.id().is_some_and(|id| members.contains(NodeId(id)));
            let lowest = self
                .machines
                .iter()
                .filter(is_member)
                .map(|one| one.level)
                .min();
            self.judge.proposed(level, lowest.unwrap_or(level));
        }
        for message in messages {
            self.send(at, message);
        }
        for reply in replies {
            match reply {
                (
                    Some(Caller::Search(at, token, assignment)),
                    Reply::Write(WriteOutcome::Applied(write)),
                ) if matches!(
                    write.answer,
                    Answer::Compared {
                        succeeded: true,
                        ..
                    }
                ) =>
                {
                    self.judge.counts.reserved_ids += 1;
                    self.assign(at, token, assignment);
                }
                (_, Reply::Admin(AdminOutcome::Impossible(Objection::UsedId(_)))) => {
                    self.judge.counts.used_ids_refused += 1;
                }
                _ => {}
            }
        }
        Some(())
    }

    /// The machine of a node that believes that it leads.
    pub(super) fn leader(&mut self) -> Option<usize> {
        let first = self.any_machine();
        let mut all = (first..super::MACHINES).chain(0..first);
        all.find(|at| self.machines[*at].node().is_some_and(|node| node.leads()))
    }

    pub(super) fn ask_leader(&mut self, request: Request, caller: Caller) -> Option<()> {
        let leader = self.leader()?;
        let node = self.machines[leader].node()?;
        if let Request::Write(command) = &request
            && raftwerk_kv::Request::version_of(command) > node.host.level
        {
            // Its version has no such request.
            return None;
        }
        node.submit(self.now, request, caller);
        Some(())
    }

    /// Opens a connection, unless there is one. Both nodes greet.
    fn dial(&mut self, from: usize, to: usize) -> Option<()> {
        let link = (from, to);
        if from == to || self.cuts.contains(&link) || self.links.contains_key(&link) {
            return None;
        }
        // A removed node only answers.
        let leads = self.machines[from]
            .node()
            .filter(|node| !node.process.admission().is_removed())?
            .leads();
        self.greet(from, to, false)?;
        let peer = self.greet(to, from, leads)?;
        let node = self.machines[from].node()?;
        node.process.handle(self.now, node::Input::Greeted(peer));
        node.input(self.now, Input::Link(NodeId(peer), true));
        self.links.insert(link, peer);
        Some(())
    }

    /// One node greets another. Returns its id if it is accepted. If it is refused, it learns whether
    /// the other one `leads`.
    fn greet(&mut self, speaker: usize, hearer: usize, leads: bool) -> Option<u64> {
        let ours = self.machines[hearer].node()?.hello(0);
        let theirs = self.machines[speaker].node()?.hello(ours.node.0);
        match self.admit(hearer, &ours, &theirs, self.machines[speaker].level)? {
            Ok(()) => return Some(theirs.node.0),
            Err(Refusal::OtherDisk(_)) => {
                let node = self.machines[speaker].node()?;
                let was_out = node.process.admission().has_forgotten();
                node.process
                    .handle(self.now, node::Input::SaidForgot(ours.node.0, leads));
                self.judge.counts.shut_out +=
                    u64::from(node.process.admission().has_forgotten() != was_out);
            }
            Err(Refusal::TooOld { .. }) => self.judge.counts.too_old += 1,
            Err(_) => {}
        }
        None
    }

    /// The verdict of a node on a greeting; `None` if it crashes over its record.
    fn admit(
        &mut self,
        at: usize,
        ours: &PeerHello,
        theirs: &PeerHello,
        level: u8,
    ) -> Option<Result<(), Refusal>> {
        let admission = self.machines[at].node()?.process.admission();
        match check_greeting(ours, theirs).and_then(|_| admission.meet(ours, theirs, |_| true)) {
            Err(refusal) => return Some(Err(refusal)),
            Ok(None) => {}
            Ok(Some(met)) => {
                self.crashes_at_record(at);
                self.machines[at]
                    .node()?
                    .process
                    .handle(self.now, node::Input::Met(met.clone(), Caller::Operator));
                self.machines[at].disk.met = met;
                self.crashes_at_record(at);
            }
        }
        let levels = &mut self.machines[at].node()?.host.levels;
        levels.note(theirs.node.0, level);
        Some(levels.check(theirs.node.0))
    }

    fn send(&mut self, from: usize, message: Message) -> Option<()> {
        let mut links = self.links.iter();
        let link = *links
            .find(|(link, peer)| link.0 == from && **peer == message.to.0)?
            .0;
        if self.machines[from]
            .node()?
            .host
            .levels
            .check(message.to.0)
            .is_err()
        {
            return self.links.remove(&link).map(drop);
        }
        let arrival = self.now + Span(self.luck.below(3 * TICK.0));
        self.flights.push((arrival, link, message));
        Some(())
    }

    /// Passes the messages that have arrived to their replicas.
    pub(super) fn deliver(&mut self) {
        let now = self.now;
        self.flights
            .retain(|(_, link, _)| self.links.contains_key(link));
        for (_, (_, to), message) in self.flights.extract_if(.., |(arrival, ..)| *arrival <= now) {
            let Some(node) = self.machines[to].node() else {
                continue;
            };
            if let Body::Append { entries, .. } = &message.body
                && level_of(entries) > node.host.level
                && node.process.admission().is_open()
            {
                let (id, level) = (node.identity.id, node.host.level);
                let detail = format!("node {id} of level {level} is sent newer entries");
                self.judge.fail(Check::Readable, detail);
            }
            node.input(now, Input::Message(message));
        }
    }
}
