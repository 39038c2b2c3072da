//! Request format 5: settings and long values.

use crate::{Log, bytes, relabel_as_format, snapshot_version};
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
    for (length, request_format, snapshot_format) in
        [(MAX_VALUE_BYTES, 2, 1), (MAX_VALUE_BYTES + 1, 5, 3)]
    {
        log.put("key", &"v".repeat(length));
        assert_eq!(log.store.get(b"key").unwrap().value.len(), length);
        let entry = log.entries.last().unwrap();
        assert_eq!(Request::version_of(entry), request_format);
        assert_eq!(snapshot_version(&log.store), snapshot_format);
        assert_eq!(Store::decode(&log.store.encode()).unwrap(), log.store);
    }
    // Format 4 must reject the entry with the long value.
    let entry = log.entries.pop().unwrap();
    assert_eq!(
        log.append(relabel_as_format(&entry, 4)),
        CommandResult::Malformed
    );
}
