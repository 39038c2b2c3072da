//! Tests that snapshots which differ from the committed state are detected.

use super::super::Check;
use super::{check_name, stable_cluster};
use crate::hardware::snapshot::Snapshot;
use crate::world::World;
use raftwerk_core::{Index, LogId, Members, NodeId};
use raftwerk_kv::{Command, Request, SessionTag, Store};
use std::collections::BTreeSet;

/// The checks that fail when the leader's next snapshot is changed before it is checked.
fn failing_checks(change: impl FnOnce(&mut Snapshot, &mut World)) -> BTreeSet<&'static str> {
    let (mut world, leader) = stable_cluster();
    let node = world.main().replica(leader).unwrap();
    let raft = node.raft().expect("the leader is running");
    let meta = raft
        .snapshot_meta(Index(node.applied()))
        .expect("the index is applied");
    let mut snapshot = Snapshot::of(node.store().expect("the leader is running"), meta);
    change(&mut snapshot, &mut world);
    world.main_mut().checks.on_snapshot(leader, &snapshot);
    world.main().failed_checks().into_iter().collect()
}

fn only(check: Check) -> BTreeSet<&'static str> {
    BTreeSet::from([check_name(check)])
}

#[test]
fn correct_snapshot_passes() {
    assert_eq!(failing_checks(|_, _| ()), BTreeSet::new());
}

#[test]
fn detects_wrong_snapshot_membership() {
    let found = failing_checks(|snapshot, _| {
        snapshot.meta.membership.members = Members::of_voters([NodeId(1)]);
    });
    assert_eq!(found, only(Check::Snapshots));
    // The members are right, but the snapshot names the wrong log entry as their source.
    let found = failing_checks(|snapshot, _| snapshot.meta.membership.id = LogId::new(1, 2));
    assert_eq!(found, only(Check::Snapshots));
}

#[test]
fn detects_uncommitted_or_missing_data() {
    // The snapshot ends at an entry that was never committed.
    let found = failing_checks(|snapshot, _| snapshot.meta.last.term.0 += 1);
    assert_eq!(found, only(Check::CommittedStays));
    // The snapshot has the right metadata but an empty store, although writes were committed.
    let found = failing_checks(|snapshot, world| {
        let empty = Snapshot::of(&Store::new(), snapshot.meta.clone());
        *snapshot = empty;
        assert!(world.main().committed() > 3);
    });
    let expected = BTreeSet::from([check_name(Check::SameState), check_name(Check::Snapshots)]);
    assert_eq!(found, expected);
}

#[test]
fn detects_undecodable_snapshot() {
    let found = failing_checks(|snapshot, _| snapshot.bytes = snapshot.bytes[1..].into());
    assert_eq!(found, only(Check::Snapshots));
}

/// Compares a store with the oracle after a session was opened and used twice.
#[test]
fn detects_missing_or_stale_session() {
    let tag = |sequence| {
        Some(SessionTag {
            session: 1,
            sequence,
        })
    };
    let put = |sequence| Request {
        session: tag(sequence),
        command: Command::Put {
            key: b"k".as_slice().into(),
            value: b"v".as_slice().into(),
        },
    };
    let requests = [Request::from(Command::OpenSession), put(1), put(2)];
    let mut oracle = super::super::oracle::Oracle::default();
    let mut stores = vec![Store::new()];
    // `stores[n]` is the real store after the first `n` requests.
    for (at, request) in requests.iter().enumerate() {
        let mut next = stores[at].clone();
        let index = at as u64 + 1;
        let timestamp = 0;
        let response = next.apply(index, timestamp, &request.encode());
        stores.push(next);
        oracle.execute(index, request.clone(), &response);
    }
    for (index, store) in stores.iter().enumerate() {
        assert_eq!(oracle.differs_from(store, index as u64), None);
    }
    // A store with the same keys and revisions still differs if it has lost the session (pitfall
    // S11).
    let mut sessionless = Store::new();
    for index in 2..=3 {
        let request = Request {
            session: None,
            ..put(index)
        };
        sessionless.apply(index, 0, &request.encode());
    }
    assert_eq!(sessionless.get(b"k"), stores[3].get(b"k"));
    let difference = oracle.differs_from(&sessionless, 3);
    assert!(difference.is_some_and(|difference| difference.contains("session 1")));
    // A correct store differs from the oracle's state at any other index.
    for (index, store) in [(2, &stores[3]), (3, &stores[2]), (0, &stores[1])] {
        assert!(oracle.differs_from(store, index).is_some(), "{index}");
    }
}
