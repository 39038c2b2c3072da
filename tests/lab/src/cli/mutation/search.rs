//! Searches for the seed, consequence and counterexample of one mutant.

use super::Options;
use crate::explore::{Scope, explore, scopes};
use crate::mutation::{Counterexample, Mutant, Target};
use anyhow::{Context, Result, anyhow};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// How many seeds are searched for a consequence.
const CONSEQUENCE_SEEDS: u64 = 200;

/// The model checker's state limits in the scope that the manifest names, and in other scopes.
const NAMED_SCOPE_STATES: usize = 2_000_000;
const OTHER_SCOPE_STATES: usize = 60_000;

/// The result for one row of the manifest.
pub struct Outcome {
    /// The row, with current seeds.
    pub mutant: Mutant,
    /// A description of the violation, or an error if the mutant is not caught as the row
    /// specifies.
    pub result: Result<String>,
}

/// Verifies a row. `--check` and `--update` try its seeds first; otherwise the lowest seeds are found.
pub fn verify(row: &Mutant, options: &Options, progress: &dyn Fn(u64)) -> Outcome {
    let mut mutant = *row;
    let result = update(&mut mutant, options, progress);
    Outcome { mutant, result }
}

/// Confirms the row's counterexample, failing seed and consequence, and stores the current values
/// in it. Returns a description of the failure that the mutant causes.
fn update(row: &mut Mutant, options: &Options, progress: &dyn Fn(u64)) -> Result<String> {
    let Options {
        mode,
        steps,
        max_seeds,
        ..
    } = *options;
    let tries_recorded_first = mode.check || mode.update;
    // The seeds to try: possibly the one that the row records, and then `0..count`.
    let seeds = |recorded: Option<u64>, count| {
        recorded
            .filter(|_| tries_recorded_first)
            .into_iter()
            .chain(0..count)
            .inspect(|seed| progress(*seed))
    };
    let mut message = String::new();
    // First, the model checker. If the row records a counterexample, confirm it. A default run
    // skips that slow step, unless no simulator check catches the mutant. If the row records none,
    // `--write` searches all scopes for one.
    if let Some(expected) = row.explored
        && (tries_recorded_first || mode.write || row.check.is_empty())
    {
        let Counterexample { scope, check, .. } = expected;
        let found = scopes()
            .into_iter()
            .find(|candidate| candidate.name == scope)
            .and_then(|scope| counterexample(row, scope, NAMED_SCOPE_STATES))
            .filter(|found| found.check == check)
            .with_context(|| format!("{check} does not fail in scope {scope}"))?;
        message = format!("{check}: explore, scope {scope}, {} steps", found.steps);
        row.explored = Some(found);
    } else if mode.write {
        row.explored = scopes()
            .into_iter()
            .filter_map(|scope| counterexample(row, scope, OTHER_SCOPE_STATES))
            // Ignore a scope in which only an assertion in the core fails.
            .find(|found| found.check != "NoPanic");
    }
    // Second, the simulator: find a seed that fails the named check.
    if !row.check.is_empty() {
        let (seed, failure) = failing_seed(row, seeds(row.seed, max_seeds), steps)?;
        row.seed = Some(seed);
        message = format!("seed {seed}: {failure}");
    }
    // Third, the consequence: the Raft guarantee that breaks if every node is mutated.
    if let Some((check, recorded_seed)) = row.consequence.filter(|_| tries_recorded_first) {
        let seed = seeds(Some(recorded_seed), CONSEQUENCE_SEEDS)
            .find(|seed| row.consequence_of(*seed, steps) == Some(check))
            .with_context(|| format!("no seed has the consequence {check:?}"))?;
        row.consequence = Some((check, seed));
    } else if mode.write && row.is_in_setup() {
        row.consequence = seeds(None, CONSEQUENCE_SEEDS)
            .find_map(|seed| Some((row.consequence_of(seed, steps)?, seed)));
    }
    Ok(message)
}

