//! Keeps a lease alive and tracks how long it is guaranteed to last.
//!
//! The TTL is counted from when a renewal was sent, which is never later than when the leader
//! starts counting. The clock keeps running during system suspend.

use super::{grant, path};
use crate::base::output::{Failure, print_stderr, warn};
use crate::client::endpoints::{Endpoints, RETRY_DELAY, parse_json};
use hyper::body::Bytes;
use hyper::http::{HeaderValue, Method, header};
use raftwerk_channels::clock;
use raftwerk_core::Time;
use raftwerk_net::client::Response;
use raftwerk_wire::client::HEADER_LEASE_TOKEN;
use raftwerk_wire::encoding::percent_encode;
use raftwerk_wire::lease::{LeaseTime, NewLease};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::{HEADER_RANGE, MAIN};
use std::cell::{Cell, RefCell};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The minimum renewal timeout; normally it is 20% of the TTL. A renewal that times out is resent,
/// because its node may be hung.
const MIN_RENEWAL_TIMEOUT: Duration = Duration::from_secs(2);

/// A renewal is sent once this percentage of the TTL has elapsed since the last one.
const RENEW_AT_PERCENT: u32 = 20;
/// How often to recheck the clock, because timers stop during system suspend.
const CLOCK_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A lease that this process keeps alive.
pub struct LeaseKeeper {
    endpoints: Endpoints,
    /// The lease, with its granted TTL.
    pub lease: LeaseTime,
    /// The range that lease requests select. Even `main` is named: a node would otherwise search the
    /// ranges for an expired lease, and report their outage instead of the expiry.
    range: RefCell<HeaderValue>,
    /// A key that is attached to the lease. If the key migrates to another range (shard), lease
    /// requests are sent to that range.
    key: Option<Vec<u8>>,
    /// When the last successful renewal was sent.
    renewed_at: Cell<Time>,
    /// The bearer token from the last grant or renewal. It is valid only for this lease and its lock
    /// key, and survives a password change. Renewals must use it instead of the password: a renewal
    /// with the password returns a weaker token, which can only renew the lease.
    token: RefCell<Option<HeaderValue>>,
}

impl LeaseKeeper {
    /// `response` is that of a grant or renewal, which was sent at `renewed_at`.
    fn new(
        endpoints: &Endpoints,
        response: &Response,
        renewed_at: Time,
    ) -> Result<LeaseKeeper, Failure> {
        let keeper = LeaseKeeper {
            endpoints: endpoints.idempotent().in_range(None),
            lease: parse_json(response)?,
            range: RefCell::new(or_main(endpoints.range())),
            key: None,
            renewed_at: Cell::new(renewed_at),
            token: RefCell::new(None),
        };
        keeper.store_token(response);
        Ok(keeper)
    }

    /// Grants a lease. If a response is lost, the retry grants a second lease. That is harmless,
    /// because the first has no keys and expires.
    pub async fn grant(endpoints: &Endpoints, seconds: u64) -> Result<LeaseKeeper, Failure> {
        let sent = clock::now();
        let response = grant(&endpoints.idempotent(), &NewLease { seconds, id: None }).await?;
        LeaseKeeper::new(endpoints, &response, sent)
    }

    fn store_token(&self, response: &Response) {
        if let Some(token) = response.headers.get(HEADER_LEASE_TOKEN) {
            let bearer = [b"Bearer ", token.as_bytes()].concat();
            self.token.replace(HeaderValue::from_bytes(&bearer).ok());
        }
    }

    /// The same endpoints with the lease token as their credentials, if there is one.
    pub fn with_token(&self, endpoints: &Endpoints) -> Option<Endpoints> {
        let mut endpoints = endpoints.clone();
        let token = self.token.borrow().clone()?;
        endpoints
            .request_headers
            .insert(header::AUTHORIZATION, token);
        Some(endpoints)
    }

    /// Sends a request with the lease token, or with the user's credentials if the token is rejected.
    async fn send(
        &self,
        endpoints: &Endpoints,
        method: Method,
        path: &str,
    ) -> Result<Response, Failure> {
        if let Some(endpoints) = self.with_token(endpoints) {
            match endpoints.request(method.clone(), path, Bytes::new()).await {
                Err(failure) if failure.server_error == Some(ErrorKind::Unauthenticated) => {}
                result => return Ok(result?.1),
            }
        }
        Ok(endpoints.request(method, path, Bytes::new()).await?.1)
    }

    /// Renews an existing lease once.
    pub async fn start(endpoints: &Endpoints, lease: i64) -> Result<LeaseKeeper, Failure> {
        let sent = clock::now();
        // Without a selected range, the error of this first renewal names the range with the lease.
        let first = endpoints.idempotent();
        let (_, response) = first
            .request(Method::POST, &path(lease), Bytes::new())
            .await?;
        LeaseKeeper::new(endpoints, &response, sent)
    }

    /// Records a key that is attached to the lease. If the key migrates to another range (shard),
    /// lease requests are sent to that range.
    pub fn follow_key(&mut self, key: &[u8]) {
        self.key = Some(key.to_vec());
    }

