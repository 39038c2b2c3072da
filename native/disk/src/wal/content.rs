//! What the records of a log add up to: the state of each group, and the files that it still needs.
//!
//! The writer and the reader both pass every record through [`Content::apply`], so they cannot
//! disagree about it.
//!
//! Each file records where each group ended when the file was begun. Entries that are in the log now
//! and lie after that point were written to this file or a later one. A cut or a copy moves the point
//! down. So the files before a file may be removed when, in every group, a snapshot covers everything
//! up to that point (paper 7).

use super::evicted::Evicted;
use super::{Groups, MAIN, State};
use crate::limits::{COPY_BYTES, EVICTION_BYTES};
use raftwerk_core::{Entry, Index};
use raftwerk_wire::record::{Change, Head, Record};
use std::collections::{BTreeMap, VecDeque};

/// See the module.
#[derive(Clone, Debug)]
pub(super) struct Content {
    groups: BTreeMap<u32, Group>,
    /// The oldest first.
    files: VecDeque<File>,
}

#[derive(Clone, Debug, Default)]
struct Group {
    state: State,
    /// The last record that changed it.
    record: u64,
    /// The size of the entries in `state`.
    bytes: u64,
    /// The entries before those that no snapshot covers yet.
    evicted: Evicted,
}

impl Group {
    /// A snapshot covers the entries up to this one.
    fn covered(&self) -> Index {
        self.evicted.base().unwrap_or(self.state.base)
    }
}

#[derive(Clone, Debug)]
struct File {
    name: String,
    /// The bytes of its records.
    bytes: u64,
    /// If the log is read from this file on, it contains the entries of each group after this one. A
    /// replica that is missing here was made later.
    bases: BTreeMap<u32, Index>,
}

impl Default for Content {
    fn default() -> Content {
        Content {
            groups: BTreeMap::from([(MAIN, Group::default())]),
            files: VecDeque::new(),
        }
    }
}

impl Content {
    /// The state of a group.
    pub fn state(&self, group: u32) -> Option<&State> {
        self.groups.get(&group).map(|group| &group.state)
    }

    /// The states of all groups.
    pub fn states(&self) -> impl Iterator<Item = (u32, &State)> {
        let groups = self.groups.iter();
        groups.map(|(number, group)| (*number, &group.state))
    }

    /// A copy of them.
    pub fn to_groups(&self) -> Groups {
        let states = self.states();
        states
            .map(|(group, state)| (group, state.clone()))
            .collect()
    }

    /// Where each group stands.
    pub fn heads(&self) -> impl Iterator<Item = Head> {
        let groups = self.groups.iter();
        groups.map(|(number, group)| group.state.head(*number, group.record))
    }

    /// The number of files.
    pub fn files(&self) -> usize {
        self.files.len()
    }

    /// Adds a file. The first one says where the groups stand, and a later one must agree.
    pub fn begin(&mut self, name: &str, heads: &[Head]) -> bool {
        if self.files.is_empty() {
            for head in heads {
                let group = Group {
                    state: State::at(head),
                    record: head.record,
                    ..Group::default()
                };
                self.groups.insert(head.group, group);
            }
        }
        self.files.push_back(File {
            name: name.to_string(),
            bytes: 0,
            bases: self.heads().map(|head| (head.group, head.end)).collect(),
        });
        heads.iter().all(|head| {
            let state = self.state(head.group);
            state.is_some_and(|state| {
                (state.replica, state.hard_state, state.end())
                    == (head.replica, head.hard_state, head.end)
            })
        })
    }

    /// Notes how many bytes the records of the newest file have.
    pub fn set_length(&mut self, bytes: u64) {
        if let Some(file) = self.files.back_mut() {
            file.bytes = bytes;
        }
    }

    /// Replays the record with this number; `false` if it contradicts the ones before it, which
    /// undamaged records never do.
    pub fn apply(&mut self, number: u64, record: Record) -> bool {
        match record {
            Record::Change { group, change } => self.change(number, group, change),
            Record::Replica {
                group,
                replica,
                suspicion,
                change,
            } => {
                let known = self.groups.entry(group).or_default();
                if known.state.replica != replica {
                    *known = Group::default();
                    for file in &mut self.files {
                        file.bases.remove(&group);
                    }
                }
                (known.state.replica, known.state.suspicion) = (replica, suspicion);
                self.change(number, group, change)
            }
            Record::Copy { group, entries } => self.copy(group, entries),
            Record::Seal { .. } => true,
        }
    }

