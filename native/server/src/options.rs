//! Node options and their validation.
//!
//! [`NodeOptions::check`] finds every error that needs no disk or network access, and describes
//! each in one sentence that names the flag.

mod api;
mod early;
mod listen;
mod listen_address;
pub mod names;
pub mod paths;
pub mod placement;
mod tls;
pub mod urls;
mod warnings;

pub use listen::{ListenRole, ListenUrl, MissingAddress};
pub use listen_address::Listen;
pub use raftwerk_api::options::units;

use clap::{Args, Command, FromArgMatches};
use raftwerk_api::limits::MAX_NODE_ID;
use raftwerk_api::{ApiOptions, PageFn};
use raftwerk_core::autopilot::Policy;
use raftwerk_core::{ClusterId, Config, Limits, Span, Timing};
use raftwerk_disk::limits::{RESERVE_BYTES, RESERVE_RECORDS};
use raftwerk_net::tls::TlsOptions;
use raftwerk_wire::entries::MAX_COMMAND_BYTES;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::peer_url::PeerUrl;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use urls::{member, url};

/// The options of a node. Fields that clap skips are resolved during startup.
#[derive(Clone, Debug, Args)]
pub struct NodeOptions {
    /// TOML configuration file.
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Data directory. Created if missing.
    #[arg(long, value_name = "DIR")]
    pub data: PathBuf,
    /// URL that peers use to reach this node [default: from --initial-cluster or --listen; for
    /// 0.0.0.0, the local address that routes to --join, or with --bootstrap that of the first network
    /// interface].
    #[arg(long, value_name = "URL", value_parser = url)]
    pub advertise: Option<String>,
    /// Create a cluster with a random ID if the data directory is empty. It serves at once, and nodes
    /// that --join it become voters automatically: three, and then five. Use it on one node only.
    #[arg(long, conflicts_with_all = ["initial_cluster", "bootstrap_members", "join", "expect", "autopilot"])]
    pub bootstrap: bool,
    /// Initial members, such as 1=host:port,2=host:port. Not needed on restart.
    #[arg(long, value_name = "LIST", value_delimiter = ',', value_parser = member)]
    pub initial_cluster: Vec<(NodeId, String)>,
    /// Bootstrap with only this majority of the initial members, given by the bootstrap IDs in
    /// their logs. Use it only if the other initial members have never been started.
    #[arg(long, value_name = "LIST", value_delimiter = ',', value_parser = bootstrap_id)]
    pub bootstrap_members: Vec<(NodeId, String)>,
    /// Join a running cluster as a learner through these nodes. A host name expands to all its
    /// addresses; srv://DOMAIN or srv://DOMAIN@NAMESERVER expands to its SRV targets.
    #[arg(
        long,
        value_name = "URLS",
        value_delimiter = ',',
        value_parser = url,
        conflicts_with = "initial_cluster"
    )]
    pub join: Vec<String>,
    /// Maintain this many voters (3, 5 or 7) by promoting stable learners and replacing dead
    /// voters. Must be the same on all nodes.
    #[arg(long, value_name = "VOTERS")]
    pub autopilot: Option<u64>,
    /// How long a node must be connected and up to date before it is promoted or assigned replicas.
    /// Applies to --autopilot, --bootstrap, --expect and ranges [default: 10000; 2000 in a cluster
    /// that was created with --bootstrap].
    #[arg(long, value_name = "MS", value_parser = units::millis)]
    pub autopilot_stable_ms: Option<u64>,
    /// How long a node must be unresponsive before it is replaced. Applies to --autopilot,
    /// --bootstrap, --expect and ranges [default: 30000].
    #[arg(long, value_name = "MS", value_parser = units::millis)]
    pub autopilot_dead_ms: Option<u64>,
    /// Additional names or IP addresses by which clients reach this node, such as a load
    /// balancer's. They are added to a generated certificate, and browsers may use them. Browsers can
    /// always use IP addresses, localhost and member host names.
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub allowed_hosts: Vec<String>,
    /// Leader heartbeat interval [default: 50].
    #[arg(long, value_name = "MS", value_parser = units::millis)]
    pub heartbeat_ms: Option<u64>,
    /// Minimum election timeout [default: 500].
    #[arg(long, value_name = "MS", value_parser = units::millis)]
    pub election_ms_min: Option<u64>,
    /// Maximum election timeout [default: twice the minimum].
    #[arg(long, value_name = "MS", value_parser = units::millis)]
    pub election_ms_max: Option<u64>,
    /// Maximum clock drift for --lease-reads, in parts per million. The default covers any rate
    /// correction by a Linux time service [default: 100000].
    #[arg(long, value_name = "PPM", requires = "lease_reads")]
    pub clock_drift_ppm: Option<u64>,
    /// Take a snapshot after this many log entries. Stores larger than 64 MiB take snapshots less
    /// often [default: 100000].
    #[arg(long, value_name = "ENTRIES")]
    pub snapshot_entries: Option<u64>,
    /// Also take a snapshot after this many bytes of log entries [default: 67108864].
    #[arg(long, value_name = "BYTES", value_parser = units::bytes)]
    pub snapshot_bytes: Option<u64>,
    /// Log entries to retain after a snapshot so that slow followers can catch up [default: 1/10 of
    /// --snapshot-entries, at most 10000].
    #[arg(long, value_name = "ENTRIES")]
    pub snapshot_keep: Option<u64>,
    /// Disk space reserved to keep the node running when the disk fills up. A leader rejects client
    /// writes while using the reserve. 0 disables it [default: 25165824; minimum: 20971520].
    #[arg(long, value_name = "BYTES", value_parser = units::bytes)]
    pub disk_reserve: Option<u64>,
    /// Client URLs to advertise in the etcd member list.
    #[arg(long, value_name = "URLS", value_delimiter = ',', value_parser = url)]
    pub etcd_advertise: Vec<String>,
    /// Flags that request handlers use.
    #[command(flatten)]
    pub api: ApiOptions,
    /// Ranges and scaling.
    #[command(flatten)]
    pub placement: placement::PlacementOptions,
    /// Certificates.
    #[command(flatten)]
    pub tls: TlsOptions,

    /// From `--id`, the data directory or the cluster. 0 until it is known.
    #[arg(skip)]
    pub id: NodeId,
    /// From `--cluster`, the data directory or the cluster.
    #[arg(skip = ClusterId(0))]
    pub cluster: ClusterId,
    /// From the cluster when joining, or from the data directory on restart.
    #[arg(skip)]
    pub cluster_info: Option<ClusterInfo>,
    /// The address of `--listen`.
    #[arg(skip = DEFAULT_LISTEN)]
    pub listen: SocketAddr,
    /// Whether that address and all peer connections use TLS.
    #[arg(skip)]
    pub listen_tls: bool,
    /// The addresses of `--etcd-listen`.
    #[arg(skip)]
    pub etcd_listen: Vec<ListenUrl>,
    /// The addresses of `--listen-metrics-urls`.
    #[arg(skip)]
    pub listen_metrics_urls: Vec<ListenUrl>,
    /// Discovery and DNS.
    #[arg(skip)]
    pub names: names::NameOptions,
    /// The embedded web UI, if any.
    #[arg(skip)]
    pub page: Option<PageFn>,
    /// The version reported in the node's status.
    #[arg(skip = env!("CARGO_PKG_VERSION"))]
    pub version: &'static str,
}

