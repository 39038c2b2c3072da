//! Records what the web UI narrates but no node traces: the progress of clients, the entries that
//! a crash destroys, and the number of copies of an entry.

use crate::group::GroupView;
use crate::world::World;
use raftwerk_core::trace::Kind;
use raftwerk_core::{Entry, Index, LogId};
use raftwerk_wire::view::EntryView;
use std::collections::VecDeque;

const MAX_OBSERVATIONS: usize = 2_048;

/// A fact about one event of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Observation {
    /// The event number.
    pub position: u64,
    /// The time in microseconds.
    pub time: u64,
    /// The node that the fact is about.
    pub node: u64,
    /// What happened.
    pub kind: Observed,
}

/// The kinds of [`Observation`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Observed {
    /// A client's operation ended. The node is the last one that it contacted.
    Finished {
        /// The client.
        client: u64,
    },
    /// A client follows the node's leader hint.
    Redirected {
        /// The client.
        client: u64,
        /// The hinted leader.
        to: u64,
    },
    /// The node crashed before it had synced these entries.
    LostEntries(Vec<Entry>),
    /// A voter has accepted entries, the last of which is not committed.
    Copies {
        /// The voters whose log has that entry. The log of a crashed node is its disk.
        count: usize,
        /// All voters.
        all: usize,
    },
}

impl Observed {
    /// The entries of [`Observed::LostEntries`], in the current language.
    #[must_use]
    pub fn lost_entries(&self) -> Vec<EntryView> {
        match self {
            Observed::LostEntries(entries) => entries.iter().map(EntryView::from).collect(),
            _ => Vec::new(),
        }
    }
}

/// The last [`MAX_OBSERVATIONS`] of one branch.
#[derive(Clone, Debug, Default)]
pub(crate) struct Observations {
    recent: VecDeque<Observation>,
    /// Each busy client's node and number of followed hints, as of the previous event.
    clients: Vec<Option<(u64, u32)>>,
    /// The entries that were only in memory as of the previous event, each with its node.
    unsynced: Vec<(u64, Entry)>,
}

impl Observations {
    /// Compares the world with its state before the last event.
    pub fn record(&mut self, world: &World) {
        let group = world.main();
        let mut add = |node, kind| {
            self.recent.push_back(Observation {
                position: group.events(),
                time: world.now(),
                node,
                kind,
            });
        };
        for (state, before) in group.clients.iter().zip(&self.clients) {
            let client = state.id;
            match (*before, state.route()) {
                (Some((node, _)), None) => add(node, Observed::Finished { client }),
                (Some((node, old_hops)), Some((to, hops))) if hops > old_hops => {
                    add(node, Observed::Redirected { client, to });
                }
                _ => {}
            }
        }
        let events = world.last_step_events().iter().map(|view| &view.event);
        for unsynced in self.unsynced.chunk_by(|(a, _), (b, _)| a == b) {
            let node = unsynced[0].0;
            // New timeouts crash and restart a node within one event.
            let has_restarted = events
                .clone()
                .any(|event| event.node.0 == node && matches!(event.kind, Kind::Booted { .. }));
            if group.raft(node).is_none() || has_restarted {
                let entries = unsynced.iter().map(|(_, entry)| entry);
                let lost = entries.filter(|entry| !has_entry(group, node, entry.id));
                let lost = Vec::from_iter(lost.cloned());
                if !lost.is_empty() {
                    add(node, Observed::LostEntries(lost));
                }
            }
        }
        for event in events {
            if let Kind::AcceptedAppend { last, new: 1.., .. } = event.kind
                && let Some(copies) = copies(group, event.node.0, last)
            {
                add(event.node.0, copies);
            }
        }
        self.recent
            .drain(..self.recent.len().saturating_sub(MAX_OBSERVATIONS));
        self.remember(group);
    }

    /// Forgets what happened after the last event of `world`, and continues from there.
    pub fn rewind(&mut self, world: &World) {
        let position = world.main().events();
        self.recent.retain(|seen| seen.position <= position);
        self.remember(world.main());
    }

    fn remember(&mut self, group: GroupView) {
        self.clients.clear();
        self.clients
            .extend(group.clients.iter().map(|client| client.route()));
        self.unsynced.clear();
        for raft in group.replicas().filter_map(|node| node.raft()) {
            let view = raft.view();
            let first = view.durable().next().max(view.first());
            if first <= view.last().index {
                let entries = raft.entries(first, view.last().index);
                self.unsynced
                    .extend(entries.map(|entry| (view.id().0, entry.clone())));
            }
        }
    }

    /// The last `count` up to a position, oldest first.
    pub fn until(&self, position: u64, count: usize) -> Vec<Observation> {
        let end = self
            .recent
            .partition_point(|seen| seen.position <= position);
        let last = self.recent.range(end.saturating_sub(count)..end);
        last.cloned().collect()
    }

    /// Approximate memory use in bytes.
    pub fn memory(&self) -> usize {
        self.recent.len() * size_of::<Observation>()
    }
}

fn has_entry(group: GroupView, node: u64, id: LogId) -> bool {
    group.replica(node).is_some_and(|node| match node.raft() {
        Some(raft) => raft.view().term_at(id.index) == Some(id.term),
        None => node.disk.id_at(id.index.0) == Some(id),
    })
}

fn copies(group: GroupView, node: u64, index: Index) -> Option<Observed> {
    let view = group.raft(node)?.view();
    let members = &view.membership()?.members;
    // A joint configuration needs two majorities, which one count cannot describe.
    if index.0 <= group.committed() || members.is_joint() || !members.is_voter(view.id()) {
        return None;
    }
    let term = view.term_at(index)?;
    let has_copy = |voter: u64| has_entry(group, voter, LogId { term, index });
    let voters = members.voters.iter();
    Some(Observed::Copies {
        count: voters.filter(|voter| has_copy(voter.0)).count(),
        all: members.voters.len(),
    })
}
