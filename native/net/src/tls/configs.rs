//! Builds rustls configurations from the certificate files.

use super::files::{Files, check_start, file_error};
use super::reasons::OwnFiles;
use super::rejections::explain;
use super::self_signed::{BothVerifiers, PeerVerifier, SelfSignedVerifier, is_trusted_ca};
use super::{ClientTlsOptions, NODE_PROTOCOL, Sources, TlsError, TlsOptions, authority, provider};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio_rustls::rustls::client::danger::ServerCertVerifier;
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

/// Certificate revocation lists.
type Crls = [CertificateRevocationListDer<'static>];

/// A node's TLS configurations. A reload replaces all of them, which also discards the sessions
/// that a revoked client could resume.
#[derive(Debug)]
pub struct Configs {
    /// For connections of clients.
    pub clients: Arc<ServerConfig>,
    /// For connections between nodes, if they use TLS.
    pub between_nodes: Option<NodeConfigs>,
    /// Checks the certificates of clients.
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
    /// The certificates in the CA file. A node may also present one of these directly.
    trusted: Vec<CertificateDer<'static>>,
    /// This node's certificate and key.
    identity: Arc<CertifiedKey>,
    /// Why other nodes would reject that certificate, if they would.
    own_cert_error: Option<TlsError>,
}

impl NodeConfigs {
    /// Checks that a certificate is also valid for server authentication. If one CA signs for both
    /// nodes and clients, only this distinguishes a node's certificate from a client's.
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
        verify_as_client(&*self.verifier, chain)?;
        self.verify_as_server(chain)?;
        let name = ServerName::try_from(host).map_err(|_| Error::UnsupportedNameType)?;
        verify_server_name(&ParsedCertificate::try_from(&chain[0])?, &name)
    }
}

fn verify_as_client(
    verifier: &dyn ClientCertVerifier,
    chain: &[CertificateDer],
) -> Result<(), Error> {
    let (leaf, intermediates) = chain.split_first().ok_or(Error::NoCertificatesPresented)?;
    verifier
        .verify_client_cert(leaf, intermediates, UnixTime::now())
        .map(drop)
}

impl Configs {
    /// Repeats the handshake's certificate check for an open connection.
    pub(super) fn verify(&self, chain: &[CertificateDer], is_node: bool) -> Result<(), Error> {
        match self.between_nodes.as_ref().filter(|_| is_node) {
            Some(configs) => verify_as_client(&*configs.verifier, chain),
            None => verify_as_client(&*self.verifier, chain),
        }
    }

    /// Why other nodes would reject this node's certificate, if they would.
    pub(super) fn own_cert_error(&self) -> Option<&TlsError> {
        self.between_nodes.as_ref()?.own_cert_error.as_ref()
    }

    /// Decides whether these reloaded configurations may replace `old`. Fails if the node's
    /// certificate has changed from one that other nodes accept to one that they would reject.
    pub(super) fn check_renewal(&self, old: &Configs) -> Result<(), TlsError> {
        match (&self.between_nodes, &old.between_nodes) {
            // An unchanged certificate can become invalid too, if a new revocation list names it.
            // That reload must succeed, or the list's other revocations would not take effect.
            (Some(new), Some(old))
                if old.own_cert_error.is_none() && new.identity.cert != old.identity.cert =>
            {
                new.own_cert_error.clone().map_or(Ok(()), Err)
            }
            _ => Ok(()),
        }
    }

