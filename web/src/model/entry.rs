//! One log entry: its label, and whether it is committed.

use crate::base::text::t;
use crate::model::display::DisplayOptions;
use crate::model::foresight::Foresight;
use crate::model::membership;
use raftwerk_core::trace::Kind;
use raftwerk_kv::labels;
use raftwerk_wire::view::{
    ClusterView, CommandKind, CommandView, EntryView, EventView, NodeCard, NodeCondition, NodeView,
};
use std::collections::{BTreeMap, BTreeSet};

/// An entry's short label, such as `x=1`, `no-op` or `config`.
#[must_use]
pub fn label(entry: &EntryView) -> &str {
    match (&entry.command, entry.kind.as_str()) {
        (Some(CommandView::Write(label)), _) => label,
        (Some(CommandView::Session), _) => t!("entry.session"),
        (Some(CommandView::Configuration(members)), _) if members.is_joint() => t!("entry.joint"),
        (None, "noop") => "no-op",
        (Some(CommandView::Configuration(_)), _) | (None, "members") => t!("entry.config"),
        (None, _) => match entry.text.as_str() {
            labels::CHANGE_SETTINGS => t!("entry.settings"),
            labels::SEAL_KEYS => t!("ranges.entry-seal"),
            labels::AWAIT_KEYS => t!("ranges.entry-await"),
            labels::COPY_KEYS => t!("ranges.entry-copy"),
            labels::SERVE_KEYS => t!("ranges.entry-serve"),
            labels::DROP_KEYS => t!("ranges.entry-drop"),
            text => text,
        },
    }
}

/// A real node's entry in a cell, where that differs from its [`label`]. `log` contains the entry.
#[must_use]
pub fn live_label(entry: &EntryView, log: &[EntryView]) -> Option<String> {
    match (&entry.command, entry.command_kind.as_deref()) {
        // The reported label has only the last segment of a long key.
        (Some(CommandView::Write(label)), Some(CommandKind::Put { key })) => {
            let (_, value) = label.split_once('=')?;
            // A cell would take a `=` in the key for the start of the value.
            (!key.contains('=')).then(|| format!("{key}={value}"))
        }
        (None, Some(kind)) => command_label(kind),
        _ => membership_label(entry, log),
    }
}

/// A word for a command that a node describes only in a phrase, which the cell's tooltip shows.
fn command_label(kind: &CommandKind) -> Option<String> {
    let word = match kind {
        CommandKind::Large { kib } => return Some(format!("{kib} KiB")),
        CommandKind::Delete => "delete",
        CommandKind::Get => "get",
        CommandKind::Transaction => "txn",
        CommandKind::Permissions => "auth",
        CommandKind::Lease => "lease",
        CommandKind::Revoke => "revoke",
        CommandKind::Compact => "compact",
        CommandKind::Restore => "restore",
        CommandKind::Recover => "recover",
        CommandKind::Put { .. } | CommandKind::Unknown => return None,
    };
    Some(word.to_string())
}

/// What a configuration entry changes, such as `S3 joins` or `3 voters`. `log` contains the entry.
fn membership_label(entry: &EntryView, log: &[EntryView]) -> Option<String> {
    let Some(CommandView::Configuration(new)) = &entry.command else {
        return None;
    };
    let count = new.voters.len();
    if new.is_joint() {
        return Some(t!("change.joint", old = new.outgoing.len(), new = count));
    }
    let old = log.iter().rev().find_map(|other| match &other.command {
        Some(CommandView::Configuration(old)) if other.index < entry.index => Some(old),
        _ => None,
    });
    // Nodes report only the end of their log, so the previous configuration may be unknown.
    let Some(old) = old else {
        return Some(t!("change.members", count = new.len()));
    };
    let joined = Vec::from_iter(new.all().into_iter().filter(|node| !old.contains(*node)));
    let left = Vec::from_iter(old.all().into_iter().filter(|node| !new.contains(*node)));
    Some(match (&joined[..], &left[..]) {
        ([node], []) => t!("change.joins", node),
        ([], [node]) => t!("change.leaves", node),
        _ => t!("change.voters", count),
    })
}

/// Another node's copy of a command that has no label, or else the entry itself. Nodes up to 0.4.0
/// send no labels, and two names for one entry would look like diverged logs.
#[must_use]
pub fn labeled_copy<'a>(entry: &'a EntryView, nodes: &'a [NodeCard]) -> &'a EntryView {
    if entry.kind != "command" || entry.command.is_some() {
        return entry;
    }
    let views = nodes.iter().filter_map(|card| card.view.as_ref());
    let mut entries = views.flat_map(|node| &node.log.entries);
    let copy = entries.find(|other| {
        (other.index, other.term) == (entry.index, entry.term) && other.command.is_some()
    });
    copy.unwrap_or(entry)
}