    fn change(&mut self, record: u64, number: u32, change: Change) -> bool {
        let (after, cut, added) = (change.after, change.cut_from, size(&change.append));
        let Some(group) = self.groups.get_mut(&number) else {
            return false;
        };
        let expected = group.state.entries.len() + change.append.len();
        if !group.state.replay(change) {
            return false;
        }
        group.record = record;
        if after.is_some() {
            group.evicted = Evicted::default();
        } else if let Some(cut) = cut {
            group.evicted.retain(Index(0), cut.prev());
        }
        group.bytes = if group.state.entries.len() == expected {
            group.bytes + added
        } else {
            size(&group.state.entries)
        };
        if let Some(last) = after {
            self.move_bases(number, |_| last.index);
        }
        if let Some(cut) = cut {
            self.move_bases(number, |base| base.min(cut.prev()));
        }
        true
    }

    fn copy(&mut self, number: u32, entries: Vec<Entry>) -> bool {
        let (Some(group), Some(first), Some(last)) = (
            self.groups.get_mut(&number),
            entries.first(),
            entries.last(),
        ) else {
            return false;
        };
        let (first, last) = (first.id.index, last.id.index);
        let Some(added) = group.state.prepend(entries) else {
            return false;
        };
        group.bytes += size(&group.state.entries[..added]);
        let joined = |base: Index| match base {
            base if base <= last => base.min(first.prev()),
            base => base,
        };
        self.move_bases(number, joined);
        true
    }

    fn move_bases(&mut self, group: u32, to: impl Fn(Index) -> Index) {
        let files = self.files.iter_mut();
        for base in files.filter_map(|file| file.bases.get_mut(&group)) {
            *base = to(*base);
        }
    }

    /// Notes that a snapshot on disk covers the entries of a group up to this one.
    pub fn trim(&mut self, group: u32, covered: Index) {
        if let Some(Group {
            state,
            bytes,
            evicted,
            ..
        }) = self.groups.get_mut(&group)
        {
            evicted.retain(covered, state.base);
            let entries = &state.entries;
            *bytes -= size(&entries[..entries.partition_point(|entry| entry.id.index <= covered)]);
            state.forget_to(covered.min(state.end()));
        }
    }

    /// Drops a group's oldest entries from memory, keeping just over [`COPY_BYTES`].
    pub fn evict(&mut self, group: u32) {
        let is_long = |group: &&mut Group| group.bytes > COPY_BYTES + EVICTION_BYTES;
        let Some(group) = self.groups.get_mut(&group).filter(is_long) else {
            return;
        };
        let (state, before) = (&mut group.state, group.bytes);
        let mut last = state.base;
        for entry in &state.entries {
            if group.bytes - entry.size() <= COPY_BYTES {
                break;
            }
            (last, group.bytes) = (entry.id.index, group.bytes - entry.size());
        }
        group.evicted.push(state.base, last, before - group.bytes);
        state.forget_to(last);
        state.entries.shrink_to(2 * state.entries.len());
    }

    /// The oldest file, if no group needs it.
    pub fn useless(&self) -> Option<&str> {
        let is_useless = self.files.len() > 1 && self.needs_oldest().is_none();
        is_useless.then(|| self.files[0].name.as_str())
    }

    /// Notes that the oldest file was removed.
    pub fn drop_oldest(&mut self) {
        self.files.pop_front();
    }

    /// A group that has entries which are only in the oldest file.
    fn needs_oldest(&self) -> Option<u32> {
        let mut bases = self.files.get(1)?.bases.iter();
        let needs = bases.find(|(group, base)| **base > self.groups[*group].covered());
        needs.map(|(group, _)| *group)
    }

    /// If the files have more than twice the size of the entries, and `slack`: a group that keeps the
    /// oldest file, and the size of its entries. That is `u64::MAX` if some are evicted and cannot be copied.
    pub fn in_the_way(&self, slack: u64) -> Option<(u32, u64)> {
        let on_disk: u64 = self.files.iter().map(|file| file.bytes).sum();
        let spare = on_disk.checked_sub(slack)?;
        let sizes = self
            .groups
            .values()
            .map(|group| group.bytes + group.evicted.bytes());
        if spare <= 2 * sizes.sum::<u64>() {
            return None;
        }
        let group = self.needs_oldest()?;
        let Group { bytes, evicted, .. } = &self.groups[&group];
        Some((group, evicted.base().map_or(*bytes, |_| u64::MAX)))
    }

    /// All entries of a group that the newest file lacks.
    pub fn before_newest_file(&self, group: u32) -> &[Entry] {
        let entries = &self.groups[&group].state.entries;
        let base = self
            .files
            .back()
            .map_or(Index(0), |file| file.bases[&group]);
        &entries[..entries.partition_point(|entry| entry.id.index <= base)]
    }
}

/// The size of entries.
pub(super) fn size(entries: &[Entry]) -> u64 {
    entries.iter().map(Entry::size).sum()
}
