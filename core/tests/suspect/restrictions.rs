//! What a suspect node may and may not do.

use super::*;
use raftwerk_core::trace::{IgnoreReason, Kind, Role, VoteRefusal};
use std::assert_matches;

/// How many votes the node has rejected because its own log is corrupt.
fn refused_as_suspect(cluster: &Cluster, id: u64) -> usize {
    let suspect = VoteRefusal::Suspect;
    cluster.count_events(id, |kind| match kind {
        Kind::RefusedVote { reason, .. } => *reason == suspect,
        _ => false,
    })
}

/// A node that is recovering from log corruption (a suspect node) rejects pre-votes, votes and
/// transfer votes (pitfall E16). The candidate's log is as new as S2's truncated log, but lacks an
/// entry that S2 acknowledged.
#[test]
fn e16_suspect_node_grants_no_votes() {
    let mut cluster = cluster_with_b_at_index_4(3);
    cluster.restart_corrupted(S2, Index(4));
    cluster.now = cluster.now + Span::millis(1_000);
    let granted = request_vote(
        &mut cluster,
        S2,
        S3,
        Term(1),
        pre_vote(Term(2), LogId::new(1, 3)),
    );
    assert_eq!(granted, Some(false));
    let granted = request_vote(&mut cluster, S2, S3, Term(2), vote(LogId::new(1, 3)));
    assert_eq!((granted, cluster.view(S2).term()), (Some(false), Term(2)));
    let vote = Body::Vote {
        last: LogId::new(1, 3),
        transfer: true,
    };
    assert_eq!(
        request_vote(&mut cluster, S2, S3, Term(3), vote),
        Some(false)
    );
    assert_eq!(
        refused_as_suspect(&cluster, S2),
        3,
        "all three rejections cite the corrupt log"
    );

    // The trace cites the paper on protocol-aware recovery as the source of this rule.
    let section = cluster
        .node(S2)
        .events
        .iter()
        .find_map(|event| match event.kind {
            Kind::RefusedVote { .. } => Some(event.kind.section()),
            _ => None,
        });
    assert_eq!(section, Some("FAST 2018"));
    assert_eq!(cluster.view(S2).vote(), None);
}

/// A node with a corrupt log (a suspect node) starts no election: not on a timeout, and not on
/// TimeoutNow (pitfall E16).
#[test]
fn e16_suspect_node_never_campaigns() {
    let mut cluster = cluster_with_b_at_index_4(3);
    cluster.restart_corrupted(S2, Index(4));
    cluster.messages.clear();
    cluster.fire_election_timer(S2);
    assert_eq!(cluster.view(S2).role(), Role::Follower);
    let skipped_election = |kind: &Kind| matches!(kind, Kind::ElectionForgone { .. });
    assert_eq!(
        cluster.count_events(S2, skipped_election),
        1,
        "a timer fired by hand is traced"
    );
    // It does not campaign when its timer expires either.
    for _ in 0..5 {
        cluster.now = cluster.now + Span::millis(400);
        cluster.feed(S2, [Input::ExpireTimers]);
    }
    assert!(cluster.messages.is_empty());
    // It also ignores a TimeoutNow that matches its truncated log.
    cluster.inject(
        S1,
        S2,
        Term(1),
        heartbeat(Term(1), Round(9), Prev(LogId::new(1, 3)), LeaderCommit(0)),
    );
    cluster.messages.clear();
    let timeout_now = Body::TimeoutNow {
        last: LogId::new(1, 3),
        lane: first_session(1),
    };
    cluster.inject(S1, S2, Term(1), timeout_now);
    let ignored = cluster.has_event(S2, |kind| {
        matches!(
            kind,
            Kind::Ignored {
                reason: IgnoreReason::Suspect,
                ..
            }
        )
    });
    assert!(ignored && cluster.messages.is_empty());
    assert_eq!(
        (cluster.view(S2).role(), cluster.view(S2).term()),
        (Role::Follower, Term(1))
    );
}

/// A node with a corrupt log does not report its last index for a quorum read (pitfall L13). S2
/// acknowledged "b" but lost it, so that index would be too low.
#[test]
fn l13_suspect_node_ignores_quorum_reads() {
    let mut cluster = cluster_with_b_at_index_4(3);
    cluster.restart_corrupted(S2, Index(4));
    cluster.messages.clear();
    cluster.partition(&[S1], &[S2, S3]);
    cluster
        .read(S3, Ticket(9), ReadPath::Quorum)
        .expect("accepted");
    cluster.deliver_all();
    assert!(
        cluster.node(S3).read_results.is_empty(),
        "one of three is not a majority"
    );
    assert_eq!(
        // The quorum read has only one reply: S3's own last index.
        cluster.view(S3).marking().map(|round| round.marks.len()),
        Some(1)
    );
    let reported = |kind: &Kind| matches!(kind, Kind::ToldMark { .. });
    assert_eq!(cluster.count_events(S2, reported), 0);
}

