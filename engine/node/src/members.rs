//! Computes the membership that results from an operator's change.
//!
//! A change is a single step for the operator. The core decides how to get there: directly or
//! through joint consensus, with catch-up rounds. Changes are idempotent.

pub mod safety;

use raftwerk_core::Members;
use raftwerk_wire::client::MemberChange;
use raftwerk_wire::ids::NodeId;

/// Why a membership change is rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MembershipError {
    /// The node named is not a member.
    NotMember(NodeId),
    /// The new node's ID was used before.
    UsedId(NodeId),
    /// The node named is not a learner.
    NotLearner(NodeId),
    /// The node named is not a voter.
    NotVoter(NodeId),
    /// There would be no voter left.
    LastVoter(NodeId),
    /// This new voter does not respond.
    UnreachableVoter(NodeId),
    /// A majority of the voters does not respond.
    NoMajority {
        /// The voters after the change.
        voters: Vec<NodeId>,
        /// The voters that do not respond.
        unreachable: Vec<NodeId>,
    },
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
    is_used: impl Fn(NodeId) -> bool,
) -> Result<Members, MembershipError> {
    let is_voter = |id: NodeId| current.voters.contains(&id.main_replica());
    let is_learner = |id: NodeId| current.learners.contains(&id.main_replica());
    let mut next = current.clone();
    // The empty arms accept a change that has already taken effect.
    match change {
        MemberChange::Add { id, .. } if current.contains(id.main_replica()) => {}
        MemberChange::Add { id, .. } if is_used(*id) => return Err(MembershipError::UsedId(*id)),
        MemberChange::Add { id, .. } => next.learners.push(id.main_replica()),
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
            next.learners.push(id.main_replica());
        }
        MemberChange::Remove { id } | MemberChange::Replace { id, .. }
            if !current.contains(id.main_replica()) && !is_used(*id) =>
        {
            return Err(MembershipError::NotMember(*id));
        }
        MemberChange::Remove { id } => remove(&mut next, *id),
        // The same change, requested again.
        MemberChange::Replace { id, by }
            if !current.contains(id.main_replica()) && is_voter(*by) => {}
        MemberChange::Replace { id, .. } if !current.contains(id.main_replica()) => {
            return Err(MembershipError::NotMember(*id));
        }
        MemberChange::Replace { id, .. } if !is_voter(*id) => {
            return Err(MembershipError::NotVoter(*id));
        }
        MemberChange::Replace { by, .. } if !current.contains(by.main_replica()) => {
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
        return Err(MembershipError::LastVoter(NodeId(only)));
    }
    next.voters.sort_unstable();
    next.learners.sort_unstable();
    Ok(next)
}

fn promote(members: &mut Members, id: NodeId) {
    members.learners.retain(|node| *node != id.main_replica());
    members.voters.push(id.main_replica());
}

fn remove(members: &mut Members, id: NodeId) {
    members.voters.retain(|node| *node != id.main_replica());
    members.learners.retain(|node| *node != id.main_replica());
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_wire::ids::ReplicaId;

    fn members(voters: &[u64], learners: &[u64]) -> Members {
        let ids = |list: &[u64]| list.iter().copied().map(ReplicaId).collect::<Vec<_>>();
        Members {
            learners: ids(learners),
            ..Members::of_voters(ids(voters))
        }
    }

    /// Treats all IDs up to `last` as used.
    fn used_up_to(last: u64) -> impl Fn(NodeId) -> bool {
        move |id| id.0 <= last
    }

    #[test]
    fn changes_are_idempotent() {
        let current = members(&[1, 2, 3], &[4]);
        let url = String::new();
        for (change, next) in [
            (
                MemberChange::Add { id: NodeId(5), url },
                members(&[1, 2, 3], &[4, 5]),
            ),
            (
                MemberChange::Promote { id: NodeId(4) },
                members(&[1, 2, 3, 4], &[]),
            ),
            (
                MemberChange::Demote { id: NodeId(2) },
                members(&[1, 3], &[2, 4]),
            ),
            (
                MemberChange::Remove { id: NodeId(3) },
                members(&[1, 2], &[4]),
            ),
            (
                MemberChange::Remove { id: NodeId(4) },
                members(&[1, 2, 3], &[]),
            ),
            (
                MemberChange::Replace {
                    id: NodeId(2),
                    by: NodeId(4),
                },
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
                MemberChange::Promote { id: NodeId(9) },
                MembershipError::NotMember(NodeId(9)),
            ),
            (
                MemberChange::Demote { id: NodeId(9) },
                MembershipError::NotMember(NodeId(9)),
            ),
            (
                MemberChange::Replace {
                    id: NodeId(4),
                    by: NodeId(2),
                },
                MembershipError::NotVoter(NodeId(4)),
            ),
            (
                MemberChange::Replace {
                    id: NodeId(2),
                    by: NodeId(1),
                },
                MembershipError::NotLearner(NodeId(1)),
            ),
            (
                MemberChange::Replace {
                    id: NodeId(2),
                    by: NodeId(9),
                },
                MembershipError::NotMember(NodeId(9)),
            ),
            (
                MemberChange::Replace {
                    id: NodeId(9),
                    by: NodeId(4),
                },
                MembershipError::NotMember(NodeId(9)),
            ),
            (
                MemberChange::Remove { id: NodeId(9) },
                MembershipError::NotMember(NodeId(9)),
            ),
            // Node 3 was a member once.
            (
                MemberChange::Add {
                    id: NodeId(3),
                    url: String::new(),
                },
                MembershipError::UsedId(NodeId(3)),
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
            MemberChange::Remove { id: NodeId(1) },
            MemberChange::Demote { id: NodeId(1) },
        ] {
            let result = apply_change(&single_voter, &change, used_up_to(4));
            assert_eq!(result, Err(MembershipError::LastVoter(NodeId(1))));
        }
    }
}
