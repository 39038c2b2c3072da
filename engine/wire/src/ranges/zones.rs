//! Spreads the voters of `main` over zones. Every range stops when `main` loses its quorum, however
//! well its own replicas are spread.

use super::{Action, Decision, Health, RangeMap, RangesView};
use crate::client::health::{HealthProblem, Severity};
use crate::client::{MemberChange, MemberStatus};
use crate::ids::NodeId;
use crate::reason;
use std::collections::BTreeSet;

/// With fewer zones, one of them always has at least half of the voters.
const MIN_ZONES: usize = 3;

impl RangesView {
    /// How many other voters would fail together with this node. A node without a zone shares none.
    pub(super) fn other_voters_in_zone(&self, id: NodeId) -> usize {
        let zone = self.map.label(id).zone;
        if zone.is_empty() {
            return 0;
        }
        let others = self.nodes.iter().filter(|node| node.voter && node.id != id);
        others
            .filter(|node| self.stays(node) && self.map.label(node.id).zone == zone)
            .count()
    }

    /// Promotes a learner if the demotion that follows takes a vote from a zone with more voters.
    /// Each such swap makes the zones more even, so the swaps end.
    pub(super) fn promote_for_zone(&self, id: NodeId) -> Option<Decision> {
        let label = self.map.label(id);
        let in_zone = self.other_voters_in_zone(id);
        let is_more_crowded = |voter: NodeId| self.other_voters_in_zone(voter) > in_zone;
        let voters = || self.nodes.iter().filter(|node| node.voter);
        // A learner without a zone may just not have reported it yet.
        if label.zone.is_empty()
            || !label.accepts_replicas()
            || voters().any(|node| node.health != Health::Steady)
            || !voters().any(|node| is_more_crowded(node.id))
        {
            return None;
        }
        // The rules for preemptible nodes may protect the voters of the crowded zone.
        let mut promoted = self.clone();
        promoted.nodes[self.index_of_node(id)?].voter = true;
        let demoted = promoted.voter_to_demote()?.id;
        if !is_more_crowded(demoted) {
            return None;
        }
        let cause = reason!("placement.zone_voters", zone = self.map.label(demoted).zone);
        Action::Members(MemberChange::Promote { id })
            .with_reason(reason!("placement.promote", node = id).due_to(cause))
    }
}

impl RangeMap {
    /// Warns if the loss of one zone would cost `main` its quorum, although its `members` span
    /// enough zones to avoid that.
    #[must_use]
    pub fn zone_problem(&self, members: &[MemberStatus]) -> Option<HealthProblem> {
        let zone_of = |member: &MemberStatus| self.label(member.id).zone;
        let zones =
            BTreeSet::from_iter(members.iter().map(zone_of).filter(|zone| !zone.is_empty()));
        let voters = members.iter().filter(|member| member.kind == "voter");
        let voter_zones = Vec::from_iter(voters.map(zone_of));
        let count_in = |zone: &String| voter_zones.iter().filter(|other| *other == zone).count();
        let zone = zones.iter().max_by_key(|zone| count_in(zone))?;
        let count = count_in(zone);
        let total = voter_zones.len();
        if zones.len() < MIN_ZONES || count < 2 || 2 * count < total {
            return None;
        }
        Some(Severity::Warning.problem(
            "zone_majority",
            &format!("Zone {zone} has {count} of the {total} voters, so its loss would stop the cluster"),
            "Add a node in another zone if none is a learner. Without --bootstrap or --expect, also \
             promote that learner, and then demote a voter in this zone.",
        ))
    }
}
