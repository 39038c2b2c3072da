//! The value of a listen flag: a URL, an address, a name or only a port.

use super::ListenUrl;
use raftwerk_net::client::connect::ConnectError;
use rustix::io::Errno;
use std::fmt::{self, Display, Formatter};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, ToSocketAddrs};
use std::str::FromStr;

const SYNTAX_HINT: &str = "expected the form 127.0.0.1:7001, localhost:7001 or :7001";

/// The value of `--listen`. Its host name is resolved later, since that may take long.
#[derive(Clone, Debug)]
pub struct Listen {
    address: String,
    tls: bool,
    /// The result of an earlier lookup. A network that is just coming up may fail a second one.
    resolved: Vec<SocketAddr>,
}

impl FromStr for Listen {
    type Err = String;

    fn from_str(text: &str) -> Result<Listen, String> {
        let text = text.trim().trim_end_matches('/');
        let (tls, text) = match text.split_once("://") {
            None => (false, text),
            Some(("http", rest)) => (false, rest),
            Some(("https", rest)) => (true, rest),
            Some(_) => return Err("the scheme must be http:// or https://".to_string()),
        };
        // Otherwise a password would be looked up, and quoted, as part of the host name.
        if text.contains('@') {
            return Err(format!("it has a user name or a password; {SYNTAX_HINT}"));
        }
        // Default to loopback, so that exposing a node to the network is always explicit.
        let full = match text.strip_prefix(':') {
            Some(port) => format!("127.0.0.1:{port}"),
            None => text.to_string(),
        };
        let port = full.rsplit_once(':').map(|(_, port)| port.parse::<u16>());
        match port {
            Some(Ok(_)) => Ok(Listen {
                address: full,
                tls,
                resolved: Vec::new(),
            }),
            _ => Err(format!("it has no valid port; {SYNTAX_HINT}")),
        }
    }
}

impl From<SocketAddr> for Listen {
    fn from(address: SocketAddr) -> Listen {
        Listen {
            address: address.to_string(),
            tls: false,
            resolved: Vec::new(),
        }
    }
}

impl Display for Listen {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let scheme = if self.tls { "https://" } else { "" };
        write!(f, "{scheme}{}", self.address)
    }
}

impl Listen {
    /// Looks up the addresses, unless that has been done.
    ///
    /// # Errors
    /// The name does not resolve.
    pub fn resolve(mut self, flag: &str) -> Result<Listen, String> {
        if self.resolved.is_empty() {
            let found = self.look_up();
            self.resolved = found.map_err(|err| format!("{flag} {self}: {err}"))?;
        }
        Ok(self)
    }

    /// Looks up the addresses again, and keeps those that this host has. Other errors, such as a port
    /// that is in use, do not pass when the network comes up, and are left for the node to report.
    pub(crate) fn find_local(mut self) -> Result<Listen, String> {
        self.resolved = self.look_up().map_err(|err| err.to_string())?;
        let preferred = self.resolved[0].ip();
        self.resolved.retain(|address| {
            !try_bind(*address).is_err_and(|err| err.kind() == io::ErrorKind::AddrNotAvailable)
        });
        if self.resolved.is_empty() {
            return Err(format!("this host does not have the address {preferred}"));
        }
        Ok(self)
    }

    /// The result of the last lookup, best first.
    pub(crate) fn addresses(&self) -> &[SocketAddr] {
        &self.resolved
    }

    /// Where to listen. A name that has not resolved may lead to any address of this host.
    #[must_use]
    pub fn url(&self) -> ListenUrl {
        let known = self.resolved.first().copied();
        let port = self
            .address
            .rsplit_once(':')
            .and_then(|(_, port)| port.parse().ok());
        let any = SocketAddr::from((Ipv4Addr::UNSPECIFIED, port.expect("the port was parsed")));
        ListenUrl {
            address: known.or(self.address.parse().ok()).unwrap_or(any),
            tls: self.tls,
        }
    }

    /// `host:port`.
    pub(crate) fn authority(&self) -> &str {
        &self.address
    }

    /// The host name, if other addresses may appear for it.
    pub(crate) fn changeable_name(&self) -> Option<&str> {
        let (host, _) = self.address.rsplit_once(':')?;
        let name = host.to_ascii_lowercase();
        // This includes `node1.localhost`, `localhost.localdomain` and `ip6-loopback`.
        let means_loopback = name.contains("localhost") || name.contains("loopback");
        (!self.is_address() && !means_loopback).then_some(host)
    }

    fn is_address(&self) -> bool {
        self.address.parse::<SocketAddr>().is_ok()
    }

    /// Returns at least one address. Local ones come first, and among those IPv4, because most clients
    /// try it first.
    fn look_up(&self) -> io::Result<Vec<SocketAddr>> {
        let found = self.address.to_socket_addrs().map_err(|err| {
            let (host, _) = self.address.rsplit_once(':').expect("the port was parsed");
            io::Error::other(ConnectError::Lookup(host.to_string(), err.into()))
        })?;
        let found = self.usable(found.collect());
        let found = found
            .into_iter()
            .map(|address| supported(address, || try_bind(address)));
        let mut addresses = Vec::from_iter(found);
        addresses.sort_by_cached_key(|address| (try_bind(*address).is_err(), address.is_ipv6()));
        if addresses.is_empty() {
            return Err(io::Error::other(
                "it has no address other than link-local ones",
            ));
        }
        Ok(addresses)
    }

