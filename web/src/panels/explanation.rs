//! The "Why?" panel. It explains an event: what happened, the comparison that decided it, the rule,
//! and the chain of causes back to a timer, a client request or a boot. The text comes from
//! `wire::explain`.

use crate::base::text::{sentence, t};
use crate::model::action::{Action, Selection};
use crate::model::entry;
use crate::model::replicas::nodes_of;
use crate::panels::event_list::format_event_time;
use crate::panels::panel::PanelProps;
use crate::source::live;
use raftwerk_core::trace::{Cause, Kind};
use raftwerk_sim::{Action as SimAction, TimelineMarker};
use raftwerk_wire::explain::{cause, explain};
use raftwerk_wire::view::EventView;
use yew::prelude::*;

/// The maximum number of causes shown.
const MAX_CAUSES: usize = 12;

/// The Why panel.
#[function_component]
pub fn WhyPanel(props: &PanelProps) -> Html {
    // The user can pin an earlier event by clicking it in the chain of causes.
    let pinned = use_state(|| None::<EventView>);
    let newest = newest(props);
    {
        // Unpin the event when the selection changes.
        let pinned = pinned.clone();
        use_effect_with(props.selection, move |_| pinned.set(None));
    }
    // In the playground, a pinned event is explained only while the playhead is on it.
    let current_step = props.events.last().map(|event| event.step);
    let pinned_event = (*pinned)
        .clone()
        .filter(|event| !props.caps.is_simulated() || current_step == Some(event.step));
    let is_pinned = pinned_event.is_some();
    // A fault that is more recent than the latest event is explained instead.
    let since = newest.as_ref().map_or(0, |event| event.step);
    if let Some(fault) = fault_after(props, since).filter(|_| !is_pinned) {
        return fault_panel(props, fault);
    }
    let Some(event) = pinned_event.or(newest) else {
        return html! {
            <section class="why panel" aria-labelledby="why-title">
                <h2 id="why-title">{ t!("why.why") }</h2>
                <p class="soft">{ empty_message(props) }</p>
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
                <h2 id="why-title">{ title(props, is_pinned) }</h2>
                <span class="when">{ format_event_time(props, event.event.at.0) }</span>
                if is_pinned {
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

/// The chain of causes of one event, without the rest of the panel.
#[function_component]
pub fn Causes(props: &CausesProps) -> Html {
    // Clicking a cause pins it, which has no effect outside the Why panel.
    let pinned = use_state(|| None);
    chain(&props.panel, &props.event, &pinned)
}

/// The selected node, or the node that holds the selected entry.
fn selected_node(props: &PanelProps) -> Option<u64> {
    match props.selection {
        Selection::Node(node) | Selection::Entry { node, .. } => Some(node),
        _ => None,
    }
}

/// The event to explain: the selected node's latest, or else the latest overall.
fn newest(props: &PanelProps) -> Option<EventView> {
    let node = selected_node(props);
    // On a running live cluster, routine events change too fast to read, so skip them.
    let is_notable = |EventView { event, .. }: &&EventView| {
        node.is_none_or(|node| event.node.0 == node) && !live::is_routine(&event.kind)
    };
    let shows_live_present = !props.caps.is_simulated() && !props.past;
    if let Some(event) = props
        .events
        .iter()
        .rfind(is_notable)
        .filter(|_| shows_live_present)
    {
        return Some(event.clone());
    }
    match node {
        Some(node) => props.card(node).and_then(|card| card.last_event.clone()),
        None => props.events.last().cloned(),
    }
}

/// The last fault after `step`. If a node is selected, only the faults that affect it count.
fn fault_after(props: &PanelProps, step: u64) -> Option<&TimelineMarker> {
    let affects_selection =
        |fault: &&TimelineMarker| match (selected_node(props), fault.action.clone()) {
            (Some(node), Some(mut action)) => nodes_of(&mut action).iter().any(|id| **id == node),
            (Some(_), None) => false,
            (None, _) => true,
        };
    let fault = props.faults.iter().rfind(affects_selection);
    fault.filter(|fault| fault.position > step)
}

/// Explains a fault. It has no chain of causes, because the user or a lesson injected it.
fn fault_panel(props: &PanelProps, fault: &TimelineMarker) -> Html {
    let is_pinned = false;
    let explanation = fault.action.as_ref().and_then(SimAction::explanation);
    html! {
        <section class="why panel" aria-labelledby="why-title">
            <div class="head">
                <h2 id="why-title">{ title(props, is_pinned) }</h2>
                <span class="when">{ format_event_time(props, fault.time) }</span>
            </div>
            <p class="what">{ sentence(&fault.text) }</p>
            if let Some(explanation) = explanation { <p class="compared">{ explanation }</p> }
            if props.caps.is_simulated() {
                <p class="rule">{ t!("why.injected") }</p>
            }
        </section>
    }
}

fn empty_message(props: &PanelProps) -> &'static str {
    match (props.caps.is_simulated(), props.selection) {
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

/// The chain of causes, most recent first. The last line names the input that started it.
fn chain(
    props: &PanelProps,
    event: &EventView,
    pinned: &UseStateHandle<Option<EventView>>,
) -> Html {
    // Follow the `cause` links backward until a root cause, the limit, or an expired event.
    let mut steps = Vec::new();
    let mut current = event.clone();
    let mut truncation_note = None;
    while let Some(id) = current.cause {
        if is_root_cause(&current, || props.event(id)) {
            break;
        }
        if steps.len() >= MAX_CAUSES {
            truncation_note = Some(t!("why.more"));
            break;
        }
        match props.event(id) {
            Some(earlier) => {
                let is_disk_step = matches!(
                    earlier.event.kind,
                    Kind::HeldForDisk { .. } | Kind::Released { .. } | Kind::Persisted { .. }
                );
                if props.display.disks || !is_disk_step {
                    steps.push(earlier.clone());
                }
                current = earlier;
            }
            None => {
                truncation_note = Some(t!("why.expired"));
                break;
            }
        }
    }
    let end = truncation_note.map_or_else(
        || match &current.event.cause {
            Cause::Client(_) => t!("why.because_client").to_string(),
            other => t!("why.because", cause = cause(other)),
        },
        ToString::to_string,
    );
    html! {
        <ol class="chain" aria-label={t!("why.causes")}>
            { for steps.into_iter().map(|step| cause_item(props, step, pinned)) }
            <li class="end">{ end }</li>
        </ol>
    }
}

/// Whether an event starts a chain of causes: it is the first event that a timer, a client request
/// or a boot produced. `before` looks up the preceding event in the chain.
fn is_root_cause(event: &EventView, before: impl FnOnce() -> Option<EventView>) -> bool {
    let is_external = matches!(
        event.event.cause,
        Cause::Timer(_) | Cause::Client(_) | Cause::Boot
    );
    let same_input = |before: EventView| {
        let before = before.event;
        let event = &event.event;
        (before.node, before.at, before.cause) == (event.node, event.at, event.cause)
    };
    is_external && !before().is_some_and(same_input)
}

/// One cause. Clicking it pins that event, and seeks to it in the playground.
fn cause_item(
    props: &PanelProps,
    event: EventView,
    pinned: &UseStateHandle<Option<EventView>>,
) -> Html {
    let text = named_append(props, &event).unwrap_or_else(|| explain(&event.event).what);
    let dispatch = props.dispatch.clone();
    let caps = props.caps;
    let pinned = pinned.clone();
    let key = event.id;
    let step = event.step;
    let time = format_event_time(props, event.event.at.0);
    let hint = match caps.is_simulated() {
        true => t!("why.go_moment"),
        false => t!("why.explain_event"),
    };
    let onclick = Callback::from(move |_: MouseEvent| {
        pinned.set(Some(event.clone()));
        if caps.is_simulated() {
            dispatch.emit(Action::Seek(step));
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

/// The sentence for a leader's new entry, by its label. The trace event has only a request number.
fn named_append(props: &PanelProps, EventView { event, .. }: &EventView) -> Option<String> {
    let Kind::AppendedCommand { id, .. } = event.kind else {
        return None;
    };
    let nodes = props
        .view
        .nodes
        .iter()
        .filter_map(|card| card.view.as_ref());
    let lost = props.view.lost.as_ref().map(|lost| &lost.entry);
    let mut entries = nodes.flat_map(|node| &node.log.entries).chain(lost);
    let found = entries.find(|entry| (entry.index, entry.term) == (id.index.0, id.term.0))?;
    Some(t!(
        "narration.appended",
        node = event.node.0,
        entry = entry::label(found),
        index = found.index
    ))
}
