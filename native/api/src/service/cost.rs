//! Estimates a transaction's work and response size from the local store.
//!
//! A write cannot be rejected once it is in the log, even if it stalls every member or its response is
//! too large to deliver.

use crate::limits::{
    EXECUTED_WAIT, FORWARDED_REPLY_BYTES, LIST_BYTES, LIST_MAX, WRITE_COMPARED_KEYS,
    WRITE_READ_KEYS,
};
use raftwerk_kv::{KeyValue, Keys, Limits, Operation, Range, Store, Transaction};
use raftwerk_net::background;
use raftwerk_net::budget::response;
use raftwerk_net::limits::OUTBOUND_BYTES;
use raftwerk_net::problem::ApiError;
use raftwerk_net::rejections::Limit;
use tokio::time::timeout;

/// Why a transaction was rejected without effect.
#[derive(Debug, PartialEq, Eq)]
pub struct TooExpensive(pub String);

/// The memory for one key in a response, excluding the bytes shared with the store.
pub const KEY_BYTES: usize = 256;

/// The most keys whose sizes are added up for an estimate. The memory budget charges one response
/// at most a quarter of [`OUTBOUND_BYTES`], which this many keys reach even without their values.
const MAX_MEASURED_KEYS: usize = OUTBOUND_BYTES / 4 / KEY_BYTES;

/// The reads of one transaction may together cover this many keys, or twice the keys in the store
/// if that is more.
const MAX_KEYS_READ: usize = 1 << 20;

/// The maximum encoded size of a key's revisions, version and lease ID.
const KEY_METADATA_BYTES: usize = 64;

/// An upper bound on the size of one key and value in a response.
const MAX_ITEM_BYTES: usize = Limits::MAX.value_bytes + (64 << 10);

/// Rejects a transaction that visits too many keys. Deletions do not count, because a transaction
/// can delete each key only once.
pub fn check_work(transaction: &Transaction, store: &Store) -> Result<(), TooExpensive> {
    let read = larger_branch(transaction, &|operation| match operation {
        Operation::Range(range) => keys_visited(range, store),
        _ => 0,
    });
    let in_interval = |keys: &Keys| store.keys_read(&Range::of(keys.clone()));
    let compared = sum_over_comparisons(transaction, &in_interval);
    // Report the first limit that is exceeded.
    let (action, keys, limit) = if read > WRITE_READ_KEYS {
        ("read", read, WRITE_READ_KEYS)
    } else if compared > WRITE_COMPARED_KEYS {
        ("compare", compared, WRITE_COMPARED_KEYS)
    } else {
        return Ok(());
    };
    Err(TooExpensive(format!(
        "a write transaction may {action} at most {limit} keys, but this one would {action} {keys}. \
         Nothing was done; select fewer keys, or {action} them in a read-only request"
    )))
}

/// The most keys that a read-only transaction visits.
pub fn keys_visited_by(transaction: &Transaction, store: &Store) -> usize {
    let read = larger_branch(transaction, &|operation| match operation {
        Operation::Range(range) => keys_visited(range, store).max(1),
        _ => 0,
    });
    let in_interval = |keys: &Keys| store.keys_read(&Range::of(keys.clone())).max(1);
    read + sum_over_comparisons(transaction, &in_interval)
}

/// Runs a read that visits this many keys. Beyond a page, it runs on a background thread, for which
/// it may wait long on a busy host.
pub async fn run_read<T: Send + 'static>(
    keys: usize,
    read: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ApiError> {
    if keys <= LIST_MAX {
        return Ok(read());
    }
    background::run(read).await
}

/// Whether a comparison may visit more than one key.
pub fn compares_intervals(transaction: &Transaction) -> bool {
    let one_per_interval = |keys: &Keys| usize::from(!matches!(keys, Keys::One(_)));
    sum_over_comparisons(transaction, &one_per_interval) > 0
}

/// The maximum response size. `is_remote` means that the response comes from another node.
pub fn max_response_bytes(is_remote: bool) -> usize {
    if is_remote {
        // The result may fill half of the largest reply that nodes exchange.
        FORWARDED_REPLY_BYTES / 2
    } else {
        // The largest message that gRPC clients accept.
        i32::MAX as usize
    }
}

