//! An HTTP request, as handlers pass it to the service.

use super::{checks, query};
use crate::auth::lease_token;
use crate::auth::login::Credentials;
use crate::service::Requester;
use crate::service::group::{GroupHandle, RequestContext};
use crate::service::groups::{GroupRouter, HEADER_ROUTED, Scope, set_routed_range};
use axum::body::{Body, Bytes};
use axum::http::{HeaderMap, Method, Request};
use raftwerk_net::problem::ApiError;
use raftwerk_net::tls::Remote;
use raftwerk_node::access::Caller;
use raftwerk_wire::client::{HEADER_FORWARDED, HEADER_SESSION};
use raftwerk_wire::ranges::{HEADER_RANGE, MAIN};
use raftwerk_wire::routes::Route;
use std::net::IpAddr;
use std::sync::Arc;

/// An HTTP request whose body has been read.
#[derive(Clone)]
pub(crate) struct HttpCall {
    pub caller: Caller,
    /// Set if the caller was identified by this node's copy of the users and roles, which may be
    /// outdated. It holds the revision of that copy.
    pub unconfirmed: Option<u64>,
    /// Set if the request was authenticated by a lease token.
    pub lease_token: Option<lease_token::LeaseToken>,
    pub remote: Option<Arc<Remote>>,
    pub route: Route,
    pub method: Method,
    /// The path and query, as received.
    pub target: String,
    pub headers: HeaderMap,
    pub body: Bytes,
}

impl HttpCall {
    /// Reads the whole body.
    pub async fn read(request: Request<Body>, limit: usize) -> Result<HttpCall, ApiError> {
        let (mut parts, body) = request.into_parts();
        let body = raftwerk_net::request_body::read_limited(body, limit).await?;
        let target = parts
            .uri
            .path_and_query()
            .map_or("/", |target| target.as_str())
            .to_string();
        Ok(HttpCall {
            route: raftwerk_net::route::of(&parts.extensions),
            caller: parts.extensions.remove().unwrap_or_default(),
            lease_token: parts.extensions.remove(),
            remote: parts.extensions.remove(),
            unconfirmed: parts
                .extensions
                .get::<checks::UnconfirmedSettings>()
                .map(|unconfirmed| unconfirmed.0),
            method: parts.method,
            target,
            headers: parts.headers,
            body,
        })
    }

    pub fn query(&self) -> &str {
        self.target.split_once('?').map_or("", |(_, query)| query)
    }

    /// The query parameters. The middleware has already rejected unknown ones.
    pub fn parameters(&self) -> Result<query::QueryParams, ApiError> {
        query::QueryParams::read(self.query())
    }

    pub fn path(&self) -> &str {
        self.target
            .split_once('?')
            .map_or(&self.target, |(path, _)| path)
    }

    /// The number at the end of the path.
    pub fn id(&self) -> Option<u64> {
        let last = self.path().rsplit('/').next()?;
        last.parse().ok()
    }

    pub fn forwarded(&self) -> bool {
        self.headers.contains_key(HEADER_FORWARDED)
    }

    /// The group that the request selects, or else `main`.
    pub async fn group(&self, groups: &GroupRouter) -> Result<Arc<GroupHandle>, ApiError> {
        let name = self.headers.get(HEADER_RANGE);
        let name = name.map_or(MAIN.as_bytes(), |name| name.as_bytes());
        groups.named(name, self.forwarded()).await
    }

    pub fn is_read(&self) -> bool {
        matches!(self.method, Method::GET | Method::HEAD)
    }

    /// Whether the request names a range.
    pub fn names_range(&self) -> bool {
        self.headers.contains_key(HEADER_RANGE)
    }

    /// Whether a node routed the request to a range other than `main`.
    pub fn is_routed_to_range(&self) -> bool {
        self.headers.contains_key(HEADER_ROUTED)
            && self
                .headers
                .get(HEADER_RANGE)
                .is_some_and(|name| name != MAIN)
    }

    /// A copy of the request, as if the client had selected `range`.
    pub fn selecting(&self, range: &str) -> HttpCall {
        let mut call = self.routed_to(range);
        call.headers.remove(HEADER_ROUTED);
        call
    }

    /// A copy of the request, routed to one range.
    pub fn routed_to(&self, range: &str) -> HttpCall {
        let mut call = self.clone();
        set_routed_range(&mut call.headers, range);
        call
    }
}

impl Requester for HttpCall {
    fn scope(&self) -> Scope<'_> {
        self.headers
            .get(HEADER_RANGE)
            .map_or(Scope::ByKeys, |name| Scope::Named(name.as_bytes()))
    }

    fn credentials(&self) -> Credentials {
        checks::credentials(self.route, &self.headers, self.remote.as_deref())
    }

    fn address(&self) -> Option<IpAddr> {
        self.remote.as_ref().map(|remote| remote.address.ip())
    }

    fn origin(&self) -> RequestContext<'_> {
        RequestContext {
            caller: &self.caller,
            forwarded: self.forwarded(),
            // A node that routes a request sets the range header too, which does not count.
            has_explicit_range: self.names_range() && !self.is_routed_to_range(),
            // Checking this header is enough: a request that has it is rejected unless it also has
            // a sequence number, and its route supports sessions.
            has_session: self.headers.contains_key(HEADER_SESSION),
            unconfirmed_settings: self.unconfirmed,
            // The remaining fields keep their defaults.
            ..RequestContext::NODE
        }
    }
}
