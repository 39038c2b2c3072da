//! Startup messages about the log's condition.

use raftwerk_channels::error::NodeError;
use raftwerk_core::Condition;
use raftwerk_disk::evidence::advice;
use raftwerk_disk::wal::TornTail;
use raftwerk_wire::explain::suspicion as suspicion_in_words;
use raftwerk_wire::ids::NodeId;
use std::fmt::Display;
use std::path::Path;

/// The error for a log whose owner is unknown.
pub const NO_IDENTITY: &str = "there is a log, but identity.json is missing";

/// The condition of a log whose corrupt records were not needed.
pub const REPAIRED: &str = "repaired: damaged records were skipped, and copies of their files are \
                            kept in the log directory. Check the disk";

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
pub fn bootstrap_message(data: &Path, peers: &[NodeId]) -> String {
    let path = std::path::absolute(data).unwrap_or_else(|_| data.to_path_buf());
    let when = if peers.is_empty() {
        ""
    } else {
        " once all initial members have connected"
    };
    format!("bootstrapping a new cluster in {}{when}", path.display())
}

/// The error for a data directory that has lost too much for its node to start.
pub fn loss_error(data: &Path, loss: &dyn Display) -> NodeError {
    NodeError::Data(format!("{}: {loss}. {}", data.display(), advice(data)))
}
