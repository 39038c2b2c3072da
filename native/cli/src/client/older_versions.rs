//! Workarounds for nodes and files from earlier releases. Each one names the last release that
//! needs it. The three releases before 0.4.0 all report version 0.1.0, so their commits tell them
//! apart: 698b3da, e3c4c09 and d4c2f89d, in that order.

use crate::base::output::{Failure, print_stderr};
use crate::client::backup_file::{BackupFile, Kind};
use crate::client::endpoints::{Endpoints, parse_json};
use anyhow::Result;
use hyper::body::Bytes;
use hyper::http::Method;
use raftwerk_net::client::Response;
use raftwerk_wire::client::health::HealthProblem;
use raftwerk_wire::client::{HEADER_RESTORE, Item, Status};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::{KeyRange, MAIN, Migration, RangeChange, RangesView};
use serde_json::Value;
use std::time::Duration;

/// The first feature level (protocol version) at which a leadership transfer honors `--range`. The
/// second release (e3c4c09) is older.
const RANGE_TRANSFER_LEVEL: u8 = 6;

/// The first feature level at which a status lists all problems. The release before 0.4.0
/// (d4c2f89d) is older.
const HEALTH_PROBLEMS_LEVEL: u8 = 7;

const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Sends a request, falling back to an upgraded endpoint if the first lacks the route, as the
/// release before 0.4.0 (d4c2f89d) may.
pub async fn request_from_upgraded(
    endpoints: &Endpoints,
    method: Method,
    path: &str,
    body: Bytes,
) -> Result<Response, Failure> {
    let mut failure = match endpoints.request(method.clone(), path, body.clone()).await {
        Err(failure)
            if failure.server_error == Some(ErrorKind::NoSuchPath) && !failure.outcome_unknown =>
        {
            failure
        }
        result => return Ok(result?.1),
    };
    // Look for an endpoint that knows the route. Any status but 404 shows that it does.
    for url in endpoints.urls() {
        let probe = endpoints
            .get_once(&format!("{url}{path}"), PROBE_TIMEOUT)
            .await;
        if probe.is_ok_and(|response| response.status != 404) {
            return Ok(endpoints
                .preferring(url)
                .request(method, path, body)
                .await?
                .1);
        }
    }
    failure.detail =
        "no endpoint's version supports this command. Nothing was done; set --endpoint \
                      to an upgraded node"
            .into();
    Err(failure)
}

/// Plans a range change on the client, because the release before 0.4.0 (d4c2f89d) cannot. The
/// plan's bounds are empty if the server has to choose the split key.
pub fn plan(view: &RangesView, change: &RangeChange) -> Result<Option<Migration>> {
    let mut change = change.clone();
    // Only a split without a split key needs special treatment.
    let RangeChange::Split {
        name,
        at: at @ None,
        ..
    } = &mut change
    else {
        return Ok(view.plan(&change)?);
    };
    // The server will choose the split key, but the local plan needs one now. Any key inside the
    // range gives the same replica placement and the same errors. Appending a NUL gives the first
    // key after the range's start.
    *at = match view.map.named(name) {
        Some(range) => Some(format!("{}\0", range.from)),
        None => {
            // The group to split is `main`, which holds the keys that no range covers. Find such a
            // key. A gap between ranges starts at the end of a range or at the empty key.
            let mut gap_starts = view.map.ranges.iter().map(|range| &*range.to).chain([""]);
            gap_starts
                .find(|key| view.map.range_of(key.as_bytes()).is_none())
                .map(String::from)
        }
    };
    // The substitute key is not the one that the server will choose, so clear the plan's bounds.
    Ok(view.plan(&change)?.map(|plan| Migration {
        from: String::new(),
        to: String::new(),
        ..plan
    }))
}

