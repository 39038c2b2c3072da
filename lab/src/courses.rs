//! Courses: ways to look for violations, each a world drawn from a seed and a plan for its run.
//!
//! The storm is one of them. The others cover what a storm reaches too rarely, or not at all. None
//! may find a violation while every rule of the core is kept.

mod ages;
mod calm;
mod commit_notice;
mod hard;
mod late;

use crate::storm::{Effort, Judges, Report, rage, report, settle};
use crate::{real_log, service};
use raftwerk_sim::{Churn, Clocks, FaultPlan, Purpose, Setup, Stream, Watch, Workload, World};
use std::any::Any;

/// A way to look for violations.
#[derive(Debug)]
pub struct Course {
    /// Its name.
    pub name: &'static str,
    /// What it does, in one sentence.
    pub about: &'static str,
    /// The world of a seed.
    pub setup: fn(u64) -> Setup,
    /// Plays the world for about this many events, or until a check fails.
    pub play: fn(&mut World, u64),
}

/// All of them.
pub static COURSES: [Course; 20] = [
    Course {
        name: "storm",
        about: "A random world with random faults, then healing and proof of life.",
        setup: Setup::storm,
        play: |world, steps| {
            rage(world, steps, &mut ());
            settle(world, &mut ());
        },
    },
    Course {
        name: "reads",
        about: "Clients read and write constantly while leaders freeze, are cut off with some of \
                the others, and are asked to change the members.",
        setup: reads,
        play: |world, steps| {
            rage(world, steps, &mut ());
            settle(world, &mut ());
        },
    },
    Course {
        name: "leases",
        about: "The same with leaders that serve reads from their leases, and nodes that restart.",
        setup: leases,
        play: |world, steps| {
            rage(world, steps, &mut ());
            settle(world, &mut ());
        },
    },
    Course {
        name: "return",
        about: "In a calm world a follower is cut off for a while and comes back: the leader stays.",
        setup: calm::setup,
        play: calm::comes_back,
    },
    Course {
        name: "deaf",
        about: "In an idle world a follower stops hearing the leader: the leader stays.",
        setup: calm::idle,
        play: calm::is_deaf,
    },
    Course {
        name: "aside",
        about: "In a calm world the leader is cut off with less than half of the nodes: it soon \
                steps down, and another node is elected.",
        setup: calm::setup,
        play: calm::is_aside,
    },
    Course {
        name: "told",
        about: "In a calm world the notice that an entry is committed overtakes the entry: it is \
                applied when it arrives.",
        setup: commit_notice::setup,
        play: commit_notice::play,
    },
    Course {
        name: "late-answer",
        about: "In a calm world an answer arrives after its sender's log has rotted and the \
                leader knows it: the answer has no effect.",
        setup: late::setup,
        play: late::answer,
    },
    Course {
        name: "late-word",
        about: "In a calm world the request to campaign arrives after its transfer was given up: \
                the leader stays.",
        setup: late::setup,
        play: late::word,
    },
    Course {
        name: "hole",
        about: "In a calm world an append with a hole arrives: it is rejected, and the entries \
                arrive later.",
        setup: late::setup,
        play: late::hole,
    },
    Course {
        name: "handed-over",
        about: "In a calm world leadership is handed over: the named node leads at once.",
        setup: late::setup,
        play: hard::handed_over,
    },
    Course {
        name: "lied",
        about: "In a calm world a disk has lied about a sync, and entries that its node had \
                acknowledged are lost: the leader no longer counts that node.",
        setup: hard::three,
        play: hard::lied,
    },
    Course {
        name: "half",
        about: "In a calm world a leader in a joint membership hears only the new half, and the \
                old half has another leader: the first one does not report its state as fresh.",
        setup: ages::setup,
        play: ages::half,
    },
    Course {
        name: "absurd-term",
        about: "In a calm world an answer names a term that no node can have reached: the leader \
                stays.",
        setup: late::setup,
        play: late::term,
    },
    Course {
        name: "last-copy",
        about: "In a calm world only the removed node has the entry that removes it, and the \
                leader stops: another leader is elected.",
        setup: hard::four,
        play: hard::last_copy,
    },
    Course {
        name: "unheard",
        about: "In a calm world the leader is cut off, and all clients write through it.",
        setup: hard::many_clients,
        play: hard::unheard,
    },
    Course {
        name: "forgotten",
        about: "In a calm world a follower loses received entries in a crash, and nothing new is \
                written: it gets them again.",
        setup: late::setup,
        play: hard::forgotten,
    },
    Course {
        name: "overtaken",
        about: "In a calm world each snapshot for a node that was away arrives after the next one \
                was taken: the first to arrive is enough.",
        setup: hard::often,
        play: hard::overtaken_snapshots,
    },
    Course {
        name: "service",
        about: "A storm in which nodes run with the server's options, and clients use leases, a \
                lock, lists, watches, transactions, compaction and rights.",
        setup: service::setup,
        play: service::play,
    },
    Course {
        name: "real-log",
        about: "A storm in which three groups share the server's log on each node, on a file system \
                in memory that fails, fills up, and loses what was not synced.",
        setup: real_log::setup,
        play: real_log::play,
    },
];

