//! Conditional writes to one key. A change applies only if the key still has the version that its user saw.

use super::query::{Entry, LATEST_REVISION, Query};
use crate::base::text::{sentence, t};
use crate::source::live::http::{HttpError, send_bytes, send_large, send_to_range};
use crate::source::live::requests::{Reply, Request, describe_problem, encode_bytes};
use raftwerk_kv::MAX_VALUE_BYTES;
use raftwerk_wire::lease::LeaseTime;
use raftwerk_wire::ranges::HEADER_RANGE;
use raftwerk_wire::transaction::TxnResult;
use std::rc::Rc;

/// A change of one key.
#[derive(Clone)]
pub struct Change {
    pub key: Vec<u8>,
    /// `None` deletes the key.
    pub value: Option<Vec<u8>>,
    pub expiry: Expiry,
    /// The version that the user has seen, or `None` if the key must not exist.
    pub replaces: Option<Rc<Entry>>,
    /// The lease that the key had when it was read. A key that is created again gets it back.
    pub lease: Option<i64>,
    /// The key's range, if known. A request with a lease must name the range.
    pub range: Option<String>,
}

/// When the key expires after the change.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Expiry {
    /// The key keeps its lease, if it has one.
    Unchanged,
    Never,
    /// The key gets a new lease with this TTL in seconds.
    After(u64),
}

/// How a key has changed since it was read.
pub enum Conflict {
    /// The key now has this version.
    Changed(Rc<Entry>),
    /// The key was deleted from this range, or from `main` for `None`.
    Deleted(Option<String>),
    /// The key was deleted because this lease expired or was revoked.
    LeaseEnded(i64),
}

impl Conflict {
    pub fn describe(&self, is_new_key: bool) -> String {
        match self {
            Conflict::Changed(_) if is_new_key => t!("data.exists").to_string(),
            Conflict::Changed(_) => t!("data.has_changed").to_string(),
            Conflict::Deleted(_) => t!("data.was_deleted").to_string(),
            Conflict::LeaseEnded(lease) => t!("data.lost_lease", lease),
        }
    }
}

/// The result of a change.
pub enum Outcome {
    /// The change was applied at this revision.
    Done(String),
    /// No response confirmed the change, but the key has its result. The revision is 0 for a deletion.
    Found(u64),
    /// The condition failed.
    Conflict(Conflict),
    /// The change was not applied, for this reason.
    Failed(String),
    /// The change may have been applied, or may still be.
    Unknown(String),
}

impl Outcome {
    pub fn is_success(&self) -> bool {
        matches!(self, Outcome::Done(_) | Outcome::Found(_))
    }
}

/// The server's message, as a sentence.
fn rejection(reply: &Reply) -> Outcome {
    Outcome::Failed(sentence(describe_problem(reply).trim_suffix('.')))
}

impl Change {
    fn revision(&self) -> u64 {
        self.replaces.as_ref().map_or(0, |entry| entry.mod_revision)
    }

    /// The write as a `PUT`, which keeps a lease without needing permission for its other keys.
    fn request(&self) -> Request {
        let key = encode_bytes(&self.key);
        let revision = self.revision();
        // Revision 0 means that the key must not exist yet.
        let lease = match (self.expiry, self.lease) {
            (Expiry::Unchanged, _) if revision > 0 => "&lease=keep".to_string(),
            (Expiry::Never, _) | (_, None) => String::new(),
            (_, Some(lease)) => format!("&lease={lease}"),
        };
        let path = format!("v1/kv/{key}?if_revision={revision}{lease}");
        Request {
            method: "PUT",
            path,
            body: None,
        }
    }

    /// The lease that the key has after the change.
    fn new_lease(&self) -> Option<i64> {
        match (self.expiry, &self.replaces) {
            (Expiry::Unchanged, Some(replaced)) => replaced.lease,
            (Expiry::Never, _) => None,
            _ => self.lease,
        }
    }

    /// Whether `version` is what this change writes.
    fn has_written(&self, version: &Entry) -> bool {
        version.name == self.key
            && version.mod_revision > self.revision()
            && Some(&version.data) == self.value.as_ref()
            && version.lease == self.new_lease()
    }

    /// Whether `version` comes from an earlier attempt, which this change corrects or repeats.
    fn supersedes(&self, version: &Entry, unconfirmed: &[Rc<Change>]) -> bool {
        // The key must not silently keep a TTL that the user has since removed from the editor.
        let keeps_other_lease =
            self.expiry == Expiry::Unchanged && version.lease != self.new_lease();
        !keeps_other_lease
            && unconfirmed
                .iter()
                .any(|earlier| earlier.has_written(version))
    }

