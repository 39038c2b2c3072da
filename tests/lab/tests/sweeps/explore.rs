//! Model checker searches that cover every scope or exhaust one.

use raftwerk_lab::explore::{Validation, scopes};

use crate::search::{scope_named, search};

/// Every scope runs, finds no violation, and reaches states in which one was possible. The weekly `explore`
/// run searches each scope completely, with more walks.
#[test]
fn every_scope_passes_a_short_search() {
    for mut scope in scopes() {
        scope.walks = scope.walks.min(100);
        let report = search(&scope, 2_000);
        let message = report.violation.map(|violation| violation.to_string());
        assert_eq!(message, None, "{}", scope.name);
        assert!(report.reached.leaders > 0, "{}", scope.name);
        // Traces are validated against the reference machine (the paper's rules), both during the
        // search and on random walks. Only a scope with an injected host fault skips this.
        let validated = report.validated;
        let has_fault = scope.fault.is_some();
        assert_eq!(validated.walks, scope.walks, "{}", scope.name);
        assert_eq!(scope.walks > 0, !has_fault, "{}", scope.name);
        // The walks must not be trivial: they produce at least 20 trace events each, on average.
        assert!(validated.events >= 20 * validated.walks, "{}", scope.name);
        assert_eq!(
            scope.validation == Validation::Nothing,
            has_fault,
            "{}",
            scope.name
        );
        // If paths are tracked, at least one leads to each state. Otherwise none are counted.
        let tracks_paths = scope.validation == Validation::Paths;
        assert_eq!(
            validated.paths_visited >= report.states,
            tracks_paths,
            "{}",
            scope.name
        );
        // `machines` counts the distinct states of the reference machine.
        assert_eq!(validated.machines == 0, has_fault, "{}", scope.name);
    }
}

#[test]
fn some_scopes_are_exhausted() {
    // Each scope, with the most terms with a leader and the most committed entries that it
    // reaches.
    for (name, leaders, committed) in [
        ("sticky", 2, 3),
        ("overtaken", 2, 4),
        ("snapshot-install", 2, 3),
    ] {
        let report = search(&scope_named(name), 100_000);
        assert!(report.violation.is_none() && report.exhausted(), "{name}");
        let reached = report.reached;
        assert_eq!((reached.leaders, reached.committed), (leaders, committed));
    }
}
