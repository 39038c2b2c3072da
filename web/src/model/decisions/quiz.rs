//! Rounds, question IDs, and the order of a round's questions.

use super::Verdict;
use super::script::Script;
use super::situations::entries::{NEW_COMMIT_RULE, OLD_COMMIT_RULE};
use super::situations::{self, Rule};
use crate::base::text::t;
use raftwerk_core::rng::Rng;
use std::fmt;

/// A round asks the first situation of each rule, and this many of their opposites.
const OPPOSITES: usize = 3;
/// Keeps generated links short.
const SEEDS: u64 = 1_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Round {
    Voting,
    Entries,
    Leading,
    Restart,
    Reads,
}

impl Round {
    pub const ALL: [Round; 5] = [
        Round::Voting,
        Round::Entries,
        Round::Leading,
        Round::Restart,
        Round::Reads,
    ];

    /// The name in links.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Round::Voting => "voting",
            Round::Entries => "entries",
            Round::Leading => "leading",
            Round::Restart => "restart",
            Round::Reads => "reads",
        }
    }

    #[must_use]
    pub fn named(name: &str) -> Option<Round> {
        Round::ALL.into_iter().find(|round| round.name() == name)
    }

    #[must_use]
    pub fn title(self) -> &'static str {
        match self {
            Round::Voting => t!("round.voting"),
            Round::Entries => t!("round.entries"),
            Round::Leading => t!("round.leading"),
            Round::Restart => t!("round.restart"),
            Round::Reads => t!("round.reads"),
        }
    }

    /// Introduces the terms that the round uses.
    #[must_use]
    pub fn intro(self) -> &'static str {
        match self {
            Round::Voting => t!("round.voting.intro"),
            Round::Entries => t!("round.entries.intro"),
            Round::Leading => t!("round.leading.intro"),
            Round::Restart => t!("round.restart.intro"),
            Round::Reads => t!("round.reads.intro"),
        }
    }

    /// The number of questions without repetitions.
    fn length(self) -> usize {
        self.asked_rules(None).count() + OPPOSITES
    }

    /// The rules of one quiz, which may begin with a linked question on `linked_rule`.
    fn asked_rules(self, linked_rule: Option<usize>) -> impl Iterator<Item = usize> {
        let skipped = match linked_rule {
            None | Some(NEW_COMMIT_RULE) => OLD_COMMIT_RULE,
            Some(_) => NEW_COMMIT_RULE,
        };
        (0..self.rules().len()).filter(move |rule| self != Round::Entries || *rule != skipped)
    }

    pub(super) fn rules(self) -> &'static [Rule] {
        match self {
            Round::Voting => situations::voting::RULES,
            Round::Entries => situations::entries::RULES,
            Round::Leading => situations::leading::RULES,
            Round::Restart => situations::restart::RULES,
            Round::Reads => situations::reads::RULES,
        }
    }
}

/// Determines a question, as in `voting-2-1234`. The seed also selects one of the rule's two
/// situations, so that a link does not reveal the answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuestionId {
    round: Round,
    rule: usize,
    seed: u32,
}

impl QuestionId {
    #[must_use]
    pub fn parse(text: &str) -> Option<QuestionId> {
        let (round, rest) = text.split_once('-')?;
        let (rule, seed) = rest.split_once('-')?;
        let round = Round::named(round)?;
        let rule = rule.parse::<usize>().ok()?.checked_sub(1)?;
        let seed = seed.parse().ok()?;
        (rule < round.rules().len()).then_some(QuestionId { round, rule, seed })
    }

    /// Another question on the same rule, whose answer may differ.
    #[must_use]
    pub fn similar(self) -> QuestionId {
        let seed = self.seed.wrapping_add(1);
        QuestionId { seed, ..self }
    }

    fn random(round: Round, rule: usize, situation: usize, random: &mut Rng) -> QuestionId {
        let seed = random.below(SEEDS) as u32;
        let mut id = QuestionId { round, rule, seed };
        while id.situation() != situation {
            id = id.similar();
        }
        id
    }

    pub(super) fn situation(self) -> usize {
        // The script draws from the seed itself, and must not correlate with this choice.
        Rng::new(!u64::from(self.seed)).below(2) as usize
    }

    pub(super) fn script(self) -> Script {
        Script::new(self.seed, self.round.rules()[self.rule][self.situation()])
    }
}

impl fmt::Display for QuestionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}-{}", self.round.name(), self.rule + 1, self.seed)
    }
}

/// A student's progress through one round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Quiz {
    round: Round,
    /// Each question with the verdict on its first answer.
    questions: Vec<(QuestionId, Option<Verdict>)>,
    position: usize,
}

impl Quiz {
    #[must_use]
    pub fn new(round: Round, seed: u32) -> Quiz {
        Quiz::generate(round, seed, None)
    }

    fn generate(round: Round, seed: u32, linked_rule: Option<usize>) -> Quiz {
        let mut random = Rng::new(seed.into());
        let [mut ids, mut opposites] = [0, 1].map(|situation| {
            let rules = round.asked_rules(linked_rule);
            Vec::from_iter(
                rules.map(|rule| QuestionId::random(round, rule, situation, &mut random)),
            )
        });
        // Never leave out a situation in which a mistake does harm.
        opposites.sort_by_cached_key(|id| (id.script().mutant.is_none(), random.bits()));
        ids.extend(opposites.into_iter().take(OPPOSITES));
        // Simple rules tend to come first, but neighboring rules mix.
        ids.sort_by_cached_key(|id| 100 * id.rule as u64 + random.below(250));
        Quiz {
            round,
            questions: ids.into_iter().map(|id| (id, None)).collect(),
            position: 0,
        }
    }

