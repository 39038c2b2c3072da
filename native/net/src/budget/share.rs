//! What one connection holds of all that clients share, so that it cannot take everything.
//!
//! All requests of a connection run in its task, and find its share there. Work in other tasks has none,
//! unless it [inherits](inherit) it.
//! The unit is not the address, since a proxy or a host may have all the clients of a node.

use super::Pools;
use super::delivery::UnreadResponses;
use std::sync::{Arc, OnceLock};
use tokio::sync::Semaphore;

tokio::task_local! {
    static SHARE: Arc<Share>;
}

/// Most connections never need these, so each is made when it is first used.
#[derive(Default)]
pub(super) struct Share {
    pub inbound: OnceLock<Pools>,
    pub outbound: OnceLock<Pools>,
    requests: OnceLock<Arc<Semaphore>>,
    pub unread: UnreadResponses,
}

/// Serves a connection with a share of its own.
pub fn scope<F: Future>(connection: F) -> impl Future<Output = F::Output> {
    SHARE.scope(Arc::default(), connection)
}

/// Lets the work of another task count for the connection that calls this.
pub fn inherit<F: Future>(work: F) -> impl Future<Output = F::Output> {
    SHARE.scope(SHARE.try_with(Arc::clone).unwrap_or_default(), work)
}

/// Looks at the share of the connection that calls this.
pub(super) fn with<T>(look: impl FnOnce(&Share) -> T) -> Option<T> {
    SHARE.try_with(|share| look(share)).ok()
}

/// The permits for the requests that this connection has in progress, of which there are `most`.
#[must_use]
pub fn requests(most: usize) -> Option<Arc<Semaphore>> {
    let new = || Arc::new(Semaphore::new(most));
    with(|share| Arc::clone(share.requests.get_or_init(new)))
}
