//! Incoming connections of peers, at `/v1/peer`: a greeting, then messages for the inbox.
//!
//! After the greeting, a connection may carry only well-formed frames of the peer that greeted.
//! Otherwise it is closed, since it cannot be trusted any more. An append with a damaged command is
//! dropped, and the connection stays: a bit flipped in a memory, and the next copy may be intact.
//! Silence for two election timeouts closes the connection too, since the dialing side pings twice
//! in each.

use crate::handshake::{
    REFUSED, close_code, handle_close, hello_to, judge_sender, read_hello, short,
};
use crate::limits::{PEER_CONNECT, PEER_CONNECTIONS};
use crate::{Peers, lock};
use axum::extract::ws::{CloseFrame, Message as Ws, WebSocket};
use axum::http::HeaderMap;
use raftwerk_core::Body;
use raftwerk_node::admission::Refusal;
use raftwerk_wire::entries::damaged;
use raftwerk_wire::frame::{self, Chunk, Frame, Got, Incoming, PeerHello};
use raftwerk_wire::ranges::{LeaderReport, MAX_GROUPS};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;
use tracing::{error, warn};

/// What all incoming connections share.
pub(crate) struct Acceptor {
    /// One for each connection that may still be opened.
    permits: Semaphore,
    /// The last refusal that was logged.
    last_refusal: Mutex<String>,
}

impl Default for Acceptor {
    fn default() -> Acceptor {
        Acceptor {
            permits: Semaphore::new(PEER_CONNECTIONS),
            last_refusal: Mutex::default(),
        }
    }
}

/// Keeps a connection among the contacts until this is dropped.
struct Presence<'a> {
    peers: &'a Peers,
    node: u64,
    number: u64,
    /// Completes when the connection has to be closed.
    closed: oneshot::Receiver<()>,
}

impl Drop for Presence<'_> {
    fn drop(&mut self) {
        if self.peers.contacts.ended(self.node, self.number) {
            self.peers.drop_links(&[self.node]);
        }
    }
}

/// Serves one incoming connection until it ends. `headers` are those of its request.
pub async fn serve(peers: &Arc<Peers>, headers: HeaderMap, mut socket: WebSocket) {
    let Ok(_permit) = peers.acceptor.permits.try_acquire() else {
        return close(&mut socket, REFUSED, "too many connections").await;
    };
    let theirs = match timeout(PEER_CONNECT, read_greeting(&mut socket)).await {
        Ok(Some(Ok(theirs))) => theirs,
        Ok(Some(Err(why))) => {
            warn!(parent: &peers.span, "rejected a connection to /v1/peer: {why}");
            return close(&mut socket, REFUSED, &why).await;
        }
        Ok(None) | Err(_) => return,
    };
    let (node, (closer, closed)) = (theirs.node.0, oneshot::channel());
    let presence = Presence {
        peers,
        node,
        number: peers.contacts.opened(node, closer),
        closed,
    };
    let accepted = judge_sender(peers, &theirs).await;
    let accepted = accepted.and_then(|()| peers.levels.note(node, &headers));
    if let Err(why) = accepted {
        log_refusal(peers, node, &why);
        if theirs.founders != peers.hello.founders {
            await_refusal(peers, &theirs, &headers, &mut socket).await;
        }
        return close(&mut socket, close_code(&why), &why.to_string()).await;
    }
    peers.contacts.greeted(&theirs, presence.number);
    if let Some(link) = peers.links.find(node) {
        link.note_flags(peers.flags.difference(&headers));
    }
    let hello = hello_to(peers, theirs.node.0).encode();
    if socket.send(Ws::Binary(hello.into())).await.is_err() {
        return;
    }
    listen(peers, &theirs, &headers, presence, &mut socket).await;
}

/// Notes why an incoming connection was refused, and logs each reason once. If the node with that id
/// is connected, the reason does not concern it: another process has greeted with its id.
fn log_refusal(peers: &Peers, node: u64, why: &Refusal) {
    let link = peers.links.find(node).filter(|link| !link.is_up());
    if let Some(link) = link {
        return link.note_error(&why.to_string());
    }
    let line = if peers.links.find(node).is_some() && matches!(why, Refusal::OtherDisk(_)) {
        // The usual advice would have the user remove a healthy node.
        format!(
            "rejected a process with an empty data directory that claims to be node {node}, which \
             is already connected. Stop that process"
        )
    } else {
        format!("rejected a connection from node {node}: {why}")
    };
    let mut last = lock(&peers.acceptor.last_refusal);
    if *last != line {
        warn!(parent: &peers.span, "{line}");
        *last = line;
    }
}