/// A node with a corrupt log can start a quorum read, but its own last index does not count
/// (pitfall L13).
#[test]
fn l13_suspect_reader_does_not_count_itself() {
    let mut cluster = cluster_with_b_at_index_4(3);
    cluster.restart_corrupted(S2, Index(4));
    // S2 learns the commit index, which a quorum read needs, but not the lost entry.
    cluster.inject(
        S1,
        S2,
        Term(1),
        heartbeat(Term(1), Round(9), Prev(LogId::new(1, 3)), LeaderCommit(3)),
    );
    cluster.messages.clear();
    assert!(cluster.is_suspect(S2) && cluster.view(S2).commit() == Index(3));
    cluster.partition(&[S1], &[S2, S3]);
    cluster
        .read(S2, Ticket(9), ReadPath::Quorum)
        .expect("accepted");
    cluster.deliver_all();
    assert_eq!(
        // Only S3's last index counts toward the quorum read.
        cluster.view(S2).marking().map(|round| round.marks.len()),
        Some(1)
    );
    assert!(
        cluster.node(S2).read_results.is_empty(),
        "S3 alone is not a majority"
    );
}

/// A node with a corrupt log still replicates and confirms reads (pitfall D3). With S3 partitioned,
/// S1 and the recovering S2 form the quorum.
#[test]
fn d3_suspect_node_still_replicates_and_serves_reads() {
    let mut cluster = cluster_with_b_at_index_4(3);
    cluster.partition(&[S3], &[S1, S2]);
    cluster.restart_with_unknown_loss(S2, Index(3));
    cluster.run_heartbeats(S1);
    cluster.propose(S1, Ticket(7), "c").expect("accepted");
    cluster.deliver_all();
    assert!(
        cluster.is_suspect(S2),
        "S2 cannot tell how many entries it had acknowledged"
    );
    assert_eq!(cluster.view(S1).commit(), Index(5));
    cluster
        .read(S1, Ticket(8), ReadPath::Leader)
        .expect("accepted");
    cluster
        .read(S2, Ticket(9), ReadPath::Follower)
        .expect("accepted");
    cluster.run_for(Span::millis(100));
    assert_eq!(cluster.node(S1).read_results, [(Ticket(8), Ok(Index(5)))]);
    assert_eq!(cluster.node(S2).read_results, [(Ticket(9), Ok(Index(5)))]);
    assert_eq!(cluster.applied_commands(S2), ["a", "b", "c"]);
    cluster.run_for(Span::millis(2_000));
    assert_eq!(
        cluster.leaders(),
        [S1],
        "S2's heartbeat replies satisfy check-quorum"
    );
}

/// A node that starts with a corrupt log is *suspect*. Its view and its first trace event
/// (`FoundRot`) report the range of lost entries, and the term in which they were lost (pitfall
/// D3).
#[test]
fn d3_suspicion_is_reported() {
    let mut cluster = cluster_with_b_at_index_4(3);
    cluster.restart_corrupted(S2, Index(4));
    let suspicion = cluster.view(S2).suspect().expect("S2 is suspect");
    assert_eq!((suspicion.from, suspicion.to), (Index(4), Some(Index(4))));
    assert_eq!(suspicion.since, Term(1));
    assert!(!cluster.view(S2).suspect_alone());
    let alone = false;
    let found = Kind::FoundRot { suspicion, alone };
    assert_eq!(
        cluster.node(S2).events.first().map(|event| &event.kind),
        Some(&found)
    );

    // A sole voter also reports that it is `alone`: no other node can restore its log.
    let mut cluster = cluster_with_b_at_index_4(1);
    cluster.restart_corrupted(S1, Index(3));
    assert!(cluster.view(S1).suspect_alone());
    assert!(cluster.has_event(S1, |kind| matches!(
        kind,
        Kind::FoundRot { alone: true, .. }
    )));
    cluster.run_for(Span::millis(5_000));
    assert_eq!(cluster.view(S1).role(), Role::Follower);
}

/// Boot validates the stored record of corruption (the suspicion): entries `from..=to` were lost in
/// term `since` (pitfall D3).
#[test]
fn d3_boot_rejects_an_invalid_suspicion() {
    let members = Members::of_voters([S1, S2, S3].map(NodeId));
    let boot = |from: Index, to: Option<Index>, since: Term| {
        let mut disk = Durable::bootstrap(&members);
        disk.hard_state.term = Term(4);
        disk.condition = Condition::Suspect(Suspicion { from, to, since });
        Raft::boot(config(S1), disk, Time(0))
    };
    assert!(boot(Index(2), Some(Index(2)), Term(4)).is_ok());
    // `None` means that the end of the lost range is unknown.
    assert!(boot(Index(2), None, Term(1)).is_ok());

    // Invalid: the range is reversed, it starts at index 0, or the term is in the future.
    for result in [
        boot(Index(2), Some(Index(1)), Term(4)),
        boot(Index(0), None, Term(4)),
        boot(Index(2), None, Term(5)),
    ] {
        assert_matches!(result, Err(BootError::Log(_)));
    }
}
