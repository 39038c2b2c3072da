//! Messages between server processes, which belong to no Raft group.

use raftwerk_kv::Store;
use raftwerk_node::forward::AttemptOutcome;
use raftwerk_node::{ReplicaRequest, Reply};
use raftwerk_wire::ids::{GroupId, NodeId, ReplicaId};
use raftwerk_wire::ranges::LeaderReport;
use std::hash::{Hash, Hasher};

/// Identifies a forwarded request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RequestId {
    pub sender: NodeId,
    /// The ID of the sender's connection, and of the request on that connection.
    pub connection: u64,
    pub id: u64,
}

/// A reply, with the replica that gave it and the store that a read is answered from.
#[derive(Clone, Debug)]
pub(crate) struct ServedReply {
    pub replica: ReplicaId,
    pub reply: Reply,
    pub store: Store,
}

/// A message between processes.
#[derive(Clone, Debug)]
pub(crate) enum Packet {
    /// The status of each Raft group that the sender leads. Also serves as a heartbeat.
    Reports(Vec<LeaderReport>),
    /// A forwarded request for the leader of the Raft group with this number.
    Request(RequestId, GroupId, ReplicaRequest),
    Response(RequestId, Result<Box<ServedReply>, AttemptOutcome>),
}

impl Packet {
    pub fn is_forwarding(&self) -> bool {
        matches!(self, Packet::Request(..) | Packet::Response(..))
    }
}

// Every in-flight message is part of the state hash. A packet's payload may be unhashable (such as
// `dyn Any`), so only this one flag is hashed.
impl Hash for Packet {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.is_forwarding().hash(hasher);
    }
}
