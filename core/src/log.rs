//! The in-memory log (`log[]` in Figure 2; paper 5.3 and 7).
//!
//! Entries are contiguous, and their terms never decrease. The log starts after `base`, the last
//! compacted entry, whose term is retained. Compacted entries are committed, and are in a snapshot
//! or still on disk (see `eviction`). The term of a missing entry is `None`, never zero.

mod restore;
mod runs;

use crate::membership::{Members, Membership};
use crate::types::{Entries, Entry, EntryBody, Index, LogId, SnapshotMeta, Term};
use runs::Runs;

/// Entries after `base`, with the memberships found among them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Log {
    base: LogId,
    /// The ID of the last entry, or `base` if the log is empty.
    last: LogId,
    entries: Runs,
    /// Oldest first. The last one is in effect (thesis 4.1). The first may precede `base`, so that
    /// a truncation can revert to it.
    memberships: Vec<Membership>,
}

impl Log {
    /// An empty log that starts after a snapshot.
    pub fn after(snapshot: &SnapshotMeta) -> Log {
        Log {
            base: snapshot.last,
            last: snapshot.last,
            entries: Runs::default(),
            memberships: vec![snapshot.membership.clone()],
        }
    }

    /// Sets the membership that is in effect at the origin.
    pub fn set_initial_members(&mut self, members: Members) {
        let id = LogId::ORIGIN;
        self.memberships.retain(|membership| membership.id != id);
        self.memberships.insert(0, Membership { id, members });
    }

    /// The ID of the last entry, or `base` if the log is empty.
    pub fn last(&self) -> LogId {
        self.last
    }

    /// The last entry that was dropped, or the origin.
    pub fn base(&self) -> LogId {
        self.base
    }

    /// First index that is still in the log.
    pub fn first(&self) -> Index {
        self.base.index.next()
    }

    /// Term at an index; `None` when it is trimmed or not there yet.
    #[inline]
    pub fn term_at(&self, index: Index) -> Option<Term> {
        let base = self.base;
        let last = self.last;
        if index >= last.index {
            return (index == last.index).then_some(last.term);
        }
        if index <= base.index {
            return (index == base.index).then_some(base.term);
        }
        self.entry(index).map(|entry| entry.id.term)
    }

    /// ID at an index.
    pub fn id_at(&self, index: Index) -> Option<LogId> {
        self.term_at(index).map(|term| LogId { term, index })
    }

    /// The AppendEntries consistency check: whether the log contains the leader's entry `id`. An
    /// entry before `base`, the last compacted entry, always matches, because it is committed and
    /// so every later leader has it (paper 5.4).
    #[inline]
    pub fn agrees(&self, id: LogId) -> bool {
        id.index < self.base.index || self.term_at(id.index) == Some(id.term)
    }

    fn entry(&self, index: Index) -> Option<&Entry> {
        self.entries.get(index)
    }

    /// Entries `from..=to`. Both ends must be in the log; an empty range is `to` just before
    /// `from`.
    #[inline]
    pub fn range(&self, from: Index, to: Index) -> impl DoubleEndedIterator<Item = &Entry> + Clone {
        let is_in_log = from > self.base.index && to <= self.last().index;
        assert!(to < from || is_in_log, "a range lies inside the log");
        self.entries.range(from, to)
    }

    /// The entries `from..=to` as a shared slice. The log stores entries in such slices (runs), so
    /// nothing is copied if the range is exactly one run.
    #[inline]
    pub fn run(&mut self, from: Index, to: Index) -> Entries {
        if to < from {
            Entries::default()
        } else {
            self.entries.share(from, to)
        }
    }

    /// Entries from `from` that fit in `bytes`, and their size; at least one when there is any.
    pub fn batch(&mut self, from: Index, bytes: u64) -> (Entries, u64) {
        self.entries.batch(from, bytes)
    }

    /// Bytes of the entries `from..=to`, as limits count them.
    #[inline]
    pub fn size(&self, from: Index, to: Index) -> u64 {
        self.entries.size(from, to)
    }

    /// Adds an entry at the end.
    pub fn push(&mut self, entry: Entry) {
        self.track_entry(&entry);
        self.entries.push(entry);
    }

