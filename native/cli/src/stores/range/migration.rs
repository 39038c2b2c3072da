//! Starts a key migration, and reports its progress and outcome.

use super::{PATH, fetch_ranges, plan, table, with_range};
use crate::base::output::{CommandKind, Failure, Output, print_stderr};
use crate::client::ClientFlags;
use crate::client::endpoints::{Endpoints, RETRY_DELAY, parse_json};
use axum::http::Method;
use bytes::Bytes;
use clap::Args;
use raftwerk_wire::client::ListPage;
use raftwerk_wire::metrics::pluralize;
use raftwerk_wire::ranges::{MigrationPhase, RangeChange, RangeMap, RangesView};
use serde_json::json;
use std::process::ExitCode;
use tokio::time::{Instant, sleep, timeout};

/// The flags of a command that may move keys.
#[derive(Debug, Args)]
pub struct MigrationFlags {
    /// Validate the change and show its plan and impact on clients without applying it.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    client_flags: ClientFlags,
}

/// Builds a change from the current range map, prints its impact on clients, applies it and waits
/// for the migration.
pub fn run(
    flags: &MigrationFlags,
    build_change: impl FnOnce(&RangeMap) -> RangeChange,
) -> ExitCode {
    crate::client::run_client(&flags.client_flags, CommandKind::Write, async |endpoints| {
        let before = fetch_ranges(endpoints).await?;
        let mut change = build_change(&before.map);
        let plan = plan::validate(endpoints, &before, &change).await?;
        let notice = plan::notice(endpoints, &before.map, plan.as_ref()).await;
        if flags.dry_run {
            return Ok(Output::line(
                json!({ "notice": notice, "plan": plan }),
                notice,
            ));
        }
        print_stderr(&notice);
        // Without a split key, the server splits a range at its midpoint, which moves as clients
        // write. Request the key that was just printed, so that the split matches the notice.
        if let (RangeChange::Split { at, .. }, Some(plan)) = (&mut change, plan) {
            *at = Some(plan.from);
        }
        let view = request_and_wait(endpoints, &before, &change).await?;
        if is_done(&view.map, &change) {
            // The key counts in `view` may predate the migration. Prefer newer counts, but the
            // change has succeeded even if they do not arrive.
            let fresh = timeout(endpoints.timeout(), wait_for_fresh_view(endpoints, &change)).await;
            let fresh = fresh.ok().and_then(Result::ok);
            return Ok(table(&fresh.unwrap_or(view), /* metrics */ &[]));
        }
        Err(aborted(&view.map))
    })
}

fn aborted(map: &RangeMap) -> Failure {
    let message = map.last_abort();
    let message = message.map_or("The hand-over was aborted.".into(), ToString::to_string);
    Failure::new("aborted", format!("{message} No keys were moved"))
}

/// Removes a range, and waits for its migration.
pub async fn remove(endpoints: &Endpoints, name: &str) -> Result<(), Failure> {
    let name = name.to_string();
    let change = RangeChange::Remove { name };
    let view = request_and_wait(endpoints, &fetch_ranges(endpoints).await?, &change).await?;
    if is_done(&view.map, &change) {
        return Ok(());
    }
    Err(aborted(&view.map))
}

/// Waits until no migration is in progress or the timeout expires, and returns the range map.
pub async fn wait_for_migration(endpoints: &Endpoints) -> Result<RangeMap, Failure> {
    let started_at = Instant::now();
    loop {
        let map = fetch_ranges(endpoints).await?.map;
        if map.migration.is_none() || started_at.elapsed() > endpoints.timeout() {
            return Ok(map);
        }
        sleep(RETRY_DELAY).await;
    }
}

/// `range abort`.
pub fn abort(client_flags: &ClientFlags) -> ExitCode {
    crate::client::run_client(client_flags, CommandKind::Write, async |endpoints| {
        let before = fetch_ranges(endpoints).await?;
        if before.map.migration.is_none() {
            print_stderr("no key migration is in progress");
        }
        let view = request_and_wait(endpoints, &before, &RangeChange::Abort {}).await?;
        Ok(table(&view, /* metrics */ &[]))
    })
}

/// The first unused name of the form `NAME-2`, `NAME-3` and so on.
pub fn next_name(map: &RangeMap, name: &str) -> String {
    // A name has at most 32 bytes, so truncate it to 28 to leave room for the suffix.
    let mut names = (2..).map(|number| format!("{name:.28}-{number}"));
    names
        .find(|new| map.named(new).is_none())
        .unwrap_or_default()
}

