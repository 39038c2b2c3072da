//! The client protocols: HTTP, the etcd v3 API and DNS.
//!
//! Handlers parse a request, submit it to `service`, and encode the reply. The modules form layers.
//! Each uses only those in the rows above its own, which `layers.rs` checks.
//!
//! | Layer | Role |
//! |---|---|
//! | `limits` | Bounds on requests and responses |
//! | `options`, `auth`, `encoding`, `forwarding` | Flags; passwords and tokens; large and binary messages; the connections that carry forwarded requests |
//! | `service` | Every operation that more than one protocol uses, and the messages that forward them |
//! | `monitor` | Background checks of health, memory and replica consistency |
//! | `http`, `etcd`, `dns` | The three client protocols |
//! | `console` | The routes behind the web UI's console |
//! | `routes`, `forwarded` | The middleware and status routes; the receiving side of forwarding |
//!
//! | Route | Module |
//! |---|---|
//! | `/v1/kv`, `/v1/kv/{key}` | `http::kv` |
//! | `/v1/browse`, `/v1/versions` | `console::browse` |
//! | `/v1/txn` | `http::txn` |
//! | `/v1/leases`, `/v1/leases/{id}` | `http::leases` |
//! | `/v1/watch` | `http::watch` |
//! | `/v1/backup` | `http::backup` |
//! | `/v1/restore` | `http::restore` |
//! | `/v1/sessions`, `/v1/sessions/{id}` | `http::sessions` |
//! | `/v1/cluster`, `/healthz`, `/readyz`, `/metrics` | `routes::status` |
//! | `/v1/cluster/members`, `/v1/cluster/members/{id}`, `/v1/cluster/transfer` | `http::members` |
//! | `/v1/compact`, `/v1/alarms` | `http::maintenance` |
//! | `/v1/ranges`, `/v1/ranges/plan` | `http::ranges` |
//! | `/v1/tokens`, `/v1/access` | `http::users` |
//! | `/poll` | `console::poll` |
//! | `/v1/observe` | `console::observe` |
//! | `/v1/cluster/console` | `console::probe` |
//! | `/v1/past` | `console::history` |
//! | `/v1/figures` | `console::stats` |
//! | `/v1/chaos` | `console::chaos` |
//! | `/v1/peer` | here, then `raftwerk_peers::accept` |
//! | `/v1/openapi.json` | `http::openapi` |
//! | gRPC, `/v3/` | `etcd` |
//! | anything outside `/v1/` | the embedded web UI |
//!
//! Every error is `application/problem+json`, and every wait and body is bounded. Cross-origin requests
//! are rejected (`raftwerk_net::guard`). New routes under `/v1/` require root by default (`http::checks`).
//! Parameters, headers and bodies that `http::openapi` does not list are rejected (`http::validation`).

pub mod auth;
pub mod console;
pub mod dns;
pub mod encoding;
pub mod etcd;
mod forwarded;
pub mod forwarding;
pub mod http;
#[cfg(test)]
mod layers;
pub mod limits;
mod monitor;
pub mod options;
mod routes;
mod service;

// Parsers of untrusted input are public so that `tests/decoders` can test them.
#[doc(hidden)]
pub use http::kv::session;

pub use http::restore::HEADER_REVISION_LEAD;
pub use monitor::tasks::report_panics;
pub use options::{ApiOptions, NodeInfo, PageFn};
pub use service::backup::{BackupSchedule, users_of};
pub use service::groups::old_map;
pub use service::local_node::NodeChannels;

use crate::limits::PEER_READ_BYTES;
use axum::Router;
use axum::body::Body;
use axum::extract::{FromRef, State};
use axum::http::{HeaderMap, HeaderValue, Method, Request, header};
use axum::response::IntoResponse;
use axum::routing::{MethodRouter, any, delete, get, post};
use console::Console;
use console::stats::Sampler;
use console::{browse, chaos, history, observe, poll, probe, stats};
use etcd::Etcd;
use futures_util::Stream;
use futures_util::future::BoxFuture;
use http::response::HttpResult;
use http::{
    backup, kv, leases, maintenance, members, ranges, restore, sessions, txn, users, watch,
    websocket,
};
use hyper::upgrade::OnUpgrade;
use monitor::{comparison, health, memory_alarm};
use raftwerk_net::shutdown::{ShutdownPhase, reached};
use raftwerk_wire::client::health::HealthProblem;
use routes::middleware::HttpState;
use routes::{middleware, status};
use service::backup::run_schedule;
use service::group::{GroupHandle, ReplicaHandle};
use service::groups::GroupRouter;
use service::local_node::LocalNode;
use service::ranges::Ranges;
use service::relay;
use service::users::Users;

