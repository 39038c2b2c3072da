//! Revokes a lease, and deletes its copies in other groups if it has any.

use super::search::SearchScope;
use super::tickets::{new_ticket, run_ticket_step};
use super::{as_user, shared_lease_entry};
use crate::service::group::{GroupHandle, RequestContext};
use crate::service::groups::{GroupRouter, old_map};
use raftwerk_channels::call::TrafficClass;
use raftwerk_channels::inbox::ReadQuery;
use raftwerk_core::Payload;
use raftwerk_kv::{Command, CommandResult, LeaseStep, Request, SharedLease};
use raftwerk_net::problem::ApiError;
use raftwerk_node::AppliedWrite;
use raftwerk_node::access::{Caller, LEASE_GUARD_LEVEL, TicketStep};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::{CopySearch, RangeMap};
use std::time::Duration;

/// The timeout for each copy when root revokes a lease.
const ROOT_REVOCATION_SCOPE: SearchScope = SearchScope::Within(Duration::from_secs(2));

const KEYS_REMAIN: &str =
    "the lease has ended, but its keys may remain until their range is available";

/// A successful revocation.
pub struct Revoked {
    pub leader: NodeId,
    pub revision: u64,
}

impl GroupRouter {
    /// Revokes a lease, shared or not. Returns `None` if it does not exist.
    pub async fn revoke_lease(
        &self,
        group: &GroupHandle,
        origin: RequestContext<'_>,
        id: i64,
    ) -> Result<Option<Revoked>, ApiError> {
        if self.has_copies(group, id).await? {
            return Box::pin(self.revoke_copies(group, origin.caller, id)).await;
        }
        let Deletion { existed, revoked } =
            write_revocation(group, origin, &revoke_command(id)).await?;
        Ok(existed.then_some(revoked))
    }

    /// Revokes a shared lease: checks permissions at each copy, ends the lease in the lease log, and
    /// then deletes the copies. Returns `None` if the lease had already ended.
    pub(super) async fn revoke_copies(
        &self,
        group: &GroupHandle,
        caller: &Caller,
        id: i64,
    ) -> Result<Option<Revoked>, ApiError> {
        let find = |scope| async move {
            let (search, map) = self
                .search(group, as_user(caller), ReadQuery::LeaseToChange(id), scope)
                .await?;
            // Keys are read-only while they migrate, so they could not be deleted before the
            // response. Retry after the migration.
            if search.overlaps_migration(&map) {
                return Err(old_map());
            }
            Ok((search, map))
        };
        // An unavailable group's copy may have keys that the caller must not delete. So only root,
        // who may delete any key, can skip such a group.
        let is_root = self.node.is_root(caller);
        let (mut search, mut map) = find(if is_root {
            ROOT_REVOCATION_SCOPE
        } else {
            SearchScope::All
        })
        .await?;
        // If no copy was found, the lease has just ended. `old_map` causes a retry, which reports
        // that.
        let lease = search.lease().ok_or_else(old_map)?;
        let release_entry = shared_lease_entry(LeaseStep::Release, lease);
        // The writes below ignore alarms, so that no alarm stops the revocation halfway. Check for
        // alarms now, while nothing has changed.
        group.check_alarms(&release_entry).await?;
        // Record the revocation in `main`, whose lease log decides whether the lease is alive.
        // `was_alive` is `None` if a member's version is too old for the lease log.
        //
        // A user other than root may delete only some keys, so no key may be attached between the
        // permission check and the revocation. That user therefore reserves the lease with a ticket
        // and checks the copies again. A conflicting attachment cancels the reservation.
        let was_alive = if is_root {
            self.write_lease_log(caller, LeaseStep::Revoke, lease)
                .await?
        } else {
            let ticket = new_ticket(caller, &revoke_command(id));
            // A new ticket's step is `Reserve`, so this reserves the lease in `main`.
            let term = run_ticket_step(&self.main, &ticket, id).await?.term;
            (search, map) = Box::pin(self.check_all_copies(group, &ticket, id)).await?;
            if search.lease() != Some(lease) || search.overlaps_migration(&map) {
                return Err(old_map());
            }
            Box::pin(self.log_revocation(&ticket.with_step(TicketStep::Revoke { term }), lease))
                .await?
        };
        if let Some(was_alive) = was_alive {
            let revoked = self
                .delete_ended_copies(&search, &map, release_entry)
                .await?;
            return Ok(was_alive.then_some(revoked));
        }
        // A member is too old for the lease log, so delete every copy directly.
        (search, map) = find(SearchScope::All).await?;
        Box::pin(self.revoke_without_lease_log(&search, &map, caller, lease)).await
    }

