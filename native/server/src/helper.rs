//! Creates, boots and destroys replicas on disk, so that the event loop never blocks.

use crate::replicas::Replicas;
use raftwerk_channels::inbox::Urgent;
use raftwerk_channels::node::{NodeHandle, NodeInput};
use raftwerk_node::placement::ReplicaStep;
use raftwerk_wire::ranges::KeyRange;
use std::sync::Arc;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::task::{JoinSet, spawn_blocking};
use tracing::Span;

/// What the event loop hands over.
pub enum Work {
    /// Drop what is left of a replica, before the next step.
    Free(Box<dyn Send>),
    /// Carry out a step, and report its end.
    Replica(Box<KeyRange>, ReplicaStep),
}

/// Runs until the event loop is gone, and the log has finished its work.
pub async fn run(mut work: UnboundedReceiver<Work>, replicas: Replicas, node: Arc<NodeHandle>) {
    let mut steps = JoinSet::new();
    let (replicas, mut stopped) = (Arc::new(replicas), None);
    while let Some(next) = work.recv().await {
        while steps.try_join_next().is_some() {}
        match next {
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
    steps.join_all().await;
    let _ = spawn_blocking(|| drop(replicas)).await;
}
