//! The reverse proxy behind `?node=N` and `raftwerk play`. The upstream node treats the request as a client's.

use crate::problems;
use axum::body::{Body, Bytes};
use axum::http::{HeaderMap, HeaderName, Method, Request, header};
use axum::response::Response;
use raftwerk_net::budget::delivery;
use raftwerk_net::client::{Client, ClientError, Limits, stream};
use raftwerk_net::problem::ApiError;
use raftwerk_net::{request_body, route};
use raftwerk_wire::client::{HEADER_SEQUENCE, HEADER_SESSION};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::routes::{RangeHeader, Repeat, Reply, Route};
use std::time::Duration;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// The largest response for a single key. It may hold a 10 MiB value twice: in base64, and as JSON
/// text, where escaping turns one byte into as many as six.
const KEY_RESPONSE_BYTES: usize = 80 << 20;

/// Headers that belong to one connection, or to the name of this server.
const NOT_FORWARDED: [HeaderName; 10] = [
    header::CONNECTION,
    header::CONTENT_LENGTH,
    header::HOST,
    header::ORIGIN,
    header::REFERER,
    header::TE,
    header::TRAILER,
    header::TRANSFER_ENCODING,
    header::UPGRADE,
    header::EXPECT,
];

/// Removes `node=N` from a query string. Returns the node and the rest, which starts with `?`
/// unless it is empty.
///
/// # Errors
/// The value is not a numeric node ID.
pub fn take_node(query: &str) -> Result<(Option<u64>, String), ApiError> {
    let mut pinned = None;
    let mut rest = String::new();
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        if let Some(node) = pair.strip_prefix("node=") {
            let node = node.parse().map_err(|_| {
                ApiError::new(
                    ErrorKind::BadNode,
                    format!("node={node}: expected a numeric node ID"),
                )
            })?;
            pinned = Some(node);
        } else {
            rest.push(if rest.is_empty() { '?' } else { '&' });
            rest.push_str(pair);
        }
    }
    Ok((pinned, rest))
}

/// A buffered request, which can be sent more than once.
pub struct ProxyRequest {
    /// The node that the client chose.
    pub node: Option<u64>,
    route: Route,
    method: Method,
    path: String,
    /// The query string without the `node` parameter. Otherwise a request that reaches the wrong
    /// node could be proxied again, in a loop.
    query: String,
    headers: HeaderMap,
    body: Bytes,
}

impl ProxyRequest {
    /// Reads a request with a body of at most `limit` bytes.
    ///
    /// # Errors
    /// The body or the `node` parameter is invalid.
    pub async fn read(request: Request<Body>, limit: usize) -> Result<ProxyRequest, ApiError> {
        let (parts, body) = request.into_parts();
        let (node, query) = take_node(parts.uri.query().unwrap_or_default())?;
        Ok(ProxyRequest {
            node,
            route: route::of(&parts.extensions),
            // Send HEAD as GET, because the `Content-Length` of the relayed response is computed
            // from its body. This server then omits the body from its own response.
            method: match parts.method {
                Method::HEAD => Method::GET,
                other => other,
            },
            path: parts.uri.path().to_string(),
            query,
            headers: end_to_end(parts.headers),
            body: request_body::read_limited(body, limit).await?,
        })
    }

    /// Whether executing it twice has the same effect as once.
    #[must_use]
    pub fn is_idempotent(&self) -> bool {
        let has = |name| self.headers.contains_key(name);
        // The store executes a write only once for each session and sequence number.
        let is_deduplicated = has(HEADER_SESSION) && has(HEADER_SEQUENCE);
        self.route.policy().repeat != Repeat::No || is_deduplicated
    }

    /// Whether the response is unbounded, and so is relayed while it arrives.
    #[must_use]
    pub fn is_streaming(&self) -> bool {
        self.method == Method::GET
            && matches!(self.route.policy().reply, Reply::Stream | Reply::Events)
    }

