//! Revisions and versions follow etcd v3; compare-and-set; pages.

use raftwerk_kv::{CommandResult, Expect, MAX_KEY_BYTES, Payload, Store};

use crate::{ExpectedItem, Log, NO_LIMIT, bytes, item};

#[test]
fn an_empty_store_is_at_one_and_the_first_write_makes_two() {
    let mut log = Log::default();
    assert_eq!(log.store.revision(), 1);
    assert_eq!(
        log.put("x", "1"),
        CommandResult::Put {
            revision: 2,
            previous: None
        }
    );
    assert_eq!(log.store.get(b"x"), Some(item("x", "1").created_at(2)));
    assert_eq!(log.store.get(b"y"), None);
}

#[test]
fn put_of_equal_value_advances_revision() {
    let mut log = Log::default();
    log.put("x", "1");
    let previous = Some(item("x", "1").created_at(2));
    assert_eq!(
        log.put("x", "1"),
        CommandResult::Put {
            revision: 3,
            previous
        }
    );
    assert_eq!(
        log.store.get(b"x"),
        Some(item("x", "1").created_at(2).modified_at(3).with_version(2))
    );
}

#[test]
fn a_delete_of_nothing_does_not_advance() {
    let mut log = Log::default();
    log.put("x", "1");
    assert_eq!(
        log.delete("y"),
        CommandResult::Deleted {
            revision: 2,
            previous: None
        }
    );
    assert_eq!(log.store.revision(), 2);
    assert_eq!(log.store.applied(), 2);
}

#[test]
fn the_version_starts_again_after_a_delete() {
    let mut log = Log::default();
    log.put("x", "1");
    log.put("x", "2");
    let previous = Some(item("x", "2").created_at(2).modified_at(3).with_version(2));
    assert_eq!(
        log.delete("x"),
        CommandResult::Deleted {
            revision: 4,
            previous
        }
    );
    assert_eq!(log.store.keys(), 0);
    assert_eq!(
        log.put("x", "3"),
        CommandResult::Put {
            revision: 5,
            previous: None
        }
    );
    assert_eq!(log.store.get(b"x"), Some(item("x", "3").created_at(5)));
}

#[test]
fn compare_and_set_by_absence() {
    let mut log = Log::default();
    let created = Some(item("x", "1").created_at(2));
    let succeeded = CommandResult::Compared {
        succeeded: true,
        revision: 2,
        current: created.clone(),
    };
    assert_eq!(log.cas("x", Expect::Absent, Some("1")), succeeded);
    let failed = CommandResult::Compared {
        succeeded: false,
        revision: 2,
        current: created,
    };
    assert_eq!(log.cas("x", Expect::Absent, Some("2")), failed);
    assert_eq!(log.cas("x", Expect::Revision(0), Some("2")), failed);
}

#[test]
fn compare_and_set_by_value() {
    let mut log = Log::default();
    let nothing = CommandResult::Compared {
        succeeded: false,
        revision: 1,
        current: None,
    };
    assert_eq!(log.cas("x", Expect::Value(bytes("")), Some("1")), nothing);
    log.put("x", "1");
    let found = Some(item("x", "1").created_at(2));
    let failed = CommandResult::Compared {
        succeeded: false,
        revision: 2,
        current: found,
    };
    assert_eq!(log.cas("x", Expect::Value(bytes("2")), None), failed);
    let changed = Some(item("x", "2").created_at(2).modified_at(3).with_version(2));
    let succeeded = CommandResult::Compared {
        succeeded: true,
        revision: 3,
        current: changed,
    };
    assert_eq!(
        log.cas("x", Expect::Value(bytes("1")), Some("2")),
        succeeded
    );
}

