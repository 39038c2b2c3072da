//! Leader changes in any group: failover hints, leadership transfers, and faults that target a leader.

use super::schedule::{Choice, Picker, Schedule};
use crate::runner::{CheckError, Context, Plugin, Source, Streams};
use raftwerk_node::node::MAIN;
use raftwerk_sim::ranges::Event;
use raftwerk_sim::{Action, Stream};
use raftwerk_wire::ids::NodeId;

/// Sends failover hints, which tell a follower that its leader has stopped. Some hints are false.
/// Without this plug-in, followers detect a crash only by their election timeout.
///
/// With adaptive timeouts, it also sends transmission hints between random replicas.
pub struct Hints {
    rng: Stream,
}

impl Hints {
    pub fn new(streams: &mut Streams) -> Hints {
        Hints {
            rng: streams.claim(Source::Hints),
        }
    }
}

impl Plugin for Hints {
    fn tick(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        if !cx.is_under_load() {
            return Ok(());
        }
        for group in cx.cluster.groups() {
            let setup = cx.cluster.group(group).setup();
            if setup.adaptive_timeouts && self.rng.below(4) == 0 {
                let [replica, peer] = [(); 2].map(|()| self.rng.within(1, setup.nodes));
                cx.cluster.group_mut(group).hint_transmitting(replica, peer);
                cx.count("hints.transmitting", 1);
                let raft = cx.cluster.group(group).raft(replica);
                // A node with fixed timeouts ignores the hint.
                if raft.is_some_and(|raft| raft.view().has_adaptive_timeouts()) {
                    cx.hinted_at
                        .insert((group, replica, peer), cx.cluster.now());
                }
            }
            let sends_false_hints = self.rng.below(64) == 0;
            for replica in 1..=cx.cluster.group(group).setup().nodes {
                let view = cx.cluster.group(group);
                let leader = view.raft(replica).and_then(|raft| raft.view().leader());
                let Some(leader) = leader.map(|id| id.0).filter(|id| *id != replica) else {
                    continue;
                };
                let is_leader_down = view.raft(leader).is_none();
                // One hint in four is lost.
                if (is_leader_down || sends_false_hints) && self.rng.below(4) > 0 {
                    cx.cluster.group_mut(group).hint_stopped(replica, leader);
                    cx.count(
                        if is_leader_down {
                            "hints.true"
                        } else {
                            "hints.false"
                        },
                        1,
                    );
                }
            }
        }
        Ok(())
    }
}

/// Asks each leader to transfer its leadership, about once in 1.5 seconds.
pub struct Transfers {
    rng: Stream,
}

impl Transfers {
    pub fn new(streams: &mut Streams) -> Transfers {
        Transfers {
            rng: streams.claim(Source::Transfers),
        }
    }
}

impl Plugin for Transfers {
    fn tick(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        for group in cx.cluster.groups() {
            if cx.is_under_load()
                && self.rng.below(60) == 0
                && let Some((_, node)) = cx.leader(group)
            {
                let to = cx
                    .any_replica(group, &mut self.rng)
                    .map(|(_, replica)| replica)
                    .filter(|replica| *replica != node);
                let result = cx.cluster.group_mut(group).act(&Action::Transfer {
                    node: node.0,
                    to: to.map(|id| id.0),
                });
                cx.count("transfers.requested", result.is_ok().into());
            }
        }
        Ok(())
    }
}

/// Crashes, pauses or isolates the leader of `main`. The `outages` plug-in repairs these faults.
pub fn leader_faults(streams: &mut Streams) -> Schedule {
    fn leader(pick: &Picker) -> u64 {
        pick.cluster.group(MAIN).newest_leader().unwrap_or(1)
    }
    // Each choice starts with its percent chance.
    let faults: [Choice; 3] = [
        (6, |pick| vec![Event::Crash(NodeId(leader(pick)))]),
        (6, |pick| vec![Event::Freeze(NodeId(leader(pick)))]),
        (15, |pick| vec![Event::CutOff(vec![NodeId(leader(pick))])]),
    ];
    Schedule::new(streams, Source::LeaderFaults, &[], &faults)
}

/// Moves clocks forward. This exceeds the drift bound, so it is skipped if lease reads are enabled.
pub fn clock_jumps(streams: &mut Streams) -> Schedule {
    let jump: Choice = (15, |pick| {
        let node = pick.node();
        let by = pick.rng.within(1_000, 1_000_000);
        let is_safe = !pick.cluster.group(MAIN).setup().switches.lease_reads;
        Vec::from_iter(is_safe.then_some(Event::Machine(Action::JumpClock { node: node.0, by })))
    });
    Schedule::new(streams, Source::ClockJumps, &[jump], &[])
}
