//! Compares each Raft group with its state one tick earlier, to find its surprises.

use super::facts::Fact;
use super::surprises::Surprise;
use super::views::group_ids;
use raftwerk_core::trace::Role;
use raftwerk_sim::ranges::{Cluster, Event};
use raftwerk_sim::{Observation, Observations, Observed};
use raftwerk_wire::ids::{GroupId, ReplicaId};
use raftwerk_wire::ranges::MAIN_GROUP;
use raftwerk_wire::view::CommandView;
use std::collections::BTreeMap;

#[derive(Clone, Default)]
pub struct Observer {
    groups: BTreeMap<GroupId, GroupState>,
    /// The groups without a majority.
    pub stuck: Vec<GroupId>,
    /// The one that holds up the key migration.
    blocking: Option<GroupId>,
}

#[derive(Clone, Default)]
struct GroupState {
    observations: Observations,
    /// The replicas that consider themselves leader, with their terms.
    leaders: Vec<(ReplicaId, u64)>,
}

impl Observer {
    /// Lost state, failed elections and leaders that have resigned.
    pub fn surprises(&mut self, cluster: &Cluster) -> Vec<Fact> {
        self.groups
            .retain(|group, _| !cluster.map().is_retired(*group));
        let mut facts = Vec::new();
        for group in group_ids(cluster) {
            let state = self.groups.entry(group).or_default();
            let found = [
                state.resignations(cluster, group),
                state.losses(cluster, group),
            ]
            .concat();
            facts.extend(
                found
                    .into_iter()
                    .map(|surprise| Fact::surprise(cluster, group, surprise)),
            );
        }
        facts
    }

    /// The groups that have lost or regained a majority, and the changes that wait for one.
    pub fn majorities(
        &mut self,
        cluster: &Cluster,
        stuck: Vec<GroupId>,
        action: Option<&Event>,
    ) -> Vec<Fact> {
        let map = cluster.map();
        let names = |these: &[GroupId], except: &[GroupId]| {
            let groups =
                group_ids(cluster).filter(|group| these.contains(group) && !except.contains(group));
            let names = Vec::from_iter(groups.map(|group| map.name_of(group).to_string()));
            (!names.is_empty()).then_some(names)
        };
        let mut facts = Vec::from_iter(names(&self.stuck, &stuck).map(Fact::MajorityRegained));
        facts.extend(names(&stuck, &self.stuck).map(Fact::MajorityLost));
        let mut needed = map
            .migration
            .iter()
            .flat_map(|migration| [MAIN_GROUP, migration.source, migration.target]);
        let blocking = needed.find(|group| stuck.contains(group));
        let awaited = match action {
            Some(Event::Change(_) | Event::Join | Event::Stop(_))
                if stuck.contains(&MAIN_GROUP) =>
            {
                Some(MAIN_GROUP)
            }
            _ => blocking.filter(|_| blocking != self.blocking),
        };
        facts.extend(awaited.map(|group| Fact::surprise(cluster, group, Surprise::ChangeWaits)));
        self.blocking = blocking;
        self.stuck = stuck;
        facts
    }
}

impl GroupState {
    fn resignations(&mut self, cluster: &Cluster, group: GroupId) -> Vec<Surprise> {
        let view = cluster.group(group);
        let mut surprises = Vec::new();
        let before = std::mem::take(&mut self.leaders);
        for raft in (1..=view.setup().nodes).filter_map(|replica| view.raft(replica)) {
            let raft = raft.view();
            let tenure = (raft.id(), raft.term().0);
            // Within its term, a leader also steps down when it is removed from the group.
            let is_voter = || {
                raft.membership()
                    .is_some_and(|known| known.members.is_voter(raft.id()))
            };
            if raft.role() == Role::Leader {
                self.leaders.push(tenure);
            } else if before.contains(&tenure) && is_voter() {
                surprises.push(Surprise::Resigned(cluster.node_of(group, raft.id()).0));
            }
        }
        surprises
    }

    fn losses(&mut self, cluster: &Cluster, group: GroupId) -> Vec<Surprise> {
        let mut surprises = Vec::new();
        let mut failed_terms = Vec::new();
        for (replica, kind) in self.observations.update(cluster.group(group)) {
            // The simulator destroys a replica that has moved away by crashing it.
            if cluster
                .map()
                .group(group)
                .is_some_and(|range| range.node_of(ReplicaId(replica)).is_none())
            {
                continue;
            }
            let mut seen = Observation {
                position: 0,
                time: cluster.now(),
                node: replica,
                kind,
            };
            seen.map_nodes(|replica| cluster.node_of(group, ReplicaId(replica)).0);
            let node = seen.node;
            match seen.kind {
                Observed::LostEntries { cause, .. } => {
                    for entry in seen.kind.lost_entries() {
                        if let Some(CommandView::Write(label)) = entry.command {
                            surprises.push(Surprise::Deleted { node, label, cause });
                        }
                    }
                }
                Observed::LostHardState { term, vote, .. } => {
                    surprises.push(Surprise::Forgot { node, term, vote })
                }
                Observed::FailedElection(election) if !failed_terms.contains(&election.term) => {
                    failed_terms.push(election.term);
                    surprises.push(Surprise::NoWinner(node, election));
                }
                _ => {}
            }
        }
        surprises
    }
}
