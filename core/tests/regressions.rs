//! Regression tests for schedules that once exposed bugs.

use crate::kit::*;
use raftwerk_core::trace::{FollowerReason, Kind, Role};
use raftwerk_core::*;
use std::assert_matches;

/// "x" is committed on the disks of S1 and S2. S3 has it only in memory, and S1 is partitioned
/// away.
fn committed_but_unsynced_on_s3(pre_vote: bool) -> Cluster {
    let mut cluster = Cluster::with(3, |config| config.switches.pre_vote = pre_vote);
    cluster.elect(S1);
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    cluster.auto_persist = false;
    cluster.propose(S1, Ticket(7), "x").expect("accepted");
    cluster.complete_write(S1);
    cluster.deliver_if(|message| matches!(message.body, Body::Append { .. }));
    cluster.complete_write(S2);
    cluster.deliver_if(|message| message.to == NodeId(S1));
    assert_matches!(
        cluster.node(S1).completed[..],
        [(Ticket(7), Outcome::Committed(_))]
    );
    cluster.messages.clear();
    cluster.partition(&[S1], &[S2, S3]);
    cluster.now = MUCH_LATER;
    cluster
}

/// A candidate sends RequestVote only after its log and term are durable (pitfall E1). If S3
/// requested votes before its write completed, it could crash, lose "x", campaign in the same term
/// and win with the earlier replies.
#[test]
fn e1_request_vote_waits_for_the_disk() {
    let pre_vote = false;
    let mut cluster = committed_but_unsynced_on_s3(pre_vote);
    cluster.fire_election_timer(S3);
    assert!(cluster.messages.is_empty(), "no RequestVote is sent yet");
    cluster.restart(S3);
    cluster.now = Time(20_000_000);
    cluster.fire_election_timer(S3);
    cluster.complete_writes(S3);
    for _ in 0..4 {
        cluster.deliver_if(|_| true);
        cluster.complete_writes(S2);
    }
    assert_ne!(
        cluster.view(S3).role(),
        Role::Leader,
        "it lacks a committed entry"
    );
}

/// Vote replies from before a candidate's restart do not elect it (pitfall E4). S3 loses the
/// committed "x" in that restart.
#[test]
fn e4_votes_from_before_a_restart_do_not_count() {
    let pre_vote = true;
    let mut cluster = committed_but_unsynced_on_s3(pre_vote);
    cluster.fire_election_timer(S3);
    cluster.deliver_if(|message| matches!(message.body, Body::PreVote { .. }));
    // Collect the replies to S3's first campaign, to deliver them after its restart.
    let mut late = cluster.messages.clone();
    cluster.deliver_if(|message| matches!(message.body, Body::PreVoteReply { .. }));
    cluster.deliver_if(|message| matches!(message.body, Body::Vote { .. }));
    cluster.complete_writes(S2);
    late.extend(
        cluster
            .messages
            .iter()
            .filter(|message| message.to == NodeId(S3))
            .cloned(),
    );
    cluster.messages.clear();
    cluster.restart(S3);
    cluster.now = Time(20_000_000);
    cluster.fire_election_timer(S3);
    // S3 campaigns again, and receives only the replies to its campaign from before the restart.
    cluster.messages = late;
    cluster.deliver_if(|_| true);
    cluster.complete_writes(S3);
    cluster.deliver_if(|message| message.to == NodeId(S3));
    assert_ne!(
        cluster.view(S3).role(),
        Role::Leader,
        "it lacks a committed entry"
    );
}

/// A ReadIndex reply from before a restart must not confirm a new read, because its index misses
/// later writes (pitfall L3).
#[test]
fn l3_read_index_reply_from_before_a_restart_is_ignored() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    cluster
        .read(S3, Ticket(1), ReadPath::Follower)
        .expect("accepted");
    cluster.deliver_if(|message| matches!(message.body, Body::ReadIndex { .. }));
    cluster.deliver_if(|message| matches!(message.body, Body::Append { .. }));
    cluster.deliver_if(|message| matches!(message.body, Body::AppendReply { .. }));

    // Hold back the leader's reply, restart S3, and commit another write.
    let late = cluster
        .messages
        .iter()
        .find(|message| matches!(message.body, Body::ReadIndexReply { .. }))
        .cloned();
    let late = late.expect("the leader answered");
    cluster.messages.clear();
    cluster.restart(S3);
    cluster.propose(S1, Ticket(9), "new").expect("accepted");
    cluster.deliver_all();
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    cluster
        .read(S3, Ticket(2), ReadPath::Follower)
        .expect("accepted");
    cluster.messages.clear();
    cluster.feed(S3, [Input::Receive(late)]);
    assert!(cluster.node(S3).read_results.is_empty());
}

