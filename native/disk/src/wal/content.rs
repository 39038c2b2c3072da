//! The in-memory index of the WAL: each group's state, and which segments it still needs.
//!
//! The writer and recovery both pass every record through [`Content::apply`], so they cannot
//! disagree about its meaning.
//!
//! For each segment, the index keeps every group's last index at the time the segment was started:
//! its *base*. All later entries are in that segment or a newer one. Truncating or copying entries
//! lowers the base. The segments before a given one can therefore be deleted once every group has a
//! snapshot that reaches its base there (paper, section 7).

use super::evicted::Evicted;
use super::{Groups, MAIN, State};
use crate::limits::{COPY_BYTES, EVICTION_BYTES};
use raftwerk_core::{Entry, Index};
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::record::{Change, GroupState, Record};
use std::collections::{BTreeMap, VecDeque};

/// The state that results from replaying all records.
#[derive(Clone, Debug)]
pub(super) struct Content {
    groups: BTreeMap<GroupId, Group>,
    /// Oldest first.
    segments: VecDeque<SegmentInfo>,
}

#[derive(Clone, Debug, Default)]
struct Group {
    state: State,
    /// The number of the last record that changed this group.
    record: u64,
    /// The total size of the entries in `state`.
    bytes: u64,
    /// Older entries that are only on disk, and that no snapshot covers yet.
    evicted: Evicted,
}

impl Group {
    /// The last index that a snapshot covers.
    fn covered(&self) -> Index {
        self.evicted.base().unwrap_or(self.state.base)
    }
}

#[derive(Clone, Debug)]
struct SegmentInfo {
    name: String,
    /// The total size of the segment's records.
    bytes: u64,
    /// For each group, the index after which all its entries are in this segment or a newer one. If
    /// older segments hold entries 1 to 5 and this one starts with 6, the index is 5. A replica
    /// that was created after this segment was started is absent.
    starts_after: BTreeMap<GroupId, Index>,
}

/// A group whose entries keep the oldest segment from being deleted.
pub(super) struct PinningGroup {
    pub group: GroupId,
    /// Whether its entries can be copied to the newest segment. They must all be in memory, and
    /// take at most [`COPY_BYTES`].
    pub can_be_copied: bool,
}

impl Default for Content {
    fn default() -> Content {
        Content {
            groups: BTreeMap::from([(MAIN, Group::default())]),
            segments: VecDeque::new(),
        }
    }
}

impl Content {
    /// The state of a group, if it ever had a replica on this node.
    pub fn state(&self, group: GroupId) -> Option<&State> {
        self.groups.get(&group).map(|group| &group.state)
    }

    /// The states of all groups.
    pub fn states(&self) -> impl Iterator<Item = (GroupId, &State)> {
        let groups = self.groups.iter();
        groups.map(|(id, group)| (*id, &group.state))
    }

    /// Clones the states of all groups.
    pub fn to_groups(&self) -> Groups {
        let states = self.states();
        states
            .map(|(group, state)| (group, state.clone()))
            .collect()
    }

    /// The current term, vote and last index of each group.
    pub fn heads(&self) -> impl Iterator<Item = GroupState> {
        let groups = self.groups.iter();
        groups.map(|(id, group)| group.state.head(*id, group.record))
    }

    /// The name of each segment, and the size of its records.
    pub fn segments(&self) -> impl Iterator<Item = (&str, u64)> {
        self.segments
            .iter()
            .map(|segment| (segment.name.as_str(), segment.bytes))
    }

    /// The number of segments.
    pub fn segment_count(&self) -> usize {
        self.segments.len()
    }

    /// Adds a segment. `heads` is each group's term, vote and last index in its header. The first
    /// segment initializes the groups from them. For later segments, returns false if they
    /// contradict the replayed state.
    pub fn add_segment(&mut self, name: &str, heads: &[GroupState]) -> bool {
        if self.segments.is_empty() {
            for head in heads {
                let group = Group {
                    state: State::from_head(head),
                    record: head.record,
                    ..Group::default()
                };
                self.groups.insert(head.group, group);
            }
        }
        self.segments.push_back(SegmentInfo {
            name: name.to_string(),
            bytes: 0,
            starts_after: self.heads().map(|head| (head.group, head.end)).collect(),
        });
        // The header must agree with what the earlier segments say about each group.
        heads.iter().all(|head| {
            let state = self.state(head.group);
            state.is_some_and(|state| {
                (state.replica, state.hard_state, state.last_index())
                    == (head.replica, head.hard_state, head.end)
            })
        })
    }

