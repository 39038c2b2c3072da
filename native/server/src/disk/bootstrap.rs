//! Initializes a new data directory with an identity and the first log write.

use super::messages::{NO_IDENTITY, loss_error};
use crate::options::NodeOptions;
use raftwerk_channels::error::NodeError;
use raftwerk_core::{Write, WriteSeq};
use raftwerk_disk::identity::{FORMAT, Identity, generate_id};
use raftwerk_disk::wal::{DirFiles, MAIN, State, Wal};
use raftwerk_node::admission::initial_log;
use raftwerk_wire::ids::NodeId;

/// The identity that the options describe.
pub fn identity(options: &NodeOptions, found: Option<&Identity>) -> Result<Identity, NodeError> {
    let initial_members = match (&options.cluster_info, found) {
        (Some(cluster_info), _) => cluster_info.initial_members.clone(),
        // The node joined in an earlier run, and stored the initial members then.
        (None, Some(found)) if !options.join.is_empty() => found.initial_members.clone(),
        (None, _) => options.initial_cluster.iter().map(|(id, _)| *id).collect(),
    };
    let mut initial_members: Vec<NodeId> = initial_members;
    initial_members.sort_unstable();
    if initial_members.is_empty() {
        let message =
            "the cluster did not report its initial members; it may run a different version";
        return Err(NodeError::Options(vec![message.to_string()]));
    }
    Ok(Identity {
        format: FORMAT,
        cluster: options.cluster.to_string(),
        node: options.id,
        disk: format!("{:016x}", generate_id()?),
        initial_members,
    })
}

fn first_state(options: &NodeOptions, identity: &Identity) -> State {
    let log = initial_log(!options.join.is_empty(), &identity.initial_members);
    State {
        hard_state: log.hard_state,
        entries: log.entries,
        ..State::default()
    }
}

fn first_write(state: &State) -> Write {
    Write {
        seq: WriteSeq(0),
        install: None,
        hard_state: Some(state.hard_state),
        cut_from: None,
        append: state.entries.clone().into(),
        trim_to: None,
        must_sync: true,
    }
}

/// Writes the initial state to the log of a directory that has no identity file yet.
///
/// If an earlier start died between writing the log and writing the identity, exactly that state is
/// already there. Any other content means that the identity file was lost, which is an error.
pub fn bootstrap_wal(
    options: &NodeOptions,
    identity: &Identity,
    wal: &mut Wal<DirFiles>,
) -> Result<(), NodeError> {
    let first = first_state(options, identity);
    let state = wal.group(MAIN);
    if *state == State::default() {
        wal.append(&[(MAIN, first_write(&first))])
            .map_err(|err| super::data_error(&options.data, &err))?;
    } else if *state != first {
        return Err(loss_error(&options.data, &NO_IDENTITY));
    }
    Ok(())
}
