//! The supervisor's `GET /v1/observe`: a WebSocket that streams [`SupervisorEvent`] items to the web
//! UI as JSON.
//!
//! A client that falls behind is notified and disconnected. It never blocks a node, the supervisor
//! or another client.
//!
//! [`SupervisorEvent`]: raftwerk_wire::observe::SupervisorEvent

use super::event_hub::EventHub;
use axum::extract::{Extension, State};
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use raftwerk_api::console::subscriber::{CloseReason, Subscriber, close_reason};
use raftwerk_api::console::{BEARER_SUBPROTOCOL, login_ended};
use raftwerk_api::http::websocket::{self, TRY_AGAIN, Upgrade, close_socket};
use raftwerk_net::problem::ApiError;
use raftwerk_node::access::Caller;
use raftwerk_wire::problem::ErrorKind;
use std::sync::Arc;
use tokio::sync::{Semaphore, broadcast::error::RecvError};
use tokio::task::unconstrained;

/// The maximum number of concurrent web UI connections.
const MAX_CONNECTIONS: usize = 64;
/// The maximum size of a client message. Clients only send requests for batching.
const MAX_INCOMING_BYTES: usize = 4_096;

/// Handler state: the event source and the connection limit.
#[derive(Clone)]
pub struct ObserveState {
    hub: Arc<EventHub>,
    permits: Arc<Semaphore>,
}

impl ObserveState {
    /// Creates the state for serving `hub`.
    #[must_use]
    pub fn new(hub: Arc<EventHub>) -> ObserveState {
        ObserveState {
            hub,
            permits: Arc::new(Semaphore::new(MAX_CONNECTIONS)),
        }
    }
}

/// `GET /v1/observe`.
pub async fn observe(
    State(state): State<ObserveState>,
    axum::extract::RawQuery(query): axum::extract::RawQuery,
    Extension(caller): Extension<Caller>,
    headers: HeaderMap,
    upgrade: Upgrade,
) -> Response {
    let upgrade = match websocket::open(upgrade) {
        Ok(upgrade) => upgrade,
        Err(error) => return error.into_response(),
    };
    let capacity = raftwerk_net::budget::share::capacity();
    let Ok(permit) = Arc::clone(&state.permits).try_acquire_owned() else {
        raftwerk_api::console::subscriber::report_too_many(&capacity.observers);
        let detail = format!(
            "the limit of {MAX_CONNECTIONS} web UI connections is reached; close a tab and \
                              reload"
        );
        return ApiError::new(ErrorKind::TooManyPages, detail).into_response();
    };
    let upgrade = upgrade
        .protocols([BEARER_SUBPROTOCOL])
        .max_message_size(MAX_INCOMING_BYTES)
        .max_frame_size(MAX_INCOMING_BYTES);
    upgrade.on_upgrade(async move |mut socket| {
        // A query with `range=` asks for one range's events instead of the whole cluster's.
        let stream = async {
            let subscriber = Subscriber::new(&mut socket, &capacity.observers);
            match query.filter(|query| query.contains("range=")) {
                None => serve(&state.hub, &caller, subscriber).await.err().flatten(),
                Some(query) => serve_range(&state.hub, &query, &headers, subscriber).await,
            }
        };
        let close = tokio::select! {
            biased;
            () = state.hub.gate.no_longer_root(&caller) => login_ended(),
            close = stream => close,
        };
        close_socket(&mut socket, close).await;
        drop(permit);
    })
}

/// Relays the event stream of a range's replica.
async fn serve_range(
    hub: &EventHub,
    query: &str,
    request: &HeaderMap,
    subscriber: Subscriber<'_>,
) -> CloseReason {
    let login = request.get(header::AUTHORIZATION).cloned();
    let credentials = HeaderMap::from_iter(login.map(|login| (header::AUTHORIZATION, login)));
    let Some(mut upstream) = super::relay::dial_range(hub, query, credentials).await else {
        return close_reason(TRY_AGAIN, "that replica cannot be reached");
    };
    raftwerk_api::console::relay::relay_messages(&mut upstream, subscriber).await
}

/// Sends the cluster's events until the stream ends. The reason for closing the socket is returned
/// as an error, so that `?` can end the stream.
async fn serve(
    hub: &EventHub,
    caller: &Caller,
    mut subscriber: Subscriber<'_>,
) -> Result<(), CloseReason> {
    let (backlog, mut viewer) = hub.subscribe();
    let check_root = || hub.gate.check_root(caller).map_err(|_| login_ended());
    check_root()?;
    // Send the current state first. `text` is an event's JSON. `label` holds its importance and its
    // timestamp, by which `feed` selects events for a client that has asked for batches.
    for (label, text) in backlog {
        subscriber.feed(|| label, || text).await?;
    }
    loop {
        subscriber.flush().await?;
        tokio::select! {
            // Without `unconstrained`, Tokio would make this task yield after every 128 items. When
            // hundreds of other tasks are busy, it would then fall behind the broadcast channel.
            item = unconstrained(viewer.events.recv()) => match item {
                Ok((label, text)) => {
                    check_root()?;
                    subscriber.feed(|| label, || text).await?;
                }
                Err(RecvError::Lagged(missed)) => {
                    let message = format!("too slow: {missed} items missed; connect again");
                    return Err(Some((TRY_AGAIN, message.into())));
                }
                Err(RecvError::Closed) => return Err(None),
            },
            incoming = subscriber.listen() => incoming?,
        }
    }
}
