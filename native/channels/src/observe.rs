//! The observe stream of a node: a ring buffer of numbered items, and the latest view.
//!
//! Producers never wait. Each subscriber reads the ring at its own pace, from the last number that
//! it has seen. One that falls behind the ring is disconnected by its own task (see `observe` in
//! `raftwerk_api`). So no subscriber can slow the node down, and none needs a queue of its own.
//!
//! Items are produced only while there are subscribers, and briefly afterwards, so that a
//! reconnecting subscriber sees no gap. For later subscribers, the node always records significant
//! events (see `history`).
//!
//! A subscriber that displays nothing can ask for a thin stream. While all of them do, the node
//! produces only the items that it records anyway, and compact states instead of views.

use crate::clock;
use crate::history::{EventHistory, HistoryItem, StateRecord};
use crate::limits::{OBSERVE_BATCH, OBSERVE_LINGER, OBSERVE_RETAINED_ITEMS, OBSERVE_SUBSCRIBERS};
use crate::metrics::Metrics;
use parking_lot::Mutex;
use raftwerk_core::{Entry, Time};
use raftwerk_wire::observe::{Report, ReportKind};
use raftwerk_wire::recording::Window;
use raftwerk_wire::view::NodeView;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use tokio::sync::watch;

/// What a replica reports to the web UI: a live stream of numbered items (the observe stream), and
/// a history of significant events for clients that connect later.
pub struct Observer {
    node: u64,
    /// Identifies this run of the process.
    boot: u64,
    ring: Mutex<Ring>,
    history: Mutex<EventHistory>,
    records_history: bool,
    /// The number of the newest item, announced once per loop iteration.
    head: watch::Sender<u64>,
    /// The latest report of the node's state. Each one replaces the previous one.
    view: watch::Sender<Option<LatestState>>,
    subscribers: AtomicU64,
    /// The subscribers that have not asked for a thin stream.
    viewers: AtomicU64,
    /// When the last subscriber left, in microseconds on the node's clock, or 0.
    last_unsubscribe: AtomicU64,
    /// See [`Observer::marker`].
    marker: AtomicU64,
    metrics: Arc<Metrics>,
}

struct Ring {
    items: VecDeque<Arc<Report>>,
    /// Number of the newest item.
    newest: u64,
}

/// For whom a replica produces reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Audience {
    /// Only its own history.
    Nobody,
    /// Also subscribers that copy the history, such as the supervisor of `raftwerk play`.
    Recorders,
    /// At least one subscriber that wants every report.
    Viewers,
}

/// The node's state, as it was last published.
#[derive(Clone)]
pub enum LatestState {
    /// Formatted once for all of [`Audience::Viewers`].
    View(Arc<Report>),
    /// Not yet formatted, for [`Audience::Recorders`].
    Record(Arc<StateRecord>),
}

/// The result of [`Observer::after`].
#[derive(Debug, PartialEq)]
pub enum ItemsAfter {
    /// The next items. Empty if there is nothing new.
    Items(Vec<Arc<Report>>),
    /// The next items have already been evicted.
    Gap {
        /// First number missing.
        from: u64,
        /// Last number missing.
        to: u64,
    },
}

/// A subscription, which ends when this is dropped.
pub struct Subscription {
    observer: Arc<Observer>,
    is_thin: bool,
    /// Changes when there are new items, or the marker rises.
    pub head: watch::Receiver<u64>,
    /// The newest view.
    pub view: watch::Receiver<Option<LatestState>>,
}

impl Observer {
    /// Creates an empty stream. `boot` identifies this run of the process.
    #[must_use]
    pub fn new(node: u64, boot: u64, metrics: Arc<Metrics>) -> Observer {
        Observer {
            node,
            boot,
            ring: Mutex::new(Ring {
                items: VecDeque::new(),
                newest: 0,
            }),
            history: Mutex::default(),
            records_history: true,
            head: watch::Sender::new(0),
            view: watch::Sender::new(None),
            subscribers: AtomicU64::new(0),
            viewers: AtomicU64::new(0),
            last_unsubscribe: AtomicU64::new(0),
            marker: AtomicU64::new(0),
            metrics,
        }
    }

