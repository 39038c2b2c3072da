//! When a received snapshot replaces the log, and when it is discarded (Figure 13).

use super::*;

/// A log that conflicts with the snapshot's last entry is discarded entirely (pitfall S1). This is
/// rule 7 of Figure 13.
#[test]
fn s1_conflicting_log_is_replaced() {
    let mut cluster = Cluster::with(3, retain_no_entries);
    cluster.elect(S1);
    cluster.commit_all(S1, &["a"]);

    // S1 appends five entries that never commit, while S2 takes over and compacts its log.
    cluster.partition(&[S1], &[S2, S3]);
    for (ticket, text) in [(1, "w"), (2, "x"), (3, "y"), (4, "z"), (5, "zz")] {
        cluster.propose(S1, Ticket(ticket), text).expect("accepted");
    }
    cluster.deliver_all();
    assert_eq!(cluster.view(S1).last(), LogId::new(1, 8));
    cluster.now = MUCH_LATER;
    cluster.elect(S2);
    cluster.commit_all(S2, &["b", "c"]);
    let snapshot = cluster.take_snapshot(S2);
    assert_eq!(
        snapshot.last,
        LogId::new(2, 6),
        "S1 has a conflicting entry of term 1 at this index"
    );
    cluster.blocked_links.clear();
    cluster.run_heartbeats(S2);
    // S1 installs the snapshot because its own entry at index 6 has term 1, and drops all eight
    // entries.
    let conflict = |kind: &Kind| {
        let reason = InstallReason::Conflict { mine: Term(1) };
        matches!(kind, Kind::InstallingSnapshot { reason: r, removed: 8, .. } if *r == reason)
    };
    assert!(cluster.has_event(S1, conflict));
    assert_eq!(cluster.node(S1).disk.entries, []);
    cluster.commit_all(S2, &["d"]);
    assert_eq!(cluster.applied_commands(S1), ["a", "b", "c", "d"]);
    assert_eq!(
        cluster.count_events(S2, |kind| matches!(kind, Kind::SnapshotSent { .. })),
        1,
        "one snapshot is enough"
    );
}

/// A snapshot that ends at or before the commit index is discarded, and the log is unchanged
/// (pitfall S2).
#[test]
fn s2_already_committed_snapshot_is_discarded() {
    let mut cluster = Cluster::with(3, retain_no_entries);
    cluster.elect(S1);
    cluster.commit_all(S1, &["a", "b"]);
    let old = cluster.take_snapshot(S1);
    let state = cluster.node(S1).applied.clone();
    cluster.commit_all(S1, &["c"]);
    // This one ends at the commit index, but with a wrong term. That is impossible, and is
    // ignored too.
    let mut conflicting = old.clone();
    conflicting.last = LogId::new(0, cluster.view(S3).commit().0);
    let before = (
        cluster.view(S3).last(),
        cluster.view(S3).commit(),
        cluster.view(S3).base(),
    );
    for meta in [old, conflicting] {
        cluster.receive_snapshot(S3, Term(1), &meta, &state);
        assert_eq!(
            (
                cluster.view(S3).last(),
                cluster.view(S3).commit(),
                cluster.view(S3).base()
            ),
            before
        );
        assert_eq!(cluster.node(S3).discarded_snapshots.last(), Some(&meta));
    }
    let is_ignored = |kind: &Kind| {
        let reason = SnapshotUseless::Committed { commit: Index(5) };
        matches!(kind, Kind::SnapshotIgnored { why: w, .. } if *w == reason)
    };
    assert!(cluster.has_event(S3, is_ignored));
    assert!(cluster.node(S3).installed_snapshots.is_empty());
}

/// If the log contains the snapshot's last entry, the snapshot only advances the commit index
/// (pitfall S2). The log is kept because later entries may have been acknowledged (Figure 13, rule
/// 6).
#[test]
fn s2_matching_snapshot_only_advances_the_commit_index() {
    let mut cluster = Cluster::with(3, retain_no_entries);
    cluster.elect(S1);
    cluster.commit_all(S1, &["a"]);
    // S3 gets entries but never hears that they are committed.
    for (ticket, text) in [(1, "b"), (2, "c")] {
        cluster.propose(S1, Ticket(ticket), text).expect("accepted");
    }
    cluster.deliver_if(
        |message| matches!(&message.body, Body::Append { entries, .. } if !entries.is_empty()),
    );
    // Only S2's replies reach the leader, which commits both entries.
    cluster.deliver_if(|message| message.from == NodeId(S2));
    cluster.deliver_if(|message| message.to == NodeId(S2));
    cluster.deliver_if(|message| message.from == NodeId(S2));
    assert!(cluster.view(S1).commit() > cluster.view(S3).commit());
    // The snapshot ends at an entry that S3 already has.
    let meta = cluster.take_snapshot(S1);
    let state = cluster.node(S1).applied.clone();
    cluster.receive_snapshot(S3, Term(1), &meta, &state);
    assert_eq!(cluster.view(S3).commit(), meta.last.index);
    assert_eq!(cluster.view(S3).base(), LogId::ORIGIN, "its own log stays");
    assert_eq!(cluster.node(S3).discarded_snapshots, [meta]);
    assert_eq!(cluster.node(S3).applied, state, "applied entry by entry");
    let in_log = |kind: &Kind| {
        matches!(
            kind,
            Kind::SnapshotIgnored {
                why: SnapshotUseless::InLog,
                ..
            }
        )
    };
    assert!(cluster.has_event(S3, in_log));
}

