//! "Be a node": the student makes one node's decisions, and the real core is the answer key.
//!
//! ```text
//!                                  +-- real core ----> the answer key, and no harm
//! seed --> script --> decision ----+
//!                                  +-- mutant at S3 -> the student's mistake, and its harm
//! ```
//!
//! Both runs play the same script. A mutant is part of a run's setup, so the second run starts
//! from the beginning, and must reach the same question.
//!
//! | file | content |
//! |---|---|
//! | `quiz` | rounds, question IDs and the order of questions |
//! | `situations` | the script for each outcome of each rule |
//! | `script` | builds lesson steps from a seed, and plays them |
//! | `facts` | what S3 knows |
//! | `decision` | the kinds of decision, their choices, and the one that a core made |
//! | `prompt`, `explanation` | the text before and after an answer |
//! | `harm` | what a mistake destroyed |
//! | `story`, `wording` | the feed after an answer |

mod decision;
mod explanation;
mod facts;
mod harm;
mod prompt;
mod quiz;
mod script;
mod situations;
mod story;
#[cfg(test)]
#[cfg(feature = "mutants")]
mod tests;
mod wording;

pub use quiz::{QuestionId, Quiz, Round};
pub use story::Story;

use crate::base::text::{UserError, t};
use decision::{Answer, Decision};
use facts::Facts;
use harm::Harm;
use raftwerk_sim::History;
use script::Script;
use std::rc::Rc;

/// The student's node.
pub const YOU: u64 = 3;

/// A question's text, which depends only on what S3 knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Prompt {
    pub title: String,
    /// The line below the title.
    pub hint: String,
    /// The heading of the table.
    pub heading: String,
    pub columns: [String; 2],
    pub rows: Vec<Row>,
    /// The rule in general terms, for a student who wants help.
    pub rule: RuleText,
    pub choices: Vec<Choice>,
}

/// A row of a prompt's table. A value may be empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    pub name: String,
    pub values: [String; 2],
}

/// A rule's name, and a text with code in backticks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RuleText {
    pub name: String,
    pub text: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Choice {
    pub label: String,
    /// The index of the cell in S3's log that selects this choice. `None` for a button.
    pub cell: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Correct,
    /// Destroys nothing, but wastes time or work.
    Costly,
    Unsafe,
}

/// The result of an answer.
#[derive(Clone)]
pub struct Outcome {
    pub verdict: Verdict,
    /// With `detail`, this describes the end of the run.
    pub title: String,
    pub detail: String,
    /// The write that was lost, wrongly applied or missed by a read, such as `x=3`.
    pub harmed_write: Option<String>,
    /// The rule, with this situation's numbers.
    pub explanation: RuleText,
    /// The whole run, positioned at the decision. S3 runs a mutant if the answer was unsafe.
    pub history: History,
    pub story: Rc<Story>,
}

/// A run that has reached a decision of S3.
#[derive(Clone)]
pub struct Question {
    id: QuestionId,
    script: Script,
    history: History,
    facts: Facts,
}

impl Question {
    /// Plays a question's script up to the decision.
    ///
    /// # Errors
    /// The run departs from the script.
    pub fn new(id: QuestionId) -> Result<Question, UserError> {
        Question::with_mutant(id, None)
    }

    fn with_mutant(id: QuestionId, mutant: Option<&str>) -> Result<Question, UserError> {
        let mut script = id.script();
        if mutant.is_some() {
            script.truncate_at_harm();
        }
        let history = script.play_to_decision(mutant)?;
        Ok(Question {
            id,
            facts: Facts::of(&history),
            script,
            history,
        })
    }

    #[must_use]
    pub fn id(&self) -> QuestionId {
        self.id
    }

    /// The run, which ends just before the decision.
    #[must_use]
    pub fn history(&self) -> &History {
        &self.history
    }

    /// The ID of the message that S3 is about to receive, if any.
    #[must_use]
    pub fn message(&self) -> Option<u64> {
        self.facts.message_id
    }

    #[must_use]
    pub fn prompt(&self) -> Prompt {
        prompt::of(self.script.decision, &self.facts)
    }

    /// Grades a choice, given by its index in the prompt, and plays what follows.
    ///
    /// # Errors
    /// There is no such choice, or this build cannot show its consequence.
    pub fn answer(&self, choice: usize) -> Result<Outcome, UserError> {
        let decision = self.script.decision;
        let answers = decision.answers(&self.facts);
        let answer = *answers.get(choice).ok_or_else(cannot_play)?;
        let (key, mut history) = self.play_on()?;
        let choice = decision.label(key, &self.facts);
        let (verdict, title, mut detail);
        let mut harm = None;
        if answer == key {
            verdict = Verdict::Correct;
            title = t!("round.correct", choice);
            detail = t!("round.correct.same").to_string();
        } else if decision.is_alternative(answer, key, &self.facts) {
            verdict = Verdict::Correct;
            title = t!(
                "round.correct",
                choice = decision.label(answer, &self.facts)
            );
            detail = if decision == Decision::Repair {
                t!("round.correct.alternative", choice)
            } else {
                t!("round.correct.extra_write", choice)
            };
        } else if self.script.mutant.is_none() || answer.commits_less_than(key) {
            verdict = Verdict::Costly;
            title = explanation::cost(decision, answer, &self.facts);
            detail = t!("round.costly", choice);
        } else {
            verdict = Verdict::Unsafe;
            let mistake;
            (mistake, history) = Question::with_mutant(self.id, self.script.mutant)?.play_on()?;
            harm = Harm::find(&history).filter(|_| mistake == answer);
            (title, detail) = harm.as_ref().ok_or_else(cannot_play)?.describe();
        }
        let start = history.position_of_time(self.script.decision_time());
        if harm.is_none()
            && let Some(loss) = harm::harmless_loss(&history, start)
        {
            detail = if answer == key {
                loss
            } else {
                format!("{detail} {loss}")
            };
        }
        let end = (history.position(), history.now());
        history.seek(start);
        let story = Story {
            decision,
            facts: self.facts.clone(),
            chosen: answer,
            played: if harm.is_some() { answer } else { key },
            start: (start, history.now()),
            end,
            harm: harm.clone(),
        };
        Ok(Outcome {
            verdict,
            title,
            detail,
            harmed_write: harm.and_then(Harm::into_write),
            story: Rc::new(story),
            explanation: explanation::of(decision, key, &self.facts),
            history,
        })
    }

    /// Plays the rest of the script. Returns what S3's core decided, and the run at its end.
    fn play_on(&self) -> Result<(Answer, History), UserError> {
        let mut history = self.history.clone();
        let mut answer = None;
        self.script.play_rest(&mut history, |history| {
            answer = answer.or_else(|| self.script.decision.observe(&self.facts, history));
        })?;
        Ok((answer.ok_or_else(cannot_play)?, history))
    }
}

fn cannot_play() -> UserError {
    UserError::new(t!("round.cannot_play"))
}
