//! Limits the open connections of a server, and reserves some for the cluster and its operators.
//!
//! Clients, peers and probes share one port, and a connection's purpose is unknown until its first
//! request. So there are *client* permits and additional *reserved* permits:
//!
//! - A new connection takes a client permit if one is free, and otherwise a reserved permit.
//! - A reserved permit serves only cluster and operator requests. For any other request, the
//!   connection takes over the client permit of the longest idle connection, which is evicted. If
//!   none is idle, stalled clients are disconnected, and failing that the response is 503.
//! - When all reserved permits are taken too, new connections wait in the accept queue.
//! - A connection with an [`Endless`] response is never idle. It counts against a separate allowance
//!   while that lasts, which frees its client permit. While memory is plentiful, any connection may
//!   use that allowance.
//! - Connections with watches leave half of the client permits to others.
//! - Once watches are refused, the remaining memory limits the client permits too. Otherwise the
//!   refused clients' connections would fill it. Those are evicted without having to be idle.
//!
//! A pool that leaks connections therefore loses its oldest ones, instead of locking out other
//! clients.

use crate::limits::{
    CONNECTION_HEADROOM_BYTES, IDLE_CLOSED_AFTER, IDLE_CONNECTION_HEADROOM_BYTES, PERMIT_WAIT,
    WATCHES,
};
use crate::open_files::SocketLimits;
use crate::pace::{Capacity, Memory};
use crate::rejections::Limit;
use crate::streaming::Endless;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};
use tokio::sync::Notify;
use tokio::time::timeout;

/// How often a waiter rechecks, since nothing notifies it when a connection becomes idle.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The permits that stay free when memory runs short, for example for an operator who deletes keys.
const SPARE_CONNECTIONS: usize = 64;

/// All permits of one server.
pub struct Permits {
    pub capacity: Arc<Capacity>,
    max_clients: usize,
    max_reserved: usize,
    /// How many connections may be open in addition to `max_clients`.
    max_extra: usize,
    /// How many connections may carry a watch.
    max_watching: usize,
    table: Mutex<PermitTable>,
    freed: Notify,
    epoch: Instant,
}

/// The open connections.
#[derive(Default)]
struct PermitTable {
    last_id: u64,
    open: BTreeMap<u64, Arc<ConnectionState>>,
    /// How many of them hold one of the permits that are reserved for peers and operators.
    reserved_count: usize,
    /// How many of the others carry an endless response.
    streaming_count: usize,
    /// How many of those carry a watch.
    watching_count: usize,
    /// How many further connections the free memory allows, or did when they were opened.
    allowance: usize,
    /// The limit on client connections without a stream, from a refused watch until memory is no
    /// longer high.
    crowded_limit: Option<usize>,
}

/// The activity of one connection, from which idleness is determined.
pub struct ConnectionState {
    id: u64,
    /// The server's start time, which `last_activity_ms` is relative to.
    epoch: Instant,
    /// Whether its permit is a reserved one, which serves only peers and operators.
    reserved: AtomicBool,
    stream_count: AtomicUsize,
    watch_count: AtomicUsize,
    /// Whether it has ever asked for a watch stream.
    has_watched: AtomicBool,
    /// The permit of a WebSocket, which has no response body to hold it.
    websocket: Mutex<Option<StreamPermit>>,
    /// A request is in progress, or the connection is a WebSocket.
    busy: AtomicBool,
    /// Part of a response is waiting for the client to read it.
    writing: AtomicBool,
    /// When bytes were last received or sent, in milliseconds since `epoch`.
    last_activity_ms: AtomicU64,
    evicted: AtomicBool,
    eviction: Notify,
}

/// One connection's permit, which is released on drop.
pub struct ConnectionPermit {
    permits: Arc<Permits>,
    state: Arc<ConnectionState>,
}

/// Counts one endless response. After a connection's last one, it needs a client permit again.
pub struct StreamPermit {
    kind: Endless,
    permits: Arc<Permits>,
    state: Arc<ConnectionState>,
}

