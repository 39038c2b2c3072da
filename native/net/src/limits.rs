//! The bounds of connections, requests and their memory, each with its unit.

use std::time::Duration;

/// Streams of other nodes that are relayed to pages at the same time.
pub const OBSERVE_RELAYS: usize = 64;

/// A connection without a request is kept open this long after no new ones are taken: a request
/// may be on its way on it.
pub const LAST_REQUEST: Duration = Duration::from_millis(25);

/// Connections of clients and browsers; fewer where the process may open few files (`open_files`).
pub const CONNECTIONS: usize = 2_048;

/// Further connections, for peers, probes, operators and requests that other nodes forward.
pub const CONNECTIONS_RESERVED: usize = 256;

/// When all permits of clients are taken, a connection that was idle for this long may be closed.
pub const IDLE_CLOSED_AFTER: Duration = Duration::from_secs(1);

/// A client waits this long for a permit before it is refused.
pub const PERMIT_WAIT: Duration = Duration::from_millis(200);

/// When all permits of clients are taken, a new connection must send its first request within this
/// time.
pub const FIRST_REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// A connection to a port with TLS is closed unless its handshake ends within this time.
pub const TLS_HANDSHAKE: Duration = Duration::from_secs(5);

/// A connection is closed if its client reads less than [`SLOW_BYTES`] in this time, although there
/// is more.
pub const SLOW_TIME: Duration = Duration::from_secs(10);

/// The same, while others wait for the memory of its answer.
pub const SLOW_TIME_SHORT: Duration = Duration::from_secs(1);

/// A gRPC call is reset if its client reads nothing of a long message in this time. The message may keep
/// an old copy of the store in memory.
pub const GRPC_STALL: Duration = Duration::from_secs(60);

/// While others wait for the memory of an answer, its client has [`SLOW_TIME`] to read it, and a second
/// more for each so many bytes. For the response to a write it has [`SLOW_WRITE_TIME`] to begin with.
pub const READ_RATE_BYTES: usize = 8 << 20;

/// See [`READ_RATE_BYTES`]. It is below [`QUEUE_WAIT`], so that those who wait get their turn.
pub const SLOW_WRITE_TIME: Duration = Duration::from_secs(20);

/// See [`SLOW_TIME`].
pub const SLOW_BYTES: usize = 64 << 10;

/// Bytes that Linux keeps for a connection beyond those that are on their way. Its default of 4 MiB
/// would let a few hundred clients that do not read take the memory of all sockets, also those of peers.
pub const UNSENT_BYTES: u32 = 128 << 10;

/// A connection must send the head of a request within this time, also between requests.
pub const REQUEST_HEAD: Duration = Duration::from_secs(60);

/// Longest head of a request; also what is read from a connection at a time.
pub const REQUEST_HEAD_BYTES: usize = 64 << 10;

/// Requests in progress at the same time that other nodes forwarded, or that are about the cluster.
pub const FORWARDED_REQUESTS: u32 = 4_096;

/// Interval of the pings on a connection over which a node forwards streams.
pub const FORWARD_LIVE: Duration = Duration::from_secs(1);

/// The other side must answer a ping within this time.
pub const FORWARD_SILENCE: Duration = Duration::from_secs(2);

/// Open streams of one HTTP/2 connection, which are gRPC calls for the most part.
pub const GRPC_STREAMS: usize = 32_768;

/// Longest message of a gRPC client, unless the service has another limit.
pub const GRPC_MESSAGE_BYTES: usize = 2 << 20;

/// Requests in progress on one HTTP/2 connection that are not gRPC calls.
pub const HTTP2_REQUESTS_OF_CONNECTION: usize = 1_024;

/// The same on all connections together, beyond the first of each.
pub const HTTP2_REQUESTS: usize = 32_768;

/// Memory for the requests that wait for those limits.
pub const HTTP2_QUEUE_BYTES: usize = 64 << 20;

/// Bytes that a client may have on their way over one HTTP/2 connection.
pub const HTTP2_WINDOW_BYTES: usize = 8 << 20;

/// The same for the body of an HTTP request that is being read.
pub const HTTP2_BODY_WINDOW_BYTES: usize = 2 << 20;

/// Memory for input that the requests of an HTTP/2 connection have not read yet.
pub const HTTP2_UNREAD_OWN_BYTES: usize = 128 << 10;

/// Further memory for such input, for all connections together.
pub const HTTP2_UNREAD_BYTES: usize = 64 << 20;

/// Bytes that wait to be sent on one HTTP/2 connection before its answers have to wait.
pub const HTTP2_BUFFER_BYTES: usize = 64 << 10;

/// Interval of the pings on an HTTP/2 connection.
pub const HTTP2_PING: Duration = Duration::from_secs(120);

/// How often a client may do something.
#[derive(Clone, Copy, Debug)]
pub struct Rate {
    /// At once.
    pub burst: u32,
    /// In the long run.
    pub per_second: u32,
}

/// Pings and settings of an HTTP/2 client, beyond one for each frame of data that it gets.
pub const HTTP2_PINGS: Rate = Rate {
    burst: 1_000,
    per_second: 100,
};

/// Streams that an HTTP/2 client cancels or opens in excess, beyond one for each that is answered. It
/// may cancel all that it has.
pub const HTTP2_RESETS: Rate = Rate {
    burst: GRPC_STREAMS as u32,
    per_second: 1_000,
};

/// Memory for all request bodies.
pub const INBOUND_BYTES: usize = 64 << 20;

/// Memory for all responses and watch events that clients have not read yet.
pub const OUTBOUND_BYTES: usize = 64 << 20;

/// Bodies up to this length do not count: the number of requests bounds them.
pub const BUDGET_SMALL: usize = 16 << 10;

/// Bodies up to this length never wait behind longer ones.
pub const BUDGET_MEDIUM: usize = 256 << 10;

/// A connection is served in the [background](crate::background) when it has a message of this length.
pub const BACKGROUND_BYTES: usize = 64 << 10;

/// And until it has had none for this long.
pub const BACKGROUND_TIME: Duration = Duration::from_millis(200);

/// How much nicer the threads of the background are. On a busy core they get a tenth of the time of another thread.
pub const BACKGROUND_NICENESS: i32 = 10;

/// A request without a deadline waits this long for its turn; then it is refused. Its client may have left
/// unnoticed.
pub const QUEUE_WAIT: Duration = Duration::from_secs(30);

/// Bytes read and discarded after a body that is too long, so that the client gets the error.
pub const BODY_DRAIN_BYTES: usize = 8 << 20;

/// Open watches of a node; fewer where the process may open few files (`open_files`).
pub const WATCHES: usize = 16_384;

/// Longest revision that the command line reads from a watch, in bytes of JSON.
pub const WATCH_EVENT_BYTES: usize = 256 << 20;

/// The body of a request, or each [`SLOW_BYTES`] of a large gRPC message, must arrive within this time.
pub const BODY_TIMEOUT: Duration = Duration::from_secs(5);
