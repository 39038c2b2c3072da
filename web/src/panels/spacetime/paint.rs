//! Paints the space-time diagram: node lanes colored by term, messages, events and markers.
//!
//! It uses a canvas because thousands of DOM elements would be too slow. Routine messages such as
//! heartbeats are batched into a single stroke.

use super::glyphs;
use super::scene::{Arrow, CLIENT_LANE, EDGE, MARGIN, Scene};
use super::search::Hit;
use super::target::HitTarget;
use crate::base::text::t;
use crate::base::units::format_duration;
use crate::model::message::Message;
use crate::widgets::colors::{Colors, theme_colors};
use raftwerk_core::trace::{Kind, Role};
use raftwerk_sim::{Span, TimelineMarkerKind};
use raftwerk_wire::view::NodeCondition;
use std::f64::consts::TAU;
use wasm_bindgen::{JsCast, JsValue};
use web_sys::{CanvasRenderingContext2d, HtmlCanvasElement, Path2d};

/// Above this many visible messages, glyphs would overlap and are omitted.
const MAX_GLYPHS: usize = 300;
/// The typical width of a character in CSS pixels.
const CHAR_WIDTH: f64 = 6.5;
/// The scale at which message glyphs are drawn.
const GLYPH_SCALE: f64 = 0.68;
/// The minimum distance between time labels in pixels.
const TIME_LABEL_SPACING: f64 = 46.0;

/// The items to highlight.
#[derive(Default)]
pub struct Emphasis<'a> {
    /// The hovered and selected items.
    pub targets: [Option<HitTarget>; 2],
    /// The search results.
    pub search_hits: &'a [Hit],
}

/// Draws on one canvas.
pub struct Painter {
    canvas: HtmlCanvasElement,
    context: CanvasRenderingContext2d,
    colors: Colors,
    /// The background color, used to detect a theme change. Empty until the colors are loaded.
    background: String,
    /// The color of violations.
    danger: String,
    path_cache: Vec<(&'static str, Path2d)>,
    /// The pattern of a dashed line: the lengths of a dash and of a gap.
    dashes: JsValue,
}

impl Painter {
    /// Returns `None` if the canvas has no 2D context.
    #[must_use]
    pub fn new(canvas: HtmlCanvasElement) -> Option<Painter> {
        let context = canvas.get_context("2d").ok()??.dyn_into().ok()?;
        Some(Painter {
            canvas,
            context,
            colors: Colors::default(),
            background: String::new(),
            danger: String::new(),
            path_cache: Vec::new(),
            dashes: js_sys::Array::of2(&3.into(), &4.into()).into(),
        })
    }

    fn css_color(&self, name: &str) -> String {
        let style = web_sys::window()
            .and_then(|window| window.get_computed_style(&self.canvas).ok().flatten());
        let value = style.and_then(|style| style.get_property_value(name).ok());
        value.unwrap_or_default().trim().to_string()
    }

    /// Reloads the colors and returns true if the theme has changed. This forces a style
    /// recalculation, so do not call it on every frame of playback.
    pub fn reload_theme(&mut self) -> bool {
        let changed = self.css_color("--paper") != self.background;
        if changed {
            self.load_colors();
        }
        changed
    }

    /// Reads the current theme's colors.
    fn load_colors(&mut self) {
        let window = web_sys::window();
        let found = window.and_then(|window| theme_colors(&window, &window.document()?));
        self.colors = found.unwrap_or_default();
        self.danger = self.css_color("--danger");
        self.background = self.css_color("--paper");
    }

    /// Draws the visible part of the diagram, scaled by `zoom`.
    pub fn draw(&mut self, scene: &Scene<'_>, emphasis: &Emphasis<'_>, zoom: f64) {
        if self.background.is_empty() {
            self.load_colors();
        }
        let ratio = zoom * web_sys::window().map_or(1.0, |window| window.device_pixel_ratio());
        let Scene { width, height, .. } = *scene;
        let pixels = ((width * ratio) as u32, (height * ratio) as u32);
        if (self.canvas.width(), self.canvas.height()) != pixels {
            self.canvas.set_width(pixels.0);
            self.canvas.set_height(pixels.1);
        }
        let context = self.context.clone();
        let _ = context.set_transform(ratio, 0.0, 0.0, ratio, 0.0, 0.0);
        context.clear_rect(0.0, 0.0, width, height);
        context.set_font("11px system-ui, sans-serif");
        self.draw_lanes(scene, emphasis);
        self.draw_time_axis(scene);
        self.each_span(scene, |span, x, extent| {
            self.draw_term_label(span, x, extent);
        });
        self.draw_messages(scene, emphasis);
        self.draw_event_dots(scene, emphasis);
        self.draw_markers(scene, emphasis);
    }

