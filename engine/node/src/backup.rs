//! Takes a consistent backup across groups. Groups share no write order, so copies taken in
//! sequence could contain a client's later write without its earlier one.
//!
//! In each *round*, every group's leader clones its store after a linearizable read. If two
//! consecutive rounds see the same revisions, all groups were at those revisions at once. The later
//! round's copies are the backup, so they include every lease and user of that time.
//!
//! Under load, leaders hold back new writes so that rounds can agree. Safety does not depend on
//! this: if the hold expires, the rounds differ, and writes run for a while before the next
//! attempt.

use raftwerk_core::{ReadPath, Span, Time};
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::ranges::{KeyRange, RangeMap};

/// The state machine of one backup. The driver performs [`RoundStep::FIRST`], then each step from
/// [`after_round`](Self::after_round).
#[derive(Clone, Debug)]
pub struct BackupRounds {
    map: RangeMap,
    max_write_pause: Span,
    deadline: Time,
    /// The revisions of the last round.
    last: Vec<u64>,
    /// The latest period in which the leaders hold back new writes.
    hold: Option<WriteHold>,
}

/// A period in which every leader holds back new writes, so that two rounds can agree.
#[derive(Clone, Copy, Debug)]
struct WriteHold {
    started: Time,
    /// Whether a second round was started under this hold. Only two rounds under the same hold are
    /// likely to agree.
    has_second_round: bool,
}

/// What the driver does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RoundStep {
    /// Read `main` and each range of the map.
    Round {
        /// The delay before the round.
        pause: Span,
        /// Whether this round starts a hold: each leader holds back new writes before it reads.
        pauses_writes: bool,
    },
    /// Two rounds agree. Resume writes, and read the current range map from `main`. The copies are
    /// a valid backup if [`BackupRounds::is_valid_for`] accepts that map.
    Confirm,
    /// Give up: no two rounds agreed before the deadline.
    TimedOut,
}

impl RoundStep {
    /// The first round does not hold writes back, because it may be slow: it may have to connect,
    /// or wait for a leader.
    pub const FIRST: RoundStep = RoundStep::Round {
        pause: Span(0),
        pauses_writes: false,
    };
}

impl BackupRounds {
    /// Starts a backup with a possibly stale range map. Writes are held for at most `max_write_pause`
    /// at a time, and no round starts after `deadline`.
    #[must_use]
    pub fn new(map: RangeMap, max_write_pause: Span, deadline: Time) -> BackupRounds {
        BackupRounds {
            map,
            max_write_pause,
            deadline,
            last: Vec::new(),
            hold: None,
        }
    }

    /// How a round reads each group: always at its leader. With stale reads (`None`), two rounds
    /// could agree although the group has changed.
    #[must_use]
    pub fn read_path() -> Option<ReadPath> {
        Some(ReadPath::Leader)
    }

    /// Whether to include the keys that a group has set aside (staged) for a key migration. Both
    /// the source and the target may have them, so they are saved only with the group that owns
    /// them according to the map.
    #[must_use]
    pub fn owns_staged_keys(&self, group: GroupId) -> bool {
        let state = self.map.migration.as_ref();
        let owner = state.map(|migration| migration.owner_and_other().0);
        owner == Some(group)
    }

    /// Takes the revision at which each group was read in a round, `main` first, and returns the
    /// next step. The backup is consistent once two consecutive rounds have read the same
    /// revisions.
    pub fn after_round(&mut self, now: Time, revisions: Vec<u64>) -> RoundStep {
        if revisions == self.last {
            return RoundStep::Confirm;
        }
        self.last = revisions;
        // Another round is needed. Leaders hold back new writes, so that the revisions stop
        // changing.
        let (delay, starts_hold) = match self.hold {
            None => (Span(0), true),
            // The hold has expired although it had two rounds. Let clients write for twice its
            // maximum duration, and then start another hold.
            Some(hold)
                if hold.has_second_round && now.since(hold.started) > self.max_write_pause =>
            {
                (Span(2 * self.max_write_pause.0), true)
            }
            // Run another round under the current hold.
            Some(hold) => {
                self.hold = Some(WriteHold {
                    has_second_round: true,
                    ..hold
                });
                (Span(0), false)
            }
        };
        if starts_hold {
            self.hold = Some(WriteHold {
                started: now + delay,
                has_second_round: false,
            });
        }
        if now + delay >= self.deadline {
            return RoundStep::TimedOut;
        }
        RoundStep::Round {
            pause: delay,
            pauses_writes: starts_hold,
        }
    }

    /// Whether the groups that were read covered all keys. `confirmed` is the range map after the
    /// rounds. It must have the same ranges as the initial map, and no migration may have begun.
    #[must_use]
    pub fn is_valid_for(&self, confirmed: &RangeMap) -> bool {
        let [old, new] = [&self.map, confirmed].map(|map| map.ranges.iter().map(bounds));
        confirmed.migration_count == self.map.migration_count && old.eq(new)
    }
}

fn bounds(range: &KeyRange) -> (&str, &str, &str) {
    (&range.name, &range.from, &range.to)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Writes may be held for 10 µs, and the deadline is at 60. Each round sees its own time as the
    /// revision, so only two rounds at the same time agree.
    #[test]
    fn expired_write_pause_backs_off_until_deadline() {
        let mut rounds = BackupRounds::new(RangeMap::default(), Span(10), Time(60));
        let same_hold = RoundStep::Round {
            pause: Span(0),
            pauses_writes: false,
        };
        let new_hold_after = |pause| RoundStep::Round {
            pause,
            pauses_writes: true,
        };
        let mut after_round_at = |now| rounds.after_round(Time(now), vec![now]);
        assert_eq!(after_round_at(1), new_hold_after(Span(0)));
        // The hold has expired, but every hold gets at least two rounds.
        assert_eq!(after_round_at(12), same_hold);
        // The hold has expired after two rounds, so clients may write for 20 µs.
        assert_eq!(after_round_at(13), new_hold_after(Span(20)));
        assert_eq!(after_round_at(34), same_hold);
        assert_eq!(after_round_at(35), same_hold);
        assert_eq!(after_round_at(35), RoundStep::Confirm);
        assert_eq!(after_round_at(44), RoundStep::TimedOut);
    }
}
