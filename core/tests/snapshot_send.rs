//! Sending snapshots, and retaining the log for peers that receive one (paper 7, thesis 5.1 and
//! 5.3).

use crate::kit::*;
use raftwerk_core::trace::{CommitReason, InstallReason, Kind, Pace, SendEnd};
use raftwerk_core::*;

/// A follower that needs compacted entries installs one snapshot, and then continues from the log
/// (paper 7).
#[test]
fn p7_follower_catches_up_from_a_snapshot() {
    let (mut cluster, snapshot) = s3_behind_a_snapshot();
    cluster.run_heartbeats(S1);
    assert_eq!(
        cluster.node(S3).installed_snapshots,
        std::slice::from_ref(&snapshot)
    );
    assert_eq!(cluster.applied_commands(S3), ["a", "b", "c", "d"]);
    assert_eq!(cluster.view(S3).last(), snapshot.last);
    assert_eq!(cluster.view(S3).base(), snapshot.last);
    assert_eq!(cluster.view(S3).membership(), Some(&snapshot.membership));
    assert_eq!(cluster.peer(S1, S3).pace, Pace::Replicate);
    cluster.commit_all(S1, &["e"]);
    assert_eq!(cluster.applied_commands(S3), ["a", "b", "c", "d", "e"]);
    assert_eq!(
        cluster.count_events(S1, |kind| matches!(kind, Kind::SnapshotSent { .. })),
        1
    );

    // The trace shows the install, and that the snapshot advanced the commit index.
    let ahead = |kind: &Kind| {
        matches!(
            kind,
            Kind::InstallingSnapshot {
                reason: InstallReason::Ahead { .. },
                ..
            }
        )
    };
    assert!(cluster.has_event(S3, ahead));
    assert!(cluster.has_event(S3, |kind| matches!(kind, Kind::SnapshotInstalled { .. })));
    let known = CommitReason::Snapshot(snapshot.last);
    assert!(cluster.has_event(
        S3,
        |kind| matches!(kind, Kind::Committed { reason, .. } if *reason == known)
    ));
    cluster.restart(S3);
    assert_eq!(
        cluster.node(S3).applied,
        cluster.node(S1).applied[..snapshot.last.index.0 as usize]
    );
}

/// The leader leaves snapshot mode once a reply in the current session shows that the peer has
/// everything the snapshot covers (pitfall S8).
#[test]
fn s8_matching_reply_ends_the_snapshot_transfer() {
    let (mut cluster, snapshot) = s3_behind_a_snapshot();
    cluster.auto_deliver_snapshots = false;
    cluster.run_heartbeats(S1);
    let peer = |cluster: &Cluster| cluster.peer(S1, S3);
    // The leader's replication mode for S3 (`pace`) shows that it is sending the snapshot.
    assert_eq!(
        (peer(&cluster).pace, peer(&cluster).snapshot),
        (Pace::Snapshot, Some(snapshot.last))
    );
    // The snapshot ends at index 6. `reply` builds S3's report that it has received the log up to
    // `received`, in the replication session `lane`.
    let reply = |lane, received| Body::AppendReply {
        lane,
        round: Round(1),
        result: AppendResult::Accepted {
            durable: Index(0),
            received,
        },
        token: AgeToken::default(),
    };
    cluster.inject(S3, S1, Term(1), reply(first_session(1), Index(5)));
    assert_eq!(
        peer(&cluster).pace,
        Pace::Snapshot,
        "the peer's next entry is compacted"
    );
    cluster.inject(S3, S1, Term(1), reply(Lane::default(), Index(6)));
    assert_eq!(
        peer(&cluster).pace,
        Pace::Snapshot,
        "a reply from another session is ignored"
    );
    cluster.inject(S3, S1, Term(1), reply(first_session(1), Index(6)));
    assert_eq!(
        (peer(&cluster).pace, peer(&cluster).snapshot),
        (Pace::Replicate, None)
    );
    // A late failure report has no effect.
    let to = NodeId(S3);
    cluster.feed(
        S1,
        [Input::SnapshotTransferEnded(
            to,
            first_session(1),
            Streamed::Failed,
        )],
    );
    assert_eq!(peer(&cluster).pace, Pace::Replicate);
}

