//! Manual membership changes. The UI only finds the leader, which validates the change.

use super::{authoritative_view, lists_member};
use crate::base::text::t;
use crate::model::action::Action;
use crate::model::cluster::Capabilities;
use raftwerk_core::trace::Role;
use raftwerk_sim::{Action as SimAction, MAX_NODES};
use raftwerk_wire::view::{ClusterView, NodeCondition};

/// A node's role in the configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberKind {
    /// Votes and counts toward the quorum.
    Voter,
    /// Receives the log but does not vote.
    Learner,
    /// Not in the configuration.
    NonMember,
}

/// Classifies node `id`. Returns `None` if the configuration is unknown.
#[must_use]
pub fn member_kind(view: &ClusterView, id: u64) -> Option<MemberKind> {
    let config = authoritative_view(view).filter(|node| !node.voters.is_empty())?;
    Some(
        if config.voters.contains(&id) || config.outgoing.contains(&id) {
            MemberKind::Voter
        } else if lists_member(config, id) {
            MemberKind::Learner
        } else {
            MemberKind::NonMember
        },
    )
}

/// The running node that leads the newest term.
#[must_use]
pub fn leader(view: &ClusterView) -> Option<u64> {
    let up = view.nodes.iter().filter(|card| is_up(view, card.id));
    let nodes = up.filter_map(|card| card.view.as_ref());
    let leaders = nodes.filter(|node| node.role == Role::Leader);
    leaders.max_by_key(|node| node.term).map(|node| node.id)
}

fn is_up(view: &ClusterView, id: u64) -> bool {
    let mut cards = view.nodes.iter();
    cards.any(|card| card.id == id && card.condition == NodeCondition::Up)
}

/// Proposes this configuration to the leader, or shows a toast if there is no leader.
#[must_use]
pub fn propose_configuration(view: &ClusterView, voters: Vec<u64>, learners: Vec<u64>) -> Action {
    match leader(view) {
        None => Action::Toast(t!("members.no-leader").to_string()),
        Some(node) => Action::Intervene(SimAction::Reconfigure {
            node,
            voters,
            learners,
        }),
    }
}

/// The ID for a new node. `None` if the cluster is full, or if the view shows one Raft group (a
/// range) of a sharded cluster. Only the placement controller may add replicas to a range.
fn next_node_id(view: &ClusterView, caps: Capabilities) -> Option<u64> {
    let last = view.nodes.iter().map(|card| card.id).max().unwrap_or(0);
    (last < MAX_NODES && !caps.is_range).then_some(last + 1)
}

/// Starts a new node and makes it a learner. Without a leader, it starts as a non-member.
#[must_use]
pub fn add_node(view: &ClusterView, caps: Capabilities) -> Vec<Action> {
    let Some(id) = next_node_id(view, caps) else {
        // Submit an invalid ID so that the simulator explains the rejection.
        return vec![Action::Intervene(SimAction::Join(MAX_NODES + 1))];
    };
    let join = Action::Intervene(SimAction::Join(id));
    let Some(config) = authoritative_view(view).filter(|_| leader(view).is_some()) else {
        let text = t!("members.not-added", id);
        return vec![join, Action::Toast(text)];
    };
    let learners = with_node(&config.learners, id);
    vec![
        join,
        propose_configuration(view, config.voters.clone(), learners),
    ]
}

/// The membership changes available for a node, each as a button label and its actions.
#[must_use]
pub fn available_changes(
    view: &ClusterView,
    id: u64,
    caps: Capabilities,
) -> Vec<(String, Vec<Action>)> {
    let (Some(config), Some(kind)) = (authoritative_view(view), member_kind(view, id)) else {
        return Vec::new();
    };
    let voters = &config.voters;
    let learners = &config.learners;
    let other_voters = without_node(voters, id);
    let other_learners = without_node(learners, id);
    let menu_item = |label: &str, voters: &[u64], learners: &[u64]| {
        let request = propose_configuration(view, voters.to_vec(), learners.to_vec());
        (label.to_string(), vec![request])
    };
    let remove = menu_item(t!("members.remove"), &other_voters, &other_learners);
    match kind {
        MemberKind::NonMember => vec![menu_item(
            t!("members.add-learner"),
            voters,
            &with_node(learners, id),
        )],
        MemberKind::Learner => vec![
            menu_item(
                t!("members.promote"),
                &with_node(voters, id),
                &other_learners,
            ),
            remove,
        ],
        MemberKind::Voter => {
            let demote = menu_item(
                t!("members.demote"),
                &other_voters,
                &with_node(learners, id),
            );
            let mut items = vec![demote, remove];
            items.extend(replace(view, id, caps));
            items
        }
    }
}

