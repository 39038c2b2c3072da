//! Gathers writes while the leader waits for a commit, so that they share the next round (thesis
//! 10.2.2).
//!
//! A round costs every node a sync and several messages, however few entries it has, and a write
//! that arrives during a sync would have to wait for the end of that anyway. A lone write never waits,
//! and where rounds take long, several are still in flight.

use crate::inbox::Request;
use raftwerk_core::{Span, Time};

/// Longest wait of a write.
const PATIENCE: Span = Span::millis(1);

/// This many writes are worth a round of their own.
const ENOUGH: usize = 64;

/// The writes that wait, and until when.
#[derive(Default)]
pub(super) struct Gathering {
    writes: Vec<Request>,
    until: Option<Time>,
}

impl Gathering {
    /// Returns the requests to handle now. `busy`: a round is in flight.
    pub fn pass(
        &mut self,
        new: impl IntoIterator<Item = Request>,
        busy: bool,
        now: Time,
    ) -> Vec<Request> {
        let (mut ready, mut has_order) = (Vec::new(), false);
        for request in new {
            has_order |= matches!(request, Request::Order { .. });
            match request {
                Request::Read { .. } => ready.push(request),
                // A transfer of leadership must not overtake writes: they would be refused.
                Request::Write { .. } | Request::Order { .. } => self.writes.push(request),
            }
        }
        if !busy || has_order || self.writes.len() >= ENOUGH || now >= self.due() {
            self.until = None;
            ready.append(&mut self.writes);
        } else if !self.writes.is_empty() {
            self.until.get_or_insert(now + PATIENCE);
        }
        ready
    }

    /// When the waiting writes pass in any case.
    pub fn due(&self) -> Time {
        self.until.unwrap_or(Time::NEVER)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_wait_only_for_a_round_in_flight_and_not_for_long() {
        let mut gathering = Gathering::default();
        let mut pass = |count, busy, micros| {
            let write = |_| Request::Write {
                command: [0].into(),
                reply: tokio::sync::oneshot::channel().0,
            };
            gathering
                .pass((0..count).map(write), busy, Time(micros))
                .len()
        };
        assert_eq!(pass(1, false, 0), 1);
        assert_eq!([pass(2, true, 0), pass(0, false, 5)], [0, 2]);
        assert_eq!(
            [
                pass(1, true, 10),
                pass(1, true, 1_009),
                pass(0, true, 1_010)
            ],
            [0, 0, 2]
        );
        assert_eq!(pass(ENOUGH, true, 2_000), ENOUGH);
    }
}
