//! Linearizable reads with ReadIndex (thesis 6.4).

use crate::kit::*;
use raftwerk_core::trace::{IgnoreReason, Kind};
use raftwerk_core::*;
use std::assert_matches;

/// S1 leads and "x" is committed at 3.
fn cluster_with_x_at_index_3() -> Cluster {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.deliver_all();
    cluster
}

/// A new leader may not know the latest commit, so it reads at its no-op instead of its commit
/// index (pitfall L1).
#[test]
fn l1_new_leader_reads_at_its_noop() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.deliver_if(|message| message.to != NodeId(S1));
    cluster.deliver_if(|message| message.to == NodeId(S1));
    cluster.messages.clear();
    let done = Outcome::Committed(LogId::new(1, 3));
    assert_eq!(
        cluster.node(S1).completed,
        [(Ticket(1), done)],
        "the write has completed"
    );
    assert_eq!(
        cluster.view(S2).commit(),
        Index(2),
        "S2 has not seen the commit"
    );
    cluster.now = MUCH_LATER;
    cluster.elect_without_replicating(S2);
    cluster
        .read(S2, Ticket(1), ReadPath::Leader)
        .expect("accepted");
    cluster.deliver_all();
    let expect = [(Ticket(1), Ok(Index(4)))];
    assert_eq!(
        cluster.node(S2).read_results,
        expect,
        "the no-op entry is at 4"
    );
    assert_eq!(cluster.applied_commands(S2), ["x"]);
}

/// Reads that arrive before the leader's first commit wait instead of failing, up to `open_reads`
/// (pitfall L2).
#[test]
fn l2_reads_before_the_first_commit_are_queued() {
    let mut cluster = Cluster::with(3, |config| config.limits.open_reads = 2);
    cluster.elect_without_replicating(S1);
    cluster
        .read(S1, Ticket(1), ReadPath::Leader)
        .expect("accepted");
    cluster
        .read(S1, Ticket(2), ReadPath::Leader)
        .expect("accepted");
    assert_eq!(
        cluster.read(S1, Ticket(3), ReadPath::Leader),
        Err(Refusal::Overloaded)
    );
    cluster.run_for(Span::millis(200));
    let at_noop = Ok(Index(2));
    assert_eq!(
        cluster.node(S1).read_results,
        [(Ticket(1), at_noop), (Ticket(2), at_noop)]
    );

    // A follower has the same limit.
    for ticket in 4..=5 {
        cluster
            .read(S3, Ticket(ticket), ReadPath::Follower)
            .expect("accepted");
    }
    assert_eq!(
        cluster.read(S3, Ticket(6), ReadPath::Follower),
        Err(Refusal::Overloaded)
    );
    cluster.run_for(Span::millis(200));
    assert_eq!(
        cluster.node(S3).read_results,
        [(Ticket(4), at_noop), (Ticket(5), at_noop)]
    );
}

/// Replies to a heartbeat that was sent before a read do not confirm that read (pitfall L3).
#[test]
fn l3_earlier_round_does_not_confirm_a_read() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.fire_heartbeat_timer(S1);
    let early = std::mem::take(&mut cluster.messages);
    cluster
        .read(S1, Ticket(1), ReadPath::Leader)
        .expect("accepted");
    assert!(!cluster.messages.is_empty(), "a new round is asked for");
    cluster.messages = early;
    cluster.deliver_all();
    assert!(
        cluster.node(S1).read_results.is_empty(),
        "only echoes of older rounds came"
    );
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    assert_eq!(cluster.node(S1).read_results.len(), 1);
}

/// The leader serves a read only after a majority has answered a heartbeat (pitfall L4).
#[test]
fn l4_read_needs_a_confirmed_round() {
    let mut cluster = cluster_with_x_at_index_3();
    cluster.partition(&[S1], &[S2, S3]);
    cluster
        .read(S1, Ticket(9), ReadPath::Leader)
        .expect("accepted");
    cluster.deliver_all();
    assert!(
        cluster.node(S1).read_results.is_empty(),
        "leadership is not confirmed"
    );
    // Reconnect S1 with S2 only, which is enough for a majority.
    cluster.partition(&[S3], &[S1, S2]);
    cluster
        .blocked_links
        .retain(|link| *link != (S1, S2) && *link != (S2, S1));
    cluster.fire_heartbeat_timer(S1);
    assert!(cluster.node(S1).read_results.is_empty());
    cluster.deliver_all();
    assert_eq!(cluster.node(S1).read_results, [(Ticket(9), Ok(Index(3)))]);
}

