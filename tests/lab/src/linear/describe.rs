//! Formats a linearizability violation.

use super::model::{RevisionBounds, State};
use super::{Action, Observation, Operation, Record, Response};
use raftwerk_wire::view::show_bytes;

/// Describes the operation, its response, and the key after the longest partial linearization.
pub(super) fn report(operation: &Operation, state: &State) -> String {
    let (at, response) = operation
        .response()
        .expect("only a completed operation can be a violation");
    format!(
        "C{}'s {} ({} to {}) {}. But the longest order that explains the other responses leaves {} {}.",
        operation.client,
        operation.action.describe(&operation.key),
        format_time(operation.called),
        format_time(at),
        describe_response(&operation.action, response),
        show_bytes(&operation.key),
        describe_state(state),
    )
}

/// Formats microseconds as milliseconds, without rounding.
fn format_time(micros: u64) -> String {
    format!("{}.{:03} ms", micros / 1_000, micros % 1_000)
}

/// Describes a response, as in `succeeded and left 1, at revision 5`.
fn describe_response(action: &Action, response: &Response) -> String {
    let observed = match &response.observed {
        Observation::Unknown => None,
        Observation::Absent => Some("nothing".to_string()),
        Observation::Present(observed) => Some(describe_record(observed)),
    };
    let (outcome, verb) = match action {
        Action::Get => ("read", ""),
        Action::Put(_) | Action::Delete => ("was done", " and found"),
        Action::CompareAndSet { .. } if response.succeeded => ("succeeded", " and left"),
        Action::CompareAndSet { .. } => ("failed", " and found"),
    };
    let observed = observed.map_or(String::new(), |observed| format!("{verb} {observed}"));
    let revision = response.revision.map_or(String::new(), |revision| {
        format!(", at revision {revision}")
    });
    format!("{outcome}{observed}{revision}")
}

fn describe_record(record: &Record) -> String {
    let numbers = [
        ("version", record.version),
        ("created at revision", record.create_revision),
        ("changed at revision", record.mod_revision),
    ];
    let known = |(name, number): (&str, Option<u64>)| Some(format!("{name} {}", number?));
    let numbers: Vec<String> = numbers.into_iter().filter_map(known).collect();
    let value = show_bytes(&record.value);
    if numbers.is_empty() {
        value
    } else {
        format!("{value} ({})", numbers.join(", "))
    }
}

/// Describes what the model knows about the key and the store revision.
fn describe_state(state: &State) -> String {
    let key = state.key.as_ref().map_or("absent".to_string(), |key| {
        format!(
            "at {} (version {}, created at revision {}, changed at revision {})",
            show_bytes(&key.value),
            key.version,
            describe_range(key.created),
            describe_range(key.modified),
        )
    });
    format!(
        "{key}, and the store at revision {} or later",
        state.min_revision
    )
}

fn describe_range(range: RevisionBounds) -> String {
    match (range.low, range.high) {
        (low, high) if low == high => low.to_string(),
        // An unbounded range ends slightly below `u64::MAX`, because narrowing subtracts the later writes.
        (low, high) if high > u64::MAX / 2 => format!("{low} or later"),
        (low, high) => format!("{low} to {high}"),
    }
}
