//! Snapshot transfer: turns the results of `node::snapshots` into inputs and messages.

use super::World;
use crate::checks::Check;
use crate::network::{Chunk, ChunkAck, Content, Endpoint};
use crate::node::{ChunkOutcome, Sending, StreamStart};
use raftwerk_core::{Lane, NodeId, SnapshotMeta};
use raftwerk_node::Input;

impl World {
    /// Starts sending a snapshot at the core's request.
    pub(super) fn open_stream(
        &mut self,
        node_index: usize,
        to: NodeId,
        lane: Lane,
        meta: &SnapshotMeta,
    ) {
        let now = self.now;
        let model = self.setup.snapshots;
        match self
            .node_mut(node_index)
            .open_stream(now, to, lane, meta, &model)
        {
            StreamStart::Chunk(chunk) => {
                self.send_to_peer(node_index, to.0, Content::Chunk(Box::new(chunk)))
            }
            StreamStart::Corrupt => {}
            StreamStart::Missing => {
                let node = self.nodes[node_index].id;
                let last = meta.last;
                let detail = format!("S{node} is to send a snapshot up to {last} it does not have");
                self.checks.fail(Check::Node, detail);
            }
        }
    }

    /// Handles a chunk. Returns the event that caused it.
    pub(super) fn on_chunk(
        &mut self,
        node_index: usize,
        from: u64,
        chunk: &Chunk,
        cause: u64,
    ) -> u64 {
        let now = self.now;
        let setup = self.setup.clone();
        let ChunkOutcome { ack, staged } = self
            .node_mut(node_index)
            .receive_chunk(now, from, chunk, &setup);
        if let Some(ack) = ack {
            self.send_to_peer(node_index, from, Content::ChunkAck(ack));
        }
        if let Some((lane, meta)) = staged {
            self.handle_input(node_index, cause, Input::Staged(lane, meta));
        }
        cause
    }

    /// Handles a chunk acknowledgement. Returns the event that caused it.
    pub(super) fn on_chunk_ack(
        &mut self,
        node_index: usize,
        from: u64,
        ack: &ChunkAck,
        cause: u64,
    ) -> u64 {
        let now = self.now;
        let model = self.setup.snapshots;
        if let Some(sending) = self
            .node_mut(node_index)
            .on_chunk_ack(now, from, ack, &model)
        {
            self.continue_stream(node_index, from, sending, cause);
        }
        cause
    }

    /// Resends unacknowledged chunks.
    pub(super) fn resend(&mut self, node_index: usize) -> u64 {
        let now = self.now;
        let model = self.setup.snapshots;
        while let Some((to, sending)) = self.node_mut(node_index).resend(now, &model) {
            self.continue_stream(node_index, to, sending, 0);
        }
        0
    }

    fn continue_stream(&mut self, node_index: usize, to: u64, sending: Sending, cause: u64) {
        match sending {
            Sending::Send(chunk) => {
                self.send_to_peer(node_index, to, Content::Chunk(Box::new(chunk)))
            }
            Sending::End(lane, outcome) => {
                self.handle_input(
                    node_index,
                    cause,
                    Input::Streamed(NodeId(to), lane, outcome),
                );
            }
        }
    }

    /// The node's own snapshot is on disk.
    pub(super) fn snapshot_taken(&mut self, node_index: usize) -> u64 {
        if let Some(meta) = self.node_mut(node_index).snapshot_taken() {
            self.handle_input(node_index, 0, Input::SnapshotTaken(meta));
        }
        0
    }

    /// A received snapshot is staged on disk.
    pub(super) fn snapshot_synced(&mut self, node_index: usize) -> u64 {
        if let Some((from, ack, lane, meta)) = self.node_mut(node_index).snapshot_synced() {
            self.send_to_peer(node_index, from, Content::ChunkAck(ack));
            self.handle_input(node_index, 0, Input::Staged(lane, meta));
        }
        0
    }

    fn send_to_peer(&mut self, node_index: usize, to: u64, content: Content) {
        let from = Endpoint::Node(self.nodes[node_index].id);
        let to = Endpoint::Node(to);
        self.transmit(from, to, content);
    }
}
