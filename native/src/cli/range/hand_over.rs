//! The commands that hand keys from one group to another: what clients will notice, the progress, and
//! the outcome.

use super::list::figures;
use super::{PATH, look, naming, table};
use crate::cli::ClientFlags;
use crate::cli::endpoints::{Endpoints, PAUSE, encode, read};
use crate::cli::output::{Failure, Kind, Output, complain};
use axum::http::Method;
use bytes::Bytes;
use clap::Args;
use raftwerk_wire::client::ListPage;
use raftwerk_wire::figures::{LARGE_MOVE, size};
use raftwerk_wire::ranges::{MAIN, RangeChange, RangeMap, RangesView};
use serde_json::json;
use std::process::ExitCode;
use tokio::time::{Instant, sleep, timeout};

/// The flags of a command that may move keys.
#[derive(Debug, Args)]
pub struct HandOverFlags {
    /// Validate the change and show its impact on clients without applying it.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    reach: ClientFlags,
}

/// Says what clients will notice, asks for the change that `wish` makes of the map, and follows it.
pub fn run(flags: &HandOverFlags, wish: impl FnOnce(&RangeMap) -> RangeChange) -> ExitCode {
    crate::cli::ask(&flags.reach, Kind::Change, async |to| {
        let before = look(to).await?;
        let change = wish(&before.map);
        check(&before, &change)?;
        let notice = notice(to, &before.map, &change).await?;
        if flags.dry_run {
            rehearse(&before, &change)?;
            let text = notice.unwrap_or_else(|| "The range exists, so nothing changes.".into());
            return Ok(Output::line(json!({ "notice": text }), text));
        }
        notice.inspect(|text| complain(text));
        let view = follow(to, &before, &change).await?;
        if is_done(&view.map, &change) {
            let fresh = timeout(to.patience(), with_new_keys(to, &change)).await;
            let fresh = fresh.ok().and_then(Result::ok);
            return Ok(table(&fresh.unwrap_or(view), &[]));
        }
        let why = view.map.last_abort();
        let why = why.map_or("The hand-over was aborted.", String::as_str);
        Err(Failure::new("aborted", format!("{why} No keys were moved")))
    })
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
    let plain = || format!("The keys {}..{} are migrating.", state.from, state.to);
    Some(map.last_hand_over_step().cloned().unwrap_or_else(plain))
}

/// Refuses what the server would take for a repeated request, and what could not end.
fn check(view: &RangesView, change: &RangeChange) -> Result<(), Failure> {
    let (names, new) = match change {
        RangeChange::Split { name, new, .. } => (vec![name], Some(new)),
        RangeChange::Merge { name, into } => (vec![name, into], None),
        RangeChange::Remove { name } => (vec![name], None),
        _ => return Ok(()),
    };
    if let Some(new) = new.filter(|new| view.map.named(new).is_some()) {
        return refuse(
            "not_possible",
            format!("the name {new} is taken; choose another"),
        );
    }
    for name in names.into_iter().filter(|name| *name != MAIN) {
        let Some(range) = view.map.named(name) else {
            return refuse("no_such_range", format!("there is no range {name}"));
        };
        if let Some(advice) = view.advice(range) {
            return refuse("no_majority", advice);
        }
    }
    Ok(())
}

/// Refuses what the server would refuse by this view.
fn rehearse(view: &RangesView, change: &RangeChange) -> Result<(), Failure> {
    let why = match change {
        // Only the server can find the middle.
        RangeChange::Split { at: None, .. } if view.map.hand_over.is_none() => None,
        RangeChange::Split { at: None, .. } => Some("a key migration is in progress".to_string()),
        _ => view.request(change).err(),
    };
    why.map_or(Ok(()), |why| refuse("not_possible", why))
}

fn refuse(kind: &str, why: String) -> Result<(), Failure> {
    Err(Failure::new(kind, format!("{why}. Nothing was changed")))
}

