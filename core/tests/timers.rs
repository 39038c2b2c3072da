//! The exact expiry of each timeout.

use crate::kit::*;
use raftwerk_core::trace::{Cause, Kind, Timer, TransferReason};
use raftwerk_core::*;

/// S1 leads an idle cluster whose election timeout is 1 to 2 seconds.
fn idle_cluster(size: u64) -> Cluster {
    let mut cluster = Cluster::with(size, |config| {
        config.timing.election_min = Span::millis(1_000);
        config.timing.election_max = Span::millis(2_000);
    });
    cluster.elect(S1);
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    cluster
}

/// Unanswered follower and quorum reads are resent after exactly two heartbeat intervals (100 ms)
/// (thesis 6.4). `Span` counts microseconds.
#[test]
fn t6_4_reads_retry_every_two_heartbeats() {
    for path in [ReadPath::Follower, ReadPath::Quorum] {
        let is_request = |body: &Body| match path {
            ReadPath::Follower => matches!(body, Body::ReadIndex { .. }),
            _ => matches!(body, Body::ReadMark { .. }),
        };
        let mut cluster = idle_cluster(3);
        cluster.read(S2, Ticket(1), path).expect("accepted");
        for _ in 0..3 {
            assert!(cluster.is_in_flight(S2, S1, is_request), "{path:?}");
            cluster.messages.clear();
            cluster.advance_clock(Span::millis(50));
            cluster.advance_clock(Span(49_999));
            assert!(
                !cluster.is_in_flight(S2, S1, is_request),
                "{path:?}: too early"
            );
            cluster.advance_clock(Span(1));
        }
    }
}

/// The promotion of an unreachable node is aborted after exactly `catch_up_rounds` election
/// timeouts (thesis 4.2.1).
#[test]
fn t4_2_1_unreachable_new_voter_times_out() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.fire_heartbeat_timer(S1);
    cluster.deliver_all();
    // Start between two heartbeats, so that the timeout does not coincide with a heartbeat.
    cluster.now = cluster.now + Span::millis(7);
    let began = cluster.now;
    let config = config(S1);
    let members = Members::of_voters([S1, S2, S3, S4].map(NodeId));
    cluster
        .reconfigure(S1, Ticket(1), &members)
        .expect("accepted");
    let mut steps = 0;
    while cluster.outcomes(S1).is_empty() {
        steps += 1;
        assert!(steps <= 10_000, "the change ends");
        cluster.deliver_all();
        cluster.now = cluster.node(S1).raft.deadline();
        cluster.feed(S1, [Input::ExpireTimers]);
    }
    let timeout = config.timing.election_max.0 * config.limits.catch_up_rounds;
    assert_eq!(cluster.now.since(began), Span(timeout));
    let mut events = cluster.node(S1).events.iter().rev();
    let abort_event = events.find(|event| matches!(event.kind, Kind::ChangeAborted { .. }));
    let cause = abort_event.map(|event| event.cause);
    assert_eq!(cause, Some(Cause::Timer(Timer::Member)));
}

/// An overdue membership change is aborted even if the first input after its timeout is not the
/// timer, but the report of a completed write (thesis 4.2.1).
#[test]
fn t4_2_1_a_disk_report_aborts_an_overdue_membership_change() {
    let mut cluster = idle_cluster(3);
    // S4 is not running, so its promotion times out after `catch_up_rounds` election timeouts,
    // each of 2 s.
    let due = cluster.now + Span::millis(2_000 * config(S1).limits.catch_up_rounds);
    let members = Members::of_voters([S1, S2, S3, S4].map(NodeId));
    cluster
        .reconfigure(S1, Ticket(1), &members)
        .expect("accepted");
    cluster.deliver_all();
    // Fire every timer before that timeout.
    while cluster.node(S1).raft.deadline() < due {
        cluster.now = cluster.node(S1).raft.deadline();
        cluster.feed(S1, [Input::ExpireTimers]);
        cluster.deliver_all();
    }
    cluster.slow_disks.insert(S1);
    cluster.propose(S1, Ticket(2), "x").expect("accepted");
    let aborted = |kind: &Kind| matches!(kind, Kind::ChangeAborted { .. });
    assert_eq!(cluster.count_events(S1, aborted), 0);
    // The timeout is reached, and the next input is a completed write instead of the timer.
    cluster.now = due;
    cluster.complete_write(S1);
    assert_eq!(cluster.count_events(S1, aborted), 1);
}

