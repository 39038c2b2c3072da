//! `del --prefix`: deletes all keys with a prefix, one page at a time.
//!
//! This is not atomic: concurrently written keys may or may not be deleted. After an interruption,
//! rerunning the command deletes the rest. It reports a definite failure only if no key was
//! deleted.

use super::list::key;
use super::{name, path};
use crate::cli::endpoints::{Endpoints, parse_json, percent_encode};
use crate::cli::output::{Failure, Output};
use hyper::body::Bytes;
use hyper::http::Method;
use raftwerk_wire::client::{ListPage, WriteResult};
use serde_json::json;
use tokio::task::JoinSet;

const MAX_CONCURRENT_DELETES: usize = 32;

/// Deletes all keys with this prefix, or only counts them.
pub async fn delete_prefix(
    endpoints: &Endpoints,
    prefix: &[u8],
    dry_run: bool,
) -> Result<Output, Failure> {
    let mut count = 0;
    let result = each_page(endpoints, prefix, dry_run, &mut count).await;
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
        Err(failure) if dry_run => Err(failure),
        Err(failure) => Err(Failure {
            outcome_unknown: failure.outcome_unknown || count > 0,
            detail: format!(
                "{}\n{count} {keys} with the prefix {} had already been deleted. Run the command \
                 again to delete the rest",
                failure.detail,
                name(prefix)
            ),
            ..failure
        }),
    }
}

/// Lists the prefix page by page and deletes each page's keys. `count` stays valid after an error.
async fn each_page(
    endpoints: &Endpoints,
    prefix: &[u8],
    dry_run: bool,
    count: &mut usize,
) -> Result<(), Failure> {
    let start = format!("/v1/kv?limit=1000&prefix={}", percent_encode(prefix));
    let mut page_path = start.clone();
    loop {
        let (from, response) = endpoints
            .request(Method::GET, &page_path, Bytes::new())
            .await?;
        // Listing has no side effects, so this failure never has an unknown outcome.
        let page: ListPage = parse_json(&response).map_err(|failure| Failure {
            outcome_unknown: false,
            ..failure
        })?;
        let keys = page.items.iter().map(key).collect::<Result<Vec<_>, _>>()?;
        let last = keys.last().cloned().unwrap_or_default();
        if dry_run {
            *count += keys.len();
        } else {
            // Prefer the node that served the listing.
            delete(&endpoints.preferring(from), keys, count).await?;
        }
        if !page.more {
            return Ok(());
        }
        page_path = format!("{start}&after={}", percent_encode(&last));
    }
}

/// Deletes keys concurrently. After an error, it only waits for requests already in flight.
async fn delete(
    endpoints: &Endpoints,
    keys: Vec<Vec<u8>>,
    count: &mut usize,
) -> Result<(), Failure> {
    let mut in_flight = JoinSet::new();
    let mut keys = keys.into_iter();
    let mut error: Option<Failure> = None;
    loop {
        while in_flight.len() < MAX_CONCURRENT_DELETES
            && error.is_none()
            && let Some(key) = keys.next()
        {
            let endpoints = endpoints.clone();
            in_flight.spawn(async move { delete_one(&endpoints, &key).await });
        }
        let failure = match in_flight.join_next().await {
            Some(Ok(Ok(deleted))) => {
                *count += usize::from(deleted);
                continue;
            }
            Some(Ok(Err(failure))) => failure,
            Some(Err(err)) => Failure::outcome_unknown(err.to_string()),
            None => return error.map_or(Ok(()), Err),
        };
        // An unknown outcome takes precedence over a definite failure.
        if error
            .as_ref()
            .is_none_or(|earlier| !earlier.outcome_unknown)
        {
            error = Some(failure);
        }
    }
}

/// Deletes a key, retrying once if the outcome is unknown. Returns whether the key existed.
async fn delete_one(endpoints: &Endpoints, key: &[u8]) -> Result<bool, Failure> {
    let path = path(key)?;
    let mut result = endpoints.request(Method::DELETE, &path, Bytes::new()).await;
    let retried = result
        .as_ref()
        .is_err_and(|failure| failure.outcome_unknown);
    if retried {
        result = endpoints.request(Method::DELETE, &path, Bytes::new()).await;
    }
    // The first attempt may have deleted it, whatever the second one reports.
    let (_, response) = result.map_err(|failure| Failure {
        outcome_unknown: failure.outcome_unknown || retried,
        ..failure
    })?;
    let response: WriteResult = parse_json(&response)?;
    // After a retry, a missing key counts as deleted by the first attempt.
    Ok(retried || response.deleted != Some(false))
}
