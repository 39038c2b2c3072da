//! The interface between a replica and its driver.

use crate::retention::{CompactionCause, Retention};
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};

use crate::watches::OpenWatches;
use raftwerk_core::{Payload, Raft, Ticket};
use raftwerk_kv::{CommandResult, DecodedEntry, Store};
use std::ops::DerefMut;
use std::sync::Arc;

/// Replica options. The default disables batching, staggering and forwarding, which is easiest to
/// follow in a lesson.
#[derive(Clone, Copy, Debug, Default)]
pub struct ReplicaOptions {
    /// The ID of the hosting node. In a range, it differs from the replica ID.
    pub node: NodeId,
    /// The group number. 0 is `main`.
    pub group: GroupId,
    /// The replica serves only while `main` has recently confirmed its node's range map: see
    /// `Replica::confirm_map`.
    pub needs_confirmed_map: bool,
    /// The core numbers its requests with tickets. They start after this number, so that they stay
    /// unique across restarts in a trace.
    pub last_ticket: u64,
    /// The store has not caught up with its state before the restart.
    pub starting: bool,
    /// The leader's writes are batched into replication rounds. `main` has a batch of its own, and
    /// the ranges on a node share one.
    pub batch_writes: bool,
    /// Members take turns to snapshot, instead of all at once.
    pub stagger_snapshots: bool,
    /// A read that outlives the leader lease is confirmed again instead of rejected.
    pub repeat_expired_reads: bool,
    /// The driver forwards writes to the leader, so only the leader's disk needs space.
    pub forwarding: bool,
    /// The leader raises an older store to the current request format, with its next write.
    pub raises_format: bool,
    /// A sole voter campaigns as soon as its former peers have had time to reach it, and not at all
    /// if one shows a newer log.
    pub guards_sole_voter: bool,
    /// The history retention policy. `None` disables automatic compaction.
    pub retention: Option<Retention>,
}

impl ReplicaOptions {
    /// The options that the server uses.
    #[must_use]
    pub fn server() -> ReplicaOptions {
        ReplicaOptions {
            batch_writes: true,
            stagger_snapshots: true,
            repeat_expired_reads: true,
            forwarding: true,
            raises_format: true,
            guards_sole_voter: true,
            retention: Some(Retention::default()),
            ..ReplicaOptions::default()
        }
    }
}

/// The kind of request that the core has accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Accepted {
    /// A client's write, which is now the last log entry.
    Write,
    /// The leader's lease expiry or checkpoint, which is now the last log entry.
    Leases,
    /// The leader's own compaction, which is now the last entry of the log.
    Compaction(CompactionCause),
    /// A read.
    Read,
    /// A leadership transfer.
    Transfer,
    /// A membership change.
    Change,
}

/// The node around a replica. No method may block. The defaults describe a cluster of one group.
///
/// The replica updates its group's watches, but the host owns them because it shares them with
/// their readers.
pub trait Host {
    /// What the host needs to wake the reader of a watch.
    type Reader: Clone;

    /// Whether the disk is too full for client writes.
    fn is_disk_full(&self) -> bool;

    /// Whether a connection to this member is known to be open.
    fn is_connected(&self, _member: ReplicaId) -> bool {
        false
    }

    /// Whether a member ever had this ID.
    fn is_used(&self, _id: NodeId) -> bool {
        false
    }

    /// Called when the core accepts a request.
    fn accepted(&mut self, _raft: &Raft, _ticket: Ticket, _kind: Accepted) {}

    /// The open watches.
    fn watches(&mut self) -> Option<impl DerefMut<Target = OpenWatches<Self::Reader>>> {
        None::<&mut OpenWatches<Self::Reader>>
    }

    /// Wakes a watch reader that has new events.
    fn wake(&mut self, _reader: Self::Reader) {}

    /// Drops old copies of the store, which may be slow.
    fn free(&mut self, _stores: Vec<Arc<Store>>) {}

    /// Whether this command can execute now. If not, the replica stops before the command, and asks
    /// again the next time that it applies entries. The host uses this to limit the work per loop
    /// iteration, and to run a large command on another thread ([`crate::apply_budget`]).
    fn can_execute(
        &mut self,
        _store: &Store,
        _index: u64,
        _command: &Payload,
        _entry: &DecodedEntry,
    ) -> bool {
        true
    }

    /// The replica has stopped before an entry, because it has done enough work for one loop
    /// iteration. The host must apply entries again without waiting for input.
    fn defer_applying(&mut self) {}

    /// Executes a command, or swaps in the clone that has executed it.
    fn execute(&mut self, store: &mut Store, index: u64, entry: DecodedEntry) -> CommandResult {
        // Raft's log entries have no timestamp.
        let timestamp = 0;
        store.apply_decoded(index, timestamp, entry)
    }

    /// Called after the store has executed a command.
    fn applied(&mut self, _store: &Store, _command: &[u8], _result: &CommandResult) {}
}
