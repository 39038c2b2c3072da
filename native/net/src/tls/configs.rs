//! Turns certificates into the configurations of rustls.

use super::files::{Files, at};
use super::self_signed::{BothVerifiers, SelfSignedVerifier, is_trusted_ca};
use super::{ClientTlsOptions, NODE_PROTOCOL, Sources, TlsOptions, authority, provider};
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

/// HTTP/2 comes first: a proxy that offers both may have gRPC calls to pass on.
const CLIENT_PROTOCOLS: [&[u8]; 3] = [b"h2", b"http/1.1", b"http/1.0"];

type Revoked = [CertificateRevocationListDer<'static>];

/// Everything that a node needs for handshakes. It is replaced as a whole, and with it go the
/// sessions that a revoked client could resume.
#[derive(Debug)]
pub struct Configs {
    /// For connections of clients.
    pub clients: Arc<ServerConfig>,
    /// For connections between nodes, if they use TLS.
    pub nodes: Option<NodeConfigs>,
    verifier: Arc<dyn ClientCertVerifier>,
    pub(super) files: Files,
}

/// Both sides of a connection between nodes.
#[derive(Debug)]
pub struct NodeConfigs {
    pub accept: Arc<ServerConfig>,
    pub dial: Arc<ClientConfig>,
    verifier: Arc<dyn ClientCertVerifier>,
    roots: Arc<RootCertStore>,
    trusted: Vec<CertificateDer<'static>>,
    identity: Arc<CertifiedKey>,
    /// Why other nodes would refuse that identity.
    flaw: Option<String>,
}

impl NodeConfigs {
    /// Checks that a certificate is valid for a server, too. Where one authority signs for both,
    /// only that distinguishes a node from a client.
    pub fn verify_as_server(&self, chain: &[CertificateDer]) -> Result<(), Error> {
        let (own, rest) = chain.split_first().ok_or(Error::NoCertificatesPresented)?;
        let (own, now) = (ParsedCertificate::try_from(own)?, UnixTime::now());
        let algorithms = provider().signature_verification_algorithms.all;
        match verify_server_cert_signed_by_trust_anchor(&own, &self.roots, rest, now, algorithms) {
            Err(why) if is_trusted_ca(&why, &chain[0], &self.trusted) => Ok(()),
            verdict => verdict,
        }
    }

    /// What another node with the same files checks, on connections in both directions.
    fn verify_own(&self, host: &str) -> Result<(), Error> {
        let chain = &self.identity.cert;
        verify(&*self.verifier, chain)?;
        self.verify_as_server(chain)?;
        let name = ServerName::try_from(host).map_err(|_| Error::UnsupportedNameType)?;
        verify_server_name(&ParsedCertificate::try_from(&chain[0])?, &name)
    }
}

fn verify(verifier: &dyn ClientCertVerifier, chain: &[CertificateDer]) -> Result<(), Error> {
    let (own, rest) = chain.split_first().ok_or(Error::NoCertificatesPresented)?;
    verifier
        .verify_client_cert(own, rest, UnixTime::now())
        .map(drop)
}

impl Configs {
    /// Checks the certificate of a connection again, as its handshake did.
    pub(super) fn verify(&self, chain: &[CertificateDer], is_node: bool) -> Result<(), Error> {
        match self.nodes.as_ref().filter(|_| is_node) {
            Some(nodes) => verify(&*nodes.verifier, chain),
            None => verify(&*self.verifier, chain),
        }
    }

    /// Why other nodes would refuse the certificate of this one.
    pub(super) fn flaw(&self) -> Option<&String> {
        self.nodes.as_ref()?.flaw.as_ref()
    }

    /// Refuses to replace a certificate that works by one that does not. A list that revokes the
    /// certificate in use is taken, since it may revoke others, too.
    pub(super) fn check_renewal(&self, old: &Configs) -> Result<(), String> {
        match (&self.nodes, &old.nodes) {
            (Some(new), Some(old))
                if old.flaw.is_none() && new.identity.cert != old.identity.cert =>
            {
                new.flaw.clone().map_or(Ok(()), Err)
            }
            _ => Ok(()),
        }
    }

    pub(super) fn read(sources: &Sources) -> Result<Configs, String> {
        let (given, mut files) = (&sources.given, Files::default());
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
                // Only a CA may have an unknown status: a root rarely publishes a list for its intermediates.
                let leaf = verifier.clone().only_check_end_entity_revocation().build();
                let chain = verifier.allow_unknown_revocation_status().build();
                let usual = chain.map_err(|why| at(path, why))?;
                // The exception would skip the lists of revoked certificates.
                if revoked.is_empty() {
                    let trusted = files.certificates(path)?;
                    Arc::new(SelfSignedVerifier { usual, trusted })
                } else {
                    let also = leaf.map_err(|why| at(path, why))?;
                    Arc::new(BothVerifiers { usual, also }) as Arc<dyn ClientCertVerifier>
                }
            }
        };
        let nodes = sources
            .node_host
            .as_ref()
            .map(|host| between_nodes(sources, host, &mut files, &revoked));
        Ok(Configs {
            clients: accepting(given, identity, Arc::clone(&verifier), &CLIENT_PROTOCOLS)?,
            verifier,
            nodes: nodes.transpose()?,
            files,
        })
    }
}

