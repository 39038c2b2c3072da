//! The frame loop: advances the playhead, animates the stage and measures frame times.
//!
//! A frame without an event updates only the animated DOM elements. A frame with an event triggers a
//! Yew render, which counts toward its frame time.
//!
//! Frames run only while something moves. [`schedule`] derives that from the state after every
//! message, render and frame, so an action never has to start or stop the loop.

use crate::base::browser::{document, real_now};
use crate::model::action::Action;
use crate::model::cluster::Cluster;
use crate::model::replicas::Replicas;
use crate::panels::spacetime::Diagram;
use crate::source::live::Live;
use crate::source::live::replay::Player;
use crate::source::ranges::link::Link;
use crate::source::ranges::remote::Remote;
use crate::source::simulated::cluster::Playback;
use crate::source::simulated::{Driver, Sharded};
use crate::stage::{FrameRate, SharedLayer};
use crate::widgets::timeline::Axis;
use gloo_render::{AnimationFrame, request_animation_frame};
use gloo_timers::callback::Timeout;
use std::cell::{OnceCell, RefCell};
use std::rc::Rc;
use web_sys::{Element, HtmlElement, Node};
use yew::{Callback, NodeRef};

/// The pause between frames at [`FrameRate::Low`]. It skips every other frame of a 60 Hz display.
const LOW_RATE_PAUSE_MS: u32 = 22;
/// A longer gap between two frames means that the machine is overloaded.
const LATE_FRAME_MS: f64 = 45.0;
/// How long the frame rate of a live cluster stays reduced after a late frame. Every frame costs a
/// layout and a paint, and showing the latest state matters more than smooth motion.
const THROTTLE_DURATION_MS: f64 = 2_000.0;
/// The time between draws while the frame rate is reduced.
const THROTTLED_FRAME_MS: f64 = 80.0;
/// A time that no cluster has, so that the next frame draws.
const NOT_DRAWN: f64 = -1.0;
/// The number of frame times that [`Stats`] keeps.
const MAX_SAMPLES: usize = 2_048;

/// A ring buffer of recent main-thread frame times, in milliseconds.
pub struct Stats {
    durations: Vec<f64>,
    next: usize,
    frames: u64,
}

impl Stats {
    fn new() -> Stats {
        Stats {
            durations: Vec::with_capacity(MAX_SAMPLES),
            next: 0,
            frames: 0,
        }
    }

    /// Discards all samples.
    pub fn reset(&mut self) {
        *self = Stats::new();
    }

    fn push(&mut self, ms: f64) {
        self.frames += 1;
        if self.durations.len() < MAX_SAMPLES {
            self.durations.push(ms);
        } else {
            self.durations[self.next] = ms;
            self.next = (self.next + 1) % MAX_SAMPLES;
        }
    }

    /// Frames measured since the last reset.
    #[must_use]
    pub fn frames(&self) -> u64 {
        self.frames
    }

    /// The frame time at a quantile between 0 and 1, in milliseconds.
    #[must_use]
    pub fn quantile(&self, fraction: f64) -> f64 {
        let mut sorted = Vec::from_iter(self.durations.iter().copied());
        sorted.sort_by(f64::total_cmp);
        let index = ((sorted.len() as f64 * fraction).ceil() as usize).max(1) - 1;
        sorted.get(index).copied().unwrap_or(0.0)
    }
}

/// The DOM elements outside the stage that the loop updates directly.
#[derive(Clone, Default)]
pub struct AnimatedElements {
    /// The time shown.
    pub clock: NodeRef,
    /// The line on the timeline.
    pub playhead: NodeRef,
    /// The indicator that idle time is being skipped.
    pub skip: NodeRef,
}

/// The pending request for a frame. Dropping it cancels it.
enum NextFrame {
    None,
    Delayed { _timer: Timeout },
    Requested { _frame: AnimationFrame },
}

