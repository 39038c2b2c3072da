//! The state of the space-time diagram. The frame loop calls [`Diagram::frame`], which does nothing
//! while the diagram is closed. Otherwise it loads a batch of events and redraws if anything
//! changed.

mod input;

use super::axis::{self, Axis};
use super::paint::{Emphasis, Painter};
use super::scene::{EDGE, Line, Scene, selected};
use super::search::Search;
use super::target::{HitTarget, highlight};
use crate::app::action::Selection;
use crate::playground::driver::{Driver, real_now};
use raftwerk_sim::{History, MessageCache, Timeline};
use std::cell::RefCell;
use std::rc::Rc;
use web_sys::{Element, HtmlCanvasElement, HtmlElement};
use yew::Callback;

/// The time budget for loading events in one frame, in milliseconds, and the number of events to
/// load between checks of it.
const LOAD_BUDGET_MS: f64 = 1.5;
const BATCH_EVENTS: u64 = 16;
/// The maximum number of events loaded for the visible range.
const MAX_VISIBLE_EVENTS: u64 = 6_000;
/// During playback, roles and markers are refreshed at most this often.
const TIMELINE_REFRESH_MS: f64 = 120.0;
/// The minimum interval between redraws during playback, unless the user interacts. The longer one
/// applies to frames in which other work already took more than `BUSY_FRAME_MS`.
const REDRAW_INTERVAL_MS: f64 = 45.0;
const BUSY_REDRAW_INTERVAL_MS: f64 = 160.0;
const BUSY_FRAME_MS: f64 = 1.0;
/// The accessible list is rebuilt after the diagram has been unchanged for this long.
const LIST_DELAY_MS: f64 = 250.0;
/// Pixels per microsecond: the initial value, and the minimum and maximum.
const DEFAULT_SCALE: f64 = 0.0022;
const SCALE_RANGE: (f64, f64) = (0.000_05, 0.05);
/// The scrollable height changes in steps of this many pixels, to avoid frequent reflows.
const HEIGHT_STEP: f64 = 2_000.0;
/// About half of the maximum height that browsers can scroll, in pixels.
const MAX_HEIGHT: f64 = 15_000_000.0;
/// In a presentation, a diagram larger than this many pixels scales up its text proportionally.
const BASE_SIZE: f64 = 420.0;

/// The DOM elements that the diagram updates.
pub struct Elements {
    /// The canvas that it paints on.
    pub canvas: HtmlCanvasElement,
    /// The scroll container.
    pub scroller: HtmlElement,
    /// The container's only child, which sets the scrollable height.
    pub sheet: HtmlElement,
    /// The overlay that dims the future. Its top edge marks the playhead.
    pub overlay: HtmlElement,
    /// The description of the hovered item.
    pub description: Element,
    /// The search result count. Presentations have no search.
    pub count: Option<Element>,
}

/// A handle shared by the component and the frame loop. It is empty while the diagram is closed.
#[derive(Clone, Default)]
pub struct Diagram(Rc<RefCell<Option<DiagramState>>>);

impl PartialEq for Diagram {
    fn eq(&self, other: &Diagram) -> bool {
        Rc::ptr_eq(&self.0, &other.0)
    }
}

/// The state of a mounted diagram.
pub struct DiagramState {
    elements: Elements,
    painter: Painter,
    /// Receives the visible items as text, for the accessible list.
    list: Callback<Vec<Line>>,
    branch: Option<BranchData>,
    search: Search,
    selection: Selection,
    /// The hovered item in any view, and the item that is currently highlighted for it.
    hovered: Option<HitTarget>,
    highlighted: Option<HitTarget>,
    /// The size in diagram units, and the number of CSS pixels per unit.
    size: (f64, f64),
    unit: f64,
    /// Diagram units per microsecond.
    scale: f64,
    /// The scroll offset in diagram units.
    top: f64,
    /// The offset of the last programmatic scroll, which distinguishes it from the user's
    /// scrolling.
    auto_scroll_top: f64,
    /// Whether the diagram scrolls to keep the playhead visible.
    following: bool,
    /// Whether the playhead is being dragged. The layout is frozen, so nothing moves under the
    /// pointer.
    dragged: bool,
    /// Whether the current press has seeked, in which case its release is not a click.
    has_seeked: bool,
    /// The playhead's time in the last frame, in microseconds.
    now: u64,
    /// The scrollable height.
    sheet_height: f64,
    /// The overlay's last offset and the height of its dimmed part.
    last_overlay: (f64, f64),
    /// Counts frames, to check for a theme change only now and then.
    frames: u32,
    /// Whether a redraw is needed.
    stale: bool,
    /// The real time of the last redraw, in milliseconds.
    changed_at: f64,
    /// Whether the list for screen readers matches the last redraw.
    is_listed: bool,
}

