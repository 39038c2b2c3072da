//! A storm over the server's real files: three groups on three nodes share one log on each node.
//!
//! Each group is an ordinary world with all its checks, and the worlds play in lock step. Beneath
//! their simulated disks lie the log, the snapshots and the record of what is applied of the crate
//! `raftwerk-disk`, on a file system in memory. The last group is quiet, so its entries and its vote
//! must outlive the files that they were written to.
//!
//! | file       | content                                                          |
//! |------------|------------------------------------------------------------------|
//! | `machine`  | the files of one node: what the server's threads do to them      |
//! | `promises` | what a start must find, given what was reported before the crash |
//! | `retired`  | a fourth group, whose replicas are only made and destroyed       |
//!
//! Files are not interventions, so a failing seed replays but has no link.

mod machine;
mod promises;
mod retired;
#[cfg(test)]
mod tests;

use crate::storm::{Judges, settle};
use machine::Machine;
use raftwerk_disk::wal::Sizes;
use raftwerk_sim::{Churn, FaultPlan, Intervention, Purpose, Setup, Stream, Workload, World};

const NODES: u64 = 3;
const GROUPS: usize = 3;

/// The world of the group `main`. Its own faults are those of the network; crashes and faults of
/// disks strike all groups of a node at once.
pub(crate) fn setup(seed: u64) -> Setup {
    let mut draw = Stream::new(seed, Purpose::Course, 60);
    let mut setup = Setup::storm(seed);
    (setup.nodes, setup.learners, setup.newcomers) = (NODES, 0, 0);
    (setup.autopilot, setup.as_server) = (None, true);
    setup.disk.keep_per_million = 0;
    setup.switches.snapshots = true;
    setup.limits.snapshot_entries = draw.between(3, 40);
    setup.limits.retained_entries = draw.below(setup.limits.snapshot_entries);
    setup.workload.put += 8;
    setup.faults = FaultPlan {
        pause_min: 100_000,
        pause_max: draw.between(500_000, 5_000_000),
        lasts_min: 100_000,
        lasts_max: 1_000_000,
        most_down: 1,
        aim_per_million: 500_000,
        isolate: 1,
        time_out: 1,
        churn: Churn {
            pause_min: 100_000,
            pause_max: 3_000_000,
            transfer: 1,
            ..Churn::default()
        },
        ..FaultPlan::default()
    };
    setup
}

pub(crate) fn play(world: &mut World, steps: u64) {
    play_counted(world, steps);
}

/// What the files of a run went through.
#[derive(Clone, Copy, Debug, Default)]
struct FileCounts {
    starts: u64,
    failed_starts: u64,
    /// Calls of the file system that failed, and ended their node.
    failures: u64,
    torn_tails: u64,
    /// Batches with the writes of several groups.
    shared_batches: u64,
    /// Starts from a log whose first file was removed.
    trimmed_starts: u64,
    installs: u64,
    /// How often a log was found to be using its reserve.
    low: u64,
    /// Starts of a replica beyond its snapshot, by the record of what it had applied.
    recalls: u64,
    /// Replicas that were destroyed.
    destroyed: u64,
}

fn play_counted(main: &mut World, steps: u64) -> FileCounts {
    // In figure 2 of the paper, a node that starts does not know what was committed.
    Judges::close_the_paper(main);
    let mut others: Vec<World> = (1..GROUPS)
        .map(|group| range(main.setup(), group))
        .collect();
    let mut worlds: Vec<&mut World> = [&mut *main].into_iter().chain(&mut others).collect();
    let mut storm = Storm::new(&mut worlds);
    while storm.is_sound() && storm.events() < steps {
        storm.step();
    }
    if storm.is_sound() {
        storm.restart_all();
    }
    let counts = storm.counts;
    // What the files have kept must be enough for each group to work again.
    if storm.is_sound() {
        worlds.iter_mut().for_each(|world| settle(world, &mut ()));
    }
    for (group, world) in (1..).zip(&others) {
        if let Some(violation) = world.violation() {
            main.report_of_group(group, violation);
        }
    }
    counts
}

/// The world of another group.
fn range(main: &Setup, group: usize) -> World {
    let mut setup = main.clone();
    setup.seed ^= (group as u64) << 32;
    if group == GROUPS - 1 {
        (setup.workload, setup.faults) = (Workload::default(), FaultPlan::default());
    }
    World::new(&setup)
}

/// What happens to a node at some time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    /// The next random fault strikes, at any node.
    Fault,
    Start(usize),
    Resume(usize),
    FreeSpace(usize),
}

/// The worlds of all groups, and the machines beneath them.
struct Storm<'a, 'w> {
    worlds: &'a mut [&'w mut World],
    machines: Vec<Machine>,
    /// With their times.
    planned: Vec<(u64, Event)>,
    now: u64,
    /// How likely each kind of fault is, and the longest time between two faults.
    weights: [u32; 5],
    pause: u64,
    draw: Stream,
    counts: FileCounts,
}