/// After a failed snapshot transfer, the peer's replication mode (`pace`) returns to probing, and
/// the next heartbeat triggers a retry (pitfall S8).
#[test]
fn s8_failed_transfer_is_retried() {
    let (mut cluster, snapshot) = s3_behind_a_snapshot();
    cluster.auto_deliver_snapshots = false;
    cluster.run_heartbeats(S1);
    assert_eq!(
        cluster.snapshot_transfers.len(),
        1,
        "one transfer despite several heartbeats"
    );
    // A failure report from another replication session (lane) is ignored.
    let other = Input::SnapshotTransferEnded(NodeId(S3), Lane::default(), Streamed::Failed);
    cluster.feed(S1, [other]);
    assert_eq!(
        cluster.peer(S1, S3).pace,
        Pace::Snapshot,
        "that was another session"
    );
    cluster.lose_snapshot();
    assert_eq!(cluster.peer(S1, S3).pace, Pace::Probe);
    let failed = |kind: &Kind| {
        matches!(
            kind,
            Kind::SnapshotUnsent {
                why: SendEnd::Failed,
                ..
            }
        )
    };
    assert!(cluster.has_event(S1, failed));
    cluster.deliver_all();
    assert_eq!(
        cluster.snapshot_transfers.len(),
        0,
        "the retry waits for a heartbeat"
    );
    cluster.run_heartbeats(S1);
    assert_eq!(cluster.snapshot_transfers.len(), 1);
    cluster.deliver_snapshot();
    cluster.deliver_all();
    assert_eq!(cluster.node(S3).installed_snapshots, [snapshot]);
}

/// A snapshot that was delivered but lost in the follower's crash is sent again after a timeout
/// (pitfall S8).
#[test]
fn s8_unconfirmed_snapshot_is_resent() {
    let (mut cluster, snapshot) = installing_on_s3();
    cluster.restart(S3);
    cluster.auto_persist = true;
    cluster.run_for(Span::millis(1_000));
    let unanswered = |kind: &Kind| {
        matches!(
            kind,
            Kind::SnapshotUnsent {
                why: SendEnd::Unanswered,
                ..
            }
        )
    };
    assert!(cluster.has_event(S1, unanswered));
    assert_eq!(cluster.snapshot_transfers.len(), 1);
    cluster.deliver_snapshot();
    cluster.deliver_all();
    assert_eq!(cluster.node(S3).installed_snapshots, [snapshot]);
}

/// A peer that rejects an entry it had acknowledged gets no snapshot, which would hide its data
/// loss (pitfall S8).
#[test]
fn s8_peer_that_lost_acknowledged_entries_gets_no_snapshot() {
    let (mut cluster, snapshot) = s3_behind_a_snapshot();
    assert_eq!(cluster.peer(S1, S2).matched, snapshot.last.index);
    cluster.feed(S1, [Input::Link(NodeId(S2), LINK_DOWN)]);
    // S2 rejects the snapshot's last entry, which it had acknowledged, and hints that its log ends
    // at index 3.
    let last = snapshot.last;
    let hint = LogId::new(1, 3);
    cluster.inject(
        S2,
        S1,
        Term(1),
        append_reply(Term(1), Round(99), refused(Prev(last), Hint(hint))),
    );
    // The leader keeps probing at the end of its log instead of sending the snapshot.
    assert_eq!(cluster.peer(S1, S2).pace, Pace::Probe);
    assert_eq!(cluster.peer(S1, S2).next, snapshot.last.index.next());
}

