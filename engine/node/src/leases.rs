//! Lease expiry. The store has no clock, so every member tracks deadlines, and the leader proposes
//! the revocation. A lease may outlive its TTL, but never expires early.
//!
//! A member starts the TTL when it applies the grant. The leader serves a renewal like a
//! linearizable read, and restarts the TTL. Logging every renewal would cost an fsync, so it logs
//! only a lease's first renewal in its term ([`LeaseCheckpoint::Renewed`]). In the next term, members
//! restart the TTL of those leases and keep the deadlines of all others. An abandoned lease
//! therefore restarts at most once.
//!
//! Time without a leader, or with one that is stopped for long, does not count, because clients cannot renew.
//!
//! A member that starts or loads a snapshot assumes that all leases were renewed. So that a rolling
//! restart does not keep leases alive, the leader logs the remaining TTLs before a leadership
//! transfer ([`LeaseCheckpoint::RemainingTtls`]).
//!
//! Old logs have terms whose leader logged no renewals. Each leader therefore logs a checkpoint, even
//! an empty one, as soon as any lease exists. After a term without one, all TTLs restart.
//!
//! A lease that several groups share expires through `main` (see `shared`).

mod shared;

use raftwerk_core::{LogId, Span, Time};
use raftwerk_kv::{CommandResult, Lease, LeaseCheckpoint, Request, Store, StoreError};
use shared::SharedLeaseState;
use std::collections::{BTreeMap, BTreeSet};

/// Bounds the size of an expiry entry.
const MAX_EXPIRIES_PER_ENTRY: usize = 256;

/// Bounds the size of a checkpoint.
const MAX_LEASES_PER_CHECKPOINT: usize = 4_096;

/// A stop of the leader that lasts this long, the shortest TTL, does not count toward TTLs at all.
const LONG_PAUSE: Span = Span::millis(1_000);

/// This much of a shorter stop counts. etcd's Go client renews a lease of one second twice per
/// second, and must outlast it.
const TOLERABLE_PAUSE: Span = Span::millis(400);

/// A pass over all leases runs in steps of this many, so that it cannot stall the event loop.
pub(crate) const MAX_LEASES_PER_STEP: usize = 4_096;

/// The expiry deadline of each lease.
#[derive(Clone, Debug, Default)]
pub(crate) struct LeaseDeadlines {
    /// The term of the last applied entry.
    applied_term: u64,
    /// Set while leases of a snapshot, import or key migration may still lack a deadline.
    tracking: Option<Tracking>,
    /// While [`LeaseDeadlines::enter_term`] is unfinished: the next lease that it visits.
    next_to_visit: Option<i64>,
    /// Whether a checkpoint of `applied_term` was applied. A checkpoint is a log entry that tells
    /// the followers which leases the leader renews, because the renewals themselves are not
    /// logged.
    has_checkpoint: bool,
    /// The deadline of each lease, as a time on `clock`.
    deadlines: BTreeMap<i64, u64>,
    /// For each lease, the log index of its grant, or of the snapshot, import or key migration that
    /// brought it here. This tells a lease from an earlier lease with the same ID.
    grant_indexes: BTreeMap<i64, u64>,
    /// The leases that the leader of `applied_term` may have renewed.
    renewed: BTreeSet<i64>,
    /// The index of the last applied entry that concerned leases.
    pub changed_at: u64,
    clock: LeaseClock,
    leader: LeaderState,
    /// When this group last had an outage. Only the group `main` uses this: clients renew the
    /// leases that several groups share through `main`, so those leases must not expire during its
    /// outages.
    pub availability: shared::Availability,
}

/// An unfinished pass that gives the store's leases a deadline. No entry is applied meanwhile.
#[derive(Clone, Copy, Debug, Default)]
struct Tracking {
    last_visited: Option<i64>,
    /// The last entry of the snapshot that brought the leases, if one did.
    snapshot: Option<LogId>,
}

/// A microsecond clock that pauses while there is no leader.
#[derive(Clone, Copy, Debug, Default)]
struct LeaseClock {
    /// When this member last led or heard from a leader.
    last_contact: Option<Time>,
    /// The total time without a leader.
    paused_micros: u64,
}

impl LeaseClock {
    fn at(self, now: Time) -> u64 {
        now.0.saturating_sub(self.paused_micros)
    }
}

