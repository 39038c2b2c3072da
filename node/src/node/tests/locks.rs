//! Calls that wait for the lock `m`. Each call's number is also its lease ID.

use super::*;
use crate::locks::{Waiter, revision_of};

impl Rig {
    fn execute(&mut self, at: usize, command: Command) -> Answer {
        self.begin_write(at, MAIN, command);
        let answer = self.answer().unwrap();
        let applied = self.nodes.iter().map(|it| it[MAIN].applied()).max();
        self.until(|rig| Some(rig.nodes[at][MAIN].applied()) >= applied);
        answer
    }

    /// Begins a call, and returns its first step that is neither a read nor a write.
    fn lock(&mut self, at: usize, number: u64) -> LockStep {
        let (lease, seconds) = (number.cast_signed(), 600);
        self.execute(at, Command::GrantLease { lease, seconds });
        let waiter = Waiter::new(b"m", lease, b"", true);
        self.nodes[at].wait_for_lock(number, (MAIN, at as u64 + 1), waiter, Asker::Client);
        self.serve_lock(at, number)
    }

    fn serve_lock(&mut self, at: usize, number: u64) -> LockStep {
        loop {
            self.until(|rig| !rig.lock_steps.is_empty());
            let (asked, step) = self.lock_steps.remove(0);
            assert_eq!(asked, number, "no other call wakes");
            match step {
                LockStep::Read(range) => {
                    let store = self.nodes[at][MAIN].store().clone();
                    let found = store.read(&range).unwrap().items;
                    self.nodes[at].lock_read(number, store.revision(), &found);
                }
                LockStep::Write(command) => {
                    let revision = revision_of(&self.execute(at, command));
                    self.nodes[at].lock_wrote(number, revision);
                }
                step => return step,
            }
        }
    }
}

#[test]
fn a_release_wakes_only_the_next_call() {
    let mut rig = Rig::new();
    assert!(matches!(rig.lock(0, 1), LockStep::Granted { .. }));
    for number in [2, 3] {
        assert!(matches!(rig.lock(1, number), LockStep::Sleeps { .. }));
    }
    rig.execute(1, Command::put("other", "1"));
    assert!(rig.lock_steps.is_empty());
    for number in [2, 3] {
        rig.execute(0, Command::delete(format!("m/{}", number - 1)));
        assert!(matches!(
            rig.serve_lock(1, number),
            LockStep::Granted { .. }
        ));
        rig.nodes[1].leave_lock(number);
        assert!(rig.nodes[1].lock_caller(number).is_none());
    }
    rig.step();
    assert_eq!(rig.nodes[1].deadline(), Time::NEVER);
}

#[test]
fn the_key_and_the_lease_of_a_call_are_removed_however_long_its_node_is_cut_off() {
    let mut rig = Rig::new();
    let at = (rig.leader() + 1) % 3;
    rig.lock(at, 1);
    rig.lock(at, 2);
    let back = rig.now + Span::millis(15_000);
    rig.silent = Some(at);
    rig.nodes[at].leave_lock(2);
    rig.until(|rig| rig.now >= back);
    assert!(rig.nodes[at].lock_caller(2).is_some());
    rig.silent = None;
    rig.until(|rig| rig.nodes[at][MAIN].store().leases().count() == 1);
    let store = rig.nodes[at][MAIN].store();
    assert!(store.get(b"m/1").is_some() && store.get(b"m/2").is_none());
    rig.execute(at, Command::put("other", "1"));
    assert!(rig.nodes[at].lock_caller(2).is_none());
}

#[test]
fn the_cleanup_follows_a_key_that_was_handed_over() {
    let mut rig = Rig::new();
    rig.lock(0, 1);
    rig.lock(0, 2);
    let (name, from, to) = ("r".into(), "m".into(), "n".into());
    rig.change(0, RangeChange::Add { name, from, to });
    assert!(matches!(rig.lock_steps[..], [(2, LockStep::Read(_))]));
    rig.until(|rig| rig.nodes[0][1].store().keys() == 2);
    rig.nodes[0].leave_lock(2);
    rig.until(|rig| rig.nodes[0][1].store().get(b"m/2").is_none());
    assert!(rig.nodes[0][1].store().get(b"m/1").is_some());
}
