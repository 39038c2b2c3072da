//! The tabs of the side card, and their panels.

use super::{App, Msg};
use crate::base::browser::{document, find, focus_after_render, store, stored};
use crate::base::handle::Handle;
use crate::base::text::t;
use crate::panels::checks::Checks;
use crate::panels::event_list::Events;
use crate::panels::feed::NarrationFeed;
use crate::panels::figure2::Figure2Panel;
use crate::panels::inspector::Inspector;
use crate::panels::kv_panel::{Draft, KvPanel};
use crate::panels::logs::Logs;
use crate::panels::panel::PanelProps;
use crate::widgets::panes::{self, Pane};
use crate::widgets::shortcuts::{self, Shortcut};
use wasm_bindgen::JsCast;
use yew::prelude::*;

/// The tabs beside the node diagram. Those from [`FIRST_ADVANCED_TAB`] on are in a second row, under "More".
pub const TABS: &[Tab] = &[
    Tab::Feed,
    Tab::Figure2,
    Tab::Inspect,
    Tab::Checks,
    Tab::Clients,
    Tab::Events,
    Tab::Time,
];
const FIRST_ADVANCED_TAB: usize = 4;
pub const BASIC_TABS: &[Tab] = TABS.split_at(FIRST_ADVANCED_TAB).0;
const STORED_TAB: &str = "raftwerk-tab";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tab {
    /// The narration.
    Feed,
    Figure2,
    /// The selection.
    Inspect,
    Checks,
    Clients,
    /// Every trace event.
    Events,
    /// Node lanes and the space-time diagram.
    Time,
    /// The nodes and the forms of the Ranges view.
    Manage,
    /// The logs, which have a card of their own.
    Logs,
}

impl Tab {
    fn id(self) -> &'static str {
        match self {
            Tab::Feed => "tab-feed",
            Tab::Figure2 => "tab-figure2",
            Tab::Inspect => "tab-node",
            Tab::Checks => "tab-checks",
            Tab::Clients => "tab-clients",
            Tab::Events => "tab-events",
            Tab::Time => "tab-time",
            Tab::Manage => "tab-manage",
            Tab::Logs => "tab-logs",
        }
    }

    fn name(self) -> &'static str {
        match self {
            Tab::Feed => t!("panel.feed"),
            Tab::Figure2 => t!("figure2.title"),
            Tab::Inspect => t!("panel.inspect"),
            Tab::Checks => t!("panel.checks"),
            Tab::Clients => t!("panel.clients"),
            Tab::Events => t!("panel.events"),
            Tab::Time => t!("panel.time"),
            Tab::Manage => t!("ranges.manage"),
            Tab::Logs => t!("panel.logs"),
        }
    }

    /// The tab that was open at the end of the last visit.
    pub fn stored() -> Tab {
        let id = stored(STORED_TAB);
        let stored = TABS.iter().find(|tab| Some(tab.id()) == id.as_deref());
        stored.copied().unwrap_or(Tab::Feed)
    }
}

pub struct Panels {
    pub tab: Tab,
    /// Whether to scroll the side card into view after the next render.
    pub scrolls_into_view: bool,
    /// What to focus in the client request form after the next render.
    pub form_focus: Option<FormFocus>,
    draft: Handle<Draft>,
    open_sections: Handle<Vec<&'static str>>,
}

/// The operation to select in the client request form, such as "get", and the field to focus.
pub struct FormFocus {
    pub op: &'static str,
    pub field_selector: &'static str,
}

impl Panels {
    pub fn load() -> Panels {
        Panels {
            tab: Tab::stored(),
            scrolls_into_view: false,
            form_focus: None,
            draft: Handle::default(),
            open_sections: Handle::default(),
        }
    }

    /// Call after each render.
    pub fn rendered(&mut self) {
        // On a phone, most of the side card is below the fold.
        if std::mem::take(&mut self.scrolls_into_view)
            && let Some(card) = find(".side-card")
        {
            let align_to_top = false;
            card.scroll_into_view_with_bool(align_to_top);
        }
        if let Some(FormFocus { op, field_selector }) = self.form_focus.take() {
            focus_request_form(op, field_selector);
        }
    }
}

impl App {
    /// Opens a tab and expands its pane. In the playground, the choice is stored for the next visit.
    pub(super) fn open_tab(&mut self, tab: Tab) {
        panes::reveal(Pane::Right);
        self.panels.tab = tab;
        self.panels.scrolls_into_view = true;
        if self.caps().is_simulated() {
            store(STORED_TAB, Some(tab.id()));
        }
    }

