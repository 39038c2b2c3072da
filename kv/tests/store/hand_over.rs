//! Hand-overs of keys between two stores.

use crate::{Log, bytes};
use raftwerk_kv::{
    Answer, Command, HandOverStep, ImportStep, KeyValue, Keys, Operation, Put, Request, Store,
    StoreError, Transaction, Watch,
};

fn parts() -> Vec<Keys> {
    vec![Keys::Between(bytes("m"), bytes("t"))]
}

fn seal() -> HandOverStep {
    let (parts, whole) = (parts(), false);
    HandOverStep::Seal { parts, whole }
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

/// Seals the keys, and copies one at a time. Returns the revision at which the target has to go on.
fn copy(id: u64, from: &mut Log, to: &mut Log, shared: &[i64]) -> Result<u64, StoreError> {
    let mut copied = to.step(id, &receive())?;
    from.step(id, &seal())?;
    loop {
        let piece = from.store.piece(id, copied, 1).expect("they are sealed");
        if piece.items.is_empty() {
            assert_eq!((piece.keys, piece.lease_ids), (copied, Some((7, 7))));
            return Ok(piece.revision);
        }
        let (leases, items, shared) = (piece.leases, piece.items, shared.to_vec());
        copied = to.step(
            id,
            &HandOverStep::Add {
                leases,
                items,
                shared,
            },
        )?;
    }
}

fn hand_over(id: u64, from: &mut Log, to: &mut Log, shared: &[i64]) -> Result<u64, StoreError> {
    let revision = copy(id, from, to, shared)?;
    to.step(id, &HandOverStep::Keep { revision })?;
    from.step(id, &HandOverStep::Drop { fence: true })
}

#[test]
fn keys_keep_their_numbers_and_leases_there_and_back() {
    let (mut one, mut other) = (source(), Log::default());
    let (before, revision) = (one.all(), one.store.revision());
    hand_over(1, &mut one, &mut other, &[]).unwrap();
    assert_eq!(other.all(), before[1..4]);
    assert!(other.store.revision() > revision && one.store.keys() == 2);
    assert!(one.store.keys_of_lease(7).eq([&bytes("a")]));
    assert!(other.store.keys_of_lease(7).eq([&bytes("m1")]));
    assert_eq!(one.put("m2", "late"), Answer::Refused(StoreError::Moved));
    assert!(matches!(other.grant(0), Answer::LeaseGranted { lease, .. } if lease > 1 << 32));

    hand_over(2, &mut other, &mut one, &[7]).unwrap();
    assert_eq!(one.all(), before);
    assert!(matches!(one.put("m2", "back"), Answer::Put { .. }));
    one.submit(Command::RevokeLeases { leases: vec![7] });
    assert_eq!(one.store.keys(), 3);
}

#[test]
fn an_abort_leaves_the_keys_at_the_source_and_no_late_step_seals_them_again() {
    let (mut one, mut other) = (source(), Log::default());
    let before = one.all();
    copy(1, &mut one, &mut other, &[]).unwrap();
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
    let (parts, whole) = (parts(), true);
    let last = HandOverStep::Seal { parts, whole };
    assert_eq!(source().step(1, &last), Err(StoreError::NotEmpty));
    assert_eq!(source().step(1, &receive()), Err(StoreError::NotEmpty));
    let mut other = Log::default();
    other.grant(7);
    let refused = copy(1, &mut source(), &mut other, &[]);
    assert_eq!(refused, Err(StoreError::LeaseExists));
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
fn watches_of_the_interval_end_and_others_go_on() {
    let (mut one, mut other) = (source(), Log::default());
    let revisions = [one.store.revision(), other.store.revision()];
    hand_over(1, &mut one, &mut other, &[]).unwrap();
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
