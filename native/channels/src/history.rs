//! The last minutes of a node's events, kept in memory for a web UI that is opened afterwards.
//!
//! Each node records its own history. The supervisor of `raftwerk play` records that of every node,
//! because a node may have exited. The history holds significant events and periodic node states.
//! Recording takes constant time, and nothing is formatted until it is requested (see `state`). Each
//! kind of item has its own ring buffer and byte limit, so frequent items never evict an election, a start
//! or a membership change. The rings share [`EVENT_HISTORY_BYTES`] per node. Messages and routine
//! events have a separate limit (see `trace`).

mod state;
mod trace;

pub use state::{StateRecord, restore_omitted};

use crate::clock;
use crate::limits::{EVENT_HISTORY_BYTES, HISTORY_WINDOW};
use raftwerk_wire::observe::{Report, ReportKind, SupervisorEvent};
use raftwerk_wire::recording::{
    EventPriority, MAX_STATE_INTERVAL, RecordingItem, Window, is_election, priority,
};
use raftwerk_wire::view::{EntryView, EventView, NodeView};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};
use trace::Trace;

// The byte limit of each ring of an `EventHistory`.
const MILESTONE_BYTES: usize = EVENT_HISTORY_BYTES / 8 * 3;
const DETAIL_BYTES: usize = EVENT_HISTORY_BYTES / 8;
const RECENT_STATE_BYTES: usize = EVENT_HISTORY_BYTES / 8;
const OLDER_STATE_BYTES: usize = EVENT_HISTORY_BYTES / 8 * 3;
const FAULT_STATE_BYTES: usize = EVENT_HISTORY_BYTES / 8;

/// The interval between recorded node states, in microseconds.
const STATE_INTERVAL: u64 = 2_000_000;
/// The shorter interval after a milestone, such as an election.
const STATE_INTERVAL_AFTER_MILESTONE: u64 = 200_000;
/// States older than this, in microseconds, are thinned out to one per [`MAX_STATE_INTERVAL`].
const RECENT_STATE_AGE: u64 = 60_000_000;

/// One node's recent events and states. Times are microseconds on this process's clock.
#[derive(Default)]
pub struct EventHistory {
    /// Elections, leader and membership changes, and process starts and exits.
    milestones: Ring,
    /// Other significant events.
    details: Ring,
    /// The node states of the last minute.
    recent_states: Ring,
    /// A sample of the earlier states.
    older_states: Ring,
    /// States from just before a process exited, started or froze. Only the supervisor, the process
    /// of `raftwerk play` that runs the nodes, records them.
    faults: Ring,
    /// Raft messages and routine events.
    trace: Trace,
    /// When the last state was recorded.
    last_state: Option<u64>,
    /// Whether a milestone has occurred since that state.
    has_new_milestone: bool,
}

/// A queue of records, oldest first, with their total size.
#[derive(Default)]
struct Ring {
    items: VecDeque<Record>,
    bytes: usize,
}

struct Record {
    /// When the item was recorded, in microseconds on this process's clock.
    at: u64,
    /// The item's approximate size.
    bytes: usize,
    item: HistoryItem,
}

/// A recorded item, which is cheap to clone.
#[derive(Clone)]
pub enum HistoryItem {
    /// A node's reports are wrapped in `SupervisorEvent::Node`.
    Event(Arc<SupervisorEvent>),
    /// This node's own state.
    State(Arc<StateRecord>),
}

impl From<Report> for HistoryItem {
    fn from(report: Report) -> HistoryItem {
        HistoryItem::Event(Arc::new(SupervisorEvent::Node(Box::new(report))))
    }
}

impl EventHistory {
    /// Whether the next node state is due to be recorded.
    #[must_use]
    pub fn wants_state(&self, now: u64) -> bool {
        let interval = if self.has_new_milestone {
            STATE_INTERVAL_AFTER_MILESTONE
        } else {
            STATE_INTERVAL
        };
        self.last_state.is_none_or(|last| now >= last + interval)
    }

