//! The panels and their tabs, and which of them are open.

use super::feed::{Pane, RIGHT};
use super::views::View;
use super::{App, Msg};
use crate::action::Selection;
use crate::checks::Checks;
use crate::events::Events;
use crate::figure2::Figure2Panel;
use crate::inspector::Inspector;
use crate::keys::{self, Does};
use crate::kv_panel::KvPanel;
use crate::logs::Logs;
use crate::media::storage;
use crate::page::Page;
use crate::panel::PanelProps;
use crate::screen::Screen;
use crate::text::t;
use gloo_timers::callback::Timeout;
use wasm_bindgen::JsCast;
use yew::prelude::*;

/// What there is a tab for beside the stage.
pub const BESIDE: &[Tab] = &[Tab::Kv, Tab::Events, Tab::Checks, Tab::Figure2];
/// What there is a tab for where the logs have a place of their own.
pub const WITHOUT_LOGS: &[Tab] = &[
    Tab::Node,
    Tab::Events,
    Tab::Kv,
    Tab::Checks,
    Tab::Time,
    Tab::Figure2,
];
/// What there is a tab for where the sheet is all the room that is left.
pub const ALL: &[Tab] = &[
    Tab::Node,
    Tab::Logs,
    Tab::Events,
    Tab::Kv,
    Tab::Checks,
    Tab::Time,
    Tab::Figure2,
];

/// The panel shown where there is no room for all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tab {
    /// What is selected.
    Node,
    /// The logs side by side.
    Logs,
    /// What happened.
    Events,
    /// Clients and keys.
    Kv,
    /// Invariants.
    Checks,
    /// The space-time diagram.
    Time,
    /// The rules of the paper.
    Figure2,
}

impl Tab {
    fn id(self) -> &'static str {
        match self {
            Tab::Node => "tab-node",
            Tab::Logs => "tab-logs",
            Tab::Events => "tab-events",
            Tab::Kv => "tab-clients",
            Tab::Checks => "tab-checks",
            Tab::Time => "tab-time",
            Tab::Figure2 => "tab-figure2",
        }
    }

    /// What it is called.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Tab::Node => t!("panel.node"),
            Tab::Logs => t!("panel.logs"),
            Tab::Events => t!("panel.events"),
            Tab::Kv => t!("panel.clients"),
            Tab::Checks => t!("panel.checks"),
            Tab::Time => t!("panel.time"),
            Tab::Figure2 => t!("figure2.title"),
        }
    }
}

const DETAILS_KEY: &str = "raftwerk-details";
const FIGURE2_KEY: &str = "raftwerk-figure2";

pub struct Panels {
    /// Whether the playground shows its panels.
    pub details: bool,
    pub tab: Tab,
    /// Whether the space-time diagram is open, where it has no tab.
    pub spacetime: bool,
    /// Whether Figure 2 is open, where it has no tab.
    figure2: bool,
    /// The height of the sheet on phones, from 0 to 2.
    pub sheet: u8,
    /// The client operation to select and the field to focus after the next render.
    pub ask: Option<(&'static str, &'static str)>,
}

impl Panels {
    /// Restores the panels of the last visit.
    pub fn load() -> Panels {
        let was_open = |key| {
            storage()
                .and_then(|storage| storage.get_item(key).ok()?)
                .is_some_and(|open| open == "true")
        };
        Panels {
            details: was_open(DETAILS_KEY),
            tab: Tab::Node,
            spacetime: false,
            figure2: was_open(FIGURE2_KEY),
            sheet: 1,
            ask: None,
        }
    }

    pub fn set_figure2(&mut self, open: bool) {
        self.figure2 = open;
        remember(FIGURE2_KEY, open);
    }
}

fn remember(key: &str, open: bool) {
    if let Some(storage) = storage() {
        let _ = storage.set_item(key, &open.to_string());
    }
}

impl App {
    /// Whether the panels are open. `None` in views that always have them.
    pub(super) fn details(&self) -> Option<bool> {
        let optional = self.caps().replay && !self.router.ranges && !self.teaches();
        optional.then_some(self.panels.details)
    }

    pub(super) fn is_overview(&self) -> bool {
        self.current_view() == View::Overview
    }

    pub(super) fn set_details(&mut self, open: bool) {
        self.panels.details = open;
        if !open {
            (self.stage.selection, self.stage.move_tool) = (Selection::Nothing, false);
        }
        remember(DETAILS_KEY, open);
    }

