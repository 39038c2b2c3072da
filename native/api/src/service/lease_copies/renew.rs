//! Renews a lease that has copies in several groups.

use super::as_user;
use super::search::{RENEWAL_SCOPE, SearchScope};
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
        // `self.search` sends a query to each group that has a copy. This first query renews
        // nothing: it finds the copies, and checks that the caller may change them.
        let query = ReadQuery::LeaseToChange(id);
        let (mut copies, mut map) = self
            .search(group, as_user(caller), query, RENEWAL_SCOPE)
            .await?;
        // If no copy was found, the lease has just ended. The `old_map` error only serves to make
        // the service retry the request, and the retry reports that the lease has ended.
        let lease = copies.lease().ok_or_else(old_map)?;
        // A gap is a group that should have a copy of the lease, but has none.
        //
        // The lease log is unusable while a member runs an old version. A group then revokes its
        // expired copy without telling `main`. So a lease that is not in the lease log yet may be
        // losing a copy right now. To find out, send `KeepAlive` to the copies: it renews a live
        // copy, and a copy that is being revoked shows up as a gap. This runs with the node's own
        // permissions, because the caller's were checked above.
        if !copies.has_gap() && !Box::pin(self.is_in_lease_log(lease)).await {
            let renewal = self.search(
                group,
                RequestContext::NODE,
                ReadQuery::KeepAlive(id),
                RENEWAL_SCOPE,
            );
            (copies, map) = Box::pin(renewal).await?;
        }
        if !copies.has_gap() {
            match self
                .write_lease_log(caller, LeaseStep::Renew, lease)
                .await?
            {
                // The lease was alive, and is now renewed.
                Some(true) => return Ok(true),
                // The lease has ended. Its copies are deleted below.
                Some(false) => {}
                // A member is too old for the lease log. Only `KeepAlive` can renew the lease then,
                // so this time it must reach all copies, however slow their groups are.
                None => {
                    (copies, map) = self
                        .search(
                            group,
                            as_user(caller),
                            ReadQuery::KeepAlive(id),
                            SearchScope::All,
                        )
                        .await?;
                    // A migration's target group may have responded before its new copy became
                    // active. That copy was not renewed, so retry.
                    if copies.awaits_activation(&map) {
                        return Err(old_map());
                    }
                    if !copies.has_gap() {
                        return Ok(true);
                    }
                }
            }
        }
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
        }
        // The lease log in `main` says that the lease has ended, so delete its remaining copies.
        Box::pin(self.revoke_copies(group, RequestContext::NODE.caller, id)).await?;
        Ok(false)
    }
}
