//! Restricts the TLS versions and cipher suites that a node accepts. The flags are etcd's.

use super::TlsError;
use clap::Args;
use std::sync::Arc;
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::version::{TLS12, TLS13};
use tokio_rustls::rustls::{ConfigBuilder, ServerConfig, SupportedCipherSuite, WantsVerifier};

const VERSIONS: [&str; 2] = ["TLS1.2", "TLS1.3"];

// clap would show a doc comment as the description of the command.
#[expect(missing_docs)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
pub struct Protocols {
    /// Accept only these TLS 1.2 cipher suites, by IANA name. Suites without ECDHE and AEAD are never
    /// accepted. Does not affect TLS 1.3.
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub cipher_suites: Vec<String>,
    /// Lowest TLS version to accept [default: TLS1.2].
    #[arg(long, value_name = "VERSION", value_parser = VERSIONS)]
    pub tls_min_version: Option<String>,
    /// Highest TLS version to accept [default: TLS1.3].
    #[arg(long, value_name = "VERSION", value_parser = VERSIONS)]
    pub tls_max_version: Option<String>,
}

impl Protocols {
    /// Starts a server configuration with these restrictions.
    ///
    /// # Errors
    /// The flags leave no version or cipher suite to negotiate.
    pub fn server(&self) -> Result<ConfigBuilder<ServerConfig, WantsVerifier>, TlsError> {
        let versions = match (
            self.tls_min_version.as_deref(),
            self.tls_max_version.as_deref(),
        ) {
            (Some("TLS1.3"), Some("TLS1.2")) => {
                return Err(TlsError::VersionRange);
            }
            (Some("TLS1.3"), _) => vec![&TLS13],
            (_, Some("TLS1.2")) => vec![&TLS12],
            _ => vec![&TLS13, &TLS12],
        };
        ServerConfig::builder_with_provider(Arc::new(self.provider()?))
            .with_protocol_versions(&versions)
            .map_err(|err| TlsError::CipherSuites(err.to_string()))
    }

    /// The crypto provider without the TLS 1.2 suites that `--cipher-suites` leaves out. TLS 1.3
    /// suites are always kept. Fails if the flag names no supported suite.
    fn provider(&self) -> Result<CryptoProvider, TlsError> {
        let mut provider = Arc::unwrap_or_clone(super::provider());
        if !provider
            .cipher_suites
            .iter()
            .any(|suite| self.allows(suite))
        {
            let names = Vec::from_iter(provider.cipher_suites.iter().map(iana_name)).join(", ");
            return Err(TlsError::NoSupportedCipherSuite(names));
        }
        provider
            .cipher_suites
            .retain(|suite| suite.tls13().is_some() || self.allows(suite));
        Ok(provider)
    }

    fn allows(&self, suite: &SupportedCipherSuite) -> bool {
        let name = iana_name(suite);
        // etcd uses Go's suite names, which may omit the hash suffix of the ChaCha20 suites.
        let names = [name.replace("POLY1305_SHA256", "POLY1305"), name];
        let is_listed = |name: &String| self.cipher_suites.iter().any(|given| given.trim() == name);
        self.cipher_suites.is_empty() || names.iter().any(is_listed)
    }
}

fn iana_name(suite: &SupportedCipherSuite) -> String {
    suite
        .suite()
        .as_str()
        .unwrap_or_default()
        .replace("TLS13_", "TLS_")
}
