//! Decides how long a node waits for a client that has stopped reading or sending.
//!
//! A stalled client harms nobody until something that it holds runs short. So [`wait_for_stall`]
//! allows [`STALL_TIMEOUT`], and each caller adds a shorter limit that applies only during a shortage.
//!
//! # Who yields to which shortage
//!
//! A client yields only what it holds. The last column names the code that applies the rule, and
//! the manual's "Slow clients" table has the times.
//!
//! | Shortage | It lasts while | Who yields | Where |
//! |---|---|---|---|
//! | Response memory | requests wait for [`OUTBOUND`](crate::budget::OUTBOUND) | Stalled readers. Those that hold a reservation go first, and readers of a write's response last. | `budget::delivery` |
//! | Request memory | requests wait for [`INBOUND`](crate::budget::INBOUND) | Slow uploads that hold a reservation | `request_body` |
//! | A connection's share | the connection has used up its half of a budget, or its request slots | Its paused uploads, if it still answers pings. If it keeps sending requests, also its stalled readers. | both |
//! | Connections and calls | [`Capacity::connections`] is active | Stalled readers and slow uploads | both |
//! | Request slots | [`Capacity::requests`] is active | Slow HTTP uploads | `request_body` |
//! | Watches | [`Capacity::watches`] is active | Stalled connections and HTTP streams that carry a watch | `budget::delivery` |
//! | Memory, early | [`Memory::is_history_at_risk`] | Stalled readers that hold a copy of the store: large lists and backups | [`Memory::needs_copy_back`] |
//! | Memory, late | [`Memory::is_high`] | Also all other stalled readers, and paused uploads. While it keeps running out, readers of large responses go first. | both |
//! | Observers | [`Capacity::observers`] is active | Stalled subscribers of `/v1/observe` | the API's `console::subscriber` |
//! | Backups, DNS connections, large gateway messages | their own [`Shortage`] is active | Stalled holders of that permit | the API's `service::backup`, `dns` and `etcd::gateway` |
//!
//! A watch that is behind also holds compacted events. The node drops those by itself once they
//! exceed a share of its free memory (`raftwerk_node::watches`), and the watch then ends as compacted.
//!
//! A request that waits for memory holds its body and its permits. After its queue timeout, it
//! fails during any of the shortages of memory, connections or request slots.

use crate::limits::{
    HTTP2_REQUESTS_OF_NODE, QUEUE_WAIT, SLOW_TIME, SLOW_TIME_UNDER_PRESSURE, STALL_TIMEOUT,
};
use parking_lot::Mutex;
use std::pin::pin;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::{Notify, Semaphore};
use tokio::time::{Instant, sleep, timeout};

/// The shortest and longest time between two checks of a stalled client.
const MIN_CHECK_INTERVAL: Duration = Duration::from_millis(100);
const MAX_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How long a reported shortage lasts. Every stalled client is checked within this time.
const SHORTAGE_TIME: Duration = Duration::from_secs(2);

tokio::task_local! {
    /// The deadline of the gRPC call being polled.
    pub(crate) static DEADLINE: Instant;
}

/// When the current request must stop waiting in a queue that it entered at `joined`.
///
/// Without a gRPC deadline, that is [`QUEUE_WAIT`] later. With one, it is [`QUEUE_WAIT`] after the
/// deadline. The deadline then always expires first, so the client gets `DeadlineExceeded` rather
/// than an overload error.
#[must_use]
pub fn queue_deadline(joined: Instant) -> Instant {
    let deadline = DEADLINE.try_with(|deadline| *deadline);
    deadline.unwrap_or(joined) + QUEUE_WAIT
}

/// Tests set this variable to make clients' pauses count that many times.
static SPEEDUP: LazyLock<u32> = LazyLock::new(|| {
    let factor = std::env::var("RAFTWERK_TEST_SPEEDUP").unwrap_or_default();
    factor.parse().unwrap_or(1).max(1)
});

static EPOCH: LazyLock<Instant> = LazyLock::new(Instant::now);

static RECHECK: Notify = Notify::const_new();

static MEMORY: LazyLock<Mutex<Memory>> = LazyLock::new(Mutex::default);

/// The time that a client has taken since `start`.
#[must_use]
pub fn since(start: Instant) -> Duration {
    start.elapsed() * *SPEEDUP
}

/// Completes after [`STALL_TIMEOUT`], or as soon as `must_yield` is true for the time waited so far.
/// The caller drops this future when its client makes progress.
pub async fn wait_for_stall(must_yield: impl Fn(Duration) -> bool) {
    let started_at = Instant::now();
    // Most waits are brief, and should not touch the shared `Notify`.
    let mut delay = SLOW_TIME_UNDER_PRESSURE / *SPEEDUP;
    if !must_yield(Duration::ZERO) {
        loop {
            sleep(delay).await;
            let recheck = RECHECK.notified();
            let pause = since(started_at);
            if pause >= STALL_TIMEOUT || must_yield(pause) {
                return;
            }
            let checked_at = Instant::now();
            let _ = timeout(MAX_CHECK_INTERVAL, recheck).await;
            delay = MIN_CHECK_INTERVAL.saturating_sub(checked_at.elapsed());
        }
    }
}

/// Runs `step`, which waits for a client. Returns `None` if [`wait_for_stall`] completes first.
pub async fn unless_stalled<T>(
    step: impl Future<Output = T>,
    must_yield: impl Fn(Duration) -> bool,
) -> Option<T> {
    tokio::select! {
        biased;
        output = step => Some(output),
        // Boxed, so that the future of a request that need not wait stays small.
        () = async move { Box::pin(wait_for_stall(must_yield)).await } => None,
    }
}

/// Has all stalled clients checked, because something has just run short.
pub(crate) fn recheck() {
    RECHECK.notify_waiters();
}

