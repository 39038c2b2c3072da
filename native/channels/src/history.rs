//! The last minutes, kept in memory for a page that is opened after something has happened.
//!
//! A node keeps its own; the supervisor of `raftwerk play` keeps those of all nodes, which may have
//! ended. Record are events that matter and, now and then, the whole state. Keeping something takes
//! constant time, and nothing is serialised before somebody asks. Each kind has a ring with a limit
//! in bytes, so that what is frequent never pushes out an election, a leader, a start or a change of
//! members: [`EVENT_HISTORY_BYTES`] for a node in all. Messages and routine events have their own limit (see
//! `trace`).

mod trace;

use crate::clock;
use crate::limits::{EVENT_HISTORY_BYTES, HISTORY_WINDOW};
use raftwerk_wire::observe::{Report, ReportKind, SupervisorEvent};
use raftwerk_wire::recording::{
    EventPriority, MAX_STATE_INTERVAL, RecordingItem, Window, is_election, priority,
};
use raftwerk_wire::view::{EventView, NodeView};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};
use trace::Trace;

/// Time between two states of the last minute, if nothing of note happens (microseconds).
const PAUSE: u64 = 2_000_000;
/// After a turn of events the new state is kept soon.
const SOON: u64 = 200_000;
/// After this time only one state in [`MAX_STATE_INTERVAL`] is still kept.
const FRESH: u64 = 60_000_000;

/// What was kept. Times are microseconds of the clock of this process.
#[derive(Default)]
pub struct EventHistory {
    /// Elections, leaders, members, starts and ends.
    turns: Ring,
    /// Other events that matter.
    details: Ring,
    /// States of the last minute, and a few of those before.
    fresh: Ring,
    old: Ring,
    /// States from just before a process ended, began or stood still; only a supervisor knows when.
    faults: Ring,
    trace: Trace,
    /// When the last state was kept.
    last_state: Option<u64>,
    /// There was a turn since.
    turned: bool,
}

#[derive(Default)]
struct Ring {
    items: VecDeque<Record>,
    bytes: usize,
}

struct Record {
    at: u64,
    bytes: usize,
    item: Arc<SupervisorEvent>,
}

impl EventHistory {
    /// Whether it is time to keep the state of the node again.
    #[must_use]
    pub fn wants_state(&self, now: u64) -> bool {
        let pause = if self.turned { SOON } else { PAUSE };
        self.last_state.is_none_or(|last| now >= last + pause)
    }

    /// Keeps a report if it is worth it.
    pub fn report(&mut self, now: u64, report: &Report) {
        let keep = || Arc::new(SupervisorEvent::Node(Box::new(report.clone())));
        if matches!(&report.kind, ReportKind::Event(view) if is_election(&view.event.kind)) {
            // A replay needs the logs as they were. A node that campaigns forever must not flood the ring.
            self.turned |= !self.trace.is_in_election();
            self.trace.note_election(now);
        }
        match &report.kind {
            ReportKind::View(view) if self.wants_state(now) => {
                (self.last_state, self.turned) = (Some(now), false);
                self.fresh.push(now, state_bytes(view), keep());
                self.grow_old(now);
            }
            ReportKind::Event(event) => match priority(&event.event.kind) {
                EventPriority::Milestone => {
                    self.turned = true;
                    self.turns.push(now, EVENT_BYTES, keep());
                    self.turns.forget(now, EVENT_HISTORY_BYTES / 2);
                }
                EventPriority::Detail => {
                    self.details.push(now, EVENT_BYTES, keep());
                    self.details.forget(now, EVENT_HISTORY_BYTES / 8);
                }
                EventPriority::Routine => self.trace.record(now, report),
            },
            ReportKind::Sent { .. } | ReportKind::Received { .. } => self.trace.record(now, report),
            ReportKind::Cuts { .. } => {
                self.turns.push(now, EVENT_BYTES, keep());
                self.turns.forget(now, EVENT_HISTORY_BYTES / 2);
            }
            _ => {}
        }
    }

    /// Keeps what a supervisor knows itself: a process, or its connection to a node.
    pub fn record(&mut self, now: u64, item: SupervisorEvent) {
        self.turns.push(now, EVENT_BYTES, Arc::new(item));
        self.turns.forget(now, EVENT_HISTORY_BYTES / 2);
    }

    /// Keeps the state that the node had reported last when a fault happened. The other states are
    /// seconds apart, and logs of different seconds look as if entries were lost.
    pub fn before_fault(&mut self, reported: u64, report: &Report) {
        if let ReportKind::View(view) = &report.kind {
            let item = SupervisorEvent::Node(Box::new(report.clone()));
            self.faults
                .push(reported, state_bytes(view), Arc::new(item));
            self.faults.forget(reported, EVENT_HISTORY_BYTES / 8);
        }
    }