/// The information that a node needs to join a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterInfo {
    /// The IDs of the initial members.
    pub initial_members: Vec<NodeId>,
    /// The URLs of the current members.
    pub urls: Vec<(NodeId, String)>,
}

/// The default listen address, which only this machine can reach.
pub const DEFAULT_LISTEN: SocketAddr =
    SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 7878);

/// The default clock drift bound for lease reads. Linux lets a time service adjust the clock rate
/// by at most 10%; chrony uses up to 83,333 parts per million.
pub(crate) const CLOCK_DRIFT_PPM: u64 = 100_000;

/// The seed in a configuration that is only validated, or gets its real seed later.
const PLACEHOLDER_SEED: u64 = 0;

/// The maximum number of initial members.
const MAX_INITIAL_MEMBERS: usize = 9;

/// The maximum duration that the core accepts, in milliseconds.
const MAX_DURATION_MS: u64 = 24 * 3_600_000;

impl NodeOptions {
    /// Options with defaults for everything that has one.
    #[must_use]
    pub fn new(
        id: NodeId,
        data: PathBuf,
        cluster: ClusterId,
        members: Vec<(NodeId, String)>,
    ) -> Self {
        let defaults =
            Self::augment_args(Command::new("node")).get_matches_from(["node", "--data=."]);
        NodeOptions {
            id,
            data,
            cluster,
            initial_cluster: members,
            ..Self::from_arg_matches(&defaults).expect("only --data is required")
        }
    }

