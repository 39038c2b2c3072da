//! Ranges that are recovered. Only storms of hand-overs have any.
//!
//! The new group of a range is a new world, which begins with the log that the map prescribes. The world
//! of the lost group goes on beside it, for as long as some node keeps a replica there. Those replicas
//! must pause when the last confirmation of their map has run out.

use super::Cluster;
use super::group::{Group, Seat, Stage};
use super::machine::CONFIRMED;
use crate::checks::Checks;
use crate::node::Caller;
use crate::{Ending, Intervention, Op, Setup, World};
use raftwerk_core::{Durable, HardState, Time};
use raftwerk_kv::Answer;
use raftwerk_node::node::Input;
use raftwerk_wire::ranges::{KeyRange, RangeMap};

/// The client that goes on writing to a lost group.
const UNAWARE: u64 = 1;

impl Cluster {
    /// A node that runs proposes a map, as it does for an operator's recovery.
    pub fn propose(&mut self, node: u64, map: RangeMap) {
        let now = Time(self.now);
        self.gather();
        if let Some(process) = self.process(node as usize - 1) {
            process.handle(now, Input::ProposeMap(map.into(), Caller::Nobody));
        }
        self.share();
    }

    /// The worlds of the groups that a range has lost, oldest first.
    pub fn lost_worlds(&self, group: u32) -> impl Iterator<Item = &World> {
        let lost = self.lost.iter();
        let own = lost.filter(move |it| it.number == group);
        own.map(|it| &it.world)
    }

    /// Gives each range that the newest map has recovered its new world.
    pub(super) fn replace_lost_groups(&mut self) {
        let is_new = |it: &&KeyRange| {
            let group = self.groups.get(it.group as usize);
            group.is_some() && it.recoveries > self.lost_worlds(it.group).count() as u64
        };
        let recovered: Vec<KeyRange> = self.map().groups().filter(is_new).cloned().collect();
        for range in recovered {
            let new = founded_again(&self.setup, &range, self.now, self.ids);
            let mut lost = std::mem::replace(&mut self.groups[range.group as usize], new);
            lost.lost_at = self.now;
            self.lost.push(lost);
            self.writers.forget(range.group);
        }
    }

    /// The place of the world that has a replica, which may be a lost one.
    pub(super) fn place_of(&self, group: u32, replica: u64) -> usize {
        let mut lost = self.lost.iter();
        let found = lost.position(|it| it.number == group && replica <= it.seats.len() as u64);
        found.map_or(group as usize, |at| self.groups.len() + at)
    }

    /// A client that knows nothing of the recoveries goes on.
    pub(super) fn write_to_lost_groups(&mut self) {
        for place in self.groups.len()..self.places() {
            let (key, value) = ("#lost".to_string(), self.now.to_string());
            let group = self.lend(place);
            let mut replicas = 1..=group.seats.len() as u64;
            let leader = group.world.leaders().next().map(|leader| leader.0);
            if let Some(node) =
                leader.or_else(|| replicas.find(|id| group.world.raft(*id).is_some()))
                && group.world.is_idle(UNAWARE)
            {
                let (client, op) = (UNAWARE, Op::Put { key, value });
                group.act(&Intervention::Ask { client, node, op });
            }
            self.take_back(place);
        }
    }

    pub(super) fn check_lost_groups(&self) -> Result<(), String> {
        let mut lost = self.lost.iter();
        lost.try_for_each(|lost| {
            lost.check()?;
            check_writes(lost)?;
            self.check_ids(lost)
        })
    }

    /// A replica that voted with the log of the lost group could replace the log of the new one.
    fn check_ids(&self, lost: &Group) -> Result<(), String> {
        let number = lost.number;
        for (id, Seat { node, stage }) in (1..).zip(&lost.seats) {
            let range = self.view_of(*node).map.group(number);
            let is_member = |range: &KeyRange| {
                range.recoveries > lost.recoveries && range.node_of(id) == Some(*node)
            };
            if *stage == Stage::Started && range.is_some_and(is_member) {
                return Err(format!(
                    "node {node} votes in the new group {number} with replica {id} of the lost one"
                ));
            }
        }
        Ok(())
    }
}

fn check_writes(lost: &Group) -> Result<(), String> {
    let Some(last) = lost.world.last_operation(UNAWARE) else {
        return Ok(());
    };
    let is_late = lost.born + last.started > lost.lost_at + CONFIRMED;
    if is_late && matches!(last.ending, Ending::Written(Answer::Put { .. })) {
        let (number, node) = (lost.number, lost.seats[last.node as usize - 1].node);
        return Err(format!(
            "the lost group {number} acknowledges a write at node {node} after its recovery"
        ));
    }
    Ok(())
}

/// The new group of a recovered range. In its world, the ids of the lost replicas are nodes that are down.
fn founded_again(model: &Setup, range: &KeyRange, now: u64, ids: u64) -> Group {
    let mut model = model.clone();
    model.seed ^= range.recoveries << 48;
    model.gone = (2 << range.lost) - 1;
    let mut group = Group::new(&model, range.group, 1, now);
    (group.world.most_nodes, group.recoveries) = (ids, range.recoveries);
    for id in 1..=range.founders {
        group.add(id);
        let entries = range.first_entries(id);
        // As in the server, a log must not be ahead of its term.
        let term = entries.last().map(|it| it.id.term).unwrap_or_default();
        group.world.nodes[id as usize - 1].wipe(match id > range.lost {
            true => Durable {
                hard_state: HardState { term, vote: None },
                entries,
                ..Durable::default()
            },
            false => Durable::default(),
        });
    }
    group.world.checks = Checks::of(group.world.setup());
    let (node, stage) = (1, Stage::Destroyed);
    group.seats = vec![Seat { node, stage }; range.lost as usize];
    group
}
