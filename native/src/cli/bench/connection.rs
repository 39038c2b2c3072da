//! One connection of `raftwerk bench`. It is opened again after it broke.

use super::Api;
use crate::api::etcd::proto::etcdserverpb::{PutRequest, RangeRequest};
use crate::cli::endpoints::Endpoints;
use crate::client::connect::Patience;
use crate::peer_url::PeerUrl;
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1;
use hyper::http::{HeaderValue, Request, StatusCode, Uri, header, request::Builder};
use hyper_util::rt::TokioIo;
use prost::Message;
use tokio::sync::Mutex;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// The window of a gRPC connection, and of each call: it must not be what is measured.
const WINDOW_BYTES: u32 = 16 << 20;

/// One request.
pub enum Work {
    Put(String, Bytes),
    Get(String),
    Nothing,
}

pub struct Connection<'a> {
    to: &'a Endpoints,
    url: PeerUrl,
    api: Api,
    /// The gRPC methods of the kinds of [`Work`].
    methods: [Uri; 3],
    sender: Mutex<Option<Sender>>,
}

enum Sender {
    Grpc(h2::client::SendRequest<Bytes>),
    Http(http1::SendRequest<Full<Bytes>>),
}

impl Connection<'_> {
    pub async fn open(to: &Endpoints, url: PeerUrl, api: Api) -> Result<Connection<'_>> {
        let method = |path| format!("{url}/{path}").parse::<Uri>();
        let methods = [
            method("etcdserverpb.KV/Put")?,
            method("etcdserverpb.KV/Range")?,
            method("grpc.health.v1.Health/Check")?,
        ];
        let mut connection = Connection {
            to,
            url,
            api,
            methods,
            sender: Mutex::default(),
        };
        connection.sender = Mutex::new(Some(connection.dial().await?));
        Ok(connection)
    }

    async fn dial(&self) -> Result<Sender> {
        let (name, connect) = (self.to.patience(), self.to.patience());
        let stream = self
            .to
            .client()
            .dial(&self.url, Patience { name, connect })
            .await?;
        if let Api::Http = self.api {
            let (sender, driver) = http1::handshake(TokioIo::new(stream)).await?;
            tokio::spawn(driver);
            return Ok(Sender::Http(sender));
        }
        let (sender, driver) = h2::client::Builder::new()
            .initial_window_size(WINDOW_BYTES)
            .initial_connection_window_size(WINDOW_BYTES)
            // The library writes each longer message by itself.
            .handshake(tokio::io::BufWriter::with_capacity(64 << 10, stream))
            .await?;
        tokio::spawn(driver);
        Ok(Sender::Grpc(sender))
    }

    /// Sends a request, and reads its whole answer.
    pub async fn send(&self, work: Work) -> Result<()> {
        let mut slot = self.sender.lock().await;
        let sender = match slot.take() {
            Some(sender) => sender,
            None => Box::pin(self.dial()).await?,
        };
        match sender {
            Sender::Http(mut sender) => {
                sender.ready().await?;
                let response = sender.send_request(self.http(work)?).await?;
                let status = response.status();
                let body = response.collect().await?.to_bytes();
                *slot = Some(Sender::Http(sender));
                let text = || String::from_utf8_lossy(&body);
                match status {
                    StatusCode::OK => Ok(()),
                    StatusCode::NOT_FOUND if text().contains("\"not_found\"") => Ok(()),
                    _ => Err(format!("{status}: {}", text()).into()),
                }
            }
            Sender::Grpc(sender) => {
                let (mut sender, (request, message)) = (sender.ready().await?, self.grpc(work)?);
                let (response, mut stream) = sender.send_request(request, false)?;
                stream.send_data(message, true)?;
                *slot = Some(Sender::Grpc(sender.clone()));
                drop(slot);
                succeeded(response).await
            }
        }
    }

    fn signed(&self, request: Builder) -> Builder {
        self.to
            .credentials
            .iter()
            .fold(request, |request, (name, value)| {
                request.header(name, value)
            })
    }

    fn http(&self, work: Work) -> Result<Request<Full<Bytes>>> {
        let (request, body) = match work {
            Work::Put(key, value) => (Request::put(format!("/v1/kv/{key}")), value),
            Work::Get(key) => (
                Request::get(format!("/v1/kv/{key}?read=follower")),
                Bytes::new(),
            ),
            Work::Nothing => (Request::get("/version"), Bytes::new()),
        };
        Ok(self
            .signed(request)
            .header(header::HOST, &self.url.authority)
            .body(body.into())?)
    }

    fn grpc(&self, work: Work) -> Result<(Request<()>, Bytes)> {
        let [put, range, health] = &self.methods;
        let (method, message) = match work {
            Work::Put(key, value) => (
                put,
                PutRequest {
                    key: key.into(),
                    value,
                    ..Default::default()
                }
                .encode_to_vec(),
            ),
            Work::Get(key) => (
                range,
                RangeRequest {
                    key: key.into(),
                    ..Default::default()
                }
                .encode_to_vec(),
            ),
            Work::Nothing => (health, Vec::new()),
        };
        let request = self
            .signed(Request::post(method))
            .header(
                header::CONTENT_TYPE,
                HeaderValue::from_static("application/grpc"),
            )
            .header(header::TE, HeaderValue::from_static("trailers"));
        let framed = [&(message.len() as u64).to_be_bytes()[3..], &message].concat();
        Ok((request.body(())?, framed.into()))
    }
}

async fn succeeded(response: h2::client::ResponseFuture) -> Result<()> {
    let (head, mut body) = response.await?.into_parts();
    while let Some(data) = body.data().await {
        body.flow_control().release_capacity(data?.len())?;
    }
    let trailers = body.trailers().await?.unwrap_or(head.headers);
    let text = |name| trailers.get(name).and_then(|value| value.to_str().ok());
    match text("grpc-status") {
        Some("0") => Ok(()),
        _ => Err(text("grpc-message")
            .unwrap_or("this is not a gRPC server")
            .into()),
    }
}
