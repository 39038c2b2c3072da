//! Commands that the node must not execute: corrupt ones, and those in a newer format.

use super::harness::{start, start_with, view};
use super::*;
use raftwerk_core::Payload;
use raftwerk_kv::Command;
use std::assert_matches;

/// An encoded command with one bit flipped.
fn corrupt_command() -> Payload {
    let mut command = raftwerk_kv::Request::from(Command::put("x", "2")).encode();
    command[5] ^= 1;
    assert!(!raftwerk_kv::Request::is_intact(&command));
    command.into()
}

#[test]
fn corrupt_write_is_rejected() {
    let harness = start();
    harness.put("1");
    let wait_for_outcome = harness.propose(corrupt_command());
    assert_eq!(wait_for_outcome(), WriteOutcome::Corrupt);
    // The write never reached the log, and the node keeps working.
    assert_matches!(harness.put("3"), WriteOutcome::Applied { .. });
    let after = view(&harness);
    // The log holds the initial membership, the leader's no-op and two puts.
    assert_eq!(after.commit, 4);
    // The empty store has revision 1, and each put adds one.
    assert_eq!(after.store.revision, 3);
    harness.inbox.push_event(PriorityEvent::Stop);
    harness.end().expect("a clean shutdown");
}

#[test]
fn corrupt_log_entry_stops_the_node() {
    let error = start_with(Some(corrupt_command()))
        .end()
        .expect_err("the node must stop");
    assert!(
        error
            .to_string()
            .contains("corrupted in this host's memory"),
        "{error}"
    );
}

#[test]
fn entry_in_newer_format_stops_the_node() {
    // The first byte is the request format, and format 9 does not exist yet. The node cannot decode
    // the remaining bytes, so their values do not matter.
    let command = raftwerk_kv::Request::with_checksum(vec![9, 0, 6]).into();
    let error = start_with(Some(command))
        .end()
        .expect_err("the node must stop");
    assert_matches!(error, NodeError::Newer(_), "{error}");
    assert!(error.to_string().contains("request format 9"), "{error}");
}
