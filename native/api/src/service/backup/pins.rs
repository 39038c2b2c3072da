//! A group leader's part in a cluster-wide backup, which another node may coordinate. The leader
//! briefly pauses writes, pins a copy of its store, and serves that copy in chunks.
//!
//! No write waits longer than [`MAX_WRITE_PAUSE`]. Copies are dropped if the coordinator is silent for
//! [`COORDINATOR_TIMEOUT`].

use super::{DOWNLOAD_TIMEOUT, copy_with, stream};
use crate::service::group::{GroupHandle, Located, RequestContext, Served, diverged};
use crate::service::messages::ForwardedOperation;
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::BoxStream;
use parking_lot::Mutex;
use raftwerk_channels::clock;
use raftwerk_channels::node::{NodeHandle, NodeInput};
use raftwerk_core::{Span, Time};
use raftwerk_disk::backup::{BackupHeader, StoreBackup, keep_owned_keys};
use raftwerk_kv::Store;
use raftwerk_net::background;
use raftwerk_net::pace::{self, Memory};
use raftwerk_net::problem::ApiError;
use raftwerk_net::rejections::Limit;
use raftwerk_node::backup::BackupRounds;
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::problem::ErrorKind;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

/// The maximum time for which writes are paused.
pub const MAX_WRITE_PAUSE: Duration = Duration::from_millis(200);

/// A backup is abandoned if its coordinator sends no keep-alive for this long.
pub const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(60);

/// Copies are dropped if memory is running out and they were not read for this long. It allows for
/// the download of other groups.
const UNREAD_TIMEOUT: Duration = Duration::from_secs(30);

/// How often those timeouts are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The maximum number of concurrent backups for which a node pins copies.
const MAX_PINNED_BACKUPS: usize = 16;

/// A request from the backup's coordinator to a group leader.
#[derive(Clone, Serialize, Deserialize)]
pub enum BackupStep {
    /// At the leader: pin an up-to-date copy of the store, replacing any earlier copy. Returns its
    /// revision.
    Pin {
        /// Whether to first pause the writes of all groups on this node.
        #[serde(rename = "hold")]
        pause_writes: bool,
    },
    /// Resume writes.
    Resume,
    /// Prepare a pinned copy for download. Returns its [`Size`].
    #[serde(rename = "Measure")]
    Prepare {
        /// The group whose copy to prepare.
        group: GroupId,
        /// The backup header, with the revision that the copy must have.
        head: Box<BackupHeader>,
        /// During a key migration, both groups may hold the moving keys. This says whether this
        /// group is their owner, and so saves them.
        owns_staged: bool,
        /// The backup's revision is raised to at least this value.
        least_revision: u64,
    },
    /// Returns the next chunk of a group's backup, or an empty chunk at the end.
    Read(GroupId),
    /// A keep-alive: the copies are still needed.
    #[serde(rename = "Keep")]
    KeepAlive,
    /// Drop the copies.
    Release,
}

/// The size of one group's backup.
#[derive(Serialize, Deserialize)]
pub struct Size {
    /// In bytes.
    pub length: u64,
    pub revision: u64,
    pub keys: u64,
}

/// A node's pinned store copies, and its write pause.
pub struct Pins {
    node: Arc<NodeHandle>,
    backups: Mutex<BTreeMap<u64, Backup>>,
    pause: Mutex<WritePause>,
}

/// The latest pause of this node's writes. It is over once `expiry` has passed.
#[derive(Default)]
struct WritePause {
    backup_id: u64,
    expiry: Time,
}

struct Backup {
    last_contact: Instant,
    /// When a copy was last pinned or read, and this node's memory at that time.
    last_progress: (Instant, Memory),
    groups: BTreeMap<GroupId, Pinned>,
}

impl Backup {
    /// The coordinator times its client, but does not know when this node needs its memory back.
    fn is_expired(&self, started_at: Instant, memory: Memory) -> bool {
        let (progress_at, before) = self.last_progress;
        let must_yield = (memory.is_running_out(before)
            && pace::since(progress_at) >= UNREAD_TIMEOUT)
            || (memory.is_high && pace::since(started_at) >= DOWNLOAD_TIMEOUT);
        if must_yield {
            Limit::SlowReader.record();
        }
        must_yield || self.last_contact.elapsed() >= COORDINATOR_TIMEOUT
    }
}