    /// Sets the size of the newest segment's records.
    pub fn set_length(&mut self, bytes: u64) {
        if let Some(segment) = self.segments.back_mut() {
            segment.bytes = bytes;
        }
    }

    /// Replays a record. Returns false if it contradicts earlier records, which means corruption.
    pub fn apply(&mut self, number: u64, record: Record) -> bool {
        match record {
            Record::Change { group, change } => self.apply_change(number, group, change),
            Record::Replica {
                group,
                replica,
                suspicion,
                change,
            } => {
                // A different replica starts empty, and needs none of the existing segments.
                let existing = self.groups.entry(group).or_default();
                if existing.state.replica != replica {
                    *existing = Group::default();
                    for segment in &mut self.segments {
                        segment.starts_after.remove(&group);
                    }
                }
                existing.state.replica = replica;
                existing.state.suspicion = suspicion;
                self.apply_change(number, group, change)
            }
            Record::Copy { group, entries } => self.apply_copy(group, entries),
            Record::Seal { .. } => true,
        }
    }

    /// Replays a change to one group. Returns false if it does not fit that group's log.
    fn apply_change(&mut self, record: u64, group_id: GroupId, change: Change) -> bool {
        let installed_snapshot = change.after;
        let cut_from = change.cut_from;
        let appended_bytes = size(&change.append);
        let Some(group) = self.groups.get_mut(&group_id) else {
            return false;
        };
        let len_without_removals = group.state.entries.len() + change.append.len();
        if !group.state.replay(change) {
            return false;
        }
        group.record = record;
        // `evicted` tracks the oldest entries, which are only on disk. An installed snapshot
        // replaces them all, and a truncation keeps those before `cut_from`.
        if installed_snapshot.is_some() {
            group.evicted = Evicted::default();
        } else if let Some(cut_from) = cut_from {
            group.evicted.retain(Index(0), cut_from.prev());
        }
        // If entries were removed, the size has to be recomputed.
        group.bytes = if group.state.entries.len() == len_without_removals {
            group.bytes + appended_bytes
        } else {
            size(&group.state.entries)
        };
        // The segments no longer hold the discarded entries. For example, a segment started after
        // entry 5, and the log is truncated from index 4. The segment now starts after entry 3,
        // because the new entries 4 and 5 will not go into an older segment.
        if let Some(last) = installed_snapshot {
            self.update_segment_starts(group_id, |_| last.index);
        }
        if let Some(cut_from) = cut_from {
            self.update_segment_starts(group_id, |after| after.min(cut_from.prev()));
        }
        true
    }

    /// Replays a copy of a group's old entries, which was written so that their original segments
    /// can be deleted. Returns false if the entries do not fit the log.
    fn apply_copy(&mut self, group_id: GroupId, entries: Vec<Entry>) -> bool {
        let (Some(group), Some(first_copied), Some(last_copied)) = (
            self.groups.get_mut(&group_id),
            entries.first(),
            entries.last(),
        ) else {
            return false;
        };
        let first_copied = first_copied.id.index;
        let last_copied = last_copied.id.index;
        let Some(prepended_count) = group.state.prepend(entries) else {
            return false;
        };
        group.bytes += size(&group.state.entries[..prepended_count]);
        // The copy is in the newest segment, so older segments are no longer needed for these
        // entries. For example, entries 3 to 5 are copied. A segment that started after entry 5 now
        // starts after entry 2. One that starts after entry 8 is unaffected, because entries 6 to 8
        // are still only in older segments.
        let lowered = |starts_after: Index| {
            if starts_after <= last_copied {
                starts_after.min(first_copied.prev())
            } else {
                starts_after
            }
        };
        self.update_segment_starts(group_id, lowered);
        true
    }

    /// In every segment, updates the index after which all of the group's entries are in that
    /// segment or a newer one.
    fn update_segment_starts(&mut self, group: GroupId, update: impl Fn(Index) -> Index) {
        let segments = self.segments.iter_mut();
        for after in segments.filter_map(|segment| segment.starts_after.get_mut(&group)) {
            *after = update(*after);
        }
    }

