//! A fair queue for password hashing, round-robin by address and then by user. A client that keeps
//! failing delays others by only a hash or two, however many connections it uses.

use parking_lot::Mutex;
use raftwerk_net::pace::queue_deadline;
use raftwerk_net::rejections::Limit;
use raftwerk_wire::access::AccessError;
use std::collections::HashMap;
use std::hash::Hash;
use std::net::IpAddr;
use std::sync::{Arc, LazyLock, Weak};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

/// Queued passwords per address.
const MAX_PER_ADDRESS: usize = 512;

/// Queued passwords per address and user.
const MAX_PER_USER: usize = 384;

/// User names that share a prefix of this length share a queue.
const NAME_CHARACTERS: usize = 64;

/// The process-wide queue. Password guessing can occupy at most half of the cores.
pub static HASHING: LazyLock<Queue> = LazyLock::new(|| {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    Queue::new((cores / 2).max(1))
});

/// A password passes through its user's queue, its address's queue and the global queue.
pub struct Queue {
    threads: usize,
    names: KeyedQueues<(Option<IpAddr>, String)>,
    addresses: KeyedQueues<Option<IpAddr>>,
    common: Arc<Semaphore>,
}

/// Permission to hash one password.
pub type Permit = Vec<OwnedSemaphorePermit>;

impl Queue {
    fn new(threads: usize) -> Queue {
        Queue {
            threads,
            names: KeyedQueues(Mutex::default()),
            addresses: KeyedQueues(Mutex::default()),
            common: Arc::new(Semaphore::new(threads)),
        }
    }

    /// Waits until a password may be hashed.
    ///
    /// # Errors
    /// The address's queue is full, or the wait timed out.
    pub async fn acquire(&self, from: Option<IpAddr>, name: &str) -> Result<Permit, AccessError> {
        // Truncate the name, because it is kept as a map key and the client is unauthenticated.
        let name: String = name.chars().take(NAME_CHARACTERS).collect();
        // A login passes through three queues: that of its address and user name, that of its
        // address, and the common one. So one client cannot fill the common queue.
        let queues = [
            self.names
                .join((from, name), /* permits */ 1, MAX_PER_USER)?,
            self.addresses.join(from, self.threads, MAX_PER_ADDRESS)?,
            Arc::clone(&self.common),
        ];
        let acquire_all = async {
            let mut permit = Vec::new();
            for semaphore in queues {
                permit.extend(semaphore.acquire_owned().await);
            }
            permit
        };
        let permit = timeout_at(queue_deadline(Instant::now()), acquire_all);
        permit
            .await
            .map_err(|_| Limit::Logins.reject(AccessError::Busy))
    }
}

/// One semaphore per key, which exists only while it has waiters or holders.
struct KeyedQueues<K>(Mutex<HashMap<K, Weak<Semaphore>>>);

impl<K: Eq + Hash> KeyedQueues<K> {
    /// The semaphore for `key`, created with `permits` permits if it does not exist. Fails if
    /// `max_waiters` requests already hold it or wait for it.
    fn join(
        &self,
        key: K,
        permits: usize,
        max_waiters: usize,
    ) -> Result<Arc<Semaphore>, AccessError> {
        let mut queues = self.0.lock();
        // Before the map has to grow, remove the semaphores that nobody uses any more.
        if queues.len() == queues.capacity() {
            queues.retain(|_, semaphore| semaphore.strong_count() > 0);
        }
        let known = queues.entry(key).or_default();
        // Every holder and every waiter owns one `Arc` of the semaphore.
        if known.strong_count() >= max_waiters {
            return Err(Limit::Logins.reject(AccessError::Busy));
        }
        let semaphore = known.upgrade();
        let semaphore = semaphore.unwrap_or_else(|| Arc::new(Semaphore::new(permits)));
        *known = Arc::downgrade(&semaphore);
        Ok(semaphore)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::future::join_all;

    /// The indexes of these logins, in the order in which they are served if they arrive together.
    /// Each login is the last byte of the client's address, and a user name.
    async fn order(logins: &[(u8, &str)]) -> Vec<usize> {
        let queue = &Queue::new(/* threads */ 1);
        let order = &Mutex::new(Vec::new());
        let log_in = |(number, &(host, name)): (usize, &(u8, &'_ str))| {
            let from = Some(IpAddr::from([127, 0, 0, host]));
            let name = name.to_string();
            async move {
                let _permit = queue
                    .acquire(from, &name)
                    .await
                    .expect("the queue has capacity");
                order.lock().push(number);
                tokio::task::yield_now().await;
            }
        };
        join_all(logins.iter().enumerate().map(log_in)).await;
        order.lock().clone()
    }

    #[tokio::test]
    async fn one_client_cannot_starve_another() {
        let guess = (1, "root");
        let other_name = (1, "ada");
        // The other client's login arrives last (index 3), but is served second.
        assert_eq!(order(&[guess, guess, guess, other_name]).await[1], 3);
        let other_address = (2, "a");
        let logins = [(1, "a"), (1, "b"), (1, "c"), other_address];
        assert_eq!(order(&logins).await[1], 3);
    }

    #[test]
    fn full_queue_rejects_only_its_own_key() {
        let queues = KeyedQueues(Mutex::default());
        let join = |key| queues.join(key, /* permits */ 1, /* max_waiters */ 1);
        let first = join("a");
        assert!(first.is_ok() && join("a").is_err());
        assert!(join("b").is_ok());
        drop(first);
        assert!(join("a").is_ok());
    }

    #[test]
    fn queue_in_use_outlasts_many_unused_ones() {
        let queues = KeyedQueues(Mutex::default());
        let join = |key| queues.join(key, /* permits */ 1, /* max_waiters */ 1);
        let _held = join(0).unwrap();
        assert!((1..1_000).all(|key| join(key).is_ok()));
        assert!(join(0).is_err());
        assert!(queues.0.lock().len() < 100);
    }
}
