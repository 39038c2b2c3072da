//! When leases end. The store has no clock, so every member counts, and the leader puts the end of a
//! lease into the log. A lease may last longer than it should, but never shorter.
//!
//! A member counts from when it applies the grant. A client renews at the leader, which has its
//! leadership confirmed as for a read and counts from the beginning. Logging every renewal would
//! cost a sync each, so the leader logs only the first one of a lease in its term
//! ([`LeaseNote::Renewed`]). When the next term begins, the members give these leases their whole
//! time, since they may have been renewed a moment ago, and go on counting all others. So a lease
//! that its client has abandoned begins again at most once.
//!
//! - Time without a leader does not count, because no client can renew then.
//! - A member that starts or loads a snapshot takes all leases for renewed. So that restarting the
//!   members in turn does not keep leases alive, a leader that is asked to hand over logs the times
//!   that are left ([`LeaseNote::TimesLeft`]).
//! - A leader of an older version renews without notes. So each leader logs a note as soon as there
//!   are leases, if only an empty one, and after a term without any, all leases begin again.
//! - A lease that several groups share ends through `main` (see `shared`).

mod shared;

use raftwerk_core::{LogId, Span, Time};
use raftwerk_kv::{Answer, Lease, LeaseNote, Request, Store, StoreError};
use std::collections::{BTreeMap, BTreeSet};

/// Most leases that end in one entry.
const AT_ONCE: usize = 256;

/// Most leases in one note.
const IN_NOTE: usize = 4_096;

/// The expiry deadline of each lease.
#[derive(Clone, Debug, Default)]
pub(crate) struct Deadlines {
    /// The term of the last applied entry, and whether that term has a note.
    term: u64,
    has_note: bool,
    /// For each lease of the store: its end by `clock`, and an entry at or after its grant.
    ends: BTreeMap<i64, u64>,
    granted: BTreeMap<i64, u64>,
    /// The leases that the leader of `term` may have renewed.
    renewed: BTreeSet<i64>,
    clock: LeaseClock,
    leader: Leadership,
    /// When this group could serve renewals. It matters in `main`, which renews shared leases.
    pub availability: shared::Availability,
}

/// A clock that stands still while there is no leader.
#[derive(Clone, Copy, Debug, Default)]
struct LeaseClock {
    /// When this member last led or heard a leader.
    contact: Option<Time>,
    paused: u64,
}

impl LeaseClock {
    fn at(self, now: Time) -> u64 {
        now.0.saturating_sub(self.paused)
    }
}

/// What a member keeps only while it leads.
#[derive(Clone, Debug, Default)]
struct Leadership {
    /// 0 while it does not lead.
    term: u64,
    /// The leases by their ends, without those whose end is proposed.
    order: BTreeSet<(u64, i64)>,
    has_proposed_note: bool,
    /// The leases whose renewals wait for a note, and those of them that are in no note yet.
    waiting: BTreeSet<i64>,
    unnoted: Vec<i64>,
    /// Its notes of times that are not applied yet.
    times_in_flight: usize,
    /// Leases with an unapplied revocation by a client, and the index of that entry.
    revoking: BTreeMap<i64, u64>,
    /// Expired leases that wait for such a revocation.
    deferred: Vec<i64>,
    shared: shared::Progress,
}

impl Deadlines {
    /// The store comes from a snapshot that ends with this entry.
    pub fn load(&mut self, store: &Store, last: LogId) {
        (self.term, self.has_note) = (last.term.0, false);
        (self.ends, self.granted, self.renewed) = Default::default();
        for lease in store.leases().map(|lease| lease.id) {
            // This member ends leases only after another term has begun, which sets the end.
            self.ends.insert(lease, 0);
            self.granted.insert(lease, last.index.0);
            self.renewed.insert(lease);
        }
        // A member can be elected while it is still loading.
        self.sort_ends();
    }

    /// To be called in each turn: the term in which this member leads, if it does, and when it last
    /// led or heard a leader. A silence longer than `patience` was a time without a leader.
    pub fn turn(&mut self, leads: Option<u64>, contact: Option<Time>, patience: Span) {
        let term = leads.unwrap_or(0);
        let has_led = term > 0 && term == self.leader.term;
        if let Some((before, now)) = self.clock.contact.zip(contact)
            && !has_led
            && now.since(before) > patience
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
        self.sort_ends();
    }

    fn sort_ends(&mut self) {
        self.leader.order.clear();
        self.leader.shared = shared::Progress::default();
        if self.leader.term > 0 {
            for (lease, end) in &self.ends {
                self.leader.order.insert((*end, *lease));
            }
        }
    }

