//! What a sentence of the feed can claim, and its wording.

use super::{Deviation, join, node_list};
use crate::base::text::{sentence, t};
use crate::model::display::truncate;
use crate::model::entry::{self, Copies};
use raftwerk_core::trace::Event;
use raftwerk_sim::{Op, TimelineMarker};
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

    pub(super) fn of(entries: Vec<EntryView>) -> Entries {
        let first = entries.first().map_or(1, |entry| entry.index);
        let last = entries.last().map_or(0, |entry| entry.index);
        Entries::new(first, last, |index| NamedEntry {
            index,
            contents: entries.iter().find(|entry| entry.index == index).cloned(),
        })
    }

    fn text(&self) -> String {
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
    Result {
        client: u64,
        op: Box<OperationView>,
    },
    Partition {
        sides: Vec<Vec<u64>>,
    },
    Healed,
    /// Any other fault or recovery, in its own words.
    Fault(TimelineMarker),
    /// The node crashed before it had synced these entries.
    Lost {
        node: u64,
        entries: Entries,
    },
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
    /// The node deletes `count` conflicting entries, and appends `entries`.
    Overwritten {
        node: u64,
        first: NamedEntry,
        count: u64,
        entries: Entries,
    },
    /// The node deletes entries, and appends none.
    Truncated {
        node: u64,
        index: u64,
        count: u64,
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
                | Claim::Fault(_)
                | Claim::Lost { .. }
                | Claim::Deviation(_)
        )
    }

    /// The claim in the reader's language. While only the first client has been used, it has no number.
    #[must_use]
    pub fn text(&self, has_one_client: bool) -> String {
        let name = |id: &u64| match id {
            1 if has_one_client => t!("narration.the_client").to_string(),
            _ => format!("{} {id}", t!("client.name")),
        };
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
            Claim::Result { client, op } => result(&name(client), op),
            Claim::Partition { sides } => match &sides[..] {
                [first, second] => t!(
                    "narration.partition",
                    first = node_list(first),
                    second = node_list(second)
                ),
                _ => t!("narration.shatter", count = sides.len()),
            },
            Claim::Healed => t!("narration.heal").to_string(),
            Claim::Fault(marker) => sentence(&marker.text),
            Claim::Lost { node, entries } => t!(
                "narration.lost",
                node,
                entries = entries.text(),
                count = entries.count
            ),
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
                first,
                count,
                entries,
            } => {
                let entry = match count {
                    0 | 1 => first.text(),
                    _ => t!(
                        "narration.and_later",
                        entry = first.text(),
                        count = count - 1
                    ),
                };
                t!(
                    "narration.overwritten",
                    node,
                    entry,
                    index = first.index,
                    entries = entries.text()
                )
            }
            Claim::Truncated { node, index, count } => {
                t!("narration.truncated", node, index, count)
            }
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
            Claim::Traced(event) => explain(event).what,
        }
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
        _ => t!("narration.failed", client, label, result),
    }
}
