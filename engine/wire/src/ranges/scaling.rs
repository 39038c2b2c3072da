//! Adapts the membership of `main` to the available nodes: 1, 3, 5 or 7 are voters, and the rest
//! are learners.
//!
//! A majority of the voters is alive after each change. A node is removed only once it hosts no
//! replica, so a range that has lost its majority can still regain it. Preemptible nodes stay a
//! minority of the voters, so the others have a quorum without them. An unresponsive voter may have
//! lost its data, so no change relies on it for that quorum. Within those rules, the voters are
//! spread over zones.

use super::{Action, Decision, Health, MAIN, NodeLabel, NodeState, RangesView};
use crate::client::MemberChange;
use crate::ids::NodeId;
use crate::reason;

/// More voters make commits slower, and add little safety.
const MAX_VOTERS: usize = 7;

/// The limit in a cluster that was created with `--bootstrap`.
const MAX_BOOTSTRAP_VOTERS: usize = 5;

impl RangesView {
    /// The next decision about the members or leader of the default group, `main`.
    ///
    /// Setting `min_nodes`, the minimum cluster size, enables autoscaling. Without it, no node is
    /// promoted or demoted, and only nodes that ask to leave are removed.
    pub(super) fn scale(&self, min_nodes: Option<usize>) -> Option<Decision> {
        self.transfer_from_departing()
            .or_else(|| min_nodes.and_then(|_| self.promote_permanent_learner()))
            .or_else(|| self.adjust_voters(min_nodes?))
            .or_else(|| self.remove(min_nodes))
            .or_else(|| self.remove_stale_label())
    }

    /// Transfers the leadership of `main`, the default group, away from a node that is leaving or
    /// being drained.
    fn transfer_from_departing(&self) -> Option<Decision> {
        let leader = self
            .leader
            .filter(|id| !self.map.label(*id).accepts_replicas())?;
        let eligible = self
            .nodes
            .iter()
            .filter(|node| node.voter && node.health.is_alive());
        // A leader cannot demote itself, so one that is leaving transfers leadership even to a
        // drained node.
        let is_leaving = self.map.label(leader).leaving;
        let labels = eligible.map(|node| self.map.label(node.id));
        let candidates =
            labels.filter(|label| label.accepts_replicas() || (is_leaving && !label.leaving));
        // Prefer a node that is not being drained.
        let to = candidates.min_by_key(|label| label.draining)?.node;
        let summary = reason!("placement.leader", node = to, name = MAIN);
        Action::TransferLeadership(to)
            .with_reason(summary.due_to(reason!("placement.draining", node = leader)))
    }

    /// Transfers leadership of `main` away from a node whose disk is full, because that node cannot
    /// write the range map. Does nothing in a cluster without ranges.
    ///
    /// Other disks may be full too, without the map saying so. Leadership therefore goes to the
    /// next voter by ID, so that repeated transfers try every voter in turn.
    #[must_use]
    pub fn transfer_from_full_disk(&self, full_node: NodeId) -> Option<Decision> {
        if self.leader != Some(full_node) || self.map.ranges.is_empty() {
            return None;
        }
        let eligible = self.nodes.iter().filter(|node| {
            let label = self.map.label(node.id);
            node.id != full_node
                && node.voter
                && node.health.is_alive()
                && label.accepts_replicas()
                && !label.full
        });
        // Nodes are sorted by ID and `false` sorts first, so this picks the next higher ID, and
        // otherwise wraps around to the lowest one.
        let to = eligible.min_by_key(|node| node.id < full_node)?.id;
        let summary = reason!("placement.leader", node = to, name = MAIN);
        Action::TransferLeadership(to)
            .with_reason(summary.due_to(reason!("placement.disk_full", node = full_node)))
    }

    /// Promotes a permanent learner if the quorum depends on preemptible voters, which may be taken
    /// away without notice. The voter count may then be too high for a while, and even one above
    /// `MAX_VOTERS`, because `may_demote` waits until the reliable voters are a majority.
    fn promote_permanent_learner(&self) -> Option<Decision> {
        let voters = self.voters().len();
        if self.preemptible_voters() == 0 || self.has_reliable_majority() || voters > MAX_VOTERS {
            return None;
        }
        let id = self
            .not_leaving()
            .find(|node| self.is_ready_learner(node) && !self.is_preemptible(node.id))?
            .id;
        let summary = reason!("placement.promote", node = id);
        Action::Members(MemberChange::Promote { id })
            .with_reason(summary.due_to(reason!("placement.needs_preemptible")))
    }

