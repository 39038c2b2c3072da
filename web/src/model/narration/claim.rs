//! What a sentence of the feed can claim, and its wording.

use super::requests::failure_text;
use super::{
    Deviation, Removed, Request, Setback, elections, join, losses, messages, node_list,
    obstacle_text,
};
use crate::base::text::{sentence, t};
use crate::model::display::{Mention, truncate};
use crate::model::entry::{self, Copies};
use crate::model::reading::SentenceKind;
use raftwerk_core::trace::{Event, FollowerReason, Kind, Role};
use raftwerk_sim::{Action, FailedElection, LossCause, MessageKind, Op, SplitVote, TimelineMarker};
use raftwerk_wire::explain::explain;
use raftwerk_wire::view::{CommandView, EntryView, OperationView};

/// Longer results and labels are truncated. The Clients tab shows them in full.
const MAX_RESULT_CHARS: usize = 80;
/// A sentence summarizes more entries than this.
const MAX_NAMED_ENTRIES: u64 = 3;

/// A log entry that a sentence refers to.
#[derive(Clone, Debug, PartialEq)]
pub struct NamedEntry {
    pub index: u64,
    /// `None` if it is not certain which entry had this index.
    pub contents: Option<EntryView>,
}

impl NamedEntry {
    #[must_use]
    pub fn text(&self) -> String {
        let Some(entry) = &self.contents else {
            return t!("narration.entry", index = self.index);
        };
        match (&entry.command, entry.kind.as_str()) {
            (Some(CommandView::Session), _) => t!("narration.session").to_string(),
            (None, "noop") => t!("narration.no_op", term = entry.term),
            _ => truncate(entry::label(entry), MAX_RESULT_CHARS),
        }
    }
}

/// Consecutive log entries.
#[derive(Clone, Debug, PartialEq)]
pub struct Entries {
    pub count: u64,
    /// All of them if they are few, otherwise only the last.
    pub named: Vec<NamedEntry>,
}

impl Entries {
    pub(super) fn new(first: u64, last: u64, name: impl Fn(u64) -> NamedEntry) -> Entries {
        let count = (last + 1).saturating_sub(first);
        let first_named = if count > MAX_NAMED_ENTRIES {
            last
        } else {
            first
        };
        Entries {
            count,
            named: (first_named..=last).map(name).collect(),
        }
    }

    #[must_use]
    pub fn text(&self) -> String {
        let names = join(self.named.iter().map(NamedEntry::text).collect());
        if self.count > MAX_NAMED_ENTRIES {
            t!("narration.up_to", count = self.count, entry = names)
        } else {
            names
        }
    }
}

