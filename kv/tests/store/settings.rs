//! Request format 5: settings and long values.

use crate::{Log, bytes};
use raftwerk_kv::{Command, CommandResult, MAX_VALUE_BYTES, Request, Store};

#[test]
fn settings_change_by_comparison_and_leave_the_revision_alone() {
    let mut log = Log::default();
    assert_eq!(log.store.settings(), None);
    for (expect, text, succeeded) in [(1, "a", false), (0, "b", true), (0, "c", false)] {
        let value = bytes(text);
        let request = Request::from(Command::SetSettings { expect, value });
        assert_eq!(request.describe(), "change settings");
        let revision = 1;
        let current = None;
        assert_eq!(
            log.submit(request),
            CommandResult::Compared {
                succeeded,
                revision,
                current
            }
        );
        assert_eq!(Store::decode(&log.store.encode()).unwrap(), log.store);
    }
    assert_eq!(log.store.settings(), Some(&(1, bytes("b"))));
}

#[test]
fn only_a_long_value_needs_the_new_formats() {
    let mut log = Log::default();
    // Each case has a value length, and the request and snapshot formats that it needs. Both
    // formats are in the first byte of the encoding.
    for (length, request, snapshot) in [(MAX_VALUE_BYTES, 2, 1), (MAX_VALUE_BYTES + 1, 5, 3)] {
        log.put("key", &"v".repeat(length));
        assert_eq!(log.store.get(b"key").unwrap().value.len(), length);
        let state = log.store.encode();
        assert_eq!(
            (log.entries.last().unwrap()[0], state[0]),
            (request, snapshot)
        );
        assert_eq!(Store::decode(&state).unwrap(), log.store);
    }
    // Relabel the entry as format 4, with a new checksum.
    let mut older = log.entries.pop().unwrap();
    older.truncate(older.len() - 4);
    older[0] = 4;
    assert_eq!(
        log.append(Request::with_checksum(older)),
        CommandResult::Malformed
    );
}
