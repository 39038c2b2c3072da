//! What the data browser asks a cluster, and what the answers mean.

use crate::live::http::send;
use crate::live::requests::{Reply, Request, encode, encode_bytes, words};
use raftwerk_wire::client::{Item, ListPage};
use std::rc::Rc;

/// Keys on a page.
const PAGE: usize = 50;

/// A page of keys.
pub struct Page {
    /// As it came, without its items.
    pub list: ListPage,
    /// The keys.
    pub items: Vec<Rc<Item>>,
    /// Who answered, and how new that is.
    pub source: String,
    /// It comes from ranges, whose revisions the nodes on the stage do not report.
    pub is_partitioned: bool,
}

/// How a change ended.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// It was done, at this revision.
    Done(String),
    /// The key is not as it was read; this is what is there now, if anything is.
    Conflict(Option<Rc<Item>>),
    /// It was not done, or may have been, in words.
    Failed(String),
}

/// The keys with a prefix, from a cursor on.
pub async fn list(prefix: &str, cursor: Option<String>, stale: bool) -> Result<Page, String> {
    let read = if stale { "stale" } else { "leader" };
    let mut path = format!("v1/kv?read={read}&limit={PAGE}&prefix={}", encode(prefix));
    if let Some(cursor) = cursor {
        path += &format!("&next={cursor}");
    }
    let (reply, mut list) = read_list(path).await?;
    let items = std::mem::take(&mut list.items);
    Ok(Page {
        items: items.into_iter().map(Rc::new).collect(),
        source: source(&reply, &list, stale),
        is_partitioned: reply.range.is_some() || !list.revisions.is_empty(),
        list,
    })
}

async fn read_list(path: String) -> Result<(Reply, ListPage), String> {
    let reply = send(&request("GET", path, None)).await?;
    if reply.status != 200 {
        return Err(words(&reply));
    }
    let list = serde_json::from_str(&reply.body);
    let list = list.map_err(|_| "The answer cannot be read. Reload the page.".to_string())?;
    Ok((reply, list))
}

fn request(method: &'static str, path: String, body: Option<String>) -> Request {
    Request { method, path, body }
}

fn source(reply: &Reply, list: &ListPage, stale: bool) -> String {
    if !list.revisions.is_empty() {
        let parts = list
            .revisions
            .iter()
            .map(|part| format!("{} at revision {}", part.range, part.revision));
        return format!("From {}.", parts.collect::<Vec<_>>().join(", "));
    }
    let node = reply.node.as_deref().unwrap_or("?");
    let age = match (&reply.age, stale) {
        (_, false) => String::new(),
        (Some(age), true) => format!(", at most {age} ms old"),
        (None, true) => ", of unknown age".to_string(),
    };
    format!("From S{node}, revision {}{age}.", list.revision)
}

/// What changed in a page of keys.
#[must_use]
pub fn difference(before: &Page, after: &Page) -> String {
    let is_new = |item: &&Rc<Item>| item.mod_revision > before.list.revision;
    let changed = after.items.iter().filter(is_new).count();
    let still = |item: &&Rc<Item>| !after.items.iter().any(|other| other.key == item.key);
    let gone = before.items.iter().filter(still).count();
    match (changed, gone) {
        (0, 0) => String::new(),
        (changed, 0) => format!("{changed} changed."),
        (0, gone) => format!("{gone} gone."),
        (changed, gone) => format!("{changed} changed, {gone} gone."),
    }
}

/// The bytes of a key.
#[must_use]
pub fn key(item: &Item) -> Vec<u8> {
    match &item.key_base64 {
        Some(coded) => decode(coded),
        None => item.key.clone().into_bytes(),
    }
}

/// Bytes in base64.
#[must_use]
pub fn decode(coded: &str) -> Vec<u8> {
    let text = web_sys::window().and_then(|window| window.atob(coded).ok());
    // Every letter of what the browser returns is a byte.
    let letters = text.unwrap_or_default();
    letters.chars().map(|letter| letter as u8).collect()
}

/// Writes a key, or deletes it, if it still has a revision; 0: if it does not exist.
pub async fn change(key: &[u8], value: Option<String>, revision: u64) -> Outcome {
    let method = if value.is_some() { "PUT" } else { "DELETE" };
    let path = format!("v1/kv/{}?if_revision={revision}", encode_bytes(key));
    let reply = match send(&request(method, path, value)).await {
        Ok(reply) => reply,
        Err(why) => return Outcome::Failed(open(&why)),
    };
    match reply.status {
        200..=299 => Outcome::Done(reply.revision.unwrap_or_default()),
        412 => match find(key).await {
            Ok(there) => Outcome::Conflict(there),
            Err(why) => Outcome::Failed(format!("The key has changed since. {why}")),
        },
        500 | 504 => Outcome::Failed(open(&words(&reply))),
        _ => Outcome::Failed(words(&reply)),
    }
}

fn open(why: &str) -> String {
    format!("{why}. It may have been done: look at the key before you try again.")
}

/// A key as it is now.
async fn find(key: &[u8]) -> Result<Option<Rc<Item>>, String> {
    let path = format!("v1/kv?limit=1&prefix={}", encode_bytes(key));
    let (_, list) = read_list(path).await?;
    let mut items = list.items.into_iter();
    // The first key with this prefix is the key itself, if it exists.
    Ok(items.find(|item| self::key(item) == key).map(Rc::new))
}
