//! Fills in the peer records that a data directory of 698b3da lacks.

use crate::records::PeerDisks;
use raftwerk_disk::identity::Levels;
use raftwerk_node::admission::{FIRST_LEVEL, UsedIds};

impl PeerDisks {
    /// 698b3da did not record levels; the peers that it met had its own level.
    pub(crate) fn unrecorded_levels(&self) -> Levels {
        self.admission().met().map(|id| (id, FIRST_LEVEL)).collect()
    }

    /// 698b3da did not record used ids; they are the first members and every peer that was met. They
    /// are written at once, since a node that is met later may never become a member.
    pub(crate) fn unrecorded_ids(&self) -> UsedIds {
        let mut ids = self.founders();
        ids.extend(self.admission().met());
        let mut used = UsedIds::default();
        used.add(ids.into_iter().map(|id| [id, id]));
        // If this fails, the next start does it again.
        let _ = self.keep_used(|| used.clone());
        used
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_disk::identity::DataDir;

    /// Node 4 was removed before the upgrade, and the log no longer mentions it.
    #[test]
    fn a_directory_of_the_first_release_knows_the_nodes_that_were_met() {
        let place = tempfile::tempdir().unwrap();
        let open = || PeerDisks::new(DataDir::lock(place.path()).unwrap()).unwrap();
        let write = |name: &str, json: &str| std::fs::write(place.path().join(name), json).unwrap();
        write(
            "identity.json",
            r#"{"format":1,"cluster":"ab","node":1,"disk":"1","founders":[1,2,3]}"#,
        );
        write("peers.json", r#"{"2":"5","4":"6"}"#);
        assert_eq!(open().used().0, [[1, 4]]);
        assert_eq!(open().levels(), [(2, FIRST_LEVEL), (4, FIRST_LEVEL)].into());
        write("peers.json", r#"{"2":"5","4":"6","9":"7"}"#);
        assert_eq!(open().used().0, [[1, 4]], "node 9 only greeted");
    }
}
