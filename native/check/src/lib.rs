//! `raftwerk check`: runs a Raft implementation and names the first rule of Figure 2 that it breaks.
//!
//! The checker owns the network, timers and disks. The program only handles one input at a time, so
//! a failure can be replayed and shrunk. `docs/reference/check.md` specifies the protocol and rules.
//!
//! | Module | Job |
//! |---|---|
//! | `protocol`, `codec` | The inputs and outputs of a step, and their JSON form |
//! | `process` | Child processes, with limits on time and output |
//! | `cluster` | Executes actions and keeps the trace |
//! | `rule`, `advisory`, `rules` | The names of the rules and warnings, and the checks after each step |
//! | `stage`, `simulation`, `progress` | Generate actions from a seed, and check liveness |
//! | `scenario` | Steers the nodes into orderings that random runs rarely produce |
//! | `shrink` | Removes the actions that a failure does not need |
//! | `narrate`, `report`, `recording` | Present a failure as text, JSON and a web UI recording |

mod advisory;
mod cluster;
mod codec;
mod failure;
mod narrate;
mod process;
mod progress;
pub mod protocol;
mod recording;
mod report;
mod rule;
mod rules;
mod scenario;
mod shrink;
mod simulation;
mod stage;

pub use advisory::{Advisories, Advisory};
pub use failure::{ErrorKind, Failure, ProgramError, Violation};
pub use process::Processes;
pub use report::Report;
pub use rule::{Rule, UnknownRule};
pub use scenario::Scenario;
pub use stage::{Case, Stage};

use cluster::{Run, Trace};
use protocol::Program;

/// Skeleton programs by language, with the I/O loop and empty handlers.
pub const STARTERS: [(&str, &str); 4] = [
    ("python", include_str!("../starters/raft.py")),
    ("javascript", include_str!("../starters/raft.js")),
    ("rust", include_str!("../starters/raft.rs")),
    ("go", include_str!("../starters/raft.go")),
];

/// Selects the runs and rules.
#[derive(Clone, Debug)]
pub struct Options {
    /// The stages and scenarios to run, in order.
    pub cases: Vec<Case>,
    /// The first seed. Without `runs`, it is the only one.
    pub seed: Option<u64>,
    /// Runs per stage.
    pub runs: Option<u64>,
    /// Rules to skip.
    pub allowed: Vec<Rule>,
    /// Treat every warning and safe deviation from Figure 2 as a violation.
    pub strict: bool,
    /// Continue with the next case after a failure.
    pub keep_going: bool,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            cases: Case::defaults(),
            seed: None,
            runs: None,
            allowed: Vec::new(),
            strict: false,
            keep_going: false,
        }
    }
}

impl Options {
    /// The number of seeds to run for a case. A `--seed` without `--runs` means one run.
    fn runs_of(&self, case: Case) -> u64 {
        let requested = self.runs.or(self.seed.map(|_| 1));
        let only_scenarios = self.cases.iter().all(|case| case.is_scenario());
        match (case, requested) {
            (Case::Stage(stage), None) => stage.runs(),
            (Case::Scenario(_), None) => scenario::VARIATIONS,
            // A large `--runs` is meant for the random stages. A scenario has only a few
            // variations, so it gets more runs than that only if no stage is selected.
            (Case::Scenario(_), Some(runs)) if !only_scenarios => runs.min(scenario::VARIATIONS),
            (_, Some(runs)) => runs,
        }
    }
}

/// A progress notification.
#[derive(Clone, Copy)]
pub enum Event<'a> {
    /// A run starts: its number from 1, and the total.
    Running(u64, u64),
    /// A run has failed and is being shrunk and confirmed.
    Shrinking,
    /// The case has a result.
    Finished(&'a Status),
}

/// The result of one stage or scenario.
pub enum Status {
    /// No run failed.
    Passed {
        /// The number of runs.
        runs: u64,
        /// How many runs got the cluster into the state that the scenario tests. A correct program
        /// can avoid that state. For a stage, all runs count.
        reached: u64,
    },
    /// No run failed, but none reached the scenario's situation, for the given reason.
    NotReached(String),
    /// A run failed, and the remaining runs were skipped.
    Failed(Box<FailedRun>),
}

/// The result of a check.
#[derive(Default)]
pub struct Outcome {
    /// The cases that ran, in order.
    pub results: Vec<(Case, Status)>,
    /// Safe deviations from Figure 2, and warnings.
    pub advisories: Advisories,
}

impl Outcome {
    /// The first failure, which determines the exit status. It is the only one that is shrunk.
    #[must_use]
    pub fn failed(&self) -> Option<&FailedRun> {
        self.results.iter().find_map(|(_, status)| match status {
            Status::Failed(run) => Some(&**run),
            _ => None,
        })
    }
}

/// A failure and the steps that lead to it.
pub struct FailedRun {
    /// The stage or scenario of the run.
    pub case: Case,
    /// The seed of the run.
    pub seed: u64,
    /// What went wrong.
    pub failure: Failure,
    /// The number of steps before shrinking.
    pub original_steps: usize,
    /// Whether the failure disappeared when it was replayed in new processes.
    pub flaky: bool,
    trace: Trace,
}

impl FailedRun {
    /// The number of steps after shrinking.
    #[must_use]
    pub fn steps(&self) -> usize {
        self.trace.numbered_steps().len()
    }

    /// Whether to stop even with `--keep-going`: the user has interrupted the check, or the program
    /// does not get past `init`.
    fn is_fatal(&self) -> bool {
        let error = self.failure.error_kind();
        error == Some(ErrorKind::Interrupted) || error.is_some() && self.original_steps == 0
    }

