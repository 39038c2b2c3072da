//! `txn`: several keys at one revision, if conditions hold.

use super::ClientFlags;
use super::endpoints::{Endpoints, read};
use super::output::{Failure, Output};
use super::words::{from_json, shown};
use clap::Args;
use hyper::body::Bytes;
use hyper::http::Method;
use raftwerk_api::limits::TXN_BYTES;
use raftwerk_wire::transaction::{StepResult, Txn, TxnResult};
use serde_json::json;
use std::io::Read;

pub const HELP: &str = "\
Take a lock, and write a key only together with it:
  raftwerk txn '{\"if\": [{\"key\": \"lock\", \"version\": 0}],
                 \"then\": [{\"do\": \"put\", \"key\": \"lock\", \"value\": \"me\"},
                          {\"do\": \"put\", \"key\": \"city\", \"value\": \"Bern\"}],
                 \"else\": [{\"do\": \"get\", \"key\": \"lock\"}]}'

A condition compares the value, version, create_revision or mod_revision of a key; a missing key has
version 0. `is` can be not_equal, greater or less. What to do: put, delete, delete_prefix, get, list,
txn. docs/http-api.md has the details.

The exit status is 0 whether or not the conditions hold: the first line says which part was done.";

/// Flags of `txn`.
#[derive(Debug, Args)]
pub struct TxnFlags {
    /// The transaction as JSON; `-` reads it from standard input.
    transaction: String,
    #[command(flatten)]
    pub(super) reach: ClientFlags,
}

/// `txn JSON`.
pub async fn txn(to: &Endpoints, flags: &TxnFlags) -> Result<Output, Failure> {
    let mut text = flags.transaction.clone();
    if text == "-" {
        text.clear();
        // One byte more than allowed is enough to notice that it is too long.
        let limit = TXN_BYTES as u64 + 1;
        let done = std::io::stdin()
            .lock()
            .take(limit)
            .read_to_string(&mut text);
        done.map_err(|why| Failure::new("input", format!("cannot read the transaction: {why}")))?;
    }
    // A mistake is found here even if there is no leader.
    serde_json::from_str::<Txn>(&text).map_err(|error| {
        let why = format!("this is not a transaction: {error}; see `raftwerk help txn`");
        Failure::new("bad_txn", why)
    })?;
    let (_, answer) = to.ask(Method::POST, "/v1/txn", Bytes::from(text)).await?;
    let result: TxnResult = read(&answer)?;
    let part = if result.succeeded { "then" } else { "else" };
    let mut plain = format!("{part}, revision {}\n", result.revision);
    lines(&result.results, &mut plain).map_err(|failure| Failure {
        unknown: true,
        ..failure
    })?;
    Ok(Output {
        json: json!(result),
        plain: plain.into_bytes(),
        note: None,
    })
}

/// What was read, one key per line as in `list`, and what was deleted.
fn lines(results: &[StepResult], plain: &mut String) -> Result<(), Failure> {
    for result in results {
        match result {
            StepResult::Put => {}
            StepResult::Delete { deleted: 1 } => plain.push_str("deleted 1 key\n"),
            StepResult::Delete { deleted } => plain.push_str(&format!("deleted {deleted} keys\n")),
            StepResult::Read { items, more } => {
                for item in items {
                    let key = from_json(&item.key, item.key_base64.as_deref())?;
                    let value = from_json(&item.value, item.value_base64.as_deref())?;
                    plain.push_str(&format!("{}\t{}\n", shown(&key), shown(&value)));
                }
                if *more {
                    plain.push_str("more follow\n");
                }
            }
            StepResult::Txn { results, .. } => lines(results, plain)?,
        }
    }
    Ok(())
}
