//! Waits for a lock, or for the lead in an election.
//!
//! All calls with the same name and lease share one key, at any nodes: a client may ask again before
//! its first call has noticed that it was given up. The key belongs to the call that wrote it last.
//!
//! - Each call writes the key. If it exists, it keeps its place.
//! - A call that ends without its turn removes the key only if its own write is still the last one
//!   ([`Cleanup`]). And it does not if it found the key first in the queue: an earlier call may have
//!   been granted the lock then.
//! - A call returns its turn only if the last write is its own, and otherwise writes once more. So
//!   no other call can remove the key afterwards.

use super::{created_at, delete, first_of, one, only_if, written_at};
use raftwerk_kv::{Change, Command, KeyValue, Keys, Operation, Payload, Put, Range};

/// One call that waits for its turn. Its node repeats [`step`](Self::step), does what that says,
/// and reports the result. If the call ends in any other way, it executes [`cleanup`](Self::cleanup).
#[derive(Clone, Debug)]
pub struct Waiter {
    name: Payload,
    key: Payload,
    lease: i64,
    value: Payload,
    /// The lease was granted only for this call.
    owns_lease: bool,
    state: State,
    /// `None` while this call has not written the key, as far as it knows.
    entry: Option<Entry>,
}

/// What a waiter needs next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Read this linearizably, then call [`Waiter::read`].
    Read(Range),
    /// Execute this, then call [`Waiter::wrote`].
    Write(Command),
    /// Wait for a change of either key, then call [`Waiter::woke`].
    Watch {
        /// The key of this call. If both have changed, report this one.
        own: Keys,
        /// The key just ahead of it. No other matters, so a release wakes only one waiter.
        ahead: Keys,
        /// Changes after this revision count.
        after: u64,
    },
    /// The client has its turn. The call ends.
    Granted {
        /// The revision at which its key was the first.
        revision: u64,
        /// The revision at which its key was created.
        created: u64,
    },
    /// The key is gone: its lease has ended, or its client has removed it. The call ends.
    Expired,
}

/// Removes the key of a call that has ended without its turn, since that key would block all others
/// for as long as its client renews the lease.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cleanup {
    /// A conditional write.
    pub removal: Command,
    /// Follows if its conditions held: revokes a lease that was granted only for this call.
    pub revocation: Option<Command>,
}

/// The key in the queue, as this call has written it.
#[derive(Clone, Copy, Debug)]
struct Entry {
    created: u64,
    written: u64,
    /// It was first in the queue before this call wrote it.
    may_be_held: bool,
    /// Another call has written it since.
    is_shared: bool,
}

/// Revisions are those of the own key, and 0 if it does not exist.
#[derive(Clone, Debug)]
enum State {
    ReadingOwn,
    /// The key exists already. Is another one ahead of it?
    ReadingAhead {
        created: u64,
        written: u64,
    },
    Entering {
        created: u64,
        written: u64,
        ahead: Option<KeyValue>,
    },
    ReadingQueue,
    Watching {
        ahead: Payload,
        after: u64,
    },
    /// The key is first, but another call has written it last.
    Claiming {
        written: u64,
    },
    Granted {
        revision: u64,
    },
    Expired,
}

