//! Reconstructs the peer metadata that the first release (698b3da) did not write.

use crate::level::FIRST_LEVEL;
use crate::records::PeerRecords;
use raftwerk_disk::identity::Levels;
use raftwerk_node::admission::UsedIds;
use raftwerk_wire::ids::NodeId;

impl PeerRecords {
    /// The first release did not record feature levels. Every peer that it knew ran that release
    /// too.
    pub(crate) fn reconstruct_levels(&self) -> Levels {
        self.admission()
            .known_peers()
            .map(|id| (id, FIRST_LEVEL))
            .collect()
    }

    /// The first release did not record used IDs, so they are taken to be the initial members and
    /// all known peers. The result is persisted immediately. Computing it again after a restart
    /// would also count nodes that have connected since without ever becoming members.
    pub(crate) fn reconstruct_used_ids(&self) -> UsedIds {
        let mut ids = self.initial_members();
        ids.extend(self.admission().known_peers());
        let mut used = UsedIds::default();
        used.add(ids.into_iter().map(|NodeId(id)| [id, id]));
        // If this fails, the next start does it again.
        let _ = self.save_used_ids(|| used.clone());
        used
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_disk::data_dir::DataDir;

    /// Node 4 was removed before the upgrade, and the log no longer mentions it.
    #[test]
    fn first_release_directory_yields_used_ids_and_levels() {
        let temp = tempfile::tempdir().unwrap();
        let open = || PeerRecords::new(DataDir::lock(temp.path()).unwrap()).unwrap();
        let write = |name: &str, json: &str| std::fs::write(temp.path().join(name), json).unwrap();
        write(
            "identity.json",
            r#"{"format":1,"cluster":"ab","node":1,"disk":"1","founders":[1,2,3]}"#,
        );
        // `peers.json` maps node IDs to disk IDs, and used IDs are inclusive ranges.
        write("peers.json", r#"{"2":"5","4":"6"}"#);
        // Nodes 1 to 3 are the initial members, and node 4 is a known peer.
        assert_eq!(open().used_ids().0, [[1, 4]]);
        assert_eq!(
            open().levels(),
            [(NodeId(2), FIRST_LEVEL), (NodeId(4), FIRST_LEVEL)].into()
        );
        // The first call has saved the used IDs, so a peer that appears later is not added.
        write("peers.json", r#"{"2":"5","4":"6","9":"7"}"#);
        assert_eq!(
            open().used_ids().0,
            [[1, 4]],
            "node 9 connected later, and was never a member"
        );
    }
}
