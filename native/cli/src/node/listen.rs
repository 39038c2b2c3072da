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
            Some(Ok(_)) => Ok(Listen { address: full, tls }),
            _ => Err(anyhow!("it has no valid port; {SYNTAX_HINT}")),
        }
    }
}

impl From<SocketAddr> for Listen {
    fn from(address: SocketAddr) -> Listen {
        Listen {
            address: address.to_string(),
            tls: false,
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
    /// Resolves the listen address. If a name has several addresses, picks the first local one,
    /// preferring IPv4 because most clients try it first.
    ///
    /// # Errors
    /// The name does not resolve.
    pub fn resolve(&self, flag: &str) -> anyhow::Result<ListenUrl> {
        let invalid = |message: &dyn Display| anyhow!("{flag} {self}: {message}; {SYNTAX_HINT}");
        let found = self.address.to_socket_addrs();
        let mut addresses: Vec<SocketAddr> = found.map_err(|message| invalid(&message))?.collect();
        addresses.sort_by_key(SocketAddr::is_ipv6);
        let is_local = |address: &&SocketAddr| TcpListener::bind((address.ip(), 0)).is_ok();
        let first = addresses.iter().find(is_local).or(addresses.first());
        let address = *first.ok_or_else(|| invalid(&"it has no address"))?;
        Ok(ListenUrl {
            address: supported(address, || TcpListener::bind((address.ip(), 0)).map(drop)),
            tls: self.tls,
        })
    }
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
