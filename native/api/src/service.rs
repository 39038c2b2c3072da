//! The service under the HTTP and etcd APIs.
//!
//! A handler parses its request into an [`Operation`], submits it, and encodes the typed reply.
//! Every operation passes through [`GroupRouter::submit`], which selects the group, keeps the
//! caller's identity current and reserves memory for the response. The node finds the leader,
//! retries, and decides when and how often a request is rerouted.
//!
//! Permissions must be current, but confirming them with a quorum read would double the cost of a
//! request. So a key-value request first runs with this node's copy of the settings, and carries
//! the revision of that copy ([`RequestContext::unconfirmed_settings`]). The request's own read or
//! write then shows whether the copy was current ([`Confirmation`]). Only if the copy was outdated,
//! or access is denied, does the service update the settings, authenticate the caller again and
//! repeat the request.

mod access_queue;
pub(crate) mod backup;
pub(crate) mod browse;
pub(crate) mod clients;
pub(crate) mod compaction;
mod cost;
pub(crate) mod digest;
pub(crate) mod divergence;
pub(crate) mod errors;
pub(crate) mod folders;
pub(crate) mod group;
pub(crate) mod groups;
pub(crate) mod lease_copies;
mod leases;
pub(crate) mod local_node;
pub(crate) mod members;
pub(crate) mod messages;
mod operation;
pub(crate) mod permits;
pub(crate) mod ranges;
mod read;
pub(crate) mod relay;
mod settings;
pub(crate) mod startup;
mod transaction;
pub(crate) mod users;
pub(crate) mod versions;
mod watch;
pub(crate) mod watch_memory;
mod write;

pub use cost::{KEY_BYTES, TooExpensive, json_bound, keys_visited, page_bytes, run_read};
pub use leases::{LeaseIds, LeaseKeys, RenewLease, RevokeLease, random_id};
pub(crate) use operation::{Confirmation, Context, Internal, Operation, Requester};
pub use read::{CopyStore, Get, Lookup, Scan, count_keys, read_keys};
pub use settings::{ApplyAccess, ChangeAccess, ChangeSettings, ReadAccess};
pub use transaction::{LargeWrite, ReadTransaction};
pub use watch::{Subscribe, Subscription, WatchError};
pub use write::Write;

use crate::forwarding::errors::stale_settings;
use crate::problems;
use group::{GroupHandle, RequestContext};
use groups::{GroupRouter, Scope};
use operation::AnyOperation;
use raftwerk_channels::clock;
use raftwerk_channels::node::{self, NodeInput};
use raftwerk_core::Span;
use raftwerk_net::budget::response;
use raftwerk_net::problem::ApiError;
use raftwerk_node::access::Caller;
use raftwerk_node::node::Rerouting;
use raftwerk_wire::problem::ErrorKind::{
    Denied, NotLeader, OldMap, StaleSettings, Unauthenticated,
};
use std::sync::Arc;
use tokio::time::Instant;
use users::RequiredAccess;

