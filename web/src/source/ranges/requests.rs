//! Follows the simulated reads and writes from their client into the logs, and to their result.

use super::EntryCopy;
use super::facts::Fact;
use super::views::logs;
use raftwerk_sim::ranges::{Cluster, Event, WRITER_CLIENTS};
use raftwerk_sim::{Action as SimAction, Op};
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::view::OperationView;

/// The client that sends the user's requests. Background writes prefer the other clients. Each
/// group has its own clients, so a request that waits for one group does not block the others.
const USER_CLIENT: u64 = WRITER_CLIENTS;

/// The user's read or write. The cluster has no event for these, so
/// [`State::apply`](super::state::State::apply) performs it, and chooses the node.
pub fn client_request(op: Op) -> Event {
    Event::Machine(SimAction::Request {
        client: USER_CLIENT,
        node: 0,
        op,
    })
}

/// Who sent a request.
#[derive(Clone, Copy, PartialEq)]
pub enum Sender {
    /// The user, with the action bar.
    User,
    /// One of the cluster's writers, on behalf of the user: in a lesson, or in an older link.
    Writer,
    Background,
}

#[derive(Clone)]
pub struct Request {
    pub op: Op,
    pub sender: Sender,
    pub group: GroupId,
    client: u64,
    /// The group's commit index when the request was sent. Its entry comes later.
    after: u64,
    /// The nodes that the feed has reported to hold the entry.
    reported: Vec<NodeId>,
    /// The request as its client reports it.
    pub operation: OperationView,
    /// The ticks at which it began and ended.
    pub started_at: u64,
    pub ended_at: Option<u64>,
}

impl Request {
    /// Sends the user's request to the group that owns its key. Fails if the client is busy there.
    pub fn send(cluster: &mut Cluster, op: &Op, tick: u64) -> Option<Request> {
        let group = cluster.map().group_of(op.key().as_bytes());
        let replica = cluster.group(group).newest_leader().unwrap_or(1);
        let is_sent = cluster.send_request(group, USER_CLIENT, ReplicaId(replica), op.clone());
        is_sent.then(|| Request::of_client(cluster, group, USER_CLIENT, Sender::User, tick))?
    }

    /// The newest request for `key` that is pending in the key's group.
    pub fn find(cluster: &Cluster, key: &str, sender: Sender, tick: u64) -> Option<Request> {
        let group = cluster.map().group_of(key.as_bytes());
        let started = |client| {
            let view = cluster.group(group);
            let (op, started) = view.pending_operation(client)?;
            (op.key() == key).then_some((started, client))
        };
        let (_, client) = (1..=WRITER_CLIENTS).filter_map(started).max()?;
        Request::of_client(cluster, group, client, sender, tick)
    }

    fn of_client(
        cluster: &Cluster,
        group: GroupId,
        client: u64,
        sender: Sender,
        tick: u64,
    ) -> Option<Request> {
        let view = cluster.group(group);
        let mut clients = view.stage(cluster.now(), None).clients.into_iter();
        Some(Request {
            op: view.pending_operation(client)?.0.clone(),
            sender,
            group,
            client,
            after: view.committed(),
            reported: Vec::new(),
            operation: clients.find(|other| other.id == client)?.current?,
            started_at: tick,
            ended_at: None,
        })
    }

    pub fn is_read(&self) -> bool {
        matches!(self.op, Op::Get { .. })
    }

    pub fn routed(&self, cluster: &Cluster) -> Fact {
        let range = cluster.map().group(self.group);
        Fact::Routed {
            key: self.op.key().to_string(),
            group: cluster.map().name_of(self.group).to_string(),
            bounds: range.map(|range| (range.from.clone(), range.to.clone())),
        }
    }

    pub fn copies(&self, cluster: &Cluster) -> Vec<EntryCopy> {
        if self.is_read() || cluster.map().is_retired(self.group) {
            return Vec::new();
        }
        EntryCopy::find(
            &logs(cluster, self.group),
            &self.operation.label,
            self.after,
        )
    }

    /// Catches up with a tick, and returns what has happened to the request.
    pub fn update(&mut self, cluster: &mut Cluster, tick: u64) -> Vec<Fact> {
        let mut facts = Vec::from_iter(self.appended(cluster));
        if self.ended_at.is_some() {
            return facts;
        }
        let view = cluster.group(self.group);
        let pending = view.pending_operation(self.client);
        let is_pending = pending.is_some_and(|(_, started)| started == self.operation.started);
        if !is_pending {
            let clients = view.stage(cluster.now(), None).clients.into_iter();
            let mut done = clients
                .filter(|client| client.id == self.client)
                .flat_map(|client| client.done);
            match done.find(|other| other.started == self.operation.started) {
                Some(operation) => self.operation = operation,
                None => self.operation.outcome = Some("unknown".to_string()),
            }
        }
        let has_moved = cluster.map().group_of(self.op.key().as_bytes()) != self.group;
        if has_moved && self.operation.outcome.as_deref() != Some("ok") {
            // The key has migrated, so the request follows it. The writers do that by themselves.
            let resent = match self.sender {
                Sender::User => Request::send(cluster, &self.op, self.started_at),
                sender => Request::find(cluster, self.op.key(), sender, self.started_at),
            };
            if let Some(resent) = resent {
                *self = resent;
                facts.push(self.routed(cluster));
                return facts;
            }
        }
        if !is_pending {
            self.ended_at = Some(tick);
            facts.push(Fact::Answered {
                group: cluster.map().name_of(self.group).to_string(),
                operation: self.operation.clone(),
            });
        }
        facts
    }

    /// Reports the logs that have gained the entry since the last call.
    fn appended(&mut self, cluster: &Cluster) -> Option<Fact> {
        // Reading the logs is too slow to do for every background write of a replay.
        if self.sender == Sender::Background {
            return None;
        }
        let holders = self.copies(cluster).into_iter().map(|copy| copy.node);
        let new = Vec::from_iter(holders.filter(|node| !self.reported.contains(node)));
        self.reported.extend(&new);
        (!new.is_empty()).then(|| Fact::Appended {
            label: self.operation.label.clone(),
            group: cluster.map().name_of(self.group).to_string(),
            nodes: new.iter().map(|node| node.0).collect(),
        })
    }
}
