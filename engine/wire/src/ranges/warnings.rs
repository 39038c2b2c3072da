//! Detects that `main` tolerates fewer failures than its operator may assume.

use super::{Action, Decision, RangeMap, RangesView};
use crate::client::health::{HealthProblem, Severity};
use crate::client::{MemberChange, MemberStatus};
use crate::ids::NodeId;

impl RangesView {
    /// The value of [`RangeMap::shrunk_from`] after a decision, which this view may already reflect.
    #[must_use]
    pub fn shrunk_from_after(&self, decision: &Decision) -> usize {
        let voters_with = |id: NodeId| {
            let nodes = self.nodes.iter();
            nodes.filter(|node| node.voter || node.id == id).count()
        };
        let recorded = self.map.shrunk_from;
        match decision.action {
            // With `--expect`, the operator has stated the size to shrink to.
            _ if !self.map.self_healing => 0,
            // A demotion from an even count completes a swap, or a shrink that is already recorded.
            Action::Members(MemberChange::Demote { id })
                if !voters_with(id).is_multiple_of(2) && !self.map.label(id).leaving =>
            {
                recorded.max(voters_with(id))
            }
            Action::Members(MemberChange::Promote { id }) if voters_with(id) >= recorded => 0,
            _ => recorded,
        }
    }
}

impl RangeMap {
    /// Warns if `main` would lose its quorum together with its preemptible voters.
    #[must_use]
    pub fn preemptible_problem(&self, members: &[MemberStatus]) -> Option<HealthProblem> {
        let voters = || members.iter().filter(|member| member.kind == "voter");
        let total = voters().count();
        let count = voters()
            .filter(|voter| self.label(voter.id).preemptible)
            .count();
        (count > 0 && 2 * count >= total).then(|| {
            Severity::Warning.problem(
                "preemptible_quorum",
                &format!("The quorum depends on preemptible nodes, which hold {count} of {total} votes"),
                "Add nodes without --preemptible. Without --bootstrap or --expect, also promote them.",
            )
        })
    }
}
