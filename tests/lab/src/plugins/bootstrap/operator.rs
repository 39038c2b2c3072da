//! An operator who upgrades and removes nodes, loses disks and replaces them, on five hosts.
//!
//! In some runs the nodes have explicit IDs and different versions. In the others they have only `--join`
//! and `--expect`. After healing, most disks are lost at once, which must not create a second cluster.

use super::host::{DataDir, Flags, Host};
use super::{Hosts, with_hosts};
use crate::plugins::schedule::{Choice, Picker, Schedule};
use crate::runner::{CheckError, Context, Plugin, Source, Streams};
use raftwerk_kv::{Command, Detail, Transaction};
use raftwerk_node::admission::{Exclusion, FIRST_LEVEL};
use raftwerk_node::node::{Call, MAIN};
use raftwerk_node::{AdminRequest, ReplicaRequest};
use raftwerk_sim::ranges::{Event, MIN_NODES};
use raftwerk_sim::{HostAction, Stream, World};
use raftwerk_wire::client::MemberChange;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::newer::LEVEL;

const HOSTS: u64 = 5;
/// From this ID on, no node is replaced on purpose, because a world has only 31 IDs.
const MAX_ID: u64 = 14;
/// How long the hosts run after most disks are lost, in ticks.
const DISASTER_TICKS: u32 = 200;

/// The operator's random actions, each with its percent chance.
pub fn actions(streams: &mut Streams) -> Schedule {
    fn on_any(pick: &mut Picker, action: HostAction) -> Vec<Event> {
        vec![Event::Host(pick.node(), action)]
    }
    let choices: [Choice; 7] = [
        (40, |pick| on_any(pick, HostAction::WriteAnyFormat)),
        (30, |pick| on_any(pick, HostAction::Promote)),
        (20, |pick| on_any(pick, HostAction::Remove)),
        (30, |pick| on_any(pick, HostAction::EraseDisk)),
        (25, |pick| on_any(pick, HostAction::ReuseId)),
        (10, |pick| on_any(pick, HostAction::Upgrade)),
        (20, |pick| on_any(pick, HostAction::Kill)),
    ];
    Schedule::new(streams, Source::HostActions, &choices, &[])
}

/// Creates the hosts, and repairs the cluster after a disk loss. It must follow
/// [`Bootstrap`](super::Bootstrap) in a profile.
pub struct Operator {
    rng: Stream,
}

impl Operator {
    pub fn new(streams: &mut Streams) -> Operator {
        Operator {
            rng: streams.claim(Source::HostOperator),
        }
    }
}

impl Plugin for Operator {
    fn install(&mut self, cx: &mut Context) {
        let installed = with_hosts(cx, |hosts, _| {
            hosts.has_operator = true;
            // Either all hosts are started without `--id` and ask the cluster for an ID, or all
            // have an explicit `--id` and a random feature level (protocol version).
            let has_ids = hosts.initial_members.len() == MIN_NODES && hosts.chance_percent(65);
            for machine in 1..=HOSTS {
                let (flags, level) = match has_ids {
                    false => (Flags::WithoutId, LEVEL),
                    true if hosts.initial_members.contains(&NodeId(machine)) => {
                        let percent_older = 20;
                        (Flags::InitialMember, hosts.random_level(percent_older))
                    }
                    true => {
                        let percent_older = 60;
                        (Flags::Join, hosts.random_level(percent_older))
                    }
                };
                hosts.add(NodeId(machine), flags, level);
            }
        });
        installed.expect("a world has room for five machines");
    }

    fn tick(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        with_hosts(cx, |hosts, world| {
            if hosts.chance_percent(4) {
                hosts.repair(world);
            }
        })
    }

    /// Upgrades and stops every host with an older version, so that all hosts can join the cluster
    /// when they are started again.
    fn stop(&mut self, cx: &mut Context) {
        for (machine, _) in Vec::from_iter(cx.cluster.nodes()) {
            if cx.perform(Event::Host(machine, HostAction::Upgrade)) {
                cx.perform(Event::Crash(machine));
            }
        }
    }

    /// Erases most disks and restarts the hosts. The checker fails if they bootstrap a second cluster.
    fn finish(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        with_hosts(cx, |hosts, _| hosts.lose_most_disks())?;
        for _ in 0..DISASTER_TICKS {
            with_hosts(cx, Hosts::tick)?;
            for (machine, _) in Vec::from_iter(cx.cluster.nodes()) {
                if self.rng.below(80) == 0 {
                    cx.perform(Event::Start(machine));
                }
            }
            cx.cluster.tick();
        }
        with_hosts(cx, Hosts::tick)?;
        cx.cluster
            .violation()
            .map_or(Ok(()), |violation| Err(violation.into()))
    }
}

