//! Random fault injection: which faults start when, and when they end.
//!
//! A Raft cluster must tolerate all of them: a crash loses only unsynced writes, and partitions and
//! freezes lose nothing that was acknowledged. So every violation is a bug (pitfall X5).
//!
//! A fault consists of ordinary [`Action`]s, so this module only draws them.
//!
//! Faults use their own random streams, so toggling a class does not shift the draws of the
//! network, disks or clients. Several classes also have their own schedule, so that they neither
//! replace nor delay other faults: disk stalls (pitfall D8), admin requests (`churn`), bursts of
//! restarts and leadership transfers (`bursts`), clock faults (`clocks`), clogged links (`clogs`),
//! write errors (`write_errors`) and full disks (`disk_full`).

mod bursts;
mod churn;
mod clocks;
mod clogs;
mod corruption;
mod disk_full;
mod tolerance;
mod wipe;
mod write_errors;

use crate::base::action::Action;
use crate::base::fault_counts::Class;
use crate::base::queue::NEVER;
use crate::base::rng::{Purpose, Stream};
use crate::base::setup::{FaultPlan, Setup};
use bursts::BurstInjector;
use churn::ChurnInjector;
pub(crate) use churn::{MembershipEdit, MembershipRequest};
use clocks::DriftInjector;
use clogs::ClogInjector;
use corruption::CorruptionInjector;
use disk_full::DiskFullInjector;
pub(crate) use tolerance::{keeps_quorum_despite, keeps_quorum_without};
pub(crate) use wipe::WipeInjector;
use write_errors::WriteErrorInjector;

/// Maximum number of temporary faults active at once.
const MAX_ACTIVE_FAULTS: usize = 32;

/// A random fault, and the class under which it is counted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// These actions, all in one event.
    Actions(Class, Vec<Action>),
    /// A membership change, whose action depends on the members that its recipient knows.
    Membership(Class, MembershipRequest),
}

impl Fault {
    fn single(class: Class, action: Action) -> Fault {
        Fault::Actions(class, vec![action])
    }
}

/// The cluster state that fault selection depends on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClusterState {
    pub nodes: u64,
    /// The leader of the newest term.
    pub leader: Option<u64>,
    /// How many nodes are crashed or frozen.
    pub down: u64,
    /// The number of stalled disks.
    pub stalled: u64,
    /// The running nodes that consider themselves leader, as a bit set.
    pub leader_set: u32,
}

impl ClusterState {
    /// Picks one of the nodes that consider themselves leader.
    pub fn pick_leader(self, choice: u64) -> Option<u64> {
        let mut leaders = (1..=self.nodes).filter(|node| self.leader_set & (1 << node) != 0);
        let count = u64::from(self.leader_set.count_ones()).max(1);
        leaders.nth((choice % count) as usize)
    }
}

/// Schedules and draws the random faults of a run. The world applies them (`event_loop::inject`).
#[derive(Clone, Debug, Hash)]
pub(crate) struct Faults {
    /// The time of the next basic fault: a crash, freeze, network cut or early timeout. These share
    /// one schedule, and every other kind of fault has its own.
    next_basic_at: u64,
    next_stall_at: u64,
    /// Active faults, as (end time, the actions that started them).
    active: Vec<(u64, Vec<Action>)>,
    timing_rng: Stream,
    selection_rng: Stream,
    stall_rng: Stream,
    churn: ChurnInjector,
    write_errors: WriteErrorInjector,
    clocks: DriftInjector,
    clogs: ClogInjector,
    bursts: BurstInjector,
    disk_full: DiskFullInjector,
    pub wipe: WipeInjector,
    corruption: CorruptionInjector,
    /// The permanent failure that has yet to happen, as (time, node).
    scheduled_failure: Option<(u64, u64)>,
    /// The node that has failed permanently.
    failed_node: Option<u64>,
}

impl Faults {
    pub fn new(setup: &Setup) -> Faults {
        // The numbers 1 and 2 select two independent random streams: one decides when a fault
        // occurs, the other which fault it is.
        let mut timing_rng = Stream::new(setup.seed, Purpose::Faults, 1);
        let selection_rng = Stream::new(setup.seed, Purpose::Faults, 2);
        let mut stall_rng = Stream::new(setup.seed, Purpose::Stall, 0);
        let plan = &setup.faults;
        let mut next_basic_at = NEVER;
        let mut next_stall_at = NEVER;
        if plan.is_on() {
            next_basic_at = timing_rng.within(plan.pause_min, plan.pause_max);
        }
        if plan.stalls() {
            next_stall_at = stall_rng.within(plan.stall_pause_min, plan.stall_pause_max);
        }
        Faults {
            next_basic_at,
            next_stall_at,
            active: Vec::new(),
            timing_rng,
            selection_rng,
            stall_rng,
            churn: ChurnInjector::new(setup),
            write_errors: WriteErrorInjector::new(setup),
            clocks: DriftInjector::new(setup),
            clogs: ClogInjector::new(setup),
            bursts: BurstInjector::new(setup),
            disk_full: DiskFullInjector::new(setup),
            wipe: WipeInjector::new(setup),
            corruption: CorruptionInjector::new(setup),
            // `permanent_failure` is a node ID, or 0 if no node fails.
            scheduled_failure: (plan.permanent_failure > 0)
                .then_some((plan.permanent_failure_at, plan.permanent_failure)),
            failed_node: None,
        }
    }

