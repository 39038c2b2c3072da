//! The frame of every view of a run: stage card, logs card, side card and timeline.

use super::View;
use crate::app::{App, Tab, settings};
use crate::base::text::t;
use crate::model::action::Action;
use crate::widgets::panes::{Edge, Pane};
use yew::prelude::*;

/// The contents of the frame.
pub(super) struct Cards {
    pub stage: Html,
    /// A lesson's text, in a card below the stage.
    pub lesson: Option<Html>,
    pub logs: Option<Html>,
    pub side: Option<Html>,
    pub footer: Html,
}

impl App {
    /// The playground, a lesson or a challenge.
    pub(super) fn workspace_view(&self, ctx: &Context<Self>) -> Html {
        let lesson = self.has_lesson().then(|| self.lesson());
        let cards = Cards {
            stage: self.stage(),
            logs: self.display_options().logs.then(|| self.pane(Tab::Logs)),
            side: Some(self.tabs(ctx, crate::app::panels::TABS)),
            lesson,
            footer: self.footer(),
        };
        let banners = html! { <>{ self.banners() }{ self.notice() }</> };
        let scope = if self.current_view() == View::Lesson {
            "lesson-view"
        } else {
            "playground"
        };
        self.workspace(ctx, scope, banners, cards)
    }

    /// Lays out the cards in two resizable columns. `scope` is the view's root CSS class.
    pub(super) fn workspace(
        &self,
        ctx: &Context<Self>,
        scope: impl Into<Classes>,
        banners: Html,
        cards: Cards,
    ) -> Html {
        let log_rows = if self.router.shows_ranges {
            // A live range has no rows until it is connected, and most have three.
            self.feed.logs.nodes.len().max(3)
        } else {
            self.feed.view.nodes.len().max(1)
        };
        let content = html! { <>
            { banners }
            // The style sheet puts this last. Tab reaches it before the feed's many buttons.
            <footer class="timebar">{ cards.footer }</footer>
            <main style={format!("--nodes:{log_rows}")}>
                <h1 class="visually-hidden">{ "Raftwerk" }</h1>
                <div class="primary-column">
                    <section class="card stage-card">{ cards.stage }</section>
                    if let Some(lesson) = cards.lesson { <div class="card lesson-card">{ lesson }</div> }
                </div>
                <Edge pane={Pane::Right} />
                <div class="side-column">
                    if let Some(logs) = cards.logs {
                        <div class="card logs-card">{ logs }</div>
                        <Edge pane={Pane::Logs} />
                    }
                    if let Some(side) = cards.side { <aside class="card side-card" aria-label={t!("panel.all")}>{ side }</aside> }
                </div>
            </main>
        </> };
        self.frame(ctx, classes!("workspace", scope.into()), content)
    }

    /// The rule presets and the button that opens Ranges. On a phone, these are in Settings.
    pub(in crate::app) fn playground_controls(&self) -> Html {
        let shared = self.shared.borrow();
        let dispatch = &self.callbacks.dispatch;
        let setup = shared.driver.history().setup();
        html! {
            <div class="row rule-sets">
                if setup.disk.volatile_syncs > 0 { <b class="lies">{ t!("bar.lying-disks") }</b> }
                { settings::presets(setup.switches, dispatch) }
                <button id="ranges-open" title={t!("bar.ranges-hint")}
                    onclick={dispatch.reform(|_| Action::Ranges(true))}>{ t!("bar.ranges") }</button>
                if !self.prefs.narrow { { self.new_run_button() } }
            </div>
        }
    }

    pub(in crate::app) fn new_run_button(&self) -> Html {
        let onclick = self.callbacks.dispatch.reform(|_| Action::Restart);
        html! { <button id="new-run" {onclick}>{ t!("bar.new-run") }</button> }
    }
}
