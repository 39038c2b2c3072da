//! The counters and gauges of a node. They only report: decisions read `progress` instead.
//!
//! Counters are lock-free. The loop updates the gauges after each iteration, and `text` has the metric
//! names.

mod durations;
mod etcd;
mod labeled;
mod process;
mod text;

pub use durations::Durations;
pub use etcd::CallCounts;
pub use text::{RangeScrape, Scrape};

use labeled::Labeled;
use prometheus_client::metrics::counter::Counter;
use raftwerk_core::Body;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

type Gauge = prometheus_client::metrics::gauge::Gauge<u64, AtomicU64>;

/// Message kinds, as returned by [`Body::name`].
const KINDS: [&str; 13] = [
    "PreVote",
    "PreVoteReply",
    "Vote",
    "VoteReply",
    "Append",
    "AppendReply",
    "ReadIndex",
    "ReadIndexReply",
    "SnapshotOffer",
    "SnapshotReply",
    "TimeoutNow",
    "ReadMark",
    "ReadMarkReply",
];

/// One counter per kind of message.
#[derive(Debug, Default)]
pub struct PerKind([Counter; KINDS.len()]);

impl PerKind {
    /// Counts a message.
    pub fn count(&self, body: &Body) {
        self.count_name(body.name());
    }

    /// Counts a message by the name of its kind.
    pub fn count_name(&self, name: &str) {
        if let Some(at) = KINDS.iter().position(|kind| *kind == name) {
            self.0[at].inc();
        }
    }
}

/// All metrics of a node.
#[derive(Debug, Default)]
pub struct Metrics {
    /// Messages handed to connections.
    pub sent: PerKind,
    /// Calls of the etcd API.
    pub calls: CallCounts,
    /// Messages that arrived.
    pub received: PerKind,
    /// Messages dropped by a full queue or a failed link.
    pub dropped: PerKind,
    /// Bytes of Raft messages, snapshot chunks and leader reports written to peers.
    pub peer_sent_bytes: Counter,
    /// The same for those read from peers.
    pub peer_received_bytes: Counter,
    /// Current term.
    pub term: Gauge,
    /// 0 follower, 1 pre-candidate, 2 candidate, 3 leader.
    pub role: Gauge,
    /// The ID of the known leader, or 0.
    pub leader: Gauge,
    /// Last index in the log.
    pub last: Gauge,
    /// Last index on disk.
    pub durable: Gauge,
    /// Commit index.
    pub commit: Gauge,
    /// Applied index.
    pub applied: Gauge,
    /// Revision of the store.
    pub revision: Gauge,
    /// The oldest revision that can be read; 0 before the first compaction.
    pub compacted: Gauge,
    /// Estimated memory used by MVCC history.
    pub history_bytes: Gauge,
    /// Compactions proposed because the history exceeded its memory limit.
    pub forced_compactions: Counter,
    /// Keys in the store.
    pub keys: Gauge,
    /// Size of the keys and values, with their past versions.
    pub bytes: Gauge,
    /// 1 while the node is a learner.
    pub learner: Gauge,
    /// Requests that are waiting for Raft.
    pub open: Gauge,
    /// Proposals accepted into the log.
    pub proposals: Counter,
    /// Rejected proposals and reads.
    pub rejected: Counter,
    /// Rejected proposals.
    pub failed_proposals: Counter,
    /// Round-trip times of peer pings.
    pub round_trips: Durations,
    /// AppendEntries and writes rejected for a checksum mismatch.
    pub corrupt: Counter,
    /// Reads served.
    pub reads: Counter,
    /// Elections and pre-elections started.
    pub elections: Counter,
    /// 1 if the node has stopped after a fatal error.
    pub fenced: Gauge,
    /// 1 while the node is recovering lost log entries.
    pub suspect: Gauge,
    /// 1 while the disk is full, and the WAL is using the space that was reserved for that case.
    pub disk_low: Gauge,
    /// Peers with an open connection.
    pub connected: Gauge,
    /// Requests forwarded to the leader.
    pub forwarded: Counter,
    /// Subscribers of `/v1/observe`, the live stream of this node's events.
    pub observers: Gauge,
    /// Open watches of keys.
    pub watches: Gauge,
    /// Last index inside the newest snapshot.
    pub snapshot: Gauge,
    /// Snapshots written.
    pub snapshots_taken: Counter,
    /// Snapshots that could not be written.
    pub snapshots_failed: Counter,
    /// Snapshots installed from a leader.
    pub snapshots_installed: Counter,
    /// Voters and learners.
    pub members: Gauge,
    /// Reads that the node makes for itself, to collect statistics or to check DNS records. The web
    /// UI's charts subtract them from `reads`.
    pub internal_reads: Counter,
    /// Terms whose leader this node has seen.
    pub leader_changes: Counter,
    /// Checks that all replicas hold the same data, completed while this node was the leader.
    pub comparisons: Counter,
    puts: Counter,
    deletes: Counter,
    /// WAL writes made durable.
    writes: Counter,
    /// WAL fsync latencies.
    sync_seconds: Durations,
    /// HTTP responses by status code.
    http: Labeled<u16>,
}

impl Metrics {
    /// Records an fsync that made `writes` writes durable.
    pub fn record_sync(&self, took: Duration, writes: usize) {
        self.sync_seconds.add(took);
        self.writes.inc_by(writes as u64);
    }

    /// The number of fsyncs so far, and their total time.
    #[must_use]
    pub fn sync_totals(&self) -> (u64, Duration) {
        self.sync_seconds.totals()
    }

    /// Counts one HTTP response.
    pub fn record_response(&self, status: u16) {
        self.http.count(status);
    }
}

#[cfg(test)]
mod tests;
