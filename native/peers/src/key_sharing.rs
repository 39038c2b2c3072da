//! The dialer's exchanges of [`proofs`](crate::proofs) beside an open link: it gives the peer this node's
//! keys and news, and ends a link that has come to need a proof.

use crate::keepalive::max_setup_timeout;
use crate::link::Link;
use crate::proofs::Outcome;
use crate::{Peers, connector};
use futures_util::{SinkExt, StreamExt};
use raftwerk_node::admission::node_key::{Purpose, Stance};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::peer_url::PeerUrl;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message as Ws;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::error::Error as WsError;

/// The first and the longest delay between attempts to share keys with a connected peer.
const KEY_SHARING_DELAYS: [Duration; 2] = [Duration::from_millis(50), Duration::from_secs(5)];

/// Sends the response to the acceptor's challenge, if there was one.
pub(crate) async fn send_response(
    socket: &mut WebSocketStream<impl AsyncRead + AsyncWrite + Unpin>,
    outcome: &Outcome,
) -> Result<(), WsError> {
    let Some(response) = &outcome.response else {
        return Ok(());
    };
    let json = serde_json::to_string(response).unwrap_or_default();
    socket.send(Ws::text(json)).await
}

/// Runs beside a connection. Returns once it needs a proof that it lacks.
pub(crate) async fn supervise(peers: &Arc<Peers>, link: &Link, proof: &Outcome) {
    let watch = async {
        let mut changes = peers.settings.subscribe();
        while peers.stance() != Stance::Strict {
            peers.on_still_connected(link.id);
            let _ = timeout(Duration::from_secs(1), changes.changed()).await;
        }
    };
    // There is no challenge with TLS, or from 0.11.0.
    tokio::select! {
        never = repeat_exchanges(peers, link), if proof.response.is_some() => match never {},
        () = watch, if !proof.is_proven => {}
        else => std::future::pending().await,
    }
}

/// Gives the peer this node's keys and news over other connections. Reconnecting instead would lose
/// messages.
async fn repeat_exchanges(peers: &Arc<Peers>, link: &Link) -> Infallible {
    let mut settings = peers.settings.subscribe();
    let mut keyring = peers.proofs.changes.subscribe();
    let is_due = || {
        let last = *link.verified.lock();
        last.is_none_or(|last| peers.has_news(link.id, last))
    };
    loop {
        let [mut delay, max_delay] = KEY_SHARING_DELAYS;
        while is_due() {
            tokio::time::sleep(delay).await;
            delay = (delay * 3 / 2).min(max_delay);
            let outcome = exchange_keys(peers, link.id, &link.url()).await;
            if let Some(verified) = outcome.and_then(|outcome| outcome.verified) {
                *link.verified.lock() = Some(verified);
            }
        }
        tokio::select! {
            _ = settings.changed() => {}
            _ = keyring.changed() => {}
            // Nothing announces a new leader here.
            () = tokio::time::sleep(max_delay) => {}
        }
    }
}

/// Runs an exchange on a connection of its own. Returns `None` if that fails.
async fn exchange_keys(peers: &Arc<Peers>, peer: NodeId, url: &PeerUrl) -> Option<Outcome> {
    let limit = max_setup_timeout(peers.timing.election_max);
    let exchange = async {
        let (stream, _) = connector::attempt(&peers.client, url, limit).await.ok()?;
        let request = format!("ws://{}/v1/peer", url.authority).into_client_request();
        let mut request = request.ok()?;
        let opening = peers.open_exchange(url, Purpose::Keys, request.headers_mut());
        let upgraded = tokio_tungstenite::client_async(request, stream).await;
        let (mut socket, response) = upgraded.ok()?;
        let mut outcome = peers
            .continue_exchange(opening, Some((peer, url)), response.headers())
            .await;
        if outcome.response.is_some() {
            send_response(&mut socket, &outcome).await.ok()?;
            let is_acknowledged = matches!(socket.next().await, Some(Ok(Ws::Text(_))));
            if !is_acknowledged {
                outcome.verified = None;
            }
        }
        Some(outcome)
    };
    timeout(limit, exchange).await.ok()?
}
