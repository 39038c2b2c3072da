//! One Raft group: a world whose nodes are replicas, and share the fate of their machines.
//!
//! A replica that its machine has not started yet, or has destroyed, is a node that is down. Everything
//! is recorded as interventions, so the journal of the world is an ordinary run.

use super::{Cluster, Machine};
use crate::{Intervention, Setup, World};
use raftwerk_node::node::MAIN;
use raftwerk_node::placement::ReplicaStep;
use raftwerk_wire::view::NodeCondition::{Crashed, Frozen, Up};
use std::sync::Arc;

/// How far a machine is with a replica.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    Planned,
    /// It has a log, and does not run.
    Created,
    Started,
    Destroyed,
}

/// The place of a replica.
#[derive(Clone)]
pub(super) struct Seat {
    pub node: u64,
    pub stage: Stage,
}

#[derive(Clone)]
pub(super) struct Group {
    pub number: u32,
    pub world: World,
    /// Replica 1 first.
    pub seats: Vec<Seat>,
    /// How often its range was recovered before it began.
    pub recoveries: u64,
    /// The cluster's time at which that of the world began.
    pub born: u64,
    /// The cluster's time at which a recovery has replaced it.
    pub lost_at: u64,
    /// The world's time at the last tick.
    now: u64,
    /// The replicas that are cut off in the world; `None`: its links must be set again.
    cut_off: Option<Vec<u64>>,
}

impl Group {
    pub fn new(model: &Setup, number: u32, founders: u64, born: u64) -> Group {
        let mut setup = model.clone();
        setup.nodes = founders;
        // The calls and the pause of such replicas go by the clock of their process.
        if setup.as_server || setup.pauses {
            (setup.group, setup.born) = (number, born);
        }
        setup.seed ^= u64::from(number) << 32;
        let mut group = Group {
            number,
            world: World::recorded(&setup, false),
            seats: Vec::new(),
            recoveries: 0,
            born,
            lost_at: 0,
            now: 0,
            cut_off: Some(Vec::new()),
        };
        (1..=founders).for_each(|id| group.await_process(id));
        group
    }

    /// A world starts each new node with a process of its own. In a range, it has to wait for its machine's.
    fn await_process(&mut self, id: u64) {
        if self.number != MAIN {
            self.act(&Intervention::Crash(id));
            self.world.nodes[id as usize - 1].group = self.number;
        }
    }

    /// Adds the next node to the world.
    pub fn add(&mut self, id: u64) {
        if self.act(&Intervention::Join(id)) {
            self.await_process(id);
        }
    }

    pub fn run_until(&mut self, time: u64) {
        self.now = time - self.born;
        while self.world.next_time().is_some_and(|next| next <= self.now) {
            self.world.step();
        }
    }

    /// False if the world or its core refuses.
    pub fn act(&mut self, what: &Intervention) -> bool {
        self.world.act_at(what, self.now).is_ok()
    }

    /// The violation of its world.
    pub fn check(&self) -> Result<(), String> {
        let Some(found) = self.world.violation() else {
            return Ok(());
        };
        let (check, number, detail) = (found.check, self.number, &found.detail);
        Err(format!("{check} in group {number}: {detail}"))
    }

    /// Gives a replica what its process has for it.
    pub fn take_turn(&mut self, replica: u64) {
        self.world.take_turn(replica, self.now);
    }

    /// The one change that the journal lacks: [`Intervention::Calm`] would also start the replicas that
    /// were destroyed, and [`Intervention::Link`] leaves out the links of clients.
    pub fn end_losses(&mut self) {
        let model = &mut self.world.network.model;
        (model.loss_per_million, model.reorder_per_million) = (0, 0);
    }

    /// A machine creates, starts or destroys its replica.
    pub fn carry_out(&mut self, step: ReplicaStep) {
        let (id, stage) = match step {
            ReplicaStep::Create(id) => (id, Stage::Created),
            ReplicaStep::Start(id) => (id, Stage::Started),
            ReplicaStep::Destroy(id) => (id, Stage::Destroyed),
        };
        let at = id as usize - 1;
        // A world gives each of its nodes a new log by itself, but only once.
        #[cfg(feature = "sabotage")]
        if stage == Stage::Created && self.seats[at].stage != Stage::Planned {
            let new = crate::node::Node::new(&self.world.first, id);
            self.world.nodes[at].disk = new.disk;
        }
        self.seats[at].stage = stage;
        if self.world.setup.pauses && stage == Stage::Destroyed {
            Arc::make_mut(&mut self.world.setup).gone |= 1 << id;
        }
    }

    /// Notes the node of the next replica.
    fn seat(&mut self, id: u64, node: u64, stage: Stage) {
        self.seats.push(Seat { node, stage });
        if id > self.world.setup().nodes {
            self.add(id);
            self.cut_off.take_if(|replicas| !replicas.is_empty());
        }
    }

    fn follow(&mut self, machines: &[Machine]) {
        let mut cut_off = Vec::new();
        for at in 0..self.seats.len() {
            let (id, seat) = (at as u64 + 1, &mut self.seats[at]);
            let machine = &machines[seat.node as usize - 1];
            // After a restart, only `main` starts by itself.
            if self.number > 0 && seat.stage == Stage::Started && machine.condition == Crashed {
                seat.stage = Stage::Created;
            }
            if machine.is_cut_off {
                cut_off.push(id);
            }
            let wanted = if seat.stage == Stage::Started {
                machine.condition
            } else {
                Crashed
            };
            self.act(&match (self.world.nodes[at].condition, wanted) {
                (Up | Frozen, Crashed) => Intervention::Crash(id),
                (Up, Frozen) => Intervention::Freeze(id),
                (Frozen, Up) => Intervention::Thaw(id),
                (Crashed, Up) => Intervention::Restart(id),
                _ => continue,
            });
        }
        if self.cut_off.as_ref() != Some(&cut_off) {
            self.act(&match cut_off[..] {
                [] => Intervention::Heal,
                _ => Intervention::Partition(vec![cut_off.clone()]),
            });
            self.cut_off = Some(cut_off);
        }
    }
}

impl Cluster {
    /// Gives every range of the newest map a world, and every replica a node in it.
    pub(super) fn plan_replicas(&mut self) {
        for id in self.groups[0].seats.len() as u64 + 1..=self.machines.len() as u64 {
            self.groups[0].seat(id, id, Stage::Started);
        }
        let (map, mut new) = (self.maps.at(u64::MAX), Vec::new());
        while let Some(range) = map.group(self.groups.len() as u32) {
            let mut group = Group::new(&self.setup, range.group, range.founders, self.now);
            group.world.most_nodes = self.ids;
            self.groups.push(group);
        }
        for range in map.groups() {
            let seated = self.groups[range.group as usize].seats.len() as u64;
            for replica in range.replicas.iter().filter(|it| it.id > seated) {
                new.push((range.group as usize, replica.id, replica.node));
            }
        }
        for (place, id, node) in new {
            self.lend(place).seat(id, node, Stage::Planned);
            self.take_back(place);
            self.arrange(place);
        }
    }

    /// Makes every world match the machines. `main` comes last, since its crash ends a process.
    pub(super) fn arrange_replicas(&mut self) {
        (0..self.places())
            .rev()
            .for_each(|place| self.arrange(place));
    }

    /// The same for one world.
    pub(super) fn arrange(&mut self, place: usize) {
        let machines = std::mem::take(&mut self.machines);
        self.lend(place).follow(&machines);
        self.take_back(place);
        self.machines = machines;
    }
}