/// State that exists only while this member leads.
#[derive(Clone, Debug, Default)]
struct LeaderState {
    /// The term that this member leads, or 0 if it is not the leader.
    term: u64,
    /// The leases as (deadline, lease ID), earliest deadline first. A lease leaves the queue when
    /// its expiry is proposed.
    expiry_queue: BTreeSet<(u64, i64)>,
    has_proposed_checkpoint: bool,
    /// Leases whose renewal cannot be acknowledged until an applied checkpoint lists them.
    awaiting_checkpoint: BTreeSet<i64>,
    /// The leases in `awaiting_checkpoint` that no proposed checkpoint lists yet.
    unproposed_renewals: Vec<i64>,
    /// The number of `RemainingTtls` checkpoints that are proposed but not applied yet.
    unapplied_ttl_checkpoints: usize,
    /// The leases that a client is revoking, each with the log index of the unapplied revocation.
    pending_revocations: BTreeMap<i64, u64>,
    /// Expired leases that are also in `pending_revocations`. Their expiry is not proposed until
    /// the client's revocation is applied.
    blocked_expiries: Vec<i64>,
    shared: SharedLeaseState,
}

impl LeaseDeadlines {
    /// Resets the deadlines after loading a snapshot whose last entry is `last`. A snapshot has no
    /// deadlines, so every lease counts as possibly renewed.
    pub fn load(&mut self, last: LogId) {
        self.applied_term = last.term.0;
        self.next_to_visit = None;
        self.has_checkpoint = false;
        self.deadlines.clear();
        self.grant_indexes.clear();
        self.renewed.clear();
        self.tracking = Some(Tracking {
            last_visited: None,
            snapshot: Some(last),
        });
        // This member may have been elected while it was loading the snapshot. Its state as leader
        // then describes the old store.
        self.rebuild_expiry_queue();
        self.leader.shared = SharedLeaseState::default();
    }

    /// Call in every loop iteration. `leader_term` is the current term if this member leads, and
    /// `contact` is when this member last led or heard from a leader.
    pub fn tick(
        &mut self,
        leader_term: Option<u64>,
        contact: Option<Time>,
        election_timeout: Span,
    ) {
        // In `self.leader`, term 0 stands for "not the leader".
        let term = leader_term.unwrap_or(0);
        let is_still_leader = self.is_leader() && term == self.leader.term;
        // A gap in leader contact that exceeds the election timeout means that the group may have
        // had no leader. Clients could not renew then, so the gap does not count toward TTLs.
        if let Some((before, now)) = self.clock.last_contact.zip(contact)
            && !is_still_leader
            && now.since(before) > election_timeout
        {
            self.clock.paused_micros += now.since(before).0;
        }
        self.clock.last_contact = self.clock.last_contact.max(contact);
        if term == self.leader.term {
            return;
        }
        // This member was elected, or has lost its leadership.
        self.leader = LeaderState {
            term,
            ..LeaderState::default()
        };
        // Normally the term's first entry is not applied yet, and `enter_term` fills the queue.
        if term == self.applied_term {
            self.rebuild_expiry_queue();
        }
    }

    /// This process has not run for `pause`. Clients could not renew at a stopped leader, so a
    /// long pause does not count toward TTLs. They can renew between short ones, which would otherwise
    /// multiply every TTL on a throttled host. A follower's pause is a gap in leader contact.
    pub fn on_resumed(&mut self, now: Time, pause: Span) {
        if self.is_leader() {
            self.clock.paused_micros += if pause < LONG_PAUSE {
                pause.0.saturating_sub(TOLERABLE_PAUSE.0)
            } else {
                pause.0
            };
            // If the pause has cost the leadership, `tick` must not count it again.
            self.clock.last_contact = Some(now);
        }
    }

    /// Refills the expiry queue from `deadlines`. Only a leader has a queue.
    fn rebuild_expiry_queue(&mut self) {
        self.leader.expiry_queue.clear();
        if self.is_leader() {
            for (lease, deadline) in &self.deadlines {
                self.leader.expiry_queue.insert((*deadline, *lease));
            }
        }
    }

    fn is_leader(&self) -> bool {
        self.leader.term > 0
    }

    /// Whether this member leads `term` and has begun to apply that term's entries. Until then it
    /// does not know which leases its predecessor renewed, so its deadlines may be too early.
    pub fn is_caught_up_leader(&self, term: u64) -> bool {
        term > 0 && self.leader.term == term && self.applied_term == term
    }

    /// Whether this member is the leader of the term whose entries it is applying. Only then may it
    /// act on its deadlines.
    fn leads_applied_term(&self) -> bool {
        self.is_caught_up_leader(self.applied_term)
    }

    // Applying the log.

