//! A node that missed its removal requests votes when it returns. The leader then treats it as an
//! *outsider*, and replicates to it until it learns of its removal.

use super::*;
use crate::kit::*;

/// Cuts S4 off from all others.
fn isolate_s4(cluster: &mut Cluster) {
    cluster.partition(&[S4], &[S1, S2, S3]);
}

/// Removes S4 while it is partitioned, and waits until leader S1 has stopped trying to notify it.
fn remove_s4_unnoticed(mut cluster: Cluster) -> Cluster {
    isolate_s4(&mut cluster);
    cluster
        .reconfigure(S1, Ticket(1), &voters(&[S1, S2, S3]))
        .expect("accepted");
    cluster.run_for(Span::millis(2_000));
    let gave_up_notifying = |kind: &Kind| matches!(kind, Kind::Parted { told: false, .. });
    assert!(cluster.has_event(S1, gave_up_notifying));
    assert_eq!(cluster.node(S4).removal_reports, 0);
    cluster
}

/// How many replication sessions the leader has started with non-members that requested votes.
fn outsider_sessions(cluster: &Cluster, leader: u64) -> usize {
    cluster.count_events(leader, |kind| matches!(kind, Kind::MetOutsider { .. }))
}

/// Heals the partition, and asserts that S4 learns of its removal and stops campaigning.
fn assert_s4_is_notified(mut cluster: Cluster) -> Cluster {
    let leaders = cluster.leaders();
    let term = cluster.view(S1).term();
    cluster.blocked_links.clear();
    cluster.run_for(Span::millis(1_000));
    assert_eq!(
        cluster.node(S4).removal_reports,
        1,
        "S4 knows of its removal"
    );
    assert_eq!(cluster.members(S4), voters(&[S1, S2, S3]));
    let notified = |kind: &Kind| {
        let peer = NodeId(S4);
        *kind == Kind::Parted { peer, told: true }
    };
    assert!(cluster.has_event(leaders[0], notified));
    let started_pre_vote = |kind: &Kind| matches!(kind, Kind::StartedPreVote { .. });
    let before = cluster.count_events(S4, started_pre_vote);
    cluster.run_for(Span::millis(5_000));
    assert_eq!(
        cluster.count_events(S4, started_pre_vote),
        before,
        "S4 starts no more pre-votes"
    );
    assert_eq!(
        (cluster.leaders(), cluster.view(S1).term()),
        (leaders, term)
    );
    assert_eq!(
        (cluster.node(S4).removal_reports, cluster.view(S4).role()),
        (1, Role::Follower)
    );
    cluster
}

/// A node that was unreachable during its removal learns of it when it returns and requests votes
/// (pitfall M7).
#[test]
fn m7_node_is_notified_after_a_long_outage() {
    let mut cluster = remove_s4_unnoticed(stable_cluster(4));
    // S4 stays cut off for about a minute.
    cluster.run_for(Span::millis(58_000));
    cluster.restart(S4);
    let cluster = assert_s4_is_notified(cluster);
    assert_eq!(outsider_sessions(&cluster, S1), 1, "one session is enough");
}

/// Followers reject the vote requests of a removed node while their leader is alive (pitfall E14).
#[test]
fn e14_returning_node_does_not_disrupt_the_leader() {
    let cluster = assert_s4_is_notified(remove_s4_unnoticed(stable_cluster(4)));
    let refused = |kind: &Kind| {
        matches!(
            kind,
            Kind::RefusedVote {
                to: NodeId(S4),
                reason: VoteRefusal::LeaderAlive { .. },
                ..
            }
        )
    };
    assert!(cluster.has_event(S2, refused));
}

/// A later leader notifies a removed node with a snapshot (pitfall M7). The leader has changed, and
/// the removal entry has been compacted.
#[test]
fn m7_later_leader_notifies_with_a_snapshot() {
    let mut cluster = remove_s4_unnoticed({
        let mut cluster = Cluster::with(4, retain_no_entries);
        cluster.elect(S1);
        cluster.fire_heartbeat_timer(S1);
        cluster.deliver_all();
        cluster
    });
    cluster.now = cluster.now + Span::millis(1_000);
    cluster.elect(S2);
    cluster.commit_all(S2, &["a", "b", "c"]);
    cluster.take_snapshot(S2);
    assert!(cluster.view(S2).first() > Index(2), "the log starts later");
    let cluster = assert_s4_is_notified(cluster);
    assert_eq!(cluster.node(S4).installed_snapshots.len(), 1);
    assert_eq!(cluster.applied_commands(S4), ["a", "b", "c"]);
}

