//! The options of a node, and their checks.
//!
//! Guarantee: [`NodeOptions::check`] finds every error that shows without disk or network, and
//! describes each in one sentence that names the flag.

mod api;
pub mod bounds;
mod early;
mod listen;
pub mod names;
pub mod paths;
pub mod placement;
mod tls;
pub mod units;

pub use listen::ListenUrl;

use raftwerk_api::PageFn;
use raftwerk_api::limits::MAX_NODE_ID;
use raftwerk_core::autopilot::Policy;
use raftwerk_core::{ClusterId, Config, Limits, NodeId, Span, Timing};
use raftwerk_disk::limits::{RESERVE_BYTES, RESERVE_RECORDS};
use raftwerk_net::tls::TlsOptions;
use raftwerk_wire::entries::MAX_COMMAND_BYTES;
use raftwerk_wire::peer_url::PeerUrl;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

/// The options of a node, as `raftwerk node` takes them.
#[derive(Clone, Debug)]
pub struct NodeOptions {
    /// `--id`: this node, one of `initial_cluster`; from 1.
    pub id: u64,
    /// `--data`: directory of its log and identity; created if missing.
    pub data: PathBuf,
    /// `--config`: the file from which some of these options have come.
    pub config_file: Option<PathBuf>,
    /// `--listen`: where clients, peers and browsers connect. Default [`DEFAULT_LISTEN`].
    pub listen: SocketAddr,
    /// `--listen https://`: that port speaks only TLS, and so does this node to all others.
    pub listen_tls: bool,
    /// The files with certificates.
    pub tls: TlsOptions,
    /// `--advertise`: URL at which others reach it; `None`: what `initial_cluster` says.
    pub advertise: Option<String>,
    /// `--cluster`: the cluster's id. Nodes of another cluster are refused.
    pub cluster: ClusterId,
    /// `--initial-cluster`: every first member with the URL at which it is reached, in any
    /// order, such as `(1, "http://127.0.0.1:7901")`.
    pub initial_cluster: Vec<(u64, String)>,
    /// `--join`: nodes of a running cluster, which are asked to add this one as a learner. Then
    /// `initial_cluster` must be empty, and `advertise` is needed.
    pub join: Vec<String>,
    /// The cluster as its nodes describe it, if this node joins (see `join`); or as the data
    /// directory describes it, if this node is restarted without `join` and `initial_cluster`.
    pub cluster_info: Option<ClusterInfo>,
    /// `--autopilot`: the leader keeps this number of voters by itself, 3, 5 or 7.
    pub autopilot: Option<u64>,
    /// `--autopilot-stable-ms`: for how long a learner must be steady; `None`: 10,000.
    pub autopilot_stable_ms: Option<u64>,
    /// `--autopilot-dead-ms`: for how long a dead voter was silent; `None`: 30,000.
    pub autopilot_dead_ms: Option<u64>,
    /// Joining by name, and DNS.
    pub names: names::NameOptions,
    /// Ranges and scaling.
    pub placement: placement::PlacementOptions,
    /// `--allowed-hosts`: further names by which browsers may open this node.
    pub allowed_hosts: Vec<String>,
    /// `--enable-chaos`: open `POST /v1/chaos`.
    pub enable_chaos: bool,
    /// `--heartbeat-ms`: how long a leader is silent at most; `None`: the default, 50.
    pub heartbeat_ms: Option<u64>,
    /// `--election-ms-min`: shortest election timeout; `None`: the default, 500.
    pub election_ms_min: Option<u64>,
    /// `--election-ms-max`: longest election timeout; `None`: the default, 1,000, or twice the
    /// shortest when only that is given.
    pub election_ms_max: Option<u64>,
    /// `--lease-reads`: a leader serves `?read=lease` without asking the others. On at all nodes
    /// of a cluster or at none: it rests on votes that all of them withhold, for `election_ms_min`.
    pub lease_reads: bool,
    /// `--clock-drift-ppm`: how wrong a clock may run, in parts of a million, where leases are on;
    /// `None`: [`CLOCK_DRIFT_PPM`].
    pub clock_drift_ppm: Option<u64>,
    /// `--snapshot-entries`: a snapshot is taken after so many entries; `None`: 100,000.
    pub snapshot_entries: Option<u64>,
    /// `--snapshot-bytes`: or after so many bytes of them; `None`: 64 MiB.
    pub snapshot_bytes: Option<u64>,
    /// `--snapshot-keep`: entries kept from before a snapshot's end, for peers a little behind;
    /// `None`: 10,000, and no more than a tenth of `--snapshot-entries`.
    pub snapshot_keep: Option<u64>,
    /// `--disk-reserve`: bytes kept for a disk that runs full; 0: none; `None`: 24 MiB.
    pub disk_reserve: Option<u64>,
    /// `--etcd-listen`: further addresses for clients. They do not serve the routes for nodes.
    pub etcd_listen: Vec<ListenUrl>,
    /// `--listen-metrics-urls`: addresses that serve nothing but probes and metrics.
    pub listen_metrics_urls: Vec<ListenUrl>,
    /// `--etcd-advertise`: the client URLs of this node in etcd's member list.
    pub etcd_advertise: Vec<String>,
    /// `--name`: its name in that list.
    pub name: Option<String>,
    /// `--etcd-version`: the version that is reported to etcd's clients.
    pub etcd_version: Option<String>,
    /// `--quota-bytes`: the size of the store above which it takes no more data.
    pub quota_bytes: Option<u64>,
    /// `--backup-dir` and its companions.
    pub backups: Option<raftwerk_api::BackupSchedule>,
    /// `--max-concurrent-streams`: calls in progress on one connection of the etcd API.
    pub max_concurrent_streams: Option<u32>,
    /// The bounds of the history and of requests.
    pub bounds: bounds::BoundOptions,
    /// `--token-seconds`: how long the token of a user is valid.
    pub token_seconds: Option<u64>,
    /// `--watch-progress-notify-interval`.
    pub watch_progress_ms: Option<u64>,
    /// The embedded page, served for paths outside `/v1/`; `None`: there is none.
    pub page: Option<PageFn>,
    /// The version reported in the node's status.
    pub version: &'static str,
}

