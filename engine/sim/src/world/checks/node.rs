//! Checks a node after each input against its previous state, the global log and the disks.

use super::global_log::{CommitRecord, EntryRecord, hash_of};
use super::members::has_entry_on_disk;
use super::quorum::Quorum;
use super::{Check, Checks};
use crate::base::text::t;
use crate::world::machine::Machine;
use crate::world::node::{Node, NodeRef};
use raftwerk_core::trace::Role;
use raftwerk_core::{Index, LogId, NodeId, Raft};

/// A node's state after its last input.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct NodeSummary {
    pub role: Role,
    pub term: u64,
    pub vote: Option<NodeId>,
    pub commit: u64,
    pub applied: u64,
    pub last: LogId,
    pub snapshot: LogId,
}

impl NodeSummary {
    /// Summarizes a core.
    pub fn of(raft: &Raft) -> NodeSummary {
        let view = raft.view();
        NodeSummary {
            role: view.role(),
            term: view.term().0,
            vote: view.vote(),
            commit: view.commit().0,
            applied: view.applied().0,
            last: view.last(),
            snapshot: view.snapshot().map_or_default(|meta| meta.last),
        }
    }
}

impl Checks {
    /// A node has started: its term is at least the disk's, and its log is what the disk holds.
    pub fn on_boot(&mut self, node: NodeRef) -> NodeSummary {
        let Some((raft, store)) = node.raft().zip(node.store()) else {
            return NodeSummary::default();
        };
        let summary = NodeSummary::of(raft);
        let disk = node.disk.hard_state();
        if summary.term < disk.term.0 {
            let detail = format!(
                "S{} starts in term {}, below the term on its disk: {disk:?}",
                node.id, summary.term
            );
            self.fail(Check::Monotonic, detail);
        }
        self.on_term_after_boot(node.id, summary.term);
        self.start_quiet_period(raft, node.time(self.now));
        self.record_entries(node.id, raft, 1, summary.last.index.0);
        // With `summary` as both the old and the new state, this only checks that the node uses the
        // newest membership in its log.
        let no_other_nodes: &[Node] = &[];
        self.check_membership(no_other_nodes, raft, &summary, &summary);
        if summary.snapshot != LogId::ORIGIN {
            self.check_snapshot_committed(node.id, summary.snapshot);
            self.on_load(node.id, summary.snapshot.index.0, store);
        }
        if let Some(snapshot) = node.disk.snapshot() {
            self.on_snapshot(node.id, snapshot);
        }
        summary
    }

    /// A restarting node may raise its commit index to the last index that it had applied, which it
    /// keeps in a file. Checks that this index really is committed.
    pub fn on_commit_restored(&mut self, node: &mut Node) {
        let summary = node.summary;
        // Always accept index 1, which holds the initial membership. After the loss of a quorum, a
        // forced recovery replaces a Raft group with a new group, whose first entry has the same ID
        // as the old group's. A node that applied the old entry therefore restores commit index 1,
        // possibly before the new group has committed anything.
        let bootstrap_index = 1;
        let snapshot_index = summary.snapshot.index.0;
        let committed_index = self.global_log.committed().max(snapshot_index);
        if summary.commit > committed_index.max(bootstrap_index) {
            let detail = format!(
                "S{} recalls the uncommitted index {}",
                node.id, summary.commit
            );
            self.fail(Check::CommitRule, detail);
        }
        // `node.summary` is the node's state at the last check, and the next check verifies every
        // entry that was committed since. Lower its commit index to the snapshot's, so that the
        // restored entries are verified too.
        node.summary.commit = summary.commit.min(snapshot_index);
    }

