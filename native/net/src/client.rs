//! The HTTP client that the CLI, `raftwerk play` and nodes use to talk to nodes.
//!
//! [`Client::request`] reads a whole response, `stream` reads a large one in chunks, and `channel`
//! makes gRPC calls. Errors say whether a retry is safe:
//!
//! - [`ClientError::NotSent`]: no byte of the request was sent, so it can go to another node.
//! - [`ClientError::Unknown`]: the request may have been executed. Retry only a read, or a write in
//!   a session.
//!
//! Every wait and body has a limit. The client never repeats a request that it has sent, and
//! follows no redirects.

pub mod channel;
pub mod connect;
mod connection;
mod dial;
pub mod events;
pub mod stream;

pub use connection::Connection;
pub use dial::{Stream, address, limit_unsent};

use futures_util::future::BoxFuture;
use http_body_util::Full;
use hyper::body::Bytes;
use hyper::http::uri::{Authority, PathAndQuery, Uri};
use hyper::http::{HeaderMap, HeaderValue, Method, Request, StatusCode, header};
use raftwerk_wire::peer_url::{PeerUrl, hide_login};

use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Idle connections kept for one address.
const MAX_IDLE: usize = 16;
/// Addresses for which idle connections are kept.
const MAX_IDLE_ADDRESSES: usize = 32;
/// Older idle connections are not reused, because a proxy or an older node may be about to close them.
const MAX_IDLE_TIME: Duration = Duration::from_secs(30);

/// Limits of one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The timeout for connecting, once the host name is resolved.
    pub connect: Duration,
    /// The timeout for the whole request, including connecting.
    pub total: Duration,
    /// The maximum size of the response body in bytes.
    pub body: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            connect: Duration::from_secs(2),
            total: Duration::from_secs(10),
            body: 16 * 1024 * 1024,
        }
    }
}

impl Limits {
    /// Shortens the total timeout to the time that remains until `end`.
    #[must_use]
    pub fn until(self, end: Instant) -> Limits {
        let total = end.saturating_duration_since(Instant::now());
        Limits { total, ..self }
    }
}

/// A buffered response.
#[derive(Clone, Debug)]
pub struct Response {
    /// The status code.
    pub status: StatusCode,
    /// The response headers.
    pub headers: HeaderMap,
    /// The complete body.
    pub body: Bytes,
}

/// Why a request produced no response.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClientError {
    /// The URL, a header or a certificate cannot be used; nothing was executed.
    #[error("{0}")]
    Invalid(String),
    /// Nothing was sent, so it is safe to try another node.
    #[error("{0}")]
    NotSent(String),
    /// The request was sent, but no complete response came back: it may or may not have been
    /// executed.
    #[error("{0}")]
    Unknown(String),
    /// The response is larger than the limit.
    #[error("the response ({status}) exceeds the limit of {limit} bytes")]
    TooLarge {
        /// The response's status, which is the request's outcome.
        status: StatusCode,
        /// The limit, in bytes.
        limit: usize,
    },
}

impl ClientError {
    /// Whether the request may have been executed although there is no response.
    #[must_use]
    pub fn outcome_unknown(&self) -> bool {
        matches!(self, ClientError::Unknown(_))
    }
}

const HAS_LOGIN: &str = "has a user name or a password, which nodes do not support";

/// A malformed server URL.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("\"{url}\" {problem}; expected the form http://host:port")]
pub struct InvalidUrl {
    url: String,
    problem: String,
}

impl InvalidUrl {
    fn new(url: &str, problem: impl Into<String>) -> InvalidUrl {
        InvalidUrl {
            url: hide_login(url),
            problem: problem.into(),
        }
    }
}

/// Idle connections by address, each with the time at which it became idle.
type Idle = BTreeMap<PeerUrl, Vec<(Instant, Connection)>>;

/// An HTTP client with a connection pool. Clones are cheap and share the pool.
#[derive(Clone, Debug, Default)]
pub struct Client {
    idle: Arc<Mutex<Idle>>,
    trust: dial::Trust,
    /// If set, the client connects to this address instead of resolving the URL's host.
    pinned_address: Option<SocketAddr>,
}

/// Sends one request on a connection of its own.
///
/// # Errors
/// See [`ClientError`].
pub async fn request(
    method: Method,
    url: &str,
    headers: HeaderMap,
    body: impl Into<Bytes>,
    limits: Limits,
) -> Result<Response, ClientError> {
    Client::default()
        .request(method, url, headers, body, limits)
        .await
}

