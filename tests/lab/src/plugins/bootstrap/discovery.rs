//! How a host gets its cluster and ID: it polls all other hosts in rounds, and [`Discovery`] decides.

use super::host::{Flags, Process};
use super::operator::change_members;
use super::{HostId, Hosts};
use raftwerk_core::{ClusterId, ReadPath};
use raftwerk_kv::CommandResult;
use raftwerk_node::admission::UnassignedNode;
use raftwerk_node::admission::joining::{
    Assignment, Discovery, DiscoveryRound, JoinDecision, check_id, has_removed, is_committed,
};
use raftwerk_node::forward::RetryWindow;
use raftwerk_node::members::MembershipError;
use raftwerk_node::node::{Call, MAIN};
use raftwerk_node::settings::Settings;
use raftwerk_node::{AdminOutcome, ReadSubject, ReplicaRequest, Reply, WriteOutcome};
use raftwerk_sim::World;
use raftwerk_wire::client::{MemberChange, MemberStatus, Status};
use raftwerk_wire::ids::NodeId;
use std::collections::BTreeMap;

/// Timeouts, in microseconds.
const ROUND_TIMEOUT: u64 = 250_000;
const RESERVATION_TIMEOUT: u64 = 2_000_000;

/// HTTP requests and responses. Except in `Add`, the first number is a request ID, which the
/// response repeats. A host that is looking for a cluster uses the ID of its current [`Round`].
#[derive(Clone)]
pub enum Message {
    GetStatus(u64),
    /// The response to `GetStatus` from a cluster member.
    Member(u64, Box<Status>),
    /// The response to `GetStatus` from a node that has no ID yet.
    Unassigned(u64, UnassignedNode),
    ReserveId(u64),
    /// The response to `ReserveId`; `None` if the reservation failed.
    Reserved(u64, Option<Assignment>),
    /// Add the node with this ID as a learner.
    Add(NodeId),
}

/// One round of status requests, and the responses so far.
pub struct Round {
    id: u64,
    deadline: u64,
    members: BTreeMap<HostId, Status>,
    unassigned: BTreeMap<HostId, UnassignedNode>,
    /// The member that was asked for an ID.
    id_provider: Option<HostId>,
}

impl Round {
    pub fn new(id: u64, now: u64) -> Round {
        Round {
            id,
            deadline: now + ROUND_TIMEOUT,
            members: BTreeMap::new(),
            unassigned: BTreeMap::new(),
            id_provider: None,
        }
    }
}

/// The state of an ID reservation, at the member that serves it.
pub enum Reservation {
    Reading,
    Writing(Assignment),
    Done(Option<Assignment>),
}

impl Hosts {
    /// The host's current round, if it is discovering.
    fn round(&mut self, host_id: HostId) -> Option<&mut Round> {
        match &mut self.hosts.get_mut(&host_id)?.process {
            Process::Discovering(round) => Some(round),
            _ => None,
        }
    }

    /// The host's discovery state machine, rebuilt from its data directory.
    fn discovery(&self, host_id: HostId) -> Option<Discovery> {
        Some(Discovery {
            state: self.hosts.get(&host_id)?.data.join_state.clone()?,
            expect: Some(self.initial_members.len() as u8),
            ..Discovery::default()
        })
    }

    /// Advances a host's discovery: its search for a cluster and a node ID. In each round, the host asks
    /// all other hosts for their status. It may then ask one member, the `id_provider`, for an ID.
    pub(super) fn discover(&mut self, world: &mut World, host_id: HostId) -> Option<()> {
        // Stop here unless the host is still discovering.
        self.round(host_id)?;
        let mut unresponsive =
            Vec::from_iter(self.hosts.keys().copied().filter(|other| *other != host_id));
        let next_round = Round::new(self.rng.bits(), world.now());
        let round = self.round(host_id)?;
        unresponsive.retain(|other| {
            !round.members.contains_key(other) && !round.unassigned.contains_key(other)
        });
        let round_id = round.id;
        let is_open = world.now() < round.deadline;
        // Until the round's deadline, repeat the requests that have no response yet.
        match round.id_provider {
            Some(member) if is_open => {
                self.send(world, host_id, member, Message::ReserveId(round_id))
            }
            // The request for an ID has failed or timed out, so start over.
            Some(_) => *round = next_round,
            None if is_open && !unresponsive.is_empty() => {
                unresponsive
                    .into_iter()
                    .for_each(|to| self.send(world, host_id, to, Message::GetStatus(round_id)));
            }
            None => {
                // All hosts have responded, or the deadline has passed.
                let finished = std::mem::replace(round, next_round);
                self.decide(host_id, finished, &unresponsive);
            }
        }
        Some(())
    }

