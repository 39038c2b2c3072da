//! The HTTP side of a node: routes, and what holds for all of them.
//!
//! | route                               | file       |
//! |-------------------------------------|------------|
//! | `/v1/kv`, `/v1/kv/{key}`            | `kv`       |
//! | `/v1/browse`, `/v1/versions`        | `browse`   |
//! | `/v1/txn`                           | `txn`      |
//! | `/v1/leases`, `/v1/leases/{id}`     | `leases`   |
//! | `/v1/watch`                         | `watch`    |
//! | `/v1/backup`                        | `backup`   |
//! | `/v1/sessions`, `/v1/sessions/{id}` | `sessions` |
//! | `/v1/cluster`, `/healthz`, `/readyz`, `/metrics` | `status` |
//! | `/v1/cluster/members`, `/v1/cluster/members/{id}`, `/v1/cluster/transfer` | `members` |
//! | `/v1/ranges`                        | `ranges`   |
//! | `/v1/tokens`, `/v1/access`          | `users`    |
//! | `/poll`                             | `crate::poll` |
//! | `/v1/observe`                       | `observe`  |
//! | `/v1/past`                          | `past`     |
//! | `/v1/figures`                       | `figures`  |
//! | `/v1/chaos`                         | `chaos`    |
//! | `/v1/peer`                          | here, then `peers::accept` |
//! | `/v1/openapi.json`                  | `openapi`  |
//! | gRPC, `/v3/`                        | `etcd`     |
//! | anything outside `/v1/`             | the embedded page |
//!
//! Guarantees: every error is `application/problem+json`; every wait and every body has a limit;
//! whatever needs the leader follows one rule (`forward`); pages of other servers are refused
//! (`crate::guard`); a new route under `/v1/` is for root only (`checks`); a parameter, header or
//! body that `openapi` does not list for a route is refused (`accepted`).

pub(crate) mod accepted;
mod alarms;
mod backup;
mod body;
mod browse;
mod chaos;
mod checks;
mod chosen;
mod cors;
mod dns;
pub(crate) mod etcd;
mod figures;
pub(crate) mod forward;
mod forwarding;
mod kv;
mod layer;
mod leases;
mod members;
mod observe;
mod older_versions;
mod openapi;
pub(crate) mod past;
pub mod query;
mod ranges;
mod reads;
pub(crate) mod relay;
mod sessions;
mod settings;
mod status;
pub mod subscriber;
mod txn;
mod uplinks;
pub(crate) mod users;
mod watch;
pub(crate) mod websocket;

// What reads text from outside is public for `tests/decoders`.
#[doc(hidden)]
pub use kv::session;

use crate::access::{Caller, Logins};
use crate::budget::{ANSWERS, Part};
use crate::client::Client;
use crate::grpc::{Head, Messages};
use crate::guard::Guard;
use crate::inbox::Inbox;
use crate::leadership::Leaderships;
use crate::limits::{HTTP_REQUESTS, PEER_READ_BYTES};
use crate::metrics::Metrics;
use crate::observe::Observer;
use crate::open_files::Shares;
use crate::options::{NodeOptions, PageFn, ValidOptions};
use crate::peer_url::PeerUrl;
use crate::peers::Peers;
use crate::problem::{ApiError, ErrorKind};
use crate::shutdown::{ShutdownPhase, Stages, reached};
use crate::tls::Remote;
use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::{
    HeaderMap, HeaderName, HeaderValue, Method, Request, Response, StatusCode, header,
};
use axum::response::IntoResponse;
use axum::routing::{MethodRouter, any, delete, get, post};
use futures_util::future::BoxFuture;
use hyper::upgrade::OnUpgrade;
use raftwerk_net::limits::{FORWARDED_REQUESTS, GRPC_STREAMS};
use raftwerk_net::listener;
use raftwerk_wire::client::{HEADER_FORWARDED, HEADER_NODE, HEADER_REVISION, HEADER_TERM};
use raftwerk_wire::frame::MAX_FRAME_BYTES;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use tokio::sync::Semaphore;
use websocket::Upgrade;

/// What the routes share with the rest of the node.
pub struct Shared {
    /// The input of the event loop.
    pub inbox: Arc<Inbox>,
    /// The other nodes.
    pub peers: Arc<Peers>,
    /// The observe stream.
    pub observer: Arc<Observer>,
    /// Numbers.
    pub metrics: Arc<Metrics>,
    /// The leader, as the event loop reports it.
    pub leader: Leaderships,
    /// How far the shutdown has come.
    pub phases: Stages,
}

