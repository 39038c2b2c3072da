//! Hand-overs of keys between two stores.

use crate::{Log, bytes};
use raftwerk_kv::{
    Answer, Command, HandOverStep, ImportStep, KeyValue, Keys, LEASE_LOG_VERSION, LeaseStep,
    Operation, PieceCursor, Put, Request, SharedLease, Store, StoreError, Transaction, Watch,
};

fn parts() -> Vec<Keys> {
    vec![Keys::Between(bytes("m"), bytes("t"))]
}

fn seal() -> HandOverStep {
    let (parts, whole, home) = (parts(), false, bytes("a"));
    HandOverStep::Seal { parts, whole, home }
}

/// The seal of a store that has only these keys, and is given up.
fn last_seal() -> HandOverStep {
    let (parts, whole, home) = (parts(), true, bytes("m"));
    HandOverStep::Seal { parts, whole, home }
}

fn receive() -> HandOverStep {
    HandOverStep::Receive { parts: parts() }
}

/// Keys `a` and `m1` under lease 7, and `m2`, `m3` and `z` without one.
fn source() -> Log {
    let mut log = Log::default();
    log.grant(7);
    for key in ["a", "m1"] {
        let put = Put {
            lease: Some(7),
            ..Put::new(key, "leased")
        };
        log.submit(Command::Transaction(Transaction {
            success: vec![Operation::Put(put)],
            compares: Vec::new(),
            failure: Vec::new(),
        }));
    }
    for key in ["m2", "m2", "m3", "z"] {
        log.put(key, "plain");
    }
    log
}

impl Log {
    fn grant(&mut self, lease: i64) -> Answer {
        self.submit(Command::GrantLease { lease, seconds: 9 })
    }

    fn all(&self) -> Vec<KeyValue> {
        self.store.range(b"", None, 99).items
    }

    /// Takes a step twice, and goes on from a snapshot each time. Returns how many keys are staged.
    fn step(&mut self, id: u64, step: &HandOverStep) -> Result<u64, StoreError> {
        let [first, second] = [(); 2].map(|()| {
            let step = step.clone();
            let answer = self.submit(Command::HandOver { id, step });
            assert_eq!(Answer::decode(&answer.encode()).as_ref(), Ok(&answer));
            let loaded = Store::decode(&self.store.encode()).expect("its own snapshot");
            assert_eq!(loaded, self.store);
            self.store = loaded;
            answer
        });
        assert_eq!(first, second);
        match first {
            Answer::Staged { keys } => Ok(keys),
            Answer::Imported { .. } => Ok(0),
            Answer::Refused(error) => Err(error),
            other => panic!("{other:?}"),
        }
    }
}

/// Seals the keys, and copies one key or lease at a time. Returns the revision at which the target has to go on.
fn copy(id: u64, from: &mut Log, to: &mut Log, seal: &HandOverStep) -> Result<u64, StoreError> {
    let (keys, lease) = (to.step(id, &receive())?, None);
    let mut copied = PieceCursor { keys, lease };
    from.step(id, seal)?;
    loop {
        let piece = from.store.piece(id, copied, 1).expect("they are sealed");
        let (leases, items) = (piece.leases, piece.items);
        assert!(leases.len() <= 1 && items.len() <= 1);
        if leases.is_empty() && items.is_empty() {
            assert_eq!(to.step(id, &receive()), Ok(piece.keys));
            return Ok(piece.revision);
        }
        if items.is_empty() {
            copied.lease = Some(leases[0].id);
        }
        copied.keys = to.step(id, &HandOverStep::Add { leases, items })?;
    }
}

fn hand_over(
    id: u64,
    from: &mut Log,
    to: &mut Log,
    seal: &HandOverStep,
) -> Result<u64, StoreError> {
    let revision = copy(id, from, to, seal)?;
    to.step(id, &HandOverStep::Keep { revision })?;
    from.step(id, &HandOverStep::Drop { fence: true })
}

#[test]
fn keys_keep_their_numbers_and_leases_there_and_back() {
    let (mut one, mut other) = (source(), Log::default());
    let (before, revision) = (one.all(), one.store.revision());
    hand_over(1, &mut one, &mut other, &seal()).unwrap();
    assert_eq!(other.all(), before[1..4]);
    assert!(other.store.revision() > revision && one.store.keys() == 2);
    assert!(one.store.keys_of_lease(7).eq([&bytes("a")]));
    assert!(other.store.keys_of_lease(7).eq([&bytes("m1")]));
    assert_eq!(one.put("m2", "late"), Answer::Refused(StoreError::Moved));
    assert!(matches!(other.grant(0), Answer::LeaseGranted { lease, .. } if lease > 1 << 32));

    hand_over(2, &mut other, &mut one, &last_seal()).unwrap();
    assert_eq!(one.all(), before);
    assert!(matches!(one.put("m2", "back"), Answer::Put { .. }));
    one.submit(Command::RevokeLeases { leases: vec![7] });
    assert_eq!(one.store.keys(), 3);
}

