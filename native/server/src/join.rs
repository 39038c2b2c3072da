//! Drives a node's [`Lifecycle`] with sockets and files. It has the rules, timers and retries.
//!
//! | file                  | content                                                    |
//! |-----------------------|------------------------------------------------------------|
//! | `starting`, `running` | the process before and after its node has started          |
//! | `network`             | requests to other nodes                                    |
//! | `temporary_server`    | the responses of a process that runs no node yet           |
//! | `record`, `archive`   | `joining.json`; the data of a removed node                 |
//! | `address`             | the URL to advertise, if `--advertise` is missing          |

pub mod address;
pub mod archive;
mod network;
pub mod record;
pub mod running;
pub mod starting;
mod temporary_server;

use crate::options::NodeOptions;
use raftwerk_channels::error::NodeError;
use raftwerk_disk::identity::{NODE_KEY_FILE, read_json};
use raftwerk_node::admission::joining::{JoinState, stands_by};
use raftwerk_node::admission::lifecycle::Lifecycle;
use raftwerk_node::admission::lifecycle::driver::Directory;
use raftwerk_node::admission::node_key::Keyring;

fn lifecycle(options: &NodeOptions, url: String) -> Lifecycle {
    let placement = &options.placement;
    Lifecycle {
        flags: options.names.flags,
        cluster_assigns_id: options.names.cluster_assigns_id,
        data: options.data.display().to_string(),
        url,
        join: options.names.join_flag.clone(),
        resolved_join: options.names.resolved_join.clone(),
        expect: placement.expect,
        stands_by: stands_by(placement.expect, placement.keep_size, placement.preemptible),
        is_protected: options.tls.require_client_cert && !options.listen_tls,
        waives_node_key: options.listen_tls || options.api.trusted_network,
    }
}

/// A process with these options, in the phase `P`.
pub struct Process<P> {
    options: NodeOptions,
    phase: P,
}

impl<P> Directory for Process<P> {
    type Error = NodeError;

    fn stored_urls(&self) -> Vec<String> {
        address::stored_urls(&self.options.data)
    }

    fn keyring(&self) -> Option<Keyring> {
        read_json(&self.options.data.join(NODE_KEY_FILE)).ok()?
    }

    fn join_state(&self) -> Result<Option<JoinState>, NodeError> {
        record::read(&self.options.data)
    }

    fn store_join_state(&self, state: &JoinState) -> Result<(), NodeError> {
        record::write(state, &self.options.data)
    }

    fn schedule_archive(&self) -> Result<(), NodeError> {
        archive::schedule(&self.options.data)
    }
}
