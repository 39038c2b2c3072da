//! Formats a transcript as text, JSON or a ShiViz log.

use crate::model::transcript::Record;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

/// One line per record: time, node, description, and the comparison that decided its outcome.
#[must_use]
pub fn text(records: &[Record]) -> String {
    let mut out = String::new();
    for record in records {
        let node = record
            .node
            .map_or("--".to_string(), |node| format!("S{node}"));
        let compared = record.compared.as_ref();
        // Writing to a String cannot fail.
        let _ = writeln!(
            out,
            "{:>4}.{:06} s  {node}  {}{}",
            record.at_us / 1_000_000,
            record.at_us % 1_000_000,
            one_line(&record.what),
            compared.map_or_default(|compared| format!(" ({compared})"))
        );
    }
    out
}

/// A JSON array of records.
#[must_use]
pub fn json(records: &[Record]) -> String {
    format!("{:#}", json!(records))
}

/// The ShiViz log format: one line for the event, and one for its node and vector clock. ShiViz
/// parses it with the regular expression `(?<event>.*)\n(?<host>\S*) (?<clock>{.*})`.
#[must_use]
pub fn shiviz(records: &[Record]) -> String {
    type Clock = BTreeMap<u64, u64>;
    let mut clock_by_node: BTreeMap<u64, Clock> = BTreeMap::default();
    // Each event's vector clock, to merge into the events that it causes.
    let mut clock_by_event: BTreeMap<u64, Clock> = BTreeMap::default();
    let all_nodes = BTreeSet::from_iter(records.iter().filter_map(|record| record.node));
    let mut out = String::new();
    for record in records {
        // ShiViz orders events only by their clocks, so a fault of the network goes on every node's line.
        let is_affected = |node: &&u64| record.node.is_none_or(|own| own == **node);
        for node in all_nodes.iter().filter(is_affected) {
            let clock = clock_by_node.entry(*node).or_default();
            let cause_clock = record.cause.and_then(|cause| clock_by_event.get(&cause));
            for (other, time) in cause_clock.into_iter().flat_map(BTreeMap::iter) {
                let known = clock.entry(*other).or_default();
                *known = (*known).max(*time);
            }
            *clock.entry(*node).or_default() += 1;
            let times: Vec<String> = clock
                .iter()
                .map(|(node, time)| format!("\"S{node}\":{time}"))
                .collect();
            let what = one_line(&record.what);
            let _ = writeln!(out, "{what}\nS{node} {{{}}}", times.join(","));
            clock_by_event.extend(record.event.map(|id| (id, clock.clone())));
        }
    }
    out
}

/// A key or value from a link or a file may contain line breaks.
fn one_line(text: &str) -> String {
    text.replace(
        |ch: char| ch.is_control() || matches!(ch, '\u{2028}' | '\u{2029}'),
        " ",
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::replicas::Replicas;
    use crate::model::transcript::{of_run, tests::lecture};
    use serde_json::Value;

    #[test]
    fn vector_clock_includes_the_cause_and_every_node_has_a_network_fault() {
        let event = |id, node, cause| Record {
            event: Some(id),
            node: Some(node),
            cause,
            ..Record::default()
        };
        let fault = Record {
            what: "two\nlines".to_string(),
            ..Record::default()
        };
        // Event 1 on S1 causes event 3 on S2.
        let log = shiviz(&[
            event(1, 1, None),
            event(2, 2, None),
            event(3, 2, Some(1)),
            fault,
        ]);
        let clocks: Vec<&str> = log.lines().skip(1).step_by(2).collect();
        assert_eq!(
            clocks,
            [
                r#"S1 {"S1":1}"#,
                r#"S2 {"S2":1}"#,
                r#"S2 {"S1":1,"S2":2}"#,
                r#"S1 {"S1":2}"#,
                r#"S2 {"S1":1,"S2":3}"#
            ]
        );
    }

    #[test]
    fn text_and_json_agree() {
        let records = of_run(&lecture(), &Replicas::default(), usize::MAX);
        let data: Vec<Value> = serde_json::from_str(&json(&records)).unwrap();
        let text = text(&records);
        assert_eq!(text.lines().count(), data.len());
        for (line, record) in text.lines().zip(&data) {
            let micros = line.split(" s  ").next().unwrap().replace(['.', ' '], "");
            assert_eq!(record["at_us"], micros.parse::<u64>().unwrap());
            assert!(line.contains(record["what"].as_str().unwrap()));
            for field in ["event", "cause", "step", "node", "term", "compared", "rule"] {
                assert!(record.get(field).is_some(), "no {field} in {record}");
            }
        }
        let write = data
            .iter()
            .find(|record| record["kind"] == "request")
            .unwrap();
        assert_eq!(
            (&write["key"], &write["value"]),
            (&json!("city"), &json!("Basel"))
        );
    }
}
