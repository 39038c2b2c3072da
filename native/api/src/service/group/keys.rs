//! Checks that a request's keys still belong to its group, since the range map may change after
//! routing.

use super::{GroupHandle, RequestContext};
use crate::service::errors::rejected;
use crate::service::groups::{old_map, wrong_range};
use raftwerk_kv::{Keys, Store, StoreError};
use raftwerk_net::problem::ApiError;

/// How `main` treats a read or watch of keys that belong to a range.
#[derive(Clone, Copy)]
pub enum RangeCheck {
    /// No check beyond [`GroupHandle::check_routing`].
    None,
    /// The request fails with `old_map`, which makes the service route it to the keys' range.
    Reroute,
    /// The request fails with `wrong_range`, because an empty result would suggest that the keys do
    /// not exist.
    Always,
    /// Like `Always`, but only after the cluster's first key migration. This is for a client that
    /// selected `main` explicitly.
    AfterMigration,
}

impl RequestContext<'_> {
    /// The error for keys that are migrating (`Sealed`) or have migrated (`Moved`). If the keys
    /// have migrated and the client did not name this group, `old_map` makes the service route the
    /// request to their new group.
    pub(super) fn missing_keys_error(self, error: StoreError) -> ApiError {
        match error {
            StoreError::Moved if !self.has_explicit_range => old_map(),
            _ => rejected(error),
        }
    }

    /// Fails if a read of `keys` is incomplete, which `missing` reports: some of the keys are
    /// migrating or have migrated. As an exception, a client that names a group may list an
    /// interval, and gets the keys that the group still has.
    pub(super) fn check_read_is_complete(
        self,
        missing: Option<StoreError>,
        keys: &Keys,
    ) -> Result<(), ApiError> {
        match missing {
            Some(StoreError::Moved) if self.has_explicit_range && !matches!(keys, Keys::One(_)) => {
                Ok(())
            }
            Some(error) => Err(self.missing_keys_error(error)),
            None => Ok(()),
        }
    }
}

impl GroupHandle {
    /// Rejects a read or watch in `main` if a range owns some of `keys`. `range_check` selects the
    /// error: `wrong_range` goes to the client, and `old_map` has the request routed again.
    pub fn check_range(&self, range_check: RangeCheck, keys: &Keys) -> Result<(), ApiError> {
        let check = || self.check_main_owns(|| vec![keys.clone()]);
        match range_check {
            RangeCheck::None => Ok(()),
            RangeCheck::Reroute => check().map_err(|_| old_map()),
            RangeCheck::AfterMigration if self.node.settings().ranges.migration_count == 0 => {
                Ok(())
            }
            RangeCheck::Always | RangeCheck::AfterMigration => check(),
        }
    }

    /// If this group is `main`, fails with `wrong_range` when the range map assigns any of the keys
    /// to a range. Other groups always pass.
    pub fn check_main_owns(&self, keys: impl FnOnce() -> Vec<Keys>) -> Result<(), ApiError> {
        let settings = self.node.settings();
        if self.range.is_some() || settings.ranges.ranges.is_empty() {
            return Ok(());
        }
        settings
            .ranges
            .claiming_range(&keys())
            .map_or(Ok(()), |range| Err(wrong_range(range)))
    }

    /// Checks, for a request in `main`, that its keys do not belong to a range. Other groups always
    /// pass.
    pub fn check_routing<K: IntoIterator<Item = Keys>>(
        &self,
        origin: RequestContext,
        keys: impl FnOnce() -> K,
    ) -> Result<(), ApiError> {
        // The client named no group, and a node routed the request here by its keys. If they belong
        // to a range, `old_map` has the request routed again.
        if !origin.has_explicit_range {
            let all_keys = || keys().into_iter().collect();
            return self.check_main_owns(all_keys).map_err(|_| old_map());
        }
        // No key has ever left `main`, so it still has everything that was written to it.
        if self.node.settings().ranges.migration_count == 0 {
            return Ok(());
        }
        // The client selected `main`, and keys may have migrated out of it. Reject a single key
        // that a range owns, because the client would mistake it for a missing key. An interval is
        // allowed, and returns the keys that `main` still has.
        let is_single = |keys: &Keys| matches!(keys, Keys::One(_));
        self.check_main_owns(|| keys().into_iter().filter(is_single).collect())
    }

    /// Checks that `keys` still belong to the store that was read. The local range map must be at
    /// least as new as `store`.
    pub fn check_store(
        &self,
        origin: RequestContext,
        store: &Store,
        keys: &Keys,
    ) -> Result<(), ApiError> {
        self.check_routing(origin, || Some(keys.clone()))?;
        let missing_keys_error = store.check_keys(keys).err();
        origin.check_read_is_complete(missing_keys_error, keys)
    }

    /// The part of `keys` that a request may see in this group. A range's store may hold keys
    /// outside the range's bounds. A client that names the range sees those too, but a request that
    /// a node routed by key does not.
    pub fn visible_keys(&self, origin: RequestContext, keys: Keys) -> Keys {
        match &self.range {
            Some(range) if !origin.has_explicit_range => {
                let empty_interval = || Keys::Between(Default::default(), Default::default());
                keys.overlap(&range.keys).unwrap_or_else(empty_interval)
            }
            _ => keys,
        }
    }
}
