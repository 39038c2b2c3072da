//! Explains trace events: what happened, the comparison that decided it, and the rule with its
//! section in the Raft paper or thesis.
//!
//! The text comes from the message catalog. The matches are exhaustive on purpose, so an event
//! without a message does not compile. Every number comes from the event itself.

mod citation;
mod comparison;
mod corruption;
mod members;
mod phrases;
mod reads;
mod rule;

use crate::text::t;
pub use citation::section;
pub use corruption::suspicion;
pub use members::decision;
pub use phrases::{abort, cause, refusal, role_name, timer_name};
use phrases::{entries, fence, format_duration, ignored, names, snapshot_ignored, vote_kind};

use raftwerk_core::trace::{
    CommitReason, ElectionReason, Event, FollowerReason, Held, InstallReason, Kind, Pace, Role,
    SendEnd, TransferReason, VoteRefusal,
};
use raftwerk_core::{Index, LogId, NodeId, Term};

/// The explanation of an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Explanation {
    /// What happened.
    pub what: String,
    /// The values that were compared, where a comparison decided it.
    pub compared: Option<String>,
    /// The rule in one sentence, with its citation.
    pub rule: String,
}

/// Explains an event in the current language.
#[must_use]
pub fn explain(event: &Event) -> Explanation {
    Explanation {
        what: describe_event(event),
        compared: comparison::compared(event),
        rule: format!("{} {}.", rule::rule(&event.kind), citation::of(&event.kind)),
    }
}

