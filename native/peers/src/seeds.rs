//! Resolves the values of `--join` into *seeds*: one per address of a host name, or of each target
//! of an SRV record. Nothing is cached, because nodes come and go.

mod srv;

use futures_util::future::join_all;
use hyper::http::{HeaderMap, HeaderValue, Method, StatusCode};
use raftwerk_disk::identity::RandomError;
use raftwerk_net::client::connect::{ConnectError, addresses};
use raftwerk_net::client::{Client, ClientError, Limits, Response};
use raftwerk_wire::client::{Problem, Status};
use raftwerk_wire::peer_url::PeerUrl;
use srv::SrvName;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::time::Duration;

/// Marks a `GET /v1/cluster` that only looks for members or the leader, so that it causes no test of
/// an idle disk (RFC 7240).
pub const PREFER_NO_WAIT: (&str, &str) = ("prefer", "wait=0");

/// Adds [`PREFER_NO_WAIT`].
pub fn prefer_no_wait(headers: &mut HeaderMap) {
    let (name, value) = PREFER_NO_WAIT;
    headers.append(name, HeaderValue::from_static(value));
}

/// The DNS timeout. The system resolver tries its second name server after five seconds.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(7);

/// The timeout for a `GET` request.
const GET_TIMEOUT: Duration = Duration::from_secs(2);

/// Why a seed cannot be resolved or queried.
#[derive(Debug, thiserror::Error)]
pub enum SeedError {
    /// The value is not a peer URL.
    #[error("{0}")]
    InvalidUrl(String),
    /// The text after `srv://` is malformed.
    #[error(
        "\"srv://{0}\" must look like srv://example.com, or with a name server like \
     srv://example.com@10.0.0.2:53"
    )]
    InvalidSrvName(String),
    /// No name server returned a usable SRV record.
    #[error("found no SRV record for {name} ({reason})")]
    NoSrvRecord {
        /// The name that was queried.
        name: String,
        /// The result from the last name server.
        reason: String,
    },
    /// No DNS query ID could be generated.
    #[error(transparent)]
    Random(#[from] RandomError),
    /// A host name cannot be resolved.
    #[error(transparent)]
    Resolve(#[from] ConnectError),
    /// The request got no response.
    #[error(transparent)]
    Request(#[from] ClientError),
    /// The response has an error status.
    #[error("it returned {0}")]
    Status(StatusCode),
    /// A node has rejected the request, for example because its port requires TLS.
    #[error("it returned {0}: {1}")]
    Rejected(StatusCode, String),
    /// The response is not a node's status.
    #[error("the response is not from a Raftwerk node")]
    NotANode,
}

/// One address at which a node may be listening.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seed {
    /// The configured URL, whose host name may resolve to several nodes.
    pub url: PeerUrl,
    /// One of that host's addresses.
    pub address: SocketAddr,
}

/// Checks the syntax of a `--join` value.
pub fn check(text: &str) -> Result<(), SeedError> {
    match text.strip_prefix(srv::SCHEME) {
        Some(name) => {
            // TLS only selects the default service name.
            let tls = false;
            SrvName::parse(name, tls).map(drop)
        }
        None => parse_url(text).map(drop),
    }
}

fn parse_url(text: &str) -> Result<PeerUrl, SeedError> {
    PeerUrl::parse(text).map_err(|err| SeedError::InvalidUrl(err.to_string()))
}

/// Resolves all values concurrently. Returns the seeds, and a message for each failure.
pub async fn resolve(values: &[String], tls: bool) -> (Vec<Seed>, Vec<String>) {
    let mut seeds = Vec::new();
    let mut failures = Vec::new();
    let lookups = values.iter().map(|text| resolve_one(text, tls));
    for found in join_all(lookups).await.into_iter().flatten() {
        match found {
            Ok(found) => seeds.extend(found),
            Err(err) => failures.push(err.to_string()),
        }
    }
    seeds.sort_by_key(|seed| seed.address);
    seeds.dedup();
    (seeds, failures)
}

/// Resolves one value, with a separate result for each host in it.
async fn resolve_one(text: &str, tls: bool) -> Vec<Result<Vec<Seed>, SeedError>> {
    let hosts = match text.strip_prefix(srv::SCHEME) {
        Some(name) => srv::targets(name, tls).await,
        None => parse_url(text).map(|mut url| {
            // The URL may have been stored before the cluster switched to TLS.
            url.tls |= tls;
            vec![(url, Vec::new())]
        }),
    };
    match hosts {
        Ok(hosts) => join_all(hosts.into_iter().map(seeds_of)).await,
        Err(err) => vec![Err(err)],
    }
}

/// One seed per address of a host. `ips` is empty unless an SRV response has listed the addresses.
async fn seeds_of((url, mut ips): (PeerUrl, Vec<IpAddr>)) -> Result<Vec<Seed>, SeedError> {
    if ips.is_empty() {
        ips = addresses(url.host(), LOOKUP_TIMEOUT).await?;
    }
    let seed = |ip| Seed {
        address: SocketAddr::new(ip, url.port()),
        url: url.clone(),
    };
    Ok(ips.into_iter().map(seed).collect())
}

/// The local IP address from which this host reaches these seeds. If the seeds are reached from
/// several addresses, loopback is the last choice. Among the others, an address that is itself a
/// seed is preferred.
#[must_use]
pub fn local_address(seeds: &[Seed]) -> Option<IpAddr> {
    let route = |seed: &Seed| {
        // Connecting a UDP socket chooses a route, and sends nothing.
        let socket = UdpSocket::bind(any_port(seed.address)).ok()?;
        socket.connect(seed.address).ok()?;
        let local = socket.local_addr().ok()?.ip();
        let is_itself_a_seed = local == seed.address.ip();
        // The lowest rank wins, and `false` sorts before `true`.
        let rank = (local.is_loopback(), !is_itself_a_seed);
        Some((rank, local))
    };
    let (_rank, best) = seeds.iter().filter_map(route).min()?;
    Some(best)
}

/// A wildcard local address in the same address family as `to`.
fn any_port(to: SocketAddr) -> SocketAddr {
    match to {
        SocketAddr::V4(_) => SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)),
        SocketAddr::V6(_) => SocketAddr::from((Ipv6Addr::UNSPECIFIED, 0)),
    }
}

