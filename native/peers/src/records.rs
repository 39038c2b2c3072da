//! Persists what a node learns about its cluster: peers' disk IDs, addresses and feature levels,
//! the membership, and its own admission state.
//!
//! Writes are serialized, and each file is replaced atomically.

use parking_lot::Mutex;
use raftwerk_channels::error::NodeError;
use raftwerk_core::Membership;
use raftwerk_disk::data_dir::{DataDir, DataError};
use raftwerk_disk::identity::{
    Addresses, DATA_LOSS_FILE, FORMAT, Identity, LOCATIONS_FILE, Levels, NODE_KEY_FILE, RIVALS_FILE,
};
use raftwerk_node::admission::node_key::Keyring;
use raftwerk_node::admission::{
    Admission, Exclusion, FormerMember, Locations, PeerDiskIds, UsedIds,
};
use raftwerk_wire::frame::PeerHello;
use raftwerk_wire::ids::NodeId;
use std::io;
use std::ops::Deref;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use tokio::sync::watch;

/// The peer metadata in the data directory. The most important is each peer's disk ID
/// (`peers.json`), a random ID of its data directory. If that ID changes, the peer has lost its
/// data.
#[derive(Debug)]
pub struct PeerRecords {
    dir: DataDir,
    /// Held while a file is written.
    writing: Mutex<()>,
    /// Held instead while `peers.json` is written. A handshake waits for that file, and on a slow
    /// disk the other files can take so long that a new member would be removed as silent.
    pub(crate) writing_disk_ids: Mutex<()>,
    /// Held from checking a peer's disk ID until the event loop has recorded it, so that concurrent
    /// handshakes do not overwrite each other's additions.
    pub(crate) admission_lock: tokio::sync::Mutex<()>,
    /// Whether this node may take part in its cluster, and which peers it knows, as last published
    /// by the event loop. Never locked during a disk write, which would block that loop.
    admission: Mutex<Admission>,
    /// A copy of [`Admission::is_participating`], so that messages and requests usually need no lock.
    is_participating: AtomicBool,
    exclusion: watch::Sender<bool>,
    identity: Mutex<Option<Identity>>,
    locations: Mutex<Locations>,
    /// The node's keys, as of its start.
    pub(crate) keyring: Option<Keyring>,
}

impl PeerRecords {
    /// Reads the records. The directory stays locked.
    ///
    /// # Errors
    /// A file exists but cannot be parsed.
    pub fn new(dir: DataDir) -> Result<PeerRecords, NodeError> {
        let disk_ids = dir.read("peers.json")?.unwrap_or_default();
        let locations: Locations = dir.read(LOCATIONS_FILE)?.unwrap_or_default();
        let mut admission = Admission::new(disk_ids, dir.data_loss_reports()?, dir.removed()?)
            .with_verdicts(dir.read(RIVALS_FILE)?.unwrap_or_default());
        admission.newer_logs.clone_from(&locations.newer_logs);
        let identity = dir.identity()?;
        Ok(PeerRecords {
            locations: Mutex::new(locations),
            keyring: dir.read(NODE_KEY_FILE)?,
            dir,
            writing: Mutex::default(),
            writing_disk_ids: Mutex::default(),
            admission_lock: tokio::sync::Mutex::default(),
            is_participating: AtomicBool::new(admission.is_participating()),
            exclusion: watch::Sender::new(is_excluded(&admission)),
            admission: Mutex::new(admission),
            identity: Mutex::new(identity),
        })
    }

    /// Whether this node is admitted to its cluster, and has not been removed.
    fn is_participating(&self) -> bool {
        self.is_participating.load(SeqCst)
    }

    /// Whether this node accepts Raft messages. A removed node does, although it no longer
    /// participates. A node does not if it has lost its data, or still waits for its initial peers.
    pub(crate) fn accepts_messages(&self) -> bool {
        // The first check is a shortcut that needs no lock.
        self.is_participating() || self.admission().is_open()
    }

    /// Why this node does not participate in its cluster, or `None` if it does.
    #[must_use]
    pub fn not_admitted(&self) -> Option<Exclusion> {
        if self.is_participating() {
            return None;
        }
        // The message about data loss names this file.
        let data_loss_file = || {
            let path = self.dir.path().join(DATA_LOSS_FILE);
            let path = std::path::absolute(&path).unwrap_or(path);
            path.display().to_string()
        };
        self.admission().exclusion(data_loss_file)
    }

    /// True while this node is removed, has lost its data or has yielded to another cluster. Unlike
    /// a node that waits for its peers, it does not expect to serve again.
    #[must_use]
    pub fn exclusion(&self) -> watch::Receiver<bool> {
        self.exclusion.subscribe()
    }

    /// Whether this node is excluded because it has lost its data.
    #[must_use]
    pub fn has_lost_data(&self) -> bool {
        !self.is_participating() && self.admission().has_lost_data()
    }

    /// This node's admission state: initially from disk, and later as published by the event loop.
    pub fn admission(&self) -> impl Deref<Target = Admission> {
        self.admission.lock()
    }

