//! `Display` and `Error` for the types that report a failure to the host.

use crate::invariants::Violation;
use crate::io::{Abort, Fence, Refusal};
use crate::membership::BadMembers;
use crate::types::{Index, LogId, Term};
use std::error::Error;
use std::fmt;

/// How a node's stored state contradicts itself. The host gets the message in `BootError::Log`.
#[derive(Clone, Copy, Debug)]
pub(crate) enum InvalidLog {
    /// The snapshot's last index or membership is impossible.
    InvalidSnapshot { last: LogId },
    /// The first entry does not follow the snapshot's last entry.
    GapAfterSnapshot { last: LogId, first: LogId },
    /// Two neighboring entries do not have consecutive indexes.
    Gap { prev: LogId, next: LogId },
    /// An entry has a lower term than the one before it.
    TermDecreases { prev: LogId, next: LogId },
    /// The log has a different entry at the snapshot's last index.
    SnapshotConflict { last: LogId, in_log: LogId },
    /// A retained entry contradicts the snapshot's membership.
    MembershipConflict { membership: LogId, entry: LogId },
    /// The last entry's term is above `currentTerm`.
    EntryNewerThanTerm { entry: LogId, term: Term },
    /// The corruption record names a term above `currentTerm`.
    CorruptionInFutureTerm { since: Term, term: Term },
    /// The corruption record's range is reversed or starts at index 0.
    InvalidCorruptRange { from: Index },
}

impl fmt::Display for InvalidLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            InvalidLog::InvalidSnapshot { last } => {
                write!(f, "the snapshot that ends at {last} is invalid")
            }
            InvalidLog::GapAfterSnapshot { last, first } => write!(
                f,
                "entries are missing: the snapshot ends at {last}, the log starts at {first}"
            ),
            InvalidLog::Gap { prev, next } => write!(f, "entry {next} does not follow {prev}"),
            InvalidLog::TermDecreases { prev, next } => {
                write!(f, "the term decreases from {prev} to {next}")
            }
            InvalidLog::SnapshotConflict { last, in_log } => {
                write!(f, "the snapshot ends at {last}, the log has {in_log} there")
            }
            InvalidLog::MembershipConflict { membership, entry } => write!(
                f,
                "the snapshot has the members of entry {membership}, which entry {entry} contradicts"
            ),
            InvalidLog::EntryNewerThanTerm { entry, term } => {
                write!(f, "entry {entry} is newer than the stored term {term}")
            }
            InvalidLog::CorruptionInFutureTerm { since, term } => write!(
                f,
                "corruption was recorded in term {since}, but the stored term is {term}"
            ),
            InvalidLog::InvalidCorruptRange { from } => {
                write!(
                    f,
                    "the recorded range of corrupt entries, starting at {from}, is invalid"
                )
            }
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Refusal::NotLeader {
                hint: Some(leader), ..
            } => return write!(f, "not the leader; try {leader}"),
            Refusal::NotLeader { hint: None, .. } => "not the leader, and no leader is known",
            Refusal::Overloaded => "too many pending requests; retry later",
            Refusal::TooLarge => "the command exceeds the size limit",
            Refusal::Transferring => "a leadership transfer is in progress",
            Refusal::ChangePending => "another membership change is in progress",
            Refusal::Fenced => "the node has halted and must be restarted",
            Refusal::UnknownMember => "the node is not a member",
            Refusal::Disabled => "this read path is disabled",
            Refusal::LeaderLost => "the leader changed during the read",
            Refusal::TimedOut => "the quorum read timed out",
            Refusal::NotVoter => "the transfer target is not a voter",
            Refusal::NoTarget => "no other voter is reachable",
            Refusal::NotReady => "the leader has not committed an entry in its term yet",
            Refusal::BadMembers(err) => return write!(f, "invalid membership: {err}"),
            Refusal::Suspect => "the transfer target is recovering from log corruption",
        })
    }
}

impl fmt::Display for BadMembers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            BadMembers::NoVoters => f.write_str("there are no voters"),
            BadMembers::TwoRoles(node) => write!(f, "{node} is both a voter and a learner"),
            BadMembers::Joint => f.write_str("`outgoing` and `demote_later` must be empty"),
        }
    }
}

impl fmt::Display for Abort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Abort::TimeLimit => f.write_str("the leadership transfer timed out"),
            Abort::TargetGone => f.write_str("the transfer target is no longer a voter"),
            Abort::LeadershipLost => f.write_str("leadership was lost"),
            Abort::NotCaughtUp(node) => write!(f, "{node} did not catch up with the leader"),
            Abort::TargetSuspect => f.write_str("the transfer target has a corrupt log"),
            Abort::CalledOff(node) => write!(f, "the promotion of {node} was canceled"),
        }
    }
}

impl fmt::Display for Fence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Fence::Storage => "a storage write failed",
            Fence::TwoLeaders => "two leaders were seen in one term",
            Fence::Overflow => "a term, index or sequence number overflowed",
            Fence::CommittedCut => "a leader tried to overwrite a committed entry",
            Fence::Forgot => "the node has lost its data and must rejoin under a new ID",
        })
    }
}

impl Error for InvalidLog {}
impl Error for Refusal {}
impl Error for BadMembers {}
impl Error for Abort {}
impl Error for Fence {}
impl Error for Violation {}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{NodeId, Term};

    #[test]
    fn errors_name_the_node() {
        let message = |err: Refusal| Box::<dyn Error>::from(err).to_string();
        let not_leader = Refusal::NotLeader {
            hint: Some(NodeId(2)),
            term: Term(1),
        };
        assert_eq!(message(not_leader), "not the leader; try S2");
        assert_eq!(
            message(Refusal::BadMembers(BadMembers::TwoRoles(NodeId(3)))),
            "invalid membership: S3 is both a voter and a learner"
        );
    }
}