/// Describes what happened, in a sentence or two. Each `t!` looks up a message in the catalog
/// (`engine/wire/text`) and fills its placeholders from the variables of the same names.
pub(crate) fn describe_event(event: &Event) -> String {
    let node = event.node;
    let term = event.term;
    match &event.kind {
        Kind::Booted { term, vote, last } => booted(node, *term, *vote, *last),
        Kind::BecameFollower { was, reason } => became_follower(node, *was, *reason),
        Kind::ElectionTimedOut { waited, leader } => timed_out(node, waited.0, *leader),
        // The election is postponed because a leader's lease may rely on this node not voting.
        Kind::ElectionPutOff { why, left } => reads::election_postponed(node, *why, *left),
        Kind::StartedPreVote { proposed, .. } => {
            t!("event.pre_vote", node, proposed, term)
        }
        Kind::StartedElection { reason, .. } => started_election(node, term, *reason),
        Kind::GrantedVote {
            to, pre, proposed, ..
        } => granted_vote(node, *to, *pre, *proposed),
        Kind::RefusedVote {
            to,
            pre,
            proposed,
            reason,
        } => refused_vote(node, *to, *pre, proposed.0, *reason),
        Kind::CountedVote {
            from, pre, granted, ..
        } => counted_vote(node, *from, *pre, *granted),
        Kind::BecameLeader { votes } => {
            t!("event.elected", node, term, voters = names(votes))
        }
        Kind::AppendedNoop { id } => t!("event.noop", node, id = id.index),
        Kind::AppendedCommand { ticket, id } => {
            t!("event.appended", node, ticket, id = id.index)
        }
        Kind::FoundLeader { leader } => t!("event.found_leader", node, leader, term),
        Kind::AcceptedAppend {
            leader, last, new, ..
        } => {
            t!("event.accepted", node, new, leader, last)
        }
        Kind::RefusedAppend {
            leader, prev, mine, ..
        } => refused_append(node, *leader, *prev, *mine),
        Kind::CutLog { at, removed, .. } => {
            t!("event.truncated", node, removed, at)
        }
        Kind::Backtracked {
            peer, probe, next, ..
        } => t!("event.backtracked", peer, probe = probe.index, node, next),
        Kind::ChangedPace { peer, pace, next } => changed_pace(node, *peer, *pace, *next),
        Kind::Matched { peer, to } => {
            t!("event.matched", node, peer, to)
        }
        Kind::Committed { from, to, reason } => committed(node, *from, *to, reason),
        // Entry `at` is on a majority, but is from an older term. It commits only with the leader's
        // own no-op, at index `own`.
        Kind::CommitWithheld { at, own } => t!(
            "event.commit_withheld",
            index = at.index,
            term = at.term,
            node,
            own
        ),
        // A vote or acknowledgement waits for its write, and is sent (released) afterward.
        Kind::HeldForDisk { what } => held(node, *what),
        Kind::Released { what } => released(node, *what),
        Kind::Persisted { durable, .. } => t!("event.persisted", node, durable),
        Kind::Applying { from, to } => {
            t!("event.applying", node, entries = entries(*from, *to))
        }

        // Reads and leases. In a quorum read, a mark is a voter's last log index.
        Kind::ReadQueued { .. }
        | Kind::LeaseTaken { .. }
        | Kind::LeaseSurrendered { .. }
        | Kind::AskedMarks { .. }
        | Kind::ToldMark { .. }
        | Kind::ReadFellBack { .. }
        | Kind::ReadConfirmed { .. }
        | Kind::ReadServed { .. }
        | Kind::ReadFailed { .. } => reads::read(node, &event.kind),
        Kind::MembershipInForce {
            id,
            members,
            rolled_back,
        } => {
            let index = id.index;
            let voters = names(&members.voters);
            if *rolled_back {
                t!("event.configuration_reverted", node, index, voters)
            } else {
                t!("event.configuration_adopted", node, index, voters)
            }
        }
        Kind::TransferStarted {
            to, why, matched, ..
        } => transfer_started(node, *to, *why, *matched),
        Kind::SentTimeoutNow { to, last } => {
            t!("event.timeout_now", to, last = last.index, node)
        }
        Kind::TransferAborted { to, why } => {
            t!("event.transfer_aborted", node, to, why = abort(*why))
        }

        // The autopilot has decided on a membership change.
        Kind::Decided { decision } => {
            let what = members::decision(decision);
            t!("event.autopilot", node, what)
        }
        Kind::ChangeStarted {
            target, new_voters, ..
        } => members::change_started(node, target, new_voters),
        Kind::LearnerCaughtUp { peer, round, .. } => t!("event.caught_up", peer, node, round),
        Kind::AppendedMembership { id, step } => members::appended(node, *id, *step),
        Kind::ChangeAborted { why } => {
            t!("event.change_aborted", node, why = abort(*why))
        }
        Kind::MembershipCommitted { id } => {
            t!("event.configuration_committed", node, id = id.index)
        }

        // A removed node has requested a vote, so the leader replicates the removal to that node.
        Kind::MetOutsider { peer } => t!("event.removed_candidate", peer, node),
        // The leader stops replicating to a removed node. `told` is whether that node is known to
        // have learned of its removal.
        Kind::Parted { peer, told: true } => t!("event.removal_known", peer, node),
        Kind::Parted { peer, told: false } => t!("event.removal_unknown", peer, node),
        Kind::Ignored { from, reason } => {
            t!("event.ignored", node, from, why = ignored(*reason))
        }

        // The node has halted.
        Kind::Fenced { why } => t!("event.fenced", node, why = fence(*why)),
        Kind::SnapshotTaken { last, .. } => {
            t!("event.snapshot_taken", node, last = last.index)
        }
        Kind::SnapshotIgnored { last, why } => {
            t!(
                "event.snapshot_ignored",
                node,
                last = last.index,
                why = snapshot_ignored(*why)
            )
        }
        Kind::Trimmed { base, removed, .. } => {
            t!("event.compacted", node, base = base.index, removed)
        }
        Kind::SnapshotDue { entries, .. } => {
            t!("event.snapshot_due", node, entries)
        }
        Kind::SnapshotSent { peer, last, .. } => {
            t!("event.snapshot_sent", peer, node, last = last.index)
        }
        Kind::SnapshotUnsent { peer, last, why } => snapshot_send_failed(node, *peer, *last, *why),
        Kind::InstallingSnapshot { last, reason, .. } => installing(node, *last, *reason),
        Kind::SnapshotInstalled { last } => {
            t!("event.snapshot_installed", node, last = last.index)
        }

        // Log corruption and recovery, on this node or on a peer.
        Kind::FoundRot { .. }
        | Kind::ElectionForgone { .. }
        | Kind::Trusted { .. }
        | Kind::PeerSuspect { .. }
        | Kind::PeerTrusted { .. } => corruption::describe(node, &event.kind),
    }
}

