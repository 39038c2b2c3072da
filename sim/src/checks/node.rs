//! Checks a node after each input against its previous state, the ledger and the disks.

use super::ledger::{CommitRecord, EntryRecord, hash_of};
use super::members::holds;
use super::quorum::Quorum;
use super::{Check, Checks};
use crate::machine::Machine;
use crate::node::{Node, NodeRef};
use crate::text::t;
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
            snapshot: view.snapshot().map(|meta| meta.last).unwrap_or_default(),
        }
    }
}

impl Checks {
    /// A node has started: its term is at least the disk's, and its log is what the disk holds.
    pub fn on_boot(&mut self, node: NodeRef) -> NodeSummary {
        let Some((raft, store)) = node.raft().zip(node.store()) else {
            return NodeSummary::default();
        };
        let now = NodeSummary::of(raft);
        let disk = node.disk.hard_state();
        if now.term < disk.term.0 {
            let detail = format!(
                "S{} starts in term {}, its disk: {disk:?}",
                node.id, now.term
            );
            self.fail(Check::Monotonic, detail);
        }
        self.on_term_after_boot(node.id, now.term);
        self.start_quiet_period(raft, node.time(self.now));
        self.note_entries(node.id, raft, 1, now.last.index.0);
        self.on_members(&[], raft, &now, &now);
        if now.snapshot != LogId::ORIGIN {
            self.in_force(node.id, now.snapshot);
            self.on_load(node.id, now.snapshot.index.0, store);
        }
        if let Some(snapshot) = node.disk.snapshot() {
            self.on_snapshot(node.id, snapshot);
        }
        now
    }

    /// A starting node has restored its commit index from the applied-index file.
    pub fn on_recall(&mut self, node: &mut Node) {
        let now = node.summary;
        // A recovered range may restore the bootstrap entry as committed: the entry has the same ID
        // in the range's lost group.
        let covered = now.snapshot.index.0;
        if now.commit > self.ledger.committed().max(covered).max(1) {
            let detail = format!("S{} recalls the uncommitted index {}", node.id, now.commit);
            self.fail(Check::CommitRule, detail);
        }
        // The first drain then checks the restored commit index like any other commit.
        node.summary.commit = now.commit.min(covered);
    }

    /// Checks the invariants that must hold after a drain.
    pub fn on_drained(&mut self, nodes: &[Node], machines: &[Machine], at: usize) -> NodeSummary {
        let node = nodes[at].on(machines);
        if let Some(raft) = node.raft() {
            if let Err(broken) = raft.check() {
                self.fail(Check::Node, broken.to_string());
            }
            self.open_for_a_reason(&node, raft);
            self.fit_to_lead(raft, node.time(self.now));
            self.in_touch_to_lead(raft, node.time(self.now));
            if node.is_at_work() {
                self.at_work_on(node.applied(), raft);
            }
            if raft.view().config().switches.lease_reads {
                self.one_lease(nodes, machines, at);
            }
        }
        self.on_input(nodes, machines, at)
    }

    /// A node has handled an input; others may follow before the drain. Returns the summary to
    /// compare with next time.
    pub fn on_input(&mut self, nodes: &[Node], machines: &[Machine], at: usize) -> NodeSummary {
        let node = nodes[at].on(machines);
        let Some(raft) = node.raft() else {
            return node.summary;
        };
        let (was, now) = (node.summary, NodeSummary::of(raft));
        if was == now {
            return now;
        }
        self.monotonic(node.id, &was, &now);
        self.check_quiet_period(raft, node.time(self.now), &was, &now);
        if now.snapshot != was.snapshot {
            self.in_force(node.id, now.snapshot);
        }
        if now.last != was.last {
            self.log_changed(node.id, raft, &was, &now);
            self.on_members(nodes, raft, &was, &now);
        }
        let began = was.role != now.role || was.term != now.term;
        if began && matches!(now.role, Role::PreCandidate | Role::Candidate) {
            self.on_campaign(raft, was.role == Role::PreCandidate);
        }
        if now.role == Role::Leader && (was.role != Role::Leader || was.term != now.term) {
            self.elected(node.id, raft, now.term);
            self.on_votes(nodes, raft, now.term);
        }
        if now.commit > was.commit {
            self.committed_more(nodes, node.id, raft, &was, &now);
        }
        now
    }

