//! What a node records about its cluster while it runs: the disks and addresses of its peers, the
//! members, and whether it is one of them.
//!
//! There is one write at a time, and each file is replaced as a whole.

use crate::lock;
use raftwerk_channels::error::NodeError;
use raftwerk_core::Membership;
use raftwerk_disk::identity::{Addresses, DataDir, DataError, FORGOT, FORMAT, Identity, Levels};
use raftwerk_node::admission::{Admission, Disks, Outside, UsedIds};
use std::io;
use std::ops::Deref;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

/// What is recorded about the peers, above all the disk on which each was first met (`peers.json`).
#[derive(Debug)]
pub struct PeerDisks {
    dir: DataDir,
    /// Held while a file is written.
    writing: Mutex<()>,
    /// Held from the verdict on a new peer until the node knows it.
    pub(crate) meeting: tokio::sync::Mutex<()>,
    /// As the node has last published it. Never locked during a write, since the event loop needs it.
    admission: Mutex<Admission>,
    /// A copy of [`Admission::takes_part`], so that messages and requests usually need no lock.
    takes_part: AtomicBool,
    identity: Mutex<Option<Identity>>,
}

impl PeerDisks {
    /// Reads the records. The directory stays locked.
    ///
    /// # Errors
    /// A file exists but cannot be parsed.
    pub fn new(dir: DataDir) -> Result<PeerDisks, NodeError> {
        let met = dir.read("peers.json")?.unwrap_or_default();
        let admission = Admission::new(met, dir.forgot()?, dir.removed()?);
        let identity = dir.identity()?;
        Ok(PeerDisks {
            dir,
            writing: Mutex::default(),
            meeting: tokio::sync::Mutex::default(),
            takes_part: AtomicBool::new(admission.takes_part()),
            admission: Mutex::new(admission),
            identity: Mutex::new(identity),
        })
    }

    /// Whether this node is open, and was not removed.
    fn takes_part(&self) -> bool {
        self.takes_part.load(SeqCst)
    }

    /// Whether this node accepts Raft messages.
    pub(crate) fn is_open(&self) -> bool {
        self.takes_part() || self.admission().is_open()
    }

    /// Why this node does not take part in its cluster; `None` if it does.
    #[must_use]
    pub fn outside(&self) -> Option<Outside> {
        if self.takes_part() {
            return None;
        }
        self.admission().outside(|| {
            let path = self.dir.path().join(FORGOT);
            let path = std::path::absolute(&path).unwrap_or(path);
            path.display().to_string()
        })
    }

    /// Whether this node stays out because it has lost its data.
    #[must_use]
    pub fn has_forgotten(&self) -> bool {
        !self.takes_part() && self.admission().has_forgotten()
    }

    /// The admission of this node: as it was recorded, and then as it is published.
    pub fn admission(&self) -> impl Deref<Target = Admission> {
        lock(&self.admission)
    }

    /// For the event loop.
    pub fn publish(&self, admission: &Admission) {
        let mut published = lock(&self.admission);
        published.clone_from(admission);
        self.takes_part.store(admission.takes_part(), SeqCst);
    }

    /// Releases the lock of the data directory.
    pub fn unlock(&self) {
        self.dir.unlock();
    }

    /// Calls `write` when no other write is under way. It must read only then what it writes, so
    /// that an older state never replaces a newer one.
    fn keep(&self, write: impl FnOnce(&DataDir) -> Result<(), DataError>) -> Result<(), String> {
        let _one_at_a_time = self.writing.lock();
        write(&self.dir).map_err(|error| error.to_string())
    }

    /// Writes the addresses of the peers.
    pub(crate) fn keep_urls(&self, urls: impl FnOnce() -> Addresses) -> Result<(), String> {
        self.keep(|dir| dir.write("addresses.json", &urls()))
    }

    /// Version of the directory's layout.
    #[must_use]
    pub fn layout(&self) -> u32 {
        let identity = lock(&self.identity);
        identity.as_ref().map_or(FORMAT, |identity| identity.format)
    }

    /// Raises the layout of the directory to this version; returns whether it was lower.
    ///
    /// # Errors
    /// The file cannot be written.
    pub(crate) fn raise_layout(&self, to: u32) -> io::Result<bool> {
        match lock(&self.identity).as_mut() {
            Some(identity) => self.dir.raise_layout(identity, to),
            None => Ok(false),
        }
    }

    /// The first members.
    pub(crate) fn founders(&self) -> Vec<u64> {
        let identity = lock(&self.identity);
        identity
            .as_ref()
            .map_or_else(Vec::new, |of| of.founders.clone())
    }

