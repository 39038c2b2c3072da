//! Tests that snapshots which differ from the committed state are detected.

use super::super::Check;
use super::{name, settled};
use crate::snapshot::Snapshot;
use crate::world::World;
use raftwerk_core::{Index, LogId, Members, NodeId};
use raftwerk_kv::{Command, Request, SessionTag, Store};
use std::collections::BTreeSet;

/// The checks that fail when the leader's next snapshot is changed before it is checked.
fn failing_checks(change: impl FnOnce(&mut Snapshot, &mut World)) -> BTreeSet<&'static str> {
    let (mut world, leader) = settled();
    let node = world.node(leader as usize - 1);
    let raft = node.raft().expect("it leads");
    let meta = raft.snapshot_meta(Index(node.applied())).expect("applied");
    let mut snapshot = Snapshot::of(node.store().expect("it runs"), meta);
    change(&mut snapshot, &mut world);
    world.checks.on_snapshot(leader, &snapshot);
    world.broken_checks().into_iter().collect()
}

fn only(check: Check) -> BTreeSet<&'static str> {
    BTreeSet::from([name(check)])
}

#[test]
fn a_correct_snapshot_passes() {
    assert_eq!(failing_checks(|_, _| ()), BTreeSet::new());
}

#[test]
fn a_wrong_snapshot_membership_is_detected() {
    let found = failing_checks(|snapshot, _| {
        snapshot.meta.membership.members = Members::of_voters([NodeId(1)]);
    });
    assert_eq!(found, only(Check::Snapshots));
    // The same members under another entry ID: a later change would be indistinguishable from this one.
    let found = failing_checks(|snapshot, _| snapshot.meta.membership.id = LogId::new(1, 2));
    assert_eq!(found, only(Check::Snapshots));
}

#[test]
fn uncommitted_or_missing_snapshot_data_is_detected() {
    let found = failing_checks(|snapshot, _| snapshot.meta.last.term.0 += 1);
    assert_eq!(found, only(Check::CommittedStays));
    let found = failing_checks(|snapshot, world| {
        let before = Snapshot::of(&Store::new(), snapshot.meta.clone());
        *snapshot = before;
        assert!(world.committed() > 3);
    });
    let wanted = BTreeSet::from([name(Check::SameState), name(Check::Snapshots)]);
    assert_eq!(found, wanted);
}

#[test]
fn an_undecodable_snapshot_is_detected() {
    let found = failing_checks(|snapshot, _| snapshot.bytes = snapshot.bytes[1..].into());
    assert_eq!(found, only(Check::Snapshots));
}

/// Compares a store with the oracle after a session was opened and used twice.
#[test]
fn a_session_that_is_left_out_or_behind_is_detected() {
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
    for (at, request) in requests.iter().enumerate() {
        let mut next = stores[at].clone();
        let answer = next.apply(at as u64 + 1, 0, &request.encode());
        stores.push(next);
        oracle.execute(at as u64 + 1, request.clone(), &answer);
    }
    for (index, store) in stores.iter().enumerate() {
        assert_eq!(oracle.differs_from(store, index as u64), None);
    }
    // The same keys, the same revisions, no session: pitfall S11.
    let mut without = Store::new();
    for index in 2..=3 {
        let request = Request {
            session: None,
            ..put(index)
        };
        without.apply(index, 0, &request.encode());
    }
    assert_eq!(without.get(b"k"), stores[3].get(b"k"));
    let wrong = oracle.differs_from(&without, 3);
    assert!(wrong.is_some_and(|wrong| wrong.contains("session 1")));
    // Unchanged, but attributed to another index.
    for (said, store) in [(2, &stores[3]), (3, &stores[2]), (0, &stores[1])] {
        assert!(oracle.differs_from(store, said).is_some(), "{said}");
    }
}
