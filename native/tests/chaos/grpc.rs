//! Maps the checker's actions and watches to the etcd gRPC API.

use super::check::{Action, Change, Outcome, Reply};
use super::client::number;
use crate::common::Client;
use crate::common::grpc::{pb, watch_request};
use prost::Message;
use raftwerk_api::etcd::proto::mvccpb::event::EventType;
use raftwerk_net::client::channel::CallError;
use raftwerk_net::grpc::Code;

/// Makes a unary KV call. An error says whether it may have taken effect.
async fn call<M: Message + Default>(
    client: &Client,
    method: &str,
    request: impl Message,
) -> Result<M, Outcome> {
    let opened = client.try_grpc(&format!("etcdserverpb.KV/{method}")).await;
    let (requests, mut responses) = opened.map_err(|_| Outcome::NotExecuted)?;
    requests.finish(Some(&request.encode_to_vec()));
    let message = responses.next().await.map_err(|error| match error {
        CallError::Unknown(_) => Outcome::Unknown,
        CallError::Status(status) if status.code == Code::Unavailable => Outcome::Unknown,
        CallError::Status(status) if status.message.contains("learner") => Outcome::NotExecuted,
        CallError::Status(status) => panic!("{method} at {}: {status:?}", client.url),
    })?;
    Ok(M::decode(message.expect("a successful call has a response")).unwrap())
}

/// Sends one request. An error says whether it may have taken effect.
pub async fn send(client: &Client, key: u64, action: Action) -> Result<Reply, Outcome> {
    let key = bytes::Bytes::from(key.to_string());
    let put = |value: u64| pb::PutRequest {
        key: key.clone(),
        value: value.to_string().into(),
        ..Default::default()
    };
    let (header, changed) = match action {
        Action::Get => {
            let request = pb::RangeRequest {
                key,
                ..Default::default()
            };
            let response: pb::RangeResponse = call(client, "Range", request).await?;
            let found = response.kvs.last();
            return Ok(Reply::Unchanged {
                store_revision: Some(response.header.unwrap().revision as u64),
                key_revision: Some(found.map_or(0, |pair| pair.mod_revision as u64)),
                value: found.map(|pair| number(&pair.value)),
            });
        }
        Action::Put(value) => {
            let response: pb::PutResponse = call(client, "Put", put(value)).await?;
            (response.header, true)
        }
        Action::Delete => {
            let request = pb::DeleteRangeRequest {
                key,
                ..Default::default()
            };
            let response: pb::DeleteRangeResponse = call(client, "DeleteRange", request).await?;
            (response.header, response.deleted != 0)
        }
        Action::PutIf { revision, value } => {
            let request = Some(pb::request_op::Request::RequestPut(put(value)));
            let txn = pb::TxnRequest {
                compare: vec![pb::Compare {
                    key,
                    target: pb::compare::CompareTarget::Mod.into(),
                    target_union: Some(pb::compare::TargetUnion::ModRevision(revision as i64)),
                    ..Default::default()
                }],
                success: vec![pb::RequestOp { request }],
                failure: Vec::new(),
            };
            let response: pb::TxnResponse = call(client, "Txn", txn).await?;
            (response.header, response.succeeded)
        }
    };
    let revision = header.unwrap().revision as u64;
    if changed {
        return Ok(Reply::Changed(revision));
    }
    Ok(Reply::Unchanged {
        store_revision: Some(revision),
        key_revision: None,
        value: None,
    })
}

/// Delivers all changes from a revision on, until the watch ends.
pub async fn watch(client: &Client, from: u64, deliver: impl Fn(Change)) -> Option<()> {
    let (mut requests, mut responses) = client.try_grpc("etcdserverpb.Watch/Watch").await.ok()?;
    // In etcd, a zero byte as both the key and the range end selects all keys.
    let request = watch_request("\0", "\0", from as i64);
    requests.send(&request.encode_to_vec()).await;
    loop {
        let response = pb::WatchResponse::decode(responses.next().await.ok()??).unwrap();
        if response.canceled {
            return None;
        }
        for event in response.events {
            let pair = event.kv.as_ref().unwrap();
            deliver(Change {
                revision: pair.mod_revision as u64,
                key: number(&pair.key),
                value: (event.r#type() == EventType::Put).then(|| number(&pair.value)),
            });
        }
    }
}
