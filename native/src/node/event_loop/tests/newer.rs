//! An entry that a newer version wrote: it is whole, and must not be skipped.

use super::rig::{leading, propose};
use super::*;

#[test]
fn an_entry_of_a_newer_version_ends_the_node_and_is_not_skipped() {
    for said in [&[9, 0, 6][..], &[3, 0, 99, 1]] {
        let (mut event_loop, rig) = leading(false);
        let command = raftwerk_kv::Request::sealed(said.to_vec());
        let answer = propose(&mut event_loop, command.into());
        let rig = rig(event_loop.on_a_thread());
        assert!(answer.blocking_recv().is_err(), "it is not answered");
        let end = rig.end().expect_err("it ends");
        assert!(matches!(end, NodeError::Newer(_)), "{end}");
    }
}

/// The store has the entries before it already, and the core does not know that yet: a snapshot would
/// hold more than its index says.
#[test]
fn a_node_that_ends_at_such_an_entry_takes_no_snapshot() {
    let (mut event_loop, rig) = leading(false);
    let known = raftwerk_kv::Request::from(raftwerk_kv::Command::put("x", "1")).encode();
    let newer = raftwerk_kv::Request::sealed(vec![9, 0, 6]);
    for (ticket, command) in (1_000..).zip([known, newer]) {
        let taken = event_loop
            .parts
            .raft
            .propose(clock::now(), Ticket(ticket), command.into());
        taken.expect("it leads");
    }
    event_loop.turn(Batch::default());
    while event_loop.ended.is_none() {
        let batch = event_loop.next_batch();
        // The disk reports: what it has is committed and executed in this turn.
        if !batch.urgent.is_empty() {
            event_loop.want_snapshot();
        }
        event_loop.turn(batch);
    }
    drop(event_loop);
    let rig = rig(std::thread::spawn(|| Ok(())));
    assert_eq!(rig.folder.in_force().expect("readable"), []);
    rig.end().expect("it did not run");
}