impl Permits {
    /// Creates the permits for these connection limits.
    #[must_use]
    pub fn new(limits: SocketLimits, capacity: Arc<Capacity>) -> Permits {
        Permits {
            capacity,
            max_clients: limits.clients,
            max_reserved: limits.reserved,
            max_extra: limits.watch_connections,
            max_watching: limits.watches(),
            table: Mutex::default(),
            freed: Notify::new(),
            epoch: Instant::now(),
        }
    }

    /// Waits for a client permit or, if all are taken, for one of the permits that are reserved for
    /// peers and operators.
    pub async fn acquire(self: &Arc<Self>) -> ConnectionPermit {
        loop {
            match self.try_acquire() {
                Some(permit) => return permit,
                None => self.capacity.connections.report(),
            }
            let _ = timeout(POLL_INTERVAL, self.freed.notified()).await;
        }
    }

    fn try_acquire(self: &Arc<Self>) -> Option<ConnectionPermit> {
        let mut table = self.table.lock();
        let is_reserved = !self.has_free_client_permit(&mut table, Memory::current());
        if is_reserved && table.reserved_count >= self.max_reserved {
            return None;
        }
        if is_reserved {
            table.reserved_count += 1;
        }
        table.last_id += 1;
        let state = Arc::new(ConnectionState {
            id: table.last_id,
            epoch: self.epoch,
            reserved: AtomicBool::new(is_reserved),
            stream_count: AtomicUsize::new(0),
            watch_count: AtomicUsize::new(0),
            has_watched: AtomicBool::new(false),
            websocket: Mutex::default(),
            busy: AtomicBool::new(false),
            writing: AtomicBool::new(false),
            last_activity_ms: AtomicU64::new(0),
            evicted: AtomicBool::new(false),
            eviction: Notify::new(),
        });
        state.touch();
        table.open.insert(state.id, Arc::clone(&state));
        let permits = Arc::clone(self);
        Some(ConnectionPermit { permits, state })
    }

    /// Gets a client permit for a connection that was accepted with one of the permits reserved for
    /// peers and operators, but has turned out to be a client. Evicts an idle connection if
    /// necessary. Returns false if no permit becomes free within [`PERMIT_WAIT`].
    pub async fn acquire_client_permit(&self, state: &ConnectionState) -> bool {
        let started_at = Instant::now();
        loop {
            {
                let mut table = self.table.lock();
                if self.has_free_client_permit(&mut table, Memory::current()) {
                    let was_reserved = state.reserved.swap(false, Relaxed);
                    if was_reserved {
                        table.reserved_count -= 1;
                    }
                    return true;
                }
                // An evicted connection frees its permit soon, so that is always worth waiting for.
                let has_evicted = table.evict_longest_idle(self.capacity.watches.is_active());
                if !has_evicted {
                    self.capacity.connections.report();
                }
                // This connection keeps its reserved permit while it waits. Waiting clients must
                // not lock out peers, so it gives up if over half of those permits are in use.
                let are_reserved_scarce = table.reserved_count > self.max_reserved / 2;
                if !has_evicted && (are_reserved_scarce || started_at.elapsed() >= PERMIT_WAIT) {
                    Limit::Connections.record();
                    return false;
                }
            }
            let _ = timeout(POLL_INTERVAL, self.freed.notified()).await;
        }
    }

    /// Records that a connection carries an endless response, until the result is dropped. This may
    /// free its client permit. Returns `None` if too many other connections carry streams.
    #[must_use]
    pub fn begin_stream(
        self: &Arc<Self>,
        state: &Arc<ConnectionState>,
        kind: Endless,
    ) -> Option<StreamPermit> {
        state.has_watched.fetch_or(kind == Endless::Watch, Relaxed);
        let mut table = self.table.lock();
        if state.stream_count.load(Relaxed) == 0
            && table.streaming_count >= self.max_clients + WATCHES
            && !Memory::current().is_plentiful()
        {
            self.capacity.watches.report();
            return Limit::WatchConnections.reject(None);
        }
        // The table counts connections, so only the first response of each kind adds one.
        if kind == Endless::Watch {
            let is_first = !state.carries_watch();
            if is_first && table.watching_count >= self.max_watching {
                self.capacity.watches.report();
                return Limit::WatchConnections.reject(None);
            }
            state.watch_count.fetch_add(1, Relaxed);
            table.watching_count += usize::from(is_first);
        }
        table.streaming_count += usize::from(state.stream_count.fetch_add(1, Relaxed) == 0);
        self.freed.notify_waiters();
        let permits = Arc::clone(self);
        let state = Arc::clone(state);
        Some(StreamPermit {
            kind,
            permits,
            state,
        })
    }

