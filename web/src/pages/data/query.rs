//! The Data tab's queries, which are fetched once or polled.
//!
//! A polled search is repeated only if a cheap query shows that the store has changed, or if the user
//! may read only some of the keys.
//!
//! If no quorum confirms a read, the node's local copy is shown and marked as stale.

use super::bytes::decode;
use crate::base::browser::{document, real_now};
use crate::base::text::t;
use crate::source::live::http::send_to_range;
use crate::source::live::requests::{Reply, Request, describe_problem, encode_bytes, problem};
use raftwerk_wire::client::RangeRevision;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::MAIN;
use serde::Deserialize;
use std::mem::take;
use std::rc::{Rc, Weak};
use std::time::Duration;
use yew::Callback;
use yew::platform::time::sleep;

/// The revision that selects a key's newest version in a query.
pub const LATEST_REVISION: u64 = 0;
/// Entries on a page.
pub const PAGE_SIZE: usize = 100;
/// A server limits the work per search request, so filling one page can take several requests.
const MAX_REQUESTS_PER_PAGE: usize = 8;
/// The minimum pause between two polls.
const MIN_POLL_INTERVAL_MS: f64 = 1_000.0;
/// The maximum pause, so that one slow response does not leave the list outdated for long.
const MAX_POLL_INTERVAL_MS: f64 = 5_000.0;
/// Between those limits, the pause is this many times the duration of the last query.
const POLL_INTERVAL_FACTOR: f64 = 10.0;

/// A folder, a key, or a version of a key.
#[derive(Default, Deserialize, PartialEq)]
#[serde(default)]
pub struct Entry {
    key: String,
    key_base64: Option<String>,
    value: String,
    value_base64: Option<String>,
    /// The bytes of the key, or the prefix of the folder.
    #[serde(skip)]
    pub name: Vec<u8>,
    /// The value, possibly truncated.
    #[serde(skip)]
    pub data: Vec<u8>,
    /// The length of the whole value. For a folder, the size of its keys and values, or 0 if it is unknown.
    pub bytes: u64,
    /// The number of keys in a folder, or 0 if this is not a folder.
    pub keys: u64,
    pub create_revision: u64,
    pub mod_revision: u64,
    pub version: u64,
    pub lease: Option<i64>,
    /// The revision that deleted it, or 0.
    pub deleted: u64,
}

impl Entry {
    /// Whether this entry records the key's deletion instead of a value.
    #[must_use]
    pub fn is_deletion(&self) -> bool {
        self.deleted > 0
    }

    /// Fills in `name` and `data`. The server sends each as text or as base64.
    fn decoded(mut self) -> Rc<Entry> {
        let to_bytes = |text: &mut String, base64: Option<String>| {
            let text = take(text);
            base64.map_or(text.into_bytes(), |base64| decode(&base64))
        };
        self.name = to_bytes(&mut self.key, self.key_base64.take());
        self.data = to_bytes(&mut self.value, self.value_base64.take());
        self.bytes = self.bytes.max(self.data.len() as u64);
        Rc::new(self)
    }

    /// Fetches the rest of the value if it was truncated.
    pub async fn with_full_value(self: Rc<Entry>) -> Result<Rc<Entry>, String> {
        if self.bytes == self.data.len() as u64 {
            return Ok(self);
        }
        let found = Query::full_value(&self.name, self.mod_revision)
            .fetch_first()
            .await?;
        found.ok_or_else(|| t!("data.just_compacted").to_string())
    }
}

/// The response to any [`Query`]. The routes share most fields, and one type keeps the Wasm binary small.
#[derive(Default, Deserialize, PartialEq)]
#[serde(default)]
pub struct Page {
    /// The entries as the server sent them. Decoding moves them to `entries`.
    items: Vec<Entry>,
    #[serde(skip)]
    pub entries: Vec<Rc<Entry>>,
    /// The total number of keys, including those on other pages.
    pub keys: u64,
    /// The size of those keys and their values, or 0 if it is unknown.
    pub bytes: u64,
    /// Whether more entries follow this page.
    pub more: bool,
    /// The cursor at which the next page starts.
    pub next: Option<String>,
    /// Whether the result is limited to the keys that the user may read.
    pub restricted: bool,
    /// The revision up to which the history has been compacted, or 0.
    pub compacted: u64,
    /// A lease's remaining TTL.
    pub seconds: u64,
    pub granted_seconds: u64,
    /// These move to a [`StoreState`], so that a write to other keys leaves the page equal.
    revision: u64,
    revisions: Vec<RangeRevision>,
    #[serde(skip)]
    pub range: Option<String>,
    /// The node that served a stale read, if no quorum confirmed it.
    #[serde(skip)]
    pub stale: Option<String>,
}