/// State shared by the app and the frame loop.
pub struct Shared {
    /// The playground's simulation.
    pub driver: Driver,
    /// The live cluster, while live mode is on.
    pub live: Option<Live>,
    /// A replay of `live`, which is shown in its place.
    pub replay: Option<Player>,
    /// The simulation of the sharded cluster, created on first use.
    sharded: OnceCell<Driver<Sharded>>,
    /// The run that `sharded` begins with after a reload.
    pub restored_ranges: Option<Link>,
    /// The ranges of the live cluster.
    pub remote: Remote,
    /// Whether the Ranges view is open.
    pub shows_ranges: bool,
    /// Moves the messages and timers in the node diagram between Yew renders.
    pub layer: SharedLayer,
    /// The space-time diagram.
    pub diagram: Diagram,
    /// Whether the diagram has input to handle or work to finish.
    pub is_diagram_stale: bool,
    pub stats: Stats,
    pub animated: AnimatedElements,
    /// The latest scrubbing target. It is applied once per frame.
    pub pending_seek: Option<u64>,
    /// The time at the left edge of the timeline.
    pub timeline_start: u64,
    /// The timeline's scale, for times since `timeline_start`.
    pub timeline_axis: Axis,
    /// Whether the next frame must render an update of the live cluster.
    live_changed: bool,
    /// When to refresh the panels even if no event happens, on the clock of `real_now`.
    pub refresh_at: f64,
    /// Whether the page has no cluster to animate.
    pub is_text_page: bool,
    /// The cluster time that was last drawn, or [`NOT_DRAWN`].
    drawn_time: f64,
    /// The playhead that was last drawn. A change of view replaces it, even while time stands still.
    drawn_playhead: Option<Node>,
    /// The timestamps of the last frame and of the last late frame, in milliseconds. The first is
    /// `None` after a pause, which must not count as playback time.
    last_frame: Option<f64>,
    last_late_frame: f64,
    /// A buffer for formatting DOM values, which avoids an allocation per frame.
    text_buffer: String,
    next_frame: NextFrame,
    /// Makes the app refresh its views and render.
    on_change: Callback<()>,
}

impl Shared {
    /// Creates the state for a playground that has not been drawn yet.
    #[must_use]
    pub fn new(driver: Driver, diagram: Diagram, on_change: Callback<()>) -> Shared {
        Shared {
            driver,
            live: None,
            replay: None,
            sharded: OnceCell::new(),
            restored_ranges: None,
            remote: Remote::default(),
            shows_ranges: false,
            layer: SharedLayer::default(),
            diagram,
            is_diagram_stale: false,
            stats: Stats::new(),
            animated: AnimatedElements::default(),
            pending_seek: None,
            timeline_start: 0,
            timeline_axis: Axis::linear(1),
            live_changed: false,
            refresh_at: f64::INFINITY,
            is_text_page: false,
            drawn_time: NOT_DRAWN,
            drawn_playhead: None,
            last_frame: None,
            last_late_frame: f64::MIN,
            text_buffer: String::new(),
            next_frame: NextFrame::None,
            on_change,
        }
    }

    /// The cluster on screen.
    pub fn cluster(&self) -> &dyn Cluster {
        match (&self.replay, &self.live) {
            (Some(player), _) => player,
            (None, Some(live)) => live,
            (None, None) => self.playback(),
        }
    }

    pub fn cluster_mut(&mut self) -> &mut dyn Cluster {
        match *self {
            Shared {
                replay: Some(ref mut player),
                ..
            } => player,
            Shared {
                live: Some(ref mut live),
                ..
            } => live,
            _ => self.playback_mut(),
        }
    }

    /// Maps the replica IDs of the cluster on screen to nodes.
    pub fn replicas(&self) -> Replicas {
        match &self.live {
            Some(live) => self.remote.replicas(live.range()),
            None => self.playback().replicas(),
        }
    }

    /// The simulator, unless a live cluster is shown.
    pub fn simulation(&self) -> Option<&dyn Playback> {
        self.live.is_none().then(|| self.playback())
    }

    /// The simulation that the playback controls apply to: the sharded cluster in the Ranges view,
    /// and otherwise the single Raft group.
    pub fn playback(&self) -> &dyn Playback {
        if self.shows_ranges && self.live.is_none() {
            self.sharded()
        } else {
            &self.driver
        }
    }

    pub fn playback_mut(&mut self) -> &mut dyn Playback {
        if self.shows_ranges && self.live.is_none() {
            self.sharded_mut()
        } else {
            &mut self.driver
        }
    }

    pub fn sharded(&self) -> &Driver<Sharded> {
        let open = || Driver::of_link(self.restored_ranges.as_ref().unwrap_or(&Link::free_play()));
        self.sharded.get_or_init(open)
    }

