//! The Settings popover: appearance, language, and the size and rules of the simulated run.

use crate::app::action::{Action, Theme};
use crate::app::shortcuts::{self, Shortcut};
use crate::text::{LANGUAGES, t};
use raftwerk_core::Switches;
use std::ops::RangeInclusive;
use web_sys::{HtmlInputElement, HtmlSelectElement};
use yew::prelude::*;

/// Most clients the settings offer.
pub const MAX_CLIENTS: u64 = 6;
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

/// The settings of the simulated run.
#[derive(Clone, Copy, PartialEq)]
pub struct RunSettings {
    /// Nodes, seed and clients.
    pub size: (u64, u64, u64),
    /// Its optional rules. `None` offers only the size.
    pub switches: Option<Switches>,
    /// Whether its disks lie about sync.
    pub volatile_syncs: bool,
    /// The number of voters that its autopilot maintains.
    pub autopilot: Option<u64>,
}

/// Props of [`Settings`].
#[derive(Properties, PartialEq)]
pub struct SettingsProps {
    /// `None` for a live cluster and for Ranges.
    pub run: Option<RunSettings>,
    /// Controls that have no room on the stage.
    pub controls: Html,
    /// The current language.
    pub lang: &'static str,
    /// Whether the page has keyboard shortcuts to list.
    pub has_help: bool,
    /// Whether single letters are keys.
    pub character_keys: bool,
    /// Light or dark.
    pub theme: Theme,
    /// Reduced motion.
    pub reduced_motion: bool,
    /// Sets reduced motion.
    pub on_reduced_motion: Callback<bool>,
    /// What to do.
    pub dispatch: Callback<Action>,
    /// Closing.
    pub close: Callback<()>,
}

/// The settings, below the top bar.
#[function_component]
pub fn Settings(props: &SettingsProps) -> Html {
    let calm = props.reduced_motion;
    let on_calm = props.on_reduced_motion.reform(move |_: Event| !calm);
    let letters = props.character_keys;
    let on_letters = props
        .dispatch
        .reform(move |_: Event| Action::SetCharacterKeys(!letters));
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
            { props.controls.clone() }
            <h2>{ t!("settings.appearance") }</h2>
            <div class="row">{ colours(props) }{ languages(props, props.lang) }</div>
            <label class="check">
                <input type="checkbox" id="calm" checked={calm} onchange={on_calm} />
                <span>{ t!("settings.reduce-motion") }</span></label>
            if let Some(settings) = props.run {
                { run(props, settings.size) }
                if let Some(switches) = settings.switches {
                    { rules(props, switches) }
                    { autopilot(props, settings.autopilot) }
                    { disks(props, settings.volatile_syncs) }
                }
            }
            <h2>{ t!("settings.keyboard") }</h2>
            <label class="check">
                <input type="checkbox" id="letters" checked={letters} onchange={on_letters} />
                <span>{ t!("settings.shortcuts") }</span></label>
            if props.has_help {
                <div class="row">
                    <button id="help" title={shortcuts::tooltip(t!("help.title"), Shortcut::Help)} aria-keyshortcuts={shortcuts::name(Shortcut::Help)}
                        onclick={props.dispatch.reform(|_| Action::ShowHelp(true))}>{ t!("help.title") }</button>
                </div>
            }
        </section>
    }
}

/// Switches between the paper's rules and the production rules. With a custom mix, neither is pressed.
pub fn presets(current: Switches, act: &Callback<Action>) -> Html {
    let button = |id: &'static str, name: &str, title: &'static str, production: bool| {
        let switches = preset(current, production);
        let is_active = switches == current;
        let onclick =
            (!is_active).then(|| act.reform(move |_: MouseEvent| Action::SetRules(switches)));
        html! { <button {id} {title} aria-pressed={is_active.to_string()} {onclick}>{ name }</button> }
    };
    html! {
        <div class="segments" role="group" aria-label={t!("settings.rules")}>
            { button("rules-paper", "Paper", t!("bar.paper-hint"), false) }
            { button("rules-production", t!("bar.production"), t!("bar.production-hint"), true) }
        </div>
    }
}

fn languages(props: &SettingsProps, current: &str) -> Html {
    let button = |(code, name): (&'static str, &'static str)| {
        html! {
            <button id={format!("language-{code}")} lang={code} aria-pressed={(code == current).to_string()}
                onclick={props.dispatch.reform(move |_| Action::Language(code))}>{ name }</button>
        }
    };
    html! { <div class="segments" role="group" aria-label={t!("settings.language")}>{ for LANGUAGES.map(button) }</div> }
}

/// Light, dark, or as the system says.
fn colours(props: &SettingsProps) -> Html {
    let one = |name: &'static str, theme: Theme| {
        let onclick = props
            .dispatch
            .reform(move |_: MouseEvent| Action::Theme(theme));
        html! {
            <button id={format!("theme-{theme:?}").to_lowercase()} aria-pressed={(props.theme == theme).to_string()} {onclick}>{ name }</button>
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
    run: (u64, u64, u64),
    id: &'static str,
    range: RangeInclusive<u64>,
    now: u64,
    to: fn(u64, (u64, u64, u64)) -> Action,
) -> Html {
    let onchange = props.dispatch.reform(move |event: Event| {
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
fn run(props: &SettingsProps, size: (u64, u64, u64)) -> Html {
    let (nodes, seed, clients) = size;
    let onseed = props.dispatch.reform(move |event: Event| {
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
    let fresh = props.dispatch.reform(move |_: MouseEvent| Action::NewRun {
        nodes,
        seed: fresh_seed(),
        clients,
    });
    let again = props.dispatch.reform(move |_: MouseEvent| Action::NewRun {
        nodes,
        seed,
        clients,
    });
    html! { <>
        <h2>{ t!("settings.run") }</h2>
        <div class="fields">
            <label><span>{ t!("settings.nodes") }</span>
                { count(props, size, "set-nodes", 1..=raftwerk_sim::MAX_NODES, nodes,
                    |nodes, (_, seed, clients)| Action::NewRun { nodes, seed, clients }) }</label>
            <label><span>{ t!("panel.clients") }</span>
                { count(props, size, "set-clients", 1..=MAX_CLIENTS, clients,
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
fn rules(props: &SettingsProps, now: Switches) -> Html {
    let rule = |id: &'static str, name: &'static str, on: bool, then: Switches| {
        let onchange = props
            .dispatch
            .reform(move |_: Event| Action::SetRules(then));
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
fn autopilot(props: &SettingsProps, now: Option<u64>) -> Html {
    let onchange = props.dispatch.reform(|event: Event| {
        let select = event.target_unchecked_into::<HtmlSelectElement>();
        Action::SetAutopilot(select.value().parse().ok())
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
fn disks(props: &SettingsProps, lies: bool) -> Html {
    let onchange = props
        .dispatch
        .reform(move |_: Event| Action::SetVolatileSyncs(!lies));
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
