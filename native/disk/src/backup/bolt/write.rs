//! Writes a new bbolt file sequentially. All pages are laid out first, because the meta pages at
//! the start refer to the root, and clients need the length in advance.

use super::{BRANCH, FREE_LIST, HEADER, LEAF, MAGIC, META_PAGE, VERSION, fnv};
use std::io::{self, Write};
use std::ops::Range;

/// The two meta pages are followed by an empty freelist, and then by the tree pages.
const FREE_LIST_PAGE: u64 = 2;
const FIRST_PAGE: u64 = 3;

/// A value that is encoded only when it is written.
pub trait Value {
    /// The encoded length.
    fn length(&self) -> usize;
    /// Appends the encoded value to `out`.
    fn append_to(&self, out: &mut Vec<u8>);
}

impl Value for Vec<u8> {
    fn length(&self) -> usize {
        self.len()
    }

    fn append_to(&self, out: &mut Vec<u8>) {
        out.extend(self);
    }
}

/// A bucket's name and entries. Keys must be distinct and non-empty.
pub type Bucket<V> = (&'static str, Vec<(Vec<u8>, V)>);

/// The page layout of a file that is ready to be written.
pub struct Layout<V> {
    page_size: usize,
    buckets: Vec<Bucket<V>>,
    /// The nodes of all buckets, in file order.
    nodes: Vec<Node>,
    /// The entries of the root bucket, whose single leaf ends the file.
    roots: Vec<(Vec<u8>, Vec<u8>)>,
    /// The ID of the first page after `nodes`.
    next_page: u64,
}

enum Node {
    /// A bucket's index, and the range of its entries in this leaf.
    Leaf(usize, Range<usize>),
    Branch(Vec<Child>),
}

// Values for the `are_buckets` argument of `leaf`.
const BUCKET_ENTRIES: bool = true;
const PLAIN_ENTRIES: bool = false;

/// A child node's first key and page ID.
type Child = (Vec<u8>, u64);

impl<V: Value> Layout<V> {
    /// Lays out these buckets in pages of this size.
    #[must_use]
    pub fn new(page_size: usize, mut buckets: Vec<Bucket<V>>) -> Layout<V> {
        buckets.sort_by_key(|(name, _)| *name);
        for (_, entries) in &mut buckets {
            entries.sort_unstable_by(|(left_key, _), (right_key, _)| left_key.cmp(right_key));
        }
        let mut layout = Layout {
            page_size,
            buckets: Vec::new(),
            nodes: Vec::new(),
            roots: Vec::new(),
            next_page: FIRST_PAGE,
        };
        for (number, (name, entries)) in buckets.iter().enumerate() {
            let root = layout.add_tree(number, entries);
            // A bucket header is the ID of its root page, followed by an unused sequence counter.
            let sequence = 0;
            let bucket = [root, sequence].map(u64::to_le_bytes).concat();
            layout.roots.push((name.as_bytes().to_vec(), bucket));
        }
        Layout { buckets, ..layout }
    }

    /// The file's size in bytes.
    #[must_use]
    pub fn length(&self) -> u64 {
        self.pages() * self.page_size as u64
    }

    /// Writes the file.
    pub fn write(&self, mut output: impl Write) -> io::Result<()> {
        let mut id = 0_u64;
        // Writes the next node, padded to whole pages.
        let mut write = |kind: u16, count: usize, content: Vec<u8>| {
            let pages = (HEADER + content.len()).div_ceil(self.page_size);
            let count = u16::try_from(count).expect("a page holds fewer than 2^16 elements");
            let mut page = id.to_le_bytes().to_vec();
            page.extend([kind, count].map(u16::to_le_bytes).concat());
            page.extend(u32_bytes(pages - 1));
            page.extend(content);
            page.resize(pages * self.page_size, 0);
            id += pages as u64;
            output.write_all(&page)
        };
        // A file starts with two meta pages and the list of free pages, which is empty.
        let no_elements = 0;
        for transaction_id in [0, 1] {
            write(META_PAGE, no_elements, self.meta(transaction_id))?;
        }
        write(FREE_LIST, no_elements, Vec::new())?;
        for node in &self.nodes {
            match node {
                Node::Leaf(bucket, elements) => {
                    let (_name, bucket_entries) = &self.buckets[*bucket];
                    let entries = &bucket_entries[elements.clone()];
                    write(LEAF, entries.len(), leaf(entries, PLAIN_ENTRIES))?;
                }
                Node::Branch(children) => write(BRANCH, children.len(), branch(children))?,
            }
        }
        // The last node is the root bucket, whose entries point to the other buckets.
        write(LEAF, self.roots.len(), leaf(&self.roots, BUCKET_ENTRIES))
    }

    /// Builds a bucket's tree bottom-up, and returns the ID of its root page.
    fn add_tree(&mut self, bucket: usize, entries: &[(Vec<u8>, V)]) -> u64 {
        let sizes = entries
            .iter()
            .map(|(key, value)| key.len() + value.length());
        let mut level: Vec<Child> = Vec::new();
        for (elements, bytes) in self.split_into_nodes(sizes.collect()) {
            let first = entries.get(elements.start).map(|(key, _)| key.clone());
            let page = self.add_node(Node::Leaf(bucket, elements), bytes);
            level.push((first.unwrap_or_default(), page));
        }
        while level.len() > 1 {
            let below = std::mem::take(&mut level);
            for (elements, bytes) in
                self.split_into_nodes(below.iter().map(|(key, _)| key.len()).collect())
            {
                let (first, _) = below[elements.start].clone();
                let page = self.add_node(Node::Branch(below[elements].to_vec()), bytes);
                level.push((first, page));
            }
        }
        let (_, root_page) = level[0];
        root_page
    }

    /// Splits elements of these sizes into one or more nodes. Returns each node's elements and
    /// size. bbolt requires two children per branch, so an element is never left alone, even if the
    /// page overflows.
    fn split_into_nodes(&self, sizes: Vec<usize>) -> Vec<(Range<usize>, usize)> {
        let mut nodes = Vec::new();
        let mut start = 0;
        let mut bytes = HEADER;
        for (index, size) in sizes.iter().enumerate() {
            // A node may end here only if it and the remainder both have at least two elements.
            let may_end = index - start >= 2 && sizes.len() - index >= 2;
            if may_end && bytes + HEADER + size > self.page_size {
                nodes.push((start..index, bytes));
                start = index;
                bytes = HEADER;
            }
            bytes += HEADER + size;
        }
        nodes.push((start..sizes.len(), bytes));
        nodes
    }

    fn add_node(&mut self, node: Node, bytes: usize) -> u64 {
        let page = self.next_page;
        self.nodes.push(node);
        self.next_page += bytes.div_ceil(self.page_size) as u64;
        page
    }

    fn pages(&self) -> u64 {
        let root = HEADER + leaf(&self.roots, BUCKET_ENTRIES).len();
        self.next_page + root.div_ceil(self.page_size) as u64
    }

    /// Encodes a meta page: magic, version, page size, flags, root bucket, freelist page, page
    /// count, transaction ID and checksum.
    fn meta(&self, transaction: u64) -> Vec<u8> {
        let mut meta = [MAGIC, VERSION].map(u32::to_le_bytes).concat();
        let flags = [0; 4];
        meta.extend([u32_bytes(self.page_size), flags].concat());
        // The root bucket's page follows all other nodes.
        let root_page = self.next_page;
        let root_sequence = 0;
        for number in [
            root_page,
            root_sequence,
            FREE_LIST_PAGE,
            self.pages(),
            transaction,
        ] {
            meta.extend(number.to_le_bytes());
        }
        meta.extend(fnv(&meta).to_le_bytes());
        meta
    }
}

/// Encodes a leaf: fixed-size elements, followed by the keys and values that they point to.
fn leaf(entries: &[(Vec<u8>, impl Value)], are_buckets: bool) -> Vec<u8> {
    let mut out = vec![0; entries.len() * HEADER];
    for (offset, (key, value)) in (0..).step_by(HEADER).zip(entries) {
        // The key is appended to `out` next, and is located by its distance from this element.
        let key_offset = out.len() - offset;
        let element = [are_buckets.into(), key_offset, key.len(), value.length()];
        out[offset..offset + HEADER].copy_from_slice(element.map(u32_bytes).as_flattened());
        out.extend(key);
        value.append_to(&mut out);
    }
    out
}

/// Encodes a branch: fixed-size elements with child page IDs, followed by their keys.
fn branch(children: &[Child]) -> Vec<u8> {
    let mut out = vec![0; children.len() * HEADER];
    for (offset, (key, page)) in (0..).step_by(HEADER).zip(children) {
        let key_location = [out.len() - offset, key.len()].map(u32_bytes);
        out[offset..offset + 8].copy_from_slice(key_location.as_flattened());
        out[offset + 8..offset + HEADER].copy_from_slice(&page.to_le_bytes());
        out.extend(key);
    }
    out
}

fn u32_bytes(bytes: usize) -> [u8; 4] {
    let length = u32::try_from(bytes);
    length
        .expect("key and value sizes are limited")
        .to_le_bytes()
}