    fn grow_old(&mut self, now: u64) {
        let limit = now.saturating_sub(FRESH);
        while self.fresh.items.front().is_some_and(|kept| kept.at < limit)
            && let Some(kept) = self.fresh.pop()
        {
            let last = self.old.items.back().map(|last| last.at);
            if last.is_none_or(|last| kept.at >= last + MAX_STATE_INTERVAL) {
                self.old.push(kept.at, kept.bytes, kept.item);
            }
        }
        self.fresh.forget(now, EVENT_HISTORY_BYTES / 8);
        self.old.forget(now, EVENT_HISTORY_BYTES / 4);
    }

    /// The items for a response, in no order, with their ages. Messages and routine events are only
    /// included for a `window`.
    #[must_use]
    pub fn select(&self, now: u64, window: Option<Window>) -> Vec<(u64, Arc<SupervisorEvent>)> {
        let mut items = self.items(now);
        if window.is_some() {
            items.extend(self.trace.records().map(|record| record.aged(now)));
        }
        items
    }

    fn items(&self, now: u64) -> Vec<(u64, Arc<SupervisorEvent>)> {
        let rings = [
            &self.turns,
            &self.details,
            &self.old,
            &self.fresh,
            &self.faults,
        ];
        let all = rings.into_iter().flat_map(|ring| &ring.items);
        all.map(|record| record.aged(now)).collect()
    }
}

impl Record {
    fn aged(&self, now: u64) -> (u64, Arc<SupervisorEvent>) {
        (now.saturating_sub(self.at), Arc::clone(&self.item))
    }
}

impl Ring {
    fn push(&mut self, at: u64, bytes: usize, item: Arc<SupervisorEvent>) {
        self.bytes += bytes;
        self.items.push_back(Record { at, bytes, item });
    }

    fn pop(&mut self) -> Option<Record> {
        let kept = self.items.pop_front()?;
        self.bytes -= kept.bytes;
        Some(kept)
    }

    /// Drops what is too old, and the oldest while there is more than these bytes. What was last
    /// before the limit still held after it, and stays.
    fn forget(&mut self, now: u64, most: usize) {
        let limit = now.saturating_sub(HISTORY_WINDOW);
        while let Some(next) = self.items.get(1)
            && (next.at <= limit || self.bytes > most)
        {
            self.pop();
        }
    }
}

/// The moment from which the ages in an answer count, on both clocks. Links name moments by their
/// date, so every answer must give an event the same one, however long it takes to collect.
#[derive(Clone, Copy, Debug)]
pub struct Timestamp {
    /// Microseconds of the clock of this process.
    pub clock: u64,
    /// Milliseconds since 1970.
    pub date: u64,
}

impl Timestamp {
    /// The end of the present millisecond.
    #[must_use]
    pub fn now() -> Timestamp {
        let since = SystemTime::now().duration_since(UNIX_EPOCH);
        let since = since.unwrap_or_default();
        Timestamp {
            clock: clock::now().0 + 1_000 - u64::from(since.subsec_micros() % 1_000),
            date: u64::try_from(since.as_millis() + 1).unwrap_or(u64::MAX),
        }
    }
}

/// Puts items in order, the oldest first.
#[must_use]
pub fn sort_by_time(items: Vec<(u64, Arc<SupervisorEvent>)>) -> Vec<RecordingItem> {
    let owned = |(age, item)| RecordingItem {
        age,
        item: Arc::unwrap_or_clone(item),
    };
    let mut items: Vec<RecordingItem> = items.into_iter().map(owned).collect();
    items.sort_by_key(|item| u64::MAX - item.age);
    items
}

/// Bytes of an event, about: the lists in it are as long as the cluster is large.
const EVENT_BYTES: usize = size_of::<Record>() + size_of::<Report>() + size_of::<EventView>() + 128;

/// Bytes of a state, about.
fn state_bytes(view: &NodeView) -> usize {
    let entries = view.log.entries.iter();
    let entries = entries.map(|entry| size_of_val(entry) + entry.kind.len() + entry.text.len());
    let keys = view.store.items.iter();
    let keys = keys.map(|item| size_of_val(item) + item.key.len() + item.value.len());
    size_of::<NodeView>()
        + size_of_val(view.peers.as_slice())
        + entries.sum::<usize>()
        + keys.sum::<usize>()
        + 1_024
}

#[cfg(test)]
mod tests;
