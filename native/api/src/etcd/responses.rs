//! Converts store results to etcd responses, without copying keys or values.

use super::pb::{self, response_op::Response};
use super::proto::mvccpb::{self, event::EventType};
use bytes::Bytes;
use raftwerk_kv::{Change, Event, KeyValue, OperationResult, RangeResult};

type Header = Option<pb::ResponseHeader>;

pub fn key_value(item: KeyValue) -> mvccpb::KeyValue {
    mvccpb::KeyValue {
        key: Bytes::from_owner(item.key),
        create_revision: item.create_revision.cast_signed(),
        mod_revision: item.mod_revision.cast_signed(),
        version: item.version.cast_signed(),
        value: Bytes::from_owner(item.value),
        lease: item.lease,
    }
}

/// What etcd stores for a change.
pub fn record(change: Change) -> mvccpb::KeyValue {
    match change {
        Change::Put(item) => key_value(item),
        Change::Deleted { key, .. } => mvccpb::KeyValue {
            key: Bytes::from_owner(key),
            ..Default::default()
        },
    }
}

pub fn range(header: Header, found: RangeResult) -> pb::RangeResponse {
    pb::RangeResponse {
        header,
        kvs: found.items.into_iter().map(key_value).collect(),
        more: found.more,
        count: found.count.cast_signed(),
    }
}

pub fn transaction(
    header: Header,
    succeeded: bool,
    results: Vec<OperationResult>,
) -> pb::TxnResponse {
    let responses = results.into_iter().map(|result| pb::ResponseOp {
        response: Some(operation(result)),
    });
    pb::TxnResponse {
        header,
        succeeded,
        responses: responses.collect(),
    }
}

fn operation(result: OperationResult) -> Response {
    let header = |revision: u64| {
        Some(pb::ResponseHeader {
            revision: revision.cast_signed(),
            ..Default::default()
        })
    };
    match result {
        OperationResult::Range { revision, found } => {
            Response::ResponseRange(range(header(revision), found))
        }
        OperationResult::Put { revision, previous } => Response::ResponsePut(pb::PutResponse {
            header: header(revision),
            prev_kv: previous.map(key_value),
        }),
        OperationResult::Deleted {
            revision,
            count,
            previous,
        } => Response::ResponseDeleteRange(pb::DeleteRangeResponse {
            header: header(revision),
            deleted: count.cast_signed(),
            prev_kvs: previous.into_iter().map(key_value).collect(),
        }),
        OperationResult::Transaction { succeeded, results } => {
            // The header of a nested transaction carries no revision.
            Response::ResponseTxn(transaction(header(0), succeeded, results))
        }
    }
}

pub fn event(event: Event) -> mvccpb::Event {
    let (kind, item) = match event.change {
        Change::Put(item) => (EventType::Put, key_value(item)),
        Change::Deleted { key, revision } => {
            let key = Bytes::from_owner(key);
            let mod_revision = revision.cast_signed();
            (
                EventType::Delete,
                mvccpb::KeyValue {
                    key,
                    mod_revision,
                    ..Default::default()
                },
            )
        }
    };
    mvccpb::Event {
        r#type: kind.into(),
        kv: Some(item),
        prev_kv: event.previous.map(key_value),
    }
}
