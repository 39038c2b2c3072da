//! Everything that only the files of older versions need.
//!
//! | piece     | serves                          | does                                              |
//! |-----------|---------------------------------|---------------------------------------------------|
//! | `records` | 698b3da, e3c4c09                | reads log formats 1 and 2; writes format 2 while the node may still go back |
//! | `note`    | 698b3da, e3c4c09                | reads the file in which they record that a node is suspect |
//! | `ranges`  | e3c4c09                         | converts the second log that it keeps for ranges  |
//!
//! Both releases refuse a log with a file of format 3, and change nothing then.

pub mod note;
pub mod ranges;
pub mod records;

use crate::identity::{DataDir, Identity, Levels};
use raftwerk_wire::record::{FORMAT, FORMAT_LEVEL};

/// The format in which a node that has run before continues its log: the older one, as long as any
/// other member is not known to read the present one. Until then the operator may still go back.
#[must_use]
pub fn log_format(dir: &DataDir, identity: &Identity) -> u16 {
    let levels: Levels = dir.read("levels.json").ok().flatten().unwrap_or_default();
    let members = match dir.members() {
        Some(noted) => noted.members.all().into_iter().map(|id| id.0).collect(),
        None => identity.founders.clone(),
    };
    let is_new = |id: &u64| *id == identity.node || levels.get(id) >= Some(&FORMAT_LEVEL);
    if members.iter().all(is_new) {
        FORMAT
    } else {
        records::FORMAT
    }
}
