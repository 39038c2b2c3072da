//! When each outgoing link went up and down, so that the console can date a fault afterwards.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

/// The number of changes kept per peer.
const MAX_CHANGES: usize = 32;
/// The number of peers, including removed ones, whose changes are kept.
const MAX_PEERS: usize = 128;
/// How long a peer that has never connected may still be starting.
const STARTUP_GRACE: Duration = Duration::from_secs(20);
/// Why a node closes the connections of non-members, including those that are about to join.
pub(crate) const MEMBERS_CHANGED: &str = "the members have changed";

/// A change of the link to a peer.
#[derive(Clone, Copy, Debug)]
pub struct LinkChange {
    /// The peer's ID.
    pub peer: u64,
    /// When the link changed.
    pub at: Instant,
    /// Whether it works from then on. `None` if the peer was removed.
    pub is_up: Option<bool>,
}

/// Each link's changes, from its first connection or the end of [`STARTUP_GRACE`] on.
#[derive(Default)]
pub(crate) struct LinkHistory(BTreeMap<u64, VecDeque<LinkChange>>);

impl LinkHistory {
    /// Records a link's state, unless it is unchanged.
    pub fn record(&mut self, peer: u64, at: Instant, is_up: Option<bool>) {
        let last = self.0.get(&peer).and_then(VecDeque::back).copied();
        let was_up = last.and_then(|last| last.is_up);
        // A peer that has never connected may still be starting.
        if was_up == is_up || was_up.is_none() && is_up == Some(false) {
            return;
        }
        let at = last.map_or(at, |last| at.max(last.at));
        let changes = self.0.entry(peer).or_default();
        changes.push_back(LinkChange { peer, at, is_up });
        if changes.len() > MAX_CHANGES {
            changes.pop_front();
        }
        if self.0.len() > MAX_PEERS {
            self.0
                .retain(|_, changes| changes.back().is_some_and(|last| last.is_up.is_some()));
        }
    }

    /// Records the end of a connection. After [`MEMBERS_CHANGED`], the peer is still running, so the
    /// link is down only if the next attempt fails.
    pub fn record_disconnect(&mut self, peer: u64, at: Instant, reason: &str) {
        if reason != MEMBERS_CHANGED {
            self.record(peer, at, Some(false));
        }
    }

    /// Records a failed attempt to connect to a peer that has been dialed since `first_attempt`.
    pub fn record_failed_attempt(&mut self, peer: u64, first_attempt: Instant, at: Instant) {
        self.record(peer, at, Some(false));
        if at.duration_since(first_attempt) >= STARTUP_GRACE {
            let is_up = Some(false);
            let first_change = || VecDeque::from([LinkChange { peer, at, is_up }]);
            self.0.entry(peer).or_insert_with(first_change);
        }
    }

    pub fn changes(&self) -> Vec<LinkChange> {
        self.0.values().flatten().copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reconnecting_after_a_membership_change_is_no_outage() {
        let mut history = LinkHistory::default();
        let now = Instant::now();
        for _ in 0..2 {
            history.record(2, now, Some(true));
            history.record_disconnect(2, now, MEMBERS_CHANGED);
        }
        assert_eq!(history.changes().len(), 1);
        history.record_failed_attempt(2, now, now);
        assert_eq!(history.changes()[1].is_up, Some(false));
    }

    #[test]
    fn removed_peers_do_not_evict_a_permanent_one() {
        let mut history = LinkHistory::default();
        let now = Instant::now();
        history.record(1, now, Some(true));
        for peer in 2..3 * MAX_PEERS as u64 {
            history.record(peer, now, Some(true));
            history.record(peer, now, None);
            assert!(history.0.len() <= MAX_PEERS);
        }
        assert_eq!(history.changes()[0].peer, 1);
    }

    #[test]
    fn peer_that_never_connects_is_down_after_the_grace_period() {
        let mut history = LinkHistory::default();
        let start = Instant::now();
        let after = |periods: u32| start + STARTUP_GRACE * periods;
        for periods in 0..3 {
            history.record_failed_attempt(2, start, after(periods));
        }
        history.record(2, after(3), Some(true));
        let changes = history.changes();
        assert_eq!(
            Vec::from_iter(changes.iter().map(|change| (change.at, change.is_up))),
            [(after(1), Some(false)), (after(3), Some(true))]
        );
    }
}
