//! Election timers, disruptive servers and invalid terms (paper 5.1 and 5.2; thesis 4.2.2, 4.2.3,
//! 6.2 and 9.6).

use crate::kit::*;
use raftwerk_core::trace::{IgnoreReason, Kind, Role, Timer, VoteRefusal};
use raftwerk_core::*;
use std::collections::BTreeSet;

/// Only the current leader's requests and a granted vote reset the election timer (pitfall E8).
/// Each case is `(sender, term, message, description)`, delivered to follower S1.
#[test]
fn e8_only_the_leader_or_a_granted_vote_resets_the_timer() {
    let heartbeat_with_unknown_prev =
        heartbeat(Term(5), Round(9), Prev(LogId::new(1, 99)), LeaderCommit(0));
    let keeps_timer = [
        // The cases arrive 40 ms apart. This case must arrive within the minimum election timeout
        // (150 ms) of the last contact with the leader.
        (
            S3,
            1,
            pre_vote(Term(2), LogId::new(9, 9)),
            "a pre-vote rejected: a leader is alive",
        ),
        (S3, 0, vote(LogId::new(9, 9)), "a request of an older term"),
        (
            S3,
            0,
            heartbeat(Term(0), Round(9), Prev(BOOTSTRAP_ENTRY), LeaderCommit(0)),
            "a leader of an older term",
        ),
        (
            S3,
            1,
            vote(LogId::new(9, 9)),
            "a vote rejected: already voted",
        ),
        (
            S3,
            1,
            pre_vote(Term(2), LogId::new(0, 0)),
            "a pre-vote rejected: log behind",
        ),
        // By now S1 has not heard from its leader for longer than the minimum election timeout, so
        // it grants a pre-vote for a newer log.
        (
            S3,
            1,
            pre_vote(Term(2), LogId::new(9, 9)),
            "a granted pre-vote: it promises nothing",
        ),
        (
            S3,
            5,
            vote(LogId::new(0, 0)),
            "a vote of a newer term rejected: log behind",
        ),
        (S3, 5, Body::ReadIndex { request: 1 }, "a ReadIndex request"),
    ];

    // These must reset S1's election timer. Each is (sender, term, message, description).
    let resets = [
        (
            S2,
            5,
            heartbeat_with_unknown_prev,
            "the leader's append, even when it is rejected",
        ),
        (S3, 6, vote(LogId::new(9, 9)), "a granted vote"),
    ];
    let mut cluster = Cluster::new(3);
    cluster.elect(S2);
    let first_reset = keeps_timer.len();
    let steps = keeps_timer.into_iter().chain(resets);
    for (number, (from, term, body, case)) in steps.enumerate() {
        let must_reset = number >= first_reset;
        // The vote in term 6 comes after a longer wait, so that leader stickiness has expired.
        cluster.now = cluster.now + Span::millis(if term == 6 { 200 } else { 40 });
        let before = cluster.view(S1).election();
        cluster.inject(from, S1, Term(term), body);
        assert_eq!(cluster.view(S1).election() != before, must_reset, "{case}");
    }
    // Neither pre-vote outcome resets the timer, so check that both occurred.
    assert!(cluster.has_event(S1, |kind| matches!(
        kind,
        Kind::RefusedVote {
            pre: true,
            reason: VoteRefusal::LeaderAlive { .. },
            ..
        }
    )));
    assert!(cluster.has_event(S1, |kind| matches!(
        kind,
        Kind::GrantedVote {
            to: NodeId(S3),
            pre: true,
            ..
        }
    )));
    assert_eq!(cluster.view(S1).vote(), Some(NodeId(S3)));
    cluster.now = cluster.now + Span::millis(40);
    cluster.fire_election_timer(S1);
    let reset_at = cluster.view(S1).election().map(|timer| timer.set);
    assert_eq!(reset_at, Some(cluster.now), "starting to campaign");
}

/// A slow follower disk delays acknowledgements but not heartbeat replies, so it causes no election
/// (pitfall E8).
#[test]
fn e8_slow_follower_disk_causes_no_election() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.slow_disks = [S2, S3].into();
    for ticket in 1..=10 {
        cluster.propose(S1, Ticket(ticket), "x").expect("accepted");
        cluster.run_for(Span::millis(400));
        cluster.complete_writes(S2);
        cluster.complete_writes(S3);
    }
    cluster.run_for(Span::millis(400));
    for id in [S2, S3] {
        assert!(!cluster.has_event(id, |kind| matches!(kind, Kind::ElectionTimedOut { .. })));
        assert_eq!(cluster.view(id).durable(), cluster.view(S1).last().index);
    }
    assert_eq!(
        (cluster.leaders(), cluster.view(S1).term()),
        (vec![S1], Term(1))
    );
}

