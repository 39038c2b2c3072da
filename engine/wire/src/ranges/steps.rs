//! How a range's leader brings its group in line with the map, and what it reports.
//!
//! A move is one membership change: the core adds a learner, lets it catch up, and goes through
//! joint consensus (thesis 4.2.1, 4.3). The old replica is destroyed only after a report shows that
//! the result is committed.

use super::{Health, KeyRange, RangesView};
use crate::ids::{GroupId, ReplicaId};
use raftwerk_core::trace::{Pace, Role};
use raftwerk_core::{Members, Raft};
use raftwerk_kv::Store;
use serde::{Deserialize, Serialize};

/// A replica that lags by more entries than this would stall clients if it became the leader.
const MAX_LAG_ENTRIES: u64 = 1_000;

/// Status that a range leader broadcasts to all nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LeaderReport {
    /// Raft group ID.
    #[cfg_attr(feature = "openapi", schema(value_type = u32))]
    pub group: GroupId,
    /// Current term.
    pub term: u64,
    /// Leader's replica ID.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub replica: ReplicaId,
    /// Range map generation known to the leader.
    pub generation: u64,
    /// Replica IDs of the voters.
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<u64>))]
    pub voters: Vec<ReplicaId>,
    /// Replica IDs of the learners.
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<u64>))]
    pub learners: Vec<ReplicaId>,
    /// Replicas that have not caught up.
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<u64>))]
    pub behind: Vec<ReplicaId>,
    /// Whether the membership is committed and not in joint consensus.
    pub settled: bool,
    /// The revision of the store.
    pub revision: u64,
    /// Number of keys.
    pub keys: u64,
}

/// What a range's leader asks its Raft core to do, so that the group matches the range map. A
/// rejected step is retried later.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReconfigureStep {
    /// Change to these members.
    Reconfigure(Members),
    /// Transfer leadership to this replica.
    Transfer(ReplicaId),
}

impl LeaderReport {
    /// The report of a replica, if it leads.
    #[must_use]
    pub fn of(group: GroupId, generation: u64, raft: &Raft, store: &Store) -> Option<LeaderReport> {
        let view = raft.view();
        let membership = view.membership().filter(|_| view.role() == Role::Leader)?;
        let members = &membership.members;

        // Leadership is never transferred to a peer that is behind: its log is corrupt (`suspect`),
        // the leader is probing it or sending it a snapshot, or it lags too far.
        let lagging_index = view.commit().0.saturating_sub(MAX_LAG_ENTRIES);
        let peers = view.peers().into_iter();
        // After a failed transfer, the target is in probe mode. Counting it as behind prevents
        // endless transfers to an unreachable node, which would block writes.
        let behind = peers.filter(|peer| {
            peer.suspect || peer.pace != Pace::Replicate || peer.matched.0 <= lagging_index
        });
        Some(LeaderReport {
            group,
            term: view.term().0,
            replica: view.id(),
            generation,
            voters: members.voters.clone(),
            learners: members.learners.clone(),
            behind: behind.map(|peer| peer.id).collect(),
            settled: membership.index() <= view.commit() && !members.is_joint(),
            revision: store.revision(),
            keys: store.keys() as u64,
        })
    }
}

impl KeyRange {
    /// The voters after the move in progress.
    #[must_use]
    pub fn target_voters(&self) -> Vec<ReplicaId> {
        let staying = self.replicas.iter().filter(|replica| !replica.leaving);
        staying.map(|replica| replica.id).collect()
    }

    /// Whether the leader reports a committed membership that consists of just the target voters.
    pub(super) fn has_target_members(&self, report: &LeaderReport) -> bool {
        report.settled && report.learners.is_empty() && report.voters == self.target_voters()
    }
}

impl RangesView {
    /// The next step by which a range's leader, whose state is `report`, brings its group in line
    /// with the range map. The caller must confirm that the map is current before it takes the
    /// step, because a stale map could undo a replica move.
    #[must_use]
    pub fn next_step(&self, report: &LeaderReport) -> Option<ReconfigureStep> {
        let range = self.map.group(report.group)?;
        let mut members = report.voters.iter().chain(&report.learners);

        // Wait while a membership change is running, or if the group has a replica that this map
        // does not know yet.
        let is_newer_than_map = |id: &ReplicaId| *id > range.last_replica;
        if !report.settled || members.any(is_newer_than_map) {
            return None;
        }
        // From here on, all IDs are replica IDs, and `report.replica` is the leader's.
        let target = range.target_voters();
        let health = |id: ReplicaId| {
            range
                .node_of(id)
                .map_or(Health::Dead, |node| self.health(node))
        };
        let may_take_over = |id: ReplicaId| {
            id != report.replica && report.voters.contains(&id) && !report.behind.contains(&id)
        };
        // The membership is right, so at most the leader has to change: away from a full disk, or
        // to the preferred replica.
        if range.has_target_members(report) {
            let is_leader_disk_full = self.map.label(range.node_of(report.replica)?).full;
            if is_leader_disk_full {
                let mut others = target.into_iter();
                return others
                    .find(|id| may_take_over(*id) && health(*id) == Health::Steady)
                    .map(ReconfigureStep::Transfer);
            }
            let to = range.preferred;
            return (may_take_over(to) && health(to) == Health::Steady)
                .then_some(ReconfigureStep::Transfer(to));
        }
        // A leader that the move removes first transfers leadership to a replica that stays.
        if !target.contains(&report.replica)
            && let Some(to) = target
                .iter()
                .find(|id| may_take_over(**id) && health(**id).is_alive())
        {
            return Some(ReconfigureStep::Transfer(*to));
        }
        // Change the membership only if a majority of the new voters is alive.
        let alive = target.iter().filter(|id| health(**id).is_alive()).count();
        let members = Members::of_voters(target.iter().copied());
        (alive > target.len() / 2).then_some(ReconfigureStep::Reconfigure(members))
    }
}
