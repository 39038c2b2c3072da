//! Builds rustls configurations from the certificate files.

use super::files::{Files, file_error};
use super::self_signed::{BothVerifiers, SelfSignedVerifier, is_trusted_ca};
use super::{ClientTlsOptions, NODE_PROTOCOL, Sources, TlsError, TlsOptions, authority, provider};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio_rustls::rustls::client::{
    WebPkiServerVerifier, verify_server_cert_signed_by_trust_anchor, verify_server_name,
};
use tokio_rustls::rustls::pki_types::{
    CertificateDer, CertificateRevocationListDer, ServerName, UnixTime,
};
use tokio_rustls::rustls::server::danger::ClientCertVerifier;
use tokio_rustls::rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::{ClientConfig, Error, RootCertStore, ServerConfig};

/// HTTP/2 is preferred, because a proxy that offers both may carry gRPC calls.
const CLIENT_PROTOCOLS: [&[u8]; 3] = [b"h2", b"http/1.1", b"http/1.0"];

type Revoked = [CertificateRevocationListDer<'static>];

/// A node's TLS configurations. A reload replaces all of them, which also discards the sessions
/// that a revoked client could resume.
#[derive(Debug)]
pub struct Configs {
    /// For connections of clients.
    pub clients: Arc<ServerConfig>,
    /// For connections between nodes, if they use TLS.
    pub nodes: Option<NodeConfigs>,
    verifier: Arc<dyn ClientCertVerifier>,
    pub(super) files: Files,
}

/// The server and client configurations for connections between nodes.
#[derive(Debug)]
pub struct NodeConfigs {
    pub accept: Arc<ServerConfig>,
    pub dial: Arc<ClientConfig>,
    verifier: Arc<dyn ClientCertVerifier>,
    roots: Arc<RootCertStore>,
    trusted: Vec<CertificateDer<'static>>,
    identity: Arc<CertifiedKey>,
    /// Why other nodes would reject that identity, if they would.
    peer_rejection: Option<TlsError>,
}

impl NodeConfigs {
    /// Checks that a certificate is also valid for server authentication. If one CA signs for both
    /// nodes and clients, that is the only difference between them.
    pub fn verify_as_server(&self, chain: &[CertificateDer]) -> Result<(), Error> {
        let (leaf, intermediates) = chain.split_first().ok_or(Error::NoCertificatesPresented)?;
        let leaf = ParsedCertificate::try_from(leaf)?;
        let now = UnixTime::now();
        let algorithms = provider().signature_verification_algorithms.all;
        match verify_server_cert_signed_by_trust_anchor(
            &leaf,
            &self.roots,
            intermediates,
            now,
            algorithms,
        ) {
            Err(err) if is_trusted_ca(&err, &chain[0], &self.trusted) => Ok(()),
            result => result,
        }
    }

    /// Applies the checks that a peer with the same CA would apply, in both directions.
    fn verify_own(&self, host: &str) -> Result<(), Error> {
        let chain = &self.identity.cert;
        verify(&*self.verifier, chain)?;
        self.verify_as_server(chain)?;
        let name = ServerName::try_from(host).map_err(|_| Error::UnsupportedNameType)?;
        verify_server_name(&ParsedCertificate::try_from(&chain[0])?, &name)
    }
}

fn verify(verifier: &dyn ClientCertVerifier, chain: &[CertificateDer]) -> Result<(), Error> {
    let (leaf, intermediates) = chain.split_first().ok_or(Error::NoCertificatesPresented)?;
    verifier
        .verify_client_cert(leaf, intermediates, UnixTime::now())
        .map(drop)
}

impl Configs {
    /// Repeats the handshake's certificate check for an open connection.
    pub(super) fn verify(&self, chain: &[CertificateDer], is_node: bool) -> Result<(), Error> {
        match self.nodes.as_ref().filter(|_| is_node) {
            Some(nodes) => verify(&*nodes.verifier, chain),
            None => verify(&*self.verifier, chain),
        }
    }

    /// Why other nodes would reject this node's certificate, if they would.
    pub(super) fn peer_rejection(&self) -> Option<&TlsError> {
        self.nodes.as_ref()?.peer_rejection.as_ref()
    }

    /// Fails if a reload would replace a working peer certificate with one that peers reject. A CRL
    /// that revokes the current certificate is accepted, because it may revoke others too.
    pub(super) fn check_renewal(&self, old: &Configs) -> Result<(), TlsError> {
        match (&self.nodes, &old.nodes) {
            (Some(new), Some(old))
                if old.peer_rejection.is_none() && new.identity.cert != old.identity.cert =>
            {
                new.peer_rejection.clone().map_or(Ok(()), Err)
            }
            _ => Ok(()),
        }
    }

    /// Reads all files, and builds the configurations for clients and, if enabled, for peers.
    pub(super) fn read(sources: &Sources) -> Result<Configs, TlsError> {
        let given = &sources.options;
        let mut files = Files::default();
        let revoked = given
            .client_crl
            .as_ref()
            .map(|path| files.revocations(path));
        let revoked = revoked.transpose()?.unwrap_or_default();
        let identity = match (&given.tls_cert, &given.tls_key) {
            (Some(cert), Some(key)) => files.identity(cert, key)?,
            _ => node_identity(sources, &mut files)?,
        };
        let verifier = match &given.client_ca {
            None => WebPkiClientVerifier::no_client_auth(),
            Some(path) => {
                let mut verifier = WebPkiClientVerifier::builder_with_provider(
                    files.authorities(path)?,
                    provider(),
                );
                if !given.require_client_cert {
                    verifier = verifier.allow_unauthenticated();
                }
                let verifier = verifier.with_crls(revoked.clone());
                // With revocation lists, a client must pass two verifiers. `leaf` requires a known
                // revocation status for the client's own certificate. `chain` checks the CAs too,
                // but lets their status be unknown, because a root rarely publishes a revocation
                // list for its intermediates.
                let leaf = verifier.clone().only_check_end_entity_revocation().build();
                let chain = verifier.allow_unknown_revocation_status().build();
                let inner = chain.map_err(|err| file_error(path, err))?;
                // `SelfSignedVerifier` also accepts a certificate that is itself in the CA file. It
                // would not check the revocation lists for it, so it is used only if there are
                // none.
                if revoked.is_empty() {
                    let trusted = files.certificates(path)?;
                    Arc::new(SelfSignedVerifier { inner, trusted })
                } else {
                    let second = leaf.map_err(|err| file_error(path, err))?;
                    Arc::new(BothVerifiers { inner, second }) as Arc<dyn ClientCertVerifier>
                }
            }
        };
        let nodes = sources
            .node_host
            .as_ref()
            .map(|host| peer_configs(sources, host, &mut files, &revoked));
        Ok(Configs {
            clients: server_config(given, identity, Arc::clone(&verifier), &CLIENT_PROTOCOLS)?,
            verifier,
            nodes: nodes.transpose()?,
            files,
        })
    }
}

impl TlsOptions {
    /// Validates the files as a node would, but does not create the built-in CA. `nodes` says
    /// whether peers use TLS.
    pub fn check_files(&self, nodes: bool) -> Result<(), TlsError> {
        if !self.needs_built_in_ca(nodes) {
            let sources = Sources {
                options: self.clone(),
                ca_dir: PathBuf::new(),
                hosts: Vec::new(),
                node_host: nodes.then(String::new),
            };
            return Configs::read(&sources).map(drop);
        }
        let mut files = Files::default();
        if let (Some(cert), Some(key)) = (&self.tls_cert, &self.tls_key) {
            files.identity(cert, key)?;
        }
        if let Some(path) = &self.client_ca {
            files.authorities(path)?;
        }
        if let Some(path) = &self.client_crl {
            files.revocations(path)?;
        }
        Ok(())
    }
}

/// Builds the configuration for a CLI command. Returns `None` without `--cacert`.
pub fn client_config(options: &ClientTlsOptions) -> Result<Option<Arc<ClientConfig>>, TlsError> {
    let Some(ca) = &options.cacert else {
        return Ok(None);
    };
    let mut files = Files::default();
    let identity = match (&options.cert, &options.cert_key) {
        (Some(cert), Some(key)) => Some(files.identity(cert, key)?),
        _ => None,
    };
    Ok(Some(Arc::new(dial_config(identity, ca, &mut files)?)))
}

/// The peer certificate from the flags, or else a new one from the built-in CA.
fn node_identity(sources: &Sources, files: &mut Files) -> Result<Arc<CertifiedKey>, TlsError> {
    match (&sources.options.peer_cert, &sources.options.peer_key) {
        (Some(cert), Some(key)) => files.identity(cert, key),
        _ => authority::issue(files, &sources.ca_dir, &sources.hosts),
    }
}

/// Builds the mutual TLS configurations for peers, and checks this node's certificate against them.
fn peer_configs(
    sources: &Sources,
    host: &str,
    files: &mut Files,
    revoked: &Revoked,
) -> Result<NodeConfigs, TlsError> {
    let built_in_ca = sources.ca_dir.join(authority::CERTIFICATE);
    let ca = sources.options.peer_ca.as_ref().unwrap_or(&built_in_ca);
    let identity = node_identity(sources, files)?;
    let roots = files.authorities(ca)?;
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), provider());
    // `SelfSignedVerifier` accepts the `trusted` certificates without checking revocation lists, so
    // it gets none if there are any lists.
    let trusted = match revoked {
        [] => files.certificates(ca)?,
        _ => Vec::new(),
    };
    let with_exception = |inner: Arc<dyn ClientCertVerifier>| -> Arc<dyn ClientCertVerifier> {
        let trusted = trusted.clone();
        Arc::new(SelfSignedVerifier { inner, trusted })
    };
    let without_crls = with_exception(
        verifier
            .clone()
            .build()
            .map_err(|err| file_error(ca, err))?,
    );
    // Reject a CA file that does not accept this node's own certificate. Open connections would
    // keep working, so the mistake would otherwise show only at the next reconnect, possibly weeks
    // later.
    verify(&*without_crls, &identity.cert).map_err(|err| {
        file_error(
            ca,
            format!("it rejects this node's own certificate ({err})"),
        )
    })?;
    // Apply the clients' revocation lists to peers too. If one CA signs for both, a revoked client
    // could otherwise connect as a node.
    let verifier = verifier
        .with_crls(revoked.to_vec())
        .allow_unknown_revocation_status();
    let verifier = with_exception(verifier.build().map_err(|err| file_error(ca, err))?);
    let mut dial = dial_config(Some(Arc::clone(&identity)), ca, files)?;
    dial.alpn_protocols = vec![NODE_PROTOCOL.to_vec()];
    let mut nodes = NodeConfigs {
        accept: server_config(
            &sources.options,
            Arc::clone(&identity),
            Arc::clone(&verifier),
            &[NODE_PROTOCOL],
        )?,
        dial: Arc::new(dial),
        verifier,
        roots,
        trusted,
        identity,
        peer_rejection: None,
    };
    let peer_rejection = |err: Error| TlsError::RejectedByPeers(err.to_string());
    nodes.peer_rejection = nodes.verify_own(host).err().map(peer_rejection);
    Ok(nodes)
}

fn server_config(
    options: &TlsOptions,
    identity: Arc<CertifiedKey>,
    verifier: Arc<dyn ClientCertVerifier>,
    protocols: &[&[u8]],
) -> Result<Arc<ServerConfig>, TlsError> {
    let mut config = options
        .protocols
        .server()?
        .with_client_cert_verifier(verifier)
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(identity)));
    config.alpn_protocols = protocols.iter().map(|name| name.to_vec()).collect();
    Ok(Arc::new(config))
}

fn dial_config(
    identity: Option<Arc<CertifiedKey>>,
    ca: &Path,
    files: &mut Files,
) -> Result<ClientConfig, TlsError> {
    let inner = WebPkiServerVerifier::builder_with_provider(files.authorities(ca)?, provider());
    let verifier = SelfSignedVerifier {
        inner: inner.build().map_err(|err| file_error(ca, err))?,
        trusted: files.certificates(ca)?,
    };
    let config = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .expect("ring has ciphers for TLS 1.2 and 1.3")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    Ok(match identity.map(SingleCertAndKey::from) {
        Some(identity) => config.with_client_cert_resolver(Arc::new(identity)),
        None => config.with_no_client_auth(),
    })
}
