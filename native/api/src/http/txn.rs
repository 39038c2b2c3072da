//! `POST /v1/txn`: conditional transactions over several keys.
//!
//! Reads have the same limits as a list, so that a follower can forward the response. After
//! [`LIST_BYTES`], keys are omitted and `more` is true. Keys are also omitted if the node has no
//! memory for them. An error would be wrong then, because the transaction has already executed.

use super::audit::Audit;
use super::body;
use super::call::HttpCall;
use super::kv::{session_error, take_fitting, validation_error};
use super::response::{HttpResult, with_range_header, with_revision_headers};
use super::sessions::session_of;
use crate::encoding::json::json_of;
use crate::encoding::{bytes, decoding};
use crate::limits::{LIST_BYTES, LIST_DEFAULT, LIST_MAX, TXN_BYTES};
use crate::service::errors::rejected;
use crate::service::groups::GroupRouter;
use crate::service::{Write, json_bound, page_bytes};
use axum::body::Body;
use axum::extract::State;
use axum::http::Request;
use raftwerk_kv::{
    Command, CommandResult as Stored, Compare, Detail, KeyValue, Keys, Limits, MAX_KEY_BYTES,
    Operation, OperationResult, Payload, Put, Range, Relation, Target, Transaction,
};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::transaction::{self as wire, Condition, Step, StepResult, Txn, TxnResult};
use std::sync::Arc;

/// The lease ID that detaches a key from any lease.
const NO_LEASE: i64 = 0;

/// `POST /v1/txn`.
pub async fn txn(
    State(groups): State<Arc<GroupRouter>>,
    audit: Audit,
    request: Request<Body>,
) -> HttpResult {
    let limits = limits(groups.node.request_limits.value_bytes);
    let call = HttpCall::read(request, TXN_BYTES.max(2 * limits.value_bytes)).await?;
    let text = call.body.clone();
    let audit_log = Arc::clone(&groups.node.audit);
    let entry = audit.clone();
    let decoded = decoding::decode(text.len(), move || {
        let transaction = parse(&text)?;
        if let Some(entry) = entry {
            entry.set_actions(audit_log.transaction(&transaction));
        }
        let command = Command::Transaction(transaction);
        let validated = command.validate_within(limits);
        validated.map_err(|error| validation_error(&error))?;
        Ok::<_, ApiError>(command)
    });
    let command = decoded.await.map_err(|_| ApiError::stopping())??;
    let session = session_of(&groups.node, &call)?;
    let max_keys_read = match &command {
        Command::Transaction(transaction) => keys_read(transaction),
        _ => 0,
    };
    // Reserve memory first if the transaction may read more keys than one list page.
    let response_bytes = if max_keys_read > LIST_MAX {
        LIST_BYTES + max_keys_read * size_of::<KeyValue>()
    } else {
        0
    };
    let write = Write {
        request: raftwerk_kv::Request { session, command },
        detail: Detail::Value,
        // The client gets at most one page of the keys that the transaction reads.
        paged: max_keys_read > 0,
        response_bytes,
    };
    let (group, applied) = groups.request(&call, &write).await?;
    match applied.result {
        Stored::Transaction {
            succeeded,
            revision,
            results,
        } => {
            if let Some(entry) = &audit {
                entry.keep_branch(succeeded);
            }
            // Reserve memory for the keys that were read. Those beyond `bytes_left` are omitted.
            let bytes_to_reserve = results_json_bound(&results).min(LIST_BYTES);
            let mut bytes_left = page_bytes(bytes_to_reserve).await;
            let result = move || TxnResult {
                succeeded,
                revision,
                results: step_results(&results, &mut bytes_left),
            };
            let response = json_of(bytes_to_reserve, result).await?;
            with_range_header(
                &group,
                Ok(with_revision_headers(
                    response,
                    applied.leader,
                    applied.term,
                    revision,
                )),
            )
        }
        Stored::Rejected(error) => Err(rejected(error)),
        other => Err(session_error(&other)),
    }
}

/// The size limits for a JSON transaction. They grow with `--max-request-bytes`, because `raftwerk
/// restore` must be able to write any value through this route that the etcd API accepts. Its
/// transaction also holds the key twice, in the put and in a condition, so the limit leaves room
/// for two keys.
fn limits(max_request_bytes: usize) -> Limits {
    let mut limits = Limits::DEFAULT;
    if max_request_bytes > limits.value_bytes {
        limits.value_bytes = Limits::MAX
            .value_bytes
            .min(max_request_bytes + 2 * MAX_KEY_BYTES);
    }
    limits
}

/// An upper bound on the keys that a transaction returns. Each read has a limit or a single key.
fn keys_read(transaction: &Transaction) -> usize {
    let operations = transaction.success.iter().chain(&transaction.failure);
    let keys = operations.map(|operation| match operation {
        // A read of a single key has no limit, which is stored as 0.
        Operation::Range(range) => range.limit.max(1) as usize,
        Operation::Transaction(inner) => keys_read(inner),
        Operation::Put(_) | Operation::Delete { .. } => 0,
    });
    keys.sum()
}

fn parse(text: &[u8]) -> Result<Transaction, ApiError> {
    transaction(body::object(text).map_err(|error| {
        let example =
            r#"{"if":[{"key":"a","value":"1"}],"then":[{"do":"put","key":"a","value":"2"}]}"#;
        ApiError::new(
            ErrorKind::BadTxn,
            format!("invalid transaction: {error}. Example: {example}"),
        )
    })?)
}

