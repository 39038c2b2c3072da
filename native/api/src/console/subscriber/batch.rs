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
    /// A sent message, sampled like `Routine`.
    Sent {
        /// Identifies the kind of message for sampling.
        kind_key: u64,
        /// Matches the message with its `Dropped` item.
        message_id: u64,
    },
    /// A dropped message, included only if its `Sent` item was.
    Dropped {
        /// The ID in the message's `Sent` item.
        message_id: u64,
    },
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
                Class::Sent {
                    kind_key: hash_of((incarnation, to, &content.kind, summary)),
                    message_id: hash_of((incarnation, serial)),
                }
            }
            ReportKind::Dropped { serial, .. } => Class::Dropped {
                message_id: hash_of((incarnation, serial)),
            },
            ReportKind::Event(view) => {
                let kind = &view.event.kind;
                // Sample appends with entries separately, or heartbeats would crowd out a single
                // write.
                let has_entries = matches!(kind, Kind::AcceptedAppend { new: 1.., .. });
                let kind_key = hash_of((
                    incarnation,
                    view.event.term,
                    discriminant(kind),
                    has_entries,
                ));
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

struct QueuedItem {
    created_at: u64,
    class: Class,
    json: Utf8Bytes,
}

/// The items queued for one subscriber. Times are microseconds on this process's clock.
#[derive(Default)]
pub struct SubscriberBatch {
    items: Vec<QueuedItem>,
    /// The total length of the items' JSON.
    bytes: usize,
    /// When the batch became non-empty. The oldest item cannot tell, because it may have been
    /// replaced.
    non_empty_since: Option<u64>,
    /// When the subscriber last requested a batch, by sending the text `next`.
    requested_at: u64,
    /// Whether a batch has been sent for that request. Nothing more is sent until the next request.
    is_request_answered: bool,
    /// The number of the current sampling window.
    window: u64,
    /// Maps the hash of each kind to the number of its items in this window. It also holds the hash
    /// of each included `Sent` message, so that a later `Dropped` item can find it.
    seen: BTreeMap<u64, usize>,
}

impl SubscriberBatch {
    /// Records that the subscriber has requested the next batch.
    pub fn request(&mut self, now: u64) {
        self.requested_at = now;
        self.is_request_answered = false;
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
        self.remove_superseded_by(class);
        if self.admits(class) {
            let text = text();
            self.bytes += text.len();
            self.non_empty_since.get_or_insert(now);
            self.items.push(QueuedItem {
                created_at: created_at.min(now),
                class,
                json: text,
            });
        }
    }

    /// A `Newest` item replaces the queued item of the same kind, so this removes the queued one.
    fn remove_superseded_by(&mut self, class: Class) {
        if matches!(class, Class::Newest(_))
            && let Some(index) = self.items.iter().rposition(|item| item.class == class)
        {
            self.bytes -= self.items.remove(index).json.len();
        }
    }

    /// Whether sampling includes an item of this class. The item counts toward the current window.
    fn admits(&mut self, class: Class) -> bool {
        match class {
            Class::Essential | Class::Newest(_) => true,
            Class::Routine(kind_key) => {
                self.sample(kind_key, /* limit */ 1, OBSERVE_QUEUED_ITEMS)
            }
            // Details matter more than routine items, so they may fill a longer queue.
            Class::Detail(kind_key) => {
                self.sample(kind_key, OBSERVE_DETAILS, 4 * OBSERVE_QUEUED_ITEMS)
            }
            Class::Sent {
                kind_key,
                message_id,
            } => {
                let is_included = self.sample(kind_key, /* limit */ 1, OBSERVE_QUEUED_ITEMS);
                if is_included {
                    // Remember the message, so that a report of its loss is included too.
                    self.seen.insert(message_id, 1);
                }
                is_included
            }
            Class::Dropped { message_id } => self.seen.remove(&message_id).is_some(),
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
        if self.is_request_answered {
            return None;
        }
        let ready_at = self.non_empty_since?.max(self.requested_at);
        Some((ready_at + 1).next_multiple_of(OBSERVE_BATCH_INTERVAL))
    }

    /// The text of the batch, if it is due.
    pub fn take(&mut self, now: u64) -> Option<String> {
        // An estimate for one line's timestamp and separators.
        const TIMESTAMP_BYTES: usize = 16;
        self.due().filter(|due| *due <= now)?;
        let mut lines = String::with_capacity(self.bytes + TIMESTAMP_BYTES * self.items.len());
        for item in self.items.drain(..) {
            let since_request = i128::from(item.created_at) - i128::from(self.requested_at);
            // Writing to a String cannot fail.
            let _ = writeln!(lines, "{since_request} {}", item.json);
        }
        self.bytes = 0;
        self.non_empty_since = None;
        self.is_request_answered = true;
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
        self.is_request_answered && now.saturating_sub(self.requested_at) > HISTORY_WINDOW
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000;

    /// Adds an item that was created at `now`.
    fn add(batch: &mut SubscriberBatch, now: u64, class: Class, text: &str) {
        batch.add(now, (class, now), || text.into());
    }

    /// Simulates one second with `rounds` rounds of routine items. The essential event "leads"
    /// follows in its last microsecond.
    fn busy_second(batch: &mut SubscriberBatch, begin: u64, rounds: u64) {
        let [sent_kind, routine_kind, state_kind] = [1, 2, 3];
        for round in 0..rounds {
            let now = begin + round * SECOND / rounds;
            // Message IDs and kinds share one map, so they must differ.
            let message_id = 100 + now;
            let sent = Class::Sent {
                kind_key: sent_kind,
                message_id,
            };
            add(batch, now, sent, "sent");
            add(batch, now, Class::Dropped { message_id }, "dropped");
            add(batch, now, Class::Routine(routine_kind), "routine");
            add(
                batch,
                now,
                Class::Newest(state_kind),
                &format!("state{now}"),
            );
        }
        add(batch, begin + SECOND - 1, Class::Essential, "leads");
    }

    #[test]
    fn batch_size_is_independent_of_load() {
        for rounds in [10, 10_000] {
            let mut batch = SubscriberBatch::default();
            batch.request(SECOND + 7);
            busy_second(&mut batch, SECOND, rounds);
            let last_round = 2 * SECOND - SECOND / rounds;
            // The batch holds the first routine item of each kind, the last state, and the
            // essential event. Each line starts with the item's time relative to the request, which
            // came 7 microseconds into the second.
            let state_time = last_round - SECOND - 7;
            let expected = format!(
                "-7 sent\n-7 dropped\n-7 routine\n{state_time} state{last_round}\n999992 leads\n"
            );
            assert_eq!(batch.take(2 * SECOND), Some(expected));
        }
    }

    #[test]
    fn newer_state_does_not_delay_the_batch() {
        let mut batch = SubscriberBatch::default();
        for now in [1, OBSERVE_BATCH_INTERVAL] {
            add(&mut batch, now, Class::Newest(1), "state");
        }
        assert!(batch.take(OBSERVE_BATCH_INTERVAL).is_some());
    }

    #[test]
    fn idle_subscriber_gets_all_essential_events_and_latest_state() {
        let mut batch = SubscriberBatch::default();
        // A new batch counts as requested at time 0.
        add(&mut batch, 0, Class::Essential, "hello");
        assert_eq!(batch.take(OBSERVE_BATCH_INTERVAL - 1), None, "not due yet");
        assert!(batch.take(OBSERVE_BATCH_INTERVAL).is_some());
        // The subscriber requests nothing for ten minutes, while the node stays busy.
        for second in 1..600 {
            busy_second(&mut batch, second * SECOND, 10);
            assert_eq!(batch.take((second + 1) * SECOND), None, "not asked for");
        }
        // After more than 600 seconds without a request, the subscriber counts as gone.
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
