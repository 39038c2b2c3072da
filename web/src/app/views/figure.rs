//! The page that is one figure: stage, logs and one sentence, as large as the window allows.
//!
//! On a wall nothing else is to be seen; the controls of time appear under the pointer. In an article
//! and in a lesson they always stand below the picture.

use super::View;
use crate::action::Action;
use crate::app::{App, Msg};
use crate::events::sentence;
use crate::figure::Figure;
use crate::keys::{self, Does};
use crate::page::Page;
use crate::ranges::Portion;
use crate::screen::{self, Screen};
use crate::text::t;
use crate::transport::{self, Labels};
use raftwerk_wire::explain::explain;
use yew::prelude::*;

impl App {
    /// Draws for a room, an article, or the reader of a lesson.
    pub(super) fn figure_view(&self, ctx: &Context<Self>) -> Html {
        let light = ctx.link().callback(|_: MouseEvent| Msg::Dark(false));
        let beside = if self.router.ranges {
            Some(self.ranges_part(Portion::Table))
        } else if self.shows_spacetime() {
            Some(self.spacetime(true))
        } else {
            (self.look().logs && !self.feed.view.nodes.is_empty()).then(|| self.large_logs())
        };
        let figure = Figure {
            words: self.sentence(),
            stage: if self.router.ranges {
                self.ranges_part(Portion::Ring)
            } else {
                self.stage()
            },
            beside,
            nodes: self.feed.view.nodes.len(),
            playing: self.playing(),
            inert: false,
        };
        html! {
            <div class={classes!("app", self.router.screen.class())}>
                <div class="page" inert={self.has_dialog()}>
                    if self.router.screen == Screen::Desk { { self.top() }{ self.sharing() } }
                    if !self.router.ranges { { self.banners() } }
                    { self.notice() }
                    <main><h1 class="visually-hidden">{ "Raftwerk" }</h1>{ figure.view() }{ self.figure2_aside() }</main>
                    { self.controls() }
                </div>
                { self.above(ctx) }
                if self.overlays.dark { <div id="dark" class="dark" onclick={light} /> }
            </div>
        }
    }

    /// What the lesson says, else what happened last that matters.
    fn sentence(&self) -> Html {
        if self.teaches() {
            return self.lesson();
        }
        html! {
            <section class="told" id="told" aria-label={t!("app.latest-event")}>
                if let Some(text) = self.newest_of_ranges() {
                    <p>{ text }</p>
                } else if let Some((what, compared)) = self.newest() {
                    <p>{ self.look().sentence(&what, &self.feed.slow.view) }</p>
                    if let Some(compared) = compared { <p class="soft">{ compared }</p> }
                }
            </section>
        }
    }

    /// The last fault or event that matters, in words, with what decided it.
    pub fn newest(&self) -> Option<(String, Option<String>)> {
        let mut events = self.feed.slow.events.iter().rev();
        let newest = events.find(|event| event.event.kind.is_landmark());
        let since = newest.map_or(0, |event| event.step);
        match self
            .feed
            .slow
            .faults
            .last()
            .filter(|fault| fault.position > since)
        {
            Some(fault) => Some((sentence(&fault.text), None)),
            None => {
                let words = explain(&newest?.event);
                Some((words.what, words.compared))
            }
        }
    }

    fn controls(&self) -> Html {
        let (act, shared) = (&self.wires.act, self.shared.borrow());
        let playing = shared.cluster().is_running();
        let labels = Labels::of_run(playing);
        let end = act.reform(|_: MouseEvent| Action::Show(Screen::Desk));
        html! {
            <footer class="controls" aria-label={t!("time.name")}>
                { transport::buttons(act, playing, &labels) }
                if self.router.screen == Screen::Wall {
                    <button id="present-end" onclick={end} title={keys::tip(t!("bar.end"), Does::Escape)}>
                        { t!("bar.end") }</button>
                } else if self.router.screen == Screen::Desk {
                    <button id="workbench" onclick={act.reform(|_: MouseEvent| Action::Visit(Page::Workbench))}>
                        { t!("bar.workbench") }</button>
                } else {
                    <a id="whole-page" href={screen::whole_page()} target="_blank" rel="noopener">
                        { t!("bar.yourself") }</a>
                }
            </footer>
        }
    }

    /// Draws for others from now on; asked for again, it ends. What stands in an article stays there:
    /// its readers reach no live cluster.
    pub fn show(&mut self, ctx: &Context<Self>, screen: Screen) {
        if self.router.screen == Screen::Article {
            return;
        }
        self.router.screen = if screen == self.router.screen {
            Screen::Desk
        } else {
            screen
        };
        self.overlays.dark = false;
        if self.router.screen == Screen::Wall {
            self.say(ctx, t!("app.presenting").to_string(), None);
        }
    }

    /// Keys of a presenter's remote: it has one to darken the wall, and two that turn pages, which
    /// lead from one interesting event to the next where there is no lesson.
    pub fn remote(&mut self, ctx: &Context<Self>, name: &str) -> bool {
        if self.current_view() == View::Check && !self.has_dialog() {
            let step = match name {
                "ArrowLeft" => Action::Back,
                "ArrowRight" => Action::Forward,
                _ => return false,
            };
            self.perform(ctx, step);
            return true;
        }
        if self.router.screen == Screen::Desk || self.has_dialog() {
            return false;
        }
        if name == "." && self.router.screen == Screen::Wall {
            self.overlays.dark = !self.overlays.dark;
            return true;
        }
        let turn = match name {
            "PageDown" => Action::NextLandmark,
            "PageUp" => Action::PreviousLandmark,
            _ => return false,
        };
        self.overlays.dark = false;
        let lesson = self.lesson_view().is_some();
        if !lesson {
            self.perform(ctx, turn);
        }
        // In a lesson these keys mean the same as at a desk.
        !lesson
    }
}
