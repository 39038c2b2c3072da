//! The cluster with ranges as a [`Simulation`]. The timeline shows each node's role in `main`, and
//! marks actions, placement decisions and the elections of ranges.

use super::labels::action_label;
use super::link::Operation;
use super::state::State;
use crate::base::text::t;
use raftwerk_core::trace::Role;
use raftwerk_sim::TimelineMarkerKind::{Commit, Fault, Leader};
use raftwerk_sim::ranges::{Cluster, Event, TICK};
use raftwerk_sim::{ActionError, MarkSubject, Note, Simulation};
use raftwerk_wire::ids::ReplicaId;
use raftwerk_wire::ranges::MAIN_GROUP;
use raftwerk_wire::view::NodeCondition;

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

    fn memory_estimate(&self) -> u64 {
        let size = |group| self.cluster.group(group).memory_estimate();
        self.cluster.groups().map(size).sum()
    }

    fn roles(&self) -> impl Iterator<Item = (u64, (Role, u64, NodeCondition))> {
        self.cluster.nodes().map(|(node, condition)| {
            // A node that has not joined the main group yet is drawn as a follower in term 0.
            let member = self.cluster.group(MAIN_GROUP).node_status(node.0);
            (node.0, member.unwrap_or((Role::Follower, 0, condition)))
        })
    }

    fn marks(&self, _: Option<&Operation>) -> Vec<MarkSubject> {
        self.notes.iter().cloned().map(MarkSubject::Note).collect()
    }
}

impl State {
    /// Whether no further tick can run.
    pub fn has_ended(&self) -> bool {
        self.tick >= MAX_TICKS || self.cluster.violation().is_some()
    }

    /// Runs one tick and records its timeline markers. Returns false if the run has ended.
    fn run_tick(&mut self, action: Option<&Event>) -> bool {
        if self.has_ended() {
            return false;
        }
        let before = Counters::of(&self.cluster);
        let outcome = self.advance(action);
        self.notes = before.changes(&self.cluster);
        if let Some(action) = action.cloned() {
            let text = move || match &outcome {
                Ok(()) => action_label(&action),
                Err(err) => format!("{}: {err}", action_label(&action)),
            };
            // Every user action is marked as a `Fault`, even a harmless one such as a write.
            self.notes.insert(0, Note::new(Fault, text));
        }
        true
    }
}

/// Counters that are compared before and after a tick. Each increase gets a timeline marker.
struct Counters {
    /// The range map's version, which each placement decision increments.
    generation: u64,
    /// The number of elections in each Raft group, indexed by group.
    elections: Vec<u64>,
    /// The highest node ID in the main group.
    newest_member: u64,
}

impl Counters {
    fn of(cluster: &Cluster) -> Counters {
        let elections = |group| cluster.group(group).counts().elections;
        Counters {
            generation: cluster.map().generation,
            elections: cluster.groups().map(elections).collect(),
            newest_member: cluster
                .group(MAIN_GROUP)
                .members()
                .all()
                .last()
                .map_or(0, |id| id.0),
        }
    }

    /// Markers for the joins, placement decisions and elections since these counters were taken.
    /// The main group commits joins and placement decisions, so those are `Commit` markers.
    fn changes(&self, cluster: &Cluster) -> Vec<Note> {
        let now = Counters::of(cluster);
        let map = cluster.map();
        let mut notes = Vec::new();
        // Other changes appear as placement decisions in the range map. A join does not, because
        // the node itself requests it, so detect it from the members of the main group.
        let newest = now.newest_member;
        if newest > self.newest_member {
            notes.push(Note::new(Commit, move || t!("ranges.joined", newest)));
        }
        if now.generation > self.generation
            && let Some(reason) = map.reasons.last().cloned()
        {
            notes.push(Note::new(Commit, move || {
                reason.localized().unwrap_or_default()
            }));
        }
        for range in map.groups() {
            let group = range.group.index();
            let leader = cluster.group(range.group).newest_leader();
            if let Some(node) = leader.and_then(|replica| range.node_of(ReplicaId(replica)))
                && now.elections.get(group) > self.elections.get(group)
            {
                let range = range.name.clone();
                notes.push(Note::new(Leader, move || t!("ranges.elected", node, range)));
            }
        }
        notes
    }
}