/// A statement about one event of the run. Where several `nodes` share it, the event is the last
/// node's.
#[derive(Clone, Debug, PartialEq)]
pub enum Claim {
    Request {
        client: u64,
        node: u64,
        op: Op,
    },
    /// `node` has named `to` as the leader, and the client sends its request there.
    Redirected {
        client: u64,
        node: u64,
        to: u64,
    },
    /// The request has arrived, and is stuck.
    Waiting {
        client: u64,
        request: Request,
        cause: Setback,
    },
    /// An attempt has failed, and the client turns to `next`.
    Retry {
        client: u64,
        request: Request,
        cause: Setback,
        next: u64,
    },
    Result {
        client: u64,
        op: Box<OperationView>,
        /// Why the client has given up, if it has.
        cause: Option<Setback>,
    },
    Partition {
        sides: Vec<Vec<u64>>,
    },
    Healed,
    /// Both directions of a link are cut or restored.
    Link {
        ends: (u64, u64),
        is_cut: bool,
    },
    Restarted {
        node: u64,
    },
    /// An action on one message.
    Message {
        action: Action,
        kind: MessageKind,
        from: u64,
        to: u64,
    },
    /// Any other fault or recovery, in its own words.
    Fault(TimelineMarker),
    /// The node loses entries other than by AppendEntries.
    Lost {
        node: u64,
        entries: Removed,
        cause: LossCause,
    },
    /// A crash undoes the deletion of these entries.
    Restored {
        node: u64,
        entries: Removed,
    },
    /// The node had this term and vote, and is now in `kept_term`.
    Forgot {
        node: u64,
        term: u64,
        vote: Option<u64>,
        kept_term: u64,
        cause: LossCause,
        was_never_counted: bool,
    },
    FailedElection {
        node: u64,
        election: FailedElection,
    },
    /// The node starts to campaign, although it reaches no majority.
    FutileElection {
        node: u64,
        election: FailedElection,
    },
    SplitVote(SplitVote),
    EarlyPreVote {
        node: u64,
        leader: u64,
    },
    /// `timeout` is how long the timer ran, in microseconds, unless the user fired it.
    Election {
        node: u64,
        term: u64,
        timeout: Option<u64>,
    },
    Voted {
        nodes: Vec<u64>,
        to: u64,
        term: u64,
    },
    /// The node wins with its own vote and those of `voters`.
    Elected {
        node: u64,
        term: u64,
        voters: Vec<u64>,
    },
    Deposed {
        node: u64,
        term: u64,
        from: u64,
    },
    StaleTerm {
        nodes: Vec<u64>,
        from: u64,
        stale: u64,
        term: u64,
    },
    Joint {
        node: u64,
        index: u64,
    },
    /// A leader appends a client's command.
    Appended {
        node: u64,
        entry: NamedEntry,
        is_repeated: bool,
    },
    /// Followers append entries, which are not on their disks yet. `copies` is about the last entry.
    Accepted {
        nodes: Vec<u64>,
        entries: Entries,
        copies: Option<Copies>,
    },
    /// The node replaces its entries from `index` on with the leader's.
    Overwritten {
        node: u64,
        leader: u64,
        index: u64,
        deleted: Removed,
    },
    /// The node deletes entries, and appends none.
    Truncated {
        node: u64,
        deleted: Removed,
    },
    /// A leader commits with acknowledgments from some of `all` voters.
    Committed {
        node: u64,
        entries: Entries,
        acknowledged: Vec<u64>,
        all: usize,
    },
    /// The commitIndex of followers reaches the entry.
    Learned {
        nodes: Vec<u64>,
        entry: NamedEntry,
    },
    /// A majority has answered the heartbeats that the leader sent for a read.
    Confirmed {
        node: u64,
    },
    /// The leader settles on a read index, with no claim that it still leads.
    ReadIndex {
        node: u64,
        index: u64,
        reads: usize,
    },
    Deviation(Deviation),
    /// Any other trace event, in its own words.
    Traced(Box<Event>),
}

impl Claim {
    /// Whether the feed shows the sentence as a fault.
    #[must_use]
    pub fn is_fault(&self) -> bool {
        matches!(
            self,
            Claim::Partition { .. }
                | Claim::Healed
                | Claim::Link { .. }
                | Claim::Restarted { .. }
                | Claim::Message { .. }
                | Claim::Fault(_)
                | Claim::Lost { .. }
                | Claim::Restored { .. }
                | Claim::Forgot { .. }
                | Claim::Deviation(_)
        )
    }

    #[must_use]
    pub fn kind(&self) -> SentenceKind {
        use Claim::*;
        let kind = SentenceKind::of_variant(self);
        match self {
            Traced(event) => SentenceKind::of_variant(&event.kind).surprising_if(matches!(
                event.kind,
                Kind::BecameFollower {
                    was: Role::Leader,
                    ..
                }
            )),
            Result { op, cause, .. } => kind.with(op.mode.is_some()).surprising_if(cause.is_some()),
            Waiting { .. }
            | Deposed { .. }
            | Overwritten { .. }
            | Truncated { .. }
            | Lost { .. }
            | Restored { .. }
            | Forgot { .. }
            | Deviation(_) => kind.surprising_if(true),
            _ => kind,
        }
    }

