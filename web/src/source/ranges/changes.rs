//! The events that split and merge ranges.

use raftwerk_sim::ranges::Event;
use raftwerk_wire::ranges::RangeChange;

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
