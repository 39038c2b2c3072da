//! Follows the simulated reads and writes from their client into the logs, and to their result.

use super::EntryCopy;
use super::attempts::Attempts;
use super::facts::Fact;
use super::surprises::{Cause, Surprise};
use super::views::logs;
use raftwerk_sim::ranges::{Cluster, Event, WRITER_CLIENTS};
use raftwerk_sim::{Action as SimAction, Obstacle, Op};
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
    /// The request as its client reports it, but with a node ID.
    pub operation: OperationView,
    attempts: Attempts,
    /// If the client has given up on a write that may still commit: the commit index up to which it
    /// has not.
    pub undecided_at: Option<u64>,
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
        let (op, started) = view.pending_operation(client)?;
        let operation = find_operation(cluster, group, client, started)?;
        Some(Request {
            op: op.clone(),
            sender,
            group,
            client,
            after: view.committed(),
            reported: Vec::new(),
            attempts: Attempts::new(cluster, group, client, operation.node),
            operation,
            undecided_at: None,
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
            operation: self.operation.clone(),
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

    /// Catches up with a tick, and returns what has happened to the request. The `stuck` groups have no
    /// majority.
    pub fn update(&mut self, cluster: &mut Cluster, tick: u64, stuck: &[GroupId]) -> Vec<Fact> {
        let mut facts = Vec::from_iter(self.appended(cluster));
        if self.ended_at.is_some() {
            return facts;
        }
        let view = cluster.group(self.group);
        let pending = view.pending_operation(self.client);
        let is_pending = pending.is_some_and(|(_, started)| started == self.operation.started);
        // Only the user's requests have their attempts narrated.
        if !is_pending || self.sender != Sender::Background {
            match find_operation(cluster, self.group, self.client, self.operation.started) {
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
                let retried = Surprise::Retried(resent.operation.clone(), Cause::Moved);
                facts.push(Fact::surprise(cluster, self.group, retried));
                *self = resent;
                return facts;
            }
        }
        let mut surprises = self.attempts.update(cluster, &self.operation);
        self.ended_at = (!is_pending).then_some(tick);
        match self.operation.outcome.as_deref() {
            None => {}
            Some("ok") => facts.push(Fact::Answered {
                group: cluster.map().name_of(self.group).to_string(),
                operation: self.operation.clone(),
            }),
            Some(outcome) => {
                let cause = match self.attempts.cause {
                    _ if has_moved => Cause::Moved,
                    _ if stuck.contains(&self.group) => Cause::NoMajority,
                    cause => cause.unwrap_or(Cause::At(self.operation.node, Obstacle::NoResponse)),
                };
                surprises.push(Surprise::GivenUp(self.operation.clone(), cause));
                let may_commit = outcome == "unknown" && self.sender != Sender::Background;
                self.undecided_at = may_commit.then_some(self.after);
            }
        }
        facts.extend(
            surprises
                .into_iter()
                .map(|surprise| Fact::surprise(cluster, self.group, surprise)),
        );
        facts
    }

    /// Reports that the write is committed although its client has given up.
    pub fn late_commit(&mut self, cluster: &Cluster) -> Option<Fact> {
        let checked = self.undecided_at?;
        let view = cluster.group(self.group);
        let committed = view.committed();
        if committed == checked {
            return None;
        }
        let copies = self.copies(cluster);
        self.undecided_at = (!copies.is_empty()).then_some(committed);
        if !copies.iter().any(|copy| copy.is_committed) {
            return None;
        }
        self.undecided_at = None;
        // The entry may have had no effect if its key is sealed.
        let surprise = Surprise::CommittedLate(self.operation.label.clone());
        view.serves(self.op.key().as_bytes(), committed)
            .then(|| Fact::surprise(cluster, self.group, surprise))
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

/// A client's pending or last operation, if it began at this time. Its `node` is a node ID.
fn find_operation(
    cluster: &Cluster,
    group: GroupId,
    client: u64,
    started: u64,
) -> Option<OperationView> {
    let mut clients = cluster
        .group(group)
        .stage(cluster.now(), None)
        .clients
        .into_iter();
    let client = clients.find(|other| other.id == client)?;
    let mut operations = client.current.into_iter().chain(client.done);
    let mut operation = operations.find(|other| other.started == started)?;
    operation.node = cluster.node_of(group, ReplicaId(operation.node)).0;
    Some(operation)
}
