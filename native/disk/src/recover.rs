//! Makes a new cluster of one node from the last data directory that is left (`raftwerk recover`).
//!
//! There are two steps. [`Survivor::read`] reads everything and changes nothing.
//! [`Survivor::create_cluster`] writes the state as the first snapshot of a new cluster, and puts
//! it in the place of the old files in one step that a crash cannot interrupt (`switch`). The
//! cluster id is new, so no node of the old cluster can take part, whatever it still knows.
//!
//! Every entry in the log is kept. The last ones may never have been acknowledged, but any of them
//! may have been, and no other node is left to ask. Clients may also have seen revisions that this
//! node never got, so the new cluster goes on far above its last one.
//!
//! The same goes for each range that has a replica in the directory, or in another one that is left.

mod cluster;
mod group;
mod leases;
pub mod plan;
#[cfg(test)]
mod plan_tests;
pub mod range;
pub mod switch;
#[cfg(test)]
mod tests;

use crate::backup::RevisionClock;
use crate::identity::{Addresses, DataDir, FORMAT, Identity, new_id};
use crate::older_versions;
use crate::wal::inspect::{Ending, LogContent, ReadOnly, inspect_log};
use crate::wal::{DirFiles, MAIN, Sizes, Wal};
use raftwerk_core::{ClusterId, Index, Members, NodeId};
use raftwerk_node::settings::Settings;
use raftwerk_wire::ranges::{KeyRange, RangeMap};
use raftwerk_wire::record::{self, Opening, Replica};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

pub use cluster::{Stores, reconcile};
pub use group::GroupState;
pub use leases::LeaseCopies;

/// What a data directory contains, as far as it can be read.
pub struct Survivor {
    path: PathBuf,
    _dir: DataDir,
    /// The node that owns it.
    pub identity: Identity,
    /// The group `main`.
    pub main: GroupState,
    /// The ranges of the cluster.
    pub ranges: Vec<KeyRange>,
    /// Those of which there is a replica, by their groups.
    pub replicas: BTreeMap<u32, GroupState>,
    /// The old cluster had certainly committed everything in `main` up to here.
    pub committed: Index,
    /// The newest members on record.
    pub members: Members,
    /// Their addresses.
    pub addresses: Addresses,
    /// Whether the node knew that it had been removed.
    pub removed: bool,
    /// How long ago its log was last written.
    pub silent: Option<Duration>,
    /// The damage in its log, which may concern every group.
    rot: Option<String>,
}

impl Survivor {
    /// Reads a directory that no node is using, without changing anything in it.
    ///
    /// # Errors
    /// It contains nothing from which a cluster could be made.
    pub fn read(path: &Path) -> Result<Survivor, String> {
        let place = path.display();
        if !path.join("identity.json").exists() {
            return Err(format!(
                "{place} is not the data directory of a node: it has no identity.json"
            ));
        }
        let dir = DataDir::lock(path).map_err(|error| error.to_string())?;
        let identity = dir.identity().map_err(|error| error.to_string())?;
        let identity = identity.ok_or("identity.json is missing")?;
        if older_versions::ranges::is_due(path) {
            return Err(format!(
                "{place} stores ranges in an older version's layout. Start the node once with \
                 this version to convert them, then stop it"
            ));
        }
        let log = inspect_log(&ReadOnly(path.join("log"))).map_err(|error| error.to_string())?;
        let cluster = identity.cluster_id();
        let cluster = cluster.ok_or("identity.json contains no valid cluster ID")?;
        let main = GroupState::read(path, cluster, MAIN, log.main())?;
        let rot = rot_in(&log);
        if main.last.index == Index(0) {
            let lost = Vec::from_iter(rot.into_iter().chain(main.lost));
            let why = if lost.is_empty() {
                "the node had not received any yet".to_string()
            } else {
                lost.join("; ")
            };
            return Err(format!("{place} contains no readable data: {why}"));
        }
        let mut replicas = BTreeMap::new();
        for (group, state) in &log.groups {
            if *group != MAIN && !state.replica.destroyed {
                replicas.insert(*group, GroupState::read(path, cluster, *group, state)?);
            }
        }
        let noted = dir.members().unwrap_or_default();
        let committed = noted.index().max(main.covered);
        let members = match noted.index() > main.membership.index() {
            true => noted.members,
            false => main.membership.members.clone(),
        };
        let mut survivor = Survivor {
            path: path.to_path_buf(),
            identity,
            ranges: Settings::of(&main.store).ranges.ranges,
            replicas: BTreeMap::new(),
            main,
            committed,
            members,
            addresses: dir.addresses().unwrap_or_default(),
            removed: dir.removed().unwrap_or_default(),
            silent: silent(&path.join("log"), &log),
            rot,
            _dir: dir,
        };
        survivor.choose(replicas);
        Ok(survivor)
    }

    /// Takes over the replicas of ranges that another directory of the cluster has in a newer state.
    ///
    /// # Errors
    /// That directory belongs to another cluster, or has to be the one that is recovered.
    pub fn take_ranges_of(&mut self, other: Survivor) -> Result<(), String> {
        let place = other.path.display();
        if other.identity.cluster != self.identity.cluster {
            return Err(format!("{place} belongs to another cluster"));
        }
        if other.main.rank() > self.main.rank() {
            return Err(format!(
                "{place} has a more recent log for main: recover that directory instead, and pass \
                 this one with --ranges-from"
            ));
        }
        let rot = other.rot.map(|rot| format!("in {place}, {rot}"));
        let mut replicas = other.replicas;
        for state in replicas.values_mut() {
            state.lost.extend(rot.clone());
        }
        self.choose(replicas);
        Ok(())
    }

