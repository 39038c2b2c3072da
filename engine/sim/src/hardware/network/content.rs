//! Message contents and endpoints.

use super::Packet;
use raftwerk_core::{Lane, LogId, Message, Payload, Refusal, SnapshotMeta};
use raftwerk_kv::{CommandResult, KeyValue};
use raftwerk_wire::client::ReadMode;

/// Where a message comes from or goes to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Endpoint {
    Node(u64),
    Client(u64),
}

/// The content of a message.
#[derive(Clone, Debug, Hash)]
pub(crate) enum Content {
    /// Between nodes.
    Peer(Message),
    /// A chunk of a snapshot, between nodes.
    Chunk(Box<Chunk>),
    /// A chunk acknowledgement.
    ChunkAck(ChunkAck),
    /// From a client to a node.
    Request(ClientRequest),
    /// From a node to a client.
    Reply(Reply),
    /// Between processes, outside any group.
    Packet(Box<Packet>),
}

/// A chunk of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Chunk {
    /// The leader's replication session with the receiver. It orders streams from different terms.
    pub lane: Lane,
    pub meta: SnapshotMeta,
    pub offset: u64,
    pub bytes: Payload,
}

/// How much of a snapshot the receiver has.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ChunkAck {
    /// The leader's replication session with the receiver, echoed from the chunk.
    pub lane: Lane,
    /// The last entry that the snapshot covers, which identifies the snapshot.
    pub last: LogId,
    pub received_bytes: u64,
    /// The snapshot is complete and on disk.
    pub staged: bool,
}

/// A client's request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ClientRequest {
    pub client: u64,
    /// The attempt number, which the reply echoes.
    pub attempt: u64,
    pub body: RequestBody,
}

/// The operation that a client requests.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum RequestBody {
    Write(Payload),
    Read { key: Payload, mode: ReadMode },
}

/// A node's reply to a client.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Reply {
    pub client: u64,
    pub attempt: u64,
    pub node: u64,
    pub result: ReplyBody,
}

/// The result of an attempt.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ReplyBody {
    /// Committed as this entry, with this response.
    Done { id: LogId, result: CommandResult },
    /// Served from the state at `applied`, with read index `read_index`.
    Read {
        item: Option<KeyValue>,
        read_index: u64,
        applied: u64,
        /// For a stale read: the maximum staleness in microseconds, if known.
        age: Option<u64>,
    },
    /// Rejected by the node, and not executed.
    Refused(Refusal),
    /// Certainly not executed, now or later.
    Lost,
    /// Possibly executed.
    Unknown,
    /// Not executed, because the routing table assigns the key to another Raft group.
    StaleMap,
}
