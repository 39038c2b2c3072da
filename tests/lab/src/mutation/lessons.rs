//! The rules that a user can switch off in the web UI. Each has a scenario in `static/rules`, a target check,
//! and the event at which that check fails.
//!
//! A scenario is scripted message by message, so all of its failing checks are known. Checks other than the
//! target may fail too, because they detect the cause earlier or the same safety violation in another form.
//! Without the mutant, no check fails, and most scenarios cannot reach their end.
//!
//! All per-event checks run, followed by a linearizability check. Trace validation is not used.

mod rows;

use super::{Mutant, SAFETY_CHECKS};
use crate::linear::{self, Limit, Recorder, Verdict};
use crate::runner::CheckError;
use raftwerk_sim::World;
use raftwerk_sim::scenario::{Directive, Player, ScenarioFile};
use rows::{ROWS, Row};
use std::sync::Arc;

/// The name of the linearizability check, which runs after the scenario.
const LINEARIZABILITY: &str = "Linearizable history";

/// A playground scenario that breaks one Raft rule with a mutant, and the checks that must then
/// fail.
#[derive(Clone, Copy, Debug)]
pub struct Lesson {
    /// The lesson's number in the playground's list.
    pub number: u32,
    /// The mutant, which a lesson applies to every node.
    pub mutant: Mutant,
    /// The checks that the lesson is meant to demonstrate, in the order in which they fail.
    pub targets: &'static [&'static str],
    /// Every check that fails, with its event, in order.
    pub failures: &'static [(&'static str, u64)],
    /// Why checks other than the targets fail too; empty if none do.
    pub explanation: &'static str,
    scenario: &'static str,
}

/// The result of a scenario.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Run {
    /// The checks that failed, with their events, in order.
    pub failed: Vec<(&'static str, u64)>,
    /// The step that was not reached, if the scenario did not finish.
    pub stopped: Option<String>,
}

/// All lessons.
///
/// # Panics
/// If a row names an unknown rule; a test checks every row.
#[must_use]
pub fn lessons() -> Vec<Lesson> {
    let lesson = |row: &Row| Lesson {
        number: row.number,
        mutant: Mutant::named(row.rule).expect("the mutant exists"),
        targets: row.targets,
        failures: row.failures,
        explanation: row.explanation,
        scenario: row.scenario,
    };
    ROWS.iter().map(lesson).collect()
}

impl Lesson {
    /// The target checks, with their events.
    #[must_use]
    pub fn main_checks(&self) -> Vec<(&'static str, u64)> {
        self.failures_where(|check| self.targets.contains(&check))
    }

    /// The checks that detect the cause.
    #[must_use]
    pub fn earlier_checks(&self) -> Vec<(&'static str, u64)> {
        self.failures_where(|check| !self.targets.contains(&check) && !is_guarantee(check))
    }

    /// The checks that see the same safety violation in another form.
    #[must_use]
    pub fn related_checks(&self) -> Vec<(&'static str, u64)> {
        self.failures_where(|check| !self.targets.contains(&check) && is_guarantee(check))
    }

