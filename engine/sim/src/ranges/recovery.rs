//! Checks the groups that recoveries have replaced.
//!
//! When a range's Raft group loses its quorum for good, an operator forces a recovery, which gives
//! the range a new group. The *replaced* group lives on for as long as some node keeps a replica of
//! it. Those replicas must pause when their node's last range map confirmation expires.

use super::{Cluster, ClusterError};
use crate::base::action::{Action, Op};
use crate::base::setup::MILLION;
use crate::world::clients::OperationOutcome;
use crate::world::group::{Group, GroupView};
use crate::world::machine::MAP_CONFIRMATION_TTL;
use crate::world::node::{Caller, Stage};
use raftwerk_kv::CommandResult;
use raftwerk_node::node::Input;
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::ranges::{KeyRange, RangeMap};

/// The client that keeps writing to a replaced group, as if its routing table were stale.
const STALE_CLIENT: u64 = 1;

impl Cluster {
    /// Makes a running node propose a new range map (the routing table). This is how an operator
    /// forces the recovery of a range that has lost its quorum.
    pub fn propose_range_map(&mut self, node: NodeId, map: RangeMap) {
        self.world
            .send_input(node, Input::ProposeMap(map.into(), Caller::Discard));
    }

    /// The Raft groups that served a range until forced recoveries replaced them, oldest first.
    /// They all have the same group number as the range's current group.
    pub fn replaced_groups(&self, group_number: GroupId) -> impl Iterator<Item = GroupView<'_>> {
        self.all_replaced_groups()
            .filter(move |replaced| replaced.number == group_number)
            .map(|replaced| self.world.group_at(replaced.index))
    }

    fn all_replaced_groups(&self) -> impl Iterator<Item = &Group> {
        self.world
            .groups
            .iter()
            .filter(|group| group.replaced_at.is_some())
    }

    /// Sends a write to each Raft group that a forced recovery has replaced, as a client with a
    /// stale routing table would. `check_no_late_write` verifies that these writes stop succeeding.
    pub(super) fn write_to_replaced_groups(&mut self) {
        let with_idle_client = self
            .all_replaced_groups()
            .filter(|group| group.is_idle(STALE_CLIENT));
        let group_indexes = Vec::from_iter(with_idle_client.map(|group| group.index));
        for group_index in group_indexes {
            let mut group = self.world.group_at_mut(group_index);
            // Send to the leader or, without one, to any running replica.
            let leader = group.leaders().next().map(|leader| leader.0);
            let running = || (1..=group.setup.nodes).find(|id| group.as_view().raft(*id).is_some());
            let Some(node) = leader.or_else(running) else {
                continue;
            };
            let key = "#lost".to_string();
            let value = group.world.now.to_string();
            let client = STALE_CLIENT;
            let op = Op::Put { key, value };
            let _ = group.act(&Action::Request { client, node, op });
        }
    }

    pub(super) fn check_replaced_groups(&self) -> Result<(), ClusterError> {
        self.all_replaced_groups().try_for_each(|replaced| {
            check_no_late_write(replaced)?;
            self.check_no_reused_replica(replaced)
        })
    }

    /// A running replica of a replaced group must not also be a member of the range's new group. If
    /// it voted there with its old log, it could overwrite the new group's log.
    fn check_no_reused_replica(&self, replaced: &Group) -> Result<(), ClusterError> {
        let group_number = replaced.number;
        for (replica_id, replica) in (1..).zip(&replaced.nodes) {
            let node = replica.machine_id;
            // The range as this node's own routing table describes it.
            let range = self.view_of(node).map.group(group_number);
            let is_in_new_group = |range: &KeyRange| {
                range.recoveries > replaced.recoveries
                    && range.node_of(ReplicaId(replica_id)) == Some(node)
            };
            if replica.stage == Stage::Started && range.is_some_and(is_in_new_group) {
                return Err(ClusterError::InGroup(
                    group_number,
                    format!(
                        "node {node} votes in the new group {group_number} with replica \
                     {replica_id} of the lost one"
                    ),
                ));
            }
        }
        Ok(())
    }
}

/// Checks that a Raft group stops acknowledging writes after a forced recovery has replaced it.
///
/// A node serves a range only for `MAP_CONFIRMATION_TTL` after it last confirmed that its routing
/// table is current. Any confirmation after the recovery reveals the new group. So the old group
/// must not acknowledge a write that began more than that long after the recovery.
fn check_no_late_write(replaced: &Group) -> Result<(), ClusterError> {
    let Some(last_write) = replaced.last_operation(STALE_CLIENT) else {
        return Ok(());
    };
    // A node with the slowest allowed clock takes this long to see the TTL expire.
    let million = u64::from(MILLION);
    let confirmation_ttl =
        MAP_CONFIRMATION_TTL * million / (million - replaced.setup.timing.drift_ppm);
    let is_late = replaced
        .replaced_at
        .is_some_and(|at| last_write.started > at + confirmation_ttl);
    let is_acknowledged = matches!(
        last_write.outcome,
        OperationOutcome::Written(CommandResult::Put { .. })
    );
    if is_late && is_acknowledged {
        let group_number = replaced.number;
        let node = replaced.nodes[last_write.node as usize - 1].machine_id;
        return Err(ClusterError::InGroup(
            group_number,
            format!(
                "the lost group {group_number} acknowledges a write at node {node} after its \
             recovery"
            ),
        ));
    }
    Ok(())
}
