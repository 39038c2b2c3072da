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
        let query = ReadQuery::LeaseToChange(id);
        let (mut search, mut map) = self
            .search(group, as_user(caller), query, RENEWAL_SCOPE)
            .await?;
        // If no copy was found, the lease has just ended. `old_map` causes a retry, which reports
        // that.
        let lease = search.lease().ok_or_else(old_map)?;
        // A gap in the search is a group that should have a copy of the lease, but has none.
        //
        // During an upgrade, `main` may be unable to record a copy's expiry in its lease log. The
        // copy's group then revokes the copy by itself, and `main` never learns of it. So until the
        // lease appears in the lease log, also renew each copy directly. A copy that is being
        // revoked then shows up as a gap.
        if !search.has_gap() && !Box::pin(self.is_in_lease_log(lease)).await {
            let renewal = self.search(
                group,
                RequestContext::NODE,
                ReadQuery::KeepAlive(id),
                RENEWAL_SCOPE,
            );
            (search, map) = Box::pin(renewal).await?;
        }
        if !search.has_gap() {
            match self
                .write_lease_log(caller, LeaseStep::Renew, lease)
                .await?
            {
                // The lease was alive, and is now renewed.
                Some(true) => return Ok(true),
                // The lease has ended. Its copies are deleted below.
                Some(false) => {}
                // A member is too old for the lease log, so renew every copy directly.
                None => {
                    (search, map) = self
                        .search(
                            group,
                            as_user(caller),
                            ReadQuery::KeepAlive(id),
                            SearchScope::All,
                        )
                        .await?;
                    // A migration's target group may have responded before its new copy became
                    // active. That copy was not renewed, so retry.
                    if search.awaits_activation(&map) {
                        return Err(old_map());
                    }
                    if !search.has_gap() {
                        return Ok(true);
                    }
                }
            }
        }
        if search.has_gap() {
            // A group that should have a copy has none. A concurrent migration can cause that too.
            // If there was one, fail with `old_map`, which makes the service retry.
            self.main.fetch_latest_settings().await?;
            if search.overlaps_migration(&map)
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
        // The lease has ended, so delete its remaining copies.
        Box::pin(self.revoke_copies(group, RequestContext::NODE.caller, id)).await?;
        Ok(false)
    }
}
