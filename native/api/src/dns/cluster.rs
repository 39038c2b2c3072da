//! DNS names for the cluster's own nodes. They are derived from the membership, not stored.
//!
//! Node 3 is `3.nodes` in [`DOMAIN`]. The SRV records have the names that etcd and its clients ask for.

use super::DOMAIN;
use super::service::{ServiceRecord, key_of};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::peer_url::PeerUrl;
use std::net::IpAddr;

/// Short, because membership changes.
const TTL: u32 = 5;

/// A member's URLs.
pub struct NodeUrls {
    /// The node ID.
    pub id: NodeId,
    /// The URL that other nodes use.
    pub peer: PeerUrl,
    /// The URL that etcd clients use.
    pub client: PeerUrl,
}

/// The service records of all members. Each member gets one for its address, and one for each of
/// etcd's two SRV names, such as `_etcd-client._tcp`.
pub fn services(nodes: &[NodeUrls]) -> Vec<ServiceRecord> {
    let mut services = Vec::new();
    for NodeUrls { id, peer, client } in nodes {
        let node = format!("{id}.nodes.{DOMAIN}");
        services.push(service(&node, peer));
        for (role, url) in [("server", peer), ("client", client)] {
            let ssl = if url.tls { "-ssl" } else { "" };
            let mut srv = service(&format!("{id}._etcd-{role}{ssl}._tcp.{DOMAIN}"), url);
            // For an IP address, the SRV target would be the record's own name. That name has an
            // underscore, which some resolvers reject, so use the node's name instead.
            if url.host() == peer.host() && srv.host.parse::<IpAddr>().is_ok() {
                srv.host.clone_from(&node);
            }
            services.push(srv);
        }
    }
    services
}

fn service(name: &str, url: &PeerUrl) -> ServiceRecord {
    ServiceRecord {
        key: key_of(name),
        host: url.host().trim_matches(['[', ']']).to_string(),
        port: url.port(),
        ttl: TTL,
        ..ServiceRecord::default()
    }
}
