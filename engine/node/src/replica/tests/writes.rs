//! When a write gets its reply, and when it is rejected.

use super::*;
use crate::request::AppliedWrite;
use raftwerk_kv::CommandResult;
use raftwerk_wire::ids::{GroupId, NodeId};
use std::assert_matches;

/// Neither a committed write nor a later read gets a reply until the write is applied. Their
/// tickets (request numbers) continue after `last_ticket`.
#[test]
fn write_and_read_wait_for_apply() {
    let node = 5;
    let last_ticket = 40;
    let mut harness = Harness::leading(ReplicaOptions {
        node: NodeId(node),
        last_ticket,
        ..ReplicaOptions::default()
    });
    harness.request(put());
    harness.sync();
    harness.request(read(ReadSubject::Store));
    harness.sync();
    assert_eq!(harness.serve(), None);
    let tickets: Vec<u64> = harness
        .replica
        .waiting()
        .map(|(ticket, ..)| ticket.0)
        .collect();
    assert_eq!(tickets, [41, 42]);
    let revision = 2;
    let previous = None;
    let written = WriteOutcome::Applied(AppliedWrite {
        result: CommandResult::Put { revision, previous },
        term: 1,
        index: 3,
        leader: NodeId(5),
    });
    assert_eq!(harness.run(), Some(Reply::Write(written)));
    assert!(is_permitted(&harness.serve()));
    assert_eq!(harness.replica.waiting_count(), 0);
}

/// The entry before the put of `x` assigns `x..y` to another group, so `main` must skip the put.
#[test]
fn write_after_range_creation_is_rejected() {
    let mut harness = Harness::leading(ReplicaOptions::default());
    harness.replica.track_settings();
    let mut settings = Settings::default();
    settings.ranges.generation = 1;
    settings
        .ranges
        .ranges
        .push(raftwerk_wire::ranges::KeyRange {
            group: GroupId(1),
            name: "r".into(),
            from: "x".into(),
            to: "y".into(),
            ..Default::default()
        });
    let value = serde_json::to_vec(&settings).unwrap().into();
    harness.propose_unchecked(encoded(Command::SetSettings { expect: 0, value }));
    assert_eq!(
        harness.call(put()),
        Some(Reply::Write(WriteOutcome::StaleMap))
    );
    assert_eq!(harness.replica.store().revision(), 1);
    assert_eq!(harness.replica.settings().unwrap().revision, 1);
}

/// With a full disk, a follower still redirects writes. A leader rejects them, but serves reads,
/// and takes a snapshot to free space.
#[test]
fn full_disk_rejects_only_local_writes() {
    let mut harness = Harness::new(ReplicaOptions {
        forwarding: true,
        ..ReplicaOptions::default()
    });
    harness.host.full = true;
    assert_matches!(
        harness.call(put()),
        Some(Reply::Write(WriteOutcome::Rejected(
            Refusal::NotLeader { .. }
        )))
    );
    harness.elect();
    assert_eq!(
        harness.call(put()),
        Some(Reply::Write(WriteOutcome::NoSpace))
    );
    assert!(is_permitted(&harness.call(read(ReadSubject::Store))));
    assert_eq!(harness.replica.begin_snapshot(harness.now), None);
    harness.replica.input(harness.now, ReplicaInput::DiskFull);
    assert!(harness.replica.begin_snapshot(harness.now).is_some());
    harness.host.full = false;
    assert!(is_applied(&harness.call(put())));
}

#[test]
fn first_write_raises_the_store_to_the_current_format() {
    for (raises_format, expected) in [(true, raftwerk_kv::MIGRATED_VERSION), (false, 0)] {
        let mut harness = Harness::leading(ReplicaOptions {
            raises_format,
            ..ReplicaOptions::default()
        });
        assert_eq!(harness.replica.store().request_version(), 0);
        assert!(is_applied(&harness.call(put())));
        assert_eq!(harness.replica.store().request_version(), expected);
        // Later writes are not encoded a second time.
        let next = encoded(Command::put("y", "2"));
        assert_eq!(harness.replica.with_current_format(next.clone()), next);
    }
}
