//! Slow-motion replays of what real nodes recorded.
//!
//! ```text
//! recording --order--> steps --scope--> the steps to show --pacing--> playback positions
//!           (clocks)                    and their phases                    |
//!                                                      view at a position <-+ (state)
//! ```
//!
//! A replay has two time scales. *Time* is measured, and is what labels show. A *position* is a point
//! in the playback. The two are not proportional: a message takes 0.1 ms and an election timeout
//! 1,000 ms, and both must be watchable. Both are in microseconds, and they order steps the same way.
//! The timeline draws the phases by their time, so `axis` maps positions onto it.
//!
//! Everything except `capture`, `takeover` and `player` is a pure function of the recording.

mod axis;
pub mod capture;
mod clocks;
pub mod file;
mod gaps;
mod order;
mod pacing;
mod player;
mod scope;
mod state;
mod summary;
pub mod takeover;
#[cfg(test)]
mod tests;

pub use player::{AtEnd, Player};

use crate::base::text::t;
use crate::source::live::flights::flight_id;
use axis::Axis;
use gaps::Gap;
use order::{RecordedStep, StepKind};
use pacing::FLIGHT;
use raftwerk_core::Time;
use raftwerk_core::trace::{Cause, IgnoreReason, Kind};
use raftwerk_wire::observe::ReportKind;
use raftwerk_wire::recording::{ClusterRecording, ReplaySubject, is_heartbeat};
use raftwerk_wire::view::{
    AppendRejection, ClusterView, EventView, InFlightMessage, MessageView, NodeCondition,
};
use scope::Scope;
use state::{ClusterState, RecordedData};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The most steps that a replay shows.
const MAX_STEPS: usize = 20_000;

/// Why a recording cannot be replayed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplayError {
    /// The server did not send the recording.
    Unavailable,
    /// The recording does not contain the subject.
    NotRecorded,
    /// The same for a write, which is recorded less reliably than an election.
    WriteNotRecorded,
    /// It has more steps or processes than the limits allow.
    TooLarge,
}

impl fmt::Display for ReplayError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ReplayError::Unavailable => t!("replay.unavailable"),
            ReplayError::NotRecorded => t!("replay.not_recorded"),
            ReplayError::WriteNotRecorded => t!("replay.write_not_recorded"),
            ReplayError::TooLarge => t!("replay.too_large"),
        })
    }
}

/// A part of a recording, prepared for playback.
pub struct Replay {
    recording: ClusterRecording,
    scope: Scope,
    gaps: Vec<Gap>,
    recorded_data: RecordedData,
    /// The cluster before the first step.
    initial: ClusterState,
    /// The recorded steps to show. `positions` holds the slow-motion playback time of each.
    steps: Vec<RecordedStep>,
    positions: Vec<u64>,
    axis: Axis,
    /// The trace events. An event's `step` field is its playback position, and its `at` field is
    /// the measured time since the start of the replay.
    events: Vec<EventView>,
    flights: Vec<InFlightMessage>,
}

impl Replay {
    /// Prepares the election, fault or request that `recording.replay` selects.
    pub fn new(recording: ClusterRecording) -> Result<Replay, ReplayError> {
        let target = recording.replay.ok_or(ReplayError::NotRecorded)?;
        let mut steps = order::causal_order(&recording.items)?;
        let scope = Scope::find(&steps, target).ok_or(ReplayError::NotRecorded)?;
        if scope.steps.len() > MAX_STEPS {
            return Err(ReplayError::TooLarge);
        }
        let recorded_data = RecordedData::of(&steps);
        let mut initial = ClusterState::with_nodes_of(&steps);
        for step in &steps[..scope.steps.start] {
            initial.apply(step, &recorded_data);
        }
        let gaps = gaps::find(&steps, &scope, &initial);
        steps.truncate(scope.steps.end);
        steps.drain(..scope.steps.start);

        let arrivals = order::arrivals(&steps);
        let positions = pacing::positions(&steps, &arrivals, &scope);
        let mut replay = Replay {
            recording,
            scope,
            gaps,
            recorded_data,
            initial,
            steps,
            positions,
            axis: Axis::default(),
            events: Vec::new(),
            flights: Vec::new(),
        };
        replay.axis = replay.build_axis();
        replay.events = replay.link_events(&arrivals);
        replay.flights = replay.build_flights(&arrivals);
        Ok(replay)
    }