    /// Reads all files, and builds the configurations for clients and, if enabled, for peers.
    pub(super) fn read(sources: &Sources) -> Result<Configs, TlsError> {
        let options = &sources.options;
        let mut files = Files::default();
        let crls = options
            .client_crl
            .as_ref()
            .map(|path| files.revocations(path));
        let crls = crls.transpose()?.unwrap_or_default();
        let identity = match (&options.tls_cert, &options.tls_key) {
            (Some(cert), Some(key)) => files.identity(cert, key)?,
            _ => node_identity(sources, &mut files, authority::server_identity)?,
        };
        let verifier = match &options.client_ca {
            None => WebPkiClientVerifier::no_client_auth(),
            Some(path) => {
                let mut verifier = WebPkiClientVerifier::builder_with_provider(
                    files.authorities(path)?,
                    provider(),
                );
                if !options.require_client_cert {
                    verifier = verifier.allow_unauthenticated();
                }
                let verifier = verifier.with_crls(crls.clone());
                // With revocation lists, a client must pass two verifiers. `leaf_verifier` requires
                // a known revocation status for the client's own certificate. `chain_verifier`
                // checks the CAs too, but lets their status be unknown, because a root rarely
                // publishes a revocation list for its intermediates.
                let leaf_verifier = verifier.clone().only_check_end_entity_revocation().build();
                let chain_verifier = verifier.allow_unknown_revocation_status().build();
                let inner = chain_verifier.map_err(|err| file_error(path, err))?;
                // `SelfSignedVerifier` also accepts a certificate that is itself in the CA file. It
                // would not check the revocation lists for it, so it is used only if there are
                // none.
                if crls.is_empty() {
                    let trusted = files.certificates(path)?;
                    Arc::new(SelfSignedVerifier { inner, trusted })
                } else {
                    let second = leaf_verifier.map_err(|err| file_error(path, err))?;
                    Arc::new(BothVerifiers { inner, second }) as Arc<dyn ClientCertVerifier>
                }
            }
        };
        let between_nodes = sources
            .node_host
            .as_ref()
            .map(|host| node_configs(sources, host, &mut files, &crls));
        Ok(Configs {
            clients: server_config(options, identity, Arc::clone(&verifier), &CLIENT_PROTOCOLS)?,
            verifier,
            between_nodes: between_nodes.transpose()?,
            files,
        })
    }
}

impl TlsOptions {
    fn peer_files(&self) -> Option<OwnFiles<'_>> {
        Some(OwnFiles {
            cert: self.peer_cert.as_ref()?,
            key: self.peer_key.as_ref()?,
        })
    }

    /// The error for a certificate of this node that is unusable until a later time, if any.
    #[must_use]
    pub fn not_yet_valid(&self, nodes_use_tls: bool) -> Option<TlsError> {
        let mut paths = [&self.tls_cert, &self.peer_cert].into_iter().flatten();
        let error = paths.find_map(|path| {
            let chain = Files::default().certificates(path).ok()?;
            chain.iter().find_map(|cert| check_start(path, cert).err())
        });
        // A chain may include an intermediate that is not needed.
        error.filter(|_| self.check_files(nodes_use_tls).is_err())
    }

    /// Validates the files as a node would, but does not create the built-in CA.
    pub fn check_files(&self, nodes_use_tls: bool) -> Result<(), TlsError> {
        if !self.needs_built_in_ca(nodes_use_tls) {
            // No certificate is generated, so the CA directory and the host names are not needed.
            // Any `node_host`, even an empty one, makes `Configs::read` check the peer files too.
            let sources = Sources {
                options: self.clone(),
                ca_dir: PathBuf::new(),
                data_dir: PathBuf::new(),
                hosts: Vec::new(),
                shared_hosts: Vec::new(),
                node_host: nodes_use_tls.then(String::new),
            };
            return Configs::read(&sources).map(drop);
        }
        // `Configs::read` would need the built-in CA, so check each given file by itself.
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
    let verifier = server_verifier(ca, &mut files)?;
    Ok(Some(Arc::new(dial_config(identity, verifier))))
}

/// The peer certificate from the flags, or else one from the built-in CA.
fn node_identity(
    sources: &Sources,
    files: &mut Files,
    generate: fn(&mut Files, &Sources) -> Result<Arc<CertifiedKey>, TlsError>,
) -> Result<Arc<CertifiedKey>, TlsError> {
    match sources.options.peer_files() {
        Some(own) => files.identity(own.cert, own.key),
        None => generate(files, sources),
    }
}