/// A leader starts a leadership transfer once a write has been pending for the maximum election
/// timeout (300 ms) (pitfall D8).
#[test]
fn d8_disk_stalls_after_one_election_timeout() {
    let mut cluster = Cluster::new(3);
    cluster.elect(S1);
    cluster.run_for(Span::millis(100));
    cluster.slow_disks.insert(S1);
    cluster.propose(S1, Ticket(1), "x").expect("accepted");
    let stalled = |kind: &Kind| match kind {
        Kind::TransferStarted { why, .. } => *why == TransferReason::DiskStalled,
        _ => false,
    };
    cluster.run_for(Span::millis(295));
    assert_eq!(
        (cluster.count_events(S1, stalled), cluster.leaders()),
        (0, vec![S1])
    );
    cluster.run_for(Span::millis(5));
    assert_eq!(cluster.count_events(S1, stalled), 1);
}

/// A leader that hears from no follower steps down after exactly the maximum election timeout (2 s)
/// (thesis 6.2).
#[test]
fn t6_2_check_quorum_fires_after_one_election_timeout() {
    let mut cluster = idle_cluster(3);
    cluster.advance_clock(Span(1_999_999));
    assert_eq!(cluster.leaders(), [S1]);
    cluster.advance_clock(Span(1));
    assert!(cluster.leaders().is_empty());
}

/// A learner has caught up only after a round that is strictly shorter than the minimum election
/// timeout (thesis 4.2.1).
#[test]
fn t4_2_1_last_catch_up_round_is_below_the_election_timeout() {
    // If the first round takes a full election timeout (1 s), a second round is needed.
    for (took, rounds) in [(999_999, 1), (1_000_000, 2)] {
        let mut cluster = idle_cluster(3);
        cluster.join(S4);
        let members = Members::of_voters([S1, S2, S3, S4].map(NodeId));
        cluster
            .reconfigure(S1, Ticket(1), &members)
            .expect("accepted");
        cluster.now = cluster.now + Span(took);
        cluster.deliver_all();
        let done =
            |kind: &Kind| matches!(kind, Kind::LearnerCaughtUp { round, .. } if *round == rounds);
        assert!(
            cluster.has_event(S1, done),
            "S4 must catch up in round {rounds} if the first takes {took} microseconds"
        );
    }
}

/// A voter that has been silent for an election timeout is not chosen as a transfer target (thesis
/// 3.10).
#[test]
fn t3_10_silent_voter_is_not_a_transfer_target() {
    // Microseconds since the last reply, on either side of the election timeout (1 s).
    for (silent_micros, result) in [(999_999, Ok(())), (1_000_000, Err(Refusal::NoTarget))] {
        let mut cluster = idle_cluster(3);
        cluster.now = cluster.now + Span(silent_micros);
        assert_eq!(cluster.transfer(S1, Ticket(1), None), result);
    }
}

/// A leader that stepped down for a transfer waits until the time limit to learn who won (thesis
/// 3.10).
#[test]
fn t3_10_old_leader_awaits_its_successor_until_the_limit() {
    let mut cluster = idle_cluster(3);
    cluster.transfer(S1, Ticket(1), Some(S2)).expect("accepted");
    cluster.deliver_if(|message| message.to == NodeId(S2));
    cluster.deliver_if(|message| message.to == NodeId(S1));
    cluster.advance_clock(Span(config(S1).timing.transfer_limit.0 - 1));
    assert_eq!(cluster.outcomes(S1), []);
    cluster.advance_clock(Span(1));
    assert_eq!(
        cluster.outcomes(S1),
        [(1, Outcome::Aborted(Abort::LeadershipLost))]
    );
}