    /// Call before applying an entry of `term`.
    ///
    /// Renewals are not replicated, so the first entry of a new term restarts the TTL of every
    /// lease that the previous leader may have renewed. Those are the leases that the previous
    /// leader listed in its checkpoints, or all leases if it logged no checkpoint.
    ///
    /// Returns false if more leases remain. The entry must then wait for another call.
    pub fn enter_term(&mut self, term: u64, store: &Store, now: Time) -> bool {
        if !self.continue_tracking(store, now) {
            return false;
        }
        if term == self.applied_term {
            return true;
        }
        let restart_all = !self.has_checkpoint;
        let first = self.next_to_visit.take().unwrap_or(i64::MIN);
        let mut leases = self.deadlines.range(first..).map(|(id, _)| *id);
        let step = Vec::from_iter(leases.by_ref().take(MAX_LEASES_PER_STEP));
        self.next_to_visit = leases.next();
        for id in step {
            let may_be_renewed = self.renewed.remove(&id) || restart_all;
            if may_be_renewed && let Some(lease) = store.lease(id) {
                self.restart_ttl(&lease, now);
            }
            if self.leader.term == term {
                self.leader.expiry_queue.insert((self.deadlines[&id], id));
            }
        }
        if self.next_to_visit.is_some() {
            return false;
        }
        self.applied_term = term;
        self.has_checkpoint = false;
        true
    }

    /// Updates the deadlines after the store has applied a command.
    pub fn on_applied(&mut self, store: &Store, command: &[u8], result: &CommandResult, now: Time) {
        match result {
            CommandResult::LeaseGranted { lease, .. } => self.track_if_new(*lease, store, now),
            CommandResult::LeasesRevoked { .. } => self.forget_revoked(command, store),
            // A checkpoint (the leader's log entry about renewals) is encoded as a request in a
            // session that cannot exist, so that the store ignores it. Every checkpoint therefore
            // has this result.
            CommandResult::UnknownSession => self.apply_checkpoint(command, now),
            CommandResult::Imported { replaced: true, .. } => self.reset_after_import(store, now),
            // A step of an import, or the end of a key migration. A migration may have brought
            // leases from another group. They need deadlines, and the leader must read their
            // renewals and ends in `main`, which it skipped while it did not have these leases.
            CommandResult::Imported { .. } => {
                self.track_new_leases(store, now);
                self.rewind_lease_log();
            }
            // The store rejects the expiry of a lease that a key migration has meanwhile copied to
            // another group. None of the entry's leases was revoked, so queue them again.
            CommandResult::Rejected(StoreError::Sealed) if self.is_leader() => {
                self.requeue(Request::revoked_leases(command));
            }
            _ => return,
        }
        self.changed_at = store.applied();
    }

    /// Starts the TTL of a lease that the store has just granted or received.
    fn track_if_new(&mut self, id: i64, store: &Store, now: Time) {
        // If a client retries a grant, the store returns the cached result, even if the lease is
        // expiring or gone. Such a retry must not restart the TTL, so skip a lease that is gone or
        // already has a deadline.
        if let Some(lease) = store.lease(id)
            && !self.deadlines.contains_key(&id)
        {
            self.grant_indexes.insert(id, store.applied());
            self.restart_ttl(&lease, now);
        }
    }

    /// Starts over after an import (such as a restored backup) has replaced the whole store. Every
    /// lease is then new, even if a replaced lease had the same ID.
    fn reset_after_import(&mut self, store: &Store, now: Time) {
        (self.deadlines, self.grant_indexes, self.renewed) = Default::default();
        self.rebuild_expiry_queue();
        // An imported lease may be shared with other groups, and may have ended during the import.
        // The group `main` records such ends in its lease log. Forget how far this leader has read
        // that log, so that it reads every record again.
        self.leader.shared = SharedLeaseState::default();
        self.track_new_leases(store, now);
    }

    fn track_new_leases(&mut self, store: &Store, now: Time) {
        self.tracking = Some(Tracking::default());
        self.continue_tracking(store, now);
    }

    /// Takes one step of each unfinished pass over all leases. Call in every loop iteration.
    pub fn continue_passes(&mut self, store: &Store, now: Time) {
        self.continue_tracking(store, now);
        self.continue_extension(store);
    }

    /// Whether a pass has begun, and needs more steps.
    pub fn is_in_pass(&self) -> bool {
        let last_tracked = self.tracking.and_then(|tracking| tracking.last_visited);
        last_tracked.is_some() || self.leader.shared.extension.is_some()
    }