    /// The sharded run, if the user has one.
    pub fn sharded_link(&self) -> Option<Link> {
        let current = self.sharded.get().map(|driver| driver.link());
        current.or_else(|| self.restored_ranges.clone())
    }

    pub fn sharded_mut(&mut self) -> &mut Driver<Sharded> {
        // `sharded` creates the simulation on first use, so that `get_mut` finds it.
        self.sharded();
        self.sharded.get_mut().expect("it was just initialized")
    }

    /// Replaces the simulation of the sharded cluster, keeping the playback speed.
    pub fn set_sharded(&mut self, mut driver: Driver<Sharded>) {
        if let Some(old) = self.sharded.get_mut() {
            driver.take_over_from(old);
        }
        self.sharded = driver.into();
    }

    /// The time to draw, in microseconds on the displayed cluster's clock.
    #[must_use]
    pub fn now(&self) -> f64 {
        self.cluster().time()
    }

    /// Gives the animation layer the time at which to place the messages of the next render.
    pub fn sync_layer_clock(&self) {
        let mut layer = self.layer.0.borrow_mut();
        layer.set_live(self.cluster().capabilities().is_live());
        layer.set_now(self.now());
    }

    /// Handles an update of a live connection. Returns whether to render it now.
    pub fn on_live_update(&mut self) -> bool {
        // A connection stays open behind the playground.
        if self.live.is_none() {
            return false;
        }
        // A hidden tab gets no frames, but its title shows the health.
        self.live_changed =
            self.is_frame_requested() && !document().is_some_and(|document| document.hidden());
        !self.live_changed
    }

    /// Updates what Yew does not render, since no frame may follow.
    pub fn on_rendered(&mut self) {
        self.is_diagram_stale = self.diagram.is_open();
        if !self.is_frame_requested() {
            self.draw();
        }
    }

    fn is_frame_requested(&self) -> bool {
        matches!(self.next_frame, NextFrame::Requested { .. })
    }

    /// The frame rate that the page needs now, or `None` if it is still.
    fn frame_rate(&self) -> Option<FrameRate> {
        let has_work = self.pending_seek.is_some()
            || self.live_changed
            || self.is_diagram_stale
            || self.refresh_at.is_finite();
        match &self.live {
            _ if self.is_text_page => None,
            _ if has_work => Some(FrameRate::Full),
            _ if !self.cluster().is_running() => None,
            // Between the reports of a live cluster, only its messages move. They stop in mid-flight
            // when the connection is lost.
            Some(live) if self.replay.is_none() && !live.is_recording() => {
                let rate = self.layer.0.borrow().frame_rate();
                rate.filter(|_| live.disconnected_for().is_none())
            }
            _ => Some(FrameRate::Full),
        }
    }

    /// Advances time by one frame. Returns true if Yew must render.
    fn advance(&mut self, timestamp: f64) -> bool {
        let elapsed = timestamp - self.last_frame.unwrap_or(timestamp);
        self.last_frame = Some(timestamp);
        if elapsed > LATE_FRAME_MS {
            self.last_late_frame = timestamp;
        }
        let live_changed = std::mem::take(&mut self.live_changed);
        // Apply the latest position to which the user has dragged the timeline.
        if let Some(time) = self.pending_seek.take() {
            self.cluster_mut().navigate(&Action::SeekTime(time));
            return true;
        }
        match self.live {
            Some(_) => {
                let has_moved = self
                    .replay
                    .as_mut()
                    .is_some_and(|player| player.frame(elapsed));
                live_changed || has_moved
            }
            None => self.playback_mut().frame(elapsed),
        }
    }

    /// Updates the animated elements, unless they are up to date or drawing is throttled.
    fn draw(&mut self) {
        let now = self.now();
        // After a late frame, draw a live cluster less often.
        let had_late_frame = self
            .last_frame
            .is_some_and(|last| last - self.last_late_frame < THROTTLE_DURATION_MS);
        // `now` and `drawn_time` are on the cluster's clock, in microseconds.
        let was_just_drawn =
            (self.drawn_time..self.drawn_time + THROTTLED_FRAME_MS * 1_000.0).contains(&now);
        let is_throttled =
            self.cluster().capabilities().is_live() && had_late_frame && was_just_drawn;
        let has_same_elements = self.animated.playhead.get() == self.drawn_playhead;
        if has_same_elements && (now == self.drawn_time || is_throttled) {
            return;
        }
        self.drawn_time = now;
        self.layer.0.borrow_mut().update_positions(now);
        self.draw_indicators(now);
    }

