//! The drain: builds all outputs, in one fixed order.
//!
//! Write, sends, streams, install, apply, answers, notices. Everything here is derived from state,
//! so one drain after five hundred proposals makes one write and one append per peer (thesis
//! 10.2.1, 10.2.2).

use crate::io::{Fence, Outcome, Output, Write};
use crate::raft::Raft;
use crate::reconfigure::Stage;
use crate::state::State;
use crate::steady::Steady;
use crate::time::Time;
use crate::trace::Kind;
use crate::types::{Index, LogId, Ticket};

const SELF_CHECKS: bool = cfg!(all(feature = "self-checks", debug_assertions));

impl Raft {
    /// Next output, or `None` when drained. Call until `None` after feeding inputs.
    #[inline]
    pub fn poll(&mut self) -> Option<Output> {
        if self.dirty {
            self.dirty = false;
            self.drain();
        }
        self.outputs.pop()
    }

    fn drain(&mut self) {
        if self.steady.0 {
            self.drain_replication();
        }
        // A number may have overflowed in there, which ends the steady state.
        if self.steady.0 {
            self.assert_drain_not_needed();
        } else {
            self.drain_all();
            self.steady = Steady(self.is_steady());
        }
        self.assert_invariants();
    }

    /// The steps of a drain that have anything to do in the steady state.
    fn drain_replication(&mut self) {
        if matches!(self.state, State::Leader(_)) {
            self.build_appends();
        } else {
            self.acknowledge();
        }
        if self.has_unwritten() {
            self.drain_write();
        }
        if self.applying < self.commit && self.fenced.is_none() {
            self.drain_apply();
            self.settle_committed();
            self.drain_settled();
        }
    }

    #[inline(never)]
    fn drain_all(&mut self) {
        if self.fenced.is_none() {
            self.restore_trust();
            self.decide_staged();
            self.advance_membership_change();
            self.advance_transfer();
            self.start_quorum_round();
            self.start_read_round();
            self.ask_read_index();
            self.acknowledge();
            self.build_appends();
        }
        // A number may overflow in there (trap E18). A node that stops because of that asks for
        // nothing more.
        if self.fenced.is_none() && self.has_unwritten() {
            self.drain_write();
        }
        if self.fenced.is_none() {
            self.drain_install();
            self.drain_apply();
        }
        self.drain_answers();
        self.drain_notices();
    }

    /// In debug builds every drain ends with a check of the node's invariants.
    fn assert_invariants(&self) {
        if SELF_CHECKS {
            let broken = self.check().err();
            debug_assert!(broken.is_none(), "invariant broken: {broken:?}");
        }
    }

    /// Whether memory holds something that must be synced and that no write has yet.
    fn must_sync(&self) -> bool {
        let disk = &self.durability;
        disk.unwritten <= self.log.last().index
            || disk.issued_hard_state != self.hard_state
            || disk.install.is_some()
            || disk.cut.is_some()
    }

    /// Whether there is anything to write.
    pub(crate) fn has_unwritten(&self) -> bool {
        self.must_sync() || self.durability.trim.is_some()
    }

    /// Whether a report of the disk or the state machine that changed nothing else may still lead
    /// to an output.
    pub(crate) fn needs_drain(&self) -> bool {
        !self.steady.0 || self.applying < self.commit
    }

    /// In debug builds: checks that what is skipped of a drain would have had no effect.
    pub(crate) fn assert_drain_not_needed(&self) {
        if SELF_CHECKS && !self.dirty {
            let mut again = self.clone();
            again.drain_all();
            debug_assert!(again == *self, "a drain with an effect was skipped");
        }
    }

