//! The peer handshake, which applies the rules in `raftwerk_node::admission`.
//!
//! A rejection closes the connection with a code and a reason. Both sides log the reason and report
//! it in `/v1/cluster`.

use super::Peers;
use crate::introduction::LEADER_HEADER;
use hyper::http::HeaderMap;
use raftwerk_channels::inbox::PriorityEvent;
use raftwerk_channels::node::{NodeInput, ReplyChannel};
use raftwerk_node::admission::{
    HandshakeError, Introduction, Rejection, check_handshake, check_process,
};
use raftwerk_wire::frame::{self, Incoming, PeerHello};
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use std::sync::Arc;
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;

/// The WebSocket close code for a rejected peer.
pub const CLOSE_REJECTED: u16 = 4_001;

/// The close code of each kind of rejection.
const REJECTION_CODES: [(Rejection, u16); 4] = [
    (Rejection::Other, CLOSE_REJECTED),
    (Rejection::DataLost, 4_002),
    (Rejection::Duplicate, 4_003),
    (Rejection::Superseded, 4_004),
];

/// The close code for a shutdown or a removal (RFC 6455, section 7.4.1).
pub const CLOSE_GOING_AWAY: u16 = 1_001;

/// Why a connection without a proof is closed, such as when authentication is enabled.
pub const NEEDS_PROOF: &str = "nodes must now prove themselves";

/// The maximum length of a close reason. RFC 6455 allows 123 bytes.
const MAX_REASON_BYTES: usize = 120;

/// A peer sent a frame that the protocol does not allow.
#[derive(Debug, thiserror::Error)]
pub enum ProtocolError {
    #[error("{0}")]
    Malformed(String),
    #[error("it sent no handshake")]
    NoHandshake,
    #[error("it sent a second handshake")]
    SecondHandshake,
    #[error("it sent a message for group {0}, which does not exist")]
    UnknownGroup(GroupId),
    #[error("it sent a message from node {}", (.0).0)]
    WrongSender(ReplicaId),
}

/// This node's handshake for a peer.
pub fn handshake_for(peers: &Peers, to: NodeId) -> PeerHello {
    PeerHello {
        to,
        ..peers.hello.clone()
    }
}

/// Validates the handshake with which a dialed peer has responded.
pub async fn validate_response(
    peers: &Arc<Peers>,
    peer_hello: &PeerHello,
) -> Result<(), HandshakeError> {
    validate_sender(peers, peer_hello, None).await?;
    // The peer rejects a node whose data directory has changed since their last connection. It has
    // responded instead, so as far as the peer knows, this node has lost no data.
    notify_node(peers, NodeInput::HandshakeAccepted(peer_hello.node));
    Ok(())
}

/// Validates a peer's handshake, and records its disk ID and address.
pub async fn validate_sender(
    peers: &Arc<Peers>,
    peer_hello: &PeerHello,
    introduction: Option<&Introduction>,
) -> Result<(), HandshakeError> {
    let node = peer_hello.node;
    let mut url = check_handshake(&peers.hello, peer_hello)?;
    // While a peer migrates to TLS (`--tls-migration`), it still advertises `http://`, which will
    // stop working afterward. So a node that uses TLS itself records the address as `https://`.
    url.tls |= peers.requires_tls();
    let other = peers.contacts.other_process(peer_hello).await;
    check_process(node, introduction, &peers.records.locations(), other)?;
    // Check the peer limit first, so that unknown nodes cannot fill this node's memory with disk
    // IDs.
    peers
        .links
        .check_capacity_for(node)
        .map_err(|err| HandshakeError::Failed(err.to_string()))?;
    // A separate task finishes the write even if this handshake is canceled, so that writes never
    // overlap.
    let recorded = tokio::spawn(record_disk_id(Arc::clone(peers), peer_hello.clone())).await;
    recorded.map_err(|error| HandshakeError::Failed(error.to_string()))??;
    peers
        .add_peer(node, &url)
        .map_err(|err| HandshakeError::Failed(err.to_string()))?;
    if let Some(link) = peers.links.find(node) {
        link.set_advertised(&url);
    }
    Ok(())
}

/// Why a peer that needs a proof, and has given none, is rejected. This records nothing about it.
pub fn reject_unproven(peers: &Peers, peer_hello: &PeerHello) -> HandshakeError {
    let admission = peers.records.admission();
    admission.reject_unproven(&peers.hello, peer_hello)
}

/// Checks a peer's disk ID, the random ID of its data directory, against the recorded one. A
/// mismatch means that the peer has lost its data. A new peer's disk ID is persisted before this
/// returns.
async fn record_disk_id(peers: Arc<Peers>, peer_hello: PeerHello) -> Result<(), HandshakeError> {
    let _guard = peers.records.admission_lock.lock().await;
    let needed = peers.needed_nodes();
    let updated_table = peers
        .records
        .admission()
        .check_peer(&peers.hello, &peer_hello, needed)?;
    let Some(disk_ids) = updated_table else {
        // The peer's disk ID is already recorded.
        return Ok(());
    };
    // The write may be slow, and must not block other network tasks.
    let records = Arc::clone(&peers.records);
    let save = move || records.save_disk_ids(&disk_ids).map(|()| disk_ids);
    let joined = spawn_blocking(save).await;
    let write_result = joined.map_err(|panic| HandshakeError::Failed(panic.to_string()))?;
    let saved_table = write_result.map_err(|err| HandshakeError::Failed(err.to_string()))?;
    // Wait until the event loop has the new table, so that the next handshake is checked against
    // it.
    let (reply, recorded) = oneshot::channel();
    notify_node(
        &peers,
        NodeInput::PeerDisksPersisted(saved_table, ReplyChannel::Done(reply)),
    );
    recorded
        .await
        .map_err(|_| HandshakeError::Failed("this node is stopping".to_string()))
}