fn snapshot_send_failed(node: NodeId, peer: NodeId, last: LogId, reason: SendEnd) -> String {
    let cause = match reason {
        SendEnd::Failed => t!("reason.send_failed"),
        SendEnd::Unanswered => t!("reason.unacknowledged"),
    };
    t!(
        "event.snapshot_aborted",
        node,
        peer,
        last = last.index,
        why = cause
    )
}

/// Describes why a received snapshot replaces the log: it is ahead of the log, or conflicts with
/// it.
fn installing(node: NodeId, last: LogId, reason: InstallReason) -> String {
    let index = last.index;
    match reason {
        InstallReason::Ahead { .. } => t!("event.installing_ahead", node, index),
        InstallReason::Conflict { .. } => t!("event.installing_conflict", node, index),
    }
}

fn booted(node: NodeId, term: Term, vote: Option<NodeId>, last: LogId) -> String {
    let vote = vote.map_or("null".into(), |to| to.to_string());
    t!("event.booted", node, term, vote, index = last.index)
}

/// Describes why a node that had the role `was` became a follower.
fn became_follower(node: NodeId, was: Role, reason: FollowerReason) -> String {
    let was = role_name(was);
    match reason {
        FollowerReason::Started => t!("event.started", node),
        FollowerReason::HigherTerm { from, theirs, .. } => {
            t!("event.higher_term", node, was, theirs, from)
        }
        FollowerReason::LeaderSpoke { leader } => {
            t!("event.follows_leader", node, was, leader)
        }
        FollowerReason::VoteLost => {
            t!("event.election_lost", node, was)
        }
        FollowerReason::Voted { to } => {
            t!("event.stops_campaigning", node, to)
        }
        FollowerReason::QuorumSilent { .. } => {
            t!("event.quorum_lost", node, was)
        }
        FollowerReason::DiskStalled { .. } => {
            t!("event.disk_stalled", node, was)
        }
        FollowerReason::Removed => t!("event.removed", node, was),
        FollowerReason::InstallsSnapshot => {
            t!("event.follows_snapshot", node, was)
        }
    }
}

fn timed_out(node: NodeId, waited: u64, leader: Option<NodeId>) -> String {
    let waited = format_duration(waited);
    match leader {
        Some(leader) => t!("event.leader_timeout", node, leader, waited),
        None => t!("event.timeout", node, waited),
    }
}

fn started_election(node: NodeId, term: Term, reason: ElectionReason) -> String {
    let cause = match reason {
        ElectionReason::Timeout => t!("reason.timeout"),
        ElectionReason::PreVoteWon => t!("reason.pre_vote_won"),
        ElectionReason::TimeoutNow => t!("reason.timeout_now"),
    };
    t!("event.election", node, term, why = cause)
}

/// Describes the start of a leadership transfer to `to`, whose `matchIndex` is `matched`.
fn transfer_started(node: NodeId, to: NodeId, reason: TransferReason, matched: Index) -> String {
    let cause = match reason {
        TransferReason::Asked => t!("reason.transfer_requested"),
        TransferReason::Removed => t!("reason.transfer_removed"),
        TransferReason::DiskStalled => t!("reason.transfer_disk"),
    };
    t!("event.transfer", node, to, matched, why = cause)
}

/// `pre` is whether this is a pre-vote, and `proposed` is the term that the candidate asks for.
fn granted_vote(node: NodeId, to: NodeId, pre: bool, proposed: Term) -> String {
    if pre {
        t!("event.pre_vote_granted", node, to, proposed)
    } else {
        t!("event.vote_granted", to, node, proposed)
    }
}

