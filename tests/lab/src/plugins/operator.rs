//! Random operator requests. Some are invalid, and the cluster must reject them.

use super::schedule::{Choice, Picker, Schedule};
use crate::runner::{Source, Streams};
use raftwerk_sim::ranges::Event;
use raftwerk_wire::ranges::{MAIN, RangeChange};

/// Range boundaries for migrations. A range that starts at the first one spans the DNS keys.
const BOUNDARIES: [&str; 9] = ["/", "i", "j", "k", "k2", "l", "m", "n", "o"];
/// There are few names, so that the names of retired ranges are reused.
const NAMES: [&str; 7] = ["p", "q", "r", "s", "t", "u", "v"];

/// Moves replicas, drains nodes, and adds and removes nodes.
pub fn placement(streams: &mut Streams) -> Schedule {
    // Each choice starts with its percent chance.
    let choices: [Choice; 5] = [
        (9, |pick| {
            Vec::from_iter(pick.replica_move().map(Event::Change))
        }),
        (3, |pick| {
            vec![Event::Change(RangeChange::Drain { node: pick.node() })]
        }),
        (6, |pick| {
            vec![Event::Change(RangeChange::Undrain { node: pick.node() })]
        }),
        (6, |_| vec![Event::Join]),
        (6, |pick| vec![Event::Stop(pick.node())]),
    ];
    Schedule::new(streams, Source::Placement, &[], &choices)
}

/// Creates empty ranges. Sometimes a write races with the request.
pub fn new_ranges(streams: &mut Streams) -> Schedule {
    let create: Choice = (16, |pick| {
        let name = ["a", "b", "c", "d", "e", "f"][pick.rng.below(6) as usize];
        let mut actions = vec![Event::add(name, name, &format!("{name}~"))];
        if pick.rng.below(3) == 0 {
            let node = pick.node();
            let key = name.into();
            actions.push(Event::Write { node, key });
        }
        actions
    });
    Schedule::new(streams, Source::NewRanges, &[], &[create])
}

/// Splits, merges and removes ranges, and aborts some of these migrations.
pub fn migrations(streams: &mut Streams) -> Schedule {
    let migrate: Choice = (50, |pick| {
        Vec::from_iter(pick.migration().map(Event::Change))
    });
    Schedule::new(streams, Source::Migrations, &[migrate], &[])
}

impl Picker<'_> {
    fn replica_move(&mut self) -> Option<RangeChange> {
        let range = self.one_of(&self.cluster.map().ranges)?;
        Some(RangeChange::Move {
            name: range.name.clone(),
            from: self.one_of(&range.replicas)?.node,
            to: self.node(),
        })
    }

    /// Picks a removal, merge or split. During a migration, it mostly returns an abort or nothing.
    fn migration(&mut self) -> Option<RangeChange> {
        let map = self.cluster.map();
        if map.migration.is_some() && self.rng.below(4) > 0 {
            return (self.rng.below(3) == 0).then_some(RangeChange::Abort {});
        }
        let index = self.rng.below(map.ranges.len().max(1) as u64) as usize;
        // Of eight draws, one removes the range, three merge it into a neighbor, and four split.
        match (self.rng.below(8), map.ranges.get(index)) {
            (0, Some(range)) => Some(RangeChange::Remove {
                name: range.name.clone(),
            }),
            (1..=3, Some(range)) if map.ranges.len() > 1 => {
                let neighbors =
                    [index.wrapping_sub(1), index + 1].map(|index| map.ranges.get(index));
                let neighbors: Vec<_> = neighbors.into_iter().flatten().collect();
                let name = range.name.clone();
                let into = self.one_of(&neighbors)?.name.clone();
                Some(RangeChange::Merge { name, into })
            }
            _ => self.split(),
        }
    }

    /// Splits a new range off the group that owns a random boundary.
    fn split(&mut self) -> Option<RangeChange> {
        let map = self.cluster.map();
        let free_name = NAMES.iter().find(|name| map.named(name).is_none());
        let index = self.rng.below(BOUNDARIES.len() as u64 - 1) as usize;
        let new = free_name?.to_string();
        let from = BOUNDARIES[index].to_string();
        // Pick the end of the new range among the later boundaries, but not beyond the start of the
        // next existing range.
        let later_boundaries = &BOUNDARIES[index + 1..];
        let next = later_boundaries
            .iter()
            .position(|end| map.ranges.iter().any(|range| range.from == *end));
        let ends = next.map_or(later_boundaries, |next| &later_boundaries[..=next]);
        let to = self.one_of(ends)?.to_string();
        // Split the range that contains `from`. That needs no end key, because the new range takes
        // the rest of the old one. If no range contains `from`, the key belongs to the `main`
        // group. Both `Split` and `Add` can take keys from `main`, so choose one at random.
        let (name, to) = match map.range_of(from.as_bytes()) {
            Some(range) => (range.name.clone(), None),
            None if self.rng.below(2) == 0 => (MAIN.to_string(), Some(to)),
            None => {
                return Some(RangeChange::Add {
                    name: new,
                    from,
                    to,
                });
            }
        };
        let at = Some(from);
        Some(RangeChange::Split { name, at, to, new })
    }
}
