//! Memory budgets for request bodies ([`INBOUND`]) and responses ([`OUTBOUND`]).
//!
//! A message needs a [`Reservation`] before it is read or built. Requests wait for one in FIFO
//! order, so overload causes queueing rather than unbounded memory use. A reservation is tied to
//! the message's bytes, and is released when they are dropped.
//!
//! ```text
//!                                            one 64 MiB budget
//!  size of a message       connection's    +---------------------+
//!                          share (half)    |                     |
//!  up to 16 KiB ....... not counted        |                     |
//!  up to 256 KiB ------>  8 MiB ---------> | medium pool, 16 MiB |
//!  up to 16 MiB ------->  24 MiB --------> | large pool,  48 MiB |
//!  more --------------->  24 MiB --+-----> |   (counts as 16)    |
//!                                  |       +---------------------+
//!                          `oversized`: one such message at a time
//!
//!  a holder that must grow while its pool is full --> `overdraft`: one at a time
//! ```
//!
//! Small messages are free, because concurrency limits bound them. [`share`] holds the
//! per-connection limits, [`response`] charges responses automatically, and [`delivery`] takes
//! memory back from slow readers.
//!
//! # Example
//!
//! 1. Three connections each reserve an estimated 16 MiB for a large read. The large pool is now
//!    full.
//! 2. A fourth large read waits, and uses no memory meanwhile. A 100 KiB read proceeds at once,
//!    because it uses the medium pool.
//! 3. The first two responses turn out to need 20 MiB each. If both waited for more while holding
//!    their memory, they could deadlock. Instead [`Budget::grow`] gives one of them the overdraft,
//!    and the other waits for that.
//! 4. The third response needs only 2 MiB, so its reservation shrinks. The freed 14 MiB go to the
//!    waiters in arrival order.
//! 5. If the first client stops reading while others wait, [`delivery`] cancels its response, which
//!    releases its memory and the overdraft.
//!
//! # Invariants
//!
//! | Invariant | Checked by |
//! |---|---|
//! | Waiters are served in order, and medium messages never wait behind large ones. | `large_reservations_are_fifo_and_do_not_delay_medium_ones` |
//! | At most one message larger than a quarter of the budget is admitted. | `one_oversized_reservation_at_a_time` |
//! | Holders that need more memory cannot deadlock. | `holders_of_full_pool_grow_one_at_a_time` |
//! | One connection uses at most half, and its queue delays no other connection. | `connection_is_limited_to_half` |
//! | A response is charged exactly once, until it is sent. | `response::tests::large_response_is_charged_once` |
//! | A slow reader times out before the requests that wait for it. | `delivery::tests::slow_reader_times_out_before_waiters` |
//!
//! Callers must follow two rules to avoid deadlock. Reserve inbound memory before outbound memory.
//! While holding memory from a budget, use [`Budget::grow`] or [`Budget::wait_shared`] instead of
//! [`Budget::wait`].

pub mod delivery;
pub mod response;
pub mod share;

use crate::limits::{BACKGROUND_BYTES, BUDGET_MEDIUM, BUDGET_SMALL, INBOUND_BYTES, OUTBOUND_BYTES};
use crate::pace::{Memory, queue_deadline, unless_stalled};
use axum::body::Bytes;
use share::Share;
use std::cell::Cell;
use std::pin::pin;
use std::sync::{Arc, LazyLock, OnceLock};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

thread_local! {
    /// Set while the connection that is being polled has a large message.
    pub(crate) static HAS_LARGE_MESSAGE: Cell<bool> = const { Cell::new(false) };
}

/// Reports that the current connection is processing a message of this size. A large one moves it
/// to the [background threads](crate::background).
pub fn report_message_size(bytes: usize) {
    if bytes >= BACKGROUND_BYTES {
        HAS_LARGE_MESSAGE.set(true);
    }
}

/// The number of bytes per semaphore permit. Permit counts are limited to 32 bits.
const UNIT: usize = 1 << 10;

/// The size of the `oversized` and `overdraft` semaphores. Each is a lock that also shows whether
/// anyone is waiting for it, which a semaphore with a single permit could not. The holder takes two
/// of the three permits ([`EXCLUSIVE_PERMITS`]). Tokio assigns the third to the first waiter, so no
/// permit is available exactly while someone waits.
const SEMAPHORE_PERMITS: usize = 3;

