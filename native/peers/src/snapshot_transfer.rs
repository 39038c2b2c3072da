//! Sends snapshots to peers (InstallSnapshot; paper, section 7).
//!
//! Chunks share a connection with Raft messages, but are sent only when no message is queued, and
//! only enough to fill the link are in flight (`window`). Each transfer's task asks the peer how
//! much it already has, and sends the rest. It continues across reconnects until the peer has
//! everything, or stops making progress.
//!
//! The file is hashed as it is read. The last chunk is sent only if the hash is correct, so a peer
//! never receives all of a corrupt snapshot.

mod window;

use crate::Links;
use crate::groups::Groups;
use crate::limits::{SNAPSHOT_MAX_CHUNKS_IN_FLIGHT, SNAPSHOT_MAX_RESTARTS, SNAPSHOT_STALL_TIMEOUT};
use crate::tasks::Tasks;
use parking_lot::Mutex;
use raftwerk_channels::inbox::PriorityEvent;
use raftwerk_channels::settings::LocalSettings;
use raftwerk_core::{Lane, SnapshotMeta, Streamed};
use raftwerk_disk::limits::FILE_CHECK_INTERVAL;
use raftwerk_disk::wal::open_shared;
use raftwerk_wire::frame::{Chunk, ChunkAck};
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::snapshot::{
    MAX_HEADER_BYTES, SnapshotFileError, SnapshotHasher, SnapshotHeader,
};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::task::{JoinHandle, spawn_blocking};
use tracing::{Span, info, warn};
use window::{Progress, Window};

/// The capacity of a transfer's acknowledgment queue: one per chunk in flight, plus some after a
/// reconnect.
const ACK_QUEUE_LEN: usize = 2 * SNAPSHOT_MAX_CHUNKS_IN_FLIGHT;

/// The snapshots that this node is sending.
pub struct SnapshotTransfers {
    /// The running transfers, by group and node.
    transfers: Mutex<BTreeMap<(GroupId, NodeId), RunningTransfer>>,
    links: Arc<Links>,
    groups: Arc<Groups>,
    node: NodeId,
    /// Provides the diverged replicas, and range names for log messages.
    settings: Arc<LocalSettings>,
    tasks: Arc<Tasks>,
    span: Span,
}

/// A running transfer. Dropping it aborts the transfer without a report.
struct RunningTransfer {
    /// The leader's replication session with the peer.
    /// Acknowledgments of other sessions are ignored.
    lane: Lane,
    acks: Sender<ChunkAck>,
    total_bytes: u64,
    /// The acknowledged bytes, plus one for each later report of the peer's decoder.
    position: u64,
    task: JoinHandle<()>,
}

impl Drop for RunningTransfer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// A snapshot that is being sent, and its receiver.
#[derive(Clone)]
struct Transfer {
    group: GroupId,
    /// The receiver's ID in its group. In a range (shard), this is a replica ID, not a node ID.
    member: ReplicaId,
    /// The node that hosts that member.
    to: NodeId,
    /// The leader's replication session with that member.
    lane: Lane,
    meta: SnapshotMeta,
}

/// A snapshot file that is verified as it is read.
struct SnapshotFile {
    file: File,
    /// Where the serialized store (the state) starts, after the file's header.
    state_offset: u64,
    meta: SnapshotMeta,
    /// The hash of the state's first `hashed_bytes` bytes.
    hash: SnapshotHasher,
    hashed_bytes: u64,
}

/// Why a transfer failed.
#[derive(Debug, thiserror::Error)]
enum TransferError {
    #[error("its file no longer exists; a newer snapshot will be sent")]
    Missing,
    /// The local file failed verification, so the node needs a new snapshot.
    #[error("it cannot be read: {0}")]
    Corrupt(String),
    #[error("it reported an offset beyond the end of the snapshot")]
    InvalidOffset,
    #[error("it restarted the transfer too many times")]
    TooManyRestarts,
    #[error("it does not respond")]
    Stalled,
    #[error("this replica differs from the majority")]
    Diverged,
}

impl SnapshotTransfers {
    pub(crate) fn new(
        node: NodeId,
        links: Arc<Links>,
        groups: Arc<Groups>,
        settings: Arc<LocalSettings>,
        tasks: Arc<Tasks>,
    ) -> SnapshotTransfers {
        SnapshotTransfers {
            transfers: Mutex::default(),
            node,
            links,
            groups,
            settings,
            tasks,
            span: Span::current(),
        }
    }

