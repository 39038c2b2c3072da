//! Scenarios: scripts stored as data, which serve as lessons of the playground and as golden tests.
//!
//! [`File::read`] checks a file, [`Player`] plays it on a world that the caller drives, and
//! [`Lesson`] on a history that a reader steps through. docs/learn/writing-lessons.md describes the format; the
//! files are in `static/scenarios`, each with its trace.
//!
//! | file         | content                                            |
//! |--------------|----------------------------------------------------|
//! | `file`       | the content of a scenario file, and its validation |
//! | `broken`     | a scenario in which every node breaks a rule       |
//! | `challenge`  | goals for the reader, and their verification       |
//! | `show`       | what the web UI draws                              |
//! | `command`    | interventions as text                              |
//! | `expression` | conditions about a run, in one line                |
//! | `trace`      | trace events as lines                              |
//! | `words`      | texts with values of the run, in several languages |
//! | `player`     | plays it step by step                              |
//! | `lesson`     | plays it on a history that a reader steps through  |
//! | `tempo`      | how fast time runs between two texts of a lesson   |

mod broken;
mod challenge;
mod command;
mod expression;
mod file;
mod lesson;
mod player;
mod show;
mod tempo;
mod trace;
mod words;

pub use broken::{Broken, KEPT, Source};
pub use challenge::{Challenge, ChallengeView, Condition, SOLUTION, Verdict};
pub use command::{COMMANDS, Line, Order, Pattern, Verb};
pub use expression::{Expression, Facts, Value};
pub use file::{Ask, Choice, File, Fork, Step, Times, Topic, When};
pub use lesson::{Deed, Lesson, LessonView, Pace, Question, Standing};
pub use player::{Directive, Note, Player};
pub use show::{Detail, Show};
pub use trace::Trace;
pub use words::Quote;
