//! The frame loop: moves the playhead, moves what moves, and measures its own work.
//!
//! One `requestAnimationFrame` loop runs for the life of the page. A frame without an event
//! touches only the elements of moving things; a frame with one asks Yew to draw, and its
//! measured work includes that.

use crate::app::action::Action;
use crate::app::cluster::{Cluster, Playback};
use crate::live::Live;
use crate::live::replay::Player;
use crate::panels::spacetime::Diagram;
use crate::playground::driver::{Driver, Sharded, real_now};
use crate::ranges::{Link, Remote};
use crate::stage::SharedLayer;
use gloo_timers::callback::Timeout;
use std::cell::{OnceCell, RefCell};
use std::rc::Rc;
use wasm_bindgen::JsCast;
use wasm_bindgen::prelude::Closure;
use web_sys::{Element, HtmlElement};
use yew::{Callback, NodeRef};

/// While nothing of the loop is shown, it looks again this often (milliseconds).
const DOZE: u32 = 200;
/// A frame that comes so long after the last one shows that the machine is busy (milliseconds).
const LATE: f64 = 45.0;
/// For so long after it, the messages of a live cluster move in steps of so many milliseconds. Every
/// step costs a layout and a paint, and the newest state matters more than smooth motion.
const BUSY: (f64, f64) = (2_000.0, 80.0);
/// Frames kept for the measurement.
const KEPT: usize = 2_048;

/// How long the last frames took on the main thread.
pub struct Stats {
    work: Vec<f64>,
    next: usize,
    frames: u64,
}

impl Stats {
    fn new() -> Stats {
        Stats {
            work: Vec::with_capacity(KEPT),
            next: 0,
            frames: 0,
        }
    }

    /// Forgets everything.
    pub fn reset(&mut self) {
        *self = Stats::new();
    }

    fn push(&mut self, ms: f64) {
        self.frames += 1;
        if self.work.len() < KEPT {
            self.work.push(ms);
        } else {
            self.work[self.next] = ms;
            self.next = (self.next + 1) % KEPT;
        }
    }

    /// Frames measured since the last reset.
    #[must_use]
    pub fn frames(&self) -> u64 {
        self.frames
    }

    /// The work that a part of the kept frames did not exceed (milliseconds).
    #[must_use]
    pub fn quantile(&self, part: f64) -> f64 {
        let mut sorted = Vec::from_iter(self.work.iter().copied());
        sorted.sort_by(f64::total_cmp);
        let at = ((sorted.len() as f64 * part).ceil() as usize).max(1) - 1;
        sorted.get(at).copied().unwrap_or(0.0)
    }
}

/// Elements that the loop writes to, besides the layer.
#[derive(Clone, Default)]
pub struct AnimatedElements {
    /// The time shown.
    pub clock: NodeRef,
    /// The line on the timeline.
    pub playhead: NodeRef,
    /// The mark for quiet time.
    pub skip: NodeRef,
}

/// What the app and the frame loop share.
pub struct Shared {
    /// The playground.
    pub driver: Driver,
    /// The live cluster, while live mode is on.
    pub live: Option<Live>,
    /// A replay of `live`, which is shown in its place.
    pub replay: Option<Player>,
    /// The simulated cluster with ranges, created on first use.
    sharded: OnceCell<Driver<Sharded>>,
    /// The ranges of the live cluster.
    pub remote: Remote,
    /// Whether the Ranges view is open.
    pub shows_ranges: bool,
    /// What moves.
    pub layer: SharedLayer,
    /// The space-time diagram.
    pub diagram: Diagram,
    /// How long frames took.
    pub stats: Stats,
    /// Other elements that move.
    pub animated: AnimatedElements,
    /// A moment asked for by scrubbing: carried out once per frame.
    pub pending_seek: Option<u64>,
    /// The time at the left edge of the timeline.
    pub origin: u64,
    /// The time from there to the right edge.
    pub horizon: u64,
    /// The live source reported since the last frame.
    pub live_changed: bool,
    /// When panels are to catch up although no event happened (milliseconds, as `real_now`).
    pub refresh_at: f64,
    /// The page shows neither, so that frames would only keep the browser awake.
    pub is_hidden: bool,
    shown: f64,
    last: Option<f64>,
    /// When the last late frame came.
    late: f64,
    clock_text: String,
}

