//! The queue of a lock or an election, with the keys that etcd's clients use.
//!
//! Each contender puts `NAME/<its lease in hexadecimal>` under its lease. The key with the lowest
//! create revision owns the lock. Every other contender watches only the key before its own, so a
//! release wakes one of them.

use crate::cli::endpoints::{Endpoints, encode, read};
use crate::cli::output::Failure;
use crate::cli::watch::Feed;
use crate::cli::words::from_json;
use hyper::body::Bytes;
use hyper::http::Method;
use raftwerk_api::limits::LIST_MAX;
use raftwerk_kv::MAX_KEY_BYTES;
use raftwerk_wire::client::{Item, ListPage};
use raftwerk_wire::problem::ErrorKind;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

/// A slash and up to 16 digits follow a name.
const MAX_NAME_BYTES: usize = MAX_KEY_BYTES - 17;

/// The contenders for one name.
pub struct Queue<'a> {
    to: &'a Endpoints,
    prefix: Vec<u8>,
}

impl<'a> Queue<'a> {
    /// The queue of this name.
    pub fn new(to: &'a Endpoints, name: &OsStr) -> Result<Queue<'a>, Failure> {
        if !(1..=MAX_NAME_BYTES).contains(&name.len()) {
            let why = format!("a name must have 1 to {MAX_NAME_BYTES} bytes");
            return Err(Failure::new("bad_key", why));
        }
        let prefix = [name.as_bytes(), b"/"].concat();
        Ok(Queue { to, prefix })
    }

    /// Joins the queue, and returns the new key. Doing it twice keeps the place.
    pub async fn join(&self, lease: i64, value: &[u8]) -> Result<Vec<u8>, Failure> {
        let key = [&self.prefix, format!("{lease:x}").as_bytes()].concat();
        let path = format!("/v1/kv/{}?lease={lease}", encode(&key));
        self.to
            .ask(Method::PUT, &path, Bytes::copy_from_slice(value))
            .await?;
        Ok(key)
    }

    /// The contenders, the owner first, and the revision at which they were read.
    pub async fn contenders(&self) -> Result<(Vec<Item>, u64), Failure> {
        let first = format!("/v1/kv?prefix={}&limit={LIST_MAX}", encode(&self.prefix));
        let (mut items, mut path) = (Vec::new(), first.clone());
        loop {
            let (_, answer) = self.to.ask(Method::GET, &path, Bytes::new()).await?;
            let page: ListPage = read(&answer)?;
            items.extend(page.items);
            let Some(next) = page.next else {
                items.sort_by_key(|item| item.create_revision);
                return Ok((items, page.revision));
            };
            path = format!("{first}&revision={}&next={next}", page.revision);
        }
    }

    /// Waits until a key owns the lock, and returns its item. `waits` is called before each wait.
    pub async fn turn(&self, key: &[u8], waits: impl Fn()) -> Result<Item, Failure> {
        loop {
            let (mut items, revision) = self.contenders().await?;
            let place = items
                .iter()
                .position(|item| key_of(item).is_ok_and(|other| other == key));
            let place = place.ok_or_else(|| {
                Failure::new("lock_lost", "the contender key was deleted while waiting")
            })?;
            let Some(before) = items[..place].last() else {
                return Ok(items.swap_remove(0));
            };
            waits();
            self.deletion(before, revision).await?;
        }
    }

    /// Waits until a contender has left the queue.
    pub async fn departure(&self, own: &Item) -> Result<(), Failure> {
        loop {
            let (items, revision) = self.contenders().await?;
            if !items
                .iter()
                .any(|item| item.create_revision == own.create_revision)
            {
                return Ok(());
            }
            self.deletion(own, revision).await?;
        }
    }

    /// Waits until the queue may have changed after a revision.
    pub async fn change(&self, after: u64) -> Result<(), Failure> {
        self.event(format!("prefix={}", encode(&self.prefix)), after)
            .await
    }

    async fn deletion(&self, item: &Item, after: u64) -> Result<(), Failure> {
        self.event(format!("key={}&only=delete", encode(&key_of(item)?)), after)
            .await
    }

    async fn event(&self, query: String, after: u64) -> Result<(), Failure> {
        let mut feed = Feed::new(self.to, query, after.saturating_add(1));
        loop {
            match feed.next().await {
                Ok(update) if update.changes.is_empty() => {}
                Err(failure) if failure.answer != Some(ErrorKind::Compacted) => {
                    return Err(failure);
                }
                // A compaction may hide the event. The caller reads the queue again in any case.
                _ => return Ok(()),
            }
        }
    }
}

/// The key of a contender.
pub fn key_of(item: &Item) -> Result<Vec<u8>, Failure> {
    from_json(&item.key, item.key_base64.as_deref())
}
