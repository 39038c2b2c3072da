//! Renews and revokes *shared* leases. When leased keys migrate to another group, that group gets a
//! copy of the lease, so one lease can have copies in several groups.
//!
//! The *lease log* (`raftwerk_kv::LeaseLog`) is a table in the store of `main` that records the
//! renewals and the end of each shared lease. It decides whether the lease is alive. A request
//! visits the copies only to check permissions, and to delete their keys before the response. While
//! a member runs a version without the lease log, every copy is updated directly.
//!
//! A lease that has lost a copy cannot be renewed. Its other copies expire by TTL, because its
//! holder may rely on their keys until then.
//!
//! A user without the `root` role needs permission for the keys of every copy, so each copy's
//! leader has to respond. A [`LeaseTicket`] orders attachments and revocations across groups.
//!
//! If a migration interferes, these functions fail with `old_map`, and the service retries.

use super::group::{GroupHandle, RequestContext, Served, pre_write_error};
use super::groups::{GroupRouter, old_map};
use crate::http::leases::random_id;
use raftwerk_channels::call::TrafficClass;
use raftwerk_channels::inbox::ReadQuery;
use raftwerk_core::{Payload, ReadPath};
use raftwerk_kv::{Command, CommandResult, Lease, LeaseStep, Request, SharedLease};
use raftwerk_net::problem::ApiError;
use raftwerk_node::AppliedWrite;
use raftwerk_node::access::{Caller, LEASE_GUARD_LEVEL, LeaseTicket, TicketStep, leases_of};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::{CopySearch, RangeMap};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// The timeout for each copy during a renewal, which must finish well within the shortest TTL.
const RENEWAL_SCOPE: SearchScope = SearchScope::Within(Duration::from_millis(500));
/// The timeout for each copy when root revokes a lease.
const ROOT_REVOCATION_SCOPE: SearchScope = SearchScope::Within(Duration::from_secs(2));

const KEYS_REMAIN: &str =
    "the lease has ended, but its keys may remain until their range is available";

/// Which copies a search has to reach.
#[derive(Clone, Copy)]
enum SearchScope {
    All,
    /// The copies that respond within this timeout. For a caller other than root this acts like
    /// `All`, because its permission for every copy must be checked.
    Within(Duration),
}

/// A successful revocation.
pub struct Revoked {
    pub leader: u64,
    pub revision: u64,
}

