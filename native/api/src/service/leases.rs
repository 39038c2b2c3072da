//! Renews, revokes and lists leases, including those that several groups share (`lease_copies`).

use super::{Context, KEY_BYTES, Operation};
use crate::service::group::Served;
use crate::service::lease_copies::Revoked;
use raftwerk_channels::inbox::ReadQuery;
use raftwerk_core::ReadPath;
use raftwerk_kv::{Lease, Store};
use raftwerk_net::background;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::access::PermissionType;

/// Restarts the TTL of a lease. The reply has the lease, unless it has expired, was revoked or has lost a copy.
pub struct RenewLease(pub i64);

impl Operation for RenewLease {
    type Reply = Served<Option<Lease>>;

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        let group = cx.groups.group_for_lease(cx.group, self.0).await;
        let renew_copies = || Box::pin(cx.groups.renew_copies(&group, cx.origin.caller, self.0));
        // Key migrations can copy a lease to other groups. If it may have such copies, renew them
        // first. `is_alive` is the result, or `None` if they were not renewed yet.
        let is_alive = match cx.groups.may_have_copies(&group, self.0).await? {
            true => Some(renew_copies().await?),
            false => None,
        };
        // A rejected renewal must not restart the TTL, or retries would keep the keys forever.
        let query = match is_alive {
            Some(false) => ReadQuery::LeaseToChange(self.0),
            _ => ReadQuery::KeepAlive(self.0),
        };
        let renewal = group.read_checked(cx.origin, Some(ReadPath::Leader), query);
        let mut renewed: Self::Reply = renewal.await?.typed();
        match &renewed.result {
            Some(lease) if is_alive.is_some() || lease.copies.is_some() => {
                let is_alive = match is_alive {
                    Some(known) => known,
                    None => renew_copies().await?,
                };
                if !is_alive {
                    renewed.result = None;
                }
            }
            // A client that learns of the expiry must not find the keys at this node afterwards.
            None if group.has_local_replica() && renewed.node != group.node.id => {
                group.barrier(cx.origin).await?
            }
            _ => {}
        }
        Ok(renewed)
    }
}

/// Revokes a lease and deletes its keys. The reply is `None` if it does not exist.
pub struct RevokeLease(pub i64);

impl Operation for RevokeLease {
    type Reply = Option<Revoked>;

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        let group = cx.groups.group_for_lease(cx.group, self.0).await;
        group.node.authorize(cx.origin.caller, |_| Ok(()))?;
        cx.groups.revoke_lease(&group, cx.origin, self.0).await
    }
}

/// Takes a copy of the store from which the caller may list a lease's keys.
pub struct LeaseKeys(pub i64);

impl Operation for LeaseKeys {
    /// The copy, and the size of that list.
    type Reply = (Store, usize);

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        let id = self.0;
        let store = cx
            .group
            .copy(cx.origin, Some(ReadPath::Follower))
            .await?
            .result;
        cx.group.node.authorize(cx.origin.caller, |permissions| {
            permissions.lease(PermissionType::Read, id, &store)
        })?;
        let measured = background::run(move || {
            let bytes = store
                .keys_of_lease(id)
                .map(|key| KEY_BYTES + key.len())
                .sum();
            (store, bytes)
        });
        measured.await.map_err(|_| ApiError::stopping())
    }

    fn response_bytes((_store, list_bytes): &Self::Reply) -> usize {
        *list_bytes
    }
}

/// Takes a copy of the store from which to list all lease IDs.
pub struct LeaseIds;

impl Operation for LeaseIds {
    type Reply = Store;

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        let store = cx
            .group
            .copy(cx.origin, Some(ReadPath::Follower))
            .await?
            .result;
        cx.group
            .node
            .authorize(cx.origin.caller, |permissions| permissions.root())?;
        Ok(store)
    }

    fn response_bytes(store: &Store) -> usize {
        /// An ID and its encoding.
        const LEASE_BYTES: usize = 24;
        LEASE_BYTES * store.leases().count()
    }
}
