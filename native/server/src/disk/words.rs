//! Messages about the condition of a log, and about why a node refuses to start from it.

use raftwerk_channels::error::NodeError;
use raftwerk_core::Condition;
use raftwerk_disk::boot::NO_OTHER_VOTER;
use raftwerk_disk::wal::TornTail;
use raftwerk_wire::explain::suspicion as suspicion_in_words;
use std::path::Path;

/// A refusal to start: nothing says whose log this is.
pub const NO_IDENTITY: &str = "there is a log, but identity.json is missing. Restore that file; \
                               or remove the node from the cluster, and start a new one with an \
                               ID that was never used";

/// The condition of a log in words.
pub fn describe(condition: Condition, torn: Option<TornTail>) -> String {
    match (condition, torn) {
        (Condition::Suspect(suspicion), _) => format!(
            "suspect: acknowledged {}; the log was truncated before them, and copies of the \
             damaged files are kept in the log directory",
            suspicion_in_words(suspicion)
        ),
        (
            Condition::TornTail { cut_at },
            Some(TornTail {
                file,
                offset,
                bytes,
            }),
        ) => format!(
            "torn tail: the node was interrupted during a write; truncated {bytes} bytes after \
             byte {offset} of {file} (from index {cut_at}). No acknowledged data was lost"
        ),
        _ => "clean".to_string(),
    }
}

/// Logged by a first member that has promised nothing yet. `asks`: the other first members. Without
/// any, no other node could notice that the directory is the wrong one.
pub fn begins(data: &Path, asks: &[u64]) -> String {
    let place = std::path::absolute(data).unwrap_or_else(|_| data.to_path_buf());
    let when = if asks.is_empty() {
        ""
    } else {
        " once all initial members have connected"
    };
    format!("bootstrapping a new cluster in {}{when}", place.display())
}

/// The log has rotted, and no other node votes.
pub fn beyond_help(data: &Path, condition: &str) -> NodeError {
    NodeError::Data(format!(
        "{condition}. {NO_OTHER_VOTER}. Restore the data directory from an intact copy. The \
         damaged log is kept in {}, in files whose names begin with damaged-",
        data.join("log").display()
    ))
}
