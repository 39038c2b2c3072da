//! Plays a [`Replay`]. To the rest of the UI, it is a cluster that cannot be changed.

use super::Replay;
use super::axis::interpolate;
use super::pacing::{HEAD_START, LEAD_IN};
use crate::base::text::t;
use crate::model::action::{Action, FaultSupport};
use crate::model::cluster::{Capabilities, Cluster, SeekOutcome, Undo};
use crate::model::narration::is_narrated;
use crate::model::replicas::Replicas;
use raftwerk_core::trace::Kind;
use raftwerk_sim::{Action as SimAction, TimelineMarker};
use raftwerk_wire::view::{ClientView, ClusterView, EventView};
use std::collections::BTreeSet;
use std::rc::Rc;

/// A slower frame slows the replay down, so that no message is skipped (milliseconds).
const MAX_FRAME: f64 = 250.0;
/// The view is refreshed at least this often, and an arrow key moves this far (microseconds of playback).
const TICK: u64 = 200_000;
/// The most events that the panels get.
const LISTED_EVENTS: usize = 400;

/// What happens when playback reaches the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AtEnd {
    Pause,
    /// Return to the present, unless the user has used the playback controls.
    Close,
}

pub struct Player {
    replay: Rc<Replay>,
    position: u64,
    is_playing: bool,
    at_end: AtEnd,
    /// The UI's own clients. They show their results only while a request is replayed.
    clients: Vec<ClientView>,
}

impl Player {
    pub fn new(replay: Rc<Replay>, at_end: AtEnd, clients: Vec<ClientView>) -> Player {
        Player {
            replay,
            position: 0,
            is_playing: true,
            at_end,
            clients,
        }
    }

    pub fn replay(&self) -> &Rc<Replay> {
        &self.replay
    }

    pub fn should_close(&self) -> bool {
        self.at_end == AtEnd::Close && self.position == self.replay.length()
    }

    /// The measured time from the start. Like the playhead, it advances evenly between two steps.
    pub fn elapsed(&self) -> u64 {
        let points = [(LEAD_IN, 0)].into_iter().chain(self.replay.step_times());
        interpolate(points, self.position)
    }

    /// The playhead's offset on the timeline.
    pub fn playhead(&self) -> u64 {
        self.replay.axis.offset(self.position)
    }

    /// Advances by one frame of `elapsed_ms` milliseconds. Returns whether the view must be
    /// rendered again.
    pub fn frame(&mut self, elapsed_ms: f64) -> bool {
        if !self.is_playing {
            return false;
        }
        // Render again when another step is reached, and at least once per `TICK`.
        let progress = |position| (self.replay.steps_done(position), position / TICK);
        let next = self.position + (elapsed_ms.min(MAX_FRAME) * 1_000.0) as u64;
        let has_changed = progress(next) != progress(self.position);
        self.position = next.min(self.replay.length());
        self.is_playing = next < self.replay.length();
        has_changed || !self.is_playing
    }

    /// The nearest of `stops` before or after the current position, or else that end of the replay.
    fn nearest(&self, stops: impl Iterator<Item = u64>, backward: bool) -> u64 {
        if backward {
            stops
                .filter(|stop| *stop < self.position)
                .max()
                .unwrap_or(0)
        } else {
            stops
                .filter(|stop| *stop > self.position)
                .min()
                .unwrap_or(u64::MAX)
        }
    }

    /// The positions at which Back and Step stop: one for each narrated event or fault.
    ///
    /// A real node sends its messages some time after the event that causes them, and they have
    /// arrived by the next event. Each stop is therefore moved past the last send before the next
    /// event, so that those messages are visible in mid-flight.
    fn stops(&self) -> impl Iterator<Item = u64> {
        let events = self.replay.events.iter();
        let events = events.filter(|event| self.is_notable(event));
        let faults = self.replay.faults().map(|(position, _)| position);
        let reconnect = self.replay.scope.refused_reconnect;
        let reconnect = reconnect.map(|reconnect| self.replay.position_of(reconnect.time));
        let events = events.map(|event| event.step);
        let narrated = BTreeSet::from_iter(events.chain(faults).chain(reconnect));
        // Heartbeats and AppendEntries responses are sent all the time, so they move no stop.
        let departures = self.replay.flights.iter().filter(|flight| {
            !flight.content.kind.starts_with("Append") || flight.content.entries > 0
        });
        let departures = BTreeSet::from_iter(departures.map(|flight| flight.sent));
        let next_events = narrated.iter().copied().skip(1).chain([u64::MAX]);
        let stops = narrated.iter().copied().zip(next_events).map(|(at, next)| {
            // Stop `HEAD_START` after the last send, but always before the next event.
            let last_departure = departures.range(at..next).next_back();
            last_departure.map_or(at, |sent| (sent + HEAD_START).min(next) - 1)
        });
        Vec::from_iter(stops).into_iter()
    }
}

