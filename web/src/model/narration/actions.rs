//! The claims for the user's actions: requests, faults and repairs.

use super::{Claim, Narrator};
use crate::base::text::t;
use raftwerk_sim::{Action, TimelineMarker};

/// The claim for two actions that together cut or restore one link.
pub(super) fn both_directions(first: &TimelineMarker, second: &TimelineMarker) -> Option<Claim> {
    let direction = |marker: &TimelineMarker| match marker.action {
        Some(Action::Cut { from, to }) => Some((from, to, true)),
        Some(Action::Restore { from, to }) => Some((from, to, false)),
        _ => None,
    };
    let (from, to, is_cut) = direction(first)?;
    let is_reverse = direction(second)? == (to, from, is_cut) && first.time == second.time;
    is_reverse.then_some(Claim::Link {
        ends: (from.min(to), from.max(to)),
        is_cut,
    })
}

/// Joins the two markers of a link that is cut or restored in both directions.
pub fn join_link_markers(markers: &mut Vec<TimelineMarker>) {
    markers.dedup_by(|second, first| {
        let Some(Claim::Link {
            ends: (a, b),
            is_cut,
        }) = both_directions(first, second)
        else {
            return false;
        };
        first.position = second.position;
        first.text = if is_cut {
            t!("timeline.link_cut", a, b)
        } else {
            t!("timeline.link_restored", a, b)
        };
        true
    });
}

impl Narrator<'_> {
    /// The claim for a client request or an injected fault.
    pub(super) fn action(&self, action: &TimelineMarker) -> Claim {
        match &action.action {
            Some(Action::Request { client, node, op }) => Claim::Request {
                client: *client,
                node: *node,
                op: op.clone(),
            },
            Some(Action::Partition(groups)) => {
                // Nodes that no group lists form one more side.
                let listed = groups.concat();
                let all = self.sources.nodes_at(action.position);
                let mut sides = groups.clone();
                sides.push(all.filter(|id| !listed.contains(id)).collect());
                sides.retain(|side| !side.is_empty());
                // With a single side, the action only removes the earlier cuts.
                if sides.len() > 1 {
                    Claim::Partition { sides }
                } else {
                    Claim::Healed
                }
            }
            Some(Action::Heal) => Claim::Healed,
            Some(Action::Restart(node)) if self.sources.simulation.is_some() => {
                Claim::Restarted { node: *node }
            }
            _ => self
                .message_fault(action)
                .unwrap_or_else(|| Claim::Fault(action.clone())),
        }
    }
}
