//! Log truncation, acknowledgements and commitment (paper 5.3, 5.4.2).

use crate::kit::*;
use raftwerk_core::trace::{IgnoreReason, Kind, Role};
use raftwerk_core::*;

/// A delayed AppendEntries that is a prefix of the log does not remove the later entries (pitfall
/// R1).
#[test]
fn r1_delayed_append_does_not_truncate() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.propose(S1, Ticket(1), "a").expect("accepted");
    let late = cluster.messages.clone();
    cluster.propose(S1, Ticket(2), "b").expect("accepted");
    cluster.deliver_all();
    assert_eq!(cluster.view(S2).last(), LogId::new(1, 4));
    assert!(!late.is_empty());
    cluster.messages = late;
    cluster.deliver_all();
    assert_eq!(cluster.view(S2).last(), LogId::new(1, 4));

    // Nor does a heartbeat or a request for an earlier part of the log.
    cluster.inject(
        S1,
        S2,
        Term(1),
        heartbeat(Term(1), Round(9), Prev(BOOTSTRAP_ENTRY), LeaderCommit(0)),
    );
    cluster.inject(
        S1,
        S2,
        Term(1),
        append(
            Term(1),
            Round(9),
            Prev(BOOTSTRAP_ENTRY),
            &[LogId::new(1, 2)],
            LeaderCommit(0),
        ),
    );
    assert_eq!(cluster.view(S2).last(), LogId::new(1, 4));
}

/// A follower truncates its log (`CutLog`) only from the first conflicting entry (pitfall R1). The
/// new leader's entries match up to index 3 and conflict at index 4.
#[test]
fn r1_conflict_truncates_from_the_first_difference() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.partition(&[S1], &[S2, S3]);
    for ticket in 1..=3 {
        cluster.propose(S1, Ticket(ticket), "x").expect("accepted");
    }
    assert_eq!(cluster.log_terms(S1), [0, 1, 1, 1, 1]);
    cluster.inject(
        S2,
        S1,
        Term(2),
        append(
            Term(2),
            Round(1),
            Prev(LogId::new(1, 2)),
            &[LogId::new(1, 3), LogId::new(2, 4)],
            LeaderCommit(2),
        ),
    );
    assert_eq!(cluster.log_terms(S1), [0, 1, 1, 2]);
    assert!(cluster.has_event(S1, |kind| matches!(
        kind,
        Kind::CutLog {
            at: Index(4),
            mine: Term(1),
            theirs: Term(2),
            removed: 2
        }
    )));
    let disk: Vec<u64> = cluster
        .node(S1)
        .disk
        .entries
        .iter()
        .map(|entry| entry.id.term.0)
        .collect();
    assert_eq!(disk, [0, 1, 1, 2]);
}

/// A committed entry is never truncated (pitfall R1).
#[test]
fn r1_committed_entry_is_never_truncated() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.deliver_all();
    assert_eq!(cluster.view(S1).commit(), Index(3));
    // A leader of term 2 sends a different entry at index 3.
    cluster.inject(
        S2,
        S1,
        Term(2),
        append(
            Term(2),
            Round(1),
            Prev(BOOTSTRAP_ENTRY),
            &[LogId::new(1, 2), LogId::new(2, 3)],
            LeaderCommit(3),
        ),
    );
    // The request conflicts with committed entry 3, so the node halts instead of truncating.
    assert_eq!(cluster.node(S1).halted, Some(Fence::CommittedCut));
    assert_eq!(cluster.log_terms(S1), [0, 1, 1]);
}

/// A follower acknowledges and commits only the prefix that it has matched against the current
/// leader (pitfall R2).
#[test]
fn r2_follower_acknowledges_only_the_matched_prefix() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.partition(&[S1], &[S2, S3]);
    cluster
        .propose(S1, Ticket(1), "never seen by others")
        .expect("accepted");
    cluster.deliver_all();
    assert_eq!(cluster.view(S1).durable(), Index(3));
    // S2 leads a newer term, and its heartbeat matches only the common prefix.
    cluster.inject(
        S2,
        S1,
        Term(2),
        heartbeat(Term(2), Round(1), Prev(LogId::new(1, 2)), LeaderCommit(99)),
    );
    let expected = accepted(Index(2));
    assert!(cluster.is_in_flight(S1, S2, |body| {
        matches!(body, Body::AppendReply { round: Round(1), result, .. } if *result == expected)
    }));
    assert_eq!(
        cluster.view(S1).commit(),
        Index(2),
        "only the prefix is committed"
    );
}

