//! Backups: the keys, leases and users at one revision, from the contacted node's store. A
//! backup of a cluster with ranges comes from the leaders of all groups (`consistent_cut`, `pins`).
//!
//! The node keeps serving meanwhile. At most [`BACKUPS`] run at a time, because each retains
//! overwritten values until it ends. A client that stops reading is disconnected when its permit or
//! that memory is needed.

pub mod consistent_cut;
pub mod pins;
mod schedule;

pub use schedule::{BackupSchedule, Backups, run_schedule};

use super::errors::rejected;
use super::permits::NodePermits;
use crate::limits::BACKUPS;
use crate::problems;
use crate::service::group::{GroupHandle, RangeCheck};
use crate::service::{Context, Operation};
use bytes::Bytes;
use raftwerk_channels::inbox;
use raftwerk_channels::inbox::reply::QueryResult;
use raftwerk_disk::backup::{BackupError, BackupHeader, BackupSource, Preamble, StoreBackup};
use raftwerk_kv::{Keys, Payload, Store, StoreError};
use raftwerk_net::background;
use raftwerk_net::limits::{SLOW_BYTES, SLOW_TIME};
use raftwerk_net::pace::{self, Memory, Shortage};
use raftwerk_net::problem::ApiError;
use raftwerk_net::rejections::Limit;
use raftwerk_node::access::{Access, Secret};
use raftwerk_node::settings::Settings;
use raftwerk_node::unapplied::Unapplied;
use raftwerk_wire::problem::ErrorKind;
use std::convert::Infallible;
use std::io::{self, BufWriter, Write};
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::time::{Instant, timeout};

/// The maximum duration of a download, if another backup is waiting or memory is high.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_hours(1);

/// How long a backup waits for a stalled one to release its permit.
const PERMIT_WAIT: Duration = Duration::from_secs(1);

/// The longest wait for other backups to finish.
const QUEUE_TIMEOUT: Duration = Duration::from_mins(10);

/// The number of chunks buffered for the client.
const QUEUED_CHUNKS: usize = 4;
const CHUNK_BYTES: usize = 256 << 10;

/// The query for a [`BackupSource`]. After a linearizable read, the store has every acknowledged
/// write. A stale read also needs the unapplied log entries, which may hold some of them.
pub fn source_query(linearizable: bool) -> inbox::ReadQuery {
    if linearizable {
        inbox::ReadQuery::All
    } else {
        inbox::ReadQuery::AllWithLog
    }
}

/// Unpacks the result of [`source_query`].
pub fn source_from(result: QueryResult) -> Result<BackupSource, ApiError> {
    match result {
        QueryResult::All(store) => Ok(BackupSource::new(*store, Unapplied::default())),
        QueryResult::AllWithLog(Some((store, unapplied))) => {
            Ok(BackupSource::new(*store, unapplied))
        }
        _ => Err(problems::unexpected_result()),
    }
}

/// Applies the uncommitted log tail to the copy, off the async runtime.
pub async fn with_uncommitted(
    mut source: BackupSource,
    is_main: bool,
) -> Result<BackupSource, ApiError> {
    let applied = background::run(move || source.apply_log(is_main).map(|()| source));
    applied
        .await
        .map_err(|_| ApiError::stopping())?
        .map_err(|reason| {
            let reason = format!(
                "cannot apply the log tail: {reason}. Try another node, or take the backup without \
             uncommitted entries"
            );
            ApiError::new(ErrorKind::NotPossible, reason)
        })
}

/// Copies one group for an etcd snapshot. As in etcd, it works without a leader.
pub struct Export {
    pub range_check: RangeCheck,
}

impl Operation for Export {
    type Reply = StoreBackup;

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        let group = cx.group;
        // Only an explicitly stale backup may come from a cluster that has yielded to another.
        group.node.check_admitted(cx.origin.forwarded)?;
        // Without a leader, fall back to a stale read.
        let linearizable = cx.group.leader.borrow().leader.is_some();
        let found = group
            .read_checked(
                cx.origin,
                group.local_path(linearizable).await,
                source_query(linearizable),
            )
            .await?;
        group.check_range(self.range_check, &Keys::all())?;
        copy(group, source_from(found.result)?, Payload::default()).await
    }
}

/// The right to run one backup on this node.
pub struct Permit {
    _permit: OwnedSemaphorePermit,
    /// Active while another backup waits for it.
    shortage: Arc<Shortage>,
}

/// A permit for one backup.
pub async fn permit(permits: &NodePermits) -> Result<Permit, ApiError> {
    permit_within(permits, PERMIT_WAIT).await
}

