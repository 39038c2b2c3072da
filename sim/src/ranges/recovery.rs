//! Checks the groups that recoveries have replaced.
//!
//! A *lost* group lost its quorum and was replaced by a forced recovery of its range. It lives on
//! for as long as some node keeps a replica of it. Those replicas must pause when their last range
//! map confirmation expires.

use super::{Cluster, ClusterError};
use crate::machine::MAP_CONFIRMATION_TTL;
use crate::node::{Caller, Stage};
use crate::setup::MILLION;
use crate::{Action, Group, GroupView, Op, OperationOutcome};
use raftwerk_kv::CommandResult;
use raftwerk_node::node::Input;
use raftwerk_wire::ranges::{KeyRange, RangeMap};

/// The client that keeps writing to a lost group.
const STALE_CLIENT: u64 = 1;

impl Cluster {
    /// Makes a running node propose a map, as it does for an operator's recovery.
    pub fn propose(&mut self, node: u64, map: RangeMap) {
        self.world
            .send_input(node, Input::ProposeMap(map.into(), Caller::Discard));
    }

    /// The groups that a range has lost, oldest first.
    pub fn lost_groups(&self, group: u32) -> impl Iterator<Item = GroupView<'_>> {
        self.lost()
            .filter(move |lost| lost.number == group)
            .map(|lost| self.world.group_at(lost.index))
    }

    fn lost(&self) -> impl Iterator<Item = &Group> {
        self.world
            .groups
            .all
            .iter()
            .filter(|group| group.lost_at.is_some())
    }

    /// Writes to each group that a recovery has replaced, as a client with a stale map would.
    pub(super) fn write_to_lost_groups(&mut self) {
        for index in Vec::from_iter(
            self.lost()
                .filter(|group| group.is_idle(STALE_CLIENT))
                .map(|group| group.index),
        ) {
            self.world.in_group(index, |world| {
                let leader = world.leaders().next().map(|leader| leader.0);
                let node = leader
                    .or_else(|| (1..=world.setup.nodes).find(|id| world.raft(*id).is_some()))?;
                let key = "#lost".to_string();
                let value = world.now.to_string();
                let client = STALE_CLIENT;
                let op = Op::Put { key, value };
                world.act(&Action::Request { client, node, op }).ok()
            });
        }
    }

    pub(super) fn check_lost_groups(&self) -> Result<(), ClusterError> {
        self.lost().try_for_each(|lost| {
            check_writes(lost)?;
            self.check_ids(lost)
        })
    }

    /// A replica that voted with the log of the lost group could replace the log of the new one.
    fn check_ids(&self, lost: &Group) -> Result<(), ClusterError> {
        let number = lost.number;
        for (id, host) in (1..).zip(&lost.nodes) {
            let node = host.machine;
            let range = self.view_of(node).map.group(number);
            let is_member = |range: &KeyRange| {
                range.recoveries > lost.recoveries && range.node_of(id) == Some(node)
            };
            if host.stage == Stage::Started && range.is_some_and(is_member) {
                return Err(ClusterError::Violation(format!(
                    "node {node} votes in the new group {number} with replica {id} of the lost one"
                )));
            }
        }
        Ok(())
    }
}

/// A lost group must not acknowledge a write that began after its last map confirmation expired.
fn check_writes(lost: &Group) -> Result<(), ClusterError> {
    let Some(last) = lost.last_operation(STALE_CLIENT) else {
        return Ok(());
    };
    // A slow clock stretches the confirmation.
    let million = u64::from(MILLION);
    let confirmation_ttl = MAP_CONFIRMATION_TTL * million / (million - lost.setup.timing.drift_ppm);
    let is_late = lost
        .lost_at
        .is_some_and(|at| last.started > at + confirmation_ttl);
    if is_late
        && matches!(
            last.outcome,
            OperationOutcome::Written(CommandResult::Put { .. })
        )
    {
        let number = lost.number;
        let node = lost.nodes[last.node as usize - 1].machine;
        return Err(ClusterError::Violation(format!(
            "the lost group {number} acknowledges a write at node {node} after its recovery"
        )));
    }
    Ok(())
}
