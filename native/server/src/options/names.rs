//! Options for cluster discovery and the DNS server.

use super::{Listen, ListenRole};
use raftwerk_node::admission::StartFlags;
use raftwerk_wire::ids::NodeId;
use std::net::SocketAddr;

/// How a node finds its cluster, and where it serves DNS.
#[derive(Clone, Debug, Default)]
pub struct NameOptions {
    /// `--bootstrap`, or `--join` without `--id`: the cluster assigns the id, and a new one after a
    /// removal. Until then, the id in the options is 0.
    pub cluster_assigns_id: bool,
    /// The flags as given.
    pub flags: StartFlags,
    /// `--join` as given. During startup, `NodeOptions::join` is cleared for an initial member, and
    /// filled for a node that resumes a join without the flag.
    pub join_flag: Vec<String>,
    /// The same with IP addresses, as of startup.
    pub resolved_join: Vec<String>,
    /// The addresses in `joining.json`.
    pub stored_seeds: Vec<String>,
    /// This node created its cluster with `--bootstrap`, in this run or an earlier one.
    pub created_cluster: bool,
    /// The members that were disconnected when this node joined.
    pub absent: Vec<NodeId>,
    /// `--dns`.
    pub dns: Option<SocketAddr>,
    /// The listeners whose addresses this host lacked at the start. No other option includes them.
    pub missing: Vec<(ListenRole, Listen)>,
    /// The other listeners that have a host name, with the addresses that it had at the start.
    pub named: Vec<(ListenRole, Listen)>,
    /// Warnings from resolving the listen addresses.
    pub warnings: Vec<String>,
}

impl super::NodeOptions {
    /// Where this node looks for members that it cannot reach.
    #[must_use]
    pub fn seeds(&self) -> Vec<String> {
        [
            &self.join[..],
            &self.names.join_flag,
            &self.names.stored_seeds,
        ]
        .concat()
    }
}
