//! Why the last event happened: what, the comparison that decided it, the rule; then the chain
//! of causes down to a timer, a client or a start. All words come from `wire::explain`.

use crate::action::{Action, Selection};
use crate::events::{sentence, when};
use crate::live;
use crate::panel::PanelProps;
use crate::replicas::nodes_of;
use crate::text::t;
use raftwerk_core::trace::Cause;
use raftwerk_sim::{Action as SimAction, Landmark};
use raftwerk_wire::explain::{cause, explain};
use raftwerk_wire::view::EventView;
use yew::prelude::*;

/// Longest chain of causes shown.
const LONGEST_CHAIN: usize = 12;

/// The panel.
#[function_component]
pub fn Why(props: &PanelProps) -> Html {
    let pinned = use_state(|| None::<EventView>);
    let newest = newest(props);
    {
        // Another selection is another question.
        let pinned = pinned.clone();
        use_effect_with(props.selection, move |_| pinned.set(None));
    }
    // In the playground a chosen event is explained while its moment is shown.
    let here = props.events.last().map(|event| event.step);
    let chosen = (*pinned)
        .clone()
        .filter(|event| !props.caps.replay || here == Some(event.step));
    let is_chosen = chosen.is_some();
    let since = newest.as_ref().map_or(0, |event| event.step);
    if let Some(fault) = fault_after(props, since).filter(|_| !is_chosen) {
        return by_hand(props, fault);
    }
    let Some(event) = chosen.or(newest) else {
        return html! {
            <section class="why panel" aria-labelledby="why-title">
                <h2 id="why-title">{ t!("why.why") }</h2>
                <p class="soft">{ nothing(props) }</p>
            </section>
        };
    };
    let explanation = explain(&event.event);
    let unpin = {
        let pinned = pinned.clone();
        Callback::from(move |_: MouseEvent| pinned.set(None))
    };
    html! {
        <section class="why panel" aria-labelledby="why-title" data-event={event.id.to_string()}>
            <div class="head">
                <h2 id="why-title">{ title(props, is_chosen) }</h2>
                <span class="when">{ when(props, event.event.at.0) }</span>
                if is_chosen {
                    <button class="quiet small" onclick={unpin}>{ t!("why.latest") }</button>
                }
            </div>
            <p class="what">{ explanation.what }</p>
            if let Some(compared) = explanation.compared { <p class="compared">{ compared }</p> }
            <p class="rule">{ explanation.rule }</p>
            { chain(props, &event, &pinned) }
        </section>
    }
}

#[derive(Properties, PartialEq)]
pub struct CausesProps {
    pub event: EventView,
    pub panel: PanelProps,
}

/// Only the chain of causes of one event.
#[function_component]
pub fn Causes(props: &CausesProps) -> Html {
    chain(&props.panel, &props.event, &use_state(|| None))
}

/// The node that the panel is about, if any.
fn subject(props: &PanelProps) -> Option<u64> {
    match props.selection {
        Selection::Node(node) | Selection::Entry { node, .. } => Some(node),
        _ => None,
    }
}

/// The event the panel is about: the last on what is selected, else the last at all.
fn newest(props: &PanelProps) -> Option<EventView> {
    let node = subject(props);
    // The routine of a real cluster changes faster than anybody reads.
    let is_notable = |EventView { event, .. }: &&EventView| {
        node.is_none_or(|node| event.node.0 == node) && !live::is_routine(&event.kind)
    };
    let is_running = !props.caps.replay && !props.past;
    if let Some(event) = props.events.iter().rfind(is_notable).filter(|_| is_running) {
        return Some(event.clone());
    }
    match node {
        Some(node) => props.card(node).and_then(|card| card.last_event.clone()),
        None => props.events.last().cloned(),
    }
}

/// The last fault after a step, of the selected node if there is one. No node reports a fault.
fn fault_after(props: &PanelProps, step: u64) -> Option<&Landmark> {
    let concerns = |fault: &&Landmark| match (subject(props), fault.what.clone()) {
        (Some(node), Some(mut action)) => nodes_of(&mut action).iter().any(|id| **id == node),
        (node, _) => node.is_none(),
    };
    let fault = props.faults.iter().rfind(concerns);
    fault.filter(|fault| fault.position > step)
}

