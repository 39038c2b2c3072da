//! The comparison that decided an event, with the values on both sides.

use super::{corruption, format_duration};
use crate::text::t;
use raftwerk_core::trace::{
    CommitReason, Event, FollowerReason, Held, IgnoreReason, InstallReason, Kind, SnapshotUseless,
    VoteRefusal,
};
use raftwerk_core::{Index, LogId, NodeId, Refusal, Term};

/// Formats the compared values, or returns `None` if the event involved no comparison.
pub(super) fn compared(event: &Event) -> Option<String> {
    let node = event.node;
    // In these events, `theirs` is the sender's value and `mine` is this node's.
    let text = match &event.kind {
        Kind::BecameFollower { reason, .. } => return became_follower(*reason),
        Kind::GrantedVote {
            to, theirs, mine, ..
        } => compare_logs(*to, *theirs, node, *mine),
        Kind::RefusedVote { to, reason, .. } => return refused_vote(node, *to, *reason),
        Kind::CountedVote { yes, need, .. } => t!("compared.votes", yes, need),
        Kind::RefusedAppend {
            leader,
            prev,
            mine,
            hint,
        } => refused_append(node, *leader, *prev, *mine, *hint),
        Kind::AcceptedAppend { prev, .. } => t!(
            "compared.prev_matches",
            node,
            index = prev.index,
            term = prev.term
        ),
        Kind::CutLog {
            at, mine, theirs, ..
        } => t!("compared.conflict", at, mine, theirs),
        Kind::Backtracked { probe, hint, .. } => {
            t!("compared.hint", probe = probe.index, hint = hint.index)
        }
        Kind::Committed {
            to,
            reason: CommitReason::Quorum { matched },
            ..
        } => match_indexes(*to, matched),
        Kind::CommitWithheld { at, .. } => {
            t!("compared.entry_term", entry = at.term, current = event.term)
        }

        // An acknowledgement waits because entries in memory (`received`) are not durable yet.
        Kind::HeldForDisk {
            what: Held::Acknowledgement {
                received, durable, ..
            },
        } => t!("compared.durable", received, durable),
        Kind::ReadFailed {
            why: Refusal::NotLeader { term, .. },
            ..
        } => t!("compared.leader_hint", term),
        Kind::TransferStarted { matched, last, .. } => {
            t!("compared.transfer", matched, last)
        }

        // An autopilot decision.
        Kind::Decided { decision } => super::members::compared(decision.reason),
        Kind::LearnerCaughtUp { took, .. } => {
            t!("compared.catch_up", time = format_duration(took.0))
        }
        Kind::Ignored { reason, .. } => return ignored(*reason),
        Kind::ReadConfirmed { .. } => return super::reads::compared(&event.kind),
        Kind::SnapshotIgnored { last, why } => return snapshot_ignored(*last, *why),
        Kind::SnapshotDue { entries, bytes, .. } => {
            t!("compared.since_snapshot", entries, bytes)
        }
        Kind::SnapshotSent { peer, first, .. } => t!(
            "compared.compacted",
            node,
            first,
            peer,
            index = first.prev()
        ),
        Kind::InstallingSnapshot { last, reason, .. } => match reason {
            InstallReason::Ahead { end } => {
                t!(
                    "compared.snapshot_ahead",
                    last = last.index,
                    end = end.index
                )
            }
            InstallReason::Conflict { mine } => t!(
                "compared.snapshot_conflict",
                index = last.index,
                term = last.term,
                mine
            ),
        },
        // These events involve no comparison.
        Kind::Booted { .. }
        | Kind::ElectionTimedOut { .. }
        | Kind::StartedPreVote { .. }
        | Kind::StartedElection { .. }
        | Kind::BecameLeader { .. }
        | Kind::AppendedNoop { .. }
        | Kind::AppendedCommand { .. }
        | Kind::FoundLeader { .. }
        | Kind::ChangedPace { .. }
        | Kind::Matched { .. }
        | Kind::Committed { .. }
        | Kind::HeldForDisk { .. }
        | Kind::Released { .. }
        | Kind::Persisted { .. }
        | Kind::Applying { .. }
        | Kind::ReadQueued { .. }
        | Kind::ElectionPutOff { .. }
        | Kind::LeaseTaken { .. }
        | Kind::LeaseSurrendered { .. }
        | Kind::AskedMarks { .. }
        | Kind::ToldMark { .. }
        | Kind::ReadFellBack { .. }
        | Kind::ReadServed { .. }
        | Kind::ReadFailed { .. }
        | Kind::MembershipInForce { .. }
        | Kind::MembershipCommitted { .. }
        | Kind::AppendedMembership { .. }
        | Kind::ChangeStarted { .. }
        | Kind::ChangeAborted { .. }
        | Kind::MetOutsider { .. }
        | Kind::Parted { .. }
        | Kind::SentTimeoutNow { .. }
        | Kind::TransferAborted { .. }
        | Kind::Fenced { .. }
        | Kind::SnapshotTaken { .. }
        | Kind::SnapshotUnsent { .. }
        | Kind::SnapshotInstalled { .. }
        | Kind::ElectionForgone { .. }
        | Kind::PeerTrusted { .. }
        | Kind::Trimmed { .. } => return None,
        // Log corruption and recovery.
        Kind::FoundRot { .. } | Kind::Trusted { .. } | Kind::PeerSuspect { .. } => {
            return corruption::compared(&event.kind);
        }
    };
    Some(text)
}

