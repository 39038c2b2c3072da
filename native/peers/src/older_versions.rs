//! What only the releases 698b3da and e3c4c09 need, as peers or by the directories that they left.

use crate::records::PeerDisks;
use raftwerk_disk::identity::{FORMAT, Levels};
use raftwerk_node::admission::{FIRST_LEVEL, UsedIds};

/// The level of a peer that sends none, as 698b3da does.
pub(crate) const UNNAMED_LEVEL: u8 = FIRST_LEVEL;

/// The header with those flags that 698b3da compares, word by word.
pub(crate) const FIRST_FLAGS: &str = "raftwerk-flags";

/// The flags that 698b3da compares: it does not know those from the election timeout on.
pub(crate) fn first_flags(flags: &str) -> &str {
    flags.split(" --election-ms-min").next().unwrap_or_default()
}

/// Whether a peer knows the close code for a lost disk. Both releases know only one code for all
/// refusals.
pub(crate) fn knows_close_codes(level: u8) -> bool {
    level >= 6
}

/// Whether the reason that such a peer gives says that it has met node `me` with another disk.
pub(crate) fn says_forgot(reason: &str, me: u64) -> bool {
    reason.starts_with(&format!("node {me} came back with an empty disk"))
}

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

    /// Keeps 698b3da from opening the data directory, before a range raises the format of the log.
    /// Entries have done that already, unless the map came in a snapshot.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn note_ranges(&self) -> std::io::Result<()> {
        self.raise_layout(FORMAT).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_disk::identity::DataDir;
    use raftwerk_node::admission::Refusal;

    /// Both releases send and expect these words.
    #[test]
    fn the_words_of_a_refusal_stay() {
        let said = "node 2 came back with an empty disk; it may have forgotten a vote. Remove it \
                    and add it under a new id";
        assert_eq!(Refusal::OtherDisk(2).to_string(), said);
        assert!(says_forgot(said, 2) && !says_forgot(said, 3));
    }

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
