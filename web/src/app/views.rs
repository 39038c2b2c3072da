//! The top-level views, one per module.

mod check;
mod console;
mod details;
mod figure;
mod overview;
mod ranges;
mod reading;

pub use console::ConsoleState;

use super::feed::LOGS;
use super::{App, Room};
use crate::logs::Logs;
use crate::page::Page;
use crate::panel::PanelProps;
use crate::screen::Screen;
use yew::prelude::*;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum View {
    Reading,
    Check,
    Figure,
    Ranges,
    Console,
    Overview,
    Details,
}

impl App {
    pub(super) fn current_view(&self) -> View {
        match &self.shared.borrow().live {
            _ if self.router.loading => View::Check,
            _ if !self.router.page.has_run() => View::Reading,
            Some(live) if live.caption().is_some() => View::Check,
            _ if self.router.screen != Screen::Desk || self.router.page == Page::Figure => {
                View::Figure
            }
            _ if self.router.ranges => View::Ranges,
            Some(_) => View::Console,
            None if self.details() == Some(false) => View::Overview,
            None => View::Details,
        }
    }

    pub(super) fn render(&self, ctx: &Context<Self>) -> Html {
        match self.current_view() {
            View::Reading => self.reading(ctx),
            View::Check => self.check_view(ctx),
            View::Figure => self.figure_view(ctx),
            View::Ranges => self.ranges_view(ctx),
            View::Console => self.console_view(ctx),
            View::Overview => self.overview(ctx),
            View::Details => self.details_view(ctx),
        }
    }

    /// Wraps a view in the top bar and the overlays. `scope` is the root class of its style sheet.
    fn frame(&self, ctx: &Context<Self>, scope: Classes, content: Html) -> Html {
        let narrow = (self.prefs.room == Room::Narrow).then_some("narrow");
        let past = self.is_past() && self.current_view() != View::Check;
        html! {
            <div class={classes!("app", scope, narrow, past.then_some("is-past"))}>
                <div class="page" inert={self.has_dialog()}>
                    { self.top() }
                    { self.sharing() }
                    { content }
                </div>
                { self.above(ctx) }
            </div>
        }
    }

    fn large_logs(&self) -> Html {
        let props = PanelProps {
            large: true,
            ..self.props(&self.feed.panes[LOGS])
        };
        html! { <Logs ..props /> }
    }
}