/// What a node has to know about a cluster that it joins.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterInfo {
    /// Ids of the first members of the cluster.
    pub founders: Vec<u64>,
    /// The URLs of the current members.
    pub urls: Vec<(u64, String)>,
}

/// Where a node listens by default: only this machine can reach it.
pub const DEFAULT_LISTEN: SocketAddr =
    SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 7878);

/// The default for the largest error of a clock where leases are on. Linux lets time services
/// correct a clock by a tenth of its rate at most; chrony uses up to 83,333 parts per million.
pub(crate) const CLOCK_DRIFT_PPM: u64 = 100_000;

/// The most first members of a cluster.
const MAX_FIRST_MEMBERS: usize = 9;

/// The longest time that the core takes, in milliseconds.
const LONGEST_MS: u64 = 24 * 3_600_000;

impl NodeOptions {
    /// Options with defaults for everything that has one.
    #[must_use]
    pub fn new(id: u64, data: PathBuf, cluster: ClusterId, members: Vec<(u64, String)>) -> Self {
        NodeOptions {
            id,
            data,
            config_file: None,
            listen: DEFAULT_LISTEN,
            listen_tls: false,
            tls: TlsOptions::default(),
            advertise: None,
            cluster,
            initial_cluster: members,
            join: Vec::new(),
            cluster_info: None,
            autopilot: None,
            autopilot_stable_ms: None,
            autopilot_dead_ms: None,
            names: names::NameOptions::default(),
            placement: placement::PlacementOptions::default(),
            allowed_hosts: Vec::new(),
            enable_chaos: false,
            heartbeat_ms: None,
            election_ms_min: None,
            election_ms_max: None,
            lease_reads: false,
            clock_drift_ppm: None,
            snapshot_entries: None,
            snapshot_bytes: None,
            snapshot_keep: None,
            disk_reserve: None,
            etcd_listen: Vec::new(),
            listen_metrics_urls: Vec::new(),
            etcd_advertise: Vec::new(),
            name: None,
            etcd_version: None,
            quota_bytes: None,
            backups: None,
            max_concurrent_streams: None,
            bounds: bounds::BoundOptions::default(),
            token_seconds: None,
            watch_progress_ms: None,
            page: None,
            version: env!("CARGO_PKG_VERSION"),
        }
    }

