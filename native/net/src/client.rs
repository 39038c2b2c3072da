//! The client with which commands, the supervisor of `raftwerk play` and nodes talk to nodes.
//!
//! [`Client::request`] is the usual way. All others rest on the same `connection`: `stream` reads a
//! long answer in pieces. `channel` makes gRPC calls.
//!
//! Guarantees:
//!
//! - [`ClientError::NotSent`]: not a byte of the request was sent, so it may be sent to another
//!   node.
//! - [`ClientError::Unknown`]: the request may have been executed. Only a request that may be
//!   executed twice (a read, or a write in a session) may be repeated.
//! - Every wait and every body has a limit. No request is repeated after it was sent.
//!
//! It follows no redirects, since it talks only to nodes.

pub mod channel;
pub mod connect;
mod connection;
mod dial;
pub mod events;
pub mod stream;

pub use connection::Connection;
pub use dial::{Stream, address};

use futures_util::future::BoxFuture;
use http_body_util::Full;
use hyper::body::Bytes;
use hyper::http::uri::{Authority, PathAndQuery, Uri};
use hyper::http::{HeaderMap, HeaderValue, Method, Request, StatusCode, header};
use raftwerk_wire::peer_url::PeerUrl;

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// Idle connections kept for one address.
const MAX_IDLE: usize = 16;
/// Addresses for which idle connections are kept.
const MAX_IDLE_ADDRESSES: usize = 32;
/// An idle connection is not used after this time: the server may be closing it at that moment.
const MAX_IDLE_TIME: Duration = Duration::from_secs(30);

/// Limits of one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Longest wait for a connection, once the host name is resolved.
    pub connect: Duration,
    /// Longest wait for the whole answer, connecting included.
    pub total: Duration,
    /// Largest body of an answer, in bytes.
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
    /// The same with the time that is left until `end`.
    #[must_use]
    pub fn until(self, end: Instant) -> Limits {
        let total = end.saturating_duration_since(Instant::now());
        Limits { total, ..self }
    }
}

/// A whole answer.
#[derive(Clone, Debug)]
pub struct Response {
    /// Its status.
    pub status: StatusCode,
    /// Its headers.
    pub headers: HeaderMap,
    /// Its body.
    pub body: Bytes,
}

/// Why there is no answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientError {
    /// The URL, a header or a certificate cannot be used; nothing was executed.
    Invalid(String),
    /// There was no connection, and nothing was sent: another node may be asked.
    NotSent(String),
    /// The request was sent, but no complete answer came back: it may or may not have been
    /// executed.
    Unknown(String),
    /// The answer is larger than the limit.
    TooLarge {
        /// The status it came with: the request has ended with this outcome.
        status: StatusCode,
        /// The limit, in bytes.
        limit: usize,
    },
}

impl ClientError {
    /// Whether the request may have been executed although there is no answer.
    #[must_use]
    pub fn outcome_unknown(&self) -> bool {
        matches!(self, ClientError::Unknown(_))
    }
}

impl fmt::Display for ClientError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ClientError::Invalid(why) | ClientError::NotSent(why) | ClientError::Unknown(why) => {
                f.write_str(why)
            }
            ClientError::TooLarge { status, limit } => {
                write!(
                    f,
                    "the response ({status}) exceeds the limit of {limit} bytes"
                )
            }
        }
    }
}

impl std::error::Error for ClientError {}

/// Connections without a request, by address, and since when.
type Idle = BTreeMap<PeerUrl, Vec<(Instant, Connection)>>;

/// A client that keeps idle connections; cheap to clone, all clones share them.
#[derive(Clone, Debug, Default)]
pub struct Client {
    idle: Arc<Mutex<Idle>>,
    trust: dial::Trust,
    /// Where it connects, whatever addresses the host of a URL has.
    pin: Option<SocketAddr>,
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
    /// Sends one request to `http://host:port/path?query` and reads the whole answer.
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
                    // The server had closed it meanwhile, so another connection is tried.
                    Err(ClientError::NotSent(_)) if was_idle => {}
                    Err(error) => return Err(error),
                    Ok(response) => {
                        self.keep(node, connection);
                        return Ok(response);
                    }
                }
            }
        })
    }

    fn lock(&self) -> MutexGuard<'_, Idle> {
        // A panic elsewhere leaves only a list of connections behind, which is always usable.
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn take_idle(&self, node: &PeerUrl) -> Option<Connection> {
        let mut idle = self.lock();
        let list = idle.get_mut(node)?;
        while let Some((since, connection)) = list.pop() {
            if connection.is_ready() && since.elapsed() < MAX_IDLE_TIME {
                return Some(connection);
            }
        }
        None
    }

    fn keep(&self, node: PeerUrl, connection: Connection) {
        let mut idle = self.lock();
        if idle.len() >= MAX_IDLE_ADDRESSES && !idle.contains_key(&node) {
            idle.clear();
        }
        let list = idle.entry(node).or_default();
        if list.len() < MAX_IDLE && !connection.is_closed() {
            list.push((Instant::now(), connection));
        }
    }
}

/// Splits the URL and makes the request that goes on the connection.
fn build(
    method: Method,
    url: &str,
    headers: HeaderMap,
    body: Bytes,
) -> Result<(PeerUrl, Request<Full<Bytes>>), ClientError> {
    let (tls, authority, path) = split(url).map_err(ClientError::Invalid)?;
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

/// Checks the URL of a server: scheme, host and port, nothing after them.
///
/// # Errors
/// What is wrong with it and what it should look like.
pub fn check(url: &str) -> Result<(), String> {
    let (_, _, path) = split(url)?;
    if path == "/" {
        return Ok(());
    }
    let form = "expected the form http://host:port";
    Err(format!("\"{url}\" has {path} after the host; {form}"))
}

/// Whether a URL is `https://`, its authority and its path.
///
/// # Errors
/// What is wrong with it and what it should look like.
fn split(url: &str) -> Result<(bool, Authority, PathAndQuery), String> {
    let form = "expected the form http://host:port";
    let uri: Uri = url
        .parse()
        .map_err(|why| format!("\"{url}\" is not a URL ({why}); {form}"))?;
    let parts = uri.into_parts();
    let tls = match parts.scheme.as_ref().map(|scheme| scheme.as_str()) {
        Some("http") => false,
        Some("https") => true,
        _ => {
            return Err(format!(
                "\"{url}\" does not begin with http:// or https://; {form}"
            ));
        }
    };
    let Some(authority) = parts.authority else {
        return Err(format!("\"{url}\" has no host; {form}"));
    };
    if authority.as_str().contains('@') {
        return Err(format!(
            "\"{url}\" has a user name or a password, which nodes do not support; {form}"
        ));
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
