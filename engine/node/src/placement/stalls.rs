//! Finds members that stay connected but acknowledge neither entries nor snapshot data, as after a
//! disk failure. Only the leader of `main` can tell.

use super::{MemberState, Placement};
use raftwerk_core::{Index, Span, Time};
use raftwerk_wire::client::MemberChange;
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::ranges::{Action, Decision, Health};
use std::collections::BTreeMap;

/// The last progress of a lagging member.
#[derive(Clone)]
pub(super) struct Stall {
    match_index: Index,
    /// The furthest snapshot transfer of each group at this `match_index`. A member that keeps
    /// failing at the same point makes no progress.
    furthest: BTreeMap<GroupId, u64>,
    since: Time,
    observed_at: Time,
}

impl Placement {
    /// A longer gap between two rounds means that this node was paused. The members could not reach
    /// it meanwhile, so such a gap counts neither as a stall nor as an absence.
    pub(super) fn max_gap(&self) -> Span {
        match self.options.timing.stalled_after {
            Some(stalled_after) if self.is_active() => Span(2 * stalled_after.0),
            _ => Span(u64::MAX),
        }
    }

    /// Records since when each lagging member has made no progress.
    pub(super) fn track_stalls(&mut self, now: Time, members: &[MemberState]) {
        let max_gap = self.max_gap();
        let stalls = members.iter().filter_map(|member| {
            let index = member.lags_at.filter(|_| member.is_reachable)?;
            let known = self.stalls.remove(&member.id);
            let unchanged = known.filter(|stall| stall.match_index == index);
            let mut stall = unchanged.unwrap_or(Stall {
                match_index: index,
                furthest: BTreeMap::new(),
                since: now,
                observed_at: now,
            });
            // The wait for this leader neither counts against the member nor clears its record.
            let gap = now.since(stall.observed_at);
            if member.awaits_snapshot || gap > max_gap {
                stall.since = stall.since + gap;
            }
            stall.observed_at = now;
            if let Some((group, position)) = member.transfer_position
                && stall.furthest.get(&group) < Some(&position)
            {
                stall.furthest.insert(group, position);
                stall.since = now;
            }
            Some((member.id, stall))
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
        let Some((stall, stalled_after)) = self.stalls.get(&member.id).zip(timing.stalled_after)
        else {
            return Health::Steady;
        };
        match now.since(stall.since) {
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
