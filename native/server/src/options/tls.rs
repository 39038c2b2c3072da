//! What the options of a node say about TLS, and what they leave open.

use super::{NodeOptions, ValidOptions};
use raftwerk_channels::error::NodeError;
use raftwerk_net::tls::{Sources, Tls, TlsOptions};
use raftwerk_wire::peer_url::PeerUrl;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

impl NodeOptions {
    /// `--listen` alone decides whether nodes use TLS. What asks for TLS without getting it is wrong.
    pub(super) fn check_tls(&self, urls: &mut BTreeMap<u64, PeerUrl>, wrong: &mut Vec<String>) {
        if self.listen_tls {
            return urls.values_mut().for_each(|url| url.tls = true);
        }
        let join = self.join.iter().filter_map(|url| PeerUrl::parse(url).ok());
        let without_certificates = TlsOptions {
            protocols: self.tls.protocols.clone(),
            ..TlsOptions::default()
        };
        let what = match urls.values().cloned().chain(join).find(|url| url.tls) {
            Some(url) => format!("a cluster with the node {url}"),
            None if self.tls.peer_cert.is_some() => "--peer-cert".to_string(),
            None if self.tls.require_peer_cert => "--require-peer-cert".to_string(),
            None if self.uses_tls() || self.tls == without_certificates => return,
            None => "a certificate flag".to_string(),
        };
        wrong.push(format!(
            "{what} needs TLS: use --listen https://{}",
            self.listen
        ));
    }

    /// An authority that signs nothing would be taken for one that is trusted.
    pub(super) fn check_tls_dir(&self, wrong: &mut Vec<String>) {
        if self.tls.tls_dir.is_some() && !self.tls.need_authority(self.listen_tls) {
            let why = "--tls-dir has no effect because all certificates are set explicitly: omit \
                       it";
            wrong.push(why.to_string());
        }
    }

    fn uses_tls(&self) -> bool {
        self.all_urls().any(|url| url.tls)
    }

    /// Loads the certificates, if the node needs any.
    ///
    /// # Errors
    /// Which file cannot be used, and why.
    pub fn certificates(&self, checked: &ValidOptions) -> Result<Option<Arc<Tls>>, NodeError> {
        if !self.uses_tls() {
            return Ok(None);
        }
        let mut hosts = BTreeSet::from(["localhost", "127.0.0.1", "::1"].map(String::from));
        hosts.extend(self.all_urls().map(|url| url.address.ip().to_string()));
        let named = self.own_hosts(checked);
        hosts.extend(named.iter().map(|host| host.replace(['[', ']'], "")));
        let own = self.listen_tls.then(|| &checked.urls[&self.id]);
        let loaded = Tls::load(Sources {
            given: self.tls.clone(),
            folder: self.tls.tls_dir.clone().unwrap_or(self.data.join("tls")),
            hosts: hosts.into_iter().collect(),
            node_host: own.map(|url| url.host().replace(['[', ']'], "")),
        });
        loaded
            .map(Some)
            .map_err(|err| NodeError::Options(vec![err.to_string()]))
    }

    /// Warnings if the flags look as if every client needed a certificate, but that is not so.
    #[must_use]
    pub fn gaps(&self) -> Vec<String> {
        if self.tls.require_client_cert {
            let plain = self.listen_urls().filter(|url| !url.tls);
            let gap = |url| {
                format!(
                    "{url} serves keys to clients without a certificate, despite \
                     --require-client-cert. Use https://, or --listen-metrics-urls for probes"
                )
            };
            return plain.map(gap).collect();
        }
        let gap = "--client-ca accepts clients without a certificate, unlike etcd's \
                   --trusted-ca-file. To reject them, add --require-client-cert";
        self.tls.client_ca.iter().map(|_| gap.to_string()).collect()
    }

    /// A warning if other machines can reach this node and it lacks TLS or users.
    #[must_use]
    pub fn unguarded(&self, users: bool) -> Option<String> {
        let is_guarded = |address| self.tls.require_peer_cert && address == self.listen;
        let open = self.exposed_urls().filter(|url| !is_guarded(url.address));
        let url = open.min_by_key(|url| url.tls)?;
        let all = "read and change everything";
        let (lacks, danger) = match (url.tls, users) {
            (false, false) => ("TLS and authentication", all),
            (false, true) if url.address == self.listen => {
                ("TLS", "impersonate a node without a password")
            }
            (false, true) => ("TLS", "read passwords and data in transit"),
            (true, false) if !self.tls.require_client_cert => ("authentication", all),
            (true, _) => return None,
        };
        Some(format!(
            "Node {} listens on {url} without {lacks}: anyone on its network can {danger}.",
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
    fn tls_is_never_left_out_silently() {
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
    fn a_way_around_client_certificates_gets_a_warning() {
        let mut options = options("http://a:1");
        assert!(options.gaps().is_empty());
        options.tls.client_ca = Some("ca.pem".into());
        assert!(options.gaps()[0].contains("add --require-client-cert"));
        options.tls.require_client_cert = true;
        assert!(options.gaps()[0].starts_with("http://127.0.0.1:7878 serves keys"));
        options.listen_metrics_urls = options.listen_urls().collect();
        options.listen_tls = true;
        assert!(options.gaps().is_empty());
    }

    #[test]
    fn the_warning_names_what_is_missing() {
        let mut options = options("http://a:1");
        assert_eq!(options.unguarded(false), None);
        options.listen = "0.0.0.0:1".parse().unwrap();
        assert!(
            options
                .unguarded(false)
                .unwrap()
                .contains("TLS and authentication")
        );
        assert!(
            options
                .unguarded(true)
                .unwrap()
                .contains("impersonate a node")
        );
        options.listen_tls = true;
        assert!(
            options
                .unguarded(false)
                .unwrap()
                .contains("without authentication")
        );
        assert_eq!(options.unguarded(true), None);
        options.tls.require_peer_cert = true;
        assert_eq!(options.unguarded(false), None);
        options.tls.require_peer_cert = false;
        options.tls.require_client_cert = true;
        assert_eq!(options.unguarded(false), None);
        let address = "0.0.0.0:2".parse().unwrap();
        options.etcd_listen.push(ListenUrl {
            address,
            tls: false,
        });
        assert!(options.unguarded(true).unwrap().contains(":2 without TLS"));
    }
}