    /// The used ids on record.
    pub(crate) fn used(&self) -> UsedIds {
        let noted = self.dir.read("used.json").ok().flatten();
        noted.unwrap_or_else(|| self.unrecorded_ids())
    }

    /// Writes the used ids.
    pub(crate) fn keep_used(&self, used: impl FnOnce() -> UsedIds) -> Result<(), String> {
        self.keep(|dir| dir.write("used.json", &used()))
    }

    /// The last known feature level of each peer that was met.
    pub(crate) fn levels(&self) -> Levels {
        let noted = self.dir.read("levels.json").ok().flatten();
        noted.unwrap_or_else(|| self.unrecorded_levels())
    }

    /// Writes the last known feature level of each peer.
    pub(crate) fn keep_levels(&self, levels: impl FnOnce() -> Levels) -> Result<(), String> {
        self.keep(|dir| dir.write("levels.json", &levels()))
    }

    /// Records whether this node was removed from the cluster.
    pub(crate) fn keep_removed(&self, removed: bool) -> Result<(), String> {
        self.keep(|dir| dir.write("removed.json", &removed))
    }

    /// Records the nodes that say that this one lost its data.
    pub(crate) fn keep_forgot(&self) -> Result<(), String> {
        self.keep(|dir| {
            let forgot = self.admission().forgot();
            dir.write_forgot(&forgot)
        })
    }

    /// Records the members, unless newer ones are on record.
    pub(crate) fn keep_members(&self, members: &Membership) -> Result<(), String> {
        self.keep(|dir| match dir.members() {
            Some(noted) if noted.index() >= members.index() => Ok(()),
            _ => dir.write("members.json", members),
        })
    }

    /// Records the disks of the peers that were met, durably.
    pub(crate) fn keep_met(&self, met: &Disks) -> Result<(), String> {
        self.keep(|dir| dir.write("peers.json", met))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::{LogId, Members, NodeId};
    use raftwerk_disk::identity::MAX_FILE_BYTES;
    use raftwerk_node::admission::MAX_MET;

    /// However many nodes come and go, the files can be read at the next start.
    #[test]
    fn the_longest_records_outlive_the_process() {
        let place = tempfile::tempdir().unwrap();
        let open = || PeerDisks::new(DataDir::lock(place.path()).unwrap()).unwrap();
        let ids = ((1 << 53) - 4_000..1 << 53).step_by(2);
        let met = ids
            .clone()
            .take(MAX_MET)
            .map(|id| (id, format!("{id:016x}")));
        let mut used = UsedIds::default();
        used.add(ids.map(|id| [id, id]));
        let disks = open();
        disks
            .dir
            .write("peers.json", &met.collect::<Disks>())
            .unwrap();
        disks.keep_used(|| used.clone()).unwrap();
        disks.keep_levels(|| Levels::from([(2, 3)])).unwrap();
        let long = Addresses::from([(1, "x".repeat(MAX_FILE_BYTES as usize))]);
        assert!(disks.keep_urls(|| long).unwrap_err().contains("size limit"));
        drop(disks);
        let disks = open();
        assert_eq!(disks.admission().met().count(), MAX_MET);
        assert_eq!((disks.used(), disks.levels()), (used, [(2, 3)].into()));
        assert!(disks.dir.addresses().unwrap().is_empty());
    }

    #[test]
    fn the_newest_members_are_noted_and_a_damaged_note_is_none() {
        let place = tempfile::tempdir().unwrap();
        let disks = PeerDisks::new(DataDir::lock(place.path()).expect("free")).expect("readable");
        assert_eq!(disks.dir.members(), None);
        let members = |index, voters: &[u64]| Membership {
            id: LogId::new(1, index),
            members: Members::of_voters(voters.iter().copied().map(NodeId)),
        };
        let (older, newer) = (members(4, &[1]), members(9, &[1, 2, 3]));
        for noted in [&older, &newer, &older] {
            disks.keep_members(noted).expect("writable");
        }
        assert_eq!(disks.dir.members(), Some(newer.clone()));
        std::fs::write(place.path().join("members.json"), "{").expect("writable");
        assert_eq!(disks.dir.members(), None);
        disks.keep_members(&older).expect("writable");
        assert_eq!(disks.dir.members(), Some(older));
    }

    #[test]
    fn a_removal_is_remembered_until_it_is_taken_back() {
        let place = tempfile::tempdir().unwrap();
        let disks = PeerDisks::new(DataDir::lock(place.path()).expect("free")).expect("readable");
        assert_eq!(disks.dir.removed().ok(), Some(false));
        for removed in [true, false] {
            disks.keep_removed(removed).expect("writable");
            assert_eq!(disks.dir.removed().ok(), Some(removed));
        }
    }
}
