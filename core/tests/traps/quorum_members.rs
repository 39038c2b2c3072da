//! Quorum reads during membership changes.

use super::quorum::{cluster_with_x_at_index_3, fell_back, last_index_requests, quorum_read};
use crate::kit::*;
use raftwerk_core::trace::{FallBack, Kind};
use raftwerk_core::*;

/// A quorum read must not rely on an uncommitted membership (pitfall L13). S1 has replicated
/// "promote S5" only to S5. S3 then leads term 2, promotes S6 and commits a write. A majority of
/// S1's five voters has not seen that write.
#[test]
fn l13_uncommitted_membership_is_not_used() {
    let members = Members {
        learners: vec![NodeId(S5), NodeId(S6)],
        ..Members::of_voters([S1, S2, S3, S4].map(NodeId))
    };
    let mut cluster = Cluster::with_members(&members, |_| {});
    cluster.elect(S1);
    cluster.run_for(Span::millis(100));
    // The membership in which one learner is promoted and the other stays a learner.
    let target = |voter: u64, learner: u64| Members {
        learners: vec![NodeId(learner)],
        ..Members::of_voters([1, 2, 3, 4, voter].map(NodeId))
    };
    cluster
        .reconfigure(S1, Ticket(90), &target(S5, S6))
        .expect("accepted");
    cluster.partition(&[S1, S5], &[S2, S3, S4, S6]);
    cluster.deliver_all();
    assert_eq!(
        (cluster.view(S1).last(), cluster.view(S5).last()),
        (LogId::new(1, 3), LogId::new(1, 3))
    );
    // S3 wins term 2, promotes S6 instead, and commits "x" without S1, S2 and S5.
    cluster.now = MUCH_LATER;
    cluster.elect_without_replicating(S3);
    cluster.deliver_all();
    cluster.blocked_links.clear();
    cluster.partition(&[S2], &[S3, S4, S6]);
    cluster.partition(&[S1, S5], &[S3, S4, S6]);
    cluster
        .reconfigure(S3, Ticket(91), &target(S6, S5))
        .expect("accepted");
    cluster.deliver_all();
    cluster.propose(S3, Ticket(92), "x").expect("accepted");
    cluster.deliver_all();
    let done = (92, Outcome::Committed(LogId::new(2, 5)));
    assert!(
        cluster.outcomes(S3).contains(&done),
        "{:?}",
        cluster.outcomes(S3)
    );
    assert_eq!(
        cluster.view(S2).last(),
        LogId::new(2, 3),
        "S2 has the no-op entry"
    );
    quorum_read(&mut cluster, S1, Ticket(1));
    cluster.deliver_all();
    // A delayed AppendEntries from S3 replaces "promote S5" with S3's no-op, and commits index 3.
    // The read must not be served at that index, which is before "x".
    cluster.inject(
        S3,
        S1,
        Term(2),
        append(
            Term(2),
            Round(1),
            Prev(LogId::new(1, 2)),
            &[LogId::new(2, 3)],
            LeaderCommit(3),
        ),
    );
    assert!(
        !cluster
            .node(S1)
            .read_results
            .iter()
            .any(|(_, result)| result.is_ok())
    );
    assert!(fell_back(&cluster, S1));
    // After healing, a read succeeds and includes the write.
    cluster.blocked_links.clear();
    cluster.run_for(Span::millis(1_000));
    quorum_read(&mut cluster, S1, Ticket(2));
    cluster.run_for(Span::millis(500));
    let (ticket, result) = cluster
        .node(S1)
        .read_results
        .last()
        .copied()
        .expect("the request completed");
    assert!(
        ticket == Ticket(2) && result.is_ok_and(|at| at >= Index(5)),
        "{ticket:?}: {result:?}"
    );
}

/// A quorum read falls back to the leader if a voter reports a membership that the reader does not
/// know (pitfall L13).
#[test]
fn l13_newer_membership_in_a_reply_forces_a_fallback() {
    let mut cluster = cluster_with_x_at_index_3(3);
    cluster.join(S4);
    let with_learner_s4 = Members {
        learners: vec![NodeId(S4)],
        ..Members::of_voters([S1, S2, S3].map(NodeId))
    };
    cluster.partition(&[S2], &[S1, S3]);
    cluster
        .reconfigure(S1, Ticket(90), &with_learner_s4)
        .expect("accepted");
    cluster.deliver_all();
    assert_eq!(
        cluster.view(S2).membership().map(Membership::index),
        Some(Index(1))
    );
    cluster.blocked_links.clear();
    quorum_read(&mut cluster, S2, Ticket(1));
    cluster.deliver_if(|message| message.from == NodeId(S2) && message.to == NodeId(S3));
    cluster.deliver_if(|message| message.from == NodeId(S3));
    assert!(cluster.node(S2).read_results.is_empty());
    assert!(cluster.has_event(S2, |kind| matches!(
        kind,
        Kind::ReadFellBack {
            why: FallBack::NewerMembership {
                named_by: NodeId(S3),
                ..
            },
            ..
        }
    )));
    cluster.run_for(Span::millis(200));
    assert_eq!(cluster.node(S2).read_results, [(Ticket(1), Ok(Index(4)))]);
    // S2 now knows the committed membership, so quorum reads work without the leader again.
    cluster.partition(&[S1], &[S2, S3, S4]);
    quorum_read(&mut cluster, S2, Ticket(2));
    quorum_read(&mut cluster, S4, Ticket(3));
    cluster.deliver_all();
    assert_eq!(cluster.node(S2).read_results[1], (Ticket(2), Ok(Index(4))));
    assert_eq!(
        cluster.node(S4).read_results,
        [(Ticket(3), Ok(Index(4)))],
        "a learner reads too"
    );
}

