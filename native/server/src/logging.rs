//! Writes `tracing` events to standard error.
//!
//! An event's span identifies its node, so several nodes can share a process. Logging never blocks,
//! because a full pipe or slow terminal must not stall the event loop. A dedicated thread writes
//! the lines. If its queue is full, lines are dropped and their count is logged. Part of the
//! queue is reserved for the audit lines of administrators' changes.

mod line;

use crate::limits::{LOG_FLUSH_TIMEOUT, LOG_LINES, LOG_RESERVED_LINES};
use clap::{Args, ValueEnum};
use line::{Line, LogSource};
use raftwerk_api::auth::audit;
use raftwerk_wire::ids::{NodeId, ReplicaId};
use std::io::Write;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use tracing::span::{Attributes, Id};
use tracing::{Event, Level, Span, Subscriber, error_span};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};
use tracing_subscriber::registry::Registry;

/// Logging flags.
#[derive(Clone, Copy, Debug, Default, Args)]
pub struct LogOptions {
    /// Minimum severity to log. Audit lines are always logged.
    #[arg(long, value_name = "LEVEL", default_value = "info", ignore_case = true)]
    log_level: LogLevel,
    /// Log format: plain text, or one JSON object per line.
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    log_format: LogFormat,
}

// The aliases are the values that only etcd has.
#[derive(Clone, Copy, Debug, Default, ValueEnum)]
enum LogLevel {
    #[value(aliases = ["dpanic", "panic", "fatal"])]
    Error,
    #[value(alias = "warning")]
    Warn,
    #[default]
    #[value(alias = "debug")]
    Info,
}

#[derive(Clone, Copy, Debug, Default, ValueEnum)]
enum LogFormat {
    #[default]
    #[value(alias = "console")]
    Text,
    Json,
}

static LOG: OnceLock<Arc<Backlog>> = OnceLock::new();

/// Starts the log of this process. Only the first call has an effect.
///
/// # Panics
/// If the operating system cannot start a thread.
pub fn start(options: LogOptions) {
    LOG.get_or_init(|| {
        let (subscriber, backlog) = subscriber(options, std::io::stderr());
        // A program that embeds a node may have a subscriber of its own.
        let _ = tracing::subscriber::set_global_default(subscriber);
        backlog
    });
}

/// Waits briefly for queued lines to be written. Call it before exiting.
pub fn flush() {
    if let Some(backlog) = LOG.get() {
        backlog.wait(LOG_FLUSH_TIMEOUT);
    }
}

/// The span for a node's log lines, enabled at every level. `id` is 0 until one is assigned.
#[must_use]
pub fn node(id: NodeId) -> Span {
    error_span!(parent: None, "node", node = id.0)
}

/// The span for a range replica's log lines.
#[must_use]
pub fn replica(node: NodeId, range: &str, replica: ReplicaId) -> Span {
    error_span!(parent: None, "replica", node = node.0, range, replica = replica.0)
}

/// Counts queued and dropped lines.
#[derive(Default)]
struct Backlog {
    /// Lines that are not written yet.
    queued: AtomicU64,
    /// Lines that did not fit into the queue, since the last note about that.
    dropped: AtomicU64,
}

impl Backlog {
    fn wait(&self, timeout: Duration) {
        let started = Instant::now();
        while self.queued.load(SeqCst) > 0 && started.elapsed() < timeout {
            std::thread::sleep(Duration::from_millis(1));
        }
    }
}

/// Creates a subscriber that queues lines, and starts a thread that writes them to `out`. A slow
/// output therefore never blocks the node.
fn subscriber(
    options: LogOptions,
    mut out: impl Write + Send + 'static,
) -> (impl Subscriber + Send + Sync, Arc<Backlog>) {
    let (lines, queue) = sync_channel::<Line>(LOG_LINES + LOG_RESERVED_LINES);
    let backlog = Arc::new(Backlog::default());
    let writer_backlog = Arc::clone(&backlog);
    let write_lines = move || {
        let mut write = |line: Line| {
            let written = out.write_all(line.format(options.log_format).as_bytes());
            if written.is_err() && line.is_audit() {
                audit::record_lost_line();
            }
        };
        for line in queue {
            write(line);
            let dropped = writer_backlog.dropped.swap(0, SeqCst);
            if dropped > 0 {
                write(Line::dropped_lines(dropped));
            }
            writer_backlog.queued.fetch_sub(1, SeqCst);
        }
    };
    let thread = std::thread::Builder::new().name("log lines".to_string());
    thread.spawn(write_lines).expect("a thread for log lines");
    let level = match options.log_level {
        LogLevel::Error => Level::ERROR,
        LogLevel::Warn => Level::WARN,
        LogLevel::Info => Level::INFO,
    };
    let queue = Queue {
        lines,
        backlog: Arc::clone(&backlog),
    };
    // Ignore library events: they name no node, and may contain client data.
    let ours = Targets::new()
        .with_target("raftwerk", level)
        .with_target(audit::TARGET, Level::INFO);
    (Registry::default().with(queue).with(ours), backlog)
}

/// Passes events to the writer thread.
struct Queue {
    lines: SyncSender<Line>,
    backlog: Arc<Backlog>,
}

impl Layer<Registry> for Queue {
    fn on_new_span(&self, fields: &Attributes<'_>, id: &Id, context: Context<'_, Registry>) {
        let mut source = LogSource::default();
        fields.record(&mut source);
        if let Some(span) = context.span(id) {
            span.extensions_mut().insert(source);
        }
    }

    fn on_event(&self, event: &Event<'_>, context: Context<'_, Registry>) {
        let span = context.event_span(event);
        let source = span.and_then(|span| span.extensions().get::<LogSource>().cloned());
        let line = Line::from_event(event, source.unwrap_or_default());
        let is_audit = line.is_audit();
        let queued = self.backlog.queued.fetch_add(1, SeqCst);
        let has_room = queued < LOG_LINES as u64 || line.is_reserved;
        if !has_room || self.lines.try_send(line).is_err() {
            if is_audit {
                audit::record_lost_line();
            }
            self.backlog.dropped.fetch_add(1, SeqCst);
            self.backlog.queued.fetch_sub(1, SeqCst);
        }
    }
}

#[cfg(test)]
mod tests;
