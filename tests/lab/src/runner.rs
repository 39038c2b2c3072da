//! Runs a profile.
//!
//! A run has four phases:
//!
//! 1. Faults are injected while the workloads run.
//! 2. Only a majority of each group is healed, and every group must accept a write.
//! 3. All machines are healed, and the cluster must become idle.
//! 4. The cluster and each plug-in run their final checks.
//!
//! The actions of the fault phase are recorded as a [`Script`], which replays the run exactly.

mod context;
mod error;
mod outcome;
mod recording;
mod script;
mod shrink;
mod streams;
mod ticks;

pub use context::{Context, Counters, Phase};
pub use error::CheckError;
pub use outcome::{Outcome, check_title};
pub use script::{LineError, Script, ScriptError};
pub use streams::{Source, Streams};

use crate::profiles::{DEFAULT_STEPS, Driver, Profile, clusters};
use raftwerk_node::node::MAIN;
use raftwerk_sim::ranges::{Cluster, Event};
use raftwerk_sim::{PANIC, World, heal};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// A workload, fault or checker. An error from any method is a violation, and ends the run.
pub trait Plugin {
    /// Called at time 0. Afterwards the runner starts all machines.
    fn install(&mut self, _cx: &mut Context) {}

    /// Called after every tick until the final checks begin. Use [`Context::observe`] to see every
    /// event.
    fn tick(&mut self, _cx: &mut Context) -> Result<(), CheckError> {
        Ok(())
    }

    /// Chooses actions after a tick of the fault phase. A replay takes them from its script and does not
    /// call this method, so the other methods must not depend on its side effects.
    fn actions(&mut self, _cx: &Context) -> Vec<Event> {
        Vec::new()
    }

    /// Called at the end of the fault phase.
    fn stop(&mut self, _cx: &mut Context) {}

    /// Healing continues until all plug-ins are idle.
    fn is_idle(&self, _cx: &Context) -> bool {
        true
    }

    /// Runs final checks on the healed cluster.
    fn finish(&mut self, _cx: &mut Context) -> Result<(), CheckError> {
        Ok(())
    }
}

impl Profile {
    /// Runs a seed with random actions and the default options.
    #[must_use]
    pub fn run(&'static self, seed: u64) -> Outcome {
        self.script(seed).generate(DEFAULT_STEPS)
    }

    /// A script without actions for a seed.
    #[must_use]
    pub fn script(&'static self, seed: u64) -> Script {
        Script::new(self, (self.setup)(seed))
    }
}

impl Script {
    /// Runs a new script with random actions. `steps` is the length of a [`Driver::Events`] fault phase.
    /// A [`Driver::Ticks`] fault phase is scaled by its ratio to [`DEFAULT_STEPS`].
    #[must_use]
    pub fn generate(&self, steps: u64) -> Outcome {
        Runner::run(self, &mut |_| {}, &|runner| match self.profile.driver {
            Driver::Ticks(opening) => runner.generate_ticks(opening, steps),
            Driver::Scenario(play) => runner.in_main(play),
            Driver::Events => runner.in_main(|world| {
                while world.main().events() < steps
                    && world.main().violation().is_none()
                    && world.step()
                {}
            }),
        })
    }

    /// Replays the script. Actions that are not possible at their time are skipped.
    #[must_use]
    pub fn run(&self) -> Outcome {
        self.run_with(&mut |_| {})
    }

    /// Like [`run`](Self::run), but calls `observe` after every tick before the final checks, and
    /// once more at the end.
    fn run_with(&self, observe: &mut dyn FnMut(&Cluster)) -> Outcome {
        Runner::run(self, observe, &|runner| match self.profile.is_cluster() {
            true => runner.replay_ticks(),
            false => runner.in_main(|world| self.to_run().replay(world)),
        })
    }
}

/// Calls a function, and returns the panic message as an error if it panics.
pub fn catch_panic<T>(function: impl FnOnce() -> T) -> Result<T, CheckError> {
    catch_unwind(AssertUnwindSafe(function)).map_err(|payload| match payload.downcast::<String>() {
        Ok(text) => CheckError::from(*text),
        Err(payload) => CheckError::from(*payload.downcast_ref::<&str>().unwrap_or(&"panic")),
    })
}

