//! The page that is one figure: stage, logs and one sentence, as large as the window allows.
//!
//! On a wall nothing else is to be seen; the controls of time appear under the pointer. In an article
//! and in a lesson they always stand below the picture.

use super::refresh::LOGS;
use super::{App, Msg};
use crate::action::Action;
use crate::events::sentence;
use crate::figure::Figure;
use crate::keys::{self, Does};
use crate::lessons::words::translated;
use crate::lessons::words::words;
use crate::logs::Logs;
use crate::page::Page;
use crate::panel::PanelProps;
use crate::ranges::Portion;
use crate::screen::{self, Screen};
use crate::transport::{self, Words};
use raftwerk_wire::explain::explain;
use yew::prelude::*;

/// Said when a presentation begins.
const HOW: &str = "Page down and Page up lead on and back, a dot blanks the screen, Esc ends.";

impl App {
    /// Draws for a room, an article, or the reader of a lesson.
    pub(super) fn shown(&self, ctx: &Context<Self>) -> Html {
        let logs = PanelProps {
            large: true,
            ..self.props(&self.panes[LOGS])
        };
        let light = ctx.link().callback(|_: MouseEvent| Msg::Dark(false));
        let beside = if self.ranges {
            Some(self.ranges_part(Portion::Table))
        } else if self.shows_spacetime() {
            Some(self.spacetime(true))
        } else {
            (logs.look.logs && !self.view.nodes.is_empty()).then(|| html! { <Logs ..logs /> })
        };
        let figure = Figure {
            words: self.sentence(),
            stage: if self.ranges {
                self.ranges_part(Portion::Ring)
            } else {
                self.stage()
            },
            beside,
            nodes: self.view.nodes.len(),
            playing: self.playing(),
            inert: false,
        };
        translated! {
            <div class={classes!("app", self.screen.class())}>
                <div class="page" inert={self.has_dialog()}>
                    if self.screen == Screen::Desk { { self.top() }{ self.sharing() } }
                    if !self.ranges { { self.banners() } }
                    { self.notice() }
                    <main><h1 class="visually-hidden">{ "Raftwerk" }</h1>{ figure.view() }</main>
                    { self.controls() }
                </div>
                { self.above(ctx) }
                if self.dark { <div id="dark" class="dark" onclick={light} /> }
            </div>
        }
    }

    /// What the lesson says, else what happened last that matters.
    fn sentence(&self) -> Html {
        if self.teaches() {
            return self.lesson();
        }
        html! {
            <section class="told" id="told" aria-label="What happened last">
                if let Some(text) = self.newest_of_ranges() {
                    <p>{ text }</p>
                } else if let Some((what, compared)) = self.newest() {
                    <p>{ self.look().sentence(&words().say(&what), &self.slow.view) }</p>
                    if let Some(compared) = compared { <p class="soft">{ compared }</p> }
                }
            </section>
        }
    }

    /// The last fault or event that matters, in words, with what decided it.
    pub(super) fn newest(&self) -> Option<(String, Option<String>)> {
        let mut events = self.slow.events.iter().rev();
        let newest = events.find(|event| event.event.kind.is_landmark());
        let since = newest.map_or(0, |event| event.step);
        match self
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
        let playing = match &shared.live {
            Some(live) => live.runs(),
            None => self.playing(),
        };
        let (words, bar) = (Words::of_run(playing), &words().bar);
        let end = act.reform(|_: MouseEvent| Action::Show(Screen::Desk));
        html! {
            <footer class="controls" aria-label={words.others.name}>
                { transport::buttons(act, playing, &words) }
                if self.screen == Screen::Wall {
                    <button id="present-end" onclick={end} title={keys::tip(bar.end, Does::Escape)}>
                        { bar.end }</button>
                } else if self.screen == Screen::Desk {
                    <button id="workbench" onclick={act.reform(|_: MouseEvent| Action::Visit(Page::Workbench))}>
                        { bar.workbench }</button>
                } else {
                    <a id="whole-page" href={screen::whole_page()} target="_blank" rel="noopener">
                        { bar.yourself }</a>
                }
            </footer>
        }
    }

    /// Draws for others from now on; asked for again, it ends. What stands in an article stays there:
    /// its readers reach no live cluster.
    pub(super) fn show(&mut self, ctx: &Context<Self>, screen: Screen) {
        if self.screen == Screen::Article {
            return;
        }
        self.screen = if screen == self.screen {
            Screen::Desk
        } else {
            screen
        };
        self.dark = false;
        if self.screen == Screen::Wall {
            self.say(ctx, HOW.to_string(), None);
        }
    }

    /// Keys of a presenter's remote: it has one to darken the wall, and two that turn pages, which
    /// lead from one interesting event to the next where there is no lesson.
    pub(super) fn remote(&mut self, ctx: &Context<Self>, name: &str) -> bool {
        if self.screen == Screen::Desk || self.has_dialog() {
            return false;
        }
        if name == "." && self.screen == Screen::Wall {
            self.dark = !self.dark;
            return true;
        }
        let turn = match name {
            "PageDown" => Action::NextLandmark,
            "PageUp" => Action::PreviousLandmark,
            _ => return false,
        };
        self.dark = false;
        let lesson = self.lesson_view().is_some();
        if !lesson {
            self.perform(ctx, turn);
        }
        // In a lesson these keys mean the same as at a desk.
        !lesson
    }
}
