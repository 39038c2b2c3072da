//! Recorded trace events, stored compactly: encoded, in chunks, with the oldest dropped beyond a
//! limit.
//!
//! A decoded event takes about 200 bytes, an encoded one about 30. Each event's step, and whether
//! it is *notable* (such as an election or a commit), are stored in a header. So jumping between
//! notable events and listing the latest events decode only what is shown.

use raftwerk_core::trace::Event;
use raftwerk_wire::view::EventView;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// Events per chunk.
const EVENTS_PER_CHUNK: usize = 512;
/// Size limit of a log. The oldest chunk is dropped when it is exceeded.
pub(super) const MAX_BYTES: u64 = 24 << 20;

#[derive(Clone, Debug)]
struct EventHeader {
    /// The end offset of the encoded event.
    end: u32,
    /// Bit 0 is set for a notable event, such as an election or a commit. The other bits count the
    /// simulation steps since the chunk's first event.
    step_and_notable_bit: u32,
}

/// Consecutive events, encoded back to back in `bytes`.
#[derive(Clone, Debug)]
struct Chunk {
    first_id: u64,
    first_step: u64,
    headers: Vec<EventHeader>,
    bytes: Vec<u8>,
}

#[derive(Serialize, Deserialize)]
struct StoredEvent<E> {
    /// This event's ID minus the ID of the event that caused it; 0 if no cause is known.
    cause_distance: u64,
    event: E,
}

/// The trace events of one branch, which have consecutive IDs. An event's *step* is the position in
/// the run at which a node emitted it. One step may have several trace events.
#[derive(Clone, Debug, Default)]
pub(super) struct TraceLog {
    chunks: VecDeque<Chunk>,
    total_bytes: u64,
}

impl Chunk {
    fn step(&self, index: usize) -> u64 {
        self.first_step + u64::from(self.headers[index].step_and_notable_bit >> 1)
    }

    fn is_notable(&self, index: usize) -> bool {
        self.headers[index].step_and_notable_bit & 1 == 1
    }

    fn last_step(&self) -> u64 {
        self.headers
            .len()
            .checked_sub(1)
            .map_or(self.first_step, |index| self.step(index))
    }

    fn decode(&self, index: usize) -> Option<EventView> {
        let start = if index == 0 {
            0
        } else {
            self.headers[index - 1].end as usize
        };
        let bytes = &self.bytes[start..self.headers[index].end as usize];
        let stored: StoredEvent<Event> = postcard::from_bytes(bytes).ok()?;
        let id = self.first_id + index as u64;
        // `cause_distance` is the distance back to the event's cause, or 0 if it has none.
        let cause = (stored.cause_distance > 0).then(|| id - stored.cause_distance);
        Some(EventView {
            id,
            step: self.step(index),
            cause,
            event: stored.event,
        })
    }
}

impl TraceLog {
    /// Adds the next event.
    pub fn push(&mut self, view: &EventView) {
        // A header stores the event's simulation step as a 31-bit offset from the chunk's first
        // step. Start a new chunk if that offset would overflow, or if the last chunk is full.
        let overflows_step =
            |chunk: &Chunk| view.step - chunk.first_step > u64::from(u32::MAX >> 1);
        if self
            .chunks
            .back()
            .is_none_or(|chunk| chunk.headers.len() >= EVENTS_PER_CHUNK || overflows_step(chunk))
        {
            let first_id = view.id;
            let first_step = view.step;
            let headers = Vec::new();
            let bytes = Vec::new();
            if let Some(full) = self.chunks.back_mut() {
                full.headers.shrink_to_fit();
                full.bytes.shrink_to_fit();
            }
            self.chunks.push_back(Chunk {
                first_id,
                first_step,
                headers,
                bytes,
            });
        }
        let Some(chunk) = self.chunks.back_mut() else {
            return;
        };
        // Store the cause as a distance between event IDs, which encodes in fewer bytes than an ID.
        // Zero means no cause.
        let cause_distance = view.cause.map_or(0, |cause| view.id.saturating_sub(cause));
        let stored = StoredEvent {
            cause_distance,
            event: &view.event,
        };
        let bytes = postcard::to_vec(&stored).expect("a trace event can be encoded");
        chunk.bytes.extend_from_slice(&bytes);
        self.total_bytes += bytes.len() as u64 + size_of::<EventHeader>() as u64;
        // The upper 31 bits hold the step's offset in the chunk, and the lowest bit whether the
        // event is notable.
        let step_offset = (view.step - chunk.first_step) as u32;
        let is_notable = view.event.kind.is_landmark();
        let step_and_notable_bit = (step_offset << 1) | u32::from(is_notable);
        chunk.headers.push(EventHeader {
            end: chunk.bytes.len() as u32,
            step_and_notable_bit,
        });
        while self.total_bytes > MAX_BYTES && self.chunks.len() > 1 {
            if let Some(old) = self.chunks.pop_front() {
                let headers = old.headers.len() * size_of::<EventHeader>();
                self.total_bytes -= (old.bytes.len() + headers) as u64;
            }
        }
    }

