//! A presentation or an embed: stage, logs and the headline, as large as the window allows.
//!
//! A presentation without the action bar shows its playback controls only under the pointer.

use super::View;
use crate::app::{App, display_mode};
use crate::base::text::t;
use crate::model::action::Action;
use crate::model::narration::current_line;
use crate::model::page::DisplayMode;
use crate::pages::learn::figure::Figure;
use crate::pages::ranges;
use crate::widgets::playback_controls::{self, Labels};
use crate::widgets::sentence::emphasize_names;
use crate::widgets::shortcuts::{self, Shortcut};
use raftwerk_wire::explain::explain;
use yew::prelude::*;

impl App {
    /// Renders the presentation or embed layout.
    pub(super) fn figure_view(&self, ctx: &Context<Self>) -> Html {
        // Beside the diagram: the space-time diagram or the logs.
        let side_panel = if self.router.shows_ranges {
            Some(self.range_logs(&self.range_scene().into()))
        } else if self.shows_spacetime() {
            Some(self.spacetime(true))
        } else {
            (self.display_options().logs && !self.feed.view.nodes.is_empty())
                .then(|| self.large_logs())
        };
        let figure = Figure {
            caption: self.figure_caption(),
            stage: if self.router.shows_ranges {
                self.range_stage(&self.range_scene().into(), Html::default())
            } else {
                self.stage()
            },
            side_panel,
            nodes: self.feed.view.nodes.len(),
            playing: self.playing(),
            inert: false,
        };
        html! {
            <div class={classes!("app", self.router.display_mode.class())}>
                <div class="page" inert={self.has_dialog()}>
                    if !self.router.shows_ranges { { self.banners() } }
                    { self.notice() }
                    <main><h1 class="visually-hidden">{ "Raftwerk" }</h1>{ figure.view() }</main>
                    { self.controls() }
                </div>
                { self.render_overlays(ctx) }
            </div>
        }
    }

    /// The lesson's caption, else the headline and the latest episode.
    fn figure_caption(&self) -> Html {
        if self.has_lesson() {
            return self.lesson();
        }
        let heading = self.live_caption().or_else(|| {
            if self.router.shows_ranges {
                return Some(ranges::headline(
                    &self.range_props(&self.range_scene().into()),
                ));
            }
            let headline = self.feed.headline.as_ref()?;
            Some(html! { <><h2>{ headline.title.text() }</h2><p>{ headline.detail() }</p></> })
        });
        html! {
            <section class="told" id="told" aria-label={t!("app.latest-event")}>
                { heading }
                if let Some(line) = current_line(&self.feed.lines, self.feed.paused_at) { <p class="soft">{ emphasize_names(&line.text) }</p> }
            </section>
        }
    }

    /// The latest narration line, and the values that the node compared to reach its decision, if
    /// any, such as two terms.
    pub fn latest_narration(&self) -> Option<(String, Option<String>)> {
        let line = current_line(&self.feed.lines, self.feed.paused_at)?;
        let compared = line
            .event
            .as_ref()
            .and_then(|view| explain(&view.event).compared);
        Some((line.text.clone(), compared))
    }

    fn controls(&self) -> Html {
        let dispatch = &self.callbacks.dispatch;
        let shared = self.shared.borrow();
        let playing = shared.cluster().is_running();
        let labels = Labels::new(playing);
        let presents_simulation =
            self.router.display_mode == DisplayMode::Presentation && self.caps().is_simulated();
        html! {
            <footer class="controls" aria-label={t!("time.name")}>
                { playback_controls::buttons(dispatch, playing, &labels) }
                if presents_simulation {
                    { self.speed_menu() }
                    if !self.has_lesson() && !self.router.shows_ranges { { self.new_run_button() } }
                } else {
                    { playback_controls::seek_buttons(dispatch, &labels) }
                }
                { self.exit_control() }
            </footer>
        }
    }

    /// The button that ends a presentation, or an embed's link to the full UI.
    pub(super) fn exit_control(&self) -> Html {
        let dispatch = &self.callbacks.dispatch;
        let end = dispatch.reform(|_: MouseEvent| Action::SetDisplayMode(DisplayMode::Normal));
        match self.router.display_mode {
            DisplayMode::Normal => Html::default(),
            DisplayMode::Presentation => html! {
                <button id="present-end" onclick={end} title={shortcuts::tooltip(t!("bar.end"), Shortcut::Escape)}>{ t!("bar.end") }</button>
            },
            DisplayMode::Embed => html! {
                <a id="whole-page" href={display_mode::full_ui_url()} target="_blank" rel="noopener">{ t!("bar.yourself") }</a>
            },
        }
    }

    /// Switches to a display mode, or back to the normal one if it is already active. An embed
    /// never switches, so that its readers cannot reach a live cluster.
    pub fn set_display_mode(&mut self, ctx: &Context<Self>, mode: DisplayMode) {
        if self.router.display_mode == DisplayMode::Embed {
            return;
        }
        self.router.display_mode = if mode == self.router.display_mode {
            DisplayMode::Normal
        } else {
            mode
        };
        self.overlays.blank = false;
        self.overlays.close_popovers();
        self.shared.borrow_mut().playback_mut().end_wait();
        if self.router.display_mode == DisplayMode::Presentation {
            let keys = match self.current_view() {
                View::Decision => t!("be.presenting"),
                _ => t!("app.presenting"),
            };
            self.show_toast(ctx, keys.to_string(), None);
        }
    }

    /// Handles the keys of a presentation remote. "." blanks the screen. Outside a lesson, Page Up
    /// and Page Down step between notable events. Returns whether the key was handled.
    pub fn on_presenter_key(&mut self, ctx: &Context<Self>, name: &str) -> bool {
        // A failed run of `raftwerk check` steps with the arrow keys.
        if self.current_view() == View::Check && !self.has_dialog() {
            let step = match name {
                "ArrowLeft" => Action::Back,
                "ArrowRight" => Action::Forward,
                _ => return false,
            };
            self.perform(ctx, step);
            return true;
        }
        if self.router.display_mode == DisplayMode::Normal || self.has_dialog() {
            return false;
        }
        if name == "." && self.router.display_mode == DisplayMode::Presentation {
            self.overlays.blank = !self.overlays.blank;
            return true;
        }
        let step = match name {
            "PageDown" => Action::NextNotableEvent,
            "PageUp" => Action::PreviousNotableEvent,
            _ => return false,
        };
        self.overlays.blank = false;
        let in_lesson = self.has_lesson() || self.current_view() == View::Decision;
        if !in_lesson {
            self.perform(ctx, step);
        }
        // In a lesson, the normal shortcuts handle these keys.
        !in_lesson
    }
}
