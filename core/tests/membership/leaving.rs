//! Removing members, including the leader, and notifying them.

use super::*;
use crate::kit::*;
use std::assert_matches;

/// A node whose removal is uncommitted may still campaign (pitfall M5). The leader fails after
/// replicating S4's removal only to S4. Only S4's log can win, so it must lead once more (thesis
/// 4.2.2, Figure 4.6).
#[test]
fn m5_removed_node_leads_if_only_its_log_can_win() {
    let mut cluster = stable_cluster(4);
    cluster.messages.clear();
    cluster.partition(&[S1], &[S2, S3]);
    cluster
        .reconfigure(S1, Ticket(1), &voters(&[S1, S2, S3]))
        .expect("accepted");
    cluster.deliver_all();
    assert_eq!(cluster.members(S4), voters(&[S1, S2, S3]));

    // S1 is cut off. S4 wins, commits its own removal, and transfers leadership to S2 or S3. The
    // isolated S1 may still consider itself a leader.
    cluster.partition(&[S1], &[S2, S3, S4]);
    cluster.run_for(Span::millis(6_000));
    assert_matches!(
        cluster.leaders()[..],
        [S2] | [S3] | [S1, S2] | [S1, S3],
        "{:?}",
        cluster.leaders()
    );
    assert_eq!(cluster.members(S2), voters(&[S1, S2, S3]));
    // S4 won with the votes of S2 and S3. Its own vote did not count, because it is not a member.
    assert!(cluster.has_event(
        S4,
        |kind| matches!(kind, Kind::BecameLeader { votes } if votes.len() == 2)
    ));
    assert_eq!(cluster.node(S4).removal_reports, 1);
    let term = cluster.view(S4).term();
    cluster.run_for(Span::millis(3_000));
    assert_eq!(
        (cluster.view(S4).term(), cluster.view(S4).role()),
        (term, Role::Follower),
        "S4 no longer campaigns"
    );
}

/// A leader that removes itself keeps leading, without counting itself, until the removal is
/// committed (pitfall M6). It then transfers leadership.
#[test]
fn m6_removed_leader_commits_and_then_transfers() {
    let mut cluster = stable_cluster(3);
    cluster
        .reconfigure(S1, Ticket(1), &voters(&[S2, S3]))
        .expect("accepted");
    let entry = cluster.view(S1).last().index;
    assert_eq!(
        cluster.propose(S1, Ticket(2), "x"),
        Ok(()),
        "S1 is still the leader"
    );
    cluster.deliver_if(addressed_to(&[S2]));
    cluster.deliver_if(addressed_to(&[S1]));
    assert!(
        cluster.view(S1).commit() < entry,
        "one of two, and the leader does not count"
    );
    assert_eq!(cluster.node(S1).removal_reports, 0);

    // S3's acknowledgement commits the removal.
    cluster.deliver_if(addressed_to(&[S3]));
    cluster.deliver_if(addressed_to(&[S1]));
    assert!(cluster.view(S1).commit() >= entry);
    cluster.deliver_all();
    assert!(
        committed(&cluster, S1, Ticket(1)) && committed(&cluster, S1, Ticket(2)),
        "both requests complete before the transfer"
    );
    assert_matches!(cluster.leaders()[..], [S2] | [S3]);
    let next = cluster.leaders()[0];
    assert!(!cluster.has_event(next, |kind| matches!(kind, Kind::StartedPreVote { .. })));
    assert_eq!(cluster.node(S1).removal_reports, 1);
    cluster.run_for(Span::millis(2_000));
    assert_eq!(cluster.leaders(), [next]);
    assert_eq!(cluster.node(S1).removal_reports, 1, "reported once");
}