    /// Starts sending a snapshot to a member of a Raft group, aborting any earlier transfer to it.
    /// The group's event loop receives the outcome.
    ///
    /// `lane` identifies the leader's replication session with that member. The file is at one of
    /// `paths`: its final path, or the temporary one that it has while it is being installed.
    pub fn start(
        self: &Arc<Self>,
        group: GroupId,
        member: ReplicaId,
        lane: Lane,
        meta: SnapshotMeta,
        paths: [PathBuf; 2],
    ) {
        let Some(runtime) = self.tasks.runtime() else {
            return;
        };
        let (acks, ack_receiver) = channel(ACK_QUEUE_LEN);
        let this = Arc::clone(self);
        let to = self.groups.node_of(group, member);
        let total_bytes = meta.bytes;
        let transfer = Transfer {
            group,
            member,
            to,
            lane,
            meta,
        };
        let task =
            runtime.spawn(async move { this.run_transfer(transfer, paths, ack_receiver).await });
        let running = RunningTransfer {
            lane,
            acks,
            total_bytes,
            position: 0,
            task,
        };
        let mut transfers = self.transfers.lock();
        // A leader may outlive any number of members.
        transfers.retain(|_, earlier| !earlier.task.is_finished());
        transfers.insert((group, to), running);
    }

    /// The group whose snapshot a node is receiving from this one, and how far the transfer is.
    pub fn position(&self, node: NodeId) -> Option<(GroupId, u64)> {
        let transfers = self.transfers.lock();
        transfers.iter().find_map(|(&(group, to), running)| {
            let is_active = running.position > 0 && !running.task.is_finished();
            (to == node && is_active).then_some((group, running.position))
        })
    }

    /// Aborts the transfers of a group that this node no longer leads.
    pub fn abort_group(&self, group: GroupId) {
        self.transfers
            .lock()
            .retain(|(transfer_group, _), _| *transfer_group != group);
    }

    pub(crate) fn abort_all(&self) {
        self.transfers.lock().clear();
    }

    /// Passes a peer's acknowledgment to its transfer, unless it belongs to another replication
    /// session (`lane`).
    pub(crate) fn on_ack(&self, from: NodeId, ack: ChunkAck) {
        if let Some(running) = self.transfers.lock().get_mut(&(ack.group, from))
            && running.lane == ack.lane
        {
            let is_decoding = running.position.min(ack.received_bytes) >= running.total_bytes;
            running.position = if is_decoding {
                running.position.saturating_add(1)
            } else {
                ack.received_bytes
            };
            // If the queue is full, drop it. Acknowledgments are cumulative.
            let _ = running.acks.try_send(ack);
        }
    }

    /// Runs one transfer: waits for other groups' transfers to the same node, sends the file,
    /// and reports the outcome.
    async fn run_transfer(
        self: Arc<Self>,
        transfer: Transfer,
        paths: [PathBuf; 2],
        ack_receiver: Receiver<ChunkAck>,
    ) {
        let to = transfer.to;
        let lane = transfer.lane;
        let last = transfer.meta.last;
        let group = transfer.group;
        let member = transfer.member;
        let meta = transfer.meta.clone();
        let range = self.settings.get().ranges.group(group).cloned();
        let range_suffix =
            range.map_or_else(String::new, |range| format!(" of range {}", range.name));
        let link = self.links.find(to);
        let _one_transfer_per_node = match &link {
            Some(link) => Some(link.snapshot_transfer_lock.lock().await),
            None => None,
        };
        let opened = spawn_blocking(move || SnapshotFile::open(&paths, &meta)).await;
        let opened = opened.unwrap_or_else(|error| Err(corrupt(error)));
        let result = match opened {
            Ok(source) => {
                info!(parent: &self.span, "sending node {to} the snapshot{range_suffix} up to {last}");
                self.send_missing(transfer, source, ack_receiver).await
            }
            Err(err) => Err(err),
        };
        let is_corrupt = matches!(result, Err(TransferError::Corrupt(_)));
        let outcome = match result {
            Ok(()) => Streamed::Delivered,
            Err(err) => {
                warn!(parent: &self.span, "failed to send node {to} the snapshot{range_suffix} up to \
                                           {last}: {err}");
                if matches!(err, TransferError::Missing) {
                    // The core retries at once, but only the next check replaces a deleted file.
                    tokio::time::sleep(FILE_CHECK_INTERVAL).await;
                }
                Streamed::Failed
            }
        };
        let report = PriorityEvent::Streamed {
            to: member,
            lane,
            outcome,
            corrupt: is_corrupt,
        };
        self.groups.report(group, report);
    }

    fn is_diverged(&self, group: GroupId) -> bool {
        self.groups
            .local_id(group, self.node)
            .is_some_and(|replica| self.settings.is_diverged(group, replica))
    }

