//! The Settings popover: appearance, language, and the size and rules of the simulated run.

use crate::base::text::{LANGUAGES, t};
use crate::model::action::{Action, Theme};
use crate::model::setup::preset;
use crate::widgets::dropdown;
use crate::widgets::shortcuts::{self, Shortcut};
use raftwerk_core::Switches;
use std::ops::RangeInclusive;
use web_sys::HtmlInputElement;
use yew::prelude::*;

/// The maximum number of clients in the settings.
pub const MAX_CLIENTS: u64 = 6;
/// The voter counts that the autopilot can maintain.
pub const VOTERS: [u64; 3] = [3, 5, 7];

/// The values from which a new run starts.
#[derive(Clone, Copy, PartialEq)]
pub struct RunParameters {
    pub nodes: u64,
    pub seed: u64,
    pub clients: u64,
}

/// The settings of the simulated run.
#[derive(Clone, Copy, PartialEq)]
pub struct RunSettings {
    pub parameters: RunParameters,
    /// The run's optional Raft rules. With `None`, only `parameters` can be changed.
    pub switches: Option<Switches>,
    /// Whether disks acknowledge fsync before the data is durable.
    pub volatile_syncs: bool,
    /// The number of voters that the autopilot maintains by replacing failed ones, if it is enabled.
    pub autopilot: Option<u64>,
}

#[derive(Properties, PartialEq)]
pub struct SettingsProps {
    /// `None` for a live cluster and for Ranges.
    pub run: Option<RunSettings>,
    /// Additional controls at the top, such as those that do not fit above the diagram on a phone.
    pub controls: Html,
    /// The current language.
    pub lang: &'static str,
    /// Whether the page has keyboard shortcuts to list.
    pub has_help: bool,
    /// Whether single-character shortcuts are enabled.
    pub character_keys: bool,
    pub theme: Theme,
    pub reduced_motion: bool,
    pub on_reduced_motion: Callback<bool>,
    pub dispatch: Callback<Action>,
    pub close: Callback<()>,
}

/// The settings, below the top bar.
#[function_component]
pub fn Settings(props: &SettingsProps) -> Html {
    let reduced_motion = props.reduced_motion;
    let toggle_motion = props
        .on_reduced_motion
        .reform(move |_: Event| !reduced_motion);
    let character_keys = props.character_keys;
    let toggle_keys = props
        .dispatch
        .reform(move |_: Event| Action::SetCharacterKeys(!character_keys));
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
            <div class="row">{ theme_buttons(props) }{ language_buttons(props, props.lang) }</div>
            <label class="check">
                <input type="checkbox" id="calm" checked={reduced_motion} onchange={toggle_motion} />
                <span>{ t!("settings.reduce-motion") }</span></label>
            if let Some(settings) = props.run {
                { run_section(props, settings.parameters) }
                if let Some(switches) = settings.switches {
                    { rules(props, switches) }
                    { autopilot(props, settings.autopilot) }
                    { disks(props, settings.volatile_syncs) }
                }
            }
            <h2>{ t!("settings.keyboard") }</h2>
            <label class="check">
                <input type="checkbox" id="letters" checked={character_keys} onchange={toggle_keys} />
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
pub fn presets(current: Switches, dispatch: &Callback<Action>) -> Html {
    let button = |id: &'static str, name: &str, title: &'static str, switches: Switches| {
        let is_active = switches == current;
        let onclick =
            (!is_active).then(|| dispatch.reform(move |_: MouseEvent| Action::SetRules(switches)));
        html! { <button {id} {title} aria-pressed={is_active.to_string()} {onclick}>{ name }</button> }
    };
    let [paper_rules, production_rules] =
        [false, true].map(|production| preset(current, production));
    html! {
        <div class="segments" role="group" aria-label={t!("settings.rules")}>
            { button("rules-paper", "Paper", t!("bar.paper-hint"), paper_rules) }
            { button("rules-production", t!("bar.production"), t!("bar.production-hint"), production_rules) }
        </div>
    }
}

fn language_buttons(props: &SettingsProps, current: &str) -> Html {
    let button = |(code, name): (&'static str, &'static str)| {
        html! {
            <button id={format!("language-{code}")} lang={code} aria-pressed={(code == current).to_string()}
                onclick={props.dispatch.reform(move |_| Action::Language(code))}>{ name }</button>
        }
    };
    html! { <div class="segments" role="group" aria-label={t!("settings.language")}>{ for LANGUAGES.map(button) }</div> }
}

/// Buttons for the system, light and dark themes.
fn theme_buttons(props: &SettingsProps) -> Html {
    let button = |name: &'static str, theme: Theme| {
        let onclick = props
            .dispatch
            .reform(move |_: MouseEvent| Action::Theme(theme));
        html! {
            <button id={format!("theme-{theme:?}").to_lowercase()} aria-pressed={(props.theme == theme).to_string()} {onclick}>{ name }</button>
        }
    };
    html! {
        <div class="segments" role="group" aria-label={t!("settings.theme")}>
            { button("System", Theme::System) }
            { button(t!("settings.light"), Theme::Light) }
            { button(t!("settings.dark"), Theme::Dark) }
        </div>
    }
}

