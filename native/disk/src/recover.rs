//! Creates a new single-node cluster from the last surviving data directory, for `raftwerk
//! recover`.
//!
//! [`Survivor::read`] reads the directory without changing it. [`Survivor::create_cluster`] writes
//! the state as the first snapshot of a new cluster, and atomically replaces the old files
//! (`switch`). The cluster ID is new, so no node of the old cluster can join.
//!
//! Every log entry is kept. The last ones may be uncommitted, but no other node is left to tell.
//! Clients may also have seen revisions that this node never received, so the new cluster continues
//! at a much higher revision.
//!
//! The same applies to each range that has a replica in this or another surviving directory.

mod cluster;
mod group;
mod leases;
pub mod plan;
#[cfg(test)]
mod plan_tests;
pub mod range;
pub mod switch;
#[cfg(test)]
pub(crate) mod tests;

use crate::backup::RevisionClock;
use crate::data_dir::{DataDir, DataError};
use crate::evidence::{Evidence, LOG_DELETED};
use crate::identity::{Addresses, FORMAT, Identity, RANGES, generate_id};
use crate::identity::{LOCATIONS_FILE, RandomError, read_json, write_json};
use crate::older_versions;
use crate::ownership::{AccessDenied, check_readable};
use crate::volume::is_mount_point;
use crate::wal::inspect::{Ending, LogContent, ReadOnly, owner_of};
use crate::wal::{DirFiles, MAIN, Sizes, State, Wal, WalError, saved};
use raftwerk_core::{ClusterId, Index, LogId, Members, Term};
use raftwerk_node::admission::Locations;
use raftwerk_node::settings::Settings;
use raftwerk_wire::ids::{GroupId, ReplicaId};
use raftwerk_wire::ranges::{KeyRange, RangeMap};
use raftwerk_wire::record::{self, FileIdentity, Replica};
use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

pub use cluster::{Stores, reconcile};
pub use group::GroupState;
pub use leases::LeaseCopies;

/// Describes a replica that a comparison has found to be wrong.
pub(crate) const DIVERGED: &str = "this replica differs from the majority, so it holds wrong data";

/// Why a cluster cannot be recovered. Only [`RecoverError::Unfinished`] leaves the directory
/// changed.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    /// The directory has no `identity.json`.
    #[error("{} is not the data directory of a node: it has no identity.json", .0.display())]
    NotADataDirectory(PathBuf),
    /// The directory cannot be locked, or its identity cannot be read.
    #[error(transparent)]
    Directory(#[from] DataError),
    /// This user may not read one of its files.
    #[error(transparent)]
    Denied(#[from] AccessDenied),
    /// The cluster ID in the identity is corrupt.
    #[error("identity.json contains no valid cluster ID")]
    InvalidClusterId,
    /// The directory has an older version's range log.
    #[error(
    "{} stores ranges in an older version's layout. Start the node once with this version to \
     convert them, then stop it",
    .0.display()
)]
    NeedsConversion(PathBuf),
    /// The WAL cannot be read.
    #[error(transparent)]
    Wal(#[from] WalError),
    /// The snapshot files cannot be read.
    #[error("the snapshots cannot be read: {0}")]
    Snapshots(io::Error),
    /// This version cannot apply an entry.
    #[error("entry {0} was written by a newer version of raftwerk: use that version")]
    NewerEntry(LogId),
    /// The directory has no usable entries or snapshots of `main`, for this reason.
    #[error("{} contains no readable data of main: {}. Nothing was changed. Keep it: any ranges in \
         it may be intact, but cannot be recovered without main. Put back any files that were \
         moved, use another node's directory, or \
         move this one aside and restore a backup to a new cluster", .0.display(), .1)]
    NoData(PathBuf, String),
    /// An additional directory belongs to another cluster.
    #[error("{} belongs to another cluster", .0.display())]
    OtherCluster(PathBuf),
    /// An additional directory has a more up-to-date log for `main`.
    #[error(
    "{} has a more recent log for main: recover that directory instead, and pass this one \
     with --ranges-from",
    .0.display()
)]
    NewerMain(PathBuf),
    /// An additional directory's ranges belong to a later range map, in a diverged `main`.
    #[error(
        "the ranges in {} follow a later range map, and its replica of main holds wrong data. \
         Nothing was changed. Omit that directory, or recover it instead",
        .0.display()
    )]
    NewerMap(PathBuf),
    /// This subdirectory cannot be replaced by renaming.
    #[error(
        "{} is a mounted volume, which cannot be replaced atomically. Nothing was changed. Copy \
         the data directory with `cp -a`, and recover the copy",
        .0.display()
    )]
    MountPoint(PathBuf),
    /// The store rejected the updated settings.
    #[error("the new range map exceeds the settings size limit")]
    SettingsTooLarge,
    /// No disk ID could be generated.
    #[error(transparent)]
    Random(#[from] RandomError),
    /// The new files could not be written.
    #[error("{0}. The directory was not changed")]
    Write(Box<dyn Error + Send + Sync>),
    /// The new files were committed, but moving them into place failed.
    #[error(
        "{0}. The new files are complete, but not all have been moved into place. Run the same \
     command again to finish"
    )]
    Unfinished(io::Error),
}

