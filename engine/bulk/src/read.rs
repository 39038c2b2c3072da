//! Reads all keys with a prefix, or a given set of keys.

use crate::requests::{self, decode, decode_bytes, probe, send};
use crate::transport::Meter;
use crate::{Access, Bytes, Error, MAX_KEYS, Phase, Request, Transport, check_size, common_prefix};
use raftwerk_kv::MAX_OPERATIONS;
use raftwerk_wire::client::{Item, ListPage, RangeRevision};
use raftwerk_wire::encoding::percent_encode;
use raftwerk_wire::problem::ErrorKind::{
    AcrossRanges, Compacted, Denied, FutureRevision, NoSuchRange, Timeout, UriTooLong, WrongRange,
};
use raftwerk_wire::ranges::{DNS_PREFIX, MAIN};
use raftwerk_wire::transaction::{StepResult, Txn, TxnResult};
use std::collections::BTreeMap;

const PAGE_KEYS: usize = 1_000;
const MIN_PAGE_KEYS: usize = 10;
/// A URL must hold both the prefix and a cursor with the longest key.
const MAX_LOOKUP_PREFIX_BYTES: usize = 1 << 10;
/// How often a scan starts over after a compaction or key migration.
const MAX_RESTARTS: u32 = 5;

/// The state of an existing key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored {
    /// The value.
    pub value: Bytes,
    /// The revision of the last write.
    pub revision: u64,
    /// Whether the key is attached to a lease.
    pub is_leased: bool,
}

/// Keys that were read, within the size limits.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Found {
    pub(crate) keys: BTreeMap<Bytes, Stored>,
    bytes: usize,
}

impl Found {
    /// Adds a key.
    ///
    /// # Errors
    /// The keys exceed the limits of one export.
    pub fn insert(&mut self, key: Bytes, stored: Stored) -> Result<(), Error> {
        let bytes = key.len() + stored.value.len();
        if self.keys.insert(key, stored).is_none() {
            self.bytes += bytes;
        }
        check_size(self.keys.len(), self.bytes)
    }

    /// Whether a key has this value and no lease, or is absent for `None`.
    pub(crate) fn holds(&self, key: &Bytes, value: Option<&Bytes>) -> bool {
        match self.keys.get(key) {
            Some(stored) => !stored.is_leased && Some(&stored.value) == value,
            None => value.is_none(),
        }
    }

    pub(crate) fn insert_item(&mut self, item: &Item) -> Result<(), Error> {
        let stored = Stored {
            value: decode_bytes(&item.value, item.value_base64.as_deref())?,
            revision: item.mod_revision,
            is_leased: item.lease.is_some(),
        };
        self.insert(decode_bytes(&item.key, item.key_base64.as_deref())?, stored)
    }
}

/// A position in a paged list.
#[derive(Clone, Default)]
struct Cursor<'a> {
    prefix: &'a [u8],
    range: Option<String>,
    /// 0 reads the latest revision.
    revision: u64,
    next: Option<String>,
}

impl<'a> Cursor<'a> {
    fn new(prefix: &'a [u8]) -> Self {
        Cursor {
            prefix,
            ..Cursor::default()
        }
    }

    async fn page(&self, transport: &impl Transport, limit: usize) -> Result<ListPage, Error> {
        let mut path = format!("v1/kv?limit={limit}&revision={}&prefix=", self.revision);
        path += &percent_encode(self.prefix);
        path.extend(self.next.iter().map(|next| format!("&next={next}")));
        let request = Request {
            path,
            range: self.range.clone(),
            body: None,
            is_write: false,
        };
        decode(&send(transport, &request).await.result?)
    }

    /// Reads all pages. A single group stays at the revision of the first page.
    async fn list(mut self, transport: &impl Transport, max_keys: usize) -> Result<Listing, Error> {
        let mut listing = Listing::default();
        let mut meter = Meter::new(transport, Phase::Reading, None);
        let mut limit = PAGE_KEYS;
        loop {
            let page = match self.page(transport, limit).await {
                // A node encodes large pages at a low priority, so a busy one may serve only small ones.
                Err(err) if err.is_any(&[Timeout]) && limit > MIN_PAGE_KEYS => {
                    limit /= 10;
                    continue;
                }
                result => result?,
            };
            if page.revisions.is_empty() && !listing.revisions.is_empty() {
                return Err(Error::RangesChanged);
            }
            for RangeRevision { range, revision } in page.revisions {
                listing.is_torn |= *listing.revisions.entry(range).or_insert(revision) != revision;
            }
            for item in &page.items {
                listing.found.insert_item(item)?;
                let base64 = item.value_base64.as_ref();
                meter.count(base64.unwrap_or(&item.value).len()).await?;
            }
            if !page.more {
                return Ok(listing);
            }
            if listing.found.keys.len() > max_keys {
                return Err(Error::TooLarge);
            }
            if page.next <= self.next {
                return Err(Error::BadResponse);
            }
            self.next = page.next;
            self.revision = page.revision;
        }
    }
}

#[derive(Default)]
struct Listing {
    found: Found,
    /// The first revision seen of each group, if the prefix spans several.
    revisions: BTreeMap<String, u64>,
    /// Whether a group's revision changed between two pages.
    is_torn: bool,
}

fn needs_restart(err: &Error) -> bool {
    *err == Error::RangesChanged
        || err.is_any(&[
            AcrossRanges,
            Compacted,
            FutureRevision,
            NoSuchRange,
            WrongRange,
        ])
}