/// More than half of [`SEMAPHORE_PERMITS`], so that there is only one holder at a time.
const EXCLUSIVE_PERMITS: u32 = 2;

/// Request bodies, from their first byte until the request completes.
pub static INBOUND: LazyLock<Budget> =
    LazyLock::new(|| Budget::with_shares(INBOUND_BYTES, |share| &share.inbound));

/// Responses and watch events, until the last client has read them.
pub static OUTBOUND: LazyLock<Budget> =
    LazyLock::new(|| Budget::with_shares(OUTBOUND_BYTES, |share| &share.outbound));

/// A memory limit that requests share.
#[derive(Debug)]
pub struct Budget {
    pools: Pools,
    /// Each connection has its own smaller pools for each budget, which limit how much of the
    /// budget it may use. This function selects the pools that belong to this budget. `None`
    /// disables the per-connection limit.
    connection_pools: Option<fn(&Share) -> &OnceLock<Pools>>,
    /// Admits one message larger than a quarter of the budget at a time.
    oversized: Arc<Semaphore>,
    /// Lets one caller at a time exceed the budget, if it already holds memory and needs more than
    /// is free. Otherwise such callers could wait for each other forever.
    overdraft: Arc<Semaphore>,
    /// A quarter of the budget, in units.
    quarter_units: usize,
}

/// The free memory of a budget, or of a connection's share of it, with one permit per [`UNIT`].
/// Messages up to [`BUDGET_MEDIUM`] have their own pool, so that they never wait behind larger
/// ones.
#[derive(Debug)]
struct Pools {
    medium: Arc<Semaphore>,
    large: Arc<Semaphore>,
}

impl Pools {
    fn new(quarter_units: usize) -> Pools {
        Pools {
            medium: Arc::new(Semaphore::new(quarter_units)),
            large: Arc::new(Semaphore::new(3 * quarter_units)),
        }
    }

    fn for_size(&self, bytes: usize) -> Arc<Semaphore> {
        Arc::clone(match bytes {
            ..=BUDGET_MEDIUM => &self.medium,
            _ => &self.large,
        })
    }
}

/// Reserved memory, which is released when the last clone is dropped.
#[derive(Clone, Debug, Default)]
pub struct Reservation {
    /// `None` for small messages.
    permits: Option<Arc<Permits>>,
    /// See [`Reservation::is_write`].
    is_write: bool,
}

/// The semaphore permits that a [`Reservation`] holds.
#[derive(Debug)]
struct Permits {
    /// Memory from the budget's pool, with one permit per [`UNIT`] bytes.
    units: OwnedSemaphorePermit,
    /// The same number of permits from the pool that limits the current connection.
    connection_units: Option<OwnedSemaphorePermit>,
    /// The permit of [`Budget::oversized`] or [`Budget::overdraft`]. Only one reservation at a time
    /// holds each, and it then covers any size.
    exclusive: Option<OwnedSemaphorePermit>,
    /// If this reservation was made by [`Budget::grow`], the earlier reservation that it adds to.
    base: Reservation,
}

impl Budget {
    /// Creates a budget of this size, without per-connection limits.
    #[must_use]
    pub fn new(bytes: usize) -> Budget {
        let quarter_units = bytes / UNIT / 4;
        Budget {
            pools: Pools::new(quarter_units),
            connection_pools: None,
            oversized: Arc::new(Semaphore::new(SEMAPHORE_PERMITS)),
            overdraft: Arc::new(Semaphore::new(SEMAPHORE_PERMITS)),
            quarter_units,
        }
    }

    /// Creates a budget of which one connection may use at most half.
    fn with_shares(bytes: usize, connection_pools: fn(&Share) -> &OnceLock<Pools>) -> Budget {
        Budget {
            connection_pools: Some(connection_pools),
            ..Budget::new(bytes)
        }
    }

    /// Waits for this many bytes, in FIFO order.
    pub async fn wait(&self, bytes: usize) -> Reservation {
        if bytes <= BUDGET_SMALL {
            return Reservation::default();
        }
        let applies_connection_limit = true;
        // Boxed, so that the future of a small request stays small.
        Box::pin(self.acquire_permits(bytes, applies_connection_limit))
            .await
            .into_reservation(bytes)
    }

