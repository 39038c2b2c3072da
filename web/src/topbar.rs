//! The header, which is the same on every page. Live adds the cluster's status and its lock.

use crate::action::{Action, Mode};
use crate::console::identity::Identity;
use crate::host::Host;
use crate::keys::{self, Does};
use crate::live::Live;
use crate::page::Page;
use crate::panel::coarse;
use crate::picture::Picture;
use crate::text::t;
use yew::prelude::*;

const SHARE_ICON: &str = "M12 15V4M8 8 12 4 16 8M7 11H5V20H19V11H17";
const SETTINGS_ICON: &str = "M4 7H13M17 7H20M4 17H7M11 17H20M13 7a2 2 0 1 0 4 0a2 2 0 1 0-4 0M7 17a2 2 0 1 0 4 0a2 2 0 1 0-4 0";

/// A live cluster or a recording of one.
#[derive(Clone, PartialEq)]
pub struct LiveStatus {
    live: Live,
    view: Picture,
    unlocked: bool,
    /// The number of connected nodes, and of all nodes.
    connected: (usize, usize),
    /// Reports have stopped, though not yet for long enough to count as disconnected.
    is_silent: bool,
    /// The age of the moment shown. `None` for the present.
    ago: Option<String>,
}

impl LiveStatus {
    pub fn of(live: &Live, view: Picture, unlocked: bool) -> LiveStatus {
        let status = live.status();
        LiveStatus {
            live: live.clone(),
            view,
            unlocked,
            connected: (status.connected_nodes, status.total),
            is_silent: status.connected_nodes > 0 && live.silence().is_some(),
            ago: live.ago().map(coarse),
        }
    }
}

#[derive(Properties, PartialEq)]
pub struct TopBarProps {
    /// The action of the link to mark as current.
    pub current: Action,
    pub host: Host,
    pub live: Option<LiveStatus>,
    /// Whether the Share and Settings popovers are open.
    pub sharing: bool,
    pub settings: bool,
    /// The current language, so that changing it redraws the text.
    pub lang: &'static str,
    pub on_settings: Callback<bool>,
    pub act: Callback<Action>,
}

#[function_component]
pub fn TopBar(props: &TopBarProps) -> Html {
    let link = |id: &'static str, name: Html, title: Option<&'static str>, action: Action| {
        let current = (action == props.current).then_some("page");
        html! { <button {id} {title} aria-current={current} onclick={props.act.reform(move |_| action.clone())}>{ name }</button> }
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
    let (sharing, settings) = (props.sharing, props.settings);
    let why_no_live = props.host.news().filter(|_| !props.host.has_live());
    html! {
        <header class="topbar" lang={props.lang}>
            <nav aria-label={t!("bar.pages")}>
                { link("story-open", html! { <>{ logo() }<span>{ "Raftwerk" }</span></> }, Some(t!("bar.story")), Action::Visit(Page::Story)) }
                { link("lessons-open", t!("bar.learn").into(), None, Action::Visit(Page::Lessons)) }
                { link("challenges-open", t!("bar.challenges").into(), None, Action::Visit(Page::Challenges)) }
                { link("mode-playground", t!("bar.playground").into(), None, Action::Mode(Mode::Playground)) }
                { link("mode-live", "Live".into(), why_no_live, Action::Mode(Mode::Live)) }
            </nav>
            if let Some(status) = &props.live { <div class="live-status">{ live_status(status, &props.act) }</div> }
            { toggle("share-open", t!("share.title"), SHARE_ICON, sharing, props.act.reform(move |_| Action::Share(!sharing))) }
            { toggle("settings-open", t!("settings.title"), SETTINGS_ICON, settings, props.on_settings.reform(move |_| !settings)) }
        </header>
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

/// Live is always in English, because it quotes the server.
fn live_status(status: &LiveStatus, act: &Callback<Action>) -> Html {
    if status.live.taken().is_some() {
        return html! { <>
            <strong id="recorded">{ "Recording" }</strong>
            <button id="close-recording" onclick={act.reform(|_| Action::Mode(Mode::Playground))}>{ "Close" }</button>
        </> };
    }
    let ((connected, total), unlocked) = (status.connected, status.unlocked);
    html! { <>
        <Identity live={status.live.clone()} view={status.view.clone()} />
        if let Some(ago) = &status.ago {
            <strong id="live-then">{ format!("{ago} ago") }</strong>
            <button id="to-now" onclick={act.reform(|_| Action::End)} title={keys::tip("Back to now", Does::End)}>{ "Back to now" }</button>
        } else if total > 0 {
            <span id="live-status">
                if status.is_silent {
                    { "no updates" }
                } else {
                    { format!("{connected} of {total}") }<span class="word">{ " nodes connected" }</span>
                }
            </span>
            // It comes last, so that it does not move under the pointer when the status changes.
            <button id="arm" class={unlocked.then_some("unlocked")} onclick={act.reform(move |_| Action::Unlock(!unlocked))}>
                { if unlocked { "Lock changes" } else { "Unlock changes" } }</button>
        }
    </> }
}