/// Every reset of the election timer draws a new timeout from the configured range (pitfall E9).
#[test]
fn e9_each_timeout_is_random() {
    let timing = config(S1).timing;
    let range = timing.election_min.0..timing.election_max.0;
    let mut cluster = Cluster::new(3);
    cluster.elect(S2);
    let campaign: fn(&mut Cluster) = |cluster| cluster.fire_election_timer(S1);
    let contact: fn(&mut Cluster) = |cluster| {
        cluster.fire_heartbeat_timer(S2);
        cluster.deliver_all();
    };
    for reset in [contact, campaign] {
        let mut spans = BTreeSet::new();
        for _ in 0..20 {
            cluster.now = cluster.now + Span::millis(1);
            reset(&mut cluster);
            let timer = cluster
                .view(S1)
                .election()
                .expect("only leaders have no timer");
            spans.insert(timer.due.since(timer.set).0);
        }
        assert!(spans.len() > 15);
        assert!(spans.iter().all(|span| range.contains(span)));
    }
}

/// A follower's reply tells a stale leader about the newer term (pitfall E11).
#[test]
fn e11_stale_leader_learns_the_newer_term() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.partition(&[S3], &[S1, S2]);
    cluster.announce_term(S2, S3, Term(7));
    cluster.blocked_links.clear();
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    let state = (cluster.view(S1).role(), cluster.view(S1).term());
    assert_eq!(state, (Role::Follower, Term(7)));
    cluster.run_for(Span::millis(1_000));
    assert_eq!(cluster.leaders().len(), 1, "a new leader is elected");
    assert!((1..=3).all(|id| cluster.view(id).term() > Term(7)));
}

/// A leader has no election timer (pitfall E12).
#[test]
fn e12_a_leader_does_not_campaign() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.fire_election_timer(S1);
    assert!(cluster.messages.is_empty());
    cluster.run_for(Span::millis(2_000));
    let state = (
        cluster.view(S1).role(),
        cluster.view(S1).term(),
        cluster.view(S1).election(),
    );
    assert_eq!(state, (Role::Leader, Term(1), None));
}

/// Only a vote request for a leadership transfer is granted while the leader is alive (pitfall
/// E13).
#[test]
fn e13_transfer_vote_is_granted_despite_a_live_leader() {
    let last = LogId::new(1, 2);
    for transfer in [true, false] {
        let mut cluster = Cluster::new(3);
        cluster.elect(S1);
        cluster.inject(S3, S2, Term(2), Body::Vote { last, transfer });
        let granted = cluster.is_in_flight(S2, S3, |body| *body == vote_reply(GRANTED));
        assert_eq!(granted, transfer);
        assert_eq!(cluster.view(S2).term(), Term(if transfer { 2 } else { 1 }));
    }
}

/// With pre-vote, a node that returns from a partition does not depose the leader (pitfall E14).
#[test]
fn e14_a_returning_server_does_not_disturb() {
    for pre_vote in [true, false] {
        let mut cluster = Cluster::with(3, |config| config.switches.pre_vote = pre_vote);
        cluster.elect(S1);
        cluster.partition(&[S3], &[S1, S2]);
        cluster.run_for(Span::millis(3_000));
        cluster.restart(S3);
        cluster.run_for(Span::millis(3_000));
        cluster.blocked_links.clear();
        cluster.run_for(Span::millis(1_000));
        // Without pre-vote its term has climbed, and the leader must learn of it.
        assert_eq!(cluster.view(S1).term() == Term(1), pre_vote);
        assert_eq!(
            cluster.leaders() == [S1] && cluster.elections_won() == 1,
            pre_vote
        );
    }
}

