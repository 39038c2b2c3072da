//! Behavior specific to range replicas.
//!
//! A recovery replaces a range's group without its consent, so the abandoned nodes may still form a
//! majority of the old group. Only the range map tells them so. A replica therefore *pauses* unless
//! `main` has recently confirmed the map: it drops peer messages and serves only stale reads.

use super::Replica;
use crate::settings::Settings;
use raftwerk_core::{Refusal, Time};
use raftwerk_wire::ids::ReplicaId;
use raftwerk_wire::ranges::MAIN_GROUP;
use std::sync::Arc;

impl<C> Replica<C> {
    /// Lets this range replica run until `until`, because a linearizable read of `main` has
    /// confirmed the range map. `settings` returns the settings that the node has applied, with
    /// that map.
    pub(crate) fn confirm_map(&mut self, until: Time, settings: impl FnOnce() -> Arc<Settings>) {
        if until <= self.confirmed_until {
            return;
        }
        let settings = settings();
        let id = self.raft.view().id().0;
        // The range was merged into another one. A merge stops the range's store, but a replica
        // that a recovery left behind never sees that entry, so it must not be confirmed again.
        if settings.ranges.is_retired(self.options.group) {
            return;
        }
        let range = settings.ranges.group(self.options.group);
        // The map has removed (retired) this replica. It keeps running until its node destroys it,
        // so pause it now.
        let has_retired = range.is_some_and(|range| range.has_retired(ReplicaId(id)));
        self.confirmed_until = if has_retired { Time(0) } else { until };
    }

    /// Whether the map confirmation has expired.
    #[must_use]
    pub fn is_paused(&self, now: Time) -> bool {
        now >= self.confirmed_until
    }

    /// Rejects a request while paused. Dropping messages is not enough, because a sole voter needs
    /// none. For the same reason, one that has elected itself stops serving once it is outdated.
    pub(super) fn check_not_paused(&self, now: Time) -> Result<(), Refusal> {
        if !self.is_paused(now) && !self.is_outdated() {
            return Ok(());
        }
        let hint = None;
        let term = self.raft.view().term();
        Err(Refusal::NotLeader { hint, term })
    }

    /// A range leader's next heartbeat time, rounded down to a multiple of the interval. All groups
    /// on a node then send together, with one wake-up and one write per connection.
    pub(super) fn aligned_heartbeat(&self) -> Time {
        let view = self.raft.view();
        match view.heartbeat() {
            Some(timer) if self.options.group != MAIN_GROUP => {
                Time(timer.due.0 - timer.due.0 % view.config().timing.heartbeat.0)
            }
            _ => Time::NEVER,
        }
    }
}
