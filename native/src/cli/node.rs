//! `raftwerk node`: the flags of one node, and its end together with a supervisor.

mod listen;
mod previous_run;

use super::endpoints::{complete, url};
use crate::ui;
use clap::Args;
use listen::Listen;
use previous_run::PreviousRun;
use raftwerk_core::ClusterId;
use raftwerk_disk::identity::{JOINING_FILE, private};
use raftwerk_net::tls::TlsOptions;
use raftwerk_server::logging::{self, LogOptions};
use raftwerk_server::options::names::NameOptions;
use raftwerk_server::options::{DEFAULT_LISTEN, NodeOptions, units};
use raftwerk_server::signals::{Signals, survive_hangup};
use raftwerk_server::{Ending, set_aside_if_removed};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use tokio::task::spawn_blocking;
use tracing::info;

/// Flags of `raftwerk node`.
#[derive(Debug, Args)]
pub struct NodeFlags {
    /// TOML configuration file.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Node ID: one listed in --initial-cluster, or an unused ID when joining. Not needed on
    /// restart. If omitted with --join, the cluster assigns an ID, and a removed node rejoins
    /// automatically.
    #[arg(long, value_name = "N")]
    id: Option<u64>,
    /// Data directory. Created if missing.
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
    /// Listen address for clients, peers and the web UI. A bare port such as :7001 binds to
    /// loopback. An https:// prefix enables TLS, with mutual TLS between peers; all nodes must use
    /// the same scheme.
    #[arg(long, value_name = "ADDR", default_value_t = DEFAULT_LISTEN.into())]
    listen: Listen,
    /// URL that peers use to reach this node [default: from --initial-cluster or --listen; for
    /// 0.0.0.0, the local address that routes to --join].
    #[arg(long, value_name = "URL", value_parser = url)]
    advertise: Option<String>,
    /// Cluster ID: up to 32 random hexadecimal digits, the same on all nodes. Not needed on
    /// restart.
    #[arg(long, value_name = "HEX", value_parser = cluster_id)]
    cluster: Option<ClusterId>,
    /// Initial members, such as 1=host:port,2=host:port. Not needed on restart.
    #[arg(long, value_name = "LIST", value_delimiter = ',', value_parser = member)]
    initial_cluster: Vec<(u64, String)>,
    /// Join a running cluster as a learner through these nodes. A host name expands to all its
    /// addresses; srv://DOMAIN or srv://DOMAIN@NAMESERVER expands to its SRV targets.
    #[arg(
        long,
        value_name = "URLS",
        value_delimiter = ',',
        value_parser = url,
        conflicts_with = "initial_cluster"
    )]
    join: Vec<String>,
    /// Maintain this many voters (3, 5 or 7) by promoting stable learners and replacing dead
    /// voters. Must be the same on all nodes.
    #[arg(long, value_name = "VOTERS")]
    autopilot: Option<u64>,
    /// How long a node must be connected and up to date before it is promoted or assigned replicas.
    /// Applies to --autopilot, --expect and ranges [default: 10000].
    #[arg(long, value_name = "MS", value_parser = units::millis)]
    autopilot_stable_ms: Option<u64>,
    /// How long a node must be unresponsive before it is replaced. Applies to --autopilot, --expect
    /// and ranges [default: 30000].
    #[arg(long, value_name = "MS", value_parser = units::millis)]
    autopilot_dead_ms: Option<u64>,
    /// Additional host names that browsers may use for this node. IP addresses, localhost and
    /// member host names are always allowed.
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    allowed_hosts: Vec<String>,
    /// Enable fault injection at /v1/chaos, which lets HTTP clients cut links and trigger
    /// elections.
    #[arg(long)]
    enable_chaos: bool,
    /// Leader heartbeat interval [default: 50].
    #[arg(long, value_name = "MS", value_parser = units::millis)]
    heartbeat_ms: Option<u64>,
    /// Minimum election timeout [default: 500].
    #[arg(long, value_name = "MS", value_parser = units::millis)]
    election_ms_min: Option<u64>,
    /// Maximum election timeout [default: twice the minimum].
    #[arg(long, value_name = "MS", value_parser = units::millis)]
    election_ms_max: Option<u64>,
    /// Let the leader serve ?read=lease without contacting a quorum. Set it on all nodes or none,
    /// with the same --election-ms-min. Unsafe if clocks can stop: a leader in a paused, suspended
    /// or live-migrated VM may return stale values after a new leader is elected.
    #[arg(long)]
    lease_reads: bool,
    /// Maximum clock drift for --lease-reads, in parts per million. The default covers any rate
    /// correction by a Linux time service [default: 100000].
    #[arg(long, value_name = "PPM", requires = "lease_reads")]
    clock_drift_ppm: Option<u64>,
    /// Take a snapshot after this many log entries. Stores larger than 64 MiB take snapshots less
    /// often [default: 100000].
    #[arg(long, value_name = "ENTRIES")]
    snapshot_entries: Option<u64>,
    /// Also take a snapshot after this many bytes of log entries [default: 67108864].
    #[arg(long, value_name = "BYTES", value_parser = units::bytes)]
    snapshot_bytes: Option<u64>,
    /// Log entries to retain after a snapshot so that slow followers can catch up [default: 1/10 of
    /// --snapshot-entries, at most 10000].
    #[arg(long, value_name = "ENTRIES")]
    snapshot_keep: Option<u64>,
    /// Disk space reserved to keep the node running when the disk fills up. A leader rejects client
    /// writes while using the reserve. 0 disables it [default: 25165824; minimum: 20971520].
    #[arg(long, value_name = "BYTES", value_parser = units::bytes)]
    disk_reserve: Option<u64>,
    /// Additional client listen addresses (http:// or https://). Without a value, uses etcd's
    /// default, 127.0.0.1:2379.
    #[arg(long, value_name = "URLS", value_delimiter = ',')]
    #[arg(num_args = 0..=1, default_missing_value = "127.0.0.1:2379")]
    etcd_listen: Vec<Listen>,
    /// Listen addresses that serve only health probes and metrics (http:// or https://).
    #[arg(long, value_name = "URLS", value_delimiter = ',')]
    listen_metrics_urls: Vec<Listen>,
    /// Client URLs to advertise in the etcd member list.
    #[arg(long, value_name = "URLS", value_delimiter = ',', value_parser = url)]
    etcd_advertise: Vec<String>,
    /// Serve DNS over UDP and TCP on this address, using the keys under /skydns/. Queries are not
    /// authenticated.
    #[arg(long, value_name = "ADDR")]
    dns: Option<Listen>,
    /// Node name in the etcd member list.
    #[arg(long, value_name = "NAME", overrides_with = "name")]
    name: Option<String>,
    /// Version reported to etcd clients [default: 3.5.24].
    #[arg(long, value_name = "VERSION", value_parser = version)]
    etcd_version: Option<String>,
    /// Storage quota per Raft group, including history. New data is rejected above it
    /// [default: 0, no limit].
    #[arg(long, value_name = "BYTES", value_parser = units::bytes)]
    quota_bytes: Option<u64>,
    /// Directory for scheduled backups, preferably on a different disk than --data.
    #[arg(long, value_name = "DIR")]
    backup_dir: Option<PathBuf>,
    /// Interval between scheduled backups [default: 3600].
    #[arg(long, value_name = "SECONDS", requires = "backup_dir")]
    #[arg(value_parser = units::within::<u64>(units::seconds, 1..=31_536_000))]
    backup_interval: Option<u64>,
    /// Number of scheduled backups to retain [default: 24].
    #[arg(long, value_name = "FILES", requires = "backup_dir", value_parser = clap::value_parser!(u16).range(1..))]
    backup_keep: Option<u16>,
    /// Maximum concurrent calls per gRPC connection, and across the JSON gateway. Additional calls
    /// wait [default: 32768, the maximum].
    #[arg(long, value_name = "CALLS", value_parser = clap::value_parser!(u32).range(1..))]
    max_concurrent_streams: Option<u32>,
    /// Interval between progress notifications for idle etcd watches that request them. Clamped to between
    /// 100ms and 10s; 0 selects the default [default: 10s].
    #[arg(long, value_name = "MS", value_parser = units::millis)]
    watch_progress_notify_interval: Option<u64>,
    /// Authentication token TTL [default: 300].
    #[arg(long, value_name = "SECONDS", value_parser = units::within::<u64>(units::seconds, 1..=31_536_000))]
    token_seconds: Option<u64>,
    #[command(flatten)]
    bounds: raftwerk_server::options::bounds::BoundOptions,
    #[command(flatten)]
    placement: raftwerk_server::options::placement::PlacementOptions,
    #[command(flatten)]
    tls: TlsOptions,
    #[command(flatten)]
    log: LogOptions,
    /// Exit when standard input closes; `raftwerk play` uses this.
    #[arg(long, hide = true, conflicts_with = "config")]
    pub(super) exit_with_parent: bool,
}

