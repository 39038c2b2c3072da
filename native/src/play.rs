//! `raftwerk play`: a cluster of real processes on this machine, with one port to watch it, use it
//! and break it.
//!
//! The supervisor is not a node. It starts the nodes, serves the page, forwards requests to a
//! running node, relays the observe streams of the nodes, and carries out the faults that a person
//! asks for. So any node may be killed while the page stays. It listens on loopback only,
//! except for the poll (`--share`).
//!
//! Reading order: this file (start and end), `folder` and `ports` (what is kept), `process` and
//! `fleet` (the processes), `server` (routes), `forward`, `board`, `relay`, `pages`, `chaos`,
//! `cuts`.

mod board;
mod browser;
mod chaos;
mod cuts;
mod flags;
mod fleet;
mod folder;
pub(crate) mod forward;
mod forwarded_host;
mod pages;
mod ports;
mod process;
mod relay;
mod server;
pub(crate) mod viewer;

// The functions that read bytes from outside are public for `tests/decoders`.
use board::Board;
pub use flags::{DEFAULT_PORT, PlayFlags};
use fleet::{Fleet, FleetError, Launch};
use folder::Folder;
pub use folder::{Cluster, DEFAULT_NODES, MAX_NODES};
#[doc(hidden)]
use raftwerk_net::client::Client;
use raftwerk_net::listener::{self, ListenerPolicy};
use raftwerk_net::open_files;
use raftwerk_net::shutdown::ShutdownPhase;
use raftwerk_server::signals::Signals;
use std::fmt::Write as _;
use std::io::Write as _;
use std::net::{Ipv4Addr, TcpStream};
use std::os::fd::{AsFd, OwnedFd};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

/// A node answers within this time after its start.
const START: Duration = Duration::from_secs(20);
/// Time to deliver the last answers when all nodes have ended.
const PASS_ON: Duration = Duration::from_millis(100);
/// How often all nodes are started again because another program took one of their ports.
const STARTS: usize = 3;
/// The ports of a new cluster's nodes begin this far after the supervisor's.
const NODE_PORTS: u16 = 23;

/// Runs until Ctrl-C, SIGTERM or SIGHUP. When it returns, every process that it started is gone.
pub async fn run(flags: PlayFlags) -> Result<(), String> {
    let mut signals = Signals::catch()?.catch_hangup()?;
    let few_files = open_files::raise();
    let listener = inherited(flags.port).map_or_else(|| flags.listen(), Ok)?;
    let listener = adopt(listener)?;
    let port = listener.local_addr().map_err(|why| why.to_string())?.port();
    let shared = match flags.listen_shared()? {
        Some((listener, address)) => Some((adopt(listener)?, address)),
        None => None,
    };
    let folder = Folder::open(&flags.data)?;
    let (cluster, new) = folder.cluster(flags.nodes)?;
    let client = Client::default();
    let fleet = Fleet::new(launch(&folder, &cluster)?, client.clone());
    let board = Board::new(Arc::clone(&fleet));

    let started = tokio::select! {
        started = start(&folder, cluster, &fleet, port) => started,
        _ = signals.next() => Err(String::new()),
    };
    if let Err(why) = started {
        fleet.stop(signals.next()).await;
        // Being asked to end before everything ran is not a failure.
        return if why.is_empty() { Ok(()) } else { Err(why) };
    }
    relay::start(&board);
    let routes = server::routes(&board, &client);
    let (phase, phases) = tokio::sync::watch::channel(ShutdownPhase::default());
    let listeners = vec![(listener, ListenerPolicy::OPEN)];
    let mut serving = tokio::spawn(listener::serve(listeners, routes, None, phases.clone()));
    say(&describe(&fleet, &folder, port, new));
    if let Some((listener, address)) = shared {
        let routes = server::shared_routes(&board, &client, address.ip());
        let policy = ListenerPolicy {
            nodes: false,
            ..ListenerPolicy::OPEN
        };
        tokio::spawn(listener::serve(
            vec![(listener, policy)],
            routes,
            None,
            phases,
        ));
        say(&format!(
            "The poll is at http://{address}/poll\nWARNING: that address has no TLS. Unless \
             authentication is enabled, anyone who can reach it can change all keys and users."
        ));
    }
    if let Some(warning) = few_files {
        say(&warning);
    }
    if !flags.no_open {
        browser::open(&format!("http://127.0.0.1:{port}/"));
    }
    let failed = tokio::select! {
        _ = signals.next() => None,
        served = &mut serving => Some(format!("the server on port {port} stopped: {served:?}")),
    };
    phase.send_replace(ShutdownPhase::Closing);
    say("Stopping all nodes.");
    fleet.stop(signals.next()).await;
    if failed.is_none() {
        // Answers of the nodes still have to be delivered.
        let _ = tokio::time::timeout(PASS_ON, serving).await;
    }
    failed.map_or(Ok(()), Err)
}

