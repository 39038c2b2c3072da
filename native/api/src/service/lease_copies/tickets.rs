//! Keeps a permission check on a shared lease valid until its write, by reserving the lease with a
//! [`LeaseTicket`]. Attaching a key is prepared here, and `revoke` uses the same steps.

use super::search::SearchScope;
use super::{as_user, shared_lease_entry};
use crate::problems;
use crate::service::group::{GroupHandle, RequestContext, Served, pre_write_error};
use crate::service::groups::{GroupRouter, old_map};
use crate::service::random_id;
use raftwerk_channels::inbox::ReadQuery;
use raftwerk_core::ReadPath;
use raftwerk_kv::{Command, Lease, LeaseStep};
use raftwerk_net::problem::ApiError;
use raftwerk_node::access::Caller;
use raftwerk_node::freshness::{LeaseTicket, TicketStep, leases_of};
use raftwerk_wire::ranges::{CopySearch, RangeMap};

impl GroupRouter {
    /// Prepares a write that attaches keys to leases, which may have copies in other groups. For
    /// each lease with copies, this checks that the caller may write the keys of every copy. It
    /// also makes a reservation at the leader of `group`, which another user's conflicting change of
    /// the lease cancels.
    ///
    /// Returns the ticket that the write must carry, so that the leader can verify those
    /// reservations. Returns `None` if the write has no leases, authentication is disabled or the
    /// cluster never had ranges.
    pub async fn prepare_lease_ticket(
        &self,
        group: &GroupHandle,
        caller: &Caller,
        command: &Command,
    ) -> Result<Option<Box<LeaseTicket>>, ApiError> {
        let leases = leases_of(command);
        if leases.is_empty()
            || !self.node.local_settings.may_require_auth()
            || self.was_never_sharded()
        {
            return Ok(None);
        }
        let ticket = new_ticket(caller, command);
        let mut reservation_term = None;
        for lease in leases {
            if Box::pin(self.has_copies(group, lease)).await? {
                let term = Box::pin(self.prepare_attachment(group, &ticket, lease)).await?;
                reservation_term.get_or_insert(term);
            }
        }
        // The write gets a ticket even if no lease has copies yet. The ticket makes it fail if a
        // migration copies one of the leases before the write is applied. Nothing was reserved in
        // that case, so the term is 0, in which no leader has a reservation.
        let term = reservation_term.unwrap_or_default();
        Ok(Some(Box::new(
            ticket.with_step(TicketStep::Attach { term }),
        )))
    }

    /// Prepares attaching a key to a lease that has copies in several groups. Returns the leader
    /// term in which the resulting reservation is valid.
    ///
    /// Another user may be revoking the lease at the same time, and must not delete the new key
    /// without permission. So each request first reserves the lease at the leader that will get its
    /// write: `group` for an attachment, and `main` for a revocation. It then cancels conflicting
    /// reservations at the other leaders. A write fails if its reservation was cancelled, so the
    /// two requests cannot both succeed without seeing each other.
    async fn prepare_attachment(
        &self,
        group: &GroupHandle,
        ticket: &LeaseTicket,
        id: i64,
    ) -> Result<u64, ApiError> {
        let is_root = self.node.is_root(&ticket.user);
        if !is_root {
            // Check permissions first. The steps below cancel conflicting reservations of the
            // lease, which a user without permission must not be able to do.
            let query = ReadQuery::LeaseToChange(id);
            self.search(group, as_user(&ticket.user), query, SearchScope::All)
                .await?;
        }
        let reserved = run_ticket_step(group, &ticket.with_step(TicketStep::Reserve), id).await?;
        if !is_root {
            // Check again, because keys may have been attached between the first check and the
            // reservation.
            self.check_all_copies(group, ticket, id).await?;
        }
        // Another user may have reserved the lease in `main`, in order to revoke it. The step
        // `Check` cancels that reservation, so that the revocation fails. If `main` has already
        // recorded a revocation, the read below finds that the lease has ended.
        run_ticket_step(&self.main, &ticket.with_step(TicketStep::Check), id).await?;
        let main = self.main.linearizable_store().await?;
        if let Some(lease) = reserved.result.and_then(|lease| lease.shared())
            && main.lease_log().is_some_and(|log| log.has_ended(lease))
        {
            // The lease has ended, so delete this group's copy now. The write then finds no lease,
            // instead of attaching a key that is about to be deleted.
            let release = shared_lease_entry(LeaseStep::Release, lease);
            let released = group
                .write_despite_alarms(RequestContext::NODE, release)
                .await;
            // The client's own write has not been sent yet, so whatever went wrong, report an error
            // which says that nothing was done.
            released.map_err(|_| group.with_advice(problems::no_leader()))?;
        }
        Ok(reserved.term)
    }

    /// Checks at the leader of each copy that the ticket's user may write the copy's keys, and
    /// cancels conflicting reservations of the lease there.
    pub(super) async fn check_all_copies(
        &self,
        group: &GroupHandle,
        ticket: &LeaseTicket,
        id: i64,
    ) -> Result<(CopySearch, RangeMap), ApiError> {
        let origin = RequestContext {
            ticket: Some(&ticket.with_step(TicketStep::Check)),
            ..as_user(&ticket.user)
        };
        let query = ReadQuery::LeaseToChange(id);
        let (search, map) = self.search(group, origin, query, SearchScope::All).await?;
        // A migration during the search may have moved keys to a group that was already checked, or
        // made another copy. So retry if a migration has started or advanced.
        self.main.fetch_latest_settings().await?;
        let migration_state = |map: &RangeMap| {
            (
                map.migration_count,
                map.migration.as_ref().map(|state| state.phase),
            )
        };
        if migration_state(&self.node.settings().ranges) != migration_state(&map) {
            // This error makes the service repeat the whole request.
            return Err(old_map());
        }
        Ok((search, map))
    }
}

pub(super) fn new_ticket(user: &Caller, command: &Command) -> LeaseTicket {
    LeaseTicket::new(random_id().cast_unsigned(), user.clone(), command)
}

/// Executes the ticket's current step for lease `id` at the leader of `group`: reserves the lease,
/// or cancels conflicting reservations. This checks no key permissions, because in `main` the ID
/// may belong to an unrelated lease.
pub(super) async fn run_ticket_step(
    group: &GroupHandle,
    ticket: &LeaseTicket,
    id: i64,
) -> Result<Served<Option<Lease>>, ApiError> {
    let origin = RequestContext {
        ticket: Some(ticket),
        ..RequestContext::NODE
    };
    let read = group.read_checked(origin, Some(ReadPath::Leader), ReadQuery::LeaseToChange(id));
    Ok(Box::pin(read).await.map_err(pre_write_error)?.typed())
}
