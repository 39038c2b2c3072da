//! Continues each group's log after unreadable records, where that provably loses nothing.
//!
//! A gap in the WAL may have changed any group. A group's log continues in three cases:
//!
//! - A later seal shows that no record in the gap changed the group.
//! - Its next entry follows a readable entry of the same term. One leader created both, so the logs
//!   are identical up to there (Log Matching).
//! - A verified snapshot covers everything before its next entry.
//!
//! Otherwise its log ends at the gap.

use super::State;
use super::content::Content;
use raftwerk_core::{Index, LogId};
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::record::{Change, GroupState, Record};
use std::collections::BTreeMap;

/// Returns the last index in a group's newest verified snapshot, or 0.
pub type Coverage<'a> = &'a dyn Fn(GroupId) -> Index;

/// The logs of all groups, during the scan that follows a corrupt record.
pub(super) struct Salvage<'a> {
    covered: Coverage<'a>,
    logs: BTreeMap<GroupId, Log>,
}

#[derive(Default)]
struct Log {
    state: State,
    /// The number of the last record that `state` is known to reflect.
    record: u64,
    continuity: Continuity,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Continuity {
    Complete,
    /// A gap may have changed the group.
    #[default]
    Unknown,
    /// Entries are lost, so later ones are ignored.
    Broken,
}

impl<'a> Salvage<'a> {
    /// Starts at the first gap, which follows `intact`.
    pub fn new(intact: &Content, covered: Coverage<'a>) -> Salvage<'a> {
        let log = |((group, state), head): ((GroupId, &State), GroupState)| {
            let log = Log {
                state: state.clone(),
                record: head.record,
                continuity: Continuity::Unknown,
            };
            (group, log)
        };
        let logs = intact.states().zip(intact.heads()).map(log).collect();
        Salvage { covered, logs }
    }

    pub fn on_gap(&mut self) {
        for log in self.logs.values_mut() {
            if log.continuity == Continuity::Complete {
                log.continuity = Continuity::Unknown;
            }
        }
    }

    /// Handles a seal or segment header after which the `heads` of all groups are known.
    pub fn on_heads(&mut self, heads: &BTreeMap<GroupId, GroupState>) {
        for (group, head) in heads {
            let log = self.logs.entry(*group).or_default();
            if log.state.replica != head.replica {
                *log = Log::default();
                log.state.replica = head.replica;
            }
            if log.continuity != Continuity::Unknown {
                continue;
            }
            if head.record == log.record && head.end == log.state.last_index() {
                log.continuity = Continuity::Complete;
            } else {
                log.restart_after(head.end, (self.covered)(*group));
                log.record = head.record;
            }
        }
    }

    pub fn on_record(&mut self, number: u64, record: Record) {
        match record {
            Record::Change { group, change } => self.on_change(number, group, change),
            Record::Replica {
                group,
                replica,
                change,
                ..
            } => {
                let log = self.logs.entry(group).or_default();
                if log.state.replica != replica {
                    *log = Log::default();
                    log.state.replica = replica;
                }
                self.on_change(number, group, change);
            }
            Record::Copy { group, entries } => {
                let log = self.logs.entry(group).or_default();
                if log.continuity == Continuity::Complete {
                    // If the copy does not connect, the log needs a snapshot, which startup checks.
                    let _ = log.state.prepend(entries);
                }
            }
            Record::Seal { .. } => {}
        }
    }

    fn on_change(&mut self, number: u64, group: GroupId, mut change: Change) {
        let log = self.logs.entry(group).or_default();
        if change.after.is_some() {
            // An installed snapshot replaces the whole log.
            log.continuity = Continuity::Complete;
        } else if log.continuity == Continuity::Unknown
            && let Some(first) = change.append.first().map(|entry| entry.id)
        {
            let previous = LogId::new(first.term.0, first.index.0.saturating_sub(1));
            if log.state.entries.iter().any(|entry| entry.id == previous) {
                log.continuity = Continuity::Complete;
            } else {
                log.restart_after(previous.index, (self.covered)(group));
            }
            change.cut_from = Some(first.index);
        }
        if log.continuity == Continuity::Complete {
            log.record = number;
            if !log.state.replay(change) {
                log.continuity = Continuity::Broken;
            }
        }
    }

    /// Returns each group's log, and whether it has all its entries.
    pub fn finish(self) -> impl Iterator<Item = (GroupId, State, bool)> {
        let logs = self.logs.into_iter();
        logs.map(|(group, log)| (group, log.state, log.continuity == Continuity::Complete))
    }
}

impl Log {
    /// Continues with an empty log after `last`, if the snapshot reaches that far.
    fn restart_after(&mut self, last: Index, covered: Index) {
        if last <= covered {
            self.state.entries.clear();
            self.state.base = last;
            self.continuity = Continuity::Complete;
        } else {
            self.continuity = Continuity::Broken;
        }
    }
}
