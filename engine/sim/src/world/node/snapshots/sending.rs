//! Sends a snapshot in chunks, waiting for each acknowledgement.
//!
//! A snapshot file can be corrupt (pitfall D3), so the sender verifies its hash whenever a stream
//! starts. On a mismatch the node takes a new snapshot instead of sending it. If corruption occurs
//! mid-transfer, the receiver discards the bytes and restarts from offset 0, where the sender
//! verifies the hash again.

use crate::base::fault_counts::Class;
use crate::base::queue::NEVER;
use crate::base::setup::SnapshotModel;
use crate::hardware::network::{Chunk, ChunkAck};
use crate::hardware::snapshot::Snapshot;
use crate::world::node::{Node, NodeMut};
use raftwerk_core::trace::Role;
use raftwerk_core::{Lane, NodeId, SnapshotMeta, Streamed};
use raftwerk_node::ReplicaInput;
use std::sync::Arc;

/// A snapshot transfer to a peer.
#[derive(Clone, Debug, Hash)]
pub(super) struct Outgoing {
    to: u64,
    /// The leader's replication session with the peer. Acknowledgements must echo it.
    lane: Lane,
    snapshot: Arc<Snapshot>,
    /// The number of bytes that the peer has acknowledged.
    received_bytes: u64,
    /// The number of times the next chunk has been sent, and the time of its next resend.
    tries: u32,
    pub resend_at: u64,
}

/// What the sender does next.
pub(crate) enum StreamStep {
    /// Send the next chunk, or the last one again.
    Send(Chunk),
    /// The transfer in this replication session has ended, with this outcome.
    End(Lane, Streamed),
}

/// The result of starting a stream.
pub(crate) enum StreamStart {
    Chunk(Chunk),
    /// The snapshot is corrupt, so nothing is sent.
    Corrupt,
    /// There is no such snapshot.
    Missing,
}

impl Outgoing {
    /// Whether the next chunk may be sent. The sender verifies the snapshot's hash only when it
    /// sends the first chunk. Later corruption is left for the receiver to detect.
    fn may_send(&self) -> bool {
        self.received_bytes > 0 || self.snapshot.is_intact()
    }

    /// The chunk after the acknowledged bytes. Counts it as sent, and restarts the resend timer.
    fn start_chunk(&mut self, now: u64, model: &SnapshotModel) -> Chunk {
        self.tries += 1;
        self.resend_at = now + model.resend;
        let bytes = &self.snapshot.bytes;
        let from = bytes.len().min(self.received_bytes as usize);
        let to = bytes.len().min(from + model.chunk_bytes as usize);
        Chunk {
            lane: self.lane,
            meta: self.snapshot.meta.clone(),
            offset: from as u64,
            bytes: bytes[from..to].into(),
        }
    }
}

impl NodeMut<'_> {
    /// Starts sending the active snapshot to a peer, replacing any earlier transfer to it. `lane`
    /// is the leader's replication session with that peer.
    pub fn open_stream(
        &mut self,
        now: u64,
        to: NodeId,
        lane: Lane,
        meta: &SnapshotMeta,
        model: &SnapshotModel,
    ) -> StreamStart {
        let snapshot = self.disk.snapshot();
        let Some(snapshot) = snapshot.filter(|snapshot| snapshot.meta == *meta) else {
            return StreamStart::Missing;
        };
        let mut outgoing = Outgoing {
            to: to.0,
            lane,
            snapshot: snapshot.clone(),
            received_bytes: 0,
            tries: 0,
            resend_at: NEVER,
        };
        let start = if outgoing.may_send() {
            StreamStart::Chunk(outgoing.start_chunk(now, model))
        } else {
            // Send nothing, and tell the core that its snapshot is corrupt. The transfer stays
            // open, as if the peer did not respond, until the resend timer ends it.
            outgoing.resend_at = now + model.resend;
            self.input(now, ReplicaInput::SnapshotCorrupt);
            StreamStart::Corrupt
        };
        self.snapshots.outgoing.retain(|other| other.to != to.0);
        self.snapshots.outgoing.push(outgoing);
        start
    }

    /// The next chunk of the transfer `outgoing[index]`. If its snapshot is corrupt, ends the
    /// transfer instead, and tells the core, which then takes a new snapshot.
    fn next_chunk(&mut self, index: usize, now: u64, model: &SnapshotModel) -> StreamStep {
        let outgoing = &mut self.snapshots.outgoing;
        if outgoing[index].may_send() {
            return StreamStep::Send(outgoing[index].start_chunk(now, model));
        }
        let lane = outgoing.swap_remove(index).lane;
        self.injected.count(Class::CorruptSnapshotDetected);
        self.input(now, ReplicaInput::SnapshotCorrupt);
        StreamStep::End(lane, Streamed::Failed)
    }

    /// Handles a chunk acknowledgement. It must match a transfer's peer, replication session
    /// (`lane`) and snapshot.
    pub fn on_chunk_ack(
        &mut self,
        now: u64,
        from: u64,
        ack: &ChunkAck,
        model: &SnapshotModel,
    ) -> Option<StreamStep> {
        let outgoing = &mut self.snapshots.outgoing;
        let index = outgoing.iter().position(|stream| {
            stream.to == from && stream.lane == ack.lane && stream.snapshot.meta.last == ack.last
        })?;
        // The peer has the whole snapshot on disk.
        if ack.staged {
            let lane = outgoing.swap_remove(index).lane;
            return Some(StreamStep::End(lane, Streamed::Delivered));
        }
        let stream = &mut outgoing[index];
        // A duplicate acknowledgement.
        if ack.received_bytes == stream.received_bytes {
            return None;
        }
        // The count may also go down, if the peer has lost or discarded bytes.
        stream.received_bytes = ack.received_bytes;
        stream.tries = 0;
        Some(self.next_chunk(index, now, model))
    }

    /// Resends an unacknowledged chunk, or abandons the stream. Also returns the peer.
    pub fn resend(&mut self, now: u64, model: &SnapshotModel) -> Option<(u64, StreamStep)> {
        let outgoing = &mut self.snapshots.outgoing;
        let index = outgoing.iter().position(|stream| stream.resend_at <= now)?;
        let to = outgoing[index].to;
        if outgoing[index].tries > model.tries {
            let lane = outgoing.swap_remove(index).lane;
            return Some((to, StreamStep::End(lane, Streamed::Failed)));
        }
        Some((to, self.next_chunk(index, now, model)))
    }

    /// Ends the snapshot transfers that this node started in a term that it no longer leads.
    pub fn end_old_streams(&mut self) {
        if self.snapshots.outgoing.is_empty() {
            return;
        }
        let view = self.reborrow().raft().map(|raft| raft.view());
        let leader_view = view.filter(|view| view.role() == Role::Leader);
        let leader_term = leader_view.map(|view| view.term());
        let outgoing = &mut self.snapshots.outgoing;
        outgoing.retain(|stream| Some(stream.lane.term) == leader_term);
    }
}

impl Node {
    /// Corrupts a byte of the snapshot, including any copy being sent.
    pub fn corrupt_snapshot(&mut self) {
        self.disk.corrupt_snapshot();
        let corrupt = self.disk.snapshot().filter(|snapshot| snapshot.corrupt);
        for outgoing in &mut self.snapshots.outgoing {
            if let Some(corrupt) =
                corrupt.filter(|snapshot| snapshot.meta == outgoing.snapshot.meta)
            {
                outgoing.snapshot = corrupt.clone();
            }
        }
    }
}
