//! Applies committed entries (paper 5.3), and checks entries before they are applied or sent again.

use super::{Halt, Replica};
use crate::host::Host;
use crate::request::{AppliedWrite, WriteOutcome};
use crate::settings::Settings;
use crate::waiting::RequestState;
use raftwerk_core::{Body, EntryBody, Index, LogId, Message, Time};
use raftwerk_kv::{Command, CommandResult, DecodedEntry, Store};
use raftwerk_wire::entries::first_corrupt;
use raftwerk_wire::ids::ReplicaId;
use std::sync::Arc;

impl<C> Replica<C> {
    /// The last applied index (lastApplied).
    #[must_use]
    pub fn applied(&self) -> Index {
        self.applied
    }

    /// The last index that the core has released for applying or installing.
    #[must_use]
    pub fn applicable(&self) -> Index {
        self.applicable
    }

    /// Applies the entries up to `to`, unless the replica halts at one of them, or has to wait for
    /// one ([`Host::can_execute`]).
    ///
    /// # Panics
    /// If `to` is not [`applicable`](Self::applicable), or a snapshot has to be installed first.
    pub(crate) fn apply(&mut self, now: Time, to: Index, host: &mut impl Host) {
        let before = Settings::revision_in(&self.store);
        self.apply_entries(now, to, host);
        if Settings::revision_in(&self.store) != before {
            load_settings(&mut self.settings, &self.store);
        }
    }

    /// Each change of the settings contains all users, so this keeps only their ranges up to date.
    fn apply_entries(&mut self, now: Time, mut to: Index, host: &mut impl Host) {
        assert!(to <= self.applicable && !self.is_installing());
        if self.halted.is_some() {
            return;
        }
        for entry in self.raft.entries(self.applied.next(), to) {
            // Decoding verifies the checksum. A command that fails to decode is either corrupt,
            // which halts the replica here, or from a newer version, which halts it further down.
            let decoded = match &entry.body {
                EntryBody::Command(command) => Some((command, DecodedEntry::new(command))),
                _ => None,
            };
            if decoded
                .as_ref()
                .is_some_and(|(_, decoded)| decoded.command().is_none())
                && let Some(id) = first_corrupt([entry])
            {
                self.halted = Some(Halt::Corrupt(id));
                return;
            }
            if !self.leases.enter_term(entry.id.term.0, &self.store, now) {
                host.defer_applying();
                to = entry.id.index.prev();
                break;
            }
            let Some((command, decoded)) = decoded else {
                self.snapshots.log_bytes += entry.size();
                continue;
            };
            let LogId { term, index } = entry.id;
            // `main` skips a command for keys that the range map assigns to a range. The map is in
            // its own store, so every replica of `main` skips the same commands.
            let outcome = if decoded.command().is_none_or(|command| self.admits(command)) {
                if !host.can_execute(&self.store, index.0, command, &decoded) {
                    to = index.prev();
                    break;
                }
                let before = Settings::revision_in(&self.store);
                let result = execute(&mut self.store, index.0, command, decoded, host);
                if let Some((revision, json)) = self.store.settings()
                    && *revision != before
                    && let Some(settings) = &mut self.settings
                {
                    *settings = Arc::new(Settings::read_ranges(*revision, json));
                }
                host.applied(&self.store, command, &result);
                if matches!(result, CommandResult::Malformed) {
                    self.halted = Some(Halt::Unreadable(entry.id));
                    return;
                }
                self.leases.on_applied(&self.store, command, &result, now);
                WriteOutcome::Applied(AppliedWrite {
                    result,
                    term: term.0,
                    index: index.0,
                    leader: self.options.node,
                })
            } else {
                WriteOutcome::StaleMap
            };
            self.snapshots.log_bytes += entry.size();
            // `committed` lists the writes whose clients wait here. Forget those at earlier
            // indexes, which this replica never applied because it installed a snapshot.
            let is_skipped = |(committed, _): &mut (Index, _)| *committed < index;
            while self.committed.pop_front_if(is_skipped).is_some() {}
            // If a local client proposed this entry, keep the outcome for its reply.
            if let Some((_, ticket)) = self.committed.pop_front_if(|write| write.0 == index)
                && let Some(state) = self.waiting.state(ticket)
            {
                *state = RequestState::Applied(outcome);
            }
        }
        self.applied = to;
        self.raft.applied(now, to);
    }

    /// Whether a command is compatible with the range map ([`Settings::admit`]). Only `main` tracks
    /// the settings, so a range admits every command.
    fn admits(&self, command: &Command) -> bool {
        let settings = self.settings.as_ref();
        settings.is_none_or(|settings| settings.conflict(command, &self.store).is_none())
    }

    /// Publishes the store to watch readers, and wakes those with new events.
    pub(crate) fn publish(&self, host: &mut impl Host) {
        // A halted replica's store may be ahead of its applied index.
        let watches = host.watches().filter(|_| self.halted.is_none());
        // Release the watches before waking readers or freeing old stores.
        let published = watches.map(|mut watches| {
            watches.limit_retained(self.watch_bytes);
            watches.publish(&self.store)
        });
        if let Some(published) = published {
            for reader in published.wake {
                host.wake(reader);
            }
            if !published.expired.is_empty() {
                host.free(published.expired);
            }
        }
    }
}

/// Executes a command, and updates the watches.
fn execute(
    store: &mut Store,
    index: u64,
    command: &[u8],
    decoded: DecodedEntry,
    host: &mut impl Host,
) -> CommandResult {
    if let Some(mut watches) = host.watches() {
        watches.before_apply(store, index, command);
    }
    let result = host.execute(store, index, decoded);
    if let Some(mut watches) = host.watches() {
        watches.after_apply(store);
    }
    result
}

/// Reloads the settings from the store, if they are tracked.
pub(super) fn load_settings(tracked: &mut Option<Arc<Settings>>, store: &Store) {
    if let Some(settings) = tracked {
        *settings = Arc::new(Settings::of(store));
    }
}

/// The last log index sent to each peer. A follower silently drops an entry that fails its
/// checksum. When the leader has to send an entry again, it therefore checks whether its own copy
/// is corrupt.
#[derive(Clone, Debug, Default)]
pub(super) struct LastSent(Vec<(ReplicaId, Index)>);

impl LastSent {
    /// Records a message's entries. Returns the first retransmitted entry that is corrupt.
    pub fn corrupt_retransmission(&mut self, message: &Message) -> Option<LogId> {
        let Body::Append { entries, .. } = &message.body else {
            return None;
        };
        let last = entries.last()?.id.index;
        let Some((_, sent)) = self.0.iter_mut().find(|(peer, _)| *peer == message.to) else {
            self.0.push((message.to, last));
            return None;
        };
        let before = std::mem::replace(sent, last.max(*sent));
        first_corrupt(entries.iter().take_while(|entry| entry.id.index <= before))
    }

    /// Call on a leader change, after which earlier sends are irrelevant.
    pub fn clear(&mut self) {
        self.0.clear();
    }
}