    /// Checks the invariants that must hold once all of a node's outputs have been handled.
    pub fn on_drained(
        &mut self,
        nodes: &[Node],
        machines: &[Machine],
        node_index: usize,
    ) -> NodeSummary {
        let node = nodes[node_index].with_process(machines);
        if let Some(raft) = node.raft() {
            if let Err(broken) = raft.check() {
                self.fail(Check::Node, broken.to_string());
            }
            self.check_open_tickets(&node, raft);
            self.track_unsynced(raft, node.time(self.now));
            self.check_stalled_leader(raft, node.time(self.now));
            self.check_quorum_contact(raft, node.time(self.now));
            if node.has_entries_to_apply() {
                self.check_unapplied_entries_kept(node.applied(), raft);
            }
            if raft.view().config().switches.lease_reads {
                self.check_single_lease(nodes, machines, node_index);
            }
        }
        self.on_input(nodes, machines, node_index)
    }

    /// Checks how one input has changed a node, whose outputs may still be pending. Returns the
    /// summary to compare with next time.
    pub fn on_input(
        &mut self,
        nodes: &[Node],
        machines: &[Machine],
        node_index: usize,
    ) -> NodeSummary {
        let node = nodes[node_index].with_process(machines);
        let Some(raft) = node.raft() else {
            return node.summary;
        };
        let before = node.summary;
        let after = NodeSummary::of(raft);
        self.check_back_off(raft, after.term > before.term);
        if before == after {
            return after;
        }
        self.check_monotonic(node.id, &before, &after);
        self.check_quiet_period(raft, node.time(self.now), &before, &after);
        if after.snapshot != before.snapshot {
            self.check_snapshot_committed(node.id, after.snapshot);
        }
        if after.last != before.last {
            self.on_log_changed(node.id, raft, &before, &after);
            self.check_membership(nodes, raft, &before, &after);
        }
        let has_new_role_or_term = before.role != after.role || before.term != after.term;
        if has_new_role_or_term && matches!(after.role, Role::PreCandidate | Role::Candidate) {
            let follows_pre_vote = before.role == Role::PreCandidate;
            self.on_campaign(raft, follows_pre_vote);
        }
        if after.role == Role::Leader && (before.role != Role::Leader || before.term != after.term)
        {
            self.on_elected(node.id, raft, after.term);
            self.check_vote_quorum(nodes, raft, after.term);
        }
        if after.commit > before.commit {
            self.on_commit_advanced(nodes, node.id, raft, &before, &after);
        }
        after
    }

    /// currentTerm, commitIndex and lastApplied never decrease, and a vote never changes in a term.
    fn check_monotonic(&mut self, node: u64, before: &NodeSummary, after: &NodeSummary) {
        if after.term < before.term
            || after.commit < before.commit
            || after.applied < before.applied
        {
            let detail = format!("S{node} went backwards from {before:?} to {after:?}");
            self.fail(Check::Monotonic, detail);
        }
        if after.term == before.term && before.vote.is_some() && after.vote != before.vote {
            let detail = format!(
                "S{node} changed its vote in term {} from {:?} to {:?}",
                after.term, before.vote, after.vote
            );
            self.fail(Check::OneVote, detail);
        }
    }

    /// Checks Election Safety and Leader Completeness (paper Figure 3) for a new leader.
    fn on_elected(&mut self, node: u64, raft: &Raft, term: u64) {
        // `leaders` holds (term, node), sorted by term.
        let leader_of = |(_, leader): (u64, u64)| leader;
        match self.leaders.binary_search_by_key(&term, |(term, _)| *term) {
            Err(position) => self.leaders.insert(position, (term, node)),
            Ok(position) if leader_of(self.leaders[position]) == node => {}
            Ok(position) => {
                let other = leader_of(self.leaders[position]);
                self.fail(
                    Check::ElectionSafety,
                    t!("violation.two_leaders", other, node, term),
                );
            }
        }
        // The leader must have every entry that earlier terms committed. By Log Matching, it is
        // enough to look for the last of them. `index` is 0 if there is none.
        let index = self.global_log.committed_before(term);
        let expected = self
            .global_log
            .committed_at(index)
            .map(|entry| (entry.term, entry.hash));
        let first = raft.view().first().0;
        let last = raft.view().last().index.0;
        if index < first {
            // The required entry lies before the leader's log, in its snapshot. The snapshot covers
            // that entry if the snapshot's own last entry is committed. `checked_first_index`
            // reports a violation if not, and is called only for that.
            self.checked_first_index(node, raft);
            return;
        }
        // Compare the leader's entry with the committed entry, as (term, hash).
        let found = (first..=last).contains(&index).then(|| {
            let entry = raft.entries(Index(index), Index(index)).next();
            let entry = entry.expect("the index is within the log");
            (entry.id.term.0, hash_of(entry))
        });
        if index > 0 && found != expected {
            let committed_term = expected.map_or(0, |(term, _)| term);
            let leader_entry = match found {
                None => t!("violation.no_entry").to_string(),
                Some((found_term, _)) if found_term != committed_term => {
                    t!("violation.other_term", other = found_term)
                }
                Some(_) => t!("violation.other_entry").to_string(),
            };
            self.fail(
                Check::LeaderCompleteness,
                t!(
                    "violation.incomplete_leader",
                    node,
                    term,
                    last,
                    index,
                    committed = committed_term,
                    has = leader_entry
                ),
            );
        }
    }

