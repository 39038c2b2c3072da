//! Checks that a membership change keeps the cluster available, and describes a change in progress.
//! Both use only the leader's own state.

use super::{MembershipError, apply_change};
use crate::used_ids::UsedIds;
use raftwerk_core::Members;
use raftwerk_core::quorum::reached;
use raftwerk_wire::client::MemberChange;
use raftwerk_wire::ids::{NodeId, ReplicaId};
use raftwerk_wire::view::{ChangeView, NodeView};

/// Checks that a majority of the old voters, a majority of the new voters, and every added voter
/// are responsive. Only responses after `since` on the leader's clock count, because an earlier one
/// may be from a node that has just died.
///
/// # Errors
///
/// The change is invalid or unsafe. An error about unreachable nodes may clear when more responses
/// arrive.
pub fn check_change(
    leader: &NodeView,
    change: &MemberChange,
    used: &UsedIds,
    since: u64,
) -> Result<(), MembershipError> {
    let current = members(leader);
    let next = apply_change(&current, change, |id| used.contains(id.0))?;
    if next == current {
        return Ok(());
    }
    if let Some(pending) = pending(leader).filter(|_| !cancels_pending(leader, change)) {
        return Err(MembershipError::Pending(pending));
    }
    // A node counts only if it has responded since time `since`. A "suspect" node does not, because
    // it is still recovering entries that it lost to corruption.
    let responds = |node: ReplicaId| {
        let mut peers = leader.peers.iter();
        let has_responded = peers.any(|peer| {
            peer.id == node.0 && !peer.suspect && peer.last_contact.is_some_and(|at| at >= since)
        });
        has_responded || node.0 == leader.id
    };
    let mut new_voters = next.voters.iter().filter(|node| !current.is_voter(**node));
    if let Some(unresponsive) = new_voters.find(|node| !responds(**node)) {
        return Err(MembershipError::UnreachableVoter(NodeId::of_main_replica(
            *unresponsive,
        )));
    }
    // The change commits only with majorities of both the old and the new voters.
    let joint = Members {
        outgoing: current.voters.clone(),
        ..next.clone()
    };
    if reached(&joint, responds) {
        return Ok(());
    }
    let unresponsive = joint.voters.iter().filter(|node| !responds(**node));
    Err(MembershipError::NoMajority {
        voters: next
            .voters
            .iter()
            .copied()
            .map(NodeId::of_main_replica)
            .collect(),
        unreachable: unresponsive.copied().map(NodeId::of_main_replica).collect(),
    })
}

/// Whether this change cancels the one in progress: it demotes or removes a node that is still
/// catching up to become a voter.
fn cancels_pending(leader: &NodeView, change: &MemberChange) -> bool {
    let (MemberChange::Demote { id } | MemberChange::Remove { id }) = change else {
        return false;
    };
    let mut catching_up = leader.change.iter().flat_map(|change| &change.rounds);
    // Each element is a node that is catching up, with its round number and target index.
    catching_up.any(|(node, _, _)| *node == id.0)
}

/// The current members, from the leader's view.
fn members(leader: &NodeView) -> Members {
    let ids = |ids: &[u64]| ids.iter().copied().map(ReplicaId).collect();
    Members {
        voters: ids(&leader.voters),
        outgoing: ids(&leader.outgoing),
        learners: ids(&leader.learners),
        demote_later: ids(&leader.demote_later),
    }
}

/// The change in progress, if there is one: what it does, who requested it, and what it waits for.
fn pending(leader: &NodeView) -> Option<String> {
    let Some(change) = &leader.change else {
        let joint = !leader.outgoing.is_empty();
        return joint.then(|| {
            let from = format_nodes(&leader.outgoing);
            let to = format_nodes(&leader.voters);
            format!("an earlier leader began to replace the voters, {from}, with {to}")
        });
    };
    let by = if change.by_autopilot {
        "the autopilot"
    } else {
        "an operator"
    };
    let summary = describe_change(leader, change);
    let progress = describe_wait(leader, change);
    Some(format!("{summary}, as {by} requested; {progress}"))
}

