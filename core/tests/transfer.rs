//! Leadership transfer (thesis 3.10).

use crate::kit::*;
use raftwerk_core::trace::{ElectionReason, FollowerReason, IgnoreReason, Kind, Role};
use raftwerk_core::*;
use std::assert_matches;

/// S1 leads three nodes, which all know that the whole log is committed.
fn stable_cluster() -> Cluster {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    cluster
}

fn is_timeout_now(message: &Message) -> bool {
    matches!(message.body, Body::TimeoutNow { .. })
}

fn aborted(reason: Abort) -> Outcome {
    Outcome::Aborted(reason)
}

/// The target of a leadership transfer wins the next term without a pre-vote (thesis 3.10).
#[test]
fn t3_10_target_becomes_leader() {
    let mut cluster = stable_cluster();
    let term = cluster.view(S1).term();
    cluster.transfer(S1, Ticket(9), Some(S3)).expect("accepted");
    cluster.deliver_all();
    assert_eq!(cluster.leaders(), [S3]);
    assert_eq!(
        cluster.view(S3).term(),
        term.next().expect("small"),
        "one election"
    );
    assert_eq!(cluster.outcomes(S1), [(9, Outcome::HandedOver(NodeId(S3)))]);
    let started_pre_vote = |kind: &Kind| matches!(kind, Kind::StartedPreVote { .. });
    assert!(!cluster.has_event(S3, started_pre_vote), "no pre-vote");
    assert!(cluster.has_event(S3, |kind| matches!(
        kind,
        Kind::StartedElection {
            reason: ElectionReason::TimeoutNow,
            ..
        }
    )));
}

/// A vote request with the `transfer` flag is granted even while the leader is alive (pitfall E13).
#[test]
fn e13_transfer_overrides_leader_stickiness() {
    let mut cluster = stable_cluster();
    let last = cluster.view(S3).last();
    let vote = |transfer| Body::Vote { last, transfer };
    cluster.inject(S3, S2, Term(7), vote(false));
    assert_ne!(
        cluster.view(S2).term(),
        Term(7),
        "a live leader is not disturbed"
    );
    cluster.inject(S3, S2, Term(7), vote(true));
    assert_eq!(cluster.view(S2).vote(), Some(NodeId(S3)));
}

/// The leader sends TimeoutNow only after the target has its whole log (pitfall E13).
#[test]
fn e13_the_target_is_brought_up_to_date_first() {
    let mut cluster = stable_cluster();
    cluster.partition(&[S1], &[S3]);
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.deliver_all();
    cluster.transfer(S1, Ticket(9), Some(S3)).expect("accepted");
    cluster.deliver_all();
    cluster.advance_clock(Span::millis(60));
    assert!(
        !cluster.messages.iter().any(is_timeout_now),
        "S3 lacks an entry"
    );
    let view = cluster.view(S1).transfer().expect("in progress");
    assert_eq!((view.to, view.sent), (NodeId(S3), false));
    cluster.blocked_links.clear();
    for _ in 0..6 {
        cluster.advance_clock(Span::millis(10));
        cluster.deliver_all();
    }
    assert_eq!(cluster.leaders(), [S3]);
    assert_eq!(cluster.applied_commands(S3), ["x"]);
}

/// During a transfer, the leader rejects proposals and further transfers (pitfall E13).
#[test]
fn e13_proposals_are_rejected_during_a_transfer() {
    let mut cluster = stable_cluster();
    cluster.transfer(S1, Ticket(9), Some(S3)).expect("accepted");
    assert_eq!(
        cluster.propose(S1, Ticket(1), "x"),
        Err(Refusal::Transferring)
    );
    assert_eq!(
        cluster.transfer(S1, Ticket(8), Some(S2)),
        Err(Refusal::Transferring)
    );
    cluster.deliver_all();
    assert_eq!(cluster.propose(S3, Ticket(1), "x"), Ok(()));
    cluster.deliver_all();
    assert_eq!(
        cluster.outcomes(S1),
        [(9, Outcome::HandedOver(NodeId(S3)))],
        "once"
    );
}

