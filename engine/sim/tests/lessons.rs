//! Lessons end in the same state as their headless scenarios, and each text matches its view.

use raftwerk_sim::scenario::{
    Advance, Directive, EvalContext, Expression, Lesson, LessonStatus, Player, ScenarioFile,
    ScenarioStep, Trace,
};
use raftwerk_sim::{Action, History, World};
use std::fs;
use std::path::Path;
use std::sync::Arc;

const ANY_TIME: u64 = u64::MAX;

fn directory(name: &str) -> std::path::PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    root.join("static").join(name)
}

pub fn file_in(name: &str, id: &str) -> Arc<ScenarioFile> {
    let path = directory(name).join(format!("{id}.json"));
    let text = fs::read_to_string(path).expect("the file is readable");
    Arc::new(ScenarioFile::read(id, &text).unwrap_or_else(|errors| panic!("{}", errors.join("\n"))))
}

fn file(id: &str) -> Arc<ScenarioFile> {
    file_in("scenarios", id)
}

pub fn ids_in(name: &str) -> Vec<String> {
    let files = fs::read_dir(directory(name)).expect("the directory exists");
    let names = files.map(|file| {
        let name = file.expect("the file is readable").file_name();
        name.into_string().expect("the file name is UTF-8")
    });
    let mut ids: Vec<String> = names
        .filter_map(|name| name.strip_suffix(".json").map(str::to_string))
        .collect();
    ids.sort();
    ids
}

fn ids() -> Vec<String> {
    let ids = ids_in("scenarios");
    assert!(ids.len() >= 36, "some scenario files are missing");
    ids
}

/// Plays until the lesson shows a caption or waits for the reader. Returns false at the end of the
/// lesson.
pub fn play_to_next_stop(lesson: &mut Lesson, history: &mut History) -> bool {
    // The reader does what the lesson asks for.
    lesson.perform_task();
    loop {
        match lesson.advance(history, ANY_TIME) {
            Advance::Played => {}
            Advance::Stop => return true,
            Advance::NotDue => panic!("no event is later than `ANY_TIME`"),
            Advance::Uncontrolled => return false,
        }
    }
}

fn play_to_end(lesson: &mut Lesson, history: &mut History) {
    while play_to_next_stop(lesson, history) {}
    assert_eq!(lesson.view(history, "en").status, LessonStatus::Finished);
}

/// The final state hash when the scenario is played directly on a `World`, without a `Lesson`.
fn headless_hash(file: Arc<ScenarioFile>) -> u64 {
    let mut world = World::traced(&file.setup().expect("the file was validated"));
    let mut player = Player::new(file);
    loop {
        match player
            .next(&world)
            .expect("the scenario's expectations hold")
        {
            Directive::Act(at, action) => world
                .main_mut()
                .act_at(&action, at)
                .expect("the action is valid"),
            Directive::Step => assert!(world.step()),
            Directive::Fork(_) => {}
            Directive::End => return world.main().hash(),
        }
    }
}

#[test]
fn lessons_end_like_their_headless_runs() {
    for id in ids() {
        let (mut lesson, mut history) = Lesson::begin(file(&id)).unwrap();
        play_to_end(&mut lesson, &mut history);
        assert_eq!(history.hash(), headless_hash(file(&id)), "{id}");
    }
}

/// Collects a history's trace events up to its current position. `last` is the ID of the last event
/// collected, so that each is read only once.
#[derive(Default)]
struct TraceReader {
    trace: Trace,
    last: u64,
}

impl TraceReader {
    fn read(&mut self, history: &History) {
        let last = history.recent_events(1).last().map_or(0, |event| event.id);
        for id in self.last + 1..=last {
            self.trace
                .record(&history.event(id).expect("the event is still stored"));
        }
        self.last = last;
    }
}

/// Every step, with those of branches.
fn all_steps(steps: &[ScenarioStep]) -> Vec<&ScenarioStep> {
    let forks = steps.iter().filter_map(|step| step.fork.as_ref());
    let inside = forks.flat_map(|fork| all_steps(&fork.steps));
    steps.iter().chain(inside).collect()
}

