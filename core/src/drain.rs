//! Builds the outputs after a batch of inputs.
//!
//! The order is fixed: write, messages, snapshot streams, install, apply, responses, notifications.
//! Outputs are derived from state, so 500 proposals become one write and one AppendEntries per peer
//! (thesis 10.2.1, 10.2.2).

use crate::io::{Fence, Outcome, Output, Write};
use crate::raft::Raft;
use crate::reconfigure::Stage;
use crate::state::{ReportedMembers, State};
use crate::time::Time;
use crate::trace::Kind;
use crate::types::{Index, LogId, Ticket};

/// Whether to check the invariants and the fast path after building outputs.
const SELF_CHECKS: bool = cfg!(all(feature = "self-checks", debug_assertions));

impl Raft {
    /// Returns the next output. After feeding inputs, call it until it returns `None`.
    #[inline]
    pub fn poll(&mut self) -> Option<Output> {
        if self.must_build_outputs {
            self.must_build_outputs = false;
            self.drain();
        }
        self.outputs.pop()
    }

    /// Builds the outputs for all inputs since the last call. In the steady state, in which only
    /// replication is going on, it takes a fast path.
    fn drain(&mut self) {
        if self.steady_state.is_active {
            self.drain_replication();
        }
        // An overflow in `drain_replication` halts the node and ends the steady state.
        if self.steady_state.is_active {
            self.assert_drain_not_needed();
        } else {
            self.drain_all();
            self.steady_state.is_active = self.is_steady();
        }
        self.assert_invariants();
    }

    /// The fast path: only the steps that can have an effect in the steady state.
    fn drain_replication(&mut self) {
        if matches!(self.state, State::Leader(_)) {
            self.build_appends();
        } else {
            self.acknowledge();
        }
        if self.has_unwritten() {
            self.drain_write();
        }
        if self.last_delivered < self.commit_index && self.fenced.is_none() {
            self.drain_apply();
            self.settle_committed();
            self.drain_settled();
        }
    }

    /// Advances every pending operation, and then builds all outputs. A fenced (halted) node only
    /// reports its failed requests and the halt.
    #[inline(never)]
    fn drain_all(&mut self) {
        if self.fenced.is_none() {
            self.finish_corruption_recovery();
            self.decide_staged();
            self.advance_membership_change();
            self.advance_transfer();
            self.start_quorum_round();
            self.start_read_round();
            self.request_read_index();
            self.acknowledge();
            self.build_appends();
        }
        // The steps above may have halted the node on an overflow.
        if self.fenced.is_none() && self.has_unwritten() {
            self.drain_write();
        }
        if self.fenced.is_none() {
            self.drain_install();
            self.drain_apply();
        }
        self.drain_responses();
        self.drain_notifications();
    }

    fn assert_invariants(&self) {
        if SELF_CHECKS {
            let violation = self.check().err();
            debug_assert!(violation.is_none(), "invariant broken: {violation:?}");
        }
    }

    /// Whether there is state that needs an fsync and is not part of a write yet.
    fn must_sync(&self) -> bool {
        let disk = &self.durability;
        disk.first_unwritten <= self.log.last().index
            || disk.issued_hard_state != self.hard_state
            || disk.install.is_some()
            || disk.cut.is_some()
    }

    pub(crate) fn has_unwritten(&self) -> bool {
        self.must_sync() || self.durability.trim_to.is_some()
    }

    /// Whether `poll` may have outputs to build after a call of `persisted` or `applied` that
    /// changed nothing else. This is so if more than replication is going on, or if committed
    /// entries are waiting to be applied.
    pub(crate) fn needs_drain(&self) -> bool {
        !self.steady_state.is_active || self.last_delivered < self.commit_index
    }

    /// Verifies the fast path: a full drain on a clone of the node must change nothing.
    pub(crate) fn assert_drain_not_needed(&self) {
        if SELF_CHECKS && !self.must_build_outputs {
            let mut fully_drained = self.clone();
            fully_drained.drain_all();
            debug_assert!(fully_drained == *self, "a drain with an effect was skipped");
        }
    }

    /// Batches all unwritten state into one write, unless too many writes are in flight. The write
    /// is the first output, so that the disk works while messages are sent.
    #[inline(always)]
    fn drain_write(&mut self) {
        self.track_unsynced();
        let disk = &self.durability;
        let last = self.log.last().index;
        let must_sync = self.must_sync();
        if disk.in_flight() >= self.config.limits.writes_in_flight {
            return;
        }
        let hard_state = (disk.issued_hard_state != self.hard_state).then_some(self.hard_state);
        let cut_from = disk.cut;
        let trim_to = disk.trim_to;
        let install = disk.install.clone();
        let append = self.log.run(disk.first_unwritten, last);
        let Some(seq) = self.durability.issue(self.hard_state, last, self.now) else {
            return self.fence(Fence::Overflow);
        };

        // `cut_from` truncates a conflicting suffix of the log, and `trim_to` compacts a prefix.
        self.outputs.push_first(|| {
            Output::Write(Write {
                seq,
                install,
                hard_state,
                cut_from,
                append,
                trim_to,
                must_sync,
            })
        });
    }