    /// Creates one write for everything that the disk does not have yet, unless too many are
    /// pending. It comes first, so that the disk is busy while messages are sent.
    #[inline(always)]
    fn drain_write(&mut self) {
        let (disk, last) = (&self.durability, self.log.last().index);
        let must_sync = self.must_sync();
        if disk.in_flight() >= self.config.limits.writes_in_flight {
            return;
        }
        let hard_state = (disk.issued_hard_state != self.hard_state).then_some(self.hard_state);
        let (cut_from, trim_to) = (disk.cut, disk.trim);
        let install = disk.install.clone();
        let append = self.log.run(disk.unwritten, last);
        let Some(seq) = self.durability.issue(self.hard_state, last, self.now) else {
            return self.fence(Fence::Overflow);
        };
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

    /// How far entries may be handed to the state machine: up to what is committed and on this
    /// node's disk, within the limit.
    pub(crate) fn applicable(&self) -> Index {
        let unapplied = self.config.limits.unapplied_entries;
        let limit = Index(self.applied.0.saturating_add(unapplied));
        self.commit.min(self.durability.index).min(limit)
    }

    #[inline(always)]
    fn drain_apply(&mut self) {
        if self.commit == self.applying || !self.may_apply() {
            return;
        }
        let to = self.applicable();
        if to > self.applying {
            let from = self.applying.next();
            self.applying = to;
            self.trace(|_| Kind::Applying { from, to });
            self.outputs.push(|| Output::Apply { from, to });
        }
    }

    /// Ends the tickets of commands that were handed to the state machine.
    #[inline(always)]
    fn settle_committed(&mut self) {
        let (applying, term) = (self.applying, self.hard_state.term);
        if let State::Leader(leading) = &mut self.state {
            let reached = |proposal: &mut (Index, Ticket)| proposal.0 <= applying;
            while let Some((index, ticket)) = leading.pending.pop_front_if(reached) {
                let id = LogId { term, index };
                self.settled.push_back((ticket, Outcome::Committed(id)));
            }
        }
    }

    #[inline(always)]
    fn drain_settled(&mut self) {
        while let Some((ticket, outcome)) = self.settled.pop_front() {
            self.outputs.push(|| Output::Settled { ticket, outcome });
        }
    }

    fn drain_answers(&mut self) {
        let applying = self.applying;
        self.settle_committed();
        if let State::Leader(leading) = &mut self.state
            && let Some(change) = &leading.change
            && let Stage::Final(id) = change.stage
            && id.index <= applying
        {
            let ended = change.ticket.map(|ticket| (ticket, Outcome::Committed(id)));
            self.settled.extend(ended);
            leading.change = None;
        }
        self.finish_handover();
        self.drain_settled();
        let reads = &self.reads;
        let ended = !reads.ready.is_empty() || !reads.failed.is_empty();
        if ended || !self.quorum_reads.waiting.is_empty() {
            self.drain_reads(applying);
        }
    }

    /// Reads whose read point has been handed to the state machine, and reads that failed.
    fn drain_reads(&mut self, applying: Index) {
        let ready = std::mem::take(&mut self.reads.ready);
        for read in ready {
            if read.index <= applying {
                self.serve_read(read.ticket, read.index.min(applying), read.until);
            } else {
                self.reads.ready.push(read);
            }
        }
        for (ticket, index) in self.take_applied_quorum_reads(applying) {
            self.serve_read(ticket, index.min(applying), None);
        }
        for (ticket, why) in std::mem::take(&mut self.reads.failed) {
            self.outputs.push(|| Output::ReadFailed { ticket, why });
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

    fn drain_notices(&mut self) {
        let leader = (self.hard_state.term, self.leader);
        let new_leader = self.reported_leader != leader;
        if new_leader {
            self.reported_leader = leader;
            let (term, id) = leader;
            self.outputs.push(|| Output::Leader { term, id });
        }
        if let Some(membership) = self.log.membership() {
            let committed = membership.index() <= self.commit;
            let report = (membership.index(), committed);
            let new_members = self.reported_members != report;
            // Removal shows only when one of these two has changed.
            let gone = (new_leader || new_members)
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
                if committed && id.index > Index(0) {
                    self.trace(|_| Kind::MembershipCommitted { id });
                }
            }
            if gone {
                self.was_member = false;
                self.outputs.push(|| Output::Removed);
            }
        }
        if std::mem::take(&mut self.trust_restored) {
            self.outputs.push(|| Output::Trusted);
        }
        if let Some(why) = self.fenced
            && !self.reported_fence
        {
            self.reported_fence = true;
            self.outputs.push(|| Output::Fenced(why));
        }
        self.drain_snapshot_notices();
    }
}