/// The current caption's `expect` conditions that do not hold in the current view.
fn failed_expectations(
    file: &ScenarioFile,
    lesson: &Lesson,
    history: &History,
    seen: &mut TraceReader,
) -> Vec<String> {
    seen.read(history);
    let view = history.view(history.now());
    let context = EvalContext {
        view: &view,
        trace: &seen.trace,
    };
    let caption = lesson
        .caption(history)
        .expect("a lesson begins with a text");
    let steps = all_steps(&file.steps);
    let has_caption = |step: &&&ScenarioStep| step.caption.as_ref() == Some(&caption.key);
    let step = steps
        .iter()
        .find(has_caption)
        .expect("a step has this caption");
    let holds = |expectation: &&String| {
        Expression::parse(expectation).and_then(|expectation| expectation.holds(context))
            == Ok(true)
    };
    let failures = step.expect.iter().filter(|expectation| !holds(expectation));
    let describe = |expectation| format!("{}, {:?}: {expectation}", file.id, caption.key);
    failures.map(describe).collect()
}

#[test]
fn every_caption_matches_the_view() {
    let mut failures = Vec::new();
    for id in ids() {
        let file = file(&id);
        let (mut lesson, mut history) = Lesson::begin(file.clone()).unwrap();
        let mut seen = TraceReader::default();
        failures.extend(failed_expectations(&file, &lesson, &history, &mut seen));
        loop {
            while play_to_next_stop(&mut lesson, &mut history) {
                failures.extend(failed_expectations(&file, &lesson, &history, &mut seen));
            }
            // At the end of a path, continue with an alternative branch (a fork), if one is
            // offered.
            let forks = lesson.view(&history, "en").forks;
            let Some((name, _)) = forks.first() else {
                break;
            };
            lesson.take_fork(&mut history, name).unwrap();
            seen = TraceReader::default();
        }
    }
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
}

/// The simulated microseconds per frame at the web UI's initial speed: 60 frames per second, in
/// 40-fold slow motion.
const FRAME: u64 = 1_000_000 / 60 / 40;

#[test]
fn next_caption_comes_within_ten_seconds() {
    let mut failures = Vec::new();
    for id in ids() {
        let (mut lesson, mut history) = Lesson::begin(file(&id)).unwrap();
        let mut playhead = history.now();
        let mut frames = 0;
        // Play frame by frame, and count the frames between two captions. `Stop` means that a
        // caption or a task appears, and `Uncontrolled` that the lesson is over.
        let mut advance = Advance::Played;
        while advance != Advance::Uncontrolled {
            // Advance the playhead by one frame, at the lesson's own speed if it sets one here.
            // Then play every event up to the playhead.
            let paced = lesson.time_after(&history, playhead, FRAME);
            playhead = paced.unwrap_or(playhead + FRAME);
            frames += 1;
            advance = Advance::Played;
            while advance == Advance::Played {
                advance = lesson.advance(&mut history, playhead);
            }
            if advance == Advance::Stop {
                if frames > 10 * 60 {
                    let caption = lesson.caption(&history).map(|caption| &caption.key);
                    failures.push(format!("{id}: {} s to {caption:?}", frames / 60));
                }
                lesson.perform_task();
                playhead = history.now();
                frames = 0;
            }
        }
    }
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
}

#[test]
fn lessons_show_every_caption_in_order() {
    for id in ids() {
        let (mut lesson, mut history) = Lesson::begin(file(&id)).unwrap();
        let mut last = lesson.view(&history, "en");
        assert_eq!(last.caption_number.0, 1, "{id}");
        while play_to_next_stop(&mut lesson, &mut history) {
            let view = lesson.view(&history, "en");
            // `caption_number` is (current, total). Each stop shows the next caption, unless the
            // lesson has stopped to wait for the reader's action.
            let new_captions = view.caption_number.0 - last.caption_number.0;
            assert!(
                new_captions == 1 || new_captions == 0 && view.task.is_some(),
                "{id}: {view:?}"
            );
            last = view;
        }
        let (current_caption, total_captions) = last.caption_number;
        assert_eq!(current_caption, total_captions, "{id}");
        assert_eq!(last.status, LessonStatus::Finished, "{id}");
        assert!(last.text.contains("Remember: "), "{id}: {}", last.text);
    }
}

