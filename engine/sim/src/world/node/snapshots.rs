//! Snapshots at a host: taking, sending and receiving them (paper 7, thesis 5.1).
//!
//! A snapshot is sent in chunks, one at a time per stream. Each acknowledgement reports how many
//! bytes the receiver has, so a stream that restarts, after an interruption or from another sender,
//! resumes at that offset (pitfall S7). A complete snapshot is verified and staged on disk before
//! the core learns of it. A crash leaves a whole file or none. A partly received snapshot is
//! resumed, and discarded at the end if its hash is wrong. Sending is in `sending`.

mod sending;

use super::NodeMut;
use crate::base::queue::NEVER;
use crate::base::rng::Stream;
use crate::base::setup::{DiskModel, Setup, SnapshotModel};
use crate::hardware::disk::Disk;
use crate::hardware::network::{Chunk, ChunkAck};
use crate::hardware::snapshot::Snapshot;
use raftwerk_core::{Lane, SnapshotMeta};
use sending::Outgoing;
pub(crate) use sending::{StreamStart, StreamStep};
use std::sync::Arc;

/// The snapshots that a host is working on.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Snapshots {
    /// The snapshot being written, and its completion time.
    taking: Option<(Arc<Snapshot>, u64)>,
    outgoing: Vec<Outgoing>,
    incoming: Option<Incoming>,
    /// Complete and being synced.
    syncing: Option<Syncing>,
    /// The random stream for write and sync latencies.
    rng: Stream,
}

/// A partly received snapshot from a leader.
#[derive(Clone, Debug, Hash)]
struct Incoming {
    /// The sender's replication session. Sessions are ordered by term.
    lane: Lane,
    meta: SnapshotMeta,
    bytes: Vec<u8>,
}

/// A fully received snapshot whose fsync is in progress.
#[derive(Clone, Debug, Hash)]
struct Syncing {
    from: u64,
    lane: Lane,
    snapshot: Arc<Snapshot>,
    done_at: u64,
}

/// The result of receiving a chunk.
pub(crate) struct ChunkOutcome {
    pub ack: Option<ChunkAck>,
    /// Set if the snapshot was already complete on disk, so that the core is notified again. `Lane`
    /// is the sender's replication session.
    pub staged: Option<(Lane, SnapshotMeta)>,
}

/// A received snapshot whose fsync has completed.
pub(crate) struct SyncedSnapshot {
    pub sender: u64,
    /// The acknowledgement for the sender.
    pub ack: ChunkAck,
    /// The sender's replication session.
    pub lane: Lane,
    pub meta: SnapshotMeta,
}

impl Snapshots {
    pub fn new(rng: Stream) -> Snapshots {
        Snapshots {
            taking: None,
            outgoing: Vec::new(),
            incoming: None,
            syncing: None,
            rng,
        }
    }

    /// Simulates a crash. A file being written or synced survives completely or not at all. A
    /// partly received snapshot may leave a prefix, possibly with a torn end.
    pub fn crash(&mut self, disk: &mut Disk, model: &DiskModel, rng: &mut Stream) {
        // Up to three files are unfinished: the node's own snapshot (`taking`), a received snapshot
        // that awaits its fsync (`syncing`), and a partly received snapshot (`incoming`).
        let before_crash = std::mem::replace(self, Snapshots::new(self.rng));
        // A file survives if the crash keeps unsynced data, and then only half of the time.
        let mut survives = || rng.chance(model.keep_per_million) && rng.below(2) == 0;
        if let Some((snapshot, _)) = before_crash.taking.filter(|_| survives()) {
            disk.activate_snapshot(snapshot);
        }
        if let Some(syncing) = before_crash.syncing.filter(|_| survives()) {
            disk.stage(syncing.snapshot);
        }
        let incoming = before_crash.incoming.filter(|_| survives());
        self.incoming = incoming.map(|incoming| incoming.after_crash(model, rng));
    }

    /// The random number generator, so that it can be kept when the disk is wiped.
    pub fn rng(&self) -> Stream {
        self.rng
    }

    /// The local and the received snapshot that are complete but not yet durable.
    pub fn unsynced(&self) -> (Option<&Arc<Snapshot>>, Option<&Arc<Snapshot>>) {
        let local = self.taking.as_ref().map(|(snapshot, _)| snapshot);
        (
            local,
            self.syncing.as_ref().map(|syncing| &syncing.snapshot),
        )
    }

    /// When the write of the node's own snapshot completes.
    pub fn write_done_at(&self) -> u64 {
        self.taking.as_ref().map_or(NEVER, |(_, done_at)| *done_at)
    }

    /// When the fsync of a received snapshot completes.
    pub fn sync_done_at(&self) -> u64 {
        self.syncing
            .as_ref()
            .map_or(NEVER, |syncing| syncing.done_at)
    }

    /// When the next chunk resend is due.
    pub fn resend_at(&self) -> u64 {
        let resend_times = self.outgoing.iter().map(|outgoing| outgoing.resend_at);
        resend_times.min().unwrap_or(NEVER)
    }

