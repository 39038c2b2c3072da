//! Finds out why a node does not serve a client's request.

use crate::base::action::Op;
use crate::hardware::network::{Content, ReplyBody};
use crate::world::group::GroupView;
use raftwerk_core::trace::Role;
use raftwerk_core::{Members, NodeId, Refusal, View};
use raftwerk_wire::client::ReadMode;
use raftwerk_wire::view::NodeCondition;

/// Why a node does not serve a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The node has crashed.
    Down,
    /// The node is frozen.
    Frozen,
    /// The node cannot exchange messages with a quorum.
    NoMajority {
        /// The running voters that it reaches, including itself.
        reached: usize,
        /// All voters. In a joint configuration, those of the half that lacks a majority.
        all: usize,
    },
    /// The leader's quorum depends on a stalled disk.
    StalledDisk,
    /// A read waits until the leader has committed an entry of its own term.
    NewLeader,
    /// A follower read needs a leader with a quorum, and the node reaches none.
    NoLeader,
    /// A read waits until the node has applied its read index.
    Behind,
    /// The attempt timed out.
    NoResponse,
    /// The node rejected the request.
    Rejected(Refusal),
    /// The node lost its leadership after it had appended the write.
    Deposed,
    /// The node discarded the write without executing it.
    Discarded,
    /// The key is migrating to another Raft group.
    KeyMoving,
}

impl Obstacle {
    pub(crate) fn of_reply(reply: &ReplyBody) -> Option<Obstacle> {
        match reply {
            ReplyBody::Refused(reason) => Some(Obstacle::Rejected(*reason)),
            ReplyBody::Unknown => Some(Obstacle::Deposed),
            ReplyBody::Lost => Some(Obstacle::Discarded),
            ReplyBody::Done { .. } | ReplyBody::Read { .. } | ReplyBody::StaleMap => None,
        }
    }
}

impl GroupView<'_> {
    /// The node at which a client's request is stuck, and the reason. `None` while the request or
    /// its response is in flight.
    #[must_use]
    pub fn obstacle(self, client: u64) -> Option<(u64, Obstacle)> {
        let state = self.group.client(client)?;
        let current = state
            .current
            .as_ref()
            .filter(|op| op.is_awaiting_response)?;
        let obstacle = obstacle_at(self, current.node, &current.op)?;
        let attempt = (client, state.attempt());
        let messages = self.world.network.in_flight(self.index);
        let is_in_flight = messages.iter().any(|message| match &message.content {
            Content::Request(request) => (request.client, request.attempt) == attempt,
            Content::Reply(reply) => (reply.client, reply.attempt) == attempt,
            _ => false,
        });
        (!is_in_flight).then_some((current.node, obstacle))
    }
}

fn obstacle_at(group: GroupView, node: u64, op: &Op) -> Option<Obstacle> {
    if group.replica(node)?.condition == NodeCondition::Frozen {
        return Some(Obstacle::Frozen);
    }
    let Some(view) = running(group, node) else {
        return Some(Obstacle::Down);
    };
    let members = &view.membership()?.members;
    let mode = match op {
        Op::Get { mode, .. } => Some(*mode),
        _ => None,
    };
    if mode.is_some() && view.reads().is_empty() {
        // The request or its response was lost.
        return None;
    }
    let is_leader = view.role() == Role::Leader;
    if (is_leader || mode == Some(ReadMode::Quorum))
        && let Some((reached, all)) = minority(members, |peer| is_connected(group, node, peer))
    {
        return Some(Obstacle::NoMajority { reached, all });
    }
    if mode.is_none() {
        let can_store = |peer| is_connected(group, node, peer) && !is_stalled(group, peer);
        return (is_leader && minority(members, can_store).is_some())
            .then_some(Obstacle::StalledDisk);
    }
    if is_leader {
        return (view.noop() > Some(view.commit())).then_some(Obstacle::NewLeader);
    }
    if view
        .reads()
        .iter()
        .all(|read| read.index > Some(view.commit()))
    {
        return Some(Obstacle::Behind);
    }
    let has_leader = view.leader().is_some_and(|NodeId(leader)| {
        is_connected(group, node, leader)
            && minority(members, |peer| is_connected(group, leader, peer)).is_none()
    });
    (!has_leader && mode != Some(ReadMode::Quorum)).then_some(Obstacle::NoLeader)
}

/// A node's core, if it is up and has not halted.
pub(crate) fn running(group: GroupView<'_>, node: u64) -> Option<View<'_>> {
    let node = group.replica(node)?;
    let view = node.raft()?.view();
    (node.condition == NodeCondition::Up && view.fenced().is_none()).then_some(view)
}

pub(crate) fn is_stalled(group: GroupView, node: u64) -> bool {
    group.replica(node).is_some_and(|node| node.stalled)
}

/// Whether `peer` runs, and messages pass in both directions.
pub(crate) fn is_connected(group: GroupView, node: u64, peer: u64) -> bool {
    running(group, peer).is_some() && group.reaches(node, peer) && group.reaches(peer, node)
}

/// Unless the voters that `counts` accepts are a quorum, their number and that of all voters.
pub(crate) fn minority(members: &Members, counts: impl Fn(u64) -> bool) -> Option<(usize, usize)> {
    [&members.voters, &members.outgoing]
        .into_iter()
        .find_map(|voters| {
            let count = voters.iter().filter(|voter| counts(voter.0)).count();
            (!voters.is_empty() && 2 * count <= voters.len()).then_some((count, voters.len()))
        })
}
