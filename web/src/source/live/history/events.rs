//! One node's event history. Each importance level has its own ring buffer, so that a flood of
//! routine events cannot evict important ones.

use super::Gap;
use raftwerk_core::trace::Kind;
use raftwerk_wire::recording::{EventPriority, priority};
use raftwerk_wire::view::EventView;
use std::collections::VecDeque;
use std::rc::Rc;

/// Limits for each ring buffer.
pub const MAX_EVENTS: usize = 4_000;
pub const MAX_BYTES: usize = 1 << 20;

/// The number of ring buffers: state transitions, details and routine events, in that order.
pub const LEVELS: usize = 3;
const TRANSITIONS: usize = 0;
const DETAILS: usize = 1;
const ROUTINE: usize = 2;

/// Whether a live cluster produces this event constantly, at least under load.
#[must_use]
pub fn is_routine(kind: &Kind) -> bool {
    priority(kind) == EventPriority::Routine
        || matches!(kind, Kind::SnapshotTaken { .. } | Kind::Trimmed { .. })
}

/// An event with its timestamp. In a live cluster, the timestamp is also its timeline position (`step`).
#[derive(Clone, Debug)]
pub struct EventRecord {
    /// Browser time in microseconds.
    pub at: u64,
    pub event: Rc<EventView>,
}

/// The events of one node. Each priority has its own ring buffer, so that routine events cannot
/// evict important ones.
#[derive(Default)]
pub struct EventLog {
    rings: [Ring; LEVELS],
}

#[derive(Default)]
struct Ring {
    records: VecDeque<EventRecord>,
    /// No event at or after this time is missing from the buffer.
    complete_from: u64,
}

impl EventLog {
    /// Appends an event. Its timestamp is moved forward if necessary to keep timestamps unique.
    pub fn push(&mut self, at: u64, mut event: EventView) {
        let ring = match &event.event.kind {
            kind if is_routine(kind) => ROUTINE,
            kind if priority(kind) == EventPriority::Milestone => TRANSITIONS,
            _ => DETAILS,
        };
        let newest = self.rings().filter_map(|records| Some(records.back()?.at));
        let at = newest.max().map_or(at, |newest| at.max(newest + 1));
        // In a live cluster, an event's position on the timeline is its timestamp.
        event.step = at;
        let event = Rc::new(event);
        self.rings[ring]
            .records
            .push_back(EventRecord { at, event });
    }

    /// Evicts the events that are older than `oldest` or exceed the limits.
    pub fn evict(&mut self, oldest: u64) {
        for ring in &mut self.rings {
            while ring.records.len() > MAX_EVENTS.min(MAX_BYTES / estimated_event_size())
                || ring
                    .records
                    .front()
                    .is_some_and(|record| record.at < oldest)
            {
                let Some(evicted) = ring.records.pop_front() else {
                    break;
                };
                ring.complete_from = evicted.at + 1;
            }
        }
    }

    /// Inserts the events that the node stored during the `missed` period, adding `id_offset` to
    /// their IDs.
    pub fn backfill(&mut self, stored: EventLog, missed: Gap, id_offset: u64) {
        for (ring, stored_ring) in self.rings.iter_mut().zip(stored.rings) {
            for mut record in stored_ring
                .records
                .into_iter()
                .filter(|record| missed.contains(record.at))
            {
                let event = Rc::make_mut(&mut record.event);
                event.id += id_offset;
                event.cause = event.cause.map(|cause| cause + id_offset);
                let index = ring
                    .records
                    .partition_point(|existing| existing.at <= record.at);
                ring.records.insert(index, record);
            }
        }
        // The stored history omits most routine events, so they are complete only from the time at
        // which the UI connected.
        if missed.is_before_page_load() {
            let routine = &mut self.rings[ROUTINE];
            routine.complete_from = routine.complete_from.max(missed.to);
        }
    }

    /// The time from which the history is complete.
    #[must_use]
    pub fn complete_from(&self) -> u64 {
        self.rings
            .iter()
            .map(|ring| ring.complete_from)
            .max()
            .unwrap_or(0)
    }

    /// The events that are not routine.
    pub fn notable(&self) -> impl Iterator<Item = &EventRecord> {
        // The ring buffer of routine events comes last.
        self.rings().take(ROUTINE).flatten()
    }

    /// The last `limit` events of one importance level up to `time`, oldest first.
    pub fn last(
        &self,
        level: usize,
        time: u64,
        limit: usize,
    ) -> impl Iterator<Item = &EventRecord> {
        let records = &self.rings[level].records;
        let after = records.partition_point(|record| record.at <= time);
        records.range(after.saturating_sub(limit)..after)
    }

    /// Finds an event by the ID that the UI assigned to it.
    #[must_use]
    pub fn find(&self, id: u64) -> Option<&EventRecord> {
        self.rings().flatten().find(|record| record.event.id == id)
    }

    /// The time of the nearest event before or after `time`.
    #[must_use]
    pub fn adjacent_time(&self, time: u64, backward: bool) -> Option<u64> {
        let nearest = self.rings().filter_map(|records| {
            let index = if backward {
                let before = records.partition_point(|record| record.at < time);
                before.checked_sub(1)?
            } else {
                records.partition_point(|record| record.at <= time)
            };
            records.get(index).map(|record| record.at)
        });
        closest(nearest, backward)
    }

    fn rings(&self) -> impl Iterator<Item = &VecDeque<EventRecord>> {
        self.rings.iter().map(|ring| &ring.records)
    }
}

/// The latest candidate when searching backward, and the earliest otherwise.
pub fn closest(times: impl Iterator<Item = u64>, backward: bool) -> Option<u64> {
    if backward { times.max() } else { times.min() }
}

/// An event's approximate size in bytes. Its lists have at most one element per node.
const fn estimated_event_size() -> usize {
    size_of::<EventView>() + 128
}
