//! From what the nodes kept themselves to the same picture: for a page that is opened after something
//! happened, and for a recording.

use super::fold::Fold;
use super::past::{Gap, LONGEST};
use super::shared_view::SharedView;
use raftwerk_core::trace::Event;
use raftwerk_wire::observe::{FromSupervisor, Report, ReportKind};
use raftwerk_wire::past::{ClusterPast, STATE_PAUSE, update};
use raftwerk_wire::view::NodeView;
use std::collections::BTreeMap;

/// A node that kept nothing for this much longer than it should stood still.
const SLACK: u64 = 3_000_000;
/// A past that begins later than the others by less has no hole at its begin.
const TOGETHER: u64 = 1_000_000;

/// Takes in what was kept of a cluster until `taken`, on the page's clock.
#[must_use]
pub fn recall(past: ClusterPast, taken: u64) -> Fold {
    let mut fold = Fold::default();
    let made = |age: u64| taken.saturating_sub(age);
    // Between two reports of one life a node ran, though it kept nothing.
    let (mut next, mut ran) = (BTreeMap::new(), vec![0; past.items.len()]);
    for (place, item) in past.items.iter().enumerate().rev() {
        if let FromSupervisor::Node(report) = &item.item {
            let at = made(item.age);
            let later = next.insert((report.node, report.boot), at);
            ran[place] = later.unwrap_or(at).min(at + STATE_PAUSE + SLACK);
        }
    }
    for (item, ran) in past.items.into_iter().zip(ran) {
        // What is older than the oldest moment still held then.
        let at = made(item.age.min(LONGEST));
        match item.item {
            FromSupervisor::Node(report) => fold.recalled(at, made(item.age), ran, *report),
            other => fold.item(at, other),
        }
    }
    holes(&mut fold, taken);
    fold
}

/// Where nothing of a node is known although something of others is.
fn holes(fold: &mut Fold, taken: u64) {
    let from = fold.past().from();
    for id in fold.members() {
        let tracks = fold.past().tracks();
        let first = tracks.filter(|(other, _)| *other == id);
        let first = first.filter_map(|(_, track)| track.known_from()).min();
        let to = first.unwrap_or(taken);
        if to > from + TOGETHER {
            fold.hole(id, Gap { from, to });
        }
    }
}

/// What an event changed in the state of its node, unless the state is newer.
#[must_use]
pub fn follow(view: Option<&SharedView>, event: &Event) -> Option<SharedView> {
    let mut rest = match view {
        Some(view) if view.rest().clock > event.at.0 => return None,
        Some(view) if view.rest().term > event.term.0 => return None,
        Some(view) => view.outline(),
        None => NodeView {
            id: event.node.0,
            ..NodeView::default()
        },
    };
    if !update(&mut rest, event) {
        return None;
    }
    Some(match view {
        Some(view) => view.with(rest),
        None => SharedView::new(rest, None),
    })
}

/// The event in a report.
#[must_use]
pub fn event(report: &Report) -> Option<Event> {
    match &report.kind {
        ReportKind::Event(event) => Some(event.event.clone()),
        _ => None,
    }
}

#[cfg(test)]
#[path = "recall_tests.rs"]
mod tests;
