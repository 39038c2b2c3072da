//! The file format of bbolt, etcd's B+ tree storage engine. Supports reading all entries and
//! writing a new file.
//!
//! The `bbolt-rs` crate is unsuitable. It has two dozen dependencies, reads a memory map with
//! unsafe code that a corrupt file can crash, does not support etcd's databases without a freelist,
//! and cannot stream a new file.
//!
//! ```text
//! page    id u64 | kind u16 | count u16 | overflow pages u32 | elements | their keys and values
//! meta    magic u32 | version u32 | page size u32 | flags u32 | root bucket | free list u64
//! | pages u64 | transaction u64 | FNV-1a of the preceding fields u64
//! branch  element: key offset u32 | key length u32 | child page u64
//! leaf    element: is a bucket u32 | key offset u32 | key length u32 | value length u32
//! bucket  root page u64 | sequence u64; if the root page is 0, its only leaf follows
//! ```
//!
//! Numbers are little-endian, as on all platforms that etcd fully supports. Key offsets are
//! relative to their element. Pages 0 and 1 are meta pages, and the one with the later transaction
//! is current. The values of the root bucket are the other buckets.

mod read;
#[cfg(test)]
mod tests;
mod write;

pub use read::{Database, Entry};
pub use write::{Bucket, Layout, Value};

const MAGIC: u32 = 0xed0c_daed;
const VERSION: u32 = 2;

/// The size of a page header, which is also that of an element and of a bucket header.
const HEADER: usize = 16;

/// The size of the meta fields, without their checksum.
const META: usize = 56;

// Page kinds.
const BRANCH: u16 = 1;
const LEAF: u16 = 2;
const META_PAGE: u16 = 4;
const FREE_LIST: u16 = 0x10;

/// Whether these first bytes of a file have bbolt's magic number.
#[must_use]
pub fn has_magic(start: &[u8]) -> bool {
    start.get(HEADER..HEADER + 4) == Some(&MAGIC.to_le_bytes())
}

/// The 64-bit FNV-1a hash, which bbolt uses as the checksum of a meta page.
fn fnv(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    })
}
