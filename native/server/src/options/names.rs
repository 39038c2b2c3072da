//! What a node does with names: how it finds its cluster, and where it answers DNS.

use std::net::SocketAddr;

/// See the module.
#[derive(Clone, Debug, Default)]
pub struct NameOptions {
    /// `--join` without `--id`: the cluster assigns the id, and a new one after a removal. Until then,
    /// the id in the options is 0.
    pub assigned_id: bool,
    /// Neither `--cluster` nor the data directory names the cluster.
    pub any_cluster: bool,
    /// `--join` of a node that has become a first member. It does not ask these nodes to add it.
    pub founder_seeds: Vec<String>,
    /// `--dns`.
    pub dns: Option<SocketAddr>,
}

impl super::NodeOptions {
    /// Where this node looks for members that it cannot reach.
    #[must_use]
    pub fn seeds(&self) -> Vec<String> {
        [&self.join[..], &self.names.founder_seeds].concat()
    }
}
