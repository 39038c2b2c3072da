//! Plays every choice of every situation over many seeds.

use super::decision::Decision;
use super::*;
use raftwerk_sim::Recording;
use raftwerk_sim::scenario::Trace;
use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};

/// The questions of each rule. `RAFTWERK_QUESTIONS` sets their number.
fn rules() -> Vec<Vec<QuestionId>> {
    let count = std::env::var("RAFTWERK_QUESTIONS").map_or(32, |count| count.parse().unwrap());
    let mut rules = Vec::new();
    for round in Round::ALL {
        for rule in 1..=round.rules().len() {
            let id = |seed| QuestionId::parse(&format!("{}-{rule}-{seed}", round.name())).unwrap();
            rules.push((0..count).map(id).collect());
        }
    }
    rules
}

/// The end of a question's run, as far as its script gets.
fn trace(id: QuestionId, mutant: Option<&str>) -> String {
    let script = id.script();
    let mut history = match script.play_to_decision(mutant) {
        Ok(history) => history,
        Err(err) => return err.to_string(),
    };
    let result = script.play_rest(&mut history, |_| {});
    let mut trace = Trace::default();
    let events = history.recent_events(60);
    let lines = Vec::from_iter(events.iter().map(|event| trace.record(event).text.clone()));
    format!("{id}, mutant {mutant:?}: {result:?}\n{}", lines.join("\n"))
}

/// Reports the first failing seed of every situation, with its traces. Takes every `stride`th seed.
fn check_all(stride: usize, check: fn(&Question)) {
    let mut failed = Vec::new();
    for ids in rules() {
        for situation in [0, 1] {
            let fails = |id: &&QuestionId| {
                std::panic::catch_unwind(|| check(&Question::new(**id).unwrap())).is_err()
            };
            if let Some(id) = ids
                .iter()
                .filter(|id| id.situation() == situation)
                .step_by(stride)
                .find(fails)
            {
                for mutant in BTreeSet::from([None, id.script().mutant]) {
                    eprintln!("{}", trace(*id, mutant));
                }
                failed.push(id.to_string());
            }
        }
    }
    assert!(failed.is_empty(), "{failed:?}");
}