/// A confirmed read waits until the leader has applied the read index, which its slow disk delays
/// (pitfall L5).
#[test]
fn l5_leader_read_waits_for_apply() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.slow_disks = [S1].into();
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.deliver_all();
    // "x" at index 3 is committed, but has not been given to the state machine (`applying`).
    assert_eq!(
        (cluster.view(S1).commit(), cluster.view(S1).applying()),
        (Index(3), Index(2))
    );
    cluster
        .read(S1, Ticket(2), ReadPath::Leader)
        .expect("accepted");
    cluster.deliver_all();
    assert_eq!(
        cluster.view(S1).reads().len(),
        1,
        "the read is confirmed, and waits for index 3"
    );
    assert_eq!(cluster.view(S1).reads()[0].index, Some(Index(3)));
    assert!(cluster.node(S1).read_results.is_empty());
    cluster.complete_write(S1);
    assert_eq!(cluster.node(S1).read_results, [(Ticket(2), Ok(Index(3)))]);
    assert_eq!(cluster.applied_commands(S1), ["x"]);
}

/// A follower read waits until the follower has applied the leader's read index (pitfall L5).
#[test]
fn l5_follower_read_waits_for_apply() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.slow_disks = [S2].into();
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.deliver_all();
    cluster
        .read(S2, Ticket(1), ReadPath::Follower)
        .expect("accepted");
    cluster.deliver_all();
    assert_eq!(cluster.view(S2).reads()[0].index, Some(Index(3)));
    assert!(cluster.node(S2).read_results.is_empty());
    cluster.complete_write(S2);
    cluster.deliver_all();
    assert_eq!(cluster.node(S2).read_results, [(Ticket(1), Ok(Index(3)))]);
    assert_eq!(cluster.applied_commands(S2), ["x"]);
}

/// A confirmed read waits while the state machine is behind the read index (pitfall L5).
#[test]
fn l5_a_read_waits_for_a_slow_state_machine() {
    let mut cluster = Cluster::with(3, |config| config.limits.unapplied_entries = 1);
    cluster.elect(S1);
    cluster.auto_apply = false;
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.propose(S1, Ticket(2), "y").expect("accepted");
    cluster.deliver_all();
    cluster
        .read(S1, Ticket(3), ReadPath::Leader)
        .expect("accepted");
    cluster.deliver_all();
    // "y" at index 4 is committed, but the state machine has been given only "x" (`applying`).
    assert_eq!(
        (cluster.view(S1).commit(), cluster.view(S1).applying()),
        (Index(4), Index(3))
    );
    assert!(cluster.node(S1).read_results.is_empty());
    cluster.feed(S1, [Input::Applied(Index(3))]);
    assert_eq!(cluster.node(S1).read_results, [(Ticket(3), Ok(Index(4)))]);
}