fn transaction(txn: Txn) -> Result<Transaction, ApiError> {
    let steps = |steps: Vec<Step>| steps.into_iter().map(operation).collect::<Result<_, _>>();
    Ok(Transaction {
        compares: txn
            .conditions
            .iter()
            .map(compare)
            .collect::<Result<_, _>>()?,
        success: steps(txn.then)?,
        failure: steps(txn.otherwise)?,
    })
}

/// The bytes of a text field or its base64 counterpart.
fn field_bytes(text: &str, base64: Option<&str>) -> Result<Payload, ApiError> {
    // The base64 field takes precedence, so an empty one would turn a prefix into all keys.
    if base64 == Some("") && !text.is_empty() {
        let message = "a base64 field is empty, but the corresponding text field is not. Nothing \
                   was done; omit one of them";
        return Err(ApiError::new(ErrorKind::BadTxn, message));
    }
    let bytes = bytes::decode_field(text, base64).map(Payload::from);
    bytes.ok_or_else(|| {
        ApiError::new(
            ErrorKind::BadTxn,
            "a field contains invalid base64. Nothing was done",
        )
    })
}

fn compare(condition: &Condition) -> Result<Compare, ApiError> {
    let Condition {
        key,
        key_base64,
        is,
        value,
        value_base64,
        create_revision,
        mod_revision,
        version,
    } = condition;
    let value = match (value, value_base64) {
        (None, None) => None,
        (text, base64) => Some(field_bytes(
            text.as_deref().unwrap_or_default(),
            base64.as_deref(),
        )?),
    };
    let targets = [
        value.map(Target::Value),
        create_revision.map(Target::CreateRevision),
        mod_revision.map(Target::ModRevision),
        version.map(Target::Version),
    ];
    let mut targets = targets.into_iter().flatten();
    let (Some(target), None) = (targets.next(), targets.next()) else {
        let message = "a condition needs exactly one of value, create_revision, mod_revision and \
                   version. Nothing was done";
        return Err(ApiError::new(ErrorKind::BadTxn, message));
    };
    Ok(Compare {
        keys: Keys::One(field_bytes(key, key_base64.as_deref())?),
        relation: match is {
            wire::Relation::Equal => Relation::Equal,
            wire::Relation::NotEqual => Relation::NotEqual,
            wire::Relation::Greater => Relation::Greater,
            wire::Relation::Less => Relation::Less,
        },
        target,
    })
}

fn operation(step: Step) -> Result<Operation, ApiError> {
    let delete = |keys| Operation::Delete {
        keys,
        previous: false,
    };
    Ok(match step {
        Step::Put {
            key,
            key_base64,
            value,
            value_base64,
            lease,
        } => Operation::Put(Put {
            key: field_bytes(&key, key_base64.as_deref())?,
            value: Some(field_bytes(&value, value_base64.as_deref())?),
            lease: Some(lease.unwrap_or(NO_LEASE)),
            previous: false,
        }),
        Step::Delete { key, key_base64 } => {
            delete(Keys::One(field_bytes(&key, key_base64.as_deref())?))
        }
        Step::DeletePrefix {
            prefix: None,
            prefix_base64: None,
        } => {
            let message =
                "delete_prefix needs a prefix; an empty one deletes every key. Nothing was done";
            return Err(ApiError::new(ErrorKind::BadTxn, message));
        }
        Step::DeletePrefix {
            prefix,
            prefix_base64,
        } => {
            let prefix = field_bytes(&prefix.unwrap_or_default(), prefix_base64.as_deref())?;
            delete(Keys::prefix(&prefix))
        }
        Step::Get { key, key_base64 } => {
            let key = field_bytes(&key, key_base64.as_deref())?;
            Operation::Range(Range::of(Keys::One(key)))
        }
        Step::List { limit: Some(0), .. } => {
            let message = "the list limit must be at least 1. Nothing was done";
            return Err(ApiError::new(ErrorKind::BadTxn, message));
        }
        Step::List {
            prefix,
            prefix_base64,
            limit,
        } => {
            let prefix = field_bytes(&prefix, prefix_base64.as_deref())?;
            let limit = limit.unwrap_or(LIST_DEFAULT as u64);
            Operation::Range(Range {
                limit: limit.min(LIST_MAX as u64),
                ..Range::of(Keys::prefix(&prefix))
            })
        }
        Step::Txn(inner) => Operation::Transaction(transaction(inner)?),
    })
}

/// An upper bound for the keys and values in JSON.
fn results_json_bound(results: &[OperationResult]) -> usize {
    let bound = |operation_result: &OperationResult| match operation_result {
        OperationResult::Range { found, .. } => json_bound(&found.items),
        OperationResult::Transaction { results, .. } => results_json_bound(results),
        OperationResult::Put { .. } | OperationResult::Deleted { .. } => 0,
    };
    results.iter().map(bound).sum()
}

/// The JSON results. `bytes_left` is the remaining response size for keys and values.
fn step_results(results: &[OperationResult], bytes_left: &mut usize) -> Vec<StepResult> {
    let result = |operation_result: &OperationResult| match operation_result {
        OperationResult::Put { .. } => StepResult::Put,
        OperationResult::Deleted { count, .. } => StepResult::Delete { deleted: *count },
        OperationResult::Range { found, .. } => {
            let items = take_fitting(&found.items, bytes_left);
            StepResult::Read {
                more: found.more || items.len() < found.items.len(),
                items,
            }
        }
        OperationResult::Transaction { succeeded, results } => StepResult::Txn {
            succeeded: *succeeded,
            results: step_results(results, bytes_left),
        },
    };
    results.iter().map(result).collect()
}
