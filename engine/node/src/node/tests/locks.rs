//! Calls that wait for the lock `m`. Each call's number is also its lease ID.

use super::*;
use crate::locks::{Waiter, revision_of};
use raftwerk_wire::ids::{GroupId, ReplicaId};
use std::assert_matches;

impl Cluster {
    fn execute(&mut self, node_index: usize, command: Command) -> CommandResult {
        self.start_write(node_index, MAIN, command);
        let result = self.next_result().unwrap();
        let applied = self.nodes.iter().map(|node| node[MAIN].applied()).max();
        self.run_until(|cluster| Some(cluster.nodes[node_index][MAIN].applied()) >= applied);
        result
    }

    /// Starts lock call `number` for the lock `m`, with a new lease of the same number, so its key
    /// is `m/NUMBER`. Returns the step at which the call waits or ends.
    fn lock(&mut self, node_index: usize, number: u64) -> LockStep {
        let lease = number.cast_signed();
        let seconds = 600;
        self.execute(node_index, Command::GrantLease { lease, seconds });
        let owns_lease = true;
        let waiter = Waiter::new(b"m", lease, b"", owns_lease);
        let replica_id = node_index as u64 + 1;
        self.nodes[node_index].wait_for_lock(
            number,
            (MAIN, ReplicaId(replica_id)),
            waiter,
            TestCaller::Client,
        );
        self.serve_lock(node_index, number)
    }

    /// Performs a lock call's reads and writes like a driver, until the call waits or ends.
    fn serve_lock(&mut self, node_index: usize, number: u64) -> LockStep {
        loop {
            self.run_until(|cluster| !cluster.lock_steps.is_empty());
            let (woken, step) = self.lock_steps.remove(0);
            assert_eq!(woken, number, "no other call wakes");
            match step {
                LockStep::Read(range) => {
                    let store = self.nodes[node_index][MAIN].store().clone();
                    let found = store.read(&range).unwrap().items;
                    self.nodes[node_index].on_lock_read(number, store.revision(), &found);
                }
                LockStep::Write(command) => {
                    let revision = revision_of(&self.execute(node_index, command));
                    self.nodes[node_index].on_lock_write(number, revision);
                }
                step => return step,
            }
        }
    }
}

#[test]
fn a_release_wakes_only_the_next_call() {
    let mut cluster = Cluster::new();
    // Call 1 holds the lock through node 0, and calls 2 and 3 wait at node 1.
    assert_matches!(cluster.lock(0, 1), LockStep::Granted { .. });
    for number in [2, 3] {
        assert_matches!(cluster.lock(1, number), LockStep::Waiting { .. });
    }
    cluster.execute(1, Command::put("other", "1"));
    assert!(cluster.lock_steps.is_empty());
    for number in [2, 3] {
        // The previous call releases the lock, which deletes its key.
        cluster.execute(0, Command::delete(format!("m/{}", number - 1)));
        assert_matches!(cluster.serve_lock(1, number), LockStep::Granted { .. });
        cluster.nodes[1].leave_lock(number);
        assert!(cluster.nodes[1].lock_caller(number).is_none());
    }
    cluster.step();
    assert_eq!(cluster.nodes[1].deadline(), Time::NEVER);
}

#[test]
fn cleanup_survives_long_partition() {
    let mut cluster = Cluster::new();
    let node_index = (cluster.leader() + 1) % 3;
    cluster.lock(node_index, 1);
    cluster.lock(node_index, 2);
    // Call 2 gives up while its node is partitioned, so deleting its key has to be retried.
    let heal_at = cluster.now + Span::millis(15_000);
    cluster.isolated_node = Some(node_index);
    cluster.nodes[node_index].leave_lock(2);
    cluster.run_until(|cluster| cluster.now >= heal_at);
    assert!(cluster.nodes[node_index].lock_caller(2).is_some());
    cluster.isolated_node = None;
    // The cleanup deletes the key of call 2, and then revokes its lease.
    cluster.run_until(|cluster| cluster.nodes[node_index][MAIN].store().leases().count() == 1);
    let store = cluster.nodes[node_index][MAIN].store();
    assert!(store.get(b"m/1").is_some() && store.get(b"m/2").is_none());
    cluster.execute(node_index, Command::put("other", "1"));
    assert!(cluster.nodes[node_index].lock_caller(2).is_none());
}

/// Call 2 waits while the lock's keys migrate from `main` to range 1. When it gives up, its key
/// must be deleted there. `nodes[0][1]` is the first node's replica of that range.
#[test]
fn cleanup_follows_migrated_key() {
    let mut cluster = Cluster::new();
    cluster.lock(0, 1);
    cluster.lock(0, 2);
    let name = "r".into();
    let from = "m".into();
    let to = "n".into();
    cluster.change_ranges(0, RangeChange::Add { name, from, to });
    // The migration has woken call 2, which wants to read its queue again. It gives up instead.
    assert_matches!(cluster.lock_steps[..], [(2, LockStep::Read(_))]);
    cluster.run_until(|cluster| cluster.nodes[0][GroupId(1)].store().keys() == 2);
    cluster.nodes[0].leave_lock(2);
    cluster.run_until(|cluster| cluster.nodes[0][GroupId(1)].store().get(b"m/2").is_none());
    assert!(cluster.nodes[0][GroupId(1)].store().get(b"m/1").is_some());
}
