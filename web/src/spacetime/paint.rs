//! The drawing: lanes coloured by term, messages with the shapes that they have on the stage, marks.
//!
//! It is a canvas, because thousands of elements would be too slow. Routine is drawn in one stroke.

use super::glyphs;
use super::scene::{Arrow, MARGIN, Scene};
use super::search::Hit;
use super::thing::Thing;
use crate::export::{Colours, colours};
use crate::message::Message;
use crate::panel::span;
use crate::text::t;
use raftwerk_core::trace::{Kind, Role};
use raftwerk_sim::{LandmarkKind, Span};
use raftwerk_wire::view::NodeCondition;
use std::f64::consts::TAU;
use wasm_bindgen::{JsCast, JsValue};
use web_sys::{CanvasRenderingContext2d, HtmlCanvasElement, Path2d};

/// With more messages than this, they have no shapes: those would hide each other.
const CROWD: usize = 300;
/// The usual width of a letter (CSS pixels).
const LETTER: f64 = 6.5;
/// Size of a shape, compared to the stage.
const SMALL: f64 = 0.68;
/// Between two times (pixels).
const TIMES: f64 = 46.0;

/// What is drawn stronger than the rest.
#[derive(Default)]
pub struct Emphasis<'a> {
    /// Pointed at, and selected.
    pub things: [Option<Thing>; 2],
    /// What was searched for.
    pub found: &'a [Hit],
}

/// Draws on one canvas.
pub struct Painter {
    canvas: HtmlCanvasElement,
    pen: CanvasRenderingContext2d,
    colours: Colours,
    /// The ground, by which another theme is noticed, and the colour of violations.
    ground: String,
    danger: String,
    shapes: Vec<(&'static str, Path2d)>,
    dashes: JsValue,
}

impl Painter {
    /// On this canvas; `None` if the browser cannot draw on it.
    #[must_use]
    pub fn new(canvas: HtmlCanvasElement) -> Option<Painter> {
        let pen = canvas.get_context("2d").ok()??.dyn_into().ok()?;
        Some(Painter {
            canvas,
            pen,
            colours: Colours::default(),
            ground: String::new(),
            danger: String::new(),
            shapes: Vec::new(),
            dashes: js_sys::Array::of2(&3.into(), &4.into()).into(),
        })
    }

    fn colour(&self, name: &str) -> String {
        let style = web_sys::window()
            .and_then(|window| window.get_computed_style(&self.canvas).ok().flatten());
        let value = style.and_then(|style| style.get_property_value(name).ok());
        value.unwrap_or_default().trim().to_string()
    }

    /// Takes over another theme; true if there is one. Not for every frame, because the browser has to
    /// work out all styles for it.
    pub fn has_new_theme(&mut self) -> bool {
        let new = self.colour("--paper") != self.ground;
        if new {
            self.look();
        }
        new
    }

    /// Takes the colours of the theme that is shown.
    fn look(&mut self) {
        let window = web_sys::window();
        let found = window.and_then(|window| colours(&window, &window.document()?));
        self.colours = found.unwrap_or_default();
        self.danger = self.colour("--danger");
        self.ground = self.colour("--paper");
    }

    /// Draws what is in sight, `unit` times as large as at a desk.
    pub fn draw(&mut self, scene: &Scene<'_>, emphasis: &Emphasis<'_>, unit: f64) {
        if self.ground.is_empty() {
            self.look();
        }
        let ratio = unit * web_sys::window().map_or(1.0, |window| window.device_pixel_ratio());
        let (width, height) = scene.size;
        let pixels = ((width * ratio) as u32, (height * ratio) as u32);
        if (self.canvas.width(), self.canvas.height()) != pixels {
            self.canvas.set_width(pixels.0);
            self.canvas.set_height(pixels.1);
        }
        let pen = self.pen.clone();
        let _ = pen.set_transform(ratio, 0.0, 0.0, ratio, 0.0, 0.0);
        pen.clear_rect(0.0, 0.0, width, height);
        pen.set_font("11px system-ui, sans-serif");
        self.lanes(scene, emphasis);
        self.times(scene);
        self.each_span(scene, |span, x, place| self.term(span, x, place));
        self.messages(scene, emphasis);
        self.dots(scene, emphasis);
        self.marks(scene, emphasis);
    }

