//! The phases of a cluster run, which advances in ticks.

use super::{CheckError, Phase, Runner, Source, Streams};
use crate::profiles::{DEFAULT_STEPS, OpeningStep};
use raftwerk_sim::ranges::{Event, TICK};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::ranges::DNS_PREFIX;
use raftwerk_wire::view::NodeCondition;

const SECOND: u64 = 1_000_000;
/// The seed selects one of these lengths for the fault phase.
const FAULT_SECONDS: [u64; 8] = [6, 12, 18, 18, 18, 18, 24, 48];
/// Together with the opening, a fault phase must fit into the one-hour limit of a script.
const MAX_FAULT_TICKS: u64 = 50 * 60 * SECOND / TICK;
/// The timeout of a liveness check, in ticks.
const TIMEOUT: u64 = 60 * SECOND / TICK;

impl Runner<'_> {
    fn now(&self) -> u64 {
        self.cx.cluster.now()
    }

    fn nodes_down(&self) -> Vec<NodeId> {
        let nodes = self.cx.cluster.nodes();
        let down = nodes.filter(|(_, condition)| *condition != NodeCondition::Up);
        down.map(|(id, _)| id).collect()
    }

    fn start_machines(&mut self) {
        for node in self.nodes_down() {
            self.cx.perform(Event::Start(node));
        }
    }

    /// Advances the cluster and then each plug-in by one tick.
    fn tick(&mut self) -> Result<(), CheckError> {
        if self.cx.phase == Phase::Faults {
            // Extend the script's fault phase before the tick runs. If the tick fails, a replay
            // then includes it.
            self.script.heal_at = self.now() + TICK;
        }
        let result = self.cx.tick();
        (self.observe)(&self.cx.cluster);
        result?;
        let mut plugins = self.plugins.iter_mut();
        plugins.try_for_each(|(_, plugin)| plugin.tick(&mut self.cx))
    }

    /// Performs an action and appends it to the script, unless it is redundant.
    fn record(&mut self, action: Event) {
        let timed = (self.now(), action.clone());
        if !self.cx.is_redundant(&action) {
            // A rejected action is recorded too, because it may have consumed random numbers.
            self.script.actions.push(timed.clone());
            if self.cx.perform(action) {
                return;
            }
            self.cx.count("actions.rejected", 1);
        }
        self.cx.skipped.push(timed);
    }

    /// Runs the fault phase with the script's actions.
    pub(super) fn replay_ticks(&mut self) -> Result<(), CheckError> {
        self.start_machines();
        let heal_at = self.script.heal_at;
        // Empty the script's list, because `record` appends each action again as it performs it.
        let mut actions = std::mem::take(&mut self.script.actions)
            .into_iter()
            .peekable();
        while self.now() < heal_at {
            self.tick()?;
            while let Some((_, action)) = actions.next_if(|(at, _)| *at <= self.now()) {
                self.record(action);
            }
        }
        Ok(())
    }

    /// Runs the fault phase with the opening steps, and then the plug-ins' random actions.
    pub(super) fn generate_ticks(
        &mut self,
        opening: &[OpeningStep],
        steps: u64,
    ) -> Result<(), CheckError> {
        self.start_machines();
        self.run_opening(opening)?;
        let mut rng = Streams::new(self.cx.seed).claim(Source::FaultPhaseLength);
        let choice = rng.below(FAULT_SECONDS.len() as u64);
        let ticks = FAULT_SECONDS[choice as usize] * SECOND / TICK;
        for _ in 0..(ticks.saturating_mul(steps) / DEFAULT_STEPS).min(MAX_FAULT_TICKS) {
            self.tick()?;
            for index in 0..self.plugins.len() {
                for action in self.plugins[index].1.actions(&self.cx) {
                    self.record(action);
                }
            }
        }
        Ok(())
    }

    /// Runs the opening steps. No faults are injected yet, so a step that times out is a liveness
    /// violation.
    fn run_opening(&mut self, opening: &[OpeningStep]) -> Result<(), CheckError> {
        'steps: for (number, step) in (1..).zip(opening) {
            for _ in 0..TIMEOUT {
                self.tick()?;
                if let Some(actions) = step(&self.cx.cluster) {
                    actions.into_iter().for_each(|action| self.record(action));
                    continue 'steps;
                }
            }
            let view = self.cx.cluster.view();
            return Err(format!("opening step {number} timed out: {view:?}").into());
        }
        Ok(())
    }

    /// Heals only a majority, and requires every group to accept a write. Restarting all machines
    /// at once would hide states that only one particular machine can resolve.
    pub(super) fn majority_phase(&mut self) -> Result<(), CheckError> {
        self.cx.phase = Phase::Majority;
        for (_, plugin) in &mut self.plugins {
            plugin.stop(&mut self.cx);
        }
        let down = self.cx.cluster.heal_majority();
        if down.is_empty() {
            self.cx.count("liveness.skipped_without_spare_node", 1);
            return Ok(());
        }
        // Write one key to each group, trying each node in turn. A range's key starts with its
        // lower bound, and keys with `DNS_PREFIX` belong to `main`.
        let starts = self
            .cx
            .cluster
            .map()
            .ranges
            .iter()
            .map(|range| &*range.from);
        let key = |start| format!("{start}0-majority");
        let mut keys: Vec<String> = starts.chain([DNS_PREFIX]).map(key).collect();
        let nodes: Vec<NodeId> = self.cx.cluster.nodes().map(|(id, _)| id).collect();
        for node in nodes.into_iter().cycle().take(TIMEOUT as usize) {
            self.tick()?;
            // Keep the keys whose write has not been acknowledged yet.
            keys.retain(|key| self.cx.cluster.acked_write(key).is_none());
            let Some(key) = keys.last().cloned() else {
                self.cx.count("liveness.majority_only", 1);
                return Ok(());
            };
            self.cx.perform(Event::Write { node, key });
        }
        // Some write did not succeed. That is no violation if a group has lost its quorum in the
        // meantime: another node may have stopped, or a replica may have been moved to a node that
        // is down.
        if !self.cx.cluster.has_quorums_without(&self.nodes_down()) {
            self.cx.count("liveness.skipped_after_quorum_loss", 1);
            return Ok(());
        }
        let view = self.cx.cluster.view();
        Err(format!(
            "a majority makes no progress: if nodes {down:?} stay down, {keys:?} cannot be written: {view:?}"
        ).into())
    }

    /// Heals all machines, and waits until the cluster and the plug-ins are idle.
    pub(super) fn healed_phase(&mut self) -> Result<(), CheckError> {
        self.cx.phase = Phase::Healed;
        for _ in 0..TIMEOUT {
            // Heal in every tick, because a node can still stop: it does so when its request to
            // leave the cluster is rejected.
            self.cx.cluster.heal();
            self.tick()?;
            if self.cx.cluster.is_idle() && self.busy_plugin().is_none() {
                return Ok(());
            }
        }
        let view = self.cx.cluster.view();
        match (&self.cx.cluster.map().migration, self.busy_plugin()) {
            (Some(state), _) => {
                Err(format!("a migration does not end: {state:?}: {view:?}").into())
            }
            (_, Some(name)) => {
                Err(format!("`{name}` is still busy after healing: {view:?}").into())
            }
            // Only the cluster itself is still busy. The final checks will fail, and report the
            // reason.
            _ => Ok(()),
        }
    }

    fn busy_plugin(&self) -> Option<&'static str> {
        let busy = self
            .plugins
            .iter()
            .find(|(_, plugin)| !plugin.is_idle(&self.cx));
        busy.map(|(name, _)| *name)
    }
}
