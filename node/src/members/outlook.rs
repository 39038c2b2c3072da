//! Whether a cluster keeps working after a membership change, and what a change in progress is
//! waiting for. Both come from the leader's view of itself.

use super::{Objection, target};
use crate::admission::UsedIds;
use raftwerk_core::quorum::reached;
use raftwerk_core::{Members, NodeId};
use raftwerk_wire::client::MemberChange;
use raftwerk_wire::view::{ChangeView, NodeView};

/// Whether a change may be made, by one rule for all kinds: a majority of the voters before it has
/// to answer, a majority of the voters after it, and every new voter. Only answers after `since`
/// count, on the leader's own clock: an earlier one may be from a node that has just died.
///
/// # Errors
/// The objection. One about silent nodes may pass when more answers have arrived.
pub fn examine(
    leader: &NodeView,
    change: &MemberChange,
    used: &UsedIds,
    since: u64,
) -> Result<(), Objection> {
    let now = members(leader);
    let next = target(&now, change, |id| used.contains(id))?;
    if next == now {
        return Ok(());
    }
    if let Some(pending) = pending(leader).filter(|_| !calls_off(leader, change)) {
        return Err(Objection::Pending(pending));
    }
    let answers = |node: NodeId| {
        let mut peers = leader.peers.iter();
        let heard = peers.any(|peer| {
            peer.id == node.0 && !peer.suspect && peer.heard.is_some_and(|at| at >= since)
        });
        heard || node.0 == leader.id
    };
    let mut new_voters = next.voters.iter().filter(|node| !now.is_voter(**node));
    if let Some(silent) = new_voters.find(|node| !answers(**node)) {
        return Err(Objection::SilentVoter(silent.0));
    }
    let both = Members {
        outgoing: now.voters.clone(),
        ..next.clone()
    };
    if reached(&both, answers) {
        return Ok(());
    }
    let silent = both.voters.iter().filter(|node| !answers(**node));
    Err(Objection::NoMajority {
        voters: next.voters.iter().map(|node| node.0).collect(),
        silent: silent.map(|node| node.0).collect(),
    })
}

/// Whether this change cancels the one in progress: it demotes or removes a node that is still
/// catching up to become a voter.
fn calls_off(leader: &NodeView, change: &MemberChange) -> bool {
    let (MemberChange::Demote { id } | MemberChange::Remove { id }) = change else {
        return false;
    };
    let mut waits = leader.change.iter().flat_map(|change| &change.rounds);
    waits.any(|(node, _, _)| node == id)
}

/// The members in force, from the view of a leader.
fn members(leader: &NodeView) -> Members {
    let ids = |ids: &[u64]| ids.iter().copied().map(NodeId).collect();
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
            let (from, to) = (nodes(&leader.outgoing), nodes(&leader.voters));
            format!("an earlier leader began to replace the voters, {from}, with {to}")
        });
    };
    let by = if change.by_autopilot {
        "the autopilot"
    } else {
        "an operator"
    };
    let (what, waits) = (difference(leader, change), waits(leader, change));
    Some(format!("{what}, as {by} requested; {waits}"))
}

/// What a change does to the current members.
fn difference(leader: &NodeView, change: &ChangeView) -> String {
    let before = if leader.outgoing.is_empty() {
        &leader.voters
    } else {
        &leader.outgoing
    };
    let come = change.voters.iter().filter(|id| !before.contains(id));
    let go = before.iter().filter(|id| !change.voters.contains(id));
    let come = come.map(|id| format!("node {id} becomes a voter"));
    let go = go.map(|id| {
        if change.learners.contains(id) {
            format!("node {id} becomes a learner")
        } else {
            format!("node {id} is removed")
        }
    });
    let parts: Vec<String> = come.chain(go).collect();
    if parts.is_empty() {
        "the learners change".to_string()
    } else {
        parts.join(" and ")
    }
}

