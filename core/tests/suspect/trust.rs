//! When a suspect node is trusted again.

use super::*;
use raftwerk_core::trace::{Kind, Role, TrustReason};

/// Why the node considered its corrupt log recovered, if it has.
fn why_log_is_trusted_again(cluster: &Cluster, id: u64) -> Option<TrustReason> {
    cluster
        .node(id)
        .events
        .iter()
        .find_map(|event| match event.kind {
            Kind::Trusted { reason, .. } => Some(reason),
            _ => None,
        })
}

/// A node with a corrupt log stays suspect, and so does not vote, until the lost entries are
/// durable again (pitfall D3).
#[test]
fn d3_trusted_once_the_lost_entries_are_durable() {
    let mut cluster = cluster_with_b_at_index_4(3);
    cluster.slow_disks = [S2].into();
    cluster.restart_corrupted(S2, Index(3));
    cluster.messages.clear();
    cluster.run_heartbeats(S1);
    assert_eq!(
        cluster.view(S2).last().index,
        Index(4),
        "the entries are only in memory"
    );
    assert!(cluster.is_suspect(S2), "they are not durable yet");
    assert_ne!(cluster.node(S2).disk.condition, Condition::Clean);
    cluster.complete_writes(S2);
    assert!(!cluster.is_suspect(S2));
    // S2 trusts its log again, because its disk has all the lost entries, up to index 4.
    assert_eq!(
        why_log_is_trusted_again(&cluster, S2),
        Some(TrustReason::Covered { to: Index(4) })
    );
    assert_eq!(
        cluster.node(S2).disk.condition,
        Condition::Clean,
        "the host has cleared the suspicion"
    );
    cluster.deliver_all();
    assert!(
        !cluster.peer(S1, S2).suspect,
        "the leader sees the recovery"
    );
    // From now on it is a voter like any other.
    cluster.partition(&[S1], &[S2, S3]);
    cluster.slow_disks.clear();
    cluster.now = cluster.now + Span::millis(1_000);
    cluster.elect(S3);
}

/// Matching the leader up to the corruption does not end the recovery (pitfall D3). S2 has lost the
/// committed "b", and S3 never had it. If S2 voted, S3 would lead without it.
#[test]
fn d3_matching_prefix_is_not_enough() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.commit_all(S1, &["a"]);
    cluster.partition(&[S3], &[S1, S2]);
    cluster.propose(S1, Ticket(1), "b").expect("accepted");
    cluster.deliver_all();
    assert_eq!(
        cluster.outcomes(S1)[1],
        (1, Outcome::Committed(LogId::new(1, 4)))
    );
    cluster.restart_corrupted(S2, Index(4));
    cluster.inject(
        S1,
        S2,
        Term(1),
        heartbeat(Term(1), Round(9), Prev(LogId::new(1, 3)), LeaderCommit(3)),
    );
    cluster.messages.clear();
    assert!(
        cluster.is_suspect(S2),
        "the matching prefix ends before the lost entry"
    );
    cluster.blocked_links.clear();
    cluster.partition(&[S1], &[S2, S3]);
    cluster.run_for(Span::millis(3_000));
    assert!(cluster.leaders().is_empty(), "no node leads without \"b\"");
    cluster.blocked_links.clear();
    cluster.run_for(Span::millis(1_000));
    assert!(!cluster.is_suspect(S2));
    cluster
        .propose(cluster.leaders()[0], Ticket(99), "c")
        .expect("accepted");
    cluster.run_for(Span::millis(500));
    assert!((1..=3).all(|id| cluster.applied_commands(id) == ["a", "b", "c"]));
}

/// A committed entry survives the corruption of one copy (pitfall D3). "b" is on S1, S2 and S3, and
/// S3's copy is corrupted. No leader may be elected until S1 or S2 returns.
#[test]
fn d3_committed_entry_survives_corruption() {
    let mut cluster = Cluster::new(5);
    cluster.elect(S1);
    cluster.commit_all(S1, &["a"]);
    cluster.partition(&[S1, S2, S3], &[S4, S5]);
    cluster.propose(S1, Ticket(1), "b").expect("accepted");
    cluster.deliver_all();
    assert_eq!(cluster.view(S1).commit(), Index(4));
    cluster.restart_corrupted(S3, Index(4));
    cluster.messages.clear();
    cluster.blocked_links.clear();
    cluster.partition(&[S1, S2], &[S3, S4, S5]);
    cluster.run_for(Span::millis(5_000));
    let leads = |id: u64| cluster.view(id).role() == Role::Leader;
    assert!(![S3, S4, S5].into_iter().any(leads));
    cluster.blocked_links.clear();
    cluster.partition(&[S2], &[S1, S3, S4, S5]);
    cluster.run_for(Span::millis(5_000));
    assert!(!cluster.is_suspect(S3));
    assert_eq!(cluster.applied_commands(S3), ["a", "b"]);
}

