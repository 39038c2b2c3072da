//! The events that split and merge ranges.

use raftwerk_sim::ranges::Event;
use raftwerk_wire::ranges::{RangeChange, RangeMap};

/// Splits a range at a key, or in the middle if `at` is `None`.
pub fn split(name: &str, at: Option<&str>, new: &str) -> Event {
    Event::Change(RangeChange::Split {
        name: name.into(),
        at: at.map(str::to_string),
        to: None,
        new: new.into(),
    })
}

/// Creates a range from an interval of `main`.
pub fn split_main(new: &str, from: &str, to: &str) -> Event {
    Event::Change(RangeChange::Split {
        name: raftwerk_wire::ranges::MAIN.into(),
        at: Some(from.into()),
        to: Some(to.into()),
        new: new.into(),
    })
}

/// Merges a range into an adjacent one.
pub fn merge(name: &str, into: &str) -> Event {
    let name = name.into();
    let into = into.into();
    Event::Change(RangeChange::Merge { name, into })
}

/// Merges a range with a neighbor, if it has one. A split gives the upper keys to a new group, so
/// removing the bound below the newer group undoes the last split, from either half.
pub fn merge_with_neighbor(map: &RangeMap, name: &str) -> Option<Event> {
    let pairs = map.ranges.iter().zip(map.ranges.iter().skip(1));
    let (lower, upper) = pairs
        .filter(|(lower, upper)| {
            lower.to == upper.from && (lower.name == name || upper.name == name)
        })
        .max_by_key(|(_, upper)| upper.group)?;
    Some(merge(&upper.name, &lower.name))
}