    /// Checks all options, and converts them for the node.
    ///
    /// # Errors
    /// Every reason, one sentence each.
    pub fn check(&self) -> Result<ValidOptions, Vec<String>> {
        let mut wrong = Vec::new();
        if self.id == 0 || self.initial_cluster.iter().any(|(id, _)| *id == 0) {
            wrong.push("0 is not a valid node ID; IDs start at 1".to_string());
        }
        let mut urls = if self.join.is_empty() && self.cluster_info.is_none() {
            self.check_first(&mut wrong)
        } else {
            self.check_joining(&mut wrong)
        };
        self.check_tls(&mut urls, &mut wrong);
        if let Some(id) = self.beyond_json() {
            wrong.push(format!(
                "node id {id} is too large; the largest is 2^53 - 1"
            ));
        }
        wrong.extend(self.wrong_values());
        if wrong.is_empty() {
            let config = self.config(0);
            Ok(ValidOptions { config, urls })
        } else {
            Err(wrong)
        }
    }

    /// The errors that do not depend on the node's place in its cluster.
    fn wrong_values(&self) -> Vec<String> {
        let (config, mut wrong) = (self.config(0), Vec::new());
        if let Err(reasons) = config.validate() {
            wrong.extend(reasons.iter().map(|why| with_flags(why)));
        }
        // With less, a leader could use up the reserve before it learns that it is in use.
        let reserve = self.disk_reserve.unwrap_or(RESERVE_BYTES);
        let least = config.limits.uncommitted_bytes + RESERVE_RECORDS;
        if reserve != 0 && reserve < least {
            wrong.push(format!(
                "--disk-reserve {reserve} is too small for a leader's pending writes. Use at \
                 least {least} bytes, or 0 to disable the reserve"
            ));
        }
        for (flag, ms) in [
            ("--heartbeat-ms", self.heartbeat_ms),
            ("--election-ms-min", self.election_ms_min),
            ("--election-ms-max", self.election_ms_max),
            ("--autopilot-stable-ms", self.autopilot_stable_ms),
            ("--autopilot-dead-ms", self.autopilot_dead_ms),
        ] {
            if ms > Some(LONGEST_MS) {
                wrong.push(format!("{flag} must be at most {LONGEST_MS} (one day)"));
            }
        }
        self.check_range_ports(&mut wrong);
        self.check_tls_dir(&mut wrong);
        wrong.extend(self.tls.protocols.server().err());
        wrong
    }

    /// An id that JSON in browsers cannot hold exactly.
    fn beyond_json(&self) -> Option<u64> {
        let named = self.initial_cluster.iter().map(|(id, _)| *id);
        named.chain([self.id]).find(|id| *id > MAX_NODE_ID)
    }

