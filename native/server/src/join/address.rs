//! The URL of a node that has `--join` or `--bootstrap`, and no `--advertise`. It is derived at every
//! start, since a container may get another address each time.

use super::record::has_been_member;
use crate::options::{DEFAULT_LISTEN, Listen, ListenUrl, NodeOptions};
use crate::{logging, wait};
use raftwerk_channels::error::NodeError;
use raftwerk_disk::identity::{Addresses, LOCATIONS_FILE, read_json};
use raftwerk_node::admission::Locations;
use raftwerk_node::admission::lifecycle::JOIN_TIMEOUT;
use raftwerk_peers::seeds;
use raftwerk_wire::peer_url::PeerUrl;
use std::net::{IpAddr, SocketAddr, TcpListener, UdpSocket};
use std::path::Path;
use std::time::Duration;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tracing::Span;

/// How long a start waits for the IP addresses of `--join`.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(500);

/// Resolves `--listen` once this host has its address. After a power cut, a host may boot long before
/// its router, its name server or its VPN.
pub async fn wait_for_listen(options: &NodeOptions, listen: &Listen) -> Listen {
    let needs_network = advertised_network_address(options);
    let find = async || {
        let unresolved = listen.clone();
        let found = spawn_blocking(|| unresolved.find_local()).await;
        let found = found.map_err(|err| err.to_string())??;
        // Until the network is up, a host's own name resolves to loopback.
        let ip = found.url().address.ip();
        if needs_network && ip.is_loopback() && found.changeable_name().is_some() {
            return Err(format!("it resolves to {ip}, which its peers cannot reach"));
        }
        Ok(found)
    };
    let check = async || {
        find().await.map_err(|reason| {
            format!(
                "--listen {listen}: {reason}. Waiting for the network; if the address has changed, \
                 correct --listen"
            )
        })
    };
    wait::indefinitely(&Span::none(), check).await
}

/// Whether the node advertises its socket's address, and peers on other hosts know it by one that is
/// not loopback.
fn advertised_network_address(options: &NodeOptions) -> bool {
    let locations = read_json::<Locations>(&options.data.join(LOCATIONS_FILE));
    let own = locations.ok().flatten().and_then(|locations| locations.own);
    options.advertise.is_none()
        && options.initial_cluster.is_empty()
        && own.is_some_and(|own| is_remote(own.url()))
        && has_remote_peer(options)
}

/// The socket's address. For `0.0.0.0` or `::`, uses the local address that routes to the other
/// nodes.
///
/// # Errors
/// On a first start, no `--join` address became routable in time, or the cluster could not reach this node.
pub async fn advertised_url(
    options: &NodeOptions,
    socket: &TcpListener,
) -> Result<String, NodeError> {
    let mut address = socket.local_addr().unwrap_or(options.listen);
    if address.ip().is_unspecified() {
        address.set_ip(local_ip(options).await?);
    } else if address.ip().is_loopback() && !options.data.join("identity.json").exists() {
        check_cluster_is_local(options, address).await?;
    }
    let tls = options.listen_tls;
    Ok(ListenUrl { address, tls }.to_string())
}

/// Fails if `--join` names only other hosts, which cannot reach the loopback address `listen`.
async fn check_cluster_is_local(
    options: &NodeOptions,
    listen: SocketAddr,
) -> Result<(), NodeError> {
    let (seeds, _) = seeds::resolve(&options.names.join_flag, options.listen_tls).await;
    let is_local = |seed: &seeds::Seed| UdpSocket::bind((seed.address.ip(), 0)).is_ok();
    let Some(ip) = seeds::local_address(&seeds).filter(|_| !seeds.iter().any(is_local)) else {
        return Ok(());
    };
    let reachable = ListenUrl {
        address: SocketAddr::new(ip, listen.port()),
        tls: options.listen_tls,
    };
    Err(NodeError::Options(vec![format!(
        "cannot join: --join names another host, but this node listens on {listen}, which only \
         this host can reach. Use --listen {reachable}, or --advertise if a proxy forwards to it"
    )]))
}

