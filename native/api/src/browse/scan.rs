//! Looks through a store: folders, keys that contain a text, deleted keys, and the versions of a key.
//!
//! The store counts the keys between two others without visiting them, so a folder costs the same
//! however many keys it holds. A search visits keys, and ends after [`SEARCH_BYTES`]. Deletions are
//! found among the changes that the store keeps, which have a limit of their own.

use super::bodies::{BrowsePage, Entry, PREVIEW_BYTES, VersionPage};
use crate::query::bytes;
use raftwerk_kv::{KeyValue, Keys, Payload, Range, Store};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Bytes that one request searches in one store.
const SEARCH_BYTES: usize = 32 << 20;

/// The fixed cost of visiting a key, in bytes.
const VISIT_BYTES: usize = 64;

/// Keys that are taken from the store at a time.
const BATCH: u64 = 256;

/// What a page lists.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Show {
    Keys,
    /// Keys that are equal up to the first `/` after the prefix make one entry.
    Folders,
    /// Keys that are gone, with their last value.
    Deleted,
}

/// The parameters of a page.
#[derive(Clone, Serialize, Deserialize)]
pub struct Listing {
    pub prefix: Vec<u8>,
    /// The name with which the page before ended.
    pub after: Option<Vec<u8>>,
    pub show: Show,
    /// What is searched for, [`folded`]; empty: nothing is.
    pub contains: String,
    /// Values are searched, too.
    pub values: bool,
    pub limit: usize,
}

/// Bytes as a search compares them: capitals do not matter, and other bytes than text match themselves.
pub fn folded(bytes: &[u8]) -> String {
    // The small sigma has a form of its own at the end of a word, which a part of that word lacks.
    bytes::key_text(bytes).to_lowercase().replace('ς', "σ")
}

impl Listing {
    /// The folder of this page in which a key lies.
    fn folder<'a>(&self, key: &'a [u8]) -> Option<&'a [u8]> {
        let rest = key.strip_prefix(&self.prefix[..])?;
        let slash = rest.iter().position(|byte| *byte == b'/')?;
        (self.show == Show::Folders).then(|| &key[..=self.prefix.len() + slash])
    }

    /// The part of these keys that follows a name, and all that is in its folder.
    fn after(&self, keys: &Keys, name: Option<&[u8]>) -> Option<Keys> {
        match name.and_then(|name| self.folder(name)).map(Keys::prefix) {
            Some(Keys::Between(_, end)) => keys.overlap(&Keys::From(end)),
            _ => Some(keys.clone().after(name)),
        }
    }

    /// Whether a key is wanted, and the work that it took to find that out.
    fn finds(&self, key: &[u8], value: &[u8]) -> (bool, usize) {
        let value = if self.values { value } else { &[] };
        let has = |bytes| folded(bytes).contains(&self.contains);
        if self.contains.is_empty() {
            return (true, 0);
        }
        (
            has(key) || has(value),
            VISIT_BYTES + key.len() + value.len(),
        )
    }
}

fn read(store: &Store, range: &Range) -> Vec<KeyValue> {
    store.read(range).map_or(Vec::new(), |found| found.items)
}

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
struct Filling<'a> {
    listing: &'a Listing,
    page: BrowsePage,
    /// The last name that was dealt with.
    last: Option<Vec<u8>>,
    work: usize,
}

impl Filling<'_> {
    /// Deals with the next name. Returns false if the page has ended before it.
    fn offer(&mut self, name: &[u8], value: &[u8], entry: impl FnOnce() -> Entry) -> bool {
        let (is_wanted, work) = self.listing.finds(name, value);
        if self.work >= SEARCH_BYTES || is_wanted && self.page.items.len() == self.listing.limit {
            self.page.end_at(self.last.as_deref());
            return false;
        }
        self.page.items.extend(is_wanted.then(entry));
        (self.last, self.work) = (Some(name.to_vec()), self.work + work);
        true
    }

    fn add_present(&mut self, store: &Store, readable: &[Keys]) {
        self.page.keys = count(store, readable, &Keys::all());
        let listing = self.listing;
        // The key after a folder is not the next one in the store.
        let limit = if listing.show == Show::Folders {
            1
        } else {
            BATCH
        };
        for part in readable {
            while let Some(keys) = listing.after(part, self.last.as_deref()) {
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
                        None => Entry::of(&item, PREVIEW_BYTES),
                    };
                    if !self.offer(folder.unwrap_or(&item.key), &item.value, entry) {
                        return;
                    }
                }
            }
        }
    }

    fn add_deleted(&mut self, store: &Store, readable: &[Keys]) {
        let mut gone = BTreeMap::new();
        for (key, revision) in store.deletions(&Keys::prefix(&self.listing.prefix)) {
            if store.get(&key).is_none() && readable.iter().any(|part| part.contains(&key)) {
                gone.insert(key, revision);
            }
        }
        self.page.keys = gone.len() as u64;
        let after = self.listing.after.as_deref();
        for (key, revision) in gone.iter().filter(|(key, _)| Some(&key[..]) > after) {
            let last = at(store, key, revision - 1);
            let value = last.as_ref().map_or(&[][..], |last| &last.value);
            let entry = || Entry {
                deleted: Some(*revision),
                ..match &last {
                    Some(last) => Entry::of(last, PREVIEW_BYTES),
                    None => Entry::named(key),
                }
            };
            if !self.offer(key, value, entry) {
                return;
            }
        }
    }
}

/// A page of the `readable` keys: intervals in order, which lie within the prefix.
pub fn page(store: &Store, readable: &[Keys], listing: &Listing) -> BrowsePage {
    let mut filling = Filling {
        listing,
        page: BrowsePage::default(),
        last: listing.after.clone(),
        work: 0,
    };
    filling.page.revision = store.revision();
    match listing.show {
        Show::Keys | Show::Folders => filling.add_present(store, readable),
        Show::Deleted => filling.add_deleted(store, readable),
    }
    filling.page
}

/// A key at a revision, if it existed then and that is not compacted.
fn at(store: &Store, key: &Payload, revision: u64) -> Option<KeyValue> {
    // To the store, 0 means now.
    let range = Range {
        revision: Some(revision).filter(|revision| *revision > 0)?,
        ..Range::of(Keys::One(key.clone()))
    };
    read(store, &range).pop()
}

/// The versions of a key, back from a revision. With `whole`, only the first, with all of its value.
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
    let (limit, most) = if whole {
        (1, usize::MAX)
    } else {
        (limit, PREVIEW_BYTES)
    };
    let mut revision = from.unwrap_or(u64::MAX).min(store.revision());
    let mut deleted = None;
    while !page.more {
        let (entry, written) = if let Some(item) = at(store, key, revision) {
            (Entry::of(&item, most), item.mod_revision)
        } else {
            let all = deleted.get_or_insert_with(|| store.deletions(&Keys::One(key.clone())));
            let Some(&(_, then)) = all.iter().rfind(|(_, then)| *then <= revision) else {
                break;
            };
            let entry = Entry {
                deleted: Some(then),
                ..Entry::named(key)
            };
            (entry, then)
        };
        page.more = page.items.len() == limit;
        page.items.extend((!page.more).then_some(entry));
        revision = written - 1;
    }
    page
}

#[cfg(test)]
mod tests;
