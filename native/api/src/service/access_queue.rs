//! Queues a node's changes of users, roles and limits, and stores those that wait in one log entry.
//!
//! The settings are replaced by compare-and-swap, so only the nodes' batches compete, not every call.

use super::group::{GroupHandle, RequestContext, settings_conflict};
use parking_lot::Mutex;
use raftwerk_net::background;
use raftwerk_net::limits::QUEUE_WAIT;
use raftwerk_net::problem::ApiError;
use raftwerk_node::access_batch::{self, AccessRequest, AccessResult};
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

/// The most changes in one entry. If one does not fit, each costs a copy of the settings.
const MAX_BATCH: usize = 256;

type Waiting = (
    AccessRequest,
    oneshot::Sender<Result<AccessResult, ApiError>>,
);

/// The limits on concurrent requests bound its length.
#[derive(Default)]
pub struct AccessQueue {
    waiting: Mutex<VecDeque<Waiting>>,
    /// Held while a batch is being stored.
    storing: tokio::sync::Mutex<()>,
    /// Another node's change has lost its comparison at this leader.
    is_contended: AtomicBool,
}

impl AccessQueue {
    /// Makes this node pause after its next batch. A leader is closest to the log, so while it has
    /// changes of its own, it would win every comparison.
    pub fn on_forwarded_conflict(&self) {
        self.is_contended.store(true, Relaxed);
    }

    fn take_batch(&self) -> Vec<Waiting> {
        let mut waiting = self.waiting.lock();
        let all = std::iter::from_fn(|| waiting.pop_front());
        all.filter(|(_, reply)| !reply.is_closed())
            .take(MAX_BATCH)
            .collect()
    }
}

/// Queues a request, and waits until its batch is stored.
pub async fn submit(
    main: &Arc<GroupHandle>,
    request: AccessRequest,
) -> Result<AccessResult, ApiError> {
    let (reply, result) = oneshot::channel();
    main.node
        .access_queue
        .waiting
        .lock()
        .push_back((request, reply));
    // A task stores the batch, because a client may cancel its call while others depend on it.
    tokio::spawn(store_next_batch(Arc::clone(main)));
    result
        .await
        .map_err(|_| crate::problems::outcome_unknown("this node stopped"))?
}

/// Does nothing if earlier batches have emptied the queue.
async fn store_next_batch(main: Arc<GroupHandle>) {
    let queue = &main.node.access_queue;
    let _storing = queue.storing.lock().await;
    let (requests, replies): (Vec<_>, Vec<_>) = queue.take_batch().into_iter().unzip();
    if requests.is_empty() {
        return;
    }
    let started = Instant::now();
    let results = store(&main, requests.into()).await;
    let took = started.elapsed();
    let is_stored = results.is_ok();
    let mut results = results.map(Vec::into_iter);
    for reply in replies {
        let _ = reply.send(match &mut results {
            Ok(results) => Ok(results.next().expect("each request has a result")),
            Err(error) => Err(error.clone()),
        });
    }
    if is_stored && queue.is_contended.swap(false, Relaxed) {
        sleep(2 * took).await;
    }
}

async fn store(
    main: &GroupHandle,
    requests: Arc<[AccessRequest]>,
) -> Result<Vec<AccessResult>, ApiError> {
    let deadline = Instant::now() + QUEUE_WAIT;
    while Instant::now() < deadline {
        main.barrier(RequestContext::NODE).await?;
        let before = main.node.settings();
        let requests = Arc::clone(&requests);
        let accepts_certs = main.node.accepts_client_certs;
        let applied = background::run(move || {
            let (after, results) = access_batch::apply(&before, &requests, accepts_certs);
            ((after != *before).then(|| after.to_command()), results)
        });
        let (command, results) = applied.await?;
        let Some(command) = command else {
            return Ok(results);
        };
        if main.swap_settings(command).await? {
            return Ok(results);
        }
    }
    Err(settings_conflict())
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_node::access::{Caller, Change};
    use raftwerk_node::access_batch::Edit;

    #[test]
    fn batch_takes_the_waiting_changes_in_order_without_cancelled_ones() {
        let queue = AccessQueue::default();
        let mut results = Vec::from_iter((0..MAX_BATCH + 2).map(|number| {
            let (reply, result) = oneshot::channel();
            let request = AccessRequest {
                caller: Caller::Supervisor,
                edit: Edit::Change(Change::AddRole(number.to_string())),
            };
            queue.waiting.lock().push_back((request, reply));
            result
        }));
        drop(results.remove(0));
        for expected in [1..MAX_BATCH + 1, MAX_BATCH + 1..MAX_BATCH + 2, 0..0] {
            let roles = queue
                .take_batch()
                .into_iter()
                .map(|(request, _)| match request.edit {
                    Edit::Change(Change::AddRole(role)) => role,
                    other => panic!("{other:?}"),
                });
            assert_eq!(
                Vec::from_iter(roles),
                Vec::from_iter(expected.map(|number| number.to_string()))
            );
        }
    }
}