/// A transfer whose TimeoutNow is lost is aborted at the time limit (pitfall E13). TimeoutNow is
/// sent only once, and the leader accepts proposals again afterward.
#[test]
fn e13_transfer_times_out() {
    let mut cluster = stable_cluster();
    cluster.transfer(S1, Ticket(9), Some(S3)).expect("accepted");
    assert_eq!(
        cluster
            .messages
            .iter()
            .filter(|message| is_timeout_now(message))
            .count(),
        1
    );
    let limit = cluster.view(S1).transfer().expect("in progress").limit.due;
    cluster.messages.retain(|message| !is_timeout_now(message));
    while cluster.now < limit {
        assert!(
            cluster.node(S1).raft.deadline() <= limit,
            "the limit is a deadline"
        );
        assert_eq!(
            cluster.propose(S1, Ticket(1), "x"),
            Err(Refusal::Transferring)
        );
        cluster.advance_clock(Span::millis(20));
        assert!(!cluster.messages.iter().any(is_timeout_now), "asked once");
        cluster.deliver_all();
    }
    assert_eq!(cluster.leaders(), [S1]);
    assert_eq!(cluster.outcomes(S1), [(9, aborted(Abort::TimeLimit))]);
    assert_eq!(cluster.view(S1).transfer(), None);
    cluster.propose(S1, Ticket(1), "x").expect("accepted again");
    cluster.deliver_all();
    assert_eq!(cluster.applied_commands(S1), ["x"]);
}

/// A transfer can be retried right after one has timed out (thesis 3.10). The timeout starts a new
/// replication session with the target, and the second TimeoutNow is the first message of that
/// session to arrive.
#[test]
fn t3_10_immediate_retry_succeeds() {
    let mut cluster = stable_cluster();
    cluster.transfer(S1, Ticket(9), Some(S3)).expect("accepted");
    cluster.messages.clear();
    while cluster.view(S1).transfer().is_some() {
        cluster.deliver_all();
        cluster.advance_clock(Span::millis(20));
    }
    cluster.messages.clear();
    cluster
        .transfer(S1, Ticket(10), Some(S3))
        .expect("accepted");
    cluster.deliver_all();
    assert_eq!(cluster.leaders(), [S3]);
}

/// A TimeoutNow that arrives after its transfer was aborted starts no election (pitfall L7).
#[test]
fn l7_stale_timeout_now_is_ignored() {
    let mut cluster = stable_cluster();
    cluster.transfer(S1, Ticket(9), Some(S3)).expect("accepted");
    let late = cluster
        .messages
        .iter()
        .find(|message| is_timeout_now(message))
        .cloned();
    let late = late.expect("sent");
    cluster.messages.clear();
    // 400 ms pass, so the transfer is aborted at its time limit of 300 ms.
    for _ in 0..20 {
        cluster.advance_clock(Span::millis(20));
        cluster.deliver_all();
    }
    assert_eq!(cluster.leaders(), [S1]);
    // The logs have not changed, so the late TimeoutNow still names S3's last entry. S3 can tell
    // that it is stale only because the abort started a new replication session (a `Lane`).
    assert_eq!(cluster.view(S3).last(), cluster.view(S1).last());
    cluster
        .feed_one(S3, Input::Receive(late.clone()))
        .expect("accepted");
    cluster.deliver_all();
    assert_eq!(cluster.leaders(), [S1]);
    let stale = |kind: &Kind| {
        matches!(
            kind,
            Kind::Ignored {
                reason: IgnoreReason::StaleLane,
                ..
            }
        )
    };
    assert!(cluster.has_event(S3, stale));
    // After another election, the TimeoutNow's old term is enough to reject it.
    cluster.partition(&[S1], &[S2, S3]);
    cluster.now = cluster.now + Span::millis(2_000);
    cluster.elect(S2);
    cluster.blocked_links.clear();
    cluster.run_for(Span::millis(200));
    let term = cluster.view(S2).term();
    cluster
        .feed_one(S3, Input::Receive(late))
        .expect("accepted");
    cluster.deliver_all();
    assert_eq!(
        (cluster.leaders(), cluster.view(S2).term()),
        (vec![S2], term)
    );
}

