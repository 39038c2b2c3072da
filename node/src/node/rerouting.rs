//! Requests that were refused by the map or by a seal wait here, until another attempt may succeed. Their
//! handlers then route them again, since only those know their keys.

use super::calls::Owner;
use super::tasks::read_of_main;
use super::{Caller, Node, Output};
use crate::forward::{FORWARD, REQUEST};
use raftwerk_core::{Span, Time};
use std::collections::VecDeque;

/// How often a request is routed while the map keeps changing.
const ROUTINGS: u64 = 8;
/// A request whose keys are being handed over is tried again this often, unless the settings change first.
const PAUSE: Span = Span::millis(250);
/// The delay before a stream is opened at another replica.
const RECONNECT_DELAY: Span = Span::millis(50);
/// No request waits longer, whatever its deadline: its rights were checked before it began to wait.
const LONGEST: Span = Span::millis(120_000);
/// A request gives up this long before its deadline, so that its client learns that nothing was done.
const MARGIN: Span = Span::millis(1_000);

/// What one request has gone through since it was first refused.
#[derive(Clone, Copy, Debug)]
pub struct Rerouting {
    give_up: Time,
    /// The attempts that no hand-over has kept waiting.
    attempts: u64,
    /// The last attempt reached no replica, so a newer map is not needed.
    was_unreachable: bool,
}

impl Rerouting {
    /// For a request that is first refused now, and whose client may have said how much longer it waits.
    #[must_use]
    pub fn new(now: Time, left: Option<Span>) -> Rerouting {
        let left = Span(left.map_or(0, |left| left.0.saturating_sub(MARGIN.0)));
        Rerouting {
            give_up: now + left.clamp(REQUEST, LONGEST),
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

/// A request that waits.
#[derive(Clone)]
pub(super) struct Refused<C> {
    pub caller: C,
    rerouting: Rerouting,
    /// That of the map by which it was routed.
    generation: u64,
}

/// Those that pause, behind the end of their pause, earliest first. The driver limits how many they are.
pub(super) type Paused<C> = VecDeque<(Time, Box<Refused<C>>)>;

impl<C: Caller> Node<C> {
    /// Lets a request wait for the newest map, or for a hand-over. Ends with an [`Output::Rerouted`].
    pub(super) fn reroute(&mut self, now: Time, rerouting: Rerouting, caller: C) {
        let generation = self.settings().ranges.generation;
        let mut refused = Box::new(Refused {
            caller,
            rerouting,
            generation,
        });
        if std::mem::take(&mut refused.rerouting.was_unreachable) {
            refused.rerouting.give_up = rerouting.give_up.min(now + FORWARD);
            return self.pause(now + RECONNECT_DELAY, refused);
        }
        self.begin_call(read_of_main(), Owner::Refused(refused));
    }

    /// Its read of `main` has ended.
    pub(super) fn map_read(&mut self, now: Time, mut refused: Box<Refused<C>>, is_newest: bool) {
        if !is_newest {
            return self
                .outputs
                .push_back(Output::Rerouted(refused.caller, None));
        }
        let pause = match &self.view().map {
            map if map.generation > refused.generation => Span(0),
            map if map.hand_over.is_some() => PAUSE,
            // The replica that has answered may lag a little.
            _ => {
                refused.rerouting.attempts += 1;
                Span(PAUSE.0 * (refused.rerouting.attempts - 1) / ROUTINGS)
            }
        };
        self.pause(now + pause, refused);
    }

    fn pause(&mut self, until: Time, refused: Box<Refused<C>>) {
        let at = self.paused.partition_point(|(due, _)| *due <= until);
        self.paused.insert(at, (until, refused));
    }

    /// Ends the pauses that are over.
    pub(super) fn end_pauses(&mut self, now: Time) {
        while let Some((_, refused)) = self.paused.pop_front_if(|(due, _)| *due <= now) {
            let goes_on = |it: &Rerouting| it.attempts < ROUTINGS && now < it.give_up;
            let rerouting = Some(refused.rerouting).filter(goes_on);
            self.outputs
                .push_back(Output::Rerouted(refused.caller, rerouting));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_longer_deadline_lets_a_request_wait_longer() {
        let seconds = |left: Option<u64>| {
            let left = left.map(|seconds| Span::millis(seconds * 1_000));
            Rerouting::new(Time(0), left).give_up.0 / 1_000_000
        };
        assert_eq!(
            [None, Some(2), Some(60), Some(3_600)].map(seconds),
            [5, 5, 59, 120]
        );
    }
}
