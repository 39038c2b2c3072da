//! Checks that log entries are intact and readable by this version.
//!
//! Each command carries an end-to-end checksum from the node that accepted it. WAL records and
//! frames have their own, but a bit can flip in memory between them. A command is verified at four
//! points:
//!
//! 1. On arrival from a peer or client, before the core sees it. A corrupt command is rejected, so
//!    it reaches neither this disk nor other nodes, and the sender must resend it.
//! 2. Before a retransmission (`engine/node/src/replica/applying.rs`). If the leader's memory corrupts an
//!    entry, all followers reject it and commits stall. Retransmitting is the leader's only sign of
//!    this, so it verifies the entry then, and halts if it is corrupt so that another node can
//!    lead.
//! 3. Before it is applied. It may have been corrupted in memory or on disk since, and this node
//!    would silently diverge. It halts instead.
//! 4. At startup. A corrupt entry is truncated with everything after it, and the node is suspect
//!    until its peers have resent them.

use crate::newer::NewerVersionError;
use raftwerk_core::{Entry, EntryBody, LogId};
use raftwerk_kv::{Limits, REQUEST_VERSION, Request};

/// The largest command that a server proposes: the largest value, plus keys and metadata.
pub const MAX_COMMAND_BYTES: usize = Limits::MAX.value_bytes + (2 << 20);

/// The first entry that fails its checksum.
pub fn first_corrupt<'a>(entries: impl IntoIterator<Item = &'a Entry>) -> Option<LogId> {
    first_corrupt_with_bytes(entries).map(|(id, _)| id)
}

/// Like [`first_corrupt`], but also returns the entry's bytes.
pub fn first_corrupt_with_bytes<'a>(
    entries: impl IntoIterator<Item = &'a Entry>,
) -> Option<(LogId, &'a [u8])> {
    entries.into_iter().find_map(|entry| match &entry.body {
        EntryBody::Command(bytes) if !Request::is_intact(bytes) => Some((entry.id, &bytes[..])),
        EntryBody::Command(_) | EntryBody::Noop | EntryBody::Membership(_) => None,
    })
}

/// The first entry that a newer version wrote. A node that skipped it would diverge.
pub fn first_from_newer_version<'a>(
    entries: impl IntoIterator<Item = &'a Entry>,
) -> Option<NewerVersionError> {
    entries.into_iter().find_map(|entry| match &entry.body {
        EntryBody::Command(bytes) if Request::is_newer(bytes) => {
            Some(newer_entry_error(entry.id, bytes))
        }
        EntryBody::Command(_) | EntryBody::Noop | EntryBody::Membership(_) => None,
    })
}

/// The error for an entry that a newer version wrote.
pub fn newer_entry_error(entry: LogId, bytes: &[u8]) -> NewerVersionError {
    let unknown = match Request::version_of(bytes) {
        known @ ..=REQUEST_VERSION => format!("an unknown command in request format {known}"),
        newer => format!("request format {newer}"),
    };
    NewerVersionError::new(format!("log entry {entry}"), unknown)
}
