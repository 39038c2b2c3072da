//! Opens the listening sockets of a node.

use crate::api::door::Door;
use crate::api::listener::Listener;
use crate::error::NodeError;
use crate::options::NodeOptions;
use std::net::{SocketAddr, TcpListener};

/// Listens on the node's own address, before anything else is touched.
///
/// # Errors
/// The address is in use, or not allowed.
pub fn listen(address: SocketAddr) -> Result<TcpListener, NodeError> {
    bind(address, "--listen")
}

/// The node's own socket, then those of `--etcd-listen`. Notes in the options which ports they got.
pub fn open(options: &mut NodeOptions, own: TcpListener) -> Result<Vec<Listener>, NodeError> {
    let (socket, address) = adopt(own)?;
    options.listen = address;
    let mut all = vec![(socket, Door { nodes: true })];
    for url in &mut options.etcd_listen {
        let (socket, address) = adopt(bind(url.address, "--etcd-listen")?)?;
        url.address = address;
        all.push((socket, Door { nodes: false }));
    }
    Ok(all)
}

fn bind(address: SocketAddr, flag: &str) -> Result<TcpListener, NodeError> {
    TcpListener::bind(address).map_err(|error| {
        NodeError::Listen(format!(
            "cannot listen on {address}: {error}. Choose another address with {flag}"
        ))
    })
}

fn adopt(listener: TcpListener) -> Result<(tokio::net::TcpListener, SocketAddr), NodeError> {
    let adopt = || {
        listener.set_nonblocking(true)?;
        let address = listener.local_addr()?;
        Ok((tokio::net::TcpListener::from_std(listener)?, address))
    };
    adopt().map_err(|error: std::io::Error| NodeError::Listen(format!("cannot listen: {error}")))
}
