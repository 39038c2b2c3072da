//! The test client's gRPC calls.

use super::{Client, TIMEOUT};
use hyper::http::Request;
use prost::Message;
pub use raftwerk_api::etcd::proto::etcdserverpb as pb;
use raftwerk_net::client::channel::{Channel, ChannelOptions, Requests, Responses};
use raftwerk_net::client::{ClientError, Limits};
use raftwerk_wire::peer_url::PeerUrl;

impl Client {
    /// Opens a streaming call to a method such as `etcdserverpb.Watch/Watch`.
    pub async fn try_grpc(&self, method: &str) -> Result<(Requests, Responses), ClientError> {
        let options = ChannelOptions {
            limits: Limits::default(),
            window_bytes: 1 << 20,
            pings: false,
        };
        let open = || Channel::new(Default::default(), options);
        let url = PeerUrl::parse(&self.url).unwrap();
        let mut head = Request::post(format!("{url}/{method}")).body(()).unwrap();
        *head.headers_mut() = self.headers.clone();
        Box::pin(self.channel.get_or_init(open).call(&url, head)).await
    }

    /// Sends a call's only request, without waiting for a response.
    pub async fn grpc(&self, method: &str, request: impl Message) -> Responses {
        let (requests, responses) = self.try_grpc(method).await.unwrap();
        requests.finish(Some(&request.encode_to_vec()));
        responses
    }
}

/// Decodes the next response of a call that must succeed.
pub async fn response<M: Message + Default>(responses: &mut Responses) -> M {
    let message = tokio::time::timeout(TIMEOUT, responses.next()).await;
    M::decode(message.unwrap().unwrap().expect("a response")).unwrap()
}

/// A request to watch the future changes of a single key.
pub fn watch_key_request(key: &'static str) -> pb::WatchRequest {
    let no_range_end = "";
    let from_now = 0;
    watch_request(key, no_range_end, from_now)
}

/// A request to watch `key..range_end` from `start_revision`.
pub fn watch_request(
    key: &'static str,
    range_end: &'static str,
    start_revision: i64,
) -> pb::WatchRequest {
    let create = pb::WatchCreateRequest {
        key: key.into(),
        range_end: range_end.into(),
        start_revision,
        ..Default::default()
    };
    let request_union = Some(pb::watch_request::RequestUnion::CreateRequest(create));
    pb::WatchRequest { request_union }
}
