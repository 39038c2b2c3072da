//! The events that the feed of the Ranges view reports. They become text last, because the language
//! can change during a run.

use super::decision::Decision;
use super::labels::{action_label, name_list};
use super::surprises::{Surprise, request_name};
use crate::base::text::t;
use crate::model::display::truncate;
use crate::model::fired_rules::RuleHighlight;
use crate::model::narration::{Line, node_list};
use crate::model::reading::SentenceKind;
use raftwerk_sim::ranges::{Cluster, Event};
use raftwerk_wire::ids::{GroupId, NodeId};
use raftwerk_wire::ranges::RangeMap;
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
    Decided(Decision),
    /// With the name of its group.
    Surprise(String, Surprise),
    MajorityLost(Vec<String>),
    MajorityRegained(Vec<String>),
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
        operation: OperationView,
    },
    Appended {
        label: String,
        group: String,
        nodes: Vec<u64>,
    },
    /// The request has succeeded.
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
    pub fn surprise(cluster: &Cluster, group: GroupId, surprise: Surprise) -> Fact {
        Fact::Surprise(cluster.map().name_of(group).to_string(), surprise)
    }

    /// The decisions that followed a generation of the map, oldest first.
    pub fn decisions(map: &RangeMap, since: u64) -> Vec<Fact> {
        let mut reasons = map.reasons.iter().rev();
        let count = map.generation.saturating_sub(since) as usize;
        let newest_first = map.decisions.iter().rev().take(count);
        let decisions = newest_first.map(|stored| Decision::new(reasons.next(), stored));
        let mut facts = Vec::from_iter(
            decisions
                .filter(|decision| !decision.is_progress())
                .map(Fact::Decided),
        );
        facts.reverse();
        facts
    }

    pub fn line(&self, position: u64, time: u64) -> Line {
        let (reason, rule) = self.explanation().unzip();
        Line {
            reason: reason.map(String::from),
            rule: rule.flatten().map(|rule| RuleHighlight {
                rule: rule.to_string(),
                detail: String::new(),
                broken: false,
            }),
            is_fault: matches!(
                self,
                Fact::Crashed { .. }
                    | Fact::Frozen(_)
                    | Fact::Partitioned(..)
                    | Fact::MajorityLost(_)
                    | Fact::Surprise(_, Surprise::Deleted { .. } | Surprise::Forgot { .. })
            ),
            kind: match self {
                Fact::Surprise(_, surprise) => {
                    SentenceKind::of_variant(surprise).surprising_if(true)
                }
                _ => SentenceKind::of_variant(self),
            },
            ..Line::new(position, time, self.text())
        }
    }

    pub fn text(&self) -> String {
        let short = |text: &str| truncate(text, MAX_TEXT_CHARS);
        match self {
            Fact::Requested(event) => t!("ranges.requested", action = action_label(event)),
            Fact::Rejected(why) => t!("ranges.rejected", why),
            Fact::Decided(decision) => decision.text(),
            Fact::Surprise(group, surprise) => surprise.text(group),
            Fact::MajorityLost(groups) => t!(
                "ranges.majority-lost",
                groups = name_list(groups),
                count = groups.len()
            ),
            Fact::MajorityRegained(groups) => t!(
                "ranges.majority-regained",
                groups = name_list(groups),
                count = groups.len()
            ),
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
            Fact::Routed {
                key,
                group,
                bounds,
                operation,
            } => {
                let key = short(key);
                let owner = match bounds.as_ref().map(|(from, to)| (short(from), short(to))) {
                    None => t!("ranges.routed-main", key),
                    Some((from, to)) if from.is_empty() || to.is_empty() => {
                        t!("ranges.routed", key, group)
                    }
                    Some((from, to)) => t!("ranges.routed-between", key, from, to, group),
                };
                t!(
                    "ranges.sends",
                    owner,
                    request = request_name(operation),
                    node = operation.node
                )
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
                match read_result(operation) {
                    Some(read) => t!("ranges.was-read", group, result = short(read)),
                    None => t!("ranges.was-written", group, label),
                }
            }
        }
    }

    /// The answer to "Why?", and the rule of Figure 2 behind it.
    fn explanation(&self) -> Option<(&'static str, Option<&'static str>)> {
        Some(match self {
            Fact::Decided(decision) => (decision.explanation(), None),
            Fact::Surprise(_, surprise) => surprise.explanation(),
            Fact::Requested(_) => (t!("ranges.why-map"), None),
            Fact::Joined(_) => (t!("ranges.why-join"), None),
            Fact::Elected { .. } => (t!("ranges.why-election"), Some("Candidates 2")),
            Fact::Crashed { .. }
            | Fact::Frozen(_)
            | Fact::Partitioned(..)
            | Fact::MajorityLost(_)
            | Fact::MajorityRegained(_) => (t!("ranges.why-majority"), None),
            Fact::Routed { .. } => (t!("ranges.why-route"), None),
            Fact::Appended { .. } => (t!("ranges.why-append"), Some("Leaders 3")),
            Fact::Answered { operation, .. } if operation.mode.is_some() => {
                (t!("ranges.why-read"), None)
            }
            Fact::Answered { .. } => (t!("ranges.why-majority"), Some("Leaders 4")),
            Fact::Rejected(_)
            | Fact::Stopped(_)
            | Fact::Restarted(_)
            | Fact::Thawed(_)
            | Fact::Healed
            | Fact::AlsoWritten(_) => return None,
        })
    }
}