    fn pen(&self, colour: &str, width: f64, alpha: f64) {
        self.pen.set_stroke_style_str(colour);
        self.pen.set_line_width(width);
        self.pen.set_global_alpha(alpha);
        self.pen.begin_path();
    }

    fn line(&self, from: (f64, f64), to: (f64, f64)) {
        self.pen.move_to(from.0, from.1);
        self.pen.line_to(to.0, to.1);
    }

    /// Words that can be read on anything.
    fn words(&self, text: &str, (x, y): (f64, f64), colour: &str) {
        self.pen(&self.colours.paper, 4.0, 1.0);
        let _ = self.pen.stroke_text(text, x, y);
        self.pen.set_fill_style_str(colour);
        let _ = self.pen.fill_text(text, x, y);
    }

    fn lanes(&self, scene: &Scene<'_>, emphasis: &Emphasis<'_>) {
        for lane in &scene.timeline.lanes {
            let x = scene.x(lane.node);
            if emphasis.things.contains(&Some(Thing::Node(lane.node))) {
                self.pen.set_global_alpha(0.12);
                self.pen.set_fill_style_str(&self.colours.soft);
                let width = scene.pitch().min(44.0);
                self.pen
                    .fill_rect(x - width / 2.0, 0.0, width, scene.size.1);
            }
        }
        self.each_span(scene, |span, x, place| self.span(span, x, place));
        if scene.clients {
            let x = scene.x(0);
            self.pen(&self.colours.soft, 1.0, 0.6);
            self.line((x, 0.0), (x, scene.size.1));
            self.pen.stroke();
        }
        self.pen.set_global_alpha(1.0);
    }

    /// Draws something for each stretch in sight in which a node did not change.
    fn each_span(&self, scene: &Scene<'_>, draw: impl Fn(&Span, f64, (f64, f64))) {
        for lane in &scene.timeline.lanes {
            let x = scene.x(lane.node);
            let last = lane.spans.len().saturating_sub(1);
            let first = lane.spans.partition_point(|span| scene.y(span.to) < 0.0);
            for (at, span) in lane.spans.iter().enumerate().skip(first.min(last)) {
                let top = scene.y(span.from);
                if top > scene.size.1 {
                    break;
                }
                // The newest goes on; what is still to come is covered.
                let bottom = if at == last {
                    scene.size.1
                } else {
                    scene.y(span.to)
                };
                draw(span, x, (top.max(-20.0), bottom.min(scene.size.1 + 20.0)));
            }
        }
    }

    /// The number of a term, beside the beginning of its stretch or as high as that is in sight.
    fn term(&self, span: &Span, x: f64, (top, bottom): (f64, f64)) {
        let top = top.max(0.0);
        if bottom - top > 16.0 {
            let place = (x + 10.0, top + 13.0);
            self.words(&span.term.to_string(), place, &self.colours.ink);
        }
    }

