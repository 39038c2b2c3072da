//! The events that the feed of the Ranges view reports. They become text last, because the language
//! can change during a run.

use super::labels::{action_label, name_list};
use crate::base::text::t;
use crate::model::display::truncate;
use crate::model::narration::{Line, node_list};
use raftwerk_sim::ranges::Event;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::ranges::{RangeMap, Reason};
use raftwerk_wire::view::OperationView;

/// The number of facts that a feed shows.
pub const MAX_FACTS: usize = 40;
/// Longer keys and values are truncated.
const MAX_TEXT_CHARS: usize = 40;

#[derive(Clone)]
pub enum Fact {
    /// The user asked for a change that takes the cluster some time.
    Requested(Event),
    Rejected(String),
    /// An entry of the range map's list of decisions, with its stored English sentence.
    Decided(Option<Reason>, String),
    Elected {
        node: NodeId,
        group: String,
        term: u64,
    },
    /// `led` names the groups that the node led.
    Crashed {
        node: NodeId,
        led: Vec<String>,
    },
    /// A node shut down, for example after it left the cluster.
    Stopped(NodeId),
    Restarted(NodeId),
    Frozen(NodeId),
    Thawed(NodeId),
    Joined(NodeId),
    Partitioned(Vec<u64>, Vec<u64>),
    Healed,
    /// The client sent a request to the key's group. `bounds` is `None` for `main`.
    Routed {
        key: String,
        group: String,
        bounds: Option<(String, String)>,
    },
    Appended {
        label: String,
        group: String,
        nodes: Vec<u64>,
    },
    Answered {
        group: String,
        operation: OperationView,
    },
    /// A background client has begun to write a key that the user wrote.
    AlsoWritten(String),
}

/// What a read has returned, or `None` for a write. A live cluster reports only the response's text.
pub fn read_result(operation: &OperationView) -> Option<&str> {
    let result = operation.read.as_ref().or(operation.answer.as_ref());
    operation.mode.as_ref().and(result).map(String::as_str)
}

impl Fact {
    /// The decisions that followed a generation of the map, oldest first.
    pub fn decisions(map: &RangeMap, since: u64) -> Vec<Fact> {
        let mut reasons = map.reasons.iter().rev();
        let count = map.generation.saturating_sub(since) as usize;
        let newest_first = map.decisions.iter().rev().take(count);
        let mut facts = Vec::from_iter(
            newest_first.map(|stored| Fact::Decided(reasons.next().cloned(), stored.clone())),
        );
        facts.reverse();
        facts
    }

    pub fn line(&self, position: u64, time: u64) -> Line {
        Line {
            position,
            time,
            text: self.text(),
            event: None,
            steps: Vec::new(),
            reason: None,
            rule: None,
            is_fault: matches!(
                self,
                Fact::Crashed { .. } | Fact::Frozen(_) | Fact::Partitioned(..)
            ),
        }
    }

    pub fn text(&self) -> String {
        let short = |text: &str| truncate(text, MAX_TEXT_CHARS);
        match self {
            Fact::Requested(event) => t!("ranges.requested", action = action_label(event)),
            Fact::Rejected(why) => t!("ranges.rejected", why),
            Fact::Decided(reason, stored) => {
                let localized = reason.as_ref().and_then(Reason::localized);
                t!(
                    "ranges.decided",
                    decision = localized.unwrap_or_else(|| stored.clone())
                )
            }
            Fact::Elected { node, group, term } => t!("ranges.elected", node, group, term),
            Fact::Crashed { node, led } if led.is_empty() => t!("ranges.crashes", node),
            Fact::Crashed { node, led } => {
                t!("ranges.leader-crashes", node, groups = name_list(led))
            }
            Fact::Stopped(node) => t!("ranges.stops", node),
            Fact::Restarted(node) => t!("ranges.restarts", node),
            Fact::Frozen(node) => t!("ranges.freezes", node),
            Fact::Thawed(node) => t!("ranges.thaws", node),
            Fact::Joined(node) => t!("ranges.joined", node),
            Fact::Partitioned(first, second) => {
                t!(
                    "narration.partition",
                    first = node_list(first),
                    second = node_list(second)
                )
            }
            Fact::AlsoWritten(key) => t!("ranges.also-written", key),
            Fact::Healed => t!("narration.heal").to_string(),
            Fact::Routed { key, group, bounds } => {
                let key = short(key);
                match bounds.as_ref().map(|(from, to)| (short(from), short(to))) {
                    None => t!("ranges.routed-main", key),
                    Some((from, to)) if from.is_empty() || to.is_empty() => {
                        t!("ranges.routed", key, group)
                    }
                    Some((from, to)) => t!("ranges.routed-between", key, from, to, group),
                }
            }
            Fact::Appended {
                label,
                group,
                nodes,
            } => {
                let count = nodes.len();
                t!(
                    "ranges.appended",
                    nodes = node_list(nodes),
                    count,
                    label = short(label),
                    group
                )
            }
            Fact::Answered { group, operation } => {
                let label = short(&operation.label);
                match (operation.outcome.as_deref(), read_result(operation)) {
                    (Some("ok"), Some(read)) => t!("ranges.was-read", group, result = short(read)),
                    (Some("ok"), None) => t!("ranges.was-written", group, label),
                    _ if operation.mode.is_some() => t!("ranges.not-read", group, label),
                    (Some("failed"), _) => t!("ranges.not-written", group, label),
                    _ => t!("ranges.unacknowledged", group, label),
                }
            }
        }
    }
}
