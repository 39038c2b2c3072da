//! Fast failover after a hint that the leader has stopped, including false and late hints.

use crate::kit::*;
use raftwerk_core::trace::{Kind, Role};
use raftwerk_core::*;

/// S1 leads term 1, with a 50 ms heartbeat and an election timeout of 1 to 2 seconds.
fn new_cluster(size: u64, change: fn(&mut Switches)) -> Cluster {
    let mut cluster = Cluster::with(size, |config| {
        config.timing.election_min = Span::millis(1_000);
        config.timing.election_max = Span::millis(2_000);
        change(&mut config.switches);
    });
    // With lease reads, a node does not vote right after it starts.
    cluster.now = cluster.now + Span::millis(1_000);
    cluster.elect(S1);
    cluster
}

/// Gives these nodes the hint that S1's process has stopped.
fn report_leader_stopped(cluster: &mut Cluster, nodes: impl IntoIterator<Item = u64>) {
    for node in nodes {
        cluster.feed(node, [Input::PeerStopped(NodeId(S1))]);
    }
}

fn assert_leads(cluster: &Cluster, node: u64, term: Term) {
    assert_eq!(
        (cluster.leaders(), cluster.view(node).term()),
        (vec![node], term)
    );
}

fn has_campaigned(cluster: &Cluster, node: u64) -> bool {
    cluster.has_event(node, |kind| matches!(kind, Kind::StartedPreVote { .. }))
}

#[test]
fn the_first_follower_takes_over_within_a_heartbeat() {
    for size in [3, 5, 7] {
        let mut cluster = new_cluster(size, |_| {});
        cluster.stop(S1);
        report_leader_stopped(&mut cluster, 2..=size);
        cluster.run_for(Span::millis(10));
        assert_leads(&cluster, S2, Term(2));
        cluster.run_for(Span::millis(3_000));
        assert!((3..=size).all(|node| !has_campaigned(&cluster, node)));
    }
}

/// A hint reports that the leader's process has stopped. The follower with the committed entry
/// wins, although its first pre-vote fails because the other follower has no hint yet.
#[test]
fn the_newest_log_wins_even_if_another_hint_is_late() {
    for (ahead, behind) in [(S2, S3), (S3, S2)] {
        let mut cluster = new_cluster(3, |_| {});
        cluster.partition(&[S1], &[behind]);
        cluster.propose(S1, Ticket(1), "committed").unwrap();
        cluster.deliver_all();
        cluster.stop(S1);
        report_leader_stopped(&mut cluster, [ahead]);
        cluster.run_for(Span::millis(30));
        assert!(has_campaigned(&cluster, ahead) && cluster.leaders().is_empty());
        report_leader_stopped(&mut cluster, [behind]);
        cluster.run_for(Span::millis(60));
        assert_leads(&cluster, ahead, Term(2));
    }
}

/// All followers get the hint and start their pre-votes before any message arrives. S2 must still
/// win the first election.
#[test]
fn simultaneous_pre_votes_do_not_split_the_vote() {
    for size in [3, 5] {
        let mut cluster = new_cluster(size, |_| {});
        cluster.stop(S1);
        report_leader_stopped(&mut cluster, 2..=size);
        cluster.advance_clock(Span::millis(50));
        assert!((2..=size).all(|node| cluster.view(node).role() == Role::PreCandidate));
        cluster.deliver_all();
        assert_leads(&cluster, S2, Term(2));
    }
}

#[test]
fn retries_do_not_disrupt_a_candidate_with_a_slow_disk() {
    let mut cluster = new_cluster(3, |_| {});
    cluster.stop(S1);
    cluster.slow_disks.insert(S2);
    report_leader_stopped(&mut cluster, [S2, S3]);
    cluster.run_for(Span::millis(500));
    cluster.complete_writes(S2);
    cluster.deliver_all();
    assert_leads(&cluster, S2, Term(2));
}

