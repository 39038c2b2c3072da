//! What the records of a log say. `record` describes how they lie in a file.

use raftwerk_core::{ClusterId, Entry, HardState, Index, LogId, NodeId, Suspicion};
use serde::{Deserialize, Serialize};

/// Whose log a file is part of. It stays in front in every format, so that the log of another
/// version is told from damage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Opening {
    /// Version of the format.
    pub format: u16,
    /// The cluster.
    pub cluster: ClusterId,
    /// The node.
    pub node: NodeId,
}

/// The first record of a file. With it the log can be read from any file on, once the files before
/// that one hold no entry that is still needed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Start {
    /// Whose log it is.
    pub opening: Opening,
    /// This file begins the log anew, after a repair or a conversion. Earlier files do not count.
    pub replaces: bool,
    /// Where each group stood when the file was begun.
    pub heads: Vec<Head>,
}

/// Which replica of a group a node holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replica {
    /// Its id in the group; 0 in `main`, where it has the id of the node.
    pub id: u64,
    /// Only the id is left, so that an old map cannot bring the replica back without its votes.
    pub destroyed: bool,
}

/// What a node must know about a group even if it has lost the entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// The group; `main` is 0.
    pub group: u32,
    /// The replica on this node.
    pub replica: Replica,
    /// Term and vote.
    pub hard_state: HardState,
    /// The last index of its log.
    pub end: Index,
    /// The last entry of the snapshot that it has installed last.
    pub installed: Option<LogId>,
    /// What it has lost and not recovered yet.
    pub suspicion: Option<Suspicion>,
    /// The number of the last record that changed the group.
    pub record: u64,
}

/// Every record of a file but the first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// A write of a group, or a part of one.
    Change {
        /// The group.
        group: u32,
        /// What changes.
        change: Change,
    },
    /// A replica is made, is destroyed, loses entries or is trusted again, all at once with a change.
    Replica {
        /// The group.
        group: u32,
        /// If this is another replica than before, it begins with nothing.
        replica: Replica,
        /// What it has lost.
        suspicion: Option<Suspicion>,
        /// What changes then.
        change: Change,
    },
    /// Entries that are in an earlier file already, written again so that that file can be removed.
    Copy {
        /// The group.
        group: u32,
        /// Consecutive entries.
        entries: Vec<Entry>,
    },
    /// The last record of a batch. It stands in for earlier records if they are damaged.
    Seal {
        /// Every group that a record from this number on has changed is among the heads.
        from: u64,
        /// Where those groups stand.
        heads: Vec<Head>,
    },
}

/// A change of the log of one group, replayed field by field.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// New term and vote.
    pub hard_state: Option<HardState>,
    /// Remove every entry; the log goes on after this one, the last inside a snapshot that is in
    /// force from here on.
    pub after: Option<LogId>,
    /// Remove this position and all after it.
    pub cut_from: Option<Index>,
    /// Then append these.
    pub append: Vec<Entry>,
}
