//! Everything that moves between two events: messages and election timers.
//!
//! Yew renders once per event. This layer writes positions directly to the DOM on every animation
//! frame, and creates no elements between events.

mod crowding;
mod labels;

use super::geometry::Geometry;
use super::glyph::{Glyph, Shape};
use super::route::{Route, blocked_path};
use super::sprite::{Motion, Sprite};
use crate::model::message::{self, Endpoints, Message};
use crowding::Occupied;
use labels::Label;
use raftwerk_wire::view::ClusterView;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use web_sys::Element;

/// A healthy cluster has far fewer messages in flight.
const MAX_SPRITES: usize = 600;
/// The number of unused sprites that are kept for reuse.
const MAX_POOLED: usize = 256;
/// A timer's ring is redrawn only after it has changed by at least this fraction.
const MIN_TIMER_STEP: f64 = 0.003;
/// A real node's election timer is drawn as elapsing only beyond this fraction of its timeout.
/// Regular heartbeats keep it below that.
const OVERDUE_FRACTION: f64 = 0.5;
/// With more nodes than this, the links are too close together for long labels.
const MAX_NODES_FOR_LONG_LABELS: usize = 5;

/// How often an animation must be drawn.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FrameRate {
    /// Enough for heartbeats, which have no text to read.
    Low,
    Full,
}

/// The ring that shows a node's election timer.
struct Timer {
    node: u64,
    element: Element,
    /// When the timer was last reset, on the node's clock.
    started: f64,
    deadline: f64,
    /// The node's clock minus the view's clock.
    clock_offset: f64,
    /// Set for a live node, whose ring shows the reported fraction instead of advancing.
    fixed_fraction: Option<f64>,
    /// The elapsed fraction that the ring shows. `None` until it is first drawn.
    drawn_fraction: Option<f64>,
}

#[derive(Default)]
pub struct Layer {
    root: Option<Element>,
    /// The messages on screen, by message ID.
    sprites: BTreeMap<u64, Sprite>,
    /// Unused sprites that are kept for reuse, least recently used first.
    pool: VecDeque<Sprite>,
    timers: Vec<Timer>,
    labels: Vec<Label>,
    /// The scale of all sprites.
    scale: f64,
    motion: Motion,
    selected: Option<u64>,
    hovered: Option<u64>,
    /// Incremented by each `sync`, to find the sprites whose message is gone.
    generation: u64,
    now: f64,
}

impl Layer {
    /// Updates the messages and timers after a render.
    pub fn sync(&mut self, root: &Element, view: &ClusterView, geometry: &Geometry) {
        let scale = geometry.message_scale();
        // Sprites are built for one root element and one size, so discard them if either changes.
        // An empty stage would keep those of the previous cluster.
        if scale != self.scale || self.root.as_ref() != Some(root) || view.nodes.is_empty() {
            self.root = Some(root.clone());
            self.scale = scale;
            let sprites = std::mem::take(&mut self.sprites).into_values();
            sprites.chain(self.pool.drain(..)).for_each(Sprite::remove);
        }
        self.generation += 1;
        // The number of messages that have been lined up on each clogged link so far.
        let mut queues =
            BTreeMap::from_iter(view.clogs.iter().map(|clog| ((clog.from, clog.to), 0)));
        let mut messages = Vec::from_iter(message::all(view).take(MAX_SPRITES));
        // Do not draw a client response whose outcome is unknown, because no real response arrived.
        // The client's status box reports that outcome.
        messages.retain(|message| {
            !matches!(message.endpoints, Endpoints::Response(..))
                || message.content.accepted.is_some()
        });
        // Messages that a node sends across a partition at the same time share one path, so draw
        // only the slowest of them.
        messages.sort_by_key(|message| Reverse(message.due));
        let mut seen = Vec::new();
        messages.retain(|message| {
            let Some(path) = blocked_path(message, geometry) else {
                return true;
            };
            let is_first = !seen.contains(&(path, message.sent));
            seen.push((path, message.sent));
            is_first || self.selected == Some(message.id)
        });
        messages.sort_by_key(|message| message.id);
        let glyphs = messages
            .iter()
            .map(|message| fitting_glyph(message, view, geometry));
        let glyphs = Vec::from_iter(glyphs);
        // The directions of links, as (sender, receiver), in which a labeled message travels.
        let busy_links = messages.iter().zip(&glyphs);
        let busy_links = BTreeSet::from_iter(
            busy_links.filter_map(|(message, glyph)| labeled_link(message, glyph)),
        );
        for (message, glyph) in messages.iter().zip(glyphs) {
            let Some(mut route) = Route::new(message, &glyph, view, geometry, &mut queues) else {
                continue;
            };
            let meets_oncoming = labeled_link(message, &glyph)
                .is_some_and(|(from, to)| busy_links.contains(&(to, from)));
            if meets_oncoming && route.has_room && blocked_path(message, geometry).is_none() {
                route.keep_right(glyph.size(geometry));
            }
            self.sync_message(root, message, glyph, route);
        }
        // Recycle the sprites of messages that are no longer in flight.
        for (id, sprite) in std::mem::take(&mut self.sprites) {
            if sprite.generation == self.generation {
                self.sprites.insert(id, sprite);
            } else {
                self.recycle(sprite);
            }
        }
        self.sync_timers(root, view);
        self.labels = Label::find_all(root, geometry);
        self.update_positions(self.now);
    }

