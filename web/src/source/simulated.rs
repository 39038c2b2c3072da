//! Playback of a simulation: a history, and a playhead that moves between its events.
//!
//! The playhead is a simulated time between the last event and the next. Each animation frame
//! advances it by the elapsed real time multiplied by the speed, and runs the events that it
//! passes. A frame does at most 4 ms of work and defers the rest, so a slow browser lags but
//! computes the same run.
//!
//! A [`Model`] supplies what differs between simulations: `group` for a single Raft group, and
//! `sharded` for a cluster with ranges.

pub mod cluster;
mod consequence;
mod group;
mod lesson;
mod pacing;
mod play;
#[cfg(test)]
mod reading_tests;
mod record;
mod seek;
mod sharded;
mod stepping;
#[cfg(test)]
mod tests;

pub use group::Group;
pub use sharded::Sharded;

use crate::base::text::UserError;
use crate::model::cluster::Undo;
use crate::model::reading::Reader;
use crate::model::replicas::Replicas;
use crate::model::speed::{FASTEST, SLOWEST};
use raftwerk_sim::scenario::Advance;
use raftwerk_sim::{Action as SimAction, History, Simulation, Timeline, TimelineMarker};
use raftwerk_wire::view::ClusterView;
use std::collections::BTreeMap;
use std::rc::Rc;

/// The parts of playback that depend on the kind of simulation. Times are in microseconds.
pub trait Model: Sized {
    type State: Simulation;

    /// How far the keys that step back and forward in time move the playhead.
    const TIME_STEP: f64;

    /// The position of the speed slider in a new page.
    const DEFAULT_SPEED: i32;

    /// Whether a script sets the pace, so that playback does not wait for the reader.
    fn is_scripted(driver: &Driver<Self>) -> bool;

    /// Runs the next event if it is due by `until`.
    fn advance(driver: &mut Driver<Self>, until: u64) -> Advance;

    /// Plays `span` of simulated time. Returns whether a redraw is needed.
    fn play(driver: &mut Driver<Self>, span: f64) -> bool {
        driver.run_to(driver.playhead + span)
    }

    /// Runs after a frame has played events. It may pause playback, for example at a safety
    /// violation.
    fn after_playback(_driver: &mut Driver<Self>) {}

    /// Goes to the next notable event. Returns false if there is none soon.
    fn next_notable_event(driver: &mut Driver<Self>) -> bool;

    /// Goes to the previous notable event. Returns false if there is none.
    fn previous_notable_event(driver: &mut Driver<Self>) -> bool {
        driver.history.previous_notable_event()
    }

    /// The last `limit` client requests up to a position, oldest first.
    fn requests(_driver: &Driver<Self>, _until: u64, _limit: usize) -> Vec<TimelineMarker> {
        Vec::new()
    }

    /// The timeline to show.
    fn timeline(driver: &Driver<Self>) -> Timeline {
        driver.history.timeline()
    }

    /// Computes the view that [`Driver::view`] caches.
    fn stage_view(driver: &mut Driver<Self>) -> ClusterView;

    /// The complete state, including logs and keys.
    fn full_view(driver: &Driver<Self>) -> ClusterView;

    /// Injects a fault or sends a request. Returns how to undo it if it started a branch.
    fn intervene(driver: &mut Driver<Self>, action: SimAction) -> Result<Option<Undo>, UserError>;
}

/// The playground's history and its playhead.
pub struct Driver<M: Model = Group> {
    history: History<M::State>,
    model: M,
    /// The simulated time that is shown, in microseconds. It moves smoothly between events.
    playhead: f64,
    playing: bool,
    /// Whether the user pressed Pause or stepped. Playback also pauses by itself, as when a link
    /// opens, and only such a pause ends with the user's next action.
    is_paused_by_user: bool,
    /// The position of the speed slider.
    speed: i32,
    /// The user's setting: whether periods without any activity are fast-forwarded.
    skips_idle: bool,
    /// Whether an idle period is being fast-forwarded right now.
    is_skipping_idle: bool,
    /// Whether the lesson is fast-forwarding to its next caption.
    is_skipping_to_caption: bool,
    /// Reduced motion: playback shows a series of still pictures instead of animating.
    reduced_motion: bool,
    /// Real milliseconds since the last reduced-motion step.
    step_wait_ms: f64,
    /// `None` if no feed narrates the run, as in the story.
    reader: Option<Reader>,
    /// The position at which the user switched away from each branch, by ID.
    left_at: BTreeMap<usize, u64>,
    view: Rc<ClusterView>,
    /// Maps replica IDs to nodes if this is the run of one range.
    pub replicas: Replicas,
}

