//! How a leader deals with a suspect peer.

use super::*;
use raftwerk_core::trace::{IgnoreReason, Kind, Pace};

/// The leader resends the entries that a peer lost to log corruption (pitfall R5). The peer's first
/// reply starts a new session, which resets `matchIndex` but not `commitIndex`.
#[test]
fn r5_suspect_peer_gets_its_lost_entries_again() {
    let mut cluster = cluster_with_b_at_index_4(3);
    cluster.partition(&[S3], &[S1, S2]);
    cluster.commit_all(S1, &["c"]);
    assert_eq!(
        (cluster.peer(S1, S2).matched, cluster.view(S1).commit()),
        (Index(5), Index(5))
    );
    cluster.slow_disks = [S2].into();
    // S2 restarts with its log corrupt from index 3 on, which makes it suspect.
    cluster.restart_corrupted(S2, Index(3));
    cluster.messages.clear();
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    let peer = cluster.peer(S1, S2);
    assert!(peer.suspect);
    // S2's `matchIndex` falls back to 2. `promised` remembers that S2 had acknowledged index 5.
    assert_eq!((peer.matched, peer.promised), (Index(2), Index(5)));
    assert_eq!(
        cluster.view(S1).commit(),
        Index(5),
        "the entry stays committed although S2 has lost it"
    );
    let promised = Index(5);
    let peer = NodeId(S2);
    let expected = Kind::PeerSuspect { peer, promised };
    assert!(cluster.has_event(S1, |kind| *kind == expected));
    cluster.slow_disks.clear();
    cluster.complete_writes(S2);
    cluster.deliver_all();
    assert_eq!(cluster.peer(S1, S2).matched, Index(5));
    assert!(!cluster.peer(S1, S2).suspect && !cluster.is_suspect(S2));
    assert!(cluster.has_event(S1, |kind| *kind == Kind::PeerTrusted { peer }));
}

/// An acknowledgement from before a peer reported log corruption is ignored (pitfall R4). If it
/// counted, it would commit an entry that only S1 has.
#[test]
fn r4_acknowledgement_from_the_old_session_is_ignored() {
    let mut cluster = cluster_with_b_at_index_4(3);
    cluster.partition(&[S3], &[S1, S2]);
    cluster.propose(S1, Ticket(1), "c").expect("accepted");
    cluster.deliver_if(|message| message.to == NodeId(S2));
    let acks = |message: &Message| {
        message.from == NodeId(S2) && matches!(message.body, Body::AppendReply { .. })
    };
    let late: Vec<Message> = cluster
        .messages
        .iter()
        .filter(|message| acks(message))
        .cloned()
        .collect();
    assert!(!late.is_empty());
    cluster.messages.clear();
    cluster.slow_disks = [S2].into();
    cluster.restart_corrupted(S2, Index(4));
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();

    // `suspect` means that the leader knows of S2's corrupt log.
    assert!(cluster.peer(S1, S2).suspect);
    for message in late {
        cluster.deliver(message);
    }
    assert!(cluster.peer(S1, S2).matched < Index(5));
    assert_eq!(cluster.view(S1).commit(), Index(4));
    cluster.complete_writes(S2);
    cluster.deliver_all();
    assert_eq!(
        cluster.view(S1).commit(),
        Index(5),
        "S2 has the entry again"
    );
}

/// An acknowledgement that arrives before the corruption report can commit an entry that S2 has
/// already lost (pitfall D3). This is safe, because S2 does not vote until it has recovered the
/// entry.
#[test]
fn d3_acknowledgement_before_the_new_session_may_commit() {
    let mut cluster = cluster_with_b_at_index_4(3);
    cluster.partition(&[S3], &[S1, S2]);
    cluster.propose(S1, Ticket(1), "c").expect("accepted");
    cluster.deliver_if(|message| message.to == NodeId(S2));
    cluster.restart_corrupted(S2, Index(4));
    cluster.deliver_if(|message| message.from == NodeId(S2));
    assert_eq!(cluster.view(S1).commit(), Index(5));
    cluster.messages.clear();
    // S1, the only node that still has "c", is cut off. S3's log is at least as long as S2's
    // truncated log, so S3 would win if S2 voted.
    cluster.blocked_links.clear();
    cluster.partition(&[S1], &[S2, S3]);
    cluster.run_for(Span::millis(3_000));
    assert_ne!(cluster.leaders(), [S3], "S3 does not lead without \"c\"");
    cluster.blocked_links.clear();
    cluster.run_for(Span::millis(2_000));
    assert!((1..=3).all(|id| cluster.applied_commands(id) == ["a", "b", "c"]));
}