    /// Sets the time at which the next [`Layer::sync`] places everything.
    pub fn set_now(&mut self, now: f64) {
        self.now = now;
    }

    /// Whether a real cluster is shown.
    pub fn set_live(&mut self, live: bool) {
        self.motion.live = live;
    }

    pub fn set_reduced_motion(&mut self, reduced: bool) {
        self.motion.reduced = reduced;
    }

    /// Gives the message under the pointer a tooltip.
    pub fn hover(&mut self, message: Option<&Message>) {
        if let Some(sprite) = self.hovered.and_then(|id| self.sprites.get(&id)) {
            sprite.set_title(None);
        }
        self.hovered = message.map(|message| message.id);
        if let Some(sprite) = self.hovered.and_then(|id| self.sprites.get(&id)) {
            sprite.set_title(message.map(Message::line).as_deref());
        }
    }

    pub fn select(&mut self, message: Option<u64>) {
        for (id, on) in [(self.selected, false), (message, true)] {
            if let Some(sprite) = id.and_then(|id| self.sprites.get(&id)) {
                sprite.set_class("chosen", on);
            }
        }
        self.selected = message;
    }

    /// Updates a message's sprite, taking one from the pool or creating one if necessary.
    fn sync_message(
        &mut self,
        root: &Element,
        message: &Message,
        glyph: Glyph,
        route: Route,
    ) -> Option<()> {
        let mut sprite = match self.sprites.remove(&message.id) {
            Some(sprite) if sprite.endpoints == message.endpoints && sprite.glyph == glyph => {
                sprite
            }
            // After a rewind, a different message may have the same ID.
            stale => {
                if let Some(stale) = stale {
                    self.recycle(stale);
                }
                let mut sprite = match self.pool.iter().rposition(|pooled| pooled.glyph == glyph) {
                    Some(at) => self.pool.remove(at)?,
                    None => Sprite::new(glyph, route, root, self.scale)?,
                };
                sprite.assign(message);
                sprite.set_class("chosen", self.selected == Some(message.id));
                sprite
            }
        };
        sprite.generation = self.generation;
        sprite.update(message, route, self.now);
        self.sprites.insert(message.id, sprite);
        Some(())
    }

    fn recycle(&mut self, mut sprite: Sprite) {
        sprite.move_offscreen();
        self.pool.push_back(sprite);
        if self.pool.len() > MAX_POOLED
            && let Some(oldest) = self.pool.pop_front()
        {
            oldest.remove();
        }
    }

    fn sync_timers(&mut self, root: &Element, view: &ClusterView) {
        let mut previous = std::mem::take(&mut self.timers);
        // Yew may have replaced an element.
        previous.retain(|timer| timer.element.is_connected());
        for card in &view.nodes {
            let Some((clock, deadline)) = card
                .view
                .as_ref()
                .and_then(|node| Some((node.clock, node.election?)))
            else {
                continue;
            };
            let existing = previous.iter().position(|timer| timer.node == card.id);
            let existing = existing.map(|at| previous.swap_remove(at));
            let Some(mut timer) = existing.or_else(|| Timer::find(root, card.id)) else {
                continue;
            };
            // The node reported `clock` a while ago, and `card.age` is the time since then.
            timer.clock_offset = clock as f64 + card.age as f64 - view.now as f64;
            timer.started = deadline.set as f64;
            timer.deadline = deadline.due as f64;
            // A live timer is reset many times between two reports, so the UI must not advance it.
            // Its ring stays full unless the report shows that heartbeats are overdue.
            let reported = timer.elapsed(clock as f64);
            timer.fixed_fraction = self.motion.live.then_some(if reported >= OVERDUE_FRACTION {
                reported
            } else {
                0.0
            });
            self.timers.push(timer);
        }
    }

