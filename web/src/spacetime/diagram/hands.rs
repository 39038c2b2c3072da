//! What a person does with the diagram: points, drags the present, clicks, zooms, searches.

use super::super::search::{Hit, Search};
use super::super::thing::Thing;
use super::{HIGHEST, Open, SCALES};
use crate::action::{Action, Selection};
use crate::message::Message;

impl Open {
    /// Something is pointed at in another view, or nothing.
    pub fn point_at(&mut self, thing: Option<Thing>) {
        self.pointed = thing;
    }

    /// A place in its own pixels.
    fn at(&self, (x, y): (f64, f64)) -> (f64, f64) {
        (x / self.unit, y / self.unit)
    }

    /// The pointer is at this place.
    pub fn hover(&mut self, at: (f64, f64)) {
        let at = self.at(at);
        let film = self.film.as_ref();
        self.pointed = film.and_then(|film| self.scene(film).under(at));
    }

    /// Whether the line of the present is at this height.
    #[must_use]
    pub fn is_present(&self, y: f64) -> bool {
        let film = self.film.as_ref();
        let place = film.map(|film| film.axis.place(self.now as f64) - self.top);
        place.is_some_and(|place| (place - y / self.unit).abs() < 6.0)
    }

    /// The pointer goes down; from now on it may drag the moment shown.
    pub fn press(&mut self, drags: bool) {
        (self.dragged, self.travelled) = (drags, false);
    }

    /// It is let go.
    pub fn release(&mut self) {
        self.dragged = false;
    }

    /// The moment at a height, to which it is dragged.
    pub fn travel(&mut self, y: f64) -> Option<u64> {
        self.travelled = true;
        self.moment(y)
    }

    /// Whether it is being dragged.
    #[must_use]
    pub fn is_dragged(&self) -> bool {
        self.dragged
    }

    /// The moment at a height, within the recorded run.
    fn moment(&self, y: f64) -> Option<u64> {
        let film = self.film.as_ref()?;
        let time = film.axis.time(self.top + y / self.unit);
        Some(time.min(film.timeline.end_time))
    }

    /// What a click at this place asks for.
    #[must_use]
    pub fn click(&self, at: (f64, f64)) -> Vec<Action> {
        let Some(film) = self.film.as_ref().filter(|_| !self.travelled) else {
            return Vec::new();
        };
        let thing = self.scene(film).under(self.at(at));
        let time = self.moment(at.1).unwrap_or_default();
        match thing {
            Some(thing) => self.go(thing, Some(time)),
            None => vec![Action::SeekTime(time)],
        }
    }

    /// Selects a thing and goes to its moment. A message is shown where it was at the given time, or half
    /// of its way.
    #[must_use]
    pub fn go(&self, thing: Thing, time: Option<u64>) -> Vec<Action> {
        let Some(film) = &self.film else {
            return Vec::new();
        };
        let node_of = |replica| crate::replicas::shown().node(replica);
        let select = |selection| vec![Action::Play(false), Action::Select(selection)];
        match thing {
            Thing::Message(id) => {
                let Some(passage) = film.messages.get(id) else {
                    return Vec::new();
                };
                let sent = Message::from(&passage.sent).sent;
                let last = passage
                    .end
                    .map_or(film.timeline.end_time, |end| end.time - 1);
                let time = time.unwrap_or(u64::midpoint(sent, last));
                let time = time.clamp(sent, last.max(sent));
                let mut all = vec![Action::SeekTime(time)];
                all.extend(select(Selection::Message(id)));
                all
            }
            Thing::Event(step) => {
                let mut events = film.messages.events();
                let event = events.find(|event| event.step == step);
                let mut all = vec![Action::Seek(step)];
                all.extend(
                    event.map(|event| Action::Select(Selection::Node(node_of(event.event.node.0)))),
                );
                all
            }
            Thing::Node(node) => {
                let mut all: Vec<Action> = time.map(Action::SeekTime).into_iter().collect();
                all.push(Action::Select(Selection::Node(node_of(node))));
                all
            }
            Thing::Entry { node, index } => select(Selection::Entry {
                node: node_of(node),
                index,
            }),
        }
    }

    /// Shows more detail (above 1) or less.
    pub fn zoom(&mut self, by: f64) {
        let height = self.film.as_ref().map_or(0.0, |film| film.axis.height());
        if height * by < HIGHEST {
            self.scale = (self.scale * by).clamp(SCALES.0, SCALES.1);
        }
    }

    /// Marks the events that contain these words.
    pub fn search(&mut self, text: &str) {
        self.search = Search::new(text);
        self.stale = true;
        if let Some(film) = &self.film {
            self.count(film);
        }
    }

    /// The next place found, or the previous one.
    #[must_use]
    pub fn found(&self, forward: bool) -> Option<Hit> {
        self.search.from(self.film.as_ref()?.position, forward)
    }
}
