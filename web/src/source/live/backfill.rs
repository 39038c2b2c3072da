//! Rebuilds the UI's history from the history that the nodes retained. This serves recordings, and
//! shows what happened before the UI was opened.

use super::aggregator::Aggregator;
use super::history::{Gap, LiveHistory, RETENTION};
use super::shared_view::SharedView;
use raftwerk_core::trace::Event;
use raftwerk_wire::observe::{Report, ReportKind, SupervisorEvent};
use raftwerk_wire::recording::{ClusterRecording, MAX_STATE_INTERVAL, RecordingItem, update};
use raftwerk_wire::view::NodeView;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// A node whose retained reports are this much further apart than `MAX_STATE_INTERVAL` was stalled.
const STALL_MARGIN: u64 = 3_000_000;
/// A node's history may start this much later than the others' without counting as a gap.
const START_TOLERANCE: u64 = 1_000_000;
/// How far off the estimate of a node's clock may be.
pub const CLOCK_ERROR: u64 = 500_000;

/// When a recording may have been taken, given the period in which its `request` was in flight. Ages
/// count from when the nodes got the request, which can be seconds after the page sent it.
#[must_use]
pub fn end_bounds(
    items: &[RecordingItem],
    history: &LiveHistory,
    request: RangeInclusive<u64>,
) -> RangeInclusive<u64> {
    let (sent, arrived) = request.into_inner();
    let mut by_node: BTreeMap<u64, u64> = BTreeMap::new();
    for item in items {
        if let SupervisorEvent::Node(report) = &item.item
            && let Some(node) = history.state_at(report.node, arrived)
            && let Some(offset) = node.clock_offset.filter(|_| node.boot == report.boot)
        {
            let estimate = report
                .clock
                .saturating_add_signed(offset)
                .saturating_add(item.age);
            let end = by_node.entry(report.node).or_default();
            *end = estimate.max(*end);
        }
    }
    let earliest = by_node
        .values()
        .min()
        .map_or(sent, |end| end.saturating_sub(CLOCK_ERROR));
    let latest = by_node
        .values()
        .max()
        .map_or(arrived, |end| end.saturating_add(CLOCK_ERROR));
    earliest.max(sent).min(arrived)..=latest.max(sent).min(arrived)
}

/// Replays a cluster's retained history. `captured_at` is its end, on the browser's clock.
#[must_use]
pub fn rebuild(recording: ClusterRecording, captured_at: u64) -> Aggregator {
    let mut aggregator = Aggregator::default();
    let time_of = |age: u64| captured_at.saturating_sub(age);
    // A node counts as running from each report until the next report of the same incarnation, up
    // to a limit. Walk backward to find that time for each item.
    let mut next_report = BTreeMap::new();
    let mut running_until = vec![0; recording.items.len()];
    for (index, item) in recording.items.iter().enumerate().rev() {
        if let SupervisorEvent::Node(report) = &item.item {
            let at = time_of(item.age);
            let later = next_report.insert((report.node, report.boot), at);
            running_until[index] = later
                .unwrap_or(at)
                .min(at + MAX_STATE_INTERVAL + STALL_MARGIN);
        }
    }
    for (item, running_until) in recording.items.into_iter().zip(running_until) {
        // Older items describe the state at the start of the retained window.
        let at = time_of(item.age.min(RETENTION));
        match item.item {
            SupervisorEvent::Node(report) => {
                aggregator.on_backfilled(at, time_of(item.age), running_until, *report)
            }
            other => aggregator.on_item(at, other),
        }
    }
    mark_missing_starts(&mut aggregator, captured_at);
    aggregator
}

/// Records a gap for each member whose history starts later than the cluster's, unless it joined later.
fn mark_missing_starts(aggregator: &mut Aggregator, captured_at: u64) {
    let from = aggregator.history().complete_from();
    for id in aggregator.members_at(from + START_TOLERANCE) {
        let nodes = aggregator.history().nodes();
        let first = nodes.filter(|(other, _)| *other == id);
        let first = first
            .filter_map(|(_, node_history)| node_history.known_from())
            .min();
        let to = first.unwrap_or(captured_at);
        if to > from + START_TOLERANCE {
            aggregator.record_gap(id, Gap { from, to });
        }
    }
}

/// Returns a node's state after `event`. Returns `None` if the event changes nothing, or if `view`
/// is newer than the event.
#[must_use]
pub fn apply_event(view: Option<&SharedView>, event: &Event) -> Option<SharedView> {
    let mut state = match view {
        Some(view) if view.summary().clock > event.at.0 => return None,
        Some(view) if view.summary().term > event.term.0 => return None,
        Some(view) => view.cloned_summary(),
        None => NodeView {
            id: event.node.0,
            ..NodeView::default()
        },
    };
    if !update(&mut state, event) {
        return None;
    }
    Some(match view {
        Some(view) => view.with_summary(state),
        None => SharedView::new(state, None),
    })
}

/// The trace event that a report carries, if any.
#[must_use]
pub fn event(report: &Report) -> Option<Event> {
    match &report.kind {
        ReportKind::Event(event) => Some(event.event.clone()),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
