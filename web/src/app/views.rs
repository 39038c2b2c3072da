//! The top-level views, one per module.

mod check;
mod console;
mod decision;
mod figure;
mod live_bars;
mod ranges;
mod reading;
mod workspace;

pub use console::ConsoleState;

use super::App;
use crate::model::page::{DisplayMode, Page};
use crate::panels::logs::Logs;
use crate::panels::panel::PanelProps;
use yew::prelude::*;

/// The top-level layout, which follows from the page, the display mode and the cluster.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum View {
    /// A page without a cluster: the story, or a list of lessons, challenges or rules.
    Reading,
    /// A failed run of `raftwerk check`.
    Check,
    /// A presentation or an embed.
    Presentation,
    Lesson,
    /// "Be a node", in any display mode.
    Decision,
    Ranges,
    /// A live cluster or a recording of one.
    Console,
    Playground,
}

impl App {
    pub(super) fn current_view(&self) -> View {
        match &self.shared.borrow().live {
            // The `Check` view also shows the "Loading" notice for any recording.
            _ if self.router.is_loading_recording => View::Check,
            _ if !self.router.page.has_run() => View::Reading,
            // Only recordings of `raftwerk check` have captions.
            Some(live) if live.caption().is_some() => View::Check,
            _ if self.router.page == Page::Decision => View::Decision,
            _ if self.router.display_mode != DisplayMode::Normal => View::Presentation,
            _ if self.router.page == Page::Guided => View::Lesson,
            _ if self.router.shows_ranges => View::Ranges,
            Some(_) => View::Console,
            None => View::Playground,
        }
    }

    pub(super) fn render(&self, ctx: &Context<Self>) -> Html {
        if self.needs_sign_in() {
            return self.sign_in_view();
        }
        match self.current_view() {
            View::Reading => self.reading(ctx),
            View::Check => self.check_view(ctx),
            View::Presentation => self.figure_view(ctx),
            View::Decision => self.decision_view(ctx),
            View::Ranges => self.ranges_view(ctx),
            View::Lesson if self.router.shows_ranges => self.ranges_view(ctx),
            View::Console => self.console_view(ctx),
            View::Lesson | View::Playground => self.workspace_view(ctx),
        }
    }

    /// Wraps a view in the top bar and the overlays. `scope` is the root class of its style sheet.
    fn frame(&self, ctx: &Context<Self>, scope: Classes, content: Html) -> Html {
        let narrow = self.prefs.narrow.then_some("narrow");
        // A special style warns that a live cluster is shown at an earlier time. A recording from
        // `raftwerk check` is entirely in the past, so it needs no warning.
        let past = self.is_past() && self.current_view() != View::Check;
        html! {
            <div class={classes!("app", scope, narrow, past.then_some("is-past"))}>
                <div class="page" inert={self.has_dialog()}>
                    { self.header() }
                    { content }
                </div>
                { self.render_overlays(ctx) }
            </div>
        }
    }

    fn large_logs(&self) -> Html {
        let props = PanelProps {
            large: true,
            ..self.props()
        };
        html! { <Logs ..props /> }
    }
}
