//! Postpones the return of leadership to a range's preferred replica while that would be slow.
//!
//! A transfer is an election. If it outlasts the election timeout, the range has no leader for
//! several terms, any replica may win, and the next transfer follows. So the leader times how long
//! its newest entry takes to be committed and stored on the preferred replica. A vote takes about
//! twice as long.

use super::Placement;
use raftwerk_core::{Index, Span, Time, View};
use raftwerk_wire::ids::GroupId;

/// An idle range has no new entry to time, so a slow one counts for this many times its latency.
const HOLD_FACTOR: u64 = 30;

#[derive(Clone, Copy, Default)]
pub(super) struct AckTimer {
    /// The leader's last index in the previous round.
    last: Index,
    /// The entry that is being timed, and since when.
    pending: Option<(Index, Time)>,
    slow_until: Time,
}

impl Placement {
    /// Call this in each round, for each range that a local replica leads.
    pub fn time_acks(&mut self, now: Time, group: GroupId, leader: View<'_>) {
        // Released playground links have fixed timeouts, and must replay exactly.
        if !leader.has_adaptive_timeouts() {
            return;
        }
        let Some(range) = self.view.map.group(group) else {
            return;
        };
        let node = range.node_of(range.preferred);
        let is_alive = node.is_some_and(|node| self.view.health(node).is_alive());
        let mut peers = leader.peers().into_iter();
        let preferred = peers.find(|peer| peer.id == range.preferred && is_alive);
        let last = leader.last().index;
        let timer = self.ack_timers.entry(group).or_default();
        let Some(preferred) = preferred else {
            // The entries that a replica missed while it was away say nothing about its speed.
            *timer = AckTimer {
                last,
                ..AckTimer::default()
            };
            return;
        };
        if last > std::mem::replace(&mut timer.last, last) {
            timer.pending.get_or_insert((last, now));
        }
        let Some((index, since)) = timer.pending else {
            return;
        };
        let is_acked = preferred.matched.min(leader.commit()) >= index;
        let timing = leader.config().timing;
        // The acknowledgment may have arrived at any time since the previous round.
        let unseen = u64::from(is_acked) * self.options.timing.round.0;
        let latency = now.since(since).0.saturating_sub(unseen);
        if 2 * latency > timing.election_min.0 {
            timer.slow_until = now + Span(HOLD_FACTOR * latency.min(2 * timing.election_max.0));
        } else if is_acked {
            timer.slow_until = Time(0);
        }
        timer.pending.take_if(|_| is_acked);
    }

    /// Whether an election of the range's preferred replica would probably time out.
    pub(super) fn is_return_slow(&self, now: Time, group: GroupId) -> bool {
        let timer = self.ack_timers.get(&group);
        timer.is_some_and(|timer| now < timer.slow_until)
    }
}
