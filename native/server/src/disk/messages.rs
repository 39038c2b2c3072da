//! Startup messages about the log's condition.

use raftwerk_channels::error::NodeError;
use raftwerk_core::Condition;
use raftwerk_disk::boot::NO_OTHER_VOTER;
use raftwerk_disk::wal::TornTail;
use raftwerk_wire::explain::suspicion as suspicion_in_words;
use std::path::Path;

/// The error for a log whose owner is unknown.
pub const NO_IDENTITY: &str = "there is a log, but identity.json is missing. Restore that file; \
                               or remove the node from the cluster, and start a new one with an \
                               ID that was never used";

/// Describes the log's condition.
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

/// The line that an initial member logs when it starts empty. `peers` are the other initial
/// members. The line names the directory, because a single node with a mistyped `--data` would
/// otherwise start a new, empty cluster unnoticed.
pub fn bootstrap_message(data: &Path, peers: &[u64]) -> String {
    let path = std::path::absolute(data).unwrap_or_else(|_| data.to_path_buf());
    let when = if peers.is_empty() {
        ""
    } else {
        " once all initial members have connected"
    };
    format!("bootstrapping a new cluster in {}{when}", path.display())
}

/// The error for a corrupt log that no other voter can repair.
pub fn unrecoverable_error(data: &Path, log_health: &str) -> NodeError {
    NodeError::Data(format!(
        "{log_health}. {NO_OTHER_VOTER}. Restore the data directory from an intact copy. The \
         corrupt log is kept in {}, in files whose names begin with damaged-",
        data.join("log").display()
    ))
}
