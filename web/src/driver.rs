//! The playground's clock: one history, and a playhead that moves between its events.
//!
//! The playhead is a simulated time in `[time of the last event, time of the next]`. A frame
//! moves it by real time times speed and plays the events it passes, for at most 4 ms of work;
//! what does not fit waits for the next frame, so a slow page is late, never wrong (`play`).
//! `journey` seeks. A [`Model`] adds what differs between simulations: `group` (with `pacing`, `lesson`
//! and `record`) for a single Raft group, and `sharded` for a cluster with ranges.

mod group;
mod journey;
mod lesson;
mod pacing;
mod play;
mod record;
mod sharded;
mod stepping;

pub use group::Group;
pub use sharded::Sharded;

use crate::replicas::Replicas;
use crate::speed::{FASTEST, SLOWEST};
use raftwerk_sim::scenario::Pace;
use raftwerk_sim::{Action as SimAction, History, Landmark, Simulation};
use raftwerk_wire::view::ClusterView;
use std::rc::Rc;
use web_sys::Performance;

/// Milliseconds since the page was opened.
#[must_use]
pub fn real_now() -> f64 {
    thread_local! {
        static CLOCK: Option<Performance> = web_sys::window().and_then(|window| window.performance());
    }
    CLOCK.with(|clock| clock.as_ref().map_or(0.0, Performance::now))
}

/// The parts of playback that depend on the kind of simulation. Times are in microseconds.
pub trait Model: Sized {
    type State: Simulation;

    /// The length of a time step.
    const TIME_STEP: f64;

    /// Runs the next event if it is due by `until`.
    fn advance(driver: &mut Driver<Self>, until: u64) -> Pace;

    /// Plays a frame of this length. Returns whether there is something new to draw.
    fn play(driver: &mut Driver<Self>, span: f64) -> bool {
        driver.run_to(driver.playhead + span)
    }

    /// Pauses if the events just played call for it.
    fn after_playback(_driver: &mut Driver<Self>) {}

    /// Goes to the next notable event. Returns false if there is none soon.
    fn next_landmark(driver: &mut Driver<Self>) -> bool;

    /// Goes to the previous notable event. Returns false if there is none.
    fn previous_landmark(driver: &mut Driver<Self>) -> bool {
        driver.history.previous_landmark()
    }

    /// The last `limit` client requests up to a position, oldest first.
    fn requests(_driver: &Driver<Self>, _until: u64, _limit: usize) -> Vec<Landmark> {
        Vec::new()
    }

    /// Computes the view that [`Driver::view`] caches.
    fn stage_view(driver: &mut Driver<Self>) -> ClusterView;

    /// The complete state, including logs and keys.
    fn full_view(driver: &Driver<Self>) -> ClusterView;

    /// Injects a fault or sends a request. Returns how to undo it if it started a branch.
    fn intervene(driver: &mut Driver<Self>, what: SimAction) -> Result<Option<Undo>, String>;
}

/// The playground's history and its playhead.
pub struct Driver<M: Model = Group> {
    history: History<M::State>,
    model: M,
    playhead: f64,
    playing: bool,
    notch: i32,
    quiet_skip: bool,
    skipping: bool,
    /// The lesson plays fast up to its next text.
    hurried: bool,
    calm: bool,
    calm_wait: f64,
    view: Rc<ClusterView>,
    /// The nodes that its members stand for, if it is the run of a range.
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
            notch: 0,
            quiet_skip: true,
            skipping: false,
            hurried: false,
            calm: false,
            calm_wait: 0.0,
            replicas: Replicas::default(),
            view: Rc::default(),
        };
        driver.settle();
        driver
    }

    /// The history, to read from.
    #[must_use]
    pub fn history(&self) -> &History<M::State> {
        &self.history
    }

    /// What the stage shows as of the last event: with the fields of the chosen message only.
    #[must_use]
    pub fn view(&self) -> Rc<ClusterView> {
        self.view.clone()
    }

    /// Simulated time shown now, microseconds.
    #[must_use]
    pub fn playhead(&self) -> f64 {
        self.playhead
    }

    /// Whether time runs.
    #[must_use]
    pub fn playing(&self) -> bool {
        self.playing
    }

    /// Lets time run or stops it.
    pub fn play(&mut self, on: bool) {
        self.playing = on;
        self.calm_wait = 0.0;
        self.skipping = self.skipping && on;
        self.hurried = false;
    }

    /// Speed notch.
    #[must_use]
    pub fn notch(&self) -> i32 {
        self.notch
    }

    /// Sets the speed notch.
    pub fn set_notch(&mut self, notch: i32) {
        self.notch = notch.clamp(SLOWEST, FASTEST);
    }

    /// Whether quiet time runs faster.
    #[must_use]
    pub fn quiet_skip(&self) -> bool {
        self.quiet_skip
    }

    /// Sets whether quiet time runs faster.
    pub fn set_quiet_skip(&mut self, on: bool) {
        self.quiet_skip = on;
    }

    /// Whether quiet time is being skipped at this moment.
    #[must_use]
    pub fn skipping(&self) -> bool {
        self.skipping
    }

    /// Takes the picture anew, after an event or a jump.
    pub fn refresh(&mut self) {
        self.view = Rc::new(M::stage_view(self));
    }

    /// Puts the playhead on the last event played.
    fn settle(&mut self) {
        self.playhead = self.history.now() as f64;
        self.refresh();
    }

    /// The way back to the moment shown.
    fn here(&self) -> Undo {
        Undo {
            branch: self.history.branch(),
            position: self.history.position(),
            time: self.playhead as u64,
        }
    }
}

/// Where a branch was begun: the way back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Undo {
    /// The branch that was left.
    pub branch: usize,
    /// The event it was left at.
    pub position: u64,
    /// The moment, microseconds.
    pub time: u64,
}
