//! `del --prefix`: deletes all keys with a prefix, one page at a time.
//!
//! This is not atomic: concurrently written keys may or may not be deleted. After an interruption,
//! rerunning the command deletes the rest. It reports a definite failure only if no key was
//! deleted.

use super::estimate::{NO_UNDO, check_undo};
use super::list::key;
use super::pages::request_page;
use super::undo::Undo;
use super::{DelFlags, name, path};
use crate::base::output::{Failure, Output};
use crate::base::progress::Progress;
use crate::client::endpoints::{Endpoints, NODE_ERRORS, parse_json};
use base64::prelude::{BASE64_STANDARD, Engine};
use hyper::body::Bytes;
use hyper::http::Method;
use raftwerk_kv::MAX_OPERATIONS;
use raftwerk_net::client::Response;
use raftwerk_wire::client::{ListPage, WriteResult};
use raftwerk_wire::encoding::percent_encode;
use raftwerk_wire::problem::ErrorKind::{AcrossRanges, Denied, NoSpace, TooLarge};
use raftwerk_wire::ranges::{HEADER_RANGE, MAIN};
use raftwerk_wire::transaction::{Step, StepResult, Txn, TxnResult};
use serde_json::json;

/// The limit on the keys of one transaction. With base64, it stays below a proxy's usual 1 MiB.
const MAX_BATCH_BYTES: usize = 512 << 10;

/// Deletes all keys with this prefix, or only counts them.
pub async fn delete_prefix(
    endpoints: &Endpoints,
    prefix: &[u8],
    flags: &DelFlags,
) -> Result<Output, Failure> {
    let dry_run = flags.dry_run;
    let mut deletion = Deletion {
        count: 0,
        progress: Progress::new(if dry_run { "found" } else { "deleted" }, "keys", None),
        undo: (!dry_run && !flags.yes).then(|| Undo::new(prefix, &flags.client_flags)),
        sends_single_keys: false,
    };
    let result = deletion.run(endpoints.clone(), prefix, flags).await;
    let count = deletion.count;
    let keys = if count == 1 { "key" } else { "keys" };
    match result {
        Ok(()) if dry_run => Ok(Output::line(
            json!({ "found": count }),
            format!("{count} {keys} would be deleted"),
        )),
        Ok(()) => Ok(Output::line(
            json!({ "deleted": count }),
            format!("deleted {count} {keys}"),
        )),
        Err(failure) if dry_run || failure.kind == NO_UNDO => Err(failure),
        Err(mut failure) => {
            let prefix = name(prefix);
            failure.detail +=
                &format!("\n{count} {keys} with the prefix {prefix} had already been deleted");
            if is_temporary(&failure) {
                failure.detail += ". Run the command again to delete the rest";
            }
            failure.outcome_unknown |= count > 0;
            Err(failure)
        }
    }
}

/// Whether the same command may succeed later. It cannot if the request itself or its credentials
/// were rejected, or if the node will not serve again.
fn is_temporary(failure: &Failure) -> bool {
    match failure.server_error {
        Some(kind) if NODE_ERRORS.contains(&kind) => false,
        Some(kind) => matches!(kind.status(), 408..=410 | 421 | 429 | 500..),
        None => failure.outcome_unknown || failure.kind == "unreachable",
    }
}

/// What a delete has done so far. It stays valid after an error.
struct Deletion<'a> {
    count: u64,
    progress: Progress,
    undo: Option<Undo<'a>>,
    /// Set once a node has rejected a transaction for lack of space.
    sends_single_keys: bool,
}