    /// Publishes the event loop's admission state to the connection tasks.
    pub fn publish(&self, admission: &Admission) {
        let mut published = self.admission.lock();
        published.clone_from(admission);
        self.is_participating
            .store(admission.is_participating(), SeqCst);
        if *self.exclusion.borrow() != is_excluded(admission) {
            self.exclusion.send_replace(is_excluded(admission));
        }
    }

    /// Releases the lock of the data directory.
    pub fn unlock(&self) {
        self.dir.unlock();
    }

    /// Runs `write` under the write lock. Background writes may run out of order, so `write` should
    /// fetch the current state itself. An older state then never overwrites a newer one.
    fn write_locked(
        &self,
        write: impl FnOnce(&DataDir) -> Result<(), DataError>,
    ) -> Result<(), DataError> {
        let _guard = self.writing.lock();
        write(&self.dir)
    }

    /// Where this node, its peers and former members have run.
    pub(crate) fn locations(&self) -> Locations {
        self.locations.lock().clone()
    }

    /// See [`Locations::replacement_of`].
    pub(crate) fn replacement_of(&self, peer: NodeId, local: NodeId) -> Option<NodeId> {
        self.locations.lock().replacement_of(peer, local)
    }

    /// Returns whether the locations have changed.
    pub(crate) fn update_locations(&self, change: impl FnOnce(&mut Locations)) -> bool {
        let mut locations = self.locations.lock();
        let before = locations.clone();
        change(&mut locations);
        *locations != before
    }

    pub(crate) fn save_locations(&self) -> Result<(), DataError> {
        self.write_locked(|dir| dir.write(LOCATIONS_FILE, &self.locations()))
    }

    /// Durably counts this start. `earlier` are the node's addresses under its previous ID.
    ///
    /// # Errors
    /// The file cannot be written. The node may run anyway, for example with a full disk.
    pub fn record_start(
        &self,
        hello: &PeerHello,
        earlier: &[FormerMember],
    ) -> Result<(), DataError> {
        self.update_locations(|locations| {
            locations.on_start(hello, earlier, crate::introduction::unix_millis())
        });
        let saved = self.save_locations();
        self.locations.lock().is_unsaved = saved.is_err();
        saved
    }

    /// Writes the addresses of the peers.
    pub(crate) fn save_addresses(&self, urls: impl FnOnce() -> Addresses) -> Result<(), DataError> {
        self.write_locked(|dir| dir.write("addresses.json", &urls()))
    }

    /// The data directory's format version.
    #[must_use]
    pub fn layout(&self) -> u32 {
        let identity = self.identity.lock();
        identity.as_ref().map_or(FORMAT, |identity| identity.format)
    }

    /// Raises the data directory's format version to `to`. Returns whether it was lower.
    ///
    /// # Errors
    /// The file cannot be written.
    pub(crate) fn raise_layout(&self, to: u32) -> io::Result<bool> {
        match self.identity.lock().as_mut() {
            Some(identity) => self.dir.raise_layout(identity, to),
            None => Ok(false),
        }
    }

    /// The cluster's initial members.
    pub(crate) fn initial_members(&self) -> Vec<NodeId> {
        let identity = self.identity.lock();
        identity
            .as_ref()
            .map_or_else(Vec::new, |identity| identity.initial_members.clone())
    }

    /// All recorded node IDs that were ever used.
    pub(crate) fn used_ids(&self) -> UsedIds {
        let recorded = self.dir.read("used.json").ok().flatten();
        recorded.unwrap_or_else(|| self.reconstruct_used_ids())
    }

    /// Writes the used IDs.
    pub(crate) fn save_used_ids(&self, used: impl FnOnce() -> UsedIds) -> Result<(), DataError> {
        self.write_locked(|dir| dir.write("used.json", &used()))
    }

    /// The last known feature level of each peer.
    pub(crate) fn levels(&self) -> Levels {
        let recorded = self.dir.read("levels.json").ok().flatten();
        recorded.unwrap_or_else(|| self.reconstruct_levels())
    }

    /// Writes the last known feature level of each peer.
    pub(crate) fn save_levels(&self, levels: impl FnOnce() -> Levels) -> Result<(), DataError> {
        self.write_locked(|dir| dir.write("levels.json", &levels()))
    }

    /// Records whether this node was removed from the cluster.
    pub(crate) fn save_removed(&self, removed: bool) -> Result<(), DataError> {
        self.write_locked(|dir| dir.write("removed.json", &removed))
    }

    /// Records the peers that report that this node has lost its data.
    pub(crate) fn save_data_loss_reports(&self) -> Result<(), DataError> {
        self.write_locked(|dir| {
            let reporters = self.admission().data_loss_reporters();
            dir.write_data_loss_reports(&reporters)
        })
    }

    /// Records what this node has decided about other clusters.
    pub(crate) fn save_verdicts(&self) -> Result<(), DataError> {
        self.write_locked(|dir| {
            let admission = self.admission().clone();
            // Without the marker file, a verdict counts as overruled by the operator.
            if admission.has_lost_data() {
                dir.write_data_loss_reports(&admission.data_loss_reporters())?;
            }
            dir.write(RIVALS_FILE, admission.verdicts())
        })
    }

