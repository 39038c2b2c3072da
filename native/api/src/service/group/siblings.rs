//! Rejects requests that select one side of a split for the keys of the other side.
//!
//! Earlier releases accepted such keys. Those that exist can still be read and deleted.

use super::{GroupHandle, RequestContext};
use crate::service::errors::rejected;
use crate::service::groups::wrong_range;
use raftwerk_channels::inbox::ReadQuery;
use raftwerk_core::ReadPath;
use raftwerk_kv::{Command, Keys, Operation, Range, RangeResult, StoreError, Transaction, keys_of};
use raftwerk_net::problem::ApiError;

impl GroupHandle {
    /// Checks every key that a write reads or changes.
    pub async fn check_sibling_write(&self, command: &Command) -> Result<(), ApiError> {
        if self.range.is_none() {
            return Ok(());
        }
        for keys in keys_of(command) {
            if !self.sibling_parts(&keys).is_empty() {
                Box::pin(self.reject_sibling(&keys, may_put(command, &keys))).await?;
            }
        }
        Ok(())
    }

    /// Rejects a read whose keys all lie outside this range, if some belong to a sibling: a range
    /// on the other side of an earlier split. A read that overlaps this range is allowed, and
    /// returns only this range's keys.
    pub async fn check_sibling_read(&self, keys: &Keys) -> Result<(), ApiError> {
        let is_outside = self
            .range
            .as_ref()
            .is_some_and(|range| range.keys.overlap(keys).is_none());
        if is_outside && !self.sibling_parts(keys).is_empty() {
            Box::pin(self.reject_sibling(keys, /* is_put */ false)).await?;
        }
        Ok(())
    }

    /// Rejects a request for keys that belong to a sibling, a range on the other side of an earlier
    /// split. For example, after a split at `m`, a client that names the lower half must not use
    /// the key `x`.
    ///
    /// Earlier releases accepted such keys, so this range's store may hold some. If it does, the
    /// request may still read or delete them, but may not put any.
    async fn reject_sibling(&self, keys: &Keys, is_put: bool) -> Result<(), ApiError> {
        // A merge may have just given these keys to this range.
        self.main().fetch_latest_settings().await?;
        let intervals = self.sibling_parts(keys);
        let Some(first_interval) = intervals.first() else {
            return Ok(());
        };
        for interval in &intervals {
            if !is_put && self.count_keys(interval.clone()).await? > 0 {
                return Ok(());
            }
        }
        let map = &self.node.settings().ranges;
        let owner = map.group_of(first_interval.first());
        Err(wrong_range(map.name_of(owner)))
    }

    /// Counts keys with a linearizable read.
    pub async fn count_keys(&self, keys: Keys) -> Result<u64, ApiError> {
        let count = ReadQuery::Range(Range {
            count_only: true,
            ..Range::of(keys)
        });
        let found = self
            .read(RequestContext::NODE, Some(ReadPath::Leader), &count)
            .await?;
        let found: Result<RangeResult, StoreError> = found.typed().result;
        Ok(found.map_err(rejected)?.count)
    }

    /// The parts of `keys` that belong to this range's siblings: the other ranges that were split
    /// from the same interval.
    fn sibling_parts(&self, keys: &Keys) -> Vec<Keys> {
        let inside = self
            .range
            .as_ref()
            .and_then(|range| range.keys.overlap(keys));
        // In the common case, all of the keys lie within this range.
        if inside.as_ref() == Some(keys) {
            return Vec::new();
        }
        let map = &self.node.settings().ranges;
        let sibling_intervals = map
            .group(self.number())
            .map(|range| map.sibling_keys(range));
        sibling_intervals
            .iter()
            .flatten()
            .filter_map(|interval| interval.overlap(keys))
            .collect()
    }
}

/// Whether a command that names these keys may set one of them.
fn may_put(command: &Command, keys: &Keys) -> bool {
    match command {
        Command::Delete { .. } | Command::CompareAndSet { value: None, .. } => false,
        Command::Transaction(transaction) => txn_puts(transaction, keys),
        _ => true,
    }
}

fn txn_puts(transaction: &Transaction, keys: &Keys) -> bool {
    let mut operations = transaction.success.iter().chain(&transaction.failure);
    operations.any(|operation| match operation {
        Operation::Put(put) => matches!(keys, Keys::One(key) if *key == put.key),
        Operation::Transaction(inner) => txn_puts(inner, keys),
        Operation::Range(_) | Operation::Delete { .. } => false,
    })
}
