//! The state machine's limits. They determine the effect of entries, so all replicas must agree on
//! them, and changing one requires a new request format.

/// The maximum key size from request format 6 on: 16 KiB. Keys cannot be empty.
pub const MAX_KEY_BYTES: usize = 16 << 10;

/// The maximum key size that every request format supports.
pub const MAX_SHORT_KEY_BYTES: usize = 1024;

/// The maximum value size that every request format supports: 1 MiB. Values may be empty.
pub const MAX_VALUE_BYTES: usize = 1 << 20;

/// The value limit in request format 5, and the default: 1.5 MiB, as in etcd. It also applies to
/// the settings.
pub const MAX_LARGE_VALUE_BYTES: usize = 3 << 19;

/// The default limit on a transaction's comparisons, and on the operations in each branch. A nested
/// transaction gets its parent's limit minus the length of the parent's longest list, and never
/// more than this. That also bounds the depth.
pub const MAX_OPERATIONS: usize = 128;

/// The limit on a transaction's comparisons and operations, including nested ones.
pub const MAX_ALL_OPERATIONS: usize = 1024;

/// The limit on a transaction's keys and values: 2 MiB.
pub const MAX_TRANSACTION_BYTES: usize = 2 << 20;

/// Command size limits, up to [`Limits::MAX`]. They affect only what a host proposes, so
/// members need not agree on them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The maximum value size. A transaction's total may be this or [`MAX_TRANSACTION_BYTES`],
    /// whichever is larger.
    pub value_bytes: usize,
    /// The maximum number of comparisons, and of operations per branch.
    pub operations: usize,
}

impl Limits {
    /// The defaults of etcd. A command beyond them needs request format 6.
    pub const DEFAULT: Limits = Limits {
        value_bytes: MAX_LARGE_VALUE_BYTES,
        operations: MAX_OPERATIONS,
    };

    /// The limits of request format 6. etcd also advises against requests above 10 MiB.
    pub const MAX: Limits = Limits {
        value_bytes: 10 << 20,
        operations: 16_384,
    };

    pub(crate) fn transaction_bytes(self) -> usize {
        self.value_bytes.max(MAX_TRANSACTION_BYTES)
    }

    /// The limit on all comparisons and operations, including nested ones. A transaction without
    /// nesting may fill each of its three lists: the comparisons and both branches.
    pub(crate) fn all_operations(self) -> usize {
        (3 * self.operations).max(MAX_ALL_OPERATIONS)
    }
}

/// The maximum lease TTL, as in etcd.
pub const MAX_LEASE_SECONDS: u64 = 9_000_000_000;

/// The highest revision to which an import may skip. It leaves headroom for etcd's signed
/// revisions.
pub const MAX_FIRST_REVISION: u64 = 1 << 62;

/// The maximum number of open sessions. Opening another evicts the least recently used one, whose
/// client then gets [`crate::CommandResult::UnknownSession`]. Each session caches one result, which may
/// contain a value.
pub const MAX_SESSIONS: usize = 4096;

/// The limit on values cached by all sessions together: 8 MiB. Beyond it, results with values are
/// evicted in LRU order, and a retry gets [`crate::CommandResult::StaleSequence`]. Entries of request
/// formats 1 and 2 never cause an eviction.
pub const MAX_SESSION_CACHE_BYTES: u64 = 8 << 20;

// The latest result must fit, or its request could not be retried.
const _: () = assert!(MAX_LARGE_VALUE_BYTES as u64 <= MAX_SESSION_CACHE_BYTES);

/// The limit on changes in the MVCC history. Beyond it the store compacts itself, but always keeps
/// the latest revision. From the first request of format 6 on, the host compacts instead.
pub const MAX_KEPT_CHANGES: usize = 1 << 16;

/// Like [`MAX_KEPT_CHANGES`], for the size of superseded keys and values: 64 MiB.
pub const MAX_KEPT_BYTES: u64 = 64 << 20;

/// The number of recent changes that a store without MVCC keeps. The first request of format 4
/// enables MVCC.
pub const MAX_HISTORY_CHANGES: usize = 1024;

/// Like [`MAX_HISTORY_CHANGES`], for the size of keys and values.
pub const MAX_HISTORY_BYTES: u64 = 8 << 20;

// The newest change must always fit, otherwise a write could compact itself.
const _: () = assert!((MAX_SHORT_KEY_BYTES + MAX_VALUE_BYTES) as u64 <= MAX_HISTORY_BYTES);

/// The maximum number of shared leases in the [lease log](crate::LeaseLog).
pub const MAX_LEASE_RECORDS: usize = 100_000;

/// A store remembers this many key intervals that migrations have moved. To make room for another,
/// it forgets the oldest, and compacts the history of all keys up to that migration.
pub const MAX_MIGRATED_INTERVALS: usize = 1_024;

/// The sizes at which a store's tables evict their oldest entry. A server always has the default.
/// The simulator also runs with smaller ones, so that a short run overflows the tables.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Capacities {
    /// From 1 to [`MAX_SESSIONS`].
    pub sessions: usize,
    /// From 1 to [`MAX_LEASE_RECORDS`].
    pub lease_records: usize,
    /// From 1 to [`MAX_MIGRATED_INTERVALS`].
    pub migrated_intervals: usize,
}

impl Default for Capacities {
    fn default() -> Capacities {
        Capacities {
            sessions: MAX_SESSIONS,
            lease_records: MAX_LEASE_RECORDS,
            migrated_intervals: MAX_MIGRATED_INTERVALS,
        }
    }
}
