//! Applies committed entries (paper 5.3), and checks entries before they are applied or sent again.

use super::{Halt, Replica};
use crate::host::Host;
use crate::request::{AppliedWrite, WriteOutcome};
use crate::settings::Settings;
use crate::waiting::RequestState;
use raftwerk_core::{Body, EntryBody, Index, LogId, Message, NodeId, Time};
use raftwerk_kv::{Answer, Command, DecodedEntry, Store};
use raftwerk_wire::entries::damaged;
use std::sync::Arc;

impl<C> Replica<C> {
    /// The last entry that the store has reached.
    #[must_use]
    pub fn applied(&self) -> Index {
        self.applied
    }

    /// The last entry that the core has handed out to be applied or installed.
    #[must_use]
    pub fn applicable(&self) -> Index {
        self.applicable
    }

    /// Applies the entries up to `to`, unless the replica halts at one of them, or has to wait for
    /// one ([`Host::can_execute`]).
    ///
    /// # Panics
    /// If `to` is not [`applicable`](Self::applicable), or a snapshot has to be installed first.
    pub(crate) fn apply(&mut self, now: Time, mut to: Index, host: &mut impl Host) {
        assert!(to <= self.applicable && !self.is_installing());
        if self.halted.is_some() {
            return;
        }
        for entry in self.raft.entries(self.applied.next(), to) {
            // Decoding verifies the checksum, so only an entry that fails to decode is checked again.
            let decoded = match &entry.body {
                EntryBody::Command(command) => Some((command, DecodedEntry::new(command))),
                _ => None,
            };
            if decoded
                .as_ref()
                .is_some_and(|(_, it)| it.command().is_none())
                && let Some(id) = damaged([entry])
            {
                self.halted = Some(Halt::Damaged(id));
                return;
            }
            self.leases.enter_term(entry.id.term.0, &self.store, now);
            let Some((command, decoded)) = decoded else {
                self.snapshots.logged += entry.size();
                continue;
            };
            let LogId { term, index } = entry.id;
            let outcome = if decoded.command().is_none_or(|it| self.admits(it)) {
                if !host.can_execute(&self.store, index.0, command, &decoded) {
                    to = index.prev();
                    break;
                }
                let before = Settings::revision_in(&self.store);
                let answer = execute(&mut self.store, index.0, command, decoded, host);
                if Settings::revision_in(&self.store) != before {
                    load_settings(&mut self.settings, &self.store);
                }
                host.applied(&self.store, command, &answer);
                if matches!(answer, Answer::Malformed) {
                    self.halted = Some(Halt::Unreadable(entry.id));
                    return;
                }
                self.leases.applied(&self.store, command, &answer, now);
                WriteOutcome::Applied(AppliedWrite {
                    answer,
                    term: term.0,
                    index: index.0,
                    leader: self.options.node,
                })
            } else {
                WriteOutcome::OldMap
            };
            self.snapshots.logged += entry.size();
            // A snapshot may have skipped some.
            while self.committed.pop_front_if(|one| one.0 < index).is_some() {}
            if let Some((_, ticket)) = self.committed.pop_front_if(|one| one.0 == index)
                && let Some(state) = self.waiting.state(ticket)
            {
                *state = RequestState::Applied(outcome);
            }
        }
        self.applied = to;
        self.raft.applied(now, to);
    }

    /// [`Settings::admit`], in the replica that keeps the settings.
    fn admits(&self, command: &Command) -> bool {
        let settings = self.settings.as_ref();
        settings.is_none_or(|now| now.conflict(command, &self.store).is_none())
    }

    /// Lets the readers of watches see the store, and wakes those that its changes concern.
    pub(crate) fn publish(&self, host: &mut impl Host) {
        // The store of a halted replica may hold more than its applied index says.
        let watches = host.watches().filter(|_| self.halted.is_none());
        // The watches are given back before their readers wake, and before old stores are freed.
        if let Some(published) = watches.map(|mut watches| watches.publish(&self.store)) {
            for reader in published.wake {
                host.wake(reader);
            }
            if !published.expired.is_empty() {
                host.free(published.expired);
            }
        }
    }
}

/// Lets the store execute a command, and brings the watches up to date.
fn execute(
    store: &mut Store,
    index: u64,
    command: &[u8],
    decoded: DecodedEntry,
    host: &mut impl Host,
) -> Answer {
    if let Some(mut watches) = host.watches() {
        watches.prepare(store, index, command);
    }

    let answer = host.execute(store, index, decoded);
    if let Some(mut watches) = host.watches() {
        watches.note(store);
    }

    answer
}

/// Replaces the settings by those of the store.
pub(super) fn load_settings(kept: &mut Option<Arc<Settings>>, store: &Store) {
    if let Some(settings) = kept {
        *settings = Arc::new(Settings::of(store));
    }
}

/// The last entry that each peer was sent.
#[derive(Clone, Debug, Default)]
pub(super) struct LastSent(Vec<(NodeId, Index)>);

impl LastSent {
    /// Records the entries of a message. Returns the first one that is sent again and is damaged
    /// here.
    pub fn damaged_repeat(&mut self, message: &Message) -> Option<LogId> {
        let Body::Append { entries, .. } = &message.body else {
            return None;
        };
        let last = entries.last()?.id.index;
        let Some((_, sent)) = self.0.iter_mut().find(|(peer, _)| *peer == message.to) else {
            self.0.push((message.to, last));
            return None;
        };
        let before = std::mem::replace(sent, last.max(*sent));
        damaged(entries.iter().take_while(|entry| entry.id.index <= before))
    }

    /// The leader has changed: what this node sent before does not matter any more.
    pub fn forget(&mut self) {
        self.0.clear();
    }
}
