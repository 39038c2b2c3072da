//! `raftwerk node`: resolves a node's options and runs it, optionally under a supervisor.

pub mod config;
mod hangup;
mod previous_run;
pub mod restart;
pub mod stop_signals;
pub mod variables;

use crate::base::cluster_id;
use crate::ui;
use anyhow::{Result, anyhow, bail};
use clap::Args;
use previous_run::PreviousRun;
use raftwerk_api::auth::login::supervisor;
use raftwerk_core::ClusterId;
use raftwerk_disk::identity::private;
use raftwerk_disk::ownership::check_writable;
use raftwerk_disk::volume::has_log;
use raftwerk_node::admission::{StartError, StartFlags, StartMode, StartPlan};
use raftwerk_server::logging::{self, LogOptions};
use raftwerk_server::options::{DEFAULT_LISTEN, Listen, ListenRole, MissingAddress, NodeOptions};
use raftwerk_server::signals::{Signals, ignore_hangup};
use raftwerk_server::{
    ExitReason, archive_if_removed, has_been_member, must_finish_archive, read_join_state,
    wait_for_listen,
};
use raftwerk_wire::ids::NodeId;
use std::io;
use std::iter::repeat;
use tokio::task::spawn_blocking;
use tracing::info;

/// `raftwerk node`: the server's options, and the flags that need DNS or the data directory to resolve.
#[derive(Debug, Args)]
pub struct NodeCommand {
    /// Node ID: one listed in --initial-cluster, or an unused ID when joining. Not needed on
    /// restart. If omitted with --join, the cluster assigns an ID, and a removed node rejoins
    /// automatically.
    #[arg(long, value_name = "N", conflicts_with = "bootstrap")]
    id: Option<NodeId>,
    /// Cluster ID: up to 32 random hexadecimal digits, the same on all nodes. Not needed on
    /// restart.
    #[arg(long, value_name = "HEX", value_parser = cluster_id, conflicts_with = "bootstrap")]
    cluster: Option<ClusterId>,
    /// Listen address for clients, peers and the web UI. A bare port such as :7879 binds to
    /// loopback. An https:// prefix enables TLS, with mutual TLS between peers; all nodes must use
    /// the same scheme, except during --tls-migration.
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
    pub exit_with_parent: bool,
    /// `--join` is a translation of etcd's `--initial-cluster-state existing`.
    #[arg(skip)]
    pub joins_as_existing: bool,
}

impl NodeCommand {
    fn start_flags(&self) -> StartFlags {
        let mode = if self.options.bootstrap {
            StartMode::Bootstrap
        } else if self.joins_as_existing {
            StartMode::Existing
        } else if !self.options.join.is_empty() {
            StartMode::Join
        } else if !self.options.initial_cluster.is_empty() {
            StartMode::InitialCluster
        } else {
            StartMode::Restart
        };
        StartFlags {
            mode,
            id: self.id,
            cluster: self.cluster,
        }
    }

    /// Converts the flags to options, without consulting the data directory.
    fn flag_options(mut self, missing: MissingAddress) -> Result<NodeOptions> {
        // A supervisor crashes its nodes itself, so that it knows their state.
        if std::env::var_os(supervisor::VARIABLE).is_none() {
            self.options.api.crash = Some(restart::crash);
        }
        let flags = self.start_flags();
        let mut options = NodeOptions {
            // Zeros are placeholders, which `Self::options` resolves from the data directory.
            id: self.id.unwrap_or(NodeId(0)),
            cluster: self.cluster.unwrap_or(ClusterId(0)),
            page: Some(ui::page),
            version: crate::base::VERSION,
            ..self.options
        };
        options.names.cluster_assigns_id = flags.cluster_assigns_id();
        options.names.flags = flags;
        let mut listeners = vec![(ListenRole::Node, self.listen)];
        listeners.extend(repeat(ListenRole::Clients).zip(self.etcd_listen));
        listeners.extend(repeat(ListenRole::Probes).zip(self.listen_metrics_urls));
        listeners.extend(repeat(ListenRole::Dns).zip(self.dns));
        for (role, listen) in listeners {
            options
                .add_listener(role, listen, missing)
                .map_err(anyhow::Error::msg)?;
        }
        Ok(options)
    }

