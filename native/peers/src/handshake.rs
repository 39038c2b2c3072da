//! The handshake of a connection, by the rules of `raftwerk_node::admission`.
//!
//! A refusal closes the connection with a code and a reason. Both sides log the reason and show it
//! in `/v1/cluster`.

use super::Peers;
use hyper::http::{HeaderMap, HeaderValue};
use raftwerk_channels::inbox::Urgent;
use raftwerk_channels::node::{Caller, NodeInput};
use raftwerk_core::NodeId;
use raftwerk_node::admission::{Refusal, check_greeting};
use raftwerk_wire::frame::{self, Incoming, PeerHello};
use std::sync::Arc;
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;

/// Code of the close frame of a refusal.
pub const REFUSED: u16 = 4_001;

/// Code of the close frame of [`Refusal::OtherDisk`], which the refused node has to act on.
pub const OTHER_DISK: u16 = 4_002;

/// Longest reason in a close frame (RFC 6455 allows 123 bytes).
const MAX_REASON: usize = 120;

/// The header that a leader adds to its requests.
const LEADS: &str = "raftwerk-leads";

/// This node's greeting for a peer.
pub fn hello_to(peers: &Peers, to: u64) -> PeerHello {
    PeerHello {
        to: NodeId(to),
        ..peers.hello.clone()
    }
}

/// Checks that this node may talk to a node that has answered its greeting.
pub async fn judge(peers: &Arc<Peers>, theirs: &PeerHello) -> Result<(), Refusal> {
    judge_sender(peers, theirs).await?;
    // It would not have answered if it remembered this node with another disk.
    tell_node(peers, NodeInput::Greeted(theirs.node.0));
    Ok(())
}

/// Checks that this node may talk to the sender of a greeting.
pub async fn judge_sender(peers: &Arc<Peers>, theirs: &PeerHello) -> Result<(), Refusal> {
    let (node, url) = (theirs.node.0, check_greeting(&peers.hello, theirs)?);
    if !peers.contacts.is_only(theirs).await {
        return Err(Refusal::AlreadyConnected(node));
    }
    // The disk of a stranger is recorded only if there is room for it: strangers must not be
    // able to fill this node's memory.
    peers.links.has_room_for(node).map_err(Refusal::Failed)?;
    // On a task of its own, so that no two records overlap if this greeting is given up.
    let met = tokio::spawn(meet(Arc::clone(peers), theirs.clone())).await;
    met.map_err(|error| Refusal::Failed(error.to_string()))??;
    peers.learn(node, &url).map_err(Refusal::Failed)?;
    if let Some(link) = peers.links.find(node) {
        link.claims(&url);
    }
    Ok(())
}

/// Checks a peer by the admission of the node. A new one is on record, durably, when this returns.
async fn meet(peers: Arc<Peers>, theirs: PeerHello) -> Result<(), Refusal> {
    let _one_at_a_time = peers.disks.meeting.lock().await;
    let needed = |id| peers.contacts.serves(id);
    let Some(met) = peers
        .disks
        .admission()
        .meet(&peers.hello, &theirs, needed)?
    else {
        return Ok(());
    };
    // The disk may take its time. Nothing else in the network may wait for that.
    let disks = Arc::clone(&peers.disks);
    let kept = spawn_blocking(move || disks.keep_met(&met).map(|()| met)).await;
    let kept = kept.unwrap_or_else(|error| Err(error.to_string()));
    let (reply, is_known) = oneshot::channel();
    tell_node(
        &peers,
        NodeInput::Met(kept.map_err(Refusal::Failed)?, Caller::Done(reply)),
    );
    is_known
        .await
        .map_err(|_| Refusal::Failed("this node is stopping".to_string()))
}

fn tell_node(peers: &Peers, input: NodeInput) {
    peers.groups.main.urgent(Urgent::Node(input));
}

/// Adds a header to a request if this node leads.
pub fn add_leads(peers: &Peers, headers: &mut HeaderMap) {
    if peers.groups.main.progress().leads() {
        headers.insert(LEADS, HeaderValue::from(1));
    }
}

/// Handles the close frame of a peer; `headers` are those of its request. If the peer remembers
/// this node with another disk, this node may have to stop taking part.
pub fn handle_close(peers: &Peers, peer: u64, code: u16, headers: &HeaderMap) {
    if code == OTHER_DISK {
        tell_node(
            peers,
            NodeInput::SaidForgot(peer, headers.contains_key(LEADS)),
        );
    }
}

/// The close code for a refusal.
pub fn close_code(refusal: &Refusal) -> u16 {
    match refusal {
        Refusal::OtherDisk(_) => OTHER_DISK,
        _ => REFUSED,
    }
}

/// Reads the first frame of a connection, which must be a greeting.
///
/// # Errors
/// Why it is not one.
pub fn read_hello(bytes: &[u8]) -> Result<PeerHello, String> {
    match frame::decode(bytes) {
        Ok(Incoming::Hello(hello)) => Ok(hello),
        Ok(_) => Err("it sent no handshake".to_string()),
        Err(error) => Err(error.to_string()),
    }
}

/// Shortens a reason so that it fits into a close frame.
#[must_use]
pub fn short(reason: &str) -> String {
    let mut end = reason.len().min(MAX_REASON);
    while !reason.is_char_boundary(end) {
        end -= 1;
    }
    reason[..end].to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::snapshot_transfer::tests::rig;
    use raftwerk_disk::identity::Addresses;
    use std::sync::mpsc;

    #[tokio::test]
    async fn the_close_code_reports_a_lost_disk() {
        let (rig, mut headers) = (rig(), HeaderMap::new());
        headers.insert(LEADS, HeaderValue::from(1));
        handle_close(&rig.peers, 2, close_code(&Refusal::SameId(1)), &headers);
        assert!(rig.inbox.take().urgent.is_empty());
        handle_close(&rig.peers, 2, close_code(&Refusal::OtherDisk(1)), &headers);
        let told = rig.inbox.take().urgent.pop_front();
        assert!(matches!(
            told,
            Some(Urgent::Node(NodeInput::SaidForgot(2, true)))
        ));
    }

    /// A disk that hangs while a peer is met for the first time holds up nothing else.
    #[tokio::test]
    async fn the_network_goes_on_while_a_greeting_waits_for_the_disk() {
        let rig = rig();
        let theirs = PeerHello {
            node: NodeId(2),
            to: NodeId(1),
            url: "http://127.0.0.1:1".to_string(),
            ..rig.peers.hello.clone()
        };
        let (hung, hangs) = mpsc::channel();
        let (go_on, goes_on) = mpsc::channel::<()>();
        let disk = Arc::clone(&rig.peers);
        let disk = std::thread::spawn(move || {
            disk.disks.keep_urls(|| {
                hung.send(()).expect("the test waits");
                let _ = goes_on.recv();
                Addresses::new()
            })
        });
        hangs.recv().expect("it hangs");
        let peers = Arc::clone(&rig.peers);
        let greeting = tokio::spawn(async move { judge(&peers, &theirs).await });
        // This test has one thread for all tasks, so it would hang if a task blocked.
        for _ in 0..100 {
            tokio::task::yield_now().await;
        }
        assert!(!greeting.is_finished());
        drop(go_on);
        while !greeting.is_finished() {
            for urgent in rig.inbox.take().urgent {
                if let Urgent::Node(NodeInput::Met(_, Caller::Done(reply))) = urgent {
                    reply.send(()).expect("the greeting waits");
                }
            }
            tokio::task::yield_now().await;
        }
        assert_eq!(greeting.await.expect("no panic"), Ok(()));
        disk.join().expect("no panic").expect("written");
    }
}