/// A leader outside the membership counts toward no quorum: commits, reads, check-quorum or
/// elections (pitfall R14).
#[test]
fn r14_removed_leader_does_not_count_itself() {
    // S1 removes itself, and of the remaining voters only S2 receives that entry.
    let start_removing_s1 = || {
        let mut cluster = stable_cluster(3);
        cluster.partition(&[S1], &[S3]);
        cluster
            .reconfigure(S1, Ticket(1), &voters(&[S2, S3]))
            .expect("accepted");
        cluster.deliver_all();
        let entry = cluster.view(S1).last().index;
        assert_eq!(cluster.peer(S1, S2).matched, entry);
        (cluster, entry)
    };
    let (mut cluster, entry) = start_removing_s1();
    cluster
        .read(S1, Ticket(2), ReadPath::Leader)
        .expect("accepted");
    cluster.deliver_all();
    assert!(
        cluster.view(S1).commit() < entry,
        "S2 alone commits nothing"
    );
    assert!(
        cluster.node(S1).read_results.is_empty(),
        "and confirms no read"
    );
    cluster.run_for(Span::millis(400));
    assert!(cluster.has_event(S1, |kind| matches!(
        kind,
        Kind::BecameFollower {
            reason: FollowerReason::QuorumSilent { heard: 1, need: 2 },
            ..
        }
    )));
    // The same holds in an election: S1 may campaign again, but needs both other votes.
    let (mut cluster, _) = start_removing_s1();
    cluster.restart(S1);
    cluster.now = cluster.now + Span::millis(2_000);
    cluster.fire_election_timer(S1);
    cluster.deliver_all();
    assert_eq!(
        cluster.view(S1).role(),
        Role::PreCandidate,
        "S2's vote is not enough"
    );
    cluster.blocked_links.clear();
    cluster.fire_election_timer(S1);
    cluster.deliver_all();
    let won = |kind: &Kind| match kind {
        Kind::BecameLeader { votes } => *votes == [NodeId(S2), NodeId(S3)],
        _ => false,
    };
    assert!(cluster.has_event(S1, won), "S1 wins with S3's vote too");
    assert_matches!(
        cluster.leaders()[..],
        [S2] | [S3],
        "S1 then transfers leadership"
    );
}

/// A removed leader steps down even if every TimeoutNow that it sends is lost (pitfall M6).
#[test]
fn m6_removed_leader_steps_down_if_the_transfer_fails() {
    let mut cluster = stable_cluster(3);
    cluster
        .reconfigure(S1, Ticket(1), &voters(&[S2, S3]))
        .expect("accepted");
    for _ in 0..100 {
        cluster
            .messages
            .retain(|message| !matches!(message.body, Body::TimeoutNow { .. }));
        cluster.deliver_if(|_| true);
        cluster.advance_clock(Span::millis(5));
    }
    assert!(cluster.has_event(S1, |kind| matches!(
        kind,
        Kind::BecameFollower {
            reason: FollowerReason::Removed,
            ..
        }
    )));
    cluster.run_for(Span::millis(1_000));
    assert_matches!(cluster.leaders()[..], [S2] | [S3]);
}

/// The leader replicates to a removed node until that node has seen its removal commit (pitfall
/// M7).
#[test]
fn m7_removed_node_is_notified_and_stops_campaigning() {
    let mut cluster = stable_cluster(4);
    cluster
        .reconfigure(S1, Ticket(1), &voters(&[S1, S2, S3]))
        .expect("accepted");
    cluster.run_for(Span::millis(250));
    assert_eq!(cluster.node(S4).removal_reports, 1);
    assert!(cluster.has_event(S1, |kind| matches!(
        kind,
        // The leader stopped replicating to S4, after S4 learned of its removal.
        Kind::Parted {
            peer: NodeId(S4),
            told: true
        }
    )));
    assert!(
        cluster
            .view(S1)
            .peers()
            .iter()
            .all(|peer| peer.id != NodeId(S4))
    );
    let term = cluster.view(S4).term();
    cluster.run_for(Span::millis(3_000));
    assert_eq!(
        (cluster.view(S4).term(), cluster.leaders()),
        (term, vec![S1])
    );
    let started_pre_vote = |kind: &Kind| matches!(kind, Kind::StartedPreVote { .. });
    assert!(!cluster.has_event(S4, started_pre_vote));
    assert_eq!(cluster.node(S4).removal_reports, 1, "once");
}

