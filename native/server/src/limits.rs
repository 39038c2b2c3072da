//! Limits and timeouts for the event loop, startup, shutdown and logging.

use raftwerk_core::Span;
use std::time::Duration;

/// Routine events and messages that an observed node reports per half second. Load can produce
/// fifty times as many, which would be unreadable and slow the node down.
pub const OBSERVE_ROUTINE: u64 = 1_000;

/// The reduced rate while the node exceeds [`OBSERVE_ROUTINE`].
pub const OBSERVE_SAMPLE: u64 = 100;

/// The interval between views on the observe stream.
pub const OBSERVE_VIEW_INTERVAL: Span = Span::millis(50);

/// The longer interval on a busy node, and on a thin stream during a series of writes.
pub const OBSERVE_SLOW_INTERVAL: Span = Span::millis(200);

/// A thin stream repeats an unchanged state at this interval. The web UI labels an older one as stale.
pub const OBSERVE_IDLE_INTERVAL: Span = Span::millis(1_000);

/// The keys or history entries that one loop iteration's commands may touch. This takes tens of
/// milliseconds if they are scattered among millions.
pub const KEYS_PER_ITERATION: u64 = 4_096;

/// How long a stopping leader waits for a leadership transfer.
pub const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a stopping node waits for its event loop and disk.
pub const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// How long an exiting process waits for its log lines to be written.
pub const LOG_FLUSH_TIMEOUT: Duration = Duration::from_millis(500);

/// The capacity of the log line queue. Further lines are counted and dropped.
pub const LOG_LINES: usize = 1_024;

/// The queue's further room for the audit lines of administrators' changes.
pub const LOG_RESERVED_LINES: usize = 4_096;

/// Longer log messages are truncated.
pub const LOG_LINE_CHARS: usize = 4_096;

/// The default `--autopilot-stable-ms` in a cluster that was created with `--bootstrap`.
pub const BOOTSTRAP_STABLE_AFTER: Duration = Duration::from_secs(2);

/// How often a node reports the ranges that it leads, and checks whether replicas need to move.
pub const RANGE_REPORT_INTERVAL: Duration = Duration::from_millis(100);

/// How long `--leave` waits for one replica move before the node stops without leaving.
pub const LEAVE_MOVE_TIMEOUT: Duration = Duration::from_secs(80);

/// How long `--leave` waits for a leader, or for enough reachable nodes.
pub const LEAVE_BLOCKED_TIMEOUT: Duration = Duration::from_secs(20);

/// How long a node trusts its copy of the range map after `main` has confirmed that it is current.
pub const MAP_CONFIRMATION_TTL: Duration = Duration::from_secs(10);

/// A confirmation of the range map lasts at least this many election timeouts, even if that is
/// longer than [`MAP_CONFIRMATION_TTL`]. Otherwise an election in `main` could stall the ranges.
pub const MAP_CONFIRMATION_ELECTIONS: u64 = 10;
