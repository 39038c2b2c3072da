//! Example histories for the linearizability checker.
//!
//! The helpers take a client ID and an action, followed by the call time and the response time in
//! microseconds. All operations use the key `x`.

use raftwerk_lab::linear::{
    Action, Expect, Limit, NotLinearizable, Observation, Operation, Outcome, Payload, Response,
    Verdict, check,
};

pub fn bytes(text: &str) -> Payload {
    text.as_bytes().into()
}

pub fn put(value: &str) -> Action {
    Action::Put(bytes(value))
}

pub fn cas(expect: Option<&str>, value: &str) -> Action {
    Action::CompareAndSet {
        expect: expect.map_or(Expect::Absent, |value| Expect::Value(bytes(value))),
        value: Some(bytes(value)),
    }
}

/// An operation on the key `x`, called at time `called`.
pub fn operation(client: u64, action: Action, called: u64, outcome: Outcome) -> Operation {
    Operation {
        client,
        key: bytes("x"),
        action,
        called,
        outcome,
    }
}

/// A completed operation whose response does not show the key.
pub fn completed(client: u64, action: Action, called: u64, at: u64) -> Operation {
    let response = Response {
        succeeded: true,
        observed: Observation::Unknown,
        revision: None,
    };
    operation(client, action, called, Outcome::Completed { at, response })
}

/// A compare-and-set whose comparison failed.
pub fn failed_cas(client: u64, action: Action, called: u64, at: u64) -> Operation {
    let response = Response {
        succeeded: false,
        observed: Observation::Unknown,
        revision: None,
    };
    operation(client, action, called, Outcome::Completed { at, response })
}

/// A completed read that returned `value`.
pub fn read(client: u64, value: Option<&str>, called: u64, at: u64) -> Operation {
    let response = Response {
        succeeded: true,
        observed: Observation::value(value.map(str::as_bytes)),
        revision: None,
    };
    operation(
        client,
        Action::Get,
        called,
        Outcome::Completed { at, response },
    )
}

/// An operation that never got a response.
pub fn unknown(client: u64, action: Action, called: u64) -> Operation {
    operation(client, action, called, Outcome::Unknown)
}

pub fn is_linearizable(history: &[Operation]) -> bool {
    check(history, Limit::default()) == Verdict::Linearizable
}

/// Returns the history's violation, and panics if there is none.
pub fn violation_in(history: &[Operation]) -> NotLinearizable {
    match check(history, Limit::default()) {
        Verdict::NotLinearizable(violation) => violation,
        other => panic!("expected a violation: {other:?}"),
    }
}

#[test]
fn an_empty_history_is_linearizable() {
    assert!(is_linearizable(&[]));
}

#[test]
fn one_pending_operation_is_linearizable() {
    assert!(is_linearizable(&[unknown(1, put("1"), 5)]));
    assert!(is_linearizable(&[unknown(1, Action::Get, 5)]));
}

/// Client 2 reads 1 (from time 25 to 30), although the write of 2 completed at time 20.
#[test]
fn stale_read_is_rejected() {
    let history = [
        completed(1, put("1"), 0, 10),
        completed(1, put("2"), 12, 20),
        read(2, Some("1"), 25, 30),
        read(2, Some("2"), 31, 35),
    ];
    let found = violation_in(&history);
    assert_eq!(found.operation, 2);
    assert_eq!(
        found.to_string(),
        "C2's get x (0.025 ms to 0.030 ms) read 1. But the longest order that explains the other \
         responses leaves x at 2 (version 2, created at revision 2 or later, changed at \
         revision 3 or later), and the store at revision 3 or later."
    );
}

/// The write of 2 spans both reads. Once the first has seen it, the second may not return 1.
#[test]
fn reads_must_not_go_back_in_time() {
    let history = [
        completed(1, put("1"), 0, 10),
        completed(1, put("2"), 20, 90),
        read(2, Some("2"), 30, 40),
        read(3, Some("1"), 50, 60),
    ];
    assert_eq!(violation_in(&history).operation, 3);
}

