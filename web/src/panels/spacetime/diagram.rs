//! The state of the space-time diagram. The frame loop calls [`Diagram::frame`], which does nothing
//! while the diagram is closed. Otherwise it loads a batch of events and redraws if anything
//! changed.

mod input;

use super::axis::{self, Axis};
use super::paint::{Emphasis, Painter};
use super::scene::{EDGE, Line, Scene, selected};
use super::search::Search;
use super::target::{HitTarget, highlight};
use crate::base::browser::real_now;
use crate::model::action::Selection;
use crate::model::narration::{MAX_OBSERVATIONS, join_link_markers, name_messages};
use crate::model::replicas::Replicas;
use crate::source::simulated::Driver;
use crate::source::simulated::cluster::Playback;
use raftwerk_sim::{History, MessageCache, Timeline};
use std::cell::RefCell;
use std::rc::Rc;
use web_sys::{Element, HtmlCanvasElement, HtmlElement};
use yew::Callback;

/// The time budget for loading events in one frame, in milliseconds, and the number of events to
/// load between checks of it.
const LOAD_BUDGET_MS: f64 = 1.5;
const BATCH_EVENTS: u64 = 16;
/// Events are loaded this far beyond the viewport, so that arrows that cross its edge are complete.
const LOAD_MARGIN: f64 = 60.0;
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
#[derive(Clone)]
pub struct Diagram {
    state: Rc<RefCell<Option<DiagramState>>>,
    request_frame: Callback<()>,
}

impl PartialEq for Diagram {
    fn eq(&self, other: &Diagram) -> bool {
        Rc::ptr_eq(&self.state, &other.state)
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
    /// The viewport's size in diagram units.
    width: f64,
    height: f64,
    /// CSS pixels per diagram unit.
    unit: f64,
    /// Diagram units per microsecond.
    scale: f64,
    /// The scroll offset in diagram units.
    top: f64,
    /// The offset to which the diagram last scrolled itself. `None` after a scroll by the user.
    auto_scroll_top: Option<f64>,
    /// Whether the diagram scrolls to keep the playhead visible.
    follows_playhead: bool,
    /// Whether the playhead is being dragged. The layout is frozen, so nothing moves under the
    /// pointer.
    is_dragging_playhead: bool,
    /// Whether the current press has seeked, in which case its release is not a click.
    has_seeked: bool,
    /// The playhead's time in the last frame, in microseconds.
    now: u64,
    /// The scrollable height.
    sheet_height: f64,
    /// The overlay's last offset and the height of its dimmed part.
    last_overlay: Option<(f64, f64)>,
    /// Counts frames, to check for a theme change only now and then.
    frames: u32,
    needs_redraw: bool,
    /// The real time of the last redraw, in milliseconds. `None` lets the next redraw skip the
    /// throttling.
    drawn_at: Option<f64>,
    /// Whether the list for screen readers matches the last redraw.
    is_list_current: bool,
}

/// The cached messages, timeline and layout of the displayed branch. A run branches when the user
/// rewinds it and then intervenes.
struct BranchData {
    messages: MessageCache,
    axis: Axis,
    timeline: Timeline,
    replicas: Replicas,
    timeline_updated_at: f64,
    has_clients: bool,
    /// The number of events that had been played in the last frame.
    position: u64,
    /// The event number up to which notable events have been added to the axis.
    axis_covers_until: u64,
    /// `None` until the first layout.
    last_layout: Option<LayoutInputs>,
}

/// The axis is laid out again only when one of these changes.
#[derive(Clone, Copy, PartialEq)]
struct LayoutInputs {
    recorded_events: u64,
    playhead_period: (u64, u64),
    scale: f64,
}

impl BranchData {
    fn new(history: &History) -> BranchData {
        BranchData {
            messages: MessageCache::new(history),
            axis: Axis::default(),
            timeline: history.timeline(),
            replicas: Replicas::default(),
            timeline_updated_at: real_now(),
            has_clients: history.setup().clients > 0,
            position: history.position(),
            axis_covers_until: 0,
            last_layout: None,
        }
    }

