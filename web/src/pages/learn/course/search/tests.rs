//! Questions and the answers that they must find.

use super::*;
use raftwerk_wire::text::{LANGUAGES, set_language};

fn ids(question: &str) -> Vec<String> {
    let id = |hit| match hit {
        Hit::Answer(answer) => answer.id.clone(),
        Hit::Lesson(id) => format!("lesson={id}"),
    };
    find(question).into_iter().map(id).collect()
}

#[test]
fn questions_find_their_answer_in_the_top_three_and_unrelated_ones_find_nothing() {
    let mut misses = Vec::new();
    for line in include_str!("questions.txt")
        .lines()
        .filter(|line| !line.starts_with('#'))
    {
        let (language, rest) = line.split_once(' ').unwrap();
        let (expected, question) = rest.split_once(' ').unwrap();
        set_language(language);
        let found = ids(question);
        let is_right = match expected {
            "-" => found.is_empty(),
            _ => found.iter().take(3).any(|id| id == expected),
        };
        if !is_right {
            misses.push(format!("{line} {found:?}"));
        }
    }
    assert!(misses.is_empty(), "{misses:#?}");
}

#[test]
fn every_answer_is_found_by_its_title() {
    for (code, _) in LANGUAGES {
        set_language(code);
        for answer in answers::all() {
            let found = ids(&answer.words().title);
            assert!(
                found.iter().take(3).any(|id| *id == answer.id),
                "{} in {code}: {found:?}",
                answer.id
            );
        }
    }
}

#[test]
fn a_term_finds_its_definition_and_a_longer_question_its_answer() {
    for (question, first) in [
        ("What is a heartbeat?", "heartbeat"),
        (
            "What do the followers do when heartbeats stop?",
            "leader-fails",
        ),
        ("election timeout", "election-timeout"),
        (
            "How long should the election timeout be compared to the heartbeat?",
            "choose-timeouts",
        ),
    ] {
        assert_eq!(ids(question)[0], first, "{question}");
    }
}

#[test]
fn the_rounds_are_found_by_their_common_name() {
    for (language, name) in [("en", "be a node"), ("de", "Sei ein Knoten")] {
        set_language(language);
        let found = ids(name);
        assert!(
            found[..5].iter().all(|id| id.starts_with("lesson=be-")),
            "{found:?}"
        );
    }
}

#[test]
fn only_the_start_of_a_huge_query_is_read() {
    assert!(find(&("ü".repeat(1_000_000) + " raft quorum")).is_empty());
}

/// The search compares words, not meanings. Move a question to `questions.txt` once it finds nothing.
#[test]
fn known_limit_unrelated_questions_in_rafts_own_words_find_results() {
    for question in [
        "Who is the Senate majority leader?",
        "How do I split a log?",
        "Where is my order?",
    ] {
        assert!(!find(question).is_empty(), "{question}");
    }
}
