//! Clients that grant, renew, revoke and abandon leases. The `ledger` plug-in checks the TTLs.
//!
//! A lease's keys are spread over a range, so that a split leaves copies in several groups. A client renews
//! and revokes its lease as the server's API does. A renewal of a shared lease is acknowledged once `main`
//! has logged it, even if other groups are unavailable. No copy may then be missing until the TTL has
//! passed, and a revocation must delete every key.

use super::clients::{Response, leader_read, pick, write};
use super::ledger::Incarnation;
use crate::runner::{CheckError, Context, Plugin, Source, Streams};
use raftwerk_kv::{
    Command, CommandResult, LeaseStep, Operation, Put, SharedLease, Store, StoreError, Transaction,
};
use raftwerk_node::ReadSubject;
use raftwerk_node::node::MAIN;
use raftwerk_sim::Stream;
use raftwerk_sim::ranges::Cluster;
use raftwerk_wire::ids::{GroupId, ReplicaId};
use raftwerk_wire::ranges::{CopySearch, RangeMap};

/// Enough keys that a range split is likely to separate some of them.
const KEYS_PER_LEASE: u64 = 5;

/// A client's usage pattern. Each one targets a different race.
#[derive(Clone, Copy, PartialEq)]
enum Behavior {
    /// Keeps its lease through many migrations.
    Steady,
    /// Revokes its lease soon after the first migration.
    RevokesEarly,
    /// Pauses before the write that completes a renewal or revocation, so that a key migration or
    /// the lease's expiry can happen first.
    Stalling,
    /// Uses any node, sometimes renews at the deadline, and soon abandons its lease. Abandoning is
    /// useful, because an early expiry can be seen only after a lease's last renewal.
    Erratic,
}

/// One step of a client's operation.
enum LeaseRequest {
    Grant {
        seconds: u64,
    },
    /// Attaches this key to the lease.
    Attach(String),
    /// Renews the lease in the group that granted it, and then searches other Raft groups for
    /// copies. A key migration copies a lease to the group that receives its keys.
    Renew,
    /// Renews a shared lease (one with copies in several Raft groups) by a write to `main`.
    RenewInMain,
    /// Searches for the copies to revoke.
    FindCopies,
    /// Sends one command of a revocation to the group with this ID.
    Revoke(Command, GroupId),
    /// Sends nothing, and checks that the revocation has deleted the lease's keys.
    VerifyRevoked {
        guaranteed_until: u64,
    },
}

/// A simulated client, which owns one lease at a time.
struct Client {
    behavior: Behavior,
    lease: i64,
    /// False if the next operation needs a new lease.
    has_lease: bool,
    /// The Raft group that granted the lease, and a key that this group owned at the time.
    home_group: GroupId,
    key: String,
    /// The home group's leader at the start of the operation.
    leader: Option<ReplicaId>,
    /// The operation's remaining steps, as a stack.
    plan: Vec<LeaseRequest>,
    /// Finds the groups that have a copy of the lease.
    search: CopySearch,
    /// The range map at the start of the operation.
    map: RangeMap,
    call: Option<u64>,
    /// When the call was sent, by the clock of the TTL checks.
    sent_at: u64,
    /// When the next step is due.
    next_step_at: u64,
    rng: Stream,
}

/// The lease workload.
pub struct Leases(Vec<Client>);

impl Leases {
    pub fn new(streams: &mut Streams) -> Leases {
        use Behavior::{Erratic, RevokesEarly, Stalling, Steady};
        let client = |(behavior, number)| Client {
            behavior,
            lease: 0,
            has_lease: false,
            home_group: MAIN,
            key: String::new(),
            leader: None,
            plan: Vec::new(),
            search: CopySearch::new(MAIN),
            map: RangeMap::default(),
            call: None,
            sent_at: 0,
            next_step_at: 0,
            rng: streams.claim_nth(Source::Leases, number),
        };
        let behaviors = [
            Steady,
            Steady,
            RevokesEarly,
            Stalling,
            Erratic,
            Erratic,
            Erratic,
        ];
        Leases(behaviors.into_iter().zip(0..).map(client).collect())
    }
}

