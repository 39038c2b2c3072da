//! Runs a simulated cluster with a list of plug-ins.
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
mod recording;
mod script;
mod shrink;

pub use context::{Context, Counters, Phase};
pub use script::Script;
pub use shrink::same_failure;

use crate::profiles::ClusterProfile;
use raftwerk_sim::ranges::{Cluster, Event, TICK};
use raftwerk_sim::{PANIC, Purpose, Stream};
use raftwerk_wire::ranges::DNS_PREFIX;
use raftwerk_wire::view::NodeCondition;
use std::panic::{AssertUnwindSafe, catch_unwind};

const SECOND: u64 = 1_000_000;
/// The seed selects one of these lengths for the fault phase.
const FAULT_SECONDS: [u64; 8] = [6, 12, 18, 18, 18, 18, 24, 48];
/// The timeout of a liveness check, in ticks.
const TIMEOUT: u64 = 60 * SECOND / TICK;

/// A workload, fault or checker. An error from any method is a violation, and ends the run.
pub trait Plugin {
    /// Called at time 0. Afterwards the runner starts all machines.
    fn install(&mut self, _cx: &mut Context) {}

    /// Called after every tick of the first three phases.
    fn tick(&mut self, _cx: &mut Context) -> Result<(), String> {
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
    fn finish(&mut self, _cx: &mut Context) -> Result<(), String> {
        Ok(())
    }
}

/// The result of a run.
pub struct Outcome {
    /// Replays the run.
    pub script: Script,
    /// The final state.
    pub cluster: Cluster,
    /// The situations that the run reached.
    pub counters: Counters,
    /// The failed check or the panic, if any.
    pub violation: Option<String>,
}

impl ClusterProfile {
    /// Runs a seed with random actions.
    #[must_use]
    pub fn run(&'static self, seed: u64) -> Outcome {
        Runner::new(Script::new(self, seed), &mut |_| {}).run(Runner::generate)
    }
}

impl Script {
    /// Replays the script. Actions that are not possible at their time are skipped.
    #[must_use]
    pub fn run(&self) -> Outcome {
        self.run_with(&mut |_| {})
    }

    /// Like [`run`](Self::run), and calls `observe` after every tick of the first three phases.
    pub fn run_with(&self, observe: &mut dyn FnMut(&Cluster)) -> Outcome {
        let mut script = self.clone();
        let mut actions = std::mem::take(&mut script.actions).into_iter().peekable();
        Runner::new(script, observe).run(|runner| {
            while runner.now() < self.heal_at {
                runner.tick()?;
                while let Some((_, action)) = actions.next_if(|(at, _)| *at <= runner.now()) {
                    runner.record(action);
                }
            }
            Ok(())
        })
    }
}

/// Calls a function, and returns the panic message as an error if it panics.
pub fn catch_panic<T>(function: impl FnOnce() -> T) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(function)).map_err(|cause| match cause.downcast::<String>() {
        Ok(text) => *text,
        Err(cause) => (*cause.downcast_ref::<&str>().unwrap_or(&"panic")).to_string(),
    })
}

struct Runner<'a> {
    cx: Context,
    plugins: Vec<(&'static str, Box<dyn Plugin>)>,
    /// The run so far.
    script: Script,
    observe: &'a mut dyn FnMut(&Cluster),
}

impl<'a> Runner<'a> {
    fn new(script: Script, observe: &'a mut dyn FnMut(&Cluster)) -> Self {
        let Script { profile, seed, .. } = script;
        let all = profile.plugins.iter();
        let enabled = all.filter(|it| it.is_required || script.plugins.contains(&it.name));
        Runner {
            cx: Context::new((profile.cluster)(seed), seed),
            plugins: enabled.map(|it| (it.name, (it.new)(seed))).collect(),
            script,
            observe,
        }
    }

    fn run(mut self, fault_phase: impl FnOnce(&mut Self) -> Result<(), String>) -> Outcome {
        let result = catch_panic(|| {
            self.install();
            fault_phase(&mut self)?;
            self.majority_phase()?;
            self.healed_phase()?;
            self.final_checks()
        });
        Outcome {
            script: self.script,
            cluster: self.cx.cluster,
            counters: self.cx.counters,
            violation: result.map_or_else(|why| Some(format!("{PANIC}, {why}")), Result::err),
        }
    }

    fn now(&self) -> u64 {
        self.cx.cluster.now()
    }

    fn nodes_down(&self) -> Vec<u64> {
        let nodes = self.cx.cluster.nodes();
        let down = nodes.filter(|(_, condition)| *condition != NodeCondition::Up);
        down.map(|(id, _)| id).collect()
    }

    fn install(&mut self) {
        for (_, plugin) in &mut self.plugins {
            plugin.install(&mut self.cx);
        }
        for node in self.nodes_down() {
            self.cx.act(Event::Start(node));
        }
    }

