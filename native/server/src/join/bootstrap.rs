//! `--bootstrap`: a node with an empty directory assigns itself ID 1 in a new cluster.
//!
//! The assignment is stored before the log is created, so an interrupted first start resumes with
//! the same cluster ID. A directory that has belonged to a cluster never creates another.

use super::record;
use crate::logging;
use crate::options::NodeOptions;
use raftwerk_channels::error::NodeError;
use raftwerk_disk::data_dir::DataDir;
use raftwerk_disk::identity::generate_id;
use raftwerk_node::admission::joining::JoinState;
use raftwerk_node::admission::{StartPlan, dated_cluster_id};
use std::time::UNIX_EPOCH;
use tracing::warn;

/// Stores the assignment of the first node, unless the directory has been used.
///
/// # Errors
/// The data directory cannot be used.
pub fn prepare(options: &NodeOptions) -> Result<(), NodeError> {
    let dir = DataDir::lock(&options.data)?;
    if let Some(note) = &dir.permission_warning {
        warn!(parent: &logging::node(options.id), "{note}");
    }
    let state = record::read(&options.data)?.unwrap_or_default();
    let identity = dir.identity()?.map(|_| (options.id, options.cluster));
    if options.names.flags.plan(identity, &state) != Ok(StartPlan::Create) {
        return Ok(());
    }
    let unix_millis = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
    let cluster = dated_cluster_id(unix_millis, generate_id()?);
    record::write(&JoinState::first_node(cluster), &options.data)
}