    /// A leader has a broad lane with two edges, a candidate a dashed one; a stopped node none.
    fn span(&self, span: &Span, x: f64, (top, bottom): (f64, f64)) {
        let (pen, (fill, _)) = (&self.pen, self.colours.of(span.term));
        let up = span.condition == NodeCondition::Up;
        let half = match span.role {
            _ if !up => 5.0,
            Role::Leader => 7.0,
            Role::Candidate | Role::PreCandidate => 5.0,
            Role::Follower => 2.5,
        };
        pen.set_global_alpha(1.0);
        if up {
            pen.set_fill_style_str(fill);
            pen.fill_rect(x - half, top, 2.0 * half, bottom - top);
        }
        let crashed = matches!(
            span.condition,
            NodeCondition::Crashed | NodeCondition::Unknown
        );
        if crashed {
            // Strokes that stay where they are while the lane is scrolled.
            self.pen(&self.colours.soft, 1.0, 0.8);
            let mut y = top - (top + 20.0).rem_euclid(6.0);
            while y < bottom {
                self.line((x - half, y + 5.0), (x + half, y));
                self.line((x - half, y), (x + half, y + 5.0));
                y += 6.0;
            }
            pen.stroke();
        }
        if half > 3.0 {
            let dashed = !up && !crashed || up && span.role != Role::Leader;
            if dashed {
                let _ = pen.set_line_dash(&self.dashes);
            }
            self.pen(
                &self.colours.ink,
                if dashed { 1.0 } else { 1.5 },
                if up { 1.0 } else { 0.5 },
            );
            self.line((x - half, top), (x - half, bottom));
            self.line((x + half, top), (x + half, bottom));
            pen.stroke();
            let _ = pen.set_line_dash(&js_sys::Array::new());
        }
    }

    /// Times at the edge, and how long each fold is.
    fn times(&self, scene: &Scene<'_>) {
        let pen = &self.pen;
        let mut free = f64::MIN;
        for part in scene.axis.between(scene.top, scene.top + scene.size.1) {
            let (top, bottom) = (part.place.0 - scene.top, part.place.1 - scene.top);
            if part.quiet {
                pen.set_global_alpha(0.85);
                pen.set_fill_style_str(&self.colours.paper);
                pen.fill_rect(MARGIN, top + 4.0, scene.size.0 - MARGIN, bottom - top - 8.0);
                let text = t!("spacetime.idle", span = span(part.time.1 - part.time.0));
                let middle = (MARGIN + 8.0, (top + bottom) / 2.0 + 4.0);
                self.words(&text, middle, &self.colours.soft);
                continue;
            }
            // A round number of milliseconds apart.
            let long = part.time.1 - part.time.0;
            let least = TIMES / (bottom - top).max(1.0) * long as f64 / 1_000.0;
            let steps = [1_u64, 2, 5, 10, 20, 50, 100, 200, 500, 1_000, 5_000];
            let step = steps.iter().find(|step| **step as f64 >= least);
            let step = step.unwrap_or(&10_000) * 1_000;
            let seen = scene.axis.time(scene.top).max(part.time.0);
            let mut time = seen.div_ceil(step) * step;
            while time < part.time.1 {
                let y = scene.y(time);
                if y > scene.size.1 {
                    break;
                }
                if y > free {
                    self.words(&seconds(time), (2.0, y + 4.0), &self.colours.soft);
                    self.pen(&self.colours.soft, 1.0, 0.18);
                    self.line((MARGIN, y), (scene.size.0, y));
                    pen.stroke();
                    free = y + 16.0;
                }
                time += step;
            }
        }
    }

    fn messages(&mut self, scene: &Scene<'_>, emphasis: &Emphasis<'_>) {
        let all = scene.messages.all();
        let seen: Vec<_> = all
            .filter_map(|one| Some((one, scene.arrow(one)?)))
            .collect();
        let ink = self.colours.ink.clone();
        for (routine, width, alpha) in [(true, 1.0, 0.22), (false, 1.2, 0.75)] {
            self.pen(&ink, width, alpha);
            for (_, arrow) in seen.iter().filter(|(one, _)| one.routine == routine) {
                self.arrow(arrow);
            }
            self.pen.stroke();
        }
        let strong = |one| {
            emphasis
                .things
                .iter()
                .flatten()
                .any(|thing| scene.is_of(*thing, one))
        };
        self.pen(&ink, 2.6, 1.0);
        for (_, arrow) in seen.iter().filter(|(one, _)| strong(one)) {
            self.arrow(arrow);
        }
        self.pen.stroke();
        let matters = seen.iter().filter(|(one, _)| !one.routine).count();
        if matters <= CROWD {
            for (one, arrow) in &seen {
                if !one.routine || strong(one) {
                    self.shape(&Message::from(&one.sent), arrow);
                }
            }
        }
        self.pen.set_global_alpha(1.0);
    }

