//! A benchmark connection, which reconnects after a failure.

use super::Api;
use crate::client::endpoints::Endpoints;
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use raftwerk_api::etcd::proto::etcdserverpb::{PutRequest, RangeRequest};
use raftwerk_net::client::channel::{Channel, ChannelOptions};
use raftwerk_net::client::{self, Limits};
use raftwerk_wire::client::Problem;
use raftwerk_wire::peer_url::PeerUrl;
use raftwerk_wire::problem::ErrorKind;

use hyper::http::{Request, StatusCode, Uri, header, request::Builder};

use prost::Message;
use tokio::sync::Mutex;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// The HTTP/2 flow-control window, large enough not to limit throughput.
const WINDOW_BYTES: u32 = 16 << 20;

/// One request.
pub enum BenchRequest {
    Put(String, Bytes),
    Get(String),
    Nothing,
}

pub struct Connection<'a> {
    endpoints: &'a Endpoints,
    url: PeerUrl,
    /// The gRPC method for each [`BenchRequest`] variant, in order.
    methods: [Uri; 3],
    sender: Sender,
}

enum Sender {
    Grpc(Channel),
    Http(Mutex<Option<client::Connection>>),
}

impl Connection<'_> {
    pub async fn open(endpoints: &Endpoints, url: PeerUrl, api: Api) -> Result<Connection<'_>> {
        let method = |path| format!("{url}/{path}").parse::<Uri>();
        let methods = [
            method("etcdserverpb.KV/Put")?,
            method("etcdserverpb.KV/Range")?,
            method("grpc.health.v1.Health/Check")?,
        ];
        let sender = match api {
            Api::Http => Sender::Http(Mutex::new(Some(
                endpoints.client().connect(&url, limits(endpoints)).await?,
            ))),
            Api::Etcd => {
                let options = ChannelOptions {
                    limits: limits(endpoints),
                    window_bytes: WINDOW_BYTES,
                    pings: false,
                };
                let channel = Channel::new(endpoints.client().clone(), options);
                channel.open(&url).await?;
                Sender::Grpc(channel)
            }
        };
        Ok(Connection {
            endpoints,
            url,
            methods,
            sender,
        })
    }

    /// Sends a request and reads the complete response.
    pub async fn send(&self, bench_request: BenchRequest) -> Result<()> {
        match &self.sender {
            Sender::Http(idle) => {
                // The connection is put back only after a complete response, so a failure or a
                // timeout makes the next request reconnect.
                let mut idle = idle.lock().await;
                let mut connection = match idle.take() {
                    Some(connection) => connection,
                    None => {
                        Box::pin(
                            self.endpoints
                                .client()
                                .connect(&self.url, limits(self.endpoints)),
                        )
                        .await?
                    }
                };
                let response = connection.send(self.http(bench_request)?).await?;
                let status = response.status();
                let body = response.collect().await?.to_bytes();
                *idle = Some(connection);
                let kind =
                    || serde_json::from_slice::<Problem>(&body).map(|problem| problem.error_kind());
                // Reading a key that has not been written yet counts as a success.
                if status == StatusCode::OK || matches!(kind(), Ok(ErrorKind::NotFound)) {
                    return Ok(());
                }
                Err(format!("{status}: {}", String::from_utf8_lossy(&body)).into())
            }
            Sender::Grpc(channel) => {
                let (head, message) = self.grpc(bench_request)?;
                let (requests, responses) = channel.call(&self.url, head).await?;
                requests.finish(Some(&message));
                Ok(responses.discard().await?)
            }
        }
    }

    fn with_credentials(&self, request: Builder) -> Builder {
        self.endpoints
            .headers()
            .iter()
            .fold(request, |request, (name, value)| {
                request.header(name, value)
            })
    }

    fn http(&self, bench_request: BenchRequest) -> Result<Request<Full<Bytes>>> {
        let (request, body) = match bench_request {
            BenchRequest::Put(key, value) => (Request::put(format!("/v1/kv/{key}")), value),
            BenchRequest::Get(key) => (
                Request::get(format!("/v1/kv/{key}?read=follower")),
                Bytes::new(),
            ),
            BenchRequest::Nothing => (Request::get("/version"), Bytes::new()),
        };
        Ok(self
            .with_credentials(request)
            .header(header::HOST, &self.url.authority)
            .body(body.into())?)
    }

    fn grpc(&self, bench_request: BenchRequest) -> Result<(Request<()>, Vec<u8>)> {
        let [put, range, health] = &self.methods;
        let (method, message) = match bench_request {
            BenchRequest::Put(key, value) => (
                put,
                PutRequest {
                    key: key.into(),
                    value,
                    ..Default::default()
                }
                .encode_to_vec(),
            ),
            BenchRequest::Get(key) => (
                range,
                RangeRequest {
                    key: key.into(),
                    ..Default::default()
                }
                .encode_to_vec(),
            ),
            BenchRequest::Nothing => (health, Vec::new()),
        };
        Ok((
            self.with_credentials(Request::post(method)).body(())?,
            message,
        ))
    }
}

fn limits(endpoints: &Endpoints) -> Limits {
    Limits {
        connect: endpoints.timeout(),
        total: endpoints.timeout(),
        ..Limits::default()
    }
}
