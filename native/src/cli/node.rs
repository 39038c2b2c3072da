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
    /// A TOML file with values for the other flags.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Id of this node: one of those in --initial-cluster or, to join a cluster, one that was never
    /// used. Not needed to restart a node: its data directory knows it. With --join and without --id,
    /// the cluster assigns one, and a removed node joins anew.
    #[arg(long, value_name = "N")]
    id: Option<u64>,
    /// Data directory of this node, created if missing.
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
    /// Address to listen on, for clients, other nodes and browsers. With a port alone, such as
    /// :7001, only this machine can connect. With https:// in front, it speaks only TLS, and nodes
    /// show certificates to each other; that must be the same for all nodes.
    #[arg(long, value_name = "ADDR", default_value_t = DEFAULT_LISTEN.into())]
    listen: Listen,
    /// URL at which other nodes reach this one [default: that of --initial-cluster, else that of
    /// --listen; for 0.0.0.0, the own address that leads to --join].
    #[arg(long, value_name = "URL", value_parser = url)]
    advertise: Option<String>,
    /// Id of the cluster: up to 32 hexadecimal digits, chosen once at random, the same for all
    /// nodes. Not needed to restart a node.
    #[arg(long, value_name = "HEX", value_parser = cluster_id)]
    cluster: Option<ClusterId>,
    /// All first members, such as 1=host:port,2=host:port. Not needed to restart a node.
    #[arg(long, value_name = "LIST", value_delimiter = ',', value_parser = member)]
    initial_cluster: Vec<(u64, String)>,
    /// Join a running cluster as a learner: URLs of some of its nodes. A name stands for all its
    /// addresses; srv://DOMAIN or srv://DOMAIN@NAMESERVER for the targets of its SRV records.
    #[arg(
        long,
        value_name = "URLS",
        value_delimiter = ',',
        value_parser = url,
        conflicts_with = "initial_cluster"
    )]
    join: Vec<String>,
    /// Keep this number of voters (3, 5 or 7) automatically: stable learners become voters, and
    /// learners replace dead voters. Must be the same for all nodes.
    #[arg(long, value_name = "VOTERS")]
    autopilot: Option<u64>,
    /// With --autopilot, --expect or ranges: how long a node must be connected and up to date before
    /// it becomes a voter or gets replicas [default: 10000].
    #[arg(long, value_name = "MS", value_parser = units::millis)]
    autopilot_stable_ms: Option<u64>,
    /// With --autopilot, --expect or ranges: how long a node must be silent before it is replaced
    /// [default: 30000].
    #[arg(long, value_name = "MS", value_parser = units::millis)]
    autopilot_dead_ms: Option<u64>,
    /// Additional host names under which browsers may open this node. Addresses, localhost and the
    /// names of the cluster's nodes always work.
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    allowed_hosts: Vec<String>,
    /// Enable /v1/chaos, with which anyone can cut links and fire timers over HTTP.
    #[arg(long)]
    enable_chaos: bool,
    /// Interval between the heartbeats of a leader [default: 50].
    #[arg(long, value_name = "MS", value_parser = units::millis)]
    heartbeat_ms: Option<u64>,
    /// Shortest time without a leader before an election [default: 500].
    #[arg(long, value_name = "MS", value_parser = units::millis)]
    election_ms_min: Option<u64>,
    /// Longest time without a leader before an election [default: twice the shortest].
    #[arg(long, value_name = "MS", value_parser = units::millis)]
    election_ms_max: Option<u64>,
    /// Let the leader serve ?read=lease without asking the others. Must be set on all nodes of a
    /// cluster or on none, with the same --election-ms-min. Safe only where clocks never stop: in a
    /// virtual machine that is paused, saved or migrated while it runs, the clock stands still, and
    /// a leader there may return old values after the others have elected a new one.
    #[arg(long)]
    lease_reads: bool,
    /// With --lease-reads: the largest error of a clock, in parts per million. The default covers
    /// every correction that a time service makes on Linux [default: 100000].
    #[arg(long, value_name = "PPM", requires = "lease_reads")]
    clock_drift_ppm: Option<u64>,
    /// Take a snapshot after this many entries; a store above 64 MiB waits longer [default: 100000].
    #[arg(long, value_name = "ENTRIES")]
    snapshot_entries: Option<u64>,
    /// Or after this many bytes of entries [default: 67108864].
    #[arg(long, value_name = "BYTES", value_parser = units::bytes)]
    snapshot_bytes: Option<u64>,
    /// How many entries before the end of a snapshot to keep, for nodes that are slightly behind
    /// [default: a tenth of --snapshot-entries, 10000 at most].
    #[arg(long, value_name = "ENTRIES")]
    snapshot_keep: Option<u64>,
    /// Disk space to reserve, in bytes. When the disk is full, the node uses it to keep running,
    /// but as leader refuses writes of clients until there is space again. 0: none [default:
    /// 25165824; 20971520 at least].
    #[arg(long, value_name = "BYTES", value_parser = units::bytes)]
    disk_reserve: Option<u64>,
    /// Further addresses for clients, each http:// or https://. Without a value: etcd's usual
    /// address, 127.0.0.1:2379.
    #[arg(long, value_name = "URLS", value_delimiter = ',')]
    #[arg(num_args = 0..=1, default_missing_value = "127.0.0.1:2379")]
    etcd_listen: Vec<Listen>,
    /// Addresses that serve only probes and metrics, each http:// or https://.
    #[arg(long, value_name = "URLS", value_delimiter = ',')]
    listen_metrics_urls: Vec<Listen>,
    /// URLs at which etcd's clients reach this node, for the member list.
    #[arg(long, value_name = "URLS", value_delimiter = ',', value_parser = url)]
    etcd_advertise: Vec<String>,
    /// Answer DNS at this address, over UDP and TCP, from the keys below /skydns/. It asks for no user.
    #[arg(long, value_name = "ADDR")]
    dns: Option<Listen>,
    /// Name of this node in etcd's member list.
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Version to report to etcd's clients [default: 3.5.24].
    #[arg(long, value_name = "VERSION", value_parser = version)]
    etcd_version: Option<String>,
    /// Size of the store above which it takes no more data [default: 0, no limit].
    #[arg(long, value_name = "BYTES", value_parser = units::bytes)]
    quota_bytes: Option<u64>,
    /// Write backups to this folder, which should be on another disk than the data.
    #[arg(long, value_name = "DIR")]
    backup_dir: Option<PathBuf>,
    /// Time between two of these backups [default: 3600].
    #[arg(long, value_name = "SECONDS", requires = "backup_dir")]
    #[arg(value_parser = units::within::<u64>(units::seconds, 1..=31_536_000))]
    backup_interval: Option<u64>,
    /// How many of these backups are kept [default: 24].
    #[arg(long, value_name = "FILES", requires = "backup_dir", value_parser = clap::value_parser!(u16).range(1..))]
    backup_keep: Option<u16>,
    /// Most calls in progress on one gRPC connection, and in the JSON gateway as a whole; further ones
    /// wait [default: 32768, which is also the most].
    #[arg(long, value_name = "CALLS", value_parser = clap::value_parser!(u32).range(1..))]
    max_concurrent_streams: Option<u32>,
    /// How long the token of a user is valid [default: 300].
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
        _ => Err("it must be three numbers, such as 3.5.24"),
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
            return Err("--dns does not speak TLS: leave out https://".to_string());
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
            token_seconds: self.token_seconds,
            page: Some(ui::page),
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
        info!("this node was removed, and joins anew; its old data is in {old}");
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
            info!("received {signal} before it had started; stopping");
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
        Ending::Removed => Err(format!(
            "cannot start over: {}. Start the node again",
            start_over()
        )),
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
        .map_err(|why| format!("cannot follow the end of the supervisor: {why}"))?;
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
        .map_err(|why| format!("cannot watch for the end of the supervisor: {why}"))?;
    Ok(())
}

/// The id of a cluster.
///
/// # Errors
/// What it must look like.
pub fn cluster_id(text: &str) -> Result<ClusterId, String> {
    let id = u128::from_str_radix(text, 16);
    id.map(ClusterId)
        .map_err(|_| "it must have 1 to 32 hexadecimal digits".to_string())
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
