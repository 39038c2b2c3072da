//! Applies random actions to a small cluster, and checks its safety after each one.

use super::actions::*;
use crate::kit::*;
use raftwerk_core::trace::Role;
use raftwerk_core::*;
use std::collections::{BTreeMap, BTreeSet};

pub struct World {
    pub cluster: Cluster,
    setup: Setup,
    tickets: u64,
    /// Tickets of commands.
    commands: BTreeSet<Ticket>,
    /// What every state machine has in common.
    agreed: Vec<Entry>,
    /// How many applied entries of each node were compared with `agreed` since it started.
    compared: BTreeMap<u64, usize>,
    /// For each agreed entry, a term by which it was committed.
    committed_by: Vec<Term>,
    leaders: BTreeMap<Term, u64>,
    /// The snapshot that each node is writing. A crash discards it.
    unfinished_snapshots: BTreeMap<u64, (SnapshotMeta, Vec<Entry>)>,
}

impl World {
    pub fn new(setup: Setup) -> World {
        let first = Members::of_voters((1..=setup.size).map(NodeId));
        let disks = (1..=setup.size + setup.joiners).map(|id| match id <= setup.size {
            true => (id, Durable::bootstrap(&first)),
            false => (id, Durable::default()),
        });
        let mut cluster = Cluster::on(disks, |config| {
            config.switches.pre_vote = setup.pre_vote;
            config.switches.check_quorum = setup.check_quorum;
            config.switches.stickiness = setup.stickiness;
            if let Some(rounds) = setup.catch_up_rounds {
                config.limits.catch_up_rounds = rounds;
            }
            if let Some(snapshots) = setup.snapshots {
                config.switches.snapshots = true;
                config.limits.retained_entries = snapshots.retained_entries;
                config.limits.snapshot_entries = snapshots.interval;
                // Limits the log that is retained for a peer during a snapshot transfer.
                config.limits.snapshot_bytes = 40 * snapshots.interval;
                config.limits.writes_in_flight = snapshots.writes_in_flight;
                config.seed ^= snapshots.seed;
            }
            if setup.tight {
                config.limits.append_bytes = 100;
                config.limits.window_bytes = 200;
                config.limits.command_bytes = 300;
                config.limits.uncommitted_bytes = 4_096;
                config.limits.unapplied_entries = 2;
                config.limits.open_reads = 3;
            }
        });
        cluster.fast_disk = setup.fast_disk;
        cluster.fast_apply = setup.fast_apply;
        World {
            cluster,
            setup,
            tickets: 0,
            commands: BTreeSet::new(),
            agreed: Vec::new(),
            compared: BTreeMap::new(),
            committed_by: Vec::new(),
            leaders: BTreeMap::new(),
            unfinished_snapshots: BTreeMap::new(),
        }
    }

    /// Does one thing and checks everything.
    pub fn act(&mut self, act: &Action) {
        let size = self.cluster.nodes.len() as u64;
        let node = |id: u64| (id - 1) % size + 1;
        match act {
            Action::Feed(id, stimuli) => {
                let id = node(*id);
                let inputs: Vec<Input> = stimuli
                    .iter()
                    .filter_map(|stimulus| self.input(id, *stimulus))
                    .collect();
                self.cluster.feed(id, inputs);
            }
            Action::Deliver(pick, duplicates) => {
                if let Some(at) = pick.checked_rem(self.cluster.mail.len()) {
                    let message = match duplicates {
                        true => self.cluster.mail[at].clone(),
                        false => self.cluster.mail.remove(at),
                    };
                    self.cluster.deliver(message);
                }
            }
            Action::Isolate(id) => {
                let id = id.or(self.cluster.leaders().pop()).map_or(1, node);
                let others: Vec<u64> = (1..=size).filter(|other| *other != id).collect();
                self.cluster.partition(&[id], &others);
            }
            Action::Lead(highest, stimuli) => {
                let leaders = self.cluster.leaders();
                let leader = if *highest {
                    leaders.last()
                } else {
                    leaders.first()
                };
                if let Some(leader) = leader {
                    self.act(&Action::Feed(*leader, stimuli.clone()));
                }
            }
            Action::Flush => {
                self.cluster.deliver_if(|_| true);
                for id in 1..=size {
                    self.finish(id);
                }
            }
            Action::Pass(millis) => {
                self.cluster.now = self.cluster.now + Span::millis(*millis);
                self.cluster.expire_due();
            }
            Action::Oversleep(millis) => {
                self.cluster.now = self.cluster.now + Span::millis(*millis);
            }
            Action::Lose(pick) => {
                if let Some(at) = pick.checked_rem(self.cluster.mail.len()) {
                    self.cluster.mail.remove(at);
                }
            }
            Action::Cut(from, to) => {
                self.cluster.cut.insert((node(*from), node(*to)));
            }
            Action::Heal => self.cluster.cut.clear(),
            Action::Restart(id) => {
                self.forget(node(*id));
                self.cluster.restart(node(*id));
            }
            Action::FailDisk(id) => self.fail_disk(node(*id)),
            Action::Rot(id, from) => self.rot(node(*id), *from),
            Action::Snapshot(id, postpones) => self.snapshot(node(*id), *postpones),
            Action::EndStream(pick, arrives) => {
                if let Some(at) = pick.checked_rem(self.cluster.streams.len()) {
                    self.cluster.streams.swap(0, at);
                    self.cluster.end_stream(*arrives);
                }
            }
        }
        self.check();
    }