/// A node with other first members also refuses this one, once it has this node's greeting. This
/// node waits for that before it hangs up, since the other one may know that this one lost its data
/// (trap D9).
async fn await_refusal(
    peers: &Arc<Peers>,
    theirs: &PeerHello,
    headers: &HeaderMap,
    socket: &mut WebSocket,
) {
    let hello = hello_to(peers, theirs.node.0).encode();
    let answer = async {
        socket.send(Ws::Binary(hello.into())).await.ok()?;
        socket.recv().await?.ok()
    };
    if let Ok(Some(Ws::Close(Some(close)))) = timeout(PEER_CONNECT, answer).await {
        handle_close(peers, theirs.node.0, close.code, headers);
    }
}

/// Reads the first frame; `None` if the connection ended before it.
async fn read_greeting(socket: &mut WebSocket) -> Option<Result<PeerHello, String>> {
    match socket.recv().await? {
        Ok(Ws::Binary(bytes)) => Some(read_hello(&bytes)),
        Ok(_) => Some(Err("it sent no handshake".to_string())),
        Err(_) => None,
    }
}

async fn listen(
    peers: &Arc<Peers>,
    theirs: &PeerHello,
    headers: &HeaderMap,
    mut presence: Presence<'_>,
    socket: &mut WebSocket,
) {
    let silence = Duration::from_micros(peers.timing.election_max.0) * 2;
    let (node, mut receiver) = (theirs.node.0, Receiver::default());
    let why = loop {
        let received = tokio::select! {
            received = timeout(silence, socket.recv()) => received,
            _ = &mut presence.closed => break "it is not a member".to_string(),
        };
        match received {
            Err(_) => break "silence".to_string(),
            Ok(None | Some(Err(_) | Ok(Ws::Close(None)))) => return,
            Ok(Some(Ok(Ws::Binary(bytes)))) => match read_frame(&bytes, theirs) {
                Ok(PeerFrame::Message(frame)) => receiver.deliver(peers, node, frame),
                Ok(_) if !peers.disks.is_open() => {}
                Ok(PeerFrame::Leaders(reports)) => peers.groups.pass_reports(node, reports),
                Ok(PeerFrame::Chunk(chunk)) => peers.groups.pass_chunk(node, *chunk),
                Ok(PeerFrame::Got(got)) => peers.streams.got(node, got),
                Err(why) => break why,
            },
            // The library answers pings.
            Ok(Some(Ok(Ws::Ping(_) | Ws::Pong(_)))) => {}
            Ok(Some(Ok(Ws::Close(Some(close))))) => {
                return handle_close(peers, node, close.code, headers);
            }
            Ok(Some(Ok(Ws::Text(_)))) => break "it sent text".to_string(),
        }
    };
    warn!(parent: &peers.span, "closed the connection from node {node}: {why}");
    // This is not a refusal: the peer may dial again at once.
    close(socket, 1_002, &why).await;
}

/// A frame that a peer may send after its greeting.
enum PeerFrame {
    Message(Box<Frame>),
    Chunk(Box<Chunk>),
    Got(Got),
    Leaders(Vec<LeaderReport>),
}

/// Reads a frame, which must come from the peer that greeted.
fn read_frame(bytes: &[u8], theirs: &PeerHello) -> Result<PeerFrame, String> {
    let (group, received) = match frame::decode(bytes) {
        Ok(Incoming::Message(frame)) => (frame.group, PeerFrame::Message(frame)),
        Ok(Incoming::Chunk(chunk)) => (chunk.group, PeerFrame::Chunk(chunk)),
        Ok(Incoming::Got(got)) => (got.group, PeerFrame::Got(got)),
        Ok(Incoming::Leaders(mut reports)) => {
            reports.retain(|report| report.group != 0);
            let highest = reports.iter().map(|report| report.group).max();
            (highest.unwrap_or(0), PeerFrame::Leaders(reports))
        }
        Ok(Incoming::Hello(_)) => return Err("it sent a second handshake".to_string()),
        Err(error) => return Err(error.to_string()),
    };
    if group as usize > MAX_GROUPS {
        return Err(format!(
            "it sent a message for group {group}, which does not exist"
        ));
    }
    if let PeerFrame::Message(frame) = &received
        && ((group == 0 && frame.message.from != theirs.node) || frame.boot != theirs.boot)
    {
        return Err(format!(
            "it sent a message from node {}",
            frame.message.from.0
        ));
    }
    Ok(received)
}

