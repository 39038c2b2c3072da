//! Example histories whose responses contain versions and revisions.

use super::by_hand::{bytes, is_linearizable, operation, put, read, unknown, violation_in};
use raftwerk_lab::linear::{Action, Expect, Observation, Operation, Outcome, Record, Response};

/// An observation of the key with its version, create revision and mod revision.
fn record(value: &str, version: u64, created: u64, modified: u64) -> Observation {
    Observation::Present(Record {
        value: bytes(value),
        version: Some(version),
        create_revision: Some(created),
        mod_revision: Some(modified),
    })
}

/// A completed operation. `times` are its call and response times, and a `revision` of 0 means that
/// the response has none.
fn response(
    client: u64,
    action: Action,
    times: (u64, u64),
    observed: Observation,
    revision: u64,
) -> Operation {
    let response = Response {
        succeeded: true,
        observed,
        revision: (revision > 0).then_some(revision),
    };
    let at = times.1;
    operation(client, action, times.0, Outcome::Completed { at, response })
}

/// Two puts succeed at revisions 2 and 5. A later read must report version 2, create revision 2 and
/// mod revision 5.
#[test]
fn versions_and_revisions_in_responses_are_checked() {
    let history = |version, created, modified| {
        [
            response(1, put("1"), (0, 5), Observation::Absent, 2),
            response(1, put("1"), (6, 9), record("1", 1, 2, 2), 5),
            response(
                2,
                Action::Get,
                (10, 12),
                record("1", version, created, modified),
                0,
            ),
        ]
    };
    assert!(is_linearizable(&history(2, 2, 5)));
    let too_many = violation_in(&history(3, 2, 5));
    assert_eq!(too_many.operation, 2);
    let wrong_version = violation_in(&history(1, 2, 5));
    assert_eq!(wrong_version.operation, 2);
    assert_eq!(violation_in(&history(2, 3, 5)).operation, 2);
    let stale = violation_in(&history(2, 2, 4));
    assert_eq!(stale.operation, 2);
    assert!(stale.report.contains("changed at revision 5"), "{stale}");
}

/// A put without a response happens between puts at revisions 4 and 9, so a read must report a mod
/// revision from 5 to 8 for it.
#[test]
fn unreported_revision_is_between_its_neighbors() {
    let history = |modified| {
        [
            response(1, put("1"), (0, 5), Observation::Absent, 4),
            unknown(2, put("2"), 1),
            response(1, Action::Get, (6, 9), record("2", 2, 4, modified), 0),
            response(1, put("3"), (10, 11), Observation::Unknown, 9),
        ]
    };
    for modified in 5..9 {
        assert!(is_linearizable(&history(modified)));
    }
    assert_eq!(violation_in(&history(4)).operation, 2);
    assert_eq!(violation_in(&history(9)).operation, 3);
}

/// Two consecutive puts both report revision 7.
#[test]
fn put_must_increase_the_revision() {
    let history = [
        response(1, put("1"), (0, 5), Observation::Unknown, 7),
        response(1, put("2"), (6, 9), Observation::Unknown, 7),
    ];
    let found = violation_in(&history);
    assert_eq!(found.operation, 1);
    assert!(found.report.contains("was done, at revision 7."), "{found}");
}

/// The key is written at revision 7, so a conditional delete can succeed only if it expects 7.
#[test]
fn a_comparison_with_a_revision_needs_that_revision() {
    let delete_if_revision = |revision| Action::CompareAndSet {
        expect: Expect::Revision(revision),
        value: None,
    };
    let history = |revision| {
        [
            response(1, put("1"), (0, 5), Observation::Unknown, 7),
            response(
                1,
                delete_if_revision(revision),
                (6, 9),
                Observation::Absent,
                8,
            ),
            read(1, None, 10, 11),
        ]
    };
    assert!(is_linearizable(&history(7)));
    assert_eq!(violation_in(&history(6)).operation, 1);
    assert_eq!(violation_in(&history(0)).operation, 1);
}

/// Each version needs a write, even if no client ever sees its value.
#[test]
fn a_version_counts_the_unknown_writes_that_happened() {
    let history = |version| {
        let hidden = |number: u64| unknown(number, put(&format!("hidden {number}")), number);
        let mut history: Vec<Operation> = (1..=60).map(hidden).collect();
        history.extend((61..=80).map(|number| unknown(number, Action::Delete, number)));
        history.push(unknown(81, put("seen"), 81));
        let observed = record("seen", version, 2, 500);
        history.push(response(82, Action::Get, (90, 91), observed, 0));
        history
    };
    // There are 61 puts in total, so no higher version is possible.
    assert!(is_linearizable(&history(30)));
    assert!(is_linearizable(&history(61)));
    assert_eq!(violation_in(&history(62)).operation, 81);
}
