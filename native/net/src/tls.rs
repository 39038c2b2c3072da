//! TLS: the certificates of a node, and who is at the other end of a connection.
//!
//! Clients and nodes share a port, but not their certificates. A node asks for the protocol
//! [`NODE_PROTOCOL`] in its handshake (ALPN); then both sides must show a certificate of the nodes'
//! authority. Everyone else gets the certificate for clients.
//!
//! `options` names the files, `files` reads them, `authority` makes certificates that are not given,
//! and `configs` hands them to rustls. `listener::policy` and `client::dial` shake hands.

mod authority;
mod configs;
mod files;
mod name;
mod options;
mod self_signed;

pub use configs::{Configs, client_config};
pub use name::common_name;
pub use options::{ClientTlsOptions, TlsOptions};

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;
use tokio::task::spawn_blocking;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tracing::{Instrument, info, warn};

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
    /// Nodes use TLS among themselves.
    pub nodes: bool,
}

/// The certificates of a running node.
#[derive(Debug)]
pub struct Tls {
    sources: Sources,
    current: Mutex<Arc<Configs>>,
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
        Ok(Arc::new(Tls { sources, current }))
    }

    /// What new connections use.
    #[must_use]
    pub fn current(&self) -> Arc<Configs> {
        Arc::clone(&self.current.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Follows changes of the files for as long as the certificates are in use.
    pub fn follow(self: &Arc<Self>) {
        if self.sources.need_authority() {
            let ca = self.sources.folder.join(authority::CERTIFICATE);
            info!("has made itself a certificate, signed by {}", ca.display());
        }
        tokio::spawn(follow(Arc::downgrade(self)).in_current_span());
    }

    /// Returns whether new certificates are in use.
    fn reload(&self) -> Result<bool, String> {
        if self.current().files.are_unchanged() {
            return Ok(false);
        }
        let new = Arc::new(Configs::read(&self.sources)?);
        *self.current.lock().unwrap_or_else(PoisonError::into_inner) = new;
        Ok(true)
    }
}

impl Sources {
    fn need_authority(&self) -> bool {
        self.given.need_authority(self.nodes)
    }
}

/// The algorithms of all handshakes.
#[expect(
    deprecated,
    reason = "ring has no post-quantum key exchange; docs/security.md says so"
)]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

async fn follow(tls: Weak<Tls>) {
    let mut logged = None;
    while let Some(tls) = tls.upgrade() {
        let Ok(reloaded) = spawn_blocking(move || tls.reload()).await else {
            return;
        };
        match &reloaded {
            Ok(true) => info!("uses the changed certificates for new connections"),
            Err(why) if logged.as_ref() != Some(why) => {
                warn!("keeps its old certificates: {why}");
            }
            _ => {}
        }
        logged = reloaded.err();
        tokio::time::sleep(RELOAD).await;
    }
}
