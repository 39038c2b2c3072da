//! Formats a linearizability violation.

use super::model::{Range, State};
use super::{Action, Observation, Operation, Record, Response};
use raftwerk_wire::view::show_bytes;

/// Describes the operation, its response, and the key after the longest partial linearization.
pub(super) fn report(operation: &Operation, state: &State) -> String {
    let (at, response) = operation.answer().expect("a violation has a response");
    format!(
        "C{}'s {} ({} to {}) {}. But the longest order that explains the other responses leaves {} {}.",
        operation.client,
        operation.action.describe(&operation.key),
        moment(operation.called),
        moment(at),
        answer(&operation.action, response),
        show_bytes(&operation.key),
        content(state),
    )
}

/// Formats microseconds as milliseconds, without rounding.
fn moment(micros: u64) -> String {
    format!("{}.{:03} ms", micros / 1_000, micros % 1_000)
}

fn answer(action: &Action, response: &Response) -> String {
    let shown = match &response.shown {
        Observation::Unknown => None,
        Observation::Absent => Some("nothing".to_string()),
        Observation::Present(shown) => Some(record(shown)),
    };
    let (outcome, verb) = match action {
        Action::Get => ("read", ""),
        Action::Put(_) | Action::Delete => ("was done", " and found"),
        Action::CompareAndSet { .. } if response.succeeded => ("succeeded", " and left"),
        Action::CompareAndSet { .. } => ("failed", " and found"),
    };
    let shown = shown.map_or(String::new(), |shown| format!("{verb} {shown}"));
    let revision = response
        .revision
        .map_or(String::new(), |at| format!(", at revision {at}"));
    format!("{outcome}{shown}{revision}")
}

fn record(record: &Record) -> String {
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

fn content(state: &State) -> String {
    let key = state.key.as_ref().map_or("absent".to_string(), |key| {
        format!(
            "at {} (version {}, created at revision {}, changed at revision {})",
            show_bytes(&key.value),
            key.version,
            range(key.created),
            range(key.modified),
        )
    });
    format!("{key}, and the store at revision {} or later", state.floor)
}

fn range(range: Range) -> String {
    match (range.low, range.high) {
        (low, high) if low == high => low.to_string(),
        // An unbounded range ends slightly below `u64::MAX`, because narrowing subtracts the later writes.
        (low, high) if high > u64::MAX / 2 => format!("{low} or later"),
        (low, high) => format!("{low} to {high}"),
    }
}