/// Builds the mutual TLS configurations for peers, and checks this node's certificate against them.
fn node_configs(
    sources: &Sources,
    host: &str,
    files: &mut Files,
    crls: &Crls,
) -> Result<NodeConfigs, TlsError> {
    let built_in_ca = sources.ca_dir.join(authority::CERTIFICATE);
    let ca = sources.options.peer_ca.as_ref().unwrap_or(&built_in_ca);
    let identity = node_identity(sources, files, authority::peer_identity)?;
    let roots = files.authorities(ca)?;
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), provider());
    // `SelfSignedVerifier` also accepts a node that presents one of the `trusted` certificates from
    // the CA file itself. It does not check those against revocation lists, so `trusted` is empty
    // if there are any lists.
    let trusted = match crls {
        [] => files.certificates(ca)?,
        _ => Vec::new(),
    };
    let allow_self_signed = |inner: Arc<dyn ClientCertVerifier>| -> Arc<dyn ClientCertVerifier> {
        let trusted = trusted.clone();
        Arc::new(SelfSignedVerifier { inner, trusted })
    };
    let without_crls = allow_self_signed(
        verifier
            .clone()
            .build()
            .map_err(|err| file_error(ca, err))?,
    );
    // Reject a CA file that does not accept this node's own certificate. Open connections would
    // keep working, so the mistake would otherwise show only at the next reconnect, possibly weeks
    // later.
    let own_files = sources.options.peer_files();
    verify_as_client(&*without_crls, &identity.cert).map_err(|err| match own_files {
        Some(own) => own.rejected_by(ca, &roots, &err, &identity.cert),
        None => {
            let reason = explain(&err);
            file_error(ca, format!("it rejects this node, because {reason}"))
        }
    })?;
    // Apply the clients' revocation lists to peers too. If one CA signs for both, a revoked client
    // could otherwise connect as a node.
    let verifier = verifier
        .with_crls(crls.to_vec())
        .allow_unknown_revocation_status();
    let verifier = allow_self_signed(verifier.build().map_err(|err| file_error(ca, err))?);
    let mut acceptor_verifier = server_verifier(ca, files)?;
    if sources.options.peer_ca.is_none() {
        // The built-in CA also signs the stored certificate for clients, which must not pass as a node's.
        acceptor_verifier = Arc::new(PeerVerifier {
            inner: acceptor_verifier,
            as_client: without_crls,
        });
    }
    let mut dial = dial_config(Some(Arc::clone(&identity)), acceptor_verifier);
    dial.alpn_protocols = vec![NODE_PROTOCOL.to_vec()];
    let mut configs = NodeConfigs {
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
        own_cert_error: None,
    };
    // A certificate that other nodes would reject is not an error here. The caller decides whether
    // to warn about it or to refuse it.
    let rejected = |err: Error| {
        TlsError::RejectedByPeers(match own_files {
            Some(own) => {
                let reason = own.reason(&err, &configs.identity.cert);
                format!("{}: {reason}", own.cert.display())
            }
            None => explain(&err),
        })
    };
    configs.own_cert_error = configs.verify_own(host).err().map(rejected);
    Ok(configs)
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

fn server_verifier(ca: &Path, files: &mut Files) -> Result<Arc<dyn ServerCertVerifier>, TlsError> {
    let inner = WebPkiServerVerifier::builder_with_provider(files.authorities(ca)?, provider());
    Ok(Arc::new(SelfSignedVerifier {
        inner: inner.build().map_err(|err| file_error(ca, err))?,
        trusted: files.certificates(ca)?,
    }))
}

fn dial_config(
    identity: Option<Arc<CertifiedKey>>,
    verifier: Arc<dyn ServerCertVerifier>,
) -> ClientConfig {
    let config = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .expect("ring has ciphers for TLS 1.2 and 1.3")
        .dangerous()
        .with_custom_certificate_verifier(verifier);
    match identity.map(SingleCertAndKey::from) {
        Some(identity) => config.with_client_cert_resolver(Arc::new(identity)),
        None => config.with_no_client_auth(),
    }
}
