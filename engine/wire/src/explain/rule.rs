//! Maps each event to the catalog message for its rule.

use super::corruption;
use crate::text::t;
use raftwerk_core::Fence;
use raftwerk_core::trace::{
    CommitReason, FollowerReason, Held, IgnoreReason, Kind, Pace, Step, VoteRefusal,
};

/// The Raft rule behind an event, as a complete sentence. `t!` looks it up in the message catalog.
pub(super) fn rule(kind: &Kind) -> &'static str {
    match kind {
        Kind::Booted { .. } => {
            t!("rule.persistent_state")
        }
        Kind::BecameFollower { reason, .. } => became_follower(*reason),
        Kind::ElectionTimedOut { .. } => {
            t!("rule.timeout")
        }
        Kind::StartedPreVote { .. } => {
            t!("rule.pre_vote")
        }
        Kind::StartedElection { .. } => {
            t!("rule.election")
        }
        Kind::GrantedVote { pre: true, .. } => {
            t!("rule.pre_vote_granted")
        }
        Kind::GrantedVote { .. } => {
            t!("rule.vote")
        }
        Kind::RefusedVote { reason, .. } => refused_vote(*reason),
        Kind::CountedVote { .. } => t!("rule.majority"),
        Kind::BecameLeader { .. } => {
            t!("rule.elected")
        }
        Kind::AppendedNoop { .. } => {
            t!("rule.noop")
        }
        Kind::AppendedCommand { .. } => {
            t!("rule.append")
        }
        Kind::FoundLeader { .. } => t!("rule.found_leader"),
        Kind::AcceptedAppend { .. } => {
            t!("rule.consistency_check")
        }
        Kind::RefusedAppend { .. } => {
            t!("rule.mismatch")
        }

        // A follower truncates conflicting entries.
        Kind::CutLog { .. } => {
            t!("rule.truncate")
        }
        Kind::Backtracked { .. } => {
            t!("rule.backtrack")
        }
        Kind::ChangedPace { pace, .. } => pace_rule(*pace),
        Kind::Matched { .. } => {
            t!("rule.match_index")
        }
        Kind::Committed { reason, .. } => match reason {
            CommitReason::Quorum { .. } => {
                t!("rule.commit")
            }
            CommitReason::Leader(_) => {
                t!("rule.leader_commit")
            }
            CommitReason::Snapshot(_) => t!("rule.snapshot_committed"),
        },
        Kind::CommitWithheld { .. } => {
            t!("rule.old_term")
        }

        // A vote or acknowledgement waits for its write, and is sent (released) afterward.
        Kind::HeldForDisk { what } => held(*what),
        Kind::Released { .. } | Kind::Persisted { .. } => {
            t!("rule.persist_first")
        }
        Kind::Applying { .. } => t!("rule.apply"),
        // Reads and leader leases.
        Kind::ReadQueued { .. }
        | Kind::ElectionPutOff { .. }
        | Kind::LeaseTaken { .. }
        | Kind::LeaseSurrendered { .. }
        | Kind::AskedMarks { .. }
        | Kind::ToldMark { .. }
        | Kind::ReadFellBack { .. }
        | Kind::ReadConfirmed { .. }
        | Kind::ReadServed { .. }
        | Kind::ReadFailed { .. } => super::reads::rule(kind),
        Kind::MembershipInForce { .. } => {
            t!("rule.latest_configuration")
        }
        Kind::TransferStarted { .. } => {
            t!("rule.transfer")
        }
        Kind::SentTimeoutNow { .. } => {
            t!("rule.timeout_now")
        }
        Kind::TransferAborted { .. } => {
            t!("rule.transfer_timeout")
        }

        // An autopilot decision.
        Kind::Decided { decision } => super::members::rule(decision.reason),
        Kind::ChangeStarted { .. } => {
            t!("rule.one_change")
        }
        Kind::LearnerCaughtUp { .. } => {
            t!("rule.catch_up")
        }
        Kind::AppendedMembership { step, .. } => step_rule(*step),
        Kind::ChangeAborted { .. } => {
            t!("rule.catch_up_failed")
        }
        Kind::MembershipCommitted { .. } => {
            t!("rule.configuration_committed")
        }

        // The leader starts or stops notifying a removed node.
        Kind::MetOutsider { .. } | Kind::Parted { .. } => {
            t!("rule.removal")
        }

        // Log corruption and recovery.
        Kind::FoundRot { .. }
        | Kind::ElectionForgone { .. }
        | Kind::Trusted { .. }
        | Kind::PeerSuspect { .. }
        | Kind::PeerTrusted { .. } => corruption::rule(kind),
        Kind::Ignored { reason, .. } => ignored(*reason),
        Kind::Fenced { why } => fenced(*why),
        Kind::SnapshotTaken { .. } => {
            t!("rule.snapshot")
        }
        Kind::SnapshotIgnored { .. } => t!("rule.snapshot_ignored"),
        Kind::Trimmed { .. } => {
            t!("rule.compaction")
        }
        Kind::SnapshotDue { .. } => t!("rule.snapshot_due"),
        Kind::SnapshotSent { .. } => {
            t!("rule.install_snapshot")
        }
        Kind::SnapshotUnsent { .. } => {
            t!("rule.snapshot_retry")
        }
        Kind::InstallingSnapshot { .. } => {
            t!("rule.snapshot_replaces")
        }
        Kind::SnapshotInstalled { .. } => {
            t!("rule.snapshot_load")
        }
    }
}

