//! The peer protocol's frames. Each is one binary WebSocket message.
//!
//! ```text
//! version u8 | kind u8 | crc32 u32 of all that follows | hello: postcard(PeerHello)
//!                                                      | message: group u32, serial u64,
//!                                                      |   boot u64, postcard(Message)
//!                                                      | chunk, chunk ack: see `chunk`
//!                                                      | leaders: postcard([LeaderReport])
//! ```
//!
//! Numbers are little-endian. The checksum is needed because TCP's is weak.
//!
//! **To change the format** ([`PeerHello`], or `Message` and the core types inside it): postcard is
//! positional and has no defaults, so any change breaks rolling upgrades. Put new information in
//! the headers of the request that opens the connection (`native/peers/src/cluster_flags.rs`,
//! `level.rs`). Add a new message as the last variant, and send it only once the previous release
//! reads it. A new [`PROTOCOL`] splits the cluster in two, so it is the last resort.
//!
//! Decoding never panics, rejects frames above [`MAX_FRAME_BYTES`], and allocates at most a fixed
//! multiple of the frame's size, whatever lengths the frame claims.

mod chunk;

pub use chunk::{Chunk, ChunkAck, MAX_CHUNK_BYTES};

use crate::entries::MAX_COMMAND_BYTES;
use crate::ids::{GroupId, NodeId};
use crate::ranges::LeaderReport;
use raftwerk_core::{Body, ClusterId, Message};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The peer protocol version, which must match on both sides.
pub const PROTOCOL: u8 = 4;

/// The maximum frame size. An AppendEntries holds one large command, or 256 KiB of smaller ones.
pub const MAX_FRAME_BYTES: usize = MAX_COMMAND_BYTES + (1 << 20);

/// The maximum number of entries per append: twice what 256 KiB of minimal entries needs.
pub const MAX_FRAME_ENTRIES: usize = 16_384;

/// The size of the frame header: the version (1 byte), the kind (1) and the checksum (4).
const HEADER_BYTES: usize = 6;
const KIND_HELLO: u8 = 1;
const KIND_MESSAGE: u8 = 2;
const KIND_CHUNK: u8 = 3;
const KIND_CHUNK_ACK: u8 = 4;
const KIND_LEADERS: u8 = 5;
/// The size of the fields before a message: `group`, `serial` and `boot` of [`Frame`].
const ENVELOPE_BYTES: usize = 20;

/// The handshake: the first frame in each direction of a connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerHello {
    /// The sender's cluster.
    pub cluster: ClusterId,
    /// The sender.
    pub node: NodeId,
    /// A random ID of the sender's process, new on every start.
    pub boot: u64,
    /// A random ID of the sender's data directory. It reveals a wiped disk under an old node ID.
    pub disk: u64,
    /// The node that the sender expects to reach.
    pub to: NodeId,
    /// A checksum of the initial member IDs. Nodes started with different lists must not form a
    /// cluster.
    #[serde(rename = "founders")]
    pub initial_members_checksum: u32,
    /// The sender's URL, for peers that do not know it yet.
    pub url: String,
}

/// A Raft message with its transport envelope.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame {
    /// Raft group.
    pub group: GroupId,
    /// A sequence number, which increases until the sender restarts.
    pub serial: u64,
    /// The ID of the sender's process, as in [`PeerHello::boot`].
    pub boot: u64,
    /// The message.
    pub message: Message,
}

/// A decoded frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Incoming {
    /// The handshake.
    Hello(PeerHello),
    /// A message.
    Message(Box<Frame>),
    /// A chunk of a snapshot.
    Chunk(Box<Chunk>),
    /// The acknowledgement of a snapshot chunk.
    ChunkAck(ChunkAck),
    /// The ranges that the sender leads.
    Leaders(Vec<LeaderReport>),
}

/// Why a frame cannot be encoded or decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameError {
    /// Longer than [`MAX_FRAME_BYTES`].
    TooLong {
        /// The actual size.
        bytes: usize,
    },
    /// Shorter than any frame.
    TooShort,
    /// The peer uses another protocol version.
    Version {
        /// The peer's version.
        theirs: u8,
    },
    /// The checksum does not match.
    BadChecksum,
    /// The checksum matches, but the content is not a message of this version.
    Malformed,
    /// An append with more than [`MAX_FRAME_ENTRIES`].
    TooManyEntries,
}

impl fmt::Display for FrameError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FrameError::TooLong { bytes } => {
                write!(
                    f,
                    "a frame of {bytes} bytes; the limit is {MAX_FRAME_BYTES}"
                )
            }
            FrameError::TooShort => f.write_str("a truncated frame"),
            FrameError::Version { theirs } => write!(
                f,
                "it uses peer protocol version {theirs}, but this node uses version {PROTOCOL}: \
                 run the same version of raftwerk on all nodes"
            ),
            FrameError::BadChecksum => f.write_str("a frame that was damaged in transit"),
            FrameError::Malformed => f.write_str("a malformed frame"),
            FrameError::TooManyEntries => {
                write!(f, "an append with more than {MAX_FRAME_ENTRIES} entries")
            }
        }
    }
}

impl std::error::Error for FrameError {}

impl PeerHello {
    /// Encodes the handshake frame.
    ///
    /// # Panics
    ///
    /// Never: a hello is always encodable.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = begin_frame(KIND_HELLO, 64 + self.url.len());
        postcard::to_extend(self, &mut bytes).expect("a hello is always encodable");
        finish_frame(bytes)
    }
}

