//! The retry rules. Times are in milliseconds, and the local node is node 1.

use super::*;
use crate::request::ReadError;
use raftwerk_core::{Refusal, Term};
use raftwerk_wire::ids::{NodeId, ReplicaId};
use raftwerk_wire::problem::ErrorKind;

const NO_LEADER: Leadership = Leadership {
    term: 1,
    leader: None,
};

fn led_by(ReplicaId(node): ReplicaId, Term(term): Term) -> Leadership {
    let leader = Some(node);
    Leadership {
        term,
        leader: leader.map(NodeId),
    }
}

fn ms(millis: u64) -> Time {
    Time(millis * 1_000)
}

type Error = &'static str;

fn retry(executor: Executor, effect: Effect, retry_window: RetryWindow) -> Retry<Error> {
    let policy = Policy {
        executor,
        effect,
        retry_window,
    };
    Retry::new(ms(0), Some(NodeId(1)), policy)
}

fn for_leader(effect: Effect) -> Retry<Error> {
    retry(Executor::Leader, effect, RetryWindow::Short)
}

/// A forwarded attempt at this leader, which times out at `until`.
fn forward_to(leadership: Leadership, until: Time) -> RetryStep<Error> {
    let node = leadership.leader.unwrap();
    let term = leadership.term;
    RetryStep::Forward { node, term, until }
}

/// A wait that ends at `until`, or when a leader after `term` is known.
fn wait(until: Time, Term(term): Term) -> RetryStep<Error> {
    RetryStep::Wait { until, term }
}

fn failed(error: Error) -> RetryStep<Error> {
    RetryStep::GiveUp(RequestError::Failed(error))
}

/// Fails every attempt with `outcome` after 1 ms. Returns when and how the request ends.
fn run(
    mut retry: Retry<Error>,
    known: Leadership,
    outcome: AttemptOutcome,
) -> (u64, RequestError<Error>) {
    let mut now = ms(0);
    let mut step = retry.next(now, known);
    loop {
        step = match step {
            RetryStep::Local { until } | RetryStep::Forward { until, .. } => {
                assert!(now < until, "the attempt has already timed out");
                now = now + Span::millis(1);
                retry.after_failure(now, known, outcome, "error")
            }
            RetryStep::Wait { until, .. } => {
                now = until;
                retry.next(now, known)
            }
            RetryStep::GiveUp(err) => return (now.0 / 1_000, err),
        };
    }
}

/// Node 1 forwards to a known leader, and otherwise tries its own replica. It follows that
/// replica's leader hint at once, but pauses before following a second one. Times are in ms.
#[test]
fn request_follows_known_leader_or_hint() {
    let local = RetryStep::Local { until: ms(5_000) };
    let first = |known| for_leader(Effect::Once).next(ms(0), known);
    assert_eq!(
        first(led_by(ReplicaId(2), Term(3))),
        forward_to(led_by(ReplicaId(2), Term(3)), ms(4_500))
    );
    assert_eq!(first(led_by(ReplicaId(1), Term(3))), local);
    let mut retry = for_leader(Effect::Once);
    assert_eq!(retry.next(ms(0), NO_LEADER), local);
    let hint = AttemptOutcome::NotLeader(led_by(ReplicaId(3), Term(2)));
    assert_eq!(
        retry.after_failure(ms(1), NO_LEADER, hint, ""),
        forward_to(led_by(ReplicaId(3), Term(2)), ms(4_500))
    );
    // Node 3 replies with another hint. The request waits for `RETRY_DELAY` (200 ms), or until this
    // node knows the leader of a term after 2, the term of the leader that it has just tried.
    let hint = AttemptOutcome::NotLeader(led_by(ReplicaId(2), Term(3)));
    assert_eq!(
        retry.after_failure(ms(2), NO_LEADER, hint, ""),
        wait(ms(202), Term(2))
    );
}

/// A call that may not use a local replica treats every leader as remote, even its own node, 1.
#[test]
fn a_node_without_a_replica_forwards_even_to_itself() {
    let local_replica = None;
    let new = || Retry::new(ms(0), local_replica, for_leader(Effect::Once).policy);
    assert_eq!(
        new().next(ms(0), led_by(ReplicaId(1), Term(3))),
        forward_to(led_by(ReplicaId(1), Term(3)), ms(4_500))
    );
    assert_eq!(new().next(ms(0), NO_LEADER), wait(ms(200), Term(0)));
}

#[test]
fn a_write_is_repeated_only_if_it_was_not_executed() {
    let mut retry = for_leader(Effect::Once);
    retry.next(ms(0), led_by(ReplicaId(2), Term(3)));
    let lost = retry.after_failure(
        ms(10),
        led_by(ReplicaId(2), Term(3)),
        AttemptOutcome::NotExecuted,
        "lost",
    );
    assert_eq!(lost, wait(ms(210), Term(3)));
    assert_eq!(
        retry.next(ms(50), led_by(ReplicaId(3), Term(4))),
        forward_to(led_by(ReplicaId(3), Term(4)), ms(4_500))
    );
    let unknown = retry.after_failure(
        ms(60),
        led_by(ReplicaId(3), Term(4)),
        AttemptOutcome::Unknown,
        "timeout",
    );
    assert_eq!(unknown, failed("timeout"));
}