    /// Disables the event history, which would use too much memory on a node with many ranges.
    #[must_use]
    pub fn without_history(self) -> Observer {
        Observer {
            records_history: false,
            ..self
        }
    }

    /// The boot ID of this process.
    #[must_use]
    pub fn boot(&self) -> u64 {
        self.boot
    }

    /// The log index with which to [redact](crate::redaction) reports before they are sent, or 0.
    #[must_use]
    pub fn marker(&self) -> u64 {
        self.marker.load(SeqCst)
    }

    /// Raises [`Observer::marker`].
    pub fn on_marker(&self, index: u64) {
        if self.marker.fetch_max(index, SeqCst) < index {
            // The supervisor redacts its own history, and must not wait for the next report.
            self.head.send_modify(|_| {});
        }
    }

    /// The current audience. A subscriber that left less than `OBSERVE_LINGER` ago may reconnect, and
    /// counts as a viewer. Once that time has passed, this call also frees the items that nobody reads.
    #[must_use]
    pub fn audience(&self, now: Time) -> Audience {
        if self.viewers.load(SeqCst) > 0 {
            return Audience::Viewers;
        }
        // This is 0 if nobody has subscribed yet, or if the items have already been freed.
        let last_unsubscribe = self.last_unsubscribe.load(SeqCst);
        let is_lingering =
            u128::from(now.since(Time(last_unsubscribe)).0) < OBSERVE_LINGER.as_micros();
        if last_unsubscribe > 0 && is_lingering {
            return Audience::Viewers;
        }
        if self.subscribers.load(SeqCst) > 0 {
            return Audience::Recorders;
        }
        if last_unsubscribe > 0 {
            // No subscriber has reconnected, so free the items.
            self.last_unsubscribe.store(0, SeqCst);
            self.ring.lock().items = VecDeque::new();
        }
        Audience::Nobody
    }

    /// Adds an item to the stream, and returns its number. `kind` builds the item from that number.
    /// Subscribers are not woken until [`Observer::announce`], which may follow several items.
    pub fn push(&self, kind: impl FnOnce(u64) -> ReportKind) -> u64 {
        self.append(kind).number
    }

    /// Like [`Observer::push`], but also adds the item to the event history if it is significant.
    pub fn push_and_record(&self, kind: impl FnOnce(u64) -> ReportKind) {
        self.add_to_history(&self.append(kind));
    }

    fn append(&self, kind: impl FnOnce(u64) -> ReportKind) -> Arc<Report> {
        let mut ring = self.ring.lock();
        ring.newest += 1;
        let number = ring.newest;
        let item = Arc::new(self.report(number, kind(number)));
        ring.items.push_back(Arc::clone(&item));
        if ring.items.len() > OBSERVE_RETAINED_ITEMS {
            ring.items.pop_front();
        }
        item
    }

    /// Adds a report to the event history, if it is significant.
    pub fn record(&self, kind: ReportKind) {
        self.add_to_history(&self.unnumbered_report(kind));
    }

    fn add_to_history(&self, report: &Report) {
        if self.records_history {
            self.history.lock().report(report.clock, report);
        }
    }

    /// Whether the next node state is due for the event history.
    #[must_use]
    pub fn wants_state(&self, now: Time) -> bool {
        self.records_history && self.history.lock().wants_state(now.0)
    }

    /// A record of the node's current `view`, which has no log entries, and the `tail` of its log.
    #[must_use]
    pub fn state(
        &self,
        view: NodeView,
        tail: &[Entry],
        previous: Option<&StateRecord>,
    ) -> StateRecord {
        StateRecord::new((self.node, self.boot), clock::now().0, view, tail, previous)
    }

    /// Adds a state to the event history. Call this when [`Observer::wants_state`].
    pub fn record_state(&self, state: Arc<StateRecord>) {
        self.history.lock().record_state(state);
    }

