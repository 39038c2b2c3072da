//! Translates between simulated clients and the replica, and reports the replica's activity to the
//! checks.

use super::{ApplyLimiter, NodeMut, NodeRef};
use crate::hardware::network::{
    ClientRequest, Reply, ReplyBody, RequestBody, RequestId, ServedReply,
};
use crate::world::checks::{Check, Checks, TicketKind};
use crate::world::node_events::{HostState, NodeEvent};
use raftwerk_core::{LogId, Payload, Raft, Refusal, Ticket, Time};
use raftwerk_kv::{CommandResult, DecodedEntry, Store};
use raftwerk_node::node::{self, Call, Input, Recipient, ReplicaOutput, ReplicaWork};
use raftwerk_node::watches::OpenWatches;
use raftwerk_node::{self as runtime, Accepted, Host, ReadError, Replica};
use raftwerk_node::{ReadSubject, ReplicaRequest, RequestState, WriteOutcome};
use raftwerk_wire::ids::{GroupId, ReplicaId};
use raftwerk_wire::view::NodeCondition;
use std::hash::{Hash, Hasher};
use std::ops::DerefMut;

/// Maximum number of pending client attempts per node. More are rejected as overload.
const MAX_WAITING: usize = 1_024;

/// The timestamp with which the simulator applies every entry.
pub(super) const NO_TIMESTAMP: u64 = 0;

/// A client attempt that is waiting for its reply.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Attempt {
    client: u64,
    attempt: u64,
    /// The key, for reads.
    key: Option<Payload>,
}

/// The recipient of a node's reply.
#[derive(Clone, Debug)]
pub(crate) enum Caller {
    Client(Attempt),
    /// A request from a test workload in `raftwerk-lab`. It has the index of the Raft group, the
    /// workload's request ID, and the deadline in the node's local time.
    Workload {
        group: usize,
        number: u64,
        until: Time,
    },
    /// A peer that has forwarded this request.
    Forwarded(RequestId),
    /// A request with this ID from the simulated operator of a sharded cluster.
    Operator(u64),
    /// A decommission request.
    Decommission,
    /// No recipient: the replies to admin requests are discarded.
    Discard,
}

impl node::Caller for Caller {
    fn is_abandoned(&self, now: Time) -> bool {
        matches!(self, Caller::Workload { until, .. } if now >= *until)
    }
}

/// The server's node and replica types.
pub(crate) type Process = runtime::Node<Caller>;
pub(crate) type SimReplica = Replica<Recipient>;

/// The callbacks that a replica makes to its environment. This implementation reports what the
/// replica does to the invariant checks.
pub(crate) struct CheckedHost<'a> {
    node: u64,
    /// The group of the replica in its process.
    pub group: GroupId,
    disk_full: bool,
    /// `None` unless the node runs with the real server's options.
    host_state: &'a mut Option<Box<HostState>>,
    pub checks: &'a mut Checks,
}

impl CheckedHost<'_> {
    pub fn apply_limiter(&mut self) -> Option<&mut ApplyLimiter> {
        self.host_state.as_mut()?.apply_limiter.as_mut()
    }
}

impl Host for CheckedHost<'_> {
    /// Identifies the client that reads from a watch.
    type Reader = usize;

    fn is_disk_full(&self) -> bool {
        self.disk_full
    }

    /// The core has accepted a request and identifies it by `ticket`. The checks verify that it
    /// reports exactly one outcome for that ticket.
    fn accepted(&mut self, raft: &Raft, ticket: Ticket, accepted: Accepted) {
        let kind = match accepted {
            Accepted::Write | Accepted::Leases | Accepted::Compaction(_) => {
                TicketKind::Entry(raft.view().last())
            }
            Accepted::Read => TicketKind::Read,
            Accepted::Transfer => TicketKind::Transfer,
            Accepted::Change => TicketKind::Change,
        };
        // These requests add to the log, which a leader must not allow during a leadership transfer
        // or beyond its limit on uncommitted bytes. `on_accepted` checks both.
        if matches!(kind, TicketKind::Entry(_) | TicketKind::Change) {
            self.checks.on_accepted(raft);
        }
        self.checks.on_ticket_opened(self.node, ticket, kind);
    }

    fn watches(&mut self) -> Option<impl DerefMut<Target = OpenWatches<usize>>> {
        Some(&mut self.host_state.as_mut()?.watches)
    }

    /// Notes that a watch has new events. `reader` identifies the client that reads from it.
    fn wake(&mut self, reader: usize) {
        if let Some(state) = self.host_state.as_mut() {
            state.woken.push(reader);
        }
    }

    fn can_execute(
        &mut self,
        store: &Store,
        index: u64,
        _: &Payload,
        entry: &DecodedEntry,
    ) -> bool {
        let apply_limiter = self.apply_limiter();
        apply_limiter.is_none_or(|apply_limiter| apply_limiter.can_execute(store, index, entry))
    }

    fn execute(&mut self, store: &mut Store, index: u64, entry: DecodedEntry) -> CommandResult {
        match self.apply_limiter() {
            Some(apply_limiter) => apply_limiter.execute(store, index, entry),
            None => store.apply_decoded(index, NO_TIMESTAMP, entry),
        }
    }

    /// Passes each applied command to the checks, which compare its result with those of the other
    /// nodes and of a reference store.
    fn applied(&mut self, store: &Store, command: &[u8], response: &CommandResult) {
        if let Some(work) = self
            .apply_limiter()
            .and_then(|apply_limiter| apply_limiter.work_if_over_budget())
        {
            let detail = format!("S{} touches {work} keys in one turn", self.node);
            self.checks.fail(Check::ApplyLimit, detail);
        }
        let index = store.applied();
        let digest = store.digest();
        self.checks
            .on_apply(self.node, index, digest, command, response);
        // The reference store cannot compute the effect of importing keys, or of a step in moving
        // keys between Raft groups (`Staged`). So it copies the real store's new state.
        if matches!(
            response,
            CommandResult::Staged { .. } | CommandResult::Imported { .. }
        ) {
            self.checks.on_migration(store);
        }
        let applied = || NodeEvent::Applied(command.into(), response.clone());
        self.checks.node_events.add(self.node, store, applied);
    }
}

