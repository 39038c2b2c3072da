//! Lease expiry. The store has no clock, so every member tracks deadlines, and the leader proposes
//! the revocation. A lease may outlive its TTL, but never expires early.
//!
//! A member starts the TTL when it applies the grant. The leader serves a renewal like a
//! linearizable read, and restarts the TTL. Logging every renewal would cost an fsync, so it logs
//! only a lease's first renewal in its term ([`LeaseCheckpoint::Renewed`]). In the next term, members
//! restart the TTL of those leases and keep the deadlines of all others. An abandoned lease
//! therefore restarts at most once.
//!
//! Time without a leader does not count, because clients cannot renew.
//!
//! A member that starts or loads a snapshot assumes that all leases were renewed. So that a rolling
//! restart does not keep leases alive, the leader logs the remaining TTLs before a leadership
//! transfer ([`LeaseCheckpoint::RemainingTtls`]).
//!
//! Older leaders renew without logging checkpoints. Each leader therefore logs one, even an empty
//! one, as soon as any lease exists. After a term without a checkpoint, all TTLs restart.
//!
//! A lease that several groups share expires through `main` (see `shared`).

mod shared;

use raftwerk_core::{LogId, Span, Time};
use raftwerk_kv::{CommandResult, Lease, LeaseCheckpoint, Request, Store, StoreError};
use std::collections::{BTreeMap, BTreeSet};

/// Bounds the size of an expiry entry.
const MAX_EXPIRIES_PER_ENTRY: usize = 256;

/// Bounds the size of a checkpoint.
const MAX_LEASES_PER_CHECKPOINT: usize = 4_096;

/// The expiry deadline of each lease.
#[derive(Clone, Debug, Default)]
pub(crate) struct LeaseDeadlines {
    /// The term of the last applied entry.
    term: u64,
    /// Whether a `LeaseCheckpoint` entry of `term` was applied. Checkpoints tell the followers
    /// which leases the leader renews, because renewals themselves are not logged.
    has_checkpoint: bool,
    /// The deadline of each lease, as a time on `clock`.
    deadlines: BTreeMap<i64, u64>,
    /// For each lease, a log index at or after the entry that granted it.
    grant_indexes: BTreeMap<i64, u64>,
    /// The leases that the leader of `term` may have renewed.
    renewed: BTreeSet<i64>,
    clock: LeaseClock,
    leader: Leadership,
    /// The periods in which this group had a leader. Only the group `main` uses this: it renews the
    /// leases that several groups share, and those must not expire during its outages.
    pub availability: shared::Availability,
}

/// A microsecond clock that pauses while there is no leader.
#[derive(Clone, Copy, Debug, Default)]
struct LeaseClock {
    /// When this member last led or heard from a leader.
    contact: Option<Time>,
    /// The total time without a leader, in microseconds.
    paused: u64,
}

impl LeaseClock {
    fn at(self, now: Time) -> u64 {
        now.0.saturating_sub(self.paused)
    }
}

/// State that exists only while this member leads.
#[derive(Clone, Debug, Default)]
struct Leadership {
    /// 0 on a non-leader.
    term: u64,
    /// The expiry queue of (deadline, lease). Excludes leases whose expiry is already proposed.
    by_deadline: BTreeSet<(u64, i64)>,
    has_proposed_checkpoint: bool,
    /// Leases whose renewal cannot be acknowledged until an applied checkpoint lists them.
    awaiting_checkpoint: BTreeSet<i64>,
    /// The leases in `awaiting_checkpoint` that no proposed checkpoint lists yet.
    unlogged: Vec<i64>,
    /// The number of proposed TTL checkpoints that are not applied yet.
    ttls_in_flight: usize,
    /// Leases with an unapplied revocation by a client, and the index of that entry.
    revoking: BTreeMap<i64, u64>,
    /// Expired leases that wait for such a revocation.
    deferred: Vec<i64>,
    shared: shared::SharedLeaseState,
}

impl LeaseDeadlines {
    /// Resets the deadlines after loading a snapshot whose last entry is `last`.
    pub fn load(&mut self, store: &Store, last: LogId) {
        self.term = last.term.0;
        self.has_checkpoint = false;
        self.deadlines.clear();
        self.grant_indexes.clear();
        self.renewed.clear();
        for lease in store.leases().map(|lease| lease.id) {
            // Deadline 0 is a placeholder that never takes effect. This member can expire leases
            // only as the leader of a later term, and entering that term restarts the TTL.
            self.deadlines.insert(lease, 0);
            self.grant_indexes.insert(lease, last.index.0);
            self.renewed.insert(lease);
        }
        // A member can be elected while it is still loading.
        self.rebuild_expiry_queue();
    }