impl Plugin for Leases {
    fn tick(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        for client in &mut self.0 {
            if let Some(response) = client.call.and_then(|call| cx.clients.response(call)) {
                client.on_response(cx, response)?;
            }
            if client.plan.is_empty() && client.is_ready(cx) {
                client.plan_operation(cx);
            }
            if client.is_ready(cx) {
                client.call = client.send(cx);
                // No request was sent if no replica was available, or if the step is only a local
                // check. No response will arrive then, so complete the step now.
                if client.call.is_none() {
                    client.on_response(cx, Response::NotExecuted)?;
                }
            }
        }
        Ok(())
    }

    fn is_idle(&self, cx: &Context) -> bool {
        !cx.expected.leases.has_guarantees()
    }

    fn finish(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        // No client renews any more, so every group's leader must end up without leases.
        let have_expired = |cluster: &Cluster| {
            let groups = cluster
                .map()
                .ranges
                .iter()
                .map(|range| range.group)
                .chain([MAIN]);
            groups.map(|group| cluster.group(group)).all(|group| {
                let store = group.newest_leader().and_then(|leader| group.store(leader));
                store.is_some_and(|store| store.leases().next().is_none())
            })
        };
        cx.cluster
            .wait("an abandoned lease does not end", &have_expired)
            .map_err(CheckError::from)
    }
}

impl Client {
    fn is_ready(&self, cx: &Context) -> bool {
        self.call.is_none() && cx.is_under_load() && cx.cluster.now() >= self.next_step_at
    }

    /// Plans the next operation: a grant, a revocation or a renewal.
    fn plan_operation(&mut self, cx: &mut Context) {
        self.map = cx.cluster.map().clone();
        // If the range was merged or removed, follow the key to its new group.
        if self.home_group != MAIN
            && self
                .map
                .ranges
                .iter()
                .all(|range| range.group != self.home_group)
        {
            self.home_group = self.map.group_of(self.key.as_bytes());
        }
        // The previous operation's search shows whether a migration has copied the lease.
        let spans_groups = self.search.found().len() > 1;
        self.search = CopySearch::new(self.home_group);
        let leader = cx
            .cluster
            .group(self.home_group)
            .leaders()
            .next()
            .map(|leader| leader.0);
        let has_failed_over = self.leader != leader.map(ReplicaId);
        self.leader = leader.map(ReplicaId);
        // Each behavior has its own odds. For example, a steady client abandons its lease in one of
        // 256 operations, and revokes it in one of 64, but only once the lease has copies in
        // several groups.
        let (abandon_one_in, revoke_one_in, may_revoke) = match self.behavior {
            Behavior::Steady => (256, 64, spans_groups),
            Behavior::RevokesEarly => (32, 3, spans_groups),
            Behavior::Stalling => (32, 3, true),
            // Abandon the lease more often after a leader change. A new leader is the most likely
            // to have missed the last renewal, which then shows as an early expiry.
            Behavior::Erratic => (if has_failed_over { 2 } else { 5 }, 12, true),
        };
        if !self.has_lease || self.rng.below(abandon_one_in) == 0 {
            self.plan_grant(cx);
        } else if may_revoke && self.rng.below(revoke_one_in) == 0 {
            self.plan.push(LeaseRequest::FindCopies);
        } else {
            self.plan.push(LeaseRequest::Renew);
        }
    }

    /// Plans to grant a new lease and attach keys to it. The previous lease is abandoned.
    fn plan_grant(&mut self, cx: &mut Context) -> Option<()> {
        let (key_count, seconds) = match self.behavior {
            Behavior::Erratic => (self.rng.below(2), self.rng.within(1, 2)),
            _ => (KEYS_PER_LEASE, 1),
        };
        self.lease = cx.clients.next_id().cast_signed();
        self.has_lease = false;
        // Draw random keys, and let the Raft group that owns the last key grant the lease. If
        // `key_count` is 0, one key is still drawn to choose the group, and `truncate` removes its
        // `Attach` step. The plan is a stack, so `Grant` is pushed last and runs first.
        for _ in 0..key_count.max(1) {
            self.key = format!(
                "{}/{}",
                pick(&mut self.rng, &cx.key_prefixes())?,
                self.lease
            );
            self.plan.push(LeaseRequest::Attach(self.key.clone()));
        }
        self.plan.truncate(key_count as usize);
        self.home_group = self.map.group_of(self.key.as_bytes());
        self.plan.push(LeaseRequest::Grant { seconds });
        cx.expected.leases.register(self.lease, seconds);
        Some(())
    }