    fn input(&mut self, id: u64, stimulus: Stimulus) -> Option<Input> {
        match stimulus {
            Stimulus::Mail(pick) => Some(Input::Receive(self.mail_to(id, pick, false)?)),
            Stimulus::Copy(pick) => Some(Input::Receive(self.mail_to(id, pick, true)?)),
            Stimulus::Propose(length) => Some(self.proposal(length)),
            Stimulus::Read(path) => Some(Input::Read(self.ticket(), path)),
            Stimulus::Expire => Some(Input::Expire),
            Stimulus::Fire(timer) => Some(Input::Fire(timer)),
            Stimulus::Disk => {
                let waits = !self.cluster.node(id).writes.is_empty();
                waits.then(|| Input::Persisted(self.cluster.perform_oldest(id)))
            }
            Stimulus::Apply => {
                let handed_out = self.cluster.node(id).applied.len() as u64;
                Some(Input::Applied(Index(handed_out)))
            }
            Stimulus::Evict => {
                (!self.unfinished_snapshots.contains_key(&id)).then_some(Input::Evict)
            }
            Stimulus::Link(peer, up) => Some(Input::Link(NodeId(peer), up)),
            Stimulus::Transfer(to) => Some(Input::Transfer(self.ticket(), to.map(NodeId))),
            Stimulus::Reconfigure(voters, learners) => {
                let all = self.cluster.nodes.len() as u64;
                let chosen = |bits: u8| (0..all).filter(move |bit| bits & (1 << bit) != 0);
                let mut members = Members::of_voters(chosen(voters).map(|bit| NodeId(bit + 1)));
                members.learners = chosen(learners & !voters)
                    .map(|bit| NodeId(bit + 1))
                    .collect();
                let ticket = self.ticket();
                self.setup
                    .changes
                    .then_some(Input::Reconfigure(ticket, members))
            }
        }
    }

    fn proposal(&mut self, length: usize) -> Input {
        let ticket = self.ticket();
        self.commands.insert(ticket);
        Input::Propose(ticket, command(ticket, length))
    }

    pub fn ticket(&mut self) -> Ticket {
        self.tickets += 1;
        Ticket(self.tickets)
    }

    fn mail_to(&mut self, id: u64, pick: usize, copy: bool) -> Option<Message> {
        let cluster = &mut self.cluster;
        let cut = &cluster.cut;
        cluster.mail.retain(|m| !cut.contains(&(m.from.0, m.to.0)));
        let to = |(at, m): (usize, &Message)| (m.to == NodeId(id)).then_some(at);
        let waiting: Vec<usize> = cluster.mail.iter().enumerate().filter_map(to).collect();
        let at = waiting[pick.checked_rem(waiting.len())?];
        if copy {
            Some(cluster.mail[at].clone())
        } else {
            Some(cluster.mail.remove(at))
        }
    }

