//! Follows the attempts of one request, to say why it waits, is retried or fails.

use super::surprises::{Cause, Surprise};
use raftwerk_sim::Obstacle;
use raftwerk_sim::ranges::Cluster;
use raftwerk_wire::ids::{GroupId, ReplicaId};
use raftwerk_wire::view::{NodeCondition, OperationView};

#[derive(Clone)]
pub struct Attempts {
    group: GroupId,
    client: u64,
    /// The client's last failed attempt, which may belong to an earlier request.
    last_failure: Option<(u64, Obstacle)>,
    /// The node of the current attempt, and what last held it up there.
    node: u64,
    stuck: Option<Cause>,
    /// Why the last attempt of this request failed.
    pub cause: Option<Cause>,
    /// A client cycles through the replicas for seconds, so the feed gives each cause only once.
    reported: Vec<Cause>,
}

impl Attempts {
    pub fn new(cluster: &Cluster, group: GroupId, client: u64, node: u64) -> Attempts {
        Attempts {
            group,
            client,
            last_failure: cluster.group(group).last_failure(client),
            node,
            stuck: None,
            cause: None,
            reported: Vec::new(),
        }
    }

    /// Catches up with a tick, after which the client reports `operation`.
    pub fn update(&mut self, cluster: &Cluster, operation: &OperationView) -> Vec<Surprise> {
        let view = cluster.group(self.group);
        let is_pending = operation.outcome.is_none();
        let mut surprises = Vec::new();
        let failure = view.last_failure(self.client);
        if let Some((_, obstacle)) = failure.filter(|_| failure != self.last_failure) {
            let deadline = operation.started + view.setup().client_timeouts.operation;
            let known = match obstacle {
                // The deadline cuts off the last attempt, which then says nothing about its node.
                Obstacle::NoResponse if cluster.now() >= deadline => self.stuck.or(self.cause),
                Obstacle::NoResponse => self.stuck,
                _ => None,
            };
            let cause = known.unwrap_or(Cause::At(self.node, obstacle));
            self.stuck = None;
            let is_first_retry = self.cause.replace(cause).is_none();
            if is_pending && (self.report(cause) || is_first_retry) {
                surprises.push(Surprise::Retried(operation.clone(), cause));
            }
        }
        self.last_failure = failure;
        self.node = operation.node;
        let stuck = view
            .obstacle(self.client)
            .filter(|_| is_pending)
            .map(|(replica, obstacle)| {
                let node = cluster.node_of(self.group, ReplicaId(replica));
                let is_running = cluster
                    .nodes()
                    .any(|(id, condition)| id == node && condition != NodeCondition::Crashed);
                match obstacle {
                    Obstacle::Down if is_running => Cause::NoReplica(node.0),
                    _ => Cause::At(node.0, obstacle),
                }
            });
        // A restarted node takes a moment to start its replicas, which is no new cause.
        let stuck =
            stuck.filter(|cause| self.stuck.is_none() || !matches!(cause, Cause::NoReplica(_)));
        self.stuck = stuck.or(self.stuck);
        if let Some(cause) = stuck
            && self.report(cause)
        {
            surprises.push(Surprise::Waits(operation.clone(), cause));
        }
        surprises
    }

    /// Returns false if the feed already has this cause.
    fn report(&mut self, cause: Cause) -> bool {
        let is_new = !self.reported.contains(&cause);
        self.reported.extend(is_new.then_some(cause));
        is_new
    }
}
