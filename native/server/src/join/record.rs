//! `joining.json`: the [`Record`] of a node without `--id`.

use raftwerk_channels::error::NodeError;
use raftwerk_disk::identity::{JOINING_FILE, new_id, read_small, replace};
use raftwerk_node::admission::joining::Record;
use std::path::Path;

pub fn new(was_member: bool) -> Result<Record, NodeError> {
    let token = new_id()?;
    Ok(Record {
        token,
        was_member,
        ..Record::default()
    })
}

pub fn read(data: &Path) -> Result<Option<Record>, NodeError> {
    let path = data.join(JOINING_FILE);
    read_small(&path).map_err(|err| {
        NodeError::Data(format!(
            "{} cannot be used: {err}. If the cluster is running, delete this file",
            path.display()
        ))
    })
}

pub fn write(record: &Record, data: &Path) -> Result<(), NodeError> {
    replace(data, JOINING_FILE, record).map_err(|err| {
        NodeError::Data(format!(
            "cannot write {JOINING_FILE} in {}: {err}",
            data.display()
        ))
    })
}