/// A fault has no chain of causes: a person or a lesson did it.
fn by_hand(props: &PanelProps, fault: &Landmark) -> Html {
    let meaning = fault.what.as_ref().and_then(SimAction::meaning);
    html! {
        <section class="why panel" aria-labelledby="why-title">
            <div class="head">
                <h2 id="why-title">{ title(props, false) }</h2>
                <span class="when">{ when(props, fault.time) }</span>
            </div>
            <p class="what">{ sentence(&fault.text) }</p>
            if let Some(meaning) = meaning { <p class="compared">{ meaning }</p> }
            if props.caps.replay {
                <p class="rule">{ t!("why.injected") }</p>
            }
        </section>
    }
}

fn nothing(props: &PanelProps) -> &'static str {
    match (props.caps.replay, props.selection) {
        (true, Selection::Node(_)) => t!("why.no_node_events"),
        (false, Selection::Node(_)) => {
            t!("why.no_node_reports")
        }
        (true, _) => t!("events.none"),
        (false, _) => t!("events.no_reports"),
    }
}

fn title(props: &PanelProps, pinned: bool) -> String {
    match props.selection {
        _ if pinned => t!("why.why_event").to_string(),
        Selection::Node(node) | Selection::Entry { node, .. } => {
            t!("why.last_event_on_node", node)
        }
        _ => t!("why.why_last_event").to_string(),
    }
}

/// The causes as steps, the nearest first; the last one says in words what began it.
fn chain(
    props: &PanelProps,
    event: &EventView,
    pinned: &UseStateHandle<Option<EventView>>,
) -> Html {
    let mut steps = Vec::new();
    let mut at = event.clone();
    let mut cut = None;
    while let Some(id) = at.cause {
        if begins(&at, || props.event(id)) {
            break;
        }
        if steps.len() >= LONGEST_CHAIN {
            cut = Some(t!("why.more"));
            break;
        }
        match props.event(id) {
            Some(before) => {
                steps.push(before.clone());
                at = before;
            }
            None => {
                cut = Some(t!("why.expired"));
                break;
            }
        }
    }
    let end = cut.map_or_else(
        || t!("why.because", cause = cause(&at.event.cause)),
        ToString::to_string,
    );
    html! {
        <ol class="chain" aria-label={t!("why.causes")}>
            { for steps.into_iter().map(|step| one(props, step, pinned)) }
            <li class="end">{ end }</li>
        </ol>
    }
}

/// Whether a chain begins at an event: a timer, a client or a start led to it, and the event
/// before it belongs to another input.
fn begins(event: &EventView, before: impl FnOnce() -> Option<EventView>) -> bool {
    let own = matches!(
        event.event.cause,
        Cause::Timer(_) | Cause::Client(_) | Cause::Boot
    );
    let same_input = |before: EventView| {
        let (before, event) = (before.event, &event.event);
        (before.node, before.at, before.cause) == (event.node, event.at, event.cause)
    };
    own && !before().is_some_and(same_input)
}

fn one(props: &PanelProps, event: EventView, pinned: &UseStateHandle<Option<EventView>>) -> Html {
    let text = explain(&event.event).what;
    let (act, caps, pinned) = (props.act.clone(), props.caps, pinned.clone());
    let (key, step, kept) = (event.id, event.step, event);
    let time = when(props, kept.event.at.0);
    let hint = match caps.replay {
        true => t!("why.go_moment"),
        false => t!("why.explain_event"),
    };
    let onclick = Callback::from(move |_: MouseEvent| {
        pinned.set(Some(kept.clone()));
        if caps.replay {
            act.emit(Action::Seek(step));
        }
    });
    html! {
        <li {key}>
            <button class="step" {onclick} title={hint}>
                <span>{ text }</span><span class="when">{ time }</span>
            </button>
        </li>
    }
}
