//! etcd's `KV` service. `Range` is in `list`.

use super::encode::Shared;
use super::errors::{COMPACTED, EtcdError, FUTURE, UNEXPECTED_RESULT, rejected};
use super::pb::{self, request_op::Request, response_op::Response};
use super::{EtcdCall, lease, requests, responses};
use crate::service::compaction::Compact;
use raftwerk_kv::{Command, CommandResult, Operation, Put, StoreError, Transaction};
use raftwerk_net::background;
use raftwerk_net::grpc::Status;
use raftwerk_wire::problem::ErrorKind;

pub async fn put(
    call: EtcdCall,
    request: pb::PutRequest,
) -> Result<Shared<pb::PutResponse>, Status> {
    let command = match requests::put(&request)? {
        // A plain put has a more compact log entry.
        Operation::Put(Put {
            key,
            value: Some(value),
            lease: Some(0),
            previous: false,
        }) => Command::Put { key, value },
        operation => single_operation(operation),
    };
    let written = call.write(command).await;
    // A put with `ignore_value` needs an existing key. If both the key and the lease are missing,
    // the store reports the key, as etcd does within a transaction. But for a single put, etcd
    // reports the lease.
    if request.lease != 0
        && matches!(written, Err(EtcdError::Rejected(StoreError::NoSuchKey)))
        && lease::remaining_ttl(&call, request.lease).await?.is_none()
    {
        return Err(rejected(StoreError::NoSuchLease));
    }
    let result = written?;
    let (header, prev_kv) = match result {
        CommandResult::Put { revision, .. } => (call.header(revision), None),
        result => match single_response(&call, result)? {
            (header, Response::ResponsePut(put)) => (header, put.prev_kv),
            _ => return Err(UNEXPECTED_RESULT),
        },
    };
    Ok(Shared(pb::PutResponse { header, prev_kv }))
}

pub async fn delete(
    call: EtcdCall,
    request: pb::DeleteRangeRequest,
) -> Result<Shared<pb::DeleteRangeResponse>, Status> {
    let command = single_operation(requests::delete(&request)?);
    let result = call.write(command).await?;
    let response = background::run_if_large(move || single_response(&call, result)).await?;
    let (header, Response::ResponseDeleteRange(deleted)) = response? else {
        return Err(UNEXPECTED_RESULT);
    };
    let response = pb::DeleteRangeResponse { header, ..deleted };
    Ok(Shared(response))
}

/// A transaction, converted for the store.
pub struct TxnRequest {
    transaction: Transaction,
    linearizable: bool,
}

/// Converts a transaction. This takes as long as decoding it.
pub fn convert_txn(request: &pb::TxnRequest) -> Result<TxnRequest, Status> {
    let transaction = requests::transaction(request)?;
    let mut operations = request.success.iter().chain(&request.failure);
    let is_empty = request.success.is_empty() && request.failure.is_empty();
    let all_serializable = operations.all(|operation| {
        matches!(&operation.request, Some(Request::RequestRange(range)) if range.serializable)
    });
    // A transaction may be stale only if it has operations, and all are serializable reads.
    let linearizable = is_empty || !all_serializable;
    Ok(TxnRequest {
        transaction,
        linearizable,
    })
}

pub async fn txn(call: EtcdCall, request: TxnRequest) -> Result<Shared<pb::TxnResponse>, Status> {
    let result = call
        .transact(request.transaction, request.linearizable)
        .await?;
    let response = background::run_if_large(move || txn_response(&call, result)).await?;
    Ok(Shared(response?))
}

pub async fn compact(
    call: EtcdCall,
    request: pb::CompactionRequest,
) -> Result<pb::CompactionResponse, Status> {
    let revision = request.revision.try_into().or(Err(COMPACTED))?;
    let compact = Compact {
        revision: Some(revision),
        rejects_repeats: true,
        allows_divergence: true,
        ..Compact::default()
    };
    let reply = call.submit(&compact).await.map_err(|error| match error {
        EtcdError::Node(error) if error.kind() == ErrorKind::FutureRevision => FUTURE,
        error => error.into(),
    })?;
    // Values that the console still shows are no error, because a client's retry would be rejected.
    let store_revision = reply.ok_or(COMPACTED)?.store_revision;
    let header = call.header(store_revision.unwrap_or_else(|| call.revision()));
    Ok(pb::CompactionResponse { header })
}

/// Wraps one operation in a transaction.
fn single_operation(operation: Operation) -> Command {
    Command::Transaction(Transaction {
        success: vec![operation],
        ..Transaction::default()
    })
}

/// Extracts the response from the result of a [`single_operation`].
fn single_response(
    call: &EtcdCall,
    result: CommandResult,
) -> Result<(Option<pb::ResponseHeader>, Response), Status> {
    let mut txn = txn_response(call, result)?;
    let response = txn.responses.pop().and_then(|op| op.response);
    Ok((txn.header, response.ok_or(UNEXPECTED_RESULT)?))
}

pub fn txn_response(call: &EtcdCall, result: CommandResult) -> Result<pb::TxnResponse, Status> {
    let CommandResult::Transaction {
        succeeded,
        revision,
        results,
    } = result
    else {
        return Err(UNEXPECTED_RESULT);
    };
    Ok(responses::transaction(
        call.header(revision),
        succeeded,
        results,
    ))
}