/// The HTTP side of one node, for one group. Routes get that of `main`, which finds the others (`ranges`).
#[derive(Clone)]
pub struct Server {
    /// The range that it serves; `None`: `main`.
    range: Option<ranges::RangeScope>,
    servers: Arc<ranges::Servers>,
    placer: Arc<ranges::Placer>,
    sampler: Arc<figures::Sampler>,
    id: u64,
    cluster: String,
    /// The id of the cluster in the 64 bits of the etcd API.
    short_cluster_id: u64,
    /// The URL of this node.
    own_url: PeerUrl,
    profile: Arc<etcd::Profile>,
    /// The version that is reported to etcd's clients.
    etcd_version: String,
    quota_bytes: Option<u64>,
    /// Calls in progress on a gRPC connection. As in etcd, the gateway counts as one connection.
    most_streams: usize,
    gateway_streams: Arc<Semaphore>,
    /// Has a receiver for each key of a lock that a call may still have to remove.
    lock_cleanups: tokio::sync::watch::Sender<()>,
    chaos: bool,
    lease_reads: bool,
    page: Option<PageFn>,
    guard: Arc<Guard>,
    /// The warning of a node that is open to other machines: without users, and with them.
    unguarded: [Option<String>; 2],
    logins: Arc<Logins>,
    inbox: Arc<Inbox>,
    peers: Arc<Peers>,
    observer: Arc<Observer>,
    metrics: Arc<Metrics>,
    leader: Leaderships,
    client: Client,
    /// The connections over which requests are forwarded.
    uplinks: Arc<uplinks::Uplinks>,
    /// The last entry that this node has acknowledged on the leader's word.
    acknowledged: Arc<AtomicU64>,
    /// Permits for requests of clients.
    requests: Arc<Semaphore>,
    /// Permits for requests of other nodes, probes and operators.
    reserved_requests: Arc<Semaphore>,
    /// Permits for streams of other nodes that are relayed.
    relays: Arc<Semaphore>,
    phases: Stages,
}

type Answer = Result<Response<Body>, ApiError>;

/// All routes. A new one also belongs in `openapi` and docs/http-api.md; a test compares them.
fn table() -> Vec<(&'static str, MethodRouter<Arc<Server>>)> {
    let key = get(kv::get).put(kv::put).delete(kv::delete);
    let lease = get(leases::show).post(leases::keep).delete(leases::revoke);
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
        ("/v1/sessions", post(sessions::open)),
        ("/v1/sessions/{id}", delete(sessions::close)),
        ("/v1/tokens", post(users::token)),
        ("/v1/access", get(users::list).post(users::change)),
        ("/v1/cluster", get(status::cluster)),
        ("/v1/cluster/members", members),
        ("/v1/cluster/members/{id}", delete(members::remove)),
        ("/v1/cluster/transfer", post(members::transfer)),
        ("/v1/ranges", get(ranges::list).post(ranges::change)),
        ("/v1/observe", get(observe::observe)),
        ("/v1/past", get(past::past)),
        ("/v1/figures", get(figures::figures)),
        ("/v1/chaos", post(chaos::chaos)),
        ("/v1/peer", get(peer)),
        ("/v1/openapi.json", get(openapi::get)),
        ("/metrics", get(status::metrics)),
        ("/healthz", get(status::healthz)),
        ("/readyz", get(status::readyz)),
    ]
}

/// The paths of all routes, for the test that compares them with what is documented.
#[doc(hidden)]
#[must_use]
pub fn paths() -> Vec<&'static str> {
    table().into_iter().map(|(path, _)| path).collect()
}

impl Server {
    /// Prepares the routes.
    #[must_use]
    pub fn new(options: &NodeOptions, checked: &ValidOptions, shared: Shared) -> Server {
        let Shared {
            inbox,
            peers,
            observer,
            metrics,
            leader,
            phases,
        } = shared;
        let shares = Shares::now();
        let most_streams = options
            .max_concurrent_streams
            .map_or(GRPC_STREAMS, |most| GRPC_STREAMS.min(most as usize));
        let client = peers.client.clone();
        let own_url = checked.urls[&options.id].clone();
        let names = checked.urls.values().map(|url| url.host().to_string());
        let names = names.chain(options.own_hosts(checked));
        let exposed = options.exposed_urls().next();
        let address = exposed.map_or(options.listen, |url| url.address);
        let guard = Arc::new(Guard::new(address.ip(), names));
        Server {
            id: options.id,
            cluster: options.cluster.to_string(),
            short_cluster_id: (options.cluster.0 ^ (options.cluster.0 >> 64)) as u64,
            range: None,
            servers: Arc::default(),
            placer: Arc::new(ranges::Placer::new(options, checked)),
            sampler: Arc::new(figures::Sampler::new(options.data.clone())),
            acknowledged: Arc::new(AtomicU64::new(0)),
            profile: Arc::new(etcd::Profile::new(options, &own_url)),
            etcd_version: options.etcd_version.clone().unwrap_or(etcd::VERSION.into()),
            quota_bytes: options.quota_bytes,
            most_streams,
            gateway_streams: Arc::new(Semaphore::new(most_streams)),
            lock_cleanups: tokio::sync::watch::Sender::default(),
            own_url,
            chaos: options.enable_chaos,
            lease_reads: options.lease_reads,
            page: options.page,
            guard,
            unguarded: [false, true].map(|users| options.unguarded(users)),
            logins: Arc::new(Logins::new(options.token_seconds)),
            inbox,
            peers,
            observer,
            metrics,
            leader,
            uplinks: Arc::default(),
            client,
            requests: Arc::new(Semaphore::new(HTTP_REQUESTS)),
            reserved_requests: Arc::new(Semaphore::new(FORWARDED_REQUESTS as usize)),
            relays: Arc::new(Semaphore::new(shares.relays)),
            phases,
        }
    }

