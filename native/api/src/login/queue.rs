//! A fair queue for password hashing, round-robin by address and then by user. A client that keeps
//! failing delays others by only a hash or two, however many connections it uses.

use raftwerk_net::grpc::deadline;
use raftwerk_wire::access::AccessError;
use std::collections::HashMap;
use std::hash::Hash;
use std::net::IpAddr;
use std::sync::{Arc, LazyLock, Mutex, PoisonError, Weak};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

/// Passwords of one address that wait.
const OF_ADDRESS: usize = 512;

/// Queued passwords per address and user.
const OF_NAME: usize = 384;

/// Names that agree in this many characters share a line.
const NAME_CHARACTERS: usize = 64;

/// The queue of this process, in which guessing cannot take more than half of the cores.
pub static HASHING: LazyLock<Queue> = LazyLock::new(|| {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    Queue::new((cores / 2).max(1))
});

/// A password passes through its user's queue, its address's queue and the global queue.
pub struct Queue {
    threads: usize,
    names: Lines<(Option<IpAddr>, String)>,
    addresses: Lines<Option<IpAddr>>,
    common: Arc<Semaphore>,
}

/// Permission to hash one password.
pub type Permit = Vec<OwnedSemaphorePermit>;

impl Queue {
    fn new(threads: usize) -> Queue {
        Queue {
            threads,
            names: Lines(Mutex::default()),
            addresses: Lines(Mutex::default()),
            common: Arc::new(Semaphore::new(threads)),
        }
    }

    /// Waits until a password may be hashed.
    ///
    /// # Errors
    /// The address's queue is full, or the wait timed out.
    pub async fn acquire(&self, from: Option<IpAddr>, name: &str) -> Result<Permit, AccessError> {
        // The name stays in memory as a key, and anybody can send a long one.
        let name: String = name.chars().take(NAME_CHARACTERS).collect();
        let lines = [
            self.names.join((from, name), 1, OF_NAME)?,
            self.addresses.join(from, self.threads, OF_ADDRESS)?,
            Arc::clone(&self.common),
        ];
        let passed = async {
            let mut permit = Vec::new();
            for line in lines {
                permit.extend(line.acquire_owned().await);
            }
            permit
        };
        let permit = timeout_at(deadline::for_queue(Instant::now()), passed);
        permit.await.or(Err(AccessError::Busy))
    }
}

/// A line for each key. It exists while somebody is in it.
struct Lines<K>(Mutex<HashMap<K, Weak<Semaphore>>>);

impl<K: Eq + Hash> Lines<K> {
    /// The line of a key, which lets `width` pass at a time, unless `most` are in it.
    fn join(&self, key: K, width: usize, most: usize) -> Result<Arc<Semaphore>, AccessError> {
        let mut lines = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if lines.len() == lines.capacity() {
            lines.retain(|_, line| line.strong_count() > 0);
        }
        let known = lines.entry(key).or_default();
        if known.strong_count() >= most {
            return Err(AccessError::Busy);
        }
        let line = known.upgrade();
        let line = line.unwrap_or_else(|| Arc::new(Semaphore::new(width)));
        *known = Arc::downgrade(&line);
        Ok(line)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::future::join_all;

    /// The order in which these are served if they arrive together.
    async fn order(logins: &[(u8, &str)]) -> Vec<usize> {
        let (queue, order) = (&Queue::new(1), &Mutex::new(Vec::new()));
        let log_in = |(number, &(host, name)): (usize, &(u8, &'_ str))| {
            let (from, name) = (Some(IpAddr::from([127, 0, 0, host])), name.to_string());
            async move {
                let _permit = queue.acquire(from, &name).await.expect("nobody is refused");
                order.lock().expect("sound").push(number);
                tokio::task::yield_now().await;
            }
        };
        join_all(logins.iter().enumerate().map(log_in)).await;
        order.lock().expect("sound").clone()
    }

    #[tokio::test]
    async fn many_attempts_of_one_client_do_not_keep_another_waiting() {
        let (guess, other_name) = ((1, "root"), (1, "ada"));
        assert_eq!(order(&[guess, guess, guess, other_name]).await[1], 3);
        let other_address = (2, "a");
        let logins = [(1, "a"), (1, "b"), (1, "c"), other_address];
        assert_eq!(order(&logins).await[1], 3);
    }

    #[test]
    fn a_full_line_refuses_only_its_own_key() {
        let lines = Lines(Mutex::default());
        let first = lines.join("a", 1, 1);
        assert!(first.is_ok() && lines.join("a", 1, 1).is_err());
        assert!(lines.join("b", 1, 1).is_ok());
        drop(first);
        assert!(lines.join("a", 1, 1).is_ok());
    }
}
