//! Decides when a node that does not report is unreachable. The page alone cannot tell, because only its
//! stream may have failed. So the node in use must have lost its connection to that node too.

use super::history::LiveHistory;
use super::node::{Node, shifted};
use raftwerk_core::trace::Role;
use raftwerk_wire::metrics::{MAX_LISTED, Outage};
use raftwerk_wire::view::NodeCondition;
use std::collections::BTreeMap;

/// A working node reports more often than this. All times are in microseconds.
pub const MAX_SILENCE: u64 = 1_500_000;
/// How long a stream may take to open.
const CONNECT_TIME: u64 = 3_000_000;
/// A node may work for this long after its last report.
const REPORT_DELAY: u64 = 700_000;

/// The outages that this page has seen. They outlive the nodes that confirmed them.
#[derive(Default)]
pub struct Witnessed {
    pub sightings: Vec<Sighting>,
    /// For each node whose evidence contradicts `sightings`, since when it does.
    doubts: BTreeMap<u64, u64>,
    /// When the page last changed nodes.
    pub moved_at: Option<u64>,
}

/// An outage according to one node, which may itself be the one that is cut off.
pub struct Sighting {
    pub outage: Outage,
    pub witness: u64,
    pub noticed_at: u64,
    /// The page had never heard from the node, so the outage may have begun at any earlier time.
    pub is_undated: bool,
}

impl Witnessed {
    /// The outage of a removed member never ends, so nothing else would evict it.
    pub fn remove_node(&mut self, id: u64) {
        self.sightings.retain(|seen| seen.outage.node != id);
        self.doubts.remove(&id);
    }
}

impl LiveHistory {
    /// Takes note of whether `witness`, the node in use, has a connection to the member `id`.
    pub fn on_peer_state(&mut self, now: u64, witness: u64, id: u64, is_connected: bool) {
        let node = self.state_at(id, u64::MAX);
        let last_seen = node.and_then(|node| node.last_seen);
        let is_reporting = node.is_some_and(|node| node.connected)
            && last_seen.is_some_and(|seen| now < seen + MAX_SILENCE);
        let seems_down =
            !is_connected && !is_reporting && !self.reaches_another_node(id, last_seen, now);
        // A node that is joining or cut off has no connection either.
        let is_certain = last_seen.is_some() && !self.has_cut(id, now);
        // A process that reports as soon as the page has changed nodes was never down. The previous node was isolated.
        if is_reporting
            && self
                .witnessed
                .moved_at
                .is_some_and(|at| now < at + CONNECT_TIME)
        {
            let boot = |moment| self.state_at(id, moment).map(|node| node.boot);
            let is_false = |Sighting { outage, .. }: &Sighting| {
                outage.node == id && outage.end.is_none() && boot(outage.start) == boot(u64::MAX)
            };
            if let Some(index) = self.witnessed.sightings.iter().position(is_false) {
                self.witnessed.sightings.remove(index);
            }
        }
        let Witnessed {
            sightings, doubts, ..
        } = &mut self.witnessed;
        let mut outages = sightings.iter_mut().map(|sighting| &mut sighting.outage);
        let last = outages.rfind(|outage| outage.node == id);
        let previous_end = last.as_ref().and_then(|outage| outage.end);
        let open = last.filter(|outage| outage.end.is_none());
        if open.is_some() == seems_down {
            doubts.remove(&id);
            return;
        }
        let since = *doubts.entry(id).or_insert(now);
        let has_lasted = now >= since + CONNECT_TIME;
        match open {
            Some(outage) if is_reporting || has_lasted => outage.end = Some(now),
            None if is_certain || has_lasted => {
                let start = last_seen.filter(|seen| Some(seen + MAX_SILENCE) > previous_end);
                let start = start.map_or(since, |seen| seen + 1);
                sightings.push(Sighting {
                    outage: Outage {
                        node: id,
                        peer: None,
                        start,
                        end: None,
                    },
                    witness,
                    noticed_at: now,
                    is_undated: last_seen.is_none(),
                });
                if sightings.len() > MAX_LISTED
                    && let Some(oldest) = sightings.iter().position(|old| old.outage.end.is_some())
                {
                    sightings.remove(oldest);
                }
            }
            _ => return,
        }
        doubts.remove(&id);
    }

    /// Whether a node's leader or follower has heard from it recently, and after the page last did.
    fn reaches_another_node(&self, id: u64, last_seen: Option<u64>, now: u64) -> bool {
        let contact = |other: &Node| {
            let view = other.reported_state()?;
            let at = if view.role == Role::Follower && view.leader == Some(id) {
                // Each message from the leader restarts the election timer.
                view.election?.set
            } else {
                view.peers.iter().find(|peer| peer.id == id)?.last_contact?
            };
            Some(shifted(at, other.clock_offset?))
        };
        let nodes = self
            .nodes()
            .filter_map(|(other, _)| self.state_at(other, now));
        nodes
            .filter(|node| node.condition(now) == NodeCondition::Up)
            .filter_map(contact)
            .any(|at| {
                at.saturating_add(MAX_SILENCE) > now && at > last_seen.unwrap_or(0) + REPORT_DELAY
            })
    }

    /// Whether fault injection had cut a link of this node.
    pub fn has_cut(&self, id: u64, moment: u64) -> bool {
        self.nodes().any(|(from, _)| {
            let node = self.state_at(from, moment);
            node.is_some_and(|node| node.cuts.iter().any(|to| from == id || *to == id))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn open_outage_outlives_many_brief_ones() {
        let mut history = LiveHistory::default();
        let mut now = 0;
        let mut observe = |id, is_connected| {
            for _ in 0..2 {
                now += CONNECT_TIME;
                history.on_peer_state(now, 1, id, is_connected);
            }
        };
        observe(2, false);
        for _ in 0..2 * MAX_LISTED {
            observe(3, false);
            observe(3, true);
        }
        let sightings = &history.witnessed.sightings;
        assert_eq!(sightings.len(), MAX_LISTED);
        assert_eq!(
            (sightings[0].outage.node, sightings[0].outage.end),
            (2, None)
        );
    }
}