impl<'a, 'w> Storm<'a, 'w> {
    fn new(worlds: &'a mut [&'w mut World]) -> Storm<'a, 'w> {
        let mut draw = Stream::new(worlds[0].setup().seed, Purpose::Course, 61);
        // Small files, so that many are begun and removed.
        let sizes = Sizes {
            segment: 512 << draw.below(4),
            growth: 256 * draw.below(2),
            block: 32 << draw.below(3),
        };
        let reserve = 1_024 << draw.below(3);
        let machine = |node| Machine::new(node, sizes, reserve, worlds);
        Storm {
            machines: (1..=NODES).map(machine).collect(),
            worlds,
            planned: vec![(draw.below(1_000_000), Event::Fault)],
            now: 0,
            weights: [2, 1, 6, 1, 2].map(|weight| weight * draw.below(3) as u32),
            pause: draw.between(200_000, 1_500_000),
            draw,
            counts: FileCounts::default(),
        }
    }

    fn is_sound(&self) -> bool {
        self.worlds.iter().all(|world| world.violation().is_none())
    }

    fn events(&self) -> u64 {
        self.worlds.iter().map(|world| world.events()).sum()
    }

    /// Plays the next event, of any world or of the plan.
    fn step(&mut self) {
        let next_of = |group: usize| Some((self.worlds[group].next_time()?, group));
        let next = (0..GROUPS).filter_map(next_of).min();
        let place = (0..self.planned.len()).min_by_key(|place| self.planned[*place]);
        let place = place.expect("the next fault is always planned");
        let Some((time, group)) = next.filter(|(time, _)| *time < self.planned[place].0) else {
            let (time, event) = self.planned.swap_remove(place);
            self.now = self.now.max(time);
            return self.happen(event);
        };
        self.now = self.now.max(time);
        for at in 0..self.machines.len() {
            let (world, machine) = (&self.worlds[group], &mut self.machines[at]);
            if world.sync_due(machine.node) <= self.now {
                // A crash changes what is due in the worlds.
                if machine.write_log(self.worlds, &mut self.counts).is_err() {
                    return self.fail(at);
                }
            }
        }
        self.worlds[group].step();
        self.worlds[group].take_node_events();
        self.follow();
    }

    /// Gives the snapshots of all groups their files, and lets the groups know of full disks.
    fn follow(&mut self) {
        for at in 0..self.machines.len() {
            if self.machines[at].follow(self.worlds).is_err() {
                self.fail(at);
            }
        }
    }

    fn happen(&mut self, event: Event) {
        match event {
            Event::Fault => {
                self.plan(Event::Fault, self.pause);
                self.strike();
                for machine in &mut self.machines {
                    self.counts.low += u64::from(machine.restore_reserve());
                }
            }
            Event::Start(at) => {
                if self.draw.below(4) == 0 {
                    self.machines[at].fail_soon(&mut self.draw);
                }
                self.start(at);
            }
            Event::Resume(at) => self.act(at, Intervention::ResumeDisk),
            Event::FreeSpace(at) => self.machines[at].set_room(None),
        }
        self.follow();
    }

    fn strike(&mut self) {
        let at = self.draw.below(NODES) as usize;
        match self.draw.weighted(&self.weights) {
            Some(0) => self.crash(at),
            Some(1) => (0..self.machines.len()).for_each(|at| self.crash(at)),
            Some(2) | None => self.machines[at].fail_soon(&mut self.draw),
            Some(3) => {
                self.act(at, Intervention::StallDisk);
                self.plan(Event::Resume(at), 1_500_000);
            }
            Some(_) => {
                self.machines[at].set_room(Some(self.draw.below(1_000)));
                self.plan(Event::FreeSpace(at), 1_500_000);
            }
        }
    }

    /// Plans an event within some time.
    fn plan(&mut self, event: Event, within: u64) {
        let time = self.now + self.draw.within(1, within);
        self.planned.push((time, event));
    }

    /// Does something to a node in every group in which it is possible.
    fn act(&mut self, at: usize, what: fn(u64) -> Intervention) {
        for world in self.worlds.iter_mut() {
            let _ = world.act_at(&what(self.machines[at].node), self.now);
        }
    }

    /// A call of the file system has failed, which ends the node.
    fn fail(&mut self, at: usize) {
        self.counts.failures += 1;
        self.crash(at);
    }

    fn crash(&mut self, at: usize) {
        if self.machines[at].is_running() {
            self.machines[at].crash(self.worlds, &mut self.draw);
            self.act(at, Intervention::Crash);
            self.plan(Event::Start(at), 500_000);
        }
    }

    fn start(&mut self, at: usize) {
        let machine = &mut self.machines[at];
        match machine.start(self.worlds, self.now, &mut self.counts) {
            Ok(()) => self.counts.starts += 1,
            Err(_) if machine.may_fail() => {
                self.counts.failed_starts += 1;
                machine.crash(self.worlds, &mut self.draw);
                self.plan(Event::Start(at), 500_000);
            }
            Err(why) => {
                let detail = format!("S{} cannot start: {why}", machine.node);
                self.worlds[0].report_files(detail);
            }
        }
    }

    /// All nodes crash, and start with disks that work.
    fn restart_all(&mut self) {
        for at in 0..self.machines.len() {
            self.crash(at);
            self.machines[at].set_room(None);
            while self.is_sound() && !self.machines[at].is_running() {
                self.start(at);
            }
        }
        self.follow();
    }
}