    /// Everything a node's disk and state machine have to do is done.
    fn finish(&mut self, id: u64) {
        self.cluster.complete_writes(id);
        let handed_out = self.cluster.node(id).applied.len() as u64;
        if Index(handed_out) > self.cluster.view(id).applied() {
            self.cluster.feed(id, [Input::Applied(Index(handed_out))]);
        }
    }

    /// Whether enough nodes are sound without this one, as far as that can be said: members must
    /// not change.
    fn is_spare(&self, id: u64) -> bool {
        let sound = |(other, node): &(&u64, &Node)| {
            **other != id && node.fenced.is_none() && node.raft.view().suspect().is_none()
        };
        let left = self.cluster.nodes.iter().filter(sound).count();
        !self.setup.changes && left >= quorum::majority(self.cluster.nodes.len())
    }

    fn fail_disk(&mut self, id: u64) {
        let seq = self.cluster.node(id).writes.first().map(|write| write.seq);
        if let Some(seq) = seq
            && self.is_spare(id)
        {
            self.cluster.feed(id, [Input::PersistFailed(seq)]);
        }
    }

    fn rot(&mut self, id: u64, from: usize) {
        let entries = self.cluster.node(id).disk.entries.len();
        if let Some(from) = from.checked_rem(entries)
            && self.is_spare(id)
        {
            self.forget(id);
            self.cluster.rot(id, from as u64 + 1);
        }
    }

    /// Drops the state that a restart loses.
    fn forget(&mut self, id: u64) {
        self.compared.remove(&id);
        self.unfinished_snapshots.remove(&id);
    }

    fn snapshot(&mut self, id: u64, postpones: bool) {
        let node = self.cluster.nodes.get_mut(&id).expect("known node");
        if let Some((meta, state)) = self.unfinished_snapshots.remove(&id) {
            node.files.insert(meta.last, (meta.clone(), state));
            let newest = node.disk.snapshot.as_ref().map(|meta| meta.last.index);
            if newest < Some(meta.last.index) {
                node.disk.snapshot = Some(meta.clone());
            }
            self.cluster.feed(id, [Input::Snapshotted(meta)]);
            return;
        }
        let view = node.raft.view();
        let starts =
            view.needs_snapshot() || (!postpones && !std::mem::take(&mut node.asked).is_empty());
        // There is no metadata while a received snapshot is being installed.
        if starts && let Some(mut meta) = node.raft.snapshot_meta(view.applied()) {
            let state = node.applied[..view.applied().0 as usize].to_vec();
            (meta.bytes, meta.hash) = (state.len() as u64, hash(&state));
            self.unfinished_snapshots.insert(id, (meta, state));
        }
    }

    /// Election safety, leader completeness, state machine safety and legal membership steps.
    pub fn check(&mut self) {
        for (id, node) in &self.cluster.nodes {
            let compared = self.compared.insert(*id, node.applied.len()).unwrap_or(0);
            for (at, entry) in node.applied.iter().enumerate().skip(compared) {
                if at == self.agreed.len() {
                    step_is_legal(&self.agreed, entry);
                    self.agreed.push(entry.clone());
                    self.committed_by.push(node.raft.view().term());
                }
                assert_eq!(&self.agreed[at], entry, "S{id} applies something else");
            }
        }
        for (id, node) in &self.cluster.nodes {
            let view = node.raft.view();
            if view.role() != Role::Leader {
                continue;
            }
            let leader = *self.leaders.entry(view.term()).or_insert(*id);
            assert_eq!(leader, *id, "two leaders in term {}", view.term());
            // A deposed leader may lack entries that were committed in later terms.
            let committed = self.agreed.iter().zip(&self.committed_by);
            let committed = committed.skip(view.base().index.0.saturating_sub(1) as usize);
            for (entry, _) in committed.filter(|(_, term)| **term <= view.term()) {
                let mine = view.term_at(entry.id.index);
                assert_eq!(
                    mine,
                    Some(entry.id.term),
                    "S{id} leads without {}",
                    entry.id
                );
            }
        }
    }