    fn has_free_client_permit(&self, table: &mut PermitTable, memory: Memory) -> bool {
        let client_count = table.open.len() - table.reserved_count;
        let affordable_count = (memory.headroom / CONNECTION_HEADROOM_BYTES) as usize;
        // The allowance follows the free memory down only as connections close. Otherwise the next
        // client would have to wait until all of the excess was evicted.
        let kept_count = match client_count.saturating_sub(self.max_clients + table.streaming_count)
        {
            0 => 0,
            used_count => table.allowance.min(used_count + SPARE_CONNECTIONS),
        };
        table.allowance = affordable_count.min(WATCHES).max(kept_count);
        let extra_count = table.streaming_count.saturating_add(table.allowance);
        self.fits_beside_watches(table, memory)
            && client_count < self.max_clients + extra_count.min(self.max_extra)
    }

    /// Whether the memory that watches have left allows another connection without a stream.
    fn fits_beside_watches(&self, table: &mut PermitTable, memory: Memory) -> bool {
        let is_crowded =
            self.capacity.watches.is_active() || table.crowded_limit.is_some() && memory.is_high;
        let is_measured = memory.headroom > 0;
        let count = (table.open.len() - table.reserved_count).saturating_sub(table.streaming_count);
        table.crowded_limit = (is_crowded && is_measured).then(|| {
            let affordable_count = (memory.headroom / IDLE_CONNECTION_HEADROOM_BYTES) as usize;
            // Like the allowance, this limit falls only as connections close.
            let previous = table.crowded_limit.unwrap_or(usize::MAX);
            affordable_count.max(previous.min(count + SPARE_CONNECTIONS))
        });
        table.crowded_limit.is_none_or(|limit| count < limit)
    }
}

impl PermitTable {
    /// Tells the longest idle client connection to close. Returns false if none is idle.
    fn evict_longest_idle(&self, refuses_watches: bool) -> bool {
        let idle = self
            .open
            .values()
            .filter(|state| state.is_idle(refuses_watches));
        let longest = idle.min_by_key(|state| state.last_activity_ms.load(Relaxed));
        let Some(state) = longest else {
            return false;
        };
        Limit::Connections.record();
        state.evicted.store(true, Relaxed);
        state.eviction.notify_one();
        true
    }
}

impl ConnectionState {
    /// Records that bytes were received or sent.
    pub fn touch(&self) {
        let now = u64::try_from(self.epoch.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.last_activity_ms.store(now, Relaxed);
    }

    /// Records whether a request is in progress.
    pub fn set_busy(&self, busy: bool) {
        self.touch();
        self.busy.store(busy, Relaxed);
    }

    /// Records whether a response is waiting for the client to read it.
    pub fn set_writing(&self, writing: bool) {
        self.writing.store(writing, Relaxed);
    }

    /// Whether the connection holds one of the permits that are reserved for peers and operators.
    pub fn has_reserved_permit(&self) -> bool {
        self.reserved.load(Relaxed)
    }

    /// Completes when this connection must close to free its permit.
    pub async fn evicted(&self) {
        self.eviction.notified().await;
    }

    /// Whether a request is in progress, or a response is still being sent.
    pub fn is_active(&self) -> bool {
        self.busy.load(Relaxed) || self.writing.load(Relaxed) || self.stream_count.load(Relaxed) > 0
    }

    /// Whether a watch is open on the connection.
    pub fn carries_watch(&self) -> bool {
        self.watch_count.load(Relaxed) > 0
    }

    /// Holds a WebSocket's permit until the connection closes.
    pub fn set_websocket_permit(&self, permit: Option<StreamPermit>) {
        *self.websocket.lock() = permit;
    }

    /// The time since bytes were last received or sent.
    pub fn idle_time(&self) -> Duration {
        let last_activity = Duration::from_millis(self.last_activity_ms.load(Relaxed));
        self.epoch.elapsed().saturating_sub(last_activity)
    }

    /// Whether the connection can be evicted. A client that sends requests back to back is never
    /// idle, unless it may be retrying a refused watch.
    fn is_idle(&self, refuses_watches: bool) -> bool {
        // Evicting a reserved connection would free no client permit, and one that is already
        // evicted is about to close.
        let is_exempt = self.has_reserved_permit() || self.evicted.load(Relaxed);
        let is_refused = refuses_watches && self.has_watched.load(Relaxed);
        !self.is_active() && !is_exempt && (is_refused || self.idle_time() >= IDLE_CLOSED_AFTER)
    }
}

impl ConnectionPermit {
    /// The pool that this permit belongs to.
    #[must_use]
    pub fn permits(&self) -> &Arc<Permits> {
        &self.permits
    }

