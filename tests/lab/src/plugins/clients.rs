//! The client library of the workloads: sends requests to nodes, and collects responses and replica events.
//!
//! Every call gets exactly one [`Response`], which is available for one tick.

use super::ledger::awaits_keys;
use crate::runner::{CheckError, Context, Phase};
use raftwerk_core::ReadPath;
use raftwerk_kv::{CommandResult, Store};
use raftwerk_node::forward::{RequestError, RetryWindow};
use raftwerk_node::node::MAIN;
use raftwerk_node::node::{AttemptError, Call, LockStep};
use raftwerk_node::{AppliedWrite, ReadSubject, ReplicaRequest, Reply, WriteOutcome};
use raftwerk_sim::{CallEvent, NodeEvent, Stream};
use raftwerk_wire::ids::{GroupId, ReplicaId};
use std::collections::BTreeMap;

/// How long a client waits by default, microseconds.
pub const TIMEOUT: u64 = 600_000;
/// Lower lease IDs are left to the workloads that reuse them.
const FIRST_ID: u64 = 100;

/// A group, and the ID of one of its replicas.
pub type Target = (GroupId, ReplicaId);

/// The outcome of a call. Each `Store` is the state of the replica that served it.
pub enum Response {
    Written(AppliedWrite, Store),
    Read(Store),
    NotExecuted,
    Unknown,
}

/// A replica event, with the replica's store right after it.
pub struct Observation {
    pub group: GroupId,
    pub replica: ReplicaId,
    pub event: NodeEvent,
    pub store: Store,
    /// The group's store before the entry, if the event applies an entry that no other replica has
    /// applied yet.
    pub store_before_first_apply: Option<Store>,
}

/// The pending calls of all workloads, and the events that the replicas reported in this tick.
#[derive(Default)]
pub struct Clients {
    /// The events of this tick. Those of one group are in order.
    pub observations: Vec<Observation>,
    /// The reads, writes and results that nodes have produced for lock calls in this tick, by the
    /// ID of the call's handler.
    pub lock_steps: BTreeMap<u64, LockStep>,
    /// The most advanced store of each group.
    pub newest_stores: BTreeMap<GroupId, Store>,
    responses: BTreeMap<u64, Response>,
    pending: BTreeMap<u64, Pending>,
    /// Calls that have not reached their node yet, by arrival time and call ID. Each is stored with
    /// the ID of its target replica.
    delayed: BTreeMap<(u64, u64), (u64, Call)>,
    issued_ids: u64,
}

struct Pending {
    replica: ReplicaId,
    is_write: bool,
    deadline: u64,
}

impl Clients {
    /// A number that is unique in the run, for calls, leases and values.
    pub fn next_id(&mut self) -> u64 {
        self.issued_ids += 1;
        FIRST_ID + self.issued_ids
    }

    /// Takes the call's response, if it arrived in this tick.
    pub fn response(&mut self, call: u64) -> Option<Response> {
        self.responses.remove(&call)
    }

    /// The entries of this tick that a replica has applied before any other replica of its group.
    pub fn applied(&self) -> impl Iterator<Item = (&Observation, &[u8], &CommandResult)> {
        self.observations
            .iter()
            .filter_map(|observation| match &observation.event {
                NodeEvent::Applied(entry, result)
                    if observation.store_before_first_apply.is_some() =>
                {
                    Some((observation, &**entry, result))
                }
                _ => None,
            })
    }

    /// Records a replica event, and tracks the group's most advanced store.
    fn observe(&mut self, (group, replica): Target, event: NodeEvent, store: Store) {
        let newest = self.newest_stores.entry(group).or_default();
        let is_first =
            matches!(event, NodeEvent::Applied(..)) && store.applied() > newest.applied();
        let store_before_first_apply = is_first.then(|| std::mem::replace(newest, store.clone()));
        self.observations.push(Observation {
            group,
            replica,
            event,
            store,
            store_before_first_apply,
        });
    }
}

impl Context {
    /// Whether workloads may start operations: only in the fault phase, and only if the replicas
    /// use the server's options, without which they report no events.
    pub(super) fn is_under_load(&self) -> bool {
        self.phase == Phase::Faults && self.cluster.group(MAIN).setup().as_server
    }

    /// Prefixes for the workloads' keys. In a run without migrations, these are the starts of the
    /// existing ranges, because a range cannot be created over keys that `main` already holds.
    pub(super) fn key_prefixes(&self) -> Vec<&str> {
        match self.cluster.workload_keys() {
            [] => self
                .cluster
                .map()
                .ranges
                .iter()
                .map(|range| &*range.from)
                .collect(),
            keys => keys.to_vec(),
        }
    }

