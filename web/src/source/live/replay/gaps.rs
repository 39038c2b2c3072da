//! Finds what a recording lacks, so that a replay can say so instead of guessing.

use super::order::RecordedStep;
use super::scope::{Leader, PhaseKind, Scope};
use super::state::ClusterState;
use raftwerk_wire::observe::ReportKind;
use raftwerk_wire::view::NodeCondition;
use std::collections::BTreeSet;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GapKind {
    /// The node did not respond, or lost its recording in a restart.
    NoRecording,
    /// Its events were recorded without messages, as releases up to 0.4.0 do.
    NoMessages,
    /// Some steps were sampled away, overwritten or lost in a crash.
    Incomplete,
}

/// The first gap in one node's recording.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gap {
    pub node: u64,
    pub kind: GapKind,
    /// When it starts.
    pub time: i64,
}

/// The gaps within `scope`. `initial` is the cluster at its start.
pub fn find(steps: &[RecordedStep], scope: &Scope, initial: &ClusterState) -> Vec<Gap> {
    let shown = &steps[scope.steps.clone()];
    let sent = BTreeSet::from_iter(steps.iter().filter_map(RecordedStep::sent));
    let nodes = initial.node_ids();
    let gap = |&node: &u64| {
        let node_steps = || shown.iter().filter(move |step| step.node == node);
        let has_messages = node_steps().any(|step| step.sent().or(step.received()).is_some());
        let has_events = node_steps().any(|step| step.event().is_some());
        let (kind, time) = if !has_events && initial.condition(node) == NodeCondition::Unknown {
            // The failed leader took no part in its replacement, so nothing of it is missing.
            let is_replaced = |old: Leader| {
                old.node == node && scope.new_leader.is_some_and(|new| new.node != node)
            };
            if scope.old_leader.is_some_and(is_replaced) {
                return None;
            }
            (GapKind::NoRecording, scope.start)
        } else if has_events && !has_messages && nodes.len() > 1 && !has_any_message(steps, node) {
            (GapKind::NoMessages, scope.start)
        } else {
            // A peer received a message from this node whose sending was not recorded.
            let unmatched_arrival = shown.iter().find(|step| {
                step.received().is_some_and(|message| {
                    let ((sender, _boot), _serial) = message;
                    sender == node && !sent.contains(&message)
                })
            });
            // A complete recording continues to the winner's first commit. If the last phase is the
            // election, the winner's recording therefore ends early.
            let last_phase = scope
                .phases
                .last()
                .filter(|phase| phase.kind == PhaseKind::Election);
            let is_winner = scope.new_leader.is_some_and(|leader| leader.node == node);
            let ended_early_at = last_phase.filter(|_| is_winner).map(|phase| phase.time.end);
            let times = [
                ended_early_at,
                unmatched_arrival.map(|step| step.time),
                skipped_event(node_steps()),
            ];
            (GapKind::Incomplete, times.into_iter().flatten().min()?)
        };
        Some(Gap { node, kind, time })
    };
    nodes.iter().filter_map(gap).collect()
}

fn has_any_message(steps: &[RecordedStep], node: u64) -> bool {
    let mut node_steps = steps.iter().filter(|step| step.node == node);
    node_steps.any(|step| step.sent().or(step.received()).is_some())
}

/// The time of the last event before the first hole in a node's event IDs.
fn skipped_event<'a>(steps: impl Iterator<Item = &'a RecordedStep>) -> Option<i64> {
    let events = Vec::from_iter(steps.filter_map(|step| match step.report()? {
        ReportKind::Event(view) => Some((step, view.id)),
        _ => None,
    }));
    events
        .array_windows()
        .find_map(|&[(before, id), (after, next_id)]| {
            (before.boot == after.boot && next_id.saturating_sub(id) > 1).then_some(before.time)
        })
}
