//! Checks what a recovery restores.
//!
//! The restored data must include every committed write in a survivor's log. No key that is
//! migrating into the range may be missing unless the operator is warned. The new group must keep
//! rejecting migrated keys, and continue above every revision of its lost groups.

use super::driver::{PlannedStore, replica_on};
use crate::plugins::LAST_MIGRATION_OR_IMPORT;
use crate::plugins::backups::Backup;
use crate::plugins::ledger::ExpectedState;
use crate::runner::CheckError;
use raftwerk_core::{Index, Raft};
use raftwerk_kv::{KeyValue, Keys, Lease, Store, StoreError};
use raftwerk_sim::GroupView;
use raftwerk_sim::ranges::Cluster;
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::ranges::{KeyMigration, RangesView, subtract};

impl PlannedStore {
    /// Whether the recovery restores `item`, or a later write to its key. `survivor` is the store
    /// of the surviving replica that the range is restored from, if any.
    fn restores(&self, item: &KeyValue, survivor: Option<&Store>) -> bool {
        let has_deleted =
            |store: &Store| store.revision() > item.mod_revision && store.get(&item.key).is_none();
        match self.items.iter().find(|restored| restored.key == item.key) {
            Some(restored) => restored.mod_revision >= item.mod_revision,
            // The workloads delete keys only by ending their leases. So a key may be missing only
            // if it had a lease (ID 0 means none), and the surviving replica has since deleted it.
            None => item.lease != 0 && survivor.is_some_and(has_deleted),
        }
    }

    /// Checks that every committed write in a live replica's log is restored.
    pub fn check_survived(
        &self,
        cluster: &Cluster,
        view: &RangesView,
        survivor: Option<&Store>,
    ) -> Result<(), CheckError> {
        let group = self.range.group;
        let world = cluster.group(self.range.group);
        let nodes = self.range.replicas.iter().map(|replica| replica.node);
        let last_committed_per_replica = nodes
            .filter(|node| view.health(*node).is_alive())
            .filter_map(|node| replica_on(cluster, group, node))
            .map(|(raft, _)| committed_in(world, raft));
        // Check the writes up to the last committed entry that a live replica has. Start after the
        // last migration step, because a key that was written earlier may have left the range and
        // returned since.
        let last_migration_index = cluster
            .store_at(group, LAST_MIGRATION_OR_IMPORT)
            .map_or(0, Store::applied);
        let last_surviving_index = last_committed_per_replica.max().unwrap_or(0);
        let indexes = last_migration_index + 1..=last_surviving_index;
        let committed_changes = (0..).map_while(|number| world.model_change(number));
        let mut surviving_writes = committed_changes
            .filter_map(|change| change.after.filter(|_| indexes.contains(&change.index)));
        match surviving_writes.find(|item| {
            cluster.map().group_of(&item.key) == group && !self.restores(item, survivor)
        }) {
            Some(item) => {
                Err(format!("a recovery loses a write that has survived: {item:?}").into())
            }
            None => Ok(()),
        }
    }

    /// Checks the restored leases that also have copies in other Raft groups.
    ///
    /// A key migration copies a lease to another group. Each copy points to the others by *anchors*,
    /// which are keys that their groups own. `copies` are the leases of the other groups, and `file`
    /// is the data that the range is restored from.
    pub fn check_leases(
        &self,
        view: &RangesView,
        file: Option<&Backup>,
        copies: &[Lease],
    ) -> Result<(), CheckError> {
        for copy in copies {
            // `copy` is a lease in another Raft group. Its anchors are keys that lead to the
            // lease's other copies: the group that owns an anchor should have one. Skip `copy`
            // unless it has an anchor in the recovered range, and the recovery restores a lease
            // with its ID.
            let points_to_this_range = copy
                .anchors()
                .iter()
                .any(|key| view.map.group_of(key) == self.range.group);
            let Some(lease) = self
                .leases
                .iter()
                .find(|lease| points_to_this_range && lease.id == copy.id)
            else {
                continue;
            };
            // A recovery must not invent a lease: some store in the backup file must contain it.
            // This is not checked if keys are migrating into the range, because the lease may have
            // come with them.
            let mut saved_stores = file
                .into_iter()
                .flat_map(|backup| backup.ranges.iter().chain([backup]));
            if self.migration.is_none()
                && saved_stores.all(|backup| backup.store.lease(lease.id).is_none())
            {
                return Err(format!("a recovery recreates a lease: {lease:?}").into());
            }
            // The restored lease must have all anchors of `copy`, or it could not find the other
            // groups. But lease IDs can be reused. All copies of one lease carry the same number,
            // its `mark`, so a restored lease with a different mark is unrelated, and is not
            // checked.
            let is_same_lease = lease.mark().is_none() || lease.mark() == copy.mark();
            if is_same_lease
                && copy
                    .anchors()
                    .iter()
                    .any(|key| !lease.anchors().contains(key))
            {
                return Err(format!("a recovery unlinks a lease: {lease:?} from {copy:?}").into());
            }
        }
        Ok(())
    }

