//! Whether the entries of a log are still what was proposed, and whether this version can read them.
//!
//! Each command carries the checksum of the node that accepted it. Records and frames have
//! checksums of their own, but a bit may flip in memory between two of them. So the command is
//! checked four times:
//!
//! - On arrival, before the core sees it: in appends of a peer, by the server, and in writes of
//!   clients, by the replica. A damaged command is refused, so it reaches neither this disk nor,
//!   through a leader, the other nodes. The sender has to send it again.
//! - Before it is sent a second time (`node/src/replica/applying.rs`). If the leader's own memory
//!   damages an entry before the others have it, all of them refuse it, and nothing more would be
//!   committed while that node leads. That it has to repeat the entry is the leader's only sign of
//!   this. So it checks the entry then, and stops if it is damaged, so that another node can lead.
//!   The first send costs no check.
//! - Before it is applied (there, too): it may have been damaged since, in this memory or on the way
//!   to the disk and back. This node alone would apply something else than all others, unnoticed.
//!   It stops instead, before the command has any effect.
//! - When the server starts: it may have been written to disk damaged. It is cut off with
//!   everything after it, and the node is suspect until the others have sent it again.

use crate::newer::Newer;
use raftwerk_core::{Entry, EntryBody, LogId};
use raftwerk_kv::{Limits, REQUEST_VERSION, Request};

/// Longest command that a server proposes: the longest value, with room for keys and numbers.
pub const MAX_COMMAND_BYTES: usize = Limits::HIGHEST.value_bytes + (2 << 20);

/// The first of these entries that is not what was proposed.
pub fn damaged<'a>(entries: impl IntoIterator<Item = &'a Entry>) -> Option<LogId> {
    damaged_bytes(entries).map(|(id, _)| id)
}

/// The same, with the bytes that the entry holds now.
pub fn damaged_bytes<'a>(
    entries: impl IntoIterator<Item = &'a Entry>,
) -> Option<(LogId, &'a [u8])> {
    entries.into_iter().find_map(|entry| match &entry.body {
        EntryBody::Command(bytes) if !Request::is_intact(bytes) => Some((entry.id, &bytes[..])),
        EntryBody::Command(_) | EntryBody::Noop | EntryBody::Membership(_) => None,
    })
}

/// The first of these entries that a newer version wrote. A node that skipped it would diverge from
/// the others.
pub fn newer<'a>(entries: impl IntoIterator<Item = &'a Entry>) -> Option<Newer> {
    entries.into_iter().find_map(|entry| match &entry.body {
        EntryBody::Command(bytes) if Request::is_newer(bytes) => Some(of_newer(entry.id, bytes)),
        EntryBody::Command(_) | EntryBody::Noop | EntryBody::Membership(_) => None,
    })
}

/// The error for an entry that a newer version wrote.
pub fn of_newer(entry: LogId, bytes: &[u8]) -> Newer {
    let unknown = match Request::version_of(bytes) {
        known @ ..=REQUEST_VERSION => format!("an unknown command in request format {known}"),
        newer => format!("request format {newer}"),
    };
    Newer::new(format!("log entry {entry}"), unknown)
}
