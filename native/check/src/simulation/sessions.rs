//! The clients of the retry stages, which repeat `append` requests as if responses had been lost.

use crate::cluster::Cluster;
use crate::protocol::{LIST_KEY, Request, Session};
use raftwerk_core::rng::Rng;

const CLIENTS: usize = 3;
/// How often, in percent, a delayed copy of any earlier request arrives.
const LATE_DUPLICATE: u64 = 15;
/// How often, in percent, a client misses a response and retries a request that has succeeded.
const LOST_RESPONSE: u64 = 30;

/// Each client's requests, in the order of their sequence numbers.
#[derive(Default)]
pub struct Sessions([Vec<Request>; CLIENTS]);

impl Sessions {
    /// The next `append` that a random client sends: a new one, a retry or a late duplicate.
    pub fn next_append(&mut self, rng: &mut Rng, cluster: &Cluster) -> Request {
        let client = rng.below(CLIENTS as u64) as usize;
        let history = &self.0[client];
        if let Some(&latest) = history.last() {
            if rng.below(100) < LATE_DUPLICATE {
                return history[rng.below(history.len() as u64) as usize];
            }
            if !cluster.checker.is_acknowledged(latest) || rng.below(100) < LOST_RESPONSE {
                return latest;
            }
        }
        self.start_append(client, cluster)
    }

    /// A new `append` from the client that has sent the fewest, among those that wait for no
    /// response. `None` if all of them wait.
    pub fn new_append(&mut self, cluster: &Cluster) -> Option<Request> {
        let is_idle = |client: &usize| {
            let latest = self.0[*client].last();
            latest.is_none_or(|append| cluster.checker.is_acknowledged(*append))
        };
        let client = (0..CLIENTS)
            .filter(is_idle)
            .min_by_key(|client| self.0[*client].len())?;
        Some(self.start_append(client, cluster))
    }

    fn start_append(&mut self, client: usize, cluster: &Cluster) -> Request {
        let history = &mut self.0[client];
        let request = Request {
            session: Some(Session {
                client_id: client as i64 + 1,
                seq: history.len() as i64 + 1,
            }),
            ..Request::write(cluster.next_request_id(), LIST_KEY)
        };
        history.push(request);
        request
    }

    /// Every request so far.
    pub fn all(&self) -> Vec<Request> {
        self.0.concat()
    }

    /// The latest request of each client, which it may still be waiting for.
    pub fn latest(&self) -> Vec<Request> {
        self.0
            .iter()
            .filter_map(|history| history.last().copied())
            .collect()
    }
}