    fn scene(&self, top: f64, (width, height): (f64, f64), now: u64) -> Scene<'_> {
        Scene {
            axis: &self.axis,
            messages: &self.messages,
            timeline: &self.timeline,
            replicas: &self.replicas,
            has_clients: self.has_clients,
            start_time: self.axis.time(top - EDGE),
            end_time: self.axis.time(top + height + EDGE),
            top,
            width,
            height,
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
    /// Creates a closed diagram.
    pub fn new(request_frame: Callback<()>) -> Diagram {
        Diagram {
            state: Rc::default(),
            request_frame,
        }
    }

    pub fn is_open(&self) -> bool {
        self.state.borrow().is_some()
    }

    /// Mounts the diagram on these elements.
    pub fn open(&self, elements: Elements, list: Callback<Vec<Line>>) {
        let Some(painter) = Painter::new(elements.canvas.clone()) else {
            return;
        };
        *self.state.borrow_mut() = Some(DiagramState {
            elements,
            painter,
            list,
            branch: None,
            search: Search::default(),
            selection: Selection::Nothing,
            hovered: None,
            highlighted: None,
            width: 0.0,
            height: 0.0,
            unit: 1.0,
            scale: DEFAULT_SCALE,
            top: 0.0,
            auto_scroll_top: Some(0.0),
            follows_playhead: true,
            is_dragging_playhead: false,
            has_seeked: false,
            now: 0,
            sheet_height: 0.0,
            last_overlay: None,
            frames: 0,
            needs_redraw: true,
            drawn_at: None,
            is_list_current: false,
        });
    }

    /// Unmounts the diagram, unless it has since been mounted on another canvas.
    pub fn close(&self, canvas: &HtmlCanvasElement) {
        let mut state = self.state.borrow_mut();
        if state
            .as_ref()
            .is_some_and(|state| state.elements.canvas == *canvas)
        {
            *state = None;
            highlight("");
        }
    }

    /// Updates a mounted diagram. `frame_ms_used` is the milliseconds that this frame has already
    /// used. Returns whether it needs another frame.
    pub fn frame(&self, driver: &Driver, frame_ms_used: f64) -> bool {
        let mut state = self.state.borrow_mut();
        state
            .as_mut()
            .is_some_and(|state| state.frame(driver, frame_ms_used))
    }

    /// The replica mapping of the run that is drawn.
    pub fn replicas(&self) -> Replicas {
        let replicas = self.with(|state| Some(state.branch.as_ref()?.replicas.clone()));
        replicas.flatten().unwrap_or_default()
    }

    /// Runs a closure on the state if the diagram is mounted, and requests a frame to show its effect.
    pub fn with<T>(&self, update: impl FnOnce(&mut DiagramState) -> T) -> Option<T> {
        let result = self.state.borrow_mut().as_mut().map(update)?;
        self.request_frame.emit(());
        Some(result)
    }
}

impl DiagramState {
    /// Sets the selection and the available size.
    pub fn show(&mut self, selection: Selection, (width, height): (f64, f64), large: bool) {
        self.unit = unit((width, height), large);
        self.selection = selection;
        self.width = width / self.unit;
        self.height = height / self.unit;
        self.needs_redraw = true;
    }

    /// Lays out, scrolls, loads and redraws as needed for one animation frame. Returns whether work
    /// remains.
    fn frame(&mut self, driver: &Driver, frame_ms_used: f64) -> bool {
        let history = driver.history();
        let now = driver.playhead() as u64;
        // The diagram has no height until the browser has laid it out.
        if self.height < 1.0 {
            return false;
        }
        // Rebuild the cache if another run or branch is displayed.
        let branch = self.branch.take();
        let branch = branch.filter(|branch| branch.messages.belongs_to(history));
        let mut branch = branch.unwrap_or_else(|| {
            self.search.restart();
            self.needs_redraw = true;
            self.follows_playhead = true;
            BranchData::new(history)
        });
        branch.replicas = driver.replicas();
        // During playback, redraw the canvas less often and only move the overlay in between. The
        // difference is hard to see, because new events appear only at the playhead.
        let interval = if frame_ms_used > BUSY_FRAME_MS {
            BUSY_REDRAW_INTERVAL_MS
        } else {
            REDRAW_INTERVAL_MS
        };
        let is_throttled = driver.playing() && self.ms_since_redraw() < interval;
        // Never put off the first layout, or the highlighting of a newly hovered item.
        if is_throttled && branch.last_layout.is_some() && self.highlighted == self.hovered {
            self.now = now;
            self.update_overlay(&branch, history);
            self.branch = Some(branch);
            return true;
        }
        // Checking for a theme change is expensive, so playback does it only every 32 frames.
        self.frames = self.frames.wrapping_add(1);
        if !driver.playing() || self.frames.is_multiple_of(32) {
            self.needs_redraw |= self.painter.reload_theme();
        }
        if now != self.now {
            // After a seek, scroll to the new position.
            self.follows_playhead |= !driver.playing();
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
        let is_loading = self.load_events(&mut branch, history);
        self.update_highlight(&branch, history);
        if self.needs_redraw {
            self.draw(&branch);
            self.needs_redraw = false;
            self.is_list_current = false;
            self.drawn_at = Some(real_now());
        }
        self.update_overlay(&branch, history);
        if !self.is_list_current && !driver.playing() && self.ms_since_redraw() > LIST_DELAY_MS {
            self.is_list_current = true;
            self.list.emit(self.scene(&branch).lines(history));
        }
        self.branch = Some(branch);
        is_loading || !self.is_list_current
    }

    fn ms_since_redraw(&self) -> f64 {
        self.drawn_at
            .map_or(f64::INFINITY, |drawn_at| real_now() - drawn_at)
    }

    fn scene<'a>(&self, branch: &'a BranchData) -> Scene<'a> {
        branch.scene(self.top, (self.width, self.height), self.now)
    }

