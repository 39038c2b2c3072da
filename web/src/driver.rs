//! The playground's clock: one history, and a playhead that moves between its events.
//!
//! The playhead is a simulated time in `[time of the last event, time of the next]`. A frame
//! moves it by real time times speed and plays the events it passes, for at most 4 ms of work;
//! what does not fit waits for the next frame, so a slow page is late, never wrong (`play`).
//! `journey` jumps, `lesson` lets a lesson decide what comes next, `record` writes and reads runs.

mod journey;
mod lesson;
mod play;
mod record;

use crate::replicas::Replicas;
use crate::speed::{FASTEST, SLOWEST};
use crate::text::t;
use raftwerk_core::Switches;
use raftwerk_sim::scenario::Lesson;
use raftwerk_sim::{Claim, History, Intervention, Setup};
use raftwerk_wire::view::{ClusterView, StoreView, ViolationView};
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

/// The playground's history and its playhead.
pub struct Driver {
    history: History,
    /// The lesson that is played on it.
    lesson: Option<Lesson>,
    playhead: f64,
    playing: bool,
    notch: i32,
    quiet_skip: bool,
    skipping: bool,
    /// The lesson plays fast up to its next text.
    hurried: bool,
    calm: bool,
    calm_wait: f64,
    /// The message whose fields are shown.
    chosen: Option<u64>,
    /// What a tool found in the first branch of this run.
    claim: Option<Claim>,
    view: Rc<ClusterView>,
    /// The nodes that its members stand for, if it is the run of a range.
    pub replicas: Replicas,
}

impl Driver {
    /// A run at its start, playing.
    #[must_use]
    pub fn new(setup: Setup) -> Driver {
        let history = History::new(setup);
        let playhead = history.now() as f64;
        let view = Rc::new(history.stage(history.now(), None));
        Driver {
            history,
            lesson: None,
            playhead,
            playing: true,
            notch: 0,
            quiet_skip: true,
            skipping: false,
            hurried: false,
            calm: false,
            calm_wait: 0.0,
            chosen: None,
            claim: None,
            replicas: Replicas::default(),
            view,
        }
    }

    /// Begins another run, keeping speed and the like.
    pub fn restart(&mut self, setup: Setup) {
        let fresh = Driver::new(setup);
        let (notch, quiet_skip, calm) = (self.notch, self.quiet_skip, self.calm);
        *self = Driver {
            notch,
            quiet_skip,
            calm,
            ..fresh
        };
    }

    /// The setup of this run with other optional rules.
    #[must_use]
    pub fn setup_with(&self, switches: Switches) -> Setup {
        let mut setup = self.history.setup().clone();
        setup.switches = switches;
        setup
    }

    /// The history, to read from.
    #[must_use]
    pub fn history(&self) -> &History {
        &self.history
    }

    /// What the stage shows as of the last event: with the fields of the chosen message only.
    #[must_use]
    pub fn view(&self) -> Rc<ClusterView> {
        self.view.clone()
    }

    /// The whole picture as of the last event. Takes a while, so not for every frame.
    #[must_use]
    pub fn picture(&self) -> ClusterView {
        self.judged(self.history.view(self.playhead as u64))
    }

    /// The picture with what a tool found, if no check here has found more and it shows that event or
    /// what follows.
    fn judged(&self, view: ClusterView) -> ClusterView {
        let position = self.history.position();
        let known = |claim: &&Claim| claim.event <= position;
        match self.claim().filter(known) {
            Some(claim) if view.violation.is_none() => ClusterView {
                violation: Some(ViolationView {
                    check: claim.check.clone(),
                    detail: claim.detail.clone(),
                    event: claim.event,
                }),
                ..view
            },
            _ => view,
        }
    }

    /// What a tool found in the first branch of this run.
    #[must_use]
    pub fn claim(&self) -> Option<&Claim> {
        self.claim.as_ref().filter(|_| self.history.branch() == 0)
    }

    /// Adds the fields of this message to the picture.
    pub fn choose(&mut self, message: Option<u64>) {
        if message != self.chosen {
            self.chosen = message;
            self.refresh();
        }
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

    /// Reduced motion: play by landmarks.
    pub fn set_calm(&mut self, calm: bool) {
        self.calm = calm;
    }

    /// Takes the picture anew, after an event or a jump.
    pub fn refresh(&mut self) {
        let mut stage = self.history.stage(self.playhead as u64, self.chosen);
        // Nodes may be drawn with their values.
        for view in stage.nodes.iter_mut().filter_map(|card| card.view.as_mut()) {
            if let Some(store) = self.history.world().store(view.id) {
                view.store = StoreView::of(store);
            }
        }
        if let Some(lesson) = &mut self.lesson {
            lesson.check_goals(&self.history);
        }
        self.view = Rc::new(self.judged(stage));
    }

    /// Puts the playhead on the last event played.
    fn settle(&mut self) {
        self.playhead = self.history.now() as f64;
        self.refresh();
    }

    /// Intervenes now. In the past this begins a branch, as it does where a lesson goes on; then it
    /// returns the way back. What the lesson asks for is a part of it.
    ///
    /// # Errors
    /// Why it is not possible.
    pub fn act(&mut self, what: Intervention) -> Result<Option<Undo>, String> {
        let before = Undo {
            branch: self.history.branch(),
            position: self.history.position(),
            time: self.playhead as u64,
        };
        let mut aside = false;
        if let Some(lesson) = &mut self.lesson {
            if !lesson.allows(&what) {
                return Err(t!("challenge.forbidden").to_string());
            }
            if lesson.accepts(&self.history, &what) {
                self.play(true);
                return Ok(None);
            }
            aside = !lesson.is_challenge() && lesson.is_at_its_end(&self.history);
        }
        let now = (self.playhead as u64).max(self.history.now());
        let outcome = if aside {
            self.history.act_aside(what, now)
        } else {
            self.history.act(what, now)
        };
        if outcome.is_ok()
            && let Some(lesson) = &mut self.lesson
            && (aside || lesson.is_challenge())
        {
            let ended = lesson.check_goals(&self.history);
            self.play(!ended);
        }
        self.clamp();
        self.refresh();
        outcome.map(|()| (self.history.branch() != before.branch).then_some(before))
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