    /// Starts a new path with this stroke style.
    fn begin_stroke(&self, color: &str, width: f64, alpha: f64) {
        self.context.set_stroke_style_str(color);
        self.context.set_line_width(width);
        self.context.set_global_alpha(alpha);
        self.context.begin_path();
    }

    fn line(&self, from: (f64, f64), to: (f64, f64)) {
        self.context.move_to(from.0, from.1);
        self.context.line_to(to.0, to.1);
    }

    /// Draws text with an outline, so that it is legible on any background.
    fn outlined_text(&self, text: &str, (x, y): (f64, f64), color: &str) {
        self.begin_stroke(&self.colors.paper, 4.0, 1.0);
        let _ = self.context.stroke_text(text, x, y);
        self.context.set_fill_style_str(color);
        let _ = self.context.fill_text(text, x, y);
    }

    /// Draws each node's lane, and a thin line for the clients.
    fn draw_lanes(&self, scene: &Scene<'_>, emphasis: &Emphasis<'_>) {
        for lane in &scene.timeline.lanes {
            let x = scene.x(lane.node);
            if emphasis.targets.contains(&Some(HitTarget::Node(lane.node))) {
                self.context.set_global_alpha(0.12);
                self.context.set_fill_style_str(&self.colors.soft);
                let width = scene.lane_spacing().min(44.0);
                self.context
                    .fill_rect(x - width / 2.0, 0.0, width, scene.height);
            }
        }
        self.each_span(scene, |span, x, extent| self.draw_span(span, x, extent));
        if scene.has_clients {
            let x = scene.x(CLIENT_LANE);
            self.begin_stroke(&self.colors.soft, 1.0, 0.6);
            self.line((x, 0.0), (x, scene.height));
            self.context.stroke();
        }
        self.context.set_global_alpha(1.0);
    }

    /// Calls `draw` with the x position, top and bottom of each visible span. A span is a period in
    /// which a node's role, term and condition do not change.
    fn each_span(&self, scene: &Scene<'_>, draw: impl Fn(&Span, f64, (f64, f64))) {
        for lane in &scene.timeline.lanes {
            let x = scene.x(lane.node);
            let last = lane.spans.len().saturating_sub(1);
            let first = lane.spans.partition_point(|span| scene.y(span.to) < 0.0);
            for (index, span) in lane.spans.iter().enumerate().skip(first.min(last)) {
                let top = scene.y(span.from);
                if top > scene.height {
                    break;
                }
                // The last span is open-ended. An overlay hides the part after the playhead.
                let bottom = if index == last {
                    scene.height
                } else {
                    scene.y(span.to)
                };
                // Clip the span a little outside the viewport.
                draw(span, x, (top.max(-EDGE), bottom.min(scene.height + EDGE)));
            }
        }
    }

    /// Labels a span with its term, at the top of its visible part.
    fn draw_term_label(&self, span: &Span, x: f64, (top, bottom): (f64, f64)) {
        let top = top.max(0.0);
        let label_fits = bottom - top > 16.0;
        if label_fits {
            let position = (x + 10.0, top + 13.0);
            self.outlined_text(&span.term.to_string(), position, &self.colors.ink);
        }
    }

