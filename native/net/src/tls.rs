//! TLS: the certificates of a node, and who is at the other end of a connection.
//!
//! Clients and nodes share a port, but not their certificates. A node asks for the protocol
//! [`NODE_PROTOCOL`] in its handshake (ALPN); then both sides must show a certificate of the nodes'
//! authority. Everyone else gets the certificate for clients.
//!
//! `options` names the files, `files` reads them, `authority` makes certificates that are not given,
//! and `configs` hands them to rustls. `listener::policy` and `client::dial` shake hands.
//! `expiry`, `holders` and `refusals` deal with certificates that end or are not accepted.

mod authority;
mod configs;
mod expiry;
mod files;
mod name;
mod options;
mod protocols;
mod rejections;
mod revalidation;
mod self_signed;

pub use configs::{Configs, client_config};
pub use name::common_name;
pub use options::{ClientTlsOptions, TlsOptions};
pub use protocols::Protocols;

pub(crate) use rejections::explain;
pub(crate) use revalidation::Holder;

use rejections::Refusals;
use revalidation::Holders;
use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::{Duration, Instant};
use tokio::task::spawn_blocking;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tracing::{Instrument, Span, info, warn};

/// The protocol that a node asks for. It is HTTP/1.1 under another name.
pub const NODE_PROTOCOL: &[u8] = b"raftwerk-node";

/// How often the files are compared with those in use.
const RELOAD: Duration = Duration::from_secs(1);

/// The other end of a connection. Each request has it in its extensions, as `Arc<Remote>`.
#[derive(Clone, Debug)]
pub struct Remote {
    /// Its address.
    pub address: SocketAddr,
    /// The port of this node to which it has connected.
    pub port: u16,
    /// The common name in the verified certificate of a client.
    pub common_name: Option<String>,
    /// It has shown the certificate of a node.
    pub is_node: bool,
    /// It may use the routes for nodes. On a node's port without TLS, anyone may.
    pub node_routes: bool,
}

/// Where the certificates of a node come from.
#[derive(Debug)]
pub struct Sources {
    /// The files that were given.
    pub given: TlsOptions,
    /// The folder of the authority that signs a certificate if none was given.
    pub folder: PathBuf,
    /// The names and addresses in such a certificate.
    pub hosts: Vec<String>,
    /// The host at which other nodes reach this one, if nodes use TLS among themselves.
    pub node_host: Option<String>,
}

/// The certificates of a running node.
pub struct Tls {
    sources: Sources,
    current: Mutex<Arc<Configs>>,
    /// Why the files on disk are not the ones in use.
    reload_error: Mutex<Option<String>>,
    holders: Holders,
    refusals: Mutex<Refusals>,
    /// The tasks of connections have none.
    span: Span,
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.sources.fmt(f)
    }
}

impl Tls {
    /// Reads the certificates, and makes the authority if it is needed and missing.
    ///
    /// # Errors
    /// Which file cannot be used, and why.
    pub fn load(sources: Sources) -> Result<Arc<Tls>, String> {
        if sources.need_authority() {
            authority::create(&sources.folder)?;
        }
        let current = Mutex::new(Arc::new(Configs::read(&sources)?));
        Ok(Arc::new(Tls {
            sources,
            current,
            reload_error: Mutex::default(),
            holders: Holders::default(),
            refusals: Mutex::default(),
            span: Span::current(),
        }))
    }

    /// What new connections use.
    #[must_use]
    pub fn current(&self) -> Arc<Configs> {
        Arc::clone(&self.current.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Seconds until the first of the files expires; 0: one has.
    #[must_use]
    pub fn seconds_left(&self) -> Option<u64> {
        let current = self.current();
        let ends = current.files.expiries.iter().map(|one| one.validity.end);
        Some((ends.min()? - expiry::now()).max(0).cast_unsigned())
    }

    /// A warning for each file that has to be renewed.
    #[must_use]
    pub fn expiring(&self) -> Vec<String> {
        let (current, now) = (self.current(), expiry::now());
        let expiries = current.files.expiries.iter();
        expiries.filter_map(|one| one.warning(now)).collect()
    }

    /// Why the node rejects the files that are on disk now, and keeps its previous certificates.
    #[must_use]
    pub fn reload_error(&self) -> Option<String> {
        let error = self.reload_error.lock();
        error.unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Whether the port for nodes refuses clients without a certificate.
    pub(crate) fn requires_peer_cert(&self) -> bool {
        self.sources.given.require_peer_cert
    }

    /// Notes a connection, to end it when its certificate is no longer accepted.
    pub(crate) fn hold(&self, holder: Holder) -> Result<(), String> {
        self.holders.add(holder).map_err(|why| explain(&why))
    }

    /// Logs that a connection was refused or ended, at a limited rate.
    pub(crate) fn log_refusal(&self, from: SocketAddr, why: &str) {
        let mut refusals = self.refusals.lock().unwrap_or_else(PoisonError::into_inner);
        let more = match refusals.count(from.ip(), why, Instant::now()) {
            None => return,
            Some(0) => String::new(),
            Some(count) => format!(" ({count} earlier rejections were not logged)"),
        };
        warn!(parent: &self.span, "closed the TLS connection from {from}: {why}{more}");
    }

    /// Follows changes of the files for as long as the certificates are in use.
    pub fn follow(self: &Arc<Self>) {
        if self.sources.need_authority() {
            let ca = self.sources.folder.join(authority::CERTIFICATE);
            info!("generated a certificate signed by {}", ca.display());
        }
        if let Some(flaw) = self.current().flaw() {
            warn!("{flaw}");
        }
        tokio::spawn(follow(Arc::downgrade(self)).in_current_span());
    }

    /// Returns whether new certificates are in use.
    fn reload(&self) -> Result<bool, String> {
        let old = self.current();
        if old.files.are_unchanged() {
            return Ok(false);
        }
        let new = Arc::new(Configs::read(&self.sources)?);
        new.check_renewal(&old)?;
        *self.current.lock().unwrap_or_else(PoisonError::into_inner) = new;
        Ok(true)
    }

    fn end_refused_connections(&self) {
        for (from, why) in self.holders.check(&self.current()) {
            self.log_refusal(from, &explain(&why));
        }
    }
}

impl Sources {
    fn need_authority(&self) -> bool {
        self.given.need_authority(self.node_host.is_some())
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

async fn follow(tls: Weak<Tls>) {
    let (mut logged, mut warned) = (None, Vec::new());
    while let Some(tls) = tls.upgrade() {
        let look = move || {
            let reloaded = tls.reload();
            let error = reloaded.clone().err();
            *tls.reload_error
                .lock()
                .unwrap_or_else(PoisonError::into_inner) = error;
            tls.end_refused_connections();
            (reloaded, tls.expiring())
        };
        let Ok((reloaded, expiring)) = spawn_blocking(look).await else {
            tokio::time::sleep(RELOAD).await;
            continue;
        };
        match &reloaded {
            Ok(true) => info!("reloaded certificates"),
            Err(why) if logged.as_ref() != Some(why) => {
                warn!("keeping the previous certificates: {why}");
            }
            _ => {}
        }
        // The words change each day, so a warning is repeated.
        for warning in expiring.iter().filter(|one| !warned.contains(*one)) {
            warn!("{warning}");
        }
        (logged, warned) = (reloaded.err(), expiring);
        tokio::time::sleep(RELOAD).await;
    }
}