    /// Sends it to the node at `url`. For a streaming response, `timeout` applies to each chunk.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn send(
        &self,
        client: &Client,
        url: &str,
        timeout: Duration,
    ) -> Result<Response, ClientError> {
        let url = format!("{url}{}{}", self.path, self.query);
        let headers = self.headers.clone();
        let mut limits = Limits {
            connect: CONNECT_TIMEOUT,
            total: timeout,
            ..Limits::default()
        };
        if self.route.policy().reply == Reply::Value {
            limits.body = KEY_RESPONSE_BYTES;
        }
        let buffered = if self.is_streaming() {
            match stream::open_stream(client, &url, headers, limits).await? {
                Ok(stream) => {
                    let mut headers = end_to_end(stream.headers.clone());
                    if let Some(length) = stream.length {
                        headers.insert(header::CONTENT_LENGTH, length.into());
                    }
                    let mut response = Response::new(stream.into_body());
                    *response.headers_mut() = headers;
                    return Ok(response);
                }
                Err(error_response) => error_response,
            }
        } else {
            let method = self.method.clone();
            let body = self.body.clone();
            client.request(method, &url, headers, body, limits).await?
        };
        // `client` has charged the buffered body to the memory budget. Apply the slow-reader
        // timeout, so that a caller who does not read it cannot keep that memory from other
        // requests.
        let is_write = self.method != Method::GET;
        let body = delivery::track_buffered(buffered.body, is_write);
        let mut response = Response::new(Body::from(body));
        *response.status_mut() = buffered.status;
        *response.headers_mut() = end_to_end(buffered.headers);
        Ok(response)
    }

    /// Tells the client whether a failed request may have been executed.
    #[must_use]
    pub fn error(&self, error: ClientError) -> ApiError {
        let ranges = self.route.policy().ranges;
        let is_member_change = matches!(ranges, RangeHeader::Main | RangeHeader::Leader);
        match error {
            ClientError::NotSent(reason) | ClientError::Invalid(reason) => {
                let reason =
                    format!("{reason}. Nothing was done; try again shortly or use another node");
                ApiError::new(ErrorKind::Unreachable, reason)
            }
            ClientError::TooLarge { .. } if self.method == Method::GET => {
                ApiError::new(ErrorKind::AnswerTooLarge, error.to_string())
            }
            // `AnswerTooLarge` would tell the client that its write was not applied, but it may
            // have been.
            ClientError::TooLarge { .. } => self.error(ClientError::Unknown(error.to_string())),
            ClientError::Unknown(_) if self.method == Method::GET => problems::read_timeout(),
            ClientError::Unknown(reason) if is_member_change => problems::change_unknown(&reason),
            ClientError::Unknown(reason) => problems::outcome_unknown(&reason),
        }
    }
}

/// Removes the headers that a proxy must not pass on.
fn end_to_end(mut headers: HeaderMap) -> HeaderMap {
    for name in NOT_FORWARDED {
        headers.remove(name);
    }
    headers
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::body::HttpBody;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    fn request(method: Method, path: &str) -> ProxyRequest {
        ProxyRequest {
            node: None,
            route: Route::of(method.as_str(), path),
            method,
            path: path.into(),
            query: String::new(),
            headers: HeaderMap::new(),
            body: Bytes::new(),
        }
    }

    #[test]
    fn node_is_removed_from_query() {
        for (query, node, rest) in [
            ("", None, ""),
            ("node=3", Some(3), ""),
            ("read=stale&node=2", Some(2), "?read=stale"),
            ("a=1&node=2&b=%26", Some(2), "?a=1&b=%26"),
            ("nodes=2", None, "?nodes=2"),
        ] {
            let (pinned, remaining) = take_node(query).unwrap();
            assert_eq!((pinned, remaining.as_str()), (node, rest), "{query}");
        }
        assert!(take_node("node=x").is_err());
    }

    /// The response to a put may include the key's previous value. At 18 MiB, this one exceeds the
    /// client's default limit of 16 MiB, but not `KEY_RESPONSE_BYTES`.
    #[tokio::test]
    async fn large_previous_value_is_relayed() {
        const LENGTH: usize = 18 << 20;
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            assert_ne!(stream.read(&mut [0; 4096]).await.unwrap(), 0);
            let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {LENGTH}\r\n\r\n");
            stream.write_all(head.as_bytes()).await.unwrap();
            stream.write_all(&vec![0; LENGTH]).await.unwrap();
        });
        let request = request(Method::PUT, "/v1/kv/k");
        let client = Client::default();
        let response = request.send(&client, &url, Duration::from_secs(60)).await;
        let length = response.unwrap().body().size_hint().exact();
        assert_eq!(length, Some(LENGTH as u64));
    }

    #[test]
    fn oversized_write_response_is_unknown_outcome() {
        for (method, kind) in [
            (Method::GET, ErrorKind::AnswerTooLarge),
            (Method::PUT, ErrorKind::OutcomeUnknown),
            (Method::POST, ErrorKind::OutcomeUnknown),
            (Method::DELETE, ErrorKind::OutcomeUnknown),
        ] {
            let request = request(method, "/v1/kv/k");
            let status = axum::http::StatusCode::OK;
            let error = request.error(ClientError::TooLarge { status, limit: 1 });
            assert_eq!(error.kind(), kind);
        }
    }

    #[test]
    fn reads_renewals_and_session_writes_are_idempotent() {
        let session = [HEADER_SESSION, HEADER_SEQUENCE];
        let no_headers = &session[..0];
        let without_sequence = &session[..1];
        for (method, path, headers, is_idempotent) in [
            (Method::GET, "/v1/kv/x", no_headers, true),
            (Method::PUT, "/v1/kv/x", no_headers, false),
            (Method::PUT, "/v1/kv/x", without_sequence, false),
            (Method::DELETE, "/v1/kv/x", &session, true),
            // Renewing a lease is idempotent, but granting or revoking one is not.
            (Method::POST, "/v1/leases/7", no_headers, true),
            (Method::POST, "/v1/leases", no_headers, false),
            (Method::DELETE, "/v1/leases/7", no_headers, false),
        ] {
            let header = |name: &&str| (name.parse().unwrap(), 1.into());
            let headers: HeaderMap = headers.iter().map(header).collect();
            let request = ProxyRequest {
                headers,
                ..request(method, path)
            };
            assert_eq!(request.is_idempotent(), is_idempotent, "{path}");
        }
    }
}
