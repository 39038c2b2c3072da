//! Validates an operator's range change, and turns it into a decision.

use super::error::{InvalidName, MAX_NAME_BYTES, RangeChangeError};
use super::placement::{NodeLoad, Planner};
use super::{
    Action, Decision, Health, KeyRange, MAIN, MAX_GROUPS, MAX_RANGES, NodeLabel, REPLICAS,
    RangeChange, RangesView, Replica,
};
use crate::ids::{NodeId, ReplicaId};
use crate::reason;
use raftwerk_kv::MAX_SHORT_KEY_BYTES;

/// Validates a range or zone name, which must need no escaping in paths, headers and lists.
///
/// # Errors
///
/// The name is empty, is too long or has a forbidden character.
pub fn check_name(name: &str) -> Result<(), InvalidName> {
    let has_valid_chars = name
        .bytes()
        .all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    if has_valid_chars && (1..=MAX_NAME_BYTES).contains(&name.len()) {
        return Ok(());
    }
    Err(InvalidName)
}

impl RangesView {
    /// The decision for a request, or `None` if it is already satisfied.
    ///
    /// # Errors
    ///
    /// Why the request is invalid.
    pub fn request(&self, change: &RangeChange) -> Result<Option<Decision>, RangeChangeError> {
        let decision = match change {
            RangeChange::Add { name, from, to } => {
                self.check_range_limit(name)?;
                self.add(name, from, to)
            }
            RangeChange::Move { name, from, to } => self.move_replica(name, *from, *to),
            RangeChange::Drain { node } => self.drain(*node, true),
            RangeChange::Undrain { node } => self.drain(*node, false),
            RangeChange::Split { name, at, to, new } => {
                self.check_range_limit(new)?;
                let at = at.as_ref().ok_or(RangeChangeError::MissingSplitKey)?;
                self.split(name, at, to.as_deref(), new)
            }
            RangeChange::Merge { name, into } => self.merge(name, into),
            RangeChange::Remove { name } => self.merge(name, MAIN),
            RangeChange::Abort {} => self.abort(),
        };
        decision?.map_or(Ok(None), |decision| self.check_no_migration(decision))
    }

    fn check_range_limit(&self, name: &str) -> Result<(), RangeChangeError> {
        match self.map.named(name) {
            None if self.map.ranges.len() >= MAX_RANGES => Err(RangeChangeError::TooManyRanges),
            None if self.map.next_group().index() > MAX_GROUPS => {
                Err(RangeChangeError::GroupIdsExhausted)
            }
            _ => Ok(()),
        }
    }

    /// Plans a new range for the keys `from..to`, where an empty `to` means no upper bound. Returns
    /// `None` if that range already exists. The caller checks the limit on the number of ranges.
    ///
    /// # Errors
    /// Why it is not possible.
    pub fn add(
        &self,
        name: &str,
        from: &str,
        to: &str,
    ) -> Result<Option<Decision>, RangeChangeError> {
        check_name(name)?;
        if from.len().max(to.len()) > MAX_SHORT_KEY_BYTES || (!to.is_empty() && from >= to) {
            return Err(RangeChangeError::InvalidBounds);
        }
        match self.map.named(name) {
            Some(existing) if existing.from == from && existing.to == to => return Ok(None),
            // The name is free. The default group, `main`, is not listed in the map.
            None if name != MAIN => {}
            _ => return Err(RangeChangeError::NameTaken(name.into())),
        }
        let mut range = KeyRange {
            group: self.map.next_group(),
            name: name.into(),
            from: from.into(),
            to: to.into(),
            ..KeyRange::default()
        };
        let keys = range.keys();
        let mut others = self.map.ranges.iter();
        if let Some(KeyRange { name, from, to, .. }) =
            others.find(|other| other.keys().overlap(&keys).is_some())
        {
            return Err(RangeChangeError::Overlap {
                name: name.clone(),
                from: from.clone(),
                to: to.clone(),
            });
        }
        let planner = Planner::new(self);
        let mut fewest_leaders = usize::MAX;

        // A range with two replicas stops when either fails, so it normally gets three or one.
        //
        // The exception is a cluster of three members with one down or drained. Until now, the keys
        // were on the voters of the default group, `main`. A second replica on such a voter keeps
        // them from ending up on a single disk.
        let labels = self.nodes.iter().map(|node| self.map.label(node.id));
        let has_three_members = labels.filter(|label| !label.leaving).count() >= REPLICAS;
        let may_host_further_replica = |host: &NodeLoad| {
            (host.is_voter && has_three_members) || planner.has_enough_nodes(Health::Alive)
        };
        // Place one replica at a time, and prefer as leader the node that leads the fewest ranges.
        while range.replicas.len() < REPLICAS
            && let Some(host) = planner.best_target(&range, None, Health::Alive)
            && (range.replicas.is_empty() || may_host_further_replica(host))
        {
            let id = ReplicaId(range.last_replica.0 + 1);
            range.last_initial_replica = id;
            range.last_replica = id;
            range.replicas.push(Replica {
                id,
                node: host.label.node,
                arriving: false,
                leaving: false,
            });
            if host.leader_count < fewest_leaders {
                fewest_leaders = host.leader_count;
                range.preferred = id;
            }
        }
        if range.replicas.is_empty() {
            return Err(RangeChangeError::NoUsableNode);
        }
        Ok(Action::Add(range).with_reason(reason!("placement.added", name)))
    }

