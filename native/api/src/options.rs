//! The flags that request handlers use. `raftwerk node` includes them unchanged.

mod bounds;
pub(crate) mod origin;
pub mod units;

pub use bounds::LimitOptions;

use crate::limits::{ETCD_MAX_WATCH_PROGRESS, ETCD_MIN_WATCH_PROGRESS, ETCD_WATCH_PROGRESS};
use axum::http::HeaderMap;
use axum::response::Response;
use origin::Origin;
use raftwerk_core::{ClusterId, Span};
use raftwerk_net::guard::Guard;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::peer_url::PeerUrl;
use raftwerk_wire::ranges::{InvalidName, check_name};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

/// Serves a file of the embedded web UI, given the URL path (such as `/app.js`) and the request
/// headers. Returns `None` if there is no such file.
pub type PageFn = fn(path: &str, headers: &HeaderMap) -> Option<Response>;

fn origin(url: &str) -> Result<Origin, &'static str> {
    Origin::parse(url).ok_or("expected a URL without a path, such as http://127.0.0.1:7878")
}

/// Client API flags. `None` selects the default.
#[derive(Clone, Debug, clap::Args)]
pub struct ApiOptions {
    /// Enable fault injection at /v1/chaos, which lets HTTP clients crash the node, cut links and
    /// trigger elections.
    #[arg(long)]
    pub enable_chaos: bool,
    /// Crashes and later restarts the process. `None` if the node does not control its process.
    #[arg(skip)]
    pub crash: Option<fn() -> !>,
    /// Let the leader serve ?read=lease without contacting a quorum. Set it on all nodes or none,
    /// with the same --election-ms-min. Unsafe if clocks can stop: a leader in a paused, suspended
    /// or live-migrated VM may return stale values after a new leader is elected.
    #[arg(long)]
    pub lease_reads: bool,
    /// URLs of web pages that may use this node's HTTP API: your application's, or the console's at
    /// another URL, such as a published container port.
    #[arg(long, value_name = "URLS", value_delimiter = ',', value_parser = origin)]
    pub console_urls: Vec<Origin>,
    /// Node name in the etcd member list.
    #[arg(long, value_name = "NAME", overrides_with = "name")]
    pub name: Option<String>,
    /// Version reported to etcd clients [default: 3.7.0].
    #[arg(long, value_name = "VERSION", value_parser = version)]
    pub etcd_version: Option<String>,
    /// Assign --etcd-listen ports to ranges, such as 2380=users [default: main].
    #[arg(long, value_name = "LIST", value_delimiter = ',', value_parser = port)]
    pub etcd_range: Vec<(u16, String)>,
    /// Directory for scheduled backups, preferably on a different disk than --data.
    #[arg(long, value_name = "DIR")]
    pub backup_dir: Option<PathBuf>,
    /// Interval between scheduled backups [default: 3600].
    #[arg(long, value_name = "SECONDS", requires = "backup_dir")]
    #[arg(value_parser = units::within::<u64>(units::seconds, 1..=31_536_000))]
    pub backup_interval: Option<u64>,
    /// Number of scheduled backups to retain [default: 24].
    #[arg(long, value_name = "FILES", requires = "backup_dir", value_parser = clap::value_parser!(u16).range(1..))]
    pub backup_keep: Option<u16>,
    /// Maximum concurrent calls per gRPC connection, and across the JSON gateway. Additional calls
    /// wait [default: 32768, the maximum].
    #[arg(long, value_name = "CALLS", value_parser = clap::value_parser!(u32).range(1..))]
    pub max_concurrent_streams: Option<u32>,
    /// Interval between progress notifications for idle etcd watches that request them. At least 100ms,
    /// and above 10s at most half of --history-seconds; 0 selects the default [default: 10s].
    #[arg(long, value_name = "MS", value_parser = units::millis)]
    pub watch_progress_notify_interval: Option<u64>,
    /// Authentication token TTL [default: 300].
    #[arg(long, value_name = "SECONDS", value_parser = units::within::<u64>(units::seconds, 1..=31_536_000))]
    pub token_seconds: Option<u64>,
    /// Also log the writes and deletes of keys with these prefixes, with the user, the address and
    /// the revision. Values are never logged. Set it on all nodes.
    #[arg(long, value_name = "PREFIXES", value_delimiter = ',')]
    pub audit_prefixes: Vec<String>,
    /// Accept nodes without a proof, as a rollback to 0.11.0 needs. Without TLS, anyone who can reach
    /// --listen can then bypass authentication.
    #[arg(long)]
    pub trusted_network: bool,
    /// Resource limits.
    #[command(flatten)]
    pub bounds: LimitOptions,
}

