//! The look of the stage and the logs that the app shows.

use super::App;
use crate::action::Mode;
use crate::lessons::words::words;
use crate::look::Look;

impl App {
    /// That of the lesson under way, else that of the workbench. The stage of a live cluster has no
    /// values: they are too many, and too long.
    pub(super) fn look(&self) -> Look {
        if self.mode == Mode::Live {
            return Look::default();
        }
        let lesson = self.lesson_view();
        let playground = || Look {
            values: true,
            details: !self.is_overview(),
            ..Look::default()
        };
        let look = lesson.as_ref().map_or_else(playground, Look::of_lesson);
        Look {
            words: words(),
            values: self.values.unwrap_or(look.values),
            ..look
        }
    }
}