    pub(super) fn leader(&self, group: GroupId) -> Option<Target> {
        Some((group, ReplicaId(self.cluster.group(group).newest_leader()?)))
    }

    /// A random running replica, biased towards current and deposed leaders.
    pub(super) fn any_replica(&self, group: GroupId, rng: &mut Stream) -> Option<Target> {
        let view = self.cluster.group(group);
        let running = (1..=view.setup().nodes).filter(|id| view.raft(*id).is_some());
        let replicas = Vec::from_iter(running.chain(view.leaders().map(|id| id.0)));
        Some((group, ReplicaId(pick(rng, &replicas)?)))
    }

    /// Sends a request to a replica's node, which forwards and retries it. Returns the call ID, or `None`
    /// if the replica is unavailable.
    pub(super) fn send(
        &mut self,
        (group, replica): Target,
        request: ReplicaRequest,
    ) -> Option<u64> {
        self.send_call(
            replica,
            Call::new(group, request, RetryWindow::Election),
            TIMEOUT,
        )
    }

    /// Like [`send`](Self::send), with a custom policy and timeout.
    pub(super) fn send_call(
        &mut self,
        replica: ReplicaId,
        call: Call,
        timeout: u64,
    ) -> Option<u64> {
        let id = self.register(replica, &call.request, timeout);
        self.deliver(id, replica, call, timeout).then_some(id)
    }

    /// Like [`send`](Self::send), but the request is delayed, possibly beyond the client's timeout.
    pub(super) fn send_after(
        &mut self,
        delay: u64,
        (group, replica): Target,
        request: ReplicaRequest,
    ) -> u64 {
        let id = self.register(replica, &request, TIMEOUT);
        let call = Call::new(group, request, RetryWindow::Election);
        self.clients
            .delayed
            .insert((self.cluster.now() + delay, id), (replica.0, call));
        id
    }

    /// Bypasses forwarding and retries, so that consecutive writes keep their order.
    pub(super) fn send_direct(
        &mut self,
        (group, replica): Target,
        request: ReplicaRequest,
    ) -> Option<u64> {
        let id = self.register(replica, &request, TIMEOUT);
        self.cluster
            .group_mut(group)
            .call(replica, id, request)
            .then_some(id)
    }

    /// Allocates a call ID, and starts its timeout.
    fn register(&mut self, replica: ReplicaId, request: &ReplicaRequest, timeout: u64) -> u64 {
        let id = self.clients.next_id();
        let deadline = self.cluster.now() + timeout;
        let is_write = matches!(request, ReplicaRequest::Write(_));
        self.clients.pending.insert(
            id,
            Pending {
                replica,
                is_write,
                deadline,
            },
        );
        id
    }

    /// Hands a call to the replica's node. Returns false if the node cannot accept it.
    fn deliver(&mut self, id: u64, replica: ReplicaId, call: Call, timeout: u64) -> bool {
        let cluster = &mut self.cluster;
        let group = call.group;
        let deadline = cluster.now() + timeout;
        // The server's API rejects requests until a recovered range has its keys.
        let range = cluster.map().group(group);
        let is_recovering = range.is_some_and(|range| awaits_keys(cluster, range));
        !is_recovering
            && cluster
                .group_mut(group)
                .begin_call(replica, id, call, deadline)
    }

    /// Replaces the responses and events of the previous tick, and delivers the delayed calls that are due.
    pub(super) fn poll_clients(&mut self) -> Result<(), CheckError> {
        let now = self.cluster.now();
        let clients = &mut self.clients;
        clients.observations.clear();
        clients.lock_steps.clear();
        clients
            .newest_stores
            .retain(|group, _| !self.recovered.contains(group));
        // A call that has timed out has an unknown outcome.
        let expired = clients
            .pending
            .extract_if(.., |_, call| call.deadline < now);
        clients.responses = expired.map(|(id, _)| (id, Response::Unknown)).collect();
        // Delayed calls are keyed by arrival time and call ID.
        let arrived_by_now = ..(now + 1, 0);
        let due = Vec::from_iter(clients.delayed.extract_if(arrived_by_now, |_, _| true));
        for ((_, id), (replica, call)) in due {
            self.deliver(id, ReplicaId(replica), call, TIMEOUT);
        }
        // Collect what the replicas have reported, and then the calls that their nodes have failed.
        for group in self.cluster.groups() {
            for (replica, event, store) in self.cluster.group_mut(group).take_node_events() {
                match event {
                    NodeEvent::Replied(id, reply) => {
                        self.on_reply(id, ReplicaId(replica), reply, store)?
                    }
                    event => self
                        .clients
                        .observe((group, ReplicaId(replica)), event, store),
                }
            }
            for event in self.cluster.group_mut(group).take_call_events() {
                match event {
                    CallEvent::Ended(id, result) => self.on_failure(id, &result),
                    CallEvent::Lock(id, step) => drop(self.clients.lock_steps.insert(id, step)),
                }
            }
        }
        Ok(())
    }