/// Offers to replace voter `id` with a learner, or else a non-member, or else a new node.
fn replace(view: &ClusterView, id: u64, caps: Capabilities) -> Option<(String, Vec<Action>)> {
    let config = authoritative_view(view)?;
    let find_running = |wanted: MemberKind| {
        let mut cards = view.nodes.iter().map(|card| card.id);
        cards.find(|other| is_up(view, *other) && member_kind(view, *other) == Some(wanted))
    };
    let existing =
        find_running(MemberKind::Learner).or_else(|| find_running(MemberKind::NonMember));
    let new = existing.or_else(|| next_node_id(view, caps))?;
    // A new node must be started before it is added. Without a leader, do not start it in vain.
    let join = existing
        .is_none()
        .then_some(Action::Intervene(SimAction::Join(new)));
    let voters = with_node(&without_node(&config.voters, id), new);
    let change = propose_configuration(view, voters, without_node(&config.learners, new));
    let actions = join.filter(|_| leader(view).is_some()).into_iter();
    Some((
        t!("members.replace", new),
        actions.chain([change]).collect(),
    ))
}

fn with_node(nodes: &[u64], id: u64) -> Vec<u64> {
    let mut nodes = without_node(nodes, id);
    nodes.push(id);
    nodes.sort_unstable();
    nodes
}

fn without_node(nodes: &[u64], id: u64) -> Vec<u64> {
    nodes.iter().copied().filter(|other| *other != id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::entry::tests::running;
    use raftwerk_wire::view::NodeView;
    use std::assert_matches;

    /// S1 is the leader, S2 a voter, S3 a learner and S4 a non-member.
    fn four_nodes() -> ClusterView {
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

    fn reconfigure(voters: &[u64], learners: &[u64]) -> Action {
        Action::Intervene(SimAction::Reconfigure {
            node: 1,
            voters: voters.to_vec(),
            learners: learners.to_vec(),
        })
    }

    #[test]
    fn changes_depend_on_member_kind() {
        let view = four_nodes();
        let changes_for = |id| available_changes(&view, id, Capabilities::SIMULATED);
        let menu_item = |label: &str, action| (label.to_string(), vec![action]);
        assert_eq!(
            changes_for(2),
            [
                menu_item("Demote to learner", reconfigure(&[1], &[2, 3])),
                menu_item("Remove", reconfigure(&[1], &[3])),
                menu_item("Replace with S3", reconfigure(&[1, 3], &[])),
            ]
        );
        // `reconfigure` takes the new voters and the new learners. S3 is a learner, and S4 is not a
        // member.
        let promote = menu_item("Promote to voter", reconfigure(&[1, 2, 3], &[]));
        assert_eq!(
            changes_for(3),
            [promote, menu_item("Remove", reconfigure(&[1, 2], &[]))]
        );
        assert_eq!(
            changes_for(4),
            [menu_item("Add as learner", reconfigure(&[1, 2], &[3, 4]))]
        );
        let new = [
            Action::Intervene(SimAction::Join(5)),
            reconfigure(&[1, 2], &[3, 5]),
        ];
        assert_eq!(add_node(&view, Capabilities::SIMULATED), new);
    }

    #[test]
    fn changes_need_a_leader() {
        let mut view = four_nodes();
        view.nodes[0].condition = NodeCondition::Frozen;
        for (_, actions) in available_changes(&view, 2, Capabilities::SIMULATED) {
            assert_eq!(
                actions,
                [Action::Toast(t!("members.no-leader").to_string())]
            );
        }
        assert_eq!(
            add_node(&view, Capabilities::SIMULATED)[0],
            Action::Intervene(SimAction::Join(5))
        );
        assert_matches!(
            &add_node(&view, Capabilities::SIMULATED)[1], Action::Toast(text) if text.contains("S5")
        );
    }
}
