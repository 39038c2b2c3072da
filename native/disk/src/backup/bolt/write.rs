//! Writes a new file of bbolt from beginning to end. All pages are laid out first, since the metas at
//! the beginning name the root, and a client wants to know the length.

use super::{BRANCH, FREE_LIST, HEADER, LEAF, MAGIC, META_PAGE, VERSION, fnv};
use std::io::{self, Write};
use std::ops::Range;

/// The pages after the two metas: the empty list of free pages, and the first of the trees.
const FREE_LIST_PAGE: u64 = 2;
const FIRST_PAGE: u64 = 3;

/// A value, which need not exist as bytes before it is written.
pub trait Value {
    /// The length of its bytes.
    fn length(&self) -> usize;
    /// Appends them.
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

/// The name of a bucket, and its entries with distinct keys that are not empty.
pub type Bucket<V> = (&'static str, Vec<(Vec<u8>, V)>);

/// A file that is ready to be written.
pub struct Layout<V> {
    page_size: usize,
    buckets: Vec<Bucket<V>>,
    /// The nodes of all buckets, in the order of the file.
    nodes: Vec<Node>,
    /// The entries of the root bucket, whose one leaf ends the file.
    roots: Vec<(Vec<u8>, Vec<u8>)>,
    /// The page after those of `nodes`.
    next: u64,
}

enum Node {
    /// These entries of this bucket.
    Leaf(usize, Range<usize>),
    Branch(Vec<Child>),
}

/// The first key of a node, and its page.
type Child = (Vec<u8>, u64);

impl<V: Value> Layout<V> {
    /// Lays out these buckets in pages of this size.
    #[must_use]
    pub fn new(page_size: usize, mut buckets: Vec<Bucket<V>>) -> Layout<V> {
        buckets.sort_by_key(|(name, _)| *name);
        for (_, entries) in &mut buckets {
            entries.sort_unstable_by(|one, other| one.0.cmp(&other.0));
        }
        let mut layout = Layout {
            page_size,
            buckets: Vec::new(),
            nodes: Vec::new(),
            roots: Vec::new(),
            next: FIRST_PAGE,
        };
        for (number, (name, entries)) in buckets.iter().enumerate() {
            let root = layout.add_tree(number, entries);
            let bucket = [root, 0].map(u64::to_le_bytes).concat();
            layout.roots.push((name.as_bytes().to_vec(), bucket));
        }
        Layout { buckets, ..layout }
    }

    /// The length of the file.
    #[must_use]
    pub fn length(&self) -> u64 {
        self.pages() * self.page_size as u64
    }

    /// Writes the file.
    ///
    /// # Errors
    /// Those of `to`.
    pub fn write(&self, mut to: impl Write) -> io::Result<()> {
        let mut id = 0_u64;
        let mut write = |kind: u16, count: usize, content: Vec<u8>| {
            let pages = (HEADER + content.len()).div_ceil(self.page_size);
            let count = u16::try_from(count).expect("a page has room for fewer");
            let mut page = id.to_le_bytes().to_vec();
            page.extend([kind, count].map(u16::to_le_bytes).concat());
            page.extend(length(pages - 1));
            page.extend(content);
            page.resize(pages * self.page_size, 0);
            id += pages as u64;
            to.write_all(&page)
        };
        write(META_PAGE, 0, self.meta(0))?;
        write(META_PAGE, 0, self.meta(1))?;
        write(FREE_LIST, 0, Vec::new())?;
        for node in &self.nodes {
            match node {
                Node::Leaf(bucket, part) => {
                    let entries = &self.buckets[*bucket].1[part.clone()];
                    write(LEAF, entries.len(), leaf(entries, false))?;
                }
                Node::Branch(children) => write(BRANCH, children.len(), branch(children))?,
            }
        }
        write(LEAF, self.roots.len(), leaf(&self.roots, true))
    }

    /// Adds the leaves of a bucket, and levels of branches until one node is left. Returns its page.
    fn add_tree(&mut self, bucket: usize, entries: &[(Vec<u8>, V)]) -> u64 {
        let sizes = entries
            .iter()
            .map(|(key, value)| key.len() + value.length());
        let mut level: Vec<Child> = Vec::new();
        for (part, bytes) in self.divide(sizes.collect()) {
            let first = entries.get(part.start).map(|(key, _)| key.clone());
            let page = self.add_node(Node::Leaf(bucket, part), bytes);
            level.push((first.unwrap_or_default(), page));
        }
        while level.len() > 1 {
            let below = std::mem::take(&mut level);
            for (part, bytes) in self.divide(below.iter().map(|(key, _)| key.len()).collect()) {
                let first = below[part.start].0.clone();
                let page = self.add_node(Node::Branch(below[part].to_vec()), bytes);
                level.push((first, page));
            }
        }
        level[0].1
    }

    /// Divides elements of these sizes into nodes, each with its length; one node at least. bbolt
    /// relies on two children in each branch, so no element is left alone, even if a page overflows.
    fn divide(&self, sizes: Vec<usize>) -> Vec<(Range<usize>, usize)> {
        let (mut nodes, mut start, mut bytes) = (Vec::new(), 0, HEADER);
        for (at, size) in sizes.iter().enumerate() {
            let may_end = at - start >= 2 && sizes.len() - at >= 2;
            if may_end && bytes + HEADER + size > self.page_size {
                nodes.push((start..at, bytes));
                (start, bytes) = (at, HEADER);
            }
            bytes += HEADER + size;
        }
        nodes.push((start..sizes.len(), bytes));
        nodes
    }

    fn add_node(&mut self, node: Node, bytes: usize) -> u64 {
        let page = self.next;
        self.nodes.push(node);
        self.next += bytes.div_ceil(self.page_size) as u64;
        page
    }

    fn pages(&self) -> u64 {
        let root = HEADER + leaf(&self.roots, true).len();
        self.next + root.div_ceil(self.page_size) as u64
    }

    fn meta(&self, transaction: u64) -> Vec<u8> {
        let mut meta = [MAGIC, VERSION].map(u32::to_le_bytes).concat();
        meta.extend([length(self.page_size), [0; 4]].concat());
        for number in [self.next, 0, FREE_LIST_PAGE, self.pages(), transaction] {
            meta.extend(number.to_le_bytes());
        }
        meta.extend(fnv(&meta).to_le_bytes());
        meta
    }
}

fn leaf(entries: &[(Vec<u8>, impl Value)], are_buckets: bool) -> Vec<u8> {
    let mut out = vec![0; entries.len() * HEADER];
    for (at, (key, value)) in (0..).step_by(HEADER).zip(entries) {
        let element = [
            are_buckets.into(),
            out.len() - at,
            key.len(),
            value.length(),
        ];
        out[at..at + HEADER].copy_from_slice(element.map(length).as_flattened());
        out.extend(key);
        value.append_to(&mut out);
    }
    out
}

fn branch(children: &[Child]) -> Vec<u8> {
    let mut out = vec![0; children.len() * HEADER];
    for (at, (key, page)) in (0..).step_by(HEADER).zip(children) {
        let place = [out.len() - at, key.len()].map(length);
        out[at..at + 8].copy_from_slice(place.as_flattened());
        out[at + 8..at + HEADER].copy_from_slice(&page.to_le_bytes());
        out.extend(key);
    }
    out
}

fn length(bytes: usize) -> [u8; 4] {
    let length = u32::try_from(bytes);
    length.expect("keys and values have limits").to_le_bytes()
}
