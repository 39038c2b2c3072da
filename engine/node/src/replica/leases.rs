//! The leader's lease entries: expiries and checkpoints (see [`crate::leases`]). They are proposed
//! even if the disk is full, because they free space.

use super::Replica;
use crate::host::{Accepted, Host};
use crate::request::ReadSubject;
use crate::waiting::RequestState;
use raftwerk_core::Time;
use raftwerk_core::trace::Role;
use raftwerk_kv::{Command, LeaseCheckpoint, LeaseLog, LeaseStep, Request};
use std::collections::BTreeSet;

impl<C> Replica<C> {
    /// Updates the lease clock with this member's role and last leader contact.
    pub(super) fn tick_leases(&mut self, now: Time) {
        let view = self.raft.view();
        let leader_term = (view.role() == Role::Leader).then_some(view.term().0);
        let contact = leader_term.map(|_| now).or(view.leader_heard());
        let election_timeout = view.config().timing.election_min;
        self.leases.tick(leader_term, contact, election_timeout);
        // For detecting outages, a leader counts only the last time that it heard from a quorum,
        // which is when its CheckQuorum timer was set. Without a quorum it cannot renew leases, and
        // its expiries would commit only after the outage.
        let contact = view.check_quorum().map(|timer| timer.set).or(contact);
        self.leases
            .availability
            .update(now, contact, election_timeout);
    }

    /// Proposes the revocation of expired leases. If the entry is lost, the next leader expires
    /// them.
    pub(super) fn expire_leases(&mut self, now: Time, host: &mut impl Host) {
        let Some(cutoff) = self.expiry_cutoff(now) else {
            return;
        };
        let mut leases = self.leases.take_revocable(self.applied.0, cutoff);
        self.spare_renewing_leases(&mut leases);
        self.leases.defer_shared_to_main(&mut leases, &self.store);
        if leases.is_empty() {
            return;
        }
        let revoke = Command::RevokeLeases {
            leases: leases.clone(),
        };
        if !self.propose_internal(now, Request::from(revoke).encode(), Accepted::Leases, host) {
            self.leases.requeue(leases);
        }
    }

    /// Takes the leases whose renewal waits for a quorum out of `expired`. With adaptive timeouts, a
    /// leader outlasts a long transmission that delays this confirmation.
    fn spare_renewing_leases(&mut self, expired: &mut Vec<i64>) {
        if expired.is_empty() || !self.raft.view().has_adaptive_timeouts() {
            return;
        }
        let renewal = |(_, _, state): (_, _, &RequestState)| match *state {
            RequestState::Reading(ReadSubject::Renewal(lease))
            | RequestState::Confirmed {
                subject: ReadSubject::Renewal(lease),
                ..
            } => Some(lease),
            _ => None,
        };
        let renewing = BTreeSet::from_iter(self.waiting.iter().filter_map(renewal));
        let spared = expired.extract_if(.., |lease| renewing.contains(lease));
        self.leases.requeue(spared.collect());
    }

    /// The time up to which leases may expire now, or `None` if expiry has to wait for the store.
    ///
    /// A renewal is served only after the entries that were committed when it arrived. If the store
    /// lags, a timely renewal may thus still be queued at its lease's deadline. So the leader notes
    /// the time and the commit index in `expiry_check`, and expires leases up to that time once
    /// that index is applied. It does not wait for later entries, because a busy store may never
    /// catch up completely.
    fn expiry_cutoff(&mut self, now: Time) -> Option<Time> {
        let commit = self.raft.view().commit();
        let completed_check = self
            .expiry_check
            .take_if(|(_, commit_then)| *commit_then <= self.applied);
        if commit <= self.applied {
            return Some(now);
        }
        self.expiry_check.get_or_insert((now, commit));
        completed_check.map(|(time, _)| time)
    }

    /// Gives this group's copies of shared leases a full TTL after an outage of `main`.
    pub(crate) fn extend_shared_leases(&mut self, outage_end: Time) {
        self.leases.extend_after_outage(outage_end, &self.store);
    }

    /// Applies the renewals and ends of shared leases, which `main` records in `log`, to this
    /// group's copies of those leases. Proposes to delete (release) the copies of the ended leases.
    pub(crate) fn follow_lease_log(&mut self, now: Time, log: &LeaseLog, host: &mut impl Host) {
        let leases = self.leases.follow_lease_log(log, &self.store, now);
        if leases.is_empty() {
            return;
        }
        let step = LeaseStep::Release;
        let release = Request::from(Command::SharedLeases { step, leases });
        if !self.propose_internal(now, release.encode(), Accepted::Leases, host) {
            // The records of these ends have been consumed. Read them again, to retry.
            self.leases.rewind_lease_log();
        }
    }

    /// Proposes a checkpoint, if one is due: a log entry that lists leases which this leader
    /// renews, so that the next leader restarts their TTLs.
    pub(super) fn checkpoint_renewals(&mut self, now: Time, host: &mut impl Host) {
        self.propose_checkpoint(now, self.leases.pending_checkpoint(), host);
    }

    /// Logs each lease's remaining TTL, before leadership is transferred.
    pub(super) fn checkpoint_ttls(&mut self, now: Time, host: &mut impl Host) {
        self.propose_checkpoint(now, self.leases.ttl_checkpoint(self.applied.0, now), host);
    }

    fn propose_checkpoint(
        &mut self,
        now: Time,
        checkpoint: Option<LeaseCheckpoint>,
        host: &mut impl Host,
    ) {
        if let Some(checkpoint) = checkpoint
            && self.propose_internal(now, checkpoint.encode(), Accepted::Leases, host)
        {
            self.leases.on_proposed(&checkpoint);
        }
    }
}