/// No stale or reordered reply lowers a peer's `matchIndex` (pitfall R3).
#[test]
fn r3_stale_replies_never_lower_match_index() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    for ticket in 1..=3 {
        cluster.propose(S1, Ticket(ticket), "x").expect("accepted");
    }
    cluster.deliver_all();
    cluster
        .propose(S1, Ticket(4), "in flight")
        .expect("accepted");
    // S2 has acknowledged index 5, and entry 6 is in flight. Stale and reordered results follow.
    let results = [
        accepted(Index(3)),
        refused(Prev(LogId::new(1, 2)), Hint(BOOTSTRAP_ENTRY)),
        refused(Prev(LogId::new(1, 5)), Hint(BOOTSTRAP_ENTRY)),
        refused(Prev(LogId::new(0, 0)), Hint(LogId::new(0, 0))),
        refused(Prev(LogId::new(1, 6)), Hint(BOOTSTRAP_ENTRY)),
        refused(Prev(LogId::new(1, 5)), Hint(BOOTSTRAP_ENTRY)),
        accepted(Index(4)),
        refused(Prev(LogId::new(1, 9)), Hint(LogId::new(0, 0))),
    ];
    for result in results {
        cluster.inject(S2, S1, Term(1), append_reply(Term(1), Round(1), result));
        let peer = cluster.peer(S1, S2);
        assert_eq!(peer.matched, Index(5), "after {result:?}");
        assert!(peer.next > peer.matched, "after {result:?}");
    }
    assert_eq!(cluster.view(S1).commit(), Index(5));
    cluster.run_for(Span::millis(200));
    assert_eq!(cluster.peer(S1, S2).matched, Index(6));
}

/// A reply from another replication session (a `Lane`) is ignored (pitfall R4). Each case differs
/// from the current session in one field.
#[test]
fn r4_reply_from_another_session_is_ignored() {
    let other = [
        Lane {
            generation: 8,
            ..first_session(1)
        },
        Lane {
            membership: Index(0),
            ..first_session(1)
        },
        Lane {
            term: Term(0),
            ..first_session(1)
        },
    ];
    for lane in other {
        let mut cluster = Cluster::new(3);
        cluster.elect(S1);
        cluster.propose(S1, Ticket(1), "x").expect("accepted");
        let body = Body::AppendReply {
            lane,
            round: Round(99),
            result: accepted(Index(3)),
            token: AgeToken::default(),
        };
        cluster.inject(S2, S1, Term(1), body);
        assert_eq!(cluster.view(S1).commit(), Index(2));
        assert_eq!(cluster.peer(S1, S2).matched, Index(2));
        // `echoed` is the latest heartbeat round that the peer has answered.
        assert!(cluster.peer(S1, S2).echoed < Round(99));
        assert!(cluster.has_event(S1, |kind| matches!(
            kind,
            Kind::Ignored {
                reason: IgnoreReason::StaleLane,
                ..
            }
        )));
    }
}

/// Entries that matched the previous leader are not acknowledged to a new one, whose log may lack
/// them (pitfall R2).
#[test]
fn r2_match_with_an_old_leader_is_not_acknowledged() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    // S3 matches the leader of term 1 up to index 4.
    cluster.inject(
        S1,
        S3,
        Term(1),
        append(
            Term(1),
            Round(9),
            Prev(LogId::new(1, 2)),
            &[LogId::new(1, 3), LogId::new(1, 4)],
            LeaderCommit(0),
        ),
    );
    assert_eq!(cluster.view(S3).durable(), Index(4));
    cluster.messages.clear();
    let meta = SnapshotMeta {
        last: LogId::new(2, 9),
        membership: cluster.view(S3).membership().expect("bootstrapped").clone(),
        ..SnapshotMeta::default()
    };
    // The leader of term 2 offers a snapshot. S3 has matched nothing with that leader yet.
    let lane = first_session(2);
    let round = Round(1);
    let meta = meta.into();
    cluster.inject(S2, S3, Term(2), Body::SnapshotOffer { lane, round, meta });
    let matched = cluster
        .messages
        .iter()
        .find_map(|message| match message.body {
            Body::SnapshotReply { matched, .. } => Some(matched),
            _ => None,
        });
    assert_eq!(matched, Some(Index(0)));
}

