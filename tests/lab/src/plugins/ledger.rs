//! Checks the history of each key across groups.
//!
//! A group's own checks trust the keys that a migration adds or removes. This plug-in checks that a key
//! arrives unchanged, has one owner at a time and has increasing revisions, and that
//! no write executes in two groups. A recovery may reset only the keys of its own range.

mod leases;

pub use leases::Incarnation;

use crate::plugins::LAST_MIGRATION_OR_IMPORT;
use crate::runner::{CheckError, Context, Plugin};
use leases::ExpectedLeases;
use raftwerk_kv::{KeyValue, Keys, Payload, Range, Store, StoreError};
use raftwerk_node::node::MAIN;
use raftwerk_sim::ModelChange;
use raftwerk_sim::ranges::Cluster;
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::ranges::{KeyRange, RangeMap};
use std::collections::{BTreeMap, BTreeSet};

/// The prefix of stray keys: keys that a client writes to a range by name, outside its bounds.
pub(super) const STRAY: &str = "~";

/// The latest state of a key.
#[derive(Default)]
struct KeyHistory {
    item: Option<KeyValue>,
    /// The group that serves the key; `None` while the key is in transit.
    owner: Option<GroupId>,
    /// The revision of the last change, including deletions and migrations.
    revision: u64,
    /// All values that were written. Each write has a unique value, so a repeat is a duplicated
    /// write.
    values: BTreeSet<Payload>,
}

/// The expected state of all keys and leases.
#[derive(Default)]
pub struct ExpectedState {
    keys: BTreeMap<Payload, KeyHistory>,
    /// For each group ID, how many of the group's committed key changes have been checked.
    processed_changes: Vec<usize>,
    pub leases: ExpectedLeases,
    /// The map at the previous tick.
    previous_map: RangeMap,
    /// The version (generation) of the range map when `check_owners` last ran.
    checked_generation: u64,
    /// Incremented whenever a key changes.
    pub version: u64,
    /// For coverage: the group of each write whose key migrated away within the same tick.
    writes_just_before_migration: Vec<GroupId>,
}

/// Polls the clients, and keeps the context's expected state up to date.
pub struct StateChecker;

impl Plugin for StateChecker {
    fn tick(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        cx.poll_clients()?;
        cx.expected.update(&cx.cluster)?;
        cx.expected.leases.update(&cx.cluster, &cx.clients)
    }

    fn finish(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        self.tick(cx)?;
        cx.count("leases.ended", cx.expected.leases.count_ended());
        let writes = &cx.expected.writes_just_before_migration;
        let total = writes.len();
        let in_main = writes.iter().filter(|group| **group == MAIN).count();
        cx.count("writes.before_switch_in_main", in_main as u64);
        cx.count("writes.before_switch_in_range", (total - in_main) as u64);
        Ok(())
    }
}

impl ExpectedState {
    /// Checks and records the key changes that the Raft groups have committed since the last call.
    ///
    /// A key can be written in one group, migrate, and be written in another, all within one tick.
    /// So the changes of all groups are processed in the order of their revisions.
    pub fn update(&mut self, cluster: &Cluster) -> Result<(), CheckError> {
        self.processed_changes.resize(cluster.groups().len(), 0);
        let views = Vec::from_iter(cluster.groups().map(|group| cluster.group(group)));
        // Repeatedly take the unprocessed change with the lowest revision in any group.
        while let Some((group, change)) = cluster
            .groups()
            .filter_map(|group| {
                let next = self.processed_changes[group.index()];
                Some((group, views[group.index()].model_change(next)?))
            })
            // A migration removes a key from one group and adds it to another, possibly at the same
            // revision. The addition has no `before`, and so sorts second.
            .min_by_key(|(_, change)| (change.revision, change.before.is_none()))
        {
            self.processed_changes[group.index()] += 1;
            self.add(cluster, group, change)?;
        }
        let map = cluster.map();
        if map.generation != self.previous_map.generation {
            self.previous_map = map.clone();
        }
        // Check ownership once per map generation, when no keys are in transit.
        let awaits_keys = |range: &KeyRange| awaits_keys(cluster, range);
        if map.migration.is_none()
            && map.generation > self.checked_generation
            && !map.ranges.iter().any(awaits_keys)
        {
            self.checked_generation = map.generation;
            self.check_owners(cluster)?;
        }
        Ok(())
    }

