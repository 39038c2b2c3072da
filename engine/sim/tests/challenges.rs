//! Every challenge has a solution that survives being shared, and none solves itself.

use crate::lessons::{file_in, ids_in, play_to_next_stop};
use raftwerk_sim::scenario::{Advance, Lesson, LessonStatus, ScenarioFile, Verdict};
use raftwerk_sim::{Action, History};
use std::sync::Arc;

/// Challenges with a hidden bug need the `mutants` feature.
fn challenges() -> Vec<Arc<ScenarioFile>> {
    let ids = ids_in("challenges");
    assert_eq!(ids.len(), 8);
    ids.iter()
        .filter(|id| cfg!(feature = "mutants") || !id.ends_with("-bug"))
        .map(|id| file_in("challenges", id))
        .collect()
}

fn begin(id: &str) -> (Lesson, History) {
    Lesson::begin(file_in("challenges", id)).expect("the lesson starts")
}

fn verdict(lesson: &mut Lesson, history: &History) -> Option<Verdict> {
    lesson.check_goals(history);
    lesson
        .view(history, "en")
        .challenge
        .expect("the lesson is a challenge")
        .verdict
}

/// Takes the actions, and then waits for the verdict.
fn attempt(lesson: &mut Lesson, history: &mut History, actions: &[&str]) -> Option<Verdict> {
    for action in actions {
        let action = Action::parse(action).expect("the command parses");
        history
            .act(action, history.now())
            .expect("the action is valid");
    }
    while verdict(lesson, history).is_none() && lesson.advance(history, u64::MAX) == Advance::Played
    {
    }
    verdict(lesson, history)
}

/// Plays each challenge's solution, and checks that a recording of it counts as solved.
#[test]
fn every_solution_is_accepted_from_a_recording() {
    for file in challenges() {
        let id = &file.id;
        assert!(file.texts.contains_key("de"), "{id}");
        let (mut solution, mut history) =
            Lesson::begin(Arc::new(file.solution().unwrap())).unwrap();
        while play_to_next_stop(&mut solution, &mut history) {}
        assert_eq!(
            solution.view(&history, "en").status,
            LessonStatus::Finished,
            "{id}"
        );

        // Open the solved run as a shared link would: it is solved at its end, but not at its
        // start.
        let (fresh, start) = begin(id);
        let mut shared = History::of(&history.recording());
        let mut lesson =
            Lesson::resume(file.clone(), &fresh.progress(&start).unwrap(), &mut shared).unwrap();
        assert_eq!(verdict(&mut lesson, &shared), Some(Verdict::Solved), "{id}");
        shared.seek(start.position());
        assert_eq!(verdict(&mut lesson, &shared), None, "{id}");
    }
}

#[test]
fn no_challenge_solves_itself() {
    for file in challenges() {
        let (mut lesson, mut history) = begin(&file.id);
        // More than 30 election timeouts. By then, nothing but heartbeats is left.
        let until = history.now() + 10_000_000;
        while lesson.advance(&mut history, until) == Advance::Played {}
        let progress = lesson.view(&history, "en").challenge.unwrap();
        assert_eq!(
            (progress.reached, progress.near_miss, progress.verdict),
            (0, None, None),
            "{}",
            file.id
        );
    }
}

/// A forbidden action makes an attempt invalid, and one that triggers the challenge's failure
/// condition makes it fail. Each case is (challenge ID, action, verdict).
#[test]
fn shortcuts_do_not_count() {
    for (id, action, expected) in [
        ("stop-four", "crash 2", Verdict::Invalid),
        ("stop-four", "partition 1 | 2 | 3 | 4", Verdict::Failed),
        ("unseat-leader", "transfer 1 to 2", Verdict::Invalid),
        ("unseat-leader", "clog 1->2", Verdict::Invalid),
        ("two-of-five", "restart 3", Verdict::Failed),
        ("lose-majority-entry", "heal", Verdict::Failed),
    ] {
        let (mut lesson, mut history) = begin(id);
        assert_eq!(
            attempt(&mut lesson, &mut history, &[action]),
            Some(expected),
            "{id}: {action}"
        );
    }
}