fn reads(seed: u64) -> Setup {
    let mut draw = Stream::new(seed, Purpose::Course, 1);
    let mut setup = Setup::storm(seed);
    let nodes = [3, 5, 7][draw.below(3) as usize];
    (setup.nodes, setup.learners, setup.autopilot) = (nodes, 0, None);
    (setup.newcomers, setup.clients) = (0, 6);
    setup.timing = Setup::playground(nodes, seed).timing;
    setup.workload = Workload {
        pause_min: 500,
        pause_max: draw.between(2_000, 30_000),
        keys: 2,
        put: 3,
        delete: 0,
        compare: 0,
        transactions: false,
        read_leader: 6,
        read_follower: draw.below(4) as u32,
        read_stale: 0,
        read_quorum: draw.below(4) as u32,
        read_lease: 0,
    };
    setup.faults = FaultPlan {
        pause_min: 10_000,
        pause_max: draw.between(30_000, 400_000),
        lasts_min: 100_000,
        lasts_max: draw.between(300_000, 1_500_000),
        most_down: nodes / 2,
        aim_per_million: 800_000,
        freeze: draw.below(8) as u32,
        isolate: draw.below(8) as u32,
        partition: 1 + draw.below(8) as u32,
        ..FaultPlan::default()
    };
    setup.faults.churn = Churn {
        pause_min: 10_000,
        pause_max: draw.between(20_000, 300_000),
        transfer: draw.below(2) as u32,
        one: 0,
        many: draw.below(3) as u32,
    };
    setup
}

fn leases(seed: u64) -> Setup {
    let mut draw = Stream::new(seed, Purpose::Course, 4);
    let mut setup = reads(seed);
    setup.switches.lease_reads = true;
    (setup.workload.read_leader, setup.workload.read_lease) = (0, 8);
    setup.faults.crash = 1 + draw.below(8) as u32;
    setup.faults.time_out = draw.below(8) as u32;
    setup.faults.churn.transfer = 1 + draw.below(4) as u32;
    setup.faults.churn.many = draw.below(3) as u32;
    if draw.below(2) == 0 {
        drift(&mut setup, &mut draw);
    }
    setup
}

/// Clocks drift as far apart as the leases are configured for, and no farther. A lease that lasted
/// too long would do harm only if an election and a write finish sooner.
fn drift(setup: &mut Setup, draw: &mut Stream) {
    let bound = [200_000, 400_000][draw.below(2) as usize];
    setup.timing.drift_ppm = bound.into();
    setup.faults.clocks = Clocks {
        pause_min: 1_000_000,
        pause_max: 5_000_000,
        drift_ppm: bound,
        jump_max: 0,
    };
    (setup.network.delay_min, setup.network.delay_max) = (200, draw.between(500, 4_000));
    (setup.disk.sync_min, setup.disk.sync_max) = (100, draw.between(200, 2_000));
    // One key, read constantly: a stale value is soon detected.
    (setup.workload.keys, setup.workload.put) = (1, 4);
    setup.workload.pause_max = draw.between(1_000, 4_000);
    setup.faults.isolate += 4;
}

impl Course {
    /// Plays a seed while the judges of a storm watch.
    #[must_use]
    pub fn judged(&self, seed: u64, steps: u64, effort: &Effort) -> Report {
        let setup = (self.setup)(seed);
        let mut world = if effort.refine {
            World::traced(&setup)
        } else {
            World::new(&setup)
        };
        self.judged_in(&mut world, steps, effort)
    }

    /// The same in a world that has just begun. The world must be traced if the trace is to be
    /// judged. If a course heals its world by itself, the counts before and after are not
    /// separated.
    pub fn judged_in(&self, world: &mut World, steps: u64, effort: &Effort) -> Report {
        let mut judges = Judges::new(world, effort);
        judges.look(world);
        world.watched_by(Some(Box::new(judges)));
        (self.play)(world, steps);
        let onlooker: Option<Box<dyn Any>> = world.watched_by(None).map(|onlooker| onlooker as _);
        let judges = onlooker.and_then(|onlooker| onlooker.downcast::<Judges>().ok());
        let judges = judges.expect("the judges stay until the end");
        report(world, world.counts(), &judges)
    }

    /// The course of this name.
    #[must_use]
    pub fn named(name: &str) -> Option<&'static Course> {
        COURSES.iter().find(|course| course.name == name)
    }
}
