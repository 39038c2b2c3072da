//! Deadlines on a single member, for lease 7 with a TTL of ten seconds. Times are in seconds.

use super::*;
use raftwerk_core::Term;
use raftwerk_kv::{Command, Copies, ImportStep, LeaseStep, Request, SharedLease};

const LEASE: Lease = Lease::new(7, 10);
const ELECTION_TIMEOUT: Span = Span::millis(8_000);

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

/// The log entry in which a leader announces that it may renew these leases.
fn checkpoint_renewing(leases: &[i64]) -> Vec<u8> {
    LeaseCheckpoint::Renewed(leases.to_vec()).encode()
}

impl Member {
    /// A follower in term 1 that applied the grant at time 0.
    fn new() -> Member {
        let mut member = Member::default();
        member.deadlines.tick(None, Some(at(0)), ELECTION_TIMEOUT);
        member.deadlines.enter_term(1, &member.store, at(0));
        member.apply(&grant().encode(), at(0));
        member
    }

    fn apply(&mut self, entry: &[u8], now: Time) {
        let result = self.store.apply(self.store.applied() + 1, 0, entry);
        self.deadlines.on_applied(&self.store, entry, &result, now);
    }

    fn commit(&mut self, checkpoint: Option<LeaseCheckpoint>, now: Time) {
        let checkpoint = checkpoint.unwrap();
        self.deadlines.on_proposed(&checkpoint);
        self.apply(&checkpoint.encode(), now);
    }

    /// Makes this member the leader of `term`, and commits the term's first checkpoint.
    fn elect(&mut self, Term(term): Term, now: Time) {
        let deadlines = &mut self.deadlines;
        deadlines.tick(Some(term), Some(now), ELECTION_TIMEOUT);
        assert!(
            deadlines.pop_expired(Time::NEVER).is_empty(),
            "earlier terms are not applied yet"
        );
        deadlines.enter_term(term, &self.store, now);
        self.commit(self.deadlines.pending_checkpoint(), now);
        assert_eq!(self.deadlines.pending_checkpoint(), None);
    }

    /// Elects this member, and returns the seconds that the lease then has left.
    fn ttl_after_election(&mut self, term: Term, now: Time) -> u64 {
        self.elect(term, now);
        self.deadlines.seconds_left(LEASE.id, &self.store, now)
    }
}

/// The lease was granted at second 0 for ten seconds and never renewed, so elections at seconds 3
/// and 9 do not extend it.
#[test]
fn new_leader_keeps_deadlines() {
    let mut member = Member::new();
    member.apply(&checkpoint_renewing(&[]), at(0));
    assert!(
        member.deadlines.pop_expired(Time::NEVER).is_empty(),
        "a follower expires nothing"
    );
    assert_eq!(member.ttl_after_election(Term(2), at(3)), 7);
    assert_eq!(member.ttl_after_election(Term(3), at(9)), 1);
    assert!(member.deadlines.pop_expired(Time(at(10).0 - 1)).is_empty());
    assert_eq!(member.deadlines.pop_expired(at(10)), [7]);
    assert!(!member.deadlines.renew(&LEASE, at(10)), "too late");
    member.deadlines.requeue(vec![7]);
    assert_eq!(member.deadlines.pop_expired(at(10)), [7]);
}

/// The leader of term 1 has renewed the lease, so the next leader restarts its TTL of ten seconds.
/// Nobody renews it in term 2, so the leader of term 3 keeps the deadline.
#[test]
fn renewed_lease_restarts_once() {
    let mut member = Member::new();
    member.apply(&checkpoint_renewing(&[7]), at(1));
    assert_eq!(member.ttl_after_election(Term(2), at(3)), 10);
    assert_eq!(member.ttl_after_election(Term(3), at(9)), 4);
}

/// Term 1 logged no checkpoint, so its leader may have renewed any lease. The leader of term 2,
/// elected at second 3, must therefore grant the full ten seconds again.
#[test]
fn term_without_checkpoint_restarts_all_leases() {
    assert_eq!(Member::new().ttl_after_election(Term(2), at(3)), 10);
}

/// Six seconds remain at the election at second 4. There is no leader contact from then until the
/// election at second 100, so six seconds still remain.
#[test]
fn time_without_a_leader_does_not_count() {
    let mut member = Member::new();
    member.apply(&checkpoint_renewing(&[]), at(0));
    assert_eq!(member.ttl_after_election(Term(2), at(4)), 6);
    assert_eq!(member.ttl_after_election(Term(3), at(100)), 6);
}

