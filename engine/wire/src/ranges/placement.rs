//! Decides where replicas and leaders belong. The first rule that applies to any range is used:
//!
//! | rule                    | when                                                   |
//! |-------------------------|--------------------------------------------------------|
//! | `finish_or_cancel_move` | a move is complete, or cannot be completed             |
//! | `remove_excess_replica` | a range has too many replicas                          |
//! | `evacuate`              | a replica is on a node that is dead, or being drained  |
//! | `replenish`             | a range has too few replicas                           |
//! | `move_off_preemptible`  | two replicas are on preemptible nodes                  |
//! | `separate_zones`        | two replicas share a zone, and another zone has none   |
//! | `balance`               | a node holds two replicas more than another            |
//! | `spread_leaders`        | a node leads two ranges more than another              |
//!
//! Only one move runs at a time, not counting a range that has lost its majority. A majority of a
//! range's replicas is alive after each move. In a stable cluster, the decisions terminate.

use super::{Action, Decision, Health, KeyRange, NodeLabel, REPLICAS, RangesView};
use crate::ids::NodeId;
use crate::reason;
use crate::reason::Reason;

/// A node with its load.
pub(super) struct NodeLoad {
    pub label: NodeLabel,
    health: Health,
    pub is_voter: bool,
    /// The number of ranges that have a replica on the node.
    replica_count: usize,
    /// The number of ranges that the node leads.
    pub leader_count: usize,
}

/// Applies the placement rules to one view of the cluster.
pub(super) struct Planner<'a> {
    view: &'a RangesView,
    /// Each node's load, in the order of `view.nodes`.
    hosts: Vec<NodeLoad>,
}

impl RangesView {
    /// What the leader of the default group, `main`, should do next: change that group's members,
    /// or else the placement of a range. With `min_nodes` (the minimum cluster size), the voter
    /// count adapts to the available nodes, and dead nodes are removed down to that size.
    #[must_use]
    pub fn decide(&self, min_nodes: Option<usize>) -> Option<Decision> {
        self.scale(min_nodes).or_else(|| self.place())
    }

    /// The next decision about ranges, ignoring the membership of `main`.
    #[must_use]
    pub fn place(&self) -> Option<Decision> {
        let planner = Planner::new(self);

        // Finishing or canceling a move comes first, and only one move runs at a time.
        let progress = self
            .map
            .ranges
            .iter()
            .find_map(|range| planner.finish_or_cancel_move(range));
        if progress.is_some() || self.move_in_progress().is_some() {
            return progress;
        }
        // The placement rules, from most to least urgent. The first one that applies decides.
        let rules = [
            Planner::remove_excess_replica,
            Planner::evacuate,
            Planner::replenish,
            Planner::move_off_preemptible,
            Planner::separate_zones,
            Planner::balance,
            Planner::spread_leaders,
        ];

        let is_ready = |range: &&KeyRange| !range.is_moving() && self.has_leader(range);
        // Ranges with the most replicas on departing nodes come first. Among equals, the range with
        // the fewest past moves (the lowest `last_replica`) comes first, so that the disruption is
        // spread over all ranges.
        let mut ready: Vec<&KeyRange> = self.map.ranges.iter().filter(is_ready).collect();
        ready.sort_by_key(|range| {
            let departing = planner
                .hosts_of(range)
                .filter(|host| !host.label.accepts_replicas());
            (std::cmp::Reverse(departing.count()), range.last_replica)
        });
        rules
            .iter()
            .find_map(|rule| ready.iter().find_map(|range| rule(&planner, range)))
    }

    /// The range that is moving a replica, which makes all other moves wait. If a range has a dead
    /// replica and no leader, its move may never finish, and so does not count.
    #[must_use]
    pub fn move_in_progress(&self) -> Option<&KeyRange> {
        self.map.ranges.iter().find(|range| {
            let mut replicas = range.replicas.iter();
            let has_dead_replica =
                replicas.any(|replica| self.health(replica.node) == Health::Dead);
            range.is_moving() && (self.has_leader(range) || !has_dead_replica)
        })
    }
}