    /// Checks all options, and converts them for the node.
    ///
    /// # Errors
    /// One message for each invalid option.
    pub fn check(&self) -> Result<ValidOptions, Vec<String>> {
        let mut errors = Vec::new();
        if self.id == NodeId(0) || self.initial_cluster.iter().any(|(id, _)| *id == NodeId(0)) {
            errors.push("0 is not a valid node ID; IDs start at 1".to_string());
        }
        let uses_initial_cluster =
            !self.bootstrap && self.join.is_empty() && self.cluster_info.is_none();
        let mut urls = if uses_initial_cluster {
            self.check_initial_member(&mut errors)
        } else {
            self.check_joining(&mut errors)
        };
        self.check_tls(&mut urls, &mut errors);
        if let Some(id) = self.oversized_id() {
            errors.push(format!(
                "node id {id} is too large; the largest is 2^53 - 1"
            ));
        }
        errors.extend(self.value_errors());
        if errors.is_empty() {
            let config = self.config(PLACEHOLDER_SEED);
            Ok(ValidOptions {
                flags: raftwerk_peers::flags(&config, self.api.audit_summary()),
                config,
                urls,
            })
        } else {
            Err(errors)
        }
    }

    /// Validates the options that do not depend on cluster membership.
    fn value_errors(&self) -> Vec<String> {
        let config = self.config(PLACEHOLDER_SEED);
        let mut errors = Vec::new();
        if let Err(reasons) = config.validate() {
            errors.extend(reasons.iter().map(|reason| with_flags(reason)));
        }
        // The reserve is disk space for when the disk fills up. A leader notices that only after a
        // delay, so the reserve must hold all the writes that it may have accepted by then.
        let reserve = self.disk_reserve.unwrap_or(RESERVE_BYTES);
        let minimum = config.limits.uncommitted_bytes + RESERVE_RECORDS;
        if reserve != 0 && reserve < minimum {
            errors.push(format!(
                "--disk-reserve {reserve} is too small for a leader's pending writes. Use at \
                 least {minimum} bytes, or 0 to disable the reserve"
            ));
        }
        for (flag, ms) in [
            ("--heartbeat-ms", self.heartbeat_ms),
            ("--election-ms-min", self.election_ms_min),
            ("--election-ms-max", self.election_ms_max),
            ("--autopilot-stable-ms", self.autopilot_stable_ms),
            ("--autopilot-dead-ms", self.autopilot_dead_ms),
        ] {
            if ms > Some(MAX_DURATION_MS) {
                errors.push(format!(
                    "{flag} must be at most {MAX_DURATION_MS} (one day)"
                ));
            }
        }
        self.check_range_ports(&mut errors);
        self.check_tls_dir(&mut errors);
        errors.extend(self.tls.protocols.server().err().map(|err| err.to_string()));
        errors
    }

