//! The exact boundaries of a lease (thesis 6.4.1). Most tests run once a microsecond early and
//! once at the expiry.

use super::leases::{cluster_with_x_at_index_3, enable_leases, has_lease, timing};
use crate::kit::*;
use raftwerk_core::trace::Kind;
use raftwerk_core::*;

fn leases_taken(cluster: &Cluster) -> usize {
    cluster.count_events(S1, |kind| matches!(kind, Kind::LeaseTaken { .. }))
}

/// S1 starts a transfer whose TimeoutNow is lost, and waits until it is aborted.
fn fail_transfer(cluster: &mut Cluster, to: u64) {
    cluster
        .transfer(S1, Ticket(to), Some(to))
        .expect("accepted");
    cluster.messages.clear();
    cluster.run_for(timing().transfer_limit);
    assert!(cluster.view(S1).transfer().is_none());
}

/// A new leader's lease counts from when it requested votes. The deciding vote arrives just
/// before that lease would expire, or exactly then.
#[test]
fn slow_votes_grant_no_lease() {
    for (micros_early, expected_leases) in [(1, 1), (0, 0)] {
        let mut cluster = Cluster::with(3, |config| {
            enable_leases(config);
            config.switches.pre_vote = false;
        });
        cluster.now = MUCH_LATER;
        cluster.fire_election_timer(S1);
        cluster.now = cluster.now + timing().lease() - Span(micros_early);
        cluster.inject(S2, S1, Term(1), vote_reply(GRANTED));
        assert_eq!(
            (cluster.leaders(), leases_taken(&cluster)),
            (vec![S1], expected_leases)
        );
    }
}

#[test]
fn slow_heartbeat_replies_grant_no_lease() {
    // The replies arrive just before the lease from their round would expire, or exactly then.
    // The election has already traced one lease, so only timely replies make it two.
    for (micros_early, expected_leases) in [(1, 2), (0, 1)] {
        let mut cluster = cluster_with_x_at_index_3(3);
        cluster.advance_clock(timing().heartbeat);
        cluster.now = cluster.now + timing().lease() - Span(micros_early);
        cluster.deliver_all();
        assert_eq!(leases_taken(&cluster), expected_leases);
    }
}

#[test]
fn lease_is_extended_only_before_it_expires() {
    // A heartbeat just before the expiry extends the first lease. At the expiry, it takes a second.
    for (micros_early, expected_leases) in [(1, 1), (0, 2)] {
        let mut cluster = cluster_with_x_at_index_3(3);
        cluster.now = cluster.view(S1).lease().expect("a lease") - Span(micros_early);
        cluster.fire_heartbeat_timer(S1);
        cluster.deliver_all();
        assert_eq!(leases_taken(&cluster), expected_leases);
    }
}

/// A transfer gives up the lease only if it is still valid. It starts just before the expiry, or
/// exactly then.
#[test]
fn expired_lease_is_not_surrendered() {
    for (micros_early, expected_surrenders) in [(1, 1), (0, 0)] {
        let mut cluster = cluster_with_x_at_index_3(3);
        cluster.now = cluster.view(S1).lease().expect("a lease") - Span(micros_early);
        cluster.transfer(S1, Ticket(2), Some(S2)).expect("accepted");
        let surrendered = |kind: &Kind| matches!(kind, Kind::LeaseSurrendered { .. });
        assert_eq!(cluster.count_events(S1, surrendered), expected_surrenders);
    }
}

/// After a failed transfer, a later commit lets the leader take a lease again. That lease counts
/// from when the leader sent its requests, so replies that are too slow grant none.
#[test]
fn expired_lease_is_not_regained_after_a_transfer() {
    // The commit arrives just before the lease would expire, or exactly then.
    for (micros_early, regained) in [(1, true), (0, false)] {
        let mut cluster = cluster_with_x_at_index_3(3);
        fail_transfer(&mut cluster, S2);
        cluster.propose(S1, Ticket(9), "y").expect("accepted");
        cluster.now = cluster.now + timing().lease() - Span(micros_early);
        cluster.deliver_all();
        // The first lease came from the election.
        assert_eq!(leases_taken(&cluster) > 1, regained);
    }
}

/// After two failed transfers, either target may still receive its TimeoutNow. The lease returns
/// only when neither can win.
#[test]
fn no_lease_while_any_transfer_target_may_win() {
    let mut cluster = cluster_with_x_at_index_3(5);
    fail_transfer(&mut cluster, S2);
    fail_transfer(&mut cluster, S3);
    cluster.propose(S1, Ticket(9), "y").expect("accepted");
    cluster.deliver_if(|message| message.to == NodeId(S3));
    cluster.deliver_if(|message| message.to == NodeId(S1));
    assert_eq!(cluster.peer(S1, S3).matched, Index(4));
    assert!(!has_lease(&cluster, S1), "S4 and S5 would still elect S2");
    cluster.deliver_all();
    assert!(has_lease(&cluster, S1));
}

#[test]
fn lease_ends_when_the_new_quorum_needs_a_silent_voter() {
    let mut cluster = Cluster::with(3, enable_leases);
    cluster.now = MUCH_LATER;
    cluster.partition(&[S3], &[S1]);
    cluster.elect(S1);
    assert!(has_lease(&cluster, S1));
    let members = Members::of_voters([S1, S3].map(NodeId));
    cluster
        .reconfigure(S1, Ticket(1), &members)
        .expect("accepted");
    assert_eq!(cluster.view(S1).lease(), None);
}
