//! Scans a store for folders, substring matches, deleted keys and key versions.
//!
//! The store counts the keys in an interval without visiting them, so a folder costs the same
//! however many keys it holds. A search visits keys, and stops after [`SEARCH_BYTES`]. Deleted keys
//! are counted and paged like current ones.

use super::bodies::{BrowsePage, Entry, PREVIEW_BYTES, PrefixSize, VersionPage};
use super::pattern::Pattern;
use raftwerk_kv::{KeyValue, Keys, Payload, Range, Store};
use serde::{Deserialize, Serialize};

/// Bytes that one request searches in one store.
const SEARCH_BYTES: usize = 32 << 20;

/// Each searched key counts as this many extra bytes toward [`SEARCH_BYTES`].
const VISIT_BYTES: usize = 64;

/// The number of keys whose size one request adds up in one store.
const MEASURED_KEYS: usize = 500_000;

/// The number of keys read from the store at a time.
const BATCH: u64 = 256;

/// What a page lists.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Show {
    Keys,
    /// Keys that are equal up to the first `/` after the prefix are grouped into one entry.
    Folders,
    /// Deleted keys, with their last value.
    Deleted,
}

/// The parameters of a page.
#[derive(Clone, Serialize, Deserialize)]
pub struct Listing {
    pub prefix: Vec<u8>,
    /// The last name on the previous page.
    pub after: Option<Vec<u8>>,
    pub show: Show,
    /// The search string, [`folded`](super::pattern::folded). Empty to match everything.
    pub contains: String,
    /// Values are searched, too.
    pub values: bool,
    pub limit: usize,
    /// Reports a [`PrefixSize`] instead of entries. It is no [`Show`], which 0.11.0 could not decode.
    pub measures: bool,
}

impl Listing {
    /// The folder that contains `key`, if this listing shows folders.
    fn folder<'a>(&self, key: &'a [u8]) -> Option<&'a [u8]> {
        let rest = key.strip_prefix(&self.prefix[..])?;
        let slash = rest.iter().position(|byte| *byte == b'/')?;
        (self.show == Show::Folders).then(|| &key[..=self.prefix.len() + slash])
    }

    /// The part of `keys` after `name`. If `name` is a folder, skips its contents too.
    fn after(&self, keys: &Keys, name: Option<&[u8]>) -> Option<Keys> {
        match name.and_then(|name| self.folder(name)).map(Keys::prefix) {
            Some(Keys::Between(_, end)) => keys.overlap(&Keys::From(end)),
            _ => Some(keys.clone().after(name)),
        }
    }
}

fn read(store: &Store, range: &Range) -> Vec<KeyValue> {
    store.read(range).map_or(Vec::new(), |found| found.items)
}

/// The number of keys in `keys` that are also in one of the `readable` intervals.
fn count(store: &Store, readable: &[Keys], keys: &Keys) -> u64 {
    let count = |keys| {
        let range = Range {
            count_only: true,
            ..Range::of(keys)
        };
        store.read(&range).map_or(0, |found| found.count)
    };
    let parts = readable.iter().filter_map(|part| part.overlap(keys));
    parts.map(count).sum()
}

/// A page that is being filled.
struct PageBuilder<'a> {
    listing: &'a Listing,
    /// `None` matches everything.
    pattern: Option<Pattern>,
    page: BrowsePage,
    /// The last key or folder that was visited. The scan continues after it.
    last_name: Option<Vec<u8>>,
    /// The page ends early once this reaches [`SEARCH_BYTES`].
    searched_bytes: usize,
}

