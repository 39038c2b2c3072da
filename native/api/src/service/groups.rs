//! Finds a request's group: the one that it selects, or else the one that owns its keys.
//!
//! With an outdated range map the request fails with `old_map`, and `service` routes it again.

use super::group::{GroupHandle, RequestContext};
use super::local_node::LocalNode;
use super::relay::Relayer;
use super::users::Users;
use crate::service::Context;
use axum::http::{HeaderMap, HeaderValue};
use parking_lot::Mutex;
use raftwerk_kv::Keys;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::client::Problem;
use raftwerk_wire::ids::GroupId;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::{HEADER_RANGE, KeyRange, MAIN, RangeMap};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Present if a node chose the request's range from its keys, and absent if the client named the
/// range. The difference matters because a range's store may hold keys outside the range's bounds:
/// only a client that names the range sees those.
///
/// Between nodes, the header's value is the generation (version) of the sender's range map.
pub const HEADER_ROUTED: &str = "raftwerk-routed";

/// Marks a request as routed to `range` by a node.
pub fn set_routed_range(headers: &mut HeaderMap, range: &str) {
    headers.insert(
        HEADER_RANGE,
        HeaderValue::from_str(range).expect("range names are valid header values"),
    );
    // 1 is a placeholder. The actual generation is filled in if the request is proxied.
    headers.insert(HEADER_ROUTED, HeaderValue::from(1));
}

/// 503: the request was routed with an outdated range map.
pub fn old_map() -> ApiError {
    ApiError::new(
        ErrorKind::OldMap,
        "the range map changed during the request. Nothing was done; try again",
    )
}

/// 409: a request that needs one revision touches two ranges.
pub fn across_ranges(first: &str, second: &str) -> ApiError {
    let message = format!(
        "the request spans the ranges {first} and {second}, which have independent revisions. \
         Nothing was done; send a separate request for each range, which --range or the \
         Raftwerk-Range header selects, or merge the ranges"
    );
    ApiError::new(ErrorKind::AcrossRanges, message)
}