    /// Plans an operator's move of a replica from node `from` to node `to`. The move pins the
    /// range, which exempts it from load balancing.
    fn move_replica(
        &self,
        name: &str,
        from: NodeId,
        to: NodeId,
    ) -> Result<Option<Decision>, RangeChangeError> {
        let range = self
            .map
            .named(name)
            .ok_or(RangeChangeError::NoRangeToMove)?;
        let has_replica = |node| {
            range
                .replica_on(node)
                .is_some_and(|replica| !replica.leaving)
        };
        // The move has already been made or started.
        if has_replica(to) && !has_replica(from) {
            return Ok(None);
        }
        // Only one move runs at a time. `move_in_progress` ignores a move that is stuck, but such a
        // move still blocks its own range.
        if let Some(busy) = self
            .move_in_progress()
            .or(range.is_moving().then_some(range))
        {
            return Err(RangeChangeError::MoveInProgress(busy.name.clone()));
        }
        if has_replica(to) || !has_replica(from) {
            return Err(RangeChangeError::InvalidMove {
                name: name.into(),
                from,
                to,
            });
        }
        let accepts_replicas = self.map.label(to).accepts_replicas() && !self.map.awaits_label(to);
        if !self.health(to).is_alive() || !accepts_replicas {
            return Err(RangeChangeError::UnusableNode(to));
        }
        // Preemptible nodes may be taken away without notice, so the replicas on permanent nodes
        // must remain a majority.
        let is_preemptible = |node: NodeId| self.map.label(node).preemptible;
        let nodes = range.replicas.iter().map(|replica| replica.node);
        let permanent = nodes.filter(|node| *node != from && !is_preemptible(*node));
        let has_permanent_majority = 2 * permanent.count() > range.replicas.len();
        if is_preemptible(to) && !has_permanent_majority {
            return Err(RangeChangeError::NeedsPreemptible(name.into()));
        }
        let planner = Planner::new(self);
        let decision = planner.plan_move(
            range,
            Some(from),
            planner.host(to),
            reason!("placement.requested"),
        );
        let mut decision = decision.ok_or(RangeChangeError::TooFewReplicas)?;
        if let Action::Move { pinned, .. } = &mut decision.action {
            *pinned = true;
        }
        Ok(Some(decision))
    }

    /// Starts or stops draining a node, which moves all replicas off it.
    fn drain(&self, node: NodeId, draining: bool) -> Result<Option<Decision>, RangeChangeError> {
        self.index_of_node(node)
            .ok_or(RangeChangeError::NoSuchMember(node))?;
        let label = self.map.label(node);
        if label.draining == draining {
            return Ok(None);
        }
        let others = self
            .nodes
            .iter()
            .filter(|other| other.id != node && self.map.label(other.id).accepts_replicas());
        // Draining must not reduce the number of working replicas. If this node is alive and hosts
        // a range with several replicas, the other nodes must be able to host a full replica set.
        // Otherwise one other node is enough.
        let mut hosted_ranges = self.map.groups_on(node);
        let has_replicated_range =
            self.health(node).is_alive() && hosted_ranges.any(|range| range.replicas.len() > 1);
        let nodes_needed = if has_replicated_range { REPLICAS } else { 1 };
        if draining && others.count() < nodes_needed {
            return Err(RangeChangeError::TooFewNodes);
        }
        let summary = if draining {
            reason!("placement.draining", node)
        } else {
            reason!("placement.undrained", node)
        };
        Ok(Action::Label(NodeLabel { draining, ..label })
            .with_reason(summary.due_to(reason!("placement.requested"))))
    }
}
