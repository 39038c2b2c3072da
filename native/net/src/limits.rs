//! Limits and timeouts for connections, requests and their memory.

use std::time::Duration;

/// The maximum number of other nodes' observe streams that are relayed to the web UI.
pub const OBSERVE_RELAYS: usize = 64;

/// A closing connection waits for its client to close too, unless that is silent for this long.
pub const LINGER_PAUSE: Duration = Duration::from_secs(1);

/// The longest total of that wait for an HTTP/2 client.
pub const LINGER_TIMEOUT: Duration = Duration::from_secs(5);

/// During shutdown, an idle connection stays open this long, because a request may be in flight.
pub const LAST_REQUEST_GRACE: Duration = Duration::from_millis(25);

/// The client connections that are allowed regardless of free memory, unless watches have used that
/// up. A low file descriptor limit reduces them (`open_files`).
pub const CONNECTIONS: usize = 2_048;

/// Each further connection needs this much free memory, about twice the size of its full buffers.
pub const CONNECTION_HEADROOM_BYTES: u64 = 512 << 10;

/// Once watches have used up the memory, each client connection without a stream needs this much of
/// what is left, about twice the size of an idle one.
pub const IDLE_CONNECTION_HEADROOM_BYTES: u64 = 64 << 10;

/// The kernel starts to probe a connection after this long without traffic, to detect a dead client.
pub const TCP_KEEPALIVE_TIME: Duration = Duration::from_secs(127);

/// Additional connections for peers, probes, operators and forwarded requests.
pub const CONNECTIONS_RESERVED: usize = 256;

/// At the connection limit, a connection that has been idle this long may be closed.
pub const IDLE_CLOSED_AFTER: Duration = Duration::from_secs(1);

/// How long a client waits for a connection permit before it is rejected.
pub const PERMIT_WAIT: Duration = Duration::from_millis(200);

/// At the connection limit, a new connection must send its first request within this time.
pub const FIRST_REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// The timeout for an incoming TLS handshake.
pub const TLS_HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// A pending request or response body may make no progress for this long, if nothing is short
/// ([`pace`](crate::pace)). It is not a round period, which would race with clients' own timers.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(937);

/// The slow-reader timeout: during a shortage, a connection is closed if its client reads less than
/// [`SLOW_BYTES`] of a pending response in this time.
pub const SLOW_TIME: Duration = Duration::from_secs(10);

/// The slow-reader timeout while other requests are waiting for memory.
pub const SLOW_TIME_UNDER_PRESSURE: Duration = Duration::from_secs(1);

/// During a shortage, a gRPC call is reset if its client reads nothing of a large message for this long.
pub const GRPC_STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// While other requests are waiting for memory, a client must also read the whole response in time:
/// within [`SLOW_TIME`], plus one second for each multiple of this size.
pub const READ_RATE_BYTES: usize = 8 << 20;

/// The response to a write gets this time instead of [`SLOW_TIME`] in the rule of
/// [`READ_RATE_BYTES`], because losing it would hide that the write was executed. It is below
/// [`QUEUE_WAIT`], so that waiting requests get the memory before they time out.
pub const SLOW_WRITE_TIME: Duration = Duration::from_secs(20);

/// The minimum progress that a client must make within [`SLOW_TIME`].
pub const SLOW_BYTES: usize = 64 << 10;

/// The limit on unsent bytes in a Linux socket. With the default of 4 MiB, a few hundred stalled
/// clients could exhaust the kernel's socket memory, which peers need too.
pub const UNSENT_BYTES: u32 = 128 << 10;

/// The timeout for receiving request headers, from their first byte or the start of the connection.
/// Idle time between requests is unlimited.
pub const REQUEST_HEAD_TIMEOUT: Duration = Duration::from_secs(67);

/// The maximum size of request headers, and of a connection's read buffer.
pub const REQUEST_HEAD_BYTES: usize = 64 << 10;

/// The maximum number of concurrent forwarded and cluster management requests.
pub const FORWARDED_REQUESTS: u32 = 4_096;

/// The ping interval on a connection that carries forwarded streams.
pub const FORWARD_PING_INTERVAL: Duration = Duration::from_secs(1);

/// The timeout for those pings.
pub const FORWARD_PING_TIMEOUT: Duration = Duration::from_secs(2);

/// The maximum number of open streams on one HTTP/2 connection, most of which are gRPC calls.
pub const GRPC_STREAMS: usize = 32_768;

