//! The steps of a membership change: catch-up, then one entry or joint consensus (thesis 4.1,
//! 4.2.1, 4.3).

use super::*;
use crate::kit::*;
use std::assert_matches;

/// Adding or removing one voter needs no joint consensus (thesis 4.1). A new voter first joins as a
/// learner.
#[test]
fn t4_1_single_voter_change_takes_one_entry() {
    let mut cluster = stable_cluster(3);
    cluster.join(S4);
    cluster
        .reconfigure(S1, Ticket(1), &voters(&[S1, S2, S3, S4]))
        .expect("accepted");
    cluster.run_for(Span::millis(100));
    assert!(committed(&cluster, S1, Ticket(1)));
    // Adding S4 took two entries: one made it a learner, and one made it a voter without joint
    // consensus.
    assert_eq!(steps(&cluster, S1), [Step::Learners, Step::Direct]);
    assert!((1..=4).all(|id| cluster.members(id) == voters(&[S1, S2, S3, S4])));
    cluster
        .reconfigure(S1, Ticket(2), &voters(&[S1, S2, S4]))
        .expect("accepted");
    cluster.run_for(Span::millis(100));
    assert!(committed(&cluster, S1, Ticket(2)));
    assert_eq!(
        steps(&cluster, S1),
        [Step::Learners, Step::Direct, Step::Direct]
    );
    cluster.propose(S1, Ticket(3), "x").expect("accepted");
    cluster.deliver_all();
    assert_eq!(cluster.applied_commands(S4), ["x"]);
}

/// Replacing a voter takes three entries: add the learner, enter joint consensus, and leave it
/// (paper 6).
#[test]
fn p6_changing_two_voters_uses_joint_consensus() {
    let mut cluster = stable_cluster(3);
    cluster.join(S4);
    cluster
        .reconfigure(S1, Ticket(1), &voters(&[S1, S2, S4]))
        .expect("accepted");
    cluster.run_for(Span::millis(200));
    assert!(committed(&cluster, S1, Ticket(1)));
    assert_eq!(
        steps(&cluster, S1),
        [Step::Learners, Step::Joint, Step::Leave]
    );
    assert!(
        [S1, S2, S4]
            .iter()
            .all(|id| cluster.members(*id) == voters(&[S1, S2, S4]))
    );
    let joint = Members {
        outgoing: voters(&[S1, S2, S3]).voters,
        ..voters(&[S1, S2, S4])
    };
    let took_effect = |kind: &Kind| {
        matches!(kind, Kind::MembershipInForce { members, rolled_back: false, .. }
            if *members == joint)
    };
    assert!(
        [S1, S2, S4]
            .iter()
            .all(|id| cluster.has_event(*id, took_effect))
    );
}

/// A voter that is being demoted still votes during joint consensus, and becomes a learner
/// afterward (thesis 4.3).
#[test]
fn t4_3_demoted_voter_votes_until_joint_consensus_ends() {
    let mut cluster = cluster_with_learners();
    let target = with_learners(&[S1, S2, S4], &[S3, S5]);
    cluster
        .reconfigure(S1, Ticket(1), &target)
        .expect("accepted");
    let joint = cluster.members(S1);
    assert!(joint.is_joint() && joint.is_voter(NodeId(S3)));
    // S3 is not a learner yet. `demote_later` records that it becomes one when joint consensus
    // ends.
    assert_eq!(
        (joint.demote_later, joint.learners),
        (vec![NodeId(S3)], vec![NodeId(S5)])
    );
    cluster.run_for(Span::millis(200));
    assert!(committed(&cluster, S1, Ticket(1)));
    assert!((1..=5).all(|id| cluster.members(id) == target));
    cluster.propose(S1, Ticket(2), "x").expect("accepted");
    cluster.deliver_all();
    assert_eq!(
        cluster.applied_commands(S3),
        ["x"],
        "a learner receives the log"
    );
    assert_eq!(cluster.node(S3).removal_reports, 0, "S3 is still a member");
}

