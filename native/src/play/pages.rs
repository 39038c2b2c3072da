//! Pages that follow the cluster: `GET /v1/observe` of the supervisor, a WebSocket with
//! [`FromSupervisor`] items as JSON.
//!
//! Guarantees: a page that is too slow is notified and disconnected. It never holds up a node, the
//! supervisor, or another page.
//!
//! [`FromSupervisor`]: raftwerk_wire::observe::FromSupervisor

use super::board::Board;
use axum::extract::State;
use axum::extract::ws::WebSocket;
use axum::response::{IntoResponse, Response};
use raftwerk_api::subscriber::{End, Subscriber, reason};
use raftwerk_api::websocket::{self, TRY_AGAIN, Upgrade, hang_up};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::problem::ErrorKind;
use std::sync::Arc;
use tokio::sync::{Semaphore, broadcast::error::RecvError};
use tokio::task::unconstrained;

/// How many pages may be connected at the same time.
const PAGES: usize = 64;
/// Longest message that a page may send; it only asks for batches.
const INCOMING_BYTES: usize = 4_096;

/// What the handler needs.
#[derive(Clone)]
pub struct Pages {
    board: Arc<Board>,
    places: Arc<Semaphore>,
}

impl Pages {
    /// Serves this board to pages.
    #[must_use]
    pub fn new(board: Arc<Board>) -> Pages {
        Pages {
            board,
            places: Arc::new(Semaphore::new(PAGES)),
        }
    }
}

/// `GET /v1/observe`.
pub async fn observe(
    State(pages): State<Pages>,
    axum::extract::RawQuery(query): axum::extract::RawQuery,
    upgrade: Upgrade,
) -> Response {
    let upgrade = match websocket::open(upgrade) {
        Ok(upgrade) => upgrade,
        Err(error) => return error.into_response(),
    };
    let Ok(place) = Arc::clone(&pages.places).try_acquire_owned() else {
        let detail = format!(
            "the limit of {PAGES} web UI connections is reached; close a tab and \
                              reload"
        );
        return ApiError::new(ErrorKind::TooManyPages, detail).into_response();
    };
    let upgrade = upgrade
        .max_message_size(INCOMING_BYTES)
        .max_frame_size(INCOMING_BYTES);
    upgrade.on_upgrade(async move |mut socket| {
        let end = match query.filter(|query| query.contains("range=")) {
            None => serve(&pages.board, &mut socket).await.err().flatten(),
            Some(query) => serve_range(&pages.board, &query, &mut socket).await,
        };
        hang_up(&mut socket, end).await;
        drop(place);
    })
}

/// Passes on the stream of a range's replica.
async fn serve_range(board: &Board, query: &str, socket: &mut WebSocket) -> End {
    let Some(mut theirs) = super::relay::dial_range(board, query).await else {
        return reason(TRY_AGAIN, "that replica cannot be reached");
    };
    raftwerk_api::relay::pass_on(&mut theirs, socket).await
}

/// Sends items until the stream ends.
async fn serve(board: &Board, socket: &mut WebSocket) -> Result<(), End> {
    let mut to = Subscriber::new(socket);
    let (first, mut next) = board.subscribe();
    for (label, text) in first {
        to.feed(|| label, || text).await?;
    }
    loop {
        to.flush().await?;
        tokio::select! {
            // A task is put aside after 128 items. Among hundreds of clients it would fall behind.
            item = unconstrained(next.recv()) => match item {
                Ok((label, text)) => to.feed(|| label, || text).await?,
                Err(RecvError::Lagged(missed)) => {
                    let why = format!("too slow: {missed} items missed; connect again");
                    return Err(Some((TRY_AGAIN, why.into())));
                }
                Err(RecvError::Closed) => return Err(None),
            },
            said = to.listen() => said?,
        }
    }
}
