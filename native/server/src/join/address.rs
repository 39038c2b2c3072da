//! The URL of a node that has `--join` and no `--advertise`. It is derived at every start, since a
//! container may get another address each time.

use crate::limits::{JOIN_RETRY_DELAY, JOIN_TIMEOUT};
use crate::logging;
use crate::options::{ListenUrl, NodeOptions};
use raftwerk_channels::error::NodeError;
use raftwerk_disk::identity::{Addresses, read_json};
use raftwerk_peers::seeds;
use std::net::{IpAddr, SocketAddr, TcpListener};
use tokio::time::{Instant, sleep};
use tracing::warn;

/// The socket's address. For `0.0.0.0` or `::`, uses the local address that routes to the other
/// nodes.
///
/// # Errors
/// No `--join` address became routable in time.
pub async fn advertised_url(
    options: &NodeOptions,
    socket: &TcpListener,
) -> Result<String, NodeError> {
    let mut address = socket.local_addr().unwrap_or(options.listen);
    if address.ip().is_unspecified() {
        address.set_ip(local_ip(options).await?);
    }
    let tls = options.listen_tls;
    Ok(ListenUrl { address, tls }.to_string())
}

async fn local_ip(options: &NodeOptions) -> Result<IpAddr, NodeError> {
    // Fall back to stored addresses: a restart must work while DNS is down, and this cluster may
    // itself be the DNS server.
    let stored = read_json::<Addresses>(&options.data.join("addresses.json"));
    let stored_urls: Vec<String> = stored
        .ok()
        .flatten()
        .unwrap_or_default()
        .into_values()
        .collect();
    let deadline = Instant::now() + JOIN_TIMEOUT;
    let mut logged = false;
    loop {
        let reason = match route(options, &options.join).await {
            Ok(ip) => return Ok(ip),
            Err(reason) => reason,
        };
        if let Ok(ip) = route(options, &stored_urls).await {
            return Ok(ip);
        }
        if Instant::now() >= deadline {
            let reason = format!(
                "cannot find the address of this node: {reason}. Correct --join, or add --advertise"
            );
            return Err(NodeError::Options(vec![reason]));
        }
        if !logged {
            logged = true;
            let span = logging::node(options.id);
            let seconds = JOIN_TIMEOUT.as_secs();
            warn!(parent: &span, "no route to a --join address yet; retrying for {seconds} s: \
                                  {reason}");
        }
        sleep(JOIN_RETRY_DELAY).await;
    }
}

/// Why none of the given nodes can be reached.
#[derive(Debug, thiserror::Error)]
enum RouteError {
    #[error("{0}")]
    Unresolved(String),
    #[error("there is no route from {0} to those nodes")]
    NoRoute(SocketAddr),
}

/// The local IP address from which one of the URLs in `to` can be reached.
async fn route(options: &NodeOptions, to: &[String]) -> Result<IpAddr, RouteError> {
    let (mut seeds, mut failures) = seeds::resolve(to, options.listen_tls).await;
    // An IPv4 listener cannot advertise an IPv6 address.
    seeds.retain(|seed| seed.address.is_ipv4() || options.listen.is_ipv6());
    seeds::local_address(&seeds).ok_or_else(|| match failures.pop() {
        Some(failure) => RouteError::Unresolved(failure),
        None => RouteError::NoRoute(options.listen),
    })
}
