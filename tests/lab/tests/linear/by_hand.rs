//! Example histories for the linearizability checker.
//!
//! All operations use the key `x`.

use raftwerk_lab::linear::{
    Action, Expect, Limit, NotLinearizable, Observation, Operation, Outcome, Payload, Response,
    Verdict, check,
};

/// A client's ID.
#[derive(Clone, Copy)]
pub struct Client(pub u64);

/// When the client sent its request, in microseconds.
#[derive(Clone, Copy)]
pub struct CalledAt(pub u64);

/// When the client received the response, in microseconds.
#[derive(Clone, Copy)]
pub struct ReturnedAt(pub u64);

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
pub fn operation(
    Client(client): Client,
    action: Action,
    CalledAt(called): CalledAt,
    outcome: Outcome,
) -> Operation {
    Operation {
        client,
        key: bytes("x"),
        action,
        called,
        outcome,
    }
}

/// A completed operation whose response does not show the key.
pub fn completed(
    client: Client,
    action: Action,
    called: CalledAt,
    ReturnedAt(at): ReturnedAt,
) -> Operation {
    let response = Response {
        succeeded: true,
        observed: Observation::Unknown,
        revision: None,
    };
    operation(client, action, called, Outcome::Completed { at, response })
}

/// A compare-and-set whose comparison failed.
pub fn failed_cas(
    client: Client,
    action: Action,
    called: CalledAt,
    ReturnedAt(at): ReturnedAt,
) -> Operation {
    let response = Response {
        succeeded: false,
        observed: Observation::Unknown,
        revision: None,
    };
    operation(client, action, called, Outcome::Completed { at, response })
}

