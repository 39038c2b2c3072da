//! Creates, boots and destroys replicas on disk, so that the event loop never blocks.

use crate::replicas::Replicas;
use raftwerk_channels::inbox::PriorityEvent;
use raftwerk_channels::node::{NodeHandle, NodeInput};
use raftwerk_node::placement::ReplicaStep;
use raftwerk_wire::ranges::KeyRange;
use std::sync::Arc;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::task::{JoinSet, spawn_blocking};
use tracing::Span;

/// Blocking work from the event loop.
pub enum Work {
    /// Drop a stopped replica's resources. That is done just before the next [`Work::Replica`],
    /// which destroys the replica's files.
    Free(Box<dyn Send>),
    /// Create, boot or destroy this range's replica, and tell the node when that is done.
    Replica(Box<KeyRange>, ReplicaStep),
}

/// Runs until the event loop has exited and the WAL thread has finished.
pub async fn run(mut work: UnboundedReceiver<Work>, replicas: Replicas, node: Arc<NodeHandle>) {
    let mut steps = JoinSet::new();
    let replicas = Arc::new(replicas);
    let mut stopped = None;
    while let Some(next) = work.recv().await {
        // Discard the handles of finished steps.
        while steps.try_join_next().is_some() {}
        match next {
            // The step that destroys the stopped replica comes next, and drops these first.
            Work::Free(resources) => stopped = Some(resources),
            Work::Replica(range, step) => {
                let replicas = Arc::clone(&replicas);
                let node = Arc::clone(&node);
                let stopped = stopped.take();
                let span = Span::current();
                let done = spawn_blocking(move || {
                    // Dropping the replica stops its threads, so no snapshot can still be written
                    // to its directory.
                    drop(stopped);
                    span.in_scope(|| replicas.execute_step(&range, step))
                });
                steps.spawn(async move {
                    match done
                        .await
                        .unwrap_or_else(|_| Err(crate::start::internal_error()))
                    {
                        Ok(()) => node.send(NodeInput::ReplicaStepDone),
                        Err(err) => node.inbox.push_event(PriorityEvent::Fail(err)),
                    }
                });
            }
        }
    }
    steps.join_all().await;
    // `replicas` holds a handle to the WAL thread. Dropping the last one waits for that thread.
    let _ = spawn_blocking(|| drop(replicas)).await;
}