#[test]
fn verdict_is_per_branch_and_setup_is_fixed() {
    let (mut lesson, mut history) = begin("two-crowns");
    let start = history.position();
    // Acting before the reader's starting point changes the challenge's setup.
    history.seek(start - 3);
    assert_eq!(
        attempt(&mut lesson, &mut history, &["isolate 1"]),
        Some(Verdict::Invalid)
    );
    // The same action at the starting point, on the original branch, solves it.
    history.switch(0);
    history.seek(start);
    assert_eq!(
        attempt(&mut lesson, &mut history, &["isolate 1"]),
        Some(Verdict::Solved)
    );
    // The progress in this challenge cannot be resumed in another one.
    let progress = lesson.progress(&history).unwrap();
    assert!(Lesson::resume(file_in("challenges", "stop-four"), &progress, &mut history).is_none());
}

/// Performs the commands of a script. A bare number lets that many milliseconds pass.
fn play_script(lesson: &mut Lesson, history: &mut History, script: &str) {
    for command in script.split("; ") {
        if let Ok(millis) = command.parse::<u64>() {
            let until = history.now() + millis * 1_000;
            while lesson.advance(history, until) == Advance::Played {}
        } else {
            let action = Action::parse(command).expect("the command parses");
            history
                .act(action, history.now())
                .expect("the action is valid");
        }
    }
}

#[test]
fn a_near_miss_ends_with_its_condition() {
    let (mut lesson, mut history) = begin("shorter-log-wins");
    for (script, expected) in [
        ("isolate 1; ask 1 at 1: put x=2; 300", Some(0)),
        ("ask 1 at 1: put x=3; 300; time-out 2; 200", None),
    ] {
        play_script(&mut lesson, &mut history, script);
        let progress = lesson.view(&history, "en").challenge.unwrap();
        assert_eq!(progress.near_miss, expected, "{script}");
    }
}

/// A near miss is a hint shown when the reader almost reaches a goal. Each attempt is a challenge
/// ID and a script of commands and pauses in milliseconds. A challenge's first attempt triggers its
/// first near miss, and so on. `ask 1 at 2: ...` sends a request from client 1 to S2.
#[test]
fn every_near_miss_is_reported() {
    let attempts = [
        ("two-crowns", "isolate 5; 400"),
        ("two-crowns", "crash 1; 1500"),
        ("stop-four", "cut 1->2; ask 1 at 1: put x=2; 100"),
        ("unseat-leader", "isolate 5; 400"),
        ("two-of-five", "ask 1 at 1: put x=2; 100"),
        ("two-of-five", "crash 1; 100"),
        ("shorter-log-wins", "isolate 1; ask 1 at 1: put x=2; 300"),
        (
            "shorter-log-wins",
            "isolate 1; ask 1 at 1: put x=2; 300; time-out 2; 200; heal; 300",
        ),
        (
            "shorter-log-wins",
            "isolate 1; ask 1 at 1: put x=2; 300; time-out 2; 200",
        ),
        ("lose-majority-entry", "restart 5; time-out 5; 100"),
        (
            "lose-majority-entry",
            "restart 5; time-out 5; 100; time-out 5; 300",
        ),
        ("first-bug", "partition 1 2 | 3 4; 1500"),
        ("second-bug", "isolate 1; ask 1 at 1: get x; 60"),
        (
            "second-bug",
            "isolate 1; time-out 2; 120; ask 1 at 2: put x=2; 100",
        ),
    ];
    for file in challenges() {
        let mut reported = Vec::new();
        for (id, script) in attempts.iter().filter(|(id, _)| *id == file.id) {
            let (mut lesson, mut history) = begin(id);
            let start = history.position();
            play_script(&mut lesson, &mut history, script);
            assert_eq!(verdict(&mut lesson, &history), None, "{id}: {script}");
            let near_miss = |history: &History| {
                let progress = lesson.view(history, "en").challenge;
                progress.unwrap().near_miss
            };
            reported.push(near_miss(&history));
            history.seek(start);
            assert_eq!(near_miss(&history), None, "{id}: after a rewind");
        }
        // The attempts must have triggered every near miss of the challenge, in order.
        let all = file.challenge.as_ref().unwrap().near_misses.len();
        let expected = Vec::from_iter((0..all).map(Some));
        assert_eq!(reported, expected, "{}", file.id);
    }
}
