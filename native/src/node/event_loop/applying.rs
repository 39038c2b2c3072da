//! Applies committed entries (paper 5.3) and sends messages, after checking that the entries are
//! intact (`entries`).

use super::{EventLoop, KEPT_ANSWERS, Waiter};
use crate::clock;
use crate::error::NodeError;
use raftwerk_core::{Body, EntryBody, Index, LogId, Message, NodeId};
use raftwerk_disk::entries::{damaged, of_newer};
use raftwerk_kv::Answer;
use std::collections::BTreeMap;
use tracing::error;

/// The error of a node that stops because of a damaged entry.
fn damage_error(entry: LogId) -> String {
    format!(
        "entry {entry} is not what was proposed: it was damaged in the memory of this machine. The \
         node has stopped before applying it. Test the memory, then start the node again: it \
         replaces the damaged entry with the copy of another node. A node with ranges may refuse to \
         start, and has to be replaced then. If all nodes report this entry, \
         all of them received it damaged: restore the cluster from a backup"
    )
}

/// The last entry that each peer was sent.
#[derive(Default)]
pub(super) struct LastSent(BTreeMap<NodeId, Index>);

impl LastSent {
    /// Records the entries of a message. Returns the first one that is sent again and is damaged
    /// here.
    pub fn damaged_repeat(&mut self, message: &Message) -> Option<LogId> {
        let Body::Append { entries, .. } = &message.body else {
            return None;
        };
        let last = entries.last()?.id.index;
        let sent = self.0.entry(message.to).or_default();
        let before = std::mem::replace(sent, last.max(*sent));
        damaged(entries.iter().take_while(|entry| entry.id.index <= before))
    }

    /// The leader has changed: what this node sent before does not matter any more.
    pub fn forget(&mut self) {
        self.0.clear();
    }
}

impl EventLoop {
    pub(super) fn apply(&mut self, from: Index, to: Index) {
        if let Some(entry) = damaged(self.parts.raft.entries(from, to)) {
            return self.end_damaged(entry);
        }
        // Answers are needed only while clients of this node wait for their writes.
        let keep = self
            .waiting
            .values()
            .any(|waiter| matches!(waiter, Waiter::Write(_)));
        let mut newer = None;
        let mut settings = self.is_main().then(|| self.parts.peers.settings.get());
        for entry in self.parts.raft.entries(from, to) {
            let bytes = match &entry.body {
                EntryBody::Command(bytes) => bytes,
                EntryBody::Membership(members) if self.is_main() => {
                    self.parts.peers.note_used(members);
                    continue;
                }
                EntryBody::Noop | EntryBody::Membership(_) => continue,
            };
            if settings
                .as_ref()
                .is_some_and(|now| !now.admit(bytes, &self.store))
            {
                self.answers.insert(entry.id.index, None);
                continue;
            }
            self.watches.prepare(&self.store, entry.id.index.0, bytes);
            let revision = self.store.revision();
            let answer = self.store.apply(entry.id.index.0, 0, bytes);
            self.watches.note(&self.store);
            if let (Some(settings), Answer::Compared { .. }) = (&mut settings, &answer) {
                self.parts.peers.settings.publish(&self.store);
                *settings = self.parts.peers.settings.get();
            }
            if self.store.revision() > revision {
                self.parts.metrics.count_changes(&answer);
            }
            if let Answer::LeaseGranted { lease, .. } = answer {
                let granted = self.store.lease(lease).into_iter();
                granted.for_each(|lease| self.deadlines.start(lease, clock::now()));
            }
            if answer == Answer::Malformed {
                newer = Some(of_newer(entry.id, bytes));
                break;
            }
            if keep && self.answers.len() < KEPT_ANSWERS {
                self.answers.insert(entry.id.index, Some(answer));
            }
        }
        if let Some(newer) = newer {
            return self.end(NodeError::Newer(newer));
        }
        if let Some(last) = self.parts.raft.entries(to, to).next() {
            self.parts.applied.reached(last.id);
        }
    }

    /// Sends a message, unless it repeats an entry that is damaged here.
    pub(super) fn send(&mut self, message: Message) {
        if let Some(entry) = self.sent.damaged_repeat(&message) {
            return self.end_damaged(entry);
        }
        let serial = self.parts.publisher.sent(&message);
        self.parts.peers.send(self.parts.group, serial, message);
    }

    /// Stops the node: an entry in its memory is not what was proposed.
    fn end_damaged(&mut self, entry: LogId) {
        self.end(NodeError::Fenced(damage_error(entry)));
    }

    pub(super) fn end(&mut self, error: NodeError) {
        error!("{error}");
        self.ended = Some(Err(error));
    }
}
