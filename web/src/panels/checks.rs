//! The safety checks that run after every simulated event, and the banner that links to a
//! violation.

use crate::base::text::t;
use crate::model::action::Action;
use crate::panels::panel::PanelProps;
use raftwerk_wire::view::CheckView;
use yew::prelude::*;

/// The IDs of the properties in the paper's Figure 3.
const FIGURE_3: [&str; 5] = [
    "Election safety",
    "Leader append-only",
    "Log matching",
    "Leader completeness",
    "State machine safety",
];

/// The properties of Figure 3, after any violated check. The other checks are folded.
#[function_component]
pub fn Checks(props: &PanelProps) -> Html {
    let checks = &props.view.checks;
    if checks.is_empty() {
        let text = match props.caps.invariants {
            true => t!("checks.no_check_run_yet"),
            false => {
                t!("checks.unavailable")
            }
        };
        return html! { <section class="check-list panel"><p class="empty">{ text }</p></section> };
    }
    let holding = checks.iter().filter(|check| check.holds).count();
    let (mut shown, folded): (Vec<_>, Vec<_>) = checks
        .iter()
        .partition(|check| !check.holds || FIGURE_3.contains(&check.name.as_str()));
    shown.sort_by_key(|check| check.holds);
    html! {
        <section class="check-list panel" aria-label={t!("checks.checks")}>
            <p class="soft">
                { t!("checks.summary", holding, count = checks.len()) }
            </p>
            <ul>{ for shown.iter().map(|check| check_item(props, check)) }</ul>
            if !folded.is_empty() {
                <details>
                    <summary>{ t!("checks.more", count = folded.len()) }</summary>
                    <ul>{ for folded.iter().map(|check| check_item(props, check)) }</ul>
                </details>
            }
        </section>
    }
}

/// One check with its state. A violated check links to the offending event.
fn check_item(props: &PanelProps, check: &CheckView) -> Html {
    let violation = props
        .view
        .violation
        .as_ref()
        .filter(|violation| violation.check == check.name);
    let state = if check.holds {
        t!("checks.holds")
    } else {
        t!("checks.violated")
    };
    html! {
        <li key={check.name.clone()} data-holds={check.holds.to_string()}>
            <b>{ title(&check.name) }</b>
            <span class="state">{ state }</span>
            <p>{ &check.statement }</p>
            if let Some(violation) = violation {
                <p class="detail">{ &violation.detail }</p>
                <button onclick={props.on_click(Action::Seek(violation.event))}>
                    { t!("checks.go_event") }</button>
            }
        </li>
    }
}

/// The banner for a violated check. Renders nothing while all checks hold.
#[function_component]
pub fn Banner(props: &PanelProps) -> Html {
    let Some(violation) = &props.view.violation else {
        return html! {};
    };
    html! {
        <div id="banner-violation" class="banner" role="alert">
            <svg viewBox="0 0 24 24" aria-hidden="true">
                <path d="M12 2.5 23 21.5H1Z" />
                <path class="mark" d="M12 9V14.5M12 17.3V18.2" />
            </svg>
            <p><b>{ t!("checks.violation", check = title(&violation.check)) }</b>{ " " }{ &violation.detail }</p>
            if props.caps.is_simulated() {
                <button onclick={props.on_click(Action::Seek(violation.event))}>
                    { t!("checks.go_event") }</button>
            }
        </div>
    }
}

/// A check's title in the current language.
#[must_use]
pub fn title(name: &str) -> &str {
    raftwerk_sim::describe_check(name).map_or(name, |(title, _)| title)
}