    /// The same write as a transaction, for a deletion or a value that is too large for a `PUT`.
    fn transaction(&self) -> Request {
        let txn = raftwerk_bulk::conditional_write(
            &self.key,
            self.value.as_deref(),
            self.revision(),
            self.new_lease(),
        );
        Request {
            method: "POST",
            path: txn.path,
            body: txn.body,
        }
    }

    /// Sends the write. A transaction's result is translated to the response that a `PUT` gets.
    async fn write(&self) -> Result<Reply, HttpError> {
        let range = self.range.as_deref();
        if let Some(value) = &self.value
            && value.len() <= MAX_VALUE_BYTES
        {
            return send_bytes(&self.request(), range, Some(value)).await;
        }
        let range = range.map(|range| (HEADER_RANGE, range));
        let mut reply = send_large(&self.transaction(), range.as_slice()).await?;
        if reply.status == 200 {
            let result: TxnResult =
                serde_json::from_str(&reply.body).map_err(|_| HttpError::Failed)?;
            reply.status = if result.succeeded { 200 } else { 412 };
            reply.revision = Some(result.revision.to_string());
        }
        Ok(reply)
    }

    /// Sends the change, after granting its lease if it sets a TTL. `unconfirmed` are the
    /// user's earlier attempts with an unknown outcome.
    pub async fn send(&mut self, unconfirmed: &[Rc<Change>]) -> Outcome {
        let Expiry::After(seconds) = self.expiry else {
            return self.commit(unconfirmed).await;
        };
        let lease = match self.grant_lease(seconds).await {
            Ok(lease) => lease,
            Err(reason) => return Outcome::Failed(t!("data.no_lease", reason)),
        };
        self.lease = Some(lease);
        let outcome = self.commit(unconfirmed).await;
        // After any other failure the key may be attached, and revoking would delete it.
        if matches!(outcome, Outcome::Conflict(_)) {
            let revoke = Request {
                method: "DELETE",
                path: format!("v1/leases/{lease}"),
                body: None,
            };
            // If this fails, the unused lease expires by itself.
            let _ = send_to_range(&revoke, self.range.as_deref()).await;
        }
        outcome
    }