/// As soon as S3 rejects a probe, the leader starts the snapshot transfer and announces it with a
/// `SnapshotOffer`. The report of a broken link triggers the probe.
#[test]
fn offer_does_not_wait_for_a_heartbeat() {
    let (mut cluster, snapshot) = s3_behind_a_snapshot();
    cluster.feed(S1, [Input::Link(NodeId(S3), LINK_DOWN)]);
    cluster.deliver_if(|message| message.to == NodeId(S3));
    cluster.auto_deliver_snapshots = false;
    cluster.deliver_if(|message| message.from == NodeId(S3));
    assert_eq!(cluster.peer(S1, S3).pace, Pace::Snapshot);
    let offered =
        |body: &Body| matches!(body, Body::SnapshotOffer { meta, .. } if **meta == snapshot);
    assert!(cluster.is_in_flight(S1, S3, offered));
    assert_eq!(cluster.snapshot_transfers.len(), 1);
}

/// An unreachable peer is never sent a snapshot, because only a rejected probe triggers one
/// (pitfall S8).
#[test]
fn s8_unreachable_peer_gets_no_snapshot() {
    let mut cluster = Cluster::with(3, retain_no_entries);
    cluster.elect(S1);
    cluster.partition(&[S3], &[S1, S2]);
    for round in 0..5 {
        cluster.commit_all(S1, &["x", "y"]);
        cluster.take_snapshot(S1);
        let link_state = if round % 2 == 0 { LINK_UP } else { LINK_DOWN };
        cluster.feed(S1, [Input::Link(NodeId(S3), link_state)]);
        cluster.run_for(Span::millis(300));
    }
    assert_eq!(cluster.leaders(), [S1]);
    assert!(!cluster.has_event(S1, |kind| matches!(kind, Kind::SnapshotSent { .. })));
    assert_eq!(cluster.snapshot_transfers.len(), 0);
}

/// A leader whose log is fully compacted has no entries to send, so it probes with an empty request
/// (pitfall S10).
#[test]
fn s10_leader_with_an_empty_log_still_sends_a_snapshot() {
    let (mut cluster, snapshot) = s3_behind_a_snapshot();
    assert_eq!(cluster.view(S1).tail(usize::MAX), Vec::new());
    cluster.run_heartbeats(S1);
    assert_eq!(cluster.node(S3).installed_snapshots, [snapshot]);
}

/// Entries retained behind a snapshot spare a lagging peer the snapshot (pitfall S10). S3 lacks
/// three entries.
#[test]
fn s10_retained_entries_avoid_a_snapshot() {
    for (retained, expected_installs) in [(2, 1), (3, 0)] {
        let mut cluster = Cluster::with(3, |config| config.limits.retained_entries = retained);
        cluster.elect(S1);
        cluster.commit_all(S1, &["a"]);
        cluster.partition(&[S3], &[S1, S2]);
        cluster.commit_all(S1, &["b", "c", "d"]);
        cluster.take_snapshot(S1);
        cluster.blocked_links.clear();
        cluster.run_heartbeats(S1);
        assert_eq!(cluster.applied_commands(S3), ["a", "b", "c", "d"]);
        assert_eq!(
            cluster.node(S3).installed_snapshots.len(),
            expected_installs
        );
    }
}

/// The leader keeps the entries after a snapshot while it is being sent (pitfall S10). Otherwise
/// each snapshot could be outdated by the time it arrives.
#[test]
fn s10_log_is_retained_during_a_transfer() {
    let (mut cluster, snapshot) = s3_behind_a_snapshot();
    cluster.auto_deliver_snapshots = false;
    cluster.run_heartbeats(S1);
    for text in ["e", "f", "g"] {
        cluster.commit_all(S1, &[text]);
        cluster.take_snapshot(S1);
        assert_eq!(cluster.view(S1).base(), snapshot.last);
    }
    // No compaction (`Trimmed`) has gone beyond the snapshot that S3 is receiving. Its event would
    // have a later last compacted entry (`base`), and name no peer for which entries were kept.
    assert!(!cluster.has_event(
        S1,
        |kind| matches!(kind, Kind::Trimmed { kept_for: None, base, .. }
        if base.index > snapshot.last.index)
    ));
    cluster.deliver_snapshot();
    cluster.deliver_all();
    assert_eq!(
        cluster.node(S3).installed_snapshots,
        std::slice::from_ref(&snapshot)
    );
    cluster.run_heartbeats(S1);
    assert_eq!(
        cluster.applied_commands(S3),
        ["a", "b", "c", "d", "e", "f", "g"]
    );
    cluster.commit_all(S1, &["h"]);
    let newest = cluster.take_snapshot(S1);
    assert_eq!(
        cluster.view(S1).base(),
        newest.last,
        "nothing is retained for S3 any more"
    );
    assert_eq!(
        cluster.count_events(S1, |kind| matches!(kind, Kind::SnapshotSent { .. })),
        1
    );
}

