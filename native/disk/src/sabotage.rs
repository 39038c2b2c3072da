//! Rules that the files can be made to break, to prove that the simulator's checks notice.

/// A broken rule. `lab/SABOTAGE.md` says which check notices each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// A batch is reported as on disk without a sync.
    NoSync,
    /// The name of a new file of the log is not synced.
    NoDirectorySync,
    /// An old file is removed although a group that has written nothing since still needs it.
    TrimsPastQuietGroup,
    /// A vote is forgotten when the file with the last record of its group is removed.
    TrimLosesVote,
    /// What a range has applied is not recorded.
    RangesUnrecorded,
    /// A destroyed replica still needs the files that have its entries.
    DestroyedKeepsFiles,
    /// It is forgotten that a replica was destroyed when the file with that record is removed.
    TrimLosesMark,
    /// The entries of a quiet group are copied forward although the disk has no room for them.
    CopiesWithoutRoom,
}