/// A snapshot offer (InstallSnapshot without the data) carries no commit index, so a reply to it
/// does not prove that the peer knows of its removal (pitfall M7).
#[test]
fn m7_snapshot_offer_does_not_notify_of_removal() {
    let mut cluster = Cluster::with(4, retain_no_entries);
    cluster.elect(S1);
    cluster.commit_all(S1, &["a"]);
    cluster
        .reconfigure(S1, Ticket(1), &voters(&[S1, S2, S3]))
        .expect("accepted");
    // S4 receives its removal entry, but its acknowledgement is lost.
    cluster.deliver_if(addressed_to(&[S4]));
    cluster
        .messages
        .retain(|message| message.from != NodeId(S4));
    let removal = cluster.view(S1).last().index;
    // S4 misses the next entries, which are then compacted.
    cluster.blocked_links.insert((S1, S4));
    cluster.commit_all(S1, &["b", "c"]);
    cluster.take_snapshot(S1);
    // The report of a broken link makes the leader probe S4, which shows that S4 needs a snapshot.
    cluster.feed(S1, [Input::Link(NodeId(S4), LINK_DOWN)]);
    cluster.blocked_links.clear();
    cluster.auto_deliver_snapshots = false;
    cluster.run_heartbeats(S1);
    let peer = cluster.peer(S1, S4);
    assert!(
        peer.snapshot.is_some() && peer.matched == removal,
        "{peer:?}"
    );
    // `echoed` is the latest heartbeat round that S4 has answered. S4 answers the snapshot offers,
    // but they do not tell it of its removal, so the leader must keep replicating to it.
    let before = cluster.peer(S1, S4).echoed;
    let stopped_replicating = |kind: &Kind| matches!(kind, Kind::Parted { .. });
    cluster.run_heartbeats(S1);
    assert!(cluster.peer(S1, S4).echoed > before, "it answers offers");
    assert!(
        !cluster.has_event(S1, stopped_replicating),
        "and was never notified"
    );
    assert_eq!(cluster.node(S4).removal_reports, 0);
    cluster.auto_deliver_snapshots = true;
    cluster.deliver_snapshot();
    cluster.run_for(Span::millis(300));
    assert_eq!(cluster.node(S4).removal_reports, 1);
    assert!(cluster.has_event(S1, |kind| {
        let peer = NodeId(S4);
        *kind == Kind::Parted { peer, told: true }
    }));
}

/// The next leader tells a removed node about its removal (pitfall M7). The leader fails before it
/// has notified the removed node.
#[test]
fn m7_the_next_leader_notifies_a_removed_node() {
    let mut cluster = stable_cluster(4);
    cluster.partition(&[S1], &[S4]);
    cluster
        .reconfigure(S1, Ticket(1), &voters(&[S1, S2, S3]))
        .expect("accepted");
    cluster.deliver_if(addressed_to(&[S2, S3]));
    cluster.messages.clear();
    cluster.partition(&[S1], &[S2, S3, S4]);
    // S1 is cut off, except that messages from S4 still reach it.
    cluster.blocked_links.remove(&(S4, S1));
    cluster.run_for(Span::millis(2_000));
    assert!(!cluster.leaders().is_empty());
    assert_eq!(cluster.node(S4).removal_reports, 1);
}

/// A leadership transfer is aborted if a membership change removes its target (pitfall M11).
#[test]
fn m11_transfer_aborts_when_its_target_loses_its_vote() {
    let (mut cluster, _) = joint_cluster();
    cluster
        .transfer(S1, Ticket(7), Some(S3))
        .expect("S3 still votes");
    cluster.partition(&[S1], &[S3]);
    for _ in 0..6 {
        cluster.advance_clock(Span::millis(10));
        cluster.deliver_all();
    }
    assert!(
        cluster
            .outcomes(S1)
            .contains(&(7, Outcome::Aborted(Abort::TargetGone)))
    );
    assert_eq!(cluster.leaders(), [S1]);
    assert_eq!(
        cluster.transfer(S1, Ticket(8), Some(S3)),
        Err(Refusal::UnknownMember)
    );
}