/// Waits for a permit, for callers that do not retry. The number of waiters needs no limit here,
/// because concurrent etcd calls are already limited.
pub(crate) async fn queued_permit(permits: &NodePermits) -> Result<Permit, ApiError> {
    permit_within(permits, QUEUE_TIMEOUT).await
}

async fn permit_within(permits: &NodePermits, limit: Duration) -> Result<Permit, ApiError> {
    let permit = Arc::clone(&permits.backups).acquire_owned();
    match timeout(limit, permits.backup_shortage.wait_for(permit)).await {
        Ok(Ok(_permit)) => Ok(Permit {
            _permit,
            shortage: Arc::clone(&permits.backup_shortage),
        }),
        _ => Err(Limit::Backups.overloaded(format!(
            "this node is already serving {BACKUPS} backups; try again later or use another node"
        ))),
    }
}

/// Prepares a backup of the keys under `prefix`. Only a full backup includes the users.
pub(crate) async fn copy(
    group: &GroupHandle,
    source: BackupSource,
    prefix: Payload,
) -> Result<StoreBackup, ApiError> {
    let settings = group.node.settings();
    let number = group.number();
    let mut head = base_header(group);
    // A stale backup also describes the log entries that this node has not applied. Record whether
    // that log is `suspect`, which means that it has lost entries to corruption.
    if source.unapplied.last().is_some() {
        head.suspect = group.status().await?.suspect;
    }
    let saved = background::run(move || source.finish(&settings.ranges, number, head));
    let (head, store) = saved.await.map_err(|_| ApiError::stopping())?;
    copy_with(head, store, prefix).await
}

/// The header fields common to all backups of a group.
fn base_header(group: &GroupHandle) -> BackupHeader {
    let range = group.range.as_ref().map(|range| range.name.clone());
    BackupHeader {
        cluster: group.node.cluster.clone(),
        node: group.node.id,
        version: env!("CARGO_PKG_VERSION").to_string(),
        created: std::time::UNIX_EPOCH
            .elapsed()
            .unwrap_or_default()
            .as_secs(),
        // A restore derives the store's new revision from the wall clock. `lead` is how far the
        // revision is already ahead of that clock, which the next restore must add.
        lead: group.node.settings().revision_lead.unwrap_or(0),
        protected: group.node.settings().access.enabled,
        range: range.unwrap_or_default(),
        ..BackupHeader::default()
    }
}

async fn copy_with(
    head: BackupHeader,
    store: Store,
    prefix: Payload,
) -> Result<StoreBackup, ApiError> {
    // A store that is being restored shows no keys. Its backup would be empty, and could overwrite
    // the very file that is being restored.
    if store.is_importing() {
        return Err(rejected(StoreError::Importing));
    }
    let copy = background::run(move || {
        // Only a full backup includes the users and roles.
        let access = prefix.is_empty().then(|| Settings::of(&store).access);
        StoreBackup::new(store, prefix, head, users(access.unwrap_or_default()))
    });
    copy.await.map_err(|_| ApiError::stopping())
}

/// Serializes users and roles for a backup. Omits the token secret, with which a reader could forge
/// tokens.
pub(crate) fn users(mut access: Access) -> Vec<u8> {
    if access.users.is_empty() && access.roles.is_empty() && access.byte_limits.is_empty() {
        return Vec::new();
    }
    access.secret = Secret::default();
    serde_json::to_vec(&access).expect("all map keys are strings")
}

/// Streams the output of `write` in chunks, produced only as fast as the client reads them.
/// `permit` is held until the end. There is none if another node coordinates the backup.
pub(crate) fn stream(
    permit: Option<Permit>,
    write: impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static,
) -> impl futures_util::Stream<Item = Result<Bytes, Infallible>> {
    let (sender, chunks) = mpsc::channel(QUEUED_CHUNKS);
    let client = ChunkWriter {
        sender,
        shortage: permit.as_ref().map(|permit| Arc::clone(&permit.shortage)),
        runtime: Handle::current(),
        started_at: Instant::now(),
    };
    background::run(move || {
        // If the client is gone or does not read, the body ends early, which a client can detect.
        let mut writer = BufWriter::with_capacity(CHUNK_BYTES, client);
        let _ = write(&mut writer);
        // Release the permit before the channel closes. `into_parts` avoids a blocking flush.
        drop((permit, writer.into_parts()));
    });
    // Hold one chunk back, so that the permit is free by the time the client has the last chunk.
    futures_util::stream::unfold((chunks, None), |(mut chunks, held)| async {
        let chunk = match held {
            Some(chunk) => chunk,
            None => chunks.recv().await?,
        };
        let next = chunks.recv().await;
        Some((Ok(chunk), (chunks, next)))
    })
}

