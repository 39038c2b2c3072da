//! Scenarios: scripts stored as data, used as playground lessons and golden tests.
//!
//! [`ScenarioFile::read`] validates a file, [`Player`] runs it on a world that the caller drives, and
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

pub use broken::{MutantScenario, Source, WITHOUT_MUTANT_SUFFIX};
pub use captions::CapturedText;
pub use challenge::{Challenge, ChallengeView, Condition, SOLUTION_SUFFIX, Verdict};
pub use command::{COMMANDS, Command, CommandText, MessageAction, Pattern};
pub use error::ScenarioError;
pub use expression::{EvalContext, Expression, Value};
pub use file::{Choice, Fork, QuestionSpec, ScenarioFile, ScenarioStep, Times, Topic, When};
pub use lesson::{Advance, Lesson, LessonStatus, LessonView, Question, Task};
pub use player::{Directive, Note, Player};
pub use show::{Detail, LogMark, Show};
pub use trace::Trace;
