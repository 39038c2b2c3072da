//! A partitioned store far beyond the server's limit: what it costs when idle, and when a node dies.
//!
//! The shared rules place the ranges. Each is then a world of its own with the server's timing, on a fast
//! network. Groups are empty and do not compete for processor, disk or link, so times are lower bounds.

use raftwerk_core::{ClusterId, Config, NodeId, Raft};
use raftwerk_kv::Store;
use raftwerk_sim::{Intervention, Setup, World};
use raftwerk_wire::ranges::{Action, Health, KeyRange, LeaderReport, NodeState, RangesView, Step};
use std::collections::BTreeSet;

const SECOND: u64 = 1_000_000;

/// Nodes with their ranges.
pub struct Fleet {
    /// What the leader of `main` knows.
    pub view: RangesView,
    /// In the order of the ranges, which is that of their groups.
    worlds: Vec<World>,
}

/// What all nodes together send in an idle second.
pub struct Traffic {
    /// Heartbeats and their answers.
    pub messages: u64,
    /// Frames, if the heartbeats of one interval from one node to another share one, and so do the answers.
    pub frames: u64,
}

/// The time that some groups needed.
pub struct Recovery {
    /// How many.
    pub groups: u64,
    /// Microseconds.
    pub time: u64,
}

/// The configuration of a server.
#[must_use]
pub fn server() -> Config {
    Config::server(NodeId(1), ClusterId(1), 0)
}

impl Fleet {
    /// Every range with its preferred leader.
    ///
    /// # Errors
    /// A rule refuses, or a check fails.
    pub fn new(nodes: u64, groups: u32) -> Result<Fleet, String> {
        let node = |id| NodeState {
            id,
            voter: id <= 7,
            health: Health::Steady,
        };
        let mut view = RangesView {
            nodes: (1..=nodes).map(node).collect(),
            ..RangesView::default()
        };
        for group in 0..groups {
            let (from, to) = (format!("k{group:06}"), format!("k{:06}", group + 1));
            let decision = view.add(&from, &from, &to)?;
            view.map.apply(&decision.ok_or("the range exists")?);
        }
        let mut worlds = Vec::new();
        for range in &view.map.ranges {
            let mut setup = Setup::playground(range.founders, u64::from(range.group));
            (setup.timing, setup.limits) = (server().timing, server().limits);
            (setup.network.delay_min, setup.network.delay_max) = (100, 500);
            let mut world = World::new(&setup);
            world.act(&Intervention::TimeOut(range.preferred))?;
            view.reports
                .push(wait(&mut world, range, |report| report.behind.is_empty())?);
            run(&mut world, SECOND / 5, |_| ());
            worlds.push(world);
        }
        Ok(Fleet { view, worlds })
    }

    /// A copy of every core with its store: what the nodes keep in memory, without the simulator.
    #[must_use]
    pub fn replicas(&self) -> Vec<(Raft, Store)> {
        let copy = |world: &World, id| Some((world.raft(id)?.clone(), world.store(id)?.clone()));
        let all = self
            .worlds
            .iter()
            .flat_map(|world| (1..=world.setup().nodes).filter_map(move |id| copy(world, id)));
        all.collect()
    }

    /// Plays a second without clients.
    pub fn idle(&mut self) -> Traffic {
        let (mut messages, mut frames, beat) = (0, BTreeSet::new(), server().timing.heartbeat.0);
        for (world, range) in self.worlds.iter_mut().zip(&self.view.map.ranges) {
            let mut counted = world.peer_flights().last().map_or(0, |flight| flight.id);
            run(world, SECOND, |world| {
                for flight in world.peer_flights() {
                    if flight.id > counted {
                        (counted, messages) = (flight.id, messages + 1);
                        let ends = [flight.from, flight.to].map(|id| range.node_of(id));
                        frames.insert((ends, world.now() % SECOND / beat, flight.kind));
                    }
                }
            });
        }
        Traffic {
            messages,
            frames: frames.len() as u64,
        }
    }

    /// A node dies: the groups that it led, and the time until the last has a leader again.
    ///
    /// # Errors
    /// A check fails, or a group stays without a leader.
    pub fn kill(&mut self, node: u64) -> Result<Recovery, String> {
        let mut recovery = Recovery { groups: 0, time: 0 };
        for (at, range) in self.view.map.ranges.iter().enumerate() {
            let Some(replica) = range.on(node) else {
                continue;
            };
            let (world, report) = (&mut self.worlds[at], &mut self.view.reports[at]);
            let begun = world.now();
            recovery.groups += u64::from(report.replica == replica.id);
            world.act(&Intervention::Crash(replica.id))?;
            *report = wait(world, range, |_| true)?;
            recovery.time = recovery.time.max(world.now() - begun);
        }
        self.view.nodes[node as usize - 1].health = Health::Dead;
        Ok(recovery)
    }

    /// Follows placement until a dead node holds nothing. Each change of the map takes one heartbeat
    /// interval to be noticed.
    ///
    /// # Errors
    /// A check fails, or a move does not end.
    pub fn evacuate(&mut self, node: u64) -> Result<Recovery, String> {
        let mut recovery = Recovery { groups: 0, time: 0 };
        while self.view.map.held_by(node).next().is_some() {
            let decision = self.view.place().ok_or("no node can take a replica")?;
            self.view.map.apply(&decision);
            recovery.time += server().timing.heartbeat.0;
            if let Action::Move { group, .. } = decision.action {
                recovery.groups += 1;
                recovery.time += self.shift(group as usize - 1)?;
            }
        }
        Ok(recovery)
    }

    /// Carries out the move of a range, and returns how long that took.
    fn shift(&mut self, at: usize) -> Result<u64, String> {
        let (world, range) = (&mut self.worlds[at], &self.view.map.ranges[at]);
        let (begun, report) = (world.now(), &self.view.reports[at]);
        let Some(Step::Reconfigure(members)) = self.view.next_step(report) else {
            return Err(format!(
                "the leader of {} does not follow the map",
                range.name
            ));
        };
        world.act(&Intervention::Join(range.last_replica))?;
        world.act(&Intervention::Reconfigure {
            node: report.replica,
            voters: members.voters.iter().map(|id| id.0).collect(),
            learners: Vec::new(),
        })?;
        self.view.reports[at] = wait(world, range, |report| {
            report.settled && report.voters == range.target()
        })?;
        Ok(world.now() - begun)
    }
}

fn run(world: &mut World, span: u64, mut look: impl FnMut(&World)) {
    let end = world.now() + span;
    while world.next_time().is_some_and(|next| next <= end) && world.step() {
        look(world);
    }
}

/// Plays until a leader has committed its whole log, and its report is as wanted.
fn wait(
    world: &mut World,
    range: &KeyRange,
    wanted: impl Fn(&LeaderReport) -> bool,
) -> Result<LeaderReport, String> {
    let report = |world: &World| {
        let leader = world.leaders().next()?.0;
        let raft = world
            .raft(leader)
            .filter(|raft| raft.view().commit() == raft.view().last().index)?;
        LeaderReport::of(range.group, range.moving, raft, world.store(leader)?)
    };
    let end = world.now() + 60 * SECOND;
    while world.now() < end && world.step() && world.violation().is_none() {
        if let Some(report) = report(world).filter(&wanted) {
            return Ok(report);
        }
    }
    Err(format!(
        "range {} is stuck; violation: {:?}",
        range.name,
        world.violation()
    ))
}