#[test]
fn only_the_first_renewal_of_a_term_waits_for_the_log() {
    let mut member = Member::new();
    member.elect(Term(2), at(0));
    assert!(!member.deadlines.renew(&LEASE, at(1)));
    assert!(!member.deadlines.renew(&LEASE, at(1)));
    let checkpoint = member.deadlines.pending_checkpoint();
    assert_eq!(checkpoint, Some(LeaseCheckpoint::Renewed(vec![7])));
    member.commit(checkpoint, at(1));
    assert!(member.deadlines.renew(&LEASE, at(5)));
    assert_eq!(member.deadlines.pending_checkpoint(), None);
    assert_eq!(member.deadlines.seconds_left(7, &member.store, at(6)), 9);
}

/// The leader has logged the remaining TTLs for its successor, and a renewal then arrives. The
/// successor would use the logged TTL, so the renewal is acknowledged only after a later checkpoint
/// lists the lease as renewed.
#[test]
fn renewal_after_ttl_checkpoint_waits_for_commit() {
    let mut member = Member::new();
    member.elect(Term(2), at(0));
    member.commit(Some(LeaseCheckpoint::Renewed(Vec::new())), at(0));
    member.apply(&checkpoint_renewing(&[7]), at(0));
    let applied_index = 4;
    let ttls = member
        .deadlines
        .ttl_checkpoint(applied_index, at(2))
        .unwrap();
    member.deadlines.on_proposed(&ttls);
    assert!(!member.deadlines.renew(&LEASE, at(3)));
    member.apply(&ttls.encode(), at(3));
    assert!(!member.deadlines.renew(&LEASE, at(3)));
    member.commit(member.deadlines.pending_checkpoint(), at(3));
    assert!(member.deadlines.renew(&LEASE, at(3)));
}

#[test]
fn snapshot_restarts_ttl_unless_checkpointed() {
    // The member loads a snapshot at index 1. At second 4 it applies a checkpoint which says that
    // the lease has three seconds left, and at second 5 it is elected. Each case has the index at
    // which the checkpoint was measured, and the resulting TTL. A checkpoint from index 0 predates
    // the snapshot, so it may describe an earlier lease with this ID and is ignored.
    for (applied, remaining) in [(1, 2), (0, 10)] {
        let mut member = Member::new();
        member.deadlines.load(LogId::new(1, 1));
        member.deadlines.enter_term(1, &member.store, at(0));
        let times = vec![(7, at(3).0)];
        member.apply(
            &LeaseCheckpoint::RemainingTtls { applied, times }.encode(),
            at(4),
        );
        assert_eq!(member.ttl_after_election(Term(2), at(5)), remaining);
    }
}

/// The client retries its grant in session 1 after the leader has begun to expire the lease. The
/// store returns the cached result, which must not make the lease renewable again.
#[test]
fn a_repeated_grant_does_not_revive_a_lease_whose_end_is_proposed() {
    let mut member = Member::default();
    member.apply(&Request::from(Command::OpenSession).encode(), at(0));
    let grant = Request::tagged(1, 1, grant().command).encode();
    member.apply(&grant, at(0));
    member.elect(Term(2), at(0));
    member.apply(&checkpoint_renewing(&[7]), at(0));
    assert_eq!(member.deadlines.pop_expired(at(10)), [7]);
    member.apply(&grant, at(10));
    assert!(!member.deadlines.renew(&LEASE, at(10)));
}

#[test]
fn revoked_lease_leaves_no_state() {
    let mut member = Member::new();
    member.elect(Term(2), at(0));
    member.apply(&checkpoint_renewing(&[7]), at(0));
    let leases = vec![7];
    member.apply(
        &Request::from(Command::RevokeLeases { leases }).encode(),
        at(1),
    );
    let deadlines = &member.deadlines;
    assert!(
        deadlines.deadlines.is_empty()
            && deadlines.grant_indexes.is_empty()
            && deadlines.renewed.is_empty()
    );
    assert!(deadlines.leader.expiry_queue.is_empty());
}

/// A leader that loads a snapshot at second 5 gives the lease its full ten seconds from then on.
#[test]
fn snapshot_resets_leader_deadlines() {
    let mut member = Member::new();
    member
        .deadlines
        .tick(Some(2), Some(at(5)), ELECTION_TIMEOUT);
    member.deadlines.load(LogId::new(1, 1));
    assert_eq!(member.ttl_after_election(Term(2), at(5)), 10);
    assert!(member.deadlines.pop_expired(at(14)).is_empty());
    assert_eq!(member.deadlines.pop_expired(at(15)), [7]);
}