fn waits(leader: &NodeView, change: &ChangeView) -> String {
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
pub fn nodes(ids: &[u64]) -> String {
    let all: Vec<String> = ids.iter().map(u64::to_string).collect();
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

    /// Node 1 leads; it heard the others at these times.
    fn leader(voters: &[u64], learners: &[u64], heard: &[(u64, u64)]) -> NodeView {
        let peer = |(id, at): &(u64, u64)| PeerView {
            id: *id,
            pace: Pace::Probe,
            next: 1,
            matched: 0,
            in_flight: 0,
            full: false,
            round: 0,
            heard: Some(*at),
            snapshot: None,
            suspect: false,
        };
        NodeView {
            id: 1,
            clock: 9_000_000,
            voters: voters.to_vec(),
            learners: learners.to_vec(),
            peers: heard.iter().map(peer).collect(),
            ..NodeView::default()
        }
    }

    fn used() -> UsedIds {
        UsedIds(vec![[1, 4]])
    }

    /// Node 3 of three is dead since 50.
    #[test]
    fn a_change_needs_a_majority_that_answers() {
        let view = leader(&[1, 2, 3], &[4, 5], &[(2, 101), (3, 50), (4, 102), (5, 50)]);
        let no_majority = |voters: &[u64]| {
            let (voters, silent) = (voters.to_vec(), vec![3]);
            Err(Objection::NoMajority { voters, silent })
        };
        for (change, answer) in [
            (MemberChange::Remove { id: 3 }, Ok(())),
            (MemberChange::Remove { id: 2 }, no_majority(&[1, 3])),
            (MemberChange::Remove { id: 1 }, no_majority(&[2, 3])),
            (MemberChange::Demote { id: 2 }, no_majority(&[1, 3])),
            (MemberChange::Remove { id: 5 }, Ok(())),
            (MemberChange::Promote { id: 4 }, Ok(())),
            (
                MemberChange::Promote { id: 5 },
                Err(Objection::SilentVoter(5)),
            ),
            (MemberChange::Replace { id: 3, by: 4 }, Ok(())),
            (MemberChange::Replace { id: 2, by: 4 }, Ok(())),
            (
                MemberChange::Replace { id: 3, by: 5 },
                Err(Objection::SilentVoter(5)),
            ),
        ] {
            assert_eq!(examine(&view, &change, &used(), 100), answer, "{change:?}");
        }
        let all = leader(&[1, 2, 3], &[], &[(2, 99), (3, 99)]);
        let remove = MemberChange::Remove { id: 2 };
        assert!(
            examine(&all, &remove, &used(), 100).is_err(),
            "heard too long ago"
        );
        assert_eq!(examine(&all, &remove, &used(), 99), Ok(()));
        // No majority could store it, whatever it changes.
        let alone = leader(&[1, 2, 3], &[4], &[(2, 50), (3, 50), (4, 101)]);
        let url = "http://h:1".to_string();
        for change in [
            MemberChange::Add { id: 5, url },
            MemberChange::Promote { id: 4 },
            MemberChange::Remove { id: 4 },
        ] {
            let refused = examine(&alone, &change, &used(), 100);
            let silent = |why: &Objection| matches!(why, Objection::NoMajority { silent, .. } if *silent == [2, 3]);
            assert!(refused.as_ref().is_err_and(silent), "{refused:?}");
        }
    }

    #[test]
    fn a_change_under_way_is_named() {
        let mut view = leader(&[1, 2, 3], &[4], &[(2, 101), (3, 101), (4, 101)]);
        assert_eq!(pending(&view), None);
        view.change = Some(ChangeView {
            voters: vec![1, 2, 4],
            rounds: vec![(4, 1, 70)],
            ..ChangeView::default()
        });
        let text = pending(&view).unwrap();
        assert!(text.starts_with("node 4 becomes a voter and node 3 is removed, as an operator"));
        assert!(
            text.contains("node 4 is still 70 log entries behind"),
            "{text}"
        );
        let same = MemberChange::Promote { id: 2 };
        assert_eq!(examine(&view, &same, &used(), 0), Ok(()), "nothing to do");
        let other = examine(&view, &MemberChange::Remove { id: 2 }, &used(), 0);
        assert_eq!(other, Err(Objection::Pending(text)));
        let called_off = examine(&view, &MemberChange::Remove { id: 4 }, &used(), 0);
        assert_eq!(called_off, Ok(()), "it waits for node 4");
    }
}