    /// Records a membership, unless a newer one is already recorded.
    pub(crate) fn save_membership(&self, members: &Membership) -> Result<(), DataError> {
        self.write_locked(|dir| match dir.members() {
            Some(recorded) if recorded.index() >= members.index() => Ok(()),
            _ => dir.write("members.json", members),
        })
    }

    /// Durably records the node's keys. The caller serializes these writes.
    pub(crate) fn save_keyring(&self, keyring: &Keyring) -> Result<(), DataError> {
        self.dir.write(NODE_KEY_FILE, keyring)
    }

    /// Durably records the disk IDs of all known peers.
    pub(crate) fn save_disk_ids(&self, disk_ids: &PeerDiskIds) -> Result<(), DataError> {
        let _guard = self.writing_disk_ids.lock();
        self.dir.write("peers.json", disk_ids)
    }
}

fn is_excluded(admission: &Admission) -> bool {
    admission.is_removed() || admission.has_lost_data()
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::{LogId, Members};
    use raftwerk_disk::identity::MAX_FILE_BYTES;
    use raftwerk_node::admission::MAX_KNOWN_PEERS;
    use raftwerk_wire::ids::ReplicaId;

    /// The largest possible records must stay within the file size limit, or the next start could
    /// not read them.
    #[test]
    fn largest_records_survive_restart() {
        let temp = tempfile::tempdir().unwrap();
        let open = || PeerRecords::new(DataDir::lock(temp.path()).unwrap()).unwrap();
        // The largest valid node IDs, just below 2^53, have the most digits. Consecutive used IDs
        // are stored as one interval, so skip every second ID to make the file large.
        let ids = ((1 << 53) - 4_000..1 << 53).step_by(2);
        let disk_ids = ids
            .clone()
            .take(MAX_KNOWN_PEERS)
            .map(|id| (NodeId(id), format!("{id:016x}")));
        let mut used = UsedIds::default();
        used.add(ids.map(|id| [id, id]));
        let records = open();
        records
            .dir
            .write("peers.json", &disk_ids.collect::<PeerDiskIds>())
            .unwrap();
        records.save_used_ids(|| used.clone()).unwrap();
        let peer = NodeId(2);
        let feature_level = 3;
        let levels = Levels::from([(peer, feature_level)]);
        records.save_levels(|| levels.clone()).unwrap();
        // A record that would exceed the limit is rejected, and is not written.
        let oversized = Addresses::from([(NodeId(1), "x".repeat(MAX_FILE_BYTES as usize))]);
        assert!(
            records
                .save_addresses(|| oversized)
                .unwrap_err()
                .to_string()
                .contains("size limit")
        );
        drop(records);
        let records = open();
        assert_eq!(records.admission().known_peers().count(), MAX_KNOWN_PEERS);
        assert_eq!(records.used_ids(), used);
        assert_eq!(records.levels(), levels);
        assert!(records.dir.addresses().unwrap().is_empty());
    }

    #[test]
    fn newest_membership_is_kept_unless_corrupt() {
        let temp = tempfile::tempdir().unwrap();
        let records = PeerRecords::new(DataDir::lock(temp.path()).unwrap()).unwrap();
        assert_eq!(records.dir.members(), None);
        let members = |index, voters: &[u64]| Membership {
            id: LogId::new(1, index),
            members: Members::of_voters(voters.iter().copied().map(ReplicaId)),
        };
        let older = members(4, &[1]);
        let newer = members(9, &[1, 2, 3]);
        for recorded in [&older, &newer, &older] {
            records.save_membership(recorded).unwrap();
        }
        assert_eq!(records.dir.members(), Some(newer.clone()));

        // A corrupt file counts as missing, so even the older membership replaces it.
        std::fs::write(temp.path().join("members.json"), "{").unwrap();
        assert_eq!(records.dir.members(), None);
        records.save_membership(&older).unwrap();
        assert_eq!(records.dir.members(), Some(older));
    }

    #[test]
    fn exclusion_ends_when_the_removal_is_lifted() {
        let temp = tempfile::tempdir().unwrap();
        let records = PeerRecords::new(DataDir::lock(temp.path()).unwrap()).unwrap();
        let exclusion = records.exclusion();
        let mut admission = Admission::default();
        for is_removed in [true, false] {
            admission.set_removed(is_removed);
            records.publish(&admission);
            assert_eq!(*exclusion.borrow(), is_removed);
        }
    }

    #[test]
    fn removal_flag_round_trips() {
        let temp = tempfile::tempdir().unwrap();
        let records = PeerRecords::new(DataDir::lock(temp.path()).unwrap()).unwrap();
        assert_eq!(records.dir.removed().ok(), Some(false));
        for removed in [true, false] {
            records.save_removed(removed).unwrap();
            assert_eq!(records.dir.removed().ok(), Some(removed));
        }
    }
}
