//! Validates the TLS options, loads certificates, and warns about insecure configurations.

use super::{ListenUrl, NodeOptions, ValidOptions};
use crate::{logging, wait};
use raftwerk_channels::error::NodeError;
use raftwerk_net::tls::{Sources, Tls, TlsOptions};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::peer_url::PeerUrl;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

impl NodeOptions {
    /// Whether peers can connect to `--listen` with TLS.
    pub(crate) fn accepts_peer_tls(&self) -> bool {
        self.listen_tls || self.tls.tls_migration
    }

    /// Checks the TLS flags, and switches all peer `urls` to HTTPS if `--listen` uses it.
    ///
    /// Only `--listen https://` and `--tls-migration` enable TLS between nodes. Without them, any
    /// option that needs such TLS is an error.
    pub(super) fn check_tls(&self, urls: &mut BTreeMap<NodeId, PeerUrl>, errors: &mut Vec<String>) {
        if self.tls.tls_migration {
            return errors.extend(self.migration_error(urls).map(String::from));
        }
        if self.listen_tls {
            return urls.values_mut().for_each(|url| url.tls = true);
        }
        let join = self.join.iter().filter_map(|url| PeerUrl::parse(url).ok());
        // Whether any TLS flag is set, apart from those that only select protocols.
        let only_protocols = TlsOptions {
            protocols: self.tls.protocols.clone(),
            ..TlsOptions::default()
        };
        let has_certificate_flags = self.tls != only_protocols;
        // `--listen` is plaintext. If another setting needs TLS, name that setting in the error.
        let needs_tls = match urls.values().cloned().chain(join).find(|url| url.tls) {
            Some(url) => format!("a cluster with the node {url}"),
            None if self.tls.peer_cert.is_some() => "--peer-cert".to_string(),
            None if self.tls.require_peer_cert => "--require-peer-cert".to_string(),
            // Other certificate flags are valid if another listener, such as an etcd one, uses TLS.
            None if self.uses_tls() || !has_certificate_flags => return,
            None => "a certificate flag".to_string(),
        };
        errors.push(format!(
            "{needs_tls} needs TLS: use --listen https://{}, or --tls-migration to convert a \
             running cluster",
            self.listen
        ));
    }

