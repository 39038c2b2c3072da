//! The top bar: which page, which run, who leads, whether the checks hold, how it looks.

use crate::action::{Action, Mode, Theme};
use crate::console::identity::Identity;
use crate::export::ExportMenu;
use crate::host::Host;
use crate::keys::{self, Does};
use crate::live::Live;
use crate::page::Page;
use crate::panel::coarse;
use crate::picture::Picture;
use crate::screen::Screen;
use crate::settings::{Settings, preset};
use crate::text::{self, t};
use raftwerk_core::Switches;
use raftwerk_core::trace::Role;
use raftwerk_wire::view::{ClusterView, NodeCondition};
use yew::prelude::*;

/// What is known about the live source.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct LiveLine {
    /// How many nodes are heard, of how many.
    pub connected: (usize, usize),
    /// Their reports have stopped, though not yet for so long that they count as gone.
    pub silent: bool,
    /// How long ago the moment shown was; `None`: it is now.
    pub ago: Option<String>,
    /// What is shown is a recording.
    pub recorded: bool,
}

impl LiveLine {
    pub fn of(live: &Live) -> LiveLine {
        let status = live.status();
        LiveLine {
            connected: (status.connected_nodes, status.total),
            silent: status.connected_nodes > 0 && live.silence().is_some(),
            ago: live.ago().map(coarse),
            recorded: live.taken().is_some(),
        }
    }
}

/// Props of [`TopBar`].
#[derive(Properties, PartialEq)]
pub struct TopBarProps {
    /// The cluster.
    pub view: Picture,
    /// Where the view comes from.
    pub mode: Mode,
    /// What stands behind the page.
    pub host: Host,
    /// Whether changes to the live cluster are unlocked.
    pub unlocked: bool,
    /// Whether the panels are open; `None` in views that always have them.
    pub details: Option<bool>,
    /// State of the live source.
    pub live: LiveLine,
    /// The live cluster or recording, if one is shown.
    pub connection: Option<Live>,
    /// Whether Figure 2 is open; `None` in views without that toggle.
    pub figure2: Option<bool>,
    /// The run: nodes, seed, clients.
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
    /// Whether the settings are open, and how to open them.
    pub settings: bool,
    /// The page that is shown.
    pub page: Page,
    /// Whether the run belongs to a lesson.
    pub lesson: bool,
    /// The language of its words.
    pub lang: &'static str,
    /// Whether the screen of ranges is open.
    pub ranges: bool,
    /// Whether the panel about links and files is open.
    pub sharing: bool,
    /// Opens or closes the settings.
    pub on_settings: Callback<bool>,
    /// Opens the list of checks.
    pub on_checks: Callback<()>,
    /// What to do.
    pub act: Callback<Action>,
}

/// The top bar.
#[function_component]
pub fn TopBar(props: &TopBarProps) -> Html {
    html! {
        <header class="topbar">
            { pages(props) }
            if props.page == Page::Workbench {
                <div class="bench">{ tools(props) }</div>
            } else {
                <span class="grow" />
                { figure2(props) }
                { language(props) }
                { theme(props) }
                if props.page == Page::Figure { { link(props) }{ present(props) } }
            }
        </header>
    }
}

/// The pages. They are the same wherever one is.
fn pages(props: &TopBarProps) -> Html {
    let here = match props.page {
        Page::Workbench => Action::Mode(props.mode),
        Page::Figure if props.lesson => Action::Visit(Page::Lessons),
        Page::Figure => Action::Visit(Page::Rules),
        page => Action::Visit(page),
    };
    let one = |id: &'static str, name: Html, title: Option<&'static str>, action: Action| {
        let current = (action == here).then_some("page");
        let onclick = props.act.reform(move |_: MouseEvent| action.clone());
        html! { <button {id} {title} aria-current={current} {onclick}>{ name }</button> }
    };
    let name = html! { <>{ logo() }<span>{ "Raftwerk" }</span></> };
    let why_not = props.host.news().filter(|_| !props.host.has_live());
    html! {
        <nav lang={props.lang} aria-label={t!("bar.pages")}>
            { one("story-open", name, Some(t!("bar.story")), Action::Visit(Page::Story)) }
            { one("lessons-open", t!("bar.lessons").into(), None, Action::Visit(Page::Lessons)) }
            { one("rules-open", t!("bar.rules").into(), None, Action::Visit(Page::Rules)) }
            { one("mode-playground", t!("bar.playground").into(), None, Action::Mode(Mode::Playground)) }
            { one("mode-live", "Live".into(), why_not, Action::Mode(Mode::Live)) }
        </nav>
    }
}

