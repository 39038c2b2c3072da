//! Looks up the SRV records of `--join srv://NAME`, for which the system's resolver has no portable call.

use super::{SeedError, any_port};
use hickory_proto::op::{Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::{Name, RData, RecordType};
use raftwerk_disk::identity::generate_id;
use raftwerk_net::dns::{UDP_BYTES, read_frame, write_frame};
use raftwerk_wire::peer_url::PeerUrl;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;

pub(crate) const SCHEME: &str = "srv://";

/// The timeout for each name server.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);

/// The maximum number of name servers to try, as in the system resolver.
const MAX_SERVERS: usize = 3;

/// The maximum number of targets per name, and of addresses per target.
const MAX_TARGETS: usize = 64;

const DNS_PORT: u16 = 53;

/// A target host, with any addresses from the response's additional section.
type Target = (PeerUrl, Vec<IpAddr>);

/// `NAME` or `NAME@SERVER`.
pub struct SrvName {
    name: Name,
    server: Option<SocketAddr>,
}

impl SrvName {
    /// Parses the text after `srv://`. A name without a service label gets etcd's peer service.
    pub fn parse(text: &str, tls: bool) -> Result<SrvName, SeedError> {
        let invalid = || SeedError::InvalidSrvName(text.to_string());
        let (name, server) = match text.split_once('@') {
            Some((name, server)) => (name, Some(server_address(server).ok_or_else(invalid)?)),
            None => (text, None),
        };
        let service = match tls {
            _ if name.starts_with('_') => "",
            true => "_etcd-server-ssl._tcp.",
            false => "_etcd-server._tcp.",
        };
        let name = Name::from_ascii(format!("{service}{}.", name.trim_end_matches('.')));
        Ok(SrvName {
            name: name.map_err(|_| invalid())?,
            server,
        })
    }
}

fn server_address(text: &str) -> Option<SocketAddr> {
    let without_port = || Some(SocketAddr::new(text.parse().ok()?, DNS_PORT));
    text.parse().ok().or_else(without_port)
}

fn system_servers() -> Vec<SocketAddr> {
    let text = std::fs::read_to_string("/etc/resolv.conf").unwrap_or_default();
    let lines = text
        .lines()
        .filter_map(|line| line.strip_prefix("nameserver"));
    let servers = lines.filter_map(|rest| server_address(rest.split_whitespace().next()?));
    servers.take(MAX_SERVERS).collect()
}

/// Returns all targets regardless of priority, because a new node must see every other node.
pub async fn targets(text: &str, tls: bool) -> Result<Vec<Target>, SeedError> {
    let SrvName { name, server } = SrvName::parse(text, tls)?;
    // The DNS query ID must be random. `generate_id` always sets the lowest bit, so shift that out.
    let mut query = Message::new(
        (generate_id()? >> 1) as u16,
        MessageType::Query,
        OpCode::Query,
    );
    query.metadata.recursion_desired = true;
    query.add_query(Query::query(name.clone(), RecordType::SRV));
    let mut reason = "/etc/resolv.conf lists no name server".to_string();
    for server in server.map_or_else(system_servers, |server| vec![server]) {
        reason = match timeout(QUERY_TIMEOUT, exchange(server, &query)).await {
            Ok(Ok(response)) if response.response_code == ResponseCode::NoError => {
                let targets = read_targets(&response, tls);
                if !targets.is_empty() {
                    return Ok(targets);
                }
                format!("{server} returned no records")
            }
            Ok(Ok(response)) => format!("{server} answers: {}", response.response_code),
            Ok(Err(error)) => format!("{server}: {error}"),
            Err(_) => format!("{server} does not respond"),
        };
    }
    Err(SeedError::NoSrvRecord {
        name: name.to_string(),
        reason,
    })
}

/// Sends a query over UDP, and retries over TCP if the response is truncated.
async fn exchange(server: SocketAddr, query: &Message) -> io::Result<Message> {
    let bytes = query.to_vec().map_err(io::Error::other)?;
    let parse_response = |bytes: &[u8]| {
        let response = Message::from_vec(bytes).map_err(io::Error::other)?;
        if response.id != query.id || response.queries != query.queries {
            return Err(io::Error::other("the response does not match the query"));
        }
        Ok(response)
    };
    let socket = UdpSocket::bind(any_port(server)).await?;
    let mut buffer = vec![0; UDP_BYTES.into()];
    socket.connect(server).await?;
    socket.send(&bytes).await?;
    let length = socket.recv(&mut buffer).await?;
    // Some servers truncate in the middle of a record, so an unparsable response is retried too.
    if let Some(response) = parse_response(&buffer[..length])
        .ok()
        .filter(|response| !response.truncation)
    {
        return Ok(response);
    }
    let mut stream = TcpStream::connect(server).await?;
    write_frame(&mut stream, &bytes).await?;
    parse_response(&read_frame(&mut stream).await?)
}

fn read_targets(response: &Message, tls: bool) -> Vec<Target> {
    let targets = response.answers.iter().filter_map(|record| {
        let RData::SRV(srv) = &record.data else {
            return None;
        };
        let host = srv.target.to_ascii();
        let url = PeerUrl::parse(&format!(
            "http://{}:{}",
            host.trim_end_matches('.'),
            srv.port
        ))
        .ok()?;
        let addresses = response
            .additionals
            .iter()
            .filter(|extra| extra.name == srv.target);
        let addresses = addresses.filter_map(|extra| extra.data.ip_addr());
        Some((
            PeerUrl { tls, ..url },
            addresses.take(MAX_TARGETS).collect(),
        ))
    });
    targets.take(MAX_TARGETS).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bare_domain_gets_etcd_service() {
        let name = |text, tls| SrvName::parse(text, tls).unwrap().name.to_ascii();
        assert_eq!(name("a.test", false), "_etcd-server._tcp.a.test.");
        assert_eq!(name("a.test.@::1", true), "_etcd-server-ssl._tcp.a.test.");
        assert_eq!(name("_x._tcp.a.test@127.0.0.1:5", true), "_x._tcp.a.test.");
        for invalid in ["", "a..test", "a.test:80", "a.test@name"] {
            assert!(SrvName::parse(invalid, false).is_err(), "{invalid}");
        }
    }
}
