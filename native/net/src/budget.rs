//! Memory pools that requests share and wait for in FIFO order: [`INBOUND`] and [`OUTBOUND`].
//!
//! Small messages are free, because concurrency limits bound them. Medium ones have a quarter of each
//! pool to themselves, so they never wait behind large ones. A reservation is capped at a quarter, and
//! larger messages run one at a time. A connection can use half of a pool ([`share`]), and slow readers
//! lose their memory to waiting requests ([`delivery`]).
//!
//! To avoid deadlock, a request reserves inbound memory before outbound memory. If it already holds
//! memory from a pool, it uses [`Budget::grow`] or [`Budget::wait_shared`] instead of [`Budget::wait`].

pub mod delivery;
pub mod response;
pub mod share;

use crate::grpc::deadline;
use crate::limits::{BUDGET_MEDIUM, BUDGET_SMALL, INBOUND_BYTES, OUTBOUND_BYTES};
use axum::body::Bytes;
use share::Share;
use std::sync::{Arc, LazyLock, OnceLock};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

/// Bytes of one permit: a semaphore counts to 2^32 only.
const UNIT: usize = 1 << 10;

/// Request bodies, from their first byte until the request completes.
pub static INBOUND: LazyLock<Budget> =
    LazyLock::new(|| Budget::with_shares(INBOUND_BYTES, |share| &share.inbound));

/// Responses and watch events, until the last client has read them.
pub static OUTBOUND: LazyLock<Budget> =
    LazyLock::new(|| Budget::with_shares(OUTBOUND_BYTES, |share| &share.outbound));

/// Memory that requests share.
#[derive(Debug)]
pub struct Budget {
    all: Pools,
    /// Where a connection has its share; `None`: it may take all.
    of_connection: Option<fn(&Share) -> &OnceLock<Pools>>,
    /// Admits one message larger than a quarter. The holder has two of the three permits and a waiter takes
    /// the third, which makes contention visible.
    excess: Arc<Semaphore>,
    /// Likewise admits one holder at a time that needs more than is free, so holders cannot deadlock.
    overdraft: Arc<Semaphore>,
    /// A quarter of all units.
    quarter: usize,
}

/// The free units of a budget, or of a share in it.
#[derive(Debug)]
struct Pools {
    medium: Arc<Semaphore>,
    large: Arc<Semaphore>,
}

impl Pools {
    fn new(quarter: usize) -> Pools {
        Pools {
            medium: Arc::new(Semaphore::new(quarter)),
            large: Arc::new(Semaphore::new(3 * quarter)),
        }
    }

    fn for_size(&self, bytes: usize) -> Arc<Semaphore> {
        Arc::clone(match bytes {
            ..=BUDGET_MEDIUM => &self.medium,
            _ => &self.large,
        })
    }
}

/// A part of a budget; it is given back when the last copy of this is dropped.
#[derive(Clone, Debug, Default)]
pub struct Reservation {
    /// Small ones have none.
    permits: Option<Arc<Permits>>,
    is_write: bool,
}

#[derive(Debug)]
struct Permits {
    units: OwnedSemaphorePermit,
    /// As many units of the share of its connection.
    own: Option<OwnedSemaphorePermit>,
    /// With this permit, the reservation covers any size.
    excess: Option<OwnedSemaphorePermit>,
    /// The reservation that this one has grown from.
    base: Reservation,
}

impl Budget {
    /// This many bytes for all bodies together.
    #[must_use]
    pub fn new(bytes: usize) -> Budget {
        let quarter = bytes / UNIT / 4;
        Budget {
            all: Pools::new(quarter),
            of_connection: None,
            excess: Arc::new(Semaphore::new(3)),
            overdraft: Arc::new(Semaphore::new(3)),
            quarter,
        }
    }

    fn with_shares(bytes: usize, of_connection: fn(&Share) -> &OnceLock<Pools>) -> Budget {
        Budget {
            of_connection: Some(of_connection),
            ..Budget::new(bytes)
        }
    }

    /// Waits for this many bytes, in FIFO order.
    pub async fn wait(&self, bytes: usize) -> Reservation {
        if bytes <= BUDGET_SMALL {
            return Reservation::default();
        }
        // Boxed, so that the future of a small request stays small.
        Box::pin(self.permits(bytes, true))
            .await
            .into_reservation(bytes)
    }