    /// Flags of a first member.
    fn check_first(&self, wrong: &mut Vec<String>) -> BTreeMap<u64, PeerUrl> {
        let mut urls = BTreeMap::new();
        for (id, text) in &self.initial_cluster {
            match PeerUrl::parse(text) {
                Ok(url) => {
                    if let Some((other, _)) = urls.iter().find(|(_, known)| **known == url) {
                        wrong.push(format!(
                            "--initial-cluster lists {url} for nodes {other} and {id}"
                        ));
                    } else if urls.insert(*id, url).is_some() {
                        wrong.push(format!("--initial-cluster lists node {id} twice"));
                    }
                }
                Err(why) => wrong.push(format!("--initial-cluster, node {id}: {why}")),
            }
        }
        if self.initial_cluster.is_empty() || self.initial_cluster.len() > MAX_FIRST_MEMBERS {
            wrong.push(format!(
                "--initial-cluster lists {} nodes; expected 1 to {MAX_FIRST_MEMBERS}",
                self.initial_cluster.len()
            ));
        }
        match &self.advertise {
            Some(text) => match PeerUrl::parse(text) {
                Ok(url) => drop(urls.insert(self.id, url)),
                Err(why) => wrong.push(format!("--advertise: {why}")),
            },
            None if !urls.contains_key(&self.id) && wrong.is_empty() => wrong.push(format!(
                "--initial-cluster does not include this node, {}: add {}=http://host:port",
                self.id, self.id
            )),
            None => {}
        }
        if !self.initial_cluster.iter().any(|(id, _)| *id == self.id) && self.advertise.is_some() {
            wrong.push(format!(
                "--initial-cluster does not include this node, {}",
                self.id
            ));
        }
        urls
    }

    /// Flags of a node that joins.
    fn check_joining(&self, wrong: &mut Vec<String>) -> BTreeMap<u64, PeerUrl> {
        if !self.initial_cluster.is_empty() {
            let why = "a joining node cannot be an initial member: use either --initial-cluster \
                       or --join";
            wrong.push(why.to_string());
        }
        for text in &self.join {
            if let Err(why) = raftwerk_peers::seeds::check(text) {
                wrong.push(format!("--join: {why}"));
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
                Err(why) => wrong.push(format!(
                    "the cluster reports an unusable URL for node {id}: {why}"
                )),
            }
        }
        match self.advertise.as_deref().map(PeerUrl::parse) {
            Some(Ok(url)) => drop(urls.insert(self.id, url)),
            Some(Err(why)) => wrong.push(format!("--advertise: {why}")),
            None => wrong.push("--join needs --advertise http://host:port".to_string()),
        }
        urls
    }

    /// The core's configuration with this seed.
    #[must_use]
    pub fn config(&self, seed: u64) -> Config {
        let mut config = Config::server(NodeId(self.id), self.cluster, seed);
        // Whatever this node's flags, it may lead one that takes larger requests.
        config.limits.command_bytes = MAX_COMMAND_BYTES as u64;
        let timing = &mut config.timing;
        config.switches.lease_reads = self.lease_reads;
        config.switches.snapshots = true;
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
        timing.transfer_limit = timing.election_max;
        timing.drift_ppm = self.clock_drift_ppm.unwrap_or(CLOCK_DRIFT_PPM);
        self.snapshot_limits(&mut config.limits);
        config.autopilot = self
            .autopilot
            .map(|target| self.policy(target, &config.timing));
        config
    }

    /// When snapshots are taken, and what is kept of the log.
    fn snapshot_limits(&self, limits: &mut Limits) {
        let entries = self.snapshot_entries.unwrap_or(limits.snapshot_entries);
        limits.snapshot_entries = entries;
        limits.snapshot_bytes = self.snapshot_bytes.unwrap_or(limits.snapshot_bytes);
        let keep = limits.retained_entries.min(entries / 10);
        limits.retained_entries = self.snapshot_keep.unwrap_or(keep);
    }

    /// The numbers of the autopilot.
    pub(crate) fn policy(&self, target: u64, timing: &Timing) -> Policy {
        let server = Policy::server(target);
        let or = |ms: Option<u64>, other: Span| ms.map_or(other, millis);
        let stable_after = or(self.autopilot_stable_ms, server.stable_after);
        Policy {
            contact: timing.election_max,
            stable_after,
            dead_after: or(self.autopilot_dead_ms, server.dead_after),
            // Half as long as a learner is watched, and no less than the core allows.
            pause: Span(stable_after.0 / 2).max(timing.heartbeat),
            ..server
        }
    }
}

/// Names in `core::Config`, and the flags of `raftwerk node` behind them.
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