/// The `--join` URLs with IP addresses, or none if DNS is slow. A restart must not depend on DNS.
pub async fn resolved_join(options: &NodeOptions) -> Vec<String> {
    let lookup = seeds::resolve(&options.names.join_flag, options.listen_tls);
    let (seeds, _) = timeout(LOOKUP_TIMEOUT, lookup).await.unwrap_or_default();
    seeds.iter().map(ToString::to_string).collect()
}

/// The peers' URLs in `addresses.json`.
pub(super) fn stored_urls(data: &Path) -> Vec<String> {
    stored_addresses(data).into_values().collect()
}

fn stored_addresses(data: &Path) -> Addresses {
    let stored = read_json(&data.join("addresses.json"));
    stored.ok().flatten().unwrap_or_default()
}

/// Whether `addresses.json` has a peer that could not reach this node on loopback.
fn has_remote_peer(options: &NodeOptions) -> bool {
    let mut peers = stored_addresses(&options.data);
    peers.remove(&options.id);
    peers.values().any(|url| is_remote(url))
}

fn is_remote(url: &str) -> bool {
    PeerUrl::parse(url).is_ok_and(|url| match url.host().trim_matches(['[', ']']) {
        "localhost" => false,
        host => !host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback()),
    })
}

/// The address of the first network interface that `listen` covers.
fn interface_ip(listen: SocketAddr) -> Option<IpAddr> {
    let interfaces = if_addrs::get_if_addrs().unwrap_or_default();
    let external = interfaces.iter().filter(|interface| {
        interface.is_oper_up() && !interface.is_loopback() && !interface.is_link_local()
    });
    let mut ips = external.map(if_addrs::Interface::ip);
    ips.find(|ip| ip.is_ipv4() || listen.is_ipv6())
}

async fn local_ip(options: &NodeOptions) -> Result<IpAddr, NodeError> {
    // Fall back to stored addresses: a restart must work while DNS is down, and this cluster may
    // itself be the DNS server.
    let stored_urls = [
        stored_urls(&options.data),
        options.names.stored_seeds.clone(),
    ]
    .concat();
    // A first start gives up, so that a typo shows. Any other may just precede the network.
    let (limit, advice) = match has_been_member(&options.data) {
        true => (
            None,
            "Waiting for the network; to start without it, add --advertise",
        ),
        false => (
            Some(Duration::from_micros(JOIN_TIMEOUT.0)),
            "Correct --join, or add --advertise",
        ),
    };
    let check = async || {
        let found = find_local_ip(options, &stored_urls).await;
        found.map_err(|reason| format!("cannot find the address of this node: {reason}. {advice}"))
    };
    let found = wait::at_most(limit, &logging::node(options.id), check).await;
    found.map_err(|reason| NodeError::Options(vec![reason]))
}

async fn find_local_ip(
    options: &NodeOptions,
    stored_urls: &[String],
) -> Result<IpAddr, RouteError> {
    if options.bootstrap {
        let routed = route(options, &[&options.join[..], stored_urls].concat()).await;
        let routed = routed.ok().filter(|ip| !ip.is_loopback());
        let loopback = || (!has_remote_peer(options)).then_some(DEFAULT_LISTEN.ip());
        let ip = routed
            .or_else(|| interface_ip(options.listen))
            .or_else(loopback);
        return ip.ok_or(RouteError::NoInterface);
    }
    match route(options, &options.join).await {
        Ok(ip) => Ok(ip),
        Err(reason) => route(options, stored_urls).await.or(Err(reason)),
    }
}

/// Why none of the given nodes can be reached.
#[derive(Debug, thiserror::Error)]
enum RouteError {
    #[error("this host has no network address")]
    NoInterface,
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
