//! Decides which faults the cluster can currently tolerate. `faults::tolerance` explains the rule, and
//! this module determines which nodes count.

use super::World;
use crate::action::ActionError;
use crate::faults::{survive_any, survives_without};
use crate::node::{Node, Presence};
use crate::ranges::FLOOR;
use raftwerk_core::{Members, NodeId};

/// The planned change.
#[derive(Clone, Copy)]
enum PlannedChange<'a> {
    /// The disk of this node is wiped.
    Wipe(u64),
    /// This node will stop voting, or never start again.
    Damage(u64),
    /// The membership will change.
    Members(&'a Members),
}

impl World {
    /// Whether the node's disk may be wiped.
    pub(super) fn may_wipe(&self, node: u64) -> Result<(), ActionError> {
        self.may_lose(node, PlannedChange::Wipe(node))
    }

    /// Whether the node's currentTerm and votedFor may be corrupted.
    pub(super) fn may_corrupt_vote(&self, node: u64) -> Result<(), ActionError> {
        self.may_lose(node, PlannedChange::Damage(node))
    }

    /// Requires a spare node ID for the machine, and a quorum without the node.
    fn may_lose(&self, node: u64, coming: PlannedChange) -> Result<(), ActionError> {
        self.require_present(node)?;
        let waits = |node: &&Node| node.presence == Presence::NotYet;
        // A node that cannot restart has a spare ID reserved.
        let others = self.nodes.iter().filter(|other| other.id != node);
        let taken = others.filter(|other| other.disk.damage.hard_state).count();
        if self.nodes.iter().filter(waits).count() <= taken {
            return Err(ActionError::NoSpareNode);
        }
        if self.survives(coming) {
            Ok(())
        } else {
            Err(ActionError::QuorumWouldBeLost(node))
        }
    }

    /// Whether the node's log may be corrupted.
    pub(super) fn may_damage(&self, node: u64) -> Result<(), ActionError> {
        self.require_present(node)?;
        if self.survives(PlannedChange::Damage(node)) {
            Ok(())
        } else {
            Err(ActionError::ElectionWouldBeImpossible(node))
        }
    }

    /// Whether the node's snapshot may be corrupted.
    pub(super) fn may_corrupt_snapshot(&self, node: u64) -> Result<(), ActionError> {
        self.may_damage(node)?;
        if self.nodes[node as usize - 1].disk.has_snapshot() {
            Ok(())
        } else {
            Err(ActionError::NoSnapshot(node))
        }
    }

    /// Whether this membership would have a quorum, given the lost and corrupt disks.
    pub(super) fn may_become(&self, members: &Members) -> bool {
        self.survives(PlannedChange::Members(members))
    }

    fn survives(&self, coming: PlannedChange) -> bool {
        let (mut wiped, mut damaged, mut target) = (None, None, None);
        match coming {
            PlannedChange::Wipe(node) => wiped = Some(node),
            PlannedChange::Damage(node) => damaged = Some(node),
            PlannedChange::Members(members) => target = Some(members),
        }
        let on_disk = self.members_on_disks();
        let healed = self.voters_after_healing();
        let all: Vec<&Members> = (self.selected().members_in_force().chain(&on_disk))
            .chain(healed.as_ref())
            .chain(target)
            .collect();
        let is_lost = |node: &Node| !node.is_here() || wiped == Some(node.id);
        let lost = |one: NodeId| self.nodes.get(one.0 as usize - 1).is_none_or(is_lost);
        let weak = self.nodes.iter().filter(|node| {
            let damage = node.disk.damage.hard_state || node.disk.is_damaged();
            let is = damage || damaged == Some(node.id) || self.will_be_lost(node.id, &all);
            is && !is_lost(node)
        });
        let weak = weak.count();
        survives_without(all.iter().copied(), lost, weak)
            && self.smallest_voter_set_survives(&all, lost, weak)
    }

    /// The memberships that crashed nodes will load from disk.
    fn members_on_disks(&self) -> Vec<Members> {
        let down = self.replicas().filter(|node| node.raft().is_none());
        down.filter_map(|node| node.disk.device().members())
            .collect()
    }

    /// The voters after healing, or `None` if an autopilot chooses them.
    fn voters_after_healing(&self) -> Option<Members> {
        let all = Members::of_voters(self.present().map(NodeId));
        self.setup.autopilot.is_none().then_some(all)
    }

    /// Whether a node fails permanently and is a voter in any of these memberships, or may become
    /// one first. In runs with membership requests, healing restarts the node, so it does not count
    /// as lost.
    fn will_be_lost(&self, node: u64, all: &[&Members]) -> bool {
        let lasts = !self.setup.faults.churn.changes();
        let votes = all.iter().any(|members| members.is_voter(NodeId(node)));
        let is_dead = self.faults.gone() == Some(node);
        lasts && self.faults.permanent_failure() == Some(node) && (votes || !is_dead)
    }

    /// If both requests and an autopilot change the membership, checks that any voter set of the
    /// autopilot's target size keeps a quorum. Placement may demote voters down to [`FLOOR`].
    fn smallest_voter_set_survives(
        &self,
        all: &[&Members],
        lost: impl Fn(NodeId) -> bool,
        weak: usize,
    ) -> bool {
        if self.machines.iter().any(|it| it.is_driven) {
            return survive_any(FLOOR as u64, weak as u64);
        }
        let policy = self.setup.autopilot.as_ref();
        let Some(policy) = policy.filter(|_| self.setup.faults.churn.changes()) else {
            return true;
        };
        let nodes = (1..=self.setup.nodes).map(NodeId);
        let votes = |node: &NodeId| all.iter().any(|members| members.is_voter(*node));
        let lost = nodes.filter(|node| lost(*node) && votes(node)).count();
        survive_any(policy.target, (lost + weak) as u64)
    }
}
