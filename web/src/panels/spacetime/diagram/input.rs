//! User input on the diagram: hovering, dragging the playhead, clicking, zooming and searching.

use super::super::search::{Hit, Search};
use super::super::target::HitTarget;
use super::{DiagramState, MAX_HEIGHT, SCALE_RANGE};
use crate::model::action::{Action, Selection};
use crate::model::message::Message;

impl DiagramState {
    /// Sets the item that is hovered in another view.
    pub fn set_hovered(&mut self, target: Option<HitTarget>) {
        self.hovered = target;
    }

    /// Converts CSS pixels to diagram units.
    fn in_diagram_units(&self, (x, y): (f64, f64)) -> (f64, f64) {
        (x / self.unit, y / self.unit)
    }

    /// Updates the hovered item from the pointer's position.
    pub fn hover(&mut self, at: (f64, f64)) {
        let at = self.in_diagram_units(at);
        let branch = self.branch.as_ref();
        self.hovered = branch.and_then(|branch| self.scene(branch).hit_test(at));
    }

    /// Whether `y` is close enough to the playhead line to grab it.
    #[must_use]
    pub fn is_on_playhead(&self, y: f64) -> bool {
        let branch = self.branch.as_ref();
        let playhead = branch.map(|branch| branch.axis.position(self.now as f64) - self.top);
        playhead.is_some_and(|playhead| (playhead - y / self.unit).abs() < 6.0)
    }

    /// Handles a pointer press, which may start dragging the playhead.
    pub fn press(&mut self, starts_drag: bool) {
        self.is_dragging_playhead = starts_drag;
        self.has_seeked = false;
    }

    /// Ends a drag.
    pub fn release(&mut self) {
        self.is_dragging_playhead = false;
    }

    /// The time to seek to when the playhead is dragged to `y`.
    pub fn drag_to(&mut self, y: f64) -> Option<u64> {
        self.has_seeked = true;
        self.time_at(y)
    }

    /// Whether the playhead is being dragged.
    #[must_use]
    pub fn is_dragged(&self) -> bool {
        self.is_dragging_playhead
    }

    /// The time at `y`, clamped to the recorded run.
    fn time_at(&self, y: f64) -> Option<u64> {
        let branch = self.branch.as_ref()?;
        let time = branch.axis.time(self.top + y / self.unit);
        Some(time.min(branch.timeline.end_time))
    }

    /// The actions for a click: select the item under it, or seek to its time.
    #[must_use]
    pub fn click(&self, at: (f64, f64)) -> Vec<Action> {
        let Some(branch) = self.branch.as_ref().filter(|_| !self.has_seeked) else {
            return Vec::new();
        };
        let target = self.scene(branch).hit_test(self.in_diagram_units(at));
        let time = self.time_at(at.1).unwrap_or_default();
        match target {
            Some(target) => self.actions_for(target, Some(time)),
            None => vec![Action::SeekTime(time)],
        }
    }

    /// The actions that select an item and seek to it. A message is shown at `time`, or halfway
    /// through its flight.
    #[must_use]
    pub fn actions_for(&self, target: HitTarget, time: Option<u64>) -> Vec<Action> {
        let Some(branch) = &self.branch else {
            return Vec::new();
        };
        // In a sharded cluster, the diagram uses the IDs of one Raft group's replicas, but the
        // selection uses the IDs of the nodes that host them.
        let node_of = |replica| branch.replicas.node(replica);
        let select = |selection| vec![Action::Play(false), Action::Select(selection)];
        match target {
            HitTarget::Message(id) => {
                let Some(traced) = branch.messages.get(id) else {
                    return Vec::new();
                };
                // Seek to a time at which the message is in flight, so that the stage shows it.
                let sent = Message::from(&traced.message).sent;
                // The last moment in flight: just before delivery or loss, or else the end of the run.
                let last = traced
                    .outcome
                    .map_or(branch.timeline.end_time, |end| end.time - 1);
                let time = time.unwrap_or(u64::midpoint(sent, last));
                let time = time.clamp(sent, last.max(sent));
                let mut actions = vec![Action::SeekTime(time)];
                actions.extend(select(Selection::Message(id)));
                actions
            }
            HitTarget::Event(step) => {
                let mut events = branch.messages.events();
                let event = events.find(|event| event.step == step);
                let mut actions = vec![Action::Seek(step)];
                actions.extend(
                    event.map(|event| Action::Select(Selection::Node(node_of(event.event.node.0)))),
                );
                actions
            }
            HitTarget::Node(node) => {
                let mut actions: Vec<Action> = time.map(Action::SeekTime).into_iter().collect();
                actions.push(Action::Select(Selection::Node(node_of(node))));
                actions
            }
            HitTarget::Entry { node, index } => select(Selection::Entry {
                node: node_of(node),
                index,
            }),
        }
    }

    /// Zooms in if `factor` is above 1, and out otherwise.
    pub fn zoom(&mut self, factor: f64) {
        let height = self
            .branch
            .as_ref()
            .map_or(0.0, |branch| branch.axis.height());
        if height * factor < MAX_HEIGHT {
            self.scale = (self.scale * factor).clamp(SCALE_RANGE.0, SCALE_RANGE.1);
        }
    }

    /// Starts a search for events that contain all words of `text`.
    pub fn search(&mut self, text: &str) {
        self.search = Search::new(text);
        self.needs_redraw = true;
        if let Some(branch) = &self.branch {
            self.update_hit_count(branch);
        }
    }

    /// The next or previous search hit, relative to the current position.
    #[must_use]
    pub fn next_hit(&self, forward: bool) -> Option<Hit> {
        self.search
            .next_hit(self.branch.as_ref()?.position, forward)
    }
}
