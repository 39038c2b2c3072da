//! What a person sets while the run goes on: members, network, timeouts. Each is an intervention, so
//! it has its moment in the run.
//!
//! Every part is a component that is drawn only when a setting changes, so that a list stays open and
//! a half-typed number stays as it is while time runs.

mod choice;
mod links;
mod members;
mod timeouts;

use crate::action::{Action, Selection};
use crate::membership::{self, Part};
use crate::panel::PanelProps;
use crate::text::t;
use links::LinkKnobs;
use members::MemberKnobs;
use raftwerk_wire::view::{RunSettings, Timeouts};
use std::cell::RefCell;
use timeouts::TimeoutKnobs;
use web_sys::Element;
use yew::prelude::*;

/// All of them, below the list of nodes.
pub fn all(props: &PanelProps) -> Html {
    let settings = props.view.settings.as_ref();
    let Some(settings) = settings.filter(|_| props.caps.reconfigure) else {
        return html! {};
    };
    let (act, view) = (&props.act, &*props.view);
    let nodes = view.nodes.iter().map(|card| card.id);
    let parts: Vec<(u64, Part)> = nodes
        .clone()
        .filter_map(|id| Some((id, membership::part(view, id)?)))
        .collect();
    let count = |wanted: Part| parts.iter().filter(|(_, part)| *part == wanted).count();
    let (voters, learners) = (count(Part::Voter), count(Part::Learner));
    let halves = membership::halves(view);
    let halves: Vec<String> = halves.iter().map(ToString::to_string).collect();
    let members = if !halves.is_empty() {
        halves.join(", ")
    } else if learners == 0 {
        t!("members.count", voters)
    } else {
        t!("members.count-with-learners", voters, learners)
    };
    html! {
        <div class="knobs">
            { section("members", t!("knobs.members"), &members, html! {
                <MemberKnobs {parts} view={props.view.clone()} act={act.clone()} />
            }) }
            { section("network", t!("knobs.network"), &settings.links.to_string(), html! { <>
                <LinkKnobs quality={settings.links} changed={settings.links_changed} act={act.clone()} />
                { matrix(props, settings, &nodes.collect::<Vec<u64>>()) }
            </> }) }
            { advice(settings) }
            { section("timeouts", t!("knobs.timeouts"), &settings.timeouts.to_string(), html! {
                <TimeoutKnobs timeouts={settings.timeouts} changed={settings.timeouts_changed}
                    act={act.clone()} />
            }) }
        </div>
    }
}

/// The knobs of one link.
pub fn of_link(props: &PanelProps, one: u64, other: u64) -> Html {
    let settings = props.view.settings.as_ref();
    let Some(settings) = settings.filter(|_| props.caps.reconfigure) else {
        return html! {};
    };
    html! {
        <div class="knobs">
            <h3>{ t!("knobs.latency", quality = settings.link(one, other)) }</h3>
            <LinkKnobs ends={(one, other)} quality={settings.link(one, other)}
                changed={settings.own(one, other).is_some()} act={props.act.clone()} />
        </div>
    }
}

thread_local! {
    /// The parts that are open, also after something else was selected for a while.
    static OPEN: RefCell<Vec<&'static str>> = const { RefCell::new(Vec::new()) };
}

/// A part that opens and closes; closed, it says what is set.
fn section(id: &'static str, name: &str, now: &str, content: Html) -> Html {
    let ontoggle = Callback::from(move |event: Event| {
        let part = event.target_dyn_into::<Element>();
        let opens = part.is_some_and(|part| part.has_attribute("open"));
        OPEN.with_borrow_mut(|open| {
            open.retain(|other| *other != id);
            open.extend(opens.then_some(id));
        });
    });
    let open = OPEN.with_borrow(|open| open.contains(&id));
    html! {
        <details id={format!("knobs-{id}")} {open} {ontoggle}>
            <summary><b>{ name }</b>{ " " }<span class="soft">{ now }</span></summary>
            { content }
        </details>
    }
}

/// Every link once: its longest time on the way, and the way to its own knobs.
fn matrix(props: &PanelProps, settings: &RunSettings, nodes: &[u64]) -> Html {
    let cell = |one: u64, other: u64| {
        if one >= other {
            return html! { <td /> };
        }
        let quality = settings.link(one, other);
        let own = settings.own(one, other).map(|_| "own");
        let cut = |from, to| props.view.cuts.contains(&(from, to));
        let text = if cut(one, other) || cut(other, one) {
            t!("knobs.cut").to_string()
        } else {
            let lossy = if quality.loss_per_million > 0 {
                "*"
            } else {
                ""
            };
            format!("{}{lossy}", quality.delay_max.div_ceil(1_000))
        };
        let label = t!("knobs.link", one, other, quality);
        let go = props.does(Action::Select(Selection::Link(one, other)));
        html! {
            <td><button class={classes!("link", own)} aria-label={label.clone()} title={label} onclick={go}>
                { text }</button></td>
        }
    };
    let Some((last, _)) = nodes.split_last().filter(|(_, rest)| !rest.is_empty()) else {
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
            <tbody>{ for rows.map(|one| html! {
                <tr><th scope="row">{ format!("S{one}") }</th>
                    { for columns().map(|other| cell(*one, *other)) }</tr>
            }) }</tbody>
        </table>
    }
}

/// What follows if a vote takes too long for the timeouts (paper 5.6).
fn advice(settings: &RunSettings) -> Html {
    let Timeouts {
        election_min,
        election_max,
        ..
    } = settings.timeouts;
    let answer = 2 * settings.links.delay_max;
    let text = if answer >= election_max {
        t!("knobs.always-times-out")
    } else if answer >= election_min {
        t!("knobs.may-time-out")
    } else {
        return html! {};
    };
    html! { <p class="soft hint" id="knobs-advice">{ text }</p> }
}
