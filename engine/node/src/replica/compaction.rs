//! The leader's compactions (see [`crate::retention`]). They go through the log, so all stores stay
//! equal even if the members have different settings.

use super::Replica;
use crate::host::{Accepted, Host};
use raftwerk_core::trace::Role;
use raftwerk_core::{Index, Time};
use raftwerk_kv::{Command, Request};

impl<C> Replica<C> {
    /// Proposes the next compaction step, if one is due. Only one is in flight, so that members
    /// apply the steps in separate loop iterations.
    pub(super) fn compact(&mut self, now: Time, host: &mut impl Host) {
        let Some(mut retention) = self.retention else {
            return;
        };
        if host.is_disk_full() {
            retention.spare_within(0);
        }
        self.compactor
            .observe(retention, now, self.store.revision());
        if self.raft.view().role() != Role::Leader {
            // This node's last compaction entry may never commit, so stop waiting for its index.
            self.compaction_index = Index(0);
        } else if self.applied >= self.compaction_index
            && let Some((revision, cause)) = self.compactor.next(retention, &self.store)
        {
            let entry = Request::from(Command::Compact { revision }).encode();
            let entry = self.with_current_format(entry.into());
            if self.propose_internal(now, entry.to_vec(), Accepted::Compaction(cause), host) {
                self.compaction_index = self.raft.view().last().index;
            } else {
                self.compactor.on_rejected();
            }
        }
    }
}