    /// Sends the request for the next step. Returns its call ID, or `None` if there is nothing to send.
    fn send(&mut self, cx: &mut Context) -> Option<u64> {
        let lease = self.lease;
        let home_group = self.home_group;
        let map = cx.cluster.map();
        // A key can be attached only in the group that granted the lease (its home group), so drop
        // the steps for keys that other groups own.
        self.plan.retain(
            |step| !matches!(step, LeaseRequest::Attach(key) if map.group_of(key.as_bytes()) != home_group),
        );
        let (group, request) = match self.plan.last()? {
            &LeaseRequest::Grant { seconds } => {
                (home_group, write(Command::GrantLease { lease, seconds }))
            }
            LeaseRequest::Attach(key) => {
                (home_group, write(attach(key, cx.clients.next_id(), lease)))
            }
            // The first read renews the lease. Later reads ask other groups for their copies.
            LeaseRequest::Renew if self.search.found().is_empty() => {
                (home_group, leader_read(cx, ReadSubject::Renewal(lease)))
            }
            LeaseRequest::Renew | LeaseRequest::FindCopies => (
                self.search.next_group()?,
                leader_read(cx, ReadSubject::Store),
            ),
            LeaseRequest::RenewInMain => (
                MAIN,
                write(shared_lease_command(LeaseStep::Renew, self.search.lease())),
            ),
            LeaseRequest::Revoke(command, group) => (*group, write(command.clone())),
            LeaseRequest::VerifyRevoked { .. } => return None,
        };
        self.sent_at = cx.expected.leases.now;
        let target = match self.behavior {
            Behavior::Erratic => cx.any_replica(group, &mut self.rng),
            _ => cx.leader(group),
        };
        cx.send(target?, request)
    }

    /// Completes the current step, and schedules the next. A failed request abandons the operation.
    fn on_response(&mut self, cx: &mut Context, response: Response) -> Result<(), CheckError> {
        self.call = None;
        match (self.plan.pop(), response) {
            (Some(LeaseRequest::VerifyRevoked { .. }), _) => self.check_revocation(cx)?,
            (Some(step), Response::Written(write, _)) => self.on_write(cx, step, &write.result)?,
            (Some(step), Response::Read(store)) => self.on_copy_lookup(cx, step, Some(&store))?,
            // A shared lease can still be renewed while a group with a copy is unavailable.
            (Some(LeaseRequest::Renew), _) if self.search.lease().is_some() => {
                self.on_copy_lookup(cx, LeaseRequest::Renew, None)?
            }
            _ => self.plan.clear(),
        }
        // Pause before the next step, in microseconds. An erratic client sometimes waits until
        // just after its TTL has run out.
        let pause = match (self.behavior, self.plan.last()) {
            (Behavior::Stalling, Some(LeaseRequest::RenewInMain | LeaseRequest::Revoke(..))) => {
                self.rng.below(1_500_000)
            }
            (Behavior::Erratic, None) if self.has_lease && self.rng.below(16) == 0 => {
                cx.expected.leases.time_left(self.lease) + self.rng.below(60_000)
            }
            (_, None) => self.rng.below(200_000),
            _ => 0,
        };
        self.next_step_at = cx.cluster.now() + pause;
        Ok(())
    }

