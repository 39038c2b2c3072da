//! Tests that the checker accepts a valid history and detects each kind of violation.

use super::*;
use Action::{Delete, Get, Put, PutIf};
use Reply::Changed;
use std::sync::LazyLock;
use std::time::Duration;

fn second(number: u64) -> Instant {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    *START + Duration::from_secs(number)
}

/// An operation on key 0 that is sent at `sent` and has an unknown outcome.
fn unknown(sent: Instant, action: Action) -> Operation {
    Operation {
        key: 0,
        action,
        sent,
        outcome: Outcome::Unknown,
    }
}

/// An operation that is sent at `sent` and completes one second later.
fn completed(sent: Instant, action: Action, response: Reply) -> Operation {
    let mut op = unknown(sent, action);
    op.outcome = Outcome::Completed(sent + Duration::from_secs(1), response);
    op
}

/// A response that changed nothing and shows the key at `key_revision`. 0 means that it is missing.
fn saw_key_at(key_revision: u64, value: Option<u64>) -> Reply {
    Reply::Unchanged {
        store_revision: None,
        key_revision: Some(key_revision),
        value,
    }
}

/// Like [`saw_key_at`], from an API that also reports the store's revision.
fn saw_store_and_key_at(store_revision: u64, key_revision: u64, value: Option<u64>) -> Reply {
    Reply::Unchanged {
        store_revision: Some(store_revision),
        key_revision: Some(key_revision),
        value,
    }
}

fn put_if(revision: u64, value: u64) -> Action {
    PutIf { revision, value }
}

/// A valid history of revisions 2 to 5: two acknowledged writes, then a write and a delete with
/// unknown outcomes. The watch delivers them late, at second 100.
///
/// | sent at second | revision | value   |
/// |----------------|----------|---------|
/// | 10             | 2        | 7       |
/// | 20             | 3        | 8       |
/// | 30             | 4        | 9       |
/// | 50             | 5        | deleted |
fn valid_history() -> (Vec<Event>, Vec<Operation>) {
    let event = |(revision, value)| {
        let key = 0;
        let at = second(100);
        let change = Change {
            revision,
            key,
            value,
        };
        Event { change, at }
    };
    let events = (2..).zip([Some(7), Some(8), Some(9), None]).map(event);
    let operations = vec![
        completed(second(10), Put(7), Changed(2)),
        completed(second(20), put_if(2, 8), Changed(3)),
        unknown(second(30), Put(9)),
        unknown(second(50), Delete),
    ];
    (events.collect(), operations)
}

/// Checks [`valid_history`] together with additional operations.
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
        // The key does not exist yet.
        completed(second(5), Delete, saw_store_and_key_at(1, 0, None)),
        // Reads that overlap the write of revision 3 may see the old or the new value.
        completed(second(20), Get, saw_key_at(2, Some(7))),
        completed(second(20), Get, saw_store_and_key_at(3, 3, Some(8))),
        // This write never took effect.
        unknown(second(25), Put(1)),
        // The write sent at second 30 has not taken effect yet, but it has by second 60.
        completed(second(40), put_if(2, 2), saw_key_at(3, None)),
        completed(second(60), Get, saw_key_at(4, Some(9))),
        unknown(second(200), Delete),
        completed(second(200), Get, saw_key_at(0, None)),
    ];
    assert_eq!(check_with(&more), Ok(()));
}

#[test]
fn detects_stale_or_fabricated_responses() {
    for invalid in [
        // At second 25, the key has the value 8 at revision 3. This read is stale.
        completed(second(25), Get, saw_key_at(2, Some(7))),
        // The key's revision is ahead of the store's.
        completed(second(25), Get, saw_store_and_key_at(2, 3, Some(8))),
        // The value does not belong to that revision.
        completed(second(25), Get, saw_key_at(3, Some(7))),
        // The store never reached revision 6.
        completed(second(25), Get, saw_store_and_key_at(6, 0, None)),
        // These two writes should have taken effect, but report no change.
        completed(second(25), put_if(3, 1), saw_key_at(3, None)),
        completed(second(25), Delete, saw_store_and_key_at(3, 3, None)),
        // Only the watch has observed the delete.
        completed(second(200), Get, saw_key_at(4, Some(9))),
    ] {
        assert_violation(check_with(&[invalid]), "matches no revision");
    }
}

#[test]
fn detects_non_monotonic_and_future_reads() {
    let read_new = |sent| completed(sent, Get, saw_key_at(4, Some(9)));
    let read_old = completed(second(45), Get, saw_key_at(3, Some(8)));
    // A later read must not go back to an earlier revision.
    assert_violation(
        check_with(&[read_new(second(40)), read_old]),
        "matches no revision",
    );
    // This read saw revision 4 before the write that created it was sent.
    assert_violation(
        check_with(&[read_new(second(25))]),
        "was sent after revision 4",
    );
}

#[test]
fn detects_lost_writes() {
    // The watch has no revision 6, and its revision 3 belongs to another write.
    assert_violation(
        check_with(&[completed(second(60), Put(1), Changed(6))]),
        "is lost",
    );
    assert_violation(
        check_with(&[completed(second(20), Put(1), Changed(3))]),
        "is lost",
    );
}

/// Each case alters the valid history so that one of its changes is no longer justified.
#[test]
fn detects_writes_that_must_not_have_applied() {
    let check_altered = |change: fn(&mut Vec<Event>, &mut Vec<Operation>)| {
        let (mut events, mut operations) = valid_history();
        change(&mut events, &mut operations);
        check(&events, &operations)
    };
    // The put of 9 was rejected, but the watch still delivers it.
    let rejected = check_altered(|_, operations| operations[2].outcome = Outcome::NotExecuted);
    assert_violation(rejected, "no request explains");
    // The watch delivers the put of 9 a second time, in place of the delete.
    let twice = check_altered(|events, _| events[3].change.value = Some(9));
    assert_violation(twice, "no request explains");
    // The put of 8 requires the key to be missing, but the key exists.
    let unconditional = check_altered(|_, operations| operations[1].action = put_if(0, 8));
    assert_violation(unconditional, "its condition was false");
    // The put that created revision 2 is sent after the put of revision 3 has completed.
    let reordered =
        check_altered(|_, operations| operations[0] = completed(second(25), Put(7), Changed(2)));
    assert_violation(reordered, "was sent after revision 3");
}

#[test]
fn detects_skipped_or_repeated_watch_events() {
    let (events, operations) = valid_history();
    for invalid in [[events[0], events[2]], [events[0], events[0]]] {
        assert_violation(check(&invalid, &operations), "instead of revision 3");
    }
}
