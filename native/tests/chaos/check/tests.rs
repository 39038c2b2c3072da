//! Tests that the checker accepts a valid history and detects each kind of violation.

use super::*;
use Action::{Delete, Get, Put, PutIf};
use Reply::Changed;
use std::sync::LazyLock;
use std::time::Duration;

fn at(second: u64) -> Instant {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    *START + Duration::from_secs(second)
}

/// An operation on key 0 whose outcome is unknown.
fn unknown(sent: u64, action: Action) -> Operation {
    Operation {
        key: 0,
        action,
        sent: at(sent),
        outcome: Outcome::Unknown,
    }
}

/// An operation that completes one second after it is sent.
fn answered(sent: u64, action: Action, response: Reply) -> Operation {
    let mut op = unknown(sent, action);
    op.outcome = Outcome::Completed(at(sent + 1), response);
    op
}

fn observed(store: Option<u64>, key: u64, value: Option<u64>) -> Reply {
    let key = Some(key);
    Reply::Unchanged { store, key, value }
}

fn put_if(revision: u64, value: u64) -> Action {
    PutIf { revision, value }
}

/// A valid history of revisions 2 to 5: two acknowledged writes, then a write and a delete with
/// unknown outcomes. The watch delivers them late.
fn valid_history() -> (Vec<Event>, Vec<Operation>) {
    let event = |(revision, value)| {
        let key = 0;
        let at = at(100);
        let change = Change {
            revision,
            key,
            value,
        };
        Event { change, at }
    };
    let events = (2..).zip([Some(7), Some(8), Some(9), None]).map(event);
    let operations = vec![
        answered(10, Put(7), Changed(2)),
        answered(20, put_if(2, 8), Changed(3)),
        unknown(30, Put(9)),
        unknown(50, Delete),
    ];
    (events.collect(), operations)
}

fn check_with(more: &[Operation]) -> Result<(), String> {
    let (events, operations) = valid_history();
    check(&events, &[&operations, more].concat())
}

#[track_caller]
fn assert_violation(verdict: Result<(), String>, expected: &str) {
    let message = verdict.unwrap_err();
    assert!(message.contains(expected), "{message}");
}

#[test]
fn an_unknown_write_may_happen_late_or_never() {
    let more = [
        answered(5, Delete, observed(Some(1), 0, None)),
        answered(20, Get, observed(None, 2, Some(7))),
        answered(20, Get, observed(Some(3), 3, Some(8))),
        unknown(25, Put(1)),
        answered(40, put_if(2, 2), observed(None, 3, None)),
        answered(60, Get, observed(None, 4, Some(9))),
        unknown(200, Delete),
        answered(200, Get, observed(None, 0, None)),
    ];
    assert_eq!(check_with(&more), Ok(()));
}

#[test]
fn detects_stale_or_fabricated_responses() {
    for invalid in [
        answered(25, Get, observed(None, 2, Some(7))),
        answered(25, Get, observed(Some(2), 3, Some(8))),
        answered(25, Get, observed(None, 3, Some(7))),
        answered(25, Get, observed(Some(6), 0, None)),
        answered(25, put_if(3, 1), observed(None, 3, None)),
        answered(25, Delete, observed(Some(3), 3, None)),
        // Only the watch has observed the delete.
        answered(200, Get, observed(None, 4, Some(9))),
    ] {
        assert_violation(check_with(&[invalid]), "fits no revision");
    }
}

#[test]
fn detects_non_monotonic_and_future_reads() {
    let new = |sent| answered(sent, Get, observed(None, 4, Some(9)));
    let old = answered(45, Get, observed(None, 3, Some(8)));
    assert_violation(check_with(&[new(40), old]), "fits no revision");
    assert_violation(check_with(&[new(25)]), "was sent after 4");
}

#[test]
fn detects_lost_writes() {
    assert_violation(check_with(&[answered(60, Put(1), Changed(6))]), "is lost");
    assert_violation(check_with(&[answered(20, Put(1), Changed(3))]), "is lost");
}

#[test]
fn detects_writes_that_must_not_have_applied() {
    let changed = |change: fn(&mut Vec<Event>, &mut Vec<Operation>)| {
        let (mut events, mut all) = valid_history();
        change(&mut events, &mut all);
        check(&events, &all)
    };
    let rejected = changed(|_, all| all[2].outcome = Outcome::NotExecuted);
    assert_violation(rejected, "no request has made");
    let twice = changed(|events, _| events[3].change.value = Some(9));
    assert_violation(twice, "no request has made");
    let unconditional = changed(|_, all| all[1].action = put_if(0, 8));
    assert_violation(unconditional, "against its condition");
    let reordered = changed(|_, all| all[0] = answered(25, Put(7), Changed(2)));
    assert_violation(reordered, "was sent after 3");
}

#[test]
fn detects_skipped_or_repeated_watch_events() {
    let (events, operations) = valid_history();
    for invalid in [[events[0], events[2]], [events[0], events[0]]] {
        assert_violation(check(&invalid, &operations), "in place of 3");
    }
}