/// A completed read that returned `value`.
pub fn read(
    client: Client,
    value: Option<&str>,
    called: CalledAt,
    ReturnedAt(at): ReturnedAt,
) -> Operation {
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
pub fn unknown(client: Client, action: Action, called: CalledAt) -> Operation {
    operation(client, action, called, Outcome::Unknown)
}

/// The index in the history of the operation that cannot be linearized.
pub fn violating_index(history: &[Operation]) -> usize {
    violation_in(history).operation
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
    assert!(is_linearizable(&[unknown(
        Client(1),
        put("1"),
        CalledAt(5)
    )]));
    assert!(is_linearizable(&[unknown(
        Client(1),
        Action::Get,
        CalledAt(5)
    )]));
}

/// Client 2 reads 1 (from time 25 to 30), although the write of 2 completed at time 20.
#[test]
fn stale_read_is_rejected() {
    let history = [
        completed(Client(1), put("1"), CalledAt(0), ReturnedAt(10)),
        completed(Client(1), put("2"), CalledAt(12), ReturnedAt(20)),
        read(Client(2), Some("1"), CalledAt(25), ReturnedAt(30)),
        read(Client(2), Some("2"), CalledAt(31), ReturnedAt(35)),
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
        completed(Client(1), put("1"), CalledAt(0), ReturnedAt(10)),
        completed(Client(1), put("2"), CalledAt(20), ReturnedAt(90)),
        read(Client(2), Some("2"), CalledAt(30), ReturnedAt(40)),
        read(Client(3), Some("1"), CalledAt(50), ReturnedAt(60)),
    ];
    assert_eq!(violating_index(&history), 3);
}

#[test]
fn lost_write_is_rejected() {
    assert_eq!(
        violating_index(&[
            completed(Client(1), put("1"), CalledAt(0), ReturnedAt(10)),
            read(Client(2), None, CalledAt(11), ReturnedAt(12))
        ]),
        1
    );
}

#[test]
fn read_of_unwritten_value_is_rejected() {
    let history = [
        completed(Client(1), put("1"), CalledAt(0), ReturnedAt(10)),
        read(Client(2), Some("7"), CalledAt(11), ReturnedAt(12)),
    ];
    assert_eq!(violating_index(&history), 1);
    // A write that began only afterwards cannot explain it either.
    let history = [
        read(Client(2), Some("7"), CalledAt(11), ReturnedAt(12)),
        completed(Client(1), put("7"), CalledAt(13), ReturnedAt(20)),
    ];
    assert_eq!(violating_index(&history), 0);
}

/// A write without a response is called at time 0, and first seen by the read from time 50 to 60.
#[test]
fn an_unknown_write_may_appear_later() {
    let history = [
        unknown(Client(1), put("1"), CalledAt(0)),
        read(Client(2), None, CalledAt(10), ReturnedAt(20)),
        read(Client(2), None, CalledAt(30), ReturnedAt(40)),
        read(Client(2), Some("1"), CalledAt(50), ReturnedAt(60)),
    ];
    assert!(is_linearizable(&history));
    // But not before it is called, and not twice.
    let early = [
        read(Client(2), Some("1"), CalledAt(0), ReturnedAt(10)),
        unknown(Client(1), put("1"), CalledAt(11)),
    ];
    assert_eq!(violating_index(&early), 0);
    let twice = [
        unknown(Client(1), put("1"), CalledAt(0)),
        read(Client(2), Some("1"), CalledAt(10), ReturnedAt(20)),
        completed(Client(3), Action::Delete, CalledAt(21), ReturnedAt(22)),
        read(Client(2), Some("1"), CalledAt(30), ReturnedAt(40)),
    ];
    assert_eq!(violating_index(&twice), 3);
}

#[test]
fn an_unknown_write_may_never_appear() {
    let history = [
        unknown(Client(1), put("1"), CalledAt(0)),
        read(Client(2), None, CalledAt(10), ReturnedAt(20)),
        completed(Client(2), put("2"), CalledAt(21), ReturnedAt(25)),
        read(Client(2), Some("2"), CalledAt(30), ReturnedAt(40)),
    ];
    assert!(is_linearizable(&history));
}

#[test]
fn unknown_write_may_explain_an_overlapping_read() {
    assert!(is_linearizable(&[
        read(Client(2), Some("1"), CalledAt(0), ReturnedAt(10)),
        unknown(Client(1), put("1"), CalledAt(10))
    ]));
}

/// Reads may see 2 and then 1, but not 2 again. The violation is the operation at index 4.
#[test]
fn unknown_writes_apply_in_any_order_but_once() {
    let mut history = vec![
        unknown(Client(1), put("1"), CalledAt(0)),
        unknown(Client(2), put("2"), CalledAt(1)),
        read(Client(3), Some("2"), CalledAt(10), ReturnedAt(11)),
        read(Client(3), Some("1"), CalledAt(12), ReturnedAt(13)),
    ];
    assert!(is_linearizable(&history));
    history.push(read(Client(3), Some("2"), CalledAt(14), ReturnedAt(15)));
    assert_eq!(violating_index(&history), 4);
}

#[test]
fn a_definite_failure_has_no_effect() {
    let history = [
        operation(Client(1), put("1"), CalledAt(0), Outcome::Failed),
        read(Client(2), Some("1"), CalledAt(10), ReturnedAt(20)),
    ];
    assert_eq!(violating_index(&history), 1);
    let history = [
        operation(Client(1), put("1"), CalledAt(0), Outcome::Failed),
        read(Client(2), None, CalledAt(10), ReturnedAt(20)),
    ];
    assert!(is_linearizable(&history));
}

/// Two clients concurrently try to replace the value 0.
#[test]
fn only_one_racing_cas_succeeds() {
    let race = |second: Operation| {
        [
            completed(Client(1), put("0"), CalledAt(0), ReturnedAt(5)),
            completed(Client(1), cas(Some("0"), "1"), CalledAt(10), ReturnedAt(30)),
            second,
        ]
    };
    let loses = race(failed_cas(
        Client(2),
        cas(Some("0"), "2"),
        CalledAt(10),
        ReturnedAt(20),
    ));
    assert!(is_linearizable(&loses));
    let wins_too = race(completed(
        Client(2),
        cas(Some("0"), "2"),
        CalledAt(10),
        ReturnedAt(20),
    ));
    // The value 0 was written only once, so only one of the two comparisons can succeed.
    assert_eq!(violating_index(&wins_too), 2);
    let fails_without_race = [
        completed(Client(1), put("0"), CalledAt(0), ReturnedAt(5)),
        failed_cas(Client(2), cas(Some("0"), "2"), CalledAt(10), ReturnedAt(20)),
    ];
    assert_eq!(violating_index(&fails_without_race), 1);
}

#[test]
fn an_unknown_comparison_may_explain_a_lost_race() {
    let history = [
        completed(Client(1), put("0"), CalledAt(0), ReturnedAt(5)),
        unknown(Client(1), cas(Some("0"), "1"), CalledAt(6)),
        failed_cas(Client(2), cas(Some("0"), "2"), CalledAt(10), ReturnedAt(20)),
        read(Client(3), Some("1"), CalledAt(30), ReturnedAt(40)),
    ];
    assert!(is_linearizable(&history));
    // It can only happen while the key has the expected value.
    let history = [
        completed(Client(1), put("0"), CalledAt(0), ReturnedAt(5)),
        completed(Client(3), put("9"), CalledAt(6), ReturnedAt(7)),
        unknown(Client(1), cas(Some("0"), "1"), CalledAt(8)),
        read(Client(3), Some("1"), CalledAt(30), ReturnedAt(40)),
    ];
    assert_eq!(violating_index(&history), 3);
}

/// A read after a completed delete must find no key.
#[test]
fn a_delete_is_visible() {
    let history = [
        completed(Client(1), put("1"), CalledAt(0), ReturnedAt(5)),
        completed(Client(1), Action::Delete, CalledAt(6), ReturnedAt(10)),
        read(Client(2), None, CalledAt(11), ReturnedAt(12)),
        completed(Client(1), cas(None, "2"), CalledAt(13), ReturnedAt(14)),
        read(Client(2), Some("2"), CalledAt(15), ReturnedAt(16)),
    ];
    assert!(is_linearizable(&history));
    let mut resurrected = history.to_vec();
    resurrected[2] = read(Client(2), Some("1"), CalledAt(11), ReturnedAt(12));
    assert_eq!(violating_index(&resurrected), 2);
}

#[test]
fn call_and_response_at_the_same_time_are_concurrent() {
    let tied = [
        completed(Client(1), put("1"), CalledAt(0), ReturnedAt(10)),
        completed(Client(1), put("2"), CalledAt(10), ReturnedAt(20)),
        read(Client(2), Some("1"), CalledAt(20), ReturnedAt(20)),
    ];
    assert!(is_linearizable(&tied));
    // Even a read after both puts may return 1. They overlap at time 10, so put 1 may come last.
    let mut late_read = tied.to_vec();
    late_read[2] = read(Client(2), Some("1"), CalledAt(21), ReturnedAt(21));
    assert!(is_linearizable(&late_read));
    // If put 2 is called one microsecond later, it must come last, and the read is stale.
    late_read[1] = completed(Client(1), put("2"), CalledAt(11), ReturnedAt(20));
    assert_eq!(violating_index(&late_read), 2);
}

#[test]
fn everything_in_one_microsecond_is_concurrent() {
    let history = [
        read(Client(1), Some("3"), CalledAt(7), ReturnedAt(7)),
        completed(Client(2), put("2"), CalledAt(7), ReturnedAt(7)),
        read(Client(3), Some("2"), CalledAt(7), ReturnedAt(7)),
        completed(Client(4), put("3"), CalledAt(7), ReturnedAt(7)),
        read(Client(5), None, CalledAt(7), ReturnedAt(7)),
    ];
    assert!(is_linearizable(&history));
}

#[test]
fn keys_are_checked_independently() {
    let mut other = read(Client(2), Some("7"), CalledAt(3), ReturnedAt(4));
    other.key = bytes("y");
    let history = [
        completed(Client(1), put("1"), CalledAt(0), ReturnedAt(5)),
        other,
        read(Client(1), Some("1"), CalledAt(6), ReturnedAt(7)),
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
        completed(
            Client(client),
            cas(Some(from), to),
            CalledAt(10),
            ReturnedAt(100),
        )
    };
    let mut history = vec![completed(Client(30), put("0"), CalledAt(0), ReturnedAt(5))];
    history.extend((0..16).map(toggle));
    history.push(read(Client(31), Some("2"), CalledAt(200), ReturnedAt(201)));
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