    /// Reserves memory for data that many connections share, so no per-connection limit applies.
    /// `held` is the caller's existing reservation from this budget.
    pub async fn wait_shared(&self, bytes: usize, held: &Reservation) -> Reservation {
        let applies_connection_limit = false;
        match bytes {
            ..=BUDGET_SMALL => Reservation::default(),
            // The overdraft covers any size, and waiting for it a second time could deadlock.
            _ if held.is_overdraft() => held.clone(),
            _ => Box::pin(self.wait_for_more(bytes, held, applies_connection_limit))
                .await
                .into_reservation(bytes),
        }
    }

    /// Extends a reservation to cover this many bytes, without releasing it meanwhile.
    pub async fn grow(&self, base: Reservation, bytes: usize) -> Reservation {
        let missing_bytes = bytes.saturating_sub(base.bytes());
        let is_write = base.is_write;
        // A small shortfall is free, as a small message is.
        if missing_bytes <= BUDGET_SMALL {
            return base;
        }
        let applies_connection_limit = true;
        let mut permits =
            Box::pin(self.wait_for_more(missing_bytes, &base, applies_connection_limit)).await;
        permits.base = base;
        permits.into_reservation(bytes).for_write(is_write)
    }

    /// Waits for more memory, for a caller that has the reservation `held`.
    ///
    /// Callers that wait while they hold memory could wait for each other forever. So such a caller
    /// also queues for the overdraft, the right to exceed the budget, and takes whichever comes
    /// first.
    async fn wait_for_more(
        &self,
        bytes: usize,
        held: &Reservation,
        applies_connection_limit: bool,
    ) -> Permits {
        tokio::select! {
            biased;
            permits = self.acquire_permits(bytes, applies_connection_limit) => permits,
            // Only a caller that holds memory may use the overdraft. It is outside the budget, so
            // it takes zero units from the pool.
            overdraft = acquire(Arc::clone(&self.overdraft), EXCLUSIVE_PERMITS),
                if held.is_counted() => Permits {
                units: acquire(self.pools.for_size(bytes), 0).await,
                connection_units: None,
                exclusive: Some(overdraft),
                base: Reservation::default(),
            },
        }
    }

    /// Waits for up to three things, in this order: room within the current connection's limit, the
    /// `oversized` lock if the message needs it, and memory from the budget's pool. The pool comes
    /// last, so that a connection at its limit does not hold up the queue that all connections
    /// share.
    async fn acquire_permits(&self, bytes: usize, applies_connection_limit: bool) -> Permits {
        let needed_units = bytes.div_ceil(UNIT);
        // A message is charged at most a quarter of the budget, so that any size can be admitted.
        let charged_units = u32::try_from(needed_units.min(self.quarter_units)).unwrap_or(u32::MAX);
        let mut connection_units = None;
        let mut exclusive = None;
        if applies_connection_limit && let Some(pool) = self.connection_pool(bytes) {
            if pool.available_permits() < charged_units as usize {
                share::with(|share| share.shortage.report());
            }
            connection_units = Some(acquire(pool, charged_units).await);
        }
        // A message above a quarter of the budget uses more memory than it is charged for, so only
        // one such message is admitted at a time.
        if needed_units > self.quarter_units {
            exclusive = Some(acquire(Arc::clone(&self.oversized), EXCLUSIVE_PERMITS).await);
        }
        let units = acquire(self.pools.for_size(bytes), charged_units).await;
        Permits {
            units,
            connection_units,
            exclusive,
            base: Reservation::default(),
        }
    }

    /// The current connection's own pool for a message of this size. `None` outside a connection,
    /// or if this budget has no per-connection limit.
    fn connection_pool(&self, bytes: usize) -> Option<Arc<Semaphore>> {
        let pools_of = self.connection_pools?;
        // A connection's pools are half the size of the budget's pools.
        let new_pools = || Pools::new(self.quarter_units / 2);
        share::with(|share| pools_of(share).get_or_init(new_pools).for_size(bytes))
    }