use http::websocket::Upgrade;
use monitor::tasks::supervise;
use raftwerk_net::grpc::{CallHeaders, Messages, Responses};
use raftwerk_net::listener;
use raftwerk_net::problem::ApiError;
use raftwerk_net::tls::Remote;
use raftwerk_wire::frame::MAX_FRAME_BYTES;
use raftwerk_wire::problem::ErrorKind;
use std::sync::Arc;

/// The components that serve a node's clients. A handler extracts the ones it needs as its `State`.
pub struct Api {
    groups: Arc<GroupRouter>,
    users: Arc<Users>,
    http_state: Arc<HttpState>,
    etcd: Arc<Etcd>,
    console: Arc<Console>,
    ranges: Arc<Ranges>,
    sampler: Arc<Sampler>,
    profile: etcd::Profile,
}

/// The router's state. The macro below lets a handler extract each component from it.
#[derive(Clone)]
struct RouterState(Arc<Api>);

macro_rules! parts {
    ($($part:ty = $($field:ident).+;)*) => {$(
        impl FromRef<RouterState> for Arc<$part> {
            fn from_ref(parts: &RouterState) -> Arc<$part> {
                Arc::clone(&parts.0.$($field).+)
            }
        }
    )*};
}

parts! {
    GroupRouter = groups;
    GroupHandle = groups.main;
    Users = users;
    HttpState = http_state;
    Etcd = etcd;
    Console = console;
    Ranges = ranges;
    Sampler = sampler;
}

/// The documented routes. Tests require a new one in `openapi` and in `native/tests/cluster/users/routes.rs`.
fn table() -> Vec<(&'static str, MethodRouter<RouterState>)> {
    let key = get(kv::get).put(kv::put).delete(kv::delete);
    let lease = get(leases::show).post(leases::renew).delete(leases::revoke);
    let members = get(members::list).post(members::change);
    vec![
        ("/v1/kv", get(kv::list)),
        ("/v1/kv/{*key}", key),
        ("/v1/kv/", any(kv::no_key)),
        ("/v1/browse", get(browse::browse)),
        ("/v1/versions", get(browse::versions)),
        ("/v1/txn", post(txn::txn)),
        ("/v1/leases", get(leases::list).post(leases::grant)),
        ("/v1/leases/{id}", lease),
        ("/v1/watch", get(watch::watch)),
        ("/v1/backup", get(backup::backup)),
        ("/v1/restore", post(restore::restore)),
        ("/v1/compact", post(maintenance::compact)),
        (
            "/v1/alarms",
            get(maintenance::alarms).delete(maintenance::alarms),
        ),
        ("/v1/sessions", post(sessions::open)),
        ("/v1/sessions/{id}", delete(sessions::close)),
        ("/v1/tokens", post(users::token)),
        ("/v1/access", get(users::list).post(users::change)),
        ("/v1/cluster", get(status::cluster)),
        ("/v1/cluster/members", members),
        ("/v1/cluster/members/{id}", delete(members::remove)),
        ("/v1/cluster/transfer", post(members::transfer)),
        ("/v1/ranges", get(ranges::list).post(ranges::change)),
        ("/v1/ranges/plan", post(ranges::preview)),
        ("/v1/observe", get(observe::observe)),
        ("/v1/past", get(history::history_handler)),
        ("/v1/figures", get(stats::cluster_stats_handler)),
        ("/v1/chaos", post(chaos::chaos)),
        ("/v1/peer", get(peer)),
        ("/v1/openapi.json", get(routes::openapi)),
        ("/metrics", get(status::metrics)),
        ("/healthz", get(status::healthz)),
        ("/readyz", get(status::readyz)),
    ]
}