/// The caption and the state of the quiz question depend only on the position in the run.
#[test]
fn captions_are_tied_to_their_positions() {
    let (mut lesson, mut history) = Lesson::begin(file("cold-start")).unwrap();
    let first = lesson.view(&history, "en");
    assert!(first.text.starts_with("One node must"), "{}", first.text);
    let question = first.question.expect("the lesson starts with a question");
    assert_eq!((question.chosen, question.correct), (None, None));
    assert_eq!(lesson.advance(&mut history, 0), Advance::NotDue);
    // The reader picks the wrong option, 0. The solution appears two stops later.
    lesson.choose(&history, 0);
    assert!(play_to_next_stop(&mut lesson, &mut history));
    assert!(play_to_next_stop(&mut lesson, &mut history));
    let won = lesson.view(&history, "en");
    let question = won.question.expect("the question is shown with its answer");
    assert_eq!((question.chosen, question.correct), (Some(0), Some(1)));
    let explanation = question.explanation.expect("a wrong answer has a reason");
    assert!(
        explanation.starts_with("With two votes each"),
        "{explanation}"
    );
    play_to_end(&mut lesson, &mut history);
    assert_eq!(lesson.view(&history, "en").question, None);
    // After rewinding, the solution is hidden again and the lesson stops at the same texts.
    history.seek(0);
    let again = lesson.view(&history, "en");
    assert_eq!(
        (&again.text, &again.status),
        (&first.text, &LessonStatus::Running)
    );
    assert_eq!(again.question.and_then(|question| question.correct), None);
    assert!(play_to_next_stop(&mut lesson, &mut history));
    assert!(play_to_next_stop(&mut lesson, &mut history));
    assert_eq!(lesson.view(&history, "en").text, won.text);
    assert!(lesson.view(&history, "de").text.starts_with("S5 hat drei"));
}

#[test]
fn seeking_does_not_change_a_lesson() {
    let (mut lesson, mut history) = Lesson::begin(file("figure-8")).unwrap();
    // Play the lesson to its end, but rewind to half of the current position every 40 events.
    let mut next_rewind = history.position() + 40;
    let mut rewinds = 0;
    loop {
        lesson.perform_task();
        if lesson.advance(&mut history, ANY_TIME) == Advance::Uncontrolled {
            break;
        }
        if history.position() >= next_rewind {
            next_rewind = history.position() + 40;
            rewinds += 1;
            history.seek(history.position() / 2);
        }
    }
    assert!(rewinds >= 3, "{rewinds}");
    assert_eq!(lesson.view(&history, "en").status, LessonStatus::Finished);
    assert_eq!(history.hash(), headless_hash(file("figure-8")));
}

/// The earlier version's fork has a step with the ID that answers the main script's question.
#[test]
fn an_answer_belongs_to_its_ending() {
    for (directory, expected) in [("scenarios", 1), ("scenarios/earlier", 0)] {
        let (mut lesson, mut history) = Lesson::begin(file_in(directory, "figure-8")).unwrap();
        while lesson.view(&history, "en").question.is_none() {
            play_to_next_stop(&mut lesson, &mut history);
        }
        lesson.choose(&history, 1);
        let first = lesson.view(&history, "en").question.unwrap();
        let asked_at = history.position();
        lesson.take_fork(&mut history, "way").unwrap();
        let mut verdicts = 0;
        while play_to_next_stop(&mut lesson, &mut history) {
            if let Some(question) = lesson.view(&history, "en").question {
                assert_ne!(question.text, first.text);
                assert_eq!(question.chosen, None);
                verdicts += usize::from(question.correct.is_some());
            }
        }
        assert_eq!(verdicts, expected, "{directory}");
        history.seek(asked_at);
        assert_eq!(lesson.view(&history, "en").question, Some(first));
    }
}

