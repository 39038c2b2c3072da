//! The listening sockets: each connection gets a place (`places`) and is served (`connection`).

use super::Server;
use super::connection::connection;
use super::door::Door;
use super::places::Places;
use crate::open_files::Shares;
use crate::stage::{Stage, Stages, reached};
use axum::Router;
use futures_util::future::join_all;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::sleep;

/// Pause after an error such as "too many open files".
const PAUSE: Duration = Duration::from_millis(100);

/// A listening socket with its rules.
pub type Listener = (TcpListener, Door);

/// Serves until the node stops, then lets the requests in progress finish. `node` serves what is
/// not HTTP/1; the supervisor of `raftwerk play` has none.
pub async fn serve(
    listeners: Vec<Listener>,
    routes: Router,
    node: Option<Arc<Server>>,
    stages: Stages,
) {
    let places = Arc::new(Places::new(Shares::now()));
    let accept = |listener| accept(listener, &places, &routes, node.as_ref(), &stages);
    join_all(listeners.into_iter().map(accept)).await;
}

async fn accept(
    (listener, door): Listener,
    places: &Arc<Places>,
    routes: &Router,
    node: Option<&Arc<Server>>,
    stages: &Stages,
) {
    let serve = |stream, place| {
        connection(
            stream,
            place,
            door.clone(),
            routes.clone(),
            node.cloned(),
            stages.clone(),
        )
    };
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = reached(stages.clone(), Stage::Closing) => break,
        };
        while connections.try_join_next().is_some() {}
        match accepted {
            Ok((stream, _)) => {
                let place = places.enter().await;
                connections.spawn(serve(stream, place));
            }
            Err(_) => sleep(PAUSE).await,
        }
    }
    // The system has accepted these connections already, and they may have sent a request. The
    // socket is asked directly, since the runtime may not know of them yet.
    if let Ok(listener) = listener.into_std() {
        while let Ok((stream, _)) = listener.accept() {
            let adopted = stream.set_nonblocking(true);
            if let Ok(stream) = adopted.and_then(|()| TcpStream::from_std(stream)) {
                let place = places.enter().await;
                connections.spawn(serve(stream, place));
            }
        }
    }
    while connections.join_next().await.is_some() {}
}