    /// The unordered items of the event history, each with its age in microseconds.
    #[must_use]
    pub fn history(&self, now: u64, window: Option<Window>) -> Vec<(u64, HistoryItem)> {
        self.history.lock().select(now, window)
    }

    /// Adds an item to the stream and wakes the subscribers, if there are any. This is for callers
    /// outside the event loop, which cannot rely on the loop's next [`Observer::announce`].
    pub fn push_now(&self, kind: ReportKind) {
        let is_wanted = match self.audience(clock::now()) {
            Audience::Nobody => false,
            Audience::Recorders => !matches!(kind, ReportKind::Dropped { .. }),
            Audience::Viewers => true,
        };
        if is_wanted {
            self.push(|_| kind);
            self.announce();
        }
    }

    /// Wakes the subscribers if items were added since the last call.
    pub fn announce(&self) {
        let newest = self.ring.lock().newest;
        self.head
            .send_if_modified(|head| std::mem::replace(head, newest) != newest);
    }

    /// Publishes the node's state. Subscribers that were busy see only the newest.
    pub fn publish_state(&self, state: LatestState) {
        self.view.send_replace(Some(state));
    }

    /// Wraps an item with this node's ID, boot ID and clock.
    #[must_use]
    pub fn report(&self, number: u64, kind: ReportKind) -> Report {
        Report {
            node: self.node,
            boot: self.boot,
            number,
            clock: clock::now().0,
            kind,
        }
    }

    /// Wraps an item that is not part of the resumable stream. Its number is 0, and stream items
    /// count from 1.
    #[must_use]
    pub fn unnumbered_report(&self, kind: ReportKind) -> Report {
        self.report(0, kind)
    }

    /// Number of the newest item.
    #[must_use]
    pub fn newest(&self) -> u64 {
        self.ring.lock().newest
    }

    /// The items that follow the one with the number `last_seen`, at most [`OBSERVE_BATCH`].
    #[must_use]
    pub fn after(&self, last_seen: u64) -> ItemsAfter {
        let ring = self.ring.lock();
        let retained = ring.items.len() as u64;
        let oldest = ring.newest - retained + 1;
        if last_seen >= ring.newest {
            return ItemsAfter::Items(Vec::new());
        }
        if last_seen + 1 < oldest {
            return ItemsAfter::Gap {
                from: last_seen + 1,
                to: oldest - 1,
            };
        }
        let skip = usize::try_from(last_seen + 1 - oldest).unwrap_or(usize::MAX);
        ItemsAfter::Items(
            ring.items
                .iter()
                .skip(skip)
                .take(OBSERVE_BATCH)
                .cloned()
                .collect(),
        )
    }

    /// Adds a subscriber; `None` when there are too many.
    #[must_use]
    pub fn subscribe(self: &Arc<Self>) -> Option<Subscription> {
        let count = self.subscribers.fetch_add(1, SeqCst) + 1;
        self.viewers.fetch_add(1, SeqCst);
        self.metrics.observers.set(count);
        let observer = Arc::clone(self);
        let head = self.head.subscribe();
        let view = self.view.subscribe();
        let subscription = Subscription {
            observer,
            is_thin: false,
            head,
            view,
        };
        // Above the limit, dropping the subscription undoes the increment.
        (count <= OBSERVE_SUBSCRIBERS as u64).then_some(subscription)
    }
}