impl GroupRouter {
    /// Prepares a write that attaches keys to leases, which may have copies in other groups. For
    /// each lease with copies, this checks that the caller may write the keys of every copy. It
    /// also makes a reservation at the leader of `group`, which another user's concurrent change of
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
        let ticket = new_ticket(caller);
        let mut reservation_term = None;
        for lease in leases {
            if Box::pin(self.has_copies(group, lease)).await? {
                let term = Box::pin(self.prepare_attachment(group, &ticket, lease)).await?;
                reservation_term.get_or_insert(term);
            }
        }
        // The write gets a ticket even if no lease has copies yet. The ticket makes it fail if a
        // migration copies one of the leases before the write is applied.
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
    /// write: `group` for an attachment, and `main` for a revocation. It then cancels other users'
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
            // Check permissions first. The steps below cancel other users' reservations of the
            // lease, which a user without permission must not be able to do.
            let query = ReadQuery::LeaseToChange(id);
            self.search(group, as_user(&ticket.user), query, SearchScope::All)
                .await?;
        }
        let reserved = run_ticket_step(group, &ticket.with_step(TicketStep::Reserve), id).await?;
        if !is_root {
            self.check_all_copies(group, ticket, id).await?;
        }
        // Cancel the reservation of any revocation that is in progress in `main`. Then look for a
        // revocation that `main` has already recorded in its log of shared leases.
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
            released.map_err(|_| group.with_advice(ApiError::no_leader()))?;
        }
        Ok(reserved.term)
    }

    /// Checks at the leader of each copy that the ticket's user may write the copy's keys, and
    /// cancels other users' reservations of the lease there.
    async fn check_all_copies(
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
        // made another copy. Retry if one has started or advanced.
        self.main.fetch_latest_settings().await?;
        let migration_state = |map: &RangeMap| {
            (
                map.migration_count,
                map.migration.as_ref().map(|state| state.phase),
            )
        };
        if migration_state(&self.node.settings().ranges) != migration_state(&map) {
            return Err(old_map());
        }
        Ok((search, map))
    }

    /// Chooses the group in which to renew or revoke a lease. That is `group`, unless it has no
    /// leader and another group has a copy of the lease.
    pub async fn group_for_lease(&self, group: &Arc<GroupHandle>, lease: i64) -> Arc<GroupHandle> {
        let query = ReadQuery::LeaseToChange(lease);
        if self.is_leaderless(group)
            && let Ok((search, map)) =
                Box::pin(self.search(group, RequestContext::NODE, query, RENEWAL_SCOPE)).await
            && let Some(other) = search.found().first()
        {
            return self.group_by_number(&map, *other);
        }
        Arc::clone(group)
    }

    /// Whether the lease may have copies in other groups, which a renewal must visit before it
    /// restarts the TTL. If the local replica knows of no copies, this returns false without asking
    /// the leader, which saves ordinary leases a round trip.
    pub async fn may_have_copies(&self, group: &GroupHandle, id: i64) -> Result<bool, ApiError> {
        if self.was_never_sharded() {
            return Ok(false);
        }
        if group.has_local_replica()
            && let Some(store) = Box::pin(group.try_stale_store()).await
            && store.shared_lease(id).is_none()
        {
            return Ok(false);
        }
        Box::pin(self.has_copies(group, id)).await
    }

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
            // A group that should have a copy has none. A concurrent migration can cause that too,
            // so retry if there was one.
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
        let (existed, revoked) = write_revocation(group, origin, &revoke_command(id)).await?;
        Ok(existed.then_some(revoked))
    }

    /// Revokes a shared lease: checks permissions at each copy, ends the lease in the lease log, and
    /// then deletes the copies. Returns `None` if the lease had already ended.
    async fn revoke_copies(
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
        // and checks the copies again. A concurrent attachment cancels the reservation.
        let was_alive = if is_root {
            self.write_lease_log(caller, LeaseStep::Revoke, lease)
                .await?
        } else {
            let ticket = new_ticket(caller);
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
        // Delete the copy in the client's group last. A retry needs that copy to find the others,
        // and the response carries that group's revision.
        let mut last_result = Err(old_map());
        for number in search.found().iter().rev() {
            let group = self.group_by_number(map, *number);
            last_result = match Box::pin(
                group.write_despite_alarms(RequestContext::NODE, release_entry.clone()),
            )
            .await
            {
                Ok(applied) => revocation_result(&applied),
                // The group will delete its copy once it learns of the end from `main`.
                Err(_) => Err(ApiError::new(ErrorKind::OutcomeUnknown, KEYS_REMAIN)),
            };
            group.catch_up().await;
        }
        let (_existed, revoked) = last_result?;
        Ok(revoked)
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
        let (existed, revoked) = last_released.ok_or_else(old_map)?;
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
        let was_alive = log_revocation
            .await
            .map_err(|error| partly_revoked(&error))?;
        // Without the lease log, the lease counts as alive if the client's group still had its
        // copy.
        Ok(was_alive.unwrap_or(existed).then_some(revoked))
    }

    /// Deletes one group's copy of a lease. Also returns whether the group had that copy.
    async fn release_copy(
        &self,
        group: &GroupHandle,
        caller: &Caller,
        lease: SharedLease,
    ) -> Result<(bool, Revoked), ApiError> {
        // A leader whose feature level is below `LEASE_GUARD_LEVEL` cannot check a user's
        // permission for the keys of a lease. It accepts this command only on behalf of a node.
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

    /// Records a renewal or revocation in the lease log, the table in `main` that decides whether a
    /// lease with copies in several groups is alive. Returns whether the lease was alive, or `None`
    /// if a member's version is too old for the lease log.
    ///
    /// The caller's permissions must have been checked already. `caller` serves only to reject an
    /// anonymous request if authentication has been enabled since that check.
    async fn write_lease_log(
        &self,
        caller: &Caller,
        step: LeaseStep,
        lease: SharedLease,
    ) -> Result<Option<bool>, ApiError> {
        let entry = shared_lease_entry(step, lease);
        lease_log_result(Box::pin(self.main.write_despite_alarms(as_user(caller), entry)).await)
    }

    /// Records a revocation like [`GroupRouter::write_lease_log`], but fails if a concurrent request has
    /// cancelled the ticket's reservation of the lease.
    async fn log_revocation(
        &self,
        ticket: &LeaseTicket,
        lease: SharedLease,
    ) -> Result<Option<bool>, ApiError> {
        let origin = RequestContext {
            ticket: Some(ticket),
            ..RequestContext::NODE
        };
        let command = Command::SharedLeases {
            step: LeaseStep::Revoke,
            leases: vec![lease],
        };
        let entry = shared_lease_entry(LeaseStep::Revoke, lease);
        let write = self
            .main
            .write_command(origin, &command, entry, TrafficClass::Small);
        lease_log_result(write.await)
    }

    /// Whether the lease log has a record of the lease, according to a stale read of `main`.
    async fn is_in_lease_log(&self, lease: SharedLease) -> bool {
        let main = self.main.try_stale_store().await;
        main.is_some_and(|main| main.lease_log().is_some_and(|log| log.contains(lease)))
    }

    /// Whether key migrations have copied the lease to other groups, according to the leader of
    /// `group`.
    async fn has_copies(&self, group: &GroupHandle, lease: i64) -> Result<bool, ApiError> {
        // In a cluster that never had ranges, a lease can be marked as having copies only if it
        // came from a restored backup. No migration can be adding one, so a stale read is enough.
        if self.was_never_sharded() {
            let store = self.main.try_stale_store().await;
            return Ok(store.is_some_and(|store| store.shared_lease(lease).is_some()));
        }
        Ok(group
            .lease_time(RequestContext::NODE, lease)
            .await?
            .has_copies)
    }

    /// Finds the copies of a lease. This sends `query` to the leader of `first`. Each copy points
    /// to other groups that have one, whose leaders are queried in turn. Each leader checks the
    /// caller's permissions. Returns the finished search, and the range map that it used.
    async fn search(
        &self,
        first: &GroupHandle,
        origin: RequestContext<'_>,
        query: ReadQuery,
        scope: SearchScope,
    ) -> Result<(CopySearch, RangeMap), ApiError> {
        self.main.fetch_latest_settings().await?;
        let map = self.node.settings().ranges.clone();
        let origin = RequestContext {
            // The settings were fetched just above.
            skips_settings_sync: true,
            ..origin
        };
        // A user other than root needs permission for the keys of every copy, so no group may be
        // skipped. The query goes to each leader, because a follower may lack a key.
        let is_root = self.node.is_root(origin.caller);
        let scope = if is_root { scope } else { SearchScope::All };
        let mut search = CopySearch::new(first.number());
        while let Some(number) = search.next_group() {
            if map.is_retired(number) {
                return Err(old_map());
            }
            let group = self.group_by_number(&map, number);
            let read =
                || Box::pin(group.read_checked(origin, Some(ReadPath::Leader), query.clone()));
            // The response is `None` if the group is skipped. Only a search with a timeout skips
            // groups: those without a leader and, except for the first, those that time out or
            // return a server error.
            let response = match scope {
                SearchScope::Within(_) if self.is_leaderless(&group) => None,
                SearchScope::Within(limit) if number != first.number() => {
                    let response = timeout(limit, read()).await.ok();
                    response.filter(|response| {
                        !response
                            .as_ref()
                            .is_err_and(|err| err.kind().status() >= 500)
                    })
                }
                _ => Some(read().await.map_err(pre_write_error)),
            };
            match response {
                Some(response) => {
                    search.on_response(&map, response?.typed::<Option<Lease>>().result.as_ref())
                }
                None => search.skip(&map),
            }
        }
        Ok((search, map))
    }

    /// Whether a group is a range whose leader has not reported recently.
    pub fn is_leaderless(&self, group: &GroupHandle) -> bool {
        group.range.is_some() && self.node.handle.view().report(group.number()).is_none()
    }

    fn was_never_sharded(&self) -> bool {
        let map = &self.node.settings().ranges;
        map.ranges.is_empty() && map.migration_count == 0
    }
}

fn as_user(caller: &Caller) -> RequestContext<'_> {
    RequestContext {
        caller,
        ..RequestContext::NODE
    }
}

