//! `GET /v1/observe`: a WebSocket that reports everything this node does, as JSON.
//!
//! It sends a hello, then the whole state, then numbered items. `?after=N&boot=B` continues after
//! item N of that run of the process, and reports a gap for items that are no longer kept. The
//! connection of a subscriber that does not keep up is closed with a reason; it may reconnect with
//! the last number it has. With `?node=N` it is the stream of another node (see `relay`).
//! With `?range=NAME` it is that of a range, and all ids, N included, are those of its replicas.

use super::query::Query;
use super::relay::{Place, relay};
use super::websocket::{self, GOING, TOO_SLOW, TRY_AGAIN, Upgrade, hang_up};
use super::{Answer, Server, closed};
use crate::access::{Caller, Logins};
use crate::inbox::Urgent;
use crate::limits::{HEALTH, OBSERVE_INCOMING_BYTES, OBSERVE_WRITE};
use crate::observe::{After, Observer, Subscription};
use crate::problem::Trouble;
use axum::extract::ws::{Message as Ws, WebSocket};
use axum::extract::{Extension, RawQuery, State};
use axum::http::{HeaderMap, StatusCode, header::AUTHORIZATION};
use futures_util::SinkExt;
use raftwerk_wire::observe::{Report, ReportKind};
use raftwerk_wire::ranges::MAIN;
use std::sync::Arc;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// Version of the stream.
const PROTOCOL: u32 = 3;

/// Opens the stream.
pub async fn observe(
    State(server): State<Arc<Server>>,
    RawQuery(query): RawQuery,
    caller: Option<Extension<Caller>>,
    headers: HeaderMap,
    upgrade: Upgrade,
) -> Answer {
    let Extension(caller) = caller.unwrap_or_default();
    let upgrade = websocket::open(upgrade)?;
    let query = Query::parse(
        query.as_deref().unwrap_or(""),
        &["after", "boot", "node", "range"],
    )?;
    let place = match (query.number("boot")?, query.number("after")?) {
        (Some(boot), Some(after)) => Place(Some((boot, after))),
        (None, None) => Place(None),
        _ => {
            let why = "after and boot must be given together: items are numbered anew after each \
                       start";
            return Err(Trouble::bad("bad_parameter", why));
        }
    };
    let (name, member) = (
        query.bytes("range").unwrap_or(MAIN.as_bytes()),
        query.number("node")?,
    );
    let server = server.named(name, true).await?;
    let node = server.observed_node(member)?;
    if node != server.id {
        let mut headers = headers;
        // Only this node knows that the supervisor is root.
        if caller == Caller::Supervisor {
            let access = &server.settings().access;
            let token = Logins::proxy_token(access, &access.root()).ok();
            headers.extend(token.and_then(|token| Some((AUTHORIZATION, token.parse().ok()?))));
        }
        return relay(server, node, place, &headers, upgrade).await;
    }
    // Numbers of an earlier run mean nothing in this one.
    let own = place.0.filter(|(boot, _)| *boot == server.observer.boot());
    let after = own.map(|(_, after)| after);
    let upgrade = upgrade
        .read_buffer_size(OBSERVE_INCOMING_BYTES)
        .max_message_size(OBSERVE_INCOMING_BYTES)
        .max_frame_size(OBSERVE_INCOMING_BYTES);
    Ok(upgrade.on_upgrade(async move |mut socket| {
        let end = tokio::select! {
            end = stream(&server, &mut socket, after) => end,
            () = server.no_longer_root(&caller) => Err(Some((GOING, "this needs the role root"))),
            () = closed(&server) => Err(Some((GOING, "the node is stopping"))),
        };
        hang_up(&mut socket, end.err().flatten()).await;
    }))
}

