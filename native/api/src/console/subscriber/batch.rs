//! The pending batch of one subscriber. Its size depends on the number of nodes, not on their load:
//! it holds every essential event, each node's latest state, and a sample of the rest.
//!
//! A batch is text with one line per item: a timestamp, a space, and the item's JSON. The timestamp
//! is the item's creation time in microseconds relative to the arrival of `next`, and may be
//! negative. The subscriber can thus compute each item's age without comparing clocks, even if it
//! reads late.

use crate::limits::{
    OBSERVE_BATCH_BYTES, OBSERVE_BATCH_INTERVAL, OBSERVE_DETAILS, OBSERVE_QUEUED_ITEMS,
    OBSERVE_SAMPLE_WINDOW,
};
use axum::extract::ws::Utf8Bytes;
use raftwerk_channels::limits::HISTORY_WINDOW;
use raftwerk_core::trace::Kind;
use raftwerk_wire::observe::{Report, ReportKind};
use raftwerk_wire::recording::{EventPriority, priority};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::mem::discriminant;

/// How an item is sampled. The number is a hash that identifies items of the same kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// Always included: elections, membership changes and faults.
    Essential,
    /// Replaces any pending item of the same kind.
    Newest(u64),
    /// Only the first of its kind in each sampling window is included.
    Routine(u64),
    /// The first few of its kind in each sampling window are included.
    Detail(u64),
    /// A sent message, sampled like `Routine`. The second number identifies the message.
    Sent(u64, u64),
    /// A dropped message, included only if its `Sent` item was.
    Dropped(u64),
}

impl Class {
    /// The class of a node's report.
    #[must_use]
    pub fn of(report: &Report) -> Class {
        let incarnation = (report.node, report.boot);
        match &report.kind {
            ReportKind::Hello { .. } | ReportKind::Cuts { .. } | ReportKind::Gap { .. } => {
                Class::Essential
            }
            ReportKind::View(_) => Class::Newest(hash_of(incarnation)),
            // Messages arrive in order, so the latest arrival implies the earlier ones.
            ReportKind::Received { from, .. } => Class::Newest(hash_of((incarnation, from))),
            ReportKind::Sent {
                serial,
                to,
                content,
            } => {
                let summary = (content.term, content.accepted, content.entries > 0);
                let kind_key = hash_of((incarnation, to, &content.kind, summary));
                Class::Sent(kind_key, hash_of((incarnation, serial)))
            }
            ReportKind::Dropped { serial, .. } => Class::Dropped(hash_of((incarnation, serial))),
            ReportKind::Event(view) => {
                let kind = &view.event.kind;
                // Sample appends with entries separately, or heartbeats would crowd out a single
                // write.
                let writes = matches!(kind, Kind::AcceptedAppend { new: 1.., .. });
                let kind_key = hash_of((incarnation, view.event.term, discriminant(kind), writes));
                match priority(kind) {
                    EventPriority::Milestone => Class::Essential,
                    EventPriority::Detail => Class::Detail(kind_key),
                    EventPriority::Routine => Class::Routine(kind_key),
                }
            }
        }
    }
}

