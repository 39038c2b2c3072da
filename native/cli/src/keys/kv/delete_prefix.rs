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
use hyper::body::Bytes;
use hyper::http::Method;
use raftwerk_kv::MAX_OPERATIONS;
use raftwerk_net::client::Response;
use raftwerk_wire::client::{ListPage, WriteResult};
use raftwerk_wire::encoding::percent_encode;
use raftwerk_wire::problem::ErrorKind::{AcrossRanges, Denied, NoSpace, TooLarge, WrongRange};
use raftwerk_wire::ranges::{HEADER_RANGE, MAIN};
use raftwerk_wire::transaction::{StepResult, Txn, TxnResult};
use serde_json::json;
use std::iter::zip;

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
        sends_prefixes: true,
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
    /// Cleared once a node has rejected [`covering_steps`], as for a user who may write only some keys.
    sends_prefixes: bool,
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
                self.add(keys.len() as u64);
            } else {
                self.delete(&endpoints, &keys).await?;
            }
            let Some(last) = keys.last().filter(|_| page.more) else {
                return Ok(());
            };
            page_path = format!("{start}&after={}", percent_encode(last));
        }
    }

    /// Deletes a page at once, or else in batches. A batch that is rejected as a whole, for example because it
    /// spans two ranges, is split.
    async fn delete(&mut self, endpoints: &Endpoints, keys: &[Vec<u8>]) -> Result<(), Failure> {
        if keys.len() > MAX_OPERATIONS && self.sends_prefixes {
            let steps = covering_steps(keys);
            let bytes: usize = steps.iter().map(|(key, _)| key.len()).sum();
            if steps.len() <= MAX_OPERATIONS && bytes <= MAX_BATCH_BYTES {
                match self
                    .delete_in_transaction(endpoints, &steps, keys.len())
                    .await
                {
                    Ok(()) => return Ok(()),
                    // A prefix can overlap a range that none of its keys is in. The next may not.
                    Err(failure) if is_about_ranges(&failure) => {}
                    Err(failure) if can_split_after(&failure) => self.sends_prefixes = false,
                    Err(failure) => return Err(failure),
                }
            }
        }
        let mut pending = Vec::from_iter(keys.chunks(MAX_OPERATIONS).rev());
        while let Some(batch) = pending.pop() {
            let bytes: usize = batch.iter().map(Vec::len).sum();
            let can_split = batch.len() > 1;
            if !can_split || (bytes <= MAX_BATCH_BYTES && !self.sends_single_keys) {
                let Err(failure) = self.delete_batch(endpoints, batch).await else {
                    continue;
                };
                if !can_split || !can_split_after(&failure) {
                    return Err(failure);
                }
                self.sends_single_keys |= failure.server_error == Some(NoSpace);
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
        let [only] = keys else {
            let steps = Vec::from_iter(keys.iter().map(|key| (&key[..], Extent::Key)));
            return self
                .delete_in_transaction(endpoints, &steps, keys.len())
                .await;
        };
        let (response, retried) =
            send(endpoints, Method::DELETE, &path(only)?, Bytes::new()).await?;
        let result: WriteResult = parse_json(&response)?;
        self.add(u64::from(retried || result.deleted != Some(false)));
        Ok(())
    }

    /// The `steps` cover this many `listed` keys.
    async fn delete_in_transaction(
        &mut self,
        endpoints: &Endpoints,
        steps: &[(&[u8], Extent)],
        listed: usize,
    ) -> Result<(), Failure> {
        let step = |(key, extent): &(&[u8], Extent)| match extent {
            Extent::Key => raftwerk_bulk::delete(key),
            Extent::Prefix => raftwerk_bulk::delete_prefix(key),
        };
        let txn = Txn {
            then: steps.iter().map(step).collect(),
            ..Txn::default()
        };
        let body = json!(txn).to_string().into();
        let (response, retried) = send(endpoints, Method::POST, "/v1/txn", body).await?;
        let result: TxnResult = parse_json(&response)?;
        let counts = result.results.iter().map(|step| match step {
            StepResult::Delete { deleted } => *deleted,
            _ => 0,
        });
        // After a retry, a missing key counts as deleted by the first attempt.
        self.add(if retried { listed as u64 } else { counts.sum() });
        Ok(())
    }

    fn add(&mut self, keys: u64) {
        self.count += keys;
        self.progress.update(self.count);
    }
}

/// What one operation deletes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Extent {
    Key,
    Prefix,
}

/// Few operations that delete the sorted `keys` of a page, and nothing that sorts after the last one.
/// The keys `a/18`, `a/19`, `a/20` and `a/21` become the prefixes `a/1` and `a/20`, and the key `a/21`.
///
/// Each prefix is longer than what the keys have in common, so it stays within the command's prefix.
fn covering_steps(keys: &[Vec<u8>]) -> Vec<(&[u8], Extent)> {
    let last = keys.last().map_or_default(Vec::as_slice);
    let mut steps = Vec::new();
    for key in keys {
        let common = zip(key, last).take_while(|(a, b)| a == b).count();
        steps.push(match key.get(..=common) {
            Some(prefix) => (prefix, Extent::Prefix),
            None => (key.as_slice(), Extent::Key),
        });
    }
    steps.dedup();
    steps
}

fn is_about_ranges(failure: &Failure) -> bool {
    !failure.outcome_unknown && matches!(failure.server_error, Some(AcrossRanges | WrongRange))
}

/// Whether a write was rejected as a whole, and its parts may succeed.
fn can_split_after(failure: &Failure) -> bool {
    let kind = failure.server_error;
    !failure.outcome_unknown && matches!(kind, Some(AcrossRanges | Denied | NoSpace | TooLarge))
}

/// The range that has served a request.
fn range_of(response: &Response) -> &str {
    let name = response
        .headers
        .get(HEADER_RANGE)
        .and_then(|name| name.to_str().ok());
    name.unwrap_or(MAIN)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_cover_a_page_and_no_key_outside_the_prefix_or_after_it() {
        // All keys of up to three bytes.
        let parts = [&b""[..], b"\0", b"a", b"\xff"];
        let mut all = std::collections::BTreeSet::new();
        for first in parts {
            for second in parts {
                all.extend(parts.map(|third| [first, second, third].concat()));
            }
        }
        for prefix in &all {
            let keys = Vec::from_iter(all.iter().filter(|key| key.starts_with(prefix)).cloned());
            for size in 1..=keys.len() {
                for (number, page) in keys.chunks(size).enumerate() {
                    let steps = covering_steps(page);
                    let listed = &keys[..number * size + page.len()];
                    for key in &all {
                        let is_deleted = steps.iter().any(|(step, extent)| match extent {
                            Extent::Key => key == step,
                            Extent::Prefix => key.starts_with(step),
                        });
                        assert!(is_deleted || !page.contains(key), "{key:?} {steps:?}");
                        assert!(!is_deleted || listed.contains(key), "{key:?} {steps:?}");
                    }
                }
            }
        }
    }

    #[test]
    fn a_page_of_numbered_keys_takes_few_steps() {
        let key = |number| format!("a/{number:08}").into_bytes();
        let keys = Vec::from_iter((11_000..12_000).map(key));
        assert_eq!(covering_steps(&keys).len(), 9 + 9 + 10);
    }
}