pub fn notify_node(peers: &Peers, input: NodeInput) {
    peers.groups.main.push_event(PriorityEvent::Node(input));
}

/// Handles a peer's close code. `headers` are from the peer's request. If the peer remembers this
/// node with another disk ID, this node may have to stop participating.
pub fn handle_close(peers: &Peers, peer: NodeId, code: u16, headers: &HeaderMap) {
    if rejection_of(code) == Some(Rejection::DataLost) {
        let peer_is_leader = headers.contains_key(LEADER_HEADER);
        notify_node(peers, NodeInput::DataLossReported(peer, peer_is_leader));
    }
}

/// The close code for a rejection.
pub fn close_code(error: &HandshakeError) -> u16 {
    let found = REJECTION_CODES
        .iter()
        .find(|(kind, _)| *kind == error.rejection());
    found.map_or(CLOSE_REJECTED, |(_, code)| *code)
}

/// The rejection that a close code stands for, if any.
pub fn rejection_of(code: u16) -> Option<Rejection> {
    let found = REJECTION_CODES.iter().find(|(_, known)| *known == code);
    found.map(|(kind, _)| *kind)
}

/// Decodes a connection's first frame, which must be a handshake.
pub fn decode_handshake(bytes: &[u8]) -> Result<PeerHello, ProtocolError> {
    match frame::decode(bytes) {
        Ok(Incoming::Hello(hello)) => Ok(hello),
        Ok(_) => Err(ProtocolError::NoHandshake),
        Err(error) => Err(ProtocolError::Malformed(error.to_string())),
    }
}

/// Truncates a reason to fit in a close frame.
#[must_use]
pub fn truncate_reason(reason: &str) -> String {
    let mut end = reason.len().min(MAX_REASON_BYTES);
    while !reason.is_char_boundary(end) {
        end -= 1;
    }
    reason[..end].to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::snapshot_transfer::tests::harness;
    use raftwerk_disk::identity::Addresses;
    use std::assert_matches;
    use std::sync::mpsc;

    #[tokio::test]
    async fn close_code_reports_data_loss() {
        let harness = harness();
        let mut headers = HeaderMap::new();
        headers.insert(LEADER_HEADER, 1.into());
        // Node 2, the leader, rejects this node (node 1) for a reason other than data loss.
        handle_close(
            &harness.peers,
            NodeId(2),
            close_code(&HandshakeError::SameId(NodeId(1))),
            &headers,
        );
        assert!(harness.inbox.take().events.is_empty());
        // Now node 2 remembers this node with another data directory.
        handle_close(
            &harness.peers,
            NodeId(2),
            close_code(&HandshakeError::DiskChanged(NodeId(1))),
            &headers,
        );
        let event = harness.inbox.take().events.pop_front();
        let Some(PriorityEvent::Node(NodeInput::DataLossReported(NodeId(2), peer_is_leader))) =
            event
        else {
            panic!("the event loop should get node 2's report");
        };
        assert!(peer_is_leader);
    }

    /// A disk that hangs while a new peer is recorded must not block other tasks.
    #[tokio::test]
    async fn handshake_waiting_for_disk_blocks_no_task() {
        let harness = harness();
        let peer_hello = PeerHello {
            node: NodeId(2),
            to: NodeId(1),
            url: "http://127.0.0.1:1".to_string(),
            ..harness.peers.hello.clone()
        };
        // Simulate a hung disk: another thread holds the write lock until `unblock` is dropped.
        let (blocked_sender, blocked) = mpsc::channel();
        let (unblock, unblocked) = mpsc::channel::<()>();
        let disk = Arc::clone(&harness.peers);
        let disk = std::thread::spawn(move || {
            let _guard = disk.records.writing_disk_ids.lock();
            blocked_sender.send(()).unwrap();
            let _ = unblocked.recv();
        });
        blocked.recv().unwrap();
        let peers = Arc::clone(&harness.peers);
        let handshake = tokio::spawn(async move { validate_response(&peers, &peer_hello).await });
        // The test runtime has one thread, so this would hang if the handshake blocked it.
        for _ in 0..100 {
            tokio::task::yield_now().await;
        }
        assert!(!handshake.is_finished());
        // Release the disk, and play the event loop, which confirms that the new peer is recorded.
        drop(unblock);
        while !handshake.is_finished() {
            for event in harness.inbox.take().events {
                if let PriorityEvent::Node(NodeInput::PeerDisksPersisted(
                    _,
                    ReplyChannel::Done(reply),
                )) = event
                {
                    reply.send(()).expect("the handshake should be waiting");
                }
            }
            tokio::task::yield_now().await;
        }
        assert_eq!(handshake.await.unwrap(), Ok(()));
        disk.join().unwrap();
    }

    #[tokio::test]
    async fn disk_ids_do_not_wait_for_other_files() {
        let harness = harness();
        let records = &harness.peers.records;
        let other_write = records.save_addresses(|| {
            let (saved, result) = mpsc::channel();
            let records = Arc::clone(records);
            std::thread::spawn(move || saved.send(records.save_disk_ids(&Default::default())));
            let limit = std::time::Duration::from_secs(60);
            assert_matches!(result.recv_timeout(limit), Ok(Ok(())));
            Addresses::new()
        });
        other_write.unwrap();
    }
}
