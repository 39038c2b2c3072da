//! The two rolling restarts that enable TLS on a running cluster.
//!
//! URLs keep their scheme here, and a host's [`Tls`] stands for it. A connection with TLS has no exchange
//! of keys, so each member passes through a time with both kinds of proof.

use super::Site;
use super::server::Server;
use crate::runner::CheckError;
use raftwerk_core::Span;

/// What a host accepts at its address.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Tls {
    #[default]
    Off,
    /// `--tls-migration`: both protocols.
    Migrating,
    /// `--listen https://`.
    Only,
}

impl Server {
    /// Whether a connection to `acceptor` has TLS, or `None` if the two share no protocol.
    pub fn uses_tls_with(&self, acceptor: &Server) -> Option<bool> {
        // Only the acceptor's own handshake tells a migrating node the new scheme.
        let knows_scheme = self.links.is_accepted(acceptor.hello.node);
        match (self.tls, acceptor.tls) {
            (Tls::Off | Tls::Migrating, Tls::Off | Tls::Migrating) => Some(false),
            (Tls::Only, Tls::Migrating | Tls::Only) => Some(true),
            (Tls::Migrating, Tls::Only) if knows_scheme => Some(true),
            _ => None,
        }
    }
}

impl Site {
    /// Meanwhile, other members pause or restart, and the operator may enable authentication.
    pub(super) fn migrate_to_tls(&mut self) -> Result<(), CheckError> {
        // A former copy may be a member, and the operator would have to migrate it too.
        if self.extras().any(|host| self.hosts[host].is_responsive()) {
            return Ok(());
        }
        for tls in [Tls::Migrating, Tls::Only] {
            for host in 0..self.size {
                self.wait_until_steady()?;
                self.log(&format!("host {host} restarts with TLS {tls:?}"));
                self.hosts[host].stop();
                self.hosts[host].tls = tls;
                let other = self.rng.below(self.size as u64) as usize;
                match self.rng.below(4) {
                    0 => self.hosts[other].stop(),
                    1 if other != host => self.hosts[other].paused_at = Some(self.now),
                    2 if self.may_enable_authentication() => self.enable_authentication(),
                    _ => {}
                }
                // The manual forbids changes of members meanwhile, so this is too short for a removal.
                let downtime = self.rng.between(50, 1_000);
                self.run_for(Span::millis(downtime))?;
                self.start_all();
            }
        }
        self.wait_until_steady()?;
        let is_protected = self.leader().is_some_and(Server::is_protected);
        self.counters
            .add("site.protected_tls_migrations", is_protected.into());
        Ok(())
    }
}