/// Receives the messages of one connection.
#[derive(Default)]
struct Receiver {
    /// Damage on this connection has been logged.
    damage_logged: bool,
}

impl Receiver {
    /// Passes a message to the loop. It is dropped if there is no room, as on a network, or if one of
    /// its commands is damaged.
    fn deliver(&mut self, peers: &Peers, node: u64, frame: Box<Frame>) {
        let kind = frame.message.body.name();
        if let Body::Append { entries, .. } = &frame.message.body
            && let Some(entry) = damaged(entries.iter())
        {
            peers.metrics.damaged.inc();
            peers.metrics.dropped.count_name(kind);
            if !std::mem::replace(&mut self.damage_logged, true) {
                error!(parent: &peers.span, "dropped AppendEntries from node {node}: entry \
                                             {entry} failed its checksum. It was damaged in the \
                                             memory of either host. If the sender's copy is \
                                             damaged, the sender will stop and a new leader will \
                                             be elected. If this recurs, run a memory test on \
                                             both hosts");
            }
            return;
        }
        if !peers.groups.pass_message(node, frame) {
            peers.metrics.dropped.count_name(kind);
        }
    }
}

async fn close(socket: &mut WebSocket, code: u16, why: &str) {
    let close = CloseFrame {
        code,
        reason: short(why).into(),
    };
    let _ = timeout(PEER_CONNECT, socket.send(Ws::Close(Some(close)))).await;
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::snapshot_transfer::tests::rig;
    use raftwerk_core::{
        ClusterId, Entry, EntryBody, Index, Lane, LogId, Message, NodeId, Round, Standing, Term,
    };
    use raftwerk_kv::{Command, Request};

    fn append(command: Vec<u8>) -> Box<Frame> {
        let whole = Request::from(Command::put("a", "1")).encode();
        let entries = [whole, command].into_iter().zip(2..);
        let entries = entries.map(|(command, index)| Entry {
            id: LogId::new(1, index),
            body: EntryBody::Command(command.into()),
        });
        let body = Body::Append {
            lane: Lane::default(),
            round: Round(0),
            prev: LogId::new(1, 1),
            entries: entries.collect(),
            commit: Index(0),
            standing: Standing::default(),
        };
        Box::new(Frame {
            group: 0,
            serial: 1,
            boot: 7,
            message: Message {
                cluster: ClusterId(1),
                from: NodeId(2),
                to: NodeId(1),
                term: Term(1),
                body,
            },
        })
    }

    /// This happens when a node is started with an id that is in use.
    #[tokio::test]
    async fn who_uses_the_id_of_a_connected_node_is_no_trouble_of_that_node() {
        let rig = rig();
        let (before, why) = (rig.peers.state(2), &Refusal::OtherDisk(2));
        log_refusal(&rig.peers, 2, why);
        assert_eq!(rig.peers.state(2), before);
        let link = rig.peers.links.find(2).expect("known");
        rig.peers.links.went_down(&link, "it has ended");
        log_refusal(&rig.peers, 2, why);
        assert_eq!(rig.peers.state(2), (false, Some(why.to_string())));
    }

    /// An entry that was damaged on its way is dropped; the intact copy that is sent next is not.
    #[tokio::test]
    async fn an_append_with_a_damaged_command_does_not_come_in() {
        let rig = rig();
        let whole = Request::from(Command::put("x", "2")).encode();
        let mut receiver = Receiver::default();
        for bit in 0..whole.len() * 8 {
            let mut command = whole.clone();
            command[bit / 8] ^= 1 << (bit % 8);
            receiver.deliver(&rig.peers, 2, append(command));
        }
        let flips = whole.len() as u64 * 8;
        assert_eq!(rig.peers.metrics.damaged.get(), flips);
        assert!(receiver.damage_logged);
        receiver.deliver(&rig.peers, 2, append(whole));
        let came = rig.inbox.take().urgent;
        assert_eq!(came.len(), 1, "the whole one only");
    }
}