    /// A line with a tip, or with a cross where it is lost.
    fn arrow(&self, Arrow { from, to, lost }: &Arrow) {
        let (dx, dy) = (to.0 - from.0, to.1 - from.1);
        let long = f64::hypot(dx, dy).max(1.0);
        let (dx, dy) = (dx / long, dy / long);
        // Clear of the lane.
        let to = if *lost {
            *to
        } else {
            (to.0 - 6.0 * dx, to.1 - 6.0 * dy)
        };
        self.line(*from, to);
        if *lost {
            self.line((to.0 - 4.0, to.1 - 4.0), (to.0 + 4.0, to.1 + 4.0));
            self.line((to.0 + 4.0, to.1 - 4.0), (to.0 - 4.0, to.1 + 4.0));
        } else {
            for side in [-1.0, 1.0] {
                let (x, y) = (-6.0 * dx - 3.0 * side * dy, -6.0 * dy + 3.0 * side * dx);
                self.line(to, (to.0 + x, to.1 + y));
            }
        }
    }

    /// Marks a message with the shape of its kind.
    fn shape(&mut self, message: &Message<'_>, arrow: &Arrow) {
        let content = message.content;
        let ((outline, letter), mark) = (glyphs::outline(content), glyphs::mark(content));
        let part = if arrow.lost { 0.5 } else { 0.32 };
        let x = arrow.from.0 + (arrow.to.0 - arrow.from.0) * part;
        let y = arrow.from.1 + (arrow.to.1 - arrow.from.1) * part;
        self.prepare(outline);
        self.prepare(mark);
        let find = |d: &str| self.shapes.iter().find(|(known, _)| *known == d);
        let (Some((_, outline)), Some((_, mark))) = (find(outline), find(mark)) else {
            return;
        };
        let pen = &self.pen;
        let (hue, on_hue) = if message.has_term() {
            self.colours.of(content.term)
        } else {
            (self.colours.soft.as_str(), self.colours.paper.as_str())
        };
        let ink = &self.colours.ink;
        pen.save();
        pen.set_global_alpha(1.0);
        let _ = pen.translate(x, y);
        let _ = pen.scale(SMALL, SMALL);
        pen.set_stroke_style_str(ink);
        if content.reply {
            pen.set_line_width(5.0);
            pen.stroke_with_path(outline);
            pen.set_line_width(2.4);
            pen.set_stroke_style_str(hue);
            pen.stroke_with_path(outline);
            pen.set_fill_style_str(&self.colours.paper);
            pen.fill_with_path_2d(outline);
            pen.set_line_width(2.0);
            pen.set_stroke_style_str(ink);
            pen.stroke_with_path(mark);
        } else {
            pen.set_fill_style_str(hue);
            pen.fill_with_path_2d(outline);
            pen.set_line_width(1.8);
            pen.stroke_with_path(outline);
            let count = content.entries.to_string();
            let inside = if content.entries > 0 { &count } else { letter };
            if inside.len() == 1 {
                pen.set_fill_style_str(on_hue);
                pen.set_text_align("center");
                let _ = pen.fill_text(inside, 0.0, 4.0);
            }
        }
        pen.restore();
    }

    fn prepare(&mut self, d: &'static str) {
        if !self.shapes.iter().any(|(known, _)| *known == d)
            && let Ok(path) = Path2d::new_with_path_string(d)
        {
            self.shapes.push((d, path));
        }
    }