    /// Promotes or demotes one node, toward the largest odd voter count that the nodes allow.
    fn adjust_voters(&self, min_nodes: usize) -> Option<Decision> {
        let staying = || self.nodes.iter().filter(|node| self.stays(node));

        let counted = || staying().filter(|node| node.voter || self.is_ready_learner(node));
        let preemptible = counted()
            .filter(|node| self.is_preemptible(node.id))
            .count();
        let permanent = counted().count() - preemptible;
        // Preemptible nodes may be taken away without notice, so they must remain a minority of the
        // voters. For example, 2 permanent and 3 preemptible nodes count as 3 nodes.
        let present = permanent + preemptible.min(permanent.saturating_sub(1));
        // `min_nodes` keeps the number of voters from shrinking while nodes are missing.
        let unrounded = match self.map.self_healing {
            // A sole voter waits for two learners, because either of two voters stops the cluster.
            true if self.voters().len() == 1 => present.min(MAX_BOOTSTRAP_VOTERS),
            true => present.min(MAX_BOOTSTRAP_VOTERS).max(min_nodes),
            false => present.max(min_nodes),
        };
        let unrounded = unrounded.clamp(1, MAX_VOTERS);
        // An even number of voters tolerates no more failures than one voter fewer, so round down.
        let wanted = if unrounded.is_multiple_of(2) {
            unrounded - 1
        } else {
            unrounded
        };
        let cause = match wanted {
            1 => reason!("placement.one_voter"),
            _ if present < wanted => reason!("placement.keep_voters", wanted),
            _ => reason!("placement.voters", present, wanted),
        };
        if self.voters().len() > wanted || self.dead_voter_blocks_replacement() {
            let node = self.voter_to_demote()?;
            let id = node.id;
            // A preemptible leader should give up its own vote rather than that of a healthy
            // permanent node, so it lets that node lead.
            let label = self.map.label(id);
            let can_lead = node.health == Health::Steady && label.accepts_replicas();
            let has_preemptible_leader = self.leader.is_some_and(|id| self.is_preemptible(id));
            if has_preemptible_leader && label.permanent && can_lead {
                let summary = reason!("placement.leader", node = id, name = MAIN);
                return Action::TransferLeadership(id).with_reason(summary.due_to(cause));
            }
            let cause = match node.health {
                _ if label.leaving => reason!("placement.voter_leaving"),
                Health::Dead => reason!("placement.voter_dead"),
                _ => cause,
            };
            let change = self
                .keeps_majority_without(id)
                .then_some(MemberChange::Demote { id })?;
            return Action::Members(change)
                .with_reason(reason!("placement.demote", node = id).due_to(cause));
        }

        // If there are too few voters, promote a learner that has been reachable for a while.
        let mut learners = staying()
            .filter(|node| self.is_ready_learner(node) && self.may_promote(node.id, wanted));
        if staying().filter(|node| node.voter).count() >= wanted {
            return learners.find_map(|learner| self.promote_for_zone(learner.id));
        }
        let id = learners
            .min_by_key(|node| self.other_voters_in_zone(node.id))?
            .id;
        Action::Members(MemberChange::Promote { id })
            .with_reason(reason!("placement.promote", node = id).due_to(cause))
    }

    /// Chooses a surplus voter: preferably a departing or unhealthy one, then one from the zone with
    /// the most voters, and never the leader.
    pub(super) fn voter_to_demote(&self) -> Option<&NodeState> {
        let others = self
            .nodes
            .iter()
            .filter(|node| node.voter && Some(node.id) != self.leader)
            .filter(|node| self.may_demote(node.id));
        // The largest key wins: `true` sorts last, and `Health` is ordered from best to worst.
        others.max_by_key(|node| {
            let in_zone = self.other_voters_in_zone(node.id);
            (
                !self.stays(node),
                node.health,
                in_zone,
                self.is_preemptible(node.id),
            )
        })
    }

    pub(super) fn stays(&self, node: &NodeState) -> bool {
        node.health != Health::Dead && !self.map.label(node.id).leaving
    }

    /// Whether a node is a learner that has been reachable for a while, and has set its label.
    fn is_ready_learner(&self, node: &NodeState) -> bool {
        !node.voter && node.health == Health::Steady && !self.map.awaits_label(node.id)
    }

    /// Whether a preemptible learner is ready to replace a dead preemptible voter. That voter is
    /// demoted first, because preemptible nodes would not be a minority if both had a vote.
    fn dead_voter_blocks_replacement(&self) -> bool {
        // A voter that died before it set its label may be preemptible too.
        let is_blocking = |node: &NodeState| {
            node.voter && node.health == Health::Dead && !self.map.label(node.id).permanent
        };
        let is_replacement =
            |node: &NodeState| self.is_ready_learner(node) && self.is_preemptible(node.id);
        self.not_leaving().any(is_blocking)
            && self.not_leaving().any(is_replacement)
            && self.has_reliable_majority()
    }