/// The stages of one group's copy.
enum Pinned {
    Store(Box<Store>),
    Prepared(Box<StoreBackup>),
    Streaming(BoxStream<'static, Result<Bytes, Infallible>>),
}

impl Pins {
    pub fn new(node: &Arc<NodeHandle>) -> Pins {
        Pins {
            node: Arc::clone(node),
            backups: Mutex::default(),
            pause: Mutex::default(),
        }
    }

    /// Pauses writes, unless they are already paused.
    fn pause(&self, id: u64) {
        let mut pause = self.pause.lock();
        if pause.expiry <= clock::now() {
            pause.backup_id = id;
            pause.expiry = clock::now() + Span(MAX_WRITE_PAUSE.as_micros() as u64);
            self.node.send(NodeInput::PauseWrites(pause.expiry));
        }
    }

    /// Resumes writes, if backup `id` has paused them.
    fn resume(&self, id: u64) {
        let mut pause = self.pause.lock();
        if pause.backup_id == id {
            // An expiry in the past ends the pause.
            pause.expiry = Time(0);
            self.node.send(NodeInput::PauseWrites(pause.expiry));
        }
    }

    /// Registers backup `id` if it is new. A task releases it once it has expired.
    fn register(self: &Arc<Self>, id: u64) -> Result<(), ApiError> {
        let mut backups = self.backups.lock();
        if backups.contains_key(&id) {
            return Ok(());
        }
        if backups.len() >= MAX_PINNED_BACKUPS {
            let message = format!(
                "a leader is already serving {MAX_PINNED_BACKUPS} backups; try again later"
            );
            return Err(Limit::Backups.overloaded(message));
        }
        let last_contact = Instant::now();
        let groups = BTreeMap::new();
        backups.insert(
            id,
            Backup {
                last_contact,
                last_progress: (last_contact, Memory::current()),
                groups,
            },
        );
        let pins = Arc::clone(self);
        tokio::spawn(async move {
            let started_at = Instant::now();
            let is_expired = |backup: &mut Backup| backup.is_expired(started_at, Memory::current());
            while let Ok(false) = pins.with_backup(id, is_expired) {
                sleep(CHECK_INTERVAL).await;
            }
            pins.release(id);
        });
        Ok(())
    }

    fn release(&self, id: u64) {
        self.resume(id);
        let released = self.backups.lock().remove(&id);
        // Freeing data that only the copies reference can be slow.
        background::run(|| drop(released));
    }

    fn take(&self, id: u64, group: GroupId) -> Result<Option<Pinned>, ApiError> {
        self.with_backup(id, |backup| backup.groups.remove(&group))
    }

    fn put(&self, id: u64, group: GroupId, pinned: Pinned) -> Result<(), ApiError> {
        let replaced = self.with_backup(id, |backup| {
            backup.last_progress = (Instant::now(), Memory::current());
            backup.groups.insert(group, pinned)
        });
        replaced.map(drop)
    }