/// What a change does to the current members.
fn describe_change(leader: &NodeView, change: &ChangeView) -> String {
    // During joint consensus, `voters` already holds the new voters, and `outgoing` the old ones.
    let before = if leader.outgoing.is_empty() {
        &leader.voters
    } else {
        &leader.outgoing
    };
    let added = change.voters.iter().filter(|id| !before.contains(id));
    let removed = before.iter().filter(|id| !change.voters.contains(id));
    let added = added.map(|id| format!("node {id} becomes a voter"));
    let removed = removed.map(|id| {
        if change.learners.contains(id) {
            format!("node {id} becomes a learner")
        } else {
            format!("node {id} is removed")
        }
    });
    let parts: Vec<String> = added.chain(removed).collect();
    if parts.is_empty() {
        "the learners change".to_string()
    } else {
        parts.join(" and ")
    }
}

/// What a change is waiting for: new voters that are catching up, or the commit.
fn describe_wait(leader: &NodeView, change: &ChangeView) -> String {
    // `goal` is the log index that a new voter must reach in its current catch-up round.
    let behind = |(id, _, goal): &(u64, u64, u64)| {
        let peer = leader.peers.iter().find(|peer| peer.id == *id);
        let missing = goal.saturating_sub(peer.map_or(0, |peer| peer.matched));
        (missing > 0).then(|| {
            format!(
                "node {id} is still {missing} log entries behind (`raftwerk member demote {id}` \
                 cancels the change)"
            )
        })
    };
    let behind: Vec<String> = change.rounds.iter().filter_map(behind).collect();
    if behind.is_empty() {
        "waiting for a quorum to commit the change".to_string()
    } else {
        behind.join(", ")
    }
}

