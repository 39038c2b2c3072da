//! A cached summary of each node state, used by the cross-node checks and to enumerate steps.

use super::fingerprint::Fingerprint;
use super::host::Host;
use raftwerk_core::trace::Role;
use raftwerk_core::{Entry, EntryBody, Members, Term};

/// A log entry, reduced to what the checks compare.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct EntrySummary {
    pub term: Term,
    /// A hash of the log up to and including this entry.
    pub digest: u64,
    /// The ticket, if the entry is a client command.
    pub command: Option<u8>,
}

/// The observable state of a node.
#[derive(Clone, Debug)]
pub(crate) struct NodeSummary {
    pub role: Role,
    pub term: Term,
    pub term_on_disk: Term,
    pub commit: usize,
    /// The last index passed to the state machine.
    pub applied_index: usize,
    pub log: Box<[EntrySummary]>,
    /// The log on disk.
    pub disk: Box<[EntrySummary]>,
    /// The active membership.
    pub members: Members,
    pub pending_write_count: usize,
    /// Whether the node has detected log corruption and has not yet recovered.
    pub suspect: bool,
    /// Whether the node holds a valid lease by its own clock.
    pub has_lease: bool,
    /// The number of clock steps so far.
    pub ticks: u8,
}

impl NodeSummary {
    /// Summarizes a node.
    pub fn of(host: &Host) -> NodeSummary {
        let view = host.raft.view();
        NodeSummary {
            role: view.role(),
            term: view.term(),
            term_on_disk: host.disk.hard_state.term,
            commit: view.commit().0 as usize,
            applied_index: view.applying().0 as usize,
            log: summarize_log(&host.log()),
            disk: summarize_log(&host.disk_log()),
            members: view
                .membership()
                .map_or_else(Members::default, |membership| membership.members.clone()),
            pending_write_count: host.pending_writes.len(),
            suspect: view.suspect().is_some(),
            has_lease: view.lease().is_some_and(|end| end > host.now),
            ticks: host.ticks,
        }
    }
}

fn summarize_log(entries: &[Entry]) -> Box<[EntrySummary]> {
    let mut digest = 0;
    let summarize = |entry: &Entry| {
        digest = Fingerprint::of(&(digest, entry)) as u64;
        EntrySummary {
            term: entry.id.term,
            digest,
            // The model checker's commands have one byte: the ID of the request that proposed them.
            command: match &entry.body {
                EntryBody::Command(bytes) => bytes.first().copied(),
                _ => None,
            },
        }
    };
    entries.iter().map(summarize).collect()
}

/// Whether two logs satisfy Log Matching: if they have the same term at an index, they are
/// identical up to that index (paper 5.3).
pub(crate) fn satisfy_log_matching(a: &[EntrySummary], b: &[EntrySummary]) -> bool {
    let pairs = a.iter().zip(b).rev();
    pairs
        .filter(|(a, b)| a.term == b.term)
        .all(|(a, b)| a.digest == b.digest)
}
