//! The cluster with ranges as a [`Simulation`]. Each tick is compared with the one before, which gives
//! the facts of the feed and the marks of the timeline.

use super::facts::{Fact, MAX_FACTS};
use super::labels::action_label;
use super::link::Operation;
use super::state::State;
use super::views::{group_ids, leader_node};
use raftwerk_core::StableHasher;
use raftwerk_core::trace::Role;
use raftwerk_sim::TimelineMarkerKind::{Commit, Fault};
use raftwerk_sim::ranges::{Cluster, Event, TICK};
use raftwerk_sim::{Action as SimAction, ActionError, MarkSubject, Note, Simulation, Timeline};
use raftwerk_wire::ids::{GroupId, NodeId};
use raftwerk_wire::ranges::MAIN_GROUP;
use raftwerk_wire::view::NodeCondition;
use std::hash::Hasher;
use std::rc::Rc;

/// The timeline records a lane for each node in each group. A lane's ID is its group times this
/// number, plus its node.
const LANES_PER_GROUP: u64 = 100;

/// A branch ends after five minutes, because opening a link replays all of it.
pub const MAX_TICKS: u64 = 12_000;

impl Simulation for State {
    type Action = Operation;

    const SNAPSHOT_INTERVAL: u64 = 64;

    fn events(&self) -> u64 {
        self.tick
    }

    fn now(&self) -> u64 {
        self.tick * TICK
    }

    fn next_time(&self) -> Option<u64> {
        Some(self.now() + TICK)
    }

    fn step(&mut self) -> bool {
        self.run_tick(None)
    }

    /// Runs one tick that begins with the action. Fails only if the run has ended. A link from an
    /// older release may contain an action that the cluster now rejects. That action stays in the
    /// run, and its timeline marker shows the error.
    fn act_at(&mut self, action: &Operation, _: u64) -> Result<(), ActionError> {
        let has_run = self.run_tick(Some(&action.0));
        if !has_run {
            let cannot_continue = true;
            return Err(ActionError::Custom(self.status(cannot_continue)));
        }
        Ok(())
    }

    fn hash(&self) -> u64 {
        self.cluster.groups().fold(self.tick, |hash, group| {
            hash.rotate_left(7) ^ self.cluster.group(group).hash()
        })
    }

    fn fingerprint(&self) -> u32 {
        let mut hasher = StableHasher::new();
        hasher.write_u64(self.tick);
        for group in self.cluster.groups() {
            hasher.write_u32(self.cluster.group(group).fingerprint());
        }
        (hasher.finish() as u32).max(1)
    }

    fn memory_estimate(&self) -> u64 {
        let size = |group| self.cluster.group(group).memory_estimate();
        self.cluster.groups().map(size).sum()
    }

    fn roles(&self) -> impl Iterator<Item = (u64, (Role, u64, NodeCondition))> {
        let cluster = &self.cluster;
        group_ids(cluster).flat_map(move |group| {
            cluster.nodes().map(move |(node, condition)| {
                let replica = match cluster.map().group(group) {
                    Some(range) => range.replica_on(node).map(|replica| replica.id),
                    None => Some(node.main_replica()),
                };
                let status =
                    replica.and_then(|replica| cluster.group(group).node_status(replica.0));
                // A node without a replica counts as a follower in term 0.
                let lane = u64::from(group.0) * LANES_PER_GROUP + node.0;
                (lane, status.unwrap_or((Role::Follower, 0, condition)))
            })
        })
    }

    fn marks(&self, _: Option<&Operation>) -> Vec<MarkSubject> {
        self.marks.clone()
    }
}

/// Reduces a run's timeline to the lanes of one group.
pub fn timeline_of(group: GroupId, mut timeline: Timeline) -> Timeline {
    timeline.lanes.retain_mut(|lane| {
        let is_in_group = lane.node / LANES_PER_GROUP == u64::from(group.0);
        lane.node %= LANES_PER_GROUP;
        is_in_group
    });
    timeline
}

impl State {
    /// Whether no further tick can run.
    pub fn has_ended(&self) -> bool {
        self.tick >= MAX_TICKS || self.cluster.violation().is_some()
    }

