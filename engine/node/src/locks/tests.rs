//! Overlapping lock calls on one store. Calls with the same lease come from the same client.

use super::*;
use raftwerk_kv::{Request, Store, Watch};

/// A store with leases 1 to 3, in which lease 1 holds the lock `q`.
struct Queue {
    store: Store,
}

impl Queue {
    fn held_by_lease_1() -> Queue {
        let mut queue = Queue {
            store: Store::new(),
        };
        for lease in 1..=3 {
            queue.execute(Command::GrantLease { lease, seconds: 60 });
        }
        assert!(is_granted(&queue.call(1)));
        queue
    }

    /// Applies a command. Returns the revision of a conditional write that has succeeded.
    fn execute(&mut self, command: Command) -> Option<u64> {
        let index = self.store.applied() + 1;
        let entry = Request::from(command).encode();
        revision_of(&self.store.apply(index, 0, &entry))
    }

    /// Starts a lock call with this lease, and runs it until it waits or holds the lock.
    fn call(&mut self, lease: i64) -> Waiter {
        let mut waiter = new_waiter(lease);
        self.run(&mut waiter);
        waiter
    }

    /// Drives a call until it has to wait, or ends.
    fn run(&mut self, waiter: &mut Waiter) {
        loop {
            match waiter.step() {
                WaiterStep::Read(range) => {
                    waiter.on_read(
                        self.store.revision(),
                        &self.store.read(&range).unwrap().items,
                    );
                }
                WaiterStep::Write(command) => waiter.on_write(self.execute(command)),
                WaiterStep::Watch { own, ahead, after } => {
                    // A size limit of 0 reads only the first change.
                    let first_update = |keys| Watch::new(keys, after).read(&self.store, 0).unwrap();
                    let Some(update) = first_update(own).or(first_update(ahead)) else {
                        return;
                    };
                    waiter.on_wake(Some(&update.events[0].change));
                }
                WaiterStep::Granted { .. } | WaiterStep::Expired => return,
            }
        }
    }

    fn cancel(&mut self, waiter: &Waiter) {
        if let Some(cleanup) = waiter.cleanup() {
            self.execute(cleanup.removal);
        }
    }

    /// The command that would unlock `lease` in the current state.
    fn unlock_command(&self, lease: i64) -> Command {
        let key = format!("q/{lease}");
        KeyUpdate::unlock(key.as_bytes()).command(self.store.get(key.as_bytes()).as_ref())
    }

    fn unlock(&mut self, lease: i64) {
        assert!(self.execute(self.unlock_command(lease)).is_some());
    }

    /// The leases in the queue, the holder first.
    fn leases(&self) -> Vec<i64> {
        let all = Range {
            limit: 10,
            ..queue_head(b"q")
        };
        let items = self.store.read(&all).unwrap().items;
        items.iter().map(|item| item.lease).collect()
    }
}

/// A call for the lock `q` that has not taken its first step.
fn new_waiter(lease: i64) -> Waiter {
    let owns_lease = false;
    Waiter::new(b"q", lease, b"", owns_lease)
}

fn is_granted(waiter: &Waiter) -> bool {
    matches!(waiter.step(), WaiterStep::Granted { .. })
}

/// Lease 1 holds the lock, and two calls with lease 2 share one key in the queue.
#[test]
fn key_is_removed_when_last_call_cancels() {
    let mut queue = Queue::held_by_lease_1();
    let [earlier, later] = [2, 2].map(|lease| queue.call(lease));
    queue.cancel(&earlier);
    assert_eq!(queue.leases(), [1, 2]);
    queue.cancel(&later);
    assert_eq!(queue.leases(), [1]);
}

/// Two calls with lease 2 share one key. Cancelling the later call deletes that key, so the earlier
/// call enqueues again, now behind lease 3.
#[test]
fn call_requeues_after_later_call_removes_key() {
    let mut queue = Queue::held_by_lease_1();
    let [mut earlier, later, _] = [2, 2, 3].map(|lease| queue.call(lease));
    queue.cancel(&later);
    queue.run(&mut earlier);
    assert_eq!(queue.leases(), [1, 3, 2]);
}

/// Either of lease 2's calls gets the lock. Cancelling both afterwards must not release it.
#[test]
fn late_cleanup_keeps_granted_lock() {
    for granted in [0, 1] {
        let mut queue = Queue::held_by_lease_1();
        let mut calls = [2, 2, 3].map(|lease| queue.call(lease));
        queue.unlock(1);
        queue.run(&mut calls[granted]);
        assert!(is_granted(&calls[granted]));
        queue.cancel(&calls[granted]);
        queue.cancel(&calls[1 - granted]);
        assert_eq!(queue.leases(), [2, 3]);
    }
}

/// The holder repeats its lock call. Cancelling that call must not delete the key.
#[test]
fn cancelled_retry_keeps_held_lock() {
    let mut queue = Queue::held_by_lease_1();
    let mut retry = new_waiter(1);
    while let WaiterStep::Read(range) = retry.step() {
        retry.on_read(
            queue.store.revision(),
            &queue.store.read(&range).unwrap().items,
        );
    }
    let WaiterStep::Write(command) = retry.step() else {
        panic!("each call writes the key");
    };
    retry.on_write(queue.execute(command));
    assert_eq!(queue.store.get(retry.key()).unwrap().version, 2);
    assert_eq!(retry.cleanup(), None);
}

#[test]
fn a_waiter_whose_key_is_gone_gets_no_lock() {
    let mut queue = Queue::held_by_lease_1();
    let mut calls = [2, 3].map(|lease| queue.call(lease));
    queue.unlock(3);
    queue.run(&mut calls[1]);
    queue.execute(Command::RevokeLeases { leases: vec![1, 2] });
    queue.run(&mut calls[0]);
    assert_eq!(
        calls.map(|call| call.step()),
        [WaiterStep::Expired, WaiterStep::Expired]
    );
    assert!(queue.leases().is_empty());
}

/// Lease 1 holds the lock, and its unlock is delayed until the client has acquired the lock again.
/// With `has_unlocked`, a retry of the unlock has succeeded in between. Either way, the new lock
/// call has written the key, so the comparisons of the delayed unlock fail.
#[test]
fn late_unlock_does_not_release_reacquired_lock() {
    for has_unlocked in [false, true] {
        let mut queue = Queue::held_by_lease_1();
        let late = queue.unlock_command(1);
        if has_unlocked {
            queue.unlock(1);
        }
        assert!(is_granted(&queue.call(1)));
        assert_eq!(queue.execute(late), None);
        assert_eq!(queue.leases(), [1]);
    }
}