    /// A whole round that begins with a linked question.
    #[must_use]
    pub fn starting_with(first: QuestionId) -> Quiz {
        let mut quiz = Quiz::generate(first.round, first.seed, Some(first.rule));
        let is_same = |id: QuestionId| id.rule == first.rule && id.situation() == first.situation();
        let replaced = (0..quiz.total()).max_by_key(|at| {
            let (id, _) = quiz.questions[*at];
            (is_same(id), id.script().mutant.is_none())
        });
        quiz.questions
            .remove(replaced.expect("a round has questions"));
        quiz.questions.insert(0, (first, None));
        quiz
    }

    #[must_use]
    pub fn round(&self) -> Round {
        self.round
    }

    /// `None` once the round is finished.
    #[must_use]
    pub fn current(&self) -> Option<QuestionId> {
        self.questions.get(self.position).map(|(id, _)| *id)
    }

    /// Records the first answer at this position. After a miss, the situation comes up again at
    /// the end of the round, with another seed. A round grows to at most twice its length.
    pub fn record(&mut self, verdict: Verdict) {
        let Some(&(id, None)) = self.questions.get(self.position) else {
            return;
        };
        self.questions[self.position] = (id, Some(verdict));
        if verdict != Verdict::Correct && self.total() < 2 * self.round.length() {
            let mut random = Rng::new(id.seed.into());
            let again = QuestionId::random(id.round, id.rule, id.situation(), &mut random);
            self.questions.push((again, None));
        }
    }

    /// Whether every question was answered correctly, at once or when it came up again.
    #[must_use]
    pub fn is_passed(&self) -> bool {
        self.correct() == self.round.length()
    }

    /// The number of correct first answers.
    #[must_use]
    pub fn correct(&self) -> usize {
        self.verdicts()
            .into_iter()
            .filter(|verdict| *verdict == Verdict::Correct)
            .count()
    }

    pub fn advance(&mut self) {
        self.position = self.number();
    }

    /// Replaces the current question with another one on the same rule.
    pub fn try_similar(&mut self) {
        if let Some((id, _)) = self.questions.get_mut(self.position) {
            *id = id.similar();
        }
    }

    /// The number of the current question, from 1 to [`Quiz::total`].
    #[must_use]
    pub fn number(&self) -> usize {
        self.total().min(self.position + 1)
    }

    #[must_use]
    pub fn total(&self) -> usize {
        self.questions.len()
    }

    /// The verdicts on the first answers so far.
    #[must_use]
    pub fn verdicts(&self) -> Vec<Verdict> {
        self.questions
            .iter()
            .filter_map(|(_, verdict)| *verdict)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn link_starts_a_round_of_the_usual_length() {
        for round in Round::ALL {
            for seed in 0..20 {
                let quiz = Quiz::new(round, seed);
                assert!((6..=8).contains(&quiz.total()));
                assert_eq!(quiz.total(), round.length());
                for (id, _) in &quiz.questions {
                    let linked = Quiz::starting_with(QuestionId::parse(&id.to_string()).unwrap());
                    assert_eq!(
                        (linked.current(), linked.total()),
                        (Some(*id), quiz.total())
                    );
                }
            }
        }
    }

    #[test]
    fn released_link_keeps_the_rules_of_its_round() {
        let quiz = Quiz::starting_with(QuestionId::parse("entries-1-0").unwrap());
        let asks = |rule| quiz.questions.iter().any(|(id, _)| id.rule == rule);
        assert!(asks(OLD_COMMIT_RULE) && !asks(NEW_COMMIT_RULE));
    }

    #[test]
    fn malformed_ids_are_rejected() {
        for text in [
            "",
            "voting",
            "voting-0-1",
            "voting-6-1",
            "x-1-1",
            "reads-1--1",
            "reads-1-4294967296",
        ] {
            assert_eq!(QuestionId::parse(text), None, "{text}");
        }
    }

    #[test]
    fn missed_situation_comes_up_again_once() {
        let mut quiz = Quiz::new(Round::Reads, 1);
        let missed = quiz.current().unwrap();
        quiz.record(Verdict::Unsafe);
        quiz.record(Verdict::Costly);
        for _ in 0..6 {
            quiz.record(Verdict::Correct);
            quiz.advance();
        }
        let again = quiz.current().unwrap();
        assert_eq!(
            (again.rule, again.situation()),
            (missed.rule, missed.situation())
        );
        assert_ne!(again, missed);
        assert_eq!((quiz.total(), quiz.verdicts()[0]), (7, Verdict::Unsafe));
        assert!(!quiz.is_passed());
        quiz.record(Verdict::Correct);
        assert!(quiz.is_passed());
    }

    #[test]
    fn round_of_wrong_answers_repeats_each_question_and_is_not_passed() {
        let mut quiz = Quiz::new(Round::Voting, 1);
        let length = quiz.total();
        for _ in 0..2 * length {
            quiz.record(Verdict::Costly);
            quiz.advance();
        }
        assert_eq!((quiz.current(), quiz.number()), (None, 2 * length));
        let asked = Vec::from_iter(
            quiz.questions
                .iter()
                .map(|(id, _)| (id.rule, id.situation())),
        );
        assert_eq!(asked[..length], asked[length..]);
        assert!(!quiz.is_passed());
    }
}