    /// Adds a run at the end.
    pub fn append(&mut self, run: Entries) {
        for entry in run.iter() {
            self.track_entry(entry);
        }
        self.entries.append(run);
    }

    /// Validates the next entry, and updates `last` and the membership list.
    #[inline(always)]
    fn track_entry(&mut self, entry: &Entry) {
        let before = std::mem::replace(&mut self.last, entry.id);
        assert!(
            entry.id.index == before.index.next(),
            "the log has no holes: {} does not follow {before}",
            entry.id
        );
        assert!(
            entry.id.term >= before.term,
            "terms must not decrease along the log"
        );
        if let EntryBody::Membership(members) = &entry.body {
            // A membership that was restored from the snapshot is already in the list.
            let known = self.memberships.last().map_or(Index(0), Membership::index);
            if entry.id.index > known {
                self.memberships.push(Membership {
                    id: entry.id,
                    members: (**members).clone(),
                });
            }
        }
    }

    /// Truncates the log from `at` on, and returns the number of deleted entries.
    pub fn cut(&mut self, at: Index) -> u64 {
        let last = self.last.index;
        let is_in_log = at > self.base.index && at <= last;
        assert!(is_in_log, "what is cut is in the log");
        self.last = self
            .id_at(at.prev())
            .expect("the previous entry is in the log or is its base");
        self.entries.cut(at);
        self.memberships
            .retain(|membership| membership.id.index < at);
        last.0 - at.prev().0
    }

    /// Compacts the entries up to `to`, and returns their number. The term and membership at `to`
    /// are retained.
    pub fn trim(&mut self, to: Index) -> u64 {
        let base = self.id_at(to).expect("what is trimmed is in the log");
        let removed = to.0 - self.base.index.0;
        self.entries.trim(to);
        self.base = base;
        // Of the memberships up to `to`, keep only the latest, which is in effect at the new base.
        let all = self.memberships.iter();
        let compacted = all.filter(|membership| membership.index() <= to).count();
        self.memberships.drain(..compacted.saturating_sub(1));
        removed
    }

    /// Takes entries from the start of the log, up to index `end` and within the limits of
    /// `entries` and `bytes`, and returns the index of the last one taken. The first entry is
    /// always taken.
    pub fn prefix_end_within(&self, end: Index, entries: u64, bytes: u64) -> Index {
        let end = end.min(Index(self.base.index.0.saturating_add(entries)));
        let mut prefix_end = self.first();
        let mut total = 0;
        for entry in self.range(self.first(), end) {
            total += entry.size();
            if total > bytes {
                break;
            }
            prefix_end = entry.id.index;
        }
        prefix_end
    }

    /// Takes entries backward from index `end`, within the limits of `entries` and `bytes`, and
    /// returns the index before the earliest one taken. For example, with `end` 10 and a limit of 3
    /// entries, it takes 8 to 10 and returns 7.
    pub fn index_before_suffix(&self, end: Index, entries: u64, bytes: u64) -> Index {
        let first = self
            .first()
            .max(Index(end.0.saturating_sub(entries).saturating_add(1)));
        let mut before = end;
        let mut total = 0;
        for entry in self.range(first, end).rev() {
            total += entry.size();
            if total > bytes {
                break;
            }
            before = entry.id.index.prev();
        }
        before
    }

    /// The membership in effect at `index`, or `None` if `index` is before the last compacted entry
    /// or after the end of the log.
    pub fn membership_at(&self, index: Index) -> Option<&Membership> {
        let is_in_range = index >= self.base.index && index <= self.last().index;
        let mut newest_first = self.memberships.iter().rev();
        newest_first.find(|membership| is_in_range && membership.index() <= index)
    }

    /// The membership in effect: the latest in the log, committed or not (thesis 4.1).
    pub fn membership(&self) -> Option<&Membership> {
        self.memberships.last()
    }

    /// The membership that was in effect before the latest one.
    pub fn membership_before(&self) -> Option<&Membership> {
        self.memberships.iter().nth_back(1)
    }