    /// All keys, including keys in transit.
    pub fn items(&self) -> BTreeMap<Payload, KeyValue> {
        let items = self
            .keys
            .values()
            .filter_map(|history| history.item.clone());
        items.map(|item| (item.key.clone(), item)).collect()
    }

    /// The keys with a prefix, including keys in transit.
    pub fn with_prefix(&self, prefix: &[u8]) -> impl Iterator<Item = &KeyValue> {
        let keys = self.keys.range(Payload::from(prefix)..);
        keys.take_while(move |(key, _)| key.starts_with(prefix))
            .filter_map(|(_, history)| history.item.as_ref())
    }

    /// Any key attached to this lease, including keys in transit.
    pub fn key_of_lease(&self, lease: i64) -> Option<&KeyValue> {
        let mut items = self
            .keys
            .values()
            .filter_map(|history| history.item.as_ref());
        items.find(|item| item.lease == lease)
    }

    /// The keys that have left one group, and not yet arrived in another.
    pub fn in_transit(&self) -> impl Iterator<Item = &KeyValue> {
        let in_transit = self.keys.values().filter(|history| history.owner.is_none());
        in_transit.filter_map(|history| history.item.as_ref())
    }

    /// Resets the expected keys of a range whose Raft group was replaced after it lost its quorum.
    /// The range's old keys are forgotten, and `items` are in transit until the new group imports
    /// them.
    pub fn recover(&mut self, cluster: &Cluster, group: GroupId, items: Vec<KeyValue>) {
        for (key, history) in &mut self.keys {
            // A key in transit has no owner, so the range map decides.
            if history.owner.unwrap_or(cluster.map().group_of(key)) == group {
                history.item = None;
                history.owner = None;
            }
        }
        for item in items {
            let history = self.keys.entry(item.key.clone()).or_default();
            history.item = Some(item);
        }
        // The new group's list of changes starts from the beginning.
        self.processed_changes.resize(cluster.groups().len(), 0);
        self.processed_changes[group.index()] = 0;
        self.leases.on_recovery();
        self.version += 1;
    }

    /// Checks that a change continues its key's history, and records it.
    fn add(
        &mut self,
        cluster: &Cluster,
        group: GroupId,
        change: ModelChange,
    ) -> Result<(), CheckError> {
        let ModelChange {
            before,
            after,
            revision,
            is_migrated,
            ..
        } = change;
        let item = after.or(before).expect("a change has an old or a new item");
        let was_routed_here =
            is_migrated || self.was_routed_here(cluster, group, &item.key, change.index);
        let history = self.keys.entry(item.key.clone()).or_default();
        // A migration appears as a removal from the source group, followed by an arrival in the target.
        let arrives = is_migrated && before.is_none();
        // A migrated key must arrive with the value that was last written. For any other change,
        // that value must be the one before the change.
        let expected_item = if arrives { after } else { before };
        // An arrival may have the revision of its removal. Any other change needs a higher one.
        let min_revision = if arrives {
            history.revision
        } else {
            history.revision + 1
        };
        // Find the first violated rule, if any.
        let problem = if history.owner.is_some_and(|owner| owner != group) {
            Some("is in two groups")
        } else if history.item.as_ref() != expected_item {
            Some("has lost its last write")
        } else if revision < min_revision {
            Some("has a revision that falls")
        } else if is_migrated {
            if !arrives && after.is_some() {
                Some("is changed by a migration")
            } else if serves_old_revision(cluster, group, &change, &item.key) {
                Some("can be read as it was before its migration")
            } else {
                None
            }
        } else if !was_routed_here {
            // The key was written in a group to which the range map sends no reads for it.
            Some("is hidden by the group that has it")
        } else if after.is_some() && !history.values.insert(item.value.clone()) {
            // Every write has a unique value, and this value was seen before.
            Some("gets one write twice")
        } else {
            None
        };
        if let Some(problem) = problem {
            let key = String::from_utf8_lossy(&item.key);
            let known = &history.item;
            let owner = history.owner;
            let since = history.revision;
            return Err(CheckError::in_group(
                group,
                format!(
                    "{key} {problem}: group {group} makes {change:?}; since revision {since} it was {known:?} in \
                 group {owner:?}"
                ),
            ));
        }
        // A key that was deleted or has migrated out has no owner. A migration leaves `item`
        // unchanged, so that the key's arrival can be compared with it.
        history.owner = after.map(|_| group);
        history.revision = revision;
        if !is_migrated {
            history.item = after.cloned();
            self.version += 1;
            // For coverage: the key has migrated to another group since this write, in the same
            // tick.
            if !is_stray(&item.key) && cluster.map().group_of(&item.key) != group {
                self.writes_just_before_migration.push(group);
            }
        }
        Ok(())
    }