impl Cluster for Player {
    fn capabilities(&self) -> Capabilities {
        Capabilities::SLOW_MOTION
    }

    fn supported_faults(&self) -> FaultSupport {
        FaultSupport::None
    }

    fn time(&self) -> f64 {
        self.position as f64
    }

    fn is_running(&self) -> bool {
        self.is_playing
    }

    fn is_past(&self) -> bool {
        true
    }

    fn is_recording(&self) -> bool {
        true
    }

    fn link_time(&self) -> Option<u64> {
        None
    }

    fn seek_link_time(&self, _: u64) -> SeekOutcome {
        SeekOutcome::Failed(t!("live.nothing_older"))
    }

    fn stage_view(&self) -> Rc<ClusterView> {
        Rc::new(ClusterView {
            clients: self.clients.clone(),
            ..self.full_view()
        })
    }

    fn full_view(&self) -> ClusterView {
        self.replay.view(self.position)
    }

    fn listed_events(&self) -> Vec<EventView> {
        self.recent_events(LISTED_EVENTS)
    }

    fn recent_events(&self, limit: usize) -> Vec<EventView> {
        let events = &self.replay.events;
        let done = events.partition_point(|event| event.step <= self.position);
        events[done.saturating_sub(limit)..done].to_vec()
    }

    fn recent_faults(&self, limit: usize, _: &Replicas) -> Vec<TimelineMarker> {
        let mut marks = self.replay.timeline_markers();
        marks.retain(|mark| mark.position <= self.position);
        // Explains why the title says "at least".
        let start = marks.iter_mut().find(|mark| mark.time == 0);
        if let Some(start) = start.filter(|_| self.replay.scope.is_lower_bound) {
            start.text = t!("replay.since_detection", sign = start.text);
        }
        marks.split_off(marks.len().saturating_sub(limit))
    }

    fn find_event(&self, id: u64) -> Option<EventView> {
        let mut events = self.replay.events.iter();
        events.find(|event| event.id == id).cloned()
    }

    fn position_at(&self, time: u64) -> u64 {
        time
    }

    fn is_notable(&self, event: &EventView) -> bool {
        let kind = &event.event.kind;
        is_narrated(kind)
            && !matches!(kind, Kind::LeaseTaken { .. })
            && !self.replay.is_late_pre_vote(event)
    }

    fn intervene(&mut self, _: &SimAction) -> Result<Option<Undo>, String> {
        Err(t!("live.read_only").to_string())
    }

    fn navigate(&mut self, action: &Action) -> SeekOutcome {
        let current = self.position;
        let backward = true;
        let forward = false;
        let length = self.replay.length();
        let steps = self.replay.positions.iter().copied();
        let starts_playing =
            *action == Action::Play(true) || *action == Action::TogglePlay && !self.is_playing;
        let position = match action {
            // Pressing Play at the end starts over.
            _ if starts_playing && current == length => 0,
            Action::Play(_) | Action::TogglePlay => current,
            Action::Back => self.nearest(steps, backward),
            Action::Forward => self.nearest(steps, forward),
            Action::PreviousNotableEvent => self.nearest(self.stops(), backward),
            Action::NextNotableEvent => self.nearest(self.stops(), forward),
            Action::BackTime => current.saturating_sub(TICK),
            Action::ForwardTime => current + TICK,
            Action::Start => 0,
            Action::End => length,
            Action::Seek(position) => *position,
            Action::SeekTime(offset) => self.replay.axis.position(*offset),
            _ => return SeekOutcome::NotHandled,
        };
        self.position = position.min(length);
        self.is_playing = starts_playing;
        self.at_end = AtEnd::Pause;
        SeekOutcome::Moved
    }
}
