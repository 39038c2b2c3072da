//! Traffic between processes: forwarded requests, their responses, and leader reports.
//!
//! As over TCP, packets keep their order and are retransmitted across a cut. A loss or a crash
//! breaks the connection. The sender then does not know the outcome, and its request may still
//! arrive much later.

use super::{MAIN_INDEX, World};
use crate::hardware::network::{Content, Endpoint, Envelope, Packet, RequestId, ServedReply};
use crate::world::machine::{Connection, PEER_TIMEOUT};
use crate::world::node::{Caller, MAX_INBOX};
use crate::world::node_events::NodeEvent;
use raftwerk_kv::Store;
use raftwerk_node::forward::{AttemptOutcome, Executor, Pending, RequestError, RetryWindow};
use raftwerk_node::node::{Attempt, AttemptError, AttemptId, AttemptResult, Call, Input};
use raftwerk_wire::client::Problem;
use raftwerk_wire::ids::{NodeId, ReplicaId};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::LeaderReport;
use raftwerk_wire::view::NodeCondition::{Crashed, Up};

/// In tests that migrate keys between Raft groups, at least this share of forwarded requests breaks
/// its connection, so that the steps of a migration often arrive late.
const MIN_BREAKS_PER_MILLION: u32 = 40_000;
/// How late a request may arrive after its connection broke, microseconds.
const MAX_LATE_DELAY: u64 = 3_000_000;
const RETRANSMIT_INTERVAL: u64 = 50_000;
const RETRANSMIT_TIMEOUT: u64 = 10_000_000;
const HEARTBEAT_INTERVAL: u64 = PEER_TIMEOUT / 3;

impl World {
    /// Sends the status of the Raft groups that a machine leads to all other machines. Without
    /// reports, sends a heartbeat if one is due.
    pub(super) fn send_reports(&mut self, from: NodeId, reports: &[LeaderReport]) {
        let is_due = !reports.is_empty() || self.now >= self.machines[from.index()].next_heartbeat;
        let is_sharded = self.main().setup.zones.is_some();
        if !is_due || !is_sharded {
            return;
        }
        self.machines[from.index()].next_heartbeat = self.now + HEARTBEAT_INTERVAL;
        for to in self.machine_ids().filter(|to| *to != from) {
            if self.main_node(to).condition == Up {
                self.send_in_order(from, to, Packet::Reports(reports.to_vec()));
            }
        }
    }

    /// Forwards a request to a peer, connecting first if necessary. The connection may break
    /// instead.
    pub(super) fn forward(&mut self, from: NodeId, attempt: Attempt) {
        let to = attempt.node;
        let is_down = self.main_node(to).condition == Crashed;
        let can_connect = self.main().reaches(from.0, to.0) && self.main().reaches(to.0, from.0);
        // Connections break at the message loss rate. In key migration tests, some break even if
        // no messages are lost.
        let min_break_rate = if self.main().setup.has_migrations {
            MIN_BREAKS_PER_MILLION
        } else {
            0
        };
        let break_rate = self.network.model.loss_per_million.max(min_break_rate);
        let machine = &mut self.machines[from.index()];
        let connection = &mut machine.peers.entry(to).or_default().connection;
        if is_down || (connection.is_none() && !can_connect) {
            return self.fail(from, attempt.id, AttemptOutcome::NotExecuted);
        }
        let connection = connection.get_or_insert_with(|| {
            machine.connections += 1;
            Connection {
                id: machine.connections,
                pending: Pending::default(),
            }
        });
        let id = RequestId {
            sender: from,
            connection: connection.id,
            id: connection.pending.register(attempt.id),
        };
        let packet = Packet::Request(id, attempt.group, attempt.request);
        if !machine.rng.chance(break_rate) {
            return self.send_in_order(from, to, packet);
        }
        // The connection breaks. Three times in four, the request still arrives, possibly much
        // later.
        if machine.rng.below(4) > 0 {
            // Halve the delay up to seven times, so that short delays are much more common.
            let delay = machine.rng.below(MAX_LATE_DELAY) >> machine.rng.below(8);
            self.send_packet(from, to, self.now + delay, packet);
        }
        self.disconnect(from, to);
    }

    /// Delivers a reply to whoever made the request at a machine: a peer that forwarded it, or a
    /// test workload.
    pub(super) fn respond(&mut self, machine: NodeId, caller: Caller, served: ServedReply) {
        match caller {
            Caller::Forwarded(id) => {
                self.send_in_order(machine, id.sender, Packet::Response(id, Ok(served.into())))
            }
            Caller::Workload { group, number, .. } => {
                let events = &mut self.groups[group].checks.node_events;
                events.add(served.replica.0, &served.store, || {
                    NodeEvent::Replied(number, served.reply)
                });
            }
            Caller::Client(_) | Caller::Operator(_) | Caller::Decommission | Caller::Discard => {}
        }
    }

    /// Tells a peer that its forwarded request has failed.
    pub(super) fn reject(
        &mut self,
        machine: NodeId,
        id: RequestId,
        error: RequestError<Box<AttemptError>>,
    ) {
        let result = match error {
            RequestError::Failed(failure) => match *failure {
                // A rejection is passed on as the reply. It needs no replica ID or store.
                AttemptError::Replied(reply) => Ok(Box::new(ServedReply {
                    replica: ReplicaId(0),
                    reply,
                    store: Store::new(),
                })),
                // In these cases no replica has received the request. `Stopped(false)` means that
                // the replica stopped before the request reached it.
                AttemptError::Stopped(false)
                | AttemptError::Retired
                | AttemptError::NotAdmitted
                | AttemptError::LoadingSnapshot => Err(AttemptOutcome::NotExecuted),
                _ => Err(AttemptOutcome::Unknown),
            },
            RequestError::NoLeader | RequestError::NotLeader(_) => Err(AttemptOutcome::NotExecuted),
        };
        self.send_in_order(machine, id.sender, Packet::Response(id, result));
    }