/// Why a stream ends; `None`: the other side is gone.
type End = Option<(u16, &'static str)>;

async fn stream(server: &Server, socket: &mut WebSocket, after: Option<u64>) -> Result<(), End> {
    let observer = &server.observer;
    let Some(mut subscription) = observer.subscribe() else {
        return Err(Some((TRY_AGAIN, "too many subscribers")));
    };
    // Before the view is taken: whatever the view misses follows as an item.
    let mut at = after.unwrap_or_else(|| observer.newest());
    for kind in server.opening().await {
        send(socket, &observer.report(0, kind)).await?;
    }
    if let After::Gap { from, to } = observer.after(at) {
        send(socket, &observer.report(0, ReportKind::Gap { from, to })).await?;
        at = to;
    }
    subscription.view.mark_unchanged();
    loop {
        at = send_after(socket, observer, at).await?;
        at = wait(socket, &mut subscription, at).await?;
    }
}

impl Server {
    /// The node of a member of the group, or of any.
    fn observed_node(&self, member: Option<u64>) -> Result<u64, Trouble> {
        let settings = self.settings();
        let node = match (member, settings.ranges.group(self.group())) {
            (None, _) if self.has_store() => Some(self.id),
            (None, _) => self.holder(false).ok(),
            (Some(replica), Some(range)) => range.node_of(replica),
            (node, None) => node,
        };
        let gone = || {
            Trouble::new(
                StatusCode::NOT_FOUND,
                "no_such_node",
                "the range has no such replica now",
            )
        };
        node.filter(|node| *node != self.id || self.has_store())
            .ok_or_else(gone)
    }

    /// The members of the group, each with the URL of its node.
    fn observed_members(&self) -> Vec<(u64, String)> {
        let settings = self.settings();
        let Some(range) = settings.ranges.group(self.group()) else {
            return self.known_nodes();
        };
        range
            .replicas
            .iter()
            .filter_map(|one| Some((one.id, self.url(one.node)?)))
            .collect()
    }

    /// Hello, the whole state, and the links that are cut.
    pub(super) async fn opening(&self) -> Vec<ReportKind> {
        let mut kinds = vec![ReportKind::Hello {
            protocol: PROTOCOL,
            cluster: self.cluster.clone(),
            members: self.observed_members(),
            chaos: self.chaos && self.range.is_none(),
            unguarded: self.unguarded().unwrap_or_default(),
        }];
        let (reply, answer) = oneshot::channel();
        self.inbox.urgent(Urgent::View(reply));
        // Without an answer the loop is busy or ending; views follow when it is not.
        if let Ok(Ok(view)) = timeout(HEALTH, answer).await {
            kinds.push(ReportKind::View(view));
        }
        let mut to = self.peers.cuts();
        if let Some(range) = self.settings().ranges.group(self.group()) {
            to = to
                .iter()
                .filter_map(|node| Some(range.on(*node)?.id))
                .collect();
        }
        kinds.push(ReportKind::Cuts { to });
        kinds
    }
}

/// Sends all items after a number; returns the last number sent.
async fn send_after(socket: &mut WebSocket, observer: &Observer, mut at: u64) -> Result<u64, End> {
    loop {
        let items = match observer.after(at) {
            After::Items(items) => items,
            After::Gap { .. } => {
                let why = "too slow: items were lost; reconnect with ?after= and ?boot=";
                return Err(Some((TOO_SLOW, why)));
            }
        };
        let Some(last) = items.last() else {
            return Ok(at);
        };
        at = last.number;
        let write = async {
            for item in &items {
                socket.feed(text(item)).await?;
            }
            socket.flush().await
        };
        finished(timeout(OBSERVE_WRITE, write).await)?;
    }
}

/// Waits until there are new items; sends new views itself.
async fn wait(
    socket: &mut WebSocket,
    subscription: &mut Subscription,
    at: u64,
) -> Result<u64, End> {
    tokio::select! {
        changed = subscription.head.changed() => changed.map(|()| at).map_err(|_| None),
        changed = subscription.view.changed() => {
            changed.map_err(|_| None)?;
            let view = subscription.view.borrow_and_update().clone();
            if let Some(view) = view {
                send(socket, &view).await?;
            }
            Ok(at)
        }
        incoming = socket.recv() => match incoming {
            Some(Ok(Ws::Close(_)) | Err(_)) | None => Err(None),
            // Pings are answered by the library; a subscriber has nothing else to say.
            Some(Ok(_)) => Ok(at),
        },
    }
}

async fn send(socket: &mut WebSocket, report: &Report) -> Result<(), End> {
    finished(timeout(OBSERVE_WRITE, socket.send(text(report))).await)
}

fn finished(
    write: Result<Result<(), axum::Error>, tokio::time::error::Elapsed>,
) -> Result<(), End> {
    match write {
        Ok(Ok(())) => Ok(()),
        Ok(Err(_)) => Err(None),
        Err(_) => Err(Some((TOO_SLOW, "too slow: nothing was read for a while"))),
    }
}

fn text(report: &Report) -> Ws {
    Ws::Text(serde_json::to_string(report).unwrap_or_default().into())
}