    /// Checks Leader Append-Only, and records the node's new entries.
    fn on_log_changed(
        &mut self,
        node: u64,
        raft: &Raft,
        before: &NodeSummary,
        after: &NodeSummary,
    ) {
        let kept_last_entry = raft.view().term_at(before.last.index) == Some(before.last.term);
        if !kept_last_entry
            && after.role == Role::Leader
            && before.role == Role::Leader
            && after.term == before.term
        {
            let detail = format!(
                "S{node}, the leader of term {}, deleted its entry {}",
                after.term, before.last
            );
            self.fail(Check::AppendOnly, detail);
        }
        // If the previous last entry is still there, the log has only grown. Otherwise it was
        // truncated, and every uncommitted entry may have been replaced.
        let unchanged_up_to = if kept_last_entry {
            before.last.index.0
        } else {
            before.commit.min(after.commit)
        };
        self.record_entries(node, raft, unchanged_up_to + 1, after.last.index.0);
    }

    /// Adds a node's entries `from..=to` to `global_log`, which holds every entry seen on any node.
    /// Reports a gap in the node's log, and any entry that violates Log Matching.
    fn record_entries(&mut self, node: u64, raft: &Raft, from: u64, to: u64) {
        let Some(first) = self.checked_first_index(node, raft) else {
            return;
        };
        let from = from.max(first);
        if from > to {
            return;
        }
        let mut prev_term = raft
            .view()
            .term_at(Index(from - 1))
            .map_or(0, |term| term.0);
        let mut next_index = from;
        for entry in raft.entries(Index(from), Index(to)) {
            if entry.id.index.0 != next_index {
                break;
            }
            next_index += 1;
            let term = entry.id.term.0;
            let seen = EntryRecord {
                term,
                before: prev_term,
                hash: hash_of(entry),
            };
            if let Some(known) = self.global_log.record(entry.id.index.0, seen) {
                self.fail(
                    Check::LogMatching,
                    format!(
                        "S{node} has entry {} as {seen:x?}, but it was first seen as {known:x?}",
                        entry.id
                    ),
                );
            }
            self.global_log.record_members(entry);
            prev_term = term;
        }
        if next_index <= to {
            let detail =
                format!("the log of S{node} reaches index {to}, but lacks entry {next_index}");
            self.fail(Check::NoHoles, detail);
        }
    }

