//! A change of one key, and what its answer means. Every change has a condition: the key is as it was read.

use super::query::{Entry, Query};
use crate::live::http::send_bytes;
use crate::live::requests::{Request, describe_problem, encode_bytes};
use crate::text::t;
use std::rc::Rc;

/// A change of one key.
#[derive(Clone)]
pub struct Change {
    pub key: Vec<u8>,
    /// `None` deletes the key.
    pub value: Option<Vec<u8>>,
    /// Only if the key still has this revision; 0: if it does not exist.
    pub revision: u64,
    /// The lease that the key had when it was read. A key that is created again gets it back.
    pub lease: Option<i64>,
    /// The range of the key, once it is known. A request that names a lease has to name that too.
    pub range: Option<String>,
}

/// What has become of a key since it was read.
pub enum Conflict {
    /// This is there now.
    Changed(Rc<Entry>),
    /// It is gone from `main`, or from this range.
    Deleted(Option<String>),
    /// It is gone, and so is this lease, which it had.
    LeaseEnded(i64),
}

/// How a change ended.
pub enum Outcome {
    /// It was done, at this revision.
    Done(String),
    /// The key is not as it was read.
    Conflict(Conflict),
    /// It was not done, or may have been, in words.
    Failed(String),
}

impl Change {
    fn request(&self) -> Request {
        let (key, revision) = (encode_bytes(&self.key), self.revision);
        let (method, lease) = match (&self.value, self.lease) {
            (None, _) => ("DELETE", String::new()),
            // Also if no lease is known: an older node does not report it.
            _ if revision > 0 => ("PUT", "&lease=keep".to_string()),
            (_, Some(lease)) => ("PUT", format!("&lease={lease}")),
            (_, None) => ("PUT", String::new()),
        };
        let path = format!("v1/kv/{key}?if_revision={revision}{lease}");
        let body = None;
        Request { method, path, body }
    }

    /// Asks the cluster for it.
    pub async fn send(&self) -> Outcome {
        let open = |why: String| {
            let advice = t!("data.maybe_applied");
            Outcome::Failed(format!("{why}. {advice}"))
        };
        let (range, value) = (self.range.as_deref(), self.value.as_deref());
        let reply = match send_bytes(&self.request(), range, value).await {
            Ok(reply) => reply,
            Err(why) => return open(why.into()),
        };
        match reply.status {
            200..=299 => Outcome::Done(reply.revision.unwrap_or_default()),
            412 => match Query::full_value(&self.key, 0).fetch_first().await {
                Ok(Some(there)) => Outcome::Conflict(Conflict::Changed(there)),
                Ok(None) => {
                    let ended = self.ended_lease(reply.range.clone()).await;
                    Outcome::Conflict(ended.unwrap_or(Conflict::Deleted(reply.range)))
                }
                Err(why) => Outcome::Failed(t!("data.concurrent", why)),
            },
            // The lease may have ended while the page offered to create the key again.
            409 if self.revision == 0 => match self.ended_lease(self.range.clone()).await {
                Some(ended) => Outcome::Conflict(ended),
                None => Outcome::Failed(describe_problem(&reply)),
            },
            500 | 504 => open(describe_problem(&reply)),
            _ => Outcome::Failed(describe_problem(&reply)),
        }
    }

    /// Asks whether the lease of the key has ended.
    async fn ended_lease(&self, range: Option<String>) -> Option<Conflict> {
        let lease = self.lease?;
        let failure = Query::lease(lease, range).fetch().await.err()?;
        (failure.status == 404).then_some(Conflict::LeaseEnded(lease))
    }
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
                value: value.map(Vec::from),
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