/// Whether the response could reach `limit` bytes if every value had the maximum size, and so needs
/// [`check_response`]. This only counts keys, so it is cheap.
pub fn may_exceed(transaction: &Transaction, store: &Store, limit: usize) -> bool {
    let keys =
        |operation: &Operation| returned_by(operation).map_or(0, |range| store.keys_read(&range));
    larger_branch(transaction, &keys) >= limit / MAX_ITEM_BYTES
}

/// Rejects a transaction whose response would reach `limit` bytes. This reads all of its keys.
pub fn check_response(
    transaction: &Transaction,
    store: &Store,
    limit: usize,
) -> Result<(), TooExpensive> {
    let bytes = larger_branch(transaction, &|operation| {
        let found = returned_by(operation).and_then(|range| store.read(&range).ok());
        let items = found.iter().flat_map(|found| &found.items);
        items
            .map(|item| KEY_METADATA_BYTES + item.key.len() + item.value.len())
            .sum()
    });
    if bytes < limit {
        return Ok(());
    }
    Err(TooExpensive(format!(
        "the response would be {bytes} bytes, but the limit for a write is {limit}. Nothing was \
         done; select fewer keys or omit their values"
    )))
}

/// The read whose result the operation's response includes, if any. Returns `None` for a nested
/// transaction.
fn returned_by(operation: &Operation) -> Option<Range> {
    match operation {
        Operation::Range(range) => Some(range.clone()),
        Operation::Put(put) if put.previous => Some(Range::of(Keys::One(put.key.clone()))),
        Operation::Delete { keys, previous } if *previous => Some(Range::of(keys.clone())),
        _ => None,
    }
}

/// The key ranges that a transaction may return, in either branch.
pub fn reads(transaction: &Transaction) -> Vec<Range> {
    let mut ranges = Vec::new();
    for operation in transaction.success.iter().chain(&transaction.failure) {
        match operation {
            Operation::Transaction(inner) => ranges.extend(reads(inner)),
            single => ranges.extend(returned_by(single)),
        }
    }
    ranges
}

/// Estimates the memory for the results of `reads`, and rejects reads that cover too many keys. If
/// `is_remote`, the results come from another node, so their keys and values count too.
pub fn response_memory(
    reads: &[Range],
    store: &Store,
    is_remote: bool,
) -> Result<usize, TooExpensive> {
    let key_count: usize = reads.iter().map(|range| store.keys_read(range)).sum();
    // The yardstick is the most expensive scan of the whole store: one at the oldest revision, 1,
    // which may also have to step through past versions. It is only measured, never executed.
    let full_scan = Range {
        revision: 1,
        ..Range::of(Keys::all())
    };
    if key_count > MAX_KEYS_READ && key_count > 2 * store.keys_read(&full_scan) {
        let message = "this transaction would scan the store more than twice. Nothing was done; \
                   set limits on its reads";
        return Err(TooExpensive(message.into()));
    }
    let mut bytes = KEY_BYTES * key_count;
    if is_remote {
        let mut lengths = reads.iter().flat_map(|range| store.lengths_read(range));
        bytes += lengths.by_ref().take(MAX_MEASURED_KEYS).sum::<usize>();
        // Counting more keys would block the Raft event loop, which runs on this thread. If any are
        // left, assume that the response needs the whole outbound budget.
        if lengths.next().is_some() {
            bytes += OUTBOUND_BYTES;
        }
    }
    Ok(bytes)
}

/// The number of keys that a read scans. It stops at its limit only if it reads current keys in key
/// order without a filter. At a past revision, deleted keys count too.
pub fn keys_visited(range: &Range, store: &Store) -> usize {
    let unfiltered = Range::of(range.keys.clone());
    let is_filtered = range.modified != unfiltered.modified || range.created != unfiltered.created;
    let reads_current_keys = range.revision == 0;
    if reads_current_keys && !is_filtered {
        return store.keys_read(range);
    }
    // The limit does not end the scan early, so count the whole interval.
    let revision = range.revision;
    store.keys_read(&Range {
        revision,
        ..unfiltered
    })
}