    /// Serves until the node stops, then finishes the requests in progress.
    pub async fn serve(
        self: Arc<Self>,
        listeners: Vec<listener::Listener>,
        dns: Option<crate::dns::Sockets>,
    ) {
        let phases = self.phases.clone();
        let server = self;
        let routes = Server::routes(Arc::clone(&server));
        tokio::select! {
            () = listener::serve(listeners, routes, Some(server.clone()), phases) => {}
            () = server.keep_member_list() => {}
            () = server.keep_placement() => {}
            () = server.keep_figures() => {}
            () = dns::serve(&server, dns) => {}
        }
        server.finish_lock_cleanups().await;
    }

    fn routes(server: Arc<Server>) -> Router {
        let mut routes = crate::poll::routes();
        for (path, route) in table() {
            routes = routes.route(path, route);
        }
        routes
            .route("/v1/cluster/ids", post(members::ids::reserve))
            .route(
                figures::BETWEEN_NODES,
                get(figures::part).post(figures::keep_copy),
            )
            .route("/v3/{*method}", any(etcd::gateway::serve))
            .route("/v3beta/{*method}", any(etcd::gateway::serve))
            .route("/ranges/{range}/v3/{*method}", any(etcd::gateway::serve))
            .route("/ranges/{range}/version", get(etcd::probes::version))
            .route("/version", get(etcd::probes::version))
            .route("/health", get(etcd::probes::health))
            .route("/livez", get(status::healthz))
            .fallback(elsewhere)
            .method_not_allowed_fallback(wrong_method)
            .layer(axum::middleware::from_fn_with_state(
                Arc::clone(&server),
                layer::layer,
            ))
            .with_state(server)
    }

    /// The URL of a node.
    fn url(&self, id: u64) -> Option<String> {
        self.address(id).map(|url| url.to_string())
    }

    /// Every known node, with its URL.
    fn known_nodes(&self) -> Vec<(u64, String)> {
        let mut ids: Vec<u64> = self.peers.ids().chain([self.id]).collect();
        ids.sort_unstable();
        let known = ids.into_iter().filter_map(|id| Some((id, self.url(id)?)));
        known.collect()
    }
}

impl listener::Protocols for Server {
    fn call(self: Arc<Self>, head: Head, remote: &Arc<Remote>, requests: Messages) -> Messages {
        etcd::call(self, head, remote, requests)
    }

    fn most_calls(&self) -> usize {
        self.most_streams
    }

    fn serve_forwarded(&self, upgrade: OnUpgrade) -> BoxFuture<'_, ()> {
        Box::pin(async { self.reply_to_all(upgrade).await.unwrap_or_default() })
    }
}

/// A request with its body, ready to be answered here or forwarded.
#[derive(Clone)]
struct ApiCall {
    caller: Caller,
    method: Method,
    /// Path and query as they came.
    target: String,
    headers: HeaderMap,
    body: Bytes,
    /// Memory for a large answer, if it has to be reserved before the request is executed.
    room: Part,
}

impl ApiCall {
    /// Reads the whole body.
    async fn read(request: Request<Body>, limit: usize) -> Result<ApiCall, ApiError> {
        let (parts, body) = request.into_parts();
        let body = crate::request_body::read_limited(body, limit).await?;
        let target = parts
            .uri
            .path_and_query()
            .map_or("/", |target| target.as_str())
            .to_string();
        Ok(ApiCall {
            caller: parts.extensions.get().cloned().unwrap_or_default(),
            method: parts.method,
            target,
            headers: parts.headers,
            body,
            room: Part::default(),
        })
    }

    /// Turns a `HEAD` into a `GET`, so that a node to which it is forwarded sends the body, which
    /// shows its length or the error. The body is dropped before the client gets the answer.
    fn with_body(mut self) -> ApiCall {
        if self.method == Method::HEAD {
            self.method = Method::GET;
        }
        self
    }

    fn query(&self) -> &str {
        self.target.split_once('?').map_or("", |(_, query)| query)
    }

