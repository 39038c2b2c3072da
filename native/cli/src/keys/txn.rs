//! `txn`: runs a conditional multi-key transaction.

use crate::base::encoding::{decode_json_bytes, escape_bytes};
use crate::base::output::{self, CONDITION_FALSE, CommandKind, Failure, Output, warn};
use crate::client::endpoints::{Endpoints, parse_json};
use crate::client::{ClientFlags, execute};
use anyhow::{Result, anyhow, bail};
use clap::Args;
use hyper::body::Bytes;
use hyper::http::Method;
use raftwerk_api::limits::TXN_BYTES;
use raftwerk_wire::transaction::{Step, StepResult, Txn, TxnResult};
use serde_json::json;
use std::io::Read;
use std::path::Path;
use std::process::ExitCode;

pub const HELP: &str = "\
Example: acquire a lock and write a key atomically.
  raftwerk txn '{\"if\": [{\"key\": \"lock\", \"version\": 0}],
                 \"then\": [{\"do\": \"put\", \"key\": \"lock\", \"value\": \"me\"},
                          {\"do\": \"put\", \"key\": \"city\", \"value\": \"Bern\"}]}'

A condition compares a key's value, version, create_revision or mod_revision. A missing key has
version 0. Set `is` to not_equal, greater or less for other comparisons. The operations are put,
delete, delete_prefix, get, list and txn. See docs/reference/http-api.md.

The exit status is 3 if a condition is false and there are no `else` operations. The first output
line names the branch.

If the results do not fit in one response, a transaction that only read fails, and one that wrote
warns.";

const INCOMPLETE: &str = "some results are missing: a response holds 4 MiB, or less on a busy node, \
    and a list holds 100 keys, or up to 1,000 with `limit`. Use `raftwerk get` or `raftwerk list`";

/// Flags of `txn`.
#[derive(Debug, Args)]
pub struct TxnFlags {
    /// Transaction as JSON, or `-` to read it from standard input.
    transaction: String,
    /// Allow `delete_prefix` with an empty prefix, which matches every key.
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    pub client_flags: ClientFlags,
}

/// `txn JSON`.
pub fn run(flags: &TxnFlags) -> ExitCode {
    let client_flags = &flags.client_flags;
    let result = execute(client_flags, async |endpoints| txn(endpoints, flags).await);
    let was_skipped = matches!(result, Ok((_, true)));
    let output = result.map(|(output, _)| output);
    let status = output::print(output, client_flags.json, CommandKind::Write);
    if was_skipped {
        ExitCode::from(CONDITION_FALSE)
    } else {
        status
    }
}

/// Also returns whether a condition was false, with no `else` to handle that.
async fn txn(endpoints: &Endpoints, flags: &TxnFlags) -> Result<(Output, bool), Failure> {
    let text = match flags.transaction.as_str() {
        "-" => read_input().map_err(|err| Failure::new("input", err.to_string()))?,
        text => text.to_string(),
    };
    // Validate locally, so that syntax errors are reported even without a leader.
    let txn = serde_json::from_str::<Txn>(&text).map_err(|error| {
        let advice = match Path::new(&text).is_file() {
            true => "to read a file, use `raftwerk txn - < FILE`",
            false => "see `raftwerk help txn`",
        };
        Failure::new("bad_txn", format!("invalid transaction: {error}; {advice}"))
    })?;
    if deletes_every_key(&txn) && !flags.all {
        let message = "an empty `delete_prefix` matches every key. Nothing was done; add --all to \
                       delete all keys";
        return Err(Failure::new("usage", message));
    }
    let (_, response) = endpoints
        .request(Method::POST, "/v1/txn", Bytes::from(text))
        .await?;
    let result: TxnResult = parse_json(&response)?;
    if is_incomplete(&txn, result.succeeded, &result.results) {
        if !has_write(&result.results) {
            return Err(Failure::new(
                "too_large",
                format!("{INCOMPLETE}. Nothing was changed"),
            ));
        }
        // A failure would make scripts repeat the write.
        warn(&format!("the transaction was applied, but {INCOMPLETE}"));
    }
    let branch = if result.succeeded { "then" } else { "else" };
    let mut plain = format!("{branch}, revision {}\n", result.revision);
    // The transaction has been applied, so an error here must not claim that nothing was changed.
    format_results(&result.results, &mut plain).map_err(|failure| Failure {
        outcome_unknown: true,
        ..failure
    })?;
    let output = Output {
        json: json!(result),
        plain: plain.into_bytes(),
        note: None,
    };
    Ok((output, !result.succeeded && txn.otherwise.is_empty()))
}

/// Whether any branch has a `delete_prefix` with an empty prefix, as from an unset variable.
fn deletes_every_key(txn: &Txn) -> bool {
    txn.then
        .iter()
        .chain(&txn.otherwise)
        .any(|step| match step {
            Step::DeletePrefix {
                prefix,
                prefix_base64,
            } => prefix_base64.as_deref().or(prefix.as_deref()) == Some(""),
            Step::Txn(inner) => deletes_every_key(inner),
            _ => false,
        })
}

/// Whether a read returned fewer keys than it requested.
fn is_incomplete(txn: &Txn, succeeded: bool, results: &[StepResult]) -> bool {
    let steps = if succeeded { &txn.then } else { &txn.otherwise };
    steps.iter().zip(results).any(|pair| match pair {
        (Step::Txn(inner), StepResult::Txn { succeeded, results }) => {
            is_incomplete(inner, *succeeded, results)
        }
        (
            Step::List {
                limit: Some(limit), ..
            },
            StepResult::Read { items, more },
        ) => *more && (items.len() as u64) < *limit,
        (_, StepResult::Read { more, .. }) => *more,
        _ => false,
    })
}

fn has_write(results: &[StepResult]) -> bool {
    results.iter().any(|result| match result {
        StepResult::Put | StepResult::Delete { .. } => true,
        StepResult::Read { .. } => false,
        StepResult::Txn { results, .. } => has_write(results),
    })
}

fn read_input() -> Result<String> {
    // One byte more than allowed is enough to notice that it is too long.
    let mut input = std::io::stdin().take(TXN_BYTES as u64 + 1);
    let mut bytes = Vec::new();
    let length = input.read_to_end(&mut bytes);
    if length.map_err(|err| anyhow!("cannot read the transaction: {err}"))? > TXN_BYTES {
        bail!("a transaction must be at most {TXN_BYTES} bytes of JSON");
    }
    let text =
        String::from_utf8(bytes).map_err(|_| anyhow!("the transaction is not UTF-8 text"))?;
    // Some editors begin a file with a byte order mark.
    Ok(text.trim_start_matches('\u{feff}').to_string())
}

/// Formats each operation's result: keys read, one per line as in `list`, and delete counts.
fn format_results(results: &[StepResult], plain: &mut String) -> Result<(), Failure> {
    for result in results {
        match result {
            StepResult::Put => {}
            StepResult::Delete { deleted: 1 } => plain.push_str("deleted 1 key\n"),
            StepResult::Delete { deleted } => plain.push_str(&format!("deleted {deleted} keys\n")),
            StepResult::Read { items, more } => {
                for item in items {
                    let key = decode_json_bytes(&item.key, item.key_base64.as_deref())?;
                    let value = decode_json_bytes(&item.value, item.value_base64.as_deref())?;
                    plain.push_str(&format!(
                        "{}\t{}\n",
                        escape_bytes(&key),
                        escape_bytes(&value)
                    ));
                }
                if *more {
                    plain.push_str("more follow\n");
                }
            }
            StepResult::Txn { results, .. } => format_results(results, plain)?,
        }
    }
    Ok(())
}