/// S1 is sending S3 a snapshot that ends at index 3. Meanwhile, S1 keeps later entries from being
/// compacted, as long as they fit in `snapshot_bytes`: at most two one-byte commands.
fn sending_snapshot_to_s3() -> Cluster {
    let mut cluster = Cluster::with(3, |config| {
        retain_no_entries(config);
        // A one-byte command counts as 33 bytes.
        config.limits.snapshot_bytes = 2 * 33;
    });
    cluster.elect(S1);
    cluster.partition(&[S3], &[S1, S2]);
    cluster.commit_all(S1, &["b"]);
    cluster.take_snapshot(S1);
    cluster.messages.clear();
    cluster.blocked_links.clear();
    cluster.auto_deliver_snapshots = false;
    cluster.run_heartbeats(S1);
    cluster
}

/// A dead or very slow peer does not stop compaction (pitfall S10). `base` is the last compacted
/// entry.
#[test]
fn s10_log_retention_is_bounded() {
    let (mut cluster, _) = s3_behind_a_snapshot();
    cluster.auto_deliver_snapshots = false;
    cluster.run_heartbeats(S1);
    cluster.partition(&[S3], &[S1, S2]);
    cluster.run_for(Span::millis(400));
    cluster.commit_all(S1, &["e"]);
    let second = cluster.take_snapshot(S1);
    assert_eq!(
        cluster.view(S1).base(),
        second.last,
        "S3 was not heard for an election timeout"
    );

    // For a live peer, entries are kept only up to the byte limit, which is two entries here.
    let mut cluster = sending_snapshot_to_s3();
    assert_eq!(cluster.peer(S1, S3).pace, Pace::Snapshot);
    let base = cluster.view(S1).base();
    cluster.commit_all(S1, &["e", "f"]);
    cluster.take_snapshot(S1);
    assert_eq!(
        cluster.view(S1).base(),
        base,
        "two entries are retained for S3"
    );
    cluster.commit_all(S1, &["g"]);
    let last = cluster.take_snapshot(S1).last;
    assert_eq!(
        cluster.view(S1).base(),
        last,
        "three entries exceed the limit"
    );
}

/// A large snapshot raises the limit on the entries kept for its receiver, which might otherwise
/// never catch up (pitfall S10).
#[test]
fn s10_large_snapshot_retains_more_log() {
    let mut cluster = sending_snapshot_to_s3();
    let base = cluster.view(S1).base();
    cluster.commit_all(S1, &["e", "f", "g"]);
    cluster.take_snapshot_with_size(S1, 64 << 20);
    assert_eq!(cluster.view(S1).base(), base);
}