impl Subscription {
    /// Switches between the thin and the full stream.
    pub fn set_thin(&mut self, is_thin: bool) {
        if is_thin && !self.is_thin {
            self.observer.viewers.fetch_sub(1, SeqCst);
        } else if !is_thin && self.is_thin {
            self.observer.viewers.fetch_add(1, SeqCst);
        }
        self.is_thin = is_thin;
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        let observer = &self.observer;
        // The time is at least 1, because 0 means that no subscriber has left recently.
        observer
            .last_unsubscribe
            .store(clock::now().0.max(1), SeqCst);
        let before = observer.subscribers.fetch_sub(1, SeqCst);
        observer.metrics.observers.set(before - 1);
        if !self.is_thin {
            observer.viewers.fetch_sub(1, SeqCst);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::Span;
    use std::assert_matches;

    const NODE: u64 = 1;
    const BOOT: u64 = 9;

    /// An arbitrary item for the stream.
    fn item(number: u64) -> ReportKind {
        ReportKind::Cuts { to: vec![number] }
    }

    #[test]
    fn ring_is_bounded_and_reports_gaps() {
        let observer = Arc::new(Observer::new(NODE, BOOT, Arc::default()));
        assert_eq!(observer.after(0), ItemsAfter::Items(Vec::new()));
        let retained = OBSERVE_RETAINED_ITEMS as u64;
        for n in 1..=retained + 10 {
            assert_eq!(observer.push(item), n);
        }
        assert_eq!(observer.after(0), ItemsAfter::Gap { from: 1, to: 10 });
        let ItemsAfter::Items(items) = observer.after(10) else {
            panic!("the items should be retained")
        };
        assert_eq!(
            (items.len(), items[0].number, items[0].boot),
            (OBSERVE_BATCH, 11, BOOT)
        );
        let ItemsAfter::Items(items) = observer.after(retained + 9) else {
            panic!("the items should be retained")
        };
        assert_eq!((items.len(), items[0].number), (1, retained + 10));
        assert_eq!(observer.after(retained + 10), ItemsAfter::Items(Vec::new()));
        assert_eq!(observer.after(u64::MAX), ItemsAfter::Items(Vec::new()));
    }

    #[test]
    fn stays_observed_briefly_after_the_last_subscriber() {
        let observer = Arc::new(Observer::new(NODE, BOOT, Arc::default()));
        assert_eq!(observer.audience(clock::now()), Audience::Nobody);
        let subscriptions: Vec<_> = (0..OBSERVE_SUBSCRIBERS)
            .map(|_| observer.subscribe().expect("below the subscriber limit"))
            .collect();
        assert!(observer.subscribe().is_none());
        assert_eq!(observer.audience(clock::now()), Audience::Viewers);
        drop(subscriptions);
        // This subscription is dropped at once, which starts the linger time.
        assert!(observer.subscribe().is_some());
        let now = clock::now();
        observer.push(item);
        assert_eq!(observer.audience(now), Audience::Viewers);
        assert_matches!(observer.after(0), ItemsAfter::Items(items) if items.len() == 1);
        // Eleven seconds later, `OBSERVE_LINGER` has passed, so the items are freed.
        assert_eq!(observer.audience(now + Span(11_000_000)), Audience::Nobody);
        assert_eq!(observer.after(0), ItemsAfter::Gap { from: 1, to: 1 });
    }

    #[test]
    fn thin_subscriber_is_no_viewer_and_keeps_its_items() {
        let observer = Arc::new(Observer::new(NODE, BOOT, Arc::default()));
        let mut recorder = observer.subscribe().unwrap();
        recorder.set_thin(true);
        assert_eq!(observer.audience(clock::now()), Audience::Recorders);
        observer.push_now(item(1));
        observer.push_now(ReportKind::Dropped {
            serial: 1,
            to: 2,
            reason: String::new(),
        });
        assert_eq!(observer.newest(), 1);
        observer.on_marker(5);
        recorder.head.mark_unchanged();
        observer.on_marker(6);
        assert!(recorder.head.has_changed().unwrap());

        // A viewer comes and goes.
        drop(observer.subscribe());
        assert_eq!(observer.audience(clock::now()), Audience::Viewers);
        let later = clock::now() + Span(11_000_000);
        assert_eq!(observer.audience(later), Audience::Recorders);
        assert_matches!(observer.after(0), ItemsAfter::Items(items) if items.len() == 1);
        recorder.set_thin(false);
        assert_eq!(observer.audience(later), Audience::Viewers);
    }
}