    /// The connection's activity.
    #[must_use]
    pub fn state(&self) -> &Arc<ConnectionState> {
        &self.state
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        // That permit refers to the state, so neither would ever be dropped.
        self.state.set_websocket_permit(None);
        let mut table = self.permits.table.lock();
        table.open.remove(&self.state.id);
        if self.state.has_reserved_permit() {
            table.reserved_count -= 1;
        }
        drop(table);
        self.permits.freed.notify_waiters();
    }
}

impl Drop for StreamPermit {
    fn drop(&mut self) {
        let mut table = self.permits.table.lock();
        if self.state.stream_count.fetch_sub(1, Relaxed) == 1 {
            table.streaming_count -= 1;
        }
        if self.kind == Endless::Watch && self.state.watch_count.fetch_sub(1, Relaxed) == 1 {
            table.watching_count -= 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Permits for this many client and reserved connections, and for one connection with a watch.
    fn permits(clients: usize, reserved: usize) -> Arc<Permits> {
        let limits = SocketLimits {
            clients,
            reserved,
            relays: 0,
            watch_connections: 1,
        };
        Arc::new(Permits::new(limits, Arc::default()))
    }

    /// The server allows one client connection, plus one connection that carries a watch.
    #[tokio::test]
    async fn watch_frees_client_permit_up_to_watch_allowance() {
        let permits = permits(1, 0);
        let first = permits.acquire().await;
        // A watch moves the first connection to the watch allowance, which frees the client permit.
        let watch = permits.begin_stream(first.state(), Endless::Watch);
        let second = permits.try_acquire().expect("the permit is free");
        // The allowance is used up, so a stream on the second connection frees nothing.
        assert!(
            permits
                .begin_stream(second.state(), Endless::Watch)
                .is_none()
        );
        let other = permits.begin_stream(second.state(), Endless::Other);
        assert!(permits.try_acquire().is_none());
        drop((first, watch, second, other));
        let client = permits.acquire().await;
        assert!(permits.try_acquire().is_none());
        // An HTTP/2 connection can carry several watches. It needs a client permit again only when
        // its last watch ends.
        let [one, last] = [(); 2].map(|()| permits.begin_stream(client.state(), Endless::Watch));
        drop(one);
        assert!(permits.try_acquire().is_some());
        drop(last);
        assert!(permits.try_acquire().is_none());
    }

    /// This process measures no memory.
    #[test]
    fn streams_have_a_fixed_limit_unless_memory_is_plentiful() {
        let limits = SocketLimits::for_file_limit(1 << 20);
        let permits = Arc::new(Permits::new(limits, Arc::default()));
        let open = || {
            let connection = permits.try_acquire()?;
            let stream = permits.begin_stream(connection.state(), Endless::Watch)?;
            Some((connection, stream))
        };
        let streams = Vec::from_iter(std::iter::from_fn(open));
        assert_eq!(streams.len(), limits.clients + WATCHES);
        let other_client = permits.try_acquire().unwrap();
        assert!(!other_client.state().has_reserved_permit());
    }

    #[test]
    fn falling_memory_lowers_the_limit_only_as_connections_close() {
        let limits = SocketLimits {
            clients: 1_000,
            reserved: 0,
            relays: 0,
            watch_connections: 1_000,
        };
        let opened = Arc::new(Permits::new(limits, Arc::default()));
        let mut connections = Vec::from_iter(std::iter::from_fn(|| opened.try_acquire()));
        // Hold those connections to a limit of 10, plus what the memory allows.
        let permits = Permits::new(
            SocketLimits {
                clients: 10,
                watch_connections: 5_000,
                ..limits
            },
            Arc::default(),
        );
        let is_free = |affordable_count: u64| {
            let headroom = affordable_count * CONNECTION_HEADROOM_BYTES;
            let memory = Memory {
                headroom,
                ..Memory::default()
            };
            permits.has_free_client_permit(&mut opened.table.lock(), memory)
        };
        assert!(is_free(2_000) && is_free(1));
        assert_eq!(opened.table.lock().allowance, 990 + SPARE_CONNECTIONS);
        connections.truncate(500);
        assert!(is_free(1));
        assert_eq!(opened.table.lock().allowance, 490 + SPARE_CONNECTIONS);
        connections.truncate(10);
        assert!(!is_free(0));
    }

    #[test]
    fn memory_limits_other_connections_only_after_a_refused_watch() {
        let permits = permits(1_000, 0);
        let mut connections = Vec::new();
        let mut fill = |up_to: usize, is_high| {
            let memory = Memory {
                headroom: 100 * IDLE_CONNECTION_HEADROOM_BYTES,
                is_high,
                ..Memory::default()
            };
            let is_free = || permits.has_free_client_permit(&mut permits.table.lock(), memory);
            while connections.len() < up_to && is_free() {
                // This process measures no memory, so acquiring a permit lifts the limit.
                let limit = permits.table.lock().crowded_limit;
                connections.push(permits.try_acquire().unwrap());
                permits.table.lock().crowded_limit = limit;
            }
            connections.len()
        };
        // A node that is full of data keeps its clients.
        assert_eq!(fill(200, true), 200);
        permits.capacity.watches.report();
        assert_eq!(fill(1_000, true), 200 + SPARE_CONNECTIONS);
    }

    #[tokio::test]
    async fn client_that_retries_a_refused_watch_yields_its_permit() {
        let permits = permits(2, 0);
        let watcher = permits.acquire().await;
        let writer = permits.acquire().await;
        drop(permits.begin_stream(watcher.state(), Endless::Watch));
        assert!(
            permits
                .table
                .lock()
                .evict_longest_idle(/* refuses_watches */ true)
        );
        let is_evicted = |permit: &ConnectionPermit| permit.state().evicted.load(Relaxed);
        assert!(is_evicted(&watcher) && !is_evicted(&writer));
    }

    #[tokio::test]
    async fn idle_client_is_evicted_for_new_one() {
        // Two client permits and one reserved permit.
        let permits = permits(2, 1);
        let first = permits.acquire().await;
        let second = permits.acquire().await;
        let third = permits.acquire().await;
        let reserved = [&first, &second, &third].map(|permit| permit.state().has_reserved_permit());
        assert_eq!(reserved, [false, false, true]);
        assert!(permits.try_acquire().is_none(), "all are taken");
        // While both clients are busy, the third cannot get a client permit.
        for permit in [&first, &second] {
            permit.state().set_busy(true);
        }
        assert!(!permits.acquire_client_permit(third.state()).await);
        // The second becomes idle, and closes when it is evicted.
        second.state().set_busy(false);
        let close_on_eviction = async {
            second.state().evicted().await;
            drop(second);
        };
        tokio::time::sleep(IDLE_CLOSED_AFTER).await;
        let (acquired, ()) = tokio::join!(
            permits.acquire_client_permit(third.state()),
            close_on_eviction
        );
        assert!(acquired && !third.state().has_reserved_permit());
        // The third has given up the reserved permit, which a new connection now gets.
        assert!(permits.acquire().await.state().has_reserved_permit());
        drop((first, third));
        assert!(
            !permits.acquire().await.state().has_reserved_permit(),
            "all are free again"
        );
    }
}
