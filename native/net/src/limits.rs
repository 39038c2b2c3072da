//! Limits and timeouts for connections, requests and their memory.

use std::time::Duration;

/// The maximum number of other nodes' observe streams that are relayed to the web UI.
pub const OBSERVE_RELAYS: usize = 64;

/// During shutdown, an idle connection stays open this long, because a request may be in flight.
pub const LAST_REQUEST: Duration = Duration::from_millis(25);

/// The maximum number of client connections. A low file descriptor limit reduces it (`open_files`).
pub const CONNECTIONS: usize = 2_048;

/// Additional connections for peers, probes, operators and forwarded requests.
pub const CONNECTIONS_RESERVED: usize = 256;

/// At the connection limit, a connection that has been idle this long may be closed.
pub const IDLE_CLOSED_AFTER: Duration = Duration::from_secs(1);

/// How long a client waits for a connection permit before it is rejected.
pub const PERMIT_WAIT: Duration = Duration::from_millis(200);

/// At the connection limit, a new connection must send its first request within this time.
pub const FIRST_REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// The timeout for an incoming TLS handshake.
pub const TLS_HANDSHAKE: Duration = Duration::from_secs(5);

/// A connection is closed if its client reads less than [`SLOW_BYTES`] of a pending response in
/// this time.
pub const SLOW_TIME: Duration = Duration::from_secs(10);

/// Replaces [`SLOW_TIME`] while other requests are waiting for memory.
pub const SLOW_TIME_SHORT: Duration = Duration::from_secs(1);

/// A gRPC call is reset if its client reads nothing of a large message for this long. The message
/// may keep an old copy of the store in memory.
pub const GRPC_STALL: Duration = Duration::from_secs(60);

/// Under memory pressure, a client has [`SLOW_TIME`] to read a response, plus one second per this
/// many bytes.
pub const READ_RATE_BYTES: usize = 8 << 20;

/// Replaces [`SLOW_TIME`] in that rule for write responses. It is below [`QUEUE_WAIT`], so that
/// waiting requests get the memory before they time out.
pub const SLOW_WRITE_TIME: Duration = Duration::from_secs(20);

/// The minimum progress that a client must make within [`SLOW_TIME`].
pub const SLOW_BYTES: usize = 64 << 10;

/// The limit on unsent bytes in a Linux socket. With the default of 4 MiB, a few hundred stalled
/// clients could exhaust the kernel's socket memory, which peers need too.
pub const UNSENT_BYTES: u32 = 128 << 10;

/// The timeout for receiving request headers, which also limits idle time between requests.
pub const REQUEST_HEAD: Duration = Duration::from_secs(60);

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

/// The same limit across all connections, not counting each connection's first request.
pub const HTTP2_REQUESTS: usize = 32_768;

/// Memory for the requests that wait for those limits.
pub const HTTP2_QUEUE_BYTES: usize = 64 << 20;

/// The receive window of an HTTP/2 connection.
pub const HTTP2_WINDOW_BYTES: usize = 8 << 20;

/// The receive window of an HTTP request body that is being read.
pub const HTTP2_BODY_WINDOW_BYTES: usize = 2 << 20;

/// The unread input that every HTTP/2 connection may buffer.
pub const HTTP2_UNREAD_OWN_BYTES: usize = 128 << 10;

/// Additional unread input, shared by all connections.
pub const HTTP2_UNREAD_BYTES: usize = 64 << 20;

/// The size of an HTTP/2 connection's send buffer.
pub const HTTP2_BUFFER_BYTES: usize = 64 << 10;

/// Interval of the pings on an HTTP/2 connection.
pub const HTTP2_PING: Duration = Duration::from_secs(120);

/// The parameters of a token bucket.
#[derive(Clone, Copy, Debug)]
pub struct Rate {
    /// The bucket's capacity.
    pub burst: u32,
    /// The refill rate.
    pub per_second: u32,
}

/// The limit on a client's PING and SETTINGS frames. Each DATA frame that the server sends to the
/// client allows one more.
pub const HTTP2_PINGS: Rate = Rate {
    burst: 1_000,
    per_second: 100,
};

/// The limit on streams that a client cancels or opens in excess. Each completed stream allows one
/// more, and the burst lets a client cancel all its streams at once.
pub const HTTP2_RESETS: Rate = Rate {
    burst: GRPC_STREAMS as u32,
    per_second: 1_000,
};

/// Memory for all request bodies.
pub const INBOUND_BYTES: usize = 64 << 20;

/// Memory for all responses and watch events that clients have not read yet.
pub const OUTBOUND_BYTES: usize = 64 << 20;

/// Bodies up to this size are not charged to a budget, because concurrency limits bound them.
pub const BUDGET_SMALL: usize = 16 << 10;

/// Bodies up to this length never wait behind longer ones.
pub const BUDGET_MEDIUM: usize = 256 << 10;

/// A connection moves to the [background](crate::background) when it has a message of this size.
pub const BACKGROUND_BYTES: usize = 64 << 10;

/// It moves back after this long without such a message.
pub const BACKGROUND_TIME: Duration = Duration::from_millis(200);

/// The niceness increment of background threads. On a busy core they get a tenth of the normal CPU
/// share.
pub const BACKGROUND_NICENESS: i32 = 10;

/// The maximum queueing time of a request without a deadline, whose client may have disconnected
/// unnoticed.
pub const QUEUE_WAIT: Duration = Duration::from_secs(30);

/// Bytes read and discarded after a body that is too long, so that the client gets the error.
pub const BODY_DRAIN_BYTES: usize = 8 << 20;

/// The maximum number of watches on a node. A low file descriptor limit reduces it (`open_files`).
pub const WATCHES: usize = 16_384;

/// The maximum JSON size of one revision that the CLI reads from a watch.
pub const WATCH_EVENT_BYTES: usize = 256 << 20;

/// The body of a request, or each [`SLOW_BYTES`] of a large gRPC message, must arrive within this time.
pub const BODY_TIMEOUT: Duration = Duration::from_secs(5);