    /// Call in every loop iteration. `leader_term` is the current term if this member leads, and
    /// `contact` is when it last led or heard from a leader. A gap longer than `election_timeout` pauses
    /// the clock.
    pub fn tick(
        &mut self,
        leader_term: Option<u64>,
        contact: Option<Time>,
        election_timeout: Span,
    ) {
        let term = leader_term.unwrap_or(0);
        let is_still_leader = term > 0 && term == self.leader.term;
        // Clients could not renew during a gap in leader contact, so it does not count toward TTLs.
        if let Some((before, now)) = self.clock.contact.zip(contact)
            && !is_still_leader
            && now.since(before) > election_timeout
        {
            self.clock.paused += now.since(before).0;
        }
        self.clock.contact = self.clock.contact.max(contact);
        if term == self.leader.term {
            return;
        }
        self.leader = Leadership {
            term,
            ..Leadership::default()
        };
        self.rebuild_expiry_queue();
    }

    fn rebuild_expiry_queue(&mut self) {
        self.leader.by_deadline.clear();
        self.leader.shared = shared::SharedLeaseState::default();
        if self.leader.term > 0 {
            for (lease, deadline) in &self.deadlines {
                self.leader.by_deadline.insert((*deadline, *lease));
            }
        }
    }

    /// Whether this member leads `term` and has applied all earlier terms. Until then, its
    /// deadlines may be too early.
    pub fn is_authoritative(&self, term: u64) -> bool {
        term > 0 && self.leader.term == term && self.term == term
    }

    // Applying the log.

    /// Call before applying an entry of `term`. Renewals are not replicated, so a new term restarts
    /// the TTL of every lease that the previous leader may have renewed. Those are the leases that
    /// its checkpoints listed, or all leases if it logged no checkpoint.
    pub fn enter_term(&mut self, term: u64, store: &Store, now: Time) {
        if term == self.term {
            return;
        }
        let renewed = std::mem::take(&mut self.renewed);
        let restart_all = !self.has_checkpoint;
        self.term = term;
        self.has_checkpoint = false;
        if restart_all {
            store
                .leases()
                .for_each(|lease| self.restart_ttl(&lease, now));
        } else {
            let leases = renewed.iter().filter_map(|id| store.lease(*id));
            leases.for_each(|lease| self.restart_ttl(&lease, now));
        }
    }

    /// Updates the deadlines after the store has applied a command.
    pub fn on_applied(&mut self, store: &Store, command: &[u8], result: &CommandResult, now: Time) {
        match result {
            CommandResult::LeaseGranted { lease, .. } => self.grant(*lease, store, now),
            CommandResult::LeasesRevoked { .. } => self.revoke(command, store),
            // A checkpoint is encoded as a request in a session that cannot exist, so that the
            // store ignores it. This is therefore the result of every checkpoint.
            CommandResult::UnknownSession => self.apply_checkpoint(command, now),
            CommandResult::Imported { replaced: true, .. } => self.reset_after_import(store, now),
            // A step of an import or a key migration. A migration may have added leases, which need
            // deadlines, and whose renewals in the lease log this leader has skipped so far.
            CommandResult::Imported { .. } => {
                self.grant_all(store, now);
                self.rewind_lease_log();
            }
            // The store rejected an expiry, because a key migration copied one of its leases to
            // another group after it was proposed. The leases must be expired again.
            CommandResult::Rejected(StoreError::Sealed) if self.leader.term > 0 => {
                self.requeue(Request::revoked_leases(command));
            }
            _ => {}
        }
    }

    fn grant(&mut self, id: i64, store: &Store, now: Time) {
        // A retried grant returns its cached result, even if the lease is expiring or gone. It must
        // not restart the TTL, so only a lease that exists and has no deadline yet gets one.
        if let Some(lease) = store.lease(id)
            && !self.deadlines.contains_key(&id)
        {
            self.grant_indexes.insert(id, store.applied());
            self.restart_ttl(&lease, now);
        }
    }

    /// After an import, all leases are new, even those that reuse an ID.
    fn reset_after_import(&mut self, store: &Store, now: Time) {
        (self.deadlines, self.grant_indexes, self.renewed) = Default::default();
        // This also makes the leader read the lease log (the renewals and ends of shared leases)
        // from its start again, because an imported lease may have ended during the import.
        self.rebuild_expiry_queue();
        self.grant_all(store, now);
    }