/// A hint tells a follower that its leader's process has stopped, so that it campaigns early. Here
/// the leader is still running.
#[test]
fn false_hints_at_a_minority_do_not_depose_the_leader() {
    for (size, minority) in [(2, &[S2][..]), (3, &[S2]), (5, &[S2, S3])] {
        let mut cluster = new_cluster(size, |_| {});
        // The minority keeps getting false hints. Halfway through, it is also cut off from the
        // leader, except with two nodes, where the leader would then lose its quorum.
        for round in 0..100 {
            if round == 50 && size > 2 {
                cluster.partition(&[S1], minority);
            }
            report_leader_stopped(&mut cluster, minority.iter().copied());
            cluster.run_for(Span::millis(65));
        }
        assert_eq!(
            has_campaigned(&cluster, S2),
            size > 2,
            "only while it is cut off"
        );
        assert_eq!(cluster.view(S2).term(), Term(1));
        assert_leads(&cluster, S1, Term(1));
    }
}

#[test]
fn false_hints_at_all_followers_do_not_depose_the_leader() {
    for size in [3, 5] {
        let mut cluster = new_cluster(size, |_| {});
        report_leader_stopped(&mut cluster, 2..=size);
        cluster.run_for(Span::millis(200));
        assert_leads(&cluster, S1, Term(1));
    }
}

#[test]
fn a_false_hint_and_a_restarted_voter_do_not_depose_the_leader() {
    for (hinted, restarted) in [(S2, S3), (S3, S2)] {
        let mut cluster = new_cluster(3, |_| {});
        cluster.restart(restarted);
        report_leader_stopped(&mut cluster, [hinted]);
        cluster.run_for(Span::millis(200));
        assert_leads(&cluster, S1, Term(1));
    }
}

/// S3 restarts and reconnects to S2. A restarted voter knows no leader, so it would grant a
/// pre-vote even if the leader were alive. Therefore S2 acts on a hint that the leader has stopped
/// only three heartbeat intervals (150 ms) after the reconnect.
#[test]
fn a_hint_waits_until_the_leader_can_reach_a_restarted_voter() {
    let mut cluster = new_cluster(3, |_| {});
    cluster.partition(&[S1], &[S2, S3]);
    cluster.restart(S3);
    cluster.feed(S2, [Input::Link(NodeId(S3), LINK_UP)]);
    report_leader_stopped(&mut cluster, [S2]);
    cluster.run_for(Span::millis(150));
    assert!(!has_campaigned(&cluster, S2));
    cluster.run_for(Span::millis(10));
    assert_eq!(cluster.view(S2).role(), Role::Leader);
}

/// The whole network fails briefly, so both followers get a hint that the leader has stopped. They
/// reconnect to each other before the leader does, and must not depose it.
#[test]
fn a_reconnect_cancels_the_hint() {
    let mut cluster = new_cluster(3, |_| {});
    cluster.partition(&[S1], &[S2, S3]);
    cluster.partition(&[S2], &[S3]);
    report_leader_stopped(&mut cluster, [S2, S3]);
    cluster.run_for(Span::millis(200));
    cluster
        .blocked_links
        .retain(|(from, to)| *from == S1 || *to == S1);
    cluster.feed(S2, [Input::Link(NodeId(S3), LINK_UP)]);
    cluster.feed(S3, [Input::Link(NodeId(S2), LINK_UP)]);
    cluster.run_for(Span::millis(200));
    cluster.blocked_links.clear();
    cluster.run_for(Span::millis(3_000));
    assert_leads(&cluster, S1, Term(1));
}

/// A follower that gets a failover hint probes the leader with a ReadIndex request. The reply to
/// that probe must not confirm a read that started later.
#[test]
fn a_late_response_to_the_probe_serves_no_read() {
    let is_response = |message: &Message| matches!(message.body, Body::ReadIndexReply { .. });
    let mut cluster = new_cluster(3, |_| {});
    report_leader_stopped(&mut cluster, [S2]);
    while cluster.deliver_if(|message| !is_response(message)) > 0 {}
    let late = cluster.messages.remove(0);
    cluster.read(S2, Ticket(1), ReadPath::Follower).unwrap();
    cluster.deliver(late);
    assert_eq!(cluster.view(S2).reads().len(), 1, "the read still waits");
}