    /// Drops a name's link-local addresses, which a host gives itself until it has a network.
    fn usable(&self, mut found: Vec<SocketAddr>) -> Vec<SocketAddr> {
        if !self.is_address() {
            found.retain(|address| match address.ip() {
                IpAddr::V4(ip) => !ip.is_link_local(),
                IpAddr::V6(ip) => !ip.is_unicast_link_local(),
            });
        }
        found
    }

    /// The warning for a host name that has resolved to loopback. Debian maps a host's own name
    /// there, although whoever gives that name expects other hosts to connect.
    pub(crate) fn loopback_warning(&self, flag: &str, resolved: SocketAddr) -> Option<String> {
        let host = self
            .changeable_name()
            .filter(|_| resolved.ip().is_loopback())?;
        let port = resolved.port();
        let scheme = if self.tls { "https://" } else { "" };
        let advertise = match flag {
            "--listen" => format!(" --advertise {self}"),
            _ => String::new(),
        };
        Some(format!(
            "{host} resolves to the loopback address {}, so other hosts cannot connect to {flag} \
             {self}. To let them, use {flag} {scheme}0.0.0.0:{port}{advertise}",
            resolved.ip()
        ))
    }
}

/// Binds any port of the address.
fn try_bind(mut address: SocketAddr) -> io::Result<()> {
    address.set_port(0);
    TcpListener::bind(address).map(drop)
}

/// `[::]` means all addresses. On a host that was booted without IPv6, those are `0.0.0.0`.
fn supported(address: SocketAddr, try_bind: impl FnOnce() -> io::Result<()>) -> SocketAddr {
    let is_unsupported = |err: io::Error| Errno::from_io_error(&err) == Some(Errno::AFNOSUPPORT);
    if address.ip().is_unspecified() && try_bind().is_err_and(is_unsupported) {
        (Ipv4Addr::UNSPECIFIED, address.port()).into()
    } else {
        address
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listen(text: &str) -> Result<SocketAddr, String> {
        Ok(text.parse::<Listen>()?.resolve("--listen")?.url().address)
    }

    #[test]
    fn only_the_wildcard_falls_back_to_ipv4_and_only_without_ipv6() {
        for (text, error, expected) in [
            ("[::]:5", Errno::AFNOSUPPORT, "0.0.0.0:5"),
            ("[::]:5", Errno::MFILE, "[::]:5"),
            ("[::1]:5", Errno::AFNOSUPPORT, "[::1]:5"),
        ] {
            let bind = || Err(io::Error::from(error));
            assert_eq!(supported(text.parse().unwrap(), bind).to_string(), expected);
        }
    }

    #[test]
    fn only_a_name_that_hides_loopback_gets_a_warning() {
        let warning = |text: &str, resolved: &str| {
            let listen: Listen = text.parse().unwrap();
            listen.loopback_warning("--listen", resolved.parse().unwrap())
        };
        let remedy = "--listen https://0.0.0.0:5 --advertise https://pi1:5";
        assert!(
            warning("https://pi1:5", "127.0.1.1:5")
                .unwrap()
                .ends_with(remedy)
        );
        assert_eq!(warning("pi1:5", "10.0.0.1:5"), None);
        for text in [
            ":5",
            "[::1]:5",
            "LocalHost:5",
            "node1.localhost:5",
            "ip6-loopback:5",
        ] {
            assert_eq!(warning(text, "127.0.0.1:5"), None, "{text}");
        }
    }

    /// A host's own name resolves to such addresses until it has a real one.
    #[test]
    fn link_local_address_counts_only_if_it_is_given_as_such() {
        for address in ["169.254.0.9:5", "[fe80::9]:5"] {
            let found = vec![address.parse().unwrap()];
            let usable = |text: &str| text.parse::<Listen>().unwrap().usable(found.clone());
            assert_eq!(usable("pi1:5"), []);
            assert_eq!(usable(address), found);
        }
    }

    /// A connection's error explains a `.local` name. The null byte fails without a DNS query.
    #[test]
    fn failed_lookup_is_reported_like_that_of_a_connection() {
        let message = listen("pi\0.local:5").unwrap_err();
        assert!(message.contains("cannot resolve pi\0.local: "), "{message}");
    }

    #[test]
    fn accepts_a_host_name_or_bare_port() {
        for text in ["127.0.0.1:7001", ":7001", "localhost:7001"] {
            let address = listen(text).unwrap();
            assert!(
                address.ip().is_loopback() && address.port() == 7001,
                "{text}"
            );
        }
        assert_eq!(listen("[::1]:5").unwrap().to_string(), "[::1]:5");
        assert!(listen("0.0.0.0:5").unwrap().ip().is_unspecified());
        for bad in ["", "7001", "localhost", "localhost:x", "127.0.0.1:70000"] {
            let message = listen(bad).unwrap_err();
            assert!(message.contains("localhost:7001"), "{bad}: {message}");
        }
    }
}
