//! What the data browser asks a cluster, and what the answers mean.

use super::page::{Page, Wanted};
use crate::live::http::{send, send_to_range};
use crate::live::requests::{Reply, Request, encode, encode_bytes, words};
use raftwerk_wire::client::{Item, ListPage};
use std::rc::Rc;

/// Keys on a page.
const PAGE: usize = 50;

/// A change of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    pub key: Vec<u8>,
    /// `None` deletes the key.
    pub value: Option<String>,
    /// Only if the key still has this revision; 0: if it does not exist.
    pub revision: u64,
    /// The lease that the key had when it was read. A key that is created again gets it back.
    pub lease: Option<i64>,
    /// The range of the key, once it is known. A request that names a lease has to name that too.
    pub range: Option<String>,
}

/// What has become of a key since it was read.
#[derive(Clone, Debug, PartialEq)]
pub enum Conflict {
    /// This is there now.
    Changed(Rc<Item>),
    /// It is gone from `main`, or from this range.
    Deleted(Option<String>),
    /// It is gone, and so is this lease, which it had.
    LeaseEnded(i64),
}

/// How a change ended.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// It was done, at this revision.
    Done(String),
    /// The key is not as it was read.
    Conflict(Conflict),
    /// It was not done, or may have been, in words.
    Failed(String),
}

/// Reads a page of keys.
pub async fn list(wanted: Wanted) -> Result<Page, String> {
    let read = if wanted.stale { "stale" } else { "leader" };
    let prefix = encode(&wanted.prefix);
    let mut path = format!("v1/kv?read={read}&limit={PAGE}&prefix={prefix}");
    if let Some(cursor) = &wanted.cursor {
        path += &format!("&next={cursor}");
    }
    let (reply, list) = read_list(path).await?;
    Ok(Page::new(wanted, reply, list))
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

impl Change {
    fn request(&self) -> Request {
        let (key, revision) = (encode_bytes(&self.key), self.revision);
        let path = format!("v1/kv/{key}?if_revision={revision}");
        let lease = match (&self.value, self.lease) {
            (None, _) => return request("DELETE", path, None),
            // Also if no lease is known: an older node does not report it.
            _ if revision > 0 => "&lease=keep".to_string(),
            (_, Some(lease)) => format!("&lease={lease}"),
            (_, None) => String::new(),
        };
        request("PUT", path + &lease, self.value.clone())
    }

    /// Asks the cluster for it.
    pub async fn send(&self) -> Outcome {
        let reply = match send_to_range(&self.request(), self.range.as_deref()).await {
            Ok(reply) => reply,
            Err(why) => return Outcome::Failed(open(&why)),
        };
        match reply.status {
            200..=299 => Outcome::Done(reply.revision.unwrap_or_default()),
            412 => match find(&self.key).await {
                Ok(Some(there)) => Outcome::Conflict(Conflict::Changed(there)),
                Ok(None) => {
                    let ended = self.ended_lease(reply.range.as_deref()).await;
                    Outcome::Conflict(ended.unwrap_or(Conflict::Deleted(reply.range)))
                }
                Err(why) => Outcome::Failed(format!("The key has changed since. {why}")),
            },
            // The lease may have ended while the page offered to create the key again.
            409 if self.revision == 0 => match self.ended_lease(self.range.as_deref()).await {
                Some(ended) => Outcome::Conflict(ended),
                None => Outcome::Failed(words(&reply)),
            },
            500 | 504 => Outcome::Failed(open(&words(&reply))),
            _ => Outcome::Failed(words(&reply)),
        }
    }

    /// Asks whether the lease of the key has ended.
    async fn ended_lease(&self, range: Option<&str>) -> Option<Conflict> {
        let lease = self.lease?;
        let question = request("GET", format!("v1/leases/{lease}"), None);
        let reply = send_to_range(&question, range).await;
        (reply.ok()?.status == 404).then_some(Conflict::LeaseEnded(lease))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_keeps_its_lease_and_gets_it_back_when_it_is_created_again() {
        for (value, revision, lease, wanted) in [
            (Some("v"), 5, Some(7), "PUT if_revision=5&lease=keep"),
            (Some("v"), 5, None, "PUT if_revision=5&lease=keep"),
            (Some("v"), 0, Some(7), "PUT if_revision=0&lease=7"),
            (Some("v"), 0, None, "PUT if_revision=0"),
            (None, 5, Some(7), "DELETE if_revision=5"),
        ] {
            let change = Change {
                key: b"a/../\xff?".to_vec(),
                value: value.map(String::from),
                revision,
                lease,
                range: None,
            };
            let Request { method, path, .. } = change.request();
            let query = path
                .strip_prefix("v1/kv/a%2F..%2F%FF%3F?")
                .expect("the key");
            assert_eq!(format!("{method} {query}"), wanted);
        }
    }
}