    /// Acts on a finished round: waits, records a bootstrap plan, takes an ID, or requests one.
    fn decide(&mut self, host_id: HostId, round: Round, unresponsive: &[HostId]) -> Option<()> {
        let machine = self.hosts[&host_id].machine;
        let flags = self.hosts[&host_id].flags;
        let (member_hosts, members): (Vec<HostId>, Vec<Status>) = round.members.into_iter().unzip();
        // A host with an explicit ID only needs the cluster identity, from any member.
        if flags == Flags::Join {
            let status = members.get(self.rng.below(members.len().max(1) as u64) as usize)?;
            // The simulated hosts have no URLs, so the URL to check is empty.
            check_id(machine, "", status).ok()?;
            return self.assign(host_id, Assignment::new(machine, status));
        }
        let responses = DiscoveryRound {
            members,
            unassigned: round.unassigned.into_values().collect(),
            unreachable: unresponsive
                .iter()
                .map(|host_id| format!("{host_id:?}"))
                .collect(),
        };
        let mut discovery = self.discovery(host_id)?;
        match discovery.decide(&responses, ClusterId(self.rng.bits().into())) {
            JoinDecision::Wait(_) | JoinDecision::Refuse(_) => Some(()),
            JoinDecision::Plan(plan, _) => {
                discovery.state.plan = plan;
                self.persist(machine, |data| data.join_state = Some(discovery.state))
            }
            JoinDecision::Start(assignment) => self.assign(host_id, assignment),
            JoinDecision::RequestId(candidates) => {
                let member =
                    member_hosts[candidates[self.rng.below(candidates.len() as u64) as usize]];
                let round = self.round(host_id)?;
                round.id_provider = Some(member);
                round.deadline += RESERVATION_TIMEOUT;
                Some(())
            }
        }
    }

    /// Stores a host's node ID in its data directory. The simulator numbers its machines by node
    /// ID, so the host then moves to the machine with that number.
    fn assign(&mut self, host_id: HostId, assignment: Assignment) -> Option<()> {
        let from = self.hosts[&host_id].machine;
        let id = assignment.id;
        let mut record = self.discovery(host_id)?.state;
        record.assignment = Some(assignment);
        self.persist(from, |data| data.join_state = Some(record));
        // Restart the process, so that it runs a node with the new ID. `persist` may have simulated
        // a crash before the write. So read the assignment back from the data directory, and stop
        // if it is missing.
        let assignment = self
            .kill(from)?
            .data
            .join_state
            .as_ref()?
            .assignment
            .clone()?;
        if self.hosts[&host_id].flags == Flags::WithoutId
            && !self.checker.on_assignment(&assignment)
        {
            // The checker has recorded a violation. Drop the host, whose ID may be in use.
            self.hosts.remove(&host_id)?;
            return Some(());
        }
        // Move the host to machine `id`. A host without an ID waits on any free machine, and may be
        // on that one. In that case the two hosts swap machines.
        if let Some(waiting) = self.host_at(id) {
            waiting.machine = from;
        }
        self.hosts.get_mut(&host_id)?.machine = id;
        self.last_machine = self.last_machine.max(id.0);
        // Each new cluster assigns ID 1 exactly once.
        self.counters
            .add("bootstrap.clusters_created", (id == NodeId(1)).into());
        Some(())
    }

    /// Handles a discovery request or response at the host `to`, and sends any response to `from`. A
    /// host that runs a node responds as a cluster member. A host that is still discovering only
    /// reports that it has no ID.
    pub(super) fn on_discovery(
        &mut self,
        world: &mut World,
        from: HostId,
        to: HostId,
        message: &Message,
    ) -> Option<()> {
        let host = self.hosts.get_mut(&to)?;
        let machine = host.machine;
        // The incarnation identifies the running node process. It is `None` if the host runs no node.
        let running_incarnation = host.node().map(|node| node.incarnation);
        let response = match (message.clone(), running_incarnation) {
            (Message::GetStatus(request_id), Some(_)) => {
                Message::Member(request_id, self.status(world, machine)?.into())
            }
            (Message::GetStatus(request_id), None) => {
                // A host whose process is down does not respond.
                self.round(to)?;
                Message::Unassigned(request_id, self.discovery(to)?.published_state())
            }
            (Message::ReserveId(request_id), Some(_)) => {
                self.reserve_id(world, machine, request_id)?
            }
            (Message::Add(id), Some(_)) => {
                change_members(
                    world,
                    machine,
                    MemberChange::Add {
                        id,
                        url: String::new(),
                    },
                );
                return Some(());
            }
            // A running node requests a member's status only to learn whether it was removed. It uses
            // its incarnation as the request ID, so that it can ignore responses to an earlier process.
            (Message::Member(request_id, status), Some(incarnation)) => {
                // `is_committed(before, now)` tests whether `now.commit` has reached `before.last`.
                // Passing one status twice thus tests that the member has no uncommitted entries,
                // which could still add this node.
                let has_committed_whole_log = is_committed(&status, &status);
                let is_removed = request_id == incarnation
                    && has_removed(&status, machine)
                    && has_committed_whole_log;
                if is_removed {
                    return self.start_over(machine);
                }
                return None;
            }
            (response, _) => return self.on_response(from, to, response),
        };
        self.send(world, to, from, response);
        Some(())
    }