    /// Keeps those replicas that have keys to give, and are ahead of the ones that it has.
    fn choose(&mut self, mut replicas: BTreeMap<u32, GroupState>) {
        // A range without an interval may have the only complete copy of the keys of a hand-over.
        for range in self.map().groups() {
            let best = self.replicas.get(&range.group).map(GroupState::rank);
            if let Some(state) = replicas.remove(&range.group)
                && state.replica > range.lost
                && state.last.index > Index(0)
                && !state.store.is_importing()
                && Some(state.rank()) > best
            {
                self.replicas.insert(range.group, state);
            }
        }
    }

    /// What it had promised to keep and has lost, one sentence each.
    #[must_use]
    pub fn lost(&self) -> Vec<String> {
        let mut lost = Vec::from_iter(self.rot.iter().chain(&self.main.lost).cloned());
        for range in &self.ranges {
            let state = self.replicas.get(&range.group);
            let own = state.iter().flat_map(|state| &state.lost);
            lost.extend(own.map(|what| format!("range {}: {what}", range.name)));
        }
        lost.extend(reconcile(&mut self.map(), &mut self.stores()));
        lost
    }

    /// The range that has no replica here, and for which the source of a hand-over keeps its keys.
    #[must_use]
    pub fn awaited_target(&self) -> Option<u32> {
        let mut map = self.map();
        reconcile(&mut map, &mut self.stores());
        map.hand_over.map(|state| state.target)
    }

    fn map(&self) -> RangeMap {
        Settings::of(&self.main.store).ranges
    }

    fn stores(&self) -> Stores {
        let states = self.replicas.iter().chain([(&MAIN, &self.main)]);
        states
            .map(|(group, it)| (*group, it.store.clone()))
            .collect()
    }

    /// Makes this node the only member of a new cluster. The old files are kept as
    /// `before-recovery`. Returns the revision at which `main` goes on.
    ///
    /// # Errors
    /// The disk fails. The directory is unchanged, unless the error says otherwise.
    pub fn create_cluster(mut self, cluster: ClusterId) -> Result<u64, String> {
        let node = NodeId(self.identity.node);
        let mut settings = Settings::of(&self.main.store);
        let has_ranges = settings.ranges.groups().next().is_some();
        let mut stores = self.stores();
        reconcile(&mut settings.ranges, &mut stores);
        for (group, store) in stores {
            self.replicas
                .get_mut(&group)
                .unwrap_or(&mut self.main)
                .store = store;
        }
        if has_ranges {
            settings.ranges.gather_on(node.0);
            self.main.set_settings(&settings)?;
        }
        let identity = Identity {
            format: FORMAT,
            cluster: cluster.to_string(),
            node: node.0,
            disk: format!("{:016x}", new_id()?),
            founders: vec![node.0],
        };
        let new = switch::begin(&self.path).map_err(|error| unchanged(&error))?;
        let revisions = self.replicas.values().map(|state| state.store.revision());
        let clock = RevisionClock::covering(revisions.fold(self.main.store.revision(), u64::max));
        let next = |revision| clock.after_loss(revision, settings.revision_lead.unwrap_or(0));
        let mut write = || -> Result<(), String> {
            let failed = |error: &dyn Display| unchanged(error);
            let files = DirFiles::new(&new.join("log")).map_err(|error| failed(&error))?;
            let opening = Opening {
                format: record::FORMAT,
                cluster,
                node,
            };
            let opened = Wal::open(files, opening, Sizes::default());
            let (mut log, _) = opened.map_err(|error| failed(&error))?;
            let first = self.main.found(&new, cluster, MAIN, node, next);
            let mut writes = vec![(MAIN, first.map_err(|error| failed(&error))?)];
            // A range without a replica begins as one that is recovered from a backup.
            for range in settings.ranges.groups() {
                let Some(state) = self.replicas.get_mut(&range.group) else {
                    continue;
                };
                let (id, destroyed) = (range.founders, false);
                let set = log.set_replica(range.group, Replica { id, destroyed }, Vec::new());
                set.map_err(|error| failed(&error))?;
                let first = state.found(&new, cluster, range.group, NodeId(id), next);
                writes.push((range.group, first.map_err(|error| failed(&error))?));
            }
            log.append(&writes).map_err(|error| failed(&error))?;
            switch::write_identity(&new, &identity).map_err(|error| failed(&error))
        };
        if let Err(why) = write() {
            let _ = std::fs::remove_dir_all(&new);
            return Err(why);
        }
        switch::commit(&self.path).map_err(|error| unchanged(&error))?;
        switch::finish(&self.path).map(|_| self.main.store.revision()).map_err(|error| {
            format!(
                "{error}. The new files are complete, but not all have been moved into place. Run \
                 the same command again to finish"
            )
        })
    }
}

fn unchanged(error: &dyn Display) -> String {
    format!("{error}. The directory was not changed")
}

/// The damage that has cost the log acknowledged entries.
fn rot_in(log: &LogContent) -> Option<String> {
    let Ending::Rot { file, offset, .. } = &log.end else {
        return None;
    };
    Some(format!(
        "the log is damaged in {file} at byte {offset}: entries after {} cannot be read",
        log.main().end()
    ))
}

/// How long ago anything was written to the log.
fn silent(folder: &Path, log: &LogContent) -> Option<Duration> {
    let times = log.files.iter().filter_map(|(name, _)| {
        let about = folder.join(name).metadata().ok()?;
        about.modified().ok()
    });
    SystemTime::now().duration_since(times.max()?).ok()
}
