//! One connection to the leader for all requests that a node forwards.
//!
//! It begins as an HTTP/1.1 request for [`PATH`], which is upgraded to HTTP/2. So any number of
//! requests share it, and those that arrive together are sent together. Each keeps the guarantees
//! of [`ClientError`]. Reads have a second connection like this, since an answer that waits for
//! memory delays all others on its connection. A leader of an earlier version does not know the
//! path. Then each request uses a connection of its own, and their number is limited.

use super::{Client, ClientError, Limits, Response, build, late, read};
use crate::budget::Part;
use crate::limits::{FORWARD_LIVE, FORWARD_SILENCE, FORWARD_WINDOW_BYTES};
use crate::peer_url::PeerUrl;
use http_body_util::Full;
use hyper::body::Bytes;
use hyper::client::conn::http2;
use hyper::http::{HeaderMap, Method};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use std::time::Duration;
use tokio::sync::{Mutex, Semaphore};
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
    /// For leaders of earlier versions.
    client: Client,
    single: Semaphore,
}

/// How one node is reached.
#[derive(Clone)]
enum Route {
    /// Over this connection, which all requests share.
    Shared(Sender),
    /// Over a connection for each request, until this time.
    Separate(Instant),
    /// Not at all: connecting failed at this time, and why.
    Failed(Instant, ClientError),
}

impl Line {
    /// Without a connection yet. At most `single` connections serve one request each.
    #[must_use]
    pub fn new(client: Client, single: usize) -> Line {
        Line {
            reads: Mutex::default(),
            writes: Mutex::default(),
            client,
            single: Semaphore::new(single),
        }
    }

    /// Sends one request and reads the whole answer, as [`Client::request`] does. `room` is memory
    /// that was already reserved for the answer.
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
    ) -> Result<Response, ClientError> {
        let end = Instant::now() + limits.total;
        let (node, mut request) = build(method.clone(), url, headers.clone(), body.clone())?;
        let authority = &node.authority;
        loop {
            let route = match method {
                Method::GET => &self.reads,
                _ => &self.writes,
            };
            let mut sender = match reach(&self.client, route, &node, end, limits).await? {
                Route::Shared(sender) => sender,
                Route::Failed(_, why) => return Err(why),
                Route::Separate(_) => {
                    let busy = || {
                        ClientError::NotSent(format!(
                            "too many requests are waiting for {authority}"
                        ))
                    };
                    let free = timeout_at(end, self.single.acquire()).await;
                    let _permit = free.ok().and_then(Result::ok).ok_or_else(busy)?;
                    let total = end.saturating_duration_since(Instant::now());
                    let limits = Limits { total, ..limits };
                    let sent = self.client.request(method, url, headers, body, limits);
                    return sent.await;
                }
            };
            let sent = timeout_at(end, sender.try_send_request(request)).await;
            let answer = match sent {
                Err(_) => return Err(late(authority, limits)),
                Ok(Ok(answer)) => answer,
                Ok(Err(mut error)) => match error.take_message() {
                    // The connection had ended before, so nothing of this request was sent.
                    Some(unsent) => {
                        request = unsent;
                        continue;
                    }
                    None => {
                        let why = format!("no answer from {authority}: {}", error.error());
                        return Err(ClientError::Unknown(why));
                    }
                },
            };
            return match timeout_at(end, read(authority, answer, limits, room)).await {
                Err(_) => Err(late(authority, limits)),
                Ok(response) => response,
            };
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
            Route::Separate(until) => asked < *until,
            // A request that waited for that attempt does not wait for another one.
            Route::Failed(at, _) => asked < *at,
        };
        if good {
            return Ok(route.clone());
        }
    }
    let opened = timeout_at(end, open(client, node, limits)).await;
    let opened = opened.unwrap_or_else(|_| Err("no connection in time".to_string()));
    let route = opened.unwrap_or_else(|why| {
        let why = format!("cannot reach {authority}: {why}");
        Route::Failed(Instant::now(), ClientError::NotSent(why))
    });
    *to = Some((authority.to_string(), route.clone()));
    Ok(route)
}

/// Connects, and asks for the upgrade.
async fn open(client: &Client, node: &PeerUrl, limits: Limits) -> Result<Route, String> {
    let Some(upgraded) = client.upgrade(node, PATH, PROTOCOL, limits.connect).await? else {
        return Ok(Route::Separate(Instant::now() + ASK_AGAIN));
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
    let (sender, driver) = shaken.map_err(|why| why.to_string())?;
    tokio::spawn(async move { drop(driver.await) });
    Ok(Route::Shared(sender))
}

#[cfg(test)]
mod tests;
