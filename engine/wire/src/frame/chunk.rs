//! Snapshot chunks and their acknowledgements (paper section 7, thesis 5.1).
//!
//! The core's messages carry only a snapshot's metadata. Its bytes travel in separate chunks, each
//! of which names its snapshot and replication session. Every chunk, even a useless one, is
//! acknowledged with the number of bytes that the receiver has.

use super::{FrameError, HEADER_BYTES, KIND_CHUNK, KIND_CHUNK_ACK, begin_frame, finish_frame};
use crate::ids::GroupId;
use raftwerk_core::{Lane, LogId, SnapshotMeta};
use serde::{Deserialize, Serialize};

/// The maximum payload of a chunk.
pub const MAX_CHUNK_BYTES: usize = 256 << 10;

/// A chunk of a snapshot. An empty one asks how much the receiver already has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Chunk {
    /// Raft group.
    pub group: GroupId,
    /// The leader's replication session with the receiver. The acknowledgement echoes it, so that
    /// the leader can ignore those of an earlier session.
    pub lane: Lane,
    /// The snapshot.
    pub meta: SnapshotMeta,
    /// The offset of these bytes in the snapshot.
    pub offset: u64,
    /// The bytes.
    pub bytes: Vec<u8>,
}

/// The acknowledgement of a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChunkAck {
    /// Raft group.
    pub group: GroupId,
    /// The chunk's replication session.
    pub lane: Lane,
    /// The snapshot's last entry.
    pub last: LogId,
    /// The length of the prefix received so far.
    #[serde(rename = "upto")]
    pub received_bytes: u64,
    /// The whole snapshot is durable and verified, or is no longer needed.
    pub staged: bool,
}

impl Chunk {
    /// Encodes the chunk as a frame.
    ///
    /// # Panics
    ///
    /// Never: a chunk is always encodable.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = begin_frame(KIND_CHUNK, 256 + self.bytes.len());
        let head = (self.group, self.lane, &self.meta, self.offset);
        postcard::to_extend(&head, &mut bytes).expect("a chunk is always encodable");
        bytes.extend_from_slice(&self.bytes);
        finish_frame(bytes)
    }

    /// Decodes a frame's body.
    pub(super) fn read(body: &[u8]) -> Result<Chunk, FrameError> {
        let head = postcard::take_from_bytes::<(GroupId, Lane, SnapshotMeta, u64)>(body);
        let ((group, lane, meta, offset), bytes) = head.map_err(|_| FrameError::Malformed)?;
        if bytes.len() > MAX_CHUNK_BYTES {
            let bytes = HEADER_BYTES + body.len();
            return Err(FrameError::TooLong { bytes });
        }
        Ok(Chunk {
            group,
            lane,
            meta,
            offset,
            bytes: bytes.to_vec(),
        })
    }
}

impl ChunkAck {
    /// Encodes the acknowledgement as a frame.
    ///
    /// # Panics
    ///
    /// Never: an acknowledgement is always encodable.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = begin_frame(KIND_CHUNK_ACK, 64);
        postcard::to_extend(self, &mut bytes).expect("an acknowledgement is always encodable");
        finish_frame(bytes)
    }
}
