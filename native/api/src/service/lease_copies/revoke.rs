//! Revokes a lease, and deletes its copies in other groups if it has any.

use super::search::SearchScope;
use super::tickets::{new_ticket, run_ticket_step};
use super::{as_user, shared_lease_entry};
use crate::problems;
use crate::service::group::{GroupHandle, RequestContext};
use crate::service::groups::{GroupRouter, old_map};
use raftwerk_channels::call::TrafficClass;
use raftwerk_channels::inbox::ReadQuery;
use raftwerk_core::Payload;
use raftwerk_kv::{Command, CommandResult, LeaseStep, Request};
use raftwerk_net::problem::ApiError;
use raftwerk_node::AppliedWrite;
use raftwerk_node::access::Caller;
use raftwerk_node::freshness::TicketStep;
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
        // An unavailable group's copy may have keys that the caller must not delete. So only root,
        // who may delete any key, can skip such a group.
        let is_root = self.node.is_root(caller);
        let scope = if is_root {
            ROOT_REVOCATION_SCOPE
        } else {
            SearchScope::All
        };
        let (mut search, mut map) = self
            .search(group, as_user(caller), ReadQuery::LeaseToChange(id), scope)
            .await?;
        // Keys are read-only while they migrate, so they could not be deleted before the response.
        // Retry after the migration.
        if search.overlaps_migration(&map) {
            return Err(old_map());
        }
        // If no copy was found, the lease has just ended. `old_map` causes a retry, which reports
        // that.
        let lease = search.lease().ok_or_else(old_map)?;
        let release_entry = shared_lease_entry(LeaseStep::Release, lease);
        // The writes below ignore alarms, so that no alarm stops the revocation halfway. Check for
        // alarms now, while nothing has changed.
        group.check_alarms(&release_entry).await?;
        // Record the revocation in `main`, whose lease log decides whether the lease is alive.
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
        let revoked = self
            .delete_ended_copies(&search, &map, release_entry)
            .await?;
        Ok(was_alive.then_some(revoked))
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

fn revocation_result(applied: &AppliedWrite) -> Result<Deletion, ApiError> {
    let CommandResult::LeasesRevoked { count, revision } = applied.result else {
        return Err(problems::unexpected_result());
    };
    let leader = applied.leader;
    Ok(Deletion {
        existed: count > 0,
        revoked: Revoked { leader, revision },
    })
}