    /// Sends the chunks that the peer lacks, retransmitting on timeout.
    async fn send_missing(
        &self,
        transfer: Transfer,
        source: SnapshotFile,
        mut ack_receiver: Receiver<ChunkAck>,
    ) -> Result<(), TransferError> {
        let total = transfer.meta.bytes;
        let source = Arc::new(Mutex::new(source));
        let mut window = Window::new();
        let mut restarts = 0;
        let mut last_progress = Instant::now();
        while last_progress.elapsed() <= SNAPSHOT_STALL_TIMEOUT {
            while let Some((offset, length)) = window.next_chunk(total) {
                let read_started = Instant::now();
                let chunk = SnapshotFile::read_chunk(&source, &transfer, offset, length).await?;
                // A resumed transfer first hashes all that the peer has, which is not a stall.
                last_progress += read_started.elapsed();
                if self.is_diverged(transfer.group) {
                    return Err(TransferError::Diverged);
                }
                window.on_sent(chunk.bytes.len(), Instant::now());
                self.links.send_bulk(transfer.to, chunk.encode());
            }
            let Some(ack) = next_ack(&mut ack_receiver, &transfer, window.ack_timeout()).await
            else {
                window.on_timeout();
                continue;
            };
            // The peer has stored and verified the whole snapshot.
            if ack.staged {
                return Ok(());
            }
            if ack.received_bytes > total {
                return Err(TransferError::InvalidOffset);
            }
            match window.on_ack(ack.received_bytes, total, Instant::now()) {
                Progress::Unchanged => continue,
                Progress::Forward => {}
                Progress::Back => restarts += 1,
            }
            if restarts > SNAPSHOT_MAX_RESTARTS {
                return Err(TransferError::TooManyRestarts);
            }
            last_progress = Instant::now();
        }
        Err(TransferError::Stalled)
    }
}

/// Waits for the next acknowledgment for this snapshot. Returns `None` on timeout.
async fn next_ack(
    ack_receiver: &mut Receiver<ChunkAck>,
    transfer: &Transfer,
    timeout: Duration,
) -> Option<ChunkAck> {
    let end = tokio::time::Instant::now() + timeout;
    loop {
        let ack = tokio::time::timeout_at(end, ack_receiver.recv())
            .await
            .ok()??;
        // A snapshot is identified by its last included entry.
        if ack.last == transfer.meta.last {
            return Some(ack);
        }
    }
}

fn corrupt(err: impl Display) -> TransferError {
    TransferError::Corrupt(err.to_string())
}

/// Opens the first of these files that exists.
fn open_first_existing(paths: &[PathBuf; 2]) -> io::Result<Option<File>> {
    for path in paths {
        match open_shared(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            opened => return opened.map(Some),
        }
    }
    Ok(None)
}

impl SnapshotFile {
    /// Opens the file and verifies its header.
    fn open(paths: &[PathBuf; 2], meta: &SnapshotMeta) -> Result<SnapshotFile, TransferError> {
        let mut file = open_first_existing(paths)
            .map_err(corrupt)?
            .ok_or(TransferError::Missing)?;
        let mut head = Vec::new();
        // The extra bytes cover the magic number, length and checksum that precede the header.
        let max_head_bytes = MAX_HEADER_BYTES as u64 + 64;
        file.by_ref()
            .take(max_head_bytes)
            .read_to_end(&mut head)
            .map_err(corrupt)?;
        let (found, state_offset) = SnapshotHeader::read(&head).map_err(corrupt)?;
        if found.meta != *meta {
            return Err(corrupt("its file contains another snapshot"));
        }
        Ok(SnapshotFile {
            file,
            state_offset: state_offset as u64,
            meta: found.meta,
            hash: SnapshotHasher::default(),
            hashed_bytes: 0,
        })
    }

    /// Reads up to `length` bytes at `offset` within the state.
    fn read(&self, offset: u64, length: usize) -> Result<Vec<u8>, TransferError> {
        let left = usize::try_from(self.meta.bytes - offset).unwrap_or(usize::MAX);
        let mut bytes = vec![0; length.min(left)];
        self.file
            .read_exact_at(&mut bytes, self.state_offset + offset)
            .map_err(corrupt)?;
        Ok(bytes)
    }

    /// Like [`Self::read`], but also hashes the state up to the end of those bytes. Fails instead of
    /// returning the end of a corrupt state.
    fn read_and_hash(&mut self, offset: u64, length: usize) -> Result<Vec<u8>, TransferError> {
        let bytes = self.read(offset, length)?;
        let end = offset + bytes.len() as u64;
        while self.hashed_bytes < end {
            let block_start = self.hashed_bytes;
            let block_end = self
                .meta
                .bytes
                .min(block_start + SnapshotHasher::BLOCK as u64);
            if offset <= block_start && block_end <= end {
                self.hash
                    .update(&bytes[(block_start - offset) as usize..(block_end - offset) as usize]);
            } else {
                // A resumed transfer skips bytes, and may start within a block.
                let block = self.read(block_start, SnapshotHasher::BLOCK)?;
                self.hash.update(&block);
            }
            self.hashed_bytes = block_end;
        }
        if end == self.meta.bytes && self.hash.finish() != self.meta.hash {
            return Err(corrupt(SnapshotFileError::BadHash));
        }
        Ok(bytes)
    }

    async fn read_chunk(
        source: &Arc<Mutex<SnapshotFile>>,
        transfer: &Transfer,
        offset: u64,
        length: usize,
    ) -> Result<Chunk, TransferError> {
        let source = Arc::clone(source);
        let read = spawn_blocking(move || source.lock().read_and_hash(offset, length)).await;
        let read = read.map_err(corrupt)?;
        Ok(Chunk {
            group: transfer.group,
            lane: transfer.lane,
            meta: transfer.meta.clone(),
            offset,
            bytes: read?,
        })
    }
}

#[cfg(test)]
pub(super) mod tests;