/// Each new corruption of a recovering (suspect) peer starts another replication session, which
/// resends the lost entries (pitfall D3).
#[test]
fn d3_further_corruption_starts_another_session() {
    let mut cluster = cluster_with_b_at_index_4(3);
    cluster.restart_with_unknown_loss(S2, Index(4));
    cluster.commit_all(S1, &["c"]);
    cluster.run_heartbeats(S1);
    assert_eq!(
        (cluster.peer(S1, S2).matched, cluster.is_suspect(S2)),
        (Index(5), true)
    );
    cluster.restart_corrupted(S2, Index(2));
    cluster.run_heartbeats(S1);
    assert_eq!(cluster.peer(S1, S2).matched, Index(5));
    assert_eq!(cluster.applied_commands(S2), ["a", "b", "c"]);
    let is_new_session = |kind: &Kind| matches!(kind, Kind::PeerSuspect { .. });
    assert_eq!(cluster.count_events(S1, is_new_session), 2);
}

/// A peer that loses acknowledged entries without reporting corruption is neither repaired nor
/// counted (pitfall R5). The leader marks it as `suspect`.
#[test]
fn r5_peer_that_silently_lost_entries_is_not_trusted() {
    let mut cluster = cluster_with_b_at_index_4(3);
    cluster.partition(&[S3], &[S1, S2]);
    let disk = &mut cluster.nodes.get_mut(&S2).expect("known node").disk;
    disk.entries.truncate(3);
    cluster.restart(S2);
    cluster.run_heartbeats(S1);
    cluster.run_heartbeats(S1);
    // S2 had acknowledged index 4, but its log now ends at 3. The leader distrusts S2 (`suspect`),
    // and neither lowers its `matchIndex` nor probes it.
    let peer = cluster.peer(S1, S2);
    assert_eq!((peer.matched, peer.suspect), (Index(4), true));
    assert_eq!(peer.pace, Pace::Replicate);
    assert_eq!(cluster.view(S2).last().index, Index(3));
    let from = NodeId(S2);
    let reason = IgnoreReason::BrokenPromise;
    let reports_data_loss = |kind: &Kind| *kind == Kind::Ignored { from, reason };
    assert!(cluster.has_event(S1, reports_data_loss));
    assert_eq!(
        cluster.transfer(S1, Ticket(5), Some(S2)),
        Err(Refusal::Suspect)
    );
    // S3 is still cut off, and the leader does not count S2. So a new entry does not commit, even
    // once S1 and S2 have completed their writes.
    cluster.auto_persist = false;
    cluster.propose(S1, Ticket(6), "late").expect("accepted");
    cluster.deliver_all();
    let committed = cluster.view(S1).commit();
    cluster.complete_writes(S1);
    cluster.complete_writes(S2);
    cluster.deliver_all();
    assert_eq!(cluster.view(S1).commit(), committed);
    // A transfer that names no target does not choose S2 either.
    cluster.auto_persist = true;
    cluster.complete_writes(S1);
    cluster.blocked_links.clear();
    cluster.run_heartbeats(S1);
    cluster.run_heartbeats(S1);
    cluster
        .transfer(S1, Ticket(7), None)
        .expect("S3 is a valid target");
    cluster.deliver_all();
    assert_eq!(cluster.leaders(), [S3]);
}

/// A rejection from the same heartbeat round as an acknowledgement may just be reordered, so it
/// does not prove data loss (pitfall R5).
#[test]
fn r5_reordered_rejection_is_not_data_loss() {
    let mut cluster = cluster_with_b_at_index_4(3);
    cluster.propose(S1, Ticket(7), "c").expect("accepted");
    cluster.deliver_if(|message| matches!(message.body, Body::Append { .. }));
    let s2_reply = cluster
        .messages
        .iter()
        .find(|message| message.from == NodeId(S2))
        .cloned();
    let mut late = s2_reply.expect("in flight").body;
    cluster.deliver_all();
    assert_eq!(cluster.peer(S1, S2).matched, Index(5));
    // Turn S2's earlier reply into a rejection from the same round, and deliver it late.
    if let Body::AppendReply { result, .. } = &mut late {
        let probe = LogId::new(1, 4);
        let hint = LogId::ORIGIN;
        *result = AppendResult::Refused { probe, hint };
    }
    cluster.inject(S2, S1, Term(1), late);
    assert!(!cluster.peer(S1, S2).suspect);
}

