//! An install is one atomic write. These tests cover what waits for it, and what a crash leaves.

use super::*;

/// A follower neither acknowledges nor loads a received snapshot until it is durable (pitfall S3).
#[test]
fn s3_acknowledgement_and_load_wait_for_the_install() {
    let (mut cluster, snapshot) = installing_on_s3();
    let write = cluster.node(S3).writes[0].clone();
    assert_eq!(write.install.as_deref(), Some(&snapshot));
    assert!(write.must_sync);
    assert!(cluster.view(S3).installing());
    assert_eq!(cluster.view(S3).commit(), snapshot.last.index);
    assert_eq!(
        cluster.applied_commands(S3),
        ["a"],
        "the snapshot is not loaded yet"
    );
    cluster.messages.clear();
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();

    // Until the write completes, the leader keeps S3's replication mode (`pace`) at `Snapshot`.
    assert!(cluster.peer(S1, S3).matched < snapshot.last.index);
    assert_eq!(cluster.peer(S1, S3).pace, Pace::Snapshot);
    cluster.complete_write(S3);
    assert!(!cluster.view(S3).installing());
    assert_eq!(replies(&cluster, S3), [snapshot.last.index]);
    let is_offer_reply = |body: &Body| matches!(body, Body::SnapshotReply { .. });
    assert!(
        cluster.is_in_flight(S3, S1, is_offer_reply),
        "the offer is answered once more"
    );
    assert_eq!(cluster.applied_commands(S3), ["a", "b", "c", "d"]);
    cluster.deliver_all();
    assert_eq!(cluster.peer(S1, S3).pace, Pace::Replicate);
}

/// After a crash before the install is durable, the old log is intact and the snapshot is sent
/// again (pitfall S3).
#[test]
fn s3_crash_before_the_write_keeps_the_old_log() {
    let (mut cluster, snapshot) = installing_on_s3();
    cluster.restart(S3);
    assert_eq!(cluster.view(S3).last(), LogId::new(1, 3));
    assert_eq!(cluster.view(S3).snapshot(), None);
    cluster.auto_persist = true;
    cluster.auto_deliver_snapshots = true;
    cluster.run_for(Span::millis(1_500));
    assert_eq!(
        cluster.node(S3).installed_snapshots,
        [snapshot],
        "it is sent again"
    );
    assert_eq!(cluster.node(S3).applied, cluster.node(S1).applied);
}

/// After a crash that follows the install, the node restarts from the snapshot and needs no second
/// one (pitfall S3).
#[test]
fn s3_crash_after_the_write_keeps_the_snapshot() {
    let (mut cluster, snapshot) = installing_on_s3();
    cluster.complete_write(S3);
    cluster.messages.clear();
    cluster.restart(S3);
    assert_eq!(cluster.view(S3).snapshot(), Some(&snapshot));
    assert_eq!(
        (cluster.view(S3).last(), cluster.view(S3).applied()),
        (snapshot.last, snapshot.last.index)
    );
    assert_eq!(cluster.applied_commands(S3), ["a", "b", "c", "d"]);
    cluster.auto_persist = true;
    cluster.run_for(Span::millis(1_500));
    assert_eq!(cluster.node(S3).applied, cluster.node(S1).applied);
    assert_eq!(
        cluster.count_events(S1, |kind| matches!(kind, Kind::SnapshotSent { .. })),
        1
    );
}

/// Three writes are pending: a term, the snapshot install and an entry (pitfall S3). Each completed
/// write acknowledges only its own contents.
#[test]
fn s3_writes_around_an_install_stay_in_order() {
    let (mut cluster, snapshot) = s3_behind_a_snapshot();
    cluster.auto_deliver_snapshots = false;
    cluster.run_heartbeats(S1);
    cluster.auto_persist = false;
    // S3 is still persisting a new term when the snapshot arrives.
    cluster.announce_term(S2, S3, Term(2));
    cluster.deliver_snapshot();
    assert_eq!(cluster.node(S3).writes.len(), 2);
    assert_eq!(cluster.node(S3).writes[0].install, None);

    // The new leader then sends the entry that follows the snapshot.
    let entry = Entry {
        id: LogId::new(2, snapshot.last.index.0 + 1),
        body: EntryBody::Noop,
    };
    let append = Body::Append {
        lane: first_session(2),
        round: Round(1),
        prev: snapshot.last,
        entries: [entry.clone()].into(),
        commit: Index(0),
        standing: Standing::default(),
    };
    cluster.inject(S2, S3, Term(2), append);
    cluster.complete_write(S3);
    assert!(
        cluster.view(S3).installing(),
        "the first write says nothing about the install"
    );
    cluster.messages.clear();
    cluster.complete_write(S3);
    assert_eq!(
        replies(&cluster, S3),
        [snapshot.last.index],
        "the entry after the snapshot is not durable yet"
    );
    cluster.complete_write(S3);
    assert_eq!(replies(&cluster, S3).last(), Some(&entry.id.index));
    assert_eq!(cluster.node(S3).disk.entries, [entry]);
    assert_eq!(cluster.node(S3).disk.hard_state.term, Term(2));
}

