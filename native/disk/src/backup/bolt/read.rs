//! Reads a file of bbolt, and trusts nothing in it.
//!
//! Guarantees: reading a bucket reads no more than twice the bytes of the file, and holds one node for
//! each level of its tree.

use super::{BRANCH, HEADER, LEAF, MAGIC, META, VERSION, fnv};
use crate::backup::Bad;
use std::io::{Read, Seek, SeekFrom};

/// Most levels of a tree. Each branch has two children at least.
const MAX_DEPTH: usize = 32;

/// Longest node. bbolt leaves up to four values in one, however long they are.
const MAX_NODE_BYTES: u64 = 256 << 20;

const BROKEN: Bad = Bad::Damaged("a database page is invalid");

/// An open file.
pub struct Database<R> {
    from: R,
    meta: Meta,
    /// The pages that may still be read in this walk, so that a loop in the file ends.
    budget: u64,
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
    /// Where the value is in the file, for [`Database::bytes_at`].
    pub offset: u64,
}

type Visit<'a> = &'a mut dyn FnMut(Entry) -> Result<(), Bad>;

impl<R: Read + Seek> Database<R> {
    /// Reads the metas.
    ///
    /// # Errors
    /// What is wrong with the file, as for the other methods.
    pub fn open(mut from: R) -> Result<Database<R>, Bad> {
        let length = from.seek(SeekFrom::End(0))?;
        let invalid = Bad::Damaged("the database header is invalid");
        let first = meta(&mut from, 0)?.ok_or(invalid)?;
        let second = meta(&mut from, first.page_size)?;
        let meta = second
            .filter(|second| second.transaction > first.transaction)
            .unwrap_or(first);
        if meta.pages > length / meta.page_size {
            return Err(Bad::Short);
        }
        let budget = 0;
        Ok(Database { from, meta, budget })
    }

    /// Visits the entries of a bucket in the order of the file. Returns whether the bucket exists.
    pub fn each(&mut self, name: &str, visit: Visit) -> Result<bool, Bad> {
        let mut found = None;
        self.budget = self.meta.pages;
        self.walk_page(self.meta.root, 0, &mut |entry| {
            if entry.key == name.as_bytes() {
                found = Some((entry.value.to_vec(), entry.offset));
            }
            Ok(())
        })?;
        let Some((bucket, offset)) = found else {
            return Ok(false);
        };
        let (header, leaf) = bucket.split_at_checked(HEADER).ok_or(BROKEN)?;
        match number::<8>(header, 0)? {
            0 => self.walk(leaf, offset + HEADER as u64, 0, visit)?,
            root => self.walk_page(root, 0, visit)?,
        }
        Ok(true)
    }

    /// Reads a value again.
    pub fn bytes_at(&mut self, offset: u64, length: usize) -> Result<Vec<u8>, Bad> {
        read(&mut self.from, offset, length)
    }

    fn walk_page(&mut self, id: u64, depth: usize, visit: Visit) -> Result<(), Bad> {
        let (size, all) = (self.meta.page_size, self.meta.pages);
        if id >= all || depth > MAX_DEPTH {
            return Err(BROKEN);
        }
        let header = self.bytes_at(id * size, HEADER)?;
        let pages = number::<4>(&header, 12)? + 1;
        let fits = pages <= (all - id).min(self.budget) && pages * size <= MAX_NODE_BYTES;
        if number::<8>(&header, 0)? != id || !fits {
            return Err(BROKEN);
        }
        self.budget -= pages;
        let node = self.bytes_at(id * size, (pages * size) as usize)?;
        self.walk(&node, id * size, depth, visit)
    }

    fn walk(&mut self, node: &[u8], offset: u64, depth: usize, visit: Visit) -> Result<(), Bad> {
        let (kind, count) = (number::<2>(node, 8)?, number::<2>(node, 10)? as usize);
        let elements = (1..=count).map(|place| place * HEADER);
        if kind == u64::from(BRANCH) {
            for at in elements {
                self.walk_page(number::<8>(node, at + 8)?, depth + 1, visit)?;
            }
            return Ok(());
        }
        if kind != u64::from(LEAF) {
            return Err(BROKEN);
        }
        // Entries must not overlap, or a small file could stand for any amount of data.
        let mut end = 0;
        for at in elements {
            let key = at as u64 + number::<4>(node, at + 4)?;
            let value = key + number::<4>(node, at + 8)?;
            let before = std::mem::replace(&mut end, value + number::<4>(node, at + 12)?);
            if key < before || end > node.len() as u64 {
                return Err(BROKEN);
            }
            visit(Entry {
                key: &node[key as usize..value as usize],
                value: &node[value as usize..end as usize],
                offset: offset + value,
            })?;
        }
        Ok(())
    }
}

/// The meta in the page at this offset, if it is valid.
fn meta(from: &mut (impl Read + Seek), offset: u64) -> Result<Option<Meta>, Bad> {
    let bytes = read(from, offset + HEADER as u64, META + 8)?;
    let meta = Meta {
        page_size: number::<4>(&bytes, 8)?,
        root: number::<8>(&bytes, 16)?,
        pages: number::<8>(&bytes, 40)?,
        transaction: number::<8>(&bytes, 48)?,
    };
    let is_valid = number::<4>(&bytes, 0)? == u64::from(MAGIC)
        && number::<4>(&bytes, 4)? == u64::from(VERSION)
        && number::<8>(&bytes, META)? == fnv(&bytes[..META])
        && meta.page_size >= 512;
    Ok(is_valid.then_some(meta))
}

fn read(from: &mut (impl Read + Seek), offset: u64, length: usize) -> Result<Vec<u8>, Bad> {
    let mut bytes = vec![0; length];
    from.seek(SeekFrom::Start(offset))?;
    from.read_exact(&mut bytes)?;
    Ok(bytes)
}

/// The number of `N` bytes at a place.
fn number<const N: usize>(bytes: &[u8], at: usize) -> Result<u64, Bad> {
    let mut all = [0; 8];
    all[..N].copy_from_slice(bytes.get(at..at + N).ok_or(BROKEN)?);
    Ok(u64::from_le_bytes(all))
}
