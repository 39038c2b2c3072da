//! Renews and revokes leases, including those that several groups share (`lease_copies`).

use super::{Execution, Operation};
use crate::group::{Group, Origin, Served};
use crate::groups::Groups;
use crate::lease_copies::Revoked;
use raftwerk_channels::inbox::Query;
use raftwerk_core::ReadPath;
use raftwerk_kv::{Command, Lease};
use std::sync::Arc;

/// Restarts the TTL of a lease. The reply has the lease, unless it has expired or was revoked.
pub struct RenewLease(pub i64);

impl Operation for RenewLease {
    type Reply = Served<Option<Lease>>;

    fn execute<'a>(
        &'a self,
        groups: &'a Groups,
        group: &'a Arc<Group>,
        origin: Origin<'a>,
    ) -> Execution<'a, Self::Reply> {
        Box::pin(async move {
            let group = groups.serving_lease(group, self.0).await;
            let renewal =
                group.read_checked(origin, Some(ReadPath::Leader), Query::KeepAlive(self.0));
            let mut renewed: Self::Reply = renewal.await?.typed();
            match &renewed.result {
                Some(lease) if lease.copies.is_some() => {
                    let is_alive =
                        Box::pin(groups.renew_copies(&group, origin.caller, self.0)).await?;
                    renewed.result.take_if(|_| !is_alive);
                }
                // A client that learns of the expiry must not find the keys at this node afterwards.
                None if group.has_store() && renewed.node != group.node.id => {
                    group.barrier(origin).await?
                }
                _ => {}
            }
            Ok(renewed)
        })
    }
}

/// Revokes a lease and deletes its keys. The reply is `None` if it does not exist.
pub struct RevokeLease(pub i64);

impl Operation for RevokeLease {
    type Reply = Option<Revoked>;

    fn execute<'a>(
        &'a self,
        groups: &'a Groups,
        group: &'a Arc<Group>,
        origin: Origin<'a>,
    ) -> Execution<'a, Self::Reply> {
        Box::pin(async move {
            let group = groups.serving_lease(group, self.0).await;
            let command = Command::RevokeLeases {
                leases: vec![self.0],
            };
            group.check_command(origin.caller, &command).await?;
            groups.revoke_lease(&group, origin, self.0).await
        })
    }
}