    /// The first node ID that a JavaScript number cannot represent exactly.
    fn oversized_id(&self) -> Option<NodeId> {
        let named = self.initial_cluster.iter().map(|(id, _)| *id);
        named.chain([self.id]).find(|id| id.0 > MAX_NODE_ID)
    }

    /// Validates the flags of an initial member, and returns the members' URLs.
    fn check_initial_member(&self, errors: &mut Vec<String>) -> BTreeMap<NodeId, PeerUrl> {
        let mut urls = BTreeMap::new();
        for (id, text) in &self.initial_cluster {
            match PeerUrl::parse(text) {
                Ok(url) => {
                    if let Some((other, _)) = urls.iter().find(|(_, known)| **known == url) {
                        errors.push(format!(
                            "--initial-cluster lists {url} for nodes {other} and {id}"
                        ));
                    } else if urls.insert(*id, url).is_some() {
                        errors.push(format!("--initial-cluster lists node {id} twice"));
                    }
                }
                Err(err) => errors.push(format!("--initial-cluster, node {id}: {err}")),
            }
        }
        if self.initial_cluster.is_empty() || self.initial_cluster.len() > MAX_INITIAL_MEMBERS {
            errors.push(format!(
                "--initial-cluster lists {} nodes; expected 1 to {MAX_INITIAL_MEMBERS}",
                self.initial_cluster.len()
            ));
        }
        match &self.advertise {
            Some(text) => match PeerUrl::parse(text) {
                Ok(url) => drop(urls.insert(self.id, url)),
                Err(err) => errors.push(format!("--advertise: {err}")),
            },
            // After an earlier error, this node's URL may be missing only because it was invalid.
            None if !urls.contains_key(&self.id) && errors.is_empty() => errors.push(format!(
                "--initial-cluster does not include this node, {}: add {}=http://host:port",
                self.id, self.id
            )),
            None => {}
        }
        // `--advertise` can override this node's URL, but cannot make the node an initial member.
        if !self.initial_cluster.iter().any(|(id, _)| *id == self.id) && self.advertise.is_some() {
            errors.push(format!(
                "--initial-cluster does not include this node, {}",
                self.id
            ));
        }
        urls
    }

    /// Validates the flags of a joining node, and returns the members' URLs.
    fn check_joining(&self, errors: &mut Vec<String>) -> BTreeMap<NodeId, PeerUrl> {
        if !self.initial_cluster.is_empty() {
            let message = "a joining node cannot be an initial member: use either --initial-cluster \
                       or --join";
            errors.push(message.to_string());
        }
        for text in &self.join {
            if let Err(err) = raftwerk_peers::seeds::check(text) {
                errors.push(format!("--join: {err}"));
            }
        }
        let mut urls = BTreeMap::new();
        for (id, text) in self
            .cluster_info
            .iter()
            .flat_map(|cluster_info| &cluster_info.urls)
        {
            match PeerUrl::parse(text) {
                Ok(url) => drop(urls.insert(*id, url)),
                Err(err) => errors.push(format!(
                    "the cluster reports an unusable URL for node {id}: {err}"
                )),
            }
        }
        match self.advertise.as_deref().map(PeerUrl::parse) {
            Some(Ok(url)) => drop(urls.insert(self.id, url)),
            Some(Err(err)) => errors.push(format!("--advertise: {err}")),
            None => errors.push("--join needs --advertise http://host:port".to_string()),
        }
        urls
    }

