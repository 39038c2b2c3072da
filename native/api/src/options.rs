//! What the flags of a node mean for its API.

use axum::http::HeaderMap;
use axum::response::Response;
use raftwerk_core::{ClusterId, Span};
use raftwerk_net::guard::Guard;
use raftwerk_wire::peer_url::PeerUrl;
use std::path::PathBuf;

/// Serves one file of the embedded page: called with the path of the URL (such as `/` or
/// `/app.js`) and the headers of the request. `None`: there is no such file.
pub type PageFn = fn(path: &str, headers: &HeaderMap) -> Option<Response>;

/// See the module.
pub struct ApiOptions {
    /// The id of this node.
    pub id: u64,
    /// The id of its cluster.
    pub cluster: ClusterId,
    /// Where other nodes reach it.
    pub own_url: PeerUrl,
    /// `--data`, whose free space is among the figures.
    pub data: PathBuf,
    /// The names by which browsers may open this node.
    pub guard: Guard,
    /// The warning of a node that is open to other machines: without users, and with them.
    pub unguarded: [Option<String>; 2],
    /// The embedded page, served for paths outside `/v1/`.
    pub page: Option<PageFn>,
    /// `--lease-reads`.
    pub lease_reads: bool,
    /// `--enable-chaos`.
    pub enable_chaos: bool,
    /// `--quota-bytes`.
    pub quota_bytes: Option<u64>,
    /// `--memory-bytes`.
    pub memory_bytes: Option<u64>,
    /// The backups that the node writes by itself.
    pub backups: Option<crate::BackupSchedule>,
    /// `--max-request-bytes` and `--max-txn-ops`.
    pub request_limits: raftwerk_kv::Limits,
    /// `--token-seconds`.
    pub token_seconds: Option<u64>,
    /// `--watch-progress-notify-interval`.
    pub watch_progress_ms: Option<u64>,
    /// How long the history is kept, if it has a time limit.
    pub history_time: Option<Span>,
    /// `--name`.
    pub name: Option<String>,
    /// The client URLs in etcd's member list. Empty: `own_url`.
    pub client_urls: Vec<String>,
    /// `--etcd-version`.
    pub etcd_version: Option<String>,
    /// `--max-concurrent-streams`.
    pub max_concurrent_streams: Option<u32>,
    /// The ports of `--etcd-range`, with their ranges.
    pub range_ports: Vec<(u16, String)>,
    /// `--expect` is given: the cluster chooses its learners by itself.
    pub scales: bool,
}
