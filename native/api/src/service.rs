//! The key-value service under the HTTP and etcd APIs.
//!
//! A handler parses its request into an [`Operation`], calls [`Groups::submit`], and encodes the typed
//! reply. The service selects the group, checks permissions, and reroutes after key migrations. The
//! node finds the leader and retries.
//!
//! Permissions must be current, but confirming them with a quorum read would double the cost of a
//! request. So a request for `main` first runs with the local settings and carries their revision
//! ([`Origin::unconfirmed`]), which its own read or commit confirms. Only if that fails, or access is
//! denied, does the service update the settings and run it again.

mod leases;
mod read;
mod write;

pub use leases::{RenewLease, RevokeLease};
pub use read::{Get, Lookup, Scan};
pub use write::Write;

use crate::group::{Group, Origin};
use crate::groups::{Groups, Scope};
use futures_util::future::BoxFuture;
use raftwerk_channels::clock;
use raftwerk_channels::node::{Caller, NodeInput};
use raftwerk_core::Span;
use raftwerk_kv::Keys;
use raftwerk_net::problem::ApiError;
use raftwerk_node::node::Rerouting;
use raftwerk_wire::problem::ErrorKind;
use std::sync::Arc;
use tokio::time::Instant;

/// Boxed, so that an operation is compiled once and its handlers' futures stay small.
type Execution<'a, T> = BoxFuture<'a, Result<T, ApiError>>;

/// A request that runs in one group.
pub(crate) trait Operation: Sync {
    type Reply: Send;

    /// The keys by which it is routed.
    fn keys(&self) -> Vec<Keys> {
        Vec::new()
    }

    /// Checks and executes it. It is repeated after a permission error, `old_map` or `precondition_failed`
    /// (stale settings), so a failed user condition belongs in the reply instead.
    fn execute<'a>(
        &'a self,
        groups: &'a Groups,
        group: &'a Arc<Group>,
        origin: Origin<'a>,
    ) -> Execution<'a, Self::Reply>;
}

impl Groups {
    /// Executes an operation for the caller in `origin`. Returns the group that served it, and the reply.
    pub async fn submit<O: Operation>(
        &self,
        mut origin: Origin<'_>,
        scope: Scope<'_>,
        operation: &O,
    ) -> Result<(Arc<Group>, O::Reply), ApiError> {
        let mut rerouting = None;
        loop {
            let group = self
                .resolve(scope, origin.forwarded, &|| operation.keys())
                .await?;
            // Users are stored in `main`, so a range's log proves nothing about them.
            if group.range.is_some() && origin.unconfirmed.is_some() {
                origin = Box::pin(group.confirm(origin)).await?;
            }
            let error = match operation.execute(self, &group, origin).await {
                Ok(reply) => return Ok((group, reply)),
                Err(error) => error,
            };
            origin = Box::pin(self.prepare_retry(origin, &mut rerouting, error)).await?;
        }
    }

    /// The same retries for a request that spans groups, or streams its response.
    pub async fn rerouted<T, F: Future<Output = Result<T, ApiError>>>(
        &self,
        mut origin: Origin<'_>,
        attempt: impl Fn() -> F,
    ) -> Result<T, ApiError> {
        let mut rerouting = None;
        loop {
            let error = match Box::pin(attempt()).await {
                Ok(reply) => return Ok(reply),
                Err(error) => error,
            };
            origin = self.prepare_retry(origin, &mut rerouting, error).await?;
        }
    }

    /// Waits until newer settings or a finished migration may change the result. Other errors are final.
    async fn prepare_retry<'a>(
        &self,
        origin: Origin<'a>,
        rerouting: &mut Option<Rerouting>,
        error: ApiError,
    ) -> Result<Origin<'a>, ApiError> {
        use ErrorKind::{Denied, OldMap, PreconditionFailed, Unauthenticated};
        match error.kind() {
            Denied | Unauthenticated | PreconditionFailed if origin.unconfirmed.is_some() => {
                self.main.confirm(origin).await
            }
            OldMap if !origin.forwarded => {
                let left = origin
                    .deadline
                    .map(|end| Span((end - Instant::now()).as_micros() as u64));
                let last = rerouting.unwrap_or_else(|| Rerouting::new(clock::now(), left));
                let wait = |reply| NodeInput::Reroute(last, Caller::Rerouting(reply));
                *rerouting = self.node.machine.ask(wait).await.flatten();
                rerouting
                    .map(|_| origin)
                    .ok_or_else(|| self.main.with_advice_on_hand_over(error))
            }
            _ => Err(error),
        }
    }
}
