//! The header, which is the same on every page. Live adds the cluster's status and its lock.

use crate::base::text::{self, t};
use crate::model::action::{Action, Mode};
use crate::model::page::{DisplayMode, Page};
use crate::source::host::Host;
use crate::widgets::shortcuts::{self, Shortcut};
use yew::prelude::*;

const PRESENT_ICON: &str = "M3 4H21M5 4V15H19V4M12 15V18M8 21 12 18 16 21";
const SHARE_ICON: &str = "M12 15V4M8 8 12 4 16 8M7 11H5V20H19V11H17";
const SETTINGS_ICON: &str = "M4 7H13M17 7H20M4 17H7M11 17H20M13 7a2 2 0 1 0 4 0a2 2 0 1 0-4 0M7 17a2 2 0 1 0 4 0a2 2 0 1 0-4 0";

#[derive(Properties, PartialEq)]
pub struct TopBarProps {
    /// The action of the link to mark as current.
    pub current: Action,
    pub host: Host,
    /// A live cluster's status, tabs and lock.
    pub live: Option<Html>,
    /// Whether to offer the presentation view.
    pub can_present: bool,
    /// Whether the Share and Settings popovers are open.
    pub sharing: bool,
    pub settings: bool,
    /// The current language, so that changing it redraws the text.
    pub lang: &'static str,
    pub on_settings: Callback<bool>,
    pub dispatch: Callback<Action>,
}

#[function_component]
pub fn TopBar(props: &TopBarProps) -> Html {
    let link = |id: &'static str, name: Html, title: Option<&'static str>, action: Action| {
        let current = (action == props.current).then_some("page");
        html! { <button {id} {title} aria-current={current} onclick={props.dispatch.reform(move |_| action.clone())}>{ name }</button> }
    };
    let toggle = |id: &'static str,
                  name: &'static str,
                  icon: &'static str,
                  is_open: bool,
                  onclick: Callback<MouseEvent>| {
        html! {
            <button {id} class="opens" aria-expanded={is_open.to_string()} aria-label={name} {onclick}>
                <svg viewBox="0 0 24 24" aria-hidden="true"><path d={icon} /></svg><span>{ name }</span>
            </button>
        }
    };
    let sharing = props.sharing;
    let settings = props.settings;
    let live_unavailable_reason = props
        .host
        .status_message()
        .filter(|_| props.host.is_play_without_cluster());
    html! {
        <header class="topbar" lang={props.lang}>
            <nav aria-label={t!("bar.pages")}>
                { link("story-open", html! { <>{ logo() }<span>{ "Raftwerk" }</span></> }, Some(t!("bar.story")), Action::OpenPage(Page::Story)) }
                { link("lessons-open", t!("bar.learn").into(), None, Action::OpenPage(Page::Lessons)) }
                { link("challenges-open", t!("bar.challenges").into(), None, Action::OpenPage(Page::Challenges)) }
                { link("mode-playground", t!("bar.playground").into(), None, Action::Mode(Mode::Playground)) }
                { link("mode-live", "Live".into(), live_unavailable_reason, Action::Mode(Mode::Live)) }
            </nav>
            if let Some(status) = props.live.clone() { <div class="live-status">{ status }</div> }
            if props.can_present { { present(&props.dispatch) } }
            { toggle("share-open", t!("share.title"), SHARE_ICON, sharing, props.dispatch.reform(move |_| Action::Share(!sharing))) }
            { toggle("settings-open", t!("settings.title"), SETTINGS_ICON, settings, props.on_settings.reform(move |_| !settings)) }
        </header>
    }
}

/// The button that opens the presentation view.
pub fn present(dispatch: &Callback<Action>) -> Html {
    let name = t!("bar.present");
    let onclick = dispatch.reform(|_| Action::SetDisplayMode(DisplayMode::Presentation));
    html! {
        <button id="present" class="opens" aria-label={name} title={shortcuts::tooltip(name, Shortcut::Present)} {onclick}>
            <svg viewBox="0 0 24 24" aria-hidden="true"><path d={PRESENT_ICON} /></svg><span>{ name }</span>
        </button>
    }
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

/// The notice below the top bar that shows the local cluster's build status.
pub fn notice(host: Host, dispatch: &Callback<Action>, close: &Callback<()>) -> Html {
    let Some(message) = host.status_message() else {
        return html! {};
    };
    let live = dispatch.reform(|_: MouseEvent| Action::Mode(Mode::Live));
    html! {
        <section id="nodes-news" class="notice nodes-news" lang={text::language()} aria-label={t!("host.name")}>
            <p role="status">{ message }</p>
            if host == Host::Cluster {
                <button id="show-live" class="primary" onclick={live}>{ t!("host.show") }</button>
            }
            <button id="nodes-news-close" onclick={close.reform(|_: MouseEvent| ())}>{ t!("common.close") }</button>
        </section>
    }
}