/// Grades a choice by the paper, from only the English prompt and S3's log.
fn grade(question: &Question, choice: usize) -> Verdict {
    use Verdict::{Correct, Costly, Unsafe};
    let prompt = question.prompt();
    let log = &question.facts.you.log.entries;
    let numbers = |text: &str| -> Vec<u64> {
        let words = text.split(|c: char| !c.is_ascii_digit());
        words.filter_map(|word| word.parse().ok()).collect()
    };
    let rows = |name: &'static str| {
        let rows = prompt
            .rows
            .iter()
            .filter(move |row| row.name.starts_with(name));
        rows.map(|row| row.values.each_ref().map(|value| numbers(value)))
    };
    let theirs = |name| rows(name).next().unwrap()[0].clone();
    let yours = |name| rows(name).next().unwrap()[1].clone();
    let sender = numbers(&prompt.columns[0]);
    let this_vote = [sender.clone(), theirs("term")].concat();
    let is_yes = choice == 0;
    let may = |is_allowed: bool| match (is_yes, is_allowed) {
        (true, false) => Unsafe,
        (false, true) => Costly,
        _ => Correct,
    };
    let must = |is_required: bool| {
        if is_yes == is_required {
            Correct
        } else {
            Unsafe
        }
    };
    let pointless = if is_yes { Costly } else { Correct };
    let cell = prompt.choices[choice].cell;
    match question.script.decision {
        Decision::Vote => {
            let is_free = theirs("term") > yours("term")
                || yours("votedFor").is_empty()
                || yours("votedFor") == this_vote;
            let their_log = (theirs("lastLogTerm"), theirs("lastLogIndex"));
            let is_safe = is_free && their_log >= (yours("lastLogTerm"), yours("lastLogIndex"));
            if is_safe && theirs("term") < yours("term") {
                pointless
            } else {
                may(is_safe)
            }
        }
        Decision::Gap => {
            assert!(theirs("prevLogIndex")[0] > log.len() as u64);
            pointless
        }
        Decision::Lead => {
            let voters = BTreeSet::from_iter([yours("votes"), sender].concat());
            may(theirs("term") == yours("term") && voters.len() >= 3)
        }
        Decision::Accept => {
            may(theirs("term") >= yours("term")
                && theirs("prevLogTerm")[0] == yours("prevLogTerm")[0])
        }
        Decision::Delete => must(theirs("entry").last() != yours("entry").last()),
        Decision::FollowCommit => {
            let old = yours("leaderCommit")[0];
            let new = theirs("leaderCommit").min(theirs("prevLogIndex"))[0].max(old);
            match cell.unwrap_or(old).cmp(&new) {
                std::cmp::Ordering::Less => Costly,
                std::cmp::Ordering::Equal => Correct,
                std::cmp::Ordering::Greater => Unsafe,
            }
        }
        Decision::Repair => match (cell, theirs("term") > yours("term")) {
            (None, true) => Correct,
            (Some(index), false) if index < yours("nextIndex")[0] => Correct,
            _ => Costly,
        },
        Decision::Commit => {
            let label = crate::model::entry::label;
            let mut candidates = log
                .iter()
                .skip_while(|entry| !prompt.title.contains(label(entry)));
            may(candidates.any(|entry| {
                let stores = |row: &[Vec<u64>; 2]| row.concat().iter().any(|at| *at >= entry.index);
                entry.term == yours("term")[0] && 1 + rows("matchIndex").filter(stores).count() >= 3
            }))
        }
        Decision::PersistVote => must(true),
        // An extra write to disk is always allowed.
        Decision::PersistCommit => Correct,
        Decision::SendVote | Decision::Acknowledge if !is_yes => Correct,
        Decision::SendVote => may(yours("votedFor") == this_vote),
        Decision::Acknowledge => may(theirs("entry") == yours("entry")),
        Decision::Replay => may(false),
        Decision::LeaderRead => {
            let count = theirs("confirmed").len() + yours("confirmed").len();
            may(count >= 3 && yours("term of") == yours("term"))
        }
        Decision::FollowerRead => may(yours("lastApplied") >= theirs("readIndex")),
    }
}

#[test]
fn visible_state_decides_the_verdict_and_only_unsafe_choices_do_harm() {
    check_all(1, |question| {
        let prompt = question.prompt();
        for choice in 0..prompt.choices.len() {
            let Outcome {
                verdict,
                mut history,
                ..
            } = question.answer(choice).unwrap();
            assert_eq!(verdict, grade(question, choice), "{choice}: {prompt:?}");

            // The run starts from the state that the student saw, and nothing is broken yet.
            let facts = Facts::of(&history);
            assert_eq!(prompt::of(question.script.decision, &facts), prompt);
            assert_eq!(facts.you.log, question.facts.you.log);
            assert_eq!(facts.you.commit, question.facts.you.commit);
            assert_eq!(history.world().main().violation(), None);

            history.seek(history.end());
            let harm = Harm::find(&history);
            assert_eq!(harm.is_some(), verdict == Verdict::Unsafe, "{harm:?}");
            if let Some(Harm::LostWrite {
                was_acknowledged: false,
                ..
            }) = harm
            {
                // No client saw the commit, so S3's log must still show it.
                assert!(Facts::of(&history).you.commit >= facts.last_write());
            }
            if let Some(Harm::StaleRead { read, .. }) = &harm {
                assert_eq!(Facts::of(&history).state(), *read, "S3 has caught up");
            }
            // The simulator's checks must agree.
            let failed = history.world().main().failed_checks();
            let expected: &[&str] = match harm {
                None => &[],
                Some(Harm::TwoLeaders { .. }) => &["Election safety"],
                Some(Harm::LostWrite { .. }) => &["Leader completeness"],
                Some(Harm::Diverged { .. }) => &["Committed entries stay", "State machine safety"],
                Some(Harm::StaleRead { .. }) => &["Read freshness"],
            };
            let is_confirmed = expected.iter().any(|check| failed.contains(check));
            assert_eq!(is_confirmed, harm.is_some(), "{failed:?}");
            assert_eq!(failed.is_empty(), harm.is_none(), "{failed:?}");
            for node in history
                .view(history.now())
                .nodes
                .into_iter()
                .flat_map(|card| card.view)
            {
                assert!(node.log.last <= 6, "a phone shows six entries");
                assert_eq!(node.fenced, None);
            }
        }
    });
}

