//! What waits for a subscriber that asks for batches. Its size depends on the number of nodes and
//! not on their load: every landmark, the newest state of each node, and a sample of the rest.
//!
//! A batch is one text with a line for each item: a time, a space, and the item as JSON. The time is when
//! the item was made, in microseconds since the `next` arrived, or negative. So the subscriber knows
//! the age of each item without comparing clocks, even if it reads the batch late.

use crate::limits::{
    OBSERVE_BATCH_BYTES, OBSERVE_BATCH_PAUSE, OBSERVE_DETAILS, OBSERVE_PULSE, OBSERVE_WAITING,
};
use axum::extract::ws::Utf8Bytes;
use raftwerk_channels::limits::PAST_TIME;
use raftwerk_core::trace::Kind;
use raftwerk_wire::observe::{Report, ReportKind};
use raftwerk_wire::past::{Worth, worth};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::mem::discriminant;

/// How an item gets into a batch. Items with the same number are of one sort.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// Always: elections, changes of members, faults.
    Landmark,
    /// It replaces the one of its sort that waits.
    Newest(u64),
    /// The first of its sort in each pulse does.
    Routine(u64),
    /// The first few of its sort in each pulse do.
    Detail(u64),
    /// A message: as routine. The second number names it.
    Sent(u64, u64),
    /// A message was dropped: if the message itself was taken.
    Dropped(u64),
}

impl Class {
    /// The class of a node's report.
    #[must_use]
    pub fn of(report: &Report) -> Class {
        let life = (report.node, report.boot);
        match &report.kind {
            ReportKind::Hello { .. } | ReportKind::Cuts { .. } | ReportKind::Gap { .. } => {
                Class::Landmark
            }
            ReportKind::View(_) => Class::Newest(number(life)),
            // Messages arrive in order, so the newest arrival stands for those before it.
            ReportKind::Received { from, .. } => Class::Newest(number((life, from))),
            ReportKind::Sent {
                serial,
                to,
                content,
            } => {
                let says = (content.term, content.accepted, content.entries > 0);
                let sort = number((life, to, &content.kind, says));
                Class::Sent(sort, number((life, serial)))
            }
            ReportKind::Dropped { serial, .. } => Class::Dropped(number((life, serial))),
            ReportKind::Event(view) => {
                let kind = &view.event.kind;
                // Otherwise heartbeats would stand for a single write.
                let writes = matches!(kind, Kind::AcceptedAppend { new: 1.., .. });
                let sort = number((life, view.event.term, discriminant(kind), writes));
                match worth(kind) {
                    Worth::Turn => Class::Landmark,
                    Worth::Detail => Class::Detail(sort),
                    Worth::Routine => Class::Routine(sort),
                }
            }
        }
    }
}

fn number(of: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    of.hash(&mut hasher);
    hasher.finish()
}

/// See the module. Times are microseconds of the clock of this process.
#[derive(Default)]
pub struct Batch {
    items: Vec<(u64, Class, Utf8Bytes)>,
    bytes: usize,
    /// Since when something waits. The oldest item does not say that: it may have been replaced.
    waiting: Option<u64>,
    /// When the last `next` arrived, and whether it has been answered.
    asked: u64,
    is_answered: bool,
    /// The number of the pulse, and how many items of each sort it has taken; also which messages.
    pulse: u64,
    taken: BTreeMap<u64, usize>,
}

impl Batch {
    /// The subscriber wants the next batch.
    pub fn ask(&mut self, now: u64) {
        (self.asked, self.is_answered) = (now, false);
    }

    /// Adds an item with the time at which it was made, or leaves it out.
    pub fn add(&mut self, now: u64, (class, made): (Class, u64), text: impl FnOnce() -> Utf8Bytes) {
        if self.pulse != now / OBSERVE_PULSE {
            self.pulse = now / OBSERVE_PULSE;
            self.taken.clear();
        }
        if self.admits(class) {
            let text = text();
            self.bytes += text.len();
            self.waiting.get_or_insert(now);
            self.items.push((made.min(now), class, text));
        }
    }

    fn admits(&mut self, class: Class) -> bool {
        match class {
            Class::Landmark => true,
            Class::Newest(_) => {
                if let Some(at) = self.items.iter().rposition(|item| item.1 == class) {
                    self.bytes -= self.items.remove(at).2.len();
                }
                true
            }
            Class::Routine(sort) => self.sample(sort, 1, OBSERVE_WAITING),
            Class::Detail(sort) => self.sample(sort, OBSERVE_DETAILS, 4 * OBSERVE_WAITING),
            Class::Sent(sort, message) => {
                let is_taken = self.sample(sort, 1, OBSERVE_WAITING);
                self.taken.extend(is_taken.then_some((message, 1)));
                is_taken
            }
            Class::Dropped(message) => self.taken.remove(&message).is_some(),
        }
    }

