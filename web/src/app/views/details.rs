//! The playground with its panels: on both sides, on one side with tabs, or in a sheet below the stage.

use crate::app::feed::{LEFT, LOGS, RIGHT};
use crate::app::panels::{ALL, BESIDE, WITHOUT_LOGS};
use crate::app::{App, Msg, Room, Tab};
use crate::panes::{Edge, Pane as Side};
use crate::text::t;
use yew::prelude::*;

impl App {
    pub(super) fn details_view(&self, ctx: &Context<Self>) -> Html {
        let room = match self.prefs.room {
            Room::Wide => "wide",
            Room::Medium => "medium",
            Room::Low => "medium low",
            Room::Narrow => "narrow",
        };
        let sheet = ["sheet-peek", "sheet-half", "sheet-full"][usize::from(self.panels.sheet)];
        let content = html! { <>
            { self.banners() }
            <main>
                if self.prefs.room == Room::Wide { { self.left(ctx) } }
                <section class="center">
                    { self.notice() }
                    if !self.is_lesson_aside() { { self.lesson() } }
                    { self.stage_and_time() }
                    if matches!(self.prefs.room, Room::Wide | Room::Medium) && !self.feed.view.nodes.is_empty() {
                        { self.logs() }
                    }
                </section>
                { self.right(ctx) }
            </main>
            <footer>{ self.time() }</footer>
        </> };
        self.frame(ctx, classes!("details-view", room, sheet), content)
    }

    /// Whether the text stands beside the stage, so that nodes and logs have the whole height.
    fn is_lesson_aside(&self) -> bool {
        let in_lesson = || self.shared.borrow().driver.lesson().is_some();
        self.prefs.room == Room::Low || (self.prefs.room == Room::Wide && in_lesson())
    }

    /// Left of the stage: clients, events, checks.
    fn left(&self, ctx: &Context<Self>) -> Html {
        html! { <>
            <aside class="left" aria-label={t!("panel.left-label")}>
                if self.is_lesson_aside() { { self.lesson() } }
                { self.tabs(ctx, BESIDE, LEFT) }
            </aside>
            <Edge pane={Side::Left} />
        </> }
    }

    /// Right of the stage, or below it.
    fn right(&self, ctx: &Context<Self>) -> Html {
        let tabs = match self.prefs.room {
            Room::Wide => {
                return html! { <>
                    <Edge pane={Side::Right} />
                    <aside class="right" aria-label={t!("panel.selection")}>
                        <div class="pane" tabindex="0" role="group" aria-label={t!("panel.details")}>
                            { self.pane(Tab::Node, RIGHT) }</div>
                    </aside>
                </> };
            }
            Room::Medium => WITHOUT_LOGS,
            Room::Low | Room::Narrow => ALL,
        };
        let pull = ctx.link().callback(|_: MouseEvent| Msg::Sheet);
        html! { <>
            if self.prefs.room != Room::Narrow { <Edge pane={Side::Right} /> }
            <aside class="right" aria-label={t!("panel.all")}>
                if self.prefs.room == Room::Narrow {
                    <button class="handle" onclick={pull} aria-label={t!("panel.height")}>
                        <i /></button>
                }
                // The stage is too low to share its room.
                if self.prefs.room == Room::Low { { self.lesson() } }
                { self.tabs(ctx, tabs, RIGHT) }
            </aside>
        </> }
    }

    /// The logs below the stage.
    fn logs(&self) -> Html {
        // A fixed height, so that the stage does not move when a row gains a line.
        let style = format!("--rows:{}", self.feed.view.nodes.len().max(1));
        html! { <>
            <Edge pane={Side::Logs} />
            <div class="logs-strip" {style}>{ self.pane(Tab::Logs, LOGS) }</div>
        </> }
    }
}