    /// Draws one span of a lane: wide for a leader, dashed for a candidate, unfilled for a stopped node.
    fn draw_span(&self, span: &Span, x: f64, (top, bottom): (f64, f64)) {
        let context = &self.context;
        let (fill, _) = self.colors.for_term(span.term);
        let is_up = span.condition == NodeCondition::Up;
        // Half of the lane's width, in pixels.
        let half_width = match span.role {
            _ if !is_up => 5.0,
            Role::Leader => 7.0,
            Role::Candidate | Role::PreCandidate => 5.0,
            Role::Follower => 2.5,
        };
        context.set_global_alpha(1.0);
        if is_up {
            context.set_fill_style_str(fill);
            context.fill_rect(x - half_width, top, 2.0 * half_width, bottom - top);
        }
        let crashed = matches!(
            span.condition,
            NodeCondition::Crashed | NodeCondition::Unknown
        );
        if crashed {
            // Align the hatching to a fixed grid, so that it stays still during scrolling.
            self.begin_stroke(&self.colors.soft, 1.0, 0.8);
            const HATCH_SPACING: f64 = 6.0;
            let mut y = top - (top + EDGE).rem_euclid(HATCH_SPACING);
            while y < bottom {
                self.line((x - half_width, y + 5.0), (x + half_width, y));
                self.line((x - half_width, y), (x + half_width, y + 5.0));
                y += HATCH_SPACING;
            }
            context.stroke();
        }
        // Outline every span except a follower's. Candidates and frozen nodes get a dashed outline.
        let is_running_follower = is_up && span.role == Role::Follower;
        if !is_running_follower {
            let is_frozen = !is_up && !crashed;
            let is_campaigning = is_up && span.role != Role::Leader;
            let dashed = is_frozen || is_campaigning;
            if dashed {
                let _ = context.set_line_dash(&self.dashes);
            }
            self.begin_stroke(
                &self.colors.ink,
                if dashed { 1.0 } else { 1.5 },
                if is_up { 1.0 } else { 0.5 },
            );
            self.line((x - half_width, top), (x - half_width, bottom));
            self.line((x + half_width, top), (x + half_width, bottom));
            context.stroke();
            let _ = context.set_line_dash(&js_sys::Array::new());
        }
    }

    /// Draws the time axis, and the duration of each collapsed idle period.
    fn draw_time_axis(&self, scene: &Scene<'_>) {
        let context = &self.context;
        let mut next_label_min_y = f64::MIN;
        for segment in scene.axis.between(scene.top, scene.top + scene.height) {
            let top = segment.top - scene.top;
            let bottom = segment.bottom - scene.top;
            if segment.is_collapsed {
                context.set_global_alpha(0.85);
                context.set_fill_style_str(&self.colors.paper);
                context.fill_rect(MARGIN, top + 4.0, scene.width - MARGIN, bottom - top - 8.0);
                let text = t!(
                    "spacetime.idle",
                    span = format_duration(segment.end_time - segment.start_time)
                );
                let middle = (MARGIN + 8.0, (top + bottom) / 2.0 + 4.0);
                self.outlined_text(&text, middle, &self.colors.soft);
                continue;
            }
            // Choose the smallest round interval that keeps the labels apart.
            let duration = segment.end_time - segment.start_time;
            let min_step_ms =
                TIME_LABEL_SPACING / (bottom - top).max(1.0) * duration as f64 / 1_000.0;
            let steps_ms = [1_u64, 2, 5, 10, 20, 50, 100, 200, 500, 1_000, 5_000];
            let step_ms = steps_ms.iter().find(|step| **step as f64 >= min_step_ms);
            let step_micros = step_ms.unwrap_or(&10_000) * 1_000;
            let first_visible = scene.axis.time(scene.top).max(segment.start_time);
            let mut time = first_visible.div_ceil(step_micros) * step_micros;
            while time < segment.end_time {
                let y = scene.y(time);
                if y > scene.height {
                    break;
                }
                // Skip a label that would overlap the previous one.
                if y > next_label_min_y {
                    self.outlined_text(&seconds(time), (2.0, y + 4.0), &self.colors.soft);
                    self.begin_stroke(&self.colors.soft, 1.0, 0.18);
                    self.line((MARGIN, y), (scene.width, y));
                    context.stroke();
                    next_label_min_y = y + 16.0;
                }
                time += step_micros;
            }
        }
    }

