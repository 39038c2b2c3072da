//! The safety rules of membership changes: one at a time, effective when appended, and a majority
//! of both halves during joint consensus.

use super::*;
use crate::kit::*;

/// Reproduces the single-server change bug from 2015. Two leaders each change one voter before
/// committing an entry in their terms, so their majorities do not overlap. Returns the result of
/// the second change.
fn overlapping_changes(change: impl Fn(&mut Config)) -> (Cluster, Result<(), Refusal>) {
    let mut cluster = Cluster::with(4, change);
    cluster.elect(S1);
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    cluster.join(S5);
    cluster
        .reconfigure(S1, Ticket(1), &with_learners(&[S1, S2, S3, S4], &[S5]))
        .expect("accepted");
    cluster.run_for(Span::millis(100));
    assert!(committed(&cluster, S1, Ticket(1)));
    // S1 appends an entry that makes S5 a voter, and replicates it only to S5.
    cluster.messages.clear();
    cluster.partition(&[S1], &[S2, S3, S4]);
    cluster
        .reconfigure(S1, Ticket(2), &voters(&[S1, S2, S3, S4, S5]))
        .expect("accepted");
    cluster.deliver_all();
    assert_eq!(
        (cluster.view(S5).last(), cluster.members(S5).voters.len()),
        (cluster.view(S1).last(), 5)
    );
    // S2 wins the next term, and removes S1 before anything of its term is committed.
    cluster.partition(&[S5], &[S2, S3, S4]);
    cluster.now = cluster.now + Span::millis(2_000);
    cluster.fire_election_timer(S2);
    while cluster.view(S2).role() != Role::Leader {
        assert!(cluster.deliver_if(|message| !matches!(message.body, Body::Append { .. })) > 0);
    }
    cluster.messages.clear();
    let removal = cluster.reconfigure(S2, Ticket(3), &voters(&[S2, S3, S4]));
    // S2 reaches S3 only.
    cluster.partition(&[S2, S3], &[S4]);
    for _ in 0..4 {
        cluster.fire_heartbeat_timer(S2);
        cluster.deliver_all();
    }
    // S1 restarts and campaigns with S4 and S5, which are a majority of its five voters.
    cluster.restart(S1);
    cluster.blocked_links.clear();
    cluster.partition(&[S2, S3], &[S1, S4, S5]);
    cluster.now = cluster.now + Span::millis(2_000);
    for _ in 0..3 {
        cluster.fire_election_timer(S1);
        cluster.deliver_all();
    }
    (cluster, removal)
}

/// A new leader rejects membership changes until it has committed an entry in its term (pitfall
/// M1).
#[test]
fn m1_no_change_before_a_commit_in_the_current_term() {
    let (cluster, removal) = overlapping_changes(|_| {});
    assert_eq!(removal, Err(Refusal::NotReady));
    assert!(
        state_machines_agree(&cluster),
        "two entries were committed at one index"
    );
}

/// With the mutant that allows a change before the term's first commit, two nodes apply different
/// entries (pitfall M1).
#[cfg(feature = "mutants")]
#[test]
fn m1_mutant_commits_conflicting_entries() {
    let (cluster, removal) =
        overlapping_changes(|config| config.sabotage.0 = Some(Rule::M1NoOwnEntry));
    assert_eq!(removal, Ok(()));
    assert!(!state_machines_agree(&cluster));
}

/// Membership changes are accepted as soon as the leader's no-op is committed (pitfall M1).
#[test]
fn m1_change_is_accepted_once_the_noop_commits() {
    let mut cluster = Cluster::new(3);
    cluster.fire_election_timer(S1);
    while cluster.view(S1).role() != Role::Leader {
        cluster.deliver_if(|_| true);
    }
    assert_eq!(
        cluster.reconfigure(S1, Ticket(1), &voters(&[S1, S2])),
        Err(Refusal::NotReady)
    );
    cluster.deliver_all();
    assert_eq!(
        cluster.reconfigure(S1, Ticket(1), &voters(&[S1, S2])),
        Ok(())
    );
}

/// A membership takes effect when it is appended, so its own commit already needs the new quorum
/// (pitfall M2).
#[test]
fn m2_membership_takes_effect_when_appended() {
    let mut cluster = cluster_with_learners();
    cluster
        .reconfigure(S1, Ticket(1), &with_learners(&[S1, S2, S3, S4], &[S5]))
        .expect("accepted");
    assert!(cluster.members(S1).is_voter(NodeId(S4)));
    let entry = cluster.view(S1).last().index;
    cluster.deliver_if(addressed_to(&[S2]));
    assert!(
        cluster.members(S2).is_voter(NodeId(S4)),
        "at the follower too"
    );
    cluster.deliver_if(addressed_to(&[S1]));
    assert!(
        cluster.view(S1).commit() < entry,
        "two of four are not a majority"
    );
    cluster.deliver_if(addressed_to(&[S4]));
    cluster.deliver_if(addressed_to(&[S1]));
    assert_eq!(cluster.view(S1).commit(), entry);
}

