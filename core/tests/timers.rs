//! When things happen: not before their time, and not later.

use crate::kit::*;
use raftwerk_core::trace::{Cause, Kind, Timer, TransferReason};
use raftwerk_core::*;

/// S1 leads, everybody knows that all is committed, and elections are far away.
fn calm(size: u64) -> Cluster {
    let mut c = Cluster::with(size, |config| {
        config.timing.election_min = Span::millis(1_000);
        config.timing.election_max = Span::millis(2_000);
    });
    c.elect(1);
    c.heartbeat(1);
    c.settle();
    c
}

/// T6.4: a read that gets no answer is asked for again after two heartbeats, each time.
#[test]
fn t6_4_reads_ask_again_after_two_heartbeats() {
    for path in [ReadPath::Follower, ReadPath::Quorum] {
        let is_asked = |body: &Body| match path {
            ReadPath::Follower => matches!(body, Body::ReadIndex { .. }),
            _ => matches!(body, Body::ReadMark { .. }),
        };
        let mut c = calm(3);
        c.read(2, 1, path).expect("taken");
        for _ in 0..3 {
            assert!(c.on_the_way(2, 1, is_asked), "{path:?}");
            c.mail.clear();
            c.wait(Span::millis(50));
            c.wait(Span(49_999));
            assert!(!c.on_the_way(2, 1, is_asked), "{path:?}: too early");
            c.wait(Span(1));
        }
    }
}

/// T4.2.1: a new voter may be silent for as many election timeouts as it has rounds.
#[test]
fn t4_2_1_a_silent_new_voter_is_given_up_in_time() {
    let mut c = Cluster::new(3);
    c.elect(1);
    c.heartbeat(1);
    c.settle();
    c.now = c.now + Span::millis(7);
    let (began, config) = (c.now, config(1));
    let members = Members::of_voters([1, 2, 3, 4].map(NodeId));
    c.reconfigure(1, 1, &members).expect("taken");
    let mut turns = 0..10_000;
    while c.ended(1).is_empty() {
        turns.next().expect("the change ends");
        c.settle();
        c.now = c.node(1).raft.deadline();
        c.feed(1, [Input::Expire]);
    }
    let patience = config.timing.election_max.0 * config.limits.catch_up_rounds;
    assert_eq!(c.now.since(began), Span(patience));
    let mut events = c.node(1).events.iter().rev();
    let given_up = events.find(|event| matches!(event.kind, Kind::ChangeAborted { .. }));
    let cause = given_up.map(|event| event.cause);
    assert_eq!(cause, Some(Cause::Timer(Timer::Member)));
}

/// A completed write that commits nothing usually needs no drain, but it may be the first input after a timeout.
#[test]
fn t4_2_1_a_disk_report_aborts_an_overdue_membership_change() {
    let mut c = calm(3);
    let due = c.now + Span::millis(2_000 * config(1).limits.catch_up_rounds);
    let members = Members::of_voters([1, 2, 3, 4].map(NodeId));
    c.reconfigure(1, 1, &members).expect("taken");
    c.settle();
    while c.node(1).raft.deadline() < due {
        c.now = c.node(1).raft.deadline();
        c.feed(1, [Input::Expire]);
        c.settle();
    }
    c.slow.insert(1);
    c.propose(1, 2, "x").expect("accepted");
    let aborted = |kind: &Kind| matches!(kind, Kind::ChangeAborted { .. });
    assert_eq!(c.count(1, aborted), 0);
    c.now = due;
    c.complete_write(1);
    assert_eq!(c.count(1, aborted), 1);
}

/// T10.2.1: a disk has an election timeout for a write; then another node shall lead.
#[test]
fn d8_a_leader_waits_an_election_timeout_for_its_disk() {
    let mut c = Cluster::new(3);
    c.elect(1);
    c.run(Span::millis(100));
    c.slow.insert(1);
    c.propose(1, 1, "x").expect("accepted");
    let stalled = |kind: &Kind| match kind {
        Kind::TransferStarted { why, .. } => *why == TransferReason::DiskStalled,
        _ => false,
    };
    c.run(Span::millis(295));
    assert_eq!((c.count(1, stalled), c.leaders()), (0, vec![1]));
    c.run(Span::millis(5));
    assert_eq!(c.count(1, stalled), 1);
}

#[test]
fn t6_2_a_leader_steps_down_after_exactly_one_timeout_of_silence() {
    let mut c = calm(3);
    c.wait(Span(1_999_999));
    assert_eq!(c.leaders(), [1]);
    c.wait(Span(1));
    assert_eq!(c.leaders(), []);
}

#[test]
fn t4_2_1_the_last_round_of_a_new_voter_is_shorter_than_an_election_timeout() {
    for (took, rounds) in [(999_999, 1), (1_000_000, 2)] {
        let mut c = calm(3);
        c.join(4);
        let members = Members::of_voters([1, 2, 3, 4].map(NodeId));
        c.reconfigure(1, 1, &members).expect("taken");
        c.now = c.now + Span(took);
        c.settle();
        let done =
            |kind: &Kind| matches!(kind, Kind::LearnerCaughtUp { round, .. } if *round == rounds);
        assert!(c.saw(1, done), "{took}");
    }
}

#[test]
fn t3_10_a_voter_that_was_silent_for_an_election_timeout_is_no_successor() {
    for (silent, answer) in [(999_999, Ok(())), (1_000_000, Err(Refusal::NoTarget))] {
        let mut c = calm(3);
        c.now = c.now + Span(silent);
        assert_eq!(c.transfer(1, 1, None), answer);
    }
}

#[test]
fn t3_10_a_deposed_leader_waits_for_its_successor_until_the_time_limit() {
    let mut c = calm(3);
    c.transfer(1, 1, Some(2)).expect("taken");
    c.deliver_if(|m| m.to == NodeId(2));
    c.deliver_if(|m| m.to == NodeId(1));
    c.wait(Span(config(1).timing.transfer_limit.0 - 1));
    assert_eq!(c.ended(1), []);
    c.wait(Span(1));
    assert_eq!(c.ended(1), [(1, Outcome::Aborted(Abort::LeadershipLost))]);
}
