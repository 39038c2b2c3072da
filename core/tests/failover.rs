//! Fast failover after a hint that the leader has stopped, including false and late hints.

use crate::kit::*;
use raftwerk_core::trace::{Kind, Role};
use raftwerk_core::*;

/// S1 leads term 1, with a 50 ms heartbeat and an election timeout of 1 to 2 seconds.
fn cluster(size: u64, change: fn(&mut Switches)) -> Cluster {
    let mut c = Cluster::with(size, |config| {
        config.timing.election_min = Span::millis(1_000);
        config.timing.election_max = Span::millis(2_000);
        change(&mut config.switches);
    });
    // With lease reads, a node does not vote right after it starts.
    c.now = c.now + Span::millis(1_000);
    c.elect(1);
    c
}

fn hint(c: &mut Cluster, nodes: impl IntoIterator<Item = u64>) {
    for node in nodes {
        c.feed(node, [Input::PeerStopped(NodeId(1))]);
    }
}

fn assert_leads(c: &Cluster, node: u64, term: u64) {
    assert_eq!((c.leaders(), c.view(node).term()), (vec![node], Term(term)));
}

fn has_campaigned(c: &Cluster, node: u64) -> bool {
    c.saw(node, |kind| matches!(kind, Kind::StartedPreVote { .. }))
}

#[test]
fn the_first_follower_takes_over_within_a_heartbeat() {
    for size in [3, 5, 7] {
        let mut c = cluster(size, |_| {});
        c.nodes.remove(&1);
        hint(&mut c, 2..=size);
        c.run(Span::millis(10));
        assert_leads(&c, 2, 2);
        c.run(Span::millis(3_000));
        assert!((3..=size).all(|node| !has_campaigned(&c, node)));
    }
}

#[test]
fn the_newest_log_wins_even_if_another_hint_is_late() {
    for (ahead, behind) in [(2, 3), (3, 2)] {
        let mut c = cluster(3, |_| {});
        c.partition(&[1], &[behind]);
        c.propose(1, 1, "committed").unwrap();
        c.settle();
        c.nodes.remove(&1);
        hint(&mut c, [ahead]);
        c.run(Span::millis(30));
        assert!(has_campaigned(&c, ahead) && c.leaders().is_empty());
        hint(&mut c, [behind]);
        c.run(Span::millis(60));
        assert_leads(&c, ahead, 2);
    }
}

#[test]
fn simultaneous_pre_votes_do_not_split_the_vote() {
    for size in [3, 5] {
        let mut c = cluster(size, |_| {});
        c.nodes.remove(&1);
        hint(&mut c, 2..=size);
        c.wait(Span::millis(50));
        assert!((2..=size).all(|node| c.view(node).role() == Role::PreCandidate));
        c.settle();
        assert_leads(&c, 2, 2);
    }
}

#[test]
fn retries_do_not_disrupt_a_candidate_with_a_slow_disk() {
    let mut c = cluster(3, |_| {});
    c.nodes.remove(&1);
    c.slow.insert(2);
    hint(&mut c, [2, 3]);
    c.run(Span::millis(500));
    c.complete_writes(2);
    c.settle();
    assert_leads(&c, 2, 2);
}

#[test]
fn false_hints_at_a_minority_do_not_depose_the_leader() {
    for (size, minority) in [(2, &[2][..]), (3, &[2]), (5, &[2, 3])] {
        let mut c = cluster(size, |_| {});
        for round in 0..100 {
            if round == 50 && size > 2 {
                c.partition(&[1], minority);
            }
            hint(&mut c, minority.iter().copied());
            c.run(Span::millis(65));
        }
        assert_eq!(has_campaigned(&c, 2), size > 2, "only while it is cut off");
        assert_eq!(c.view(2).term(), Term(1));
        assert_leads(&c, 1, 1);
    }
}

#[test]
fn false_hints_at_all_followers_do_not_depose_the_leader() {
    for size in [3, 5] {
        let mut c = cluster(size, |_| {});
        hint(&mut c, 2..=size);
        c.run(Span::millis(200));
        assert_leads(&c, 1, 1);
    }
}

#[test]
fn a_false_hint_and_a_restarted_voter_do_not_depose_the_leader() {
    for (hinted, restarted) in [(2, 3), (3, 2)] {
        let mut c = cluster(3, |_| {});
        c.restart(restarted);
        hint(&mut c, [hinted]);
        c.run(Span::millis(200));
        assert_leads(&c, 1, 1);
    }
}

