//! TLS: a node's certificates, and the identity of the remote end of a connection.
//!
//! Clients and nodes share a port, but not their certificates. A node requests [`NODE_PROTOCOL`] by
//! ALPN, and both sides must then present a certificate from the peer CA. Everyone else gets the
//! certificate for clients.
//!
//! `options` defines the flags, `files` reads the files, `authority` generates missing
//! certificates, and `configs` builds the rustls configurations. `listener::policy` and
//! `client::dial` perform the handshakes. `expiry` warns about expiring certificates,
//! `revalidation` closes connections whose certificate is no longer valid, `reasons` words the
//! errors, and `rejections` logs them.

mod authority;
mod configs;
mod expiry;
mod files;
mod name;
mod options;
mod protocols;
mod reasons;
mod rejections;
mod revalidation;
mod self_signed;

pub use configs::{Configs, client_config};
pub use name::common_name;
pub use options::{ClientTlsOptions, TlsOptions};
pub use protocols::Protocols;

pub(crate) use reasons::describe;
pub(crate) use rejections::explain;
pub(crate) use revalidation::CertifiedConnection;

use crate::rejections::RejectionLog;
use parking_lot::Mutex;
use revalidation::CertifiedConnections;
use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use tokio::task::spawn_blocking;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tracing::{Instrument, Span, info, warn};

/// The ALPN protocol that a node requests when it connects to another node. It is plain HTTP/1.1,
/// but its name tells the server to require a peer certificate.
pub const NODE_PROTOCOL: &[u8] = b"raftwerk-node";

/// How often the certificate files are checked for changes.
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// Why a TLS configuration cannot be loaded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TlsError {
    /// A certificate, key, revocation list or CA directory is unreadable or invalid.
    #[error("{} cannot be used: {reason}", .path.display())]
    File {
        /// The file or directory.
        path: PathBuf,
        /// What is wrong with it.
        reason: String,
    },
    /// The built-in CA could not sign this node's certificate.
    #[error("cannot generate a certificate with {}: {reason}", .ca_dir.display())]
    Generate {
        /// The CA's directory.
        ca_dir: PathBuf,
        /// The underlying error's message.
        reason: String,
    },
    /// The peer certificate fails the checks that other nodes apply.
    #[error("peers would reject this node's certificate: {0}")]
    RejectedByPeers(String),
    /// The version flags allow no TLS version.
    #[error("--tls-min-version exceeds --tls-max-version")]
    VersionRange,
    /// No listed cipher suite is supported. Holds the supported names.
    #[error("--cipher-suites must include one of {0}")]
    NoSupportedCipherSuite(String),
    /// The cipher suites do not fit the allowed versions.
    #[error("--cipher-suites: {0}")]
    CipherSuites(String),
}

/// The remote end of a connection. Every request has an `Arc<Remote>` in its extensions.
#[derive(Clone, Debug)]
pub struct Remote {
    /// The remote address.
    pub address: SocketAddr,
    /// The local port to which it connected.
    pub port: u16,
    /// The common name in the verified certificate of a client.
    pub common_name: Option<String>,
    /// Whether it presented a valid peer certificate.
    pub is_node: bool,
    /// Whether it may be a node: it has a peer certificate, or uses a peer port without TLS. The
    /// listener then checks the proof of each request that needs one.
    pub may_use_node_routes: bool,
}

/// Where the certificates of a node come from.
#[derive(Debug)]
pub struct Sources {
    /// The TLS flags.
    pub options: TlsOptions,
    /// The directory of the built-in CA, which signs a certificate if none was provided.
    pub ca_dir: PathBuf,
    /// Where a generated certificate is kept. `ca_dir` may be shared or read-only.
    pub data_dir: PathBuf,
    /// The host names and addresses for a generated certificate.
    pub hosts: Vec<String>,
    /// Further hosts that it must cover. Unlike those, one that is no longer listed may stay in it.
    pub shared_hosts: Vec<String>,
    /// The host at which other nodes reach this one, if nodes use TLS among themselves.
    pub node_host: Option<String>,
}

/// The certificates of a running node.
pub struct Tls {
    sources: Sources,
    current: Mutex<Arc<Configs>>,
    /// Why the last reload failed, if it did.
    reload_error: Mutex<Option<String>>,
    connections: CertifiedConnections,
    rejections: Mutex<RejectionLog>,
    /// The node's log span, which connection tasks do not inherit.
    span: Span,
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.sources.fmt(f)
    }
}

impl Tls {
    /// Loads the certificates, creating the built-in CA if it is needed and missing.
    pub fn load(sources: Sources) -> Result<Arc<Tls>, TlsError> {
        if sources.needs_built_in_ca() {
            authority::create(&sources.ca_dir)?;
        }
        let current = Mutex::new(Arc::new(Configs::read(&sources)?));
        Ok(Arc::new(Tls {
            sources,
            current,
            reload_error: Mutex::default(),
            connections: CertifiedConnections::default(),
            rejections: Mutex::default(),
            span: Span::current(),
        }))
    }

