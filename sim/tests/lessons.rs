//! Lessons end in the same state as their headless scenarios, and each text matches its view.

use raftwerk_sim::scenario::{
    Directive, Expression, Facts, File, Lesson, LessonStatus, Pace, Player, Step, Trace,
};
use raftwerk_sim::{Action, History, World};
use std::fs;
use std::path::Path;
use std::sync::Arc;

const ANY_TIME: u64 = u64::MAX;

fn directory(name: &str) -> std::path::PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    root.join("static").join(name)
}

pub fn file_in(name: &str, id: &str) -> Arc<File> {
    let path = directory(name).join(format!("{id}.json"));
    let text = fs::read_to_string(path).expect("readable");
    Arc::new(File::read(id, &text).unwrap_or_else(|why| panic!("{}", why.join("\n"))))
}

fn file(id: &str) -> Arc<File> {
    file_in("scenarios", id)
}

pub fn ids_in(name: &str) -> Vec<String> {
    let files = fs::read_dir(directory(name)).expect("the folder is there");
    let names = files.map(|file| {
        let name = file.expect("readable").file_name();
        name.into_string().expect("plain letters")
    });
    let mut ids: Vec<String> = names
        .filter_map(|name| name.strip_suffix(".json").map(str::to_string))
        .collect();
    ids.sort();
    ids
}

fn ids() -> Vec<String> {
    let ids = ids_in("scenarios");
    assert!(ids.len() >= 36, "the scenarios are there");
    ids
}

/// Plays to the next stop. Returns false at the end of the lesson.
pub fn to_a_stop(lesson: &mut Lesson, history: &mut History) -> bool {
    // The reader does what the lesson asks for.
    lesson.perform_task();
    loop {
        match lesson.advance(history, ANY_TIME) {
            Pace::Played => {}
            Pace::Stop => return true,
            Pace::Later => panic!("there is no limit"),
            Pace::Free => return false,
        }
    }
}

fn to_the_end(lesson: &mut Lesson, history: &mut History) {
    while to_a_stop(lesson, history) {}
    assert_eq!(lesson.view(history, "en").status, LessonStatus::Over);
}

/// The final hash of a headless run.
fn headless(file: Arc<File>) -> u64 {
    let mut world = World::traced(&file.setup().expect("checked when read"));
    let mut player = Player::new(file);
    loop {
        match player.next(&world).expect("it goes as it says") {
            Directive::Act(at, what) => world.act_at(&what, at).expect("it is possible"),
            Directive::Step => assert!(world.step()),
            Directive::Fork(_) => {}
            Directive::End => return world.hash(),
        }
    }
}

#[test]
fn every_lesson_ends_in_the_state_in_which_its_scenario_ends() {
    for id in ids() {
        let (mut lesson, mut history) = Lesson::begin(file(&id)).unwrap();
        to_the_end(&mut lesson, &mut history);
        assert_eq!(history.hash(), headless(file(&id)), "{id}");
    }
}

/// A history's trace up to its current position. Each event is read only once.
#[derive(Default)]
struct Observations {
    trace: Trace,
    last: u64,
}

impl Observations {
    fn read(&mut self, history: &History) {
        let last = history.recent_events(1).last().map_or(0, |event| event.id);
        for id in self.last + 1..=last {
            self.trace.note(&history.event(id).expect("it is kept"));
        }
        self.last = last;
    }
}

/// Every step, with those of branches.
fn all_steps(steps: &[Step]) -> Vec<&Step> {
    let forks = steps.iter().filter_map(|step| step.fork.as_ref());
    let inside = forks.flat_map(|fork| all_steps(&fork.steps));
    steps.iter().chain(inside).collect()
}