    /// Draws the visible messages: heartbeats faintly, then the rest, then highlighted ones in
    /// bold.
    fn draw_messages(&mut self, scene: &Scene<'_>, emphasis: &Emphasis<'_>) {
        let all = scene.messages.all();
        let visible: Vec<_> = all
            .filter_map(|message| Some((message, scene.arrow(message)?)))
            .collect();
        let ink = self.colors.ink.clone();
        // All heartbeats share one stroke, and all other messages share a second one.
        for (is_heartbeat, width, alpha) in [(true, 1.0, 0.22), (false, 1.2, 0.75)] {
            self.begin_stroke(&ink, width, alpha);
            for (_, arrow) in visible
                .iter()
                .filter(|(message, _)| message.is_heartbeat == is_heartbeat)
            {
                self.add_arrow(arrow);
            }
            self.context.stroke();
        }
        let is_highlighted = |message| {
            emphasis
                .targets
                .iter()
                .flatten()
                .any(|target| scene.relates_to_message(*target, message))
        };
        self.begin_stroke(&ink, 2.6, 1.0);
        for (_, arrow) in visible
            .iter()
            .filter(|(message, _)| is_highlighted(message))
        {
            self.add_arrow(arrow);
        }
        self.context.stroke();
        let notable_count = visible
            .iter()
            .filter(|(message, _)| !message.is_heartbeat)
            .count();
        if notable_count <= MAX_GLYPHS {
            for (message, arrow) in &visible {
                if !message.is_heartbeat || is_highlighted(message) {
                    self.draw_glyph(&Message::from(&message.message), arrow);
                }
            }
        }
        self.context.set_global_alpha(1.0);
    }

    /// Adds a message's arrow to the current path. A lost message ends in a cross.
    fn add_arrow(&self, Arrow { from, to, lost }: &Arrow) {
        let dx = to.0 - from.0;
        let dy = to.1 - from.1;
        let length = f64::hypot(dx, dy).max(1.0);
        // The unit vector from the sender to the receiver.
        let dx = dx / length;
        let dy = dy / length;
        // Stop short of the receiver's lane.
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
            // The two strokes of the arrowhead: 6 pixels back, and 3 pixels to either side.
            for side in [-1.0, 1.0] {
                let x = -6.0 * dx - 3.0 * side * dy;
                let y = -6.0 * dy + 3.0 * side * dx;
                self.line(to, (to.0 + x, to.1 + y));
            }
        }
    }

    /// Marks a message with the shape of its kind.
    fn draw_glyph(&mut self, message: &Message<'_>, arrow: &Arrow) {
        let content = message.content;
        let (outline, letter) = glyphs::outline(content);
        let mark = glyphs::mark(content);
        // The shape's position along the arrow, from 0 at the sender to 1 at the tip.
        let fraction = if arrow.lost { 0.5 } else { 0.32 };
        let x = arrow.from.0 + (arrow.to.0 - arrow.from.0) * fraction;
        let y = arrow.from.1 + (arrow.to.1 - arrow.from.1) * fraction;
        self.cache_path(outline);
        self.cache_path(mark);
        let find = |d: &str| self.path_cache.iter().find(|(known, _)| *known == d);
        let (Some((_, outline)), Some((_, mark))) = (find(outline), find(mark)) else {
            return;
        };
        let context = &self.context;
        let (fill_color, text_color) = if message.has_term() {
            self.colors.for_term(content.term)
        } else {
            (self.colors.soft.as_str(), self.colors.paper.as_str())
        };
        let ink = &self.colors.ink;
        context.save();
        context.set_global_alpha(1.0);
        let _ = context.translate(x, y);
        let _ = context.scale(GLYPH_SCALE, GLYPH_SCALE);
        context.set_stroke_style_str(ink);
        // A response is hollow, with a mark for its result. A request is filled, with a letter or
        // its number of entries.
        if content.reply {
            // A wide stroke in the ink color under a narrower colored one gives a bordered ring.
            context.set_line_width(5.0);
            context.stroke_with_path(outline);
            context.set_line_width(2.4);
            context.set_stroke_style_str(fill_color);
            context.stroke_with_path(outline);
            context.set_fill_style_str(&self.colors.paper);
            context.fill_with_path_2d(outline);
            context.set_line_width(2.0);
            context.set_stroke_style_str(ink);
            context.stroke_with_path(mark);
        } else {
            context.set_fill_style_str(fill_color);
            context.fill_with_path_2d(outline);
            context.set_line_width(1.8);
            context.stroke_with_path(outline);
            let count = content.entries.to_string();
            let inside = if content.entries > 0 { &count } else { letter };
            // Only a single character fits inside the glyph.
            if inside.len() == 1 {
                context.set_fill_style_str(text_color);
                context.set_text_align("center");
                let _ = context.fill_text(inside, 0.0, 4.0);
            }
        }
        context.restore();
    }

    /// Parses and caches the SVG path data `d`.
    fn cache_path(&mut self, d: &'static str) {
        if !self.path_cache.iter().any(|(known, _)| *known == d)
            && let Ok(path) = Path2d::new_with_path_string(d)
        {
            self.path_cache.push((d, path));
        }
    }