    /// When the next fault begins or ends.
    pub fn due(&self) -> u64 {
        let next = self.next_basic_at.min(self.next_stall_at);
        let next = next.min(self.churn.next_at).min(self.write_errors.next_at);
        let next = next.min(self.clocks.next_at).min(self.bursts.next_at);
        let next = next.min(self.disk_full.next_at).min(self.wipe.due());
        let next = next.min(self.corruption.next_at).min(self.clogs.next_at);
        let next = next.min(self.scheduled_failure.map_or(NEVER, |(time, _)| time));
        self.active
            .iter()
            .map(|(time, _)| *time)
            .fold(next, u64::min)
    }

    /// Stops injecting faults. The caller must undo the active faults.
    pub fn stop(&mut self) {
        self.next_basic_at = NEVER;
        self.next_stall_at = NEVER;
        self.churn.next_at = NEVER;
        self.write_errors.next_at = NEVER;
        self.clocks.next_at = NEVER;
        self.bursts.next_at = NEVER;
        self.disk_full.next_at = NEVER;
        self.corruption.next_at = NEVER;
        self.clogs.next_at = NEVER;
        self.wipe.stop();
        self.scheduled_failure = None;
        self.active.clear();
    }

    /// The node that has failed permanently.
    pub fn failed_node(&self) -> Option<u64> {
        self.failed_node
    }

    /// The node that has failed permanently, or is scheduled to.
    pub fn permanent_failure(&self) -> Option<u64> {
        self.failed_node
            .or(self.scheduled_failure.map(|(_, node)| node))
    }

    /// Allows the permanently failed node to restart.
    pub fn allow_restart(&mut self) {
        self.failed_node = None;
    }

    /// The actions that started the fault that ends now, if any.
    pub fn take_expired(&mut self, now: u64) -> Option<Vec<Action>> {
        let position = self.active.iter().position(|(time, _)| *time <= now)?;
        let (_, actions) = self.active.remove(position);
        Some(actions)
    }

    /// Draws the fault that is due, from the first schedule that has one. Faults that last a while
    /// also get an end time. `None` means no fault this time.
    pub fn draw(&mut self, now: u64, plan: &FaultPlan, state: ClusterState) -> Option<Fault> {
        if self.next_stall_at <= now {
            return self.draw_stall(now, plan, state);
        }
        if self.churn.next_at <= now {
            return self.churn.draw(now, &plan.churn, state);
        }
        if self.write_errors.next_at <= now {
            let (node, duration) = self.write_errors.draw(now, plan, state)?;
            let fault = Fault::single(Class::DiskFails, Action::FailDisk(node));
            return self.activate_until(fault, now + duration);
        }
        if self.disk_full.next_at <= now {
            let (fault, duration) = self.disk_full.draw(now, plan, state)?;
            return self.activate_until(fault, now + duration);
        }
        if self.bursts.next_at <= now {
            let (fault, duration) = self.bursts.draw(now, &plan.bursts, state)?;
            // A transfer request has no duration, so there is no end to schedule.
            if matches!(fault, Fault::Actions(Class::TransferBurst, _)) {
                return Some(fault);
            }
            return self.activate_until(fault, now + duration);
        }
        if self.clogs.next_at <= now {
            let (fault, duration) = self.clogs.draw(now, &plan.clogs, state);
            return self.activate_until(fault, now + duration);
        }
        if self.clocks.next_at <= now {
            return Some(self.clocks.draw(now, &plan.clocks, state));
        }
        if self.corruption.next_at <= now {
            return self.corruption.draw(now, &plan.corruption, state);
        }
        if self.wipe.due() <= now {
            return self.wipe.draw(now, state);
        }
        if let Some((_, node)) = self.scheduled_failure.take_if(|(time, _)| *time <= now) {
            self.failed_node = Some(node);
            return Some(Fault::single(Class::PermanentFailure, Action::Crash(node)));
        }
        self.draw_basic(now, plan, state)
    }

