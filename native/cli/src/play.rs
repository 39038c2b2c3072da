//! `raftwerk play`: runs a local cluster of real processes, with one port for the web UI, the
//! client API and fault injection.
//!
//! The supervisor is not a node. It starts the nodes, serves the web UI, proxies requests to a
//! running node, relays the nodes' event streams and injects faults, so the UI survives the loss of
//! any node. It listens only on loopback, except for the poll example (`--share`).
//!
//! Reading order: this file (startup and shutdown), `data_dir` and `ports` (persistent state),
//! `process` and `fleet` (child processes), `server` (routes), `forward`, `event_hub`, `relay`,
//! `observe`, `chaos`, `cuts`.

mod chaos;
mod cuts;
mod data_dir;
mod event_hub;
mod flags;
mod fleet;
pub(crate) mod forward;
mod observe;
mod ports;
mod process;
mod relay;
mod server;

use crate::base::output::print_line;
use crate::ui::browser;
use anyhow::{Result, anyhow, bail};
use data_dir::PlayDir;
use futures_util::stream;
use raftwerk_net::pace::Capacity;
// `Cluster` parses untrusted input, and is public so that `tests/decoders` can fuzz it.
pub use data_dir::{Cluster, DEFAULT_NODES, MAX_NODES};
use event_hub::EventHub;
pub use flags::{DEFAULT_PORT, PlayFlags};
use fleet::{Fleet, FleetError, Launch};
use raftwerk_net::client::Client;
use raftwerk_net::listener::{self, ListenerPolicy};
use raftwerk_net::open_files;
use raftwerk_net::shutdown::ShutdownPhase;
use raftwerk_server::signals::Signals;
use std::fmt::Write as _;
use std::net::{Ipv4Addr, TcpStream};
use std::os::fd::{AsFd, OwnedFd};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

/// How long a node may take to respond after it is started.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(20);
/// How long to keep delivering responses after all nodes have exited.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(100);
/// How many times to try starting the nodes if another process takes one of their ports.
const START_ATTEMPTS: usize = 3;
/// A new cluster's node ports start at this offset from the supervisor's port: by default, at 7901.
const NODE_PORT_OFFSET: u16 = 23;

/// Runs until Ctrl-C, SIGTERM or SIGHUP. When it returns, every process that it started is gone.
pub async fn run(flags: PlayFlags) -> Result<()> {
    let mut signals = Signals::catch().and_then(Signals::catch_hangup)?;
    // The listener logs the clients that it rejects.
    raftwerk_server::logging::start(Default::default());
    let file_limit_warning = open_files::raise();
    let listener = inherited_listener(flags.port).map_or_else(|| flags.listen(), Ok)?;
    let listener = into_async(listener)?;
    let port = listener.local_addr()?.port();
    let shared = match flags.listen_shared()? {
        Some((listener, address)) => Some((into_async(listener)?, address)),
        None => None,
    };
    let dir = PlayDir::open(&flags.data)?;
    let (cluster, is_new) = dir.cluster(flags.nodes)?;
    let client = Client::default();
    let fleet = Fleet::new(launch(&dir, &cluster)?, client.clone());
    let hub = EventHub::new(Arc::clone(&fleet));

    let started = tokio::select! {
        started = start(&dir, cluster, &fleet, port) => Some(started),
        _ = signals.next() => None,
    };
    if !matches!(started, Some(Ok(()))) {
        fleet.stop(signals.next()).await;
        // `None` means that a signal interrupted startup, which is not a failure.
        return started.unwrap_or(Ok(()));
    }
    relay::start(&hub);
    let routes = server::routes(&hub, &client);
    let (shutdown, shutdown_receiver) = tokio::sync::watch::channel(ShutdownPhase::default());
    let listeners = vec![(listener, ListenerPolicy::OPEN)];
    let capacity = Arc::<Capacity>::default();
    let mut serving = tokio::spawn(listener::serve(
        stream::iter(listeners),
        routes,
        /* protocols */ None,
        Arc::clone(&capacity),
        shutdown_receiver.clone(),
    ));
    print_line(&describe(&fleet, &dir, port, is_new));
    // `--share` opens a second port, which serves only the demo voting app at `/poll` and its API.
    if let Some((listener, address)) = shared {
        let routes = server::shared_routes(&hub, &client, address.ip());
        let policy = ListenerPolicy {
            accepts_nodes: false,
            ..ListenerPolicy::OPEN
        };
        tokio::spawn(listener::serve(
            stream::iter([(listener, policy)]),
            routes,
            /* protocols */ None,
            capacity,
            shutdown_receiver,
        ));
        print_line(&format!(
            "The poll is at http://{address}/poll\nWARNING: that address has no TLS. Unless \
             authentication is enabled, anyone who can reach it can change all keys and users."
        ));
    }
    if let Some(warning) = file_limit_warning {
        print_line(&warning);
    }
    if !flags.no_open {
        browser::open(&format!("http://127.0.0.1:{port}/"));
    }
    let failed = tokio::select! {
        _ = signals.next() => None,
        served = &mut serving => Some(anyhow!("the server on port {port} stopped: {served:?}")),
    };
    shutdown.send_replace(ShutdownPhase::Closing);
    print_line("Stopping all nodes.");
    fleet.stop(signals.next()).await;
    if failed.is_none() {
        // Deliver the nodes' last responses.
        let _ = tokio::time::timeout(DRAIN_TIMEOUT, serving).await;
    }
    failed.map_or(Ok(()), Err)
}

