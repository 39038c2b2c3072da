//! The events of one node: what matters outlives the routine, however much of that there is.

use super::Gap;
use raftwerk_core::trace::Kind;
use raftwerk_wire::past::{Worth, worth};
use raftwerk_wire::view::EventView;
use std::collections::VecDeque;
use std::rc::Rc;

/// Most events of each kind, and their bytes.
pub const MOST: usize = 4_000;
pub const BYTES: usize = 1 << 20;

/// Turns, details and routine have a ring each, in this order.
pub const WORTHS: usize = 3;
const ROUTINE: usize = 2;

/// Whether an event of a real cluster happens all the time, at least under load.
#[must_use]
pub fn is_routine(kind: &Kind) -> bool {
    worth(kind) == Worth::Routine
        || matches!(kind, Kind::SnapshotTaken { .. } | Kind::Trimmed { .. })
}

/// An event with its moment, which is its `step`, too.
#[derive(Clone, Debug)]
pub struct EventRecord {
    /// When.
    pub at: u64,
    /// What.
    pub event: Rc<EventView>,
}

/// The events of one node.
#[derive(Default)]
pub struct EventLog {
    rings: [Ring; WORTHS],
}

#[derive(Default)]
struct Ring {
    records: VecDeque<EventRecord>,
    /// From when on every one is kept.
    from: u64,
}

impl EventLog {
    /// Adds the newest event.
    pub fn push(&mut self, at: u64, mut event: EventView) {
        let ring = match &event.event.kind {
            kind if is_routine(kind) => ROUTINE,
            kind => usize::from(worth(kind) != Worth::Turn),
        };
        let newest = self.rings().filter_map(|records| Some(records.back()?.at));
        let at = newest.max().map_or(at, |newest| at.max(newest + 1));
        event.step = at;
        let event = Rc::new(event);
        self.rings[ring]
            .records
            .push_back(EventRecord { at, event });
    }

    /// Drops what is older than a moment, or too much.
    pub fn forget(&mut self, oldest: u64) {
        for ring in &mut self.rings {
            while ring.records.len() > MOST.min(BYTES / size_of_event())
                || ring
                    .records
                    .front()
                    .is_some_and(|record| record.at < oldest)
            {
                let Some(gone) = ring.records.pop_front() else {
                    break;
                };
                ring.from = gone.at + 1;
            }
        }
    }

    /// Adds what was kept elsewhere of a time that was missed, under numbers that are higher by
    /// `shift`. Most routine is not kept there.
    pub fn fill(&mut self, kept: EventLog, missed: Gap, shift: u64) {
        for (ring, kept) in self.rings.iter_mut().zip(kept.rings) {
            for mut record in kept.records.into_iter().filter(|one| missed.holds(one.at)) {
                let event = Rc::make_mut(&mut record.event);
                event.id += shift;
                event.cause = event.cause.map(|cause| cause + shift);
                let place = ring.records.partition_point(|own| own.at <= record.at);
                ring.records.insert(place, record);
            }
        }
        if missed.from == 0 {
            let routine = &mut self.rings[ROUTINE];
            routine.from = routine.from.max(missed.to);
        }
    }

    /// The earliest moment from which on every event is kept.
    #[must_use]
    pub fn from(&self) -> u64 {
        self.rings.iter().map(|ring| ring.from).max().unwrap_or(0)
    }

    /// The events that are not routine.
    pub fn matters(&self) -> impl Iterator<Item = &EventRecord> {
        self.rings().take(ROUTINE).flatten()
    }

    /// The last events of one worth up to a moment, in order.
    pub fn last(
        &self,
        worth: usize,
        moment: u64,
        most: usize,
    ) -> impl Iterator<Item = &EventRecord> {
        let records = &self.rings[worth].records;
        let after = records.partition_point(|record| record.at <= moment);
        records.range(after.saturating_sub(most)..after)
    }

    /// An event by its number on the page.
    #[must_use]
    pub fn find(&self, id: u64) -> Option<&EventRecord> {
        self.rings().flatten().find(|record| record.event.id == id)
    }

    /// The moment of the nearest event before or after another.
    #[must_use]
    pub fn step(&self, moment: u64, back: bool) -> Option<u64> {
        let nearest = self.rings().filter_map(|records| {
            let place = if back {
                let before = records.partition_point(|record| record.at < moment);
                before.checked_sub(1)?
            } else {
                records.partition_point(|record| record.at <= moment)
            };
            records.get(place).map(|record| record.at)
        });
        nearer(nearest, back)
    }

    fn rings(&self) -> impl Iterator<Item = &VecDeque<EventRecord>> {
        self.rings.iter().map(|ring| &ring.records)
    }
}

/// The latest of some moments before, or the earliest of some after.
pub fn nearer(moments: impl Iterator<Item = u64>, back: bool) -> Option<u64> {
    if back { moments.max() } else { moments.min() }
}

/// Bytes of an event, about: the lists in it are as long as the cluster is large.
const fn size_of_event() -> usize {
    size_of::<EventView>() + 128
}
