//! Random fault injection: which faults start when, and when they end.
//!
//! A Raft cluster must tolerate all of them: a crash loses only unsynced writes, and partitions and
//! freezes lose nothing that was acknowledged. So every violation is a bug (pitfall X5).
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

use crate::base::fault_counts::Class;
use crate::base::queue::NEVER;
use crate::base::rng::{Purpose, Stream};
use crate::base::setup::{FaultPlan, Setup};
use bursts::BurstInjector;
use churn::ChurnInjector;
pub(crate) use churn::{AdminAction, AdminRequest};
use clocks::DriftInjector;
use clogs::ClogInjector;
use corruption::CorruptionInjector;
use disk_full::DiskFullInjector;
pub(crate) use tolerance::{keeps_quorum_despite, keeps_quorum_without};
pub(crate) use wipe::WipeInjector;
use write_errors::WriteErrorInjector;

/// Maximum number of temporary faults active at once.
const MAX_ACTIVE_FAULTS: usize = 32;

/// A random fault. Unless noted otherwise, the first number is the node that it affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Fault {
    Crash(u64),
    Freeze(u64),
    /// Cuts the link from the first node to the second.
    Cut(u64, u64),
    /// Cuts both directions between two nodes.
    CutBoth(u64, u64),
    /// One direction of a link queues all its messages.
    Clog(u64, u64),
    Isolate(u64),
    /// Separates the nodes in this bit set from all others.
    Partition(u64),
    /// The node's election timer fires early.
    TimeOut(u64),
    /// The node's disk completes no writes.
    Stall(u64),
    /// The node's disk fails its next write; the node is restarted later.
    FailDisk(u64),
    /// An admin request to a leader.
    Admin(AdminRequest),
    /// Sets the node's clock rate, in parts per million.
    ClockRate(u64, u32),
    /// The node's clock jumps ahead by this many microseconds.
    ClockJump(u64, u64),
    /// A crash that is soon followed by a restart, as part of a rapid series (a *burst*).
    Restart(u64),
    /// A leadership transfer request within a burst.
    BurstTransfer(AdminRequest),
    /// The node's disk has this many bytes left.
    FillDisk(u64, u64),
    /// A permanent crash.
    FailPermanently(u64),
    /// The node's disk is wiped.
    Wipe(u64),
    /// An operator replaces a wiped node.
    Replace(AdminRequest),
    /// Corrupts the record this many positions before the end of the node's log.
    CorruptRecord(u64, u64),
    /// The last entry of the node's next write overwrites an earlier record, with this many records
    /// in between.
    Misdirect(u64, u64),
    /// The last entry of the node's next write is never written.
    LoseWrite(u64),
    /// Corrupts the node's hard state.
    CorruptVote(u64),
    /// Corrupts a byte of the node's snapshot.
    CorruptSnapshot(u64),
}

