//! Limits the open connections of a server, and reserves some for the cluster and its operators.
//!
//! Clients, other nodes and probes all use one port, and the purpose of a connection shows only in
//! its first request. So there are permits for clients, and some more that are *reserved*:
//!
//! - While a client's permit is free, a new connection takes it.
//! - After that it takes a reserved permit, which serves requests of the cluster and of operators. A
//!   client's request needs a client's permit: that of the connection that has been idle longest,
//!   which is closed. If none is idle, the client gets 503, and nothing was done.
//! - When the reserved permits are taken as well, new connections wait to be accepted.
//! - A watch is never idle. It frees its client's permit while there are permits for streams.
//!
//! So a pool that leaks connections loses its oldest ones, and does not lock out other clients.

use crate::limits::{IDLE_CLOSED_AFTER, PERMIT_WAIT};
use crate::open_files::Shares;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::Notify;
use tokio::time::timeout;

/// Longest pause before the next look for a free permit: a connection may have become idle.
const LOOK: Duration = Duration::from_millis(20);

/// All permits of one server.
pub struct Permits {
    clients: usize,
    reserved: usize,
    streams: usize,
    book: Mutex<Book>,
    freed: Notify,
    began: Instant,
}

/// The open connections.
#[derive(Default)]
struct Book {
    next: u64,
    open: BTreeMap<u64, Arc<ConnectionState>>,
    /// How many of them have a reserved permit.
    reserved: usize,
    /// How many of the others carry a watch.
    streams: usize,
}

/// What is known about one connection.
pub struct ConnectionState {
    number: u64,
    began: Instant,
    reserved: AtomicBool,
    /// How many watches it carries.
    streams: AtomicUsize,
    /// A request is under way, or the connection is a WebSocket or a watch now.
    busy: AtomicBool,
    /// The other side has yet to take a part of an answer.
    writing: AtomicBool,
    /// When bytes were last received or sent, in milliseconds since `began`.
    moved: AtomicU64,
    dismissed: AtomicBool,
    leave: Notify,
}

/// The permit of one connection; it is free again when this is dropped.
pub struct ConnectionPermit {
    permits: Arc<Permits>,
    activity: Arc<ConnectionState>,
}

/// One watch. When the last one of a connection is dropped, that counts as a client again.
pub struct StreamPermit {
    permits: Arc<Permits>,
    activity: Arc<ConnectionState>,
}

impl Permits {
    /// Permits for this many connections.
    #[must_use]
    pub fn new(shares: Shares) -> Permits {
        Permits {
            clients: shares.clients,
            reserved: shares.reserved,
            streams: shares.streams,
            book: Mutex::default(),
            freed: Notify::new(),
            began: Instant::now(),
        }
    }

    /// Waits for a permit.
    pub async fn enter(self: &Arc<Self>) -> ConnectionPermit {
        loop {
            match self.try_enter() {
                Some(permit) => return permit,
                None => drop(timeout(LOOK, self.freed.notified()).await),
            }
        }
    }

    fn try_enter(self: &Arc<Self>) -> Option<ConnectionPermit> {
        let mut book = self.lock();
        let reserved = !self.has_room(&book);
        if reserved && book.reserved >= self.reserved {
            return None;
        }
        book.reserved += usize::from(reserved);
        book.next += 1;
        let activity = Arc::new(ConnectionState {
            number: book.next,
            began: self.began,
            reserved: AtomicBool::new(reserved),
            streams: AtomicUsize::new(0),
            busy: AtomicBool::new(false),
            writing: AtomicBool::new(false),
            moved: AtomicU64::new(0),
            dismissed: AtomicBool::new(false),
            leave: Notify::new(),
        });
        activity.touch();
        book.open.insert(activity.number, Arc::clone(&activity));
        let permits = Arc::clone(self);
        Some(ConnectionPermit { permits, activity })
    }

    /// Moves a connection from a reserved permit to a client's permit, if one is free soon.
    pub async fn make_room(&self, activity: &ConnectionState) -> bool {
        let began = Instant::now();
        let end = began + PERMIT_WAIT;
        loop {
            {
                let mut book = self.lock();
                if self.has_room(&book) {
                    book.reserved -= usize::from(activity.reserved.swap(false, Relaxed));
                    return true;
                }
                // It waits in a reserved permit. At most half of those may be used like this.
                let end = if book.reserved > self.reserved / 2 {
                    began
                } else {
                    end
                };
                if !book.dismiss_longest_idle() && Instant::now() >= end {
                    return false;
                }
            }
            let _ = timeout(LOOK, self.freed.notified()).await;
        }
    }

    /// A connection carries a watch until the result is dropped. A reserved permit stays in use.
    #[must_use]
    pub fn begin_stream(self: &Arc<Self>, activity: &Arc<ConnectionState>) -> Option<StreamPermit> {
        if activity.is_reserved() {
            return None;
        }
        self.lock().streams += usize::from(activity.streams.fetch_add(1, Relaxed) == 0);
        self.freed.notify_waiters();
        let (permits, activity) = (Arc::clone(self), Arc::clone(activity));
        Some(StreamPermit { permits, activity })
    }

