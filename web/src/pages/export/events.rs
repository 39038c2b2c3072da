//! Formats events as text, JSON or a ShiViz log.

use raftwerk_wire::explain::explain;
use raftwerk_wire::view::EventView;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fmt::Write;

/// One line per event: time, node, description, and the comparison that decided its outcome.
#[must_use]
pub fn text(events: &[EventView]) -> String {
    let mut out = String::new();
    for event in events {
        let explanation = explain(&event.event);
        // Event times are in microseconds.
        let micros = event.event.at.0;
        let node = event.event.node;
        let compared = explanation
            .compared
            .map(|compared| format!(" ({compared})"));
        // Writing to a String cannot fail.
        let _ = writeln!(
            out,
            "{:>4}.{:06} s  {node}  {}{}",
            micros / 1_000_000,
            micros % 1_000_000,
            explanation.what,
            compared.unwrap_or_default()
        );
    }
    out
}

/// A JSON array of events. `cause` is the ID of the event that caused this one.
#[must_use]
pub fn json(events: &[EventView]) -> String {
    let to_json = |event: &EventView| {
        let explanation = explain(&event.event);
        json!({
            "event": event.id,
            "cause": event.cause,
            "step": event.step,
            "at_us": event.event.at.0,
            "node": event.event.node.0,
            "term": event.event.term.0,
            "what": explanation.what,
            "compared": explanation.compared,
            "rule": explanation.rule,
        })
    };
    format!("{:#}", events.iter().map(to_json).collect::<Value>())
}

/// The ShiViz log format: one line for the event, and one for its node and vector clock. ShiViz
/// parses it with the regular expression `(?<event>.*)\n(?<host>\S*) (?<clock>{.*})`.
#[must_use]
pub fn shiviz(events: &[EventView]) -> String {
    type Clock = BTreeMap<u64, u64>;
    let mut clock_by_node: BTreeMap<u64, Clock> = BTreeMap::default();
    // Each event's vector clock, to merge into the events that it causes.
    let mut clock_by_event: BTreeMap<u64, Clock> = BTreeMap::default();
    let mut out = String::new();
    for event in events {
        let node = event.event.node.0;
        let clock = clock_by_node.entry(node).or_default();
        let cause_clock = event.cause.and_then(|cause| clock_by_event.get(&cause));
        for (other, time) in cause_clock.into_iter().flat_map(BTreeMap::iter) {
            let known = clock.entry(*other).or_default();
            *known = (*known).max(*time);
        }
        *clock.entry(node).or_default() += 1;
        let times: Vec<String> = clock
            .iter()
            .map(|(node, time)| format!("\"S{node}\":{time}"))
            .collect();
        let what = explain(&event.event).what;
        let _ = writeln!(out, "{what}\nS{node} {{{}}}", times.join(","));
        clock_by_event.insert(event.id, clock.clone());
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::trace::{Cause, Event, Kind};
    use raftwerk_core::{NodeId, Term, Time};

    fn event(id: u64, node: u64, cause: Option<u64>) -> EventView {
        let kind = Kind::BecameLeader {
            votes: vec![NodeId(1)],
        };
        EventView {
            id,
            step: id,
            cause,
            event: Event {
                node: NodeId(node),
                at: Time(1_000_250 * id),
                term: Term(2),
                cause: Cause::Boot,
                kind,
            },
        }
    }

    #[test]
    fn vector_clock_includes_the_cause() {
        // `event` takes the ID, node and cause. Event 1 on S1 causes event 3 on S2.
        let all = [event(1, 1, None), event(2, 2, None), event(3, 2, Some(1))];
        let log = shiviz(&all);
        let clocks: Vec<&str> = log.lines().skip(1).step_by(2).collect();
        assert_eq!(
            clocks,
            [r#"S1 {"S1":1}"#, r#"S2 {"S2":1}"#, r#"S2 {"S1":1,"S2":2}"#]
        );
    }

    #[test]
    fn text_and_json_agree() {
        // Event 7 happens on S3 at 7.00175 s, and event 5 caused it.
        let all = [event(7, 3, Some(5))];
        assert!(
            text(&all).starts_with("   7.001750 s  S3  S3 "),
            "{}",
            text(&all)
        );
        let data: Value = serde_json::from_str(&json(&all)).unwrap();
        assert_eq!(data[0]["at_us"], 7_001_750);
        assert_eq!(
            (&data[0]["node"], &data[0]["cause"]),
            (&json!(3), &json!(5))
        );
        assert!(text(&all).contains(data[0]["what"].as_str().unwrap()));
    }
}