    /// The nodes and log cells that the sentence is about.
    pub(super) fn focus(&self) -> Vec<Mention> {
        use Claim::*;
        let last = |entries: &Entries| entries.named.last().map(|entry| entry.index);
        let (nodes, index) = match self {
            Appended { node, entry, .. } => (vec![*node], Some(entry.index)),
            Accepted { nodes, entries, .. } => (nodes.clone(), last(entries)),
            Committed { node, entries, .. } => (vec![*node], last(entries)),
            Learned { nodes, entry } => (nodes.clone(), Some(entry.index)),
            Overwritten { node, index, .. } | Joint { node, index } => (vec![*node], Some(*index)),
            Voted { nodes, .. } | StaleTerm { nodes, .. } => (nodes.clone(), None),
            SplitVote(split) => (split.candidates.clone(), None),
            Traced(event) => (vec![event.node.0], None),
            Request { node, .. }
            | Redirected { node, .. }
            | Waiting {
                cause: (node, _), ..
            }
            | Retry { next: node, .. }
            | Restarted { node }
            | Lost { node, .. }
            | Restored { node, .. }
            | Forgot { node, .. }
            | FailedElection { node, .. }
            | FutileElection { node, .. }
            | EarlyPreVote { node, .. }
            | Election { node, .. }
            | Elected { node, .. }
            | Deposed { node, .. }
            | Truncated { node, .. }
            | Confirmed { node }
            | ReadIndex { node, .. } => (vec![*node], None),
            Result { client, .. } => return vec![Mention::Client(*client)],
            Partition { .. } | Healed | Link { .. } | Message { .. } | Fault(_) | Deviation(_) => {
                return Vec::new();
            }
        };
        let cells = nodes.iter().filter_map(|&node| {
            Some(Mention::Cell {
                node,
                index: index?,
            })
        });
        nodes
            .iter()
            .copied()
            .map(Mention::Node)
            .chain(cells)
            .collect()
    }

