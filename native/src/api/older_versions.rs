//! What the API needs only while a node of the release 698b3da is in the cluster.

use super::ApiCall;
use super::query;
use crate::client::{Client, ClientError, Limits, Response};
use axum::http::HeaderMap;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

/// Whether a leader of this feature level serves `/v1/propose`. Others get the client's HTTP request.
pub fn takes_typed_writes(level: Option<u8>) -> bool {
    level >= Some(5)
}

/// Names the key after which a list begins, instead of its cursor, which such a leader does not know.
pub fn replace_cursor(call: &mut ApiCall, after: &[u8]) {
    call.target = query::with(&call.target, "after", &query::bytes::after(after), "next");
}

/// Forwards requests to a leader without `/v1/forward`, each on a connection of its own.
pub struct SingleRequests {
    client: Client,
    connections: Semaphore,
}

impl SingleRequests {
    /// With at most this many connections at a time.
    pub fn new(client: Client, connections: usize) -> SingleRequests {
        let connections = Semaphore::new(connections);
        SingleRequests {
            client,
            connections,
        }
    }

    pub async fn request(
        &self,
        call: &ApiCall,
        url: &str,
        headers: HeaderMap,
        limits: Limits,
    ) -> Result<Response, ClientError> {
        let end = Instant::now() + limits.total;
        let Ok(Ok(_permit)) = timeout_at(end, self.connections.acquire()).await else {
            return Err(ClientError::NotSent(
                "too many requests are waiting for it".to_string(),
            ));
        };
        let (method, body) = (call.method.clone(), call.body.clone());
        self.client
            .request(method, url, headers, body, limits.until(end))
            .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::line::Line;
    use axum::http::Method;
    use futures_util::future::join_all;
    use hyper_util::{rt::TokioIo, service::TowerToHyperService};
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

    #[tokio::test]
    async fn a_leader_without_a_line_gets_a_few_connections() {
        let socket = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", socket.local_addr().unwrap());
        let routes = axum::Router::new().route("/", axum::routing::get(async || "ok"));
        let came = Arc::new(AtomicUsize::new(0));
        let count = Arc::clone(&came);
        tokio::spawn(async move {
            while let Ok((stream, _)) = socket.accept().await {
                count.fetch_add(1, Relaxed);
                let (http, service) = (
                    hyper::server::conn::http1::Builder::new(),
                    TowerToHyperService::new(routes.clone()),
                );
                tokio::spawn(http.serve_connection(TokioIo::new(stream), service));
            }
        });
        let (call, limits) = (
            ApiCall::read(Default::default(), 0).await.unwrap(),
            Limits::default(),
        );
        let line = Line::new(Client::default());
        let sent = line.request(
            Method::GET,
            &url,
            HeaderMap::new(),
            call.body.clone(),
            limits,
            call.room.clone(),
        );
        assert!(sent.await.unwrap().is_none());
        let single = SingleRequests::new(Client::default(), 4);
        for answer in
            join_all((0..100).map(|_| single.request(&call, &url, HeaderMap::new(), limits))).await
        {
            assert_eq!(answer.unwrap().body, "ok");
        }
        assert!(came.load(Relaxed) <= 1 + 4, "{came:?} connections");
    }
}
