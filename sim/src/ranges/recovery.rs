//! Checks the groups that recoveries have replaced.
//!
//! A lost group lives on for as long as some node keeps a replica of it. Those replicas must pause when
//! their last map confirmation expires.

use super::{Cluster, ClusterError};
use crate::machine::CONFIRMED;
use crate::node::{Caller, Node, Stage};
use crate::setup::MILLION;
use crate::{Action, Ending, Group, GroupView, Op};
use raftwerk_kv::Answer;
use raftwerk_node::node::Input;
use raftwerk_wire::ranges::{KeyRange, RangeMap};

/// The client that keeps writing to a lost group.
const STALE_CLIENT: u64 = 1;

impl Cluster {
    /// Makes a running node propose a map, as it does for an operator's recovery.
    pub fn propose(&mut self, node: u64, map: RangeMap) {
        self.world
            .tell(node, Input::ProposeMap(map.into(), Caller::Nobody));
    }

    /// The groups that a range has lost, oldest first.
    pub fn lost_worlds(&self, group: u32) -> impl Iterator<Item = GroupView<'_>> {
        self.lost()
            .filter(move |it| it.number == group)
            .map(|it| self.world.group_at(it.index))
    }

    fn lost(&self) -> impl Iterator<Item = &Group> {
        self.world
            .group
            .all
            .iter()
            .filter(|it| it.lost_at.is_some())
    }

    /// Writes to each lost group, as a client with a stale map would.
    pub(super) fn write_to_lost_groups(&mut self) {
        for index in Vec::from_iter(
            self.lost()
                .filter(|it| it.is_idle(STALE_CLIENT))
                .map(|it| it.index),
        ) {
            self.world.in_group(index, |world| {
                let leader = world.leaders().next().map(|leader| leader.0);
                let node = leader
                    .or_else(|| (1..=world.setup.nodes).find(|id| world.raft(*id).is_some()))?;
                let (key, value) = ("#lost".to_string(), world.now.to_string());
                let (client, op) = (STALE_CLIENT, Op::Put { key, value });
                world.act(&Action::Ask { client, node, op }).ok()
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
        for (
            id,
            Node {
                machine: node,
                stage,
                ..
            },
        ) in (1..).zip(&lost.nodes)
        {
            let range = self.view_of(*node).map.group(number);
            let is_member = |range: &KeyRange| {
                range.recoveries > lost.recoveries && range.node_of(id) == Some(*node)
            };
            if *stage == Stage::Started && range.is_some_and(is_member) {
                return Err(ClusterError::Violation(format!(
                    "node {node} votes in the new group {number} with replica {id} of the lost one"
                )));
            }
        }
        Ok(())
    }
}

fn check_writes(lost: &Group) -> Result<(), ClusterError> {
    let Some(last) = lost.last_operation(STALE_CLIENT) else {
        return Ok(());
    };
    // A slow clock stretches the confirmation.
    let million = u64::from(MILLION);
    let confirmed = CONFIRMED * million / (million - lost.setup.timing.drift_ppm);
    let is_late = lost.lost_at.is_some_and(|at| last.started > at + confirmed);
    if is_late && matches!(last.ending, Ending::Written(Answer::Put { .. })) {
        let (number, node) = (lost.number, lost.nodes[last.node as usize - 1].machine);
        return Err(ClusterError::Violation(format!(
            "the lost group {number} acknowledges a write at node {node} after its recovery"
        )));
    }
    Ok(())
}