impl ApiOptions {
    /// Describes `--audit-prefixes` for comparison between nodes. It omits the prefixes, because any
    /// user may read a mismatch.
    #[must_use]
    pub fn audit_summary(&self) -> String {
        let prefixes = BTreeSet::from_iter(self.audit_prefixes.iter().map(|prefix| prefix.trim()));
        if prefixes.is_empty() {
            return "no --audit-prefixes".to_string();
        }
        let checksum = crc32c::crc32c(Vec::from_iter(prefixes).join(",").as_bytes());
        format!("--audit-prefixes with the checksum {checksum:08x}")
    }

    /// The interval between progress notifications. A client resumes from its last notification, so
    /// that revision must still be in the history.
    pub(crate) fn watch_progress(&self) -> Duration {
        let history = self.bounds.retention().time;
        let longest = history.map_or(ETCD_MAX_WATCH_PROGRESS, |time| {
            Duration::from_micros(time.0 / 2)
        });
        let longest = longest.clamp(ETCD_WATCH_PROGRESS, ETCD_MAX_WATCH_PROGRESS);
        match self.watch_progress_notify_interval {
            None | Some(0) => ETCD_WATCH_PROGRESS,
            Some(ms) => Duration::from_millis(ms).clamp(ETCD_MIN_WATCH_PROGRESS, longest),
        }
    }
}

/// The identity and addresses of a node, known once it has joined and bound its listeners.
pub struct NodeInfo {
    /// The id of this node.
    pub id: NodeId,
    /// The id of its cluster.
    pub cluster: ClusterId,
    /// The IDs that its data directory had in that cluster, before it was removed and rejoined.
    pub earlier_ids: Vec<NodeId>,
    /// The server's version, with its build metadata.
    pub version: &'static str,
    /// The URL at which peers reach this node.
    pub own_url: PeerUrl,
    /// `--data`, whose free space is reported in the metrics.
    pub data: PathBuf,
    /// The host names that browsers may use for this node.
    pub guard: Guard,
    /// The security warning if other machines can reach this node. Index 0 applies while
    /// authentication is disabled, and index 1 while it is enabled.
    pub exposure_warnings: [Option<String>; 2],
    /// The embedded web UI, served for paths outside `/v1/`.
    pub page: Option<PageFn>,
    /// The client URLs in etcd's member list. Empty: `own_url`.
    pub client_urls: Vec<String>,
    /// Whether `--client-ca` is set, so that users can log in without a password.
    pub accepts_client_certs: bool,
    /// Whether `--expect` is set, so that the cluster manages its own membership.
    pub autoscales: bool,
    /// How long range replicas may rely on the range map after the leader of `main` confirms it.
    pub confirmed_for: Span,
}

/// The value of `--etcd-version` is malformed.
#[derive(Debug, thiserror::Error)]
#[error("expected three numbers, such as 3.7.0")]
struct InvalidVersion;

/// Parses `MAJOR.MINOR.PATCH`. Clients such as Patroni fail on any other form.
fn version(text: &str) -> Result<String, InvalidVersion> {
    let numbers: Result<Vec<u16>, _> = text.split('.').map(str::parse).collect();
    match numbers.as_deref() {
        Ok([major, minor, patch]) => Ok(format!("{major}.{minor}.{patch}")),
        _ => Err(InvalidVersion),
    }
}

/// Why a value of `--etcd-range` is invalid.
#[derive(Debug, thiserror::Error)]
enum RangePortError {
    #[error("expected the form PORT=NAME")]
    Syntax,
    #[error(transparent)]
    Name(#[from] InvalidName),
}

/// Parses `PORT=NAME`.
fn port(text: &str) -> Result<(u16, String), RangePortError> {
    let pair = text
        .trim()
        .split_once('=')
        .and_then(|(port, range)| Some((port.parse().ok()?, range)));
    let (port, range) = pair.ok_or(RangePortError::Syntax)?;
    check_name(range)?;
    Ok((port, range.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::{Args, FromArgMatches};

    #[test]
    fn progress_interval_is_honored_up_to_half_of_the_history() {
        for (flags, seconds) in [
            ("", 10),
            ("--history-seconds=4", 10),
            ("--watch-progress-notify-interval=2m", 120),
            ("--watch-progress-notify-interval=10m", 300),
            (
                "--watch-progress-notify-interval=10m --history-seconds=0",
                600,
            ),
            (
                "--watch-progress-notify-interval=10m --history-seconds=4",
                10,
            ),
        ] {
            let command = ApiOptions::augment_args(clap::Command::new("node").no_binary_name(true));
            let matches = command.get_matches_from(flags.split_whitespace());
            let options = ApiOptions::from_arg_matches(&matches).unwrap();
            assert_eq!(options.watch_progress().as_secs(), seconds, "{flags}");
        }
    }
}
