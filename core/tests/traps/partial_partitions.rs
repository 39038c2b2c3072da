//! Partial and one-way partitions (thesis 6.2 and 9.6), as in Cloudflare's outage of November 2020.
//!
//! Most tests also run without pre-vote or check-quorum, to show that these are needed: plain Raft
//! changes leaders forever, or keeps one that cannot commit.

use crate::kit::*;
use raftwerk_core::trace::{Kind, VoteRefusal};
use raftwerk_core::*;
use std::assert_matches;

/// The best-connected node in each test.
const HUB: NodeId = NodeId(S3);
const TEN_SECONDS: Span = Span::millis(10_000);

#[derive(Clone, Copy, PartialEq)]
enum Rules {
    /// Raft as in the paper.
    PlainRaft,
    /// Pre-vote and stickiness, without check-quorum.
    NoCheckQuorum,
    /// Pre-vote, stickiness and check-quorum.
    All,
}

fn new_cluster(size: u64, rules: Rules) -> Cluster {
    let mut cluster = Cluster::with(size, |config| {
        config.switches.pre_vote = rules != Rules::PlainRaft;
        config.switches.stickiness = rules != Rules::PlainRaft;
        config.switches.check_quorum = rules == Rules::All;
        if config.id == HUB {
            // It times out last, so that a lucky election cannot resolve the partition.
            config.timing.election_min = Span::millis(600);
            config.timing.election_max = Span::millis(900);
        }
    });
    cluster.elect(S1);
    cluster.run_for(Span::millis(100));
    cluster
}

/// Runs for ten seconds, and returns the number of elections won.
fn elections_in_next_10_s(cluster: &mut Cluster) -> usize {
    let before = cluster.elections_won();
    cluster.run_for(TEN_SECONDS);
    cluster.elections_won() - before
}

/// Proposes a command to every node that considers itself the leader. Returns whether any node
/// applies it within 300 ms.
fn can_commit(cluster: &mut Cluster, text: &str) -> bool {
    for leader in cluster.leaders() {
        let unused_ticket = 1_000 + cluster.now.0;
        cluster
            .propose(leader, Ticket(unused_ticket), text)
            .expect("the node is the leader");
    }
    cluster.run_for(Span::millis(300));
    cluster
        .nodes
        .keys()
        .any(|id| cluster.applied_commands(*id).contains(&text.to_string()))
}

/// With pre-vote and stickiness, one broken link causes no election (pitfall E15). The link between
/// S1 and S2 is down, and S3 reaches both.
#[test]
fn e15_one_broken_link_keeps_the_leader() {
    for rules in [Rules::PlainRaft, Rules::All] {
        let mut cluster = new_cluster(3, rules);
        cluster.partition(&[S1], &[S2]);
        let elections = elections_in_next_10_s(&mut cluster);
        if rules == Rules::PlainRaft {
            assert!(elections > 10, "{elections}: leadership keeps alternating");
        } else {
            assert_eq!((elections, cluster.leaders()), (0, vec![S1]));
            assert!(can_commit(&mut cluster, "x"));
        }
    }
}

/// Check-quorum lets the only well-connected node take over (pitfall E15). Only links to S3 work,
/// so leader S1 has lost its quorum.
#[test]
fn e15_hub_of_a_star_becomes_leader() {
    for rules in [Rules::NoCheckQuorum, Rules::All] {
        let mut cluster = new_cluster(5, rules);
        for (a, b) in [(S1, S2), (S1, S4), (S1, S5), (S2, S4), (S2, S5), (S4, S5)] {
            cluster.partition(&[a], &[b]);
        }
        cluster.run_for(Span::millis(2_000));
        if rules == Rules::NoCheckQuorum {
            // S3 still follows S1 and rejects all candidates, so nothing commits.
            assert_eq!(cluster.leaders(), [S1]);
            assert!(!can_commit(&mut cluster, "x"));
        } else {
            assert_eq!(cluster.leaders(), [S3]);
            assert!(can_commit(&mut cluster, "x"));
            assert_eq!(
                (elections_in_next_10_s(&mut cluster), cluster.leaders()),
                (0, vec![S3])
            );
        }
    }
}

