//! How long the user needs to read what playback has just put on the screen.

use crate::model::headline::{Advice, Headline};
use crate::model::narration::{Line, newest_step};

/// Five words per second.
const WORD_MS: f64 = 200.0;
/// A step is a glance at its highlight. Its episode's sentence carries the point.
const STEP_MS: f64 = 600.0;

/// The text that explains the run.
pub struct Screen {
    title: String,
    /// The line below the title.
    subtitle: String,
    /// Each row's sentence, with the position of its latest news.
    rows: Vec<(u64, String)>,
    /// The position of the newest step.
    position: u64,
    is_step_visible: bool,
}

impl Screen {
    #[must_use]
    pub fn of(headline: Option<&Headline>, rows: &[Line]) -> Screen {
        let subtitle = |headline: &Headline| {
            let advice = headline.advice.as_ref().map(Advice::text);
            format!("{} {}", headline.detail(), advice.unwrap_or_default())
        };
        let (title, subtitle) = headline
            .map(|headline| (headline.title.text(), subtitle(headline)))
            .unwrap_or_default();
        Screen::new(title, subtitle, rows)
    }

    #[must_use]
    pub fn new(title: String, subtitle: String, rows: &[Line]) -> Screen {
        let newest = newest_step(rows);
        Screen {
            title,
            subtitle,
            rows: rows
                .iter()
                .map(|row| (row.position, row.text.clone()))
                .collect(),
            position: newest.map_or(0, |(_, step)| step.position),
            is_step_visible: newest.is_some_and(|(row, _)| rows[row].is_running),
        }
    }

    /// The milliseconds that it takes to read what has changed since `old`.
    fn reading_time(&self, old: &Screen) -> f64 {
        let title = Some(&self.title).filter(|title| **title != old.title);
        let is_new = |(position, text): &&(u64, String)| {
            *position > old.position && old.rows.first().is_none_or(|(_, top)| top != text)
        };
        let sentences = self
            .rows
            .iter()
            .filter(is_new)
            .map(|(_, text)| text)
            .chain(title);
        // The subtitle often changes only in a count.
        let changed = self
            .subtitle
            .split_whitespace()
            .filter(|word| !old.subtitle.split_whitespace().any(|known| known == *word));
        let words = sentences
            .flat_map(|text| text.split_whitespace())
            .chain(changed)
            .count();
        let has_new_step = self.is_step_visible && self.position > old.position;
        f64::max(
            words as f64 * WORD_MS,
            if has_new_step { STEP_MS } else { 0.0 },
        )
    }
}

/// The reading that the user has yet to do.
#[derive(Default)]
pub struct Reader {
    screen: Option<Screen>,
    remaining_ms: f64,
}

impl Reader {
    pub fn show(&mut self, screen: Screen) {
        self.remaining_ms += self
            .screen
            .as_ref()
            .map_or(0.0, |old| screen.reading_time(old));
        self.screen = Some(screen);
    }

    /// Ends the wait, because the user has moved on.
    pub fn skip(&mut self) {
        self.remaining_ms = 0.0;
    }

    /// Lets time pass. Returns its share of the remaining wait, or `None` if the wait is over.
    pub fn read_for(&mut self, ms: f64) -> Option<f64> {
        let share = (ms < self.remaining_ms).then(|| ms / self.remaining_ms);
        self.remaining_ms = (self.remaining_ms - ms).max(0.0);
        share
    }
}
