//! A record of every log entry seen in a run.
//!
//! An entry id (term, index) must always name the same entry after the same predecessor. If that
//! holds for every entry ever seen in any log, two logs with the same id at a position are equal up
//! to it. That is log matching (paper 5.3), checked with one lookup per new entry.

use super::quorum::Quorum;
use crate::base::shared::SharedList;
use raftwerk_core::{Entry, EntryBody, Index, LogId, Members, Raft, StableHasher};
use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

/// Different leaders may write different entries at one index. This many are stored in the index's
/// own record, and any more in `GlobalLog::overflow`.
const INLINE_ENTRIES: usize = 2;

/// A log entry as it was first seen on any node. Log Matching requires every later entry with the
/// same index and term to have the same predecessor and content.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct EntryRecord {
    pub term: u64,
    /// The term of the preceding entry.
    pub before: u64,
    /// The hash of the entry's content.
    pub hash: u64,
}

/// The entry committed at an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct CommitRecord {
    pub term: u64,
    pub hash: u64,
    /// The current term of the first node that committed the entry. It is above `term` if the entry
    /// was left uncommitted by an earlier leader.
    pub leader_term: u64,
    /// The voters in that node's membership at the time. A quorum of them must store the entry.
    pub quorum: Quorum,
}

/// Everything seen at one log index.
#[derive(Clone, Copy, Debug, Default)]
struct IndexRecord {
    /// The entries seen at this index, one per term.
    known: [Option<EntryRecord>; INLINE_ENTRIES],
    /// The state machine's digest after it applied this index.
    digest: Option<u64>,
}

/// What all nodes together have done to the log during a run: every entry seen, the committed
/// prefix, and the state machine's digest at each index.
#[derive(Clone, Debug, Default)]
pub(super) struct GlobalLog {
    indexes: SharedList<IndexRecord>,
    committed: SharedList<CommitRecord>,
    /// The entries for which `IndexRecord::known` had no free slot, by (index, term).
    overflow: BTreeMap<(u64, u64), EntryRecord>,
    /// The memberships named by entries, by (index, term).
    members: BTreeMap<(u64, u64), Arc<Members>>,
}

/// Hash of an entry's content.
pub(super) fn hash_of(entry: &Entry) -> u64 {
    let mut hasher = StableHasher::new();
    entry.body.hash(&mut hasher);
    hasher.finish()
}

impl GlobalLog {
    /// Creates an empty log. `initial` is the initial membership, for runs whose logs do not start
    /// with a membership entry.
    pub fn new(initial: Option<Members>) -> GlobalLog {
        // The initial members are stored under index 0 and term 0, before every real entry.
        let members = initial.map(|members| ((0, 0), Arc::new(members)));
        GlobalLog {
            members: members.into_iter().collect(),
            ..GlobalLog::default()
        }
    }

    fn index_record(&mut self, index: u64) -> &mut IndexRecord {
        let offset = usize::try_from(index - 1).expect("a simulated log fits in memory");
        while self.indexes.len() <= offset {
            self.indexes.push(IndexRecord::default());
        }
        self.indexes
            .get_mut(offset)
            .expect("the list was just extended")
    }

    /// Records an entry that a node has at this index. If an entry with the same index and term was
    /// seen before and differs, returns that earlier entry, which proves a Log Matching violation.
    pub fn record(&mut self, index: u64, entry: EntryRecord) -> Option<EntryRecord> {
        let offset = (index - 1) as usize;
        // The common case needs no write: the entry was seen before on another node.
        if let Some(index_record) = self.indexes.get(offset) {
            let known = index_record
                .known
                .iter()
                .flatten()
                .find(|known| known.term == entry.term);
            if let Some(known) = known {
                return (*known != entry).then_some(*known);
            }
        }
        // Each index has a few slots for entries of different terms, and none holds this term. Use
        // a free slot, or the overflow map if all are taken.
        if let Some(free) = self
            .index_record(index)
            .known
            .iter_mut()
            .find(|slot| slot.is_none())
        {
            *free = Some(entry);
            return None;
        }
        let known = *self.overflow.entry((index, entry.term)).or_insert(entry);
        (known != entry).then_some(known)
    }

