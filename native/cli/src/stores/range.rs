//! `range` and `drain`: manage key ranges and their replica placement.

mod list;
mod migration;
mod plan;
mod recover;
mod rows;

pub use migration::{remove, wait_for_migration};

use crate::base::examples;
use crate::base::hints::node_id;
use crate::base::output::{CommandKind, Failure, Output};
use crate::client::ClientFlags;
use crate::client::endpoints::{RETRY_DELAY, parse_json};
use crate::client::ranges::{PATH, fetch_ranges, with_range};
use axum::http::Method;
use clap::{Args, Subcommand};
use migration::MigrationFlags;
use raftwerk_server::options::placement::{bounds, name};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::metrics::RangeMetrics;
use raftwerk_wire::ranges::{KeyRange, REPLICAS, RangeChange, RangesView};
use serde_json::json;
use std::process::ExitCode;
use tokio::time::{Instant, sleep};

/// Subcommands of `range`.
#[derive(Debug, Subcommand)]
pub enum RangeCommand {
    /// List ranges with their replicas (+ joining, - leaving), size, load and suggested splits.
    List {
        #[command(flatten)]
        client_flags: ClientFlags,
    },
    /// Create a range with its own Raft group. Existing keys in the interval migrate to it.
    #[command(after_help = examples(&["range add users u..v", "range add users --prefix user/ --dry-run"]))]
    Add {
        /// Range name.
        #[arg(value_parser = name)]
        name: String,
        /// Start key (inclusive) and end key (exclusive). Either may be omitted.
        #[arg(value_name = "FROM..TO", value_parser = bounds, required_unless_present = "prefix")]
        bounds: Option<(String, String)>,
        /// Cover all keys with this prefix, instead of FROM..TO.
        #[arg(long, value_parser = prefix_bounds, conflicts_with = "bounds")]
        prefix: Option<(String, String)>,
        #[command(flatten)]
        flags: MigrationFlags,
    },
    /// Split a range, migrating its upper part to a new range.
    #[command(after_help = examples(&["range split users --dry-run", "range split users user/5 --new late"]))]
    Split {
        /// Range to split, or main.
        name: String,
        /// Start key of the new range [default: the midpoint by size].
        at: Option<String>,
        /// Name of the new range [default: NAME-2].
        #[arg(long, value_name = "NAME", value_parser = name)]
        new: Option<String>,
        #[command(flatten)]
        flags: MigrationFlags,
    },
    /// Merge a range into an adjacent range.
    #[command(after_help = examples(&["range merge users-2 users --dry-run"]))]
    Merge {
        /// Range to merge and remove.
        name: String,
        /// Range that receives the keys.
        into: String,
        #[command(flatten)]
        flags: MigrationFlags,
    },
    /// Remove a range, migrating its keys back to main.
    #[command(after_help = examples(&["range remove users --dry-run"]))]
    Remove {
        /// Range name.
        name: String,
        #[command(flatten)]
        flags: MigrationFlags,
    },
    /// Abort an add, split, merge or remove that is still copying keys.
    Abort {
        #[command(flatten)]
        client_flags: ClientFlags,
    },
    /// Move a replica. This pins the range to its nodes until one of them is drained or dies.
    #[command(after_help = examples(&["range move users 1 4"]))]
    Move {
        /// Range name.
        name: String,
        /// Source node ID.
        #[arg(value_parser = node_id)]
        from: NodeId,
        /// Destination node ID.
        #[arg(value_parser = node_id)]
        to: NodeId,
        #[command(flatten)]
        client_flags: ClientFlags,
    },
    /// Recover a range from permanent quorum loss, using a surviving replica or a backup.
    #[command(after_help = recover::HELP)]
    Recover(recover::RecoverFlags),
}

/// Flags of `drain`.
#[derive(Debug, Args)]
pub struct DrainFlags {
    /// Node ID.
    #[arg(value_parser = node_id)]
    node: NodeId,
    /// Allow the node to host replicas again.
    #[arg(long)]
    undo: bool,
    #[command(flatten)]
    client_flags: ClientFlags,
}

/// `range`.
pub fn run(command: RangeCommand) -> ExitCode {
    match command {
        RangeCommand::List { client_flags } => {
            crate::client::run_client(&client_flags, CommandKind::Query, list::list)
        }
        RangeCommand::Add {
            name,
            bounds,
            prefix,
            flags,
        } => {
            let (from, to) = bounds.or(prefix).expect("clap requires one of them");
            migration::run(&flags, |_| RangeChange::Add { name, from, to })
        }
        RangeCommand::Split {
            name,
            at,
            new,
            flags,
        } => migration::run(&flags, |map| RangeChange::Split {
            new: new.unwrap_or_else(|| migration::next_name(map, &name)),
            name,
            at,
            to: None,
        }),
        RangeCommand::Merge { name, into, flags } => {
            migration::run(&flags, |_| RangeChange::Merge { name, into })
        }
        RangeCommand::Remove { name, flags } => {
            migration::run(&flags, |_| RangeChange::Remove { name })
        }
        RangeCommand::Abort { client_flags } => migration::abort(&client_flags),
        RangeCommand::Move {
            name,
            from,
            to,
            client_flags,
        } => change(&client_flags, &RangeChange::Move { name, from, to }),
        RangeCommand::Recover(flags) => {
            crate::client::run_client(&flags.client_flags, CommandKind::Write, async |endpoints| {
                recover::recover(endpoints, &flags).await
            })
        }
    }
}

