//! Rewrites replica IDs to node IDs in views, events and actions.
//!
//! A range's Raft group identifies its members by replica ID, but the UI shows the nodes that host
//! them.

use super::Replicas;
use raftwerk_core::trace::{
    Cause, CommitReason, Event, FallBack, FollowerReason, Held, Kind, ReadProof, VoteRefusal,
};
use raftwerk_core::{Abort, Members, NodeId, Refusal};
use raftwerk_sim::{Action as SimAction, ActionError};
use raftwerk_wire::view::{
    ClusterView, CommandView, EntryView, MessageView, NodeField, NodeView, describe_held,
    describe_members,
};

/// Removes every node, message and link that involves a replica outside `members`.
pub fn retain_members(view: &mut ClusterView, members: &[u64]) {
    let connects = |from: u64, to: u64| members.contains(&from) && members.contains(&to);
    view.nodes.retain(|card| members.contains(&card.id));
    view.flights
        .retain(|flight| connects(flight.from, flight.to));
    view.client_flights
        .retain(|flight| members.contains(&flight.node));
    view.cuts.retain(|(from, to)| connects(*from, *to));
    view.clogs.retain(|clog| connects(clog.from, clog.to));
    view.groups.retain_mut(|group| {
        group.nodes.retain(|id| members.contains(id));
        !group.nodes.is_empty()
    });
}

/// Rewrites every replica ID in a cluster view, including those in its texts.
pub fn rewrite_view(view: &mut ClusterView, replicas: &Replicas) {
    let mut ids: Vec<&mut u64> = Vec::new();
    for card in &mut view.nodes {
        ids.push(&mut card.id);
        if let Some(state) = &mut card.view {
            rewrite_node(state, replicas);
        }
        if let Some(last) = &mut card.last_event {
            rewrite_event(&mut last.event, replicas);
        }
    }
    for flight in &mut view.flights {
        ids.extend([&mut flight.from, &mut flight.to]);
        rewrite_message(&mut flight.content, replicas);
    }
    for flight in &mut view.client_flights {
        ids.push(&mut flight.node);
        rewrite_message(&mut flight.content, replicas);
    }
    for (from, to) in &mut view.cuts {
        ids.extend([from, to]);
    }
    for clog in &mut view.clogs {
        ids.extend([&mut clog.from, &mut clog.to]);
    }
    for group in &mut view.groups {
        ids.extend(&mut group.nodes);
    }
    for client in &mut view.clients {
        ids.extend(&mut client.leader);
        for operation in client.current.iter_mut().chain(&mut client.done) {
            ids.push(&mut operation.node);
        }
    }
    ids.into_iter().for_each(|id| *id = replicas.node(*id));
    // A link's custom settings are listed with the lower ID first, and translation may swap the
    // order.
    for (ends, _) in view
        .settings
        .iter_mut()
        .flat_map(|settings| &mut settings.link_overrides)
    {
        let from = replicas.node(ends.0);
        let to = replicas.node(ends.1);
        *ends = (from.min(to), from.max(to));
    }
    if let Some(violation) = &mut view.violation {
        // A violation is plain text, so append a legend that maps its replica IDs to nodes.
        violation.detail = format!("{} ({})", violation.detail, replicas.replica_legend());
    }
}

/// Rewrites the replica IDs in a message. The IDs are in `node_fields`, as typed values. Each of
/// those fields also has display text in `fields`, which is generated again from the new value.
fn rewrite_message(message: &mut MessageView, replicas: &Replicas) {
    for (name, value) in &mut message.node_fields {
        match value {
            NodeField::Node(id) => id.0 = replicas.node(id.0),
            NodeField::Configuration(members) => rewrite_configuration(members, replicas),
        }
        if let Some((_, text)) = message.fields.iter_mut().find(|(other, _)| *other == *name) {
            *text = value.to_string();
        }
    }
    if let Some(entry) = &mut message.last_entry {
        rewrite_entry(entry, replicas);
    }
}

pub fn rewrite_entry(entry: &mut EntryView, replicas: &Replicas) {
    if let Some(CommandView::Configuration(members)) = &mut entry.command {
        rewrite_configuration(members, replicas);
        entry.text = describe_members(members);
    }
}

fn rewrite_configuration(members: &mut Members, replicas: &Replicas) {
    member_ids_mut(members).for_each(|id| id.0 = replicas.node(id.0));
}