/// A restarted follower serves a read only after it has applied the leader's read index again
/// (pitfall L11).
#[test]
fn l11_restarted_node_serves_no_stale_read() {
    let mut cluster = cluster_with_x_at_index_3();
    cluster.restart(S2);
    for path in [ReadPath::Leader, ReadPath::Follower] {
        let refused = cluster.read(S2, Ticket(1), path);
        assert_matches!(refused, Err(Refusal::NotLeader { hint: None, .. }));
    }
    // S2 learns who the leader is, but not the commit index.
    cluster.slow_disks = [S2].into();
    cluster.inject(
        S1,
        S2,
        Term(1),
        heartbeat(Term(1), Round(50), Prev(BOOTSTRAP_ENTRY), LeaderCommit(0)),
    );
    cluster
        .read(S2, Ticket(2), ReadPath::Follower)
        .expect("accepted");
    // The leader confirms the read with S3 alone, so no AppendEntries tells S2 the commit index.
    cluster.deliver_if(|message| matches!(message.body, Body::ReadIndex { .. }));
    cluster.deliver_if(|message| message.to == NodeId(S3) || message.from == NodeId(S3));
    cluster.deliver_if(|message| message.to == NodeId(S1));
    cluster.deliver_if(|message| matches!(message.body, Body::ReadIndexReply { .. }));
    assert_eq!(
        cluster.view(S2).reads().first().and_then(|read| read.index),
        Some(Index(3))
    );
    assert_eq!(cluster.view(S2).commit(), Index(0));
    assert!(cluster.node(S2).read_results.is_empty());
    cluster.deliver_all();
    assert_eq!(cluster.node(S2).read_results, [(Ticket(2), Ok(Index(3)))]);
    assert_eq!(cluster.applied_commands(S2), ["x"]);
}

/// A restarted sole voter serves reads only after its no-op commits (pitfall L11). Its leadership
/// is confirmed at once, but its commit index is still 0.
#[test]
fn l11_restarted_sole_voter_reads_after_its_noop() {
    let mut cluster = Cluster::new(1);
    cluster.elect(S1);
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.restart(S1);
    assert!(cluster.read(S1, Ticket(1), ReadPath::Leader).is_err());
    cluster.auto_persist = false;
    cluster.fire_election_timer(S1);
    // The first write stores the term and vote, which elects S1. The second stores its no-op, at
    // index 4.
    cluster.complete_write(S1);
    cluster
        .read(S1, Ticket(2), ReadPath::Leader)
        .expect("accepted");
    assert_eq!(cluster.view(S1).commit(), Index(0));
    assert!(cluster.node(S1).read_results.is_empty());
    cluster.complete_write(S1);
    assert_eq!(cluster.node(S1).read_results, [(Ticket(2), Ok(Index(4)))]);
    assert_eq!(cluster.applied_commands(S1), ["x"]);
}

/// Pending reads fail on both the leader and its followers when the leader is lost (pitfall L12).
#[test]
fn l12_reads_fail_when_leadership_is_lost() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.partition(&[S1], &[S2, S3]);
    cluster
        .read(S1, Ticket(1), ReadPath::Leader)
        .expect("accepted");
    cluster
        .read(S2, Ticket(2), ReadPath::Follower)
        .expect("accepted");
    cluster.run_for(Span::millis(1_000));
    let lost = Err(Refusal::LeaderLost);
    assert_eq!(cluster.node(S1).read_results, [(Ticket(1), lost)]);
    assert_eq!(cluster.node(S2).read_results, [(Ticket(2), lost)]);
    let refused = cluster.read(S1, Ticket(3), ReadPath::Leader);
    assert_matches!(refused, Err(Refusal::NotLeader { .. }));
}

/// A follower's retransmitted ReadIndex request takes only one slot in the leader's queue (pitfall
/// L2).
#[test]
fn l2_retransmitted_request_is_queued_once() {
    let mut cluster = Cluster::with(3, |config| config.limits.open_reads = 3);
    cluster.elect(S1);
    cluster.messages.clear();
    // S2 sends the requests with IDs 7 and 8 several times each. They take two of the three slots.
    for request in [7, 7, 7, 8, 7, 8, 7] {
        cluster.inject(S2, S1, Term(1), Body::ReadIndex { request });
    }
    cluster
        .read(S1, Ticket(1), ReadPath::Leader)
        .expect("only two distinct requests are queued");
    assert_eq!(
        cluster.read(S1, Ticket(2), ReadPath::Leader),
        Err(Refusal::Overloaded)
    );
    // Once S3 confirms a heartbeat, the leader answers each of S2's two requests once.
    cluster.fire_heartbeat_timer(S1);
    let is_read_index_reply =
        |message: &Message| matches!(message.body, Body::ReadIndexReply { index: Some(_), .. });
    cluster.deliver_if(|message| message.to == NodeId(S3));
    cluster.deliver_if(|message| message.to == NodeId(S1));
    assert_eq!(
        cluster
            .messages
            .iter()
            .filter(|message| is_read_index_reply(message))
            .count(),
        2
    );
    assert_eq!(cluster.node(S1).read_results.len(), 1);
}