/// A confirmed read fails if its read index can no longer commit (pitfall L12). S1 is re-elected
/// and confirms a read at its no-op, which is never replicated. The read must fail instead of
/// waiting forever once S2 takes over.
#[test]
fn l12_confirmed_read_fails_when_its_index_cannot_commit() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    cluster.partition(&[S1], &[S2, S3]);
    cluster.propose(S1, Ticket(1), "a").expect("accepted");
    cluster.propose(S1, Ticket(2), "b").expect("accepted");
    cluster.messages.clear();
    // The isolated S1 steps down for lack of a quorum, and campaigns again when the partition
    // heals.
    cluster.now = MUCH_LATER;
    cluster.feed(S1, [Input::ExpireTimers]);
    cluster.messages.clear();
    cluster.blocked_links.clear();
    cluster.fire_election_timer(S1);
    // S1 is re-elected, but none of its entries are delivered.
    let carries_no_entries = |message: &Message| match &message.body {
        Body::Append { entries, .. } => entries.is_empty(),
        _ => true,
    };
    for _ in 0..20 {
        cluster.deliver_if(carries_no_entries);
    }
    assert_eq!(cluster.view(S1).role(), Role::Leader);
    cluster.messages.clear();
    // Heartbeats confirm the read, but its read index is the no-op, which no follower has.
    cluster
        .read(S1, Ticket(5), ReadPath::Leader)
        .expect("accepted");
    cluster.fire_heartbeat_timer(S1);
    for _ in 0..20 {
        cluster.deliver_if(carries_no_entries);
    }
    cluster.messages.clear();
    cluster.partition(&[S1], &[S2, S3]);
    cluster.now = Time(20_000_000);
    // S2 takes over and replaces S1's no-op.
    cluster.elect(S2);
    cluster.blocked_links.clear();
    cluster.run_for(Span::millis(2_000));
    assert_eq!(
        cluster.node(S1).read_results,
        [(Ticket(5), Err(Refusal::LeaderLost))]
    );
}

/// A follower read completes even if the reply takes longer than the retry interval (pitfall L2).
/// Each message is delayed by 60 ms.
#[test]
fn l2_follower_read_completes_on_a_slow_link() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    cluster
        .read(S3, Ticket(1), ReadPath::Follower)
        .expect("accepted");
    let mut delayed: Vec<(Time, Message)> = Vec::new();
    for _ in 0..400 {
        let due = cluster.now + Span::millis(60);
        delayed.extend(
            std::mem::take(&mut cluster.messages)
                .into_iter()
                .map(|message| (due, message)),
        );
        cluster.now = cluster.now + Span::millis(5);
        let now = cluster.now;
        let (arrived, remaining): (Vec<_>, Vec<_>) =
            delayed.into_iter().partition(|(due, _)| *due <= now);
        delayed = remaining;
        for (_, message) in arrived {
            cluster.deliver(message);
        }
        cluster.expire_due();
    }
    assert_eq!(cluster.node(S3).read_results.len(), 1);
}

/// A leader with a stalled disk steps down if it cannot reach a node to transfer leadership to
/// (pitfall D8).
#[test]
fn d8_stalled_leader_without_a_successor_steps_down() {
    let mut cluster = Cluster::with(3, |config| config.switches.check_quorum = false);
    cluster.elect(S1);
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    cluster.auto_persist = false;
    cluster.propose(S1, Ticket(1), "a").expect("accepted");
    cluster.partition(&[S1], &[S2, S3]);
    let end = cluster.now + Span::millis(3_000);
    while cluster.now < end {
        cluster.run_for(Span::millis(5));
        cluster.complete_writes(S2);
        cluster.complete_writes(S3);
    }
    assert_eq!(cluster.node(S1).completed, [(Ticket(1), Outcome::Unknown)]);
    assert!(cluster.has_event(S1, |kind| matches!(
        kind,
        Kind::BecameFollower {
            reason: FollowerReason::DiskStalled { .. },
            ..
        }
    )));
    assert_matches!(cluster.leaders()[..], [S2] | [S3]);
}
