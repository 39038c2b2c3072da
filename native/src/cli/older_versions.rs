//! What the commands need only for nodes and files of an earlier release. Each piece names the last release that
//! needs it.

use super::backup::{BackupFile, Kind};
use super::endpoints::{Endpoints, read};
use super::output::{Failure, complain};
use hyper::body::Bytes;
use hyper::http::Method;
use raftwerk_net::client::Response;
use raftwerk_wire::client::health::HealthProblem;
use raftwerk_wire::client::{HEADER_RESTORE, Item, Status};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::{KeyRange, MAIN, Migration, RangeChange, RangesView};
use serde_json::Value;
use std::time::Duration;

/// The feature level from which a node heeds the range of a transfer; e3c4c09 has a lower one.
const TRANSFERS_OF_RANGES: u8 = 6;

/// The feature level from which a status lists all problems; d4c2f89d has a lower one.
const HEALTH_PROBLEMS: u8 = 7;

const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// For d4c2f89d, which lacks some routes: falls back to an endpoint that has this one.
pub async fn ask_upgraded(
    to: &Endpoints,
    method: Method,
    path: &str,
    body: Bytes,
) -> Result<Response, Failure> {
    let mut failure = match to.ask(method.clone(), path, body.clone()).await {
        Err(failure) if failure.answer == Some(ErrorKind::NoSuchPath) && !failure.unknown => {
            failure
        }
        result => return Ok(result?.1),
    };
    for url in to.urls() {
        let probe = to.ask_one(&format!("{url}{path}"), PROBE_TIMEOUT).await;
        if probe.is_ok_and(|response| response.status != 404) {
            return Ok(to.first(url).ask(method, path, body).await?.1);
        }
    }
    failure.detail =
        "no endpoint's version supports this command. Nothing was done; set --endpoint \
                      to an upgraded node"
            .into();
    Err(failure)
}

/// For d4c2f89d, which cannot plan a range change. The bounds are empty if it has to find the midpoint.
pub fn plan(view: &RangesView, change: &RangeChange) -> Result<Option<Migration>, String> {
    let mut change = change.clone();
    let RangeChange::Split {
        name,
        at: at @ None,
        ..
    } = &mut change
    else {
        return view.plan(&change);
    };
    // Any key inside the source gives the same nodes and rejections.
    *at = match view.map.named(name) {
        Some(range) => Some(format!("{}\0", range.from)),
        None => {
            let mut starts = view.map.ranges.iter().map(|range| &*range.to).chain([""]);
            starts
                .find(|key| view.map.range_of(key.as_bytes()).is_none())
                .map(String::from)
        }
    };
    let (from, to) = Default::default();
    Ok(view
        .plan(&change)?
        .map(|plan| Migration { from, to, ..plan }))
}

/// For d4c2f89d, whose status omits alarms and unfinished restores: asks the node at `url` for them.
pub async fn unreported_problems(to: &Endpoints, url: &str, status: &Status) -> Vec<HealthProblem> {
    let mut all = Vec::new();
    if status.level >= HEALTH_PROBLEMS || !status.problems.is_empty() {
        return all;
    }
    for (other, problem) in [
        ("CORRUPT", HealthProblem::nospace_alarm(None)),
        ("NOSPACE", HealthProblem::corrupt_alarm(None)),
    ] {
        let probe = format!("{url}/health?serializable=true&exclude={other}");
        let response = to.ask_one(&probe, PROBE_TIMEOUT).await.ok();
        let body: Value = response.and_then(|it| read(&it).ok()).unwrap_or_default();
        // With --etcd-version 3.4, there is no reason.
        if body["health"] == "false"
            && body["reason"]
                .as_str()
                .is_none_or(|why| why.starts_with("ALARM"))
        {
            all.push(problem);
        }
    }
    let node = to.only(url, PROBE_TIMEOUT);
    if status.leader.is_some()
        && let Ok((_, found)) = node
            .ask(Method::POST, "/v1/restore?do=find", Bytes::new())
            .await
        && found.headers.contains_key(HEADER_RESTORE)
    {
        all.push(HealthProblem::unfinished_restore(MAIN));
    }
    all
}

/// For e3c4c09, which would transfer `main` whichever range is named.
pub async fn check_transfer(to: &Endpoints) -> Result<(), Failure> {
    if to.range().is_none_or(|name| name == MAIN) {
        return Ok(());
    }
    let status: Status = read(&to.ask(Method::GET, "/v1/cluster", Bytes::new()).await?.1)?;
    if status.level < TRANSFERS_OF_RANGES {
        let why = "a member runs an older version, which would transfer main instead. Nothing was \
                   done: upgrade it first";
        return Err(Failure::new("too_old", why));
    }
    Ok(())
}

/// For e3c4c09, whose leader also answers a renewal with the end of the lease when it has just stepped
/// down. It still shows the lease at `path` then.
pub async fn lease_still_exists(to: &Endpoints, path: &str, renewal: &Failure) -> bool {
    renewal.answer == Some(ErrorKind::UnknownLease)
        && to.ask(Method::GET, path, Bytes::new()).await.is_ok()
}

/// For 698b3da, which replaces the bytes of a key that are not text, and sends no base64 beside it.
pub fn check_key(item: &Item) -> Result<(), Failure> {
    if item.lossy && item.key_base64.is_none() && item.key.contains('\u{fffd}') {
        let why = "this node's version cannot return binary keys; upgrade the node";
        return Err(Failure::new("bad_answer", why));
    }
    Ok(())
}

/// For 698b3da, whose pages have no cursors: the flag and the key with which a list goes on.
pub fn after_key(last: &Item) -> (&'static str, &str) {
    ("--after", &last.key)
}

/// Whether a backup has the format of e3c4c09: keys and values, without leases, users or the name of its range.
pub fn has_only_keys(file: &BackupFile) -> bool {
    file.kind == Kind::Raftwerk(1)
}

/// After such a backup was restored whole.
pub const RESTORED_ONLY_KEYS: &str = "warning: this backup is from an older version and has no \
                                      leases or users. All keys are now permanent; delete stale \
                                      locks and recreate the users";

/// For e3c4c09, which restores its own files as ordinary writes. They have no leases or users to lose.
pub const RESTORED_AS_WRITES: &str = "warning: a member runs an older version, so only keys and values were restored, with new \
                                      revisions that may be lower than the old ones";

/// For the backups of e3c4c09, which name neither their group nor its bounds: whether one has all keys of the
/// range that is recovered from it. It may be from before a hand-over.
pub fn has_all_keys_of(range: &KeyRange) -> bool {
    complain("warning: this backup does not record its range and may belong to a different one");
    range.received == 0
}