impl<M: Model> Driver<M> {
    /// Starts playing at the history's position.
    fn with(history: History<M::State>, model: M) -> Self {
        let mut driver = Driver {
            history,
            model,
            playhead: 0.0,
            playing: true,
            is_paused_by_user: false,
            speed: M::DEFAULT_SPEED,
            skips_idle: true,
            is_skipping_idle: false,
            is_skipping_to_caption: false,
            reduced_motion: false,
            step_wait_ms: 0.0,
            reader: None,
            left_at: BTreeMap::new(),
            replicas: Replicas::default(),
            view: Rc::default(),
        };
        driver.sync_playhead();
        driver
    }

    #[must_use]
    pub fn history(&self) -> &History<M::State> {
        &self.history
    }

    /// The cluster view as of the last event. Only the selected message includes its fields.
    #[must_use]
    pub fn view(&self) -> Rc<ClusterView> {
        self.view.clone()
    }

    /// The current simulated time, in microseconds.
    #[must_use]
    pub fn playhead(&self) -> f64 {
        self.playhead
    }

    #[must_use]
    pub fn playing(&self) -> bool {
        self.playing
    }

    /// Starts or pauses playback.
    pub fn play(&mut self, on: bool) {
        self.playing = on;
        self.is_paused_by_user &= !on;
        self.step_wait_ms = 0.0;
        self.is_skipping_idle = self.is_skipping_idle && on;
        self.is_skipping_to_caption = false;
    }

    /// Pauses until the user plays again, whatever else they do in between.
    fn pause_by_user(&mut self) {
        self.play(false);
        self.is_paused_by_user = true;
    }

    /// Handles the Play and Pause button.
    pub fn toggle_play(&mut self) {
        if self.playing {
            self.pause_by_user();
        } else {
            self.play(true);
        }
    }

    /// Plays to show an action's effect, unless the user has paused.
    pub fn resume(&mut self) {
        self.play(!self.is_paused_by_user);
    }

    /// The position of the speed slider.
    #[must_use]
    pub fn speed(&self) -> i32 {
        self.speed
    }

    /// Sets the speed, clamped to the slider's range.
    pub fn set_speed(&mut self, speed: i32) {
        self.speed = speed.clamp(SLOWEST, FASTEST);
    }

    /// Keeps the speed of the run that this one replaces, and what the user has read in it.
    pub fn take_over_from(&mut self, old: &mut Self) {
        self.speed = old.speed;
        self.reader = old.reader.take();
        if let Some(reader) = &mut self.reader {
            reader.look_away();
        }
    }

    /// Whether idle periods are fast-forwarded.
    #[must_use]
    pub fn skips_idle(&self) -> bool {
        self.skips_idle
    }

    pub fn set_skip_idle(&mut self, on: bool) {
        self.skips_idle = on;
    }

    /// Whether an idle period is being fast-forwarded right now.
    #[must_use]
    pub fn is_skipping_idle(&self) -> bool {
        self.is_skipping_idle
    }

    /// Recomputes the cached view after an event or a seek.
    pub fn refresh(&mut self) {
        self.view = Rc::new(M::stage_view(self));
    }

    /// Moves the playhead to the last event played, and refreshes the view.
    fn sync_playhead(&mut self) {
        self.playhead = self.history.now() as f64;
        self.refresh();
    }

    /// The current position, for undoing a later action.
    fn undo_point(&self) -> Undo {
        Undo {
            branch: self.history.branch(),
            position: self.history.position(),
            time: self.playhead as u64,
        }
    }
}
