//! etcd's `KV` service. `Range` is in `list`.

use super::encode::Shared;
use super::errors::{COMPACTED, EtcdError, UNEXPECTED_RESULT, rejected};
use super::pb::{self, request_op::Request, response_op::Response};
use super::{EtcdCall, lease, requests, responses};
use crate::service::compaction::steps_before;
use raftwerk_channels::redaction::MARKER;
use raftwerk_kv::{Command, CommandResult, Operation, Put, StoreError, Transaction};
use raftwerk_net::background;
use raftwerk_net::grpc::Status;
use raftwerk_node::node::MAIN;
use raftwerk_node::settings::Settings;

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

pub async fn txn(
    call: EtcdCall,
    request: pb::TxnRequest,
) -> Result<Shared<pb::TxnResponse>, Status> {
    let transaction = requests::transaction(&request)?;
    let mut operations = request.success.iter().chain(&request.failure);
    let is_empty = request.success.is_empty() && request.failure.is_empty();
    let all_serializable = operations.all(|operation| {
        matches!(&operation.request, Some(Request::RequestRange(range)) if range.serializable)
    });
    // A transaction may be stale only if it has operations, and all are serializable reads.
    let linearizable = is_empty || !all_serializable;
    let result = call.transact(transaction, linearizable).await?;
    let response = background::run_if_large(move || txn_response(&call, result)).await?;
    Ok(Shared(response?))
}

pub async fn compact(
    call: EtcdCall,
    request: pb::CompactionRequest,
) -> Result<pb::CompactionResponse, Status> {
    let revision = request.revision.try_into().or(Err(COMPACTED))?;
    let store = call.linearizable_store().await?;
    // Compact a large history in steps, so that no single log entry takes long to apply.
    for step in background::run(move || steps_before(&store, revision)).await? {
        match call.write(Command::Compact { revision: step }).await {
            // Automatic compaction or another client may already have compacted this far.
            Ok(_) | Err(EtcdError::Rejected(StoreError::Compacted { .. })) => {}
            Err(error) => return Err(error.into()),
        }
    }
    let current = match call.write(Command::Compact { revision }).await {
        Ok(CommandResult::Compacted { revision: current }) => {
            // Report success even if recording the request fails, because the compaction is done.
            let _ = record_compaction(&call, revision).await;
            current
        }
        Ok(_) => return Err(UNEXPECTED_RESULT),
        // The revision is already compacted. As in etcd, that is an error if a client requested it
        // before. If automatic compaction was merely faster, the request succeeds.
        Err(EtcdError::Rejected(StoreError::Compacted { .. })) => {
            if !record_compaction(&call, revision).await? {
                return Err(COMPACTED);
            }
            call.revision()
        }
        Err(error) => return Err(error.into()),
    };
    // Hide earlier values from the console. An error would be wrong here too.
    let _ = call.write(MARKER).await;
    let header = call.header(current);
    Ok(pb::CompactionResponse { header })
}

/// Records in the settings that a client requested a compaction at `revision`. Returns false if a
/// client has already requested this compaction or a later one.
async fn record_compaction(call: &EtcdCall, revision: u64) -> Result<bool, Status> {
    let group = call.group.number();
    let record = |settings: &mut Settings| {
        let Settings {
            compacted, ranges, ..
        } = settings;
        let is_new = compacted.get(&group).is_none_or(|last| *last < revision);
        if is_new {
            // Also drop the entries of ranges that no longer exist.
            compacted.retain(|group, _| *group == MAIN || ranges.group(*group).is_some());
            compacted.insert(group, revision);
        }
        Ok(is_new)
    };
    call.change_settings(record).await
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