/// The readable content of a surviving data directory.
pub struct Survivor {
    path: PathBuf,
    _dir: DataDir,
    /// The node that owns it.
    pub identity: Identity,
    /// The state of the `main` group.
    pub main: GroupState,
    /// The ranges of the cluster.
    pub ranges: Vec<KeyRange>,
    /// The surviving range replicas, by group ID.
    pub replicas: BTreeMap<GroupId, GroupState>,
    /// The highest index of `main` that is known to be committed.
    pub committed: Index,
    /// The newest recorded membership.
    pub members: Members,
    /// The members' addresses.
    pub addresses: Addresses,
    /// Whether the node knew that it had been removed.
    pub removed: bool,
    /// The time since the WAL was last written.
    pub last_write_age: Option<Duration>,
    /// A description of corruption in the WAL, which may affect every group.
    corruption: Option<String>,
    /// The losses of range replicas that have no readable data left, by group ID.
    unreadable_replicas: BTreeMap<GroupId, Vec<String>>,
    /// The cluster's replicas that are known to hold wrong data.
    diverged: BTreeSet<(GroupId, ReplicaId)>,
    /// The end of each range's newest log, even if that replica was passed over as diverged.
    newest: BTreeMap<GroupId, (Term, Index)>,
}

impl Survivor {
    /// Reads a directory that no node is using, without changing anything in it.
    ///
    /// # Errors
    /// It contains nothing from which a cluster could be made.
    pub fn read(path: &Path) -> Result<Survivor, RecoverError> {
        check_readable(path)?;
        let owner = owner_of(&ReadOnly(path.join("log")));
        if !path.join("identity.json").exists() && owner.is_none() {
            return Err(RecoverError::NotADataDirectory(path.into()));
        }
        let dir = DataDir::lock(path)?;
        let identity = match (dir.identity(), owner) {
            (Ok(Some(identity)), _) => identity,
            // The WAL names its owner too, and the new cluster needs nothing else from the file.
            (Ok(None) | Err(DataError::Unusable(_)), Some(owner)) => Identity {
                format: FORMAT,
                cluster: owner.cluster.to_string(),
                node: owner.node,
                disk: String::new(),
                initial_members: Vec::new(),
            },
            (Ok(None), None) => return Err(RecoverError::NotADataDirectory(path.into())),
            (Err(err), _) => return Err(err.into()),
        };
        if older_versions::ranges::needs_conversion(path) {
            return Err(RecoverError::NeedsConversion(path.into()));
        }
        let evidence = Evidence::read(path);
        let mut log = evidence.read_log()?;
        saved::restore(&ReadOnly(path.join("log")), &mut log, |group| {
            evidence
                .snapshot(group)
                .map_or(LogId::ORIGIN, |meta| meta.last)
        });
        let mut missing_tails = evidence.missing_tails(&log.groups);
        let cluster = identity
            .cluster_id()
            .ok_or(RecoverError::InvalidClusterId)?;
        let mut main = GroupState::read(path, cluster, MAIN, log.main())?;
        main.lost.extend(missing_tails.remove(&MAIN));
        let corruption = describe_corruption(&log);
        if main.last.index == Index(0) {
            let lost = Vec::from_iter(corruption.into_iter().chain(main.lost));
            let reason = if lost.is_empty() {
                "the node had not received any yet".to_string()
            } else {
                lost.join("; ")
            };
            return Err(RecoverError::NoData(path.into(), reason));
        }
        let mut replicas = BTreeMap::new();
        let mut unreadable_replicas = BTreeMap::new();
        for range in Settings::of(&main.store).ranges.groups() {
            let group = range.group;
            // If the WAL has lost a replica, its snapshot may remain.
            let mut without_log = State::default();
            let placed = range.replica_on(identity.node);
            without_log.replica.id = placed.map_or(ReplicaId(0), |replica| replica.id);
            let state = log.groups.get(&group).unwrap_or(&without_log);
            if state.replica.destroyed {
                continue;
            }
            let mut replica = GroupState::read(path, cluster, group, state)?;
            replica.lost.extend(missing_tails.remove(&group));
            if replica.last.index == Index(0) {
                unreadable_replicas.insert(group, replica.lost);
            } else {
                replicas.insert(group, replica);
            }
        }
        let recorded_membership = dir.members().unwrap_or_default();
        // `members.json` and snapshots hold only committed state.
        let snapshot_index = main.covered;
        let committed = recorded_membership.index().max(snapshot_index);
        let members = match recorded_membership.index() > main.membership.index() {
            true => recorded_membership.members,
            false => main.membership.members.clone(),
        };
        let mut survivor = Survivor {
            path: path.to_path_buf(),
            identity,
            ranges: Settings::of(&main.store).ranges.ranges,
            replicas: BTreeMap::new(),
            diverged: main.diverged_replicas(),
            newest: BTreeMap::new(),
            main,
            committed,
            members,
            addresses: dir.addresses().unwrap_or_default(),
            removed: dir.removed().unwrap_or_default(),
            last_write_age: last_write_age(&path.join("log"), &log),
            corruption,
            unreadable_replicas,
            _dir: dir,
        };
        survivor.adopt_newer_replicas(replicas);
        Ok(survivor)
    }

