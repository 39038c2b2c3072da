//! Placement decisions: changes to the range map or to the membership of `main`.

use super::{KeyRange, MigrationEvent, NodeLabel, RangeMap, Replica};
use crate::client::MemberChange;
use crate::ids::{GroupId, NodeId, ReplicaId};
use crate::reason::Reason;

/// The number of recent decisions that the map records.
const MAX_REASONS: usize = 24;

/// An action with its explanation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    /// The change to make.
    pub action: Action,
    /// The explanation for operators.
    pub reason: Reason,
}

/// What a decision does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Creates a range.
    Add(KeyRange),
    /// Starts a replica move.
    Move {
        /// The range.
        group: GroupId,
        /// The node that loses its replica.
        from: Option<NodeId>,
        /// The node that gets one.
        to: Option<NodeId>,
        /// An operator requested it.
        pinned: bool,
    },
    /// Reverses this group's move.
    CancelMove(GroupId),
    /// Completes this group's move, after which the removed replica may be destroyed.
    FinishMove(GroupId),
    /// Sets a range's preferred leader.
    PreferLeader {
        /// The range.
        group: GroupId,
        /// The replica.
        replica: ReplicaId,
        /// An operator has chosen it.
        pinned: bool,
    },
    /// Replaces the label of a node.
    Label(NodeLabel),
    /// Changes the members of `main`, the default Raft group. The caller has to carry this out.
    Members(MemberChange),
    /// Transfers the leadership of `main` to this node. The caller has to carry this out.
    TransferLeadership(NodeId),
    /// Starts, advances or ends a key migration.
    Migrate(MigrationEvent),
    /// Sets [`RangeMap::self_healing`].
    EnableSelfHealing,
}

impl Action {
    /// Makes a decision. The result is always `Some`, because the placement rules return `None` to
    /// mean that there is nothing to do.
    pub(super) fn with_reason(self, reason: Reason) -> Option<Decision> {
        Some(Decision {
            action: self,
            reason,
        })
    }
}

impl RangeMap {
    /// Applies a decision that was made for this version (generation) of the map, and increments
    /// the generation.
    pub fn apply(&mut self, decision: &Decision) {
        self.generation += 1;
        let generation = self.generation;
        self.record_reason(&decision.reason);
        match decision.action {
            Action::Add(ref new) => {
                // `last_group`, the highest Raft group ID ever used, is needed only once a range
                // may have been removed, which takes a key migration. Until then, that ID equals
                // the number of ranges.
                if self.migration_count > 0 {
                    self.last_group = self.last_group.max(new.group);
                }
                self.insert(new.clone());
            }
            Action::Migrate(ref progress) => self.advance(progress),
            // Mark the old replica as leaving and the new one as arriving. The range's leader then
            // changes its membership to match. `range.moving` records the map generation in which
            // the move starts, and `pinned` exempts the range from load balancing.
            Action::Move {
                group,
                from,
                to,
                pinned,
            } => {
                let range = self.range_mut(group);
                range.moving = generation;
                range.pinned = pinned;
                for replica in &mut range.replicas {
                    replica.leaving = Some(replica.node) == from;
                }
                if let Some(node) = to {
                    range.last_replica.0 += 1;
                    range.replicas.push(Replica {
                        id: range.last_replica,
                        node,
                        arriving: true,
                        leaving: false,
                    });
                }
            }
            Action::CancelMove(group) => {
                // Canceling starts the reverse move: the arriving replica now leaves, and the
                // leaving replica stays.
                let range = self.range_mut(group);
                range.moving = generation;
                for replica in &mut range.replicas {
                    replica.leaving = std::mem::take(&mut replica.arriving);
                }
            }
            Action::FinishMove(group) => {
                let range = self.range_mut(group);
                range.moving = 0;
                range.replicas.retain(|replica| !replica.leaving);
                for replica in &mut range.replicas {
                    replica.arriving = false;
                }
            }
            Action::PreferLeader {
                group,
                replica,
                pinned,
            } => {
                let range = self.range_mut(group);
                range.preferred = replica;
                range.leader_pinned = pinned;
            }
            Action::Label(ref label) => {
                // A label holds a node's placement attributes, such as its zone. The map stores
                // only labels that differ from the default.
                self.labels.retain(|old| old.node != label.node);
                let default = NodeLabel {
                    node: label.node,
                    ..NodeLabel::default()
                };
                if *label != default {
                    self.labels.push(label.clone());
                }
            }
            Action::EnableSelfHealing => self.self_healing = true,
            // These actions change the Raft group `main`, and not the map.
            Action::Members(_) | Action::TransferLeadership(_) => {}
        }
    }

    /// Records a decision both as an English sentence and in translatable form, and drops the
    /// oldest ones.
    pub(super) fn record_reason(&mut self, reason: &Reason) {
        self.decisions.push(reason.to_string());
        self.reasons.push(reason.clone());
        self.decisions
            .drain(..self.decisions.len().saturating_sub(MAX_REASONS));
        self.reasons
            .drain(..self.reasons.len().saturating_sub(MAX_REASONS));
    }

    /// The recent decisions for the web UI, newest first.
    pub fn localized_decisions(&self) -> impl Iterator<Item = String> {
        // `reasons` holds the translatable form of the newest decisions. For the others, fall back
        // to the stored English sentence.
        let mut reasons = self.reasons.iter().rev();
        self.decisions.iter().rev().map(move |stored| {
            let localized = reasons.next().and_then(Reason::localized);
            localized.unwrap_or_else(|| stored.clone())
        })
    }

    pub(super) fn insert(&mut self, new: KeyRange) {
        let at = self.ranges.partition_point(|range| range.from < new.from);
        self.ranges.insert(at, new);
    }

    fn range_mut(&mut self, group: GroupId) -> &mut KeyRange {
        let found = self.ranges.iter_mut().find(|range| range.group == group);
        found.expect("the decision was made for this map")
    }
}
