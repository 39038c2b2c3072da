//! Options for cluster discovery and the DNS server.

use std::net::SocketAddr;

/// How a node finds its cluster, and where it serves DNS.
#[derive(Clone, Debug, Default)]
pub struct NameOptions {
    /// `--bootstrap`, or `--join` without `--id`: the cluster assigns the id, and a new one after a
    /// removal. Until then, the id in the options is 0.
    pub cluster_assigns_id: bool,
    /// Neither `--cluster` nor the data directory names the cluster.
    pub accepts_any_cluster: bool,
    /// The `--join` addresses of a node that became an initial member. It does not ask them to add
    /// it.
    pub bootstrap_seeds: Vec<String>,
    /// This node created its cluster with `--bootstrap`, in this run or an earlier one.
    pub created_cluster: bool,
    /// `--dns`.
    pub dns: Option<SocketAddr>,
}

impl super::NodeOptions {
    /// Where this node looks for members that it cannot reach.
    #[must_use]
    pub fn seeds(&self) -> Vec<String> {
        [&self.join[..], &self.names.bootstrap_seeds].concat()
    }
}
