//! Parses the messages of one WebSocket and timestamps each report on the browser's clock.
//!
//! The arrival time is unreliable, because a slow or suspended tab reads old messages. A batch
//! therefore gives times relative to when the browser requested it.

use super::node::shifted;
use raftwerk_wire::observe::{Report, ReportKind, SupervisorEvent};

/// One item of the report stream.
#[derive(Debug)]
pub enum Item {
    /// A supervisor relays all nodes.
    Supervisor(SupervisorEvent),
    /// A node reports only itself.
    Node(Report),
}

/// The contents of one WebSocket message.
#[derive(Debug, Default)]
pub struct Batch {
    /// The items with their timestamps.
    pub items: Vec<(u64, Item)>,
    /// Whether some item could not be parsed, which suggests a different server version.
    pub has_unknown_items: bool,
}

/// The parser state of one WebSocket.
#[derive(Default)]
pub struct Reader {
    /// When the last batch was requested.
    pub requested_at: u64,
    /// When the first message arrived.
    pub first_message_at: Option<u64>,
}

impl Reader {
    /// Parses a message that arrived at `now`.
    pub fn read(&mut self, text: &str, now: u64) -> Batch {
        self.first_message_at.get_or_insert(now);
        let mut batch = Batch::default();
        // Each line is a signed offset from the request time, a space, and the item as JSON.
        for line in text.lines() {
            batch.add(line.split_once(' ').and_then(|(since, item)| {
                let at = shifted(self.requested_at, since.parse().ok()?).min(now);
                Some((at, parse(item)?))
            }));
        }
        batch
    }
}

impl Batch {
    /// The cluster IDs with which the nodes open their streams.
    pub fn cluster_ids(&self) -> impl Iterator<Item = &str> {
        self.items.iter().filter_map(|(_, item)| {
            let report: &Report = match item {
                Item::Node(report) => report,
                Item::Supervisor(
                    SupervisorEvent::Node(report) | SupervisorEvent::Cached { report, .. },
                ) => report,
                Item::Supervisor(_) => return None,
            };
            match &report.kind {
                ReportKind::Hello { cluster, .. } => Some(cluster.as_str()),
                _ => None,
            }
        })
    }

    fn add(&mut self, item: Option<(u64, Item)>) {
        self.has_unknown_items |= item.is_none();
        self.items.extend(item);
    }
}

fn parse(text: &str) -> Option<Item> {
    let item = serde_json::from_str(text).map(Item::Supervisor);
    item.or_else(|_| serde_json::from_str(text).map(Item::Node))
        .ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A minimal report in JSON, made when the node's clock read `clock`.
    fn cuts(clock: u64) -> String {
        format!(r#"{{"node":1,"boot":7,"number":0,"clock":{clock},"told":{{"cuts":{{"to":[]}}}}}}"#)
    }

    fn timestamps(batch: &Batch) -> Vec<u64> {
        batch.items.iter().map(|item| item.0).collect()
    }

    #[test]
    fn batch_times_are_relative_to_the_request() {
        let mut reader = Reader {
            requested_at: 1_000,
            ..Reader::default()
        };
        // Each line starts with its offset from `requested_at`. The third line is not a known item.
        let batch = reader.read(&format!("-300 {0}\n200 {0}\n7 {{}}\n", cuts(5)), 9_000_000);
        assert_eq!(timestamps(&batch), [700, 1_200]);
        assert!(batch.has_unknown_items);
    }
}
