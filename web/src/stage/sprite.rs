//! The SVG elements of one message, and its position as a pure function of time.

use super::geometry::{Point, Rect};
use super::glyph::{Glyph, HEIGHT, Shape};
use super::route::Route;
use crate::base::palette::term_class;
use crate::model::message::{Endpoints, Message};
use wasm_bindgen::JsCast;
use web_sys::{Element, SvgGraphicsElement, SvgTransform};

const SVG: &str = "http://www.w3.org/2000/svg";
/// A live message whose delivery is unconfirmed approaches this fraction of its path exponentially.
const UNCONFIRMED_REACH: f64 = 0.42;
/// The time constant of that approach, in microseconds.
const UNCONFIRMED_TIME_CONSTANT: f64 = 400_000.0;
/// Where unused elements wait. Hiding them with a style would cost a layout.
const OFFSCREEN: (f32, f32) = (-4_000.0, -4_000.0);
/// Smaller movements are not written (CSS pixels).
const MIN_STEP: f32 = 0.04;

/// How messages move.
#[derive(Clone, Copy, Debug, Default)]
pub struct Motion {
    /// Reduced motion: messages advance in four steps.
    pub reduced: bool,
    /// The view of a real cluster is only updated a few times a second.
    pub live: bool,
}

pub struct Sprite {
    /// The element that moves. It has no class, so that moving it matches no style rules.
    mover: Element,
    group: Element,
    /// Setting numbers is faster than setting an attribute, which must be parsed.
    transform: SvgTransform,
    at: (f32, f32),
    scale: f64,
    /// The trail that shows its direction.
    tail: Option<Element>,
    direction: Point,
    pub glyph: Glyph,
    pub endpoints: Endpoints,
    /// The last [`Layer::sync`](super::layer::Layer::sync) that included this message.
    pub generation: u64,
    route: Route,
    /// The times of sending and of arrival, in microseconds. A held message has no arrival time,
    /// and neither has a live one until its receiver reports it.
    sent: f64,
    due: Option<f64>,
    /// The progress at which the message is frozen while the user holds it back.
    held_progress: Option<f64>,
    pub is_dropped: bool,
    /// Whether it is drawn as a small shape without text, for lack of room.
    is_collapsed: bool,
}

impl Sprite {
    /// Creates the elements, out of sight.
    pub fn new(glyph: Glyph, route: Route, root: &Element, scale: f64) -> Option<Sprite> {
        let document = root.owner_document()?;
        let mover = document.create_element_ns(Some(SVG), "g").ok()?;
        let group = document.create_element_ns(Some(SVG), "g").ok()?;
        let offscreen = format!(
            "translate({} {}) scale({scale:.2})",
            OFFSCREEN.0, OFFSCREEN.1
        );
        mover.set_attribute("transform", &offscreen).ok()?;
        group.set_inner_html(&glyph.markup());
        mover.append_child(&group).ok()?;
        // Heartbeats are drawn below all messages that have text.
        if glyph.shape == Shape::Dot {
            root.prepend_with_node_1(&mover).ok()?;
        } else {
            root.append_child(&mover).ok()?;
        }
        let transforms = mover.dyn_ref::<SvgGraphicsElement>()?.transform();
        Some(Sprite {
            transform: transforms.base_val().get_item(0).ok()?,
            scale,
            tail: group.query_selector(".tail").ok()?,
            direction: Point::default(),
            mover,
            group,
            at: OFFSCREEN,
            glyph,
            endpoints: Endpoints::None,
            generation: 0,
            route,
            sent: 0.0,
            due: None,
            held_progress: None,
            is_dropped: false,
            is_collapsed: false,
        })
    }

    /// Uses the elements for another message with the same glyph.
    pub fn assign(&mut self, message: &Message) {
        let mut class = format!("flight {}", term_class(self.glyph.term));
        if !matches!(message.endpoints, Endpoints::Link(..)) {
            class += " client-flight";
        }
        if message.content.reply {
            class += " reply";
        }
        if self.is_collapsed {
            class += " collapsed";
        }
        let _ = self.group.set_attribute("class", &class);
        let _ = self.group.set_attribute("data-kind", &message.content.kind);
        let _ = self
            .group
            .set_attribute("data-flight", &message.id.to_string());
        self.endpoints = message.endpoints;
        self.is_dropped = false;
        // A message that is already held when it first appears waits halfway along its path.
        self.held_progress = message.held.then_some(0.5);
        // `update` toggles the `unconfirmed` class only when `due` changes between `Some` and
        // `None`. That class was just cleared, so start from an arbitrary `Some`.
        self.due = Some(0.0);
    }

