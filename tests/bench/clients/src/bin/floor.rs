//! A gRPC server that does nothing: the floor of `cargo xtask bench server`.
//!
//! It reads each Put or Range request, and sends a constant response. It has the gRPC stack,
//! runtime and allocator of a Raftwerk node, so what a node spends beyond it is the cost of
//! decoding, replicating and storing the request.

use std::future::pending;

use anyhow::{Context, Result};
use axum::body::Body;
use axum::http::{Request, Response, StatusCode};
use axum::response::IntoResponse;
use bytes::{Bytes, BytesMut};
use futures_util::future::BoxFuture;
use futures_util::{FutureExt, StreamExt, stream};
use prost::Message;
use raftwerk_net::grpc::{CallHeaders, Code, Messages, Responses};
use raftwerk_net::http2::{self, Service};
use tokio::net::TcpListener;
use tokio::runtime::Builder;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The fields of etcd's `RangeResponse` that the load generators check.
#[derive(Message)]
struct RangeResponse {
    #[prost(message, repeated, tag = "2")]
    kvs: Vec<KeyValue>,
    #[prost(int64, tag = "4")]
    count: i64,
}

#[derive(Message)]
struct KeyValue {
    #[prost(bytes, tag = "1")]
    key: Vec<u8>,
    #[prost(bytes, tag = "5")]
    value: Vec<u8>,
}

#[derive(Clone)]
struct Floor {
    range_response: Bytes,
}

impl Floor {
    fn new() -> Floor {
        // The sizes match the benchmark's keys and values.
        let pair = KeyValue {
            key: b"bench/0000000000".to_vec(),
            value: vec![b'x'; 256],
        };
        let response = RangeResponse {
            kvs: vec![pair],
            count: 1,
        };
        Floor {
            range_response: response.encode_to_vec().into(),
        }
    }
}

impl Service for Floor {
    fn call(&self, head: CallHeaders, mut requests: Messages) -> Responses {
        let response = match &head.path[..] {
            b"/etcdserverpb.KV/Put" => Ok(Bytes::new()),
            b"/etcdserverpb.KV/Range" => Ok(self.range_response.clone()),
            _ => Err(Code::Unimplemented.with_static("this server only has Put and Range")),
        };
        let respond = async move {
            while requests.next().await.transpose()?.is_some() {}
            response.map(Into::into)
        };
        stream::once(respond).boxed()
    }

    fn handle(&self, _: Request<Body>) -> BoxFuture<'_, Response<Body>> {
        async { StatusCode::NOT_FOUND.into_response() }.boxed()
    }

    fn set_busy(&self, _: bool) {}
}

fn main() -> Result<()> {
    let address = std::env::args().nth(1);
    let address = address.context("give the address to listen on, such as 127.0.0.1:7001")?;
    // A node also gives half the cores to its runtime.
    let workers = std::thread::available_parallelism()?.get().div_ceil(2);
    let mut runtime = Builder::new_multi_thread();
    let runtime = runtime.worker_threads(workers).enable_all().build()?;
    runtime.block_on(async {
        let listener = TcpListener::bind(&address).await;
        let listener = listener.with_context(|| format!("cannot listen on {address}"))?;
        let floor = Floor::new();
        loop {
            let (socket, _) = listener.accept().await?;
            socket.set_nodelay(true)?;
            let connection = http2::serve(socket, BytesMut::new(), floor.clone(), pending());
            tokio::spawn(connection);
        }
    })
}