    /// Takes at most so many items of a sort in a pulse, while fewer than `room` items wait.
    fn sample(&mut self, sort: u64, most: usize, room: usize) -> bool {
        if self.items.len() >= room {
            return false;
        }
        let count = self.taken.entry(sort).or_default();
        *count += 1;
        *count <= most
    }

    /// When the batch is to be sent. All batches of a process leave at the same moments, so that a
    /// page with a socket for each node draws once for all of them.
    #[must_use]
    pub fn due(&self) -> Option<u64> {
        let since = self.waiting.filter(|_| !self.is_answered)?.max(self.asked);
        Some((since + 1).next_multiple_of(OBSERVE_BATCH_PAUSE))
    }

    /// The text of the batch, if it is due.
    pub fn take(&mut self, now: u64) -> Option<String> {
        self.due().filter(|due| *due <= now)?;
        let mut lines = String::with_capacity(self.bytes + 16 * self.items.len());
        for (at, _, text) in self.items.drain(..) {
            // Writing to a String cannot fail.
            let _ = writeln!(lines, "{} {text}", i128::from(at) - i128::from(self.asked));
        }
        (self.bytes, self.waiting, self.is_answered) = (0, None, true);
        Some(lines)
    }

    /// Whether more waits than a subscriber may cost. Only landmarks can pile up like that.
    #[must_use]
    pub(crate) fn is_overfull(&self) -> bool {
        self.bytes > OBSERVE_BATCH_BYTES
    }

    /// Whether the subscriber has not asked for longer than a page looks back. Nothing is written to it
    /// meanwhile, so a dead connection would not be noticed.
    #[must_use]
    pub(crate) fn is_abandoned(&self, now: u64) -> bool {
        self.is_answered && now.saturating_sub(self.asked) > PAST_TIME
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000;

    /// A second in which a node reports so many rounds of routine, and one landmark.
    fn busy_second(batch: &mut Batch, begin: u64, rounds: u64) {
        for round in 0..rounds {
            let now = begin + round * SECOND / rounds;
            batch.add(now, (Class::Sent(1, 100 + now), now), || "sent".into());
            batch.add(now, (Class::Dropped(100 + now), now), || "dropped".into());
            batch.add(now, (Class::Routine(2), now), || "routine".into());
            batch.add(now, (Class::Newest(3), now), || {
                format!("state{now}").into()
            });
        }
        batch.add(
            begin + SECOND - 1,
            (Class::Landmark, begin + SECOND - 1),
            || "leads".into(),
        );
    }

    #[test]
    fn a_batch_does_not_grow_with_the_load() {
        for rounds in [10, 10_000] {
            let mut batch = Batch::default();
            batch.ask(SECOND + 7);
            busy_second(&mut batch, SECOND, rounds);
            let last = 2 * SECOND - SECOND / rounds;
            let since = last - SECOND - 7;
            let expected =
                format!("-7 sent\n-7 dropped\n-7 routine\n{since} state{last}\n999992 leads\n");
            assert_eq!(batch.take(2 * SECOND), Some(expected));
        }
    }

    #[test]
    fn a_newer_state_does_not_put_the_batch_off() {
        let mut batch = Batch::default();
        for now in [1, OBSERVE_BATCH_PAUSE] {
            batch.add(now, (Class::Newest(1), now), || "state".into());
        }
        assert!(batch.take(OBSERVE_BATCH_PAUSE).is_some());
    }

    #[test]
    fn a_subscriber_that_sleeps_misses_no_landmark_and_gets_the_present() {
        let mut batch = Batch::default();
        batch.add(0, (Class::Landmark, 0), || "hello".into());
        assert_eq!(batch.take(OBSERVE_BATCH_PAUSE - 1), None, "not due yet");
        assert!(batch.take(OBSERVE_BATCH_PAUSE).is_some());
        for second in 1..600 {
            busy_second(&mut batch, second * SECOND, 10);
            assert_eq!(batch.take((second + 1) * SECOND), None, "not asked for");
        }
        assert!(!batch.is_overfull() && !batch.is_abandoned(600 * SECOND));
        assert!(batch.is_abandoned(601 * SECOND));
        batch.ask(600 * SECOND);
        let text = batch.take(601 * SECOND).unwrap();
        assert_eq!(text.matches("leads").count(), 599);
        assert_eq!(text.matches("state").count(), 1);
        assert!(text.contains("-100000 state599900000"));
        assert!(text.lines().count() <= 600 + OBSERVE_WAITING);
    }
}