    /// Draws from the basic classes: crashes, freezes, partitions and early timeouts.
    fn draw_basic(&mut self, now: u64, plan: &FaultPlan, state: ClusterState) -> Option<Fault> {
        let ClusterState {
            nodes,
            leader,
            down,
            ..
        } = state;
        self.next_basic_at = now
            + self
                .timing_rng
                .within(plan.pause_min.max(1), plan.pause_max);
        // Draw every value, even if the chosen kind of fault does not use it, so that later draws
        // do not depend on that choice.
        let duration = self.timing_rng.within(plan.duration_min, plan.duration_max);
        let kind = self.selection_rng.weighted(&plan.weights())?;
        let targets_leader = self.selection_rng.chance(plan.target_leader_per_million);
        let random_node = self.selection_rng.within(1, nodes);
        // Any node except `random_node`.
        let distance = self.selection_rng.within(1, nodes.max(2) - 1);
        let other = (random_node + distance - 1) % nodes + 1;
        // A random subset of the nodes. Bit n stands for node n, so bit 0 is unused.
        let node_set = self.selection_rng.below(1 << nodes) << 1;
        let node = leader.filter(|_| targets_leader).unwrap_or(random_node);
        let cut = |from, to| Action::Cut { from, to };
        // `kind` is an index into `FaultPlan::weights`.
        let (class, actions) = match kind {
            0 => (Class::Crash, vec![Action::Crash(node)]),
            1 => (Class::Freeze, vec![Action::Freeze(node)]),
            2 => (Class::Cut, vec![cut(random_node, other)]),
            3 => (
                Class::Cut,
                vec![cut(random_node, other), cut(other, random_node)],
            ),
            4 => (Class::Isolation, vec![Action::Isolate(node)]),
            // An empty set of nodes cuts no links.
            5 if node_set == 0 => (Class::Partition, Vec::new()),
            5 => {
                let side = (1..=nodes).filter(|node| node_set & (1 << node) != 0);
                (Class::Partition, vec![Action::CutOff(side.collect())])
            }
            _ => (Class::EarlyTimeout, vec![Action::TimeOut(random_node)]),
        };
        let fault = Fault::Actions(class, actions);
        match class {
            Class::Crash | Class::Freeze if down >= plan.max_down => None,
            // An early timeout is instantaneous. Every other fault lasts until it is undone.
            Class::EarlyTimeout => (self.active.len() < MAX_ACTIVE_FAULTS).then_some(fault),
            _ => self.activate_until(fault, now + duration),
        }
    }

    /// Makes the fault active until time `until`, and returns it. If too many faults are active,
    /// the fault is skipped and the result is `None`.
    fn activate_until(&mut self, fault: Fault, until: u64) -> Option<Fault> {
        let has_capacity = self.active.len() < MAX_ACTIVE_FAULTS;
        if has_capacity && let Fault::Actions(_, actions) = &fault {
            self.active.push((until, actions.clone()));
        }
        has_capacity.then_some(fault)
    }

    /// Draws a disk stall, unless too many faults are active or too many disks are stalled.
    fn draw_stall(&mut self, now: u64, plan: &FaultPlan, state: ClusterState) -> Option<Fault> {
        let pause = self
            .stall_rng
            .within(plan.stall_pause_min.max(1), plan.stall_pause_max);
        self.next_stall_at = now + pause;
        let duration = self.stall_rng.within(plan.stall_min, plan.stall_max);
        let targets_leader = self.stall_rng.chance(plan.target_leader_per_million);
        let random_node = self.stall_rng.within(1, state.nodes);
        if state.stalled >= plan.max_down {
            return None;
        }
        let node = state
            .leader
            .filter(|_| targets_leader)
            .unwrap_or(random_node);
        let fault = Fault::single(Class::DiskStall, Action::StallDisk(node));
        self.activate_until(fault, now + duration)
    }
}

/// The time of a class's first fault, or `NEVER` if the class is disabled.
fn first_fault_time(stream: &mut Stream, is_enabled: bool, min: u64, max: u64) -> u64 {
    if is_enabled {
        stream.within(min, max)
    } else {
        NEVER
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    impl Fault {
        /// The action of a fault that has exactly one.
        pub(super) fn action(&self) -> &Action {
            match self {
                Fault::Actions(_, actions) if actions.len() == 1 => &actions[0],
                _ => panic!("{self:?}"),
            }
        }
    }

    #[test]
    fn disabled_plan_is_never_due() {
        assert_eq!(Faults::new(&Setup::playground(5, 1)).due(), NEVER);
        assert!(Faults::new(&Setup::random(1)).due() < NEVER);
    }

    #[test]
    fn disk_stalls_have_their_own_schedule() {
        let mut setup = Setup::playground(3, 1);
        setup.faults = FaultPlan {
            stall_pause_min: 10,
            stall_pause_max: 20,
            stall_min: 5,
            stall_max: 5,
            max_down: 1,
            ..FaultPlan::default()
        };
        let mut faults = Faults::new(&setup);
        let mut now = faults.due();
        assert!((10..=20).contains(&now));
        let mut state = ClusterState {
            nodes: 3,
            leader: None,
            down: 3,
            stalled: 0,
            leader_set: 0,
        };
        // A disk stalls for 5 microseconds. Nodes that are down do not count against its limit.
        let fault = faults.draw(now, &setup.faults, state).unwrap();
        let stall = fault.action().clone();
        assert_matches!(stall, Action::StallDisk(1..=3));
        assert_eq!(faults.due(), now + 5);
        assert_eq!(faults.take_expired(now + 5), Some(vec![stall]));
        // `max_down` is 1, so while one disk is stalled, the next stall is skipped.
        now = faults.due();
        state.stalled = 1;
        assert_eq!(
            faults.draw(now, &setup.faults, state),
            None,
            "`max_down` limits the stalled disks"
        );
        faults.stop();
        assert_eq!(faults.due(), NEVER);
    }
}