    fn failures_where(&self, wanted: impl Fn(&'static str) -> bool) -> Vec<(&'static str, u64)> {
        let failures = self.failures.iter().copied();
        failures.filter(|(check, _)| wanted(check)).collect()
    }

    /// Runs the scenario, with or without the mutant.
    ///
    /// # Panics
    /// If the scenario is invalid; a test plays every one.
    #[must_use]
    pub fn play(&self, with_mutant: bool) -> Run {
        let name = format!("{}.json", self.mutant.name);
        let mut file = ScenarioFile::read(&name, self.scenario).expect("the scenario is valid");
        file.mutant = file.mutant.filter(|_| with_mutant);
        let mut setup = file.setup().expect("the scenario's setup is valid");
        setup.only_safety = false;
        let mut world = World::traced(&setup);
        let mut recorder = Recorder::default();
        let mut failed = Vec::new();
        let stopped = play_to_end(&mut world, Player::new(Arc::new(file)), |world| {
            recorder.after_event(world.main());
            let known = failed.len();
            let new = world.main().failed_checks().into_iter().skip(known);
            failed.extend(new.map(|check| (check, world.main().events())));
        });
        let verdict = linear::check(&recorder.history(world.main()), Limit::default());
        if matches!(verdict, Verdict::NotLinearizable(_)) {
            failed.push((LINEARIZABILITY, world.main().events()));
        }
        Run {
            failed,
            stopped: stopped.err().map(|err| err.to_string()),
        }
    }

    /// Runs the scenario with and without the mutant, and describes any deviation from the expected failures.
    #[must_use]
    pub fn mismatch(&self) -> Option<String> {
        let name = self.mutant.name;
        let [correct, mutated] = [false, true].map(|with_mutant| self.play(with_mutant));
        if mutated.failed != self.failures || mutated.stopped.is_some() {
            return Some(format!(
                "{name}: other checks fail than expected: {mutated:?}"
            ));
        }
        (!correct.failed.is_empty())
            .then(|| format!("{name}: checks fail although the rule is kept: {correct:?}"))
    }
}

/// Whether the check covers a Raft safety guarantee or client-visible behavior.
fn is_guarantee(check: &str) -> bool {
    check == LINEARIZABILITY || SAFETY_CHECKS.contains(&check)
}

/// Plays a scenario to its end, and checks the world after every event.
fn play_to_end(
    world: &mut World,
    mut player: Player,
    mut after_event: impl FnMut(&World),
) -> Result<(), CheckError> {
    after_event(world);
    loop {
        match player.next(world)? {
            Directive::Act(at, action) => world.main_mut().act_at(&action, at)?,
            Directive::Step if world.step() => {}
            Directive::Step => return Err("there are no more events".into()),
            Directive::Fork(fork) => {
                return Err(format!("no branch is played: {}", fork.name).into());
            }
            Directive::End => return Ok(()),
        }
        after_event(world);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lessons_are_numbered_in_order_and_name_existing_checks() {
        let lessons = lessons();
        assert!(lessons.iter().map(|lesson| lesson.number).eq(1..=14));
        for lesson in lessons {
            for (check, _) in lesson.failures {
                assert!(
                    raftwerk_sim::statements().any(|(name, _)| name == *check),
                    "{check}"
                );
            }
        }
    }

    #[test]
    fn listed_checks_fail_only_with_the_mutant() {
        let mismatches: Vec<String> = lessons().iter().filter_map(Lesson::mismatch).collect();
        assert!(mismatches.is_empty(), "\n{}", mismatches.join("\n"));
    }

    /// Of the checks that a lesson demonstrates, the last must be a Raft safety guarantee. The
    /// checks that detect the broken rule itself must fail before that one, or at the same event.
    #[test]
    fn cause_is_detected_before_the_safety_violation() {
        for lesson in lessons() {
            let name = lesson.mutant.name;
            let Some((safety, event)) = lesson.main_checks().pop() else {
                panic!("{name} has no target check");
            };
            assert!(is_guarantee(safety), "{name}: {safety}");
            for (check, earlier) in lesson.earlier_checks() {
                assert!(earlier <= event, "{name}: {check}");
            }
        }
    }

    /// A lesson's target checks fail in the listed order, and any other failure has an explanation.
    #[test]
    fn a_lesson_reaches_its_violation() {
        for lesson in lessons() {
            let failures = lesson.failures.iter().map(|(check, _)| *check);
            let targets: Vec<&str> = failures
                .filter(|check| lesson.targets.contains(check))
                .collect();
            assert_eq!(targets, lesson.targets, "{}", lesson.mutant.name);
            let others = lesson.failures.len() - targets.len();
            assert_eq!(
                others == 0,
                lesson.explanation.is_empty(),
                "{}",
                lesson.mutant.name
            );
        }
    }
}