    /// Draws a dot for each notable event, larger for an election win, and circles the search results.
    fn draw_event_dots(&self, scene: &Scene<'_>, emphasis: &Emphasis<'_>) {
        let context = &self.context;
        for event in scene.messages.events() {
            let Some((x, y)) = scene.dot(event) else {
                continue;
            };
            let won = matches!(event.event.kind, Kind::BecameLeader { .. });
            let targets = emphasis.targets.iter().flatten();
            let is_highlighted = targets
                .copied()
                .any(|target| scene.relates_to_event(target, event));
            self.begin_stroke(
                &self.colors.ink,
                if is_highlighted { 3.0 } else { 1.2 },
                1.0,
            );
            let _ = context.arc(x, y, if won { 5.5 } else { 3.0 }, 0.0, TAU);
            context.set_fill_style_str(if won {
                &self.colors.ink
            } else {
                &self.colors.paper
            });
            context.fill();
            context.stroke();
            if won {
                self.outlined_text(t!("spacetime.leads"), (x + 11.0, y - 5.0), &self.colors.ink);
            }
        }
        let first = emphasis
            .search_hits
            .partition_point(|hit| scene.y(hit.time) < 0.0);
        for hit in &emphasis.search_hits[first..] {
            let y = scene.y(hit.time);
            if y > scene.height {
                break;
            }
            self.begin_stroke(&self.colors.ink, 2.0, 1.0);
            let _ = context.arc(scene.x(hit.node), y, 9.0, 0.0, TAU);
            context.stroke();
        }
    }

    /// Draws the markers with the symbols of the timeline widget, and labels faults and violations.
    fn draw_markers(&self, scene: &Scene<'_>, emphasis: &Emphasis<'_>) {
        let context = &self.context;
        for mark in &scene.timeline.marks {
            let Some((x, y)) = scene.mark(mark) else {
                continue;
            };
            let ink = &self.colors.ink;
            let is_highlighted = emphasis
                .targets
                .contains(&Some(HitTarget::Event(mark.position)));
            self.begin_stroke(ink, if is_highlighted { 3.0 } else { 1.2 }, 1.0);
            context.set_fill_style_str(ink);
            // A ring for an election, a diamond for a commit, a triangle for a fault and a square
            // for a violation.
            match mark.kind {
                TimelineMarkerKind::Leader => {
                    let _ = context.arc(x, y, 3.5, 0.0, TAU);
                    context.stroke();
                    continue;
                }
                TimelineMarkerKind::Request => continue,
                TimelineMarkerKind::Commit => {
                    self.line((x, y - 4.0), (x + 4.0, y));
                    context.line_to(x, y + 4.0);
                    context.line_to(x - 4.0, y);
                    context.close_path();
                    context.set_fill_style_str(&self.colors.soft);
                }
                TimelineMarkerKind::Fault => {
                    self.line((x - 3.0, y - 4.5), (x + 5.0, y));
                    context.line_to(x - 3.0, y + 4.5);
                    context.close_path();
                }
                TimelineMarkerKind::Violation => {
                    context.rect(x - 4.0, y - 4.0, 8.0, 8.0);
                    context.set_fill_style_str(&self.danger);
                }
            }
            context.fill();
            if is_highlighted {
                context.stroke();
            }
            if matches!(
                mark.kind,
                TimelineMarkerKind::Fault | TimelineMarkerKind::Violation
            ) {
                self.begin_stroke(ink, 1.0, 0.6);
                let _ = context.set_line_dash(&self.dashes);
                self.line((MARGIN, y), (scene.width, y));
                context.stroke();
                let _ = context.set_line_dash(&js_sys::Array::new());
                // Truncate to fit. The Events tab has the full text.
                let max_chars = ((scene.width - MARGIN) / CHAR_WIDTH) as usize;
                let text = scene.replicas.mark_text(mark, &scene.timeline.lanes);
                let text: String = match text.char_indices().nth(max_chars) {
                    Some((end, _)) => format!("{}…", &text[..end]),
                    None => text,
                };
                self.outlined_text(&text, (MARGIN + 4.0, y - 4.0), ink);
            }
        }
    }
}

/// Formats a time axis label in seconds.
fn seconds(micros: u64) -> String {
    format!("{}.{:03}", micros / 1_000_000, micros % 1_000_000 / 1_000)
}