/// A heartbeat's `leaderCommit` and `prevLogIndex` never exceed the peer's `matchIndex` (pitfall
/// R5).
#[test]
fn r5_leader_commit_is_capped_at_match_index() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.partition(&[S3], &[S1, S2]);
    for ticket in 1..=5 {
        cluster.propose(S1, Ticket(ticket), "x").expect("accepted");
    }
    cluster.deliver_all();
    cluster.fire_heartbeat_timer(S1);
    // The `leaderCommit` and `prevLogIndex` of the heartbeat to a peer.
    let commit_and_prev_sent_to = |cluster: &Cluster, to: u64| {
        let mut messages = cluster
            .messages
            .iter()
            .filter(|message| message.to == NodeId(to));
        messages.find_map(|message| match message.body {
            Body::Append { commit, prev, .. } => Some((commit, prev.index)),
            _ => None,
        })
    };
    // S2 has the whole log. S3 was cut off when its log ended at index 2.
    let s2_match = Index(7);
    let s3_match = Index(2);
    assert_eq!(
        commit_and_prev_sent_to(&cluster, S2),
        Some((s2_match, s2_match))
    );
    assert_eq!(
        commit_and_prev_sent_to(&cluster, S3),
        Some((s3_match, s3_match)),
        "where S3 is known to agree"
    );
}

/// If a follower silently loses its log, neither it nor the leader halts (pitfall R5). Repairing
/// the follower requires a new node ID.
#[test]
fn r5_follower_that_lost_its_log_does_not_halt() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.run_for(Span::millis(200));
    assert_eq!(cluster.peer(S1, S2).matched, Index(3));
    // S2 loses everything but the bootstrap entry.
    cluster
        .nodes
        .get_mut(&S2)
        .expect("known node")
        .disk
        .entries
        .truncate(1);
    cluster.restart(S2);
    cluster.run_for(Span::millis(500));
    cluster.propose(S1, Ticket(2), "y").expect("accepted");
    cluster.run_for(Span::millis(2_000));
    assert_eq!(
        (cluster.leaders(), cluster.view(S1).term()),
        (vec![S1], Term(1))
    );
    assert_eq!(cluster.applied_commands(S1), ["x", "y"]);
    assert_eq!(
        cluster.peer(S1, S2).matched,
        Index(3),
        "matchIndex never decreases"
    );
    assert!(cluster.node(S2).halted.is_none());
}

/// An AppendEntries whose entries are not contiguous, or have impossible terms, is ignored (pitfall
/// R7).
#[test]
fn r7_malformed_entries_are_ignored() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    // Lists of `(term, index)` with a gap, a repeated index, or a decreasing or future term.
    let bad: [&[(u64, u64)]; 5] = [
        &[(1, 4)],
        &[(1, 3), (0, 4)],
        &[(1, 3), (1, 3)],
        &[(1, 3), (1, 5)],
        &[(5, 3)],
    ];
    for entries in bad {
        let entries = &Vec::from_iter(entries.iter().map(|&(term, index)| LogId::new(term, index)));
        cluster.inject(
            S1,
            S2,
            Term(1),
            append(
                Term(1),
                Round(3),
                Prev(LogId::new(1, 2)),
                entries,
                LeaderCommit(0),
            ),
        );
        assert_eq!(cluster.view(S2).last(), LogId::new(1, 2), "{entries:?}");
    }
    let malformed = cluster.node(S2).events.iter().filter(|event| {
        matches!(
            event.kind,
            Kind::Ignored {
                reason: IgnoreReason::Malformed,
                ..
            }
        )
    });
    assert_eq!(malformed.count(), bad.len());
    // Entry 3 of term 1 is a valid successor of entry 2.
    cluster.inject(
        S1,
        S2,
        Term(1),
        append(
            Term(1),
            Round(3),
            Prev(LogId::new(1, 2)),
            &[LogId::new(1, 3)],
            LeaderCommit(0),
        ),
    );
    assert_eq!(
        cluster.view(S2).last(),
        LogId::new(1, 3),
        "a well-formed request is accepted"
    );
}