#[test]
fn a_rejection_never_hides_an_earlier_unknown_outcome() {
    let known = led_by(ReplicaId(2), Term(3));
    // The first attempt times out. Each case has the time (ms) and outcome of the second attempt,
    // and the error that the client must see.
    for (effect, now, second_outcome, expected) in [
        (Effect::Idempotent, 300, AttemptOutcome::Rejected, "timeout"),
        (Effect::Idempotent, 300, AttemptOutcome::Unready, "timeout"),
        (
            Effect::Idempotent,
            4_500,
            AttemptOutcome::NotExecuted,
            "timeout",
        ),
        (
            Effect::Idempotent,
            4_500,
            AttemptOutcome::NotLeader(NO_LEADER),
            "timeout",
        ),
        (Effect::None, 300, AttemptOutcome::Rejected, "rejected"),
    ] {
        let mut retry = for_leader(effect);
        retry.next(ms(0), known);
        let unknown = retry.after_failure(ms(10), known, AttemptOutcome::Unknown, "timeout");
        assert_eq!(unknown, wait(ms(210), Term(3)));
        assert_eq!(
            retry.next(ms(210), known),
            forward_to(led_by(ReplicaId(2), Term(3)), ms(4_500))
        );
        assert_eq!(
            retry.after_failure(ms(now), known, second_outcome, "rejected"),
            failed(expected)
        );
    }
}

#[test]
fn a_forwarded_request_is_tried_once_and_only_here() {
    let forwarded = || {
        retry(
            Executor::LocalLeader,
            Effect::Idempotent,
            RetryWindow::Short,
        )
    };
    let known = led_by(ReplicaId(2), Term(3));
    // `run` fails every attempt after 1 ms, and returns the time (ms) and error at which the
    // request ends. A time of 1 therefore means that there was no retry.
    let result = run(forwarded(), known, AttemptOutcome::NotLeader(known));
    assert_eq!(result, (1, RequestError::NotLeader(Some(NodeId(2)))));
    for outcome in [AttemptOutcome::NotExecuted, AttemptOutcome::Unknown] {
        assert_eq!(
            run(forwarded(), known, outcome),
            (1, RequestError::Failed("error"))
        );
    }
}

#[test]
fn each_retry_window_ends() {
    let leaderless = AttemptOutcome::NotLeader(NO_LEADER);
    let known = led_by(ReplicaId(2), Term(3));
    // Each case has a retry window, and the time (ms) at which a request gives up in three
    // situations: there is no leader, the leader is unreachable, or the leader is not ready.
    for (retry_window, without_leader, unreachable, unready) in [
        (RetryWindow::Short, 1_000, 4_500, 1),
        (RetryWindow::Election, 7_000, 7_000, 7_000),
        (RetryWindow::WithLeader, 1_000, 7_000, 7_000),
    ] {
        let write = || retry(Executor::Leader, Effect::Once, retry_window);
        let read = || retry(Executor::Local, Effect::None, retry_window);
        let error = RequestError::Failed("error");
        let result = run(write(), NO_LEADER, leaderless);
        assert_eq!(result, (without_leader, RequestError::NoLeader));
        assert_eq!(run(read(), NO_LEADER, leaderless).0, without_leader);
        for new in [&write as &dyn Fn() -> _, &read] {
            let result = |outcome| run(new(), known, outcome);
            assert_eq!(
                result(AttemptOutcome::NotExecuted),
                (unreachable, error.clone())
            );
            assert_eq!(result(AttemptOutcome::Unready), (unready, error.clone()));
            assert_eq!(result(AttemptOutcome::Rejected), (1, error.clone()));
        }
        let renewal = retry(Executor::Leader, Effect::None, retry_window);
        assert_eq!(run(renewal, known, AttemptOutcome::Unknown), (4_500, error));
    }
}

/// A read at the local replica is retried at once after a quorum timeout, and waits if there is no
/// leader. If it finally times out, the client gets the earlier, more specific error.
#[test]
fn local_read_waits_for_any_leader() {
    let local = RetryStep::Local { until: ms(4_500) };
    let known = led_by(ReplicaId(2), Term(1));
    let mut read = retry(Executor::Local, Effect::None, RetryWindow::Short);
    assert_eq!(read.next(ms(0), known), local);
    let needs_leader = false;
    let timed_out = AttemptOutcome::from_read(ReadError::Rejected(Refusal::TimedOut), needs_leader);
    assert_eq!(
        read.after_failure(ms(10), NO_LEADER, timed_out, "no majority"),
        local
    );
    let leaderless = read.after_failure(
        ms(20),
        NO_LEADER,
        AttemptOutcome::NotLeader(NO_LEADER),
        "no leader",
    );
    assert_eq!(leaderless, wait(ms(4_500), Term(UNTIL_ANY_LEADER)));
    assert_eq!(read.next(ms(2_000), known), local);
    let late = read.after_failure(ms(4_500), known, AttemptOutcome::Unknown, "late");
    assert_eq!(late, failed("no leader"));
}

#[test]
fn peer_errors_are_classified() {
    for (kind, outcome) in [
        (ErrorKind::NoLeader, AttemptOutcome::NotExecuted),
        (ErrorKind::Stopping, AttemptOutcome::NotExecuted),
        (ErrorKind::Starting, AttemptOutcome::Unready),
        (ErrorKind::Overloaded, AttemptOutcome::Rejected),
        (ErrorKind::Unrecognized(503), AttemptOutcome::Rejected),
        (ErrorKind::Unrecognized(504), AttemptOutcome::Unknown),
        (ErrorKind::OutcomeUnknown, AttemptOutcome::Unknown),
    ] {
        assert_eq!(AttemptOutcome::from_error_kind(kind), outcome, "{kind:?}");
    }
}

#[test]
fn replies_match_callers_in_any_order() {
    let mut pending = Pending::default();
    let [_, second, _] = ["a", "b", "c"].map(|caller| pending.register(caller));
    assert_eq!(pending.take(second), Some("b"));
    assert_eq!(pending.take(second), None);
    assert_eq!(Vec::from_iter(pending.drain()), ["a", "c"]);
}
