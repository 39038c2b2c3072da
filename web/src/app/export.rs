//! Exports the picture, the events or an embed code.

use super::App;
use crate::export::{self, Export, MOST_EVENTS};
use crate::screen;
use crate::text::t;
use yew::prelude::*;

impl App {
    /// Hands something to the browser, or says why that is not possible.
    pub(super) fn export(&mut self, ctx: &Context<Self>, what: Export) {
        let outcome = match what {
            Export::Svg | Export::Png if self.router.ranges => {
                export::save_picture(what, &Default::default(), &self.look(), &self.caption())
            }
            Export::Text | Export::Json | Export::ShiViz if self.router.ranges => {
                Err(t!("app.events-need-range").to_string())
            }
            Export::Svg | Export::Png => {
                export::save_picture(what, &self.feed.slow.view, &self.look(), &self.caption())
            }
            Export::Text | Export::Json | Export::ShiViz => {
                let events = self.shared.borrow().cluster().recent_events(MOST_EVENTS);
                crate::text::in_english(|| {
                    export::save_events(what, &crate::replicas::shown().events(events))
                })
            }
            Export::Print => match web_sys::window().map(|window| window.print()) {
                Some(Ok(())) => Ok(()),
                _ => Err(t!("app.print-failed").to_string()),
            },
            Export::Frame => {
                let lesson = self.lesson_view().map(|lesson| lesson.id);
                Err(screen::copy_frame(lesson.as_deref()))
            }
        };
        if let Err(text) = outcome {
            self.say(ctx, text, None);
        }
    }

    /// The sentence that goes with the picture: a remark on this moment, else what a lesson says,
    /// else what happened last.
    fn caption(&self) -> String {
        if let Some(newest) = self.newest_of_ranges() {
            return self.lesson_view().map_or(newest, |lesson| lesson.text);
        }
        let driver = &self.shared.borrow().driver;
        let remark = driver.history().remark_here().map(str::to_string);
        let said = remark.or_else(|| driver.lesson().map(|lesson| lesson.text));
        said.filter(|_| self.caps().replay)
            .or_else(|| self.newest().map(|(what, _)| what))
            .unwrap_or_default()
    }
}