/// The listener for this port, if standard input is one. `cargo xtask play` hands over its own in this
/// way, so that the port is never closed while a page is open.
fn inherited(port: u16) -> Option<std::net::TcpListener> {
    let socket = TcpStream::from(std::io::stdin().as_fd().try_clone_to_owned().ok()?);
    let address = socket.local_addr().ok()?;
    let fits = address.ip() == Ipv4Addr::LOCALHOST && [0, address.port()].contains(&port);
    (fits && socket.peer_addr().is_err()).then(|| OwnedFd::from(socket).into())
}

fn adopt(listener: std::net::TcpListener) -> Result<TcpListener, String> {
    listener
        .set_nonblocking(true)
        .and_then(|()| TcpListener::from_std(listener))
        .map_err(|why| format!("cannot listen: {why}"))
}

fn launch(folder: &Folder, cluster: &Cluster) -> Result<Launch, String> {
    let program = std::env::current_exe()
        .map_err(|why| format!("cannot locate the raftwerk binary: {why}"))?;
    let data = (1..=cluster.nodes)
        .map(|node| (node, folder.node(node)))
        .collect();
    Ok(Launch {
        program,
        cluster: cluster.cluster.clone(),
        data,
    })
}

/// Starts all nodes and waits until they answer. If another program took a port meanwhile, it
/// starts again with other ports.
async fn start(
    folder: &Folder,
    mut cluster: Cluster,
    fleet: &Arc<Fleet>,
    port: u16,
) -> Result<(), String> {
    let base = port.saturating_add(NODE_PORTS);
    for _ in 0..STARTS {
        cluster.ports = ports::choose(cluster.nodes, &cluster.ports, base)?;
        folder.write(&cluster)?;
        fleet.start(&cluster.ports).map_err(|cannot| match cannot {
            FleetError::Failed(why) | FleetError::Refused(why) => why,
            FleetError::NoSuchNode(node) => format!("there is no node {node}"),
        })?;
        let silent = wait_for_all(fleet).await;
        let taken = |node: &u64| fleet.port(*node).is_some_and(|port| !ports::is_free(port));
        let down = |node: &u64| {
            fleet
                .processes()
                .iter()
                .any(|p| p.node == *node && p.pid.is_none())
        };
        if silent.iter().any(|node| down(node) && taken(node)) {
            say("A port is already in use; retrying with different ports.");
            fleet.kill_all().await;
            continue;
        }
        if silent.len() as u64 == cluster.nodes {
            return Err(format!(
                "no node started; see the logs in {}/node-*/log.txt",
                folder.path().display()
            ));
        }
        return Ok(());
    }
    Err("cannot find free ports for the nodes; try again".to_string())
}

/// Waits for all nodes at the same time; returns those that do not answer.
async fn wait_for_all(fleet: &Arc<Fleet>) -> Vec<u64> {
    let mut waiting = JoinSet::new();
    for node in fleet.ids() {
        let fleet = Arc::clone(fleet);
        waiting.spawn(async move { (!fleet.answers(node, START).await).then_some(node) });
    }
    waiting.join_all().await.into_iter().flatten().collect()
}

fn describe(fleet: &Fleet, folder: &Folder, port: u16, new: bool) -> String {
    let kind = if new { "new" } else { "continued" };
    let mut text = format!("Raftwerk runs on http://127.0.0.1:{port}\n");
    let _ = writeln!(text, "  data    {} ({kind})", folder.path().display());
    for process in fleet.processes() {
        let (node, url) = (process.node, process.url);
        // Writing to a string does not fail.
        let _ = match process.pid {
            Some(pid) => writeln!(text, "  node {node}  process {pid}  {url}"),
            None => writeln!(text, "  node {node}  down; restart it in the web UI"),
        };
    }
    text + "A node that exits stays down until you restart it in the web UI.\nCtrl-C stops all \
            nodes."
}

/// Prints a line for the person at the terminal. If no one is there, that is not a reason to end.
fn say(text: &str) {
    let _ = writeln!(std::io::stdout(), "{text}");
}
