//! Requests and watches over gRPC. The messages are written out here, with only the fields of etcd's
//! that are used, so that they do not depend on the server's definitions.

use super::check::{Action, Answer, Change, Outcome};
use super::client::number;
use hyper::http::Request;
use prost::Message;
use raftwerk_net::client::channel::{CallError, Channel, ChannelOptions, Requests, Responses};
use raftwerk_net::client::{Client, Limits};
use raftwerk_net::grpc::Code;
use raftwerk_wire::peer_url::PeerUrl;

/// The value of `Compare.target` for the revision of a key, and that of `Event.type` for a deletion.
const MOD: u64 = 2;
const DELETE: u64 = 1;

#[derive(Message)]
struct Header {
    #[prost(uint64, tag = 3)]
    revision: u64,
}

#[derive(Message)]
struct KeyValue {
    #[prost(string, tag = 1)]
    key: String,
    #[prost(uint64, tag = 3)]
    mod_revision: u64,
    #[prost(string, tag = 5)]
    value: String,
}

#[derive(Message)]
struct RangeResponse {
    #[prost(message, required, tag = 1)]
    header: Header,
    #[prost(message, optional, tag = 2)]
    found: Option<KeyValue>,
}

/// That of a put, a deletion or a transaction.
#[derive(Message)]
struct WriteResponse {
    #[prost(message, required, tag = 1)]
    header: Header,
    #[prost(bool, tag = 2)]
    deleted_or_succeeded: bool,
}

#[derive(Message)]
struct WatchResponse {
    #[prost(bool, tag = 4)]
    canceled: bool,
    #[prost(message, repeated, tag = 11)]
    events: Vec<Event>,
}

#[derive(Message)]
struct Event {
    #[prost(uint64, tag = 1)]
    kind: u64,
    #[prost(message, required, tag = 2)]
    pair: KeyValue,
}

/// A field of a request that holds bytes or another message. A message is its fields in a row.
fn nested(tag: u32, content: impl Into<Vec<u8>>) -> Vec<u8> {
    let (content, mut field): (Vec<u8>, _) = (content.into(), Vec::new());
    prost::encoding::bytes::encode(tag, &content, &mut field);
    field
}

fn integer(tag: u32, content: u64) -> Vec<u8> {
    let mut field = Vec::new();
    prost::encoding::uint64::encode(tag, &content, &mut field);
    field
}

/// To one node.
pub struct Connection {
    channel: Channel,
    url: PeerUrl,
}

impl Connection {
    pub fn new(url: &str) -> Connection {
        let options = ChannelOptions {
            limits: Limits::default(),
            window_bytes: 1 << 20,
            pings: false,
        };
        Connection {
            channel: Channel::new(Client::default(), options),
            url: PeerUrl::parse(url).unwrap(),
        }
    }

    async fn call(&self, method: &str) -> Option<(Requests, Responses)> {
        let head = Request::post(format!("{}/etcdserverpb.{method}", self.url)).body(());
        self.channel.call(&self.url, head.unwrap()).await.ok()
    }

    /// The error is what follows from a request without an answer.
    pub async fn send(&self, key: u64, action: Action) -> Result<Answer, Outcome> {
        let key = key.to_string();
        let put = |value: u64| [nested(1, &*key), nested(2, value.to_string())].concat();
        let (method, request) = match action {
            Action::Get => ("KV/Range", nested(1, &*key)),
            Action::Put(value) => ("KV/Put", put(value)),
            Action::Delete => ("KV/DeleteRange", nested(1, &*key)),
            Action::PutIf { revision, value } => {
                let compare = [integer(2, MOD), nested(3, &*key), integer(6, revision)];
                let success = nested(2, put(value));
                (
                    "KV/Txn",
                    [nested(1, compare.concat()), nested(2, success)].concat(),
                )
            }
        };
        let (requests, mut responses) = self.call(method).await.ok_or(Outcome::Refused)?;
        requests.finish(Some(&request));
        let message = responses.next().await.map_err(|error| match error {
            CallError::Unknown(_) => Outcome::Unknown,
            CallError::Refused(status) if status.code == Code::Unavailable => Outcome::Unknown,
            CallError::Refused(status) if status.message.contains("learner") => Outcome::Refused,
            CallError::Refused(status) => panic!("{action:?} at {}: {status:?}", self.url),
        });
        let message = message?.expect("a call that succeeds has a response");
        let (header, key, value) = if action == Action::Get {
            let RangeResponse { header, found } = Message::decode(message).unwrap();
            let revision = found.as_ref().map_or(0, |pair| pair.mod_revision);
            (header, Some(revision), found.map(|pair| number(pair.value)))
        } else {
            let response = WriteResponse::decode(message).unwrap();
            if response.deleted_or_succeeded || matches!(action, Action::Put(_)) {
                return Ok(Answer::Changed(response.header.revision));
            }
            (response.header, None, None)
        };
        let store = Some(header.revision);
        Ok(Answer::Unchanged { store, key, value })
    }

    /// Delivers all changes from a revision on, until the watch ends.
    pub async fn watch(&self, from: u64, deliver: impl Fn(Change)) -> Option<()> {
        let (mut requests, mut responses) = self.call("Watch/Watch").await?;
        let create = [nested(1, "\0"), nested(2, "\0"), integer(3, from)];
        requests.send(&nested(1, create.concat())).await;
        loop {
            let response = WatchResponse::decode(responses.next().await.ok()??).unwrap();
            if response.canceled {
                return None;
            }
            for Event { kind, pair } in response.events {
                deliver(Change {
                    revision: pair.mod_revision,
                    key: number(&pair.key),
                    value: (kind != DELETE).then(|| number(&pair.value)),
                });
            }
        }
    }
}
