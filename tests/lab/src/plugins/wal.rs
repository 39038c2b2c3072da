//! Runs every machine on the server's WAL, snapshot files and applied-index file, in memory.
//!
//! The world's disk model still decides when an fsync completes. Writes reach the files before that, and a
//! restarted replica gets only what the files contain. A crash is randomly a process exit or a power cut.
//!
//! | file         | content                                               |
//! |--------------|-------------------------------------------------------|
//! | `disk`       | one machine's files: startup, writes and crashes      |
//! | `snapshots`  | one replica's snapshot files                          |
//! | `durability` | checks that a restart finds everything that was synced |
//! | `space`      | checks that the WAL does not waste disk space         |

mod disk;
mod durability;
mod snapshots;
mod space;

use super::schedule::{Choice, Schedule};
use crate::runner::{CheckError, Context, Counters, Plugin, Source, Streams};
use disk::{Disk, Failure};
use raftwerk_node::placement::ReplicaStep;
use raftwerk_sim::ranges::Event;
use raftwerk_sim::{GroupMut, HostAction, Platform, Stream, World};
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::ranges::KeyRange;
use std::collections::BTreeMap;

/// How long a supervisor waits before it restarts a process after an I/O error, in microseconds.
const RESTART_DELAY: u64 = 200_000;

/// I/O errors and full disks. They have no effect without [`RealWal`].
pub fn faults(streams: &mut Streams) -> Schedule {
    let repairs: Choice = (50, |pick| {
        let free = |(id, _)| Event::Host(id, HostAction::FreeDisk);
        pick.cluster.nodes().map(free).collect()
    });
    // Each choice starts with its percent chance.
    let faults: [Choice; 3] = [
        (30, |pick| {
            let machine = pick.node();
            let calls_before_failure = pick.rng.below(12);
            vec![Event::Host(
                machine,
                HostAction::FailWal(calls_before_failure),
            )]
        }),
        (10, |pick| {
            let machine = pick.node();
            let calls_before_failure = pick.rng.below(12);
            vec![Event::Host(
                machine,
                HostAction::FailSnapshots(calls_before_failure),
            )]
        }),
        (20, |pick| {
            let machine = pick.node();
            let free_bytes = pick.rng.below(2_000);
            vec![Event::Host(machine, HostAction::FillDisk(free_bytes))]
        }),
    ];
    Schedule::new(streams, Source::DiskFaults, &[repairs], &faults)
}

/// Installs [`Disks`] as the world's platform, and restarts processes that exited on an I/O error.
pub struct RealWal {
    rng: Stream,
}

impl RealWal {
    pub fn new(streams: &mut Streams) -> RealWal {
        RealWal {
            rng: streams.claim(Source::Wal),
        }
    }
}

impl Plugin for RealWal {
    fn install(&mut self, cx: &mut Context) {
        cx.cluster.install(Box::new(Disks {
            seed: self.rng.bits(),
            ..Disks::default()
        }));
    }

    fn tick(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        let (counters, due) = cx.cluster.with_platform(|disks: &mut Disks, world| {
            let due = disks.restarts.extract_if(.., |(at, _)| *at <= world.now());
            (std::mem::take(&mut disks.counters), Vec::from_iter(due))
        });
        counters
            .iter()
            .for_each(|(name, count)| cx.count(name, count));
        for (_, machine) in due {
            cx.perform(Event::Start(machine));
        }
        Ok(())
    }

    fn stop(&mut self, cx: &mut Context) {
        cx.cluster.with_platform(|disks: &mut Disks, _| {
            disks.restarts.clear();
            disks.disks.values_mut().for_each(Disk::heal);
        });
    }

    /// Crashes every machine, to check that the files alone are enough to bring the cluster back.
    fn finish(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        for (machine, _) in Vec::from_iter(cx.cluster.nodes()) {
            cx.perform(Event::Crash(machine));
        }
        Ok(cx.cluster.finish()?)
    }
}

/// The disks of all machines. The simulator calls it through the [`Platform`] hooks.
#[derive(Default)]
struct Disks {
    /// Each disk derives its own random number stream from this seed.
    seed: u64,
    disks: BTreeMap<NodeId, Disk>,
    /// Pending restarts, as (time, machine).
    restarts: Vec<(u64, NodeId)>,
    counters: Counters,
}

impl Disks {
    /// Runs an operation on a machine's disk. Returns false if the process exits. A violation is
    /// reported in `group`.
    fn run(
        &mut self,
        mut group: GroupMut,
        machine: NodeId,
        operation: impl FnOnce(&mut Disk, &mut World, &mut Counters) -> Result<(), Failure>,
    ) -> bool {
        let disk = self
            .disks
            .entry(machine)
            .or_insert_with(|| Disk::new(group.world, machine, self.seed));
        match operation(disk, group.world, &mut self.counters) {
            Ok(()) => return true,
            // An injected fault: the process exits, and its supervisor restarts it.
            Err(Failure::Io(_)) if disk.has_fault() => {
                self.counters.add("wal.io_errors", 1);
                self.restarts
                    .push((group.world.now() + RESTART_DELAY, machine));
            }
            // Any other failure is a bug, which `report_files` records as a violation.
            Err(Failure::Io(err)) => {
                group.report_files(format!("node {machine} fails on a healthy disk: {err}"))
            }
            Err(Failure::Violation(detail)) => {
                group.report_files(format!("node {machine} {detail}"))
            }
        }
        false
    }
}

impl Platform for Disks {
    fn start_process(&mut self, world: &mut World, machine: NodeId) -> bool {
        let has_started = self.run(world.main_mut(), machine, Disk::open);
        self.counters
            .add("wal.failed_starts", (!has_started).into());
        has_started
    }

    fn start_replica(
        &mut self,
        world: &mut World,
        machine: NodeId,
        group: GroupId,
        replica: ReplicaId,
    ) -> bool {
        let owner = world.group_of(group, replica);
        self.run(owner, machine, |disk, world, counters| {
            disk.load(world, group, replica, counters)
        })
    }

    fn replica_step(
        &mut self,
        world: &mut World,
        machine: NodeId,
        range: &KeyRange,
        step: ReplicaStep,
    ) -> bool {
        self.run(world.main_mut(), machine, |disk, _, counters| {
            disk.replica_step(range, step, counters)
        })
    }

    fn before_sync(&mut self, world: &mut World, machine: NodeId) -> bool {
        self.run(world.main_mut(), machine, Disk::flush)
    }

    fn after_event(&mut self, world: &mut World, machine: NodeId) -> bool {
        self.run(world.main_mut(), machine, |disk, world, _| {
            disk.follow(world)
        })
    }

    fn before_crash(&mut self, world: &mut World, machine: NodeId) {
        if let Some(disk) = self.disks.get_mut(&machine) {
            disk.crash(world, &mut self.counters);
        }
    }

    fn act(&mut self, _: &mut World, machine: NodeId, action: HostAction) -> bool {
        self.disks
            .get_mut(&machine)
            .is_some_and(|disk| disk.inject(action))
    }
}