    /// The configuration of the Raft core. `seed` initializes its random number generator.
    #[must_use]
    pub fn config(&self, seed: u64) -> Config {
        let mut config = Config::server(self.id.main_replica(), self.cluster, seed);
        // Use the protocol's maximum, not this node's limit for requests. A follower with a higher
        // limit may forward a larger request to this node.
        config.limits.command_bytes = MAX_COMMAND_BYTES as u64;
        config.switches.lease_reads = self.api.lease_reads;
        config.switches.snapshots = true;
        let timing = &mut config.timing;
        if let Some(ms) = self.heartbeat_ms {
            timing.heartbeat = millis(ms);
        }
        if let Some(ms) = self.election_ms_min {
            timing.election_min = millis(ms);
            timing.election_max = millis(ms.saturating_mul(2));
        }
        if let Some(ms) = self.election_ms_max {
            timing.election_max = millis(ms);
        }
        // A leadership transfer is abandoned after one election timeout.
        timing.transfer_limit = timing.election_max;
        timing.drift_ppm = self.clock_drift_ppm.unwrap_or(CLOCK_DRIFT_PPM);
        self.snapshot_limits(&mut config.limits);
        config.autopilot = self
            .autopilot
            .map(|target| self.policy(target, &config.timing));
        config
    }

    /// Applies the snapshot and log retention flags.
    fn snapshot_limits(&self, limits: &mut Limits) {
        let entries = self.snapshot_entries.unwrap_or(limits.snapshot_entries);
        limits.snapshot_entries = entries;
        limits.snapshot_bytes = self.snapshot_bytes.unwrap_or(limits.snapshot_bytes);
        let default_retained = limits.retained_entries.min(entries / 10);
        limits.retained_entries = self.snapshot_keep.unwrap_or(default_retained);
    }

    /// The autopilot policy for `target` voters.
    pub(crate) fn policy(&self, target: u64, timing: &Timing) -> Policy {
        let defaults = Policy::server(target);
        let millis_or = |ms: Option<u64>, default: Span| ms.map_or(default, millis);
        let stable_after = millis_or(self.autopilot_stable_ms, defaults.stable_after);
        Policy {
            // A member counts as alive if it has responded within this time.
            contact: timing.election_max,
            stable_after,
            dead_after: millis_or(self.autopilot_dead_ms, defaults.dead_after),
            // How long the autopilot waits after a membership change or an election. The core
            // requires at least one heartbeat interval.
            pause: Span(stable_after.0 / 2).max(timing.heartbeat),
            ..defaults
        }
    }
}

/// Maps field names in the core's error messages to the flags of `raftwerk node`. Some patterns
/// include the next word, so that the same word in prose ("two heartbeats") is left alone.
const FLAGS: [(&str, &str); 10] = [
    ("election_min", "--election-ms-min"),
    ("election_max", "--election-ms-max"),
    ("heartbeat must", "--heartbeat-ms must"),
    ("snapshot_entries", "--snapshot-entries"),
    ("snapshot_bytes", "--snapshot-bytes"),
    ("drift_ppm", "--clock-drift-ppm"),
    ("target must", "--autopilot must"),
    ("stable_after", "--autopilot-stable-ms"),
    ("dead_after", "--autopilot-dead-ms"),
    ("contact", "--election-ms-max"),
];

/// Rewrites a configuration error from the core so that it names flags instead of fields.
fn with_flags(reason: &str) -> String {
    let reason = reason.trim_start_matches("autopilot: ").to_string();
    FLAGS
        .iter()
        .fold(reason, |text, (name, flag)| text.replace(name, flag))
}

/// Parses `NODE=DISK`: a node ID, and the disk ID of its data directory.
fn bootstrap_id(text: &str) -> Result<(NodeId, String), &'static str> {
    const EXPECTED: &str = "expected a bootstrap ID from a node's log, such as 1=6c0f2d9a51e84b37";
    let (node, disk) = text.trim().split_once('=').ok_or(EXPECTED)?;
    match (node.parse::<u64>(), u64::from_str_radix(disk, 16)) {
        (Ok(node), Ok(disk)) => Ok((NodeId(node), format!("{disk:016x}"))),
        _ => Err(EXPECTED),
    }
}

/// Converts a flag's milliseconds, capped to prevent overflow.
fn millis(ms: u64) -> Span {
    Span(ms.min(MAX_DURATION_MS) * 1_000)
}

