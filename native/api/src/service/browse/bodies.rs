//! The JSON responses of `/v1/browse` and `/v1/versions`, and the merging of pages across ranges.

use crate::encoding::bytes;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use raftwerk_kv::KeyValue;
use raftwerk_wire::client::RangeRevision;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// Bytes of a value that a list shows.
pub const PREVIEW_BYTES: usize = 160;

/// A folder, a key, or a version of a key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Entry {
    /// Full key as text, or the prefix for a folder.
    pub key: String,
    /// Key in base64, if it is not valid text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_base64: Option<String>,
    /// For a folder, the number of keys at any depth.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keys: Option<u64>,
    /// Value as UTF-8, truncated to 160 bytes unless `whole` is set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// Value in base64, if it is not UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
    /// Size of the full value in bytes. For a folder, the size of its keys and values, if the user
    /// can read all of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
    /// The revision that created the key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub create_revision: Option<u64>,
    /// The revision that wrote this value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mod_revision: Option<u64>,
    /// Writes since the key was created.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<u64>,
    /// ID of the attached lease, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lease: Option<i64>,
    /// The revision that deleted the key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deleted: Option<u64>,
}

impl Entry {
    /// An entry with only a key.
    pub fn named(name: &[u8]) -> Entry {
        let key = bytes::key_text(name);
        Entry {
            key_base64: bytes::base64_if_lossy(name, &key),
            key: key.into_owned(),
            ..Entry::default()
        }
    }

    /// A key with its value truncated, at a character boundary if it is text.
    pub fn from_item(item: &KeyValue, max_bytes: usize) -> Entry {
        let preview = &item.value[..item.value.len().min(max_bytes)];
        let text = match std::str::from_utf8(preview) {
            // The preview ends in the middle of a character, so drop that character.
            Err(err) if err.error_len().is_none() && preview.len() < item.value.len() => {
                std::str::from_utf8(&preview[..err.valid_up_to()]).ok()
            }
            text => text.ok(),
        };
        Entry {
            value: text.map(str::to_string),
            value_base64: text.is_none().then(|| STANDARD.encode(preview)),
            bytes: Some(item.value.len() as u64),
            create_revision: Some(item.create_revision),
            mod_revision: Some(item.mod_revision),
            version: Some(item.version),
            lease: (item.lease != 0).then_some(item.lease),
            ..Entry::named(&item.key)
        }
    }

    /// The bytes of its key.
    pub fn name(&self) -> Vec<u8> {
        bytes::decode_field(&self.key, self.key_base64.as_deref()).unwrap_or_default()
    }
}

/// An upper bound for the JSON of these entries.
pub fn json_bound(entries: &[Entry]) -> usize {
    let length = |text: &Option<String>| text.as_ref().map_or(0, String::len);
    // Escaping expands a byte to at most six. The constant covers field names and numbers.
    let bound = |entry: &Entry| {
        let base64_len = length(&entry.key_base64) + length(&entry.value_base64);
        256 + base64_len + 6 * (entry.key.len() + length(&entry.value))
    };
    entries.iter().map(bound).sum()
}

/// The size of a prefix, and how much of it the history could keep after a delete.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PrefixSize {
    /// Bytes of the keys and values. Only the first 500,000 keys of each range count.
    pub bytes: u64,
    /// How many of those bytes grow most in an export: line breaks in values, and backslashes and
    /// all but printable ASCII in keys. Only the first 32 MiB of each range count.
    pub escaped_bytes: u64,
    /// How many of the measured keys have a lease. An export skips them.
    #[serde(default)]
    pub leased_keys: u64,
    /// The lowest current limit on the history, among the reachable replicas of the ranges that have
    /// such keys. Absent if there are no keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history_limit: Option<u64>,
    /// How long the history keeps a deleted value. Absent if there is no time limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history_seconds: Option<u64>,
}

