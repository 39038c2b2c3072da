//! `GET /v1/backup`: the keys, leases and users of one revision, from the store of the node asked.
//! A backup of a cluster with ranges comes from the leaders of all groups (`moment`, `pins`).
//!
//! Guarantees: the node keeps working meanwhile; at most [`BACKUPS`] are made at a time, since each
//! holds on to overwritten values until it ends; a client that stops reading is disconnected.

mod download;
mod moment;
pub mod pins;
mod schedule;

pub use download::{backup, serve};
pub use schedule::{BackupSchedule, Backups, keep_schedule};

use super::group::{Fence, Group};
use crate::service::{Context, Operation};
use bytes::Bytes;
use raftwerk_channels::inbox;
use raftwerk_channels::inbox::reply::QueryResult;
use raftwerk_disk::backup::{Copy, Head, Source};
use raftwerk_kv::{Keys, Payload, Store, StoreError};
use raftwerk_net::background;
use raftwerk_net::problem::ApiError;
use raftwerk_node::access::{Access, Secret};
use raftwerk_node::settings::Settings;
use raftwerk_node::unapplied::Unapplied;
use raftwerk_wire::problem::ErrorKind;
use std::convert::Infallible;
use std::io::{self, BufWriter, Write};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, SemaphorePermit, mpsc};
use tokio::time::{Instant, timeout_at};

/// Backups that a process makes at the same time.
const BACKUPS: usize = 2;

/// A client that reads nothing for this long is disconnected.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// The longest time that the download of a backup may take.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(3_600);

/// The longest wait for other backups to finish.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(600);

/// Pieces that wait for the client, and the length of each.
const PIECES: usize = 4;
const PIECE_BYTES: usize = 256 << 10;

static PERMITS: Semaphore = Semaphore::const_new(BACKUPS);

/// The query for a [`Source`]. A `fresh` read proves that the log holds no further acknowledged write.
fn source_query(fresh: bool) -> inbox::Query {
    if fresh {
        inbox::Query::All
    } else {
        inbox::Query::AllWithLog
    }
}

/// Unpacks the result of [`source_query`].
fn source_from(result: QueryResult) -> Result<Source, ApiError> {
    match result {
        QueryResult::All(store) => Ok(Source::new(*store, Unapplied::default())),
        QueryResult::AllWithLog(Some((store, unapplied))) => Ok(Source::new(*store, unapplied)),
        _ => Err(ApiError::wrong_result()),
    }
}

async fn with_uncommitted(mut source: Source, is_main: bool) -> Result<Source, ApiError> {
    let applied = background::run(move || source.apply_log(is_main).map(|()| source));
    applied
        .await
        .map_err(|_| ApiError::stopping())?
        .map_err(|why| {
            let why = format!(
                "cannot apply the log tail: {why}. Try another node, or take the backup without \
             uncommitted entries"
            );
            ApiError::new(ErrorKind::NotPossible, why)
        })
}

/// Copies one group for an etcd snapshot. As in etcd, it works without a leader.
pub struct Export {
    pub fence: Fence,
}

impl Operation for Export {
    type Reply = Copy;

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        let (group, fresh) = (cx.group, cx.group.leader.borrow().leader.is_some());
        let found = group
            .read_checked(
                cx.origin,
                group.local_path(fresh).await,
                source_query(fresh),
            )
            .await?;
        group.check_fence(self.fence, &Keys::all())?;
        copy(group, source_from(found.result)?, Payload::default()).await
    }
}

/// A permit for one backup.
fn permit() -> Result<SemaphorePermit<'static>, ApiError> {
    PERMITS.try_acquire().map_err(|_| {
        let why = format!(
            "this node is already serving {BACKUPS} backups; try again later or use another node"
        );
        ApiError::new(ErrorKind::Overloaded, why)
    })
}

/// Waits for a permit, for callers that do not retry. The limit on etcd calls bounds the queue.
pub(super) async fn queued_permit() -> Result<SemaphorePermit<'static>, ApiError> {
    match timeout_at(Instant::now() + QUEUE_TIMEOUT, PERMITS.acquire()).await {
        Ok(Ok(permit)) => Ok(permit),
        _ => permit(),
    }
}