/// A node applies a committed entry only once it is on its own disk (pitfall R16). Two followers
/// commit the entry before the leader's own write completes.
#[test]
fn r16_entries_are_applied_only_when_durable() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.slow_disks = [S1].into();
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.deliver_all();
    assert_eq!(
        (cluster.view(S1).commit(), cluster.view(S1).durable()),
        (Index(3), Index(2))
    );
    // The state machine has not been given entry 3, and the proposal has no outcome yet.
    assert_eq!(
        (
            cluster.view(S1).applying(),
            cluster.node(S1).completed.len()
        ),
        (Index(2), 0)
    );
    cluster.restart(S1);
    assert!(
        cluster.view(S1).last().index < Index(3),
        "the crash took the entry"
    );
    cluster.slow_disks.clear();
    cluster.run_for(Span::millis(2_000));
    assert!((1..=3).all(|id| cluster.applied_commands(id) == ["x"]));
}

/// The commit index never decreases, although a new leader may send a lower `leaderCommit` for a
/// while (pitfall R17).
#[test]
fn r17_commit_index_never_decreases() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    for ticket in 1..=3 {
        cluster.propose(S1, Ticket(ticket), "x").expect("accepted");
    }
    cluster.run_for(Span::millis(100));
    assert_eq!(cluster.view(S2).commit(), Index(5));
    // S3 leads terms 2 and 3. It sends two heartbeats and an entry, each with a `leaderCommit`
    // below 5.
    cluster.inject(
        S3,
        S2,
        Term(2),
        heartbeat(Term(2), Round(1), Prev(LogId::new(1, 2)), LeaderCommit(2)),
    );
    cluster.inject(
        S3,
        S2,
        Term(2),
        heartbeat(Term(2), Round(2), Prev(LogId::new(1, 5)), LeaderCommit(2)),
    );
    cluster.inject(
        S3,
        S2,
        Term(3),
        append(
            Term(3),
            Round(1),
            Prev(LogId::new(1, 5)),
            &[LogId::new(3, 6)],
            LeaderCommit(0),
        ),
    );
    assert_eq!(
        (
            cluster.view(S2).commit(),
            cluster.applied_commands(S2).len()
        ),
        (Index(5), 3)
    );
}

/// If entries are replaced while their write is pending, that write does not acknowledge the
/// replacements (pitfall R18).
#[test]
fn r18_write_of_replaced_entries_acknowledges_nothing() {
    let mut cluster = Cluster::new(3);
    cluster.auto_persist = false;
    let acknowledged = |cluster: &Cluster| {
        cluster.is_in_flight(S1, S3, |body| match body {
            Body::AppendReply {
                result: AppendResult::Accepted { durable, .. },
                ..
            } => *durable >= Index(2),
            _ => false,
        })
    };

    // S2 sends entries 2 and 3. Before they are durable, the new leader S3 replaces them.
    cluster.inject(
        S2,
        S1,
        Term(1),
        append(
            Term(1),
            Round(1),
            Prev(BOOTSTRAP_ENTRY),
            &[LogId::new(1, 2), LogId::new(1, 3)],
            LeaderCommit(0),
        ),
    );
    cluster.inject(
        S3,
        S1,
        Term(2),
        append(
            Term(2),
            Round(1),
            Prev(BOOTSTRAP_ENTRY),
            &[LogId::new(2, 2)],
            LeaderCommit(0),
        ),
    );
    assert_eq!(cluster.node(S1).writes.len(), 2);
    assert_eq!(cluster.node(S1).writes[1].cut_from, Some(Index(2)));
    cluster.complete_write(S1);
    assert_eq!(cluster.view(S1).durable(), Index(1));
    assert!(
        !acknowledged(&cluster),
        "the disk still has the replaced entries 2 and 3"
    );
    cluster.complete_write(S1);
    assert_eq!(cluster.view(S1).durable(), Index(2));
    assert!(acknowledged(&cluster));
}

/// A commit that arrives during the entry's write is applied as soon as the write completes
/// (pitfall R20).
#[test]
fn r20_commit_before_the_write_is_remembered() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.slow_disks = [S2].into();
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    // The leader commits with S3's help and notifies S2, whose disk is still busy.
    cluster.run_for(Span::millis(100));
    assert_eq!(cluster.view(S1).commit(), Index(3));
    cluster.inject(
        S1,
        S2,
        Term(1),
        heartbeat(Term(1), Round(99), Prev(LogId::new(1, 3)), LeaderCommit(3)),
    );
    assert!(cluster.applied_commands(S2).is_empty());
    cluster.complete_write(S2);
    assert_eq!(
        cluster.applied_commands(S2),
        ["x"],
        "no further message was needed"
    );
}