/// The comparison that showed the snapshot ending at `last` to be unnecessary.
fn snapshot_ignored(last: LogId, reason: SnapshotUseless) -> Option<String> {
    match reason {
        SnapshotUseless::Older { newest } => Some(t!("compared.snapshot_older", last, newest)),
        SnapshotUseless::Committed { commit } => {
            Some(t!("compared.snapshot_committed", last = last.index, commit))
        }
        SnapshotUseless::InLog => Some(t!("compared.snapshot_in_log", last = last.index)),
        SnapshotUseless::Leading => None,
    }
}

/// The comparison that made a node step down, such as its term with a message's.
fn became_follower(reason: FollowerReason) -> Option<String> {
    match reason {
        FollowerReason::HigherTerm { from, mine, theirs } => {
            Some(t!("compared.higher_term", theirs, from, mine))
        }
        FollowerReason::QuorumSilent { heard, need } => Some(t!("compared.quorum", heard, need)),
        FollowerReason::DiskStalled { waited } => {
            Some(t!("compared.disk_wait", ms = waited.0 / 1_000))
        }
        FollowerReason::Started
        | FollowerReason::LeaderSpoke { .. }
        | FollowerReason::VoteLost
        | FollowerReason::Voted { .. }
        | FollowerReason::Removed
        | FollowerReason::InstallsSnapshot => None,
    }
}

/// The comparison that made `node` reject the candidate `to`.
fn refused_vote(node: NodeId, to: NodeId, reason: VoteRefusal) -> Option<String> {
    match reason {
        VoteRefusal::LogBehind { theirs, mine } => Some(compare_logs(to, theirs, node, mine)),
        VoteRefusal::OlderTerm { theirs, mine } => Some(t!("compared.request_term", theirs, mine)),
        VoteRefusal::LeaderAlive { heard, .. } => Some(t!(
            "compared.leader_contact",
            time = format_duration(heard.0)
        )),
        VoteRefusal::VotedFor(other) => Some(t!("compared.voted_for", other, to)),
        VoteRefusal::Leading
        | VoteRefusal::NoMembership
        | VoteRefusal::Silent { .. }
        | VoteRefusal::Suspect => None,
    }
}

/// Shows whether a candidate's log is up to date (Raft paper, section 5.4.1). `theirs` is the
/// candidate's last entry, and `mine` that of the voter, `node`.
fn compare_logs(candidate: NodeId, theirs: LogId, node: NodeId, mine: LogId) -> String {
    let sign = if theirs < mine { '<' } else { '≥' };
    if theirs.term == mine.term {
        t!(
            "compared.last_index",
            candidate,
            sign,
            node,
            theirs = theirs.index,
            mine = mine.index
        )
    } else {
        t!(
            "compared.last_term",
            candidate,
            sign,
            node,
            theirs = theirs.term,
            mine = mine.term
        )
    }
}

/// Compares an AppendEntries' previous entry with the follower's term at that index (`mine`).
/// `hint` is the last entry that may still match.
fn refused_append(
    node: NodeId,
    leader: NodeId,
    prev: LogId,
    mine: Option<Term>,
    hint: LogId,
) -> String {
    let mine = mine.map_or(t!("compared.no_entry").to_string(), |term| {
        t!("compared.term", term)
    });
    t!(
        "compared.prev_mismatch",
        leader,
        index = prev.index,
        term = prev.term,
        node,
        mine,
        hint = hint.index
    )
}

/// Lists every voter's matchIndex, and how many have reached `to`.
fn match_indexes(to: Index, matched: &[(NodeId, Index)]) -> String {
    let have = matched.iter().filter(|(_, index)| *index >= to).count();
    let list: Vec<String> = matched
        .iter()
        .map(|(node, index)| format!("{node} {index}"))
        .collect();
    t!(
        "compared.match_indexes",
        list = list.join(", "),
        to,
        have,
        count = matched.len()
    )
}

fn ignored(reason: IgnoreReason) -> Option<String> {
    match reason {
        IgnoreReason::StaleTerm { theirs, mine } => Some(t!("compared.stale_term", theirs, mine)),
        IgnoreReason::LogDiffers { theirs, mine } => Some(t!("compared.log_differs", theirs, mine)),
        IgnoreReason::StaleLane
        | IgnoreReason::WrongAddress
        | IgnoreReason::NotMember
        | IgnoreReason::TermJump { .. }
        | IgnoreReason::TooLate
        | IgnoreReason::BrokenPromise
        | IgnoreReason::Malformed
        | IgnoreReason::MayNotCampaign
        | IgnoreReason::NoMembership
        | IgnoreReason::Suspect => None,
    }
}