    fn tick(&mut self) -> Result<(), String> {
        if self.cx.phase == Phase::Faults {
            self.script.heal_at = self.now() + TICK;
        }
        let result = self.cx.tick();
        (self.observe)(&self.cx.cluster);
        result?;
        let mut plugins = self.plugins.iter_mut();
        plugins.try_for_each(|(_, plugin)| plugin.tick(&mut self.cx))
    }

    fn record(&mut self, action: Event) {
        // A rejected action is recorded too, because it may have consumed random numbers.
        if !self.cx.is_redundant(&action) {
            self.script.actions.push((self.now(), action.clone()));
            self.cx.act(action);
        }
    }

    fn generate(&mut self) -> Result<(), String> {
        self.open()?;
        let choice =
            Stream::new(self.cx.seed, Purpose::Ranges, 9).below(FAULT_SECONDS.len() as u64);
        for _ in 0..FAULT_SECONDS[choice as usize] * SECOND / TICK {
            self.tick()?;
            for at in 0..self.plugins.len() {
                for action in self.plugins[at].1.actions(&self.cx) {
                    self.record(action);
                }
            }
        }
        Ok(())
    }

    /// Runs the profile's opening. Disk faults can delay it indefinitely, so a timeout is not a violation.
    fn open(&mut self) -> Result<(), String> {
        let mut steps = self.script.profile.opening;
        while let [step, rest @ ..] = steps
            && self.now() < TIMEOUT * TICK
        {
            self.tick()?;
            if let Some(actions) = step(&self.cx.cluster) {
                actions.into_iter().for_each(|action| self.record(action));
                steps = rest;
            }
        }
        Ok(())
    }

    /// Restarting every machine would hide states that only one particular machine can resolve.
    fn majority_phase(&mut self) -> Result<(), String> {
        self.cx.phase = Phase::Majority;
        for (_, plugin) in &mut self.plugins {
            plugin.stop(&mut self.cx);
        }
        // Bootstrap may need all initial members.
        if self.cx.cluster.world(0).newest_leader().is_none() {
            return Ok(());
        }
        let down = self.cx.cluster.heal_majority();
        if down.is_empty() {
            return Ok(());
        }
        let starts = self.cx.cluster.map().ranges.iter().map(|it| &*it.from);
        let key = |start| format!("{start}0-majority");
        let mut keys: Vec<String> = starts.chain([DNS_PREFIX]).map(key).collect();
        let nodes: Vec<u64> = self.cx.cluster.nodes().map(|(id, _)| id).collect();
        for node in nodes.into_iter().cycle().take(TIMEOUT as usize) {
            self.tick()?;
            keys.retain(|key| self.cx.cluster.receipt(key).is_none());
            let Some(key) = keys.last().cloned() else {
                self.cx.count("liveness.majority_only", 1);
                return Ok(());
            };
            self.cx.act(Event::Write { node, key });
        }
        // Another node may have stopped, or placement may have chosen one that it had not yet seen fail.
        if !self.cx.cluster.has_quorums_without(&self.nodes_down()) {
            return Ok(());
        }
        let view = self.cx.cluster.view();
        Err(format!(
            "a majority makes no progress: if nodes {down:?} stay down, {keys:?} cannot be written: {view:?}"
        ))
    }

    fn healed_phase(&mut self) -> Result<(), String> {
        self.cx.phase = Phase::Healed;
        for _ in 0..TIMEOUT {
            // Repeated, because a node that fails to leave the cluster stops.
            self.cx.cluster.heal();
            self.tick()?;
            if self.cx.cluster.is_at_rest() && self.busy_plugin().is_none() {
                return Ok(());
            }
        }
        let view = self.cx.cluster.view();
        match (&self.cx.cluster.map().hand_over, self.busy_plugin()) {
            (Some(state), _) => Err(format!("a migration does not end: {state:?}: {view:?}")),
            (_, Some(name)) => Err(format!("`{name}` is still busy after healing: {view:?}")),
            // The final checks report what placement is waiting for.
            _ => Ok(()),
        }
    }

    fn busy_plugin(&self) -> Option<&'static str> {
        let busy = self.plugins.iter().find(|(_, it)| !it.is_idle(&self.cx));
        busy.map(|(name, _)| *name)
    }

    fn final_checks(&mut self) -> Result<(), String> {
        self.cx.cluster.finish()?;
        // In reverse, so that the checkers at the start of the list see the workloads' last requests.
        for (_, plugin) in self.plugins.iter_mut().rev() {
            plugin.finish(&mut self.cx)?;
        }
        self.cx.count_totals();
        let mut expected = self.script.expected.iter();
        match expected.find(|name| self.cx.counters.get(name) == 0) {
            Some(name) => Err(format!("the script does not reach `{name}`")),
            None => Ok(()),
        }
    }
}
