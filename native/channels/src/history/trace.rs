//! Messages and routine events, for replays.
//!
//! They are far more frequent than other events, so they pass through a ring that holds only a few
//! seconds. Those around an election go to a second ring, which other traffic cannot overwrite.
//! Those of a write go to a third, which heartbeats cannot overwrite.

use super::{EVENT_BYTES, Record, Ring};
use crate::limits::{ELECTION_ITEMS, TRACE_BYTES};
use raftwerk_core::trace::Kind;
use raftwerk_wire::observe::{Report, ReportKind};

/// How much traffic from before an election is retained with it, in microseconds.
const LEAD_IN: u64 = 1_500_000;
/// How much traffic after each step of a write is retained with it, in microseconds.
const WRITE_LEAD_OUT: u64 = 150_000;
const RING_BYTES: usize = TRACE_BYTES / 3;

#[derive(Default)]
pub(super) struct Trace {
    /// The latest messages and routine events, which newer ones soon overwrite.
    recent: Ring,
    /// The messages and routine events from just before and after each election.
    elections: Ring,
    /// How many of the next items still go to `elections` instead of `recent`.
    election_items_left: usize,
    /// The messages and routine events of the latest writes.
    writes: Ring,
    /// Until when items go to `writes` instead of `recent`.
    write_ends_at: u64,
}

impl Trace {
    /// Whether items are still being recorded as part of the last election.
    pub fn is_in_election(&self) -> bool {
        self.election_items_left > 0
    }

    /// Preserves the traffic around an election event that happens now. Up to [`ELECTION_ITEMS`]
    /// items from the last [`LEAD_IN`] microseconds move from each ring to `elections`, and the next
    /// [`ELECTION_ITEMS`] items will go straight to `elections`.
    pub fn note_election(&mut self, now: u64) {
        self.election_items_left = ELECTION_ITEMS;
        for recent in [&mut self.recent, &mut self.writes] {
            let too_old_count = recent
                .items
                .partition_point(|record| record.at + LEAD_IN < now);
            let first_moved = too_old_count.max(recent.items.len().saturating_sub(ELECTION_ITEMS));
            for record in recent.items.drain(first_moved..) {
                recent.bytes -= record.bytes;
                self.elections.push(record.at, record.bytes, record.item);
            }
        }
        self.elections.evict(now, RING_BYTES);
    }

    pub fn record(&mut self, now: u64, report: &Report) {
        let mut report = report.clone();
        // Drop the message's detail fields. They quote keys and values, so a record would no longer
        // have a bounded size.
        if let ReportKind::Sent { content, .. } = &mut report.kind {
            content.fields = Vec::new();
            content.node_fields = Vec::new();
            content.redacted_fields = Vec::new();
        }
        if matches!(&report.kind, ReportKind::Event(view) if is_write_step(&view.event.kind)) {
            // The previous item is the arrival of the message that caused this step, if one did.
            if now >= self.write_ends_at
                && let Some(cause) = self.recent.items.pop_back()
            {
                self.recent.bytes -= cause.bytes;
                self.writes.push(cause.at, cause.bytes, cause.item);
                self.writes.evict(now, RING_BYTES);
            }
            self.write_ends_at = now + WRITE_LEAD_OUT;
        }
        let ring = if self.election_items_left > 0 {
            self.election_items_left -= 1;
            &mut self.elections
        } else if now < self.write_ends_at {
            &mut self.writes
        } else {
            &mut self.recent
        };
        ring.push(now, EVENT_BYTES, report.into());
        ring.evict(now, RING_BYTES);
    }

    pub fn records(&self) -> impl Iterator<Item = &Record> {
        [&self.elections, &self.writes, &self.recent]
            .into_iter()
            .flat_map(|ring| &ring.items)
    }
}

fn is_write_step(kind: &Kind) -> bool {
    matches!(
        kind,
        Kind::AppendedCommand { .. }
            | Kind::AcceptedAppend { new: 1.., .. }
            | Kind::Persisted { .. }
            | Kind::Matched { .. }
            | Kind::Committed { .. }
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn traffic_is_bounded_and_does_not_evict_an_election() {
        let report = Report {
            node: 1,
            boot: 1,
            number: 0,
            clock: 0,
            kind: ReportKind::Received {
                serial: 1,
                from: 2,
                boot: 1,
            },
        };
        let mut trace = Trace::default();
        // Record one message per microsecond, with an election halfway through.
        let election = 50_000;
        for now in 0..100_000 {
            if now == election {
                trace.note_election(now);
            }
            trace.record(now, &report);
        }
        assert!(trace.recent.bytes + trace.elections.bytes <= TRACE_BYTES);
        // The messages on both sides of the election have survived the later traffic.
        let around = election - ELECTION_ITEMS as u64..election + ELECTION_ITEMS as u64;
        let kept = trace.elections.items.iter().map(|record| record.at);
        assert!(kept.eq(around));
    }
}