/// An entry on two of four voters commits as soon as one other voter is removed (pitfall M2).
#[test]
fn m2_smaller_quorum_commits_earlier_entries() {
    let mut cluster = stable_cluster(4);
    cluster.partition(&[S3, S4], &[S1, S2]);
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.deliver_all();
    let entry = cluster.view(S1).last().index;
    assert_eq!(cluster.peer(S1, S2).matched, entry);
    assert!(
        cluster.view(S1).commit() < entry,
        "two of four are not a majority"
    );
    cluster
        .reconfigure(S1, Ticket(2), &voters(&[S1, S2, S3]))
        .expect("accepted");
    assert_eq!(cluster.view(S1).commit(), entry);
}

/// An uncommitted membership survives a restart, and is rolled back when a new leader truncates it
/// (pitfall M3).
#[test]
fn m3_uncommitted_change_survives_restart_until_truncated() {
    let mut cluster = stable_cluster(3);
    cluster.partition(&[S1], &[S2, S3]);
    cluster
        .reconfigure(S1, Ticket(1), &voters(&[S1, S2]))
        .expect("accepted");
    cluster.messages.clear();
    cluster.restart(S1);
    assert_eq!(cluster.members(S1), voters(&[S1, S2]));
    cluster.now = cluster.now + Span::millis(2_000);
    cluster.elect(S2);
    cluster.blocked_links.clear();
    cluster.run_for(Span::millis(300));
    assert_eq!(cluster.members(S1), voters(&[S1, S2, S3]));
    let rolled_back = |kind: &Kind| {
        matches!(
            kind,
            Kind::MembershipInForce {
                rolled_back: true,
                ..
            }
        )
    };
    assert!(cluster.has_event(S1, rolled_back));
    assert_eq!(cluster.node(S1).removal_reports, 0);
}

/// During joint consensus, a commit needs a majority of both the old and the new voters (pitfall
/// M4).
#[test]
fn m4_commits_need_both_halves() {
    // The old voters are S1, S2 and S3, and the new ones S1, S4 and S5. First all voters of one
    // set acknowledge, and then one more node completes the majority of the other set.
    for (half, other) in [(&[S4, S5], &[S2]), (&[S2, S3], &[S4])] {
        let (mut cluster, entry) = joint_cluster();
        cluster.deliver_if(addressed_to(half));
        cluster.deliver_if(addressed_to(&[S1]));
        assert!(cluster.view(S1).commit() < entry, "{half:?} alone");
        cluster.deliver_if(addressed_to(other));
        cluster.deliver_if(addressed_to(&[S1]));
        assert_eq!(cluster.view(S1).commit(), entry);
    }
}

/// During joint consensus, a candidate needs a majority of both the old voters {1, 2, 3} and the
/// new voters {1, 4, 5} (pitfall M4).
#[test]
fn m4_elections_need_both_halves() {
    let (mut cluster, _) = joint_cluster();
    cluster.deliver_if(addressed_to(&[S2, S3, S4, S5]));
    cluster.messages.clear();
    cluster.now = cluster.now + Span::millis(2_000);
    cluster.partition(&[S2, S3], &[S1, S4, S5]);
    for _ in 0..3 {
        cluster.fire_election_timer(S4);
        cluster.deliver_all();
    }
    assert_ne!(cluster.view(S4).role(), Role::Leader, "with S1 and S5 only");
    cluster.blocked_links.clear();
    cluster.partition(&[S3], &[S1, S2, S4, S5]);
    cluster.now = cluster.now + Span::millis(2_000);
    cluster.elect(S4);
}

/// During joint consensus, a read must be confirmed by both the old and the new voters (pitfall
/// M4).
#[test]
fn m4_reads_need_both_halves() {
    let (mut cluster, _) = joint_cluster();
    cluster.deliver_if(addressed_to(&[S2, S3, S4, S5]));
    cluster.messages.clear();
    cluster
        .read(S1, Ticket(50), ReadPath::Leader)
        .expect("accepted");
    cluster.deliver_if(addressed_to(&[S4, S5]));
    cluster.deliver_if(addressed_to(&[S1]));
    assert!(
        cluster.node(S1).read_results.is_empty(),
        "the old half may have another leader"
    );
    cluster.deliver_if(addressed_to(&[S2, S3]));
    cluster.deliver_if(addressed_to(&[S1]));
    cluster.deliver_all();
    assert_eq!(cluster.node(S1).read_results.len(), 1);
}

/// A leader that reaches only the new voters cannot claim that its state is fresh (pitfall M4).
#[test]
fn m4_staleness_needs_both_halves() {
    let (mut cluster, _) = joint_cluster();
    cluster.deliver_if(addressed_to(&[S2, S3, S4, S5]));
    cluster.messages.clear();
    cluster.partition(&[S2, S3], &[S1, S4, S5]);
    cluster.run_for(Span::millis(200));
    assert_eq!(cluster.view(S1).role(), Role::Leader);
    let age = cluster.node(S1).raft.staleness(cluster.now);
    assert!(
        age >= Some(Span::millis(200)),
        "{age:?}: the old half may have another leader"
    );
}