fn hash_of(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// The items queued for one subscriber. Times are microseconds on this process's clock.
#[derive(Default)]
pub struct Batch {
    /// Each item's creation time, class and JSON text.
    items: Vec<(u64, Class, Utf8Bytes)>,
    bytes: usize,
    /// When the batch became non-empty. The oldest item cannot tell, because it may have been
    /// replaced.
    non_empty_since: Option<u64>,
    /// When the subscriber last requested a batch, by sending the text `next`.
    requested_at: u64,
    /// Whether that request has been answered. Nothing more is sent until the next one.
    is_sent: bool,
    /// The number of the current sampling window.
    window: u64,
    /// Maps the hash of each kind to the number of its items in this window. It also holds the hash
    /// of each included `Sent` message, so that a later `Dropped` item can find it.
    seen: BTreeMap<u64, usize>,
}

impl Batch {
    /// Records that the subscriber has requested the next batch.
    pub fn request(&mut self, now: u64) {
        self.requested_at = now;
        self.is_sent = false;
    }

    /// Adds an item with its creation time, unless sampling omits it.
    pub fn add(
        &mut self,
        now: u64,
        (class, created_at): (Class, u64),
        text: impl FnOnce() -> Utf8Bytes,
    ) {
        if self.window != now / OBSERVE_SAMPLE_WINDOW {
            self.window = now / OBSERVE_SAMPLE_WINDOW;
            self.seen.clear();
        }
        if self.admits(class) {
            let text = text();
            self.bytes += text.len();
            self.non_empty_since.get_or_insert(now);
            self.items.push((created_at.min(now), class, text));
        }
    }

    /// Whether sampling includes an item of this class. Removes the item that it supersedes, if
    /// any.
    fn admits(&mut self, class: Class) -> bool {
        match class {
            Class::Essential => true,
            Class::Newest(_) => {
                if let Some(index) = self
                    .items
                    .iter()
                    .rposition(|(_, queued, _)| *queued == class)
                {
                    let (_, _, text) = self.items.remove(index);
                    self.bytes -= text.len();
                }
                true
            }
            Class::Routine(kind_key) => {
                self.sample(kind_key, /* limit */ 1, OBSERVE_QUEUED_ITEMS)
            }
            Class::Detail(kind_key) => {
                self.sample(kind_key, OBSERVE_DETAILS, 4 * OBSERVE_QUEUED_ITEMS)
            }
            Class::Sent(kind_key, message) => {
                let is_included = self.sample(kind_key, /* limit */ 1, OBSERVE_QUEUED_ITEMS);
                if is_included {
                    // Remember the message, so that a report of its loss is included too.
                    self.seen.insert(message, 1);
                }
                is_included
            }
            Class::Dropped(message) => self.seen.remove(&message).is_some(),
        }
    }

    /// Admits up to `limit` items of a kind per window, while fewer than `capacity` items are
    /// queued.
    fn sample(&mut self, kind_key: u64, limit: usize, capacity: usize) -> bool {
        if self.items.len() >= capacity {
            return false;
        }
        let count = self.seen.entry(kind_key).or_default();
        *count += 1;
        *count <= limit
    }

    /// When to send the batch, or `None` if it is empty or has not been requested.
    ///
    /// The time is rounded up to a multiple of the batch interval. A web page has one socket per
    /// node, and so gets all of their batches together and redraws only once.
    #[must_use]
    pub fn due(&self) -> Option<u64> {
        let since = self
            .non_empty_since
            .filter(|_| !self.is_sent)?
            .max(self.requested_at);
        Some((since + 1).next_multiple_of(OBSERVE_BATCH_INTERVAL))
    }

    /// The text of the batch, if it is due.
    pub fn take(&mut self, now: u64) -> Option<String> {
        self.due().filter(|due| *due <= now)?;
        let mut lines = String::with_capacity(self.bytes + 16 * self.items.len());
        // Each line has an item's creation time, relative to the subscriber's request, and its
        // JSON.
        for (created_at, _, text) in self.items.drain(..) {
            // Writing to a String cannot fail.
            let _ = writeln!(
                lines,
                "{} {text}",
                i128::from(created_at) - i128::from(self.requested_at)
            );
        }
        self.bytes = 0;
        self.non_empty_since = None;
        self.is_sent = true;
        Some(lines)
    }

    /// Whether the batch exceeds its size limit. Only essential events can accumulate that far.
    #[must_use]
    pub(crate) fn is_overfull(&self) -> bool {
        self.bytes > OBSERVE_BATCH_BYTES
    }

    /// Whether the subscriber has not requested a batch for as long as a node retains its history.
    /// Nothing is written to its socket meanwhile, so a dead connection would otherwise go
    /// unnoticed.
    #[must_use]
    pub(crate) fn is_abandoned(&self, now: u64) -> bool {
        self.is_sent && now.saturating_sub(self.requested_at) > HISTORY_WINDOW
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000;

    /// Simulates one second with `rounds` rounds of routine items, and one essential event.
    fn busy_second(batch: &mut Batch, begin: u64, rounds: u64) {
        for round in 0..rounds {
            let now = begin + round * SECOND / rounds;
            let [sent_kind, routine_kind, state_kind] = [1, 2, 3];
            // A message's ID must differ from those of the kinds.
            let message = 100 + now;
            batch.add(now, (Class::Sent(sent_kind, message), now), || {
                "sent".into()
            });
            batch.add(now, (Class::Dropped(message), now), || "dropped".into());
            batch.add(now, (Class::Routine(routine_kind), now), || {
                "routine".into()
            });
            batch.add(now, (Class::Newest(state_kind), now), || {
                format!("state{now}").into()
            });
        }
        batch.add(
            begin + SECOND - 1,
            (Class::Essential, begin + SECOND - 1),
            || "leads".into(),
        );
    }

    #[test]
    fn batch_size_is_independent_of_load() {
        for rounds in [10, 10_000] {
            let mut batch = Batch::default();
            batch.request(SECOND + 7);
            busy_second(&mut batch, SECOND, rounds);
            let last = 2 * SECOND - SECOND / rounds;
            // The batch holds the first routine item of each kind, the last state, and the
            // essential event. Each line starts with the item's time relative to the request, which
            // came 7 microseconds into the second.
            let since = last - SECOND - 7;
            let expected =
                format!("-7 sent\n-7 dropped\n-7 routine\n{since} state{last}\n999992 leads\n");
            assert_eq!(batch.take(2 * SECOND), Some(expected));
        }
    }

    #[test]
    fn newer_state_does_not_delay_the_batch() {
        let mut batch = Batch::default();
        for now in [1, OBSERVE_BATCH_INTERVAL] {
            batch.add(now, (Class::Newest(1), now), || "state".into());
        }
        assert!(batch.take(OBSERVE_BATCH_INTERVAL).is_some());
    }

    #[test]
    fn idle_subscriber_gets_all_essential_events_and_latest_state() {
        let mut batch = Batch::default();
        batch.add(0, (Class::Essential, 0), || "hello".into());
        assert_eq!(batch.take(OBSERVE_BATCH_INTERVAL - 1), None, "not due yet");
        assert!(batch.take(OBSERVE_BATCH_INTERVAL).is_some());
        // The subscriber requests nothing for ten minutes, while the node stays busy.
        for second in 1..600 {
            busy_second(&mut batch, second * SECOND, 10);
            assert_eq!(batch.take((second + 1) * SECOND), None, "not asked for");
        }
        assert!(!batch.is_overfull() && !batch.is_abandoned(600 * SECOND));
        assert!(batch.is_abandoned(601 * SECOND));
        batch.request(600 * SECOND);
        // Its next batch has the essential event ("leads") of every second, but only the last
        // state, which was added 0.1 seconds before the request.
        let text = batch.take(601 * SECOND).unwrap();
        assert_eq!(text.matches("leads").count(), 599);
        assert_eq!(text.matches("state").count(), 1);
        assert!(text.contains("-100000 state599900000"));
        assert!(text.lines().count() <= 600 + OBSERVE_QUEUED_ITEMS);
    }
}