impl NodeMut<'_> {
    /// The machine's server process, and the callbacks to pass to it when it runs this replica.
    /// `None` while the replica is crashed.
    pub fn process_and_host(&mut self) -> Option<(&mut Process, CheckedHost<'_>)> {
        let is_running = self.condition != NodeCondition::Crashed;
        let host = CheckedHost {
            node: self.id,
            group: self.group,
            disk_full: self.disk.is_nearly_full(),
            host_state: &mut self.node.host_state,
            checks: self.checks,
        };
        let process = self.machine.process.as_mut().filter(|_| is_running)?;
        Some((std::rc::Rc::make_mut(process), host))
    }

    /// Passes a client's request to the replica. Returns the reply if no wait is needed.
    pub fn handle_request(&mut self, now: Time, request: ClientRequest) -> Option<Reply> {
        let client = request.client;
        let attempt = request.attempt;
        let node = self.id;
        if self.reborrow().replica()?.waiting_count() >= MAX_WAITING {
            return Some(Reply {
                client,
                attempt,
                node,
                result: ReplyBody::Refused(Refusal::Overloaded),
            });
        }
        let (request, key) = match request.body {
            RequestBody::Write(command) => (ReplicaRequest::Write(command), None),
            RequestBody::Read { key, mode } => {
                let path = mode.path();
                let subject = ReadSubject::Store;
                (ReplicaRequest::Read { path, subject }, Some(key))
            }
        };
        let caller = Attempt {
            client,
            attempt,
            key,
        };
        self.submit(now, request, Caller::Client(caller))?;
        self.next_reply(now)
    }

    /// Hands a request straight to this replica, without routing or forwarding, and lets the
    /// replica process it. `None` if the replica is not running.
    pub fn submit(&mut self, now: Time, request: ReplicaRequest, caller: Caller) -> Option<()> {
        let runs_event_loop = self.machine.runs_event_loop;
        let (process, mut host) = self.process_and_host()?;
        process.handle(now, Input::Call(Call::direct(host.group, request), caller));
        if !runs_event_loop {
            // The process has queued an output that asks its event loop to run the replica. A
            // single-group simulation has no such loop, and runs the replica directly below, so
            // discard that output.
            while process.poll().is_some() {}
        }
        process.step(now, host.group, ReplicaWork::Queued, &mut host);
        Some(())
    }

    /// The replica's next output, if it runs.
    pub fn poll(&mut self, now: Time) -> Option<ReplicaOutput<Caller>> {
        #[cfg(feature = "mutants")]
        let _mutant = self
            .host_mutant
            .map(crate::base::setup::HostMutant::activate);
        let (process, mut host) = self.process_and_host()?;
        process.poll_replica(now, host.group, &mut host)
    }

    /// The next client reply that needs no disk or network I/O, such as a rejection or a stale
    /// read. Call this only directly after an input, when the replica's outputs can only be
    /// replies: any other output would be lost.
    pub fn next_reply(&mut self, now: Time) -> Option<Reply> {
        while let Some(ReplicaOutput::Reply(caller, reply)) = self.poll(now) {
            if let Some(reply) = self.route_reply(now, caller, reply) {
                return Some(reply);
            }
        }
        None
    }

    /// Returns the message for a simulated client, or records the reply for any other caller.
    pub fn route_reply(
        &mut self,
        now: Time,
        caller: Option<Caller>,
        reply: runtime::Reply,
    ) -> Option<Reply> {
        let caller = match caller {
            Some(Caller::Client(attempt)) => attempt,
            // A test workload collects its replies later, each with the store that served it.
            Some(Caller::Workload { number, .. }) => {
                let replied = || NodeEvent::Replied(number, reply);
                let store = self.reborrow().store()?.clone();
                self.checks.node_events.add(self.node.id, &store, replied);
                return None;
            }
            // These replies are sent in the next iteration of the process's event loop.
            Some(caller @ Caller::Forwarded(_)) => {
                let replica = self.id;
                let store = self.reborrow().store()?.clone();
                self.machine.replies.push((
                    caller,
                    ServedReply {
                        replica: ReplicaId(replica),
                        reply,
                        store,
                    },
                ));
                return None;
            }
            Some(Caller::Operator(_) | Caller::Decommission | Caller::Discard) => return None,
            // There is no caller, so the process issued the request itself. It reads from `main`,
            // the Raft group that stores the routing table, to confirm that its own copy of that
            // table is current. Note the confirmation for the check in `World::run_replica`.
            None => {
                let is_successful_read = matches!(reply, runtime::Reply::Read(Ok(_)));
                self.machine.has_confirmed_map |=
                    self.node.group == node::MAIN && is_successful_read;
                return None;
            }
        };

        // Translate the replica's reply into the simulated client protocol.
        let result = match reply {
            runtime::Reply::Write(outcome) => write_reply(outcome),
            runtime::Reply::Read(Ok(permit)) => {
                self.checks.on_read_served(self.node.id, now, permit.lease);
                let replica = self.reborrow().replica()?;
                let key = caller.key.as_deref().unwrap_or_default();
                ReplyBody::Read {
                    item: replica.store().get(key),
                    read_index: permit.index.0,
                    applied: replica.applied().0,
                    age: permit.age.map(|age| age.0),
                }
            }
            runtime::Reply::Read(Err(ReadError::Rejected(reason))) => ReplyBody::Refused(reason),
            runtime::Reply::Read(Err(ReadError::Starting | ReadError::Unauthorized)) => {
                ReplyBody::Refused(Refusal::NotReady)
            }
            runtime::Reply::Admin(_) => return None,
        };
        Some(Reply {
            client: caller.client,
            attempt: caller.attempt,
            node: self.id,
            result,
        })
    }
}