    /// Records the entry if it is a membership entry.
    pub fn record_members(&mut self, entry: &Entry) {
        if let EntryBody::Membership(members) = &entry.body {
            let key = (entry.id.index.0, entry.id.term.0);
            let known = self.members.entry(key);
            known.or_insert_with(|| Arc::new((**members).clone()));
        }
    }

    /// The membership entries in this node's log up to index `last`, newest first.
    pub fn members_in<'a>(
        &'a self,
        raft: &'a Raft,
        last: Index,
    ) -> impl Iterator<Item = (LogId, &'a Members)> {
        let up_to = self.members.range(..=(last.0, u64::MAX)).rev();
        let ids = up_to.map(|((index, term), members)| (LogId::new(*term, *index), &**members));
        // `self.members` has the membership entries of all nodes, so keep only this node's. The
        // node has compacted its log before `base`, where it can have had only committed entries.
        let view = raft.view();
        let base = raft.view().base().index;
        ids.filter(move |(id, _)| {
            if id.index < base {
                self.is_committed(*id)
            } else {
                view.term_at(id.index) == Some(id.term)
            }
        })
    }

    /// The latest committed membership, with its index.
    pub fn members(&self) -> Option<(u64, &Members)> {
        let found = self.members_at(self.committed());
        found.map(|(id, members)| (id.index.0, members))
    }

    /// The memberships in uncommitted entries.
    pub fn uncommitted_members(&self) -> impl Iterator<Item = &Members> {
        let above = self.members.range((self.committed() + 1, 0)..);
        above.map(|(_, members)| &**members)
    }

    /// The membership in effect at a committed index.
    pub fn members_at(&self, index: u64) -> Option<(LogId, &Members)> {
        let up_to = self.members.range(..=(index, u64::MAX)).rev();
        let mut ids = up_to.map(|((index, term), members)| (LogId::new(*term, *index), &**members));
        ids.find(|(id, _)| self.is_committed(*id))
    }

    /// Whether this entry is committed. `LogId::ORIGIN`, the position before the first entry,
    /// always is.
    pub fn is_committed(&self, id: LogId) -> bool {
        id == LogId::ORIGIN || self.committed_term(id.index.0) == Some(id.term.0)
    }

    /// Highest committed index.
    pub fn committed(&self) -> u64 {
        self.committed.len() as u64
    }

    /// The entry committed at an index.
    pub fn committed_at(&self, index: u64) -> Option<&CommitRecord> {
        self.committed.get(index.checked_sub(1)? as usize)
    }

    /// The term of the entry committed at an index.
    pub fn committed_term(&self, index: u64) -> Option<u64> {
        self.committed_at(index).map(|committed| committed.term)
    }

    /// Adds the next committed entry.
    pub fn commit(&mut self, committed: CommitRecord) {
        self.committed.push(committed);
    }

    /// The highest index committed by a leader of an earlier term than `term`.
    pub fn committed_before(&self, term: u64) -> u64 {
        // Search backwards: the committing leaders' terms rise along the log, and `term` is nearly
        // always a recent one.
        let mut index = self.committed();
        while index > 0
            && self
                .committed_at(index)
                .is_some_and(|entry| entry.leader_term >= term)
        {
            index -= 1;
        }
        index
    }

    /// Digest of the state machines after an index.
    pub fn digest(&self, index: u64) -> Option<u64> {
        self.indexes.get(index.checked_sub(1)? as usize)?.digest
    }

    /// Records the digest after an index.
    pub fn set_digest(&mut self, index: u64, digest: u64) {
        self.index_record(index).digest = Some(digest);
    }

    /// The approximate size of a deep copy, in bytes.
    pub fn memory(&self) -> u64 {
        let indexes = self.indexes.len() * size_of::<IndexRecord>();
        let committed = self.committed.len() * size_of::<CommitRecord>();
        // An overflow entry takes roughly 64 bytes, and a membership roughly 256.
        (indexes + committed + self.overflow.len() * 64 + self.members.len() * 256) as u64
    }
}