/// The paths of the documented routes, for the test that compares them with `openapi`.
#[doc(hidden)]
#[must_use]
pub fn paths() -> Vec<&'static str> {
    table().into_iter().map(|(path, _)| path).collect()
}

/// The routes between nodes, the console's probe and the routes of etcd, which `openapi` does not describe.
fn undocumented() -> Vec<(&'static str, MethodRouter<RouterState>)> {
    vec![
        ("/v1/cluster/ids", post(members::reserve)),
        (stats::PEER_STATS_PATH, get(stats::node_stats_handler)),
        (probe::PATH, get(probe::probe)),
        ("/v3/{*method}", any(etcd::gateway::serve)),
        ("/v3beta/{*method}", any(etcd::gateway::serve)),
        ("/ranges/{range}/v3/{*method}", any(etcd::gateway::serve)),
        ("/ranges/{range}/version", get(etcd::probes::version)),
        ("/version", get(etcd::probes::version)),
        ("/health", get(etcd::probes::health)),
        ("/livez", get(status::healthz)),
        ("/livez/serializable_read", get(status::healthz)),
        ("/readyz/{check}", get(etcd::probes::checks::ready)),
    ]
}

/// The paths of all routes except static pages, for the test of their permissions.
#[doc(hidden)]
#[must_use]
pub fn all_paths() -> Vec<&'static str> {
    let all = table().into_iter().chain(undocumented());
    all.map(|(path, _)| path).collect()
}

impl Api {
    /// Creates the API components.
    #[must_use]
    pub fn new(options: &ApiOptions, info: NodeInfo, shared: NodeChannels) -> Api {
        let node = Arc::new(LocalNode::new(options, &info, &shared));
        let NodeChannels {
            inbox,
            observer,
            metrics,
            leader,
            ..
        } = shared;
        let profile = etcd::Profile::new(options, &info);
        let replica = ReplicaHandle {
            id: node.id.main_replica(),
            inbox,
            observer,
            metrics,
            stopped: None,
        };
        let main = Arc::new(GroupHandle::for_main(node, leader, replica));
        let users = Arc::new(Users::new(&main, options.token_seconds));
        let groups = Arc::new(GroupRouter::new(Arc::clone(&main), Arc::clone(&users)));
        Api {
            etcd: Arc::new(Etcd::new(groups.clone(), users.clone(), options, &info)),
            console: Arc::new(Console::new(options)),
            ranges: Arc::new(Ranges::new(&groups)),
            sampler: Arc::new(Sampler::new(
                groups.clone(),
                users.clone(),
                info.data.clone(),
            )),
            http_state: Arc::new(HttpState::new(&main, users.clone(), options, info)),
            groups,
            users,
            profile,
        }
    }

    /// Serves until the node stops, then finishes the requests in progress.
    pub async fn serve(
        self: Arc<Self>,
        listeners: impl Stream<Item = listener::Listener>,
        dns: impl Stream<Item = dns::Sockets>,
    ) {
        let main = &self.groups.main;
        let routes = Api::routes(Arc::clone(&self));
        let phases = main.node.phases.clone();
        let capacity = Arc::clone(&main.node.permits.capacity);
        tokio::select! {
            () = listener::serve(listeners, routes, Some(self.clone()), capacity, phases) => {}
            () = supervise("member list", etcd::maintain_member_list(main, &self.profile)) => {}
            () = supervise("statistics", self.sampler.run()) => {}
            () = supervise("backup", run_schedule(&self.groups)) => {}
            () = supervise("memory limit", memory_alarm::run(&self.groups)) => {}
            () = supervise("health", health::monitor(&self.groups)) => {}
            () = supervise("replica comparison", comparison::run(&self.groups, &self.ranges)) => {}
            () = supervise("relay", relay::run(main)) => {}
            () = supervise("DNS", dns::serve(main, dns)) => {}
        }
    }

    /// Replaces the problems that the check named `check` adds to this node's status.
    pub fn report(&self, check: &'static str, problems: Vec<HealthProblem>) {
        self.groups.node.set_findings(check, problems);
    }