/// A follower obeys TimeoutNow only from its own leader, and only if their logs end at the same
/// entry (pitfall E13).
#[test]
fn e13_timeout_now_needs_the_same_log_and_leader() {
    let mut cluster = stable_cluster();
    let last = cluster.view(S1).last();
    let term = cluster.view(S1).term();
    let lane = first_session(term.0);
    // S3 ignores a TimeoutNow that names another last entry, and one from S2, which is not its
    // leader.
    let different = LogId {
        index: last.index.next(),
        ..last
    };
    cluster.inject(
        S1,
        S3,
        term,
        Body::TimeoutNow {
            last: different,
            lane,
        },
    );
    cluster.inject(S2, S3, term, Body::TimeoutNow { last, lane });
    assert_eq!(cluster.view(S3).role(), Role::Follower);
    cluster.inject(S1, S3, term, Body::TimeoutNow { last, lane });
    assert_eq!(cluster.view(S3).role(), Role::Candidate);
}

/// A leader does not start an election on TimeoutNow (pitfall E12).
#[test]
fn e12_a_leader_ignores_timeout_now() {
    let mut cluster = stable_cluster();
    let last = cluster.view(S1).last();
    let term = cluster.view(S1).term();
    let lane = first_session(term.0);
    cluster.inject(S2, S1, term, Body::TimeoutNow { last, lane });
    assert_eq!(
        (cluster.view(S1).role(), cluster.view(S1).term()),
        (Role::Leader, term)
    );
}

/// Leadership cannot be transferred to a learner or a non-member (pitfall M11).
#[test]
fn m11_target_must_be_a_voter() {
    let mut members = Members::of_voters((1..=3).map(NodeId));
    members.learners = vec![NodeId(S4)];
    let mut cluster = Cluster::with_members(&members, |_| {});
    cluster.elect(S1);
    cluster.deliver_all();
    assert_eq!(
        cluster.transfer(S1, Ticket(9), Some(S4)),
        Err(Refusal::NotVoter)
    );
    assert_eq!(
        cluster.transfer(S1, Ticket(9), Some(S5)),
        Err(Refusal::UnknownMember)
    );
    assert!(cluster.node(S1).completed.is_empty());
    // A learner also ignores TimeoutNow.
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    let last = cluster.view(S1).last();
    let term = cluster.view(S1).term();
    let lane = first_session(term.0);
    cluster.inject(S1, S4, term, Body::TimeoutNow { last, lane });
    assert_eq!(cluster.view(S4).role(), Role::Follower);
    let may_not_campaign = |kind: &Kind| {
        matches!(
            kind,
            Kind::Ignored {
                reason: IgnoreReason::MayNotCampaign,
                ..
            }
        )
    };
    assert!(cluster.has_event(S4, may_not_campaign));
}

#[test]
fn default_target_is_the_most_up_to_date_live_voter() {
    let mut cluster = Cluster::new(5);
    cluster.elect(S1);
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    cluster.partition(&[S1], &[S2]);
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.deliver_all();
    // S2 is behind; S3 is silent for longer than an election timeout.
    cluster.partition(&[S1], &[S3]);
    for _ in 0..8 {
        cluster.advance_clock(Span::millis(25));
        cluster.deliver_all();
    }
    // S4 and S5 are equally up to date, and the lower ID wins.
    cluster.transfer(S1, Ticket(9), None).expect("accepted");
    assert_eq!(cluster.view(S1).transfer().map(|t| t.to), Some(NodeId(S4)));
    cluster.deliver_all();
    assert_eq!(
        cluster.outcomes(S1)[1],
        (9, Outcome::HandedOver(NodeId(S4)))
    );
}