/// How a request selects its group.
#[derive(Clone, Copy)]
pub(crate) enum Scope<'a> {
    /// The group that owns its keys, or `main` if it has none.
    ByKeys,
    Named(&'a [u8]),
    /// An etcd call stays in the group that it started in.
    Group(&'a Arc<GroupHandle>),
}

/// Handles for all Raft groups, whether or not they have a local replica.
pub(crate) struct GroupRouter {
    pub node: Arc<LocalNode>,
    pub main: Arc<GroupHandle>,
    pub users: Arc<Users>,
    /// The connections for requests to a particular replica.
    pub relayer: Relayer,
    /// Cached handles, keyed by group number and whether they use a local replica.
    ranges: Mutex<BTreeMap<(GroupId, bool), Arc<GroupHandle>>>,
}

impl GroupRouter {
    pub fn new(main: Arc<GroupHandle>, users: Arc<Users>) -> GroupRouter {
        GroupRouter {
            node: Arc::clone(&main.node),
            relayer: Relayer::new(&main.node),
            main,
            users,
            ranges: Mutex::default(),
        }
    }

    /// The handle for a range. A replica that is being added or removed may lag far behind, so it
    /// serves only requests that other nodes forwarded to it. A replica that has diverged, or is cut
    /// off from its leader, is bypassed in the same way.
    pub fn for_range(&self, range: &KeyRange, forwarded: bool) -> Arc<GroupHandle> {
        let is_serving = range.serving_on(self.node.id).is_some() && !self.is_bypassed(range.group);
        let replica = self
            .node
            .peers
            .groups
            .get(range.group)
            .replica()
            .filter(|_| is_serving || forwarded);
        let uses_local_replica = replica.is_some();
        let key = (range.group, uses_local_replica);
        let mut cache = self.ranges.lock();
        // Reuse the cached handle, unless the range's bounds or its local replica have changed.
        if let Some(cached) = cache.get(&key)
            && cached.has_bounds_of(range)
            && replica
                .as_ref()
                .is_none_or(|local| local.id == cached.local().id)
        {
            return Arc::clone(cached);
        }
        let created = Arc::new(GroupHandle::for_range(
            &self.main,
            range,
            replica.as_deref(),
        ));
        let settings = self.node.settings();
        // Forget the groups that were removed for good.
        cache.retain(|(group, _), _| !settings.ranges.is_retired(*group));
        cache.insert(key, Arc::clone(&created));
        created
    }

    /// The group of a range, if it has a replica on this node, even one that is being added or
    /// removed.
    pub fn with_replica(&self, number: GroupId) -> Option<Arc<GroupHandle>> {
        let group = self.for_range(
            self.node.settings().ranges.group(number)?,
            /* forwarded */ true,
        );
        group.has_local_replica().then_some(group)
    }

    fn is_bypassed(&self, number: GroupId) -> bool {
        self.node.is_diverged(number) || self.node.peers.groups.relay(number).is_some()
    }

    /// The same group, for a request about the local replica itself, even if clients bypass it.
    pub fn without_bypass(&self, group: Arc<GroupHandle>) -> Arc<GroupHandle> {
        let bypassed = Some(group.number()).filter(|number| self.is_bypassed(*number));
        bypassed
            .and_then(|number| self.with_replica(number))
            .unwrap_or(group)
    }

    /// The group with this name.
    pub async fn named(&self, name: &[u8], forwarded: bool) -> Result<Arc<GroupHandle>, ApiError> {
        let name = String::from_utf8_lossy(name);
        if name == MAIN {
            return Ok(Arc::clone(&self.main));
        }
        if self.node.settings().ranges.named(&name).is_none() {
            Box::pin(self.main.fetch_latest_settings()).await?;
        }
        let group = self
            .node
            .settings()
            .ranges
            .named(&name)
            .map(|range| self.for_range(range, forwarded));
        group.ok_or_else(|| {
            let message = format!("there is no range {name:?}; `raftwerk range list` shows them");
            ApiError::new(ErrorKind::NoSuchRange, message)
        })
    }

    /// The current names of all groups, with `main` first.
    pub async fn latest_names(&self) -> Result<Vec<String>, ApiError> {
        self.main.fetch_latest_settings().await?;
        let settings = self.node.settings();
        let ranges = settings.ranges.ranges.iter().map(|range| &*range.name);
        Ok([MAIN]
            .into_iter()
            .chain(ranges)
            .map(str::to_string)
            .collect())
    }

    /// The group that owns all of these keys.
    pub fn owner(
        &self,
        forwarded: bool,
        keys: &dyn Fn() -> Vec<Keys>,
    ) -> Result<Arc<GroupHandle>, ApiError> {
        let settings = self.node.settings();
        let map = &settings.ranges;
        // Without ranges, `main` owns everything, so skip the work of collecting the keys.
        let keys = if map.ranges.is_empty() {
            Vec::new()
        } else {
            keys()
        };
        match map.route(&keys) {
            // No range claims any of the keys.
            Ok(None) => Ok(Arc::clone(&self.main)),
            // `main` does not own all the keys. A forwarded request must not be passed on again, so
            // its sender has to reroute it.
            _ if forwarded => Err(old_map()),
            Ok(Some(range)) => Ok(self.for_range(range, /* forwarded */ false)),
            Err((one_owner, other_owner)) => Err(across_ranges(one_owner, other_owner)),
        }
    }

    /// The group with this number in `map`, or `main` if there is none.
    pub fn group_by_number(&self, map: &RangeMap, number: GroupId) -> Arc<GroupHandle> {
        let range = map
            .group(number)
            .map(|range| self.for_range(range, /* forwarded */ false));
        range.unwrap_or_else(|| Arc::clone(&self.main))
    }
}

/// For operations that may span groups.
impl Context<'_> {
    /// Whether the request is bound to one group: the client named it, or it was routed to a range.
    fn is_selected(&self) -> bool {
        self.origin.has_explicit_range || self.group.range.is_some()
    }

    /// The selected group, or else the one that owns all of these keys.
    pub fn sole_group(&self, keys: &Keys) -> Result<Arc<GroupHandle>, ApiError> {
        if self.is_selected() {
            return Ok(Arc::clone(self.group));
        }
        self.groups
            .owner(self.origin.forwarded, &|| vec![keys.clone()])
    }

    /// Resolves one name from [`Context::groups_to_merge`]. Returns the group, and the request
    /// context for reading its share of the keys.
    pub async fn group_to_read(
        &self,
        name: &str,
    ) -> Result<(Arc<GroupHandle>, RequestContext<'_>), ApiError> {
        let group = self
            .groups
            .named(name.as_bytes(), /* forwarded */ false)
            .await?;
        // The interval being read may span `main` and ranges. `main` rejects such a read as
        // misrouted, unless the client selected `main` explicitly. Pretend that the client did, so
        // that `main` returns its share of the keys.
        let is_main = group.range.is_none();
        Ok((
            group,
            RequestContext {
                has_explicit_range: is_main,
                ..self.origin
            },
        ))
    }

    /// Fails with [`old_map`], so that the request is routed again, unless
    /// [`Context::groups_to_merge`] still returns `expected_names`.
    pub async fn check_same_groups(
        &self,
        keys: &Keys,
        linearizable: bool,
        expected_names: &[String],
    ) -> Result<(), ApiError> {
        let is_unchanged = self.groups_to_merge(keys, linearizable).await? == expected_names;
        is_unchanged.then_some(()).ok_or_else(old_map)
    }

    /// The names of the groups that own some of `keys`, with `main` first if it is among them. A
    /// list or watch of these keys has to merge the results of those groups.
    ///
    /// The list is empty if there is nothing to merge: the request is bound to one group, was
    /// forwarded, or concerns only `main`.
    pub async fn groups_to_merge(
        &self,
        keys: &Keys,
        linearizable: bool,
    ) -> Result<Vec<String>, ApiError> {
        let owners = || -> Vec<String> {
            self.groups
                .node
                .settings()
                .ranges
                .owners(keys)
                .into_iter()
                .map(str::to_string)
                .collect()
        };
        if self.is_selected() || self.origin.forwarded || owners() == [MAIN] {
            return Ok(Vec::new());
        }
        // If `main` owns some of the keys, it is listed first. A new range that this node's map
        // does not show yet may have taken those keys. A linearizable request must not miss that
        // range, so update the map first.
        if linearizable && owners()[0] == MAIN {
            self.groups.main.fetch_latest_settings().await?;
        }
        Ok(owners())
    }
}

/// 409: the request must select this range.
pub fn wrong_range(range: &str) -> ApiError {
    let message = format!(
        "these keys are in range {range}, which has its own revisions, sessions and leases. \
         Nothing was done; select it with --range {range}, the Raftwerk-Range header or an \
         --etcd-range port"
    );
    ApiError::from_problem(Problem {
        range: Some(range.to_string()),
        ..Problem::new(ErrorKind::WrongRange, message)
    })
}
