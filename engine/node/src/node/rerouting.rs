//! Requests that hit an outdated map, sealed keys or an unreachable replica wait here until another
//! attempt may succeed. The service then routes them again, because only it knows their keys.

use super::calls::CallOwner;
use super::tasks::main_read_barrier;
use super::{Caller, Node, Output};
use crate::forward::{FORWARD_TIMEOUT, REQUEST_TIMEOUT};
use raftwerk_core::{Span, Time};
use std::collections::VecDeque;

/// The limit on attempts that fail without a migration in progress.
const MAX_ATTEMPTS: u64 = 8;
/// The retry interval during a migration, unless the settings change first.
const MIGRATION_RETRY_DELAY: Span = Span::millis(250);
/// The delay before a stream is opened at another replica.
const RECONNECT_DELAY: Span = Span::millis(50);
/// The longest that a request is rerouted, whatever its deadline. The caller was authenticated when
/// the request arrived, and that check must not become arbitrarily old.
const MAX_WAIT: Span = Span::millis(120_000);
/// A request gives up this long before its deadline, so that its client learns that nothing was done.
const DEADLINE_MARGIN: Span = Span::millis(1_000);

/// The retry state of a request that reached the wrong group, migrating keys, or no replica.
#[derive(Clone, Copy, Debug)]
pub struct Rerouting {
    give_up_at: Time,
    /// The number of attempts that failed while no migration was in progress.
    attempts: u64,
    /// The last attempt reached no replica, so a newer map is not needed.
    was_unreachable: bool,
}

impl Rerouting {
    /// For a request that has just failed for the first time. `remaining` is the time until its
    /// client's deadline, if the client has set one.
    #[must_use]
    pub fn new(now: Time, remaining: Option<Span>) -> Rerouting {
        let remaining =
            Span(remaining.map_or(0, |remaining| remaining.0.saturating_sub(DEADLINE_MARGIN.0)));
        Rerouting {
            // Retry for at least the usual request timeout, even if the deadline is sooner or
            // unknown.
            give_up_at: now + remaining.clamp(REQUEST_TIMEOUT, MAX_WAIT),
            attempts: 0,
            was_unreachable: false,
        }
    }

    /// For a request that could not open a stream at the replica that it chose.
    #[must_use]
    pub fn after_unreachable(self) -> Rerouting {
        Rerouting {
            was_unreachable: true,
            ..self
        }
    }
}

/// A request that waits until it can be routed again.
#[derive(Clone)]
pub(super) struct Rerouted<C> {
    pub caller: C,
    rerouting: Rerouting,
    /// The generation of the map that routed it.
    generation: u64,
}

/// Waiting requests, sorted by wake-up time. The driver limits their number.
pub(super) type Paused<C> = VecDeque<(Time, Box<Rerouted<C>>)>;

impl<C: Caller> Node<C> {
    /// Handles a request that reached the wrong group or no replica: delays it until routing it
    /// again may succeed. Ends with [`Output::Rerouted`].
    pub(super) fn reroute(&mut self, now: Time, rerouting: Rerouting, caller: C) {
        let generation = self.settings().ranges.generation;
        let mut rerouted = Box::new(Rerouted {
            caller,
            rerouting,
            generation,
        });
        // If no replica was reachable, the range map is not at fault, so retry after a short delay.
        // Otherwise read `main` first, which brings this node's range map up to date.
        if std::mem::take(&mut rerouted.rerouting.was_unreachable) {
            // Give up `FORWARD_TIMEOUT` after the first such failure, even if the client would wait
            // longer.
            rerouted.rerouting.give_up_at = rerouting.give_up_at.min(now + FORWARD_TIMEOUT);
            return self.pause(now + RECONNECT_DELAY, rerouted);
        }
        self.begin_call(main_read_barrier(), CallOwner::Rerouted(rerouted));
    }

    /// Schedules a request's next attempt once this node has tried to update its range map. If that
    /// failed, the request gives up.
    pub(super) fn on_map_read(
        &mut self,
        now: Time,
        mut rerouted: Box<Rerouted<C>>,
        is_map_current: bool,
    ) {
        if !is_map_current {
            return self
                .outputs
                .push_back(Output::Rerouted(rerouted.caller, None));
        }
        let pause = match &self.view().map {
            // The request was routed by an outdated map, so the new one can route it at once.
            map if map.generation > rerouted.generation => Span(0),
            // The keys may be unavailable until the migration advances.
            map if map.migration.is_some() => MIGRATION_RETRY_DELAY,
            // The map was current, so the replica that rejected the request may lag slightly. Only
            // this case counts toward the limit on attempts.
            _ => {
                rerouted.rerouting.attempts += 1;
                // Linear backoff, starting with no delay.
                Span(MIGRATION_RETRY_DELAY.0 * (rerouted.rerouting.attempts - 1) / MAX_ATTEMPTS)
            }
        };
        self.pause(now + pause, rerouted);
    }

    fn pause(&mut self, until: Time, rerouted: Box<Rerouted<C>>) {
        let at = self
            .awaiting_reroute
            .partition_point(|(due, _)| *due <= until);
        self.awaiting_reroute.insert(at, (until, rerouted));
    }

    /// Returns the requests whose pause has elapsed to the driver: with their retry state if they
    /// may be routed again, and with `None` if they have run out of attempts or time.
    pub(super) fn resume_paused(&mut self, now: Time) {
        while let Some((_, rerouted)) = self.awaiting_reroute.pop_front_if(|(due, _)| *due <= now) {
            let can_retry = |rerouting: &Rerouting| {
                rerouting.attempts < MAX_ATTEMPTS && now < rerouting.give_up_at
            };
            let rerouting = Some(rerouted.rerouting).filter(can_retry);
            self.outputs
                .push_back(Output::Rerouted(rerouted.caller, rerouting));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A request is rerouted until one second before its deadline, but for at least 5 seconds
    /// (`REQUEST_TIMEOUT`) and at most 120 (`MAX_WAIT`).
    #[test]
    fn a_longer_deadline_lets_a_request_wait_longer() {
        let seconds = |seconds: u64| Span::millis(seconds * 1_000);
        for (deadline, give_up_after) in
            [(None, 5), (Some(2), 5), (Some(60), 59), (Some(3_600), 120)]
        {
            let rerouting = Rerouting::new(Time(0), deadline.map(seconds));
            assert_eq!(rerouting.give_up_at, Time(0) + seconds(give_up_after));
        }
    }
}