/// The core asks the host for a snapshot when either the entry limit or the byte limit is reached.
#[test]
fn snapshot_is_requested_at_either_limit() {
    let snapshot_requests_for = |change: &dyn Fn(&mut Config), texts: &[&str]| {
        let mut cluster = Cluster::with(1, |config| {
            config.switches.snapshots = true;
            change(config);
        });
        cluster.elect(S1);
        cluster.commit_all(S1, texts);
        (cluster.node(S1).snapshot_requests.clone(), cluster)
    };
    let six = ["a", "b", "c", "d", "e", "f"];
    let (indexes, mut cluster) =
        snapshot_requests_for(&|config| config.limits.snapshot_entries = 4, &six);
    assert_eq!(
        indexes,
        [Index(4), Index(8)],
        "one request per four entries"
    );
    assert!(cluster.has_event(S1, |kind| matches!(
        kind,
        Kind::SnapshotDue { entries: 4, .. }
    )));
    cluster.take_snapshot(S1);
    cluster.commit_all(S1, &["g", "h", "i"]);
    assert_eq!(cluster.node(S1).snapshot_requests.len(), 2);
    cluster.commit_all(S1, &["j"]);
    assert_eq!(cluster.node(S1).snapshot_requests.last(), Some(&Index(12)));
    // The limit is reached at the third entry. Each has 32 bytes of overhead, the membership adds 8
    // bytes for its one voter, and "x" adds 1.
    let bytes = |config: &mut Config| config.limits.snapshot_bytes = 3 * 32 + 8 + 1;
    let (indexes, _) = snapshot_requests_for(&bytes, &["x"]);
    assert_eq!(indexes, [Index(3)]);
    let (indexes, _) = snapshot_requests_for(&|config| config.switches.snapshots = false, &six);
    assert_eq!(indexes, []);
}

/// The leader receives S3's rejection and the report of a new snapshot before the host polls it.
/// The host must not be told to send the old snapshot, which it has just replaced.
#[test]
fn the_newest_snapshot_is_sent() {
    let (mut cluster, _) = s3_behind_a_snapshot();
    cluster.partition(&[S3], &[S1, S2]);
    cluster.commit_all(S1, &["e"]);
    cluster.feed(S1, [Input::Link(NodeId(S3), LINK_DOWN)]);
    let base = cluster.view(S1).base();

    // Store a newer snapshot, but do not report it to the core yet.
    let (mut meta, state) = {
        let node = cluster.node(S1);
        let at = node.raft.view().applied();
        let meta = node
            .raft
            .snapshot_meta(at)
            .expect("the entry is in the log");
        (meta, node.applied.clone())
    };
    meta.hash = hash(&state);
    meta.bytes = 1;
    let node = cluster.nodes.get_mut(&S1).expect("present");
    node.files = Files::from([(meta.last, SnapshotFile::new(&meta, state))]);
    node.disk.snapshot = Some(meta.clone());

    // Both inputs arrive before the host polls the leader. S3's rejection makes the leader choose
    // the old snapshot. The report of the newer snapshot must then change that choice.
    let refusal = Message {
        cluster: CLUSTER_ID,
        from: NodeId(S3),
        to: NodeId(S1),
        term: Term(1),
        body: append_reply(
            Term(1),
            Round(1),
            refused(Prev(base), Hint(LogId::new(1, 3))),
        ),
    };
    let inputs = [Input::Receive(refusal), Input::SnapshotStored(meta.clone())];
    cluster.feed(S1, inputs);
    assert_eq!(cluster.snapshot_transfers.len(), 1);
    assert_eq!(cluster.snapshot_transfers[0].meta, meta);
    let offered = |body: &Body| matches!(body, Body::SnapshotOffer { meta: offered, .. } if **offered == meta);
    assert!(cluster.is_in_flight(S1, S3, offered));
}

#[test]
fn a_snapshot_is_large_above_16_mib() {
    // S3 is receiving a snapshot that ends at index 3, and the three commands after it exceed what
    // the leader normally retains. Only if its new snapshot is above 16 MiB does the leader keep
    // them anyway. Otherwise it compacts up to index 6.
    for (bytes, last_compacted) in [(16 << 20, 6), ((16 << 20) + 1, 3)] {
        let mut cluster = sending_snapshot_to_s3();
        cluster.commit_all(S1, &["e", "f", "g"]);
        cluster.take_snapshot_with_size(S1, bytes);
        assert_eq!(cluster.view(S1).base().index, Index(last_compacted));
    }
}

