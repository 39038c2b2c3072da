//! The settings: which run to begin, which optional rules are on, how much moves.

use crate::action::{Action, Theme};
use crate::text::t;
use raftwerk_core::Switches;
use std::ops::RangeInclusive;
use web_sys::{HtmlInputElement, HtmlSelectElement};
use yew::prelude::*;

/// Most clients the settings offer.
pub const MOST_CLIENTS: u64 = 6;
/// What an autopilot can be asked to keep.
pub const VOTERS: [u64; 3] = [3, 5, 7];

/// The production rules, or those of the Raft paper, which the story uses.
#[must_use]
pub fn preset(current: Switches, production: bool) -> Switches {
    Switches {
        pre_vote: production,
        check_quorum: production,
        stickiness: production,
        lease_reads: production && current.lease_reads,
        ..current
    }
}

/// Props of [`Settings`].
#[derive(Properties, PartialEq)]
pub struct SettingsProps {
    /// Nodes, seed, clients of the run shown.
    pub run: (u64, u64, u64),
    /// Whether its disks lie about sync.
    pub lies: bool,
    /// How many voters its leaders keep by themselves, where they do.
    pub autopilot: Option<u64>,
    /// Its optional rules.
    pub switches: Switches,
    /// Whether single letters are keys.
    pub letters: bool,
    /// Light or dark.
    pub theme: Theme,
    /// Reduced motion.
    pub calm: bool,
    /// Sets reduced motion.
    pub on_calm: Callback<bool>,
    /// What to do.
    pub act: Callback<Action>,
    /// Closing.
    pub close: Callback<()>,
}

/// The settings, below the top bar.
#[function_component]
pub fn Settings(props: &SettingsProps) -> Html {
    let calm = props.calm;
    let on_calm = props.on_calm.reform(move |_: Event| !calm);
    let letters = props.letters;
    let on_letters = props.act.reform(move |_: Event| Action::Letters(!letters));
    let onkeydown = {
        let close = props.close.clone();
        Callback::from(move |event: KeyboardEvent| {
            if event.key() == "Escape" {
                event.stop_propagation();
                close.emit(());
            }
        })
    };
    html! {
        <section id="settings" class="popover" aria-label={t!("settings.title")} {onkeydown}>
            { run(props) }
            { rules(props) }
            { autopilot(props) }
            { disks(props) }
            <h2>{ t!("settings.appearance") }</h2>
            { colours(props) }
            <label class="check">
                <input type="checkbox" id="calm" checked={calm} onchange={on_calm} />
                <span>{ t!("settings.reduce-motion") }</span></label>
            <h2>{ t!("settings.keyboard") }</h2>
            <label class="check">
                <input type="checkbox" id="letters" checked={letters} onchange={on_letters} />
                <span>{ t!("settings.shortcuts") }</span></label>
        </section>
    }
}

/// Light, dark, or as the system says.
fn colours(props: &SettingsProps) -> Html {
    let one = |name: &'static str, theme: Theme| {
        let onclick = props.act.reform(move |_: MouseEvent| Action::Theme(theme));
        html! {
            <button aria-pressed={(props.theme == theme).to_string()} {onclick}>{ name }</button>
        }
    };
    html! {
        <div class="segments" role="group" aria-label={t!("settings.theme")}>
            { one("System", Theme::System) }
            { one(t!("settings.light"), Theme::Light) }
            { one(t!("settings.dark"), Theme::Dark) }
        </div>
    }
}

/// What is offered, and what this run has: a lesson or a file may have something else.
fn with_present(offered: impl IntoIterator<Item = u64>, now: Option<u64>) -> Vec<u64> {
    let mut all = Vec::from_iter(offered.into_iter().chain(now));
    all.sort_unstable();
    all.dedup();
    all
}

/// A choice of how many there are of something; `to` is what another number of them does.
fn count(
    props: &SettingsProps,
    id: &'static str,
    range: RangeInclusive<u64>,
    now: u64,
    to: fn(u64, (u64, u64, u64)) -> Action,
) -> Html {
    let run = props.run;
    let onchange = props.act.reform(move |event: Event| {
        let select = event.target_unchecked_into::<HtmlSelectElement>();
        to(select.value().parse().unwrap_or(now), run)
    });
    let option = |n: u64| {
        html! { <option value={n.to_string()} selected={n == now}>{ n }</option> }
    };
    let numbers = with_present(range, Some(now));
    html! { <select {id} {onchange}>{ for numbers.into_iter().map(option) }</select> }
}