    /// Sends a packet with a random delay, but never ahead of an earlier packet to the same peer.
    fn send_in_order(&mut self, from: NodeId, to: NodeId, packet: Packet) {
        let machine = &mut self.machines[from.index()];
        let model = &self.network.model;
        let last = &mut machine.peers.entry(to).or_default().last_arrival;
        let due = (self.now + machine.rng.within(model.delay_min, model.delay_max)).max(*last);
        *last = due;
        self.send_packet(from, to, due, packet);
    }

    pub(super) fn send_packet(&mut self, from: NodeId, to: NodeId, due: u64, packet: Packet) {
        self.network.send_packet(
            &mut self.queue,
            self.now,
            due,
            (from.0, to.0),
            packet.into(),
        );
    }

    /// Handles a packet that arrives from another machine.
    ///
    /// Forwarded client requests and their responses behave as on a TCP connection. If the link is
    /// cut, they are retransmitted. Otherwise they wait in the inbox for the next iteration of the
    /// receiver's event loop. All other packets are lost on a cut link, and otherwise handled at
    /// once.
    pub(super) fn on_packet(&mut self, envelope: Envelope) {
        let is_blocked = envelope.lost || self.network.blocks(&envelope);
        let (Endpoint::Node(from), Endpoint::Node(to), Content::Packet(packet)) =
            (envelope.from, envelope.to, envelope.content)
        else {
            unreachable!("packets travel between machines")
        };
        let [from, to] = [from, to].map(NodeId);
        let condition = self.main_node(to).condition;
        if is_blocked {
            if packet.is_forwarding()
                && condition != Crashed
                && self.now < envelope.sent + RETRANSMIT_TIMEOUT
            {
                // Retransmit, as TCP would.
                self.network.send_packet(
                    &mut self.queue,
                    envelope.sent,
                    self.now + RETRANSMIT_INTERVAL,
                    (from.0, to.0),
                    packet,
                );
            }
        } else if packet.is_forwarding() {
            let inbox = &mut self.machines[to.index()].inbox;
            if condition != Crashed && inbox.len() < MAX_INBOX {
                inbox.push((from, *packet));
            }
        } else if condition == Up {
            self.receive(from, to, *packet);
        }
        self.schedule_process(to);
    }

    /// Passes a packet to a machine's process. Returns `None` if the process or connection is gone.
    pub(super) fn receive(&mut self, from: NodeId, to: NodeId, packet: Packet) -> Option<()> {
        let now = self.main_node(to).time(self.now);
        let machine = &mut self.machines[to.index()];
        match packet {
            Packet::Reports(reports) => {
                machine.peers.entry(from).or_default().reachable_until = self.now + PEER_TIMEOUT;
                machine
                    .process_mut()?
                    .handle(now, Input::Reports(from, reports));
            }
            Packet::Request(id, group, request) => {
                // A forwarded request is never forwarded again.
                let mut call = Call::new(group, request, RetryWindow::Short);
                call.policy.executor = Executor::LocalLeader;
                machine
                    .process_mut()?
                    .handle(now, Input::Call(call, Caller::Forwarded(id)));
            }
            Packet::Response(id, result) => {
                // Ignore a response from an earlier connection, whose attempts have already failed.
                let connection = machine.peers.get_mut(&from)?.connection.as_mut();
                let connection = connection.filter(|connection| connection.id == id.connection)?;
                let attempt = connection.pending.take(id.id)?;
                match result {
                    Ok(served) => {
                        // The process returns the original caller only if the reply is final.
                        let caller = machine
                            .process_mut()?
                            .complete(attempt, AttemptResult::Replied(&served.reply))?;
                        self.respond(to, caller, *served);
                    }
                    Err(outcome) => self.fail(to, attempt, outcome),
                }
            }
        }
        Some(())
    }

    /// Breaks the connection over which one machine forwards to another.
    pub(super) fn disconnect(&mut self, from: NodeId, to: NodeId) {
        let peer = self.machines[from.index()].peers.get_mut(&to);
        if let Some(mut connection) = peer.and_then(|peer| peer.connection.take()) {
            connection
                .pending
                .drain()
                .for_each(|attempt| self.fail(from, attempt, AttemptOutcome::Unknown));
        }
    }

    /// Tells a process that its forwarding attempt has failed.
    fn fail(&mut self, machine: NodeId, attempt: AttemptId, outcome: AttemptOutcome) {
        let kind = match outcome {
            AttemptOutcome::Unknown => ErrorKind::OutcomeUnknown,
            _ => ErrorKind::NoLeader,
        };
        if let Some(process) = self.process(machine) {
            process.complete(
                attempt,
                AttemptResult::Failed(outcome, Problem::new(kind, "no response")),
            );
            self.wake(machine);
        }
    }

    /// Whether a forwarded request or its response is on a working link.
    pub(crate) fn is_forwarding(&self) -> bool {
        self.network
            .in_flight(MAIN_INDEX)
            .into_iter()
            .any(|envelope| {
                matches!(&envelope.content, Content::Packet(packet) if packet.is_forwarding())
                    && !self.network.blocks(envelope)
            })
    }
}
