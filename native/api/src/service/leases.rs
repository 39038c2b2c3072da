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

/// Restarts the TTL of a lease. The reply is `None` if the lease has expired or was revoked, or if
/// it was copied to several groups and one of those copies is gone.
pub struct RenewLease(pub i64);

impl Operation for RenewLease {
    type Reply = Served<Option<Lease>>;

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        let group = cx.groups.group_for_lease(cx.group, self.0).await;
        let renew_copies = || Box::pin(cx.groups.renew_copies(&group, cx.origin.caller, self.0));
        // When leased keys migrate to another group, that group gets a copy of the lease. Such a
        // lease is first renewed for all its copies. This is `None` if no copies are known.
        let copies_renewed = match cx.groups.may_have_copies(&group, self.0).await? {
            true => Some(renew_copies().await?),
            false => None,
        };
        // Now renew the lease in this group. If renewing the copies has failed, only look the lease
        // up: restarting its TTL would let the client's retries keep the keys forever.
        let query = match copies_renewed {
            Some(false) => ReadQuery::LeaseToChange(self.0),
            _ => ReadQuery::KeepAlive(self.0),
        };
        let renewal = group.read_checked(cx.origin, Some(ReadPath::Leader), query);
        let mut renewed: Self::Reply = renewal.await?.typed();
        match &renewed.result {
            // A lease with copies counts as renewed only if `renew_copies` succeeds.
            Some(lease) if copies_renewed.is_some() || lease.copies.is_some() => {
                let is_alive = match copies_renewed {
                    Some(succeeded) => succeeded,
                    // The leader knows of copies that `may_have_copies` missed, so renew them now.
                    None => renew_copies().await?,
                };
                if !is_alive {
                    renewed.result = None;
                }
            }
            // The leader, on another node, reports that the lease is gone. Wait until the local
            // replica has deleted the keys too, so that the client cannot still read them here.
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
        group.node.check_authenticated(cx.origin.caller)?;
        cx.groups.revoke_lease(&group, cx.origin, self.0).await
    }
}

/// Takes a copy of the store from which the caller may list a lease's keys.
pub struct LeaseKeys(pub i64);

impl Operation for LeaseKeys {
    /// The copy of the store, and the memory in bytes that the list of keys needs.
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
        /// The memory for one lease ID, both as a number and encoded in the response.
        const LEASE_BYTES: usize = 24;
        // Counting only the leases would need a scan.
        LEASE_BYTES * store.lease_rows()
    }
}

/// A random lease ID of 53 bits, which JavaScript represents exactly. If the random number
/// generator fails, this returns 0, which lets the store choose the ID.
pub fn random_id() -> i64 {
    getrandom::u64().map_or(0, |bits| (bits >> (64 - 53)).cast_signed())
}
