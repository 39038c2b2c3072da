//! Selects the HTTP requests for the audit log, and reads their results from the responses.
//!
//! The middleware opens the entry. If a request needs parsing, its handler then adds the details.

use super::query::{self, QueryParams};
use super::response::HttpResult;
use crate::auth::audit::{Action, AuditLog, Entry, Outcome};
use crate::auth::login::Credentials;
use crate::service::users::Users;
use axum::Extension;
use axum::body::Body;
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method, Request, StatusCode, Uri};
use raftwerk_kv::Keys;
use raftwerk_net::listener::is_relayed;
use raftwerk_net::tls::Remote;
use raftwerk_node::access::Caller;
use raftwerk_wire::client::{HEADER_FORWARDED, HEADER_REVISION};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::HEADER_RANGE;
use raftwerk_wire::routes::{self, NodeParameter, Route};
use std::sync::Arc;

/// The extractor with which a handler adds details. It is `None` unless the request is logged.
pub type Audit = Option<Extension<Arc<Entry>>>;

/// Opens the entry of an authenticated request, if it needs one, and adds it as an extension.
pub fn open(log: &Arc<AuditLog>, route: Route, request: &mut Request<Body>) -> Option<Arc<Entry>> {
    let actions = actions(log, route, request.method(), request.uri())?;
    let remote = request.extensions().get::<Arc<Remote>>()?;
    if remote.may_use_node_routes && is_logged_by_sender(route, request.headers()) {
        return None;
    }
    let caller = request.extensions().get().unwrap_or(&Caller::Anonymous);
    let entry = Arc::new(log.open(caller, remote, actions));
    if let Some(range) = request.headers().get(HEADER_RANGE) {
        entry.set_range(range.as_bytes());
    }
    request.extensions_mut().insert(Arc::clone(&entry));
    Some(entry)
}

/// Records the result of a request.
pub fn close(entry: &Entry, result: &HttpResult) {
    let status = match result {
        Ok(response) => response.status().as_u16(),
        Err(error) => error.kind().status(),
    };
    entry.set_outcome(outcome(status));
    let Ok(response) = result else { return };
    let header = |name| response.headers().get(name)?.to_str().ok();
    if let Some(revision) = header(HEADER_REVISION).and_then(|text| text.parse().ok()) {
        entry.set_revision(revision);
    }
    if let Some(range) = header(HEADER_RANGE) {
        entry.set_range(range.as_bytes());
    }
}

/// Records a request that was not admitted to its route, if its sender is a user.
pub fn record_denial(users: &Users, route: Route, request: &Parts, presented: &Credentials) {
    let log = &users.node.audit;
    if let Some(actions) = actions(log, route, &request.method, &request.uri)
        && let Some(remote) = request.extensions.get::<Arc<Remote>>()
        && let Some((caller, _)) = users.recognize(presented.clone())
    {
        let entry = log.open(&caller, remote, actions);
        entry.set_outcome(outcome(ErrorKind::Denied.status()));
    }
}

fn outcome(status: u16) -> Outcome {
    match StatusCode::from_u16(status) {
        Ok(code) if code.is_success() => Outcome::Done,
        Ok(code) if !ErrorKind::Unrecognized(status).may_have_executed() => {
            Outcome::Rejected(code.to_string())
        }
        _ => Outcome::Unknown,
    }
}

/// Whether another node has passed the request on for its client. Nodes do that on only a few of the
/// audited routes, so the headers hide no other request.
fn is_logged_by_sender(route: Route, headers: &HeaderMap) -> bool {
    match route {
        Route::Backup => headers.contains_key(HEADER_FORWARDED) || is_relayed(headers),
        Route::Recording => is_relayed(headers),
        _ => route.policy().node == NodeParameter::Proxy && is_relayed(headers),
    }
}

/// What a request does, as far as its URL tells. `None` if it is not logged.
pub(crate) fn actions(
    log: &AuditLog,
    route: Route,
    method: &Method,
    uri: &Uri,
) -> Option<Vec<Action>> {
    let is_logged = match route.policy().audit {
        routes::Audit::No => false,
        routes::Audit::ByKey => log.has_prefixes(),
        routes::Audit::Always => true,
    };
    if !is_logged || !route.allows(method.as_str()) {
        return None;
    }
    let path = uri.path();
    let query = || QueryParams::read(uri.query().unwrap_or_default()).ok();
    let action = match route {
        Route::PutKey => log.put(&query::key(path).ok()?)?,
        Route::DeleteKey => log.delete(&Keys::One(query::key(path).ok()?.into()))?,
        Route::Txn | Route::RevokeLease => return Some(Vec::new()),
        Route::Backup => Action::backup(),
        Route::ChangeAccess => Action::new("change users or roles"),
        Route::ApplyAccess => Action::access_file(query()?.flag("dry_run").ok()?),
        Route::ChangeMembers => Action::new("change the members"),
        Route::RemoveMember => Action::new("remove a member"),
        Route::ReserveId => Action::new("reserve a node ID"),
        Route::Transfer => Action::transfer(None),
        Route::ChangeRanges => Action::new("change the ranges"),
        Route::Chaos => Action::new("inject a fault"),
        Route::Recording => Action::new("download a recording"),
        Route::DisarmAlarms => {
            Action::alarm("disarm", query()?.text("alarm").ok()?.unwrap_or("NOSPACE"))
        }
        Route::Compact => Action::compact(query()?.number("revision").ok()?),
        Route::Restore => match query()?.text("do").ok()?? {
            step @ ("begin" | "finish" | "abort") => Action::new(format!("{step} a restore")),
            "merge" => Action::new("begin a restore that merges keys"),
            "recover" => Action::new("begin a recovery"),
            _ => return None,
        },
        _ => Action::new(format!("{method} {}", route.path())),
    };
    Some(vec![action])
}