    /// Checks that the recovery restores the keys that were migrating into the range, except for
    /// those that the command reports as lost.
    pub fn check_arriving(
        &self,
        cluster: &Cluster,
        ledger: &ExpectedState,
        survivor: Option<&Store>,
    ) -> Result<(), CheckError> {
        let migrating_intervals = cluster
            .map()
            .incoming_migration(self.range.group)
            .map(KeyMigration::intervals);
        let expected_intervals = subtract(
            &migrating_intervals.unwrap_or_default(),
            &self.reported_as_lost,
        );
        let is_expected = |item: &KeyValue| {
            expected_intervals
                .iter()
                .any(|keys| keys.contains(&item.key))
        };
        match ledger
            .in_transit()
            .find(|item| is_expected(item) && !self.restores(item, survivor))
        {
            Some(item) => Err(format!("a recovery loses a key of its migration: {item:?}").into()),
            None => Ok(()),
        }
    }
}

/// The index of the last committed entry in a replica's log, whether or not the replica knows of
/// the commit.
fn committed_in(world: GroupView, raft: &Raft) -> u64 {
    let view = raft.view();
    let term_at = |index| view.term_at(Index(index)).map(|term| term.0);
    // An entry above the replica's commit index is committed if the group has committed an entry
    // with the same index and term.
    let mut above_commit_index = view.commit().0 + 1..=view.last().index.0;
    let last = above_commit_index.rfind(|index| term_at(*index) == world.committed_term(*index));
    last.unwrap_or(view.commit().0)
}

/// The error with which the group rejects a key after its last migration step, if any.
pub fn rejection(cluster: &Cluster, group: GroupId, key: &str) -> Option<StoreError> {
    let store = cluster.store_at(group, LAST_MIGRATION_OR_IMPORT)?;
    store.check_keys(&Keys::One(key.as_bytes().into())).err()
}

/// Checks that a recovered range's new Raft group rejects the keys that had migrated away from its
/// old group. A node with a stale range map may still send requests for them.
pub fn check_rejects_migrated_keys(
    cluster: &Cluster,
    group: GroupId,
    migrated_keys: &[&str],
) -> Result<(), CheckError> {
    for key in migrated_keys {
        if cluster.map().group_of(key.as_bytes()) != group
            && rejection(cluster, group, key).is_none()
        {
            return Err(CheckError::in_group(
                group,
                format!("a recovery drops a fence: group {group} accepts {key}"),
            ));
        }
    }
    Ok(())
}

/// Checks that the new group's revision is above every revision of its lost predecessors.
pub fn check_revision(cluster: &Cluster, group: GroupId) -> Result<(), CheckError> {
    let highest_revision = |group: GroupView| {
        (0..)
            .map_while(|index| Some(group.model_change(index)?.revision))
            .max()
    };
    let lost = cluster.replaced_groups(group).flat_map(highest_revision);
    let highest_seen = lost.max().unwrap_or(0);
    match cluster
        .store_at(group, LAST_MIGRATION_OR_IMPORT)
        .map_or(0, Store::revision)
    {
        new if new <= highest_seen => Err(CheckError::in_group(
            group,
            format!(
                "group {group} continues at revision {new}, but clients have seen {highest_seen}"
            ),
        )),
        _ => Ok(()),
    }
}
