//! Detects the entries, terms and votes that a node loses. The state of a crashed node is its disk.

use super::Observed;
use crate::world::group::GroupView;
use crate::world::node::NodeRef;
use raftwerk_core::trace::Kind;
use raftwerk_core::{Entry, HardState, Index, LogId};
use std::collections::VecDeque;

/// The number of entries that are tracked at the end of each log.
const MAX_ENTRIES: usize = 256;

/// Why a node no longer has some of its state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LossCause {
    /// It crashed before the state was synced.
    Unsynced,
    /// Its disk did not keep the state: it was wiped or corrupt, or had lied about an fsync.
    Disk,
    /// The leader's entries have replaced it.
    Conflict,
    /// The leader's snapshot has replaced it.
    Snapshot,
}

/// A node's persistent state as of the previous event.
#[derive(Clone, Debug, Default)]
pub(super) struct PersistentState {
    hard_state: HardState,
    is_hard_state_synced: bool,
    tail: VecDeque<Entry>,
    durable: u64,
}

impl PersistentState {
    /// Returns what the node lost in the last event.
    pub fn update(&mut self, group: GroupView, node: NodeRef) -> Vec<Observed> {
        let view = node.raft().map(|raft| raft.view());
        let happened = |is_match: fn(&Kind) -> bool| {
            let mut events = group.world.last_step_events().iter();
            events.any(|view| view.event.node.0 == node.id && is_match(&view.event.kind))
        };
        // New timeouts crash and restart a node within one event.
        let has_crashed = view.is_none() || happened(|kind| matches!(kind, Kind::Booted { .. }));
        let mut observed = Vec::from_iter(self.update_hard_state(node));
        let entries = self.take_missing(group, node);
        if let Some(first) = entries.first() {
            let cause = match has_crashed {
                true if first.id.index.0 > self.durable => LossCause::Unsynced,
                true => LossCause::Disk,
                false if happened(|kind| matches!(kind, Kind::InstallingSnapshot { .. })) => {
                    LossCause::Snapshot
                }
                false => LossCause::Conflict,
            };
            let committed = entries
                .iter()
                .filter(|entry| is_committed(group, entry.id))
                .count();
            observed.push(Observed::LostEntries {
                entries,
                cause,
                committed,
            });
        }
        let known = self.tail.back().map_or(0, |entry| entry.id.index.0);
        let added = entries_after(node, known);
        if view.is_none() && !added.is_empty() {
            observed.push(Observed::RestoredEntries(added.clone()));
        }
        self.tail.extend(added);
        self.tail
            .drain(..self.tail.len().saturating_sub(MAX_ENTRIES));
        self.durable = view.map_or(u64::MAX, |view| view.durable().0);
        observed
    }

    fn update_hard_state(&mut self, node: NodeRef) -> Option<Observed> {
        let on_disk = node.disk.hard_state();
        let new = node.raft().map_or(on_disk, |raft| HardState {
            term: raft.view().term(),
            vote: raft.view().vote(),
        });
        let old = std::mem::replace(&mut self.hard_state, new);
        let was_synced = std::mem::replace(&mut self.is_hard_state_synced, new == on_disk);
        let has_regressed = (new.term, new.vote.is_some()) < (old.term, old.vote.is_some());
        has_regressed.then_some(Observed::LostHardState {
            term: old.term.0,
            vote: old.vote.map(|candidate| candidate.0),
            kept_term: new.term.0,
            cause: if was_synced {
                LossCause::Disk
            } else {
                LossCause::Unsynced
            },
        })
    }

    /// Removes the entries that are neither in the node's log nor in its snapshot.
    fn take_missing(&mut self, group: GroupView, node: NodeRef) -> Vec<Entry> {
        let compacted = match node.raft() {
            Some(raft) => raft.view().base().index.0,
            None => node.disk.device().snapshot_index(),
        };
        let last_kept = self.tail.iter().rposition(|entry| {
            has_entry(group, node.id, entry.id)
                || (entry.id.index.0 <= compacted && is_committed(group, entry.id))
        });
        self.tail
            .drain(last_kept.map_or(0, |at| at + 1)..)
            .collect()
    }
}

fn is_committed(group: GroupView, id: LogId) -> bool {
    group.committed_term(id.index.0) == Some(id.term.0)
}

pub(super) fn has_entry(group: GroupView, node: u64, id: LogId) -> bool {
    group.replica(node).is_some_and(|node| match node.raft() {
        Some(raft) => raft.view().term_at(id.index) == Some(id.term),
        None => node.disk.id_at(id.index.0) == Some(id),
    })
}

/// The last [`MAX_ENTRIES`] entries of a node's log that come after `index`.
fn entries_after(node: NodeRef, index: u64) -> Vec<Entry> {
    let device = node.disk.device();
    let (base, last) = match node.raft() {
        Some(raft) => (raft.view().base().index.0, raft.view().last().index.0),
        None => (device.base, device.end().0 - 1),
    };
    let first = index.max(base).max(last.saturating_sub(MAX_ENTRIES as u64)) + 1;
    let entry = |index: u64| match node.raft() {
        Some(raft) => raft.entries(Index(index), Index(index)).next().cloned(),
        None => device.entries.get((index - base - 1) as usize).cloned(),
    };
    (first..=last).filter_map(entry).collect()
}