#[test]
fn a_hint_waits_until_the_leader_can_reach_a_restarted_voter() {
    let mut c = cluster(3, |_| {});
    c.partition(&[1], &[2, 3]);
    c.restart(3);
    c.feed(2, [Input::Link(NodeId(3), true)]);
    hint(&mut c, [2]);
    c.run(Span::millis(150));
    assert!(!has_campaigned(&c, 2));
    c.run(Span::millis(10));
    assert_eq!(c.view(2).role(), Role::Leader);
}

/// The whole network fails briefly, and the followers reconnect before the leader does.
#[test]
fn a_reconnect_cancels_the_hint() {
    let mut c = cluster(3, |_| {});
    c.partition(&[1], &[2, 3]);
    c.partition(&[2], &[3]);
    hint(&mut c, [2, 3]);
    c.run(Span::millis(200));
    c.cut.retain(|(from, to)| *from == 1 || *to == 1);
    c.feed(2, [Input::Link(NodeId(3), true)]);
    c.feed(3, [Input::Link(NodeId(2), true)]);
    c.run(Span::millis(200));
    c.cut.clear();
    c.run(Span::millis(3_000));
    assert_leads(&c, 1, 1);
}

#[test]
fn a_late_response_to_the_probe_serves_no_read() {
    let is_response = |message: &Message| matches!(message.body, Body::ReadIndexReply { .. });
    let mut c = cluster(3, |_| {});
    hint(&mut c, [2]);
    while c.deliver_if(|message| !is_response(message)) > 0 {}
    let late = c.mail.remove(0);
    c.read(2, 1, ReadPath::Follower).unwrap();
    c.deliver(late);
    assert_eq!(c.view(2).reads().len(), 1, "the read still waits");
}

#[test]
fn a_message_from_the_leader_cancels_the_hint() {
    let mut c = cluster(3, |_| {});
    hint(&mut c, [2, 3]);
    c.heartbeat(1);
    c.run(Span::millis(200));
    assert!(!has_campaigned(&c, 2) && !has_campaigned(&c, 3));
}

/// This is also how a cluster behaves if its other nodes run a version without fast failover.
#[test]
fn a_voter_without_a_hint_waits_for_the_election_timeout() {
    let mut c = cluster(3, |_| {});
    c.nodes.remove(&1);
    hint(&mut c, [2]);
    c.run(Span::millis(995));
    assert_eq!(c.view(2).term(), Term(1));
    c.run(Span::millis(100));
    assert_eq!(c.leaders().len(), 1);
}

#[test]
fn early_pre_votes_end_at_the_election_timeout() {
    let mut c = cluster(3, |_| {});
    c.nodes.retain(|id, _| *id == 2);
    hint(&mut c, [2]);
    c.run(Span::millis(2_000));
    assert_eq!(c.node(2).raft.deadline(), c.view(2).election().unwrap().due);
}

#[test]
fn a_learner_does_not_campaign() {
    let mut c = cluster(3, |_| {});
    let mut members = Members::of_voters([1, 3].map(NodeId));
    members.learners = [NodeId(2)].into();
    c.reconfigure(1, 1, &members).unwrap();
    c.run(Span::millis(200));
    c.nodes.remove(&1);
    hint(&mut c, [2, 3]);
    c.run(Span::millis(200));
    assert!(!has_campaigned(&c, 2) && has_campaigned(&c, 3));
}

#[test]
fn irrelevant_and_unsafe_hints_are_ignored() {
    let assert_ignored = |mut c: Cluster, node, peer| {
        let deadline = c.node(node).raft.deadline();
        c.feed(node, [Input::PeerStopped(NodeId(peer))]);
        assert_eq!(c.view(node).leader(), Some(NodeId(1)));
        assert_eq!(c.node(node).raft.deadline(), deadline);
    };
    assert_ignored(cluster(3, |on| on.lease_reads = true), 2, 1);
    assert_ignored(cluster(3, |on| on.pre_vote = false), 2, 1);
    assert_ignored(cluster(3, |on| on.stickiness = false), 2, 1);
    for (node, peer) in [(2, 3), (2, 9), (1, 2), (1, 1)] {
        assert_ignored(cluster(3, |_| {}), node, peer);
    }
}