    fn with_backup<T>(&self, id: u64, work: impl FnOnce(&mut Backup) -> T) -> Result<T, ApiError> {
        self.backups
            .lock()
            .get_mut(&id)
            .map(work)
            .ok_or_else(released_error)
    }
}

/// Makes the group's leader keep (pin) a copy of its store for backup `id`, and returns the copy's
/// revision. With `pause_writes`, the leader first pauses writes, so that its revision stops
/// changing.
pub async fn pin(
    group: &GroupHandle,
    origin: RequestContext<'_>,
    id: u64,
    pause_writes: bool,
) -> Result<Served<u64>, ApiError> {
    let pins = &group.node.pins;
    // Only the leader pauses writes. On any other node, `locate` below forwards the step to the
    // leader, which then runs this function itself.
    if pause_writes && group.is_leader() {
        pins.register(id)?;
        pins.pause(id);
    }
    let operation = ForwardedOperation::Backup(id, BackupStep::Pin { pause_writes });
    match group
        .locate(origin, BackupRounds::read_path(), &operation)
        .await?
    {
        Located::Remote(pinned) => Ok(pinned),
        Located::Local(found) => {
            let (store, served) = found.split();
            pins.register(id)?;
            pins.put(id, group.number(), Pinned::Store(store))?;
            Ok(served.with(served.revision))
        }
    }
}

/// Executes one step of backup `id`.
pub async fn execute_step(
    group: &GroupHandle,
    origin: RequestContext<'_>,
    id: u64,
    step: BackupStep,
) -> Result<Bytes, ApiError> {
    let pins = &group.node.pins;
    match step {
        BackupStep::Read(number) if group.node.is_diverged(number) => {
            return Err(diverged(group.node.id));
        }
        BackupStep::Pin { pause_writes } => {
            return Ok(json(&pin(group, origin, id, pause_writes).await?.result));
        }
        BackupStep::Prepare {
            group,
            head,
            owns_staged,
            least_revision,
        } => {
            let Some(Pinned::Store(mut store)) = pins.take(id, group)? else {
                return Err(released_error());
            };
            // A delayed pin request from an earlier round may have replaced the copy with one of
            // another revision, which is not part of the consistent cut.
            if store.revision() != head.revision {
                return Err(released_error());
            }
            let store = background::run(move || {
                // If keys are migrating between groups, both may have a copy. Keep those keys only
                // if this group owns them, so that the backup has each key once.
                keep_owned_keys(&mut store, |_| owns_staged, least_revision);
                *store
            });
            let store = store.await.map_err(|_| ApiError::stopping())?;
            let copy = copy_with(*head, store, /* prefix */ Default::default()).await?;
            let length = copy.length();
            let BackupHeader { revision, keys, .. } = &copy.preamble().header;
            let reply = json(&Size {
                length,
                revision: *revision,
                keys: *keys,
            });
            pins.put(id, group, Pinned::Prepared(copy.into()))?;
            return Ok(reply);
        }
        // The first read starts the stream. After the last chunk, the copy is not put back, and the
        // reply is empty.
        BackupStep::Read(group) => {
            let mut chunks = match pins.take(id, group)? {
                Some(Pinned::Prepared(copy)) => {
                    stream(/* permit */ None, move |to| copy.write(to)).boxed()
                }
                Some(Pinned::Streaming(chunks)) => chunks,
                _ => return Err(released_error()),
            };
            if let Some(Ok(chunk)) = chunks.next().await {
                pins.put(id, group, Pinned::Streaming(chunks))?;
                return Ok(chunk);
            }
        }
        BackupStep::Resume => pins.resume(id),
        BackupStep::KeepAlive => {
            pins.with_backup(id, |backup| backup.last_contact = Instant::now())?
        }
        BackupStep::Release => pins.release(id),
    }
    Ok(Bytes::new())
}

fn json(numbers: &impl Serialize) -> Bytes {
    let text = serde_json::to_vec(numbers);
    text.expect("numbers always serialize").into()
}

fn released_error() -> ApiError {
    let message = "a range leader has released its snapshot for this backup; try again";
    ApiError::new(ErrorKind::LeaderLost, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unread_copies_expire_only_without_memory_or_coordinator() {
        let memory = |headroom, is_history_at_risk| Memory {
            headroom,
            is_history_at_risk,
            is_high: false,
        };
        let now = Instant::now();
        let long_ago = now - COORDINATOR_TIMEOUT;
        for (last_contact, read_at, current, is_expired) in [
            (now, long_ago, Memory::default(), false),
            (now, long_ago, memory(400, false), false),
            (now, long_ago, memory(800, true), false),
            (now, long_ago, memory(400, true), true),
            (now, now, memory(400, true), false),
            (long_ago, long_ago, memory(800, false), true),
        ] {
            let backup = Backup {
                last_contact,
                last_progress: (read_at, memory(800, false)),
                groups: BTreeMap::new(),
            };
            assert_eq!(
                backup.is_expired(long_ago, current),
                is_expired,
                "{current:?}"
            );
        }
    }

    #[tokio::test]
    async fn full_table_refuses_new_backups_and_keeps_a_running_one() {
        let pins = Arc::new(Pins::new(&Arc::default()));
        let last = MAX_PINNED_BACKUPS as u64;
        assert!((1..=last).all(|id| pins.register(id).is_ok()));
        assert!(pins.register(last + 1).is_err());
        for id in last..10 * last {
            pins.release(id);
            assert!(pins.register(id + 1).is_ok());
        }
        assert!(pins.with_backup(1, |_| ()).is_ok());
    }
}
