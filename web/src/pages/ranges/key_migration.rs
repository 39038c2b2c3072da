//! Controls for splitting, merging and removing ranges, and the progress of the key migration.

use super::{RangesProps, Section};
use crate::base::text::t;
use crate::model::action::Action;
use crate::source::ranges::Scene;
use crate::source::ranges::changes::{merge, split};
use crate::source::ranges::labels::action_label;
use raftwerk_sim::ranges::Event;
use raftwerk_wire::ranges::{KeyRange, MigrationEvent, MigrationPhase, RangeChange};
use yew::prelude::*;

impl Scene {
    /// The ranges to draw on the ring. A new range appears as soon as keys are being copied to it.
    pub(super) fn ranges_on_ring(&self) -> Vec<KeyRange> {
        let mut map = self.view.map.clone();
        // A split's new range enters the map only when ownership of the keys switches to it. To
        // draw the range earlier, apply that switch to a copy of the map. The counts do not affect
        // the ring.
        let switch = MigrationEvent::Switch {
            keys: 0,
            revision: 0,
        };
        // Until the switch, a new range owns no keys, and so waits in `unrouted_range`.
        let copies_to_new_range = self
            .copying()
            .is_some_and(|migration| migration.unrouted_range.is_some());
        if copies_to_new_range && let Some(decision) = map.migration_decision(switch) {
            map.apply(&decision);
        }
        map.ranges
    }
}

impl RangesProps {
    fn allows_changes(&self) -> bool {
        self.is_editable && self.section == Section::All
    }

    /// A range's Split, Merge and Remove buttons. Merge targets the preceding range, or else the
    /// following one.
    pub(super) fn range_buttons(&self, range: &KeyRange) -> Option<Html> {
        let map = &self.scene.view.map;
        let name = &range.name;
        // A range that is not in the map yet exists only as the target of the current migration.
        map.named(name).filter(|_| self.allows_changes())?;
        // An empty `to` means that the range has no upper bound, so nothing follows it.
        let is_adjacent =
            |first: &KeyRange, next: &KeyRange| !first.to.is_empty() && first.to == next.from;
        let mut others = map.ranges.iter();
        let neighbor = others.find(|other| is_adjacent(other, range) || is_adjacent(range, other));
        // A split names its new range after this one, plus a unique number. Splitting "carts"
        // gives "carts-2" at first, and every key migration in the cluster raises the number.
        const FIRST_SUFFIX: u64 = 2;
        let stem = name.split('-').next()?;
        let new_name = format!("{stem}-{}", FIRST_SUFFIX + map.migration_count);
        let remove = Event::Change(RangeChange::Remove { name: name.clone() });
        let mut buttons =
            vec![self.change_button("Split", t!("ranges.split"), split(name, None, &new_name))];
        if let Some(other) = neighbor {
            buttons.push(self.change_button("Merge", t!("ranges.merge"), merge(name, &other.name)));
        }
        buttons.push(self.change_button("Remove", t!("ranges.remove"), remove));
        let title = t!("ranges.migration-hint");
        Some(html! { <span class="changes" {title}>{ for buttons }</span> })
    }

    /// The progress bar of the current key migration.
    pub(super) fn migration_progress(&self) -> Option<Html> {
        let map = &self.scene.view.map;
        let migration = map.migration.as_ref()?;
        let phase_label = match migration.phase {
            MigrationPhase::Copying => t!("ranges.copying"),
            MigrationPhase::Switched => t!("ranges.finishing"),
            MigrationPhase::Aborting => t!("ranges.aborting"),
        };
        let source = map.name_of(migration.source);
        let target = map.name_of(migration.target);
        Some(html! {
            <p id="hand-over" class="changes">
                { format!("{phase_label}: {source} \u{2192} {target}") }
                <progress aria-label={phase_label} max={migration.keys.max(1).to_string()} value={migration.copied.to_string()} />
                if self.allows_changes() && migration.phase == MigrationPhase::Copying {
                    { self.change_button("Abort", t!("ranges.abort"), Event::Change(RangeChange::Abort {})) }
                }
            </p>
        })
    }

    fn change_button(&self, id: &'static str, label: &str, event: Event) -> Html {
        let title = action_label(&event);
        html! {
            <button class="quiet" data-do={id} {title} onclick={self.click(Action::ChangeRanges(event))}>
                { label }</button>
        }
    }
}