    /// Like [`Budget::wait`], but returns `None` if the request's queue timeout
    /// ([`queue_deadline`]) has expired during a shortage.
    pub async fn wait_with_timeout(&self, bytes: usize) -> Option<Reservation> {
        if bytes <= BUDGET_SMALL {
            return Some(Reservation::default());
        }
        // A waiting request may hold its body, its permits and a copy of the store.
        let blocks_others = || {
            let capacity = share::capacity();
            INBOUND.is_exhausted()
                || capacity.connections.is_active()
                || capacity.requests.is_active()
                || Memory::current().is_short()
        };
        let expires_at = queue_deadline(Instant::now());
        Box::pin(self.wait_until(bytes, expires_at, blocks_others)).await
    }

    /// While the budget has room, a request waits only for its own client to send or read earlier
    /// messages. It then outlasts `expires_at`, and is timed like a stalled body.
    async fn wait_until(
        &self,
        bytes: usize,
        expires_at: Instant,
        blocks_others: impl Fn() -> bool,
    ) -> Option<Reservation> {
        let mut waiting = pin!(self.wait(bytes));
        if let Ok(reservation) = timeout_at(expires_at, &mut waiting).await {
            return Some(reservation);
        }
        unless_stalled(waiting, move |_| self.is_exhausted() || blocks_others()).await
    }

    /// The memory that is currently reserved.
    #[must_use]
    pub fn reserved_bytes(&self) -> usize {
        let free_units =
            self.pools.medium.available_permits() + self.pools.large.available_permits();
        (4 * self.quarter_units - free_units) * UNIT
    }

    /// Whether a request may be waiting for the current connection's share. Behind a proxy, that
    /// request can be another client's.
    pub(crate) fn is_share_exhausted(&self) -> bool {
        let is_exhausted = |share: &Share| {
            let pools = self
                .connection_pools
                .and_then(|pools_of| pools_of(share).get());
            pools.is_some_and(|pools| {
                pools.medium.available_permits() == 0 || pools.large.available_permits() == 0
            })
        };
        share::with(is_exhausted) == Some(true)
    }

    /// Whether a request may be waiting for memory. A semaphore assigns its free permits to its
    /// first waiter, so it has none available while anyone waits.
    #[must_use]
    pub fn is_exhausted(&self) -> bool {
        let semaphores = [
            &self.pools.medium,
            &self.pools.large,
            &self.oversized,
            &self.overdraft,
        ];
        semaphores
            .iter()
            .any(|semaphore| semaphore.available_permits() == 0)
    }
}

async fn acquire(semaphore: Arc<Semaphore>, count: u32) -> OwnedSemaphorePermit {
    if semaphore.available_permits() < count as usize {
        crate::pace::recheck();
    }
    let permit = semaphore.acquire_many_owned(count).await;
    permit.expect("a budget is never closed")
}

impl Permits {
    fn into_reservation(self, bytes: usize) -> Reservation {
        report_message_size(bytes);
        Reservation {
            permits: Some(Arc::new(self)),
            is_write: false,
        }
    }
}

impl Reservation {
    /// The number of bytes that this reservation covers.
    fn bytes(&self) -> usize {
        match &self.permits {
            None => 0,
            // The holder of the `oversized` or `overdraft` lock may use any amount.
            Some(permits) if permits.exclusive.is_some() => usize::MAX,
            Some(permits) => permits.units.num_permits() * UNIT + permits.base.bytes(),
        }
    }

    /// Whether this reservation holds the overdraft, which lets one caller at a time exceed the
    /// budget. Other requests wait for its release, so data that it covers must not be cached.
    #[must_use]
    pub fn is_overdraft(&self) -> bool {
        // `exclusive` is either the overdraft or the lock for an oversized message. Only the
        // overdraft comes without memory from the pool.
        self.permits
            .as_ref()
            .is_some_and(|permits| permits.exclusive.is_some() && permits.units.num_permits() == 0)
    }

    /// Whether this reservation holds memory from a budget. Small messages are free, so their
    /// reservations hold none.
    #[must_use]
    pub fn is_counted(&self) -> bool {
        self.permits.is_some()
    }