/// Runs 400 ms of steady writes, during which S4 completes only one round trip.
fn busy_with_a_slow_s4(cluster: &mut Cluster) {
    for step in 0..40 {
        cluster.advance_clock(Span::millis(10));
        cluster.deliver_if(|message| message.to != NodeId(S4) && message.from != NodeId(S4));
        if step % 10 == 0 {
            let unused_ticket = 100 + cluster.now.0;
            cluster
                .propose(S1, Ticket(unused_ticket), "busy")
                .expect("accepted");
        }
    }
    cluster.deliver_if(addressed_to(&[S4]));
    cluster.deliver_if(|message| message.from == NodeId(S4));
    assert_eq!(cluster.leaders(), [S1]);
}

/// A learner is promoted only after a catch-up round that is shorter than an election timeout
/// (thesis 4.2.1).
#[test]
fn t4_2_1_promotion_waits_for_a_fast_round() {
    let mut cluster = stable_cluster(3);
    cluster.join(S4);
    cluster
        .reconfigure(S1, Ticket(1), &voters(&[S1, S2, S3, S4]))
        .expect("accepted");
    for _ in 0..5 {
        busy_with_a_slow_s4(&mut cluster);
    }
    // `rounds` has one item for each new voter: its ID, the number of its current catch-up round,
    // and the index that it must reach to end that round.
    let (node, round, _goal_index) = cluster.view(S1).change().expect("in progress").rounds[0];
    assert_eq!(node, NodeId(S4));
    assert!(round > 1, "round {round}: the first took too long");
    assert_eq!(
        cluster.members(S1),
        with_learners(&[S1, S2, S3], &[S4]),
        "S4 is still a learner"
    );

    // Without the delays, S4 completes a round within an election timeout.
    cluster.run_for(Span::millis(300));
    assert!(committed(&cluster, S1, Ticket(1)));
    assert!(cluster.has_event(S1, |kind| matches!(
        kind,
        Kind::LearnerCaughtUp { peer: NodeId(S4), round, took }
            if *round > 1 && took.0 < crate::kit::config(S1).timing.election_min.0
    )));
}

/// `Raft::call_off` cancels a membership change that is waiting for a new voter to catch up.
#[test]
fn call_off_cancels_a_pending_promotion() {
    let mut cluster = stable_cluster(3);
    cluster
        .reconfigure(S1, Ticket(1), &voters(&[S1, S2, S3, S4]))
        .expect("accepted");
    cluster.run_for(Span::millis(60));
    let refused = cluster.reconfigure(S1, Ticket(2), &voters(&[S1, S2, S3]));
    assert_eq!(
        refused,
        Err(Refusal::ChangePending),
        "the first change still waits for S4"
    );
    // `call_off` cancels a change only if it is waiting for that node. Its ticket only labels the
    // trace, so it can be used again below.
    cluster.call_off(S1, Ticket(3), S2);
    assert!(
        cluster.view(S1).change().is_some(),
        "canceling S2 does not affect S4"
    );
    cluster.call_off(S1, Ticket(3), S4);
    let called_off = Outcome::Aborted(Abort::CalledOff(NodeId(S4)));
    assert_eq!(cluster.outcomes(S1), [(1, called_off)]);
    cluster
        .reconfigure(S1, Ticket(3), &voters(&[S1, S2, S3]))
        .expect("accepted");
    cluster.run_for(Span::millis(60));
    assert!(committed(&cluster, S1, Ticket(3)));
    assert_eq!(cluster.members(S1), voters(&[S1, S2, S3]));
}

/// The change is aborted if the new voter is too slow in every catch-up round (thesis 4.2.1). It
/// stays a learner.
#[test]
fn t4_2_1_slow_new_voter_aborts_the_change() {
    let mut cluster = Cluster::with(3, |config| config.limits.catch_up_rounds = 2);
    cluster.elect(S1);
    cluster.run_for(Span::millis(60));
    cluster.join(S4);
    cluster
        .reconfigure(S1, Ticket(1), &voters(&[S1, S2, S3, S4]))
        .expect("accepted");
    for _ in 0..7 {
        busy_with_a_slow_s4(&mut cluster);
    }
    let aborted = Outcome::Aborted(Abort::NotCaughtUp(NodeId(S4)));
    assert!(cluster.outcomes(S1).contains(&(1, aborted)));
    let s4_made_progress = |kind: &Kind| {
        matches!(
            kind,
            Kind::Matched {
                peer: NodeId(S4),
                ..
            }
        )
    };
    assert!(
        cluster.has_event(S1, s4_made_progress),
        "S4 was slow, not unreachable"
    );
    assert_eq!(
        cluster.members(S1),
        with_learners(&[S1, S2, S3], &[S4]),
        "it stays a learner"
    );
    assert_eq!(cluster.view(S1).change(), None);

    // The abort makes room for the next change.
    cluster
        .reconfigure(S1, Ticket(2), &voters(&[S1, S2, S3]))
        .expect("accepted");
    cluster.run_for(Span::millis(100));
    assert!(committed(&cluster, S1, Ticket(2)));
}

