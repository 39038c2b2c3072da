//! Sends the same requests over each API. Responses are read completely and discarded.

use std::net::SocketAddr;

use anyhow::{Result, bail, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use etcd_client::{DeleteOptions, GetOptions, KvClient};
use http_body_util::BodyExt;
use hyper::Request;
use hyper::header::AUTHORIZATION;
use hyper_util::client::legacy::{self, connect::HttpConnector};
use hyper_util::rt::TokioExecutor;
use serde_json::json;
use tonic::transport::Endpoint;

#[derive(Clone, Copy, Debug)]
pub enum Api {
    Grpc,
    /// The etcd JSON gateway.
    Gateway,
    /// Raftwerk's HTTP API.
    Http,
}

impl Api {
    pub fn named(name: &str) -> Result<Api> {
        Ok(match name {
            "grpc" => Api::Grpc,
            "gateway" => Api::Gateway,
            "http" => Api::Http,
            _ => bail!("unknown API {name:?}; choose grpc, gateway or http"),
        })
    }
}

/// A request. `List` and `Delete` take a prefix.
#[derive(Clone, Copy)]
pub enum Operation<'a> {
    /// Writes a value of this many bytes.
    Put(&'a str, usize),
    List(&'a str),
    Delete(&'a str),
    /// The callback gets the size of each chunk of events. A watch ends only with an error.
    Watch(&'a str, &'a dyn Fn(usize)),
    /// Logs in as root with this password.
    LogIn(&'a str),
}

/// A client of one node. Its connections are opened lazily and kept alive.
pub struct Client {
    api: Api,
    node: SocketAddr,
    token: String,
    grpc: etcd_client::Client,
    http: legacy::Client<HttpConnector, String>,
}

impl Client {
    pub async fn new(node: SocketAddr, api: Api, token: &str) -> Result<Client> {
        let endpoint = Endpoint::try_from(format!("http://{node}"))?;
        let mut connector = HttpConnector::new();
        connector.set_nodelay(true);
        Ok(Client {
            api,
            node,
            token: token.to_owned(),
            grpc: crate::secure::with_token(&endpoint, Some(token)).await?,
            http: legacy::Client::builder(TokioExecutor::new()).build(connector),
        })
    }

    /// A gRPC KV client, regardless of this client's API.
    pub fn kv(&self) -> KvClient {
        self.grpc.kv_client().max_decoding_message_size(usize::MAX)
    }

    /// Sends a request over this client's API, and reads the whole response.
    pub async fn send(&self, operation: Operation<'_>) -> Result<()> {
        let ((method, path, body), token) = match self.api {
            Api::Grpc => return self.send_grpc(operation).await,
            Api::Gateway => (gateway_request(operation), self.token.clone()),
            Api::Http => (http_request(operation), format!("Bearer {}", self.token)),
        };
        let request = Request::builder()
            .method(method)
            .uri(format!("http://{}{path}", self.node))
            .header(AUTHORIZATION, token);
        let mut response = self.http.request(request.body(body)?).await?;
        let status = response.status();
        if !status.is_success() {
            let body = response.collect().await?.to_bytes();
            bail!("{status}: {}", String::from_utf8_lossy(&body));
        }
        while let Some(frame) = response.frame().await {
            if let (Some(data), Operation::Watch(_, received)) = (frame?.data_ref(), operation) {
                received(data.len());
            }
        }
        ensure!(
            !matches!(operation, Operation::Watch(..)),
            "the watch has ended"
        );
        Ok(())
    }

    /// Sends a request over gRPC.
    async fn send_grpc(&self, operation: Operation<'_>) -> Result<()> {
        match operation {
            Operation::Put(key, bytes) => {
                self.kv().put(key, vec![b'x'; bytes], None).await?;
            }
            Operation::List(prefix) => {
                let options = GetOptions::new().with_prefix();
                self.kv().get(prefix, Some(options)).await?;
            }
            Operation::Delete(prefix) => {
                let options = DeleteOptions::new().with_prefix();
                self.kv().delete(prefix, Some(options)).await?;
            }
            Operation::Watch(key, received) => {
                let watches = self.grpc.watch_client();
                let mut watches = watches.max_decoding_message_size(usize::MAX);
                let mut watch = watches.watch(key, None).await?;
                while let Some(response) =
                    watch.message().await?.filter(|update| !update.canceled())
                {
                    let pairs = response.events().iter().filter_map(|event| event.kv());
                    received(pairs.map(|pair| pair.value().len()).sum());
                }
                bail!("the watch has ended");
            }
            Operation::LogIn(password) => {
                let mut auth = self.grpc.auth_client();
                auth.authenticate("root".into(), password.into()).await?;
            }
        }
        Ok(())
    }
}

/// Method, path and body.
type RequestParts = (&'static str, String, String);

fn gateway_request(operation: Operation) -> RequestParts {
    let base64 = |text: &str| BASE64_STANDARD.encode(text);
    // The byte 0x7f sorts after every character in the benchmark's keys.
    let prefix_range =
        |first| json!({"key": base64(first), "range_end": base64(&format!("{first}\x7f"))});
    let (path, body) = match operation {
        Operation::Put(key, bytes) => {
            // Three bytes encode without padding, so their encoding can be repeated.
            let value = base64("xxx").repeat(bytes / 3);
            ("kv/put", json!({"key": base64(key), "value": value}))
        }
        Operation::List(prefix) => ("kv/range", prefix_range(prefix)),
        Operation::Delete(prefix) => ("kv/deleterange", prefix_range(prefix)),
        Operation::Watch(key, _) => ("watch", json!({"create_request": {"key": base64(key)}})),
        Operation::LogIn(password) => (
            "auth/authenticate",
            json!({"name": "root", "password": password}),
        ),
    };
    ("POST", format!("/v3/{path}"), body.to_string())
}

fn http_request(operation: Operation) -> RequestParts {
    let get = |path| ("GET", path, String::new());
    match operation {
        Operation::Put(key, bytes) => ("PUT", format!("/v1/kv/{key}"), "x".repeat(bytes)),
        Operation::List(prefix) => get(format!("/v1/kv?prefix={prefix}&limit=1000")),
        Operation::Delete(prefix) => {
            let txn = json!({"then": [{"do": "delete_prefix", "prefix": prefix}]});
            ("POST", "/v1/txn".into(), txn.to_string())
        }
        Operation::Watch(key, _) => get(format!("/v1/watch?key={key}")),
        Operation::LogIn(password) => {
            let login = json!({"user": "root", "password": password});
            ("POST", "/v1/tokens".into(), login.to_string())
        }
    }
}
