//! Commands that the node must not execute: one in which a bit has flipped, and one of a newer version.

use super::rig::{start, start_with, view};
use super::*;
use raftwerk_core::Payload;
use raftwerk_kv::Command;

/// A command in which one bit has flipped since it was made.
fn damaged_command() -> Payload {
    let mut command = raftwerk_kv::Request::from(Command::put("x", "2")).encode();
    command[5] ^= 1;
    assert!(!raftwerk_kv::Request::is_intact(&command));
    command.into()
}

#[test]
fn a_damaged_write_is_not_taken() {
    let rig = start();
    rig.put("1");
    assert_eq!(rig.propose(damaged_command())(), WriteOutcome::Damaged);
    // It is in no log, and the node goes on.
    assert!(matches!(rig.put("3"), WriteOutcome::Applied { .. }));
    let now = view(&rig);
    assert_eq!((now.commit, now.store.revision), (4, 3));
    rig.inbox.urgent(Urgent::Stop);
    rig.end().expect("a clean end");
}

#[test]
fn a_damaged_entry_in_the_log_ends_the_node() {
    let end = start_with(Some(damaged_command()))
        .end()
        .expect_err("it ends");
    assert!(
        end.to_string().contains("damaged in this host's memory"),
        "{end}"
    );
}

#[test]
fn an_entry_of_a_newer_version_ends_the_node() {
    let command = raftwerk_kv::Request::sealed(vec![9, 0, 6]).into();
    let end = start_with(Some(command)).end().expect_err("it ends");
    assert!(matches!(end, NodeError::Newer(_)), "{end}");
    assert!(end.to_string().contains("request format 9"), "{end}");
}
