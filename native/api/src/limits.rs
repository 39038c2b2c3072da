//! Limits on requests and responses.

use raftwerk_node::forward;
use std::time::Duration;

/// Bytes that are read from a peer at a time. The library fills them with zeros before each read.
pub const PEER_READ_BYTES: usize = 16 << 10;

/// Time between two measurements of the resident memory.
pub(crate) const MEMORY_PAUSE: Duration = Duration::from_millis(100);

/// Time between two reads of the cgroup's memory limit.
pub(crate) const MEMORY_LIMIT_PAUSE: Duration = Duration::from_secs(1);

/// A subscriber that does not take a batch within this time is dropped.
pub(crate) const OBSERVE_WRITE: Duration = Duration::from_secs(5);

/// Time between two batches for a subscriber that asks for them (microseconds).
pub(crate) const OBSERVE_BATCH_PAUSE: u64 = 200_000;

/// Batches hold one routine item of each sort in this time (microseconds).
pub(crate) const OBSERVE_PULSE: u64 = 1_000_000;

/// And this many of each sort of event that is neither routine nor a landmark, such as a vote.
pub(crate) const OBSERVE_DETAILS: usize = 8;

/// While this many items wait for a batch, no routine is added; at four times as many, only
/// landmarks and states are.
pub(crate) const OBSERVE_WAITING: usize = 512;

/// A subscriber for which more bytes wait is dropped.
pub(crate) const OBSERVE_BATCH_BYTES: usize = 4 << 20;

/// Concurrent requests for the whole cluster's recording.
pub(crate) const PASTS: usize = 4;

/// Another node sends its past within this time, or it is left out.
pub(crate) const PAST_WAIT: Duration = Duration::from_secs(2);

/// Longest frame accepted from a subscriber; subscribers have nothing to send.
pub(crate) const OBSERVE_INCOMING_BYTES: usize = 4_096;

/// Time limit for a fault that is forwarded to another node.
pub(crate) const CHAOS_PASSED_ON: Duration = Duration::from_secs(2);

/// Longest item taken from another node's stream.
pub const OBSERVE_ITEM_BYTES: usize = 4 << 20;

/// See [`forward::REQUEST`].
pub const REQUEST: Duration = Duration::from_micros(forward::REQUEST.0);

/// See [`forward::FORWARD`].
pub(crate) const FORWARD: Duration = Duration::from_micros(forward::FORWARD.0);

/// Bytes of keys and values per migration entry, unless one key is larger.
pub const MIGRATION_CHUNK_BYTES: u64 = 2 << 20;

/// See [`forward::RETRY_DELAY`].
pub(crate) const RETRY_DELAY: Duration = Duration::from_micros(forward::RETRY_DELAY.0);

/// See [`forward::LEADERLESS`].
pub const LEADERLESS: Duration = Duration::from_micros(forward::LEADERLESS.0);

/// See [`forward::GRACE`].
pub const GRACE: Duration = Duration::from_micros(forward::GRACE.0);

/// Bytes of large writes that a group has in progress at a node; further ones wait. A small write waits in
/// the log until these are on disk and applied. With less, distant nodes would wait for each other too often.
pub(crate) const WRITES_BYTES: usize = 4 << 20;

/// See [`forward::FORWARDED_QUEUE_WAIT`].
pub(crate) const FORWARDED_QUEUE_WAIT: Duration =
    Duration::from_micros(forward::FORWARDED_QUEUE_WAIT.0);

/// How long an executed HTTP transaction waits for response memory. After that its reads are omitted,
/// because a client that timed out would not learn the outcome.
pub(crate) const EXECUTED_WAIT: Duration = Duration::from_secs(1);

/// Longest wait for a connection to another node.
pub(crate) const CONNECT: Duration = Duration::from_secs(1);

/// Forwarded requests, or replies to them, that are sent with one write.
pub(crate) const FORWARDED_BATCH: usize = 256;

/// The maximum size of a forwarded reply. Its store result may use half of that.
pub(crate) const FORWARDED_REPLY_BYTES: usize = 512 << 20;

/// Unread bytes of one proxied stream.
pub(crate) const PROXY_WINDOW_BYTES: u32 = 64 << 10;

/// The timeout for collecting one node's statistics.
pub(crate) const FIGURES_WAIT: Duration = Duration::from_secs(1);