fn new_ticket(user: &Caller) -> LeaseTicket {
    LeaseTicket {
        id: random_id().cast_unsigned(),
        user: user.clone(),
        step: TicketStep::Reserve,
    }
}

/// Executes the ticket's current step for lease `id` at the leader of `group`: reserves the lease,
/// or cancels other users' reservations. This checks no key permissions, because in `main` the ID
/// may belong to an unrelated lease.
async fn run_ticket_step(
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

/// Interprets the result of recording a renewal or revocation in `main`: whether the lease was
/// alive, or `None` if a member's version is too old for such an entry.
fn lease_log_result(applied: Result<AppliedWrite, ApiError>) -> Result<Option<bool>, ApiError> {
    match applied.map(|applied| applied.result) {
        Ok(CommandResult::Compared { succeeded, .. }) => Ok(Some(succeeded)),
        Ok(_) => Err(ApiError::unexpected_result()),
        Err(error) if error.kind() == ErrorKind::TooOld => Ok(None),
        Err(error) => Err(error),
    }
}

fn shared_lease_entry(step: LeaseStep, lease: SharedLease) -> Payload {
    let leases = vec![lease];
    Request::from(Command::SharedLeases { step, leases })
        .encode()
        .into()
}

fn revoke_command(lease: i64) -> Command {
    let leases = vec![lease];
    Command::RevokeLeases { leases }
}

/// Writes a command that deletes a lease, if the caller may write the lease's keys. Also returns
/// whether the group had the lease.
async fn write_revocation(
    group: &GroupHandle,
    origin: RequestContext<'_>,
    command: &Command,
) -> Result<(bool, Revoked), ApiError> {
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

/// Whether the group had the lease, and the result of its revocation.
fn revocation_result(applied: &AppliedWrite) -> Result<(bool, Revoked), ApiError> {
    let CommandResult::LeasesRevoked { count, revision } = applied.result else {
        return Err(ApiError::unexpected_result());
    };
    let leader = applied.leader;
    Ok((count > 0, Revoked { leader, revision }))
}
