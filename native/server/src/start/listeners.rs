//! Opens the listening sockets of a node.

use crate::options::{ListenUrl, NodeOptions};
use raftwerk_channels::error::NodeError;
use raftwerk_net::listener::Listener;
use raftwerk_net::listener::ListenerPolicy;
use raftwerk_net::tls::Tls;
use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;

/// Listens on the node's own address, before anything else is touched.
///
/// # Errors
/// The address is in use, or not allowed.
pub fn listen(address: SocketAddr) -> Result<TcpListener, NodeError> {
    bind(address, "--listen")
}

/// The node's own socket, then those of `--etcd-listen` and `--listen-metrics-urls`. Notes in the
/// options which ports they got.
pub fn open(
    options: &mut NodeOptions,
    own: TcpListener,
    tls: Option<&Arc<Tls>>,
) -> Result<Vec<Listener>, NodeError> {
    let (socket, address) = adopt(own)?;
    options.listen = address;
    let own = ListenUrl {
        address,
        tls: options.listen_tls,
    };
    let mut all = vec![(socket, policy(&[own], tls))];
    all.extend(open_further(
        &mut options.etcd_listen,
        "--etcd-listen",
        tls,
    )?);
    all.extend(open_for_probes(&mut options.listen_metrics_urls, tls)?);
    Ok(all)
}

/// The sockets of `--listen-metrics-urls`.
pub(crate) fn open_for_probes(
    listed: &mut [ListenUrl],
    tls: Option<&Arc<Tls>>,
) -> Result<Vec<Listener>, NodeError> {
    let mut all = open_further(listed, "--listen-metrics-urls", tls)?;
    for (_, policy) in &mut all {
        policy.probes_only = true;
    }
    Ok(all)
}

/// Sockets to which no other node connects.
fn open_further(
    listed: &mut [ListenUrl],
    flag: &str,
    tls: Option<&Arc<Tls>>,
) -> Result<Vec<Listener>, NodeError> {
    // An address that is given with both protocols has one socket.
    let mut sockets = BTreeMap::<_, Vec<_>>::new();
    for url in listed.iter() {
        sockets.entry(url.address).or_default().push(*url);
    }
    let mut all = Vec::new();
    for (given, urls) in sockets {
        let (socket, address) = adopt(bind(given, flag)?)?;
        let same = listed.iter_mut().filter(|url| url.address == given);
        same.for_each(|url| url.address = address);
        let policy = ListenerPolicy {
            nodes: false,
            ..policy(&urls, tls)
        };
        all.push((socket, policy));
    }
    Ok(all)
}

fn policy(urls: &[ListenUrl], tls: Option<&Arc<Tls>>) -> ListenerPolicy {
    ListenerPolicy {
        plain: urls.iter().any(|url| !url.tls),
        tls: tls.filter(|_| urls.iter().any(|url| url.tls)).cloned(),
        ..ListenerPolicy::OPEN
    }
}

fn bind(address: SocketAddr, flag: &str) -> Result<TcpListener, NodeError> {
    raftwerk_net::listener::bind(address).map_err(|error| {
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
