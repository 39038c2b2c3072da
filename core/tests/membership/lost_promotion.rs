//! An uncommitted promotion must not block elections while a majority is connected.

use super::*;
use crate::kit::*;

/// Builds a deadlock. Only S1 has the uncommitted entry that promotes S4 on the way to `target`. S3
/// then wins term 2, replicates its no-op only to the learners S4 and S5, and becomes unreachable.
/// Now S2 lacks the vote of S1, whose log is newer. S1 lacks the vote of S4, whose log is newer
/// still. S4 considers itself a learner.
fn blocked_election(target: &Members, configure: impl Fn(&mut Config)) -> Cluster {
    let mut cluster = Cluster::with_members(&with_learners(&[S1, S2, S3], &[S4, S5]), configure);
    let timeout = cluster.view(S1).config().timing.election_max;
    cluster.now = cluster.now + timeout;
    cluster.elect(S1);
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    cluster.partition(&[S1], &[S2, S3, S4, S5]);
    cluster
        .reconfigure(S1, Ticket(1), target)
        .expect("accepted");
    cluster.restart(S1);
    cluster.now = cluster.now + timeout;
    cluster.elect_without_replicating(S3);
    cluster.partition(&[S3], &[S2]);
    cluster.deliver_all();
    cluster.blocked_links.clear();
    cluster.partition(&[S3], &[S1, S2, S4, S5]);
    assert!(cluster.members(S1).is_voter(NodeId(S4)) && !cluster.members(S4).is_voter(NodeId(S4)));
    assert!(
        cluster.view(S2).last() < cluster.view(S1).last()
            && cluster.view(S1).last() < cluster.view(S4).last()
    );
    cluster
}

fn campaigns(cluster: &Cluster, id: u64) -> usize {
    cluster.count_events(id, |kind| matches!(kind, Kind::ElectionTimedOut { .. }))
}

/// Learner S4 has the newest log, so it rejects every candidate that needs its vote. It must
/// campaign itself, and then transfer leadership to a voter.
#[test]
fn blocking_learner_wins_and_transfers_leadership() {
    let single_promotion = with_learners(&[S1, S2, S3, S4], &[S5]);
    let joint_change = voters(&[S1, S4, S5]);
    for target in [single_promotion, joint_change] {
        for (pre_vote, leases) in [(true, true), (true, false), (false, true), (false, false)] {
            let mut cluster = blocked_election(&target, |config| {
                config.switches.pre_vote = pre_vote;
                config.switches.lease_reads = leases;
            });
            cluster.run_for(Span::millis(10_000));
            let leader = cluster
                .leaders()
                .into_iter()
                .find(|id| [S1, S2].contains(id));
            let leader = leader.expect("a connected voter leads");
            assert_eq!(
                cluster.members(leader),
                with_learners(&[S1, S2, S3], &[S4, S5])
            );
            cluster.propose(leader, Ticket(2), "x").expect("accepted");
            cluster.deliver_all();
            assert!(committed(&cluster, leader, Ticket(2)) && state_machines_agree(&cluster));
        }
    }
}

#[test]
fn learner_campaigns_once_without_its_own_vote() {
    let mut cluster = blocked_election(&voters(&[S1, S2, S3, S4]), |_| {});
    cluster.partition(&[S2], &[S1, S4]);
    cluster.now = cluster.now + Span::millis(1_000);
    // S1's requests show S4 that it blocks the election. Only S4's first timeout starts a campaign.
    for id in [S1, S1, S4, S4] {
        cluster.fire_election_timer(id);
        cluster.deliver_all();
    }
    assert_eq!(campaigns(&cluster, S4), 1);
    assert_eq!(cluster.view(S4).role(), Role::PreCandidate);
}

/// A learner whose newer log blocks a candidate normally campaigns at its next election timeout. It
/// does not if it hears from a leader first.
#[test]
fn contact_with_a_leader_cancels_the_campaign() {
    let mut cluster = blocked_election(&voters(&[S1, S2, S3, S4]), |_| {});
    cluster.fire_election_timer(S4);
    // S4 rejects this pre-vote because its own log is newer, and so learns that it blocks S1.
    cluster.inject(S1, S4, Term(2), pre_vote(Term(3), LogId::new(1, 3)));
    cluster.blocked_links.clear();
    cluster.fire_heartbeat_timer(S3);
    cluster.deliver_all();
    cluster.fire_election_timer(S4);
    assert_eq!(campaigns(&cluster, S4), 0);
}

/// A learner normally campaigns after its newer log has blocked a candidate. It does not if the
/// candidate asked for its vote only because it has not seen the learner's demotion.
#[test]
fn stale_candidate_does_not_trigger_a_learner_campaign() {
    let mut cluster = stable_cluster(4);
    cluster
        .reconfigure(S1, Ticket(1), &with_learners(&[S1, S2, S3], &[S4]))
        .expect("accepted");
    cluster.run_for(Span::millis(120));
    cluster.fire_election_timer(S4);
    // S2's log ends before the entry that demoted S4.
    cluster.inject(S2, S4, Term(1), pre_vote(Term(2), LogId::new(1, 2)));
    cluster.fire_election_timer(S4);
    assert_eq!(campaigns(&cluster, S4), 0);
}

#[test]
fn a_learner_that_grants_a_pre_vote_does_not_campaign() {
    let mut cluster = blocked_election(&voters(&[S1, S2, S3, S4]), |_| {});
    cluster.fire_election_timer(S4);
    // This candidate's log is newer than the learner's, so the learner grants the pre-vote.
    cluster.inject(S1, S4, Term(3), pre_vote(Term(4), LogId::new(3, 9)));
    cluster.fire_election_timer(S4);
    assert_eq!(campaigns(&cluster, S4), 0);
}

#[test]
fn a_failover_hint_does_not_make_the_learner_campaign_repeatedly() {
    let mut cluster = blocked_election(&voters(&[S1, S2, S3, S4]), |_| {});
    // S4 gets a hint that its leader S3 has stopped, which makes a voter retry its pre-vote
    // quickly. S4 then learns that it blocks S1, and is cut off.
    cluster.feed(S4, [crate::kit::Input::PeerStopped(NodeId(S3))]);
    cluster.inject(S1, S4, Term(2), pre_vote(Term(3), LogId::new(1, 3)));
    cluster.partition(&[S4], &[S1, S2]);
    cluster.run_for(Span::millis(2_000));
    let pre_votes = cluster.count_events(S4, |kind| matches!(kind, Kind::StartedPreVote { .. }));
    assert_eq!(pre_votes, 1);
}