/// Parses the response to `GET /v1/cluster`.
pub fn read_status(response: &Response) -> Result<Status, SeedError> {
    if !response.status.is_success() {
        return Err(match serde_json::from_slice::<Problem>(&response.body) {
            Ok(problem) => SeedError::Rejected(response.status, problem.detail),
            Err(_) => SeedError::Status(response.status),
        });
    }
    serde_json::from_slice(&response.body).map_err(|_| SeedError::NotANode)
}

impl Seed {
    /// A URL with this seed's IP address in place of the host name.
    #[must_use]
    pub(crate) fn direct_url(&self) -> PeerUrl {
        PeerUrl {
            authority: self.address.to_string(),
            tls: self.url.tls,
        }
    }

    /// Fetches the status of the node at this seed, and of its cluster.
    pub async fn status(&self, client: &Client) -> Result<Status, SeedError> {
        read_status(
            &self
                .request(client, Method::GET, "/v1/cluster", &[])
                .await?,
        )
    }

    /// Sends a request to the node at this seed.
    pub async fn request(
        &self,
        client: &Client,
        method: Method,
        path: &str,
        body: &[u8],
    ) -> Result<Response, SeedError> {
        // Connect to this seed's IP address, although the URL's host name may have several.
        let client = client.pinned(self.address);
        let mut limits = Limits::default();
        if method == Method::GET {
            limits.total = GET_TIMEOUT;
        }
        let send = |url: &PeerUrl| {
            let client = &client;
            let method = method.clone();
            let url = format!("{url}{path}");
            async move {
                let mut headers = HeaderMap::new();
                prefer_no_wait(&mut headers);
                client
                    .request(method, &url, headers, body.to_vec(), limits)
                    .await
            }
        };
        let mut response = send(&self.url).await;
        // The node may not allow this host name (`Forbidden`), or its certificate may not list the
        // name (`Invalid`). In both cases, retry with the IP address in the URL.
        let is_name_rejected = match &response {
            Ok(response) => response.status == StatusCode::FORBIDDEN,
            Err(err) => matches!(err, ClientError::Invalid(_)),
        };
        if is_name_rejected && self.direct_url() != self.url {
            response = send(&self.direct_url()).await.or(response);
        }
        Ok(response?)
    }
}

impl fmt::Display for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.direct_url().fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_wire::problem::ErrorKind;

    #[test]
    fn a_rejection_keeps_its_reason() {
        let problem = Problem::new(ErrorKind::BadRequest, "this port requires TLS");
        let response = Response {
            status: StatusCode::BAD_REQUEST,
            headers: HeaderMap::new(),
            body: serde_json::to_vec(&problem).unwrap().into(),
        };
        let message = read_status(&response).unwrap_err().to_string();
        assert!(message.contains("requires TLS"), "{message}");
    }
}