/// Encodes a Raft message frame. `group` is the Raft group, `serial` is the message's sequence
/// number, and `boot` identifies the sender's process ([`PeerHello::boot`]).
///
/// # Errors
///
/// [`FrameError::TooLong`], which cannot happen for a message within the limits.
pub fn encode(
    group: GroupId,
    serial: u64,
    boot: u64,
    message: &Message,
) -> Result<Vec<u8>, FrameError> {
    let mut bytes = begin_frame(KIND_MESSAGE, 128 + estimated_entry_bytes(message));
    bytes.extend_from_slice(&group.0.to_le_bytes());
    bytes.extend_from_slice(&serial.to_le_bytes());
    bytes.extend_from_slice(&boot.to_le_bytes());
    postcard::to_extend(message, &mut bytes).map_err(|_| FrameError::Malformed)?;
    if bytes.len() > MAX_FRAME_BYTES {
        return Err(FrameError::TooLong { bytes: bytes.len() });
    }
    Ok(finish_frame(bytes))
}

/// Encodes a node's reports on the ranges (shards) that it leads, for [`Incoming::Leaders`].
///
/// # Panics
/// Never: reports are always encodable.
#[must_use]
pub fn encode_leaders(reports: &[LeaderReport]) -> Vec<u8> {
    let mut bytes = begin_frame(KIND_LEADERS, 256);
    postcard::to_extend(reports, &mut bytes).expect("reports are always encodable");
    finish_frame(bytes)
}

/// Decodes one frame.
///
/// # Errors
///
/// The frame is invalid, and its connection should be closed.
pub fn decode(bytes: &[u8]) -> Result<Incoming, FrameError> {
    if bytes.len() > MAX_FRAME_BYTES {
        return Err(FrameError::TooLong { bytes: bytes.len() });
    }
    let version = *bytes.first().ok_or(FrameError::TooShort)?;
    if version != PROTOCOL {
        return Err(FrameError::Version { theirs: version });
    }
    let (header, body) = bytes
        .split_at_checked(HEADER_BYTES)
        .ok_or(FrameError::TooShort)?;
    let kind = header[1];
    let stored_checksum = u32::from_le_bytes([header[2], header[3], header[4], header[5]]);
    if checksum(kind, body) != stored_checksum {
        return Err(FrameError::BadChecksum);
    }
    match kind {
        KIND_HELLO => decode_exact(body).map(Incoming::Hello),
        KIND_MESSAGE => decode_message(body).map(|frame| Incoming::Message(Box::new(frame))),
        KIND_CHUNK => Chunk::read(body).map(|chunk| Incoming::Chunk(Box::new(chunk))),
        // Reports have the same size limit as a chunk. A larger frame is malformed.
        KIND_LEADERS if body.len() <= MAX_CHUNK_BYTES => decode_exact(body).map(Incoming::Leaders),
        KIND_CHUNK_ACK => decode_exact(body).map(Incoming::ChunkAck),
        _ => Err(FrameError::Malformed),
    }
}

/// Decodes the envelope (Raft group, sequence number and the sender's boot ID) and the message
/// after it.
fn decode_message(body: &[u8]) -> Result<Frame, FrameError> {
    let (group, rest) = body.split_first_chunk::<4>().ok_or(FrameError::TooShort)?;
    let (serial, rest) = rest.split_first_chunk::<8>().ok_or(FrameError::TooShort)?;
    let (boot, rest) = rest.split_first_chunk::<8>().ok_or(FrameError::TooShort)?;
    debug_assert_eq!(body.len() - rest.len(), ENVELOPE_BYTES);
    let message: Message = decode_exact(rest)?;
    if let Body::Append { entries, .. } = &message.body
        && entries.len() > MAX_FRAME_ENTRIES
    {
        return Err(FrameError::TooManyEntries);
    }
    Ok(Frame {
        group: GroupId(u32::from_le_bytes(*group)),
        serial: u64::from_le_bytes(*serial),
        boot: u64::from_le_bytes(*boot),
        message,
    })
}

/// Decodes a value that must fill `bytes` exactly.
fn decode_exact<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, FrameError> {
    match postcard::take_from_bytes(bytes) {
        Ok((value, [])) => Ok(value),
        _ => Err(FrameError::Malformed),
    }
}

/// The checksum for [`PeerHello::initial_members_checksum`].
#[must_use]
pub fn initial_members_checksum(ids: impl IntoIterator<Item = NodeId>) -> u32 {
    let mut ids: Vec<NodeId> = ids.into_iter().collect();
    ids.sort_unstable();
    let bytes: Vec<u8> = ids.iter().flat_map(|id| id.0.to_le_bytes()).collect();
    crc32fast::hash(&bytes)
}

/// Roughly the size of an AppendEntries' entries, or 0 for other messages.
fn estimated_entry_bytes(message: &Message) -> usize {
    match &message.body {
        Body::Append { entries, .. } => {
            usize::try_from(entries.iter().map(raftwerk_core::Entry::size).sum::<u64>())
                .unwrap_or(0)
                .min(MAX_FRAME_BYTES)
        }
        _ => 0,
    }
}

/// Starts a frame with a zero checksum, which `finish_frame` fills in. `capacity` is an estimate of
/// the body's size.
fn begin_frame(kind: u8, capacity: usize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(HEADER_BYTES + capacity);
    bytes.extend_from_slice(&[PROTOCOL, kind, 0, 0, 0, 0]);
    bytes
}

fn finish_frame(mut bytes: Vec<u8>) -> Vec<u8> {
    let kind = bytes[1];
    let sum = checksum(kind, &bytes[HEADER_BYTES..]);
    bytes[2..HEADER_BYTES].copy_from_slice(&sum.to_le_bytes());
    bytes
}

/// Covers the kind too, so that a bit flip cannot turn one frame type into another.
fn checksum(kind: u8, body: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&[kind]);
    hasher.update(body);
    hasher.finalize()
}

#[cfg(test)]
mod tests;
