//! Decides where replicas and leaders belong. The first rule that applies to any range is used:
//!
//! | rule           | when                                                   |
//! |----------------|--------------------------------------------------------|
//! | follow         | a move is complete, or cannot be completed             |
//! | trim           | a range has too many replicas                          |
//! | evacuate       | a replica is on a node that is dead, or being emptied  |
//! | replenish      | a range has too few replicas                           |
//! | separate       | two replicas share a zone, and another zone has none   |
//! | balance        | a node holds two replicas more than another            |
//! | spread leaders | a node leads two ranges more than another              |
//!
//! Guarantees: one move at a time, not counting a range that has lost its majority; most replicas of a
//! range answer after each move; while nodes stay as they are, the decisions come to an end.

use super::{Action, Decision, Health, KeyRange, NodeLabel, REPLICAS, RangesView, Reason};
use crate::reason;

/// A node with its load.
pub(super) struct Host {
    pub label: NodeLabel,
    health: Health,
    pub is_voter: bool,
    replicas: usize,
    pub leads: usize,
}

/// A view with the load of its nodes, in their order.
pub(super) struct Placement<'a> {
    view: &'a RangesView,
    hosts: Vec<Host>,
}

impl RangesView {
    /// The next decision of the leader of `main`. With a `floor`, the voters follow the nodes that are
    /// there, and dead nodes are removed down to that number.
    #[must_use]
    pub fn decide(&self, floor: Option<usize>) -> Option<Decision> {
        self.scale(floor).or_else(|| self.place())
    }

    /// The next decision about ranges alone.
    #[must_use]
    pub fn place(&self) -> Option<Decision> {
        let placement = Placement::new(self);
        let followed = self
            .map
            .ranges
            .iter()
            .find_map(|range| placement.follow(range));
        if followed.is_some() || self.move_in_progress().is_some() {
            return followed;
        }
        let rules = [
            Placement::trim,
            Placement::evacuate,
            Placement::replenish,
            Placement::separate,
            Placement::balance,
            Placement::spread_leaders,
        ];
        let is_ready = |range: &&KeyRange| range.moving == 0 && self.report(range.group).is_some();
        // Ranges take turns, or the clients of the first one would bear every move.
        let mut ready: Vec<&KeyRange> = self.map.ranges.iter().filter(is_ready).collect();
        // Those that would suffer most if the nodes that are being emptied went now come first.
        ready.sort_by_key(|range| {
            let going = placement.holders(range).filter(|host| !host.label.serves());
            (std::cmp::Reverse(going.count()), range.last_replica)
        });
        rules
            .iter()
            .find_map(|rule| ready.iter().find_map(|range| rule(&placement, range)))
    }

    /// The range whose move keeps others waiting.
    #[must_use]
    pub fn move_in_progress(&self) -> Option<&KeyRange> {
        self.map.ranges.iter().find(|range| {
            let mut replicas = range.replicas.iter();
            range.moving > 0
                && (self.report(range.group).is_some()
                    || replicas.all(|replica| self.health(replica.node) != Health::Dead))
        })
    }
}

impl KeyRange {
    /// The decision that keeps the lead on a node to which an operator has transferred it, unless the map
    /// has that already. If the operator has named the node, the lead is `pinned` there.
    #[must_use]
    pub fn keep_lead_on(&self, node: u64, pinned: bool) -> Option<Decision> {
        let (group, replica) = (self.group, self.on(node)?.id);
        if (self.preferred, self.leader_pinned) == (replica, pinned) {
            return None;
        }
        Action::Prefer {
            group,
            replica,
            pinned,
        }
        .because(
            reason!("placement.leader", node, name = self.name)
                .due_to(reason!("placement.requested")),
        )
    }
}

