//! `range` and `drain`: the ranges of keys, and the nodes that hold them.

mod hand_over;
mod list;
mod recover;

use super::ClientFlags;
use super::endpoints::{Endpoints, PAUSE, not_understood, read};
use super::output::{Failure, Kind, Output};
use axum::http::Method;
use bytes::Bytes;
use clap::{Args, Subcommand};
use hand_over::HandOverFlags;
use raftwerk_server::options::placement::{bounds, name};
use raftwerk_wire::figures::RangeFigures;
use raftwerk_wire::ranges::{HEADER_RANGE, KeyRange, REPLICAS, RangeChange, RangesView};
use serde_json::json;
use std::process::ExitCode;
use tokio::time::{Instant, sleep};

const PATH: &str = "/v1/ranges";

/// What `range` can do.
#[derive(Debug, Subcommand)]
pub enum What {
    /// List the ranges with their nodes (+ is arriving, - is leaving), sizes and rates, and advise splits.
    List {
        #[command(flatten)]
        reach: ClientFlags,
    },
    /// Give an interval its own Raft group. Keys that exist there move to it.
    Add {
        /// Its name.
        #[arg(value_parser = name)]
        name: String,
        /// Its first key, and the first one after it; either may be left out.
        #[arg(value_name = "FROM..TO", value_parser = bounds)]
        bounds: (String, String),
        #[command(flatten)]
        flags: HandOverFlags,
    },
    /// Move the upper part of a range to a new one.
    Split {
        /// The range, or main.
        name: String,
        /// The first key of the new range [default: the one in the middle, by size].
        at: Option<String>,
        /// The name of the new range [default: NAME-2].
        #[arg(long, value_name = "NAME", value_parser = name)]
        new: Option<String>,
        #[command(flatten)]
        flags: HandOverFlags,
    },
    /// Move all keys of a range to its neighbour, and remove it.
    Merge {
        /// The range that goes.
        name: String,
        /// The range that stays.
        into: String,
        #[command(flatten)]
        flags: HandOverFlags,
    },
    /// Move all keys of a range back to main, and remove it.
    Remove {
        /// The range.
        name: String,
        #[command(flatten)]
        flags: HandOverFlags,
    },
    /// Undo an add, a split, a merge or a removal that is still copying its keys.
    Abort {
        #[command(flatten)]
        reach: ClientFlags,
    },
    /// Move a replica. The range then stays on its nodes until one of them is drained or dead.
    Move {
        /// The range.
        name: String,
        /// The node that has the replica.
        from: u64,
        /// The node that gets it.
        to: u64,
        #[command(flatten)]
        reach: ClientFlags,
    },
    /// Bring back a range that has lost its majority for good, from its survivor or from a backup.
    #[command(after_help = recover::HELP)]
    Recover(recover::RecoverFlags),
}

/// Flags of `drain`.
#[derive(Debug, Args)]
pub struct DrainFlags {
    /// The node.
    node: u64,
    /// Let it hold replicas again.
    #[arg(long)]
    undo: bool,
    #[command(flatten)]
    reach: ClientFlags,
}

/// `range`.
pub fn run(what: What) -> ExitCode {
    match what {
        What::List { reach } => super::ask(&reach, Kind::Question, list::list),
        What::Add {
            name,
            bounds: (from, to),
            flags,
        } => hand_over::run(&flags, |_| RangeChange::Add { name, from, to }),
        What::Split {
            name,
            at,
            new,
            flags,
        } => hand_over::run(&flags, |map| RangeChange::Split {
            new: new.unwrap_or_else(|| hand_over::next_name(map, &name)),
            name,
            at,
            to: None,
        }),
        What::Merge { name, into, flags } => {
            hand_over::run(&flags, |_| RangeChange::Merge { name, into })
        }
        What::Remove { name, flags } => hand_over::run(&flags, |_| RangeChange::Remove { name }),
        What::Abort { reach } => hand_over::abort(&reach),
        What::Move {
            name,
            from,
            to,
            reach,
        } => change(&reach, &RangeChange::Move { name, from, to }),
        What::Recover(flags) => super::ask(&flags.reach, Kind::Change, async |to| {
            recover::recover(to, &flags).await
        }),
    }
}

