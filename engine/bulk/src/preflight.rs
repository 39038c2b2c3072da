//! Checks in advance that the server would accept a plan's changes, and finds the group of each.

use crate::batches::{value_bytes, within_limits};
use crate::requests::{self, probe};
use crate::transport::Meter;
use crate::{Access, Change, Error, Phase, Transport, common_prefix};
use raftwerk_kv::{Limits, MAX_OPERATIONS};
use raftwerk_wire::problem::ErrorKind::{AcrossRanges, BadTxn, Denied, TooLarge, WrongRange};

/// An upper bound on the encoding of a read, without its key.
const READ_BYTES: i64 = 64;

/// Consecutive changes in one group.
pub struct Run {
    /// `None` stands for `main`.
    pub range: Option<String>,
    pub length: usize,
}

/// Divides changes by group, and fails unless the user may write all of them.
pub async fn locate(transport: &impl Transport, changes: &[Change]) -> Result<Vec<Run>, Error> {
    // Checking the common prefix of all keys usually saves a request per transaction.
    if changes.len() > MAX_OPERATIONS {
        let prefix = common_prefix(changes.iter().map(|change| &change.key));
        match probe(transport, vec![requests::delete_prefix(prefix)]).await {
            Err(err) if err.is_any(&[AcrossRanges, Denied, WrongRange]) => {}
            range => {
                return Ok(vec![Run {
                    range: range?,
                    length: changes.len(),
                }]);
            }
        }
    }
    let mut meter = Meter::new(transport, Phase::Planning, Some(changes.len()));
    let mut runs = Vec::new();
    let mut start = 0;
    while start < changes.len() {
        meter.report(start).await?;
        let run = first_run(transport, within_limits(&changes[start..])).await?;
        start += run.length;
        runs.push(run);
    }
    Ok(runs)
}

/// The first changes that are writable and belong to one group, found by binary search.
async fn first_run(transport: &impl Transport, changes: &[Change]) -> Result<Run, Error> {
    let mut accepted = Run {
        range: None,
        length: 0,
    };
    let mut rejected = changes.len() + 1;
    let mut length = changes.len();
    while length > accepted.length {
        // A delete needs the same permission as a put.
        let steps = changes[..length]
            .iter()
            .map(|change| requests::delete(&change.key));
        match probe(transport, steps.collect()).await {
            Ok(range) => accepted = Run { range, length },
            Err(err) if err.is_any(&[AcrossRanges, Denied]) && length > 1 => rejected = length,
            Err(err) => return Err(err.during(Access::Write, &changes[0].key)),
        }
        length = accepted.length.midpoint(rejected);
    }
    Ok(accepted)
}

/// Only the server knows whether `--max-request-bytes` has raised the value limit. The check is
/// skipped if it needs more than `free` bytes, because it would then raise the NOSPACE alarm.
pub async fn check_largest_value(
    transport: &impl Transport,
    changes: &[Change],
    free: i64,
) -> Result<(), Error> {
    let largest = changes.iter().max_by_key(|change| value_bytes(change));
    if let Some(Change {
        key,
        after: Some(value),
        ..
    }) = largest.filter(|change| change.request_bytes() + READ_BYTES <= free)
        && value.len() > Limits::DEFAULT.value_bytes
    {
        // The read takes the space of the real transaction's condition.
        match probe(
            transport,
            vec![requests::get(key), requests::put(key, value, None)],
        )
        .await
        {
            Err(err) if err.is_any(&[TooLarge, BadTxn]) => {
                return Err(Error::value_size(key, value.len()));
            }
            result => result?,
        };
    }
    Ok(())
}
