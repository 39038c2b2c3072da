//! Derives the host names and client URLs of a node from its listeners.

use super::{ListenUrl, NodeOptions, ValidOptions};
use raftwerk_api::NodeInfo;
use raftwerk_net::guard::Guard;
use raftwerk_wire::peer_url::PeerUrl;
use std::net::Ipv4Addr;

impl NodeOptions {
    /// Describes this node to the API. The listeners must already be bound.
    pub(crate) fn node_info(&self, checked: &ValidOptions) -> NodeInfo {
        let own_url = checked.urls[&self.id].clone();
        let join_state = crate::join::record::read(&self.data).ok().flatten();
        NodeInfo {
            earlier_ids: join_state.unwrap_or_default().earlier_ids_in(self.cluster),
            id: self.id,
            cluster: self.cluster,
            version: self.version,
            client_urls: self.client_urls(&own_url),
            own_url,
            data: self.data.clone(),
            guard: self.guard(checked),
            // Authentication can be enabled at run time, so prepare the warning for both cases.
            exposure_warnings: [false, true].map(|has_auth| self.exposure_warning(has_auth)),
            page: self.page,
            confirmed_for: checked.map_confirmation_ttl(),
            accepts_client_certs: self.tls.client_ca.is_some(),
            autoscales: self.placement.expect.is_some(),
        }
    }

    /// Builds the check of each request's `Host` and `Origin` headers. It allows the host names of
    /// this node and its peers. It is stricter if the node listens only on loopback, so it is given
    /// a non-loopback listen address if there is one, or if a name may get one later.
    fn guard(&self, checked: &ValidOptions) -> Guard {
        let names = checked.urls.values().map(|url| url.host().to_string());
        let mut ips = self.all_urls().map(|url| url.address.ip());
        let ip = match self.listen_names().next() {
            Some(_) => Ipv4Addr::UNSPECIFIED.into(),
            None => ips.find(|ip| !ip.is_loopback()).unwrap_or(self.listen.ip()),
        };
        let names = names.chain(self.own_hosts(checked));
        Guard::new(ip, names.chain(self.shared_hosts(&self.seeds())))
    }

    /// The client URLs for etcd's member list. Clients replace their endpoints with these, so a
    /// loopback listener is included only if the node listens only on loopback.
    pub(crate) fn client_urls(&self, own_url: &PeerUrl) -> Vec<String> {
        let serves_only_one_range = |port: u16| {
            let mut dedicated = self.api.etcd_range.iter();
            dedicated.any(|(range_port, _)| *range_port == port)
        };
        let reachable = |url: ListenUrl| match (url.address.ip(), url.address.port()) {
            // The listener is not bound yet.
            (_, 0) => None,
            (_, port) if serves_only_one_range(port) => None,
            // The node serves other machines, and their clients cannot reach a loopback address.
            (ip, _) if ip.is_loopback() && !self.listen.ip().is_loopback() => None,
            // Clients cannot connect to 0.0.0.0, so use the host by which peers reach this node.
            (ip, port) if ip.is_unspecified() => {
                let scheme = if url.tls { "https" } else { "http" };
                Some(format!("{scheme}://{}:{port}", own_url.host()))
            }
            _ => Some(url.to_string()),
        };
        match &self.etcd_advertise[..] {
            [] => self.etcd_urls().filter_map(reachable).collect(),
            urls => urls.to_vec(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::ClusterId;
    use raftwerk_wire::ids::NodeId;

    #[test]
    fn client_urls_omit_unreachable_listeners() {
        let mut options = NodeOptions::new(NodeId(1), "data".into(), ClusterId(1), Vec::new());
        options.listen = "0.0.0.0:7001".parse().unwrap();
        // The first is a loopback address, and the last has no port yet.
        for address in ["127.0.0.1:1", "0.0.0.0:2", "192.0.2.1:3", "0.0.0.0:0"] {
            let address = address.parse().unwrap();
            options.etcd_listen.push(ListenUrl {
                address,
                tls: false,
            });
        }
        let urls = options.client_urls(&PeerUrl::parse("http://one:7001").unwrap());
        assert_eq!(urls, ["http://one:2", "http://192.0.2.1:3"]);
    }
}