    /// Moves everything to its position at `now`.
    pub fn update_positions(&mut self, now: f64) {
        self.now = now;
        for timer in &mut self.timers {
            let elapsed = timer
                .fixed_fraction
                .unwrap_or(timer.elapsed(now + timer.clock_offset));
            let has_changed = |drawn: f64| (elapsed - drawn).abs() >= MIN_TIMER_STEP;
            if timer.drawn_fraction.is_none_or(has_changed) {
                timer.drawn_fraction = Some(elapsed);
                let _ = timer
                    .element
                    .set_attribute("stroke-dashoffset", &format!("{:.3}", elapsed));
            }
        }
        for sprite in self.sprites.values_mut() {
            sprite.update_position(now, self.motion);
        }
        let occupied = self.collapse_crowded();
        for label in &mut self.labels {
            label.update(occupied.text_areas());
        }
    }

    /// Drops the label of each message that would cover a node or another message. Returns the
    /// space that the remaining labeled messages take.
    fn collapse_crowded(&mut self) -> Occupied {
        // Messages claim space in this order: the selected one, those still traveling, and dropped
        // ones. Within each class, the oldest comes first.
        let selected = self.selected;
        let mut sprites = Vec::from_iter(&mut self.sprites);
        sprites.sort_by_key(|(id, sprite)| (selected != Some(**id), sprite.is_dropped));
        let mut occupied = Occupied::default();
        for (_, sprite) in sprites {
            if let Some(bounds) = sprite.labeled_bounds() {
                let keeps_label = sprite.has_room() && occupied.try_claim(bounds);
                sprite.set_collapsed(!keeps_label);
            }
        }
        occupied
    }

    /// The frame rate that the messages need. `None` if all have arrived, or the stage is closed.
    #[must_use]
    pub fn frame_rate(&self) -> Option<FrameRate> {
        self.root.as_ref().filter(|root| root.is_connected())?;
        let moving = self
            .sprites
            .values()
            .filter(|sprite| !sprite.has_arrived(self.now));
        let rates = moving.map(|sprite| match sprite.glyph.shape {
            Shape::Dot => FrameRate::Low,
            _ => FrameRate::Full,
        });
        rates.max()
    }

    /// The number of messages on the stage.
    #[must_use]
    pub fn drawn(&self) -> usize {
        self.sprites.len()
    }
}

/// A message's glyph, with a long label ("RequestVote") or a short one ("vote?").
///
/// The long label must fit on every link of the hub, the node that broadcasts the request or
/// collects the responses, so that all messages of one broadcast look alike. If a partition stops
/// the message, the label must also fit on its shortened path.
fn fitting_glyph(message: &Message, view: &ClusterView, geometry: &Geometry) -> Glyph {
    let is_crowded =
        geometry.message_scale() < 1.0 || geometry.slots.len() > MAX_NODES_FOR_LONG_LABELS;
    // On a crowded stage, this first attempt already has the short label.
    let glyph = Glyph::of(message, view, is_crowded);
    let hub = match message.endpoints {
        Endpoints::Link(_, to) if message.content.reply => to,
        Endpoints::Link(from, _) => from,
        _ => return glyph,
    };
    let size = glyph.size(geometry);
    let mut peers = geometry.slots.iter().filter(|slot| slot.id != hub);
    let fits_links = peers.all(|peer| geometry.has_room(Endpoints::Link(hub, peer.id), size));
    let (width, _) = size;
    let fits_path = blocked_path(message, geometry).is_none_or(|path| width <= path.length());
    if is_crowded || fits_links && fits_path {
        return glyph;
    }
    let short_labels = true;
    Glyph::of(message, view, short_labels)
}

/// The sender and receiver of a message between nodes, unless it is drawn as a dot.
fn labeled_link(message: &Message, glyph: &Glyph) -> Option<(u64, u64)> {
    match message.endpoints {
        Endpoints::Link(from, to) if glyph.shape != Shape::Dot => Some((from, to)),
        _ => None,
    }
}

impl Timer {
    /// The fraction of the timeout that has elapsed, given the node's clock.
    fn elapsed(&self, clock: f64) -> f64 {
        ((clock - self.started) / (self.deadline - self.started).max(1.0)).clamp(0.0, 1.0)
    }

    /// Finds a node's timer ring. Searches only this layer's stage, because the introductory page
    /// has several.
    fn find(layer: &Element, node: u64) -> Option<Timer> {
        let selector = format!("[data-ring='{node}']");
        Some(Timer {
            node,
            element: layer.parent_element()?.query_selector(&selector).ok()??,
            started: 0.0,
            deadline: 0.0,
            clock_offset: 0.0,
            fixed_fraction: None,
            drawn_fraction: None,
        })
    }
}
