//! Random fault injection: which faults start when, and when they end.
//!
//! A Raft cluster must tolerate all of them: a crash loses only unsynced writes, and partitions and
//! freezes lose nothing that was acknowledged. So every violation is a bug (pitfall X5).
//!
//! Faults use their own random streams, so toggling a class does not shift the draws of the
//! network, disks or clients. Several classes also have their own schedule, so that they neither
//! replace nor delay other faults: disk stalls (pitfall D8), admin requests (`churn`), bursts of
//! restarts and leadership transfers (`bursts`), clock faults (`clocks`), clogged links (`clogs`),
//! write errors (`write_errors`) and full disks (`disk_full`). `class` counts the injected faults.

mod bursts;
mod churn;
mod class;
mod clocks;
mod clogs;
mod corruption;
mod disk_full;
mod tolerance;
mod wipe;
mod write_errors;

use crate::queue::NEVER;
use crate::rng::{Purpose, Stream};
use crate::setup::{FaultPlan, Setup};
use bursts::BurstInjector;
use churn::ChurnPlan;
pub(crate) use churn::{AdminAction, AdminRequest};
pub(crate) use class::Class;
pub use class::FaultCounts;
use clocks::DriftInjector;
use clogs::ClogPlan;
use corruption::CorruptionInjector;
use disk_full::DiskFullInjector;
pub(crate) use tolerance::{survive_any, survives_without};
pub(crate) use wipe::WipePlan;
use write_errors::Failures;

/// Maximum number of temporary faults active at once.
const MAX_UNDO: usize = 32;

/// A random fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Fault {
    Crash(u64),
    Freeze(u64),
    Cut(u64, u64),
    CutBoth(u64, u64),
    /// One direction of a link queues all its messages.
    Clog(u64, u64),
    Isolate(u64),
    /// Separates the nodes in this bit set from all others.
    Partition(u64),
    TimeOut(u64),
    /// The node's disk completes no writes.
    Stall(u64),
    /// The node's disk fails its next write; the node is restarted later.
    FailDisk(u64),
    /// An admin request to a leader.
    Admin(AdminRequest),
    /// Sets the node's clock rate, in parts per million.
    Rate(u64, u32),
    /// The node's clock jumps ahead by this many microseconds.
    Jump(u64, u64),
    /// A crash within a burst.
    Restart(u64),
    /// A leadership transfer request within a burst.
    Urge(AdminRequest),
    /// The node's disk has this many bytes left.
    Fill(u64, u64),
    /// A permanent crash.
    Die(u64),
    /// The node's disk is wiped.
    Wipe(u64),
    /// An operator replaces a wiped node.
    Exchange(AdminRequest),
    /// Corrupts the record this many positions before the end of the node's log.
    Rot(u64, u64),
    /// The last entry of the node's next write overwrites an earlier record, with this many records in between.
    Misdirect(u64, u64),
    /// The last entry of the node's next write is never written.
    LoseWrite(u64),
    /// Corrupts the node's hard state.
    RotVote(u64),
    /// Corrupts a byte of the node's snapshot.
    RotSnapshot(u64),
}

/// The cluster state that fault selection depends on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct State {
    pub nodes: u64,
    /// The leader of the newest term.
    pub leader: Option<u64>,
    /// How many nodes are crashed or frozen.
    pub down: u64,
    /// The number of stalled disks.
    pub stalled: u64,
    /// The running nodes that consider themselves leader, as a bit set.
    pub leads: u32,
}

impl State {
    /// Picks one of the nodes that consider themselves leader.
    pub fn who_leads(self, choice: u64) -> Option<u64> {
        let mut leaders = (1..=self.nodes).filter(|node| self.leads & (1 << node) != 0);
        let count = u64::from(self.leads.count_ones()).max(1);
        leaders.nth((choice % count) as usize)
    }
}

/// The fault plan of a run.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Faults {
    next: u64,
    next_stall: u64,
    /// Active faults, as (end time, fault).
    undo: Vec<(u64, Fault)>,
    when: Stream,
    what: Stream,
    stall: Stream,
    churn: ChurnPlan,
    failures: Failures,
    drifts: DriftInjector,
    clogged: ClogPlan,
    bursts: BurstInjector,
    fills: DiskFullInjector,
    pub wipe: WipePlan,
    corruption: CorruptionInjector,
    /// The scheduled permanent failure as (time, node), and the node that has already failed.
    dies: Option<(u64, u64)>,
    gone: Option<u64>,
}

