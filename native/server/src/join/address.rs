//! The URL of a node that has `--join` and no `--advertise`. It is derived at every start, since a
//! container may get another address each time.

use crate::limits::{JOIN, JOIN_PAUSE};
use crate::logging;
use crate::options::{ListenUrl, NodeOptions};
use raftwerk_channels::error::NodeError;
use raftwerk_disk::identity::{Addresses, read_small};
use raftwerk_peers::seeds;
use std::net::{IpAddr, TcpListener};
use tokio::time::{Instant, sleep};
use tracing::warn;

/// The address of the socket or, if that is `0.0.0.0` or `::`, the one that leads to the other nodes.
///
/// # Errors
/// `--join` leads nowhere in time.
pub async fn own_url(options: &NodeOptions, socket: &TcpListener) -> Result<String, NodeError> {
    let mut address = socket.local_addr().unwrap_or(options.listen);
    if address.ip().is_unspecified() {
        address.set_ip(own_ip(options).await?);
    }
    let tls = options.listen_tls;
    Ok(ListenUrl { address, tls }.to_string())
}

async fn own_ip(options: &NodeOptions) -> Result<IpAddr, NodeError> {
    // A restart must work while the name server is down, which may be this very cluster.
    let known = read_small::<Addresses>(&options.data.join("addresses.json"));
    let known: Vec<String> = known
        .ok()
        .flatten()
        .unwrap_or_default()
        .into_values()
        .collect();
    let (until, mut logged) = (Instant::now() + JOIN, false);
    loop {
        let why = match route(options, &options.join).await {
            Ok(ip) => return Ok(ip),
            Err(why) => why,
        };
        if let Ok(ip) = route(options, &known).await {
            return Ok(ip);
        }
        if Instant::now() >= until {
            let why = format!(
                "cannot find the address of this node: {why}. Correct --join, or add --advertise"
            );
            return Err(NodeError::Options(vec![why]));
        }
        if !std::mem::replace(&mut logged, true) {
            let (span, seconds) = (logging::node(options.id), JOIN.as_secs());
            warn!(parent: &span, "no route to a --join address yet; retrying for {seconds} s: \
                                  {why}");
        }
        sleep(JOIN_PAUSE).await;
    }
}

async fn route(options: &NodeOptions, to: &[String]) -> Result<IpAddr, String> {
    let (mut seeds, mut failures) = seeds::resolve(to, options.listen_tls).await;
    seeds.retain(|seed| seed.address.is_ipv4() || options.listen.is_ipv6());
    let no_route = || format!("there is no route from {} to those nodes", options.listen);
    seeds::own_address(&seeds).ok_or_else(|| failures.pop().unwrap_or_else(no_route))
}
