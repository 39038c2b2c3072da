//! Finds the moment for a backup of all groups. They share no order of writes, so copies that are taken one
//! after the other could hold a client's later write and lack its earlier one.
//!
//! In a *round*, the leader of each group keeps a copy of its store, by a linearizable read. If two rounds
//! in a row find the same revisions, every group had its revision at each moment between them. The copies
//! of the later round are the backup, so they also have every lease and user of that moment.
//!
//! Under load, rounds agree because the leaders hold new writes back. Safety does not depend on that: if
//! the hold lapses, the rounds differ, and the writes get a pause before the next try.

use raftwerk_core::{ReadPath, Span, Time};
use raftwerk_wire::ranges::{KeyRange, RangeMap};

/// The rounds of one backup. Its driver does [`Next::FIRST`], and then what
/// [`after_round`](Self::after_round) returns.
#[derive(Clone, Debug)]
pub struct Rounds {
    map: RangeMap,
    longest_hold: Span,
    until: Time,
    /// The revisions of the last round.
    last: Vec<u64>,
    /// When the last hold began, and whether a round has come after the one that began it.
    hold: Option<(Time, bool)>,
}

/// What the driver does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// Read `main` and each range of the map.
    Round {
        /// Wait this long before that.
        pause: Span,
        /// Each leader first begins to hold writes back.
        hold: bool,
    },
    /// Let the writes go on, and have `main` confirm the map. The copies are a backup if that map
    /// [`fits`](Rounds::fits).
    Confirm,
    /// Give up: the time is over, and no two rounds have agreed.
    NoMoment,
}

impl Next {
    /// No write waits while the first round connects, or finds a group without a leader.
    pub const FIRST: Next = Next::Round {
        pause: Span(0),
        hold: false,
    };
}

impl Rounds {
    /// A backup by this map, which may be old. Leaders hold writes back for at most `longest_hold`, and no
    /// round begins after `until`.
    #[must_use]
    pub fn new(map: RangeMap, longest_hold: Span, until: Time) -> Rounds {
        Rounds {
            map,
            longest_hold,
            until,
            last: Vec::new(),
            hold: None,
        }
    }

    /// How a round reads each group. Two stale reads (`None`) could agree although the group has changed.
    #[must_use]
    pub fn read_path() -> Option<ReadPath> {
        Some(ReadPath::Leader)
    }

    /// Whether the backup takes the keys that the copy of a group has staged. During a hand-over both groups
    /// may have them, and neither shows them. They are saved with the one to which the map gives them.
    #[must_use]
    pub fn keeps_staged(&self, group: u32) -> bool {
        let state = self.map.hand_over.as_ref();
        state.is_some_and(|state| state.owner_and_other().0 == group)
    }

    /// A round has found these revisions, that of `main` first.
    pub fn after_round(&mut self, now: Time, revisions: Vec<u64>) -> Next {
        if revisions == self.last {
            return Next::Confirm;
        }
        self.last = revisions;
        let (pause, hold) = match self.hold {
            None => (Span(0), true),
            Some((since, true)) if now.since(since) > self.longest_hold => {
                (Span(2 * self.longest_hold.0), true)
            }
            Some((since, _)) => {
                self.hold = Some((since, true));
                (Span(0), false)
            }
        };
        if hold {
            self.hold = Some((now + pause, false));
        }
        if now + pause >= self.until {
            return Next::NoMoment;
        }
        Next::Round { pause, hold }
    }

    /// Whether the groups that were read had all keys, given a map that was confirmed after the rounds.
    #[must_use]
    pub fn fits(&self, confirmed: &RangeMap) -> bool {
        let [old, new] = [&self.map, confirmed].map(|map| map.ranges.iter().map(bounds));
        confirmed.hand_overs == self.map.hand_overs && old.eq(new)
    }
}

fn bounds(range: &KeyRange) -> (&str, &str, &str) {
    (&range.name, &range.from, &range.to)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hold_that_lapses_is_followed_by_a_pause_until_the_time_is_over() {
        let mut rounds = Rounds::new(RangeMap::default(), Span(10), Time(60));
        let round = |pause, hold| Next::Round {
            pause: Span(pause),
            hold,
        };
        let mut after = |now| rounds.after_round(Time(now), vec![now]);
        assert_eq!(after(1), round(0, true));
        // The round that begins a hold is always compared with the next one.
        assert_eq!(after(12), round(0, false));
        assert_eq!(after(13), round(20, true));
        assert_eq!(after(34), round(0, false));
        assert_eq!(after(35), round(0, false));
        assert_eq!(after(35), Next::Confirm);
        assert_eq!(after(44), Next::NoMoment);
    }
}