/// Clients such as Patroni fail on any other form.
fn version(text: &str) -> Result<String, &'static str> {
    let numbers: Result<Vec<u16>, _> = text.split('.').map(str::parse).collect();
    match numbers.as_deref() {
        Ok([major, minor, patch]) => Ok(format!("{major}.{minor}.{patch}")),
        _ => Err("expected three numbers, such as 3.5.24"),
    }
}

impl NodeFlags {
    /// The options as the flags give them, before the data directory has completed them.
    fn given(self) -> Result<NodeOptions, String> {
        let listen = self.listen.resolve("--listen")?;
        let resolve = |urls: &[Listen], flag| -> Result<Vec<_>, _> {
            urls.iter().map(|url| url.resolve(flag)).collect()
        };
        let etcd_listen = resolve(&self.etcd_listen, "--etcd-listen")?;
        let listen_metrics_urls = resolve(&self.listen_metrics_urls, "--listen-metrics-urls")?;
        let dns = self
            .dns
            .as_ref()
            .map(|dns| dns.resolve("--dns"))
            .transpose()?;
        if dns.is_some_and(|dns| dns.tls) {
            return Err("--dns does not support TLS: omit https://".to_string());
        }
        let names = NameOptions {
            assigned_id: self.id.is_none() && !self.join.is_empty(),
            dns: dns.map(|dns| dns.address),
            ..NameOptions::default()
        };
        Ok(NodeOptions {
            id: self.id.unwrap_or(0),
            data: self.data,
            config_file: self.config,
            listen: listen.address,
            listen_tls: listen.tls,
            tls: self.tls,
            names,
            placement: self.placement,
            advertise: self.advertise,
            cluster: self.cluster.unwrap_or(ClusterId(0)),
            initial_cluster: self.initial_cluster,
            join: self.join,
            cluster_info: None,
            autopilot: self.autopilot,
            autopilot_stable_ms: self.autopilot_stable_ms,
            autopilot_dead_ms: self.autopilot_dead_ms,
            allowed_hosts: self.allowed_hosts,
            enable_chaos: self.enable_chaos,
            heartbeat_ms: self.heartbeat_ms,
            election_ms_min: self.election_ms_min,
            election_ms_max: self.election_ms_max,
            lease_reads: self.lease_reads,
            clock_drift_ppm: self.clock_drift_ppm,
            snapshot_entries: self.snapshot_entries,
            snapshot_bytes: self.snapshot_bytes,
            snapshot_keep: self.snapshot_keep,
            disk_reserve: self.disk_reserve,
            etcd_listen,
            listen_metrics_urls,
            etcd_advertise: self.etcd_advertise,
            name: self.name,
            etcd_version: self.etcd_version,
            quota_bytes: self.quota_bytes.filter(|bytes| *bytes > 0),
            backups: self.backup_dir.map(|dir| raftwerk_api::BackupSchedule {
                dir,
                interval: self.backup_interval.unwrap_or(3_600),
                keep: self.backup_keep.unwrap_or(24).into(),
            }),
            max_concurrent_streams: self.max_concurrent_streams,
            bounds: self.bounds,
            watch_progress_ms: self.watch_progress_notify_interval.filter(|ms| *ms > 0),
            token_seconds: self.token_seconds,
            page: Some(ui::page),
            version: super::VERSION,
        })
    }