/// Returns standard input if it is a listening socket on this port. `cargo xtask play` passes its
/// socket this way, so that the port stays open while a browser is connected.
fn inherited_listener(port: u16) -> Option<std::net::TcpListener> {
    let socket = TcpStream::from(std::io::stdin().as_fd().try_clone_to_owned().ok()?);
    let address = socket.local_addr().ok()?;
    // `--port 0` accepts any port.
    let is_expected_address =
        address.ip() == Ipv4Addr::LOCALHOST && (port == 0 || port == address.port());
    let is_listening = socket.peer_addr().is_err();
    (is_expected_address && is_listening).then(|| OwnedFd::from(socket).into())
}

fn into_async(listener: std::net::TcpListener) -> Result<TcpListener> {
    listener
        .set_nonblocking(true)
        .and_then(|()| TcpListener::from_std(listener))
        .map_err(|err| anyhow!("cannot listen: {err}"))
}

/// The settings that every node process is started with.
fn launch(dir: &PlayDir, cluster: &Cluster) -> Result<Launch> {
    let program = std::env::current_exe()
        .map_err(|err| anyhow!("cannot locate the raftwerk binary: {err}"))?;
    let data_dirs = (1..=cluster.nodes)
        .map(|node| (node, dir.node(node)))
        .collect();
    Ok(Launch {
        program,
        cluster: cluster.cluster.clone(),
        data_dirs,
    })
}

/// Starts all nodes and waits until they respond. Retries with other ports if one has been taken.
async fn start(dir: &PlayDir, mut cluster: Cluster, fleet: &Arc<Fleet>, port: u16) -> Result<()> {
    let base = port.saturating_add(NODE_PORT_OFFSET);
    for _ in 0..START_ATTEMPTS {
        cluster.ports = ports::choose(cluster.nodes, &cluster.ports, base)?;
        dir.write(&cluster)?;
        fleet
            .start(&cluster.ports)
            .map_err(|fleet_error| match fleet_error {
                FleetError::Failed(reason) | FleetError::WrongState(reason) => anyhow!(reason),
                FleetError::NoSuchNode(node) => anyhow!("there is no node {node}"),
            })?;
        let unresponsive = wait_for_all(fleet).await;
        let is_port_taken =
            |node: &u64| fleet.port(*node).is_some_and(|port| !ports::is_free(port));
        let has_exited = |node: &u64| {
            fleet
                .processes()
                .iter()
                .any(|child| child.node == *node && child.pid.is_none())
        };
        // Another process may have bound a port after it was chosen and before its node started.
        if unresponsive
            .iter()
            .any(|node| has_exited(node) && is_port_taken(node))
        {
            print_line("A port is already in use; retrying with different ports.");
            fleet.kill_all().await;
            continue;
        }
        if unresponsive.len() as u64 == cluster.nodes {
            bail!(
                "no node started; see the logs in {}/node-*/log.txt",
                dir.path().display()
            );
        }
        return Ok(());
    }
    Err(anyhow!("cannot find free ports for the nodes; try again"))
}

/// Waits for all nodes concurrently, and returns those that do not respond.
async fn wait_for_all(fleet: &Arc<Fleet>) -> Vec<u64> {
    let mut waiting = JoinSet::new();
    for node in fleet.ids() {
        let fleet = Arc::clone(fleet);
        waiting.spawn(async move {
            (!fleet.wait_until_responsive(node, STARTUP_TIMEOUT).await).then_some(node)
        });
    }
    waiting.join_all().await.into_iter().flatten().collect()
}

fn describe(fleet: &Fleet, dir: &PlayDir, port: u16, is_new: bool) -> String {
    let kind = if is_new { "new" } else { "continued" };
    let mut text = format!("Raftwerk runs on http://127.0.0.1:{port}\n");
    let _ = writeln!(text, "  data    {} ({kind})", dir.path().display());
    for process in fleet.processes() {
        let node = process.node;
        let url = process.url;
        // Writing to a string does not fail.
        let _ = match process.pid {
            Some(pid) => writeln!(text, "  node {node}  process {pid}  {url}"),
            None => writeln!(text, "  node {node}  down; restart it in the web UI"),
        };
    }
    text + "A node that exits stays down until you restart it in the web UI.\nCtrl-C stops all \
            nodes."
}