#[test]
fn compare_and_set_by_revision_and_removing() {
    let mut log = Log::default();
    let created = Some(item("x", "1").created_at(2));
    let succeeded = CommandResult::Compared {
        succeeded: true,
        revision: 2,
        current: created.clone(),
    };
    assert_eq!(log.cas("x", Expect::Revision(0), Some("1")), succeeded);
    let failed = CommandResult::Compared {
        succeeded: false,
        revision: 2,
        current: created,
    };
    assert_eq!(log.cas("x", Expect::Revision(3), None), failed);
    let deleted = CommandResult::Compared {
        succeeded: true,
        revision: 3,
        current: None,
    };
    assert_eq!(log.cas("x", Expect::Revision(2), None), deleted);
    assert_eq!(log.store.keys(), 0);
}

#[test]
fn conditional_delete_of_absent_key_is_a_no_op() {
    let mut log = Log::default();
    let succeeded = CommandResult::Compared {
        succeeded: true,
        revision: 1,
        current: None,
    };
    assert_eq!(log.cas("x", Expect::Absent, None), succeeded);
    assert_eq!(log.store.changes_after(0, NO_LIMIT).unwrap().items, []);
}

#[test]
fn an_entry_that_breaks_a_limit_or_the_format_is_a_no_op() {
    let mut log = Log::default();
    log.put("x", "1");
    let before = log.store.clone();
    assert_eq!(log.put("", "1"), CommandResult::Malformed);
    assert_eq!(
        log.put(&"k".repeat(MAX_KEY_BYTES + 1), "1"),
        CommandResult::Malformed
    );
    assert_eq!(log.append(vec![]), CommandResult::Malformed);
    let [format_2, no_session, open_session] = [2, 0, 4];
    let without_checksum = vec![format_2, no_session, open_session];
    assert_eq!(log.append(without_checksum), CommandResult::Malformed);
    assert_eq!(log.store.revision(), before.revision());
    assert!(log.store.range(b"", None, NO_LIMIT).items == before.range(b"", None, NO_LIMIT).items);
    // Malformed entries still advance the applied index and the digest.
    assert_eq!(log.store.applied(), 5);
    assert_ne!(log.store.digest(), before.digest());
}

#[test]
fn range_paginates() {
    let mut log = Log::default();
    for key in ["a", "b", "b/1", "b/2", "b/3", "b0", "c"] {
        log.put(key, key);
    }
    let page = |prefix: &str, after: Option<&str>, limit| {
        let page = log
            .store
            .range(prefix.as_bytes(), after.map(str::as_bytes), limit);
        assert_eq!(page.revision, 8);
        let text = |key: &Payload| String::from_utf8_lossy(key).into_owned();
        let keys: Vec<String> = page.items.iter().map(|item| text(&item.key)).collect();
        format!("[{}] more={}", keys.join(" "), page.more)
    };
    // Each page has a prefix, the key after which it starts, and a limit.
    assert_eq!(page("", None, 100), "[a b b/1 b/2 b/3 b0 c] more=false");
    assert_eq!(page("b/", None, 2), "[b/1 b/2] more=true");
    assert_eq!(page("b/", Some("b/2"), 2), "[b/3] more=false");
    assert_eq!(page("b/", None, 3), "[b/1 b/2 b/3] more=false");
    assert_eq!(page("b/", Some("a"), 1), "[b/1] more=true");
    assert_eq!(page("b/", Some("b/"), 1), "[b/1] more=true");
    assert_eq!(page("b/", Some("c"), 1), "[] more=false");
    assert_eq!(page("b", None, 0), "[] more=true");
    assert_eq!(page("d", None, 1), "[] more=false");
}

#[test]
fn time_is_the_highest_timestamp() {
    let mut store = Store::new();
    for (index, timestamp) in [(1, 50), (4, 20)] {
        store.apply(index, timestamp, b"");
    }
    assert_eq!((store.applied(), store.time()), (4, 50));
}

#[test]
#[should_panic(expected = "entry 3 cannot follow entry 3")]
fn an_index_applied_twice_is_a_bug() {
    let mut store = Store::new();
    store.apply(3, 0, b"");
    store.apply(3, 0, b"");
}

#[test]
#[should_panic(expected = "entry 0 cannot follow entry 0")]
fn index_zero_is_a_bug() {
    Store::new().apply(0, 0, b"");
}
