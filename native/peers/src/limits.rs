//! Limits and timeouts for peer connections.

use raftwerk_disk::limits::SNAPSHOT_CHUNKS_WAITING;
use raftwerk_wire::frame::MAX_FRAME_BYTES;
use std::time::Duration;

/// The maximum number of queued messages per peer. The oldest are dropped first.
pub(crate) const PEER_QUEUE_MESSAGES: usize = 960;

/// The maximum size of the entries in those messages. A single message is always accepted.
pub(crate) const PEER_QUEUE_BYTES: u64 = 21 << 20;

// The largest AppendEntries must fit alongside 8 MiB of others. Otherwise it would evict them all,
// and the next heartbeat would evict it.
const _: () = assert!(MAX_FRAME_BYTES as u64 + (8 << 20) <= PEER_QUEUE_BYTES);

/// Messages written to a peer's socket before it is flushed.
pub(crate) const PEER_WRITE_BATCH: usize = 64;

/// The bytes between two pings inside a transmission. A link must carry them within `election_min`,
/// which takes about 300 kbit/s by default.
pub(crate) const PEER_FRAGMENT_BYTES: usize = 16 << 10;

/// The maximum number of incoming peer connections.
pub(crate) const PEER_CONNECTIONS: usize = 64;

/// The timeout for connecting to a nearby peer, and for the handshake.
pub const PEER_CONNECT: Duration = Duration::from_millis(1_000);

/// How long a recovered cluster's probe stays open. The next one follows when it closes, so a test
/// copy costs its original few TLS handshakes, and a new process is still probed at once.
pub(crate) const PROBE_HOLD: Duration = Duration::from_secs(5);

/// The pause between probes while another service has a former member's address.
pub(crate) const OTHER_SERVICE_PAUSE: Duration = Duration::from_secs(5);

/// The retry delay after a peer has rejected this node.
pub(crate) const PEER_REJECTED_BACKOFF: Duration = Duration::from_millis(1_000);

/// The size of the first snapshot chunk, and of the first after a timeout.
pub(crate) const SNAPSHOT_MIN_CHUNK_BYTES: usize = 4 << 10;

/// The size that snapshot chunks reach on a fast link.
pub(crate) const SNAPSHOT_CHUNK_BYTES: usize = 128 << 10;

/// The maximum number of chunks in flight to a peer: 1 Gbit/s with a round trip of 50 ms.
pub(crate) const SNAPSHOT_MAX_CHUNKS_IN_FLIGHT: usize = 48;

const _: () = assert!(SNAPSHOT_MAX_CHUNKS_IN_FLIGHT < SNAPSHOT_CHUNKS_WAITING);

/// The maximum once a peer has dropped chunks.
pub(crate) const SNAPSHOT_CHUNKS_IN_FLIGHT_AFTER_LOSS: usize = 6;

/// The minimum retransmission timeout for a chunk.
pub(crate) const SNAPSHOT_MIN_ACK_TIMEOUT: Duration = Duration::from_millis(500);

/// A transfer fails if it makes no progress for this long.
pub(crate) const SNAPSHOT_STALL_TIMEOUT: Duration = Duration::from_secs(15);

/// A transfer fails if the peer discards its data more often than this.
pub(crate) const SNAPSHOT_MAX_RESTARTS: u32 = 3;

/// The capacity of a link's low-priority queue, for snapshot chunks and their acknowledgments.
/// With ranges, a transfer may run in each direction.
pub(crate) const PEER_BULK_FRAMES: usize = 2 * SNAPSHOT_MAX_CHUNKS_IN_FLIGHT + 2;

/// The unsent bytes that the kernel may buffer for a peer. A heartbeat cannot overtake these.
pub(crate) const PEER_UNSENT_BYTES: u32 = 768 << 10;