/// The Figure 8 lesson offers an alternative continuation, the fork named "way".
#[test]
fn alternative_branch_starts_at_its_fork() {
    let (mut lesson, mut history) = Lesson::begin(file("figure-8")).unwrap();
    play_to_end(&mut lesson, &mut history);
    let main_branch = history.branch();
    let forks = lesson.view(&history, "en").forks;
    let (_name, label) = &forks[0];
    assert_eq!(*label, "What if S1 first commits an entry of term 4?");
    lesson.take_fork(&mut history, "way").unwrap();
    assert_ne!(history.branch(), main_branch);
    play_to_end(&mut lesson, &mut history);
    let view = lesson.view(&history, "en");
    assert!(view.text.contains("has survived"), "{}", view.text);
    assert!(
        lesson.take_fork(&mut history, "way").is_err(),
        "a fork can be taken only once"
    );
}

/// The `two-leaders` lesson, at the step where it asks the reader to cut off S1 and S2.
fn lesson_awaiting_partition() -> (Lesson, History) {
    let (mut lesson, mut history) = Lesson::begin(file("two-leaders")).expect("the lesson starts");
    while lesson.view(&history, "en").task.is_none() {
        assert!(play_to_next_stop(&mut lesson, &mut history));
    }
    (lesson, history)
}

/// The lesson waits for the reader, and accepts any action with the same effect as the requested
/// one.
#[test]
fn lesson_accepts_equivalent_action() {
    let (mut lesson, mut history) = lesson_awaiting_partition();
    let before = history.position();
    for _ in 0..3 {
        assert_eq!(lesson.advance(&mut history, ANY_TIME), Advance::Stop);
    }
    assert_eq!(history.position(), before);
    // Drawing a line around the other three nodes cuts the same links.
    let partition = Action::Partition(vec![vec![3, 4, 5], vec![1, 2]]);
    assert!(!lesson.accepts(&history, &Action::Isolate(1)));
    assert!(lesson.accepts(&history, &partition));
    play_to_end(&mut lesson, &mut history);
    assert_eq!(history.hash(), headless_hash(file("two-leaders")));
}

/// An action that the lesson did not ask for starts a branch, from which the reader can return.
#[test]
fn other_action_branches_off_the_lesson() {
    let (mut lesson, mut history) = lesson_awaiting_partition();
    let position = history.position();
    let now = history.now();
    // The lesson waits at the last event played so far. An ordinary action would extend the
    // lesson's own branch, so the crash must ask for a new branch.
    assert!(lesson.is_at_its_end(&history));
    history.act_on_new_branch(Action::Crash(1), now).unwrap();
    assert!(!lesson.view(&history, "en").is_on_branch);
    assert_eq!(
        lesson.advance(&mut history, ANY_TIME),
        Advance::Uncontrolled
    );
    history.run_until(now + 1_000_000, 10_000);
    history.switch(lesson.branch());
    history.seek(position);
    assert!(lesson.view(&history, "en").task.is_some());
    play_to_end(&mut lesson, &mut history);
    assert_eq!(history.hash(), headless_hash(file("two-leaders")));
}

/// A link restores the lesson step at which it was created, and the lesson continues from there.
#[test]
fn lesson_resumes_at_saved_position() {
    let save_and_resume = |lesson: &Lesson, history: &History, id: &str| {
        let progress = lesson.progress(history).unwrap();
        let mut history = History::of(&history.recording());
        let lesson = Lesson::resume(file(id), &progress, &mut history);
        (lesson.expect("the lesson produces the same run"), history)
    };
    let (mut lesson, mut history) = Lesson::begin(file("figure-8")).unwrap();
    let mut pauses = 0;
    // Save and resume at every stop, first on the main path and then on the fork named "way".
    for fork in [None, Some("way")] {
        if let Some(fork) = fork {
            lesson.take_fork(&mut history, fork).unwrap();
        }
        loop {
            let advance = lesson.advance(&mut history, ANY_TIME);
            if advance == Advance::Played {
                continue;
            }
            // Answer the latest quiz question, if there is one, so that the answer is saved too.
            lesson.choose(&history, 1);
            let (mut resumed, mut resumed_history) = save_and_resume(&lesson, &history, "figure-8");
            assert_eq!(
                resumed.view(&resumed_history, "en"),
                lesson.view(&history, "en")
            );
            if advance == Advance::Uncontrolled {
                break;
            }
            pauses += 1;
            // At every third stop, also play the resumed lesson to its end.
            if pauses % 3 == 0 {
                play_to_end(&mut resumed, &mut resumed_history);
                assert_eq!(
                    resumed.view(&resumed_history, "en").status,
                    LessonStatus::Finished
                );
            }
            lesson.perform_task();
        }
    }
    assert!(pauses > 5, "{pauses}");
    // Progress cannot be resumed in a different lesson.
    let progress = lesson.progress(&history).unwrap();
    assert!(Lesson::resume(file("cold-start"), &progress, &mut history).is_none());
}