impl Shared {
    /// Nothing has been shown yet.
    #[must_use]
    pub fn new(driver: Driver) -> Shared {
        Shared {
            driver,
            live: None,
            replay: None,
            sharded: OnceCell::new(),
            remote: Remote::default(),
            shows_ranges: false,
            layer: SharedLayer::default(),
            diagram: Diagram::default(),
            stats: Stats::new(),
            animated: AnimatedElements::default(),
            pending_seek: None,
            origin: 0,
            horizon: 1,
            live_changed: false,
            refresh_at: f64::INFINITY,
            is_hidden: false,
            shown: -1.0,
            last: None,
            late: f64::MIN,
            clock_text: String::new(),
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

    /// The simulator, if it is on screen.
    pub fn simulation(&self) -> Option<&dyn Playback> {
        self.live.is_none().then(|| self.playback())
    }

    /// The simulation that the playback controls apply to. The other one keeps its position.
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
        self.sharded
            .get_or_init(|| Driver::of_link(&Link::start("")))
    }

    pub fn sharded_mut(&mut self) -> &mut Driver<Sharded> {
        self.sharded();
        self.sharded.get_mut().expect("it was just initialized")
    }

    /// Replaces the simulated cluster with ranges, keeping the playback speed.
    pub fn set_sharded(&mut self, mut driver: Driver<Sharded>) {
        if let Some(old) = self.sharded.get() {
            driver.set_speed(old.speed());
        }
        self.sharded = driver.into();
    }

    /// The moment to draw, microseconds on the clock of what is shown.
    #[must_use]
    pub fn now(&self) -> f64 {
        self.cluster().time()
    }

    /// Moves time by one frame; true when Yew has something to draw.
    fn advance(&mut self, timestamp: f64) -> bool {
        let passed = timestamp - self.last.unwrap_or(timestamp);
        self.last = Some(timestamp);
        if passed > LATE {
            self.late = timestamp;
        }
        self.layer
            .0
            .borrow_mut()
            .set_live(self.cluster().capabilities().reported);
        // The stage of a live range also needs the map, to find the nodes of its replicas.
        if let Some(live) = &self.live
            && (self.shows_ranges || live.range().is_some())
            && self.remote.frame(live)
        {
            return true;
        }
        if let Some(time) = self.pending_seek.take() {
            self.cluster_mut().navigate(&Action::SeekTime(time));
            return true;
        }
        match self.live {
            Some(_) => {
                let has_moved = self.replay.as_mut().is_some_and(|it| it.frame(passed));
                std::mem::take(&mut self.live_changed) || has_moved
            }
            None => self.playback_mut().frame(passed),
        }
    }

    /// Writes what moves.
    pub fn draw(&mut self) {
        let now = self.now();
        let is_busy = self.last.is_some_and(|last| last - self.late < BUSY.0);
        let is_soon = (self.shown..self.shown + BUSY.1 * 1_000.0).contains(&now);
        if now == self.shown || self.cluster().capabilities().reported && is_busy && is_soon {
            return;
        }
        self.shown = now;
        self.layer.0.borrow_mut().place(now);
        self.draw_dials(now);
    }

    fn draw_dials(&mut self, now: f64) {
        use std::fmt::Write;
        self.clock_text.clear();
        let _ = write!(self.clock_text, "{:.3} s", now / 1e6);
        if let Some(clock) = self.animated.clock.cast::<Element>() {
            // The same text node all the time: a new one would have to be laid out as new.
            match clock.first_child() {
                Some(text) => text.set_node_value(Some(&self.clock_text)),
                None => clock.set_text_content(Some(&self.clock_text)),
            }
        }
        if let Some(playhead) = self.animated.playhead.cast::<HtmlElement>() {
            self.clock_text.clear();
            let part = ((now - self.origin as f64) / self.horizon as f64).clamp(0.0, 1.0);
            let _ = write!(self.clock_text, "translateX({:.3}%)", 100.0 * part);
            let _ = playhead.style().set_property("transform", &self.clock_text);
        }
        if let Some(skip) = self.animated.skip.cast::<Element>() {
            let _ = skip
                .class_list()
                .toggle_with_force("on", self.playback().status().skipping);
        }
    }

    /// Ends the work on a frame that began then.
    fn finish(&mut self, begun: f64) {
        let spent = real_now() - begun;
        self.diagram.frame(&self.driver, spent);
        self.stats.push(real_now() - begun);
    }

    /// Makes the next frame draw even if time stands still.
    pub fn request_redraw(&mut self) {
        self.shown = -1.0;
    }
}

/// Starts the loop. It ends with the page.
pub fn start(shared: Rc<RefCell<Shared>>, moved: Callback<()>) {
    type Slot = Rc<RefCell<Option<Closure<dyn FnMut(f64)>>>>;
    let slot: Slot = Rc::default();
    let again = slot.clone();
    *slot.borrow_mut() = Some(Closure::new(move |timestamp: f64| {
        if shared.borrow().is_hidden {
            let again = again.clone();
            return drop(Timeout::new(DOZE, move || request(&again)).forget());
        }
        request(&again);
        one(&shared, &moved, timestamp);
    }));
    request(&slot);

    fn request(slot: &Slot) {
        if let (Some(window), Some(closure)) = (web_sys::window(), &*slot.borrow()) {
            let _ = window.request_animation_frame(closure.as_ref().unchecked_ref());
        }
    }
}

fn one(shared: &Rc<RefCell<Shared>>, moved: &Callback<()>, timestamp: f64) {
    let begun = real_now();
    let changed = {
        let mut shared = shared.borrow_mut();
        shared.advance(timestamp) | (begun >= shared.refresh_at)
    };
    if !changed {
        let mut shared = shared.borrow_mut();
        shared.draw();
        shared.finish(begun);
        return;
    }
    {
        // The new messages are drawn first; the layer places them when it takes them over.
        let shared = shared.borrow();
        let now = shared.now();
        shared.layer.0.borrow_mut().set_now(now);
    }
    moved.emit(());
    // Yew draws in a microtask that is queued by now; this one comes after it.
    let shared = shared.clone();
    yew::platform::spawn_local(async move {
        let mut shared = shared.borrow_mut();
        let now = shared.now();
        shared.shown = now;
        shared.draw_dials(now);
        shared.finish(begun);
    });
}
