//! Lets a lease that hand-overs have copied to other groups act as one: in renewals, in revocations, and in
//! the check of rights, since a lease belongs to those who may write its keys.
//!
//! Each function fails with `old_map` while a hand-over is in its way, and may then be called again.

use super::group::{Group, Origin};
use super::groups::{Groups, leases_of, old_map};
use raftwerk_channels::inbox::Query;
use raftwerk_channels::inbox::answer::QueryResult;
use raftwerk_core::ReadPath;
use raftwerk_kv::{Command, Request};
use raftwerk_net::problem::ApiError;
use raftwerk_node::access::Caller;
use raftwerk_wire::access::AccessError;
use raftwerk_wire::ranges::{CopySearch, RangeMap};

impl Groups {
    /// Checks a write, also against the keys that the leases of its puts have in other groups.
    pub async fn check_with_copies<E: From<ApiError> + From<AccessError>>(
        &self,
        group: &Group,
        caller: &Caller,
        command: &Command,
    ) -> Result<(), E> {
        group.check_command::<E>(caller, command).await?;
        Ok(self.check_copies(group, caller, command).await?)
    }

    /// The part of that check which concerns other groups.
    pub async fn check_copies(
        &self,
        group: &Group,
        caller: &Caller,
        command: &Command,
    ) -> Result<(), ApiError> {
        let Command::Transaction(transaction) = command else {
            return Ok(());
        };
        if self.node.authorize(caller, |rights| rights.root()).is_ok() {
            return Ok(());
        }
        let mut leases = leases_of(transaction);
        leases.sort_unstable();
        leases.dedup();
        for lease in leases {
            if Box::pin(self.has_copies(group, lease)).await? {
                Box::pin(self.search(group, caller, Query::LeaseToChange(lease))).await?;
            }
        }
        Ok(())
    }

    /// Renews all copies of a lease. False: one had ended with its keys, so now all have. Its client would
    /// otherwise go on believing in these keys.
    pub async fn renew_copies(
        &self,
        group: &Group,
        caller: &Caller,
        lease: i64,
    ) -> Result<bool, ApiError> {
        let (search, map) = self.search(group, caller, Query::KeepAlive(lease)).await?;
        if search.is_early(&map) {
            return Err(old_map());
        }
        if !search.has_gap() {
            return Ok(true);
        }
        // A restore or a hand-over can make a copy seem lost.
        let (search, map) = self.search_settled(group, caller, lease).await?;
        self.main.refresh_settings(true).await?;
        if !search.has_gap() || self.node.settings().ranges.hand_overs != map.hand_overs {
            return Err(old_map());
        }
        self.revoke_in(&map, search.found(), lease).await?;
        Ok(false)
    }

    /// Revokes the copies of a lease in the other groups, if the caller may. The one in `group` has to come
    /// last, so that a client whose request has failed can try again.
    pub async fn revoke_copies(
        &self,
        group: &Group,
        caller: &Caller,
        lease: i64,
    ) -> Result<(), ApiError> {
        if !self.has_copies(group, lease).await? {
            return Ok(());
        }
        let (search, map) = self.search_settled(group, caller, lease).await?;
        let others = search.found().get(1..).unwrap_or_default();
        self.revoke_in(&map, others, lease).await
    }

    async fn has_copies(&self, group: &Group, lease: i64) -> Result<bool, ApiError> {
        let settings = self.node.settings();
        // A cluster that has always been one group need not pay for the question.
        if settings.ranges.ranges.is_empty() && settings.ranges.hand_overs == 0 {
            return Ok(false);
        }
        Ok(group.lease_time(Origin::NODE, lease).await?.has_copies)
    }

    /// Finds the copies of a lease that is to end. A copy that is being handed over would outlive it.
    async fn search_settled(
        &self,
        group: &Group,
        caller: &Caller,
        lease: i64,
    ) -> Result<(CopySearch, RangeMap), ApiError> {
        let query = Query::LeaseToChange(lease);
        let (search, map) = self.search(group, caller, query).await?;
        if search.meets_hand_over(&map) {
            return Err(old_map());
        }
        Ok((search, map))
    }

    /// Puts a query to each group that has a copy, where the rights of the caller are checked.
    async fn search(
        &self,
        group: &Group,
        caller: &Caller,
        query: Query,
    ) -> Result<(CopySearch, RangeMap), ApiError> {
        self.main.refresh_settings(true).await?;
        let map = self.node.settings().ranges.clone();
        let origin = Origin {
            caller,
            ..Origin::NODE
        };
        let mut search = CopySearch::new(group.number());
        while let Some(number) = search.due() {
            if map.is_retired(number) {
                return Err(old_map());
            }
            let group = self.numbered(&map, number);
            let read = group.read_checked(origin, Some(ReadPath::Leader), query.clone());
            let QueryResult::Kept(lease) = Box::pin(read).await?.result else {
                return Err(ApiError::wrong_result());
            };
            search.hear(&map, lease.as_ref());
        }
        Ok((search, map))
    }

    /// Goes backwards, so that after a failure the copies that are left can still be found.
    async fn revoke_in(&self, map: &RangeMap, groups: &[u32], lease: i64) -> Result<(), ApiError> {
        for number in groups.iter().rev() {
            let leases = vec![lease];
            let entry = Request::from(Command::RevokeLeases { leases }).encode();
            let group = self.numbered(map, *number);
            Box::pin(group.write(Origin::NODE, entry.into())).await?;
            group.catch_up().await;
        }
        Ok(())
    }
}