/// A voter that is being removed counts until the change commits (pitfall M12). Its acknowledgement
/// commits the joint entry, and it still votes after receiving the final entry.
#[test]
fn m12_outgoing_voter_counts_until_the_change_commits() {
    let (mut cluster, entry) = joint_cluster();
    cluster.partition(&[S1, S2], &[S3]);
    // The new voters alone do not commit the joint entry.
    cluster.deliver_if(addressed_to(&[S4, S5]));
    cluster.deliver_if(addressed_to(&[S1]));
    assert!(cluster.view(S1).commit() < entry);
    cluster.deliver_if(addressed_to(&[S2]));
    cluster.deliver_if(addressed_to(&[S1]));
    assert_eq!(
        cluster.view(S1).commit(),
        entry,
        "outgoing S2 completes the quorum"
    );
    cluster.deliver_if(addressed_to(&[S2]));
    assert_eq!(
        cluster.members(S2),
        voters(&[S1, S4, S5]),
        "it has the entry that removes it"
    );
    assert_eq!(cluster.node(S2).removal_reports, 0, "that is not committed");

    // S2 still grants a vote.
    cluster.messages.clear();
    cluster.now = cluster.now + Span::millis(2_000);
    let term = cluster.view(S2).term().0 + 1;
    let last = cluster.view(S2).last();
    cluster.inject(
        S4,
        S2,
        Term(term),
        Body::Vote {
            last,
            transfer: false,
        },
    );
    assert_eq!(cluster.view(S2).vote(), Some(NodeId(S4)));
}

/// A node that is removed and added again gets a new replication session (pitfall R4). A reply from
/// before the removal must not advance the node's `matchIndex`.
#[test]
fn r4_readded_node_starts_a_new_session() {
    let mut cluster = stable_cluster(3);
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.deliver_if(addressed_to(&[S2, S3]));
    let late: Vec<Message> = cluster
        .messages
        .iter()
        .filter(|message| message.from == NodeId(S3))
        .cloned()
        .collect();
    assert!(!late.is_empty());
    cluster.deliver_all();
    // Remove S3 and add it again, while its replies from before are delayed.
    for (ticket, target) in [(2, voters(&[S1, S2])), (3, with_learners(&[S1, S2], &[S3]))] {
        cluster.messages.clear();
        cluster
            .reconfigure(S1, Ticket(ticket), &target)
            .expect("accepted");
        cluster.partition(&[S3], &[S1, S2]);
        cluster.deliver_all();
        assert!(committed(&cluster, S1, Ticket(ticket)));
    }
    let matched = |cluster: &Cluster| {
        let peers = cluster.view(S1).peers();
        peers
            .iter()
            .find(|peer| peer.id == NodeId(S3))
            .map(|peer| peer.matched)
    };
    assert_eq!(matched(&cluster), Some(Index(0)));
    // The delayed replies belong to the old replication session (lane), and are ignored.
    for message in late {
        cluster
            .feed_one(S1, Input::Receive(message))
            .expect("this input cannot fail");
    }
    assert_eq!(matched(&cluster), Some(Index(0)));
    assert!(cluster.has_event(S1, |kind| matches!(
        kind,
        Kind::Ignored {
            reason: IgnoreReason::StaleLane,
            ..
        }
    )));
    cluster.blocked_links.clear();
    cluster.run_for(Span::millis(200));
    assert_eq!(matched(&cluster), Some(cluster.view(S1).last().index));
}

#[test]
fn new_leader_notifies_of_a_removal_that_it_commits() {
    let mut cluster = Cluster::with(4, |config| config.switches.stickiness = false);
    cluster.elect(S1);
    cluster
        .reconfigure(S1, Ticket(1), &voters(&[S1, S2, S3]))
        .expect("accepted");
    cluster.deliver_if(addressed_to(&[S2, S3]));
    cluster.messages.clear();
    cluster.elect(S2);
    assert_eq!(cluster.node(S4).removal_reports, 1);
}

/// The leader stops notifying a removed node only after a reply to a later heartbeat round. A reply
/// in the same round may answer a request from before the commit.
#[test]
fn removal_is_confirmed_by_a_later_round() {
    let mut cluster = stable_cluster(4);
    cluster
        .reconfigure(S1, Ticket(1), &voters(&[S1, S2, S3]))
        .expect("accepted");
    cluster.deliver_all();
    cluster.fire_heartbeat_timer(S1);
    assert!(committed(&cluster, S1, Ticket(1)) && cluster.view(S1).sends_removal_notices());
    cluster.deliver_all();
    assert!(!cluster.view(S1).sends_removal_notices());
}