    /// The claim in the reader's language.
    #[must_use]
    pub fn text(&self, has_one_client: bool) -> String {
        let name = |id: &u64| client_name(*id, has_one_client);
        match self {
            Claim::Request {
                client,
                node,
                op: op @ Op::Get { .. },
            } => t!(
                "narration.read_request",
                client = name(client),
                label = op.label(),
                node
            ),
            Claim::Request { client, node, op } => t!(
                "narration.write_request",
                client = name(client),
                label = op.label(),
                node
            ),
            Claim::Redirected { client, node, to } => {
                t!("narration.redirected", client = name(client), node, to)
            }
            Claim::Waiting {
                client,
                request,
                cause: (node, obstacle),
            } => t!(
                "narration.waiting",
                client = name(client),
                request = request.text(),
                reason = obstacle_text(*node, *obstacle, request.is_read)
            ),
            Claim::Retry {
                client,
                request,
                cause,
                next,
            } => t!(
                "narration.retry",
                client = name(client),
                request = request.text(),
                next,
                reason = failure_text(*cause, request.is_read)
            ),
            Claim::Result { client, op, cause } => {
                let result = result(&name(client), op);
                match cause {
                    Some(cause) => format!("{result} {}.", failure_text(*cause, op.mode.is_some())),
                    None => result,
                }
            }
            Claim::Partition { sides } => match &sides[..] {
                [first, second] => t!(
                    "narration.partition",
                    first = node_list(first),
                    second = node_list(second)
                ),
                _ => t!("narration.shatter", count = sides.len()),
            },
            Claim::Healed => t!("narration.heal").to_string(),
            Claim::Link {
                ends: (first, second),
                is_cut: true,
            } => t!("narration.link_cut", first, second),
            Claim::Link {
                ends: (first, second),
                ..
            } => t!("narration.link_restored", first, second),
            Claim::Restarted { node } => t!("narration.restarted", node),
            Claim::Message {
                action,
                kind,
                from,
                to,
            } => sentence(&messages::text(action, *kind, *from, *to)),
            Claim::Fault(marker) => sentence(&marker.text),
            Claim::Lost {
                node,
                entries,
                cause,
            } => losses::lost_text(*node, entries, *cause),
            Claim::Restored { node, entries } => {
                t!("narration.restored", node, entries = entries.text())
            }
            Claim::Forgot {
                node,
                term,
                vote,
                kept_term,
                cause,
                was_never_counted,
            } => {
                let forgot = losses::forgot_text(*node, *term, *vote, *kept_term, *cause);
                if *was_never_counted {
                    format!("{forgot} {}", t!("narration.never_counted", node))
                } else {
                    forgot
                }
            }
            Claim::FailedElection { node, election } => elections::text(*node, election),
            Claim::FutileElection { node, election } => elections::futile_text(*node, election),
            Claim::SplitVote(_) => t!("narration.votes_used").to_string(),
            Claim::Confirmed { node } => t!("narration.confirmed", node),
            Claim::EarlyPreVote { node, leader } => t!("narration.early_pre_vote", node, leader),
            Claim::Election {
                node,
                term,
                timeout: Some(timeout),
            } => t!("narration.election", node, ms = timeout / 1_000, term),
            Claim::Election {
                node,
                term,
                timeout: None,
            } => t!("narration.forced_election", node, term),
            Claim::Voted { nodes, to, term } => t!(
                "narration.vote",
                nodes = node_list(nodes),
                count = nodes.len(),
                to,
                term
            ),
            Claim::Elected { node, term, voters } => t!(
                "narration.elected",
                node,
                term,
                voters = node_list(voters),
                count = voters.len()
            ),
            Claim::Deposed { node, term, from } => t!("narration.deposed", node, term, from),
            Claim::StaleTerm {
                nodes,
                from,
                stale,
                term,
            } => t!(
                "narration.stale_term",
                nodes = node_list(nodes),
                count = nodes.len(),
                from,
                stale,
                term
            ),
            Claim::Joint { node, index } => t!("narration.joint", node, index),
            Claim::Appended {
                node,
                entry,
                is_repeated: true,
            } => t!(
                "narration.retried",
                node,
                entry = entry.text(),
                index = entry.index
            ),
            Claim::Appended { node, entry, .. } => t!(
                "narration.appended",
                node,
                entry = entry.text(),
                index = entry.index
            ),
            Claim::Accepted {
                nodes,
                entries,
                copies,
            } => {
                let accepted = t!(
                    "narration.accepted",
                    nodes = node_list(nodes),
                    count = nodes.len(),
                    entries = entries.text()
                );
                match copies {
                    Some(copies) => format!("{accepted} {}", copies.text()),
                    None => accepted,
                }
            }
            Claim::Overwritten {
                node,
                leader,
                index,
                deleted,
            } => deleted.with_commit_status(t!(
                "narration.overwritten",
                node,
                entries = deleted.text(),
                leader,
                index
            )),
            Claim::Truncated { node, deleted } => deleted.with_commit_status(t!(
                "narration.truncated",
                node,
                entries = deleted.text()
            )),
            Claim::Committed {
                node,
                entries,
                acknowledged,
                all,
            } => {
                // List the acknowledging followers first, and the leader ("itself") last.
                let followers = acknowledged.iter().filter(|id| *id != node);
                let itself = acknowledged
                    .contains(node)
                    .then(|| t!("narration.itself").to_string());
                let names = followers.map(|id| format!("S{id}")).chain(itself);
                t!(
                    "narration.committed",
                    node,
                    entries = entries.text(),
                    count = acknowledged.len(),
                    all,
                    nodes = join(names.collect())
                )
            }
            Claim::Learned { nodes, entry } => t!(
                "narration.learned",
                nodes = node_list(nodes),
                count = nodes.len(),
                entry = entry.text(),
                index = entry.index
            ),
            Claim::ReadIndex { node, index, reads } => {
                t!("narration.read_index", node, index, reads)
            }
            Claim::Deviation(deviation) => t!("narration.deviation", what = deviation.text()),
            Claim::Traced(event) => match event.kind {
                Kind::BecameFollower {
                    reason: FollowerReason::VoteLost,
                    ..
                } => t!("narration.rejected", node = event.node.0),
                _ => explain(event).what,
            },
        }
    }
}

/// While only the first client has been used, it has no number.
#[must_use]
pub fn client_name(id: u64, has_one_client: bool) -> String {
    match id {
        1 if has_one_client => t!("narration.the_client").to_string(),
        _ => format!("{} {id}", t!("client.name")),
    }
}

/// The sentence for a finished operation. Only reads have a `mode`.
fn result(client: &str, op: &OperationView) -> String {
    let label = &op.label;
    let node = op.node;
    let result = truncate(
        op.read
            .as_ref()
            .or(op.answer.as_ref())
            .map_or("", String::as_str),
        MAX_RESULT_CHARS,
    );
    let is_read = op.mode.is_some();
    match (op.outcome.as_deref(), is_read) {
        (Some("ok"), false) => t!("narration.written", client, label, node),
        (Some("ok"), true) if op.read.is_some() => t!("narration.read", client, result, node),
        // The response may be a sentence, such as "x is not set".
        (Some("ok"), true) => t!("narration.response", client, result, node),
        (Some("unknown"), false) => t!("narration.unknown", client, label),
        (_, true) => t!("narration.read_failed", client, label, result),
        _ => t!("narration.failed", client, label, result),
    }
}
