//! Ranges that are recovered, and the pause that keeps their lost groups from going on. Only storms of
//! hand-overs have either.
//!
//! The new group of a range is a new world, which begins with the log that the map prescribes. The world
//! of the lost group goes on beside it, for as long as some node keeps a replica there.

use super::group::{Group, Seat, Stage};
use super::tasks::CLIENT;
use super::{Cluster, Machine};
use crate::checks::Checks;
use crate::node_events::LabOnly;
use crate::{Ending, Intervention, Op, Setup, World};
use raftwerk_core::{Durable, HardState};
use raftwerk_kv::Answer;
use raftwerk_node::settings::Settings;
use raftwerk_wire::ranges::{KeyRange, RangeMap};
use std::sync::Arc;

/// A confirmation of the map counts for this long, and is renewed this often; microseconds.
const CONFIRMED: u64 = 1_000_000;
const RENEW: u64 = 250_000;
/// The client that goes on writing to a lost group.
const UNAWARE: u64 = 1;

/// How `main` has confirmed the map of a node.
#[derive(Clone, Default)]
pub(super) struct Confirmation {
    /// When the node has asked last, and the index that it has yet to apply for that.
    asked: u64,
    awaited: Option<u64>,
    until: u64,
    settings: Arc<Settings>,
}

/// A group that a recovery has replaced.
#[derive(Clone)]
pub(super) struct LostGroup {
    group: Group,
    /// Until when each machine may believe in it, by a confirmation from before the recovery.
    believed_until: Vec<u64>,
}

impl Cluster {
    /// A node proposes a map, as it does for an operator's recovery. Nothing happens while `main` is busy
    /// with another one.
    pub fn propose(&mut self, node: u64, map: RangeMap) {
        if self.world(0).is_idle(CLIENT) {
            let (_, op) = self.maps.propose(map);
            self.ask(0, CLIENT, node, op);
        }
    }

    /// The worlds of the groups that a range has lost, oldest first.
    pub fn lost_worlds(&self, group: u32) -> impl Iterator<Item = &World> {
        let lost = self.lost.peek().into_iter().flatten();
        let own = lost.filter(move |it| it.group.number == group);
        own.map(|it| &it.group.world)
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
            let believes = |machine: &Machine| match machine.confirmation.peek() {
                Some(last) => self.now.max(last.asked + CONFIRMED),
                None => self.now,
            };
            let believed_until = self.machines.iter().map(believes).collect();
            let group = std::mem::replace(&mut self.groups[range.group as usize], new);
            self.lost.or_default().push(LostGroup {
                group,
                believed_until,
            });
            self.writers.forget(range.group);
        }
    }

    /// Plays the lost groups up to now.
    pub(super) fn run_lost_groups(&mut self) {
        for LostGroup { group, .. } in self.lost.get().into_iter().flatten() {
            group.run_until(self.now);
            let mut replicas = 1..=group.seats.len() as u64;
            let leader = group.world.leaders().next().map(|leader| leader.0);
            if let Some(node) =
                leader.or_else(|| replicas.find(|id| group.world.raft(*id).is_some()))
                && group.world.is_idle(UNAWARE)
            {
                let (key, value) = ("#lost".to_string(), self.now.to_string());
                let (client, op) = (UNAWARE, Op::Put { key, value });
                group.act(&Intervention::Ask { client, node, op });
            }
        }
    }

    /// Makes their worlds match the machines.
    pub(super) fn arrange_lost_groups(&mut self) {
        for LostGroup { group, .. } in self.lost.get().into_iter().flatten() {
            group.follow(&self.machines);
        }
    }

    /// Has `main` confirm the map of each node, and passes that on to its replicas.
    pub(super) fn confirm_maps(&mut self) {
        let main = &self.groups[0].world;
        for at in 0..self.machines.len() {
            let mut leaders = main.leaders().map(|leader| self.machine(leader.0));
            let reaches = leaders.any(|leader| self.machines[at].reaches(leader));
            if reaches {
                self.machines[at].confirm(self.now, main);
            }
        }
        let lost = self.lost.get().into_iter().flatten();
        for group in lost.map(|it| &mut it.group).chain(&mut self.groups[1..]) {
            for (seat, node) in group.seats.iter().zip(&mut group.world.nodes) {
                let machine = &self.machines[seat.node as usize - 1];
                let clock = node.clock;
                if let Some(replica) = node.replica_mut()
                    && let Some(last) = machine.confirmation.peek()
                {
                    let until = clock.at(last.until.saturating_sub(group.born));
                    replica.confirm_map(until, || Arc::clone(&last.settings));
                }
            }
        }
    }

    pub(super) fn check_lost_groups(&self) -> Result<(), String> {
        let mut lost = self.lost.peek().into_iter().flatten();
        lost.try_for_each(|lost| {
            lost.group.check()?;
            lost.check_writes()?;
            self.check_ids(&lost.group)
        })
    }

    /// A replica that voted with the log of the lost group could replace the log of the new one.
    fn check_ids(&self, lost: &Group) -> Result<(), String> {
        let number = lost.number;
        for (id, Seat { node, stage }) in (1..).zip(&lost.seats) {
            let range = self.machine(*node).view().map.group(number);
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

impl Machine {
    /// A model of a linearizable read of `main`, whose leader this machine reaches.
    fn confirm(&mut self, now: u64, main: &World) {
        let last = self.confirmation.or_default();
        if last.until == 0 && last.awaited.is_none() || now >= last.asked + RENEW {
            (last.asked, last.awaited) = (now, Some(main.committed()));
        }
        let applied = main.nodes[self.id as usize - 1].applied();
        if last.awaited.take_if(|index| *index <= applied).is_some() {
            last.until = last.asked + CONFIRMED;
        }
        let map = &self.node.view().map;
        if last.settings.ranges.generation != map.generation {
            last.settings = Arc::new(Settings {
                ranges: map.clone(),
                ..Settings::default()
            });
        }
    }
}

impl LostGroup {
    fn check_writes(&self) -> Result<(), String> {
        let group = &self.group;
        let Some(last) = group.world.last_operation(UNAWARE) else {
            return Ok(());
        };
        let node = group.seats[last.node as usize - 1].node;
        let is_late = group.born + last.started > self.believed_until[node as usize - 1];
        if is_late && matches!(last.ending, Ending::Written(Answer::Put { .. })) {
            let number = group.number;
            return Err(format!(
                "the lost group {number} acknowledges a write at node {node} after its recovery"
            ));
        }
        Ok(())
    }
}

/// The group that has a replica, which may be a lost one.
pub(super) fn holder<'a>(
    groups: &'a mut [Group],
    lost: &'a mut LabOnly<Vec<LostGroup>>,
    group: u32,
    replica: u64,
) -> &'a mut Group {
    let mut lost = lost.get().into_iter().flatten().map(|it| &mut it.group);
    let found = lost.find(|it| it.number == group && replica <= it.seats.len() as u64);
    found.unwrap_or(&mut groups[group as usize])
}

/// The new group of a recovered range. In its world, the ids of the lost replicas are nodes that are down.
fn founded_again(model: &Setup, range: &KeyRange, now: u64, ids: u64) -> Group {
    let mut model = model.clone();
    model.seed ^= range.recoveries << 48;
    model.gone = (2 << range.lost) - 1;
    let mut group = Group::new(&model, range.group, 1, now);
    (group.world.most_nodes, group.recoveries) = (ids, range.recoveries);
    for id in 1..=range.founders {
        group.act(&Intervention::Join(id));
        group.act(&Intervention::Crash(id));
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