impl Client {
    /// Sends one request to `http://host:port/path?query` and reads the whole response.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn request(
        &self,
        method: Method,
        url: &str,
        headers: HeaderMap,
        body: impl Into<Bytes>,
        limits: Limits,
    ) -> Result<Response, ClientError> {
        let (node, request) = build(method, url, headers, body.into())?;
        self.send(node, request, limits).await
    }

    /// Boxed and not generic, so that it is compiled once instead of into every caller.
    fn send(
        &self,
        node: PeerUrl,
        request: Request<Full<Bytes>>,
        limits: Limits,
    ) -> BoxFuture<'_, Result<Response, ClientError>> {
        Box::pin(async move {
            let end = Instant::now() + limits.total;
            loop {
                let (mut connection, was_idle) = match self.take_idle(&node) {
                    Some(connection) => (connection, true),
                    None => (self.connect(&node, limits.until(end)).await?, false),
                };
                match connection.exchange(request.clone(), end, limits).await {
                    // The server had closed the pooled connection, so try another one.
                    Err(ClientError::NotSent(_)) if was_idle => {}
                    Err(error) => return Err(error),
                    Ok(response) => {
                        self.return_to_pool(node, connection);
                        return Ok(response);
                    }
                }
            }
        })
    }

    fn lock(&self) -> MutexGuard<'_, Idle> {
        // A panic cannot leave the pool in an invalid state.
        self.idle.lock()
    }

    fn take_idle(&self, node: &PeerUrl) -> Option<Connection> {
        let mut idle = self.lock();
        let connections = idle.get_mut(node)?;
        while let Some((since, connection)) = connections.pop() {
            if connection.is_ready() && since.elapsed() < MAX_IDLE_TIME {
                return Some(connection);
            }
        }
        None
    }

    /// Returns a connection to the pool, unless the pool is full.
    fn return_to_pool(&self, node: PeerUrl, connection: Connection) {
        let mut idle = self.lock();
        if idle.len() >= MAX_IDLE_ADDRESSES && !idle.contains_key(&node) {
            // The address that was used longest ago is the most likely to be gone.
            let by_last_use = idle.iter().map(|(url, connections)| {
                (connections.last().map(|(since, _)| *since), url.clone())
            });
            if let Some((_, oldest)) = by_last_use.min() {
                idle.remove(&oldest);
            }
        }
        let connections = idle.entry(node).or_default();
        if connections.len() < MAX_IDLE && !connection.is_closed() {
            connections.push((Instant::now(), connection));
        }
    }
}

/// Splits the URL into the node to connect to and the request to send.
fn build(
    method: Method,
    url: &str,
    headers: HeaderMap,
    body: Bytes,
) -> Result<(PeerUrl, Request<Full<Bytes>>), ClientError> {
    let (tls, authority, path) = split(url).map_err(|err| ClientError::Invalid(err.to_string()))?;
    let mut request = Request::new(Full::new(body));
    *request.method_mut() = method;
    *request.uri_mut() = Uri::from(path);
    *request.headers_mut() = headers;
    let host = HeaderValue::from_str(authority.as_str())
        .map_err(|_| ClientError::Invalid(format!("\"{url}\" has no usable host")))?;
    request.headers_mut().insert(header::HOST, host);
    let port = authority.port_u16().unwrap_or(if tls { 443 } else { 80 });
    let authority = format!("{}:{port}", authority.host());
    Ok((PeerUrl { authority, tls }, request))
}

/// Checks that a server URL has a scheme, a host and at most a port.
pub fn check(url: &str) -> Result<(), InvalidUrl> {
    // After a slash in a password, the rest of it would be quoted as the path.
    if url.contains('@') {
        return Err(InvalidUrl::new(url, HAS_LOGIN));
    }
    let (_, _, path) = split(url)?;
    if path == "/" {
        return Ok(());
    }
    Err(InvalidUrl::new(url, format!("has {path} after the host")))
}

/// Splits a URL into whether it uses TLS, its authority and its path.
fn split(url: &str) -> Result<(bool, Authority, PathAndQuery), InvalidUrl> {
    let uri: Uri = url
        .parse()
        .map_err(|err| InvalidUrl::new(url, format!("is not a URL ({err})")))?;
    let parts = uri.into_parts();
    let tls = match parts.scheme.as_ref().map(|scheme| scheme.as_str()) {
        Some("http") => false,
        Some("https") => true,
        _ => {
            return Err(InvalidUrl::new(
                url,
                "does not begin with http:// or https://",
            ));
        }
    };
    let Some(authority) = parts.authority else {
        return Err(InvalidUrl::new(url, "has no host"));
    };
    if authority.as_str().contains('@') {
        return Err(InvalidUrl::new(url, HAS_LOGIN));
    }
    let path = parts.path_and_query;
    Ok((
        tls,
        authority,
        path.unwrap_or_else(|| PathAndQuery::from_static("/")),
    ))
}

#[cfg(test)]
mod tests;
