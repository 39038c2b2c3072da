//! What a node records about its cluster while it runs: the disks and addresses of its peers, the
//! members, and whether it is one of them.
//!
//! There is one write at a time, and each file is replaced as a whole.

mod used_ids;

pub use used_ids::UsedIds;

use crate::admission::{Admission, refusal};
use raftwerk_channels::error::NodeError;
use raftwerk_core::Membership;
use raftwerk_disk::identity::{Addresses, DataDir, FIRST_LEVEL, FORGOT, FORMAT, Identity, Levels};
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// How many peers are remembered with their disks. Each takes some 35 bytes, so the file stays
/// short enough to be read again.
const MAX_MET: usize = 1_024;

/// What is recorded about the peers, above all the disk on which each was first met (`peers.json`).
#[derive(Debug)]
pub struct PeerDisks {
    dir: DataDir,
    disks: Mutex<BTreeMap<u64, String>>,
    /// Whether this node may take part, or its peers may know it with another disk.
    pub admission: Admission,
    identity: Mutex<Option<Identity>>,
}

impl PeerDisks {
    /// Reads the records. The directory stays locked.
    ///
    /// # Errors
    /// A file exists but cannot be parsed.
    pub fn new(dir: DataDir) -> Result<PeerDisks, NodeError> {
        let disks = dir.read("peers.json")?.unwrap_or_default();
        let admission = Admission::default();
        admission.note_removed(dir.removed()?);
        admission.recall_forgot(dir.forgot()?);
        let identity = dir.identity()?;
        Ok(PeerDisks {
            dir,
            disks: Mutex::new(disks),
            admission,
            identity: Mutex::new(identity),
        })
    }

    /// Releases the lock of the data directory.
    pub fn unlock(&self) {
        self.dir.unlock();
    }

    /// Writes the addresses of the peers. `urls` is called when no other write is under way, so
    /// that an older state never replaces a newer one.
    ///
    /// # Errors
    /// The file cannot be written.
    pub(crate) fn keep_urls(&self, urls: impl FnOnce() -> Addresses) -> Result<(), String> {
        let _one_at_a_time = self.disks.lock();
        let kept = self.dir.write("addresses.json", &urls());
        kept.map_err(|error| error.to_string())
    }

    /// Version of the directory's layout.
    #[must_use]
    pub fn layout(&self) -> u32 {
        let identity = self.identity();
        identity.as_ref().map_or(FORMAT, |identity| identity.format)
    }

    /// Raises the layout of the directory to this version; returns whether it was lower.
    ///
    /// # Errors
    /// The file cannot be written.
    pub(crate) fn raise_layout(&self, to: u32) -> io::Result<bool> {
        match self.identity().as_mut() {
            Some(identity) => self.dir.raise_layout(identity, to),
            None => Ok(false),
        }
    }

    fn identity(&self) -> MutexGuard<'_, Option<Identity>> {
        self.identity.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The disk on which each peer was first met.
    fn met(&self) -> MutexGuard<'_, BTreeMap<u64, String>> {
        self.disks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The last known feature level of each peer that was met. The first release did not record
    /// levels; the peers that it met had its own level.
    #[must_use]
    pub fn levels(&self) -> Levels {
        let noted = self.dir.read("levels.json").ok().flatten();
        noted.unwrap_or_else(|| self.met().keys().map(|id| (*id, FIRST_LEVEL)).collect())
    }

    /// Writes the last known feature level of each peer. `levels` is called when no other write is
    /// under way.
    ///
    /// # Errors
    /// The file cannot be written.
    pub(crate) fn keep_levels(&self, levels: impl FnOnce() -> Levels) -> Result<(), String> {
        let _one_at_a_time = self.disks.lock();
        let kept = self.dir.write("levels.json", &levels());
        kept.map_err(|error| error.to_string())
    }

    /// Records whether this node was removed from the cluster.
    ///
    /// # Errors
    /// The file cannot be written.
    pub(crate) fn keep_removed(&self, removed: bool) -> Result<(), String> {
        self.admission.note_removed(removed);
        let _one_at_a_time = self.disks.lock();
        let kept = self.dir.write("removed.json", &removed);
        kept.map_err(|error| error.to_string())
    }

    /// Records the nodes that say that this one lost its data.
    ///
    /// # Errors
    /// The file cannot be written.
    pub(crate) fn keep_forgot(&self) -> Result<(), String> {
        let _one_at_a_time = self.disks.lock();
        let kept = self.dir.write_forgot(&self.admission.forgot());
        kept.map_err(|error| error.to_string())
    }

    /// The file that names them.
    #[must_use]
    pub(crate) fn forgot_path(&self) -> PathBuf {
        let path = self.dir.path().join(FORGOT);
        std::path::absolute(&path).unwrap_or(path)
    }

    /// Records the members, unless newer ones are on record.
    ///
    /// # Errors
    /// The file cannot be written.
    pub(crate) fn keep_members(&self, members: &Membership) -> Result<(), String> {
        let _one_at_a_time = self.disks.lock();
        let noted = self.dir.members();
        if noted.is_some_and(|noted| noted.index() >= members.index()) {
            return Ok(());
        }
        let kept = self.dir.write("members.json", members);
        kept.map_err(|error| error.to_string())
    }

