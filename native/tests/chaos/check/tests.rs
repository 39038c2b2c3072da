//! The check accepts a history that is right, and names what is wrong in each of its variants.

use super::*;
use Action::{Delete, Get, Put, PutIf};
use Answer::Changed;
use std::sync::LazyLock;
use std::time::Duration;

fn at(second: u64) -> Instant {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    *START + Duration::from_secs(second)
}

/// A request about key 0 whose outcome is unknown.
fn unknown(sent: u64, action: Action) -> Operation {
    Operation {
        key: 0,
        action,
        sent: at(sent),
        outcome: Outcome::Unknown,
    }
}

/// One that is answered a second later.
fn answered(sent: u64, action: Action, answer: Answer) -> Operation {
    let mut one = unknown(sent, action);
    one.outcome = Outcome::Answered(at(sent + 1), answer);
    one
}

fn saw(store: Option<u64>, key: u64, value: Option<u64>) -> Answer {
    let key = Some(key);
    Answer::Unchanged { store, key, value }
}

fn put_if(revision: u64, value: u64) -> Action {
    PutIf { revision, value }
}

/// Revisions 2 to 5, which the watch delivers late: two writes, one of unknown outcome, and a deletion.
fn right() -> (Vec<Event>, Vec<Operation>) {
    let event = |(revision, value)| {
        let (key, at) = (0, at(100));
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

fn with(more: &[Operation]) -> Result<(), String> {
    let (events, operations) = right();
    check(&events, &[&operations, more].concat())
}

#[track_caller]
fn fails(verdict: Result<(), String>, words: &str) {
    let why = verdict.unwrap_err();
    assert!(why.contains(words), "{why}");
}

#[test]
fn an_unknown_write_may_happen_late_or_never() {
    let more = [
        answered(5, Delete, saw(Some(1), 0, None)),
        answered(20, Get, saw(None, 2, Some(7))),
        answered(20, Get, saw(Some(3), 3, Some(8))),
        unknown(25, Put(1)),
        answered(40, put_if(2, 2), saw(None, 3, None)),
        answered(60, Get, saw(None, 4, Some(9))),
        unknown(200, Delete),
        answered(200, Get, saw(None, 0, None)),
    ];
    assert_eq!(with(&more), Ok(()));
}

#[test]
fn an_answer_that_is_stale_or_invented_is_found() {
    for wrong in [
        answered(25, Get, saw(None, 2, Some(7))),
        answered(25, Get, saw(Some(2), 3, Some(8))),
        answered(25, Get, saw(None, 3, Some(7))),
        answered(25, Get, saw(Some(6), 0, None)),
        answered(25, put_if(3, 1), saw(None, 3, None)),
        answered(25, Delete, saw(Some(3), 3, None)),
        // Only the watch has shown the deletion.
        answered(200, Get, saw(None, 4, Some(9))),
    ] {
        fails(with(&[wrong]), "fits no revision");
    }
}

#[test]
fn reads_neither_go_back_nor_see_the_future() {
    let new = |sent| answered(sent, Get, saw(None, 4, Some(9)));
    let old = answered(45, Get, saw(None, 3, Some(8)));
    fails(with(&[new(40), old]), "fits no revision");
    fails(with(&[new(25)]), "was sent after 4");
}

#[test]
fn a_lost_write_is_found() {
    fails(with(&[answered(60, Put(1), Changed(6))]), "is lost");
    fails(with(&[answered(20, Put(1), Changed(3))]), "is lost");
}

#[test]
fn a_write_that_must_not_have_happened_is_found() {
    let changed = |change: fn(&mut Vec<Event>, &mut Vec<Operation>)| {
        let (mut events, mut all) = right();
        change(&mut events, &mut all);
        check(&events, &all)
    };
    let refused = changed(|_, all| all[2].outcome = Outcome::Refused);
    fails(refused, "no request has made");
    let twice = changed(|events, _| events[3].change.value = Some(9));
    fails(twice, "no request has made");
    let unconditional = changed(|_, all| all[1].action = put_if(0, 8));
    fails(unconditional, "against its condition");
    let reordered = changed(|_, all| all[0] = answered(25, Put(7), Changed(2)));
    fails(reordered, "was sent after 3");
}

#[test]
fn a_watch_that_skips_or_repeats_a_revision_is_found() {
    let (events, operations) = right();
    for wrong in [[events[0], events[2]], [events[0], events[0]]] {
        fails(check(&wrong, &operations), "in place of 3");
    }
}
