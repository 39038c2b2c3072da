//! Chooses the range that a call sees as its whole store: by path, else by header, else by listener.

use super::errors::NO_LEADER;
use super::methods::{Group, Kind};
use super::{EtcdCall, proxy};
use crate::service::group::{GroupHandle, RangeCheck};
use bytes::Bytes;
use raftwerk_kv::Keys;
use raftwerk_net::grpc::{Messages, Responses, Status};
use raftwerk_wire::ranges::MAIN;

/// Splits `/ranges/NAME/rest` into the name and `/rest`.
pub fn split(path: &[u8]) -> Option<(&[u8], &[u8])> {
    let rest = path.strip_prefix(b"/ranges/")?;
    Some(rest.split_at(rest.iter().position(|byte| *byte == b'/')?))
}

impl EtcdCall {
    /// Determines the call's range. A path that starts with `/ranges/NAME` takes precedence, then
    /// the range header, and then the `--etcd-range` listener on `port`.
    pub(super) fn select_range(mut self, port: u16) -> EtcdCall {
        if let Some((name, _)) = split(&self.head.path) {
            self.head.range = self.head.path.slice_ref(name);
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

    /// The group that must have a leader if the client requires one. That is normally the call's
    /// group. A lease renewal or revocation can use a copy of the lease in another group, so it
    /// requires a leader only in `main`.
    pub(super) fn required_group(&self) -> &GroupHandle {
        match self.method.group == Group::Lease {
            true => &self.etcd.groups.main,
            false => &self.group,
        }
    }

    /// Runs an authenticated call in its range: on this node, or else by proxying it to
    /// a node that has a replica.
    pub(super) async fn run_in_range(mut self, requests: Messages) -> Result<Responses, Status> {
        let method = self.method;
        if self.names_range() && method.group != Group::Main {
            self.group = self
                .etcd
                .groups
                .named(&self.head.range, self.head.forwarded)
                .await?;
            if method.group == Group::Replica {
                self.group = self.etcd.groups.without_bypass(self.group);
            }
            // A proxied stream ends with its replica. The client would have to log in again, and
            // after a password change would lose its leases. So renewals are routed one by one.
            let is_keep_alive = method.group == Group::Lease && method.kind == Kind::Endless;
            // A lease may have a copy in another group, which can serve the call while this
            // range has no leader.
            let uses_copy =
                method.group == Group::Lease && self.etcd.groups.is_leaderless(&self.group);
            if !self.group.has_local_replica() && !uses_copy && !is_keep_alive {
                return Box::pin(proxy::forward(self, method.path, requests)).await;
            }
            if self.head.needs_leader && self.required_group().leader.borrow().leader.is_none() {
                return Err(NO_LEADER);
            }
        }
        Ok((method.run)(self, requests))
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
