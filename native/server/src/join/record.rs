//! `joining.json`: how far a node without `--id` has come, so that it may die at any moment.

use super::founding::Plan;
use raftwerk_channels::error::NodeError;
use raftwerk_disk::identity::{JOINING_FILE, new_id, read_small, replace};
use serde::{Deserialize, Serialize};
use std::path::Path;

/// The content of the file.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Record {
    /// Identifies the node until it has an id.
    pub token: u64,
    /// It was removed from a cluster. That one exists, so it founds no other.
    pub was_member: bool,
    /// The plan that it has proposed or accepted.
    pub plan: Option<Plan>,
    pub assignment: Option<Assignment>,
}

/// What flags would otherwise say about a new node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Assignment {
    pub id: u64,
    pub cluster: String,
    pub founders: Vec<u64>,
    pub urls: Vec<(u64, String)>,
}

impl Record {
    pub fn new(was_member: bool) -> Result<Record, NodeError> {
        let token = new_id().map_err(NodeError::Fenced)?;
        Ok(Record {
            token,
            was_member,
            ..Record::default()
        })
    }

    pub fn read(data: &Path) -> Result<Option<Record>, NodeError> {
        let path = data.join(JOINING_FILE);
        read_small(&path).map_err(|why| {
            NodeError::Data(format!(
                "{} cannot be used: {why}. If the cluster runs, delete this file",
                path.display()
            ))
        })
    }

    pub fn write(&self, data: &Path) -> Result<(), NodeError> {
        replace(data, JOINING_FILE, self).map_err(|why| {
            NodeError::Data(format!(
                "cannot write {JOINING_FILE} in {}: {why}",
                data.display()
            ))
        })
    }
}
