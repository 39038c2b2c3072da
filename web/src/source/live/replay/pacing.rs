//! Gives each step a playback position. All lengths are in microseconds of playback.

use super::order::{self, RecordedStep};
use super::scope::Scope;
use raftwerk_wire::observe::ReportKind;
use raftwerk_wire::recording::{ReplaySubject, is_heartbeat};
use std::collections::{BTreeMap, BTreeSet};

/// How long the view stays still before the first step and after the last.
pub const LEAD_IN: u64 = 700_000;
pub const LEAD_OUT: u64 = 1_500_000;
/// The shortest flight of a message that has an effect.
pub const FLIGHT: u64 = 650_000;
/// No message arrives for this long after one has left, so that it gets clear of its sender.
pub const HEAD_START: u64 = FLIGHT / 2;
/// The measured time is stretched to this length, before flights are lengthened.
const STRETCHED_LENGTH: u64 = 3_000_000;
/// The longest pause between two steps.
const MAX_PAUSE: u64 = 1_200_000;
/// A busy cluster's replay is sped up to fit this length.
const MAX_LENGTH: u64 = 30_000_000;

/// Computes the slow-motion playback time (position) of each step. Positions never decrease.
/// `arrivals` maps the step that sends a message to the step that receives it.
pub fn positions(
    steps: &[RecordedStep],
    arrivals: &BTreeMap<usize, usize>,
    scope: &Scope,
) -> Vec<u64> {
    // Heartbeats are normally not worth waiting for, but a read is confirmed by a round of them.
    let is_read = matches!(scope.subject, ReplaySubject::Read { .. });
    let animated = arrivals
        .iter()
        .filter(|(sent, arrival)| is_read || has_effect(steps, **sent, **arrival));
    let departures = BTreeMap::from_iter(animated.map(|(sent, arrival)| (*arrival, *sent)));
    let animated_sends = BTreeSet::from_iter(departures.values().copied());
    let duration = steps
        .last()
        .map_or(0, |last| last.time.abs_diff(scope.start));

    let mut positions: Vec<u64> = Vec::with_capacity(steps.len());
    let mut position = 0;
    let mut time = scope.start;
    let mut last_departure = 0;
    for (index, step) in steps.iter().enumerate() {
        if index == 0 || !is_same_input(&steps[index - 1], step) {
            // Scale the measured pause so that the whole replay would last `STRETCHED_LENGTH`.
            let pause = step.time.abs_diff(time).saturating_mul(STRETCHED_LENGTH) / duration.max(1);
            position += pause.clamp(1, MAX_PAUSE);
        }
        // Delay an arrival until its message has been visible for a full flight.
        if let Some(sent) = departures.get(&index) {
            position = position.max(positions[*sent] + FLIGHT);
            position = position.max(last_departure + HEAD_START);
        }
        if animated_sends.contains(&index) {
            last_departure = position;
        }
        time = step.time;
        positions.push(position);
    }
    // Compress the replay if it is longer than `MAX_LENGTH`.
    let length = position.max(MAX_LENGTH);
    let fit = |position: u64| LEAD_IN + position.saturating_mul(MAX_LENGTH) / length;
    positions.into_iter().map(fit).collect()
}

/// False for a heartbeat or a response that changes nothing.
fn has_effect(steps: &[RecordedStep], sent: usize, arrival: usize) -> bool {
    let Some(ReportKind::Sent { content, .. }) = steps[sent].report() else {
        return false;
    };
    !content.kind.starts_with("Append")
        || content.entries > 0
        || order::effects(steps, arrival).any(|event| !is_heartbeat(&event.kind))
}

/// Whether one input to the Raft core caused both events. Such events share a position, so that the
/// event feed can describe them in one sentence.
fn is_same_input(a: &RecordedStep, b: &RecordedStep) -> bool {
    let input = |step: &RecordedStep| {
        step.event()
            .map(|event| (event.node, event.at, event.cause))
    };
    input(a).is_some() && input(a) == input(b)
}