    /// Runs one tick and records its facts and marks. Returns false if the run has ended.
    fn run_tick(&mut self, action: Option<&Event>) -> bool {
        if self.has_ended() {
            return false;
        }
        let before = Summary::of(&self.cluster);
        let mut facts = Vec::from_iter(action.and_then(|action| self.fact_of(action)));
        let outcome = self.advance(action);
        self.marks.clear();
        match (action.cloned(), outcome) {
            (Some(action), Err(err)) => {
                facts.clear();
                let text = move || format!("{}: {err}", action_label(&action));
                self.marks.push(MarkSubject::Note(Note::new(Fault, text)));
            }
            (Some(action), Ok(())) => {
                let request = self.latest_request();
                let request = request.filter(|request| request.started_at + 1 == self.tick);
                facts.extend(request.map(|request| request.routed(&self.cluster)));
                let action = request.map_or(action, |request| {
                    super::requests::client_request(request.op.clone())
                });
                self.marks.push(mark_of(action));
            }
            (None, _) => {}
        }
        facts.extend(self.rejection.clone().map(Fact::Rejected));
        facts.extend(before.changes(&self.cluster, action));
        let stuck = self.groups_without_majority();
        facts.extend(self.observer.majorities(&self.cluster, stuck, action));
        facts.extend(self.observer.surprises(&self.cluster));
        facts.extend(self.update_requests());
        // `main` commits the decisions.
        let decisions = facts
            .iter()
            .filter(|fact| matches!(fact, Fact::Decided(..)));
        let mark = |fact: Fact| MarkSubject::Note(Note::new(Commit, move || fact.text()));
        self.marks.extend(decisions.cloned().map(mark));
        if !facts.is_empty() {
            let all = Rc::make_mut(&mut self.facts);
            all.extend(facts.into_iter().map(|fact| (self.tick, fact)));
            all.drain(..all.len().saturating_sub(MAX_FACTS));
        }
        true
    }

    /// The fact that an action is about to create, unless [`Summary::changes`] will find it.
    fn fact_of(&self, action: &Event) -> Option<Fact> {
        match action {
            Event::Change(_) | Event::Join | Event::Stop(_) => {
                Some(Fact::Requested(action.clone()))
            }
            Event::CutOff(side) => {
                let nodes = self.cluster.nodes().map(|(node, _)| node.0);
                let (first, second): (Vec<u64>, _) =
                    nodes.partition(|node| side.contains(&NodeId(*node)));
                if first.is_empty() || second.is_empty() {
                    (!self.cut_off.is_empty()).then_some(Fact::Healed)
                } else {
                    Some(Fact::Partitioned(first, second))
                }
            }
            _ => None,
        }
    }
}

/// An action's mark. An action that a single Raft group has too is labeled as it is there.
fn mark_of(action: Event) -> MarkSubject {
    MarkSubject::Fault(match action {
        Event::Machine(request) => request,
        Event::Crash(node) => SimAction::Crash(node.0),
        Event::CutOff(side) if side.is_empty() => SimAction::Heal,
        Event::CutOff(side) => SimAction::Partition(vec![side.iter().map(|node| node.0).collect()]),
        _ => return MarkSubject::Note(Note::new(Fault, move || action_label(&action))),
    })
}

/// What is compared before and after a tick.
struct Summary {
    /// The range map's version, which each decision increments.
    generation: u64,
    nodes: Vec<(NodeId, NodeCondition)>,
    /// Each group's running leader, with its term.
    leaders: Vec<(GroupId, NodeId, u64)>,
    /// The highest node ID in the main group.
    newest_member: u64,
}

impl Summary {
    fn of(cluster: &Cluster) -> Summary {
        let leader = |group| leader_node(cluster, group).map(|(node, term)| (group, node, term));
        let members = cluster.group(MAIN_GROUP).members();
        Summary {
            generation: cluster.map().generation,
            nodes: cluster.nodes().collect(),
            leaders: group_ids(cluster).filter_map(leader).collect(),
            newest_member: members.all().last().map_or(0, |id| id.0),
        }
    }

    /// What has changed since this summary was taken, in a tick that began with `action`.
    fn changes(&self, cluster: &Cluster, action: Option<&Event>) -> Vec<Fact> {
        use NodeCondition::{Crashed, Frozen, Up};
        let now = Summary::of(cluster);
        let map = cluster.map();
        let mut facts = Vec::new();
        for &(node, was) in &self.nodes {
            let condition = now.nodes.iter().find(|(id, _)| *id == node);
            facts.push(
                match (was, condition.map_or(Crashed, |(_, condition)| *condition)) {
                    (Up | Frozen, Crashed) if action == Some(&Event::Crash(node)) => {
                        let led = self.leaders.iter().filter(|(_, leader, _)| *leader == node);
                        let led = led
                            .map(|(group, ..)| map.name_of(*group).to_string())
                            .collect();
                        Fact::Crashed { node, led }
                    }
                    (Up | Frozen, Crashed) => Fact::Stopped(node),
                    (Crashed, Up) => Fact::Restarted(node),
                    (Up, Frozen) => Fact::Frozen(node),
                    (Frozen, Up) => Fact::Thawed(node),
                    _ => continue,
                },
            );
        }
        // A join is not a decision of the range map, because the node itself requests it.
        if now.newest_member > self.newest_member {
            facts.push(Fact::Joined(NodeId(now.newest_member)));
        }
        facts.extend(Fact::decisions(map, self.generation));
        for &(group, node, term) in &now.leaders {
            // A leader that thaws has not won a new election.
            if !self.leaders.contains(&(group, node, term)) && !self.nodes.contains(&(node, Frozen))
            {
                let group = map.name_of(group).to_string();
                facts.push(Fact::Elected { node, group, term });
            }
        }
        facts
    }
}
