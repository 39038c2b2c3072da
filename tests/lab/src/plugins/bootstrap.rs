//! Starts every machine with an empty disk. Nodes discover each other, bootstrap or join the cluster, and
//! complete peer handshakes by the rules of `raftwerk_node::admission`, over the world's network.
//!
//! The world numbers its machines by node ID. A *host* is a computer whose ID may be unknown or change. It
//! waits on any free machine, and moves to the right one when it gets an ID. Hosts know each other's addresses.
//!
//! | file        | content                                               |
//! |-------------|-------------------------------------------------------|
//! | `host`      | a host's flags, data directory and process            |
//! | `discovery` | how a host gets its cluster and ID                    |
//! | `handshake` | connections between running nodes                     |
//! | `operator`  | upgrades, removals, lost disks and their replacement  |
//! | `checker`   | the invariants of bootstrap and membership            |
//! | `site`      | `--bootstrap`, addresses, copies and second clusters  |

mod checker;
mod discovery;
mod handshake;
mod host;
pub mod operator;
pub mod site;

use crate::runner::{CheckError, Context, Counters, Plugin, Source, Streams};
use checker::Checker;
use host::{Flags, Host, Process};
use raftwerk_core::Message;
use raftwerk_node::Reply;
use raftwerk_node::node::NodeConfig;
use raftwerk_sim::ranges::Event;
use raftwerk_sim::{HostAction, Platform, Stream, World};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::newer::LEVEL as CURRENT_FEATURE_LEVEL;
use raftwerk_wire::view::NodeCondition::Frozen;
use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

/// Installs [`Hosts`] as the world's platform, and keeps the run going until every host has joined.
pub struct Bootstrap {
    have_all_joined: bool,
    rng: Stream,
}

impl Bootstrap {
    pub fn new(streams: &mut Streams) -> Bootstrap {
        Bootstrap {
            have_all_joined: false,
            rng: streams.claim(Source::Bootstrap),
        }
    }
}

impl Plugin for Bootstrap {
    fn install(&mut self, cx: &mut Context) {
        let hosts = Hosts::new(self.rng, cx.cluster.nodes().count() as u64);
        cx.cluster.install(Box::new(hosts));
        cx.cluster.delegate_membership();
    }

    fn tick(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        with_hosts(cx, Hosts::tick)?;
        self.have_all_joined = cx
            .cluster
            .with_platform(|hosts: &mut Hosts, world| hosts.have_all_joined(world));
        Ok(())
    }

    fn stop(&mut self, cx: &mut Context) {
        cx.cluster.with_platform(|hosts: &mut Hosts, _| {
            hosts.injects_faults = false;
            hosts
                .hosts
                .values_mut()
                .for_each(|host| host.awaits_restart = false);
        });
    }

    fn is_idle(&self, _: &Context) -> bool {
        self.have_all_joined
    }

    fn finish(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        self.tick(cx)
    }
}

/// Runs `work` on the hosts, and then adds, stops and starts the simulator's machines to match.
/// The hosts cannot do that themselves, because they run inside the simulator's callbacks.
fn with_hosts(
    cx: &mut Context,
    work: impl FnOnce(&mut Hosts, &mut World),
) -> Result<(), CheckError> {
    let (occupied, events) = cx.cluster.with_platform(|hosts: &mut Hosts, world| {
        work(hosts, world);
        (
            Vec::from_iter(hosts.hosts.values().map(|host| host.machine)),
            std::mem::take(&mut hosts.events),
        )
    });
    cx.cluster.set_machines(&occupied)?;
    for event in events {
        cx.perform(event);
    }
    let (counters, violation) = cx.cluster.with_platform(|hosts: &mut Hosts, _| {
        (
            std::mem::take(&mut hosts.counters),
            hosts.checker.violation.take(),
        )
    });
    counters
        .iter()
        .for_each(|(name, count)| cx.count(name, count));
    violation.map_or(Ok(()), |message| Err(message.into()))
}

/// Identifies a host: a simulated computer whose node ID may be unknown or change. The simulator
/// numbers its machines by node ID, so a host moves to another machine when it gets an ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct HostId(u64);

