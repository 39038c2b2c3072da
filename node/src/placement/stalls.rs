//! Finds members that stay connected but acknowledge no entries, as after a disk failure. Only the
//! leader of `main` can tell.

use super::{MemberState, Placement};
use raftwerk_core::Time;
use raftwerk_wire::client::MemberChange;
use raftwerk_wire::ranges::{Action, Decision, Health};

impl Placement {
    /// Records since when each lagging member has been at its `matchIndex`.
    pub(super) fn track_stalls(&mut self, now: Time, members: &[MemberState]) {
        let stalls = members.iter().filter_map(|member| {
            let index = member.lags_at.filter(|_| member.is_reachable)?;
            let known = self.stalls.get(&member.id).copied();
            let unchanged = known.filter(|(known_index, _)| *known_index == index);
            Some((member.id, unchanged.unwrap_or((index, now))))
        });
        self.stalls = stalls.collect();
        self.has_suspect_voter = self.options.timing.stalled_after.is_some()
            && members.iter().any(|member| {
                member.voter
                    && member.lacks_membership
                    && self.stalls.contains_key(&member.id)
                    && self.health_by_progress(now, member) == Health::Steady
            });
    }

    /// Whether this would demote a working voter while another may turn out to be broken. A stall
    /// shows late in an idle cluster, and if the broken node was the leader.
    pub(super) fn is_premature(&self, decision: &Decision) -> bool {
        let Action::Members(MemberChange::Demote { id }) = decision.action else {
            return false;
        };
        let mut nodes = self.view.nodes.iter();
        self.has_suspect_voter
            && !self.view.map.label(id).leaving
            && nodes.any(|node| node.id == id && node.health.is_alive())
    }

    /// The best health that a member's progress allows.
    pub(super) fn health_by_progress(&self, now: Time, member: &MemberState) -> Health {
        let timing = self.options.timing;
        let Some(((_, since), stalled_after)) =
            self.stalls.get(&member.id).zip(timing.stalled_after)
        else {
            return Health::Steady;
        };
        match now.since(*since) {
            elapsed if elapsed < stalled_after => Health::Steady,
            elapsed if elapsed < timing.dead_after => Health::Alive,
            _ if member.voter || self.view.map.groups_on(member.id).next().is_some() => {
                Health::Dead
            }
            // It is replaced but not removed, because it may be loading a large snapshot.
            _ => Health::Silent,
        }
    }
}