    /// Whether a client's permit is free.
    fn has_room(&self, book: &Book) -> bool {
        book.open.len() - book.reserved < self.clients + book.streams.min(self.streams)
    }

    fn lock(&self) -> MutexGuard<'_, Book> {
        self.book.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Book {
    /// Asks the client's connection that has been idle longest to close. Returns false if none is
    /// idle.
    fn dismiss_longest_idle(&self) -> bool {
        let idle = self.open.values().filter(|activity| activity.is_idle());
        let longest = idle.min_by_key(|activity| activity.moved.load(Relaxed));
        let Some(activity) = longest else {
            return false;
        };
        activity.dismissed.store(true, Relaxed);
        activity.leave.notify_one();
        true
    }
}

impl ConnectionState {
    /// Bytes were received or sent.
    pub fn touch(&self) {
        let now = u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.moved.store(now, Relaxed);
    }

    /// A request is under way, or none is any more.
    pub fn set_busy(&self, busy: bool) {
        self.touch();
        self.busy.store(busy, Relaxed);
    }

    /// A part of an answer waits for the other side, or none does any more.
    pub fn set_writing(&self, writing: bool) {
        self.writing.store(writing, Relaxed);
    }

    /// Whether it has a reserved permit.
    pub fn is_reserved(&self) -> bool {
        self.reserved.load(Relaxed)
    }

    /// Returns when the permit is needed for another connection.
    pub async fn dismissed(&self) {
        self.leave.notified().await;
    }

    /// Whether a request is under way, or an answer that the other side has yet to take.
    pub fn is_used(&self) -> bool {
        self.busy.load(Relaxed) || self.writing.load(Relaxed)
    }

    /// Whether it can be closed. A client that sends one request after the other is never idle.
    fn is_idle(&self) -> bool {
        let moved = Duration::from_millis(self.moved.load(Relaxed));
        let still = self.began.elapsed().saturating_sub(moved);
        let excepted = self.is_reserved() || self.dismissed.load(Relaxed);
        !self.is_used() && !excepted && still >= IDLE_CLOSED_AFTER
    }
}

impl ConnectionPermit {
    /// All permits, of which this is one.
    #[must_use]
    pub fn permits(&self) -> &Arc<Permits> {
        &self.permits
    }

    /// What is known about the connection.
    #[must_use]
    pub fn activity(&self) -> &Arc<ConnectionState> {
        &self.activity
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut book = self.permits.lock();
        book.open.remove(&self.activity.number);
        book.reserved -= usize::from(self.activity.is_reserved());
        drop(book);
        self.permits.freed.notify_waiters();
    }
}

impl Drop for StreamPermit {
    fn drop(&mut self) {
        let mut book = self.permits.lock();
        book.streams -= usize::from(self.activity.streams.fetch_sub(1, Relaxed) == 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn permits(clients: usize, reserved: usize) -> Arc<Permits> {
        Arc::new(Permits::new(Shares {
            clients,
            reserved,
            streams: 1,
            ..Shares::of(0)
        }))
    }

    #[tokio::test]
    async fn a_watch_frees_its_permit_while_there_are_permits_for_streams() {
        let permits = permits(1, 0);
        let first = permits.enter().await;
        let watch = permits.begin_stream(first.activity());
        let second = permits.try_enter().expect("the permit is free");
        let other = permits.begin_stream(second.activity());
        assert!(permits.try_enter().is_none());
        drop((first, watch, second, other));
        let client = permits.enter().await;
        assert!(permits.try_enter().is_none());
        // Over HTTP/2, a connection carries several watches and outlasts them.
        let [one, last] = [(); 2].map(|()| permits.begin_stream(client.activity()));
        drop(one);
        assert!(permits.try_enter().is_some());
        drop(last);
        assert!(permits.try_enter().is_none());
    }

    #[tokio::test]
    async fn the_last_permits_are_kept_and_an_idle_client_gives_its_own() {
        let permits = permits(2, 1);
        let (first, second) = (permits.enter().await, permits.enter().await);
        let third = permits.enter().await;
        let reserved = [&first, &second, &third].map(|permit| permit.activity().is_reserved());
        assert_eq!(reserved, [false, false, true]);
        assert!(permits.try_enter().is_none(), "all are taken");
        // While both are busy there is no room for a third client.
        for permit in [&first, &second] {
            permit.activity().set_busy(true);
        }
        assert!(!permits.make_room(third.activity()).await);
        // The second one is idle from now on, and leaves when it is asked to.
        second.activity().set_busy(false);
        let leaves = async {
            second.activity().dismissed().await;
            drop(second);
        };
        tokio::time::sleep(IDLE_CLOSED_AFTER).await;
        let (room, ()) = tokio::join!(permits.make_room(third.activity()), leaves);
        assert!(room && !third.activity().is_reserved());
        assert!(permits.enter().await.activity().is_reserved());
        drop((first, third));
        assert!(
            !permits.enter().await.activity().is_reserved(),
            "all are free again"
        );
    }
}