    /// Whether this learner may become a voter. A permanent node always may. A preemptible node,
    /// which can be taken away without notice, may only if the quorum will not depend on it.
    fn may_promote(&self, id: NodeId, wanted: usize) -> bool {
        let voters_after = self.voters().len() + 1;
        let permanent = self
            .nodes
            .iter()
            .filter(|node| node.voter && self.map.label(node.id).permanent);
        // The permanent voters must remain a majority, counting those that are down.
        let preemptible_stay_minority = 2 * permanent.count() > voters_after;
        // The responsive (reliable) ones must be a majority too, but only of the voters that will
        // remain. `wanted` is the target number of voters, and any surplus is demoted next.
        let final_voters = voters_after.min(wanted);
        let has_reliable_majority = 2 * self.reliable_voters().count() > final_voters;
        !self.is_preemptible(id) || (preemptible_stay_minority && has_reliable_majority)
    }

    /// Whether this voter may become a learner. While some voters are preemptible, a permanent
    /// voter may only if the reliable voters are still a majority afterward.
    fn may_demote(&self, id: NodeId) -> bool {
        let voters_after = self.voters().len() - 1;
        let reliable = self.reliable_voters().filter(|node| node.id != id).count();
        self.is_preemptible(id) || self.preemptible_voters() == 0 || 2 * reliable > voters_after
    }

    fn has_reliable_majority(&self) -> bool {
        2 * self.reliable_voters().count() > self.voters().len()
    }

    /// The voters that are responsive, and neither leaving nor preemptible.
    fn reliable_voters(&self) -> impl Iterator<Item = &NodeState> {
        self.not_leaving()
            .filter(|node| node.voter && node.health.is_alive() && !self.is_preemptible(node.id))
    }

    fn preemptible_voters(&self) -> usize {
        let voters = self.nodes.iter().filter(|node| node.voter);
        voters.filter(|node| self.is_preemptible(node.id)).count()
    }

    fn is_preemptible(&self, id: NodeId) -> bool {
        self.map.label(id).preemptible
    }

    /// Removes a leaving or dead node from `main`, once it hosts no replica.
    fn remove(&self, min_nodes: Option<usize>) -> Option<Decision> {
        // A bootstrapped cluster with one voter has never grown to three, so two nodes are enough.
        let is_small = self.map.self_healing && self.voters().len() == 1;
        let min_nodes = min_nodes.map(|nodes| if is_small { nodes.min(2) } else { nodes });
        self.nodes.iter().find_map(|node| {
            let id = node.id;
            // A dead node is removed only if a minimum cluster size is set, and the cluster is
            // larger.
            let cause = if self.map.label(id).leaving {
                reason!("placement.remove_leaving", node = id)
            } else if node.health == Health::Dead
                && !self.map.keeps(id)
                && self.not_leaving().count() > min_nodes?
            {
                reason!("placement.remove_dead", node = id)
            } else {
                return None;
            };
            // With a minimum cluster size, only learners are removed. `adjust_voters` first demotes
            // a voter, once the cluster can spare it.
            let awaits_demotion = node.voter && min_nodes.is_some();
            let hosts_replica = self.map.groups_on(id).next().is_some();
            let is_needed = awaits_demotion || hosts_replica;
            let change = (!is_needed && self.keeps_majority_without(id))
                .then_some(MemberChange::Remove { id })?;
            Action::Members(change).with_reason(cause)
        })
    }

    /// Drops the placement label of a node that is no longer a member.
    fn remove_stale_label(&self) -> Option<Decision> {
        let mut labelled = self.map.labels.iter().map(|label| label.node);
        let node = labelled.find(|node| self.index_of_node(*node).is_none())?;
        Action::Label(NodeLabel {
            node,
            ..NodeLabel::default()
        })
        .with_reason(reason!("placement.left", node))
    }

    /// Lets a stopping node leave, unless fewer than `min_nodes` live nodes would remain.
    /// This keeps a cluster that is shut down entirely from dissolving.
    #[must_use]
    pub fn leave(&self, node: NodeId, min_nodes: usize) -> Option<Decision> {
        let others = self
            .not_leaving()
            .filter(|other| other.id != node && other.health.is_alive());
        if others.count() < min_nodes.max(1) {
            return None;
        }
        Action::Label(NodeLabel {
            leaving: true,
            ..self.map.label(node)
        })
        .with_reason(reason!("placement.stopping", node))
    }

    fn not_leaving(&self) -> impl Iterator<Item = &NodeState> {
        self.nodes
            .iter()
            .filter(|node| !self.map.label(node.id).leaving)
    }

    fn voters(&self) -> Vec<NodeId> {
        self.nodes
            .iter()
            .filter(|node| node.voter)
            .map(|node| node.id)
            .collect()
    }

    fn keeps_majority_without(&self, id: NodeId) -> bool {
        let mut voters = self.voters();
        voters.retain(|voter| *voter != id);
        self.has_live_majority(&voters)
    }
}
