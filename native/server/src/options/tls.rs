//! Validates the TLS options, loads certificates, and warns about insecure configurations.

use super::{NodeOptions, ValidOptions};
use raftwerk_channels::error::NodeError;
use raftwerk_net::tls::{Sources, Tls, TlsOptions};
use raftwerk_wire::peer_url::PeerUrl;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

impl NodeOptions {
    /// Only `--listen` enables TLS between nodes. Without it, any option that needs TLS is an error.
    pub(super) fn check_tls(&self, urls: &mut BTreeMap<u64, PeerUrl>, errors: &mut Vec<String>) {
        if self.listen_tls {
            return urls.values_mut().for_each(|url| url.tls = true);
        }
        let join = self.join.iter().filter_map(|url| PeerUrl::parse(url).ok());
        let without_certificates = TlsOptions {
            protocols: self.tls.protocols.clone(),
            ..TlsOptions::default()
        };
        let needs_tls = match urls.values().cloned().chain(join).find(|url| url.tls) {
            Some(url) => format!("a cluster with the node {url}"),
            None if self.tls.peer_cert.is_some() => "--peer-cert".to_string(),
            None if self.tls.require_peer_cert => "--require-peer-cert".to_string(),
            None if self.uses_tls() || self.tls == without_certificates => return,
            None => "a certificate flag".to_string(),
        };
        errors.push(format!(
            "{needs_tls} needs TLS: use --listen https://{}",
            self.listen
        ));
    }

    /// Rejects an unused `--tls-dir`, because an operator would assume that its CA is trusted.
    pub(super) fn check_tls_dir(&self, errors: &mut Vec<String>) {
        if self.tls.tls_dir.is_some() && !self.tls.needs_built_in_ca(self.listen_tls) {
            let message = "--tls-dir has no effect because all certificates are set explicitly: omit \
                       it";
            errors.push(message.to_string());
        }
    }

    fn uses_tls(&self) -> bool {
        self.all_urls().any(|url| url.tls)
    }

    /// Loads the certificates, if the node needs any.
    ///
    /// # Errors
    /// A certificate or key file cannot be used.
    pub fn certificates(&self, checked: &ValidOptions) -> Result<Option<Arc<Tls>>, NodeError> {
        if !self.uses_tls() {
            return Ok(None);
        }
        let mut hosts = BTreeSet::from(["localhost", "127.0.0.1", "::1"].map(String::from));
        hosts.extend(self.all_urls().map(|url| url.address.ip().to_string()));
        let own_hosts = self.own_hosts(checked);
        hosts.extend(own_hosts.iter().map(|host| host.replace(['[', ']'], "")));
        let peer_url = self.listen_tls.then(|| &checked.urls[&self.id]);
        let loaded = Tls::load(Sources {
            options: self.tls.clone(),
            ca_dir: self.tls.tls_dir.clone().unwrap_or(self.data.join("tls")),
            hosts: hosts.into_iter().collect(),
            node_host: peer_url.map(|url| url.host().replace(['[', ']'], "")),
        });
        loaded
            .map(Some)
            .map_err(|err| NodeError::Options(vec![err.to_string()]))
    }

    /// Warnings for flags that seem to require a certificate from every client, but do not.
    pub(super) fn tls_warnings(&self) -> Vec<String> {
        if self.tls.require_client_cert {
            let plain = self.listen_urls().filter(|url| !url.tls);
            let warning = |url| {
                format!(
                    "{url} serves keys to clients without a certificate, despite \
                     --require-client-cert. Use https://, or --listen-metrics-urls for probes"
                )
            };
            return plain.map(warning).collect();
        }
        let warning = "--client-ca accepts clients without a certificate, unlike etcd's \
                   --trusted-ca-file. To reject them, add --require-client-cert";
        self.tls
            .client_ca
            .iter()
            .map(|_| warning.to_string())
            .collect()
    }

    /// A warning if other machines can reach this node and it lacks TLS or authentication.
    #[must_use]
    pub fn exposure_warning(&self, has_auth: bool) -> Option<String> {
        let requires_peer_cert = |address| self.tls.require_peer_cert && address == self.listen;
        let exposed = self
            .exposed_urls()
            .filter(|url| !requires_peer_cert(url.address));
        let url = exposed.min_by_key(|url| url.tls)?;
        // Describe the least protected listener.
        let full_access = "read and change everything";
        let (missing, danger) = match (url.tls, has_auth) {
            (false, false) => ("TLS and authentication", full_access),
            (false, true) if url.address == self.listen => {
                ("TLS", "impersonate a node without a password")
            }
            (false, true) => ("TLS", "read passwords and data in transit"),
            (true, false) if !self.tls.require_client_cert => ("authentication", full_access),
            (true, _) => return None,
        };
        Some(format!(
            "Node {} listens on {url} without {missing}: anyone on its network can {danger}.",
            self.id
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::ListenUrl;
    use raftwerk_core::ClusterId;

    fn options(url: &str) -> NodeOptions {
        NodeOptions::new(1, "unused".into(), ClusterId(7), vec![(1, url.into())])
    }

    #[test]
    fn tls_options_require_an_https_listener() {
        let mut with_file = options("http://a:1");
        with_file.tls.tls_cert = Some("cert.pem".into());
        let mut guarded = options("http://a:1");
        guarded.tls.require_peer_cert = true;
        for mut options in [options("https://a:1"), with_file, guarded] {
            assert!(options.check().unwrap_err()[0].contains("--listen https://"));
            options.listen_tls = true;
            assert!(options.check().unwrap().urls[&1].tls);
        }
    }

    #[test]
    fn warns_if_clients_can_bypass_certificates() {
        let mut options = options("http://a:1");
        assert!(options.tls_warnings().is_empty());
        options.tls.client_ca = Some("ca.pem".into());
        assert!(options.tls_warnings()[0].contains("add --require-client-cert"));
        options.tls.require_client_cert = true;
        assert!(options.tls_warnings()[0].starts_with("http://127.0.0.1:7878 serves keys"));
        options.listen_metrics_urls = options.listen_urls().collect();
        options.listen_tls = true;
        assert!(options.tls_warnings().is_empty());
    }

    #[test]
    fn exposure_warning_names_the_missing_protection() {
        let mut options = options("http://a:1");
        assert_eq!(options.exposure_warning(false), None);
        options.listen = "0.0.0.0:1".parse().unwrap();
        assert!(
            options
                .exposure_warning(false)
                .unwrap()
                .contains("TLS and authentication")
        );
        assert!(
            options
                .exposure_warning(true)
                .unwrap()
                .contains("impersonate a node")
        );
        options.listen_tls = true;
        assert!(
            options
                .exposure_warning(false)
                .unwrap()
                .contains("without authentication")
        );
        assert_eq!(options.exposure_warning(true), None);
        options.tls.require_peer_cert = true;
        assert_eq!(options.exposure_warning(false), None);
        options.tls.require_peer_cert = false;
        options.tls.require_client_cert = true;
        assert_eq!(options.exposure_warning(false), None);
        let address = "0.0.0.0:2".parse().unwrap();
        options.etcd_listen.push(ListenUrl {
            address,
            tls: false,
        });
        assert!(
            options
                .exposure_warning(true)
                .unwrap()
                .contains(":2 without TLS")
        );
    }
}