#[test]
fn unchanged_target_commits_without_an_entry() {
    let mut cluster = stable_cluster(3);
    let before = cluster.view(S1).last();
    let with_duplicates = Members {
        voters: vec![NodeId(S3), NodeId(S1), NodeId(S2), NodeId(S3)],
        ..Members::default()
    };
    cluster
        .reconfigure(S1, Ticket(1), &with_duplicates)
        .expect("accepted");
    // The request completes with the existing bootstrap membership (term 0, index 1).
    assert_eq!(
        cluster.outcomes(S1),
        [(1, Outcome::Committed(BOOTSTRAP_ENTRY))]
    );
    assert_eq!(cluster.view(S1).last(), before);
}

#[test]
fn invalid_or_untimely_changes_are_rejected() {
    let mut cluster = stable_cluster(3);
    let no_voters = with_learners(&[], &[S1]);
    let two_roles = with_learners(&[S1, S2, S3], &[S3]);
    let joint = Members {
        outgoing: vec![NodeId(S1)],
        ..voters(&[S2])
    };
    for (target, expected_error) in [
        (no_voters, BadMembers::NoVoters),
        (two_roles, BadMembers::TwoRoles(NodeId(S3))),
        (joint, BadMembers::Joint),
    ] {
        assert_eq!(
            cluster.reconfigure(S1, Ticket(1), &target),
            Err(Refusal::BadMembers(expected_error))
        );
    }
    // A valid target is still rejected on a follower, during a transfer, and during another change.
    let fewer = voters(&[S1, S2]);
    let refused = cluster.reconfigure(S2, Ticket(1), &fewer);
    assert_matches!(refused, Err(Refusal::NotLeader { .. }));
    cluster.transfer(S1, Ticket(2), Some(S2)).expect("accepted");
    assert_eq!(
        cluster.reconfigure(S1, Ticket(1), &fewer),
        Err(Refusal::Transferring)
    );
    cluster.deliver_all();
    assert_eq!(cluster.leaders(), [S2]);
    cluster.run_for(Span::millis(60));
    cluster
        .reconfigure(S2, Ticket(3), &fewer)
        .expect("accepted");
    assert_eq!(
        cluster.reconfigure(S2, Ticket(4), &voters(&[S2, S3])),
        Err(Refusal::ChangePending)
    );
    cluster.deliver_all();
    assert!(committed(&cluster, S2, Ticket(3)));
    assert_eq!(
        cluster.node(S2).completed.len(),
        1,
        "rejected requests are not settled"
    );
}

/// A membership change that loses its leader reports exactly one outcome (pitfall R22).
#[test]
fn r22_interrupted_change_settles_once() {
    let lost = Outcome::Aborted(Abort::LeadershipLost);
    let depose = |cluster: &mut Cluster| {
        let higher = cluster.view(S1).term().0 + 5;
        cluster.announce_term(S2, S1, Term(higher));
    };
    // During catch-up, the change is aborted.
    let mut cluster = stable_cluster(3);
    cluster.join(S4);
    cluster
        .reconfigure(S1, Ticket(1), &voters(&[S1, S2, S3, S4]))
        .expect("accepted");
    depose(&mut cluster);
    assert_eq!(cluster.outcomes(S1), [(1, lost)]);
    // Once the joint or final entry is in the log, the outcome is unknown.
    for target in [voters(&[S1, S4, S5]), voters(&[S1, S2])] {
        let mut cluster = cluster_with_learners();
        cluster
            .reconfigure(S1, Ticket(1), &target)
            .expect("accepted");
        depose(&mut cluster);
        assert_eq!(cluster.outcomes(S1), [(1, Outcome::Unknown)]);
        cluster.run_for(Span::millis(2_000));
        assert_eq!(cluster.node(S1).completed.len(), 1);
    }
}

