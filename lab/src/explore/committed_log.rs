//! The committed log: every entry that any node has ever committed, in order.
//!
//! The checks keep this history even if the nodes lose it. Like node states, each distinct log is
//! interned, together with its copies under every permutation of node IDs. A world stores only its
//! number.

use super::fingerprint::Fingerprint;
use super::index::Index;
use super::summary::EntrySummary;
use super::table::{Part, Table, part};
use raftwerk_core::Term;

/// An entry of the committed log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct CommittedEntry {
    /// The entry at this index, with a digest of the log up to it.
    pub entry: EntrySummary,
    /// The term of the node that committed it first.
    pub commit_term: Term,
}

/// One interned committed log.
#[derive(Clone, Debug, Default)]
struct CommittedLog {
    entries: Vec<CommittedEntry>,
    /// For each permutation of the node IDs, the number of this log with its IDs permuted.
    permuted_ids: Box<[u32]>,
    /// The hash of each of those copies. A cluster state's fingerprint is a sum of such hashes.
    parts: Box<[u128]>,
}

/// All distinct committed logs, by number.
pub(crate) struct CommittedLogs {
    logs: Vec<CommittedLog>,
    index: Index,
}

impl CommittedLogs {
    /// Starts with the empty log, which has number zero. `perms` is the number of permutations.
    pub fn new(perms: usize) -> CommittedLogs {
        let mut logs = CommittedLogs {
            logs: Vec::new(),
            index: Index::default(),
        };
        let empty = logs.intern(Vec::new());
        logs.set_permuted_ids(empty, vec![empty; perms].into());
        logs
    }

    /// The entries of a log.
    pub fn entries(&self, log: u32) -> &[CommittedEntry] {
        &self.logs[log as usize].entries
    }

    /// A log's contribution to its world's fingerprint under a permutation.
    pub fn part(&self, log: u32, perm: usize) -> u128 {
        self.logs[log as usize].parts[perm]
    }

    /// The number of a log's copy under a permutation.
    fn permuted(&self, log: u32, perm: usize) -> u32 {
        self.logs[log as usize].permuted_ids[perm]
    }

    /// Appends the entries that the node in `state` has newly committed, and returns the longer
    /// log's number.
    pub fn extend(&mut self, log: u32, table: &Table, state: u32) -> u32 {
        let perms = table.symmetries.len();
        let extended = |perm: usize| {
            let summary = table.summary(table.node(state).permuted_ids[perm]);
            let mut entries = self.entries(self.permuted(log, perm)).to_vec();
            let newly_committed = summary.log[entries.len()..summary.commit].iter();
            entries.extend(newly_committed.map(|entry| CommittedEntry {
                entry: *entry,
                commit_term: summary.term,
            }));
            entries
        };
        let copies: Vec<Vec<CommittedEntry>> = (0..perms).map(extended).collect();
        let ids: Vec<u32> = copies
            .into_iter()
            .map(|entries| self.intern(entries))
            .collect();
        // Applying permutation `b` to the copy under `a` gives the copy under their composition.
        for (a, number) in ids.iter().enumerate() {
            let permuted_ids = (0..perms).map(|b| ids[table.symmetries.compose(b, a)]);
            self.set_permuted_ids(*number, permuted_ids.collect());
        }
        // Permutation 0 is the identity.
        ids[0]
    }

    fn set_permuted_ids(&mut self, number: u32, permuted_ids: Box<[u32]>) {
        let log = &mut self.logs[number as usize];
        log.parts = permuted_ids
            .iter()
            .map(|permuted| part(Part::CommittedLog, *permuted))
            .collect();
        log.permuted_ids = permuted_ids;
    }

    /// Returns the log's number, and stores the log if it is new.
    fn intern(&mut self, entries: Vec<CommittedEntry>) -> u32 {
        let (number, is_new) = self.index.insert(Fingerprint::of(&entries));
        if is_new {
            self.logs.push(CommittedLog {
                entries,
                ..CommittedLog::default()
            });
        }
        number
    }
}
