//! What a range operation means for clients, shown before it runs on a real cluster.

use crate::base::text::t;
use raftwerk_wire::ranges::{MAIN, RangeChange};

/// The question to confirm, and the operation's effects.
pub fn consequences(change: &RangeChange) -> (String, Vec<String>) {
    match change {
        RangeChange::Add { name, .. } => (t!("ranges.ask-add", name), split(MAIN, name)),
        RangeChange::Split { name, new, .. } => (t!("ranges.ask-split", name), split(name, new)),
        RangeChange::Merge { name, into } => {
            (t!("ranges.ask-merge", name, into), merge(name, into))
        }
        RangeChange::Remove { name } => (t!("ranges.ask-remove", name), merge(name, MAIN)),
        RangeChange::Move { name, from, to } => (
            t!("ranges.ask-move", name),
            vec![t!("ranges.effect-move", from, to)],
        ),
        RangeChange::Drain { node } => (
            t!("ranges.ask-drain", node),
            vec![t!("ranges.effect-drain", node)],
        ),
        RangeChange::Undrain { node } => (
            t!("ranges.ask-undrain", node),
            vec![t!("ranges.effect-undrain", node)],
        ),
        RangeChange::Abort {} => (
            t!("ranges.ask-abort").to_string(),
            vec![t!("ranges.effect-abort").to_string()],
        ),
    }
}

/// The effects of moving keys between two ranges, which splits and merges share.
fn migration(source: &str, target: &str) -> Vec<String> {
    vec![
        t!("ranges.effect-history").to_string(),
        t!("ranges.effect-wait", source, target),
    ]
}

fn split(source: &str, target: &str) -> Vec<String> {
    let mut effects = migration(source, target);
    effects.extend([
        t!("ranges.effect-transactions").to_string(),
        t!("ranges.effect-clients", target),
        t!("ranges.effect-snapshot").to_string(),
    ]);
    effects
}

fn merge(source: &str, target: &str) -> Vec<String> {
    let mut effects = migration(source, target);
    effects.push(t!("ranges.effect-sessions", source, target));
    effects
}