/// `drain`.
pub fn drain(flags: &DrainFlags) -> ExitCode {
    let node = flags.node;
    change(
        &flags.reach,
        &if flags.undo {
            RangeChange::Undrain { node }
        } else {
            RangeChange::Drain { node }
        },
    )
}

/// Asks for a change and waits for its end. The time limit begins again whenever the map changes.
fn change(reach: &ClientFlags, change: &RangeChange) -> ExitCode {
    super::ask(reach, Kind::Change, async |to| {
        if let Some(why) = obstacle(&look(to).await?, change) {
            return Err(Failure::new(
                "no_majority",
                format!("{why}. Nothing was changed"),
            ));
        }
        let body = json!(change).to_string().into();
        let mut view: RangesView = read(&to.repeating().ask(Method::POST, PATH, body).await?.1)?;
        let mut progress = Instant::now();
        while !is_done(&view, change) {
            if progress.elapsed() > to.patience() {
                return Err(Failure::unknown(match obstacle(&view, change) {
                    Some(why) => format!("this cannot end, since {why}"),
                    None => "this has begun, but has not ended yet. `raftwerk range list` shows how far \
                             it is"
                        .to_string(),
                }));
            }
            sleep(PAUSE).await;
            if let Ok(next) = look(to).await
                && next.map.generation >= view.map.generation
            {
                if next.map.generation > view.map.generation {
                    progress = Instant::now();
                }
                view = next;
            }
        }
        Ok(table(&view, &[]))
    })
}

/// The ranges, as a node sees them.
pub async fn look(to: &Endpoints) -> Result<RangesView, Failure> {
    read(&to.ask(Method::GET, PATH, Bytes::new()).await?.1)
}

/// The same endpoints, for requests that name a range.
pub fn naming(to: &Endpoints, name: &str) -> Result<Endpoints, Failure> {
    let (mut to, name) = (to.clone(), name.parse().map_err(not_understood)?);
    to.credentials.insert(HEADER_RANGE, name);
    Ok(to)
}

/// The advice for a range that this change would have to move, and that has lost its majority.
fn obstacle(view: &RangesView, change: &RangeChange) -> Option<String> {
    let moves = |range: &&KeyRange| match change {
        RangeChange::Move { name, .. } => range.name == *name,
        RangeChange::Drain { node } => range.on(*node).is_some(),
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
            .is_some_and(|range| range.on(*from).is_none()),
        RangeChange::Drain { node } => map.held_by(*node).next().is_none(),
        _ => true,
    }
}

fn table(view: &RangesView, measured: &[RangeFigures]) -> Output {
    let ranges = &view.map.ranges;
    let lines = ranges.iter().map(|range| line(view, range, measured));
    let note = match ranges
        .iter()
        .filter(|range| range.replicas.len() < REPLICAS)
        .count()
    {
        _ if ranges.is_empty() => Some("there are no ranges: all keys are in main".to_string()),
        0 => None,
        few => Some(format!(
            "ranges with fewer than {REPLICAS} replicas: {few}; add nodes"
        )),
    };
    let advice = view.map.groups().filter_map(|range| view.advice(range));
    let notes = Vec::from_iter(
        note.into_iter()
            .chain(advice)
            .chain(hand_over::describe(&view.map)),
    );
    Output {
        json: json!(view),
        plain: lines.collect::<String>().into_bytes(),
        note: (!notes.is_empty()).then(|| notes.join("\n")),
    }
}

fn line(view: &RangesView, range: &KeyRange, measured: &[RangeFigures]) -> String {
    let nodes = range.replicas.iter().map(|replica| match replica.node {
        node if replica.arriving => format!("+{node}"),
        node if replica.leaving => format!("-{node}"),
        node => node.to_string(),
    });
    let state = view.report(range.group).and_then(|report| {
        let leader = range.node_of(report.replica)?;
        Some(format!(
            "leader {leader}\trevision {}\tkeys {}",
            report.revision, report.keys
        ))
    });
    let (nodes, state) = (
        nodes.collect::<Vec<_>>().join(","),
        state.unwrap_or("no leader".into()),
    );
    let figures = measured.iter().find(|figures| figures.name == range.name);
    let load = figures.map(list::load).unwrap_or_default();
    format!(
        "{}\t{}..{}\tnodes {nodes}\t{state}{load}\n",
        range.name,
        range.from.escape_debug(),
        range.to.escape_debug()
    )
}