#[test]
fn a_message_from_the_leader_cancels_the_hint() {
    let mut cluster = new_cluster(3, |_| {});
    report_leader_stopped(&mut cluster, [S2, S3]);
    cluster.fire_heartbeat_timer(S1);
    cluster.run_for(Span::millis(200));
    assert!(!has_campaigned(&cluster, S2) && !has_campaigned(&cluster, S3));
}

/// Only S2 gets the hint that the leader has stopped. S3 rejects its pre-votes until the election
/// timeout (1 s) has passed. A cluster behaves the same if its other nodes run a version without
/// fast failover.
#[test]
fn a_voter_without_a_hint_waits_for_the_election_timeout() {
    let mut cluster = new_cluster(3, |_| {});
    cluster.stop(S1);
    report_leader_stopped(&mut cluster, [S2]);
    cluster.run_for(Span::millis(995));
    assert_eq!(cluster.view(S2).term(), Term(1));
    cluster.run_for(Span::millis(100));
    assert_eq!(cluster.leaders().len(), 1);
}

/// The pre-votes that a failover hint triggers stop once the ordinary election timer fires.
#[test]
fn early_pre_votes_end_at_the_election_timeout() {
    let mut cluster = new_cluster(3, |_| {});
    // Stop S1 and S3, so that nobody answers S2.
    cluster.nodes.retain(|id, _| *id == S2);
    report_leader_stopped(&mut cluster, [S2]);
    cluster.run_for(Span::millis(2_000));
    assert_eq!(
        cluster.node(S2).raft.deadline(),
        cluster.view(S2).election().unwrap().due
    );
}

/// A hint that the leader has stopped makes the voter S3 campaign early, but not the learner S2.
#[test]
fn a_learner_does_not_campaign() {
    let mut cluster = new_cluster(3, |_| {});
    let mut members = Members::of_voters([S1, S3].map(NodeId));
    members.learners = [NodeId(S2)].into();
    cluster.reconfigure(S1, Ticket(1), &members).unwrap();
    cluster.run_for(Span::millis(200));
    cluster.stop(S1);
    report_leader_stopped(&mut cluster, [S2, S3]);
    cluster.run_for(Span::millis(200));
    assert!(!has_campaigned(&cluster, S2) && has_campaigned(&cluster, S3));
}

/// A hint that a peer has stopped triggers an early election (fast failover) only if that peer is
/// the leader, pre-vote and leader stickiness are on, and lease reads are off.
#[test]
fn irrelevant_and_unsafe_hints_are_ignored() {
    // Tells `node` that `peer` has stopped, and asserts that nothing changes.
    let assert_ignored = |mut cluster: Cluster, node, peer| {
        let deadline = cluster.node(node).raft.deadline();
        cluster.feed(node, [Input::PeerStopped(NodeId(peer))]);
        assert_eq!(cluster.view(node).leader(), Some(NodeId(S1)));
        assert_eq!(cluster.node(node).raft.deadline(), deadline);
    };
    assert_ignored(
        new_cluster(3, |switches| switches.lease_reads = true),
        S2,
        S1,
    );
    assert_ignored(new_cluster(3, |switches| switches.pre_vote = false), S2, S1);
    assert_ignored(
        new_cluster(3, |switches| switches.stickiness = false),
        S2,
        S1,
    );
    // The hint names a node that is not the leader, or arrives at the leader itself.
    for (node, peer) in [(S2, S3), (S2, S9), (S1, S2), (S1, S1)] {
        assert_ignored(new_cluster(3, |_| {}), node, peer);
    }
}
