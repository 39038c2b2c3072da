//! Snapshot transfer: turns the results of `node::snapshots` into inputs and messages.

use super::World;
use crate::checks::Check;
use crate::network::{Chunk, ChunkAck, Content, Place};
use crate::node::{ChunkOutcome, Sending, StreamStart};
use raftwerk_core::{Lane, NodeId, SnapshotMeta};
use raftwerk_node::Input;

impl World {
    /// Starts sending a snapshot at the core's request.
    pub(super) fn open_stream(&mut self, at: usize, to: NodeId, lane: Lane, meta: &SnapshotMeta) {
        let (now, model) = (self.now, self.setup.snapshots);
        match self.node_mut(at).open_stream(now, to, lane, meta, &model) {
            StreamStart::Chunk(chunk) => self.post(at, to.0, Content::Chunk(Box::new(chunk))),
            StreamStart::Corrupt => {}
            StreamStart::Missing => {
                let (node, last) = (self.nodes[at].id, meta.last);
                let detail = format!("S{node} is to send a snapshot up to {last} it does not have");
                self.checks.fail(Check::Node, detail);
            }
        }
    }

    /// Handles a chunk. Returns the event that caused it.
    pub(super) fn chunk_arrives(&mut self, at: usize, from: u64, chunk: &Chunk, cause: u64) -> u64 {
        let (now, setup) = (self.now, self.setup.clone());
        let ChunkOutcome { answer, staged } =
            self.node_mut(at).hear_chunk(now, from, chunk, &setup);
        if let Some(got) = answer {
            self.post(at, from, Content::ChunkAck(got));
        }
        if let Some((lane, meta)) = staged {
            self.give(at, cause, Input::Staged(lane, meta));
        }
        cause
    }

    /// Handles a chunk acknowledgement. Returns the event that caused it.
    pub(super) fn got_arrives(&mut self, at: usize, from: u64, got: &ChunkAck, cause: u64) -> u64 {
        let (now, model) = (self.now, self.setup.snapshots);
        if let Some(sending) = self.node_mut(at).on_chunk_ack(now, from, got, &model) {
            self.go_on(at, from, sending, cause);
        }
        cause
    }

    /// Resends unacknowledged chunks.
    pub(super) fn resend(&mut self, at: usize) -> u64 {
        let (now, model) = (self.now, self.setup.snapshots);
        while let Some((to, sending)) = self.node_mut(at).resend(now, &model) {
            self.go_on(at, to, sending, 0);
        }
        0
    }

    fn go_on(&mut self, at: usize, to: u64, sending: Sending, cause: u64) {
        match sending {
            Sending::Send(chunk) => self.post(at, to, Content::Chunk(Box::new(chunk))),
            Sending::End(lane, outcome) => {
                self.give(at, cause, Input::Streamed(NodeId(to), lane, outcome));
            }
        }
    }

    /// The node's own snapshot is on disk.
    pub(super) fn snapshot_taken(&mut self, at: usize) -> u64 {
        if let Some(meta) = self.node_mut(at).snapshot_taken() {
            self.give(at, 0, Input::SnapshotTaken(meta));
        }
        0
    }

    /// A received snapshot is staged on disk.
    pub(super) fn snapshot_synced(&mut self, at: usize) -> u64 {
        if let Some((from, got, lane, meta)) = self.node_mut(at).snapshot_synced() {
            self.post(at, from, Content::ChunkAck(got));
            self.give(at, 0, Input::Staged(lane, meta));
        }
        0
    }

    fn post(&mut self, at: usize, to: u64, content: Content) {
        let (from, to) = (Place::Node(self.nodes[at].id), Place::Node(to));
        self.transmit(from, to, content);
    }
}