    fn monotonic(&mut self, node: u64, was: &NodeSummary, now: &NodeSummary) {
        if now.term < was.term || now.commit < was.commit || now.applied < was.applied {
            let detail = format!("S{node} was {was:?} and is {now:?}");
            self.fail(Check::Monotonic, detail);
        }
        if now.term == was.term && was.vote.is_some() && now.vote != was.vote {
            let detail = format!(
                "S{node} in term {}: {:?}, then {:?}",
                now.term, was.vote, now.vote
            );
            self.fail(Check::OneVote, detail);
        }
    }

    fn elected(&mut self, node: u64, raft: &Raft, term: u64) {
        match self.leaders.binary_search_by_key(&term, |known| known.0) {
            Err(place) => self.leaders.insert(place, (term, node)),
            Ok(place) if self.leaders[place].1 == node => {}
            Ok(place) => {
                let other = self.leaders[place].1;
                self.fail(
                    Check::ElectionSafety,
                    t!("violation.two_leaders", other, node, term),
                );
            }
        }
        let index = self.ledger.committed_before(term);
        let wanted = self
            .ledger
            .committed_at(index)
            .map(|entry| (entry.term, entry.hash));
        let (first, last) = (raft.view().first().0, raft.view().last().index.0);
        if index < first {
            // The entry was compacted, so the log's base must be committed.
            self.first_shown(node, raft);
            return;
        }
        let found = (first..=last).contains(&index).then(|| {
            let entry = raft.entries(Index(index), Index(index)).next();
            let entry = entry.expect("it is in the log");
            (entry.id.term.0, hash_of(entry))
        });
        if index > 0 && found != wanted {
            let committed = wanted.map_or(0, |(term, _)| term);
            let has = match found {
                None => t!("violation.no_entry").to_string(),
                Some((other, _)) if other != committed => t!("violation.other_term", other),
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
                    committed,
                    has
                ),
            );
        }
    }

    fn log_changed(&mut self, node: u64, raft: &Raft, was: &NodeSummary, now: &NodeSummary) {
        let kept = raft.view().term_at(was.last.index) == Some(was.last.term);
        if !kept && now.role == Role::Leader && was.role == Role::Leader && now.term == was.term {
            let detail = format!("S{node} leads term {} and cut {}", now.term, was.last);
            self.fail(Check::AppendOnly, detail);
        }
        // After a truncation, everything above the commit index may be new.
        let from = if kept {
            was.last.index.0
        } else {
            was.commit.min(now.commit)
        } + 1;
        self.note_entries(node, raft, from, now.last.index.0);
    }

    fn note_entries(&mut self, node: u64, raft: &Raft, from: u64, to: u64) {
        let Some(first) = self.first_shown(node, raft) else {
            return;
        };
        let from = from.max(first);
        if from > to {
            return;
        }
        let mut before = raft
            .view()
            .term_at(Index(from - 1))
            .map_or(0, |term| term.0);
        let mut place = from;
        for entry in raft.entries(Index(from), Index(to)) {
            if entry.id.index.0 != place {
                break;
            }
            place += 1;
            let term = entry.id.term.0;
            let seen = EntryRecord {
                term,
                before,
                hash: hash_of(entry),
            };
            if let Some(known) = self.ledger.note(entry.id.index.0, seen) {
                self.fail(
                    Check::LogMatching,
                    format!(
                        "S{node} holds {} as {seen:x?}, elsewhere {known:x?}",
                        entry.id
                    ),
                );
            }
            self.ledger.note_members(entry);
            before = term;
        }
        if place <= to {
            let detail = format!("S{node} has a log up to {to}, and no entry {place} in its place");
            self.fail(Check::NoHoles, detail);
        }
    }

    pub(super) fn committed_more(
        &mut self,
        nodes: &[Node],
        node: u64,
        raft: &Raft,
        was: &NodeSummary,
        now: &NodeSummary,
    ) {
        let known = self.ledger.committed();
        let last = now.last.index.0;
        let at = raft.view().term_at(Index(now.commit)).map(|term| term.0);
        let members = raft.view().membership().map(|now| &now.members);
        let quorum = members.map(Quorum::of).unwrap_or_default();
        let led = was.role == Role::Leader && now.role == Role::Leader && was.term == now.term;
        if led && at != Some(now.term) {
            let detail = format!(
                "S{node} leads {}, commits {} of {at:?}",
                now.term, now.commit
            );
            self.fail(Check::CommitRule, detail);
        }
        let Some(first) = self.first_shown(node, raft) else {
            return;
        };
        let from = first.max(was.commit + 1);
        for entry in raft.entries(Index(from), Index(now.commit.min(last))) {
            let (id, hash) = (entry.id, hash_of(entry));
            match self.ledger.committed_at(id.index.0) {
                Some(committed) if (committed.term, committed.hash) != (id.term.0, hash) => {
                    let was = committed.term;
                    self.fail(
                        Check::CommittedStays,
                        t!("violation.recommitted", node, id, was),
                    );
                    self.on_undone(node, id);
                }
                Some(_) => {}
                None => {
                    self.on_committed(id);
                    self.ledger.commit(CommitRecord {
                        term: id.term.0,
                        hash,
                        by: now.term,
                        quorum,
                    });
                }
            }
        }
        if self.ledger.committed() > known {
            self.on_disks(nodes, self.ledger.committed());
        }
    }

    /// A crashed node's disk counts too (pitfall X2).
    fn on_disks(&mut self, nodes: &[Node], index: u64) {
        let Some(committed) = self.ledger.committed_at(index) else {
            return;
        };
        let id = LogId::new(committed.term, index);
        if !committed.quorum.majority(|node| holds(nodes, node, id)) {
            let all = nodes.iter().map(|node| NodeId(node.id));
            let on = all.filter(|node| holds(nodes, *node, id));
            let on: Vec<String> = on.map(|node| node.to_string()).collect();
            let (by, on) = (committed.quorum, on.join(" "));
            let on = if on.is_empty() { "nobody" } else { &on };
            self.fail(
                Check::MajorityOnDisk,
                format!("{id} is committed by a majority of {by}; it is on the disks of: {on}"),
            );
        }
    }

    /// Checks every log, every disk and every digest again, from the start.
    pub fn everything(&mut self, nodes: &[Node], machines: &[Machine]) {
        // Work on a copy and keep only violations, so that checking does not change the run.
        let mut all = self.clone();
        all.check_all(nodes, machines);
        (self.violation, self.broken) = (all.violation, all.broken);
    }

    fn check_all(&mut self, nodes: &[Node], machines: &[Machine]) {
        for node in nodes.iter().map(|node| node.on(machines)) {
            if let Some((raft, store)) = node.raft().zip(node.store()) {
                self.note_entries(node.id, raft, 1, raft.view().last().index.0);
                let commit = raft.view().commit().0;
                let was = NodeSummary {
                    commit: 0,
                    ..NodeSummary::default()
                };
                let now = NodeSummary {
                    commit,
                    ..NodeSummary::of(raft)
                };
                self.committed_more(nodes, node.id, raft, &was, &now);
                self.on_load(node.id, node.applied(), store);
            }
        }
        // Every committed entry must also stay on a majority of disks later.
        self.on_disk_cut(nodes, 1);
    }

    /// After a disk truncates its log at `from`, committed entries must still be on a quorum.
    pub fn on_disk_cut(&mut self, nodes: &[Node], from: u64) {
        let indexes = from..=self.ledger.committed();
        indexes.for_each(|index| self.on_disks(nodes, index));
    }
}
