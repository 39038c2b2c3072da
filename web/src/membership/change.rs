//! Changing the members by hand. The page finds the leader; a node itself says why it refuses.

use super::{in_force, is_in};
use crate::action::Action;
use crate::text::t;
use raftwerk_core::trace::Role;
use raftwerk_sim::{Action as I, MAX_NODES};
use raftwerk_wire::view::{ClusterView, NodeCondition};

/// What a node is in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// It votes.
    Voter,
    /// It gets the log.
    Learner,
    /// It is not a member.
    Outside,
}

/// What a node is, as the leader says; `None`: nobody knows the members.
#[must_use]
pub fn part(view: &ClusterView, id: u64) -> Option<Part> {
    let known = in_force(view).filter(|node| !node.voters.is_empty())?;
    Some(
        if known.voters.contains(&id) || known.outgoing.contains(&id) {
            Part::Voter
        } else if is_in(known, id) {
            Part::Learner
        } else {
            Part::Outside
        },
    )
}

/// The running node that leads the newest term.
#[must_use]
pub fn leader(view: &ClusterView) -> Option<u64> {
    let up = view.nodes.iter().filter(|card| runs(view, card.id));
    let nodes = up.filter_map(|card| card.view.as_ref());
    let leaders = nodes.filter(|node| node.role == Role::Leader);
    leaders.max_by_key(|node| node.term).map(|node| node.id)
}

fn runs(view: &ClusterView, id: u64) -> bool {
    let mut cards = view.nodes.iter();
    cards.any(|card| card.id == id && card.condition == NodeCondition::Up)
}

/// Asks the leader for these members.
#[must_use]
pub fn request(view: &ClusterView, voters: Vec<u64>, learners: Vec<u64>) -> Action {
    match leader(view) {
        None => Action::Toast(t!("members.no-leader").to_string()),
        Some(node) => Action::Do(I::Reconfigure {
            node,
            voters,
            learners,
        }),
    }
}

/// The number of the next new node, if there is room for one. A range gets its replicas from
/// placement alone.
fn next_new(view: &ClusterView) -> Option<u64> {
    let last = view.nodes.iter().map(|card| card.id).max().unwrap_or(0);
    (last < MAX_NODES && crate::replicas::shown().range().is_none()).then_some(last + 1)
}

/// Starts a new node and makes it a learner. Without a leader it waits outside.
#[must_use]
pub fn add_node(view: &ClusterView) -> Vec<Action> {
    let Some(id) = next_new(view) else {
        // The run says why this is not possible.
        return vec![Action::Do(I::Join(MAX_NODES + 1))];
    };
    let join = Action::Do(I::Join(id));
    let Some(known) = in_force(view).filter(|_| leader(view).is_some()) else {
        let text = t!("members.not-added", id);
        return vec![join, Action::Toast(text)];
    };
    let learners = with(&known.learners, id);
    vec![join, request(view, known.voters.clone(), learners)]
}

/// How the part of a node in the cluster can change: what a button says, and what it does.
#[must_use]
pub fn offers(view: &ClusterView, id: u64) -> Vec<(String, Vec<Action>)> {
    let (Some(known), Some(part)) = (in_force(view), part(view, id)) else {
        return Vec::new();
    };
    let (voters, learners) = (&known.voters, &known.learners);
    let (no_voter, no_learner) = (without(voters, id), without(learners, id));
    let one = |label: &str, voters: &[u64], learners: &[u64]| {
        let request = request(view, voters.to_vec(), learners.to_vec());
        (label.to_string(), vec![request])
    };
    let remove = one(t!("members.remove"), &no_voter, &no_learner);
    match part {
        Part::Outside => vec![one(t!("members.add-learner"), voters, &with(learners, id))],
        Part::Learner => vec![
            one(t!("members.promote"), &with(voters, id), &no_learner),
            remove,
        ],
        Part::Voter => {
            let demote = one(t!("members.demote"), &no_voter, &with(learners, id));
            let mut offers = vec![demote, remove];
            offers.extend(replace(view, id));
            offers
        }
    }
}

/// Another node takes the place of a voter: a learner, a node outside, or a new one.
fn replace(view: &ClusterView, id: u64) -> Option<(String, Vec<Action>)> {
    let known = in_force(view)?;
    let spare = |wanted: Part| {
        let mut cards = view.nodes.iter().map(|card| card.id);
        cards.find(|other| runs(view, *other) && part(view, *other) == Some(wanted))
    };
    let (new, joins) = match spare(Part::Learner).or_else(|| spare(Part::Outside)) {
        Some(spare) => (spare, None),
        None => next_new(view).map(|new| (new, Some(Action::Do(I::Join(new)))))?,
    };
    let voters = with(&without(&known.voters, id), new);
    let change = request(view, voters, without(&known.learners, new));
    let does = joins.filter(|_| leader(view).is_some()).into_iter();
    Some((t!("members.replace", new), does.chain([change]).collect()))
}

fn with(nodes: &[u64], id: u64) -> Vec<u64> {
    let mut nodes = without(nodes, id);
    nodes.push(id);
    nodes.sort_unstable();
    nodes
}

fn without(nodes: &[u64], id: u64) -> Vec<u64> {
    nodes.iter().copied().filter(|other| *other != id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::logs::entry::tests::running;
    use raftwerk_wire::view::NodeView;

    /// S1 leads S2 and the learner S3; S4 is outside.
    fn four() -> ClusterView {
        let card = |id: u64| {
            let view = NodeView {
                id,
                role: if id == 1 {
                    Role::Leader
                } else {
                    Role::Follower
                },
                voters: vec![1, 2],
                learners: vec![3],
                ..NodeView::default()
            };
            running(view)
        };
        ClusterView {
            nodes: (1..=4).map(card).collect(),
            ..ClusterView::default()
        }
    }

    fn asks(voters: &[u64], learners: &[u64]) -> Action {
        Action::Do(I::Reconfigure {
            node: 1,
            voters: voters.to_vec(),
            learners: learners.to_vec(),
        })
    }

    #[test]
    fn every_part_has_its_ways_to_another() {
        let view = four();
        let offered = |id| offers(&view, id);
        let one = |label: &str, asked| (label.to_string(), vec![asked]);
        assert_eq!(
            offered(2),
            [
                one("Demote to learner", asks(&[1], &[2, 3])),
                one("Remove", asks(&[1], &[3])),
                one("Replace with S3", asks(&[1, 3], &[])),
            ]
        );
        let promote = one("Promote to voter", asks(&[1, 2, 3], &[]));
        assert_eq!(offered(3), [promote, one("Remove", asks(&[1, 2], &[]))]);
        assert_eq!(offered(4), [one("Add as learner", asks(&[1, 2], &[3, 4]))]);
        let new = [Action::Do(I::Join(5)), asks(&[1, 2], &[3, 5])];
        assert_eq!(add_node(&view), new);
    }

    #[test]
    fn without_a_leader_nobody_is_asked() {
        let mut view = four();
        view.nodes[0].condition = NodeCondition::Frozen;
        for (_, does) in offers(&view, 2) {
            assert_eq!(does, [Action::Toast(t!("members.no-leader").to_string())]);
        }
        assert_eq!(add_node(&view)[0], Action::Do(I::Join(5)));
        assert!(matches!(&add_node(&view)[1], Action::Toast(why) if why.contains("S5")));
    }
}