/// Whether this entry is a client write, as opposed to an internal entry of Raft or the store.
#[must_use]
pub fn is_write(entry: &EntryView) -> bool {
    entry.kind == "command"
        && entry.command != Some(CommandView::Session)
        && entry.text != labels::CHANGE_SETTINGS
}

/// The nodes that deleted an entry in these events.
pub fn deleted_by<'a>(entry: &EntryView, events: impl Iterator<Item = &'a EventView>) -> Vec<u64> {
    let deletions = events.filter(|view| match view.event.kind {
        Kind::CutLog {
            at, mine, removed, ..
        } => (at.0..at.0 + removed).contains(&entry.index) && mine.0 == entry.term,
        _ => false,
    });
    Vec::from_iter(BTreeSet::from_iter(deletions.map(|view| view.event.node.0)))
}

/// Claims that `count` of `all` voters have an entry in their log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Copies {
    pub count: usize,
    pub all: usize,
    /// How many a commit needs. A broken rule may change that.
    pub needed: Option<usize>,
}

impl Copies {
    #[must_use]
    pub fn new(count: usize, all: usize, keeps_rules: bool) -> Copies {
        let needed = keeps_rules.then_some(all / 2 + 1);
        Copies { count, all, needed }
    }

    #[must_use]
    pub fn text(self) -> String {
        let Copies { count, all, needed } = self;
        match needed {
            _ if count == all => t!("narration.everywhere", all),
            _ if count > all / 2 => t!("narration.majority", count, all),
            Some(needed) => t!("headline.copies", count, all, needed),
            None => t!("narration.copies", count, all),
        }
    }
}

/// Whether an entry is committed, from the point of view of the node that stores it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// The node knows that the entry is committed.
    Committed,
    /// The node does not know whether the entry is committed.
    Pending,
    /// A different entry is committed at this index or an earlier one, so this one will be overwritten.
    Conflicting,
}

impl Status {
    #[must_use]
    pub fn class(self) -> &'static str {
        match self {
            Status::Committed => "committed",
            Status::Pending => "pending",
            Status::Conflicting => "pending conflict",
        }
    }

    #[must_use]
    pub fn description(self) -> &'static str {
        match self {
            Status::Committed => t!("logs.known_committed_here"),
            Status::Pending => t!("logs.not_known_committed_here"),
            Status::Conflicting => t!("logs.conflict"),
        }
    }
}

/// The terms of the entries that any node knows to be committed, by index.
pub struct CommittedLog {
    terms: BTreeMap<u64, u64>,
    /// No leader repairs the logs of these nodes.
    non_members: Vec<u64>,
}

impl CommittedLog {
    #[must_use]
    pub fn of(view: &ClusterView) -> CommittedLog {
        let nodes = || view.nodes.iter().filter_map(|card| card.view.as_ref());
        let mut terms = BTreeMap::new();
        for node in nodes() {
            let known = node
                .log
                .entries
                .iter()
                .filter(|entry| entry.index <= node.commit);
            terms.extend(known.map(|entry| (entry.index, entry.term)));
        }
        // A crash erases commitIndex, so an index up to `view.committed` can still be missing here.
        // Unless a check has failed, the committed entry at such an index is the one that a majority
        // of the logs has.
        let is_majority = |entry| {
            2 * nodes()
                .filter(|node| node.log.entries.contains(entry))
                .count()
                > view.nodes.len()
        };
        for entry in nodes().flat_map(|node| &node.log.entries) {
            let is_unknown = entry.index <= view.committed && !terms.contains_key(&entry.index);
            if is_unknown && view.violation.is_none() && is_majority(entry) {
                terms.insert(entry.index, entry.term);
            }
        }
        CommittedLog {
            terms,
            non_members: membership::non_members(view),
        }
    }

    #[must_use]
    pub fn contains(&self, entry: &EntryView) -> bool {
        self.terms.get(&entry.index) == Some(&entry.term)
    }

    /// The first index at which a node's log differs from the committed log. All entries after it
    /// conflict too.
    #[must_use]
    pub fn first_conflict(&self, node: &NodeView) -> Option<u64> {
        let differs = |entry: &&EntryView| {
            self.terms
                .get(&entry.index)
                .is_some_and(|term| *term != entry.term)
        };
        node.log
            .entries
            .iter()
            .find(differs)
            .map(|entry| entry.index)
    }

