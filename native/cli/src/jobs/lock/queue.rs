//! The queue of a lock or an election, with the keys that etcd's clients use.
//!
//! Each contender puts `NAME/<its lease in hexadecimal>` under its lease. The key with the lowest
//! create revision owns the lock. Every other contender watches only the key before its own, so a
//! release wakes one of them.
//!
//! A split can divide the queue between ranges. New contenders then join only the last of them, whose
//! revision is above that of every earlier contender, so create revisions still give the arrival order.

use crate::base::encoding::{decode_json_bytes, escape_bytes};
use crate::base::output::Failure;
use crate::client::endpoints::{Endpoints, RETRY_DELAY, invalid_response, parse_json};
use crate::client::ranges::fetch_ranges;
use crate::jobs::lease::LeaseKeeper;
use base64::prelude::{BASE64_STANDARD, Engine};
use hyper::body::Bytes;
use hyper::http::Method;
use raftwerk_api::limits::{LIST_MAX, WATCH_SILENCE};
use raftwerk_kv::MAX_KEY_BYTES;
use raftwerk_net::client::events::{EventReader, WatchEvent};
use raftwerk_wire::client::{Item, ListPage};
use raftwerk_wire::encoding::percent_encode;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::{HEADER_RANGE, MAIN};
use raftwerk_wire::watch::{WatchChange, WatchUpdate};
use serde_json::json;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A contender's key is the name, a slash, and its lease ID in up to 16 hexadecimal digits.
const MAX_NAME_BYTES: usize = MAX_KEY_BYTES - 17;

/// A byte that sorts after the hexadecimal digits, and so after every lease ID in a contender's
/// key.
const LAST_SORTING_BYTE: u8 = b'~';

/// The interval at which a queue is read if it cannot be watched.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The contenders for one name.
pub struct Queue {
    /// Normally no range (shard) is selected, so that requests are routed by key and follow the
    /// lock when its keys migrate. See [`Self::is_in_separate_store`] for the exception.
    endpoints: Endpoints,
    prefix: Vec<u8>,
}

impl Queue {
    /// Finds the queue of this name.
    pub async fn open(endpoints: &Endpoints, name: &OsStr) -> Result<Queue, Failure> {
        if !(1..=MAX_NAME_BYTES).contains(&name.len()) {
            let message = format!("a name must have 1 to {MAX_NAME_BYTES} bytes");
            return Err(Failure::new("bad_key", message));
        }
        let mut queue = Queue {
            endpoints: endpoints.idempotent().in_range(None),
            prefix: [name.as_bytes(), b"/"].concat(),
        };
        if queue.is_in_separate_store(endpoints).await? {
            queue.endpoints = endpoints.idempotent();
        }
        Ok(queue)
    }

    /// Whether `--range` selects a range (shard) that acts as a separate store for this lock.
    ///
    /// Some ranges accept keys outside their bounds from a client that selects them. For example,
    /// if `users` covers `u..v`, then `lock job --range users` keeps its keys in `users`, apart from
    /// the lock `job` of other clients. Such keys never migrate, and cannot be found by routing.
    async fn is_in_separate_store(&self, selected_endpoints: &Endpoints) -> Result<bool, Failure> {
        if selected_endpoints.range().is_none_or(|range| range == MAIN) {
            return Ok(false);
        }
        // Read a key under the lock's prefix, to learn whether the selected range accepts it.
        let path = format!(
            "/v1/kv/{}{}",
            percent_encode(&self.prefix),
            char::from(LAST_SORTING_BYTE)
        );
        match selected_endpoints
            .request(Method::GET, &path, Bytes::new())
            .await
        {
            // The selected range rejects the key, so it is not a separate store. The lock is in the
            // range whose bounds cover its keys.
            Err(failure) if failure.server_error == Some(ErrorKind::WrongRange) => {
                return Ok(false);
            }
            Err(failure) if failure.server_error != Some(ErrorKind::NotFound) => {
                return Err(failure);
            }
            // The range has served the read, whether or not the key exists.
            _ => {}
        }
        // The selected range accepts the lock's keys. If its bounds cover them, it is simply their
        // owner. Otherwise it stores them apart from the owner's keys, as a separate store.
        match self.range_to_join().await {
            Ok((owner, _)) => Ok(owner.range() != selected_endpoints.range()),
            // The owning range is unavailable, but a lock in a separate store must work without
            // that range. So look up the owner in the range map. The map is not tried first,
            // because only the `root` role may read it.
            Err(failure) => {
                let map = fetch_ranges(&self.endpoints)
                    .await
                    .map_err(|_| failure)?
                    .map;
                let owner =
                    map.name_of(map.group_of(&[&self.prefix[..], &[LAST_SORTING_BYTE]].concat()));
                Ok(selected_endpoints
                    .range()
                    .is_some_and(|range| range != owner))
            }
        }
    }

