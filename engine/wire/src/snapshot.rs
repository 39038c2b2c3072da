//! The snapshot file format (paper section 7, thesis chapter 5).
//!
//! ```text
//! magic u64 | header length u32 | header crc32 u32 | postcard(SnapshotHeader) | state
//! ```
//!
//! **To change the format** ([`SnapshotHeader`], or the core's `SnapshotMeta` and `Members` inside it):
//! postcard is positional and has no defaults, so any change alters the bytes. Raise [`FORMAT`],
//! which stays first, and keep the old types for reading old files. Snapshots are sent to peers, so
//! write the new format only once the previous release reads it. The state
//! has the same rules in `engine/kv/src/snapshot.rs`.
//!
//! Numbers are little-endian. The header has the state's last entry, length and hash. Parsing it
//! never panics, and allocates at most a fixed multiple of its size.

use crate::record::checksum;
use raftwerk_core::{ClusterId, SnapshotMeta, StableHasher};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::hash::Hasher;

/// Version of the format.
pub const FORMAT: u16 = 1;

/// The maximum header size. Each member takes about ten bytes.
pub const MAX_HEADER_BYTES: usize = 64 << 10;

/// First bytes of every snapshot file.
const MAGIC: [u8; 8] = *b"RWSNAP\r\n";

/// Magic, length and checksum.
const PREFIX_BYTES: usize = 16;

/// The block size for hashing.
const BLOCK: usize = 64 << 10;

/// The header of a snapshot file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotHeader {
    /// The format version, which comes first in every version.
    pub format: u16,
    /// The cluster.
    pub cluster: ClusterId,
    /// The last included entry, the membership, and the state's length and hash.
    pub meta: SnapshotMeta,
}

/// Why a snapshot file is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotFileError {
    /// The magic number is wrong, or the header is corrupt.
    BadHeader,
    /// The file has another format version.
    Version {
        /// The version found.
        format: u16,
    },
    /// The header is intact, but this version cannot decode it.
    UnknownHeader,
    /// The state's length differs from the header's.
    BadLength,
    /// The state fails its hash.
    BadHash,
}

impl fmt::Display for SnapshotFileError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SnapshotFileError::BadHeader => f.write_str("its header is damaged"),
            SnapshotFileError::Version { format } => {
                write!(f, "snapshot format {format}")
            }
            SnapshotFileError::UnknownHeader => f.write_str("an unknown snapshot header"),
            SnapshotFileError::BadLength => f.write_str("its length does not match its header"),
            SnapshotFileError::BadHash => f.write_str("its content is damaged"),
        }
    }
}

impl SnapshotHeader {
    /// A header in the current format.
    #[must_use]
    pub fn new(cluster: ClusterId, meta: SnapshotMeta) -> SnapshotHeader {
        SnapshotHeader {
            format: FORMAT,
            cluster,
            meta,
        }
    }

    /// Encodes everything that precedes the state.
    ///
    /// # Errors
    ///
    /// [`SnapshotFileError::BadHeader`] if it exceeds [`MAX_HEADER_BYTES`], which no valid membership does.
    pub fn encode(&self) -> Result<Vec<u8>, SnapshotFileError> {
        let mut bytes = MAGIC.to_vec();
        bytes.resize(PREFIX_BYTES, 0);
        postcard::to_extend(self, &mut bytes).map_err(|_| SnapshotFileError::BadHeader)?;
        let length = bytes.len() - PREFIX_BYTES;
        if length > MAX_HEADER_BYTES {
            return Err(SnapshotFileError::BadHeader);
        }
        let sum = checksum(&bytes[PREFIX_BYTES..]);
        let length = u32::try_from(length).expect("checked above");
        // The 8 magic bytes are followed by the header's length and checksum, 4 bytes each.
        bytes[8..12].copy_from_slice(&length.to_le_bytes());
        bytes[12..PREFIX_BYTES].copy_from_slice(&sum.to_le_bytes());
        Ok(bytes)
    }

