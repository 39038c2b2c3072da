//! Finds out whether a lease has copies, and which groups hold them.

use crate::service::group::{GroupHandle, RequestContext, pre_write_error};
use crate::service::groups::{GroupRouter, old_map};
use raftwerk_channels::inbox::ReadQuery;
use raftwerk_core::ReadPath;
use raftwerk_kv::Lease;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::ranges::{CopySearch, RangeMap};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// The timeout for each copy during a renewal, which must finish well within the shortest TTL.
pub(super) const RENEWAL_SCOPE: SearchScope = SearchScope::Within(Duration::from_millis(500));

/// Which copies a search has to reach.
#[derive(Clone, Copy)]
pub(super) enum SearchScope {
    All,
    /// The copies that respond within this timeout. For a caller other than root this acts like
    /// `All`, because its permission for every copy must be checked.
    Within(Duration),
}

impl GroupRouter {
    /// Chooses the group in which to renew or revoke a lease. That is `group`, unless it has no
    /// leader and another group has a copy of the lease.
    pub async fn group_for_lease(&self, group: &Arc<GroupHandle>, lease: i64) -> Arc<GroupHandle> {
        let query = ReadQuery::LeaseToChange(lease);
        if self.is_leaderless(group)
            && let Ok((search, map)) =
                Box::pin(self.search(group, RequestContext::NODE, query, RENEWAL_SCOPE)).await
            && let Some(other) = search.found().first()
        {
            return self.group_by_number(&map, *other);
        }
        Arc::clone(group)
    }

    /// Whether the lease may have copies in other groups, which a renewal must visit before it
    /// restarts the TTL. If the local replica knows of no copies, this returns false without asking
    /// the leader, which saves ordinary leases a round trip.
    pub async fn may_have_copies(&self, group: &GroupHandle, id: i64) -> Result<bool, ApiError> {
        if self.was_never_sharded() {
            return Ok(false);
        }
        if group.has_local_replica()
            && let Some(store) = Box::pin(group.try_stale_store()).await
            && store.shared_lease(id).is_none()
        {
            return Ok(false);
        }
        Box::pin(self.has_copies(group, id)).await
    }

    /// The names of the other groups that the lease's copy in `group` points to. They need not be
    /// available.
    pub async fn linked_ranges(
        &self,
        group: &GroupHandle,
        id: i64,
    ) -> Result<Vec<String>, ApiError> {
        if !self.may_have_copies(group, id).await? {
            return Ok(Vec::new());
        }
        let query = ReadQuery::LeaseToChange(id);
        let read = group.read_checked(RequestContext::NODE, Some(ReadPath::Leader), query);
        let lease = Box::pin(read).await?.typed::<Option<Lease>>().result;
        let map = &self.node.settings().ranges;
        let anchors = lease.iter().flat_map(|lease| lease.anchors().iter());
        let mut others = BTreeSet::from_iter(anchors.map(|key| map.group_of(key)));
        others.remove(&group.number());
        let names = others
            .into_iter()
            .map(|other| map.name_of(other).to_string());
        Ok(names.collect())
    }

    /// Whether key migrations have copied the lease to other groups, according to the leader of
    /// `group`.
    pub(super) async fn has_copies(
        &self,
        group: &GroupHandle,
        lease: i64,
    ) -> Result<bool, ApiError> {
        // In a cluster that never had ranges, a lease can be marked as having copies only if it
        // came from a restored backup. No migration can be adding a copy, so a stale read is
        // enough.
        if self.was_never_sharded() {
            let store = self.main.try_stale_store().await;
            return Ok(store.is_some_and(|store| store.shared_lease(lease).is_some()));
        }
        Ok(group
            .lease_time(RequestContext::NODE, lease)
            .await?
            .has_copies)
    }

    /// Finds the copies of a lease. This sends `query` to the leader of `first`. Each copy points
    /// to other groups that have one, whose leaders are queried in turn. Each leader checks the
    /// caller's permissions. Returns the finished search, and the range map that it used.
    pub(super) async fn search(
        &self,
        first: &GroupHandle,
        origin: RequestContext<'_>,
        query: ReadQuery,
        scope: SearchScope,
    ) -> Result<(CopySearch, RangeMap), ApiError> {
        self.main.fetch_latest_settings().await?;
        let map = self.node.settings().ranges.clone();
        let origin = RequestContext {
            // The settings were fetched just above.
            skips_settings_sync: true,
            ..origin
        };
        // A user other than root needs permission for the keys of every copy, so no group may be
        // skipped. The query goes to each leader, because a follower may lack a key.
        let is_root = self.node.is_root(origin.caller);
        let scope = if is_root { scope } else { SearchScope::All };
        let mut search = CopySearch::new(first.number());
        while let Some(number) = search.next_group() {
            if map.is_retired(number) {
                return Err(old_map());
            }
            let group = self.group_by_number(&map, number);
            let read =
                || Box::pin(group.read_checked(origin, Some(ReadPath::Leader), query.clone()));
            // Only a search with a timeout may skip a group, whose response is then `None`. It
            // skips a group without a leader. It also skips a group that times out or returns a
            // server error, unless that is the group in which the search started.
            let response = match scope {
                SearchScope::Within(_) if self.is_leaderless(&group) => None,
                SearchScope::Within(limit) if number != first.number() => {
                    let response = timeout(limit, read()).await.ok();
                    response.filter(|response| {
                        !response
                            .as_ref()
                            .is_err_and(|err| err.kind().status() >= 500)
                    })
                }
                _ => Some(read().await.map_err(pre_write_error)),
            };
            match response {
                Some(response) => {
                    search.on_response(&map, response?.typed::<Option<Lease>>().result.as_ref())
                }
                None => search.skip(&map),
            }
        }
        Ok((search, map))
    }

    /// Whether a group is a range whose leader has not reported recently, and has no relay.
    pub fn is_leaderless(&self, group: &GroupHandle) -> bool {
        group.range.is_some()
            && group.relay().is_none()
            && self.node.handle.view().report(group.number()).is_none()
    }

    pub(super) fn was_never_sharded(&self) -> bool {
        let map = &self.node.settings().ranges;
        map.ranges.is_empty() && map.migration_count == 0
    }
}