/// A follower answers a snapshot offer (InstallSnapshot without the data) with its last durable
/// index that matches the leader's log (pitfall S2).
#[test]
fn s2_offer_reply_reports_the_matching_index() {
    let (mut cluster, snapshot) = s3_behind_a_snapshot();
    let body = |meta: &SnapshotMeta| Body::SnapshotOffer {
        lane: first_session(1),
        round: Round(99),
        meta: meta.clone().into(),
    };
    cluster.inject(S1, S2, Term(1), body(&snapshot));
    assert_eq!(replies(&cluster, S2), [snapshot.last.index]);
    assert_eq!(cluster.messages.len(), 1, "one reply per offer");
    cluster.messages.clear();
    cluster.inject(S1, S3, Term(1), body(&snapshot));
    assert_eq!(
        replies(&cluster, S3),
        [Index(3)],
        "S3 reports its own shorter log"
    );
    // S3 now leads term 2. S2 has not matched any entry against S3 yet, but still reports its
    // committed entries, because every leader has those.
    cluster.messages.clear();
    let newer = Body::SnapshotOffer {
        lane: first_session(2),
        round: Round(1),
        meta: snapshot.clone().into(),
    };
    cluster.inject(S3, S2, Term(2), newer);
    assert_eq!(replies(&cluster, S2), [snapshot.last.index]);
}

/// An installed snapshot's membership replaces any uncommitted membership in the log (pitfall S6).
#[test]
fn s6_snapshot_membership_replaces_the_logs() {
    let (mut cluster, snapshot) = s3_behind_a_snapshot();
    cluster.auto_deliver_snapshots = false;
    let membership_entry = |id: LogId, voters: &[u64]| Entry {
        id,
        body: EntryBody::Membership(Members::of_voters(voters.iter().copied().map(NodeId)).into()),
    };
    let append_after = |term: Term, prev, entries, round: Round| Body::Append {
        lane: first_session(term.0),
        round,
        prev,
        entries,
        commit: Index(0),
        standing: Standing::default(),
    };
    // A short-lived leader appends a membership that never commits.
    let uncommitted = append_after(
        Term(2),
        LogId::new(1, 3),
        [membership_entry(LogId::new(2, 4), &[S1, S2, S3, S4, S5])].into(),
        Round(1),
    );
    cluster.inject(S2, S3, Term(2), uncommitted);
    assert_eq!(
        cluster.view(S3).membership().map(Membership::index),
        Some(Index(4))
    );
    let state = cluster.node(S1).applied.clone();
    cluster.receive_snapshot(S3, Term(1), &snapshot, &state);
    assert_eq!(cluster.view(S3).membership(), Some(&snapshot.membership));
    let known = snapshot.membership.id;
    let took_effect =
        |kind: &Kind| matches!(kind, Kind::MembershipInForce { id, .. } if *id == known);
    assert!(cluster.has_event(S3, took_effect));
    // Truncating a later membership reverts to the snapshot's.
    let after = snapshot.last;
    let index = after.index.0 + 1;
    cluster.inject(
        S2,
        S3,
        Term(2),
        append_after(
            Term(2),
            after,
            [membership_entry(LogId::new(2, index), &[S1, S2, S3, S4])].into(),
            Round(2),
        ),
    );
    assert_eq!(
        cluster.view(S3).membership().map(Membership::index),
        Some(Index(index))
    );
    // A leader of term 3 replaces that membership entry with a no-op.
    let entry = Entry {
        id: LogId::new(3, index),
        body: EntryBody::Noop,
    };
    cluster.inject(
        S1,
        S3,
        Term(3),
        append_after(Term(3), after, [entry].into(), Round(1)),
    );
    assert_eq!(cluster.view(S3).membership(), Some(&snapshot.membership));
    cluster.restart(S3);
    assert_eq!(cluster.view(S3).membership(), Some(&snapshot.membership));
}

/// A leader discards a received snapshot, because it already has all committed entries.
#[test]
fn leader_discards_a_snapshot() {
    let (mut cluster, snapshot) = s3_behind_a_snapshot();
    let state = cluster.node(S1).applied.clone();
    cluster.now = Time(60_000_000);
    cluster.elect(S2);
    cluster.receive_snapshot(S2, Term(1), &snapshot, &state);
    assert_eq!(cluster.node(S2).discarded_snapshots, [snapshot]);
    assert_eq!(cluster.view(S2).role(), Role::Leader);
}

#[test]
fn snapshot_newer_than_its_senders_term_is_discarded() {
    let (mut cluster, snapshot) = s3_behind_a_snapshot();
    let state = cluster.node(S1).applied.clone();
    cluster.receive_snapshot(S3, Term(0), &snapshot, &state);
    assert_eq!(cluster.node(S3).installed_snapshots, []);
    assert_eq!(cluster.node(S3).discarded_snapshots, [snapshot]);
}

#[test]
fn install_does_not_count_compacted_entries() {
    let (mut cluster, snapshot) = s3_behind_a_snapshot();

    // S3 compacts its whole log and appends one entry, so the install removes only that entry.
    cluster.take_snapshot(S3);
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
    let removed_one_entry =
        |kind: &Kind| matches!(kind, Kind::InstallingSnapshot { removed: 1, .. });
    assert!(cluster.has_event(S3, removed_one_entry));
}
