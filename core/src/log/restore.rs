//! Rebuilds the log at startup, and checks it against the snapshot.
//!
//! The entries must follow the snapshot without a gap, and must not contradict it or each other.

use super::Log;
use super::runs::Runs;
use crate::errors::InvalidLog;
use crate::types::{Entry, EntryBody, LogId, SnapshotMeta};

/// Restored entries are stored in shared slices (runs) of this length, because compaction copies
/// the rest of the run in which it stops.
const RUN_ENTRIES: u64 = 1_024;

impl Log {
    /// Builds the log from the stored snapshot and entries, or describes their inconsistency.
    ///
    /// Entries from before the snapshot's end are retained for slightly lagging peers. The first of
    /// them becomes `base`, because its predecessor's term is unknown.
    pub fn restore(
        snapshot: Option<&SnapshotMeta>,
        entries: Vec<Entry>,
    ) -> Result<Log, InvalidLog> {
        let mut log = Log {
            base: LogId::ORIGIN,
            last: LogId::ORIGIN,
            entries: Runs::default(),
            memberships: Vec::new(),
        };
        let Some(snapshot) = snapshot else {
            log.extend(entries)?;
            return Ok(log);
        };
        let last = snapshot.last;
        let first = entries.first().map(|entry| entry.id);
        if !snapshot.is_valid() {
            return Err(InvalidLog::InvalidSnapshot { last });
        }
        log = Log::after(snapshot);
        if let Some(first) = first.filter(|first| first.index > last.index.next()) {
            return Err(InvalidLog::GapAfterSnapshot { last, first });
        }

        // A log that ends before the snapshot is obsolete.
        if entries
            .last()
            .is_none_or(|entry| entry.id.index < last.index)
        {
            return Ok(log);
        }
        // If the stored entries overlap the snapshot, the first one becomes the log's base (the
        // entry just before its start). Only the base's ID is kept, so that entry is skipped.
        let overlapping_first = first.filter(|first| first.index <= last.index);
        log.base = overlapping_first.unwrap_or(last);
        log.last = log.base;
        let skipped = usize::from(overlapping_first.is_some());
        log.extend(entries.into_iter().skip(skipped))?;
        log.check_start(snapshot)?;
        Ok(log)
    }

    /// Appends entries read from disk. Fails if they contradict the log so far.
    fn extend(&mut self, entries: impl IntoIterator<Item = Entry>) -> Result<(), InvalidLog> {
        for entry in entries {
            let last = self.last();
            if last.index.following() != Some(entry.id.index) {
                return Err(InvalidLog::Gap {
                    prev: last,
                    next: entry.id,
                });
            }
            if entry.id.term < last.term {
                return Err(InvalidLog::TermDecreases {
                    prev: last,
                    next: entry.id,
                });
            }
            self.push(entry);
            // Keep the log's shared slices (runs) short, because compaction copies part of one.
            if self.last.index.0.is_multiple_of(RUN_ENTRIES) {
                self.entries.seal();
            }
        }
        Ok(())
    }

