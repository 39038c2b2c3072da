//! Where a lease begins and ends: at its last moment it is already over (thesis 6.4.1).

use super::leases::{has_lease, leases, timing, with_x};
use crate::kit::*;
use raftwerk_core::trace::Kind;
use raftwerk_core::*;

fn taken(c: &Cluster) -> usize {
    c.count(1, |kind| matches!(kind, Kind::LeaseTaken { .. }))
}

/// S1 asks a node to campaign; the request does not arrive, and the transfer is given up.
fn fail_transfer(c: &mut Cluster, to: u64) {
    c.transfer(1, to, Some(to)).expect("taken");
    c.mail.clear();
    c.run(timing().transfer_limit);
    assert!(c.view(1).transfer().is_none());
}

#[test]
fn votes_that_take_as_long_as_a_lease_give_none() {
    for (early, count) in [(1, 1), (0, 0)] {
        let mut c = Cluster::with(3, |config| {
            leases(config);
            config.switches.pre_vote = false;
        });
        c.now = Time(10_000_000);
        c.time_out(1);
        c.now = c.now + timing().lease() - Span(early);
        c.forge(2, 1, 1, vote_reply(true));
        assert_eq!((c.leaders(), taken(&c)), (vec![1], count));
    }
}

#[test]
fn replies_that_take_as_long_as_a_lease_give_none() {
    for (early, count) in [(1, 2), (0, 1)] {
        let mut c = with_x(3);
        c.wait(timing().heartbeat);
        c.now = c.now + timing().lease() - Span(early);
        c.settle();
        assert_eq!(taken(&c), count);
    }
}

#[test]
fn a_lease_is_extended_before_its_end_and_taken_anew_at_it() {
    for (early, count) in [(1, 1), (0, 2)] {
        let mut c = with_x(3);
        c.now = c.view(1).lease().expect("a lease") - Span(early);
        c.heartbeat(1);
        c.settle();
        assert_eq!(taken(&c), count);
    }
}

#[test]
fn a_lease_that_has_ended_is_not_surrendered() {
    for (early, count) in [(1, 1), (0, 0)] {
        let mut c = with_x(3);
        c.now = c.view(1).lease().expect("a lease") - Span(early);
        c.transfer(1, 2, Some(2)).expect("taken");
        let surrendered = |kind: &Kind| matches!(kind, Kind::LeaseSurrendered { .. });
        assert_eq!(c.count(1, surrendered), count);
    }
}

#[test]
fn a_lease_that_has_ended_is_not_regained_after_a_failed_transfer() {
    for (early, regained) in [(1, true), (0, false)] {
        let mut c = with_x(3);
        fail_transfer(&mut c, 2);
        c.propose(1, 9, "y").expect("accepted");
        c.now = c.now + timing().lease() - Span(early);
        c.settle();
        assert_eq!(taken(&c) > 1, regained);
    }
}

#[test]
fn there_is_no_lease_while_the_target_of_any_failed_transfer_may_win() {
    let mut c = with_x(5);
    fail_transfer(&mut c, 2);
    fail_transfer(&mut c, 3);
    c.propose(1, 9, "y").expect("accepted");
    c.deliver_if(|m| m.to == NodeId(3));
    c.deliver_if(|m| m.to == NodeId(1));
    assert_eq!(c.peer(1, 3).matched, Index(4));
    assert!(!has_lease(&c, 1), "S4 and S5 would still elect S2");
    c.settle();
    assert!(has_lease(&c, 1));
}

#[test]
fn a_lease_ends_when_the_new_majority_needs_a_voter_that_never_answered() {
    let mut c = Cluster::with(3, leases);
    c.now = Time(10_000_000);
    c.partition(&[3], &[1]);
    c.elect(1);
    assert!(has_lease(&c, 1));
    let members = Members::of_voters([1, 3].map(NodeId));
    c.reconfigure(1, 1, &members).expect("taken");
    assert_eq!(c.view(1).lease(), None);
}
