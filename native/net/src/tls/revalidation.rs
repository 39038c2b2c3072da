//! Revalidates the certificates of open connections.
//!
//! A connection can last for months. So its certificate is checked again when it expires and when
//! the node's TLS files change, and the connection is closed if a handshake would now fail.

use super::Configs;
use super::expiry::{Validity, now};
use crate::hangup::Hangup;
use parking_lot::Mutex;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio_rustls::rustls::Error;
use tokio_rustls::rustls::pki_types::CertificateDer;

/// An open connection whose remote end presented a certificate.
pub struct CertifiedConnection {
    pub address: SocketAddr,
    /// A handle with which the connection can be closed.
    pub connection: Hangup,
    pub chain: Vec<CertificateDer<'static>>,
    pub is_node: bool,
    /// The configurations that last accepted the chain.
    pub configs: Arc<Configs>,
}

/// All open connections that presented a certificate. Each comes with the time, in Unix seconds, at
/// which the next certificate in its chain expires. The connection limit bounds their number.
#[derive(Default)]
pub struct CertifiedConnections(Mutex<Vec<(CertifiedConnection, i64)>>);

impl CertifiedConnections {
    /// Adds a connection after its handshake.
    ///
    /// # Errors
    /// The connection resumed a session whose certificate has since expired.
    pub fn add(&self, tracked: CertifiedConnection) -> Result<(), Error> {
        let now = now();
        // Resuming a TLS session skips the certificate check, so repeat it if anything in the chain
        // has expired.
        if tracked.expiry_times().any(|expiry| expiry < now) {
            tracked.configs.verify(&tracked.chain, tracked.is_node)?;
        }
        let expiry = tracked.next_expiry(now);
        self.0.lock().push((tracked, expiry));
        Ok(())
    }

    /// Closes the connections that `configs` now reject. Returns their addresses and errors.
    pub fn check(&self, configs: &Arc<Configs>) -> Vec<(SocketAddr, Error)> {
        let now = now();
        let mut closed = Vec::new();
        // Take the list, so that handshakes do not wait for the checks.
        let mut connections = std::mem::take(&mut *self.0.lock());
        connections.retain(|(tracked, _)| tracked.connection.is_open());
        connections.retain_mut(|(tracked, expiry)| {
            // Skip the check if nothing has expired and the files were not reloaded since the last
            // one.
            if now <= *expiry && Arc::ptr_eq(&tracked.configs, configs) {
                return true;
            }
            if let Err(err) = configs.verify(&tracked.chain, tracked.is_node) {
                tracked.connection.close();
                closed.push((tracked.address, err));
                return false;
            }
            tracked.configs = Arc::clone(configs);
            *expiry = tracked.next_expiry(now);
            true
        });
        self.0.lock().append(&mut connections);
        closed
    }
}

impl CertifiedConnection {
    fn expiry_times(&self) -> impl Iterator<Item = i64> {
        let validities = self.chain.iter().filter_map(Validity::of);
        validities.map(|validity| validity.end)
    }

    /// The next expiry after `now`. A valid chain may include an expired certificate that it does
    /// not need.
    fn next_expiry(&self, now: i64) -> i64 {
        let expiry_times = self.expiry_times().filter(|expiry| *expiry >= now);
        expiry_times.min().unwrap_or(i64::MAX)
    }
}