    /// Extends the layout with new events, and scrolls so that the visible content stays in place.
    fn lay_out(&mut self, branch: &mut BranchData, history: &History, playing: bool) {
        let end = history.end();
        // Add the new notable events to the axis, which draws the time around them at full scale.
        let is_first_layout = branch.last_layout.is_none();
        if branch.axis_covers_until < end || is_first_layout {
            let is_refresh_due = real_now() - branch.timeline_updated_at > TIMELINE_REFRESH_MS;
            if !playing || is_refresh_due || is_first_layout {
                branch.timeline = history.timeline();
                let observations = history.recent_observations(MAX_OBSERVATIONS);
                name_messages(&mut branch.timeline.marks, &observations);
                join_link_markers(&mut branch.timeline.marks);
                branch.timeline_updated_at = real_now();
                self.needs_redraw = true;
            }
            for (_, time) in history.notable_events(branch.axis_covers_until) {
                branch.axis.add_event(time);
            }
            branch.axis_covers_until = end;
        }
        let inputs = LayoutInputs {
            recorded_events: end,
            playhead_period: axis::playhead_period(self.now),
            scale: self.scale,
        };
        if self.is_dragging_playhead || branch.last_layout == Some(inputs) {
            return;
        }
        // The anchor is the time that must not move on screen: the playhead, or the middle of the
        // viewport if the user has scrolled away from it.
        let middle = self.top + self.height / 2.0;
        let anchor = if self.follows_playhead || is_first_layout {
            self.now
        } else {
            branch.axis.time(middle)
        };
        let old_anchor_y = branch.axis.position(anchor as f64);
        let end_time = branch.timeline.end_time.max(self.now);
        branch.axis.lay_out(self.now, end_time, self.scale);
        branch.last_layout = Some(inputs);
        self.needs_redraw = true;
        // Leave some space below the end, and resize the scrollable area only in large steps.
        let height = branch.axis.height() + 0.4 * self.height;
        if height > self.sheet_height || height < self.sheet_height - 2.0 * HEIGHT_STEP {
            self.sheet_height = (height / HEIGHT_STEP).ceil() * HEIGHT_STEP;
            let height = format!("{:.0}px", self.sheet_height * self.unit);
            let _ = self.elements.sheet.style().set_property("height", &height);
        }
        let shift = branch.axis.position(anchor as f64) - old_anchor_y;
        if shift.abs() > 0.5 {
            self.scroll_to(self.top + shift);
        }
    }

    fn scroll_to(&mut self, top: f64) {
        let scroller = &self.elements.scroller;
        scroller.set_scroll_top((top.max(0.0) * self.unit).round() as i32);
        self.top = f64::from(scroller.scroll_top()) / self.unit;
        self.auto_scroll_top = Some(self.top);
        self.force_redraw();
    }

    /// Scrolls when the playhead nears the top or bottom edge.
    fn follow(&mut self, branch: &BranchData, playing: bool) {
        if !self.follows_playhead || self.is_dragging_playhead {
            return;
        }
        let y = branch.axis.position(self.now as f64);
        let height = self.height;
        if !is_well_in_view(y, self.top, height) {
            // During playback, leave more space below the playhead, where the next events appear.
            let fraction = if playing { 0.4 } else { 0.6 };
            self.scroll_to(y - fraction * height);
        }
    }