    /// Runs the startup checks that have no side effects, and returns their warnings.
    ///
    /// # Errors
    /// A node would reject these flags.
    pub fn check(self, has_data_flag: bool) -> Result<Vec<String>> {
        let options = self.flag_options(MissingAddress::Fail)?;
        if has_data_flag {
            options.check_data()?;
        }
        let mut warnings = options.warnings();
        if options.config.is_some()
            && let Err(err) = check_complete(&options, has_data_flag)
        {
            warnings.push(format!(
                "a node would not start with only these settings: {err}"
            ));
        }
        options.check_explicit_flags()?;
        Ok(warnings)
    }

    /// Builds the node's options from its flags and its data directory.
    ///
    /// # Errors
    /// A required flag is missing and cannot be recovered from the data directory.
    pub fn options(self) -> Result<NodeOptions> {
        let missing = match has_been_member(&self.options.data) {
            true => MissingAddress::BindLater,
            false => MissingAddress::Fail,
        };
        let mut options = self.flag_options(missing)?;
        let data = &options.data;
        check_writable(data)?;
        let flags = options.names.flags;
        // A removed node that may get a new ID starts over with an empty directory.
        if flags.must_archive(must_finish_archive(data)) {
            archive_removed_data(&options)?;
        }
        let previous = PreviousRun::read(data)?;
        let identity = previous.as_ref().map(|run| (run.node, run.cluster));
        let state = match read_join_state(data) {
            // Such a node does not depend on the file.
            Err(_) if identity.is_some() && !flags.rejoins() => None,
            state => state?,
        };
        let state = state.unwrap_or_default();
        // A log without an identity file is orphaned: a member has lost that file, and must not join
        // as a new node. The exception is an interrupted join, which has stored its assignment and
        // can be repeated.
        let has_orphaned_log = previous.is_none() && has_log(data) && state.assignment.is_none();
        match flags.plan(identity, &state) {
            Ok(StartPlan::Run(id, cluster)) => {
                options.id = id;
                options.cluster = cluster;
            }
            // The IDs remain placeholders until the node has an assignment.
            Ok(_) if !has_orphaned_log => options.names.cluster_assigns_id = true,
            Ok(_) | Err(StartError::NoIdentity) => bail!(previous_run::missing(data)),
            Err(StartError::OtherCluster) => bail!(
                "{} belongs to an existing cluster, and cannot be used for another. To rejoin, \
                 start the node with only --join and a member's address. Otherwise choose another \
                 directory with --data",
                data.display()
            ),
        }
        options.names.join_flag.clone_from(&options.join);
        options.names.stored_seeds = state.addresses();
        if options.names.cluster_assigns_id && options.join.is_empty() {
            options.join = state.addresses();
        }
        let is_restart = matches!(flags.mode, StartMode::Restart | StartMode::Bootstrap);
        // Only a plain restart takes the rest of its settings from the previous run.
        let resumed_run = previous.filter(|_| is_restart);
        if resumed_run.is_some() && options.advertise.is_none() && !options.bootstrap {
            options.advertise = Some(previous_run::url_of(options.listen)?);
        }
        // An unfinished join is repeated, through the nodes that the previous run knew.
        if let Some(run) = resumed_run.as_ref().filter(|run| run.is_joining) {
            let others = run.cluster_info.urls.iter();
            options.join.extend(others.map(|(_, url)| url.clone()));
        }
        if options.listen_tls {
            // `host:port` was expanded to a URL before the scheme was known.
            for url in options.advertise.iter_mut().chain(&mut options.join) {
                *url = url.replacen("http://", "https://", 1);
            }
        }
        options.cluster_info = resumed_run.map(|run| run.cluster_info);
        Ok(options)
    }
}

