//! Explanations of reads and leader leases (thesis 6.4; HotCloud 2017).

use super::phrases::{format_duration, refusal};
use crate::text::t;
use raftwerk_core::trace::{FallBack, Kind, ReadProof, Silence};
use raftwerk_core::{Index, LogId, NodeId, ReadPath, Span, Ticket};

/// Describes a read event. Returns an empty string for any other kind.
pub(super) fn read(node: NodeId, kind: &Kind) -> String {
    match kind {
        Kind::ReadQueued { ticket, path } => queued(node, *ticket, *path),
        Kind::LeaseTaken { until } => {
            let until = format_duration(until.0);
            t!("event.lease", node, until)
        }
        Kind::LeaseSurrendered { to, .. } => {
            t!("event.lease_released", node, to)
        }

        // A quorum read asks the voters for their last log indexes (marks).
        Kind::AskedMarks {
            membership, reads, ..
        } => {
            let index = membership.index;
            t!("event.quorum_read", reads, node, index)
        }
        Kind::ToldMark { to, last, .. } => {
            t!("event.last_index", node, to, last)
        }
        Kind::ReadFellBack { reads, why } => fell_back(node, *reads, *why),
        Kind::ReadConfirmed {
            proof,
            index,
            reads,
        } => confirmed(node, proof, *index, *reads),
        Kind::ReadServed { ticket, index } => {
            t!("event.read_served", node, index, ticket)
        }
        Kind::ReadFailed { ticket, why } => {
            t!("event.read_failed", node, ticket, why = refusal(*why))
        }
        _ => String::new(),
    }
}

fn queued(node: NodeId, ticket: Ticket, path: ReadPath) -> String {
    let path = match path {
        ReadPath::Leader => t!("event.read_by_leader"),
        ReadPath::Follower => t!("event.read_by_follower"),
        ReadPath::Lease => t!("event.read_by_lease"),
        ReadPath::Quorum => t!("event.read_by_quorum"),
    };
    t!("event.read_queued", node, ticket, path)
}

/// Describes how a read index was confirmed: by a heartbeat round, a lease, or a quorum's last log
/// indexes.
fn confirmed(node: NodeId, proof: &ReadProof, index: Index, reads: usize) -> String {
    match proof {
        ReadProof::Round(round) => {
            t!("event.read_confirmed", round, node, reads, index)
        }
        ReadProof::Lease { until } => {
            let until = format_duration(until.0);
            t!("event.lease_confirmed", node, until, reads, index)
        }
        ReadProof::Marks { marks, .. } => {
            let voters = marks.len();
            t!("event.quorum_confirmed", voters, index, node, reads)
        }
    }
}

/// Describes reads that could not use a lease or a quorum, and go through the leader instead.
fn fell_back(node: NodeId, reads: usize, reason: FallBack) -> String {
    match reason {
        FallBack::NoLease => t!("event.no_lease", node, reads),
        FallBack::NewerMembership {
            named_by,
            membership: Some(LogId { index, .. }),
        } => {
            t!("event.fallback_newer", node, reads, named_by, index)
        }
        FallBack::NewerMembership {
            membership: None, ..
        } => t!("event.fallback_unconfigured", node, reads),
        FallBack::NotCommitted { commit } => t!("event.fallback_uncommitted", node, reads, commit),
    }
}

/// Why a node must not vote yet: a leader lease may still be valid.
pub(super) fn vote_embargo(node: NodeId, reason: Silence, left: Span) -> String {
    let left = format_duration(left.0);
    let cause = match reason {
        Silence::Started => t!("reason.just_started"),
        Silence::HeardLeader => t!("reason.just_heard"),
        Silence::Voted => t!("reason.just_voted"),
    };
    t!("reason.must_not_vote", node, why = cause, left)
}

/// Why a node does not campaign although its timer fired.
pub(super) fn election_postponed(node: NodeId, reason: Silence, left: Span) -> String {
    t!(
        "event.election_postponed",
        node,
        why = vote_embargo(node, reason, left)
    )
}

/// The last indexes that confirmed a quorum read.
pub(super) fn compared(kind: &Kind) -> Option<String> {
    let Kind::ReadConfirmed {
        proof: ReadProof::Marks { marks, .. },
        ..
    } = kind
    else {
        return None;
    };
    // A mark is a voter's last log index.
    let marks = marks.iter();
    let marks: Vec<String> = marks.map(|(node, last)| format!("{node} {last}")).collect();
    Some(t!("compared.last_indexes", list = marks.join(", ")))
}

/// The rule behind a read event.
pub(super) fn rule(kind: &Kind) -> &'static str {
    match kind {
        Kind::LeaseTaken { .. }
        | Kind::ReadQueued {
            path: ReadPath::Lease,
            ..
        } => t!("rule.lease"),
        Kind::LeaseSurrendered { .. } => {
            t!("rule.lease_transfer")
        }
        Kind::ElectionPutOff { .. } => t!("rule.lease_own_vote"),
        // Quorum reads, in which a mark is a voter's last log index.
        Kind::ReadQueued {
            path: ReadPath::Quorum,
            ..
        }
        | Kind::AskedMarks { .. } => {
            t!("rule.quorum_read")
        }
        Kind::ToldMark { .. } => t!("rule.last_index"),
        Kind::ReadFellBack { why, .. } => match why {
            FallBack::NoLease => t!("rule.no_lease"),
            FallBack::NewerMembership { .. } => {
                t!("rule.read_configuration")
            }
            FallBack::NotCommitted { .. } => {
                t!("rule.read_fallback")
            }
        },
        Kind::ReadConfirmed { proof, .. } => match proof {
            ReadProof::Round(_) => {
                t!("rule.read_round")
            }
            ReadProof::Lease { .. } => {
                t!("rule.lease_drift")
            }
            ReadProof::Marks { .. } => {
                t!("rule.quorum_overlap")
            }
        },
        Kind::ReadServed { .. } => t!("rule.read_applied"),
        Kind::ReadFailed { .. } => t!("rule.read_failed"),
        _ => t!("rule.read_index"),
    }
}
