//! Opens the listening sockets of a node.

use crate::options::{ListenRole, ListenUrl, NodeOptions};
use raftwerk_channels::error::NodeError;
use raftwerk_net::listener::Listener;
use raftwerk_net::listener::ListenerPolicy;
use raftwerk_net::tls::Tls;
use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;

/// Binds the node's main address. Called first, so that a port conflict changes nothing on disk.
///
/// # Errors
/// The address is in use, or not allowed.
pub fn listen(address: SocketAddr) -> Result<TcpListener, NodeError> {
    bind(address, ListenRole::Node)
}

/// Returns the main socket, then those of `--etcd-listen` and `--listen-metrics-urls`. Updates
/// `options` with the bound ports.
pub fn open(
    options: &mut NodeOptions,
    primary: TcpListener,
    tls: Option<&Arc<Tls>>,
) -> Result<Vec<Listener>, NodeError> {
    let (socket, address) = adopt(primary)?;
    options.listen = address;
    let mut listeners = vec![(socket, node_policy(options, tls))];
    listeners.extend(open_extra(
        &mut options.etcd_listen,
        ListenRole::Clients,
        tls,
    )?);
    listeners.extend(open_for_probes(&mut options.listen_metrics_urls, tls)?);
    Ok(listeners)
}

/// The sockets of `--listen-metrics-urls`.
pub(crate) fn open_for_probes(
    listed: &mut [ListenUrl],
    tls: Option<&Arc<Tls>>,
) -> Result<Vec<Listener>, NodeError> {
    open_extra(listed, ListenRole::Probes, tls)
}

/// Binds additional sockets, which do not accept peer connections.
fn open_extra(
    listed: &mut [ListenUrl],
    role: ListenRole,
    tls: Option<&Arc<Tls>>,
) -> Result<Vec<Listener>, NodeError> {
    // An address that is given with both protocols has one socket.
    let mut sockets = BTreeMap::<_, Vec<_>>::new();
    for url in listed.iter() {
        sockets.entry(url.address).or_default().push(*url);
    }
    let mut listeners = Vec::new();
    for (requested, urls) in sockets {
        let (socket, address) = bind_async(requested, role)?;
        // The requested port may have been 0, so record the one that was bound.
        let same = listed.iter_mut().filter(|url| url.address == requested);
        same.for_each(|url| url.address = address);
        listeners.push((socket, client_policy(role, &urls, tls)));
    }
    Ok(listeners)
}

pub fn node_policy(options: &NodeOptions, tls: Option<&Arc<Tls>>) -> ListenerPolicy {
    ListenerPolicy {
        accepts_plaintext: !options.listen_tls,
        accepts_plaintext_clients: !options.tls.require_client_cert,
        tls: tls.filter(|_| options.accepts_peer_tls()).cloned(),
        ..ListenerPolicy::OPEN
    }
}

/// The policy of an additional socket, which serves these `urls`.
pub fn client_policy(
    role: ListenRole,
    urls: &[ListenUrl],
    tls: Option<&Arc<Tls>>,
) -> ListenerPolicy {
    ListenerPolicy {
        accepts_nodes: false,
        probes_only: role == ListenRole::Probes,
        accepts_plaintext: urls.iter().any(|url| !url.tls),
        tls: tls.filter(|_| urls.iter().any(|url| url.tls)).cloned(),
        ..ListenerPolicy::OPEN
    }
}

/// Returns the socket, and the address that it is bound to.
pub fn bind_async(
    address: SocketAddr,
    role: ListenRole,
) -> Result<(tokio::net::TcpListener, SocketAddr), NodeError> {
    adopt(bind(address, role)?)
}

fn bind(address: SocketAddr, role: ListenRole) -> Result<TcpListener, NodeError> {
    let flag = role.flag();
    raftwerk_net::listener::bind(address).map_err(|error| {
        NodeError::Listen(format!(
            "cannot listen on {address}: {error}. Choose another address with {flag}"
        ))
    })
}

/// Converts a listener for use with Tokio, and returns it with the address that it is bound to.
fn adopt(listener: TcpListener) -> Result<(tokio::net::TcpListener, SocketAddr), NodeError> {
    let adopt = || {
        listener.set_nonblocking(true)?;
        let address = listener.local_addr()?;
        Ok((tokio::net::TcpListener::from_std(listener)?, address))
    };
    adopt().map_err(|error: std::io::Error| NodeError::Listen(format!("cannot listen: {error}")))
}