    /// Copies the message's current route and timing.
    pub fn update(&mut self, message: &Message, route: Route, now: f64) {
        // Freeze a message where it is when the user first holds it.
        self.held_progress = message
            .held
            .then(|| self.held_progress.unwrap_or_else(|| self.progress(now)));
        let due = message.due.map(|due| due as f64);
        if due.is_none() != self.due.is_none() {
            self.set_class("unconfirmed", due.is_none() && !message.held);
        }
        let direction = route.segment.start.direction(route.segment.end);
        // Rotate the tail only when the direction changes.
        if let Some(tail) = self.tail.as_ref().filter(|_| direction != self.direction) {
            self.direction = direction;
            let angle = direction.y.atan2(direction.x).to_degrees();
            let offset = -self.glyph.tail_offset(direction);
            let transform = format!("rotate({angle:.0}) translate({offset:.1} 0)");
            let _ = tail.set_attribute("transform", &transform);
        }
        self.route = route;
        self.sent = message.sent as f64;
        self.due = due;
    }

    pub fn set_class(&self, class: &str, on: bool) {
        let _ = self.group.class_list().toggle_with_force(class, on);
    }

    /// Sets or removes the tooltip.
    pub fn set_title(&self, text: Option<&str>) -> Option<()> {
        if let Ok(Some(old)) = self.group.query_selector("title") {
            old.remove();
        }
        let text = text?;
        let title = self
            .group
            .owner_document()?
            .create_element_ns(Some(SVG), "title")
            .ok()?;
        title.set_text_content(Some(text));
        self.group.append_child(&title).ok().map(drop)
    }

    /// Moves the elements off screen until they are reused.
    pub fn move_offscreen(&mut self) {
        self.move_to(OFFSCREEN);
        let _ = self.group.remove_attribute("data-flight");
        self.set_title(None);
    }

    pub fn remove(self) {
        self.mover.remove();
    }

    pub fn has_arrived(&self, now: f64) -> bool {
        self.due.is_some_and(|due| now > due)
    }

    /// Moves the sprite to its position at `now`.
    pub fn update_position(&mut self, now: f64, motion: Motion) {
        // Live views arrive too rarely to add or remove a sprite on time, so hide it outside its
        // flight.
        if motion.live && (now < self.sent || self.has_arrived(now)) {
            return self.move_to(OFFSCREEN);
        }
        let mut t = self.progress(now);
        if motion.reduced {
            // Snap to the middle of the current quarter of the path.
            t = (t * 4.0).floor().min(3.0) / 4.0 + 0.125;
        }
        let pose = self.route.pose(t);
        if std::mem::replace(&mut self.is_dropped, pose.is_dropped) != pose.is_dropped {
            self.set_class("dropped", pose.is_dropped);
        }
        self.move_to((pose.at.x as f32, pose.at.y as f32));
    }

    /// The area that it covers with its label. `None` for a heartbeat, which has no label, and
    /// while it is off screen.
    pub fn labeled_bounds(&self) -> Option<Rect> {
        let center = Point::from((f64::from(self.at.0), f64::from(self.at.1)));
        let bounds = Rect::centered(center, self.scale * self.glyph.width(), self.scale * HEIGHT);
        (self.glyph.shape != Shape::Dot && self.at != OFFSCREEN).then_some(bounds)
    }

    /// Whether its label fits between its two nodes.
    pub fn has_room(&self) -> bool {
        self.route.has_room
    }

    /// Switches between the labeled glyph and a small shape, which is drawn below all labeled ones.
    pub fn set_collapsed(&mut self, is_collapsed: bool) {
        if std::mem::replace(&mut self.is_collapsed, is_collapsed) == is_collapsed {
            return;
        }
        self.set_class("collapsed", is_collapsed);
        if let Some(root) = self.mover.parent_element() {
            let _ = if is_collapsed {
                root.prepend_with_node_1(&self.mover)
            } else {
                root.append_with_node_1(&self.mover)
            };
        }
    }

    fn move_to(&mut self, at: (f32, f32)) {
        if (at.0 - self.at.0).abs() + (at.1 - self.at.1).abs() > MIN_STEP {
            self.at = at;
            let _ = self.transform.set_translate(at.0, at.1);
        }
    }

    /// The fraction of the flight that is complete.
    fn progress(&self, now: f64) -> f64 {
        let elapsed = (now - self.sent).max(0.0);
        match (self.held_progress, self.due) {
            (Some(t), _) => t,
            (None, Some(due)) => (elapsed / (due - self.sent).max(1.0)).min(1.0),
            (None, None) => {
                // No arrival has been reported yet, so the message slows down and never reaches the
                // receiver.
                UNCONFIRMED_REACH * (1.0 - f64::exp(-elapsed / UNCONFIRMED_TIME_CONSTANT))
            }
        }
    }
}