/// Sends a membership change to `leader`, and ignores the reply.
pub(super) fn change_members(world: &mut World, leader: NodeId, change: MemberChange) {
    let request = ReplicaRequest::Admin(AdminRequest::Change(change));
    let unused_call_id = 0;
    world.platform_call(leader, unused_call_id, Call::direct(MAIN, request));
}

impl Hosts {
    /// Performs an operator action on node `id`. Returns `None` if it is impossible, or if the
    /// cluster is not expected to survive it.
    pub(super) fn operate(
        &mut self,
        world: &mut World,
        id: NodeId,
        action: HostAction,
    ) -> Option<()> {
        // The arms that `return` act directly. The other arms yield a membership change, which is
        // sent to a leader below.
        let change = match action {
            HostAction::Kill => return self.kill(id).map(drop),
            HostAction::Upgrade if self.host_at(id)?.level < LEVEL => {
                return self.kill(id).map(|host| host.level = LEVEL);
            }
            HostAction::EraseDisk
                if self.can_tolerate_loss(world, id) && self.is_known_to_all(id) =>
            {
                return self.erase(id).map(drop);
            }
            HostAction::EraseDisk if self.may_be_second_voter(id) => {
                self.counters.add("bootstrap.second_voters_spared", 1);
                return None;
            }
            HostAction::WriteAnyFormat => return self.write_in_old_format(world),
            HostAction::Promote if self.lost_id().is_none() => {
                self.promoted.insert(id);
                MemberChange::Promote { id }
            }
            HostAction::Remove if self.can_tolerate_loss(world, id) => MemberChange::Remove { id },
            // The cluster must reject the ID of a removed member.
            HostAction::ReuseId => MemberChange::Add {
                id: *self.checker.removed.last()?,
                url: String::new(),
            },
            _ => return None,
        };
        let leader = self.any_leader(world)?;
        let members = &world.main().raft(leader.0)?.view().membership()?.members;
        // Never remove a voter from a cluster that has no more than the minimum number of voters.
        let is_needed = members.is_voter(id.main_replica()) && members.voters.len() <= MIN_NODES;
        if action == HostAction::Remove && is_needed {
            return None;
        }
        change_members(world, leader, change);
        Some(())
    }

    /// Sends a write that is encoded in one of three older request formats. The leader converts it
    /// to a newer format if all members can read that. Only the format of the log entry matters, so
    /// none of these writes changes a key. Returns `None` if there is no leader.
    fn write_in_old_format(&mut self, world: &mut World) -> Option<()> {
        // The store rejects a put in a session that does not exist.
        let unknown_session = u64::MAX;
        let sequence = 1;
        let put = raftwerk_kv::Request::tagged(unknown_session, sequence, Command::put("x", "1"));
        let command = match self.rng.below(3) {
            // Format 2, which added checksums.
            0 => put.encode(),
            // Format 3, which added a choice of how much detail the result has.
            1 => put.encode_with(Detail::Revisions),
            // Format 4, which added transactions.
            _ => raftwerk_kv::Request::from(Command::Transaction(Transaction::default())).encode(),
        };
        let leader = self.any_leader(world)?;
        let unused_call_id = 0;
        world.platform_call(
            leader,
            unused_call_id,
            Call::direct(MAIN, ReplicaRequest::Write(command.into())),
        );
        Some(())
    }

    /// Picks the feature level (protocol version) of a new host: a random level with a chance of
    /// `percent_older`, and otherwise the current one. Nobody upgrades hosts after the fault phase,
    /// so a host that is added then always gets the current level.
    fn random_level(&mut self, percent_older: u32) -> u8 {
        match self.injects_faults && self.chance_percent(percent_older) {
            true => self.rng.between(FIRST_LEVEL.into(), LEVEL.into()) as u8,
            false => LEVEL,
        }
    }

    /// Finds a node ID whose disk was erased, but that still belongs to a member or a host.
    fn lost_id(&self) -> Option<NodeId> {
        let members = self
            .checker
            .members
            .all()
            .into_iter()
            .map(NodeId::of_main_replica);
        let mut ids = members.chain(self.hosts.values().filter_map(Host::id));
        ids.find(|id| self.checker.lost.contains(id))
    }

