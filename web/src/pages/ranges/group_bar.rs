//! The heading of the logs: the selected group, the buttons that act on it, and the progress of a key
//! migration.

use super::RangesProps;
use crate::base::text::t;
use crate::base::units::format_size;
use crate::model::action::Action;
use crate::model::display::truncate;
use crate::source::ranges::changes::{merge_with_neighbor, split};
use crate::source::ranges::group::Group;
use crate::source::ranges::labels::action_label;
use crate::widgets::dropdown::Dropdown;
use raftwerk_sim::ranges::Event;
use raftwerk_wire::ranges::{KeyRange, MigrationPhase, RangeChange};
use yew::prelude::*;

const MAX_BOUND_CHARS: usize = 24;

#[function_component]
pub fn GroupBar(props: &RangesProps) -> Html {
    let scene = &props.scene;
    let Some(group) = scene.group(scene.selected) else {
        return html! {};
    };
    let option = |group: &Group| (group.name.clone(), group.name.clone());
    let options = Vec::from_iter(scene.groups.iter().map(option));
    let on_change = props.dispatch.reform(Action::SelectGroup);
    let range = scene
        .view
        .map
        .named(&group.name)
        .filter(|_| props.is_editable && scene.view.map.migration.is_none());
    let summary = props.summary(group);
    html! {
        <div class="group-bar">
            <label><span>{ t!("ranges.logs-of") }</span><Dropdown id="group" {options} current={group.name.clone()} {on_change} /></label>
            <div class="changes">
                { for range.and_then(|range| props.range_buttons(range)) }
                <button id="group-open" title={t!("ranges.open-hint")} onclick={props.click(Action::ShowGroup(group.name.clone()))}>{ t!("ranges.open") }</button>
            </div>
            if let Some(progress) = props.migration_progress() {
                { progress }
            } else {
                <p id="group-summary" class="soft" title={summary.clone()}>{ summary }</p>
            }
        </div>
    }
}

impl RangesProps {
    /// Summarizes a group's key bounds and size.
    pub(super) fn summary(&self, group: &Group) -> String {
        let scene = &self.scene;
        let mut facts = vec![match scene.view.map.group(group.id) {
            Some(range) => {
                let from = truncate(&range.from, MAX_BOUND_CHARS);
                let to = truncate(&range.to, MAX_BOUND_CHARS);
                let key = t!("ranges.any-key");
                match (from.is_empty(), to.is_empty()) {
                    (true, true) => t!("ranges.all-keys").to_string(),
                    (true, false) => format!("{key} < {to}"),
                    (false, true) => format!("{from} \u{2264} {key}"),
                    (false, false) => format!("{from} \u{2264} {key} < {to}"),
                }
            }
            None => t!("ranges.other-keys").to_string(),
        }];
        // A live server measures size and load. The simulator only counts keys.
        if let Some(stats) = scene.stats.iter().find(|stats| stats.name == group.name) {
            facts.extend([
                t!("ranges.key-count", count = stats.keys),
                format_size(stats.bytes),
            ]);
            facts.push(t!("ranges.write-rate", count = stats.writes));
            if !stats.problem_summary.is_empty() {
                facts.push(stats.problem_summary.clone() + " " + &stats.remedy);
            }
        } else if let Some(report) = scene.view.report(group.id) {
            facts.push(t!("ranges.key-count", count = report.keys));
        }
        facts.join(" \u{b7} ")
    }

    /// A range's Split, Merge and Remove buttons.
    fn range_buttons(&self, range: &KeyRange) -> Option<Html> {
        let map = &self.scene.view.map;
        let name = &range.name;
        // Splitting "carts" gives "carts-2", or the next number that is free.
        let stem = name.split('-').next()?;
        let mut names = (2..=map.ranges.len() + 2).map(|number| format!("{stem}-{number}"));
        let new_name = names.find(|name| map.named(name).is_none())?;
        let remove = Event::Change(RangeChange::Remove { name: name.clone() });
        let mut buttons =
            vec![self.change_button("Split", t!("ranges.split"), split(name, None, &new_name))];
        if let Some(merge) = merge_with_neighbor(map, name) {
            buttons.push(self.change_button("Merge", t!("ranges.merge"), merge));
        }
        buttons.push(self.change_button("Remove", t!("ranges.remove"), remove));
        Some(Html::from_iter(buttons))
    }

    /// The progress bar of the current key migration.
    fn migration_progress(&self) -> Option<Html> {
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
            <p id="hand-over">
                <span>{ format!("{phase_label}: {source} \u{2192} {target}") }</span>
                <progress aria-label={phase_label} max={migration.keys.max(1).to_string()} value={migration.copied.to_string()} />
                if self.is_editable && migration.phase == MigrationPhase::Copying {
                    { self.change_button("Abort", t!("ranges.abort"), Event::Change(RangeChange::Abort {})) }
                }
            </p>
        })
    }

    fn change_button(&self, id: &'static str, label: &str, event: Event) -> Html {
        let title = action_label(&event);
        html! {
            <button data-do={id} {title} onclick={self.click(Action::ChangeRanges(event))}>
                { label }</button>
        }
    }
}
