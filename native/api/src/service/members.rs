//! Membership changes and leadership transfer.
//!
//! Changes go to the leader, which rejects any that would lose quorum unless forced
//! (`raftwerk_node::members::safety`). A new node joins as a learner. Requests are idempotent.

mod errors;
pub mod ids;
mod urls;

pub use errors::rejection_error;
pub use urls::Reservations;

use super::group::{GroupHandle, RequestContext, Served};
use super::messages::ForwardedOperation;
use super::ranges::{Ranges, check_removal, replica_id_on};
use super::{Context, Operation};
use crate::limits::MAX_NODE_ID;
use raftwerk_channels::inbox::PriorityEvent;
use raftwerk_core::trace::Role;
use raftwerk_core::{Members, Outcome};
use raftwerk_net::problem::ApiError;
use raftwerk_node::{AdminRequest, AdminResult};
use raftwerk_wire::client::{ChangeRequest, MemberChange, MemberList, Transferred};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::view::NodeView;

impl Operation for ChangeRequest {
    type Reply = Served<MemberList>;

    fn is_cluster_wide(&self) -> bool {
        true
    }

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        make_change(cx.group, cx.origin, self).await
    }
}

/// Transfers a group's leadership to the node with the given ID or, without one, to any other
/// voter.
pub struct Transfer<'a>(pub &'a Ranges, pub Option<NodeId>);

impl Operation for Transfer<'_> {
    type Reply = Served<Transferred>;

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        let Transfer(ranges, target) = *self;
        match cx.group.range {
            // For a range, this also records the new leader in the range map.
            Some(_) => ranges.transfer(cx.group, cx.origin, target).await,
            None => transfer_leadership(cx.group, cx.origin, target).await,
        }
    }
}

/// Transfers leadership. Returns the new leader's node ID, and the term in which the transfer was
/// requested. `to` is a node ID, not a replica ID.
pub async fn transfer_leadership(
    group: &GroupHandle,
    origin: RequestContext<'_>,
    to: Option<NodeId>,
) -> Result<Served<Transferred>, ApiError> {
    // In `main`, a replica's ID is its node ID.
    let target_replica = if group.range.is_some() {
        to.map(|node| replica_id_on(group, node)).transpose()?
    } else {
        check_transfer(group, to).await?;
        to.map(NodeId::main_replica)
    };
    let describe = |group: &GroupHandle, end: AdminResult| match end.outcome {
        Outcome::HandedOver(replica) => Ok(Transferred {
            leader: group.node.peers.groups.node_of(group.number(), replica),
        }),
        outcome => Err(errors::not_transferred(outcome)),
    };
    group
        .administer(
            origin,
            AdminRequest::Transfer(target_replica),
            &ForwardedOperation::Transfer(to),
            describe,
        )
        .await
}

/// Validates and applies a membership change. Returns the new members, with the change's term.
pub async fn make_change(
    main: &GroupHandle,
    origin: RequestContext<'_>,
    requested: &ChangeRequest,
) -> Result<Served<MemberList>, ApiError> {
    check_ids(&requested.change)?;
    if let MemberChange::Add { id, url } = &requested.change {
        let url = urls::parse(main, url)?;
        return Box::pin(urls::add(main, origin, requested, *id, &url)).await;
    }
    check_removal(&main.node, requested)?;
    let is_leader = main.leader.borrow().leader == Some(main.node.id);
    // Record the used IDs before a member leaves, so that every node knows not to reuse its ID.
    if is_leader
        && matches!(
            requested.change,
            MemberChange::Remove { .. } | MemberChange::Replace { .. }
        )
    {
        ids::record_used_ids(main).await;
    }
    submit(main, origin, requested).await
}

/// Sends a checked change to the leader.
async fn submit(
    main: &GroupHandle,
    origin: RequestContext<'_>,
    requested: &ChangeRequest,
) -> Result<Served<MemberList>, ApiError> {
    let describe = |main: &GroupHandle, end: AdminResult| match end.outcome {
        Outcome::Committed(_) => Ok(member_list(main, &end.members)),
        outcome => Err(errors::not_changed(outcome)),
    };
    main.administer(
        origin,
        AdminRequest::Change(requested.change.clone()),
        &ForwardedOperation::Change(requested.clone()),
        describe,
    )
    .await
}

/// On the leader, checks that `to` is a voter or, without a target, that another voter exists.
async fn check_transfer(main: &GroupHandle, to: Option<NodeId>) -> Result<(), ApiError> {
    let Some(leader) = leader_view(main).await else {
        return Ok(());
    };
    let (kind, reason) = match to {
        None if leader.voters.len() > 1 => return Ok(()),
        None => (
            ErrorKind::NotPossible,
            "there is no other voter".to_string(),
        ),
        Some(id) if leader.voters.contains(&id.0) => return Ok(()),
        Some(id) if leader.learners.contains(&id.0) => (
            ErrorKind::NotVoter,
            format!("node {id} is a learner, and only a voter can lead; promote it first"),
        ),
        Some(id) => (ErrorKind::Inapplicable, format!("there is no member {id}")),
    };
    Err(ApiError::new(
        kind,
        format!("{reason}. The leader has not changed"),
    ))
}

/// This node's Raft state, if it is the leader.
async fn leader_view(main: &GroupHandle) -> Option<Box<NodeView>> {
    let view = main.query_event_loop(PriorityEvent::View).await?;
    (view.role == Role::Leader).then_some(view)
}

fn check_ids(change: &MemberChange) -> Result<(), ApiError> {
    let ids = match change {
        MemberChange::Add { id, .. }
        | MemberChange::Promote { id }
        | MemberChange::Demote { id }
        | MemberChange::Remove { id } => vec![*id],
        MemberChange::Replace { id, by } => vec![*id, *by],
    };
    if ids.iter().any(|id| !(1..=MAX_NODE_ID).contains(&id.0)) {
        let message = format!("a node ID must be a number from 1 to {MAX_NODE_ID}");
        return Err(ApiError::new(ErrorKind::BadNode, message));
    }
    Ok(())
}

/// The members as the API returns them.
fn member_list(main: &GroupHandle, members: &Members) -> MemberList {
    let mut list = raftwerk_channels::members::list(members, NodeId::of_main_replica);
    main.node.add_peer_status(&mut list);
    let leader = main.leader.borrow().leader;
    MemberList {
        leader,
        members: list,
    }
}