/// The ends of leases that several groups share are recorded in a lease log. A leader that asks for
/// an expiry reports how many of those records it has read (`seen`). After an import it must read
/// them all again.
#[test]
fn an_import_rereads_the_lease_log() {
    let mut member = Member::new();
    member.elect(Term(2), at(0));
    // The lease log gets its first record, about a lease that this group does not have.
    let end_of_lease_8 = Request::from(Command::SharedLeases {
        step: LeaseStep::Expire { seen: 0 },
        leases: vec![SharedLease { id: 8, mark: 1 }],
    });
    member.apply(&end_of_lease_8.encode(), at(1));
    let deadlines = &mut member.deadlines;
    let store = &member.store;
    deadlines.follow_lease_log(store.lease_log().unwrap(), store, at(1));
    // Marks lease 7 as overdue, and returns the request with which the leader would expire it.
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

/// A pass over this many leases takes three steps.
const MANY: usize = 2 * MAX_LEASES_PER_STEP + 1;

impl Member {
    /// The leader of term 2, which has just imported [`MANY`] shared leases at time 0.
    fn after_large_import() -> Member {
        let mut member = Member::new();
        member.elect(Term(2), at(0));
        let anchors = vec![b"a"[..].into()];
        let copies = Some(Copies { mark: 1, anchors }.into());
        let lease = |id| Lease {
            copies: copies.clone(),
            ..Lease::new(id, 10)
        };
        let leases = Vec::from_iter((1..=MANY as i64).map(lease));
        let chunks = leases.chunks(1_000).map(|leases| ImportStep::Add {
            leases: leases.to_vec(),
            items: Vec::new(),
        });
        let finish = ImportStep::Finish {
            keys: 0,
            revision: 0,
        };
        for step in [ImportStep::Begin]
            .into_iter()
            .chain(chunks)
            .chain([finish])
        {
            let import = Request::from(Command::Import { id: 1, step });
            member.apply(&import.encode(), at(0));
        }
        member
    }

    /// Returns the number of steps that it takes until an entry of `term` can be applied.
    fn steps_to_enter(&mut self, term: u64, now: Time) -> usize {
        let is_done = |_: &usize| self.deadlines.enter_term(term, &self.store, now);
        (1..).find(is_done).unwrap()
    }

    /// Returns the number of leases that have expired since the last call.
    fn expire(&mut self, now: Time) -> usize {
        let batches = std::iter::repeat_with(|| {
            let mut expired = self.deadlines.pop_expired(now);
            let count = expired.len();
            self.deadlines
                .defer_shared_to_main(&mut expired, &self.store);
            count
        });
        batches.take_while(|count| *count > 0).sum()
    }
}

#[test]
fn imported_leases_get_their_deadlines_in_steps() {
    let mut member = Member::after_large_import();
    let Member { deadlines, store } = &mut member;
    assert_eq!(deadlines.deadlines.len(), MAX_LEASES_PER_STEP);
    assert_eq!(deadlines.seconds_left(MANY as i64, store, at(1)), 10);
    // No further entry is needed.
    for needs_more in [true, false] {
        deadlines.continue_passes(store, at(0));
        assert_eq!(deadlines.is_in_pass(), needs_more);
    }
    assert_eq!((member.expire(at(9)), member.expire(at(10))), (0, MANY));
}

/// The previous leader logged no checkpoint, so every TTL restarts.
#[test]
fn new_term_visits_many_leases_in_steps() {
    let mut member = Member::after_large_import();
    assert_eq!(member.steps_to_enter(2, at(0)), 2);
    member.deadlines.has_checkpoint = false;
    let Member { deadlines, store } = &mut member;
    deadlines.tick(Some(3), Some(at(5)), ELECTION_TIMEOUT);
    assert!(!deadlines.enter_term(3, store, at(5)));
    assert_eq!(member.expire(Time::NEVER), 0);
    assert_eq!(member.steps_to_enter(3, at(5)), 2);
    assert_eq!((member.expire(at(14)), member.expire(at(15))), (0, MANY));
}

#[test]
fn leases_of_a_snapshot_get_their_deadlines_in_steps() {
    let mut member = Member::after_large_import();
    member.deadlines.tick(None, Some(at(5)), ELECTION_TIMEOUT);
    member.deadlines.load(LogId::new(2, 2));
    assert_eq!(member.steps_to_enter(2, at(5)), 3);
    member.apply(&checkpoint_renewing(&[]), at(5));
    member
        .deadlines
        .tick(Some(3), Some(at(6)), ELECTION_TIMEOUT);
    assert_eq!(member.steps_to_enter(3, at(6)), 3);
    assert_eq!((member.expire(at(15)), member.expire(at(16))), (0, MANY));
}

#[test]
fn no_shared_lease_ends_while_an_outage_extends_them_in_steps() {
    let mut member = Member::after_large_import();
    member.steps_to_enter(2, at(0));
    assert_eq!(member.expire(at(20)), MANY);
    let Member { deadlines, store } = &mut member;
    assert!(deadlines.shared_expiry(store).is_some());
    deadlines.extend_after_outage(at(20), store);
    for _ in 0..2 {
        assert!(!deadlines.leader.shared.overdue.is_empty());
        assert_eq!(deadlines.shared_expiry(store), None);
        deadlines.continue_passes(store, at(21));
    }
    assert_eq!((member.expire(at(29)), member.expire(at(30))), (0, MANY));
    assert!(member.deadlines.shared_expiry(&member.store).is_some());
}
