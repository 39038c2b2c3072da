//! What a replica needs to know from its driver, and what the driver may observe.

use crate::retention::{CompactionCause, Retention};

use crate::watches::OpenWatches;
use raftwerk_core::{Members, NodeId, Payload, Raft, Ticket};
use raftwerk_kv::{Answer, DecodedEntry, Store};
use std::ops::DerefMut;
use std::sync::Arc;

/// How a replica starts and behaves. The default does everything at once and by itself, which is
/// easiest to follow in a lesson.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    /// The node that holds this replica. In a range, it differs from the id of the replica.
    pub node: u64,
    /// Its group: 0 for `main`, or that of a range.
    pub group: u32,
    /// It takes part in its range only while its node's map is confirmed: see
    /// `Replica::confirm_map`.
    pub needs_confirmed_map: bool,
    /// Tickets continue after this one, so that a trace can tell those of two lives apart.
    pub last_ticket: u64,
    /// The store is behind what it held before the last restart.
    pub starting: bool,
    /// Writes wait briefly at the leader in order to share a round.
    pub batch_writes: bool,
    /// The members take their snapshots one after another, not as soon as they are due.
    pub stagger_snapshots: bool,
    /// A read that outlives the leader's lease is proven again, not refused.
    pub repeat_expired_reads: bool,
    /// The driver forwards writes to the leader, so only the leader's disk has to have space.
    pub forwarding: bool,
    /// How much history the leader keeps; `None`: it never compacts.
    pub retention: Option<Retention>,
}

impl Options {
    /// How the server runs its replicas.
    #[must_use]
    pub fn server() -> Options {
        Options {
            batch_writes: true,
            stagger_snapshots: true,
            repeat_expired_reads: true,
            forwarding: true,
            retention: Some(Retention::default()),
            ..Options::default()
        }
    }
}

/// What the core has accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Accepted {
    /// A write of a caller, which is now the last entry of the log.
    Write,
    /// The leader's own entry about leases, which is now the last entry of the log.
    Leases,
    /// The leader's own compaction, which is now the last entry of the log.
    Compaction(CompactionCause),
    /// A read.
    Read,
    /// A transfer of leadership.
    Transfer,
    /// A change of the members.
    Change,
}

/// The node around a replica. No method may block. The defaults describe a cluster of one group
/// whose nodes all run this version.
///
/// The replica updates its group's watches, but the host owns them because it shares them with
/// their readers.
pub trait Host {
    /// What the host needs to wake the reader of a watch.
    type Reader: Clone;

    /// Whether the disk is so full that it must take no more writes of clients.
    fn is_disk_full(&self) -> bool;

    /// Whether a connection to this member is known to be open.
    fn is_connected(&self, _member: NodeId) -> bool {
        false
    }

    /// Whether a member ever had this id.
    fn is_used(&self, _id: u64) -> bool {
        false
    }

    /// Whether this node runs a version that cannot read the log.
    fn is_too_old(&self, _node: NodeId) -> bool {
        false
    }

    /// At the leader: encodes a command so that all members understand it.
    ///
    /// # Errors
    /// That is not possible: names the oldest member.
    fn in_common_form(
        &mut self,
        command: Payload,
        _members: &Members,
        _store: &Store,
    ) -> Result<Payload, u64> {
        Ok(command)
    }

    /// The core has accepted a request under this ticket.
    fn accepted(&mut self, _raft: &Raft, _ticket: Ticket, _what: Accepted) {}

    /// The open watches.
    fn watches(&mut self) -> Option<impl DerefMut<Target = OpenWatches<Self::Reader>>> {
        None::<&mut OpenWatches<Self::Reader>>
    }

    /// A watch has something new to read.
    fn wake(&mut self, _reader: Self::Reader) {}

    /// Frees copies of the store from before a compaction, which may take long.
    fn free(&mut self, _stores: Vec<Arc<Store>>) {}

    /// Whether this command can be executed at once. The host may put it off, or begin to execute it on a
    /// clone of the store ([`crate::turn`]). The replica stops before the command, and asks again when it next
    /// applies.
    fn can_execute(
        &mut self,
        _store: &Store,
        _index: u64,
        _command: &Payload,
        _entry: &DecodedEntry,
    ) -> bool {
        true
    }

    /// Executes a command, or replaces the store by the clone that has executed it.
    fn execute(&mut self, store: &mut Store, index: u64, entry: DecodedEntry) -> Answer {
        store.apply_decoded(index, 0, entry)
    }

    /// The store has executed a command.
    fn applied(&mut self, _store: &Store, _command: &[u8], _answer: &Answer) {}
}