    /// Reserves memory that many connections share, so no connection's cap applies. `held` is what the
    /// caller already has from this pool.
    pub async fn wait_shared(&self, bytes: usize, held: &Reservation) -> Reservation {
        match bytes {
            ..=BUDGET_SMALL => Reservation::default(),
            _ if held.is_overdraft() => held.clone(),
            _ => Box::pin(self.additional(bytes, held, false))
                .await
                .into_reservation(bytes),
        }
    }

    /// Extends a reservation to cover this many bytes, without releasing it meanwhile.
    pub async fn grow(&self, base: Reservation, bytes: usize) -> Reservation {
        let (missing, is_write) = (bytes.saturating_sub(base.bytes()), base.is_write);
        if missing <= BUDGET_SMALL {
            return base;
        }
        let mut permits = Box::pin(self.additional(missing, &base, true)).await;
        permits.base = base;
        permits.into_reservation(bytes).for_write(is_write)
    }

    async fn additional(&self, bytes: usize, held: &Reservation, is_capped: bool) -> Permits {
        tokio::select! {
            biased;
            permits = self.permits(bytes, is_capped) => permits,
            overdraft = acquire(Arc::clone(&self.overdraft), 2), if held.is_counted() => Permits {
                units: acquire(self.all.for_size(bytes), 0).await,
                own: None,
                excess: Some(overdraft),
                base: Reservation::default(),
            },
        }
    }

    async fn permits(&self, bytes: usize, is_capped: bool) -> Permits {
        let units = bytes.div_ceil(UNIT);
        let counted = u32::try_from(units.min(self.quarter)).unwrap_or(u32::MAX);
        let half = || Pools::new(self.quarter / 2);
        let of_share = |find: fn(&Share) -> &OnceLock<Pools>| {
            share::with(|share| find(share).get_or_init(half).for_size(bytes))
        };
        let (mut own, mut excess) = (None, None);
        if let Some(free) = self.of_connection.filter(|_| is_capped).and_then(of_share) {
            own = Some(acquire(free, counted).await);
        }
        if units > self.quarter {
            excess = Some(acquire(Arc::clone(&self.excess), 2).await);
        }
        let units = acquire(self.all.for_size(bytes), counted).await;
        Permits {
            units,
            own,
            excess,
            base: Reservation::default(),
        }
    }

    /// Like [`Budget::wait`], but returns `None` at [`deadline::for_queue`].
    pub async fn take(&self, bytes: usize) -> Option<Reservation> {
        if bytes <= BUDGET_SMALL {
            return Some(Reservation::default());
        }
        let reservation = timeout_at(deadline::for_queue(Instant::now()), self.wait(bytes));
        Box::pin(reservation).await.ok()
    }

    /// Whether a request may be waiting for memory.
    #[must_use]
    pub fn is_exhausted(&self) -> bool {
        let all = [
            &self.all.medium,
            &self.all.large,
            &self.excess,
            &self.overdraft,
        ];
        all.iter().any(|free| free.available_permits() == 0)
    }
}

async fn acquire(free: Arc<Semaphore>, count: u32) -> OwnedSemaphorePermit {
    let permit = free.acquire_many_owned(count).await;
    permit.expect("a budget is never closed")
}

impl Permits {
    fn into_reservation(self, bytes: usize) -> Reservation {
        crate::background::note(bytes);
        Reservation {
            permits: Some(Arc::new(self)),
            is_write: false,
        }
    }
}

impl Reservation {
    /// The size that it covers.
    fn bytes(&self) -> usize {
        match &self.permits {
            None => 0,
            Some(permits) if permits.excess.is_some() => usize::MAX,
            Some(permits) => permits.units.num_permits() * UNIT + permits.base.bytes(),
        }
    }

    /// Whether it exceeds the pool. Others depend on its release, so it must not be cached.
    #[must_use]
    pub fn is_overdraft(&self) -> bool {
        self.permits
            .as_ref()
            .is_some_and(|it| it.excess.is_some() && it.units.num_permits() == 0)
    }

    /// Whether others could be waiting for it.
    #[must_use]
    pub fn is_counted(&self) -> bool {
        self.permits.is_some()
    }

