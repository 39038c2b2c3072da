//! Acquires a lock, or leadership in an election.
//!
//! All calls with the same name and lease share one key, even across nodes, because a client may
//! retry before its first call notices the cancellation. The key belongs to the call that wrote it
//! last.
//!
//! Every call writes the key. An existing key keeps its queue position.
//!
//! A cancelled call deletes the key only if it is still the last writer ([`Cleanup`]), and never if
//! it found the key at the head of the queue, since an earlier call may hold the lock.
//!
//! A call succeeds only as the last writer, and otherwise writes again. No other call's cleanup can
//! then delete the key.

use super::{created_at, delete, only_if, queue_head, single_key, written_at};
use raftwerk_kv::{Change, Command, KeyValue, Keys, Operation, Payload, Put, Range};

/// The state machine of one lock call. The node performs each [`step`](Self::step) and reports the
/// result. If the call is cancelled or fails, the node executes [`cleanup`](Self::cleanup).
#[derive(Clone, Debug)]
pub struct Waiter {
    name: Payload,
    key: Payload,
    lease: i64,
    value: Payload,
    /// The lease was granted only for this call.
    owns_lease: bool,
    state: State,
    /// `None` until this call knows that it has written the key.
    entry: Option<QueueEntry>,
}

/// What a waiter needs next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WaiterStep {
    /// Read this linearizably, then call [`Waiter::on_read`].
    Read(Range),
    /// Execute this, then call [`Waiter::on_write`].
    Write(Command),
    /// Wait for a change of either key, then call [`Waiter::on_wake`].
    Watch {
        /// The key of this call. If both have changed, report this one.
        own: Keys,
        /// The preceding key in the queue. Watching only this one means that a release wakes one
        /// waiter.
        ahead: Keys,
        /// Changes after this revision count.
        after: u64,
    },
    /// The client holds the lock. This is a final step.
    Granted {
        /// A revision at which its key was at the head of the queue.
        revision: u64,
        /// The revision at which its key was created.
        created: u64,
    },
    /// The key is gone, because its lease ended or its client deleted it. This is a final step.
    Expired,
}

/// Deletes the key of a call that ended without the lock. The key would otherwise block the queue
/// for as long as the client renews its lease.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cleanup {
    /// A conditional write.
    pub removal: Command,
    /// Revokes a lease that was granted only for this call. Executed if the removal succeeds.
    pub revocation: Option<Command>,
}

/// This call's key in the queue, with its create and mod revisions.
#[derive(Clone, Copy, Debug)]
struct QueueEntry {
    created: u64,
    written: u64,
    /// The key was already at the head of the queue before this call wrote it.
    may_be_held: bool,
    /// Another call has written it since.
    is_overwritten: bool,
}

/// The progress of a lock call. `created` and `written` are the create and mod revisions of this
/// call's key, or 0 if the key does not exist.
#[derive(Clone, Debug)]
enum State {
    /// Checks whether an earlier call with the same lease has already written the key.
    ReadingOwnKey,
    /// The key already exists. Checks whether another key precedes it.
    ReadingAhead {
        created: u64,
        written: u64,
    },
    /// Writes the key, provided that nobody else has written it since it was read.
    Enqueuing {
        created: u64,
        written: u64,
        ahead: Option<KeyValue>,
    },
    /// Reads this call's key and the key ahead of it in the queue.
    ReadingQueue,
    /// Waits until this call's key or the key `ahead` changes after revision `after`.
    Watching {
        ahead: Payload,
        after: u64,
    },
    /// The key is at the head of the queue, but another call wrote it last.
    Claiming {
        written: u64,
    },
    Granted {
        revision: u64,
    },
    Expired,
}

impl Waiter {
    /// Starts a call. `owns_lease` means that the lease was granted only for this call.
    #[must_use]
    pub fn new(name: &[u8], lease: i64, value: &[u8], owns_lease: bool) -> Waiter {
        // As in etcd, the key is `NAME/LEASE`, with the lease ID in signed hexadecimal.
        let sign = if lease < 0 { "-" } else { "" };
        let suffix = format!("/{sign}{:x}", lease.unsigned_abs());
        Waiter {
            name: name.into(),
            key: [name, suffix.as_bytes()].concat().into(),
            lease,
            value: value.into(),
            owns_lease,
            state: State::ReadingOwnKey,
            entry: None,
        }
    }

    /// Its key in the queue.
    #[must_use]
    pub fn key(&self) -> &Payload {
        &self.key
    }

    /// Whether another call has written its key since it did.
    #[must_use]
    pub fn is_overwritten(&self) -> bool {
        self.entry.is_some_and(|entry| entry.is_overwritten)
    }

    /// What to do next.
    #[must_use]
    pub fn step(&self) -> WaiterStep {
        match &self.state {
            State::ReadingOwnKey => WaiterStep::Read(Range::of(single_key(&self.key))),
            State::ReadingAhead { created, .. } => {
                // Keys that were created before this call's key are ahead of it in the queue.
                WaiterStep::Read(self.last_two_up_to(created - 1))
            }
            State::Enqueuing { written, ahead, .. } => {
                let mut compares = vec![written_at(&self.key, *written)];
                // An earlier call with this lease has written the same key. If another key was
                // ahead of it, require that that key still exists. This proves that the earlier
                // call has not been granted the lock, so this call may delete the key if it is
                // cancelled.
                let still_exists = |ahead: &KeyValue| created_at(&ahead.key, ahead.create_revision);
                compares.extend(ahead.as_ref().map(still_exists));
                WaiterStep::Write(only_if(compares, self.put(Some(self.value.clone()))))
            }
            State::ReadingQueue => WaiterStep::Read(self.last_two_up_to(self.entry().created)),
            State::Watching { ahead, after } => WaiterStep::Watch {
                own: single_key(&self.key),
                ahead: single_key(ahead),
                after: *after,
            },
            // Write the key again to become its last writer. Keep its value, because another call
            // of the same client (an election's campaign or proclaim) may have set a newer one.
            State::Claiming { written } => {
                let compares = vec![written_at(&self.key, *written)];
                WaiterStep::Write(only_if(compares, self.put(None)))
            }
            State::Granted { revision } => WaiterStep::Granted {
                revision: *revision,
                created: self.entry().created,
            },
            State::Expired => WaiterStep::Expired,
        }
    }

