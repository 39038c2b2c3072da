//! Limits on requests and responses.

use raftwerk_node::forward;
use std::time::Duration;

/// The read buffer size for a peer connection. The WebSocket library zeroes it before each read.
pub const PEER_READ_BYTES: usize = 16 << 10;

/// The interval between reads of the cgroup's memory limit, and the longest between measurements of
/// resident memory.
pub(crate) const MEMORY_LIMIT_INTERVAL: Duration = Duration::from_secs(1);

/// At the subscriber limit, one that does not accept a write within this time is disconnected.
pub(crate) const OBSERVE_WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// The interval between the batches of events that an observer gets, in microseconds.
pub(crate) const OBSERVE_BATCH_INTERVAL: u64 = 200_000;

/// The sampling window for observers, in microseconds. Routine events are too frequent to send them
/// all, so an observer gets one of each kind per window.
pub(crate) const OBSERVE_SAMPLE_WINDOW: u64 = 1_000_000;

/// How many events of one kind an observer gets per sampling window, if they are neither routine
/// nor essential. Votes are an example.
pub(crate) const OBSERVE_DETAILS: usize = 8;

/// Routine events are dropped while this many items are queued for an observer. At four times as
/// many, only essential events and node states are still added.
pub(crate) const OBSERVE_QUEUED_ITEMS: usize = 512;

/// A subscriber is disconnected if its pending batch exceeds this size.
pub(crate) const OBSERVE_BATCH_BYTES: usize = 4 << 20;

/// Concurrent requests for the recorded event history of the whole cluster.
pub(crate) const HISTORY_REQUESTS: usize = 4;

/// The timeout for collecting one node's event history.
pub(crate) const HISTORY_TIMEOUT: Duration = Duration::from_secs(2);

/// Longest frame accepted from a subscriber; subscribers have nothing to send.
pub(crate) const OBSERVE_INCOMING_BYTES: usize = 4_096;

/// The timeout for asking another node to inject a fault.
pub(crate) const CHAOS_FORWARD_TIMEOUT: Duration = Duration::from_secs(2);
/// The time that a node has to send its response before an injected crash.
pub(crate) const CRASH_DELAY: Duration = Duration::from_millis(100);

/// The maximum size of an item relayed from another node's observe stream.
pub const OBSERVE_ITEM_BYTES: usize = 4 << 20;

/// The timeout of one attempt at the local replica.
pub const REQUEST_TIMEOUT: Duration = Duration::from_micros(forward::REQUEST_TIMEOUT.0);

/// The timeout of an attempt that is forwarded to another node.
pub(crate) const FORWARD_TIMEOUT: Duration = Duration::from_micros(forward::FORWARD_TIMEOUT.0);

/// Bytes of keys and values per migration entry, unless one key is larger.
pub const MIGRATION_CHUNK_BYTES: u64 = 2 << 20;

/// The pause before a request is sent to the same leader again.
pub(crate) const RETRY_DELAY: Duration = Duration::from_micros(forward::RETRY_DELAY.0);

/// How long a request waits while no leader is known.
pub const LEADERLESS_TIMEOUT: Duration = Duration::from_micros(forward::LEADERLESS_TIMEOUT.0);

/// How long to wait for a response that is in flight from a deposed leader.
pub const GRACE: Duration = Duration::from_micros(forward::DEPOSED_LEADER_GRACE.0);

/// The bytes of large writes that one node may have in flight per group. Further large writes wait.
/// Small writes queue behind the large ones in the log, so a lower limit would reduce their
/// latency, but it would hurt throughput on high-latency links.
pub(crate) const LARGE_WRITES_BYTES: usize = 4 << 20;

/// How long a forwarded request queues at an overloaded leader before its sender has to resend it.
pub(crate) const FORWARDED_QUEUE_WAIT: Duration =
    Duration::from_micros(forward::FORWARDED_QUEUE_WAIT.0);

/// How long an HTTP transaction that has already executed waits for memory for its response. After
/// that, the response is sent without the keys that were read, because a client that timed out
/// would not learn the outcome at all.
pub(crate) const EXECUTED_WAIT: Duration = Duration::from_secs(1);

/// The timeout for connecting to another node.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// The maximum number of forwarded requests, or replies, per socket write.
pub(crate) const FORWARDED_BATCH: usize = 256;

/// The maximum size of a forwarded reply. Its store result may use half of that.
pub(crate) const FORWARDED_REPLY_BYTES: usize = 512 << 20;

/// The flow control window of one proxied stream.
pub(crate) const PROXY_WINDOW_BYTES: u32 = 64 << 10;

/// The timeout for collecting one node's statistics.
pub(crate) const STATS_TIMEOUT: Duration = Duration::from_secs(1);

/// The timeout for measuring one group's largest folders.
pub(crate) const FOLDERS_TIMEOUT: Duration = Duration::from_secs(2);

/// Concurrent requests for the whole cluster's statistics.
pub(crate) const STATS_REQUESTS: usize = 16;

/// Concurrent requests from peers for this node's statistics.
pub(crate) const STATS_PEER_REQUESTS: usize = 64;

/// The maximum size of the statistics or recording collected from one node.
pub(crate) const COLLECTED_BYTES: usize = 16 << 20;

/// How long `/healthz`, and other checks that need no leader, wait for the event loop.
pub(crate) const HEALTH_TIMEOUT: Duration = Duration::from_secs(1);

