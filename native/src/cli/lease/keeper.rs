//! Keeps a lease alive, and knows how long it is certain to last.
//!
//! That time counts from the moment when a request was sent, since the leader begins to count
//! later. The clock is the one that continues while the machine sleeps.

use super::path;
use crate::cli::endpoints::{Endpoints, PAUSE, read};
use crate::cli::older_versions;
use crate::cli::output::Failure;
use hyper::body::Bytes;
use hyper::http::Method;
use raftwerk_channels::clock;
use raftwerk_core::Time;
use raftwerk_wire::lease::LeaseTime;
use raftwerk_wire::problem::ErrorKind;
use std::cell::Cell;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// A renewal gets a fifth of the time of its lease, but at least this. Then it is sent again, since
/// its node may hang.
const ATTEMPT: Duration = Duration::from_secs(2);

/// Longest sleep before the clock is read again: timers stand still while the machine sleeps.
const LOOK: Duration = Duration::from_millis(250);

/// A lease that this process keeps alive.
pub struct Keeper<'a> {
    to: &'a Endpoints,
    /// The lease, with its whole time.
    pub lease: LeaseTime,
    /// When the last successful renewal was sent.
    renewed: Cell<Time>,
}

impl<'a> Keeper<'a> {
    /// Renews a lease once.
    pub async fn start(to: &'a Endpoints, id: i64) -> Result<Keeper<'a>, Failure> {
        let (repeating, path) = (to.repeating(), path(id));
        loop {
            let renewed = Cell::new(clock::now());
            match repeating.ask(Method::POST, &path, Bytes::new()).await {
                Ok((_, answer)) => {
                    let lease = read(&answer)?;
                    return Ok(Keeper { to, lease, renewed });
                }
                Err(failure)
                    if older_versions::lease_still_exists(&repeating, &path, &failure).await =>
                {
                    sleep(PAUSE).await;
                }
                Err(failure) => return Err(failure),
            }
        }
    }

    /// Renews the lease until it has ended. Other errors are no reason to stop: time without a
    /// leader does not count.
    pub async fn keep(&self) -> Failure {
        loop {
            self.elapsed(20).await;
            let attempt = Keeper::start(self.to, self.lease.lease);
            match timeout(self.share(20).max(ATTEMPT), attempt).await {
                Ok(Ok(kept)) => self.renewed.set(kept.renewed.get()),
                Ok(Err(failure))
                    if matches!(
                        failure.answer,
                        Some(ErrorKind::UnknownLease | ErrorKind::OtherCluster)
                    ) =>
                {
                    return failure;
                }
                _ => sleep(PAUSE).await,
            }
        }
    }

    /// Returns when this percentage of the lease's time has passed without a renewal.
    pub async fn elapsed(&self, percent: u32) {
        while let Some(left) = self.time_until(percent) {
            sleep(left.min(LOOK)).await;
        }
    }

    /// The time until then; `None`: it has passed.
    pub fn time_until(&self, percent: u32) -> Option<Duration> {
        let age = clock::now().since(self.renewed.get());
        self.share(percent)
            .checked_sub(Duration::from_micros(age.0))
    }

    fn share(&self, percent: u32) -> Duration {
        Duration::from_secs(self.lease.seconds) / 100 * percent
    }
}
