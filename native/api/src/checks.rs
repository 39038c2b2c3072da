//! Who may use which route while users are enabled. Whatever is not listed in [`need`] is for root.
//!
//! **Outdated settings.** A node confirms with the leader that its settings are current before it
//! judges a request. Only what has to work without a leader, such as a stale read, is judged by the
//! settings at hand, unless newer ones are known to exist. A node that has not even heard that users
//! are enabled admits everybody, so reads are checked again afterwards, and the leader refuses the
//! writes of such a node.

use super::group::Group;
use super::local_node::LocalNode;
use crate::login::{Credentials, Logins, supervisor};
use axum::body::Body;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Request, header};
use raftwerk_net::problem::ApiError;
use raftwerk_net::tls::Remote;
use raftwerk_node::access::{Caller, Change, ROOT};
use raftwerk_wire::access::AccessError;
use raftwerk_wire::client::HEADER_FORWARDED;
use std::net::IpAddr;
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

/// Finds out who has sent a request.
pub(super) struct Users {
    node: Arc<LocalNode>,
    main: Arc<Group>,
    pub logins: Logins,
}

impl Users {
    pub fn new(main: &Arc<Group>, token_seconds: Option<u64>) -> Users {
        Users {
            node: Arc::clone(&main.node),
            main: Arc::clone(main),
            logins: Logins::new(token_seconds),
        }
    }

    /// A token for a name and a password.
    pub async fn log_in(
        &self,
        user: String,
        password: String,
        from: Option<IpAddr>,
    ) -> Result<String, AccessError> {
        let caller = self
            .identify(Credentials::Password(user, password, from), Need::User)
            .await?;
        self.logins.token(&self.node.settings().access, &caller)
    }

    /// Changes users or roles, if the caller is root in the very settings that are changed.
    pub async fn change_access<E: From<ApiError> + From<AccessError>>(
        &self,
        caller: &Caller,
        change: Change,
    ) -> Result<(), E> {
        self.main
            .change_settings(|settings| {
                settings.access.rights(caller)?.root()?;
                Ok(settings.access.change(change.clone())?)
            })
            .await
    }

    /// Checks a request, adds its [`Caller`] as an extension, and replaces its credentials by a token:
    /// a certificate cannot be passed on, and a password should not.
    pub(super) async fn admit(&self, request: Request<Body>) -> Result<Request<Body>, ApiError> {
        let (mut request, body) = request.into_parts();
        let remote = request.extensions.get::<Arc<Remote>>().map(Arc::as_ref);
        let need = need(request.uri.path(), remote);
        if supervisor::is_from_supervisor(&request.headers) {
            request.extensions.insert(Caller::Supervisor);
        } else if need != Need::Anybody {
            self.main
                .refresh_settings(!works_without_leader(&request))
                .await?;
            let caller = self.identify(credentials(&request, remote), need).await?;
            if let Ok(token) = Logins::proxy_token(&self.node.settings().access, &caller) {
                let token = HeaderValue::try_from(token).expect("a token is plain text");
                request.headers.insert(header::AUTHORIZATION, token);
            }
            request.extensions.insert(caller);
        }
        Ok(Request::from_parts(request, body))
    }

    /// The caller with these credentials, if it is one that is needed.
    pub(super) async fn identify(
        &self,
        shown: Credentials,
        need: Need,
    ) -> Result<Caller, AccessError> {
        let caller = self
            .logins
            .identify(&self.node.settings().access, shown)
            .await?;
        if need == Need::Root {
            self.node.authorize(&caller, |rights| rights.root())?;
        }
        Ok(caller)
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
    let from = remote.map(|remote| remote.address.ip());
    Credentials::new(header.map(HeaderValue::as_bytes), name, from)
}
