//! Limits on requests and responses.

use raftwerk_node::forward;
use std::time::Duration;

/// The read buffer size for a peer connection. The WebSocket library zeroes it before each read.
pub const PEER_READ_BYTES: usize = 16 << 10;

/// The interval between resident memory measurements.
pub(crate) const MEMORY_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The interval between reads of the cgroup's memory limit.
pub(crate) const MEMORY_LIMIT_INTERVAL: Duration = Duration::from_secs(1);

/// A subscriber that does not accept a write within this time is disconnected.
pub(crate) const OBSERVE_WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// The interval between batches, in microseconds.
pub(crate) const OBSERVE_BATCH_INTERVAL: u64 = 200_000;

/// The sampling window in microseconds. Batches include one routine item of each kind per window.
pub(crate) const OBSERVE_SAMPLE_WINDOW: u64 = 1_000_000;

/// Items per kind and window for events that are neither routine nor essential, such as votes.
pub(crate) const OBSERVE_DETAILS: usize = 8;

/// Routine items are dropped while this many items are queued. At four times as many, only
/// essential events and node states are added.
pub(crate) const OBSERVE_QUEUED_ITEMS: usize = 512;

/// A subscriber is disconnected if its pending batch exceeds this size.
pub(crate) const OBSERVE_BATCH_BYTES: usize = 4 << 20;

/// Concurrent requests for the whole cluster's recording.
pub(crate) const HISTORY_REQUESTS: usize = 4;

/// The timeout for collecting one node's event history.
pub(crate) const HISTORY_TIMEOUT: Duration = Duration::from_secs(2);

/// Longest frame accepted from a subscriber; subscribers have nothing to send.
pub(crate) const OBSERVE_INCOMING_BYTES: usize = 4_096;

/// The timeout for forwarding a fault to another node.
pub(crate) const CHAOS_FORWARD_TIMEOUT: Duration = Duration::from_secs(2);

/// The maximum size of an item relayed from another node's observe stream.
pub const OBSERVE_ITEM_BYTES: usize = 4 << 20;

/// See [`forward::REQUEST_TIMEOUT`].
pub const REQUEST_TIMEOUT: Duration = Duration::from_micros(forward::REQUEST_TIMEOUT.0);

/// See [`forward::FORWARD_TIMEOUT`].
pub(crate) const FORWARD_TIMEOUT: Duration = Duration::from_micros(forward::FORWARD_TIMEOUT.0);

/// Bytes of keys and values per migration entry, unless one key is larger.
pub const MIGRATION_CHUNK_BYTES: u64 = 2 << 20;

/// See [`forward::RETRY_DELAY`].
pub(crate) const RETRY_DELAY: Duration = Duration::from_micros(forward::RETRY_DELAY.0);

/// See [`forward::LEADERLESS_TIMEOUT`].
pub const LEADERLESS_TIMEOUT: Duration = Duration::from_micros(forward::LEADERLESS_TIMEOUT.0);

/// See [`forward::GRACE`].
pub const GRACE: Duration = Duration::from_micros(forward::DEPOSED_LEADER_GRACE.0);

/// Bytes of large writes in flight per group and node. Further ones wait. Small writes queue behind
/// these in the log, but a lower limit would hurt throughput on high-latency links.
pub(crate) const WRITES_BYTES: usize = 4 << 20;

/// See [`forward::FORWARDED_QUEUE_WAIT`].
pub(crate) const FORWARDED_QUEUE_WAIT: Duration =
    Duration::from_micros(forward::FORWARDED_QUEUE_WAIT.0);

/// How long an executed HTTP transaction waits for response memory. After that its reads are omitted,
/// because a client that timed out would not learn the outcome.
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

/// Concurrent requests for the whole cluster's statistics.
pub(crate) const STATS_REQUESTS: usize = 16;

/// Concurrent requests from peers for this node's statistics.
pub(crate) const STATS_PEER_REQUESTS: usize = 64;

/// The maximum size of the statistics or recording collected from one node.
pub(crate) const COLLECTED_BYTES: usize = 16 << 20;

/// How long `/healthz` waits for the event loop.
pub(crate) const HEALTH_TIMEOUT: Duration = Duration::from_secs(1);

/// How long `/readyz` waits for its read. Many probes time out after one second.
pub(crate) const READY_TIMEOUT: Duration = Duration::from_millis(800);

/// Concurrent client requests. Further ones wait.
pub(crate) const HTTP_REQUESTS: usize = 1_024;

/// Concurrent client requests per connection.
pub(crate) const HTTP_REQUESTS_PER_CONNECTION: usize = HTTP_REQUESTS / 4;

/// Concurrent etcd API calls, including streams.
pub(crate) const ETCD_CALLS: usize = 65_536;

/// A message up to this much above `--max-request-bytes` is read, so that it gets etcd's own error.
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

/// The maximum WebSocket frame that the gateway sends, and the maximum request that carries no
/// value.
pub(crate) const GATEWAY_FRAME_BYTES: usize = 64 << 10;

/// Gateway WebSockets that may hold memory for a large request at once. Further ones wait.
pub(crate) const GATEWAY_LARGE_SOCKETS: usize = 3;

/// A stream that requires a leader ends after this long without one.
pub(crate) const ETCD_LEADERLESS: Duration = Duration::from_secs(3);

/// A watch response takes no further revisions once it reaches this size.
pub(crate) const WATCH_BATCH_BYTES: usize = 512 << 10;

/// The same limit as an event count. Events are read before their memory is charged.
pub(crate) const WATCH_BATCH_EVENTS: usize = 64;

/// The maximum interval between progress notifications on an idle etcd watch that requests them.
pub(crate) const ETCD_WATCH_PROGRESS: Duration = Duration::from_secs(10);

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

/// Lock and election calls per node that are waiting, or whose keys have yet to be removed.
pub const LOCK_CALLS: u32 = 16_384;