/// A reply that names a heartbeat round the leader has not sent yet is ignored as malformed
/// (pitfall L3).
#[test]
fn l3_future_round_does_not_confirm_a_read() {
    let mut cluster = cluster_with_x_at_index_3();
    cluster.partition(&[S1], &[S2, S3]);
    cluster
        .read(S1, Ticket(9), ReadPath::Leader)
        .expect("accepted");

    // `echoed` is the latest heartbeat round that a peer has answered. The read has started the
    // next round. Both followers claim to answer an even later one.
    let answered_round = cluster.peer(S1, S2).echoed.0;
    let read_round = answered_round + 1;
    for node in [S2, S3] {
        cluster.inject(
            node,
            S1,
            Term(1),
            append_reply(Term(1), Round(read_round + 1), accepted(Index(3))),
        );
        assert_eq!(cluster.peer(S1, node).echoed.0, answered_round);
    }
    assert!(cluster.node(S1).read_results.is_empty());
    let malformed = |kind: &Kind| {
        let reason = IgnoreReason::Malformed;
        matches!(kind, Kind::Ignored { reason: r, .. } if *r == reason)
    };
    assert!(cluster.has_event(S1, malformed));
    cluster.inject(
        S2,
        S1,
        Term(1),
        append_reply(Term(1), Round(read_round), accepted(Index(3))),
    );
    assert_eq!(cluster.node(S1).read_results, [(Ticket(9), Ok(Index(3)))]);
}

/// S2 has a confirmed read at the committed index 3, which its disk lacks.
fn confirmed_read_on_slow_disk() -> Cluster {
    let mut cluster = Cluster::with(3, |config| config.limits.open_reads = 1);
    cluster.elect(S1);
    cluster.slow_disks.insert(S2);
    cluster.commit_all(S1, &["x"]);
    cluster.inject(
        S1,
        S2,
        Term(1),
        heartbeat(Term(1), Round(2), Prev(LogId::new(1, 3)), LeaderCommit(3)),
    );
    cluster
        .read(S2, Ticket(1), ReadPath::Follower)
        .expect("accepted");
    cluster.deliver_all();
    assert_eq!(cluster.view(S2).reads()[0].index, Some(Index(3)));
    cluster
}

#[test]
fn confirmed_read_counts_toward_the_limit() {
    let mut cluster = confirmed_read_on_slow_disk();
    assert_eq!(
        cluster.read(S2, Ticket(2), ReadPath::Follower),
        Err(Refusal::Overloaded)
    );
    cluster.complete_writes(S2);
    assert_eq!(cluster.read(S2, Ticket(2), ReadPath::Follower), Ok(()));
}

/// A read whose index is committed needs no leader any more. It fails only if the node halts.
#[test]
fn confirmed_read_survives_leader_loss_but_not_a_halt() {
    let mut cluster = confirmed_read_on_slow_disk();
    cluster.fire_election_timer(S2);
    cluster.complete_writes(S2);
    assert_eq!(cluster.node(S2).read_results, [(Ticket(1), Ok(Index(3)))]);
    let mut cluster = confirmed_read_on_slow_disk();
    cluster.feed(S2, [Input::DataLost]);
    assert_eq!(
        cluster.node(S2).read_results,
        [(Ticket(1), Err(Refusal::Fenced))]
    );
}

#[test]
fn overloaded_leader_rejects_follower_reads() {
    let mut cluster = Cluster::with(3, |config| config.limits.open_reads = 1);
    cluster.elect(S1);
    let refusal = |body: &Body| matches!(body, Body::ReadIndexReply { index: None, .. });
    // S2's request takes the only slot, so S3's is rejected.
    for (from, refused) in [(S2, false), (S3, true)] {
        cluster.inject(from, S1, Term(1), Body::ReadIndex { request: 5 });
        assert_eq!(cluster.is_in_flight(S1, from, refusal), refused);
    }
}