    fn grant_all(&mut self, store: &Store, now: Time) {
        for lease in store.leases() {
            self.grant(lease.id, store, now);
        }
    }

    /// Forgets the leases that an applied command has removed from the store.
    fn revoke(&mut self, command: &[u8], store: &Store) {
        let leases = Request::revoked_leases(command);
        let revoked = leases.into_iter().filter(|id| store.lease(*id).is_none());
        for lease in revoked {
            if let Some(deadline) = self.deadlines.remove(&lease) {
                self.leader.by_deadline.remove(&(deadline, lease));
            }
            self.grant_indexes.remove(&lease);
            self.leader.shared.overdue.remove(&lease);
            self.renewed.remove(&lease);
        }
    }

    /// Applies a checkpoint: a log entry in which the leader lists either the leases that it renews
    /// in this term, or the remaining TTLs before a leadership transfer. Ignores any other command.
    fn apply_checkpoint(&mut self, command: &[u8], now: Time) {
        let Some(checkpoint) = LeaseCheckpoint::decode(command) else {
            return;
        };
        self.has_checkpoint = true;
        match checkpoint {
            LeaseCheckpoint::Renewed(leases) => {
                for lease in leases {
                    self.leader.awaiting_checkpoint.remove(&lease);
                    if self.deadlines.contains_key(&lease) {
                        self.renewed.insert(lease);
                    }
                }
            }
            LeaseCheckpoint::RemainingTtls { applied, times } => {
                // Only the leader that proposed this checkpoint has added it to `ttls_in_flight`.
                if self.is_authoritative(self.term) {
                    self.leader.ttls_in_flight -= 1;
                }
                // The checkpoint may miss renewals of shared leases, which are recorded in the
                // lease log of `main`, so read that log again.
                self.rewind_lease_log();
                for (lease, remaining) in times {
                    // `applied` is the leader's applied index when it measured the TTLs. A lease
                    // that was granted later only reuses the listed ID, so the TTL is not meant for
                    // it.
                    let grant_index = self.grant_indexes.get(&lease);
                    if grant_index.is_some_and(|index| *index <= applied) {
                        self.set_time_left(lease, remaining, now);
                    }
                }
            }
        }
    }

    /// Adopts the remaining TTL, in microseconds, that the leader has logged for a lease.
    fn set_time_left(&mut self, lease: i64, remaining: u64, now: Time) {
        let deadline = self.clock.at(now).saturating_add(remaining);
        // This deadline is a little too late, because the checkpoint took time to arrive. Keep an
        // earlier local deadline, unless the leader may have renewed the lease without this
        // member's knowledge.
        let may_be_renewed = self.renewed.remove(&lease);
        let local_deadline = self.deadlines.get(&lease);
        if may_be_renewed || local_deadline.is_some_and(|local| deadline < *local) {
            self.set_deadline(lease, deadline);
        }
    }

    // Leader only.

    /// Renews a lease. Returns false if the renewal must be retried after the next commit: either
    /// the lease's expiry is already proposed, or its checkpoint is not applied yet.
    pub fn renew(&mut self, lease: &Lease, now: Time) -> bool {
        let id = lease.id;
        self.requeue_if_overdue(id);
        // A lease that has left the expiry queue already has its revocation in the log.
        let deadline = self.deadlines.get(&id);
        if !deadline.is_some_and(|deadline| self.leader.by_deadline.contains(&(*deadline, id))) {
            return false;
        }
        self.restart_ttl(lease, now);
        if self.renewed.contains(&id) {
            // A proposed TTL checkpoint has the lease's old TTL, and would hide this renewal from
            // the next leader. Acknowledge the renewal only if there is no such checkpoint.
            return self.leader.ttls_in_flight == 0;
        }
        // The first renewal in this term must be logged before it is acknowledged.
        if self.leader.awaiting_checkpoint.insert(id) {
            self.leader.unlogged.push(lease.id);
        }
        false
    }

    /// The checkpoint that the leader must propose now, if any. It lists the leases whose first
    /// renewal in this term is waiting to be logged. The first checkpoint of a term is proposed
    /// even if it is empty, because after a term without one, the next leader restarts every TTL.
    pub fn pending_checkpoint(&self) -> Option<LeaseCheckpoint> {
        let leader = &self.leader;
        let is_first_of_term =
            leader.term > 0 && !leader.has_proposed_checkpoint && !self.deadlines.is_empty();
        let leases = &leader.unlogged[..leader.unlogged.len().min(MAX_LEASES_PER_CHECKPOINT)];
        (is_first_of_term || !leases.is_empty()).then(|| LeaseCheckpoint::Renewed(leases.to_vec()))
    }