    /// Interesting events on their lanes; an election that was won is drawn larger.
    fn dots(&self, scene: &Scene<'_>, emphasis: &Emphasis<'_>) {
        let pen = &self.pen;
        for event in scene.messages.events() {
            let Some((x, y)) = scene.dot(event) else {
                continue;
            };
            let won = matches!(event.event.kind, Kind::BecameLeader { .. });
            let things = emphasis.things.iter().flatten();
            let strong = things.copied().any(|thing| scene.is_about(thing, event));
            self.pen(&self.colours.ink, if strong { 3.0 } else { 1.2 }, 1.0);
            let _ = pen.arc(x, y, if won { 5.5 } else { 3.0 }, 0.0, TAU);
            pen.set_fill_style_str(if won {
                &self.colours.ink
            } else {
                &self.colours.paper
            });
            pen.fill();
            pen.stroke();
            if won {
                self.words("leads", (x + 11.0, y - 5.0), &self.colours.ink);
            }
        }
        let first = emphasis
            .found
            .partition_point(|hit| scene.y(hit.time) < 0.0);
        for hit in &emphasis.found[first..] {
            let y = scene.y(hit.time);
            if y > scene.size.1 {
                break;
            }
            self.pen(&self.colours.ink, 2.0, 1.0);
            let _ = pen.arc(scene.x(hit.node), y, 9.0, 0.0, TAU);
            pen.stroke();
        }
    }

    /// What the timeline marks, too, with the same signs; what was done to the run in words.
    fn marks(&self, scene: &Scene<'_>, emphasis: &Emphasis<'_>) {
        let pen = &self.pen;
        for mark in &scene.timeline.marks {
            let Some((x, y)) = scene.mark(mark) else {
                continue;
            };
            let ink = &self.colours.ink;
            let strong = emphasis.things.contains(&Some(Thing::Event(mark.position)));
            self.pen(ink, if strong { 3.0 } else { 1.2 }, 1.0);
            pen.set_fill_style_str(ink);
            match mark.kind {
                LandmarkKind::Leader => {
                    let _ = pen.arc(x, y, 3.5, 0.0, TAU);
                    pen.stroke();
                    continue;
                }
                LandmarkKind::Request => continue,
                LandmarkKind::Commit => {
                    self.line((x, y - 4.0), (x + 4.0, y));
                    pen.line_to(x, y + 4.0);
                    pen.line_to(x - 4.0, y);
                    pen.close_path();
                    pen.set_fill_style_str(&self.colours.soft);
                }
                LandmarkKind::Fault => {
                    self.line((x - 3.0, y - 4.5), (x + 5.0, y));
                    pen.line_to(x - 3.0, y + 4.5);
                    pen.close_path();
                }
                LandmarkKind::Violation => {
                    pen.rect(x - 4.0, y - 4.0, 8.0, 8.0);
                    pen.set_fill_style_str(&self.danger);
                }
            }
            pen.fill();
            if strong {
                pen.stroke();
            }
            if matches!(mark.kind, LandmarkKind::Fault | LandmarkKind::Violation) {
                self.pen(ink, 1.0, 0.6);
                let _ = pen.set_line_dash(&self.dashes);
                self.line((MARGIN, y), (scene.size.0, y));
                pen.stroke();
                let _ = pen.set_line_dash(&js_sys::Array::new());
                // What is too long for a phone is whole in *Events*.
                let room = ((scene.size.0 - MARGIN) / LETTER) as usize;
                let text = crate::replicas::shown().text(&mark.text);
                let text: String = match text.char_indices().nth(room) {
                    Some((end, _)) => format!("{}…", &text[..end]),
                    None => text,
                };
                self.words(&text, (MARGIN + 4.0, y - 4.0), ink);
            }
        }
    }
}

/// A time at the edge.
fn seconds(micros: u64) -> String {
    format!("{}.{:03}", micros / 1_000_000, micros % 1_000_000 / 1_000)
}
