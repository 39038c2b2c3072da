//! `joining.json`: the [`JoinState`] of a node without `--id`, or whose cluster demands a node key.

use raftwerk_channels::error::NodeError;
use raftwerk_disk::identity::{JOINING_FILE, read_json, write_json};
use raftwerk_node::admission::joining::JoinState;
use std::path::Path;

/// Reads the join state, if the directory has one.
///
/// # Errors
/// The file cannot be read or parsed.
pub fn read(data: &Path) -> Result<Option<JoinState>, NodeError> {
    let path = data.join(JOINING_FILE);
    let mut state: Option<JoinState> = read_json(&path).map_err(|err| {
        let advice = if data.join("identity.json").exists() {
            "Move this file aside and restart the node, which keeps its ID and data"
        } else {
            "Move this file aside and restart the node. If its cluster already exists, use --join \
             without --bootstrap or --expect"
        };
        NodeError::Data(format!(
            "{} cannot be used: {err}. {advice}",
            path.display()
        ))
    })?;
    // Release 0.6.0 kept a removed node's cluster only in the archive.
    if let Some(state) = state
        .as_mut()
        .filter(|state| state.was_member && state.cluster.is_none())
    {
        state.cluster = super::archive::cluster_in(&data.join(super::archive::ARCHIVE_DIR));
    }
    // Releases up to 0.9.0 kept a removed node's ID only in the archive.
    if let Some(state) = state.as_mut().filter(|state| state.was_member) {
        super::archive::remember_id_in(&data.join(super::archive::ARCHIVE_DIR), state);
    }
    Ok(state)
}

pub fn write(record: &JoinState, data: &Path) -> Result<(), NodeError> {
    write_json(data, JOINING_FILE, record).map_err(|err| {
        NodeError::Data(format!(
            "cannot write {JOINING_FILE} in {}: {err}",
            data.display()
        ))
    })
}

/// Whether a node has run with this directory, even if it has since lost its ID by a removal.
#[must_use]
pub fn has_been_member(data: &Path) -> bool {
    data.join("identity.json").exists() || matches!(read(data), Ok(Some(state)) if state.was_member)
}
