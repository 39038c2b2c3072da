//! What the replica of a range does differently from the replica of `main`.

use super::*;
use raftwerk_wire::ids::{GroupId, ReplicaId};
use std::sync::Arc;

/// A range replica runs only while `main` has recently confirmed the range map. It is paused before
/// the first confirmation, after a confirmation expires, and once the map no longer has its range
/// or its replica ID.
#[test]
fn range_pauses_without_confirmed_map() {
    let mut harness = Harness::leading(ReplicaOptions {
        group: GroupId(1),
        needs_confirmed_map: true,
        ..ReplicaOptions::default()
    });
    // A paused replica rejects writes and linearizable reads, serves stale reads, and ignores Raft
    // messages.
    let assert_paused = |harness: &mut Harness| {
        let hint = None;
        let term = Term(1);
        let rejection = Refusal::NotLeader { hint, term };
        assert_eq!(
            harness.call(put()),
            Some(Reply::Write(WriteOutcome::Rejected(rejection)))
        );
        let rejected = Reply::Read(Err(ReadError::Rejected(rejection)));
        assert_eq!(harness.call(read(ReadSubject::Store)), Some(rejected));
        let path = None;
        let subject = ReadSubject::Store;
        assert!(is_permitted(
            &harness.call(ReplicaRequest::Read { path, subject })
        ));
        let vote = message(1, Term(9), Body::VoteReply { granted: false });
        harness
            .replica
            .input(harness.now, ReplicaInput::Message(vote));
        assert_eq!(harness.replica.raft().view().term(), term);
    };
    assert_paused(&mut harness);
    let until = harness.now + Span::millis(1);
    harness.replica.confirm_map(until, Arc::default);
    assert!(is_applied(&harness.call(put())));
    harness.now = until;
    assert_paused(&mut harness);

    // Group 1 once existed and is no longer in the map: it was merged away.
    let mut merged = Settings::default();
    merged.ranges.last_group = GroupId(1);
    let until = harness.now + Span::millis(1);
    harness.replica.confirm_map(until, || Arc::new(merged));
    assert_paused(&mut harness);

    // The range exists, but a recovery has removed this replica: its ID, 1, has been assigned
    // (`last_replica`), yet the range lists no replica with that ID.
    let mut recovered = Settings::default();
    recovered.ranges.ranges = vec![raftwerk_wire::ranges::KeyRange {
        group: GroupId(1),
        last_replica: ReplicaId(1),
        ..Default::default()
    }];
    let until = harness.now + Span::millis(1);
    harness.replica.confirm_map(until, || Arc::new(recovered));
    assert_paused(&mut harness);
}

#[test]
fn range_heartbeats_are_aligned() {
    let mut harness = Harness::leading(ReplicaOptions {
        group: GroupId(1),
        ..ReplicaOptions::default()
    });
    let interval = harness.replica.raft().view().config().timing.heartbeat;
    assert_ne!(harness.now.0 % interval.0, 0);
    harness.now = harness.replica.deadline();
    assert_eq!(harness.now.0 % interval.0, 0);
    harness.replica.input(harness.now, ReplicaInput::Deadline);
    assert_eq!(harness.replica.aligned_heartbeat(), harness.now + interval);
}