/// Queries the node at `url` for alarms and unfinished restores, which the release before 0.4.0
/// (d4c2f89d) omits from its status.
pub async fn unreported_problems(
    endpoints: &Endpoints,
    url: &str,
    status: &Status,
) -> Vec<HealthProblem> {
    let mut extra_problems = Vec::new();
    // A newer node already lists these problems in its status.
    if status.level >= HEALTH_PROBLEMS_LEVEL || !status.problems.is_empty() {
        return extra_problems;
    }
    // `/health` fails if any alarm is active, without reliably saying which. There are two alarms,
    // so if it fails with CORRUPT excluded, NOSPACE is active, and vice versa.
    for (excluded_alarm, problem) in [
        ("CORRUPT", HealthProblem::nospace_alarm(None)),
        ("NOSPACE", HealthProblem::corrupt_alarm(None)),
    ] {
        let probe = format!("{url}/health?serializable=true&exclude={excluded_alarm}");
        let response = endpoints.get_once(&probe, PROBE_TIMEOUT).await.ok();
        let body: Value = response
            .and_then(|reply| parse_json(&reply).ok())
            .unwrap_or_default();
        // A node with `--etcd-version 3.4` omits `reason`, so a missing reason counts as an alarm.
        if body["health"] == "false"
            && body["reason"]
                .as_str()
                .is_none_or(|reason| reason.starts_with("ALARM"))
        {
            extra_problems.push(problem);
        }
    }
    // `do=find` looks for a restore that was begun and not finished, and returns its ID in
    // `HEADER_RESTORE`. It is a linearizable read, so it cannot succeed without a leader.
    let node = endpoints.only(url, PROBE_TIMEOUT);
    if status.leader.is_some()
        && let Ok((_, found)) = node
            .request(Method::POST, "/v1/restore?do=find", Bytes::new())
            .await
        && found.headers.contains_key(HEADER_RESTORE)
    {
        extra_problems.push(HealthProblem::unfinished_restore(MAIN));
    }
    extra_problems
}

/// Rejects a range's leadership transfer on the second release (e3c4c09), which would transfer
/// `main` instead.
pub async fn check_transfer(endpoints: &Endpoints) -> Result<(), Failure> {
    if endpoints.range().is_none_or(|name| name == MAIN) {
        return Ok(());
    }
    let status: Status = parse_json(
        &endpoints
            .request(Method::GET, "/v1/cluster", Bytes::new())
            .await?
            .1,
    )?;
    if status.level < RANGE_TRANSFER_LEVEL {
        let message = "a member runs an older version, which would transfer main instead. Nothing was \
                   done: upgrade it first";
        return Err(Failure::new("too_old", message));
    }
    Ok(())
}

/// Double-checks an "unknown lease" error with a lookup. In the second release (e3c4c09), a leader
/// that has just stepped down returns that error for a live lease.
pub async fn lease_still_exists(endpoints: &Endpoints, path: &str, renewal: &Failure) -> bool {
    renewal.server_error == Some(ErrorKind::UnknownLease)
        && endpoints
            .request(Method::GET, path, Bytes::new())
            .await
            .is_ok()
}

/// Rejects a binary key that the first release (698b3da) converted lossily without also sending
/// base64.
pub fn check_key(item: &Item) -> Result<(), Failure> {
    if item.lossy && item.key_base64.is_none() && item.key.contains('\u{fffd}') {
        let message = "this node's version cannot return binary keys; upgrade the node";
        return Err(Failure::new("bad_answer", message));
    }
    Ok(())
}

/// The flag and key that continue a listing on the first release (698b3da), which has no cursors.
pub fn after_key(last: &Item) -> (&'static str, &str) {
    ("--after", &last.key)
}

/// Whether a backup has format 1, from the second release (e3c4c09): keys and values, without
/// leases, users or the name of its range.
pub fn has_only_keys(file: &BackupFile) -> bool {
    file.kind == Kind::Raftwerk(1)
}

/// The warning after a full restore of a keys-only backup.
pub const RESTORED_ONLY_KEYS: &str = "warning: this backup is from an older version and has no \
                                      leases or users. All keys are now permanent; delete stale \
                                      locks and recreate the users";

/// The warning for a cluster on the second release (e3c4c09), which restores a backup as ordinary
/// writes. Its backups have no leases or users to lose.
pub const RESTORED_AS_WRITES: &str = "warning: a member runs an older version, so only keys and values were restored, with new \
                                      revisions that may be lower than the old ones";

/// Warns that a backup from the second release (e3c4c09) records neither its range nor its bounds.
/// Returns whether it can still be assumed to hold all keys of `range`. It cannot if keys have ever
/// migrated into the range, because the backup may predate that migration.
pub fn has_all_keys_of(range: &KeyRange) -> bool {
    print_stderr(
        "warning: this backup does not record its range and may belong to a different one",
    );
    // `received` is the ID of the last migration into the range, or 0 if there was none.
    range.received == 0
}
