//! The bounds of the connections to other nodes, with their units.

use raftwerk_wire::frame::MAX_FRAME_BYTES;
use std::time::Duration;

/// Messages that wait for the connection to one peer; older ones are dropped first.
pub(crate) const PEER_QUEUE_MESSAGES: usize = 960;

/// Bytes of entries in those messages; a single message is always taken.
pub(crate) const PEER_QUEUE_BYTES: u64 = 21 << 20;

// The largest append must fit beside 8 MiB of others. Otherwise it would displace them all, and the
// next heartbeat would displace it.
const _: () = assert!(MAX_FRAME_BYTES as u64 + (8 << 20) <= PEER_QUEUE_BYTES);

/// Messages written to a peer's socket before it is flushed.
pub(crate) const PEER_WRITE_BATCH: usize = 64;

/// Connections from peers at the same time, all together.
pub(crate) const PEER_CONNECTIONS: usize = 64;

/// A peer's socket must be open and greeted within this time.
pub const PEER_CONNECT: Duration = Duration::from_millis(1_000);

/// Pause before the next try when a peer refused this node for a reason that lasts.
pub(crate) const PEER_REFUSED_PAUSE: Duration = Duration::from_millis(1_000);

/// Bytes of a snapshot sent at a time.
pub(crate) const SNAPSHOT_CHUNK_BYTES: usize = 128 << 10;

/// Most such chunks on their way to a peer; fewer than a receiver lets wait.
pub(crate) const SNAPSHOT_CHUNKS_SENT: usize = 6;

/// A chunk that is not answered is sent again after this time.
pub(crate) const SNAPSHOT_RESEND: Duration = Duration::from_millis(500);

/// A transfer is given up when the peer got nothing new for this long.
pub(crate) const SNAPSHOT_PATIENCE: Duration = Duration::from_secs(15);

/// A transfer is given up when the peer has discarded its data this many times.
pub(crate) const SNAPSHOT_RESTARTS: u32 = 3;

/// Frames that wait behind the messages to a peer: chunks, and answers to chunks.
pub(crate) const PEER_BULK_FRAMES: usize = 8;
