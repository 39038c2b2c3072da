//! `joining.json`: the [`JoinState`] of a node without `--id`.

use raftwerk_channels::error::NodeError;
use raftwerk_disk::identity::{JOINING_FILE, generate_id, read_json, write_json};
use raftwerk_node::admission::joining::JoinState;
use std::path::Path;

/// A state with a new random token, which identifies the node until it has an ID.
pub fn new(was_member: bool) -> Result<JoinState, NodeError> {
    let token = generate_id()?;
    Ok(JoinState {
        token,
        was_member,
        ..JoinState::default()
    })
}

pub fn read(data: &Path) -> Result<Option<JoinState>, NodeError> {
    let path = data.join(JOINING_FILE);
    read_json(&path).map_err(|err| {
        NodeError::Data(format!(
            "{} cannot be used: {err}. If the cluster is running, delete this file",
            path.display()
        ))
    })
}

pub fn write(record: &JoinState, data: &Path) -> Result<(), NodeError> {
    write_json(data, JOINING_FILE, record).map_err(|err| {
        NodeError::Data(format!(
            "cannot write {JOINING_FILE} in {}: {err}",
            data.display()
        ))
    })
}
