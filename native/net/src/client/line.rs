//! One connection to the leader for all requests that a node forwards.
//!
//! It begins as an HTTP/1.1 request for [`PATH`], which is upgraded to HTTP/2. So any number of
//! requests share it, and those that arrive together are sent together. Each keeps the guarantees
//! of [`ClientError`]. Reads have a second connection like this, since an answer that waits for
//! memory delays all others on its connection.

use super::connection::unreachable;
use super::{Client, ClientError, Connection, Limits, Response, build};
use crate::budget::Part;
use crate::limits::{FORWARD_LIVE, FORWARD_SILENCE, FORWARD_WINDOW_BYTES};
use http_body_util::Full;
use hyper::body::Bytes;
use hyper::client::conn::http2;
use hyper::http::{HeaderMap, Method};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use raftwerk_wire::peer_url::PeerUrl;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout_at};

/// The path of the request that opens the connection.
pub const PATH: &str = "/v1/forward";

/// The protocol to which it is upgraded.
pub const PROTOCOL: &str = "raftwerk-forward";

/// When to try the path again at a leader that did not know it: it may have been upgraded since.
const ASK_AGAIN: Duration = Duration::from_secs(10);

type Sender = http2::SendRequest<Full<Bytes>>;

/// The connections to the current leader.
pub struct Line {
    reads: Mutex<Option<(String, Route)>>,
    writes: Mutex<Option<(String, Route)>>,
    client: Client,
}

/// How one node is reached.
#[derive(Clone)]
enum Route {
    /// Over this connection, which all requests share.
    Shared(Sender),
    /// It does not know the path, and is not asked again until this time.
    Unsupported(Instant),
    /// Not at all: connecting failed at this time, and why.
    Failed(Instant, ClientError),
}

impl Line {
    /// Without a connection yet.
    #[must_use]
    pub fn new(client: Client) -> Line {
        Line {
            reads: Mutex::default(),
            writes: Mutex::default(),
            client,
        }
    }

    /// Sends one request and reads the whole answer, as [`Client::request`] does. `room` is memory
    /// that was already reserved for the answer. `None`: that node is too old to have a line, and nothing was
    /// sent.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn request(
        &self,
        method: Method,
        url: &str,
        headers: HeaderMap,
        body: Bytes,
        limits: Limits,
        room: Part,
    ) -> Result<Option<Response>, ClientError> {
        let end = Instant::now() + limits.total;
        let route = match method {
            Method::GET => &self.reads,
            _ => &self.writes,
        };
        let (node, request) = build(method, url, headers, body)?;
        loop {
            let mut connection = match reach(&self.client, route, &node, end, limits).await? {
                Route::Shared(sender) => Connection::shared(&node, sender),
                Route::Failed(_, why) => return Err(why),
                Route::Unsupported(_) => return Ok(None),
            };
            match connection
                .exchange(request.clone(), end, limits, room.clone())
                .await
            {
                // The connection had ended before, so a new one is tried.
                Err(ClientError::NotSent(_)) if Instant::now() < end => {}
                answer => return answer.map(Some),
            }
        }
    }
}

/// The route to a node; a new connection if there is none.
async fn reach(
    client: &Client,
    route: &Mutex<Option<(String, Route)>>,
    node: &PeerUrl,
    end: Instant,
    limits: Limits,
) -> Result<Route, ClientError> {
    let authority = &node.authority;
    let asked = Instant::now();
    let no_time = |_| ClientError::NotSent(format!("no connection to {authority} in time"));
    let mut to = timeout_at(end, route.lock()).await.map_err(no_time)?;
    if let Some((known, route)) = &*to
        && known == authority
    {
        let good = match route {
            Route::Shared(sender) => !sender.is_closed(),
            Route::Unsupported(until) => asked < *until,
            // A request that waited for that attempt does not wait for another one.
            Route::Failed(at, _) => asked < *at,
        };
        if good {
            return Ok(route.clone());
        }
    }
    let opened = timeout_at(end, open(client, node, limits)).await;
    let opened = opened.unwrap_or_else(|_| Err(unreachable(node, "no connection in time")));
    let route = opened.unwrap_or_else(|why| Route::Failed(Instant::now(), why));
    *to = Some((authority.to_string(), route.clone()));
    Ok(route)
}

/// Connects, and asks for the upgrade.
async fn open(client: &Client, node: &PeerUrl, limits: Limits) -> Result<Route, ClientError> {
    let Some(upgraded) = client.upgrade(node, PATH, PROTOCOL, limits).await? else {
        return Ok(Route::Unsupported(Instant::now() + ASK_AGAIN));
    };
    let shaken = http2::Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        .initial_stream_window_size(FORWARD_WINDOW_BYTES)
        .initial_connection_window_size(FORWARD_WINDOW_BYTES)
        .keep_alive_interval(FORWARD_LIVE)
        .keep_alive_timeout(FORWARD_SILENCE)
        .keep_alive_while_idle(true)
        .handshake(upgraded)
        .await;
    let (sender, driver) = shaken.map_err(|why| unreachable(node, why))?;
    tokio::spawn(async move { drop(driver.await) });
    Ok(Route::Shared(sender))
}

#[cfg(test)]
mod tests;
