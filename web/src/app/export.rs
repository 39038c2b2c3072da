//! Exports the picture, the events or an embed code.

use super::App;
use crate::app::display_mode;
use crate::base::text::{UserError, t};
use crate::model::action::Export;
use crate::pages::export::{self, MAX_EVENTS};
use yew::prelude::*;

impl App {
    /// Runs an export. Failures and the embed code's confirmation appear as a toast.
    pub(super) fn export(&mut self, ctx: &Context<Self>, format: Export) {
        let outcome = match format {
            // The Ranges view has no trace.
            Export::Text | Export::Json | Export::ShiViz if self.router.shows_ranges => {
                Err(UserError::new(t!("app.events-need-range")))
            }
            Export::Svg | Export::Png => export::save_image(
                format,
                &self.feed.logs,
                &self.display_options(),
                &self.caption(),
            ),
            Export::Text | Export::Json | Export::ShiViz => {
                let events = self.shared.borrow().cluster().recent_events(MAX_EVENTS);
                // Exported events read the same in every UI language, and name nodes, not replicas.
                crate::base::text::in_english(|| {
                    export::save_events(format, &self.feed.replicas.events(events))
                })
            }
            Export::Print => match web_sys::window().map(|window| window.print()) {
                Some(Ok(())) => Ok(()),
                _ => Err(UserError::new(t!("app.print-failed"))),
            },
            Export::Embed => {
                // This export downloads nothing, so confirm it in a toast.
                let lesson = self.lesson_view().map(|lesson| lesson.id);
                let confirmation = display_mode::copy_embed_code(lesson.as_deref());
                self.show_toast(ctx, confirmation, None);
                Ok(())
            }
        };
        if let Err(err) = outcome {
            self.show_toast(ctx, err.to_string(), None);
        }
    }

    /// The caption of an exported image: the user's note on the current event, else the lesson's
    /// caption, else the latest event.
    fn caption(&self) -> String {
        // The Ranges view has no notes.
        if self.router.shows_ranges {
            let newest = self
                .latest_narration()
                .map(|(text, _)| text)
                .unwrap_or_default();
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