    /// `--tls-migration` converts a running cluster to TLS, and accepts plaintext peers meanwhile.
    /// Returns an error message if another setting requires TLS from all peers.
    fn migration_error(&self, urls: &BTreeMap<NodeId, PeerUrl>) -> Option<&'static str> {
        if self.listen_tls {
            Some("--listen https:// completes this node's migration: omit --tls-migration")
        } else if self.tls.require_peer_cert {
            Some("--tls-migration accepts plaintext peers: omit --require-peer-cert until it ends")
        } else if urls.get(&self.id).is_some_and(|url| url.tls) {
            Some("this node's https:// URL needs --listen https://, without --tls-migration")
        } else {
            None
        }
    }

    /// Rejects an unused `--tls-dir`, because an operator would assume that its CA is trusted.
    pub(super) fn check_tls_dir(&self, errors: &mut Vec<String>) {
        if self.tls.tls_dir.is_some() && !self.tls.needs_built_in_ca(self.accepts_peer_tls()) {
            let message = "--tls-dir has no effect because all certificates are set explicitly: omit \
                       it";
            errors.push(message.to_string());
        }
    }

    /// The flags that a restart needs for `--listen https://` to work as it does now, as words of a
    /// command line. Paths are absolute.
    pub(crate) fn tls_flags(&self) -> Vec<String> {
        if !self.listen_tls {
            return Vec::new();
        }
        let tls = &self.tls;
        let path = |path: &Option<PathBuf>| {
            let absolute = std::path::absolute(path.as_ref()?).ok()?;
            Some(absolute.display().to_string())
        };
        let list = |items: &[String]| (!items.is_empty()).then(|| items.join(","));
        let values = [
            ("--tls-dir", path(&tls.tls_dir)),
            ("--tls-cert", path(&tls.tls_cert)),
            ("--tls-key", path(&tls.tls_key)),
            ("--client-ca", path(&tls.client_ca)),
            ("--client-crl", path(&tls.client_crl)),
            ("--peer-cert", path(&tls.peer_cert)),
            ("--peer-key", path(&tls.peer_key)),
            ("--peer-ca", path(&tls.peer_ca)),
            ("--allowed-hosts", list(&self.allowed_hosts)),
            ("--cipher-suites", list(&tls.protocols.cipher_suites)),
            ("--tls-min-version", tls.protocols.tls_min_version.clone()),
            ("--tls-max-version", tls.protocols.tls_max_version.clone()),
        ];
        let values = values.into_iter();
        let values = values.filter_map(|(flag, value)| Some([flag.to_string(), value?]));
        let switches = [
            tls.require_client_cert.then_some("--require-client-cert"),
            tls.require_peer_cert.then_some("--require-peer-cert"),
        ];
        let switches = switches.into_iter().flatten().map(String::from);
        values.flatten().chain(switches).collect()
    }

    fn uses_tls(&self) -> bool {
        self.tls.tls_migration || self.all_urls().any(|url| url.tls)
    }

    /// Waits while a certificate is not valid yet, as on a host that has not set its clock.
    pub(crate) async fn wait_for_valid_certificates(&self) {
        let check = async || match self.tls.not_yet_valid(self.accepts_peer_tls()) {
            Some(err) => Err(format!(
                "{err}. Waiting until it is valid; correct the clock, or replace the file"
            )),
            None => Ok(()),
        };
        wait::indefinitely(&logging::node(self.id), check).await;
    }

    /// Loads the certificates, if the node needs any.
    ///
    /// # Errors
    /// A certificate or key file cannot be used.
    pub fn certificates(&self, checked: &ValidOptions) -> Result<Option<Arc<Tls>>, NodeError> {
        if !self.uses_tls() {
            return Ok(None);
        }
        // The names that a generated certificate must cover. IPv6 addresses have no brackets there.
        let mut hosts = BTreeSet::from(["localhost", "127.0.0.1", "::1"].map(String::from));
        hosts.extend(self.all_urls().map(|url| url.address.ip().to_string()));
        let bare = |host: &String| host.replace(['[', ']'], "");
        hosts.extend(self.own_hosts(checked).iter().map(bare));
        let shared_hosts = self.shared_hosts(&self.names.join_flag);
        let peer_url = self.accepts_peer_tls().then(|| &checked.urls[&self.id]);
        let loaded = Tls::load(Sources {
            options: self.tls.clone(),
            ca_dir: self.tls.tls_dir.clone().unwrap_or(self.data.join("tls")),
            data_dir: self.data.clone(),
            hosts: hosts.into_iter().collect(),
            shared_hosts: shared_hosts.iter().map(bare).collect(),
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
            let warning = |url: ListenUrl| {
                if url.address == self.listen {
                    format!(
                        "anyone who can read the traffic to {url} can impersonate a node, despite \
                         --require-client-cert. Only TLS between nodes prevents that"
                    )
                } else {
                    format!(
                        "{url} serves keys to clients without a certificate, despite \
                         --require-client-cert. Use https://, or --listen-metrics-urls for probes"
                    )
                }
            };
            return plain.map(warning).collect();
        }
        let warning = "--client-ca accepts clients without a certificate, unlike etcd's \
                   --trusted-ca-file. To reject them, add --require-client-cert";
        if self.tls.client_ca.is_some() {
            vec![warning.to_string()]
        } else {
            Vec::new()
        }
    }

    /// A warning if other machines can reach this node and it lacks TLS or authentication.
    #[must_use]
    pub fn exposure_warning(&self, has_auth: bool) -> Option<String> {
        // With `--require-peer-cert`, nobody can connect to `--listen` without a certificate, so
        // that address needs no warning.
        let requires_peer_cert = |address| self.tls.require_peer_cert && address == self.listen;
        let exposed = self
            .exposed_urls()
            .filter(|url| !requires_peer_cert(url.address));
        // Describe the least protected listener: a plaintext one, if there is any.
        let url = exposed.min_by_key(|url| url.tls)?;
        let full_access = "read and change everything";
        let (missing, danger) = match (url.tls, has_auth) {
            (false, false) => ("TLS and authentication", full_access),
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
    use raftwerk_core::ClusterId;

    // Arguments for `exposure_warning`.
    const AUTH_ENABLED: bool = true;
    const AUTH_DISABLED: bool = false;

    fn options(url: &str) -> NodeOptions {
        NodeOptions::new(
            NodeId(1),
            "unused".into(),
            ClusterId(7),
            vec![(NodeId(1), url.into())],
        )
    }

    fn plaintext(address: &str) -> ListenUrl {
        let address = address.parse().unwrap();
        ListenUrl {
            address,
            tls: false,
        }
    }

    #[test]
    fn tls_options_require_an_https_listener() {
        let mut with_file = options("http://a:1");
        with_file.tls.tls_cert = Some("cert.pem".into());
        let mut peer_cert_required = options("http://a:1");
        peer_cert_required.tls.require_peer_cert = true;
        for mut options in [options("https://a:1"), with_file, peer_cert_required] {
            assert!(options.check().unwrap_err()[0].contains("--listen https://"));
            options.listen_tls = true;
            assert!(options.check().unwrap().urls[&NodeId(1)].tls);
        }
    }

    #[test]
    fn warns_if_clients_can_bypass_certificates() {
        let mut options = options("http://a:1");
        assert!(options.tls_warnings().is_empty());
        options.tls.client_ca = Some("ca.pem".into());
        assert!(options.tls_warnings()[0].contains("add --require-client-cert"));
        options.tls.require_client_cert = true;
        options.etcd_listen.push(plaintext("127.0.0.1:2379"));
        let warnings = options.tls_warnings();
        assert!(warnings[0].contains("http://127.0.0.1:7878 can impersonate a node"));
        assert!(warnings[1].starts_with("http://127.0.0.1:2379 serves keys"));
        options.etcd_listen.clear();
        // A plaintext listener that serves only metrics and probes exposes no keys.
        options.listen_metrics_urls = options.listen_urls().collect();
        options.listen_tls = true;
        assert!(options.tls_warnings().is_empty());
    }

    #[test]
    fn exposure_warning_names_the_missing_protection() {
        let mut options = options("http://a:1");
        assert_eq!(options.exposure_warning(AUTH_DISABLED), None);
        options.listen = "0.0.0.0:1".parse().unwrap();
        assert!(
            options
                .exposure_warning(AUTH_DISABLED)
                .unwrap()
                .contains("TLS and authentication")
        );
        assert!(
            options
                .exposure_warning(AUTH_ENABLED)
                .unwrap()
                .contains("read passwords and data in transit")
        );
        options.listen_tls = true;
        assert!(
            options
                .exposure_warning(AUTH_DISABLED)
                .unwrap()
                .contains("without authentication")
        );
        assert_eq!(options.exposure_warning(AUTH_ENABLED), None);
        options.tls.require_peer_cert = true;
        assert_eq!(options.exposure_warning(AUTH_DISABLED), None);
        options.tls.require_peer_cert = false;
        options.tls.require_client_cert = true;
        assert_eq!(options.exposure_warning(AUTH_DISABLED), None);
        options.etcd_listen.push(plaintext("0.0.0.0:2"));
        assert!(
            options
                .exposure_warning(AUTH_ENABLED)
                .unwrap()
                .contains(":2 without TLS")
        );
    }

    #[test]
    fn migration_allows_https_peers_but_no_promise_of_tls() {
        let mut migrating = options("http://a:1");
        migrating
            .initial_cluster
            .push((NodeId(2), "https://b:1".into()));
        assert!(migrating.check().unwrap_err()[0].contains("needs TLS"));
        migrating.tls.tls_migration = true;
        let urls = migrating.check().unwrap().urls;
        assert!(!urls[&NodeId(1)].tls && urls[&NodeId(2)].tls);
        assert!(migrating.warnings()[0].contains("plaintext"));

        // Each of these settings rules out plaintext, so it conflicts with `--tls-migration`.
        let mut https_listener = migrating.clone();
        https_listener.listen_tls = true;
        let mut peer_cert_required = migrating.clone();
        peer_cert_required.tls.require_peer_cert = true;
        let mut https_advertised = migrating;
        https_advertised.advertise = Some("https://a:1".into());
        for invalid in [https_listener, peer_cert_required, https_advertised] {
            assert!(invalid.check().unwrap_err()[0].contains("--tls-migration"));
        }
    }
}