/// Offers the next language, in that language.
fn language(props: &TopBarProps) -> Html {
    let at = text::LANGUAGES
        .iter()
        .position(|(code, _)| *code == props.lang);
    let (code, name) = text::LANGUAGES[at.map_or(0, |at| at + 1) % text::LANGUAGES.len()];
    let onclick = props
        .act
        .reform(move |_: MouseEvent| Action::Language(code));
    html! {
        <button id="language" class="quiet" lang={code} aria-label={name} {onclick}>
            <span class="word">{ name }</span><span class="code">{ code }</span></button>
    }
}

/// Copies the address of a figure: its run, at this moment.
fn link(props: &TopBarProps) -> Html {
    let onclick = props.act.reform(|_: MouseEvent| Action::CopyLink);
    let name = t!("bar.link");
    html! {
        <button class="icon" id="figure-link" aria-label={name} {onclick} title={keys::tip(name, Does::CopyLink)}>
            <svg viewBox="0 0 24 24" aria-hidden="true">
                <path class="hollow" d="M10 7.5H7.5a4.5 4.5 0 0 0 0 9H10M14 7.5h2.5a4.5 4.5 0 0 1 0 9H14M8 12H16" />
            </svg></button>
    }
}

fn present(props: &TopBarProps) -> Html {
    let onclick = props.act.reform(|_: MouseEvent| Action::Show(Screen::Wall));
    let name = t!("bar.present");
    html! {
        <button class="icon" id="present" aria-label={name} {onclick}
            title={keys::tip(name, Does::Present)} aria-keyshortcuts={keys::name(Does::Present)}>
            <svg viewBox="0 0 24 24" aria-hidden="true">
                <path class="hollow" d="M3.5 5H20.5V15.5H3.5ZM12 15.5V18M8 20.5 12 18 16 20.5" />
            </svg></button>
    }
}

/// What the workbench adds.
fn tools(props: &TopBarProps) -> Html {
    let (nodes, ..) = props.run;
    // Some may have come since the run began.
    let nodes = nodes.max(props.view.nodes.len() as u64);
    let open = props.settings;
    let toggle = props.on_settings.reform(move |_: MouseEvent| !open);
    let shown = props.ranges;
    let ranges = props
        .act
        .reform(move |_: MouseEvent| Action::Ranges(!shown));
    let help = props.act.reform(|_: MouseEvent| Action::ShowHelp(true));
    html! {
        <>
            <h1 class="visually-hidden">{ "Raftwerk" }</h1>
            if let Some(connection) = &props.connection {
                if !props.live.recorded { <Identity live={connection.clone()} view={Picture(props.view.0.clone())} /> }
                { live(props) }
            } else {
                <button id="settings-open" class="setup" aria-expanded={open.to_string()}
                    title={t!("bar.settings")} onclick={toggle}>
                    <span>{ t!("bar.nodes", nodes) }</span>
                    if props.lies { <b class="lies">{ t!("bar.lying-disks") }</b> }
                    <svg viewBox="0 0 10 6" aria-hidden="true"><path d="M1 1 5 5 9 1" /></svg>
                </button>
                if props.details.is_some() { { presets(props) } }
                <button id="ranges-open" class="toggle" aria-pressed={shown.to_string()} onclick={ranges}
                    title={t!("bar.ranges-hint")}>{ t!("bar.ranges") }</button>
            }
            <span class="grow" />
            { leader(&props.view, props.live.silent) }
            { checks(props) }
            { figure2(props) }
            if let Some(open) = props.details {
                <button id="details" class="toggle" aria-pressed={open.to_string()}
                    title={t!("bar.details-hint")}
                    onclick={props.act.reform(move |_| Action::Details(!open))}>{ t!("panel.details") }</button>
            }
            { lock(props) }
            { share(props) }
            { theme(props) }
            <ExportMenu act={props.act.clone()} />
            { present(props) }
            <button class="icon" id="help" title={keys::tip(t!("bar.help-hint"), Does::Help)} aria-label={t!("bar.help")}
                aria-keyshortcuts={keys::name(Does::Help)} onclick={help}>{ "?" }</button>
            if open {
                <Settings run={props.run} lies={props.lies} autopilot={props.autopilot}
                    switches={props.switches} theme={props.theme} calm={props.calm} on_calm={props.on_calm.clone()} act={props.act.clone()}
                    letters={props.letters}
                    close={props.on_settings.reform(|()| false)} />
            }
        </>
    }
}

