//! Looks up the SRV records of `--join srv://NAME`, for which the system's resolver has no portable call.

use super::any_port;
use hickory_proto::op::{Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::{Name, RData, RecordType};
use raftwerk_disk::identity::new_id;
use raftwerk_net::dns::{UDP_BYTES, read_frame, write_frame};
use raftwerk_wire::peer_url::PeerUrl;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;

pub(crate) const SCHEME: &str = "srv://";

/// Time limit for one name server.
const PATIENCE: Duration = Duration::from_secs(2);

/// Name servers that are asked in turn, as by the system.
const SERVERS: usize = 3;

/// Targets of one name that are used.
const TARGETS: usize = 64;

const DNS_PORT: u16 = 53;

/// A host with the addresses that came in the same answer.
type Target = (PeerUrl, Vec<IpAddr>);

/// `NAME` or `NAME@SERVER`.
pub struct SrvName {
    name: Name,
    server: Option<SocketAddr>,
}

impl SrvName {
    /// A name without a service in front gets that of etcd's members.
    pub fn parse(text: &str, tls: bool) -> Result<SrvName, String> {
        let wrong = || {
            format!(
                "\"{SCHEME}{text}\" must look like srv://example.com, or with a name server like \
                 srv://example.com@10.0.0.2:53"
            )
        };
        let (name, server) = match text.split_once('@') {
            Some((name, server)) => (name, Some(server_address(server).ok_or_else(wrong)?)),
            None => (text, None),
        };
        let service = match tls {
            _ if name.starts_with('_') => "",
            true => "_etcd-server-ssl._tcp.",
            false => "_etcd-server._tcp.",
        };
        let name = Name::from_ascii(format!("{service}{}.", name.trim_end_matches('.')));
        Ok(SrvName {
            name: name.map_err(|_| wrong())?,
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
    servers.take(SERVERS).collect()
}

/// All targets, whatever their priority: a new node has to see every other one.
pub async fn targets(text: &str, tls: bool) -> Result<Vec<Target>, String> {
    let SrvName { name, server } = SrvName::parse(text, tls)?;
    let mut question = Message::new((new_id()? >> 1) as u16, MessageType::Query, OpCode::Query);
    question.metadata.recursion_desired = true;
    question.add_query(Query::query(name.clone(), RecordType::SRV));
    let mut why = "/etc/resolv.conf lists no name server".to_string();
    for server in server.map_or_else(system_servers, |server| vec![server]) {
        why = match timeout(PATIENCE, exchange(server, &question)).await {
            Ok(Ok(answer)) if answer.response_code == ResponseCode::NoError => {
                let targets = read_targets(&answer, tls);
                if !targets.is_empty() {
                    return Ok(targets);
                }
                format!("{server} returned no records")
            }
            Ok(Ok(answer)) => format!("{server} answers: {}", answer.response_code),
            Ok(Err(error)) => format!("{server}: {error}"),
            Err(_) => format!("{server} does not respond"),
        };
    }
    Err(format!("found no SRV record for {name} ({why})"))
}

async fn exchange(server: SocketAddr, question: &Message) -> io::Result<Message> {
    let bytes = question.to_vec().map_err(io::Error::other)?;
    let read = |bytes: &[u8]| {
        let answer = Message::from_vec(bytes).map_err(io::Error::other)?;
        if answer.id != question.id || answer.queries != question.queries {
            return Err(io::Error::other("the response does not match the query"));
        }
        Ok(answer)
    };
    let (socket, mut buffer) = (
        UdpSocket::bind(any_port(server)).await?,
        vec![0; UDP_BYTES.into()],
    );
    socket.connect(server).await?;
    socket.send(&bytes).await?;
    let length = socket.recv(&mut buffer).await?;
    // Some servers cut a long answer in the middle of a record.
    if let Some(answer) = read(&buffer[..length])
        .ok()
        .filter(|answer| !answer.truncation)
    {
        return Ok(answer);
    }
    let mut stream = TcpStream::connect(server).await?;
    write_frame(&mut stream, &bytes).await?;
    read(&read_frame(&mut stream).await?)
}

fn read_targets(answer: &Message, tls: bool) -> Vec<Target> {
    let targets = answer.answers.iter().filter_map(|record| {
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
        let known = answer
            .additionals
            .iter()
            .filter(|extra| extra.name == srv.target);
        let known = known.filter_map(|extra| extra.data.ip_addr());
        Some((PeerUrl { tls, ..url }, known.take(TARGETS).collect()))
    });
    targets.take(TARGETS).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_domain_gets_the_service_of_etcd() {
        let name = |text, tls| SrvName::parse(text, tls).unwrap().name.to_ascii();
        assert_eq!(name("a.test", false), "_etcd-server._tcp.a.test.");
        assert_eq!(name("a.test.@::1", true), "_etcd-server-ssl._tcp.a.test.");
        assert_eq!(name("_x._tcp.a.test@127.0.0.1:5", true), "_x._tcp.a.test.");
        for bad in ["", "a..test", "a.test:80", "a.test@name"] {
            assert!(SrvName::parse(bad, false).is_err(), "{bad}");
        }
    }
}