/// The cached messages, timeline and layout of the displayed branch.
struct BranchData {
    messages: MessageCache,
    axis: Axis,
    timeline: Timeline,
    timeline_updated_at: f64,
    clients: bool,
    position: u64,
    /// The event number up to which notable events have been added to the axis.
    axis_covers_until: u64,
    /// The inputs of the last layout: end event, expanded period around the playhead, and scale.
    layout_key: Option<(u64, (u64, u64), f64)>,
}

impl BranchData {
    fn new(history: &History) -> BranchData {
        BranchData {
            messages: MessageCache::new(history),
            axis: Axis::default(),
            timeline: history.timeline(),
            timeline_updated_at: real_now(),
            clients: history.setup().clients > 0,
            position: history.position(),
            axis_covers_until: 0,
            layout_key: None,
        }
    }

    fn scene(&self, top: f64, size: (f64, f64), now: u64) -> Scene<'_> {
        Scene {
            axis: &self.axis,
            messages: &self.messages,
            timeline: &self.timeline,
            clients: self.clients,
            time: (
                self.axis.time(top - EDGE),
                self.axis.time(top + size.1 + EDGE),
            ),
            top,
            size,
            now,
        }
    }
}

/// CSS pixels per diagram unit. It exceeds 1 only in a presentation.
#[must_use]
pub fn unit((width, height): (f64, f64), large: bool) -> f64 {
    let fits = (width.min(height) / BASE_SIZE).clamp(1.0, 2.5);
    if large { fits } else { 1.0 }
}

impl Diagram {
    /// Mounts the diagram on these elements.
    pub fn open(&self, elements: Elements, list: Callback<Vec<Line>>) {
        let Some(painter) = Painter::new(elements.canvas.clone()) else {
            return;
        };
        *self.0.borrow_mut() = Some(DiagramState {
            elements,
            painter,
            list,
            branch: None,
            search: Search::default(),
            selection: Selection::Nothing,
            hovered: None,
            highlighted: None,
            size: (0.0, 0.0),
            unit: 1.0,
            scale: DEFAULT_SCALE,
            top: 0.0,
            auto_scroll_top: 0.0,
            following: true,
            dragged: false,
            has_seeked: false,
            now: 0,
            sheet_height: 0.0,
            last_overlay: (f64::NAN, 0.0),
            frames: 0,
            stale: true,
            changed_at: 0.0,
            is_listed: false,
        });
    }

    /// Unmounts the diagram, unless it has since been mounted on another canvas.
    pub fn close(&self, canvas: &HtmlCanvasElement) {
        let mut state = self.0.borrow_mut();
        if state
            .as_ref()
            .is_some_and(|state| state.elements.canvas == *canvas)
        {
            *state = None;
            highlight("");
        }
    }

    /// Updates a mounted diagram. `frame_ms_used` is the milliseconds that this frame has already
    /// used.
    pub fn frame(&self, driver: &Driver, frame_ms_used: f64) {
        if let Some(state) = self.0.borrow_mut().as_mut() {
            state.frame(driver, frame_ms_used);
        }
    }

    /// Runs a closure on the state if the diagram is mounted.
    pub fn with<T>(&self, update: impl FnOnce(&mut DiagramState) -> T) -> Option<T> {
        self.0.borrow_mut().as_mut().map(update)
    }
}

impl DiagramState {
    /// Sets the selection and the available size.
    pub fn show(&mut self, selection: Selection, (width, height): (f64, f64), large: bool) {
        self.unit = unit((width, height), large);
        self.selection = selection;
        self.size = (width / self.unit, height / self.unit);
        self.stale = true;
    }