/// What a list reports about its prefix, with or without a search.
#[derive(PartialEq)]
struct StoreState {
    revision: u64,
    revisions: Vec<RangeRevision>,
    /// A compaction alters this without a new revision.
    keys: u64,
    restricted: bool,
    stale: Option<String>,
}

impl StoreState {
    fn take_from(page: &mut Page) -> StoreState {
        StoreState {
            revision: take(&mut page.revision),
            revisions: take(&mut page.revisions),
            keys: page.keys,
            restricted: page.restricted,
            stale: page.stale.clone(),
        }
    }
}

/// A failed query.
#[derive(PartialEq)]
pub struct QueryError {
    /// The HTTP status, or 0 if there was no response.
    pub status: u16,
    pub message: String,
}

impl QueryError {
    /// Whether a retry would only be rejected again. A permission may still be granted.
    #[must_use]
    pub fn is_final(&self) -> bool {
        matches!(self.status, 400 | 404)
    }

    /// Whether the user may not see the data, including what an earlier response has shown.
    #[must_use]
    pub fn is_denied(&self) -> bool {
        matches!(self.status, 401 | 403)
    }
}

pub type QueryResult = Result<Rc<Page>, QueryError>;

/// A page, and the state of the store from which it was read.
type Fetched = (Rc<Page>, StoreState);

/// A read request of the Data tab.
#[derive(Default)]
pub struct Query {
    path: String,
    /// For a search, the path of a list that reports the [`StoreState`] without searching.
    state_path: Option<String>,
    /// Whether to fall back to a stale read without a quorum.
    allows_stale: bool,
    cursor: Option<String>,
    range: Option<String>,
    /// Polling stops when this can no longer be upgraded, because the [`PollHandle`] was dropped.
    poll_handle: Weak<()>,
}

impl Query {
    /// Lists a page of entries. `search` holds the query parameters of a search, or is empty.
    #[must_use]
    pub fn list(prefix: &[u8], show: &str, search: &str, cursor: Option<String>) -> Query {
        let params = format!("prefix={}&show={show}", encode_bytes(prefix));
        Query {
            path: format!("v1/browse?limit={PAGE_SIZE}&{params}{search}"),
            state_path: (!search.is_empty()).then(|| format!("v1/browse?limit=1&{params}")),
            allows_stale: true,
            cursor,
            ..Query::default()
        }
    }

    /// The last versions of a key.
    #[must_use]
    pub fn versions(key: &[u8], limit: usize) -> Query {
        Query::for_key(key, LATEST_REVISION, &format!("limit={limit}"))
    }

    /// Reads a key's full value at `revision`, which may be [`LATEST_REVISION`].
    #[must_use]
    pub fn full_value(key: &[u8], revision: u64) -> Query {
        Query::for_key(key, revision, "whole=true")
    }

    fn for_key(key: &[u8], revision: u64, params: &str) -> Query {
        let name = encode_bytes(key);
        Query {
            path: format!("v1/versions?key={name}&revision={revision}&{params}"),
            allows_stale: true,
            ..Query::default()
        }
    }

    /// Reads a lease's TTL and keys. It names even `main`, so that an expired lease is not confused
    /// with one in a range.
    #[must_use]
    pub fn lease(id: i64, range: Option<String>) -> Query {
        Query {
            path: format!("v1/leases/{id}"),
            range: Some(range.unwrap_or_else(|| MAIN.to_string())),
            ..Query::default()
        }
    }

    /// Fetches the requested version, or `None` if the key did not exist.
    pub async fn fetch_first(self) -> Result<Option<Rc<Entry>>, String> {
        let page = self.fetch().await.map_err(|failure| failure.message)?;
        let first = page.entries.first().cloned();
        Ok(first.filter(|entry| !entry.is_deletion()))
    }

    /// Fetches one page. The server limits the work per search request, so it may return too few
    /// entries. While the query is being polled, further requests then fill the page.
    pub async fn fetch(&self) -> QueryResult {
        Ok(self.refresh(None).await?.0)
    }