impl KeyRange {
    /// The decision that makes `node` the range's preferred leader, so that placement does not undo
    /// an operator's leadership transfer. `pinned` also keeps load balancing from choosing another
    /// leader. Returns `None` if nothing changes, or the node has no replica.
    #[must_use]
    pub fn prefer_leader_on(&self, node: NodeId, pinned: bool) -> Option<Decision> {
        let group = self.group;
        let replica = self.replica_on(node)?.id;
        if (self.preferred, self.leader_pinned) == (replica, pinned) {
            return None;
        }
        Action::PreferLeader {
            group,
            replica,
            pinned,
        }
        .with_reason(
            reason!("placement.leader", node, name = self.name)
                .due_to(reason!("placement.requested")),
        )
    }
}

impl<'a> Planner<'a> {
    pub fn new(view: &'a RangesView) -> Planner<'a> {
        let hosts = view.nodes.iter().map(|node| NodeLoad {
            label: view.map.label(node.id),
            health: node.health,
            is_voter: node.voter,
            replica_count: 0,
            leader_count: 0,
        });
        let mut planner = Planner {
            view,
            hosts: hosts.collect(),
        };
        for range in &view.map.ranges {
            let leader = planner.leader(range);
            for replica in &range.replicas {
                if let Some(at) = view.index_of_node(replica.node) {
                    planner.hosts[at].replica_count += 1;
                    planner.hosts[at].leader_count += usize::from(leader == Some(replica.node));
                }
            }
        }
        planner
    }

    /// Finishes a replica move once the range's leader reports the new membership, or cancels a
    /// move that depends on a dead node.
    fn finish_or_cancel_move(&self, range: &KeyRange) -> Option<Decision> {
        let view = self.view;
        let name = &range.name;
        let report = view.report(range.group).filter(|_| range.is_moving())?;
        // `range.moving` is the version (generation) of the range map in which the move started.
        let leader_knows_of_move = report.generation >= range.moving;
        if leader_knows_of_move && range.has_target_members(report) {
            return Action::FinishMove(range.group).with_reason(reason!("placement.moved", name));
        }
        let staying = range.replicas.iter().filter(|replica| !replica.leaving);
        let nodes: Vec<NodeId> = staying.clone().map(|replica| replica.node).collect();
        // Look for a dead node that blocks the move. A new replica always has to be alive. The
        // other replicas that stay matter only if too few of them are alive for a majority.
        let mut must_be_alive =
            staying.filter(|replica| replica.arriving || !view.has_live_majority(&nodes));
        let dead = must_be_alive
            .find(|replica| view.health(replica.node) == Health::Dead)?
            .node;
        // Canceling a move that only removes a replica leaves the range moving, but with no replica
        // that is being added or removed. There is then nothing more to cancel.
        let mut replicas = range.replicas.iter();
        if !replicas.any(|replica| replica.arriving || replica.leaving) {
            return None;
        }
        Action::CancelMove(range.group).with_reason(reason!(
            "placement.move_canceled",
            name,
            node = dead
        ))
    }

    /// Removes the least healthy replica of a range that has too many. Canceling a move starts the
    /// reverse move. If that is canceled too, both the old and the new replica stay.
    fn remove_excess_replica(&self, range: &KeyRange) -> Option<Decision> {
        if range.replicas.len() <= REPLICAS {
            return None;
        }
        let nodes = range.replicas.iter().map(|replica| replica.node);
        // `Health` is ordered from best to worst. Among equals, pick a node that is draining or
        // leaving, and then a preemptible one.
        let least_healthy = nodes.max_by_key(|node| {
            (
                self.view.health(*node),
                !self.view.map.label(*node).accepts_replicas(),
                self.view.map.label(*node).preemptible,
            )
        });
        self.plan_move(
            range,
            least_healthy,
            None,
            reason!("placement.too_many", wanted = REPLICAS),
        )
    }

    /// Moves a replica off a node that is removed, leaving, being drained or dead.
    fn evacuate(&self, range: &KeyRange) -> Option<Decision> {
        range.replicas.iter().find_map(|replica| {
            let from = replica.node;
            let host = self.host(from);
            let cause = match host {
                None => reason!("placement.removed", node = from),
                Some(host) if host.label.leaving => reason!("placement.leaving", node = from),
                Some(host) if host.label.draining => reason!("placement.draining", node = from),
                Some(host) if host.health == Health::Dead => reason!("placement.dead", node = from),
                Some(_) => return None,
            };
            // A dead node that is neither draining nor leaving may come back with its replica.
            let may_return = host.is_some_and(|host| host.label.accepts_replicas());
            // Preemptible nodes may be taken away without notice, and a range with replicas on two
            // of them would then lose its quorum. Waiting for the dead node is safer.
            let is_waiting_safer =
                |to: &NodeLoad| may_return && self.is_second_preemptible(range, Some(from), to);
            let to = self.best_target(range, Some(from), Health::Alive);
            let to = to.filter(|to| !is_waiting_safer(to));
            // Without a live target, the replica can only be dropped. Wait instead if its node may
            // come back, or if a briefly unresponsive (`Silent`) node could take the replica later.
            let future_target = || self.best_target(range, Some(from), Health::Silent);
            let should_wait = may_return || future_target().is_some();
            if to.is_none() && should_wait {
                return None;
            }
            // A node cannot leave the cluster while it has a range's only replica. As a last
            // resort, that replica therefore moves even to a node that is being drained.
            let blocks_leaving =
                range.replicas.len() == 1 && host.is_some_and(|host| host.label.leaving);
            let is_last_resort = |other: &&NodeLoad| {
                blocks_leaving && other.health.is_alive() && !other.label.leaving
            };
            let to = to.or_else(|| self.hosts.iter().find(is_last_resort));
            self.plan_move(range, Some(from), to, cause)
        })
    }

    /// Adds a replica to a range that has too few.
    fn replenish(&self, range: &KeyRange) -> Option<Decision> {
        let count = range.replicas.len();
        if count >= REPLICAS || (count == 1 && !self.has_enough_nodes(Health::Steady)) {
            return None;
        }
        let to = self.best_target(range, None, Health::Steady)?;
        self.plan_move(
            range,
            None,
            Some(to),
            reason!("placement.too_few", count, wanted = REPLICAS),
        )
    }

    /// Whether enough nodes are at least as healthy as `worst_health` for a full replica set. If
    /// not, a single replica stays alone, because a range with two stops when either fails.
    pub fn has_enough_nodes(&self, worst_health: Health) -> bool {
        let eligible =
            |host: &&NodeLoad| host.health <= worst_health && host.label.accepts_replicas();
        self.hosts.iter().filter(eligible).take(REPLICAS).count() == REPLICAS
    }

    /// If two of a range's replicas are on preemptible nodes, which may be taken away without
    /// notice, moves the less healthy one to a permanent node, even if an operator placed it.
    fn move_off_preemptible(&self, range: &KeyRange) -> Option<Decision> {
        // A range gets two such replicas if no other node was available, or if a node became
        // preemptible later. The filter keeps each preemptible host that is not the only one.
        let on_preemptible = self
            .hosts_of(range)
            .filter(|host| self.is_second_preemptible(range, Some(host.label.node), host));
        let least_healthy = on_preemptible.max_by_key(|host| host.health)?;
        let from = Some(least_healthy.label.node);
        let to = self.best_target(range, from, Health::Steady);
        let to = to.filter(|to| !to.label.preemptible)?;
        self.plan_move(
            range,
            from,
            Some(to),
            reason!("placement.needs_preemptible"),
        )
    }

    /// Moves a replica out of a zone that has another replica of the same range.
    fn separate_zones(&self, range: &KeyRange) -> Option<Decision> {
        self.movable_hosts(range)?.into_iter().find_map(|host| {
            let from = Some(host.label.node);
            if self.replicas_in_same_zone(range, from, host) == 0 {
                return None;
            }
            let to = self.best_target(range, from, Health::Steady);
            let to = to.filter(|to| {
                self.replicas_in_same_zone(range, from, to) == 0
                    && !self.is_second_preemptible(range, from, to)
            })?;
            let cause = reason!("placement.same_zone", zone = host.label.zone);
            self.plan_move(range, from, Some(to), cause)
        })
    }

    /// Moves a replica to a node that hosts at least two replicas fewer, unless that would put more
    /// of the range's replicas in one zone, or a second one on a preemptible node.
    fn balance(&self, range: &KeyRange) -> Option<Decision> {
        let pairs = self.movable_hosts(range)?.into_iter().filter_map(|host| {
            let from = Some(host.label.node);
            let to = self.best_target(range, from, Health::Steady)?;
            let is_as_safe = self.replicas_in_same_zone(range, from, to)
                <= self.replicas_in_same_zone(range, from, host)
                && !self.is_second_preemptible(range, from, to);
            (is_as_safe && host.replica_count >= to.replica_count + 2).then_some((host, to))
        });
        let (from, to) = pairs.max_by_key(|(from, to)| from.replica_count - to.replica_count)?;
        let cause = reason!(
            "placement.replica_load",
            from_node = from.label.node,
            more = from.replica_count,
            to_node = to.label.node,
            fewer = to.replica_count
        );
        self.plan_move(range, Some(from.label.node), Some(to), cause)
    }

    /// Moves a range's leadership to the node that leads the fewest ranges, if the current leader's
    /// node leads at least two more.
    fn spread_leaders(&self, range: &KeyRange) -> Option<Decision> {
        // Keep a leader that an operator chose, as long as its replica exists.
        if range.leader_pinned && range.node_of(range.preferred).is_some() {
            return None;
        }
        let from = self.host(self.leader(range)?)?;
        let eligible = self
            .hosts_of(range)
            .filter(|host| host.health == Health::Steady && host.label.accepts_replicas());
        let to = eligible
            .min_by_key(|host| host.leader_count)
            .filter(|to| from.leader_count >= to.leader_count + 2)?;
        let group = range.group;
        let replica = range.replica_on(to.label.node)?.id;
        let summary = reason!("placement.leader", node = to.label.node, name = range.name);
        let cause = reason!(
            "placement.leader_load",
            from_node = from.label.node,
            more = from.leader_count,
            to_node = to.label.node,
            fewer = to.leader_count
        );
        let pinned = false;
        Action::PreferLeader {
            group,
            replica,
            pinned,
        }
        .with_reason(summary.due_to(cause))
    }

    /// Plans to remove the replica on node `from` and add one on `to`, where either is optional.
    /// Returns `None` unless a majority of the replicas is alive afterward, or if `to` has yet to
    /// report whether it is preemptible.
    pub fn plan_move(
        &self,
        range: &KeyRange,
        from: Option<NodeId>,
        to: Option<&NodeLoad>,
        cause: Reason,
    ) -> Option<Decision> {
        let group = range.group;
        let name = &range.name;
        let to = to.map(|host| host.label.node);
        let nodes = range.replicas.iter().map(|replica| replica.node);
        let after: Vec<NodeId> = nodes.filter(|node| Some(*node) != from).chain(to).collect();
        let summary = match (from, to) {
            _ if !self.view.has_live_majority(&after) => return None,
            (_, Some(node)) if self.view.map.awaits_label(node) => return None,
            (Some(from_node), Some(to_node)) => reason!("placement.move", name, from_node, to_node),
            (None, Some(node)) => reason!("placement.grow", name, node),
            (Some(node), None) if after.len() >= REPLICAS => reason!("placement.trim", name, node),
            (_, None) => reason!("placement.shrink", name),
        };
        let pinned = false;
        Action::Move {
            group,
            from,
            to,
            pinned,
        }
        .with_reason(summary.due_to(cause))
    }

    /// The best node for a new replica of a range, assuming that the replica on node `from` is
    /// removed. Only nodes that are at least as healthy as `worst_health` qualify.
    pub fn best_target(
        &self,
        range: &KeyRange,
        from: Option<NodeId>,
        worst_health: Health,
    ) -> Option<&NodeLoad> {
        let are_nodes_scarce = !self.has_enough_nodes(worst_health);
        let candidates = self.hosts.iter().filter(|host| {
            host.health <= worst_health
                && host.label.accepts_replicas()
                && range.replica_on(host.label.node).is_none()
        });
        // Each tuple field is a drawback, the most serious first, and `false` sorts before `true`.
        //
        // With too few nodes for a full replica set, prefer a voter of the default group, `main`.
        // A range is unavailable while `main` has no leader, so it depends on those voters anyway.
        candidates.min_by_key(|host| {
            (
                self.is_second_preemptible(range, from, host),
                self.view.map.awaits_label(host.label.node),
                host.label.full,
                self.replicas_in_same_zone(range, from, host),
                are_nodes_scarce && !host.is_voter,
                host.replica_count,
            )
        })
    }

    /// Whether a replica on `host` would be the range's second one on a preemptible node, which may
    /// be taken away without notice. The replica on node `from` is about to leave and does not
    /// count.
    fn is_second_preemptible(
        &self,
        range: &KeyRange,
        from: Option<NodeId>,
        host: &NodeLoad,
    ) -> bool {
        host.label.preemptible
            && self
                .hosts_of(range)
                .any(|other| other.label.preemptible && Some(other.label.node) != from)
    }

    /// The number of the range's replicas in the zone of `host`, not counting the one on node
    /// `from`.
    fn replicas_in_same_zone(
        &self,
        range: &KeyRange,
        from: Option<NodeId>,
        host: &NodeLoad,
    ) -> usize {
        if host.label.zone.is_empty() {
            return 0;
        }
        let others = self
            .hosts_of(range)
            .filter(|other| Some(other.label.node) != from);
        others
            .filter(|other| other.label.zone == host.label.zone)
            .count()
    }

    /// The nodes that host a range, if load and zone balancing may move its replicas. That requires
    /// that there are several, that all of their nodes have been healthy for a while, and that no
    /// operator has placed (pinned) them.
    fn movable_hosts(&self, range: &KeyRange) -> Option<Vec<&NodeLoad>> {
        let hosts: Vec<&NodeLoad> = self.hosts_of(range).collect();
        let steady = hosts.iter().all(|host| host.health == Health::Steady);
        (steady && !range.pinned && hosts.len() > 1).then_some(hosts)
    }

    /// The node that leads a range or is about to: the preferred leader if it is alive, and
    /// otherwise the leader that has last reported.
    fn leader(&self, range: &KeyRange) -> Option<NodeId> {
        let preferred = range.node_of(range.preferred);
        let preferred = preferred.filter(|node| self.view.health(*node).is_alive());
        preferred.or_else(|| range.node_of(self.view.report(range.group)?.replica))
    }

    fn hosts_of<'s>(&'s self, range: &KeyRange) -> impl Iterator<Item = &'s NodeLoad> {
        range
            .replicas
            .iter()
            .filter_map(|replica| self.host(replica.node))
    }

    pub fn host(&self, node: NodeId) -> Option<&NodeLoad> {
        self.view.index_of_node(node).map(|at| &self.hosts[at])
    }
}
