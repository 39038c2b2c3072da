//! A client of the lock or election `cc`, on each face of etcd's API.

use crate::rig::{BOUND, Fleet};
use base64::prelude::{BASE64_STANDARD, Engine};
use futures_util::SinkExt;
use hyper::http::{Method, Request};
use raftwerk_wire::client::{Item, ListPage};
use serde_json::{Value, json};
use std::fmt::Debug;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;

/// The path of a method in gRPC, and in the gateway.
pub type Paths = (&'static str, &'static str);
pub const LOCK: Paths = ("/v3lockpb.Lock/Lock", "lock/lock");
pub const CAMPAIGN: Paths = ("/v3electionpb.Election/Campaign", "election/campaign");
pub const OBSERVE: Paths = ("/v3electionpb.Election/Observe", "election/observe");

#[derive(Clone, Copy, Debug)]
pub enum Face {
    Grpc,
    Gateway,
    WebSocket,
}

/// A call in progress. Its client hangs up when this is dropped.
pub enum Call {
    Grpc(h2::client::ResponseFuture),
    Http(TcpStream),
}

impl Call {
    /// Waits for its end, and returns its gRPC code.
    pub async fn code(self) -> u64 {
        let code = async {
            match self {
                Call::Grpc(response) => {
                    let (head, mut body) = response.await.unwrap().into_parts();
                    while body.data().await.is_some() {}
                    let trailers = body.trailers().await.unwrap().unwrap_or(head.headers);
                    trailers["grpc-status"].to_str().unwrap().parse().unwrap()
                }
                Call::Http(mut socket) => {
                    let mut text = String::new();
                    socket.read_to_string(&mut text).await.unwrap();
                    let body = text.split_once("\r\n\r\n").unwrap().1;
                    let answer: Value = serde_json::from_str(body).unwrap();
                    answer["code"].as_u64().unwrap_or(0)
                }
            }
        };
        timeout(BOUND, code).await.expect("the call ends")
    }
}

#[derive(Clone)]
pub struct Client<'a> {
    pub fleet: &'a Fleet,
    pub node: u64,
    pub headers: Vec<(&'static str, String)>,
}

impl<'a> Client<'a> {
    pub fn new(fleet: &'a Fleet, node: u64) -> Client<'a> {
        let headers = Vec::new();
        Client {
            fleet,
            node,
            headers,
        }
    }

    pub fn sending(&self, name: &'static str, value: &str) -> Client<'a> {
        let mut client = self.clone();
        client.headers.push((name, value.to_string()));
        client
    }

    /// Grants the leases 1 to 3, and lets the first one hold the lock.
    pub async fn hold(&self) {
        for id in 1..=3 {
            self.post("lease/grant", json!({"ID": id, "TTL": 600}))
                .await;
        }
        self.post(LOCK.1, request(1, "")).await;
    }

    pub async fn unlock(&self, lease: u8) {
        let key = BASE64_STANDARD.encode(format!("cc/{lease}"));
        self.post("lock/unlock", json!({"key": key})).await;
    }

    /// A call of the gateway that has to succeed.
    pub async fn post(&self, path: &str, body: Value) -> Value {
        let (path, body) = (format!("/v3/{path}"), body.to_string());
        let answer = self
            .fleet
            .send(self.node, Method::POST, &path, &self.headers, &body);
        let answer = answer.await.unwrap();
        assert_eq!(answer.status, 200, "{path}: {:?}", answer.body);
        serde_json::from_slice(&answer.body).unwrap()
    }

    /// The keys of the queue, the holder first; `None`: the node cannot read them now.
    pub async fn queue(&self) -> Option<Vec<Item>> {
        let path = "/v1/kv?prefix=cc/";
        let answer = self
            .fleet
            .send(self.node, Method::GET, path, &self.headers, "");
        let mut page: ListPage = serde_json::from_slice(&answer.await.ok()?.body).ok()?;
        page.items.sort_by_key(|item| item.create_revision);
        Some(page.items)
    }

    /// Waits until the queue has these leases, each with the version of its key.
    pub async fn sees(&self, expected: &[(i64, u64)]) {
        let look = async || {
            let queue = self.queue().await?.into_iter();
            let lease = |item: &Item| i64::from_str_radix(&item.key[3..], 16).unwrap();
            Some(
                queue
                    .map(|item| (lease(&item), item.version))
                    .collect::<Vec<_>>(),
            )
        };
        until(look, |queue| queue.as_deref() == Some(expected)).await;
    }

    /// Begins a call on a connection of its own.
    pub async fn begin(&self, face: Face, paths: Paths, lease: u8, value: &str) -> Call {
        let body = request(lease, value).to_string();
        match face {
            Face::Grpc => {
                let start = [10, 2, b'c', b'c', 16, lease, 26, value.len() as u8];
                self.grpc(paths.0, &[&start, value.as_bytes()].concat())
                    .await
            }
            Face::Gateway => Call::Http(self.http(&format!("POST /v3/{}", paths.1), &body).await),
            Face::WebSocket => {
                let url = self.fleet.url(self.node).replace("http", "ws") + "/v3/" + paths.1;
                let mut request = url.into_client_request().unwrap();
                for (name, value) in &self.headers {
                    request.headers_mut().insert(*name, value.parse().unwrap());
                }
                let opened = tokio_tungstenite::client_async(request, self.connect().await);
                let (mut socket, _) = opened.await.unwrap();
                // The call takes only the first.
                for _ in 0..4 {
                    socket.feed(body.as_str().into()).await.unwrap();
                }
                socket.flush().await.unwrap();
                Call::Http(socket.into_inner())
            }
        }
    }

    /// Sends a request of HTTP/1.1, and returns its connection.
    pub async fn http(&self, start: &str, body: &str) -> TcpStream {
        let mut text = format!("{start} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n");
        for (name, value) in &self.headers {
            text += &format!("{name}: {value}\r\n");
        }
        text += &format!("content-length: {}\r\n\r\n{body}", body.len());
        let mut socket = self.connect().await;
        socket.write_all(text.as_bytes()).await.unwrap();
        socket
    }

    async fn grpc(&self, path: &str, message: &[u8]) -> Call {
        let (mut sender, driver) = h2::client::handshake(self.connect().await).await.unwrap();
        tokio::spawn(driver);
        let mut request = Request::post(self.fleet.url(self.node) + path);
        for (name, value) in &self.headers {
            request = request.header(*name, value);
        }
        let request = request.header("content-type", "application/grpc").body(());
        let (response, mut stream) = sender.send_request(request.unwrap(), false).unwrap();
        let framed = [&[0, 0, 0, 0, message.len() as u8], message].concat();
        stream.send_data(framed.into(), true).unwrap();
        Call::Grpc(response)
    }

    async fn connect(&self) -> TcpStream {
        let address = self.fleet.url(self.node).replace("http://", "");
        TcpStream::connect(address).await.unwrap()
    }
}

pub fn request(lease: u8, value: &str) -> Value {
    json!({"name": "Y2M=", "lease": lease, "value": BASE64_STANDARD.encode(value)})
}

/// Looks at something until it is as wanted.
pub async fn until<T: Debug>(look: impl AsyncFn() -> T, is_wanted: impl Fn(&T) -> bool) {
    let end = Instant::now() + BOUND;
    loop {
        let seen = look().await;
        if is_wanted(&seen) {
            return;
        }
        assert!(Instant::now() < end, "it stays at {seen:?}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}
