//! Scenarios: scripts stored as data, used as playground lessons and golden tests.
//!
//! [`File::read`] validates a file, [`Player`] runs it on a world that the caller drives, and
//! [`Lesson`] runs it on a history that a reader steps through. docs/learn/writing-lessons.md
//! describes the format. The files and their traces are in `static/scenarios`.
//!
//! | file | content |
//! |---|---|
//! | `file` | the file format and its validation |
//! | `error` | errors in parsing and running a scenario |
//! | `broken` | scenarios in which every node runs a mutant |
//! | `challenge` | goals for the reader, and their verification |
//! | `show` | display options for the web UI |
//! | `command` | the text syntax of actions |
//! | `expression` | one-line conditions on a run |
//! | `trace` | trace events as text |
//! | `captions` | localized text with interpolated values |
//! | `player` | step-by-step execution |
//! | `lesson` | interactive playback on a history |
//! | `tempo` | playback speed between captions |

mod broken;
mod captions;
mod challenge;
mod command;
mod error;
mod expression;
mod file;
mod lesson;
mod player;
mod show;
mod tempo;
mod trace;

pub use broken::{Broken, KEPT, Source};
pub use captions::Quote;
pub use challenge::{Challenge, ChallengeView, Condition, SOLUTION, Verdict};
pub use command::{COMMANDS, Command, Line, Pattern, Verb};
pub use error::ScenarioError;
pub use expression::{Expression, Facts, Value};
pub use file::{Ask, Choice, File, Fork, Step, Times, Topic, When};
pub use lesson::{Lesson, LessonStatus, LessonView, Pace, Question, Task};
pub use player::{Directive, Note, Player};
pub use show::{Detail, Show};
pub use trace::Trace;
