//! Citations: where a rule comes from, and which rules are Raftwerk's own.

use super::phrases::join_list;
use crate::text::t;
use raftwerk_core::trace::{
    FallBack, FollowerReason, IgnoreReason, Kind, Pace, TransferReason, VoteRefusal,
};
use raftwerk_core::{Fence, ReadPath};

/// The citation for an event's rule.
pub(super) fn of(kind: &Kind) -> String {
    let sections = kind.section();
    match kind {
        _ if is_raftwerk_specific(kind) => section(&format!("Raftwerk, {sections}")),
        // Waiting for an entry of the leader's term is a later correction to the thesis.
        Kind::ChangeStarted { .. } => section("T4.1, raft-dev 2015"),
        // Cite section 4.1 of the thesis (`T`), because the paper does not state that membership
        // changes happen one at a time.
        Kind::MembershipCommitted { .. } => section("T4.1"),
        // A lease relies on voters denying votes, which the thesis introduces for another purpose.
        Kind::LeaseTaken { .. }
        | Kind::ReadQueued {
            path: ReadPath::Lease,
            ..
        } => section(&format!("T4.2.3, {sections}")),
        _ => section(sections),
    }
}

/// Whether the rule is Raftwerk's own, so that the cited section only gives background.
fn is_raftwerk_specific(kind: &Kind) -> bool {
    match kind {
        Kind::BecameFollower { reason, .. } => matches!(
            reason,
            FollowerReason::VoteLost
                | FollowerReason::Voted { .. }
                | FollowerReason::DiskStalled { .. }
                | FollowerReason::InstallsSnapshot
        ),
        // The voter has no membership, must not vote while a leader lease may be valid (`Silent`),
        // or has a corrupt log (`Suspect`).
        Kind::RefusedVote { reason, .. } => matches!(
            reason,
            VoteRefusal::NoMembership | VoteRefusal::Silent { .. } | VoteRefusal::Suspect
        ),
        Kind::Ignored { reason, .. } => !matches!(reason, IgnoreReason::StaleTerm { .. }),
        Kind::TransferStarted { why, .. } => *why == TransferReason::DiskStalled,
        Kind::ReadFellBack { why, .. } => *why != FallBack::NoLease,
        // Of the reasons to halt, only data loss (`Forgot`) comes from the thesis.
        Kind::Fenced { why } => !matches!(why, Fence::Forgot),
        // Probing a follower's log.
        Kind::ChangedPace {
            pace: Pace::Probe, ..
        }
        // Postponing an election while a leader lease may be valid.
        | Kind::ElectionPutOff { .. }
        // The autopilot's membership changes.
        | Kind::Decided { .. }
        // Notifying a node of its removal.
        | Kind::MetOutsider { .. }
        | Kind::Parted { .. }
        // Retrying a snapshot transfer.
        | Kind::SnapshotUnsent { .. }
        // Detecting log corruption, and recovering from it.
        | Kind::FoundRot { .. }
        | Kind::ElectionForgone { .. }
        | Kind::Trusted { .. }
        | Kind::PeerSuspect { .. }
        | Kind::PeerTrusted { .. } => true,
        _ => false,
    }
}

/// Spells out a short citation: `P5.2, T3.8` becomes "Raft paper, section 5.2; Raft thesis, section
/// 3.8". The prefix `Raftwerk, ` means that the rule is Raftwerk's own, and that the sources only
/// give background.
#[must_use]
pub fn section(short: &str) -> String {
    if let Some(background) = short.strip_prefix("Raftwerk, ") {
        return t!("source.own", sources = section(background));
    }
    let mut sources = Vec::new();
    for (letter, work) in [('P', t!("source.paper")), ('T', t!("source.thesis"))] {
        let mut sections = Vec::new();
        for number_or_figure in short
            .split(", ")
            .filter_map(|part| part.strip_prefix(letter))
        {
            match number_or_figure.strip_prefix(" figure ") {
                Some(number) => sources.push(t!("source.figure", work, number)),
                None => sections.push(number_or_figure.to_string()),
            }
        }
        if !sections.is_empty() {
            sources.push(t!(
                "source.sections",
                work,
                count = sections.len(),
                list = join_list(&sections)
            ));
        }
    }
    for (venue, authors) in [
        ("HotCloud 2017", "Arora et al."),
        ("FAST 2018", "Alagappan et al."),
        ("raft-dev 2015", "Ongaro"),
    ] {
        if short.contains(venue) {
            sources.push(format!("{authors}, {venue}"));
        }
    }
    sources.join("; ")
}