    /// The configurations for new connections.
    #[must_use]
    pub fn current(&self) -> Arc<Configs> {
        Arc::clone(&self.current.lock())
    }

    /// The seconds until the first certificate file expires, or 0 if one already has.
    #[must_use]
    pub fn seconds_left(&self) -> Option<u64> {
        let current = self.current();
        let expiry_times = current
            .files
            .expiries
            .iter()
            .map(|expiry| expiry.validity.end);
        Some((expiry_times.min()? - expiry::now()).max(0).cast_unsigned())
    }

    /// A warning for each file that has to be renewed.
    #[must_use]
    pub fn expiring(&self) -> Vec<String> {
        let current = self.current();
        let now = expiry::now();
        let expiries = current.files.expiries.iter();
        expiries.filter_map(|expiry| expiry.warning(now)).collect()
    }

    /// Why the node rejects the files that are on disk now, and keeps its previous certificates.
    #[must_use]
    pub fn reload_error(&self) -> Option<String> {
        let error = self.reload_error.lock();
        error.clone()
    }

    /// Whether the peer port rejects connections without a certificate.
    pub(crate) fn requires_peer_cert(&self) -> bool {
        self.sources.options.require_peer_cert
    }

    /// Whether this node still uses plaintext with peers that have not switched to TLS.
    pub(crate) fn is_migrating(&self) -> bool {
        self.sources.options.tls_migration
    }

    /// Tracks a connection, so that it is closed when its certificate expires or is revoked.
    pub(crate) fn track_connection(
        &self,
        connection: CertifiedConnection,
    ) -> Result<(), tokio_rustls::rustls::Error> {
        self.connections.add(connection)
    }

    /// Logs a rejected or closed connection, with rate limiting.
    pub(crate) fn log_rejection(&self, from: SocketAddr, reason: &str) {
        let mut rejections = self.rejections.lock();
        let suppressed = match rejections.admit(from.ip(), reason, Instant::now()) {
            None => return,
            Some(0) => String::new(),
            Some(count) => format!(" ({count} earlier rejections were not logged)"),
        };
        warn!(parent: &self.span, "closed the TLS connection from {from}: {reason}{suppressed}");
    }

    /// Starts a task that reloads changed certificate files, until this value is dropped. Before
    /// that, it logs if the node's certificate was generated, or if other nodes would reject it.
    pub fn watch_files(self: &Arc<Self>) {
        if self.sources.needs_built_in_ca() {
            let ca = self.sources.ca_dir.join(authority::CERTIFICATE);
            info!("using a generated certificate signed by {}", ca.display());
        }
        if let Some(err) = self.current().own_cert_error() {
            warn!("{err}");
        }
        tokio::spawn(reload_periodically(Arc::downgrade(self)).in_current_span());
    }

    /// Reloads the files if they have changed. Returns whether they had.
    fn reload(&self) -> Result<bool, TlsError> {
        let old = self.current();
        if old.files.are_unchanged() {
            return Ok(false);
        }
        let new = Arc::new(Configs::read(&self.sources)?);
        new.check_renewal(&old)?;
        *self.current.lock() = new;
        Ok(true)
    }

    fn close_invalid_connections(&self) {
        for (from, err) in self.connections.check(&self.current()) {
            self.log_rejection(from, &explain(&err));
        }
    }
}

impl Sources {
    fn needs_built_in_ca(&self) -> bool {
        self.options.needs_built_in_ca(self.node_host.is_some())
    }
}

/// The algorithms of all handshakes.
#[expect(
    deprecated,
    reason = "ring has no post-quantum key exchange; docs/operate/security.md says so"
)]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

/// Periodically reloads certificates, revalidates connections, and logs errors and expiry warnings.
async fn reload_periodically(tls: Weak<Tls>) {
    let mut logged_error = None;
    let mut logged_warnings = Vec::new();
    while let Some(tls) = tls.upgrade() {
        let check = move || {
            let reloaded = tls.reload();
            let error = reloaded.as_ref().err().map(TlsError::to_string);
            *tls.reload_error.lock() = error;
            tls.close_invalid_connections();
            (reloaded, tls.expiring())
        };
        let Ok((reloaded, expiring)) = spawn_blocking(check).await else {
            tokio::time::sleep(RELOAD_INTERVAL).await;
            continue;
        };
        match &reloaded {
            Ok(true) => info!("reloaded certificates"),
            Err(err) if logged_error.as_ref() != Some(err) => {
                warn!("keeping the previous certificates: {err}");
            }
            _ => {}
        }
        // Log each warning once. Its text includes the remaining days, so it is logged again every
        // day.
        for warning in expiring
            .iter()
            .filter(|warning| !logged_warnings.contains(*warning))
        {
            warn!("{warning}");
        }
        logged_error = reloaded.err();
        logged_warnings = expiring;
        tokio::time::sleep(RELOAD_INTERVAL).await;
    }
}