/// A writer that fails once the group's local replica is known to have diverged, so that a backup
/// in progress stays incomplete.
pub(crate) struct UntilDiverged<'a>(pub &'a GroupHandle, pub &'a mut dyn Write);

impl Write for UntilDiverged<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let checked = self.0.check_not_diverged();
        checked.map_err(|error| io::Error::other(error.problem().detail.clone()))?;
        self.1.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.1.flush()
    }
}

/// A blocking writer that sends chunks to the response body.
struct ChunkWriter {
    sender: mpsc::Sender<Bytes>,
    /// The shortage of the permit that this stream holds, if it holds one.
    shortage: Option<Arc<Shortage>>,
    runtime: Handle,
    started_at: Instant,
}

impl ChunkWriter {
    /// Whether a client that has paused since the measurement `before` must be disconnected.
    fn must_yield(&self, before: Memory, pause: Duration) -> bool {
        let memory = Memory::current();
        let is_overdue = pace::since(self.started_at) >= DOWNLOAD_TIMEOUT;
        let is_permit_needed = self.shortage.as_deref().is_some_and(Shortage::is_active);
        // A steady reader needs longer for a chunk than for the unit in which others are timed.
        memory.needs_copy_back(before, pause / (CHUNK_BYTES / SLOW_BYTES) as u32)
            || (memory.is_high && is_overdue)
            || (is_permit_needed && (is_overdue || pause >= SLOW_TIME))
    }
}

impl Write for ChunkWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let length = bytes.len().min(CHUNK_BYTES);
        let send = self.sender.send(Bytes::copy_from_slice(&bytes[..length]));
        let before = Memory::current();
        let must_yield = |pause| self.must_yield(before, pause);
        match self
            .runtime
            .block_on(pace::unless_stalled(send, must_yield))
        {
            Some(Ok(())) => Ok(length),
            Some(Err(_)) => Err(io::ErrorKind::BrokenPipe.into()),
            None => Err(Limit::SlowReader.reject(io::ErrorKind::TimedOut.into())),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The users and roles in a backup, if it has any.
///
/// # Errors
/// They cannot be read.
pub fn users_of(backup: &Preamble) -> Result<Option<Access>, BackupError> {
    if backup.users.is_empty() {
        return Ok(None);
    }
    let users = serde_json::from_slice(&backup.users);
    users.map_err(|_| BackupError::Corrupt("the users cannot be read"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::{FutureExt, StreamExt};

    #[tokio::test]
    async fn snapshot_waits_for_running_backups() {
        let permits = NodePermits::default();
        let running = permits.backups.acquire_many(BACKUPS as u32).await.unwrap();
        let mut queued = Box::pin(queued_permit(&permits));
        assert!(queued.as_mut().now_or_never().is_none());
        drop(running);
        assert!(queued.await.is_ok());
    }

    #[tokio::test]
    async fn permit_is_released_before_the_last_chunk() {
        let permits = NodePermits::default();
        let chunks = stream(permit(&permits).await.ok(), |writer| {
            writer.write_all(b"all")?;
            writer.flush()?;
            // Simulates the low-priority thread being descheduled.
            std::thread::sleep(Duration::from_millis(50));
            Ok(())
        });
        let last = std::pin::pin!(chunks).next().await;
        assert_eq!(last, Some(Ok(Bytes::from("all"))));
        assert_eq!(permits.backups.available_permits(), BACKUPS);
    }

    #[tokio::test]
    async fn only_a_stream_with_a_permit_yields_to_a_waiting_backup() {
        let permits = NodePermits::default();
        let (ended, mut has_ended) = mpsc::unbounded_channel();
        let _unread = [None, permit(&permits).await.ok()].map(|permit| {
            let has_permit = permit.is_some();
            let ended = ended.clone();
            stream(permit, move |writer| {
                let result = io::copy(&mut io::repeat(7), writer);
                let _ = ended.send(has_permit);
                result.map(drop)
            })
        });
        let first = permits.backup_shortage.wait_for(has_ended.recv()).await;
        assert_eq!(first, Some(true));
        let second = permits.backup_shortage.wait_for(has_ended.recv());
        assert!(timeout(SLOW_TIME / 4, second).await.is_err());
    }
}
