//! Host names. As in a container runtime, a name may get another IP address whenever its host starts,
//! and each process reuses a lookup for as long as the server does.

use super::Site;
use super::host::Process;
use raftwerk_core::{Span, Time};
use raftwerk_wire::peer_url::LOOKUP_REUSE;
use std::collections::BTreeMap;

/// How a site's URLs are written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Naming {
    Addresses,
    Names,
}

impl Naming {
    pub fn url(self, port: usize) -> String {
        match self {
            Naming::Addresses => format!("http://127.0.0.1:{}", 7_000 + port),
            Naming::Names => format!("http://node{port}:7000"),
        }
    }

    /// How long a host may miss another that has just started.
    pub fn lookup_time(self) -> Span {
        match self {
            Naming::Addresses => Span(0),
            Naming::Names => Span(LOOKUP_REUSE.as_micros() as u64),
        }
    }
}

/// A process's cache: each URL's IP address, and when it expires.
pub type Lookups = BTreeMap<String, (u64, Time)>;

impl Site {
    /// May give the name in `url` a new IP address.
    pub(super) fn renew_ip(&mut self, url: &str) {
        if self.naming == Naming::Names && self.rng.below(2) == 0 {
            *self.ips.entry(url.to_string()).or_default() += 1;
        }
    }

    /// The host that accepts a connection from host `from` to `url`. It may be paused.
    pub(super) fn connect(&mut self, from: usize, url: &str) -> Option<usize> {
        if self.naming == Naming::Names {
            let ip = self.ips.get(url).copied().unwrap_or_default();
            let lookups = &mut self.hosts[from].lookups;
            match lookups.get(url) {
                Some(&(cached, expiry)) if self.now < expiry && cached != ip => {
                    self.counters.add("site.stale_lookups", 1);
                    return None;
                }
                Some(&(_, expiry)) if self.now < expiry => {}
                _ => {
                    _ = lookups.insert(url.to_string(), (ip, self.now + self.naming.lookup_time()))
                }
            }
        }
        let mut hosts = self.hosts.iter();
        hosts.position(|host| host.url == url && !matches!(host.process, Process::Down))
    }

    /// The host that responds to host `from` at `url`.
    pub(super) fn host_at(&mut self, from: usize, url: &str) -> Option<usize> {
        let host = self.connect(from, url)?;
        self.hosts[host].is_responsive().then_some(host)
    }
}