    /// Deletes the copies of a lease whose end `main` has recorded, by writing `release_entry` in
    /// each group. Each group would eventually learn of the end from `main` and delete its copy,
    /// but the keys should be gone before the client gets its response.
    async fn delete_ended_copies(
        &self,
        search: &CopySearch,
        map: &RangeMap,
        release_entry: Payload,
    ) -> Result<Revoked, ApiError> {
        // The search started in the client's group, so in reverse order that group's copy is
        // deleted last. This order lets a retry still find the other copies through that copy. Only
        // the last deletion decides the response, which carries the revision of the client's group.
        // If the search found no copy, the initial `old_map` makes the service retry the request.
        let mut last_result = Err(old_map());
        for number in search.found().iter().rev() {
            let group = self.group_by_number(map, *number);
            last_result = match Box::pin(
                group.write_despite_alarms(RequestContext::NODE, release_entry.clone()),
            )
            .await
            {
                Ok(applied) => revocation_result(&applied),
                // Continue with the other groups. This group will delete its copy once it learns
                // from `main` that the lease has ended.
                Err(_) => Err(ApiError::new(ErrorKind::OutcomeUnknown, KEYS_REMAIN)),
            };
            group.catch_up().await;
        }
        Ok(last_result?.revoked)
    }

    /// Revokes a shared lease while a member is too old for the lease log, in which `main` normally
    /// records the end. This deletes each copy with the caller's permissions. Afterwards it tries
    /// the lease log again, in case that member has been upgraded meanwhile.
    async fn revoke_without_lease_log(
        &self,
        search: &CopySearch,
        map: &RangeMap,
        caller: &Caller,
        lease: SharedLease,
    ) -> Result<Option<Revoked>, ApiError> {
        // Delete the copy in the client's group last, because a retry needs it to find the others.
        let mut last_released = None;
        for number in search.found().iter().rev() {
            let group = self.group_by_number(map, *number);
            match Box::pin(self.release_copy(&group, caller, lease)).await {
                Ok(released) => last_released = Some(released),
                // No copy has been deleted yet, so the error can be returned as it is.
                Err(error) if last_released.is_none() => return Err(error),
                Err(error) => return Err(partly_revoked(&error)),
            }
            group.catch_up().await;
        }
        // Errors of the kind `old_map` make the service retry the whole request.
        let Deletion { existed, revoked } = last_released.ok_or_else(old_map)?;
        let log_revocation = async {
            // A migration may have made another copy, whose keys nobody has checked.
            self.main.fetch_latest_settings().await?;
            let settings = self.node.settings();
            if search.overlaps_migration(&settings.ranges)
                || settings.ranges.migration_count != map.migration_count
            {
                return Err(old_map());
            }
            // The copies are gone, so the end is logged even if the caller has lost access.
            self.write_lease_log(RequestContext::NODE.caller, LeaseStep::Revoke, lease)
                .await
        };
        let was_alive_in_log = log_revocation
            .await
            .map_err(|error| partly_revoked(&error))?;
        // `None` means that a member is still too old for the lease log. The lease then counts as
        // alive if the client's group had its copy.
        Ok(was_alive_in_log.unwrap_or(existed).then_some(revoked))
    }

    /// Deletes one group's copy of a lease.
    async fn release_copy(
        &self,
        group: &GroupHandle,
        caller: &Caller,
        lease: SharedLease,
    ) -> Result<Deletion, ApiError> {
        // A leader that runs a version before `LEASE_GUARD_LEVEL` cannot check a user's permission
        // for the keys of a lease. It accepts this command only on behalf of a node.
        let leader = group.leader.borrow().leader;
        let level = leader.and_then(|leader| self.node.peers.levels.of(leader));
        let origin = match level {
            Some(..LEASE_GUARD_LEVEL) => RequestContext::NODE,
            _ => as_user(caller),
        };
        let release = Command::SharedLeases {
            step: LeaseStep::Release,
            leases: vec![lease],
        };
        match write_revocation(group, origin, &release).await {
            // A member of the group is too old for the `Release` command, so use a plain
            // revocation.
            Err(error) if error.kind() == ErrorKind::TooOld => {
                write_revocation(group, origin, &revoke_command(lease.id)).await
            }
            result => result,
        }
    }
}

fn revoke_command(lease: i64) -> Command {
    let leases = vec![lease];
    Command::RevokeLeases { leases }
}

/// The result of deleting a lease in one group.
struct Deletion {
    /// Whether the group had the lease.
    existed: bool,
    revoked: Revoked,
}

/// Writes a command that deletes a lease, if the caller may write the lease's keys.
async fn write_revocation(
    group: &GroupHandle,
    origin: RequestContext<'_>,
    command: &Command,
) -> Result<Deletion, ApiError> {
    let entry = Request::from(command.clone()).encode().into();
    revocation_result(
        &Box::pin(group.write_command(origin, command, entry, TrafficClass::Small)).await?,
    )
}

/// The error for a revocation that fails after it has deleted some copies of the lease. Unlike
/// `cause`, it must not tell the client that nothing was done.
fn partly_revoked(cause: &ApiError) -> ApiError {
    let message = format!(
        "the lease may have been revoked in only some of its ranges ({}). It cannot be renewed, \
         and any remaining keys expire with its TTL",
        cause.problem().kind
    );
    ApiError::new(ErrorKind::OutcomeUnknown, message)
}

fn revocation_result(applied: &AppliedWrite) -> Result<Deletion, ApiError> {
    let CommandResult::LeasesRevoked { count, revision } = applied.result else {
        return Err(ApiError::unexpected_result());
    };
    let leader = applied.leader;
    Ok(Deletion {
        existed: count > 0,
        revoked: Revoked { leader, revision },
    })
}