/// An error of the core about its configuration, with the flags in the place of its own names.
fn with_flags(reason: &str) -> String {
    let reason = reason.trim_start_matches("autopilot: ").to_string();
    FLAGS
        .iter()
        .fold(reason, |text, (name, flag)| text.replace(name, flag))
}

/// Milliseconds from a flag, kept far from overflow.
fn millis(ms: u64) -> Span {
    Span(ms.min(LONGEST_MS) * 1_000)
}

/// Options that passed all checks.
#[derive(Clone, Debug)]
pub struct ValidOptions {
    /// The core's configuration; its seed is still 0.
    pub config: Config,
    /// The URL of each member, including this node.
    pub urls: BTreeMap<u64, PeerUrl>,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(id: u64, members: &[(u64, &str)]) -> NodeOptions {
        let members = members
            .iter()
            .map(|(id, url)| (*id, (*url).to_string()))
            .collect();
        NodeOptions::new(id, PathBuf::from("unused"), ClusterId(7), members)
    }

    #[test]
    fn what_is_wrong_is_said() {
        assert!(
            options(1, &[(1, "http://a:1"), (2, "http://b:1")])
                .check()
                .is_ok()
        );
        let wrong = |o: NodeOptions| o.check().expect_err("must be refused").join("; ");
        assert!(wrong(options(3, &[(1, "http://a:1")])).contains("does not include this node, 3"));
        assert!(wrong(options(1, &[(1, "http://a:1"), (1, "http://b:1")])).contains("twice"));
        let same = wrong(options(1, &[(1, "http://a:1"), (2, "http://a:1")]));
        assert!(same.contains("http://a:1 for nodes 1 and 2"), "{same}");
        assert!(wrong(options(1, &[])).contains("0 nodes"));
        assert!(wrong(options(0, &[(0, "http://a:1")])).contains("start at 1"));
        let joining = |advertise: Option<&str>, members: &[(u64, &str)]| {
            let mut joining = options(4, members);
            joining.join = vec!["http://a:1".to_string()];
            joining.advertise = advertise.map(str::to_string);
            joining
        };
        assert!(joining(Some("http://d:4"), &[]).check().is_ok());
        assert!(wrong(joining(None, &[])).contains("--advertise"));
        let both = joining(Some("http://d:4"), &[(4, "http://d:4")]);
        assert!(wrong(both).contains("cannot be an initial member"));
        assert!(wrong(options(1 << 53, &[(1 << 53, "http://a:1")])).contains("too large"));
        let mut piloted = options(1, &[(1, "http://a:1")]);
        piloted.autopilot = Some(3);
        assert!(piloted.check().is_ok());
        piloted.autopilot = Some(4);
        assert!(wrong(piloted.clone()).contains("--autopilot must be 3, 5 or 7"));
        (piloted.autopilot, piloted.autopilot_dead_ms) = (Some(3), Some(100));
        assert!(wrong(piloted).contains("--autopilot-dead-ms"));
        let mut keeping = options(1, &[(1, "http://a:1")]);
        for (bytes, good) in [(0, true), (1, false), (20 << 20, true), (8 << 20, false)] {
            keeping.disk_reserve = Some(bytes);
            assert_eq!(keeping.check().is_ok(), good, "{bytes}");
        }
        assert!(wrong(keeping).contains("at least 20971520 bytes, or 0"));
        let mut leasing = options(1, &[(1, "http://a:1")]);
        leasing.lease_reads = true;
        let drift = leasing.check().expect("good").config.timing.drift_ppm;
        assert!(
            drift > 83_333,
            "as fast as chrony corrects a clock: {drift}"
        );
        leasing.clock_drift_ppm = Some(500_000);
        assert!(wrong(leasing).contains("nothing of --election-ms-min for a lease"));
        let mut fast = options(1, &[(1, "http://a:1")]);
        fast.heartbeat_ms = Some(400);
        assert!(wrong(fast).contains("two heartbeats"));
    }
}
