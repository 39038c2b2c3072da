//! When playback waits for the user to read, and for how long.
//!
//! It waits for the first sentence of each kind since the page was opened. A surprise counts as new
//! again after each of the user's actions, but not while the same fault keeps producing it.

use crate::model::headline::Headline;
use crate::model::narration::{Line, newest_step};
use std::any::TypeId;
use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};

/// Five words per second.
const WORD_MS: f64 = 200.0;
/// A step is a glance at its highlight. Its episode's sentence carries the point.
const STEP_MS: f64 = 800.0;
/// A shorter wait would look like a stutter.
const MIN_WAIT_MS: f64 = 500.0;

/// What sentences share that differ only in their nodes, terms, entries or language.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct SentenceKind {
    id: u64,
    pub is_surprise: bool,
}

impl SentenceKind {
    /// One kind for each variant of an enum.
    #[must_use]
    pub fn of_variant<T: 'static>(value: &T) -> SentenceKind {
        SentenceKind::default().with((TypeId::of::<T>(), std::mem::discriminant(value)))
    }

    /// A narrower kind.
    #[must_use]
    pub fn with(self, distinction: impl Hash) -> SentenceKind {
        let mut hasher = DefaultHasher::new();
        (self.id, distinction).hash(&mut hasher);
        SentenceKind {
            id: hasher.finish(),
            ..self
        }
    }

    #[must_use]
    pub fn surprising_if(self, is_surprise: bool) -> SentenceKind {
        SentenceKind {
            is_surprise,
            ..self
        }
    }
}

struct Sentence {
    kind: SentenceKind,
    /// The position of a row or step. `None` in the headline.
    position: Option<u64>,
    reading_ms: f64,
}

impl Sentence {
    fn new(kind: SentenceKind, position: Option<u64>, text: &str) -> Sentence {
        let reading_ms = text.split_whitespace().count() as f64 * WORD_MS;
        Sentence {
            kind,
            position,
            reading_ms,
        }
    }
}

/// The text that explains the run. A hint is not part of it, because it stays until it is followed.
pub struct Screen {
    sentences: Vec<Sentence>,
    /// The position of the newest step.
    position: u64,
}

impl Screen {
    #[must_use]
    pub fn of(headline: Option<&Headline>, rows: &[Line]) -> Screen {
        let claims = headline
            .into_iter()
            .flat_map(|headline| [&headline.title].into_iter().chain(&headline.details));
        let heading = claims.map(|claim| Sentence::new(claim.kind(), None, &claim.text()));
        Screen::new(heading.collect(), rows)
    }

    /// For a headline that is only text. Its kind is its wording, apart from the names and numbers.
    #[must_use]
    pub fn of_text(headline: [String; 2], rows: &[Line]) -> Screen {
        let heading = headline.map(|text| {
            let words = text
                .split_whitespace()
                .filter(|word| !word.contains(char::is_numeric));
            Sentence::new(
                SentenceKind::default().with(Vec::from_iter(words)),
                None,
                &text,
            )
        });
        Screen::new(heading.into(), rows)
    }

    fn new(mut sentences: Vec<Sentence>, rows: &[Line]) -> Screen {
        sentences.extend(
            rows.iter()
                .map(|row| Sentence::new(row.kind, Some(row.position), &row.text)),
        );
        let newest = newest_step(rows);
        // A run opens at the end of its first election, and nobody has asked about those steps.
        let visible = newest.filter(|(row, step)| {
            rows.len() > 1 && rows[*row].is_running && !rows[*row].is_repeated_by(step)
        });
        sentences.extend(visible.map(|(_, step)| Sentence {
            kind: step.kind.with("step").surprising_if(false),
            position: Some(step.position),
            reading_ms: STEP_MS,
        }));
        Screen {
            sentences,
            position: newest.map_or(0, |(_, step)| step.position),
        }
    }

    fn lacks(&self, sentence: &Sentence) -> bool {
        match sentence.position {
            Some(position) => position > self.position,
            None => self
                .sentences
                .iter()
                .all(|shown| shown.kind != sentence.kind),
        }
    }
}

/// What the user has read, and has yet to read.
#[derive(Default)]
pub struct Reader {
    screen: Option<Screen>,
    known: BTreeSet<SentenceKind>,
    remaining_ms: f64,
}

impl Reader {
    /// `pace` is how much faster than by default the user has chosen to play.
    pub fn show(&mut self, screen: Screen, pace: f64) {
        if let Some(old) = &self.screen {
            let new = screen
                .sentences
                .iter()
                .filter(|sentence| old.lacks(sentence));
            let unknown = new.filter(|sentence| self.known.insert(sentence.kind));
            let wait_ms = unknown.map(|sentence| sentence.reading_ms).sum::<f64>() / pace.max(1.0);
            if wait_ms >= MIN_WAIT_MS {
                self.remaining_ms += wait_ms;
            }
        }
        self.screen = Some(screen);
    }

    /// Ends the wait, because the user has moved on.
    pub fn skip(&mut self) {
        self.remaining_ms = 0.0;
    }

    /// Makes the next screen no news, because the user has jumped to it.
    pub fn look_away(&mut self) {
        self.skip();
        self.screen = None;
    }

    /// Call when the user acts on the cluster.
    pub fn expect_surprises(&mut self) {
        self.known.retain(|kind| !kind.is_surprise);
    }

    #[must_use]
    pub fn is_reading(&self) -> bool {
        self.remaining_ms > 0.0
    }

    pub fn read_for(&mut self, ms: f64) {
        self.remaining_ms = (self.remaining_ms - ms).max(0.0);
    }
}