/// Prepares a backup of the keys with a prefix. Only one of all keys has the users.
pub(super) async fn copy(group: &Group, source: Source, prefix: Payload) -> Result<Copy, ApiError> {
    let (settings, number) = (group.node.settings(), group.number());
    let mut head = head_of(group);
    if source.unapplied.last().is_some() {
        head.suspect = group.status().await?.suspect;
    }
    let saved = background::run(move || source.finish(&settings.ranges, number, head));
    let (head, store) = saved.await.map_err(|_| ApiError::stopping())?;
    copy_with(head, store, prefix).await
}

/// What the head of every backup of a group says.
fn head_of(group: &Group) -> Head {
    let range = group.range.as_ref().map(|range| range.name.clone());
    Head {
        cluster: group.node.cluster.clone(),
        node: group.node.id,
        version: env!("CARGO_PKG_VERSION").to_string(),
        created: std::time::UNIX_EPOCH
            .elapsed()
            .unwrap_or_default()
            .as_secs(),
        lead: group.node.settings().revision_lead.unwrap_or(0),
        protected: group.node.settings().access.enabled,
        range: range.unwrap_or_default(),
        ..Head::default()
    }
}

async fn copy_with(head: Head, store: Store, prefix: Payload) -> Result<Copy, ApiError> {
    // Such a store shows no keys, and its backup could replace the file that is being restored.
    if store.is_importing() {
        return Err(super::txn::rejected(StoreError::Importing));
    }
    let copy = background::run(move || {
        let access = prefix.is_empty().then(|| Settings::of(&store).access);
        Copy::new(store, prefix, head, users(access.unwrap_or_default()))
    });
    copy.await.map_err(|_| ApiError::stopping())
}

/// Users and roles as a backup has them: without the secret, with which its reader could forge tokens.
pub(super) fn users(mut access: Access) -> Vec<u8> {
    if access.users.is_empty() && access.roles.is_empty() {
        return Vec::new();
    }
    access.secret = Secret::default();
    serde_json::to_vec(&access).expect("all keys are texts")
}

/// What `write` writes, in pieces that are made no faster than the client reads them. `permit` is
/// kept until the end.
pub(super) fn stream(
    permit: impl Send + 'static,
    write: impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static,
) -> impl futures_util::Stream<Item = Result<Bytes, Infallible>> {
    let (give, pieces) = mpsc::channel(PIECES);
    let client = Client {
        give,
        runtime: Handle::current(),
        end: Instant::now() + DOWNLOAD_TIMEOUT,
    };
    background::run(move || {
        // If the client is gone or does not read, the body ends early, which a client can detect.
        let mut to = BufWriter::with_capacity(PIECE_BYTES, client);
        let _ = write(&mut to);
        drop((permit, to.into_parts()));
    });
    // One piece is held back, so a client that has the last one finds the permit free for its next backup.
    futures_util::stream::unfold((pieces, None), |(mut pieces, held)| async {
        let piece = match held {
            Some(piece) => piece,
            None => pieces.recv().await?,
        };
        let next = pieces.recv().await;
        Some((Ok(piece), (pieces, next)))
    })
}

/// The way to a client, for a thread that may block.
struct Client {
    give: mpsc::Sender<Bytes>,
    runtime: Handle,
    end: Instant,
}

impl Write for Client {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let length = bytes.len().min(PIECE_BYTES);
        let given = self.give.send(Bytes::copy_from_slice(&bytes[..length]));
        let end = self.end.min(Instant::now() + STALL_TIMEOUT);
        match self.runtime.block_on(timeout_at(end, given)) {
            Ok(Ok(())) => Ok(length),
            Ok(Err(_)) | Err(_) => Err(io::ErrorKind::BrokenPipe.into()),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::{FutureExt, StreamExt};
    use std::sync::Arc;

    #[tokio::test]
    async fn a_snapshot_waits_for_running_backups() {
        let running = PERMITS.acquire_many(BACKUPS as u32).await.unwrap();
        let mut queued = Box::pin(queued_permit());
        assert!(queued.as_mut().now_or_never().is_none());
        drop(running);
        assert!(queued.await.is_ok());
    }

    #[tokio::test]
    async fn a_client_that_has_its_whole_backup_finds_the_permit_free() {
        let permit = Arc::new(());
        let pieces = stream(Arc::clone(&permit), |to| {
            to.write_all(b"all")?;
            to.flush()?;
            // The thread has a low priority, so others may run now for long.
            std::thread::sleep(Duration::from_millis(50));
            Ok(())
        });
        let last = std::pin::pin!(pieces).next().await;
        assert_eq!(last, Some(Ok(Bytes::from("all"))));
        assert_eq!(Arc::strong_count(&permit), 1);
    }
}
