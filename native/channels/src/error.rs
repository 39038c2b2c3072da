//! The error of a node that did not start, or had to stop.

use raftwerk_disk::data_dir::DataError;
use raftwerk_disk::identity::RandomError;
use raftwerk_node::admission::lifecycle::Exit;
use raftwerk_wire::newer::NewerVersionError;
use std::fmt;

/// Why a node failed to start, or stopped unexpectedly.
#[derive(Debug)]
pub enum NodeError {
    /// The options are invalid. Holds one message for each problem.
    Options(Vec<String>),
    /// The data directory cannot be used, or belongs to another node.
    Data(String),
    /// A newer version wrote something that this version cannot read and must not skip.
    Newer(NewerVersionError),
    /// The node cannot listen on its address.
    Listen(String),
    /// The disk failed while the node was running.
    Disk(String),
    /// The node stopped itself for another reason, such as a violated invariant or a corrupt log
    /// entry.
    Fenced(String),
}

impl fmt::Display for NodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NodeError::Options(reasons) => f.write_str(&reasons.join("\n")),
            NodeError::Newer(newer) => newer.fmt(f),
            NodeError::Data(message)
            | NodeError::Listen(message)
            | NodeError::Disk(message)
            | NodeError::Fenced(message) => f.write_str(message),
        }
    }
}

impl std::error::Error for NodeError {}

impl From<DataError> for NodeError {
    fn from(error: DataError) -> NodeError {
        match error {
            DataError::Unusable(message) => NodeError::Data(message),
            DataError::Newer(newer) => NodeError::Newer(newer),
        }
    }
}

impl From<Exit> for NodeError {
    fn from(exit: Exit) -> NodeError {
        match exit {
            Exit::Flags(message) | Exit::Timeout(message) => NodeError::Options(vec![message]),
            Exit::Data(message) | Exit::Copy(message) => NodeError::Data(message),
        }
    }
}

impl NodeError {
    /// The disk has failed while the node ran.
    #[must_use]
    pub fn disk(detail: &str) -> NodeError {
        NodeError::Disk(format!(
            "the disk failed and the node has stopped. Keep its data directory. Check the disk, \
             then restart the node, which verifies its files. Cause: {detail}"
        ))
    }
}

impl From<RandomError> for NodeError {
    fn from(error: RandomError) -> NodeError {
        NodeError::Fenced(error.to_string())
    }
}
