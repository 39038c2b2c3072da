//! The observe stream of a node: a ring of numbered items, and the newest view.
//!
//! A producer pushes an item and goes on. Subscribers read from the ring at their own pace, each
//! from the number that it has reached. A subscriber that falls behind the ring is dropped by its
//! own task (see `observe` in `raftwerk_api`). So no subscriber can slow the node down (trap D11), and none
//! needs a queue of its own.
//!
//! Items are made only while there are subscribers, and a little longer, so that one that
//! reconnects has no gap. For those who come later, the node always keeps the little that matters
//! (see `past`).

use crate::clock;
use crate::history::EventHistory;
use crate::limits::{OBSERVE_BATCH, OBSERVE_LINGER, OBSERVE_RETAINED_ITEMS, OBSERVE_SUBSCRIBERS};
use crate::metrics::Metrics;
use raftwerk_core::Time;
use raftwerk_wire::observe::{Report, ReportKind, SupervisorEvent};
use raftwerk_wire::recording::Window;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::watch;

/// The ring and its subscribers.
pub struct Observer {
    node: u64,
    boot: u64,
    ring: Mutex<Ring>,
    past: Mutex<EventHistory>,
    keeps_past: bool,
    /// Number of the newest item, announced once per turn.
    head: watch::Sender<u64>,
    view: watch::Sender<Option<Arc<Report>>>,
    subscribers: AtomicU64,
    /// When the last subscriber left, in microseconds of the node's clock; 0: never.
    left: AtomicU64,
    metrics: Arc<Metrics>,
}

struct Ring {
    items: VecDeque<Arc<Report>>,
    /// Number of the newest item.
    newest: u64,
}

/// The items that follow a number.
#[derive(Debug, PartialEq)]
pub enum ItemsAfter {
    /// These follow directly; empty when there is nothing new.
    Items(Vec<Arc<Report>>),
    /// The first of these is not the next one: those before it are no longer kept.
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
    /// Changes when there are new items.
    pub head: watch::Receiver<u64>,
    /// The newest view.
    pub view: watch::Receiver<Option<Arc<Report>>>,
}

impl Observer {
    /// An empty ring. `boot` identifies this life of the node.
    #[must_use]
    pub fn new(node: u64, boot: u64, metrics: Arc<Metrics>) -> Observer {
        Observer {
            node,
            boot,
            ring: Mutex::new(Ring {
                items: VecDeque::new(),
                newest: 0,
            }),
            past: Mutex::default(),
            keeps_past: true,
            head: watch::Sender::new(0),
            view: watch::Sender::new(None),
            subscribers: AtomicU64::new(0),
            left: AtomicU64::new(0),
            metrics,
        }
    }

    /// Keeps nothing for those who come later: a node may have many ranges.
    #[must_use]
    pub fn without_history(self) -> Observer {
        Observer {
            keeps_past: false,
            ..self
        }
    }

    /// The number of this life of the process.
    #[must_use]
    pub fn boot(&self) -> u64 {
        self.boot
    }

    /// Whether there are subscribers, or were a moment ago.
    #[must_use]
    pub fn is_observed(&self, now: Time) -> bool {
        if self.subscribers.load(SeqCst) > 0 {
            return true;
        }
        let left = self.left.load(SeqCst);
        let soon = u128::from(now.since(Time(left)).0) < OBSERVE_LINGER.as_micros();
        if left > 0 && !soon {
            // No subscriber came back for the items.
            self.left.store(0, SeqCst);
            self.ring().items = VecDeque::new();
        }
        left > 0 && soon
    }

    /// Adds an item; `kind` is given its number, which is returned. Call [`Observer::announce`]
    /// afterwards, once for any number of items.
    pub fn push(&self, kind: impl FnOnce(u64) -> ReportKind) -> u64 {
        self.append(kind).number
    }

    /// Does both [`Observer::push`] and [`Observer::record`].
    pub fn push_and_keep(&self, kind: impl FnOnce(u64) -> ReportKind) {
        self.keep_report(&self.append(kind));
    }

    fn append(&self, kind: impl FnOnce(u64) -> ReportKind) -> Arc<Report> {
        let mut ring = self.ring();
        ring.newest += 1;
        let number = ring.newest;
        let item = Arc::new(self.report(number, kind(number)));
        ring.items.push_back(Arc::clone(&item));
        if ring.items.len() > OBSERVE_RETAINED_ITEMS {
            ring.items.pop_front();
        }
        item
    }

    /// Keeps a report for those who come later, if it is worth it.
    pub fn record(&self, kind: ReportKind) {
        self.keep_report(&self.report(0, kind));
    }

    fn keep_report(&self, report: &Report) {
        if self.keeps_past {
            self.past().report(report.clock, report);
        }
    }

