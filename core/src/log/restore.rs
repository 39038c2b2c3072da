//! Rebuilds the log at startup, and checks it against the snapshot.
//!
//! The entries must follow the snapshot without a gap, and must not contradict it or each other.

use super::Log;
use super::runs::Runs;
use crate::types::{Entry, EntryBody, LogId, SnapshotMeta};

/// Restored entries form runs of this length, because a trim copies the rest of the run that it
/// cuts.
const RUN_ENTRIES: u64 = 1_024;

impl Log {
    /// Builds the log from the stored snapshot and entries, or describes their inconsistency.
    ///
    /// Entries from before the snapshot's end are retained for slightly lagging peers. The first of
    /// them becomes `base`, because its predecessor's term is unknown.
    pub fn restore(snapshot: Option<&SnapshotMeta>, entries: Vec<Entry>) -> Result<Log, String> {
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
            return Err(format!("the snapshot that ends at {last} is invalid"));
        }
        log = Log::after(snapshot);
        if let Some(first) = first.filter(|first| first.index > last.index.next()) {
            return Err(format!(
                "entries are missing: the snapshot ends at {last}, the log starts at {first}"
            ));
        }
        if entries
            .last()
            .is_none_or(|entry| entry.id.index < last.index)
        {
            return Ok(log);
        }
        // The first retained entry becomes the base, and so is not stored in the log itself.
        let kept = first.filter(|first| first.index <= last.index);
        log.base = kept.unwrap_or(last);
        log.last = log.base;
        log.extend(entries.into_iter().skip(usize::from(kept.is_some())))?;
        log.check_start(snapshot)?;
        Ok(log)
    }

    /// Appends entries read from disk. Fails if they contradict the log so far.
    fn extend(&mut self, entries: impl IntoIterator<Item = Entry>) -> Result<(), String> {
        for entry in entries {
            let last = self.last();
            if last.index.following() != Some(entry.id.index) {
                return Err(format!("entry {} does not follow {}", entry.id, last));
            }
            if entry.id.term < last.term {
                return Err(format!("the term decreases from {} to {}", last, entry.id));
            }
            self.push(entry);
            if self.last.index.0.is_multiple_of(RUN_ENTRIES) {
                self.entries.seal();
            }
        }
        Ok(())
    }

    /// Checks that the retained entries agree with the snapshot's last entry and membership.
    fn check_start(&self, snapshot: &SnapshotMeta) -> Result<(), String> {
        let last = snapshot.last;
        let membership = &snapshot.membership;
        if self.term_at(last.index) != Some(last.term) {
            let mine = self.id_at(last.index).unwrap_or(self.last());
            return Err(format!(
                "the snapshot ends at {last}, the log has {mine} there"
            ));
        }
        for entry in self.range(self.first(), last.index) {
            let members = match &entry.body {
                EntryBody::Membership(members) => Some(&**members),
                _ => None,
            };
            // An entry must precede the snapshot's membership, be that membership, or be a later
            // entry that is not a membership.
            let before = entry.id.index < membership.id.index;
            let is_same_membership =
                entry.id == membership.id && members == Some(&membership.members);
            let is_later_command = entry.id.index > membership.id.index && members.is_none();
            if !(before || is_same_membership || is_later_command) {
                let id = entry.id;
                return Err(format!(
                    "the snapshot has the members of entry {}, which entry {id} contradicts",
                    membership.id
                ));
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

    /// A snapshot whose membership, with three voters, was named at index 1.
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
            "another entry there (S1)"
        );
        assert!(
            restore(vec![noop(2, 5), noop(3, 7)]).is_err(),
            "a hole (R7)"
        );
    }

    #[test]
    fn s6_membership_must_agree_with_the_snapshot() {
        let mut meta = snapshot(2, 5);
        let restore = |meta: &SnapshotMeta, body: Entry| {
            let entries = vec![
                noop(1, 2),
                body,
                noop(2, 4),
                noop(2, 5),
                membership_entry(2, 6, 5),
            ];
            Log::restore(Some(meta), entries)
        };
        assert!(restore(&meta, membership_entry(2, 3, 4)).is_err());
        meta.membership.id = LogId::new(2, 3);
        assert!(
            restore(&meta, membership_entry(2, 3, 4)).is_err(),
            "other members"
        );
        assert!(restore(&meta, noop(2, 3)).is_err(), "no membership at all");
        let log = restore(&meta, membership_entry(2, 3, 3)).expect("the same");
        assert_eq!(log.membership().map(Membership::index), Some(Index(6)));
        assert_eq!(log.membership_at(Index(5)), Some(&meta.membership));
    }

    #[test]
    fn s5_invalid_snapshot_is_rejected() {
        let corruptions: [fn(&mut SnapshotMeta); 4] = [
            |meta| meta.last = LogId::ORIGIN,
            |meta| meta.last.index = Index(u64::MAX),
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