    /// The last index that may be applied: committed, durable on this node, and within
    /// `unapplied_entries`.
    pub(crate) fn applicable(&self) -> Index {
        let unapplied = self.config.limits.unapplied_entries;
        let limit = Index(self.last_applied.0.saturating_add(unapplied));
        self.commit_index.min(self.durability.index).min(limit)
    }

    /// Figure 2, All Servers: if `commitIndex > lastApplied`, apply the entries in between.
    #[inline(always)]
    fn drain_apply(&mut self) {
        if self.commit_index == self.last_delivered || !self.may_apply() {
            return;
        }
        let to = self.applicable();
        if to > self.last_delivered {
            let from = self.last_delivered.next();
            self.last_delivered = to;
            self.trace(|_| Kind::Applying { from, to });
            self.outputs.push(|| Output::Apply { from, to });
        }
    }

    /// Figure 2, Leaders: respond to a client after its entry is applied. This queues the outcome
    /// of each proposal whose entry has been delivered to the host in an `Apply`.
    #[inline(always)]
    fn settle_committed(&mut self) {
        let last_delivered = self.last_delivered;
        let term = self.hard_state.term;
        if let State::Leader(leading) = &mut self.state {
            let reached = |(index, _): &mut (Index, Ticket)| *index <= last_delivered;
            while let Some((index, ticket)) = leading.pending_proposals.pop_front_if(reached) {
                let id = LogId { term, index };
                self.settled.push_back((ticket, Outcome::Committed(id)));
            }
        }
    }

    /// Emits the result of each completed request.
    #[inline(always)]
    fn drain_settled(&mut self) {
        while let Some((ticket, outcome)) = self.settled.pop_front() {
            self.outputs.push(|| Output::Settled { ticket, outcome });
        }
    }

    /// Reports the proposals, membership changes, transfers and reads that have completed.
    fn drain_responses(&mut self) {
        let last_delivered = self.last_delivered;
        self.settle_committed();

        // A membership change is complete once its final entry has been delivered in an `Apply`.
        if let State::Leader(leading) = &mut self.state
            && let Some(change) = &leading.change
            && let Stage::Final(id) = change.stage
            && id.index <= last_delivered
        {
            let finished = change.ticket.map(|ticket| (ticket, Outcome::Committed(id)));
            self.settled.extend(finished);
            leading.change = None;
        }
        self.finish_awaiting_successor();
        self.drain_settled();
        let reads = &self.reads;
        let has_finished_reads = !reads.ready.is_empty() || !reads.failed.is_empty();
        if has_finished_reads || !self.quorum_reads.awaiting_apply.is_empty() {
            self.drain_reads(last_delivered);
        }
    }

    /// Reports the reads whose read index has been delivered in an `Apply`, and those that failed.
    fn drain_reads(&mut self, last_delivered: Index) {
        // The two `min` calls matter only in mutation tests, whose mutants serve reads too early.
        let ready = std::mem::take(&mut self.reads.ready);
        for read in ready {
            if read.index <= last_delivered {
                self.serve_read(read.ticket, read.index.min(last_delivered), read.until);
            } else {
                self.reads.ready.push(read);
            }
        }
        for (ticket, index) in self.take_applied_quorum_reads(last_delivered) {
            self.serve_read(ticket, index.min(last_delivered), None);
        }
        for (ticket, reason) in std::mem::take(&mut self.reads.failed) {
            self.outputs.push(|| Output::ReadFailed {
                ticket,
                why: reason,
            });
        }
    }

    fn serve_read(&mut self, ticket: Ticket, index: Index, until: Option<Time>) {
        self.trace(|_| Kind::ReadServed { ticket, index });
        self.outputs.push(|| Output::ReadAt {
            ticket,
            index,
            until,
        });
    }

    /// Reports each change of leader or membership once, and also a removal, a recovered log or a
    /// halt.
    fn drain_notifications(&mut self) {
        let leader = (self.hard_state.term, self.leader);
        let new_leader = self.reported_leader != leader;
        if new_leader {
            self.reported_leader = leader;
            let (term, id) = leader;
            self.outputs.push(|| Output::Leader { term, id });
        }
        if let Some(membership) = self.log.membership() {
            let committed = membership.index() <= self.commit_index;
            let report = ReportedMembers {
                index: membership.index(),
                committed,
            };
            let new_members = self.reported_members != report;
            // Report a removal once it is committed. A removed leader reports it only after
            // stepping down, so check after a change of leader as well as after a change of
            // membership.
            let is_removed = (new_leader || new_members)
                && self.was_member
                && committed
                && !matches!(self.state, State::Leader(_))
                && !membership.members.contains(self.config.id);
            if new_members {
                self.reported_members = report;
                let membership = Box::new(membership.clone());
                let id = membership.id;
                self.outputs.push(|| Output::Members {
                    membership,
                    committed,
                });
                // Index 0 stands for initial members that no log entry holds.
                if committed && id.index > Index(0) {
                    self.trace(|_| Kind::MembershipCommitted { id });
                }
            }
            if is_removed {
                self.was_member = false;
                self.outputs.push(|| Output::Removed);
            }
        }
        if std::mem::take(&mut self.recovery_finished) {
            self.outputs.push(|| Output::Trusted);
        }
        // Report a halt only once.
        if let Some(reason) = self.fenced
            && !self.reported_fence
        {
            self.reported_fence = true;
            self.outputs.push(|| Output::Fenced(reason));
        }
        self.drain_snapshot_notices();
    }
}
