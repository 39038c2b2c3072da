//! Limits the open connections of a server, and reserves some for the cluster and its operators.
//!
//! Clients, other nodes and probes all use one port, and the purpose of a connection shows only in
//! its first request. So there are places for clients, and some more that are *reserved*:
//!
//! - While a client's place is free, a new connection takes it.
//! - After that it takes a reserved place, which serves requests of the cluster and of operators. A
//!   client's request needs a client's place: that of the connection that has been idle longest,
//!   which is closed. If none is idle, the client gets 503, and nothing was done.
//! - When the reserved places are taken as well, new connections wait to be accepted.
//! - A watch is never idle. It frees its client's place while there are places for streams.
//!
//! So a pool that leaks connections loses its oldest ones, and does not lock out other clients.

use crate::limits::{IDLE_CLOSED_AFTER, PLACE_WAIT};
use crate::open_files::Shares;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::Notify;
use tokio::time::timeout;

/// Longest pause before the next look for a free place: a connection may have become idle.
const LOOK: Duration = Duration::from_millis(20);

/// All places of one server.
pub struct Places {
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
    open: BTreeMap<u64, Arc<Seat>>,
    /// How many of them have a reserved place.
    reserved: usize,
    /// How many of the others carry a watch.
    streams: usize,
}

/// What is known about one connection.
pub struct Seat {
    number: u64,
    began: Instant,
    reserved: AtomicBool,
    stream: AtomicBool,
    /// A request is under way, or the connection is a WebSocket or a watch now.
    busy: AtomicBool,
    /// The other side has yet to take a part of an answer.
    writing: AtomicBool,
    /// When bytes were last received or sent, in milliseconds since `began`.
    moved: AtomicU64,
    dismissed: AtomicBool,
    leave: Notify,
}

/// The place of one connection; it is free again when this is dropped.
pub struct Place {
    places: Arc<Places>,
    seat: Arc<Seat>,
}

impl Places {
    /// Places for this many connections.
    #[must_use]
    pub fn new(shares: Shares) -> Places {
        Places {
            clients: shares.clients,
            reserved: shares.reserved,
            streams: shares.streams,
            book: Mutex::default(),
            freed: Notify::new(),
            began: Instant::now(),
        }
    }

    /// Waits for a place.
    pub async fn enter(self: &Arc<Self>) -> Place {
        loop {
            match self.try_enter() {
                Some(place) => return place,
                None => drop(timeout(LOOK, self.freed.notified()).await),
            }
        }
    }

    fn try_enter(self: &Arc<Self>) -> Option<Place> {
        let mut book = self.lock();
        let reserved = !self.has_room(&book);
        if reserved && book.reserved >= self.reserved {
            return None;
        }
        book.reserved += usize::from(reserved);
        book.next += 1;
        let seat = Arc::new(Seat {
            number: book.next,
            began: self.began,
            reserved: AtomicBool::new(reserved),
            stream: AtomicBool::new(false),
            busy: AtomicBool::new(false),
            writing: AtomicBool::new(false),
            moved: AtomicU64::new(0),
            dismissed: AtomicBool::new(false),
            leave: Notify::new(),
        });
        seat.touch();
        book.open.insert(seat.number, Arc::clone(&seat));
        let places = Arc::clone(self);
        Some(Place { places, seat })
    }

    /// Moves a connection from a reserved place to a client's place, if one is free soon.
    pub async fn make_room(&self, seat: &Seat) -> bool {
        let began = Instant::now();
        let end = began + PLACE_WAIT;
        loop {
            {
                let mut book = self.lock();
                if self.has_room(&book) {
                    book.reserved -= usize::from(seat.reserved.swap(false, Relaxed));
                    return true;
                }
                // It waits in a reserved place. At most half of those may be used like this.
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

    /// A connection carries a watch until it closes.
    pub fn begin_stream(&self, seat: &Seat) {
        if !seat.is_reserved() && !seat.stream.swap(true, Relaxed) {
            self.lock().streams += 1;
            self.freed.notify_waiters();
        }
    }

    /// Whether a client's place is free.
    fn has_room(&self, book: &Book) -> bool {
        book.open.len() - book.reserved - book.streams.min(self.streams) < self.clients
    }

    fn lock(&self) -> MutexGuard<'_, Book> {
        self.book.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Book {
    /// Asks the client's connection that has been idle longest to close. Returns false if none is
    /// idle.
    fn dismiss_longest_idle(&self) -> bool {
        let idle = self.open.values().filter(|seat| seat.is_idle());
        let longest = idle.min_by_key(|seat| seat.moved.load(Relaxed));
        let Some(seat) = longest else {
            return false;
        };
        seat.dismissed.store(true, Relaxed);
        seat.leave.notify_one();
        true
    }
}

impl Seat {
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

    /// Whether it has a reserved place.
    pub fn is_reserved(&self) -> bool {
        self.reserved.load(Relaxed)
    }

    /// Returns when the place is needed for another connection.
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

impl Place {
    /// All places, of which this is one.
    #[must_use]
    pub fn places(&self) -> &Arc<Places> {
        &self.places
    }

    /// What is known about the connection.
    #[must_use]
    pub fn seat(&self) -> &Arc<Seat> {
        &self.seat
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut book = self.places.lock();
        book.open.remove(&self.seat.number);
        book.reserved -= usize::from(self.seat.is_reserved());
        book.streams -= usize::from(self.seat.stream.load(Relaxed));
        drop(book);
        self.places.freed.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn places(clients: usize, reserved: usize) -> Arc<Places> {
        Arc::new(Places::new(Shares {
            clients,
            reserved,
            streams: 1,
            ..Shares::of(0)
        }))
    }

    #[tokio::test]
    async fn a_watch_frees_its_place_while_there_are_places_for_streams() {
        let places = places(1, 0);
        let first = places.enter().await;
        places.begin_stream(first.seat());
        let second = places.try_enter().expect("the place is free");
        places.begin_stream(second.seat());
        assert!(places.try_enter().is_none());
        drop((first, second));
        let _client = places.enter().await;
        assert!(places.try_enter().is_none());
    }

    #[tokio::test]
    async fn the_last_places_are_kept_and_an_idle_client_gives_its_own() {
        let places = places(2, 1);
        let (first, second) = (places.enter().await, places.enter().await);
        let third = places.enter().await;
        let reserved = [&first, &second, &third].map(|place| place.seat().is_reserved());
        assert_eq!(reserved, [false, false, true]);
        assert!(places.try_enter().is_none(), "all are taken");
        // While both are busy there is no room for a third client.
        for place in [&first, &second] {
            place.seat().set_busy(true);
        }
        assert!(!places.make_room(third.seat()).await);
        // The second one is idle from now on, and leaves when it is asked to.
        second.seat().set_busy(false);
        let leaves = async {
            second.seat().dismissed().await;
            drop(second);
        };
        tokio::time::sleep(IDLE_CLOSED_AFTER).await;
        let (room, ()) = tokio::join!(places.make_room(third.seat()), leaves);
        assert!(room && !third.seat().is_reserved());
        assert!(places.enter().await.seat().is_reserved());
        drop((first, third));
        assert!(
            !places.enter().await.seat().is_reserved(),
            "all are free again"
        );
    }
}