    /// Converts a replica's reply into the call's response. A reply after the timeout is dropped.
    fn on_reply(
        &mut self,
        id: u64,
        replica: ReplicaId,
        reply: Reply,
        store: Store,
    ) -> Result<(), CheckError> {
        let Some(call) = self.clients.pending.remove(&id) else {
            return Ok(());
        };
        self.count("calls.forwarded", (replica != call.replica).into());
        let response = match reply {
            Reply::Write(WriteOutcome::Applied(write)) if call.is_write => {
                Response::Written(write, store)
            }
            Reply::Write(WriteOutcome::Unknown) if call.is_write => Response::Unknown,
            Reply::Write(_) if call.is_write => Response::NotExecuted,
            Reply::Read(Ok(_)) if !call.is_write => Response::Read(store),
            Reply::Read(_) if !call.is_write => Response::NotExecuted,
            reply => {
                return Err(format!("a call gets another call's response: {reply:?}").into());
            }
        };
        self.clients.responses.insert(id, response);
        Ok(())
    }

    /// Completes a call that the node has failed, and counts the reason.
    fn on_failure(&mut self, id: u64, result: &RequestError<Box<AttemptError>>) {
        let (counter, response) = match result {
            RequestError::Failed(failure) if may_have_executed(failure) => {
                ("calls.unknown", Response::Unknown)
            }
            RequestError::Failed(failure) if matches!(**failure, AttemptError::StaleSettings) => {
                ("calls.stale_settings", Response::NotExecuted)
            }
            RequestError::Failed(failure)
                if matches!(
                    **failure,
                    AttemptError::Replied(Reply::Write(WriteOutcome::Unauthorized))
                ) =>
            {
                ("calls.unauthorized", Response::NotExecuted)
            }
            _ => ("calls.rejected", Response::NotExecuted),
        };
        if self.clients.pending.remove(&id).is_some() {
            self.count(counter, 1);
            self.clients.responses.insert(id, response);
        }
    }
}

/// Whether the server reports this failure as "outcome unknown".
fn may_have_executed(failure: &AttemptError) -> bool {
    match failure {
        AttemptError::Replied(reply) => *reply == Reply::Write(WriteOutcome::Unknown),
        AttemptError::Reported(problem) => problem.error_kind().may_have_executed(),
        AttemptError::TimedOut | AttemptError::ForwardTimedOut | AttemptError::LeaderDeposed => {
            true
        }
        AttemptError::Stopped(has_started) => *has_started,
        AttemptError::Retired
        | AttemptError::NotAdmitted
        | AttemptError::StaleSettings
        | AttemptError::LoadingSnapshot => false,
    }
}

/// Encodes a store request as a write.
pub fn write(request: impl Into<raftwerk_kv::Request>) -> ReplicaRequest {
    ReplicaRequest::Write(request.into().encode().into())
}

/// A linearizable read at the leader, which uses its lease if that is enabled.
pub fn leader_read(cx: &Context, subject: ReadSubject) -> ReplicaRequest {
    let path = match cx.cluster.group(MAIN).setup().switches.lease_reads {
        true => Some(ReadPath::Lease),
        false => Some(ReadPath::Leader),
    };
    ReplicaRequest::Read { path, subject }
}

/// A linearizable read from the receiving replica's own store.
pub fn local_read() -> ReplicaRequest {
    let path = Some(ReadPath::Follower);
    let subject = ReadSubject::Store;
    ReplicaRequest::Read { path, subject }
}

/// Picks a random item, or returns `None` if there are none.
pub fn pick<T: Copy>(rng: &mut Stream, items: &[T]) -> Option<T> {
    items
        .get(rng.below(items.len().max(1) as u64) as usize)
        .copied()
}
