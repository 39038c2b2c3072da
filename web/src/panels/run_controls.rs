//! Controls that change a running simulation: membership, network quality and timeouts. Each change
//! is an action, so it is recorded in the run.
//!
//! Each group is a component that re-renders only when its settings change. An open dropdown or a
//! half-typed number therefore survives playback.

mod links;
mod members;
mod timeouts;

use crate::base::text::t;
use crate::model::action::{Action, Selection};
use crate::model::membership::{self, MemberKind};
use crate::panels::panel::PanelProps;
use links::LinkControls;
use members::MemberControls;
use raftwerk_wire::view::{RunSettings, Timeouts};
use timeouts::TimeoutControls;
use web_sys::Element;
use yew::prelude::*;

/// The membership, network and timeout controls, shown below the node list.
pub fn all(props: &PanelProps) -> Html {
    let settings = props.view.settings.as_ref();
    let Some(settings) = settings.filter(|_| props.caps.reconfigure) else {
        return html! {};
    };
    let dispatch = &props.dispatch;
    let view = &*props.view;
    let nodes = view.nodes.iter().map(|card| card.id);
    let member_kinds: Vec<(u64, MemberKind)> = nodes
        .clone()
        .filter_map(|id| Some((id, membership::member_kind(view, id)?)))
        .collect();
    let count = |wanted: MemberKind| {
        member_kinds
            .iter()
            .filter(|(_, kind)| *kind == wanted)
            .count()
    };
    let voters = count(MemberKind::Voter);
    let learners = count(MemberKind::Learner);
    // The summary lists the voter sets while a change is pending, and otherwise counts the members.
    let voter_sets = membership::pending_voter_sets(view);
    let voter_sets: Vec<String> = voter_sets.iter().map(ToString::to_string).collect();
    let members = if !voter_sets.is_empty() {
        voter_sets.join(", ")
    } else if learners == 0 {
        t!("members.count", voters)
    } else {
        t!("members.count-with-learners", voters, learners)
    };
    html! {
        <div class="knobs">
            { section(props, "members", t!("knobs.members"), &members, html! {
                <MemberControls {member_kinds} caps={props.caps} view={props.view.clone()} dispatch={dispatch.clone()} />
            }) }
            { section(props, "network", t!("knobs.network"), &settings.links.to_string(), html! { <>
                <LinkControls quality={settings.links} changed={settings.links_changed} dispatch={dispatch.clone()} />
                { matrix(props, settings, &nodes.collect::<Vec<u64>>()) }
            </> }) }
            { timeout_warning(settings) }
            { section(props, "timeouts", t!("knobs.timeouts"), &settings.timeouts.to_string(), html! {
                <TimeoutControls timeouts={settings.timeouts} changed={settings.timeouts_changed}
                    dispatch={dispatch.clone()} />
            }) }
        </div>
    }
}

/// The controls for one link.
pub fn of_link(props: &PanelProps, from: u64, to: u64) -> Html {
    let settings = props.view.settings.as_ref();
    let Some(settings) = settings.filter(|_| props.caps.reconfigure) else {
        return html! {};
    };
    html! {
        <div class="knobs">
            <h3>{ t!("knobs.latency", quality = settings.link(from, to)) }</h3>
            <LinkControls ends={(from, to)} quality={settings.link(from, to)}
                changed={settings.link_override(from, to).is_some()} dispatch={props.dispatch.clone()} />
        </div>
    }
}

/// A collapsible section with a summary of its current values.
fn section(props: &PanelProps, id: &'static str, name: &str, summary: &str, content: Html) -> Html {
    let sections = props.open_sections.clone();
    let ontoggle = Callback::from(move |event: Event| {
        let details = event.target_dyn_into::<Element>();
        let is_open = details.is_some_and(|details| details.has_attribute("open"));
        let mut open = sections.borrow_mut();
        open.retain(|other| *other != id);
        open.extend(is_open.then_some(id));
    });
    let open = props.open_sections.borrow().contains(&id);
    html! {
        <details id={format!("knobs-{id}")} {open} {ontoggle}>
            <summary><b>{ name }</b>{ " " }<span class="soft">{ summary }</span></summary>
            { content }
        </details>
    }
}

/// A table with each link's maximum delay. Clicking a cell selects that link.
fn matrix(props: &PanelProps, settings: &RunSettings, nodes: &[u64]) -> Html {
    let cell = |one: u64, other: u64| {
        // Settings apply to both directions, so fill only the upper triangle.
        if one >= other {
            return html! { <td /> };
        }
        let quality = settings.link(one, other);
        let override_class = settings.link_override(one, other).map(|_| "own");
        let cut = |from, to| props.view.cuts.contains(&(from, to));
        let text = if cut(one, other) || cut(other, one) {
            t!("knobs.cut").to_string()
        } else {
            // An asterisk marks a link that loses messages.
            let lossy = if quality.loss_per_million > 0 {
                "*"
            } else {
                ""
            };
            format!("{}{lossy}", quality.delay_max.div_ceil(1_000))
        };
        let label = t!("knobs.link", one, other, quality);
        let select = props.on_click(Action::Select(Selection::Link(one, other)));
        html! {
            <td><button class={classes!("link", override_class)} aria-label={label.clone()} title={label} onclick={select}>
                { text }</button></td>
        }
    };
    // A single node has no links. Otherwise, the table is an upper triangle, so the last node needs
    // no row and the first node no column.
    let [_, .., last] = nodes else {
        return html! {};
    };
    let rows = nodes.iter().filter(|id| *id != last);
    let columns = || nodes.iter().skip(1);
    html! {
        <table class="matrix">
            <caption>{ t!("knobs.matrix") }</caption>
            <thead><tr><td />
                { for columns().map(|id| html! { <th scope="col">{ format!("S{id}") }</th> }) }
            </tr></thead>
            <tbody>{ for rows.map(|row| html! {
                <tr><th scope="row">{ format!("S{row}") }</th>
                    { for columns().map(|column| cell(*row, *column)) }</tr>
            }) }</tbody>
        </table>
    }
}

/// A warning if a RequestVote round trip can exceed the election timeout (paper, section 5.6).
fn timeout_warning(settings: &RunSettings) -> Html {
    let Timeouts {
        election_min,
        election_max,
        ..
    } = settings.timeouts;
    let round_trip = 2 * settings.links.delay_max;
    let text = if round_trip >= election_max {
        t!("knobs.always-times-out")
    } else if round_trip >= election_min {
        t!("knobs.may-time-out")
    } else {
        return html! {};
    };
    html! { <p class="soft hint" id="knobs-advice">{ text }</p> }
}
