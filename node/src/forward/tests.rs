//! The retry rules. Times are in milliseconds, and the local node is node 1.

use super::*;
use crate::ReadError;
use raftwerk_core::Refusal;
use raftwerk_wire::problem::ErrorKind;

const NO_LEADER: Leadership = Leadership {
    term: 1,
    leader: None,
};

fn led_by(node: u64, term: u64) -> Leadership {
    let leader = Some(node);
    Leadership { term, leader }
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
    Retry::new(ms(0), Some(1), policy)
}

fn for_leader(effect: Effect) -> Retry<Error> {
    retry(Executor::Leader, effect, RetryWindow::Short)
}

/// A forwarded attempt at the leader of `term`, which times out at `until`.
fn forward_to(node: u64, term: u64, until: u64) -> Step<Error> {
    let until = ms(until);
    Step::At { node, term, until }
}

/// A wait that ends at `until`, or when a leader after `term` is known.
fn wait(until: u64, term: u64) -> Step<Error> {
    let until = ms(until);
    Step::Wait { until, term }
}

fn failed(error: Error) -> Step<Error> {
    Step::End(End::Failed(error))
}

/// Fails every attempt with `outcome` after 1 ms. Returns when and how the request ends.
fn run(mut retry: Retry<Error>, known: Leadership, outcome: Outcome) -> (u64, End<Error>) {
    let mut now = ms(0);
    let mut step = retry.next(now, known);
    loop {
        step = match step {
            Step::Here { until } | Step::At { until, .. } => {
                assert!(now < until, "the attempt has already timed out");
                now = now + Span::millis(1);
                retry.failed(now, known, outcome, "error")
            }
            Step::Wait { until, .. } => {
                now = until;
                retry.next(now, known)
            }
            Step::End(end) => return (now.0 / 1_000, end),
        };
    }
}

#[test]
fn request_follows_known_leader_or_hint() {
    let local = Step::Here { until: ms(5_000) };
    let first = |known| for_leader(Effect::Once).next(ms(0), known);
    assert_eq!(first(led_by(2, 3)), forward_to(2, 3, 4_500));
    assert_eq!(first(led_by(1, 3)), local);
    let mut retry = for_leader(Effect::Once);
    assert_eq!(retry.next(ms(0), NO_LEADER), local);
    let hint = Outcome::NotLeader(led_by(3, 2));
    assert_eq!(
        retry.failed(ms(1), NO_LEADER, hint, ""),
        forward_to(3, 2, 4_500)
    );
    let hint = Outcome::NotLeader(led_by(2, 3));
    assert_eq!(retry.failed(ms(2), NO_LEADER, hint, ""), wait(202, 2));
}

#[test]
fn a_node_without_a_replica_forwards_even_to_itself() {
    let new = || Retry::new(ms(0), None, for_leader(Effect::Once).policy);
    assert_eq!(new().next(ms(0), led_by(1, 3)), forward_to(1, 3, 4_500));
    assert_eq!(new().next(ms(0), NO_LEADER), wait(200, 0));
}

#[test]
fn a_write_is_repeated_only_if_it_was_not_executed() {
    let mut retry = for_leader(Effect::Once);
    retry.next(ms(0), led_by(2, 3));
    let lost = retry.failed(ms(10), led_by(2, 3), Outcome::NotExecuted, "lost");
    assert_eq!(lost, wait(210, 3));
    assert_eq!(retry.next(ms(50), led_by(3, 4)), forward_to(3, 4, 4_500));
    let unknown = retry.failed(ms(60), led_by(3, 4), Outcome::Unknown, "timeout");
    assert_eq!(unknown, failed("timeout"));
}

#[test]
fn a_rejection_never_hides_an_earlier_unknown_outcome() {
    let known = led_by(2, 3);
    for (effect, now, second_outcome, expected) in [
        (Effect::Idempotent, 300, Outcome::Rejected, "timeout"),
        (Effect::Idempotent, 300, Outcome::Unready, "timeout"),
        (Effect::Idempotent, 4_500, Outcome::NotExecuted, "timeout"),
        (
            Effect::Idempotent,
            4_500,
            Outcome::NotLeader(NO_LEADER),
            "timeout",
        ),
        (Effect::None, 300, Outcome::Rejected, "rejected"),
    ] {
        let mut retry = for_leader(effect);
        retry.next(ms(0), known);
        let unknown = retry.failed(ms(10), known, Outcome::Unknown, "timeout");
        assert_eq!(unknown, wait(210, 3));
        assert_eq!(retry.next(ms(210), known), forward_to(2, 3, 4_500));
        assert_eq!(
            retry.failed(ms(now), known, second_outcome, "rejected"),
            failed(expected)
        );
    }
}

