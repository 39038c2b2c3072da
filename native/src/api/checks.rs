//! Who may use which route while users are enabled. Whatever is not listed in [`need`] is for root.
//!
//! **Outdated settings.** A node confirms with the leader that its settings are current before it
//! judges a request. Only what has to work without a leader, such as a stale read, is judged by the
//! settings at hand, unless newer ones are known to exist. A node that has not even heard that users
//! are enabled admits everybody, so reads are checked again afterwards, and the leader refuses the
//! writes of such a node.

use super::forward::ServedBy;
use super::{ApiCall, Server};
use crate::access::{AccessError, Caller, Credentials, Logins, ROOT, Right, Rights, supervisor};
use crate::inbox::Query;
use crate::inbox::answer::ReadResult;
use crate::problem::{ApiError, ErrorKind};
use crate::tls::Remote;
use axum::body::Body;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Request, header};
use raftwerk_core::ReadPath;
use raftwerk_kv::{Command, Keys, Store};
use raftwerk_wire::client::HEADER_FORWARDED;
use std::sync::Arc;

/// Whom a route or a method admits.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    Anybody,
    /// Its handler checks the keys.
    User,
    Root,
}

fn need(path: &str, remote: Option<&Remote>) -> Need {
    let Some(route) = path.strip_prefix("/v1/") else {
        // The page holds no secret, but a browser asks for a password only here, not for its stream.
        let is_page = matches!(path, "/" | "/index.html");
        return if is_page { Need::Root } else { Need::Anybody };
    };
    match route.split_once('/').unwrap_or((route, "")) {
        // `connection` keeps all but nodes away from `peer`.
        ("tokens" | "openapi.json" | "peer", "") => Need::Anybody,
        // Nodes find each other by it, and new ones get their ids. `figures` checks its caller itself.
        ("cluster", "" | "figures" | "ids") if remote.is_some_and(|remote| remote.node_routes) => {
            Need::Anybody
        }
        ("cluster" | "browse" | "versions", "") => Need::User,
        ("kv" | "txn" | "watch" | "leases" | "sessions", _) => Need::User,
        _ => Need::Root,
    }
}

fn works_without_leader(request: &Parts) -> bool {
    let mut parameters = request.uri.query().unwrap_or_default().split('&');
    match request.uri.path() {
        "/" | "/index.html" | "/v1/chaos" | "/v1/cluster" | "/v1/observe" | "/v1/past" => true,
        _ if !request.method.is_safe() => false,
        "/v1/cluster/members" | "/v1/figures" | "/v1/ranges" => true,
        _ => parameters.any(|one| matches!(one, "read=stale" | "read=quorum")),
    }
}

/// The headers with which another node accepts the user of an admitted request.
pub(super) fn proxy_headers(request: &HeaderMap) -> HeaderMap {
    let token = request.get(header::AUTHORIZATION).cloned();
    HeaderMap::from_iter(token.map(|token| (header::AUTHORIZATION, token)))
}

impl Server {
    /// Checks a request, adds its [`Caller`] as an extension, and replaces its credentials by a token:
    /// a certificate cannot be passed on, and a password should not.
    pub(super) async fn admit(&self, request: Request<Body>) -> Result<Request<Body>, ApiError> {
        let (mut request, body) = request.into_parts();
        let remote = request.extensions.get::<Arc<Remote>>().map(Arc::as_ref);
        let need = need(request.uri.path(), remote);
        if supervisor::is_from_supervisor(&request.headers) {
            request.extensions.insert(Caller::Supervisor);
        } else if need != Need::Anybody {
            self.refresh_settings(!works_without_leader(&request))
                .await?;
            let caller = self.identify(credentials(&request, remote), need).await?;
            if let Ok(token) = Logins::proxy_token(&self.settings().access, &caller) {
                let token = HeaderValue::try_from(token).expect("a token is plain text");
                request.headers.insert(header::AUTHORIZATION, token);
            }
            request.extensions.insert(caller);
        }
        Ok(Request::from_parts(request, body))
    }