/// With check-quorum, a leader that can send but not receive steps down (pitfall E15).
#[test]
fn e15_leader_that_cannot_receive_steps_down() {
    for rules in [Rules::NoCheckQuorum, Rules::All] {
        let mut cluster = new_cluster(3, rules);
        cluster.blocked_links.extend([(S2, S1), (S3, S1)]);
        cluster.run_for(Span::millis(2_000));
        if rules == Rules::NoCheckQuorum {
            assert_eq!(cluster.leaders(), [S1], "its heartbeats prevent elections");
            assert!(!can_commit(&mut cluster, "x"));
        } else {
            assert_matches!(cluster.leaders()[..], [S2] | [S3]);
            assert!(can_commit(&mut cluster, "x"));
            // S1 keeps sending pre-votes, which have no effect.
            assert_eq!(elections_in_next_10_s(&mut cluster), 0);
        }
    }
}

/// With pre-vote and stickiness, a follower that can send but not receive causes no election
/// (pitfall E15).
#[test]
fn e15_follower_that_cannot_receive_is_harmless() {
    for rules in [Rules::PlainRaft, Rules::All] {
        let mut cluster = new_cluster(5, rules);
        cluster
            .blocked_links
            .extend([(S1, S5), (S2, S5), (S3, S5), (S4, S5)]);
        let elections = elections_in_next_10_s(&mut cluster);
        if rules == Rules::PlainRaft {
            assert!(
                elections > 10,
                "{elections}: each RequestVote deposes the leader"
            );
        } else {
            assert_eq!((elections, cluster.leaders()), (0, vec![S1]));
            assert!(can_commit(&mut cluster, "x"));
        }
    }
}

/// In a chain of five nodes, an inner node becomes the leader (pitfall E15). Each node reaches only
/// its neighbors, and the leader is at one end.
#[test]
fn e15_inner_node_of_a_chain_leads() {
    // Cuts the link between every two nodes whose IDs are not adjacent.
    let chain = |cluster: &mut Cluster| {
        for a in 1..=5u64 {
            for b in a + 2..=5 {
                cluster.partition(&[a], &[b]);
            }
        }
    };
    let mut cluster = new_cluster(5, Rules::All);
    chain(&mut cluster);
    cluster.run_for(Span::millis(2_000));
    // A node inside the chain has a majority: itself and its two neighbours.
    assert_matches!(
        cluster.leaders()[..],
        [S2] | [S3] | [S4],
        "{:?}",
        cluster.leaders()
    );
    assert!(can_commit(&mut cluster, "x"));
    cluster.blocked_links.clear();
    cluster.run_for(Span::millis(2_000));
    assert_eq!(cluster.leaders().len(), 1);
    assert!((1..=5).all(|id| cluster.applied_commands(id) == ["x"]));
}

/// A well-connected node with a stale log cannot lead (pitfall E15). The only node that reaches a
/// quorum lacks a committed entry. There is no leader until another link recovers.
#[test]
fn e15_hub_with_a_stale_log_cannot_lead() {
    let mut cluster = new_cluster(5, Rules::All);
    cluster.partition(&[S3], &[S1, S2, S4, S5]);
    assert!(can_commit(&mut cluster, "kept"));

    // S1 is isolated, and S2, S4 and S5 reach only S3, which lacks "kept".
    cluster.partition(&[S1], &[S2, S4, S5]);
    cluster
        .blocked_links
        .retain(|(from, to)| *from == S1 || *to == S1);
    for (a, b) in [(S2, S4), (S2, S5), (S4, S5)] {
        cluster.partition(&[a], &[b]);
    }
    let won = cluster.elections_won();
    cluster.run_for(Span::millis(3_000));
    assert_eq!(cluster.elections_won(), won, "no node can win");
    let behind = VoteRefusal::LogBehind {
        theirs: LogId::new(1, 2),
        mine: LogId::new(1, 3),
    };
    assert!(cluster.has_event(S2, |kind| matches!(
        kind,
        Kind::RefusedVote { to: NodeId(S3), reason, .. } if *reason == behind
    )));

    // With this link, S2 or S4 reaches a majority.
    cluster.blocked_links.remove(&(S2, S4));
    cluster.blocked_links.remove(&(S4, S2));
    cluster.run_for(Span::millis(3_000));
    assert_matches!(
        cluster.leaders()[..],
        [S2] | [S4],
        "{:?}",
        cluster.leaders()
    );
    assert_eq!(cluster.applied_commands(S3), ["kept"]);
}
