//! Keeps an operation within `--quota-bytes`. One write beyond it can raise an alarm that stops all writers.
//!
//! Replaced and deleted values count toward the quota until the leader compacts them, which it does
//! once they take half of the free space. An operation that needs this space again therefore uses
//! small transactions, and waits for the compactions. How much they free is only an estimate, so a plan
//! is rejected only if it would not fit in the best case. [`Budget`] stops the others in time.

use crate::requests::{decode, send};
use crate::{Change, Error, Request, Transport, browse};
use raftwerk_kv::history_allowance;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::MAIN;
use serde::Deserialize;

/// The encoding of a put and its condition, without the key and value. A deletion is smaller.
const OVERHEAD_BYTES: usize = 35;
/// The encoding of an empty transaction.
const HEADER_BYTES: i64 = 32;
const SESSION_BYTES: i64 = 16;
/// Stands for a missing quota, and cannot overflow.
const UNLIMITED: i64 = i64::MAX / 2;
/// How often a transaction checks whether a compaction has made space for it.
const MAX_POLLS: u32 = 30;

/// The response of etcd's `Status`, which needs no permission.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Status {
    header: Header,
    db_size: String,
    db_size_quota: Option<String>,
    #[serde(default)]
    errors: Vec<String>,
}

#[derive(Deserialize)]
struct Header {
    revision: String,
}

/// The space of one group.
#[derive(Clone, Copy, Debug)]
pub struct Space {
    pub quota: i64,
    used: i64,
    /// The space for the changes of one transaction. It is negative above the quota.
    pub free: i64,
    pub has_alarm: bool,
    pub revision: u64,
}

impl Default for Space {
    fn default() -> Space {
        Space {
            quota: UNLIMITED,
            used: 0,
            free: UNLIMITED,
            has_alarm: false,
            revision: u64::MAX,
        }
    }
}

impl Space {
    /// Returns `None` if the endpoint does not serve the status, for example behind a proxy.
    pub async fn read<T: Transport>(
        transport: &T,
        range: Option<&str>,
    ) -> Result<Option<Space>, Error> {
        let request = Request {
            path: "v3/maintenance/status".into(),
            range: range.map(String::from),
            body: Some("{}".into()),
            is_write: false,
        };
        let status: Status = match send(transport, &request).await.result {
            Err(Error::Request(problem)) if problem.status < 500 => return Ok(None),
            result => decode(&result?)?,
        };
        let number = |text: &str| text.parse::<u64>().map_err(|_| Error::BadResponse);
        let size = |text| number(text).map(|size| size.min(UNLIMITED as u64) as i64);
        let quota = status
            .db_size_quota
            .as_deref()
            .map_or(Ok(UNLIMITED), size)?;
        let used = size(&status.db_size)?;
        Ok(Some(Space {
            quota,
            used,
            free: quota - used - HEADER_BYTES - SESSION_BYTES * i64::from(T::HAS_SESSION),
            has_alarm: status
                .errors
                .iter()
                .any(|error| error.contains("alarm:NOSPACE")),
            revision: number(&status.header.revision)?,
        }))
    }

    /// The history that the leader may keep if the current keys leave `free` bytes.
    fn allowed_history(self, free: i64) -> i64 {
        history_allowance(self.quota.unsigned_abs(), free.max(0).unsigned_abs()).cast_signed()
    }

    /// The size of the old versions that a shortage makes the leader compact. No response has it, so
    /// this lists the group's keys.
    async fn history_bytes(self, transport: &impl Transport, range: &str) -> Result<i64, Error> {
        let mut bytes = self.used - self.allowed_history(0);
        let listed = browse::for_each(transport, range, &[], |key, entry| {
            bytes -= key.len() as i64 + i64::from(entry.bytes);
        });
        match listed.await {
            Err(Error::Cancelled) => Err(Error::Cancelled),
            Ok(true) => Ok(bytes.max(0)),
            // The rest may be current keys, and an import would then fill the quota and fail.
            _ => Ok(0),
        }
    }

    fn check(self, range: Option<&str>, needed: i64) -> Result<(), Error> {
        if self.has_alarm {
            return Err(ErrorKind::NoSpace.into());
        }
        if needed > self.free {
            return Err(Error::OverQuota {
                range: range.unwrap_or(MAIN).into(),
                needed: needed.unsigned_abs(),
                free: self.free.max(0).unsigned_abs(),
            });
        }
        Ok(())
    }
}

