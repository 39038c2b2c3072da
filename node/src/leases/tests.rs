//! Deadlines on a single member, for lease 7 with a TTL of ten seconds. Times are in seconds.

use super::*;
use raftwerk_kv::{Command, LeaseStep, Request, SharedLease};

const LEASE: Lease = Lease::new(7, 10);

#[derive(Default)]
struct Member {
    deadlines: LeaseDeadlines,
    store: Store,
}

fn at(seconds: u64) -> Time {
    Time(seconds * 1_000_000)
}

fn grant() -> Request {
    let lease = LEASE.id;
    let seconds = LEASE.seconds;
    Request::from(Command::GrantLease { lease, seconds })
}

fn renewed(leases: &[i64]) -> Vec<u8> {
    LeaseCheckpoint::Renewed(leases.to_vec()).encode()
}

impl Member {
    /// A follower in term 1 that applied the grant at time 0.
    fn new() -> Member {
        let mut member = Member::default();
        member
            .deadlines
            .tick(None, Some(at(0)), Span::millis(8_000));
        member.deadlines.enter_term(1, &member.store, at(0));
        member.apply(&grant().encode(), 0);
        member
    }

    fn apply(&mut self, entry: &[u8], now: u64) {
        let result = self.store.apply(self.store.applied() + 1, 0, entry);
        self.deadlines
            .on_applied(&self.store, entry, &result, at(now));
    }

    fn commit(&mut self, checkpoint: Option<LeaseCheckpoint>, now: u64) {
        let checkpoint = checkpoint.unwrap();
        self.deadlines.on_proposed(&checkpoint);
        self.apply(&checkpoint.encode(), now);
    }

    /// Becomes leader of `term`. Returns the lease's remaining TTL.
    fn lead(&mut self, term: u64, now: u64) -> u64 {
        let deadlines = &mut self.deadlines;
        deadlines.tick(Some(term), Some(at(now)), Span::millis(8_000));
        assert!(
            deadlines.pop_expired(Time::NEVER).is_empty(),
            "earlier terms are not applied yet"
        );
        deadlines.enter_term(term, &self.store, at(now));
        self.commit(self.deadlines.pending_checkpoint(), now);
        assert_eq!(self.deadlines.pending_checkpoint(), None);
        self.deadlines.seconds_left(LEASE.id, at(now))
    }
}

/// The lease was granted at second 0 for ten seconds and never renewed, so elections at seconds 3
/// and 9 do not extend it.
#[test]
fn new_leader_keeps_deadlines() {
    let mut member = Member::new();
    member.apply(&renewed(&[]), 0);
    assert!(
        member.deadlines.pop_expired(Time::NEVER).is_empty(),
        "a follower expires nothing"
    );
    assert_eq!((member.lead(2, 3), member.lead(3, 9)), (7, 1));
    assert!(member.deadlines.pop_expired(Time(at(10).0 - 1)).is_empty());
    assert_eq!(member.deadlines.pop_expired(at(10)), [7]);
    assert!(!member.deadlines.renew(&LEASE, at(10)), "too late");
    member.deadlines.requeue(vec![7]);
    assert_eq!(member.deadlines.pop_expired(at(10)), [7]);
}

/// `lead(term, now)` returns the remaining TTL, in seconds out of ten.
#[test]
fn renewed_lease_restarts_once() {
    let mut member = Member::new();
    member.apply(&renewed(&[7]), 1);
    assert_eq!((member.lead(2, 3), member.lead(3, 9)), (10, 4));
}

/// Term 1 logged no checkpoint, so its leader may have renewed any lease. The leader of term 2,
/// elected at second 3, must therefore grant the full ten seconds again.
#[test]
fn term_without_checkpoint_restarts_all_leases() {
    assert_eq!(Member::new().lead(2, 3), 10);
}

/// Six seconds remain at the election at second 4. There is no leader contact from then until the
/// election at second 100, so six seconds still remain.
#[test]
fn time_without_a_leader_does_not_count() {
    let mut member = Member::new();
    member.apply(&renewed(&[]), 0);
    assert_eq!((member.lead(2, 4), member.lead(3, 100)), (6, 6));
}

#[test]
fn only_the_first_renewal_of_a_term_waits_for_the_log() {
    let mut member = Member::new();
    member.lead(2, 0);
    assert!(!member.deadlines.renew(&LEASE, at(1)));
    assert!(!member.deadlines.renew(&LEASE, at(1)));
    let checkpoint = member.deadlines.pending_checkpoint();
    assert_eq!(checkpoint, Some(LeaseCheckpoint::Renewed(vec![7])));
    member.commit(checkpoint, 1);
    assert!(member.deadlines.renew(&LEASE, at(5)));
    assert_eq!(member.deadlines.pending_checkpoint(), None);
    assert_eq!(member.deadlines.seconds_left(7, at(6)), 9);
}