#[test]
fn a_forwarded_request_is_tried_once_and_only_here() {
    let forwarded = || retry(Executor::LeaderHere, Effect::Idempotent, RetryWindow::Short);
    let known = led_by(2, 3);
    let result = run(forwarded(), known, Outcome::NotLeader(known));
    assert_eq!(result, (1, End::NotLeader(Some(2))));
    for outcome in [Outcome::NotExecuted, Outcome::Unknown] {
        assert_eq!(run(forwarded(), known, outcome), (1, End::Failed("error")));
    }
}

#[test]
fn each_retry_window_ends() {
    let leaderless = Outcome::NotLeader(NO_LEADER);
    let known = led_by(2, 3);
    for (retry_window, without_leader, unreachable, unready) in [
        (RetryWindow::Short, 1_000, 4_500, 1),
        (RetryWindow::Election, 7_000, 7_000, 7_000),
        (RetryWindow::WithLeader, 1_000, 7_000, 7_000),
    ] {
        let write = || retry(Executor::Leader, Effect::Once, retry_window);
        let read = || retry(Executor::Here, Effect::None, retry_window);
        let error = End::Failed("error");
        let result = run(write(), NO_LEADER, leaderless);
        assert_eq!(result, (without_leader, End::NoLeader));
        assert_eq!(run(read(), NO_LEADER, leaderless).0, without_leader);
        for new in [&write as &dyn Fn() -> _, &read] {
            let result = |outcome| run(new(), known, outcome);
            assert_eq!(result(Outcome::NotExecuted), (unreachable, error.clone()));
            assert_eq!(result(Outcome::Unready), (unready, error.clone()));
            assert_eq!(result(Outcome::Rejected), (1, error.clone()));
        }
        let renewal = retry(Executor::Leader, Effect::None, retry_window);
        assert_eq!(run(renewal, known, Outcome::Unknown), (4_500, error));
    }
}

#[test]
fn local_read_waits_for_any_leader() {
    let local = Step::Here { until: ms(4_500) };
    let known = led_by(2, 1);
    let mut read = retry(Executor::Here, Effect::None, RetryWindow::Short);
    assert_eq!(read.next(ms(0), known), local);
    let timed_out = Outcome::of_read(ReadError::Refused(Refusal::TimedOut), false);
    assert_eq!(
        read.failed(ms(10), NO_LEADER, timed_out, "no majority"),
        local
    );
    let leaderless = read.failed(
        ms(20),
        NO_LEADER,
        Outcome::NotLeader(NO_LEADER),
        "no leader",
    );
    assert_eq!(leaderless, wait(4_500, 0));
    assert_eq!(read.next(ms(2_000), known), local);
    let late = read.failed(ms(4_500), known, Outcome::Unknown, "late");
    assert_eq!(late, failed("no leader"));
}

#[test]
fn peer_errors_are_classified() {
    for (kind, outcome) in [
        (ErrorKind::NoLeader, Outcome::NotExecuted),
        (ErrorKind::Stopping, Outcome::NotExecuted),
        (ErrorKind::Starting, Outcome::Unready),
        (ErrorKind::Overloaded, Outcome::Rejected),
        (ErrorKind::Unrecognized(503), Outcome::Rejected),
        (ErrorKind::Unrecognized(504), Outcome::Unknown),
        (ErrorKind::OutcomeUnknown, Outcome::Unknown),
    ] {
        assert_eq!(Outcome::of_reported(kind), outcome, "{kind:?}");
    }
}

#[test]
fn replies_match_callers_in_any_order() {
    let mut pending = Pending::default();
    let [_, second, _] = ["a", "b", "c"].map(|caller| pending.sent(caller));
    assert_eq!(pending.replied(second), Some("b"));
    assert_eq!(pending.replied(second), None);
    assert_eq!(Vec::from_iter(pending.ended()), ["a", "c"]);
}
