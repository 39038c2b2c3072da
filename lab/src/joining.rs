//! A storm of joining and leaving: five machines run real nodes, find their ids by
//! `raftwerk_node::admission`, and begin with empty disks.
//!
//! In half of the seeds flags name the ids, and nodes run any feature level. In the others the nodes
//! have only `--join` and `--expect`. A seed has three phases:
//!
//! 1. Nodes crash, also between a decision and its record, and links are cut. Members are added,
//!    promoted, removed and upgraded, and one at a time loses its disk and comes back.
//! 2. The faults end, and an operator replaces what is lost. All machines must become voters.
//! 3. Most disks are lost at once, and the faults return. That must not begin a second cluster.
//!
//! The simulator's world is not used, since its nodes have their ids and their cluster from the start.
//! This world has no snapshots, and each node knows the address of every machine.
//!
//! | file       | content                                                      |
//! |------------|--------------------------------------------------------------|
//! | `machine`  | a disk and a process; how a node gets its identity           |
//! | `node`     | a running node: its outputs, its greetings and its messages  |
//! | `operator` | what people do to the cluster                                |
//! | `majority` | an alternative ending: progress with only a majority healed  |
//! | `judge`    | what must hold                                               |

mod judge;
mod machine;
mod majority;
mod node;
mod operator;
#[cfg(test)]
mod tests;

use judge::Judge;
pub use judge::{Check, Counts, Violation};
use machine::{Flags, Machine, Process};
pub use majority::play_with_majority;
use raftwerk_core::{Message, Span, Time};
use raftwerk_sim::{Purpose, Stream};
use std::collections::{BTreeMap, BTreeSet};

/// The highest feature level whose formats a cluster without ranges uses.
const LEVEL: u8 = raftwerk_kv::IMPORT_VERSION;

const MACHINES: usize = 5;

/// The first members, where flags name them. They run on the first machines.
const FOUNDERS: [u64; 3] = [1, 2, 3];

/// Each machine has one turn in this time.
const TICK: Span = Span::millis(10);

/// The ticks of the three phases; the second ends as soon as it has succeeded.
const PHASES: [u32; 3] = [2_500, 6_000, 300];

/// Plays a seed.
///
/// # Errors
/// The first check that has failed.
pub fn play(seed: u64) -> Result<Counts, Violation> {
    let mut storm = Storm::new(seed);
    storm.run_fault_phase()?;
    storm.heal()?;
    storm.lose_most_disks();
    for _ in 0..PHASES[2] {
        storm.tick()?;
    }
    Ok(storm.judge.counts)
}

/// The machines and the network between them. Machines are named by their positions.
struct Storm {
    now: Time,
    luck: Stream,
    /// Whether nodes crash and links are cut.
    stormy: bool,
    machines: Vec<Machine>,
    /// Machines that cannot connect to each other, in both orders.
    cuts: BTreeSet<(usize, usize)>,
    /// The open connections, from one machine to another, each with the id of the node at its end.
    links: BTreeMap<(usize, usize), u64>,
    /// Messages on their connections, with the times of their arrival.
    flights: Vec<(Time, (usize, usize), Message)>,
    /// The last id that the operator has chosen.
    last_id: u64,
    judge: Judge,
}

impl Storm {
    fn new(seed: u64) -> Storm {
        let mut storm = Storm {
            now: Time(0),
            luck: Stream::new(seed, Purpose::Course, 22),
            stormy: true,
            machines: Vec::new(),
            cuts: BTreeSet::new(),
            links: BTreeMap::new(),
            flights: Vec::new(),
            last_id: MACHINES as u64,
            judge: Judge::default(),
        };
        let expect = [1, 3, 3, 5][storm.luck.below(4) as usize];
        for id in 1..=MACHINES as u64 {
            let (flags, level) = if seed % 2 == 1 {
                (Flags::Expect(expect), LEVEL)
            } else if FOUNDERS.contains(&id) {
                (Flags::Founder(id), storm.some_level(20))
            } else {
                (Flags::Join(id), storm.some_level(60))
            };
            storm.machines.push(Machine::new(flags, level));
        }
        storm
    }

    fn run_fault_phase(&mut self) -> Result<(), Violation> {
        (0..PHASES[0]).try_for_each(|_| {
            self.operate();
            self.tick()
        })
    }

    fn tick(&mut self) -> Result<(), Violation> {
        self.now = self.now + TICK;
        if self.stormy {
            self.strike();
        }
        self.deliver();
        for at in 0..MACHINES {
            let starts = self.percent(if self.stormy { 2 } else { 20 });
            match self.machines[at].process {
                Process::Down if starts => self.start(at),
                Process::Down => {}
                Process::Searching(_) => _ = self.search(at),
                Process::Running(_) => _ = self.run(at),
            }
        }
        self.judge.verdict()
    }

    /// Now and then a node crashes, a link is cut, or all links are mended.
    fn strike(&mut self) {
        let (one, other) = (self.any_machine(), self.any_machine());
        match self.luck.below(400) {
            0..3 => self.crash(one),
            3..9 if one != other => {
                self.cuts.extend([(one, other), (other, one)]);
                self.links.retain(|link, _| !self.cuts.contains(link));
            }
            9..12 => self.cuts.clear(),
            _ => {}
        }
    }

    fn crash(&mut self, at: usize) {
        self.machines[at].process = Process::Down;
        self.links.retain(|(from, to), _| *from != at && *to != at);
    }

    /// A node is about to write a record, or has just written it. Returns whether it crashes now.
    fn crashes_at_record(&mut self, at: usize) -> bool {
        let crashes = self.stormy && self.percent(8);
        if crashes {
            self.judge.counts.crashes_at_records += 1;
            self.crash(at);
        }
        crashes
    }

    fn percent(&mut self, chance: u32) -> bool {
        self.luck.chance(chance * 10_000)
    }

    fn any_machine(&mut self) -> usize {
        self.luck.below(MACHINES as u64) as usize
    }

    /// A feature level that is an older one with this chance.
    fn some_level(&mut self, percent_older: u32) -> u8 {
        if self.percent(percent_older) {
            self.luck.between(2, LEVEL.into()) as u8
        } else {
            LEVEL
        }
    }
}