    /// Records a report in the ring for its kind. A state that is not due yet is dropped.
    pub fn report(&mut self, now: u64, report: &Report) {
        let to_item = || HistoryItem::from(report.clone());
        if matches!(&report.kind, ReportKind::Event(view) if is_election(&view.event.kind)) {
            // Treat the start of an election as a milestone, so that the node's state is recorded
            // soon: a replay in the web UI needs the logs from that moment. Later events of the
            // same election do not count, or a node that campaigns forever would flood the ring of
            // states.
            self.has_new_milestone |= !self.trace.is_in_election();
            self.trace.note_election(now);
        }
        match &report.kind {
            // A view is a report of the node's state.
            ReportKind::View(view) if self.wants_state(now) => {
                self.push_state(now, state_bytes(view), to_item());
            }
            ReportKind::Event(event) => match priority(&event.event.kind) {
                EventPriority::Milestone => {
                    self.has_new_milestone = true;
                    self.milestones.push(now, EVENT_BYTES, to_item());
                    self.milestones.evict(now, MILESTONE_BYTES);
                }
                EventPriority::Detail => {
                    self.details.push(now, EVENT_BYTES, to_item());
                    self.details.evict(now, DETAIL_BYTES);
                }
                EventPriority::Routine => self.trace.record(now, report),
            },
            ReportKind::Sent { .. } | ReportKind::Received { .. } => self.trace.record(now, report),
            // Fault injection has cut or restored links to peers.
            ReportKind::Cuts { .. } => {
                self.milestones.push(now, EVENT_BYTES, to_item());
                self.milestones.evict(now, MILESTONE_BYTES);
            }
            _ => {}
        }
    }

    /// Records this node's own state.
    pub fn record_state(&mut self, state: Arc<StateRecord>) {
        self.push_state(state.clock, state.bytes(), HistoryItem::State(state));
    }

    fn push_state(&mut self, now: u64, bytes: usize, state: HistoryItem) {
        self.last_state = Some(now);
        self.has_new_milestone = false;
        self.recent_states.push(now, bytes, state);
        self.thin_out_states(now);
    }

    /// Records an event that the supervisor of `raftwerk play` observed: a change of a node's
    /// process, or of the connection to it.
    pub fn record(&mut self, now: u64, item: SupervisorEvent) {
        let item = HistoryItem::Event(Arc::new(item));
        self.milestones.push(now, EVENT_BYTES, item);
        self.milestones.evict(now, MILESTONE_BYTES);
    }

    /// Records the node's last reported state when a fault occurs. Periodic states are seconds
    /// apart, and comparing logs from different seconds would suggest that entries were lost.
    pub fn before_fault(&mut self, reported_at: u64, report: &Report) {
        if let ReportKind::View(view) = &report.kind {
            let item = HistoryItem::from(report.clone());
            self.faults.push(reported_at, state_bytes(view), item);
            self.faults.evict(reported_at, FAULT_STATE_BYTES);
        }
    }

    /// Moves the recent states that have expired or no longer fit to the older ring, keeping one per
    /// [`MAX_STATE_INTERVAL`].
    fn thin_out_states(&mut self, now: u64) {
        let recent_since = now.saturating_sub(RECENT_STATE_AGE);
        while let Some(oldest) = self.recent_states.items.front()
            && (oldest.at < recent_since || self.recent_states.bytes > RECENT_STATE_BYTES)
            && let Some(record) = self.recent_states.pop()
        {
            let last = self.older_states.items.back().map(|last| last.at);
            if last.is_none_or(|last| record.at >= last + MAX_STATE_INTERVAL) {
                self.older_states.push(record.at, record.bytes, record.item);
            }
        }
        self.older_states.evict(now, OLDER_STATE_BYTES);
    }