    /// Whether the cluster is expected to survive the loss of node `id`.
    ///
    /// A new initial member cannot join until the other initial members have accepted it, so no
    /// node may be lost before all of them have joined. Also, only one disk is lost at a time.
    fn can_tolerate_loss(&self, world: &World, id: NodeId) -> bool {
        let checker = &self.checker;
        let has_joined = |id| checker.active.contains(id) || checker.removed.contains(id);
        self.initial_members.iter().all(has_joined)
            && !self.may_be_second_voter(id)
            && checker.members.contains(id.main_replica())
            && self.lost_id().is_none()
            // The node's replacement will use up another ID.
            && self.last_machine < MAX_ID
            && world.main().has_quorum_without(&[id.0])
    }

    /// Whether node `id` may be about to become the second voter, because its promotion may still
    /// be queued at the leader. Such a node must not be lost: a cluster of two voters needs both
    /// for a quorum.
    fn may_be_second_voter(&self, id: NodeId) -> bool {
        self.checker.members.voters.len() == 1 && self.promoted.contains(&id)
    }

    /// Whether all peers have recorded the disk ID of node `id`. A peer without that record would
    /// not notice if the node came back with an empty disk. Hosts without `--id` need no record,
    /// because such a host comes back under a new ID.
    fn is_known_to_all(&self, id: NodeId) -> bool {
        // A node's ID is also the number of the simulated machine on which its host runs.
        let mut others = self.hosts.values().filter(|host| host.machine != id);
        others.all(|host| host.flags == Flags::WithoutId || host.data.known_disks.contains_key(&id))
    }

    /// Erases a host's disk. The host restarts with the same flags.
    fn erase(&mut self, machine: NodeId) -> Option<&mut Host> {
        self.checker.lost.insert(machine);
        let host = self.kill(machine)?;
        host.data = DataDir::default();
        Some(host)
    }

    /// Performs one repair, as the server's error messages advise. If a removed member has an
    /// explicit `--id`, its host is replaced by one that joins under a new ID. (A host without
    /// `--id` does that by itself.) Otherwise, a member that can never rejoin is removed.
    fn repair(&mut self, world: &mut World) -> Option<()> {
        let lost = self.lost_id();
        let removed = &self.checker.removed;
        let is_replaceable = |host: &&Host| {
            host.flags != Flags::WithoutId
                && removed.contains(&host.machine)
                // While a disk is lost, replace no host but the one that lost it.
                && lost.is_none_or(|id| id == host.machine)
        };
        if let Some(old) = self
            .hosts
            .values()
            .find(is_replaceable)
            .map(|host| host.machine)
        {
            self.hosts.retain(|_, host| host.machine != old);
            let percent_older = 60;
            let level = self.random_level(percent_older);
            self.add(NodeId(self.last_machine + 1), Flags::Join, level);
            return Some(());
        }
        // A new initial member takes part in Raft only after the other initial members have
        // accepted it. If one of those peers has been removed, the member would wait forever, so
        // remove it too.
        let waits_forever = |id: &NodeId| {
            let exclusion = world
                .admission(*id)
                .and_then(|admission| admission.exclusion(String::new));
            matches!(exclusion, Some(Exclusion::Waiting(peers)) if peers.iter().any(|peer| removed.contains(peer)))
        };
        let id = lost.or_else(|| self.initial_members.iter().copied().find(waits_forever))?;
        let leader = self.any_leader(world)?;
        change_members(world, leader, MemberChange::Remove { id });
        Some(())
    }

    /// Stops all hosts and erases most disks, to check that the empty hosts do not bootstrap a
    /// second cluster.
    ///
    /// If the hosts were started without `--id`, all but one host lose their disks. Otherwise, all
    /// but one of the initial members lose their disks, and restart with their original flags.
    fn lose_most_disks(&mut self) {
        let has_ids = self
            .hosts
            .values()
            .any(|host| host.flags != Flags::WithoutId);
        let machines = Vec::from_iter(self.hosts.values().map(|host| host.machine));
        let mut lost = if has_ids {
            self.initial_members.clone()
        } else {
            machines.clone()
        };
        // Spare one random host.
        lost.remove(self.rng.below(lost.len() as u64) as usize);
        for machine in lost {
            if self.erase(machine).is_none() {
                // No host is on this machine, because this initial member was replaced earlier.
                // Bring back a host with the original flags and an empty disk.
                self.add(machine, Flags::InitialMember, LEVEL);
            }
        }
        for machine in machines {
            self.kill(machine);
        }
        // The empty hosts start first, while no running node can tell them about the old cluster.
        self.hosts
            .values_mut()
            .for_each(|host| host.awaits_restart = host.data.identity.is_none());
        self.injects_faults = true;
    }
}
