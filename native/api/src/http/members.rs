//! `/v1/cluster/members` and `/v1/cluster/transfer`: membership changes and leadership transfer.
//!
//! Changes go to the leader, which rejects any that would lose quorum unless forced
//! (`raftwerk_node::members::safety`). A new node joins as a learner. Requests are idempotent.

pub mod ids;

mod errors;
mod urls;

pub use errors::rejection_error;
pub use urls::Reservations;

use super::body;
use super::ranges::{Ranges, check_removal, replica_id_on};
use crate::forwarding;
use crate::limits::{JSON_BODY_BYTES, MAX_NODE_ID};
use crate::service::group::{GroupHandle, RequestContext, Served};
use crate::service::groups::GroupRouter;
use crate::service::{Context, Operation};
use crate::{HttpCall, HttpResult, json, with_revision_headers};
use axum::body::Body;
use axum::extract::State;
use axum::http::{Request, Response, StatusCode};
use raftwerk_channels::inbox::PriorityEvent;
use raftwerk_core::trace::Role;
use raftwerk_core::{Members, Outcome};
use raftwerk_net::problem::ApiError;
use raftwerk_node::{AdminRequest, AdminResult};
use raftwerk_wire::client::{ChangeRequest, MemberChange, MemberList, TransferTo, Transferred};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::view::NodeView;
use serde::Serialize;
use std::sync::Arc;

/// `GET /v1/cluster/members`: the members as this node knows them.
pub async fn list(State(main): State<Arc<GroupHandle>>) -> HttpResult {
    let status = main.status_with_members().await?;
    let list = MemberList {
        leader: status.leader,
        members: status.members,
    };
    let response = json(StatusCode::OK, &list);
    Ok(with_revision_headers(
        response,
        main.node.id,
        status.term,
        status.revision,
    ))
}

/// `POST /v1/cluster/members`.
pub async fn change(State(groups): State<Arc<GroupRouter>>, request: Request<Body>) -> HttpResult {
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let requested: ChangeRequest = body::read(&call.body).map_err(|error| {
        let examples = r#"{"do":"add","id":4,"url":"http://host:port"}, {"do":"promote","id":4}, {"do":"demote","id":4}, {"do":"remove","id":4} or {"do":"replace","id":2,"by":4}"#;
        ApiError::new(ErrorKind::BadChange,
            format!("invalid membership change: {error}. Examples: {examples}"),
        )
    })?;
    let (_, members) = groups.request(&call, &requested).await?;
    Ok(respond(members))
}

/// `DELETE /v1/cluster/members/{id}`, also with `?force=true`.
pub async fn remove(State(groups): State<Arc<GroupRouter>>, request: Request<Body>) -> HttpResult {
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let Some(id) = call.id() else {
        return Err(ApiError::new(
            ErrorKind::BadNode,
            "a node ID must be a number",
        ));
    };
    let force = call.parameters()?.strict_flag("force")?;
    let change = MemberChange::Remove { id: NodeId(id) };
    let removal = ChangeRequest { change, force };
    let (_, members) = groups.request(&call, &removal).await?;
    Ok(respond(members))
}

impl Operation for ChangeRequest {
    type Reply = Served<MemberList>;

    fn is_cluster_wide(&self) -> bool {
        true
    }

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        make_change(cx.group, cx.origin, self).await
    }
}

/// The response to a membership change or transfer. Neither has a revision, so that header is 0.
fn respond<T: Serialize>(done: Served<T>) -> Response<Body> {
    with_revision_headers(json(StatusCode::OK, &done.result), done.node, done.term, 0)
}

/// `POST /v1/cluster/transfer`: with `{"to":2}`, or with `{}` to let the leader choose.
pub async fn transfer(
    State(groups): State<Arc<GroupRouter>>,
    State(ranges): State<Arc<Ranges>>,
    request: Request<Body>,
) -> HttpResult {
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let text: &[u8] = if call.body.is_empty() {
        b"{}"
    } else {
        &call.body
    };
    let TransferTo { to } = body::read(text).map_err(|error| {
        let detail = format!(r#"this is not a transfer: {error}. Example: {{"to":2}}"#);
        ApiError::new(ErrorKind::BadTransfer, detail)
    })?;
    let (_, transferred) = groups.request(&call, &Transfer(&ranges, to)).await?;
    Ok(respond(transferred))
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
            &forwarding::ForwardedOperation::Transfer(to),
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
        &forwarding::ForwardedOperation::Change(requested.clone()),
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
