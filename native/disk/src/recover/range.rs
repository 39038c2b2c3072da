//! The procedure of `raftwerk range recover`, without I/O. The command and the simulator each supply a
//! [`Driver`].
//!
//! The new group replaces the surviving replicas, so their data is saved first. An interrupted recovery is
//! run again from the saved file.

use super::LeaseCopies;
use super::plan::{Plan, Planner, SavedStore};
use crate::backup::{BackupHeader, best_survivor};
use raftwerk_kv::{Keys, Lease};
use raftwerk_wire::ids::{GroupId, NodeId};
use raftwerk_wire::ranges::{KeyMigration, KeyRange, RangeMap, RangesView};

/// The data that the operator has chosen to restore.
pub enum RecoverySource<B> {
    /// The most up-to-date surviving replica.
    Survivors,
    /// A backup of the range or the cluster.
    Backup(B),
    /// Only the keys that are migrating into the range.
    Empty,
}

/// A possible data loss, which the operator must accept.
pub enum Loss<'a> {
    /// The replica on this node cannot be saved, for this reason.
    Unsaved(NodeId, &'a str),
    /// The log on this node has lost entries, as described.
    Corrupt(NodeId, &'a str),
    /// Keys in these intervals may be missing or outdated, and deleted keys may reappear.
    Missing(&'a [Keys]),
}

/// Why a recovery stopped.
pub enum RangeRecoveryError<E> {
    /// It is unnecessary or impossible. Nothing was changed.
    Rejected(String),
    /// The group was replaced, but the keys were chosen for other bounds. Run the recovery again.
    BoundsChanged,
    /// A step failed.
    Driver(E),
}

impl<E> From<E> for RangeRecoveryError<E> {
    fn from(error: E) -> Self {
        RangeRecoveryError::Driver(error)
    }
}

/// Why a replica could not be saved. Recovery can continue without it.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct ReplicaUnavailable(pub String);

/// A saved replica, or why it could not be saved.
pub type Saved<F> = Result<(BackupHeader, F), ReplicaUnavailable>;

/// The requests, files and prompts of one recovery. An error ends the recovery.
#[expect(async_fn_in_trait, reason = "no driver needs `Send` futures")]
pub trait Driver {
    /// A handle to a saved replica's file.
    type File;
    /// An open file.
    type Backup: SavedStore;
    /// The planned store, ready to import.
    type Staged;
    /// The result of an import.
    type Output;
    /// A failed step.
    type Error;

    /// The node IDs of the cluster.
    async fn members(&mut self) -> Result<Vec<NodeId>, Self::Error>;

    /// Probes a member that the view reports as down.
    async fn is_running(&mut self, node: NodeId) -> bool;

    /// Tells the operator what will be restored.
    async fn announce(
        &mut self,
        _planner: &Planner<'_, Self::Backup>,
        _has_survivor: bool,
    ) -> Result<(), Self::Error> {
        Ok(())
    }

    /// The shared leases on any replica of a group; none if they cannot be read.
    async fn shared_leases(&mut self, group: GroupId) -> Vec<Lease>;

    /// Waits for the operator's confirmation.
    async fn confirm(&mut self) -> Result<(), Self::Error>;

    /// Fails unless the operator accepts the loss.
    fn accept(&mut self, loss: Loss) -> Result<(), Self::Error>;

    /// Saves a replica on `node` to a file, including its log. Normally that is the replica of the
    /// range being recovered. If `source_of` is given, it is that of the migration's source group.
    async fn save(
        &mut self,
        node: NodeId,
        source_of: Option<&KeyMigration>,
    ) -> Result<Saved<Self::File>, Self::Error>;

    /// Opens a saved replica.
    fn open(&mut self, file: &Self::File) -> Result<Self::Backup, Self::Error>;

    /// Adds the stores of the backup that is restored. A rerun must use the same backup.
    fn add_stores<'a>(
        &mut self,
        planner: &mut Planner<'a, Self::Backup>,
        backup: &'a Self::Backup,
    ) -> Result<(), Self::Error>;

    /// Builds the range's new store as `plan` says, without changing the cluster yet. `copies` has
    /// the other groups' leases, some of which the new store shares.
    async fn stage(
        &mut self,
        plan: &Plan<'_, Self::Backup>,
        copies: &LeaseCopies,
    ) -> Result<Self::Staged, Self::Error>;

    /// Replaces the range's group with a new one, unless it is already waiting for an import.
    /// Returns the resulting map.
    async fn replace_group(&mut self) -> Result<RangeMap, Self::Error>;

    /// Imports the store into the new group. If keys were migrating into the range, `migration` is
    /// the ID of that migration, and the store includes its keys.
    async fn import(
        &mut self,
        store: Self::Staged,
        migration: Option<u64>,
    ) -> Result<Self::Output, Self::Error>;
}

/// Gives a range that has lost its quorum a new group, and restores its keys there.
pub async fn recover<D: Driver>(
    driver: &mut D,
    view: &RangesView,
    range: &KeyRange,
    restore_from: &RecoverySource<D::Backup>,
) -> Result<D::Output, RangeRecoveryError<D::Error>> {
    let survivors = survivors(driver, view, range).await?;
    // Declared before the planner, which borrows them.
    let (best_survivor_store, migration_source_store);
    let mut planner = Planner::<D::Backup>::new(&view.map, range.group);
    match restore_from {
        RecoverySource::Backup(backup) => driver.add_stores(&mut planner, backup)?,
        RecoverySource::Empty => planner.discard_own(),
        RecoverySource::Survivors if survivors.is_empty() => return Err(no_survivor(range)),
        RecoverySource::Survivors => {}
    }
    driver.announce(&planner, !survivors.is_empty()).await?;
    let leases_of = async |group: GroupId| driver.shared_leases(group).await;
    let copies = LeaseCopies::collect(view, range.group, leases_of).await;
    driver.confirm().await?;

    // Save every surviving replica before its group is replaced.
    let mut saved = Vec::new();
    for node in survivors {
        let source_of = None;
        match driver.save(node, source_of).await? {
            Ok(replica) => saved.push(replica),
            Err(ReplicaUnavailable(reason)) => driver.accept(Loss::Unsaved(node, &reason))?,
        }
    }
    if let RecoverySource::Survivors = restore_from {
        let Some((_, best)) = open_best(driver, &saved)? else {
            return Err(no_survivor(range));
        };
        best_survivor_store = best;
        driver.add_stores(&mut planner, &best_survivor_store)?;
    }
    // Keys that were migrating into the range may exist only in the migration's source.
    if let Some(migration) = planner.pending_migration()
        && let Some((header, store)) = save_source(driver, view, migration).await?
    {
        migration_source_store = store;
        planner.add_migration_source(migration, &header, &migration_source_store);
    }
    let plan = planner.plan();
    if !plan.missing.is_empty() {
        driver.accept(Loss::Missing(&plan.missing))?;
    }
    let store = driver.stage(&plan, &copies).await?;

    // A migration may have changed the range's bounds since the keys were chosen. No migration can
    // change them once the group is replaced, so replace it first and compare the bounds
    // afterwards.
    let map = driver.replace_group().await?;
    if map.named(&range.name).map(KeyRange::keys) != Some(range.keys()) {
        return Err(RangeRecoveryError::BoundsChanged);
    }
    let migration_id = view
        .map
        .incoming_migration(range.group)
        .map(|migration| migration.id);
    Ok(driver.import(store, migration_id).await?)
}

/// Checks that the range needs a recovery, and returns the nodes that have a replica from before the loss.
async fn survivors<D: Driver>(
    driver: &mut D,
    view: &RangesView,
    range: &KeyRange,
) -> Result<Vec<NodeId>, RangeRecoveryError<D::Error>> {
    // An interrupted recovery has already replaced the group, so no old replica is left.
    if view.awaits_keys(range) {
        return Ok(Vec::new());
    }
    if !view.has_lost_majority(range) {
        let reason = format!("range {} has a majority", range.name);
        return Err(RangeRecoveryError::Rejected(reason));
    }
    if view.leader.is_none() {
        let reason = "the endpoint knows no leader of main. Check `raftwerk status`, and start the \
                      stopped nodes. Only if most voters are permanently lost, use `raftwerk recover`";
        return Err(RangeRecoveryError::Rejected(reason.to_string()));
    }
    // A dry run, which fails if no new group can be placed. It does not change the range map.
    view.recover(range)
        .map_err(|err| RangeRecoveryError::<D::Error>::Rejected(err.to_string()))?;
    let members = driver.members().await?.into_iter();
    let (alive, down): (Vec<NodeId>, Vec<NodeId>) = members
        .filter(|node| range.replica_on(*node).is_some())
        .partition(|node| view.health(*node).is_alive());
    for node in down {
        // The report in `view` may come from a partitioned node, so probe `node` directly.
        if driver.is_running(node).await {
            return Err(RangeRecoveryError::Rejected(format!(
                "node {node} is running, but some nodes cannot reach it; repair the network or \
                 stop the node"
            )));
        }
    }
    Ok(alive)
}

/// Saves and opens a replica of a migration's source group. The first choice is a replica that has
/// made the migrating keys read-only (sealed them), because it has their final values. The second
/// choice is the most up-to-date replica.
async fn save_source<D: Driver>(
    driver: &mut D,
    view: &RangesView,
    migration: &KeyMigration,
) -> Result<Option<(BackupHeader, D::Backup)>, D::Error> {
    // `None` means that the source is `main`, which has a replica on every member.
    let source = view.map.group(migration.source);
    let mut saved = Vec::new();
    for node in driver.members().await? {
        if view.health(node).is_alive()
            && source.is_none_or(|range| range.replica_on(node).is_some())
            && let Ok((header, file)) = driver.save(node, Some(migration)).await?
        {
            if header.is_sealed() {
                return Ok(Some((header, driver.open(&file)?)));
            }
            saved.push((header, file));
        }
    }
    open_best(driver, &saved)
}

/// Opens the most up-to-date saved replica.
fn open_best<D: Driver>(
    driver: &mut D,
    saved: &[(BackupHeader, D::File)],
) -> Result<Option<(BackupHeader, D::Backup)>, D::Error> {
    // A replica that lost entries to corruption (a `suspect` one) may have had the newest writes,
    // so the operator must accept each such loss.
    for (header, _) in saved {
        if let Some(lost) = &header.suspect {
            driver.accept(Loss::Corrupt(header.node, lost))?;
        }
    }
    best_survivor(saved)
        .map(|(header, file)| Ok((header.clone(), driver.open(file)?)))
        .transpose()
}

fn no_survivor<E>(range: &KeyRange) -> RangeRecoveryError<E> {
    RangeRecoveryError::Rejected(format!(
        "no replica of range {} has survived; specify a backup with --from FILE, or discard its \
         keys with --empty",
        range.name
    ))
}
