//! An uncommitted promotion must not block elections while a majority is connected.

use super::*;
use crate::kit::pre_vote;

/// Only S1 has the entry that leads to `target`. S3 won term 2, replicated its first entry only to the
/// learners S4 and S5, and is unreachable.
fn blocked(target: &Members, configure: impl Fn(&mut Config)) -> Cluster {
    let mut c = Cluster::of(&with_learners(&[1, 2, 3], &[4, 5]), configure);
    let timeout = c.view(1).config().timing.election_max;
    c.now = c.now + timeout;
    c.elect(1);
    c.heartbeat(1);
    c.settle();
    c.partition(&[1], &[2, 3, 4, 5]);
    c.reconfigure(1, 1, target).expect("taken");
    c.restart(1);
    c.now = c.now + timeout;
    c.win(3);
    c.partition(&[3], &[2]);
    c.settle();
    c.cut.clear();
    c.partition(&[3], &[1, 2, 4, 5]);
    assert!(c.members(1).is_voter(NodeId(4)) && !c.members(4).is_voter(NodeId(4)));
    assert!(c.view(2).last() < c.view(1).last() && c.view(1).last() < c.view(4).last());
    c
}

fn campaigns(c: &Cluster, id: u64) -> usize {
    c.count(id, |kind| matches!(kind, Kind::ElectionTimedOut { .. }))
}

#[test]
fn a_learner_that_blocks_the_election_wins_it_and_transfers_leadership() {
    let (single, joint) = (with_learners(&[1, 2, 3, 4], &[5]), voters(&[1, 4, 5]));
    for target in [single, joint] {
        for (pre_vote, leases) in [(true, true), (true, false), (false, true), (false, false)] {
            let mut c = blocked(&target, |config| {
                (config.switches.pre_vote, config.switches.lease_reads) = (pre_vote, leases);
            });
            c.run(Span::millis(10_000));
            let leader = c.leaders().into_iter().find(|id| [1, 2].contains(id));
            let leader = leader.expect("a connected voter leads");
            assert_eq!(c.members(leader), with_learners(&[1, 2, 3], &[4, 5]));
            c.propose(leader, 2, "x").expect("taken");
            c.settle();
            assert!(committed(&c, leader, 2) && agree(&c));
        }
    }
}

#[test]
fn the_learner_campaigns_once_per_request_and_does_not_count_itself() {
    let mut c = blocked(&voters(&[1, 2, 3, 4]), |_| {});
    c.partition(&[2], &[1, 4]);
    c.now = c.now + Span::millis(1_000);
    for id in [1, 1, 4, 4] {
        c.time_out(id);
        c.settle();
    }
    assert_eq!(campaigns(&c, 4), 1);
    assert_eq!(c.view(4).role(), Role::PreCandidate);
}

#[test]
fn contact_with_a_leader_cancels_the_campaign() {
    let mut c = blocked(&voters(&[1, 2, 3, 4]), |_| {});
    c.time_out(4);
    c.forge(1, 4, 2, pre_vote(3, (1, 3)));
    c.cut.clear();
    c.heartbeat(3);
    c.settle();
    c.time_out(4);
    assert_eq!(campaigns(&c, 4), 0);
}

#[test]
fn a_candidate_that_missed_the_demotion_does_not_make_a_learner_campaign() {
    let mut c = led(4);
    c.reconfigure(1, 1, &with_learners(&[1, 2, 3], &[4]))
        .expect("taken");
    c.run(Span::millis(120));
    c.time_out(4);
    c.forge(2, 4, 1, pre_vote(2, (1, 2)));
    c.time_out(4);
    assert_eq!(campaigns(&c, 4), 0);
}

#[test]
fn a_learner_that_grants_a_pre_vote_does_not_campaign() {
    let mut c = blocked(&voters(&[1, 2, 3, 4]), |_| {});
    c.time_out(4);
    c.forge(1, 4, 3, pre_vote(4, (3, 9)));
    c.time_out(4);
    assert_eq!(campaigns(&c, 4), 0);
}

#[test]
fn a_failover_hint_does_not_make_the_learner_campaign_repeatedly() {
    let mut c = blocked(&voters(&[1, 2, 3, 4]), |_| {});
    c.feed(4, [crate::kit::Input::PeerStopped(NodeId(3))]);
    c.forge(1, 4, 2, pre_vote(3, (1, 3)));
    c.partition(&[4], &[1, 2]);
    c.run(Span::millis(2_000));
    let pre_votes = c.count(4, |kind| matches!(kind, Kind::StartedPreVote { .. }));
    assert_eq!(pre_votes, 1);
}