/// The permits and shortages that all connections of one server share. Code that runs in a
/// connection's task finds them with [`share::capacity`](crate::budget::share::capacity).
#[derive(Debug)]
pub struct Capacity {
    /// Connections and calls, which any stalled client may hold.
    pub connections: Shortage,
    /// Watches, and the connections that may carry them.
    pub watches: Shortage,
    /// The permits of running HTTP requests. An upload holds one, but a response does not.
    pub requests: Shortage,
    /// Subscriptions to `/v1/observe`.
    pub observers: Shortage,
    /// The running requests of all HTTP/2 connections, except gRPC calls.
    pub(crate) http2_requests: Semaphore,
}

impl Default for Capacity {
    fn default() -> Capacity {
        Capacity {
            connections: Shortage::new(),
            watches: Shortage::new(),
            requests: Shortage::new(),
            observers: Shortage::new(),
            http2_requests: Semaphore::new(HTTP2_REQUESTS_OF_NODE),
        }
    }
}

/// Whether one kind of permit has recently run out.
#[derive(Debug, Default)]
pub struct Shortage {
    /// In milliseconds since [`EPOCH`].
    ends_at: AtomicU64,
}

impl Shortage {
    /// Creates the state of a resource that is plentiful.
    #[must_use]
    pub const fn new() -> Shortage {
        let ends_at = AtomicU64::new(0);
        Shortage { ends_at }
    }

    /// Records that a request found no permit.
    pub fn report(&self) {
        let ends_at = EPOCH.elapsed() + SHORTAGE_TIME;
        self.ends_at.store(ends_at.as_millis() as u64, Relaxed);
        recheck();
    }

    /// Awaits a permit, and reports the shortage for as long as that takes.
    pub async fn wait_for<T>(&self, permit: impl Future<Output = T>) -> T {
        let mut permit = pin!(permit);
        let mut delay = MIN_CHECK_INTERVAL;
        loop {
            if let Ok(permit) = timeout(delay, &mut permit).await {
                return permit;
            }
            self.report();
            delay = SHORTAGE_TIME / 2;
        }
    }

    /// Whether stalled holders should give their permits up.
    pub fn is_active(&self) -> bool {
        EPOCH.elapsed() < Duration::from_millis(self.ends_at.load(Relaxed))
    }
}

/// A measurement of the node's memory. The default stands for a process that measures none.
#[derive(Clone, Copy, Debug, Default)]
pub struct Memory {
    /// The bytes left until the node rejects new data.
    pub headroom: u64,
    /// Whether the node is close to that point.
    pub is_high: bool,
    /// Whether the node is close to shortening its history for lack of memory.
    pub is_history_at_risk: bool,
}

impl Memory {
    /// The latest measurement.
    #[must_use]
    pub fn current() -> Memory {
        *MEMORY.lock()
    }

    /// Makes this the latest measurement.
    pub fn publish(self) {
        *MEMORY.lock() = self;
        if self.is_short() {
            recheck();
        }
    }

    /// Whether memory is measured, and not high. Streams may then exceed the fixed limits on
    /// connections and calls, so that one node can carry the clients of the whole cluster.
    #[must_use]
    pub fn is_plentiful(self) -> bool {
        self.headroom > 0 && !self.is_high
    }

    pub(crate) fn is_short(self) -> bool {
        self.is_high || self.is_history_at_risk
    }

    /// Whether memory is short, and the headroom has fallen by an eighth since `before`.
    #[must_use]
    pub fn is_running_out(self, before: Memory) -> bool {
        self.is_short() && self.headroom < before.headroom / 8 * 7
    }

    /// Whether a reader must give up an unread response, because the node is about to reject new
    /// data. It has paused since the measurement `before`.
    pub(crate) fn needs_response_back(self, before: Memory, pause: Duration) -> bool {
        self.is_high && self.is_running_out(before) && pause >= SLOW_TIME_UNDER_PRESSURE
    }

    /// Whether a reader must give up its copy of the store, which keeps overwritten values in memory.
    /// It has paused since the measurement `before`, and gets less time if memory is running out fast.
    #[must_use]
    pub fn needs_copy_back(self, before: Memory, pause: Duration) -> bool {
        let limit = if self.is_running_out(before) {
            SLOW_TIME_UNDER_PRESSURE
        } else {
            SLOW_TIME
        };
        self.is_short() && pause >= limit
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::{pending, ready};

    #[tokio::test]
    async fn stalled_holder_yields_only_to_a_waiter() {
        let shortage = Shortage::new();
        shortage.wait_for(ready(())).await;
        assert!(!shortage.is_active());
        let holder = unless_stalled(pending::<()>(), |_| shortage.is_active());
        assert_eq!(shortage.wait_for(holder).await, None);
    }

    #[test]
    fn copy_is_needed_back_only_while_memory_is_short() {
        let memory = |headroom, is_history_at_risk| Memory {
            headroom,
            is_history_at_risk,
            is_high: false,
        };
        let before = memory(800, false);
        assert!(!memory(400, false).needs_copy_back(before, STALL_TIMEOUT));
        assert!(memory(400, true).needs_copy_back(before, SLOW_TIME_UNDER_PRESSURE));
        assert!(!memory(790, true).needs_copy_back(before, SLOW_TIME_UNDER_PRESSURE));
        assert!(memory(790, true).needs_copy_back(before, SLOW_TIME));
        for (headroom, is_high, is_needed) in
            [(400, false, false), (790, true, false), (400, true, true)]
        {
            let now = Memory {
                is_high,
                ..memory(headroom, true)
            };
            assert_eq!(
                now.needs_response_back(before, SLOW_TIME_UNDER_PRESSURE),
                is_needed
            );
        }
    }
}
