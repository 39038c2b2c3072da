//! What Data reads from a cluster, once or again and again.
//!
//! If no majority confirms a read, the node's own copy is shown, and marked. A node of an older version
//! knows only the plain list of keys, which is shown instead.

use super::bytes::decode;
use crate::live::http::send_to_range;
use crate::live::requests::{Reply, Request, describe_problem, encode_bytes, problem};
use crate::playground::driver::real_now;
use crate::text::t;
use raftwerk_wire::problem::ErrorKind;
use serde::Deserialize;
use std::rc::{Rc, Weak};
use std::time::Duration;
use yew::Callback;
use yew::platform::time::sleep;

/// Entries on a page.
pub const PAGE_SIZE: usize = 100;
/// Most requests for one page of a search. A node ends each when it has done its share of work.
const ROUNDS: usize = 8;
/// Shortest pause between two readings (milliseconds), and how many times longer than an answer took.
const PAUSE: f64 = 1_000.0;
const REST: f64 = 10.0;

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
    /// The value, or its beginning.
    #[serde(skip)]
    pub data: Vec<u8>,
    /// The length of the whole value.
    pub bytes: u64,
    /// How many keys a folder holds; 0: this is no folder.
    pub keys: u64,
    pub create_revision: u64,
    pub mod_revision: u64,
    pub version: u64,
    pub lease: Option<i64>,
    /// The revision that deleted it, or 0.
    pub deleted: u64,
}

impl Entry {
    fn decoded(mut self) -> Rc<Entry> {
        let exact = |text: &mut String, coded: Option<String>| {
            let text = std::mem::take(text);
            coded.map_or(text.into_bytes(), |coded| decode(&coded))
        };
        self.name = exact(&mut self.key, self.key_base64.take());
        self.data = exact(&mut self.value, self.value_base64.take());
        self.bytes = self.bytes.max(self.data.len() as u64);
        Rc::new(self)
    }

    /// This version with all of its value.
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

/// The answer to any [`Query`]: they share most fields, and one reader is less code than four.
#[derive(Default, Deserialize, PartialEq)]
#[serde(default)]
pub struct Page {
    items: Vec<Entry>,
    #[serde(skip)]
    pub entries: Vec<Rc<Entry>>,
    pub keys: u64,
    pub more: bool,
    pub next: Option<String>,
    pub restricted: bool,
    pub compacted: u64,
    /// What is left of a lease, and all of its time.
    pub seconds: u64,
    pub granted_seconds: u64,
    #[serde(skip)]
    pub range: Option<String>,
    /// The node whose own copy this is, if no majority has confirmed it.
    #[serde(skip)]
    pub stale: Option<String>,
    /// It is the plain list of an older node.
    #[serde(skip)]
    pub is_legacy: bool,
}

/// Why there is no page.
#[derive(PartialEq)]
pub struct QueryError {
    /// 0: nothing has answered.
    pub status: u16,
    pub message: String,
}

impl QueryError {
    /// Whether asking again would only make the browser ask for a password, or be refused again.
    #[must_use]
    pub fn is_final(&self) -> bool {
        (400..=404).contains(&self.status)
    }
}

/// How a reading ended.
pub type QueryResult = Result<Rc<Page>, QueryError>;

/// Something to read.
#[derive(Default)]
pub struct Query {
    path: String,
    /// What an older node is asked instead. A question without it is for the leader alone.
    fallback_path: Option<String>,
    /// The only key that it is about.
    key: Option<Vec<u8>>,
    cursor: Option<String>,
    range: Option<String>,
    /// Alive while somebody follows it.
    follower: Weak<()>,
}

impl Query {
    /// A page of entries; `which` has further parameters.
    #[must_use]
    pub fn list(prefix: &[u8], which: &str, cursor: Option<String>) -> Query {
        let query = format!("limit={PAGE_SIZE}&prefix={}", encode_bytes(prefix));
        Query {
            path: format!("v1/browse?{query}{which}"),
            fallback_path: Some(format!("v1/kv?{query}")),
            cursor,
            ..Query::default()
        }
    }

    /// The last versions of a key.
    #[must_use]
    pub fn versions(key: &[u8], limit: usize) -> Query {
        Query::about(key, 0, &format!("limit={limit}"))
    }

    /// A key with all of its value, at a revision; 0: now.
    #[must_use]
    pub fn full_value(key: &[u8], revision: u64) -> Query {
        Query::about(key, revision, "whole=true")
    }

    fn about(key: &[u8], revision: u64, which: &str) -> Query {
        let name = encode_bytes(key);
        Query {
            path: format!("v1/versions?key={name}&revision={revision}&{which}"),
            // The first key with this prefix is the key itself, if it exists.
            fallback_path: Some(format!("v1/kv?limit=1&prefix={name}&revision={revision}")),
            key: Some(key.to_vec()),
            ..Query::default()
        }
    }

