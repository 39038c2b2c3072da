//! Every limit of the state machine. All replicas must agree on them, because they decide what an
//! entry does. Changing one is a change of the entry format.

/// Longest key from request format 6 on, in bytes: 16 KiB. A key has at least one byte.
pub const MAX_KEY_BYTES: usize = 16 << 10;

/// Longest key that every request format allows.
pub const MAX_SHORT_KEY_BYTES: usize = 1024;

/// Longest value that every request format allows, in bytes: 1 MiB. A value may be empty.
pub const MAX_VALUE_BYTES: usize = 1 << 20;

/// Longest value of request format 5, and the usual limit: 1.5 MiB, as in etcd. The settings have the same limit.
pub const MAX_LONG_VALUE_BYTES: usize = 3 << 19;

/// Most comparisons, and most operations in each branch, of a transaction within the usual [`Limits`].
/// One inside another has only as many as the outer one leaves over, and never more than this, which
/// also limits how deep they can lie.
pub const MAX_OPERATIONS: usize = 128;

/// Most comparisons and operations of a transaction, counted with all that lie inside.
pub const MAX_ALL_OPERATIONS: usize = 1024;

/// Most bytes of keys and values in a transaction: 2 MiB.
pub const MAX_TRANSACTION_BYTES: usize = 2 << 20;

/// How large a command may be. A host chooses its own, up to [`Limits::HIGHEST`]. They only decide what
/// it proposes, so the members of a cluster need not agree on them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Longest value, in bytes. A transaction may have as many in all, or [`MAX_TRANSACTION_BYTES`].
    pub value_bytes: usize,
    /// Most comparisons, and most operations in each branch, of a transaction.
    pub operations: usize,
}

impl Limits {
    /// The defaults of etcd. A command beyond them needs request format 6.
    pub const USUAL: Limits = Limits {
        value_bytes: MAX_LONG_VALUE_BYTES,
        operations: MAX_OPERATIONS,
    };

    /// What request format 6 allows. etcd advises against requests above 10 MiB, too.
    pub const HIGHEST: Limits = Limits {
        value_bytes: 10 << 20,
        operations: 16_384,
    };

    pub(crate) fn transaction_bytes(self) -> usize {
        self.value_bytes.max(MAX_TRANSACTION_BYTES)
    }

    /// Enough for the longest comparisons and branches, if no transaction lies inside.
    pub(crate) fn all_operations(self) -> usize {
        (3 * self.operations).max(MAX_ALL_OPERATIONS)
    }
}

/// Longest time to live of a lease, in seconds, as in etcd.
pub const MAX_LEASE_SECONDS: u64 = 9_000_000_000;

/// Highest revision at which a store goes on after an import. It leaves room to count in signed
/// numbers, as etcd does.
pub const MAX_FIRST_REVISION: u64 = 1 << 62;

/// Most sessions open at once. Opening one more closes the session whose last use lies furthest
/// back in the log; its client then gets [`crate::Answer::UnknownSession`]. Each session keeps one
/// answer, which may contain a whole key.
pub const MAX_SESSIONS: usize = 4096;

/// Most bytes of values in the answers that all sessions remember together: 8 MiB. Beyond that,
/// answers with values are forgotten, beginning with the sessions whose last use lies furthest back
/// in the log. A retry then gets [`crate::Answer::StaleSequence`]. Entries of request formats 1 and
/// 2 keep their original meaning: they cause nothing to be forgotten.
pub const MAX_REMEMBERED_BYTES: u64 = 8 << 20;

// The newest answer about a key of the usual size must fit, otherwise a request could not be answered again.
const _: () = assert!(MAX_LONG_VALUE_BYTES as u64 <= MAX_REMEMBERED_BYTES);

/// Most changes kept for readers of the past, until the first request of format 6. Beyond that the
/// store compacts itself, revision by revision. Only the newest revision may be larger.
pub const MAX_KEPT_CHANGES: usize = 1 << 16;

/// Most bytes of keys and values that were replaced or removed and are kept for readers of the past:
/// 64 MiB. Beyond that the store compacts itself in the same way.
pub const MAX_KEPT_BYTES: u64 = 64 << 20;

/// Most changes kept until the first request of format 4.
pub const MAX_HISTORY_CHANGES: usize = 1024;

/// Most bytes of keys and values in these changes.
pub const MAX_HISTORY_BYTES: u64 = 8 << 20;

// The newest change must always fit, otherwise a write could compact itself.
const _: () = assert!((MAX_SHORT_KEY_BYTES + MAX_VALUE_BYTES) as u64 <= MAX_HISTORY_BYTES);

/// The most shared leases that the [lease log](crate::LeaseLog) keeps a record of.
pub const MAX_LEASE_RECORDS: usize = 100_000;

/// A store remembers this many intervals that migrations have moved. Beyond that, it compacts all keys up to
/// the oldest of those migrations.
pub const MAX_MIGRATED_INTERVALS: usize = 1_024;
