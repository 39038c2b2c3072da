//! `--listen` and `--etcd-listen`: a URL, an address, a name or only a port.

use anyhow::{anyhow, bail};
use raftwerk_server::options::ListenUrl;
use std::fmt::{self, Display, Formatter};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, ToSocketAddrs};
use std::str::FromStr;

const SYNTAX_HINT: &str = "expected the form 127.0.0.1:7001, localhost:7001 or :7001";

/// The value of `--listen`. Its host name is resolved later, since that may take long.
#[derive(Clone, Debug)]
pub struct Listen {
    address: String,
    tls: bool,
    /// The result of an earlier lookup. A network that is just coming up may fail a second one.
    resolved: Option<SocketAddr>,
}

impl FromStr for Listen {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Listen> {
        let text = text.trim().trim_end_matches('/');
        let (tls, text) = match text.split_once("://") {
            None => (false, text),
            Some(("http", rest)) => (false, rest),
            Some(("https", rest)) => (true, rest),
            Some(_) => bail!("the scheme must be http:// or https://"),
        };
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
                resolved: None,
            }),
            _ => Err(anyhow!("it has no valid port; {SYNTAX_HINT}")),
        }
    }
}

impl From<SocketAddr> for Listen {
    fn from(address: SocketAddr) -> Listen {
        Listen {
            address: address.to_string(),
            tls: false,
            resolved: None,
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
    /// Resolves the listen address.
    ///
    /// # Errors
    /// The name does not resolve.
    pub fn resolve(&self, flag: &str) -> anyhow::Result<ListenUrl> {
        let address = self.resolved.map_or_else(|| self.look_up(), Ok);
        Ok(ListenUrl {
            address: address.map_err(|err| anyhow!("{flag} {self}: {err}; {SYNTAX_HINT}"))?,
            tls: self.tls,
        })
    }

    /// Resolves the address, if this host has it. Other errors, such as a port that is in use, do not
    /// pass when the network comes up, and are left for the node to report.
    pub fn into_available(mut self) -> anyhow::Result<Listen> {
        let address = self.look_up()?;
        if try_bind(address).is_err_and(|err| err.kind() == io::ErrorKind::AddrNotAvailable) {
            bail!("this host does not have the address {}", address.ip());
        }
        self.resolved = Some(address);
        Ok(self)
    }

    /// If a name has several addresses, picks the first local one, preferring IPv4 because most
    /// clients try it first.
    fn look_up(&self) -> io::Result<SocketAddr> {
        let mut addresses = Vec::from_iter(self.address.to_socket_addrs()?);
        addresses.sort_by_key(SocketAddr::is_ipv6);
        let is_local = |address: &&SocketAddr| try_bind(**address).is_ok();
        let first = addresses.iter().find(is_local).or(addresses.first());
        let address = *first.ok_or_else(|| io::Error::other("it has no address"))?;
        Ok(supported(address, || try_bind(address)))
    }

    /// The warning for a host name that has resolved to loopback. Debian maps a host's own name
    /// there, although whoever gives that name expects other hosts to connect.
    pub fn loopback_warning(&self, flag: &str, resolved: SocketAddr) -> Option<String> {
        let (host, port) = self.address.rsplit_once(':')?;
        let name = host.to_ascii_lowercase();
        // This includes `node1.localhost`, `localhost.localdomain` and `ip6-loopback`.
        let means_loopback = name.contains("localhost") || name.contains("loopback");
        let is_address = self.address.parse::<SocketAddr>().is_ok();
        if is_address || means_loopback || !resolved.ip().is_loopback() {
            return None;
        }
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
    let is_unsupported = |err: io::Error| err.raw_os_error() == Some(libc::EAFNOSUPPORT);
    if address.ip().is_unspecified() && try_bind().is_err_and(is_unsupported) {
        (Ipv4Addr::UNSPECIFIED, address.port()).into()
    } else {
        address
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listen(text: &str) -> anyhow::Result<SocketAddr> {
        Ok(text.parse::<Listen>()?.resolve("--listen")?.address)
    }

    #[test]
    fn only_the_wildcard_falls_back_to_ipv4_and_only_without_ipv6() {
        for (text, error, expected) in [
            ("[::]:5", libc::EAFNOSUPPORT, "0.0.0.0:5"),
            ("[::]:5", libc::EMFILE, "[::]:5"),
            ("[::1]:5", libc::EAFNOSUPPORT, "[::1]:5"),
        ] {
            let bind = || Err(io::Error::from_raw_os_error(error));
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
            let message = listen(bad).unwrap_err().to_string();
            assert!(message.contains("localhost:7001"), "{bad}: {message}");
        }
    }
}