impl PrefixSize {
    fn and(self, other: PrefixSize) -> PrefixSize {
        PrefixSize {
            bytes: self.bytes + other.bytes,
            escaped_bytes: self.escaped_bytes + other.escaped_bytes,
            leased_keys: self.leased_keys + other.leased_keys,
            ..self.within_limits_of(other)
        }
    }

    /// The same size, with the lower of each limit on the history.
    pub fn within_limits_of(self, other: PrefixSize) -> PrefixSize {
        let lowest = |a: Option<u64>, b| a.into_iter().chain(b).min();
        PrefixSize {
            history_limit: lowest(self.history_limit, other.history_limit),
            history_seconds: lowest(self.history_seconds, other.history_seconds),
            ..self
        }
    }
}

/// Response to `GET /v1/browse`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BrowsePage {
    /// Folders and keys in order.
    pub items: Vec<Entry>,
    /// Number of keys with the prefix, ignoring `contains`. With `show=deleted`, the number of
    /// deleted keys.
    pub keys: u64,
    /// Size of the current keys and values with the prefix, if the user can read all of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
    /// Whether more results may follow. A search that reaches its scan limit can return a short or
    /// empty page.
    pub more: bool,
    /// Cursor for the next page. Pass it as `?next=`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// Whether the user can read only part of the prefix. Unreadable keys are neither listed nor
    /// counted.
    pub restricted: bool,
    /// Revision of the store; 0 if the prefix spans several ranges.
    pub revision: u64,
    /// Revision at which each range was read, if the prefix spans several.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub revisions: Vec<RangeRevision>,
    /// With `show=size`, the size of the keys with the prefix.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<PrefixSize>,
}

impl BrowsePage {
    /// Sets the cursor to continue after `last`. `None` marks the final page.
    pub fn end_at(&mut self, last: Option<&[u8]>) {
        self.more = last.is_some();
        self.next = last.map(bytes::cursor);
    }

    /// The last name that the page covers, or `None` if no page follows.
    fn end(&self) -> Option<Vec<u8>> {
        bytes::last_key(self.next.as_ref()?.as_bytes())
    }

    /// Merges in one range's page. A folder may have keys in both pages. The result ends where the
    /// shorter page does, because names and counts beyond that point would be incomplete.
    pub fn merge(&mut self, range: String, part: BrowsePage, limit: usize) {
        let mut end = self.end().into_iter().chain(part.end()).min();
        let mut all = BTreeMap::<Vec<u8>, Entry>::new();
        for entry in self.items.drain(..).chain(part.items) {
            let name = entry.name();
            if let Some(known) = all.get_mut(&name) {
                known.keys = known.keys.map(|keys| keys + entry.keys.unwrap_or(0));
                if known.keys.is_some() {
                    known.bytes = sum(known.bytes, entry.bytes);
                }
            } else if end.as_ref().is_none_or(|end| name <= *end) {
                all.insert(name, entry);
            }
        }
        if all.len() > limit {
            end = all.keys().nth(limit - 1).cloned();
        }
        self.items = all.into_values().take(limit).collect();
        self.end_at(end.as_deref());
        self.size = match self.revisions[..] {
            [] => part.size,
            _ => self.size.zip(part.size).map(|(sum, part)| sum.and(part)),
        };
        self.bytes = match self.revisions[..] {
            [] => part.bytes,
            _ => sum(self.bytes, part.bytes),
        };
        self.keys += part.keys;
        self.restricted |= part.restricted;
        let revision = part.revision;
        self.revisions.push(RangeRevision { range, revision });
    }
}

/// A size is unknown if that of any part is.
fn sum(bytes: Option<u64>, more: Option<u64>) -> Option<u64> {
    Some(bytes? + more?)
}

/// Response to `GET /v1/versions`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct VersionPage {
    /// The versions and deletions of the key, newest first.
    pub items: Vec<Entry>,
    /// Whether older versions exist. Request them with a `revision` below the last item's.
    pub more: bool,
    /// Compaction revision, or 0 if nothing has been compacted.
    pub compacted: u64,
    /// Revision of the store.
    pub revision: u64,
}
