//! The inspector: details and actions for the selected node, link, message, client or entry.
//!
//! A node's state has two columns, persistent and volatile. In Live mode, the pane shows the age of
//! each report, and marks unreported values as unknown.

mod client;
mod entry;
mod fields;
mod link;
mod members;
mod message;
mod node;
mod peers;
mod store;

use crate::base::text::t;
use crate::model::action::{Action, FaultSupport, Selection};
use crate::model::membership;
use crate::panels::explanation::WhyPanel;
use crate::panels::panel::PanelProps;
use crate::panels::run_controls;
use crate::source::live::requests::executor_description;
use crate::widgets::expandable::ExpandableText;
use crate::widgets::shortcuts::{self, Shortcut};
use raftwerk_sim::Action as SimAction;
use yew::prelude::*;

/// The inspector panel.
#[function_component]
pub fn Inspector(props: &PanelProps) -> Html {
    let panel = use_node_ref();
    {
        // Scroll to the top whenever the selection changes.
        let panel = panel.clone();
        use_effect_with(props.selection, move |_| {
            let element = panel.cast::<web_sys::Element>();
            if let Some(Ok(Some(pane))) = element.map(|element| element.closest(".pane")) {
                pane.set_scroll_top(0);
            }
        });
    }
    let body = match props.selection {
        Selection::Nothing => overview(props),
        Selection::Node(_) => html! { <node::NodePane ..props.clone() /> },
        Selection::Link(from, to) => link::pane(props, from, to),
        Selection::Message(id) => message::pane(props, id),
        Selection::Client(id) => client::pane(props, id),
        Selection::Entry { node, index } => entry::pane(props, node, index),
    };
    // The node pane renders the explanation of its last event itself.
    let show_explanation = !matches!(props.selection, Selection::Node(_));
    html! {
        <section class="inspector panel" id="inspector" aria-label={t!("inspector.inspector")} ref={panel}>
            { body }
            if show_explanation { <WhyPanel ..props.clone() /> }
        </section>
    }
}

/// A one-line summary of each node, shown while nothing is selected.
fn overview(props: &PanelProps) -> Html {
    let non_members = membership::non_members(&props.view);
    let line = |card: &raftwerk_wire::view::NodeCard| {
        let text = match (
            &card.view,
            fields::condition_name(card.condition, props.caps.is_live()),
        ) {
            (Some(view), None) => t!(
                "inspector.summary",
                role = fields::role_label(view, non_members.contains(&card.id)),
                term = view.term,
                commit = view.commit,
                last = view.log.last
            ),
            (_, Some(_)) if non_members.contains(&card.id) => {
                t!("inspector.not_member_off").to_string()
            }
            (_, Some(condition)) => condition.to_string(),
            (None, None) => t!("common.unknown").to_string(),
        };
        html! {
            <li key={card.id}>
                <button class="step" onclick={props.on_click(Action::Select(Selection::Node(card.id)))}>
                    <span><b>{ format!("S{}", card.id) }</b>{ format!("  {text}") }</span>
                </button>
            </li>
        }
    };
    html! { <>
        <div class="head"><h2>{ t!("inspector.nodes") }</h2></div>
        if props.view.nodes.is_empty() {
            <p class="empty">{ t!("inspector.no_node_known_yet") }</p>
        } else {
            <ul class="plain">{ for props.view.nodes.iter().map(line) }</ul>
            { run_controls::all(props) }
            <p class="soft hint">
                { t!("inspector.select_node_link_message") }
            </p>
        }
    </> }
}

/// A button that injects a fault, with its keyboard shortcut.
fn action(
    props: &PanelProps,
    label: &str,
    key: impl Into<Option<Shortcut>>,
    intervention: SimAction,
) -> Html {
    actions(props, label, key, vec![intervention])
}

/// A button that injects several faults in order. Renders nothing if the cluster does not support
/// one of them.
fn actions(
    props: &PanelProps,
    label: &str,
    key: impl Into<Option<Shortcut>>,
    interventions: Vec<SimAction>,
) -> Html {
    let rejected = |intervention: &SimAction| {
        props
            .supported
            .rejects(&Action::Intervene(intervention.clone()))
            .is_some()
    };
    if interventions.iter().any(rejected) {
        return html! {};
    }
    let key = key.into();
    // The tooltip explains why the button is locked, or else what it does to a live cluster.
    let title = match (props.caps.requires_unlock, props.lock()) {
        (_, Some(reason)) => reason.to_string(),
        (true, None) => interventions
            .first()
            .map_or_else(String::new, executor_description),
        (false, None) => label.to_string(),
    };
    let title = key.map_or(title.clone(), |key| shortcuts::tooltip(&title, key));
    let dispatch = props.dispatch.clone();
    let onclick = Callback::from(move |_: MouseEvent| {
        for intervention in &interventions {
            dispatch.emit(Action::Intervene(intervention.clone()));
        }
    });
    html! {
        <button {onclick} {title} class={classes!(props.lock().map(|_| "locked"))}>
            { label.to_string() }
            { shortcuts::key_hint(key) }
        </button>
    }
}

/// In Live mode, a hint that the controls are locked, or that they affect real processes.
fn lock_hint(props: &PanelProps) -> Html {
    let text = match (props.caps.requires_unlock, props.lock()) {
        _ if props.supported == FaultSupport::None => return html! {},
        (false, _) => return html! {},
        (true, Some(reason)) => reason,
        (true, None) => t!("inspector.unlocked"),
    };
    html! { <p class="soft hint">{ text }</p> }
}

/// One term and value of a definition list.
fn fact(name: &str, value: impl Into<String>) -> Html {
    html! { <><dt>{ name.to_string() }</dt><dd><ExpandableText text={Into::<String>::into(value)} /></dd></> }
}
