//! How long leases are certain to last. Only the leader counts their time, so it is asked.
//!
//! Its answer stays true, since renewals and new leaders only add time. Without an answer the time
//! runs down to 0: the record is still served, but not cached.

use super::Source;
use futures_util::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// How long a question waits for the leader.
const PATIENCE: Duration = Duration::from_millis(200);

/// The leader is asked about a lease at most this often.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Leases about which one question asks the leader.
const AT_ONCE: usize = 64;

/// Leases that are remembered.
const LEASES: usize = 16_384;

/// See the module.
#[derive(Default)]
pub struct Expiries(Mutex<BTreeMap<i64, Expiry>>);

struct Expiry {
    /// The lease does not expire before this.
    end: Instant,
    /// When the leader was last asked.
    asked: Instant,
}

impl Expiries {
    /// Whole seconds that all these leases last.
    pub async fn shortest(&self, source: &impl Source, leases: &BTreeSet<i64>) -> u32 {
        join_all(
            self.take_due(leases)
                .into_iter()
                .map(|lease| self.ask(source, lease)),
        )
        .await;
        let (known, now) = (self.lock(), Instant::now());
        let left = |lease| {
            known
                .get(lease)
                .map_or(0, |expiry| (expiry.end - now).as_secs())
        };
        let shortest = leases.iter().map(left).min();
        shortest
            .and_then(|seconds| seconds.try_into().ok())
            .unwrap_or(u32::MAX)
    }

    /// The leases to ask about now, those that end soonest first.
    fn take_due(&self, leases: &BTreeSet<i64>) -> Vec<i64> {
        let (mut known, now) = (self.lock(), Instant::now());
        if known.len() >= LEASES {
            known.clear();
        }
        let is_due = |lease: &i64| {
            known
                .get(lease)
                .is_none_or(|expiry| now >= expiry.asked + RETRY_DELAY)
        };
        let mut due: Vec<i64> = leases.iter().copied().filter(is_due).collect();
        due.sort_by_key(|lease| known.get(lease).map(|expiry| expiry.end));
        due.truncate(AT_ONCE);
        for lease in &due {
            let end = known.get(lease).map_or(now, |expiry| expiry.end);
            known.insert(*lease, Expiry { end, asked: now });
        }
        due
    }

    async fn ask(&self, source: &impl Source, lease: i64) -> Option<()> {
        let asked = Instant::now();
        let seconds = timeout(PATIENCE, source.seconds_left(lease)).await.ok()??;
        self.lock().get_mut(&lease)?.end = asked.checked_add(Duration::from_secs(seconds))?;
        Some(())
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<i64, Expiry>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
