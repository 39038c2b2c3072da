//! The logs of many groups inside one, so that they share its writes and syncs.
//!
//! The log of a group is its last whole copy and the changes since. The shared log can be trimmed up to
//! the oldest such copy. So a group is copied when it trims its own log, which is short then, and when it
//! keeps the shared log at more than twice the size of its content. A copy that does not fit on the disk
//! is put off, since a write that fails would end the node.

use super::{State, needs_record, take_chunk};
use raftwerk_core::{Entry, EntryBody, Index, LogId, Write, WriteSeq};
use raftwerk_wire::record::{Change, CopyHead, SharedBody, SharedRecord};
use std::collections::BTreeMap;

/// No group has this number here. Its empty log tells a new shared log from one that lost files.
pub const SENTINEL_GROUP: u32 = 0;

/// The number of `main` here. It cannot be the witness: it is copied at each of its trims, so it would
/// seldom be in the oldest file.
pub const MAIN: u32 = u32::MAX;

/// The log of the last replica that a group had on this node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplicaLog {
    /// The replica.
    pub replica: u64,
    /// Only its id is left, so that an old map cannot bring it back without its votes.
    pub destroyed: bool,
    /// Term, vote and entries.
    pub state: State,
    /// An entry that it has applied.
    pub applied: Option<LogId>,
}

/// A log and its place in the shared one.
struct Placed {
    log: ReplicaLog,
    /// The end of the shared log before its copy, and the bytes up to there.
    after: Index,
    offset: u64,
    /// About the bytes that a new copy would have.
    bytes: u64,
}

/// Turns the writes of groups into writes of the shared log.
#[derive(Default)]
pub struct SharedLog {
    groups: BTreeMap<u32, Placed>,
    end: Index,
    bytes: u64,
    /// So many useless bytes are not worth a copy.
    slack: u64,
    /// Returns the bytes that a copy may have, if there is a limit.
    room: Option<Box<dyn Fn() -> Option<u64> + Send>>,
    /// The parts of the next write.
    cut_from: Option<Index>,
    append: Vec<Entry>,
    trimmed: Index,
    seq: u64,
}

impl SharedLog {
    /// Continues a shared log; `None` if its content cannot be read.
    #[must_use]
    pub fn replay(shared: State, slack: u64) -> Option<SharedLog> {
        let (last, end) = (shared.end(), shared.base);
        let mut this = SharedLog {
            end,
            trimmed: end,
            slack,
            ..SharedLog::default()
        };
        for entry in shared.entries {
            let EntryBody::Command(bytes) = &entry.body else {
                return None;
            };
            let SharedRecord {
                group,
                applied,
                body,
            } = SharedRecord::decode(bytes)?;
            match (body, this.groups.get_mut(&group)) {
                (SharedBody::Copy(head), _) if head.parts > last.0 - entry.id.index.0 => {
                    this.cut_from = Some(entry.id.index);
                    break;
                }
                (
                    SharedBody::Copy(CopyHead {
                        replica,
                        destroyed,
                        hard_state,
                        base,
                        installed,
                        ..
                    }),
                    _,
                ) => {
                    let state = State {
                        hard_state,
                        base,
                        installed,
                        entries: Vec::new(),
                    };
                    this.place(
                        group,
                        ReplicaLog {
                            replica,
                            destroyed,
                            state,
                            applied,
                        },
                    );
                }
                (SharedBody::Change(change), Some(placed)) => {
                    placed.log.applied = applied;
                    placed.log.state.replay(change).then_some(())?;
                }
                // Its copy was trimmed, so a newer one follows.
                (SharedBody::Change(_), None) => {}
            }
            this.count(group, bytes.len());
        }
        Some(this)
    }

    /// From now on, asks how many bytes a copy may have.
    pub fn limit_copies(&mut self, room: impl Fn() -> Option<u64> + Send + 'static) {
        self.room = Some(Box::new(room));
    }

    /// The log of a group.
    #[must_use]
    pub fn get(&self, group: u32) -> Option<&ReplicaLog> {
        self.groups.get(&group).map(|placed| &placed.log)
    }

    /// The logs of all ranges, by group.
    pub fn ranges(&self) -> impl Iterator<Item = (u32, &ReplicaLog)> {
        let ranges = self.groups.range(SENTINEL_GROUP + 1..MAIN);
        ranges.map(|(group, placed)| (*group, &placed.log))
    }

    /// Replaces the log of a group: after a crash there is all of the old one, or all of the new one.
    pub fn replace(&mut self, group: u32, log: ReplicaLog) -> Write {
        self.copy(group, log);
        self.finish()
    }

