//! Reads an untrusted bbolt file.
//!
//! Scanning a bucket reads at most twice the file's size, and holds one node per tree level in
//! memory.

use super::{BRANCH, HEADER, LEAF, MAGIC, META, VERSION, fnv};
use crate::backup::BackupError;
use std::io::{Read, Seek, SeekFrom};

/// The maximum tree depth. Each branch has at least two children.
const MAX_DEPTH: usize = 32;

/// The maximum node size. bbolt keeps up to four values in one node, however large they are.
const MAX_NODE_BYTES: u64 = 256 << 20;

const INVALID_PAGE: BackupError = BackupError::Corrupt("a database page is invalid");

/// An open bbolt database.
pub struct Database<R> {
    file: R,
    meta: Meta,
    /// How many more pages the current scan may read, so that a cycle in the file terminates.
    pages_left: u64,
}

#[derive(Clone, Copy)]
struct Meta {
    page_size: u64,
    root: u64,
    pages: u64,
    transaction: u64,
}

/// A key in a bucket.
pub struct Entry<'a> {
    /// The key.
    pub key: &'a [u8],
    /// Its value.
    pub value: &'a [u8],
    /// The value's offset in the file, for [`Database::bytes_at`].
    pub offset: u64,
}

type Visit<'a> = &'a mut dyn FnMut(Entry) -> Result<(), BackupError>;

impl<R: Read + Seek> Database<R> {
    /// Reads the meta pages and selects the current one.
    pub fn open(mut file: R) -> Result<Database<R>, BackupError> {
        let length = file.seek(SeekFrom::End(0))?;
        let invalid = BackupError::Corrupt("the database header is invalid");
        let first = meta(&mut file, 0)?.ok_or(invalid)?;
        let second = meta(&mut file, first.page_size)?;
        let meta = second
            .filter(|second| second.transaction > first.transaction)
            .unwrap_or(first);
        if meta.pages > length / meta.page_size {
            return Err(BackupError::Truncated);
        }
        let pages_left = 0;
        Ok(Database {
            file,
            meta,
            pages_left,
        })
    }

    /// Visits a bucket's entries in file order. Returns whether the bucket exists.
    pub fn scan_bucket(&mut self, name: &str, visit: Visit) -> Result<bool, BackupError> {
        let mut found = None;
        // A valid scan reads no page twice, so this budget ends a cycle in a corrupt file.
        self.pages_left = self.meta.pages;
        // The root bucket maps the name of each other bucket to that bucket's header.
        let depth = 0;
        self.walk_page(self.meta.root, depth, &mut |entry| {
            if entry.key == name.as_bytes() {
                found = Some((entry.value.to_vec(), entry.offset));
            }
            Ok(())
        })?;
        let Some((bucket, offset)) = found else {
            return Ok(false);
        };
        let (header, leaf) = bucket.split_at_checked(HEADER).ok_or(INVALID_PAGE)?;
        // Root page 0 means that the bucket's only leaf is stored inline.
        match uint::<8>(header, 0)? {
            0 => self.walk(leaf, offset + HEADER as u64, depth, visit)?,
            root => self.walk_page(root, depth, visit)?,
        }
        Ok(true)
    }

    /// Reads `length` bytes at a file offset.
    pub fn bytes_at(&mut self, offset: u64, length: usize) -> Result<Vec<u8>, BackupError> {
        read(&mut self.file, offset, length)
    }

    /// Validates the node that starts at page `id`, and visits the entries below it.
    fn walk_page(&mut self, id: u64, depth: usize, visit: Visit) -> Result<(), BackupError> {
        let page_size = self.meta.page_size;
        let page_count = self.meta.pages;
        if id >= page_count || depth > MAX_DEPTH {
            return Err(INVALID_PAGE);
        }
        let header = self.bytes_at(id * page_size, HEADER)?;
        let stored_id = uint::<8>(&header, 0)?;
        let overflow_pages = uint::<4>(&header, 12)?;
        let pages = 1 + overflow_pages;
        let fits =
            pages <= (page_count - id).min(self.pages_left) && pages * page_size <= MAX_NODE_BYTES;
        if stored_id != id || !fits {
            return Err(INVALID_PAGE);
        }
        self.pages_left -= pages;
        let node = self.bytes_at(id * page_size, (pages * page_size) as usize)?;
        self.walk(&node, id * page_size, depth, visit)
    }

    /// Visits the entries below a branch or leaf node, which is at `offset` in the file.
    fn walk(
        &mut self,
        node: &[u8],
        offset: u64,
        depth: usize,
        visit: Visit,
    ) -> Result<(), BackupError> {
        // The page header has the kind at offset 8, and the element count at offset 10.
        let kind = uint::<2>(node, 8)?;
        let count = uint::<2>(node, 10)? as usize;
        // The offset of each element. They follow the page header, and have the same size as it.
        let elements = (1..=count).map(|index| index * HEADER);
        if kind == u64::from(BRANCH) {
            for position in elements {
                // A branch element has its child's page ID at offset 8.
                self.walk_page(uint::<8>(node, position + 8)?, depth + 1, visit)?;
            }
            return Ok(());
        }
        if kind != u64::from(LEAF) {
            return Err(INVALID_PAGE);
        }
        // Reject overlapping entries, which would let a small file expand to any amount of data.
        let mut previous_end = 0;
        for position in elements {
            // The key's offset is relative to the element, and the value follows the key.
            let key_offset = uint::<4>(node, position + 4)?;
            let key_length = uint::<4>(node, position + 8)?;
            let value_length = uint::<4>(node, position + 12)?;
            let key_start = position as u64 + key_offset;
            let value_start = key_start + key_length;
            let end = value_start + value_length;
            if key_start < previous_end || end > node.len() as u64 {
                return Err(INVALID_PAGE);
            }
            previous_end = end;
            visit(Entry {
                key: &node[key_start as usize..value_start as usize],
                value: &node[value_start as usize..end as usize],
                offset: offset + value_start,
            })?;
        }
        Ok(())
    }
}

/// Reads the meta page at `offset`. Returns `None` if it is invalid.
fn meta(file: &mut (impl Read + Seek), offset: u64) -> Result<Option<Meta>, BackupError> {
    let bytes = read(file, offset + HEADER as u64, META + 8)?;
    // The offsets follow the meta layout in the `bolt` module documentation.
    let meta = Meta {
        page_size: uint::<4>(&bytes, 8)?,
        root: uint::<8>(&bytes, 16)?,
        pages: uint::<8>(&bytes, 40)?,
        transaction: uint::<8>(&bytes, 48)?,
    };
    let is_valid = uint::<4>(&bytes, 0)? == u64::from(MAGIC)
        && uint::<4>(&bytes, 4)? == u64::from(VERSION)
        && uint::<8>(&bytes, META)? == fnv(&bytes[..META])
        && meta.page_size >= 512;
    Ok(is_valid.then_some(meta))
}

fn read(file: &mut (impl Read + Seek), offset: u64, length: usize) -> Result<Vec<u8>, BackupError> {
    let mut bytes = vec![0; length];
    file.seek(SeekFrom::Start(offset))?;
    file.read_exact(&mut bytes)?;
    Ok(bytes)
}

/// Decodes an `N`-byte little-endian integer at `position`.
fn uint<const N: usize>(bytes: &[u8], position: usize) -> Result<u64, BackupError> {
    let mut buffer = [0; 8];
    buffer[..N].copy_from_slice(bytes.get(position..position + N).ok_or(INVALID_PAGE)?);
    Ok(u64::from_le_bytes(buffer))
}