/// Runs the fault phase, with either random or scripted actions.
type FaultPhase<'a> = &'a dyn Fn(&mut Runner) -> Result<(), CheckError>;

/// Drives one run through its phases.
struct Runner<'a> {
    cx: Context,
    plugins: Vec<(&'static str, Box<dyn Plugin>)>,
    /// The run so far.
    script: Script,
    observe: &'a mut dyn FnMut(&Cluster),
}

impl<'a> Runner<'a> {
    /// Runs all phases, and turns a violation or panic into the outcome.
    fn run(script: &Script, observe: &'a mut dyn FnMut(&Cluster), faults: FaultPhase) -> Outcome {
        let outcome = catch_panic(|| {
            let mut runner = Runner::new(script.clone(), observe);
            let error = match catch_panic(|| runner.run_phases(faults)) {
                Ok(result) => result.err().map(|err| (outcome::CLUSTER_CHECK, err)),
                Err(panic) => Some((PANIC, panic.to_string().into())),
            };
            (runner.observe)(&runner.cx.cluster);
            Outcome::new(runner.script, runner.cx, error)
        });
        outcome.unwrap_or_else(|panic| Outcome::without_state(script.clone(), panic.to_string()))
    }

    /// Builds the simulated cluster, and the plug-ins that the script enables.
    fn new(mut script: Script, observe: &'a mut dyn FnMut(&Cluster)) -> Self {
        // The web UI's playground can replay only runs with few node IDs. It never replays a
        // cluster profile, so those may use more.
        script.setup.has_more_ids |= script.profile.is_cluster();
        let seed = script.setup.seed;
        let enabled = script
            .profile
            .plugins
            .iter()
            .filter(|plugin| script.enables(plugin));
        let names = Vec::from_iter(enabled.clone().map(|plugin| plugin.name));
        let mut world = World::recorded(&script.setup, names.contains(&"trace"));
        if script.disabled_checkers.contains(&"invariants") {
            world.main_mut().mute_checks();
        }
        let mut cx = match script.profile.is_cluster() {
            true => Context::new(clusters::start(world), seed),
            false => Context::new(Cluster::of(world), seed),
        };
        cx.plugins = names;
        let mut streams = Streams::new(seed);
        Runner {
            cx,
            plugins: enabled
                .map(|plugin| (plugin.name, (plugin.new)(&mut streams)))
                .collect(),
            script,
            observe,
        }
    }

    /// Injects faults, heals the cluster, and runs the final checks.
    fn run_phases(&mut self, faults: FaultPhase) -> Result<(), CheckError> {
        for (_, plugin) in &mut self.plugins {
            plugin.install(&mut self.cx);
        }
        faults(self)?;
        self.cx.count(
            "run.commits_before_healing",
            self.cx.cluster.group(MAIN).committed(),
        );
        if self.script.profile.is_cluster() {
            self.majority_phase()?;
            self.healed_phase()?;
            self.cx.cluster.finish()?;
            self.cx.count_cluster_totals();
        } else {
            // A single group is healed by the simulator's `heal`, because a playground link can
            // record and replay those actions.
            if self.script.heals {
                self.in_main(heal)?;
            }
            self.in_main(|world| world.main_mut().check_everything())?;
        }
        // In reverse, so that the checkers at the start of the list see the workloads' last requests.
        let mut plugins = self.plugins.iter_mut().rev();
        plugins.try_for_each(|(_, plugin)| plugin.finish(&mut self.cx))
    }

    /// Runs `work` on the world, and returns any violation in `main` as an error.
    fn in_main(&mut self, work: impl FnOnce(&mut World)) -> Result<(), CheckError> {
        let world = self.cx.cluster.world_mut();
        work(world);
        world
            .main()
            .violation()
            .map_or(Ok(()), |violation| Err(violation.detail.clone().into()))
    }
}