    /// Whether a peer has another disk than when it was first met, and must not have.
    #[must_use]
    pub(crate) fn has_other(&self, peer: u64, disk: u64) -> bool {
        let disks = self.met();
        let first = disks.get(&peer);
        first.is_some_and(|first| *first != format!("{disk:016x}")) && !self.admission.forgives()
    }

    /// Accepts a peer that has the disk on which it was first met, or any disk as long as the
    /// cluster has not begun. A new peer is recorded, durably, before this node listens to it. If
    /// there are too many, the lowest id that is not `needed` is forgotten: new ids are always
    /// higher, and none is used again.
    ///
    /// # Errors
    /// Why this node must not listen to the peer.
    pub fn meet(&self, peer: u64, disk: u64, needed: impl Fn(u64) -> bool) -> Result<(), String> {
        let disk = format!("{disk:016x}");
        let mut disks = self.met();
        match disks.get(&peer) {
            Some(first) if *first == disk => Ok(()),
            Some(_) if !self.admission.forgives() => Err(refusal(peer)),
            _ => {
                let mut more = disks.clone();
                while more.len() >= MAX_MET {
                    let old = more.keys().copied().find(|id| !needed(*id));
                    let old = old.ok_or("this node remembers too many other nodes")?;
                    more.remove(&old);
                }
                more.insert(peer, disk);
                self.dir
                    .write("peers.json", &more)
                    .map_err(|error| error.to_string())?;
                *disks = more;
                Ok(())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::{LogId, Members, NodeId};
    use raftwerk_disk::identity::MAX_FILE_BYTES;

    #[test]
    fn a_peer_is_known_by_the_disk_on_which_it_was_first_met() {
        let place = tempfile::tempdir().expect("a folder");
        let path = place.path().to_path_buf();
        let dir = DataDir::lock(&path).expect("free");
        let disks = PeerDisks::new(dir).expect("readable");
        let all = |_| true;
        assert!(disks.meet(1, 5, all).is_ok() && disks.meet(1, 5, all).is_ok());
        assert!(
            disks
                .meet(1, 6, all)
                .is_err_and(|why| why.contains("empty disk"))
        );
        drop(disks);
        let disks = PeerDisks::new(DataDir::lock(&path).expect("free again")).expect("readable");
        assert!(disks.meet(1, 5, all).is_ok() && disks.meet(1, 6, all).is_err());
        drop(disks);
    }

    /// However many peers are met, the file can be read at the next start.
    #[test]
    fn what_is_remembered_of_peers_is_bounded() {
        let path = std::env::temp_dir().join(format!("raftwerk-met-{}", std::process::id()));
        let _ = std::fs::remove_dir_all(&path);
        let most = MAX_MET as u64;
        let met: BTreeMap<u64, String> = (1..=most).map(|id| (id, format!("{:016x}", 5))).collect();
        let dir = DataDir::lock(&path).expect("free");
        dir.write("peers.json", &met).expect("short enough");
        let disks = PeerDisks::new(dir).expect("readable");
        // Node 1 is a member, node 2 no longer is.
        assert!(disks.meet(most + 1, 7, |id| id == 1).is_ok());
        assert!(disks.meet(most + 2, 7, |_| true).is_err(), "all are needed");
        drop(disks);
        let disks = PeerDisks::new(DataDir::lock(&path).expect("free")).expect("readable");
        assert!(disks.meet(1, 6, |_| true).is_err() && disks.meet(most + 1, 8, |_| true).is_err());
        assert!(disks.meet(2, 6, |id| id != 3).is_ok(), "forgotten");
        let long = "x".repeat(MAX_FILE_BYTES as usize);
        let urls = Addresses::from([(1, long)]);
        assert!(
            disks
                .keep_urls(|| urls)
                .is_err_and(|why| why.contains("too long"))
        );
        assert!(disks.dir.addresses().expect("as before").is_empty());
        std::fs::remove_dir_all(&path).expect("clean up");
    }

    #[test]
    fn the_newest_members_are_noted_and_a_damaged_note_is_none() {
        let path = std::env::temp_dir().join(format!("raftwerk-members-{}", std::process::id()));
        let _ = std::fs::remove_dir_all(&path);
        let disks = PeerDisks::new(DataDir::lock(&path).expect("free")).expect("readable");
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
        std::fs::write(path.join("members.json"), "{").expect("writable");
        assert_eq!(disks.dir.members(), None);
        disks.keep_members(&older).expect("writable");
        assert_eq!(disks.dir.members(), Some(older));
        std::fs::remove_dir_all(&path).expect("clean up");
    }

    #[test]
    fn a_removal_is_remembered_until_it_is_taken_back() {
        let path = std::env::temp_dir().join(format!("raftwerk-removed-{}", std::process::id()));
        let _ = std::fs::remove_dir_all(&path);
        let disks = PeerDisks::new(DataDir::lock(&path).expect("free")).expect("readable");
        assert_eq!(disks.dir.removed().ok(), Some(false));
        for removed in [true, false] {
            disks.keep_removed(removed).expect("writable");
            assert_eq!(disks.dir.removed().ok(), Some(removed));
        }
        std::fs::remove_dir_all(&path).expect("clean up");
    }
}
