//! One node of a cluster as a process: start, life, end.
//!
//! Start: lock the directory, read the log, boot the core, listen, dial. Stop: a leader transfers
//! leadership, and requests in progress are finished (`start::stop`). A node may also be killed at
//! any moment, so there is nothing to save at the end.

mod alone;
mod disk;
mod event_loop;
mod join;
mod publisher;
mod replicas;
mod report;
pub mod start;

pub use start::Node;

use crate::client::Client;
use crate::error::NodeError;
use crate::limits::LAST_LINES;
use crate::logbook::Logbook;
use crate::open_files;
use crate::options::NodeOptions;
use crate::signals::Signals;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

/// Runs a node until it must stop, or until a signal arrives. The first signal stops it in order, a
/// second one at once.
///
/// Call it inside a multi-threaded tokio runtime with I/O and time enabled.
///
/// # Errors
/// Why it did not start, or why it had to stop.
pub async fn run(options: NodeOptions, mut signals: Signals) -> Result<(), NodeError> {
    let few_files = open_files::raise();
    open_files::check().map_err(|why| NodeError::Options(vec![why]))?;
    let id = options.id;
    let mut node = tokio::select! {
        node = begin(options) => node?,
        signal = signals.next() => {
            say(id, format!("received {signal} before it had started; stopping")).await;
            return Ok(());
        }
    };
    if let Some(warning) = few_files {
        node.say(&warning);
    }
    let ended = tokio::select! {
        ended = node.ended() => ended,
        signal = signals.next() => {
            node.say(&format!("received {signal}; stopping"));
            Ok(())
        }
    };
    tokio::select! {
        () = node.stop() => {}
        signal = signals.next() => say(id, format!("received {signal}; exiting at once")).await,
    }
    ended
}

/// Starts a node. Reading the log may take long and must not delay signals; it may be interrupted
/// at any moment.
async fn begin(mut options: NodeOptions) -> Result<Node, NodeError> {
    let checked = options.check().map_err(NodeError::Options)?;
    let listener = start::listen(options.listen)?;
    if !options.join.is_empty() {
        let client = Client::of_node(options.certificates(&checked)?);
        options.cluster_info = join::ask(&options, &client).await?;
    }
    let started = spawn_blocking(move || Node::start(options, listener)).await;
    started.unwrap_or_else(|panic| std::panic::resume_unwind(panic.into_panic()))
}

/// Logs a line for a node whose own log is not open.
async fn say(id: u64, line: String) {
    let (log, lines) = Logbook::start(id);
    log.line(line);
    let _ = timeout(LAST_LINES, spawn_blocking(|| lines.finish())).await;
}