/// Either pre-vote or leader stickiness stops a removed node from deposing the leader (pitfall
/// E14). S3 was removed and does not know it: it hears no leader, and campaigns forever.
#[test]
fn e14_a_removed_server_does_not_disturb() {
    let disk_before_removal = Durable::bootstrap(&Members::of_voters([S1, S2, S3].map(NodeId)));
    let mut disk_after_removal = disk_before_removal.clone();
    disk_after_removal.hard_state.term = Term(1);
    disk_after_removal.entries.push(Entry {
        id: LogId::new(1, 2),
        body: EntryBody::Membership(Members::of_voters([S1, S2].map(NodeId)).into()),
    });
    for (pre_vote, stickiness) in [(true, true), (true, false), (false, true), (false, false)] {
        let disks = [
            (S1, disk_after_removal.clone()),
            (S2, disk_after_removal.clone()),
            (S3, disk_before_removal.clone()),
        ];
        let mut cluster = Cluster::with_disks(disks, |config| {
            config.switches.pre_vote = pre_vote;
            config.switches.stickiness = stickiness;
        });
        // S3 can send, but receives nothing.
        cluster.blocked_links.extend([(S1, S3), (S2, S3)]);
        cluster.elect(S1);
        let term = cluster.view(S1).term();
        cluster.run_for(Span::millis(5_000));
        assert!(cluster.has_event(S3, |kind| matches!(kind, Kind::ElectionTimedOut { .. })));
        // Either rule alone protects the others here; with neither, the leader is deposed.
        let undisturbed = cluster.view(S1).term() == term && cluster.elections_won() == 1;
        assert_eq!(
            undisturbed,
            pre_vote || stickiness,
            "{pre_vote} {stickiness}"
        );
    }
}

/// Learners, non-members and nodes without a membership do not campaign (pitfall E16). Each case is
/// `(node, disk, campaigns, description)`.
#[test]
fn e16_only_a_voter_of_the_newest_membership_campaigns() {
    let mut members = Members::of_voters([S1, S2].map(NodeId));
    members.learners = vec![NodeId(S3)];
    let table = [
        (S1, Durable::bootstrap(&members), true, "a voter"),
        (S3, Durable::bootstrap(&members), false, "a learner"),
        (S9, Durable::bootstrap(&members), false, "a non-member"),
        (S1, Durable::default(), false, "no known membership"),
    ];
    for (id, disk, campaigns, case) in table {
        let mut cluster = Cluster::with_disks([(id, disk)], |_| {});
        cluster.fire_election_timer(id);
        assert_eq!(
            cluster.view(id).role() == Role::PreCandidate,
            campaigns,
            "{case}"
        );
        assert_eq!(!cluster.messages.is_empty(), campaigns, "{case}");
        cluster.run_for(Span::millis(1_000));
        assert_eq!(cluster.view(id).term(), Term(0), "{case}");
    }
}

/// A node that has halted (is fenced) after a failed write does not campaign (pitfall E16).
#[test]
fn e16_a_fenced_node_does_not_campaign() {
    let mut cluster = Cluster::new(3);
    cluster.feed(S1, [Input::PersistFailed(WriteSeq(1))]);
    assert_eq!(cluster.view(S1).fenced(), Some(Fence::Storage));
    cluster.fire_election_timer(S1);
    assert!(cluster.messages.is_empty());
    assert_eq!(cluster.view(S1).role(), Role::Follower);
}

/// A learner grants one vote per term, because it may have been promoted without knowing it
/// (pitfall E17).
#[test]
fn e17_learner_responds_to_vote_requests() {
    let mut members = Members::of_voters([S1, S2].map(NodeId));
    members.learners = vec![NodeId(S3)];
    let mut cluster = Cluster::with_members(&members, |_| {});
    cluster.inject(S1, S3, Term(0), pre_vote(Term(1), BOOTSTRAP_ENTRY));
    assert!(cluster.is_in_flight(S3, S1, |body| *body == pre_vote_reply(Term(1), GRANTED)));
    cluster.inject(S1, S3, Term(1), vote(BOOTSTRAP_ENTRY));
    assert!(cluster.is_in_flight(S3, S1, |body| *body == vote_reply(GRANTED)));
    cluster.inject(S2, S3, Term(1), vote(BOOTSTRAP_ENTRY));
    assert!(
        cluster.is_in_flight(S3, S2, |body| *body == vote_reply(REJECTED)),
        "once a term"
    );
    assert_eq!(cluster.node(S3).disk.hard_state.vote, Some(NodeId(S1)));
}

