//! The ids that nodes of this cluster ever had. No new node may get one of them.
//!
//! A new node with an old id would count for votes and entries that it never promised to keep. The
//! log does not contain all ids, since it is trimmed. So every node records the members that it
//! sees committed, and a node that may have missed some asks the others (`seek`).

use super::PeerDisks;
use serde::{Deserialize, Serialize};

/// How many ranges are kept. Each takes some 50 bytes, so the file stays short enough to be read
/// again.
const MAX_RANGES: usize = 1_000;

/// Ids as inclusive ranges, in ascending order, with a gap between any two.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UsedIds(pub Vec<[u64; 2]>);

impl UsedIds {
    /// Whether a node ever had this id.
    #[must_use]
    pub fn contains(&self, id: u64) -> bool {
        let mut ranges = self.0.iter();
        ranges.any(|[first, last]| (*first..=*last).contains(&id))
    }

    /// Adds ranges; returns whether that changed anything. If there are too many ranges, the lowest
    /// are merged. The ids between them are then never used, which does no harm.
    pub fn add(&mut self, ranges: impl IntoIterator<Item = [u64; 2]>) -> bool {
        let mut all = self.0.clone();
        all.extend(ranges.into_iter().filter(|[first, last]| first <= last));
        all.sort_unstable();
        let mut apart: Vec<[u64; 2]> = Vec::new();
        for [first, last] in all {
            match apart.last_mut() {
                Some([_, end]) if first <= end.saturating_add(1) => *end = last.max(*end),
                _ => apart.push([first, last]),
            }
        }
        let excess = apart.len().saturating_sub(MAX_RANGES);
        if let Some([first, _]) = apart.first().copied() {
            apart.drain(..excess);
            apart[0][0] = first;
        }
        let news = apart != self.0;
        self.0 = apart;
        news
    }
}

impl PeerDisks {
    /// The used ids on record. A directory of the first release has no such file; then they are the
    /// first members and every peer that was met. They are written at once, since a node that is
    /// met later may never become a member.
    #[must_use]
    pub fn used(&self) -> UsedIds {
        if let Ok(Some(used)) = self.dir.read("used.json") {
            return used;
        }
        let founders = self.identity().as_ref().map(|of| of.founders.clone());
        let met: Vec<u64> = self.met().keys().copied().collect();
        let mut used = UsedIds::default();
        let ids = founders.into_iter().flatten().chain(met);
        used.add(ids.map(|id| [id, id]));
        // If this fails, the next start does it again.
        let _ = self.keep_used(|| used.clone());
        used
    }

    /// Writes the used ids. `used` is called when no other write is under way.
    ///
    /// # Errors
    /// The file cannot be written.
    pub(crate) fn keep_used(&self, used: impl FnOnce() -> UsedIds) -> Result<(), String> {
        let _one_at_a_time = self.disks.lock();
        let kept = self.dir.write("used.json", &used());
        kept.map_err(|error| error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_disk::identity::{DataDir, MAX_FILE_BYTES};

    #[test]
    fn ids_are_kept_as_ranges() {
        let mut used = UsedIds::default();
        assert!(used.add([[3, 3], [1, 1], [7, 9]]) && !used.add([[8, 8], [5, 4]]));
        assert_eq!(used.0, [[1, 1], [3, 3], [7, 9]]);
        assert!(used.add([[2, 2]]) && used.add([[u64::MAX, u64::MAX]]));
        assert_eq!(used.0, [[1, 3], [7, 9], [u64::MAX, u64::MAX]]);
        assert!(used.contains(2) && used.contains(9) && !used.contains(4));
    }

    /// Node 4 was removed before the upgrade, and the log no longer mentions it.
    #[test]
    fn a_directory_of_the_first_release_knows_the_nodes_that_were_met() {
        let place = tempfile::tempdir().expect("a folder");
        let open = || PeerDisks::new(DataDir::lock(place.path()).expect("free")).expect("readable");
        let identity = r#"{"format":1,"cluster":"ab","node":1,"disk":"1","founders":[1,2,3]}"#;
        std::fs::write(place.path().join("identity.json"), identity).expect("writable");
        std::fs::write(place.path().join("peers.json"), r#"{"2":"5","4":"6"}"#).expect("writable");
        assert_eq!(open().used().0, [[1, 4]]);
        open().meet(9, 7, |_| true).expect("writable");
        assert_eq!(open().used().0, [[1, 4]], "node 9 only greeted");
    }

    /// However the ids were chosen, the file can be read at the next start.
    #[test]
    fn no_used_id_is_forgotten_when_there_are_too_many_ranges() {
        let path = std::env::temp_dir().join(format!("raftwerk-used-{}", std::process::id()));
        let _ = std::fs::remove_dir_all(&path);
        let disks = PeerDisks::new(DataDir::lock(&path).expect("free")).expect("readable");
        let base = (1 << 53) - 4_000;
        let ids = (base..base + 4_000).step_by(2);
        let mut used = UsedIds::default();
        assert!(used.add(ids.clone().map(|id| [id, id])));
        assert_eq!(used.0.len(), MAX_RANGES);
        assert!(ids.clone().all(|id| used.contains(id)));
        assert!(!used.contains(base + 3_997) && !used.contains(base - 1));
        disks.keep_used(|| used.clone()).expect("short enough");
        assert_eq!(disks.used(), used);
        let long = std::fs::metadata(path.join("used.json")).expect("there");
        assert!(long.len() < MAX_FILE_BYTES);
        std::fs::remove_dir_all(&path).expect("clean up");
    }
}