/// Rewrites the replica IDs in the error for a rejected action.
pub fn rewrite_error(err: &mut ActionError, replicas: &Replicas) {
    use ActionError as E;
    let ids = match err {
        E::Rejected(
            node,
            Refusal::NotLeader {
                hint: Some(leader), ..
            },
        ) => vec![node, &mut leader.0],
        E::LinkClogged(from, to) | E::LinkNotClogged(from, to) => vec![from, to],
        E::NotJoined(node)
        | E::Wiped(node)
        | E::NotRunning(node)
        | E::AlreadyCrashed(node)
        | E::NotCrashed(node)
        | E::NotFrozen(node)
        | E::NoElectionTimer(node)
        | E::NoHeartbeatTimer(node)
        | E::StaleProposal(node)
        | E::NoPendingWrite(node)
        | E::DiskAlreadyStalled(node)
        | E::DiskNotStalled(node)
        | E::DiskAlreadyFailing(node)
        | E::DiskNotFailing(node)
        | E::DiskNotFull(node)
        | E::NoSnapshot(node)
        | E::QuorumWouldBeLost(node)
        | E::ElectionWouldBeImpossible(node)
        | E::LinkToSelf(node)
        | E::DuplicateNode(node)
        | E::Rejected(node, _) => vec![node],
        _ => Vec::new(),
    };
    ids.into_iter().for_each(|id| *id = replicas.node(*id));
}

/// Rewrites every replica ID in one node's state, and sorts its member lists by node ID.
fn rewrite_node(view: &mut NodeView, replicas: &Replicas) {
    let mut ids = vec![&mut view.id];
    let mut lists = vec![
        &mut view.voters,
        &mut view.learners,
        &mut view.outgoing,
        &mut view.demote_later,
    ];
    lists.extend(&mut view.confirmed);
    for id in [&mut view.vote, &mut view.leader, &mut view.disk.vote] {
        ids.extend(id);
    }
    ids.extend(view.votes.iter_mut().map(|vote| &mut vote.node));
    ids.extend(view.peers.iter_mut().map(|peer| &mut peer.id));
    ids.extend(view.transfer.as_mut().map(|transfer| &mut transfer.to));
    if let Some(change) = &mut view.change {
        lists.extend([&mut change.voters, &mut change.learners]);
        ids.extend(change.rounds.iter_mut().map(|(peer, ..)| peer));
    }
    ids.into_iter().for_each(|id| *id = replicas.node(*id));
    for list in lists {
        list.iter_mut().for_each(|id| *id = replicas.node(*id));
        list.sort_unstable();
    }
    for entry in &mut view.log.entries {
        rewrite_entry(entry, replicas);
    }
    // `held_messages` are the messages that wait for an fsync, and `held` has their descriptions in
    // the same order. A description names the receiver, so generate it again.
    for (held, text) in view.held_messages.iter_mut().zip(&mut view.held) {
        if let Held::Vote(id) | Held::Acknowledgement { to: id, .. } = held {
            id.0 = replicas.node(id.0);
        }
        *text = describe_held(*held);
    }
}

