//! Decides which faults the cluster can currently tolerate. `faults::tolerance` explains the rule,
//! and this module determines which nodes count.

use super::GroupMut;
use crate::base::action::ActionError;
use crate::base::placement::MIN_NODES;
use crate::world::faults::{keeps_quorum_despite, keeps_quorum_without};
use crate::world::node::{Node, Presence};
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

impl GroupMut<'_> {
    /// Whether the node's disk may be wiped.
    pub(super) fn validate_wipe(&self, node: u64) -> Result<(), ActionError> {
        self.validate_node_loss(node, PlannedChange::Wipe(node))
    }

    /// Whether the node's currentTerm and votedFor may be corrupted.
    pub(super) fn validate_vote_corruption(&self, node: u64) -> Result<(), ActionError> {
        self.validate_node_loss(node, PlannedChange::Corruption(node))
    }

    /// Whether a fault may destroy the node's identity. The node's machine then starts over under
    /// an unused (*spare*) node ID, so such an ID must be left. The other nodes must also keep a
    /// quorum.
    fn validate_node_loss(&self, node: u64, change: PlannedChange) -> Result<(), ActionError> {
        self.require_present(node)?;
        let is_spare = |node: &&Node| node.presence == Presence::Spare;
        // Each other node with a corrupt currentTerm and votedFor will need a spare ID too, when it
        // next restarts.
        let others = self.nodes.iter().filter(|other| other.id != node);
        let spares_needed_by_others = others
            .filter(|other| other.disk.corruption.is_hard_state_corrupt)
            .count();
        if self.nodes.iter().filter(is_spare).count() <= spares_needed_by_others {
            return Err(ActionError::NoSpareNode);
        }
        if self.keeps_quorum_after(change) {
            Ok(())
        } else {
            Err(ActionError::QuorumWouldBeLost(node))
        }
    }

    /// Whether the node's log may be corrupted.
    pub(super) fn validate_log_corruption(&self, node: u64) -> Result<(), ActionError> {
        self.require_present(node)?;
        if self.keeps_quorum_after(PlannedChange::Corruption(node)) {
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
        self.keeps_quorum_after(PlannedChange::Members(members))
    }

    /// Whether every possible membership would keep a quorum after this change. Wiped nodes are
    /// lost permanently, and nodes with corrupt disks do not vote until they are repaired.
    fn keeps_quorum_after(&self, change: PlannedChange) -> bool {
        let mut wiped_node = None;
        let mut corrupted_node = None;
        let mut requested_members = None;
        match change {
            PlannedChange::Wipe(node) => wiped_node = Some(node),
            PlannedChange::Corruption(node) => corrupted_node = Some(node),
            PlannedChange::Members(members) => requested_members = Some(members),
        }
        // Collect every membership that may take effect, also after a restart or at the end of the
        // run.
        let on_disk = self.members_on_disks();
        let after_healing = self.voters_after_healing();
        let memberships: Vec<&Members> = (self.as_view().possible_memberships().chain(&on_disk))
            .chain(after_healing.as_ref())
            .chain(requested_members)
            .collect();
        let is_lost = |node: &Node| !node.is_present() || wiped_node == Some(node.id);
        let is_lost_id = |id: NodeId| self.nodes.get(id.0 as usize - 1).is_none_or(is_lost);
        // These nodes still exist, but an election cannot rely on their votes.
        let abstaining_nodes = self.nodes.iter().filter(|node| {
            let is_corrupt = node.disk.corruption.is_hard_state_corrupt || node.disk.is_corrupt();
            let abstains = is_corrupt
                || corrupted_node == Some(node.id)
                || self.is_voter_that_fails_permanently(node.id, &memberships);
            abstains && !is_lost(node)
        });
        let abstaining_count = abstaining_nodes.count();
        keeps_quorum_without(memberships.iter().copied(), is_lost_id, abstaining_count)
            && self.smallest_voter_set_survives(&memberships, is_lost_id, abstaining_count)
    }

    /// The memberships that crashed nodes will load from disk.
    fn members_on_disks(&self) -> Vec<Members> {
        let down = self
            .as_view()
            .replicas()
            .filter(|node| node.raft().is_none());
        down.filter_map(|node| node.disk.device().members())
            .collect()
    }

    /// The membership at the end of the run, when the liveness checks make every existing node a
    /// voter. `None` if automatic membership management (the *autopilot*) chooses the voters
    /// instead.
    fn voters_after_healing(&self) -> Option<Members> {
        let voters = Members::of_voters(self.present().map(NodeId));
        self.setup.autopilot.is_none().then_some(voters)
    }

    /// The fault plan may choose one node to crash and stay down. Returns whether `node` is the
    /// chosen node and must be counted as a voter that never votes. That is the case if it is a
    /// voter in one of `memberships`, or if it has not crashed yet and so may still be promoted.
    fn is_voter_that_fails_permanently(&self, node: u64, memberships: &[&Members]) -> bool {
        // Runs with random membership changes restart the failed node at the end.
        let stays_down = !self.setup.faults.churn.changes_membership();
        let is_voter = memberships
            .iter()
            .any(|members| members.is_voter(NodeId(node)));
        let has_failed = self.world.faults.failed_node() == Some(node);
        stays_down
            && self.world.faults.permanent_failure() == Some(node)
            && (is_voter || !has_failed)
    }

    /// The cluster may demote voters without any request. Returns whether the smallest voter set
    /// that it may reach keeps a quorum in the worst case: all `abstaining_count` nodes that cannot
    /// vote, for example because of corrupt disks, remain among the voters.
    ///
    /// For example, five voters tolerate two such nodes, but not if the cluster may shrink to
    /// three.
    fn smallest_voter_set_survives(
        &self,
        memberships: &[&Members],
        is_lost: impl Fn(NodeId) -> bool,
        abstaining_count: usize,
    ) -> bool {
        // Machines that run the whole server process may demote voters down to `MIN_NODES`.
        if self
            .world
            .machines
            .iter()
            .any(|machine| machine.runs_event_loop)
        {
            return keeps_quorum_despite(MIN_NODES as u64, abstaining_count as u64);
        }
        // Otherwise only automatic membership management (the *autopilot*) demotes voters, down to
        // `policy.target`. The cluster starts with that many voters, so it can shrink only if the
        // run's random admin requests (`churn`) may have added voters.
        let policy = self.setup.autopilot.as_ref();
        let Some(policy) = policy.filter(|_| self.setup.faults.churn.changes_membership()) else {
            return true;
        };
        // In the worst case, the autopilot keeps the lost voters too.
        let nodes = (1..=self.setup.nodes).map(NodeId);
        let is_voter = |node: &NodeId| memberships.iter().any(|members| members.is_voter(*node));
        let lost_voter_count = nodes
            .filter(|node| is_lost(*node) && is_voter(node))
            .count();
        keeps_quorum_despite(policy.target, (lost_voter_count + abstaining_count) as u64)
    }
}