/// Bounds are text, so the end key increments the prefix's last character rather than its last byte.
fn prefix_bounds(prefix: &str) -> Result<(String, String), &'static str> {
    let mut end = prefix.to_string();
    let last = end
        .pop()
        .ok_or("an empty prefix matches every key; use the bounds .. if that is intended")?;
    // Append the character that follows `last`.
    end.push(
        (last..=char::MAX)
            .nth(1)
            .ok_or("this prefix has no end key; use FROM..TO")?,
    );
    Ok((prefix.to_string(), end))
}

/// `drain`.
pub fn drain(flags: &DrainFlags) -> ExitCode {
    let node = flags.node;
    change(
        &flags.client_flags,
        &if flags.undo {
            RangeChange::Undrain { node }
        } else {
            RangeChange::Drain { node }
        },
    )
}

/// Requests a placement change and waits for it to complete. The timeout restarts whenever the
/// range map changes.
fn change(client_flags: &ClientFlags, change: &RangeChange) -> ExitCode {
    crate::client::run_client(client_flags, CommandKind::Write, async |endpoints| {
        if let Some(reason) = quorum_loss_advice(&fetch_ranges(endpoints).await?, change) {
            return Err(Failure::new(
                "no_majority",
                format!("{reason}. Nothing was changed"),
            ));
        }
        let body = json!(change).to_string().into();
        let mut view: RangesView = parse_json(
            &endpoints
                .idempotent()
                .request(Method::POST, PATH, body)
                .await?
                .1,
        )?;
        let mut last_progress = Instant::now();
        while !is_done(&view, change) {
            if last_progress.elapsed() > endpoints.timeout() {
                return Err(Failure::outcome_unknown(
                    match quorum_loss_advice(&view, change) {
                        Some(reason) => format!("the operation cannot complete because {reason}"),
                        None => {
                            "the operation is still in progress; follow it with `raftwerk range \
                             list`"
                                .to_string()
                        }
                    },
                ));
            }
            sleep(RETRY_DELAY).await;
            // Ignore an older map from a lagging node.
            if let Ok(next) = fetch_ranges(endpoints).await
                && next.map.generation >= view.map.generation
            {
                if next.map.generation > view.map.generation {
                    last_progress = Instant::now();
                }
                view = next;
            }
        }
        Ok(table(&view, /* metrics */ &[]))
    })
}

/// Returns recovery advice if the change would move a range that has lost quorum.
fn quorum_loss_advice(view: &RangesView, change: &RangeChange) -> Option<String> {
    let moves = |range: &&KeyRange| match change {
        RangeChange::Move { name, .. } => range.name == *name,
        RangeChange::Drain { node } => range.replica_on(*node).is_some(),
        _ => false,
    };
    let mut moved = view.map.ranges.iter().filter(moves);
    view.advice(moved.find(|range| view.has_lost_majority(range))?)
}

fn is_done(view: &RangesView, change: &RangeChange) -> bool {
    let map = &view.map;
    match change {
        RangeChange::Move { name, from, .. } => map
            .named(name)
            .is_some_and(|range| range.replica_on(*from).is_none()),
        RangeChange::Drain { node } => map.groups_on(*node).next().is_none(),
        _ => true,
    }
}

/// The range table, with notes on missing replicas, lost quorums and a migration in progress.
fn table(view: &RangesView, metrics: &[RangeMetrics]) -> Output {
    let ranges = &view.map.ranges;
    let note = match ranges
        .iter()
        .filter(|range| range.replicas.len() < REPLICAS)
        .count()
    {
        _ if ranges.is_empty() => Some("there are no ranges: all keys are in main".to_string()),
        0 => None,
        under_replicated => Some(format!(
            "ranges with fewer than {REPLICAS} replicas: {under_replicated}; add nodes"
        )),
    };
    let advice = view.map.groups().filter_map(|range| view.advice(range));
    let notes = Vec::from_iter(
        note.into_iter()
            .chain(advice)
            .chain(migration::describe(&view.map)),
    );
    Output {
        json: json!(view),
        plain: rows::render(view, metrics).into_bytes(),
        note: (!notes.is_empty()).then(|| notes.join("\n")),
    }
}
