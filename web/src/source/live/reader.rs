//! Parses the messages of one WebSocket and timestamps each report on the browser's clock.
//!
//! The arrival time is unreliable, because a slow or suspended tab reads old messages. A batch
//! therefore gives times relative to when the browser requested it. Until the server has
//! read the first request, it sends single reports, whose delay is estimated from the node's own clock.

use super::node::{shifted, signed};
use raftwerk_wire::observe::{Report, ReportKind, SupervisorEvent};

/// The number of node incarnations whose clock offsets are remembered.
const MAX_CLOCKS: usize = 64;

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
    /// False for a single report at the start of the stream. A true batch omits most routine reports.
    pub is_batch: bool,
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
    /// Browser time minus node time, the minimum seen, keyed by node ID and boot ID.
    clock_offsets: Vec<((u64, u64), i64)>,
}

impl Reader {
    /// Parses a message that arrived at `now`.
    pub fn read(&mut self, text: &str, now: u64) -> Batch {
        self.first_message_at.get_or_insert(now);
        // A single report is one JSON object.
        let mut batch = Batch {
            is_batch: !text.starts_with('{'),
            ..Batch::default()
        };
        if !batch.is_batch {
            let item = parse(text);
            batch.add(item.map(|item| (self.timestamp(&item, now), item)));
            return batch;
        }
        // Each line is a signed offset from the request time, a space, and the item as JSON.
        for line in text.lines() {
            batch.add(line.split_once(' ').and_then(|(since, item)| {
                let at = shifted(self.requested_at, since.parse().ok()?).min(now);
                Some((at, parse(item)?))
            }));
        }
        batch
    }

    /// Estimates when an unbatched report was made, from the smallest delay seen so far.
    fn timestamp(&mut self, item: &Item, now: u64) -> u64 {
        let report = match item {
            Item::Node(report) => report,
            Item::Supervisor(SupervisorEvent::Node(report)) => report,
            Item::Supervisor(_) => return now,
        };
        let incarnation = (report.node, report.boot);
        let observed_offset = signed(now) - signed(report.clock);
        let mut known = self.clock_offsets.iter();
        if let Some(index) = known.position(|(known, _)| *known == incarnation) {
            // The process that has been silent for longest comes first, and is evicted first.
            let offset = observed_offset.min(self.clock_offsets.remove(index).1);
            self.clock_offsets.push((incarnation, offset));
            return shifted(report.clock, offset);
        }
        if self.clock_offsets.len() >= MAX_CLOCKS {
            self.clock_offsets.remove(0);
        }
        self.clock_offsets.push((incarnation, observed_offset));
        now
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

    #[test]
    fn clock_of_a_running_node_outlives_many_restarts_of_another() {
        let mut reader = Reader::default();
        let mut timestamp = |node, boot, now| {
            let kind = ReportKind::Cuts { to: Vec::new() };
            let report = Report {
                node,
                boot,
                number: 0,
                clock: 0,
                kind,
            };
            reader.timestamp(&Item::Node(report), now)
        };
        for now in 0..2 * MAX_CLOCKS as u64 {
            assert_eq!(timestamp(1, 0, now), 0);
            timestamp(2, now, now);
        }
    }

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
        assert!(batch.is_batch && batch.has_unknown_items);
    }

    #[test]
    fn single_reports_are_timed_by_the_node_clock() {
        let mut reader = Reader::default();
        // The first report sets the clock offset to 1,000, which also dates the delayed second
        // report.
        assert_eq!(timestamps(&reader.read(&cuts(50), 1_050)), [1_050]);
        assert_eq!(timestamps(&reader.read(&cuts(60), 9_000_000)), [1_060]);
    }
}
