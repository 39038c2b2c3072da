//! Calls of one client that overlap, step by step on one store.

use super::*;
use raftwerk_kv::{Request, Store, Watch};

/// A store in which the leases 1 to 3 exist, and the first one holds the lock.
struct Queue(Store);

impl Queue {
    fn new() -> Queue {
        let mut queue = Queue(Store::new());
        for lease in 1..=3 {
            queue.execute(Command::GrantLease { lease, seconds: 60 });
        }
        assert!(is_granted(&queue.call(1)));
        queue
    }

    fn execute(&mut self, command: Command) -> Option<u64> {
        let (index, entry) = (self.0.applied() + 1, Request::from(command).encode());
        revision_of(&self.0.apply(index, 0, &entry))
    }

    fn call(&mut self, lease: i64) -> Waiter {
        let mut waiter = Waiter::new(b"q", lease, b"", false);
        self.run(&mut waiter);
        waiter
    }

    /// Drives a call until it has to wait, or ends.
    fn run(&mut self, waiter: &mut Waiter) {
        loop {
            match waiter.step() {
                Step::Read(range) => {
                    waiter.read(self.0.revision(), &self.0.read(&range).unwrap().items);
                }
                Step::Write(command) => waiter.wrote(self.execute(command)),
                Step::Watch { own, ahead, after } => {
                    let next = |keys| Watch::new(keys, after).read(&self.0, 0).unwrap();
                    let Some(update) = next(own).or(next(ahead)) else {
                        return;
                    };
                    waiter.woke(Some(&update.events[0].change));
                }
                Step::Granted { .. } | Step::Expired => return,
            }
        }
    }

    fn give_up(&mut self, waiter: &Waiter) {
        if let Some(cleanup) = waiter.cleanup() {
            self.execute(cleanup.removal);
        }
    }

    /// The write of a call that unlocks now.
    fn unlocking(&self, lease: i64) -> Command {
        let key = format!("q/{lease}");
        KeyUpdate::unlock(key.as_bytes()).command(self.0.get(key.as_bytes()).as_ref())
    }

    fn unlock(&mut self, lease: i64) {
        assert!(self.execute(self.unlocking(lease)).is_some());
    }

    /// The leases in the queue, the holder first.
    fn leases(&self) -> Vec<i64> {
        let all = Range {
            limit: 10,
            ..first_of(b"q")
        };
        let items = self.0.read(&all).unwrap().items;
        items.iter().map(|item| item.lease).collect()
    }
}

fn is_granted(waiter: &Waiter) -> bool {
    matches!(waiter.step(), Step::Granted { .. })
}

#[test]
fn the_key_leaves_with_the_last_call_that_gives_up() {
    let mut queue = Queue::new();
    let [earlier, later] = [2, 2].map(|lease| queue.call(lease));
    queue.give_up(&earlier);
    assert_eq!(queue.leases(), [1, 2]);
    queue.give_up(&later);
    assert_eq!(queue.leases(), [1]);
}

#[test]
fn a_call_enters_again_when_a_later_one_has_taken_the_key_along() {
    let mut queue = Queue::new();
    let [mut earlier, later, _] = [2, 2, 3].map(|lease| queue.call(lease));
    queue.give_up(&later);
    queue.run(&mut earlier);
    assert_eq!(queue.leases(), [1, 3, 2]);
}

#[test]
fn a_late_cleanup_leaves_the_lock_that_another_call_was_granted() {
    for granted in [0, 1] {
        let mut queue = Queue::new();
        let mut calls = [2, 2, 3].map(|lease| queue.call(lease));
        queue.unlock(1);
        queue.run(&mut calls[granted]);
        assert!(is_granted(&calls[granted]));
        queue.give_up(&calls[granted]);
        queue.give_up(&calls[1 - granted]);
        assert_eq!(queue.leases(), [2, 3]);
    }
}

#[test]
fn a_holder_that_asks_again_and_gives_up_keeps_the_lock() {
    let mut queue = Queue::new();
    let mut again = Waiter::new(b"q", 1, b"", false);
    while let Step::Read(range) = again.step() {
        again.read(queue.0.revision(), &queue.0.read(&range).unwrap().items);
    }
    let Step::Write(command) = again.step() else {
        panic!("each call writes the key");
    };
    again.wrote(queue.execute(command));
    assert_eq!(queue.0.get(again.key()).unwrap().version, 2);
    assert_eq!(again.cleanup(), None);
}

#[test]
fn a_waiter_whose_key_is_gone_gets_no_lock() {
    let mut queue = Queue::new();
    let mut calls = [2, 3].map(|lease| queue.call(lease));
    queue.unlock(3);
    queue.run(&mut calls[1]);
    queue.execute(Command::RevokeLeases { leases: vec![1, 2] });
    queue.run(&mut calls[0]);
    assert_eq!(
        calls.map(|call| call.step()),
        [Step::Expired, Step::Expired]
    );
    assert!(queue.leases().is_empty());
}

#[test]
fn a_late_unlock_misses_the_next_turn() {
    for has_unlocked in [false, true] {
        let mut queue = Queue::new();
        let late = queue.unlocking(1);
        if has_unlocked {
            queue.unlock(1);
        }
        assert!(is_granted(&queue.call(1)));
        assert_eq!(queue.execute(late), None);
        assert_eq!(queue.leases(), [1]);
    }
}