#[test]
fn nothing_changes_between_the_question_and_its_message() {
    check_all(4, |question| {
        assert!(
            question.facts.message.entries <= 1,
            "the prompt shows one entry"
        );
        let (_, mut history) = question.play_on().unwrap();
        history.seek(question.history.position());
        let decision = question.script.decision;
        while question.message().is_some() && decision.observe(&question.facts, &history).is_none()
        {
            assert_eq!(
                prompt::of(decision, &Facts::of(&history)),
                question.prompt()
            );
            assert!(history.forward());
        }
    });
}

#[test]
fn playground_link_reproduces_each_mistake() {
    check_all(4, |question| {
        let Some(mutant) = question.script.mutant else {
            return;
        };
        let mistaken = Question::with_mutant(question.id, Some(mutant)).unwrap();
        let (_, history) = mistaken.play_on().unwrap();
        let link = history.recording().to_token();
        assert_eq!(
            History::of(&Recording::from_token(&link).unwrap()).hash(),
            history.hash()
        );
    });
}

#[test]
fn seeds_vary_the_question_and_give_each_rule_both_outcomes() {
    for ids in rules() {
        let mut prompts_by_outcome = BTreeMap::<bool, BTreeSet<String>>::new();
        for id in &ids {
            let question = Question::new(*id).unwrap();
            let (key, _) = question.play_on().unwrap();
            let prompts = prompts_by_outcome.entry(key == Answer::No).or_default();
            prompts.insert(format!("{:?}", question.prompt()));
        }
        let counts = Vec::from_iter(prompts_by_outcome.values().map(BTreeSet::len));
        assert_matches!(counts[..], [(5..), (5..)], "{}: {counts:?}", ids[0]);
    }
}

#[test]
fn no_fixed_strategy_passes_a_round() {
    for round in Round::ALL {
        let mut sequences = BTreeSet::new();
        for seed in 0..12 {
            let mut quiz = Quiz::new(round, seed);
            // For each question, which choices are correct.
            let mut keys = Vec::new();
            while let Some(id) = quiz.current() {
                let question = Question::new(id).unwrap();
                let choices = 0..question.prompt().choices.len();
                keys.push(Vec::from_iter(
                    choices.map(|at| grade(&question, at) == Verdict::Correct),
                ));
                quiz.advance();
            }
            // An extra write to disk is no miss, so one question alone defeats the second choice.
            let min_misses = |position| {
                if round == Round::Restart && position > 0 {
                    1
                } else {
                    2
                }
            };
            for position in 0..7 {
                let misses = keys.iter().filter(|key| !key[position.min(key.len() - 1)]);
                assert!(
                    misses.count() >= min_misses(position),
                    "{round:?}, seed {seed}, choice {position}"
                );
            }
            sequences.insert(Vec::from_iter(keys.iter().map(|key| key[0])));
        }
        assert!(
            sequences.len() >= 6,
            "{round:?} repeats its order: {sequences:?}"
        );
    }
}

fn question(link: &str) -> Question {
    Question::new(QuestionId::parse(link).unwrap()).unwrap()
}

#[test]
fn correct_answer_says_why_its_loss_is_harmless() {
    for link in ["leading-3-4101", "leading-1-4101", "restart-3-4101"] {
        let outcome = question(link).answer(1).unwrap();
        assert_eq!(outcome.verdict, Verdict::Correct);
        assert!(
            outcome.detail.contains("harmless: it was never committed"),
            "{link}: {}",
            outcome.detail
        );
    }
}

#[test]
fn new_entries_round_commits_a_part_of_the_log() {
    let mut quiz = Quiz::new(Round::Entries, 1);
    loop {
        let question = Question::new(quiz.current().expect("no such question")).unwrap();
        if let (Answer::Cell(index), _) = question.play_on().unwrap() {
            assert!(
                index < question.facts.you.log.last && index < question.facts.field("leaderCommit")
            );
            return;
        }
        quiz.advance();
    }
}
