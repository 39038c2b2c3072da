//! Checks what the stage says against the simulator.
//!
//! A run is played twice. The first pass collects the claims of the headline, the feed and the log
//! marks, each under the position that it is about. The second pass replays the run on a bare
//! `World`, and checks facts against the nodes, and predictions and advice by continuing a clone.
//! `omissions` checks the converse: that the feed explains every surprise. `order` checks that its
//! rows stand where their facts happened, and `hindsight` that later events have not refuted them.
//! `fates` compares the wording about each write with what its client is finally told.

mod causes;
mod fates;
mod feed;
mod future;
mod headline;
mod hindsight;
mod marks;
mod omissions;
mod order;
mod random;
mod truth;

use crate::model::display::DisplayOptions;
use crate::model::entry::{self, CommittedLog};
use crate::model::foresight::Foresight;
use crate::model::headline::{Advice, Claim, Headline, Tried};
use crate::model::narration::{self, LISTED_EVENTS, Sources, is_narrated, statements};
use crate::model::{broken_rules, challenges, lessons};
use marks::Mark;
use raftwerk_sim::History;
use raftwerk_sim::scenario::{Advance, Lesson, LessonStatus, ScenarioFile};
use raftwerk_wire::view::EventView;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use truth::Truth;

const DEFAULT_SEEDS: u64 = 300;
/// These found false claims about a stale pre-vote, and during membership changes, and an
/// unexplained election.
const REGRESSION_SEEDS: [u64; 8] = [406, 689, 700, 1877, 2027, 3031, 5993, 8653];

#[derive(Debug, PartialEq)]
enum Said {
    Headline(Claim),
    Advice(Advice),
    Feed(narration::Claim),
    Mark(Mark),
}

impl Said {
    /// For example `Feed(Redirected`.
    fn kind(&self) -> String {
        let text = format!("{self:?}");
        let text = text.replace("Deviation(", "");
        let parts = text.split(['(', ' ', ')']).take(2);
        Vec::from_iter(parts).join(" ")
    }
}

/// A run, and what has been said about it.
struct Run {
    history: History,
    events: Vec<EventView>,
    said: BTreeMap<u64, Vec<Said>>,
    /// The text of the feed's rows and steps, in every language.
    rows: BTreeSet<String>,
}

impl Run {
    fn new(history: History) -> Run {
        Run {
            events: history.recent_events(LISTED_EVENTS),
            history,
            said: BTreeMap::new(),
            rows: BTreeSet::new(),
        }
    }

    /// Call after each event. Returns whether it is narrated.
    fn record_events(&mut self) -> bool {
        let new = self.history.world().last_step_events();
        self.events.extend_from_slice(new);
        new.iter().any(|view| is_narrated(&view.event.kind))
    }

    fn listed_events(&self) -> &[EventView] {
        &self.events[self.events.len().saturating_sub(LISTED_EVENTS)..]
    }

    fn add(&mut self, position: u64, said: Said) {
        let known = self.said.entry(position).or_default();
        if !known.contains(&said) {
            known.push(said);
        }
    }

    fn read_headline_and_marks(&mut self, tried: Tried) {
        let history = &self.history;
        let position = history.position();
        let view = history.view(history.now());
        let foresight = Foresight::of(history.world());
        let Headline {
            title,
            details,
            advice,
        } = self.with_sources(|sources| Headline::of(sources, foresight, tried));
        let mut said = Vec::from_iter([title].into_iter().chain(details).map(Said::Headline));
        said.extend(advice.map(Said::Advice));
        let display = DisplayOptions {
            foresight,
            ..DisplayOptions::default()
        };
        let committed = CommittedLog::of(&view);
        for card in &view.nodes {
            let statuses = committed.statuses(card, &display);
            said.extend(Mark::of_row(card.id, statuses).map(Said::Mark));
        }
        if let Some(lost) = view.lost {
            let deleted_by = entry::deleted_by(&lost.entry, self.listed_events().iter());
            said.push(Said::Mark(Mark::Lost { lost, deleted_by }));
        }
        self.said.entry(position).or_default().extend(said);
    }

    fn with_sources<T>(&self, read: impl FnOnce(&Sources) -> T) -> T {
        Sources::with_events(&self.history, self.listed_events(), |sources| {
            read(&sources)
        })
    }

    fn read_feed(&mut self) {
        order::assert_rows_in_order(self);
        let rows = fates::read_rows(self);
        self.rows.extend(rows);
        let feed = self.with_sources(statements);
        hindsight::assert_nothing_is_refuted(self, &feed);
        hindsight::assert_no_row_names_the_future(self);
        // Each claim is checked at its own position, so this proves the order of the feed.
        assert!(feed.is_sorted_by(|newer, older| newer.position >= older.position));
        for statement in feed {
            self.add(statement.position, Said::Feed(statement.claim));
        }
    }