/// All hosts and their connections. The simulator calls it through the [`Platform`] hooks.
struct Hosts {
    hosts: BTreeMap<HostId, Host>,
    /// The highest machine that a host has occupied. A higher one is a new host.
    last_machine: u64,
    initial_members: Vec<NodeId>,
    /// Whether the run has an [`operator::Operator`], which upgrades hosts, erases their disks, and
    /// replaces the hosts of removed members.
    has_operator: bool,
    /// The nodes that the operator has asked to promote.
    promoted: BTreeSet<NodeId>,
    /// True during the fault phase and the final disk-loss check. A process may then crash when it
    /// writes to its data directory, and a new host may get an older version.
    injects_faults: bool,
    /// When each open connection was established, by (dialer, acceptor).
    connections: BTreeMap<(NodeId, NodeId), u64>,
    /// The requests for a node ID that members are serving, by request ID.
    reservations: BTreeMap<u64, discovery::Reservation>,
    /// Crashes and starts for [`with_hosts`] to perform.
    events: Vec<Event>,
    checker: Checker,
    counters: Counters,
    rng: Stream,
}

impl Hosts {
    fn new(rng: Stream, initial_members: u64) -> Hosts {
        Hosts {
            hosts: BTreeMap::new(),
            last_machine: 0,
            initial_members: (1..=initial_members).map(NodeId).collect(),
            has_operator: false,
            promoted: BTreeSet::new(),
            injects_faults: true,
            connections: BTreeMap::new(),
            reservations: BTreeMap::new(),
            events: Vec::new(),
            checker: Checker::default(),
            counters: Counters::default(),
            rng,
        }
    }

    /// Adds a host on a machine. `level` is the feature level (protocol version) of its binary.
    fn add(&mut self, machine: NodeId, flags: Flags, level: u8) {
        self.last_machine = self.last_machine.max(machine.0);
        self.hosts
            .insert(HostId(self.rng.bits()), Host::new(machine, flags, level));
    }

    fn host_id_at(&self, machine: NodeId) -> Option<HostId> {
        let found = self.hosts.iter().find(|(_, host)| host.machine == machine);
        found.map(|(host_id, _)| *host_id)
    }

    fn host_at(&mut self, machine: NodeId) -> Option<&mut Host> {
        self.hosts.values_mut().find(|host| host.machine == machine)
    }

    fn chance_percent(&mut self, chance: u32) -> bool {
        self.rng.chance(chance * 10_000)
    }

    /// Kills a host's process. Its connections close at once, and the world crashes its machine in
    /// the next tick.
    fn kill(&mut self, machine: NodeId) -> Option<&mut Host> {
        self.connections
            .retain(|(from, to), _| *from != machine && *to != machine);
        let host = self.host_at(machine)?;
        host.process = Process::Down;
        host.awaits_restart = true;
        Some(host)
    }

    /// Updates a host's data directory. Returns `None` if the process crashes just before or after that.
    fn persist(&mut self, machine: NodeId, write: impl FnOnce(&mut host::DataDir)) -> Option<()> {
        // Runs with an operator concentrate on joining the cluster, so they crash here more often.
        let crash_percent = if self.has_operator { 16 } else { 4 };
        let crashes = self.injects_faults && self.chance_percent(crash_percent);
        // Half of the crashes happen after the write, and half before it.
        if !crashes || self.chance_percent(50) {
            write(&mut self.host_at(machine)?.data);
        }
        self.counters
            .add("bootstrap.crashes_at_writes", crashes.into());
        if crashes {
            self.kill(machine);
        }
        (!crashes).then_some(())
    }

    /// Advances each host's search for a cluster and a node ID. Then queues a crash for each
    /// machine whose process has exited, and sometimes a restart.
    fn tick(&mut self, world: &mut World) {
        // Without an operator to reuse them, the hosts of removed members disappear.
        if !self.has_operator {
            let removed = &self.checker.removed;
            self.hosts
                .retain(|_, host| host.id().is_none_or(|id| !removed.contains(&id)));
        }
        for host_id in Vec::from_iter(self.hosts.keys().copied()) {
            self.discover(world, host_id);
        }
        for host in self
            .hosts
            .values()
            .filter(|host| matches!(host.process, Process::Down))
        {
            self.events.push(Event::Crash(host.machine));
            if host.awaits_restart && self.rng.below(4) == 0 {
                self.events.push(Event::Start(host.machine));
            }
        }
    }