impl Change {
    /// The space that the server requires before it accepts this change along with a put.
    pub(crate) fn request_bytes(&self) -> i64 {
        (self.key.len() + OVERHEAD_BYTES) as i64 + self.added_bytes().max(self.key.len() as i64)
    }

    pub(crate) fn added_bytes(&self) -> i64 {
        self.after
            .as_ref()
            .map_or(0, |value| self.key.len() + value.len()) as i64
    }

    pub(crate) fn freed_bytes(&self) -> i64 {
        self.old_value()
            .map_or(0, |value| self.key.len() + value.len()) as i64
    }
}

/// The space that a transaction needs. Deletions alone need none.
fn needed_bytes(changes: &[Change]) -> Option<i64> {
    let has_put = changes.iter().any(|change| change.after.is_some());
    has_put.then(|| changes.iter().map(Change::request_bytes).sum())
}

/// Predicts a group's space while its transactions are planned.
#[derive(Clone)]
pub struct Forecast {
    pub start: Space,
    /// Whether the operation relies on the space that it frees.
    pub is_tight: bool,
    /// The free space if all of `history` were compacted.
    free: i64,
    history: i64,
    /// The history of the last transaction, which the leader does not compact.
    newest_history: i64,
    /// The free space that the transactions so far need at the start, if any.
    needed: Option<i64>,
    /// The same, if each transaction were followed by a full compaction.
    min_needed: Option<i64>,
    /// The free space for the next transaction in that case.
    max_free: i64,
}

impl Forecast {
    pub fn new(start: Space, request_bytes: i64) -> Forecast {
        Forecast {
            start,
            is_tight: start.has_alarm || request_bytes > start.free,
            free: start.free,
            history: 0,
            newest_history: 0,
            needed: None,
            min_needed: None,
            max_free: start.free,
        }
    }

    /// Counts on the compaction of existing history too. Call it before the first transaction.
    pub async fn include_history(
        &mut self,
        transport: &impl Transport,
        range: Option<&str>,
    ) -> Result<(), Error> {
        self.history = self
            .start
            .history_bytes(transport, range.unwrap_or(MAIN))
            .await?;
        self.newest_history = self.history;
        self.free += self.history;
        Ok(())
    }

    /// The history that the leader may keep until the next transaction.
    fn retained_bytes(&self) -> i64 {
        let limit = self.start.allowed_history(self.free);
        self.history.min(limit).max(self.newest_history)
    }

    /// How much the next transaction should write or free at most.
    pub fn batch_bytes(&self) -> i64 {
        if self.is_tight {
            (self.free / 3).min(self.free - self.retained_bytes())
        } else {
            UNLIMITED
        }
    }

    pub fn add(&mut self, changes: &[Change]) {
        let needed = |free: i64| needed_bytes(changes).map(|bytes| self.start.free - free + bytes);
        self.needed = self.needed.max(needed(self.free - self.retained_bytes()));
        self.min_needed = self.min_needed.max(needed(self.max_free));
        self.newest_history = changes.iter().map(Change::freed_bytes).sum();
        self.history += self.newest_history;
        self.free += self.newest_history - changes.iter().map(Change::added_bytes).sum::<i64>();
        self.max_free = self.free;
    }

    pub fn may_fit(&self) -> bool {
        !self.start.has_alarm && self.min_needed <= Some(self.start.free)
    }

    pub fn check(&self, range: Option<&str>) -> Result<(), Error> {
        self.needed
            .map_or(Ok(()), |needed| self.start.check(range, needed))
    }
}

/// How much an operation may write to a group before it reads the group's size again.
#[derive(Default)]
pub struct Budget {
    bytes: i64,
    /// The revision of the operation's last write. A follower's size may not include it yet.
    pub revision: u64,
}

impl Budget {
    /// Waits until the group has space for a transaction.
    pub async fn reserve(
        &mut self,
        transport: &impl Transport,
        range: Option<&str>,
        changes: &[Change],
    ) -> Result<(), Error> {
        let Some(needed) = needed_bytes(changes) else {
            return Ok(());
        };
        let mut polls = 0;
        while self.bytes < needed {
            let space = Space::read(transport, range).await?.unwrap_or_default();
            let err = match space.check(range, needed) {
                Ok(()) if space.revision >= self.revision => {
                    // The other half is for concurrent writers.
                    self.bytes = needed.max(space.free / 2);
                    break;
                }
                Ok(()) => ErrorKind::NotReady.into(),
                Err(err) => err,
            };
            polls += 1;
            if space.has_alarm || polls == MAX_POLLS || !transport.backoff(1).await {
                return Err(err);
            }
        }
        self.bytes -= needed;
        Ok(())
    }
}
