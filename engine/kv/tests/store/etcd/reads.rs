//! Range reads: intervals, limits, order, filters and past revisions.

use raftwerk_kv::{Command, KeyValue, Keys, Order, Range, RangeResult, StoreError};

use super::{empty_store, single_key, store_with_a_b_c_d};
use crate::{ExpectedItem, Log, bytes, item};

impl Log {
    /// Reads a range, and describes the result as `[a b] more=true count=4`.
    fn read_summary(&self, range: Range) -> String {
        let RangeResult { items, more, count } = self.read(range);
        let text = |item: &KeyValue| String::from_utf8_lossy(&item.key).into_owned();
        let keys: Vec<String> = items.iter().map(text).collect();
        format!("[{}] more={more} count={count}", keys.join(" "))
    }
}

/// An empty store has no keys, and its revision is 1.
#[test]
fn an_empty_store_is_at_revision_1() {
    let log = empty_store();
    assert_eq!(log.read(Range::of(Keys::all())), RangeResult::default());
    assert_eq!(log.store.revision(), 1);
}

/// A read covers a single key, all keys from a start key on, or a half-open interval.
#[test]
fn read_covers_its_interval() {
    let log = store_with_a_b_c_d();
    let interval = |keys| log.read_summary(Range::of(keys));
    assert_eq!(interval(single_key("b")), "[b] more=false count=1");
    assert_eq!(
        interval(Keys::From(bytes("b"))),
        "[b c d] more=false count=3"
    );
    assert_eq!(interval(Keys::all()), "[a b c d] more=false count=4");
    let between = |first, end| interval(Keys::Between(bytes(first), bytes(end)));
    assert_eq!(between("b", "d"), "[b c] more=false count=2");
    assert_eq!(between("c", "c"), "[] more=false count=0");
    assert_eq!(between("d", "a"), "[] more=false count=0");
}

/// `limit`, `count_only` and `keys_only` shorten the result, but the count covers all keys.
#[test]
fn count_covers_keys_that_the_result_omits() {
    let log = store_with_a_b_c_d();
    let with_limit = |limit| {
        log.read_summary(Range {
            limit,
            ..Range::of(Keys::all())
        })
    };
    assert_eq!(with_limit(2), "[a b] more=true count=4");
    assert_eq!(with_limit(4), "[a b c d] more=false count=4");
    let mut range = Range {
        limit: 1,
        ..Range::of(Keys::all())
    };
    range.count_only = true;
    assert_eq!(log.read_summary(range), "[] more=false count=4");
    let mut range = Range::of(single_key("b"));
    range.keys_only = true;
    assert_eq!(log.read(range).items, [item("b", "").created_at(3)]);
}

/// A read sorts by any field before it applies the limit. Ties stay in ascending key order.
#[test]
fn read_sorts_before_it_limits() {
    let mut log = store_with_a_b_c_d();
    log.put("b", "0");
    log.put("a", "2");
    log.put("a", "2");
    // Now a=2 has version 3, b=0 has version 2, and c=1 and d=1 have version 1.
    let sorted = |order, descending, limit| {
        let range = Range {
            order,
            descending,
            limit,
            ..Range::of(Keys::all())
        };
        log.read_summary(range)
    };
    let ascending = |order, limit| sorted(order, false, limit);
    let descending = |order, limit| sorted(order, true, limit);
    let no_limit = 0;
    assert_eq!(descending(Order::Key, 1), "[d] more=true count=4");
    assert_eq!(ascending(Order::Version, 3), "[c d b] more=true count=4");
    assert_eq!(
        descending(Order::ModRevision, no_limit),
        "[a b d c] more=false count=4"
    );
    assert_eq!(
        descending(Order::CreateRevision, 2),
        "[d c] more=true count=4"
    );
    assert_eq!(
        ascending(Order::Value, no_limit),
        "[b c d a] more=false count=4"
    );
    assert_eq!(descending(Order::Value, 2), "[a c] more=true count=4");
}

/// Revision filters apply before the limit, while the count ignores them.
#[test]
fn filters_affect_limit_but_not_count() {
    let log = store_with_a_b_c_d();
    let mut range = Range::of(Keys::all());
    // The keys were written at revisions 2 to 5.
    range.modified = 0..=3;
    assert_eq!(log.read_summary(range.clone()), "[a b] more=false count=4");
    range.modified = 0..=u64::MAX;
    range.created = 3..=u64::MAX;
    range.limit = 1;
    assert_eq!(log.read_summary(range), "[b] more=true count=4");
}

/// A read at a past revision sees the keys as they were, unless that revision is compacted.
#[test]
fn historical_reads() {
    let mut log = store_with_a_b_c_d();
    log.put("b", "2");
    log.delete("b");
    // `b` was created at revision 3, updated at 6 and deleted at 7.
    let at = |log: &Log, revision| {
        let range = Range {
            revision,
            ..Range::of(single_key("b"))
        };
        log.store.read(&range).map(|found| found.items)
    };
    assert_eq!(at(&log, 2), Ok(vec![]));
    assert_eq!(at(&log, 3), Ok(vec![item("b", "1").created_at(3)]));
    assert_eq!(
        at(&log, 6),
        Ok(vec![
            item("b", "2").created_at(3).modified_at(6).with_version(2)
        ])
    );
    assert_eq!(at(&log, 7), Ok(vec![]));
    assert_eq!(at(&log, 8), Err(StoreError::Future { revision: 7 }));
    log.submit(Command::Compact { revision: 6 });
    assert_eq!(at(&log, 5), Err(StoreError::Compacted { revision: 6 }));
    assert_eq!(
        at(&log, 6),
        Ok(vec![
            item("b", "2").created_at(3).modified_at(6).with_version(2)
        ])
    );
    let then = Range {
        revision: 6,
        ..Range::of(Keys::all())
    };
    assert_eq!(log.read_summary(then), "[a b c d] more=false count=4");
}

/// Keys sort as unsigned bytes, whether or not they are text.
#[test]
fn keys_are_in_the_order_of_their_bytes() {
    let mut log = empty_store();
    let keys: [&[u8]; 4] = [b"\x80", b"a", b"\xff\xff", b"\0"];
    for key in keys {
        log.submit(Command::put(key, ""));
    }
    let items = log.read(Range::of(Keys::all())).items;
    let keys: Vec<&[u8]> = items.iter().map(|item| &*item.key).collect();
    assert_eq!(keys, [&b"\0"[..], b"a", b"\x80", b"\xff\xff"]);
}