/// The rule behind each reason to become a follower.
fn became_follower(reason: FollowerReason) -> &'static str {
    match reason {
        FollowerReason::Started => t!("rule.start"),
        FollowerReason::HigherTerm { .. } => t!("rule.higher_term"),
        FollowerReason::LeaderSpoke { .. } => {
            t!("rule.yield")
        }
        FollowerReason::Voted { .. } => t!("rule.voted"),
        FollowerReason::VoteLost => {
            t!("rule.election_lost")
        }
        FollowerReason::QuorumSilent { .. } => {
            t!("rule.check_quorum")
        }
        FollowerReason::DiskStalled { .. } => {
            t!("rule.disk_stalled")
        }
        FollowerReason::Removed => t!("rule.leader_removed"),
        FollowerReason::InstallsSnapshot => {
            t!("rule.snapshot_ends_campaign")
        }
    }
}

/// The rule for one step of a membership change.
fn step_rule(step: Step) -> &'static str {
    match step {
        Step::Learners => t!("rule.learners"),
        Step::Direct => {
            t!("rule.single_change")
        }
        Step::Joint => {
            t!("rule.joint")
        }
        Step::Leave => t!("rule.leave_joint"),
    }
}

fn refused_vote(reason: VoteRefusal) -> &'static str {
    match reason {
        VoteRefusal::LeaderAlive { .. } => {
            t!("rule.stickiness")
        }
        VoteRefusal::OlderTerm { .. } => t!("rule.stale_request"),
        VoteRefusal::VotedFor(_) => t!("rule.one_vote"),
        VoteRefusal::LogBehind { .. } => {
            t!("rule.up_to_date")
        }
        VoteRefusal::NoMembership => t!("rule.unconfigured_vote"),
        // A leader's lease may rely on this voter not voting.
        VoteRefusal::Silent { .. } => t!("rule.lease_vote"),
        // The voter's log is corrupt.
        VoteRefusal::Suspect => corruption::no_vote_rule(),
        VoteRefusal::Leading => t!("rule.leader_vote"),
    }
}

/// The rule for a peer's new replication mode.
fn pace_rule(pace: Pace) -> &'static str {
    match pace {
        Pace::Probe => {
            t!("rule.probe")
        }
        Pace::Replicate => t!("rule.pipeline"),
        Pace::Snapshot => t!("rule.install_snapshot"),
    }
}

/// The rule for a message that waits until its state is on disk.
fn held(message: Held) -> &'static str {
    match message {
        Held::Vote(_) | Held::OwnVote => {
            t!("rule.persist_vote")
        }
        Held::Acknowledgement { .. } => {
            t!("rule.persist_entry")
        }
    }
}

fn ignored(reason: IgnoreReason) -> &'static str {
    match reason {
        IgnoreReason::StaleTerm { .. } => t!("rule.stale_term"),
        IgnoreReason::StaleLane => t!("rule.stale_response"),
        IgnoreReason::WrongAddress => t!("rule.wrong_address"),
        IgnoreReason::NotMember => t!("rule.not_member"),
        IgnoreReason::TermJump { .. } => {
            t!("rule.term_jump")
        }
        IgnoreReason::BrokenPromise => t!("rule.lost_ack"),
        IgnoreReason::TooLate => t!("rule.late_response"),
        IgnoreReason::Malformed => t!("rule.contiguous"),
        IgnoreReason::LogDiffers { .. } => {
            t!("rule.stale_timeout_now")
        }
        IgnoreReason::MayNotCampaign => t!("rule.may_not_campaign"),
        IgnoreReason::NoMembership => t!("rule.unconfigured"),
        // This node's log is corrupt.
        IgnoreReason::Suspect => corruption::no_vote_rule(),
    }
}

/// The rule for a node that halts permanently.
fn fenced(reason: Fence) -> &'static str {
    match reason {
        Fence::Storage => t!("rule.disk_failed"),
        Fence::TwoLeaders => t!("rule.two_leaders"),
        Fence::Overflow => t!("rule.overflow"),
        Fence::CommittedCut => t!("rule.committed_cut"),
        // The node has lost its votes and log.
        Fence::Forgot => t!("rule.wiped"),
    }
}
