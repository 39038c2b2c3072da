//! Authenticates the requests that `raftwerk play` serves itself, by the same rules as a node.
//!
//! The supervisor records the keys and values of all nodes, and outlives them. It cannot leave the
//! decision to a node, because those that still run may not know that authentication is enabled. So
//! each node reports its users in its event stream, and the supervisor keeps the newest copy.

use crate::auth::login::{Authenticator, Credentials, has_changed_password};
use crate::console::observe;
use crate::encoding::json::json;
use crate::http::checks::credentials;
use crate::http::sign_in;
use crate::http::sign_in::{ErrorStyle, Visit};
use axum::extract::{Extension, Request, State};
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use raftwerk_channels::observe::Observer;
use raftwerk_channels::settings::LocalSettings;
use raftwerk_net::problem::ApiError;
use raftwerk_net::tls::Remote;
use raftwerk_node::access::{Access, Caller};
use raftwerk_wire::access::{AccessError, Token};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::routes::Route;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use tokio::sync::watch;

/// A node's users and roles. It includes the token secret, so only the supervisor may receive it.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct AccessReport {
    /// The settings revision of `access`.
    revision: u64,
    /// The newest revision in which authentication is enabled. The node may not have applied it.
    enabled_revision: u64,
    access: Access,
    /// See [`Observer::marker`]. The supervisor's own history needs it.
    #[serde(default)]
    marker: u64,
}

/// Produces the reports for one event stream.
pub(crate) struct AccessReporter<'a> {
    /// `None` unless the subscriber is the supervisor.
    settings: Option<&'a LocalSettings>,
    observer: &'a Observer,
    /// The two revisions and the marker of the last report.
    reported: (u64, u64, u64),
}

impl<'a> AccessReporter<'a> {
    pub fn new(settings: &'a LocalSettings, observer: &'a Observer, subscriber: &Caller) -> Self {
        AccessReporter {
            settings: (*subscriber == Caller::Supervisor).then_some(settings),
            observer,
            reported: (0, 0, 0),
        }
    }

    /// The log index before which the subscriber may see no values.
    pub fn marker(&self) -> u64 {
        self.observer.marker()
    }

    /// The JSON of a report, if the settings or the marker have changed since the last one.
    pub fn poll(&mut self) -> Option<String> {
        let applied = self.settings?.get();
        let enabled_revision = self.settings?.known().enabled;
        let marker = self.marker();
        let revisions = (applied.revision, enabled_revision, marker);
        if std::mem::replace(&mut self.reported, revisions) == revisions {
            return None;
        }
        let report = AccessReport {
            revision: applied.revision,
            enabled_revision,
            access: applied.access.clone(),
            marker,
        };
        Some(serde_json::to_string(&report).expect("all map keys are strings"))
    }
}

/// The supervisor's copy of the users and roles.
pub struct SupervisorGate {
    newest: watch::Sender<Arc<AccessReport>>,
    logins: Authenticator,
}

impl Default for SupervisorGate {
    fn default() -> Self {
        SupervisorGate {
            newest: watch::Sender::default(),
            logins: Authenticator::new(None),
        }
    }
}

impl SupervisorGate {
    /// Takes over whatever is newer in a node's report.
    pub fn on_report(&self, report: AccessReport) {
        self.newest.send_modify(|newest| {
            let newest = Arc::make_mut(newest);
            newest.enabled_revision = newest.enabled_revision.max(report.enabled_revision);
            newest.marker = newest.marker.max(report.marker);
            if report.revision > newest.revision {
                newest.revision = report.revision;
                newest.access = report.access;
            }
        });
    }

    /// Checks that a caller may see all keys. Call this after reading the events to send, because
    /// the report that protects an event arrives before it.
    ///
    /// # Errors
    /// Authentication is or may be enabled, and the caller lacks the root role, or its password has
    /// changed.
    pub fn check_root(&self, caller: &Caller) -> Result<(), ApiError> {
        let newest = self.newest.borrow();
        if !newest.access.enabled && newest.enabled_revision > newest.revision {
            let message = "authentication may be enabled, but no node has applied that change yet. \
                           Try again shortly. If `raftwerk access enable` has failed, repeat it";
            return Err(ApiError::new(ErrorKind::Starting, message));
        }
        if has_changed_password(&newest.access, caller) {
            return Err(AccessError::BadToken.into());
        }
        Ok(newest.access.permissions(caller)?.root()?)
    }

    /// The log index before which nobody may see values.
    #[must_use]
    pub fn marker(&self) -> u64 {
        self.newest.borrow().marker
    }

    /// Waits until [`Self::check_root`] fails.
    pub async fn no_longer_root(&self, caller: &Caller) {
        let mut changes = self.newest.subscribe();
        while self.check_root(caller).is_ok() && changes.changed().await.is_ok() {}
    }
}

#[derive(Serialize)]
struct Login {
    user: Option<String>,
    /// Replaces the password for the event stream.
    token: Option<Token>,
}

/// The supervisor's response to the console's probe. It is empty unless the browser has sent a valid
/// password, or needs none.
pub async fn console_token(
    State(gate): State<Arc<SupervisorGate>>,
    Extension(remote): Extension<Arc<Remote>>,
    headers: HeaderMap,
) -> Response {
    let newest = Arc::clone(&gate.newest.borrow());
    let password = match credentials(Route::ConsoleProbe, &headers, Some(&remote)) {
        password @ Credentials::Password(..) => password,
        _ => Credentials::None,
    };
    let Ok(caller) = gate.logins.identify(&newest.access, password).await else {
        return StatusCode::NO_CONTENT.into_response();
    };
    let seconds = gate.logins.token_seconds;
    let token = gate.logins.token(&newest.access, &caller).ok();
    let login = Login {
        token: token.map(|token| Token { token, seconds }),
        user: match caller {
            Caller::User(name, ..) => Some(name),
            Caller::Anonymous | Caller::Supervisor => None,
        },
    };
    let body = json(StatusCode::OK, &login);
    ([("cache-control", "no-store")], body).into_response()
}

/// Middleware that requires the root role under `/v1/`, and a user for the console's page. It adds
/// the [`Caller`] as an extension. The tutorial and the playground need no login.
pub async fn authenticate(
    State(gate): State<Arc<SupervisorGate>>,
    mut request: Request,
    next: Next,
) -> Response {
    if Visit::of(&request) == Some(Visit::SignOut) {
        return sign_in::sign_out_page();
    }
    let route = raftwerk_net::route::of(request.extensions());
    let is_api = route.is_native();
    if !is_api && !sign_in::selects_console(&request) {
        return next.run(request).await;
    }
    observe::restore_headers(route, &mut request);
    let error_style = ErrorStyle::of(&request);
    let remote = request.extensions().get::<Arc<Remote>>().map(Arc::as_ref);
    let presented = credentials(route, request.headers(), remote);
    let newest = Arc::clone(&gate.newest.borrow());
    let result = async {
        let caller = gate.logins.identify(&newest.access, presented).await?;
        if is_api {
            gate.check_root(&caller)?;
        }
        request.extensions_mut().insert(caller);
        Ok(next.run(request).await)
    };
    let mut response = result
        .await
        .unwrap_or_else(|error| error_style.render(error));
    error_style.add_challenge(&mut response);
    response
}
