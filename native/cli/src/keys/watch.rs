//! `watch`: prints the changes of a key or a prefix as they happen.

mod feed;

use crate::base::encoding::{bytes, decode_json_bytes, escape_bytes};
use crate::base::output::{Failure, Output, emit};
use crate::client::ClientFlags;
use crate::client::endpoints::Endpoints;
use clap::Args;
use feed::{FROM_NOW, Feed};
use raftwerk_wire::client::Item;
use raftwerk_wire::encoding::percent_encode;
use raftwerk_wire::watch::{WatchChange, WatchUpdate};
use serde_json::json;
use std::ffi::OsString;

pub const HELP: &str = "\
Examples:
  raftwerk watch config/ --prefix
  raftwerk watch city --from 2 --no-follow    # print past changes

Each change is printed as a tab-separated line: revision, `put` or `delete`, key, value (for a put) and
previous value (with --prev). In a multi-range watch, revisions look like users:7. With --json, each
revision is one line.

If the node stops or is partitioned, the watch fails over to another endpoint without losing or
repeating events. It exits with status 1 if no node accepts it within --timeout, the next revision
has been compacted, or the cluster has been replaced.";

/// Flags of `watch`.
#[derive(Debug, Args)]
pub struct WatchFlags {
    /// Key to watch.
    key: OsString,
    /// Watch all keys that start with KEY.
    #[arg(long)]
    prefix: bool,
    /// Start at this revision, which may be in the past [default: the next revision].
    #[arg(long, value_name = "N")]
    from: Option<u64>,
    /// Also print the previous values.
    #[arg(long)]
    prev: bool,
    /// Show only this type of event.
    #[arg(long, value_name = "KIND", value_parser = ["put", "delete"])]
    only: Option<String>,
    /// Exit after printing this many revisions.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    count: Option<u64>,
    /// With --from, print past events and exit.
    #[arg(long, requires = "from")]
    no_follow: bool,
    /// Decode KEY as base64.
    #[arg(long)]
    base64: bool,
    #[command(flatten)]
    pub client_flags: ClientFlags,
}

/// `watch KEY`.
pub async fn watch(endpoints: &Endpoints, flags: &WatchFlags) -> Result<u8, Failure> {
    let key = percent_encode(&bytes(&flags.key, flags.base64)?);
    let name = if flags.prefix { "prefix" } else { "key" };
    let mut query = format!(
        "{name}={key}&prev={}&follow={}",
        flags.prev, !flags.no_follow
    );
    if let Some(only) = &flags.only {
        query.push_str(&format!("&only={only}"));
    }
    let mut feed = Feed::new(endpoints, query, flags.from.unwrap_or(FROM_NOW));
    let mut printed = 0;
    while Some(printed) != flags.count && !(flags.no_follow && feed.has_caught_up()) {
        let update = feed.next().await?;
        if update.changes.is_empty() {
            continue;
        }
        if !emit(&lines(&update)?, flags.client_flags.json)? {
            break;
        }
        printed += 1;
    }
    Ok(0)
}

fn lines(update: &WatchUpdate) -> Result<Output, Failure> {
    let mut lines = Vec::new();
    for change in &update.changes {
        let (event_type, key, key_base64, new_and_previous) = match change {
            WatchChange::Put { item, previous } => (
                "put",
                &item.key,
                &item.key_base64,
                [Some(item), previous.as_ref()],
            ),
            WatchChange::Delete {
                key,
                key_base64,
                previous,
            } => ("delete", key, key_base64, [None, previous.as_ref()]),
        };
        let key = escape_bytes(&decode_json_bytes(key, key_base64.as_deref())?);
        let range = update
            .range
            .as_ref()
            .map_or_else(String::new, |name| format!("{name}:"));
        let mut line = format!("{range}{}\t{event_type}\t{key}", update.revision);
        for Item {
            value,
            value_base64,
            ..
        } in new_and_previous.into_iter().flatten()
        {
            line.push('\t');
            line.push_str(&escape_bytes(&decode_json_bytes(
                value,
                value_base64.as_deref(),
            )?));
        }
        lines.push(line);
    }
    Ok(Output::line(json!(update), lines.join("\n")))
}
