//! Leadership transfer checks (thesis 3.10, pitfall E13): the choice of target, and the requests
//! that the leader accepts meanwhile.

use super::{Check, Checks};
use raftwerk_core::{LogId, NodeId, Raft};

impl Checks {
    /// The target of TimeoutNow must be a voter with the full log, and the log must be committed.
    /// Otherwise the target could lose the election and leave the cluster without a leader.
    pub(super) fn on_timeout_now(&mut self, raft: &Raft, to: NodeId, last: LogId) {
        let view = raft.view();
        let members = view.membership().map(|membership| &membership.members);
        if members.is_none_or(|members| !members.is_voter(to)) {
            let detail = format!("{} asks {to} to campaign; members: {members:?}", view.id());
            return self.fail(Check::LeadershipTransfer, detail);
        }
        let matched = view
            .peers()
            .iter()
            .find(|peer| peer.id == to)
            .map(|peer| peer.matched);
        if matched < Some(last.index) || view.commit() < last.index {
            let commit = view.commit();
            let detail = format!(
                "{} sends TimeoutNow to {to} too early: its log ends at {last}, the target's \
                 matchIndex is {matched:?} and commitIndex is {commit}",
                view.id()
            );
            self.fail(Check::LeadershipTransfer, detail);
        }
    }

    /// A leader has accepted a command or a change. It must not do so during a transfer, or the
    /// target might never catch up.
    pub fn on_accepted(&mut self, raft: &Raft) {
        let view = raft.view();
        if let Some(transfer) = view.transfer() {
            let detail = format!(
                "{} accepts requests during a transfer: {transfer:?}",
                view.id()
            );
            self.fail(Check::LeadershipTransfer, detail);
        }
        self.check_uncommitted_limit(raft, view.config().limits.uncommitted_bytes);
    }
}