/// A dropdown for a count. `to_action` builds the action that restarts the run with the chosen count.
fn count_dropdown(
    props: &SettingsProps,
    (id, label): (&str, &str),
    range: RangeInclusive<u64>,
    current: u64,
    to_action: impl Fn(u64) -> Action + 'static,
) -> Html {
    let option = |count: u64| (count, count.to_string());
    let on_change = props.dispatch.reform(to_action);
    dropdown::numbers(id, label, range.map(option), option(current), &on_change)
}

/// The node count, client count and seed. Each change starts a new run.
fn run_section(props: &SettingsProps, parameters: RunParameters) -> Html {
    let RunParameters {
        nodes,
        seed,
        clients,
    } = parameters;
    let on_seed_change = props.dispatch.reform(move |event: Event| {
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
    let new_seed = props.dispatch.reform(move |_: MouseEvent| Action::NewRun {
        nodes,
        seed: random_seed(),
        clients,
    });
    html! { <>
        <h2>{ t!("settings.run") }</h2>
        <div class="fields">
            { count_dropdown(props, ("set-nodes", t!("settings.nodes")), 1..=raftwerk_sim::MAX_NODES, nodes,
                move |nodes| Action::NewRun { nodes, seed, clients }) }
            { count_dropdown(props, ("set-clients", t!("panel.clients")), 1..=MAX_CLIENTS, clients,
                move |clients| Action::NewRun { nodes, seed, clients }) }
            <label><span>{ "Seed" }</span>
                <input id="set-seed" class="mono" value={format!("{seed:X}")} onchange={on_seed_change}
                    spellcheck="false" autocapitalize="off" autocorrect="off" autocomplete="off" size="8" /></label>
        </div>
        <div class="row">
            <button id="new-seed" onclick={new_seed}>{ t!("settings.new-seed") }</button>
        </div>
    </> }
}

/// The optional rules. A change restarts the run with the same seed.
fn rules(props: &SettingsProps, current: Switches) -> Html {
    // `toggled` is the set of rules that a click on the checkbox selects.
    let rule = |id: &'static str, name: &'static str, on: bool, toggled: Switches| {
        let onchange = props
            .dispatch
            .reform(move |_: Event| Action::SetRules(toggled));
        html! {
            <label class="check"><input type="checkbox" {id} checked={on} {onchange} />
                <span>{ name }</span></label>
        }
    };
    html! { <>
        <h2>{ t!("settings.rules") }</h2>
        { rule("rule-pre-vote", t!("settings.pre-vote"), current.pre_vote,
            Switches { pre_vote: !current.pre_vote, ..current }) }
        { rule("rule-check-quorum", t!("settings.check-quorum"), current.check_quorum,
            Switches { check_quorum: !current.check_quorum, ..current }) }
        // With stickiness, a node that has a live leader ignores vote requests.
        { rule("rule-stickiness", t!("settings.stickiness"), current.stickiness,
            Switches { stickiness: !current.stickiness, ..current }) }
        { rule("rule-lease-reads", t!("settings.lease-reads"), current.lease_reads,
            Switches { lease_reads: !current.lease_reads, ..current }) }
        <p class="soft">{ t!("settings.rules-hint") }</p>
    </> }
}

/// The number of voters that the leader maintains automatically, if any.
fn autopilot(props: &SettingsProps, current: Option<u64>) -> Html {
    const OFF: u64 = 0;
    let option = |voters: u64| match voters {
        OFF => (OFF, t!("settings.off").to_string()),
        _ => (voters, voters.to_string()),
    };
    let offered = [OFF].into_iter().chain(VOTERS).map(option);
    let on_change = props
        .dispatch
        .reform(|voters| Action::SetAutopilot((voters != OFF).then_some(voters)));
    html! { <>
        <h2>{ "Autopilot" }</h2>
        { dropdown::numbers("set-autopilot", t!("settings.voters"), offered, option(current.unwrap_or(OFF)), &on_change) }
        <p class="soft">
            { t!("settings.autopilot-hint") }
        </p>
    </> }
}

/// The checkbox for disks that acknowledge fsync too early, which violates Raft's durability assumption.
fn disks(props: &SettingsProps, volatile_syncs: bool) -> Html {
    let onchange = props
        .dispatch
        .reform(move |_: Event| Action::SetVolatileSyncs(!volatile_syncs));
    html! { <>
        <h2>{ t!("settings.disks") }</h2>
        <label class="check"><input type="checkbox" id="disks-lie" checked={volatile_syncs} {onchange} />
            <span>{ t!("settings.lying-disks") }</span></label>
        <p class="soft">
            { t!("settings.disks-hint") }
        </p>
    </> }
}

/// Parses a hexadecimal seed, with or without `0x`.
#[must_use]
pub fn parse_seed(text: &str) -> Option<u64> {
    let text = text
        .trim()
        .trim_start_matches("0x")
        .trim_start_matches("0X");
    u64::from_str_radix(text, 16).ok()
}

/// Derives a seed from the clock. This is the only source of entropy; the run itself is deterministic.
pub(super) fn random_seed() -> u64 {
    let millis = js_sys::Date::now() as u64;
    // A multiplicative hash, so that close timestamps give unrelated seeds. Its top 24 bits make a
    // seed of six hexadecimal digits.
    (millis.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40) & 0xff_ffff
}