    /// The time and the keys of a lease.
    #[must_use]
    pub fn lease(id: i64, range: Option<String>) -> Query {
        Query {
            path: format!("v1/leases/{id}"),
            range,
            ..Query::default()
        }
    }

    /// The version that was asked for, unless the key did not exist.
    pub async fn fetch_first(self) -> Result<Option<Rc<Entry>>, String> {
        let page = self.fetch().await.map_err(|failure| failure.message)?;
        let first = page.entries.first().cloned();
        Ok(first.filter(|entry| entry.deleted == 0))
    }

    /// Reads it once.
    pub async fn fetch(&self) -> QueryResult {
        let mut page = self.read(self.cursor.as_deref()).await?;
        for _ in 1..ROUNDS {
            let is_short = page.next.is_some() && !page.is_legacy && page.entries.len() < PAGE_SIZE;
            if !is_short || !self.is_followed() {
                break;
            }
            let mut rest = self.read(page.next.as_deref()).await?;
            page.entries.append(&mut rest.entries);
            (page.more, page.next) = (rest.more, rest.next);
        }
        Ok(Rc::new(page))
    }

    fn is_followed(&self) -> bool {
        self.follower.strong_count() > 0
    }

    async fn read(&self, cursor: Option<&str>) -> Result<Page, QueryError> {
        let (mut path, mut is_plain, mut is_stale) = (&self.path, false, false);
        let cursor = cursor.map_or(String::new(), |cursor| format!("&next={cursor}"));
        let reply = loop {
            let read = if is_stale { "&read=stale" } else { "" };
            let reply = self.get(format!("{path}{cursor}{read}")).await?;
            let is_busy = || problem(&reply).kind == ErrorKind::Overloaded.name();
            match (reply.status, &self.fallback_path) {
                (200, _) => break reply,
                (404 | 409, Some(plain)) if !is_plain => (path, is_plain) = (plain, true),
                // A node that is busy says nothing about a majority.
                (503 | 504, Some(_)) if !is_stale && !is_busy() => is_stale = true,
                (status, _) => {
                    let why = describe_problem(&reply);
                    return Err(QueryError {
                        status,
                        message: why,
                    });
                }
            }
        };
        let mut page: Page = serde_json::from_str(&reply.body).map_err(|_| QueryError {
            status: reply.status,
            message: t!("data.invalid_response").to_string(),
        })?;
        let items = std::mem::take(&mut page.items).into_iter();
        page.entries = items.map(Entry::decoded).collect();
        if let Some(key) = self.key.as_ref().filter(|_| is_plain) {
            page.entries.retain(|entry| entry.name == *key);
            page.more = false;
        }
        page.stale = is_stale.then(|| reply.node.unwrap_or_default());
        (page.range, page.is_legacy) = (reply.range, is_plain);
        Ok(page)
    }

    async fn get(&self, path: String) -> Result<Reply, QueryError> {
        let (method, body) = ("GET", None);
        let reply = send_to_range(&Request { method, path, body }, self.range.as_deref()).await;
        reply.map_err(|why| QueryError {
            status: 0,
            message: why.into(),
        })
    }

    /// Reads it after so many milliseconds, and then again and again, but never so often that this
    /// takes more than a tenth of the time.
    #[must_use]
    pub fn poll(mut self, delay: f64, tell: Callback<QueryResult>) -> PollHandle {
        let following = PollHandle(Rc::new(()));
        self.follower = Rc::downgrade(&following.0);
        wasm_bindgen_futures::spawn_local(async move {
            let (mut pause, mut is_first) = (delay, true);
            loop {
                sleep(Duration::from_millis(pause as u64)).await;
                if !self.is_followed() {
                    return;
                }
                let document = web_sys::window().and_then(|window| window.document());
                if !is_first && document.is_some_and(|document| document.hidden()) {
                    continue;
                }
                let asked = real_now();
                let answer = self.fetch().await;
                if !self.is_followed() {
                    return;
                }
                let ends = answer.as_ref().is_err_and(QueryError::is_final);
                // Without a majority, the time was spent waiting and not working.
                let has_worked = answer.as_ref().is_ok_and(|page| page.stale.is_none());
                let took = if has_worked { real_now() - asked } else { 0.0 };
                (pause, is_first) = (PAUSE.max(REST * took), false);
                tell.emit(answer);
                if ends {
                    return;
                }
            }
        });
        following
    }
}

/// A question is asked as long as this lives. No answer arrives after it is dropped.
pub struct PollHandle(Rc<()>);
