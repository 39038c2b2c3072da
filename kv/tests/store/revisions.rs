//! Revisions and versions follow etcd v3; compare-and-set; pages.

use raftwerk_kv::{CommandResult, Expect, MAX_KEY_BYTES, Payload, Store};

use crate::{Log, bytes, item};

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
    assert_eq!(log.store.get(b"x"), Some(item("x", "1", [2, 2, 1])));
    assert_eq!(log.store.get(b"y"), None);
}

#[test]
fn put_of_equal_value_advances_revision() {
    let mut log = Log::default();
    log.put("x", "1");
    let previous = Some(item("x", "1", [2, 2, 1]));
    assert_eq!(
        log.put("x", "1"),
        CommandResult::Put {
            revision: 3,
            previous
        }
    );
    assert_eq!(log.store.get(b"x"), Some(item("x", "1", [2, 3, 2])));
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
    let previous = Some(item("x", "2", [2, 3, 2]));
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
    assert_eq!(log.store.get(b"x"), Some(item("x", "3", [5, 5, 1])));
}

#[test]
fn compare_and_set_by_absence() {
    let mut log = Log::default();
    let created = Some(item("x", "1", [2, 2, 1]));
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
    let found = Some(item("x", "1", [2, 2, 1]));
    let failed = CommandResult::Compared {
        succeeded: false,
        revision: 2,
        current: found,
    };
    assert_eq!(log.cas("x", Expect::Value(bytes("2")), None), failed);
    let changed = Some(item("x", "2", [2, 3, 2]));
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
    let created = Some(item("x", "1", [2, 2, 1]));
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
    assert_eq!(log.store.changes_after(0, 9).unwrap().items, []);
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
    assert_eq!(log.append(vec![2, 0, 4]), CommandResult::Malformed);
    assert_eq!(log.store.revision(), before.revision());
    assert!(log.store.range(b"", None, 9).items == before.range(b"", None, 9).items);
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
    let keys = |prefix: &str, after: Option<&str>, limit| {
        let page = log
            .store
            .range(prefix.as_bytes(), after.map(str::as_bytes), limit);
        assert_eq!(page.revision, 8);
        let text = |key: &Payload| String::from_utf8_lossy(key).into_owned();
        let keys: Vec<String> = page.items.iter().map(|item| text(&item.key)).collect();
        (keys.join(" "), page.more)
    };
    let found = |keys: &str, more| (keys.to_owned(), more);
    assert_eq!(keys("", None, 100), found("a b b/1 b/2 b/3 b0 c", false));
    assert_eq!(keys("b/", None, 2), found("b/1 b/2", true));
    assert_eq!(keys("b/", Some("b/2"), 2), found("b/3", false));
    assert_eq!(keys("b/", None, 3), found("b/1 b/2 b/3", false));
    assert_eq!(keys("b/", Some("a"), 1), found("b/1", true));
    assert_eq!(keys("b/", Some("b/"), 1), found("b/1", true));
    assert_eq!(keys("b/", Some("c"), 1), found("", false));
    assert_eq!(keys("b", None, 0), found("", true));
    assert_eq!(keys("d", None, 1), found("", false));
}

#[test]
fn time_is_the_highest_timestamp() {
    let mut store = Store::new();
    store.apply(1, 50, b"");
    store.apply(4, 20, b"");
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