    /// Reports the keys that [`WaiterStep::Read`] found at `revision`.
    ///
    /// # Panics
    ///
    /// If the current step is not a read.
    pub fn on_read(&mut self, revision: u64, found: &[KeyValue]) {
        self.state = match (&self.state, found.first()) {
            // The key does not exist yet, which comparisons express as revision 0.
            (State::ReadingOwnKey, None) => State::Enqueuing {
                created: 0,
                written: 0,
                ahead: None,
            },
            (State::ReadingOwnKey, Some(own)) => State::ReadingAhead {
                created: own.create_revision,
                written: own.mod_revision,
            },
            (&State::ReadingAhead { created, written }, ahead) => State::Enqueuing {
                created,
                written,
                ahead: ahead.cloned(),
            },
            (State::ReadingQueue, _) => self.on_queue_read(revision, found),
            _ => panic!("unexpected read result"),
        };
    }

    /// Reports the revision of [`WaiterStep::Write`], or `None` if its comparisons failed or its outcome
    /// is unknown. The waiter then retries, because failing could leave a key that the client does
    /// not know about.
    pub fn on_write(&mut self, revision: Option<u64>) {
        self.state = match (&self.state, revision) {
            (State::Enqueuing { .. }, None) => State::ReadingOwnKey,
            (State::Enqueuing { created, ahead, .. }, Some(written)) => {
                let is_new = *created == 0;
                self.entry = Some(QueueEntry {
                    created: if is_new { written } else { *created },
                    written,
                    // An earlier call with this lease may hold the lock through the same key.
                    may_be_held: !is_new && ahead.is_none(),
                    is_overwritten: false,
                });
                State::ReadingQueue
            }
            (State::Claiming { .. }, None) => State::ReadingQueue,
            (State::Claiming { .. }, Some(revision)) => State::Granted { revision },
            _ => panic!("unexpected write result"),
        };
    }

    /// Reports the first change that [`WaiterStep::Watch`] saw, or `None` if the changes were compacted.
    pub fn on_wake(&mut self, change: Option<&Change>) {
        std::assert_matches!(self.state, State::Watching { .. });
        // A put of this call's key came from another call with the same lease.
        if let (Some(Change::Put(item)), Some(entry)) = (change, &mut self.entry) {
            entry.is_overwritten |= item.key == self.key;
        }
        self.state = State::ReadingQueue;
    }

    /// The writes that remove this call from the queue if it ends now. Returns `None` if it is not
    /// known to have written its key, or if the client may hold the lock through that key.
    #[must_use]
    pub fn cleanup(&self) -> Option<Cleanup> {
        let entry = self.entry?;
        if entry.may_be_held || matches!(self.state, State::Granted { .. }) {
            return None;
        }
        let is_untouched = written_at(&self.key, entry.written);
        let leases = vec![self.lease];
        Some(Cleanup {
            removal: only_if(vec![is_untouched], delete(&self.key)),
            revocation: self.owns_lease.then_some(Command::RevokeLeases { leases }),
        })
    }

    /// Decides whether this call has the lock, has to wait, or has lost its key. `found` holds the
    /// last two keys of the queue up to this call's position, newest first.
    fn on_queue_read(&mut self, revision: u64, found: &[KeyValue]) -> State {
        let entry = self.entry();
        let Some(own) = found.first().filter(|last| last.key == self.key) else {
            self.entry = None;
            // This call's key is gone. If another call with the same lease wrote the key last, that
            // call's cleanup may have deleted it, so enqueue again. But if no key is ahead in the
            // queue, the other call may instead have acquired and released the lock. The client
            // would not expect to hold the lock again, so this call ends.
            return if entry.is_overwritten && !found.is_empty() {
                State::ReadingOwnKey
            } else {
                State::Expired
            };
        };
        let is_last_writer = own.mod_revision == entry.written;
        if is_last_writer {
            // The values are equal. Keep the store's copy, so that the memory is shared.
            self.value = own.value.clone();
        }
        // The second key, if there is one, is directly ahead in the queue.
        match found.get(1) {
            Some(ahead) => {
                let is_overwritten = entry.is_overwritten || !is_last_writer;
                self.entry = Some(QueueEntry {
                    is_overwritten,
                    ..entry
                });
                State::Watching {
                    ahead: ahead.key.clone(),
                    after: revision,
                }
            }
            None if is_last_writer => State::Granted { revision },
            // The key is at the head of the queue, but another call wrote it last, and that call's
            // cleanup could still delete it. Write it again before taking the lock.
            None => State::Claiming {
                written: own.mod_revision,
            },
        }
    }

    fn entry(&self) -> QueueEntry {
        self.entry.expect("the waiter has written its key")
    }

    /// Reads the last two queue keys created at or before a revision, newest first.
    fn last_two_up_to(&self, created: u64) -> Range {
        Range {
            created: 0..=created,
            descending: true,
            limit: 2,
            ..queue_head(&self.name)
        }
    }

    /// A put of this call's key. `None` keeps the value.
    fn put(&self, value: Option<Payload>) -> Operation {
        Operation::Put(Put {
            key: self.key.clone(),
            value,
            lease: Some(self.lease),
            previous: false,
        })
    }
}
