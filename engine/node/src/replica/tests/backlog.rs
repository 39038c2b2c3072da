//! Leases at a leader whose store lags behind its log.

use super::*;
use raftwerk_kv::LeaseCheckpoint;
use raftwerk_wire::ids::ReplicaId;
use std::assert_matches;

const TRANSFER: ReplicaRequest = ReplicaRequest::Admin(AdminRequest::Transfer(Some(ReplicaId(1))));

impl Harness {
    /// A leader with lease 7 and one committed write that it has not applied.
    fn with_backlog() -> Harness {
        let mut harness = Harness::with_lease();
        harness.request(put());
        harness.sync();
        harness
    }

    /// The applied index in the last log entry, if that entry holds the remaining TTLs.
    fn ttls_logged_at(&self) -> Option<Index> {
        let raft = self.replica.raft();
        let last = raft.view().last().index;
        let EntryBody::Command(command) = &raft.entries(last, last).next()?.body else {
            return None;
        };
        match LeaseCheckpoint::decode(command)? {
            LeaseCheckpoint::RemainingTtls { applied, .. } => Some(Index(applied)),
            LeaseCheckpoint::Renewed(_) => None,
        }
    }
}

/// While the store executes a command in the background, entries still commit. Lease 7 (TTL 10 s)
/// expires only after the store has caught up.
#[test]
fn a_large_command_delays_expiry_but_not_commits() {
    let mut harness = Harness::with_lease();
    let applied = harness.replica.applied();
    harness.host.is_executing = true;
    assert_eq!(harness.call(put()), None);
    harness.now = harness.now + Span::millis(10_000);
    assert_eq!(harness.call(put()), None);
    assert_eq!(harness.replica.applied(), applied);
    assert_eq!(harness.replica.raft().view().commit().0, applied.0 + 2);
    harness.host.is_executing = false;
    assert!(is_applied(&harness.run()));
    assert_eq!(harness.replica.store().revision(), 3);
    harness.run();
    assert_eq!(harness.replica.store().lease(7), None);
}

/// Each second adds one write and applies only one entry, so the backlog never empties.
#[test]
fn a_lease_expires_although_the_store_never_catches_up() {
    let mut harness = Harness::with_backlog();
    for second in 1..=20 {
        harness.now = harness.now + Span::millis(1_000);
        harness.request(put());
        harness.sync();
        harness.host.budget = Some(ApplyBudget::new(1));
        let to = harness.replica.applicable();
        harness.replica.apply(harness.now, to, &mut harness.host);
        assert!(harness.replica.applied() < to);
        assert!(second >= 10 || harness.replica.store().lease(7).is_some());
    }
    assert_eq!(harness.replica.store().lease(7), None);
}

/// Before a leadership transfer, the leader logs its leases' remaining TTLs. It knows them only
/// once it has applied everything that was committed.
#[test]
fn a_transfer_waits_for_the_committed_entries() {
    let mut harness = Harness::with_backlog();
    let commit = harness.replica.raft().view().commit();
    harness.request(TRANSFER);
    harness.sync();
    assert_eq!(harness.serve(), None);
    harness.request(TRANSFER);
    let rejection = AdminOutcome::Rejected(Refusal::Transferring);
    assert_eq!(harness.serve(), Some(Reply::Admin(rejection)));
    assert!(is_applied(&harness.run()));
    assert_matches!(
        harness.run(),
        Some(Reply::Admin(AdminOutcome::Completed(_)))
    );
    assert_eq!(harness.ttls_logged_at(), Some(commit));
}

/// A new leader knows the remaining TTLs only once it has applied an entry of its own term.
#[test]
fn a_transfer_waits_for_the_first_entry_of_the_term() {
    let mut harness = Harness::with_lease();
    harness.step_down();
    harness.run();
    harness
        .replica
        .input(harness.now, ReplicaInput::Fire(Timer::Election));
    // Sync one write at a time, to stop as soon as the election is won. Everything committed is
    // applied then, but the new term's first entry is not committed yet.
    while harness.replica.raft().view().role() != Role::Leader {
        harness.drain();
        let seq = harness.unsynced.take().unwrap();
        harness
            .replica
            .input(harness.now, ReplicaInput::Persisted(seq));
    }
    assert_eq!(
        harness.replica.applied(),
        harness.replica.raft().view().commit()
    );
    assert_matches!(
        harness.call(TRANSFER),
        Some(Reply::Admin(AdminOutcome::Completed(_)))
    );
    harness.run();
    assert!(harness.ttls_logged_at().is_some());
}

#[test]
fn a_waiting_transfer_is_rejected_when_the_leader_steps_down() {
    let mut harness = Harness::with_backlog();
    harness.request(TRANSFER);
    harness.step_down();
    assert_matches!(
        harness.serve(),
        Some(Reply::Admin(AdminOutcome::Rejected(
            Refusal::NotLeader { .. }
        )))
    );
}

#[test]
fn an_abandoned_transfer_never_starts() {
    let mut harness = Harness::with_backlog();
    harness.request(TRANSFER);
    harness.replica.drop_abandoned(|()| true);
    // The only reply is for the backlog's write.
    assert!(is_applied(&harness.run()));
    assert_eq!((harness.run(), harness.ttls_logged_at()), (None, None));
}

#[test]
fn a_stalled_store_delays_a_transfer_by_one_second() {
    let mut harness = Harness::with_backlog();
    harness.host.is_executing = true;
    assert_eq!(harness.call(TRANSFER), None);
    harness.now = harness.now + Span::millis(1_000);
    assert_matches!(
        harness.run(),
        Some(Reply::Admin(AdminOutcome::Completed(_)))
    );
}

/// The renewal arrives at second 9 of a 10-second TTL, but the store reaches it only at second 11.
#[test]
fn a_timely_renewal_behind_the_backlog_keeps_its_lease() {
    let mut harness = Harness::with_backlog();
    let backlog_end = harness.replica.applicable();
    harness.now = harness.now + Span::millis(9_000);
    harness.request(put());
    harness.sync();
    harness.request(read(ReadSubject::Renewal(7)));
    harness.sync();
    // The deadline passes. The store applies its old backlog, but not yet the put that the renewal
    // waits for.
    harness.now = harness.now + Span::millis(2_000);
    harness
        .replica
        .apply(harness.now, backlog_end, &mut harness.host);
    harness.sync();
    let to = harness.replica.applicable();
    harness.replica.apply(harness.now, to, &mut harness.host);
    harness.serve();
    while harness.run().is_some() {}
    assert_eq!(harness.replica.seconds_left(7, harness.now), 10);
}