/// Sums `size` over each branch's operations, and returns the larger sum.
fn larger_branch(transaction: &Transaction, size: &impl Fn(&Operation) -> usize) -> usize {
    let size_of = |operation: &Operation| match operation {
        Operation::Transaction(inner) => larger_branch(inner, size),
        single => size(single),
    };
    let sum = |branch: &[Operation]| branch.iter().map(size_of).sum::<usize>();
    sum(&transaction.success).max(sum(&transaction.failure))
}

/// Sums `size` over the keys of every comparison, including those of nested transactions in both
/// branches.
fn sum_over_comparisons(transaction: &Transaction, size: &impl Fn(&Keys) -> usize) -> usize {
    let operations = transaction.success.iter().chain(&transaction.failure);
    let nested = operations.map(|operation| match operation {
        Operation::Transaction(inner) => sum_over_comparisons(inner, size),
        _ => 0,
    });
    let direct = transaction
        .compares
        .iter()
        .map(|compare| size(&compare.keys));
    direct.chain(nested).sum()
}

/// An upper bound for the JSON of these keys and values.
pub fn json_bound(found: &[KeyValue]) -> usize {
    // Escaping expands a byte to at most six. The constant covers field names and numbers.
    let bytes = found
        .iter()
        .map(|kv| 256 + 6 * (kv.key.len() + kv.value.len()));
    bytes.sum::<usize>().min(LIST_BYTES)
}