    /// Looks up the key's range, and grants a lease there.
    async fn grant_lease(&mut self, seconds: u64) -> Result<i64, String> {
        let versions = Query::versions(&self.key, 1).fetch().await;
        self.range
            .clone_from(&versions.map_err(|err| err.message)?.range);
        let grant = Request {
            method: "POST",
            path: "v1/leases".to_string(),
            body: Some(format!(r#"{{"seconds":{seconds}}}"#)),
        };
        let reply = send_to_range(&grant, self.range.as_deref()).await?;
        let granted: LeaseTime =
            serde_json::from_str(&reply.body).map_err(|_| describe_problem(&reply))?;
        Ok(granted.lease)
    }

    /// Writes or deletes the key. The user's own earlier attempts are no conflict.
    async fn commit(&mut self, unconfirmed: &[Rc<Change>]) -> Outcome {
        let is_deletion = |change: &Change| change.value.is_none();
        match self.attempt().await {
            Outcome::Conflict(Conflict::Changed(current))
                if self.supersedes(&current, unconfirmed) =>
            {
                self.replaces = Some(current);
                self.attempt().await
            }
            Outcome::Conflict(Conflict::Deleted(_))
                if is_deletion(self) && unconfirmed.iter().any(|earlier| is_deletion(earlier)) =>
            {
                Outcome::Found(0)
            }
            outcome => outcome,
        }
    }

    /// Reads the key after a response that leaves the outcome open.
    async fn look_up_outcome(&self, err: String) -> Outcome {
        let page = Query::full_value(&self.key, LATEST_REVISION).fetch().await;
        // A stale copy may lack a key that still exists.
        if let Ok(page) = page
            && page.stale.is_none()
        {
            match page.entries.first().filter(|entry| !entry.is_deletion()) {
                Some(current) if self.has_written(current) => {
                    return Outcome::Found(current.mod_revision);
                }
                None if self.value.is_none() => return Outcome::Found(0),
                _ => {}
            }
        }
        Outcome::Unknown(format!("{err}. {}", t!("data.maybe_applied")))
    }

    /// Sends the write once. Unless it succeeds, reads the key again to explain that.
    async fn attempt(&self) -> Outcome {
        let reply = match self.write().await {
            Ok(reply) => reply,
            Err(err) => return self.look_up_outcome(err.into()).await,
        };
        match reply.status {
            200..=299 => Outcome::Done(reply.revision.unwrap_or_default()),
            // The key's revision has changed.
            412 => match Query::full_value(&self.key, LATEST_REVISION)
                .fetch_first()
                .await
            {
                // A browser or a proxy may also have repeated the request.
                Ok(Some(current)) if self.has_written(&current) => {
                    Outcome::Found(current.mod_revision)
                }
                Ok(Some(current)) => Outcome::Conflict(Conflict::Changed(current)),
                Ok(None) => {
                    let ended = self.ended_lease(reply.range.clone()).await;
                    Outcome::Conflict(ended.unwrap_or(Conflict::Deleted(reply.range)))
                }
                Err(err) => Outcome::Failed(t!("data.concurrent", why = err)),
            },
            // A deleted key is recreated (revision 0) with its old lease. That fails with 409 if
            // the lease has ended in the meantime.
            409 if self.replaces.is_none() => match self.ended_lease(self.range.clone()).await {
                Some(ended) => Outcome::Conflict(ended),
                None => rejection(&reply),
            },
            _ if reply.may_have_executed() => self.look_up_outcome(describe_problem(&reply)).await,
            _ => rejection(&reply),
        }
    }

    /// Returns a conflict if the key's lease no longer exists.
    async fn ended_lease(&self, range: Option<String>) -> Option<Conflict> {
        let lease = self.lease?;
        let failure = Query::lease(lease, range).fetch().await.err()?;
        (failure.status == 404).then_some(Conflict::LeaseEnded(lease))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version(revision: u64, value: &str, lease: Option<i64>) -> Entry {
        let mut entry = Entry::default();
        entry.name = b"k".to_vec();
        entry.data = value.into();
        entry.mod_revision = revision;
        entry.lease = lease;
        entry
    }

    /// A change of revision 5, which has no lease.
    fn save(value: &str, new_lease: Option<i64>) -> Rc<Change> {
        Rc::new(Change {
            key: b"k".to_vec(),
            value: Some(value.into()),
            expiry: new_lease.map_or(Expiry::Unchanged, |_| Expiry::After(9)),
            replaces: Some(Rc::new(version(5, "old", None))),
            lease: new_lease,
            range: None,
        })
    }

    #[test]
    fn own_write_is_newer_and_has_the_value_and_the_lease() {
        assert!(save("a", None).has_written(&version(6, "a", None)));
        assert!(save("a", Some(7)).has_written(&version(6, "a", Some(7))));
        assert!(!save("old", None).has_written(&version(5, "old", None)));
        assert!(!save("a", None).has_written(&version(6, "b", None)));
        assert!(!save("a", None).has_written(&version(6, "a", Some(7))));
    }

    #[test]
    fn retry_replaces_only_an_earlier_attempt() {
        let earlier = [save("a", None), save("b", Some(7))];
        assert!(save("c", None).supersedes(&version(6, "a", None), &earlier));
        assert!(save("b", Some(8)).supersedes(&version(6, "b", Some(7)), &earlier));
        assert!(!save("c", None).supersedes(&version(6, "theirs", None), &earlier));
        assert!(!save("c", None).supersedes(&version(6, "b", Some(7)), &earlier));
    }

    #[test]
    fn request_keeps_or_restores_lease() {
        for (expiry, revision, lease, expected) in [
            (
                Expiry::Unchanged,
                5,
                Some(7),
                "PUT if_revision=5&lease=keep",
            ),
            (Expiry::Unchanged, 5, None, "PUT if_revision=5&lease=keep"),
            (Expiry::Unchanged, 0, Some(7), "PUT if_revision=0&lease=7"),
            (Expiry::Unchanged, 0, None, "PUT if_revision=0"),
            (Expiry::Never, 5, Some(7), "PUT if_revision=5"),
            (Expiry::After(9), 5, Some(8), "PUT if_revision=5&lease=8"),
        ] {
            let mut seen = Entry::default();
            seen.mod_revision = revision;
            let change = Change {
                key: b"a/../\xff?".to_vec(),
                value: Some(Vec::new()),
                expiry,
                replaces: (revision > 0).then(|| Rc::new(seen)),
                lease,
                range: None,
            };
            let Request { method, path, .. } = change.request();
            let query = path
                .strip_prefix("v1/kv/a%2F..%2F%FF%3F?")
                .expect("the key");
            assert_eq!(format!("{method} {query}"), expected);
        }
    }
}