/// Concurrent requests for the whole cluster's statistics.
pub(crate) const FIGURES_REQUESTS: usize = 16;

/// Concurrent requests from peers for this node's statistics.
pub(crate) const FIGURES_PARTS: usize = 64;

/// Largest statistics or recording that is collected from one node.
pub(crate) const COLLECTED_BYTES: usize = 16 << 20;

/// `/healthz` waits this long for the loop.
pub(crate) const HEALTH: Duration = Duration::from_secs(1);

/// `/readyz` waits this long for its read: less than the second after which many probes give up.
pub(crate) const READY: Duration = Duration::from_millis(800);

/// Client requests in progress at the same time; further ones wait.
pub(crate) const HTTP_REQUESTS: usize = 1_024;

/// Concurrent client requests per connection.
pub(crate) const HTTP_REQUESTS_OF_CONNECTION: usize = HTTP_REQUESTS / 4;

/// Calls of the etcd API in progress at the same time, streams included.
pub(crate) const ETCD_CALLS: usize = 65_536;

/// A message up to this much above `--max-request-bytes` is read, so that it gets etcd's own error.
pub(crate) const GRPC_EXCESS_BYTES: usize = 512 << 10;

/// Keys that the reads of a transaction that writes may visit. Every member does so, and later writes wait.
pub(crate) const WRITE_READ_KEYS: usize = 1 << 17;

/// The same for its comparisons, which neither copy nor sort.
pub(crate) const WRITE_COMPARED_KEYS: usize = 1 << 20;

/// Keys that `RangeStream` reads from the store at a time.
pub(crate) const RANGE_STREAM_KEYS: u64 = 10_000;

/// A response of `RangeStream` takes no further key when it has this many bytes.
pub(crate) const RANGE_STREAM_BYTES: usize = 1 << 20;

/// Longest body of a request to etcd's JSON gateway, unless twice `--max-request-bytes` is more.
pub(crate) const GATEWAY_BODY_BYTES: usize = 4 << 20;

/// Longest frame that the gateway sends on a WebSocket, and longest message that it takes without a value.
pub(crate) const GATEWAY_FRAME_BYTES: usize = 64 << 10;

/// WebSockets that have the memory for a request with values at the same time; further ones wait.
pub(crate) const GATEWAY_LARGE_SOCKETS: usize = 3;

/// A stream that asks for a leader ends after this time without one.
pub(crate) const ETCD_LEADERLESS: Duration = Duration::from_secs(3);

/// A response of a watch takes no further revision when its events have this many bytes.
pub(crate) const WATCH_BATCH_BYTES: usize = 512 << 10;

/// Or when it has this many events. They are read before their memory is counted.
pub(crate) const WATCH_BATCH_EVENTS: usize = 64;

/// A watch that asks for it reports its progress after at most this time without an event.
pub(crate) const ETCD_WATCH_PROGRESS: Duration = Duration::from_secs(10);

/// Longest JSON body of a request.
pub const JSON_BODY_BYTES: usize = 64 << 10;

/// Longest transaction in JSON: the longest value fits in base64.
pub const TXN_BYTES: usize = 3 << 20;

/// Longest piece of a backup that is restored: the longest key fits with the longest value.
pub(crate) const RESTORE_BYTES: usize = raftwerk_kv::Limits::HIGHEST.value_bytes + (512 << 10);

/// Keys in one page of a list, unless asked for fewer.
pub(crate) const LIST_DEFAULT: usize = 100;

/// Most keys in one page of a list.
pub const LIST_MAX: usize = 1_000;

/// Bytes of keys and values in one page of a list; a page ends early rather than grow larger.
pub(crate) const LIST_BYTES: usize = 4 << 20;

/// A watch without events reports its progress this often, which also finds clients that are gone.
pub(crate) const WATCH_PROGRESS: Duration = Duration::from_secs(3);

/// The command line leaves a node whose watch is silent for this long.
pub const WATCH_SILENCE: Duration = Duration::from_secs(7);

/// The largest id of a node: numbers in JSON are exact up to here.
pub const MAX_NODE_ID: u64 = (1 << 53) - 1;

/// Calls of a node that wait for a lock or an election, or whose keys it has yet to remove.
pub const LOCK_CALLS: u32 = 16_384;