    /// Checks the result of a write step, and updates the lease's expected lifetime.
    ///
    /// A migration copies a lease to each Raft group that gets one of its keys. The `main` group
    /// records the renewals and the end of such a shared lease, and each group then deletes its copy.
    fn on_write(
        &mut self,
        cx: &mut Context,
        step: LeaseRequest,
        result: &CommandResult,
    ) -> Result<(), CheckError> {
        match (step, result) {
            (LeaseRequest::Grant { .. }, CommandResult::LeaseGranted { lease, .. })
                if *lease == self.lease =>
            {
                self.has_lease = true;
                cx.expected
                    .leases
                    .record_renewal(*lease, self.sent_at, self.incarnation(cx))?;
            }
            (LeaseRequest::Attach(_), CommandResult::Rejected(StoreError::NoSuchLease)) => {
                self.check_not_found(cx)?
            }
            (
                LeaseRequest::RenewInMain,
                CommandResult::Compared {
                    succeeded: true, ..
                },
            ) => self.check_renewal(cx)?,
            // The renewal is a compare-and-swap in `main`. It fails if the lease has already ended.
            (LeaseRequest::RenewInMain, CommandResult::Compared { .. }) => {
                self.has_lease = false;
                cx.expected
                    .leases
                    .record_end(self.lease, self.incarnation(cx))?;
            }
            (
                LeaseRequest::Revoke(Command::RevokeLeases { .. }, _),
                CommandResult::LeasesRevoked { count: 1, .. },
            ) => {
                // The client found the lease in only one Raft group, and has revoked it there. So
                // all of its keys must be gone. A remaining key means that a migration moved it to
                // another group just before the revocation was applied.
                self.check_no_keys(cx, "a migrated key escapes a revocation")?;
            }
            // Nothing was revoked, because the group no longer had the lease. Drop the remaining
            // steps, but keep the final check for leftover keys if the lease's TTL has not run out.
            // (After an expiry, other groups may keep its keys for a while.)
            (
                LeaseRequest::Revoke(Command::RevokeLeases { .. }, _),
                CommandResult::LeasesRevoked { .. },
            ) => {
                let now = cx.expected.leases.now;
                self.plan.retain(|step| match step {
                    LeaseRequest::VerifyRevoked { guaranteed_until } => now < *guaranteed_until,
                    _ => false,
                });
            }
            // Expected results that need no check.
            (LeaseRequest::Attach(_), CommandResult::Transaction { .. })
            | (
                LeaseRequest::Revoke(..),
                CommandResult::LeasesRevoked { .. } | CommandResult::Compared { .. },
            ) => {}
            (_, CommandResult::Rejected(_)) => self.plan.clear(),
            _ => return Err(format!("a call gets another call's response: {result:?}").into()),
        }
        Ok(())
    }

    /// Continues the search for the Raft groups that have a copy of the lease. A renewal and a
    /// revocation both start with this search, and `step` tells which of them is in progress.
    ///
    /// `store` is the state of the group that was just queried, or `None` if that group is unavailable.
    fn on_copy_lookup(
        &mut self,
        cx: &mut Context,
        step: LeaseRequest,
        store: Option<&Store>,
    ) -> Result<(), CheckError> {
        match store {
            Some(store) => self
                .search
                .on_response(&self.map, store.lease(self.lease).as_ref()),
            None => {
                self.search.skip(&self.map);
                // The group is unavailable, and may have lost its quorum. Abandon the lease one
                // time in eight, to test a lease that ends before that group is recovered.
                self.has_lease &= self.rng.below(8) > 0;
            }
        }
        let is_shared = self.search.lease().is_some();
        match step {
            // Repeat the step for the next group, until the search is complete.
            _ if self.search.next_group().is_some() => self.plan.push(step),
            _ if self.search.found().is_empty() => self.check_not_found(cx)?,
            // A migration may be creating a copy that the search missed, so do not revoke now.
            LeaseRequest::FindCopies if self.search.overlaps_migration(&self.map) => {}
            LeaseRequest::FindCopies => self.plan_revocation(cx),
            // The remaining arms handle a renewal. If the lease has copies in several groups, the
            // renewal must also be written to `main`. Otherwise the first read of the search has
            // already renewed the lease.
            _ if is_shared => self.plan.push(LeaseRequest::RenewInMain),
            _ => self.check_renewal(cx)?,
        }
        Ok(())
    }

    /// Identifies this instance of the lease. Recovering a range from a backup can restore an older
    /// lease with the same ID.
    fn incarnation(&self, cx: &Context) -> Incarnation {
        Incarnation::of(&cx.cluster, self.home_group, self.search.lease())
    }

    /// Whether a migration has started during the operation.
    fn has_raced_with_migration(&self, cx: &Context) -> bool {
        cx.cluster.map().migration_count != self.map.migration_count
    }

    /// Handles a "lease not found" result, which is a violation if the home group still has the lease.
    fn check_not_found(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        self.plan.clear();
        // During a key migration, the lease may not have reached its new group yet. That is no
        // violation, and the client keeps the lease unless it has really ended.
        if self.map.migration.is_some() || self.has_raced_with_migration(cx) {
            self.has_lease = !cx.expected.leases.has_ended(self.lease);
            return Ok(());
        }
        self.has_lease = false;
        cx.count("leases.not_found", 1);
        match cx
            .clients
            .newest_stores
            .get(&self.home_group)
            .and_then(|store| store.lease(self.lease))
        {
            Some(lease) => Err(format!("a live lease is not found: {lease:?}").into()),
            None => Ok(()),
        }
    }

