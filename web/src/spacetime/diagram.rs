//! The state of the diagram. The frame loop calls [`Diagram::frame`]: while the diagram is closed, that
//! does nothing; otherwise it reads a little, and draws if something has changed.

mod hands;

use super::axis::{self, Axis};
use super::paint::{Emphasis, Painter};
use super::scene::{EDGE, Line, Scene, selected};
use super::search::Search;
use super::thing::{Thing, light};
use crate::action::Selection;
use crate::driver::{Driver, real_now};
use raftwerk_sim::{History, Messages, Timeline};
use std::cell::RefCell;
use std::rc::Rc;
use web_sys::{Element, HtmlCanvasElement, HtmlElement};
use yew::Callback;

/// Time for reading in one frame (milliseconds), and events between two looks at the clock.
const BUDGET: f64 = 1.5;
const BATCH: u64 = 16;
/// Most events that are read for what is in sight.
const MOST_EVENTS: u64 = 6_000;
/// Roles and marks are taken anew at most this often while time runs (milliseconds).
const SLOW: f64 = 120.0;
/// While time runs, it is drawn at most this often (milliseconds), unless a person does something; and
/// only this often in frames in which other things took longer than `BUSY`.
const PAUSE: f64 = 45.0;
const LONG_PAUSE: f64 = 160.0;
const BUSY: f64 = 1.0;
/// The list is made when nothing has changed for this long (milliseconds).
const SETTLED: f64 = 250.0;
/// Pixels for a microsecond: at first, least and most.
const SCALE: f64 = 0.0022;
const SCALES: (f64, f64) = (0.000_05, 0.05);
/// Another height of the sheet is worth a layout only in steps of this (pixels).
const SHEET: f64 = 2_000.0;
/// Browsers scroll no further than about twice this (pixels).
const HIGHEST: f64 = 15_000_000.0;
/// Words are drawn as if the diagram had this width or height, and enlarged with it for a room.
const LARGE: f64 = 420.0;

/// The elements that it writes to.
pub struct Board {
    /// The drawing.
    pub canvas: HtmlCanvasElement,
    /// What scrolls, and what gives it its height.
    pub scroller: HtmlElement,
    /// Its only child.
    pub sheet: HtmlElement,
    /// Covers what is still to come; its upper edge is the moment shown.
    pub cover: HtmlElement,
    /// What is pointed at, in words.
    pub about: Element,
    /// How much was found; where others look on, nobody searches.
    pub count: Option<Element>,
}

/// The diagram, shared between its component and the frame loop. It holds nothing while it is closed.
#[derive(Clone, Default)]
pub struct Diagram(Rc<RefCell<Option<Open>>>);

impl PartialEq for Diagram {
    fn eq(&self, other: &Diagram) -> bool {
        Rc::ptr_eq(&self.0, &other.0)
    }
}

/// An open diagram.
pub struct Open {
    board: Board,
    painter: Painter,
    /// Gets what is in sight, for those who do not see it.
    list: Callback<Vec<Line>>,
    film: Option<Film>,
    search: Search,
    selection: Selection,
    /// What is pointed at, here or elsewhere, and what was made of it.
    pointed: Option<Thing>,
    shown: Option<Thing>,
    /// Size in its own pixels, and how many of the page each of them has.
    size: (f64, f64),
    unit: f64,
    scale: f64,
    top: f64,
    /// Where it was scrolled to by itself.
    placed: f64,
    /// The moment shown stays in sight.
    following: bool,
    /// The moment shown is being dragged, so nothing moves below the pointer.
    dragged: bool,
    /// It was, and so what follows is not a click.
    travelled: bool,
    now: u64,
    /// Height of the sheet, and what the cover was given last.
    sheet: f64,
    covered: (f64, f64),
    frames: u32,
    stale: bool,
    changed_at: f64,
    listed: bool,
}

/// What is known of the branch that is shown.
struct Film {
    messages: Messages,
    axis: Axis,
    timeline: Timeline,
    timeline_at: f64,
    clients: bool,
    position: u64,
    /// Up to which event its landmarks are on the axis.
    known: u64,
    /// What the axis was laid out for.
    laid: Option<(u64, (u64, u64), f64)>,
}

