//! Decides which faults the cluster can currently tolerate. `faults::tolerance` explains the rule,
//! and this module determines which nodes count.

use super::World;
use crate::action::ActionError;
use crate::faults::{keeps_quorum_despite, keeps_quorum_without};
use crate::node::{Node, Presence};
use crate::ranges::MIN_NODES;
use raftwerk_core::{Members, NodeId};

/// A fault or request whose effect on the quorums is being evaluated.
#[derive(Clone, Copy)]
enum PlannedChange<'a> {
    /// The disk of this node is wiped.
    Wipe(u64),
    /// This node will stop voting, or never start again.
    Corruption(u64),
    /// The membership will change.
    Members(&'a Members),
}

impl World {
    /// Whether the node's disk may be wiped.
    pub(super) fn validate_wipe(&self, node: u64) -> Result<(), ActionError> {
        self.validate_node_loss(node, PlannedChange::Wipe(node))
    }

    /// Whether the node's currentTerm and votedFor may be corrupted.
    pub(super) fn validate_vote_corruption(&self, node: u64) -> Result<(), ActionError> {
        self.validate_node_loss(node, PlannedChange::Corruption(node))
    }

    /// Requires a spare node ID for the machine, and a quorum without the node.
    fn validate_node_loss(&self, node: u64, change: PlannedChange) -> Result<(), ActionError> {
        self.require_present(node)?;
        let is_spare = |node: &&Node| node.presence == Presence::Spare;
        // A node that cannot restart has a spare ID reserved.
        let others = self.nodes.iter().filter(|other| other.id != node);
        let reserved = others
            .filter(|other| other.disk.corruption.hard_state)
            .count();
        if self.nodes.iter().filter(is_spare).count() <= reserved {
            return Err(ActionError::NoSpareNode);
        }
        if self.survives(change) {
            Ok(())
        } else {
            Err(ActionError::QuorumWouldBeLost(node))
        }
    }

    /// Whether the node's log may be corrupted.
    pub(super) fn validate_log_corruption(&self, node: u64) -> Result<(), ActionError> {
        self.require_present(node)?;
        if self.survives(PlannedChange::Corruption(node)) {
            Ok(())
        } else {
            Err(ActionError::ElectionWouldBeImpossible(node))
        }
    }

    /// Whether the node's snapshot may be corrupted.
    pub(super) fn validate_snapshot_corruption(&self, node: u64) -> Result<(), ActionError> {
        self.validate_log_corruption(node)?;
        if self.nodes[node as usize - 1].disk.has_snapshot() {
            Ok(())
        } else {
            Err(ActionError::NoSnapshot(node))
        }
    }

    /// Whether this membership would have a quorum, given the lost and corrupt disks.
    pub(super) fn tolerates_membership(&self, members: &Members) -> bool {
        self.survives(PlannedChange::Members(members))
    }

    /// Whether every possible membership would keep a quorum after this change. Wiped nodes are
    /// lost permanently, and nodes with corrupt disks do not vote until they are repaired.
    fn survives(&self, change: PlannedChange) -> bool {
        let mut wiped = None;
        let mut corrupted = None;
        let mut target = None;
        match change {
            PlannedChange::Wipe(node) => wiped = Some(node),
            PlannedChange::Corruption(node) => corrupted = Some(node),
            PlannedChange::Members(members) => target = Some(members),
        }
        // Collect every membership that may take effect, also after a restart or at the end of the
        // run.
        let on_disk = self.members_on_disks();
        let after_healing = self.voters_after_healing();
        let memberships: Vec<&Members> = (self.selected().possible_memberships().chain(&on_disk))
            .chain(after_healing.as_ref())
            .chain(target)
            .collect();
        let is_lost = |node: &Node| !node.is_present() || wiped == Some(node.id);
        let lost = |id: NodeId| self.nodes.get(id.0 as usize - 1).is_none_or(is_lost);
        // Count the nodes that still exist but cannot vote for now.
        let abstaining = self.nodes.iter().filter(|node| {
            let is_corrupt = node.disk.corruption.hard_state || node.disk.is_corrupt();
            let abstains = is_corrupt
                || corrupted == Some(node.id)
                || self.will_be_lost(node.id, &memberships);
            abstains && !is_lost(node)
        });
        let abstaining = abstaining.count();
        keeps_quorum_without(memberships.iter().copied(), lost, abstaining)
            && self.smallest_voter_set_survives(&memberships, lost, abstaining)
    }

    /// The memberships that crashed nodes will load from disk.
    fn members_on_disks(&self) -> Vec<Members> {
        let down = self.replicas().filter(|node| node.raft().is_none());
        down.filter_map(|node| node.disk.device().members())
            .collect()
    }

    /// The voters once all faults have ended, when every node is made a voter again. `None` if an
    /// autopilot (automatic membership management) chooses them.
    fn voters_after_healing(&self) -> Option<Members> {
        let voters = Members::of_voters(self.present().map(NodeId));
        self.setup.autopilot.is_none().then_some(voters)
    }

    /// Whether the fault plan's permanent failure of this node can cost a vote. It can if the node
    /// is a voter in one of these memberships, or has not failed yet and so may still become one.
    /// In runs with random membership changes, the node is restarted at the end, so it is not lost.
    fn will_be_lost(&self, node: u64, memberships: &[&Members]) -> bool {
        let is_failure_permanent = !self.setup.faults.churn.changes_membership();
        let is_voter = memberships
            .iter()
            .any(|members| members.is_voter(NodeId(node)));
        let is_dead = self.faults.failed_node() == Some(node);
        is_failure_permanent
            && self.faults.permanent_failure() == Some(node)
            && (is_voter || !is_dead)
    }

    /// If both requests and an autopilot change the membership, checks that any voter set of the
    /// autopilot's target size keeps a quorum. Placement may demote voters down to [`MIN_NODES`].
    fn smallest_voter_set_survives(
        &self,
        memberships: &[&Members],
        lost: impl Fn(NodeId) -> bool,
        abstaining: usize,
    ) -> bool {
        // Machines that run their own event loops also run replica placement, which may shrink the
        // voters to `MIN_NODES`.
        if self.machines.iter().any(|machine| machine.runs_event_loop) {
            return keeps_quorum_despite(MIN_NODES as u64, abstaining as u64);
        }
        let policy = self.setup.autopilot.as_ref();
        let Some(policy) = policy.filter(|_| self.setup.faults.churn.changes_membership()) else {
            return true;
        };
        let nodes = (1..=self.setup.nodes).map(NodeId);
        let is_voter = |node: &NodeId| memberships.iter().any(|members| members.is_voter(*node));
        let lost = nodes.filter(|node| lost(*node) && is_voter(node)).count();
        keeps_quorum_despite(policy.target, (lost + abstaining) as u64)
    }
}