    /// Whether it leads in this term and has applied all entries of earlier terms. Until then its
    /// times may be too short.
    pub fn counts_for(&self, term: u64) -> bool {
        term > 0 && self.leader.term == term && self.term == term
    }

    // ---------------------------------------------------------------- the log

    /// An entry of this term is about to be applied.
    pub fn enter_term(&mut self, term: u64, store: &Store, now: Time) {
        if term == self.term {
            return;
        }
        let renewed = std::mem::take(&mut self.renewed);
        let all = !self.has_note;
        (self.term, self.has_note) = (term, false);
        if all {
            store.leases().for_each(|lease| self.start(&lease, now));
        } else {
            let leases = renewed.iter().filter_map(|id| store.lease(*id));
            leases.for_each(|lease| self.start(&lease, now));
        }
    }

    /// The store has applied a command, with this answer.
    pub fn applied(&mut self, store: &Store, command: &[u8], answer: &Answer, now: Time) {
        match answer {
            Answer::LeaseGranted { lease, .. } => self.grant(*lease, store, now),
            Answer::LeasesRevoked { .. } => self.revoke(command, store),
            Answer::UnknownSession => self.read_note(command, now),
            Answer::Imported { replaced: true, .. } => self.replace(store, now),
            // A hand-over may have brought some.
            Answer::Imported { .. } => {
                self.grant_all(store, now);
                self.rewind_lease_log();
            }
            // A migration shared one of the leases while their expiry was in the log.
            Answer::Refused(StoreError::Sealed) if self.leader.term > 0 => {
                self.again(Request::revoked_leases(command));
            }
            _ => {}
        }
    }

    fn grant(&mut self, id: i64, store: &Store, now: Time) {
        // A session repeats the answer to a grant, also when the lease is ending or gone.
        if let Some(lease) = store.lease(id)
            && !self.ends.contains_key(&id)
        {
            self.granted.insert(id, store.applied());
            self.start(&lease, now);
        }
    }

    /// The leases of the store are all new, even if they have the ids of earlier ones.
    fn replace(&mut self, store: &Store, now: Time) {
        (self.ends, self.granted, self.renewed) = Default::default();
        // This also rewinds the lease log, since a lease may have ended during the import.
        self.sort_ends();
        self.grant_all(store, now);
    }

    fn grant_all(&mut self, store: &Store, now: Time) {
        for lease in store.leases() {
            self.grant(lease.id, store, now);
        }
    }

    fn revoke(&mut self, command: &[u8], store: &Store) {
        let leases = Request::revoked_leases(command);
        let gone = leases.into_iter().filter(|id| store.lease(*id).is_none());
        for lease in gone {
            if let Some(end) = self.ends.remove(&lease) {
                self.leader.order.remove(&(end, lease));
            }
            self.granted.remove(&lease);
            self.leader.shared.overdue.remove(&lease);
            self.renewed.remove(&lease);
        }
    }

    fn read_note(&mut self, command: &[u8], now: Time) {
        let Some(note) = LeaseNote::decode(command) else {
            return;
        };
        self.has_note = true;
        match note {
            LeaseNote::Renewed(leases) => {
                for lease in leases {
                    self.leader.waiting.remove(&lease);
                    if self.ends.contains_key(&lease) {
                        self.renewed.insert(lease);
                    }
                }
            }
            LeaseNote::TimesLeft { applied, times } => {
                self.leader.times_in_flight -= usize::from(self.counts_for(self.term));
                // The note may predate a renewal in the lease log.
                self.rewind_lease_log();
                for (lease, left) in times {
                    if self.granted.get(&lease).is_some_and(|at| *at <= applied) {
                        self.set_time_left(lease, left, now);
                    }
                }
            }
        }
    }

    fn set_time_left(&mut self, lease: i64, left: u64, now: Time) {
        let end = self.clock.at(now).saturating_add(left);
        // The note is late by its way here, so a count that has missed no renewal may be better.
        if self.renewed.remove(&lease) || self.ends.get(&lease).is_some_and(|own| end < *own) {
            self.end_at(lease, end);
        }
    }

    // ------------------------------------------------------------- the leader

