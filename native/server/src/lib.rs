//! The server's driver: startup, the event loop that owns the node, and graceful shutdown.
//!
//! The event loop never blocks on a disk or a socket, and handles no client protocol.
//!
//! Start: lock the directory, read the log, boot the core, listen, dial. Stop: a leader transfers
//! leadership, and requests in progress are finished (`start::stop`). A node whose files are
//! complete may also be killed at any moment.
//!
//! Reading order: `options`, [`run`], `start`, `event_loop`; for ranges, `helper` and `replicas`.
//!
//! | work      | runs in                         | owns                                |
//! |-----------|---------------------------------|-------------------------------------|
//! | the node  | a task, `event_loop`            | the replicas of all groups          |
//! | the log   | `raftwerk_disk::flusher`        | log files                           |
//! | snapshots | `raftwerk_disk::snapshots`      | snapshot files                      |
//! | sockets   | tasks                           | connections; each queue has a limit |
//! | log lines | a thread of `logging`           | standard error                      |

mod disk;

mod event_loop;
mod helper;
mod join;
mod limits;
pub mod logging;
pub mod options;
mod publisher;
mod replicas;
mod report;
pub mod signals;
pub mod start;
mod systemd;
mod wait;

pub use join::address::wait_for_listen;
pub use join::archive::{archive_if_removed, must_finish_archive};
pub use join::record::{has_been_member, read as read_join_state};
pub use start::RunningNode;

use crate::options::NodeOptions;
use crate::signals::Signals;
use raftwerk_channels::error::NodeError;
use raftwerk_net::open_files;
use std::net::TcpListener;
use std::ops::ControlFlow;
use tokio::task::spawn_blocking;
use tracing::{error, info, warn};

// Mutants deliberately break Raft's rules, so they must never be compiled into a server.
const _: () = assert!(
    !raftwerk_core::SABOTAGE && !raftwerk_kv::SABOTAGE,
    "build the server alone: another crate of this build asks for the feature `mutants`"
);

/// Why a node exited without an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExitReason {
    /// It received a termination signal.
    Stopped,
    /// It has no `--id` and was removed from the cluster. On restart, it joins as a new node.
    Removed,
}

/// Runs a node until it fails or a signal arrives. The first signal starts a graceful shutdown, and
/// a second one exits immediately.
///
/// Call it inside a multi-threaded tokio runtime with I/O and time enabled.
///
/// # Errors
/// The node failed to start, a failure stopped it, or it stopped with incomplete files.
pub async fn run(mut options: NodeOptions, mut signals: Signals) -> Result<ExitReason, NodeError> {
    raftwerk_api::report_panics();
    let file_limit_warning = open_files::raise();
    open_files::check().map_err(|err| NodeError::Options(vec![err.to_string()]))?;
    let listener = tokio::select! {
        prepared = prepare(&mut options) => match prepared? {
            ControlFlow::Continue(listener) => listener,
            ControlFlow::Break(reason) => return Ok(reason),
        },
        signal = signals.next() => {
            info!(parent: &logging::node(options.id), "received {signal} during startup; stopping");
            return Ok(ExitReason::Stopped);
        }
    };
    let span = logging::node(options.id);
    // From here on the node may hold the only copy of some data, so a signal waits for the start
    // to finish, and is followed by a graceful shutdown.
    let start_options = options.clone();
    let mut starting = spawn_blocking(move || RunningNode::start(start_options, listener));
    let mut is_stopping = false;
    let started = loop {
        let signal = tokio::select! {
            started = &mut starting => break started,
            signal = signals.next() => signal,
        };
        if std::mem::replace(&mut is_stopping, true) {
            info!(parent: &span, "received {signal}; exiting immediately");
            return Ok(ExitReason::Stopped);
        }
        info!(parent: &span, "received {signal} during startup; stopping once the data is loaded");
    };
    let mut node = started.unwrap_or_else(|panic| std::panic::resume_unwind(panic.into_panic()))?;
    systemd::notify_ready(&span);
    systemd::notify_status(&span, "");
    let monitor = node.monitor(options.clone());
    if let Some(warning) = file_limit_warning {
        warn!(parent: &span, "{warning}");
    }
    let exit = tokio::select! {
        () = async {}, if is_stopping => Ok(ExitReason::Stopped),
        ended = node.ended() => ended.map(|()| ExitReason::Stopped),
        // A node whose ID the cluster assigned can get a new ID after its removal. It exits, and
        // its next start archives the old data and joins again.
        removed = monitor => removed.map(|()| ExitReason::Removed),
        signal = signals.next() => {
            info!(parent: &span, "received {signal}; stopping");
            Ok(ExitReason::Stopped)
        }
    };
    // With `--leave`, a node that is told to stop first removes itself from the cluster.
    let should_leave = options.placement.leave && matches!(exit, Ok(ExitReason::Stopped));
    let last_file_check = node.last_file_check();
    let stop = async {
        if should_leave {
            node.leave().await;
        }
        node.stop().await
    };
    let (exit, saved) = tokio::select! {
        saved = stop => (exit, saved),
        signal = signals.next() => {
            info!(parent: &span, "received {signal}; exiting immediately");
            // A second signal also cancels the restart that would follow a removal.
            (exit.map(|_| ExitReason::Stopped), last_file_check())
        }
    };
    match (exit, saved) {
        (Ok(ExitReason::Stopped), Err(loss)) => Err(loss),
        // An earlier failure remains the cause of the exit, and a removed node still rejoins.
        (exit, Err(loss)) => {
            error!(parent: &span, "{loss}");
            exit
        }
        (exit, Ok(())) => exit,
    }
}

/// Completes the options, and returns the node's socket. It loads no data, so it is safe to interrupt
/// at any point.
async fn prepare(
    options: &mut NodeOptions,
) -> Result<ControlFlow<ExitReason, TcpListener>, NodeError> {
    options.check_early()?;
    options.check_data()?;
    options.wait_for_valid_certificates().await;
    let listener = start::listen(options.listen)?;
    if options.advertise.is_none() && (options.names.cluster_assigns_id || !options.join.is_empty())
    {
        options.advertise = Some(join::address::advertised_url(options, &listener).await?);
    }
    if options.names.cluster_assigns_id {
        options.names.resolved_join = join::address::resolved_join(options).await;
    }
    let exit = join::starting::run(options, &listener).await?;
    Ok(exit.map_or(ControlFlow::Continue(listener), ControlFlow::Break))
}
