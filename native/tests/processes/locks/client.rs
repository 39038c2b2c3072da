//! Operations on the lock or election `cc`, over each transport of the etcd API.

use crate::common::{Client, TIMEOUT, wait_until};
use base64::prelude::{BASE64_STANDARD, Engine};
use futures_util::SinkExt;
use raftwerk_api::etcd::proto::v3electionpb::CampaignRequest;
use raftwerk_net::client::channel::{CallError, Responses};
use raftwerk_wire::client::{Item, ListPage};
use serde_json::{Value, json};
use std::fmt::Debug;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// A method's gRPC path and its JSON gateway path.
#[derive(Clone, Copy)]
pub struct Paths {
    pub grpc: &'static str,
    pub gateway: &'static str,
}

pub const LOCK: Paths = Paths {
    grpc: "v3lockpb.Lock/Lock",
    gateway: "lock/lock",
};
pub const CAMPAIGN: Paths = Paths {
    grpc: "v3electionpb.Election/Campaign",
    gateway: "election/campaign",
};
pub const OBSERVE: Paths = Paths {
    grpc: "v3electionpb.Election/Observe",
    gateway: "election/observe",
};

#[derive(Clone, Copy, Debug)]
pub enum Transport {
    Grpc,
    Gateway,
    WebSocket,
}

/// A call in progress. Dropping it disconnects the client.
pub enum Call {
    Grpc(Box<Responses>),
    Http(TcpStream),
}

impl Call {
    /// Waits for the call to finish, and returns its gRPC status code.
    pub async fn code(self) -> u64 {
        let code = async {
            match self {
                Call::Grpc(responses) => match responses.discard().await {
                    Ok(()) => 0,
                    Err(CallError::Status(status)) => status.code as u64,
                    Err(error) => panic!("{error}"),
                },
                Call::Http(mut socket) => {
                    let mut text = String::new();
                    socket.read_to_string(&mut text).await.unwrap();
                    let body = text.split_once("\r\n\r\n").unwrap().1;
                    let response: Value = serde_json::from_str(body).unwrap();
                    response["code"].as_u64().unwrap_or(0)
                }
            }
        };
        timeout(TIMEOUT, code).await.expect("the call ends")
    }
}

/// A client that competes for the lock or election `cc`. Its key in the queue is `cc/LEASE`.
pub struct Contender(pub Client);

impl Contender {
    pub fn with_header(&self, name: &str, value: &str) -> Contender {
        Contender(self.0.with_headers(&[(name, value)]))
    }

    /// Grants the leases 1 to 3, and lets the first one hold the lock.
    pub async fn acquire_with_first_lease(&self) {
        for id in 1..=3 {
            self.post("lease/grant", json!({"ID": id, "TTL": 600}))
                .await;
        }
        self.post(LOCK.gateway, request(1, "")).await;
    }

    pub async fn unlock(&self, lease: u8) {
        let key = BASE64_STANDARD.encode(format!("cc/{lease}"));
        self.post("lock/unlock", json!({"key": key})).await;
    }

    /// Makes a gateway call that must succeed.
    pub async fn post(&self, path: &str, body: Value) -> Value {
        let path = format!("/v3/{path}");
        let body = body.to_string();
        let response = self.0.post(&path, &body).await;
        assert_eq!(response.status, 200, "{path}: {:?}", response.body);
        serde_json::from_slice(&response.body).unwrap()
    }

    /// The queue's keys with the holder first, or `None` if the node cannot serve the read.
    pub async fn queue(&self) -> Option<Vec<Item>> {
        let mut page: ListPage = self.0.try_json("/v1/kv?prefix=cc/").await?;
        page.items.sort_by_key(|item| item.create_revision);
        Some(page.items)
    }

    /// Waits until the queue consists of these `(lease, key version)` entries.
    pub async fn wait_for_queue(&self, expected: &[(i64, u64)]) {
        let probe = async || {
            let queue = self.queue().await?.into_iter();
            let lease = |item: &Item| i64::from_str_radix(&item.key["cc/".len()..], 16).unwrap();
            Some(
                queue
                    .map(|item| (lease(&item), item.version))
                    .collect::<Vec<_>>(),
            )
        };
        wait_until(probe, |queue| queue.as_deref() == Some(expected)).await;
    }

    /// Starts a call with this lease ID on a new connection.
    pub async fn begin_with_lease(&self, transport: Transport, paths: Paths, lease: u8) -> Call {
        let value = "";
        let body = request(lease, value).to_string();
        match transport {
            Transport::Grpc => {
                // The lock and observe requests are subsets of this message.
                let request = CampaignRequest {
                    name: "cc".into(),
                    lease: lease.into(),
                    value: value.to_string().into(),
                };
                let client = self.0.with_url(&self.0.url);
                Call::Grpc(Box::new(client.grpc(paths.grpc, request).await))
            }
            Transport::Gateway => Call::Http(
                self.http(&format!("POST /v3/{}", paths.gateway), &body)
                    .await,
            ),
            Transport::WebSocket => {
                let mut socket = self.0.websocket(&format!("/v3/{}", paths.gateway)).await;
                // Send extra messages, which the call must ignore.
                for _ in 0..4 {
                    socket.feed(body.as_str().into()).await.unwrap();
                }
                socket.flush().await.unwrap();
                Call::Http(socket.into_inner())
            }
        }
    }

    /// Sends an HTTP/1.1 request and returns its connection without reading the response.
    pub async fn http(&self, start: &str, body: &str) -> TcpStream {
        let mut text = format!("{start} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n");
        for (name, value) in &self.0.headers {
            text += &format!("{name}: {}\r\n", value.to_str().unwrap());
        }
        text += &format!("content-length: {}\r\n\r\n{body}", body.len());
        let mut socket = self.0.tcp().await;
        socket.write_all(text.as_bytes()).await.unwrap();
        socket
    }
}

/// The JSON body of a lock or campaign request for the name `cc` (`Y2M=` in base64).
pub fn request(lease: u8, value: &str) -> Value {
    json!({"name": "Y2M=", "lease": lease, "value": BASE64_STANDARD.encode(value)})
}