    /// Keeps a lease alive. False: its client has to wait for a commit, and this is to be called
    /// again. Either the end of the lease is in the log, or the others do not know yet that it is
    /// renewed.
    pub fn renew(&mut self, lease: &Lease, now: Time) -> bool {
        let id = lease.id;
        self.reschedule(id);
        let end = self.ends.get(&id);
        if !end.is_some_and(|end| self.leader.order.contains(&(*end, id))) {
            return false;
        }
        self.start(lease, now);
        if self.renewed.contains(&id) {
            return self.leader.times_in_flight == 0;
        }
        if self.leader.waiting.insert(id) {
            self.leader.unnoted.push(lease.id);
        }
        false
    }

    /// The note that the leader has to propose now, if any.
    pub fn due_note(&self) -> Option<LeaseNote> {
        let leader = &self.leader;
        let is_first = leader.term > 0 && !leader.has_proposed_note && !self.ends.is_empty();
        let leases = &leader.unnoted[..leader.unnoted.len().min(IN_NOTE)];
        (is_first || !leases.is_empty()).then(|| LeaseNote::Renewed(leases.to_vec()))
    }

    /// The note before a hand-over. If there are too many leases, it has those that end last.
    pub fn times_left(&self, applied: u64, now: Time) -> Option<LeaseNote> {
        let last = self.leader.order.iter().rev().take(IN_NOTE);
        let now = self.clock.at(now);
        let times = last.map(|(end, lease)| (*lease, end.saturating_sub(now)));
        let times: Vec<(i64, u64)> = times.collect();
        let is_due = self.counts_for(self.term);
        (is_due && !times.is_empty()).then_some(LeaseNote::TimesLeft { applied, times })
    }

    /// One of these two notes is in the log now.
    pub fn proposed(&mut self, note: &LeaseNote) {
        self.leader.has_proposed_note = true;
        match note {
            LeaseNote::Renewed(leases) => drop(self.leader.unnoted.drain(..leases.len())),
            LeaseNote::TimesLeft { .. } => self.leader.times_in_flight += 1,
        }
    }

    /// Whole seconds until a lease ends.
    pub fn seconds_left(&self, lease: i64, now: Time) -> u64 {
        let end = self.ends.get(&lease);
        end.map_or(0, |end| end.saturating_sub(self.clock.at(now)) / 1_000_000)
    }

    /// Leases whose time is over. From now on they cannot be kept alive.
    pub fn over(&mut self, now: Time) -> Vec<i64> {
        let mut over = Vec::new();
        while self.counts_for(self.term)
            && over.len() < AT_ONCE
            && let Some((end, lease)) = self.leader.order.first().copied()
            && end <= self.clock.at(now)
        {
            self.leader.order.remove(&(end, lease));
            over.push(lease);
        }
        over
    }

    /// Records that the leader has proposed a client's revocation at `index`.
    pub fn revoking(&mut self, lease: i64, index: u64) {
        self.leader.revoking.insert(lease, index);
    }

    /// The expired leases that the leader may revoke now.
    ///
    /// A lease with an unapplied revocation has to wait. A new grant of its id may follow that entry,
    /// and an expiry appended after both would revoke the new lease.
    pub fn take_expired(&mut self, applied: u64, now: Time) -> Vec<i64> {
        self.leader.revoking.retain(|_, index| *index > applied);
        let over = self.over(now).into_iter();
        let (deferred, expired) = over.partition(|id| self.leader.revoking.contains_key(id));
        self.leader.deferred.clone_from(&deferred);
        self.again(deferred);
        expired
    }

    /// Whether the expiry of a lease waits for a revocation. Further revocations must not be proposed
    /// meanwhile: if the store kept rejecting them, the lease would never expire.
    pub fn is_deferred(&self, lease: i64) -> bool {
        self.leader.deferred.contains(&lease)
    }

    /// The end of these leases could not be put into the log: it is due again.
    pub fn again(&mut self, leases: Vec<i64>) {
        for lease in leases {
            if let Some(end) = self.ends.get(&lease) {
                self.leader.order.insert((*end, lease));
            }
        }
    }

    /// Counts from the beginning.
    fn start(&mut self, lease: &Lease, now: Time) {
        self.reschedule(lease.id);
        let micros = lease.seconds.saturating_mul(1_000_000);
        let end = self.clock.at(now).saturating_add(micros);
        self.end_at(lease.id, end);
    }

    fn end_at(&mut self, lease: i64, end: u64) {
        let is_ordered = match self.ends.insert(lease, end) {
            Some(before) => self.leader.order.remove(&(before, lease)),
            None => self.leader.term > 0,
        };
        if is_ordered {
            self.leader.order.insert((end, lease));
        }
    }
}

#[cfg(test)]
mod tests;
