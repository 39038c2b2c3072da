//! The fast path for the steady state, in which a known leader replicates commands and nothing else
//! is in progress.
//!
//! A *drain* builds the outputs after an input, and replicating one command to three nodes takes
//! nine drains. In the steady state, a short drain skips the steps for reads, transfers, membership
//! changes and snapshots. A full drain detects the steady state, and any input that is not about
//! replication ends it. The `self-checks` feature verifies that each short drain equals a full one.

use crate::raft::Raft;
use crate::state::{ReportedMembers, State};
use std::hash::{Hash, Hasher};

/// Whether the fast path applies. It is only a cache, so equality and hashing ignore it.
#[derive(Clone, Copy, Debug, Default, Eq)]
pub(crate) struct SteadyState {
    pub is_active: bool,
}

impl PartialEq for SteadyState {
    fn eq(&self, _: &SteadyState) -> bool {
        true
    }
}

impl Hash for SteadyState {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

impl Raft {
    /// Forces the next drain to be a full one.
    pub(crate) fn leave_steady_state(&mut self) {
        self.steady_state.is_active = false;
    }

    /// Whether nothing but replication is in progress, and the host has been notified of the
    /// current leader and membership. In this steady state, `poll` can skip all other steps.
    pub(crate) fn is_steady(&self) -> bool {
        let Some(membership) = self.membership() else {
            return false;
        };
        // A leader must have no membership change, transfer, removal notice or read in progress.
        let only_replicates = match &self.state {
            State::Leader(leading) => {
                leading.change.is_none()
                    && leading.transfer.is_none()
                    && leading.removed_peers.is_empty()
                    && leading.reads.queued.is_empty()
                    && leading.reads.awaiting_quorum.is_empty()
                    && !membership.members.is_joint()
                    && membership.members.is_voter(self.id())
            }
            state => *state == State::Follower,
        };
        let committed_members = ReportedMembers {
            index: membership.index(),
            committed: true,
        };
        only_replicates
            && self.reported_leader == (self.hard_state.term, self.leader)
            && self.reported_members == committed_members
            // The node has not halted, has an intact log, and is not handing over leadership.
            && self.fenced.is_none()
            && self.suspect.is_none()
            && self.awaited_successor.is_none()
            // No received snapshot is waiting to be installed or loaded.
            && self.snapshots.staged.is_none()
            && self.last_delivered >= self.snapshots.last().index
            // No read is waiting to be sent, or to be served.
            && self.reads.queued.is_empty()
            && self.reads.ready.is_empty()
            && self.quorum_reads.queued.is_empty()
            && self.quorum_reads.awaiting_apply.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use crate::overflow::{leading, settle};
    use crate::{Index, Output, ReadPath, Ticket, Time};
    use std::assert_matches;

    /// Proposals stay on the fast path, and a read leaves that path until it has been served.
    #[test]
    fn commands_keep_a_leader_steady_and_a_read_does_not() {
        let mut raft = leading();
        raft.propose(Time(0), Ticket(1), [7].into()).unwrap();
        assert!(raft.steady_state.is_active);
        let outputs = settle(&mut raft);
        assert_matches!(outputs.last(), Some(Output::Settled { .. }));
        // The log holds the initial membership, the leader's no-op, and the command at index 3.
        raft.applied(Time(0), Index(3));
        assert!(
            raft.steady_state.is_active && !raft.must_build_outputs,
            "there is nothing to drain"
        );

        raft.read(Time(0), Ticket(2), ReadPath::Leader).unwrap();
        assert!(!raft.steady_state.is_active);
        assert_matches!(settle(&mut raft)[..], [Output::ReadAt { .. }]);
        assert!(raft.steady_state.is_active);
    }

    /// A completed write that only compacted the log leaves no outputs to build.
    #[test]
    fn a_write_that_commits_nothing_needs_no_drain() {
        let mut raft = leading();
        raft.config.limits.retained_entries = 0;
        // Take a snapshot of the whole log, which ends with the leader's no-op at index 2.
        raft.applied(Time(0), Index(2));
        raft.snapshotted(Time(0), raft.snapshot_meta(Index(2)).unwrap());
        let Some(Output::Write(trim)) = raft.poll() else {
            panic!("the log is trimmed");
        };
        assert_eq!(raft.poll(), None);
        raft.persisted(Time(0), trim.seq);
        assert!(raft.steady_state.is_active && !raft.must_build_outputs);
    }

    #[test]
    #[cfg(all(feature = "self-checks", debug_assertions))]
    #[should_panic(expected = "a drain with an effect was skipped")]
    fn self_check_detects_skipped_work() {
        let mut raft = leading();
        raft.read(Time(0), Ticket(1), ReadPath::Leader).unwrap();
        raft.steady_state.is_active = true;
        raft.poll();
    }
}
