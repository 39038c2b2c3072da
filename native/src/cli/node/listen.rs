//! `--listen` and `--etcd-listen`: a URL, an address, a name or only a port.

use raftwerk_server::options::ListenUrl;
use std::fmt::{self, Display, Formatter};
use std::net::{SocketAddr, TcpListener, ToSocketAddrs};
use std::str::FromStr;

const FORM: &str = "expected the form 127.0.0.1:7001, localhost:7001 or :7001";

/// The value of `--listen`. Its host name is resolved later, since that may take long.
#[derive(Clone, Debug)]
pub struct Listen {
    address: String,
    tls: bool,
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
        // Without a host only this machine can connect: opening a node is a deliberate step.
        let full = match text.strip_prefix(':') {
            Some(port) => format!("127.0.0.1:{port}"),
            None => text.to_string(),
        };
        let port = full.rsplit_once(':').map(|(_, port)| port.parse::<u16>());
        match port {
            Some(Ok(_)) => Ok(Listen { address: full, tls }),
            _ => Err(format!("it has no valid port; {FORM}")),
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
    /// The address to listen on. If a name has several, it is the first one that belongs to this
    /// machine, IPv4 before IPv6, since most clients try that first.
    ///
    /// # Errors
    /// What is wrong, and what it must look like.
    pub fn resolve(&self, flag: &str) -> Result<ListenUrl, String> {
        let wrong = |why: &dyn Display| format!("{flag} {self}: {why}; {FORM}");
        let found = self.address.to_socket_addrs();
        let mut addresses: Vec<SocketAddr> = found.map_err(|why| wrong(&why))?.collect();
        addresses.sort_by_key(SocketAddr::is_ipv6);
        let own = |address: &&SocketAddr| TcpListener::bind((address.ip(), 0)).is_ok();
        let first = addresses.iter().find(own).or(addresses.first());
        let address = *first.ok_or_else(|| wrong(&"it has no address"))?;
        Ok(ListenUrl {
            address,
            tls: self.tls,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listen(text: &str) -> Result<SocketAddr, String> {
        Ok(text.parse::<Listen>()?.resolve("--listen")?.address)
    }

    #[test]
    fn a_name_or_a_port_is_enough() {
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
            let why = listen(bad).unwrap_err();
            assert!(why.contains("localhost:7001"), "{bad}: {why}");
        }
    }
}