impl<'a> Placement<'a> {
    pub fn new(view: &'a RangesView) -> Placement<'a> {
        let hosts = view.nodes.iter().map(|node| Host {
            label: view.map.label(node.id),
            health: node.health,
            is_voter: node.voter,
            replicas: 0,
            leads: 0,
        });
        let mut placement = Placement {
            view,
            hosts: hosts.collect(),
        };
        for range in &view.map.ranges {
            let leader = placement.leader(range);
            for replica in &range.replicas {
                if let Some(at) = view.position(replica.node) {
                    placement.hosts[at].replicas += 1;
                    placement.hosts[at].leads += usize::from(leader == Some(replica.node));
                }
            }
        }
        placement
    }

    fn follow(&self, range: &KeyRange) -> Option<Decision> {
        let (view, name) = (self.view, &range.name);
        let report = view.report(range.group).filter(|_| range.moving > 0)?;
        if report.generation >= range.moving && range.matches(report) {
            return Action::Finish(range.group).because(reason!("placement.moved", name));
        }
        let staying = range.replicas.iter().filter(|replica| !replica.leaving);
        let nodes: Vec<u64> = staying.clone().map(|replica| replica.node).collect();
        let mut needed = staying.filter(|replica| replica.arriving || !view.has_majority(&nodes));
        let dead = needed
            .find(|replica| view.health(replica.node) == Health::Dead)?
            .node;
        let mut replicas = range.replicas.iter();
        if !replicas.any(|replica| replica.arriving || replica.leaving) {
            return None;
        }
        Action::CallOff(range.group).because(reason!("placement.move_canceled", name, node = dead))
    }

    /// If the way back from a move is called off too, both the old and the new replica stay.
    fn trim(&self, range: &KeyRange) -> Option<Decision> {
        if range.replicas.len() <= REPLICAS {
            return None;
        }
        let nodes = range.replicas.iter().map(|replica| replica.node);
        let worst = nodes.max_by_key(|node| {
            (
                self.view.health(*node),
                !self.view.map.label(*node).serves(),
            )
        });
        self.shift(
            range,
            worst,
            None,
            reason!("placement.too_many", wanted = REPLICAS),
        )
    }

    fn evacuate(&self, range: &KeyRange) -> Option<Decision> {
        range.replicas.iter().find_map(|replica| {
            let from = replica.node;
            let host = self.host(from);
            let why = match host {
                None => reason!("placement.removed", node = from),
                Some(host) if host.label.leaving => reason!("placement.leaving", node = from),
                Some(host) if host.label.draining => reason!("placement.draining", node = from),
                Some(host) if host.health == Health::Dead => reason!("placement.dead", node = from),
                Some(_) => return None,
            };
            let to = self.best(range, Some(from), Health::Alive);
            // A dead node may return, and so may a silent one that could take the replica.
            let waits = host.is_some_and(|host| host.label.serves())
                || self.best(range, Some(from), Health::Silent).is_some();
            if to.is_none() && waits {
                return None;
            }
            // The last replica cannot be dropped, and would keep its node from leaving for ever.
            let is_stuck = range.replicas.len() == 1 && host.is_some_and(|host| host.label.leaving);
            let stays = |other: &&Host| is_stuck && other.health.is_alive() && !other.label.leaving;
            let to = to.or_else(|| self.hosts.iter().find(stays));
            self.shift(range, Some(from), to, why)
        })
    }

    fn replenish(&self, range: &KeyRange) -> Option<Decision> {
        let count = range.replicas.len();
        if count >= REPLICAS || (count == 1 && !self.has_nodes_for_all(Health::Steady)) {
            return None;
        }
        let to = self.best(range, None, Health::Steady)?;
        self.shift(
            range,
            None,
            Some(to),
            reason!("placement.too_few", count, wanted = REPLICAS),
        )
    }

    /// Whether there are nodes for all replicas of a range. If not, a single replica stays alone,
    /// because a range with two stops when either of them fails.
    pub fn has_nodes_for_all(&self, worst: Health) -> bool {
        let able = |host: &&Host| host.health <= worst && host.label.serves();
        self.hosts.iter().filter(able).take(REPLICAS).count() == REPLICAS
    }

    fn separate(&self, range: &KeyRange) -> Option<Decision> {
        self.calm(range)?.into_iter().find_map(|host| {
            let from = Some(host.label.node);
            if self.neighbours(range, from, host) == 0 {
                return None;
            }
            let to = self.best(range, from, Health::Steady);
            let to = to.filter(|to| self.neighbours(range, from, to) == 0)?;
            let why = reason!("placement.same_zone", zone = host.label.zone);
            self.shift(range, from, Some(to), why)
        })
    }

    fn balance(&self, range: &KeyRange) -> Option<Decision> {
        let pairs = self.calm(range)?.into_iter().filter_map(|host| {
            let from = Some(host.label.node);
            let to = self.best(range, from, Health::Steady)?;
            let as_safe = self.neighbours(range, from, to) <= self.neighbours(range, from, host);
            (as_safe && host.replicas >= to.replicas + 2).then_some((host, to))
        });
        let (from, to) = pairs.max_by_key(|(from, to)| from.replicas - to.replicas)?;
        let why = reason!(
            "placement.replica_load",
            from_node = from.label.node,
            more = from.replicas,
            to_node = to.label.node,
            fewer = to.replicas
        );
        self.shift(range, Some(from.label.node), Some(to), why)
    }

    fn spread_leaders(&self, range: &KeyRange) -> Option<Decision> {
        if range.leader_pinned && range.node_of(range.preferred).is_some() {
            return None;
        }
        let from = self.host(self.leader(range)?)?;
        let able = self
            .holders(range)
            .filter(|host| host.health == Health::Steady && host.label.serves());
        let to = able
            .min_by_key(|host| host.leads)
            .filter(|to| from.leads >= to.leads + 2)?;
        let (group, replica) = (range.group, range.on(to.label.node)?.id);
        let what = reason!("placement.leader", node = to.label.node, name = range.name);
        let why = reason!(
            "placement.leader_load",
            from_node = from.label.node,
            more = from.leads,
            to_node = to.label.node,
            fewer = to.leads
        );
        let pinned = false;
        Action::Prefer {
            group,
            replica,
            pinned,
        }
        .because(what.due_to(why))
    }

    /// A move, if most replicas answer after it.
    pub fn shift(
        &self,
        range: &KeyRange,
        from: Option<u64>,
        to: Option<&Host>,
        why: Reason,
    ) -> Option<Decision> {
        let (group, name, to) = (range.group, &range.name, to.map(|host| host.label.node));
        let nodes = range.replicas.iter().map(|replica| replica.node);
        let after: Vec<u64> = nodes.filter(|node| Some(*node) != from).chain(to).collect();
        let what = match (from, to) {
            _ if !self.view.has_majority(&after) => return None,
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
        .because(what.due_to(why))
    }

    /// The best node for another replica, if the one on `from` goes.
    pub fn best(&self, range: &KeyRange, from: Option<u64>, worst: Health) -> Option<&Host> {
        let is_enough = self.has_nodes_for_all(worst);
        let free = self.hosts.iter().filter(|host| {
            host.health <= worst && host.label.serves() && range.on(host.label.node).is_none()
        });
        free.min_by_key(|host| {
            (
                host.label.full,
                self.neighbours(range, from, host),
                !is_enough && !host.is_voter,
                host.replicas,
            )
        })
    }

    /// The replicas in the zone of a node, without the one on `from`.
    fn neighbours(&self, range: &KeyRange, from: Option<u64>, host: &Host) -> usize {
        if host.label.zone.is_empty() {
            return 0;
        }
        let others = self
            .holders(range)
            .filter(|other| Some(other.label.node) != from);
        others
            .filter(|other| other.label.zone == host.label.zone)
            .count()
    }

    /// The nodes of a range, if it may be moved without need. A single replica waits for more.
    fn calm(&self, range: &KeyRange) -> Option<Vec<&Host>> {
        let hosts: Vec<&Host> = self.holders(range).collect();
        let steady = hosts.iter().all(|host| host.health == Health::Steady);
        (steady && !range.pinned && hosts.len() > 1).then_some(hosts)
    }

    /// The node that leads a range, or is about to.
    fn leader(&self, range: &KeyRange) -> Option<u64> {
        let preferred = range.node_of(range.preferred);
        let preferred = preferred.filter(|node| self.view.health(*node).is_alive());
        preferred.or_else(|| range.node_of(self.view.report(range.group)?.replica))
    }

    fn holders<'s>(&'s self, range: &KeyRange) -> impl Iterator<Item = &'s Host> {
        range
            .replicas
            .iter()
            .filter_map(|replica| self.host(replica.node))
    }

    pub fn host(&self, node: u64) -> Option<&Host> {
        self.view.position(node).map(|at| &self.hosts[at])
    }
}
