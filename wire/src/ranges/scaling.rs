//! Lets the members of `main` follow the nodes that are there: 1, 3, 5 or 7 vote, and the rest learn.
//!
//! Guarantees: most voters answer after each change, and a node is removed only when it holds no
//! replica. So a range that has lost its majority can still get it back.

use super::{Action, Decision, Health, MAIN, NodeLabel, NodeState, RangesView};
use crate::client::MemberChange;
use crate::reason;

/// More voters make commits slower, and add little safety.
const MAX_VOTERS: usize = 7;

impl RangesView {
    /// Without a floor, only nodes that ask for it are removed.
    pub(super) fn scale(&self, floor: Option<usize>) -> Option<Decision> {
        self.hand_over()
            .or_else(|| self.adjust_voters(floor?))
            .or_else(|| self.remove(floor))
            .or_else(|| self.forget())
    }

    fn hand_over(&self) -> Option<Decision> {
        let leader = self.leader.filter(|id| !self.map.label(*id).serves())?;
        let able = self
            .nodes
            .iter()
            .filter(|node| node.voter && node.health.is_alive());
        // A leader cannot take its own vote away, so one that leaves even hands over to a drained node.
        let must_go = self.map.label(leader).leaving;
        let labels = able.map(|node| self.map.label(node.id));
        let willing = labels.filter(|label| label.serves() || (must_go && !label.leaving));
        let to = willing.min_by_key(|label| label.draining)?.node;
        let what = reason!("placement.leader", node = to, name = MAIN);
        Action::HandOver(to).because(what.due_to(reason!("placement.draining", node = leader)))
    }

    /// Takes the leadership of `main` from a node whose disk is full, if there are ranges. It goes to the
    /// next voter in the order of ids, so that it passes every other full disk once.
    #[must_use]
    pub fn relieve(&self, full: u64) -> Option<Decision> {
        if self.leader != Some(full) || self.map.ranges.is_empty() {
            return None;
        }
        let able = self.nodes.iter().filter(|node| {
            let label = self.map.label(node.id);
            node.id != full && node.voter && node.health.is_alive() && label.serves() && !label.full
        });
        let to = able.min_by_key(|node| node.id < full)?.id;
        let what = reason!("placement.leader", node = to, name = MAIN);
        Action::HandOver(to).because(what.due_to(reason!("placement.disk_full", node = full)))
    }

    fn adjust_voters(&self, floor: usize) -> Option<Decision> {
        let stays =
            |node: &&NodeState| node.health != Health::Dead && !self.map.label(node.id).leaving;
        let staying = || self.nodes.iter().filter(stays);
        let present = staying()
            .filter(|node| node.voter || node.health == Health::Steady)
            .count();
        let wanted = (present.max(floor).clamp(1, MAX_VOTERS) - 1) | 1;
        let why = match wanted {
            1 => reason!("placement.one_voter"),
            _ if present < wanted => reason!("placement.keep_voters", wanted),
            _ => reason!("placement.voters", present, wanted),
        };
        if self.voters().len() > wanted {
            let others = self
                .nodes
                .iter()
                .filter(|node| node.voter && Some(node.id) != self.leader);
            let node = others.max_by_key(|node| (!stays(node), node.health))?;
            let id = node.id;
            let why = match node.health {
                _ if self.map.label(id).leaving => reason!("placement.voter_leaving"),
                Health::Dead => reason!("placement.voter_dead"),
                _ => why,
            };
            let change = self.can_spare(id).then_some(MemberChange::Demote { id })?;
            return Action::Members(change)
                .because(reason!("placement.demote", node = id).due_to(why));
        }
        let id = staying()
            .find(|node| !node.voter && node.health == Health::Steady)?
            .id;
        let too_few = staying().filter(|node| node.voter).count() < wanted;
        let change = too_few.then_some(MemberChange::Promote { id })?;
        Action::Members(change).because(reason!("placement.promote", node = id).due_to(why))
    }

    fn remove(&self, floor: Option<usize>) -> Option<Decision> {
        self.nodes.iter().find_map(|node| {
            let id = node.id;
            let why = if self.map.label(id).leaving {
                reason!("placement.remove_leaving", node = id)
            } else if node.health == Health::Dead && self.not_leaving().count() > floor? {
                reason!("placement.remove_dead", node = id)
            } else {
                return None;
            };
            // With a floor, a voter first gives its place to another node.
            let is_needed =
                (node.voter && floor.is_some()) || self.map.held_by(id).next().is_some();
            let change =
                (!is_needed && self.can_spare(id)).then_some(MemberChange::Remove { id })?;
            Action::Members(change).because(why)
        })
    }

    fn forget(&self) -> Option<Decision> {
        let mut labelled = self.map.labels.iter().map(|label| label.node);
        let node = labelled.find(|node| self.position(*node).is_none())?;
        Action::Label(NodeLabel {
            node,
            ..NodeLabel::default()
        })
        .because(reason!("placement.left", node))
    }

    /// Lets a node that is stopping leave, unless fewer than `floor` living nodes would stay. So a cluster
    /// that is stopped as a whole does not dissolve.
    #[must_use]
    pub fn leave(&self, node: u64, floor: usize) -> Option<Decision> {
        let others = self
            .not_leaving()
            .filter(|other| other.id != node && other.health.is_alive());
        if others.count() < floor.max(1) {
            return None;
        }
        Action::Label(NodeLabel {
            leaving: true,
            ..self.map.label(node)
        })
        .because(reason!("placement.stopping", node))
    }

    fn not_leaving(&self) -> impl Iterator<Item = &NodeState> {
        self.nodes
            .iter()
            .filter(|node| !self.map.label(node.id).leaving)
    }

    fn voters(&self) -> Vec<u64> {
        self.nodes
            .iter()
            .filter(|node| node.voter)
            .map(|node| node.id)
            .collect()
    }

    fn can_spare(&self, id: u64) -> bool {
        let mut voters = self.voters();
        voters.retain(|voter| *voter != id);
        self.has_majority(&voters)
    }
}