    /// The last entry at or below `limit` whose term is at most `term`. If the other node's log has
    /// no newer term up to `limit`, no later entry can match that log (end of paper 5.3).
    ///
    /// Leader and follower both use it, so each round trip skips at least one whole term.
    pub fn last_possible_match(&self, limit: Index, term: Term) -> LogId {
        let limit = limit.min(self.last().index);
        let mut newest_first = self.entries.range(self.first(), limit).rev();
        let found = newest_first.find(|entry| entry.id.term <= term);
        found.map_or(self.base, |entry| entry.id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::NodeId;

    /// A log of no-ops with these terms, starting at index 1.
    fn log(terms: &[u64]) -> Log {
        let entry = |(i, term): (usize, &u64)| Entry {
            id: LogId::new(*term, i as u64 + 1),
            body: EntryBody::Noop,
        };
        Log::restore(None, terms.iter().enumerate().map(entry).collect()).expect("well formed")
    }

    pub(super) fn noop(term: u64, index: u64) -> Entry {
        Entry {
            id: LogId::new(term, index),
            body: EntryBody::Noop,
        }
    }

    pub(super) fn membership_entry(term: u64, index: u64, voters: u64) -> Entry {
        Entry {
            id: LogId::new(term, index),
            body: EntryBody::Membership(voters_up_to(voters).into()),
        }
    }

    pub(super) fn voters_up_to(voters: u64) -> Members {
        Members::of_voters((1..=voters).map(NodeId))
    }

    /// An index beyond the log has no term, rather than term 0 (pitfall R6).
    #[test]
    fn r6_missing_entry_has_no_term() {
        let log = log(&[1, 1, 2]);
        assert_eq!(log.term_at(Index(0)), Some(Term(0)));
        assert_eq!(log.term_at(Index(3)), Some(Term(2)));
        assert_eq!(log.term_at(Index(4)), None);
    }

    #[test]
    fn initial_members_apply_until_an_entry_replaces_them() {
        let mut log = Log::restore(None, vec![noop(1, 1), membership_entry(1, 2, 4)]).unwrap();
        log.set_initial_members(voters_up_to(3));
        let voters = |log: &Log| log.membership().unwrap().members.voters.len();
        assert_eq!(voters(&log), 4);
        log.cut(Index(1));
        assert_eq!(voters(&log), 3);
    }

    /// A batch holds at least one entry, even if that exceeds the byte limit (pitfall R8).
    #[test]
    fn r8_a_batch_holds_at_least_one_entry() {
        let mut log = log(&[1, 1, 1]);
        let mut batch = |from, bytes| {
            let (run, size) = log.batch(Index(from), bytes);
            (run.len(), size)
        };
        // `batch(from, byte limit)` returns the entry count and size. A no-op counts as 32 bytes.
        assert_eq!(batch(1, 1), (1, 32));
        assert_eq!(batch(1, 64), (2, 64));
        assert_eq!(batch(4, 64), (0, 0));
    }

    /// The search for a matching entry skips all entries of newer terms in one step (pitfall R9).
    #[test]
    fn r9_backtracking_skips_whole_terms() {
        let log = log(&[1, 1, 4, 4, 4]);
        // The log holds terms 1, 1, 4, 4, 4. Each call finds the last entry that exceeds neither
        // the given index nor the given term. `LogId::new` takes a term and an index.
        assert_eq!(log.last_possible_match(Index(9), Term(3)), LogId::new(1, 2));
        assert_eq!(log.last_possible_match(Index(4), Term(4)), LogId::new(4, 4));
        assert_eq!(log.last_possible_match(Index(4), Term(0)), LogId::ORIGIN);
    }

    /// A stored log with a gap or a decreasing term cannot be restored (pitfall R7).
    #[test]
    fn r7_gaps_and_decreasing_terms_are_rejected() {
        assert!(Log::restore(None, vec![noop(1, 2)]).is_err());
        assert!(Log::restore(None, vec![noop(2, 1), noop(1, 2)]).is_err());
    }

    /// After compaction, only the last compacted entry (the base) still has a term (pitfall R6).
    #[test]
    fn r6_s5_compaction_keeps_only_the_base_term() {
        let mut log = log(&[1, 1, 2, 3]);
        assert_eq!(log.trim(Index(3)), 3);
        assert_eq!((log.base(), log.first()), (LogId::new(2, 3), Index(4)));
        assert_eq!(log.term_at(Index(3)), Some(Term(2)));
        assert_eq!(log.term_at(Index(2)), None, "a compacted entry has no term");
        assert_eq!(log.term_at(Index(0)), None);
        assert!(!log.agrees(LogId::new(9, 3)));
        assert!(log.agrees(LogId::new(1, 2)), "it was committed");
        assert_eq!(log.trim(Index(4)), 1);
        assert_eq!(
            log.last(),
            LogId::new(3, 4),
            "an empty log ends where it starts"
        );
        log.push(noop(3, 5));
        assert_eq!(log.range(Index(5), Index(5)).count(), 1);
    }

    #[test]
    fn prefix_respects_both_limits() {
        let mut log = log(&[1, 1, 1, 1, 1]);
        log.trim(Index(1));
        // The log now starts at index 2. The arguments are the end index, the entry limit and the
        // byte limit. An entry has 32 bytes.
        assert_eq!(log.prefix_end_within(Index(4), 9, 999), Index(4));
        assert_eq!(log.prefix_end_within(Index(4), 2, 999), Index(3));
        assert_eq!(log.prefix_end_within(Index(4), 9, 2 * 32), Index(3));
        assert_eq!(log.prefix_end_within(Index(4), 9, 0), Index(2));
    }

    #[test]
    fn suffix_respects_both_limits() {
        let mut log = log(&[1, 1, 1, 1, 1]);
        // The arguments are the end index, the entry limit and the byte limit. An entry has 32
        // bytes.
        assert_eq!(log.index_before_suffix(Index(4), 2, 999), Index(2));
        assert_eq!(log.index_before_suffix(Index(4), 9, 3 * 32), Index(1));
        assert_eq!(log.index_before_suffix(Index(4), 9, 3 * 32 - 1), Index(2));
        assert_eq!(log.index_before_suffix(Index(4), 0, 999), Index(4));
        assert_eq!(log.index_before_suffix(Index(4), u64::MAX, 0), Index(4));
        log.trim(Index(2));
        assert_eq!(log.index_before_suffix(Index(4), 9, 999), Index(2));
        assert_eq!(log.index_before_suffix(Index(2), 9, 999), Index(2));
    }

    /// Truncating every membership entry in the log restores the membership from before the
    /// compaction (pitfall S6).
    #[test]
    fn s6_truncation_reverts_to_the_base_membership() {
        let entries = vec![
            // Each `membership_entry` is a term, an index and a number of voters.
            membership_entry(0, 1, 3),
            noop(1, 2),
            membership_entry(1, 3, 4),
            membership_entry(1, 4, 5),
        ];
        let mut log = Log::restore(None, entries).expect("well formed");
        // The index of the membership entry that is in effect at `index`.
        let at = |log: &Log, index| {
            log.membership_at(Index(index))
                .map(|membership| membership.index().0)
        };
        assert_eq!(
            (at(&log, 2), at(&log, 3), at(&log, 9)),
            (Some(1), Some(3), None)
        );
        log.trim(Index(2));
        assert_eq!(
            (at(&log, 1), at(&log, 2), at(&log, 4)),
            (None, Some(1), Some(4))
        );
        log.cut(Index(3));
        let left = log.membership().expect("there is one");
        assert_eq!((left.index(), &left.members), (Index(1), &voters_up_to(3)));
    }

    #[test]
    #[should_panic(expected = "a range lies inside the log")]
    fn a_trimmed_entry_cannot_be_read() {
        let mut log = log(&[1, 1, 1]);
        log.trim(Index(2));
        let _ = log.range(Index(2), Index(3));
    }

    #[test]
    #[should_panic(expected = "what is cut is in the log")]
    fn a_trimmed_entry_cannot_be_cut() {
        let mut log = log(&[1, 1, 1]);
        log.trim(Index(2));
        log.cut(Index(2));
    }

    #[test]
    fn membership_in_snapshot_and_log_is_recorded_once() {
        let id = LogId::new(1, 2);
        let members = voters_up_to(3);
        let snapshot = SnapshotMeta {
            last: id,
            membership: Membership { id, members },
            ..SnapshotMeta::default()
        };
        let log =
            Log::restore(Some(&snapshot), vec![noop(1, 1), membership_entry(1, 2, 3)]).unwrap();
        assert_eq!(log.membership(), Some(&snapshot.membership));
        assert_eq!(log.membership_before(), None);
    }
}
