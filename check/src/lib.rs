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
//! | `rule`, `rules` | The names of the rules, and the checks after each step |
//! | `stage`, `simulation`, `progress` | Generate actions from a seed, and check liveness |
//! | `shrink` | Removes the actions that a failure does not need |
//! | `narrate`, `report`, `recording` | Present a failure as text, JSON and a web UI recording |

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
mod shrink;
mod simulation;
mod stage;

pub use failure::{ErrorKind, Failure, ProgramError, Violation};
pub use process::Processes;
pub use report::Report;
pub use rule::Rule;
pub use stage::Stage;

use cluster::Trace;
use protocol::Program;

/// Skeleton programs by language, with the I/O loop and empty handlers.
pub const STARTERS: [(&str, &str); 3] = [
    ("python", include_str!("../starters/raft.py")),
    ("javascript", include_str!("../starters/raft.js")),
    ("rust", include_str!("../starters/raft.rs")),
];

/// Selects the runs and rules. The default is the full check.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Run only this stage.
    pub stage: Option<Stage>,
    /// The first seed. Without `runs`, it is the only one.
    pub seed: Option<u64>,
    /// Runs per stage.
    pub runs: Option<u64>,
    /// Rules to skip.
    pub allowed: Vec<Rule>,
}

/// A progress notification.
#[derive(Clone, Copy, Debug)]
pub enum Event {
    /// A run starts: its number from 1, and the total.
    Running(u64, u64),
    /// A run has failed and is being shrunk and confirmed.
    Shrinking,
    /// The stage has passed this many runs.
    Passed(u64),
}

/// The result of a check.
#[derive(Default)]
pub struct Outcome {
    /// The stages that passed, with their run counts.
    pub passed: Vec<(Stage, u64)>,
    /// The run that ended the check.
    pub failed: Option<FailedRun>,
    served_reads: bool,
}

/// A failure and the steps that lead to it.
pub struct FailedRun {
    /// The stage of the run.
    pub stage: Stage,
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
        self.trace.steps().len()
    }

    /// The URL query of the lesson about the broken rule.
    fn lesson(&self) -> Option<&'static str> {
        let (rule, step) = (self.failure.rule()?, self.trace.all.last()?);
        // RequestVote 2 has two conditions. If the logs still differ after shrinking, they matter.
        let logs_differ = step
            .received()
            .is_some_and(|sent| sent.state.log != step.before.log);
        Some(match rule {
            Rule::RequestVote2 if logs_differ => "lesson=long-log-high-term",
            Rule::Leaders4
                if self.failure.is_liveness()
                    || step.after.contains(step.after.commit, step.after.term) =>
            {
                "lesson=one-write"
            }
            _ => rule.lesson(),
        })
    }
}

/// Runs the stages in order until one fails.
pub fn check(
    program: &mut dyn Program,
    options: &Options,
    notify: &mut dyn FnMut(Stage, Event),
) -> Outcome {
    let mut outcome = Outcome::default();
    let selected = |stage: &Stage| options.stage.is_none_or(|only| only == *stage);
    for stage in Stage::ALL.into_iter().filter(selected) {
        let default_runs = options.seed.map_or(stage.runs(), |_| 1);
        let runs = options.runs.unwrap_or(default_runs);
        for run in 0..runs {
            notify(stage, Event::Running(run + 1, runs));
            let seed = options.seed.unwrap_or(0).wrapping_add(run);
            // Reusing processes is faster, but a variable that survives `init` can hide a missing
            // `save`. The last default run therefore restarts for real.
            program.respawn_on_init(stage == Stage::Restarts && seed == stage.runs() - 1);
            let (trace, result) = simulation::run(program, &options.allowed, stage, seed);
            outcome.served_reads |= trace.has_read_response();
            if let Err(failure) = result {
                notify(stage, Event::Shrinking);
                let mut failed = FailedRun {
                    stage,
                    seed,
                    failure,
                    original_steps: trace.steps().len(),
                    flaky: false,
                    trace,
                };
                shrink_and_confirm(program, &options.allowed, &mut failed);
                outcome.failed = Some(failed);
                return outcome;
            }
        }
        notify(stage, Event::Passed(runs));
        outcome.passed.push((stage, runs));
    }
    outcome
}

fn shrink_and_confirm(program: &mut dyn Program, allowed: &[Rule], run: &mut FailedRun) {
    match &run.failure {
        Failure::Rule(violation) if !violation.liveness => {
            // Output after `state` would look like a missing message.
            if let Err(error) = program.expect_silence() {
                run.failure = error.into();
                return;
            }
            program.respawn_on_init(false);
            let actions = shrink::shrink(program, allowed, &run.trace, violation.rule);
            program.respawn_on_init(true);
            let (trace, result) = cluster::replay(program, allowed, run.trace.size, &actions);
            if let Some(failure) = result.err().filter(|new| new.is_like(&run.failure)) {
                (run.trace, run.failure) = (trace, failure);
                return;
            }
        }
        Failure::Program(error) if error.kind != ErrorKind::Exit => return,
        _ => {}
    }
    program.respawn_on_init(true);
    let (_, result) = simulation::run(program, allowed, run.stage, run.seed);
    run.flaky = !result.is_err_and(|new| new.is_like(&run.failure));
}