/// The default size limit of a gRPC request message.
pub const GRPC_MESSAGE_BYTES: usize = 2 << 20;

/// The maximum number of concurrent non-gRPC requests on one HTTP/2 connection.
pub const HTTP2_REQUESTS_OF_CONNECTION: usize = 1_024;

/// The maximum number of concurrent non-gRPC requests on all HTTP/2 connections together. One
/// request per connection does not count toward it.
pub const HTTP2_REQUESTS_OF_NODE: usize = 32_768;

/// Memory for the requests that wait for those limits.
pub const HTTP2_QUEUE_BYTES: usize = 64 << 20;

/// The receive window of an HTTP/2 connection.
pub const HTTP2_WINDOW_BYTES: usize = 8 << 20;

/// The receive window of an HTTP request body that is being read.
pub const HTTP2_BODY_WINDOW_BYTES: usize = 2 << 20;

/// The input that each HTTP/2 connection may always buffer for requests that have not read it yet.
pub const HTTP2_UNREAD_BYTES_PER_CONNECTION: usize = 128 << 10;

/// Memory for such input beyond that amount, shared by all connections.
pub const HTTP2_UNREAD_BYTES_SHARED: usize = 64 << 20;

/// The size of an HTTP/2 connection's send buffer.
pub const HTTP2_BUFFER_BYTES: usize = 64 << 10;

/// How often the server pings an HTTP/2 client, to detect a dead connection.
pub const HTTP2_PING_INTERVAL: Duration = Duration::from_mins(2);

/// How often it does so while the connection's share is used up, to detect a stalled one.
pub const HTTP2_PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// The parameters of a token bucket.
#[derive(Clone, Copy, Debug)]
pub struct Rate {
    /// The bucket's capacity.
    pub burst: u32,
    /// The refill rate.
    pub per_second: u32,
}

/// The rate limit on a client's PING and SETTINGS frames. gRPC clients ping whenever they receive
/// data, so each DATA frame that the server sends allows one more.
pub const HTTP2_PING_RATE: Rate = Rate {
    burst: 1_000,
    per_second: 100,
};

/// The rate limit on streams that a client cancels, or that the server refuses because too many are
/// open. Each completed stream allows one more. The burst lets a client cancel all its streams at
/// once.
pub const HTTP2_RESET_RATE: Rate = Rate {
    burst: GRPC_STREAMS as u32,
    per_second: 1_000,
};

/// Memory for all request bodies.
pub const INBOUND_BYTES: usize = 64 << 20;

/// Memory for all responses and watch events that clients have not read yet.
pub const OUTBOUND_BYTES: usize = 64 << 20;

/// The largest body that counts as small. Small bodies are not charged to the two memory budgets
/// above, because the limits on concurrent requests bound their total.
pub const BUDGET_SMALL: usize = 16 << 10;

/// The largest body that counts as medium. Medium bodies have their own part of each memory budget,
/// so they never wait behind larger ones.
pub const BUDGET_MEDIUM: usize = 256 << 10;

/// A connection moves to the low-priority [background threads](crate::background) when it has a
/// message of at least this size.
pub const BACKGROUND_BYTES: usize = 64 << 10;

/// The connection returns to the normal threads after this long without such a message.
pub const BACKGROUND_TIME: Duration = Duration::from_millis(200);

/// The niceness increment of background threads. On a busy core they get a tenth of the normal CPU
/// share.
pub const BACKGROUND_NICENESS: i32 = 10;

/// The maximum queueing time of a request without a deadline, whose client may have disconnected
/// unnoticed. The wait for a connection's own share of memory is this short only during a shortage.
pub const QUEUE_WAIT: Duration = Duration::from_secs(30);

/// Bytes read and discarded after a body that is too long, so that the client gets the error.
pub const BODY_DRAIN_BYTES: usize = 8 << 20;

/// The maximum number of watches on a node whose free memory is unknown. It also limits the
/// additional connections with streams while memory is not plentiful, and those without streams.
pub const WATCHES: usize = 16_384;

/// The maximum JSON size of one revision that the CLI reads from a watch.
pub const WATCH_EVENT_BYTES: usize = 256 << 20;

/// During a shortage, an upload may pause for this long, and take [`SLOW_TIME`] in total.
pub const BODY_TIMEOUT: Duration = Duration::from_secs(5);
