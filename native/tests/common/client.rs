//! The test client: HTTP requests, streams and raw connections to one endpoint.

use super::TIMEOUT;
use crate::launcher::REQUEST_TIMEOUT;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use h2::client::SendRequest;
use hyper::http::{HeaderMap, HeaderName, Method};
use raftwerk_net::client::channel::Channel;
use raftwerk_net::client::stream::{self, ResponseStream};
use raftwerk_net::client::{Client as Pool, ClientError, Limits, Response};
use raftwerk_wire::client::{HEADER_SEQUENCE, HEADER_SESSION, Problem, SessionOpened};
use serde::de::DeserializeOwned;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;

/// A request that is sent when first polled. Boxing keeps the tests' futures small.
type Pending<T> = BoxFuture<'static, T>;
type Attempt = Pending<Result<Response, ClientError>>;

/// A client of one endpoint. Clones share their connections.
///
/// Requests panic if no response arrives, except for the `try_` variants.
#[derive(Clone, Default)]
pub struct Client {
    pub url: String,
    /// Sent with every request.
    pub headers: HeaderMap,
    pool: Pool,
    pub(super) channel: Arc<OnceLock<Channel>>,
}

impl Client {
    pub fn new(url: &str) -> Client {
        Client::default().with_url(url)
    }

    /// Shares the HTTP connection pool, but opens its own gRPC connection.
    pub fn with_url(&self, url: &str) -> Client {
        Client {
            url: url.to_string(),
            channel: Arc::default(),
            ..self.clone()
        }
    }

    pub fn with_headers(&self, headers: &[(&str, impl ToString)]) -> Client {
        let mut client = self.clone();
        for (name, value) in headers {
            let name: HeaderName = name.parse().unwrap();
            let value = value.to_string().parse().unwrap();
            client.headers.append(name, value);
        }
        client
    }

    pub fn with_session(&self, session: u64, sequence: u64) -> Client {
        self.with_headers(&[(HEADER_SESSION, session), (HEADER_SEQUENCE, sequence)])
    }

    pub fn get(&self, path: &str) -> Pending<Response> {
        self.send(Method::GET, path, "")
    }

    pub fn put(&self, path: &str, body: &(impl AsRef<[u8]> + ?Sized)) -> Pending<Response> {
        self.send(Method::PUT, path, body)
    }

    pub fn post(&self, path: &str, body: &(impl AsRef<[u8]> + ?Sized)) -> Pending<Response> {
        self.send(Method::POST, path, body)
    }

    pub fn delete(&self, path: &str) -> Pending<Response> {
        self.send(Method::DELETE, path, "")
    }

    pub fn send(
        &self,
        method: Method,
        path: &str,
        body: &(impl AsRef<[u8]> + ?Sized),
    ) -> Pending<Response> {
        let what = format!("{method} {}{path}", self.url);
        expect_response(what, self.request(method, path, body.as_ref(), TIMEOUT))
    }

    pub fn try_get(&self, path: &str) -> Attempt {
        self.try_send(Method::GET, path, "")
    }

    pub fn try_put(&self, path: &str, body: &str) -> Attempt {
        self.try_send(Method::PUT, path, body)
    }

    pub fn try_post(&self, path: &str, body: &str) -> Attempt {
        self.try_send(Method::POST, path, body)
    }

    pub fn try_send(
        &self,
        method: Method,
        path: &str,
        body: &(impl AsRef<[u8]> + ?Sized),
    ) -> Attempt {
        self.request(method, path, body.as_ref(), REQUEST_TIMEOUT)
    }

    fn request(&self, method: Method, path: &str, body: &[u8], timeout: Duration) -> Attempt {
        let body = body.to_vec();
        let pool = self.pool.clone();
        let headers = self.headers.clone();
        let url = format!("{}{path}", self.url);
        let limits = Limits {
            total: timeout,
            ..Limits::default()
        };
        Box::pin(async move { pool.request(method, &url, headers, body, limits).await })
    }

    /// Gets a JSON resource. Returns `None` if there is no response or it is not a `T`.
    pub async fn try_json<T: DeserializeOwned>(&self, path: &str) -> Option<T> {
        serde_json::from_slice(&self.try_get(path).await.ok()?.body).ok()
    }

    pub async fn try_open_session(&self) -> Option<u64> {
        let response = self.try_post("/v1/sessions", "").await.ok()?;
        let opened: SessionOpened = serde_json::from_slice(&response.body).ok()?;
        Some(opened.session)
    }

    /// Opens a watch. The inner error is the node's rejection.
    pub async fn try_watch(
        &self,
        query: &str,
    ) -> Result<Result<ResponseStream, Response>, ClientError> {
        let url = format!("{}/v1/watch?{query}", self.url);
        let opening =
            stream::open_stream(&self.pool, &url, self.headers.clone(), Limits::default());
        Box::pin(opening).await
    }

    pub async fn watch(&self, query: &str) -> ResponseStream {
        self.try_watch(query).await.unwrap().unwrap()
    }

    pub async fn tcp(&self) -> TcpStream {
        let address = &self.url["http://".len()..];
        let socket = TcpStream::connect(address).await.unwrap();
        socket.set_nodelay(true).unwrap();
        socket
    }

    /// Opens a bare HTTP/2 connection, for tests that control individual frames.
    pub async fn http2(&self) -> SendRequest<Bytes> {
        let (sender, driver) = h2::client::handshake(self.tcp().await).await.unwrap();
        tokio::spawn(driver);
        sender
    }

    pub async fn websocket(&self, path: &str) -> WebSocketStream<TcpStream> {
        let url = self.url.replacen("http", "ws", 1) + path;
        let mut request = url.into_client_request().unwrap();
        request.headers_mut().extend(self.headers.clone());
        let opening = tokio_tungstenite::client_async(request, self.tcp().await);
        Box::pin(opening).await.unwrap().0
    }
}

fn expect_response(what: String, sent: Attempt) -> Pending<Response> {
    Box::pin(async move { sent.await.unwrap_or_else(|error| panic!("{what}: {error}")) })
}

/// Parses an error response and checks that it is well-formed.
pub fn problem(response: &Response) -> Problem {
    let content_type = response
        .headers
        .get("content-type")
        .expect("a content type");
    assert_eq!(
        content_type, "application/problem+json",
        "{:?}",
        response.body
    );
    let problem: Problem = serde_json::from_slice(&response.body).expect("a problem");
    assert_eq!(problem.status, response.status.as_u16());
    assert!(!problem.detail.is_empty());
    problem
}

/// Parses a numeric response header.
pub fn number(response: &Response, header: &str) -> u64 {
    let value = response
        .headers
        .get(header)
        .unwrap_or_else(|| panic!("no {header}"));
    value.to_str().expect("text").parse().expect("a number")
}