    /// Checks every claim, and adds the results to `report`.
    fn check(&self, name: &str, report: &mut Report) {
        let mut truth = Truth::new(self.history.setup());
        let mut predicted = Vec::new();
        for (position, all) in &self.said {
            truth.replay_to(&self.history, *position);
            for said in all {
                // Continuing a clone is slow, so a prediction is checked once between two actions.
                let prediction = (truth.actions, said);
                let continues = !predicted.contains(&prediction);
                let holds = match said {
                    Said::Feed(claim) => truth.feed_claim_holds(claim),
                    Said::Headline(claim) => {
                        truth.headline_holds(claim) && (!continues || truth.prediction_holds(claim))
                    }
                    Said::Advice(advice) => !continues || truth.advice_helps(advice),
                    Said::Mark(mark) => {
                        truth.mark_holds(mark) && (!continues || truth.mark_comes_true(mark))
                    }
                };
                if continues && !matches!(said, Said::Feed(_)) {
                    predicted.retain(|(actions, _)| *actions == truth.actions);
                    predicted.push(prediction);
                }
                report.claims += 1;
                if report.kinds.insert(said.kind()) {
                    assert_has_wording(said);
                }
                if !holds {
                    let actions = (0..*position)
                        .filter_map(|at| Some((at + 1, self.history.action_at(at)?.1)));
                    let first = format!(
                        "{name}, event {position}: {said:?}, after {:?}",
                        Vec::from_iter(actions)
                    );
                    report
                        .false_claims
                        .entry(said.kind())
                        .or_insert((0, first))
                        .0 += 1;
                }
            }
        }
    }
}

fn assert_has_wording(said: &Said) {
    for (language, _) in crate::base::text::LANGUAGES.into_iter().rev() {
        raftwerk_wire::text::set_language(language);
        let text = match said {
            Said::Headline(claim) => claim.text(),
            Said::Advice(advice) => advice.text(),
            Said::Feed(claim) => claim.text(true),
            Said::Mark(_) => continue,
        };
        assert!(
            text.contains(' ') && !text.contains('{') && !text.contains("SS"),
            "{text}"
        );
    }
}

#[derive(Default)]
struct Report {
    claims: u64,
    kinds: BTreeSet<String>,
    /// The number of false claims of each kind, and the first.
    false_claims: BTreeMap<String, (u64, String)>,
    /// The same for surprises that the feed does not explain.
    omissions: BTreeMap<String, (u64, String)>,
}

impl Report {
    fn assert_all_true(&self) {
        println!(
            "{} claims of {} kinds: {:?}",
            self.claims,
            self.kinds.len(),
            self.kinds
        );
        assert!(
            self.false_claims.is_empty() && self.omissions.is_empty(),
            "false claims: {:#?}, omissions: {:#?}",
            self.false_claims,
            self.omissions
        );
    }
}

/// Every lesson, example and challenge solution, and every broken rule with and without its mutant.
fn scenarios() -> Vec<Arc<ScenarioFile>> {
    let rules = broken_rules::all();
    let kept = rules.iter().filter_map(|file| file.without_mutant());
    let solutions = challenges::all().iter().filter_map(|file| file.solution());
    let derived = Vec::from_iter(kept.chain(solutions).map(Arc::new));
    [lessons::all(), lessons::examples().to_vec(), rules, derived].concat()
}

/// Plays a scenario's script, and calls `read` after each narrated event and action.
fn play_script(file: &Arc<ScenarioFile>, read: impl FnMut(&mut Run)) -> Run {
    let (mut lesson, mut history) = Lesson::begin(file.clone()).unwrap();
    while lesson.view(&history, "en").status == LessonStatus::Running {
        lesson.perform_task();
        while lesson.advance(&mut history, u64::MAX) == Advance::Played {}
    }
    assert_eq!(
        lesson.view(&history, "en").status,
        LessonStatus::Finished,
        "{}",
        file.id
    );
    replay(history, read)
}

fn replay(mut history: History, mut read: impl FnMut(&mut Run)) -> Run {
    history.seek(0);
    let mut run = Run::new(history);
    while run.history.position() < run.history.end() {
        let is_action = run.history.action_at(run.history.position()).is_some();
        run.history.forward();
        if run.record_events() || is_action {
            read(&mut run);
        }
    }
    read(&mut run);
    run
}

#[test]
fn scripts_are_narrated_truthfully() {
    let mut report = Report::default();
    for file in scenarios() {
        let run = play_script(&file, |run| {
            run.read_headline_and_marks(Tried::default());
            run.read_feed();
        });
        run.check(&file.id, &mut report);
        let mut said = run.said.values().flatten();
        let deviates = said.any(|said| matches!(said, Said::Feed(narration::Claim::Deviation(_))));
        let is_broken = run.history.setup().mutant_name().is_some();
        assert_eq!(
            deviates, is_broken,
            "{}: the step at which a rule is broken",
            file.id
        );
    }
    report.assert_all_true();
}

