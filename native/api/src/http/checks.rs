//! Authenticates HTTP requests, and decides who may use each route by its policy.
//!
//! The users and roles are part of the settings, which the Raft group `main` replicates. This
//! node's copy may be outdated, so most requests first update it ([`settings_read_path`]).
//! Single-key requests and transactions skip that step, and check the copy as they execute
//! (`service`). Stale reads, and diagnostics on a node that cannot reach `main`, trust the copy
//! unless the node knows that a newer one exists.
//!
//! A node that has not yet learned that authentication is enabled admits everybody. So a read is
//! checked again after it has executed, and the leader rejects anonymous writes.

use super::{audit, lease_token};
use crate::auth::login::{Authenticator, Credentials, supervisor};
use crate::service::group::RequestContext;
use crate::service::users::{RequiredAccess, Users};
use axum::body::Body;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Request, header};
use raftwerk_core::ReadPath;
use raftwerk_net::listener::mark_relayed;
use raftwerk_net::problem::ApiError;
use raftwerk_net::tls::Remote;
use raftwerk_node::access::{Caller, ROOT};
use raftwerk_wire::client::{HEADER_FORWARDED, HEADER_SESSION};
use raftwerk_wire::routes::{Access, Freshness, Route};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// How long a diagnostic request waits for `main` before the local settings decide.
const DIAGNOSTIC_WAIT: Duration = Duration::from_millis(250);

/// The access that a route requires of this connection.
pub(crate) fn required_access(route: Route, remote: Option<&Remote>) -> RequiredAccess {
    let is_node = remote.is_some_and(|remote| remote.may_use_node_routes);
    match route.policy().access {
        Access::Public => RequiredAccess::Public,
        Access::NodeOrUser | Access::NodeOrRoot if is_node => RequiredAccess::Public,
        Access::User | Access::NodeOrUser => RequiredAccess::User,
        Access::Root | Access::NodeOrRoot | Access::Membership => RequiredAccess::Root,
    }
}

/// Whether a request has credentials for a route that needs them only on some connections. They are
/// checked on all, or a wrong password would pass a test such as `raftwerk status --check`.
fn has_optional_login(route: Route, request: &Parts) -> bool {
    let header = request.headers.get(header::AUTHORIZATION);
    // The handler of the statistics checks them itself, because it must work without a quorum.
    route.policy().access != Access::Public
        && route != Route::NodeStatistics
        && header.is_some_and(|header| !header.is_empty())
}

/// A request extension that holds the revision of the settings (users and roles) by which this node
/// identified the caller. Those settings may be outdated, so the request checks the revision as it
/// executes.
#[derive(Clone, Copy)]
pub(crate) struct UnconfirmedSettings(pub u64);

/// Whether executing the request will itself reveal that this node's users and roles are outdated.
/// Such a request need not wait for a quorum read of them first.
///
/// A write in a client session is excluded. It is retried across elections, and a newly elected
/// leader cannot tell at first whether the users and roles are current.
pub(crate) fn detects_outdated_settings(route: Route, request: &Parts) -> bool {
    let query = request.uri.query().unwrap_or_default();
    // Only the default way of updating the settings (a `Follower` read) is skipped, so a GET with
    // `read=stale` or `read=quorum` is excluded. With `node=`, another node may execute the
    // request. A query with `%` is excluded too, because percent-encoding could hide these
    // parameters.
    route.policy().users == Freshness::Late
        && !request.headers.contains_key(HEADER_SESSION)
        && settings_read_path(route, request) == Some(ReadPath::Follower)
        && !query.contains("node=")
        && !query.contains('%')
}

/// The kind of read that brings the cluster settings (users and roles) up to date before a request
/// is admitted. `None` for diagnostics and stale reads, which must also work on an isolated node.
pub(crate) fn settings_read_path(route: Route, request: &Parts) -> Option<ReadPath> {
    let has = |parameter| has_parameter(request, parameter);
    match route.policy().users {
        Freshness::Local => None,
        _ if !request.method.is_safe() => Some(ReadPath::Follower),
        _ if has("read=stale") => None,
        _ if has("read=quorum") => Some(ReadPath::Quorum),
        _ => Some(ReadPath::Follower),
    }
}

fn has_parameter(request: &Parts, parameter: &str) -> bool {
    let query = request.uri.query().unwrap_or_default();
    query.split('&').any(|pair| pair == parameter)
}