/// The leader keeps replicating to a removed node (an outsider) for as long as it replies, even if
/// its disk is slow (pitfall M7).
#[test]
fn m7_responsive_outsider_does_not_time_out() {
    let mut cluster = remove_s4_unnoticed(stable_cluster(4));
    cluster.slow_disks.insert(S4);
    cluster.blocked_links.clear();
    cluster.run_for(Span::millis(5_000));
    assert_eq!(
        (
            cluster.node(S4).removal_reports,
            outsider_sessions(&cluster, S1)
        ),
        (0, 1),
        "one session"
    );
    // S4 reports its removal only once the entry is on its disk. Until then it is `leaving`.
    assert!(cluster.view(S1).peers().iter().any(|peer| peer.leaving));
    cluster.complete_writes(S4);
    cluster.run_for(Span::millis(200));
    assert_eq!(
        (
            cluster.node(S4).removal_reports,
            outsider_sessions(&cluster, S1)
        ),
        (1, 1)
    );
}

/// Only the leader replicates to a removed node that requests votes (pitfall M7).
#[test]
fn m7_followers_do_not_notify() {
    let mut cluster = remove_s4_unnoticed(stable_cluster(4));
    let term = cluster.view(S4).term().0;
    let last = cluster.view(S4).last();
    cluster.inject(S4, S2, Term(term), pre_vote(Term(term + 1), last));
    assert_eq!(outsider_sessions(&cluster, S2), 0);
    assert!(!cluster.is_in_flight(S2, S4, |body| matches!(body, Body::Append { .. })));
}

/// The leader does not replicate to a non-member that requests votes (an outsider) while the
/// membership is uncommitted (pitfall M7). That node may be the only one that can lead.
#[test]
fn m7_no_notification_while_the_membership_is_uncommitted() {
    let mut cluster = stable_cluster(4);
    cluster.partition(&[S1], &[S2, S3, S4]);
    cluster
        .reconfigure(S1, Ticket(1), &voters(&[S1, S2, S3]))
        .expect("accepted");
    cluster.messages.clear();
    cluster.inject(S5, S1, Term(1), pre_vote(Term(2), BOOTSTRAP_ENTRY));
    assert_eq!(outsider_sessions(&cluster, S1), 0);
    cluster.blocked_links.clear();
    cluster.run_for(Span::millis(200));
    cluster.inject(S5, S1, Term(1), pre_vote(Term(2), BOOTSTRAP_ENTRY));
    assert_eq!(
        outsider_sessions(&cluster, S1),
        1,
        "the membership is now committed"
    );
}

/// The leader does not replicate to a removed node with a newer term, because its reply would
/// depose the leader (pitfall E14).
#[test]
fn e14_outsider_with_a_newer_term_is_not_contacted() {
    let mut cluster = remove_s4_unnoticed(stable_cluster(4));
    let term = cluster.view(S1).term().0;
    cluster.inject(
        S4,
        S1,
        Term(term + 1),
        pre_vote(Term(term + 2), BOOTSTRAP_ENTRY),
    );
    assert_eq!(outsider_sessions(&cluster, S1), 0);
    cluster.inject(
        S4,
        S1,
        Term(term),
        pre_vote(Term(term + 1), BOOTSTRAP_ENTRY),
    );
    assert_eq!(outsider_sessions(&cluster, S1), 1);
}

/// The leader replicates to at most 16 non-members that request votes (outsiders) at a time
/// (pitfall M7).
#[test]
fn m7_outsider_sessions_are_limited() {
    let mut cluster = stable_cluster(3);
    // Nodes 2 to 39 each request a pre-vote twice. Only S2 and S3 are members.
    for _ in 0..2 {
        for id in 2..40 {
            cluster.inject(id, S1, Term(1), pre_vote(Term(2), BOOTSTRAP_ENTRY));
        }
    }
    // The limit is `MAX_REMOVED_PEERS`.
    assert_eq!(outsider_sessions(&cluster, S1), 16);
    assert_eq!(cluster.view(S1).peers().len(), 2 + 16);
    cluster.messages.clear();
    cluster.run_for(Span::millis(2_000));
    assert_eq!(cluster.view(S1).peers().len(), 2, "none of them replied");
    assert_eq!(cluster.leaders(), [S1]);
}

