//! Renews a lease that has copies in several groups.

use super::as_user;
use super::search::RENEWAL_SCOPE;
use crate::service::group::{GroupHandle, RequestContext};
use crate::service::groups::{GroupRouter, old_map};
use raftwerk_channels::inbox::ReadQuery;
use raftwerk_kv::LeaseStep;
use raftwerk_net::problem::ApiError;
use raftwerk_node::access::Caller;

impl GroupRouter {
    /// Renews a lease that key migrations have copied to several groups. Returns false if the lease
    /// has ended or lost a copy.
    ///
    /// The renewal is recorded in the lease log, a table in `main` that decides for all copies
    /// whether the lease is alive.
    pub async fn renew_copies(
        &self,
        group: &GroupHandle,
        caller: &Caller,
        id: i64,
    ) -> Result<bool, ApiError> {
        // `self.search` sends a query to each group that has a copy. This query renews
        // nothing: it finds the copies, and checks that the caller may change them.
        let query = ReadQuery::LeaseToChange(id);
        let (copies, map) = self
            .search(group, as_user(caller), query, RENEWAL_SCOPE)
            .await?;
        // If no copy was found, the lease has just ended. The `old_map` error only serves to make
        // the service retry the request, and the retry reports that the lease has ended.
        let lease = copies.lease().ok_or_else(old_map)?;
        if copies.has_gap() {
            // A group that should have a copy of the lease has none. Either the copy is lost, or
            // the search ran during a key migration and missed it. If a migration may be the cause,
            // fail with `old_map`, which makes the service retry.
            self.main.fetch_latest_settings().await?;
            if copies.overlaps_migration(&map)
                || self.node.settings().ranges.migration_count != map.migration_count
            {
                return Err(old_map());
            }
            let main = self.main.linearizable_store().await?;
            // The lease has lost a copy but has not ended. It cannot be renewed, but its other
            // copies stay until their TTL expires, because the holder may rely on their keys.
            if !main.lease_log().is_some_and(|log| log.has_ended(lease)) {
                return Ok(false);
            }
        } else if self
            .write_lease_log(caller, LeaseStep::Renew, lease)
            .await?
        {
            return Ok(true);
        }
        // The lease log in `main` says that the lease has ended, so delete its remaining copies.
        Box::pin(self.revoke_copies(group, RequestContext::NODE.caller, id)).await?;
        Ok(false)
    }
}
