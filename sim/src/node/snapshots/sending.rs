//! Sends a snapshot in chunks, waiting for each acknowledgement.
//!
//! A snapshot file can be corrupt (pitfall D3), so the sender verifies its hash whenever a stream
//! starts. On a mismatch the node takes a new snapshot instead of sending it. If corruption occurs
//! mid-transfer, the receiver discards the bytes and restarts from offset 0, where the sender
//! verifies the hash again.

use crate::faults::Class;
use crate::network::{Chunk, ChunkAck};
use crate::node::{Node, NodeMut};
use crate::queue::NEVER;
use crate::setup::SnapshotModel;
use crate::snapshot::Snapshot;
use raftwerk_core::trace::Role;
use raftwerk_core::{Lane, NodeId, SnapshotMeta, Streamed};
use raftwerk_node::Input;
use std::sync::Arc;

/// A snapshot transfer to a peer.
#[derive(Clone, Debug, Hash)]
pub(super) struct Outgoing {
    to: u64,
    lane: Lane,
    snapshot: Arc<Snapshot>,
    /// The number of bytes that the peer has acknowledged.
    upto: u64,
    /// The number of times the next chunk has been sent, and the time of its next resend.
    tries: u32,
    pub again: u64,
}

/// What the sender does next.
pub(crate) enum Sending {
    /// Send the next chunk, or the last one again.
    Send(Chunk),
    /// The stream has ended.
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
    /// Whether the snapshot may be sent. The hash is verified only at offset 0.
    fn is_good(&self) -> bool {
        self.upto > 0 || self.snapshot.is_whole()
    }

    fn chunk(&mut self, now: u64, model: &SnapshotModel) -> Chunk {
        self.tries += 1;
        self.again = now + model.resend;
        let bytes = &self.snapshot.bytes;
        let from = bytes.len().min(self.upto as usize);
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
    /// Starts a stream.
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
            upto: 0,
            tries: 0,
            again: NEVER,
        };
        let opened = if outgoing.is_good() {
            StreamStart::Chunk(outgoing.chunk(now, model))
        } else {
            // To the core this looks like an unresponsive peer.
            outgoing.again = now + model.resend;
            self.input(now, Input::SnapshotDamaged);
            StreamStart::Corrupt
        };
        self.snapshots.outgoing.retain(|other| other.to != to.0);
        self.snapshots.outgoing.push(outgoing);
        opened
    }

    /// The next chunk of a stream, if its snapshot is intact; otherwise the stream ends, and
    /// another snapshot is taken.
    fn send_on(&mut self, place: usize, now: u64, model: &SnapshotModel) -> Sending {
        let outgoing = &mut self.snapshots.outgoing;
        if outgoing[place].is_good() {
            return Sending::Send(outgoing[place].chunk(now, model));
        }
        let lane = outgoing.swap_remove(place).lane;
        self.injected.once(Class::FoundSnapshot);
        self.input(now, Input::SnapshotDamaged);
        Sending::End(lane, Streamed::Failed)
    }

    /// Handles a chunk acknowledgement.
    pub fn on_chunk_ack(
        &mut self,
        now: u64,
        from: u64,
        got: &ChunkAck,
        model: &SnapshotModel,
    ) -> Option<Sending> {
        let outgoing = &mut self.snapshots.outgoing;
        let place = outgoing.iter().position(|one| {
            one.to == from && one.lane == got.lane && one.snapshot.meta.last == got.last
        })?;
        if got.staged {
            let lane = outgoing.swap_remove(place).lane;
            return Some(Sending::End(lane, Streamed::Delivered));
        }
        let stream = &mut outgoing[place];
        if got.upto == stream.upto {
            return None;
        }
        (stream.upto, stream.tries) = (got.upto, 0);
        Some(self.send_on(place, now, model))
    }

    /// Resends an unacknowledged chunk, or abandons the stream. Also returns the peer.
    pub fn resend(&mut self, now: u64, model: &SnapshotModel) -> Option<(u64, Sending)> {
        let outgoing = &mut self.snapshots.outgoing;
        let place = outgoing.iter().position(|one| one.again <= now)?;
        let to = outgoing[place].to;
        if outgoing[place].tries > model.tries {
            let lane = outgoing.swap_remove(place).lane;
            return Some((to, Sending::End(lane, Streamed::Failed)));
        }
        Some((to, self.send_on(place, now, model)))
    }

    /// Ends the streams of terms that this node no longer leads.
    pub fn end_old_streams(&mut self) {
        if self.snapshots.outgoing.is_empty() {
            return;
        }
        let view = self.view().raft().map(|raft| raft.view());
        let leads = view.filter(|view| view.role() == Role::Leader);
        let term = leads.map(|view| view.term());
        let outgoing = &mut self.snapshots.outgoing;
        outgoing.retain(|one| Some(one.lane.term) == term);
    }
}

impl Node {
    /// Corrupts a byte of the snapshot, including any copy being sent.
    pub fn corrupt_snapshot(&mut self) {
        self.disk.corrupt_snapshot();
        let corrupt = self.disk.snapshot().filter(|one| one.corrupt);
        for outgoing in &mut self.snapshots.outgoing {
            if let Some(corrupt) = corrupt.filter(|one| one.meta == outgoing.snapshot.meta) {
                outgoing.snapshot = corrupt.clone();
            }
        }
    }
}