/// A leader that reaches only the new voters of a joint membership steps down (pitfall M4).
#[test]
fn m4_check_quorum_needs_both_halves() {
    let (mut cluster, _) = joint_cluster();
    cluster.messages.clear();
    cluster.partition(&[S2, S3], &[S1, S4, S5]);
    cluster.run_for(Span::millis(700));
    assert!(cluster.has_event(S1, |kind| matches!(
        kind,
        Kind::BecameFollower {
            reason: FollowerReason::QuorumSilent { .. },
            ..
        }
    )));
}

/// A leader that reaches only the new voters of a joint membership stops rejecting vote requests
/// (pitfall M4).
#[test]
fn m4_leader_stickiness_needs_both_halves() {
    let (mut cluster, _) = joint_cluster();
    cluster.messages.clear();
    cluster.partition(&[S2, S3], &[S1, S4, S5]);
    // Wait just beyond the minimum election timeout of 150 ms.
    cluster.run_for(Span::millis(160));
    assert_eq!(
        cluster.view(S1).role(),
        Role::Leader,
        "check-quorum waits longer"
    );
    // After an election timeout without a joint quorum, the leader no longer rejects votes.
    let last = cluster.view(S1).last();
    cluster.inject(
        S2,
        S1,
        Term(90),
        Body::Vote {
            last,
            transfer: false,
        },
    );
    assert_eq!(
        (cluster.view(S1).role(), cluster.view(S1).term()),
        (Role::Follower, Term(90))
    );
}

/// If the leader fails during joint consensus, its successor appends the final membership (pitfall
/// M9).
#[test]
fn m9_new_leader_completes_joint_consensus() {
    let (mut cluster, _) = joint_cluster();
    cluster.deliver_if(addressed_to(&[S2, S3, S4, S5]));
    cluster.messages.clear();
    cluster.partition(&[S1], &[S2, S3, S4, S5]);
    cluster.now = cluster.now + Span::millis(2_000);
    cluster.elect(S4);
    assert!(cluster.has_event(S4, |kind| matches!(
        kind,
        Kind::AppendedMembership {
            step: Step::Leave,
            ..
        }
    )));
    cluster.run_for(Span::millis(300));
    assert_eq!(cluster.members(S4), voters(&[S1, S4, S5]));
    assert_eq!(
        (
            cluster.node(S2).removal_reports,
            cluster.node(S3).removal_reports
        ),
        (1, 1)
    );
}

/// Shrinking from three voters to one still needs the old majority until the change commits
/// (pitfall M13).
#[test]
fn m13_single_new_voter_needs_the_old_majority() {
    let mut cluster = stable_cluster(3);
    cluster
        .reconfigure(S1, Ticket(1), &voters(&[S1]))
        .expect("accepted");
    let entry = cluster.view(S1).last().index;
    cluster
        .read(S1, Ticket(2), ReadPath::Leader)
        .expect("accepted");
    assert!(cluster.view(S1).commit() < entry);
    assert!(cluster.node(S1).read_results.is_empty());
    cluster.deliver_all();
    assert!(committed(&cluster, S1, Ticket(1)));
    assert_eq!(cluster.members(S1), voters(&[S1]));
    cluster.partition(&[S1], &[S2, S3]);
    cluster.propose(S1, Ticket(3), "alone").expect("accepted");
    assert!(
        committed(&cluster, S1, Ticket(3)),
        "after joint consensus, one voter is a quorum"
    );
}

/// A leader elected during joint consensus rejects further changes until it has committed the final
/// membership.
#[test]
fn new_leader_finishes_a_joint_change_before_the_next() {
    let joint = Members {
        outgoing: voters(&[S1, S2, S4, S5]).voters,
        ..voters(&[S1, S2, S3])
    };
    let mut cluster = Cluster::with_members(&joint, |_| {});
    // S1 learns that the joint membership at index 1 is committed, and is then elected.
    cluster.inject(
        S2,
        S1,
        Term(1),
        heartbeat(Term(1), Round(1), Prev(BOOTSTRAP_ENTRY), LeaderCommit(1)),
    );
    cluster.elect_without_replicating(S1);
    assert_eq!(
        (cluster.view(S1).commit(), steps(&cluster, S1)),
        (Index(1), vec![])
    );

    // Once its no-op commits, S1 appends the entry that leaves joint consensus.
    cluster.deliver_if(addressed_to(&[S2, S3, S4, S5]));
    cluster.deliver_if(addressed_to(&[S1]));
    assert_eq!(steps(&cluster, S1), [Step::Leave]);
    let next = voters(&[S1, S2]);
    assert_eq!(
        cluster.reconfigure(S1, Ticket(1), &next),
        Err(Refusal::ChangePending)
    );
    cluster.deliver_all();
    assert_eq!(cluster.reconfigure(S1, Ticket(1), &next), Ok(()));
}