/// A link stays valid after its lesson is edited, as long as the run stays the same.
#[test]
fn edited_lesson_resumes_with_its_answer() {
    // Save the progress in an older version of the lesson, which lacks the first caption.
    let mut before = ScenarioFile::clone(&file("one-write"));
    let first = before.steps.iter_mut().find(|step| step.caption.is_some());
    first.expect("the lesson has a caption").caption = None;
    let (mut lesson, mut history) = Lesson::begin(Arc::new(before)).unwrap();
    while lesson.view(&history, "en").question.is_none() {
        assert!(play_to_next_stop(&mut lesson, &mut history));
    }
    lesson.choose(&history, 2);
    let progress = lesson.progress(&history);
    let saved = lesson.view(&history, "en");
    let mut history = History::of(&history.recording());
    let lesson = Lesson::resume(file("one-write"), &progress.unwrap(), &mut history);
    let resumed = lesson.expect("the run is the same").view(&history, "en");
    assert_eq!(
        (resumed.text, resumed.question),
        (saved.text, saved.question)
    );
    // The current version has one more caption before the saved position.
    assert_eq!(resumed.caption_number.0, saved.caption_number.0 + 1);
}

#[test]
fn overwritten_write_is_reported_as_lost() {
    let (mut lesson, mut history) = Lesson::begin(file("two-leaders")).unwrap();
    play_to_end(&mut lesson, &mut history);
    let lost = history.view(history.now()).lost.unwrap();
    assert_eq!((&*lost.entry.text, lost.committed), ("put x=2", false));
    history.seek(lesson.previous_caption(&history));
    assert_eq!(history.view(history.now()).lost, None);
}

/// The language does not change a lesson's run. In German too, an entry that the view reports as
/// `lost` is never a committed one.
#[test]
fn german_lessons_run_identically_without_data_loss() {
    for id in ids() {
        raftwerk_wire::text::set_language("de");
        let (mut lesson, mut history) = Lesson::begin(file(&id)).unwrap();
        while play_to_next_stop(&mut lesson, &mut history) {
            assert!(
                history
                    .view(history.now())
                    .lost
                    .is_none_or(|lost| !lost.committed),
                "{id}"
            );
        }
        raftwerk_wire::text::set_language("en");
        assert_eq!(history.hash(), headless_hash(file(&id)), "{id}");
    }
}

/// Links from earlier releases open the version of a lesson that those releases had. Each such
/// version must still play to its end.
#[test]
fn earlier_editions_still_play() {
    for name in ids_in("scenarios/earlier") {
        let path = directory("scenarios/earlier").join(format!("{name}.json"));
        let file = ScenarioFile::parse_trusted(&fs::read_to_string(path).unwrap()).unwrap();
        // These lessons need a deliberate bug (a mutant), which only that feature compiles in.
        let has_mutant = file.mutant.is_some() || file.id.ends_with("-bug");
        if has_mutant && !cfg!(feature = "mutants") {
            continue;
        }
        // A challenge is played through its solution.
        let file = file.solution().unwrap_or(file);
        let (mut lesson, mut history) = Lesson::begin(Arc::new(file)).expect(&name);
        play_to_end(&mut lesson, &mut history);
    }
}