    /// Adopts the range replicas from another directory that are more up to date than this one's.
    ///
    /// # Errors
    /// That directory belongs to another cluster, or has a newer log for `main`.
    pub fn adopt_ranges_from(&mut self, other: Survivor) -> Result<(), RecoverError> {
        if other.identity.cluster != self.identity.cluster {
            return Err(RecoverError::OtherCluster(other.path));
        }
        if other.main.rank() > self.main.rank() {
            if !other.is_main_diverged() {
                return Err(RecoverError::NewerMain(other.path));
            }
            // A store that has given keys away must not be combined with a map that expects them.
            let layout = |map: RangeMap| (map.migration_count, map.last_group, map.migration);
            if layout(other.map()) != layout(self.map()) {
                return Err(RecoverError::NewerMap(other.path));
            }
            self.main.lost.push(format!(
                "{} has later entries of main, which are not used because that replica holds \
                 wrong data",
                other.path.display()
            ));
            self.diverged.extend(other.diverged.iter().copied());
        }
        let other_dir = other.path.display();
        let corruption = other
            .corruption
            .map(|corruption| format!("in {other_dir}, {corruption}"));
        let mut replicas = other.replicas;
        for state in replicas.values_mut() {
            state.lost.extend(corruption.clone());
        }
        self.adopt_newer_replicas(replicas);
        Ok(())
    }

    fn is_main_diverged(&self) -> bool {
        self.diverged
            .contains(&(MAIN, self.identity.node.main_replica()))
    }