/// A TTL checkpoint would hide a later renewal from the next leader, so that renewal is
/// acknowledged only after a new `Renewed` checkpoint. Lease 7 has a TTL of ten seconds.
#[test]
fn renewal_after_ttl_checkpoint_waits_for_commit() {
    let mut member = Member::new();
    member.lead(2, 0);
    member.commit(Some(LeaseCheckpoint::Renewed(Vec::new())), 0);
    member.apply(&renewed(&[7]), 0);
    let times = member.deadlines.ttl_checkpoint(4, at(2)).unwrap();
    member.deadlines.on_proposed(&times);
    assert!(!member.deadlines.renew(&LEASE, at(3)));
    member.apply(&times.encode(), 3);
    assert!(!member.deadlines.renew(&LEASE, at(3)));
    member.commit(member.deadlines.pending_checkpoint(), 3);
    assert!(member.deadlines.renew(&LEASE, at(3)));
}

#[test]
fn snapshot_restarts_ttl_unless_checkpointed() {
    // The checkpoint says that three seconds remain, and is applied at second 4. Each case has the
    // checkpoint's applied index and the TTL that remains at second 5. With index 0 the checkpoint
    // predates the grant, so it describes an earlier lease with this ID and is ignored.
    for (applied, remaining) in [(1, 2), (0, 10)] {
        let mut member = Member::new();
        member.deadlines.load(&member.store, LogId::new(1, 1));
        let times = vec![(7, at(3).0)];
        member.apply(
            &LeaseCheckpoint::RemainingTtls { applied, times }.encode(),
            4,
        );
        assert_eq!(member.lead(2, 5), remaining);
    }
}

/// The client retries its grant in session 1 after the leader has begun to expire the lease. The
/// store returns the cached result, which must not make the lease renewable again.
#[test]
fn a_repeated_grant_does_not_revive_a_lease_whose_end_is_proposed() {
    let mut member = Member::default();
    member.apply(&Request::from(Command::OpenSession).encode(), 0);
    let grant = Request::tagged(1, 1, grant().command).encode();
    member.apply(&grant, 0);
    member.lead(2, 0);
    member.apply(&renewed(&[7]), 0);
    assert_eq!(member.deadlines.pop_expired(at(10)), [7]);
    member.apply(&grant, 10);
    assert!(!member.deadlines.renew(&LEASE, at(10)));
}

#[test]
fn revoked_lease_leaves_no_state() {
    let mut member = Member::new();
    member.lead(2, 0);
    member.apply(&renewed(&[7]), 0);
    let leases = vec![7];
    member.apply(&Request::from(Command::RevokeLeases { leases }).encode(), 1);
    let deadlines = &member.deadlines;
    assert!(
        deadlines.deadlines.is_empty()
            && deadlines.grant_indexes.is_empty()
            && deadlines.renewed.is_empty()
    );
    assert!(deadlines.leader.by_deadline.is_empty());
}

/// A leader that loads a snapshot at second 5 gives the lease its full ten seconds from then on.
#[test]
fn snapshot_resets_leader_deadlines() {
    let mut member = Member::new();
    let election_timeout = Span::millis(8_000);
    member
        .deadlines
        .tick(Some(2), Some(at(5)), election_timeout);
    member.deadlines.load(&member.store, LogId::new(1, 1));
    assert_eq!(member.lead(2, 5), 10);
    assert!(member.deadlines.pop_expired(at(14)).is_empty());
    assert_eq!(member.deadlines.pop_expired(at(15)), [7]);
}

/// An expiry reports how far the leader has read the lease log (`seen`). An import resets that.
#[test]
fn an_import_rereads_the_lease_log() {
    let mut member = Member::new();
    member.lead(2, 0);
    let end = Request::from(Command::SharedLeases {
        step: LeaseStep::Expire { seen: 0 },
        leases: vec![SharedLease { id: 8, mark: 1 }],
    });
    member.apply(&end.encode(), 1);
    let deadlines = &mut member.deadlines;
    let store = &member.store;
    deadlines.follow_lease_log(store.lease_log().unwrap(), store, at(1));
    // Marks the lease as overdue, and returns the step with which the leader would expire it.
    let expiry_step = |deadlines: &mut LeaseDeadlines| {
        deadlines.leader.shared.overdue.insert(LEASE.id);
        match deadlines.shared_expiry(store) {
            Some(Command::SharedLeases { step, .. }) => step,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(expiry_step(deadlines), LeaseStep::Expire { seen: 1 });
    // The import may contain lease 8, whose end this leader has already skipped.
    deadlines.reset_after_import(store, at(2));
    assert_eq!(expiry_step(deadlines), LeaseStep::Expire { seen: 0 });
}