    /// Whether this group was allowed to apply a write to `key` at log `index`.
    ///
    /// The range map must have assigned the key to the group. Stray keys are exempt, because a test
    /// client deliberately sends them to a range that does not own them.
    ///
    /// The map is stored in `main`, so for `main` the exact map at `index` is known. For another
    /// group, the current map is used. The key may have migrated away after the write but within
    /// the same tick. So the previous tick's map is accepted too, if the group now rejects the key.
    fn was_routed_here(
        &self,
        cluster: &Cluster,
        group: GroupId,
        key: &Payload,
        index: u64,
    ) -> bool {
        if group == MAIN {
            return is_stray(key) || cluster.map_at(index).group_of(key) == MAIN;
        }
        let rejects_key = |store: &Store| store.check_keys(&Keys::One(key.clone())).is_err();
        is_stray(key)
            || cluster.map().group_of(key) == group
            || (self.previous_map.group_of(key) == group
                && cluster
                    .store_at(group, LAST_MIGRATION_OR_IMPORT)
                    .is_some_and(rejects_key))
    }

    /// Between migrations, each key must be in the group that the map routes it to.
    fn check_owners(&self, cluster: &Cluster) -> Result<(), CheckError> {
        for (key, history) in self
            .keys
            .iter()
            .filter(|(_, history)| history.item.is_some())
        {
            let is_routed_to_owner = history.owner.is_some_and(|owner| match is_stray(key) {
                // A stray key was deliberately written to a range that does not own it. It only
                // needs that range to still exist.
                true => !cluster.map().is_retired(owner),
                false => owner == cluster.map().group_of(key),
            });
            if !is_routed_to_owner {
                let key = String::from_utf8_lossy(key);
                let owner = history.owner;
                return Err(format!("{key} is lost in a migration; its group is {owner:?}").into());
            }
        }
        Ok(())
    }
}

/// Whether a range has got a new, empty Raft group after losing its quorum, and the recovery has
/// not imported its keys yet.
pub(super) fn awaits_keys(cluster: &Cluster, range: &KeyRange) -> bool {
    let store = cluster.store_at(range.group, LAST_MIGRATION_OR_IMPORT);
    // An empty store is at revision 1.
    range.recoveries > 0 && store.is_none_or(|store| store.revision() == 1)
}

/// The expected items in `keys` at a revision, from replaying the group's committed changes.
pub(super) fn items_at(
    cluster: &Cluster,
    group: GroupId,
    keys: &Keys,
    revision: u64,
) -> Vec<KeyValue> {
    let view = cluster.group(group);
    let mut items = BTreeMap::new();
    for change in (0..).map_while(|index| {
        view.model_change(index)
            .filter(|change| change.revision <= revision)
    }) {
        // A deletion has no item after the change, so its key comes from the item before.
        if let Some(item) = change
            .after
            .or(change.before)
            .filter(|item| keys.contains(&item.key))
        {
            items.insert(&item.key, change.after);
        }
    }
    items.into_values().flatten().cloned().collect()
}

pub(super) fn all_items(store: &Store) -> Vec<KeyValue> {
    store.range(b"", None, usize::MAX).items
}

/// Whether a group still serves reads of a key at the revision just before the key's migration,
/// which is `change`. A key's history does not migrate with it, so such a read must fail as
/// compacted.
fn serves_old_revision(
    cluster: &Cluster,
    group: GroupId,
    change: &ModelChange,
    key: &Payload,
) -> bool {
    let old_read = Range {
        revision: change.revision - 1,
        count_only: true,
        ..Range::of(Keys::One(key.clone()))
    };
    let store = cluster.store_at(group, change.index);
    store.is_some_and(|store| !matches!(store.read(&old_read), Err(StoreError::Compacted { .. })))
}

fn is_stray(key: &[u8]) -> bool {
    key.starts_with(STRAY.as_bytes())
}
