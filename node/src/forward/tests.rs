//! The rule, row by row. Times are in milliseconds, and this node is node 1.

use super::*;
use crate::ReadError;
use raftwerk_core::Refusal;
use raftwerk_wire::problem::ErrorKind;

const NOBODY: Leadership = Leadership {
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

type Said = &'static str;

fn retry(executor: Executor, effect: Effect, retry_window: RetryWindow) -> Retry<Said> {
    let policy = Policy {
        executor,
        effect,
        retry_window,
    };
    Retry::new(ms(0), Some(1), policy)
}

fn for_leader(effect: Effect) -> Retry<Said> {
    retry(Executor::Leader, effect, RetryWindow::Short)
}

fn at(node: u64, term: u64, until: u64) -> Step<Said> {
    let until = ms(until);
    Step::At { node, term, until }
}

fn wait(until: u64, term: u64) -> Step<Said> {
    let until = ms(until);
    Step::Wait { until, term }
}

fn failed(why: Said) -> Step<Said> {
    Step::End(End::Failed(why))
}

/// When and how a request ends if every attempt has this outcome after a millisecond.
fn run(mut retry: Retry<Said>, known: Leadership, outcome: Outcome) -> (u64, End<Said>) {
    let mut now = ms(0);
    let mut step = retry.next(now, known);
    loop {
        step = match step {
            Step::Here { until } | Step::At { until, .. } => {
                assert!(now < until, "an attempt without time");
                now = now + Span::millis(1);
                retry.failed(now, known, outcome, "why")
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
fn a_request_goes_to_the_leader_that_the_node_or_else_its_replica_knows() {
    let here = Step::Here { until: ms(5_000) };
    let first = |known| for_leader(Effect::Once).next(ms(0), known);
    assert_eq!(first(led_by(2, 3)), at(2, 3, 4_500));
    assert_eq!(first(led_by(1, 3)), here);
    let mut retry = for_leader(Effect::Once);
    assert_eq!(retry.next(ms(0), NOBODY), here);
    let hint = Outcome::NotLeader(led_by(3, 2));
    assert_eq!(retry.failed(ms(1), NOBODY, hint, ""), at(3, 2, 4_500));
    let hint = Outcome::NotLeader(led_by(2, 3));
    assert_eq!(retry.failed(ms(2), NOBODY, hint, ""), wait(202, 2));
}

#[test]
fn a_node_without_a_replica_forwards_even_to_itself() {
    let new = || Retry::new(ms(0), None, for_leader(Effect::Once).policy);
    assert_eq!(new().next(ms(0), led_by(1, 3)), at(1, 3, 4_500));
    assert_eq!(new().next(ms(0), NOBODY), wait(200, 0));
}

#[test]
fn a_write_is_repeated_only_if_it_was_not_executed() {
    let mut retry = for_leader(Effect::Once);
    retry.next(ms(0), led_by(2, 3));
    let lost = retry.failed(ms(10), led_by(2, 3), Outcome::NotExecuted, "lost");
    assert_eq!(lost, wait(210, 3));
    assert_eq!(retry.next(ms(50), led_by(3, 4)), at(3, 4, 4_500));
    let silent = retry.failed(ms(60), led_by(3, 4), Outcome::Unknown, "silent");
    assert_eq!(silent, failed("silent"));
}

#[test]
fn a_rejection_never_hides_an_earlier_unknown_outcome() {
    let known = led_by(2, 3);
    for (effect, now, then, said) in [
        (Effect::Idempotent, 300, Outcome::Rejected, "silent"),
        (Effect::Idempotent, 300, Outcome::Unready, "silent"),
        (Effect::Idempotent, 4_500, Outcome::NotExecuted, "silent"),
        (
            Effect::Idempotent,
            4_500,
            Outcome::NotLeader(NOBODY),
            "silent",
        ),
        (Effect::None, 300, Outcome::Rejected, "refused"),
    ] {
        let mut retry = for_leader(effect);
        retry.next(ms(0), known);
        let silent = retry.failed(ms(10), known, Outcome::Unknown, "silent");
        assert_eq!(silent, wait(210, 3));
        assert_eq!(retry.next(ms(210), known), at(2, 3, 4_500));
        assert_eq!(retry.failed(ms(now), known, then, "refused"), failed(said));
    }
}

#[test]
fn a_forwarded_request_is_tried_once_and_only_here() {
    let forwarded = || retry(Executor::LeaderHere, Effect::Idempotent, RetryWindow::Short);
    let known = led_by(2, 3);
    let ended = run(forwarded(), known, Outcome::NotLeader(known));
    assert_eq!(ended, (1, End::NotLeader(Some(2))));
    for outcome in [Outcome::NotExecuted, Outcome::Unknown] {
        assert_eq!(run(forwarded(), known, outcome), (1, End::Failed("why")));
    }
}

#[test]
fn each_retry_window_ends() {
    let (leaderless, known) = (Outcome::NotLeader(NOBODY), led_by(2, 3));
    for (retry_window, without_leader, unreachable, unready) in [
        (RetryWindow::Short, 1_000, 4_500, 1),
        (RetryWindow::Election, 7_000, 7_000, 7_000),
        (RetryWindow::WithLeader, 1_000, 7_000, 7_000),
    ] {
        let write = || retry(Executor::Leader, Effect::Once, retry_window);
        let read = || retry(Executor::Here, Effect::None, retry_window);
        let why = End::Failed("why");
        let ended = run(write(), NOBODY, leaderless);
        assert_eq!(ended, (without_leader, End::NoLeader));
        assert_eq!(run(read(), NOBODY, leaderless).0, without_leader);
        for new in [&write as &dyn Fn() -> _, &read] {
            let ended = |outcome| run(new(), known, outcome);
            assert_eq!(ended(Outcome::NotExecuted), (unreachable, why.clone()));
            assert_eq!(ended(Outcome::Unready), (unready, why.clone()));
            assert_eq!(ended(Outcome::Rejected), (1, why.clone()));
        }
        let renewal = retry(Executor::Leader, Effect::None, retry_window);
        assert_eq!(run(renewal, known, Outcome::Unknown), (4_500, why));
    }
}

#[test]
fn a_read_stays_here_and_waits_for_any_leader_even_the_same() {
    let (here, known) = (Step::Here { until: ms(4_500) }, led_by(2, 1));
    let mut read = retry(Executor::Here, Effect::None, RetryWindow::Short);
    assert_eq!(read.next(ms(0), known), here);
    let timed_out = Outcome::of_read(ReadError::Refused(Refusal::TimedOut), false);
    assert_eq!(read.failed(ms(10), NOBODY, timed_out, "no majority"), here);
    let leaderless = read.failed(ms(20), NOBODY, Outcome::NotLeader(NOBODY), "no leader");
    assert_eq!(leaderless, wait(4_500, 0));
    assert_eq!(read.next(ms(2_000), known), here);
    let late = read.failed(ms(4_500), known, Outcome::Unknown, "late");
    assert_eq!(late, failed("no leader"));
}

#[test]
fn the_error_of_another_node_is_read_as_what_it_proves() {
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
fn replies_find_their_callers_in_any_order_and_once() {
    let mut pending = Pending::default();
    let [_, second, _] = ["a", "b", "c"].map(|caller| pending.sent(caller));
    assert_eq!(pending.replied(second), Some("b"));
    assert_eq!(pending.replied(second), None);
    assert_eq!(Vec::from_iter(pending.ended()), ["a", "c"]);
}