    /// Updates the range (shard) that lease requests select to the one that now holds the lease's
    /// key. It reads the key, because reading the range map would need the `root` role.
    pub async fn refresh_range(&self) -> Result<(), Failure> {
        let Some(key) = &self.key else {
            return Ok(());
        };
        let path = format!("/v1/kv/{}", percent_encode(key));
        match self.send(&self.endpoints, Method::GET, &path).await {
            Ok(found) => *self.range.borrow_mut() = or_main(found.headers.get(HEADER_RANGE)),
            Err(failure) if failure.server_error == Some(ErrorKind::NotFound) => {}
            Err(failure) => return Err(failure),
        }
        Ok(())
    }

    /// Sends a request to this lease's path. If the range (shard) does not know the lease, its key
    /// may have migrated, so the request is repeated in the key's current range.
    async fn request(&self, method: Method) -> Result<Response, Failure> {
        let path = path(self.lease.lease);
        loop {
            let endpoints = self.endpoints.in_range(Some(self.range.borrow().clone()));
            let failure = match self.send(&endpoints, method.clone(), &path).await {
                Err(failure) if is_gone(&failure) => failure,
                result => return result,
            };
            self.refresh_range().await?;
            if Some(&*self.range.borrow()) == endpoints.range() {
                return Err(failure);
            }
        }
    }

    async fn renew(&self) -> Result<(), Failure> {
        let sent = clock::now();
        let response = self.request(Method::POST).await?;
        parse_json::<LeaseTime>(&response)?;
        self.store_token(&response);
        self.renewed_at.set(sent);
        Ok(())
    }

    /// Renews the lease until it is gone, or its user is rejected. Other errors are retried, because
    /// a lease does not expire while there is no leader.
    pub async fn keep_alive(&self) -> Failure {
        let renewal_timeout = self
            .percent_of_ttl(RENEW_AT_PERCENT)
            .max(MIN_RENEWAL_TIMEOUT);
        let id = self.lease.lease;
        let mut has_warned = false;
        loop {
            self.wait_until_elapsed(RENEW_AT_PERCENT).await;
            let cause = match timeout(renewal_timeout, self.renew()).await {
                Ok(Ok(())) => {
                    has_warned = false;
                    continue;
                }
                Ok(Err(failure)) if is_gone(&failure) => return failure,
                Ok(Err(failure)) if failure.is_access_denied() => {
                    let detail =
                        format!("the renewal of lease {id} was rejected: {}", failure.detail);
                    return Failure { detail, ..failure };
                }
                Ok(Err(failure)) => failure.detail,
                Err(_) => "the renewal timed out".to_string(),
            };
            if !has_warned && self.time_until(100).is_none() {
                has_warned = true;
                warn(&format!(
                    "lease {id} may have expired; still trying to renew it: {cause}"
                ));
            }
            // The lease's key may have migrated away from an unavailable range, so look up its range
            // again before the retry.
            drop(tokio::join!(
                timeout(MIN_RENEWAL_TIMEOUT / 2, self.refresh_range()),
                sleep(RETRY_DELAY)
            ));
        }
    }

    /// Revokes the lease, and at the same time deletes its attached key (`self.key`), if any. If
    /// both fail, the lease expires by itself.
    pub async fn release(&self) {
        // Deleting the key releases a lock at once. The revocation can take longer, because a lease
        // whose keys have migrated involves other ranges (shards).
        let delete_key = async {
            let path = format!("/v1/kv/{}", percent_encode(self.key.as_ref()?));
            self.send(&self.endpoints, Method::DELETE, &path).await.ok()
        };
        // A failed revocation is worth a warning only if the key was not deleted either.
        if let (Err(failure), None) = tokio::join!(self.request(Method::DELETE), delete_key)
            && !is_gone(&failure)
        {
            print_stderr(&format!(
                "raftwerk: cannot revoke lease {}, which will expire: {}",
                self.lease.lease, failure.detail
            ));
        }
    }

    /// Waits until `percent` of the TTL has elapsed since the last renewal.
    pub async fn wait_until_elapsed(&self, percent: u32) {
        while let Some(left) = self.time_until(percent) {
            sleep(left.min(CLOCK_POLL_INTERVAL)).await;
        }
    }

    /// The time until `percent` of the TTL has elapsed, or `None` if it already has.
    pub fn time_until(&self, percent: u32) -> Option<Duration> {
        let age = clock::now().since(self.renewed_at.get());
        self.percent_of_ttl(percent)
            .checked_sub(Duration::from_micros(age.0))
    }

    fn percent_of_ttl(&self, percent: u32) -> Duration {
        Duration::from_secs(self.lease.seconds) / 100 * percent
    }
}

fn or_main(range: Option<&HeaderValue>) -> HeaderValue {
    range.cloned().unwrap_or(HeaderValue::from_static(MAIN))
}

/// Whether the selected range no longer has the lease.
fn is_gone(failure: &Failure) -> bool {
    use ErrorKind::{NoSuchRange, OtherCluster, UnknownLease};
    matches!(
        failure.server_error,
        Some(NoSuchRange | OtherCluster | UnknownLease)
    )
}