    /// The last position.
    pub fn length(&self) -> u64 {
        self.positions.last().unwrap_or(&0) + pacing::LEAD_OUT
    }

    /// Whether it shows a write or a read.
    pub fn is_request(&self) -> bool {
        matches!(
            self.scope.subject,
            ReplaySubject::Write { .. } | ReplaySubject::Read { .. }
        )
    }

    /// The cluster at a position.
    fn view(&self, position: u64) -> ClusterView {
        let mut state = self.initial.clone();
        for step in &self.steps[..self.steps_done(position)] {
            state.apply(step, &self.recorded_data);
        }
        let in_flight = self.flights.iter().filter(|flight| {
            (flight.sent..flight.due.unwrap_or(flight.sent + FLIGHT)).contains(&position)
        });
        ClusterView {
            now: position,
            flights: in_flight.cloned().collect(),
            ..state.into_view()
        }
    }

    fn steps_done(&self, position: u64) -> usize {
        self.positions.partition_point(|start| *start <= position)
    }

    /// The position of the first step at or after a time.
    fn position_of(&self, time: i64) -> u64 {
        if time <= self.scope.start {
            return pacing::LEAD_IN;
        }
        let index = self.steps.partition_point(|step| step.time < time);
        self.positions.get(index).copied().unwrap_or(self.length())
    }

    fn build_axis(&self) -> Axis {
        let phases = self.scope.phases.iter().map(|phase| {
            let time = &phase.time;
            let positions = self.position_of(time.start)..self.position_of(time.end);
            (positions, time.end.abs_diff(time.start))
        });
        let steps = Vec::from_iter(self.step_times());
        Axis::new(&Vec::from_iter(phases), &steps, self.length())
    }

    /// Each step's position, and its measured time from the start.
    fn step_times(&self) -> impl Iterator<Item = (u64, u64)> {
        let times = self.steps.iter().map(|step| self.elapsed(step));
        self.positions.iter().copied().zip(times)
    }

    /// The measured time from the start to a step.
    fn elapsed(&self, step: &RecordedStep) -> u64 {
        step.time.abs_diff(self.scope.start)
    }

    /// Numbers the events, and links each to its cause, which may be on another node.
    fn link_events(&self, arrivals: &BTreeMap<usize, usize>) -> Vec<EventView> {
        let mut events = Vec::new();
        // Maps a process and its own ID for an event to the event's new ID.
        let mut ids = BTreeMap::new();
        // The ID of each node's last event.
        let mut last_event = BTreeMap::new();
        // A message's cause is its sender's last event before sending. The cause is kept by the
        // index of the message's arrival while it is in flight, and then by the receiving node.
        let mut cause_in_flight = BTreeMap::new();
        let mut cause_received = BTreeMap::new();
        for (index, step) in self.steps.iter().enumerate() {
            match step.report() {
                Some(ReportKind::Sent { .. }) => {
                    let cause = last_event.get(&step.node).copied();
                    cause_in_flight.extend(arrivals.get(&index).map(|arrival| (*arrival, cause)));
                }
                Some(ReportKind::Received { .. }) => {
                    cause_received.insert(step.node, cause_in_flight.remove(&index).flatten());
                }
                Some(ReportKind::Event(original)) => {
                    let id = events.len() as u64 + 1;
                    let cause = match (original.cause, original.event.cause) {
                        (Some(cause), _) => ids.get(&(step.process(), cause)).copied(),
                        (None, Cause::Message { .. }) => {
                            cause_received.remove(&step.node).flatten()
                        }
                        _ => None,
                    };
                    let mut event = original.event.clone();
                    event.at = Time(self.elapsed(step));
                    ids.insert((step.process(), original.id), id);
                    last_event.insert(step.node, id);
                    events.push(EventView {
                        id,
                        step: self.positions[index],
                        cause,
                        event,
                    });
                }
                _ => {}
            }
        }
        events
    }