impl Faults {
    pub fn new(setup: &Setup) -> Faults {
        let mut when = Stream::new(setup.seed, Purpose::Faults, 1);
        let mut stall = Stream::new(setup.seed, Purpose::Stall, 0);
        let plan = &setup.faults;
        let (mut next, mut next_stall) = (NEVER, NEVER);
        if plan.is_on() {
            next = when.within(plan.pause_min, plan.pause_max);
        }
        if plan.stalls() {
            next_stall = stall.within(plan.stall_pause_min, plan.stall_pause_max);
        }
        let what = Stream::new(setup.seed, Purpose::Faults, 2);
        Faults {
            next,
            next_stall,
            undo: Vec::new(),
            when,
            what,
            stall,
            churn: ChurnPlan::new(setup),
            failures: Failures::new(setup),
            drifts: DriftInjector::new(setup),
            clogged: ClogPlan::new(setup),
            bursts: BurstInjector::new(setup),
            fills: DiskFullInjector::new(setup),
            wipe: WipePlan::new(setup),
            corruption: CorruptionInjector::new(setup),
            dies: (plan.gone > 0).then_some((plan.gone_at, plan.gone)),
            gone: None,
        }
    }

    /// When the next fault begins or ends.
    pub fn due(&self) -> u64 {
        let next = self.next.min(self.next_stall);
        let next = next.min(self.churn.next).min(self.failures.next);
        let next = next.min(self.drifts.next).min(self.bursts.next);
        let next = next.min(self.fills.next).min(self.wipe.due());
        let next = next.min(self.corruption.next).min(self.clogged.next);
        let next = next.min(self.dies.map_or(NEVER, |(when, _)| when));
        self.undo.iter().map(|(time, _)| *time).fold(next, u64::min)
    }

    /// Stops injecting faults. The caller must undo the active faults.
    pub fn stop(&mut self) {
        (self.next, self.next_stall) = (NEVER, NEVER);
        (self.churn.next, self.failures.next) = (NEVER, NEVER);
        (self.drifts.next, self.bursts.next, self.fills.next) = (NEVER, NEVER, NEVER);
        (self.corruption.next, self.clogged.next) = (NEVER, NEVER);
        self.wipe.stop();
        self.dies = None;
        self.undo.clear();
    }

    /// The node that has failed permanently.
    pub fn gone(&self) -> Option<u64> {
        self.gone
    }

    /// The node that has failed permanently, or is scheduled to.
    pub fn permanent_failure(&self) -> Option<u64> {
        self.gone.or(self.dies.map(|(_, node)| node))
    }

    /// Allows the permanently failed node to restart.
    pub fn allow_restart(&mut self) {
        self.gone = None;
    }

    /// The fault that ends now, if any.
    pub fn ended(&mut self, now: u64) -> Option<Fault> {
        let place = self.undo.iter().position(|(time, _)| *time <= now)?;
        Some(self.undo.remove(place).1)
    }

    /// Draws the fault that is due, from the first plan that has one. `None`: no fault this time.
    pub fn draw(&mut self, now: u64, plan: &FaultPlan, state: State) -> Option<Fault> {
        if self.next_stall <= now {
            return self.draw_stall(now, plan, state);
        }
        if self.churn.next <= now {
            return self.churn.draw(now, &plan.churn, state).map(Fault::Admin);
        }
        if self.failures.next <= now {
            let (node, lasts) = self.failures.draw(now, plan, state)?;
            return self.for_a_while(Fault::FailDisk(node), now + lasts);
        }
        if self.fills.next <= now {
            let (fault, lasts) = self.fills.draw(now, plan, state)?;
            return self.for_a_while(fault, now + lasts);
        }
        if self.bursts.next <= now {
            let (fault, lasts) = self.bursts.draw(now, &plan.bursts, state)?;
            if matches!(fault, Fault::Urge(_)) {
                return Some(fault);
            }
            return self.for_a_while(fault, now + lasts);
        }
        if self.clogged.next <= now {
            let (fault, lasts) = self.clogged.draw(now, &plan.clogs, state);
            return self.for_a_while(fault, now + lasts);
        }
        if self.drifts.next <= now {
            return Some(self.drifts.draw(now, &plan.clocks, state));
        }
        if self.corruption.next <= now {
            return self.corruption.draw(now, &plan.corruption, state);
        }
        if self.wipe.due() <= now {
            return self.wipe.draw(now, state);
        }
        if let Some((_, node)) = self.dies.take_if(|(when, _)| *when <= now) {
            self.gone = Some(node);
            return Some(Fault::Die(node));
        }
        self.draw_common(now, plan, state)
    }

    /// Draws from the basic classes: crashes, freezes, partitions and early timeouts.
    fn draw_common(&mut self, now: u64, plan: &FaultPlan, state: State) -> Option<Fault> {
        let State {
            nodes,
            leader,
            down,
            ..
        } = state;
        self.next = now + self.when.within(plan.pause_min.max(1), plan.pause_max);
        let lasts = self.when.within(plan.lasts_min, plan.lasts_max);
        let class = self.what.weighted(&plan.weights())?;
        let aimed = self.what.chance(plan.aim_per_million);
        let random = self.what.within(1, nodes);
        let other = (random + self.what.within(1, nodes.max(2) - 1) - 1) % nodes + 1;
        let set = self.what.below(1 << nodes);
        let node = leader.filter(|_| aimed).unwrap_or(random);
        let fault = match class {
            0 => Fault::Crash(node),
            1 => Fault::Freeze(node),
            2 => Fault::Cut(random, other),
            3 => Fault::CutBoth(random, other),
            4 => Fault::Isolate(node),
            5 => Fault::Partition(set << 1),
            _ => Fault::TimeOut(random),
        };
        let stops = matches!(fault, Fault::Crash(_) | Fault::Freeze(_));
        if self.undo.len() >= MAX_UNDO || (stops && down >= plan.max_down) {
            return None;
        }
        if !matches!(fault, Fault::TimeOut(_)) {
            self.undo.push((now + lasts, fault));
        }
        Some(fault)
    }