    /// Drops a group's entries up to `covered`, which a durable snapshot includes.
    pub fn trim(&mut self, group: GroupId, covered: Index) {
        if let Some(Group {
            state,
            bytes,
            evicted,
            ..
        }) = self.groups.get_mut(&group)
        {
            // The evicted entries are only on disk, and end at `state.base`. Keep those after
            // `covered`.
            evicted.retain(covered, state.base);
            let entries = &state.entries;
            *bytes -= size(&entries[..entries.partition_point(|entry| entry.id.index <= covered)]);
            state.compact_to(covered.min(state.last_index()));
        }
    }

    /// Limits memory use by dropping (evicting) a group's oldest entries, which stay on disk.
    ///
    /// The WAL needs entries in memory only to copy them to a newer segment, and never copies a log
    /// of more than [`COPY_BYTES`]. So just over that size is kept.
    pub fn evict(&mut self, group: GroupId) {
        let is_large = |group: &&mut Group| group.bytes > COPY_BYTES + EVICTION_BYTES;
        let Some(group) = self.groups.get_mut(&group).filter(is_large) else {
            return;
        };
        let state = &mut group.state;
        let bytes_before = group.bytes;
        let mut last_evicted = state.base;
        for entry in &state.entries {
            if group.bytes - entry.size() <= COPY_BYTES {
                break;
            }
            last_evicted = entry.id.index;
            group.bytes -= entry.size();
        }
        group
            .evicted
            .push(state.base, last_evicted, bytes_before - group.bytes);
        state.compact_to(last_evicted);
        state.entries.shrink_to(2 * state.entries.len());
    }

    /// The name of the oldest segment, if no group needs it.
    pub fn obsolete_segment(&self) -> Option<&str> {
        let is_obsolete = self.segments.len() > 1 && self.group_needing_oldest().is_none();
        is_obsolete.then(|| self.segments[0].name.as_str())
    }

    /// Records that the oldest segment was deleted.
    pub fn drop_oldest(&mut self) {
        self.segments.pop_front();
    }

    /// Returns a group that keeps (pins) the oldest segment from being deleted, because it has
    /// entries that are neither in a newer segment nor covered by a snapshot.
    fn group_needing_oldest(&self) -> Option<GroupId> {
        // If the second segment starts after a group's entry 5, its entries up to 5 are only in the
        // oldest segment. They are needed unless a snapshot covers them.
        let second_oldest = self.segments.get(1)?;
        let mut starts = second_oldest.starts_after.iter();
        let pinning = starts.find(|(group, after)| **after > self.groups[*group].covered());
        pinning.map(|(group, _)| *group)
    }

    /// If the WAL wastes too much space, returns a group that pins the oldest segment.
    ///
    /// The WAL may take twice the size of all entries that no snapshot covers, plus `slack` bytes.
    pub fn pinning_group(&self, slack: u64) -> Option<PinningGroup> {
        let on_disk: u64 = self.segments.iter().map(|segment| segment.bytes).sum();
        let beyond_slack = on_disk.checked_sub(slack)?;
        let live_bytes = self
            .groups
            .values()
            .map(|group| group.bytes + group.evicted.bytes());
        if beyond_slack <= 2 * live_bytes.sum::<u64>() {
            return None;
        }
        let group = self.group_needing_oldest()?;
        let Group { bytes, evicted, .. } = &self.groups[&group];
        let has_evicted_entries = evicted.base().is_some();
        Some(PinningGroup {
            group,
            can_be_copied: !has_evicted_entries && *bytes <= COPY_BYTES,
        })
    }

    /// The entries of a group that are not in the newest segment.
    pub fn before_newest_segment(&self, group: GroupId) -> &[Entry] {
        let entries = &self.groups[&group].state.entries;
        let starts_after = self
            .segments
            .back()
            .map_or(Index(0), |segment| segment.starts_after[&group]);
        &entries[..entries.partition_point(|entry| entry.id.index <= starts_after)]
    }
}

/// The total size of these entries in bytes.
pub(super) fn size(entries: &[Entry]) -> u64 {
    entries.iter().map(Entry::size).sum()
}
