//! What only the replica of a range does.
//!
//! A recovery replaces the group of a range without its consent, so the nodes that were given up are still
//! a majority of the old one. Only the map can tell them. So a replica *pauses* unless `main` has confirmed
//! the map lately: it drops the messages of its peers, as a network would, and serves only stale reads.

use super::Replica;
use crate::settings::Settings;
use raftwerk_core::{Refusal, Time};

use std::sync::Arc;

impl<C> Replica<C> {
    /// A linearizable read of `main` has confirmed the node's map, which counts `until` this time.
    /// `settings` returns those that the node has applied by now.
    pub(crate) fn confirm_map(&mut self, until: Time, settings: impl FnOnce() -> Arc<Settings>) {
        if until <= self.confirmed_until {
            return;
        }
        let (settings, id) = (settings(), self.raft.view().id().0);
        // It was merged away, but this may be a replica from before a recovery, which was never sealed.
        if settings.ranges.is_retired(self.options.group) {
            return;
        }
        let range = settings.ranges.group(self.options.group);
        // It runs until its node gets round to destroying it.
        let has_retired = range.is_some_and(|range| range.has_retired(id));
        self.confirmed_until = if has_retired { Time(0) } else { until };
    }

    /// Whether it drops the messages of its peers.
    #[must_use]
    pub fn is_paused(&self, now: Time) -> bool {
        now >= self.confirmed_until
    }

    /// Refuses a request during a pause. A replica that is the only voter would need no message for it.
    pub(super) fn check_not_paused(&self, now: Time) -> Result<(), Refusal> {
        if !self.is_paused(now) {
            return Ok(());
        }
        let (hint, term) = (None, self.raft.view().term());
        Err(Refusal::NotLeader { hint, term })
    }

    /// When the leader of a range sends its next heartbeat: early enough to fall on a beat that all groups
    /// of the node share. So the node wakes once, and writes once to each connection.
    pub(super) fn shared_beat(&self) -> Time {
        let view = self.raft.view();
        match view.heartbeat() {
            Some(timer) if self.options.group != 0 => {
                Time(timer.due.0 - timer.due.0 % view.config().timing.heartbeat.0)
            }
            _ => Time::NEVER,
        }
    }
}