impl GroupRouter {
    /// Executes an operation for a client, within its deadline. Returns the group that served it.
    async fn submit(
        &self,
        client: &dyn Requester,
        operation: &mut dyn AnyOperation,
    ) -> Result<Arc<GroupHandle>, ApiError> {
        // Each iteration is one attempt. It is repeated if the range map or the users and roles
        // that it relied on turn out to be outdated.
        let mut new_caller = None;
        let mut rerouting = None;
        let confirmation = operation.confirmation();
        loop {
            let mut origin = client.origin();
            origin.caller = new_caller.as_ref().unwrap_or(origin.caller);
            let group = match client.scope() {
                _ if operation.is_cluster_wide() => Arc::clone(&self.main),
                Scope::Group(group) => Arc::clone(group),
                Scope::Named(name) => self.named(name, origin.forwarded).await?,
                Scope::ByKeys => self.owner(origin.forwarded, &|| operation.keys())?,
            };
            let is_main = group.range.is_none();
            // `unconfirmed_settings` is set if the caller was identified by a copy of the users and
            // roles that may be outdated. Trust that copy if an earlier attempt has identified the
            // caller again. A stale read of `main` trusts it too, because it must work without a
            // leader.
            let is_stale_read = confirmation == Confirmation::Never;
            if new_caller.is_some() || (is_stale_read && is_main) {
                origin.unconfirmed_settings = None;
            }
            // Whether executing the operation also proves that the local users and roles are
            // current. They are stored in `main`, so a commit in another group proves nothing about
            // them.
            let confirms_settings = confirmation == Confirmation::ByRead
                || (confirmation == Confirmation::ByCommit && is_main);
            let result = match origin.unconfirmed_settings {
                // The operation cannot confirm the settings, so do not run it yet. This error leads
                // to the first arm of the match below, which updates the settings and retries.
                Some(_) if !confirms_settings => Err(stale_settings()),
                _ => {
                    operation
                        .execute(&Context {
                            groups: self,
                            group: &group,
                            origin,
                        })
                        .await
                }
            };
            let error = match result {
                Ok(response_bytes) => {
                    if let bytes @ 1.. = operation.written_bytes() {
                        self.node
                            .clients
                            .count_written(origin.caller, client.address(), bytes);
                    }
                    return response::reserve(response_bytes).await.map(|()| group);
                }
                Err(error) => error,
            };
            match error.kind() {
                // The caller was identified by settings that may be outdated. Update them, identify
                // the caller again, and retry.
                Denied | Unauthenticated | StaleSettings
                    if origin.unconfirmed_settings.is_some() =>
                {
                    new_caller = Some(Box::pin(self.reauthenticate(client)).await?);
                }
                // The caller's permissions may have changed during the request. Update the
                // settings, and retry if the caller is still a valid user.
                StaleSettings => {
                    Box::pin(self.main.sync_settings(origin)).await?;
                    self.node.check_authenticated(origin.caller)?;
                }
                // This is a stale read of `main`, for which `origin.unconfirmed_settings` was
                // cleared above. The local settings may have changed since the caller was
                // identified, for example between the pages of a stream. Identify the caller again
                // without updating the settings, because a stale read must not wait for a leader.
                Unauthenticated
                    if new_caller.is_none() && client.origin().unconfirmed_settings.is_some() =>
                {
                    let caller = self
                        .users
                        .identify(client.credentials(), RequiredAccess::User);
                    new_caller = Some(Box::pin(caller).await?);
                }
                // The request went to the wrong group or replica. Only the client's node routes it
                // again, so a forwarded request returns the error to its sender.
                OldMap | NotLeader if !origin.forwarded => {
                    rerouting = Some(Box::pin(reroute(&group, origin, rerouting, error)).await?);
                }
                _ => return Err(error),
            }
        }
    }

    /// Updates the users and roles, and identifies the client again. The client's password or
    /// certificate may now map to a different identity.
    async fn reauthenticate(&self, client: &dyn Requester) -> Result<Caller, ApiError> {
        self.main.sync_settings(client.origin()).await?;
        Ok(self
            .users
            .identify(client.credentials(), RequiredAccess::User)
            .await?)
    }
}

/// Waits until it is worth routing a failed request again, for example because the range map has
/// changed. `state` is the retry state that the previous call returned. Fails once the request has
/// run out of time.
async fn reroute(
    group: &GroupHandle,
    origin: RequestContext<'_>,
    state: Option<Rerouting>,
    error: ApiError,
) -> Result<Rerouting, ApiError> {
    let time_left = origin
        .deadline
        .map(|end| Span((end - Instant::now()).as_micros() as u64));
    let mut state = state.unwrap_or_else(|| Rerouting::new(clock::now(), time_left));
    // Here, `NotLeader` means that a proxied stream could not be opened at the chosen replica.
    if error.kind() == NotLeader {
        state = state.after_unreachable();
    }
    // The event loop replies when it is time for the next attempt, or with `None` to give up.
    let wait = |reply| NodeInput::Reroute(state, node::ReplyChannel::Rerouting(reply));
    group
        .node
        .handle
        .request(wait)
        .await
        .flatten()
        .ok_or_else(|| match error.kind() {
            NotLeader => group.with_advice(problems::no_leader()),
            _ => group.with_migration_advice(error),
        })
}
