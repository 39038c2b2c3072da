//! The open connections whose other end has shown a certificate.
//!
//! A connection may last for months. So its certificate is checked again when the node's files
//! change and when it expires, and the connection ends if a handshake would now be refused.

use super::Configs;
use super::expiry::{Validity, now};
use crate::listener::Hangup;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio_rustls::rustls::Error;
use tokio_rustls::rustls::pki_types::CertificateDer;

/// One such connection.
pub struct Holder {
    pub address: SocketAddr,
    pub connection: Hangup,
    pub chain: Vec<CertificateDer<'static>>,
    pub is_node: bool,
    /// What has accepted the chain.
    pub configs: Arc<Configs>,
}

/// All of them, each with the time at which a part of its chain expires next. The limit of
/// connections bounds them.
#[derive(Default)]
pub struct Holders(Mutex<Vec<(Holder, i64)>>);

impl Holders {
    /// Adds a connection after its handshake.
    ///
    /// # Errors
    /// It has resumed the session of a certificate that has expired since.
    pub fn add(&self, holder: Holder) -> Result<(), Error> {
        let now = now();
        if holder.ends().any(|end| end < now) {
            holder.configs.verify(&holder.chain, holder.is_node)?;
        }
        let end = holder.next_end(now);
        self.lock().push((holder, end));
        Ok(())
    }

    /// Ends the connections that these configurations refuse now; returns them with the reasons.
    pub fn check(&self, configs: &Arc<Configs>) -> Vec<(SocketAddr, Error)> {
        let (now, mut ended) = (now(), Vec::new());
        // Handshakes do not wait for the checks.
        let mut all = std::mem::take(&mut *self.lock());
        all.retain(|(holder, _)| holder.connection.is_open());
        all.retain_mut(|(holder, end)| {
            if now <= *end && Arc::ptr_eq(&holder.configs, configs) {
                return true;
            }
            if let Err(why) = configs.verify(&holder.chain, holder.is_node) {
                holder.connection.end();
                ended.push((holder.address, why));
                return false;
            }
            (holder.configs, *end) = (Arc::clone(configs), holder.next_end(now));
            true
        });
        self.lock().append(&mut all);
        ended
    }

    fn lock(&self) -> MutexGuard<'_, Vec<(Holder, i64)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Holder {
    fn ends(&self) -> impl Iterator<Item = i64> {
        let validities = self.chain.iter().filter_map(Validity::of);
        validities.map(|validity| validity.end)
    }

    /// A chain that is valid may have an expired certificate that it does not need.
    fn next_end(&self, now: i64) -> i64 {
        let ends = self.ends().filter(|end| *end >= now);
        ends.min().unwrap_or(i64::MAX)
    }
}