    /// Stores a snapshot chunk and returns the total bytes received, or `None` if no response is
    /// due. A *lane* is a leader's replication session; those of newer terms compare greater.
    fn receive(&mut self, from: u64, chunk: &Chunk, now: u64, setup: &Setup) -> Option<u64> {
        let lane = chunk.lane;
        let meta = &chunk.meta;
        // If this snapshot has already arrived in full and is being synced, the chunk adds nothing.
        // Only remember its sender, which gets the acknowledgement when the fsync completes.
        let syncing = self.syncing.as_mut();
        if let Some(syncing) = syncing.filter(|syncing| syncing.snapshot.meta == *meta) {
            syncing.from = from;
            syncing.lane = syncing.lane.max(lane);
            return Some(meta.bytes);
        }
        // A late chunk from an older session must not disturb the transfer in progress.
        let is_newer_than_chunk = |incoming: &Incoming| incoming.lane > lane;
        if self.incoming.as_ref().is_some_and(is_newer_than_chunk) {
            return None;
        }
        // Resume a partial copy of the same snapshot, or start over.
        let is_same_snapshot = |incoming: &Incoming| incoming.meta == *meta;
        let mut incoming = self
            .incoming
            .take()
            .filter(is_same_snapshot)
            .unwrap_or(Incoming {
                lane,
                meta: meta.clone(),
                bytes: Vec::new(),
            });
        incoming.lane = lane;
        // Ignore a duplicate or out-of-order chunk. The acknowledgement tells the sender where to
        // resume.
        if chunk.offset == incoming.bytes.len() as u64 {
            incoming.bytes.extend_from_slice(&chunk.bytes);
        }
        let received_bytes = incoming.bytes.len() as u64;
        if received_bytes < meta.bytes {
            self.incoming = Some(incoming);
            return Some(received_bytes);
        }
        // Drop a snapshot with the wrong hash, without a response. When the sender resends its
        // chunk, the acknowledgement tells it to start over.
        let snapshot = Snapshot::verified(meta.clone(), &incoming.bytes)?;
        let latency = self.rng.within(setup.disk.sync_min, setup.disk.sync_max);
        self.syncing = Some(Syncing {
            from,
            lane,
            snapshot: Arc::new(snapshot),
            done_at: now + latency,
        });
        Some(received_bytes)
    }
}

impl Incoming {
    /// The part of the transfer that survives a crash: a random prefix, whose last byte may have a
    /// flipped bit.
    fn after_crash(mut self, model: &DiskModel, rng: &mut Stream) -> Incoming {
        let kept = rng.below(self.bytes.len() as u64 + 1) as usize;
        self.bytes.truncate(kept);
        if rng.chance(model.tear_per_million)
            && let Some(last) = self.bytes.last_mut()
        {
            *last ^= 1 << rng.below(8);
        }
        self
    }
}

impl NodeMut<'_> {
    /// Starts to write the store to disk.
    pub fn begin_snapshot(&mut self, now: u64, meta: SnapshotMeta, model: &SnapshotModel) {
        #[cfg(feature = "mutants")]
        let _mutant = self
            .host_mutant
            .map(crate::base::setup::HostMutant::activate);
        if let Some(store) = self.reborrow().store() {
            let snapshot = Arc::new(Snapshot::of(store, meta));
            let latency = self.snapshots.rng.within(model.take_min, model.take_max);
            self.snapshots.taking = Some((snapshot, now + latency));
        }
    }

    /// Completes the write of the node's own snapshot, and makes it the active one.
    pub fn snapshot_taken(&mut self) -> Option<SnapshotMeta> {
        let (snapshot, _) = self.snapshots.taking.take()?;
        let meta = snapshot.meta.clone();
        self.checks.on_snapshot(self.node.id, &snapshot);
        self.disk.activate_snapshot(snapshot);
        Some(meta)
    }

    /// Handles a snapshot chunk. A snapshot that is obsolete, or already *staged* (complete on disk
    /// but not installed), is acknowledged in full. The acknowledgement echoes the sender's
    /// replication session (`lane`).
    pub fn receive_chunk(
        &mut self,
        now: u64,
        from: u64,
        chunk: &Chunk,
        setup: &Setup,
    ) -> ChunkOutcome {
        let lane = chunk.lane;
        let meta = &chunk.meta;
        let commit = self.reborrow().raft().map(|raft| raft.view().commit());
        let complete_ack = ChunkAck {
            lane,
            last: meta.last,
            received_bytes: meta.bytes,
            staged: true,
        };
        if commit.is_some_and(|commit| meta.last.index <= commit) {
            // This node has already committed everything in the snapshot, so end the transfer.
            let ack = Some(complete_ack);
            let staged = None;
            return ChunkOutcome { ack, staged };
        }
        if self
            .disk
            .staged(meta)
            .is_some_and(|snapshot| snapshot.is_intact())
        {
            // An earlier transfer has already stored this snapshot, so tell the core again.
            let ack = Some(complete_ack);
            let staged = Some((lane, meta.clone()));
            return ChunkOutcome { ack, staged };
        }
        let received_bytes = self.snapshots.receive(from, chunk, now, setup);
        let ack = received_bytes.map(|received_bytes| ChunkAck {
            received_bytes,
            staged: false,
            ..complete_ack
        });
        ChunkOutcome { ack, staged: None }
    }

    /// Completes the fsync of a received snapshot.
    pub fn snapshot_synced(&mut self) -> Option<SyncedSnapshot> {
        let Syncing {
            from,
            lane,
            snapshot,
            ..
        } = self.snapshots.syncing.take()?;
        let meta = snapshot.meta.clone();
        self.checks.on_snapshot(self.node.id, &snapshot);
        self.disk.stage(snapshot);
        let ack = ChunkAck {
            lane,
            last: meta.last,
            received_bytes: meta.bytes,
            staged: true,
        };
        Some(SyncedSnapshot {
            sender: from,
            ack,
            lane,
            meta,
        })
    }
}