/// Switches between the paper's rules and the production rules. With a custom mix, neither is pressed.
fn presets(props: &TopBarProps) -> Html {
    let button = |id: &'static str, name: &str, title: &'static str, production: bool| {
        let switches = preset(props.switches, production);
        let active = switches == props.switches;
        let onclick = (!active).then(|| {
            props
                .act
                .reform(move |_: MouseEvent| Action::Switches(switches))
        });
        html! { <button {id} {title} aria-pressed={active.to_string()} {onclick}>{ name }</button> }
    };
    html! {
        <div class="segments" role="group" aria-label={t!("settings.rules")}>
            { button("rules-paper", "Paper", t!("bar.paper-hint"), false) }
            { button("rules-production", t!("bar.production"), t!("bar.production-hint"), true) }
        </div>
    }
}

fn figure2(props: &TopBarProps) -> Option<Html> {
    let open = props.figure2?;
    let onclick = props.act.reform(move |_| Action::Figure2(!open));
    Some(html! {
        <button id="figure2-open" class="toggle" aria-pressed={open.to_string()} {onclick}>{ t!("figure2.title") }</button>
    })
}

fn logo() -> Html {
    html! {
        <svg class="logo" viewBox="0 0 32 32" aria-hidden="true">
            <path class="ring" d="M16 5.5 26 12.8 22.2 24.5H9.8L6 12.8Z" />
            <circle class="lead" cx="16" cy="5.5" r="4.4" />
            <circle cx="26" cy="12.8" r="3.1" /><circle cx="22.2" cy="24.5" r="3.1" />
            <circle cx="9.8" cy="24.5" r="3.1" /><circle cx="6" cy="12.8" r="3.1" />
        </svg>
    }
}

fn live(props: &TopBarProps) -> Html {
    let (connected, total) = props.live.connected;
    if props.live.recorded {
        let close = props
            .act
            .reform(|_: MouseEvent| Action::Mode(Mode::Playground));
        return html! { <>
            <strong class="then" id="recorded">{ "Recording" }</strong>
            <button id="close-recording" onclick={close}>{ "Close" }</button>
        </> };
    }
    if let Some(ago) = &props.live.ago {
        let now = props.act.reform(|_: MouseEvent| Action::End);
        return html! { <>
            <strong class="then" id="live-then">{ format!("{ago} ago") }</strong>
            <button id="to-now" onclick={now} title={keys::tip("Back to now", Does::End)}>
                { "Back to now" }</button>
        </> };
    }
    html! {
        if props.live.silent {
            <span class="live-line" id="live-status">{ "no updates" }</span>
        } else if total > 0 {
            <span class="live-line" id="live-status">
                { format!("{connected} of {total}") }
                <span class="word">{ " nodes connected" }</span></span>
        }
    }
}