impl PageBuilder<'_> {
    /// Whether a key matches the search, and the cost of checking it in bytes.
    fn check_match(&self, key: &[u8], value: &[u8]) -> (bool, usize) {
        let Some(pattern) = &self.pattern else {
            return (true, 0);
        };
        let value = if self.listing.values { value } else { &[] };
        (
            pattern.is_in(key) || pattern.is_in(value),
            pattern.cost(VISIT_BYTES + key.len() + value.len()),
        )
    }

    /// Visits the next key or folder, and adds it if it matches. Returns false if the page is
    /// already complete.
    fn visit(&mut self, name: &[u8], value: &[u8], entry: impl FnOnce() -> Entry) -> bool {
        let (is_match, cost_bytes) = self.check_match(name, value);
        let is_page_full = self.page.items.len() == self.listing.limit;
        // A full page ends only at the next match, which proves that another page follows.
        if self.searched_bytes >= SEARCH_BYTES || (is_match && is_page_full) {
            self.page.end_at(self.last_name.as_deref());
            return false;
        }
        if is_match {
            self.page.items.push(entry());
        }
        self.last_name = Some(name.to_vec());
        self.searched_bytes += cost_bytes;
        true
    }

    /// Lists the current keys, or their folders, in the intervals that the user may read.
    fn add_present(&mut self, store: &Store, readable: &[Keys]) {
        self.page.keys = count(store, readable, &Keys::all());
        let listing = self.listing;
        // Read one key at a time for folders, because each folder's contents are skipped.
        let limit = if listing.show == Show::Folders {
            1
        } else {
            BATCH
        };
        for part in readable {
            while let Some(keys) = listing.after(part, self.last_name.as_deref()) {
                let range = Range {
                    limit,
                    ..Range::of(keys)
                };
                let items = read(store, &range);
                if items.is_empty() {
                    break;
                }
                for item in items {
                    let folder = listing.folder(&item.key);
                    let entry = || match folder {
                        Some(folder) => Entry {
                            keys: Some(count(store, readable, &Keys::prefix(folder))),
                            ..Entry::named(folder)
                        },
                        None => Entry::from_item(&item, PREVIEW_BYTES),
                    };
                    if !self.visit(folder.unwrap_or(&item.key), &item.value, entry) {
                        return;
                    }
                }
            }
        }
    }

    /// Lists the keys that were deleted and not recreated, each with its last value.
    fn add_deleted(&mut self, store: &Store, readable: &[Keys]) {
        let deleted = store.deleted_keys();
        let counts = readable.iter().map(|part| deleted.within(part).len());
        self.page.keys = counts.sum::<usize>() as u64;
        let after = self.listing.after.as_deref();
        let remaining = readable.iter().map(|part| part.clone().after(after));
        for (key, revision) in remaining.flat_map(|keys| deleted.within(&keys)) {
            let last = get_at_revision(store, key, revision - 1);
            let value = last.as_ref().map_or(&[][..], |last| &last.value);
            let entry = || Entry {
                deleted: Some(revision),
                ..match &last {
                    Some(last) => Entry::from_item(last, PREVIEW_BYTES),
                    None => Entry::named(key),
                }
            };
            if !self.visit(key, value, entry) {
                return;
            }
        }
    }
}

/// Builds a page from `readable`: sorted key intervals within the prefix.
pub fn page(store: &Store, readable: &[Keys], listing: &Listing) -> BrowsePage {
    let mut builder = PageBuilder {
        listing,
        pattern: (!listing.contains.is_empty()).then(|| Pattern::new(&listing.contains)),
        page: BrowsePage::default(),
        last_name: listing.after.clone(),
        searched_bytes: 0,
    };
    builder.page.revision = store.revision();
    match listing.show {
        Show::Keys | Show::Folders => builder.add_present(store, readable),
        Show::Deleted => builder.add_deleted(store, readable),
    }
    builder.page
}

/// Adds the bytes of a page's prefix and folders, as far as they lie in `keys`. `readable` has the
/// parts of the whole prefix that the user may read. Anything that they do not cover gets no size.
pub fn add_bytes(
    page: &mut BrowsePage,
    store: &Store,
    prefix: &[u8],
    keys: &Keys,
    readable: &[Keys],
) {
    let bytes = |prefix: &[u8]| {
        let folder = Keys::prefix(prefix);
        // Permissions start at the smallest valid key.
        let valid = folder.overlap(&Keys::From([0].into()))?;
        let is_covered = |part: &Keys| part.overlap(&valid).as_ref() == Some(&valid);
        let measure = || folder.overlap(keys).map_or(0, |part| store.bytes_in(&part));
        readable.iter().any(is_covered).then(measure)
    };
    page.bytes = bytes(prefix);
    for folder in page.items.iter_mut().filter(|entry| entry.keys.is_some()) {
        folder.bytes = bytes(&folder.name());
    }
}