/// Reads every key with a prefix, at one revision per group.
pub async fn scan(transport: &impl Transport, prefix: &[u8]) -> Result<Found, Error> {
    let mut failures = 0;
    loop {
        let err = match scan_once(transport, prefix).await {
            Err(err) if needs_restart(&err) => err,
            result => return result.map_err(|err| err.during(Access::List, prefix)),
        };
        failures += 1;
        if failures > MAX_RESTARTS || !transport.backoff(failures).await {
            return Err(err);
        }
    }
}

/// Reads every key with a prefix at a past revision of its group.
pub async fn scan_at(
    transport: &impl Transport,
    prefix: &[u8],
    revision: u64,
) -> Result<Found, Error> {
    let cursor = Cursor {
        revision,
        ..Cursor::new(prefix)
    };
    let listing = cursor.list(transport, MAX_KEYS).await;
    Ok(listing
        .map_err(|err| err.during(Access::List, prefix))?
        .found)
}

async fn scan_once(transport: &impl Transport, prefix: &[u8]) -> Result<Found, Error> {
    let listing = Cursor::new(prefix).list(transport, MAX_KEYS).await?;
    if !listing.is_torn {
        return Ok(listing.found);
    }
    // A list across groups cannot name revisions, so read each group again on its own.
    drop(listing.found);
    let mut found = Found::default();
    let mut meter = Meter::new(transport, Phase::Reading, None);
    for (range, revision) in listing.revisions {
        let cursor = Cursor {
            range: Some(range.clone()),
            revision,
            ..Cursor::new(prefix)
        };
        let part = cursor.clone().list(transport, MAX_KEYS).await?;
        let entries = Vec::from_iter(part.found.keys);
        for (key, stored) in within_bounds(transport, &range, &entries)
            .await?
            .into_iter()
            .flatten()
        {
            if range == MAIN || !key.starts_with(DNS_PREFIX.as_bytes()) {
                found.insert(key.clone(), stored.clone())?;
            }
            meter.count(0).await?;
        }
        // This fails as compacted if a migration has changed the bounds since `revision`.
        cursor.page(transport, 1).await?;
    }
    Ok(found)
}

/// The runs of sorted `entries` that lie within a range's bounds. A range can also hold other keys,
/// which only clients that select it should see.
async fn within_bounds<'a>(
    transport: &impl Transport,
    range: &str,
    entries: &'a [(Bytes, Stored)],
) -> Result<Vec<&'a [(Bytes, Stored)]>, Error> {
    let mut pending = vec![entries];
    if range == MAIN || entries.is_empty() {
        return Ok(pending);
    }
    let mut runs = Vec::new();
    while let Some(run) = pending.pop() {
        // A range is an interval, so it contains a long run if it contains both ends.
        let stride = if run.len() > MAX_OPERATIONS {
            run.len() - 1
        } else {
            1
        };
        let steps = run
            .iter()
            .step_by(stride)
            .map(|(key, _)| requests::get(key));
        match probe(transport, steps.collect()).await {
            Ok(owner) if owner.as_deref() == Some(range) => runs.push(run),
            Ok(_) if stride == 1 => {}
            Err(err) if run.len() == 1 || !err.is_any(&[AcrossRanges]) => return Err(err),
            _ => pending.extend(run.chunks(run.len().div_ceil(2))),
        }
    }
    Ok(runs)
}

/// Reads those of the sorted `keys` that exist. The result may also contain other keys.
pub async fn lookup(transport: &impl Transport, keys: &[Bytes]) -> Result<Found, Error> {
    // A list needs fewer requests, unless the prefix has many other keys or the user may not read it.
    if let [first, .., last] = keys
        && keys.len() > MAX_OPERATIONS
    {
        let prefix = common_prefix([first, last]);
        match Cursor::new(&prefix[..prefix.len().min(MAX_LOOKUP_PREFIX_BYTES)])
            .list(transport, 2 * keys.len())
            .await
        {
            Err(Error::TooLarge) => {}
            Err(err) if err.is_any(&[Denied, UriTooLong]) || needs_restart(&err) => {}
            result => return Ok(result?.found),
        }
    }
    let mut found = Found::default();
    let mut meter = Meter::new(transport, Phase::Reading, Some(keys.len()));
    for (index, chunk) in keys.chunks(MAX_OPERATIONS).enumerate() {
        meter.report(index * MAX_OPERATIONS).await?;
        get_batch(transport, chunk, &mut found).await?;
    }
    Ok(found)
}

/// Reads up to one transaction's worth of keys into `found`. It cannot be cancelled.
pub async fn get_batch(
    transport: &impl Transport,
    keys: &[Bytes],
    found: &mut Found,
) -> Result<(), Error> {
    let mut pending = Vec::from_iter(keys.chunks(MAX_OPERATIONS));
    while let Some(keys) = pending.pop() {
        let txn = Txn {
            then: keys.iter().map(|key| requests::get(key)).collect(),
            ..Txn::default()
        };
        let response: TxnResult = match send(transport, &requests::transaction(&txn)).await.result {
            Err(err) if err.is_any(&[AcrossRanges, Denied]) && keys.len() > 1 => {
                pending.extend(keys.chunks(keys.len().div_ceil(2)));
                continue;
            }
            result => decode(&result.map_err(|err| err.during(Access::Read, &keys[0]))?)?,
        };
        let mut done = 0;
        while let Some(StepResult::Read { items, more: false }) = response.results.get(done) {
            items.iter().try_for_each(|item| found.insert_item(item))?;
            done += 1;
        }
        // A transaction omits values that do not fit in its response, but a list returns at least one.
        if done == 0 {
            let page = Cursor::new(&keys[0]).page(transport, 1).await?;
            page.items
                .iter()
                .try_for_each(|item| found.insert_item(item))?;
            done = 1;
        }
        pending.extend(keys.get(done..).filter(|rest| !rest.is_empty()));
    }
    Ok(())
}