    /// Completes a renewal, after the search for the lease's copies in other Raft groups. If the
    /// search has found a gap (a group that should have a copy, but has none), the renewal has
    /// failed. Otherwise the lease is now guaranteed for another TTL.
    fn check_renewal(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        let lease = self.lease;
        let search = &self.search;
        let predates_recovery = cx.expected.leases.predates_recovery(lease);
        if !search.has_gap() {
            cx.count("leases.renewed", 1);
            cx.count("leases.renewed_after_recovery", predates_recovery.into());
            return cx
                .expected
                .leases
                .record_renewal(lease, self.sent_at, self.incarnation(cx));
        }
        // A key migration can explain the gap, and the client then keeps its lease. Otherwise the
        // lease is gone, which is a violation unless it has expired or a recovery may have lost it.
        let may_be_migrating =
            search.overlaps_migration(&self.map) || self.has_raced_with_migration(cx);
        self.has_lease = may_be_migrating;
        if !may_be_migrating && !predates_recovery && cx.expected.leases.time_left(lease) > 0 {
            return Err(format!("lease {lease} has lost a copy: {search:?}").into());
        }
        Ok(())
    }

    /// Plans the revocation of the lease that the search has found.
    ///
    /// A lease in a single Raft group is revoked in that group. A shared lease, which has copies in
    /// several groups, first ends in `main`. Then each copy is released, the home group's last. If
    /// the lease had time left, a final step checks that its keys are gone.
    fn plan_revocation(&mut self, cx: &mut Context) {
        // The plan is a stack, so the steps are pushed in reverse order.
        if let time_left @ 1.. = cx.expected.leases.time_left(self.lease) {
            let guaranteed_until = cx.expected.leases.now + time_left;
            self.plan
                .push(LeaseRequest::VerifyRevoked { guaranteed_until });
        }
        cx.expected.leases.allow_early_end(self.lease);
        self.has_lease = false;
        let shared_lease = self.search.lease();
        let delete_copy = match shared_lease {
            None => Command::RevokeLeases {
                leases: vec![self.lease],
            },
            Some(_) => shared_lease_command(LeaseStep::Release, shared_lease),
        };
        for group in self.search.found() {
            self.plan
                .push(LeaseRequest::Revoke(delete_copy.clone(), *group));
        }
        if shared_lease.is_some() {
            let end_lease = shared_lease_command(LeaseStep::Revoke, shared_lease);
            self.plan.push(LeaseRequest::Revoke(end_lease, MAIN));
        }
    }

    /// Checks that a completed revocation has deleted all of the lease's keys.
    fn check_revocation(&self, cx: &mut Context) -> Result<(), CheckError> {
        // Keys that are being migrated are deleted only when the migration ends.
        if self.has_raced_with_migration(cx) {
            return Ok(());
        }
        cx.count(
            "leases.revoked_across_ranges",
            (self.search.found().len() > 1).into(),
        );
        self.check_no_keys(cx, "a key outlives the revocation of its lease")
    }

    /// Fails with `violation` if the lease still has a key, unless a recovery may have restored it.
    fn check_no_keys(&self, cx: &Context, violation: &str) -> Result<(), CheckError> {
        match cx.expected.key_of_lease(self.lease) {
            Some(item) if !cx.expected.leases.predates_recovery(self.lease) => {
                Err(format!("{violation}: {item:?}").into())
            }
            _ => Ok(()),
        }
    }
}

/// A command for a lease that has copies in several groups.
fn shared_lease_command(step: LeaseStep, lease: Option<SharedLease>) -> Command {
    let leases = Vec::from_iter(lease);
    Command::SharedLeases { step, leases }
}

/// A put that attaches `key` to the lease. `number` makes the value unique.
fn attach(key: &str, number: u64, lease: i64) -> Command {
    let put = Put {
        lease: Some(lease),
        ..Put::new(key, number.to_string())
    };
    Command::Transaction(Transaction {
        compares: Vec::new(),
        success: vec![Operation::Put(put)],
        failure: Vec::new(),
    })
}
