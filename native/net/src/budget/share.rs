//! Per-connection limits on shared resources, so that one connection cannot exhaust them.
//!
//! All requests of a connection run in its task, and find its share in a task-local. Other tasks
//! have none unless they [`inherit`] it. Limits are not per address, because a proxy or a single
//! host may carry all of a node's clients.

use super::delivery::UnreadResponses;
use super::{INBOUND, Pools};
use crate::limits::HTTP2_PROBE_INTERVAL;
use crate::pace::{self, Capacity, Shortage};
use parking_lot::Mutex;
use std::ops::Range;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::Instant;

/// A client that sends nothing for this long has missed two pings.
const SILENCE: Duration = HTTP2_PROBE_INTERVAL.saturating_mul(2);

tokio::task_local! {
    static SHARE: Arc<Share>;
}

/// One connection's share of the server's resources. The limits are created on first use, because
/// most connections never need them.
#[derive(Default)]
pub(super) struct Share {
    /// What the connection shares with the others of its server.
    capacity: Arc<Capacity>,
    /// The part of the memory budget for requests that this connection may use.
    pub inbound: OnceLock<Pools>,
    /// The same for the budget for responses.
    pub outbound: OnceLock<Pools>,
    /// Reported when a request starts to wait for one of those parts.
    pub shortage: Shortage,
    /// See [`requests`].
    requests: OnceLock<Arc<Semaphore>>,
    /// The large responses that the client has not finished reading.
    pub unread: UnreadResponses,
    /// The first and last input since the client was last silent. See [`responsive_for`].
    input: Mutex<Option<Range<Instant>>>,
    /// The first and last of the latest refusals. See [`record_watch_refusal`].
    watch_refusals: Mutex<Option<Range<Instant>>>,
}

/// Serves a connection with a share of its own.
pub fn scope<F: Future>(capacity: Arc<Capacity>, connection: F) -> impl Future<Output = F::Output> {
    let share = Share {
        capacity,
        ..Share::default()
    };
    SHARE.scope(Arc::new(share), connection)
}

/// The capacity of the current connection's server. Outside a connection, nothing is short.
#[must_use]
pub fn capacity() -> Arc<Capacity> {
    with(|share| Arc::clone(&share.capacity)).unwrap_or_default()
}

/// Charges `work`, which will run in another task, to the current connection.
pub fn inherit<F: Future>(work: F) -> impl Future<Output = F::Output> {
    SHARE.scope(SHARE.try_with(Arc::clone).unwrap_or_default(), work)
}

/// Runs `read` on the current connection's share, if there is one.
pub(super) fn with<T>(read: impl FnOnce(&Share) -> T) -> Option<T> {
    SHARE.try_with(|share| read(share)).ok()
}

/// The semaphore that limits the current connection to `max` concurrent requests.
#[must_use]
pub fn requests(max: usize) -> Option<Arc<Semaphore>> {
    let new = || Arc::new(Semaphore::new(max));
    with(|share| Arc::clone(share.requests.get_or_init(new)))
}

/// Whether further requests of the current connection have to wait, because it has used up its part
/// of the memory for requests, or runs as many as [`requests`] allows.
pub(crate) fn is_blocking_requests() -> bool {
    INBOUND.is_share_exhausted()
        || with(|share| Some(share.requests.get()?.available_permits())).flatten() == Some(0)
}

/// Records that the client has sent something while [`is_blocking_requests`].
pub(crate) fn record_input() {
    with(|share| extend(&mut share.input.lock(), Instant::now(), SILENCE));
}

/// Records that a watch of the current connection was refused, and returns for how long that has
/// kept happening without a `pause`.
#[must_use]
pub fn record_watch_refusal(pause: Duration) -> Duration {
    let record = |share: &Share| extend(&mut share.watch_refusals.lock(), Instant::now(), pause);
    with(record).unwrap_or_default()
}

/// Extends a series of events to `now`, or begins a new one after a `pause`. Returns its length.
fn extend(series: &mut Option<Range<Instant>>, now: Instant, pause: Duration) -> Duration {
    let recent = series.take().filter(|series| now - series.end < pause);
    let start = recent.map_or(now, |series| series.start);
    *series = Some(start..now);
    now - start
}

/// How long the client has kept sending data or answering pings, or zero if it is silent now.
pub(crate) fn responsive_for() -> Duration {
    let input = with(|share| share.input.lock().clone());
    let recent = input
        .flatten()
        .filter(|input| input.end.elapsed() < SILENCE);
    recent.map_or(Duration::ZERO, |input| pace::since(input.start))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn series_ends_after_a_pause() {
        let start = Instant::now();
        let mut series = None;
        for (at, length) in [(0, 0), (4, 4), (8, 8), (13, 0), (14, 1)] {
            let now = start + Duration::from_secs(at);
            let found = extend(&mut series, now, Duration::from_secs(5));
            assert_eq!(found.as_secs(), length);
        }
    }
}
