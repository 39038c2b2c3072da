//! Linearizable reads: thesis 6.4.

use crate::kit::*;
use raftwerk_core::*;

/// The leader serves a read only after a quorum has confirmed its leadership (thesis 6.4).
#[test]
fn t6_4_read_waits_for_a_heartbeat_quorum() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.deliver_all();
    cluster.partition(&[S1], &[S2, S3]);
    cluster
        .read(S1, Ticket(9), ReadPath::Leader)
        .expect("accepted");
    cluster.deliver_all();
    assert!(
        cluster.node(S1).read_results.is_empty(),
        "no node has confirmed that S1 still leads"
    );
    cluster.blocked_links.clear();
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    assert_eq!(cluster.node(S1).read_results, [(Ticket(9), Ok(Index(3)))]);
}

/// A follower gets the read index from the leader, and serves the read once it has applied that
/// index (thesis 6.4).
#[test]
fn t6_4_a_follower_serves_a_read_at_the_leaders_index() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.deliver_all();
    cluster
        .read(S2, Ticket(5), ReadPath::Follower)
        .expect("accepted");
    cluster
        .read(S2, Ticket(6), ReadPath::Follower)
        .expect("accepted");
    cluster.deliver_all();
    let mut reads = cluster.node(S2).read_results.clone();
    reads.sort_by_key(|read| read.0);
    assert_eq!(
        reads,
        [(Ticket(5), Ok(Index(3))), (Ticket(6), Ok(Index(3)))]
    );
    assert_eq!(
        cluster.applied_commands(S2),
        ["x"],
        "the read came after the apply that covers it"
    );
}
