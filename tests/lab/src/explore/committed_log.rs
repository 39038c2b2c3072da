//! The committed log: every entry that any node has ever committed, in order.
//!
//! The checks keep this history even if the nodes lose it. Like node states, each distinct log is
//! interned, together with its copies under every permutation of node IDs. A world stores only its
//! number.

use super::fingerprint::Fingerprint;
use super::index::Index;
use super::summary::EntrySummary;
use super::table::{Component, Table, component_hash};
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
    permuted_copies: Box<[u32]>,
    /// The hash of each of those copies. A cluster state's fingerprint is a sum of such hashes.
    permuted_hashes: Box<[u128]>,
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
        logs.set_permuted_copies(empty, vec![empty; perms].into());
        logs
    }

    /// The entries of a log.
    pub fn entries(&self, log: u32) -> &[CommittedEntry] {
        &self.logs[log as usize].entries
    }

    /// The hash of a log with its node IDs permuted. Membership entries contain such IDs.
    pub fn permuted_hash(&self, log: u32, perm: usize) -> u128 {
        self.logs[log as usize].permuted_hashes[perm]
    }

    /// The number of a log's copy under a permutation.
    fn permuted(&self, log: u32, perm: usize) -> u32 {
        self.logs[log as usize].permuted_copies[perm]
    }

    /// Appends the entries that the node in `state` has newly committed, and returns the longer
    /// log's number.
    pub fn extend(&mut self, log: u32, table: &Table, state: u32) -> u32 {
        let perms = table.symmetries.len();
        let extended = |perm: usize| {
            let summary = table.summary(table.node(state).permuted_copies[perm]);
            let mut entries = self.entries(self.permuted(log, perm)).to_vec();
            let newly_committed = summary.log[entries.len()..summary.commit].iter();
            entries.extend(newly_committed.map(|entry| CommittedEntry {
                entry: *entry,
                commit_term: summary.term,
            }));
            entries
        };
        // Symmetry reduction needs a copy of the longer log for every permutation of the node IDs.
        let copies: Vec<Vec<CommittedEntry>> = (0..perms).map(extended).collect();
        let numbers: Vec<u32> = copies
            .into_iter()
            .map(|entries| self.intern(entries))
            .collect();
        // Each copy needs its own list of copies. Permuting the log by `first` and then by `second`
        // equals permuting it once by their composition, so `numbers` already holds them all.
        for (first, number) in numbers.iter().enumerate() {
            let permuted_copies =
                (0..perms).map(|second| numbers[table.symmetries.compose(second, first)]);
            self.set_permuted_copies(*number, permuted_copies.collect());
        }
        // Permutation 0 is the identity, so this is the longer log itself.
        numbers[0]
    }

    fn set_permuted_copies(&mut self, number: u32, permuted_copies: Box<[u32]>) {
        let log = &mut self.logs[number as usize];
        log.permuted_hashes = permuted_copies
            .iter()
            .map(|permuted| component_hash(Component::CommittedLog, *permuted))
            .collect();
        log.permuted_copies = permuted_copies;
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
