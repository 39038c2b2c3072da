//! Builds requests, and sends them with retries.
//!
//! Transactions carry all data in base64. Unlike JSON escapes, its overhead is fixed, so a
//! transaction within the store's size limit also fits in a request body.

use crate::{Bytes, Error, Request, Response, Transport};
use base64::prelude::{BASE64_STANDARD, Engine};
use raftwerk_wire::problem::{self, ErrorKind};
use raftwerk_wire::transaction::{Condition, Step, Txn};
use serde::de::DeserializeOwned;

pub fn encode(bytes: &[u8]) -> Option<String> {
    Some(BASE64_STANDARD.encode(bytes))
}

/// A key or value of a response, which has a base64 form unless the text is exact.
pub fn decode_bytes(text: &str, base64: Option<&str>) -> Result<Bytes, Error> {
    match base64 {
        Some(base64) => BASE64_STANDARD
            .decode(base64)
            .map(Bytes::from)
            .map_err(|_| Error::BadResponse),
        None => Ok(text.as_bytes().into()),
    }
}

pub fn get(key: &[u8]) -> Step {
    Step::Get {
        key: String::new(),
        key_base64: encode(key),
    }
}

pub fn put(key: &[u8], value: &[u8], lease: Option<i64>) -> Step {
    Step::Put {
        key: String::new(),
        key_base64: encode(key),
        value: String::new(),
        value_base64: encode(value),
        lease,
    }
}

pub fn delete(key: &[u8]) -> Step {
    Step::Delete {
        key: String::new(),
        key_base64: encode(key),
    }
}

pub fn delete_prefix(prefix: &[u8]) -> Step {
    Step::DeletePrefix {
        prefix: None,
        prefix_base64: encode(prefix),
    }
}

/// Revision 0 requires that the key does not exist.
pub fn has_revision(key: &[u8], revision: u64) -> Condition {
    Condition {
        key_base64: encode(key),
        mod_revision: Some(revision.cast_signed()),
        ..Condition::default()
    }
}

/// A transaction that writes one key, or deletes it for `None`, if it still has `revision`. Unlike a
/// `PUT`, it can carry any key and value that the store holds.
#[must_use]
pub fn conditional_write(
    key: &[u8],
    value: Option<&[u8]>,
    revision: u64,
    lease: Option<i64>,
) -> Request {
    transaction(&Txn {
        conditions: vec![has_revision(key, revision)],
        then: vec![value.map_or_else(|| delete(key), |value| put(key, value, lease))],
        otherwise: Vec::new(),
    })
}

pub fn transaction(txn: &Txn) -> Request {
    Request {
        path: "v1/txn".into(),
        range: None,
        body: Some(serde_json::to_string(txn).expect("a transaction is valid JSON")),
        is_write: txn
            .then
            .iter()
            .any(|step| !matches!(step, Step::Get { .. })),
    }
}

/// Has the server validate, route and authorize `steps` without executing them: they form the
/// `else` branch of a transaction without conditions. Returns their range, or `None` for `main`.
pub async fn probe(transport: &impl Transport, steps: Vec<Step>) -> Result<Option<String>, Error> {
    let txn = Txn {
        otherwise: steps,
        ..Txn::default()
    };
    Ok(send(transport, &transaction(&txn)).await.result?.range)
}

/// The result of a request's last attempt.
pub struct Sent {
    pub result: Result<Response, Error>,
    /// Whether any of the failed attempts may have been executed.
    pub may_have_executed: bool,
}

/// Sends a request that is safe to repeat.
pub async fn send(transport: &impl Transport, request: &Request) -> Sent {
    use ErrorKind::{Corrupt, NoSpace, Restoring};
    let mut may_have_executed = false;
    let mut failures = 0;
    loop {
        let result = transport.send(request).await;
        if let Err(problem) = &result {
            let kind = problem.error_kind();
            may_have_executed |= problem::may_have_executed(problem.status, Some(problem));
            failures += 1;
            let is_transient =
                kind.status() >= 500 && !matches!(kind, Corrupt | NoSpace | Restoring);
            if is_transient && transport.backoff(failures).await {
                continue;
            }
        }
        return Sent {
            result: result.map_err(Error::from),
            may_have_executed,
        };
    }
}

pub fn decode<T: DeserializeOwned>(response: &Response) -> Result<T, Error> {
    serde_json::from_slice(&response.body).map_err(|_| Error::BadResponse)
}
