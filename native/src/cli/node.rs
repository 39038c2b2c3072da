//! `raftwerk node`: the flags of one node, and its end together with a supervisor.

mod listen;
mod previous_run;

use crate::ui;
use clap::Args;
use listen::Listen;
use previous_run::PreviousRun;
use raftwerk_core::ClusterId;
use raftwerk_disk::identity::{JOINING_FILE, private};
use raftwerk_server::logging::{self, LogOptions};
use raftwerk_server::options::names::NameOptions;
use raftwerk_server::options::{DEFAULT_LISTEN, NodeOptions};
use raftwerk_server::signals::{Signals, survive_hangup};
use raftwerk_server::{Ending, set_aside_if_removed};
use std::os::unix::process::CommandExt;
use tokio::task::spawn_blocking;
use tracing::info;

/// `raftwerk node`: the server's options, and the flags that need DNS or the data directory to resolve.
#[derive(Debug, Args)]
pub struct NodeCommand {
    /// Node ID: one listed in --initial-cluster, or an unused ID when joining. Not needed on
    /// restart. If omitted with --join, the cluster assigns an ID, and a removed node rejoins
    /// automatically.
    #[arg(long, value_name = "N")]
    id: Option<u64>,
    /// Cluster ID: up to 32 random hexadecimal digits, the same on all nodes. Not needed on
    /// restart.
    #[arg(long, value_name = "HEX", value_parser = cluster_id)]
    cluster: Option<ClusterId>,
    /// Listen address for clients, peers and the web UI. A bare port such as :7001 binds to
    /// loopback. An https:// prefix enables TLS, with mutual TLS between peers; all nodes must use
    /// the same scheme.
    #[arg(long, value_name = "ADDR", default_value_t = DEFAULT_LISTEN.into())]
    listen: Listen,
    #[command(flatten)]
    options: NodeOptions,
    /// Additional client listen addresses (http:// or https://). Without a value, uses etcd's
    /// default, 127.0.0.1:2379.
    #[arg(long, value_name = "URLS", value_delimiter = ',')]
    #[arg(num_args = 0..=1, default_missing_value = "127.0.0.1:2379")]
    etcd_listen: Vec<Listen>,
    /// Listen addresses that serve only health probes and metrics (http:// or https://).
    #[arg(long, value_name = "URLS", value_delimiter = ',')]
    listen_metrics_urls: Vec<Listen>,
    /// Serve DNS over UDP and TCP on this address, using the keys under /skydns/. Queries are not
    /// authenticated.
    #[arg(long, value_name = "ADDR")]
    dns: Option<Listen>,
    #[command(flatten)]
    log: LogOptions,
    /// Exit when standard input closes; `raftwerk play` uses this.
    #[arg(long, hide = true, conflicts_with = "config")]
    pub(super) exit_with_parent: bool,
}

impl NodeCommand {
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
            assigned_id: self.id.is_none() && !self.options.join.is_empty(),
            dns: dns.map(|dns| dns.address),
            ..NameOptions::default()
        };
        Ok(NodeOptions {
            id: self.id.unwrap_or(0),
            cluster: self.cluster.unwrap_or(ClusterId(0)),
            listen: listen.address,
            listen_tls: listen.tls,
            etcd_listen,
            listen_metrics_urls,
            names,
            page: Some(ui::page),
            version: super::VERSION,
            ..self.options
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
pub async fn run(flags: NodeCommand) -> Result<(), String> {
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