    /// Builds the animated messages. An arrival may be missing from the recording, so a message
    /// that never arrives is shown as lost only if its link was cut.
    fn build_flights(&self, arrivals: &BTreeMap<usize, usize>) -> Vec<InFlightMessage> {
        let mut state = self.initial.clone();
        let mut flights = Vec::new();
        for (index, step) in self.steps.iter().enumerate() {
            state.apply(step, &self.recorded_data);
            let Some(ReportKind::Sent {
                serial,
                to,
                content,
            }) = step.report()
            else {
                continue;
            };
            let sent = self.positions[index];
            let arrival = arrivals.get(&index);
            let lost = arrival.is_none() && state.is_cut(step.node, *to);
            // A message that cannot be delivered still needs a `due` time to end its animation. If
            // the receiver has crashed, the message is not marked as lost, because the cluster
            // diagram already stops it at that node.
            let is_undeliverable = lost || state.condition(*to) == NodeCondition::Crashed;
            let due = arrival.map(|arrival| self.positions[*arrival]);
            let mut content = content.clone();
            // Recordings omit a message's entries, so look up the last one that the receiver
            // appended.
            let appended = arrival.and_then(|arrival| {
                let mut effects = order::effects(&self.steps, *arrival);
                effects.find_map(|event| match event.kind {
                    Kind::AcceptedAppend { last, .. } => Some(last.0),
                    _ => None,
                })
            });
            content.last_entry = appended
                .or_else(|| self.first_probe_end(index, *to, &content))
                .and_then(|last| self.recorded_data.entry(step.node, last, content.term))
                .map(|entry| Box::new(entry.clone()));
            if content.kind == "AppendReply" {
                self.restore_append_result(&mut content, index, state.durable_index(step.node));
            }
            flights.push(InFlightMessage {
                id: flight_id(step.node, step.boot, *serial),
                from: step.node,
                to: *to,
                sent,
                due: due.or(is_undeliverable.then_some(sent + FLIGHT)),
                held: false,
                lost,
                content,
            });
        }
        if self.scope.is_followers_only() {
            let known = BTreeSet::from_iter(arrivals.values().copied());
            let unmatched = (0..self.steps.len()).filter(|index| !known.contains(index));
            flights.extend(unmatched.filter_map(|index| self.received_append(index)));
        }
        flights
    }

    /// The AppendEntries that arrived at a step and had an effect, from its receiver's recording alone.
    fn received_append(&self, arrival: usize) -> Option<InFlightMessage> {
        let ((from, boot), serial) = self.steps[arrival].received()?;
        let effects = || order::effects(&self.steps, arrival);
        effects().find(|event| !is_heartbeat(&event.kind))?;
        let (term, last, entries) = effects().find_map(|event| match event.kind {
            Kind::AcceptedAppend { last, new, .. } => Some((event.term.0, last.0, new)),
            _ => None,
        })?;
        let last_entry = self
            .recorded_data
            .entry(from, last, term)
            .cloned()
            .map(Box::new);
        let due = self.positions[arrival];
        Some(InFlightMessage {
            id: flight_id(from, boot, serial),
            from,
            to: self.steps[arrival].node,
            sent: due.saturating_sub(FLIGHT),
            due: Some(due),
            held: false,
            lost: false,
            content: MessageView {
                kind: "Append".to_string(),
                term,
                entries,
                last_entry,
                ..MessageView::default()
            },
        })
    }

