//! Explanations of log corruption and recovery (protocol-aware recovery, FAST 2018).

use crate::text::t;
use raftwerk_core::trace::{Kind, TrustReason};
use raftwerk_core::{Index, NodeId, Suspicion};

/// The rule that a node with a corrupt log neither votes nor campaigns.
pub(super) fn no_vote_rule() -> &'static str {
    t!("rule.corrupt_log")
}

/// The entries that a node lost, as a phrase.
#[must_use]
pub fn suspicion(lost: Suspicion) -> String {
    match lost.to {
        Some(to) if to == lost.from => t!("event.unreadable_entry", to),
        Some(to) => t!("event.unreadable_entries", from = lost.from, to),
        None => t!("event.unreadable_tail", from = lost.from),
    }
}

/// Describes a corruption event, or returns an empty string for any other kind.
///
/// A node finds its log corrupt (`FoundRot`), skips elections (`ElectionForgone`), and finally has
/// its entries back (`Trusted`). Its leader sees the start and end of this as `PeerSuspect` and
/// `PeerTrusted`.
pub(super) fn describe(node: NodeId, kind: &Kind) -> String {
    match kind {
        Kind::FoundRot {
            suspicion: lost,
            alone,
        } => corruption_found(node, *lost, *alone),
        Kind::ElectionForgone { .. } => {
            t!("event.corrupt_no_election", node)
        }
        Kind::Trusted { durable, .. } => t!("event.recovered", node, durable),
        Kind::PeerSuspect { peer, .. } => t!("event.peer_corrupt", peer, node),
        Kind::PeerTrusted { peer } => t!("event.peer_recovered", peer, node),
        _ => String::new(),
    }
}

/// `alone` is whether the node is the only voter.
fn corruption_found(node: NodeId, lost: Suspicion, alone: bool) -> String {
    let lost_entries = suspicion(lost);
    let consequence = if alone {
        t!("event.corrupt_alone")
    } else {
        t!("event.corrupt_waits")
    };
    t!(
        "event.corrupt",
        node,
        what = lost_entries,
        then = consequence
    )
}

/// The values that decided a corruption event.
pub(super) fn compared(kind: &Kind) -> Option<String> {
    match kind {
        Kind::FoundRot { suspicion, .. } => Some(t!("compared.detected", term = suspicion.since)),
        Kind::Trusted { reason, durable } => Some(match reason {
            // The log again reaches `to`, the last index that the node may have acknowledged.
            TrustReason::Covered { to } => t!("compared.recovered", durable, to),
            // The log has an entry from after term `since`, in which the corruption was found.
            TrustReason::NewerTerm { since } => t!("compared.recovered_term", durable, since),
        }),
        // `promised` is the peer's `matchIndex` before the corruption.
        Kind::PeerSuspect { promised, .. } if *promised > Index(0) => {
            Some(t!("compared.match_reset", promised))
        }
        _ => None,
    }
}

/// The rule behind a corruption event.
pub(super) fn rule(kind: &Kind) -> &'static str {
    match kind {
        Kind::Trusted {
            reason: TrustReason::NewerTerm { .. },
            ..
        } => {
            t!("rule.recovered_by_term")
        }
        Kind::Trusted { .. } => {
            t!("rule.recovered_by_log")
        }
        Kind::PeerSuspect { .. } | Kind::PeerTrusted { .. } => {
            t!("rule.resend")
        }
        _ => no_vote_rule(),
    }
}
