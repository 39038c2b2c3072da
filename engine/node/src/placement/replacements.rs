//! Passes a member's vote and replicas on as soon as a new node at its address has caught up.
//!
//! That member cannot return there. Waiting for it would cost the quorum if the operator goes on to
//! replace the next node.

use super::{MemberState, Placement};
use raftwerk_core::{Span, Time};
use raftwerk_wire::client::MemberChange::{Demote, Remove};
use raftwerk_wire::ranges::{Action, Decision, Health};
use raftwerk_wire::reason;
use raftwerk_wire::reason::Reason;

/// The time for a new node to record its zone, and whether it is preemptible.
const LABEL_TIME: Span = Span::millis(1_000);

impl Placement {
    /// Corrects the health in the view. Both nodes change together, or the cluster would shrink.
    pub(super) fn track_replacements(&mut self, now: Time, members: &[MemberState]) {
        let before = std::mem::take(&mut self.replacing_since);
        for old in members.iter().filter(|member| !member.is_reachable) {
            let is_replacement =
                |new: &&MemberState| Some(new.id) == old.replacement && new.is_reachable;
            let Some(new) = members.iter().find(is_replacement) else {
                continue;
            };
            let since = before.get(&(old.id, new.id)).copied().unwrap_or(now);
            self.replacing_since.insert((old.id, new.id), since);
            let is_ready = now.since(since) >= LABEL_TIME
                && !new.lacks_membership
                && self.health_by_progress(now, new) == Health::Steady
                && !self.view.map.label(new.id).full;
            for node in self.view.nodes.iter_mut().filter(|_| is_ready) {
                if node.id == old.id {
                    node.health = Health::Dead;
                } else if node.id == new.id {
                    node.health = Health::Steady;
                }
            }
        }
    }

    /// The rules see a replaced member as dead, and would give a timeout as the cause.
    pub(super) fn explain_replacement(&self, mut decision: Decision) -> Decision {
        if let Some(reason) = self.replacement_reason(&decision) {
            decision.reason = reason;
        }
        decision
    }

    fn replacement_reason(&self, decision: &Decision) -> Option<Reason> {
        let node = match decision.action {
            Action::Members(Demote { id } | Remove { id }) => id,
            Action::Move { from, .. } => from?,
            _ => return None,
        };
        let &(_, new_node) = self.replacing_since.keys().find(|(old, _)| *old == node)?;
        let clauses = decision.reason.clauses();
        let summary = match clauses.last()?.key.as_str() {
            "placement.remove_dead" => reason!("placement.remove", node),
            "placement.dead" | "placement.voter_dead" => Reason::from(clauses[0].clone()),
            _ => return None,
        };
        Some(summary.due_to(reason!("placement.replaced", node, new_node)))
    }
}