    /// The URL query of the lesson about the broken rule.
    fn lesson(&self) -> Option<&'static str> {
        let Failure::Rule(violation) = &self.failure else {
            return None;
        };
        if violation.lesson.is_some() {
            return violation.lesson;
        }
        let rule = violation.rule;
        let step = self.trace.all_steps.last()?;
        // A vote has two conditions, each with its own lesson: one vote per term, and an up-to-date
        // log. Shrinking removes whatever is irrelevant, so if the candidate's and the voter's logs
        // still differ, the failure is probably about the logs.
        let logs_differ = step
            .received()
            .is_some_and(|sent| sent.sender_state.log != step.before.log);
        Some(match rule {
            Rule::VoteOnceIfUpToDate if logs_differ => "lesson=long-log-high-term",
            // This rule's usual lesson is about committing an entry of an older term. Use the basic
            // lesson instead if the leader never committed (a liveness failure), or if the entry
            // at its commit index is from its own term.
            Rule::LeaderCommit
                if self.failure.is_liveness()
                    || step
                        .after
                        .log_matches_at(step.after.commit, step.after.term) =>
            {
                "lesson=one-write"
            }
            _ => rule.lesson(),
        })
    }
}

/// Runs the selected cases in order. Stops at the first failure unless `options.keep_going` is set.
pub fn check(
    program: &mut dyn Program,
    options: &Options,
    notify: &mut dyn FnMut(Case, Event),
) -> Outcome {
    let mut outcome = Outcome::default();
    for &case in &options.cases {
        let mut status = run_case(program, options, case, &mut outcome.advisories, notify);
        let mut stop = false;
        if let Status::Failed(run) = &mut status {
            // One bug usually fails many cases, and shrinking them all would take minutes.
            if outcome.failed().is_none() {
                notify(case, Event::Shrinking);
                shrink_and_confirm(program, options, run);
            }
            stop = !options.keep_going || run.is_fatal();
        }
        notify(case, Event::Finished(&status));
        outcome.results.push((case, status));
        if stop {
            break;
        }
    }
    outcome
}

/// Runs the seeds of one case until one fails.
fn run_case(
    program: &mut dyn Program,
    options: &Options,
    case: Case,
    advisories: &mut Advisories,
    notify: &mut dyn FnMut(Case, Event),
) -> Status {
    let runs = options.runs_of(case);
    let mut reached = 0;
    let mut first_unreached_reason = None;
    for number in 0..runs {
        notify(case, Event::Running(number + 1, runs));
        let seed = options.seed.unwrap_or(0).wrapping_add(number);
        // A restart usually sends `init` to the running process, which is fast. But a variable that
        // survives `init` can then hide a missing `save`. So a few seeds start a new process for
        // each restart: in a stage with 100 runs by default, seeds 99, 199 and so on.
        program.respawn_on_init(match case {
            Case::Stage(stage) => stage.has_restarts() && seed % stage.runs() == stage.runs() - 1,
            Case::Scenario(_) => false,
        });
        let run = run_seed(program, options, case, seed);
        // Keep the first example of each warning or safe deviation.
        for (advisory, example) in run.advisories {
            advisories.entry(advisory).or_insert(example);
        }
        if let Err(failure) = run.result {
            return Status::Failed(Box::new(FailedRun {
                case,
                seed,
                failure,
                original_steps: run.trace.numbered_steps().len(),
                flaky: false,
                trace: run.trace,
            }));
        }
        reached += u64::from(run.unreached.is_none());
        first_unreached_reason = first_unreached_reason.or(run.unreached);
    }
    match first_unreached_reason {
        Some(reason) if reached == 0 => Status::NotReached(reason),
        _ => Status::Passed { runs, reached },
    }
}

fn run_seed(program: &mut dyn Program, options: &Options, case: Case, seed: u64) -> Run {
    match case {
        Case::Stage(stage) => simulation::run(program, options, stage, seed),
        Case::Scenario(scenario) => scenario.run(program, options, seed),
    }
}

/// Shrinks a failure if a single step caused it, and replays it in new processes to detect flakiness.
fn shrink_and_confirm(program: &mut dyn Program, options: &Options, failed: &mut FailedRun) {
    // Replaying a hang or a flood takes too long, and invalid output needs no context.
    if failed
        .failure
        .error_kind()
        .is_some_and(|kind| kind != ErrorKind::Exit)
    {
        return;
    }
    if failed.failure.is_shrinkable() {
        // If the program printed a message after the `state` line that ends its step, the checker
        // took that message as missing. Report the late output instead.
        if let Err(error) = program.expect_silence() {
            failed.failure = error.into();
            return;
        }
        // Shrink with reused processes for speed, and confirm the result in new ones.
        program.respawn_on_init(false);
        let actions = shrink::shrink(program, options, &failed.trace, &failed.failure);
        program.respawn_on_init(true);
        let replayed = cluster::replay(program, options, failed.trace.setup, &actions);
        if let Some(failure) = replayed
            .result
            .err()
            .filter(|new| new.is_same_kind(&failed.failure))
        {
            failed.trace = replayed.trace;
            failed.failure = failure;
            return;
        }
    }
    program.respawn_on_init(true);
    // The failure was not shrunk, so rerun its seed to see whether it is deterministic.
    let rerun = run_seed(program, options, failed.case, failed.seed);
    failed.flaky = !rerun
        .result
        .is_err_and(|new| new.is_same_kind(&failed.failure));
}
