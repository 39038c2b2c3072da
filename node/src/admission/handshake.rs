//! Peer handshake validation.
//!
//! Both sides send a hello, and each checks the other's with [`check_handshake`],
//! [`Admission::check_peer`](super::Admission::check_peer) and [`Levels::record_peer`](super::Levels::record_peer).

use super::MIN_PEER_LEVEL;
use raftwerk_core::ClusterId;
use raftwerk_wire::frame::PeerHello;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::peer_url::PeerUrl;
use std::fmt;

/// Why a peer's handshake was rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HandshakeError {
    /// The two belong to different clusters.
    WrongCluster {
        /// The peer and its cluster.
        theirs: (NodeId, ClusterId),
        /// This node and its cluster.
        ours: (NodeId, ClusterId),
    },
    /// The peer meant to connect to a different node.
    WrongAddress {
        /// The peer.
        node: NodeId,
        /// The node that it dialed.
        wanted: NodeId,
        /// This node.
        found: NodeId,
    },
    /// Both nodes have this ID.
    SameId(NodeId),
    /// The peer's own URL is invalid, for this reason.
    BadUrl(NodeId, String),
    /// Another process is connected with the ID of the peer.
    AlreadyConnected(NodeId),
    /// The peer's disk ID has changed, so it has lost its data.
    DiskChanged(NodeId),
    /// The peer and this node were started with different initial members.
    InitialMembersMismatch(NodeId, NodeId),
    /// The table of known peers is full.
    TooManyPeers,
    /// The peer cannot read the log.
    TooOld {
        /// The peer.
        node: NodeId,
        /// Its feature level.
        level: u8,
        /// The level of the entries in the log.
        needed: u8,
    },
    /// The peer is acceptable, but the driver failed to register it.
    Failed(String),
}

/// Runs the checks that need no stored state, and returns the peer's URL.
///
/// # Errors
///
/// The reason for rejecting the peer.
pub fn check_handshake(ours: &PeerHello, theirs: &PeerHello) -> Result<PeerUrl, HandshakeError> {
    let me = ours.node;
    let node = theirs.node;
    if theirs.cluster != ours.cluster {
        return Err(HandshakeError::WrongCluster {
            theirs: (node, theirs.cluster),
            ours: (me, ours.cluster),
        });
    }
    if theirs.to != ours.node {
        return Err(HandshakeError::WrongAddress {
            node,
            wanted: theirs.to,
            found: me,
        });
    }
    if node == me {
        return Err(HandshakeError::SameId(node));
    }
    PeerUrl::parse(&theirs.url).map_err(|err| HandshakeError::BadUrl(node, err.to_string()))
}

impl fmt::Display for HandshakeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            HandshakeError::WrongCluster {
                theirs: (node, theirs),
                ours: (me, ours),
            } => write!(
                f,
                "wrong cluster: node {node} belongs to {theirs}, but node {me} belongs to {ours}"
            ),
            HandshakeError::WrongAddress {
                node,
                wanted,
                found,
            } => write!(
                f,
                "wrong address: node {node} looked for node {wanted} and found node {found}"
            ),
            HandshakeError::SameId(node) => write!(f, "two nodes have the id {node}"),
            HandshakeError::BadUrl(node, reason) => {
                write!(f, "node {node} advertised an invalid address: {reason}")
            }
            HandshakeError::AlreadyConnected(node) => write!(
                f,
                "node {node} is already connected: another process runs with its id. Stop one of \
                 them"
            ),
            HandshakeError::DiskChanged(node) => write!(
                f,
                "node {node} came back with an empty disk; it may have forgotten a vote. Remove it \
                 and add it under a new id"
            ),
            HandshakeError::InitialMembersMismatch(node, me) => {
                write!(
                    f,
                    "nodes {node} and {me} were started with different --initial-cluster"
                )
            }
            HandshakeError::TooManyPeers => {
                f.write_str("this node has reached its limit of known peers")
            }
            HandshakeError::TooOld { node, level, .. } if *level < MIN_PEER_LEVEL => write!(
                f,
                "node {node} is too old: upgrade all nodes to 0.1.0 (d4c2f89d) first, or stop all \
                 nodes and upgrade them together"
            ),
            HandshakeError::TooOld {
                node,
                level,
                needed,
            } => write!(
                f,
                "upgrade node {node}: the log contains entries of feature level {needed}, and it \
                 understands only {level}"
            ),
            HandshakeError::Failed(reason) => f.write_str(reason),
        }
    }
}