    /// Returns endpoints for the range (shard) that new contenders join, and the prefix for their
    /// keys.
    ///
    /// Contenders are ordered by revision, and each range has its own revisions, so all new
    /// contenders must join the same range. If a split has divided the lock's prefix among several
    /// ranges, `~` is appended until the prefix lies within one range. For example, after a split at
    /// `job/5`, new keys start with `job/~`, which is in the upper range.
    async fn range_to_join(&self) -> Result<(Endpoints, Vec<u8>), Failure> {
        let mut prefix = self.prefix.clone();
        loop {
            let path = format!("/v1/kv?prefix={}&limit=1", percent_encode(&prefix));
            let (_, response) = self
                .endpoints
                .request(Method::GET, &path, Bytes::new())
                .await?;
            // Per-range `revisions` are present only if the listing spans several ranges.
            if parse_json::<ListPage>(&response)?.revisions.is_empty() {
                let range = self
                    .endpoints
                    .range()
                    .or(response.headers.get(HEADER_RANGE));
                return Ok((self.endpoints.in_range(range.cloned()), prefix));
            }
            // The listing spans several ranges, so narrow the prefix toward the end of the
            // interval.
            prefix.push(LAST_SORTING_BYTE);
        }
    }

    /// Joins the queue and returns the new key. The lease is stored in `lease` as soon as it is
    /// granted, so that the caller can release it after an error or a cancellation.
    pub async fn join(
        &self,
        lease: &mut Option<LeaseKeeper>,
        ttl: u64,
        value: &[u8],
    ) -> Result<Vec<u8>, Failure> {
        use ErrorKind::{AcrossRanges, NoSuchRange, UnknownLease, WrongRange};
        let deadline = Instant::now() + self.endpoints.timeout();
        loop {
            let failure = match self.try_join(lease, ttl, value).await {
                Ok(key) => return Ok(key),
                Err(failure) => failure,
            };
            // These errors occur if a split or merge has moved the lock's keys during the attempt.
            // A retry with a new lease finds their new range, unless the user has selected a range.
            let has_range_changed = matches!(
                failure.server_error,
                Some(AcrossRanges | NoSuchRange | UnknownLease | WrongRange)
            );
            if !has_range_changed || self.endpoints.range().is_some() || Instant::now() >= deadline
            {
                return Err(failure);
            }
            if let Some(unused) = lease.take() {
                unused.release().await;
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Grants a lease in the range that new contenders join, and puts the contender's key under it.
    async fn try_join(
        &self,
        lease: &mut Option<LeaseKeeper>,
        ttl: u64,
        value: &[u8],
    ) -> Result<Vec<u8>, Failure> {
        let (range_endpoints, prefix) = self.range_to_join().await?;
        let keeper = lease.insert(LeaseKeeper::grant(&range_endpoints, ttl).await?);
        let id = keeper.lease.lease;
        let key = [&prefix, format!("{id:x}").as_bytes()].concat();
        // Unless the queue is tied to one range, a split or merge can move the key to another
        // range. The lease must then be renewed in that range.
        if self.endpoints.range().is_none() {
            keeper.follow_key(&key);
        }
        let base64 = |bytes: &[u8]| BASE64_STANDARD.encode(bytes);
        // The `list` operation makes the transaction fail if a range split has divided the prefix
        // in the meantime.
        let txn = json!({"then": [
            {"do": "list", "prefix_base64": base64(&prefix), "limit": 1},
            {"do": "put", "key_base64": base64(&key), "value_base64": base64(value), "lease": id},
        ]});
        range_endpoints
            .request(Method::POST, "/v1/txn", txn.to_string().into())
            .await?;
        Ok(key)
    }

    /// The contenders, starting with the lock's owner. A long queue is read in pages, which may have
    /// different revisions. That is harmless, because a contender that joins between two pages
    /// ranks after all others.
    async fn contenders(&self) -> Result<Vec<Item>, Failure> {
        Ok(self.list().await?.items)
    }

    /// All contenders in order, with the revisions of the first page.
    async fn list(&self) -> Result<ListPage, Failure> {
        let first_path = format!(
            "/v1/kv?prefix={}&limit={LIST_MAX}",
            percent_encode(&self.prefix)
        );
        let fetch_page = async |path: &str| {
            let request = self.endpoints.request(Method::GET, path, Bytes::new());
            let (_, response) = request.await?;
            parse_json::<ListPage>(&response)
        };
        let mut list = fetch_page(&first_path).await?;
        while let Some(next) = list.next.take() {
            let next_page = fetch_page(&format!("{first_path}&next={next}")).await?;
            list.items.extend(next_page.items);
            list.next = next_page.next;
        }
        list.items.sort_by_key(|item| item.create_revision);
        Ok(list)
    }

    /// The contender that owns the lock.
    pub async fn owner(&self) -> Result<Option<Item>, Failure> {
        Ok(self.owner_in(&self.list().await?)?.cloned())
    }

    fn owner_in<'a>(&self, list: &'a ListPage) -> Result<Option<&'a Item>, Failure> {
        let first = list.items.first();
        first
            .map(|item| self.check_contender(item).map(|()| item))
            .transpose()
    }

    /// Fails unless a key is named after its own lease. Any other key may never leave the queue. It
    /// cannot be skipped either, because etcd's clients would still take it for the owner.
    fn check_contender(&self, item: &Item) -> Result<(), Failure> {
        let key = key_of(item)?;
        if item
            .lease
            .is_some_and(|lease| names_lease(key.trim_prefix(&self.prefix[..]), lease))
        {
            return Ok(());
        }
        let detail = format!(
            "the key {} is no contender, but blocks this name because it starts with {}. Choose \
             another name, or move the key",
            escape_bytes(&key),
            escape_bytes(&self.prefix)
        );
        Err(Failure::new("not_a_contender", detail))
    }

    /// Waits until a key owns the lock, and returns its item. `on_wait` gets the owner before each wait.
    pub async fn wait_for_turn(
        &self,
        key: &[u8],
        keeper: &LeaseKeeper,
        on_wait: impl Fn(&Item),
    ) -> Result<Item, Failure> {
        let mut items = match self.contenders().await {
            Ok(items) => items,
            // If the user's password has changed, read the queue once with the lease's token.
            Err(failure) => {
                self.poll_with_lease_token(failure, keeper, |_| true)
                    .await?
            }
        };
        loop {
            let own_position = items
                .iter()
                .position(|item| key_of(item).is_ok_and(|other| other == key));
            let own_position = own_position.ok_or_else(|| {
                Failure::new("lock_lost", "the contender key was deleted while waiting")
            })?;
            for item in &items[..own_position] {
                self.check_contender(item)?;
            }
            let Some(predecessor) = items[..own_position].last() else {
                return Ok(items.swap_remove(0));
            };
            on_wait(&items[0]);
            items = self.wait_for_departure(predecessor, keeper).await?;
        }
    }

    /// Waits until a contender has left the queue, and returns the rest.
    pub async fn wait_for_departure(
        &self,
        contender: &Item,
        keeper: &LeaseKeeper,
    ) -> Result<Vec<Item>, Failure> {
        let query = format!("key={}&only=delete", percent_encode(&key_of(contender)?));
        let is_same = |item: &Item| {
            item.key == contender.key && item.create_revision == contender.create_revision
        };
        let has_left = |items: &[Item]| !items.iter().any(is_same);
        loop {
            match self.watch(&query, has_left).await {
                Ok(Some(rest)) => return Ok(rest),
                Ok(None) => {}
                Err(failure) => return self.poll_with_lease_token(failure, keeper, has_left).await,
            }
            // The watch may have ended because the keys migrated to another range, so update the
            // range in which the lease is renewed. An error is harmless, because a failed renewal
            // repeats this lookup.
            let _ = keeper.refresh_range().await;
        }
    }

    /// Continues to wait after `failure`, if the user's credentials were rejected, as they are
    /// after a password change. The token that came with the lease still allows listing the queue,
    /// but not watching it. So this polls the contenders until they meet `condition`.
    ///
    /// Any other `failure` is returned. The result is empty if this process's own key is gone.
    async fn poll_with_lease_token(
        &self,
        failure: Failure,
        keeper: &LeaseKeeper,
        condition: impl Fn(&[Item]) -> bool,
    ) -> Result<Vec<Item>, Failure> {
        if failure.server_error != Some(ErrorKind::Unauthenticated) {
            return Err(failure);
        }
        // Each renewal of the lease replaces the token, so get the current token for every poll.
        while let Some(endpoints) = keeper.with_token(&self.endpoints) {
            let prefix = self.prefix.clone();
            match (Queue { endpoints, prefix }).contenders().await {
                Ok(items) if condition(&items) => return Ok(items),
                Ok(_) => {}
                // A token may list a queue only while its lease has a key in that queue.
                Err(failure) if failure.server_error == Some(ErrorKind::NotFound) => {
                    return Ok(Vec::new());
                }
                Err(failure) if self.is_caused_by_migration(&failure) => {}
                Err(failure) => return Err(failure),
            }
            sleep(POLL_INTERVAL).await;
        }
        Err(failure)
    }

    /// Whether a migration of the lock's keys to another range caused a failure. Callers retry such
    /// failures without a time limit, because a migration may take longer than `--timeout`.
    fn is_caused_by_migration(&self, failure: &Failure) -> bool {
        match failure.server_error {
            // `OldMap`: the node's range map is out of date. `Compacted`: a migration does not carry
            // over the history of its keys.
            Some(ErrorKind::OldMap | ErrorKind::Compacted) => true,
            // A range that was found by key has been merged into another, which a retry finds. If
            // the user selected the range with `--range`, a retry would fail again.
            Some(ErrorKind::NoSuchRange) => self.endpoints.range().is_none(),
            _ => false,
        }
    }

    /// Reports the owner, and then each change of it, until `report` returns false.
    ///
    /// The queue is listed once and then updated from watch events, instead of being listed again
    /// after each change. If the user's password changes, an open watch continues, but new requests
    /// fail.
    pub async fn observe(
        &self,
        mut report: impl FnMut(Option<&Item>) -> Result<bool, Failure>,
    ) -> Result<(), Failure> {
        let path = format!("/v1/watch?prefix={}", percent_encode(&self.prefix));
        // `None` before the first report, and `Some(None)` after a report that there is no owner.
        let mut reported_owner = None;
        // Calls `report` if the owner has changed. Returns false if the observer wants to stop.
        let mut report_if_changed = |list: &ListPage| {
            let owner = self.owner_in(list)?;
            let last_reported = reported_owner.replace(owner.cloned());
            let is_new = last_reported != Some(owner.cloned());
            if is_new { report(owner) } else { Ok(true) }
        };
        loop {
            let opened =
                async { Ok::<_, Failure>((self.endpoints.open(&path).await?, self.list().await?)) };
            match opened.await {
                Ok((mut stream, mut list)) => {
                    stream.set_idle_timeout(WATCH_SILENCE);
                    let mut reader = EventReader::default();
                    loop {
                        if !report_if_changed(&list)? {
                            return Ok(());
                        }
                        let Ok(Some(chunk)) = stream.next().await else {
                            break;
                        };
                        for event in reader.feed(&chunk).map_err(invalid_response)? {
                            if let WatchEvent::Update(changes) = event {
                                apply(&mut list, changes);
                            }
                        }
                    }
                }
                Err(failure) if self.is_caused_by_migration(&failure) => {}
                Err(failure) => return Err(failure),
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Reads the contenders, and returns them if they meet `condition`. Otherwise waits until the
    /// watch `query` reports a change or ends, and returns `None` so that the caller checks again.
    async fn watch(
        &self,
        query: &str,
        condition: impl Fn(&[Item]) -> bool,
    ) -> Result<Option<Vec<Item>>, Failure> {
        // The watch is opened before the read, so that no change between them is missed. A start
        // revision would not work, because each range (shard) has its own revisions.
        let opened = async {
            let stream = self.endpoints.open(&format!("/v1/watch?{query}")).await?;
            Ok::<_, Failure>((stream, self.contenders().await?))
        };
        match opened.await {
            Ok((_, items)) if condition(&items) => return Ok(Some(items)),
            Ok((mut stream, _)) => {
                stream.set_idle_timeout(WATCH_SILENCE);
                let mut reader = EventReader::default();
                // An update without changes only reports the progress of the watch.
                let is_change = |event: &WatchEvent| matches!(event, WatchEvent::Update(update) if !update.changes.is_empty());
                while let Ok(Some(chunk_bytes)) = stream.next().await {
                    if reader
                        .feed(&chunk_bytes)
                        .map_err(invalid_response)?
                        .iter()
                        .any(is_change)
                    {
                        return Ok(None);
                    }
                }
            }
            Err(failure) if self.is_caused_by_migration(&failure) => {}
            Err(failure) => return Err(failure),
        }
        sleep(RETRY_DELAY).await;
        Ok(None)
    }
}

/// Whether the end of a key, after the queue's prefix, is that of a contender with this lease. Some
/// clients write the ID in decimal.
fn names_lease(suffix: &[u8], lease: i64) -> bool {
    let suffix = String::from_utf8_lossy(suffix);
    let id = suffix.trim_start_matches(char::from(LAST_SORTING_BYTE));
    i64::from_str_radix(id, 16) == Ok(lease) || id.parse() == Ok(lease)
}

/// Applies a watch event to the contenders, unless they were read after it.
fn apply(list: &mut ListPage, update: WatchUpdate) {
    // Revisions are per range, so compare with the revision at which the event's range was listed.
    let mut ranges = list.revisions.iter();
    let range_revision = ranges.find(|entry| Some(&entry.range) == update.range.as_ref());
    if update.revision <= range_revision.map_or(list.revision, |entry| entry.revision) {
        return;
    }
    for change in update.changes {
        match change {
            WatchChange::Put { item, .. } => {
                list.items
                    .retain(|entry| entry.key != item.key || entry.key_base64 != item.key_base64);
                let is_earlier = |entry: &Item| entry.create_revision <= item.create_revision;
                let position = list.items.partition_point(is_earlier);
                list.items.insert(position, item);
            }
            WatchChange::Delete {
                key, key_base64, ..
            } => list
                .items
                .retain(|entry| entry.key != key || entry.key_base64 != key_base64),
        }
    }
}

/// The key of a contender.
pub fn key_of(item: &Item) -> Result<Vec<u8>, Failure> {
    decode_json_bytes(&item.key, item.key_base64.as_deref())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contender_is_named_after_its_own_lease() {
        for (suffix, lease) in [
            ("1f", 31),
            ("~~1f", 31),
            ("001F", 31),
            ("31", 31),
            ("-1f", -31),
        ] {
            assert!(names_lease(suffix.as_bytes(), lease), "{suffix}");
        }
        for suffix in ["", "schedule", "1e", "inner/1f", "1f/state"] {
            assert!(!names_lease(suffix.as_bytes(), 31), "{suffix}");
        }
    }
}
