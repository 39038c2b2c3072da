//! `Raft::set_uncapped_leader_commit`: sending `leaderCommit` exactly as in Figure 2.

use crate::kit::*;
use raftwerk_core::*;

/// S1 has committed "x" at index 3 while S3 was partitioned, and the partition has healed.
fn s3_lagging(uncapped: bool) -> Cluster {
    let mut cluster = Cluster::new(3);
    cluster.feed(S1, uncapped.then_some(Input::UncapLeaderCommit));
    cluster.elect(S1);
    cluster.partition(&[S3], &[S1, S2]);
    cluster.commit_all(S1, &["x"]);
    cluster.blocked_links.clear();
    cluster
}

/// Makes S1 resend the missing entry, and delivers only that request to S3.
fn resend_to_s3(cluster: &mut Cluster) {
    // After a report of a broken link, the leader resends what the peer has not acknowledged.
    cluster.feed(S1, [Input::Link(NodeId(S3), LINK_DOWN)]);
    assert_eq!(cluster.deliver_if(|message| message.to == NodeId(S3)), 1);
}

/// By default, `leaderCommit` is capped at the follower's `matchIndex`, so the commit needs a
/// second message. Without the cap, it arrives with the entries.
#[test]
fn follower_learns_the_commit_with_the_entries() {
    for (uncapped, commit) in [(false, Index(2)), (true, Index(3))] {
        let mut cluster = s3_lagging(uncapped);
        resend_to_s3(&mut cluster);
        assert_eq!(cluster.view(S3).last().index, Index(3));
        assert_eq!(cluster.view(S3).commit(), commit);

        cluster.deliver_if(|message| message.to == NodeId(S1));
        let sends_notification = cluster.is_in_flight(S1, S3, |_| true);
        assert_eq!(sends_notification, !uncapped);
    }
}

#[test]
fn follower_applies_only_durable_entries() {
    let uncapped = true;
    let mut cluster = s3_lagging(uncapped);
    cluster.slow_disks.insert(S3);
    resend_to_s3(&mut cluster);
    assert_eq!(cluster.view(S3).commit(), Index(3));
    assert!(cluster.applied_commands(S3).is_empty());
    cluster.complete_writes(S3);
    assert_eq!(cluster.applied_commands(S3), ["x"]);
}

/// The deposed S1 has its own entry at index 3, which the new leader's `leaderCommit` covers.
#[test]
fn follower_does_not_commit_a_conflicting_entry() {
    let mut cluster = Cluster::new(3);
    cluster.feed(S2, [Input::UncapLeaderCommit]);
    cluster.elect(S1);
    cluster.partition(&[S1], &[S2, S3]);
    cluster.propose(S1, Ticket(1), "lost").expect("accepted");
    cluster.now = cluster.now + Span::millis(1_000);
    cluster.elect(S2);
    cluster.commit_all(S2, &["kept"]);
    cluster.blocked_links.clear();

    cluster.fire_heartbeat_timer(S2);
    let has_leader_commit_4 = |body: &Body| {
        matches!(
            body,
            Body::Append {
                commit: Index(4),
                ..
            }
        )
    };
    assert!(cluster.is_in_flight(S2, S1, has_leader_commit_4));
    cluster.deliver_if(|message| message.to == NodeId(S1));
    assert_eq!(cluster.view(S1).commit(), Index(2));
    cluster.run_heartbeats(S2);
    assert_eq!(cluster.applied_commands(S1), ["kept"]);
}

/// Heartbeats tell S3 that its removal is committed before it has received that entry.
#[test]
fn removed_peer_is_kept_until_it_has_the_entry() {
    let uncapped = true;
    let mut cluster = s3_lagging(uncapped);
    let target = Members::of_voters([S1, S2].map(NodeId));
    cluster
        .reconfigure(S1, Ticket(1), &target)
        .expect("accepted");
    let carries_entries_to_s3 = |message: &Message| {
        let has_entries =
            matches!(&message.body, Body::Append { entries, .. } if !entries.is_empty());
        has_entries && message.to == NodeId(S3)
    };
    // Heartbeats reach S3, but the entry that removes it never does.
    for _ in 0..4 {
        cluster.fire_heartbeat_timer(S1);
        while cluster.deliver_if(|message| !carries_entries_to_s3(message)) > 0 {}
        cluster.messages.clear();
    }
    assert_eq!(cluster.view(S1).commit(), Index(4));
    assert!(cluster.view(S1).sends_removal_notices());

    cluster.run_for(Span::millis(300));
    assert_eq!(cluster.node(S3).removal_reports, 1);
    assert!(!cluster.view(S1).sends_removal_notices());
}