/// Describes why `node` denied its vote, or its pre-vote if `pre` is set, to the candidate `to`.
/// `proposed` is the term of the election.
fn refused_vote(
    node: NodeId,
    to: NodeId,
    pre: bool,
    proposed: u64,
    refusal: VoteRefusal,
) -> String {
    let vote_name = vote_kind(pre);
    let reason = match refusal {
        VoteRefusal::LeaderAlive { leader, .. } if leader == node => {
            t!("reason.still_leads").to_string()
        }
        VoteRefusal::LeaderAlive { leader, heard } => {
            t!(
                "reason.leader_alive",
                leader,
                time = format_duration(heard.0)
            )
        }
        VoteRefusal::OlderTerm { mine, .. } => t!("reason.older_term", node, mine),
        VoteRefusal::VotedFor(other) if other == node => t!("reason.voted_for_itself").to_string(),
        VoteRefusal::VotedFor(other) => t!("reason.already_voted", other),
        VoteRefusal::LogBehind { .. } => t!("reason.log_behind", to),
        VoteRefusal::Leading => t!("reason.leading", node),
        VoteRefusal::NoMembership => t!("reason.voter_unconfigured", node),
        // A leader's lease may rely on this voter not voting. `left` is the remaining time.
        VoteRefusal::Silent { why, left } => reads::vote_embargo(node, why, left),
        VoteRefusal::Suspect => t!("reason.voter_corrupt", node),
    };
    t!(
        "event.vote_denied",
        to,
        node,
        word = vote_name,
        proposed,
        why = reason
    )
}

/// Describes a reply that a candidate counted. `pre` is whether this is a pre-vote.
fn counted_vote(node: NodeId, from: NodeId, pre: bool, granted: bool) -> String {
    let vote = vote_kind(pre);
    if !granted {
        t!("event.counted_denial", node, from, vote)
    } else if from == node {
        t!("event.counted_own_vote", node, vote)
    } else {
        t!("event.counted_vote", node, vote, from)
    }
}

/// `prev` is the request's prevLogIndex and prevLogTerm, and `mine` is the follower's term at that
/// index, if it has an entry there.
fn refused_append(node: NodeId, leader: NodeId, prev: LogId, mine: Option<Term>) -> String {
    let at = prev.index;
    let theirs = prev.term;
    match mine {
        Some(mine) => t!("event.rejected_term", node, leader, at, mine, theirs),
        None => t!("event.rejected_gap", node, leader, at),
    }
}

/// Describes a change of a peer's replication mode.
fn changed_pace(node: NodeId, peer: NodeId, pace: Pace, next: Index) -> String {
    match pace {
        Pace::Probe => t!("event.probing", node, peer),
        Pace::Replicate => {
            t!("event.pipelining", peer, node, next)
        }
        Pace::Snapshot => t!("event.needs_snapshot", node, peer),
    }
}

fn committed(node: NodeId, from: Index, to: Index, reason: &CommitReason) -> String {
    match reason {
        CommitReason::Quorum { .. } => t!(
            "event.committed",
            node,
            entries = entries(from.next(), to),
            count = to.0.saturating_sub(from.0)
        ),
        CommitReason::Leader(leader) => t!("event.commit_from_leader", node, leader, to),
        CommitReason::Snapshot(_) => t!("event.commit_from_snapshot", node, to),
    }
}

/// Describes a message that waits until its state is on disk.
fn held(node: NodeId, message: Held) -> String {
    match message {
        Held::Vote(to) => t!("event.vote_held", node, to),
        Held::OwnVote => t!("event.own_vote_held", node),
        Held::Acknowledgement { to, received, .. } => {
            t!("event.ack_held", node, received, to)
        }
    }
}

/// Describes a held message that is sent now that its state is on disk.
fn released(node: NodeId, message: Held) -> String {
    match message {
        Held::Vote(to) => t!("event.vote_sent", node, to),
        Held::OwnVote => t!("event.own_vote_persisted", node),
        Held::Acknowledgement { to, durable, .. } => {
            t!("event.ack_sent", node, durable, to)
        }
    }
}

#[cfg(test)]
mod tests;