#[test]
fn trivial_and_impossible_transfers() {
    // A follower cannot transfer, a transfer to the leader itself succeeds at once, and a sole
    // voter has no target.
    let mut cluster = stable_cluster();
    let not_leader = cluster.feed_one(S2, Input::Transfer(Ticket(1), None));
    assert_matches!(not_leader, Err(Refusal::NotLeader { .. }));
    cluster
        .transfer(S1, Ticket(2), Some(S1))
        .expect("it leads already");
    assert_eq!(cluster.outcomes(S1), [(2, Outcome::HandedOver(NodeId(S1)))]);
    let mut single = Cluster::new(1);
    single.elect(S1);
    assert_eq!(single.transfer(S1, Ticket(1), None), Err(Refusal::NoTarget));
}

/// A transfer that is interrupted at any stage reports exactly one outcome (pitfall R22).
#[test]
fn r22_interrupted_transfer_settles_once() {
    // Before TimeoutNow: another node starts a higher term.
    let mut cluster = stable_cluster();
    cluster.partition(&[S1], &[S3]);
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    cluster.deliver_all();
    cluster.transfer(S1, Ticket(9), Some(S3)).expect("accepted");
    let higher = cluster.view(S1).term().0 + 5;
    cluster.announce_term(S2, S1, Term(higher));
    assert_eq!(cluster.outcomes(S1)[1], (9, aborted(Abort::LeadershipLost)));
    // After TimeoutNow: the target campaigns, but another node wins.
    let mut cluster = stable_cluster();
    cluster.transfer(S1, Ticket(9), Some(S3)).expect("accepted");
    cluster.deliver_if(is_timeout_now);
    cluster.deliver_if(|message| message.to == NodeId(S1));
    assert_eq!(cluster.view(S1).role(), Role::Follower);
    assert!(cluster.node(S1).completed.is_empty(), "not known yet");
    // The target S3 is cut off, so S1 or S2 wins a later election.
    cluster.messages.clear();
    cluster.partition(&[S3], &[S1, S2]);
    cluster.run_for(Span::millis(3_000));
    assert_matches!(cluster.leaders()[..], [S1] | [S2] | [S1, S3] | [S2, S3]);
    assert_eq!(cluster.outcomes(S1), [(9, aborted(Abort::LeadershipLost))]);
    // After TimeoutNow: no leader is known within the time limit.
    let mut cluster = stable_cluster();
    cluster.transfer(S1, Ticket(9), Some(S3)).expect("accepted");
    cluster.deliver_if(is_timeout_now);
    cluster.deliver_if(|message| message.to == NodeId(S1));
    cluster.messages.clear();
    cluster.partition(&[S1], &[S2, S3]);
    cluster.run_for(Span::millis(1_000));
    assert_eq!(cluster.outcomes(S1), [(9, aborted(Abort::LeadershipLost))]);
}

/// A delayed heartbeat from the old leader does not end the target's candidacy (pitfall E13).
#[test]
fn e13_late_heartbeat_does_not_stop_the_election() {
    let mut cluster = stable_cluster();
    cluster.fire_heartbeat_timer(S1);
    let late = cluster.messages.clone();
    cluster.transfer(S1, Ticket(9), Some(S3)).expect("accepted");
    cluster.deliver_if(is_timeout_now);
    assert_eq!(cluster.view(S3).role(), Role::Candidate);
    for message in late.into_iter().filter(|message| message.to == NodeId(S3)) {
        cluster
            .feed_one(S3, Input::Receive(message))
            .expect("accepted");
    }
    assert_eq!(cluster.view(S3).role(), Role::Candidate);
    cluster.deliver_all();
    assert_eq!(cluster.leaders(), [S3]);
}

/// A leader whose disk stalls transfers leadership to a follower (pitfall D8).
#[test]
fn d8_stalled_leader_transfers_leadership() {
    let mut cluster = stable_cluster();
    cluster.auto_persist = false;
    cluster.propose(S1, Ticket(1), "a").expect("accepted");
    let end = cluster.now + Span::millis(1_500);
    while cluster.now < end {
        cluster.run_for(Span::millis(5));
        cluster.complete_writes(S2);
        cluster.complete_writes(S3);
    }
    assert_eq!(cluster.node(S1).completed, [(Ticket(1), Outcome::Unknown)]);
    assert_matches!(cluster.leaders()[..], [S2] | [S3]);
    assert_eq!(
        cluster.applied_commands(S2),
        ["a"],
        "the write itself survived"
    );
    let sent_timeout_now = |kind: &Kind| matches!(kind, Kind::SentTimeoutNow { .. });
    assert!(cluster.has_event(S1, sent_timeout_now));
    let next = cluster.leaders()[0];
    assert!(!cluster.has_event(next, |kind| matches!(kind, Kind::StartedPreVote { .. })));
}