    /// Adds a response to the host's current round. Responses to earlier rounds are ignored.
    fn on_response(&mut self, from: HostId, to: HostId, response: Message) -> Option<()> {
        let round = self.round(to)?;
        match response {
            Message::Member(request_id, status) if request_id == round.id => {
                drop(round.members.insert(from, *status))
            }
            Message::Unassigned(request_id, node) if request_id == round.id => {
                drop(round.unassigned.insert(from, node))
            }
            Message::Reserved(request_id, Some(assignment)) if request_id == round.id => {
                self.assign(to, assignment)?
            }
            // The reservation failed, so end the round at once.
            Message::Reserved(request_id, None) if request_id == round.id => round.deadline = 0,
            _ => {}
        }
        Some(())
    }

    /// A node's response to `GET /v1/cluster`, with only the fields that a joining node reads.
    fn status(&mut self, world: &mut World, id: NodeId) -> Option<Status> {
        let identity = self.host_at(id)?.data.identity.as_ref()?;
        let used_ids = world.member_registry(id).used_ids.0.clone();
        let view = world.main().raft(id.0)?.view();
        let members = view
            .membership()
            .into_iter()
            .flat_map(|membership| membership.members.all());
        Some(Status {
            cluster: identity.cluster.to_string(),
            node: id,
            term: view.term().0,
            leader: view.leader().map(NodeId::of_main_replica),
            last: view.last().index.0,
            commit: view.commit().0,
            members: members
                .map(|node| MemberStatus {
                    id: NodeId::of_main_replica(node),
                    ..MemberStatus::default()
                })
                .collect(),
            initial_members: identity.initial_members.clone(),
            used_ids,
            ..Status::default()
        })
    }

    /// Simulates `POST /v1/cluster/ids`, which reserves a node ID with a linearizable read and then
    /// a compare-and-swap of the settings. The requester keeps sending the same `request_id`,
    /// and gets no response until both have completed.
    fn reserve_id(
        &mut self,
        world: &mut World,
        machine: NodeId,
        request_id: u64,
    ) -> Option<Message> {
        let reservation = self.reservations.entry(request_id).or_insert_with(|| {
            let path = Some(ReadPath::Follower);
            let subject = ReadSubject::Store;
            world.platform_call(
                machine,
                request_id,
                Call::new(
                    MAIN,
                    ReplicaRequest::Read { path, subject },
                    RetryWindow::Short,
                ),
            );
            Reservation::Reading
        });
        match reservation {
            Reservation::Done(assignment) => {
                Some(Message::Reserved(request_id, assignment.clone()))
            }
            _ => None,
        }
    }

    /// Advances an ID reservation when the node completes its read or write.
    pub(super) fn on_reply(
        &mut self,
        world: &mut World,
        machine: NodeId,
        request_id: u64,
        reply: &Reply,
    ) -> Option<()> {
        if let Reply::Admin(AdminOutcome::Invalid(MembershipError::UsedId(_))) = reply {
            self.counters.add("bootstrap.used_ids_rejected", 1);
        }
        let next = match (self.reservations.remove(&request_id)?, reply) {
            // The linearizable read has completed, so this node's copy of the cluster settings is
            // current. Pick an unused node ID, and propose new settings that reserve it.
            (Reservation::Reading, Reply::Read(Ok(_))) => {
                let status = self.status(world, machine)?;
                let mut settings = Settings::of(world.main().store(machine.0)?);
                let members = status.members.iter().map(|member| member.id);
                let id =
                    settings.reserve_id(world.member_registry(machine).used_ids.clone(), members);
                let command = settings.to_command();
                let write =
                    ReplicaRequest::Write(raftwerk_kv::Request::from(command).encode().into());
                world.platform_call(
                    machine,
                    request_id,
                    Call::new(MAIN, write, RetryWindow::Short),
                );
                Reservation::Writing(Assignment::new(id, &status))
            }
            // The write is a compare-and-swap. It succeeds only if no other request has changed the
            // settings since the read.
            (Reservation::Writing(assignment), Reply::Write(WriteOutcome::Applied(write)))
                if matches!(
                    write.result,
                    CommandResult::Compared {
                        succeeded: true,
                        ..
                    }
                ) =>
            {
                self.counters.add("bootstrap.ids_reserved", 1);
                Reservation::Done(Some(assignment))
            }
            _ => Reservation::Done(None),
        };
        self.reservations.insert(request_id, next);
        Some(())
    }
}