impl Fault {
    /// The class of this fault.
    pub fn class(self) -> Class {
        match self {
            Fault::Crash(_) => Class::Crash,
            Fault::Freeze(_) => Class::Freeze,
            Fault::Cut(..) | Fault::CutBoth(..) => Class::Cut,
            Fault::Clog(..) => Class::Clog,
            Fault::Isolate(_) => Class::Isolation,
            Fault::Partition(_) => Class::Partition,
            Fault::TimeOut(_) => Class::EarlyTimeout,
            Fault::Stall(_) => Class::DiskStall,
            Fault::FailDisk(_) => Class::DiskFails,
            Fault::FillDisk(..) => Class::DiskFull,
            Fault::Restart(_) => Class::RestartBurst,
            Fault::BurstTransfer(_) => Class::TransferBurst,
            Fault::Admin(AdminRequest {
                action: AdminAction::Transfer(_),
                ..
            }) => Class::Transfer,
            Fault::Admin(_) => Class::MembershipChange,
            Fault::ClockRate(..) => Class::ClockRate,
            Fault::ClockJump(..) => Class::ClockJump,
            Fault::FailPermanently(_) => Class::PermanentFailure,
            Fault::Wipe(_) => Class::Wiped,
            Fault::Replace(_) => Class::ReplaceWipedNode,
            Fault::CorruptRecord(..) => Class::CorruptRecord,
            Fault::Misdirect(..) => Class::MisdirectedWrite,
            Fault::LoseWrite(_) => Class::LostWrite,
            Fault::CorruptVote(_) => Class::CorruptVote,
            Fault::CorruptSnapshot(_) => Class::CorruptSnapshot,
        }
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

/// Schedules and draws the random faults of a run. The world applies them (`world::inject`).
#[derive(Clone, Debug, Hash)]
pub(crate) struct Faults {
    /// The time of the next basic fault: a crash, freeze, network cut or early timeout. These share
    /// one schedule, and every other kind of fault has its own.
    next_basic_at: u64,
    next_stall_at: u64,
    /// Active faults, as (end time, fault).
    active: Vec<(u64, Fault)>,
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

    /// The fault that ends now, if any.
    pub fn take_expired(&mut self, now: u64) -> Option<Fault> {
        let position = self.active.iter().position(|(time, _)| *time <= now)?;
        let (_, fault) = self.active.remove(position);
        Some(fault)
    }

    /// Draws the fault that is due, from the first schedule that has one. Faults that last a while
    /// also get an end time. `None` means no fault this time.
    pub fn draw(&mut self, now: u64, plan: &FaultPlan, state: ClusterState) -> Option<Fault> {
        if self.next_stall_at <= now {
            return self.draw_stall(now, plan, state);
        }
        if self.churn.next_at <= now {
            return self.churn.draw(now, &plan.churn, state).map(Fault::Admin);
        }
        if self.write_errors.next_at <= now {
            let (node, duration) = self.write_errors.draw(now, plan, state)?;
            return self.activate_until(Fault::FailDisk(node), now + duration);
        }
        if self.disk_full.next_at <= now {
            let (fault, duration) = self.disk_full.draw(now, plan, state)?;
            return self.activate_until(fault, now + duration);
        }
        if self.bursts.next_at <= now {
            let (fault, duration) = self.bursts.draw(now, &plan.bursts, state)?;
            // A transfer request has no duration, so there is no end to schedule.
            if matches!(fault, Fault::BurstTransfer(_)) {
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
            return Some(Fault::FailPermanently(node));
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
        let class = self.selection_rng.weighted(&plan.weights())?;
        let targets_leader = self.selection_rng.chance(plan.target_leader_per_million);
        let random_node = self.selection_rng.within(1, nodes);
        // Any node except `random_node`.
        let distance = self.selection_rng.within(1, nodes.max(2) - 1);
        let other = (random_node + distance - 1) % nodes + 1;
        // A random subset of the nodes. Bit n stands for node n, so bit 0 is unused.
        let node_set = self.selection_rng.below(1 << nodes) << 1;
        let node = leader.filter(|_| targets_leader).unwrap_or(random_node);
        // `class` is an index into `FaultPlan::weights`.
        let fault = match class {
            0 => Fault::Crash(node),
            1 => Fault::Freeze(node),
            2 => Fault::Cut(random_node, other),
            3 => Fault::CutBoth(random_node, other),
            4 => Fault::Isolate(node),
            5 => Fault::Partition(node_set),
            _ => Fault::TimeOut(random_node),
        };
        let takes_node_down = matches!(fault, Fault::Crash(_) | Fault::Freeze(_));
        if self.active.len() >= MAX_ACTIVE_FAULTS || (takes_node_down && down >= plan.max_down) {
            return None;
        }
        // An early timeout is instantaneous. Every other fault lasts until it is undone.
        if !matches!(fault, Fault::TimeOut(_)) {
            self.active.push((now + duration, fault));
        }
        Some(fault)
    }

    /// Makes the fault active until time `until`, and returns it. If too many faults are active,
    /// the fault is skipped and the result is `None`.
    fn activate_until(&mut self, fault: Fault, until: u64) -> Option<Fault> {
        let has_capacity = self.active.len() < MAX_ACTIVE_FAULTS;
        if has_capacity {
            self.active.push((until, fault));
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
        if self.active.len() >= MAX_ACTIVE_FAULTS || state.stalled >= plan.max_down {
            return None;
        }
        let fault = Fault::Stall(
            state
                .leader
                .filter(|_| targets_leader)
                .unwrap_or(random_node),
        );
        self.active.push((now + duration, fault));
        Some(fault)
    }
}

impl Fault {
    /// Separates these nodes from all others.
    pub fn of_group(group: &[u64]) -> Fault {
        Fault::Partition(group.iter().fold(0, |bits, node| bits | 1 << node))
    }

    /// The link directions that this fault cuts.
    pub fn cut_links(self, nodes: u64) -> Vec<(u64, u64)> {
        let cut = |a: u64, b: u64| match self {
            Fault::Cut(from, to) => (a, b) == (from, to),
            Fault::CutBoth(first, second) => (a, b) == (first, second) || (a, b) == (second, first),
            Fault::Isolate(node) => a == node || b == node,
            Fault::Partition(set) => (set >> a) & 1 != (set >> b) & 1,
            Fault::Crash(_) | Fault::Freeze(_) | Fault::TimeOut(_) => false,
            Fault::Clog(..) | Fault::Stall(_) | Fault::FailDisk(_) | Fault::Admin(_) => false,
            Fault::ClockRate(..) | Fault::ClockJump(..) | Fault::FillDisk(..) => false,
            Fault::Restart(_) | Fault::FailPermanently(_) | Fault::BurstTransfer(_) => false,
            Fault::Wipe(_) | Fault::Replace(_) | Fault::LoseWrite(_) => false,
            Fault::CorruptRecord(..) | Fault::Misdirect(..) => false,
            Fault::CorruptVote(_) | Fault::CorruptSnapshot(_) => false,
        };
        let all = (1..=nodes).flat_map(|a| (1..=nodes).map(move |b| (a, b)));
        all.filter(|(a, b)| a != b && cut(*a, *b)).collect()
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

    #[test]
    fn faults_cut_expected_links() {
        let nodes = 3;
        assert_eq!(Fault::Cut(1, 2).cut_links(nodes), vec![(1, 2)]);
        assert_eq!(
            Fault::Isolate(2).cut_links(nodes),
            vec![(1, 2), (2, 1), (2, 3), (3, 2)]
        );
        assert_eq!(
            Fault::of_group(&[1]).cut_links(nodes),
            vec![(1, 2), (1, 3), (2, 1), (3, 1)]
        );
        assert!(Fault::Crash(1).cut_links(nodes).is_empty());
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
        let fault = faults.draw(now, &setup.faults, state);
        assert!(matches!(fault, Some(Fault::Stall(1..=3))), "{fault:?}");
        assert_eq!(faults.due(), now + 5);
        assert_eq!(faults.take_expired(now + 5), fault);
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