/// The current text's claims that do not hold in the current view.
fn lies(file: &File, lesson: &Lesson, history: &History, seen: &mut Observations) -> Vec<String> {
    seen.read(history);
    let view = history.view(history.now());
    let facts = Facts {
        view: &view,
        trace: &seen.trace,
    };
    let said = lesson.said(history).expect("a lesson begins with a text");
    let steps = all_steps(&file.steps);
    let says = |step: &&&Step| step.say.as_ref() == Some(&said.key);
    let step = steps.iter().find(says).expect("a step says it");
    let holds =
        |claim: &&String| Expression::parse(claim).and_then(|claim| claim.holds(facts)) == Ok(true);
    let wrong = step.expect.iter().filter(|claim| !holds(claim));
    let place = |claim| format!("{}, {:?}: {claim}", file.id, said.key);
    wrong.map(place).collect()
}

#[test]
fn every_caption_matches_the_view() {
    let mut wrong = Vec::new();
    for id in ids() {
        let file = file(&id);
        let (mut lesson, mut history) = Lesson::begin(file.clone()).unwrap();
        let mut seen = Observations::default();
        wrong.extend(lies(&file, &lesson, &history, &mut seen));
        loop {
            while to_a_stop(&mut lesson, &mut history) {
                wrong.extend(lies(&file, &lesson, &history, &mut seen));
            }
            let ways = lesson.view(&history, "en").ways;
            let Some((name, _)) = ways.first() else { break };
            lesson.take(&mut history, name).unwrap();
            seen = Observations::default();
        }
    }
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

/// Simulated time per frame at the web UI's initial speed: 1/60 s at 1:40.
const FRAME: u64 = 1_000_000 / 60 / 40;

#[test]
fn the_next_text_comes_within_ten_seconds() {
    let mut wrong = Vec::new();
    for id in ids() {
        let (mut lesson, mut history) = Lesson::begin(file(&id)).unwrap();
        let (mut playhead, mut frames) = (history.now(), 0);
        let mut pace = Pace::Played;
        while pace != Pace::Free {
            let paced = lesson.reach(&history, playhead, FRAME);
            playhead = paced.unwrap_or(playhead + FRAME);
            frames += 1;
            pace = Pace::Played;
            while pace == Pace::Played {
                pace = lesson.advance(&mut history, playhead);
            }
            if pace == Pace::Stop {
                if frames > 10 * 60 {
                    let said = lesson.said(&history).map(|said| &said.key);
                    wrong.push(format!("{id}: {} s to {said:?}", frames / 60));
                }
                lesson.perform_task();
                (playhead, frames) = (history.now(), 0);
            }
        }
    }
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

#[test]
fn a_lesson_begins_at_once_ends_with_a_text_and_passes_over_none() {
    for id in ids() {
        let (mut lesson, mut history) = Lesson::begin(file(&id)).unwrap();
        let mut last = lesson.view(&history, "en");
        assert_eq!(last.place.0, 1, "{id}");
        while to_a_stop(&mut lesson, &mut history) {
            let view = lesson.view(&history, "en");
            let new = view.place.0 - last.place.0;
            assert!(
                new == 1 || new == 0 && view.task.is_some(),
                "{id}: {view:?}"
            );
            last = view;
        }
        assert_eq!(last.place.0, last.place.1, "{id}");
        assert_eq!(last.status, LessonStatus::Over, "{id}");
        assert!(last.text.contains("Remember: "), "{id}: {}", last.text);
    }
}

#[test]
fn captions_are_tied_to_their_positions() {
    let (mut lesson, mut history) = Lesson::begin(file("cold-start")).unwrap();
    let first = lesson.view(&history, "en");
    assert!(first.text.starts_with("One node must"), "{}", first.text);
    let question = first.question.expect("it asks");
    assert_eq!((question.chosen, question.right), (None, None));
    assert_eq!(lesson.advance(&mut history, 0), Pace::Later);
    lesson.choose(&history, 0);
    assert!(to_a_stop(&mut lesson, &mut history));
    assert!(to_a_stop(&mut lesson, &mut history));
    let won = lesson.view(&history, "en");
    let question = won.question.expect("it is answered");
    assert_eq!((question.chosen, question.right), (Some(0), Some(1)));
    let why = question.why.expect("a wrong answer has a reason");
    assert!(why.starts_with("With two votes each"), "{why}");
    to_the_end(&mut lesson, &mut history);
    assert_eq!(lesson.view(&history, "en").question, None);
    // After rewinding, the solution is hidden again and the lesson stops at the same texts.
    history.seek(0);
    let again = lesson.view(&history, "en");
    assert_eq!(
        (&again.text, &again.status),
        (&first.text, &LessonStatus::Running)
    );
    assert_eq!(again.question.and_then(|question| question.right), None);
    assert!(to_a_stop(&mut lesson, &mut history));
    assert!(to_a_stop(&mut lesson, &mut history));
    assert_eq!(lesson.view(&history, "en").text, won.text);
    assert!(lesson.view(&history, "de").text.starts_with("S5 hat drei"));
}

#[test]
fn seeking_does_not_change_a_lesson() {
    let (mut lesson, mut history) = Lesson::begin(file("figure-8")).unwrap();
    let (mut back, mut journeys) = (history.position() + 40, 0);
    loop {
        lesson.perform_task();
        if lesson.advance(&mut history, ANY_TIME) == Pace::Free {
            break;
        }
        if history.position() >= back {
            (back, journeys) = (history.position() + 40, journeys + 1);
            history.seek(history.position() / 2);
        }
    }
    assert!(journeys >= 3, "{journeys}");
    assert_eq!(lesson.view(&history, "en").status, LessonStatus::Over);
    assert_eq!(history.hash(), headless(file("figure-8")));
}

#[test]
fn an_alternative_branch_starts_at_its_fork() {
    let (mut lesson, mut history) = Lesson::begin(file("figure-8")).unwrap();
    to_the_end(&mut lesson, &mut history);
    let story = history.branch();
    let ways = lesson.view(&history, "en").ways;
    assert_eq!(ways[0].1, "What if S1 first commits an entry of term 4?");
    lesson.take(&mut history, "way").unwrap();
    assert_ne!(history.branch(), story);
    // The question stays, and has another answer here.
    lesson.choose(&history, 1);
    to_the_end(&mut lesson, &mut history);
    let view = lesson.view(&history, "en");
    assert!(view.text.contains("has survived"), "{}", view.text);
    let question = view.question.expect("it is still there");
    assert_eq!((question.chosen, question.right), (Some(1), Some(0)));
    assert!(question.why.is_some());
    assert!(lesson.take(&mut history, "way").is_err(), "it is taken");
}

/// The `two-leaders` lesson, at the step where it asks the reader to cut off S1 and S2.
fn asked_to_part() -> (Lesson, History) {
    let (mut lesson, mut history) = Lesson::begin(file("two-leaders")).expect("it begins");
    while lesson.view(&history, "en").task.is_none() {
        assert!(to_a_stop(&mut lesson, &mut history));
    }
    (lesson, history)
}

#[test]
fn a_lesson_accepts_any_equivalent_action() {
    let (mut lesson, mut history) = asked_to_part();
    let before = history.position();
    for _ in 0..3 {
        assert_eq!(lesson.advance(&mut history, ANY_TIME), Pace::Stop);
    }
    assert_eq!(history.position(), before);
    // Drawing a line around the other three nodes cuts the same links.
    let lasso = Action::Partition(vec![vec![3, 4, 5], vec![1, 2]]);
    assert!(!lesson.accepts(&history, &Action::Isolate(1)));
    assert!(lesson.accepts(&history, &lasso));
    to_the_end(&mut lesson, &mut history);
    assert_eq!(history.hash(), headless(file("two-leaders")));
}

#[test]
fn another_action_starts_a_branch_and_the_lesson_waits() {
    let (mut lesson, mut history) = asked_to_part();
    let (position, now) = (history.position(), history.now());
    assert!(lesson.is_at_its_end(&history));
    history.act_aside(Action::Crash(1), now).unwrap();
    assert!(!lesson.view(&history, "en").here);
    assert_eq!(lesson.advance(&mut history, ANY_TIME), Pace::Free);
    history.run_until(now + 1_000_000, 10_000);
    history.switch(lesson.branch());
    history.seek(position);
    assert!(lesson.view(&history, "en").task.is_some());
    to_the_end(&mut lesson, &mut history);
    assert_eq!(history.hash(), headless(file("two-leaders")));
}

/// A link restores the lesson step at which it was created, and the lesson continues from there.
#[test]
fn a_lesson_resumes_at_its_saved_position() {
    let again = |lesson: &Lesson, history: &History, id: &str| {
        let progress = lesson.progress(history).unwrap();
        let mut history = History::of(&history.recording());
        let lesson = Lesson::resume(file(id), &progress, &mut history);
        (lesson.expect("it tells the same"), history)
    };
    let (mut lesson, mut history) = Lesson::begin(file("figure-8")).unwrap();
    let mut pauses = 0;
    for way in [None, Some("way")] {
        if let Some(way) = way {
            lesson.take(&mut history, way).unwrap();
        }
        loop {
            let pace = lesson.advance(&mut history, ANY_TIME);
            if pace == Pace::Played {
                continue;
            }
            lesson.choose(&history, 1);
            let (mut other, mut there) = again(&lesson, &history, "figure-8");
            assert_eq!(other.view(&there, "en"), lesson.view(&history, "en"));
            if pace == Pace::Free {
                break;
            }
            pauses += 1;
            if pauses % 3 == 0 {
                to_the_end(&mut other, &mut there);
                assert_eq!(other.view(&there, "en").status, LessonStatus::Over);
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
fn a_lesson_with_a_new_caption_resumes_with_its_answer() {
    let mut before = File::clone(&file("one-write"));
    let first = before.steps.iter_mut().find(|step| step.say.is_some());
    first.expect("it has a text").say = None;
    let (mut lesson, mut history) = Lesson::begin(Arc::new(before)).unwrap();
    while lesson.view(&history, "en").question.is_none() {
        assert!(to_a_stop(&mut lesson, &mut history));
    }
    lesson.choose(&history, 2);
    let (progress, then) = (lesson.progress(&history), lesson.view(&history, "en"));
    let mut history = History::of(&history.recording());
    let lesson = Lesson::resume(file("one-write"), &progress.unwrap(), &mut history);
    let now = lesson.expect("the run is the same").view(&history, "en");
    assert_eq!((now.text, now.question), (then.text, then.question));
    assert_eq!(now.place.0, then.place.0 + 1);
}

#[test]
fn an_overwritten_write_is_reported_from_that_moment_on() {
    let (mut lesson, mut history) = Lesson::begin(file("two-leaders")).unwrap();
    to_the_end(&mut lesson, &mut history);
    let lost = history.view(history.now()).lost.unwrap();
    assert_eq!((&*lost.entry.text, lost.committed), ("put x=2", false));
    history.seek(lesson.before(&history));
    assert_eq!(history.view(history.now()).lost, None);
}

#[test]
fn lessons_run_the_same_in_german_and_never_lose_a_committed_write() {
    for id in ids() {
        raftwerk_wire::text::set_language("de");
        let (mut lesson, mut history) = Lesson::begin(file(&id)).unwrap();
        while to_a_stop(&mut lesson, &mut history) {
            assert!(
                history
                    .view(history.now())
                    .lost
                    .is_none_or(|lost| !lost.committed),
                "{id}"
            );
        }
        raftwerk_wire::text::set_language("en");
        assert_eq!(history.hash(), headless(file(&id)), "{id}");
    }
}

/// Released links open in these editions, so each must still play to its end.
#[test]
fn earlier_editions_still_play() {
    for name in ids_in("scenarios/earlier") {
        let path = directory("scenarios/earlier").join(format!("{name}.json"));
        let file = File::trusted(&fs::read_to_string(path).unwrap()).unwrap();
        let has_mutant = file.broken.is_some() || file.id.ends_with("-bug");
        if has_mutant && !cfg!(feature = "sabotage") {
            continue;
        }
        let file = file.solution().unwrap_or(file);
        let (mut lesson, mut history) = Lesson::begin(Arc::new(file)).expect(&name);
        to_the_end(&mut lesson, &mut history);
    }
}
