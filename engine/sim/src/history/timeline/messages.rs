//! Identifies the message that an action applies to. A dropped message is no longer in the network.

use super::Observed;
use crate::base::action::Action;
use crate::hardware::network::{Content, Endpoint};
use crate::world::group::GroupView;
use raftwerk_core::Body;

/// The purpose of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageKind {
    /// A request for a vote or pre-vote.
    VoteRequest,
    /// A granted vote.
    Vote,
    /// AppendEntries without entries.
    Heartbeat,
    /// AppendEntries with entries.
    Entries,
    /// Any other reply to a node.
    Reply,
    /// Any other request to a node.
    Other,
    /// From a client to a node.
    ClientRequest,
    /// From a node to a client.
    ClientResponse,
}

/// The ID of the message that an action applies to.
pub(super) fn target_of(action: &Action) -> Option<u64> {
    use Action::{Deliver, Drop, Duplicate, Hold, Release};
    match action {
        Deliver(id) | Drop(id) | Duplicate(id) | Hold(id) | Release(id) => Some(*id),
        _ => None,
    }
}

/// Each message in flight, as its ID, its node and an [`Observed::Message`].
pub(super) fn in_flight(group: GroupView) -> Vec<(u64, u64, Observed)> {
    let envelopes = group.world.network.in_flight(group.index).into_iter();
    let described = envelopes.filter_map(|envelope| {
        let (node, to) = match (envelope.from, envelope.to) {
            (Endpoint::Node(from), Endpoint::Node(to)) => (from, to),
            (Endpoint::Node(node), _) | (_, Endpoint::Node(node)) => (node, node),
            _ => return None,
        };
        let kind = kind_of(&envelope.content);
        Some((envelope.id, node, Observed::Message { kind, to }))
    });
    described.collect()
}

fn kind_of(content: &Content) -> MessageKind {
    match content {
        Content::Peer(message) => match &message.body {
            Body::Vote { .. } | Body::PreVote { .. } => MessageKind::VoteRequest,
            Body::VoteReply { granted: true } => MessageKind::Vote,
            Body::Append { entries, .. } if entries.is_empty() => MessageKind::Heartbeat,
            Body::Append { .. } => MessageKind::Entries,
            body if body.is_reply() => MessageKind::Reply,
            _ => MessageKind::Other,
        },
        Content::Request(_) => MessageKind::ClientRequest,
        Content::Reply(_) => MessageKind::ClientResponse,
        Content::ChunkAck(_) => MessageKind::Reply,
        Content::Chunk(_) | Content::Packet(_) => MessageKind::Other,
    }
}
