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
use raftwerk_api::console::poll;
use raftwerk_api::console::supervisor_gate::{authenticate, console_token};
use raftwerk_net::client::Client;
use raftwerk_net::problem::ApiError;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::routes::{Pages, Play, Reply, Route};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

/// Every route of the supervisor.
pub fn routes(hub: &Arc<EventHub>, client: &Client) -> Router {
    let faults = FaultHandler::new(Arc::clone(hub.fleet()), client.clone());
    let login = from_fn_with_state(Arc::clone(&hub.gate), authenticate);
    let observer = ObserveState::new(Arc::clone(hub));
    let routes = Router::new()
        .route(Route::Observe.path(), get(observe).with_state(observer))
        .route(
            Route::Recording.path(),
            get(past).with_state(Arc::clone(hub)),
        )
        .route_layer(login.clone())
        // Faults need no login, because they reveal no keys.
        .route(Route::Chaos.path(), post(chaos).with_state(faults))
        // The supervisor outlives every node, so the console has no other address to learn.
        .route(
            Route::ConsoleProbe.path(),
            get(console_token).with_state(Arc::clone(&hub.gate)),
        )
        .route(Route::Liveness.path(), get(async || "ok\n"))
        .route(
            Route::Metrics.path(),
            get(metrics).with_state(Arc::clone(hub)),
        )
        .route(Route::Unknown.path(), any(not_found))
        .merge(poll_and_forwarded(hub, client, |_| true))
        .merge(ui::routes(ui::PLAY).layer(login));
    guarded(routes, Ipv4Addr::LOCALHOST.into())
}

/// The routes on the `--share` address. Faults need no login, so here the supervisor serves
/// only the static files of the demo voting app (`/poll`) itself, and forwards that app's API calls.
pub fn shared_routes(hub: &Arc<EventHub>, client: &Client, address: IpAddr) -> Router {
    let routes = poll_and_forwarded(hub, client, |pages| {
        matches!(pages, Pages::Poll | Pages::Both)
    })
    .route("/", get(async || Redirect::temporary("/poll")))
    .fallback(not_found);
    guarded(routes, address)
}

/// The poll's files, and those of the forwarded routes that `includes` selects by their pages.
fn poll_and_forwarded(hub: &Arc<EventHub>, client: &Client, includes: fn(Pages) -> bool) -> Router {
    let mut handlers = BTreeMap::new();
    for &route in Route::ALL {
        let policy = route.policy();
        let handler = match route {
            Route::Poll => get(poll::serve),
            _ if policy.play != Play::Forward || !includes(policy.pages) => continue,
            _ if policy.reply == Reply::Events => get(watch),
            // The node rejects a wrong method.
            _ => any(forward),
        };
        handlers.extend(route.paths().iter().map(|path| (*path, handler.clone())));
    }
    let add = |routes: Router<Forwarder>, (path, handler)| routes.route(path, handler);
    handlers
        .into_iter()
        .fold(Router::new(), add)
        .with_state(Forwarder {
            hub: Arc::clone(hub),
            client: client.clone(),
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
