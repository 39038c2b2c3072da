//! A presentation or an embed: stage, logs and one sentence, as large as the window allows.
//!
//! In a presentation, the playback controls appear only under the pointer.

use super::View;
use crate::action::Action;
use crate::app::{App, Msg};
use crate::figure::Figure;
use crate::keys::{self, Does};
use crate::look::emphasize_names;
use crate::ranges::Portion;
use crate::screen::{self, Screen};
use crate::text::t;
use crate::transport::{self, Labels};
use raftwerk_wire::explain::explain;
use yew::prelude::*;

impl App {
    /// Renders the presentation or embed layout.
    pub(super) fn figure_view(&self, ctx: &Context<Self>) -> Html {
        let unblank = ctx.link().callback(|_: MouseEvent| Msg::Dark(false));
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
                    if !self.router.ranges { { self.banners() } }
                    { self.notice() }
                    <main><h1 class="visually-hidden">{ "Raftwerk" }</h1>{ figure.view() }</main>
                    { self.controls() }
                </div>
                { self.above(ctx) }
                if self.overlays.dark { <div id="dark" class="dark" onclick={unblank} /> }
            </div>
        }
    }

    /// The lesson's caption, else the latest narrated event.
    fn sentence(&self) -> Html {
        if self.teaches() {
            return self.lesson();
        }
        html! {
            <section class="told" id="told" aria-label={t!("app.latest-event")}>
                if let Some(text) = self.newest_of_ranges() {
                    <p>{ text }</p>
                } else if let Some((what, compared)) = self.newest() {
                    <p>{ emphasize_names(&what) }</p>
                    if let Some(compared) = compared { <p class="soft">{ compared }</p> }
                }
            </section>
        }
    }

    /// The latest narration line, with the comparison that decided its outcome.
    pub fn newest(&self) -> Option<(String, Option<String>)> {
        let line = self.feed.lines.first()?;
        let compared = line
            .event
            .as_ref()
            .and_then(|view| explain(&view.event).compared);
        Some((line.text.clone(), compared))
    }

    fn controls(&self) -> Html {
        let (act, shared) = (&self.wires.act, self.shared.borrow());
        let playing = shared.cluster().is_running();
        let labels = Labels::of_run(playing);
        let end = act.reform(|_: MouseEvent| Action::Show(Screen::Desk));
        html! {
            <footer class="controls" aria-label={t!("time.name")}>
                { transport::buttons(act, playing, &labels) }
                { transport::seek_buttons(act, &labels) }
                if self.router.screen == Screen::Wall {
                    <button id="present-end" onclick={end} title={keys::tip(t!("bar.end"), Does::Escape)}>
                        { t!("bar.end") }</button>
                } else {
                    <a id="whole-page" href={screen::whole_page()} target="_blank" rel="noopener">
                        { t!("bar.yourself") }</a>
                }
            </footer>
        }
    }

    /// Switches to a display mode, or back to the normal one if it is already active. An embed
    /// never switches, so that its readers cannot reach a live cluster.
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

    /// Handles the keys of a presentation remote. "." blanks the screen. Outside a lesson, Page Up
    /// and Page Down step between landmarks. Returns whether the key was handled.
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
        let step = match name {
            "PageDown" => Action::NextLandmark,
            "PageUp" => Action::PreviousLandmark,
            _ => return false,
        };
        self.overlays.dark = false;
        let in_lesson = self.lesson_view().is_some();
        if !in_lesson {
            self.perform(ctx, step);
        }
        // In a lesson, the normal shortcuts handle these keys.
        !in_lesson
    }
}
