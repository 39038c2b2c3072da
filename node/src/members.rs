//! Computes the membership that results from an operator's change.
//!
//! A change is a single step for the operator. The core decides how to get there: directly or
//! through joint consensus, with catch-up rounds. Changes are idempotent.

pub mod safety;

use raftwerk_core::{Members, NodeId};
use raftwerk_wire::client::MemberChange;

/// Why a membership change is rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MembershipError {
    /// The node named is not a member.
    NotMember(u64),
    /// The new node's ID was used before.
    UsedId(u64),
    /// The node named is not a learner.
    NotLearner(u64),
    /// The node named is not a voter.
    NotVoter(u64),
    /// There would be no voter left.
    LastVoter(u64),
    /// This new voter does not respond.
    UnreachableVoter(u64),
    /// A majority of the voters does not respond.
    NoMajority {
        /// The voters after the change.
        voters: Vec<u64>,
        /// The voters that do not respond.
        unreachable: Vec<u64>,
    },
    /// This new member runs a version that is too old for the contents of the log.
    TooOld(u64),
    /// Another change is in progress. The text describes it.
    Pending(String),
}

/// The members after a change. `is_used` tells whether an ID was ever a member.
///
/// # Errors
///
/// The change is invalid for the current members.
pub fn apply_change(
    current: &Members,
    change: &MemberChange,
    is_used: impl Fn(u64) -> bool,
) -> Result<Members, MembershipError> {
    let is_voter = |id: u64| current.voters.contains(&NodeId(id));
    let is_learner = |id: u64| current.learners.contains(&NodeId(id));
    let mut next = current.clone();
    // The empty arms accept a change that has already taken effect.
    match change {
        MemberChange::Add { id, .. } if current.contains(NodeId(*id)) => {}
        MemberChange::Add { id, .. } if is_used(*id) => return Err(MembershipError::UsedId(*id)),
        MemberChange::Add { id, .. } => next.learners.push(NodeId(*id)),
        MemberChange::Promote { id } if is_voter(*id) => {}
        MemberChange::Promote { id } if !is_learner(*id) => {
            return Err(MembershipError::NotMember(*id));
        }
        MemberChange::Promote { id } => promote(&mut next, *id),
        MemberChange::Demote { id } if is_learner(*id) => {}
        MemberChange::Demote { id } if !is_voter(*id) => {
            return Err(MembershipError::NotMember(*id));
        }
        MemberChange::Demote { id } => {
            remove(&mut next, *id);
            next.learners.push(NodeId(*id));
        }
        MemberChange::Remove { id } | MemberChange::Replace { id, .. }
            if !current.contains(NodeId(*id)) && !is_used(*id) =>
        {
            return Err(MembershipError::NotMember(*id));
        }
        MemberChange::Remove { id } => remove(&mut next, *id),
        // The same change, requested again.
        MemberChange::Replace { id, by } if !current.contains(NodeId(*id)) && is_voter(*by) => {}
        MemberChange::Replace { id, .. } if !current.contains(NodeId(*id)) => {
            return Err(MembershipError::NotMember(*id));
        }
        MemberChange::Replace { id, .. } if !is_voter(*id) => {
            return Err(MembershipError::NotVoter(*id));
        }
        MemberChange::Replace { by, .. } if !current.contains(NodeId(*by)) => {
            return Err(MembershipError::NotMember(*by));
        }
        MemberChange::Replace { by, .. } if !is_learner(*by) => {
            return Err(MembershipError::NotLearner(*by));
        }
        MemberChange::Replace { id, by } => {
            remove(&mut next, *id);
            promote(&mut next, *by);
        }
    }
    if next.voters.is_empty() {
        let only = current.voters.first().map_or(0, |node| node.0);
        return Err(MembershipError::LastVoter(only));
    }
    next.voters.sort_unstable();
    next.learners.sort_unstable();
    Ok(next)
}

fn promote(members: &mut Members, id: u64) {
    members.learners.retain(|node| node.0 != id);
    members.voters.push(NodeId(id));
}

fn remove(members: &mut Members, id: u64) {
    members.voters.retain(|node| node.0 != id);
    members.learners.retain(|node| node.0 != id);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(voters: &[u64], learners: &[u64]) -> Members {
        let ids = |list: &[u64]| list.iter().copied().map(NodeId).collect::<Vec<_>>();
        Members {
            learners: ids(learners),
            ..Members::of_voters(ids(voters))
        }
    }

    /// Treats all IDs up to `last` as used.
    fn used_up_to(last: u64) -> impl Fn(u64) -> bool {
        move |id| id <= last
    }

    #[test]
    fn changes_are_idempotent() {
        let current = members(&[1, 2, 3], &[4]);
        let url = String::new();
        for (change, next) in [
            (
                MemberChange::Add { id: 5, url },
                members(&[1, 2, 3], &[4, 5]),
            ),
            (MemberChange::Promote { id: 4 }, members(&[1, 2, 3, 4], &[])),
            (MemberChange::Demote { id: 2 }, members(&[1, 3], &[2, 4])),
            (MemberChange::Remove { id: 3 }, members(&[1, 2], &[4])),
            (MemberChange::Remove { id: 4 }, members(&[1, 2, 3], &[])),
            (
                MemberChange::Replace { id: 2, by: 4 },
                members(&[1, 3, 4], &[]),
            ),
        ] {
            let once = apply_change(&current, &change, used_up_to(4));
            assert_eq!(once.as_ref(), Ok(&next), "{change:?}");
            let twice = apply_change(&next, &change, used_up_to(5));
            assert_eq!(twice, once, "{change:?} again");
        }
    }

    #[test]
    fn invalid_changes_are_rejected() {
        let current = members(&[1, 2], &[4]);
        for (change, expected) in [
            (
                MemberChange::Promote { id: 9 },
                MembershipError::NotMember(9),
            ),
            (
                MemberChange::Demote { id: 9 },
                MembershipError::NotMember(9),
            ),
            (
                MemberChange::Replace { id: 4, by: 2 },
                MembershipError::NotVoter(4),
            ),
            (
                MemberChange::Replace { id: 2, by: 1 },
                MembershipError::NotLearner(1),
            ),
            (
                MemberChange::Replace { id: 2, by: 9 },
                MembershipError::NotMember(9),
            ),
            (
                MemberChange::Replace { id: 9, by: 4 },
                MembershipError::NotMember(9),
            ),
            (
                MemberChange::Remove { id: 9 },
                MembershipError::NotMember(9),
            ),
            // Node 3 was a member once.
            (
                MemberChange::Add {
                    id: 3,
                    url: String::new(),
                },
                MembershipError::UsedId(3),
            ),
        ] {
            assert_eq!(
                apply_change(&current, &change, used_up_to(4)),
                Err(expected),
                "{change:?}"
            );
        }
        let single_voter = members(&[1], &[4]);
        for change in [
            MemberChange::Remove { id: 1 },
            MemberChange::Demote { id: 1 },
        ] {
            let result = apply_change(&single_voter, &change, used_up_to(4));
            assert_eq!(result, Err(MembershipError::LastVoter(1)));
        }
    }
}
