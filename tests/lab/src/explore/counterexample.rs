//! Formats a counterexample: every action on the path, and what the node did and why.
//!
//! The path is replayed with the real nodes and their trace, so the reasons are the core's own.

use super::action::{Action, decode_read_path};
use super::host::Finding;
use super::replay::Replay;
use super::snapshots::SNAPSHOT_ROUND;
use super::symmetry::node_id;
use super::table::Table;
use raftwerk_core::{
    AppendResult, Body, Entry, EntryBody, LogId, Members, Message, NodeId, ReadPath, Ticket,
};
use raftwerk_wire::explain::explain;
use std::fmt;

/// A shortest path to a violation.
#[derive(Clone, Debug)]
pub struct Counterexample {
    /// The violation at the end of the path.
    pub finding: Finding,
    /// The steps that lead to the scope's initial state.
    pub prelude: Vec<PathStep>,
    /// The steps from the initial state to the violation.
    pub path: Vec<PathStep>,
    /// Why the reference machine rejects the path, or `None` if it accepts it. It validates each
    /// node's actions, but cannot see network or disk faults.
    pub rejected: Option<String>,
}

/// An action and its effects.
#[derive(Clone, Debug)]
pub struct PathStep {
    /// A description of the action.
    pub action: String,
    /// The node's trace events, each explained in a sentence or two with the rule it followed.
    pub explanations: Vec<String>,
}

impl fmt::Display for Counterexample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}: {}", self.finding.check, self.finding.detail)?;
        if !self.prelude.is_empty() {
            let steps = self.prelude.len();
            writeln!(f, "before the search, {steps} steps:")?;
            for step in &self.prelude {
                writeln!(f, "      {}", step.action)?;
            }
        }
        writeln!(f, "the path to it, {} steps:", self.path.len())?;
        for (number, step) in (1..).zip(&self.path) {
            writeln!(f, "{number:4}. {}", step.action)?;
            for text in &step.explanations {
                writeln!(f, "        {text}")?;
            }
        }
        match &self.rejected {
            Some(text) => writeln!(f, "the reference machine rejects this: {text}"),
            None => writeln!(f, "the reference machine allows each of these steps"),
        }
    }
}

/// Replays a path and describes each step.
pub(crate) fn counterexample(
    table: &Table,
    nodes: u8,
    prelude: &[Action],
    path: &[Action],
    finding: Finding,
) -> Counterexample {
    let (mut replay, _) = Replay::new(table, nodes);
    let mut narrate = |actions: &[Action]| {
        let steps = actions
            .iter()
            .map(|action| step(table, &mut replay, *action));
        steps.collect()
    };
    Counterexample {
        finding,
        prelude: narrate(prelude),
        path: narrate(path),
        rejected: None,
    }
}

/// Performs one action on the replay, and explains the resulting trace events.
fn step(table: &Table, replay: &mut Replay, action: Action) -> PathStep {
    let events = replay.act(table, action);
    let explanations = events.iter().map(|event| {
        let explained = explain(event);
        let compared = explained
            .compared
            .map_or(String::new(), |text| format!(" {text}"));
        format!("{}{compared} [{}]", explained.what, event.kind.section())
    });
    PathStep {
        action: describe_action(table, action),
        explanations: explanations.collect(),
    }
}

