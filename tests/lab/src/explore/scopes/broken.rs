//! Hosts and networks that break their contract, each with a small scope that detects it. They
//! prove that a search can find violations.

use super::appends;
use crate::explore::host::HostFault;
use crate::explore::prelude::LEADER_ELECTED;
use crate::explore::scope::Scope;
use crate::explore::world::Budgets;

/// Scopes that must each end in a violation.
pub(super) fn scopes() -> Vec<Scope> {
    vec![
        promises_early(),
        votes_twice(),
        forgets_vote(),
        keeps_later_writes(),
        same_seed(),
        forges_votes(),
    ]
}

/// A vote is sent before it is on disk, which the durability check detects immediately.
fn promises_early() -> Scope {
    let scope = two_candidates(
        "promises-early",
        "writes are reported before they are on disk",
    );
    scope.with_fault(HostFault::ReportsEarly)
}

/// Like `promises_early` without the durability check, so that a term gets two leaders.
fn votes_twice() -> Scope {
    let scope = Scope {
        check_durability: false,
        ..two_candidates(
            "votes-twice",
            "the same, but only the consequences are checked",
        )
    };
    scope.with_fault(HostFault::ReportsEarly)
}

/// The disk loses only the vote.
fn forgets_vote() -> Scope {
    let scope = two_candidates("forgets-vote", "a crash loses the vote and keeps the term");
    scope.with_fault(HostFault::ForgetsVote)
}

/// A disk that reorders writes can lose a new term and keep an entry of that term. The node then
/// cannot start.
fn keeps_later_writes() -> Scope {
    let scope = Scope {
        max_term: 2,
        prelude: LEADER_ELECTED,
        slow_disk: true,
        budgets: Budgets {
            election_timeouts: 1,
            reboots: 1,
            ..Budgets::default()
        },
        ..Scope::new(
            "keeps-later-writes",
            "a crash loses a write and keeps the next one",
        )
    };
    scope.with_fault(HostFault::KeepsLaterWrites)
}

/// A node that restarts with the same random seed reuses its read request IDs. It then mistakes the
/// response to a read from before the crash for the response to a new read.
fn same_seed() -> Scope {
    let scope = Scope {
        prelude: LEADER_ELECTED,
        budgets: Budgets {
            reads: 2,
            proposals: 1,
            reboots: 1,
            ..Budgets::default()
        },
        ..Scope::new("same-seed", "a restarted node reuses its read request IDs")
    };
    scope.with_fault(HostFault::SameSeed)
}

/// In a five-node cluster, two votes are counted as three.
fn forges_votes() -> Scope {
    let scope = Scope {
        nodes: 5,
        voters: 5,
        drop_if: appends,
        budgets: Budgets {
            election_timeouts: 2,
            forgeries: 1,
            ..Budgets::default()
        },
        ..Scope::new("forges-votes", "five nodes, one vote arrives as two")
    };
    scope.with_fault(HostFault::ForgesVotes)
}

/// Two campaigns in one term, slow disks and one crash; appends lost.
fn two_candidates(name: &'static str, about: &'static str) -> Scope {
    Scope {
        slow_disk: true,
        drop_if: appends,
        budgets: Budgets {
            election_timeouts: 2,
            reboots: 1,
            ..Budgets::default()
        },
        ..Scope::new(name, about)
    }
}
