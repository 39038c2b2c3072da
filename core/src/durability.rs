//! Tracks which state is durable (thesis 3.8 and 10.2.1).
//!
//! Writes are numbered, and the host reports them cumulatively. If the log is truncated while a
//! write is in flight, that write's completion must not count for the replacement entries. Each
//! truncation therefore lowers `last_index` in all pending writes.

use crate::time::{Span, Time};
use crate::types::{HardState, Index, SnapshotMeta, WriteSeq};
use std::collections::VecDeque;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct PendingWrite {
    seq: WriteSeq,
    hard_state: HardState,
    /// The last index that is durable once this write completes.
    last_index: Index,
    issued_at: Time,
    /// How long this process has been paused since.
    paused: Span,
}

/// The state of the single ordered stream of writes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Durability {
    /// Term and vote on disk.
    pub hard_state: HardState,
    /// The last index at which the log on disk matches the log in memory.
    pub index: Index,
    /// The last write reported as persisted.
    pub last_persisted: WriteSeq,
    pending: VecDeque<PendingWrite>,
    pub last_issued: WriteSeq,
    /// Term and vote as last issued.
    pub issued_hard_state: HardState,
    /// The first index that is not part of any write yet.
    pub first_unwritten: Index,
    /// The next write must truncate the log at this index before it appends.
    pub cut: Option<Index>,
    /// The next write may drop the entries up to here.
    pub trim_to: Option<Index>,
    /// The next write must replace the log by this snapshot.
    pub install: Option<Box<SnapshotMeta>>,
}

impl Durability {
    /// The state after boot: the log is durable up to `last`, and the first write truncates it at
    /// `cut`, if that is set.
    pub fn new(hard_state: HardState, last: Index, cut: Option<Index>) -> Durability {
        Durability {
            hard_state,
            index: last,
            last_persisted: WriteSeq(0),
            pending: VecDeque::new(),
            last_issued: WriteSeq(0),
            issued_hard_state: hard_state,
            first_unwritten: last.next(),
            cut,
            trim_to: None,
            install: None,
        }
    }

    /// How many writes are in flight.
    pub fn in_flight(&self) -> usize {
        self.pending.len()
    }

    pub fn oldest_write_issued_at(&self) -> Option<Time> {
        self.pending.front().map(|write| write.issued_at)
    }

    /// How long the oldest pending write has taken so far, without the pauses of this process.
    pub fn oldest_write_latency(&self, now: Time) -> Span {
        let oldest = self.pending.front();
        oldest.map_or(Span(0), |write| now.since(write.issued_at + write.paused))
    }

    /// Records a pause of this process, which every pending write has waited through.
    pub fn on_resumed(&mut self, pause: Span) {
        for write in &mut self.pending {
            write.paused = Span(write.paused.0.saturating_add(pause.0));
        }
    }

    /// Records that the in-memory log was truncated from `at` on. The deleted entries no longer
    /// count as durable, even if a pending write contains them.
    pub fn cut(&mut self, at: Index) {
        self.index = self.index.min(at.prev());
        for write in &mut self.pending {
            write.last_index = write.last_index.min(at.prev());
        }
        // The disk needs a truncation only if a write has already included a deleted entry.
        if at < self.first_unwritten {
            self.first_unwritten = at;
            self.cut = Some(self.cut.map_or(at, |cut| cut.min(at)));
        }
    }

    /// Records that the in-memory log was compacted up to `to`.
    pub fn trim(&mut self, to: Index) {
        assert!(to <= self.index, "only what is on disk is trimmed");
        self.trim_to = Some(to);
    }

    /// Records that a received snapshot has replaced the in-memory log. Until the snapshot is
    /// written, the disk still holds the old log. The old entries after `committed` may conflict
    /// with the snapshot, so they no longer count as durable, even if a pending write completes.
    pub fn install(&mut self, meta: SnapshotMeta, committed: Index) {
        self.index = self.index.min(committed);
        for write in &mut self.pending {
            write.last_index = write.last_index.min(committed);
        }
        self.first_unwritten = meta.last.index.next();
        self.cut = None;
        self.trim_to = None;
        self.install = Some(meta.into());
    }