/// A new voter that is unreachable stays a learner, so it does not raise the quorum (pitfall M8).
#[test]
fn m8_unreachable_new_voter_does_not_block_commits() {
    let mut cluster = stable_cluster(3);
    cluster.partition(&[S3], &[S1, S2]);
    cluster
        .reconfigure(S1, Ticket(1), &voters(&[S1, S2, S3, S4]))
        .expect("accepted although S4 is not running");
    cluster.run_for(Span::millis(100));
    cluster.propose(S1, Ticket(2), "x").expect("accepted");
    cluster.run_for(Span::millis(100));
    assert!(
        committed(&cluster, S1, Ticket(2)),
        "S1 and S2 are two of three voters"
    );
    cluster.run_for(Span::millis(4_000));
    let aborted = Outcome::Aborted(Abort::NotCaughtUp(NodeId(S4)));
    assert!(cluster.outcomes(S1).contains(&(1, aborted)));
}

/// A node with an empty disk neither campaigns nor votes, because it may be a voter that lost its
/// data (pitfall M10).
#[test]
fn m10_a_node_without_members_neither_campaigns_nor_votes() {
    let mut cluster = stable_cluster(3);
    cluster.join(S9);
    for _ in 0..3 {
        cluster.fire_election_timer(S9);
    }
    assert_eq!(cluster.view(S9).role(), Role::Follower);
    assert!(cluster.messages.is_empty());
    let last = LogId::new(3, 30);
    cluster.inject(
        S2,
        S9,
        Term(7),
        Body::Vote {
            last,
            transfer: false,
        },
    );
    cluster.inject(
        S2,
        S9,
        Term(7),
        Body::PreVote {
            proposed: Term(8),
            last,
        },
    );
    let grants_vote = |message: &Message| {
        matches!(
            message.body,
            Body::VoteReply { granted: true } | Body::PreVoteReply { granted: true, .. }
        )
    };
    assert!(!cluster.messages.iter().any(grants_vote));
    assert_eq!(cluster.view(S9).vote(), None);
}

/// A learner does not campaign, but it grants votes because it may have been promoted without
/// knowing it (pitfall E17).
#[test]
fn e17_learner_votes_but_does_not_campaign() {
    let mut cluster = cluster_with_learners();
    cluster.partition(&[S4], &[S1, S2, S3, S5]);
    cluster.run_for(Span::millis(2_000));
    assert!(!cluster.has_event(S4, |kind| matches!(kind, Kind::StartedPreVote { .. })));
    let term = cluster.view(S4).term().0 + 1;
    let last = cluster.view(S4).last();
    cluster.inject(
        S2,
        S4,
        Term(term),
        Body::Vote {
            last,
            transfer: false,
        },
    );
    assert_eq!(cluster.view(S4).vote(), Some(NodeId(S2)));
}

/// A candidate that reaches only learners cannot win (pitfall E3).
#[test]
fn e3_learner_votes_do_not_count() {
    let mut cluster = cluster_with_learners();
    cluster.partition(&[S2], &[S1, S3]);
    cluster.now = cluster.now + Span::millis(2_000);
    for _ in 0..3 {
        cluster.fire_election_timer(S2);
        cluster.deliver_all();
    }
    assert_ne!(
        cluster.view(S2).role(),
        Role::Leader,
        "S4 and S5 agree, but do not vote"
    );
}

/// A leader that is deposed during a membership change traces an abort only if the new voters were
/// still catching up. Once an entry that changes the voters is in the log, the next leader may
/// still commit the change.
#[test]
fn deposed_leader_traces_only_certain_aborts() {
    // Adding S4 starts with a catch-up, whereas removing S3 changes the voters at once.
    for (target, aborted) in [
        (voters(&[S1, S2, S3, S4]), true),
        (voters(&[S1, S2]), false),
    ] {
        let mut cluster = stable_cluster(3);
        cluster
            .reconfigure(S1, Ticket(1), &target)
            .expect("accepted");
        // A heartbeat from a leader of term 2 deposes S1.
        cluster.inject(
            S2,
            S1,
            Term(2),
            heartbeat(Term(2), Round(1), Prev(LogId::new(1, 2)), LeaderCommit(2)),
        );
        let traced = cluster.has_event(S1, |kind| matches!(kind, Kind::ChangeAborted { .. }));
        assert_eq!(traced, aborted);
    }
}
