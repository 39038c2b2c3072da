//! Chooses the range that a call sees as its whole store: by path, else by header, else by listener.

use super::errors::NO_LEADER;
use super::{EtcdCall, proxy};
use crate::service::group::{GroupHandle, RangeCheck};
use bytes::Bytes;
use raftwerk_kv::Keys;
use raftwerk_net::grpc::{Messages, Responses, Status};
use raftwerk_wire::ranges::MAIN;

/// Methods that concern the whole cluster, and so always run in `main`.
const CLUSTER_METHODS: [&str; 5] = [".Cluster/", ".Auth/", ".Health/", "/Alarm", "/MoveLeader"];

/// Methods that describe the local replica, even if other calls bypass it.
const DIAGNOSTIC_METHODS: [&str; 3] = ["/Status", "/Hash", "/HashKV"];

/// Splits `/ranges/NAME/rest` into the name and `/rest`.
pub fn split(path: &str) -> Option<(&str, &str)> {
    let rest = path.strip_prefix("/ranges/")?;
    Some(rest.split_at(rest.find('/')?))
}

impl EtcdCall {
    /// Determines the call's range. A path that starts with `/ranges/NAME` takes precedence, then
    /// the range header, and then the `--etcd-range` listener on `port`.
    pub(super) fn select_range(mut self, port: u16) -> EtcdCall {
        let path = self.head.path.clone();
        if let Some((name, rest)) = str::from_utf8(&path).ok().and_then(split) {
            self.head.range = path.slice_ref(name.as_bytes());
            self.head.path = path.slice_ref(rest.as_bytes());
        }
        if self.head.range.is_empty()
            && let Some(name) = self.etcd.range_of_port(port)
        {
            self.head.range = Bytes::from(name.to_owned());
            self.range_port = Some(port);
        }
        self
    }

    /// Whether the call selects a group other than `main`.
    pub(super) fn names_range(&self) -> bool {
        !self.head.range.is_empty() && self.head.range != MAIN
    }

    /// When a read in `main` is rejected because a range owns its keys: always if the client
    /// selected no group, and otherwise only once a key migration has taken place.
    pub(super) fn range_check(&self) -> RangeCheck {
        if self.head.range.is_empty() {
            RangeCheck::Always
        } else {
            RangeCheck::AfterMigration
        }
    }

    /// Whether this is the read that `etcdctl endpoint health` makes.
    pub(super) fn is_health_probe(&self, keys: &Keys) -> bool {
        self.head.path.ends_with(b"KV/Range")
            && matches!(keys, Keys::One(key) if **key == *b"health")
    }

    /// Whether this is a lease renewal or revocation. Key migrations can copy a lease to several
    /// groups, and any of those can serve such a call.
    fn may_use_lease_copy(&self) -> bool {
        let path = &self.head.path;
        path.ends_with(b"/LeaseKeepAlive") || path.ends_with(b"/LeaseRevoke")
    }

    /// The group that must have a leader if the client requires one. That is normally the call's
    /// group. A lease renewal or revocation can use a copy of the lease in another group, so it
    /// requires a leader only in `main`.
    pub(super) fn required_group(&self) -> &GroupHandle {
        match self.may_use_lease_copy() {
            true => &self.etcd.groups.main,
            false => &self.group,
        }
    }

    /// Runs an authenticated call in its range: with `run` on this node, or else by proxying it to
    /// a node that has a replica.
    pub(super) async fn run_in_range(
        mut self,
        path: &str,
        run: fn(EtcdCall, Messages) -> Responses,
        requests: Messages,
    ) -> Result<Responses, Status> {
        if self.names_range() && !CLUSTER_METHODS.iter().any(|part| path.contains(part)) {
            self.group = self
                .etcd
                .groups
                .named(&self.head.range, self.head.forwarded)
                .await?;
            if DIAGNOSTIC_METHODS.iter().any(|name| path.ends_with(name)) {
                self.group = self.etcd.groups.without_bypass(self.group);
            }
            // A proxied stream ends with its replica. The client would have to log in again, and
            // after a password change would lose its leases. So renewals are routed one by one.
            let is_keep_alive = path.ends_with("/LeaseKeepAlive");
            // A lease may have a copy in another group, which can serve the call while this
            // range has no leader.
            let uses_copy =
                self.may_use_lease_copy() && self.etcd.groups.is_leaderless(&self.group);
            if !self.group.has_local_replica() && !uses_copy && !is_keep_alive {
                return Box::pin(proxy::forward(self, path, requests)).await;
            }
            if self.head.needs_leader && self.required_group().leader.borrow().leader.is_none() {
                return Err(NO_LEADER);
            }
        }
        Ok(run(self, requests))
    }

    /// Rewrites a member's client URL to this listener's port. Clients replace their endpoints with
    /// the member URLs, and must stay in their range.
    pub(super) fn client_url(&self, url: String) -> String {
        match (self.range_port, url.rsplit_once(':')) {
            (Some(port), Some((host, _))) => format!("{host}:{port}"),
            _ => url,
        }
    }
}