    /// A node's commitIndex has advanced. A leader may only commit an entry of its own term (paper
    /// 5.4.2), no node may contradict an earlier commit, and a quorum must have the entry on disk.
    pub(super) fn on_commit_advanced(
        &mut self,
        nodes: &[Node],
        node: u64,
        raft: &Raft,
        before: &NodeSummary,
        after: &NodeSummary,
    ) {
        let previously_committed = self.global_log.committed();
        let last = after.last.index.0;
        let commit_term = raft.view().term_at(Index(after.commit)).map(|term| term.0);
        let members = raft
            .view()
            .membership()
            .map(|membership| &membership.members);
        let quorum = members.map_or_default(Quorum::of);
        let stayed_leader =
            before.role == Role::Leader && after.role == Role::Leader && before.term == after.term;
        if stayed_leader && commit_term != Some(after.term) {
            let detail = format!(
                "S{node}, the leader of term {}, commits index {} of term {commit_term:?}",
                after.term, after.commit
            );
            self.fail(Check::CommitRule, detail);
        }
        let Some(first) = self.checked_first_index(node, raft) else {
            return;
        };
        // Compare each newly committed entry with what other nodes have committed, or record it if
        // this node is the first.
        let from = first.max(before.commit + 1);
        for entry in raft.entries(Index(from), Index(after.commit.min(last))) {
            let id = entry.id;
            let hash = hash_of(entry);
            match self.global_log.committed_at(id.index.0) {
                Some(committed) if (committed.term, committed.hash) != (id.term.0, hash) => {
                    self.fail(
                        Check::CommittedStays,
                        t!("violation.recommitted", node, id, was = committed.term),
                    );
                    self.on_commit_overwritten(node, id);
                }
                Some(_) => {}
                None => {
                    self.on_committed(id);
                    self.global_log.commit(CommitRecord {
                        term: id.term.0,
                        hash,
                        leader_term: after.term,
                        quorum,
                    });
                }
            }
        }
        // A disk that holds the newest committed entry also holds the earlier ones, so check only
        // the newest.
        if self.global_log.committed() > previously_committed {
            self.check_durable_on_quorum(nodes, self.global_log.committed());
        }
    }

    /// A committed entry must be on a quorum of disks. A crashed node's disk counts too (pitfall
    /// X2).
    fn check_durable_on_quorum(&mut self, nodes: &[Node], index: u64) {
        let Some(committed) = self.global_log.committed_at(index) else {
            return;
        };
        let id = LogId::new(committed.term, index);
        if !committed
            .quorum
            .majority(|node| has_entry_on_disk(nodes, node, id))
        {
            let all = nodes.iter().map(|node| NodeId(node.id));
            let holders = all.filter(|node| has_entry_on_disk(nodes, *node, id));
            let holders: Vec<String> = holders.map(|node| node.to_string()).collect();
            let voters = committed.quorum;
            let holders = holders.join(" ");
            let holders = if holders.is_empty() {
                "nobody"
            } else {
                &holders
            };
            self.fail(
                Check::MajorityOnDisk,
                format!(
                    "{id} is committed by a majority of {voters}; it is on the disks of: {holders}"
                ),
            );
        }
    }

    /// Checks every log, every disk and every digest again, from the start.
    pub fn recheck_all(&mut self, nodes: &[Node], machines: &[Machine]) {
        // Work on a copy and keep only violations, so that checking does not change the run.
        let mut copy = self.clone();
        copy.check_all(nodes, machines);
        self.violation = copy.violation;
        self.failed_checks = copy.failed_checks;
    }

    fn check_all(&mut self, nodes: &[Node], machines: &[Machine]) {
        for node in nodes.iter().map(|node| node.with_process(machines)) {
            if let Some((raft, store)) = node.raft().zip(node.store()) {
                self.record_entries(node.id, raft, 1, raft.view().last().index.0);
                let commit = raft.view().commit().0;
                // Treat the whole committed prefix as newly committed, so that every entry is
                // rechecked.
                let before = NodeSummary {
                    commit: 0,
                    ..NodeSummary::default()
                };
                let after = NodeSummary {
                    commit,
                    ..NodeSummary::of(raft)
                };
                self.on_commit_advanced(nodes, node.id, raft, &before, &after);
                self.on_load(node.id, node.applied(), store);
            }
        }
        // Act as if a disk had been truncated at index 1, which checks that every committed entry
        // is still on a quorum of disks.
        self.on_disk_truncated(nodes, 1);
    }

    /// After a disk truncates its log at `from`, committed entries must still be on a quorum.
    pub fn on_disk_truncated(&mut self, nodes: &[Node], from: u64) {
        let indexes = from..=self.global_log.committed();
        indexes.for_each(|index| self.check_durable_on_quorum(nodes, index));
    }
}