    /// Like [`Query::fetch`], but returns the `last` result of a search if that is still current.
    async fn refresh(&self, last: Option<Fetched>) -> Result<Fetched, QueryError> {
        // Which keys a restricted user may read can change without any trace in the state.
        if let (Some(path), Some((page, state))) = (&self.state_path, last)
            && !state.restricted
            && state == StoreState::take_from(&mut self.read(path, None).await?)
        {
            return Ok((page, state));
        }
        let mut page = self.read(&self.path, self.cursor.as_deref()).await?;
        // The first response has the oldest state, so a write during the search is noticed later.
        let state = StoreState::take_from(&mut page);
        for _ in 1..MAX_REQUESTS_PER_PAGE {
            let is_short = page.next.is_some() && page.entries.len() < PAGE_SIZE;
            if !is_short || !self.is_polled() {
                break;
            }
            let mut rest = self.read(&self.path, page.next.as_deref()).await?;
            page.entries.append(&mut rest.entries);
            page.more = rest.more;
            page.next = rest.next;
        }
        Ok((Rc::new(page), state))
    }

    fn is_polled(&self) -> bool {
        self.poll_handle.strong_count() > 0
    }

    /// Sends one request, and retries as a stale read if needed.
    async fn read(&self, path: &str, cursor: Option<&str>) -> Result<Page, QueryError> {
        let mut is_stale = false;
        let cursor = cursor.map_or(String::new(), |cursor| format!("&next={cursor}"));
        let reply = loop {
            let read = if is_stale { "&read=stale" } else { "" };
            let reply = self.get(format!("{path}{cursor}{read}")).await?;
            let is_busy = || problem(&reply).kind == ErrorKind::Overloaded.name();
            match reply.status {
                200 => break reply,
                // Without a quorum, retry as a stale read. An overloaded server may still have its
                // quorum, so that error is returned instead.
                503 | 504 if self.allows_stale && !is_stale && !is_busy() => is_stale = true,
                status => {
                    let message = describe_problem(&reply);
                    return Err(QueryError { status, message });
                }
            }
        };
        let mut page: Page = serde_json::from_str(&reply.body).map_err(|_| QueryError {
            status: reply.status,
            message: t!("data.invalid_response").to_string(),
        })?;
        let items = take(&mut page.items).into_iter();
        page.entries = items.map(Entry::decoded).collect();
        page.stale = is_stale.then(|| reply.node.unwrap_or_default());
        page.range = reply.range;
        Ok(page)
    }

    async fn get(&self, path: String) -> Result<Reply, QueryError> {
        let request = Request {
            method: "GET",
            path,
            body: None,
        };
        let reply = send_to_range(&request, self.range.as_deref()).await;
        reply.map_err(|err| QueryError {
            status: 0,
            message: err.into(),
        })
    }

    /// Polls the query, starting after `delay` milliseconds. Slow queries are polled less often.
    #[must_use]
    pub fn poll(mut self, delay: f64, on_result: Callback<QueryResult>) -> PollHandle {
        let handle = PollHandle(Rc::new(()));
        self.poll_handle = Rc::downgrade(&handle.0);
        wasm_bindgen_futures::spawn_local(async move {
            let mut pause = delay;
            let mut is_first = true;
            let mut last = None;
            loop {
                sleep(Duration::from_millis(pause as u64)).await;
                if !self.is_polled() {
                    return;
                }
                let document = document();
                // Do not poll while the browser tab is hidden.
                if !is_first && document.is_some_and(|document| document.hidden()) {
                    continue;
                }
                let start = real_now();
                let result = self.refresh(last.take()).await.map(|fetched| {
                    let (page, _) = last.insert(fetched);
                    Rc::clone(page)
                });
                if !self.is_polled() {
                    return;
                }
                let is_denied = result.as_ref().is_err_and(QueryError::is_denied);
                let is_final = result.as_ref().is_err_and(QueryError::is_final);
                // Without a quorum, the time was spent waiting, so it does not count as server load.
                let has_worked = result.as_ref().is_ok_and(|page| page.stale.is_none());
                let elapsed = if has_worked { real_now() - start } else { 0.0 };
                pause = if is_denied {
                    MAX_POLL_INTERVAL_MS
                } else {
                    poll_interval(elapsed)
                };
                is_first = false;
                on_result.emit(result);
                if is_final {
                    return;
                }
            }
        });
        handle
    }
}

/// The pause after a query that took `elapsed` milliseconds.
fn poll_interval(elapsed: f64) -> f64 {
    (POLL_INTERVAL_FACTOR * elapsed).clamp(MIN_POLL_INTERVAL_MS, MAX_POLL_INTERVAL_MS)
}

/// Keeps a query polling. No result is delivered after it is dropped.
pub struct PollHandle(Rc<()>);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_queries_are_polled_less_often_up_to_a_limit() {
        let intervals = [0.0, 20.0, 300.0, 6_000.0].map(poll_interval);
        assert_eq!(intervals, [1_000.0, 1_000.0, 3_000.0, 5_000.0]);
    }
}