#[test]
fn an_abort_leaves_the_keys_at_the_source_and_no_late_step_seals_them_again() {
    let (mut one, mut other) = (source(), Log::default());
    let before = one.all();
    copy(1, &mut one, &mut other, &seal()).unwrap();
    for log in [&mut one, &mut other] {
        assert_eq!(log.put("m2", ""), Answer::Refused(StoreError::Sealed));
        assert_eq!(log.grant(7), Answer::Refused(StoreError::LeaseExists));
        let (id, step) = (1, ImportStep::Begin);
        let restore = log.submit(Command::Import { id, step });
        assert_eq!(restore, Answer::Refused(StoreError::NotEmpty));
    }
    let mut saved = one.store.clone();
    saved.forget_hand_overs(|_| true);
    assert_eq!(saved.range(b"", None, 99).items, before);

    // The second one is aborted before it has begun here.
    for id in [1, 2] {
        one.step(id, &HandOverStep::Keep { revision: 0 }).unwrap();
        other
            .step(id, &HandOverStep::Drop { fence: false })
            .unwrap();
        assert_eq!(one.step(id, &seal()), Err(StoreError::NoSuchHandOver));
        assert_eq!(other.step(id, &receive()), Err(StoreError::NoSuchHandOver));
    }
    assert_eq!((one.all(), other.store.bytes()), (before, 0));
    assert!(matches!(one.put("m2", ""), Answer::Put { .. }));
}

#[test]
fn a_hand_over_that_would_lose_a_key_or_join_two_leases_is_refused() {
    assert_eq!(source().step(1, &last_seal()), Err(StoreError::NotEmpty));
    assert_eq!(source().step(1, &receive()), Err(StoreError::NotEmpty));
    let mut other = Log::default();
    other.grant(7);
    let refused = copy(1, &mut source(), &mut other, &seal());
    assert_eq!(refused, Err(StoreError::LeaseExists));
}

#[test]
fn copies_of_a_lease_know_each_other_and_other_leases_stay_behind() {
    let (mut one, mut other) = (source(), Log::default());
    one.grant(8);
    hand_over(1, &mut one, &mut other, &seal()).unwrap();
    let lease = one.store.lease(7).unwrap();
    assert_eq!(lease.anchors(), [bytes("a"), bytes("m")]);
    assert!(other.store.leases().eq([lease]));
    assert_eq!(one.store.lease(8).unwrap().copies, None);
}

#[test]
fn a_lease_follows_its_anchor_when_its_keys_are_gone() {
    let (mut one, mut other, mut third) = (source(), Log::default(), Log::default());
    hand_over(1, &mut one, &mut other, &seal()).unwrap();
    other.put("m1", "without a lease");
    hand_over(2, &mut other, &mut third, &seal()).unwrap();
    assert_eq!(third.store.lease(7), one.store.lease(7));
}

#[test]
fn a_store_that_is_given_up_hands_over_all_its_leases_and_grants_no_more() {
    let (mut one, mut other) = (Log::default(), Log::default());
    one.put("m1", "plain");
    for lease in [3, 4, 5] {
        one.grant(lease);
    }
    let revision = copy(1, &mut one, &mut other, &last_seal()).unwrap();
    assert_eq!(one.grant(6), Answer::Refused(StoreError::Sealed));
    assert_eq!(one.store.check_lease(3), Ok(()));
    assert_eq!(other.store.check_lease(3), Err(StoreError::Sealed));
    other.step(1, &HandOverStep::Keep { revision }).unwrap();
    assert!(other.store.leases().map(|lease| lease.id).eq([3, 4, 5]));
}

#[test]
fn a_target_that_has_staged_only_leases_keeps_them_in_a_recovery() {
    let (mut one, mut other) = (Log::default(), Log::default());
    one.grant(3);
    copy(1, &mut one, &mut other, &last_seal()).unwrap();
    other.store.forget_hand_overs(|key| key == b"m");
    assert!(other.store.lease(3).is_some());
}

#[test]
fn a_later_lease_with_the_id_of_a_copy_is_not_taken_for_one() {
    let (mut one, mut other) = (source(), Log::default());
    hand_over(1, &mut one, &mut other, &seal()).unwrap();
    one.submit(Command::RevokeLeases { leases: vec![7] });
    one.grant(7);
    let refused = copy(2, &mut other, &mut one, &last_seal());
    assert_eq!(refused, Err(StoreError::LeaseExists));
}

#[test]
fn two_copies_that_meet_keep_the_anchors_of_both() {
    let (mut one, mut other) = (source(), Log::default());
    hand_over(1, &mut one, &mut other, &seal()).unwrap();
    let (parts, whole, home) = (vec![Keys::prefix(b"a")], false, bytes("z"));
    one.step(2, &HandOverStep::Seal { parts, whole, home })
        .unwrap();
    one.step(2, &HandOverStep::Drop { fence: true }).unwrap();
    hand_over(3, &mut other, &mut one, &last_seal()).unwrap();
    assert_eq!(
        one.store.lease(7).unwrap().anchors(),
        ["a", "m", "z"].map(bytes)
    );
}

