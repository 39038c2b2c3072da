//! Renewal and expiry of lease 7, which has a TTL of ten seconds.

use super::*;

impl Harness {
    /// Renews lease 7 after its expiry has been proposed.
    fn renew_late(&mut self) {
        self.now = self.now + Span::millis(10_000);
        self.drain();
        self.request(read(ReadSubject::Renewal(7)));
        self.drain();
        assert_eq!(self.serve(), None, "the expiry is not committed yet");
        assert_eq!(self.replica.waiting_renewals.len(), 1);
    }
}

#[test]
fn lease_expires_one_ttl_after_last_renewal() {
    let mut harness = Harness::with_lease();
    for _ in 0..3 {
        harness.now = harness.now + Span::millis(9_000);
        // The first renewal of a term is acknowledged only after a log entry has recorded it.
        let reply = harness
            .call(read(ReadSubject::Renewal(7)))
            .or_else(|| harness.run());
        assert!(is_permitted(&reply));
        assert_eq!(harness.replica.seconds_left(7, harness.now), 10);
    }
    harness.now = harness.now + Span::millis(10_000);
    assert_eq!(harness.run(), None);
    assert_eq!(harness.replica.store().lease(7), None);
}

/// The old lease expires while its revocation and a new grant of the same ID are in the log.
#[test]
fn an_expiry_does_not_revoke_a_new_lease_with_the_same_id() {
    let mut harness = Harness::with_lease();
    let lease = 7;
    let seconds = 10;
    let leases = vec![lease];
    harness.request(ReplicaRequest::Write(encoded(Command::RevokeLeases {
        leases,
    })));
    harness.request(ReplicaRequest::Write(encoded(Command::GrantLease {
        lease,
        seconds,
    })));
    // The new lease survives the old lease's deadline, and expires ten seconds later.
    for is_alive in [true, false] {
        harness.now = harness.now + Span::millis(10_000);
        // One run may only propose the expiry, which the next run then applies.
        harness.run();
        harness.run();
        assert_eq!(harness.replica.store().lease(7).is_some(), is_alive);
    }
}

#[test]
fn a_lease_still_expires_after_a_rejected_revocation() {
    let mut harness = Harness::with_lease();
    let revoke = Command::RevokeLeases { leases: vec![7] };
    // Session 99 does not exist, so the store rejects this revocation.
    let unknown_session = raftwerk_kv::Request::tagged(99, 1, revoke);
    harness.request(ReplicaRequest::Write(unknown_session.encode().into()));
    harness.now = harness.now + Span::millis(10_000);
    // The first run applies the rejected revocation, and the second one the expiry.
    for is_alive in [true, false] {
        harness.run();
        assert_eq!(harness.replica.store().lease(7).is_some(), is_alive);
    }
}

#[test]
fn continuous_rejected_revocations_do_not_defer_an_expiry() {
    let mut harness = Harness::with_lease();
    let revoke = Command::RevokeLeases { leases: vec![7] };
    // Session 99 does not exist, so the store rejects this revocation each time.
    let entry = raftwerk_kv::Request::tagged(99, 1, revoke).encode();
    harness.now = harness.now + Span::millis(10_000);
    for _ in 0..3 {
        harness.request(ReplicaRequest::Write(entry.clone().into()));
        harness.sync();
        let to = harness.replica.applicable();
        harness.replica.apply(harness.now, to, &mut harness.host);
    }
    assert_eq!(harness.replica.store().lease(7), None);
}

/// The leader confirms a read, and steps down before serving it. That is safe for a read of the
/// store, but only the current leader may renew a lease or report its TTL.
#[test]
fn deposed_leader_serves_no_lease_reads() {
    for subject in [
        ReadSubject::Renewal(7),
        ReadSubject::LeaseTtls,
        ReadSubject::Store,
    ] {
        let mut harness = Harness::with_lease();
        harness.request(read(subject));
        harness.drain();
        harness.step_down();
        let reply = harness.serve();
        assert_eq!(is_permitted(&reply), subject == ReadSubject::Store);
        assert_eq!(reply == Some(LEADER_LOST), subject != ReadSubject::Store);
    }
}

/// A renewal is a read. Its permit arrives only after the expiry is applied, so the caller reads
/// that the lease is gone.
#[test]
fn late_renewal_waits_for_expiry_to_commit() {
    let mut harness = Harness::with_lease();
    harness.renew_late();
    assert!(is_permitted(&harness.run()));
    assert_eq!(harness.replica.store().lease(7), None);
}

#[test]
fn a_late_renewal_is_retried_if_the_leader_steps_down_first() {
    let mut harness = Harness::with_lease();
    harness.renew_late();
    harness.step_down();
    assert_eq!(harness.serve(), Some(LEADER_LOST));
}

#[test]
fn a_late_renewal_of_a_caller_that_is_gone_is_dropped() {
    let mut harness = Harness::with_lease();
    harness.renew_late();
    harness.replica.drop_abandoned(|()| true);
    assert_eq!(harness.run(), None);
}

#[test]
fn pause_of_the_leader_does_not_count_against_a_ttl() {
    let mut harness = Harness::with_lease();
    let pause = Span::millis(60_000);
    harness.now = harness.now + Span::millis(4_000) + pause;
    let resumed = ReplicaInput::Resumed(pause);
    harness.replica.input(harness.now, resumed);
    harness.run();
    assert_eq!(harness.replica.seconds_left(7, harness.now), 6);
    harness.now = harness.now + Span::millis(6_000);
    harness.run();
    assert_eq!(harness.replica.store().lease(7), None);
}

#[test]
fn short_stops_of_the_leader_hardly_stretch_a_ttl() {
    for (pause, lifetime) in [(250, 10_200), (450, 11_500), (700, 17_250)] {
        let mut harness = Harness::with_lease();
        let granted_at = harness.now;
        while harness.replica.store().lease(7).is_some() {
            harness.now = harness.now + Span::millis(pause + 50);
            let resumed = ReplicaInput::Resumed(Span::millis(pause));
            harness.replica.input(harness.now, resumed);
            harness.run();
        }
        assert_eq!(harness.now.since(granted_at), Span::millis(lifetime));
    }
}

/// The renewal arrives in time, but is confirmed only after the deadline.
#[test]
fn lease_does_not_expire_while_its_renewal_awaits_confirmation() {
    let mut harness = Harness::with_lease();
    harness.replica.raft.set_adaptive_timeouts(true);
    harness.now = harness.now + Span::millis(9_000);
    harness.request(read(ReadSubject::Renewal(7)));
    harness.now = harness.now + Span::millis(2_000);
    assert!(is_permitted(&harness.run().or_else(|| harness.run())));
    assert_eq!(harness.replica.seconds_left(7, harness.now), 10);
}

#[test]
fn many_waiting_renewals_are_retried_in_steps() {
    let mut harness = Harness::with_lease();
    harness.renew_late();
    let replica = &mut harness.replica;
    let renewal = replica.waiting_renewals[0];
    let count = 2 * crate::leases::MAX_LEASES_PER_STEP + 1;
    replica.waiting_renewals = vec![renewal; count];
    let now = harness.now + Span::millis(50);
    for is_finished in [false, false, true] {
        replica.retry_waiting_renewals(now);
        assert_eq!(replica.deadline() > Time(0), is_finished);
        assert_eq!(replica.waiting_renewals.len(), count);
    }
}