#[test]
fn lost_write_is_rejected() {
    assert_eq!(
        violation_in(&[completed(1, put("1"), 0, 10), read(2, None, 11, 12)]).operation,
        1
    );
}

#[test]
fn read_of_unwritten_value_is_rejected() {
    let history = [completed(1, put("1"), 0, 10), read(2, Some("7"), 11, 12)];
    assert_eq!(violation_in(&history).operation, 1);
    // A write that began only afterwards cannot explain it either.
    let history = [read(2, Some("7"), 11, 12), completed(1, put("7"), 13, 20)];
    assert_eq!(violation_in(&history).operation, 0);
}

/// A write without a response is called at time 0, and first seen by the read from time 50 to 60.
#[test]
fn an_unknown_write_may_appear_later() {
    let history = [
        unknown(1, put("1"), 0),
        read(2, None, 10, 20),
        read(2, None, 30, 40),
        read(2, Some("1"), 50, 60),
    ];
    assert!(is_linearizable(&history));
    // But not before it is called, and not twice.
    let early = [read(2, Some("1"), 0, 10), unknown(1, put("1"), 11)];
    assert_eq!(violation_in(&early).operation, 0);
    let twice = [
        unknown(1, put("1"), 0),
        read(2, Some("1"), 10, 20),
        completed(3, Action::Delete, 21, 22),
        read(2, Some("1"), 30, 40),
    ];
    assert_eq!(violation_in(&twice).operation, 3);
}

#[test]
fn an_unknown_write_may_never_appear() {
    let history = [
        unknown(1, put("1"), 0),
        read(2, None, 10, 20),
        completed(2, put("2"), 21, 25),
        read(2, Some("2"), 30, 40),
    ];
    assert!(is_linearizable(&history));
}

#[test]
fn unknown_write_may_explain_an_overlapping_read() {
    assert!(is_linearizable(&[
        read(2, Some("1"), 0, 10),
        unknown(1, put("1"), 10)
    ]));
}

/// Reads may see 2 and then 1, but not 2 again. The violation is the operation at index 4.
#[test]
fn unknown_writes_apply_in_any_order_but_once() {
    let mut history = vec![
        unknown(1, put("1"), 0),
        unknown(2, put("2"), 1),
        read(3, Some("2"), 10, 11),
        read(3, Some("1"), 12, 13),
    ];
    assert!(is_linearizable(&history));
    history.push(read(3, Some("2"), 14, 15));
    assert_eq!(violation_in(&history).operation, 4);
}

#[test]
fn a_definite_failure_has_no_effect() {
    let history = [
        operation(1, put("1"), 0, Outcome::Failed),
        read(2, Some("1"), 10, 20),
    ];
    assert_eq!(violation_in(&history).operation, 1);
    let history = [
        operation(1, put("1"), 0, Outcome::Failed),
        read(2, None, 10, 20),
    ];
    assert!(is_linearizable(&history));
}

/// Two clients concurrently try to replace the value 0. The last two numbers of an operation are
/// its call and response times.
#[test]
fn only_one_racing_cas_succeeds() {
    let race = |second: Operation| {
        [
            completed(1, put("0"), 0, 5),
            completed(1, cas(Some("0"), "1"), 10, 30),
            second,
        ]
    };
    let loses = race(failed_cas(2, cas(Some("0"), "2"), 10, 20));
    assert!(is_linearizable(&loses));
    let wins_too = race(completed(2, cas(Some("0"), "2"), 10, 20));
    // The value 0 was written only once, so only one of the two comparisons can succeed.
    assert_eq!(violation_in(&wins_too).operation, 2);
    let fails_without_race = [
        completed(1, put("0"), 0, 5),
        failed_cas(2, cas(Some("0"), "2"), 10, 20),
    ];
    assert_eq!(violation_in(&fails_without_race).operation, 1);
}

