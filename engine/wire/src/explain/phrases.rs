//! Localized phrases that explanations are built from: names, counts, durations and reasons.

use crate::text::t;
use raftwerk_core::trace::{Cause, IgnoreReason, Role, SnapshotUseless, Timer};
use raftwerk_core::{Abort, BadMembers, Fence, Index, NodeId, Refusal};

/// The input that caused an event, such as "its election timer fires".
#[must_use]
pub fn cause(cause: &Cause) -> String {
    match cause {
        Cause::Boot => t!("cause.boot").to_string(),
        Cause::Timer(timer) => t!("cause.timer", timer = timer_name(*timer)),
        Cause::Message { from } => t!("cause.message", from),
        Cause::Client(ticket) => t!("cause.client", ticket),
        Cause::Disk(seq) => t!("cause.disk", seq),
        Cause::Applied(index) => t!("cause.applied", index),
        Cause::Link(peer) => t!("cause.link", peer),
        Cause::Snapshot(last) => t!("cause.snapshot", last = last.index),
    }
}

/// A timer's name, as a phrase.
#[must_use]
pub fn timer_name(timer: Timer) -> &'static str {
    match timer {
        Timer::Election => t!("cause.election_timer"),
        Timer::Heartbeat => t!("cause.heartbeat_timer"),
        Timer::CheckQuorum => t!("cause.check_quorum_timer"),
        Timer::ReadRetry => t!("cause.read_retry_timer"),
        Timer::ReadMark => t!("cause.quorum_read_timer"),
        Timer::Transfer => t!("cause.transfer_timer"),
        Timer::Member => t!("cause.membership_timer"),
    }
}

/// A role's name, as a phrase.
#[must_use]
pub fn role_name(role: Role) -> &'static str {
    match role {
        Role::Follower => t!("role.follower"),
        Role::PreCandidate => t!("role.pre_candidate"),
        Role::Candidate => t!("role.candidate"),
        Role::Leader => t!("role.leader"),
    }
}

/// Joins items as in "a, b and c".
pub(super) fn join_list(items: &[String]) -> String {
    match items {
        [] => t!("event.nobody").to_string(),
        [only] => only.clone(),
        [others @ .., last] => t!("event.list", others = others.join(", "), last),
    }
}

/// Joins node names as in "S1, S2 and S3".
pub(super) fn names(nodes: &[NodeId]) -> String {
    let names: Vec<String> = nodes.iter().map(ToString::to_string).collect();
    join_list(&names)
}

/// Formats microseconds as milliseconds.
pub(super) fn format_duration(micros: u64) -> String {
    if micros >= 10_000 {
        format!("{} ms", micros / 1_000)
    } else {
        format!("{}.{} ms", micros / 1_000, micros % 1_000 / 100)
    }
}

pub(super) fn vote_kind(pre: bool) -> &'static str {
    if pre {
        t!("event.kind_pre_vote")
    } else {
        t!("event.kind_vote")
    }
}

/// Why a node has halted permanently, as a phrase.
pub(super) fn fence(reason: Fence) -> &'static str {
    match reason {
        Fence::Storage => t!("reason.disk_failed"),
        Fence::TwoLeaders => t!("reason.saw_two_leaders_one"),
        Fence::Overflow => t!("reason.number_overflowed"),
        Fence::CommittedCut => t!("reason.committed_cut"),
        // The node has lost its votes and log.
        Fence::Forgot => t!("reason.wiped"),
    }
}

/// Why the core rejected a request, as a phrase.
#[must_use]
pub fn refusal(reason: Refusal) -> String {
    match reason {
        Refusal::NotLeader {
            hint: Some(leader), ..
        } => {
            t!("reason.not_leader", leader)
        }
        Refusal::NotLeader { hint: None, .. } => t!("reason.no_leader").into(),
        Refusal::Overloaded => t!("reason.overloaded").into(),
        Refusal::TooLarge => t!("reason.command_too_large").into(),
        Refusal::Transferring => t!("reason.transferring").into(),
        Refusal::ChangePending => t!("reason.change_pending").into(),
        Refusal::Fenced => t!("reason.halted").into(),
        Refusal::UnknownMember => t!("reason.unknown_member").into(),
        Refusal::Disabled => t!("reason.read_mode_disabled").into(),
        Refusal::LeaderLost => t!("reason.leader_changed").into(),
        Refusal::TimedOut => t!("reason.timed_out").into(),
        Refusal::NotVoter => t!("reason.not_voter").into(),
        Refusal::NoTarget => t!("reason.no_target").into(),
        Refusal::NotReady => t!("reason.not_ready").into(),
        Refusal::Suspect => t!("reason.target_corrupt").into(),
        Refusal::BadMembers(reason) => bad_members(reason),
    }
}

fn bad_members(reason: BadMembers) -> String {
    match reason {
        BadMembers::NoVoters => t!("reason.no_voters").into(),
        BadMembers::TwoRoles(node) => t!("reason.two_roles", node),
        BadMembers::Joint => t!("reason.joint").into(),
    }
}

/// Why a transfer or membership change was aborted, as a phrase.
#[must_use]
pub fn abort(reason: Abort) -> String {
    match reason {
        Abort::TimeLimit => t!("reason.timed_out").into(),
        Abort::TargetSuspect => t!("reason.target_corrupt").into(),
        Abort::TargetGone => t!("reason.target_removed").into(),
        Abort::LeadershipLost => t!("reason.leadership_lost").into(),
        Abort::NotCaughtUp(node) => t!("reason.not_caught_up", node),
        Abort::CalledOff(node) => t!("reason.canceled", node),
    }
}

/// Why a message had no effect, as a phrase.
pub(super) fn ignored(reason: IgnoreReason) -> String {
    match reason {
        IgnoreReason::StaleTerm { theirs, mine } => {
            t!("reason.stale_term", theirs, mine)
        }
        IgnoreReason::StaleLane => t!("reason.stale_session").into(),
        IgnoreReason::WrongAddress => t!("reason.wrong_address").into(),
        IgnoreReason::NotMember => t!("reason.not_member").into(),
        IgnoreReason::TermJump { theirs } => t!("reason.term_jump", theirs),
        // The sender rejected an entry that it had acknowledged before.
        IgnoreReason::BrokenPromise => t!("reason.lost_ack").into(),
        IgnoreReason::TooLate => t!("reason.too_late").into(),
        IgnoreReason::Malformed => t!("reason.malformed").into(),
        IgnoreReason::LogDiffers { theirs, mine } => {
            t!("reason.log_differs", theirs, mine)
        }
        IgnoreReason::MayNotCampaign => t!("reason.may_not_campaign").into(),
        IgnoreReason::NoMembership => t!("reason.unconfigured").into(),
        IgnoreReason::Suspect => t!("reason.corrupt").into(),
    }
}

/// Why a snapshot was not needed, as a phrase.
pub(super) fn snapshot_ignored(reason: SnapshotUseless) -> String {
    match reason {
        SnapshotUseless::Older { newest } => t!("reason.snapshot_older", newest),
        SnapshotUseless::Committed { commit } => {
            t!("reason.snapshot_committed", commit)
        }
        SnapshotUseless::InLog => t!("reason.snapshot_in_log").into(),
        SnapshotUseless::Leading => t!("reason.snapshot_leading").into(),
    }
}

/// Names one entry or a range of entries.
pub(super) fn entries(first: Index, last: Index) -> String {
    if first == last {
        t!("event.entry", last)
    } else {
        t!("event.entries", first, last)
    }
}