    /// Whether other connections may be waiting for this memory. Requests of the same connection
    /// are not considered: they share its slow link, so canceling this response would not help
    /// them.
    pub(crate) fn is_contended(&self) -> bool {
        self.permits.as_ref().is_some_and(|permits| {
            // A semaphore assigns its free permits to the first waiter, so it has none while one
            // waits.
            let mut held = permits.exclusive.iter().chain([&permits.units]);
            permits.base.is_contended()
                || held.any(|permit| permit.semaphore().available_permits() == 0)
        })
    }

    /// Whether it is for the response to a write, whose client has more time to read it.
    #[must_use]
    pub fn is_write(&self) -> bool {
        self.is_write
    }

    /// Sets [`Reservation::is_write`].
    #[must_use]
    pub fn for_write(mut self, is_write: bool) -> Reservation {
        self.is_write = is_write;
        self
    }

    /// Releases the memory beyond `bytes`. A reservation that has grown keeps at least its earlier
    /// size (`base`). A reservation that has been cloned is left unchanged, because the clones may
    /// need all of it.
    pub fn shrink(&mut self, bytes: usize) {
        let Some(permits) = self.permits.as_mut().and_then(Arc::get_mut) else {
            return;
        };
        let needed_units = bytes.saturating_sub(permits.base.bytes()).div_ceil(UNIT);
        let Some(surplus_units) = permits.units.num_permits().checked_sub(needed_units) else {
            return;
        };
        drop(permits.units.split(surplus_units));
        if let Some(connection_units) = &mut permits.connection_units {
            drop(connection_units.split(surplus_units));
        }
        // The remaining units cover `bytes`, so the right to use any amount is no longer needed.
        permits.exclusive = None;
    }

    /// Shrinks the reservation to fit `bytes`, and ties it to them. It is released when the last
    /// reference to the returned buffer is dropped.
    #[must_use]
    pub fn attach_to(mut self, bytes: impl AsRef<[u8]> + Send + 'static) -> Bytes {
        self.shrink(bytes.as_ref().len());
        Bytes::from_owner(BodyBytes {
            bytes,
            _guard: self,
        })
    }

    /// Like [`Reservation::attach_to`], for the bytes of a response. If they hold memory, the
    /// client must also [read them in time](delivery::track_buffered).
    #[must_use]
    fn hold_response(self, bytes: impl AsRef<[u8]> + Send + 'static) -> Bytes {
        let is_write = self.is_write;
        match self.is_counted() {
            true => delivery::track_buffered(self.attach_to(bytes), is_write),
            false => self.attach_to(bytes),
        }
    }
}

/// A buffer that keeps a guard alive for as long as it is referenced.
struct BodyBytes<T, H> {
    bytes: T,
    _guard: H,
}