/// A quorum read compares membership entries by term before index (pitfall L13). A deposed leader's
/// longer log has a membership that never committed. By index alone, it would look newer than the
/// committed one.
#[test]
fn l13_memberships_are_compared_by_term_first() {
    let mut cluster = cluster_with_x_at_index_3(3);
    cluster.join(S4);
    let with_learner_s4 = Members {
        learners: vec![NodeId(S4)],
        ..Members::of_voters([S1, S2, S3].map(NodeId))
    };
    // S3 gets two uncommitted entries of term 1. The second is a membership.
    cluster.partition(&[S1, S3], &[S2]);
    cluster.blocked_links.insert((S3, S1));
    cluster.propose(S1, Ticket(2), "never").expect("accepted");
    cluster
        .reconfigure(S1, Ticket(90), &with_learner_s4)
        .expect("accepted");
    cluster.deliver_all();
    assert_eq!(
        cluster
            .view(S3)
            .membership()
            .map(|membership| membership.id),
        Some(LogId::new(1, 5))
    );
    // S2 receives a committed membership of term 2 at index 4. It is newer than S3's, although its
    // index is lower.
    let mut entry = noop(2, 4);
    entry.body = EntryBody::Membership(Box::new(Members::of_voters([S1, S2, S3].map(NodeId))));
    cluster.inject(
        S1,
        S2,
        Term(2),
        Body::Append {
            lane: first_session(2),
            round: Round(1),
            prev: LogId::new(1, 3),
            entries: [entry].into(),
            commit: Index(4),
            standing: Standing::default(),
        },
    );
    assert_eq!(cluster.view(S2).commit(), Index(4));
    cluster.blocked_links.clear();
    cluster.partition(&[S1], &[S2, S3]);
    cluster.messages.clear();
    quorum_read(&mut cluster, S2, Ticket(1));
    cluster.deliver_all();
    // S3 replies that its log ends at index 5, with a membership of term 1. S2's own membership is
    // of term 2 and so newer, which lets S2 use that reply instead of asking the leader.
    assert!(!fell_back(&cluster, S2));
    assert_eq!(
        cluster.view(S2).reads()[0].index,
        Some(Index(5)),
        "the read index is the highest last index in the quorum"
    );
}

/// A node without a membership does not answer a quorum read's request (`ReadMark`), and a removed
/// node cannot start one (pitfall M10).
#[test]
fn m10_non_members_take_no_part_in_quorum_reads() {
    let mut cluster = cluster_with_x_at_index_3(3);
    cluster.join(S4);
    cluster.inject(S2, S4, Term(1), Body::ReadMark { request: 5 });
    assert!(cluster.messages.is_empty());
    let two = Members::of_voters([S1, S2].map(NodeId));
    cluster.reconfigure(S1, Ticket(90), &two).expect("accepted");
    cluster.run_for(Span::millis(200));
    let refused = cluster.read(S3, Ticket(1), ReadPath::Quorum);
    assert_eq!(refused, Err(Refusal::UnknownMember));
}

/// During joint consensus, a quorum read needs a majority of both the old and the new voters
/// (pitfall M4).
#[test]
fn m4_quorum_reads_need_both_halves() {
    let joint = Members {
        voters: [S1, S4, S5].map(NodeId).to_vec(),
        outgoing: [S1, S2, S3].map(NodeId).to_vec(),
        ..Members::default()
    };
    let mut cluster = Cluster::with_members(&joint, |_| {});
    // A follower that knows entry 1, the joint membership, to be committed.
    cluster.inject(
        S2,
        S4,
        Term(1),
        heartbeat(Term(1), Round(1), Prev(BOOTSTRAP_ENTRY), LeaderCommit(1)),
    );
    cluster.messages.clear();
    assert_eq!(cluster.view(S4).commit(), Index(1));
    quorum_read(&mut cluster, S4, Ticket(1));
    assert_eq!(last_index_requests(&cluster, S4), 4);
    cluster.deliver_if(|message| message.to == NodeId(S5));
    cluster.deliver_if(|message| message.from == NodeId(S5));
    assert!(
        cluster.node(S4).read_results.is_empty(),
        "S4 and S5 are the new half alone"
    );
    cluster.deliver_if(|message| message.to == NodeId(S2));
    cluster.deliver_if(|message| message.from == NodeId(S2));
    assert!(
        cluster.node(S4).read_results.is_empty(),
        "S2 is not a majority of the old half"
    );
    cluster.deliver_all();
    assert_eq!(cluster.node(S4).read_results, [(Ticket(1), Ok(Index(1)))]);
    quorum_read(&mut cluster, S4, Ticket(2));
    cluster.deliver_if(|message| [S2, S3].map(NodeId).contains(&message.to));
    cluster.deliver_if(|message| [S2, S3].map(NodeId).contains(&message.from));
    assert_eq!(
        cluster.node(S4).read_results.len(),
        1,
        "S2 and S3 are the old half alone"
    );
    cluster.deliver_all();
    assert_eq!(
        cluster.node(S4).read_results[1..],
        [(Ticket(2), Ok(Index(1)))]
    );
}

/// S2 knows no committed membership, so its quorum read falls back to asking the leader. There is
/// no leader yet either, so S2 tries again after two heartbeat intervals.
#[test]
fn read_pauses_without_a_membership_or_leader() {
    let mut cluster = Cluster::new(3);
    quorum_read(&mut cluster, S2, Ticket(1));
    assert!(fell_back(&cluster, S2));
    let pause = Span(2 * config(S2).timing.heartbeat.0);
    assert_eq!(cluster.node(S2).raft.deadline(), cluster.now + pause);
}
