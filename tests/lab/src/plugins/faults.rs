//! Random machine and network faults.

use super::schedule::{Choice, Picker, Schedule};
use crate::runner::{CheckError, Context, Plugin, Source, Streams};
use raftwerk_node::node::MAIN;
use raftwerk_sim::Action::{Clog, Cut, Restore, ResumeDisk, SetClockRate, StallDisk, Unclog};
use raftwerk_sim::ranges::{Event, TICK};
use raftwerk_sim::{Action, Stream};

/// The bound on clock drift that all nodes are configured with.
pub const DRIFT_PPM: u32 = 50_000;

/// Crashes, pauses, partitions and power failures of the whole cluster.
pub fn outages(streams: &mut Streams) -> Schedule {
    // Each choice starts with its percent chance. The last restarts all nodes at once.
    let faults: [Choice; 4] = [
        (12, |pick| vec![Event::Crash(pick.node())]),
        (9, |pick| vec![Event::Freeze(pick.node())]),
        (9, |pick| {
            vec![Event::CutOff(vec![pick.node(), pick.node()])]
        }),
        (3, |pick| {
            let restart = |(id, _)| [Event::Crash(id), Event::Start(id)];
            pick.cluster.nodes().flat_map(restart).collect()
        }),
    ];
    Schedule::new(streams, Source::Outages, &[(100, repairs)], &faults)
}

/// Ends each outage with a chance of one in three.
fn repairs(pick: &mut Picker) -> Vec<Event> {
    let starts = pick.cluster.nodes().map(|(id, _)| Event::Start(id));
    let repairs = starts.chain([Event::CutOff(Vec::new())]);
    repairs.filter(|_| pick.rng.below(3) == 0).collect()
}

/// Runs clocks at either end of the drift bound.
pub fn clock_drift(streams: &mut Streams) -> Schedule {
    let drift: Choice = (30, |pick| {
        // In parts per million of real time: either the slowest or the fastest allowed rate.
        let rate = 1_000_000 - DRIFT_PPM + 2 * DRIFT_PPM * pick.rng.below(2) as u32;
        vec![Event::Machine(SetClockRate {
            node: pick.node().0,
            rate,
        })]
    });
    Schedule::new(streams, Source::ClockDrift, &[drift], &[])
}

/// Faults that leave a machine partly working: one-way cuts, congested links and stalled disks.
pub struct GrayFailures {
    /// The actions that end the current faults, with their times.
    repairs: Vec<(u64, Action)>,
    rng: Stream,
}

impl GrayFailures {
    pub fn new(streams: &mut Streams) -> GrayFailures {
        GrayFailures {
            repairs: Vec::new(),
            rng: streams.claim(Source::GrayFailures),
        }
    }
}

impl Plugin for GrayFailures {
    fn actions(&mut self, cx: &Context) -> Vec<Event> {
        let rng = &mut self.rng;
        let cluster = &cx.cluster;
        let due = self.repairs.extract_if(.., |(at, _)| *at <= cluster.now());
        let mut actions = Vec::from_iter(due.map(|(_, repair)| Event::Machine(repair)));
        // About once in 60 ticks, inject a fault and schedule its repair within two seconds.
        if rng.below(60) == 0 {
            let mut pick = Picker { rng, cluster };
            let from = pick.node();
            let to = pick.node();
            let (fault, repair) = match pick.rng.below(3) {
                0 => (
                    Cut {
                        from: from.0,
                        to: to.0,
                    },
                    Restore {
                        from: from.0,
                        to: to.0,
                    },
                ),
                1 => (
                    Clog {
                        from: from.0,
                        to: to.0,
                    },
                    Unclog {
                        from: from.0,
                        to: to.0,
                    },
                ),
                _ => (StallDisk(from.0), ResumeDisk(from.0)),
            };
            self.repairs
                .push((cluster.now() + pick.rng.within(TICK, 2_000_000), repair));
            actions.push(Event::Machine(fault));
        }
        actions
    }
}

/// Corrupts the log and snapshots of `main`. The world rejects corruption that would destroy the
/// quorum.
pub struct Corruption(Schedule);

impl Corruption {
    pub fn new(streams: &mut Streams) -> Corruption {
        let corrupt: Choice = (30, |pick| {
            let node = pick.node();
            // How many records before the end of the log the fault strikes.
            let before = pick.rng.below(8);
            let mut actions = vec![Event::Machine(match pick.rng.below(4) {
                0 => Action::CorruptRecord {
                    node: node.0,
                    before,
                },
                1 => Action::Misdirect {
                    node: node.0,
                    before,
                },
                2 => Action::LoseWrite(node.0),
                _ => Action::CorruptSnapshot(node.0),
            })];
            // A node reads its log only at startup.
            if pick.rng.below(2) == 0 {
                actions.extend([Event::Crash(node), Event::Start(node)]);
            }
            actions
        });
        Corruption(Schedule::new(streams, Source::Corruption, &[corrupt], &[]))
    }
}

impl Plugin for Corruption {
    fn tick(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        let main = cx.cluster.group(MAIN);
        let rafts = cx.cluster.nodes().filter_map(|(id, _)| main.raft(id.0));
        // A suspect replica has found its log corrupt, and has not been repaired yet.
        let suspects = rafts.filter(|raft| raft.view().suspect().is_some()).count();
        cx.count("corruption.suspect_ticks", suspects as u64);
        Ok(())
    }

    fn actions(&mut self, cx: &Context) -> Vec<Event> {
        self.0.actions(cx)
    }
}
