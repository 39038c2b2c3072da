//! Sentences about a log that rotted (FAST 2018, protocol-aware recovery).

use crate::text::t;
use raftwerk_core::trace::{Kind, TrustReason};
use raftwerk_core::{Index, NodeId, Suspicion};

/// The rule behind every silence of such a node.
pub(super) fn silent() -> &'static str {
    t!("rule.corrupt_log")
}

/// What a node lost, inside a sentence.
#[must_use]
pub fn suspicion(lost: Suspicion) -> String {
    match lost.to {
        Some(to) if to == lost.from => t!("event.unreadable_entry", to),
        Some(to) => t!("event.unreadable_entries", from = lost.from, to),
        None => t!("event.unreadable_tail", from = lost.from),
    }
}

/// What happened; nothing for events of other kinds.
pub(super) fn what(node: NodeId, kind: &Kind) -> String {
    match kind {
        Kind::FoundRot {
            suspicion: lost,
            alone,
        } => found(node, *lost, *alone),
        Kind::ElectionForgone { .. } => {
            t!("event.corrupt_no_election", node)
        }
        Kind::Trusted { durable, .. } => t!("event.recovered", node, durable),
        Kind::PeerSuspect { peer, .. } => t!("event.peer_corrupt", peer, node),
        Kind::PeerTrusted { peer } => t!("event.peer_recovered", peer, node),
        _ => String::new(),
    }
}

fn found(node: NodeId, lost: Suspicion, alone: bool) -> String {
    let what = suspicion(lost);
    let then = if alone {
        t!("event.corrupt_alone")
    } else {
        t!("event.corrupt_waits")
    };
    t!("event.corrupt", node, what, then)
}

/// The values that decided.
pub(super) fn compared(kind: &Kind) -> Option<String> {
    match kind {
        Kind::FoundRot { suspicion, .. } => Some(t!("compared.detected", term = suspicion.since)),
        Kind::Trusted { reason, durable } => Some(match reason {
            TrustReason::Covered { to } => t!("compared.recovered", durable, to),
            TrustReason::NewerTerm { since } => t!("compared.recovered_term", durable, since),
        }),
        Kind::PeerSuspect { promised, .. } if *promised > Index(0) => {
            Some(t!("compared.match_reset", promised))
        }
        _ => None,
    }
}

/// The rule behind it.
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
        _ => silent(),
    }
}