/// Describes the migration in progress, if any.
pub fn describe(map: &RangeMap) -> Option<String> {
    let migration = map.migration.as_ref()?;
    let status = match migration.phase {
        // 0 means that the number of keys is not known yet.
        MigrationPhase::Copying if migration.keys == 0 => "copying".to_string(),
        MigrationPhase::Copying => format!(
            "copied {} of {}",
            migration.copied,
            pluralize(migration.keys, "key")
        ),
        MigrationPhase::Switched => {
            format!("copied {}, finishing", pluralize(migration.keys, "key"))
        }
        MigrationPhase::Aborting => "aborting".to_string(),
    };
    let source = map.name_of(migration.source);
    let target = map.name_of(migration.target);
    let from = migration.from.escape_debug();
    let to = migration.to.escape_debug();
    Some(format!(
        "Migrating {from}..{to} from {source} to {target}: {status}."
    ))
}

/// Requests a change and prints its progress until it completes. The timeout restarts at each step.
async fn request_and_wait(
    endpoints: &Endpoints,
    before: &RangesView,
    change: &RangeChange,
) -> Result<RangesView, Failure> {
    let body = json!(change).to_string().into();
    let mut view: RangesView = match endpoints
        .idempotent()
        .request(Method::POST, PATH, body)
        .await
    {
        Ok((_, response)) => parse_json(&response)?,
        // If the first attempt succeeded but its response was lost, the retry can fail, for example
        // because the range to remove is gone. So compare the map with the one from before.
        Err(failure) => match fetch_ranges(endpoints).await {
            Ok(now) if is_done(&now.map, change) && !is_done(&before.map, change) => now,
            _ => return Err(failure),
        },
    };
    let mut last_line = None;
    let mut last_progress = Instant::now();
    while view.map.migration.is_some() || lacks_leader(&view, change) {
        let line = describe(&view.map);
        if line != last_line {
            line.as_deref().inspect(|line| print_stderr(line));
            last_line = line;
            last_progress = Instant::now();
        }
        if last_progress.elapsed() > endpoints.timeout() {
            return Err(Failure::outcome_unknown(match view.migration_blocker() {
                Some(reason) => format!("the migration cannot complete because {reason}"),
                None => "the migration is still in progress. Follow it with `raftwerk range \
                         list`, or cancel it with `raftwerk range abort` while keys are being \
                         copied"
                    .to_string(),
            }));
        }
        sleep(RETRY_DELAY).await;
        // Ignore an older map from a lagging node.
        if let Ok(next) = fetch_ranges(endpoints).await
            && next.map.generation >= view.map.generation
        {
            view = next;
        }
    }
    Ok(view)
}

/// Waits for a view in which the target range's key count includes the migrated keys. The count
/// comes from periodic reports of that range's leader, and an old count would suggest that the keys
/// were lost. A report is recent enough once it reaches the revision that a read returns now.
async fn wait_for_fresh_view(
    endpoints: &Endpoints,
    change: &RangeChange,
) -> Result<RangesView, Failure> {
    // A removal migrates keys to `main`, which is not in the range map, so there is no wait.
    let (RangeChange::Add { name, .. }
    | RangeChange::Split { new: name, .. }
    | RangeChange::Merge { into: name, .. }) = change
    else {
        return fetch_ranges(endpoints).await;
    };
    let target = with_range(endpoints, name)?;
    let any_read = target.request(Method::GET, "/v1/kv?limit=1", Bytes::new());
    let page: ListPage = parse_json(&any_read.await?.1)?;
    loop {
        let view = fetch_ranges(endpoints).await?;
        let report = view
            .map
            .named(name)
            .and_then(|entry| view.report(entry.group));
        // Without a report, the view shows no key count at all, so it cannot show an old one.
        if report.is_none_or(|report| report.revision >= page.revision) {
            return Ok(view);
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Whether a newly created range has no leader yet. The command waits for one, because the user may
/// write to the range next.
fn lacks_leader(view: &RangesView, change: &RangeChange) -> bool {
    let (RangeChange::Add { name, .. } | RangeChange::Split { new: name, .. }) = change else {
        return false;
    };
    let range = view.map.named(name);
    range.is_some_and(|range| view.report(range.group).is_none())
}

fn is_done(map: &RangeMap, change: &RangeChange) -> bool {
    match change {
        RangeChange::Add { name, from, to } => map
            .named(name)
            .is_some_and(|entry| entry.from == *from && entry.to == *to),
        RangeChange::Split { new, .. } => map.named(new).is_some(),
        RangeChange::Merge { name, .. } | RangeChange::Remove { name } => map.named(name).is_none(),
        _ => false,
    }
}
