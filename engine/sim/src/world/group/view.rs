//! Read-only access to one group of a world, including its replicas.

use super::Group;
use crate::base::setup::{FaultPlan, Setup};
use crate::world::World;
use crate::world::checks::Violation;
use crate::world::clients::Client;
use crate::world::faults::keeps_quorum_without;
use crate::world::node::{Node, NodeRef};
use raftwerk_core::trace::Role;
use raftwerk_core::{Members, NodeId, Raft, StableHasher};
use raftwerk_kv::{Keys, Store};
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::view::NodeCondition;
use std::hash::{Hash, Hasher};
use std::ops::Deref;

/// One group of a world. Nodes are named by their replica IDs.
#[derive(Clone, Copy)]
pub struct GroupView<'a> {
    /// The world that contains the group.
    pub world: &'a World,
    pub(crate) group: &'a Group,
}

impl Deref for GroupView<'_> {
    type Target = Group;

    fn deref(&self) -> &Group {
        self.group
    }
}

impl<'a> GroupView<'a> {
    /// [`Group::setup`], borrowed from the world instead of this view.
    #[must_use]
    pub fn setup(self) -> &'a Setup {
        self.group.setup()
    }

    /// [`Group::violation`], borrowed from the world instead of this view.
    #[must_use]
    pub fn violation(self) -> Option<&'a Violation> {
        self.group.violation()
    }

    /// Identifies the group as (group number, recovery count). The number alone is not unique: when
    /// an operator recovers a range by force, a new group takes over the old group's number.
    #[must_use]
    pub fn incarnation(self) -> (GroupId, u64) {
        (self.number, self.recoveries)
    }

    /// Whether this Raft group was responsible for a key when its log was at `index`.
    #[must_use]
    pub fn serves(self, key: &[u8], index: u64) -> bool {
        let is_in_range = || self.world.sharding.maps.at(index).range_of(key).is_some();
        let rejects = |store: &Store| {
            store.is_importing() || store.check_keys(&Keys::One(key.into())).is_err()
        };
        // The routing table assigns ranges of keys to other groups. The group `main` serves only
        // the keys outside all those ranges.
        if self.number == raftwerk_node::node::MAIN && is_in_range() {
            return false;
        }
        // Keys also migrate between groups. The store as of the last migration step shows whether
        // the key had left this group, or had not fully arrived.
        let store_after_migration_step = self.checks.store_after_step(index);
        !store_after_migration_step.is_some_and(rejects)
    }

    pub(crate) fn replicas(self) -> impl Iterator<Item = NodeRef<'a>> + Clone {
        self.group
            .nodes
            .iter()
            .map(move |node| node.with_process(&self.world.machines))
    }

    pub(crate) fn replica(self, id: u64) -> Option<NodeRef<'a>> {
        let node = self
            .group
            .nodes
            .get(usize::try_from(id.checked_sub(1)?).ok()?)?;
        Some(node.with_process(&self.world.machines))
    }

    /// The core of a replica, while it runs.
    #[must_use]
    pub fn raft(self, id: u64) -> Option<&'a Raft> {
        self.replica(id)?.raft()
    }

    /// The store of a replica, while it runs.
    #[must_use]
    pub fn store(self, id: u64) -> Option<&'a Store> {
        self.replica(id)?.store()
    }

    /// Up to `limit` keys from the node with the highest applied index.
    #[must_use]
    pub fn keys(&self, limit: usize) -> Vec<String> {
        let newest = self.replicas().max_by_key(|node| node.applied());
        let page = newest
            .and_then(NodeRef::store)
            .map(|store| store.range(b"", None, limit));
        let items = page.map_or_default(|page| page.items);
        let text = |item: &raftwerk_kv::KeyValue| String::from_utf8_lossy(&item.key).into_owned();
        items.iter().map(text).collect()
    }

    /// Identifies the moment that a user sees: the event number, the time, and each node's
    /// condition, role, term, last entry and commit index. It is never 0, which means unknown.
    ///
    /// Links and saved runs store it, so it must not change. It therefore uses no derived `Hash`.
    #[must_use]
    pub fn fingerprint(&self) -> u32 {
        let mut hasher = StableHasher::new();
        hasher.write_u64(self.events);
        hasher.write_u64(self.world.now - self.created_at);
        for node in &self.nodes {
            let condition = match node.condition {
                NodeCondition::Up => 0,
                NodeCondition::Frozen => 1,
                NodeCondition::Crashed => 2,
                NodeCondition::Unknown => 3,
            };
            let summary = node.summary;
            let role = match summary.role {
                Role::Follower => 0,
                Role::PreCandidate => 1,
                Role::Candidate => 2,
                Role::Leader => 3,
            };
            let last = summary.last;
            let words = [
                condition,
                role,
                summary.term,
                last.term.0,
                last.index.0,
                summary.commit,
            ];
            words.into_iter().for_each(|word| hasher.write_u64(word));
        }
        (hasher.finish() as u32).max(1)
    }

    /// Hashes all state that affects future events. The result is the same on every platform, but
    /// differs between releases. Store a [`fingerprint`](Self::fingerprint) instead.
    #[must_use]
    pub fn hash(&self) -> u64 {
        let mut hasher = StableHasher::new();
        hasher.write_u64(self.world.now);
        hasher.write_u64(self.events);
        self.world
            .queue
            .slots(self.index)
            .for_each(|slot| slot.hash(&mut hasher));
        self.world.network.hash(self.index, &mut hasher);
        self.replicas().for_each(|node| node.hash(&mut hasher));
        self.clients
            .iter()
            .for_each(|client| client.hash(&mut hasher));
        self.world.faults.hash(&mut hasher);
        self.setup.timing.hash(&mut hasher);
        hasher.write_u64(self.checks.committed());
        hasher.finish()
    }

    /// The approximate memory cost of a clone, in bytes.
    #[must_use]
    pub fn memory_estimate(&self) -> u64 {
        let nodes: u64 = self.replicas().map(|node| node.memory()).sum();
        let clients: u64 = self.clients.iter().map(Client::memory).sum();
        // Clones share the records that the invariant checks keep, and copy only pointers to them.
        // Those are estimated at a sixteenth of the records' size.
        let checks = self.checks.memory() / 16;
        let fixed_overhead = 4_096;
        nodes + clients + self.world.network.memory() + checks + fixed_overhead
    }

    /// Whether the nodes with intact disks outside `down` are a quorum of every membership that may
    /// be in effect.
    #[must_use]
    pub fn has_quorum_without(&self, down: &[u64]) -> bool {
        let is_unavailable = |node: &Node| {
            !node.is_present()
                || node.disk.corruption.is_hard_state_corrupt
                || node.disk.is_corrupt()
        };
        let lost = |NodeId(id)| {
            down.contains(&id) || self.nodes.get(id as usize - 1).is_none_or(is_unavailable)
        };
        // Nodes with corrupt disks already count as lost, so no further nodes abstain.
        let abstaining = 0;
        keeps_quorum_without(self.possible_memberships(), lost, abstaining)
    }

    /// Whether a fault that no view shows may stop progress: random faults, a disk that is stalled,
    /// failing, full or corrupt, or a clock that drifts.
    #[must_use]
    pub fn has_hidden_faults(&self) -> bool {
        let is_faulty = |node: &Node| {
            node.stalled
                || node.fails_next_write
                || node.disk.free_bytes.is_some()
                || node.disk.is_corrupt()
                || node.clock.drifts()
        };
        self.setup.faults != FaultPlan::default() || self.nodes.iter().any(is_faulty)
    }

    /// Every membership that may take effect without a new request, except for those known only to
    /// nodes that are down.
    pub(crate) fn possible_memberships(self) -> impl Iterator<Item = &'a Members> {
        let rafts = self.replicas().filter_map(|node| node.raft());
        let known = rafts.clone().filter_map(|raft| raft.view().membership());
        let known = known.map(|membership| &membership.members);
        let requested = rafts.filter_map(|raft| raft.view().change());
        let requested = requested.map(|change| change.target);
        let committed = self.group.checks.members().into_iter();
        let uncommitted = self.group.checks.uncommitted_members();
        known.chain(requested).chain(committed).chain(uncommitted)
    }
}