/// What clients will notice; `None` if nothing changes.
async fn notice(
    to: &Endpoints,
    map: &RangeMap,
    change: &RangeChange,
) -> Result<Option<String>, Failure> {
    let (source, target, is_split) = match change {
        RangeChange::Add { name, .. } if !is_done(map, change) => (MAIN, &**name, true),
        RangeChange::Split { name, new, .. } => (&**name, &**new, true),
        RangeChange::Merge { name, into } => (&**name, &**into, false),
        RangeChange::Remove { name } => (&**name, MAIN, false),
        _ => return Ok(None),
    };
    let is_empty = match change {
        RangeChange::Add { from, to: end, .. } => !has_keys(to, from, end).await?,
        _ => false,
    };
    let mut lines = vec![if is_empty {
        "The interval is empty, so no keys move. Clients will notice the following:\n- etcd \
         watches in the interval are cancelled."
            .to_string()
    } else {
        format!(
            "Keys move from {source} to {target}. Clients will notice the following:\n- Requests \
             for these keys block during the copy. HTTP requests fail if it takes over 5 \
             seconds.\n- Watches on these keys end with a compaction error, and both groups lose \
             their past revisions."
        )
    }];
    lines.push(if is_split {
        format!(
            "- Transactions cannot cross the new boundary.\n- Clients must select {target} to use \
             these keys with a session or lease. Existing leases remain valid and are renewed as \
             before.\n- etcd clients of {source} can no longer access these keys. They need a \
             port for {target} (--etcd-range) or the range header."
        )
    } else {
        format!(
            "- {source} and its sessions are removed. Clients and --etcd-range ports that use it \
             must switch to {target}.\n- Leases move from {source} to {target} and must be \
             renewed there."
        )
    });
    if map.ranges.is_empty() {
        lines.push(
            "- `etcdctl snapshot save` fails on a cluster with ranges unless it selects one. Use \
             `raftwerk backup`."
                .to_string(),
        );
    }
    if !is_empty {
        let groups = figures(to).await.ranges;
        let group = groups.iter().find(|group| group.name == source);
        lines.extend(group.and_then(|group| size_warning(change, source, group.bytes)));
    }
    Ok(Some(lines.join("\n")))
}

/// A last line for the notice, if the interval may be large. Only the size of the whole source is known.
fn size_warning(change: &RangeChange, source: &str, bytes: u64) -> Option<String> {
    let moved = match change {
        RangeChange::Split { at: None, .. } => bytes / 2,
        _ => bytes,
    };
    (moved > LARGE_MOVE).then(|| {
        format!(
            "Warning: up to {} will move. Copying more than about {} takes over 5 seconds, so \
             requests for these keys get 503. To avoid this, move smaller intervals one at a time \
             with `raftwerk range split {source} AT`.",
            size(moved),
            size(LARGE_MOVE)
        )
    })
}

/// Whether `main` has keys in an interval.
async fn has_keys(to: &Endpoints, from: &str, end: &str) -> Result<bool, Failure> {
    let main = naming(to, MAIN)?;
    let first = encode(from.as_bytes());
    // The key `from` itself does not come after it.
    for query in [format!("prefix={first}"), format!("after={first}")] {
        let path = format!("/v1/kv?limit=1&{query}");
        let page: ListPage = read(&main.ask(Method::GET, &path, Bytes::new()).await?.1)?;
        if page
            .items
            .iter()
            .any(|item| end.is_empty() || *item.key < *end)
        {
            return Ok(true);
        }
    }
    Ok(false)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_notice_warns_of_an_interval_that_may_be_large() {
        let warning = |change, mebibytes: u64| {
            let change = serde_json::from_str(change).unwrap();
            size_warning(&change, "low", mebibytes << 20)
        };
        let remove = r#"{"do":"remove","name":"low"}"#;
        assert_eq!(warning(remove, 200), None);
        let said = warning(remove, 300).unwrap();
        assert!(said.contains("up to 300 MiB") && said.contains("range split low AT"));
        let halve = r#"{"do":"split","name":"low","new":"top"}"#;
        assert_eq!(warning(halve, 300), None);
        assert!(warning(halve, 600).unwrap().contains("up to 300 MiB"));
    }
}