    /// Lays out, scrolls, loads and redraws as needed for one animation frame.
    fn frame(&mut self, driver: &Driver, frame_ms_used: f64) {
        let history = driver.history();
        let now = driver.playhead() as u64;
        let (_, height) = self.size;
        // The diagram has no height until the browser has laid it out.
        if height < 1.0 {
            return;
        }
        // Rebuild the cache if another run or branch is displayed.
        let branch = self.branch.take();
        let branch = branch.filter(|branch| branch.messages.belongs_to(history));
        let mut branch = branch.unwrap_or_else(|| {
            self.search.restart();
            self.stale = true;
            self.following = true;
            BranchData::new(history)
        });
        // During playback, redraw the canvas less often and only move the overlay in between. The
        // difference is hard to see, because new events appear only at the playhead.
        let interval = if frame_ms_used > BUSY_FRAME_MS {
            BUSY_REDRAW_INTERVAL_MS
        } else {
            REDRAW_INTERVAL_MS
        };
        let is_throttled = driver.playing() && real_now() - self.changed_at < interval;
        if is_throttled && branch.layout_key.is_some() && self.highlighted == self.hovered {
            self.now = now;
            self.update_overlay(&branch, history);
            self.branch = Some(branch);
            return;
        }
        // Checking for a theme change is expensive, so do it only every 32 frames.
        self.frames = self.frames.wrapping_add(1);
        if self.frames.is_multiple_of(32) {
            self.stale |= self.painter.has_new_theme();
        }
        if now != self.now {
            // After a seek, scroll to the new position.
            self.following |= !driver.playing();
            self.now = now;
        }
        if branch.position != history.position() {
            branch.position = history.position();
            // Other views may have re-rendered their elements, so highlight them again.
            if self.hovered.is_some() {
                self.highlighted = None;
            }
            self.update_hit_count(&branch);
        }
        self.lay_out(&mut branch, history, driver.playing());
        self.follow(&branch, driver.playing());
        self.load_events(&mut branch, history);
        self.update_highlight(&branch, history);
        if self.stale {
            self.draw(&branch);
            self.stale = false;
            self.is_listed = false;
            self.changed_at = real_now();
        }
        self.update_overlay(&branch, history);
        if !self.is_listed && !driver.playing() && real_now() - self.changed_at > LIST_DELAY_MS {
            self.is_listed = true;
            self.list.emit(self.scene(&branch).lines(history));
        }
        self.branch = Some(branch);
    }

