//! Runs watch clients on every group, and checks that an isolated replica reports the loss of its leader.
//!
//! The server cancels idle watches on that report. Without it, a partition would look like a quiet store.

mod model;
mod watchers;

use super::clients::Observation;
use super::users::AccessHistory;
use crate::runner::{CheckError, Context, Plugin};
use raftwerk_core::{Members, NodeId, Raft, quorum};
use raftwerk_node::node::MAIN;
use raftwerk_sim::{GroupView, NodeEvent};
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::view::NodeCondition::Up;
use std::collections::{BTreeMap, BTreeSet};
use watchers::Watchers;

/// How many election timeouts an isolated replica may take to report that it has no leader. A
/// leader steps down within two, and the other two allow for slow hosts and clocks.
const ELECTION_TIMEOUTS: u64 = 4;

/// The watch workload, by group ID.
#[derive(Default)]
pub struct Watches(BTreeMap<GroupId, GroupWatches>);

struct GroupWatches {
    watchers: Watchers,
    access: AccessHistory,
    /// For each replica that claims to know a leader, the last time at which it could have had one.
    last_contact: BTreeMap<u64, u64>,
    /// The replicas that were cut off from all peers at the last check, and must soon report that
    /// they have no leader.
    isolated: BTreeSet<u64>,
}

impl Plugin for Watches {
    fn tick(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        if !cx.cluster.group(MAIN).setup().as_server {
            return Ok(());
        }
        self.0.retain(|group, _| !cx.recovered.contains(group));
        for group in cx.cluster.groups() {
            let state = self.0.entry(group).or_insert_with(|| GroupWatches {
                watchers: Watchers::new(cx.cluster.group(group).setup().seed),
                access: AccessHistory::default(),
                last_contact: BTreeMap::new(),
                isolated: BTreeSet::new(),
            });
            for observation in cx
                .clients
                .observations
                .iter()
                .filter(|observation| observation.group == group)
            {
                state
                    .watchers
                    .observe(observation.replica.0, &observation.event);
                state.access.observe(observation);
                state.observe_leader(observation, cx.cluster.now());
            }
            // Transmission hints count as contact. A false one arrives even over a cut link.
            for (&replica, since) in &mut state.last_contact {
                let view = cx.cluster.group(group).raft(replica).map(Raft::view);
                if let Some(view) = view
                    && let Some((leader, membership)) = view.leader().zip(view.membership())
                {
                    let hinted_at = |peer: NodeId| {
                        let hint = cx.hinted_at.get(&(group, replica, peer.0));
                        hint.copied().unwrap_or(0)
                    };
                    let contact = hinted_contact(view.id(), leader, &membership.members, hinted_at);
                    *since = contact.max(*since).min(cx.cluster.now());
                }
            }
            state.check_isolated(cx.cluster.group(group))?;
            state
                .watchers
                .tick(&mut cx.cluster.group_mut(group), &state.access)?;
            // Count two situations separately for `main`, so that tests can require them there.
            for (name, count) in std::mem::take(&mut state.watchers.counters).iter() {
                match (group, name) {
                    (MAIN, "watches.events") => cx.count("watches.events_in_main", count),
                    (MAIN, "watches.compacted") => cx.count("watches.compacted_in_main", count),
                    _ => cx.count(name, count),
                }
            }
        }
        Ok(())
    }
}

/// The last time up to which hints justify a replica's belief in its leader. A follower needs a hint
/// about the leader, and a leader needs hints about a quorum.
fn hinted_contact(
    replica: NodeId,
    leader: NodeId,
    members: &Members,
    hinted_at: impl Fn(NodeId) -> u64,
) -> u64 {
    if replica != leader {
        return hinted_at(leader);
    }
    quorum::agreed(members, |voter| {
        if voter == leader {
            u64::MAX
        } else {
            hinted_at(voter)
        }
    })
}

impl GroupWatches {
    /// Tracks whether a replica believes that it has a leader.
    fn observe_leader(&mut self, observation: &Observation, now: u64) {
        match observation.event {
            NodeEvent::KnowsLeader(true) => self.last_contact.insert(observation.replica.0, now),
            NodeEvent::KnowsLeader(false) => {
                let was_isolated = self.isolated.remove(&observation.replica.0);
                self.watchers
                    .counters
                    .add("watches.isolation_reported", was_isolated.into());
                self.last_contact.remove(&observation.replica.0)
            }
            NodeEvent::Started => self.last_contact.remove(&observation.replica.0),
            _ => None,
        };
    }

    /// Checks that no replica still claims to know a leader long after it was cut off from all peers.
    fn check_isolated(&mut self, group: GroupView) -> Result<(), CheckError> {
        let setup = group.setup();
        let timeout = ELECTION_TIMEOUTS * setup.timing.election_max.0 + 2 * setup.host.apply_max;
        self.isolated.clear();
        for (&replica, since) in &mut self.last_contact {
            // A sole voter leads without hearing from anyone.
            let needs_peers = group.raft(replica).is_some_and(|raft| {
                raft.view()
                    .membership()
                    .is_some_and(|membership| membership.members.voters != [raft.view().id()])
            });
            let is_reachable =
                (1..=setup.nodes).any(|peer| peer != replica && group.reaches(peer, replica));
            // Without CheckQuorum, an isolated leader never steps down.
            let keeps_leading =
                !setup.switches.check_quorum && group.leaders().any(|leader| leader.0 == replica);
            // Restart the timer while the replica can still have a leader, or is not running.
            if is_reachable
                || keeps_leading
                || !needs_peers
                || !matches!(group.node_status(replica), Some((.., Up)))
            {
                *since = group.world.now();
            } else if group.world.now() > *since + timeout {
                return Err(CheckError::in_group(
                    setup.group,
                    format!(
                        "a watch stays open at an isolated replica: S{replica} of group {}",
                        setup.group
                    ),
                ));
            } else {
                self.isolated.insert(replica);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_needs_hints_about_a_quorum() {
        let members = Members::of_voters((1..=5).map(NodeId));
        let leader = NodeId(1);
        // The hint about peer `n` arrived at time `10 * n`. Node 6 is no voter.
        let contact = |replica, peers: &[u64]| {
            let hinted_at = |NodeId(peer)| if peers.contains(&peer) { 10 * peer } else { 0 };
            hinted_contact(NodeId(replica), leader, &members, hinted_at)
        };
        assert_eq!(contact(1, &[5]), 0);
        assert_eq!(contact(1, &[1, 5, 6]), 0);
        assert_eq!(contact(1, &[2, 5]), 20);
        assert_eq!(contact(2, &[3, 4, 5]), 0);
        assert_eq!(contact(2, &[1]), 10);
    }
}
