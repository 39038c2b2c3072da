//! The simulator as a [`Cluster`].

use crate::base::text::t;
use crate::model::action::{Action, FaultSupport};
use crate::model::cluster::{Capabilities, Cluster, EventPosition, SeekOutcome, Undo};
use crate::model::narration::Simulation;
use crate::model::reading::Screen;
use crate::model::replicas::Replicas;
use crate::model::speed::rate;
use crate::source::simulated::{Driver, Model};
use raftwerk_sim::{Action as SimAction, BranchInfo, Timeline, TimelineMarker};
use raftwerk_wire::view::{ClusterView, EventView};
use std::rc::Rc;

const MAX_LISTED_EVENTS: usize = 400;

/// The simulator's playback interface. It hides whether the [`Driver`] runs one Raft group or a
/// sharded cluster.
pub trait Playback: Cluster {
    /// Plays one animation frame of `real_ms` milliseconds. Returns whether to render.
    fn frame(&mut self, real_ms: f64) -> bool;
    /// Makes playback wait if the screen has news for the user.
    fn show(&mut self, screen: Screen);
    fn end_wait(&mut self);
    fn undo(&mut self, undo: Undo);
    fn status(&self) -> Status;
    /// The state hash at the current position.
    fn hash(&self) -> u64;
    fn timeline(&self) -> Timeline;
    fn branches(&self) -> Vec<BranchInfo>;
    /// Maps replica IDs to nodes if this is the run of one range.
    fn replicas(&self) -> Replicas;
    /// The last `limit` client requests up to a position, oldest first.
    fn requests(&self, until: u64, limit: usize) -> Vec<TimelineMarker>;
    /// What the narration knows beyond the events. `None` for a sharded cluster.
    fn narration_source(&self, shows_deviations: bool) -> Option<Simulation<'_>>;
}

/// The state of the playback controls.
pub struct Status {
    pub speed: i32,
    pub skips_idle: bool,
    /// Whether idle time is being fast-forwarded right now.
    pub is_skipping_idle: bool,
    pub is_waiting_for_reader: bool,
    pub branch: usize,
    pub position: EventPosition,
}

impl<M: Model> Playback for Driver<M> {
    fn frame(&mut self, real_ms: f64) -> bool {
        self.frame(real_ms)
    }

    fn show(&mut self, screen: Screen) {
        if !M::is_scripted(self) {
            let pace = rate(self.speed) / rate(M::DEFAULT_SPEED);
            self.reader.get_or_insert_default().show(screen, pace);
        }
    }

    fn end_wait(&mut self) {
        if let Some(reader) = &mut self.reader {
            reader.skip();
        }
    }

    fn undo(&mut self, undo: Undo) {
        self.undo(undo);
    }

    fn status(&self) -> Status {
        let history = self.history();
        Status {
            speed: self.speed(),
            skips_idle: self.skips_idle(),
            is_skipping_idle: self.is_skipping_idle(),
            is_waiting_for_reader: self.is_waiting_for_reader(),
            branch: history.branch(),
            position: EventPosition {
                current: history.position(),
                last: history.end(),
            },
        }
    }

    fn hash(&self) -> u64 {
        self.history().hash()
    }

    fn timeline(&self) -> Timeline {
        M::timeline(self)
    }

    fn branches(&self) -> Vec<BranchInfo> {
        self.history().branches()
    }

    fn replicas(&self) -> Replicas {
        self.replicas.as_of(&self.view)
    }

    fn requests(&self, until: u64, limit: usize) -> Vec<TimelineMarker> {
        M::requests(self, until, limit)
    }

    fn narration_source(&self, shows_deviations: bool) -> Option<Simulation<'_>> {
        let mut source = Simulation::of(self.history())?;
        source.shows_deviations = shows_deviations;
        let replicas = Playback::replicas(self);
        for seen in &mut source.observations {
            seen.map_nodes(|replica| replicas.node(replica));
        }
        Some(source)
    }
}

impl<M: Model> Cluster for Driver<M> {
    fn capabilities(&self) -> Capabilities {
        Capabilities {
            is_range: self.replicas.range().is_some(),
            ..Capabilities::SIMULATED
        }
    }

    fn supported_faults(&self) -> FaultSupport {
        FaultSupport::All
    }

    fn time(&self) -> f64 {
        self.playhead()
    }

    fn is_running(&self) -> bool {
        self.playing()
    }

    fn is_past(&self) -> bool {
        // Only a live cluster has a read-only past. Acting in a rewound simulation starts a branch.
        false
    }

    fn is_recording(&self) -> bool {
        false
    }

    fn link_time(&self) -> Option<u64> {
        None
    }

    fn seek_link_time(&self, _: u64) -> SeekOutcome {
        SeekOutcome::NotHandled
    }

    fn stage_view(&self) -> Rc<ClusterView> {
        self.view()
    }

    fn full_view(&self) -> ClusterView {
        M::full_view(self)
    }

    fn listed_events(&self) -> Vec<EventView> {
        self.recent_events(MAX_LISTED_EVENTS)
    }

    fn recent_events(&self, limit: usize) -> Vec<EventView> {
        self.history().recent_events(limit)
    }

    fn recent_faults(&self, limit: usize, replicas: &Replicas) -> Vec<TimelineMarker> {
        replicas.marks(self.history().recent_faults(limit))
    }

    fn find_event(&self, id: u64) -> Option<EventView> {
        self.history().event(id)
    }

    fn position_at(&self, time: u64) -> u64 {
        let history = self.history();
        // After a rewind, the history also holds events that have not been shown yet.
        history.position_of_time(time).min(history.position())
    }

    fn is_notable(&self, event: &EventView) -> bool {
        crate::model::narration::is_narrated(&event.event.kind)
    }

    fn intervene(&mut self, action: &SimAction) -> Result<Option<Undo>, String> {
        // The user acts on nodes, but a range's Raft group identifies its members by replica ID.
        let action = self.replicas().translate_action(action)?;
        if let Some(reader) = &mut self.reader {
            reader.expect_surprises();
        }
        Ok(M::intervene(self, action)?)
    }

    fn navigate(&mut self, action: &Action) -> SeekOutcome {
        use Action::{Back, Forward, NextNotableEvent, PreviousNotableEvent, Seek, Start};
        // Stepping and seeking to an event pause playback.
        if matches!(
            action,
            Back | Forward | PreviousNotableEvent | NextNotableEvent | Seek(_) | Start
        ) {
            self.pause_by_user();
        }
        match *action {
            Back => _ = self.back(),
            Forward => _ = self.forward(),
            PreviousNotableEvent => _ = self.previous_notable_event(),
            NextNotableEvent => {
                let found = self.next_notable_event();
                if !found {
                    return SeekOutcome::Failed(t!("app.no-landmark"));
                }
            }
            Seek(position) => self.seek(position),
            Start => self.seek(0),
            Action::End => self.seek_end(),
            Action::BackTime => self.shift(-M::TIME_STEP),
            Action::ForwardTime => self.shift(M::TIME_STEP),
            Action::SeekTime(time) => self.seek_time(time),
            Action::Branch(branch) => self.switch(branch),
            Action::TogglePlay => self.toggle_play(),
            Action::Resume => self.resume(),
            Action::Play(on) => self.play(on),
            Action::Speed(level) => self.set_speed(level),
            Action::SkipIdle(on) => self.set_skip_idle(on),
            _ => return SeekOutcome::NotHandled,
        }
        SeekOutcome::Moved
    }
}
