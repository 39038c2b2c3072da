//! The client protocols: HTTP, the etcd v3 API and DNS.
//!
//! Handlers parse a request, submit it to `service`, and encode the reply. The modules form layers.
//! Each uses only those in the rows above its own, which `layers.rs` checks.
//!
//! | Layer | Role |
//! |---|---|
//! | `limits`, `problems` | Bounds on requests and responses; common errors |
//! | `options`, `auth`, `encoding`, `forwarding` | Flags; passwords and tokens; large and binary messages; the connections that carry forwarded requests |
//! | `service` | Every operation that more than one protocol uses, and the messages that forward them |
//! | `monitor` | Background checks of health, memory and replica consistency |
//! | `http`, `etcd`, `dns` | The three client protocols |
//! | `console` | The routes behind the web UI's console |
//! | `routes`, `forwarded` | The middleware and status routes; the receiving side of forwarding |
//!
//! `raftwerk_wire::routes` lists the HTTP routes with their policies, which `routes::middleware`
//! applies. `dispatch` below names their handlers. `etcd::methods` has both for etcd's methods.
//!
//! Every error is `application/problem+json`, and every wait and body is bounded. Cross-origin requests
//! are rejected (`raftwerk_net::guard`). Parameters, headers and bodies that `http::openapi` does not
//! list are rejected (`http::validation`).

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
pub mod problems;
mod routes;
mod service;

// Parsers of untrusted input are public so that `tests/decoders` can test them.
#[doc(hidden)]
pub use http::kv::session;

pub use auth::login::secrets::random_secret;
pub use http::restore::HEADER_REVISION_LEAD;
pub use monitor::tasks::report_panics;
pub use options::{ApiOptions, NodeInfo, PageFn};
pub use service::backup::{BackupSchedule, users_of};
pub use service::groups::old_map;
pub use service::local_node::NodeChannels;