/// Finds the first seed that fails the expected check with the mutant, and passes without it. Any
/// other failure could be an unrelated bug.
fn failing_seed(
    row: &Mutant,
    seeds: impl Iterator<Item = u64>,
    steps: u64,
) -> Result<(u64, String)> {
    let mut other_failure = String::new();
    for seed in seeds {
        match row.failure(seed, steps) {
            Some(failure) if failure.contains(row.check) => {
                return match row.control_failure(seed, steps) {
                    None => Ok((seed, failure)),
                    Some(failure) => Err(anyhow!(
                        "seed {seed} also fails without the mutant: {failure}"
                    )),
                };
            }
            Some(failure) if other_failure.is_empty() => {
                other_failure = format!("; seed {seed} fails with: {failure}")
            }
            _ => {}
        }
    }
    Err(anyhow!(
        "not caught by {:?} in profile {}{other_failure}",
        row.check,
        row.profile
    ))
}

/// Model-checks a mutant of the Raft core in one scope. A violation with an empty path happened
/// while the scope was being set up, before any search, and does not count.
fn counterexample(row: &Mutant, scope: Scope, states: usize) -> Option<Counterexample> {
    let Target::Core(rule) = row.target else {
        return None;
    };
    let name = scope.name;
    let search = AssertUnwindSafe(|| explore(&scope.with_mutant(rule), states, &mut |_| true));
    let violation = catch_unwind(search).ok()?.violation?;
    (!violation.path.is_empty()).then_some(Counterexample {
        scope: name,
        check: violation.finding.check,
        steps: violation.path.len(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::profiles::DEFAULT_STEPS;
    use clap::Parser;

    fn check(name: &str, change: impl Fn(&mut Mutant)) -> Outcome {
        let mut row = Mutant::named(name).unwrap();
        change(&mut row);
        verify(
            &row,
            &Options::parse_from(["mutation", "--check", "--max-seeds", "4"]),
            &|_| {},
        )
    }

    /// The mutant survives seed 0, which the row records. Seed 3 is the first that catches it.
    #[test]
    fn a_stale_hint_is_replaced() {
        let outcome = check("e2-twice", |row| row.seed = Some(0));
        assert!(outcome.result.is_ok());
        assert_eq!(outcome.mutant.seed, Some(3));
    }

    /// Each row is changed to name the wrong check, so verification must fail.
    #[test]
    fn another_check_does_not_count() {
        let error = check("e2-twice", |row| row.check = "Commit rule")
            .result
            .unwrap_err()
            .to_string();
        assert!(
            error.contains("seed 3 fails with: One vote per term"),
            "{error}"
        );
        let outcome = check("e1-vote", |row| {
            row.explored.as_mut().unwrap().check = "OneLease"
        });
        assert_eq!(
            outcome.result.unwrap_err().to_string(),
            "OneLease does not fail in scope election"
        );
    }

    /// Another mutant stays active throughout, so the control run fails too.
    #[test]
    fn failure_without_the_mutant_does_not_count() {
        let unrelated = Mutant::named("keys-old-revision").unwrap();
        let _active = unrelated.activate();
        let row = Mutant {
            profile: unrelated.profile,
            check: unrelated.check,
            ..Mutant::named("e2-twice").unwrap()
        };
        let error = failing_seed(&row, 0..20, DEFAULT_STEPS)
            .unwrap_err()
            .to_string();
        assert!(error.contains("also fails without the mutant"), "{error}");
    }

    #[test]
    fn a_scope_that_fails_during_setup_does_not_count() {
        let scope = scopes()
            .into_iter()
            .find(|candidate| candidate.name == "sticky")
            .unwrap();
        let row = Mutant::named("r1-cut-all").unwrap();
        assert_eq!(counterexample(&row, scope, OTHER_SCOPE_STATES), None);
    }
}