    /// Returns whether every lease has a deadline now.
    fn continue_tracking(&mut self, store: &Store, now: Time) -> bool {
        let Some(mut tracking) = self.tracking else {
            return true;
        };
        let mut leases = store.leases_after(tracking.last_visited);
        for lease in leases
            .by_ref()
            .take(MAX_LEASES_PER_STEP)
            .map(|lease| lease.id)
        {
            tracking.last_visited = Some(lease);
            let Some(last) = tracking.snapshot else {
                self.track_if_new(lease, store, now);
                continue;
            };
            // Deadline 0 is a placeholder that never takes effect. This member can expire leases
            // only as the leader of a later term, and `enter_term` first restarts the TTL of every
            // lease in `renewed`.
            self.set_deadline(lease, 0);
            self.grant_indexes.insert(lease, last.index.0);
            self.renewed.insert(lease);
        }
        let is_complete = leases.next().is_none();
        self.tracking = if is_complete { None } else { Some(tracking) };
        is_complete
    }

    /// Forgets the leases that an applied command has removed from the store.
    fn forget_revoked(&mut self, command: &[u8], store: &Store) {
        let leases = Request::revoked_leases(command);
        let revoked = leases.into_iter().filter(|id| store.lease(*id).is_none());
        for lease in revoked {
            if let Some(deadline) = self.deadlines.remove(&lease) {
                self.leader.expiry_queue.remove(&(deadline, lease));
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
                    // The lease may have been revoked since the checkpoint was proposed.
                    if self.deadlines.contains_key(&lease) {
                        self.renewed.insert(lease);
                    }
                }
            }
            LeaseCheckpoint::RemainingTtls { applied, times } => {
                // The checkpoint is an entry of `applied_term`. If this member leads that term, it
                // proposed the checkpoint itself, and counted it in `on_proposed`.
                if self.leads_applied_term() {
                    self.leader.unapplied_ttl_checkpoints -= 1;
                }
                // A lease that several groups share is renewed in the group `main`, and the logged
                // TTL may predate such a renewal. Read the renewals from `main` again.
                self.rewind_lease_log();
                for (lease, remaining) in times {
                    // `applied` is the leader's applied index when it measured the TTLs. A lease
                    // that was granted later only reuses the listed ID, so the TTL is not meant for
                    // it.
                    let grant_index = self.grant_indexes.get(&lease);
                    if grant_index.is_some_and(|index| *index <= applied) {
                        self.adopt_logged_ttl(lease, remaining, now);
                    }
                }
            }
        }
    }

    /// Adopts the remaining TTL, in microseconds, that the leader has logged for a lease.
    fn adopt_logged_ttl(&mut self, lease: i64, remaining: u64, now: Time) {
        let deadline = self.clock.at(now).saturating_add(remaining);
        // The new deadline is a little too late, because the checkpoint took time to arrive. An
        // earlier local deadline is therefore kept, unless the leader may have renewed the lease
        // without this member's knowledge.
        let may_be_renewed = self.renewed.remove(&lease);
        let local_deadline = self.deadlines.get(&lease);
        if may_be_renewed || local_deadline.is_some_and(|local| deadline < *local) {
            self.set_deadline(lease, deadline);
        }
    }

    // Leader only.

    /// Renews a lease, and returns whether the client may be told so now. If not, call this again
    /// after the next entry is applied.
    ///
    /// Renewals are not logged one by one. But before the leader acknowledges a lease's first
    /// renewal in a term, a checkpoint entry must tell the next leader to restart that lease's TTL.
    pub fn renew(&mut self, lease: &Lease, now: Time) -> bool {
        let id = lease.id;
        self.requeue_if_overdue(id);
        // If the lease has left the expiry queue, its expiry is already in the log. The client has
        // to wait for the outcome of that entry.
        let deadline = self.deadlines.get(&id);
        if !deadline.is_some_and(|deadline| self.leader.expiry_queue.contains(&(*deadline, id))) {
            return false;
        }
        self.restart_ttl(lease, now);
        if self.renewed.contains(&id) {
            // A checkpoint already lists this lease as renewed. But an unapplied `RemainingTtls`
            // checkpoint would override that with the TTL from before this renewal.
            return self.leader.unapplied_ttl_checkpoints == 0;
        }
        // No applied checkpoint lists this lease yet, so add it to the next checkpoint.
        if self.leader.awaiting_checkpoint.insert(id) {
            self.leader.unproposed_renewals.push(lease.id);
        }
        false
    }

    /// The checkpoint that the leader must propose now, if any. It lists the leases whose first
    /// renewal in this term is waiting to be logged. The first checkpoint of a term is proposed
    /// even if it is empty, because after a term without one, the next leader restarts every TTL.
    pub fn pending_checkpoint(&self) -> Option<LeaseCheckpoint> {
        let leader = &self.leader;
        let is_first_of_term =
            self.is_leader() && !leader.has_proposed_checkpoint && !self.deadlines.is_empty();
        let unproposed = &leader.unproposed_renewals;
        let leases = &unproposed[..unproposed.len().min(MAX_LEASES_PER_CHECKPOINT)];
        (is_first_of_term || !leases.is_empty()).then(|| LeaseCheckpoint::Renewed(leases.to_vec()))
    }

    /// The checkpoint that passes the remaining TTLs to the next leader before a leadership
    /// transfer. If the leases do not fit into one checkpoint, it lists those that expire last.
    pub fn ttl_checkpoint(&self, applied: u64, now: Time) -> Option<LeaseCheckpoint> {
        let expiring_last = self
            .leader
            .expiry_queue
            .iter()
            .rev()
            .take(MAX_LEASES_PER_CHECKPOINT);
        let now = self.clock.at(now);
        let times = expiring_last.map(|(deadline, lease)| (*lease, deadline.saturating_sub(now)));
        let times: Vec<(i64, u64)> = times.collect();
        let knows_ttls = self.leads_applied_term();
        (knows_ttls && !times.is_empty())
            .then_some(LeaseCheckpoint::RemainingTtls { applied, times })
    }

    /// Records that a checkpoint was appended to the log.
    pub fn on_proposed(&mut self, checkpoint: &LeaseCheckpoint) {
        self.leader.has_proposed_checkpoint = true;
        match checkpoint {
            LeaseCheckpoint::Renewed(leases) => {
                drop(self.leader.unproposed_renewals.drain(..leases.len()))
            }
            LeaseCheckpoint::RemainingTtls { .. } => self.leader.unapplied_ttl_checkpoints += 1,
        }
    }

    /// The remaining TTL, rounded down to seconds.
    pub fn seconds_left(&self, lease: i64, store: &Store, now: Time) -> u64 {
        match self.deadlines.get(&lease) {
            Some(deadline) => deadline.saturating_sub(self.clock.at(now)) / 1_000_000,
            // The TTL of a lease that has just arrived has not started yet.
            None => store.lease(lease).map_or(0, |lease| lease.seconds),
        }
    }

    /// Takes a batch of expired leases from the queue. They can no longer be renewed.
    pub fn pop_expired(&mut self, now: Time) -> Vec<i64> {
        let mut due = Vec::new();
        while self.leads_applied_term()
            && due.len() < MAX_EXPIRIES_PER_ENTRY
            && let Some((deadline, lease)) = self.leader.expiry_queue.first().copied()
            && deadline <= self.clock.at(now)
        {
            self.leader.expiry_queue.remove(&(deadline, lease));
            due.push(lease);
        }
        due
    }

    /// Records that the leader has proposed a client's revocation at `index`.
    pub fn on_revocation_proposed(&mut self, lease: i64, index: u64) {
        self.leader.pending_revocations.insert(lease, index);
    }

    /// Takes the expired leases that the leader may revoke now. `applied` is its applied index.
    ///
    /// A lease stays in the queue while a client's revocation of it is unapplied. Suppose that the
    /// log ends with "revoke lease 7, grant lease 7". An expiry that is appended now for the old
    /// lease 7 would revoke the new lease.
    pub fn take_revocable(&mut self, applied: u64, now: Time) -> Vec<i64> {
        self.leader
            .pending_revocations
            .retain(|_, index| *index > applied);
        let due = self.pop_expired(now).into_iter();
        let (blocked, expired) =
            due.partition(|id| self.leader.pending_revocations.contains_key(id));
        self.leader.blocked_expiries.clone_from(&blocked);
        self.requeue(blocked);
        expired
    }

    /// Whether a lease has expired, but its expiry waits until a client's revocation is applied.
    /// Further revocations must not be proposed meanwhile: if the store kept rejecting them, the
    /// lease would never expire.
    pub fn is_expiry_blocked(&self, lease: i64) -> bool {
        self.leader.blocked_expiries.contains(&lease)
    }

    /// Puts leases back into the expiry queue, because their expiry was not proposed or has failed.
    pub fn requeue(&mut self, leases: Vec<i64>) {
        for lease in leases {
            if let Some(deadline) = self.deadlines.get(&lease) {
                self.leader.expiry_queue.insert((*deadline, lease));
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
        // A new lease is queued if this member leads. An existing lease is queued again only if it
        // is in the queue now, and not if its expiry is already proposed.
        let is_queued = match self.deadlines.insert(lease, deadline) {
            Some(old_deadline) => self.leader.expiry_queue.remove(&(old_deadline, lease)),
            None => self.is_leader(),
        };
        if is_queued {
            self.leader.expiry_queue.insert((deadline, lease));
        }
    }
}

#[cfg(test)]
mod tests;