    /// The checkpoint that passes the remaining TTLs to the next leader before a leadership
    /// transfer. If there are too many leases, it lists those that expire last.
    pub fn ttl_checkpoint(&self, applied: u64, now: Time) -> Option<LeaseCheckpoint> {
        let expiring_last = self
            .leader
            .by_deadline
            .iter()
            .rev()
            .take(MAX_LEASES_PER_CHECKPOINT);
        let now = self.clock.at(now);
        let times = expiring_last.map(|(deadline, lease)| (*lease, deadline.saturating_sub(now)));
        let times: Vec<(i64, u64)> = times.collect();
        let knows_ttls = self.is_authoritative(self.term);
        (knows_ttls && !times.is_empty())
            .then_some(LeaseCheckpoint::RemainingTtls { applied, times })
    }

    /// Records that a checkpoint was appended to the log.
    pub fn on_proposed(&mut self, checkpoint: &LeaseCheckpoint) {
        self.leader.has_proposed_checkpoint = true;
        match checkpoint {
            LeaseCheckpoint::Renewed(leases) => drop(self.leader.unlogged.drain(..leases.len())),
            LeaseCheckpoint::RemainingTtls { .. } => self.leader.ttls_in_flight += 1,
        }
    }

    /// The remaining TTL, rounded down to seconds.
    pub fn seconds_left(&self, lease: i64, now: Time) -> u64 {
        let deadline = self.deadlines.get(&lease);
        deadline.map_or(0, |deadline| {
            deadline.saturating_sub(self.clock.at(now)) / 1_000_000
        })
    }

    /// Takes a batch of expired leases from the queue. They can no longer be renewed.
    pub fn pop_expired(&mut self, now: Time) -> Vec<i64> {
        let mut due = Vec::new();
        while self.is_authoritative(self.term)
            && due.len() < MAX_EXPIRIES_PER_ENTRY
            && let Some((deadline, lease)) = self.leader.by_deadline.first().copied()
            && deadline <= self.clock.at(now)
        {
            self.leader.by_deadline.remove(&(deadline, lease));
            due.push(lease);
        }
        due
    }

    /// Records that the leader has proposed a client's revocation at `index`.
    pub fn revoking(&mut self, lease: i64, index: u64) {
        self.leader.revoking.insert(lease, index);
    }

    /// The expired leases that the leader may revoke now.
    ///
    /// A lease with an unapplied revocation has to wait. A new grant of its ID may follow that entry,
    /// and an expiry appended after both would revoke the new lease.
    pub fn take_expired(&mut self, applied: u64, now: Time) -> Vec<i64> {
        self.leader.revoking.retain(|_, index| *index > applied);
        let due = self.pop_expired(now).into_iter();
        let (deferred, expired) = due.partition(|id| self.leader.revoking.contains_key(id));
        self.leader.deferred.clone_from(&deferred);
        self.requeue(deferred);
        expired
    }

    /// Whether the expiry of a lease waits for a revocation. Further revocations must not be proposed
    /// meanwhile: if the store kept rejecting them, the lease would never expire.
    pub fn is_deferred(&self, lease: i64) -> bool {
        self.leader.deferred.contains(&lease)
    }

    /// Puts leases back into the expiry queue after their revocation failed.
    pub fn requeue(&mut self, leases: Vec<i64>) {
        for lease in leases {
            if let Some(deadline) = self.deadlines.get(&lease) {
                self.leader.by_deadline.insert((*deadline, lease));
            }
        }
    }

    /// Restarts a lease's full TTL.
    fn restart_ttl(&mut self, lease: &Lease, now: Time) {
        self.requeue_if_overdue(lease.id);
        let micros = lease.seconds.saturating_mul(1_000_000);
        let deadline = self.clock.at(now).saturating_add(micros);
        self.set_deadline(lease.id, deadline);
    }

    fn set_deadline(&mut self, lease: i64, deadline: u64) {
        // Only a leader has an expiry queue, and a lease whose expiry is proposed stays out of it.
        let is_queued = match self.deadlines.insert(lease, deadline) {
            Some(before) => self.leader.by_deadline.remove(&(before, lease)),
            None => self.leader.term > 0,
        };
        if is_queued {
            self.leader.by_deadline.insert((deadline, lease));
        }
    }
}

#[cfg(test)]
mod tests;