    /// Schedules the fault's end. Returns `None` if too many faults are active.
    fn for_a_while(&mut self, fault: Fault, until: u64) -> Option<Fault> {
        let room = self.undo.len() < MAX_UNDO;
        self.undo.extend(room.then_some((until, fault)));
        room.then_some(fault)
    }

    fn draw_stall(&mut self, now: u64, plan: &FaultPlan, state: State) -> Option<Fault> {
        let pause = self
            .stall
            .within(plan.stall_pause_min.max(1), plan.stall_pause_max);
        self.next_stall = now + pause;
        let lasts = self.stall.within(plan.stall_min, plan.stall_max);
        let aimed = self.stall.chance(plan.aim_per_million);
        let random = self.stall.within(1, state.nodes);
        if self.undo.len() >= MAX_UNDO || state.stalled >= plan.max_down {
            return None;
        }
        let fault = Fault::Stall(state.leader.filter(|_| aimed).unwrap_or(random));
        self.undo.push((now + lasts, fault));
        Some(fault)
    }
}

impl Fault {
    /// Separates these nodes from all others.
    pub fn of_group(group: &[u64]) -> Fault {
        Fault::Partition(group.iter().fold(0, |bits, node| bits | 1 << node))
    }

    /// The link directions that this fault cuts.
    pub fn pairs(self, nodes: u64) -> Vec<(u64, u64)> {
        let cut = |a: u64, b: u64| match self {
            Fault::Cut(from, to) => (a, b) == (from, to),
            Fault::CutBoth(one, two) => (a, b) == (one, two) || (a, b) == (two, one),
            Fault::Isolate(node) => a == node || b == node,
            Fault::Partition(set) => (set >> a) & 1 != (set >> b) & 1,
            Fault::Crash(_) | Fault::Freeze(_) | Fault::TimeOut(_) => false,
            Fault::Clog(..) | Fault::Stall(_) | Fault::FailDisk(_) | Fault::Admin(_) => false,
            Fault::Rate(..) | Fault::Jump(..) | Fault::Fill(..) => false,
            Fault::Restart(_) | Fault::Die(_) | Fault::Urge(_) => false,
            Fault::Wipe(_) | Fault::Exchange(_) | Fault::LoseWrite(_) => false,
            Fault::Rot(..) | Fault::Misdirect(..) => false,
            Fault::RotVote(_) | Fault::RotSnapshot(_) => false,
        };
        let all = (1..=nodes).flat_map(|a| (1..=nodes).map(move |b| (a, b)));
        all.filter(|(a, b)| a != b && cut(*a, *b)).collect()
    }
}

/// The time of a class's first fault, or `NEVER` if the class is disabled.
fn first(stream: &mut Stream, on: bool, min: u64, max: u64) -> u64 {
    if on { stream.within(min, max) } else { NEVER }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_cut_what_they_name() {
        assert_eq!(Fault::Cut(1, 2).pairs(3), vec![(1, 2)]);
        assert_eq!(
            Fault::Isolate(2).pairs(3),
            vec![(1, 2), (2, 1), (2, 3), (3, 2)]
        );
        assert_eq!(
            Fault::Partition(0b10).pairs(3),
            vec![(1, 2), (1, 3), (2, 1), (3, 1)]
        );
        assert!(Fault::Crash(1).pairs(3).is_empty());
    }

    #[test]
    fn a_plan_without_pauses_never_comes() {
        assert_eq!(Faults::new(&Setup::playground(5, 1)).due(), NEVER);
        assert!(Faults::new(&Setup::random(1)).due() < NEVER);
    }

    #[test]
    fn disks_that_hang_come_by_a_plan_of_their_own() {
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
        let mut state = State {
            nodes: 3,
            leader: None,
            down: 3,
            stalled: 0,
            leads: 0,
        };
        let fault = faults.draw(now, &setup.faults, state);
        assert!(matches!(fault, Some(Fault::Stall(1..=3))), "{fault:?}");
        assert_eq!(faults.due(), now + 5);
        assert_eq!(faults.ended(now + 5), fault);
        (now, state.stalled) = (faults.due(), 1);
        assert_eq!(
            faults.draw(now, &setup.faults, state),
            None,
            "one at a time"
        );
        faults.stop();
        assert_eq!(faults.due(), NEVER);
    }
}