/// Options that passed all checks.
#[derive(Clone, Debug)]
pub struct ValidOptions {
    /// The core's configuration. Its random seed is still a placeholder.
    pub config: Config,
    /// The URL of each member, including this node.
    pub urls: BTreeMap<NodeId, PeerUrl>,
    /// The flags that must match on all nodes.
    pub flags: raftwerk_peers::Flags,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(id: u64, members: &[(u64, &str)]) -> NodeOptions {
        let members = members
            .iter()
            .map(|(id, url)| (NodeId(*id), (*url).to_string()))
            .collect();
        NodeOptions::new(NodeId(id), PathBuf::from("unused"), ClusterId(7), members)
    }

    #[test]
    fn invalid_options_are_reported() {
        assert!(
            options(1, &[(1, "http://a:1"), (2, "http://b:1")])
                .check()
                .is_ok()
        );
        let error_of = |invalid: NodeOptions| {
            invalid
                .check()
                .expect_err("the options are invalid")
                .join("; ")
        };
        assert!(
            error_of(options(3, &[(1, "http://a:1")])).contains("does not include this node, 3")
        );
        assert!(error_of(options(1, &[(1, "http://a:1"), (1, "http://b:1")])).contains("twice"));
        let same = error_of(options(1, &[(1, "http://a:1"), (2, "http://a:1")]));
        assert!(same.contains("http://a:1 for nodes 1 and 2"), "{same}");
        assert!(error_of(options(1, &[])).contains("0 nodes"));
        assert!(error_of(options(0, &[(0, "http://a:1")])).contains("start at 1"));
        let joining = |advertise: Option<&str>, members: &[(u64, &str)]| {
            let mut joining = options(4, members);
            joining.join = vec!["http://a:1".to_string()];
            joining.advertise = advertise.map(str::to_string);
            joining
        };
        assert!(joining(Some("http://d:4"), &[]).check().is_ok());
        assert!(error_of(joining(None, &[])).contains("--advertise"));
        let both = joining(Some("http://d:4"), &[(4, "http://d:4")]);
        assert!(error_of(both).contains("cannot be an initial member"));
        assert!(error_of(options(1 << 53, &[(1 << 53, "http://a:1")])).contains("too large"));
        let mut autopilot = options(1, &[(1, "http://a:1")]);
        autopilot.autopilot = Some(3);
        assert!(autopilot.check().is_ok());
        autopilot.autopilot = Some(4);
        assert!(error_of(autopilot.clone()).contains("--autopilot must be 3, 5 or 7"));
        autopilot.autopilot = Some(3);
        autopilot.autopilot_dead_ms = Some(100);
        assert!(error_of(autopilot).contains("--autopilot-dead-ms"));
        // The disk reserve must be 0 (disabled), or at least 20 MiB.
        let mut reserving = options(1, &[(1, "http://a:1")]);
        for (bytes, is_valid) in [(0, true), (1, false), (20 << 20, true), (8 << 20, false)] {
            reserving.disk_reserve = Some(bytes);
            assert_eq!(reserving.check().is_ok(), is_valid, "{bytes}");
        }
        assert!(error_of(reserving).contains("at least 20971520 bytes, or 0"));
        let mut lease_reads = options(1, &[(1, "http://a:1")]);
        lease_reads.api.lease_reads = true;
        let drift = lease_reads
            .check()
            .expect("the options are valid")
            .config
            .timing
            .drift_ppm;
        assert!(
            drift > 83_333,
            "as fast as chrony corrects a clock: {drift}"
        );
        // A drift of 50% leaves no time in which a lease would be safe.
        lease_reads.clock_drift_ppm = Some(500_000);
        assert!(error_of(lease_reads).contains("nothing of --election-ms-min for a lease"));
        // Two heartbeats must fit into the minimum election timeout, which is 500 ms by default.
        let mut slow_heartbeat = options(1, &[(1, "http://a:1")]);
        slow_heartbeat.heartbeat_ms = Some(400);
        assert!(error_of(slow_heartbeat).contains("two heartbeats"));
    }
}
