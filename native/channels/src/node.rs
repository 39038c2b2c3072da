//! The machine `Node`, shared between its driver and the tasks that give it input.
//!
//! It is behind a lock and not behind a queue: each of its steps takes microseconds, and the reports
//! of 64 ranges should not wake the driver a thousand times a second.

use crate::clock;
use crate::limits::RANGE_CHANGES;
use raftwerk_core::Time;
use raftwerk_net::problem::ApiError;
use raftwerk_node::node::{JobId, Node};
use raftwerk_wire::problem::ErrorKind;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use tokio::sync::{Notify, oneshot};

/// Waits for the end of a request.
type Caller = oneshot::Sender<Result<(), ApiError>>;

/// See the module.
#[derive(Default)]
pub struct SharedNode {
    node: Mutex<Node>,
    /// One for each request in progress.
    callers: Mutex<BTreeMap<JobId, Caller>>,
    due: Notify,
}

impl SharedNode {
    /// Shares a node.
    #[must_use]
    pub fn new(node: Node) -> SharedNode {
        SharedNode {
            node: Mutex::new(node),
            ..SharedNode::default()
        }
    }

    /// Works with the node at the current time, and wakes the driver if its deadline comes closer.
    pub fn with<T>(&self, work: impl FnOnce(&mut Node, Time) -> T) -> T {
        let mut node = self.node.lock().unwrap_or_else(PoisonError::into_inner);
        let before = node.deadline();
        let result = work(&mut node, clock::now());
        if node.deadline() < before {
            self.due.notify_one();
        }
        result
    }

    /// Begins a request, and waits for its end.
    ///
    /// # Errors
    /// Why it was not carried out.
    pub async fn ask(&self, begin: impl FnOnce(&mut Node, Time) -> JobId) -> Result<(), ApiError> {
        if self.callers().len() >= RANGE_CHANGES {
            let why = "too many changes of the ranges are waiting. Nothing was changed; try again shortly";
            return Err(ApiError::new(ErrorKind::Overloaded, why));
        }
        let (caller, reply) = oneshot::channel();
        // Under the lock of the node, so that the reply cannot come first.
        self.with(|node, now| self.callers().insert(begin(node, now), caller));
        self.due.notify_one();
        reply.await.unwrap_or_else(|_| Err(ApiError::stopping()))
    }

    /// For the driver: returns when the node may have new outputs, or an earlier deadline.
    pub async fn due(&self) {
        self.due.notified().await;
    }

    /// For the driver: ends a request.
    pub fn reply(&self, job: JobId, outcome: Result<(), ApiError>) {
        if let Some(caller) = self.callers().remove(&job) {
            let _ = caller.send(outcome);
        }
    }

    fn callers(&self) -> MutexGuard<'_, BTreeMap<JobId, Caller>> {
        self.callers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