impl Film {
    fn new(history: &History) -> Film {
        Film {
            messages: Messages::new(history),
            axis: Axis::default(),
            timeline: history.timeline(),
            timeline_at: real_now(),
            clients: history.setup().clients > 0,
            position: history.position(),
            known: 0,
            laid: None,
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

/// How many times as large as at a desk it is drawn.
#[must_use]
pub fn unit((width, height): (f64, f64), large: bool) -> f64 {
    let fits = (width.min(height) / LARGE).clamp(1.0, 2.5);
    if large { fits } else { 1.0 }
}

impl Diagram {
    /// Opens it on these elements.
    pub fn open(&self, board: Board, list: Callback<Vec<Line>>) {
        let Some(painter) = Painter::new(board.canvas.clone()) else {
            return;
        };
        *self.0.borrow_mut() = Some(Open {
            board,
            painter,
            list,
            film: None,
            search: Search::default(),
            selection: Selection::Nothing,
            pointed: None,
            shown: None,
            size: (0.0, 0.0),
            unit: 1.0,
            scale: SCALE,
            top: 0.0,
            placed: 0.0,
            following: true,
            dragged: false,
            travelled: false,
            now: 0,
            sheet: 0.0,
            covered: (f64::NAN, 0.0),
            frames: 0,
            stale: true,
            changed_at: 0.0,
            listed: false,
        });
    }

    /// Closes it, unless it is open on other elements by now.
    pub fn close(&self, canvas: &HtmlCanvasElement) {
        let mut open = self.0.borrow_mut();
        if open
            .as_ref()
            .is_some_and(|open| open.board.canvas == *canvas)
        {
            *open = None;
            light("");
        }
    }

    /// Brings it up to date, if it is open, in a frame that has taken so many milliseconds already.
    pub fn frame(&self, driver: &Driver, spent: f64) {
        if let Some(open) = self.0.borrow_mut().as_mut() {
            open.frame(driver, spent);
        }
    }

    /// Does something with it, if it is open.
    pub fn with<T>(&self, what: impl FnOnce(&mut Open) -> T) -> Option<T> {
        self.0.borrow_mut().as_mut().map(what)
    }
}

impl Open {
    /// What is selected, and how much room there is.
    pub fn show(&mut self, selection: Selection, (width, height): (f64, f64), large: bool) {
        self.unit = unit((width, height), large);
        self.selection = selection;
        self.size = (width / self.unit, height / self.unit);
        self.stale = true;
    }

    fn frame(&mut self, driver: &Driver, spent: f64) {
        let (history, now) = (driver.history(), driver.playhead() as u64);
        if self.size.1 < 1.0 {
            return;
        }
        let film = self.film.take();
        let film = film.filter(|film| film.messages.are_of(history));
        let mut film = film.unwrap_or_else(|| {
            self.search.again();
            (self.stale, self.following) = (true, true);
            Film::new(history)
        });
        // What is new appears at the line of the present: it may wait while time runs.
        let pause = if spent > BUSY { LONG_PAUSE } else { PAUSE };
        let waits = driver.playing() && real_now() - self.changed_at < pause;
        if waits && film.laid.is_some() && self.shown == self.pointed {
            self.now = now;
            self.cover(&film, history);
            self.film = Some(film);
            return;
        }
        self.frames = self.frames.wrapping_add(1);
        if self.frames.is_multiple_of(32) {
            self.stale |= self.painter.has_new_theme();
        }
        if now != self.now {
            // Whoever travels wants to see where to.
            self.following |= !driver.playing();
            self.now = now;
        }
        if film.position != history.position() {
            film.position = history.position();
            // Other views may have made their elements anew.
            self.shown = self.shown.filter(|_| self.pointed.is_none());
            self.count(&film);
        }
        self.lay_out(&mut film, history, driver.playing());
        self.follow(&film, driver.playing());
        self.read(&mut film, history);
        self.point(&film, history);
        if self.stale {
            self.draw(&film);
            (self.stale, self.listed) = (false, false);
            self.changed_at = real_now();
        }
        self.cover(&film, history);
        if !self.listed && !driver.playing() && real_now() - self.changed_at > SETTLED {
            self.listed = true;
            self.list.emit(self.scene(&film).lines(history));
        }
        self.film = Some(film);
    }

    fn scene<'a>(&self, film: &'a Film) -> Scene<'a> {
        film.scene(self.top, self.size, self.now)
    }

    /// Finds a place for what is new. What is looked at stays where it is on the screen.
    fn lay_out(&mut self, film: &mut Film, history: &History, playing: bool) {
        let end = history.end();
        if film.known < end || film.laid.is_none() {
            if !playing || real_now() - film.timeline_at > SLOW || film.laid.is_none() {
                film.timeline = history.timeline();
                film.timeline_at = real_now();
                self.stale = true;
            }
            for (_, time) in history.landmarks(film.known) {
                film.axis.add(time);
            }
            film.known = end;
        }
        let want = Some((end, axis::around(self.now), self.scale));
        if self.dragged || film.laid == want {
            return;
        }
        let middle = self.top + self.size.1 / 2.0;
        let anchor = match film.laid {
            Some(_) if !self.following => film.axis.time(middle),
            _ => self.now,
        };
        let before = film.axis.place(anchor as f64);
        let last = film.timeline.end_time.max(self.now);
        film.axis.lay_out(self.now, last, self.scale);
        film.laid = want;
        self.stale = true;
        let height = film.axis.height() + 0.4 * self.size.1;
        if height > self.sheet || height < self.sheet - 2.0 * SHEET {
            self.sheet = (height / SHEET).ceil() * SHEET;
            let height = format!("{:.0}px", self.sheet * self.unit);
            let _ = self.board.sheet.style().set_property("height", &height);
        }
        let by = film.axis.place(anchor as f64) - before;
        if by.abs() > 0.5 {
            self.scroll_to(self.top + by);
        }
    }

    fn scroll_to(&mut self, top: f64) {
        let scroller = &self.board.scroller;
        scroller.set_scroll_top((top.max(0.0) * self.unit).round() as i32);
        self.top = f64::from(scroller.scroll_top()) / self.unit;
        self.placed = self.top;
        self.redraw();
    }

    /// Scrolls when the moment shown leaves the middle.
    fn follow(&mut self, film: &Film, playing: bool) {
        if !self.following || self.dragged {
            return;
        }
        let (place, height) = (film.axis.place(self.now as f64), self.size.1);
        let seen = 0.1 * height..0.88 * height;
        if !seen.contains(&(place - self.top)) && (place > self.top || self.top > 0.0) {
            let part = if playing { 0.4 } else { 0.6 };
            self.scroll_to(place - part * height);
        }
    }

    /// A person has scrolled, or it was scrolled by itself.
    pub fn scrolled(&mut self) {
        self.top = f64::from(self.board.scroller.scroll_top()) / self.unit;
        if (self.top - self.placed).abs() > 1.0
            && let Some(film) = &self.film
        {
            let place = film.axis.place(self.now as f64) - self.top;
            self.following = (0.0..self.size.1).contains(&place);
            self.placed = f64::NAN;
        }
        self.redraw();
    }

    /// Draws in the next frame.
    fn redraw(&mut self) {
        (self.stale, self.changed_at) = (true, 0.0);
    }

    /// Scrolls by a part of what is in sight.
    pub fn turn(&mut self, pages: f64) {
        self.following = false;
        self.scroll_to(self.top + 0.8 * pages * self.size.1);
    }

    /// Reads the messages in sight, and what is searched for.
    fn read(&mut self, film: &mut Film, history: &History) {
        let begun = real_now();
        let sight = (self.top - 60.0, self.top + self.size.1 + 60.0);
        let parts = film.axis.between(sight.0, sight.1);
        let seen = (film.axis.time(sight.0), film.axis.time(sight.1));
        let mut room = MOST_EVENTS;
        for part in parts.filter(|part| !part.quiet) {
            let from = history.position_of_time(part.time.0.max(seen.0));
            let to = history.position_of_time(part.time.1.min(seen.1));
            let to = to.min(from + room);
            room -= to.saturating_sub(from);
            while real_now() - begun < BUDGET
                && history.read_messages(&mut film.messages, from, to, BATCH) > 0
            {
                self.stale = true;
            }
        }
        let before = self.search.hits().len();
        while real_now() - begun < BUDGET && self.search.read(history, BATCH) {}
        if self.search.hits().len() != before {
            self.stale = true;
            self.count(film);
        }
    }

    fn count(&self, film: &Film) {
        let text = self.search.count(film.position);
        let count = self.board.count.as_ref();
        if let Some(count) = count.filter(|one| one.text_content().as_deref() != Some(&text)) {
            count.set_text_content(Some(&text));
        }
    }

    /// Marks in all views what is pointed at in one of them.
    fn point(&mut self, film: &Film, history: &History) {
        if self.shown == self.pointed {
            return;
        }
        self.shown = self.pointed;
        self.redraw();
        let scene = self.scene(film);
        let (elements, text) = match self.pointed {
            Some(thing) => (scene.elsewhere(thing), scene.describe(history, thing)),
            None => Default::default(),
        };
        light(&elements);
        self.board.about.set_text_content(Some(&text));
    }

    fn draw(&mut self, film: &Film) {
        let emphasis = Emphasis {
            things: [self.pointed, selected(self.selection)],
            found: self.search.hits(),
        };
        let scene = film.scene(self.top, self.size, self.now);
        self.painter.draw(&scene, &emphasis, self.unit);
    }

    /// Puts the line of the present where it belongs. Below it, what was recorded is pale, and what has
    /// not happened yet is not seen.
    fn cover(&mut self, film: &Film, history: &History) {
        let place = film.axis.place(self.now as f64) - self.top;
        let place = (place.clamp(-4.0, self.size.1 + 4.0) * self.unit).round();
        let end = film.axis.place(film.timeline.end_time as f64) - self.top;
        let rest = ((end * self.unit).round() - place).max(0.0);
        let is_past = history.position() < history.end();
        let now = (place, if is_past { rest } else { 0.0 });
        if now != self.covered {
            self.covered = now;
            let style = self.board.cover.style();
            let _ = style.set_property("transform", &format!("translateY({}px)", now.0));
            let _ = style.set_property("--known", &format!("{}px", now.1));
        }
    }
}