impl Deletion<'_> {
    /// Lists the prefix page by page and deletes each page's keys.
    async fn run(
        &mut self,
        mut endpoints: Endpoints,
        prefix: &[u8],
        flags: &DelFlags,
    ) -> Result<(), Failure> {
        let dry_run = flags.dry_run;
        if !flags.yes {
            check_undo(&endpoints, prefix, dry_run).await?;
        }
        let start = format!(
            "/v1/kv?limit=1000&keys_only=true&prefix={}",
            percent_encode(prefix)
        );
        let mut page_path = start.clone();
        loop {
            let response = request_page(&mut endpoints, &page_path).await?;
            // Listing has no side effects, so this failure never has an unknown outcome.
            let page: ListPage = parse_json(&response).map_err(|failure| Failure {
                outcome_unknown: false,
                ..failure
            })?;
            let keys = page.items.iter().map(key).collect::<Result<Vec<_>, _>>()?;
            if let Some(undo) = self.undo.as_mut().filter(|_| !keys.is_empty()) {
                undo.print(&page, range_of(&response), &mut self.progress);
            }
            if dry_run {
                self.count += keys.len() as u64;
                self.progress.update(self.count);
            } else {
                self.delete(&endpoints, &keys).await?;
            }
            let Some(last) = keys.last().filter(|_| page.more) else {
                return Ok(());
            };
            page_path = format!("{start}&after={}", percent_encode(last));
        }
    }

    /// Deletes sorted keys in batches. A batch that is rejected as a whole, for example because it
    /// spans two ranges, is split.
    async fn delete(&mut self, endpoints: &Endpoints, keys: &[Vec<u8>]) -> Result<(), Failure> {
        let mut pending = Vec::from_iter(keys.chunks(MAX_OPERATIONS).rev());
        while let Some(batch) = pending.pop() {
            let bytes: usize = batch.iter().map(Vec::len).sum();
            let can_split = batch.len() > 1;
            if !can_split || (bytes <= MAX_BATCH_BYTES && !self.sends_single_keys) {
                let Err(failure) = self.delete_batch(endpoints, batch).await else {
                    self.progress.update(self.count);
                    continue;
                };
                match failure.server_error {
                    _ if failure.outcome_unknown || !can_split => return Err(failure),
                    Some(NoSpace) => self.sends_single_keys = true,
                    Some(AcrossRanges | Denied | TooLarge) => {}
                    _ => return Err(failure),
                }
            }
            pending.extend(batch.chunks(batch.len().div_ceil(2)).rev());
        }
        Ok(())
    }

    /// Deletes keys in one write, and counts those that existed.
    async fn delete_batch(
        &mut self,
        endpoints: &Endpoints,
        keys: &[Vec<u8>],
    ) -> Result<(), Failure> {
        let (deleted, retried) = if let [only] = keys {
            let (response, retried) =
                send(endpoints, Method::DELETE, &path(only)?, Bytes::new()).await?;
            let result: WriteResult = parse_json(&response)?;
            (u64::from(result.deleted != Some(false)), retried)
        } else {
            let (response, retried) =
                send(endpoints, Method::POST, "/v1/txn", transaction(keys)).await?;
            let result: TxnResult = parse_json(&response)?;
            let counts = result.results.iter().map(|step| match step {
                StepResult::Delete { deleted } => *deleted,
                _ => 0,
            });
            (counts.sum(), retried)
        };
        // After a retry, a missing key counts as deleted by the first attempt.
        self.count += if retried { keys.len() as u64 } else { deleted };
        Ok(())
    }
}

/// The range that has served a request.
fn range_of(response: &Response) -> &str {
    let name = response
        .headers
        .get(HEADER_RANGE)
        .and_then(|name| name.to_str().ok());
    name.unwrap_or(MAIN)
}

fn transaction(keys: &[Vec<u8>]) -> Bytes {
    let delete = |key| Step::Delete {
        key: String::new(),
        key_base64: Some(BASE64_STANDARD.encode(key)),
    };
    let txn = Txn {
        then: keys.iter().map(delete).collect(),
        ..Txn::default()
    };
    json!(txn).to_string().into()
}

/// Sends a delete, and once more if its outcome is unknown. Also returns whether it was retried.
async fn send(
    endpoints: &Endpoints,
    method: Method,
    path: &str,
    body: Bytes,
) -> Result<(Response, bool), Failure> {
    match endpoints.request(method.clone(), path, body.clone()).await {
        Err(failure) if failure.outcome_unknown => {}
        result => return Ok((result?.1, false)),
    }
    // The first attempt may have deleted the keys, whatever the second one reports.
    let (_, response) = endpoints
        .request(method, path, body)
        .await
        .map_err(|failure| Failure {
            outcome_unknown: true,
            ..failure
        })?;
    Ok((response, true))
}
