//! The leader's commit rule (Figure 2, Leaders; paper 5.3 and 5.4.2; thesis 3.6.2 and 10.2.1).
//!
//! An entry from the current term is committed once it is durable on a quorum, and it commits all
//! earlier entries with it. The leader's own copy counts only if it is durable and the leader is a
//! voter.

use crate::progress::Progress;
use crate::quorum;
use crate::raft::Raft;
use crate::state::{LeaderState, State};
use crate::trace::{CommitReason, Kind};
use crate::types::{Index, LogId, NodeId};

impl Raft {
    /// Figure 2, Leaders: if `N > commitIndex`, a majority has `matchIndex >= N`, and `log[N].term
    /// == currentTerm`, set `commitIndex = N`.
    pub(crate) fn advance_commit(&mut self) {
        let to = self.majority_match();
        if to <= self.commit_index {
            return;
        }
        let term = self
            .log
            .term_at(to)
            .expect("what a majority matches is in the log");
        if term < self.hard_state.term {
            return self.trace_commit_withheld(LogId { term, index: to });
        }
        assert!(
            term <= self.hard_state.term,
            "no entry is newer than its leader"
        );
        self.commit_up_to(to);
    }

    /// The highest index that is durable on a quorum, or 0 if this node is not the leader.
    fn majority_match(&self) -> Index {
        let (State::Leader(leading), Some(membership)) = (&self.state, self.membership()) else {
            return Index(0);
        };
        let matched = |node: NodeId| self.counted_match(leading, node);
        Index(quorum::agreed(&membership.members, |node| matched(node).0))
    }

    /// A node's `matchIndex`. For the leader itself, this is its last durable index.
    fn counted_match(&self, leading: &LeaderState, node: NodeId) -> Index {
        let own_durable = self.durability.index;
        leading
            .peers
            .get(&node)
            .map_or(own_durable, Progress::counted_match_index)
    }

    fn commit_up_to(&mut self, to: Index) {
        let from = self.commit_index;
        // The leader has no lease while the target of an aborted leadership transfer could still
        // win an election. This commit may rule that out, which restores the lease.
        let lease_blocked = self.transfer_target_may_win();
        self.commit_index = to;
        self.release_uncommitted(from, to);
        self.compare_disks(from);
        self.trace_commit(from, to);
        if lease_blocked {
            self.trace_lease_regained();
        }
    }

    /// Committed entries no longer count towards `Limits::uncommitted_bytes`.
    fn release_uncommitted(&mut self, from: Index, to: Index) {
        let bytes = self.log.size(from.next(), to);
        if let State::Leader(leading) = &mut self.state {
            leading.uncommitted_bytes -= bytes;
        }
    }

    fn trace_commit(&mut self, from: Index, to: Index) {
        self.trace(|raft| {
            let matched = raft.voter_matches();
            let reason = CommitReason::Quorum { matched };
            Kind::Committed { from, to, reason }
        });
    }

    /// Each voter's `matchIndex`, for the trace.
    fn voter_matches(&self) -> Vec<(NodeId, Index)> {
        let (State::Leader(leading), Some(membership)) = (&self.state, self.membership()) else {
            return Vec::new();
        };
        let members = &membership.members;
        let voters = members.all().into_iter();
        let voters = voters.filter(|node| members.is_voter(*node));
        voters
            .map(|node| (node, self.counted_match(leading, node)))
            .collect()
    }

    /// Traces, once per index, that an entry from an earlier term is on a majority but not
    /// committed (Figure 8).
    fn trace_commit_withheld(&mut self, at: LogId) {
        let State::Leader(leading) = &mut self.state else {
            unreachable!("only a leader counts");
        };
        // The entry commits only together with this leader's own first entry, its no-op.
        let own = leading.noop;
        if leading.traced_withheld_index < at.index {
            leading.traced_withheld_index = at.index;
            self.trace(|_| Kind::CommitWithheld { at, own });
        }
    }
}
