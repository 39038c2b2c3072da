//! The bodies of WAL records. See `record` for the file layout.

use crate::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_core::{ClusterId, Entry, HardState, Index, LogId, Suspicion};
use serde::{Deserialize, Serialize};

/// Identifies a WAL file's format and owner. It comes first in every format, so that another
/// version's file is not mistaken for corruption.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileIdentity {
    /// Version of the format.
    pub format: u16,
    /// The cluster.
    pub cluster: ClusterId,
    /// The node.
    pub node: NodeId,
}

/// The first record of a file. It lets replay start at any file, once the earlier files hold no
/// needed entries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileStart {
    /// The file's format and owner.
    #[serde(rename = "opening")]
    pub identity: FileIdentity,
    /// This file restarts the log after a repair or conversion, and supersedes all earlier files.
    pub replaces: bool,
    /// Each Raft group's term, vote and last index when the file was created.
    pub heads: Vec<GroupState>,
}

/// The replica of a group that a node hosts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replica {
    /// The replica ID. It is 0 in the default group, `main`, whose members are identified by node
    /// ID.
    pub id: ReplicaId,
    /// The replica was removed and its data deleted. Remembering that keeps the node from
    /// recreating the replica from an outdated range map, after which it could vote twice in one
    /// term.
    pub destroyed: bool,
}

/// The state of a group that must survive even if its entries are lost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupState {
    /// The group; `main` is 0.
    pub group: GroupId,
    /// The replica on this node.
    pub replica: Replica,
    /// The current term and vote.
    pub hard_state: HardState,
    /// The last index of its log.
    pub end: Index,
    /// The last entry of the most recently installed snapshot.
    pub installed: Option<LogId>,
    /// The entries that were lost to corruption and are not recovered yet.
    pub suspicion: Option<Suspicion>,
    /// The number of the last record that changed the group.
    pub record: u64,
}

/// Any record after a file's first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// A group's write, or part of one.
    Change {
        /// The group.
        group: GroupId,
        /// The log change.
        change: Change,
    },
    /// Creates or destroys a replica, or updates which entries it has lost to corruption. A log
    /// change takes effect atomically with it.
    Replica {
        /// The group.
        group: GroupId,
        /// The group's replica on this node from now on. A new replica starts with an empty log.
        replica: Replica,
        /// The entries that it has lost to corruption, if any.
        suspicion: Option<Suspicion>,
        /// The log change that follows.
        change: Change,
    },
    /// Entries rewritten from an earlier file, so that the file can be deleted.
    Copy {
        /// The group.
        group: GroupId,
        /// Consecutive entries.
        entries: Vec<Entry>,
    },
    /// Ends the records of one fsync. It repeats the groups' state in case earlier records are corrupted.
    Seal {
        /// The number of the first record that this seal covers.
        from: u64,
        /// The term, vote and last index of every group that the covered records have changed.
        heads: Vec<GroupState>,
    },
}

/// A change to one group's log. Replay applies the fields in order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// New term and vote.
    pub hard_state: Option<HardState>,
    /// Discard all entries and continue after this one, the last entry of a newly installed
    /// snapshot.
    pub after: Option<LogId>,
    /// Truncate the log at this index, inclusive.
    pub cut_from: Option<Index>,
    /// Append these entries.
    pub append: Vec<Entry>,
}
