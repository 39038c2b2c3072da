//! Peer handshake validation.
//!
//! Both sides send a hello, and each checks the other's with [`check_handshake`], [`check_process`]
//! and [`Admission::check_peer`](super::Admission::check_peer).

use super::{Introduction, Locations, PROBE_INTERVAL};
use raftwerk_core::{ClusterId, Span};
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
    AlreadyConnected(NodeId, OtherProcess),
    /// Another copy of the peer's directory has run as that node.
    Superseded(NodeId),
    /// The two nodes belong to different copies of one cluster.
    CopiedCluster,
    /// The peer's disk ID has changed, so it has lost its data.
    DiskChanged(NodeId),
    /// The peer and this node were started with different initial members.
    InitialMembersMismatch(NodeId, NodeId),
    /// The table of known peers is full.
    TooManyPeers,
    /// The peer runs a release that this one cannot work with.
    TooOld(NodeId),
    /// The peer has not shown a [node key](super::node_key).
    Unproven(NodeId),
    /// The peer is acceptable, but the driver failed to register it.
    Failed(String),
}

/// The state of another process that is connected with a peer's ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OtherProcess {
    /// It has the peer's disk ID, and has sent a ping within the last second.
    RunningCopy,
    /// It has another disk ID, or may have died without closing its connection.
    Unconfirmed,
}

/// What a rejected node learns about itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rejection {
    /// It has lost its data.
    DataLost,
    /// Another copy of its directory is running.
    Duplicate,
    /// Another copy of its directory has taken its place.
    Superseded,
    /// Nothing.
    Other,
}

impl Rejection {
    /// How long the rejected node waits before it dials a peer's known address again.
    #[must_use]
    pub fn retry_delay(self) -> Span {
        match self {
            // Another process may have the address, and each attempt claims it, as a probe does.
            Rejection::Other => PROBE_INTERVAL,
            _ => Span::millis(1_000),
        }
    }
}

impl HandshakeError {
    /// What to tell the rejected node.
    #[must_use]
    pub fn rejection(&self) -> Rejection {
        match self {
            HandshakeError::DiskChanged(_) => Rejection::DataLost,
            HandshakeError::AlreadyConnected(_, OtherProcess::RunningCopy) => Rejection::Duplicate,
            HandshakeError::Superseded(_) => Rejection::Superseded,
            _ => Rejection::Other,
        }
    }
}

/// Checks that `peer` is the only process with its ID. Only a dialer sends an `introduction`.
///
/// # Errors
///
/// The reason for rejecting the peer.
pub fn check_process(
    peer: NodeId,
    introduction: Option<&Introduction>,
    locations: &Locations,
    other: Option<OtherProcess>,
) -> Result<(), HandshakeError> {
    introduction.map_or(Ok(()), |theirs| locations.check(theirs))?;
    other.map_or(Ok(()), |other| {
        Err(HandshakeError::AlreadyConnected(peer, other))
    })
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
            HandshakeError::WrongAddress { wanted, found } => write!(
                f,
                "wrong address: it belongs to node {found}, not to node {wanted}"
            ),
            HandshakeError::SameId(node) => write!(f, "two nodes have the id {node}"),
            HandshakeError::BadUrl(node, reason) => {
                write!(f, "node {node} advertised an invalid address: {reason}")
            }
            HandshakeError::Superseded(node) => write!(
                f,
                "node {node} has run at another address, with another copy of its data directory"
            ),
            HandshakeError::CopiedCluster => f.write_str(
                "data directories were copied, and these nodes know different copies. Stop the \
                 copies that you do not need",
            ),
            HandshakeError::AlreadyConnected(node, _) => write!(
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
            HandshakeError::TooOld(node) => write!(
                f,
                "node {node} is too old: stop all nodes, upgrade each one, and start them again. \
                 Its data is intact"
            ),
            HandshakeError::Unproven(node) => write!(
                f,
                "node {node} has not proved that it is a member. If it is new, it needs `raftwerk \
                 member add`; otherwise see its log"
            ),
            HandshakeError::Failed(reason) => f.write_str(reason),
        }
    }
}