/// A message whose term is further ahead than `Limits::term_jump` is ignored (pitfall E18).
#[test]
fn e18_term_jump_is_limited() {
    let mut cluster = Cluster::new(3);
    let bound = config(S1).limits.term_jump;
    let ignored_a_jump = |cluster: &Cluster| {
        cluster.has_event(S1, |kind| {
            let Kind::Ignored { reason, .. } = kind else {
                return false;
            };
            matches!(reason, IgnoreReason::TermJump { .. })
        })
    };
    cluster.inject(S2, S1, Term(bound), vote(LogId::new(0, 0)));
    assert!(!ignored_a_jump(&cluster));
    assert_eq!(cluster.view(S1).term(), Term(bound), "a term may jump");
    cluster.inject(S2, S1, Term(2 * bound + 1), vote(LogId::new(1, 1)));
    assert!(ignored_a_jump(&cluster));
    assert_eq!(
        cluster.view(S1).term(),
        Term(bound),
        "but not beyond the limit"
    );
}

/// A node in the maximum term halts instead of wrapping around to term 0 (pitfall E18).
#[test]
fn e18_maximum_term_halts_instead_of_wrapping() {
    for pre_vote in [true, false] {
        let mut disk = Durable::bootstrap(&Members::of_voters([S1, S2].map(NodeId)));
        disk.hard_state.term = Term(u64::MAX);
        let mut cluster =
            Cluster::with_disks([(S1, disk)], |config| config.switches.pre_vote = pre_vote);
        cluster.fire_election_timer(S1);
        assert_eq!(cluster.node(S1).halted, Some(Fence::Overflow));
        assert_eq!(cluster.view(S1).term(), Term(u64::MAX));
    }
}

/// Messages with impossible indexes, such as `u64::MAX`, change nothing, and the cluster keeps
/// working (pitfall E18).
#[test]
fn e18_absurd_indexes_are_harmless() {
    let max = u64::MAX;
    let bodies = [
        append(
            Term(1),
            Round(9),
            Prev(LogId::new(0, max)),
            &[LogId::new(1, 1)],
            LeaderCommit(max),
        ),
        append(
            Term(1),
            Round(9),
            Prev(LogId::new(1, max)),
            &[LogId::new(1, max)],
            LeaderCommit(max),
        ),
        heartbeat(
            Term(1),
            Round(9),
            Prev(LogId::new(1, max)),
            LeaderCommit(max),
        ),
        vote(LogId::new(1, max)),
        pre_vote(Term(max), LogId::new(1, max)),
        append_reply(
            Term(1),
            Round(9),
            refused(Prev(LogId::new(1, max)), Hint(LogId::new(1, max))),
        ),
        append_reply(
            Term(1),
            Round(9),
            refused(Prev(LogId::new(0, 0)), Hint(LogId::new(0, 0))),
        ),
        append_reply(Term(1), Round(9), accepted(Index(max))),
    ];
    for body in bodies {
        let mut cluster = Cluster::new(3);
        cluster.elect(S1);
        // Replies go to the leader, and requests to a follower.
        let (from, to) = if body.is_reply() { (S2, S1) } else { (S1, S3) };
        cluster.inject(from, to, Term(1), body.clone());
        assert_eq!(cluster.log_terms(to), [0, 1], "{body:?}");
        assert_eq!(cluster.view(S1).commit(), Index(2), "{body:?}");
        cluster
            .propose(S1, Ticket(1), "still works")
            .expect("accepted");
        cluster.run_for(Span::millis(200));
        assert_eq!(cluster.applied_commands(S2), ["still works"], "{body:?}");
    }
}

/// AppendEntries from a second leader in the same term halts (fences) the receiver, whether it
/// leads or follows (pitfall E19).
#[test]
fn e19_two_leaders_in_one_term_fence_the_node() {
    for receiver in [S1, S3] {
        let mut cluster = Cluster::new(3);
        cluster.elect(S1);
        // S1 leads term 1, and S2 claims to lead it too.
        cluster.inject(
            S2,
            receiver,
            Term(1),
            append(
                Term(1),
                Round(1),
                Prev(BOOTSTRAP_ENTRY),
                &[LogId::new(1, 2)],
                LeaderCommit(2),
            ),
        );
        assert_eq!(
            cluster.node(receiver).halted,
            Some(Fence::TwoLeaders),
            "S{receiver}"
        );
        assert_eq!(
            cluster.propose(receiver, Ticket(1), "x"),
            Err(Refusal::Fenced)
        );
        cluster.now = Time(60_000_000);
        cluster.feed(
            receiver,
            [Input::ExpireTimers, Input::Fire(Timer::Heartbeat)],
        );
        assert!(
            !cluster
                .messages
                .iter()
                .any(|message| message.from == NodeId(receiver)),
            "S{receiver} is silent"
        );
    }
}
