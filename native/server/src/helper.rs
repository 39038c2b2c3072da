//! Does what the node asks for and the event loop must not wait for: it forwards the node's own writes, and
//! creates, boots and destroys replicas on the disk.

use crate::replicas::Replicas;
use raftwerk_api::Ranges;
use raftwerk_channels::inbox::Urgent;
use raftwerk_channels::node::{NodeHandle, NodeInput};
use raftwerk_core::Payload;
use raftwerk_node::node::AttemptId;
use raftwerk_node::placement::ReplicaStep;
use raftwerk_wire::ranges::KeyRange;
use std::sync::Arc;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::task::{JoinSet, spawn_blocking};
use tracing::{Instrument, Span};

/// What the event loop hands over.
pub enum Work {
    /// Send a write of the node to the leader of a group.
    Forward {
        attempt: AttemptId,
        group: u32,
        leader: u64,
        command: Payload,
    },
    /// The connections to this node may be dead.
    Distrust(u64),
    /// Drop what is left of a replica, before the next step.
    Free(Box<dyn Send>),
    /// Carry out a step, and report its end.
    Replica(Box<KeyRange>, ReplicaStep),
}

/// Runs until the event loop is gone, and the log has finished its work.
pub async fn run(
    mut work: UnboundedReceiver<Work>,
    replicas: Replicas,
    ranges: Arc<Ranges>,
    node: Arc<NodeHandle>,
) {
    let (mut forwarding, mut steps) = (JoinSet::new(), JoinSet::new());
    let (replicas, mut stopped) = (Arc::new(replicas), None);
    while let Some(next) = work.recv().await {
        while forwarding.try_join_next().is_some() || steps.try_join_next().is_some() {}
        match next {
            Work::Forward {
                attempt,
                group,
                leader,
                command,
            } => {
                let ranges = Arc::clone(&ranges);
                let forward = async move { ranges.forward(attempt, group, leader, command).await };
                forwarding.spawn(forward.in_current_span());
            }
            Work::Distrust(other) => ranges.distrust(other),
            Work::Free(remains) => stopped = Some(remains),
            Work::Replica(range, step) => {
                let (replicas, node) = (Arc::clone(&replicas), Arc::clone(&node));
                let (stopped, span) = (stopped.take(), Span::current());
                let done = spawn_blocking(move || {
                    // That ends its threads, so that no snapshot can arrive in its folder any more.
                    drop(stopped);
                    span.in_scope(|| replicas.carry_out(&range, step))
                });
                steps.spawn(async move {
                    match done.await.unwrap_or_else(|_| Err(crate::start::bug())) {
                        Ok(()) => node.send(NodeInput::ReplicaStepDone),
                        Err(why) => node.inbox.urgent(Urgent::Fail(why)),
                    }
                });
            }
        }
    }
    forwarding.shutdown().await;
    steps.join_all().await;
    let _ = spawn_blocking(|| drop(replicas)).await;
}
