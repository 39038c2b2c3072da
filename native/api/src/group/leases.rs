//! The time that a lease has left, which only the leader knows, and its renewal.

use super::retry::{Attempt, Failure, Kind, TimeLimits};
use super::{Group, Origin, store_of};
use crate::forwarding::ForwardedRequest;
use crate::limits::FORWARD;
use raftwerk_channels::inbox::Query;
use raftwerk_core::ReadPath;
use raftwerk_net::problem::ApiError;
use raftwerk_node::forward::Outcome;

/// What the leader says about a lease.
pub struct LeaseTime {
    /// The revision of the leader.
    pub revision: u64,
    /// The seconds that the lease has left, if it exists.
    pub seconds: Option<u64>,
    /// Other groups may have copies of it.
    pub has_copies: bool,
}

impl Group {
    /// Asks the leader for the time of a lease.
    pub async fn lease_time(&self, origin: Origin<'_>, lease: i64) -> Result<LeaseTime, ApiError> {
        let here = |limits| self.lease_time_here(lease, false, limits);
        let there = |leader| self.lease_time_at(leader, lease, false);
        self.retry(origin, Kind::LeaderRead, here, there).await
    }

    /// Gives a lease its whole time again. If it has ended, its keys are gone from this node's store.
    pub async fn renew_lease(&self, origin: Origin<'_>, lease: i64) -> Result<LeaseTime, ApiError> {
        let here = |limits| async move {
            let time = self.lease_time_here(lease, true, limits).await?;
            self.confirm_end(lease, time).await
        };
        let there = |leader| async move {
            let time = self.lease_time_at(leader, lease, true).await?;
            self.confirm_end(lease, time).await
        };
        self.retry(origin, Kind::LeaderRead, here, there).await
    }

    /// An attempt at another node.
    async fn lease_time_at(&self, leader: u64, lease: i64, renew: bool) -> Attempt<LeaseTime> {
        let request = ForwardedRequest {
            lease,
            renew,
            ..ForwardedRequest::default()
        };
        let reply = self
            .send(leader, Origin::NODE, Kind::LeaderRead, None, request)
            .await?;
        Ok(LeaseTime {
            revision: reply.revision,
            seconds: reply.seconds,
            has_copies: reply.has_copies,
        })
    }

    /// Fails an attempt that reports the end of a lease which the store still has: a client that learns
    /// of the end must not find its keys afterwards. A leader reports it before it has revoked the
    /// lease.
    async fn confirm_end(&self, lease: i64, time: LeaseTime) -> Attempt<LeaseTime> {
        if time.seconds.is_none() && self.has_store() {
            let (path, limits) = (Some(ReadPath::Follower), TimeLimits::new(FORWARD, FORWARD));
            let found = Box::pin(self.read_once(Origin::NODE, path, Query::All, limits)).await?;
            if store_of(found.result)?.lease(lease).is_some() {
                return Err(Failure::new(Outcome::NotExecuted, ApiError::read_timeout()));
            }
        }
        Ok(time)
    }
}