/// Checks that the flags and the data directory together identify a node, without changing either.
fn check_complete(options: &NodeOptions, has_data_flag: bool) -> Result<()> {
    if !has_data_flag {
        bail!("`data` is not set. Add it to the file, or pass --data");
    }
    let data = &options.data;
    let flags = options.names.flags;
    match (
        data.join("identity.json").try_exists(),
        read_join_state(data),
    ) {
        (Ok(true), _) if flags.mode == StartMode::Restart && options.advertise.is_none() => {
            previous_run::url_of(options.listen).map(drop)
        }
        (Ok(false), Ok(state)) => match flags.plan(None, &state.unwrap_or_default()) {
            Err(StartError::NoIdentity) => bail!(previous_run::missing(data)),
            _ => Ok(()),
        },
        // This includes a directory that only the node's user may read.
        _ => Ok(()),
    }
}

/// If this node was removed from its cluster, moves its old data aside so that it can join again.
/// Files that its flags refer to, such as certificates, stay in place.
fn archive_removed_data(options: &NodeOptions) -> Result<()> {
    let old = archive_if_removed(&options.data, &options.named_files());
    if let Some(old) = old? {
        let old = old.display();
        info!("this node is rejoining under a new ID; its old data is in {old}");
    }
    Ok(())
}

/// Runs the node until it shuts down. The caller must have called [`stop_signals::block`].
///
/// # Errors
/// The node failed to start or hit a fatal error.
pub async fn run(mut flags: NodeCommand) -> Result<()> {
    // Install signal handlers before anything slow, such as DNS resolution.
    let mut signals = Signals::catch()?;
    stop_signals::deliver()?;
    ignore_hangup()?;
    if flags.exit_with_parent {
        exit_when_parent_exits()?;
    } else {
        hangup::stop_with_terminal()?;
    }
    private::restrict_umask();
    logging::start(flags.log);
    let resolving = async {
        restart::wait_if_crashed().await;
        // A first start fails at once instead, so that a typo shows.
        if has_been_member(&flags.options.data) {
            flags.listen = wait_for_listen(&flags.options, &flags.listen).await;
        }
        spawn_blocking(|| flags.options()).await
    };
    let options_or_error = tokio::select! {
        joined = resolving => joined?,
        signal = signals.next() => {
            info!("received {signal} during startup; stopping");
            logging::flush();
            return Ok(());
        }
    };
    // The block keeps `?` from returning before the log is flushed.
    let result = async {
        raftwerk_server::run(options_or_error?, signals)
            .await
            .map_err(anyhow::Error::from)
    };
    let result = result.await;
    logging::flush();
    match result? {
        ExitReason::Stopped => Ok(()),
        // The node was removed and rejoins under a new ID. `rejoin` returns only if it fails.
        ExitReason::Removed => Err(anyhow!(
            "cannot rejoin: {}. Restart the node",
            restart::rejoin()
        )),
    }
}

/// Makes this process exit when its parent does, however the parent terminates.
///
/// Two mechanisms are needed. Watching the stdin pipe is portable, but does nothing while this
/// process is stopped. The parent death signal also kills a stopped process, but only on Linux, and
/// only if the parent exits after this call.
fn exit_when_parent_exits() -> Result<()> {
    use rustix::process::{Signal, getpid, kill_process};
    #[cfg(target_os = "linux")]
    rustix::process::set_parent_process_death_signal(Some(Signal::KILL))
        .map_err(|err| anyhow!("cannot set the parent death signal: {err}"))?;
    let watch = || {
        let result = io::copy(&mut io::stdin(), &mut io::sink());
        // An error on the pipe also means that the parent is gone.
        drop(result);
        // SIGTERM triggers a graceful shutdown. Signaling this process cannot fail.
        let _ = kill_process(getpid(), Signal::TERM);
    };
    let thread = std::thread::Builder::new().name("parent".to_string());
    thread
        .spawn(watch)
        .map_err(|err| anyhow!("cannot monitor the supervisor: {err}"))?;
    Ok(())
}