    /// Call after [`Api::serve`]. Gives cancelled lock calls a moment to release their locks.
    pub async fn finish(&self) {
        self.etcd.finish_lock_cleanups().await;
    }

    fn routes(server: Arc<Api>) -> Router {
        let mut routes = poll::routes();
        for (path, route) in table().into_iter().chain(undocumented()) {
            routes = routes.route(path, route);
        }
        routes
            .fallback(fallback_route)
            .method_not_allowed_fallback(wrong_method)
            .layer(axum::middleware::from_fn_with_state(
                Arc::clone(&server.http_state),
                middleware::handle,
            ))
            .with_state(RouterState(server))
    }
}

impl listener::Protocols for Api {
    fn call(
        self: Arc<Self>,
        head: CallHeaders,
        remote: &Arc<Remote>,
        requests: Messages,
    ) -> Responses {
        etcd::call(Arc::clone(&self.etcd), head, remote, requests)
    }

    fn exclusion(&self) -> tokio::sync::watch::Receiver<bool> {
        self.groups.node.peers.records.exclusion()
    }

    fn max_calls(&self) -> usize {
        self.etcd.max_streams
    }

    fn max_message_bytes(&self) -> usize {
        self.groups.node.request_limits.value_bytes + limits::GRPC_EXCESS_BYTES
    }

    fn serve_forwarded(&self, upgrade: OnUpgrade) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            forwarded::serve(&self.groups, upgrade)
                .await
                .unwrap_or_default()
        })
    }
}

/// `GET /v1/peer`: accepts a WebSocket connection from another node.
async fn peer(
    State(main): State<Arc<GroupHandle>>,
    headers: HeaderMap,
    upgrade: Upgrade,
) -> HttpResult {
    if headers.contains_key(header::ORIGIN) {
        let message = "this route is for other nodes, not for browsers";
        return Err(ApiError::new(ErrorKind::ForeignOrigin, message));
    }
    let upgrade = websocket::open(upgrade)?;
    let upgrade = upgrade
        .read_buffer_size(PEER_READ_BYTES)
        .max_message_size(MAX_FRAME_BYTES)
        .max_frame_size(MAX_FRAME_BYTES);
    let peers = Arc::clone(&main.node.peers);
    let introduction = raftwerk_peers::introduction::respond(&peers, &headers);
    let mut response = upgrade.on_upgrade(async move |socket| {
        let stopped = reached(main.node.phases.clone(), ShutdownPhase::Stopped);
        raftwerk_peers::accept::serve(&main.node.peers, headers, socket, stopped).await;
    });
    // Tell the peer this node's version, and whether authentication is enabled.
    peers.levels.add_to(response.headers_mut());
    response.headers_mut().extend(introduction);
    Ok(response)
}

/// Serves the web UI for paths without a route, or returns 404.
async fn fallback_route(
    State(http_state): State<Arc<HttpState>>,
    request: Request<Body>,
) -> HttpResult {
    let path = request.uri().path();
    let page = match http_state.page {
        Some(page) if !path.starts_with("/v1/") => {
            // A debug build reads the file from disk, which must not delay heartbeats.
            let path = path.to_string();
            let headers = request.headers().clone();
            let found = raftwerk_net::background::run(move || page(&path, &headers));
            found.await.ok().flatten()
        }
        _ => None,
    };
    let Some(page) = page else {
        let detail = format!("no route for {path}; API routes start with /v1/");
        return Err(ApiError::new(ErrorKind::NoSuchPath, detail));
    };
    if matches!(*request.method(), Method::GET | Method::HEAD) {
        return Ok(page);
    }
    let mut rejected = wrong_method(request).await.into_response();
    let reads = HeaderValue::from_static("GET,HEAD");
    rejected.headers_mut().insert(header::ALLOW, reads);
    Ok(rejected)
}

/// 405, as a problem document.
pub async fn wrong_method(request: Request<Body>) -> ApiError {
    let method = request.method();
    let path = request.uri().path();
    let detail = format!("{path} does not support {method}; see the Allow header");
    ApiError::new(ErrorKind::WrongMethod, detail)
}