    /// Adopts each replica that holds data and is more up to date than the current choice. A
    /// diverged replica is the last resort.
    fn adopt_newer_replicas(&mut self, mut replicas: BTreeMap<GroupId, GroupState>) {
        // `groups` includes a range that owns no keys, such as the source of an unfinished merge.
        // That range may have the only complete copy of the migrating keys.
        for range in self.map().groups() {
            let Some(state) = replicas.remove(&range.group) else {
                continue;
            };
            // A range recovery abandons all replicas with IDs up to `last_lost_replica`.
            let is_abandoned = state.replica <= range.last_lost_replica;
            // A store that is still importing a backup has only some of its keys.
            if is_abandoned || state.store.is_importing() {
                continue;
            }
            let newest = self.newest.entry(range.group).or_insert(state.rank());
            *newest = state.rank().max(*newest);
            let rank = |state: &GroupState| {
                let is_trusted = !self.diverged.contains(&(range.group, state.replica));
                (is_trusted, state.rank())
            };
            let current_rank = self.replicas.get(&range.group).map(rank);
            if current_rank.is_none_or(|current| rank(&state) > current) {
                self.replicas.insert(range.group, state);
            }
        }
    }

    /// Describes each loss of acknowledged data.
    #[must_use]
    pub fn losses(&self) -> Vec<String> {
        let mut lost = Vec::from_iter(self.corruption.iter().chain(&self.main.lost).cloned());
        if self.is_main_diverged() {
            lost.push(format!("main: {DIVERGED}"));
        }
        for range in &self.ranges {
            let state = self.replicas.get(&range.group);
            if state.is_some_and(|state| self.diverged.contains(&(range.group, state.replica))) {
                lost.push(format!("range {}: {DIVERGED}", range.name));
            }
            if state.map(GroupState::rank) < self.newest.get(&range.group).copied() {
                lost.push(format!(
                    "range {}: its latest entries are not used, because their replica holds wrong data",
                    range.name
                ));
            }
            let unreadable = self.unreadable_replicas.get(&range.group);
            let range_losses = state
                .map(|state| &state.lost)
                .or(unreadable)
                .into_iter()
                .flatten();
            lost.extend(range_losses.map(|loss| format!("range {}: {loss}", range.name)));
        }
        // `map` and `stores` return copies, so this is a dry run.
        lost.extend(reconcile(&mut self.map(), &mut self.stores()));
        lost
    }

    /// The target group of an unfinished key migration, if that group has no replica here. The
    /// source group keeps the migrating keys until the target is recovered.
    #[must_use]
    pub fn awaited_target(&self) -> Option<GroupId> {
        let mut map = self.map();
        reconcile(&mut map, &mut self.stores());
        // `reconcile` ends the migration in every other case.
        map.migration.map(|migration| migration.target)
    }

    fn map(&self) -> RangeMap {
        Settings::of(&self.main.store).ranges
    }

    fn stores(&self) -> Stores {
        let states = self.replicas.iter().chain([(&MAIN, &self.main)]);
        states
            .map(|(group, state)| (*group, state.store.clone()))
            .collect()
    }

    /// The old cluster's ID and addresses, because its members may return.
    fn new_locations(&self) -> Locations {
        // A corrupt file must not prevent a recovery.
        let old: Option<Locations> = read_json(&self.path.join(LOCATIONS_FILE)).ok().flatten();
        let peers = self.addresses.values().cloned().collect();
        let unix_millis = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
        old.unwrap_or_default()
            .after_recovery(&self.identity.cluster, peers, unix_millis)
    }