    /// Opens the panels because the user asked for something in them.
    pub(super) fn need_details(&mut self) {
        if self.is_overview() {
            self.set_details(true);
        }
    }

    /// Whether Figure 2 is open. `None` in views that have a tab for it, or no room.
    pub(super) fn figure2_toggle(&self) -> Option<bool> {
        let in_lesson = self.router.page == Page::Figure
            && self.router.screen == Screen::Desk
            && !self.router.ranges;
        (in_lesson || self.is_overview()).then_some(self.panels.figure2)
    }

    pub(super) fn figure2_aside(&self) -> Html {
        html! {
            if self.figure2_toggle() == Some(true) {
                <aside class="paper-rules" aria-label={Tab::Figure2.name()}>
                    <div class="pane" tabindex="0">{ self.pane(Tab::Figure2, RIGHT) }</div>
                </aside>
            }
        }
    }

    /// A row of tabs and the panel of the chosen one, else of the first.
    pub fn tabs(&self, ctx: &Context<Self>, tabs: &[Tab], place: usize) -> Html {
        let chosen = tabs.iter().find(|tab| **tab == self.panels.tab);
        let shown = *chosen.unwrap_or(&tabs[0]);
        let one = |tab: &Tab| {
            let tab = *tab;
            html! {
                <button role="tab" id={tab.id()}
                    aria-selected={(tab == shown).to_string()} title={keys::tip(t!("panel.next"), Does::Panel)}
                    onclick={ctx.link().callback(move |_: MouseEvent| Msg::Tab(tab))}>
                    { tab.name() }</button>
            }
        };
        html! { <>
            <div class="tabs" role="tablist">{ for tabs.iter().map(one) }</div>
            <div class="pane" role="tabpanel" tabindex="0" aria-label={shown.name()}>
                { self.pane(shown, place) }</div>
        </> }
    }

    pub fn pane(&self, tab: Tab, place: usize) -> Html {
        let props = self.props(&self.feed.panes[place]);
        match tab {
            Tab::Node => html! { <Inspector ..props /> },
            Tab::Logs => html! { <Logs ..props /> },
            Tab::Events => html! { <Events ..props /> },
            Tab::Kv => html! { <KvPanel ..props /> },
            Tab::Checks => html! { <Checks ..props /> },
            Tab::Figure2 => html! { <Figure2Panel ..props /> },
            Tab::Time => self.spacetime(false),
        }
    }

    /// What a panel gets: a picture taken a few times a second while time runs.
    pub fn props(&self, pane: &Pane) -> PanelProps {
        PanelProps {
            view: pane.view.clone(),
            events: pane.events.clone(),
            faults: pane.faults.clone(),
            selection: self.stage.selection,
            caps: self.caps(),
            unlocked: self.lock.unlocked,
            supported: self.faults(),
            past: self.is_past(),
            calm: self.prefs.calm,
            large: false,
            look: self.look(),
            lookup: Some(self.wires.lookup.clone()),
            names: self.stage.names.clone(),
            act: self.wires.act.clone(),
        }
    }
}

/// Gives the focus to the first element that matches.
pub fn focus(selector: &str) {
    let found = web_sys::window()
        .and_then(|window| window.document())
        .and_then(|document| document.query_selector(selector).ok().flatten());
    match found.map(JsCast::dyn_into::<web_sys::SvgElement>) {
        Some(Ok(shape)) => {
            let _ = shape.focus();
        }
        Some(Err(other)) => {
            if let Ok(other) = other.dyn_into::<web_sys::HtmlElement>() {
                let _ = other.focus();
            }
        }
        None => {}
    }
}

/// Chooses an operation in the form of the clients and puts the cursor on one of its fields.
pub fn ask(op: &str, field: &'static str) {
    let document = web_sys::window().and_then(|window| window.document());
    let select = document.and_then(|document| document.get_element_by_id("kv-op"));
    if let Some(Ok(select)) = select.map(JsCast::dyn_into::<web_sys::HtmlSelectElement>) {
        select.set_value(op);
        let init = web_sys::EventInit::new();
        init.set_bubbles(true);
        if let Ok(event) = web_sys::Event::new_with_event_init_dict("change", &init) {
            let _ = select.dispatch_event(&event);
        }
    }
    // The form shows the fields of this operation first.
    Timeout::new(0, move || focus(field)).forget();
}