/// Nodes, clients and seed: each change begins a new run.
fn run(props: &SettingsProps) -> Html {
    let (nodes, seed, clients) = props.run;
    let onseed = props.act.reform(move |event: Event| {
        let input = event.target_unchecked_into::<HtmlInputElement>();
        match parse_seed(&input.value()) {
            Some(seed) => Action::NewRun {
                nodes,
                seed,
                clients,
            },
            None => Action::Toast(t!("settings.invalid-seed").to_string()),
        }
    });
    let fresh = props.act.reform(move |_: MouseEvent| Action::NewRun {
        nodes,
        seed: fresh_seed(),
        clients,
    });
    let again = props.act.reform(move |_: MouseEvent| Action::NewRun {
        nodes,
        seed,
        clients,
    });
    html! { <>
        <h2>{ t!("settings.run") }</h2>
        <div class="fields">
            <label><span>{ t!("settings.nodes") }</span>
                { count(props, "set-nodes", 1..=raftwerk_sim::MAX_NODES, nodes,
                    |nodes, (_, seed, clients)| Action::NewRun { nodes, seed, clients }) }</label>
            <label><span>{ t!("panel.clients") }</span>
                { count(props, "set-clients", 1..=MOST_CLIENTS, clients,
                    |clients, (nodes, seed, _)| Action::NewRun { nodes, seed, clients }) }</label>
            <label><span>{ "Seed" }</span>
                <input id="set-seed" class="mono" value={format!("{seed:X}")} onchange={onseed}
                    spellcheck="false" autocomplete="off" size="8" /></label>
        </div>
        <div class="row">
            <button id="new-seed" onclick={fresh}>{ t!("settings.new-seed") }</button>
            <button id="run-again" onclick={again}>{ t!("settings.restart") }</button>
        </div>
    </> }
}

/// Optional rules: a change begins the run again with the same seed.
fn rules(props: &SettingsProps) -> Html {
    let now = props.switches;
    let rule = |id: &'static str, name: &'static str, on: bool, then: Switches| {
        let onchange = props.act.reform(move |_: Event| Action::Switches(then));
        html! {
            <label class="check"><input type="checkbox" {id} checked={on} {onchange} />
                <span>{ name }</span></label>
        }
    };
    html! { <>
        <h2>{ t!("settings.rules") }</h2>
        { rule("rule-pre-vote", t!("settings.pre-vote"), now.pre_vote,
            Switches { pre_vote: !now.pre_vote, ..now }) }
        { rule("rule-check-quorum", t!("settings.check-quorum"), now.check_quorum,
            Switches { check_quorum: !now.check_quorum, ..now }) }
        { rule("rule-stickiness", t!("settings.stickiness"), now.stickiness,
            Switches { stickiness: !now.stickiness, ..now }) }
        { rule("rule-lease-reads", t!("settings.lease-reads"), now.lease_reads,
            Switches { lease_reads: !now.lease_reads, ..now }) }
        <p class="soft">{ t!("settings.rules-hint") }</p>
    </> }
}

/// Whether the leader itself keeps the number of voters.
fn autopilot(props: &SettingsProps) -> Html {
    let now = props.autopilot;
    let onchange = props.act.reform(|event: Event| {
        let select = event.target_unchecked_into::<HtmlSelectElement>();
        Action::Autopilot(select.value().parse().ok())
    });
    html! { <>
        <h2>{ "Autopilot" }</h2>
        <label><span>{ t!("settings.voters") }</span>
            <select id="set-autopilot" {onchange}>
                <option value="off" selected={now.is_none()}>{ t!("settings.off") }</option>
                { for with_present(VOTERS, now).into_iter().map(|wanted| html! {
                    <option value={wanted.to_string()} selected={now == Some(wanted)}>
                        { wanted }</option> }) }
            </select></label>
        <p class="soft">
            { t!("settings.autopilot-hint") }
        </p>
    </> }
}

/// Honest disks, or disks that break what Raft stands on.
fn disks(props: &SettingsProps) -> Html {
    let lies = props.lies;
    let onchange = props.act.reform(move |_: Event| Action::Lies(!lies));
    html! { <>
        <h2>{ t!("settings.disks") }</h2>
        <label class="check"><input type="checkbox" id="disks-lie" checked={lies} {onchange} />
            <span>{ t!("settings.lying-disks") }</span></label>
        <p class="soft">
            { t!("settings.disks-hint") }
        </p>
    </> }
}

/// A seed as people write it: hexadecimal.
#[must_use]
pub fn parse_seed(text: &str) -> Option<u64> {
    let text = text
        .trim()
        .trim_start_matches("0x")
        .trim_start_matches("0X");
    u64::from_str_radix(text, 16).ok()
}

/// A random seed. Only the page may do this: everything after it is deterministic.
fn fresh_seed() -> u64 {
    let millis = js_sys::Date::now() as u64;
    // A multiplicative hash, so that neighbouring moments give unlike seeds.
    (millis.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40) & 0xff_ffff
}
