//! `--bootstrap`: a node with an empty directory assigns itself ID 1 in a new cluster.
//!
//! The assignment is stored before the log is created, so an interrupted first start resumes with
//! the same cluster ID. A directory that has belonged to a cluster never creates another.

use super::record;
use crate::logging;
use crate::options::NodeOptions;
use raftwerk_channels::error::NodeError;
use raftwerk_core::ClusterId;
use raftwerk_disk::identity::{DataDir, generate_id};
use raftwerk_node::admission::joining::{Assignment, JoinState};
use raftwerk_wire::ids::NodeId;
use tracing::warn;

const FIRST_ID: u64 = 1;

/// Stores the assignment of a new node, or sets the addresses through which a removed node rejoins.
///
/// # Errors
/// The data directory cannot be used, or belongs to a cluster whose addresses are unknown.
pub fn prepare(options: &mut NodeOptions) -> Result<(), NodeError> {
    let dir = DataDir::lock(&options.data)?;
    if let Some(note) = &dir.permission_warning {
        warn!(parent: &logging::node(options.id), "{note}");
    }
    let state = record::read(&options.data)?.unwrap_or_default();
    if state.was_member {
        options.join.extend(state.former_peers);
    }
    let assigned_urls = state
        .assignment
        .iter()
        .flat_map(|assignment| &assignment.urls);
    options
        .join
        .extend(assigned_urls.map(|(_, url)| url.clone()));
    if dir.identity()?.is_some() || state.assignment.is_some() || !options.join.is_empty() {
        return Ok(());
    }
    if state.was_member || state.plan.is_some() {
        return Err(NodeError::Options(vec![format!(
            "{} has been used for another cluster, so no new one was created. Replace --bootstrap \
             with --join and a member's address, or choose another directory with --data",
            options.data.display()
        )]));
    }
    let state = JoinState {
        created_cluster: true,
        assignment: Some(Assignment {
            id: NodeId(FIRST_ID),
            cluster: ClusterId(generate_id()?.into()).to_string(),
            initial_members: vec![NodeId(FIRST_ID)],
            urls: Vec::new(),
        }),
        ..JoinState::default()
    };
    record::write(&state, &options.data)
}

/// Whether [`prepare`] created this node's cluster, even if the flag has since been dropped.
pub fn has_created_cluster(options: &NodeOptions) -> bool {
    let state = record::read(&options.data)
        .ok()
        .flatten()
        .unwrap_or_default();
    let cluster = state.assignment.map(|assignment| assignment.cluster);
    state.created_cluster && cluster == Some(options.cluster.to_string())
}
