//! The bounds of the inbox, the observe stream and watches, with their units.

use std::time::Duration;

/// Peer messages that wait for the loop; further ones are dropped, as a network would.
pub(crate) const INBOX_MESSAGES: usize = 4_096;

/// Bytes of entries in those messages.
pub(crate) const INBOX_MESSAGE_BYTES: u64 = 32 << 20;

/// Client requests that are queued for the loop. Further ones wait.
pub(crate) const INBOX_REQUESTS: usize = 4_096;

/// Bytes of commands in those requests.
pub(crate) const INBOX_REQUEST_BYTES: u64 = 32 << 20;

/// Status and health queries that are queued for the loop. Further ones fail as if the node were
/// unresponsive.
pub(crate) const INBOX_QUERIES: usize = 1_024;

/// Client requests per loop iteration, which bounds the delay for peer messages.
pub(crate) const REQUESTS_PER_ITERATION: usize = 512;

/// Items of the observe stream, the live feed of a node's events to the web UI, that are kept for
/// subscribers that reconnect.
pub(crate) const OBSERVE_RETAINED_ITEMS: usize = 16_384;

/// Subscribers of the observe stream.
pub const OBSERVE_SUBSCRIBERS: usize = 32;

/// Items handed to one subscriber at a time.
pub(crate) const OBSERVE_BATCH: usize = 256;

/// Events are still recorded for this long after the last subscriber left, so that it can reconnect
/// without a gap.
pub(crate) const OBSERVE_LINGER: Duration = Duration::from_secs(10);

/// How long a node retains its event history, in microseconds.
pub const HISTORY_WINDOW: u64 = 600_000_000;

/// The approximate memory limit for that history.
pub const EVENT_HISTORY_BYTES: usize = 4 << 20;

/// Memory for one node's recorded Raft messages and routine events, from which the web UI replays
/// what happened.
pub(crate) const TRACE_BYTES: usize = 3 << 20;

/// Messages and routine events that are recorded without sampling after each step of an election.
pub const ELECTION_ITEMS: usize = 300;

/// Bytes of events that a watch reads from the store at a time. The last event may exceed it.
pub(crate) const WATCH_UPDATE_BYTES: usize = 8 << 10;

/// Changes or keys that a watch visits at a time, in some tens of microseconds.
pub(crate) const WATCH_READ_STEPS: usize = 1_024;
