//! A snapshot in a file of a node's data directory (paper 7, thesis 5).
//!
//! ```text
//! magic u64 | length of the head u32 | crc32 of the head u32 | head: postcard(Head) | state
//! ```
//!
//! **To change the format** ([`Head`], or `SnapshotMeta` and `Members` of the core inside it): postcard
//! numbers variants and fields and knows no defaults, so every change makes other bytes. Raise
//! [`FORMAT`], which stays in front, keep the old types to read the old files, and write the new format
//! only when all members read it (`native/peers/src/level.rs`): snapshots also go to other nodes. For
//! the state inside, the same holds in `kv/src/snapshot.rs`.
//!
//! Numbers are little-endian. The head says what the state covers and how long it is, with a hash
//! over all of it. Guarantees: reading a head never panics, and allocates at most a fixed multiple
//! of it.

use crate::record::checksum;
use raftwerk_core::{ClusterId, SnapshotMeta, StableHasher};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::hash::Hasher;

/// Version of the format.
pub const FORMAT: u16 = 1;

/// Longest head: some ten bytes for each member, of which there are a handful.
pub const MAX_HEAD_BYTES: usize = 64 << 10;

/// First bytes of every snapshot file.
const MAGIC: [u8; 8] = *b"RWSNAP\r\n";

/// Magic, length and checksum.
const PREFIX: usize = 16;

/// What is hashed at a time.
const BLOCK: usize = 64 << 10;

/// What a file holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// Version of the format; in front in every version.
    pub format: u16,
    /// The cluster.
    pub cluster: ClusterId,
    /// What the state covers, who the members were there, its length and hash.
    pub meta: SnapshotMeta,
}

/// Why bytes are not a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bad {
    /// It does not begin like one, or its head is damaged.
    Head,
    /// Of another version of the format.
    Version {
        /// Theirs.
        format: u16,
    },
    /// Its head is as it was written, and says something that this version does not know.
    Unknown,
    /// The state is shorter or longer than its head says.
    Length,
    /// The state is not what was written.
    Hash,
}

impl fmt::Display for Bad {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Bad::Head => f.write_str("its header is damaged"),
            Bad::Version { format } => {
                write!(f, "snapshot format {format}")
            }
            Bad::Unknown => f.write_str("an unknown snapshot header"),
            Bad::Length => f.write_str("its length does not match its header"),
            Bad::Hash => f.write_str("its content is damaged"),
        }
    }
}

impl Head {
    /// The head of a snapshot of this cluster.
    #[must_use]
    pub fn new(cluster: ClusterId, meta: SnapshotMeta) -> Head {
        Head {
            format: FORMAT,
            cluster,
            meta,
        }
    }

    /// The bytes in front of the state.
    ///
    /// # Errors
    /// [`Bad::Head`] when they are more than [`MAX_HEAD_BYTES`], which no membership within the
    /// limits makes.
    pub fn encode(&self) -> Result<Vec<u8>, Bad> {
        let mut bytes = MAGIC.to_vec();
        bytes.resize(PREFIX, 0);
        bytes = postcard::to_extend(self, bytes).map_err(|_| Bad::Head)?;
        let length = bytes.len() - PREFIX;
        if length > MAX_HEAD_BYTES {
            return Err(Bad::Head);
        }
        let sum = checksum(&bytes[PREFIX..]);
        let length = u32::try_from(length).expect("checked above");
        bytes[8..12].copy_from_slice(&length.to_le_bytes());
        bytes[12..PREFIX].copy_from_slice(&sum.to_le_bytes());
        Ok(bytes)
    }

    /// Reads the head at the beginning of a file, and where the state begins.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn read(bytes: &[u8]) -> Result<(Head, usize), Bad> {
        let prefix: &[u8; PREFIX] = bytes.first_chunk().ok_or(Bad::Head)?;
        let word = |at: usize| {
            u32::from_le_bytes([prefix[at], prefix[at + 1], prefix[at + 2], prefix[at + 3]])
        };
        let length = word(8) as usize;
        if prefix[..8] != MAGIC || length > MAX_HEAD_BYTES {
            return Err(Bad::Head);
        }
        let end = PREFIX + length;
        let head = bytes.get(PREFIX..end).ok_or(Bad::Head)?;
        if checksum(head) != word(12) {
            return Err(Bad::Head);
        }
        match postcard::take_from_bytes::<u16>(head) {
            Ok((FORMAT, _)) => {}
            Ok((format, _)) => return Err(Bad::Version { format }),
            Err(_) => return Err(Bad::Head),
        }
        match postcard::take_from_bytes(head) {
            Ok((head, [])) => Ok((head, end)),
            _ => Err(Bad::Unknown),
        }
    }
}

/// Says in a snapshot's meta how long its state is, and its hash.
pub fn sign(meta: &mut SnapshotMeta, state: &[u8]) {
    let mut hash = Hash::default();
    state.chunks(BLOCK).for_each(|block| hash.block(block));
    (meta.bytes, meta.hash) = (state.len() as u64, hash.finish());
}

/// The hash of a state that is read block by block.
#[derive(Clone, Copy, Debug, Default)]
pub struct Hash(StableHasher);

impl Hash {
    /// Bytes of each block but the last.
    pub const BLOCK: usize = BLOCK;

    /// Takes the next block in.
    pub fn block(&mut self, bytes: &[u8]) {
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
        sign(&mut meta, state);
        let mut bytes = Head::new(ClusterId(7), meta).encode().expect("short");
        bytes.extend_from_slice(state);
        bytes
    }

    #[test]
    fn a_head_comes_back_and_every_flip_and_cut_is_noticed() {
        let good = file(b"the state");
        let (head, start) = Head::read(&good).expect("good");
        assert_eq!(
            (head.cluster, &good[start..]),
            (ClusterId(7), &b"the state"[..])
        );
        assert_eq!(head.meta.last, LogId::new(3, 40));
        for at in 0..start {
            let mut bad = good.clone();
            bad[at] ^= 1 << (at % 8);
            assert!(Head::read(&bad).is_err(), "byte {at}");
            assert!(Head::read(&good[..at]).is_err(), "cut at {at}");
        }
    }

    #[test]
    fn another_version_is_named() {
        let mut head = Head::new(ClusterId(7), SnapshotMeta::default());
        head.format = 9;
        let bytes = head.encode().expect("short");
        assert_eq!(Head::read(&bytes), Err(Bad::Version { format: 9 }));
    }

    proptest! {
        #[test]
        fn random_bytes_are_refused(bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
            prop_assert!(Head::read(&bytes).is_err());
            let _ = Head::read(&[&MAGIC[..], &bytes].concat());
        }
    }
}
