//! Workarounds for nodes and files from earlier releases. Each one names the last release that
//! needs it. The three releases before 0.4.0 all report version 0.1.0, so their commits tell them
//! apart: 698b3da, e3c4c09 and d4c2f89d, in that order.

use crate::base::output::{Failure, print_stderr};
use crate::client::backup_file::{BackupFile, Kind};
use crate::client::endpoints::Endpoints;
use anyhow::Result;
use hyper::body::Bytes;
use hyper::http::Method;
use raftwerk_net::client::Response;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::{KeyRange, Migration, RangeChange, RangesView};
use std::time::Duration;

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