    /// Checks that the retained entries agree with the snapshot's last entry and membership.
    fn check_start(&self, snapshot: &SnapshotMeta) -> Result<(), InvalidLog> {
        let last = snapshot.last;
        let membership = &snapshot.membership;
        if self.term_at(last.index) != Some(last.term) {
            let in_log = self.id_at(last.index).unwrap_or(self.last());
            return Err(InvalidLog::SnapshotConflict { last, in_log });
        }
        for entry in self.range(self.first(), last.index) {
            let members = match &entry.body {
                EntryBody::Membership(members) => Some(&**members),
                _ => None,
            };
            // The snapshot's membership must be the last membership among these entries. So each
            // entry either precedes it, is that very entry, or is a later entry of another kind.
            let is_earlier = entry.id.index < membership.id.index;
            let is_same_membership =
                entry.id == membership.id && members == Some(&membership.members);
            let is_later_command = entry.id.index > membership.id.index && members.is_none();
            if !(is_earlier || is_same_membership || is_later_command) {
                return Err(InvalidLog::MembershipConflict {
                    membership: membership.id,
                    entry: entry.id,
                });
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::tests::{membership_entry, noop, voters_up_to};
    use crate::membership::{Members, Membership};
    use crate::types::Index;

    /// A snapshot whose membership, with three voters, is from index 1.
    fn snapshot(term: u64, index: u64) -> SnapshotMeta {
        SnapshotMeta {
            last: LogId::new(term, index),
            membership: Membership {
                id: LogId::new(0, 1),
                members: voters_up_to(3),
            },
            ..SnapshotMeta::default()
        }
    }

    /// The log must continue right after the snapshot, in the same or a later term (pitfall S4).
    /// `noop` and `snapshot` take a term and an index.
    #[test]
    fn s4_gap_after_the_snapshot_is_rejected() {
        let restore = |entries| Log::restore(Some(&snapshot(2, 5)), entries);
        assert!(restore(vec![noop(2, 7)]).is_err());
        assert!(restore(vec![noop(1, 6)]).is_err(), "a term may not fall");
        let log = restore(vec![noop(2, 6), noop(3, 7)]).expect("valid state");
        assert_eq!(
            (log.base(), log.last()),
            (LogId::new(2, 5), LogId::new(3, 7))
        );
        let log = restore(vec![]).expect("valid state");
        assert_eq!(
            (log.base(), log.last()),
            (LogId::new(2, 5), LogId::new(2, 5))
        );
        assert_eq!(log.membership().map(Membership::index), Some(Index(1)));
    }

    /// Entries from before the snapshot's end are kept only if they reach its last entry (pitfall
    /// S4).
    #[test]
    fn s4_retained_entries_must_reach_the_snapshot() {
        let restore = |entries| Log::restore(Some(&snapshot(2, 5)), entries);
        let log =
            restore(vec![noop(1, 3), noop(2, 4), noop(2, 5), noop(3, 6)]).expect("valid state");
        assert_eq!(
            (log.base(), log.last()),
            (LogId::new(1, 3), LogId::new(3, 6))
        );
        let log = restore(vec![noop(1, 3), noop(1, 4)]).expect("the snapshot holds them all");
        assert_eq!(
            (log.base(), log.last()),
            (LogId::new(2, 5), LogId::new(2, 5))
        );
        assert!(
            restore(vec![noop(2, 4), noop(3, 5)]).is_err(),
            "the entry conflicts with the snapshot"
        );
        assert!(
            restore(vec![noop(2, 5), noop(3, 7)]).is_err(),
            "the log has a gap"
        );
    }

    /// A retained membership entry must be the one that the snapshot records (pitfall S6).
    #[test]
    fn s6_membership_must_agree_with_the_snapshot() {
        let mut meta = snapshot(2, 5);
        let restore = |meta: &SnapshotMeta, entry_3: Entry| {
            let entries = vec![
                noop(1, 2),
                entry_3,
                noop(2, 4),
                noop(2, 5),
                membership_entry(2, 6, 5),
            ];
            Log::restore(Some(meta), entries)
        };
        // `membership_entry` takes a term, an index and a number of voters. The snapshot's
        // membership is from index 1, so the log must not have another one at index 3.
        assert!(restore(&meta, membership_entry(2, 3, 4)).is_err());
        // Now the snapshot's membership, with three voters, is from term 2, index 3.
        meta.membership.id = LogId::new(2, 3);
        assert!(
            restore(&meta, membership_entry(2, 3, 4)).is_err(),
            "the entry has different members"
        );
        assert!(
            restore(&meta, noop(2, 3)).is_err(),
            "the entry is not a membership"
        );
        let log =
            restore(&meta, membership_entry(2, 3, 3)).expect("the entry matches the snapshot");
        assert_eq!(log.membership().map(Membership::index), Some(Index(6)));
        assert_eq!(log.membership_at(Index(5)), Some(&meta.membership));
    }

    /// A snapshot with an impossible index or membership is rejected (pitfall S5).
    #[test]
    fn s5_invalid_snapshot_is_rejected() {
        let corruptions: [fn(&mut SnapshotMeta); 4] = [
            |meta| meta.last = LogId::ORIGIN,
            |meta| meta.last.index = Index(u64::MAX),
            // The membership is from index 6, after the snapshot's end at index 5.
            |meta| meta.membership.id = LogId::new(2, 6),
            |meta| meta.membership.members = Members::default(),
        ];
        for change in corruptions {
            let mut meta = snapshot(2, 5);
            change(&mut meta);
            assert!(Log::restore(Some(&meta), vec![]).is_err(), "{meta:?}");
        }
    }
}