/// Leadership is never transferred to a peer that is recovering from log corruption (a suspect
/// peer) (pitfall E16).
#[test]
fn e16_no_transfer_to_a_suspect_peer() {
    let mut cluster = cluster_with_b_at_index_4(3);
    cluster.restart_with_unknown_loss(S2, Index(4));
    cluster.run_heartbeats(S1);
    assert!(cluster.peer(S1, S2).suspect);
    assert_eq!(
        cluster.transfer(S1, Ticket(5), Some(S2)),
        Err(Refusal::Suspect)
    );
    cluster
        .transfer(S1, Ticket(6), None)
        .expect("S3 is a valid target");
    cluster.deliver_all();
    assert_eq!(cluster.leaders(), [S3]);

    // Corruption that is reported during a transfer aborts it.
    let mut cluster = cluster_with_b_at_index_4(3);
    cluster.partition(&[S2], &[S1, S3]);
    cluster.commit_all(S1, &["c"]);
    cluster.transfer(S1, Ticket(5), Some(S2)).expect("accepted");
    cluster.messages.clear();
    cluster.restart_with_unknown_loss(S2, Index(4));
    cluster.blocked_links.clear();
    cluster.run_heartbeats(S1);
    assert_eq!(
        cluster.outcomes(S1).last(),
        Some(&(5, Outcome::Aborted(Abort::TargetSuspect)))
    );
    assert_eq!(cluster.leaders(), [S1]);
}

/// A transfer without a named target fails if the only reachable peer has a corrupt log (pitfall
/// E16).
#[test]
fn e16_transfer_fails_if_only_a_suspect_peer_is_reachable() {
    let mut cluster = cluster_with_b_at_index_4(3);
    cluster.restart_with_unknown_loss(S2, Index(4));
    // S3 stays silent for longer than an election timeout, so it no longer counts as reachable.
    cluster.partition(&[S3], &[S1, S2]);
    cluster.now = cluster.now + Span::millis(300);
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    cluster.now = cluster.now + Span::millis(300);
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    assert_eq!(
        cluster.transfer(S1, Ticket(5), None),
        Err(Refusal::NoTarget)
    );
}

#[test]
fn repeated_acknowledgement_does_not_hide_data_loss() {
    let mut cluster = cluster_with_b_at_index_4(3);
    cluster.run_heartbeats(S1);
    // S2 has repeated its acknowledgement of index 4 in three more heartbeat rounds, and now
    // rejects entry 4 in the last of them (`echoed`). Replies within one round can be reordered,
    // but this round is later than the first acknowledgement, so the rejection proves data loss.
    let round = cluster.peer(S1, S2).echoed.0;
    cluster.inject(
        S2,
        S1,
        Term(1),
        append_reply(
            Term(1),
            Round(round),
            refused(Prev(LogId::new(1, 4)), Hint(LogId::new(1, 2))),
        ),
    );
    let peers_that_lost_data = cluster.view(S1).broken();
    assert_eq!(peers_that_lost_data, [NodeId(S2)]);
}

/// A peer with a corrupt log rejects AppendEntries with `Lacking`. For check-quorum, the leader
/// still records when it heard from that peer, and which heartbeat round the peer answered
/// (`echoed`).
#[test]
fn suspect_peer_still_counts_as_contact() {
    let mut cluster = cluster_with_b_at_index_4(3);
    let round = cluster.peer(S1, S2).echoed;
    let probe = LogId::new(1, 4);
    let hint = LogId::new(1, 2);
    let lacking = AppendResult::Lacking { probe, hint };
    cluster.inject(S2, S1, Term(1), append_reply(Term(1), round, lacking));
    let peer = cluster.peer(S1, S2);
    assert!(peer.suspect);
    assert_eq!((peer.echoed, peer.heard), (round, Some(cluster.now)));
}