    /// Parses the header at the start of a file. Also returns the offset of the state.
    ///
    /// # Errors
    ///
    /// The header is corrupt or from another version.
    pub fn read(bytes: &[u8]) -> Result<(SnapshotHeader, usize), SnapshotFileError> {
        let prefix: &[u8; PREFIX_BYTES] =
            bytes.first_chunk().ok_or(SnapshotFileError::BadHeader)?;
        let u32_at = |at: usize| {
            u32::from_le_bytes([prefix[at], prefix[at + 1], prefix[at + 2], prefix[at + 3]])
        };
        let length = u32_at(8) as usize;
        if prefix[..8] != MAGIC || length > MAX_HEADER_BYTES {
            return Err(SnapshotFileError::BadHeader);
        }
        let end = PREFIX_BYTES + length;
        let header = bytes
            .get(PREFIX_BYTES..end)
            .ok_or(SnapshotFileError::BadHeader)?;
        if checksum(header) != u32_at(12) {
            return Err(SnapshotFileError::BadHeader);
        }
        // Check the format version first, because it determines the layout of the rest.
        match postcard::take_from_bytes::<u16>(header) {
            Ok((FORMAT, _)) => {}
            Ok((format, _)) => return Err(SnapshotFileError::Version { format }),
            Err(_) => return Err(SnapshotFileError::BadHeader),
        }
        match postcard::take_from_bytes(header) {
            Ok((header, [])) => Ok((header, end)),
            _ => Err(SnapshotFileError::UnknownHeader),
        }
    }
}

/// Stores the state's length and hash in the snapshot's metadata.
pub fn set_length_and_hash(meta: &mut SnapshotMeta, state: &[u8]) {
    let mut hash = SnapshotHasher::default();
    state.chunks(BLOCK).for_each(|block| hash.update(block));
    meta.bytes = state.len() as u64;
    meta.hash = hash.finish();
}

/// Hashes a snapshot's state, block by block.
#[derive(Clone, Copy, Debug, Default)]
pub struct SnapshotHasher(StableHasher);

impl SnapshotHasher {
    /// The size of every block but the last.
    pub const BLOCK: usize = BLOCK;

    /// Hashes the next block.
    pub fn update(&mut self, bytes: &[u8]) {
        self.0.write(bytes);
    }

    /// The hash.
    #[must_use]
    pub fn finish(self) -> u64 {
        self.0.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use raftwerk_core::{LogId, Members, Membership, NodeId};

    fn file(state: &[u8]) -> Vec<u8> {
        let mut meta = SnapshotMeta {
            last: LogId::new(3, 40),
            membership: Membership {
                id: LogId::new(0, 1),
                members: Members::of_voters((1..=3).map(NodeId)),
            },
            ..SnapshotMeta::default()
        };
        set_length_and_hash(&mut meta, state);
        let mut bytes = SnapshotHeader::new(ClusterId(7), meta)
            .encode()
            .expect("the header is within its limit");
        bytes.extend_from_slice(state);
        bytes
    }

    #[test]
    fn header_round_trips_and_detects_corruption() {
        let good = file(b"the state");
        let (header, start) = SnapshotHeader::read(&good).expect("a valid header");
        assert_eq!(
            (header.cluster, &good[start..]),
            (ClusterId(7), &b"the state"[..])
        );
        assert_eq!(header.meta.last, LogId::new(3, 40));
        for at in 0..start {
            let mut bad = good.clone();
            bad[at] ^= 1 << (at % 8);
            assert!(SnapshotHeader::read(&bad).is_err(), "byte {at}");
            assert!(SnapshotHeader::read(&good[..at]).is_err(), "cut at {at}");
        }
    }

    #[test]
    fn version_mismatch_is_reported() {
        let mut header = SnapshotHeader::new(ClusterId(7), SnapshotMeta::default());
        header.format = 9;
        let bytes = header.encode().expect("the header is within its limit");
        assert_eq!(
            SnapshotHeader::read(&bytes),
            Err(SnapshotFileError::Version { format: 9 })
        );
    }

    proptest! {
        #[test]
        fn random_bytes_are_rejected(bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
            prop_assert!(SnapshotHeader::read(&bytes).is_err());
            let _ = SnapshotHeader::read(&[&MAGIC[..], &bytes].concat());
        }
    }
}