use crate::limits::PEER_READ_BYTES;
use axum::body::Body;
use axum::extract::{FromRef, State};
use axum::handler::Handler;
use axum::http::{HeaderMap, HeaderValue, Method, Request, header};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Router};
use console::Console;
use console::stats::Sampler;
use console::{browse, chaos, history, observe, poll, probe, stats};
use etcd::Etcd;
use futures_util::Stream;
use futures_util::future::BoxFuture;
use http::response::HttpResult;
use http::{
    access_file, backup, kv, leases, maintenance, members, ranges, restore, sessions, txn, users,
    watch, websocket,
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
use service::users::Users;
use service::{clients, relay};

use http::websocket::Upgrade;
use monitor::tasks::supervise;
use raftwerk_net::grpc::{CallHeaders, Messages, Responses};
use raftwerk_net::listener;
use raftwerk_net::problem::ApiError;
use raftwerk_net::streaming::Endless;
use raftwerk_net::tls::Remote;
use raftwerk_peers::proofs::Pending;
use raftwerk_wire::frame::MAX_FRAME_BYTES;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::routes::{Ports, Route};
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

/// The handlers' state. The macro below lets a handler extract each component from it.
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

/// Runs a route's handler.
fn dispatch(
    route: Route,
    request: Request<Body>,
    state: RouterState,
) -> BoxFuture<'static, Response> {
    use Route::*;
    match route {
        _ if !route.allows(request.method().as_str()) => {
            let methods = Vec::from_iter(route.with_same_path().map(Route::method));
            let allow = [(header::ALLOW, methods.join(",").replace("GET", "GET,HEAD"))];
            Box::pin(async { (allow, wrong_method(request).await).into_response() })
        }
        GetKey => Handler::call(kv::get, request, state),
        PutKey => Handler::call(kv::put, request, state),
        DeleteKey => Handler::call(kv::delete, request, state),
        Txn => Handler::call(txn::txn, request, state),
        ListKeys => Handler::call(kv::list, request, state),
        EmptyKey => Handler::call(kv::no_key, request, state),
        Browse => Handler::call(browse::browse, request, state),
        Versions => Handler::call(browse::versions, request, state),
        Watch => Handler::call(watch::watch, request, state),
        ListLeases => Handler::call(leases::list, request, state),
        GrantLease => Handler::call(leases::grant, request, state),
        GetLease => Handler::call(leases::show, request, state),
        RenewLease => Handler::call(leases::renew, request, state),
        RevokeLease => Handler::call(leases::revoke, request, state),
        OpenSession => Handler::call(sessions::open, request, state),
        CloseSession => Handler::call(sessions::close, request, state),
        CreateToken => Handler::call(users::token, request, state),
        GetAccess => Handler::call(users::list, request, state),
        ChangeAccess => Handler::call(users::change, request, state),
        ApplyAccess => Handler::call(access_file::apply, request, state),
        Backup => Handler::call(backup::backup, request, state),
        Restore => Handler::call(restore::restore, request, state),
        Compact => Handler::call(maintenance::compact, request, state),
        ListAlarms | DisarmAlarms => Handler::call(maintenance::alarms, request, state),
        Status => Handler::call(status::cluster, request, state),
        ListMembers => Handler::call(members::list, request, state),
        ChangeMembers => Handler::call(members::change, request, state),
        RemoveMember => Handler::call(members::remove, request, state),
        Transfer => Handler::call(members::transfer, request, state),
        ListRanges => Handler::call(ranges::list, request, state),
        ChangeRanges => Handler::call(ranges::change, request, state),
        PlanRanges => Handler::call(ranges::preview, request, state),
        Peer => Handler::call(peer, request, state),
        ReserveId => Handler::call(members::reserve, request, state),
        NodeStatistics => Handler::call(stats::node_stats_handler, request, state),
        ConsoleProbe => Handler::call(probe::probe, request, state),
        Observe => Handler::call(observe::observe, request, state),
        Recording => Handler::call(history::history_handler, request, state),
        Statistics => Handler::call(stats::cluster_stats_handler, request, state),
        Top => Handler::call(stats::top_handler, request, state),
        Chaos => Handler::call(chaos::chaos, request, state),
        Metrics => Handler::call(status::metrics, request, state),
        Liveness => Handler::call(status::healthz, request, state),
        Readiness => Handler::call(status::readyz, request, state),
        ReadinessCheck => Handler::call(etcd::probes::checks::ready, request, state),
        EtcdHealth => Handler::call(etcd::probes::health, request, state),
        Version | RangeVersion => Handler::call(etcd::probes::version, request, state),
        Gateway | GatewayTxn | GatewayStatus | GatewayLease | GatewayRenewal => {
            Handler::call(etcd::gateway::serve, request, state)
        }
        OpenApi => Handler::call(routes::openapi, request, state),
        Poll => Handler::call(poll::serve, request, state),
        Page | File => Handler::call(page, request, state),
        // The listener itself serves a request that opens a forwarding connection.
        Unknown | Forwarding => Handler::call(no_route, request, state),
    }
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
            () = supervise("watch permissions", clients::wake_after_access_changes(&main.node)) => {}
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

    /// The listener has already found each request's route, so the router matches no paths.
    fn routes(server: Arc<Api>) -> Router {
        Router::new().fallback(move |request| async move {
            let state = RouterState(Arc::clone(&server));
            let handler = |route, request| dispatch(route, request, state);
            middleware::handle(&server.http_state, request, handler).await
        })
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

    fn call_policy(&self, path: &[u8]) -> (Ports, Option<Endless>) {
        etcd::Method::find(path).map_or((Ports::Client, None), |method| {
            (method.ports, method.endless())
        })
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

    fn admits_as_node(&self, proof: Option<&[u8]>) -> bool {
        self.groups.node.peers.admits_request(proof)
    }

    fn open_forwarding(
        self: Arc<Self>,
        remote: &Remote,
        request: &HeaderMap,
        upgrade: OnUpgrade,
    ) -> Result<(HeaderMap, BoxFuture<'static, ()>), ApiError> {
        let peers = &self.groups.node.peers;
        let mut response = HeaderMap::new();
        let pending = peers.challenge(remote.is_node, request, &mut response);
        if matches!(pending, Pending::Unproven) && !peers.stance().accepts_unproven() {
            return Err(listener::not_a_node());
        }
        let serve = async move {
            forwarded::serve(&self.groups, pending, upgrade).await;
        };
        Ok((response, Box::pin(serve)))
    }
}

/// `GET /v1/peer`: accepts a WebSocket connection from another node.
async fn peer(
    State(main): State<Arc<GroupHandle>>,
    Extension(remote): Extension<Arc<Remote>>,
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
    let mut introduction = raftwerk_peers::introduction::respond(&peers, &headers);
    let pending = peers.challenge(remote.is_node, &headers, &mut introduction);
    // 0.11.0 sends an introduction, and gets a reason that it can log.
    if matches!(pending, Pending::Unproven)
        && raftwerk_peers::introduction::read(&headers).is_none()
        && !peers.stance().accepts_unproven()
    {
        return Err(listener::not_a_node());
    }
    let mut response = upgrade.on_upgrade(async move |socket| {
        let stopped = reached(main.node.phases.clone(), ShutdownPhase::Stopped);
        raftwerk_peers::accept::serve(&main.node.peers, headers, pending, socket, stopped).await;
    });
    // Tell the peer this node's version, and whether authentication is enabled.
    peers.levels.add_to(response.headers_mut());
    response.headers_mut().extend(introduction);
    Ok(response)
}

/// Serves a file of the web UI.
async fn page(State(http_state): State<Arc<HttpState>>, request: Request<Body>) -> HttpResult {
    let page = match http_state.page {
        Some(page) => {
            // A debug build reads the file from disk, which must not delay heartbeats.
            let path = request.uri().path().to_string();
            let headers = request.headers().clone();
            let found = raftwerk_net::background::run(move || page(&path, &headers));
            found.await.ok().flatten()
        }
        None => None,
    };
    let Some(page) = page else {
        return Err(no_route(request).await);
    };
    if matches!(*request.method(), Method::GET | Method::HEAD) {
        return Ok(page);
    }
    let mut rejected = wrong_method(request).await.into_response();
    let reads = HeaderValue::from_static("GET,HEAD");
    rejected.headers_mut().insert(header::ALLOW, reads);
    Ok(rejected)
}

async fn no_route(request: Request<Body>) -> ApiError {
    let detail = format!(
        "no route for {}; API routes start with /v1/",
        request.uri().path()
    );
    ApiError::new(ErrorKind::NoSuchPath, detail)
}

/// 405, as a problem document.
pub async fn wrong_method(request: Request<Body>) -> ApiError {
    let method = request.method();
    let path = request.uri().path();
    let detail = format!("{path} does not support {method}; see the Allow header");
    ApiError::new(ErrorKind::WrongMethod, detail)
}
