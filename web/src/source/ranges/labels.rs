//! Labels for the actions on a cluster with ranges.

use crate::base::text::t;
use raftwerk_sim::ranges::Event;
use raftwerk_wire::ranges::RangeChange;

/// Longer lists of names end with a count.
const MAX_LISTED_NAMES: usize = 3;

/// "a", "a and b", "a, b and c", or "a, b and 5 more".
pub fn name_list(names: &[String]) -> String {
    let (first, last) = match names {
        [] | [_] => return names.concat(),
        [first @ .., last] if names.len() <= MAX_LISTED_NAMES => (first, last.clone()),
        _ => {
            let (first, rest) = names.split_at(MAX_LISTED_NAMES - 1);
            (first, t!("ranges.more", count = rest.len()))
        }
    };
    t!("common.and", first = first.join(", "), last)
}

pub fn action_label(event: &Event) -> String {
    match event {
        // A split with an end key (`to`) takes an interval from the main group. The user asks for
        // such a split by adding a range, so both have the same label.
        Event::Change(
            RangeChange::Add { name, .. }
            | RangeChange::Split {
                new: name,
                to: Some(_),
                ..
            },
        ) => t!("ranges.do-add", name),
        Event::Change(RangeChange::Split { name, .. }) => t!("ranges.do-split", name),
        Event::Change(RangeChange::Merge { name, into }) => t!("ranges.do-merge", name, into),
        Event::Change(RangeChange::Remove { name }) => t!("ranges.do-remove", name),
        Event::Change(RangeChange::Abort {}) => t!("ranges.do-abort").to_string(),
        Event::Change(RangeChange::Drain { node }) => t!("ranges.do-drain", node),
        Event::Change(RangeChange::Undrain { node }) => t!("ranges.do-undrain", node),
        Event::Write { key, .. } => t!("ranges.do-write", key),
        Event::Machine(request) => request.to_string(),
        Event::Join => t!("ranges.do-join").to_string(),
        Event::Stop(node) => t!("ranges.do-stop", node),
        Event::Crash(node) => t!("ranges.do-crash", node),
        Event::Freeze(node) => t!("ranges.do-freeze", node),
        Event::Start(node) => t!("ranges.do-start", node),
        // `CutOff` replaces the set of isolated nodes, so an empty set heals the partition.
        Event::CutOff(nodes) => match nodes.last() {
            Some(node) => t!("ranges.do-isolate", node),
            None => t!("ranges.do-heal").to_string(),
        },
        _ => unreachable!("the UI has no control for this event"),
    }
}
