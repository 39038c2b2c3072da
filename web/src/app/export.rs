//! Exports the picture, the events or an embed code.

use super::App;
use crate::app::display_mode;
use crate::base::text::{UserError, t};
use crate::model::action::{Action, Export};
use crate::model::page::Page;
use crate::model::transcript::{self, Record};
use crate::pages::export::{self, MAX_EVENTS, Subject};
use gloo_events::EventListener;
use gloo_timers::callback::Timeout;
use yew::html::Scope;
use yew::prelude::*;

impl App {
    /// Runs an export. Failures and the embed code's confirmation appear as a toast.
    pub(super) fn export(&mut self, ctx: &Context<Self>, format: Export) {
        let outcome = match format {
            // The Ranges view has no trace.
            Export::Text | Export::Json | Export::ShiViz if self.router.shows_ranges => {
                Err(UserError::new(t!("app.events-need-range")))
            }
            Export::Svg | Export::Png => export::save_image(format, &self.subject()),
            Export::Text | Export::Json | Export::ShiViz => {
                // Exported events read the same in every UI language.
                export::save_events(format, &crate::base::text::in_english(|| self.transcript()))
            }
            Export::Print => {
                // The `beforeprint` listener reads the app, which is borrowed during this update.
                let dispatch = self.callbacks.dispatch.clone();
                let print = move || {
                    if web_sys::window().is_none_or(|window| window.print().is_err()) {
                        dispatch.emit(Action::Toast(t!("app.print-failed").to_string()));
                    }
                };
                Timeout::new(0, print).forget();
                Ok(())
            }
            Export::Embed => {
                let lesson = self.lesson_view().map(|lesson| lesson.id);
                display_mode::copy_embed_code(lesson.as_deref(), self.callbacks.dispatch.clone());
                Ok(())
            }
        };
        if let Err(err) = outcome {
            self.show_toast(ctx, err.to_string(), None);
        }
    }

    /// Whether the page shows a run that may be exported. An export would reveal the cluster behind a
    /// question of "Be a node".
    pub(super) fn can_export(&self) -> bool {
        self.router.page.has_run() && self.router.page != Page::Decision
    }

    /// The events to export. They name nodes, not replicas.
    fn transcript(&self) -> Vec<Record> {
        let shared = self.shared.borrow();
        let replicas = &self.feed.replicas;
        if shared.live.is_none() {
            return transcript::of_run(shared.driver.history(), replicas, MAX_EVENTS);
        }
        let cluster = shared.cluster();
        let events = replicas.events(cluster.recent_events(MAX_EVENTS));
        transcript::of_live(&events, cluster.recent_faults(MAX_EVENTS, replicas))
    }

    fn subject(&self) -> Subject<'_> {
        Subject {
            view: &self.feed.logs,
            display: self.display_options(),
            is_live: self.caps().is_live(),
            caption: self.caption(),
        }
    }

    /// The caption of an exported image: the user's note on the current event, else the lesson's
    /// caption, else the latest event.
    fn caption(&self) -> String {
        // The Ranges view has no notes.
        if self.router.shows_ranges {
            let newest = self.latest_narration().map_or_default(|(text, _)| text);
            return self.lesson_view().map_or(newest, |lesson| lesson.text);
        }
        let driver = &self.shared.borrow().driver;
        let annotation = driver.history().annotation_here().map(str::to_string);
        let caption = annotation.or_else(|| driver.lesson().map(|lesson| lesson.text));
        caption
            .filter(|_| self.caps().is_simulated())
            .or_else(|| self.latest_narration().map(|(text, _)| text))
            .unwrap_or_default()
    }
}

/// Prints a run as its exported image, from Share and from the browser's own menu. The page itself is
/// laid out for the window, and may hide or scroll its logs.
pub fn watch_printing(link: Scope<App>) {
    let Some(window) = web_sys::window() else {
        return;
    };
    // A message would arrive only after the browser has printed.
    let prepare = move |_: &Event| {
        if let Some(app) = link.get_component().filter(|app| app.can_export()) {
            export::print::prepare(&app.subject());
        }
    };
    EventListener::new(&window, "beforeprint", prepare).forget();
    EventListener::new(&window, "afterprint", |_| export::print::clear()).forget();
}
