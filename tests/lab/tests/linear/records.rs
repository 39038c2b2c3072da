//! Example histories whose responses contain versions and revisions.

use super::by_hand::{
    CalledAt, Client, ReturnedAt, bytes, is_linearizable, operation, put, read, unknown,
    violating_index, violation_in,
};
use raftwerk_lab::linear::{Action, Expect, Observation, Operation, Outcome, Record, Response};

#[derive(Clone, Copy)]
struct Version(u64);

#[derive(Clone, Copy)]
struct CreateRevision(u64);

#[derive(Clone, Copy)]
struct ModRevision(u64);

/// The store's revision after an operation, as its response reports it.
#[derive(Clone, Copy)]
struct StoreRevision(u64);

/// An observation of the key with its version, create revision and mod revision.
fn record(
    value: &str,
    Version(version): Version,
    CreateRevision(created): CreateRevision,
    ModRevision(modified): ModRevision,
) -> Observation {
    Observation::Present(Record {
        value: bytes(value),
        version: Some(version),
        create_revision: Some(created),
        mod_revision: Some(modified),
    })
}

/// For a response that does not report the store's revision.
const NO_STORE_REVISION: Option<StoreRevision> = None;

/// A completed operation whose response shows the key as `observed`.
fn response(
    client: Client,
    action: Action,
    called: CalledAt,
    ReturnedAt(at): ReturnedAt,
    observed: Observation,
    revision: Option<StoreRevision>,
) -> Operation {
    let response = Response {
        succeeded: true,
        observed,
        revision: revision.map(|StoreRevision(revision)| revision),
    };
    operation(client, action, called, Outcome::Completed { at, response })
}

/// Two puts succeed at revisions 2 and 5. A later read must report version 2, create revision 2 and
/// mod revision 5. (The response to a put shows the key as it was before that put.)
#[test]
fn versions_and_revisions_in_responses_are_checked() {
    let history = |version, created, modified| {
        [
            response(
                Client(1),
                put("1"),
                CalledAt(0),
                ReturnedAt(5),
                Observation::Absent,
                Some(StoreRevision(2)),
            ),
            response(
                Client(1),
                put("1"),
                CalledAt(6),
                ReturnedAt(9),
                record("1", Version(1), CreateRevision(2), ModRevision(2)),
                Some(StoreRevision(5)),
            ),
            response(
                Client(2),
                Action::Get,
                CalledAt(10),
                ReturnedAt(12),
                record(
                    "1",
                    Version(version),
                    CreateRevision(created),
                    ModRevision(modified),
                ),
                NO_STORE_REVISION,
            ),
        ]
    };
    // The arguments are the version, create revision and mod revision that the read reports.
    assert!(is_linearizable(&history(2, 2, 5)));
    let read_position = 2;
    let version_too_high = history(3, 2, 5);
    assert_eq!(violating_index(&version_too_high), read_position);
    let version_too_low = history(1, 2, 5);
    assert_eq!(violating_index(&version_too_low), read_position);
    let wrong_create_revision = history(2, 3, 5);
    assert_eq!(violating_index(&wrong_create_revision), read_position);
    let stale = violation_in(&history(2, 2, 4));
    assert_eq!(stale.operation, read_position);
    assert!(stale.report.contains("changed at revision 5"), "{stale}");
}

/// A put without a response happens between puts at revisions 4 and 9, so a read must report a mod
/// revision from 5 to 8 for it.
#[test]
fn unreported_revision_is_between_its_neighbors() {
    let history = |modified| {
        [
            response(
                Client(1),
                put("1"),
                CalledAt(0),
                ReturnedAt(5),
                Observation::Absent,
                Some(StoreRevision(4)),
            ),
            unknown(Client(2), put("2"), CalledAt(1)),
            response(
                Client(1),
                Action::Get,
                CalledAt(6),
                ReturnedAt(9),
                record("2", Version(2), CreateRevision(4), ModRevision(modified)),
                NO_STORE_REVISION,
            ),
            response(
                Client(1),
                put("3"),
                CalledAt(10),
                ReturnedAt(11),
                Observation::Unknown,
                Some(StoreRevision(9)),
            ),
        ]
    };
    for modified in 5..9 {
        assert!(is_linearizable(&history(modified)));
    }
    // Revision 4 belongs to the first put, so the read (operation 2) is impossible.
    assert_eq!(violating_index(&history(4)), 2);
    // After a read at revision 9, the last put (operation 3) cannot have revision 9 too.
    assert_eq!(violating_index(&history(9)), 3);
}

/// Two consecutive puts both report revision 7.
#[test]
fn put_must_increase_the_revision() {
    let history = [
        response(
            Client(1),
            put("1"),
            CalledAt(0),
            ReturnedAt(5),
            Observation::Unknown,
            Some(StoreRevision(7)),
        ),
        response(
            Client(1),
            put("2"),
            CalledAt(6),
            ReturnedAt(9),
            Observation::Unknown,
            Some(StoreRevision(7)),
        ),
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
            response(
                Client(1),
                put("1"),
                CalledAt(0),
                ReturnedAt(5),
                Observation::Unknown,
                Some(StoreRevision(7)),
            ),
            response(
                Client(1),
                delete_if_revision(revision),
                CalledAt(6),
                ReturnedAt(9),
                Observation::Absent,
                Some(StoreRevision(8)),
            ),
            read(Client(1), None, CalledAt(10), ReturnedAt(11)),
        ]
    };
    assert!(is_linearizable(&history(7)));
    assert_eq!(violating_index(&history(6)), 1);
    assert_eq!(violating_index(&history(0)), 1);
}

/// Each version needs a write, even if no client ever sees its value.
#[test]
fn a_version_counts_the_unknown_writes_that_happened() {
    let history = |version| {
        let hidden = |number: u64| {
            unknown(
                Client(number),
                put(&format!("hidden {number}")),
                CalledAt(number),
            )
        };
        let mut history: Vec<Operation> = (1..=60).map(hidden).collect();
        history.extend(
            (61..=80).map(|number| unknown(Client(number), Action::Delete, CalledAt(number))),
        );
        history.push(unknown(Client(81), put("seen"), CalledAt(81)));
        let observed = record(
            "seen",
            Version(version),
            CreateRevision(2),
            ModRevision(500),
        );
        history.push(response(
            Client(82),
            Action::Get,
            CalledAt(90),
            ReturnedAt(91),
            observed,
            NO_STORE_REVISION,
        ));
        history
    };
    // There are 61 puts in total, so no higher version is possible.
    assert!(is_linearizable(&history(30)));
    assert!(is_linearizable(&history(61)));
    let impossible = history(62);
    let read_position = impossible.len() - 1;
    assert_eq!(violating_index(&impossible), read_position);
}