    /// Registers the next write, which makes `hard_state` and the entries up to `last` durable.
    /// Returns `None`, without any change, if the sequence number overflows.
    #[inline(always)]
    pub fn issue(&mut self, hard_state: HardState, last: Index, now: Time) -> Option<WriteSeq> {
        self.last_issued = self.last_issued.next()?;
        self.pending.push_back(PendingWrite {
            seq: self.last_issued,
            hard_state,
            last_index: last,
            issued_at: now,
            paused: Span(0),
        });
        self.issued_hard_state = hard_state;
        self.first_unwritten = last.next();
        self.cut = None;
        self.trim_to = None;
        self.install = None;
        Some(self.last_issued)
    }

    /// Marks all writes up to `seq` as durable. Returns false if they already were.
    pub fn persisted(&mut self, seq: WriteSeq) -> bool {
        assert!(
            seq <= self.last_issued,
            "the host reports only writes it was given"
        );
        if seq <= self.last_persisted {
            return false;
        }
        self.last_persisted = seq;
        while let Some(write) = self.pending.pop_front_if(|write| write.seq <= seq) {
            self.hard_state = write.hard_state;
            self.index = self.index.max(write.last_index);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::LogId;

    fn fresh() -> Durability {
        Durability::new(HardState::default(), Index(0), None)
    }

    /// Issues a write of the entries up to `last`.
    fn write_up_to(disk: &mut Durability, last: Index) -> WriteSeq {
        disk.issue(HardState::default(), last, Time(0)).unwrap()
    }

    /// A write that completes after its entries were replaced in memory does not make the
    /// replacements durable (pitfall R18).
    #[test]
    fn r18_stale_write_does_not_cover_replaced_entries() {
        let mut disk = fresh();
        let first = write_up_to(&mut disk, Index(5));
        disk.cut(Index(3));
        assert_eq!((disk.cut, disk.first_unwritten), (Some(Index(3)), Index(3)));
        let second = write_up_to(&mut disk, Index(6));
        assert!(disk.persisted(first));
        assert_eq!(
            disk.index,
            Index(2),
            "entries 3 to 5 on disk have been replaced in memory"
        );
        assert!(disk.persisted(second));
        assert_eq!(disk.index, Index(6));
    }

    #[test]
    fn reports_are_cumulative_and_repeats_are_harmless() {
        let mut disk = fresh();
        write_up_to(&mut disk, Index(1));
        let second = write_up_to(&mut disk, Index(2));
        assert!(disk.persisted(second));
        assert!(!disk.persisted(WriteSeq(1)));
        assert_eq!((disk.index, disk.in_flight()), (Index(2), 0));
    }

    /// A write of the old log that completes during a snapshot install counts only up to the commit
    /// index (pitfall S3).
    #[test]
    fn s3_stale_write_does_not_cover_the_snapshot() {
        let mut disk = fresh();
        let old = write_up_to(&mut disk, Index(9));
        let meta = SnapshotMeta {
            last: LogId::new(2, 7),
            ..SnapshotMeta::default()
        };
        let commit_index = Index(4);
        disk.install(meta.clone(), commit_index);
        assert_eq!(
            (disk.first_unwritten, &disk.install),
            (Index(8), &Some(meta.into()))
        );
        let new = write_up_to(&mut disk, Index(7));
        assert!(disk.persisted(old));
        assert_eq!(
            disk.index,
            Index(4),
            "the old log counts only up to the commit index"
        );
        assert!(disk.persisted(new));
        assert_eq!((disk.index, &disk.install), (Index(7), &None));
    }

    #[test]
    fn truncating_unwritten_entries_needs_no_write() {
        let mut disk = fresh();
        write_up_to(&mut disk, Index(2));
        for at in [4, 3] {
            disk.cut(Index(at));
            assert_eq!((disk.cut, disk.first_unwritten), (None, Index(3)));
        }
    }
}
