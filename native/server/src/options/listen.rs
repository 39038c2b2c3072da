//! A node's listen addresses and host names.

use super::{NodeOptions, ValidOptions};
use raftwerk_wire::peer_url::PeerUrl;
use std::collections::BTreeSet;
use std::fmt::{self, Display, Formatter};
use std::net::SocketAddr;

/// An address to listen on, with its protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListenUrl {
    /// The address.
    pub address: SocketAddr,
    /// Whether the scheme is `https`.
    pub tls: bool,
}

impl Display for ListenUrl {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let scheme = if self.tls { "https" } else { "http" };
        write!(f, "{scheme}://{}", self.address)
    }
}

impl NodeOptions {
    /// `--listen`, then `--etcd-listen`.
    pub(crate) fn listen_urls(&self) -> impl Iterator<Item = ListenUrl> {
        let own = ListenUrl {
            address: self.listen,
            tls: self.listen_tls,
        };
        [own].into_iter().chain(self.etcd_listen.iter().copied())
    }

    /// The client listen URLs, followed by `--listen-metrics-urls`.
    pub(crate) fn all_urls(&self) -> impl Iterator<Item = ListenUrl> {
        self.listen_urls()
            .chain(self.listen_metrics_urls.iter().copied())
    }

    /// Validates `--etcd-range`, which dedicates a port to one range. A mistyped port must be an
    /// error: clients of the intended port would otherwise silently use the default group, `main`.
    pub(super) fn check_range_ports(&self, errors: &mut Vec<String>) {
        let mut seen = BTreeSet::new();
        for (port, _) in &self.api.etcd_range {
            if !seen.insert(port) {
                errors.push(format!("--etcd-range lists port {port} twice"));
            } else if self.listen_urls().all(|url| url.address.port() != *port) {
                errors.push(format!(
                    "--etcd-range lists port {port}, but this node does not listen on it: add it \
                     to --etcd-listen"
                ));
            }
        }
    }

    /// The [`Self::listen_urls`] that other hosts can reach.
    pub(crate) fn exposed_urls(&self) -> impl Iterator<Item = ListenUrl> {
        self.listen_urls()
            .filter(|url| !url.address.ip().is_loopback())
    }

    /// The host names that the flags give this node.
    #[must_use]
    pub(crate) fn own_hosts(&self, checked: &ValidOptions) -> Vec<String> {
        let initial = self.initial_cluster.iter().filter(|(id, _)| *id == self.id);
        let urls = initial.map(|(_, url)| url).chain(&self.etcd_advertise);
        let urls = urls.filter_map(|url| PeerUrl::parse(url).ok());
        let urls = urls.chain(checked.urls.get(&self.id).cloned());
        let hosts = urls.map(|url| url.host().to_string());
        hosts.chain(self.allowed_hosts.iter().cloned()).collect()
    }

    /// The hosts in `seeds` that may lead to this node too. Nodes without `--id` may all be started
    /// with the same flags.
    pub(crate) fn shared_hosts(&self, seeds: &[String]) -> Vec<String> {
        let urls = seeds.iter().filter(|_| self.names.cluster_assigns_id);
        let urls = urls.filter_map(|url| PeerUrl::parse(url).ok());
        urls.map(|url| url.host().to_string()).collect()
    }
}