/// Unlike in a broken rule's scenario, only one node has the mutant.
#[cfg(feature = "mutants")]
#[test]
fn decisions_are_narrated_truthfully() {
    use crate::model::decisions::{Outcome, Question, Quiz, Round};
    const MAX_STORY_ROWS: usize = 6;
    let mut report = Report::default();
    for round in Round::ALL {
        for seed in 0..2 {
            let mut quiz = Quiz::new(round, seed);
            while let Some(id) = quiz.current() {
                let question = Question::new(id).unwrap();
                for choice in [0, 1] {
                    let Outcome {
                        history,
                        story,
                        explanation,
                        ..
                    } = question.answer(choice).unwrap();
                    assert!(
                        !explanation.text.contains("S3"),
                        "{id}: {}",
                        explanation.text
                    );
                    let decision = history.position();
                    let run = replay(history, |run| {
                        if run.history.position() >= decision {
                            run.read_headline_and_marks(Tried::default());
                            run.read_feed();
                            let position = run.history.position();
                            for line in run.with_sources(|sources| story.lines(sources, position)) {
                                assert!(!line.text.contains("S3"), "{id}: {}", line.text);
                            }
                        }
                    });
                    let name = format!("{id}, choice {choice}");
                    run.check(&name, &mut report);
                    let lines =
                        run.with_sources(|sources| story.lines(sources, run.history.position()));
                    let rows = Vec::from_iter(lines.iter().rev().map(|line| line.text.as_str()));

                    assert!(
                        rows.len() <= MAX_STORY_ROWS
                            && rows[0].starts_with("You ")
                            && !rows.concat().contains("no-op"),
                        "{name}: {rows:#?}"
                    );
                    omissions::check(run.history, decision, Some(&story), &name, &mut report);
                }
                quiz.advance();
            }
        }
    }
    report.assert_all_true();
}

/// `RAFTWERK_SEEDS` is a number of seeds, or a range such as `17..18`.
pub(crate) fn seeds(default: u64) -> std::ops::Range<u64> {
    std::env::var("RAFTWERK_SEEDS").map_or(0..default, |text| {
        let (first, end) = text.split_once("..").unwrap_or(("0", &text));
        first.parse().unwrap()..end.parse().unwrap()
    })
}

/// The regression seeds always run.
#[test]
fn random_runs_are_narrated_truthfully() {
    let seeds = seeds(DEFAULT_SEEDS);
    let scripts = Vec::from_iter(
        scenarios()
            .iter()
            .map(|file| play_script(file, |_| {}).history),
    );
    let mut report = Report::default();
    for seed in seeds.clone().chain(REGRESSION_SEEDS) {
        let name = format!("seed {seed}");
        let run = random::play(seed, &scripts);
        run.check(&name, &mut report);
        fates::check(&run, &name, &mut report);
        omissions::check(run.history, 0, None, &name, &mut report);
    }
    report.assert_all_true();
    // A narrator that says nothing would be truthful too.
    if seeds.count() as u64 >= DEFAULT_SEEDS {
        for kind in [
            "Advice Heal",
            "Advice HealEntry",
            "Advice Restart",
            "Advice WaitForLeader",
            "Fate Abandoned Paper",
            "Fate Abandoned Production",
            "Fate Acknowledged Paper",
            "Fate Acknowledged Production",
            "Fate RemovedEntry Production",
            "Feed Lost",
            "Feed Overwritten",
            "Feed Redirected",
            "Headline CannotCommit",
            "Headline Disrupted",
            "Headline MessageLoss",
            "Headline OnlyOneCommits",
            "Headline RequestLost",
            "Headline SplitVote",
            "Headline TookOver",
            "Headline Unseated",
            "Headline Unanswered",
            "Headline WillOverwrite",
            "Mark Conflicting",
            "Surprise Deleted",
            "Surprise Failed",
            "Surprise Forgot",
            "Surprise NoWinner",
            "Surprise Retried",
            "Surprise Waits",
        ] {
            assert!(report.kinds.contains(kind), "never said: {kind}");
        }
    }
}

/// Random runs rarely stall enough disks.
#[test]
fn waits_for_stalled_disks_and_a_new_leader_are_explained() {
    use raftwerk_sim::{Action, Op, Setup};
    let mut history = History::new(Setup::playground(3, 1).with_paper_rules());
    while history.world().main().newest_leader().is_none() && history.forward() {}
    let node = history.world().main().newest_leader().unwrap();
    let read = Op::Get {
        key: "x".into(),
        mode: Default::default(),
    };
    let write = Op::Put {
        key: "x".into(),
        value: "1".into(),
    };
    let requests = [(1, read), (2, write)].map(|(client, op)| Action::Request { client, node, op });
    for action in (1..=3).map(Action::StallDisk).chain(requests) {
        history.act(action, history.now()).unwrap();
    }
    while !history.world().main().is_idle(1) && history.forward() {}
    let mut report = Report::default();
    omissions::check(history, 0, None, "stalled disks", &mut report);
    report.assert_all_true();
    for kind in ["Surprise WaitsForDisk", "Surprise WaitsForNewLeader"] {
        assert!(report.kinds.contains(kind), "never found: {kind}");
    }
}