    /// Runs those checks of a node that change nothing; returns its warnings.
    ///
    /// # Errors
    /// Why a node would refuse these flags.
    pub fn check(self, has_data: bool) -> Result<Vec<String>, String> {
        let options = self.given()?;
        if has_data {
            options.check_data().map_err(|why| why.to_string())?;
        }
        let warnings = options.gaps();
        options.check_given().map_err(|why| why.to_string())?;
        Ok(warnings)
    }

    /// The options of the node, from its flags and from its data directory.
    ///
    /// # Errors
    /// A flag is missing, and neither a default nor the data directory can replace it.
    pub fn options(self) -> Result<NodeOptions, String> {
        let (id, cluster) = (self.id, self.cluster);
        let mut options = self.given()?;
        let (data, assigned_id) = (&options.data, options.names.assigned_id);
        if assigned_id {
            leave_old_data(&options)?;
        }
        let previous = PreviousRun::read(data)?;
        options.names.any_cluster = previous.is_none() && cluster.is_none();
        let lost_identity = data.join("log").exists() && !data.join(JOINING_FILE).exists();
        let (id, cluster) = match &previous {
            Some(previous) => (
                id.or(Some(previous.node)),
                cluster.or(Some(previous.cluster)),
            ),
            None if assigned_id && !lost_identity => (Some(0), Some(options.cluster)),
            None => (id, cluster),
        };
        let again = options.initial_cluster.is_empty() && options.join.is_empty();
        let (Some(id), Some(cluster), false) = (id, cluster, again && previous.is_none()) else {
            return Err(previous_run::missing(data));
        };
        (options.id, options.cluster) = (id, cluster);
        let previous = previous.filter(|_| again);
        if previous.is_some() && options.advertise.is_none() {
            options.advertise = Some(previous_run::url_of(options.listen)?);
        }
        if let Some(previous) = previous.as_ref().filter(|run| run.still_joins) {
            let others = previous.cluster_info.urls.iter();
            options.join = others.map(|(_, url)| url.clone()).collect();
        }
        if options.listen_tls {
            // `host:port` was completed before the protocol was known.
            for url in options.advertise.iter_mut().chain(&mut options.join) {
                *url = url.replacen("http://", "https://", 1);
            }
        }
        options.cluster_info = previous.map(|previous| previous.cluster_info);
        Ok(options)
    }
}