    fn scene<'a>(&self, branch: &'a BranchData) -> Scene<'a> {
        branch.scene(self.top, self.size, self.now)
    }

    /// Extends the layout with new events, and scrolls so that the visible content stays in place.
    fn lay_out(&mut self, branch: &mut BranchData, history: &History, playing: bool) {
        let end = history.end();
        // Add the new notable events to the axis, which draws the time around them at full scale.
        if branch.axis_covers_until < end || branch.layout_key.is_none() {
            if !playing
                || real_now() - branch.timeline_updated_at > TIMELINE_REFRESH_MS
                || branch.layout_key.is_none()
            {
                branch.timeline = history.timeline();
                branch.timeline_updated_at = real_now();
                self.stale = true;
            }
            for (_, time) in history.notable_events(branch.axis_covers_until) {
                branch.axis.add(time);
            }
            branch.axis_covers_until = end;
        }
        let key = Some((end, axis::around(self.now), self.scale));
        if self.dragged || branch.layout_key == key {
            return;
        }
        // The anchor is the time that must not move on screen: the playhead, or the middle of the
        // viewport if the user has scrolled away from it.
        let middle = self.top + self.size.1 / 2.0;
        let anchor = match branch.layout_key {
            Some(_) if !self.following => branch.axis.time(middle),
            _ => self.now,
        };
        let before = branch.axis.position(anchor as f64);
        let last = branch.timeline.end_time.max(self.now);
        branch.axis.lay_out(self.now, last, self.scale);
        branch.layout_key = key;
        self.stale = true;
        // Leave some space below the end, and resize the scrollable area only in large steps.
        let height = branch.axis.height() + 0.4 * self.size.1;
        if height > self.sheet_height || height < self.sheet_height - 2.0 * HEIGHT_STEP {
            self.sheet_height = (height / HEIGHT_STEP).ceil() * HEIGHT_STEP;
            let height = format!("{:.0}px", self.sheet_height * self.unit);
            let _ = self.elements.sheet.style().set_property("height", &height);
        }
        let shift = branch.axis.position(anchor as f64) - before;
        if shift.abs() > 0.5 {
            self.scroll_to(self.top + shift);
        }
    }

    fn scroll_to(&mut self, top: f64) {
        let scroller = &self.elements.scroller;
        scroller.set_scroll_top((top.max(0.0) * self.unit).round() as i32);
        self.top = f64::from(scroller.scroll_top()) / self.unit;
        self.auto_scroll_top = self.top;
        self.redraw();
    }

    /// Scrolls when the playhead nears the top or bottom edge.
    fn follow(&mut self, branch: &BranchData, playing: bool) {
        if !self.following || self.dragged {
            return;
        }
        let y = branch.axis.position(self.now as f64);
        let height = self.size.1;
        // Scroll when the playhead leaves this band, unless the diagram cannot scroll further up.
        let visible_band = 0.1 * height..0.88 * height;
        if !visible_band.contains(&(y - self.top)) && (y > self.top || self.top > 0.0) {
            // During playback, leave more space below the playhead, where the next events appear.
            let fraction = if playing { 0.4 } else { 0.6 };
            self.scroll_to(y - fraction * height);
        }
    }

    /// Handles a scroll event. If the user scrolled the playhead out of view, stops following it.
    pub fn scrolled(&mut self) {
        self.top = f64::from(self.elements.scroller.scroll_top()) / self.unit;
        if (self.top - self.auto_scroll_top).abs() > 1.0
            && let Some(branch) = &self.branch
        {
            let y = branch.axis.position(self.now as f64) - self.top;
            self.following = (0.0..self.size.1).contains(&y);
            // NaN means that the last scroll was not programmatic.
            self.auto_scroll_top = f64::NAN;
        }
        self.redraw();
    }

    /// Forces a redraw in the next frame.
    fn redraw(&mut self) {
        self.stale = true;
        // Resetting the time of the last redraw bypasses the throttling.
        self.changed_at = 0.0;
    }

    /// Scrolls by a number of pages. A page is 80% of the viewport, so that some context remains.
    pub fn scroll_pages(&mut self, pages: f64) {
        self.following = false;
        self.scroll_to(self.top + 0.8 * pages * self.size.1);
    }

    /// Loads the visible messages and continues the search, within the frame's budget.
    fn load_events(&mut self, branch: &mut BranchData, history: &History) {
        let started_at = real_now();
        // Load a little beyond the viewport, so that arrows that cross its edge are complete.
        let range = (self.top - 60.0, self.top + self.size.1 + 60.0);
        let segments = branch.axis.between(range.0, range.1);
        let times = (branch.axis.time(range.0), branch.axis.time(range.1));
        let mut remaining = MAX_VISIBLE_EVENTS;
        for segment in segments.filter(|segment| !segment.is_collapsed) {
            let from = history.position_of_time(segment.time.0.max(times.0));
            let to = history.position_of_time(segment.time.1.min(times.1));
            let to = to.min(from + remaining);
            remaining -= to.saturating_sub(from);
            while real_now() - started_at < LOAD_BUDGET_MS
                && history.read_messages(&mut branch.messages, from, to, BATCH_EVENTS) > 0
            {
                self.stale = true;
            }
        }
        let hits_before = self.search.hits().len();
        while real_now() - started_at < LOAD_BUDGET_MS && self.search.scan(history, BATCH_EVENTS) {}
        if self.search.hits().len() != hits_before {
            self.stale = true;
            self.update_hit_count(branch);
        }
    }

    /// Updates the displayed number of search results.
    fn update_hit_count(&self, branch: &BranchData) {
        let text = self.search.count(branch.position);
        let count = self.elements.count.as_ref();
        if let Some(count) =
            count.filter(|element| element.text_content().as_deref() != Some(&text))
        {
            count.set_text_content(Some(&text));
        }
    }

    /// Highlights the hovered item in every view, and describes it.
    fn update_highlight(&mut self, branch: &BranchData, history: &History) {
        if self.highlighted == self.hovered {
            return;
        }
        self.highlighted = self.hovered;
        self.redraw();
        let scene = self.scene(branch);
        let (selector, text) = match self.hovered {
            Some(target) => (
                scene.related_selector(target),
                scene.describe(history, target),
            ),
            None => Default::default(),
        };
        highlight(&selector);
        self.elements.description.set_text_content(Some(&text));
    }

    fn draw(&mut self, branch: &BranchData) {
        let emphasis = Emphasis {
            targets: [self.hovered, selected(self.selection)],
            search_hits: self.search.hits(),
        };
        let scene = branch.scene(self.top, self.size, self.now);
        self.painter.draw(&scene, &emphasis, self.unit);
    }

    /// Moves the overlay to the playhead. Below it, recorded events are dimmed and the rest is
    /// hidden.
    fn update_overlay(&mut self, branch: &BranchData, history: &History) {
        let y = branch.axis.position(self.now as f64) - self.top;
        // If the playhead is out of view, keep the overlay's top edge just outside the viewport.
        let y = (y.clamp(-4.0, self.size.1 + 4.0) * self.unit).round();
        let end = branch.axis.position(branch.timeline.end_time as f64) - self.top;
        let recorded = ((end * self.unit).round() - y).max(0.0);
        let is_past = history.position() < history.end();
        let dimmed_height = if is_past { recorded } else { 0.0 };
        if (y, dimmed_height) != self.last_overlay {
            self.last_overlay = (y, dimmed_height);
            let style = self.elements.overlay.style();
            let _ = style.set_property("transform", &format!("translateY({y}px)"));
            let _ = style.set_property("--known", &format!("{dimmed_height}px"));
        }
    }
}