    /// Makes sure that the settings are current: `always`, or if they are known not to be.
    pub(super) async fn refresh_settings(&self, always: bool) -> Result<(), ApiError> {
        if always || self.peers.settings.is_behind() {
            // After a 504, a client would not know that its write was never begun.
            self.store(true).await.map_err(|error| match error.kind() {
                ErrorKind::Timeout => ApiError::no_leader(),
                _ => error,
            })?;
        }
        Ok(())
    }

    /// The caller with these credentials, if it is one that is needed.
    pub(super) async fn identify(
        &self,
        shown: Credentials,
        need: Need,
    ) -> Result<Caller, AccessError> {
        let caller = self.logins.identify(&self.settings().access, shown).await?;
        if need == Need::Root {
            self.authorize(&caller, |rights| rights.root())?;
        }
        Ok(caller)
    }

    /// Checks the rights that a caller has now.
    pub(super) fn authorize(
        &self,
        caller: &Caller,
        check: impl FnOnce(Rights) -> Result<(), AccessError>,
    ) -> Result<(), AccessError> {
        if !self.peers.settings.may_need_users() {
            return Ok(());
        }
        check(self.settings().access.rights(caller)?)
    }

    /// The same for a check that depends on the keys of leases.
    pub(super) async fn check_with_store<E: From<ApiError> + From<AccessError>>(
        &self,
        caller: &Caller,
        check: impl FnOnce(Rights, &Store) -> Result<(), AccessError>,
    ) -> Result<(), E> {
        if self.authorize(caller, |rights| rights.root()).is_ok() {
            return Ok(());
        }
        // Without a replica the request is forwarded, and checked again there.
        let store = if self.has_store() {
            Box::pin(self.store(false)).await?
        } else {
            Store::new()
        };
        Ok(self.authorize(caller, |rights| check(rights, &store))?)
    }

    /// Checks a write.
    pub(super) async fn check_command<E: From<ApiError> + From<AccessError>>(
        &self,
        caller: &Caller,
        command: &Command,
    ) -> Result<(), E> {
        self.check_with_store(caller, |rights, store| rights.command(command, store))
            .await
    }

    /// Reads, if the caller may.
    pub(super) async fn read_checked(
        &self,
        call: &ApiCall,
        path: Option<ReadPath>,
        what: Query,
    ) -> Result<ServedBy<ReadResult>, ApiError> {
        let check = || {
            self.check_with_store::<ApiError>(&call.caller, |rights, store| match &what {
                Query::Get(key) => rights.key(Right::Read, key),
                Query::List { prefix, .. } => rights.keys(Right::Read, &Keys::prefix(prefix)),
                Query::Range(range) => rights.keys(Right::Read, &range.keys),
                Query::Watch { watch, .. } => rights.keys(Right::Read, &watch.keys),
                Query::KeepAlive(id) => rights.lease(Right::Write, *id, store),
                Query::Lease(id) => rights.lease(Right::Read, *id, store),
                Query::LeasesAfter(_) | Query::All | Query::AllWithLog => rights.root(),
            })
        };
        check().await?;
        let found = self.read(call, path, what.clone()).await?;
        check().await?;
        // The map is now at least as new as what was read.
        self.check_map(call, || match &what {
            Query::Get(key) => Some(Keys::One(key.clone())),
            Query::List { prefix, .. } => Some(Keys::prefix(prefix)),
            Query::Range(range) => Some(range.keys.clone()),
            Query::Watch { watch, .. } => Some(watch.keys.clone()),
            _ => None,
        })?;
        Ok(found)
    }

    /// Returns when a caller has lost the role `root`.
    pub(super) async fn no_longer_root(&self, caller: &Caller) {
        let mut changes = self.peers.settings.changes();
        while self.authorize(caller, |rights| rights.root()).is_ok()
            && changes.changed().await.is_ok()
        {}
    }
}

fn credentials(request: &Parts, remote: Option<&Remote>) -> Credentials {
    let header = request.headers.get(header::AUTHORIZATION);
    let joins = request.uri.path() == "/v1/cluster/members"
        && !request.headers.contains_key(HEADER_FORWARDED);
    // Whatever else a node asks, it asks for a client, which must not profit from its certificate.
    let name = remote.and_then(|remote| {
        if remote.is_node {
            joins.then_some(ROOT)
        } else {
            remote.common_name.as_deref()
        }
    });
    Credentials::new(header.map(HeaderValue::as_bytes), name)
}