    /// Whether every host is an admitted member, and all pairs are connected.
    fn have_all_joined(&self, world: &World) -> bool {
        let members = &self.checker.members;
        let count = self.hosts.len();
        let has_joined = |host: &Host| {
            members.contains(host.machine.main_replica())
                && world
                    .admission(host.machine)
                    .is_some_and(|admission| admission.is_participating())
        };
        self.connections.len() == count * (count - 1)
            && self.hosts.values().all(has_joined)
            && members.all().len() == count
    }

    /// Sends a discovery message over the simulated network.
    fn send(&self, world: &mut World, from: HostId, to: HostId, message: discovery::Message) {
        // The machine of a host that has just got its ID may not exist yet.
        if let (Some(sender), Some(receiver)) = (self.hosts.get(&from), self.hosts.get(&to))
            && world.main().node_status(receiver.machine.0).is_some()
        {
            world.send(
                sender.machine,
                receiver.machine,
                Rc::new((from, to, message)),
            );
        }
    }
}

/// Hooks that the simulator calls for each machine. `accepts` returns whether to deliver a message,
/// and `act` whether the action was performed. The other hooks return true to let the machine's
/// process continue, or false to make it exit.
impl Platform for Hosts {
    fn start_process(
        &mut self,
        world: &mut World,
        machine: NodeId,
        options: &mut NodeConfig,
    ) -> bool {
        // A machine that no host has occupied yet is a new host, which must discover its node ID.
        if machine > NodeId(self.last_machine) {
            self.add(machine, Flags::WithoutId, CURRENT_FEATURE_LEVEL);
        }
        self.start(world, machine, options).is_some()
    }

    fn before_sync(&mut self, world: &mut World, machine: NodeId) -> bool {
        if let Some(host) = self.host_at(machine) {
            host.update_required_feature_level(world);
        }
        true
    }

    fn after_event(&mut self, world: &mut World, machine: NodeId) -> bool {
        self.checker.follow_members(world, &mut self.counters);
        self.run_node(world, machine).is_some()
    }

    fn before_crash(&mut self, world: &mut World, machine: NodeId) {
        self.connections
            .retain(|(from, to), _| *from != machine && *to != machine);
        if let Some(host) = self.host_at(machine) {
            // The node's unsynced entries may survive the crash, so record the feature level
            // that is needed to read them.
            host.update_required_feature_level(world);
            if matches!(host.process, Process::Running(_)) {
                host.process = Process::Down;
            }
        }
    }

    fn accepts(
        &mut self,
        world: &mut World,
        from: NodeId,
        to: NodeId,
        sent_at: u64,
        raft: Option<&Message>,
    ) -> bool {
        // A message that was sent before this connection opened was lost with the previous one.
        let is_connected = self
            .connections
            .get(&(from, to))
            .is_some_and(|since| *since <= sent_at);
        is_connected && self.deliver(world, from, to, raft).is_some()
    }

    fn receive(&mut self, world: &mut World, from: NodeId, to: NodeId, message: &dyn Any) -> bool {
        // A paused process drops the message, but does not exit.
        if matches!(world.main().node_status(to.0), Some((.., Frozen))) {
            return true;
        }
        if let Some(message) = message.downcast_ref() {
            self.on_handshake(world, from, to, message);
        } else if let Some((sender, receiver, message)) =
            message.downcast_ref::<(HostId, HostId, discovery::Message)>()
        {
            self.on_discovery(world, *sender, *receiver, message);
        }
        true
    }

    fn reply(&mut self, world: &mut World, machine: NodeId, request_id: u64, reply: &Reply) {
        self.on_reply(world, machine, request_id, reply);
    }

    fn act(&mut self, world: &mut World, machine: NodeId, action: HostAction) -> bool {
        self.has_operator && self.operate(world, machine, action).is_some()
    }
}
