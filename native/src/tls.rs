//! Who is at the other end of a connection.

use std::net::SocketAddr;

/// The other end of a connection. Each request has it in its extensions, as `Arc<Remote>`.
#[derive(Clone, Debug)]
pub struct Remote {
    /// Its address.
    pub address: SocketAddr,
    /// The common name in the verified certificate of a client.
    pub common_name: Option<String>,
    /// It has shown the certificate of a node.
    pub is_node: bool,
    /// It may use the routes for nodes. On a node's port without TLS, anyone may.
    pub node_routes: bool,
}
