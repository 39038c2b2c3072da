//! The invariants of bootstrap and membership, in addition to the world's Raft checks.

use super::Hosts;
use crate::runner::Counters;
use raftwerk_core::Members;
use raftwerk_node::admission::UsedIds;
use raftwerk_node::admission::joining::Assignment;
use raftwerk_sim::World;
use raftwerk_wire::ids::{NodeId, ReplicaId};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug)]
enum Check {
    /// All nodes join the same cluster.
    OneCluster,
    /// No ID is assigned twice, and a removed member never returns.
    EachIdOnce,
    /// Only the first disk with an ID votes under that ID.
    NoVoteAfterLoss,
    /// A feature level is first used when all members support it, and no node gets entries that it cannot read.
    Readable,
}

/// Follows the cluster's membership, and records the first violation.
#[derive(Default)]
pub struct Checker {
    cluster: Option<String>,
    /// The node IDs that were assigned to hosts without `--id`.
    assigned: BTreeSet<NodeId>,
    /// The first disk ID that was seen with each node ID.
    first_disks: BTreeMap<NodeId, u64>,
    /// The IDs that have followed a leader.
    pub active: BTreeSet<NodeId>,
    /// The newest committed membership.
    pub members: Members,
    /// The cluster's commit index when `members` was last updated.
    committed: u64,
    /// All IDs so far, by the commit index of each membership change.
    used_ids: BTreeMap<u64, UsedIds>,
    pub removed: BTreeSet<NodeId>,
    /// The IDs whose disk was erased.
    pub lost: BTreeSet<NodeId>,
    /// The highest feature level (protocol version) of any proposed entry.
    highest_level: u8,
    pub violation: Option<String>,
}

impl Checker {
    fn fail(&mut self, check: Check, detail: &str) {
        self.violation.get_or_insert(format!("{check:?}: {detail}"));
    }

    /// Called when a node without `--id` records its ID. Returns false on a violation.
    pub fn on_assignment(&mut self, Assignment { id, cluster, .. }: &Assignment) -> bool {
        if self.cluster.get_or_insert(cluster.clone()) != cluster {
            self.fail(
                Check::OneCluster,
                &format!("node {id} belongs to a second cluster"),
            );
        } else if !self.assigned.insert(*id) {
            self.fail(Check::EachIdOnce, &format!("ID {id} is assigned twice"));
        }
        self.violation.is_none()
    }

    /// Whether this node ID was first seen with a different disk. The first call for an ID records
    /// its disk.
    pub fn is_replacement(&mut self, id: NodeId, disk: u64) -> bool {
        *self.first_disks.entry(id).or_insert(disk) != disk
    }

    /// Checks that a node supports the feature level of the entries that it receives.
    pub fn on_entries(&mut self, id: NodeId, supported: u8, level: u8) {
        if level > supported {
            self.fail(
                Check::Readable,
                &format!("node {id} of level {supported} receives entries of level {level}"),
            );
        }
    }

    /// Tracks committed membership changes, and checks that no removed node returns.
    pub fn follow_members(&mut self, world: &World, counters: &mut Counters) {
        let previous_commit = std::mem::replace(&mut self.committed, world.main().committed());
        if previous_commit == self.committed {
            return;
        }
        let before = std::mem::replace(&mut self.members, world.main().members());
        if before == self.members {
            return;
        }
        let mut used = self.used_ids_at(self.committed).clone();
        for ReplicaId(id) in self.members.all() {
            // Used IDs are stored as inclusive intervals.
            used.add([[id, id]]);
            if self.removed.contains(&NodeId(id)) {
                self.fail(
                    Check::EachIdOnce,
                    &format!("node {id} was removed, and is a member again"),
                );
            }
        }
        self.used_ids.insert(self.committed, used);
        for node in before
            .all()
            .into_iter()
            .filter(|member| !self.members.contains(*member))
        {
            self.removed.insert(NodeId::of_main_replica(node));
            counters.add("bootstrap.removals", 1);
        }
    }

    /// The IDs of all past and present members up to a commit index.
    ///
    /// A real node that installs a snapshot misses some membership entries, and learns their IDs
    /// from the cluster settings and from its peers. The simulation skips that, and uses this list
    /// instead.
    pub fn used_ids_at(&self, commit: u64) -> &UsedIds {
        static NONE: UsedIds = UsedIds(Vec::new());
        self.used_ids
            .range(..=commit)
            .next_back()
            .map_or(&NONE, |(_, used)| used)
    }
}

impl Hosts {
    /// Checks the vote and the proposals of a running node.
    pub(super) fn check_node(&mut self, world: &mut World, id: NodeId) -> Option<()> {
        let disk = self.host_at(id)?.data.identity.as_ref()?.disk;
        let view = world.main().raft(id.0)?.view();
        let checker = &mut self.checker;
        // Entry 1 is the initial membership, so a higher commit index came from a leader.
        if view.commit().0 > 1 {
            checker.active.insert(id);
        }
        if view.vote().is_some() && checker.is_replacement(id, disk) {
            checker.fail(
                Check::NoVoteAfterLoss,
                &format!(
                    "node {id} has lost its disk, and votes in term {}",
                    view.term()
                ),
            );
        }
        // Each proposal comes with the feature level (protocol version) needed to read it, and
        // with the members at that time.
        for (level, members) in world.member_registry(id).proposals.drain(..) {
            let hosts = self
                .hosts
                .values()
                .filter(|host| members.contains(host.machine.main_replica()));
            let lowest = hosts.map(|host| host.level).min().unwrap_or(level);
            // The first entry of a level may be proposed only if all members support that level.
            // Later entries of that level are always allowed, because an older node that joins
            // afterwards is rejected until it is upgraded.
            if level > checker.highest_level.max(lowest) {
                checker.fail(
                    Check::Readable,
                    &format!("level {level} is proposed to a member of level {lowest}"),
                );
            }
            checker.highest_level = checker.highest_level.max(level);
        }
        Some(())
    }
}