/// Sets the data of a removed node aside, except for the files that its flags name.
fn leave_old_data(options: &NodeOptions) -> Result<(), String> {
    let old = set_aside_if_removed(&options.data, &options.named_files());
    if let Some(old) = old.map_err(|why| why.to_string())? {
        let old = old.display();
        info!("this node was removed and is rejoining; its old data is in {old}");
    }
    Ok(())
}

/// Runs the node to its end.
///
/// # Errors
/// Why it did not start, or why it had to stop.
pub async fn run(flags: NodeFlags) -> Result<(), String> {
    // Before anything that takes time, such as looking a name up.
    let mut signals = Signals::catch()?;
    survive_hangup()?;
    if flags.exit_with_parent {
        end_with_parent()?;
    }
    private::files();
    logging::start(flags.log);
    let options = tokio::select! {
        options = spawn_blocking(|| flags.options()) => options.map_err(|why| why.to_string())?,
        signal = signals.next() => {
            info!("received {signal} during startup; stopping");
            logging::flush();
            return Ok(());
        }
    };
    let ended = async {
        raftwerk_server::run(options?, signals)
            .await
            .map_err(|why| why.to_string())
    };
    let ended = ended.await;
    logging::flush();
    match ended? {
        Ending::Stopped => Ok(()),
        Ending::Removed => Err(format!("cannot rejoin: {}. Restart the node", start_over())),
    }
}

/// Replaces this process by the same command. So no thread of the removed node can write into the
/// directory of the new one.
fn start_over() -> std::io::Error {
    let mut words = std::env::args_os();
    let name = words.next().unwrap_or_default();
    // An upgrade may have replaced the file.
    let program = std::env::current_exe().ok().filter(|path| path.exists());
    let program = program.unwrap_or_else(|| name.clone().into());
    std::process::Command::new(program)
        .arg0(name)
        .args(words)
        .exec()
}

/// Ends this process when its parent is gone, however the parent ended.
///
/// There are two mechanisms, because each has a gap. The pipe works everywhere, but only while this
/// process runs: a frozen one would stay for ever. The signal of the system reaches a frozen
/// process, too, but only on Linux, and only if the parent ends after this call.
fn end_with_parent() -> Result<(), String> {
    use rustix::process::{Signal, getpid, kill_process};
    #[cfg(target_os = "linux")]
    rustix::process::set_parent_process_death_signal(Some(Signal::KILL))
        .map_err(|why| format!("cannot set the parent death signal: {why}"))?;
    let watch = || {
        let ended = std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
        // An error on the pipe also means that the parent is gone.
        drop(ended);
        // A signal to itself stops the node in order. This cannot fail.
        let _ = kill_process(getpid(), Signal::TERM);
    };
    let thread = std::thread::Builder::new().name("parent".to_string());
    thread
        .spawn(watch)
        .map_err(|why| format!("cannot monitor the supervisor: {why}"))?;
    Ok(())
}

/// The id of a cluster.
///
/// # Errors
/// What it must look like.
pub fn cluster_id(text: &str) -> Result<ClusterId, String> {
    let id = u128::from_str_radix(text, 16);
    id.map(ClusterId)
        .map_err(|_| "expected 1 to 32 hexadecimal digits".to_string())
}

/// A member with the URL at which it is reached.
///
/// # Errors
/// What it must look like.
pub fn member(text: &str) -> Result<(u64, String), String> {
    let member = text.split_once('=');
    let member = member.and_then(|(id, url)| Some((id.trim().parse().ok()?, complete(url))));
    member.ok_or_else(|| "a member must look like 1=http://host:port".to_string())
}