    /// A node's entries with their status.
    pub fn statuses<'a>(
        &'a self,
        card: &'a NodeCard,
        display: &DisplayOptions,
    ) -> impl Iterator<Item = (&'a EntryView, Status)> + use<'a> {
        // Use cluster-wide knowledge for a crashed node, and in lessons that hide commitIndex.
        let uses_cluster_commit = card.condition == NodeCondition::Crashed || !display.commits;
        let commit = card.view.as_ref().map_or(0, |node| node.commit);
        // With a broken rule, the conflicting entry may be the one that survives.
        let is_repaired =
            display.foresight >= Foresight::Safety && !self.non_members.contains(&card.id);
        let node = card.view.as_ref().filter(|_| is_repaired);
        let first_conflict = node.and_then(|node| self.first_conflict(node));
        card.view
            .iter()
            .flat_map(|node| &node.log.entries)
            .map(move |entry| {
                // The initial configuration has term 0, and is committed by definition.
                let status = match entry.index <= commit || entry.term == 0 {
                    true => Status::Committed,
                    false if first_conflict.is_some_and(|first| first <= entry.index) => {
                        Status::Conflicting
                    }
                    false if uses_cluster_commit && self.contains(entry) => Status::Committed,
                    false => Status::Pending,
                };
                (entry, status)
            })
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use raftwerk_wire::view::LogView;

    pub fn running(view: NodeView) -> NodeCard {
        NodeCard {
            id: view.id,
            condition: NodeCondition::Up,
            view: Some(view),
            age: 0,
            last_event: None,
        }
    }

    /// A running node whose log has entries of these terms.
    pub fn node(id: u64, commit: u64, terms: &[u64]) -> NodeCard {
        let entry = |(index, term): (u64, &u64)| EntryView {
            index,
            term: *term,
            ..EntryView::default()
        };
        let log = LogView {
            last: terms.len() as u64,
            last_term: terms.last().copied().unwrap_or(0),
            first_shown: 1,
            entries: (1..).zip(terms).map(entry).collect(),
        };
        let view = NodeView {
            id,
            commit,
            log,
            ..NodeView::default()
        };
        running(view)
    }

    #[test]
    fn an_unlabeled_command_takes_the_label_of_the_same_entry() {
        let command = |term, command| EntryView {
            index: 1,
            term,
            kind: "command".to_string(),
            text: "put x=1".to_string(),
            command,
            ..EntryView::default()
        };
        let mut upgraded = NodeView::default();
        let write = CommandView::Write("x=1".to_string());
        upgraded.log.entries.push(command(1, Some(write)));
        let nodes = [running(upgraded)];
        assert_eq!(label(labeled_copy(&command(1, None), &nodes)), "x=1");
        assert_eq!(label(labeled_copy(&command(2, None), &nodes)), "put x=1");
    }

    #[test]
    fn commands_have_labels_that_fit_a_cell() {
        use raftwerk_core::{Entry, EntryBody, LogId};
        use raftwerk_kv::{Command, Keys, Operation, Request, Transaction};
        let delete = |key: &str| Operation::Delete {
            keys: Keys::prefix(key.as_bytes()),
            previous: false,
        };
        let transaction = |success| {
            Command::Transaction(Transaction {
                compares: Vec::new(),
                success,
                failure: Vec::new(),
            })
        };
        let grant = Command::GrantLease {
            lease: 0,
            seconds: 10,
        };
        for (command, expected) in [
            (Command::RevokeLeases { leases: vec![7] }, "revoke"),
            (grant, "lease"),
            (Command::put("k", "v".repeat(195 << 10)), "195 KiB"),
            (transaction(vec![delete("a"), delete("b")]), "txn"),
            // This key reads like the description of a transaction.
            (transaction(vec![delete("a, b comparison")]), "delete"),
            (
                Command::put("/app/orders/17/status", "paid"),
                "/app/orders/17/status=paid",
            ),
        ] {
            let entry = EntryView::abbreviated(&Entry {
                id: LogId::new(1, 2),
                body: EntryBody::Command(Request::from(command).encode().into()),
            });
            assert_eq!(live_label(&entry, &[]).as_deref(), Some(expected));
        }
    }

    #[test]
    fn isolated_leader_write_conflicts() {
        use Status::{Committed, Conflicting, Pending};
        // Arguments are (ID, commitIndex, entry terms). S3 kept appending in term 1 while isolated.
        let view = ClusterView {
            nodes: vec![
                node(1, 2, &[1, 2, 2]),
                node(2, 1, &[1, 2]),
                node(3, 1, &[1, 1, 1]),
            ],
            committed: 2,
            ..ClusterView::default()
        };
        let committed = CommittedLog::of(&view);
        let row = |at: usize| {
            Vec::from_iter(
                committed
                    .statuses(&view.nodes[at], &DisplayOptions::default())
                    .map(|(_, status)| status),
            )
        };
        assert_eq!(row(0), [Committed, Committed, Pending]);
        assert_eq!(row(1), [Committed, Pending]);
        assert_eq!(row(2), [Committed, Conflicting, Conflicting]);
    }
}
