//! The controls, node list and placement decisions of the full Ranges view.

use super::RangesProps;
use crate::base::text::{self, t};
use crate::model::action::{Action, Selection};
use crate::source::ranges::state::client_write;
use raftwerk_sim::ranges::Event;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::ranges::{Health, RangeChange};
use raftwerk_wire::view::NodeCondition;
use wasm_bindgen::JsCast;
use web_sys::HtmlInputElement;
use yew::prelude::*;

/// The element IDs and label keys of the form that adds a range.
const RANGE_FIELDS: [(&str, &str); 3] = [
    ("range-name", "ranges.name"),
    ("range-from", "ranges.from"),
    ("range-to", "ranges.to"),
];
/// The element ID and label key of the form that writes a key.
const KEY_FIELD: (&str, &str) = ("range-key", "ranges.key");

impl RangesProps {
    /// The buttons that act on the whole cluster, and its status line.
    pub(super) fn actions(&self) -> Html {
        html! {
            <div class="row deeds">
                if self.scene.is_live {
                    if !self.is_editable { { self.button("ranges-arm", "Unlock changes", Action::Unlock(true)) } }
                } else {
                    { self.button("ranges-join", t!("members.add-node"), Action::ChangeRanges(Event::Join)) }
                    { self.button("ranges-reset", t!("ranges.reset"), Action::NewCluster) }
                    { self.button("ranges-close", t!("ranges.close"), Action::Ranges(false)) }
                }
                <p id="ranges-status" class="soft grow">{ &self.scene.status }</p>
            </div>
        }
    }

    /// The forms that write a key and add a range.
    pub(super) fn forms(&self) -> Html {
        let add = || {
            let [name, from, to] = RANGE_FIELDS.map(|(id, _)| input_value(id));
            Event::add(&name, &from, &to)
        };
        html! { <>
            if !self.scene.is_live {
                { self.form(&[KEY_FIELD], ("range-write", t!("kv.write")), || client_write(&input_value(KEY_FIELD.0))) }
            }
            if self.is_editable { { self.form(&RANGE_FIELDS, ("range-add", t!("ranges.add")), add) } }
        </> }
    }

    /// A form with text fields and a submit button. `event` reads the fields when it is submitted.
    fn form(
        &self,
        fields: &[(&'static str, &'static str)],
        (id, label): (&'static str, &'static str),
        event: fn() -> Event,
    ) -> Html {
        // A simulated run is stored in a link, which longer input could make too large.
        let max_length = (!self.scene.is_live).then_some("32");
        let field = |(id, label): &(&'static str, &'static str)| {
            html! {
                <label>{ text::get(label) }<input id={*id} maxlength={max_length} autocomplete="off" autocapitalize="none" /></label>
            }
        };
        let onsubmit = self.dispatch.reform(move |submit: SubmitEvent| {
            submit.prevent_default();
            Action::ChangeRanges(event())
        });
        html! { <form {onsubmit}>{ for fields.iter().map(field) }<button {id}>{ label }</button></form> }
    }

    /// The node list, with each node's status and buttons.
    pub(super) fn nodes(&self) -> Html {
        let node = |(node, condition): &(NodeId, NodeCondition)| {
            let selected = (self.selection == Selection::Node(node.0)).then_some("chosen");
            html! {
                <li key={node.0} class={selected} data-machine={node.to_string()}>
                    <b>{ format!("S{node}") }</b>
                    <span class="soft grow">{ self.node_summary(*node, *condition) }</span>
                    if self.is_editable { { for self.controls(*node, *condition) } }
                </li>
            }
        };
        html! { <ul class="machines" aria-label={t!("ranges.nodes")}>{ for self.scene.nodes.iter().map(node) }</ul> }
    }

    /// A comma-separated summary of a node's role, zone and health.
    fn node_summary(&self, node: NodeId, condition: NodeCondition) -> String {
        let view = &self.scene.view;
        let placement = view.map.label(node);
        // The node's state as a member of the main group, if it has joined.
        let member = view.nodes.iter().find(|state| state.id == node);
        let health = member.map(|state| state.health);
        let zone = t!("ranges.zone", zone = placement.zone);
        let has_replicas = view.map.groups_on(node).next().is_some();
        let drain_status = if has_replicas {
            t!("ranges.draining")
        } else {
            t!("ranges.drained")
        };
        let mut statuses = Vec::new();
        for (applies, status) in [
            (member.is_some_and(|state| state.voter), t!("ranges.voter")),
            (
                member.is_some_and(|state| !state.voter),
                t!("ranges.learner"),
            ),
            (
                member.is_none() && condition == NodeCondition::Up,
                t!("ranges.joining"),
            ),
            (!placement.zone.is_empty(), &zone),
            (condition == NodeCondition::Crashed, t!("ranges.crashed")),
            (condition == NodeCondition::Frozen, t!("ranges.frozen")),
            (self.scene.cut_off.contains(&node), t!("ranges.isolated")),
            (health == Some(Health::Silent), t!("ranges.silent")),
            (health == Some(Health::Dead), t!("ranges.dead")),
            (placement.full, t!("ranges.disk-full")),
            (placement.draining, drain_status),
            (placement.leaving, t!("ranges.leaving")),
        ] {
            if applies {
                statuses.push(status);
            }
        }
        statuses.join(", ")
    }

    /// A node's buttons. A live node, whose condition is unknown, can only be drained.
    fn controls(&self, node: NodeId, condition: NodeCondition) -> Vec<Html> {
        let button = |id: &str, label: &'static str, event| {
            html! {
                <button id={format!("{id}-{node}")}
                    aria-label={format!("{label} S{node}")} onclick={self.click(Action::ChangeRanges(event))}>
                    { label }</button>
            }
        };
        let drain = if self.scene.view.map.label(node).draining {
            button(
                "undrain",
                t!("ranges.undrain"),
                Event::Change(RangeChange::Undrain { node }),
            )
        } else {
            button(
                "drain",
                t!("ranges.drain"),
                Event::Change(RangeChange::Drain { node }),
            )
        };
        let crash_or_start = match condition {
            NodeCondition::Unknown => return vec![drain],
            NodeCondition::Up => button("crash", t!("ranges.crash"), Event::Crash(node)),
            _ => button("start", t!("ranges.start"), Event::Start(node)),
        };
        vec![
            drain,
            button("stop", t!("ranges.stop"), Event::Stop(node)),
            crash_or_start,
        ]
    }

    /// The placement decisions, newest first, each numbered by the map generation that it produced.
    pub(super) fn decisions(&self) -> Html {
        let map = &self.scene.view.map;
        let newest_first = (0..=map.generation).rev().zip(map.localized_decisions());
        let row = |(number, reason): (u64, String)| {
            html! { <li key={number} value={number.to_string()}>{ reason }</li> }
        };
        html! {
            <section class="decided" aria-label={t!("ranges.decisions")} tabindex="0">
                <h2>{ if map.is_unused() { t!("ranges.no-decisions") } else { t!("ranges.latest-decisions") } }</h2>
                <ol id="decisions" aria-live="polite">{ for newest_first.map(row) }</ol>
            </section>
        }
    }
}

/// An input's value without control characters, which links use as separators.
fn input_value(id: &str) -> String {
    let field = web_sys::window().and_then(|window| window.document()?.get_element_by_id(id));
    let field = field.and_then(|field| field.dyn_into::<HtmlInputElement>().ok());
    field.map_or_else(String::new, |field| {
        field.value().replace(char::is_control, "")
    })
}