/// Rewrites every replica ID in a trace event. Events of the autopilot, which replaces failed
/// voters, are skipped, because a range's Raft group has no autopilot.
pub fn rewrite_event(event: &mut Event, replicas: &Replicas) {
    let mut ids = vec![&mut event.node];
    if let Cause::Message { from: id } | Cause::Link(id) = &mut event.cause {
        ids.push(id);
    }
    // Collect the replica IDs in each kind of event. The arms are grouped by the field's type: an
    // optional ID, a single ID, or a list.
    match &mut event.kind {
        Kind::Booted { vote: id, .. }
        | Kind::ElectionTimedOut { leader: id, .. }
        | Kind::Trimmed { kept_for: id, .. }
        | Kind::ReadFailed {
            why: Refusal::NotLeader { hint: id, .. },
            ..
        } => ids.extend(id),
        // Events whose reason or subject names a peer.
        Kind::BecameFollower {
            reason:
                FollowerReason::HigherTerm { from: id, .. }
                | FollowerReason::LeaderSpoke { leader: id }
                | FollowerReason::Voted { to: id },
            ..
        }
        | Kind::HeldForDisk {
            what: Held::Vote(id) | Held::Acknowledgement { to: id, .. },
        }
        | Kind::Released {
            what: Held::Vote(id) | Held::Acknowledgement { to: id, .. },
        }
        | Kind::Committed {
            reason: CommitReason::Leader(id),
            ..
        }
        | Kind::ReadFellBack {
            why: FallBack::NewerMembership { named_by: id, .. },
            ..
        }
        | Kind::ChangeAborted {
            why: Abort::NotCaughtUp(id) | Abort::CalledOff(id),
        }
        // Events with one direct reference to a peer.
        | Kind::GrantedVote { to: id, .. }
        | Kind::CountedVote { from: id, .. }
        | Kind::FoundLeader { leader: id }
        | Kind::AcceptedAppend { leader: id, .. }
        | Kind::RefusedAppend { leader: id, .. }
        | Kind::Backtracked { peer: id, .. }
        | Kind::ChangedPace { peer: id, .. }
        | Kind::Matched { peer: id, .. }
        | Kind::LeaseSurrendered { to: id, .. }
        | Kind::ToldMark { to: id, .. }
        | Kind::TransferStarted { to: id, .. }
        | Kind::SentTimeoutNow { to: id, .. }
        | Kind::LearnerCaughtUp { peer: id, .. }
        | Kind::MetOutsider { peer: id }
        | Kind::Parted { peer: id, .. }
        | Kind::Ignored { from: id, .. }
        | Kind::SnapshotSent { peer: id, .. }
        | Kind::SnapshotUnsent { peer: id, .. }
        | Kind::PeerSuspect { peer: id, .. }
        | Kind::PeerTrusted { peer: id } => ids.push(id),
        Kind::RefusedVote { to, reason, .. } => {
            ids.push(to);
            if let VoteRefusal::LeaderAlive { leader: id, .. } | VoteRefusal::VotedFor(id) = reason
            {
                ids.push(id);
            }
        }
        Kind::TransferAborted { to, why } => {
            ids.push(to);
            if let Abort::NotCaughtUp(id) = why {
                ids.push(id);
            }
        }
        Kind::BecameLeader { votes } => ids.extend(votes),
        Kind::Committed {
            reason: CommitReason::Quorum { matched: list },
            ..
        }
        | Kind::ReadConfirmed {
            proof: ReadProof::Marks { marks: list, .. },
            ..
        } => {
            ids.extend(list.iter_mut().map(|(id, _)| id));
        }
        Kind::MembershipInForce { members, .. } => ids.extend(member_ids_mut(members)),
        Kind::ChangeStarted {
            target, new_voters, ..
        } => ids.extend(member_ids_mut(target).chain(new_voters)),
        _ => {}
    }
    ids.into_iter().for_each(|id| id.0 = replicas.node(id.0));
}

fn member_ids_mut(members: &mut Members) -> impl Iterator<Item = &mut NodeId> {
    let Members {
        voters,
        outgoing,
        learners,
        demote_later,
    } = members;
    [voters, outgoing, learners, demote_later]
        .into_iter()
        .flatten()
}

/// Mutable references to every node ID in an action.
pub fn node_ids_mut(action: &mut SimAction) -> Vec<&mut u64> {
    use SimAction as A;
    match action {
        A::Crash(node)
        | A::Restart(node)
        | A::Freeze(node)
        | A::Thaw(node)
        | A::TimeOut(node)
        | A::Heartbeat(node)
        | A::CompleteWrite(node)
        | A::StallDisk(node)
        | A::ResumeDisk(node)
        | A::FailDisk(node)
        | A::RepairDisk(node)
        | A::FreeDisk(node)
        | A::Isolate(node)
        | A::Reconnect(node)
        | A::Wipe(node)
        | A::LoseWrite(node)
        | A::CorruptVote(node)
        | A::CorruptSnapshot(node)
        | A::Join(node)
        | A::ConfirmMap(node)
        | A::Propose { node, .. }
        | A::Request { node, .. }
        | A::SetClockRate { node, .. }
        | A::JumpClock { node, .. }
        | A::FillDisk { node, .. }
        | A::CorruptRecord { node, .. }
        | A::Misdirect { node, .. } => vec![node],
        A::Cut { from, to }
        | A::Restore { from, to }
        | A::Clog { from, to }
        | A::Unclog { from, to }
        | A::Link {
            ends: Some((from, to)),
            ..
        } => vec![from, to],
        A::Transfer { node, to } => [node].into_iter().chain(to).collect(),
        A::Reconfigure {
            node,
            voters,
            learners,
        } => [node].into_iter().chain(voters).chain(learners).collect(),
        A::Partition(groups) => groups.iter_mut().flatten().collect(),
        A::CutOff(nodes) | A::Rejoin(nodes) => nodes.iter_mut().collect(),
        A::Heal
        | A::StopFaults
        | A::StopTransientFaults
        | A::Timeouts(_)
        | A::AdaptTimeouts
        | A::Link { ends: None, .. }
        | A::Drop(_)
        | A::Deliver(_)
        | A::Duplicate(_)
        | A::Hold(_)
        | A::Release(_) => Vec::new(),
    }
}