/// Describes an action in one line.
fn describe_action(table: &Table, action: Action) -> String {
    let describe_by_id = |message: u32| describe_message(&table.message_record(message).message);
    match action {
        Action::Deliver(message) => format!("arrives: {}", describe_by_id(message)),
        Action::Duplicate(message) => {
            format!(
                "arrives, and a copy may follow: {}",
                describe_by_id(message)
            )
        }
        Action::StallWrites(node) => format!("a write of {} is late", node_id(node)),
        Action::Delay(message) => format!("is late: {}", describe_by_id(message)),
        Action::Forge { message, voter } => {
            format!(
                "arrives as if it were from {}: {}",
                node_id(voter),
                describe_by_id(message)
            )
        }
        Action::Persist { node, count: 1 } => format!("{}'s oldest write completes", node_id(node)),
        Action::Persist { node, count } => {
            format!(
                "{}'s oldest {count} writes complete together",
                node_id(node)
            )
        }
        Action::Timeout(node) => format!("{}'s election timer fires", node_id(node)),
        Action::Heartbeat(node) => format!("{}'s heartbeat timer fires", node_id(node)),
        Action::CheckQuorumTimeout(node) => {
            format!("{} hears no node for an election timeout", node_id(node))
        }
        Action::Hint(node) => format!("{} gets a hint that its leader has stopped", node_id(node)),
        Action::EarlyPreVote(node) => format!("{}'s early pre-vote is due", node_id(node)),
        Action::Tick(node) => format!("{}'s clock advances by one step", node_id(node)),
        Action::TransferTimeout(node) => {
            format!("the transfer of {} takes too long", node_id(node))
        }
        Action::Change {
            node,
            target,
            ticket,
        } => {
            let target = &table.env.target_memberships[usize::from(target)];
            format!(
                "{} is asked for other members: {} (request #{ticket})",
                node_id(node),
                members(target)
            )
        }
        Action::Transfer { node, to, ticket } => {
            let node = node_id(node);
            let to = node_id(to);
            format!("{node} is asked to transfer leadership to {to} (request #{ticket})")
        }
        Action::Propose { node, ticket } => {
            format!("a client proposes at {} (request #{ticket})", node_id(node))
        }
        Action::Read {
            node,
            ticket,
            path: read_path,
        } => {
            let read_path = match decode_read_path(read_path) {
                ReadPath::Follower => "through its leader",
                ReadPath::Leader => "at the leader",
                ReadPath::Quorum => "from a majority",
                ReadPath::Lease => "from the lease",
            };
            let ticket = Ticket(u64::from(ticket));
            format!(
                "a client reads at {}, {read_path} (request {ticket})",
                node_id(node)
            )
        }
        Action::Reboot { node, kept } => {
            format!(
                "{} crashes and starts; {kept} waiting writes survive",
                node_id(node)
            )
        }
        Action::Corrupt { node, kept } => {
            format!(
                "{} crashes and starts; of its log only {kept} entries can be read",
                node_id(node)
            )
        }
        Action::FailDisk { node, kept } => {
            format!(
                "the disk of {} fails permanently with {kept} pending writes on it",
                node_id(node)
            )
        }
        Action::LinkDown { node, peer } => {
            format!(
                "{} learns that its link to {} broke",
                node_id(node),
                node_id(peer)
            )
        }
        Action::LinkUp { node, peer } => {
            format!(
                "{} learns that its link to {} is up",
                node_id(node),
                node_id(peer)
            )
        }
    }
}

/// Formats a message as one line.
fn describe_message(message: &Message) -> String {
    let Message {
        from,
        to,
        term,
        body,
        ..
    } = message;
    let details = match body {
        Body::PreVote { proposed, last } => format!("term {proposed}, last entry {last}"),
        Body::PreVoteReply { proposed, granted } => {
            format!("term {proposed}, {}", yes_or_no(*granted))
        }
        Body::Vote { last, .. } => format!("last entry {last}"),
        Body::VoteReply { granted } => yes_or_no(*granted).to_string(),
        Body::Append {
            round: SNAPSHOT_ROUND,
            entries,
            ..
        } => {
            let last = entries.last().map_or(LogId::ORIGIN, |last| last.id);
            format!("all bytes of a snapshot up to {last}")
        }
        Body::Append {
            round,
            prev,
            entries,
            commit,
            ..
        } => {
            let entry = |entry: &Entry| match &entry.body {
                EntryBody::Noop => format!("{} (no-op)", entry.id),
                EntryBody::Command(_) => entry.id.to_string(),
                EntryBody::Membership(new) => format!("{} ({})", entry.id, members(new)),
            };
            let ids: Vec<String> = entries.iter().map(entry).collect();
            let ids = if ids.is_empty() {
                "nothing".to_string()
            } else {
                ids.join(" ")
            };
            format!("{ids} after {prev}, commit {commit}, round {}", round.0)
        }
        Body::AppendReply { round, result, .. } => {
            let result = match result {
                AppendResult::Accepted { durable, received } => {
                    format!("received {received}, on disk {durable}")
                }
                AppendResult::Refused { probe, hint } => format!("rejects {probe}, try {hint}"),
                AppendResult::Regaining { durable, received } => {
                    format!("corrupt log: received {received}, on disk {durable}")
                }
                AppendResult::Lacking { probe, hint } => {
                    format!("corrupt log: rejects {probe}, try {hint}")
                }
                AppendResult::Outdated => "outdated".to_string(),
            };
            format!("{result}, round {}", round.0)
        }
        // The lane identifies the leader's replication session with this follower.
        Body::TimeoutNow { last, lane } => {
            format!(
                "last entry {last}, session {}.{}",
                lane.membership, lane.generation
            )
        }
        Body::ReadIndexReply { index, .. } => match index {
            Some(index) => format!("read at {index}"),
            None => "no".to_string(),
        },
        _ => String::new(),
    };
    let separator = if details.is_empty() { "" } else { ": " };
    format!(
        "{} of term {term} from {from} to {to}{separator}{details}",
        body.name()
    )
}

/// Formats a membership briefly.
pub(crate) fn members(members: &Members) -> String {
    let list = |nodes: &[NodeId]| {
        let names: Vec<String> = nodes.iter().map(NodeId::to_string).collect();
        names.join(" ")
    };
    let mut text = list(&members.voters);
    for (nodes, label) in [
        (&members.outgoing, "leaving"),
        (&members.learners, "learning"),
    ] {
        if !nodes.is_empty() {
            text += &format!(", {label} {}", list(nodes));
        }
    }
    text
}

fn yes_or_no(granted: bool) -> &'static str {
    if granted { "yes" } else { "no" }
}