    /// Infers the last log index in the AppendEntries request at step `sent`, which may never have
    /// arrived. Until a new leader hears from a follower, its requests start at its no-op, so the
    /// number of entries gives the last index. Returns `None` for any other message.
    fn first_probe_end(&self, sent: usize, follower: u64, content: &MessageView) -> Option<u64> {
        let later_entries = content.entries.checked_sub(1)?;
        let process = self.steps[sent].process();
        let leader = self.steps[sent].node;
        // A gap in the leader's recording could hide the follower's response.
        if self.gaps.iter().any(|gap| gap.node == leader) {
            return None;
        }
        let earlier = self.steps[..sent].iter().rev();
        earlier
            .filter(|step| step.process() == process)
            .take_while(|step| {
                step.received()
                    .is_none_or(|((from, _), _)| from != follower)
            })
            .find_map(|step| match step.event()?.kind {
                Kind::AppendedNoop { id } if id.term.0 == content.term => {
                    id.index.0.checked_add(later_entries as u64)
                }
                _ => None,
            })
    }

    /// Fills in the result of the AppendEntries response at step index `sent`. Recordings omit the
    /// result, so it is taken from the follower's last accept or reject event, if that was
    /// recorded. `durable` is the last log index on the follower's disk.
    fn restore_append_result(&self, content: &mut MessageView, sent: usize, durable: Option<u64>) {
        let process = self.steps[sent].process();
        let earlier = self.steps[..sent].iter().rev();
        let term = content.term;
        let mut events = earlier
            .filter(|step| step.process() == process)
            .filter_map(RecordedStep::event)
            .take_while(|event| event.term.0 == term);
        if content.accepted == Some(true) {
            let received = events.find_map(|event| match event.kind {
                Kind::AcceptedAppend { last, .. } => Some(last.0),
                _ => None,
            });
            content.received_index = received;
            content.match_index = received
                .zip(durable)
                .map(|(received, durable)| received.min(durable));
        } else {
            content.rejection = events.find_map(|event| match event.kind {
                Kind::RefusedAppend { .. } => Some(AppendRejection::LogMismatch),
                Kind::Ignored {
                    reason: IgnoreReason::StaleTerm { .. },
                    ..
                } => Some(AppendRejection::StaleTerm),
                _ => None,
            });
        }
    }

    /// Whether the event grants or ignores a pre-vote that the candidate no longer needed. That
    /// happens in almost every election of more than three nodes, and decides nothing.
    fn is_late_pre_vote(&self, view: &EventView) -> bool {
        if let Kind::GrantedVote {
            to,
            pre: true,
            proposed,
            ..
        } = view.event.kind
        {
            // The grant is late if the candidate had already started the real election.
            let mut earlier = self.events.iter().take_while(|other| other.id < view.id);
            return earlier.any(|EventView { event, .. }| {
                matches!(event.kind, Kind::StartedElection { .. })
                    && (event.node, event.term) == (to, proposed)
            });
        }
        let Kind::Ignored { from, .. } = view.event.kind else {
            return false;
        };
        // The event does not say what kind of message the node ignored. That message is the last
        // one that had arrived from the sender by the event's playback position (`step`).
        let arrived = self.flights.iter().filter(|flight| {
            (flight.from, flight.to) == (from.0, view.event.node.0)
                && flight.due.is_some_and(|due| due <= view.step)
        });
        let ignored_message = arrived.max_by_key(|flight| flight.due);
        ignored_message.is_some_and(|flight| flight.content.kind == "PreVoteReply")
    }

    /// The faults and recoveries, with their positions.
    fn faults(&self) -> impl Iterator<Item = (u64, &RecordedStep)> {
        let steps = self.positions.iter().copied().zip(&self.steps);
        steps.filter(|(_, step)| !matches!(step.kind, StepKind::Report(_)))
    }
}