    /// Whether it is time to keep the state of the node again.
    #[must_use]
    pub fn wants_state(&self, now: Time) -> bool {
        self.keeps_past && self.past().wants_state(now.0)
    }

    /// What was kept in the last minutes, in no order, with its age in microseconds.
    #[must_use]
    pub fn history(&self, now: u64, window: Option<Window>) -> Vec<(u64, Arc<SupervisorEvent>)> {
        self.past().select(now, window)
    }

    /// Adds an item and announces it, if anybody watches: for those outside the loop.
    pub fn push_now(&self, kind: ReportKind) {
        if self.is_observed(clock::now()) {
            self.push(|_| kind);
            self.announce();
        }
    }

    /// Wakes subscribers.
    pub fn announce(&self) {
        let newest = self.ring().newest;
        self.head
            .send_if_modified(|head| std::mem::replace(head, newest) != newest);
    }

    /// Publishes a view; subscribers that were busy see only the newest.
    pub fn publish_view(&self, view: ReportKind) {
        self.view.send_replace(Some(Arc::new(self.report(0, view))));
    }

    /// An item with the envelope of this node.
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

    /// Number of the newest item.
    #[must_use]
    pub fn newest(&self) -> u64 {
        self.ring().newest
    }

    /// Items after a number, at most [`OBSERVE_BATCH`].
    #[must_use]
    pub fn after(&self, number: u64) -> ItemsAfter {
        let ring = self.ring();
        let kept = ring.items.len() as u64;
        let first = ring.newest - kept + 1;
        if number >= ring.newest {
            return ItemsAfter::Items(Vec::new());
        }
        if number + 1 < first {
            return ItemsAfter::Gap {
                from: number + 1,
                to: first - 1,
            };
        }
        let skip = usize::try_from(number + 1 - first).unwrap_or(usize::MAX);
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
        self.metrics.observers.set(count);
        let observer = Arc::clone(self);
        let (head, view) = (self.head.subscribe(), self.view.subscribe());
        let subscription = Subscription {
            observer,
            head,
            view,
        };
        (count <= OBSERVE_SUBSCRIBERS as u64).then_some(subscription)
    }

    fn ring(&self) -> MutexGuard<'_, Ring> {
        self.ring.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn past(&self) -> MutexGuard<'_, EventHistory> {
        self.past.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        let observer = &self.observer;
        observer.left.store(clock::now().0.max(1), SeqCst);
        let before = observer.subscribers.fetch_sub(1, SeqCst);
        observer.metrics.observers.set(before - 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kind(to: u64) -> ReportKind {
        ReportKind::Cuts { to: vec![to] }
    }

    #[test]
    fn the_ring_is_bounded_and_gaps_are_told() {
        let observer = Arc::new(Observer::new(1, 9, Arc::default()));
        assert_eq!(observer.after(0), ItemsAfter::Items(Vec::new()));
        let kept = OBSERVE_RETAINED_ITEMS as u64;
        for n in 1..=kept + 10 {
            assert_eq!(observer.push(kind), n);
        }
        assert_eq!(observer.after(0), ItemsAfter::Gap { from: 1, to: 10 });
        let ItemsAfter::Items(items) = observer.after(10) else {
            panic!("they are kept")
        };
        assert_eq!(
            (items.len(), items[0].number, items[0].boot),
            (OBSERVE_BATCH, 11, 9)
        );
        let ItemsAfter::Items(items) = observer.after(kept + 9) else {
            panic!("they are kept")
        };
        assert_eq!((items.len(), items[0].number), (1, kept + 10));
        assert_eq!(observer.after(kept + 10), ItemsAfter::Items(Vec::new()));
        assert_eq!(observer.after(u64::MAX), ItemsAfter::Items(Vec::new()));
    }

    #[test]
    fn it_is_wanted_while_somebody_watches_and_a_little_longer() {
        let observer = Arc::new(Observer::new(1, 9, Arc::default()));
        assert!(!observer.is_observed(clock::now()));
        let subscriptions: Vec<_> = (0..OBSERVE_SUBSCRIBERS)
            .map(|_| observer.subscribe().expect("room"))
            .collect();
        assert!(observer.subscribe().is_none());
        assert!(observer.is_observed(clock::now()));
        drop(subscriptions);
        assert!(observer.subscribe().is_some());
        let now = clock::now();
        observer.push(kind);
        assert!(observer.is_observed(now));
        assert!(matches!(observer.after(0), ItemsAfter::Items(items) if items.len() == 1));
        assert!(!observer.is_observed(now + raftwerk_core::Span(11_000_000)));
        assert_eq!(observer.after(0), ItemsAfter::Gap { from: 1, to: 1 });
    }
}