    /// Makes this node the only member of a new cluster, and moves the old files to
    /// `before-recovery`. Returns the new revision of `main`.
    pub fn create_cluster(mut self, cluster: ClusterId) -> Result<u64, RecoverError> {
        let dirs = ["log", "snapshots", RANGES].map(|name| self.path.join(name));
        if let Some(volume) = dirs.into_iter().find(|dir| is_mount_point(dir)) {
            return Err(RecoverError::MountPoint(volume));
        }
        let node = self.identity.node;
        let mut settings = Settings::of(&self.main.store);
        let has_ranges = settings.ranges.groups().next().is_some();
        // Finish any interrupted key migration, then assign every range to this node.
        let mut stores = self.stores();
        reconcile(&mut settings.ranges, &mut stores);
        // Put the reconciled stores back. The one group that is not in `replicas` is `main`.
        for (group, store) in stores {
            self.replicas
                .get_mut(&group)
                .unwrap_or(&mut self.main)
                .store = store;
        }
        if has_ranges {
            settings.ranges.recover_all_on(node);
        }
        if has_ranges || !self.diverged.is_empty() {
            // The chosen replicas define the new cluster's data.
            settings.diverged.clear();
            self.main.set_settings(&settings)?;
        }
        let identity = Identity {
            format: FORMAT,
            cluster: cluster.to_string(),
            node,
            disk: format!("{:016x}", generate_id()?),
            initial_members: vec![node],
        };
        // Write the new WAL and snapshots to a staging directory. `switch::commit` activates them.
        let new_dir = switch::begin(&self.path).map_err(|err| RecoverError::Write(err.into()))?;
        let revisions = self.replicas.values().map(|state| state.store.revision());
        let clock = RevisionClock::covering(revisions.fold(self.main.store.revision(), u64::max));
        // Continue above every revision that clients of the old cluster may have seen. The new
        // revision comes from a clock, plus the amount by which the cluster was ahead of that
        // clock.
        let ahead_of_clock = settings.revision_lead.unwrap_or(0);
        let next_revision = |revision| clock.after_loss(revision, ahead_of_clock);
        let mut locations = self.new_locations();
        if !settings.ranges.self_healing {
            locations.release_old_peers();
        }
        let mut write_new_files = || -> Result<(), Box<dyn Error + Send + Sync>> {
            let files = DirFiles::new(&new_dir.join("log"))?;
            let owner = FileIdentity {
                format: record::FORMAT,
                cluster,
                node,
            };
            let (mut log, _) = Wal::open(files, owner, Sizes::default())?;
            let install_snapshot =
                self.main
                    .bootstrap(&new_dir, cluster, MAIN, node.main_replica(), next_revision)?;
            let mut writes = vec![(MAIN, install_snapshot)];
            // A range without a surviving replica starts empty, and waits to be restored from a
            // backup.
            for range in settings.ranges.groups() {
                let Some(state) = self.replicas.get_mut(&range.group) else {
                    continue;
                };
                // `recover_all_on` gave the range a single new replica, which has this ID.
                let id = range.last_initial_replica;
                log.set_replica(
                    range.group,
                    Replica {
                        id,
                        destroyed: false,
                    },
                    Vec::new(),
                )?;
                let install_snapshot =
                    state.bootstrap(&new_dir, cluster, range.group, id, next_revision)?;
                writes.push((range.group, install_snapshot));
            }
            log.append(&writes)?;
            write_json(&new_dir, LOCATIONS_FILE, &locations)?;
            Ok(switch::write_identity(&new_dir, &identity)?)
        };
        if let Err(err) = write_new_files() {
            let _ = std::fs::remove_dir_all(&new_dir);
            return Err(RecoverError::Write(err));
        }
        switch::commit(&self.path).map_err(|err| RecoverError::Write(err.into()))?;
        switch::finish(&self.path).map_err(RecoverError::Unfinished)?;
        Ok(self.main.store.revision())
    }
}

/// Describes the damage to a WAL, if it may have cost entries.
fn describe_corruption(log: &LogContent) -> Option<String> {
    let Ending::Corruption { file, offset, .. } = &log.end else {
        return (*log.main() == State::default()).then(|| LOG_DELETED.to_string());
    };
    if log.is_corruption_harmless() {
        return None;
    }
    Some(format!(
        "the log is damaged in {file} at byte {offset}: entries after {} cannot be read",
        log.main().last_index()
    ))
}

/// The time since any segment was last modified.
fn last_write_age(dir: &Path, log: &LogContent) -> Option<Duration> {
    let times = log.files.iter().filter_map(|(name, _)| {
        let metadata = dir.join(name).metadata().ok()?;
        metadata.modified().ok()
    });
    SystemTime::now().duration_since(times.max()?).ok()
}
