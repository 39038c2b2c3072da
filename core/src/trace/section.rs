//! Classifies trace events: the section of the paper or thesis behind each, and whether it is a
//! milestone.

use super::{
    CommitReason, ElectionReason, FallBack, FollowerReason, IgnoreReason, Kind, Pace, ReadProof,
    Role, Step, VoteRefusal,
};
use crate::io::ReadPath;

impl Kind {
    /// The rule behind it: section of the extended Raft paper ("P") or of the thesis ("T").
    #[must_use]
    pub fn section(&self) -> &'static str {
        match self {
            Kind::Booted { .. } => "P figure 2, T3.8",
            Kind::BecameFollower { reason, .. } => match reason {
                FollowerReason::QuorumSilent { .. } => "T6.2",
                FollowerReason::DiskStalled { .. } => "T6.2",
                FollowerReason::Removed => "T4.2.2",
                FollowerReason::Started
                | FollowerReason::LeaderSpoke { .. }
                | FollowerReason::VoteLost => "P5.2",
                FollowerReason::Voted { .. } => "T6.4.1, T9.6",
                FollowerReason::InstallsSnapshot => "P7",
                _ => "P5.1",
            },
            Kind::StartedElection {
                reason: ElectionReason::TimeoutNow,
                ..
            } => "T3.10",
            Kind::ElectionTimedOut { .. } | Kind::StartedElection { .. } => "P5.2",
            Kind::StartedPreVote { .. } => "T9.6",
            Kind::GrantedVote { pre: true, .. } | Kind::CountedVote { pre: true, .. } => "T9.6",
            Kind::GrantedVote { .. } => "P5.2, P5.4.1",
            Kind::CountedVote { .. } => "P5.2",
            Kind::RefusedVote { reason, .. } => match reason {
                VoteRefusal::LeaderAlive { .. } => "T4.2.3",
                VoteRefusal::LogBehind { .. } => "P5.4.1",
                VoteRefusal::OlderTerm { .. } => "P5.1",
                VoteRefusal::NoMembership => "T4.4",
                VoteRefusal::Silent { .. } => "T6.4.1",
                VoteRefusal::Suspect => "FAST 2018",
                _ => "P5.2",
            },
            Kind::BecameLeader { .. } | Kind::FoundLeader { .. } => "P5.2",
            Kind::AppendedNoop { .. } => "P8, T6.4",
            Kind::CommitWithheld { .. } => "P5.4.2",
            Kind::Committed { reason, .. } => match reason {
                CommitReason::Quorum { .. } => "P5.3, P5.4.2",
                CommitReason::Leader(_) => "P5.3",
                CommitReason::Snapshot(_) => "P7",
            },
            // Messages that wait for a disk write.
            Kind::HeldForDisk { .. } | Kind::Released { .. } | Kind::Persisted { .. } => {
                "T3.8, T10.2.1"
            }
            // Leader leases. "P" is a section of the paper, and "T" of the thesis.
            Kind::LeaseTaken { .. }
            | Kind::LeaseSurrendered { .. }
            | Kind::ElectionPutOff { .. }
            | Kind::ReadQueued {
                path: ReadPath::Lease,
                ..
            }
            | Kind::ReadFellBack {
                why: FallBack::NoLease,
                ..
            }
            | Kind::ReadConfirmed {
                proof: ReadProof::Lease { .. },
                ..
            } => "T6.4.1",
            // Quorum reads, in which a mark is a voter's last log index.
            Kind::AskedMarks { .. }
            | Kind::ToldMark { .. }
            | Kind::ReadFellBack { .. }
            | Kind::ReadQueued {
                path: ReadPath::Quorum,
                ..
            }
            | Kind::ReadConfirmed {
                proof: ReadProof::Marks { .. },
                ..
            } => "HotCloud 2017",
            Kind::ReadQueued { .. }
            | Kind::ReadConfirmed { .. }
            | Kind::ReadServed { .. }
            | Kind::ReadFailed { .. } => "T6.4",
            Kind::Decided { .. } => "T4.4",
            Kind::MembershipInForce { .. }
            | Kind::MembershipCommitted { .. }
            | Kind::ChangeStarted { .. } => "P6, T4.1",
            Kind::LearnerCaughtUp { .. } | Kind::ChangeAborted { .. } => "T4.2.1",
            Kind::AppendedMembership { step, .. } => match step {
                Step::Learners => "T4.2.1",
                Step::Direct => "T4.1",
                Step::Joint | Step::Leave => "P6, T4.3",
            },
            // Notifying a removed node.
            Kind::MetOutsider { .. } | Kind::Parted { .. } => "T4.2.3",
            Kind::TransferStarted { .. }
            | Kind::SentTimeoutNow { .. }
            | Kind::TransferAborted { .. } => "T3.10",
            // Recovery from log corruption follows a paper from the FAST 2018 conference.
            Kind::Ignored {
                reason: IgnoreReason::Suspect,
                ..
            }
            | Kind::FoundRot { .. }
            | Kind::ElectionForgone { .. }
            | Kind::Trusted { .. }
            | Kind::PeerSuspect { .. }
            | Kind::PeerTrusted { .. } => "FAST 2018",
            Kind::Ignored { .. } => "P5.1",
            Kind::Fenced { .. } => "T3.8",
            Kind::ChangedPace {
                pace: Pace::Snapshot,
                ..
            } => "P7",
            Kind::ChangedPace { .. } => "P5.3, T10.2.2",
            Kind::AppendedCommand { .. }
            | Kind::AcceptedAppend { .. }
            | Kind::RefusedAppend { .. }
            | Kind::CutLog { .. }
            | Kind::Backtracked { .. }
            | Kind::Matched { .. }
            | Kind::Applying { .. } => "P5.3",
            Kind::SnapshotTaken { .. } | Kind::SnapshotDue { .. } | Kind::Trimmed { .. } => {
                "P7, T5.1"
            }
            Kind::SnapshotIgnored { .. }
            | Kind::InstallingSnapshot { .. }
            | Kind::SnapshotInstalled { .. } => "P7",
            Kind::SnapshotSent { .. } | Kind::SnapshotUnsent { .. } => "P7, T5.1",
        }
    }

    /// Whether this is a milestone, at which a user who steps through a run should stop.
    #[must_use]
    pub fn is_landmark(&self) -> bool {
        match self {
            Kind::BecameFollower { was, .. } => *was != Role::Follower,
            Kind::ElectionTimedOut { .. }
            | Kind::StartedPreVote { .. }
            | Kind::StartedElection { .. }
            | Kind::LeaseTaken { .. }
            | Kind::LeaseSurrendered { .. }
            | Kind::ElectionPutOff { .. }
            | Kind::RefusedVote { .. }
            | Kind::BecameLeader { .. }
            | Kind::RefusedAppend { .. }
            | Kind::CutLog { .. }
            | Kind::Committed { .. }
            | Kind::CommitWithheld { .. }
            | Kind::MembershipInForce { .. }
            | Kind::TransferStarted { .. }
            | Kind::SentTimeoutNow { .. }
            | Kind::TransferAborted { .. }
            | Kind::Decided { .. }
            | Kind::ChangeStarted { .. }
            | Kind::LearnerCaughtUp { .. }
            | Kind::AppendedMembership { .. }
            | Kind::ChangeAborted { .. }
            | Kind::MembershipCommitted { .. }
            | Kind::ReadFailed { .. }
            | Kind::SnapshotTaken { .. }
            | Kind::Trimmed { .. }
            | Kind::SnapshotSent { .. }
            | Kind::SnapshotUnsent { .. }
            | Kind::InstallingSnapshot { .. }
            | Kind::SnapshotInstalled { .. }

            // `FoundRot` to `PeerTrusted` are the steps of recovery from log corruption.
            | Kind::FoundRot { .. }
            | Kind::ElectionForgone { .. }
            | Kind::Trusted { .. }
            | Kind::PeerSuspect { .. }
            | Kind::PeerTrusted { .. }
            | Kind::GrantedVote { .. }
            | Kind::Fenced { .. } => true,
            Kind::AcceptedAppend { new, .. } => *new > 0,
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::Span;
    use crate::types::{Index, LogId, NodeId, Term};

    fn refused(reason: VoteRefusal) -> Kind {
        Kind::RefusedVote {
            to: NodeId(2),
            pre: false,
            proposed: Term(2),
            reason,
        }
    }

    fn follows(was: Role, reason: FollowerReason) -> Kind {
        Kind::BecameFollower { was, reason }
    }

    /// One kind of event cites different sections if different rules can cause it. "P" is the
    /// paper, and "T" the thesis.
    #[test]
    fn section_depends_on_the_reason() {
        let span = Span(1);
        let id = LogId::new(1, 1);
        let leader = NodeId(1);
        let reason = crate::trace::Silence::Voted;
        let refusals = [
            (
                VoteRefusal::LeaderAlive {
                    leader,
                    heard: span,
                },
                "T4.2.3",
            ),
            (
                VoteRefusal::LogBehind {
                    theirs: id,
                    mine: id,
                },
                "P5.4.1",
            ),
            (VoteRefusal::NoMembership, "T4.4"),
            (
                VoteRefusal::Silent {
                    why: reason,
                    left: span,
                },
                "T6.4.1",
            ),
            (VoteRefusal::Suspect, "FAST 2018"),
            (VoteRefusal::VotedFor(leader), "P5.2"),
        ];
        for (reason, section) in refusals {
            assert_eq!(refused(reason).section(), section);
        }
        let reasons = [
            (FollowerReason::QuorumSilent { heard: 1, need: 2 }, "T6.2"),
            (FollowerReason::DiskStalled { waited: span }, "T6.2"),
            (FollowerReason::Removed, "T4.2.2"),
            (FollowerReason::VoteLost, "P5.2"),
            (FollowerReason::Voted { to: leader }, "T6.4.1, T9.6"),
            (FollowerReason::InstallsSnapshot, "P7"),
            (FollowerReason::LeaderSpoke { leader }, "P5.2"),
        ];
        for (reason, section) in reasons {
            assert_eq!(follows(Role::Leader, reason).section(), section);
        }
    }

    /// `is_landmark` selects the events at which a user who steps through a run should stop.
    #[test]
    fn only_significant_events_are_landmarks() {
        let lost = FollowerReason::VoteLost;
        assert!(follows(Role::Candidate, lost).is_landmark());
        assert!(!follows(Role::Follower, lost).is_landmark());
        assert!(refused(VoteRefusal::Suspect).is_landmark());
        let from = Index(1);
        let to = Index(2);
        assert!(!Kind::Applying { from, to }.is_landmark());
        let accepted = |new| Kind::AcceptedAppend {
            leader: NodeId(1),
            prev: LogId::ORIGIN,
            last: Index(1),
            new,
        };
        assert!(accepted(1).is_landmark() && !accepted(0).is_landmark());
    }
}
