//! Starts a key migration, and reports its progress and outcome.

use super::{PATH, look, naming, plan, table};
use crate::cli::ClientFlags;
use crate::cli::endpoints::{Endpoints, PAUSE, read};
use crate::cli::output::{Failure, Kind, Output, complain};
use axum::http::Method;
use bytes::Bytes;
use clap::Args;
use raftwerk_wire::client::ListPage;
use raftwerk_wire::figures::counted;
use raftwerk_wire::ranges::{Phase, RangeChange, RangeMap, RangesView};
use serde_json::json;
use std::process::ExitCode;
use tokio::time::{Instant, sleep, timeout};

/// The flags of a command that may move keys.
#[derive(Debug, Args)]
pub struct HandOverFlags {
    /// Validate the change and show its plan and impact on clients without applying it.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    reach: ClientFlags,
}

/// Says what clients will notice, asks for the change that `wish` makes of the map, and follows it.
pub fn run(flags: &HandOverFlags, wish: impl FnOnce(&RangeMap) -> RangeChange) -> ExitCode {
    crate::cli::ask(&flags.reach, Kind::Change, async |to| {
        let before = look(to).await?;
        let mut change = wish(&before.map);
        let plan = plan::validate(to, &before, &change).await?;
        let notice = plan::notice(to, &before.map, plan.as_ref()).await;
        if flags.dry_run {
            return Ok(Output::line(
                json!({ "notice": notice, "plan": plan }),
                notice,
            ));
        }
        complain(&notice);
        // Use the announced key, even if the midpoint has moved since.
        if let (RangeChange::Split { at, .. }, Some(plan)) = (&mut change, plan)
            && !plan.from.is_empty()
        {
            *at = Some(plan.from);
        }
        let view = follow(to, &before, &change).await?;
        if is_done(&view.map, &change) {
            let fresh = timeout(to.patience(), with_new_keys(to, &change)).await;
            let fresh = fresh.ok().and_then(Result::ok);
            return Ok(table(&fresh.unwrap_or(view), &[]));
        }
        Err(aborted(&view.map))
    })
}

fn aborted(map: &RangeMap) -> Failure {
    let why = map.last_abort();
    let why = why.map_or("The hand-over was aborted.".into(), ToString::to_string);
    Failure::new("aborted", format!("{why} No keys were moved"))
}

/// Removes a range, and waits for its migration.
pub async fn remove(to: &Endpoints, name: &str) -> Result<(), Failure> {
    let name = name.to_string();
    let change = RangeChange::Remove { name };
    let view = follow(to, &look(to).await?, &change).await?;
    if is_done(&view.map, &change) {
        return Ok(());
    }
    Err(aborted(&view.map))
}

/// The range map once no migration is in progress, or when the time limit has passed.
pub async fn settled(to: &Endpoints) -> Result<RangeMap, Failure> {
    let began = Instant::now();
    loop {
        let map = look(to).await?.map;
        if map.hand_over.is_none() || began.elapsed() > to.patience() {
            return Ok(map);
        }
        sleep(PAUSE).await;
    }
}

/// `range abort`.
pub fn abort(reach: &ClientFlags) -> ExitCode {
    crate::cli::ask(reach, Kind::Change, async |to| {
        let before = look(to).await?;
        if before.map.hand_over.is_none() {
            complain("no key migration is in progress");
        }
        let view = follow(to, &before, &RangeChange::Abort {}).await?;
        Ok(table(&view, &[]))
    })
}

/// The first free name for a part of a range.
pub fn next_name(map: &RangeMap, name: &str) -> String {
    let mut names = (2..).map(|number| format!("{name:.28}-{number}"));
    names
        .find(|new| map.named(new).is_none())
        .unwrap_or_default()
}

/// The hand-over in progress, as a line for people.
pub fn describe(map: &RangeMap) -> Option<String> {
    let state = map.hand_over.as_ref()?;
    let progress = match state.phase {
        Phase::Copying if state.keys == 0 => "copying".to_string(),
        Phase::Copying => format!("copied {} of {}", state.copied, counted(state.keys, "key")),
        Phase::Switched => format!("copied {}, finishing", counted(state.keys, "key")),
        Phase::Aborting => "aborting".to_string(),
    };
    let (source, target) = (map.name_of(state.source), map.name_of(state.target));
    let (from, to) = (state.from.escape_debug(), state.to.escape_debug());
    Some(format!(
        "Migrating {from}..{to} from {source} to {target}: {progress}."
    ))
}

/// Asks for a change, and shows its progress until it has ended. The time limit begins again with each step.
async fn follow(
    to: &Endpoints,
    before: &RangesView,
    change: &RangeChange,
) -> Result<RangesView, Failure> {
    let body = json!(change).to_string().into();
    let mut view: RangesView = match to.repeating().ask(Method::POST, PATH, body).await {
        Ok((_, answer)) => read(&answer)?,
        // A repeated request may have found its range gone.
        Err(failure) => match look(to).await {
            Ok(now) if is_done(&now.map, change) && !is_done(&before.map, change) => now,
            _ => return Err(failure),
        },
    };
    let (mut shown, mut progress) = (None, Instant::now());
    while view.map.hand_over.is_some() || lacks_leader(&view, change) {
        let line = describe(&view.map);
        if line != shown {
            line.as_deref().inspect(|line| complain(line));
            (shown, progress) = (line, Instant::now());
        }
        if progress.elapsed() > to.patience() {
            return Err(Failure::unknown(match view.obstacle_to_hand_over() {
                Some(why) => format!("the migration cannot complete because {why}"),
                None => "the migration is still in progress. Follow it with `raftwerk range \
                         list`, or cancel it with `raftwerk range abort` while keys are being \
                         copied"
                    .to_string(),
            }));
        }
        sleep(PAUSE).await;
        if let Ok(next) = look(to).await
            && next.map.generation >= view.map.generation
        {
            view = next;
        }
    }
    Ok(view)
}

/// A view that counts the keys which the target has got. Its leader reports only now and then, and an
/// older report would look as if they were lost.
async fn with_new_keys(to: &Endpoints, change: &RangeChange) -> Result<RangesView, Failure> {
    let (RangeChange::Add { name, .. }
    | RangeChange::Split { new: name, .. }
    | RangeChange::Merge { into: name, .. }) = change
    else {
        return look(to).await;
    };
    let target = naming(to, name)?;
    let first = target.ask(Method::GET, "/v1/kv?limit=1", Bytes::new());
    let page: ListPage = read(&first.await?.1)?;
    loop {
        let view = look(to).await?;
        let report = view.map.named(name).and_then(|it| view.report(it.group));
        if report.is_none_or(|report| report.revision >= page.revision) {
            return Ok(view);
        }
        sleep(PAUSE).await;
    }
}

/// The client may want to write to a new range next.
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
            .is_some_and(|it| it.from == *from && it.to == *to),
        RangeChange::Split { new, .. } => map.named(new).is_some(),
        RangeChange::Merge { name, .. } | RangeChange::Remove { name } => map.named(name).is_none(),
        _ => false,
    }
}
