//! Splitting, merging and removing ranges: the controls, and how far the hand-over is.

use super::labels::action_label;
use super::{Board, Portion, Scene};
use crate::action::Action;
use crate::text::t;
use raftwerk_sim::ranges::Event;
use raftwerk_wire::ranges::{HandOver, KeyRange, Phase, Progress, RangeChange};
use yew::prelude::*;

/// Splits a range: at a key, or in the middle.
pub fn split(name: &str, at: Option<&str>, new: &str) -> Event {
    Event::Change(RangeChange::Split {
        name: name.into(),
        at: at.map(str::to_string),
        to: None,
        new: new.into(),
    })
}

/// Makes a range out of keys of `main`.
pub fn split_main(new: &str, from: &str, to: &str) -> Event {
    Event::Change(RangeChange::Split {
        name: raftwerk_wire::ranges::MAIN.into(),
        at: Some(from.into()),
        to: Some(to.into()),
        new: new.into(),
    })
}

/// Merges a range into its neighbour.
pub fn merge(name: &str, into: &str) -> Event {
    let (name, into) = (name.into(), into.into());
    Event::Change(RangeChange::Merge { name, into })
}

impl Scene {
    /// The hand-over whose keys are on their way.
    pub(super) fn copying(&self) -> Option<&HandOver> {
        let state = self.view.map.hand_over.as_deref();
        state.filter(|state| state.phase == Phase::Copying)
    }

    /// The ranges on the ring. A new one has its arc as soon as keys travel to it.
    pub(super) fn ranges_on_ring(&self) -> Vec<KeyRange> {
        let mut map = self.view.map.clone();
        let switch = Progress::Switch {
            keys: 0,
            revision: 0,
        };
        if self.copying().is_some_and(|state| state.spare.is_some())
            && let Some(decision) = map.record(switch)
        {
            map.apply(&decision);
        }
        map.ranges
    }
}

impl Board {
    fn offers_changes(&self) -> bool {
        self.is_open && self.portion == Portion::All
    }

    /// What can be done to a range. It is merged into the neighbour before it, or else the one after it.
    pub(super) fn changes_of(&self, range: &KeyRange) -> Option<Html> {
        let (map, name) = (&self.scene.view.map, &range.name);
        // A range without an interval is only a part of the hand-over in progress.
        map.named(name).filter(|_| self.offers_changes())?;
        let touch = |one: &KeyRange, next: &KeyRange| !one.to.is_empty() && one.to == next.from;
        let mut others = map.ranges.iter();
        let neighbour = others.find(|other| touch(other, range) || touch(range, other));
        let stem = name.split('-').next()?;
        let new = format!("{stem}-{}", map.hand_overs + 2);
        let remove = Event::Change(RangeChange::Remove { name: name.clone() });
        let mut buttons = vec![self.change("Split", t!("ranges.split"), split(name, None, &new))];
        if let Some(other) = neighbour {
            buttons.push(self.change("Merge", t!("ranges.merge"), merge(name, &other.name)));
        }
        buttons.push(self.change("Remove", t!("ranges.remove"), remove));
        let title = t!("ranges.migration-hint");
        Some(html! { <span class="changes" {title}>{ for buttons }</span> })
    }

    /// The hand-over in progress.
    pub(super) fn hand_over(&self) -> Option<Html> {
        let map = &self.scene.view.map;
        let state = map.hand_over.as_ref()?;
        let what = match state.phase {
            Phase::Copying => t!("ranges.copying"),
            Phase::Switched => t!("ranges.finishing"),
            Phase::Aborting => t!("ranges.aborting"),
        };
        let (source, target) = (map.name_of(state.source), map.name_of(state.target));
        Some(html! {
            <p id="hand-over" class="changes">
                { format!("{what}: {source} \u{2192} {target}") }
                <progress aria-label={what} max={state.keys.max(1).to_string()} value={state.copied.to_string()} />
                if self.offers_changes() && state.phase == Phase::Copying {
                    { self.change("Abort", t!("ranges.abort"), Event::Change(RangeChange::Abort {})) }
                }
            </p>
        })
    }

    fn change(&self, id: &'static str, label: &str, event: Event) -> Html {
        let title = action_label(&event);
        html! {
            <button class="quiet" data-do={id} {title} onclick={self.click(Action::Cluster(event))}>
                { label }</button>
        }
    }
}