/// A `leaderCommit` that arrives before its entries takes effect when they arrive (pitfall R20).
#[test]
fn r20_commit_before_the_entries_is_remembered() {
    let mut cluster = Cluster::new(3);
    // A heartbeat has `leaderCommit` 3, but S2's log ends at index 1.
    cluster.inject(
        S1,
        S2,
        Term(1),
        heartbeat(Term(1), Round(1), Prev(BOOTSTRAP_ENTRY), LeaderCommit(3)),
    );
    assert_eq!(cluster.view(S2).commit(), Index(1));
    // Entries 2 and 3 then arrive in a request whose `leaderCommit` is 0.
    cluster.inject(
        S1,
        S2,
        Term(1),
        append(
            Term(1),
            Round(1),
            Prev(BOOTSTRAP_ENTRY),
            &[LogId::new(1, 2), LogId::new(1, 3)],
            LeaderCommit(0),
        ),
    );
    assert_eq!(cluster.view(S2).commit(), Index(3));
}

/// No message from its own term makes a leader change the entries in its log (pitfall R21).
#[test]
fn r21_a_leader_only_appends_to_its_log() {
    for body in every_body(1) {
        let mut cluster = Cluster::new(3);
        cluster.elect(S1);
        cluster.slow_disks = [S1].into();
        cluster.propose(S1, Ticket(1), "mine").expect("accepted");
        let before = cluster.view(S1).tail(99);
        cluster.inject(S2, S1, Term(1), body.clone());
        // This proposal is rejected if the message ended S1's leadership.
        cluster.propose(S1, Ticket(2), "next").ok();
        assert!(cluster.view(S1).tail(99).starts_with(&before), "{body:?}");
        let writes = &cluster.node(S1).writes;
        assert!(
            writes.iter().all(|write| write.cut_from.is_none()),
            "{body:?}"
        );
        let leads = cluster.view(S1).role() == Role::Leader;
        let is_from_leader = ["Append", "SnapshotOffer"].contains(&body.name());
        assert_eq!(
            leads, !is_from_leader,
            "only a message from a second leader ends S1's leadership"
        );
    }
}

/// A proposal whose leader is deposed before the commit ends as `Unknown` (pitfall R22).
#[test]
fn r22_proposal_is_unknown_after_losing_leadership() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.propose(S1, Ticket(1), "kept").expect("accepted");
    cluster.deliver_all();
    cluster.partition(&[S1], &[S2, S3]);
    cluster.propose(S1, Ticket(2), "lost").expect("accepted");
    cluster.run_for(Span::millis(1_000));
    let leader = cluster.leaders()[0];
    cluster
        .propose(leader, Ticket(3), "instead")
        .expect("accepted");
    cluster.blocked_links.clear();
    cluster.run_for(Span::millis(1_000));
    let expect = [
        (Ticket(1), Outcome::Committed(LogId::new(1, 3))),
        (Ticket(2), Outcome::Unknown),
    ];
    assert_eq!(cluster.node(S1).completed, expect);
    assert_eq!(
        cluster.applied_commands(S1),
        ["kept", "instead"],
        "the uncommitted entry was cut"
    );
}

/// A proposal that ended as `Unknown` gets no second outcome, even if the same node is re-elected
/// and commits it (pitfall R22).
#[test]
fn r22_unknown_proposal_is_not_settled_again() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.partition(&[S1], &[S2, S3]);
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.deliver_all();
    cluster.now = cluster.now + Span::millis(1_000);
    cluster.feed(S1, [Input::ExpireTimers]);
    assert_eq!(cluster.node(S1).completed, [(Ticket(1), Outcome::Unknown)]);
    cluster.blocked_links.clear();
    cluster.elect(S1);
    cluster.run_for(Span::millis(200));
    assert!((1..=3).all(|id| cluster.applied_commands(id) == ["x"]));
    assert_eq!(cluster.node(S1).completed.len(), 1);
}