impl NodeRef<'_> {
    /// Hashes the waiting clients.
    pub(super) fn hash_waiting(&self, hasher: &mut impl Hasher) {
        // The pending requests of simulated clients, as (request ID, attempt, state). Other callers
        // are not hashed.
        let clients = || {
            let all = self.replica().into_iter().flat_map(Replica::waiting);
            all.filter_map(|(ticket, recipient, state)| match recipient {
                Recipient::Attempt(id) => match self.process?.caller(*id)? {
                    Caller::Client(attempt) => Some((ticket, attempt, state)),
                    _ => None,
                },
                _ => None,
            })
        };
        hasher.write_usize(clients().count());
        for (ticket, caller, state) in clients() {
            let (awaited_entry, lease) = match state {
                RequestState::Committed(id) => (Some(AwaitedEntry::Written(*id)), None),
                RequestState::Confirmed { index, lease, .. } => {
                    (Some(AwaitedEntry::Read(index.0)), *lease)
                }
                _ => (None, None),
            };
            (ticket, caller, awaited_entry, lease).hash(hasher);
        }
    }
}

/// The log entry that the store must apply before a waiting client gets its reply.
#[derive(Hash)]
enum AwaitedEntry {
    /// The committed entry that holds the client's write.
    Written(LogId),
    /// The read index of the client's read.
    Read(u64),
}

/// Translates a write's outcome for a simulated client. `Lost` means certainly not executed.
fn write_reply(outcome: WriteOutcome) -> ReplyBody {
    match outcome {
        WriteOutcome::Applied(write) => ReplyBody::Done {
            id: LogId::new(write.term, write.index),
            result: write.result,
        },
        WriteOutcome::Rejected(reason) => ReplyBody::Refused(reason),
        WriteOutcome::NoSpace => ReplyBody::Refused(Refusal::Overloaded),
        WriteOutcome::Lost | WriteOutcome::Corrupt | WriteOutcome::Unauthorized => ReplyBody::Lost,
        WriteOutcome::StaleMap => ReplyBody::StaleMap,
        WriteOutcome::Unknown => ReplyBody::Unknown,
    }
}
