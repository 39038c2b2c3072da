//! Limits the concurrent requests that are not gRPC calls, because no budget counts small responses.
//!
//! The advertised stream limit is far higher, and some clients never retry a refused stream. So
//! excess requests wait, and are refused only if the queue is full or the wait times out.

use super::hpack::Field;
use crate::limits::{HTTP2_QUEUE_BYTES, HTTP2_REQUESTS_OF_CONNECTION, QUEUE_WAIT};
use crate::pace::{Capacity, Memory};
use raftwerk_wire::routes::{Repeat, Route};
use std::sync::Arc;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

/// Estimated overhead of a queued request, and of each of its headers.
const REQUEST_BYTES: usize = 1 << 10;
const HEADER_BYTES: usize = 96;

/// The lease renewals per connection that may pass the queue, where they could wait behind thousands
/// of watches.
const EXEMPT_RENEWALS: usize = 64;

/// The process's memory for queued requests.
static QUEUED_BYTES: Semaphore = Semaphore::const_new(HTTP2_QUEUE_BYTES);

/// The limits of one connection.
pub struct Admission {
    capacity: Arc<Capacity>,
    connection_permits: Semaphore,
    /// One request per connection is exempt from the node-wide limit, as in HTTP/1.
    exempt_permit: Semaphore,
    renewal_permits: Semaphore,
}

/// A request that may run now, or that has a place in the queue.
pub enum Ticket<'a> {
    Admitted(Permit<'a>),
    /// The permit holds the memory that the request occupies in the queue.
    Queued(&'a Admission, SemaphorePermit<'static>),
}

/// Held while a request runs.
pub struct Permit<'a> {
    connection: Option<SemaphorePermit<'a>>,
    node: Option<SemaphorePermit<'a>>,
}

impl Admission {
    pub fn new(capacity: Arc<Capacity>) -> Admission {
        Admission {
            capacity,
            connection_permits: Semaphore::new(HTTP2_REQUESTS_OF_CONNECTION),
            exempt_permit: Semaphore::new(1),
            renewal_permits: Semaphore::new(EXEMPT_RENEWALS),
        }
    }

    /// Accepts a request with these headers, unless the queue is full. A malformed one has no route.
    pub fn enter(&self, route: Option<Route>, fields: &[Field]) -> Option<Ticket<'_>> {
        if let Ok(connection) = self.connection_permits.try_acquire()
            && let Ok(node) = self
                .exempt_permit
                .try_acquire()
                .or_else(|_| self.capacity.http2_requests.try_acquire())
        {
            return Some(Ticket::Admitted(Permit {
                connection: Some(connection),
                node: Some(node),
            }));
        }
        if route.is_some_and(|route| route.policy().repeat == Repeat::Renewal)
            && let Ok(connection) = self.renewal_permits.try_acquire()
        {
            return Some(Ticket::Admitted(Permit {
                connection: Some(connection),
                node: None,
            }));
        }
        // The request has to wait. Its headers stay in memory meanwhile, so charge them to the
        // queue.
        let header_bytes = fields
            .iter()
            .map(|(name, value)| HEADER_BYTES + name.len() + value.len());
        let bytes = u32::try_from(REQUEST_BYTES + header_bytes.sum::<usize>()).ok()?;
        Some(Ticket::Queued(
            self,
            QUEUED_BYTES.try_acquire_many(bytes).ok()?,
        ))
    }

    /// Waits for a permit of this connection, and then for a node-wide one. One request per
    /// connection may use the exempt permit instead, so that a busy node cannot block a connection
    /// entirely.
    async fn wait(&self) -> Option<Permit<'_>> {
        let connection = Some(self.connection_permits.acquire().await.ok()?);
        let Capacity {
            connections,
            http2_requests,
            ..
        } = &*self.capacity;
        let node = tokio::select! {
            permit = self.exempt_permit.acquire() => permit.ok()?,
            permit = connections.wait_for(http2_requests.acquire()) => permit.ok()?,
        };
        Some(Permit {
            connection,
            node: Some(node),
        })
    }
}

impl<'a> Ticket<'a> {
    /// Waits until the request may run. Returns `None` on timeout.
    pub async fn admitted(self) -> Option<Permit<'a>> {
        match self {
            Ticket::Admitted(permit) => Some(permit),
            // Boxed, so that the future of an ordinary request stays small.
            Ticket::Queued(admission, _bytes) => {
                Box::pin(timeout(QUEUE_WAIT, admission.wait())).await.ok()?
            }
        }
    }
}

impl Permit<'_> {
    /// Stops counting this request toward its connection's limit. A watch may never end, and other
    /// requests on the connection must not wait for it. The same goes for the node's limit, as long
    /// as memory is plentiful.
    pub fn release_for_stream(&mut self) {
        drop(self.connection.take());
        self.node.take_if(|_| Memory::current().is_plentiful());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renewals_pass_queued_watches() {
        let admission = Admission::new(Arc::default());
        let enter = |method, path| admission.enter(Some(Route::of(method, path)), &[]).unwrap();
        let watches = (0..=HTTP2_REQUESTS_OF_CONNECTION).map(|_| enter("GET", "/v1/watch"));
        let watches = Vec::from_iter(watches);
        assert!(matches!(watches.last(), Some(Ticket::Queued(..))));
        assert!(matches!(enter("GET", "/v1/leases/7"), Ticket::Queued(..)));
        for path in ["/v1/leases/7", "/v3/lease/keepalive"] {
            assert!(matches!(enter("POST", path), Ticket::Admitted(_)));
        }
    }
}
