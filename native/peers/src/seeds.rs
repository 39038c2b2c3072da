//! Turns the values of `--join` into the nodes behind them: one for each address of a name, and of
//! each target of an SRV record. Nothing is cached, since nodes come and go.

mod srv;

use futures_util::future::join_all;
use hyper::http::{HeaderMap, Method, StatusCode};
use raftwerk_net::client::connect::addresses;
use raftwerk_net::client::{Client, ClientError, Limits, Response};
use raftwerk_wire::client::Status;
use raftwerk_wire::peer_url::PeerUrl;
use srv::SrvName;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::time::Duration;

/// Time limit for a name. The system asks its second name server after five seconds.
const LOOKUP: Duration = Duration::from_secs(7);

/// Time limit for the answer to a `GET`.
const QUESTION: Duration = Duration::from_secs(2);

/// One address of a URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seed {
    /// The URL, whose host may stand for many nodes.
    pub url: PeerUrl,
    /// The address.
    pub address: SocketAddr,
}

/// Checks the form of a value of `--join`.
///
/// # Errors
/// What it must look like.
pub fn check(text: &str) -> Result<(), String> {
    match text.strip_prefix(srv::SCHEME) {
        Some(name) => SrvName::parse(name, false).map(drop),
        None => PeerUrl::parse(text).map(drop),
    }
}

/// Resolves all values side by side. Also returns why some of them have no address.
pub async fn resolve(texts: &[String], tls: bool) -> (Vec<Seed>, Vec<String>) {
    let (mut seeds, mut failures) = (Vec::new(), Vec::new());
    let lookups = texts.iter().map(|text| resolve_one(text, tls));
    for found in join_all(lookups).await.into_iter().flatten() {
        match found {
            Ok(found) => seeds.extend(found),
            Err(why) => failures.push(why),
        }
    }
    seeds.sort_by_key(|seed| seed.address);
    seeds.dedup();
    (seeds, failures)
}

/// A result for each host.
async fn resolve_one(text: &str, tls: bool) -> Vec<Result<Vec<Seed>, String>> {
    let hosts = match text.strip_prefix(srv::SCHEME) {
        Some(name) => srv::targets(name, tls).await,
        None => PeerUrl::parse(text).map(|url| vec![(url, Vec::new())]),
    };
    match hosts {
        Ok(hosts) => join_all(hosts.into_iter().map(seeds_of)).await,
        Err(why) => vec![Err(why)],
    }
}

async fn seeds_of((url, mut known): (PeerUrl, Vec<IpAddr>)) -> Result<Vec<Seed>, String> {
    if known.is_empty() {
        known = addresses(url.host(), LOOKUP).await?;
    }
    let seed = |ip| Seed {
        address: SocketAddr::new(ip, url.port()),
        url: url.clone(),
    };
    Ok(known.into_iter().map(seed).collect())
}

/// The address of this machine from which it reaches these nodes. Loopback is the last choice, and an
/// address that is among theirs the first.
#[must_use]
pub fn own_address(seeds: &[Seed]) -> Option<IpAddr> {
    let route = |seed: &Seed| {
        // Connecting a UDP socket chooses a route, and sends nothing.
        let socket = UdpSocket::bind(any_port(seed.address)).ok()?;
        socket.connect(seed.address).ok()?;
        let own = socket.local_addr().ok()?.ip();
        Some((own.is_loopback(), own != seed.address.ip(), own))
    };
    seeds.iter().filter_map(route).min().map(|(_, _, own)| own)
}

/// Where to bind a socket that talks to this address.
fn any_port(to: SocketAddr) -> SocketAddr {
    match to {
        SocketAddr::V4(_) => SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)),
        SocketAddr::V6(_) => SocketAddr::from((Ipv6Addr::UNSPECIFIED, 0)),
    }
}

/// Reads the answer to `GET /v1/cluster`.
///
/// # Errors
/// Why it cannot be used.
pub fn read_status(answer: &Response) -> Result<Status, String> {
    if !answer.status.is_success() {
        return Err(format!("it returned {}", answer.status));
    }
    serde_json::from_slice(&answer.body)
        .map_err(|_| "the response is not from a Raftwerk node".into())
}

impl Seed {
    /// A URL that leads to this node alone.
    #[must_use]
    pub(crate) fn direct_url(&self) -> PeerUrl {
        PeerUrl {
            authority: self.address.to_string(),
            tls: self.url.tls,
        }
    }

    /// The status of this node and its cluster.
    ///
    /// # Errors
    /// Why there is no answer that can be used.
    pub async fn status(&self, client: &Client) -> Result<Status, String> {
        read_status(&self.ask(client, Method::GET, "/v1/cluster", &[]).await?)
    }

    /// Sends a request to this node.
    ///
    /// # Errors
    /// Why there is no answer.
    pub async fn ask(
        &self,
        client: &Client,
        method: Method,
        path: &str,
        body: &[u8],
    ) -> Result<Response, String> {
        let (client, mut limits) = (client.pinned(self.address), Limits::default());
        if method == Method::GET {
            limits.total = QUESTION;
        }
        let send = |url: &PeerUrl| {
            let (client, method, url) = (&client, method.clone(), format!("{url}{path}"));
            async move {
                client
                    .request(method, &url, HeaderMap::new(), body.to_vec(), limits)
                    .await
            }
        };
        let mut answer = send(&self.url).await;
        // A node, or its certificate, may not know a name that others have given it.
        let refused = match &answer {
            Ok(answer) => answer.status == StatusCode::FORBIDDEN,
            Err(why) => matches!(why, ClientError::Invalid(_)),
        };
        if refused && self.direct_url() != self.url {
            answer = send(&self.direct_url()).await.or(answer);
        }
        answer.map_err(|why| why.to_string())
    }
}

impl fmt::Display for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.direct_url().fmt(f)
    }
}