    /// Updates the clock, the timeline's playhead and the fast-forward indicator in the DOM.
    fn draw_indicators(&mut self, now: f64) {
        use std::fmt::Write;
        self.drawn_playhead = self.animated.playhead.get();
        self.text_buffer.clear();
        let _ = write!(self.text_buffer, "{:.3} s", now / 1e6);
        if let Some(clock) = self.animated.clock.cast::<Element>() {
            // Reusing the text node is cheaper than laying out a new one.
            match clock.first_child() {
                Some(text) => text.set_node_value(Some(&self.text_buffer)),
                None => clock.set_text_content(Some(&self.text_buffer)),
            }
        }
        if let Some(playhead) = self.animated.playhead.cast::<HtmlElement>() {
            self.text_buffer.clear();
            let offset = match &self.replay {
                Some(player) => player.playhead() as f64,
                None => now - self.timeline_start as f64,
            };
            let fraction = self.timeline_axis.fraction(offset).clamp(0.0, 1.0);
            let _ = write!(self.text_buffer, "translateX({:.3}%)", 100.0 * fraction);
            let _ = playhead
                .style()
                .set_property("transform", &self.text_buffer);
        }
        if let Some(skip) = self.animated.skip.cast::<Element>() {
            let _ = skip
                .class_list()
                .toggle_with_force("on", self.playback().status().is_skipping_idle);
        }
    }

    /// Ends a frame that began at `start`: draws the space-time diagram and records the frame time.
    fn finish(&mut self, start: f64) {
        let frame_ms_used = real_now() - start;
        self.is_diagram_stale = self.diagram.frame(&self.driver, frame_ms_used);
        self.stats.push(real_now() - start);
    }

    /// Makes the next frame or render draw even if time stands still.
    pub fn request_redraw(&mut self) {
        self.drawn_time = NOT_DRAWN;
    }
}

/// Requests the next frame, if the page needs one.
pub fn schedule(shared: &Rc<RefCell<Shared>>) {
    let state = &mut *shared.borrow_mut();
    match (&state.next_frame, state.frame_rate()) {
        (NextFrame::Requested { .. }, Some(_))
        | (NextFrame::Delayed { .. }, Some(FrameRate::Low)) => {}
        (_, Some(FrameRate::Full)) => state.next_frame = request_frame(shared),
        (_, Some(FrameRate::Low)) => {
            let shared = shared.clone();
            let _timer = Timeout::new(LOW_RATE_PAUSE_MS, move || {
                shared.borrow_mut().next_frame = request_frame(&shared);
            });
            state.next_frame = NextFrame::Delayed { _timer };
            state.last_frame = None;
        }
        // A requested frame still runs, because a render may have left the drawing to it.
        (_, None) => state.last_frame = None,
    }
}

fn request_frame(shared: &Rc<RefCell<Shared>>) -> NextFrame {
    let shared = shared.clone();
    let _frame = request_animation_frame(move |timestamp| {
        shared.borrow_mut().next_frame = NextFrame::None;
        run_frame(&shared, timestamp);
        schedule(&shared);
    });
    NextFrame::Requested { _frame }
}

/// Advances the cluster by one frame. Renders through Yew only if its state has changed.
fn run_frame(shared: &Rc<RefCell<Shared>>, timestamp: f64) {
    let start = real_now();
    let changed = {
        let mut shared = shared.borrow_mut();
        let has_advanced = shared.advance(timestamp);
        let is_refresh_due = start >= shared.refresh_at;
        has_advanced || is_refresh_due
    };
    if !changed {
        let mut shared = shared.borrow_mut();
        shared.draw();
        shared.finish(start);
        return;
    }
    let on_change = shared.borrow().on_change.clone();
    on_change.emit(());
    // Yew has already queued its render as a microtask, so this task runs after it.
    let shared = shared.clone();
    yew::platform::spawn_local(async move {
        let mut state = shared.borrow_mut();
        let now = state.now();
        // The stage positions the messages when it renders, so only the indicators are left to draw.
        state.drawn_time = now;
        state.draw_indicators(now);
        state.finish(start);
        drop(state);
        schedule(&shared);
    });
}