/// Reserves `bytes` of response memory for the keys that a transaction has read. Returns how many
/// bytes of them the response may hold: one list page, or 0 if the memory did not become available
/// in time. The transaction has already executed, so its outcome must be reported either way.
pub async fn page_bytes(bytes: usize) -> usize {
    timeout(EXECUTED_WAIT, response::wait(bytes))
        .await
        .inspect_err(|_| Limit::ResponseMemory.record())
        .map_or(0, |()| LIST_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_kv::{Command, Compare, Order, Relation, Request, Target};

    /// A store with 1,024 keys of 100 bytes each, counting key and value.
    fn store() -> Store {
        let mut store = Store::new();
        for index in 1..=1_024 {
            let put = Command::put(format!("{index:04}"), "v".repeat(96));
            store.apply(index, 0, &Request::from(put).encode());
        }
        store
    }

    fn in_both_branches(operation: Operation, times: usize) -> Transaction {
        Transaction {
            compares: Vec::new(),
            success: vec![operation.clone(); times],
            failure: vec![operation; times],
        }
    }

    #[tokio::test]
    async fn only_reads_of_many_keys_leave_their_thread() {
        let mut store = store();
        let delete = Operation::Delete {
            keys: Keys::all(),
            previous: false,
        };
        let delete = Command::Transaction(in_both_branches(delete, 1));
        // The first request of this format starts the history.
        for command in [Command::Compact { revision: 0 }, delete] {
            store.apply(store.applied() + 1, 0, &Request::from(command).encode());
        }
        let this_thread = std::thread::current().id();
        let past = store.revision() - 1;
        for (prefix, revision, is_inline) in [("", 0, true), ("001", past, true), ("", past, false)]
        {
            let range = Range {
                revision,
                limit: 1,
                ..Range::of(Keys::prefix(prefix.as_bytes()))
            };
            let keys = keys_visited_by(&in_both_branches(Operation::Range(range), 1), &store);
            let thread = run_read(keys, || std::thread::current().id())
                .await
                .unwrap();
            assert_eq!(thread == this_thread, is_inline, "{prefix:?} at {revision}");
        }
    }

    /// A read that is sorted, filtered or at a past revision scans all keys despite its `limit`.
    #[test]
    fn limit_bounds_work_only_for_plain_reads() {
        let store = store();
        let first = Range {
            limit: 1,
            ..Range::of(Keys::all())
        };
        let passes = |range: &Range, times| {
            let inner = in_both_branches(Operation::Range(range.clone()), times);
            check_work(&in_both_branches(Operation::Transaction(inner), 1), &store).is_ok()
        };
        // The store has 1,024 keys, so 128 full scans are exactly `WRITE_READ_KEYS`. A plain read
        // stops after one key, so it may be repeated more often than that.
        assert!(passes(&first, 129));
        for range in [
            Range::of(Keys::all()),
            Range {
                order: Order::Value,
                ..first.clone()
            },
            Range {
                created: 5_000..=u64::MAX,
                ..first.clone()
            },
            Range {
                revision: store.revision(),
                ..first.clone()
            },
        ] {
            assert!(passes(&range, 128) && !passes(&range, 129), "{range:?}");
        }
    }

    #[test]
    fn comparisons_count_at_any_depth() {
        let store = store();
        let compare = Compare {
            keys: Keys::all(),
            relation: Relation::Greater,
            target: Target::Version(0),
        };
        let inner = Transaction {
            compares: vec![compare; 128],
            ..Transaction::default()
        };
        let nested = |times| in_both_branches(Operation::Transaction(inner.clone()), times);
        assert!(compares_intervals(&nested(1)) && !compares_intervals(&nested(0)));
        // 4 transactions in each of 2 branches, with 128 comparisons of 1,024 keys each, are
        // exactly `WRITE_COMPARED_KEYS`.
        assert!(check_work(&nested(4), &store).is_ok());
        assert!(check_work(&nested(5), &store).is_err());
    }

    #[test]
    fn response_size_is_checked_against_actual_data() {
        let store = store();
        let all_keys_bytes = 1_024 * (100 + KEY_METADATA_BYTES);
        let delete = |previous| {
            in_both_branches(
                Operation::Delete {
                    keys: Keys::all(),
                    previous,
                },
                1,
            )
        };
        let with_previous_values = delete(true);
        let without_values = delete(false);
        let forwarded_limit = max_response_bytes(/* is_remote */ true);
        assert!(may_exceed(&with_previous_values, &store, forwarded_limit));
        assert!(!may_exceed(&without_values, &store, forwarded_limit));
        // A response must stay below the limit, so one of exactly that size is rejected.
        assert!(check_response(&with_previous_values, &store, all_keys_bytes).is_err());
        assert!(check_response(&with_previous_values, &store, all_keys_bytes + 1).is_ok());
        // A sorted read scans every key, but only the one that it returns counts.
        let last = Range {
            limit: 1,
            order: Order::ModRevision,
            ..Range::of(Keys::all())
        };
        let last = in_both_branches(Operation::Range(last), 1);
        let limit_for_one_key = 200;
        assert!(check_response(&last, &store, limit_for_one_key).is_ok());
    }

    #[test]
    fn memory_estimate_follows_returned_keys() {
        // 1,000 keys of 100 bytes each, counting key and value.
        let mut store = Store::new();
        for index in 1..=1_000 {
            let put = Command::put(format!("{index:04}"), "v".repeat(96));
            store.apply(index, 0, &Request::from(put).encode());
        }
        let all = Range::of(Keys::all());
        let page = Range {
            limit: 10,
            ..all.clone()
        };
        let sorted = Range {
            order: Order::Version,
            ..page.clone()
        };
        // A sorted read holds all keys in memory, despite its limit.
        for (read, keys) in [(&all, 1_000), (&page, 10), (&sorted, 1_000)] {
            let bytes = |is_remote| response_memory(std::slice::from_ref(read), &store, is_remote);
            // A local response shares the store's data. A remote one copies 100 bytes per key.
            assert_eq!(bytes(false), Ok(keys * KEY_BYTES));
            assert_eq!(bytes(true), Ok(keys * (KEY_BYTES + 100)));
        }
        // 1,000 reads of 1,000 keys stay below `MAX_KEYS_READ`, but 1,100 reads do not.
        assert!(response_memory(&vec![all.clone(); 1_000], &store, /* is_remote */ true).is_ok());
        assert!(response_memory(&vec![all; 1_100], &store, /* is_remote */ false).is_err());
    }
}