impl<T: AsRef<[u8]>, H> AsRef<[u8]> for BodyBytes<T, H> {
    fn as_ref(&self) -> &[u8] {
        self.bytes.as_ref()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;

    const MIB: usize = 1 << 20;

    #[tokio::test]
    async fn holders_of_full_pool_grow_one_at_a_time() {
        // The large pool has 6 MiB, which three reservations fill.
        let budget = Budget::new(8 * MIB);
        let first = budget.grow(budget.wait(MIB).await, 2 * MIB).await;
        assert_eq!(first.bytes(), 2 * MIB);
        let second = budget.wait(2 * MIB).await;
        let _third = budget.wait(2 * MIB).await;
        // The pool is full. The first reservation to grow gets the overdraft, the right to exceed
        // the budget. Only one may hold it, so the second has to wait.
        let first = budget.grow(first, 3 * MIB).now_or_never().unwrap();
        assert!(first.is_overdraft());
        let mut second = pin!(budget.grow(second, 3 * MIB));
        assert!(second.as_mut().now_or_never().is_none());
        // The overdraft covers further requests by its holder, but not by anyone else.
        assert!(budget.wait_shared(MIB, &first).now_or_never().is_some());
        assert!(
            budget
                .wait_shared(MIB, &Reservation::default())
                .now_or_never()
                .is_none()
        );
        drop(first);
        assert_eq!(second.now_or_never().unwrap().bytes(), 3 * MIB);
    }

    #[tokio::test]
    async fn large_reservations_are_fifo_and_do_not_delay_medium_ones() {
        let budget = Budget::new(8 * MIB);
        // Three reservations fill the large pool's 6 MiB. The medium pool is still free.
        let large = || budget.wait(2 * MIB).now_or_never();
        let [held_a, held_b, _held_c] = [large(), large(), large()]
            .map(|reservation| reservation.expect("the pool should have capacity"));
        assert!(budget.is_exhausted());
        assert!(budget.wait(BUDGET_MEDIUM).now_or_never().is_some());
        let mut first = pin!(budget.wait(2 * MIB));
        let mut second = pin!(budget.wait(MIB));
        assert!(first.as_mut().now_or_never().is_none());
        // Attaching 1 MiB of data shrinks `held_a` from 2 MiB to 1 MiB. That frees enough for
        // `second`, but not for `first`. The other MiB stays reserved while any slice of the data
        // exists.
        let rest = held_a.attach_to(vec![7; MIB]).slice(10..20);
        assert!(
            second.as_mut().now_or_never().is_none(),
            "a later request must not overtake"
        );
        drop(rest);
        let _first = first
            .now_or_never()
            .expect("the first waiter should be served");
        assert!(second.as_mut().now_or_never().is_none());
        let _bytes = held_b.attach_to(vec![7; MIB]);
        assert!(
            second.now_or_never().is_some(),
            "shrinking should free the unused half"
        );
    }

    #[tokio::test]
    async fn one_oversized_reservation_at_a_time() {
        let budget = Budget::new(8 * MIB);
        // A reservation is oversized if it exceeds a quarter of the budget, here 2 MiB.
        let mut first = budget.wait(100 * MIB).await;
        assert!(!budget.is_exhausted());
        let mut second = pin!(budget.wait(3 * MIB));
        assert!(second.as_mut().now_or_never().is_none() && budget.is_exhausted());
        assert!(budget.wait(2 * MIB).now_or_never().is_some());
        // The second can proceed only once the first has shrunk so far that it is no longer
        // oversized.
        first.shrink(3 * MIB);
        assert!(second.as_mut().now_or_never().is_none());
        first.shrink(2 * MIB);
        assert!(second.now_or_never().is_some());
    }

    #[tokio::test]
    async fn wait_for_own_share_expires_only_during_a_shortage() {
        let budget = Budget::with_shares(8 * MIB, |share| &share.outbound);
        let now = Instant::now();
        share::scope(Default::default(), async {
            // The share of 3 MiB has room for one message. Its client reads that message only after
            // the next request's timeout has expired.
            let unread = std::cell::Cell::new(budget.wait(2 * MIB).await);
            assert!(budget.wait_until(2 * MIB, now, || true).await.is_none());
            let read_late = || {
                drop(unread.take());
                false
            };
            let _second = budget.wait_until(2 * MIB, now, read_late).await.unwrap();
            // Two other connections fill the pool.
            let _third = share::scope(Default::default(), budget.wait(2 * MIB)).await;
            let _fourth = share::scope(Default::default(), budget.wait(2 * MIB)).await;
            assert!(budget.wait_until(2 * MIB, now, || false).await.is_none());
        })
        .await;
    }

    #[tokio::test]
    async fn connection_is_limited_to_half() {
        let budget = Budget::with_shares(8 * MIB, |share| &share.inbound);
        // A connection's half is 1 MiB of the medium pool and 3 MiB of the large pool. Each case
        // has a message size, and how many such messages one connection can hold.
        for (bytes, expected_count) in [(BUDGET_MEDIUM, 4), (MIB, 3), (100 * MIB, 1)] {
            // The connection reserves all that it may, so its next request has to wait.
            let greedy_connection = async {
                let granted = std::iter::from_fn(|| budget.wait(bytes).now_or_never());
                let mut reservations: Vec<Reservation> = granted.collect();
                assert_eq!(reservations.len(), expected_count);
                let mut next = pin!(budget.wait(bytes));
                assert!(next.as_mut().now_or_never().is_none());
                // That request waits only for its own connection, so other connections are
                // unaffected.
                assert!(!reservations[0].is_contended() && !budget.is_exhausted());
                let other = share::scope(Default::default(), budget.wait(bytes.min(2 * MIB)));
                assert!(other.now_or_never().is_some());
                reservations[0].shrink(0);
                assert!(next.now_or_never().is_some());
            };
            share::scope(Default::default(), greedy_connection).await;
        }
    }
}
