//! Caches lower bounds on lease expiry, to limit DNS TTLs. Only the leader tracks lease time.
//!
//! A bound stays valid, because renewals and elections only extend a lease. If the leader does not
//! respond, the bound runs down to 0: the record is still served, but is not cached.

use super::DnsSource;
use futures_util::future::join_all;
use parking_lot::Mutex;
use raftwerk_node::eviction::evict_oldest;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// How long a query waits for the leader.
const LEADER_TIMEOUT: Duration = Duration::from_millis(200);

/// The leader is asked about a lease at most this often.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The maximum number of leases looked up for one query.
const MAX_LOOKUPS: usize = 64;

/// At this size, the cache drops the leases that it checked longest ago.
const MAX_CACHED_LEASES: usize = 16_384;

/// The expiry bounds, by lease ID.
#[derive(Default)]
pub struct Expiries(Mutex<BTreeMap<i64, Expiry>>);

struct Expiry {
    /// The lease does not expire before this.
    not_before: Instant,
    /// When the leader was last asked.
    checked_at: Instant,
}

impl Expiries {
    /// The number of whole seconds until the first of these leases can expire. A lease whose TTL is
    /// unknown counts as 0. Without any lease, the result is `u32::MAX`.
    pub async fn shortest(&self, source: &impl DnsSource, leases: &BTreeSet<i64>) -> u32 {
        join_all(
            self.take_due(leases)
                .into_iter()
                .map(|lease| self.refresh(source, lease)),
        )
        .await;
        let known = self.0.lock();
        let now = Instant::now();
        let left = |lease| {
            known
                .get(lease)
                .map_or(0, |expiry| (expiry.not_before - now).as_secs())
        };
        let shortest = leases.iter().map(left).min();
        shortest
            .and_then(|seconds| seconds.try_into().ok())
            .unwrap_or(u32::MAX)
    }

    /// Selects the leases to ask the leader about now, earliest expiry first, and marks them as
    /// checked.
    fn take_due(&self, leases: &BTreeSet<i64>) -> Vec<i64> {
        let mut known = self.0.lock();
        let now = Instant::now();
        evict_oldest(&mut known, MAX_CACHED_LEASES, |expiry| expiry.checked_at);
        let is_due = |lease: &i64| {
            known
                .get(lease)
                .is_none_or(|expiry| now >= expiry.checked_at + RETRY_DELAY)
        };
        let mut due: Vec<i64> = leases.iter().copied().filter(is_due).collect();
        due.sort_by_cached_key(|lease| known.get(lease).map(|expiry| expiry.not_before));
        due.truncate(MAX_LOOKUPS);
        // Record the check now, so that concurrent queries do not ask the leader about the same
        // leases.
        for lease in &due {
            let not_before = known.get(lease).map_or(now, |expiry| expiry.not_before);
            known.insert(
                *lease,
                Expiry {
                    not_before,
                    checked_at: now,
                },
            );
        }
        due
    }

    /// Asks the leader for a lease's remaining TTL, and updates the cached expiry.
    async fn refresh(&self, source: &impl DnsSource, lease: i64) -> Option<()> {
        // Count the TTL from before the request, so that the expiry is never overestimated.
        let checked_at = Instant::now();
        let seconds = timeout(LEADER_TIMEOUT, source.seconds_left(lease))
            .await
            .ok()??;
        self.0.lock().get_mut(&lease)?.not_before =
            checked_at.checked_add(Duration::from_secs(seconds))?;
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lease_in_use_outlasts_many_ended_ones() {
        let expiries = Expiries::default();
        let start = Instant::now();
        let ended = (1..MAX_CACHED_LEASES as i64).map(|lease| {
            let expiry = Expiry {
                not_before: start,
                checked_at: start - RETRY_DELAY,
            };
            (lease, expiry)
        });
        expiries.0.lock().extend(ended);
        let not_before = start + Duration::from_hours(24);
        expiries.take_due(&[0].into());
        expiries.0.lock().get_mut(&0).unwrap().not_before = not_before;
        expiries.take_due(&[-1].into());
        let known = expiries.0.lock();
        assert!(known.len() < MAX_CACHED_LEASES);
        assert_eq!(known[&0].not_before, not_before);
    }
}