/// `node 1`, `nodes 1 and 2`, `nodes 1, 2 and 3`.
#[must_use]
pub fn format_nodes(ids: &[impl ToString]) -> String {
    let all: Vec<String> = ids.iter().map(ToString::to_string).collect();
    match all.split_last() {
        None => "no node".to_string(),
        Some((only, [])) => format!("node {only}"),
        Some((last, others)) => format!("nodes {} and {last}", others.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::trace::Pace;
    use raftwerk_wire::view::PeerView;

    /// The view of leader 1. `last_responses` lists each peer with the time of its last response.
    fn leader(voters: &[u64], learners: &[u64], last_responses: &[(u64, u64)]) -> NodeView {
        let peer = |(id, at): &(u64, u64)| PeerView {
            id: *id,
            pace: Pace::Probe,
            next: 1,
            matched: 0,
            in_flight: 0,
            full: false,
            round: 0,
            last_contact: Some(*at),
            snapshot: None,
            suspect: false,
        };
        NodeView {
            id: 1,
            clock: 9_000_000,
            voters: voters.to_vec(),
            learners: learners.to_vec(),
            peers: last_responses.iter().map(peer).collect(),
            ..NodeView::default()
        }
    }

    /// Only responses from this time on count.
    const SINCE: u64 = 100;

    /// IDs 1 to 4 are or were members.
    fn used() -> UsedIds {
        UsedIds(vec![[1, 4]])
    }

    /// A change is rejected if it needs an unresponsive node, either as a new voter or for a
    /// majority.
    #[test]
    fn change_needs_responsive_majority() {
        // Nodes 1 to 3 vote, and 4 and 5 are learners. Each pair is a peer and the time of its last
        // response. Nodes 3 and 5 last responded before `SINCE`, so they are unresponsive.
        let view = leader(&[1, 2, 3], &[4, 5], &[(2, 101), (3, 50), (4, 102), (5, 50)]);
        let no_majority = |voters: &[u64]| {
            let voters = voters.iter().copied().map(NodeId).collect();
            let unresponsive = vec![NodeId(3)];
            Err(MembershipError::NoMajority {
                voters,
                unreachable: unresponsive,
            })
        };
        for (change, expected) in [
            (MemberChange::Remove { id: NodeId(3) }, Ok(())),
            (MemberChange::Remove { id: NodeId(2) }, no_majority(&[1, 3])),
            (MemberChange::Remove { id: NodeId(1) }, no_majority(&[2, 3])),
            (MemberChange::Demote { id: NodeId(2) }, no_majority(&[1, 3])),
            (MemberChange::Remove { id: NodeId(5) }, Ok(())),
            (MemberChange::Promote { id: NodeId(4) }, Ok(())),
            (
                MemberChange::Promote { id: NodeId(5) },
                Err(MembershipError::UnreachableVoter(NodeId(5))),
            ),
            (
                MemberChange::Replace {
                    id: NodeId(3),
                    by: NodeId(4),
                },
                Ok(()),
            ),
            (
                MemberChange::Replace {
                    id: NodeId(2),
                    by: NodeId(4),
                },
                Ok(()),
            ),
            (
                MemberChange::Replace {
                    id: NodeId(3),
                    by: NodeId(5),
                },
                Err(MembershipError::UnreachableVoter(NodeId(5))),
            ),
        ] {
            assert_eq!(
                check_change(&view, &change, &used(), SINCE),
                expected,
                "{change:?}"
            );
        }
        // Both peers last responded just before `SINCE`.
        let stale = leader(&[1, 2, 3], &[], &[(2, SINCE - 1), (3, SINCE - 1)]);
        let remove = MemberChange::Remove { id: NodeId(2) };
        assert!(
            check_change(&stale, &remove, &used(), SINCE).is_err(),
            "the last responses are too old"
        );
        assert_eq!(check_change(&stale, &remove, &used(), SINCE - 1), Ok(()));
        // Voters 2 and 3 last responded at time 50. Without a majority, no change can commit.
        let no_quorum = leader(&[1, 2, 3], &[4], &[(2, 50), (3, 50), (4, 101)]);
        let url = "http://h:1".to_string();
        for change in [
            MemberChange::Add { id: NodeId(5), url },
            MemberChange::Promote { id: NodeId(4) },
            MemberChange::Remove { id: NodeId(4) },
        ] {
            let result = check_change(&no_quorum, &change, &used(), SINCE);
            let Err(MembershipError::NoMajority { unreachable, .. }) = result else {
                panic!("{result:?}");
            };
            assert_eq!(unreachable, [NodeId(2), NodeId(3)]);
        }
    }

    #[test]
    fn pending_change_is_described() {
        let mut view = leader(&[1, 2, 3], &[4], &[(2, 101), (3, 101), (4, 101)]);
        assert_eq!(pending(&view), None);
        view.change = Some(ChangeView {
            voters: vec![1, 2, 4],
            // Node 4 is in its first catch-up round, and must reach index 70.
            rounds: vec![(4, 1, 70)],
            ..ChangeView::default()
        });
        let text = pending(&view).unwrap();
        assert!(text.starts_with("node 4 becomes a voter and node 3 is removed, as an operator"));
        assert!(
            text.contains("node 4 is still 70 log entries behind"),
            "{text}"
        );
        // While that change is pending, only changes that do nothing or cancel it are allowed.
        let any_time = 0;
        let promote_voter = MemberChange::Promote { id: NodeId(2) };
        assert_eq!(
            check_change(&view, &promote_voter, &used(), any_time),
            Ok(()),
            "nothing to do"
        );
        let other = check_change(
            &view,
            &MemberChange::Remove { id: NodeId(2) },
            &used(),
            any_time,
        );
        assert_eq!(other, Err(MembershipError::Pending(text)));
        let cancelled = check_change(
            &view,
            &MemberChange::Remove { id: NodeId(4) },
            &used(),
            any_time,
        );
        assert_eq!(cancelled, Ok(()), "it waits for node 4");
    }
}
