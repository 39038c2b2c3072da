//! The named scopes, one file per family.
//!
//! Scopes are sized so that all searches finish within minutes. A family that is too large to exhaust is
//! split into several restricted scopes that can be exhausted, plus an unrestricted `-far` scope. The `-far`
//! scope is not exhaustive: it delivers all but a few messages in order.

mod broken;
mod corruption;
mod election;
mod leases;
mod membership;
mod overtaken;
mod persistence;
mod reads;
mod replication;
mod snapshots;
mod transfer;

use super::scope::{Scope, Target};
use raftwerk_core::Body;

/// Every scope, in the order in which they are run.
#[must_use]
pub fn scopes() -> Vec<Scope> {
    [
        election::scopes(),
        replication::scopes(),
        persistence::scopes(),
        corruption::scopes(),
        overtaken::scopes(),
        snapshots::scopes(),
        reads::scopes(),
        leases::scopes(),
        transfer::scopes(),
        membership::scopes(),
    ]
    .concat()
}

/// Scopes with broken hosts or networks. Each must end in a violation.
#[must_use]
pub fn broken_scopes() -> Vec<Scope> {
    broken::scopes()
}

/// For four voters and two learners: promote either learner.
const PROMOTE_EITHER_LEARNER: &[Target] = &[
    Target {
        voters: &[1, 2, 3, 4, 5],
        learners: &[6],
    },
    Target {
        voters: &[1, 2, 3, 4, 6],
        learners: &[5],
    },
];

/// The positions of the two memberships in `PROMOTE_EITHER_LEARNER`.
const PROMOTE_S5: u8 = 0;
const PROMOTE_S6: u8 = 1;

/// Selects all appends. Dropping them leaves only elections.
fn appends(body: &Body) -> bool {
    matches!(body, Body::Append { .. })
}

/// Selects empty appends: heartbeats and commit notices. Dropping them leaves elections and log replication,
/// since non-empty appends carry the commit index too.
fn empty_appends(body: &Body) -> bool {
    matches!(body, Body::Append { entries, .. } if entries.is_empty())
}