    /// Returns the recorded items, unsorted, each with its age in microseconds. Raft messages and
    /// routine events are numerous, so they are included only if the client asked for a time
    /// `window`. Items outside that window are returned too, and the caller must drop them.
    #[must_use]
    pub fn select(&self, now: u64, window: Option<Window>) -> Vec<(u64, HistoryItem)> {
        let mut items = self.items(now);
        if window.is_some() {
            items.extend(self.trace.records().map(|record| record.aged(now)));
        }
        items
    }

    fn items(&self, now: u64) -> Vec<(u64, HistoryItem)> {
        let rings = [
            &self.milestones,
            &self.details,
            &self.older_states,
            &self.recent_states,
            &self.faults,
        ];
        let all = rings.into_iter().flat_map(|ring| &ring.items);
        all.map(|record| record.aged(now)).collect()
    }
}

impl Record {
    /// The item with its age in microseconds.
    fn aged(&self, now: u64) -> (u64, HistoryItem) {
        (now.saturating_sub(self.at), self.item.clone())
    }
}

impl Ring {
    fn push(&mut self, at: u64, bytes: usize, item: HistoryItem) {
        self.bytes += bytes;
        self.items.push_back(Record { at, bytes, item });
    }

    fn pop(&mut self) -> Option<Record> {
        let record = self.items.pop_front()?;
        self.bytes -= record.bytes;
        Some(record)
    }

    /// Evicts records that are older than the history window, and the oldest records while the ring
    /// exceeds `max_bytes`. The last record before the window stays, because it describes the state
    /// at the window's start.
    fn evict(&mut self, now: u64, max_bytes: usize) {
        let window_start = now.saturating_sub(HISTORY_WINDOW);
        // The oldest record is obsolete only if its successor is not newer than the window's start.
        // The newest record has no successor, so it always stays.
        while let Some(next) = self.items.get(1)
            && (next.at <= window_start || self.bytes > max_bytes)
        {
            self.pop();
        }
    }
}

/// One instant on both the monotonic and the wall clock. A history response gives each event's age
/// relative to this instant, from which the web UI computes the event's wall-clock time. URLs refer
/// to events by that time, so it must be the same in every response.
#[derive(Clone, Copy, Debug)]
pub struct Timestamp {
    /// Microseconds on this process's monotonic clock.
    pub clock: u64,
    /// Milliseconds since the Unix epoch.
    pub date: u64,
}

impl Timestamp {
    /// The current time. `date` holds only whole milliseconds, so both clocks are advanced to the
    /// wall clock's next millisecond, and still denote the same instant.
    #[must_use]
    pub fn now() -> Timestamp {
        let unix_time = SystemTime::now().duration_since(UNIX_EPOCH);
        let unix_time = unix_time.unwrap_or_default();
        let micros_to_next_milli = 1_000 - u64::from(unix_time.subsec_micros() % 1_000);
        Timestamp {
            clock: clock::now().0 + micros_to_next_milli,
            date: u64::try_from(unix_time.as_millis() + 1).unwrap_or(u64::MAX),
        }
    }
}

/// Converts `(age, item)` pairs to recording items, oldest first. This formats the states, so call
/// it on a background thread.
#[must_use]
pub fn sort_by_time(items: Vec<(u64, HistoryItem)>) -> Vec<RecordingItem> {
    let owned = |(age, item)| RecordingItem {
        age,
        item: match item {
            HistoryItem::Event(event) => Arc::unwrap_or_clone(event),
            HistoryItem::State(state) => SupervisorEvent::Node(Box::new(state.report(None))),
        },
    };
    let mut items: Vec<RecordingItem> = items.into_iter().map(owned).collect();
    items.sort_by_key(|item| std::cmp::Reverse(item.age));
    items
}

/// The approximate size of an event. The 128 bytes allow for its lists of nodes.
const EVENT_BYTES: usize = size_of::<Record>() + size_of::<Report>() + size_of::<EventView>() + 128;

/// The approximate size of a node state. The constant allows for its other heap data.
fn state_bytes(view: &NodeView) -> usize {
    let entries = view.log.entries.iter().map(EntryView::bytes);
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