/// Comes after the status texts, so that it does not move under the pointer when they change.
fn lock(props: &TopBarProps) -> Option<Html> {
    let (live, unlocked) = (&props.live, props.unlocked);
    let is_current = props.connection.is_some() && !live.recorded && live.ago.is_none();
    let onclick = props.act.reform(move |_| Action::Unlock(!unlocked));
    (is_current && live.connected.1 > 0).then(|| {
        html! {
            <button id="arm" class={classes!(unlocked.then_some("unlocked"))} {onclick}>
                { if unlocked { "Lock changes" } else { "Unlock changes" } }</button>
        }
    })
}

/// The nodes that claim to lead, the newest term first.
fn leader(view: &ClusterView, silent: bool) -> Html {
    let leaders = view
        .nodes
        .iter()
        .filter(|card| card.condition == NodeCondition::Up && !silent)
        .filter_map(|card| {
            card.view
                .as_ref()
                .map(|view| (view.term, card.id, view.role))
        })
        .filter(|(_, _, role)| *role == Role::Leader)
        .map(|(term, id, _)| (term, id));
    let mut leaders: Vec<(u64, u64)> = leaders.collect();
    leaders.sort_unstable();
    leaders.reverse();
    let newest = leaders
        .first()
        .map(|(_, id)| id.to_string())
        .unwrap_or_default();
    let mut conditions = view.nodes.iter().map(|card| card.condition);
    let is_unsure = silent || conditions.any(|one| one == NodeCondition::Unknown);
    let text = match leaders.as_slice() {
        [] if is_unsure => t!("bar.leader-unknown").to_string(),
        [] => t!("bar.no-leader").to_string(),
        [(term, id)] => t!("bar.leader", id, term),
        [(term, id), rest @ ..] => {
            let others: Vec<String> = rest
                .iter()
                .map(|(term, id)| t!("bar.stale-leader", id, term))
                .collect();
            [t!("bar.leader", id, term), others.join(", ")].join(", ")
        }
    };
    html! { <span id="leader" class="leader" data-node={newest}>{ text }</span> }
}

fn checks(props: &TopBarProps) -> Html {
    let all = props.view.checks.len();
    if all == 0 {
        return html! {};
    }
    let holding = props.view.checks.iter().filter(|check| check.holds).count();
    let onclick = props.on_checks.reform(|_: MouseEvent| ());
    let class = if holding == all {
        "checks"
    } else {
        "checks broken"
    };
    let text = if holding == all {
        t!("bar.checks-hold")
    } else {
        t!("bar.check-violated")
    };
    html! {
        <button id="checks-open" {class} {onclick} title={t!("bar.checks-hint")}>
            <span class="word">{ text }</span>
            <span class="mono">{ t!("app.count-of", at = holding, all) }</span>
        </button>
    }
}

fn share(props: &TopBarProps) -> Html {
    let open = props.sharing;
    let onclick = props.act.reform(move |_: MouseEvent| Action::Share(!open));
    html! {
        <button id="share-open" class="setup" aria-expanded={open.to_string()} aria-label={t!("share.title")} {onclick}>
            <span class="word">{ t!("share.title") }</span>
            <svg class="book" viewBox="0 0 20 16" aria-hidden="true">
                <path d="M10 11V1M6 5 10 1 14 5M4 8H2V15H18V8H16" />
            </svg></button>
    }
}

fn theme(props: &TopBarProps) -> Html {
    let (next, name) = match props.theme {
        Theme::System => (Theme::Light, t!("bar.theme-system")),
        Theme::Light => (Theme::Dark, t!("bar.theme-light")),
        Theme::Dark => (Theme::System, t!("bar.theme-dark")),
    };
    let onclick = props.act.reform(move |_: MouseEvent| Action::Theme(next));
    html! {
        <button id="theme" class="icon" {onclick} title={name} aria-label={name}>
            <svg viewBox="0 0 24 24" aria-hidden="true">
                <circle class="hollow" cx="12" cy="12" r="7.5" />
                if props.theme == Theme::System { <path d="M12 4.5a7.5 7.5 0 0 1 0 15Z" /> }
                if props.theme == Theme::Dark { <circle cx="12" cy="12" r="7.5" /> }
            </svg>
        </button>
    }
}
