//! The Manage tab: the form that adds a range, the nodes with their buttons, and the decisions.

use super::RangesProps;
use crate::base::text::{self, t};
use crate::model::action::{Action, Selection};
use crate::source::ranges::labels::name_list;
use raftwerk_sim::ranges::Event;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::ranges::{
    Health, RangeChange, RangeChangeError, RangeMap, RangesView, check_name,
};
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

#[derive(Properties, PartialEq)]
pub struct ManageProps {
    pub ranges: RangesProps,
    /// Whether the stage has buttons that add a node and close the view. A phone has no room for them.
    pub has_toolbar: bool,
}

#[function_component]
pub fn Manage(
    ManageProps {
        ranges,
        has_toolbar,
    }: &ManageProps,
) -> Html {
    html! {
        <div class="manage">
            if ranges.is_editable { { ranges.form() } }
            { ranges.nodes() }
            if !ranges.scene.is_live {
                <div class="row">
                    if !has_toolbar {
                        { ranges.button("ranges-join", t!("ranges.add-node"), Action::ChangeRanges(Event::Join)) }
                        { ranges.button("ranges-close", t!("ranges.one-group-view"), Action::Ranges(false)) }
                    }
                    { ranges.button("ranges-reset", t!("ranges.reset"), Action::NewCluster) }
                </div>
            }
            { ranges.decisions() }
        </div>
    }
}

impl RangesProps {
    /// The form that adds a range.
    fn form(&self) -> Html {
        // A simulated run is stored in a link, which longer input could make too large.
        let max_length = (!self.scene.is_live).then_some("32");
        let field = |(id, label): &(&'static str, &'static str)| {
            html! {
                <label>{ text::get(label) }<input id={*id} maxlength={max_length} autocomplete="off" spellcheck="false" autocapitalize="off" autocorrect="off" /></label>
            }
        };
        let scene = self.scene.clone();
        let onsubmit = self.dispatch.reform(move |submit: SubmitEvent| {
            submit.prevent_default();
            let [name, from, to] = RANGE_FIELDS.map(|(id, _)| input_value(id));
            add_range(&scene.view, &name, &from, &to)
        });
        html! { <form {onsubmit}>{ for RANGE_FIELDS.iter().map(field) }<button id="range-add">{ t!("ranges.add") }</button></form> }
    }

    pub(super) fn drain_status(&self, node: NodeId) -> &'static str {
        match self.scene.view.map.groups_on(node).next() {
            Some(_) => t!("ranges.draining"),
            None => t!("ranges.drained"),
        }
    }

    /// The node list, with each node's status and buttons.
    fn nodes(&self) -> Html {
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

    /// A summary of a node's roles, zone and health.
    fn node_summary(&self, node: NodeId, condition: NodeCondition) -> String {
        let view = &self.scene.view;
        let placement = view.map.label(node);
        // The node's state as a member of the main group, if it has joined.
        let member = view.nodes.iter().find(|state| state.id == node);
        let health = member.map(|state| state.health);
        let zone = t!("ranges.zone", zone = placement.zone);
        let led = self.scene.led_by(node);
        let leads = t!("ranges.leads-groups", groups = name_list(&led));
        let held = Vec::from_iter(
            view.map
                .ranges
                .iter()
                .filter(|range| range.replica_on(node).is_some())
                .map(|range| range.name.clone()),
        );
        let holds = t!("ranges.holds", groups = name_list(&held));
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
            (!held.is_empty(), &holds),
            (!led.is_empty(), &leads),
            (!placement.zone.is_empty(), &zone),
            (condition == NodeCondition::Crashed, t!("node.crashed")),
            (condition == NodeCondition::Frozen, t!("node.frozen")),
            (
                health == Some(Health::Silent),
                t!("state.label_unreachable"),
            ),
            (health == Some(Health::Dead), t!("ranges.dead")),
            (placement.full, t!("ranges.disk-full")),
            (placement.draining, self.drain_status(node)),
            (placement.leaving, t!("ranges.leaving")),
        ] {
            if applies {
                statuses.push(status);
            }
        }
        statuses.join(" \u{b7} ")
    }

    /// A node's buttons. A live node can only be drained here.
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
            _ if self.scene.is_live => return vec![drain],
            NodeCondition::Up => button("crash", t!("ranges.crash"), Event::Crash(node)),
            _ => button("start", t!("ranges.start"), Event::Start(node)),
        };
        vec![
            drain,
            button("stop", t!("ranges.stop"), Event::Stop(node)),
            crash_or_start,
        ]
    }

    /// The decisions that the range map remembers, newest first. Unlike the feed, these include the
    /// time before the view was opened.
    fn decisions(&self) -> Html {
        let map = &self.scene.view.map;
        let row = |(number, reason): (u64, String)| {
            html! { <li key={number} value={number.to_string()}>{ reason }</li> }
        };
        html! { <>
            <h2>{ if map.is_unused() { t!("ranges.no-decisions") } else { t!("ranges.latest-decisions") } }</h2>
            <ol id="decisions">{ for numbered_decisions(map).into_iter().map(row) }</ol>
        </> }
    }
}

/// The map's decisions with their numbers, newest first.
fn numbered_decisions(map: &RangeMap) -> Vec<(u64, String)> {
    let mut rows = Vec::from_iter((0..=map.generation).rev().zip(map.localized_decisions()));
    // A flag that every node has, such as `--keep-size`, gives the same sentence for each.
    rows.dedup_by(|(_, a), (_, b)| a == b);
    rows
}

/// Submits the form, unless it is invalid. A real cluster would reject it only after the confirmation.
fn add_range(view: &RangesView, name: &str, from: &str, to: &str) -> Action {
    match (check_name(name), view.add(name, from, to)) {
        (Err(why), _) => Action::Toast(t!("ranges.rejected", why)),
        (_, Err(why @ RangeChangeError::InvalidBounds)) => {
            Action::Toast(t!("ranges.rejected", why))
        }
        _ => Action::ChangeRanges(Event::add(name, from, to)),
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

#[test]
fn an_invalid_form_is_rejected_before_its_confirmation() {
    for (name, from, to, is_valid) in [
        ("", "a", "b", false),
        ("zoo", "b", "a", false),
        ("zoo", "z", "", true),
    ] {
        let action = add_range(&RangesView::default(), name, from, to);
        assert_eq!(
            matches!(action, Action::ChangeRanges(_)),
            is_valid,
            "{name} {from}..{to}"
        );
    }
}

#[test]
fn a_decision_that_every_node_repeats_is_listed_once() {
    let map = RangeMap {
        generation: 5,
        decisions: ["keep", "keep", "keep", "split", "keep"]
            .map(String::from)
            .into(),
        ..RangeMap::default()
    };
    let expected = [(5, "keep"), (4, "split"), (3, "keep")];
    let expected = expected.map(|(number, text)| (number, text.to_string()));
    assert_eq!(numbered_decisions(&map), expected);
}