/// The leader keeps the entries after index 3 for S3, which is receiving a snapshot. Once S3 has
/// been silent for an election timeout, the leader compacts them.
#[test]
fn nothing_is_retained_for_a_silent_peer() {
    // One microsecond before the peer counts as unreachable, its entries are still retained.
    for (micros_early, last_compacted) in [(1, 3), (0, 4)] {
        let mut cluster = sending_snapshot_to_s3();
        cluster.commit_all(S1, &["e"]);
        cluster.now = cluster.now + config(S1).timing.election_max - Span(micros_early);
        cluster.take_snapshot(S1);
        assert_eq!(cluster.view(S1).base().index, Index(last_compacted));
    }
}

/// While S3 receives a snapshot, the leader keeps at most two later commands for it. With three, it
/// compacts its whole log. One more command would fit, but is useless to S3 without the earlier
/// ones, so it is compacted too. `base` is the last compacted entry.
#[test]
fn retention_does_not_resume_after_compaction() {
    let mut cluster = sending_snapshot_to_s3();
    for texts in [&["e", "f", "g"][..], &["h"]] {
        cluster.commit_all(S1, texts);
        let snapshot = cluster.take_snapshot(S1);
        assert_eq!(cluster.view(S1).base(), snapshot.last);
    }
}

/// While a snapshot is being sent, the log is compacted only up to that snapshot, and the trace
/// names the peer that needs the rest.
#[test]
fn compaction_stops_at_the_snapshot_in_transfer() {
    let mut cluster = Cluster::with(5, |config| config.limits.retained_entries = 2);
    cluster.elect(S1);
    cluster.partition(&[S4, S5], &[S1]);
    cluster.commit_all(S1, &["a", "b", "c", "d"]);
    let sent = cluster.take_snapshot(S1).last;
    cluster.blocked_links.clear();
    cluster.auto_deliver_snapshots = false;
    cluster.run_heartbeats(S1);
    assert_eq!(cluster.snapshot_transfers.len(), 2);
    for texts in [&["e"][..], &["f", "g"]] {
        cluster.commit_all(S1, texts);
        cluster.take_snapshot(S1);
    }
    // S4 and S5 are receiving the snapshot that ends at index 6. With two entries retained, the
    // snapshot after "e" compacts up to index 5. The one after "g" would compact up to 7, but stops
    // at 6, and so removes one entry. The event names only the first of the two peers.
    assert_eq!(cluster.view(S1).base(), sent);
    let trimmed = Kind::Trimmed {
        base: sent,
        removed: 1,
        kept_for: Some(NodeId(S4)),
    };
    assert!(cluster.has_event(S1, |kind| *kind == trimmed));
}

#[test]
fn compaction_does_not_affect_a_caught_up_peer() {
    let (cluster, _) = s3_behind_a_snapshot();
    assert_eq!(cluster.peer(S1, S2).pace, Pace::Replicate);
}

/// A peer that has the last compacted entry (the log's base, index 6) can continue from the log.
#[test]
fn peer_at_the_log_base_needs_no_snapshot() {
    // S3 rejects the request that follows entry 7. The leader knows that S3 has entry 6 either from
    // an earlier acknowledgement (first case) or from the hint in that rejection (second case). So
    // it probes from index 7 instead of sending the snapshot.
    for (durable, hinted_index) in [(Index(6), 3), (Index(3), 6)] {
        let (mut cluster, snapshot) = s3_behind_a_snapshot();
        let received = snapshot.last.index;
        let result = AppendResult::Accepted { durable, received };
        cluster.inject(S3, S1, Term(1), append_reply(Term(1), Round(1), result));
        cluster.propose(S1, Ticket(1), "e").expect("accepted");
        cluster.propose(S1, Ticket(2), "f").expect("accepted");
        cluster.inject(
            S3,
            S1,
            Term(1),
            append_reply(
                Term(1),
                Round(1),
                refused(Prev(LogId::new(1, 7)), Hint(LogId::new(1, hinted_index))),
            ),
        );
        let peer = cluster.peer(S1, S3);
        assert_eq!((peer.pace, peer.next), (Pace::Probe, Index(7)));
    }
}