#[test]
fn an_unknown_comparison_may_explain_a_lost_race() {
    let history = [
        completed(1, put("0"), 0, 5),
        unknown(1, cas(Some("0"), "1"), 6),
        failed_cas(2, cas(Some("0"), "2"), 10, 20),
        read(3, Some("1"), 30, 40),
    ];
    assert!(is_linearizable(&history));
    // It can only happen while the key has the expected value.
    let history = [
        completed(1, put("0"), 0, 5),
        completed(3, put("9"), 6, 7),
        unknown(1, cas(Some("0"), "1"), 8),
        read(3, Some("1"), 30, 40),
    ];
    assert_eq!(violation_in(&history).operation, 3);
}

/// A read after a completed delete must find no key. The last two numbers of an operation are its
/// call and response times.
#[test]
fn a_delete_is_visible() {
    let history = [
        completed(1, put("1"), 0, 5),
        completed(1, Action::Delete, 6, 10),
        read(2, None, 11, 12),
        completed(1, cas(None, "2"), 13, 14),
        read(2, Some("2"), 15, 16),
    ];
    assert!(is_linearizable(&history));
    let mut resurrected = history.to_vec();
    resurrected[2] = read(2, Some("1"), 11, 12);
    assert_eq!(violation_in(&resurrected).operation, 2);
}

#[test]
fn call_and_response_at_the_same_time_are_concurrent() {
    let tied = [
        completed(1, put("1"), 0, 10),
        completed(1, put("2"), 10, 20),
        read(2, Some("1"), 20, 20),
    ];
    assert!(is_linearizable(&tied));
    let mut after = tied.to_vec();
    after[2] = read(2, Some("1"), 21, 21);
    // The first write may be linearized second, in the microsecond that both share.
    assert!(is_linearizable(&after));
    after[1] = completed(1, put("2"), 11, 20);
    assert_eq!(violation_in(&after).operation, 2);
}

#[test]
fn everything_in_one_microsecond_is_concurrent() {
    let history = [
        read(1, Some("3"), 7, 7),
        completed(2, put("2"), 7, 7),
        read(3, Some("2"), 7, 7),
        completed(4, put("3"), 7, 7),
        read(5, None, 7, 7),
    ];
    assert!(is_linearizable(&history));
}

#[test]
fn keys_are_checked_independently() {
    let mut other = read(2, Some("7"), 3, 4);
    other.key = bytes("y");
    let history = [
        completed(1, put("1"), 0, 5),
        other,
        read(1, Some("1"), 6, 7),
    ];
    let found = violation_in(&history);
    assert_eq!((found.operation, &*found.key), (1, b"y".as_slice()));
    assert!(is_linearizable(&[history[0].clone(), history[2].clone()]));
}

#[test]
fn a_search_over_its_limit_is_inconclusive() {
    // Sixteen concurrent comparisons toggle the key, and a read returns a value that was never written. The
    // search must try every subset of the comparisons.
    let toggle = |client: u64| {
        let (from, to) = if client < 8 { ("0", "1") } else { ("1", "0") };
        completed(client, cas(Some(from), to), 10, 100)
    };
    let mut history = vec![completed(30, put("0"), 0, 5)];
    history.extend((0..16).map(toggle));
    history.push(read(31, Some("2"), 200, 201));
    let limit = Limit {
        states: 500,
        bytes: 1 << 20,
    };
    match check(&history, limit) {
        Verdict::GaveUp { key, states } => {
            assert_eq!(&*key, b"x");
            assert!(states <= 500);
        }
        other => panic!("expected the search to give up: {other:?}"),
    }
    match check(&history, Limit::default()) {
        Verdict::NotLinearizable(found) => assert_eq!(found.operation, 17),
        other => panic!("expected a violation: {other:?}"),
    }
}