#[test]
fn a_session_answers_for_a_write_before_the_seal_and_forgets_a_refused_one() {
    let mut log = source();
    let session = log.open();
    let write = |sequence| Request::tagged(session, sequence, Command::put("m2", "once"));
    let answer = log.submit(write(1));
    log.step(1, &seal()).unwrap();
    assert_eq!(log.submit(write(1)), answer);
    assert_eq!(log.submit(write(2)), Answer::Refused(StoreError::Sealed));
    log.step(1, &HandOverStep::Keep { revision: 0 }).unwrap();
    assert!(matches!(log.submit(write(2)), Answer::Put { .. }));
}

#[test]
fn a_write_that_was_refused_as_moved_is_not_executed_when_its_key_returns() {
    let (mut one, mut other) = (source(), Log::default());
    let session = one.open();
    let write = |sequence| Request::tagged(session, sequence, Command::put("m2", "once"));
    let moved = Answer::Refused(StoreError::Moved);
    hand_over(1, &mut one, &mut other, &seal()).unwrap();
    assert_eq!(one.submit(write(1)), moved);
    other.put("m2", "once");
    hand_over(2, &mut other, &mut one, &last_seal()).unwrap();
    let before = one.all();
    assert_eq!((one.submit(write(1)), one.all()), (moved, before));
    assert!(matches!(one.submit(write(2)), Answer::Put { .. }));
}

#[test]
fn watches_of_the_interval_end_and_others_go_on() {
    let (mut one, mut other) = (source(), Log::default());
    let revisions = [one.store.revision(), other.store.revision()];
    hand_over(1, &mut one, &mut other, &seal()).unwrap();
    for (log, after) in [one, other].iter_mut().zip(revisions) {
        log.put("b", "next");
        let read = |prefix: &[u8]| Watch::new(Keys::prefix(prefix), after).read(&log.store, 99);
        assert!(read(b"m").is_err() && read(b"").is_err());
        assert_eq!(read(b"b").unwrap().unwrap().revision, log.store.revision());
    }
}

#[test]
fn a_recovered_store_gets_its_fence_back_and_no_late_step_seals_it() {
    let import = |log: &mut Log, step| log.submit(Command::Import { id: 1, step });
    let add = |key: &[u8]| ImportStep::Add {
        leases: Vec::new(),
        items: source().store.range(key, None, 1).items,
    };
    let mut log = Log::default();
    import(&mut log, ImportStep::Begin);
    log.step(3, &HandOverStep::Recover { gone: parts() })
        .unwrap();
    let moved = Answer::Refused(StoreError::Moved);
    assert_eq!(import(&mut log, add(b"m2")), moved);
    import(&mut log, add(b"z"));
    let (keys, revision) = (1, 99);
    import(&mut log, ImportStep::Finish { keys, revision });

    let gone = Vec::new();
    log.step(4, &HandOverStep::Recover { gone }).unwrap();
    assert_eq!((log.put("m2", ""), log.store.keys()), (moved, 1));
    assert_eq!(log.step(3, &seal()), Err(StoreError::NoSuchHandOver));
    assert_eq!(log.store.ended_hand_over(), 3);
}

#[test]
fn a_recovered_store_gets_its_fence_back_although_an_abort_has_overtaken_it() {
    let (mut log, step) = (Log::default(), ImportStep::Begin);
    log.submit(Command::Import { id: 1, step });
    log.step(4, &HandOverStep::Drop { fence: false }).unwrap();
    log.step(3, &HandOverStep::Recover { gone: parts() })
        .unwrap();
    assert_eq!(log.store.check_keys(&parts()[0]), Err(StoreError::Moved));
    assert_eq!(log.store.ended_hand_over(), 4);
}

#[test]
fn from_format_7_on_a_shared_lease_is_only_released_by_its_mark() {
    let revoke = Command::RevokeLeases { leases: vec![7] };
    let mut old = source();
    old.step(1, &seal()).unwrap();
    assert!(matches!(
        old.submit(revoke.clone()),
        Answer::LeasesRevoked { count: 1, .. }
    ));

    let mut log = source();
    let entry = Request::from(Command::HandOver {
        id: 1,
        step: seal(),
    })
    .encode();
    log.append(Request::raised(&entry, LEASE_LOG_VERSION).unwrap());
    assert_eq!(log.submit(revoke), Answer::Refused(StoreError::Sealed));
    let lease = log.store.shared_lease(7).unwrap();
    for (mark, remains) in [(!lease.mark, true), (lease.mark, false)] {
        let (step, leases) = (LeaseStep::Release, vec![SharedLease { mark, ..lease }]);
        log.submit(Command::SharedLeases { step, leases });
        assert_eq!(log.store.get(b"a").is_some(), remains);
    }
}

#[test]
fn a_voided_sequence_is_never_executed() {
    let mut log = source();
    let session = log.open();
    for command in [Command::void(), Command::put("late", "")] {
        let answer = log.submit(Request::tagged(session, 1, command));
        assert_eq!(answer, Answer::Refused(StoreError::NoSuchHandOver));
    }
    assert_eq!(log.all(), source().all());
}
