//! Messages about the condition of a log, and about why a node refuses to start from it.

use crate::error::NodeError;
use crate::options::NodeOptions;
use raftwerk_core::{Condition, LogId};
use raftwerk_disk::snapshots::boot::Damaged;
use raftwerk_disk::wal::Verdict;
use raftwerk_wire::explain::suspicion as suspicion_in_words;
use std::path::Path;

/// A refusal to start: the data is lost, and no other node has it.
const NO_OTHER_VOTER: &str = "The node refuses to start: it knows no other voter that could \
                              restore the data";

/// A refusal to start: nothing says whose log this is.
pub const NO_IDENTITY: &str = "there is a log, but identity.json is missing. Restore that file; or \
                               remove the node from the cluster, and start a new one with an id \
                               that was never used";

/// A verdict for the core, and in words.
pub fn describe(verdict: &Verdict) -> (Condition, String) {
    match verdict {
        Verdict::Suspect(suspicion) => (
            Condition::Suspect(*suspicion),
            format!(
                "suspect: acknowledged {}; the log was cut before them, and copies of the damaged \
                 files are kept beside it",
                suspicion_in_words(*suspicion)
            ),
        ),
        Verdict::Clean => (Condition::Clean, "clean".to_string()),
        Verdict::TornTail {
            cut_at,
            file,
            offset,
            bytes,
        } => (
            Condition::TornTail { cut_at: *cut_at },
            format!(
                "torn tail: the node was interrupted during a write; {bytes} bytes after byte \
                 {offset} of {file} were cut off (from index {cut_at}), and nothing acknowledged \
                 was lost"
            ),
        ),
    }
}

/// Logged by a first member that has promised nothing yet. `asks`: the other first members. Without
/// any, no other node could notice that the directory is the wrong one.
pub fn begins(data: &Path, asks: &[u64]) -> String {
    let place = std::path::absolute(data).unwrap_or_else(|_| data.to_path_buf());
    let when = if asks.is_empty() {
        ""
    } else {
        ", once all first members have met"
    };
    format!("begins a new cluster in {}{when}", place.display())
}

/// The log begins after a snapshot that cannot be read, and no other node votes.
pub fn lost_for_good(damaged: &[Damaged]) -> String {
    let mut why: Vec<String> = damaged.iter().map(Damaged::to_string).collect();
    if why.is_empty() {
        why.push("the snapshot before the log is missing".to_string());
    }
    format!(
        "{}. {NO_OTHER_VOTER}. Nothing was changed on disk. Restore the data directory from an \
         intact copy",
        why.join("; ")
    )
}

/// Logged if a damaged entry was found at the start.
pub fn cut_off(entry: LogId) -> String {
    format!(
        "entry {entry} is not what was proposed: it was damaged in the memory of this machine \
         before it was written to disk. It was cut off with everything after it, which the other \
         nodes have intact. A copy is kept as damaged-1-entry-{}, or with a higher number. Test \
         the memory",
        entry.index
    )
}

/// A command in the log is damaged, and no other node votes.
pub fn damaged_for_good(entry: LogId) -> String {
    format!(
        "entry {entry} is not what was proposed: it was damaged in the memory of this machine, or \
         on its way to the disk. {NO_OTHER_VOTER}. The log was not changed. Test the memory, then \
         restore the data directory from an intact copy"
    )
}

/// The log has rotted, and no other node votes.
pub fn beyond_help(options: &NodeOptions, condition: &str) -> NodeError {
    NodeError::Data(format!(
        "{condition}. {NO_OTHER_VOTER}. Restore the data directory from an intact copy. The \
         damaged log is kept in {}, in files whose names begin with damaged-",
        options.data.join("log").display()
    ))
}
