//! Terms, votes and leaders: paper 5.1, 5.2, 5.4.1; thesis 4.2.3, 6.2, 9.6.

use crate::kit::*;
use raftwerk_core::trace::{FollowerReason, Kind, Role, VoteRefusal};
use raftwerk_core::*;

/// A leader that sees a higher term in any message becomes a follower (paper 5.1).
#[test]
fn p5_1_leader_steps_down_on_a_higher_term() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.announce_term(S2, S1, Term(9));
    assert_eq!(
        (cluster.view(S1).role(), cluster.view(S1).term()),
        (Role::Follower, Term(9))
    );
    assert!(cluster.has_event(S1, |kind| matches!(
        kind,
        Kind::BecameFollower {
            was: Role::Leader,
            reason: FollowerReason::HigherTerm { .. }
        }
    )));
}

/// An isolated node cannot win, and is elected once it reaches a majority (paper 5.2).
#[test]
fn p5_2_election_needs_a_majority() {
    let mut cluster = Cluster::new(5);
    cluster.partition(&[S1], &[S2, S3, S4, S5]);
    cluster.fire_election_timer(S1);
    cluster.deliver_all();
    assert_eq!(cluster.view(S1).role(), Role::PreCandidate);
    assert_eq!(
        cluster.view(S1).term(),
        Term(0),
        "pre-vote raises no term (t9.6)"
    );
    cluster.blocked_links.clear();
    cluster.elect(S1);
    assert_eq!(cluster.leaders(), [S1]);
    assert!((2..=5).all(|id| cluster.view(id).leader() == Some(NodeId(S1))));
}

/// After a split vote, the randomized timeouts produce a leader (paper 5.2).
#[test]
fn p5_2_split_vote_ends_by_timeout() {
    let mut cluster = Cluster::with(4, |config| config.switches.pre_vote = false);
    cluster.fire_election_timer(S1);
    cluster.fire_election_timer(S2);
    // S3 votes for S1 and S4 for S2, so neither gets three of four votes.
    cluster.deliver_if(|message| message.from == NodeId(S1) && message.to == NodeId(S3));
    cluster.deliver_if(|message| message.from == NodeId(S2) && message.to == NodeId(S4));
    cluster.deliver_all();
    assert!(cluster.leaders().is_empty());
    cluster.run_for(Span::millis(2_000));
    assert_eq!(cluster.leaders().len(), 1);
}

/// A candidate becomes a follower when it hears from the winner of its term (paper 5.2).
#[test]
fn p5_2_a_candidate_follows_a_leader_of_its_own_term() {
    let mut cluster = Cluster::with(3, |config| config.switches.pre_vote = false);
    cluster.fire_election_timer(S1);
    cluster.fire_election_timer(S2);
    cluster.deliver_if(|message| (message.from, message.to) == (NodeId(S1), NodeId(S3)));
    cluster.deliver_if(|message| message.from == NodeId(S3));
    assert_eq!(
        (cluster.view(S1).role(), cluster.view(S2).role()),
        (Role::Leader, Role::Candidate)
    );
    cluster.deliver_all();
    assert_eq!(
        (
            cluster.view(S2).role(),
            cluster.view(S2).leader(),
            cluster.view(S2).term()
        ),
        (Role::Follower, Some(NodeId(S1)), Term(1))
    );
    // A pre-candidate does the same, without ever changing its term.
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.fire_election_timer(S3);
    cluster.messages.clear();
    assert_eq!(cluster.view(S3).role(), Role::PreCandidate);
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    assert_eq!(
        (
            cluster.view(S3).role(),
            cluster.view(S3).leader(),
            cluster.view(S3).term()
        ),
        (Role::Follower, Some(NodeId(S1)), Term(1))
    );
}

/// Voters reject a candidate whose log lacks a committed entry (paper 5.4.1).
#[test]
fn p5_4_1_a_log_that_lacks_a_committed_entry_cannot_win() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.partition(&[S3], &[S1, S2]);
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.deliver_all();
    cluster.blocked_links.clear();
    cluster.now = MUCH_LATER;
    cluster.fire_election_timer(S3);
    cluster.deliver_all();
    assert_ne!(cluster.view(S3).role(), Role::Leader);
    assert!(cluster.has_event(S2, |kind| matches!(
        kind,
        Kind::RefusedVote {
            to: NodeId(S3),
            reason: VoteRefusal::LogBehind { .. },
            ..
        }
    )));
}

/// Nodes that hear from a live leader reject vote requests, and keep their term (thesis 4.2.3).
#[test]
fn t4_2_3_votes_are_rejected_while_the_leader_is_alive() {
    let mut cluster = Cluster::with(3, |config| config.switches.pre_vote = false);
    cluster.elect(S1);
    cluster.fire_election_timer(S3);
    cluster.deliver_all();
    assert_eq!(
        (cluster.view(S1).role(), cluster.view(S1).term()),
        (Role::Leader, Term(1))
    );
    assert!(cluster.has_event(S2, |kind| matches!(
        kind,
        Kind::RefusedVote {
            reason: VoteRefusal::LeaderAlive { .. },
            ..
        }
    )));
    // With the rule off, the healthy leader is deposed.
    let mut cluster = Cluster::with(3, |config| {
        config.switches.pre_vote = false;
        config.switches.stickiness = false;
    });
    cluster.elect(S1);
    cluster.fire_election_timer(S3);
    cluster.deliver_all();
    assert_eq!(cluster.leaders(), [S3]);
}

/// With check-quorum, an isolated leader steps down (thesis 6.2).
#[test]
fn t6_2_a_leader_without_a_majority_steps_down() {
    for check_quorum in [true, false] {
        let mut cluster = Cluster::with(3, |config| config.switches.check_quorum = check_quorum);
        cluster.elect(S1);
        cluster.partition(&[S1], &[S2, S3]);
        cluster.run_for(Span::millis(1_000));
        assert_eq!(cluster.view(S1).role() == Role::Leader, !check_quorum);
    }
}

/// With pre-vote, an isolated node does not raise its term, so its return causes no election
/// (thesis 9.6).
#[test]
fn t9_6_a_returning_node_does_not_depose_a_healthy_leader() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.partition(&[S3], &[S1, S2]);
    cluster.run_for(Span::millis(3_000));
    assert_eq!(cluster.view(S3).term(), Term(1), "its term does not climb");
    cluster.blocked_links.clear();
    cluster.run_for(Span::millis(1_000));
    assert_eq!(
        (cluster.leaders(), cluster.view(S1).term()),
        (vec![S1], Term(1))
    );
}
