//! Files of bbolt, the B+ tree in which etcd keeps its store: enough to read all entries of one, and to
//! write a new one.
//!
//! The crate `bbolt-rs` was not taken. It is a whole engine with two dozen dependencies, maps the file
//! and reads it with unsafe code, so that a damaged file can crash the program, and does not support
//! databases without a list of free pages, which etcd writes. Nor can it stream a new file to a client.
//!
//! ```text
//! page    id u64 | kind u16 | count u16 | further pages u32 | elements | their keys and values
//! meta    magic u32 | version u32 | page size u32 | flags u32 | root bucket | free list u64
//!         | pages u64 | transaction u64 | FNV-1a of the meta before it u64
//! branch  element: distance to the key u32 | its length u32 | page u64
//! leaf    element: is a bucket u32 | distance to the key u32 | its length u32 | length of the value u32
//! bucket  root page u64 | sequence u64; if the root page is 0, its only leaf follows
//! ```
//!
//! Numbers are little-endian, as on all machines for which etcd is supported in full. Pages 0 and 1 are
//! metas, of which the later transaction counts. The root bucket has the other buckets as its values.

mod read;
#[cfg(test)]
mod tests;
mod write;

pub use read::{Database, Entry};
pub use write::{Bucket, Layout, Value};

const MAGIC: u32 = 0xed0c_daed;
const VERSION: u32 = 2;

/// The length of the header of a page, of an element, and of a bucket without its leaf.
const HEADER: usize = 16;

/// The length of a meta without its checksum.
const META: usize = 56;

/// The kinds of pages.
const BRANCH: u16 = 1;
const LEAF: u16 = 2;
const META_PAGE: u16 = 4;
const FREE_LIST: u16 = 0x10;

/// Whether a file that begins like this is one of bbolt.
#[must_use]
pub fn is_start(start: &[u8]) -> bool {
    start.get(HEADER..HEADER + 4) == Some(&MAGIC.to_le_bytes())
}

fn fnv(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    })
}
