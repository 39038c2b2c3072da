//! Applies random actions to a small cluster, and checks its safety after each one.

use super::actions::*;
use crate::kit::*;
use raftwerk_core::trace::Role;
use raftwerk_core::*;
use std::collections::{BTreeMap, BTreeSet};

/// A test cluster, and the history against which its safety is checked.
pub struct World {
    pub cluster: Cluster,
    setup: Setup,
    tickets: u64,
    /// Tickets of commands.
    commands: BTreeSet<Ticket>,
    /// The longest sequence of entries that any node has applied. All others must be prefixes of
    /// it.
    agreed_log: Vec<Entry>,
    /// How many applied entries of each node were compared with `agreed_log` since it started.
    compared_entries: BTreeMap<u64, usize>,
    /// For each entry of `agreed_log`, the term of the first node to apply it. The entry was
    /// committed in that term or earlier.
    committed_by_term: Vec<Term>,
    leaders: BTreeMap<Term, u64>,
    /// The snapshot that each node is writing. A crash discards it.
    unfinished_snapshots: BTreeMap<u64, (SnapshotMeta, Vec<Entry>)>,
}

impl World {
    pub fn new(setup: Setup) -> World {
        let first = Members::of_voters((1..=setup.size).map(NodeId));
        let disks = (1..=setup.size + setup.joiners).map(|id| {
            if id <= setup.size {
                (id, Durable::bootstrap(&first))
            } else {
                (id, Durable::default())
            }
        });
        let mut cluster = Cluster::with_disks(disks, |config| {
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
                // Limits the log that is retained for a peer during a snapshot transfer. The
                // smallest command counts as 40 bytes.
                config.limits.snapshot_bytes = 40 * snapshots.interval;
                config.limits.writes_in_flight = snapshots.writes_in_flight;
                config.seed ^= snapshots.seed;
            }
            if setup.small_limits {
                config.limits.append_bytes = 100;
                config.limits.window_bytes = 200;
                config.limits.command_bytes = 300;
                config.limits.uncommitted_bytes = 4_096;
                config.limits.unapplied_entries = 2;
                config.limits.open_reads = 3;
            }
        });
        for id in 1..=setup.size + setup.joiners {
            if (setup.adaptive_bits >> (id - 1)) & 1 == 1 {
                cluster.feed(id, [Input::AdaptTimeouts]);
            }
        }
        cluster.auto_persist = setup.auto_persist;
        cluster.auto_apply = setup.auto_apply;
        World {
            cluster,
            setup,
            tickets: 0,
            commands: BTreeSet::new(),
            agreed_log: Vec::new(),
            compared_entries: BTreeMap::new(),
            committed_by_term: Vec::new(),
            leaders: BTreeMap::new(),
            unfinished_snapshots: BTreeMap::new(),
        }
    }

    /// Performs an action, and then checks safety.
    pub fn perform(&mut self, action: &Action) {
        let size = self.cluster.nodes.len() as u64;
        // Maps an arbitrary ID to an existing node.
        let node = |id: u64| (id - 1) % size + 1;
        match action {
            Action::Feed(id, stimuli) => {
                let id = node(*id);
                let inputs: Vec<Input> = stimuli
                    .iter()
                    .filter_map(|stimulus| self.input(id, *stimulus))
                    .collect();
                self.cluster.feed(id, inputs);
            }
            Action::Deliver {
                pick,
                leaves_duplicate,
            } => {
                if let Some(at) = pick.checked_rem(self.cluster.messages.len()) {
                    let message = match leaves_duplicate {
                        true => self.cluster.messages[at].clone(),
                        false => self.cluster.messages.remove(at),
                    };
                    self.cluster.deliver(message);
                }
            }
            Action::Isolate(id) => {
                // Isolate the given node, or else a leader, or else S1.
                let id = id.or(self.cluster.leaders().pop()).map_or(1, node);
                let others: Vec<u64> = (1..=size).filter(|other| *other != id).collect();
                self.cluster.partition(&[id], &others);
            }
            Action::FeedLeader {
                picks_highest_id,
                stimuli,
            } => {
                let leaders = self.cluster.leaders();
                let leader = if *picks_highest_id {
                    leaders.last()
                } else {
                    leaders.first()
                };
                if let Some(leader) = leader {
                    self.perform(&Action::Feed(*leader, stimuli.clone()));
                }
            }

            Action::Flush => {
                self.cluster.deliver_if(|_| true);
                for id in 1..=size {
                    self.finish_writes_and_applies(id);
                }
            }
            Action::AdvanceTime(millis) => {
                self.cluster.now = self.cluster.now + Span::millis(*millis);
                self.cluster.expire_due();
            }
            Action::AdvanceTimeOnly(millis) => {
                self.cluster.now = self.cluster.now + Span::millis(*millis);
            }
            Action::Lose(pick) => {
                if let Some(at) = pick.checked_rem(self.cluster.messages.len()) {
                    self.cluster.messages.remove(at);
                }
            }
            Action::Cut(from, to) => {
                self.cluster.blocked_links.insert((node(*from), node(*to)));
            }
            Action::Heal => self.cluster.blocked_links.clear(),
            Action::Restart(id) => {
                self.drop_volatile_state(node(*id));
                self.cluster.restart(node(*id));
            }
            Action::FailDisk(id) => self.fail_disk(node(*id)),
            Action::Corrupt(id, from) => self.restart_corrupted(node(*id), *from),
            Action::Snapshot {
                id,
                only_if_peer_needs_it,
            } => self.start_or_finish_snapshot(node(*id), *only_if_peer_needs_it),
            Action::EndSnapshotTransfer { pick, arrives } => {
                if let Some(at) = pick.checked_rem(self.cluster.snapshot_transfers.len()) {
                    // The cluster always ends the first transfer in its queue.
                    self.cluster.snapshot_transfers.swap(0, at);
                    self.cluster.end_snapshot_transfer(*arrives);
                }
            }
        }
        self.check();
    }

    /// Turns a stimulus into an input for a node, or `None` if it does not apply now.
    fn input(&mut self, id: u64, stimulus: Stimulus) -> Option<Input> {
        match stimulus {
            Stimulus::Receive(pick) => {
                let leaves_duplicate = false;
                Some(Input::Receive(self.take_message_for(
                    id,
                    pick,
                    leaves_duplicate,
                )?))
            }
            Stimulus::ReceiveDuplicate(pick) => {
                let leaves_duplicate = true;
                Some(Input::Receive(self.take_message_for(
                    id,
                    pick,
                    leaves_duplicate,
                )?))
            }
            Stimulus::Propose(length) => Some(self.proposal(length)),
            Stimulus::Read(path) => Some(Input::Read(self.ticket(), path)),
            Stimulus::Expire => Some(Input::ExpireTimers),
            Stimulus::Fire(timer) => Some(Input::Fire(timer)),
            Stimulus::CompleteWrite => {
                let has_write = !self.cluster.node(id).writes.is_empty();
                has_write.then(|| Input::Persisted(self.cluster.store_oldest_write(id)))
            }
            Stimulus::ReportApplied => {
                let delivered = self.cluster.node(id).applied.len() as u64;
                Some(Input::Applied(Index(delivered)))
            }
            Stimulus::Evict => {
                (!self.unfinished_snapshots.contains_key(&id)).then_some(Input::Evict)
            }
            Stimulus::UncapLeaderCommit => Some(Input::UncapLeaderCommit),
            Stimulus::Link(peer, up) => Some(Input::Link(NodeId(peer), up)),
            Stimulus::Transfer(to) => Some(Input::Transfer(self.ticket(), to.map(NodeId))),
            // Bit `n` of each set stands for node `n + 1`.
            Stimulus::Reconfigure {
                voter_bits,
                learner_bits,
            } => {
                let all = self.cluster.nodes.len() as u64;
                let chosen = |bits: u8| (0..all).filter(move |bit| bits & (1 << bit) != 0);
                let mut members = Members::of_voters(chosen(voter_bits).map(|bit| NodeId(bit + 1)));
                members.learners = chosen(learner_bits & !voter_bits)
                    .map(|bit| NodeId(bit + 1))
                    .collect();
                let ticket = self.ticket();
                self.setup
                    .changes_membership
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

    /// Drops the messages on blocked links. Then takes message number `pick`, modulo the number in
    /// flight to this node.
    fn take_message_for(
        &mut self,
        id: u64,
        pick: usize,
        leaves_duplicate: bool,
    ) -> Option<Message> {
        let cluster = &mut self.cluster;
        let blocked = &cluster.blocked_links;
        cluster
            .messages
            .retain(|message| !blocked.contains(&(message.from.0, message.to.0)));
        let position_if_for_node =
            |(at, message): (usize, &Message)| (message.to == NodeId(id)).then_some(at);
        let waiting: Vec<usize> = cluster
            .messages
            .iter()
            .enumerate()
            .filter_map(position_if_for_node)
            .collect();
        let at = waiting[pick.checked_rem(waiting.len())?];
        if leaves_duplicate {
            Some(cluster.messages[at].clone())
        } else {
            Some(cluster.messages.remove(at))
        }
    }

    fn finish_writes_and_applies(&mut self, id: u64) {
        self.cluster.complete_writes(id);
        let delivered = self.cluster.node(id).applied.len() as u64;
        if Index(delivered) > self.cluster.view(id).applied() {
            self.cluster.feed(id, [Input::Applied(Index(delivered))]);
        }
    }

    /// Whether a healthy majority remains without this node. Always false if the membership can
    /// change.
    fn may_fail(&self, id: u64) -> bool {
        let is_healthy = |(other, node): &(&u64, &Node)| {
            **other != id && node.halted.is_none() && node.raft.view().suspect().is_none()
        };
        let left = self.cluster.nodes.iter().filter(is_healthy).count();
        !self.setup.changes_membership && left >= quorum::majority(self.cluster.nodes.len())
    }

    fn fail_disk(&mut self, id: u64) {
        let seq = self.cluster.node(id).writes.first().map(|write| write.seq);
        if let Some(seq) = seq
            && self.may_fail(id)
        {
            self.cluster.feed(id, [Input::PersistFailed(seq)]);
        }
    }

    /// Restarts a node with its log corrupt from a position that `from` selects, modulo the log's
    /// length.
    fn restart_corrupted(&mut self, id: u64, from: usize) {
        let entries = self.cluster.node(id).disk.entries.len();
        if let Some(from) = from.checked_rem(entries)
            && self.may_fail(id)
        {
            self.drop_volatile_state(id);
            self.cluster.restart_corrupted(id, Index(from as u64 + 1));
        }
    }

    /// Drops the state that a restart loses.
    fn drop_volatile_state(&mut self, id: u64) {
        self.compared_entries.remove(&id);
        self.unfinished_snapshots.remove(&id);
    }

    fn start_or_finish_snapshot(&mut self, id: u64, only_if_peer_needs_it: bool) {
        let node = self.cluster.nodes.get_mut(&id).expect("known node");
        if let Some((meta, state)) = self.unfinished_snapshots.remove(&id) {
            node.files
                .insert(meta.last, SnapshotFile::new(&meta, state));
            // The node may have installed a newer snapshot from the leader in the meantime.
            let newest = node.disk.snapshot.as_ref().map(|meta| meta.last.index);
            if newest < Some(meta.last.index) {
                node.disk.snapshot = Some(meta.clone());
            }
            self.cluster.feed(id, [Input::SnapshotStored(meta)]);
            return;
        }

        // `needs_snapshot` means that a peer needs one. `snapshot_requests` are the core's routine
        // requests, made when the log has grown.
        let view = node.raft.view();
        let starts = view.needs_snapshot()
            || (!only_if_peer_needs_it && !std::mem::take(&mut node.snapshot_requests).is_empty());
        // There is no metadata while a received snapshot is being installed.
        if starts && let Some(mut meta) = node.raft.snapshot_meta(view.applied()) {
            let state = node.applied[..view.applied().0 as usize].to_vec();
            meta.bytes = state.len() as u64;
            meta.hash = hash(&state);
            self.unfinished_snapshots.insert(id, (meta, state));
        }
    }

    /// Election safety, leader completeness, state machine safety and legal membership steps.
    pub fn check(&mut self) {
        for (id, node) in &self.cluster.nodes {
            // State machine safety: each newly applied entry extends or matches the agreed
            // sequence.
            let already_compared = self
                .compared_entries
                .insert(*id, node.applied.len())
                .unwrap_or(0);
            for (at, entry) in node.applied.iter().enumerate().skip(already_compared) {
                if at == self.agreed_log.len() {
                    assert_legal_membership_step(&self.agreed_log, entry);
                    self.agreed_log.push(entry.clone());
                    self.committed_by_term.push(node.raft.view().term());
                }
                assert_eq!(&self.agreed_log[at], entry, "S{id} applies something else");
            }
        }
        for (id, node) in &self.cluster.nodes {
            let view = node.raft.view();
            if view.role() != Role::Leader {
                continue;
            }
            // Election safety, and then leader completeness.
            let leader = *self.leaders.entry(view.term()).or_insert(*id);
            assert_eq!(leader, *id, "two leaders in term {}", view.term());
            // A deposed leader may lack entries that were committed in later terms.
            let committed = self.agreed_log.iter().zip(&self.committed_by_term);
            // The leader knows the term of its last compacted entry (`base`), but of no earlier
            // entry. So skip the entries with indexes 1 to `base - 1`.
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

    /// Ends all faults, and runs the cluster until it has recovered.
    pub fn heal(&mut self) {
        self.cluster.blocked_links.clear();
        self.cluster.auto_persist = true;
        self.cluster.auto_apply = true;
        for id in self.cluster.nodes.keys().copied().collect::<Vec<_>>() {
            if self.cluster.node(id).halted.is_none() {
                self.finish_writes_and_applies(id);
            }
        }
        // Run long enough for the promotion of an unreachable node to time out.
        let rounds = config(S1).limits.catch_up_rounds;
        let promotion_timeout = rounds * config(S1).timing.election_max.0;
        // With adaptive timeouts, every election timer may be at the end of its back-off.
        let back_off =
            u64::from(self.setup.adaptive_bits != 0) * 32 * config(S1).timing.election_max.0;
        let duration_micros = back_off + (2 * promotion_timeout).max(Span::millis(5_000).0);
        for _ in 0..duration_micros.div_ceil(Span::millis(100).0) {
            self.cluster.run_for(Span::millis(100));
            for id in self.cluster.leaders() {
                if self.cluster.view(id).needs_snapshot() {
                    self.cluster.take_snapshot(id);
                }
            }
            self.check();
        }
    }

    /// Checks liveness after healing: every ticket is settled correctly, and every healthy member
    /// applies one last command.
    pub fn check_end(&mut self) {
        let leaders = self.cluster.leaders();
        assert_eq!(leaders.len(), 1, "exactly one leader");
        let propose = self.proposal(0);
        let ticket = propose.ticket().expect("a proposal has a ticket");
        let results = self.cluster.feed(leaders[0], [propose]);
        assert_eq!(results, [Ok(())]);
        self.cluster.run_for(Span::millis(300));
        self.check();
        let last = self.agreed_log.last().map(|entry| entry.body.clone());
        assert_eq!(last, Some(EntryBody::Command(command(ticket, 0))));
        let members = self.cluster.view(leaders[0]).membership().cloned();
        let members = members.expect("a leader has a membership").members;
        assert!(!members.is_joint(), "no change is left half done");
        for (id, node) in &self.cluster.nodes {
            assert!(
                node.pending_tickets.is_empty(),
                "S{id} has pending tickets {:?}",
                node.pending_tickets
            );
            if node.halted.is_none() && members.contains(NodeId(*id)) {
                assert_eq!(
                    node.applied, self.agreed_log,
                    "S{id} has applied every entry"
                );
            }
            for (ticket, outcome) in &node.completed {
                self.check_outcome(*ticket, *outcome);
            }
        }
    }

    /// Checks that a `Committed` outcome names the request's own entry. A command's only other
    /// outcome is `Unknown`.
    fn check_outcome(&self, ticket: Ticket, outcome: Outcome) {
        let is_command = self.commands.contains(&ticket);
        let Outcome::Committed(at) = outcome else {
            assert!(
                !is_command || outcome == Outcome::Unknown,
                "{ticket}: {outcome:?}"
            );
            return;
        };
        let entry = &self.agreed_log[at.index.0 as usize - 1];
        assert_eq!(entry.id, at, "{ticket}");
        match &entry.body {
            EntryBody::Command(bytes) => {
                assert!(
                    is_command && bytes.starts_with(&ticket.0.to_be_bytes()),
                    "{ticket} at {at}"
                );
            }
            EntryBody::Membership(_) => assert!(!is_command, "{ticket} at {at}"),
            EntryBody::Noop => panic!("{ticket} at {at}: no node asked for this entry"),
        }
    }
}

/// A command that consists of its ticket and `length` bytes of padding.
fn command(ticket: Ticket, length: usize) -> Payload {
    let mut bytes = ticket.0.to_be_bytes().to_vec();
    bytes.resize(8 + length, 0);
    Payload::from(bytes)
}

/// Each committed membership is one step from the one before (paper 6, thesis 4.1).
fn assert_legal_membership_step(before: &[Entry], entry: &Entry) {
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
    // The number of voters in `left` that are not in `right`.
    let voters_only_in_left = |left: &Members, right: &Members| {
        left.voters
            .iter()
            .filter(|node| !right.voters.contains(node))
            .count()
    };
    // Without joint consensus, at most one voter changes. A joint membership keeps the previous
    // voters as `outgoing`, and is followed by a membership of only its new voters.
    let legal = match (last.is_joint(), next.is_joint()) {
        (false, false) => {
            voters_only_in_left(&last, &next) + voters_only_in_left(&next, &last) <= 1
        }
        (false, true) => next.outgoing == last.voters,
        (true, false) => next.voters == last.voters,
        (true, true) => false,
    };
    assert!(legal, "{last:?} is followed by {next:?}");
}