impl Waiter {
    /// A call that begins. `owns_lease`: the lease was granted only for it.
    #[must_use]
    pub fn new(name: &[u8], lease: i64, value: &[u8], owns_lease: bool) -> Waiter {
        let sign = if lease < 0 { "-" } else { "" };
        let suffix = format!("/{sign}{:x}", lease.unsigned_abs());
        Waiter {
            name: name.into(),
            key: [name, suffix.as_bytes()].concat().into(),
            lease,
            value: value.into(),
            owns_lease,
            state: State::ReadingOwn,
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
        self.entry.is_some_and(|entry| entry.is_shared)
    }

    /// What to do next.
    #[must_use]
    pub fn step(&self) -> Step {
        match &self.state {
            State::ReadingOwn => Step::Read(Range::of(one(&self.key))),
            State::ReadingAhead { created, .. } => Step::Read(self.last_two_up_to(created - 1)),
            State::Entering { written, ahead, .. } => {
                let mut compares = vec![written_at(&self.key, *written)];
                // While a key is ahead, no call can have been granted the lock.
                let is_ahead = |ahead: &KeyValue| created_at(&ahead.key, ahead.create_revision);
                compares.extend(ahead.as_ref().map(is_ahead));
                Step::Write(only_if(compares, self.put(Some(self.value.clone()))))
            }
            State::ReadingQueue => Step::Read(self.last_two_up_to(self.entry().created)),
            State::Watching { ahead, after } => Step::Watch {
                own: one(&self.key),
                ahead: one(ahead),
                after: *after,
            },
            // The value stays: it is that of a later campaign, or was proclaimed.
            State::Claiming { written } => {
                let compares = vec![written_at(&self.key, *written)];
                Step::Write(only_if(compares, self.put(None)))
            }
            State::Granted { revision } => Step::Granted {
                revision: *revision,
                created: self.entry().created,
            },
            State::Expired => Step::Expired,
        }
    }

    /// [`Step::Read`] has found these keys, in a store at this revision.
    ///
    /// # Panics
    /// If the step was another one, here and in the functions below.
    pub fn read(&mut self, revision: u64, found: &[KeyValue]) {
        self.state = match (&self.state, found.first()) {
            (State::ReadingOwn, None) => State::Entering {
                created: 0,
                written: 0,
                ahead: None,
            },
            (State::ReadingOwn, Some(own)) => State::ReadingAhead {
                created: own.create_revision,
                written: own.mod_revision,
            },
            (&State::ReadingAhead { created, written }, ahead) => State::Entering {
                created,
                written,
                ahead: ahead.cloned(),
            },
            (State::ReadingQueue, _) => self.place_in_queue(revision, found),
            _ => panic!("the waiter has not asked for a read"),
        };
    }

    /// [`Step::Write`] has ended, at this revision. `None`: its conditions did not hold, or the
    /// outcome is unknown. To fail then would leave a key of which the client knows nothing.
    pub fn wrote(&mut self, revision: Option<u64>) {
        self.state = match (&self.state, revision) {
            (State::Entering { .. }, None) => State::ReadingOwn,
            (State::Entering { created, ahead, .. }, Some(written)) => {
                let is_new = *created == 0;
                self.entry = Some(Entry {
                    created: if is_new { written } else { *created },
                    written,
                    may_be_held: !is_new && ahead.is_none(),
                    is_shared: false,
                });
                State::ReadingQueue
            }
            (State::Claiming { .. }, None) => State::ReadingQueue,
            (State::Claiming { .. }, Some(revision)) => State::Granted { revision },
            _ => panic!("the waiter has not asked for a write"),
        };
    }

    /// [`Step::Watch`] has seen this change first. `None`: the changes are compacted.
    pub fn woke(&mut self, change: Option<&Change>) {
        assert!(matches!(self.state, State::Watching { .. }));
        if let (Some(Change::Put(item)), Some(entry)) = (change, &mut self.entry) {
            entry.is_shared |= item.key == self.key;
        }
        self.state = State::ReadingQueue;
    }

    /// What has to be done if the call ends now.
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

    /// Decides by the last two keys that are not younger than the own one.
    fn place_in_queue(&mut self, revision: u64, found: &[KeyValue]) -> State {
        let entry = self.entry();
        let Some(own) = found.first().filter(|last| last.key == self.key) else {
            self.entry = None;
            // The cleanup of another call has taken the key along, so this one enters again. Not if
            // the queue ahead is empty: the client may have had its turn through the other call, and
            // would not know that it holds the lock again.
            return if entry.is_shared && !found.is_empty() {
                State::ReadingOwn
            } else {
                State::Expired
            };
        };
        let is_last_writer = own.mod_revision == entry.written;
        if is_last_writer {
            // The bytes are the same, and the store's copy takes no further memory.
            self.value = own.value.clone();
        }
        match found.get(1) {
            Some(ahead) => {
                let is_shared = entry.is_shared || !is_last_writer;
                self.entry = Some(Entry { is_shared, ..entry });
                State::Watching {
                    ahead: ahead.key.clone(),
                    after: revision,
                }
            }
            None if is_last_writer => State::Granted { revision },
            None => State::Claiming {
                written: own.mod_revision,
            },
        }
    }

    fn entry(&self) -> Entry {
        self.entry.expect("it has written its key")
    }

    /// Reads the last two keys of the queue that were created up to a revision, the later one first.
    fn last_two_up_to(&self, created: u64) -> Range {
        Range {
            created: 0..=created,
            descending: true,
            limit: 2,
            ..first_of(&self.name)
        }
    }

    /// Writes the key. `None`: it keeps its value.
    fn put(&self, value: Option<Payload>) -> Operation {
        Operation::Put(Put {
            key: self.key.clone(),
            value,
            lease: Some(self.lease),
            previous: false,
        })
    }
}