/// When a removed node requests votes, the leader replicates to it, to tell it of its removal. Each
/// such attempt is a new replication session, so replies from an earlier one do not count
/// (pitfall R4).
#[test]
fn r4_each_outsider_session_has_a_new_lane() {
    let mut cluster = remove_s4_unnoticed(stable_cluster(4));
    // A lane identifies a replication session. Start two sessions, and let each time out.
    let mut lanes = Vec::new();
    for _ in 0..2 {
        cluster.inject(S4, S1, Term(1), pre_vote(Term(2), BOOTSTRAP_ENTRY));
        let lane = cluster
            .messages
            .iter()
            .find_map(|message| match message.body {
                Body::Append { lane, .. } if message.to == NodeId(S4) => Some(lane),
                _ => None,
            });
        lanes.push(lane.expect("the leader replicates to S4"));
        cluster.messages.clear();
        cluster.run_for(Span::millis(2_000));
        assert!(cluster.view(S1).peers().iter().all(|peer| !peer.leaving));
    }
    assert!(lanes[0] < lanes[1], "{lanes:?}");
    cluster.inject(S4, S1, Term(1), pre_vote(Term(2), BOOTSTRAP_ENTRY));
    let last = cluster.view(S1).last().index;
    // In a third session, an acknowledgement for the second must be ignored.
    let lane = lanes[1];
    let round = Round(1);
    let result = AppendResult::Accepted {
        durable: last,
        received: last,
    };
    cluster.inject(
        S4,
        S1,
        Term(1),
        Body::AppendReply {
            lane,
            round,
            token: AgeToken::default(),
            result,
        },
    );
    assert_eq!(cluster.peer(S1, S4).matched, Index(0));
}

/// A node that is added again while it is being notified of its removal catches up as an ordinary
/// member (pitfall R4).
#[test]
fn r4_readded_outsider_starts_a_new_session() {
    let mut cluster = remove_s4_unnoticed(stable_cluster(4));
    cluster.inject(S4, S1, Term(1), pre_vote(Term(2), BOOTSTRAP_ENTRY));
    // The pre-vote made the leader replicate to S4 again, only to tell it of its removal
    // (`leaving`).
    assert!(cluster.peer(S1, S4).leaving);
    cluster.messages.clear();
    cluster
        .reconfigure(S1, Ticket(2), &with_learners(&[S1, S2, S3], &[S4]))
        .expect("accepted");
    assert!(!cluster.peer(S1, S4).leaving);
    cluster.blocked_links.clear();
    cluster.run_for(Span::millis(300));
    assert_eq!(cluster.members(S4), with_learners(&[S1, S2, S3], &[S4]));
    assert_eq!(cluster.peer(S1, S4).matched, cluster.view(S1).last().index);
    assert_eq!(cluster.node(S4).removal_reports, 0);
}

/// With the mutant that never notifies removed nodes, such a node campaigns forever (pitfall M7).
#[cfg(feature = "mutants")]
#[test]
fn m7_mutant_campaigns_forever() {
    let mutant = |config: &mut Config| config.sabotage.0 = Some(Rule::M7Untold);
    let mut cluster = Cluster::with(4, mutant);
    cluster.elect(S1);
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    isolate_s4(&mut cluster);
    cluster
        .reconfigure(S1, Ticket(1), &voters(&[S1, S2, S3]))
        .expect("accepted");
    cluster.run_for(Span::millis(2_000));
    cluster.blocked_links.clear();
    cluster.run_for(Span::millis(5_000));
    assert_eq!(cluster.node(S4).removal_reports, 0);
    assert!(cluster.count_events(S4, |kind| matches!(kind, Kind::StartedPreVote { .. })) > 10);
}

#[test]
fn a_node_that_was_never_a_member_is_not_removed() {
    let disk = Durable::bootstrap(&voters(&[S1, S2, S3]));
    // S4 starts with a log whose only membership does not include it, and learns that this entry is
    // committed.
    let mut cluster = Cluster::with_disks([(S4, disk)], |_| {});
    assert!(!cluster.view(S4).is_leaving());
    cluster.inject(
        S1,
        S4,
        Term(1),
        heartbeat(Term(1), Round(1), Prev(BOOTSTRAP_ENTRY), LeaderCommit(1)),
    );
    assert_eq!(
        (cluster.view(S4).commit(), cluster.node(S4).removal_reports),
        (Index(1), 0)
    );
}

/// A non-member's pre-vote makes the leader replicate to it, to show it that it is not a member. A
/// repeated pre-vote starts no second replication session.
#[test]
fn repeated_request_starts_one_session() {
    let mut cluster = stable_cluster(3);
    for _ in 0..2 {
        cluster.inject(S4, S1, Term(1), pre_vote(Term(2), BOOTSTRAP_ENTRY));
        assert_eq!(outsider_sessions(&cluster, S1), 1);
    }
}