    /// Whether others may be waiting for this very memory now. Requests of the same connection do not
    /// count: on a slow link they would gain nothing.
    pub(crate) fn is_wanted(&self) -> bool {
        self.permits.as_ref().is_some_and(|permits| {
            let mut held = permits.excess.iter().chain([&permits.units]);
            permits.base.is_wanted()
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

    /// Releases what is beyond this many bytes, unless there is a copy of this part.
    pub fn shrink(&mut self, bytes: usize) {
        if let Some(permits) = self.permits.as_mut().and_then(Arc::get_mut)
            && let Some(spare) = permits
                .units
                .num_permits()
                .checked_sub(bytes.saturating_sub(permits.base.bytes()).div_ceil(UNIT))
        {
            drop(permits.units.split(spare));
            drop(permits.own.as_mut().and_then(|own| own.split(spare)));
            permits.excess = None;
        }
    }

    /// Ties this part to its bytes: it is released when the last copy of them is dropped. What they
    /// do not need is released at once.
    #[must_use]
    pub fn hold(mut self, bytes: impl AsRef<[u8]> + Send + 'static) -> Bytes {
        self.shrink(bytes.as_ref().len());
        Bytes::from_owner(BodyBytes { bytes, _held: self })
    }

    /// The same for an answer that goes to the client of this connection now, in [one piece](delivery::whole).
    #[must_use]
    fn hold_response(self, bytes: impl AsRef<[u8]> + Send + 'static) -> Bytes {
        let is_write = self.is_write;
        match self.is_counted() {
            true => delivery::whole(self.hold(bytes), is_write),
            false => self.hold(bytes),
        }
    }
}

struct BodyBytes<T, H> {
    bytes: T,
    _held: H,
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
    use std::pin::pin;

    const MIB: usize = 1 << 20;

    #[tokio::test]
    async fn holders_of_a_full_pool_grow_one_at_a_time() {
        let budget = Budget::new(8 * MIB);
        let first = budget.grow(budget.wait(MIB).await, 2 * MIB).await;
        assert_eq!(first.bytes(), 2 * MIB);
        let (second, _third) = (budget.wait(2 * MIB).await, budget.wait(2 * MIB).await);
        let first = budget.grow(first, 3 * MIB).now_or_never().unwrap();
        assert!(first.is_overdraft());
        let mut second = pin!(budget.grow(second, 3 * MIB));
        assert!(second.as_mut().now_or_never().is_none());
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
    async fn large_reservations_queue_in_order_and_delay_no_smaller_one() {
        let budget = Budget::new(8 * MIB);
        let huge = || budget.wait(2 * MIB).now_or_never();
        let [one, two, _three] =
            [huge(), huge(), huge()].map(|reservation| reservation.expect("it is free"));
        assert!(budget.is_exhausted());
        assert!(budget.wait(BUDGET_MEDIUM).now_or_never().is_some());
        let (mut first, mut second) = (pin!(budget.wait(2 * MIB)), pin!(budget.wait(MIB)));
        assert!(first.as_mut().now_or_never().is_none());
        let rest = one.hold(vec![7; MIB]).slice(10..20);
        assert!(second.as_mut().now_or_never().is_none(), "it came later");
        drop(rest);
        let _first = first.now_or_never().expect("it has its turn");
        assert!(second.as_mut().now_or_never().is_none());
        let _bytes = two.hold(vec![7; MIB]);
        assert!(second.now_or_never().is_some(), "the rest is free again");
    }

    #[tokio::test]
    async fn only_one_part_at_a_time_stands_for_more_than_a_quarter() {
        let budget = Budget::new(8 * MIB);
        let mut first = budget.wait(100 * MIB).await;
        assert!(!budget.is_exhausted());
        let mut second = pin!(budget.wait(3 * MIB));
        assert!(second.as_mut().now_or_never().is_none() && budget.is_exhausted());
        assert!(budget.wait(2 * MIB).now_or_never().is_some());
        first.shrink(3 * MIB);
        assert!(second.as_mut().now_or_never().is_none());
        first.shrink(2 * MIB);
        assert!(second.now_or_never().is_some());
    }

    #[tokio::test]
    async fn a_connection_gets_half_and_its_further_requests_keep_no_other_waiting() {
        let budget = Budget::with_shares(8 * MIB, |share| &share.inbound);
        for (bytes, half) in [(BUDGET_MEDIUM, 4), (MIB, 3), (100 * MIB, 1)] {
            let abusive = async {
                let free = std::iter::from_fn(|| budget.wait(bytes).now_or_never());
                let mut reservations: Vec<Reservation> = free.collect();
                assert_eq!(reservations.len(), half);
                let mut next = pin!(budget.wait(bytes));
                assert!(next.as_mut().now_or_never().is_none());
                assert!(!reservations[0].is_wanted() && !budget.is_exhausted());
                let other = share::scope(budget.wait(bytes.min(2 * MIB)));
                assert!(other.now_or_never().is_some());
                reservations[0].shrink(0);
                assert!(next.now_or_never().is_some());
            };
            share::scope(abusive).await;
        }
    }
}