    /// Its parameters. `accepted` has refused those that its route does not have.
    fn parameters(&self) -> Result<query::Query, ApiError> {
        query::Query::read(self.query())
    }

    fn path(&self) -> &str {
        self.target
            .split_once('?')
            .map_or(&self.target, |(path, _)| path)
    }

    /// The number at the end of the path.
    fn id(&self) -> Option<u64> {
        let last = self.path().rsplit('/').next()?;
        last.parse().ok()
    }

    fn forwarded(&self) -> bool {
        self.headers.contains_key(HEADER_FORWARDED)
    }

    fn reads(&self) -> bool {
        matches!(self.method, Method::GET | Method::HEAD)
    }

    fn is_idempotent(&self) -> bool {
        forward::is_idempotent(&self.method, self.path(), &self.headers)
    }
}

/// Opens the connection of a peer.
async fn peer(State(server): State<Arc<Server>>, headers: HeaderMap, upgrade: Upgrade) -> Answer {
    if headers.contains_key(header::ORIGIN) {
        let why = "this route is for other nodes, not for browsers";
        return Err(ApiError::new(ErrorKind::ForeignOrigin, why));
    }
    let upgrade = websocket::open(upgrade)?;
    let upgrade = upgrade
        .read_buffer_size(PEER_READ_BYTES)
        .max_message_size(MAX_FRAME_BYTES)
        .max_frame_size(MAX_FRAME_BYTES);
    let peers = Arc::clone(&server.peers);
    let mut response = upgrade.on_upgrade(async move |socket| {
        tokio::select! {
            () = crate::peers::accept::serve(&server.peers, headers, socket) => {}
            () = reached(server.phases.clone(), ShutdownPhase::Over) => {}
        }
    });
    peers.add_level(response.headers_mut());
    Ok(response)
}

/// Returns when the connections of clients have to close, or the replica that serves them has ended.
async fn closed(server: &Server) {
    let closing = reached(server.phases.clone(), ShutdownPhase::Closing);
    let Some(mut ended) = server.replica().map(|replica| replica.ended.clone()) else {
        return closing.await;
    };
    tokio::select! {
        () = closing => {}
        _ = ended.changed() => {}
    }
}

/// The page, or 404.
async fn elsewhere(State(server): State<Arc<Server>>, request: Request<Body>) -> Answer {
    let path = request.uri().path();
    let page = match server.page {
        Some(page) if !path.starts_with("/v1/") => page(path, request.headers()),
        _ => None,
    };
    let Some(page) = page else {
        let detail = format!("there is nothing at {path}; the API begins with /v1/");
        return Err(ApiError::new(ErrorKind::NoSuchPath, detail));
    };
    if matches!(*request.method(), Method::GET | Method::HEAD) {
        return Ok(page);
    }
    let mut refused = wrong_method(request).await.into_response();
    let reads = HeaderValue::from_static("GET,HEAD");
    refused.headers_mut().insert(header::ALLOW, reads);
    Ok(refused)
}

/// 405, in the form of all errors.
pub(crate) async fn wrong_method(request: Request<Body>) -> ApiError {
    let (method, path) = (request.method(), request.uri().path());
    let detail = format!("{path} does not support {method}; the header Allow lists what it does");
    ApiError::new(ErrorKind::WrongMethod, detail)
}

/// Reserves memory for an answer of at most this length.
async fn room(bytes: usize) -> Result<Part, ApiError> {
    let part = ANSWERS.take(bytes).await;
    part.ok_or_else(|| {
        let why = "too many large answers are still being sent to clients. Nothing was done; try \
                   again shortly";
        ApiError::new(ErrorKind::Overloaded, why)
    })
}

/// A short JSON answer.
fn json<T: serde::Serialize>(status: StatusCode, value: &T) -> Response<Body> {
    json_in(Part::default(), status, value)
}

/// A JSON answer that takes memory.
fn json_in<T: serde::Serialize>(part: Part, status: StatusCode, value: &T) -> Response<Body> {
    match serde_json::to_vec(value) {
        Ok(text) => {
            let mut response = Response::new(Body::from(part.hold(text)));
            *response.status_mut() = status;
            let form = HeaderValue::from_static("application/json");
            response.headers_mut().insert(header::CONTENT_TYPE, form);
            response
        }
        Err(error) => ApiError::new(ErrorKind::Internal, error.to_string()).into_response(),
    }
}

/// Adds node, term and revision to an answer.
fn stamped(mut response: Response<Body>, node: u64, term: u64, revision: u64) -> Response<Body> {
    for (name, value) in [
        (HEADER_NODE, node),
        (HEADER_TERM, term),
        (HEADER_REVISION, revision),
    ] {
        response
            .headers_mut()
            .insert(HeaderName::from_static(name), HeaderValue::from(value));
    }
    response
}