/// The headers that authenticate the same user when this node calls another node. By now,
/// [`authenticate`] has replaced the client's credentials with a token.
pub(crate) fn proxy_headers(request: &HeaderMap) -> HeaderMap {
    let token = request.get(header::AUTHORIZATION).cloned();
    let mut headers = HeaderMap::from_iter(token.map(|token| (header::AUTHORIZATION, token)));
    mark_relayed(&mut headers);
    headers
}

/// A request's credentials: its `Authorization` header, or else its client certificate.
pub(crate) fn credentials(
    route: Route,
    headers: &HeaderMap,
    remote: Option<&Remote>,
) -> Credentials {
    let header = headers.get(header::AUTHORIZATION);
    let is_join_request =
        route.policy().access == Access::Membership && !headers.contains_key(HEADER_FORWARDED);
    let name = remote.and_then(|remote| {
        if remote.is_node {
            is_join_request.then_some(ROOT)
        } else {
            remote.common_name.as_deref()
        }
    });
    // A joining node is no login of the user `root`.
    let client = remote.filter(|remote| !remote.is_node || header.is_some());
    let from = client.map(|remote| remote.address.ip());
    Credentials::new(header.map(HeaderValue::as_bytes), name, from)
}

/// Identifies the sender of a request, checks that it may use the route, and adds its
/// [`Caller`] as an extension.
///
/// Usually it also replaces the credentials with a token, in case the request is proxied to
/// another node. A certificate cannot be passed on, and a password should not be.
pub(crate) async fn authenticate(
    users: &Users,
    route: Route,
    request: Request<Body>,
) -> Result<Request<Body>, ApiError> {
    let (mut request, body) = request.into_parts();
    let remote = request.extensions.get::<Arc<Remote>>().map(Arc::as_ref);
    let required_access = match required_access(route, remote) {
        RequiredAccess::Public if has_optional_login(route, &request) => RequiredAccess::User,
        required_access => required_access,
    };
    if supervisor::is_from_supervisor(&request.headers) {
        request.extensions.insert(Caller::Supervisor);
    } else if detects_outdated_settings(route, &request)
        // Fast path: identify the caller by this node's copy of the users and roles, and leave
        // the credentials in the request. If execution shows that the copy was outdated, the
        // caller is identified again.
        && let Some((caller, revision)) =
            users.recognize(credentials(route, &request.headers, remote))
    {
        request.extensions.insert(caller);
        request.extensions.insert(UnconfirmedSettings(revision));
    } else if required_access != RequiredAccess::Public {
        match settings_read_path(route, &request) {
            Some(path) => users.main.read_settings(RequestContext::NODE, path).await?,
            None => refresh_if_reachable(users, &request).await?,
        }
        let presented = credentials(route, &request.headers, remote);
        let settings = users.node.settings();
        // A lease token allows only a few requests about one lease. Leave it in the request,
        // because the replacement token below would carry all of the user's permissions.
        if let Some((caller, scope)) = presented.lease_token(&settings.access)
            && lease_token::admits(scope, route, &request.uri)
        {
            request.extensions.insert(caller);
            request.extensions.insert(scope);
            return Ok(Request::from_parts(request, body));
        }
        let caller = users.identify(presented.clone(), required_access).await;
        let caller =
            caller.inspect_err(|_| audit::record_denial(users, route, &request, &presented))?;
        if let Ok(token) = Authenticator::relay_token(&settings.access, &caller, &presented) {
            let token = HeaderValue::try_from(token).expect("a token is plain text");
            request.headers.insert(header::AUTHORIZATION, token);
        }
        request.extensions.insert(caller);
    }
    Ok(Request::from_parts(request, body))
}

/// Updates the settings (users and roles) for a request that must also work on an isolated
/// node. The update is best effort, unless this node already knows that newer settings exist.
async fn refresh_if_reachable(users: &Users, request: &Parts) -> Result<(), ApiError> {
    let has_leader = users.main.leader.borrow().leader.is_some();
    if has_leader && !has_parameter(request, "read=stale") {
        let _ = timeout(
            DIAGNOSTIC_WAIT,
            users.main.sync_settings(RequestContext::NODE),
        )
        .await;
    }
    users.main.refresh_settings_if_stale().await
}
