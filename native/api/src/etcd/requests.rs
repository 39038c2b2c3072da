//! Converts etcd requests to store operations.

use super::pb::compare::{CompareResult, CompareTarget, TargetUnion};
use super::pb::range_request::{SortOrder, SortTarget};
use super::pb::{self, request_op::Request};
use raftwerk_kv::{CommandError, Compare, Keys, Operation, Order, Payload, Put, Range};
use raftwerk_kv::{Relation, StoreError, Target, Transaction};
use raftwerk_net::grpc::{Code::InvalidArgument, Status};
use std::ops::RangeInclusive;

const BAD_SORT: Status = InvalidArgument.with_static("etcdserver: invalid sort option");
const BAD_COMPARE: Status = InvalidArgument.with_static("unknown result or target in a comparison");

/// The keys that etcd's `key` and `range_end` fields name. An empty end means just `key`, and a
/// single zero byte means all keys from `key` on.
pub fn keys(key: &[u8], end: &[u8]) -> Result<Keys, Status> {
    Ok(match end {
        _ if key.is_empty() => return Err(super::errors::invalid(CommandError::EmptyKey)),
        [] => Keys::One(key.into()),
        [0] => Keys::From(key.into()),
        _ => Keys::Between(key.into(), end.into()),
    })
}

/// Converts a limit or revision. Negative values mean "unset", like 0.
pub fn unsigned(number: i64) -> u64 {
    number.try_into().unwrap_or(0)
}

pub fn range(request: &pb::RangeRequest) -> Result<Range, Status> {
    Ok(Range {
        keys: keys(&request.key, &request.range_end)?,
        revision: unsigned(request.revision),
        limit: unsigned(request.limit),
        modified: revision_bounds(request.min_mod_revision, request.max_mod_revision),
        created: revision_bounds(request.min_create_revision, request.max_create_revision),
        order: match request.sort_target.try_into().or(Err(BAD_SORT))? {
            SortTarget::Key => Order::Key,
            SortTarget::Version => Order::Version,
            SortTarget::Create => Order::CreateRevision,
            SortTarget::Mod => Order::ModRevision,
            SortTarget::Value => Order::Value,
        },
        descending: SortOrder::Descend == request.sort_order.try_into().or(Err(BAD_SORT))?,
        keys_only: request.keys_only,
        count_only: request.count_only,
    })
}

/// Converts the bounds of a revision filter. A `max` of 0 means no upper bound.
fn revision_bounds(min: i64, max: i64) -> RangeInclusive<u64> {
    unsigned(min)..=if max == 0 { u64::MAX } else { unsigned(max) }
}

pub fn put(request: &pb::PutRequest) -> Result<Operation, Status> {
    if request.key.is_empty() {
        return Err(super::errors::invalid(CommandError::EmptyKey));
    }
    if request.ignore_value && !request.value.is_empty() {
        return Err(InvalidArgument.with_static("etcdserver: value is provided"));
    }
    if request.ignore_lease && request.lease != 0 {
        return Err(InvalidArgument.with_static("etcdserver: lease is provided"));
    }
    Ok(Operation::Put(Put {
        key: request.key[..].into(),
        value: (!request.ignore_value).then(|| request.value[..].into()),
        lease: (!request.ignore_lease).then_some(request.lease),
        previous: request.prev_kv,
    }))
}

pub fn delete(request: &pb::DeleteRangeRequest) -> Result<Operation, Status> {
    Ok(Operation::Delete {
        keys: keys(&request.key, &request.range_end)?,
        previous: request.prev_kv,
    })
}

/// Converts a transaction. The recursion is safe, because the protobuf decoder has already limited
/// the nesting depth.
pub fn transaction(request: &pb::TxnRequest) -> Result<Transaction, Status> {
    let branch =
        |operations: &[pb::RequestOp]| operations.iter().map(operation).collect::<Result<_, _>>();
    Ok(Transaction {
        compares: request
            .compare
            .iter()
            .map(compare)
            .collect::<Result<_, _>>()?,
        success: branch(&request.success)?,
        failure: branch(&request.failure)?,
    })
}

fn operation(operation: &pb::RequestOp) -> Result<Operation, Status> {
    // etcd reports an empty operation as "key not found".
    match operation
        .request
        .as_ref()
        .ok_or(StoreError::NoSuchKey)
        .map_err(super::errors::rejected)?
    {
        Request::RequestRange(request) => range(request).map(Operation::Range),
        Request::RequestPut(request) => put(request),
        Request::RequestDeleteRange(request) => delete(request),
        Request::RequestTxn(request) => transaction(request).map(Operation::Transaction),
    }
}

fn compare(request: &pb::Compare) -> Result<Compare, Status> {
    use {CompareTarget as Of, TargetUnion as With};
    let target = request.target.try_into().or(Err(BAD_COMPARE))?;
    // As in etcd, a value whose type does not match the target counts as zero.
    let number = match (target, &request.target_union) {
        (Of::Version, Some(With::Version(number)))
        | (Of::Create, Some(With::CreateRevision(number)))
        | (Of::Mod, Some(With::ModRevision(number)))
        | (Of::Lease, Some(With::Lease(number))) => *number,
        _ => 0,
    };
    Ok(Compare {
        keys: keys(&request.key, &request.range_end)?,
        relation: match request.result.try_into().or(Err(BAD_COMPARE))? {
            CompareResult::Equal => Relation::Equal,
            CompareResult::Greater => Relation::Greater,
            CompareResult::Less => Relation::Less,
            CompareResult::NotEqual => Relation::NotEqual,
        },
        target: match (target, &request.target_union) {
            (Of::Version, _) => Target::Version(number),
            (Of::Create, _) => Target::CreateRevision(number),
            (Of::Mod, _) => Target::ModRevision(number),
            (Of::Lease, _) => Target::Lease(number),
            (Of::Value, Some(With::Value(value))) => Target::Value(value[..].into()),
            (Of::Value, _) => Target::Value(Payload::default()),
        },
    })
}