    /// Renders the tabs and the open tab's panel. Falls back to the first tab.
    pub fn tabs(&self, ctx: &Context<Self>, tabs: &[Tab]) -> Html {
        let (mut advanced, mut basic): (Vec<Tab>, Vec<Tab>) = tabs
            .iter()
            .partition(|tab| TABS[FIRST_ADVANCED_TAB..].contains(tab));
        // A single tab needs no second row.
        if advanced.len() == 1 {
            basic.append(&mut advanced);
        }
        let shown = Some(self.panels.tab)
            .filter(|tab| tabs.contains(tab))
            .unwrap_or(tabs[0]);
        let open = advanced
            .first()
            .map(|&first| ctx.link().callback(move |_| Msg::Tab(first)));
        let is_advanced = advanced.contains(&shown);
        html! { <>
            <div class="tab-rows">
                <div class="segments" role="tablist">
                    { for basic.iter().map(|tab| self.tab(ctx, *tab, shown)) }
                    if let Some(open) = open {
                        <button role="tab" id="tab-more" aria-selected={is_advanced.to_string()} onclick={open}>{ t!("panel.more") }</button>
                    }
                </div>
                if is_advanced {
                    <div class="tabs" role="tablist">{ for advanced.iter().map(|tab| self.tab(ctx, *tab, shown)) }</div>
                }
            </div>
            { self.tab_panel(shown) }
        </> }
    }

    fn tab(&self, ctx: &Context<Self>, tab: Tab, shown: Tab) -> Html {
        let is_violated = tab == Tab::Checks && self.feed.snapshot.view.violation.is_some();
        html! {
            <button role="tab" id={tab.id()} class={is_violated.then_some("violated")} aria-selected={(tab == shown).to_string()}
                title={shortcuts::tooltip(t!("panel.next"), Shortcut::NextPanel)} onclick={ctx.link().callback(move |_| Msg::Tab(tab))}>
                { tab.name() }</button>
        }
    }

    fn tab_panel(&self, tab: Tab) -> Html {
        // A pane takes the focus so that keys can scroll it. The feed's sentences already do.
        let tabindex = (tab != Tab::Feed).then_some("0");
        html! { <div class="pane" role="tabpanel" {tabindex} aria-label={tab.name()}>{ self.pane(tab) }</div> }
    }

    /// Renders the contents of a tab.
    pub fn pane(&self, tab: Tab) -> Html {
        let props = self.props();
        match tab {
            Tab::Feed => {
                html! { <NarrationFeed paused_at={self.feed.paused_at} lines={self.feed.lines.clone()} panel={props} /> }
            }
            Tab::Figure2 => html! { <Figure2Panel ..props /> },
            Tab::Inspect => html! { <Inspector ..props /> },
            Tab::Checks => html! { <Checks ..props /> },
            Tab::Clients => html! { <KvPanel ..props /> },
            Tab::Events => html! { <Events ..props /> },
            Tab::Time => self.time_pane(),
            Tab::Manage => self.manage_ranges(),
            Tab::Logs => html! { <Logs ..props /> },
        }
    }

    /// The props of a panel, from the latest snapshot.
    pub fn props(&self) -> PanelProps {
        let snapshot = &self.feed.snapshot;
        PanelProps {
            view: snapshot.view.clone(),
            events: snapshot.events.clone(),
            faults: snapshot.faults.clone(),
            selection: self.stage.selection,
            caps: self.caps(),
            unlocked: self.lock.unlocked,
            supported: self.faults(),
            past: self.is_past(),
            reduced_motion: self.prefs.reduced_motion,
            large: false,
            display: self.display_options(),
            lookup: Some(self.callbacks.lookup.clone()),
            names: self.stage.names.clone(),
            draft: self.panels.draft.clone(),
            open_sections: self.panels.open_sections.clone(),
            dispatch: self.callbacks.dispatch.clone(),
        }
    }
}

/// Selects an operation in the client request form and focuses one of its fields.
fn focus_request_form(op: &str, field: &'static str) {
    let document = document();
    let select = document.and_then(|document| document.get_element_by_id("kv-op"));
    if let Some(Ok(select)) = select.map(JsCast::dyn_into::<web_sys::HtmlSelectElement>) {
        select.set_value(op);
        // Setting the value fires no event, so send the one that the form listens for.
        let init = web_sys::EventInit::new();
        init.set_bubbles(true);
        if let Ok(event) = web_sys::Event::new_with_event_init_dict("change", &init) {
            let _ = select.dispatch_event(&event);
        }
    }
    // Deferred, because the form must first render the fields of this operation.
    focus_after_render(field);
}
