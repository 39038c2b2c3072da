//! Example histories for the linearizability checker.

use raftwerk_lab::linear::{
    Action, Expect, Impossible, Limit, Observation, Operation, Outcome, Payload, Response, Verdict,
    check,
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

pub fn asked(client: u64, action: Action, called: u64, outcome: Outcome) -> Operation {
    Operation {
        client,
        key: bytes("x"),
        action,
        called,
        outcome,
    }
}

/// A completed operation whose response does not show the key.
pub fn done(client: u64, action: Action, called: u64, at: u64) -> Operation {
    let response = Response {
        succeeded: true,
        shown: Observation::Unknown,
        revision: None,
    };
    asked(client, action, called, Outcome::Answered { at, response })
}

pub fn failed_cas(client: u64, action: Action, called: u64, at: u64) -> Operation {
    let response = Response {
        succeeded: false,
        shown: Observation::Unknown,
        revision: None,
    };
    asked(client, action, called, Outcome::Answered { at, response })
}

pub fn read(client: u64, value: Option<&str>, called: u64, at: u64) -> Operation {
    let response = Response {
        succeeded: true,
        shown: Observation::value(value.map(str::as_bytes)),
        revision: None,
    };
    asked(
        client,
        Action::Get,
        called,
        Outcome::Answered { at, response },
    )
}

pub fn unknown(client: u64, action: Action, called: u64) -> Operation {
    asked(client, action, called, Outcome::Unknown)
}

pub fn has_order(history: &[Operation]) -> bool {
    check(history, Limit::default()) == Verdict::Linearizable
}

pub fn contradiction(history: &[Operation]) -> Impossible {
    match check(history, Limit::default()) {
        Verdict::Impossible(impossible) => impossible,
        other => panic!("there is no order: {other:?}"),
    }
}

#[test]
fn an_empty_history_is_linearizable() {
    assert!(has_order(&[]));
}

#[test]
fn one_pending_operation_is_linearizable() {
    assert!(has_order(&[unknown(1, put("1"), 5)]));
    assert!(has_order(&[unknown(1, Action::Get, 5)]));
}

#[test]
fn a_stale_read_contradicts_the_write_before_it() {
    let history = [
        done(1, put("1"), 0, 10),
        done(1, put("2"), 12, 20),
        read(2, Some("1"), 25, 30),
        read(2, Some("2"), 31, 35),
    ];
    let found = contradiction(&history);
    assert_eq!(found.operation, 2);
    assert_eq!(
        found.to_string(),
        "C2's get x (0.025 ms to 0.030 ms) read 1. But the longest order that explains the other \
         responses leaves x at 2 (version 2, created at revision 2 or later, changed at \
         revision 3 or later), and the store at revision 3 or later."
    );
}

#[test]
fn two_reads_that_go_back_contradict_each_other() {
    let history = [
        done(1, put("1"), 0, 10),
        done(1, put("2"), 20, 90),
        read(2, Some("2"), 30, 40),
        read(3, Some("1"), 50, 60),
    ];
    assert_eq!(contradiction(&history).operation, 3);
}

#[test]
fn a_lost_write_is_missed_by_the_read_after_it() {
    assert_eq!(
        contradiction(&[done(1, put("1"), 0, 10), read(2, None, 11, 12)]).operation,
        1
    );
}

#[test]
fn a_phantom_was_never_written() {
    let history = [done(1, put("1"), 0, 10), read(2, Some("7"), 11, 12)];
    assert_eq!(contradiction(&history).operation, 1);
    // A write that began only afterwards cannot explain it either.
    let history = [read(2, Some("7"), 11, 12), done(1, put("7"), 13, 20)];
    assert_eq!(contradiction(&history).operation, 0);
}

#[test]
fn an_unknown_write_may_appear_later() {
    let history = [
        unknown(1, put("1"), 0),
        read(2, None, 10, 20),
        read(2, None, 30, 40),
        read(2, Some("1"), 50, 60),
    ];
    assert!(has_order(&history));
    // But not before it is called, and not twice.
    let early = [read(2, Some("1"), 0, 10), unknown(1, put("1"), 11)];
    assert_eq!(contradiction(&early).operation, 0);
    let twice = [
        unknown(1, put("1"), 0),
        read(2, Some("1"), 10, 20),
        done(3, Action::Delete, 21, 22),
        read(2, Some("1"), 30, 40),
    ];
    assert_eq!(contradiction(&twice).operation, 3);
}

#[test]
fn an_unknown_write_may_never_appear() {
    let history = [
        unknown(1, put("1"), 0),
        read(2, None, 10, 20),
        done(2, put("2"), 21, 25),
        read(2, Some("2"), 30, 40),
    ];
    assert!(has_order(&history));
}

#[test]
fn an_unknown_write_may_explain_an_operation_that_began_before_it() {
    assert!(has_order(&[
        read(2, Some("1"), 0, 10),
        unknown(1, put("1"), 10)
    ]));
}

#[test]
fn two_unknown_writes_may_appear_in_either_order_but_each_only_once() {
    let mut history = vec![
        unknown(1, put("1"), 0),
        unknown(2, put("2"), 1),
        read(3, Some("2"), 10, 11),
        read(3, Some("1"), 12, 13),
    ];
    assert!(has_order(&history));
    history.push(read(3, Some("2"), 14, 15));
    assert_eq!(contradiction(&history).operation, 4);
}

#[test]
fn a_definite_failure_has_no_effect() {
    let history = [
        asked(1, put("1"), 0, Outcome::Failed),
        read(2, Some("1"), 10, 20),
    ];
    assert_eq!(contradiction(&history).operation, 1);
    let history = [
        asked(1, put("1"), 0, Outcome::Failed),
        read(2, None, 10, 20),
    ];
    assert!(has_order(&history));
}

#[test]
fn of_two_racing_comparisons_one_wins() {
    let race = |second: Operation| {
        [
            done(1, put("0"), 0, 5),
            done(1, cas(Some("0"), "1"), 10, 30),
            second,
        ]
    };
    let loses = race(failed_cas(2, cas(Some("0"), "2"), 10, 20));
    assert!(has_order(&loses));
    let wins_too = race(done(2, cas(Some("0"), "2"), 10, 20));
    // The value 0 was written only once, so only one of the two comparisons can succeed.
    assert_eq!(contradiction(&wins_too).operation, 2);
    let loses_against_nobody = [
        done(1, put("0"), 0, 5),
        failed_cas(2, cas(Some("0"), "2"), 10, 20),
    ];
    assert_eq!(contradiction(&loses_against_nobody).operation, 1);
}

#[test]
fn an_unknown_comparison_may_explain_a_lost_race() {
    let history = [
        done(1, put("0"), 0, 5),
        unknown(1, cas(Some("0"), "1"), 6),
        failed_cas(2, cas(Some("0"), "2"), 10, 20),
        read(3, Some("1"), 30, 40),
    ];
    assert!(has_order(&history));
    // It can only happen while the key has the expected value.
    let history = [
        done(1, put("0"), 0, 5),
        done(3, put("9"), 6, 7),
        unknown(1, cas(Some("0"), "1"), 8),
        read(3, Some("1"), 30, 40),
    ];
    assert_eq!(contradiction(&history).operation, 3);
}

#[test]
fn a_delete_is_visible() {
    let history = [
        done(1, put("1"), 0, 5),
        done(1, Action::Delete, 6, 10),
        read(2, None, 11, 12),
        done(1, cas(None, "2"), 13, 14),
        read(2, Some("2"), 15, 16),
    ];
    assert!(has_order(&history));
    let mut ghost = history.to_vec();
    ghost[2] = read(2, Some("1"), 11, 12);
    assert_eq!(contradiction(&ghost).operation, 2);
}

#[test]
fn a_call_in_the_same_microsecond_as_a_response_is_concurrent() {
    let tied = [
        done(1, put("1"), 0, 10),
        done(1, put("2"), 10, 20),
        read(2, Some("1"), 20, 20),
    ];
    assert!(has_order(&tied));
    let mut after = tied.to_vec();
    after[2] = read(2, Some("1"), 21, 21);
    // The first write may as well have come second, in the microsecond they share.
    assert!(has_order(&after));
    after[1] = done(1, put("2"), 11, 20);
    assert_eq!(contradiction(&after).operation, 2);
}

#[test]
fn everything_in_one_microsecond_is_concurrent() {
    let history = [
        read(1, Some("3"), 7, 7),
        done(2, put("2"), 7, 7),
        read(3, Some("2"), 7, 7),
        done(4, put("3"), 7, 7),
        read(5, None, 7, 7),
    ];
    assert!(has_order(&history));
}

#[test]
fn keys_are_checked_independently() {
    let mut other = read(2, Some("7"), 3, 4);
    other.key = bytes("y");
    let history = [done(1, put("1"), 0, 5), other, read(1, Some("1"), 6, 7)];
    let found = contradiction(&history);
    assert_eq!((found.operation, &*found.key), (1, b"y".as_slice()));
    assert!(has_order(&[history[0].clone(), history[2].clone()]));
}

#[test]
fn a_search_over_its_limit_is_inconclusive() {
    // Sixteen concurrent comparisons toggle the key, and a read returns a value that was never written. The
    // search must try every subset of the comparisons.
    let turn = |at: u64| {
        let (from, to) = if at < 8 { ("0", "1") } else { ("1", "0") };
        done(at, cas(Some(from), to), 10, 100)
    };
    let mut history = vec![done(30, put("0"), 0, 5)];
    history.extend((0..16).map(turn));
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
        other => panic!("too hard for so few states: {other:?}"),
    }
    match check(&history, Limit::default()) {
        Verdict::Impossible(found) => assert_eq!(found.operation, 17),
        other => panic!("not too hard for so many: {other:?}"),
    }
}