/// A snapshot that arrives during an install is set aside (staged) until the first one is durable
/// (pitfall S3).
#[test]
fn s3_consecutive_snapshots_install_in_order() {
    let (mut cluster, first) = installing_on_s3();
    let mut second = first.clone();
    second.last.index = Index(first.last.index.0 + 1);
    let mut state = cluster.node(S1).applied.clone();
    state.push(Entry {
        id: second.last,
        body: EntryBody::Noop,
    });
    second.hash = crate::kit::hash(&state);
    cluster.receive_snapshot(S3, Term(1), &second, &state);
    assert_eq!(
        cluster.view(S3).staged(),
        Some(&second),
        "the second snapshot waits"
    );
    assert_eq!(cluster.view(S3).snapshot(), Some(&first));
    cluster.complete_write(S3);
    assert_eq!(cluster.view(S3).staged(), None);
    assert_eq!(cluster.view(S3).snapshot(), Some(&second));
    assert_eq!(cluster.node(S3).disk.snapshot, Some(first));
    assert_eq!(
        cluster.node(S3).installed_snapshots,
        [],
        "the first is not worth loading any more"
    );
    // The disk must be bootable between the two installs.
    let mut crashed = cluster.node(S3).disk.clone();
    crashed.condition = Condition::Clean;
    assert!(Raft::boot(crate::kit::config(S3), crashed, Time(0)).is_ok());
    cluster.complete_write(S3);
    assert_eq!(cluster.node(S3).installed_snapshots, [second]);
    assert_eq!(cluster.node(S3).applied, state);
}

/// Only one received snapshot waits to be installed (is staged) at a time. A newer one replaces it.
#[test]
fn newer_staged_snapshot_replaces_the_older() {
    let (mut cluster, first) = s3_behind_a_snapshot();
    let state = cluster.node(S1).applied.clone();
    cluster.partition(&[S3], &[S1, S2]);
    cluster.commit_all(S1, &["e"]);
    let second = cluster.take_snapshot(S1);
    let newer = cluster.node(S1).applied.clone();
    // Both snapshots come from term 7, which S3 has not seen. They cannot be installed until S3
    // learns of that term, so they stay staged.
    cluster.receive_snapshot(S3, Term(7), &first, &state);
    cluster.receive_snapshot(S3, Term(7), &first, &state);
    assert_eq!(cluster.node(S3).discarded_snapshots, []);
    cluster.receive_snapshot(S3, Term(7), &second, &newer);
    assert_eq!(cluster.node(S3).discarded_snapshots, [first]);
    assert_eq!(cluster.view(S3).staged(), Some(&second));
    cluster.announce_term(S2, S3, Term(7));
    assert_eq!(cluster.node(S3).installed_snapshots, [second]);
    assert_eq!(cluster.node(S3).applied, newer);
}

/// If a snapshot is replaced and then received again in the same batch of inputs, the host must not
/// be told to delete it.
#[test]
fn snapshot_staged_again_before_a_drain_is_not_discarded() {
    let (mut cluster, first) = s3_behind_a_snapshot();
    let state = cluster.node(S1).applied.clone();
    cluster.partition(&[S3], &[S1, S2]);
    cluster.commit_all(S1, &["e"]);
    let second = cluster.take_snapshot(S1);
    // S3 has not seen term 7, so it cannot install these snapshots yet, and only keeps the latest.
    cluster.receive_snapshot(S3, Term(7), &first, &state);
    let lane = Lane {
        term: Term(7),
        ..Lane::default()
    };
    let inputs = [&second, &first].map(|meta| Input::SnapshotReceived(lane, meta.clone()));
    cluster.feed(S3, inputs);
    assert_eq!(cluster.node(S3).discarded_snapshots, [second]);
    cluster.announce_term(S2, S3, Term(7));
    assert_eq!(cluster.node(S3).installed_snapshots, [first]);
}

#[test]
fn earlier_write_does_not_acknowledge_the_snapshot() {
    let (mut cluster, snapshot) = s3_behind_a_snapshot();
    cluster.auto_persist = false;
    // S3 receives entry 4, and then the snapshot while that entry's write is pending.
    cluster.inject(
        S1,
        S3,
        Term(1),
        append(
            Term(1),
            Round(1),
            Prev(LogId::new(1, 3)),
            &[LogId::new(1, 4)],
            LeaderCommit(3),
        ),
    );
    let state = cluster.node(S1).applied.clone();
    cluster.receive_snapshot(S3, Term(1), &snapshot, &state);
    // The first write stores the appended entry, and only the second installs the snapshot.
    cluster.complete_write(S3);
    assert_eq!(replies(&cluster, S3), []);
    cluster.complete_write(S3);
    assert_eq!(replies(&cluster, S3), [snapshot.last.index]);
}