    /// Performs the write of a group's core.
    ///
    /// # Panics
    /// If the group has no log, or the write would leave a hole.
    pub fn write(&mut self, group: u32, write: &Write, applied: Option<LogId>) -> Write {
        let mut entries = write.append.iter().peekable();
        let mut next = needs_record(write).then(|| Change {
            hard_state: write.hard_state,
            after: write.install.as_ref().map(|meta| meta.last),
            cut_from: write.cut_from,
            append: Vec::new(),
        });
        while let Some(mut change) = next {
            change.append = take_chunk(&mut entries);
            let log = &mut self.groups.get_mut(&group).expect("it has a log").log;
            log.applied = applied.or(log.applied);
            assert!(
                log.state.replay(change.clone()),
                "the core writes a log without holes"
            );
            self.push(group, SharedBody::Change(change));
            next = entries.peek().map(|_| Change::default());
        }
        if let Some(covered) = write.trim_to {
            let placed = self.groups.get_mut(&group).expect("it has a log");
            placed.log.state.forget_to(covered);
            placed.bytes = placed.log.state.entries.iter().map(Entry::size).sum();
            self.copy_if_it_fits(group);
        } else if let Some(oldest) = self.in_the_way() {
            self.copy_if_it_fits(oldest);
        }
        self.finish()
    }

    /// Records that a group has applied an entry; `None` if one of its writes has recorded that already.
    ///
    /// # Panics
    /// If the group has no log.
    pub fn record_applied(&mut self, group: u32, applied: LogId) -> Option<Write> {
        let log = &mut self.groups.get_mut(&group).expect("it has a log").log;
        if log
            .applied
            .is_some_and(|known| known.index >= applied.index)
        {
            return None;
        }
        log.applied = Some(applied);
        self.push(group, SharedBody::Change(Change::default()));
        Some(self.finish())
    }

    /// The group whose copy keeps too much of the shared log.
    fn in_the_way(&self) -> Option<u32> {
        let content: u64 = self.groups.values().map(|placed| placed.bytes).sum();
        let (group, oldest) = self.groups.iter().min_by_key(|(_, placed)| placed.offset)?;
        (self.bytes - oldest.offset > 2 * content + self.slack).then_some(*group)
    }

    fn copy_if_it_fits(&mut self, group: u32) {
        let room = self.room.as_ref().and_then(|room| room());
        if room.is_none_or(|room| self.groups[&group].bytes <= room) {
            let placed = self.groups.remove(&group).expect("it has a log");
            self.copy(group, placed.log);
        }
    }

    fn copy(&mut self, group: u32, log: ReplicaLog) {
        let (mut entries, mut parts) = (log.state.entries.iter().peekable(), Vec::new());
        while entries.peek().is_some() {
            parts.push(Change {
                append: take_chunk(&mut entries),
                ..Change::default()
            });
        }
        let head = CopyHead {
            replica: log.replica,
            destroyed: log.destroyed,
            hard_state: log.state.hard_state,
            base: log.state.base,
            installed: log.state.installed,
            parts: parts.len() as u64,
        };
        self.place(group, log);
        self.push(group, SharedBody::Copy(head));
        for part in parts {
            self.push(group, SharedBody::Change(part));
        }
    }

    fn place(&mut self, group: u32, log: ReplicaLog) {
        self.groups.insert(
            group,
            Placed {
                log,
                after: self.end,
                offset: self.bytes,
                bytes: 0,
            },
        );
    }

    fn push(&mut self, group: u32, body: SharedBody) {
        let applied = self.groups[&group].log.applied;
        let bytes = SharedRecord {
            group,
            applied,
            body,
        }
        .encode();
        self.count(group, bytes.len());
        self.append.push(Entry {
            id: LogId::new(0, self.end.0),
            body: EntryBody::Command(bytes.into()),
        });
    }

    fn count(&mut self, group: u32, bytes: usize) {
        self.end = self.end.next();
        self.bytes += bytes as u64;
        if let Some(placed) = self.groups.get_mut(&group) {
            placed.bytes += bytes as u64;
        }
    }

    fn finish(&mut self) -> Write {
        let useless = self.groups.values().map(|placed| placed.after).min();
        let trim_to = useless.filter(|useless| *useless > self.trimmed);
        self.trimmed = trim_to.unwrap_or(self.trimmed);
        self.seq += 1;
        Write {
            seq: WriteSeq(self.seq),
            install: None,
            hard_state: None,
            cut_from: self.cut_from.take(),
            append: std::mem::take(&mut self.append).into(),
            trim_to,
            must_sync: true,
        }
    }
}

#[cfg(test)]
mod tests;