/// If the end of the lost range is unknown, only a durable entry from a newer term ends the
/// recovery (pitfall D3). Until then the node is suspect.
#[test]
fn d3_trusted_after_an_entry_from_a_newer_term() {
    let mut cluster = cluster_with_b_at_index_4(3);
    cluster.restart_with_unknown_loss(S2, Index(3));
    cluster.run_heartbeats(S1);
    cluster.commit_all(S1, &["c"]);
    assert_eq!(cluster.view(S2).durable(), Index(5));
    assert!(cluster.is_suspect(S2) && cluster.peer(S1, S2).suspect);
    cluster.now = cluster.now + Span::millis(1_000);
    cluster.slow_disks = [S2].into();
    cluster.elect(S3);
    cluster.run_heartbeats(S3);
    assert!(cluster.is_suspect(S2), "the entries are only in memory");
    cluster.complete_writes(S2);
    let since = Term(1);
    // S2 trusts its log again, because it has stored an entry newer than the term of the
    // corruption.
    assert_eq!(
        why_log_is_trusted_again(&cluster, S2),
        Some(TrustReason::NewerTerm { since })
    );
    cluster.deliver_all();
    assert!(!cluster.peer(S3, S2).suspect);
}

/// A restart does not end the recovery from corruption, so the node still rejects votes (pitfall
/// D3).
#[test]
fn d3_suspicion_survives_restarts() {
    let mut cluster = cluster_with_b_at_index_4(3);
    cluster.restart_with_unknown_loss(S2, Index(3));
    cluster.run_heartbeats(S1);
    for _ in 0..2 {
        cluster.restart(S2);
        // S2 still knows that it lost the entries from index 3 on, in term 1.
        assert_eq!(
            cluster.view(S2).suspect().map(|s| (s.from, s.since)),
            Some((Index(3), Term(1)))
        );
        cluster.now = cluster.now + Span::millis(1_000);
        assert_eq!(
            request_vote(&mut cluster, S2, S3, Term(2), vote(LogId::new(1, 4))),
            Some(false)
        );
    }
    // S3's no-op reaches S2's disk, and S2 crashes before the write is reported.
    cluster.slow_disks = [S2].into();
    cluster.elect(S3);
    cluster.run_heartbeats(S3);
    while !cluster.node(S2).writes.is_empty() {
        cluster.store_oldest_write(S2);
    }
    assert!(cluster.is_suspect(S2));
    cluster.restart(S2);
    assert!(
        !cluster.is_suspect(S2),
        "the log has an entry from a newer term"
    );
    assert_eq!(cluster.node(S2).disk.condition, Condition::Clean);
}

/// A durable snapshot that covers the lost entries ends the recovery (pitfall D3).
#[test]
fn d3_trusted_after_installing_a_snapshot() {
    let mut cluster = Cluster::with(3, retain_no_entries);
    cluster.elect(S1);
    cluster.commit_all(S1, &["a", "b"]);
    cluster.take_snapshot(S1);
    cluster.slow_disks = [S2].into();
    cluster.restart_corrupted(S2, Index(2));
    cluster.messages.clear();
    cluster.run_heartbeats(S1);
    assert!(cluster.view(S2).installing() && cluster.is_suspect(S2));
    cluster.complete_writes(S2);
    cluster.deliver_all();
    assert_eq!(
        why_log_is_trusted_again(&cluster, S2),
        Some(TrustReason::Covered { to: Index(4) })
    );
    assert_eq!(cluster.applied_commands(S2), ["a", "b"]);
    assert!(!cluster.peer(S1, S2).suspect);
}

/// A node recovers even if its whole log, including the membership, is corrupt (pitfall D3).
#[test]
fn d3_node_recovers_its_whole_log() {
    let mut cluster = cluster_with_b_at_index_4(3);
    cluster.restart_corrupted(S2, Index(1));
    assert!(cluster.view(S2).membership().is_none());
    cluster.run_for(Span::millis(500));
    assert!(!cluster.is_suspect(S2));
    assert_eq!(cluster.applied_commands(S2), ["a", "b"]);
}

/// Corrupting every node in turn loses nothing if each has time to recover (pitfall D3).
#[test]
fn d3_sequential_corruption_of_all_nodes_loses_nothing() {
    let mut cluster = cluster_with_b_at_index_4(3);
    for (round, id) in [S2, S3, S1, S2].into_iter().enumerate() {
        cluster.restart_corrupted(id, Index(2));
        cluster.run_for(Span::millis(2_000));
        assert!(!cluster.is_suspect(id), "S{id}");
        let ticket = 50 + round as u64;
        cluster
            .propose(cluster.leaders()[0], Ticket(ticket), "x")
            .expect("accepted");
        cluster.run_for(Span::millis(500));
    }
    let all = ["a", "b", "x", "x", "x", "x"];
    assert!((1..=3).all(|id| cluster.applied_commands(id) == all));
}
