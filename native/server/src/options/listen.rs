//! A node's listen addresses and host names.

use super::{Listen, NodeOptions, ValidOptions};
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

/// What a listener serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ListenRole {
    /// Peers and clients.
    Node,
    /// Only clients.
    Clients,
    /// Only probes and metrics.
    Probes,
    /// DNS queries.
    Dns,
}

impl ListenRole {
    /// The flag that gives its address.
    #[must_use]
    pub fn flag(self) -> &'static str {
        match self {
            ListenRole::Node => "--listen",
            ListenRole::Clients => "--etcd-listen",
            ListenRole::Probes => "--listen-metrics-urls",
            ListenRole::Dns => "--dns",
        }
    }
}

/// What happens if this host lacks the address of a client, probe or DNS listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MissingAddress {
    /// A first start fails, so that a typo shows.
    Fail,
    /// A node that has data serves without that listener until the address appears.
    BindLater,
}

impl NodeOptions {
    /// Resolves the value of a listen flag.
    ///
    /// # Errors
    /// The value cannot be used.
    pub fn add_listener(
        &mut self,
        role: ListenRole,
        mut listen: Listen,
        missing: MissingAddress,
    ) -> Result<(), String> {
        if role == ListenRole::Dns && listen.url().tls {
            return Err("--dns does not support TLS: omit https://".to_string());
        }
        if missing == MissingAddress::BindLater && role != ListenRole::Node {
            let Ok(local) = listen.clone().find_local() else {
                self.names.missing.push((role, listen));
                return Ok(());
            };
            listen = local;
        }
        let listen = listen.resolve(role.flag())?;
        let url = listen.url();
        match role {
            ListenRole::Node => {
                self.listen = url.address;
                self.listen_tls = url.tls;
            }
            ListenRole::Clients => self.etcd_listen.push(url),
            ListenRole::Probes => self.listen_metrics_urls.push(url),
            ListenRole::Dns => self.names.dns = Some(url.address),
        }
        let warning = listen.loopback_warning(role.flag(), url.address);
        self.names.warnings.extend(warning);
        if listen.changeable_name().is_some() && url.address.port() != 0 {
            self.names.named.push((role, listen));
        }
        Ok(())
    }

    /// Where the missing listeners of this role will listen.
    fn missing_urls(&self, role: ListenRole) -> impl Iterator<Item = ListenUrl> {
        let missing = self.names.missing.iter();
        let of_role = missing.filter(move |(other, _)| *other == role);
        of_role.map(|(_, listen)| listen.url())
    }

    /// The host names of the HTTP listeners, for which more addresses may appear.
    pub(crate) fn listen_names(&self) -> impl Iterator<Item = &str> {
        let all = self.names.named.iter().chain(&self.names.missing);
        let http = all.filter(|(role, _)| *role != ListenRole::Dns);
        http.filter_map(|(_, listen)| listen.changeable_name())
    }

    /// `--etcd-listen`.
    pub(crate) fn etcd_urls(&self) -> impl Iterator<Item = ListenUrl> {
        let missing = self.missing_urls(ListenRole::Clients);
        self.etcd_listen.iter().copied().chain(missing)
    }

    /// `--listen`, then `--etcd-listen`.
    pub(crate) fn listen_urls(&self) -> impl Iterator<Item = ListenUrl> {
        let own = ListenUrl {
            address: self.listen,
            tls: self.listen_tls,
        };
        [own].into_iter().chain(self.etcd_urls())
    }

    /// The client listen URLs, followed by `--listen-metrics-urls`.
    pub(crate) fn all_urls(&self) -> impl Iterator<Item = ListenUrl> {
        self.listen_urls()
            .chain(self.listen_metrics_urls.iter().copied())
            .chain(self.missing_urls(ListenRole::Probes))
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
        let hosts = hosts.chain(self.listen_names().map(str::to_string));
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