impl TlsOptions {
    /// Reads the files as a node does, but makes no authority. `nodes`: they use TLS among themselves.
    ///
    /// # Errors
    /// Which file cannot be used, and why.
    pub fn check_files(&self, nodes: bool) -> Result<(), String> {
        if !self.need_authority(nodes) {
            let sources = Sources {
                given: self.clone(),
                folder: PathBuf::new(),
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

/// The configuration of a command; `None`: it trusts no authority.
///
/// # Errors
/// Which file cannot be used, and why.
pub fn client_config(given: &ClientTlsOptions) -> Result<Option<Arc<ClientConfig>>, String> {
    let (Some(ca), mut files) = (&given.cacert, Files::default()) else {
        return Ok(None);
    };
    let identity = match (&given.cert, &given.cert_key) {
        (Some(cert), Some(key)) => Some(files.identity(cert, key)?),
        _ => None,
    };
    Ok(Some(Arc::new(dialing(identity, ca, &mut files)?)))
}

fn node_identity(sources: &Sources, files: &mut Files) -> Result<Arc<CertifiedKey>, String> {
    match (&sources.given.peer_cert, &sources.given.peer_key) {
        (Some(cert), Some(key)) => files.identity(cert, key),
        _ => authority::issue(files, &sources.folder, &sources.hosts),
    }
}

fn between_nodes(
    sources: &Sources,
    host: &str,
    files: &mut Files,
    revoked: &Revoked,
) -> Result<NodeConfigs, String> {
    let own = sources.folder.join(authority::CERTIFICATE);
    let ca = sources.given.peer_ca.as_ref().unwrap_or(&own);
    let (identity, roots) = (node_identity(sources, files)?, files.authorities(ca)?);
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), provider());
    // The exception for self-signed certificates would skip the revocation lists.
    let trusted = match revoked {
        [] => files.certificates(ca)?,
        _ => Vec::new(),
    };
    let with_exception = |usual: Arc<dyn ClientCertVerifier>| -> Arc<dyn ClientCertVerifier> {
        let trusted = trusted.clone();
        Arc::new(SelfSignedVerifier { usual, trusted })
    };
    let alone = with_exception(verifier.clone().build().map_err(|why| at(ca, why))?);
    // Otherwise the mistake would show only when a connection breaks, maybe weeks later.
    verify(&*alone, &identity.cert).map_err(|why| {
        at(
            ca,
            format!("it rejects this node's own certificate ({why})"),
        )
    })?;
    // Where one authority signs for both, a revoked client must not come back as a node.
    let verifier = verifier
        .with_crls(revoked.to_vec())
        .allow_unknown_revocation_status();
    let verifier = with_exception(verifier.build().map_err(|why| at(ca, why))?);
    let mut dial = dialing(Some(Arc::clone(&identity)), ca, files)?;
    dial.alpn_protocols = vec![NODE_PROTOCOL.to_vec()];
    let mut nodes = NodeConfigs {
        accept: accepting(
            &sources.given,
            Arc::clone(&identity),
            Arc::clone(&verifier),
            &[NODE_PROTOCOL],
        )?,
        dial: Arc::new(dial),
        verifier,
        roots,
        trusted,
        identity,
        flaw: None,
    };
    let flaw = |why| format!("peers would reject this node's certificate: {why}");
    nodes.flaw = nodes.verify_own(host).err().map(flaw);
    Ok(nodes)
}

fn accepting(
    given: &TlsOptions,
    identity: Arc<CertifiedKey>,
    verifier: Arc<dyn ClientCertVerifier>,
    protocols: &[&[u8]],
) -> Result<Arc<ServerConfig>, String> {
    let mut config = given
        .protocols
        .server()?
        .with_client_cert_verifier(verifier)
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(identity)));
    config.alpn_protocols = protocols.iter().map(|name| name.to_vec()).collect();
    Ok(Arc::new(config))
}

fn dialing(
    identity: Option<Arc<CertifiedKey>>,
    ca: &Path,
    files: &mut Files,
) -> Result<ClientConfig, String> {
    let usual = WebPkiServerVerifier::builder_with_provider(files.authorities(ca)?, provider());
    let verifier = SelfSignedVerifier {
        usual: usual.build().map_err(|why| at(ca, why))?,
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