/// How long `/readyz` waits for its read. Many probes time out after one second.
pub(crate) const READY_TIMEOUT: Duration = Duration::from_millis(800);

/// Concurrent client requests. Further ones wait.
pub(crate) const HTTP_REQUESTS: usize = 1_024;

/// HTTP watches that are being opened at once. Further ones wait, but not in the queue of other
/// requests: a late watch loses nothing, and a late lease renewal releases a lock.
pub(crate) const OPENING_WATCHES: usize = 256;

/// Concurrent client requests per connection.
pub(crate) const HTTP_REQUESTS_PER_CONNECTION: usize = HTTP_REQUESTS / 4;

/// Concurrent etcd API calls. Endless streams count only if memory is not plentiful when they open.
pub(crate) const ETCD_CALLS: usize = 65_536;

/// A gRPC message that exceeds `--max-request-bytes` by at most this much is still read, so that it
/// is rejected with etcd's own "request is too large" error.
pub(crate) const GRPC_EXCESS_BYTES: usize = 512 << 10;

/// The maximum keys read by a write transaction. Every member executes it, and later writes wait.
pub(crate) const WRITE_READ_KEYS: usize = 1 << 17;

/// The maximum keys compared by a write transaction. Comparisons neither copy nor sort, so this is
/// higher.
pub(crate) const WRITE_COMPARED_KEYS: usize = 1 << 20;

/// Keys that `RangeStream` reads from the store at a time.
pub(crate) const RANGE_STREAM_KEYS: u64 = 10_000;

/// A `RangeStream` response is complete once it reaches this size.
pub(crate) const RANGE_STREAM_BYTES: usize = 1 << 20;

/// The maximum request body for etcd's JSON gateway, unless twice `--max-request-bytes` is larger.
pub(crate) const GATEWAY_BODY_BYTES: usize = 4 << 20;

/// The largest WebSocket frame that etcd's JSON gateway sends. It is also the largest streamed or
/// WebSocket request, except for methods that carry values, such as `Put`.
pub(crate) const GATEWAY_FRAME_BYTES: usize = 64 << 10;

/// Gateway WebSockets that may hold memory for a large request at once. Further ones wait.
pub(crate) const GATEWAY_LARGE_SOCKETS: usize = 3;

/// If an etcd client requires a leader, its streams end after this long without one.
pub(crate) const ETCD_LEADERLESS_TIMEOUT: Duration = Duration::from_secs(3);

/// A watch response takes no further revisions once it reaches this size.
pub(crate) const WATCH_BATCH_BYTES: usize = 512 << 10;

/// A watch response also takes no further revisions once it has this many events. The count is low
/// because events are read before memory is reserved for them.
pub(crate) const WATCH_BATCH_EVENTS: usize = 64;

/// The default interval between progress notifications on an idle etcd watch that requests them.
pub(crate) const ETCD_WATCH_PROGRESS: Duration = Duration::from_secs(10);

/// The bounds of `--watch-progress-notify-interval`. The lower one is etcd's.
pub(crate) const ETCD_MIN_WATCH_PROGRESS: Duration = Duration::from_millis(100);
pub(crate) const ETCD_MAX_WATCH_PROGRESS: Duration = Duration::from_hours(8760);

/// The concurrent renewals that a keep-alive stream may always have.
pub(crate) const RENEWALS_PER_STREAM: usize = 64;

/// The most that it may have. They share quorum rounds, so this many succeed per round trip.
pub(crate) const MAX_RENEWALS_PER_STREAM: usize = 4_096;

/// The concurrent renewals that all streams together may have beyond [`RENEWALS_PER_STREAM`].
pub(crate) const SHARED_RENEWALS: usize = 16_384;

/// The maximum size of a JSON request body.
pub const JSON_BODY_BYTES: usize = 64 << 10;

/// The maximum size of a JSON transaction. The largest value fits in base64.
pub const TXN_BYTES: usize = 3 << 20;

/// The maximum size of a restore chunk. The largest key and value fit together.
pub(crate) const RESTORE_BYTES: usize = raftwerk_kv::Limits::MAX.value_bytes + (512 << 10);

/// The default page size of a list.
pub(crate) const LIST_DEFAULT: usize = 100;

/// The maximum page size of a list.
pub const LIST_MAX: usize = 1_000;

/// The maximum bytes of keys and values in one page. A page ends early to stay within it.
pub(crate) const LIST_BYTES: usize = 4 << 20;

/// The interval between progress events on an idle watch. They also detect disconnected clients.
pub(crate) const WATCH_PROGRESS: Duration = Duration::from_secs(3);

/// The CLI switches to another node if a watch is silent for this long.
pub const WATCH_SILENCE: Duration = Duration::from_secs(7);

/// The largest node ID. JSON numbers are exact up to this value.
pub const MAX_NODE_ID: u64 = (1 << 53) - 1;

/// The maximum number of etcd lock and election calls per node. A call counts while it waits, and
/// after a cancellation until its key has been removed.
pub const LOCK_CALLS: u32 = 16_384;

/// The maximum number of concurrent backups on a node.
pub(crate) const BACKUPS: usize = 2;

/// The maximum number of concurrent scans for the key browser.
pub(crate) const MAX_SCANS: usize = 2;

/// How many large pages are merged at once, because their keys and values do not count toward the
/// response memory budget until the page is complete. Reserving that memory up front could
/// deadlock: reading a group through another node waits for the same budget.
pub(crate) const LARGE_MERGES: usize = 4;
