//! The supervisor's routes: the web UI, the proxied client API, the event stream and fault
//! injection. All of them reject cross-origin requests and share a concurrency limit.

use super::chaos::{FaultHandler, chaos};
use super::event_hub::{EventHub, past};
use super::forward::{Forwarder, forward, watch};
use super::observe::{ObserveState, observe};
use crate::ui::{self, admission::guarded};
use axum::Router;
use axum::extract::State;
use axum::http::Uri;
use axum::middleware::from_fn_with_state;
use axum::response::{IntoResponse, Redirect};
use axum::routing::{any, get, post};
use raftwerk_api::console::supervisor_gate::{authenticate, console_token};
use raftwerk_api::console::{poll, probe};
use raftwerk_net::client::Client;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::problem::ErrorKind;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

/// Every route of the supervisor.
pub fn routes(hub: &Arc<EventHub>, client: &Client) -> Router {
    let handler = FaultHandler::new(Arc::clone(hub.fleet()), client.clone());
    let login = from_fn_with_state(Arc::clone(&hub.gate), authenticate);
    // Faults need no login, because they reveal no keys.
    let faults = Router::new()
        .route("/v1/chaos", post(chaos))
        .with_state(handler);
    let stream = Router::new()
        .route("/v1/observe", get(observe))
        .with_state(ObserveState::new(Arc::clone(hub)))
        .merge(
            Router::new()
                .route("/v1/past", get(past))
                .with_state(Arc::clone(hub)),
        );
    let forwarder = Forwarder {
        hub: Arc::clone(hub),
        client: client.clone(),
    };
    let mut proxied = poll_routes()
        .route("/v1/leases", any(forward))
        .route("/v1/kv/", any(forward))
        .route("/v1/browse", any(forward))
        .route("/v1/versions", any(forward))
        .route("/v1/openapi.json", any(forward))
        .route("/v1/ranges", get(forward).post(forward))
        .route("/v1/ranges/plan", any(forward))
        .route("/v1/figures", get(forward))
        .route("/readyz", get(forward))
        .route("/v1/restore", any(forward))
        .route("/v1/compact", any(forward))
        .route("/v1/alarms", any(forward))
        .route("/v3/lease/timetolive", post(forward))
        .route("/v3/maintenance/status", post(forward))
        .route("/v1/backup", get(forward));
    for path in ["/v1/kv", "/v1/leases", "/v1/sessions", "/v1/cluster"] {
        proxied = proxied.route(&format!("{path}/{{*rest}}"), any(forward));
    }
    let routes = Router::new()
        .merge(faults)
        .merge(stream.route_layer(login.clone()))
        .merge(proxied.with_state(forwarder))
        // The supervisor outlives every node, so the console has no other address to learn.
        .route(
            probe::PATH,
            get(console_token).with_state(Arc::clone(&hub.gate)),
        )
        .route("/v1/{*rest}", any(not_found))
        .route("/healthz", get(async || "ok\n"))
        .merge(
            Router::new()
                .route("/metrics", get(metrics))
                .with_state(Arc::clone(hub)),
        )
        .merge(ui::routes(ui::PLAY).layer(login));
    guarded(routes, Ipv4Addr::LOCALHOST.into())
}

/// The routes on the `--share` address. Faults need no login, so here the supervisor serves
/// only the static files of the demo voting app (`/poll`) itself, and forwards that app's API calls.
pub fn shared_routes(hub: &Arc<EventHub>, client: &Client, address: IpAddr) -> Router {
    let hub = Arc::clone(hub);
    let client = client.clone();
    guarded(
        poll_routes()
            .with_state(Forwarder { hub, client })
            .route("/", get(async || Redirect::temporary("/poll")))
            .fallback(not_found),
        address,
    )
}

/// The routes of the demo voting app: its static files, and the API paths that it calls.
fn poll_routes() -> Router<Forwarder> {
    poll::API
        .iter()
        .fold(poll::routes(), |routes, path| match *path {
            "/v1/watch" => routes.route(path, get(watch)),
            _ => routes.route(path, any(forward)),
        })
}

/// The supervisor has no metrics; each node has its own.
async fn metrics(State(hub): State<Arc<EventHub>>) -> ApiError {
    let nodes = hub.fleet().processes();
    let urls: Vec<String> = nodes
        .iter()
        .map(|node| format!("{}/metrics", node.url))
        .collect();
    let detail = format!("every node has its own metrics: {}", urls.join(", "));
    ApiError::new(ErrorKind::NoSuchPath, detail)
}

async fn not_found(uri: Uri) -> impl IntoResponse {
    let detail = format!("no route for {}", uri.path());
    ApiError::new(ErrorKind::NoSuchPath, detail)
}
