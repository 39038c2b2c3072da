//! A sentence in which each name has the colour of the thing in the picture.

use super::names::find;
use super::{Look, Name};
use crate::palette::term_class;
use raftwerk_wire::view::ClusterView;
use yew::prelude::*;

impl Look {
    /// The text, to be put into a paragraph; `view` is the picture that stands beside it.
    pub fn sentence(&self, text: &str, view: &ClusterView) -> Html {
        let (mut parts, mut done) = (Vec::new(), 0);
        let mut seen = Vec::new();
        for (place, name) in find(text) {
            // Coloring every repetition would make the caption hard to read.
            if seen.contains(&name) {
                continue;
            }
            seen.push(name.clone());
            let (kind, tone) = self.colour(&name, view);
            parts.push(Html::from(&text[done..place.start]));
            done = place.end;
            parts.push(html! {
                <span class={classes!("thing", tone)} data-names={kind}>{ &text[place] }</span>
            });
        }
        parts.push(Html::from(&text[done..]));
        parts.into_iter().collect()
    }

    /// What kind of thing a name is, and the class that colours the thing itself.
    fn colour(&self, name: &Name, view: &ClusterView) -> (&'static str, &'static str) {
        match name {
            Name::Node(id) => {
                let card = view.nodes.iter().find(|card| card.id == *id);
                ("node", card.map_or("tone-empty", |card| self.tone(card)))
            }
            Name::Client(_) => ("client", "tone-empty"),
            Name::Value(pair) => ("value", super::value_tone(pair)),
            Name::Leader => ("leader", "tone-leader"),
            Name::Term(term) => ("term", term_class(*term)),
            Name::Index(_) => ("index", "tone-index"),
            Name::Majority => ("majority", "tone-majority"),
            Name::Timer => ("timer", ""),
        }
    }
}