/// Like [`page`], but only counts and measures the keys.
pub fn measure(
    store: &Store,
    readable: &[Keys],
    history_limit: u64,
    history_seconds: Option<u64>,
) -> BrowsePage {
    let batches = readable.iter().flat_map(|part| {
        let mut last: Option<Payload> = None;
        std::iter::from_fn(move || {
            let range = Range {
                limit: BATCH,
                ..Range::of(part.clone().after(last.as_deref()))
            };
            let items = read(store, &range);
            last = Some(items.last()?.key.clone());
            Some(items)
        })
    });
    let keys = count(store, readable, &Keys::all());
    let mut size = PrefixSize {
        bytes: 0,
        escaped_bytes: 0,
        leased_keys: 0,
        history_limit: (keys > 0).then_some(history_limit),
        history_seconds,
    };
    for item in batches.flatten().take(MEASURED_KEYS) {
        if size.bytes < SEARCH_BYTES as u64 {
            let is_escaped = |byte: &&u8| !matches!(**byte, b' '..=b'~') || **byte == b'\\';
            let in_key = item.key.iter().filter(is_escaped);
            let in_value = item.value.iter().filter(|byte| **byte == b'\n');
            size.escaped_bytes += in_key.chain(in_value).count() as u64;
        }
        size.leased_keys += u64::from(item.lease != 0);
        size.bytes += (item.key.len() + item.value.len()) as u64;
    }
    BrowsePage {
        keys,
        revision: store.revision(),
        size: Some(size),
        ..BrowsePage::default()
    }
}

/// A key's value at `revision`, unless it did not exist or has been compacted.
fn get_at_revision(store: &Store, key: &Payload, revision: u64) -> Option<KeyValue> {
    // No key exists at revision 0. Return early, because the store would read the current revision.
    let range = Range {
        revision: Some(revision).filter(|revision| *revision > 0)?,
        ..Range::of(Keys::One(key.clone()))
    };
    read(store, &range).pop()
}

/// Lists a key's versions, newest first, starting at revision `from`. With `whole`, returns only
/// one version, with its full value.
pub fn versions(
    store: &Store,
    key: &Payload,
    from: Option<u64>,
    limit: usize,
    whole: bool,
) -> VersionPage {
    let mut page = VersionPage {
        compacted: store.oldest_revision_of(&Keys::One(key.clone())),
        revision: store.revision(),
        ..VersionPage::default()
    };
    let (limit, max_bytes) = if whole {
        (1, usize::MAX)
    } else {
        (limit, PREVIEW_BYTES)
    };
    let mut revision = from.unwrap_or(u64::MAX).min(store.revision());
    // The key's deletions, which are loaded only when one is needed.
    let mut deletions = None;
    while !page.more {
        // Step back one version at a time. If the key is absent, find the deletion that removed it.
        let (entry, changed_at) = if let Some(item) = get_at_revision(store, key, revision) {
            (Entry::from_item(&item, max_bytes), item.mod_revision)
        } else {
            let all = deletions.get_or_insert_with(|| store.deletions(&Keys::One(key.clone())));
            let Some(&(_, deleted_at)) =
                all.iter().rfind(|(_, deleted_at)| *deleted_at <= revision)
            else {
                break;
            };
            let entry = Entry {
                deleted: Some(deleted_at),
                ..Entry::named(key)
            };
            (entry, deleted_at)
        };
        page.more = page.items.len() == limit;
        if !page.more {
            page.items.push(entry);
        }
        revision = changed_at - 1;
    }
    page
}

#[cfg(test)]
mod tests;