    /// Handles a scroll event. After a scroll by the user, follows the playhead only if it is still
    /// well in view. Following it near an edge would undo the scroll.
    pub fn scrolled(&mut self) {
        self.top = f64::from(self.elements.scroller.scroll_top()) / self.unit;
        let is_user_scroll = self
            .auto_scroll_top
            .is_none_or(|auto_top| (self.top - auto_top).abs() > 1.0);
        if is_user_scroll && let Some(branch) = &self.branch {
            let y = branch.axis.position(self.now as f64);
            self.follows_playhead = is_well_in_view(y, self.top, self.height);
            self.auto_scroll_top = None;
        }
        self.force_redraw();
    }

    /// Forces a redraw in the next frame, even during playback.
    fn force_redraw(&mut self) {
        self.needs_redraw = true;
        self.drawn_at = None;
    }

    /// Scrolls by a number of pages. A page is 80% of the viewport, so that some context remains.
    pub fn scroll_pages(&mut self, pages: f64) {
        self.follows_playhead = false;
        self.scroll_to(self.top + 0.8 * pages * self.height);
    }

    /// Loads the visible messages and continues the search, within the frame's budget. Returns
    /// whether the budget ran out.
    fn load_events(&mut self, branch: &mut BranchData, history: &History) -> bool {
        let started_at = real_now();
        let top = self.top - LOAD_MARGIN;
        let bottom = self.top + self.height + LOAD_MARGIN;
        let segments = branch.axis.between(top, bottom);
        let start_time = branch.axis.time(top);
        let end_time = branch.axis.time(bottom);
        let mut remaining = MAX_VISIBLE_EVENTS;
        for segment in segments.filter(|segment| !segment.is_collapsed) {
            let from = history.position_of_time(segment.start_time.max(start_time));
            let to = history.position_of_time(segment.end_time.min(end_time));
            let to = to.min(from + remaining);
            remaining -= to.saturating_sub(from);
            while real_now() - started_at < LOAD_BUDGET_MS
                && history.read_messages(&mut branch.messages, from, to, BATCH_EVENTS) > 0
            {
                self.needs_redraw = true;
            }
        }
        let hits_before = self.search.hits().len();
        while real_now() - started_at < LOAD_BUDGET_MS
            && self.search.scan(history, &branch.replicas, BATCH_EVENTS)
        {}
        if self.search.hits().len() != hits_before {
            self.needs_redraw = true;
            self.update_hit_count(branch);
        }
        real_now() - started_at >= LOAD_BUDGET_MS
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
        self.force_redraw();
        let scene = self.scene(branch);
        let (selector, text) = match self.hovered {
            Some(target) => (
                scene.related_selector(target),
                scene.describe(history, target),
            ),
            None => (String::new(), String::new()),
        };
        highlight(&selector);
        self.elements.description.set_text_content(Some(&text));
    }

    fn draw(&mut self, branch: &BranchData) {
        let emphasis = Emphasis {
            targets: [self.hovered, selected(self.selection, &branch.replicas)],
            search_hits: self.search.hits(),
        };
        let scene = branch.scene(self.top, (self.width, self.height), self.now);
        self.painter.draw(&scene, &emphasis, self.unit);
    }

    /// Moves the overlay to the playhead. Below it, recorded events are dimmed and the rest is
    /// hidden.
    fn update_overlay(&mut self, branch: &BranchData, history: &History) {
        let y = branch.axis.position(self.now as f64) - self.top;
        // If the playhead is out of view, keep the overlay's top edge just outside the viewport.
        let y = (y.clamp(-4.0, self.height + 4.0) * self.unit).round();
        let end = branch.axis.position(branch.timeline.end_time as f64) - self.top;
        let recorded = ((end * self.unit).round() - y).max(0.0);
        let is_past = history.position() < history.end();
        let dimmed_height = if is_past { recorded } else { 0.0 };
        if self.last_overlay != Some((y, dimmed_height)) {
            self.last_overlay = Some((y, dimmed_height));
            let style = self.elements.overlay.style();
            let _ = style.set_property("transform", &format!("translateY({y}px)"));
            let _ = style.set_property("--known", &format!("{dimmed_height}px"));
        }
    }
}

/// Whether `y` is clear of the edges of a viewport at `top`. The top edge does not count if the
/// diagram cannot scroll further up.
fn is_well_in_view(y: f64, top: f64, height: f64) -> bool {
    let is_below_top = y - top >= 0.1 * height || top <= 0.0;
    is_below_top && y - top < 0.88 * height
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_playhead_is_out_of_view_near_an_edge() {
        let height = 100.0;
        let in_view = |top: f64| [5.0, 50.0, 95.0].map(|y| is_well_in_view(top + y, top, height));
        assert_eq!(in_view(200.0), [false, true, false]);
        assert_eq!(in_view(0.0), [true, true, false]);
    }
}