    /// The event with this ID, if it is still stored.
    pub fn get(&self, id: u64) -> Option<EventView> {
        let chunk_index = self
            .chunks
            .partition_point(|chunk| chunk.first_id <= id)
            .checked_sub(1)?;
        let chunk = &self.chunks[chunk_index];
        let index = (id - chunk.first_id) as usize;
        (index < chunk.headers.len())
            .then(|| chunk.decode(index))
            .flatten()
    }

    /// The simulation step of each notable event, such as an election or a commit, in `(from, to]`.
    pub fn notable_steps(&self, from: u64, to: u64) -> impl Iterator<Item = u64> {
        let earlier_chunks = self
            .chunks
            .partition_point(|chunk| chunk.last_step() <= from);
        let chunks = self.chunks.iter().skip(earlier_chunks);
        let events =
            chunks.flat_map(|chunk| (0..chunk.headers.len()).map(move |index| (chunk, index)));
        let events = events.map(|(chunk, index)| (chunk.step(index), chunk.is_notable(index)));
        let events = events.take_while(move |(step, _)| *step <= to);
        events
            .filter(move |(step, is_notable)| *step > from && *is_notable)
            .map(|(step, _)| step)
    }

    /// The step of the first notable event in `(from, to]`.
    pub fn notable_step_after(&self, from: u64, to: u64) -> Option<u64> {
        self.notable_steps(from, to).next()
    }

    /// The ID of the newest event.
    pub fn last_id(&self) -> Option<u64> {
        let chunk = self.chunks.back()?;
        Some(chunk.first_id + chunk.headers.len() as u64 - 1)
    }

    /// The step of the last notable event before step `before`.
    pub fn notable_step_before(&self, before: u64) -> Option<u64> {
        let candidate_chunks = self
            .chunks
            .partition_point(|chunk| chunk.first_step < before);
        for chunk in self.chunks.iter().take(candidate_chunks).rev() {
            for index in (0..chunk.headers.len()).rev() {
                if chunk.step(index) < before && chunk.is_notable(index) {
                    return Some(chunk.step(index));
                }
            }
        }
        None
    }

    /// Memory use in bytes.
    pub fn memory(&self) -> u64 {
        self.total_bytes + (self.chunks.len() * size_of::<Chunk>()) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::trace::{Cause, Kind};
    use raftwerk_core::{LogId, NodeId, Term, Time};

    /// A trace event at a simulation step: an election if it is notable, otherwise an append.
    fn event(id: u64, step: u64, is_notable: bool) -> EventView {
        let to = NodeId(2);
        let kind = if is_notable {
            Kind::BecameLeader { votes: vec![to] }
        } else {
            Kind::AppendedNoop {
                id: LogId::new(1, id),
            }
        };
        let node = NodeId(1);
        let at = Time(step);
        let term = Term(3);
        let cause = Cause::Boot;
        let event = Event {
            node,
            at,
            term,
            cause,
            kind,
        };
        EventView {
            id,
            step,
            // Cover events both with and without a cause.
            cause: (id > 5).then(|| id - 3),
            event,
        }
    }

    #[test]
    fn events_round_trip() {
        let mut log = TraceLog::default();
        let all: Vec<EventView> = (1..2_000)
            .map(|id| event(id, 2 * id, id % 100 == 0))
            .collect();
        all.iter().for_each(|event| log.push(event));
        for event in &all {
            assert_eq!(log.get(event.id).as_ref(), Some(event));
        }
        assert_eq!(log.get(0), None);
        assert_eq!(log.get(2_000), None);
        let max_bytes_per_event = 40;
        assert!(log.memory() < 2_000 * max_bytes_per_event);
    }

    #[test]
    fn notable_events_are_found_in_both_directions() {
        let mut log = TraceLog::default();
        (1..2_000).for_each(|id| log.push(&event(id, 2 * id, id % 100 == 0)));
        // Every hundredth event is notable, and events are two steps apart, so the notable steps
        // are 200, 400, ..., 3,800. `notable_step_after` searches the steps in `(from, to]`.
        assert_eq!(log.notable_step_after(0, 9_999), Some(200));
        assert_eq!(log.notable_step_after(200, 9_999), Some(400));
        assert_eq!(log.notable_step_after(200, 399), None);
        assert_eq!(log.notable_step_after(3_800, 9_999), None);
        assert_eq!(log.notable_step_before(200), None);
        assert_eq!(log.notable_step_before(201), Some(200));
        assert_eq!(log.notable_step_before(9_999), Some(3_800));
    }

    #[test]
    fn oldest_events_are_dropped_at_limit() {
        let mut log = TraceLog::default();
        // An event takes more than 12 bytes with its header, so this many exceed the limit.
        let count = MAX_BYTES / 12;
        (1..count).for_each(|id| log.push(&event(id, id, false)));
        assert!(log.total_bytes <= MAX_BYTES);
        assert_eq!(log.get(1), None);
        assert!(log.get(count - 1).is_some());
    }
}