/// The leader completes pending proposals before it sends TimeoutNow (pitfall E13). "a" commits
/// once both followers have stored it, but the leader responds only after storing it too.
#[test]
fn e13_leader_responds_to_clients_before_transferring() {
    let mut cluster = stable_cluster();
    cluster.auto_persist = false;
    cluster.propose(S1, Ticket(1), "a").expect("accepted");
    cluster.transfer(S1, Ticket(9), Some(S3)).expect("accepted");
    for _ in 0..4 {
        cluster.deliver_all();
        cluster.complete_writes(S2);
        cluster.complete_writes(S3);
    }
    let sent_timeout_now = |kind: &Kind| matches!(kind, Kind::SentTimeoutNow { .. });
    assert!(
        cluster.view(S1).commit() == cluster.view(S1).last().index
            && !cluster.has_event(S1, sent_timeout_now)
    );
    cluster.auto_persist = true;
    cluster.complete_writes(S1);
    cluster.deliver_all();
    assert_matches!(cluster.outcomes(S1)[0], (1, Outcome::Committed(_)));
    assert_eq!(
        cluster.outcomes(S1)[1],
        (9, Outcome::HandedOver(NodeId(S3)))
    );
}

/// A sole voter keeps leading when its disk stalls (pitfall D8). No other node could lead, so
/// writes wait for the disk.
#[test]
fn d8_stalled_sole_voter_keeps_leading() {
    let mut cluster = Cluster::new(1);
    cluster.elect(S1);
    cluster.deliver_all();
    cluster.auto_persist = false;
    cluster.propose(S1, Ticket(1), "a").expect("accepted");
    cluster.run_for(Span::millis(3_000));
    assert_eq!(cluster.view(S1).role(), Role::Leader);
    assert!(cluster.node(S1).raft.deadline() > cluster.now);
    cluster.propose(S1, Ticket(2), "b").expect("accepted");
    assert!(cluster.node(S1).completed.is_empty());
    cluster.auto_persist = true;
    cluster.complete_writes(S1);
    cluster.deliver_all();
    let is_committed = |(_, outcome): &(u64, Outcome)| matches!(outcome, Outcome::Committed(_));
    assert_eq!(
        cluster
            .outcomes(S1)
            .iter()
            .filter(|result| is_committed(result))
            .count(),
        2
    );
}

/// A leader with a stalled disk steps down if every TimeoutNow that it sends is lost (pitfall D8).
#[test]
fn d8_a_stalled_leader_whose_transfer_fails_steps_down() {
    let mut cluster = stable_cluster();
    cluster.auto_persist = false;
    cluster.propose(S1, Ticket(1), "a").expect("accepted");
    let end = cluster.now + Span::millis(1_500);
    while cluster.now < end && cluster.view(S1).role() == Role::Leader {
        cluster.messages.retain(|message| !is_timeout_now(message));
        for id in 1..=3 {
            if cluster.nodes[&id].raft.deadline() <= cluster.now {
                cluster.feed_one(id, Input::ExpireTimers).expect("accepted");
            }
        }
        cluster.deliver_if(|message| !is_timeout_now(message));
        cluster.complete_writes(S2);
        cluster.complete_writes(S3);
        assert!(
            cluster.node(S1).raft.deadline() > cluster.now,
            "no deadline stays in the past"
        );
        cluster.now = cluster.now + Span::millis(5);
    }
    assert!(cluster.has_event(S1, |kind| matches!(
        kind,
        Kind::BecameFollower {
            reason: FollowerReason::DiskStalled { .. },
            ..
        }
    )));
}