    /// Faults end, and everybody goes on for a while.
    pub fn heal(&mut self) {
        self.cluster.cut.clear();
        self.cluster.fast_disk = true;
        self.cluster.fast_apply = true;
        for id in self.cluster.nodes.keys().copied().collect::<Vec<_>>() {
            if self.cluster.node(id).fenced.is_none() {
                self.finish(id);
            }
        }
        // Long enough for a new voter that is not heard to be given up.
        let limits = config(1).limits.catch_up_rounds;
        let longest = 2 * limits * config(1).timing.election_max.0;
        for _ in 0..longest.max(5_000_000).div_ceil(100_000) {
            self.cluster.run(Span::millis(100));
            for id in self.cluster.leaders() {
                if self.cluster.view(id).needs_snapshot() {
                    self.cluster.snapshot(id);
                }
            }
            self.check();
        }
    }

    /// After healing: every ticket has ended, none for the wrong entry, and every node that can has
    /// committed and applied a last command.
    pub fn check_end(&mut self) {
        let leaders = self.cluster.leaders();
        assert_eq!(leaders.len(), 1, "one leads");
        let propose = self.proposal(0);
        let ticket = propose.ticket().expect("it has one");
        let taken = self.cluster.feed(leaders[0], [propose]);
        assert_eq!(taken, [Ok(())]);
        self.cluster.run(Span::millis(300));
        self.check();
        let last = self.agreed.last().map(|entry| entry.body.clone());
        assert_eq!(last, Some(EntryBody::Command(command(ticket, 0))));
        let members = self.cluster.view(leaders[0]).membership().cloned();
        let members = members.expect("a leader knows them").members;
        assert!(!members.is_joint(), "no change is left half done");
        for (id, node) in &self.cluster.nodes {
            assert!(node.open.is_empty(), "S{id} owes {:?}", node.open);
            if node.fenced.is_none() && members.contains(NodeId(*id)) {
                assert_eq!(node.applied, self.agreed, "S{id} has it all");
            }
            for (ticket, outcome) in &node.settled {
                self.check_outcome(*ticket, *outcome);
            }
        }
    }

    /// What is said to be committed is, at that place; only transfers and changes, which have no
    /// entry of their own or another kind of it, end otherwise.
    fn check_outcome(&self, ticket: Ticket, outcome: Outcome) {
        let is_command = self.commands.contains(&ticket);
        let Outcome::Committed(at) = outcome else {
            assert!(
                !is_command || outcome == Outcome::Unknown,
                "{ticket}: {outcome:?}"
            );
            return;
        };
        let entry = &self.agreed[at.index.0 as usize - 1];
        assert_eq!(entry.id, at, "{ticket}");
        match &entry.body {
            EntryBody::Command(bytes) => {
                assert!(
                    is_command && bytes.starts_with(&ticket.0.to_be_bytes()),
                    "{ticket} at {at}"
                );
            }
            EntryBody::Membership(_) => assert!(!is_command, "{ticket} at {at}"),
            EntryBody::Noop => panic!("{ticket} at {at}: nobody asked for this entry"),
        }
    }
}

/// A command that names its ticket.
fn command(ticket: Ticket, length: usize) -> Payload {
    let mut bytes = ticket.0.to_be_bytes().to_vec();
    bytes.resize(8 + length, 0);
    Payload::from(bytes)
}

/// Each committed membership is one step from the one before (paper 6, thesis 4.1).
fn step_is_legal(before: &[Entry], entry: &Entry) {
    let members = |entry: &Entry| match &entry.body {
        EntryBody::Membership(members) => Some((**members).clone()),
        _ => None,
    };
    let Some(next) = members(entry) else {
        return;
    };
    let Some(last) = before.iter().rev().find_map(members) else {
        return;
    };
    let differ = |left: &Members, right: &Members| {
        left.voters
            .iter()
            .filter(|node| !right.voters.contains(node))
            .count()
    };
    let legal = match (last.is_joint(), next.is_joint()) {
        (false, false) => differ(&last, &next) + differ(&next, &last) <= 1,
        (false, true) => next.outgoing == last.voters,
        (true, false) => next.voters == last.voters,
        (true, true) => false,
    };
    assert!(legal, "{last:?} is followed by {next:?}");
}
